//! Lite consumers: the checks of their settings, and SyncLiteSubscription. Mirrors that part of
//! `ClientActivity` and `ClientProcessor`. The subscriptions themselves are in [`crate::broker::lite`].

use std::sync::Arc;

use parking_lot::Mutex;

use super::caller::Caller;
use super::status::Failure;
use super::v2::offset_option::{OffsetType, Policy};
use super::v2::{self, Code, LiteSubscriptionAction};
use super::{Proxy, checks, clients, route};
use crate::broker::Broker;
use crate::broker::group::attributes::{lite_bind_topic, lite_client_quota};
use crate::broker::lite::{LiteAction, LiteSync, OffsetOption};
use crate::config::endpoint_limits::{EndpointLimits, Limit};
use crate::remoting::Refusal;
use crate::wire::code::response;

/// By how many names one request may exceed the quota, which the client enforces itself.
const QUOTA_MARGIN: i64 = 300;
/// Longest name in a request whose names are not checked otherwise, in bytes.
const NAME_BYTES_MAX: i64 = 255;

/// Counts the PARTIAL_ADD requests of the current second.
#[derive(Default)]
pub(super) struct AddRate(Mutex<(i64, i64)>);

impl AddRate {
    fn admits(&self, now_ms: i64, max: i64) -> bool {
        let (second, count) = &mut *self.0.lock();
        if *second != now_ms / 1_000 {
            (*second, *count) = (now_ms / 1_000, 0);
        }
        *count += 1;
        *count <= max
    }
}

/// Rejects a lite consumer in a regular group and the reverse, and one that names another topic than its group's.
pub(super) fn check_pairing(
    broker: &Broker,
    group: &str,
    subscriptions: &[v2::SubscriptionEntry],
    is_lite: bool,
) -> Result<(), Failure> {
    let rejected = |refusal| coded_as(Code::IllegalConsumerGroup, refusal);
    if !is_lite {
        return broker.check_lite_pairing(group, "", false).map_err(rejected);
    }
    subscriptions.iter().try_for_each(|entry| {
        let topic = checks::topic(broker, entry.topic.as_ref())?;
        broker.check_lite_pairing(group, topic, true).map_err(rejected)
    })
}

/// SyncLiteSubscription: changes the set of lite topics that a client receives. It never waits, because the Java client stops
/// receiving for good if its first call takes a second.
pub(super) fn sync_subscription(
    proxy: &Arc<Proxy>,
    caller: &Caller,
    request: &v2::SyncLiteSubscriptionRequest,
) -> Result<(), Failure> {
    let broker = proxy.broker()?;
    let topic = checks::topic(&broker, request.topic.as_ref())?;
    let group = checks::group(&broker, request.group.as_ref())?;
    let action = match LiteSubscriptionAction::try_from(request.action) {
        Ok(LiteSubscriptionAction::PartialAdd) => LiteAction::PartialAdd,
        Ok(LiteSubscriptionAction::PartialRemove) => LiteAction::PartialRemove,
        Ok(LiteSubscriptionAction::CompleteAdd) => LiteAction::CompleteAdd,
        Ok(LiteSubscriptionAction::CompleteRemove) => LiteAction::CompleteRemove,
        Err(_) => {
            return Err(Failure::new(
                Code::BadRequest,
                format!("unknown LiteSubscriptionAction: {}", request.action),
            ));
        }
    };
    let (limits, names) = (proxy.limits(caller)?, &request.lite_topic_set);
    let is_partial_add = matches!(action, LiteAction::PartialAdd);
    names.iter().try_for_each(|name| check_name(&limits, name, is_partial_add))?;
    let config = broker.group_config_or_default(group);
    if let Some(bound) = lite_bind_topic(&config).filter(|bound| *bound != topic) {
        let text = format!("lite group {group} is expected to bind topic {bound}, but actual is {topic}");
        return Err(Failure::new(Code::IllegalTopic, text));
    }
    let quota = lite_client_quota(&config);
    if names.len() as i64 > i64::from(quota) + QUOTA_MARGIN {
        let text = format!("lite subscription quota exceeded: {quota}");
        return Err(Failure::new(Code::LiteSubscriptionQuotaExceeded, text));
    }
    let adds_max = limits.or_unlimited(Limit::LiteAddsPerSecond);
    if is_partial_add && !proxy.lite_adds.admits(proxy.clock.liveness_ms(), adds_max) {
        let text = format!("too many lite subscriptions; at most {adds_max} a second are allowed");
        return Err(Failure::new(Code::TooManyRequests, text));
    }
    let offset = request.offset_option.as_ref().filter(|_| is_partial_add).map(offset_option).transpose()?;
    route::find_topic(proxy, &broker, caller, topic)?;
    let client = proxy.client(caller)?;
    let sync = LiteSync { client_id: &client.id, group, topic, action, names, offset, peer: &client.peer };
    broker.sync_lite_subscription(&sync).map_err(|refusal| coded_as(Code::IllegalTopic, refusal))?;
    if client.gone.is_cancelled() {
        broker.lite_client_gone(&client.id);
        return Err(clients::terminated_client());
    }
    Ok(())
}

/// Apache checks the names of PARTIAL_ADD only.
fn check_name(limits: &EndpointLimits, name: &str, is_partial_add: bool) -> Result<(), Failure> {
    if is_partial_add || name.len() as i64 > NAME_BYTES_MAX {
        checks::lite_topic(limits, name)
    } else {
        Ok(())
    }
}

fn offset_option(option: &v2::OffsetOption) -> Result<OffsetOption, Failure> {
    let illegal = |text: &str| Err(Failure::new(Code::IllegalOffset, text));
    match option.offset_type {
        Some(OffsetType::Policy(policy)) => match Policy::try_from(policy) {
            Ok(Policy::Last) => Ok(OffsetOption::Last),
            Ok(Policy::Min) => Ok(OffsetOption::Min),
            Ok(Policy::Max) => Ok(OffsetOption::Max),
            Err(_) => illegal("the offset option has an unknown policy"),
        },
        Some(OffsetType::Offset(..0) | OffsetType::TailN(..0) | OffsetType::Timestamp(..0)) => {
            illegal("the value of an offset option cannot be negative")
        }
        Some(OffsetType::Offset(offset)) => Ok(OffsetOption::Offset(offset)),
        Some(OffsetType::TailN(count)) => Ok(OffsetOption::TailN(count)),
        Some(OffsetType::Timestamp(at_ms)) => Ok(OffsetOption::Timestamp(at_ms)),
        None => illegal("the offset option is empty"),
    }
}

/// Translates a refusal; one about the pairing of group and topic gets `code`.
pub(super) fn coded_as(code: Code, refusal: Refusal) -> Failure {
    if refusal.code == response::INVALID_PARAMETER {
        Failure::new(code, refusal.remark)
    } else {
        refusal.into()
    }
}
