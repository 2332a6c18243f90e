//! The producers and consumers of the lessons, each with a connection of its own, and the [`Context`] that they share.
//!
//! They send the same requests as Apache's libraries, but only when a lesson says so; only heartbeats are sent in the background.
//! Every wait for the server has a timeout, after which the lesson fails.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use rmq_lite_admin::model::DeadLetterOrigins;
use rmq_lite_client::connection::{Callback, Connection};
use rmq_lite_client::{Cluster, Queue, http, requests};
use rmq_lite_protocol::name::{AUTO_CREATE_TOPIC, retry_topic};
use rmq_lite_protocol::wire::body::connection::ProducerConnection;
use rmq_lite_protocol::wire::body::heartbeat::{
    ConsumeFromWhere, ConsumeType, ConsumerData, GetConsumerListByGroupResponseBody, HeartbeatData,
    MessageModel, ProducerData, SubscriptionData,
};
use rmq_lite_protocol::wire::body::lock::{LockBatchRequestBody, LockBatchResponseBody};
use rmq_lite_protocol::wire::body::message_queue::{MessageQueue, average_share};
use rmq_lite_protocol::wire::body::topic::{TopicConfig, perm};
use rmq_lite_protocol::wire::code::{request, response};
use rmq_lite_protocol::wire::command::Request;
use rmq_lite_protocol::wire::fastjson;
use rmq_lite_protocol::wire::fields::NoHeader;
use rmq_lite_protocol::wire::header::client::{
    GetConsumerListByGroupRequestHeader, GetProducerConnectionListRequestHeader,
};
use rmq_lite_protocol::wire::header::pull::PullMessageRequestHeader;
use rmq_lite_protocol::wire::header::send::{ConsumerSendMsgBackRequestHeader, SendMessageRequestHeader};
use rmq_lite_protocol::wire::header::transaction::EndTransactionRequestHeader;
use rmq_lite_protocol::wire::message::{
    MessageRecord, append_property, parse_offset_message_id, property, property_name, sys_flag,
};
use rmq_lite_system::clock::Clock;
use rmq_lite_system::dial;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::host::Host;
use crate::language::Text;

mod brokers;
pub(crate) mod events;
pub(crate) mod lite;
pub(crate) mod pop;
pub(crate) mod responses;
pub(crate) mod trace;

use events::{Events, Fact};
use responses::{ClockState, WaitingMessages};
use trace::{Move, Trace};

/// Limit of every wait; reached only when something is broken.
const TIMEOUT: Duration = Duration::from_secs(20);
/// How long the server may hold a pull until a message comes, milliseconds.
const HOLD_MS: i64 = 5_000;
/// Time between two polls for a change that the server does not announce.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// Pull flag: the request may be held.
const FLAG_SUSPEND: i32 = 2;
/// Version of every subscription: none ever changes.
const SUBSCRIPTION_VERSION: i64 = 1;

/// The server of a lesson and the state that its clients share. New clients connect to one broker, `broker`.
pub(crate) struct Context {
    pub(crate) host: Rc<dyn Host>,
    /// For the requests of an admin tool.
    pub(crate) cluster: Cluster,
    /// URL of the console.
    pub(crate) web: String,
    /// Address of the NameServer.
    pub(crate) namesrv: String,
    pub(crate) trace: Trace,
    pub(crate) events: Events,
    broker: String,
    clock: Clock,
}

impl Context {
    pub(crate) fn new(host: Rc<dyn Host>) -> Self {
        let addresses = host.addresses();
        Self {
            cluster: Cluster::behind(&addresses.namesrv),
            web: addresses.web.clone(),
            namesrv: addresses.namesrv.clone(),
            trace: Trace::default(),
            events: Events::default(),
            broker: addresses.broker.clone(),
            clock: Clock::new(),
            host,
        }
    }

    /// Creates a topic with this number of queues.
    pub(crate) async fn topic(&self, name: &str, queues: i32) -> anyhow::Result<Vec<Queue>> {
        self.typed_topic(name, queues, None).await
    }

