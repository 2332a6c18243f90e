//! Retries as people list and end them.

use super::*;
use crate::broker::PendingPage;
use crate::broker::pop::retries::end_wait;

/// Starts a broker with messages whose id is their body.
async fn with_messages(ids: &[&str]) -> (Kit, RawClient) {
    let (kit, client) = start(1).await;
    for id in ids {
        kit.put("T", 0, &[id], &format!("UNIQ_KEY\u{1}{id}\u{2}"));
    }
    (kit, client)
}

/// Returns the id and the number of each retry, read in pages of one.
fn listed(kit: &Kit) -> Vec<String> {
    let (mut all, mut after) = (Vec::new(), None);
    loop {
        let page = PendingPage::new(1, Some("T".to_owned()), after.as_deref()).unwrap();
        let page = kit.broker.page_of_delayed(&page);
        all.extend(page.messages.iter().map(|retry| format!("{}{}", retry.message.id, retry.times)));
        after = page.next;
        if after.is_none() {
            assert_eq!(page.total, all.len());
            return all;
        }
    }
}

fn end(kit: &Kit, id: &str, deliver: bool) -> bool {
    end_wait(&kit.broker, "T", id, "g", deliver).unwrap().is_some()
}

/// Retries are listed by their time. One that was delivered or cancelled does not come then, not even after a crash.
#[tokio::test]
async fn delivered_now_or_never() {
    let (kit, mut client) = with_messages(&["a", "b", "c", "d"]).await;
    let popped = pop(&mut client, &[]).await;
    for (got, invisible) in popped.iter().zip(["900000", "300000", "300000"]) {
        assert_eq!(change(&mut client, got, invisible).await.code, 0);
    }
    assert_eq!(listed(&kit), ["b1", "c1", "a1"]);
    for (topic, id, group) in [("U", "a", "g"), ("T", "a", "h"), ("T", "d", "g"), ("T", "", "g")] {
        assert_eq!(end_wait(&kit.broker, topic, id, group, true).unwrap(), None);
    }
    ack(&mut client, &popped[3]).await;
    assert!(end(&kit, "b", false) && end(&kit, "c", true));
    assert!(!end(&kit, "b", true) && !end(&kit, "c", true));
    let again = pop_some(&mut client).await;
    assert_eq!(bodies(&again), ["c"]);
    change(&mut client, &again[0], "300000").await;
    assert_eq!(listed(&kit), ["c2", "a1"]);
    assert!(end(&kit, "c", false));

    let kit = kit.killed().await;
    kit.clock.travel(Duration::from_mins(15));
    let retried = kit.records(RETRY, 0, 2).await;
    let retried: Vec<_> = retried.iter().map(|bytes| MessageRecord::decode(bytes).unwrap().body).collect();
    assert_eq!(retried, [b"c", b"a"]);
}

/// In an orderly group the last change counts, and a cancelled retry frees its queue.
#[tokio::test]
async fn in_order() {
    let (kit, mut client) = with_messages(&["a", "b"]).await;
    let order = [("order", "true"), ("maxMsgNums", "1")];
    for (wanted, deliver) in [("a1", true), ("a2", false)] {
        let got = pop(&mut client, &order).await.remove(0);
        for invisible in ["300000", "900000"] {
            change(&mut client, &got, invisible).await;
        }
        assert_eq!(listed(&kit), [wanted]);
        assert!(end(&kit, "a", deliver) && listed(&kit).is_empty());
    }
    assert_eq!(bodies(&pop(&mut client, &order).await), ["b"]);
}

/// Receipts of acknowledged messages do not pile up until their time.
#[tokio::test]
async fn finished_ones_are_forgotten() {
    let (kit, mut client) = with_messages(&["a"; 20]).await;
    for _ in 0..20 {
        let got = pop(&mut client, &[("maxMsgNums", "1")]).await.remove(0);
        change(&mut client, &got, "900000").await;
        assert!(end(&kit, "a", false));
    }
    assert_eq!(kit.broker.pop.retries.kept(), 1);
}

/// Pops of a deleted topic neither block the new topic of that name nor bring its messages again, also after a crash.
#[tokio::test]
async fn deleting_a_topic_ends_its_pops() {
    let (kit, mut client) = with_messages(&["old"]).await;
    let ordered = [("consumerGroup", "fifo"), ("order", "true"), ("invisibleTime", "900000")];
    assert_eq!(bodies(&pop(&mut client, &[("invisibleTime", "900000")]).await), ["old"]);
    assert_eq!(bodies(&pop(&mut client, &ordered).await), ["old"]);
    assert_eq!(kit.broker.pop.log.all_out().len(), 1);
    assert_eq!(client.call(request::DELETE_TOPIC_IN_BROKER, &[("topic", "T")], "").await.code, 0);

    assert_eq!(client.send_message("T", 0, "new", "").await.code, 0);
    assert_eq!(bodies(&pop(&mut client, &ordered).await), ["new"]);
    assert_eq!(kit.broker.pop.log.all_out(), []);
    let kit = kit.killed().await;
    kit.timers_read().await;
    kit.broker.pop.log.load_earlier_pops(&kit.broker);
    assert_eq!(kit.broker.pop.log.all_out(), []);
}

/// A clock advance neither waits for a queue whose retry is not due, nor passes that retry without waiting.
#[tokio::test]
async fn an_ordered_retry_is_unanswered_only_when_it_is_due() {
    let (kit, mut client) = with_messages(&["a", "b"]).await;
    client.join("c", "g", "T").await;
    let unanswered = || kit.broker.unanswered().0.iter().map(|it| it.messages).sum::<i64>();
    let got = pop(&mut client, &[("order", "true"), ("maxMsgNums", "1")]).await.remove(0);
    assert_eq!(unanswered(), 2);
    for invisible in ["300000", "900000"] {
        change(&mut client, &got, invisible).await;
    }
    assert_eq!(unanswered(), 0);
    kit.clock.travel_in_order(Duration::from_mins(10)).await;
    assert_eq!((unanswered(), kit.broker.done_when_due().0), (0, 0));
    kit.clock.travel_in_order(Duration::from_mins(10)).await;
    assert_eq!((unanswered(), kit.broker.done_when_due().0), (2, 1));
}
