//! The doctor: tells how clients use the server in a way that cannot work, loses messages, or works only here.
//!
//! [`KINDS`] lists what is looked for. The functions behind it are in the files below this one, by subject. They read the
//! tables that the broker has anyway, and the latest messages, and return what they found with its evidence. What no
//! table knows is in [`Records`]: clients that came to a wrong port, and since when a group has stood still. Nothing is
//! counted per message. `docs/doctor.md` has a row for each kind. Apache has no counterpart.

use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Map, Value};

use super::Broker;
use super::client::ConsumerGroup;
use super::name::{DLQ_PREFIX, RETRY_PREFIX, is_system_group};
use super::rejected_reads::Rejection;
use super::topic::queue_ids;
use crate::collect::CollectTree as _;
use crate::store::{QueueBounds, QueueEntry, QueueOffset};
use crate::wire::body::topic::TopicConfig;
use rmq_lite_text::coded::Param;
use rmq_lite_text::{CodedText, coded};

mod access;
mod apache;
mod blocked;
pub(crate) mod brokers;
mod condition;
mod connections;
mod filters;
mod focus;
mod limits;
mod lite_topics;
mod members;
mod message_types;
mod overflows;
mod past_delays;
mod progress;
mod recent;
mod restrictions;
mod settings;
mod spelling;
mod standstill;
mod stuck;
mod subject;
#[cfg(test)]
mod tests;
mod topics;
mod transactions;

use focus::Focus;
use limits::Skipped;
pub(super) use spelling::differ_only_in_digits;
use spelling::meant;
pub use standstill::PATIENCE;

/// Most findings of one kind; further ones would say the same of others.
const OF_A_KIND_MAX: usize = 50;
/// Most topics whose messages are looked at.
const TOPICS_MAX: usize = 1_000;
/// Most consumer groups that are online while housekeeping looks at them.
const ONLINE_MAX: usize = 100;
/// Most findings that are logged in the life of a broker.
const LOGGED_MAX: usize = 1_000;

/// Everything that is looked for, the worst first.
static KINDS: &[Kind] = &[
    error("master-down", brokers::of_process),
    error("raft-no-leader", brokers::of_process),
    error("messages-rejected", blocked::messages_rejected),
    error("subscriptions-differ", members::subscriptions_differ).in_memory(),
    error("message-models-differ", members::message_models_differ).in_memory(),
    error("client-id-shared", members::client_id_shared).in_memory(),
    error("wrong-port", connections::wrong_port).in_memory(),
    error("broker-out-of-reach", connections::broker_out_of_reach).in_memory(),
    error("connections-rejected", connections::connections_rejected),
    of_access("acl-unprotected", Severity::Warning),
    of_access("acl-off", Severity::Warning),
    of_access("acl-white-listed", Severity::Warning),
    of_access("acl-file-invalid", Severity::Warning),
    of_access("credentials-missing", Severity::Warning),
    of_access("credentials-swapped", Severity::Warning),
    of_access("credentials-user-unknown", Severity::Warning),
    of_access("credentials-user-disabled", Severity::Warning),
    of_access("credentials-secret-wrong", Severity::Warning),
    of_access("access-denied", Severity::Warning),
    warning("raft-member-down", brokers::of_process),
    warning("slave-down", brokers::of_process),
    warning("replication-paused", brokers::of_process),
    warning("slave-out-of-sync", brokers::of_process),
    warning("settings-rejected", settings::rejected),
    warning("broker-permission-limited", blocked::broker_permission_limited).in_memory(),
    warning("consumption-forbidden", restrictions::consumption_forbidden).in_memory(),
    warning("retries-disabled", blocked::retries_disabled).in_memory(),
    warning("queues-unreadable", blocked::queues_unreadable),
    warning("misspelt-topic", topics::misspelt_topic),
    warning("misspelt-filter", filters::misspelt_filter),
    warning("queue-without-consumer", stuck::queue_without_consumer).in_memory(),
    warning("ordered-queue-blocked", stuck::ordered_queue_blocked).in_memory(),
    warning("consumer-stands-still", stuck::consumer_stands_still).in_memory(),
    warning("lite-topic-blocked", lite_topics::lite_topic_blocked),
    warning("offset-outside-queue", progress::offset_outside_queue),
    warning("stale-consumer-offset", overflows::stale_consumer_offset),
    warning("retries-fail", progress::retries_fail),
    warning("dead-letters", progress::dead_letters),
    warning("transaction-without-producer", transactions::without_producer),
    warning("transaction-check-unanswered", transactions::check_unanswered),
    warning("transaction-given-up", transactions::given_up),
    warning("priority-ignored", message_types::priority_ignored).in_memory(),
    warning("compacted-topic-holds-log", message_types::compacted_topic_holds_log),
    warning("client-clock-ahead", topics::client_clock_ahead),
    warning("delivery-time-passed", past_delays::delivery_time_passed),
    note("unfinished-messages", progress::unfinished_messages),
    note("unread-topic", topics::unread_topic),
    note("lite-topic-unsubscribed", lite_topics::lite_topic_unsubscribed),
    note("empty-topic", topics::empty_topic),
    note("topic-permission-limited", blocked::topic_permission_limited),
    note("filter-without-match", filters::filter_without_match),
    note("messages-before-group", progress::messages_before_group),
    note("idle-consumers", members::idle_consumers),
    note("message-near-limit", topics::message_near_limit),
    note("topic-check-ambiguous", apache::topic_check_ambiguous),
    note("consumer-found-topic-late", apache::consumer_found_topic_late),
    note("request-unsupported", apache::request_unsupported),
    of_access("denials-omitted", Severity::Note),
    note("check-incomplete", limits::check_incomplete),
];