    /// Does the same with attributes, such as `+message.type=LITE`.
    pub(crate) async fn typed_topic(
        &self,
        name: &str,
        queues: i32,
        attributes: Option<&str>,
    ) -> anyhow::Result<Vec<Queue>> {
        let config = TopicConfig::new(name, queues, perm::READ | perm::WRITE);
        self.cluster.ask(&self.broker, requests::create_topic(&config, attributes)).await?;
        Ok((0..queues).map(|queue_id| self.queue(name, queue_id)).collect())
    }

    /// Connects a client whose requests are traced and whose events are verified.
    async fn connect(&self, client_id: &str, heartbeat: HeartbeatData) -> anyhow::Result<Connection> {
        let (stream, port) = dial::within_limit(dial::connect_reserved(&self.broker)).await?;
        self.events.reserve(port);
        let connection = Connection::open(stream, client_id, Arc::new(self.trace.clone())).await?;
        let group = heartbeat.consumer_data_set.first().map_or("", |consumer| &consumer.group_name);
        self.events.follow(connection.local_address(), group, &self.host.brokers());
        connection.register(heartbeat).await?;
        Ok(connection)
    }

    /// Reads the first message of a queue as a tool does, once there is one; also of a topic that belongs to the server.
    pub(crate) async fn first(&self, queue: &Queue) -> anyhow::Result<Message> {
        let poll = async || Ok(self.messages(queue).await?.into_iter().next());
        self.until(&format!("{} has a message", queue.topic), poll).await
    }

    /// Sends a GET request to the HTTP API.
    pub(crate) async fn get<T: DeserializeOwned>(&self, path: &str) -> anyhow::Result<T> {
        Ok(http::get(&self.web, path).await?)
    }

    /// Returns how many dead letters of a group are open; fails before its first one.
    pub(crate) async fn open_dead_letters(&self, group: &str) -> anyhow::Result<i64> {
        let dead_letters: DeadLetterOrigins = self.get(&format!("/api/v1/dead-letters/{group}")).await?;
        dead_letters.open.context("the broker did not report the number of open dead letters")
    }

    /// Sends a POST request to the HTTP API.
    pub(crate) async fn post(&self, path: &str, body: &Value) -> anyhow::Result<Value> {
        Ok(http::post(&self.web, path, body).await?)
    }

    /// Advances, scales or freezes the server's clock, as `POST /api/v1/clock` describes; returns when everything due has happened.
    pub(crate) async fn control_clock(&self, key: &str, value: impl Into<Value>) -> anyhow::Result<()> {
        self.post("/api/v1/clock", &json!({ key: value.into() })).await.map(drop)
    }

    /// Returns what the server's clock shows, milliseconds since 1970.
    pub(crate) async fn now_ms(&self) -> anyhow::Result<i64> {
        Ok(self.get::<ClockState>("/api/v1/clock").await?.now_ms)
    }

    /// Returns the keys of the half messages that are neither committed nor rolled back.
    pub(crate) async fn half_message_keys(&self) -> anyhow::Result<Vec<String>> {
        let halves: WaitingMessages = self.get("/api/v1/transactions").await?;
        Ok(halves.messages.into_iter().filter_map(|half| half.keys).collect())
    }

    /// Waits until the server has noticed that all producers of a group but one are gone.
    pub(crate) async fn wait_for_single_producer(&self, group: &str) -> anyhow::Result<()> {
        let header = GetProducerConnectionListRequestHeader { producer_group: group.into() };
        let poll = async || {
            let code = request::GET_PRODUCER_CONNECTION_LIST;
            let online: ProducerConnection = self.cluster.read(&self.broker, code, &header).await?;
            Ok((online.connection_set.len() == 1).then_some(()))
        };
        self.until(&format!("the broker notices that a producer has left group {group}"), poll).await
    }

    /// Waits until these messages can be read: the response to a send may come a moment earlier.
    pub(crate) async fn readable(&self, sent: &[Message]) -> anyhow::Result<()> {
        for message in sent {
            let poll =
                async || Ok((self.cluster.bounds(&message.queue).await?.1 > message.offset).then_some(()));
            self.until("the sent messages can be read", poll).await?;
        }
        Ok(())
    }

