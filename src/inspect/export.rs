//! Messages, topics, groups and progress of a store as one portable file.
//!
//! The file is UTF-8, one JSON object a line, each with its `kind`:
//!
//! | kind | members |
//! |---|---|
//! | `rmq-lite-export` | first line: `version` (2), `exportedMs`, `root` |
//! | `clock` | `aheadMs`: how far the server's clock was ahead of the machine's |
//! | `topic` | `config`: a TopicConfig as in topics.json |
//! | `group` | `config`: a SubscriptionGroupConfig as in subscriptionGroup.json |
//! | `offset` | `topic`, `group`, `queueId`, `offset`: the next message that the group wants; the `topic` of a lite topic is `%LMQ%$parent$name` |
//! | `unacknowledged` | `topic`, `group`, `queueId`, `offsets`: messages before that offset which the group has popped and not acknowledged |
//! | `requestMode` | `topic`, `consumerGroup`, `mode` (`POP` or `PULL`), `popShareQueueNum` |
//! | `forbidden` | `group`, `topic`: the group may not read the topic |
//! | `user` | `name`, `type`, `enabled`, `policies`; `password` only on request |
//! | `message` | `topic`, `queueId`, `queueOffset`, `flag`, `sysFlag`, `bornTimestamp`, `bornHost`, `storeTimestamp`, `reconsumeTimes`, `properties` (pairs of name and value in order), `text` or `body` (base64, as stored); `deliverMs` if it waits for that time, `half` if it waits for its producer's decision |
//! | `end` | last line: `messages`, `topics`, `groups`, `offsets`: how many there were |
//!
//! Messages come in log order, and only those that a consumer would see: not of deleted topics, not compacted away, not halves
//! of transactions. The system's own topics, where messages wait for a time or an outcome, are left out and counted; only a
//! running server exports what waits ([`super::seed`]). It also takes a file that a person has written, in which first and last
//! line and most members may be missing.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rmq_lite_protocol::lite::split_lmq_name;
use serde::{Deserialize, Serialize};

use self::obsolete::Obsolete;
use super::users::UserLine;
use crate::broker::access::read_stored;
use crate::broker::name::is_system_topic;
use crate::broker::offset::REVIVE_GROUP;
use crate::broker::persist;
use crate::broker::snapshot::{PopLedger, REVIVE_TOPIC_PREFIX, Unacknowledged, destination};
use crate::collect::CollectTree as _;
use crate::store::StoreOptions;
use crate::store::offline::{DeletedTopics, LogPiece, LogReader, QueueTable, entry_of, list};
use crate::wire::body::group::{SubscriptionGroupConfig, SubscriptionGroupWrapper};
use crate::wire::body::offset::ConsumerOffsetSerializeWrapper;
use crate::wire::body::pop::SetMessageRequestModeRequestBody;
use crate::wire::body::topic::{TopicConfig, TopicConfigSerializeWrapper};
use crate::wire::message::{self, MessageRecord, property_name};

mod obsolete;

/// The version of the file that is written, and the newest that is read.
pub(crate) const VERSION: u32 = 2;

/// A line of an export. `docs/files.md` describes each kind.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "ExportLine"))]
#[serde(tag = "kind", rename_all = "camelCase", rename_all_fields = "camelCase", deny_unknown_fields)]
pub(crate) enum Line {
    #[serde(rename = "rmq-lite-export")]
    Begin {
        version: u32,
        exported_ms: i64,
        root: String,
    },
    Clock {
        ahead_ms: i64,
    },
    Topic {
        /// Apache's `TopicConfig`, as in `topics.json`.
        #[cfg_attr(test, schemars(with = "serde_json::Map<String, serde_json::Value>"))]
        config: TopicConfig,
    },
    Group {
        /// Apache's `SubscriptionGroupConfig`, as in `subscriptionGroup.json`.
        #[cfg_attr(test, schemars(with = "serde_json::Map<String, serde_json::Value>"))]
        config: SubscriptionGroupConfig,
    },
    Offset {
        topic: String,
        group: String,
        queue_id: i32,
        offset: i64,
    },
    Unacknowledged(Unacknowledged),
    RequestMode(#[cfg_attr(test, schemars(with = "RequestModeSchema"))] SetMessageRequestModeRequestBody),
    Forbidden {
        group: String,
        topic: String,
    },
    User(#[cfg_attr(test, schemars(with = "UserSchema"))] UserLine),
    Message(MessageLine),
    End {
        messages: u64,
        topics: u64,
        groups: u64,
        offsets: u64,
    },
}

/// Whether a group consumes a topic in PULL or POP mode.
#[cfg(test)]
#[derive(schemars::JsonSchema)]
#[schemars(inline, rename_all = "camelCase")]
#[allow(dead_code)]
struct RequestModeSchema {
    consumer_group: String,
    #[schemars(extend("enum" = ["PULL", "POP"]))]
    mode: String,
    pop_share_queue_num: i32,
    topic: String,
}

/// A user with its policies.
#[cfg(test)]
#[derive(schemars::JsonSchema)]
#[schemars(inline)]
#[allow(dead_code)]
struct UserSchema {
    name: String,
    /// Only in an export with `secrets=true`.
    password: Option<String>,
    #[schemars(rename = "type", extend("enum" = ["Normal", "Super"]))]
    user_type: String,
    enabled: bool,
    /// As in an ACL file; absent if there are none.
    policies: Option<Vec<serde_json::Map<String, serde_json::Value>>>,
}

/// A message in an export.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(crate) struct MessageLine {
    pub(crate) topic: String,
    pub(crate) queue_id: Option<i32>,
    pub(crate) queue_offset: Option<i64>,
    pub(crate) flag: i32,
    pub(crate) sys_flag: i32,
    pub(crate) born_timestamp: i64,
    pub(crate) born_host: String,
    pub(crate) store_timestamp: i64,
    pub(crate) reconsume_times: i32,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) deliver_ms: Option<i64>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) half: bool,
    pub(crate) properties: Vec<(String, String)>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) text: Option<String>,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) body: String,
}