/// One thing that the doctor knows to find.
struct Kind {
    /// Its name, also in `docs/doctor.md`.
    id: &'static str,
    severity: Severity,
    /// Whether it is found without reading messages and without the offline groups, so that housekeeping can look for it.
    is_in_memory: bool,
    /// `None` for the kinds of [`access`], whose causes are logged when they happen.
    look: Option<Search>,
}

type Search = fn(&Look<'_>) -> Vec<Symptom>;

const fn error(id: &'static str, look: Search) -> Kind {
    Kind { id, severity: Severity::Error, is_in_memory: false, look: Some(look) }
}

const fn warning(id: &'static str, look: Search) -> Kind {
    Kind { id, severity: Severity::Warning, is_in_memory: false, look: Some(look) }
}

const fn note(id: &'static str, look: Search) -> Kind {
    Kind { id, severity: Severity::Note, is_in_memory: false, look: Some(look) }
}

/// No such kind is an error: a test may expect a denial, and `rmq-lite doctor` fails on errors.
const fn of_access(id: &'static str, severity: Severity) -> Kind {
    Kind { id, severity, is_in_memory: false, look: None }
}

impl Kind {
    fn finding(&self, Symptom { subject, detail, remedy, evidence }: Symptom) -> CodedFinding {
        CodedFinding {
            code: detail.code().to_owned(),
            params: detail.params().clone(),
            finding: Finding {
                id: self.id,
                severity: self.severity,
                subject: subject.to_string(),
                detail: detail.into(),
                remedy: remedy.to_string(),
                docs: format!("rmq-lite doctor --explain {}", self.id),
                evidence,
            },
            subject_text: subject,
            remedy_text: remedy,
        }
    }

    const fn in_memory(self) -> Self {
        Self { is_in_memory: true, ..self }
    }
}

/// The severity of a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// The setup cannot work.
    Error,
    /// Messages are lost, failing or stuck until you act.
    Warning,
    /// Possibly intended, or only temporary.
    Note,
}

/// A problem that the doctor found.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub struct Finding {
    /// The kind of finding, such as `subscriptions-differ`.
    // With a plain `str`, serde would require input that lives forever.
    #[serde(deserialize_with = "kind_id")]
    pub id: &'static std::primitive::str,
    /// The severity.
    pub severity: Severity,
    /// The affected object, such as `group billing`.
    pub subject: String,
    /// The problem, in one sentence.
    pub detail: String,
    /// How to fix the problem.
    pub remedy: String,
    /// The command that explains this kind of finding.
    pub docs: String,
    /// The facts in machine-readable form; each kind has its own fields.
    pub evidence: Value,
}

/// Reads the `id` of a finding; a kind that only a newer server has becomes `unknown`.
fn kind_id<'de, D: Deserializer<'de>>(deserializer: D) -> Result<&'static str, D::Error> {
    let id = String::deserialize(deserializer)?;
    Ok(KINDS
        .iter()
        .map(|kind| kind.id)
        .chain(apache::kinds())
        .find(|known| *known == id)
        .unwrap_or("unknown"))
}

/// A finding whose sentences have stable codes.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Finding"))]
pub(crate) struct CodedFinding {
    #[serde(flatten)]
    pub(crate) finding: Finding,
    /// Identifies the sentence in `detail`; stable across releases. One `id` may have several.
    // The defaults let `rmq-lite doctor` read a running server of an earlier release.
    #[serde(default)]
    code: String,
    /// The values in `detail`.
    #[serde(default)]
    params: Map<String, Value>,
    /// `subject` with its code.
    #[serde(default)]
    subject_text: CodedText,
    /// `remedy` with its code.
    #[serde(default)]
    remedy_text: CodedText,
}

