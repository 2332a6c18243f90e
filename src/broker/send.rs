//! Sends: one message or a batch, checked in the reference's order, stored, answered.
//!
//! Flows in: SEND_MESSAGE (10), SEND_MESSAGE_V2 (310), SEND_BATCH_MESSAGE (320). Flows out: the offset message
//! id, queue and queue offset. A message's bytes go from the read buffer to the mapped file in one copy; the
//! broker's own properties are appended as one more piece, not by building a string. Mirrors
//! `SendMessageProcessor` and `AbstractSendMessageProcessor`.

pub(super) mod reply;

use std::sync::Arc;

use super::Broker;
use super::delay::timer;
use super::inner::InnerMessage;
use super::name::{self, RETRY_PREFIX};
use super::priority::{self, Placement};
use super::refusal::{illegal, topic_not_exist};
use super::settings::{InForce, OWN_PROPERTIES};
use super::stats::TopicStats;
use super::strict::Convenience;
use super::topic::attributes::is_compacted;
use super::topic::{Marks, perm};
use super::{retry, transaction};
use crate::config::keys::BrokerKeys;
use crate::remoting::{Answer, Call, CodedRefusal, Outcome, Peer};
use crate::store::{Announce, NewMessage, PutStatus, Receipt};
use crate::wire::body::topic::TopicConfig;
use crate::wire::code::response;
use crate::wire::command::{Command, Reply};
use crate::wire::fields::{Header as _, shown};
use crate::wire::header::send::SendMessageRequestHeader;
use crate::wire::message::{
    self, PROPERTIES_BYTES_MAX, offset_message_id, property_name, push_offset_message_id, remove_property,
    upper_hex,
};
use rmq_lite_text::coded;

/// What a message's properties ask of the broker.
#[derive(Default)]
struct SendProperties<'a> {
    unique_key: Option<&'a str>,
    wait_store: bool,
    /// Name of the property that delays the message, if any.
    later: Option<&'static str>,
    half: bool,
    sharding_key: Option<&'a [u8]>,
    priority: Option<i32>,
    keys: &'a [u8],
    /// The client that waits for a reply; empty for any other message.
    reply_to: &'a [u8],
}

impl<'a> SendProperties<'a> {
    fn of(properties: &'a str) -> Self {
        let mut wanted = Self { wait_store: true, ..Self::default() };
        message::for_each_property(properties.as_bytes(), |name, value| match name {
            b"UNIQ_KEY" => wanted.unique_key = std::str::from_utf8(value).ok(),
            b"WAIT" => wanted.wait_store = !value.eq_ignore_ascii_case(b"false"),
            b"DELAY" if value != b"0" => wanted.later = Some(property_name::DELAY),
            b"TIMER_DELAY_SEC" => wanted.later = Some(property_name::TIMER_DELAY_SEC),
            b"TIMER_DELAY_MS" => wanted.later = Some(property_name::TIMER_DELAY_MS),
            b"TIMER_DELIVER_MS" => wanted.later = Some(property_name::TIMER_DELIVER_MS),
            b"TRAN_MSG" => wanted.half = value.eq_ignore_ascii_case(b"true"),
            b"KEYS" => wanted.keys = value,
            b"REPLY_TO_CLIENT" => wanted.reply_to = value,
            b"__SHARDINGKEY" => wanted.sharding_key = Some(value),
            b"_SYS_MSG_PRIORITY_" => wanted.priority = priority::parse(value),
            _ => {}
        });
        wanted
    }

    /// Refuses a message without a key for a compacted topic.
    #[inline]
    fn check_key(&self, config: &TopicConfig) -> Result<(), CodedRefusal> {
        if is_compacted(&config.attributes) && self.keys.trim_ascii().is_empty() {
            let remark = coded!("message-key-missing", "Required message key is missing");
            return Err(CodedRefusal::new(response::MESSAGE_ILLEGAL, remark));
        }
        Ok(())
    }
}