impl MessageLine {
    /// Makes the line of a stored message with these properties.
    pub(crate) fn of(record: &MessageRecord<'_>, properties: &str) -> Self {
        let is_plain = |c: char| !c.is_control() || c.is_ascii_whitespace();
        let text = std::str::from_utf8(record.body).ok().filter(|text| text.chars().all(is_plain));
        let pairs = message::properties(properties);
        Self {
            topic: record.topic.to_owned(),
            queue_id: Some(record.queue_id),
            queue_offset: Some(record.queue_offset),
            flag: record.flag,
            sys_flag: record.sys_flag,
            born_timestamp: record.born_timestamp,
            born_host: record.born_host.to_string(),
            store_timestamp: record.store_timestamp,
            reconsume_times: record.reconsume_times,
            deliver_ms: None,
            half: false,
            properties: pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
            text: text.map(str::to_owned),
            body: if text.is_some() { String::new() } else { STANDARD.encode(record.body) },
        }
    }
}

/// How much was written, and how much left out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Exported {
    pub(crate) messages: u64,
    pub(crate) topics: u64,
    pub(crate) groups: u64,
    pub(crate) offsets: u64,
    pub(crate) users: u64,
    /// Messages in topics of the system.
    pub(crate) system: u64,
    /// Messages of deleted topics, compacted away, or with properties that are not text.
    pub(crate) passed_over: u64,
    /// Bytes of the log that are no messages.
    pub(crate) bad_bytes: i64,
}

/// Writes a store's content as lines; with `only`, nothing but these topics and their offsets.
pub(crate) fn export(
    options: &StoreOptions,
    only: &[String],
    with_passwords: bool,
    out: &mut impl Write,
    now_ms: i64,
    listener: super::Listener<'_>,
) -> anyhow::Result<Exported> {
    let is_wanted = |topic: &str| {
        if only.is_empty() { !is_system_topic(topic) } else { only.iter().any(|wanted| wanted == topic) }
    };
    let config = options.root.join("config");
    let mut done = Exported::default();
    let root = options.root.display().to_string();
    put_line(out, &Line::Begin { version: VERSION, exported_ms: now_ms, root })?;
    let topics: TopicConfigSerializeWrapper = persist::load(&config.join("topics.json"))?.unwrap_or_default();
    let known: BTreeSet<_> = topics.topic_config_table.keys().cloned().collect_tree();
    for (name, config) in topics.topic_config_table {
        if is_wanted(&name) {
            put_line(out, &Line::Topic { config })?;
            done.topics += 1;
        }
    }
    if only.is_empty() {
        let groups: SubscriptionGroupWrapper =
            persist::load(&config.join("subscriptionGroup.json"))?.unwrap_or_default();
        for config in groups.subscription_group_table.into_values() {
            put_line(out, &Line::Group { config })?;
            done.groups += 1;
        }
        for user in read_stored(&config)?.values() {
            put_line(out, &Line::User(UserLine::of(user, with_passwords)))?;
            done.users += 1;
        }
    }
    let offsets: ConsumerOffsetSerializeWrapper =
        persist::load(&config.join("consumerOffset.json"))?.unwrap_or_default();
    for (key, queues) in &offsets.offset_table {
        let Some((topic, group)) = key.split_once('@') else { continue };
        for (&queue_id, &offset) in queues {
            if is_wanted(split_lmq_name(topic).map_or(topic, |(parent, _)| parent)) {
                let (topic, group) = (topic.to_owned(), group.to_owned());
                put_line(out, &Line::Offset { topic, group, queue_id, offset })?;
                done.offsets += 1;
            }
        }
    }
    let mut pops = Pops { ledger: PopLedger::default(), offsets: &offsets.offset_table };
    messages(options, &known, &is_wanted, out, &mut done, &mut pops, listener)?;
    for queue in pops.ledger.finish().into_iter().filter(|queue| is_wanted(&queue.topic)) {
        put_line(out, &Line::Unacknowledged(queue))?;
    }
    let Exported { messages, topics, groups, offsets, .. } = done;
    put_line(out, &Line::End { messages, topics, groups, offsets })?;
    Ok(done)
}