    /// Returns a queue of this context's broker.
    pub(crate) fn queue(&self, topic: &str, queue_id: i32) -> Queue {
        let (broker_name, address) = (self.host.addresses().broker_name.clone(), self.broker.clone());
        Queue { topic: topic.to_owned(), broker_name, address, queue_id }
    }
}

/// A message that was sent or received.
#[derive(Clone, Debug)]
pub(crate) struct Message {
    /// Its queue.
    pub(crate) queue: Queue,
    /// Its queue offset.
    pub(crate) offset: i64,
    pub(crate) key: String,
    pub(crate) body: String,
    /// When it was stored there, by the server's clock, milliseconds since 1970; 0 for a sent one, because the response
    /// does not have it.
    pub(crate) stored_ms: i64,
    /// How often its consumption has failed.
    pub(crate) reconsume_times: i32,
    /// Where its record begins in the log.
    physical_offset: i64,
    properties: String,
}

impl Message {
    pub(crate) fn of(queue: Queue, record: &MessageRecord<'_>) -> Self {
        Self {
            queue,
            offset: record.queue_offset,
            key: record.property(property_name::KEYS).unwrap_or_default().to_owned(),
            body: String::from_utf8_lossy(record.body).into_owned(),
            stored_ms: record.store_timestamp,
            reconsume_times: record.reconsume_times,
            physical_offset: record.physical_offset,
            properties: record.properties_str().unwrap_or_default().to_owned(),
        }
    }

    /// Returns a property; empty if it has none of this name.
    pub(crate) fn property(&self, name: &str) -> &str {
        property(&self.properties, name).unwrap_or_default()
    }
}

/// Says whether two lists have the same messages equally often, in any order.
pub(crate) fn are_same(some: &[Message], others: &[Message]) -> bool {
    let positions = |messages: &[Message]| {
        let mut positions: Vec<_> = messages.iter().map(Message::position).collect();
        positions.sort_unstable();
        positions
    };
    positions(some) == positions(others)
}

/// The outcome of a local transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Decision {
    Commit,
    Rollback,
    Unknown,
}

impl Decision {
    pub(crate) fn name(self) -> Text<'static> {
        match self {
            Self::Commit => ["commit", "提交"],
            Self::Rollback => ["rollback", "回滚"],
            Self::Unknown => ["unknown", "未知"],
        }
    }
}

/// A producer.
pub(crate) struct Producer {
    group: String,
    connection: Connection,
    trace: Trace,
    events: Events,
    clock: Clock,
}

impl Producer {
    pub(crate) async fn join(context: &Context, client_id: &str, group: &str) -> anyhow::Result<Self> {
        let producer_data_set = vec![ProducerData { group_name: group.to_owned() }];
        let heartbeat = HeartbeatData { producer_data_set, ..HeartbeatData::default() };
        Ok(Self {
            group: group.to_owned(),
            connection: context.connect(client_id, heartbeat).await?,
            trace: context.trace.clone(),
            events: context.events.clone(),
            clock: context.clock.clone(),
        })
    }

    /// Sends a message to a queue.
    pub(crate) async fn send(&self, queue: &Queue, key: &str, body: &str) -> anyhow::Result<Message> {
        self.put(queue, key, body, &[], 0).await
    }

    /// Sends a message with further properties.
    pub(crate) async fn send_with(
        &self,
        queue: &Queue,
        key: &str,
        body: &str,
        properties: &[(&str, &str)],
    ) -> anyhow::Result<Message> {
        self.put(queue, key, body, properties, 0).await
    }

    /// Sends a half message.
    pub(crate) async fn send_half(&self, queue: &Queue, key: &str, body: &str) -> anyhow::Result<Message> {
        let properties = [(property_name::TRAN_MSG, "true"), (property_name::PGROUP, &*self.group)];
        self.put(queue, key, body, &properties, sys_flag::TRANSACTION_PREPARED).await
    }

