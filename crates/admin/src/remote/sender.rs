//! Sends messages to a cluster, as a producer does.

use rmq_lite_client::message::NewMessage;
use rmq_lite_client::{Cluster, Queue};
use rmq_lite_protocol::message_type::is_compacted;
use rmq_lite_protocol::wire::body::topic::TopicConfig;
use rmq_lite_protocol::wire::code::request;
use rmq_lite_protocol::wire::command::Request;
use rmq_lite_protocol::wire::header::topic::GetTopicConfigRequestHeader;
use rmq_lite_protocol::wire::header::transaction::EndTransactionRequestHeader;
use rmq_lite_protocol::wire::message::{parse_offset_message_id, sys_flag};
use rmq_lite_system::clock::Clock;
use rmq_lite_text::coded;
use serde::Serialize;

use super::RemoteBackend;
use crate::backend::{PreparedMessage, View as _};
use crate::problem::Problem;

/// Sends to the queues of one topic by round robin, unless a message selects its queue.
pub struct Sender<'a> {
    cluster: &'a Cluster,
    queues: Vec<Queue>,
    /// The index of the last queue. It starts at random, as in `TopicPublishInfo.selectOneMessageQueue`.
    last_index: usize,
    /// Whether the topic is compacted, once a message has needed that.
    is_compacted: Option<bool>,
    clock: Clock,
}

/// Where a message was stored.
#[derive(Debug, Serialize)]
#[allow(missing_docs)] // fields that their names explain
pub struct SendResult {
    pub id: String,
    pub topic: String,
    pub broker_name: String,
    pub queue_id: i32,
    /// `None` for a delayed or half message, which is not in its topic yet.
    pub queue_offset: Option<i64>,
}

impl<'a> Sender<'a> {
    /// Requests the route of a topic; `None` if no queue of it takes messages.
    pub async fn open(cluster: &'a Cluster, topic: &str) -> anyhow::Result<Option<Self>> {
        let queues = cluster.queues_to_write(topic).await?;
        Ok((!queues.is_empty()).then(|| Self {
            cluster,
            last_index: fastrand::usize(..queues.len()),
            queues,
            is_compacted: None,
            clock: Clock::new(),
        }))
    }

    /// Sends a message, and ends its transaction if it has a decision.
    pub async fn send(&mut self, message: &NewMessage) -> anyhow::Result<SendResult> {
        let (mut header, body) = message.request(self.queues.len() as i32, self.clock.now_ms())?;
        if header.queue_id < 0
            && let Some(index) = message.queue_by_keys(self.queues.len() as i32)
            && self.is_compacted().await?
        {
            header.queue_id = index;
        }
        let index = usize::try_from(header.queue_id).unwrap_or_else(|_| {
            self.last_index = (self.last_index + 1) % self.queues.len();
            self.last_index
        });
        let Queue { topic, broker_name, address, queue_id } = self.queues[index].clone();
        header.queue_id = queue_id;
        let prepared = PreparedMessage { header, body, commit: message.decision() };
        let id = prepared.id();
        let (stored_in, queue_offset) = send_to(self.cluster, &address, prepared).await?;
        let queue_offset = queue_offset.filter(|_| !message.is_transactional() && !message.is_delayed());
        // The broker moves a priority message to the queue of its priority.
        let queue_id = queue_offset.and(stored_in).unwrap_or(queue_id);
        Ok(SendResult { id, topic, broker_name, queue_id, queue_offset })
    }

    /// Says whether the topic is compacted. A user who may only send cannot find out.
    async fn is_compacted(&mut self) -> anyhow::Result<bool> {
        let Queue { topic, address, .. } = &self.queues[0];
        if self.is_compacted.is_none() && !self.cluster.is_restricted(address).await? {
            let header = GetTopicConfigRequestHeader { topic: topic.as_str().into() };
            let config = self.cluster.read::<TopicConfig>(address, request::GET_TOPIC_CONFIG, &header).await;
            self.is_compacted = Some(config.is_ok_and(|config| is_compacted(&config)));
        }
        Ok(self.is_compacted == Some(true))
    }
}

impl RemoteBackend {
    pub(super) async fn send_prepared(&self, mut message: PreparedMessage) -> Result<Option<i64>, Problem> {
        let (snapshot, topic) = (self.checked_snapshot().await?, message.header.topic.to_string());
        let queues = snapshot.write_queues(&topic);
        let selected = usize::try_from(message.header.queue_id).ok();
        let Some((address, queue_id)) =
            queues.get(selected.unwrap_or_else(|| fastrand::usize(..queues.len().max(1))))
        else {
            return Err(Problem::bad_request(coded!(
                "no-writable-queue",
                "no broker has a writable queue for topic \"{topic}\"",
                topic
            )));
        };
        // The broker selects a queue of a new topic, whose size only it knows.
        if selected.is_some() || snapshot.topic(&topic).is_some() {
            message.header.queue_id = *queue_id;
        }
        self.message_topics.remember(&message.id(), &topic);
        Ok(send_to(&self.cluster, address, message).await?.1)
    }
}

/// Sends a message to a broker, and returns its queue and its queue offset.
async fn send_to(
    cluster: &Cluster,
    address: &str,
    message: PreparedMessage,
) -> anyhow::Result<(Option<i32>, Option<i64>)> {
    let id = message.id();
    let PreparedMessage { header, body, commit } = message;
    let (response, unconfirmed) =
        cluster.send(address, Request { body, ..Request::new(request::SEND_MESSAGE_V2, &header) }).await?;
    let queue_offset = response.fields.get("queueOffset").and_then(|offset| offset.parse().ok());
    if let Some(commit) = commit {
        let (_, commit_log_offset) =
            parse_offset_message_id(response.fields.get("msgId").unwrap_or_default())?;
        let header = EndTransactionRequestHeader {
            producer_group: header.producer_group,
            tran_state_table_offset: queue_offset.unwrap_or(-1),
            commit_log_offset,
            commit_or_rollback: if commit {
                sys_flag::TRANSACTION_COMMIT
            } else {
                sys_flag::TRANSACTION_ROLLBACK
            },
            from_transaction_check: false,
            msg_id: id.as_str().into(),
            transaction_id: Some(id.into()),
        };
        cluster.ask(address, Request::new(request::END_TRANSACTION, &header)).await?;
    }
    if let Some(warning) = unconfirmed.filter(|_| commit != Some(false)) {
        return Err(warning.into());
    }
    Ok((response.fields.get("queueId").and_then(|queue_id| queue_id.parse().ok()), queue_offset))
}
