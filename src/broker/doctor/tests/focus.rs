//! The findings for a failed assertion, on a server that earlier tests have filled.

use super::*;
use crate::broker::doctor::progress::RETRIES_MAX;
use crate::broker::doctor::transactions::HALVES_MAX;
use crate::broker::event::What;
use crate::broker::tests::kit::RawClient;
use crate::store::tests::reads::count_reads;
use crate::wire::message::MessageRecord;

fn diagnosis(kit: &Kit, topic: Option<&str>, group: Option<&str>) -> Vec<&'static str> {
    kit.broker.diagnose(topic, group).findings.iter().map(|coded| coded.finding.id).collect()
}

#[tokio::test]
async fn earlier_tests_do_not_hide_a_finding() {
    let kit = Kit::start(&[]).await;
    for test in 0..2 * OF_A_KIND_MAX {
        let name = format!("earlier-{test}");
        kit.topic(&name, 1, &["unread"], "");
        kit.broker.groups.get_or_create(&name, true).unwrap();
        kit.broker.offsets.commit(&name, "TBW102", 0, QueueOffset(5));
    }
    kit.topic("output", 1, &["unread"], "");
    assert_eq!(diagnosis(&kit, Some("output"), None), ["unread-topic"]);
    assert_eq!(
        kit.told("check-incomplete"),
        ["the doctor lists only 50 findings of a kind, and there may be more"]
    );
    kit.broker.groups.get_or_create("late", true).unwrap();
    kit.broker.offsets.commit("late", "output", 0, QueueOffset(5));
    for (topic, group) in [(Some("output"), None), (None, Some("late")), (Some("output"), Some("late"))] {
        assert_eq!(diagnosis(&kit, topic, group), ["offset-outside-queue"], "{topic:?} {group:?}");
    }
    // Another group's reads still count for the topic.
    assert_eq!(diagnosis(&kit, Some("output"), Some("earlier-1")), [""; 0]);
}

/// Returns the topics of an assertion's findings of one kind.
fn topics_of(kit: &Kit, id: &str, topic: Option<&str>, group: Option<&str>) -> Vec<String> {
    let findings = kit.broker.diagnose(topic, group).findings.into_iter().filter(|it| it.finding.id == id);
    findings.map(|it| it.finding.evidence["topic"].as_str().unwrap().to_owned()).collect()
}

/// Sends half messages of the producer group "tx_p".
async fn send_halves(client: &mut RawClient, topic: &str, count: usize) {
    for key in 0..count {
        let half = format!("TRAN_MSG\u{1}true\u{2}PGROUP\u{1}tx_p\u{2}UNIQ_KEY\u{1}{key}\u{2}");
        assert_eq!(client.send_message(topic, 0, "half", &half).await.code, 0);
    }
}

#[tokio::test]
async fn other_open_transactions_do_not_hide_one() {
    const ID: &str = "transaction-without-producer";
    let kit = Kit::start(&[]).await;
    let mut client = kit.client().await;
    for (topic, count) in [("earlier", HALVES_MAX), ("output", 1), ("ouptut", HALVES_MAX)] {
        send_halves(&mut client, topic, count).await;
    }
    drop(client);
    while kit.broker.has_producer("tx_p") {
        tokio::task::yield_now().await;
    }
    assert_eq!(topics_of(&kit, ID, Some("output"), None), ["output"]);
    // An `idle` without a topic waits for the transactions of all.
    assert_eq!(topics_of(&kit, ID, None, Some("reader")), ["earlier"]);
    assert!(kit.told(ID)[0].contains(&format!("at least {HALVES_MAX} messages")), "{:?}", kit.told(ID));
    assert_eq!(
        kit.told("check-incomplete"),
        ["the doctor reached its work limit and did not check all half messages"]
    );
}

