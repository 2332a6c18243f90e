//! The producers and consumers of the lessons: clients of the remoting protocol, each with a connection of its own.
//!
//! They do what the libraries of Apache do and no more than a lesson needs; only heartbeats are sent in the background, so
//! that a lesson reads like a script. Every wait for the server has a limit, after which the lesson fails.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use serde_json::{Value, json};

use super::Text;
use crate::broker::Broker;
use crate::broker::name::{AUTO_CREATE_TOPIC, retry_topic};
use crate::broker::topic::perm;
use crate::clock::Clock;
use crate::lifecycle::Lifecycle;
use crate::server::{Server, http};
use crate::wire::body::connection::ProducerConnection;
use crate::wire::body::heartbeat::{
    ConsumeFromWhere, ConsumeType, ConsumerData, GetConsumerListByGroupResponseBody, HeartbeatData,
    MessageModel, ProducerData, SubscriptionData,
};
use crate::wire::body::lock::{LockBatchRequestBody, LockBatchResponseBody};
use crate::wire::body::message_queue::{MessageQueue, average_share};
use crate::wire::code::{request, response};
use crate::wire::command::Request;
use crate::wire::fastjson;
use crate::wire::fields::NoHeader;
use crate::wire::header::client::{
    GetConsumerListByGroupRequestHeader, GetProducerConnectionListRequestHeader,
};
use crate::wire::header::offset::UpdateConsumerOffsetRequestHeader;
use crate::wire::header::pull::PullMessageRequestHeader;
use crate::wire::header::send::{ConsumerSendMsgBackRequestHeader, SendMessageRequestHeader};
use crate::wire::header::topic::CreateTopicRequestHeader;
use crate::wire::header::transaction::EndTransactionRequestHeader;
use crate::wire::message::{
    MessageRecord, append_property, parse_offset_message_id, property, property_name, sys_flag,
};
use rmq_lite_client::{Cluster, Queue};

mod brokers;
pub(super) mod events;
mod line;
pub(super) mod pop;
pub(super) mod trace;

use events::{Events, Fact};
use line::{Line, News, Refused};
use trace::{Move, Trace};

/// Limit of every wait; reached only when something is broken.
const LIMIT: Duration = Duration::from_secs(20);
/// How long the server may hold a pull until a message comes, milliseconds.
const HOLD_MS: i64 = 5_000;
/// How often the server is asked for something of which it does not tell.
const LOOK_AGAIN: Duration = Duration::from_millis(5);
/// Pull flag: the request may be held.
const FLAG_SUSPEND: i32 = 2;
/// Version of every subscription: none ever changes.
const SUBSCRIPTION_VERSION: i64 = 1;

/// The server of a lesson, for its clients.
pub(super) struct World {
    /// Requests of an admin tool.
    pub(super) cluster: Cluster,
    /// Address of the console.
    pub(super) web: String,
    /// Address of the NameServer.
    pub(super) namesrv: String,
    /// What its clients have done.
    pub(super) trace: Trace,
    /// What the brokers say of that.
    pub(super) events: Events,
    /// Lists the brokers that run.
    pub(super) brokers: Arc<dyn Fn() -> Vec<Arc<Broker>>>,
    broker: String,
    broker_name: String,
    clock: Clock,
    life: Lifecycle,
}

impl World {
    pub(super) fn of(server: &Server, broker_name: &str) -> anyhow::Result<Self> {
        let endpoints = server.endpoints();
        let namesrv = endpoints.namesrv.clone().context("the server has no NameServer")?;
        Ok(Self {
            cluster: Cluster::behind(&namesrv),
            web: endpoints.web.clone().context("the server has no console")?,
            namesrv,
            trace: Trace::default(),
            events: Events::default(),
            brokers: Arc::new(server.running_brokers()),
            broker: endpoints.broker.clone().context("the server has no broker")?,
            broker_name: broker_name.to_owned(),
            clock: Clock::new(),
            life: Lifecycle::new(),
        })
    }

