//! What a running broker holds as a readable file, and the way back: a server begins with it, or a test does.
//!
//! The lines are those of [`super::export`], which a person can also write. Both ways go through a [`Snapshot`], so that a file
//! has the same effect whenever it is read, and nothing of before is left.

use std::collections::{BTreeMap, HashMap};
use std::io::Write;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use anyhow::ensure;
use bytes::Bytes;
use rmq_lite_acl::{Users, user};
use rmq_lite_protocol::message_type::is_lmq;

use super::export::{Line, MessageLine, VERSION, put_line};
use super::import::{ADDRESS_FLAGS, Ready, SYS_FLAGS, legal_group, legal_lmq, legal_topic, ready};
use super::typed_seed;
use super::users::{self, Source, UserLine};
use crate::broker::group::GROUPS_MAX;
use crate::broker::name::{
    SCHEDULE_TOPIC, TIMER_TOPIC, TRANS_HALF_TOPIC, is_system_group, validate_group, validate_kept_topic,
};
use crate::broker::snapshot::{Snapshot, Unacknowledged, holds_topic};
use crate::broker::topic::{QUEUES_MAX, TOPICS_MAX, queue_ids};
use crate::clock::{TIME_MS_MAX, check_skew_ms};
use crate::wire::body::group::SubscriptionGroupConfig;
use crate::wire::body::pop::SetMessageRequestModeRequestBody;
use crate::wire::body::topic::TopicConfig;
use crate::wire::message::property_name::{
    DELAY, PGROUP, REAL_QID, REAL_TOPIC, TIMER_DELAY_MS, TIMER_DELAY_SEC, TIMER_DELIVER_MS, TIMER_OUT_MS,
    TRAN_MSG, UNIQ_KEY,
};
use crate::wire::message::{
    MessageRecord, NewRecord, PROPERTIES_BYTES_MAX, append_property, body_crc, property, remove_property,
};

/// Queues of a topic that only messages name.
const QUEUES: i32 = 4;
/// Most queues of all topics of a file together.
const ALL_QUEUES_MAX: i64 = 4_000_000;
/// Bytes of an export that are printed in one step; the last line of a step may be longer.
const CHUNK_BYTES: usize = 256 << 10;
/// Properties that say where a delayed or half message belongs, and how often it was checked.
const OF_WAITING: [&str; 4] = [REAL_QID, REAL_TOPIC, "TRANSACTION_CHECK_TIMES", "TRAN_PREPARED_QUEUE_OFFSET"];
/// Properties that `deliverMs` replaces.
const OF_TIMERS: [&str; 4] = [TIMER_DELAY_MS, TIMER_DELAY_SEC, TIMER_DELIVER_MS, TIMER_OUT_MS];

/// Writes a snapshot as lines, without passwords; `delay_level_ms` are the delays of the broker's levels.
pub(crate) fn print(snapshot: &Snapshot, delay_level_ms: &[u64], out: &mut impl Write) -> anyhow::Result<()> {
    Printer::default().write_all(snapshot, delay_level_ms, out)
}

/// Prints a snapshot in chunks, so that the whole text is never in memory.
#[derive(Default)]
pub(crate) struct Printer {
    /// The last line, once the tables are printed.
    end: Option<Line>,
    /// Index of the next record.
    next: usize,
    is_done: bool,
    with_passwords: bool,
}

impl Printer {
    pub(crate) fn new(with_passwords: bool) -> Self {
        Self { with_passwords, ..Self::default() }
    }

    /// Writes all lines.
    pub(crate) fn write_all(
        mut self,
        snapshot: &Snapshot,
        delay_level_ms: &[u64],
        out: &mut impl Write,
    ) -> anyhow::Result<()> {
        while !self.is_done() {
            out.write_all(&self.next_chunk(snapshot, delay_level_ms)?)?;
        }
        Ok(())
    }

    /// Says whether the last line is printed.
    pub(crate) fn is_done(&self) -> bool {
        self.is_done
    }

