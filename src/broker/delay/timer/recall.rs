//! Recalling a timer message: the handle that its sender gets, and the request that uses it.
//!
//! Flows in: RECALL_MESSAGE (370), served if `recallMessageEnable` is on. Flows out: a cancelling message for the same
//! time, which waits with the timers (see [`super`]). A handle is `v1 topic broker time key` in URL-safe base64.
//! Mirrors `RecallMessageProcessor` and `RecallMessageHandle`.

use std::sync::Arc;

use base64::Engine as _;
use base64::alphabet;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use bytes::Bytes;

use crate::broker::Broker;
use crate::broker::inner::InnerMessage;
use crate::broker::name::{RETRY_PREFIX, TIMER_TOPIC};
use crate::broker::topic::perm;
use crate::remoting::{Answer, Call, CodedRefusal, Peer, Refusal};
use crate::store::PhysicalOffset;
use crate::wire::code::response;
use crate::wire::command::Reply;
use crate::wire::fields::shown;
use crate::wire::header::send::RecallMessageRequestHeader;
use crate::wire::message::MessageRecord;
use crate::wire::message::property_name::{
    REAL_TOPIC, TAGS, TIMER_DEL_UNIQKEY, TIMER_DELIVER_MS, TIMER_OUT_MS, UNIQ_KEY,
};

const VERSION: &str = "v1";
/// Tag of a cancelling message.
const RECALL_TAG: &str = "_RECALL_TAG_";
/// Longest handle that is decoded, far beyond any real one.
const HANDLE_BYTES_MAX: usize = 4_096;
/// Written with padding, read with and without, as by Java.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &alphabet::URL_SAFE,
    GeneralPurposeConfig::new()
        .with_decode_padding_mode(DecodePaddingMode::Indifferent)
        .with_decode_allow_trailing_bits(true),
);

/// Returns the handle of a message that waits as a timer for `topic`; `None` for any other message, and for a retry.
pub(in crate::broker) fn handle(
    broker: &Broker,
    hidden: &InnerMessage,
    topic: &str,
    unique_key: &str,
) -> Option<String> {
    let out_ms: i64 = hidden.property(TIMER_OUT_MS)?.parse().ok()?;
    if topic.starts_with(RETRY_PREFIX) {
        return None;
    }
    let (broker_name, deliver_ms) = (&broker.keys().broker_name, out_ms.saturating_add(1));
    Some(BASE64.encode(format!("{VERSION} {topic} {broker_name} {deliver_ms} {unique_key}")))
}

/// RECALL_MESSAGE (370).
pub(crate) fn recall_message(broker: &Arc<Broker>, call: Call<RecallMessageRequestHeader>) -> Answer {
    let key = recall(broker, &call)?;
    Ok(Reply::success().field("MSG_REGION", broker.keys().region_id.clone()).field("msgId", key))
}

/// Takes back a message that waits as a timer, and returns its unique key.
pub(crate) fn recall(broker: &Broker, call: &Call<RecallMessageRequestHeader>) -> Result<String, Refusal> {
    let keys = broker.keys();
    let topic: &str = &call.header.topic;
    if !keys.recall_message_enable {
        return Err(Refusal::new(response::NO_PERMISSION, "recall failed, operation is forbidden"));
    }
    let now_ms = broker.clock.now_ms();
    if now_ms < keys.start_accept_send_request_time_stamp || keys.broker_permission & perm::WRITE == 0 {
        let remark = "recall failed, broker service not available";
        return Err(Refusal::new(response::SERVICE_NOT_AVAILABLE, remark));
    }
    if broker.topics.get(topic).is_none() {
        let remark = format!("recall failed, the topic[{}] not exist", shown(topic));
        return Err(Refusal::new(response::TOPIC_NOT_EXIST, remark));
    }
    let illegal = |remark: String| Refusal::new(response::ILLEGAL_OPERATION, remark);
    let decoded = decode(&call.header.recall_handle);
    let items: Vec<&str> = decoded.as_deref().unwrap_or_default().split(' ').collect();
    let [VERSION, of_topic, of_broker, time, key, ..] = items[..] else {
        return Err(illegal("recall handle is invalid".to_owned()));
    };
    if of_topic != topic {
        return Err(illegal("recall failed, topic not match".to_owned()));
    }
    if of_broker != keys.broker_name {
        return Err(illegal("recall failed, broker service not available".to_owned()));
    }
    let deliver_ms = time.parse().unwrap_or(-1_i64);
    let left_ms = deliver_ms.saturating_sub(now_ms);
    let max_ms = broker.timer_delay_ms_max();
    // A separator in the key would add properties to the cancelling message.
    if left_ms <= 0 || left_ms >= max_ms || key.is_empty() || key.contains(['\u{1}', '\u{2}']) {
        return Err(illegal(format!(
            "recall failed, timestamp invalid: {deliver_ms} is {left_ms} ms from now; the limit is \
             {max_ms} ms"
        )));
    }
    cancel(broker, &call.peer, topic, key, deliver_ms)?;
    Ok(key.to_owned())
}