/// SEND_MESSAGE (10) and SEND_MESSAGE_V2 (310).
pub(super) fn send_message(broker: &Arc<Broker>, call: Call<SendMessageRequestHeader>) -> Outcome {
    if call.header.batch == Some(true) {
        return send_batch_message(broker, call);
    }
    let announce = if call.peer.is_in_burst() { Announce::Deferred } else { Announce::Now };
    let answer = put_one(broker, &call, announce, |stored| {
        let StoredMessage { keys, message, queue_id, unique_key, recall_handle, receipt, waits, unsaved } =
            stored;
        let mut reply = stored_reply(keys, message, &receipt, queue_id).field("transactionId", unique_key);
        if let Some(handle) = recall_handle {
            reply = reply.field("recallHandle", handle);
        }
        let answer = if announce == Announce::Deferred && receipt.is_durable() {
            // The burst ends before this response is written.
            Outcome::Now(Ok(reply))
        } else {
            answer_when_durable(broker, (!waits).then_some(message.topic), receipt, reply)
        };
        if unsaved { broker.answer_when_topics_are_saved(answer) } else { answer }
    });
    broker.chaos_after_send(&call, answer.unwrap_or_else(|refusal| Outcome::Now(Err(refusal.into()))))
}

/// What became of a message that another part of this process has sent for its client.
pub(crate) struct Sent {
    /// Whether it is as durable as was asked for.
    pub(crate) status: PutStatus,
    /// Where it is in its queue; that of the topic where it waits, if it does.
    pub(crate) queue_offset: i64,
    /// With which it can be taken back, if it is delayed.
    pub(crate) recall_handle: Option<String>,
}

/// Stores a single message as SEND_MESSAGE does, and returns when that would be answered.
pub(crate) async fn send(
    broker: &Arc<Broker>,
    call: &Call<SendMessageRequestHeader>,
) -> Result<Sent, CodedRefusal> {
    let (receipt, topic, recall_handle, unsaved) = put_one(broker, call, Announce::Now, |stored| {
        let topic =
            (!stored.waits && !stored.receipt.is_durable()).then(|| broker.stats.topic(stored.message.topic));
        (stored.receipt, topic, stored.recall_handle, stored.unsaved)
    })?;
    let queue_offset = receipt.queue_offset.0;
    // The waits are boxed, or every send would copy their state.
    let status = if try_finish(broker, &receipt) {
        PutStatus::Ok
    } else {
        Box::pin(durable(broker, topic, receipt)).await
    };
    if status == PutStatus::InSyncReplicasNotEnough {
        return Err(super::refusal::no_majority());
    }
    if unsaved && let Some(saved) = broker.topics_saved() {
        Box::pin(saved).await;
    }
    broker.chaos_after_grpc_send(call).await?;
    Ok(Sent { status, queue_offset, recall_handle })
}

/// A message that was just stored.
struct StoredMessage<'a> {
    keys: &'a InForce,
    message: &'a NewMessage<'a>,
    queue_id: i32,
    unique_key: &'a str,
    recall_handle: Option<String>,
    receipt: Receipt,
    /// Whether it waits in another topic for its time, its decision or its retry.
    waits: bool,
    /// Whether its topic may not be in the file yet.
    unsaved: bool,
}