    async fn put(
        &self,
        queue: &Queue,
        key: &str,
        body: &str,
        more: &[(&str, &str)],
        sys_flag: i32,
    ) -> anyhow::Result<Message> {
        let mut properties = String::new();
        let id = format!("{:032X}", fastrand::u128(..));
        for (name, value) in [(property_name::UNIQ_KEY, &*id), (property_name::KEYS, key)].iter().chain(more)
        {
            append_property(&mut properties, name, value);
        }
        let header = SendMessageRequestHeader {
            producer_group: self.group.as_str().into(),
            topic: queue.topic.as_str().into(),
            default_topic: AUTO_CREATE_TOPIC.into(),
            default_topic_queue_nums: 4,
            queue_id: queue.queue_id,
            sys_flag,
            born_timestamp: self.clock.now_ms(),
            flag: 0,
            properties: Some(properties.as_str().into()),
            reconsume_times: Some(0),
            unit_mode: Some(false),
            max_reconsume_times: None,
            batch: Some(false),
            broker_name: Some(queue.broker_name.as_str().into()),
        };
        let request = Request::new(request::SEND_MESSAGE_V2, &header).with_body(body.to_owned());
        let response = self.connection.ask(request).await?;
        let field =
            |name| response.fields.get(name).with_context(|| format!("the response has no field {name}"));
        let has_priority = property(&properties, property_name::PRIORITY).is_some();
        let queue_id = if has_priority { field("queueId")?.parse()? } else { queue.queue_id };
        let message = Message {
            queue: Queue { queue_id, ..queue.clone() },
            offset: field("queueOffset")?.parse()?,
            key: key.to_owned(),
            body: body.to_owned(),
            stored_ms: 0,
            reconsume_times: 0,
            physical_offset: parse_offset_message_id(field("msgId")?)?.1,
            properties,
        };
        self.trace.moved(Move::Sent(message.clone()));
        Ok(message)
    }

    /// Ends the transaction of a half message.
    pub(crate) async fn decide(&self, half: &Message, decision: Decision) -> anyhow::Result<()> {
        let id = half.property(property_name::UNIQ_KEY);
        let header = EndTransactionRequestHeader {
            producer_group: self.group.as_str().into(),
            tran_state_table_offset: half.offset,
            commit_log_offset: half.physical_offset,
            commit_or_rollback: match decision {
                Decision::Commit => sys_flag::TRANSACTION_COMMIT,
                Decision::Rollback => sys_flag::TRANSACTION_ROLLBACK,
                Decision::Unknown => 0,
            },
            // Only a message that came with a transaction check has a store time.
            from_transaction_check: half.stored_ms > 0,
            msg_id: id.into(),
            transaction_id: Some(id.into()),
        };
        if decision != Decision::Unknown {
            let fact = Fact::Decided { half: half.physical_offset, commit: decision == Decision::Commit };
            self.events.report(self.connection.local_address(), fact);
        }
        self.connection.ask(Request::new(request::END_TRANSACTION, &header)).await.map(drop)
    }

    /// Waits for a transaction check, and returns its half message.
    pub(crate) async fn next_check(&mut self) -> anyhow::Result<Message> {
        loop {
            let Callback::TransactionCheck(check) = self.connection.next_callback().await? else { continue };
            let record = MessageRecord::decode(&check.body)?;
            let queue = Queue {
                topic: record.topic.to_owned(),
                broker_name: check.header.broker_name.as_deref().unwrap_or_default().to_owned(),
                address: check.peer.address().to_string(),
                queue_id: record.queue_id,
            };
            let (offset, physical_offset) =
                (check.header.tran_state_table_offset, check.header.commit_log_offset);
            return Ok(Message { offset, physical_offset, ..Message::of(queue, &record) });
        }
    }
}

/// A consumer that pulls when the lesson says so. When dropped it does not unregister, as after `kill -9`.
pub(crate) struct Consumer<'a> {
    pub(crate) context: &'a Context,
    group: String,
    connection: Connection,
}

impl<'a> Consumer<'a> {
    /// Joins a group whose members share the messages.
    pub(crate) async fn join(
        context: &'a Context,
        client_id: &str,
        group: &str,
        topic: &str,
    ) -> anyhow::Result<Self> {
        let consumer = consumer_data(group, [topic.to_owned(), retry_topic(group)]);
        Self::join_as(context, client_id, consumer).await
    }

