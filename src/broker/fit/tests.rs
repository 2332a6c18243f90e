//! Messages whose senders have filled the properties to the last byte that is accepted, on every way that adds some.

use std::time::Duration;

use bytes::Bytes;

use crate::broker::name::{SCHEDULE_TOPIC, TIMER_TOPIC, TRANS_HALF_TOPIC};
use crate::broker::tests::kit::{Kit, RawClient};
use crate::wire::body::group::SubscriptionGroupConfig;
use crate::wire::code::{request, response};
use crate::wire::command::Command;
use crate::wire::message::{MessageRecord, PROPERTIES_BYTES_MAX, property_name};

const LONG_TOPIC: &str = "a-topic-whose-name-takes-all-of-the-one-hundred-and-twenty-seven-bytes-that-a-name-may-have-and-that-is-why-it-goes-on-and-on-x";

fn decode(bytes: &Bytes) -> MessageRecord<'_> {
    MessageRecord::decode(bytes).unwrap()
}

/// Sends with these properties and the longest `fill` that is accepted; returns its length and the answer.
async fn send_full(client: &mut RawClient, topic: &str, properties: &str) -> (usize, Command) {
    let around = properties.len() + "fill\u{1}\u{2}".len();
    for length in (0..=PROPERTIES_BYTES_MAX - around).rev() {
        let properties = format!("{properties}fill\u{1}{}\u{2}", "x".repeat(length));
        let answer = client.send_message(topic, 0, "body", &properties).await;
        if answer.code == 0 {
            return (length, answer);
        }
        assert_eq!(answer.code, response::MESSAGE_ILLEGAL, "{:?}", answer.remark);
    }
    panic!("nothing is accepted");
}

/// Checks that a copy has all that the sender gave it.
fn assert_whole(bytes: &Bytes, length: usize) {
    let record = decode(bytes);
    assert_eq!(record.body, b"body");
    assert_eq!(record.property("fill").map(str::len), Some(length), "in {}", record.topic);
    assert_eq!(record.property(property_name::UNIQ_KEY), Some("K"));
    assert_eq!(record.property(super::PROPERTIES_AT), None);
}

const KEY: &str = "UNIQ_KEY\u{1}K\u{2}";

/// As many bytes are accepted as on the reference, also of a message that is passed on with a server's own properties.
#[tokio::test]
async fn what_is_accepted() {
    let kit = Kit::start(&[]).await;
    let mut client = kit.client().await;
    let own = kit.broker.keys().own_properties.clone();
    let (length, _) = send_full(&mut client, "T", KEY).await;
    assert_eq!(KEY.len() + "fill\u{1}\u{2}".len() + length + own.len(), PROPERTIES_BYTES_MAX);
    assert_eq!(send_full(&mut client, "T", &format!("{KEY}{own}")).await.0, length);
    for bytes in kit.records("T", 0, 2).await {
        assert_whole(&bytes, length);
    }
}

async fn pop(client: &mut RawClient, topic: &str) -> Command {
    let fields = [
        ("consumerGroup", "g"),
        ("topic", topic),
        ("queueId", "-1"),
        ("maxMsgNums", "32"),
        ("invisibleTime", "60000"),
        ("pollTime", "30000"),
        ("bornTime", "0"),
        ("initMode", "0"),
    ];
    client.call(request::POP_MESSAGE, &fields, "").await
}