/// Stores a single message, and returns what `answer` makes of it.
fn put_one<R>(
    broker: &Arc<Broker>,
    call: &Call<SendMessageRequestHeader>,
    announce: Announce,
    answer: impl FnOnce(StoredMessage<'_>) -> R,
) -> Result<R, CodedRefusal> {
    let header = &call.header;
    let keys = broker.keys();
    let guard = broker.topics.guard();
    let mut known = broker.topics.find(&header.topic, &guard);
    let made;
    let config: &TopicConfig = if let Some(known) = known {
        known.prefetch(header.queue_id);
        may_send(broker, &keys)?;
        may_send_to(broker, &known.config, &keys)?;
        &known.config
    } else {
        made = topic_of_send(broker, call, &keys)?;
        &made
    };
    let mut queue_id = queue_of_send(broker, call, config)?;
    if call.body.is_empty() {
        return Err(illegal(&coded!("body-empty", "the message body is empty")));
    }
    let properties = header.properties.as_deref().unwrap_or_default();
    let shorter;
    let mut properties: &str = if properties.len() + keys.own_properties.len() > PROPERTIES_BYTES_MAX {
        // A message that a client has consumed and sends on may still have the broker's own properties.
        shorter = OWN_PROPERTIES.iter().fold(properties.to_owned(), |text, own| remove_property(&text, own));
        &shorter
    } else {
        properties
    };
    let wanted = SendProperties::of(properties);
    wanted.check_key(config)?;
    if !wanted.reply_to.is_empty() {
        broker.request_sent(wanted.reply_to, &call.peer);
    }
    let without_priority;
    if let Some(priority) = wanted.priority {
        let has_other_type = wanted.half || wanted.later.is_some() || wanted.sharding_key.is_some();
        match broker.place_by_priority(config, known, priority, has_other_type) {
            Placement::Queue(chosen) => {
                queue_id = chosen;
                // A topic that has just gained this queue is not in the file yet.
                known = known.filter(|_| chosen < config.write_queue_nums);
            }
            Placement::Removed => {
                without_priority = remove_property(properties, property_name::PRIORITY);
                properties = &without_priority;
            }
            Placement::Unsupported => {}
        }
    }
    let dlq = retry::dead_letters_of_send(broker, call)?;
    let made_key;
    let (unique_key, made_property) = if let Some(key) = wanted.unique_key {
        (key, "")
    } else {
        made_key = broker.next_unique_key();
        (made_key.1.as_str(), made_key.0.as_str())
    };
    let properties = [properties, separator(properties), made_property, keys.own_properties.as_str()];
    let message = message_of(broker, call, (&*config.topic_name, queue_id), &properties, wanted.wait_store);
    let mut recall_handle = None;
    let waits = wanted.half || wanted.later.is_some() || dlq.is_some();
    let receipt = if waits {
        let mut inner = InnerMessage::of(&message, call.body.clone());
        if let Some(dlq) = &dlq {
            retry::make_dead_letter(&mut inner, dlq);
        }
        // A 4.5 client that sends a retry itself leaves TRAN_MSG on it, although the message was committed before.
        let retry = message.reconsume_times > 0 && (wanted.later.is_some() || dlq.is_some());
        if wanted.half && !retry {
            transaction::put_half(broker, inner, &call.peer)?
        } else {
            broker.redirect(&mut inner)?;
            recall_handle = timer::recall::handle(broker, &inner, &config.topic_name, unique_key);
            broker.put_as_it_is(&mut inner)?
        }
    } else if let Some(known) = known {
        broker.put_known(&message, known, &keys, announce)?
    } else {
        broker.start_saving_topics();
        broker.put(&message, &keys, announce)?
    };
    if dlq.is_some() {
        retry::dead_letter_stored(broker, header);
    }
    Ok(answer(StoredMessage {
        keys: &keys,
        message: &message,
        queue_id,
        unique_key,
        recall_handle,
        receipt,
        waits,
        // An earlier request may have created the topic, or the one where the message waits.
        unsaved: waits || !known.is_some_and(|known| broker.topics.is_saved(known)),
    }))
}

/// Builds a message from a request, for this topic and queue.
#[inline]
pub(super) fn message_of<'a>(
    broker: &Broker,
    call: &'a Call<SendMessageRequestHeader>,
    (topic, queue_id): (&'a str, i32),
    properties: &'a [&'a str],
    wait_store: bool,
) -> NewMessage<'a> {
    let header = &call.header;
    NewMessage {
        topic,
        queue_id,
        flag: header.flag,
        sys_flag: header.sys_flag,
        born_timestamp: header.born_timestamp,
        born_host: call.peer.address(),
        store_host: broker.address().store_host(&call.peer),
        reconsume_times: header.reconsume_times.unwrap_or(0),
        prepared_transaction_offset: 0,
        body: &call.body,
        properties,
        wait_store,
    }
}

/// SEND_BATCH_MESSAGE (320): all messages of the body, or none, with consecutive queue offsets.
pub(super) fn send_batch_message(broker: &Arc<Broker>, call: Call<SendMessageRequestHeader>) -> Outcome {
    let answer = put_batch(broker, &call).unwrap_or_else(|refusal| Outcome::Now(Err(refusal.into())));
    broker.chaos_after_send(&call, answer)
}