    /// Returns the next lines; every call takes the same arguments.
    pub(crate) fn next_chunk(
        &mut self,
        snapshot: &Snapshot,
        delay_level_ms: &[u64],
    ) -> anyhow::Result<Vec<u8>> {
        let mut out = Vec::new();
        if self.end.is_none() {
            self.end = Some(print_tables(snapshot, self.with_passwords, &mut out)?);
        }
        while let Some(bytes) = snapshot.records.get(self.next) {
            if out.len() >= CHUNK_BYTES {
                return Ok(out);
            }
            put_line(&mut out, &Line::Message(line_of(&MessageRecord::decode(bytes)?, delay_level_ms)))?;
            self.next += 1;
        }
        self.is_done = true;
        self.end.iter().try_for_each(|end| put_line(&mut out, end))?;
        Ok(out)
    }
}

/// Writes every line before the messages; returns the file's last line.
fn print_tables(snapshot: &Snapshot, with_passwords: bool, out: &mut impl Write) -> anyhow::Result<Line> {
    put_line(out, &Line::Begin { version: VERSION, exported_ms: snapshot.taken_ms, root: String::new() })?;
    if snapshot.skew_ms != 0 {
        put_line(out, &Line::Clock { ahead_ms: snapshot.skew_ms })?;
    }
    let (mut topics, mut groups, mut offsets) = (0, 0, 0);
    for config in &snapshot.topics {
        put_line(out, &Line::Topic { config: TopicConfig::clone(config) })?;
        topics += 1;
    }
    // Tables that another broker wrote may have names that no request could create here.
    let is_legal = |topic: &str, group: &str| validate_kept_topic(topic).and(validate_group(group)).is_ok();
    for config in &snapshot.groups {
        if !is_system_group(&config.group_name) && validate_group(&config.group_name).is_ok() {
            put_line(out, &Line::Group { config: (**config).clone() })?;
            groups += 1;
        }
    }
    for user in &snapshot.users {
        put_line(out, &Line::User(UserLine::of(user, with_passwords)))?;
    }
    for mode in snapshot.request_modes.iter().filter(|mode| is_legal(&mode.topic, &mode.consumer_group)) {
        put_line(out, &Line::RequestMode(mode.clone()))?;
    }
    for (group, topic) in snapshot.forbidden.iter().filter(|(group, topic)| is_legal(topic, group)) {
        put_line(out, &Line::Forbidden { group: group.clone(), topic: topic.clone() })?;
    }
    for (name, queues) in &snapshot.progress {
        let Some((topic, group)) =
            name.rsplit_once('@').filter(|(topic, group)| is_legal(topic, group) || is_lmq(topic))
        else {
            continue;
        };
        for (&queue_id, &offset) in queues {
            let (topic, group) = (topic.to_owned(), group.to_owned());
            put_line(out, &Line::Offset { topic, group, queue_id, offset })?;
            offsets += 1;
        }
    }
    for queue in snapshot.unacknowledged.iter().filter(|queue| is_legal(&queue.topic, &queue.group)) {
        put_line(out, &Line::Unacknowledged(queue.clone()))?;
    }
    Ok(Line::End { messages: snapshot.messages() as u64, topics, groups, offsets })
}

