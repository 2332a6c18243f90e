//! Reads topics of a cluster as messages arrive. Both readers pull as a tool does, without joining a group.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use rmq_lite_client::denial::is_denial;
use rmq_lite_client::{Cluster, Queue, Refused};
use rmq_lite_protocol::extension::commit;
use rmq_lite_protocol::name::{TOOLS_CONSUMER_GROUP, retry_topic};
use rmq_lite_protocol::wire::body::group::{SubscriptionGroupConfig, SubscriptionGroupWrapper};
use rmq_lite_protocol::wire::code::{request, response};
use rmq_lite_protocol::wire::command::Request;
use rmq_lite_protocol::wire::fields::NoHeader;
use rmq_lite_protocol::wire::header::send::ConsumerSendMsgBackRequestHeader;
use rmq_lite_protocol::wire::message::MessageRecord;
use rmq_lite_system::clock::Clock;

use crate::backend::Bounds;
use crate::filter::MessageFilter;
use crate::model::Message;

/// How often a queue is polled for new messages.
pub const POLL_PAUSE: Duration = Duration::from_millis(200);

/// A position in a queue.
#[derive(Clone, Copy, Debug)]
pub enum QueuePosition {
    /// The min offset.
    Begin,
    /// The max offset.
    End,
    /// The first message that was stored then or later.
    Time(jiff::Timestamp),
    /// This offset.
    Offset(i64),
}

struct QueueReader {
    queue: Queue,
    next: i64,
    /// Whether the last pull failed, which was reported.
    has_failed: bool,
}

impl QueueReader {
    /// Pulls the next batch of records, each with its queue offset; none at the end of the queue.
    async fn read(
        &mut self,
        cluster: &Cluster,
        group: &str,
        max: Option<usize>,
    ) -> anyhow::Result<Vec<(i64, Bytes)>> {
        let from = self.next;
        let pulled = cluster.pull_at_most(group, &self.queue, from, max).await?;
        self.next = pulled.next_offset;
        let records = MessageRecord::decode_with_bytes(&pulled.records)
            .filter_map(|(bytes, record)| Some((record.ok()?.queue_offset, pulled.records.slice_ref(bytes))));
        Ok(records.filter(|(offset, _)| *offset >= from).collect())
    }
}

/// Follows topics without committing anything.
pub struct Tail<'a> {
    cluster: &'a Cluster,
    readers: Vec<QueueReader>,
    topics: BTreeSet<String>,
    warn: Option<fn(&str)>,
}

impl<'a> Tail<'a> {
    /// Follows nothing yet. With `warn`, a topic that cannot be read is reported there and skipped, unless access
    /// to it is denied.
    pub fn new(cluster: &'a Cluster, warn: Option<fn(&str)>) -> Self {
        Self { cluster, readers: Vec::new(), topics: BTreeSet::new(), warn }
    }

    /// Adds those of the topics that are new, starting `last` messages before the end of each queue.
    pub async fn add(&mut self, topics: Vec<String>, last: i64) -> anyhow::Result<()> {
        for topic in topics {
            if !self.topics.insert(topic.clone()) {
                continue;
            }
            match (self.open(&topic, last).await, self.warn) {
                (Ok(readers), _) => self.readers.extend(readers),
                (Err(cause), Some(warn)) if !is_denial(&cause) => {
                    warn(&format!("skipped topic \"{topic}\": {cause:#}"));
                }
                (Err(cause), _) => return Err(cause),
            }
        }
        Ok(())
    }

    async fn open(&self, topic: &str, last: i64) -> anyhow::Result<Vec<QueueReader>> {
        let mut readers = Vec::new();
        for queue in self.cluster.queues(topic).await? {
            let (min, max) = self.cluster.bounds_for(TOOLS_CONSUMER_GROUP, &queue).await?;
            let bounds = Bounds::new(min, max);
            readers.push(QueueReader {
                queue,
                next: bounds.next(Some(bounds.max - last)),
                has_failed: false,
            });
        }
        Ok(readers)
    }

    /// Returns the new messages that match, in the order of storing, each with the topic that stores it.
    pub async fn read(&mut self, filter: &MessageFilter) -> anyhow::Result<Vec<(String, Message)>> {
        let mut messages = Vec::new();
        for reader in &mut self.readers {
            loop {
                match (reader.read(self.cluster, TOOLS_CONSUMER_GROUP, None).await, self.warn) {
                    (Ok(records), _) if records.is_empty() => break,
                    (Ok(records), _) => {
                        let matches = records.iter().filter_map(|(_, bytes)| filter.apply(bytes));
                        messages.extend(matches.map(|message| (reader.queue.topic.clone(), message)));
                    }
                    (Err(cause), Some(warn)) if !is_denial(&cause) => {
                        if !std::mem::replace(&mut reader.has_failed, true) {
                            warn(&format!("cannot read \"{}\": {cause:#}", reader.queue.topic));
                        }
                        break;
                    }
                    (Err(cause), _) => return Err(cause),
                }
                reader.has_failed = false;
            }
        }
        messages.sort_by_key(|(_, message)| (message.stored_ms, message.physical_offset));
        Ok(messages)
    }
}

/// Consumes a topic and the retries of a group on behalf of that group.
pub struct Consumption<'a> {
    /// The cluster.
    pub cluster: &'a Cluster,
    /// The topic.
    pub topic: &'a str,
    /// The consumer group, which is created if necessary.
    pub group: &'a str,
    /// Where to start in the topic; at the committed offsets by default.
    pub from: Option<QueuePosition>,
    /// Whether to leave the group's offsets as they are.
    pub peek: bool,
    /// Whether to send each message back for a retry.
    pub nack: bool,
}