/// A popped message comes again, again, and at last into the dead letters.
#[tokio::test]
async fn popped() {
    for topic in ["T", LONG_TOPIC] {
        let kit = Kit::start(&[]).await;
        let mut client = kit.client().await;
        let config = SubscriptionGroupConfig { retry_max_times: 2, ..SubscriptionGroupConfig::new("g") };
        kit.broker.groups.update(config).unwrap();
        let (length, _) = send_full(&mut client, topic, KEY).await;
        for times in 0..3 {
            let popped = pop(&mut client, topic).await;
            assert_eq!(popped.code, 0, "{:?}", popped.remark);
            assert_eq!(decode(&popped.body).reconsume_times, times);
            assert_whole(&popped.body, length);
            kit.clock.travel(Duration::from_mins(1));
        }
        assert_whole(&kit.records("%DLQ%g", 0, 1).await[0], length);
        let resent = kit.broker.resend_dead_letters("g", 1, false).unwrap().unwrap();
        // The long name has no room beside what the sender said.
        assert_eq!(resent.count, usize::from(topic == "T"), "{:?}", resent.stopped);
        if topic == "T" {
            let queues = 0..kit.broker.topics.get("T").unwrap().write_queue_nums;
            let stored = queues.map(|queue_id| kit.broker.store.max_offset_in_queue("T", queue_id).0);
            assert_eq!(stored.sum::<i64>(), 2);
        }
    }
}

async fn send_back(client: &mut RawClient, group: &str, bytes: &Bytes) {
    let offset = decode(bytes).physical_offset.to_string();
    let fields = [("offset", &*offset), ("group", group), ("delayLevel", "0")];
    let answer = client.call(request::CONSUMER_SEND_MSG_BACK, &fields, "").await;
    assert_eq!(answer.code, 0, "{:?}", answer.remark);
}

/// What a consumer sends back waits, comes again whole, and ends in the dead letters, whatever group and topic are called.
#[tokio::test]
async fn sent_back() {
    // Its retry topic is as long as a directory's name can be.
    let long_group = "g".repeat(248);
    for (topic, group) in [("T", "g"), ("T", &*long_group), (LONG_TOPIC, &long_group)] {
        let kit = Kit::start(&[]).await;
        let mut client = kit.client().await;
        client.join("c", group, topic).await;
        let config = SubscriptionGroupConfig { retry_max_times: 2, ..SubscriptionGroupConfig::new(group) };
        kit.broker.groups.update(config).unwrap();
        let (length, _) = send_full(&mut client, topic, KEY).await;
        let mut last = kit.records(topic, 0, 1).await.remove(0);
        for (times, seconds) in [(1, 10), (2, 30)] {
            send_back(&mut client, group, &last).await;
            let waits = kit.records(SCHEDULE_TOPIC, times + 1, 1).await;
            assert_eq!(decode(&waits[0]).property(property_name::UNIQ_KEY), Some("K"));
            kit.clock.travel(Duration::from_secs(seconds));
            last = kit.records(&format!("%RETRY%{group}"), 0, times as usize).await.pop().unwrap();
            assert_whole(&last, length);
            assert_eq!(decode(&last).reconsume_times, times);
            let origin = decode(&last).property(property_name::RETRY_TOPIC);
            assert_eq!(origin, (topic == "T").then_some("T"), "left out only where nothing else can be");
        }
        send_back(&mut client, group, &last).await;
        assert_whole(&kit.records(&format!("%DLQ%{group}"), 0, 1).await[0], length);
    }
}

/// A restore gives the source of a waiting copy another physical offset. Later messages with its ID are not mistaken for it.
#[tokio::test]
async fn sent_back_before_a_restore() {
    let kit = Kit::start(&[]).await;
    let mut client = kit.client().await;
    client.join("c", "a-group-with-a-name", "T").await;
    let (length, _) = send_full(&mut client, "T", &format!("{KEY}who\u{1}A\u{2}")).await;
    client.send_message("T", 0, "other", &format!("{KEY}who\u{1}A\u{2}")).await;
    client.send_message("T", 0, "body", &format!("{KEY}who\u{1}B\u{2}")).await;
    send_back(&mut client, "a-group-with-a-name", &kit.records("T", 0, 3).await[0]).await;
    assert_eq!(decode(&kit.records(SCHEDULE_TOPIC, 2, 1).await[0]).property("fill"), None);
    kit.broker.restore(&kit.broker.take_snapshot()).unwrap().delete();
    kit.clock.travel(Duration::from_secs(10));
    assert_whole(&kit.records("%RETRY%a-group-with-a-name", 0, 1).await[0], length);
}