    /// Makes a topic with so many queues.
    pub(super) async fn topic(&self, name: &str, queues: i32) -> anyhow::Result<Vec<Queue>> {
        let header = CreateTopicRequestHeader {
            topic: name.into(),
            default_topic: AUTO_CREATE_TOPIC.into(),
            read_queue_nums: queues,
            write_queue_nums: queues,
            perm: perm::READ | perm::WRITE,
            topic_filter_type: "SINGLE_TAG".into(),
            topic_sys_flag: Some(0),
            order: false,
            attributes: None,
            force: false,
        };
        self.cluster.ask(&self.broker, Request::new(request::UPDATE_AND_CREATE_TOPIC, &header)).await?;
        Ok((0..queues).map(|queue_id| self.queue(name, queue_id)).collect())
    }

    /// Reads the first message of a queue as a tool does, once there is one; also of a topic that belongs to the server.
    pub(super) async fn first(&self, queue: &Queue) -> anyhow::Result<Message> {
        let look = async || Ok(self.messages(queue).await?.into_iter().next());
        self.until(&format!("{} has a message", queue.topic), look).await
    }

    /// Asks the console's interface.
    pub(super) async fn get(&self, path: &str) -> anyhow::Result<Value> {
        http::ask(&self.web, path, None).await
    }

    /// Has the console's interface do something.
    pub(super) async fn post(&self, path: &str, wish: &Value) -> anyhow::Result<Value> {
        http::ask(&self.web, path, Some(wish)).await
    }

    /// Moves or stops the server's clock, as `POST /api/v1/clock` describes; returns when everything due has happened.
    pub(super) async fn travel(&self, how: &str, far: impl Into<Value>) -> anyhow::Result<()> {
        self.post("/api/v1/clock", &json!({ how: far.into() })).await.map(drop)
    }

    /// Returns what the server's clock shows, milliseconds since 1970.
    pub(super) async fn now_ms(&self) -> anyhow::Result<i64> {
        self.get("/api/v1/clock").await?["now_ms"].as_i64().context("the clock shows nothing")
    }

    /// Returns the keys of the half messages without a decision.
    pub(super) async fn undecided(&self) -> anyhow::Result<Vec<String>> {
        let halves = self.get("/api/v1/transactions").await?;
        let keys =
            halves["messages"].as_array().into_iter().flatten().filter_map(|half| half["keys"].as_str());
        Ok(keys.map(str::to_owned).collect())
    }

    /// Waits until the server has noticed that all producers of a group but one are gone.
    pub(super) async fn left_alone(&self, group: &str) -> anyhow::Result<()> {
        let header = GetProducerConnectionListRequestHeader { producer_group: group.into() };
        let look = async || {
            let code = request::GET_PRODUCER_CONNECTION_LIST;
            let online: ProducerConnection = self.cluster.read(&self.broker, code, &header).await?;
            Ok((online.connection_set.len() == 1).then_some(()))
        };
        self.until(&format!("the server notices who has left {group}"), look).await
    }

    /// Waits until these messages can be read: the answer to a send may come a moment earlier.
    pub(super) async fn readable(&self, sent: &[Message]) -> anyhow::Result<()> {
        for message in sent {
            let look =
                async || Ok((self.cluster.bounds(&message.queue).await?.1 > message.offset).then_some(()));
            self.until("what was sent can be read", look).await?;
        }
        Ok(())
    }

    /// Names a queue of the one broker.
    pub(super) fn queue(&self, topic: &str, queue_id: i32) -> Queue {
        let (broker_name, address) = (self.broker_name.clone(), self.broker.clone());
        Queue { topic: topic.to_owned(), broker_name, address, queue_id }
    }
}

/// A message that was sent or received.
#[derive(Clone, Debug)]
pub(super) struct Message {
    /// Where it is.
    pub(super) queue: Queue,
    /// Its index there.
    pub(super) offset: i64,
    pub(super) key: String,
    pub(super) body: String,
    /// When it was stored there, by the server's clock, milliseconds since 1970; 0 for a sent one, because the answer does not
    /// say it.
    pub(super) stored_ms: i64,
    /// How often it was consumed in vain.
    pub(super) tries: i32,
    /// Where its record begins in the log.
    physical_offset: i64,
    properties: String,
}