/// Sends a message that a group has failed to consume, as a client does when the broker does not take it back.
async fn send_retry(client: &mut RawClient, (group, topic): (&str, &str), failures: i32, delay: &str) {
    let properties = format!("RETRY_TOPIC\u{1}{topic}\u{2}{delay}\u{2}");
    let (topic, failures) = (format!("%RETRY%{group}"), failures.to_string());
    let fields = [("a", group), ("b", &*topic), ("c", "TBW102"), ("d", "1"), ("e", "0"), ("f", "0")];
    let more = [("g", "1"), ("h", "0"), ("i", &*properties), ("j", &*failures)];
    let sent = client.call(request::SEND_MESSAGE_V2, &[&fields[..], &more].concat(), "failed").await;
    assert_eq!(sent.code, 0, "{:?}", sent.remark);
}

fn failing_groups(findings: Vec<CodedFinding>) -> Vec<String> {
    let failing = findings.into_iter().filter(|it| it.finding.id == "retries-fail");
    failing.map(|it| it.finding.evidence["group"].as_str().unwrap().to_owned()).collect()
}

#[tokio::test]
async fn other_delayed_messages_do_not_hide_a_failing_retry() {
    for delay in ["DELAY\u{1}16", "TIMER_DELAY_SEC\u{1}1800"] {
        let kit = Kit::start(&[]).await;
        let mut client = kit.client().await;
        client.join("c", "g", "T").await;
        for _ in 0..RETRIES_MAX {
            for earlier in ["DELAY\u{1}15\u{2}", "DELAY\u{1}18\u{2}", "TIMER_DELAY_SEC\u{1}900\u{2}"] {
                assert_eq!(client.send_message("earlier", 0, "later", earlier).await.code, 0);
            }
        }
        send_retry(&mut client, ("g", "T"), 3, delay).await;
        assert_eq!(failing_groups(kit.broker.coded_findings(PATIENCE)), ["g"], "{delay:?}");
        assert_eq!(failing_groups(kit.broker.diagnose(Some("T"), None).findings), ["g"], "{delay:?}");
        let (_, reads) = count_reads(|| kit.broker.failing_retries(&|_| true, None, 3, 10));
        assert!(reads <= 10, "{delay:?}: {reads}");
    }
}

#[tokio::test]
async fn other_retries_neither_hide_a_failing_one_nor_are_read_again() {
    let kit = Kit::start(&[]).await;
    let mut client = kit.client().await;
    client.join("c", "g", "T").await;
    kit.broker.groups.get_or_create("earlier", true).unwrap();
    for _ in 0..RETRIES_MAX {
        send_retry(&mut client, ("earlier", "T"), 4, "DELAY\u{1}18").await;
    }
    send_retry(&mut client, ("g", "T"), 3, "DELAY\u{1}16").await;
    let diagnose = || failing_groups(kit.broker.diagnose(None, Some("g")).findings);
    assert_eq!(diagnose(), ["g"]);
    assert_eq!(failing_groups(kit.broker.coded_findings(PATIENCE)), ["earlier", "g"]);
    let (_, reads) = count_reads(diagnose);
    assert!(reads < RETRIES_MAX / 10, "{reads}");
    for delay in ["DELAY\u{1}15", "DELAY\u{1}16", "DELAY\u{1}17"] {
        for _ in 0..RETRIES_MAX {
            send_retry(&mut client, ("g", "T"), 1, delay).await;
        }
    }
    assert_eq!(diagnose(), ["g"]);
}

#[tokio::test]
async fn failures_in_other_topics_do_not_hide_one() {
    let kit = Kit::start(&[]).await;
    let mut client = kit.client().await;
    for group in (0..OF_A_KIND_MAX).map(|test| format!("earlier-{test}")).chain(["g".to_owned()]) {
        client.join("c", &group, "T").await;
        send_retry(&mut client, (&group, "earlier"), 4, "DELAY\u{1}16").await;
    }
    send_retry(&mut client, ("g", "T"), 3, "DELAY\u{1}16").await;
    for _ in 0..RETRIES_MAX {
        send_retry(&mut client, ("g", "earlier"), 4, "DELAY\u{1}16").await;
    }
    // A name that may be a misspelling is checked too.
    kit.topic("t", 1, &[], "");
    send_retry(&mut client, ("g", "t"), 4, "DELAY\u{1}16").await;
    for group in [None, Some("g")] {
        assert_eq!(topics_of(&kit, "retries-fail", Some("T"), group), ["T"], "{group:?}");
    }
}