/// The result of a check: a [`Finding`] without the fields that come from its kind.
struct Symptom {
    subject: CodedText,
    detail: CodedText,
    remedy: CodedText,
    evidence: Value,
}

/// What is kept for the doctor alone. All locks are leaves.
#[derive(Default)]
pub(super) struct Records {
    connections: connections::Records,
    past_delays: past_delays::Records,
    settings: settings::Records,
    standstill: standstill::Records,
    logged: Mutex<Logged>,
}

impl Records {
    /// Forgets everything.
    pub(super) fn clear(&self) {
        self.connections.clear();
        self.past_delays.clear();
        self.settings.clear();
        self.standstill.clear();
        *self.logged.lock() = Logged::default();
    }
}

/// Which findings the log has, by kind and subject.
#[derive(Default)]
struct Logged {
    done: HashSet<(&'static str, String)>,
    /// Those that housekeeping has found at its last look, and not before.
    new: HashSet<(&'static str, String)>,
}

/// One look at a broker. What several searches need is found once.
struct Look<'a> {
    broker: &'a Broker,
    /// Whether the clients have ended, so that none of them will go on with what is open.
    is_over: bool,
    /// How long a group may be at one message.
    patience: Duration,
    /// The consumer groups that are checked, sorted.
    groups: Vec<String>,
    /// The topics of a [`Focus`]; `None` if all are checked.
    focus: Option<BTreeSet<String>>,
    /// The topic that a failed assertion names.
    asserted_topic: Option<&'a str>,
    /// The groups that made an assertion fail. Their findings come first in each kind, so that its limit does not cut them.
    failing: HashSet<&'a str>,
    /// Whether transactions of any topic matter despite a focus, as for an `idle` that names only a group.
    has_all_transactions: bool,
    online: OnceCell<BTreeMap<String, ConsumerGroup>>,
    topics: OnceCell<Vec<topics::Use>>,
    latest: OnceCell<Vec<topics::Latest>>,
    unmatched: OnceCell<Vec<filters::Unmatched>>,
    stuck: OnceCell<Vec<stuck::Stuck>>,
    rejections: OnceCell<Vec<Rejection>>,
    access: OnceCell<Vec<rmq_lite_acl::findings::Finding>>,
    /// The kinds of things of which only a part was checked.
    skipped: RefCell<BTreeSet<Skipped>>,
}

impl Broker {
    /// Returns what is wrong with the way in which clients use this broker, the worst first. Logs what is new. Reads the store,
    /// and may wait for it. A group stands still when it has been at one message for longer than `patience`, usually
    /// [`PATIENCE`]; housekeeping notes where the groups are, and so does whoever asks with less.
    pub fn findings(&self, patience: Duration) -> Vec<Finding> {
        self.coded_findings(patience).into_iter().map(|coded| coded.finding).collect()
    }

    /// As [`Broker::findings`], with codes.
    pub(crate) fn coded_findings(&self, patience: Duration) -> Vec<CodedFinding> {
        if patience < PATIENCE {
            self.note_standstill();
        } else {
            self.note_standstill_if_old();
        }
        let mut found = Look { patience, ..Look::at_all(self) }.examine(|_| true, &|_| true);
        self.log_once(&found, |_| true);
        found.extend(self.convenience_findings(true));
        found
    }

    /// Returns the relevant findings about an assertion's topic and group, without conveniences; `None` stands for any.
    pub(super) fn findings_about(
        &self,
        topic: Option<&str>,
        group: Option<&str>,
        failing: &[&str],
        is_relevant: &dyn Fn(&CodedFinding) -> bool,
    ) -> Vec<CodedFinding> {
        self.note_standstill_if_old();
        let look = match Focus::new(self, topic, group) {
            Some(Focus { topics, groups }) => Look {
                focus: Some(topics),
                asserted_topic: topic,
                has_all_transactions: topic.is_none(),
                ..Look::new(self, groups)
            },
            None => Look::at_all(self),
        };
        let found =
            Look { failing: failing.iter().copied().collect(), ..look }.examine(|_| true, is_relevant);
        self.log_once(&found, |_| true);
        found
    }

    /// Forgets what was kept for findings. The script of `--provision` still covers the time before.
    pub(super) fn clear_findings(&self) {
        self.doctor.clear();
        self.first_use.clear();
        self.rejected_reads.clear();
        self.offset_overflows.clear();
        self.unsupported.reset();
        self.conveniences.uses.reset();
    }

