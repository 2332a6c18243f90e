//! Pulls with the field `liteTopic`: checked like a pull of the parent topic, and read from the lite topic's queue.
//!
//! They commit no offset. Apache commits it to the parent's queue, where it means another message.

use std::sync::Arc;
use std::time::Duration;

use rmq_lite_protocol::lite::lmq_name;

use super::{SUSPEND_MS_MAX, check, sys_flag, waits_for_more};
use crate::broker::Broker;
use crate::broker::refusal::not_endless;
use crate::remoting::{Call, Outcome};
use crate::store::GetMessageStatus;
use crate::wire::code::response;
use crate::wire::command::Body;
use crate::wire::fields::detached;
use crate::wire::header::pull::PullMessageRequestHeader;

/// PULL_MESSAGE (11) and LITE_PULL_MESSAGE (361) of a lite topic.
pub(in crate::broker) fn pull_lite_topic(
    broker: &Arc<Broker>,
    call: &Call<PullMessageRequestHeader>,
    lite_topic: &str,
) -> Outcome {
    let mut pull = match not_endless("liteTopic", lite_topic).and_then(|()| check(broker, call, None, false))
    {
        Ok(pull) => pull.expect("only a patient pull waits for a heartbeat"),
        Err(refusal) => return Outcome::Now(Err(refusal)),
    };
    let parent = detached(&pull.topic);
    (pull.group, pull.topic) = (detached(&pull.group), lmq_name(&parent, lite_topic).into());
    let may_wait = call.header.sys_flag & sys_flag::SUSPEND != 0 && broker.keys().long_polling_enable;
    let limit_ms = if may_wait { call.header.suspend_timeout_millis.clamp(0, SUSPEND_MS_MAX) } else { 0 };
    let broker = broker.clone();
    Outcome::later(async move {
        let mut held = broker.hold.hold(&pull.topic, pull.queue_id, pull.offset, pull.filter.clone());
        let mut found = pull.read(&broker, None);
        if limit_ms > 0 && waits_for_more(found.status, pull.offset) && !broker.is_stopping() {
            tokio::select! {
                () = held.woken() => {}
                () = broker.clock.sleep(Duration::from_millis(limit_ms.unsigned_abs())) => {}
            }
            found = pull.read(&broker, None);
        }
        pull.topic = parent;
        // An ordinary response would record these offsets as the parent's.
        let (code, remark) = match found.status {
            GetMessageStatus::Found => (response::SUCCESS, "FOUND"),
            GetMessageStatus::NoMatchedMessage => (response::PULL_RETRY_IMMEDIATELY, "NO_MATCHED_MESSAGE"),
            _ => return Ok(pull.reply(&broker, found, None)),
        };
        broker.stats.got(&pull.group, &pull.topic, found.message_count, found.message_bytes, 0);
        let mut reply =
            pull.head(0, code, remark, found.next_begin_offset, found.min_offset, found.max_offset);
        reply.body = Body::Many(found.records);
        Ok(reply)
    })
}
