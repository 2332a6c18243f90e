//! The requests for a group's offsets and a queue's bounds. Mirrors the offset calls of `ConsumerManageProcessor` and
//! `AdminBrokerProcessor`.

use std::sync::Arc;

use super::Commit;
use super::commit::{self, CommitRequestHeader};
use crate::broker::table_version::Conditional;
use crate::broker::{Broker, OFFSETS_FILE};
use crate::remoting::{Answer, Call, Outcome, Refusal};
use crate::store::{Boundary, QueueOffset};
use crate::wire::code::response;
use crate::wire::command::Reply;
use crate::wire::fastjson;
use crate::wire::fields::{NoHeader, shown};
use crate::wire::header::offset::{
    GetEarliestMsgStoretimeRequestHeader, GetMaxOffsetRequestHeader, GetMinOffsetRequestHeader,
    QueryConsumerOffsetRequestHeader, SearchOffsetRequestHeader,
};
use rmq_lite_protocol::extension::selection::{Selection, With};

/// QUERY_CONSUMER_OFFSET (14): where a group continues, or 0 if a new group should begin there.
pub(in crate::broker) fn query_consumer_offset(
    broker: &Arc<Broker>,
    call: Call<QueryConsumerOffsetRequestHeader>,
) -> Answer {
    let QueryConsumerOffsetRequestHeader { consumer_group, topic, queue_id, set_zero_if_not_found, .. } =
        call.header;
    broker.topics.confirm(&topic);
    if let Some(offset) = broker.offsets.query(&consumer_group, &topic, queue_id) {
        return Ok(Reply::success().field("offset", offset.0));
    }
    if set_zero_if_not_found == Some(false) {
        let remark = "Not found, do not set to zero, maybe this group boot first";
        return Err(Refusal::new(response::QUERY_NOT_FOUND, remark));
    }
    // A queue that begins at 0 is consumed from there, even an empty one, as on 4.9. For an empty one Apache 5.3
    // answers "not found", and the group misses a message that arrives before the client asks again.
    if let Some(begin) = broker.store.young_begin(&topic, queue_id) {
        return Ok(Reply::success().field("offset", begin.0));
    }
    let remark = "Not found, V3_0_6_SNAPSHOT maybe this group consumer boot first";
    Err(Refusal::new(response::QUERY_NOT_FOUND, remark))
}

/// UPDATE_CONSUMER_OFFSET (15): a group's progress; answered once it survives a crash.
pub(in crate::broker) fn update_consumer_offset(
    broker: &Arc<Broker>,
    call: Call<CommitRequestHeader>,
) -> Outcome {
    let CommitRequestHeader { consumer_group, topic, queue_id, commit_offset, reason } = call.header;
    let refuse = |code, remark: String| Outcome::Now(Err(Refusal::new(code, remark)));
    if broker.groups.get(&consumer_group).is_none() {
        let remark = format!("Group {} not exist!", shown(&consumer_group));
        return refuse(response::SUBSCRIPTION_GROUP_NOT_EXIST, remark);
    }
    let Some(config) = broker.readable_topic(&topic) else {
        return refuse(response::TOPIC_NOT_EXIST, format!("Topic {} not exist!", shown(&topic)));
    };
    let queues = config.read_queue_nums.max(config.write_queue_nums);
    if !(0..queues).contains(&queue_id) || commit_offset < 0 {
        let remark =
            format!("queueId {queue_id} or offset {commit_offset} is illegal, the topic has {queues} queues");
        return refuse(response::INVALID_PARAMETER, remark);
    }
    broker.topics.confirm(&topic);
    match reason.as_deref() {
        Some(commit::FILTERED) if commit_offset > 0 => {
            broker.events.dropped_by_client((&consumer_group, &topic, queue_id), commit_offset - 1);
        }
        Some(commit::MOVED) => {
            // This move replaces a reset that no pull has taken yet.
            broker.offsets.take_reset(&consumer_group, &topic, queue_id);
            broker.record_reset(&consumer_group, &topic, queue_id, commit_offset);
        }
        _ => {}
    }
    let offset = QueueOffset(commit_offset);
    let queue = (&*consumer_group, &*topic, queue_id);
    let is_stale = reason.is_none()
        && broker.offsets.predates_reset(queue, call.peer.id(), offset, broker.clock.liveness_ms());
    match if is_stale { Commit::Rejected } else { broker.offsets.apply_commit(queue, offset) } {
        Commit::Stored { replaced } => {
            broker.events.committed(broker.clock.now_ms(), queue, offset, replaced);
        }
        Commit::Ignored => {}
        Commit::Rejected => {
            return Outcome::Now(Ok(Reply::success().remark("Offset has been previously reset")));
        }
    }
    if call.oneway {
        broker.saving.soon();
        return Outcome::Now(Ok(Reply::success()));
    }
    broker.answer_when_saved(&[OFFSETS_FILE], Reply::success())
}

/// GET_ALL_CONSUMER_OFFSET (43): all committed offsets, or those of a selection.
pub(in crate::broker) fn get_all_consumer_offset(
    broker: &Arc<Broker>,
    call: Call<Conditional<With<NoHeader, Selection>>>,
) -> Answer {
    let table = || {
        let selection = call.header.inner.extra.as_ref();
        let rows = selection.map_or_else(|| broker.offsets.snapshot(), |it| broker.selected_offsets(it));
        Reply::success().body(fastjson::to_string(&rows))
    };
    Ok(call.header.reply(&broker.offsets.version().to_string(), table))
}

/// GET_MAX_OFFSET (30): one past the queue's last message; 0 for an unknown queue.
pub(in crate::broker) fn get_max_offset(
    broker: &Arc<Broker>,
    call: Call<GetMaxOffsetRequestHeader>,
) -> Answer {
    let offset = broker.store.max_offset_in_queue(&call.header.topic, call.header.queue_id);
    Ok(Reply::success().field("offset", offset.0))
}

/// GET_MIN_OFFSET (31): the queue's first message; 0 for an unknown queue.
pub(in crate::broker) fn get_min_offset(
    broker: &Arc<Broker>,
    call: Call<GetMinOffsetRequestHeader>,
) -> Answer {
    let offset = broker.store.min_offset_in_queue(&call.header.topic, call.header.queue_id);
    Ok(Reply::success().field("offset", offset.0).remark(""))
}

/// SEARCH_OFFSET_BY_TIMESTAMP (29): the first message stored at or after a time, or the last before it.
pub(in crate::broker) fn search_offset_by_timestamp(
    broker: &Arc<Broker>,
    call: Call<SearchOffsetRequestHeader>,
) -> Answer {
    let SearchOffsetRequestHeader { topic, queue_id, timestamp, boundary_type, .. } = call.header;
    let upper = boundary_type.is_some_and(|kind| kind.eq_ignore_ascii_case("upper"));
    let boundary = if upper { Boundary::Upper } else { Boundary::Lower };
    let offset = broker.store.offset_by_time(&topic, queue_id, timestamp, boundary);
    Ok(Reply::success().field("offset", offset.0))
}

/// GET_EARLIEST_MSG_STORETIME (32): when the queue's first message was stored; -1 when it has none.
pub(in crate::broker) fn get_earliest_msg_storetime(
    broker: &Arc<Broker>,
    call: Call<GetEarliestMsgStoretimeRequestHeader>,
) -> Answer {
    let time_ms = broker.store.earliest_message_time(&call.header.topic, call.header.queue_id).unwrap_or(-1);
    Ok(Reply::success().field("timestamp", time_ms))
}
