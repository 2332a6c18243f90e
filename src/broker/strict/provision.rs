//! Turns the uses of conveniences into the mqadmin commands that a production cluster needs, and those into a script.

use std::collections::HashMap;
use std::fmt::Write as _;

use rmq_lite_text::CodedText;

use super::table::{Convenience, Facts, Remedy, Report, Subject};
use super::uses::{USES_MAX, Use};
use crate::broker::Broker;
use crate::config::keys::BrokerKeys;
use crate::escape::shell_word;
use crate::wire::body::group::SubscriptionGroupConfig;

const TYPE_ATTRIBUTE: &str = "message.type";
const MIXED: &str = "MIXED";
/// Queues of a topic of which nothing is known any more.
const USUAL_QUEUES: i32 = 4;

/// The uses of one broker, with everything that they say about each topic and group.
pub(crate) struct Plan<'a> {
    broker: &'a Broker,
    cluster: String,
    uses: &'a [Use],
    topics: HashMap<&'a str, TopicNeeds<'a>>,
    groups: HashMap<&'a str, GroupNeeds<'a>>,
}

#[derive(Default)]
struct TopicNeeds<'a> {
    queues: Option<i32>,
    /// The types of its messages.
    types: Vec<&'a str>,
}

#[derive(Default)]
struct GroupNeeds<'a> {
    is_orderly: bool,
    parent: Option<&'a str>,
}

impl<'a> Plan<'a> {
    pub(crate) fn new(broker: &'a Broker, uses: &'a [Use]) -> Self {
        let (topics, groups) = (HashMap::new(), HashMap::new());
        let mut plan = Self { broker, cluster: broker.cluster(), uses, topics, groups };
        for Use { convenience, name, value, .. } in uses {
            match convenience {
                Convenience::TopicOnFirstUse
                | Convenience::DlqOnFirstUse
                | Convenience::TopicAutoCreation => {
                    plan.topics.entry(name).or_default().queues = value.parse().ok();
                }
                Convenience::AnyMessageType => plan.add_type(name, value),
                Convenience::PriorityOnUntypedTopic => plan.add_type(name, "PRIORITY"),
                Convenience::FifoWithoutOrderlyGroup => {
                    plan.groups.entry(name).or_default().is_orderly = true;
                }
                Convenience::LiteGroupBinding => {
                    plan.groups.insert(name, GroupNeeds { is_orderly: true, parent: Some(value) });
                    plan.add_type(value, "LITE");
                }
                _ => {}
            }
        }
        plan
    }

    fn add_type(&mut self, topic: &'a str, kind: &'a str) {
        let types = &mut self.topics.entry(topic).or_default().types;
        if !types.contains(&kind) {
            types.push(kind);
        }
    }