impl Message {
    pub(super) fn of(queue: Queue, record: &MessageRecord<'_>) -> Self {
        Self {
            queue,
            offset: record.queue_offset,
            key: record.property(property_name::KEYS).unwrap_or_default().to_owned(),
            body: String::from_utf8_lossy(record.body).into_owned(),
            stored_ms: record.store_timestamp,
            tries: record.reconsume_times,
            physical_offset: record.physical_offset,
            properties: record.properties_str().unwrap_or_default().to_owned(),
        }
    }

    /// Returns a property; empty if it has none of this name.
    pub(super) fn property(&self, name: &str) -> &str {
        property(&self.properties, name).unwrap_or_default()
    }
}

/// Says whether these are the same messages, each as often here as there, in whatever order.
pub(super) fn are_same(some: &[Message], others: &[Message]) -> bool {
    let places = |messages: &[Message]| {
        let mut places: Vec<_> = messages.iter().map(Message::place).collect();
        places.sort_unstable();
        places
    };
    places(some) == places(others)
}

/// What a producer says of a half message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Decision {
    Commit,
    Rollback,
    Unknown,
}

impl Decision {
    pub(super) fn name(self) -> Text<'static> {
        match self {
            Self::Commit => ["commit", "提交"],
            Self::Rollback => ["rollback", "回滚"],
            Self::Unknown => ["unknown", "未知"],
        }
    }
}

/// A producer.
pub(super) struct Producer {
    group: String,
    line: Line,
}

impl Producer {
    pub(super) async fn join(world: &World, client_id: &str, group: &str) -> anyhow::Result<Self> {
        let producer_data_set = vec![ProducerData { group_name: group.to_owned() }];
        let heartbeat = HeartbeatData { producer_data_set, ..HeartbeatData::default() };
        Ok(Self { group: group.to_owned(), line: Line::open(world, client_id, heartbeat).await? })
    }

    /// Sends a message to a queue.
    pub(super) async fn send(&self, queue: &Queue, key: &str, body: &str) -> anyhow::Result<Message> {
        self.put(queue, key, body, &[], 0).await
    }

    /// Sends a message with further properties.
    pub(super) async fn send_with(
        &self,
        queue: &Queue,
        key: &str,
        body: &str,
        properties: &[(&str, &str)],
    ) -> anyhow::Result<Message> {
        self.put(queue, key, body, properties, 0).await
    }

    /// Sends a half message.
    pub(super) async fn send_half(&self, queue: &Queue, key: &str, body: &str) -> anyhow::Result<Message> {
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
            born_timestamp: self.line.clock.now_ms(),
            flag: 0,
            properties: Some(properties.as_str().into()),
            reconsume_times: Some(0),
            unit_mode: Some(false),
            max_reconsume_times: None,
            batch: Some(false),
            broker_name: Some(queue.broker_name.as_str().into()),
        };
        let asked = Request::new(request::SEND_MESSAGE_V2, &header).with_body(body.to_owned());
        let answer = self.line.ask(asked).await?;
        let field = |name| answer.fields.get(name).with_context(|| format!("the answer has no {name}"));
        let message = Message {
            queue: queue.clone(),
            offset: field("queueOffset")?.parse()?,
            key: key.to_owned(),
            body: body.to_owned(),
            stored_ms: 0,
            tries: 0,
            physical_offset: parse_offset_message_id(field("msgId")?)?.1,
            properties,
        };
        self.line.trace.moved(Move::Sent(message.clone()));
        Ok(message)
    }

    /// Tells the server what becomes of a half message.
    pub(super) async fn decide(&self, half: &Message, decision: Decision) -> anyhow::Result<()> {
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
            // Only of a message that came with a question is it known when it was stored.
            from_transaction_check: half.stored_ms > 0,
            msg_id: id.into(),
            transaction_id: Some(id.into()),
        };
        if decision != Decision::Unknown {
            self.line
                .report(Fact::Decided { half: half.physical_offset, commit: decision == Decision::Commit });
        }
        self.line.ask(Request::new(request::END_TRANSACTION, &header)).await.map(drop)
    }

    /// Waits until the server asks about a half message of the group, and returns it.
    pub(super) async fn asked(&mut self) -> anyhow::Result<Message> {
        loop {
            if let News::Asked(half) = self.line.hear().await? {
                return Ok(half);
            }
        }
    }
}