fn line_of(record: &MessageRecord<'_>, delay_level_ms: &[u64]) -> MessageLine {
    let properties = record.properties_str().unwrap_or_default();
    let mut line = MessageLine::of(record, properties);
    // A producer may set any bits; these are the ones with a meaning.
    line.sys_flag &= SYS_FLAGS | ADDRESS_FLAGS;
    let number = |name| property(properties, name).and_then(|text| text.parse::<i64>().ok());
    let deliver_ms = match record.topic {
        SCHEDULE_TOPIC => Some(level_due_ms(record.store_timestamp, record.queue_id, delay_level_ms)),
        TIMER_TOPIC => number(TIMER_OUT_MS).map(|out_ms| out_ms.saturating_add(1)),
        TRANS_HALF_TOPIC => None,
        _ => return line,
    };
    // A half message keeps its delay, which begins at the commit; a message in a delay level keeps that level.
    let is_dropped = |name: &str| {
        OF_WAITING.contains(&name)
            || record.topic != TRANS_HALF_TOPIC && OF_TIMERS.contains(&name)
            || record.topic == TIMER_TOPIC && name == DELAY
    };
    line.properties.retain(|(name, _)| !is_dropped(name));
    MessageLine {
        topic: record.property(REAL_TOPIC).unwrap_or_default().to_owned(),
        queue_id: number(REAL_QID).and_then(|queue_id| i32::try_from(queue_id).ok()),
        queue_offset: None,
        half: record.topic == TRANS_HALF_TOPIC,
        deliver_ms,
        ..line
    }
}

/// Returns when a message in this queue of the delay levels is due.
fn level_due_ms(stored_ms: i64, queue_id: i32, delay_level_ms: &[u64]) -> i64 {
    stored_ms.saturating_add_unsigned(delay_level_ms.get(queue_id as usize).copied().unwrap_or(0))
}

/// Reads a seed file in any form; returns its warnings, too. Errors name the line. `body_max` is the longest body in
/// bytes, and `now_ms` the time of a clock that was not advanced.
pub(crate) fn read(
    bytes: &[u8],
    source: Source<'_>,
    body_max: usize,
    delay_level_ms: &[u64],
    now_ms: i64,
) -> anyhow::Result<(Snapshot, Vec<String>)> {
    let mut seed = Seed::new(body_max, delay_level_ms, now_ms);
    let warnings = typed_seed::read(bytes, source, now_ms, &mut |it| seed.add(it.line, source))?;
    Ok((seed.snapshot()?, warnings))
}

/// Returns a random ID for a message that has none.
pub(super) fn new_message_id() -> String {
    format!("{:032X}", fastrand::u128(..))
}

/// What was read so far.
#[derive(Default)]
pub(super) struct Seed<'a> {
    now_ms: i64,
    body_max: usize,
    delay_level_ms: &'a [u64],
    skew_ms: i64,
    topics: BTreeMap<String, TopicConfig>,
    groups: BTreeMap<String, SubscriptionGroupConfig>,
    records: Vec<Bytes>,
    /// The least queue offset that the next message of each queue can have.
    next_offsets: HashMap<(String, i32), i64>,
    progress: BTreeMap<String, BTreeMap<i32, i64>>,
    unacknowledged: Vec<Unacknowledged>,
    request_modes: Vec<SetMessageRequestModeRequestBody>,
    forbidden: Vec<(String, String)>,
    users: Users,
    /// Whether the file is the output of `rmq-lite export`, and its last line has not come yet.
    awaits_end: bool,
}

impl<'a> Seed<'a> {
    pub(super) fn new(body_max: usize, delay_level_ms: &'a [u64], now_ms: i64) -> Self {
        Self { now_ms, body_max, delay_level_ms, ..Self::default() }
    }