/// A copy whose source has left the log comes without what it left there.
#[tokio::test]
async fn the_source_is_gone() {
    let kit = Kit::start(&[]).await;
    let mut client = kit.client().await;
    client.join("c", "a-group-with-a-name", "T").await;
    // At physical offset 0, and the same but for its ID.
    client.send_message("T", 0, "body", KEY).await;
    send_full(&mut client, "T", KEY).await;
    let full = kit.records("T", 0, 2).await.remove(1);
    send_back(&mut client, "a-group-with-a-name", &full).await;
    let waits = kit.records(SCHEDULE_TOPIC, 2, 1).await.remove(0);
    let waits = decode(&waits);
    let text = waits.properties_str().unwrap();
    let elsewhere = text.replace(&format!("AT\u{1}{}", decode(&full).physical_offset), "AT\u{1}0");
    assert_ne!(elsewhere, text);
    let elsewhere = elsewhere.replace("UNIQ_KEY\u{1}K", "UNIQ_KEY\u{1}L");
    let whole = super::whole(&kit.broker.store, &waits, &elsewhere);
    let wanted =
        [("UNIQ_KEY", Some("L")), ("RETRY_TOPIC", Some("T")), ("fill", None), ("PROPERTIES_AT", None)];
    for (name, value) in wanted {
        assert_eq!(crate::wire::message::property(&whole, name), value, "{name}");
    }
}

/// What is accepted for later is delivered, by its level or its time.
#[tokio::test]
async fn delayed() {
    for (wish, waits_in) in [
        ("DELAY\u{1}1\u{2}", SCHEDULE_TOPIC),
        ("TIMER_DELAY_MS\u{1}1000\u{2}", TIMER_TOPIC),
        ("TIMER_DELAY_SEC\u{1}1\u{2}", TIMER_TOPIC),
    ] {
        let kit = Kit::start(&[]).await;
        let mut client = kit.client().await;
        let (length, _) = send_full(&mut client, "T", &format!("{KEY}{wish}")).await;
        kit.records(waits_in, 0, 1).await;
        kit.clock.travel(Duration::from_secs(2));
        assert_whole(&kit.records("T", 0, 1).await[0], length);
    }
}

/// A half message that is accepted is asked about as often as any, and committed whole, also when it then waits.
#[tokio::test]
async fn half() {
    for wish in ["", "DELAY\u{1}1\u{2}", "TIMER_DELAY_MS\u{1}1000\u{2}"] {
        let kit = Kit::start(&[("transactionTimeOut", "6000"), ("transactionCheckInterval", "6000")]).await;
        let mut client = kit.client().await;
        client.join("c", "tx", "T").await;
        let properties = format!("{KEY}{wish}TRAN_MSG\u{1}true\u{2}PGROUP\u{1}tx_p\u{2}");
        let (length, _) = send_full(&mut client, "T", &properties).await;
        kit.records(TRANS_HALF_TOPIC, 0, 1).await;
        let mut last = None;
        for _ in 0..3 {
            kit.clock.travel(Duration::from_secs(12));
            let question = client.asked(request::CHECK_TRANSACTION_STATE).await;
            assert_eq!(decode(&question.body).property("fill").map(str::len), Some(length));
            last = Some(question);
        }
        let question = last.unwrap();
        let field = |name| question.fields.get(name).unwrap();
        let end = [
            ("producerGroup", "tx_p"),
            ("tranStateTableOffset", field("tranStateTableOffset")),
            ("commitLogOffset", field("commitLogOffset")),
            ("commitOrRollback", "8"),
            ("fromTransactionCheck", "true"),
            ("msgId", "K"),
        ];
        let answer = client.call(request::END_TRANSACTION, &end, "").await;
        assert_eq!(answer.code, 0, "{:?}", answer.remark);
        kit.clock.travel(Duration::from_secs(2));
        assert_whole(&kit.records("T", 0, 1).await[0], length);
    }
}