/// Stores a message that keeps the one with this unique key from being delivered.
fn cancel(broker: &Broker, by: &Peer, topic: &str, key: &str, deliver_ms: i64) -> Result<(), CodedRefusal> {
    let host = broker.address().store_host(by);
    let mut message = InnerMessage::own(topic, 0, host, broker.clock.now_ms(), Bytes::from_static(b"0"));
    message.born_host = by.address();
    message.set_property(TAGS, RECALL_TAG);
    message.set_property(TIMER_DEL_UNIQKEY, &format!("{topic}+{key}"));
    message.set_property(UNIQ_KEY, key);
    message.set_property(TIMER_DELIVER_MS, &deliver_ms.to_string());
    broker.put_inner(message)?;
    Ok(())
}

/// Ends the wait of a message that named its own time: it is never delivered, or with `deliver` now. `None` when no such message
/// waits for `topic`. Reads the store, and may wait for it.
pub(crate) fn end_wait(
    broker: &Broker,
    by: &Peer,
    topic: &str,
    id: &str,
    deliver: bool,
) -> Result<Option<()>, CodedRefusal> {
    let Some((found, _)) = broker.message(id) else { return Ok(None) };
    let Some(bytes) = broker.store.read_record(PhysicalOffset(found.physical_offset))? else {
        return Ok(None);
    };
    let record = MessageRecord::decode(&bytes).ok().filter(|record| record.topic == TIMER_TOPIC);
    let record = record.filter(|record| record.property(REAL_TOPIC) == Some(topic));
    let Some((record, key, out_ms)) = record.and_then(|record| {
        Some((record, record.property(UNIQ_KEY)?, record.property(TIMER_OUT_MS)?.parse::<i64>().ok()?))
    }) else {
        return Ok(None);
    };
    let now_ms = broker.clock.now_ms();
    if out_ms < now_ms || !broker.timers.is_wanted(&record) {
        return Ok(None);
    }
    if deliver {
        super::put(broker, &record, now_ms)?;
    }
    cancel(broker, by, topic, key, out_ms.saturating_add(1)).map(Some)
}