    pub(super) fn add(&mut self, line: Line, source: Source<'_>) -> anyhow::Result<()> {
        // Not `legal_topic`: earlier releases exported the offsets of groups in the broker's own topics, too.
        let legal_pair = |topic: &str, group: &str| {
            validate_kept_topic(topic).map_err(anyhow::Error::msg).and_then(|()| legal_group(group))
        };
        match line {
            Line::Begin { version, root, .. } => {
                self.awaits_end |= root.starts_with("cluster:");
                ensure!(
                    version <= VERSION,
                    "the file has version {version}, but this rmq-lite supports version {VERSION}"
                );
            }
            Line::End { .. } => self.awaits_end = false,
            Line::Clock { ahead_ms } => {
                check_skew_ms(ahead_ms).map_err(anyhow::Error::msg)?;
                self.skew_ms = ahead_ms.max(0);
            }
            Line::Topic { config } => {
                legal_topic(&config.topic_name)?;
                for queues in [config.read_queue_nums, config.write_queue_nums] {
                    ensure!(
                        (0..=QUEUES_MAX).contains(&queues),
                        "a topic can have 0 to {QUEUES_MAX} queues, not {queues}"
                    );
                }
                self.topics.insert(config.topic_name.clone(), config);
            }
            Line::Group { config } => {
                legal_group(&config.group_name)?;
                self.groups.insert(config.group_name.clone(), config);
            }
            Line::Offset { topic, group, queue_id, offset } => {
                if is_lmq(&topic) {
                    legal_lmq(&topic, queue_id)?;
                    legal_group(&group)?;
                } else {
                    legal_pair(&topic, &group)?;
                }
                if holds_topic(&topic) {
                    self.progress.entry(format!("{topic}@{group}")).or_default().insert(queue_id, offset);
                }
            }
            Line::Unacknowledged(queue) => {
                legal_topic(&queue.topic)?;
                legal_group(&queue.group)?;
                self.name_group(&queue.group);
                self.unacknowledged.push(queue);
            }
            Line::RequestMode(mode) => {
                legal_pair(&mode.topic, &mode.consumer_group)?;
                self.request_modes.push(mode);
            }
            Line::Forbidden { group, topic } => {
                legal_pair(&topic, &group)?;
                self.name_group(&group);
                self.forbidden.push((group, topic));
            }
            Line::User(line) => {
                let user = Arc::new(line.user(source).map_err(anyhow::Error::msg)?);
                ensure!(
                    self.users.insert(user.name.clone(), user.clone()).is_none(),
                    users::repeated(&user.name)
                );
                ensure!(
                    self.users.len() <= user::USERS_MAX,
                    "a server can have at most {} users",
                    user::USERS_MAX
                );
            }
            Line::Message(message) => self.add_message(message)?,
        }
        ensure!(self.topics.len() <= TOPICS_MAX, "a server can have at most {TOPICS_MAX} topics");
        ensure!(self.groups.len() <= GROUPS_MAX, "a server can have at most {GROUPS_MAX} consumer groups");
        Ok(())
    }

    /// Creates a group with the default configuration, unless the file configures it.
    fn name_group(&mut self, group: &str) {
        self.groups.entry(group.to_owned()).or_insert_with(|| SubscriptionGroupConfig::new(group));
    }

    fn add_message(&mut self, mut message: MessageLine) -> anyhow::Result<()> {
        legal_topic(&message.topic)?;
        ensure!(
            message.text.is_some() || !message.body.is_empty(),
            "the message has neither `text` nor `body`"
        );
        for (field, ms) in
            [("storeTimestamp", Some(message.store_timestamp)), ("deliverMs", message.deliver_ms)]
        {
            let is_time = ms.is_none_or(|ms| (0..=TIME_MS_MAX).contains(&ms));
            ensure!(is_time, "`{field}` must be milliseconds since 1970, at most {TIME_MS_MAX}");
        }
        let host = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        if message.born_host.is_empty() {
            message.born_host = host.to_string();
        }
        let Ready { body, mut properties, born_host, sys_flag } = ready(&message, self.body_max)?;
        let or_now = |ms: i64| if ms == 0 { self.now_ms + self.skew_ms } else { ms };
        let (born_timestamp, store_timestamp) =
            (or_now(message.born_timestamp), or_now(message.store_timestamp));
        let queue_id = self.queue_of(&message)?;
        let (topic, queue_id) = self.redirect(&message, queue_id, store_timestamp, &mut properties);
        if property(&properties, UNIQ_KEY).is_none() {
            let key = new_message_id();
            if properties.len() + UNIQ_KEY.len() + key.len() + 2 <= PROPERTIES_BYTES_MAX {
                append_property(&mut properties, UNIQ_KEY, &key);
            }
        }
        let next = self.next_offsets.entry((topic.to_owned(), queue_id)).or_default();
        let queue_offset = message.queue_offset.unwrap_or(*next).max(*next);
        *next = queue_offset.saturating_add(1);
        let record = NewRecord {
            body_crc: body_crc(&body),
            queue_id,
            flag: message.flag,
            queue_offset,
            physical_offset: 0,
            sys_flag,
            born_timestamp,
            born_host,
            store_timestamp,
            store_host: host,
            reconsume_times: message.reconsume_times,
            prepared_transaction_offset: 0,
            body: &body,
            topic,
            properties: &[&properties],
        };
        let bytes = record.encoded_len()?;
        let mut encoded = vec![0; bytes];
        record.encode(bytes, &mut encoded);
        self.records.push(encoded.into());
        Ok(())
    }

