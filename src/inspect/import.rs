//! Puts what [`super::export`] wrote into a store, with no server running.
//!
//! The whole file is read and checked before anything is written; an invalid line is refused with its number and the
//! reason. A new store is built in a temporary directory beside its place and renamed when it is complete.
//!
//! A message keeps its body, born time and host, properties (and so keys and tags), flags and number of tries; it gets
//! a new store time, physical offset and store host, this machine's. In a new store it also keeps its queue offset if
//! the file has the queue without a gap; otherwise queue offsets are assigned anew, and the progress of groups moves
//! with the messages. In a store that has messages, the file's are appended; a topic, group, user or progress that exists
//! already stays as it is, except that a topic gets at least as many queues as in the file, and a user without a password
//! gets the file's. A group with
//! unacknowledged messages continues at the first of them, so it may get acknowledged ones again.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead as _, BufReader, Read as _, Seek as _, SeekFrom};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context as _, bail, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rmq_lite_acl::{Users, copies, user};
use rmq_lite_protocol::message_type::{is_lmq, lmq_positions};

use super::Listener;
use super::export::{Line, MessageLine, VERSION};
use super::users::{self, Source};
use crate::broker::access::{read_stored, write_stored};
use crate::broker::name::{case, validate_group, validate_kept_topic};
use crate::broker::persist;
use crate::broker::snapshot::holds_topic;
use crate::broker::topic::perm;
use crate::clock::Clock;
use crate::faults::Faults;
use crate::store::{Error, MessageStore, NewMessage, QueueOffset, StoreOptions};
use crate::wire::body::group::{SubscriptionGroupConfig, SubscriptionGroupWrapper};
use crate::wire::body::offset::ConsumerOffsetSerializeWrapper;
use crate::wire::body::pop::{MessageRequestModeSerializeWrapper, SetMessageRequestModeRequestBody};
use crate::wire::body::topic::{TopicConfig, TopicConfigSerializeWrapper};
use crate::wire::message::{
    NAME_VALUE_SEPARATOR, PROPERTIES_BYTES_MAX, PROPERTY_SEPARATOR, append_property, property, property_name,
    sys_flag,
};
use rmq_lite_text::CodedText;

/// Most queues of a topic; a file that asks for more would only fill the disk.
const QUEUES_MAX: i32 = 65_536;
/// Topics, groups, offsets and queues that a file may have together.
const ENTRIES_MAX: usize = 1_000_000;
/// Characters of a line beside the body.
const LINE_OVERHEAD: usize = 256 << 10;
/// Bits of the system flag that are kept: how the body is encoded, and that its transaction was committed. The bits of
/// the addresses follow from the addresses.
pub(super) const SYS_FLAGS: i32 = sys_flag::COMPRESSED
    | sys_flag::MULTI_TAGS
    | sys_flag::TRANSACTION_COMMIT
    | sys_flag::NEED_UNWRAP
    | COMPRESSION_TYPE;
/// The bits that name the compression algorithm (`MessageSysFlag.COMPRESSION_TYPE_COMPARATOR`).
const COMPRESSION_TYPE: i32 = 0x700;
pub(super) const ADDRESS_FLAGS: i32 = sys_flag::BORN_HOST_V6 | sys_flag::STORE_HOST_V6;

/// The offsets of one queue's messages in a file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct QueuePart {
    /// Runs of consecutive offsets: the first offset, and how many there are.
    runs: Vec<(i64, i64)>,
}

impl QueuePart {
    fn last(&self) -> Option<i64> {
        self.runs.last().map(|(first, count)| first + count - 1)
    }

    fn push(&mut self, offset: i64) {
        match self.runs.last_mut() {
            Some((first, count)) if *first + *count == offset => *count += 1,
            _ => self.runs.push((offset, 1)),
        }
    }

    /// Returns how many messages stand before an offset.
    fn before(&self, offset: i64) -> i64 {
        self.runs.iter().map(|(first, count)| (offset - first).clamp(0, *count)).sum()
    }
}

