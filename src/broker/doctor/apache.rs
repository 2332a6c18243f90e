//! What works here and would not on Apache RocketMQ: the conveniences that clients relied on, route requests whose purpose
//! was unclear, and the reverse case of request codes that only Apache serves.

use std::collections::HashMap;

use serde_json::{Value, json};

use super::{CodedFinding, Kind, Look, OF_A_KIND_MAX, Severity, Symptom, subject};
use crate::broker::Broker;
use crate::broker::strict::Convenience;
use crate::broker::strict::provision::Plan;
use crate::broker::strict::table::{ROWS, Subject};
use crate::broker::strict::uses::Use;
use crate::escape::shell_word;
use crate::namesrv::unsupported::UnsupportedRequest;
use crate::wire::code::request;
use rmq_lite_text::coded;

/// Returns the kinds of findings about conveniences.
pub(super) fn kinds() -> impl Iterator<Item = &'static str> {
    ROWS.iter().filter_map(|row| Some(row.report.as_ref()?.id))
}

impl Broker {
    /// Returns a note for each convenience that clients have relied on since the last reset: only those without which a
    /// client fails on a default Apache, or only the others.
    pub(crate) fn convenience_findings(&self, breaking: bool) -> Vec<CodedFinding> {
        let uses = self.convenience_uses();
        let plan = Plan::new(self, &uses);
        let (mut findings, mut counts) = (Vec::new(), HashMap::<_, usize>::new());
        for (used, report) in plan.reported() {
            let count = counts.entry(report.id).or_default();
            if report.breaks != breaking
                || !used.is_recent
                || *count == OF_A_KIND_MAX
                || plan.is_settled(used)
            {
                continue;
            }
            *count += 1;
            let (detail, remedy) = plan.sentences(used, report);
            let subject = match report.subject {
                Subject::Topic => subject::topic(&used.name),
                Subject::Group => subject::group(&used.name),
                Subject::Broker => coded!("subject-broker", "broker {name}", name = self.name()),
            };
            let mut evidence = evidence(used, report.subject);
            evidence["commands"] = plan.commands(used, report).into();
            let kind = Kind { id: report.id, severity: Severity::Note, is_in_memory: false, look: None };
            findings.push(kind.finding(Symptom { subject, detail, remedy, evidence }));
        }
        findings
    }

    /// Returns the script of `rmq-lite doctor --provision`, for the uses whose evidence `is_visible` accepts.
    pub(crate) fn provision_script(&self, is_visible: &dyn Fn(&Value) -> bool) -> String {
        let mut uses = self.convenience_uses();
        uses.retain(|used| {
            let report = used.convenience.row().report.as_ref();
            report.is_some_and(|report| is_visible(&evidence(used, report.subject)))
        });
        Plan::new(self, &uses).script()
    }
}

impl CodedFinding {
    /// Says whether this finding is about a convenience.
    #[cfg(feature = "cli")]
    pub(crate) fn is_convenience(&self) -> bool {
        kinds().any(|id| id == self.finding.id)
    }
}

fn evidence(Use { convenience, name, value, .. }: &Use, subject: Subject) -> Value {
    match (convenience, subject) {
        (Convenience::SqlFilter, _) => {
            json!({"group": name, "topic": value, "key": convenience.row().keys[0].0})
        }
        (Convenience::AnyMessageType, _) => json!({"topic": name, "type": value}),
        (Convenience::LiteGroupBinding, _) => json!({"group": name, "topic": value}),
        (_, Subject::Topic) => json!({"topic": name}),
        (_, Subject::Group) => json!({"group": name}),
        (_, Subject::Broker) => json!({}),
    }
}

/// Route requests that were answered with a new topic, although they may have checked whether it exists.
pub(super) fn topic_check_ambiguous(look: &Look<'_>) -> Vec<Symptom> {
    let symptom = |topic: String| Symptom {
        subject: subject::topic(&topic),
        detail: coded!(
            "topic-check-ambiguous",
            "a client asked for the missing topic \"{topic}\" and was told that it exists, because the \
             server could not tell a consumer from code that creates the topic unless it exists",
            topic
        ),
        remedy: coded!(
            "remedy-create-topic-always",
            "if your code creates the topic, do so without checking first, or start the server with \
             `--strict-topics`"
        ),
        evidence: json!({"topic": topic}),
    };
    look.broker.ambiguous_lookups().into_iter().map(symptom).collect()
}

/// Consumers that were taken for code that checks whether a topic exists.
pub(super) fn consumer_found_topic_late(look: &Look<'_>) -> Vec<Symptom> {
    let symptom = |(topic, group): (String, String)| Symptom {
        subject: subject::group_and_topic(&group, &topic),
        detail: coded!(
            "consumer-found-topic-late",
            "a consumer of group \"{group}\" was told that topic \"{topic}\" does not exist, because its \
             request looked like a check by an admin client; it finds the topic up to 30 s late",
            group,
            topic
        ),
        remedy: coded!(
            "remedy-create-topic-first",
            "give the consumer its own instanceName, or create the topic first: `mqadmin updateTopic -c \
             {cluster} -t {topic}`",
            cluster = shell_word(&look.broker.cluster()),
            topic = shell_word(&topic)
        ),
        evidence: json!({"group": group, "topic": topic}),
    };
    look.broker.late_consumers().into_iter().map(symptom).collect()
}

/// Request codes that the broker or the NameServer beside it does not serve.
pub(super) fn request_unsupported(look: &Look<'_>) -> Vec<Symptom> {
    let symptom = |UnsupportedRequest { server, code, count, client }: UnsupportedRequest| {
        let name = request::name(code).unwrap_or("unknown");
        Symptom {
            subject: coded!("subject-request-code", "{server} request {code}", server, code),
            detail: coded!(
                "request-unsupported",
                "the {server} does not support request code {code} ({name}); requests so far: {count}, the \
                 latest from {client}",
                server,
                code,
                name,
                count,
                client
            ),
            remedy: coded!(
                "remedy-avoid-request",
                "turn off the client feature that sends it, or test that feature against Apache RocketMQ"
            ),
            evidence: json!({"server": server, "code": code, "name": name, "count": count, "client": client}),
        }
    };
    look.broker.unsupported.recent().into_iter().map(symptom).collect()
}
