//! Static topics on a single broker, as RocketMQ Streams creates them.
//!
//! Flows in: UPDATE_AND_CREATE_STATIC_TOPIC (513). When one broker holds every logical queue from its first message on,
//! each is a physical queue, so the request creates an ordinary topic and the mapping is not kept. Any other mapping is
//! refused. Mirrors this part of `AdminBrokerProcessor`.

use std::sync::Arc;

use super::update_and_create_topic;
use crate::broker::Broker;
use crate::broker::refusal::client_body;
use crate::remoting::{Call, CodedOutcome, Refusal};
use crate::wire::body::mapping::{LogicQueueMappingItem, TopicQueueMappingDetail};
use crate::wire::code::response;
use crate::wire::header::topic::CreateTopicRequestHeader;

/// UPDATE_AND_CREATE_STATIC_TOPIC (513).
pub(in crate::broker) fn update_and_create_static_topic(
    broker: &Arc<Broker>,
    call: Call<CreateTopicRequestHeader>,
) -> CodedOutcome {
    match check_mapping(broker, &call) {
        Ok(()) => update_and_create_topic(broker, call),
        Err(refusal) => CodedOutcome::Now(Err(refusal.into())),
    }
}

fn check_mapping(broker: &Broker, call: &Call<CreateTopicRequestHeader>) -> Result<(), Refusal> {
    let mapping: TopicQueueMappingDetail = client_body("a queue mapping", &call.body)?;
    let (name, total) = (broker.name(), mapping.total_queues);
    let is_whole = |items: &Vec<LogicQueueMappingItem>| matches!(&items[..], [item] if item.bname == name && item.logic_offset == 0 && item.start_offset == 0);
    if total == call.header.write_queue_nums
        && mapping.hosted_queues.keys().copied().eq(0..total)
        && mapping.hosted_queues.values().all(is_whole)
    {
        return Ok(());
    }
    let remark = format!(
        "rmq-lite supports a static topic only if one broker holds all its queues, and \"{name}\" would not; use a \
         cluster with one master, or an ordinary topic"
    );
    Err(Refusal::new(response::INVALID_PARAMETER, remark))
}
