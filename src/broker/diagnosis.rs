//! Picks the doctor's findings that may explain a test's failed assertion.

use rmq_lite_text::suggest::nearest;

use super::Broker;
use super::doctor::{CodedFinding, Severity, differ_only_in_digits};
use super::idle::{IdleScope, UnfinishedWork};
use super::name::is_group_topic;

/// Most findings of one response.
const FINDINGS_MAX: usize = 3;
/// Notes that can say why a group gets no message; the other notes cannot.
const NOTES: [&str; 6] = [
    "unread-topic",
    "lite-topic-unsubscribed",
    "empty-topic",
    "topic-permission-limited",
    "filter-without-match",
    "messages-before-group",
];

/// The findings about the subject of an assertion, the worst first.
#[derive(Debug, Default)]
pub(crate) struct Diagnosis {
    pub(crate) findings: Vec<CodedFinding>,
    /// A topic with messages whose name is nearly that of the assertion's topic, which has none.
    pub(crate) similar_topic: Option<String>,
}

impl Broker {
    /// Returns the findings about a topic and a group; `None` stands for any. Reads the store, and may wait for it.
    pub(crate) fn diagnose(&self, topic: Option<&str>, group: Option<&str>) -> Diagnosis {
        self.diagnose_failures(topic, group, &[])
    }

    /// Diagnoses an `idle` that has timed out. The groups that it waited for count as failing.
    pub(crate) fn diagnose_work(&self, scope: &IdleScope, work: &UnfinishedWork) -> Diagnosis {
        let unstarted = work.unstarted.iter().map(|(group, _)| &**group);
        let busy: Vec<&str> = work.groups.iter().map(|(group, _)| &**group).chain(unstarted).collect();
        self.diagnose_failures(scope.topic.as_deref(), scope.group.as_deref(), &busy)
    }

    /// As [`Self::diagnose`], but after the errors prefers the `failing` groups to those of earlier tests.
    pub(crate) fn diagnose_failures(
        &self,
        topic: Option<&str>,
        group: Option<&str>,
        failing: &[&str],
    ) -> Diagnosis {
        let is_relevant = |CodedFinding { finding, .. }: &CodedFinding| {
            let text = |name: &str| finding.evidence[name].as_str();
            let is_of_topic = topic.is_none() || [text("topic"), text("near")].contains(&topic);
            let is_of_group = group.is_none() || text("group") == group;
            let is_of_subject = match (text("topic"), text("group")) {
                (Some(_), Some(_)) => is_of_topic && (is_of_group || finding.id.starts_with("transaction")),
                (Some(_), None) => is_of_topic,
                (None, Some(named)) => {
                    let reads = |topic| {
                        self.consumers.with_group(named, |it| it.expression(topic).is_some()) == Some(true)
                    };
                    is_of_group && (group.is_some() || topic.is_none_or(reads))
                }
                (None, None) => {
                    finding.severity == Severity::Error
                        || finding.id.starts_with("credentials-")
                        || finding.id == "broker-permission-limited"
                }
            };
            is_of_subject && (finding.severity != Severity::Note || NOTES.contains(&finding.id))
        };
        let is_first = |CodedFinding { finding, .. }: &CodedFinding| {
            let is_of_failing =
                finding.evidence["group"].as_str().is_some_and(|group| failing.contains(&group));
            finding.severity == Severity::Error || finding.severity == Severity::Warning && is_of_failing
        };
        let (first, others): (Vec<_>, Vec<_>) =
            self.findings_about(topic, group, failing, &is_relevant).into_iter().partition(is_first);
        let findings = first.into_iter().chain(others).take(FINDINGS_MAX).collect();
        Diagnosis { findings, similar_topic: topic.and_then(|topic| similar_topic(self, topic)) }
    }
}

fn similar_topic(broker: &Broker, topic: &str) -> Option<String> {
    if broker.topics.get(topic).is_some_and(|config| broker.message_count(&config) > 0) {
        return None;
    }
    let all = broker.topics.sorted();
    let used =
        all.configs().filter(|config| broker.message_count(config) > 0).map(|config| &*config.topic_name);
    let others = used.filter(|name| !broker.topics.is_system(name) && !is_group_topic(name));
    nearest(topic, others.filter(|name| !differ_only_in_digits(name, topic))).map(str::to_owned)
}

impl Diagnosis {
    /// Drops the notes, for an assertion about messages that no consumer has to read.
    pub(crate) fn without_notes(mut self) -> Self {
        self.findings.retain(|coded| coded.finding.severity != Severity::Note);
        self
    }
}