/// A consumer that pulls when the lesson says so. Dropped, it is gone without a word, as after `kill -9`.
pub(super) struct Consumer<'a> {
    pub(super) world: &'a World,
    group: String,
    line: Line,
}

impl<'a> Consumer<'a> {
    /// Joins a group whose members share the messages.
    pub(super) async fn join(
        world: &'a World,
        client_id: &str,
        group: &str,
        topic: &str,
    ) -> anyhow::Result<Self> {
        let consumer = consumer_data(group, [topic.to_owned(), retry_topic(group)]);
        Self::join_as(world, client_id, consumer).await
    }

    /// Joins a group of which every member gets every message. Such a group has no offsets and no retries: a member reads
    /// [from](Self::poll_from) where it knows that it was.
    pub(super) async fn join_broadcast(
        world: &'a World,
        client_id: &str,
        group: &str,
        topic: &str,
    ) -> anyhow::Result<Self> {
        let consumer = ConsumerData {
            consume_from_where: ConsumeFromWhere::ConsumeFromLastOffset,
            message_model: MessageModel::Broadcasting,
            ..consumer_data(group, [topic.to_owned()])
        };
        Self::join_as(world, client_id, consumer).await
    }

    async fn join_as(world: &'a World, client_id: &str, consumer: ConsumerData) -> anyhow::Result<Self> {
        let group = consumer.group_name.clone();
        let heartbeat = HeartbeatData { consumer_data_set: vec![consumer], ..HeartbeatData::default() };
        Ok(Self { world, group, line: Line::open(world, client_id, heartbeat).await? })
    }

    /// Waits until the group has so many members, and returns those of the queues that are this one's. Each member works
    /// that out by itself from the same list, as client libraries do.
    pub(super) async fn share(&mut self, members: usize, queues: &[Queue]) -> anyhow::Result<Vec<Queue>> {
        let header = GetConsumerListByGroupRequestHeader { consumer_group: self.group.as_str().into() };
        loop {
            let asked = Request::new(request::GET_CONSUMER_LIST_BY_GROUP, &header);
            let answer = self.line.ask(asked).await?;
            let mut known: GetConsumerListByGroupResponseBody = fastjson::from_slice(&answer.body)?;
            let ids = &mut known.consumer_id_list;
            if ids.len() == members {
                ids.sort_unstable();
                let at = ids.iter().position(|id| *id == self.line.client_id);
                let at = at.with_context(|| format!("the server does not know {}", self.line.client_id))?;
                return Ok(queues[average_share(at, members, queues.len())].to_vec());
            }
            self.members_changed().await?;
        }
    }

    /// Asks for the locks of these queues; returns the numbers of those that it has now.
    pub(super) async fn lock(&self, queues: &[Queue]) -> anyhow::Result<Vec<i32>> {
        let named = |queue: &Queue| MessageQueue::new(&queue.topic, &queue.broker_name, queue.queue_id);
        let wish = LockBatchRequestBody {
            client_id: self.line.client_id.clone(),
            consumer_group: self.group.clone(),
            mq_set: Some(queues.iter().map(named).collect()),
            only_this_broker: false,
        };
        let asked = Request::new(request::LOCK_BATCH_MQ, &NoHeader).with_body(fastjson::to_string(&wish));
        let answer = self.line.ask(asked).await?;
        let granted: LockBatchResponseBody = fastjson::from_slice(&answer.body)?;
        Ok(granted.lock_ok_mq_set.into_iter().map(|queue| queue.queue_id).collect())
    }

    /// Returns the first message of a queue that the group is not done with, once there is one. The group gets it again until
    /// somebody says that it is [done](Self::done).
    pub(super) async fn next(&self, queue: &Queue) -> anyhow::Result<Message> {
        let coming = async {
            loop {
                if let Some(message) = self.pull(queue, self.progress(queue).await?, HOLD_MS).await? {
                    return anyhow::Ok(message);
                }
            }
        };
        let come = tokio::time::timeout(LIMIT, coming).await;
        come.with_context(|| format!("no message has come to queue {} of {}", queue.queue_id, queue.topic))?
    }

