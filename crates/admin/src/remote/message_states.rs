//! The states of a cluster's messages, as far as committed offsets and dead letters prove them.

use std::collections::{BTreeMap, BTreeSet};

use rmq_lite_protocol::dead_letter::{resent_from, resent_mark, resent_topics};
use rmq_lite_protocol::name::{DLQ_PREFIX, TOOLS_CONSUMER_GROUP, dlq_topic, is_system_group};
use rmq_lite_protocol::wire::body::heartbeat::MessageModel;
use rmq_lite_protocol::wire::message::{MessageRecord, property_name};

use super::RemoteBackend;
use super::snapshot::ClusterSnapshot;
use crate::backend::View as _;
use crate::filter::MessageFilter;
use crate::model::{ConsumptionState, DeadLetterState, DeadLetterStatus, GroupState, Message, MessageState};

/// The most groups that are listed for one message.
const GROUPS_MAX: usize = 100;

/// Adds the states that follow from committed offsets. An offset that has passed a message does not say that it was consumed.
/// The message's queue and offset are those in the topic `stored_in`. Unless that is its own, offsets say nothing about it.
pub(super) fn add_states(
    snapshot: &ClusterSnapshot,
    message: &mut Message,
    stored_in: &str,
    dead_in: &[String],
) {
    let topic = &message.topic;
    let is_in_topic = topic == stored_in;
    let broker = snapshot.broker_storing(&message.offset_id);
    let queue = snapshot.queues(stored_in).into_iter().find(|queue| {
        queue.queue_id == message.queue_id
            && (snapshot.brokers.len() == 1 || broker.is_some_and(|broker| broker.name == queue.broker))
    });
    let mut states = BTreeMap::new();
    for group in snapshot.readers(topic).into_iter().filter(|group| !is_system_group(group)) {
        // Broadcasting consumers keep their offsets themselves.
        let broadcasts =
            snapshot.online_group(&group).is_some_and(|it| it.message_model == MessageModel::Broadcasting);
        // A lite group's offsets are in the lite topics.
        let is_pending = is_in_topic
            && !broadcasts
            && snapshot.lite_binding(&group).is_none()
            && queue
                .as_ref()
                .is_some_and(|queue| snapshot.committed(&group, topic, queue) <= Some(message.queue_offset));
        states.insert(group, if is_pending { ConsumptionState::Pending } else { ConsumptionState::Unknown });
    }
    states.extend(dead_in.iter().map(|group| (group.clone(), ConsumptionState::Dead)));
    let mut groups: Vec<_> = states.into_iter().map(|(group, state)| GroupState { group, state }).collect();
    // The variants are declared worst first.
    groups.sort_by_key(|group| group.state as u8);
    groups.truncate(GROUPS_MAX);
    message.state = match groups.first().map(|worst| worst.state) {
        Some(ConsumptionState::Dead) => MessageState::Dead,
        Some(ConsumptionState::Unknown) => MessageState::Unknown,
        _ if !is_in_topic => MessageState::Unknown,
        _ => MessageState::Stored,
    };
    message.groups = Some(groups);
    message.broker_name = queue.and_then(|queue| queue.broker_name());
}

impl RemoteBackend {
    pub(super) async fn dead_letter_state(
        &self,
        snapshot: &ClusterSnapshot,
        dlq: &str,
        letter: &Message,
    ) -> anyhow::Result<DeadLetterState> {
        let broker = snapshot.broker_storing(&letter.offset_id);
        let queue = snapshot.queues(dlq).into_iter().find(|queue| {
            queue.queue_id == letter.queue_id && broker.is_none_or(|broker| broker.name == queue.broker)
        });
        let first_open = queue.and_then(|queue| snapshot.committed(TOOLS_CONSUMER_GROUP, dlq, &queue));
        let origin = letter.properties.get(property_name::RETRY_TOPIC).map(String::as_str);
        let mut records = Vec::new();
        for topic in resent_topics(dlq, origin) {
            records.extend(self.query_index(snapshot, &topic, &letter.id).await?);
        }
        let mark = resent_from(dlq, letter.queue_id, letter.queue_offset);
        let copies = records.iter().filter_map(|bytes| MessageRecord::decode(bytes).ok());
        let copy = copies
            .filter(|copy| resent_mark(copy) == Some(&mark) && copy.physical_offset > letter.physical_offset)
            .max_by_key(|copy| copy.physical_offset);
        Ok(DeadLetterState::new(copy.as_ref(), Some(letter.queue_offset) >= first_open))
    }

    pub(super) async fn groups_with_open_dead_letter(
        &self,
        snapshot: &ClusterSnapshot,
        message: &Message,
        stored_in: &str,
    ) -> anyhow::Result<Vec<String>> {
        let mut candidates: BTreeSet<String> = snapshot.readers(&message.topic).into_iter().collect();
        candidates.extend(stored_in.strip_prefix(DLQ_PREFIX).map(str::to_owned));
        let (filter, mut groups) = (MessageFilter::default(), Vec::new());
        for group in candidates {
            let dlq = dlq_topic(&group);
            for record in self.query_index(snapshot, &dlq, &message.id).await? {
                if let Some(letter) = filter.apply(&record).filter(|letter| letter.id == message.id)
                    && self.dead_letter_state(snapshot, &dlq, &letter).await?.status == DeadLetterStatus::Open
                {
                    groups.push(group);
                    break;
                }
            }
        }
        Ok(groups)
    }
}