/// The content of a file that was read and checked from its first line to its last.
#[derive(Debug, Default)]
pub(crate) struct Plan {
    topics: BTreeMap<String, TopicConfig>,
    groups: BTreeMap<String, SubscriptionGroupConfig>,
    offsets: BTreeMap<(String, String, i32), i64>,
    /// The first unacknowledged message, by topic, group and queue.
    unacknowledged: BTreeMap<(String, String, i32), i64>,
    request_modes: Vec<SetMessageRequestModeRequestBody>,
    forbidden: Vec<(String, String)>,
    users: Users,
    queues: BTreeMap<(String, i32), QueuePart>,
    /// The same for LMQs, such as lite topics, whose offsets are always assigned anew.
    lmqs: BTreeMap<String, QueuePart>,
    messages: u64,
    /// Bytes of log that the messages will take, roughly.
    bytes: u64,
}

/// How much was imported.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Imported {
    pub(crate) messages: u64,
    pub(crate) topics: usize,
    pub(crate) groups: usize,
    pub(crate) offsets: usize,
    /// Queues whose messages got other offsets.
    pub(crate) renumbered: usize,
    pub(crate) users: usize,
    pub(crate) warnings: Vec<String>,
}

/// Reads the file twice: to check it, and to put what it holds into the store under `options`.
pub(crate) fn import(
    file: &mut File,
    source: Source<'_>,
    options: &StoreOptions,
    listener: Listener<'_>,
) -> anyhow::Result<Imported> {
    let body_max = options.max_message_bytes;
    let mut plan = Plan::default();
    for_each_line(file, body_max, ("checking the file", listener), |line| plan.add(line, body_max, source))?;
    plan.merged_users(options, &mut Imported::default())?;
    if case::is_ignored_in(&options.consume_queue_dir) {
        plan.check_spellings(&options.consume_queue_dir).map_err(anyhow::Error::msg)?;
    }
    let existing = std::fs::read_dir(&options.root).is_ok_and(|mut listed| listed.next().is_some());
    if existing {
        super::seed_marker::remove(&options.root);
        return fill(file, &plan, options, listener);
    }
    // A new store takes its place when it is complete.
    let parent = options.root.parent().context("the store needs a directory of its own")?;
    crate::os::create_dirs(parent, 0o700)?;
    let building = tempfile::Builder::new().prefix(".rmq-lite-import").tempdir_in(parent)?;
    // The store's files inherit these permissions.
    match std::fs::metadata(&options.root) {
        Ok(empty) => std::fs::set_permissions(building.path(), empty.permissions())?,
        Err(_) => crate::os::make_private(building.path())?,
    }
    let outside = outside(options);
    outside.iter().try_for_each(|dir| crate::os::create_dirs(dir, 0o700))?;
    let done = fill(file, &plan, &moved(options, building.path()), listener).inspect_err(|_| {
        // What was made below `building` goes with it.
        for dir in outside {
            let _ = std::fs::remove_dir_all(dir);
        }
    })?;
    if options.root.exists() {
        std::fs::remove_dir(&options.root)?;
    }
    std::fs::rename(building.keep(), &options.root)?;
    Ok(done)
}

/// Returns the directories of a store that are configured to be elsewhere than below its root, if they are empty or missing.
fn outside(options: &StoreOptions) -> Vec<PathBuf> {
    let parts = [&options.commit_log_dir, &options.consume_queue_dir, &options.index_dir];
    let is_new = |dir: &&PathBuf| {
        !dir.starts_with(&options.root)
            && std::fs::read_dir(dir).map_or(true, |mut listed| listed.next().is_none())
    };
    parts.into_iter().filter(is_new).cloned().collect()
}

