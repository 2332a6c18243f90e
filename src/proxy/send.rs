//! What producers call: SendMessage, RecallMessage and EndTransaction. Mirrors `SendMessageActivity`,
//! `ProducerProcessor` and `EndTransactionActivity`.
//!
//! The producer group of a message is its topic, as on Apache. A transaction is found by its id among those that the broker
//! has open, so a decision counts after a restart, too; Apache's proxy forgets it after half a minute.

use std::fmt::Write as _;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::join_all;
use rmq_lite_protocol::message_type::consistent_hash;

use super::caller::Caller;
use super::clients::Client;
use super::expansion::{Charge, InflateError};
use super::schema::{MESSAGES_MAX, SEND_BYTES_MAX};
use super::status::{Failure, combined, done, status};
use super::v2::{self, Code, Encoding, MessageType, TransactionResolution, TransactionSource};
use super::{Proxy, checks, message, route, telemetry, time};
use crate::broker::delay::timer::recall;
use crate::broker::name::AUTO_CREATE_TOPIC;
use crate::broker::strict::Convenience;
use crate::broker::transaction::{self, DecisionError, TransactionOutcome};
use crate::broker::{Broker, send};
use crate::store::PutStatus;
use crate::wire::body::topic::TopicConfig;
use crate::wire::code::request::{RECALL_MESSAGE, SEND_MESSAGE_V2};
use crate::wire::fields::shorten;
use crate::wire::header::send::{RecallMessageRequestHeader, SendMessageRequestHeader};
use crate::wire::message::{java_string_hash, property_name, sys_flag};

/// Queues of a topic that a send creates.
const NEW_TOPIC_QUEUES: i32 = 4;

/// SendMessage: each message gets an entry of its own, in order.
pub(super) async fn send_message(
    proxy: &Arc<Proxy>,
    caller: &Caller,
    request: v2::SendMessageRequest,
) -> Result<v2::SendMessageResponse, Failure> {
    let broker = proxy.broker()?;
    let corrupted = |message: &str| Err(Failure::new(Code::MessageCorrupted, message));
    let Some(first) = request.messages.first() else { return corrupted("no message to send") };
    let topic = checks::topic(&broker, first.topic.as_ref())?.to_owned();
    if request.messages.len() > MESSAGES_MAX {
        return corrupted(&format!(
            "{} messages in one request; at most {MESSAGES_MAX} are allowed",
            request.messages.len()
        ));
    }
    let client = proxy.client(caller)?;
    let limits = proxy.limits(caller)?;
    let body_max = checks::body_bytes_max(&broker, &limits);
    let mut calls = Vec::with_capacity(request.messages.len());
    let mut config = broker.routable_topic(&topic);
    let mut inflated = InflatedBodies::default();
    for mut message in request.messages {
        if message.topic.as_ref().is_none_or(|other| other.name != topic) {
            return corrupted("topic in message is not same");
        }
        let mut properties = message.system_properties.take().unwrap_or_default();
        // RocketMQ 5.3 does not know these fields.
        properties.priority.take_if(|_| !broker.offers(Convenience::PriorityMessages));
        properties.lite_topic.take_if(|name| name.is_empty() || !broker.offers(Convenience::LiteTopics));
        checks::message(&broker, &limits, &message, &properties)?;
        message::check_digest(&message, properties.body_digest.as_ref())?;
        let config = match &config {
            Some(known) => known,
            None => config.insert(new_topic(&broker, &topic)?),
        };
        if limits.checks_types() {
            checks::type_matches(&broker, config, checks::message_type(&properties))?;
        }
        let body = inflated.stored_body(proxy, &message, properties.body_encoding(), body_max).await?;
        if properties.message_group.is_some() {
            telemetry::announce_order(proxy, &broker, &topic);
        }
        calls.push((call_of(&client, config, &message, &properties, body), properties.message_id));
    }
    let mut stored = calls.iter().map(|(call, message_id)| async {
        entry(send::send(&broker, call).await.map_err(Failure::from), message_id)
    });
    let entries = match calls.len() {
        1 => vec![stored.next().expect("there is one call").await],
        _ => join_all(stored).await,
    };
    Ok(v2::SendMessageResponse {
        status: combined(entries.iter().map(|entry| entry.status.as_ref())),
        entries,
    })
}

/// The gzip bodies that one request has inflated so far.
#[derive(Default)]
struct InflatedBodies {
    packed_bytes: usize,
    bytes: usize,
    charge: Charge,
}