    /// Joins a group of which every member gets every message. Such a group has no offsets and no rereconsume_times: a member reads
    /// [from](Self::poll_from) where it knows that it was.
    pub(crate) async fn join_broadcast(
        context: &'a Context,
        client_id: &str,
        group: &str,
        topic: &str,
    ) -> anyhow::Result<Self> {
        let consumer = ConsumerData {
            consume_from_where: ConsumeFromWhere::ConsumeFromLastOffset,
            message_model: MessageModel::Broadcasting,
            ..consumer_data(group, [topic.to_owned()])
        };
        Self::join_as(context, client_id, consumer).await
    }

    async fn join_as(context: &'a Context, client_id: &str, consumer: ConsumerData) -> anyhow::Result<Self> {
        let group = consumer.group_name.clone();
        let heartbeat = HeartbeatData { consumer_data_set: vec![consumer], ..HeartbeatData::default() };
        Ok(Self { context, group, connection: context.connect(client_id, heartbeat).await? })
    }

    /// Waits until the group has so many members, and returns those of the queues that are this one's. Each member works
    /// that out by itself from the same list, as client libraries do.
    pub(crate) async fn share(&mut self, members: usize, queues: &[Queue]) -> anyhow::Result<Vec<Queue>> {
        let header = GetConsumerListByGroupRequestHeader { consumer_group: self.group.as_str().into() };
        loop {
            let request = Request::new(request::GET_CONSUMER_LIST_BY_GROUP, &header);
            let response = self.connection.ask(request).await?;
            let mut known: GetConsumerListByGroupResponseBody = fastjson::from_slice(&response.body)?;
            let ids = &mut known.consumer_id_list;
            if ids.len() == members {
                ids.sort_unstable();
                let at = ids.iter().position(|id| id == self.connection.client_id());
                let at = at.with_context(|| {
                    format!("the broker does not list consumer \"{}\"", self.connection.client_id())
                })?;
                return Ok(queues[average_share(at, members, queues.len())].to_vec());
            }
            self.members_changed().await?;
        }
    }

    /// Asks for the locks of these queues; returns the numbers of those that it has now.
    pub(crate) async fn lock(&self, queues: &[Queue]) -> anyhow::Result<Vec<i32>> {
        let named = |queue: &Queue| MessageQueue::new(&queue.topic, &queue.broker_name, queue.queue_id);
        let body = LockBatchRequestBody {
            client_id: self.connection.client_id().to_owned(),
            consumer_group: self.group.clone(),
            mq_set: Some(queues.iter().map(named).collect()),
            only_this_broker: false,
        };
        let request = Request::new(request::LOCK_BATCH_MQ, &NoHeader).with_body(fastjson::to_string(&body));
        let response = self.connection.ask(request).await?;
        let granted: LockBatchResponseBody = fastjson::from_slice(&response.body)?;
        Ok(granted.lock_ok_mq_set.into_iter().map(|queue| queue.queue_id).collect())
    }

    /// Returns the first message of a queue that the group is not done with, once there is one. The group gets it again until
    /// somebody says that it is [done](Self::done).
    pub(crate) async fn next(&self, queue: &Queue) -> anyhow::Result<Message> {
        let coming = async {
            loop {
                if let Some(message) = self.pull(queue, self.progress(queue).await?, HOLD_MS).await? {
                    return anyhow::Ok(message);
                }
            }
        };
        let come = tokio::time::timeout(TIMEOUT, coming).await;
        come.with_context(|| {
            format!(
                "timed out waiting for a message in queue {} of topic \"{}\"",
                queue.queue_id, queue.topic
            )
        })?
    }

    /// Does the same as [`next`](Self::next) without waiting.
    pub(crate) async fn poll(&self, queue: &Queue) -> anyhow::Result<Option<Message>> {
        self.poll_from(queue, self.progress(queue).await?).await
    }

    /// Returns the first message of a queue from an offset on, if there is one, whatever the group is done with.
    pub(crate) async fn poll_from(&self, queue: &Queue, offset: i64) -> anyhow::Result<Option<Message>> {
        self.pull(queue, offset, 0).await
    }