#[tokio::test]
async fn retries_of_many_earlier_topics_share_one_limit() {
    let kit = Kit::start(&[]).await;
    let mut client = kit.client().await;
    client.join("c", "g", "T").await;
    for topic in ["T", "T", "T", "a", "b", "c"] {
        send_retry(&mut client, ("g", topic), 3, "DELAY\u{1}16").await;
    }
    let read = kit.broker.failing_retries(&|_| true, Some("T"), 3, 2);
    assert_eq!(read.iter().map(|it| &*it.message.topic).collect::<Vec<_>>(), ["c", "b", "T", "T"]);
}

#[tokio::test]
async fn the_limit_of_a_kind_does_not_cut_a_failing_group() {
    let kit = Kit::start(&[]).await;
    kit.topic("T", 1, &["one"], "");
    for group in (0..OF_A_KIND_MAX).map(|test| format!("earlier-{test}")).chain(["z".to_owned()]) {
        kit.broker.groups.get_or_create(&group, true).unwrap();
        kit.broker.offsets.commit(&group, "T", 0, QueueOffset(5));
    }
    for topic in [None, Some("T")] {
        let findings = kit.broker.diagnose_failures(topic, None, &["z"]).findings;
        assert_eq!(findings[0].finding.evidence["group"], "z", "{topic:?}");
    }
}

#[tokio::test]
async fn only_clients_that_failed_the_message_are_named() {
    let kit = Kit::start(&[("messageIndexEnable", "false")]).await;
    let mut clients = [kit.client().await, kit.client().await, kit.client().await];
    let [earlier, first, second] = &mut clients;
    first.join("c", "g", "T").await;
    for (client, id, failures) in [(earlier, "other", 0), (first, "K", 1)] {
        let at = kit.broker.store.max_physical_offset().0;
        kit.put_strange("T", &format!("UNIQ_KEY\u{1}{id}\u{2}"), |message| {
            message.reconsume_times = failures;
        });
        client.send_back(at, if id == "K" { "1" } else { "18" }).await;
    }
    kit.clock.travel(Duration::from_secs(1));
    let retry = kit.records("%RETRY%g", 0, 1).await.remove(0);
    second.send_back(MessageRecord::decode(&retry).unwrap().physical_offset, "18").await;
    let events = kit.broker.events.snapshot();
    let failed = events.all().filter(|(event, _)| matches!(event.what, What::Failed { .. }));
    let mut expected: Vec<_> = failed.skip(1).map(|(_, names)| names.client.to_string()).collect();
    expected.sort();
    let findings = kit.broker.coded_findings(PATIENCE);
    let found = findings.iter().find(|it| it.finding.id == "retries-fail").unwrap();
    assert_eq!((&found.finding.evidence["clients"], expected.len()), (&serde_json::json!(expected), 2));
}

#[tokio::test]
async fn a_delivered_retry_leaves_its_delay_level() {
    let kit = Kit::start(&[]).await;
    let mut client = kit.client().await;
    client.join("c", "g", "T").await;
    let waiting =
        || kit.broker.failing_retries(&|_| true, None, 3, 9).iter().map(|it| it.times).collect::<Vec<_>>();
    // The level's delay is ten minutes.
    for (failures, expected) in [(3, &[3][..]), (4, &[4, 3]), (5, &[5, 4])] {
        send_retry(&mut client, ("g", "T"), failures, "DELAY\u{1}14").await;
        assert_eq!(waiting(), expected);
        kit.clock.travel_in_order(Duration::from_mins(6)).await;
    }
}

#[tokio::test]
async fn many_earlier_tags_do_not_hide_a_misspelt_one() {
    let kit = Kit::start(&[]).await;
    let mut client = kit.client().await;
    for tag in (0..150).map(|test| format!("test{test}")).chain(["PAID".to_owned()]) {
        assert_eq!(client.send_message("T", 0, "x", &format!("TAGS\u{1}{tag}\u{2}")).await.code, 0);
    }
    client.subscribe("c", "T", ("TAG", "paid"), "CLUSTERING").await;
    assert_eq!(topics_of(&kit, "misspelt-filter", Some("T"), None), ["T"]);
}