    /// Does the same as [`next`](Self::next) without waiting.
    pub(super) async fn poll(&self, queue: &Queue) -> anyhow::Result<Option<Message>> {
        self.poll_from(queue, self.progress(queue).await?).await
    }

    /// Returns the first message of a queue from an offset on, if there is one, whatever the group is done with.
    pub(super) async fn poll_from(&self, queue: &Queue, offset: i64) -> anyhow::Result<Option<Message>> {
        self.pull(queue, offset, 0).await
    }

    /// Takes all messages that a queue has for the group now, and is done with them.
    pub(super) async fn take_all(&self, queue: &Queue) -> anyhow::Result<Vec<Message>> {
        let mut taken = Vec::new();
        while let Some(message) = self.poll(queue).await? {
            self.done(&message).await?;
            taken.push(message);
        }
        Ok(taken)
    }

    /// Returns the offset of the first message of a queue that the group is not done with.
    async fn progress(&self, queue: &Queue) -> anyhow::Result<i64> {
        Ok(self.world.cluster.committed(queue, &self.group).await?.unwrap_or(0))
    }

    async fn pull(&self, queue: &Queue, offset: i64, hold_ms: i64) -> anyhow::Result<Option<Message>> {
        let header = PullMessageRequestHeader {
            consumer_group: self.group.as_str().into(),
            topic: queue.topic.as_str().into(),
            queue_id: queue.queue_id,
            queue_offset: offset,
            max_msg_nums: 1,
            sys_flag: if hold_ms > 0 { FLAG_SUSPEND } else { 0 },
            commit_offset: 0,
            suspend_timeout_millis: hold_ms,
            subscription: None,
            sub_version: SUBSCRIPTION_VERSION,
            expression_type: None,
            max_msg_bytes: None,
            request_source: None,
            proxy_froward_client_id: None,
        };
        let answer = self.line.call(Request::new(request::PULL_MESSAGE, &header)).await?;
        match answer.code {
            response::SUCCESS => {
                let record = MessageRecord::decode_all(&answer.body).next().transpose()?;
                Ok(record.map(|record| self.given(queue.clone(), &record)))
            }
            response::PULL_NOT_FOUND | response::PULL_RETRY_IMMEDIATELY => Ok(None),
            code => anyhow::bail!("a pull is refused with {code}: {}", answer.remark.unwrap_or_default()),
        }
    }

    /// Notes that a record has come, and returns its message.
    fn given(&self, queue: Queue, record: &MessageRecord<'_>) -> Message {
        let message = Message::of(queue, record);
        self.line.report(Fact::Delivered(message.place()));
        self.line.trace.moved(Move::Given(self.line.client_id.clone(), message.clone()));
        message
    }

    /// Commits that the group is done with a message and all before it.
    pub(super) async fn done(&self, message: &Message) -> anyhow::Result<()> {
        let header = UpdateConsumerOffsetRequestHeader {
            consumer_group: self.group.as_str().into(),
            topic: message.queue.topic.as_str().into(),
            queue_id: message.queue.queue_id,
            commit_offset: message.offset + 1,
        };
        self.line.ask(Request::new(request::UPDATE_CONSUMER_OFFSET, &header)).await.map(drop)
    }

    /// Gives a message back that could not be consumed, so that the group gets it again later.
    pub(super) async fn send_back(&self, message: &Message) -> anyhow::Result<()> {
        self.line.report(Fact::Failed(message.place()));
        self.line.trace.moved(Move::Failed(self.line.client_id.clone(), message.clone()));
        let header = ConsumerSendMsgBackRequestHeader {
            offset: message.physical_offset,
            group: self.group.as_str().into(),
            delay_level: 0,
            origin_msg_id: Some(message.property(property_name::UNIQ_KEY).into()),
            origin_topic: Some(message.queue.topic.as_str().into()),
            unit_mode: false,
            max_reconsume_times: None,
        };
        self.line.ask(Request::new(request::CONSUMER_SEND_MSG_BACK, &header)).await.map(drop)
    }

    /// Waits until the server tells that somebody has joined the group or left it.
    pub(super) async fn members_changed(&mut self) -> anyhow::Result<()> {
        while !matches!(self.line.hear().await?, News::MembersChanged) {}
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
