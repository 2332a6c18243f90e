//! Leaves out of search results what a principal may not read.

use std::collections::BTreeSet;

use rmq_lite_admin::Problem;
use rmq_lite_admin::access::Principal;
use rmq_lite_admin::model::meant_for;

use crate::broker::Broker;
use crate::broker::diagnosis::Diagnosis;
use crate::broker::message::feed::Happening;
use crate::broker::message::timeline::{HIDDEN, Step, TimelineReport};
use crate::broker::name::is_group_topic;
use crate::collect::CollectTree as _;
use crate::wire::message::MessageRecord;

/// Returns the topics whose messages the principal may read; `None` for all.
pub(super) fn topics(broker: &std::sync::Arc<Broker>, principal: &Principal) -> Option<BTreeSet<String>> {
    let names = principal.is_restricted().then(|| broker.clone().admin_view().topic_names())?;
    Some(names.into_iter().filter(|topic| principal.reads_topic(topic)).collect_tree())
}

/// Requires the permission to read the record at a physical offset.
pub(super) fn require_record(broker: &Broker, principal: &Principal, offset: i64) -> Result<(), Problem> {
    if !principal.is_restricted() {
        return Ok(());
    }
    let bytes = broker.record_at(offset);
    match bytes.as_ref().and_then(|bytes| MessageRecord::decode(bytes).ok()) {
        Some(record) if principal.reads_record(&record) => Ok(()),
        Some(record) => principal.require_messages(meant_for(&record)),
        None => principal.require_super(),
    }
}

/// Drops the steps of another topic's message that has the same ID.
pub(super) fn retain_steps(steps: &mut Vec<Step>, principal: &Principal) {
    let holds_copies = |topic: &str| HIDDEN.contains(&topic) || is_group_topic(topic);
    steps.retain(|step| holds_copies(&step.topic) || principal.reads_topic(&step.topic));
}

pub(super) fn timelines(mut reports: Vec<TimelineReport>, principal: &Principal) -> Vec<TimelineReport> {
    reports.retain(|report| principal.reads_topic(&report.timeline.topic));
    for report in &mut reports {
        retain_steps(&mut report.timeline.steps, principal);
    }
    reports
}

/// Says whether the principal may see an event.
pub(super) fn has_event(Happening { step, meant_for, .. }: &Happening, principal: &Principal) -> bool {
    match (meant_for, &step.group) {
        (Some(topic), _) => principal.reads_topic(topic) || principal.reads_topic(&step.topic),
        (None, Some(_)) if step.what.starts_with("producer") => {
            principal.allows_cluster(rmq_lite_acl::Actions::GET)
        }
        (None, Some(group)) => principal.sees_group(group),
        (None, None) => true,
    }
}

pub(super) fn diagnosis(mut diagnosis: Diagnosis, principal: &Principal) -> Diagnosis {
    diagnosis.findings.retain(|coded| principal.sees_finding(&coded.finding.evidence));
    diagnosis.similar_topic.take_if(|topic| !principal.lists_topic(topic));
    diagnosis
}
