//! SendMessage and RecallMessage.
//!
//! A send does not name the broker of its queue, so the proxy chooses one, as Apache's does.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;

use super::call::{self, Call, Outcome, TOPIC_NOT_FOUND};
use super::{Connection, batch, protobuf};
use crate::topics::{Purpose, owner};

const SEND: batch::Layout = batch::Layout { entries: 1, status: 1 };
/// Most messages of one request; a broker rejects more.
const MESSAGES_MAX: usize = 1_024;
/// Fields of a message.
const TOPIC: &[u64] = &[1, 2];
const MESSAGE_GROUP: &[u64] = &[3, 17];
const LITE_TOPIC: &[u64] = &[3, 21];

pub(super) async fn send(connection: &Connection, call: &Call) -> Outcome {
    let messages: Vec<&[u8]> = protobuf::all(call.message(), SEND.entries).take(MESSAGES_MAX + 1).collect();
    let topic = messages.first().map_or("", |message| protobuf::text(message, TOPIC));
    let is_valid =
        messages.len() <= MESSAGES_MAX && messages.iter().all(|it| protobuf::text(it, TOPIC) == topic);
    let topics = &connection.shared.topics;
    let mut brokers = topics.brokers(topic, Purpose::Send).await?;
    loop {
        let (outcome, tried) = match owners(&brokers, &messages).filter(|_| is_valid) {
            Some(entries) => {
                let outcome = batch::call(connection, call, &SEND, &entries).await;
                // Another broker would break the order.
                if outcome.is_err() || entries.iter().any(|(broker, _)| *broker != entries[0].0) {
                    return outcome;
                }
                (outcome, entries[0].0.to_owned())
            }
            None => (connection.links.call(&brokers[0], call, brokers.len() == 1).await, brokers[0].clone()),
        };
        let lacks_topic = call::code(&outcome) == Some(TOPIC_NOT_FOUND);
        if lacks_topic {
            topics.not_offered(topic, &tried);
        }
        brokers.retain(|broker| *broker != tried);
        if brokers.is_empty() || !(lacks_topic || outcome.as_ref().is_err_and(|failure| failure.is_unsent)) {
            return outcome;
        }
    }
}

/// Returns each message with its broker; `None` if none has a message group or a lite topic.
fn owners<'a>(brokers: &'a [String], messages: &[&'a [u8]]) -> Option<Vec<(&'a str, &'a [u8])>> {
    let broker = |message: &[u8]| {
        let key = protobuf::get(message, LITE_TOPIC).or_else(|| protobuf::get(message, MESSAGE_GROUP))?;
        // No valid key is longer, and a longer one would take long to hash.
        owner(brokers, &key[..key.len().min(1_024)])
    };
    let first = messages.iter().find_map(|message| broker(message))?;
    Some(messages.iter().map(|message| (broker(message).unwrap_or(first).as_str(), *message)).collect())
}

/// A recall handle is `v1 topic broker time key` in Base64.
pub(super) async fn recall(connection: &Connection, call: &Call) -> Outcome {
    let handle = protobuf::text(call.message(), &[2]).trim_end_matches('=');
    let handle = String::from_utf8(URL_SAFE_NO_PAD.decode(handle).unwrap_or_default()).unwrap_or_default();
    let broker = connection.links.named_or_any(handle.split(' ').nth(2).unwrap_or_default()).await?;
    connection.links.call(&broker, call, true).await
}
