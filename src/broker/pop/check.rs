//! Validates a pop request.

use std::sync::Arc;

use super::{BATCH_MAX, Request};
use crate::broker::filter::{Filter, is_tag};
use crate::broker::refusal::{
    filter_not_supported, group_not_exist, not_endless, subscription_parse_failed, topic_not_exist,
};
use crate::broker::rejected_reads::Restriction;
use crate::broker::topic::perm;
use crate::broker::{Broker, name};
use crate::remoting::{Call, Refusal};
use crate::store::lmq;
use crate::wire::body::group::SubscriptionGroupConfig;
use crate::wire::body::topic::TopicConfig;
use crate::wire::code::response;
use crate::wire::header::pop::PopMessageRequestHeader;

/// How much later than its time a request may come (`isTimeoutTooMuch`), milliseconds.
const LATE_MS: i64 = 500;

pub(super) fn check(broker: &Arc<Broker>, call: &Call<PopMessageRequestHeader>) -> Result<Request, Refusal> {
    let header = &call.header;
    let keys = broker.keys();
    let host = || broker.address().host().to_owned();
    // A client measures by its own clock, which does not move when ours is advanced.
    let now_ms = broker.clock.unskewed_ms();
    let born_ms = if header.born_time > 0 { header.born_time } else { now_ms };
    let poll_until_ms = born_ms.saturating_add(header.poll_time);
    if now_ms.saturating_sub(poll_until_ms) > LATE_MS {
        let remark = format!("the broker[{}] pop message is timeout too much", host());
        return Err(Refusal::new(response::POLLING_TIMEOUT, remark));
    }
    if broker.is_slave() {
        // A check point is a message, and a slave stores none of its own.
        let remark = format!("the broker[{}] is a slave and does not serve POP requests", host());
        return Err(Refusal::new(response::NO_PERMISSION, remark));
    }
    if keys.broker_permission & perm::READ == 0 {
        let remark = format!("the broker[{}] pop message is forbidden", host());
        return Err(Refusal::new(response::NO_PERMISSION, remark));
    }
    let invalid = |remark: String| Refusal::new(response::INVALID_PARAMETER, remark);
    if header.max_msg_nums > BATCH_MAX {
        return Err(invalid(format!("the broker[{}] pop message's num is greater than {BATCH_MAX}", host())));
    }
    if header.max_msg_nums < 1 {
        return Err(invalid(format!(
            "maxMsgNums must be between 1 and {BATCH_MAX}, not {}",
            header.max_msg_nums
        )));
    }
    check_invisible(broker, header.invisible_time)?;
    if !keys.timer_wheel_enable {
        let remark =
            format!("the broker[{}] pop message is forbidden because timerWheelEnable is false", host());
        return Err(Refusal::new(response::SYSTEM_ERROR, remark));
    }
    let (topic, _) = check_names(broker, call, &header.consumer_group, &header.topic, header.queue_id)?;
    if let Err(problem) = name::validate_popped(&header.consumer_group, &header.topic) {
        broker.groups.complain(&header.consumer_group, &problem);
        return Err(invalid(problem));
    }
    if !header.order && lmq::is_lmq(&header.topic) {
        // The name becomes part of that of a retry topic.
        name::validate_topic(&header.topic).map_err(invalid)?;
    }
    // An orderly pop stores it with each queue.
    not_endless("attemptId", header.attempt_id.as_deref().unwrap_or_default())?;
    let filter =
        match (header.exp.as_deref().unwrap_or_default(), header.exp_type.as_deref().unwrap_or_default()) {
            ("", _) => Arc::new(Filter::ALL),
            (_, kind)
                if !is_tag(kind) && !broker.allows_sql_filter(&header.consumer_group, &header.topic) =>
            {
                return Err(filter_not_supported(kind));
            }
            (expression, kind) => {
                broker.filter_cache.compile(kind, expression).map_err(subscription_parse_failed)?
            }
        };
    Ok(Request {
        group: header.consumer_group.clone(),
        topic: header.topic.clone(),
        queue_id: header.queue_id.max(-1),
        queue_nums: topic.read_queue_nums,
        queues: None,
        max: header.max_msg_nums as usize,
        invisible_ms: header.invisible_time,
        poll_until_ms: if header.poll_time > 0 { poll_until_ms } else { i64::MIN },
        init_mode: header.init_mode,
        order: header.order,
        attempt: header.attempt_id.clone().filter(|attempt| !attempt.is_empty()),
        filter,
        expression: header.exp.clone().unwrap_or_default(),
        came_ms: broker.clock.now_ms(),
        client: call.peer.address(),
        with_retries: !header.order,
        stops_at_fifo: false,
    })
}

pub(in crate::broker) fn check_invisible(broker: &Broker, invisible_ms: i64) -> Result<(), Refusal> {
    let max_ms = broker.timer_delay_ms_max();
    if (0..=max_ms).contains(&invisible_ms) {
        return Ok(());
    }
    let remark = format!("invisibleTime must be between 0 and {max_ms} ms, not {invisible_ms}");
    Err(Refusal::new(response::INVALID_PARAMETER, remark))
}

type Names = (Arc<TopicConfig>, Arc<SubscriptionGroupConfig>);

pub(super) fn check_names<H>(
    broker: &Broker,
    call: &Call<H>,
    group: &str,
    topic: &str,
    queue_id: i32,
) -> Result<Names, Refusal> {
    let config = broker.readable_topic(topic).ok_or_else(|| topic_not_exist(topic))?;
    if config.perm & perm::READ == 0 {
        let remark = format!("the topic[{topic}] peeking message is forbidden");
        return Err(Refusal::new(response::NO_PERMISSION, remark));
    }
    if queue_id >= config.read_queue_nums {
        let remark = format!(
            "queueId[{queue_id}] is illegal, topic:[{topic}] topicConfig.readQueueNums:[{}] consumer:[{}]",
            config.read_queue_nums,
            call.peer.address()
        );
        return Err(Refusal::new(response::INVALID_PARAMETER, remark));
    }
    let allowed = broker.keys().auto_create_subscription_group;
    let group_config =
        broker.groups.get_or_create(group, allowed).ok_or_else(|| match broker.groups.check_case(group) {
            Err(problem) => Refusal::new(response::SUBSCRIPTION_GROUP_NOT_EXIST, problem),
            Ok(()) => group_not_exist(group),
        })?;
    if !group_config.consume_enable {
        broker.read_rejected(Restriction::GroupDisabled, group, topic);
        let remark = format!("subscription group no permission, {group}");
        return Err(Refusal::new(response::NO_PERMISSION, remark));
    }
    Ok((config, group_config))
}