    /// Returns the queue of a message; creates its topic, or adds queues, if that is missing.
    fn queue_of(&mut self, message: &MessageLine) -> anyhow::Result<i32> {
        let config = self.topics.entry(message.topic.clone());
        let config = config.or_insert_with(|| TopicConfig::new(message.topic.clone(), QUEUES, 6));
        let queue_id = message.queue_id.unwrap_or(self.records.len() as i32 % config.write_queue_nums.max(1));
        ensure!(
            (0..QUEUES_MAX).contains(&queue_id),
            "a queue ID must be 0 to {}, not {queue_id}",
            QUEUES_MAX - 1
        );
        if !queue_ids(config).contains(&queue_id) {
            (config.read_queue_nums, config.write_queue_nums) = (queue_id + 1, queue_id + 1);
        }
        Ok(queue_id)
    }

    /// Returns the topic and queue in which a message is stored; adds the properties with which it waits there.
    fn redirect<'m>(
        &self,
        message: &'m MessageLine,
        queue_id: i32,
        stored_ms: i64,
        properties: &mut String,
    ) -> (&'m str, i32) {
        let level = property(properties, DELAY).and_then(|level| level.parse::<i32>().ok());
        let (has_group, is_marked) =
            (property(properties, PGROUP).is_some(), property(properties, TRAN_MSG).is_some());
        let mut set = |name: &str, value: &str| {
            *properties = remove_property(properties, name);
            append_property(properties, name, value);
        };
        if !message.half && message.deliver_ms.is_none() {
            return (&message.topic, queue_id);
        }
        set(REAL_TOPIC, &message.topic);
        set(REAL_QID, &queue_id.to_string());
        if message.half {
            if !is_marked {
                set(TRAN_MSG, "true");
            }
            if !has_group {
                set(PGROUP, "rmq-lite-seed");
            }
            if let Some(deliver_ms) = message.deliver_ms {
                set(TIMER_DELIVER_MS, &deliver_ms.to_string());
            }
            return (TRANS_HALF_TOPIC, 0);
        }
        let deliver_ms = message.deliver_ms.unwrap_or_default();
        // A level's queue is in the order of the times of delivery, which holds only for the lines of an export.
        let is_exported = |level: &i32| {
            (1..=self.delay_level_ms.len() as i32).contains(level)
                && message.store_timestamp != 0
                && level_due_ms(stored_ms, level - 1, self.delay_level_ms) == deliver_ms
        };
        if let Some(level) = level.filter(is_exported) {
            return (SCHEDULE_TOPIC, level - 1);
        }
        set(TIMER_OUT_MS, &(deliver_ms - 1).to_string());
        (TIMER_TOPIC, 0)
    }

    pub(super) fn snapshot(self) -> anyhow::Result<Snapshot> {
        ensure!(
            !self.awaits_end,
            "the `end` line is missing, so the export is incomplete; run `rmq-lite export` again"
        );
        let queues: i64 = self.topics.values().map(|config| i64::from(queue_ids(config).end)).sum();
        ensure!(
            queues <= ALL_QUEUES_MAX,
            "the topics have {queues} queues in total; a seed file can have at most {ALL_QUEUES_MAX}"
        );
        user::check_all(&self.users).map_err(anyhow::Error::msg)?;
        Ok(Snapshot {
            taken_ms: self.now_ms + self.skew_ms,
            skew_ms: self.skew_ms,
            topics: self.topics.into_values().map(Arc::new).collect(),
            groups: self.groups.into_values().map(Arc::new).collect(),
            records: self.records,
            progress: self.progress,
            unacknowledged: self.unacknowledged,
            request_modes: self.request_modes,
            has_all_request_modes: false,
            forbidden: self.forbidden,
            users: self.users.into_values().collect(),
            stored_users: None,
            summary: std::sync::OnceLock::new(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::broker::tests::kit::{Kit, START_MS};

    const SEED: &str = r#"
{"kind": "topic", "config": {"topicName": "orders", "readQueueNums": 1, "writeQueueNums": 1}}
{"kind": "group", "config": {"groupName": "billing", "retryMaxTimes": 3}}
{"kind": "message", "topic": "orders", "text": "first", "properties": [["KEYS", "42"]]}
{"kind": "message", "topic": "orders", "body": "AAE="}
{"kind": "message", "topic": "orders", "text": "later", "deliverMs": 1700000060000}
{"kind": "message", "topic": "orders", "text": "half", "half": true}
{"kind": "offset", "topic": "orders", "group": "billing", "queueId": 0, "offset": 1}
"#;

    /// A file that a person has written is what the broker holds then, however often; what the broker prints leads to the same.
    #[tokio::test]
    async fn there_and_back() {
        let kit = Kit::start(&[]).await;
        let levels = kit.broker.store().options().message_delay_level_ms.clone();
        let printed = || {
            let mut text = Vec::new();
            print(&kit.broker.take_snapshot(), &levels, &mut text).unwrap();
            String::from_utf8(text).unwrap()
        };
        let mut text = SEED.to_owned();
        let mut before = None;
        for round in 0..3 {
            kit.put("orders", 0, &["of before"], "");
            let seed = read(text.as_bytes(), Source::Request, 1 << 20, &levels, START_MS).unwrap().0;
            kit.broker.restore(&seed).unwrap().delete();
            let (begin, end) = kit.broker.queue_bounds("orders", 0);
            let at = kit.committed_offset("billing", "orders", 0).unwrap().0;
            assert_eq!((end - begin, at - begin), (2, 1), "round {round}");
            kit.timers_read().await;
            assert_eq!((kit.broker.half_messages(9).total, kit.broker.delayed_messages(9).total), (1, 1));
            assert_eq!(kit.broker.group_config_or_default("billing").retry_max_times, 3);
            text = printed();
            let lines = text.lines().map(str::to_owned).filter(|line| line.contains("\"text\""));
            let bodies = lines.map(|line| line.split("\"text\"").nth(1).unwrap().to_owned());
            let bodies: Vec<_> = bodies.collect();
            assert_eq!(bodies.len(), 3, "{text}");
            assert!(before.replace(bodies.clone()).is_none_or(|before| before == bodies));
        }
    }

    /// A mistake is named with its line, and nothing is read of the file.
    #[test]
    fn mistakes() {
        for (line, wanted) in [
            (r#"{"kind": "mesage"}"#, "line 2: unknown value `mesage`"),
            (r#"{"kind": "message", "topic": "t"}"#, "line 2: missing field `body`"),
            (r#"{"kind": "message", "topic": "t t", "text": "x"}"#, "line 2"),
            (
                r#"{"kind": "message", "topic": "t", "text": "x", "tagg": "y"}"#,
                "line 2: unknown field `tagg`",
            ),
            (r#"{"kind": "message", "topic": "TBW102", "text": "x"}"#, "is a system topic"),
        ] {
            let error = read(format!("\n{line}").as_bytes(), Source::Request, 100, &[], 0)
                .err()
                .map(|error| format!("{error:#}"));
            assert!(error.as_ref().is_some_and(|error| error.contains(wanted)), "{line}: {error:?}");
        }
    }
}