fn put_batch(broker: &Arc<Broker>, call: &Call<SendMessageRequestHeader>) -> Result<Outcome, CodedRefusal> {
    let header = &call.header;
    let keys = broker.keys();
    if header.topic.starts_with(RETRY_PREFIX) {
        let remark = coded!(
            "batch-to-retry-topic",
            "batch request does not support retry group {topic}",
            topic = shown(&header.topic)
        );
        return Err(CodedRefusal::new(response::MESSAGE_ILLEGAL, remark));
    }
    let config = topic_of_send(broker, call, &keys)?;
    let queue_id = queue_of_send(broker, call, &config)?;
    let max_message_bytes = broker.store.options().max_message_bytes;
    if call.body.len() > max_message_bytes {
        return Err(illegal(&coded!(
            "batch-too-large",
            "message body size exceeded: the batch has {bytes} bytes, maxMessageSize is {max_message_bytes}",
            bytes = call.body.len(),
            max_message_bytes
        )));
    }
    let common = header.properties.as_deref().unwrap_or_default();
    let wanted = SendProperties::of(common);
    if let Some(name) = wanted.later.or(wanted.half.then_some(property_name::TRAN_MSG)) {
        return Err(illegal(&coded!(
            "batch-delayed-or-transactional",
            "a batch cannot be delayed or transactional; remove property {name}",
            name
        )));
    }
    let entries: Vec<_> = message::batch_entries(&call.body).collect::<Result<_, _>>().map_err(|cause| {
        illegal(&coded!("batch-malformed", "the batch body is malformed: {cause}", cause = cause.to_string()))
    })?;
    if entries.is_empty() {
        return Err(illegal(&coded!("batch-empty", "the batch is empty")));
    }
    if is_compacted(&config.attributes) {
        // Apache stores a message without a key, and never delivers it.
        entries.iter().try_for_each(|entry| SendProperties::of(entry.properties).check_key(&config))?;
    }
    // The first message stands for the batch, so that plain batches are not searched.
    if entries[0].properties.contains(property_name::PRIORITY) && broker.offers(Convenience::PriorityMessages)
    {
        broker.topics.mark(&config.topic_name, Marks::PRIORITY_IN_BATCH);
    }
    let pieces: Vec<[&str; 5]> = entries
        .iter()
        .map(|entry| {
            let own = entry.properties;
            [own, separator(own), common, separator(common), keys.own_properties.as_str()]
        })
        .collect();
    let store_host = broker.address().store_host(&call.peer);
    let messages: Vec<NewMessage<'_>> = entries
        .iter()
        .zip(&pieces)
        .map(|(entry, properties)| NewMessage {
            topic: &config.topic_name,
            queue_id,
            flag: entry.flag,
            sys_flag: header.sys_flag,
            born_timestamp: header.born_timestamp,
            born_host: call.peer.address(),
            store_host,
            reconsume_times: header.reconsume_times.unwrap_or(0),
            prepared_transaction_offset: 0,
            body: entry.body,
            properties,
            wait_store: wanted.wait_store,
        })
        .collect();
    broker.start_saving_topics();
    let receipt = broker.put_batch(&messages, &keys)?;
    let mut reply = stored_reply(&keys, &messages[0], &receipt, queue_id);
    if let Some(key) = wanted.unique_key {
        reply = reply.field("transactionId", key);
    }
    let answer = answer_when_durable(broker, Some(messages[0].topic), receipt, reply);
    Ok(broker.answer_when_topics_are_saved(answer))
}

/// Returns the topic of a send after the reference's checks, and creates it if allowed.
pub(super) fn topic_of_send(
    broker: &Arc<Broker>,
    call: &Call<SendMessageRequestHeader>,
    keys: &BrokerKeys,
) -> Result<Arc<TopicConfig>, CodedRefusal> {
    may_send(broker, keys)?;
    let header = &call.header;
    let topic: &str = &header.topic;
    if let Some(config) = broker.topics.get(topic) {
        may_send_to(broker, &config, keys)?;
        broker.topics.confirm(topic);
        return Ok(config);
    }
    name::check_topic(topic).map_err(|problem| CodedRefusal::new(response::INVALID_PARAMETER, problem))?;
    if name::is_sending_forbidden(topic) {
        return Err(forbidden_topic(topic));
    }
    if let Some(group) = topic.strip_prefix(RETRY_PREFIX) {
        let Some(group_config) = broker.groups.get(group) else {
            let remark = coded!(
                "retry-group-not-found",
                "subscription group not exist, {group} ",
                group = shown(group)
            );
            return Err(CodedRefusal::new(response::SUBSCRIPTION_GROUP_NOT_EXIST, remark));
        };
        if let Some(config) = broker.retry_topic(group, group_config.retry_queue_nums) {
            return Ok(config);
        }
    }
    broker
        .topics
        .create_in_send(&header.default_topic, topic, header.default_topic_queue_nums)
        .ok_or_else(|| topic_not_created(broker, topic))
}