    /// Takes all messages that a queue has for the group now, and is done with them.
    pub(crate) async fn take_all(&self, queue: &Queue) -> anyhow::Result<Vec<Message>> {
        let mut taken = Vec::new();
        while let Some(message) = self.poll(queue).await? {
            self.done(&message).await?;
            taken.push(message);
        }
        Ok(taken)
    }

    /// Returns the offset of the first message of a queue that the group is not done with.
    async fn progress(&self, queue: &Queue) -> anyhow::Result<i64> {
        Ok(self.context.cluster.committed(queue, &self.group).await?.unwrap_or(0))
    }

    async fn pull(&self, queue: &Queue, offset: i64, hold_ms: i64) -> anyhow::Result<Option<Message>> {
        let header = PullMessageRequestHeader {
            sys_flag: if hold_ms > 0 { FLAG_SUSPEND } else { 0 },
            suspend_timeout_millis: hold_ms,
            sub_version: SUBSCRIPTION_VERSION,
            ..requests::pull_header(queue, &self.group, offset)
        };
        let response = self.connection.call(Request::new(request::PULL_MESSAGE, &header)).await?;
        match response.code {
            response::SUCCESS => {
                let record = MessageRecord::decode_all(&response.body).next().transpose()?;
                Ok(record.map(|record| self.delivered(queue.clone(), &record)))
            }
            response::PULL_NOT_FOUND | response::PULL_RETRY_IMMEDIATELY => Ok(None),
            code => {
                anyhow::bail!("a pull was rejected with code {code}: {}", response.remark.unwrap_or_default())
            }
        }
    }

    fn report(&self, fact: Fact) {
        self.context.events.report(self.connection.local_address(), fact);
    }

    /// Notes the delivery of a record, and returns its message.
    fn delivered(&self, queue: Queue, record: &MessageRecord<'_>) -> Message {
        let message = Message::of(queue, record);
        self.report(Fact::Delivered(message.position()));
        self.context.trace.moved(Move::Delivered(self.connection.client_id().to_owned(), message.clone()));
        message
    }

    /// Commits the group's offset past a message.
    pub(crate) async fn done(&self, message: &Message) -> anyhow::Result<()> {
        self.connection
            .ask(requests::commit(&message.queue, &self.group, message.offset + 1, None))
            .await
            .map(drop)
    }

    /// Sends a failed message back for a retry.
    pub(crate) async fn send_back(&self, message: &Message) -> anyhow::Result<()> {
        self.report(Fact::Failed(message.position()));
        self.context.trace.moved(Move::Failed(self.connection.client_id().to_owned(), message.clone()));
        let header = ConsumerSendMsgBackRequestHeader {
            offset: message.physical_offset,
            group: self.group.as_str().into(),
            delay_level: 0,
            origin_msg_id: Some(message.property(property_name::UNIQ_KEY).into()),
            origin_topic: Some(message.queue.topic.as_str().into()),
            unit_mode: false,
            max_reconsume_times: None,
        };
        self.connection.ask(Request::new(request::CONSUMER_SEND_MSG_BACK, &header)).await.map(drop)
    }

    /// Waits for the notification that a consumer has joined or left the group.
    pub(crate) async fn members_changed(&mut self) -> anyhow::Result<()> {
        while !matches!(self.connection.next_callback().await?, Callback::MembersChanged) {}
        Ok(())
    }
}

/// Describes a consumer to the server.
fn consumer_data(group: &str, topics: impl IntoIterator<Item = String>) -> ConsumerData {
    let subscription = |topic| SubscriptionData {
        topic,
        sub_string: "*".to_owned(),
        sub_version: SUBSCRIPTION_VERSION,
        ..SubscriptionData::default()
    };
    ConsumerData {
        group_name: group.to_owned(),
        // The clock does not wait for the answers of such a consumer, which come only when the lesson goes on.
        consume_type: ConsumeType::ConsumeActively,
        consume_from_where: ConsumeFromWhere::ConsumeFromFirstOffset,
        subscription_data_set: topics.into_iter().map(subscription).collect(),
        ..ConsumerData::default()
    }
}