impl Consumption<'_> {
    /// Passes each match to `each`, with the topic that stores it, until there is none left or `count` have come. Returns how
    /// many of `count` had not come after `timeout`.
    pub async fn run(
        &self,
        filter: &MessageFilter,
        count: Option<usize>,
        timeout: Duration,
        each: &dyn Fn(&str, &Message) -> anyhow::Result<()>,
    ) -> anyhow::Result<usize> {
        let (cluster, clock) = (self.cluster, Clock::new());
        let until_ms = clock.now_ms() + timeout.as_millis() as i64;
        let pulling_group = self.pulling_group();
        let (mut readers, mut left) = (Vec::new(), count);
        while left != Some(0) {
            self.open_new_topics(&mut readers).await?;
            let mut is_idle = true;
            for reader in &mut readers {
                let before = reader.next;
                // Messages beyond the count would stay in flight for the group.
                let records = reader.read(cluster, pulling_group, left.filter(|_| !self.peek)).await?;
                is_idle &= reader.next == before;
                for (offset, bytes) in records {
                    let message = filter.apply(&bytes);
                    if let Some(message) = &message {
                        each(&reader.queue.topic, message)?;
                        if self.nack {
                            self.send_back(&reader.queue, message).await?;
                        }
                        left = left.map(|left| left.saturating_sub(1));
                    }
                    if !self.peek {
                        let reason = message.is_none().then_some(commit::FILTERED);
                        cluster.commit_because(&reader.queue, self.group, offset + 1, reason).await?;
                    }
                    if left == Some(0) {
                        return Ok(0);
                    }
                }
            }
            match left {
                None if is_idle => break,
                Some(left) if clock.now_ms() >= until_ms => return Ok(left),
                _ if is_idle => clock.sleep(POLL_PAUSE).await,
                _ => {}
            }
        }
        Ok(0)
    }

    /// A pull by the group uses up a pending reset, which a peek must leave to the group's consumers.
    fn pulling_group(&self) -> &str {
        if self.peek { TOOLS_CONSUMER_GROUP } else { self.group }
    }

    /// The retry topic is created by the first message that is sent back, so it may appear later.
    async fn open_new_topics(&self, readers: &mut Vec<QueueReader>) -> anyhow::Result<()> {
        for (topic, from) in [(self.topic.to_owned(), self.from), (retry_topic(self.group), None)] {
            if readers.iter().all(|reader| reader.queue.topic != topic)
                && self.cluster.topics().await?.contains(&topic)
            {
                for queue in self.cluster.queues(&topic).await? {
                    readers.push(self.open(queue, from).await?);
                }
            }
        }
        Ok(())
    }

    async fn open(&self, queue: Queue, from: Option<QueuePosition>) -> anyhow::Result<QueueReader> {
        let (cluster, group) = (self.cluster, self.group);
        let (min, max) = cluster.bounds_for(self.pulling_group(), &queue).await?;
        let committed = cluster.committed(&queue, group).await?;
        let next = Bounds::new(min, max).next(match from {
            None => committed,
            Some(QueuePosition::Begin) => Some(min),
            Some(QueuePosition::End) => Some(max),
            Some(QueuePosition::Time(at)) => Some(cluster.offset_at(&queue, at.as_millisecond()).await?),
            Some(QueuePosition::Offset(offset)) => Some(offset),
        });
        if (committed.is_none() || from.is_some()) && !self.peek {
            self.create_group(&queue, max).await?;
            if from.is_some() {
                // Uses up a pending reset, which would override this position.
                cluster.pull_for(group, &queue, next).await?;
            }
            cluster.commit_because(&queue, group, next, from.map(|_| commit::MOVED)).await?;
        }
        Ok(QueueReader { queue, next, has_failed: false })
    }

    /// Creates the group unless it exists, because a broker rejects commits of a group that it does not know.
    async fn create_group(&self, queue: &Queue, max_offset: i64) -> anyhow::Result<()> {
        let (cluster, group) = (self.cluster, self.group);
        let exists = if cluster.is_restricted(&queue.address).await? {
            // A pull needs only `Sub`, and creates the group unless autoCreateSubscriptionGroup is off.
            let is_unknown = |it: &Refused| it.refusal.code == response::SUBSCRIPTION_GROUP_NOT_EXIST;
            match cluster.pull_at_most(group, queue, max_offset, Some(1)).await {
                Err(cause) if cause.downcast_ref().is_some_and(is_unknown) => false,
                pulled => pulled.map(|_| true)?,
            }
        } else {
            let known: SubscriptionGroupWrapper =
                cluster.read(&queue.address, request::GET_ALL_SUBSCRIPTIONGROUP_CONFIG, &NoHeader).await?;
            known.subscription_group_table.contains_key(group)
        };
        if exists {
            Ok(())
        } else {
            cluster.put_group(&queue.address, &SubscriptionGroupConfig::new(group)).await
        }
    }

    async fn send_back(&self, queue: &Queue, message: &Message) -> anyhow::Result<()> {
        let header = ConsumerSendMsgBackRequestHeader {
            offset: message.physical_offset,
            group: self.group.into(),
            delay_level: 0,
            origin_msg_id: Some(message.id.as_str().into()),
            origin_topic: Some(message.topic.as_str().into()),
            unit_mode: false,
            max_reconsume_times: None,
        };
        self.cluster
            .ask(&queue.address, Request::new(request::CONSUMER_SEND_MSG_BACK, &header))
            .await
            .map(drop)
    }
}