    /// Returns the same for clients that have just ended, as those of a command whose tests have failed: what is open now
    /// stays so, and groups are looked at as they were before. Conveniences are left out, because they explain no failure.
    pub fn findings_at_the_end(&self) -> Vec<Finding> {
        recent::findings_at_the_end(self)
    }

    /// Notes which groups stand still, and logs what has been wrong for two looks in a row: one alone may see members amid a
    /// change. Housekeeping calls this; it does nothing while very many groups are online.
    pub(super) fn look_after_clients(&self) {
        let mut online = self.consumers.names();
        if self.is_slave() || online.len() > ONLINE_MAX {
            return;
        }
        online.sort_unstable();
        self.note_standstill();
        let found = Look::new(self, online).examine(|kind| kind.is_in_memory, &|_| true);
        let now: HashSet<_> =
            found.iter().map(|CodedFinding { finding, .. }| (finding.id, finding.subject.clone())).collect();
        let before = {
            let mut logged = self.doctor.logged.lock();
            std::mem::replace(&mut logged.new, now)
        };
        self.log_once(&found, |key| before.contains(key));
    }

    /// Logs the findings that are meant and not in the log yet.
    fn log_once(&self, found: &[CodedFinding], is_meant: impl Fn(&(&'static str, String)) -> bool) {
        let mut logged = self.doctor.logged.lock();
        for CodedFinding { finding, .. } in found {
            let key = (finding.id, finding.subject.clone());
            let is_logged = finding.id == "request-unsupported"
                || KINDS.iter().any(|kind| kind.id == finding.id && kind.look.is_none());
            if is_logged || !is_meant(&key) || logged.done.len() >= LOGGED_MAX || !logged.done.insert(key) {
                continue;
            }
            let Finding { id, detail, remedy, docs, .. } = finding;
            if finding.severity == Severity::Note {
                tracing::info!(id, docs, "{detail}; {remedy}");
            } else {
                tracing::warn!(id, docs, "{detail}; {remedy}");
            }
        }
    }
}

impl<'a> Look<'a> {
    /// Prepares to check all topics, and those of the sorted `groups` that belong to applications.
    fn new(broker: &'a Broker, mut groups: Vec<String>) -> Self {
        groups.retain(|group| !is_system_group(group));
        Self {
            broker,
            is_over: false,
            patience: PATIENCE,
            groups,
            focus: None,
            asserted_topic: None,
            failing: HashSet::new(),
            has_all_transactions: false,
            online: OnceCell::new(),
            topics: OnceCell::new(),
            latest: OnceCell::new(),
            unmatched: OnceCell::new(),
            stuck: OnceCell::new(),
            rejections: OnceCell::new(),
            access: OnceCell::new(),
            skipped: RefCell::default(),
        }
    }

    fn at_all(broker: &'a Broker) -> Self {
        Self::new(broker, broker.sorted_group_names())
    }

    /// Returns the relevant findings of the wanted kinds.
    fn examine(
        &self,
        wanted: fn(&Kind) -> bool,
        is_relevant: &dyn Fn(&CodedFinding) -> bool,
    ) -> Vec<CodedFinding> {
        let of_kind = |kind: &'static Kind| {
            let mut found = kind.look.map_or_else(|| access::symptoms(self, kind), |search| search(self));
            if !self.failing.is_empty() {
                found.sort_by_cached_key(|it| {
                    it.evidence["group"].as_str().is_none_or(|group| !self.failing.contains(group))
                });
            }
            let found = found.into_iter().map(move |symptom| kind.finding(symptom.shortened()));
            let found: Vec<_> = found.filter(|finding| is_relevant(finding)).take(OF_A_KIND_MAX).collect();
            // Denials have a note of their own.
            if found.len() == OF_A_KIND_MAX && kind.look.is_some() {
                self.skip(Skipped::Findings);
            }
            found
        };
        KINDS.iter().filter(|kind| wanted(kind)).flat_map(of_kind).collect()
    }

    /// Says whether findings about a group and a topic can matter. A check that does not start from [`Look::groups`] asks this
    /// before it applies a limit.
    fn concerns(&self, group: &str, topic: &str) -> bool {
        self.concerns_group(group) || self.focus.as_ref().is_some_and(|topics| topics.contains(topic))
    }

    fn concerns_group(&self, group: &str) -> bool {
        self.focus.is_none() || self.groups.binary_search_by(|known| known.as_str().cmp(group)).is_ok()
    }

    /// Returns a group that is online; after the end of the clients as it was before.
    fn group(&self, group: &str) -> Option<&ConsumerGroup> {
        let (consumers, now_ms) = (&self.broker.consumers, self.broker.clock.liveness_ms());
        let read = |name: &String| {
            let group = if self.is_over { consumers.lately(name, now_ms) } else { consumers.group(name) };
            Some((name.clone(), group?))
        };
        self.online.get_or_init(|| self.groups.iter().filter_map(read).collect_tree()).get(group)
    }

    /// Looks at each of these groups; they are those of [`Look::group`].
    fn in_groups(&self, look: impl Fn(&str, &ConsumerGroup) -> Option<Symptom>) -> Vec<Symptom> {
        let each = |group: &String| look(group, self.group(group)?);
        self.groups.iter().filter_map(each).collect()
    }

    /// Says whether a group has no member that could go on with its messages.
    fn is_left(&self, group: &str) -> bool {
        self.is_over || self.broker.consumers.with_group(group, |_| ()).is_none()
    }

    /// Returns the topics of applications, without those of retries and dead letters.
    fn own_topics(&self) -> impl Iterator<Item = Arc<TopicConfig>> {
        let is_own = move |config: &&Arc<TopicConfig>| self.is_own(&config.topic_name);
        let own: Vec<_> = match &self.focus {
            Some(topics) => topics
                .iter()
                .filter_map(|topic| self.broker.topics.get(topic))
                .filter(|config| is_own(&config))
                .collect(),
            None => {
                self.broker.topics.sorted().configs().filter(is_own).take(TOPICS_MAX + 1).cloned().collect()
            }
        };
        if own.len() > TOPICS_MAX {
            self.skip(Skipped::Topics);
        }
        own.into_iter().take(TOPICS_MAX)
    }

    /// Notes that a limit has kept some of these things from being checked.
    fn skip(&self, things: Skipped) {
        self.skipped.borrow_mut().insert(things);
    }

    fn is_own(&self, topic: &str) -> bool {
        !self.broker.topics.is_system(topic)
            && !topic.starts_with(RETRY_PREFIX)
            && !topic.starts_with(DLQ_PREFIX)
    }

    /// Returns the entries of a topic's latest messages: at most `max`, as many from each queue.
    fn latest(&self, config: &TopicConfig, max: usize) -> Vec<QueueEntry> {
        self.latest_by_queue(config, max).flatten().collect()
    }

    fn latest_by_queue(&self, config: &TopicConfig, max: usize) -> impl Iterator<Item = Vec<QueueEntry>> {
        let topic = &config.topic_name;
        let each = (max / queue_ids(config).len().max(1)).max(1) as i64;
        let of_queue = move |(queue_id, QueueBounds { min: begin, max: end, .. })| {
            let from = begin.max(end - each);
            self.broker.store.queue_entries(topic, queue_id, QueueOffset(from), (end - from) as usize)
        };
        (0..).zip(self.broker.topic_bounds(config)).map(of_queue)
    }

    /// Returns the record of a message.
    fn record(&self, entry: &QueueEntry) -> Option<Bytes> {
        self.broker.store.read_record(entry.physical_offset).ok().flatten()
    }
}

/// Joins a few texts as a sentence does: `a, b and 3 more`.
fn listed<T: Param + Display>(items: &[T]) -> CodedText {
    match items {
        [] => CodedText::default(),
        [first] => coded!("list-of-one", "{first}", first),
        [first, second] => coded!("list-of-two", "{first} and {second}", first, second),
        [first, second, third] => {
            coded!("list-of-three", "{first}, {second} and {third}", first, second, third)
        }
        [first, second, third, rest @ ..] => {
            coded!(
                "list-of-more",
                "{first}, {second}, {third} and {more} more",
                first,
                second,
                third,
                more = rest.len()
            )
        }
    }
}

/// As [`listed`], for names that users chose: each is quoted.
fn listed_names(names: &[String]) -> CodedText {
    listed(&names.iter().map(|name| coded!("list-item-name", "\"{name}\"", name)).collect::<Vec<_>>())
}

/// Names queues: `queues 0, 1 and 2 of topic "orders"`.
fn queues_of(topic: &str, queue_ids: &[i32]) -> CodedText {
    match queue_ids {
        [queue_id] => coded!("queue-of-topic", "queue {queue_id} of topic \"{topic}\"", queue_id, topic),
        _ => coded!(
            "queues-of-topic",
            "queues {queue_ids} of topic \"{topic}\"",
            queue_ids = listed(queue_ids),
            topic
        ),
    }
}