#[tokio::test]
async fn the_topic_of_the_previous_test_is_no_misspelling() {
    let kit = Kit::start(&[]).await;
    kit.topic("payments-41", 1, &["earlier"], "");
    let similar = |topic| kit.broker.diagnose(Some(topic), None).similar_topic;
    assert_eq!((similar("payments-42"), similar("payment-41")), (None, Some("payments-41".to_owned())));
}

#[tokio::test]
async fn a_topic_whose_first_message_waits_behind_many_is_not_empty() {
    const HALF: &str = "TRAN_MSG\u{1}true\u{2}PGROUP\u{1}tx_p\u{2}UNIQ_KEY\u{1}K\u{2}";
    for waiting in ["DELAY\u{1}18\u{2}", "TIMER_DELAY_SEC\u{1}3600\u{2}", HALF] {
        let kit = Kit::start(&[]).await;
        let mut client = kit.client().await;
        client.join("c", "g", "output").await;
        for _ in 0..HALVES_MAX {
            assert_eq!(client.send_message("earlier", 0, "later", waiting).await.code, 0);
        }
        assert_eq!(topics_of(&kit, "empty-topic", Some("output"), None), ["output"], "{waiting:?}");
        assert_eq!(client.send_message("output", 0, "later", waiting).await.code, 0);
        assert_eq!(topics_of(&kit, "empty-topic", Some("output"), None), [""; 0], "{waiting:?}");
    }
}

#[tokio::test]
async fn an_exact_count_of_half_messages_replaces_the_sample_at_the_end() {
    let kit = Kit::start(&[]).await;
    send_halves(&mut kit.client().await, "output", HALVES_MAX + 1).await;
    let found = told(kit.broker.findings_at_the_end(), "transaction-without-producer");
    assert!(found.len() == 1 && found[0].contains(&format!("back {} messages", HALVES_MAX + 1)), "{found:?}");
}

#[tokio::test]
async fn an_unanswered_check_of_another_topic_does_not_hide_one() {
    let kit = Kit::start(&[]).await;
    let mut client = kit.client().await;
    client.join("p1", "tx", "T").await;
    for topic in ["earlier", "output"] {
        send_halves(&mut client, topic, 1).await;
    }
    kit.clock.travel(Duration::from_secs(60));
    for _ in 0..2 {
        client.asked(request::CHECK_TRANSACTION_STATE).await;
    }
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(3)).await;
    for topic in ["earlier", "output"] {
        assert_eq!(topics_of(&kit, "transaction-check-unanswered", Some(topic), None), [topic]);
    }
}

#[tokio::test]
async fn unanswered_checks_of_other_topics_are_not_read() {
    const EARLIER: usize = 50;
    let kit = Kit::start(&[]).await;
    let mut client = kit.client().await;
    client.join("p1", "tx", "T").await;
    send_halves(&mut client, "earlier", EARLIER).await;
    send_halves(&mut client, "output", 1).await;
    kit.clock.travel(Duration::from_secs(60));
    for _ in 0..=EARLIER {
        client.asked(request::CHECK_TRANSACTION_STATE).await;
    }
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(3)).await;
    let (topics, reads) =
        count_reads(|| topics_of(&kit, "transaction-check-unanswered", Some("output"), None));
    assert_eq!(topics, ["output"]);
    assert!(reads < EARLIER, "{reads}");
}

#[tokio::test]
async fn a_misspelt_topic_is_found_from_either_name() {
    let kit = Kit::start(&[]).await;
    let mut client = kit.client().await;
    kit.topic("orders", 1, &["unread"], "");
    client.subscribe("c", "oders", ("TAG", "*"), "CLUSTERING").await;
    for (topic, group) in [(Some("orders"), None), (Some("oders"), None), (None, Some("g"))] {
        assert_eq!(diagnosis(&kit, topic, group).first(), Some(&"misspelt-topic"), "{topic:?} {group:?}");
    }
}