/// The POP check points and acknowledgements of a whole log.
struct Pops<'a> {
    ledger: PopLedger,
    /// The content of `consumerOffset.json`, which says how far the revive log is settled.
    offsets: &'a BTreeMap<String, BTreeMap<i32, i64>>,
}

impl Pops<'_> {
    fn add(&mut self, record: &MessageRecord<'_>) {
        let is_logged = record.topic.starts_with(REVIVE_TOPIC_PREFIX);
        let settled = || {
            let queues = self.offsets.get(&format!("{}@{REVIVE_GROUP}", record.topic))?;
            queues.get(&record.queue_id).copied()
        };
        if is_logged && settled().is_some_and(|settled| record.queue_offset <= settled) {
            self.ledger.settle(record);
        } else if !is_logged || record.property(property_name::TIMER_OUT_MS).is_none() {
            // Otherwise its timer message was added already.
            self.ledger.add(record);
        }
    }
}

fn messages(
    options: &StoreOptions,
    known: &BTreeSet<String>,
    is_wanted: &dyn Fn(&str) -> bool,
    out: &mut impl Write,
    done: &mut Exported,
    pops: &mut Pops<'_>,
    listener: super::Listener<'_>,
) -> anyhow::Result<()> {
    let mut queues = QueueTable::load(&options.consume_queue_dir)?.queues;
    let deleted = DeletedTopics::load(options);
    let mut obsolete = Obsolete::new(pops.offsets);
    if obsolete.is_possible(options) {
        read_log(options, "reading", listener, &mut |record| {
            obsolete.add(record, &deleted);
            Ok(())
        })?;
    }
    let will_rebuild = crate::store::offline::is_rebuilding(&options.abort_file);
    let mut export_record = |record: &MessageRecord<'_>| {
        let Some(entry) = entry_of(record, &options.message_delay_level_ms) else { return Ok(()) };
        if destination(record).starts_with(REVIVE_TOPIC_PREFIX) && record.physical_offset >= deleted.cleared()
        {
            pops.add(record);
        }
        if !is_wanted(record.topic) {
            done.system += u64::from(is_system_topic(record.topic));
            return Ok(());
        }
        let visible = match queues.get_mut(&(record.topic.to_owned(), record.queue_id)) {
            Some(queue) => queue
                .entry(record.queue_offset)?
                // A missing entry is made by the next start.
                .is_none_or(|there| there.is_unused() || there.physical_offset == entry.physical_offset),
            None => will_rebuild || known.contains(record.topic),
        };
        let visible = visible
            && record.physical_offset >= deleted.end_of(record.topic)
            && !obsolete.is_compacted_away(record);
        let Some(properties) = record.properties_str().ok().filter(|_| visible) else {
            done.passed_over += 1;
            return Ok(());
        };
        let unlisted = obsolete.without_deleted_lmqs(record);
        put_line(out, &Line::Message(MessageLine::of(record, unlisted.as_deref().unwrap_or(properties))))?;
        done.messages += 1;
        Ok(())
    };
    done.bad_bytes = read_log(options, "exporting", listener, &mut export_record)?;
    Ok(())
}

/// Passes every record of the log to `each`; returns the number of bytes that are no messages.
fn read_log(
    options: &StoreOptions,
    activity: &'static str,
    listener: super::Listener<'_>,
    each: &mut dyn FnMut(&MessageRecord<'_>) -> anyhow::Result<()>,
) -> anyhow::Result<i64> {
    let mut reader = LogReader::new(list(&options.commit_log_dir)?.files, true);
    let Some(mut at) = reader.files().first().map(|file| file.offset) else { return Ok(0) };
    let (mut bad_bytes, mut zeros, first, all_bytes) = (0, 0, at, reader.written_bytes());
    loop {
        match reader.piece(at)? {
            Some(LogPiece::Message(record)) => {
                // Zeros before a message are a hole; zeros at the end of the log are unused space.
                bad_bytes += std::mem::take(&mut zeros);
                at += i64::from(record.total_size);
                listener(activity, at.abs_diff(first), all_bytes);
                each(&record)?;
            }
            Some(LogPiece::Blank { end }) => at = end,
            Some(LogPiece::Zeros { end }) => {
                zeros += end - at;
                at = end;
            }
            Some(LogPiece::Damaged { end, .. }) => {
                bad_bytes += end - at;
                at = end;
            }
            None => {
                let next = reader.files().iter().map(|file| file.offset).find(|&offset| offset > at);
                let Some(next) = next else { return Ok(bad_bytes) };
                at = next;
            }
        }
    }
}

/// Writes one line.
pub(crate) fn put_line(out: &mut impl Write, line: &Line) -> anyhow::Result<()> {
    serde_json::to_writer(&mut *out, line)?;
    Ok(out.write_all(b"\n")?)
}
