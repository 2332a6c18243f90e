//! Picks the doctor's findings that may explain a failed assertion, and adds them to its response.

use std::fmt::Write as _;

use axum::http::StatusCode;
use serde_json::json;

use crate::broker::Broker;
use crate::broker::doctor::{Finding, PATIENCE, Severity};
use crate::broker::name::{DLQ_PREFIX, RETRY_PREFIX};
use rmq_lite_admin::Problem;
use rmq_lite_text::suggest::nearest;

/// Most findings of one response.
const FINDINGS_MAX: usize = 3;
/// Notes that can say why a group gets no message; the other notes cannot.
const NOTES: [&str; 4] = ["unread-topic", "empty-topic", "filter-without-match", "messages-before-group"];

/// The findings about the subject of an assertion, the worst first.
#[derive(Debug, Default)]
pub(in crate::web::api) struct Diagnosis {
    findings: Vec<Finding>,
    /// A topic with messages whose name is nearly that of the assertion's topic, which has none.
    similar_topic: Option<String>,
}

/// Returns the findings about a topic and a group; `None` stands for any. Reads the store, and may wait for it.
pub(in crate::web::api) fn diagnose(broker: &Broker, topic: Option<&str>, group: Option<&str>) -> Diagnosis {
    let is_relevant = |finding: &Finding| {
        let text = |name: &str| finding.evidence[name].as_str();
        let is_of_topic = topic.is_none() || [text("topic"), text("near")].contains(&topic);
        let is_of_group = group.is_none() || text("group") == group;
        let is_of_subject = match (text("topic"), text("group")) {
            (Some(_), Some(_)) => is_of_topic && (is_of_group || finding.id.starts_with("transaction")),
            (Some(_), None) => is_of_topic,
            (None, Some(named)) => {
                let reads = |topic| broker.consumers.groups_of_topic(topic).iter().any(|it| it == named);
                is_of_group && (group.is_some() || topic.is_none_or(reads))
            }
            (None, None) => finding.severity == Severity::Error,
        };
        is_of_subject && (finding.severity != Severity::Note || NOTES.contains(&finding.id))
    };
    let findings = broker.findings(PATIENCE).into_iter().filter(is_relevant).take(FINDINGS_MAX).collect();
    Diagnosis { findings, similar_topic: topic.and_then(|topic| similar_topic(broker, topic)) }
}

fn similar_topic(broker: &Broker, topic: &str) -> Option<String> {
    let mut used = broker.topics.all();
    used.retain(|config| broker.message_count(config) > 0);
    let names = || used.iter().map(|config| &*config.topic_name);
    let is_of_application = |name: &&str| {
        !broker.topics.is_system(name) && !name.starts_with(RETRY_PREFIX) && !name.starts_with(DLQ_PREFIX)
    };
    if names().any(|name| name == topic) {
        return None;
    }
    nearest(topic, names().filter(is_of_application)).map(str::to_owned)
}

impl Diagnosis {
    /// Drops the notes, for an assertion about messages that no consumer has to read.
    pub(super) fn without_notes(mut self) -> Self {
        self.findings.retain(|finding| finding.severity != Severity::Note);
        self
    }

    /// Makes the response to a failed assertion. The findings are part of `detail`, because that is what every client shows.
    pub(in crate::web::api) fn problem(self, status: StatusCode, mut detail: String) -> Problem {
        if let Some(topic) = &self.similar_topic {
            let _ = write!(detail, "; the topic {topic} has messages, and a similar name");
        }
        for Finding { id, detail: found, remedy, .. } in &self.findings {
            let _ = write!(detail, "; doctor ({id}): {found}; {remedy}");
        }
        Problem::new(status, detail).with("findings", json!(self.findings))
    }
}