/// Says why a send did not create its topic.
fn topic_not_created(broker: &Broker, topic: &str) -> CodedRefusal {
    match broker.topics.check_case(topic) {
        // Not TOPIC_NOT_EXIST, which clients retry and then report without the remark.
        Err(problem) => CodedRefusal::new(response::INVALID_PARAMETER, problem),
        Ok(()) => topic_not_exist(topic),
    }
}

/// Refuses every send while this broker takes no messages.
fn may_send(broker: &Broker, keys: &BrokerKeys) -> Result<(), CodedRefusal> {
    broker.takes_messages()?;
    // Reads the clock only if the key is set, which is rare.
    if keys.start_accept_send_request_time_stamp > 0
        && broker.clock.now_ms() < keys.start_accept_send_request_time_stamp
    {
        let remark = coded!(
            "broker-not-accepting-yet",
            "broker unable to service, until {until_ms}",
            until_ms = keys.start_accept_send_request_time_stamp
        );
        return Err(CodedRefusal::new(response::SYSTEM_ERROR, remark));
    }
    Ok(())
}

/// Refuses sends to an existing topic that takes none.
fn may_send_to(broker: &Broker, config: &TopicConfig, keys: &BrokerKeys) -> Result<(), CodedRefusal> {
    if name::is_sending_forbidden(&config.topic_name) {
        return Err(forbidden_topic(&config.topic_name));
    }
    if config.order && keys.broker_permission & perm::WRITE == 0 {
        let remark = coded!(
            "broker-send-forbidden",
            "the broker[{host}] sending message is forbidden",
            host = broker.address().host().to_string()
        );
        return Err(CodedRefusal::new(response::NO_PERMISSION, remark));
    }
    Ok(())
}

fn forbidden_topic(topic: &str) -> CodedRefusal {
    CodedRefusal::new(
        response::NO_PERMISSION,
        coded!("topic-send-forbidden", "Sending message to topic[{topic}] is forbidden.", topic),
    )
}

pub(super) fn queue_of_send(
    broker: &Broker,
    call: &Call<SendMessageRequestHeader>,
    config: &TopicConfig,
) -> Result<i32, CodedRefusal> {
    let queue_id = call.header.queue_id;
    if queue_id >= config.write_queue_nums.max(config.read_queue_nums) {
        let remark = coded!(
            "queue-id-illegal",
            "request queueId[{queue_id}] is illegal, topic[{topic}] has {write_queues} write and \
             {read_queues} read queues, Producer: {producer}",
            queue_id,
            topic = config.topic_name,
            write_queues = config.write_queue_nums,
            read_queues = config.read_queue_nums,
            producer = call.peer.address()
        );
        return Err(CodedRefusal::new(response::INVALID_PARAMETER, remark));
    }
    Ok(if queue_id < 0 { broker.topics.next_queue(config) } else { queue_id })
}

/// Returns the separator that a property string needs before the next one.
fn separator(properties: &str) -> &'static str {
    if properties.is_empty() || properties.ends_with('\u{2}') { "" } else { "\u{2}" }
}

fn stored_reply(keys: &InForce, first: &NewMessage<'_>, receipt: &Receipt, queue_id: i32) -> Reply {
    let mut reply = Reply { fields: keys.answer_fields.beginning(), ..Reply::success() };
    reply.fields.push_plain("msgId", |id| {
        for (at, offset) in receipt.physical_offsets.iter().enumerate() {
            if at > 0 {
                id.push(',');
            }
            push_offset_message_id(id, first.store_host, offset.0);
        }
    });
    reply.field("queueId", queue_id).field("queueOffset", receipt.queue_offset.0)
}

/// Answers a send as if its message were stored, at the place that the next one gets: an ordered fault loses it.
pub(super) fn lose(broker: &Arc<Broker>, command: &Command, peer: &Arc<Peer>) -> Answer {
    let header = SendMessageRequestHeader::decode(&command.fields)?;
    let call = Call::inside(peer.clone(), command.language, command.code, header);
    let keys = broker.keys();
    let config = topic_of_send(broker, &call, &keys)?;
    let queue_id = queue_of_send(broker, &call, &config)?;
    let place = broker.store.max_physical_offset().0;
    let queue_offset = broker.store.max_offset_in_queue(&config.topic_name, queue_id).0;
    let properties = SendProperties::of(call.header.properties.as_deref().unwrap_or_default());
    let reply = Reply { fields: keys.answer_fields.beginning(), ..Reply::success() }
        .field("msgId", offset_message_id(broker.address().store_host(peer), place))
        .field("queueId", queue_id)
        .field("queueOffset", queue_offset)
        .field("transactionId", properties.unique_key.unwrap_or_default());
    Ok(reply)
}