impl InflatedBodies {
    /// Returns the body to store, and its system flag: what a client calls GZIP stays as it is if it is zlib, which every
    /// consumer of the remoting protocol reads; else it is inflated.
    async fn stored_body(
        &mut self,
        proxy: &Proxy,
        message: &v2::Message,
        encoding: Encoding,
        body_max: usize,
    ) -> Result<(Bytes, i32), Failure> {
        if encoding != Encoding::Gzip {
            return Ok((message.body.clone(), 0));
        }
        if message.body.first() != Some(&0x1f) {
            return Ok((message.body.clone(), sys_flag::COMPRESSED));
        }
        let max = body_max.min(SEND_BYTES_MAX - self.bytes);
        let inflated = Box::pin(proxy.inflater.inflate(message.body.clone(), max, self.bytes)).await;
        let body = inflated.map_err(|error| match error {
            InflateError::Corrupt => {
                Failure::new(Code::MessageCorrupted, "the body encoding is GZIP, but the body cannot be decompressed")
            }
            InflateError::TooLarge if max == body_max => {
                Failure::new(Code::MessageBodyTooLarge, format!("message body cannot exceed the max {max}"))
            }
            InflateError::TooLarge => Failure::new(
                Code::PayloadTooLarge,
                format!("the decompressed bodies are too large; at most {SEND_BYTES_MAX} bytes are allowed in one request"),
            ),
        })?;
        self.packed_bytes += message.body.len();
        self.bytes += body.len();
        let covered = proxy.expanded_requests.cover(&mut self.charge, self.bytes, self.packed_bytes);
        covered.map_err(|exceeded| Failure::new(Code::TooManyRequests, exceeded))?;
        Ok((body, 0))
    }
}

/// Creates a topic for its first message.
fn new_topic(broker: &Broker, topic: &str) -> Result<Arc<TopicConfig>, Failure> {
    broker.create_topic_for_send(topic, NEW_TOPIC_QUEUES).ok_or_else(|| route::unknown_topic(broker, topic))
}

type SendCall = crate::remoting::Call<SendMessageRequestHeader>;

/// Makes the broker's request of a message.
fn call_of(
    client: &Client,
    config: &TopicConfig,
    message: &v2::Message,
    properties: &v2::SystemProperties,
    (body, compressed): (Bytes, i32),
) -> SendCall {
    let is_half = properties.message_type() == MessageType::Transaction;
    // The queue of a message group or lite topic is always the same; the broker picks one for all others.
    let queue_id = (properties.message_group.as_ref().or(properties.lite_topic.as_ref()))
        .map_or(-1, |group| consistent_hash(java_string_hash(group), config.write_queue_nums));
    let header = SendMessageRequestHeader {
        producer_group: config.topic_name.as_str().into(),
        topic: config.topic_name.as_str().into(),
        default_topic: AUTO_CREATE_TOPIC.into(),
        default_topic_queue_nums: NEW_TOPIC_QUEUES,
        queue_id,
        sys_flag: compressed | if is_half { sys_flag::TRANSACTION_PREPARED } else { 0 },
        born_timestamp: properties.born_timestamp.as_ref().map_or(0, time::millis),
        flag: 0,
        properties: Some(properties_text(config, message, properties).into()),
        reconsume_times: Some(0),
        unit_mode: None,
        max_reconsume_times: None,
        batch: None,
        broker_name: None,
    };
    SendCall { body, ..client.call(SEND_MESSAGE_V2, header) }
}

fn properties_text(config: &TopicConfig, message: &v2::Message, system: &v2::SystemProperties) -> String {
    let mut text = String::with_capacity(256);
    let mut add = |name: &str, value: &dyn std::fmt::Display| {
        write!(text, "{name}\u{1}{value}\u{2}").expect("a string takes every text");
    };
    add("UNIQ_KEY", &system.message_id);
    if let Some(tag) = &system.tag {
        add("TAGS", tag);
    }
    if !system.keys.is_empty() {
        add("KEYS", &system.keys.join(" "));
    }
    if system.message_type() == MessageType::Transaction {
        add("TRAN_MSG", &true);
        add("PGROUP", &config.topic_name);
        if let Some(immunity) = &system.orphaned_transaction_recovery_duration {
            add("CHECK_IMMUNITY_TIME_IN_SECONDS", &immunity.seconds);
        }
    }
    if let Some(at) = &system.delivery_timestamp {
        add("TIMER_DELIVER_MS", &time::millis(at));
    }
    if let Some(group) = &system.message_group {
        add("__SHARDINGKEY", group);
    }
    if let Some(priority) = &system.priority {
        add(property_name::PRIORITY, priority);
    }
    if let Some(lite_topic) = &system.lite_topic {
        add(property_name::LITE_TOPIC, lite_topic);
    }
    if let Some(trace_context) = &system.trace_context {
        add("TRACE_CONTEXT", trace_context);
    }
    if !system.born_host.is_empty() && !system.born_host.contains(['\u{1}', '\u{2}']) {
        add("__BORNHOST", &system.born_host);
    }
    for (name, value) in &message.user_properties {
        add(name, value);
    }
    text
}