/// The failed test's names are last in the alphabet, beyond the topics and findings that the doctor otherwise takes.
#[tokio::test]
async fn the_last_test_comes_first_at_the_end() {
    let kit = Kit::start(&[]).await;
    for test in 0..TOPICS_MAX {
        kit.topic(&format!("earlier-{test}"), 1, &["unread"], "");
    }
    kit.topic("shared", 1, &["unfinished"], "");
    let mut client = kit.client().await;
    for group in (0..2 * OF_A_KIND_MAX).map(|test| format!("earlier-{test}")).chain(["last".to_owned()]) {
        client.join("c", &group, "shared").await;
        kit.broker.offsets.commit(&group, "shared", 0, QueueOffset(0));
        let fields = [("clientID", "c"), ("consumerGroup", &*group)];
        assert_eq!(client.call(request::UNREGISTER_CLIENT, &fields, "").await.code, 0);
    }
    kit.topic("written-last", 1, &["unread"], "");
    let findings = kit.broker.findings_at_the_end();
    let first: BTreeSet<_> = findings[..2].iter().map(|it| (it.id, &*it.subject)).collect();
    assert_eq!(first, [("unfinished-messages", "group last"), ("unread-topic", "topic written-last")].into());
    let details: BTreeSet<_> = findings.iter().map(|it| &it.detail).collect();
    assert_eq!(details.len(), findings.len());
}

/// The last test's consumer has left without a commit, and its transaction is for a topic without messages.
#[tokio::test]
async fn putting_the_last_test_first_neither_adds_nor_hides_a_finding() {
    let kit = Kit::start(&[]).await;
    for test in 0..30 {
        kit.topic(&format!("earlier-{test}"), 1, &["unread"], "");
    }
    let mut client = kit.client().await;
    client.join("c", "last", "subscribed").await;
    kit.topic("subscribed", 1, &["pending"], "");
    let fields = [("clientID", "c"), ("consumerGroup", "last")];
    assert_eq!(client.call(request::UNREGISTER_CLIENT, &fields, "").await.code, 0);
    let half = "TRAN_MSG\u{1}true\u{2}PGROUP\u{1}p\u{2}UNIQ_KEY\u{1}K\u{2}";
    assert_eq!(client.send_message("undecided", 0, "half", half).await.code, 0);
    let findings = kit.broker.findings_at_the_end();
    assert_eq!(findings[0].id, "transaction-without-producer");
    assert_eq!(told(findings, "unread-topic").len(), 30);
}

#[tokio::test]
async fn the_last_open_transaction_comes_first_at_the_end() {
    let kit = Kit::start(&[]).await;
    let mut client = kit.client().await;
    for topic in (0..30).map(|test| format!("earlier-{test}")).chain(["last".to_owned()]) {
        let half = format!("TRAN_MSG\u{1}true\u{2}PGROUP\u{1}p\u{2}UNIQ_KEY\u{1}{topic}\u{2}");
        assert_eq!(client.send_message(&topic, 0, "half", &half).await.code, 0);
    }
    assert_eq!(kit.broker.findings_at_the_end()[0].subject, "producer group p, topic last");
}

/// None of the groups sends a heartbeat.
#[tokio::test]
async fn the_last_reader_of_a_shared_topic_comes_first_at_the_end() {
    let kit = Kit::start(&[]).await;
    kit.topic("shared", 1, &["read", "unfinished"], "");
    let mut client = kit.client().await;
    for group in (0..30).map(|test| format!("earlier-{test}")).chain(["last".to_owned()]) {
        let pull = [
            ("consumerGroup", &*group),
            ("topic", "shared"),
            ("queueId", "0"),
            ("queueOffset", "0"),
            ("maxMsgNums", "1"),
            ("sysFlag", "4"),
            ("commitOffset", "0"),
            ("suspendTimeoutMillis", "0"),
            ("subscription", "*"),
            ("subVersion", "0"),
        ];
        assert_eq!(client.call(request::PULL_MESSAGE, &pull, "").await.code, 0);
        kit.broker.offsets.commit(&group, "shared", 0, QueueOffset(1));
    }
    assert_eq!(kit.broker.findings_at_the_end()[0].subject, "group last");
}