fn decode(handle: &str) -> Option<String> {
    let bytes = (handle.len() <= HANDLE_BYTES_MAX).then(|| BASE64.decode(handle).ok()).flatten()?;
    String::from_utf8(bytes).ok()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::broker::tests::kit::{Kit, refusal};
    use crate::wire::code::request;

    /// Handles are encoded as Java encodes them; text that is not base64 is no handle.
    #[test]
    fn base64() {
        for (bytes, text) in [("", ""), ("v", "dg=="), ("v1", "djE="), ("v1 ", "djEg"), ("?>~", "Pz5-")] {
            assert_eq!(BASE64.encode(bytes), text);
            assert_eq!(decode(text).unwrap(), bytes);
            assert_eq!(decode(text.trim_end_matches('=')).unwrap(), bytes);
        }
        for text in ["a", "ab!=", "ab/+", "\u{fc}", &"A".repeat(5_000)] {
            assert_eq!(decode(text), None, "{}", text.len());
        }
    }

    /// A recalled message is not delivered; the one beside it is.
    #[tokio::test]
    async fn taken_back() {
        let kit = Kit::start(&[("recallMessageEnable", "true")]).await;
        let mut client = kit.client().await;
        let sent =
            client.send_message("T", 0, "gone", "TIMER_DELAY_SEC\u{1}60\u{2}UNIQ_KEY\u{1}K1\u{2}").await;
        let handle = sent.fields.get("recallHandle").expect("a handle").to_owned();
        let decoded = decode(&handle).unwrap();
        assert!(decoded.starts_with("v1 T b 17") && decoded.ends_with(" K1"), "{decoded}");
        client.send_message("T", 0, "stays", "TIMER_DELAY_SEC\u{1}60\u{2}").await;
        let plain = client.send_message("T", 0, "plain", "").await;
        assert_eq!(plain.fields.get("recallHandle"), None);
        let fields = [("topic", "T"), ("recallHandle", handle.as_str()), ("producerGroup", "p")];
        let answer = client.call(request::RECALL_MESSAGE, &fields, "").await;
        assert_eq!((answer.code, answer.fields.get("msgId")), (0, Some("K1")), "{:?}", answer.remark);
        kit.records(TIMER_TOPIC, 0, 3).await;
        kit.clock.travel(Duration::from_secs(62));
        let all = kit.records("T", 0, 2).await;
        assert!(all.iter().all(|bytes| !bytes.windows(4).any(|part| part == b"gone")));
        assert_eq!(kit.broker.store.max_offset_in_queue("T", 0).0, 2);
    }

    /// A wait is ended by hand: one message comes at once, one never, and neither is listed as waiting any more.
    #[tokio::test]
    async fn waits_end_by_hand() {
        let kit = Kit::start(&[]).await;
        let mut client = kit.client().await;
        for key in ["now", "never", "later"] {
            client
                .send_message("T", 0, key, &format!("TIMER_DELAY_SEC\u{1}60\u{2}UNIQ_KEY\u{1}{key}\u{2}"))
                .await;
        }
        kit.records(TIMER_TOPIC, 0, 3).await;
        let (peer, _) = Peer::inside(([127, 0, 0, 1], 1).into(), ([127, 0, 0, 1], 2).into(), &kit.clock);
        let end = |topic: &str, id: &str, deliver| end_wait(&kit.broker, &peer, topic, id, deliver).unwrap();
        assert_eq!((end("U", "now", true), end("T", "nothing", true)), (None, None));
        assert_eq!((end("T", "now", true), end("T", "never", false)), (Some(()), Some(())));
        kit.records(TIMER_TOPIC, 0, 5).await;
        assert_eq!(kit.records("T", 0, 1).await.len(), 1);
        let waiting = || kit.broker.delayed_messages(10);
        while waiting().total != 1 {
            tokio::task::yield_now().await;
        }
        assert_eq!(waiting().messages.iter().map(|it| &*it.message.id).collect::<Vec<_>>(), ["later"]);
        assert_eq!((end("T", "now", true), end("T", "never", true)), (None, None), "it is over");
        let timeline = kit.broker.timeline(Some("T"), "never").remove(0);
        let steps: Vec<_> = timeline.steps.iter().map(|step| step.what).collect();
        assert_eq!(steps, ["sent", "delayed", "delay canceled"]);
        kit.clock.travel(Duration::from_secs(62));
        kit.records("T", 0, 2).await;
        assert_eq!(kit.broker.store.max_offset_in_queue("T", 0).0, 2);
    }

    /// A handle is refused if it is forged, of another topic or broker, or for a time that is past or too far away;
    /// every handle is refused if recalling is off.
    #[tokio::test]
    async fn refusals() {
        let kit = Kit::start(&[("recallMessageEnable", "true")]).await;
        let mut client = kit.client().await;
        client.send_message("T", 0, "m", "").await;
        let end = kit.broker.store.max_physical_offset();
        let now_ms = kit.clock.now_ms();
        let soon = now_ms + 60_000;
        for (text, remark) in [
            ("v1 T b".to_owned(), "recall handle is invalid"),
            (format!("v2 T b {soon} K"), "recall handle is invalid"),
            (format!("v1 U b {soon} K"), "recall failed, topic not match"),
            (format!("v1 T c {soon} K"), "recall failed, broker service not available"),
            (format!("v1 T b {} K", now_ms - 1), "recall failed, timestamp invalid"),
            (format!("v1 T b {} K", i64::MAX), "recall failed, timestamp invalid"),
            (format!("v1 T b {soon} K\u{2}DELAY\u{1}1"), "recall failed, timestamp invalid"),
            ("v1 T b soon K".to_owned(), "recall failed, timestamp invalid: -1"),
        ] {
            let fields = [("topic", "T"), ("recallHandle", &*BASE64.encode(&text))];
            let answer = client.call(request::RECALL_MESSAGE, &fields, "").await;
            let (code, said) = refusal(&answer);
            assert!(code == response::ILLEGAL_OPERATION && said.starts_with(remark), "{text}: {code} {said}");
        }
        let fields = [("topic", "Nowhere"), ("recallHandle", "x")];
        let answer = client.call(request::RECALL_MESSAGE, &fields, "").await;
        assert_eq!(answer.code, response::TOPIC_NOT_EXIST);
        assert_eq!(kit.broker.store.max_physical_offset(), end, "nothing was stored");
        let kit = Kit::start(&[]).await;
        let answer = kit.client().await.call(request::RECALL_MESSAGE, &fields, "").await;
        assert_eq!(refusal(&answer), (response::NO_PERMISSION, "recall failed, operation is forbidden"));
    }
}