/// Returns the options of the same store below another `root`. Parts that are configured to be elsewhere stay there.
fn moved(options: &StoreOptions, root: &Path) -> StoreOptions {
    let place = |path: &Path| match path.strip_prefix(&options.root) {
        Ok(below) => root.join(below),
        Err(_) => path.to_owned(),
    };
    StoreOptions {
        root: root.to_owned(),
        commit_log_dir: place(&options.commit_log_dir),
        consume_queue_dir: place(&options.consume_queue_dir),
        index_dir: place(&options.index_dir),
        checkpoint_file: place(&options.checkpoint_file),
        abort_file: place(&options.abort_file),
        ..options.clone()
    }
}

/// Calls `each` for every line, and checks that the file has the form begin, content, end. Errors name the line's
/// number.
fn for_each_line(
    file: &mut File,
    body_max: usize,
    (phase, listener): (&'static str, Listener<'_>),
    mut each: impl FnMut(&Line) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    file.seek(SeekFrom::Start(0))?;
    let line_max = (body_max / 3 + 1) * 4 + LINE_OVERHEAD;
    let user_line_max = line_max.max(user::USER_BYTES_MAX + LINE_OVERHEAD);
    let (mut done_bytes, all_bytes) = (0, file.metadata()?.len());
    let mut reader = BufReader::new(file);
    let (mut bytes, mut number, mut ended) = (Vec::new(), 0, false);
    loop {
        bytes.clear();
        number += 1;
        let read = reader.by_ref().take(user_line_max as u64 + 1).read_until(b'\n', &mut bytes)?;
        done_bytes += read as u64;
        listener(phase, done_bytes, all_bytes);
        if read == 0 {
            break;
        }
        let line_max = if bytes.starts_with(br#"{"kind":"user""#) { user_line_max } else { line_max };
        ensure!(read <= line_max, "line {number} is longer than {line_max} bytes");
        ensure!(!ended, "unexpected line {number} after the `end` line");
        ensure!(bytes.last() == Some(&b'\n'), "line {number} is truncated; the file is incomplete");
        let line: Line = serde_json::from_slice(&bytes).map_err(|cause| match newer_version(&bytes) {
            Some(version) => {
                anyhow::anyhow!(
                    "the file has version {version}, but this rmq-lite supports version {VERSION}"
                )
            }
            None => anyhow::anyhow!("cannot parse line {number}: {cause}"),
        })?;
        match (&line, number) {
            (Line::Begin { version, .. }, 1) => {
                ensure!(
                    (1..=VERSION).contains(version),
                    "the file has version {version}, but this rmq-lite supports versions 1 to {VERSION}"
                );
            }
            (_, 1) => bail!("line 1 is not an export header"),
            (Line::Begin { .. }, _) => bail!("line {number} starts a second export"),
            _ => {}
        }
        ended = matches!(line, Line::End { .. });
        each(&line).with_context(|| format!("line {number}"))?;
    }
    ensure!(ended, "the `end` line is missing; the file is incomplete");
    Ok(())
}

/// Returns the version of a first line that a later version wrote; it may have members that are unknown here.
fn newer_version(line: &[u8]) -> Option<u64> {
    let value: serde_json::Value = serde_json::from_slice(line).ok()?;
    let version = value.get("version")?.as_u64()?;
    (value.get("kind")? == "rmq-lite-export" && version > u64::from(VERSION)).then_some(version)
}

/// The parts of a message that are decoded before it is put.
pub(super) struct Ready {
    pub(super) body: Vec<u8>,
    pub(super) properties: String,
    pub(super) born_host: SocketAddr,
    pub(super) sys_flag: i32,
}

impl Plan {
    fn add(&mut self, line: &Line, body_max: usize, source: Source<'_>) -> anyhow::Result<()> {
        let entries = self.topics.len() + self.groups.len() + self.offsets.len() + self.queues.len();
        let entries = entries + self.unacknowledged.len() + self.request_modes.len() + self.forbidden.len();
        let entries = entries + self.users.len() + self.lmqs.len();
        ensure!(
            entries < ENTRIES_MAX,
            "the file has more than {ENTRIES_MAX} topics, groups, offsets and queues"
        );
        match line {
            Line::Begin { .. } | Line::Clock { .. } => {}
            Line::Topic { config } => {
                let name = &config.topic_name;
                legal_topic(name)?;
                for queues in [config.read_queue_nums, config.write_queue_nums] {
                    ensure!(
                        (0..=QUEUES_MAX).contains(&queues),
                        "topic \"{name}\" has {queues} queues; 0 to {QUEUES_MAX} are allowed"
                    );
                }
                ensure!(
                    (0..16).contains(&config.perm),
                    "topic \"{name}\" has permission {}; 0 to 15 are allowed",
                    config.perm
                );
                ensure!(
                    self.topics.insert(name.clone(), config.clone()).is_none(),
                    "duplicate topic \"{name}\""
                );
            }
            Line::Group { config } => {
                let name = &config.group_name;
                legal_group(name)?;
                ensure!(
                    self.groups.insert(name.clone(), config.clone()).is_none(),
                    "duplicate group \"{name}\""
                );
            }
            Line::Offset { topic, group, queue_id, offset } => {
                if is_lmq(topic) { legal_lmq(topic, *queue_id) } else { legal_topic(topic) }?;
                legal_group(group)?;
                legal_queue(*queue_id)?;
                ensure!(*offset >= 0, "the offset {offset} is negative");
                let key = (topic.clone(), group.clone(), *queue_id);
                ensure!(
                    self.offsets.insert(key, *offset).is_none(),
                    "duplicate offset for group \"{group}\" on topic \"{topic}\" queue {queue_id}"
                );
            }
            Line::Unacknowledged(queue) => {
                if let Some(&offset) = queue.offsets.iter().min() {
                    let key = (queue.topic.clone(), queue.group.clone(), queue.queue_id);
                    let first = self.unacknowledged.entry(key).or_insert(offset);
                    *first = offset.clamp(0, (*first).max(0));
                }
            }
            Line::RequestMode(mode) => {
                validate_kept_topic(&mode.topic).map_err(anyhow::Error::msg)?;
                legal_group(&mode.consumer_group)?;
                self.request_modes.push(mode.clone());
            }
            Line::Forbidden { group, topic } => {
                validate_kept_topic(topic).map_err(anyhow::Error::msg)?;
                legal_group(group)?;
                self.forbidden.push((group.clone(), topic.clone()));
            }
            Line::User(line) => {
                let user = Arc::new(line.user(source).map_err(anyhow::Error::msg)?);
                ensure!(
                    self.users.insert(user.name.clone(), user.clone()).is_none(),
                    users::repeated(&user.name)
                );
            }
            Line::Message(message) => self.add_message(message, body_max)?,
            Line::End { messages, topics, groups, offsets } => {
                let said = (*messages, *topics, *groups, *offsets);
                let had = (
                    self.messages,
                    self.topics.len() as u64,
                    self.groups.len() as u64,
                    self.offsets.len() as u64,
                );
                ensure!(
                    said == had,
                    "the `end` line counts (messages, topics, groups, offsets) {said:?}, but the file has {had:?}"
                );
            }
        }
        Ok(())
    }

    /// Returns the store's users with those of the file; `None` if the file has none.
    fn merged_users(&self, options: &StoreOptions, done: &mut Imported) -> anyhow::Result<Option<Users>> {
        if self.users.is_empty() {
            return Ok(None);
        }
        let (mut merged, mut warnings) = (read_stored(&options.root.join("config"))?, Vec::new());
        for (name, user) in &self.users {
            done.users += usize::from(!merged.contains_key(name));
            let stored = Arc::make_mut(merged.entry(name.clone()).or_insert_with(|| user.clone()));
            stored.password = stored.password.take().or_else(|| user.password.clone());
            if stored.password.is_none() {
                warnings.push(copies::no_password(name));
            }
        }
        user::check_all(&merged).map_err(anyhow::Error::msg)?;
        done.warnings = copies::shortened(warnings);
        Ok(Some(merged))
    }

    /// Fails if two topics, of the file or of the queues in `dir`, differ only in case.
    fn check_spellings(&self, dir: &Path) -> Result<(), CodedText> {
        let topics =
            || self.topics.keys().chain(self.queues.keys().map(|(topic, _)| topic)).map(String::as_str);
        case::check_distinct("topic", topics())?;
        let clash = topics().find_map(|topic| Some((topic, case::other_spelling_in(dir, topic)?)));
        clash.map_or(Ok(()), |(topic, other)| Err(case::conflict("topic", topic, &other)))
    }

    fn add_message(&mut self, message: &MessageLine, body_max: usize) -> anyhow::Result<()> {
        legal_topic(&message.topic)?;
        let (queue_id, queue_offset) = place(message)?;
        legal_queue(queue_id)?;
        ensure!((0..=i64::MAX / 64).contains(&queue_offset), "invalid queue offset {queue_offset}");
        let ready = ready(message, body_max)?;
        let part = self.queues.entry((message.topic.clone(), queue_id)).or_default();
        if let Some(last) = part.last() {
            ensure!(
                queue_offset > last,
                "offset {queue_offset} of topic \"{}\" queue {queue_id} is out of order: it follows offset {last}",
                message.topic
            );
        }
        part.push(queue_offset);
        let text = |name| property(&ready.properties, name);
        let (names, offsets) =
            (text(property_name::INNER_MULTI_DISPATCH), text(property_name::INNER_MULTI_QUEUE_OFFSET));
        for (lmq, offset) in lmq_positions(names, offsets) {
            let Some(offset) = offset.filter(|offset| (0..=i64::MAX / 64).contains(offset)) else { continue };
            let part = self.lmqs.entry(lmq.to_owned()).or_default();
            if part.last().is_some_and(|last| offset <= last) {
                // The LMQ expired and began again, so its groups are past all of these.
                let count = part.before(i64::MAX / 2);
                part.runs = vec![(-count - 1, count)];
            }
            part.push(offset);
        }
        self.messages += 1;
        self.bytes += (ready.body.len() + ready.properties.len() + 512) as u64;
        Ok(())
    }
}

/// Returns queue and offset of a message.
fn place(message: &MessageLine) -> anyhow::Result<(i32, i64)> {
    let place = message.queue_id.zip(message.queue_offset);
    place.filter(|_| message.deliver_ms.is_none() && !message.half).context(
        "the message has no queue ID or offset, or is a delayed or half message; load this file with \
         `rmq-lite start --seed` instead",
    )
}

pub(super) fn legal_topic(topic: &str) -> anyhow::Result<()> {
    validate_kept_topic(topic).map_err(anyhow::Error::msg)?;
    ensure!(holds_topic(topic), "topic \"{topic}\" is a system topic");
    Ok(())
}

pub(super) fn legal_lmq(lmq: &str, queue_id: i32) -> anyhow::Result<()> {
    ensure!(u8::try_from(lmq.len()).is_ok() && !lmq.contains(['/', ',']), "{lmq:?} is not a valid LMQ name");
    ensure!(queue_id == 0, "a lite topic or LMQ has only queue 0, not {queue_id}");
    Ok(())
}

pub(super) fn legal_group(group: &str) -> anyhow::Result<()> {
    validate_group(group).map_err(|problem| anyhow::anyhow!("group {group:?}: {problem}"))
}

fn legal_queue(queue_id: i32) -> anyhow::Result<()> {
    ensure!(
        (0..QUEUES_MAX).contains(&queue_id),
        "invalid queue ID {queue_id}; 0 to {} are allowed",
        QUEUES_MAX - 1
    );
    Ok(())
}

pub(super) fn ready(message: &MessageLine, body_max: usize) -> anyhow::Result<Ready> {
    let body = match &message.text {
        Some(text) => text.clone().into_bytes(),
        None => STANDARD
            .decode(&message.body)
            .map_err(|cause| anyhow::anyhow!("the body is not base64: {cause}"))?,
    };
    ensure!(body.len() <= body_max, "the body has {} bytes; maxMessageSize allows {body_max}", body.len());
    let mut properties = String::new();
    for (name, value) in &message.properties {
        ensure!(!name.is_empty() && !value.is_empty(), "a property has no name or no value");
        let marks = [NAME_VALUE_SEPARATOR, PROPERTY_SEPARATOR];
        ensure!(
            !name.contains(marks) && !value.contains(PROPERTY_SEPARATOR),
            "property {name:?} contains a separator character"
        );
        append_property(&mut properties, name, value);
        ensure!(
            properties.len() <= PROPERTIES_BYTES_MAX,
            "the properties have more than {PROPERTIES_BYTES_MAX} bytes"
        );
    }
    let born_host = message.born_host.parse().map_err(|_| {
        anyhow::anyhow!("invalid born host {:?}; expected an IP address and a port", message.born_host)
    })?;
    let flags = message.sys_flag & !ADDRESS_FLAGS;
    ensure!(
        flags & !SYS_FLAGS == 0 && sys_flag::is_queued(flags),
        "the system flag {:#x} cannot be imported",
        message.sys_flag
    );
    Ok(Ready { body, properties, born_host, sys_flag: flags })
}

/// Puts the file's content into the store under `options`.
fn fill(
    file: &mut File,
    plan: &Plan,
    options: &StoreOptions,
    listener: Listener<'_>,
) -> anyhow::Result<Imported> {
    let clock = Clock::new();
    // A member of a group would cut again what no entry of its log has.
    crate::raft::check_directory(options, None)?;
    let store = match MessageStore::open(options.clone(), clock.clone(), Faults::default()) {
        Err(Error::Locked { .. }) => {
            bail!("a server is using {}; stop it first with `rmq-lite stop`", options.root.display())
        }
        store => store?,
    };
    let free = store.disk_space().0.free_bytes;
    ensure!(
        free == 0 || free > plan.bytes + options.disk_full_free_bytes,
        "the messages need {} MB, but the disk has only {} MB free",
        plan.bytes >> 20,
        free >> 20
    );
    let was_empty = store.max_physical_offset().0 == store.min_physical_offset().0;
    let mut done = Imported::default();
    // Queue offset of each queue's first imported message.
    let mut firsts = BTreeMap::new();
    for ((topic, queue_id), part) in &plan.queues {
        let first = part.runs.first().map_or(0, |run| run.0);
        let keeps = was_empty
            && part.runs.len() == 1
            && store.begin_queue_at(topic, *queue_id, QueueOffset(first))?;
        let begins = if keeps { first } else { store.max_offset_in_queue(topic, *queue_id).0 };
        done.renumbered += usize::from(begins != first || part.runs.len() > 1);
        firsts.insert((topic.clone(), *queue_id), begins);
    }
    firsts.extend(plan.lmqs.keys().map(|lmq| ((lmq.clone(), 0), store.max_offset_in_queue(lmq, 0).0)));
    let put = for_each_line(file, options.max_message_bytes, ("importing", listener), |line| {
        let Line::Message(message) = line else { return Ok(()) };
        let ready = ready(message, options.max_message_bytes)?;
        store.put(&NewMessage {
            topic: &message.topic,
            queue_id: place(message)?.0,
            flag: message.flag,
            sys_flag: ready.sys_flag,
            born_timestamp: message.born_timestamp,
            born_host: ready.born_host,
            store_host: options.store_host,
            reconsume_times: message.reconsume_times,
            prepared_transaction_offset: 0,
            body: &ready.body,
            properties: &[&ready.properties],
            wait_store: false,
        })?;
        done.messages += 1;
        Ok(())
    });
    store.stop();
    drop(store);
    put.with_context(|| format!("stopped after {} messages", done.messages))?;
    configure(plan, options, &firsts, clock.now_ms(), &mut done)?;
    Ok(done)
}

/// Adds users, topics, groups and offsets to the files in `config/`.
fn configure(
    plan: &Plan,
    options: &StoreOptions,
    firsts: &BTreeMap<(String, i32), i64>,
    now_ms: i64,
    done: &mut Imported,
) -> anyhow::Result<()> {
    let config = options.root.join("config");
    if let Some(users) = plan.merged_users(options, done)? {
        write_stored(&config, &users)?;
    }
    let path = config.join("topics.json");
    let mut topics: TopicConfigSerializeWrapper = persist::load(&path)?.unwrap_or_default();
    let mut wanted = plan.topics.clone();
    for (topic, queue_id) in plan.queues.keys() {
        // A message may have a topic without configuration, or a queue that the topic no longer had.
        let config = wanted.entry(topic.clone()).or_insert_with(|| TopicConfig::new(topic.clone(), 1, 6));
        config.read_queue_nums = config.read_queue_nums.max(queue_id + 1);
        config.write_queue_nums = config.write_queue_nums.max(queue_id + 1);
    }
    for (name, config) in wanted {
        if let Some(there) = topics.topic_config_table.get_mut(&name) {
            there.read_queue_nums = there.read_queue_nums.max(config.read_queue_nums);
            there.write_queue_nums = there.write_queue_nums.max(config.write_queue_nums);
        } else {
            topics.topic_config_table.insert(name, config);
            done.topics += 1;
        }
    }
    topics.data_version = topics.data_version.next(now_ms);
    persist::save(&path, &topics)?;

    let path = config.join("subscriptionGroup.json");
    let mut groups: SubscriptionGroupWrapper = persist::load(&path)?.unwrap_or_default();
    for (name, config) in &plan.groups {
        if !groups.subscription_group_table.contains_key(name) {
            groups.subscription_group_table.insert(name.clone(), config.clone());
            done.groups += 1;
        }
    }
    for (group, topic) in &plan.forbidden {
        *groups.forbidden_table.entry(group.clone()).or_default().entry(topic.clone()).or_default() |=
            perm::READ;
    }
    groups.data_version = groups.data_version.next(now_ms);
    persist::save(&path, &groups)?;

    if !plan.request_modes.is_empty() {
        let path = config.join("messageRequestMode.json");
        let mut modes: MessageRequestModeSerializeWrapper = persist::load(&path)?.unwrap_or_default();
        for mode in &plan.request_modes {
            let of_topic = modes.message_request_mode_map.entry(mode.topic.clone()).or_default();
            of_topic.entry(mode.consumer_group.clone()).or_insert_with(|| mode.clone());
        }
        persist::save(&path, &modes)?;
    }

    let path = config.join("consumerOffset.json");
    let mut offsets: ConsumerOffsetSerializeWrapper = persist::load(&path)?.unwrap_or_default();
    for (place @ (topic, group, queue_id), offset) in &plan.offsets {
        let offset = plan.unacknowledged.get(place).map_or(offset, |first| first.min(offset));
        let key = (topic.clone(), *queue_id);
        let moved = match (plan.queues.get(&key).or_else(|| plan.lmqs.get(topic)), firsts.get(&key)) {
            (Some(part), Some(first)) => first + part.before(*offset),
            // The file has no message of this queue, so the group begins at its start.
            _ => 0,
        };
        let queues = offsets.offset_table.entry(format!("{topic}@{group}")).or_default();
        if !queues.contains_key(queue_id) {
            queues.insert(*queue_id, moved);
            done.offsets += 1;
        }
    }
    offsets.data_version = offsets.data_version.next(now_ms);
    Ok(persist::save(&path, &offsets)?)
}

#[cfg(test)]
mod tests;