/// Answers once the message is as durable as was asked for; `topic` is the one in whose statistics the put was counted.
fn answer_when_durable(broker: &Arc<Broker>, topic: Option<&str>, receipt: Receipt, reply: Reply) -> Outcome {
    if try_finish(broker, &receipt) {
        return Outcome::Now(Ok(reply));
    }
    let (broker, topic) = (broker.clone(), topic.map(|topic| broker.stats.topic(topic)));
    Outcome::later(async move {
        // The message is stored whatever the code, so each comes with the full header.
        let code = match durable(&broker, topic, receipt).await {
            PutStatus::Ok => response::SUCCESS,
            PutStatus::FlushDiskTimeout => response::FLUSH_DISK_TIMEOUT,
            PutStatus::FlushSlaveTimeout => response::FLUSH_SLAVE_TIMEOUT,
            PutStatus::SlaveNotAvailable => response::SLAVE_NOT_AVAILABLE,
            PutStatus::InSyncReplicasNotEnough => return Err(super::refusal::no_majority().into()),
        };
        Ok(Reply { code, ..reply })
    })
}

/// Does what [`durable`] does if that needs no wait for the disk or for replicas; says whether it did.
#[inline]
fn try_finish(broker: &Broker, receipt: &Receipt) -> bool {
    let is_durable = receipt.is_durable();
    if is_durable {
        broker.store.dispatch_until(receipt.end());
    }
    is_durable
}

/// Waits until a message is as durable as was asked for, dispatches it, and counts the time.
async fn durable(broker: &Broker, topic: Option<Arc<TopicStats>>, receipt: Receipt) -> PutStatus {
    let (end, took_ms, began_ns) = (receipt.end(), receipt.took_ms, broker.clock.elapsed_ns());
    let status = receipt.durable().await;
    // A flush wakes its senders before their messages are dispatched.
    broker.store.dispatch_until(end);
    let waited_ms = (broker.clock.elapsed_ns() - began_ns) / 1_000_000;
    broker.stats.put_waited(topic.as_deref(), took_ms, waited_ms);
    status
}

impl Broker {
    /// Delays an answer until a new topic is in its file, as `TopicConfigManager.createTopicInSendMessageMethod` does.
    /// After a crash this broker finds a topic again by its messages; Apache does not. Without the file, a message that
    /// waits elsewhere would be delivered to a topic that does not exist, where no client can read it.
    pub(super) fn answer_when_topics_are_saved(&self, answer: Outcome) -> Outcome {
        match self.topics_saved() {
            Some(saved) => answer.after(saved),
            None => answer,
        }
    }

    /// Lets a new topic be saved while the put creates its queue's file. The response waits for both.
    fn start_saving_topics(&self) {
        if !self.topics.is_all_saved() {
            self.topics_saving.hurry();
        }
    }

    /// Waits until the file has every topic; `None` when it has, or no later process reads it.
    fn topics_saved(&self) -> Option<impl Future<Output = ()> + Send + 'static + use<>> {
        if self.store.is_temporary() {
            return None;
        }
        let saved = self.topics.until_saved()?;
        let tried = self.topics_saving.now(&[]);
        Some(async {
            tokio::select! {
                () = saved => {}
                // The file could not be written. It will be tried again and the message is stored, so answer now.
                _ = tried => {}
            }
        })
    }

    /// Makes a UNIQ_KEY for a message that has none; returns it as a property and by itself.
    fn next_unique_key(&self) -> (String, String) {
        let mut bytes = self.unique_key_prefix.to_vec();
        bytes.extend_from_slice(&(self.clock.now_ms() as i32).to_be_bytes());
        let number = self.unique_key_counter.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        bytes.extend_from_slice(&number.to_be_bytes());
        let key = upper_hex(&bytes);
        (format!("UNIQ_KEY\u{1}{key}\u{2}"), key)
    }
}
