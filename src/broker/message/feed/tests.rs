//! What a listener is told, and when.

use std::time::Duration;

use super::*;
use crate::broker::tests::kit::{Kit, RawClient};
use crate::store::QueueOffset;
use crate::wire::code::{request, response};
use crate::wire::message;

fn interest(topic: Option<&str>, group: Option<&str>, kinds: Option<&str>) -> Interest {
    Interest::new(topic.map(str::to_owned), group.map(str::to_owned), kinds).unwrap()
}

/// Reads on, and returns what has happened to what.
fn told(feed: &mut Feed, kit: &Kit) -> Vec<String> {
    let happened = feed.read(&kit.broker).happened.into_iter();
    let name = |it: &Happening| it.id.clone().or(it.step.group.clone()).unwrap_or_default();
    happened.map(|(_, it)| format!("{} {}", it.step.what, name(&it))).collect()
}

async fn done(client: &mut RawClient, code: i32, fields: &[(&'static str, &str)]) {
    let answer = client.call(code, fields, "").await;
    assert_eq!(answer.code, response::SUCCESS, "{:?}", answer.remark);
}

/// A message from its sender to a retry, a transaction, and the clients that take part: each thing is told once, in the words
/// of a timeline.
#[tokio::test]
async fn as_it_happens() {
    let kit = Kit::start(&[]).await;
    let mut feed = Feed::new(&kit.broker, Interest::default(), None);
    let mut client = kit.client().await;
    client.join("c", "g", "T").await;
    client.join("c", "g", "T").await;
    assert_eq!(told(&mut feed, &kit), ["consumer joined g", "producer joined g_p"]);
    let sent = client.send_message("T", 0, "hello", "UNIQ_KEY\u{1}K1\u{2}").await;
    assert_eq!(told(&mut feed, &kit), ["stored K1"]);
    let queue = [("consumerGroup", "g"), ("topic", "T"), ("queueId", "0")];
    let pull = [("queueOffset", "0"), ("maxMsgNums", "32"), ("sysFlag", "4"), ("commitOffset", "0")];
    let subscription = [("suspendTimeoutMillis", "0"), ("subscription", "*"), ("subVersion", "0")];
    let pull = [&queue[..], &pull, &subscription].concat();
    done(&mut client, request::PULL_MESSAGE, &pull).await;
    assert_eq!(told(&mut feed, &kit), ["delivered K1"]);
    for _ in 0..2 {
        let commit = [&queue[..], &[("commitOffset", "1")]].concat();
        done(&mut client, request::UPDATE_CONSUMER_OFFSET, &commit).await;
    }
    assert_eq!(told(&mut feed, &kit), ["offset passed K1"]);
    let (_, at) = message::parse_offset_message_id(sent.fields.get("msgId").unwrap()).unwrap();
    let back = [("offset", &*at.to_string()), ("group", "g"), ("delayLevel", "0")];
    done(&mut client, request::CONSUMER_SEND_MSG_BACK, &back).await;
    assert_eq!(told(&mut feed, &kit), ["failed K1"]);
    kit.clock.travel(Duration::from_secs(10));
    kit.records("%RETRY%g", 0, 1).await;
    let (_, retry) = feed.read(&kit.broker).happened.pop().unwrap();
    assert_eq!(
        (retry.step.what, &*retry.step.topic, retry.meant_for.as_deref()),
        ("retry", "%RETRY%g", Some("T"))
    );

    let half = client
        .send_message("T", 0, "half", "TRAN_MSG\u{1}true\u{2}PGROUP\u{1}p\u{2}UNIQ_KEY\u{1}K2\u{2}")
        .await;
    assert_eq!(told(&mut feed, &kit), ["half K2"]);
    let (_, at) = message::parse_offset_message_id(half.fields.get("msgId").unwrap()).unwrap();
    let end = [
        ("producerGroup", "p"),
        ("tranStateTableOffset", half.fields.get("queueOffset").unwrap()),
        ("commitLogOffset", &at.to_string()),
        ("commitOrRollback", "8"),
        ("fromTransactionCheck", "false"),
        ("msgId", "K2"),
    ];
    done(&mut client, request::END_TRANSACTION, &end).await;
    assert_eq!(told(&mut feed, &kit), ["stored K2", "committed K2"]);

    drop(client);
    let mut left = Vec::new();
    while left.len() < 2 {
        feed.more(&kit.broker).await;
        left.extend(told(&mut feed, &kit));
    }
    assert_eq!(left, ["producer left g_p", "consumer left g"]);
    let broker = kit.broker.clone();
    kit.stopped().await;
    feed.more(&broker).await;
    assert_eq!(feed.read(&broker).happened.pop().unwrap().1.step.what, "stopping");
}

#[tokio::test]
async fn repeated_commit_is_no_event_for_a_new_reader() {
    async fn commit(kit: &Kit, offset: &str) {
        let fields = [("consumerGroup", "g"), ("topic", "T"), ("queueId", "0"), ("commitOffset", offset)];
        done(&mut kit.client().await, request::UPDATE_CONSUMER_OFFSET, &fields).await;
    }
    let mut kit = Kit::start(&[]).await;
    kit.broker.topics.create_in_send("TBW102", "T", 1).unwrap();
    kit.broker.groups.get_or_create("g", true).unwrap();
    for key in 1..=4 {
        kit.put("T", 0, &["body"], &format!("UNIQ_KEY\u{1}K{key}\u{2}"));
    }
    commit(&kit, "1").await;
    for (repeated, next) in [("1", "2"), ("2", "3")] {
        let mut feed = Feed::new(&kit.broker, interest(None, None, Some("offset passed")), None);
        commit(&kit, repeated).await;
        assert_eq!(told(&mut feed, &kit), [""; 0]);
        commit(&kit, next).await;
        assert_eq!(told(&mut feed, &kit), [format!("offset passed K{next}")]);
        kit = kit.restart(&[]).await;
    }
    let mut feed = Feed::new(&kit.broker, interest(None, None, Some("offset passed")), None);
    commit(&kit, "4").await;
    assert_eq!(told(&mut feed, &kit), ["offset passed K4"], "a first commit that is no repetition");
}

#[tokio::test]
async fn commit_from_before_a_restore_is_no_event() {
    let kit = Kit::start(&[]).await;
    kit.broker.topics.create_in_send("TBW102", "T", 1).unwrap();
    let mut client = kit.client().await;
    client.join("c", "g", "T").await;
    kit.put("T", 0, &["one", "two"], "");
    let commit =
        |offset| [("consumerGroup", "g"), ("topic", "T"), ("queueId", "0"), ("commitOffset", offset)];
    done(&mut client, request::UPDATE_CONSUMER_OFFSET, &commit("2")).await;
    drop(kit.broker.restore(&kit.broker.take_snapshot()).unwrap());
    let mut feed = Feed::new(&kit.broker, interest(None, None, Some("offset passed")), None);
    for offset in ["2", "4"] {
        done(&mut client, request::UPDATE_CONSUMER_OFFSET, &commit(offset)).await;
        assert_eq!(kit.committed_offset("g", "T", 0), Some(QueueOffset(4)));
        assert_eq!(told(&mut feed, &kit), [""; 0], "{offset}");
    }
}

/// A listener is woken by a message and by an event. It gets only what it asked for, also where the message is being retried.
#[tokio::test]
async fn only_what_is_asked_for() {
    let kit = Kit::start(&[]).await;
    for topic in ["T", "U"] {
        kit.broker.topics.create_in_send("TBW102", topic, 1).unwrap();
    }
    kit.broker.retry_topic("g", 1).unwrap();
    let mut feeds = [
        interest(Some("T"), None, None),
        interest(None, Some("g"), None),
        interest(None, None, Some("stored,offset passed")),
        interest(Some("U"), None, Some("delivered")),
    ]
    .map(|interest| Feed::new(&kit.broker, interest, None));
    let happens = async {
        // The others wait by now.
        tokio::task::yield_now().await;
        kit.put("T", 0, &["one"], "UNIQ_KEY\u{1}K1\u{2}");
        kit.put("U", 0, &["two"], "UNIQ_KEY\u{1}K2\u{2}");
        kit.put("%RETRY%g", 0, &["one"], "UNIQ_KEY\u{1}K1\u{2}RETRY_TOPIC\u{1}T\u{2}");
        for (topic, offset) in [("%RETRY%g", 1), ("U", 1), ("U", 0)] {
            kit.broker.events.committed(kit.clock.now_ms(), ("g", topic, 0), QueueOffset(offset), None);
        }
    };
    let [one, two, three, four] = &feeds;
    let all = async {
        tokio::join!(
            one.more(&kit.broker),
            two.more(&kit.broker),
            three.more(&kit.broker),
            four.more(&kit.broker)
        )
    };
    tokio::join!(all, happens);
    let told = feeds.each_mut().map(|feed| told(feed, &kit));
    assert_eq!(told[0], ["stored K1", "retry K1", "offset passed K1"]);
    assert_eq!(told[1], ["retry K1", "offset passed K1", "offset passed K2"]);
    assert_eq!(told[2], ["stored K1", "stored K2", "offset passed K1", "offset passed K2"]);
    assert!(told[3].is_empty());
    let refusal = Interest::new(None, None, Some("stored,eaten")).unwrap_err();
    assert!(refusal.starts_with("unknown event type \"eaten\"; expected one of: stored, "), "{refusal}");
}

/// Whoever comes back goes on behind the last thing that it was told, and learns how many events it was too late for.
#[tokio::test]
async fn back_after_a_while() {
    let kit = Kit::start(&[]).await;
    kit.broker.topics.create_in_send("TBW102", "T", 1).unwrap();
    let mut feed = Feed::new(&kit.broker, Interest::default(), None);
    let start = feed.position();
    for number in 0..3 {
        kit.put("T", 0, &["body"], &format!("UNIQ_KEY\u{1}K{number}\u{2}"));
        kit.broker.events.committed(kit.clock.now_ms(), ("g", "T", 0), QueueOffset(number + 1), None);
    }
    let all = feed.read(&kit.broker).happened;
    let names = |all: &[(Position, Happening)]| -> Vec<String> {
        all.iter()
            .map(|(_, it)| format!("{} {}", it.step.what, it.id.as_deref().unwrap_or_default()))
            .collect()
    };
    assert_eq!(all.len(), 6, "{:?}", names(&all));
    for (told, (position, _)) in all.iter().enumerate() {
        let position = position.to_string().parse().unwrap();
        let mut again = Feed::new(&kit.broker, Interest::default(), Some(position));
        assert!(again.follows(&position));
        assert_eq!(names(&again.read(&kit.broker).happened), names(&all[told + 1..]));
    }
    for offset in 0..30_000 {
        kit.broker.events.committed(kit.clock.now_ms(), ("g", "T", 0), QueueOffset(offset), None);
    }
    let mut late = Feed::new(&kit.broker, interest(None, None, Some("stored")), Some(start));
    let news = late.read(&kit.broker);
    assert_eq!((news.missed, news.happened.len()), (10_003, 3));
    let other_run = Position { boot_ms: start.boot_ms - 1, ..start };
    let anew = Feed::new(&kit.broker, Interest::default(), Some(other_run));
    assert!(!anew.follows(&other_run) && anew.position().event == 30_003);
    for text in ["", "1-2", "1-2-x", "a-2-3", "1--2-3"] {
        assert!(text.parse::<Position>().is_err(), "{text}");
    }
}

/// A sample is complete while little happens; of a flood it has the beginning, and the next one begins behind the flood.
#[tokio::test]
async fn samples() {
    let kit = Kit::start(&[]).await;
    let mut feed = Feed::new(&kit.broker, Interest::default(), None);
    for (sent, wanted) in [(3, (3, false)), (4, (3, true)), (RECORDS_MAX + 9, (3, true)), (1, (1, false))] {
        kit.put("T", 0, &vec!["body"; sent], "");
        let (news, has_gap) = feed.sample(&kit.broker, 3);
        assert_eq!((news.happened.len(), has_gap), wanted, "of {sent}");
    }
}
