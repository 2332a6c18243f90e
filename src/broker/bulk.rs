//! Deletes several topics or groups with one request.
//!
//! Flows in: DELETE_TOPIC_IN_BROKER_LIST (5002), DELETE_SUBSCRIPTION_GROUP_LIST (5003). Every name is checked before the
//! first is deleted. Mirrors these parts of `AdminBrokerProcessor`, without its limit of ten names a second.

use std::sync::Arc;

use rmq_lite_protocol::delete_lists::{GroupDeletions, TopicDeletions};

use super::refusal::client_body;
use super::{Broker, GROUPS_FILE, OFFSETS_FILE, group, topic};
use crate::lifecycle::spawn_blocking;
use crate::remoting::{Call, CodedOutcome, CodedRefusal, Refusal};
use crate::wire::code::response;
use crate::wire::command::Reply;
use crate::wire::fields::NoHeader;

/// Most names in one request.
const NAMES_MAX: usize = 10_000;

/// DELETE_TOPIC_IN_BROKER_LIST (5002).
pub(super) fn delete_topic_list(broker: &Arc<Broker>, call: Call<NoHeader>) -> CodedOutcome {
    let checked = || -> Result<_, CodedRefusal> {
        broker.check_newer_request(call.code, "DELETE_TOPIC_IN_BROKER_LIST")?;
        let list: TopicDeletions = client_body("a list of topics", &call.body)?;
        let topics = distinct("topic", list.topic_list)?;
        topics.iter().try_for_each(|name| topic::refuse_system_topic(broker, name))?;
        Ok(topics)
    };
    let topics = match checked() {
        Err(refusal) => return CodedOutcome::Now(Err(refusal)),
        Ok(_) if broker.is_slave() => return CodedOutcome::Now(Ok(Reply::success())),
        Ok(topics) => topics,
    };
    let broker = broker.clone();
    CodedOutcome::later(async move {
        let shared = broker.clone();
        let deleted = spawn_blocking(move || topics.iter().try_for_each(|name| topic::delete(&shared, name)));
        deleted.await.map_err(|cause| Refusal::new(response::SYSTEM_ERROR, cause.to_string()))??;
        topic::reply_when_deleted(&broker).answer().await
    })
}

/// DELETE_SUBSCRIPTION_GROUP_LIST (5003).
pub(super) fn delete_group_list(broker: &Arc<Broker>, call: Call<NoHeader>) -> CodedOutcome {
    let checked = || -> Result<_, Refusal> {
        broker.check_newer_request(call.code, "DELETE_SUBSCRIPTION_GROUP_LIST")?;
        let list: GroupDeletions = client_body("a list of groups", &call.body)?;
        Ok((distinct("group", list.group_name_list)?, list.clean_offset))
    };
    match checked() {
        Err(refusal) => CodedOutcome::Now(Err(refusal.into())),
        Ok(_) if broker.is_slave() => CodedOutcome::Now(Ok(Reply::success())),
        Ok((groups, clean_offset)) => {
            for name in &groups {
                if let Err(refusal) = group::delete_group(broker, name, clean_offset) {
                    return CodedOutcome::Now(Err(refusal));
                }
            }
            broker.reply_when_saved(&[GROUPS_FILE, OFFSETS_FILE], Reply::success())
        }
    }
}

/// Returns each name once; refuses an empty list and a blank name.
fn distinct(kind: &str, mut names: Vec<String>) -> Result<Vec<String>, Refusal> {
    let remark = if names.is_empty() {
        format!("The specified {kind} list is blank.")
    } else if names.len() > NAMES_MAX {
        format!("the list has {} names; the limit is {NAMES_MAX}", names.len())
    } else if names.iter().any(|name| name.trim().is_empty()) {
        format!("The specified {kind} is blank.")
    } else {
        names.sort_unstable();
        names.dedup();
        return Ok(names);
    };
    Err(Refusal::new(response::INVALID_PARAMETER, remark))
}