fn entry(sent: Result<send::Sent, Failure>, message_id: &str) -> v2::SendResultEntry {
    let unsafe_yet = |code, name: &str| {
        let message = format!("send message failed, sendStatus={name}");
        v2::SendResultEntry { status: status(Failure::new(code, message)), ..v2::SendResultEntry::default() }
    };
    match sent {
        Ok(sent) => match sent.status {
            PutStatus::Ok => v2::SendResultEntry {
                status: done(),
                message_id: message_id.to_owned(),
                transaction_id: message_id.to_owned(),
                offset: sent.queue_offset,
                recall_handle: sent.recall_handle.unwrap_or_default(),
            },
            PutStatus::FlushDiskTimeout => unsafe_yet(Code::MasterPersistenceTimeout, "FLUSH_DISK_TIMEOUT"),
            PutStatus::FlushSlaveTimeout => unsafe_yet(Code::SlavePersistenceTimeout, "FLUSH_SLAVE_TIMEOUT"),
            PutStatus::SlaveNotAvailable => unsafe_yet(Code::HaNotAvailable, "SLAVE_NOT_AVAILABLE"),
            PutStatus::InSyncReplicasNotEnough => {
                unsafe_yet(Code::InternalServerError, "IN_SYNC_REPLICAS_NOT_ENOUGH")
            }
        },
        Err(failure) => v2::SendResultEntry { status: status(failure), ..v2::SendResultEntry::default() },
    }
}

/// EndTransaction: the decision of a producer or of its transaction checker. Repeating a decision succeeds.
pub(super) fn end_transaction(
    proxy: &Arc<Proxy>,
    caller: &Caller,
    request: &v2::EndTransactionRequest,
) -> Result<(), Failure> {
    let broker = proxy.broker()?;
    let topic = checks::topic(&broker, request.topic.as_ref())?;
    let id = &request.transaction_id;
    if id.trim().is_empty() {
        return Err(Failure::new(Code::InvalidTransactionId, "transaction id cannot be empty"));
    }
    let commit = match request.resolution() {
        TransactionResolution::Commit => true,
        TransactionResolution::Rollback => false,
        // It stays open, and the producer is asked again.
        TransactionResolution::Unspecified => return Ok(()),
    };
    let from_check = request.source() == TransactionSource::SourceServerCheck;
    let decided = transaction::decide(&broker, topic, id, commit, from_check, caller.ends.remote);
    decided.map_err(|error| {
        let id = shorten(id);
        let message = match error {
            DecisionError::Rejected(refusal) => return refusal.into(),
            DecisionError::Late => {
                let text = format!(
                    "cannot found transaction data: Apache's proxy takes one decision within 30 s of the send or \
                     the last check, and so does `--strict`; transaction \"{id}\" of topic \"{topic}\" is \
                     older or already decided"
                );
                return Failure::new(Code::InternalServerError, text);
            }
            DecisionError::Unknown => {
                format!(
                    "cannot found transaction data: topic \"{topic}\" has no pending transaction \"{id}\""
                )
            }
            DecisionError::Conflict(outcome) => {
                let conflict = match outcome {
                    TransactionOutcome::Committed => "was already committed and cannot be rolled back",
                    TransactionOutcome::RolledBack => "was already rolled back and cannot be committed",
                    TransactionOutcome::Discarded => {
                        "was discarded after its last transaction check and cannot be committed"
                    }
                };
                format!("transaction \"{id}\" of topic \"{topic}\" {conflict}")
            }
        };
        Failure::new(Code::InvalidTransactionId, message)
    })
}

/// RecallMessage: takes back a message that is not delivered yet, and returns its id.
pub(super) fn recall_message(
    proxy: &Arc<Proxy>,
    caller: &Caller,
    request: &v2::RecallMessageRequest,
) -> Result<String, Failure> {
    let broker = proxy.broker()?;
    let topic = checks::topic(&broker, request.topic.as_ref())?;
    let header = RecallMessageRequestHeader {
        producer_group: Some(topic.into()),
        topic: topic.into(),
        recall_handle: request.recall_handle.as_str().into(),
    };
    Ok(recall::recall(&broker, &proxy.client(caller)?.call(RECALL_MESSAGE, header))?)
}