    /// Returns the uses that are worth a sentence, each with the way to report it.
    pub(crate) fn reported(&self) -> impl Iterator<Item = (&'a Use, &'static Report)> + use<'a> {
        // A normal message is recorded only to find topics that need the type MIXED.
        let is_normal = |it: &Use| it.convenience == Convenience::AnyMessageType && it.value == "NORMAL";
        let uses = self.uses.iter().filter(move |it| !is_normal(it));
        uses.filter_map(|it| Some((it, it.convenience.row().report.as_ref()?)))
    }

    /// Says whether an administrator has by now set up here what a use lacked.
    pub(crate) fn is_settled(&self, used: &Use) -> bool {
        let declared = || self.declared_type(&used.name);
        match used.convenience {
            Convenience::AnyMessageType => declared()
                .is_some_and(|kind| kind == used.value || kind == MIXED && !is_exclusive(&used.value)),
            Convenience::PriorityOnUntypedTopic => declared().is_some(),
            Convenience::FifoWithoutOrderlyGroup => {
                self.broker.group_config_or_default(&used.name).consume_message_orderly
            }
            other => !self.broker.conveniences.reports(other),
        }
    }

    fn declared_type(&self, topic: &str) -> Option<String> {
        self.broker.topics.get(topic)?.attributes.get(TYPE_ATTRIBUTE).cloned()
    }

    fn types(&self, topic: &str) -> &[&'a str] {
        self.topics.get(topic).map_or(&[], |needs| &needs.types)
    }

    /// Returns the detail and the remedy of a use.
    pub(crate) fn sentences(&self, used: &Use, report: &Report) -> (CodedText, CodedText) {
        let facts = Facts {
            name: &used.name,
            value: &used.value,
            cluster: &self.cluster,
            command: &self.commands(used, report).join(" && "),
            is_mixed: self.types(&used.name).len() > 1,
        };
        let remedy = match report.remedy {
            Remedy::Command(sentence) | Remedy::Keys(sentence) => sentence(&facts),
            Remedy::Advice(sentence) => sentence(),
        };
        ((report.detail)(&facts), remedy)
    }

    /// Returns the commands that make a use work on Apache.
    pub(crate) fn commands(&self, used: &Use, report: &Report) -> Vec<String> {
        match (report.remedy, report.subject) {
            (Remedy::Advice(_), _) => Vec::new(),
            (Remedy::Command(_), Subject::Topic) => self.create_topic(&used.name),
            (Remedy::Command(_), _) if used.convenience == Convenience::LiteGroupBinding => {
                [self.create_topic(&used.value), vec![self.create_group(&used.name)]].concat()
            }
            (Remedy::Command(_), _) => vec![self.create_group(&used.name)],
            (Remedy::Keys(_), _) => {
                used.convenience.row().keys.iter().map(|(key, value)| self.set_key(key, value)).collect()
            }
        }
    }

    fn set_key(&self, key: &str, value: &str) -> String {
        format!("mqadmin updateBrokerConfig -c {} -k {key} -v {value}", shell_word(&self.cluster))
    }

    fn create_topic(&self, topic: &str) -> Vec<String> {
        let recorded = self.topics.get(topic).and_then(|needs| needs.queues).unwrap_or(USUAL_QUEUES);
        let (read, write) = (self.broker.topics.get(topic))
            .map_or((recorded, recorded), |config| (config.read_queue_nums, config.write_queue_nums));
        let (cluster, name) = (shell_word(&self.cluster), shell_word(topic));
        let mut command = format!("mqadmin updateTopic -c {cluster} -t {name} -r {read} -w {write}");
        let kind = self.declared_type(topic).or_else(|| match self.types(topic) {
            [] | ["NORMAL"] => None,
            [only] => Some((*only).to_owned()),
            _ => Some(MIXED.to_owned()),
        });
        if let Some(kind) = &kind {
            let _ = write!(command, " -a +{TYPE_ATTRIBUTE}={}", shell_word(kind));
        }
        let key = (kind.as_deref() == Some(MIXED)).then(|| self.set_key("enableMixedMessageType", "true"));
        key.into_iter().chain([command]).collect()
    }

    /// The command replaces a group's whole configuration, so it repeats what differs from mqadmin's defaults.
    fn create_group(&self, group: &str) -> String {
        let (config, usual) =
            (self.broker.group_config_or_default(group), SubscriptionGroupConfig::default());
        let needs = self.groups.get(group);
        let mut command =
            format!("mqadmin updateSubGroup -c {} -g {}", shell_word(&self.cluster), shell_word(group));
        if config.consume_broadcast_enable {
            command.push_str(" -d true");
        }
        if config.consume_message_orderly || needs.is_some_and(|needs| needs.is_orderly) {
            command.push_str(" -o true");
        }
        for (flag, value, usual) in [
            ('r', config.retry_max_times, usual.retry_max_times),
            ('q', config.retry_queue_nums, usual.retry_queue_nums),
        ] {
            if value != usual {
                let _ = write!(command, " -{flag} {value}");
            }
        }
        if let Some(parent) = needs.and_then(|needs| needs.parent) {
            let _ = write!(command, " --attributes +lite.bind.topic={}", shell_word(parent));
        }
        command
    }

    /// Returns a shell script with every command once, and comments for what mqadmin cannot do.
    pub(crate) fn script(&self) -> String {
        // Keys come first because a MIXED topic needs one, and a parent topic comes before its groups.
        let mut sections: [(&str, &str, Vec<String>); 4] = [
            ("Broker configuration", "mqadmin updateBrokerConfig ", Vec::new()),
            ("Topics", "mqadmin updateTopic ", Vec::new()),
            ("Consumer groups", "mqadmin updateSubGroup ", Vec::new()),
            ("Steps without an mqadmin command", "#", Vec::new()),
        ];
        let mut seen = std::collections::HashSet::new();
        for line in self.reported().flat_map(|(used, report)| self.lines(used, report)) {
            if let Some((.., lines)) = sections.iter_mut().find(|(_, start, _)| line.starts_with(start))
                && seen.insert(line.clone())
            {
                lines.push(line);
            }
        }
        let mut script = String::from(
            "#!/bin/sh\n# Sets up an Apache RocketMQ cluster for the clients that this rmq-lite server has served.\n\
             # It omits topics and groups from before the broker's start, and those created with a command or the console.\n\
             # Review it, set NAMESRV_ADDR, and run it with mqadmin in PATH.\nset -e\n",
        );
        for (title, _, lines) in sections.iter().filter(|(.., lines)| !lines.is_empty()) {
            let _ = write!(script, "\n# {title}\n{}\n", lines.join("\n"));
        }
        if self.broker.conveniences.uses.is_incomplete() {
            let _ =
                writeln!(script, "\n# This script is incomplete: the server records only {USES_MAX} uses.");
        } else if seen.is_empty() {
            script.push_str("\n# The clients relied on no convenience.\n");
        }
        script
    }

    /// Returns the commands and comments for one use.
    fn lines(&self, used: &Use, report: &Report) -> Vec<String> {
        let mut lines = self.commands(used, report);
        if matches!(report.remedy, Remedy::Advice(_)) {
            let (detail, remedy) = self.sentences(used, report);
            lines.push(format!("# - {detail}: {remedy}"));
        }
        if matches!(report.remedy, Remedy::Keys(_)) {
            let keys = used.convenience.row().keys.iter().map(|(key, _)| *key);
            let needs_restart = |key: &&str| BrokerKeys::find(key).is_some_and(|key| !key.live);
            lines.extend(
                keys.filter(needs_restart).map(|key| format!("# - restart the brokers to apply {key}")),
            );
        }
        if used.convenience == Convenience::LiteGroupBinding {
            lines.push("# - run the proxy in cluster mode, which lite consumers need".to_owned());
        }
        let is_mixed =
            self.types(&used.name).len() > 1 || self.declared_type(&used.name).as_deref() == Some(MIXED);
        if used.convenience == Convenience::AnyMessageType && is_exclusive(&used.value) && is_mixed {
            let Use { name, value, .. } = used;
            lines.push(format!(
                "# - move the {value} messages of topic \"{name}\" to a topic of type {value}"
            ));
        }
        lines
    }
}

/// Says whether Apache's clients refuse to send this type of message to a MIXED topic.
fn is_exclusive(kind: &str) -> bool {
    matches!(kind, "LITE" | "PRIORITY")
}
