//! Writes the seed in the format of `store export`, which `src/inspect/export.rs` describes.
//!
//! A file gets its name only when it is complete. The header's `root` starts with `cluster:`, and `--seed` rejects such a file
//! without its `end` line, so a pipe that broke off does not pass for a whole export either.

use std::fs::File;
use std::io::{BufWriter, Write as _};
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rmq_lite_protocol::wire::message::property_name::INNER_MULTI_QUEUE_OFFSET;
use rmq_lite_protocol::wire::message::{self, MessageRecord, sys_flag};
use rmq_lite_system::clock::Clock;
use rmq_lite_terminal::print_line;
use serde_json::{Value, json};
use tempfile::TempPath;

use super::plan::{Plan, Source};
use super::redact::Redactor;
use crate::table::counted;

const VERSION: u32 = 2;
/// The default `maxMessageSize`.
const BODY_BYTES_USUAL: usize = 4 << 20;
/// The bits of the system flag that say how to decode the body; 0x700 is the compression algorithm.
const ENCODING_FLAGS: i32 = sys_flag::COMPRESSED | sys_flag::NEED_UNWRAP | 0x700;
/// The other bits that a seed can have.
const OTHER_FLAGS: i32 = sys_flag::MULTI_TAGS | sys_flag::TRANSACTION_COMMIT;

/// The lines of each kind that were written.
#[derive(Clone, Copy, Default)]
pub(super) struct Counts {
    pub(super) messages: usize,
    pub(super) topics: usize,
    pub(super) groups: usize,
    pub(super) offsets: usize,
}

#[derive(Default)]
pub(super) struct SeedFile {
    /// `None` for standard output.
    file: Option<BufWriter<File>>,
    /// Where the file is until it is complete; `None` for a pipe or a device.
    temporary: Option<TempPath>,
    path: PathBuf,
    counts: Counts,
    /// Messages whose properties are not text.
    unreadable: usize,
    largest_body: usize,
}

impl SeedFile {
    /// Prepares to write to `path`, or else to standard output.
    pub(super) fn create(path: Option<&Path>) -> anyhow::Result<Self> {
        let Some(path) = path else { return Ok(Self::default()) };
        let open = || -> std::io::Result<_> {
            if path.metadata().is_ok_and(|found| !found.is_file()) {
                return Ok((File::options().write(true).open(path)?, None));
            }
            let parent =
                path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
            let (file, name) =
                tempfile::Builder::new().prefix(".rmq-lite-export").tempfile_in(parent)?.into_parts();
            Ok((file, Some(name)))
        };
        // A link keeps pointing to the file.
        let target = path.canonicalize().unwrap_or_else(|_| path.to_owned());
        if target != path && path.is_symlink() && target.is_file() {
            return Self::create(Some(&target));
        }
        let (file, temporary) = open().with_context(|| format!("cannot create {}", path.display()))?;
        Ok(Self { file: Some(BufWriter::new(file)), temporary, path: path.to_owned(), ..Self::default() })
    }

    /// Says whether there is a temporary file, which dropping this deletes.
    pub(super) fn is_temporary(&self) -> bool {
        self.temporary.is_some()
    }

    /// Writes the header and everything but the messages.
    pub(super) fn write_tables(&mut self, plan: &Plan, name_servers: &str) -> anyhow::Result<()> {
        let (root, now_ms) = (format!("cluster:{name_servers}"), Clock::new().now_ms());
        self.write(
            &json!({"kind": "rmq-lite-export", "version": VERSION, "exportedMs": now_ms, "root": root}),
        )?;
        for config in plan.topics.values() {
            self.write(&json!({"kind": "topic", "config": config}))?;
        }
        for config in plan.groups.values() {
            self.write(&json!({"kind": "group", "config": config}))?;
        }
        for mode in plan.modes.values() {
            self.write(&json!({
                "kind": "requestMode", "topic": mode.topic, "consumerGroup": mode.consumer_group,
                "mode": mode.mode, "popShareQueueNum": mode.pop_share_queue_num,
            }))?;
        }
        for (group, topic) in &plan.forbidden {
            self.write(&json!({"kind": "forbidden", "group": group, "topic": topic}))?;
        }
        for ((topic, queue_id), groups) in &plan.offsets {
            for (group, offset) in groups {
                self.write(&json!({"kind": "offset", "topic": topic, "group": group, "queueId": queue_id, "offset": offset}))?;
            }
            self.counts.offsets += groups.len();
        }
        (self.counts.topics, self.counts.groups) = (plan.topics.len(), plan.groups.len());
        Ok(())
    }

    /// Writes a message with its queue offset, by which a seed places the groups' offsets. If it `is_unlisted`, the seed
    /// keeps it out of its lite topic.
    pub(super) fn write_message(
        &mut self,
        source: &Source,
        record: &MessageRecord<'_>,
        is_unlisted: bool,
        redactor: Option<&Redactor>,
    ) -> anyhow::Result<()> {
        let Ok(properties) = record.properties_str() else {
            self.unreadable += 1;
            return Ok(());
        };
        let properties =
            message::properties(properties).filter(|(name, value)| !name.is_empty() && !value.is_empty());
        let value_of = |name, value: &str| {
            if is_unlisted && name == INNER_MULTI_QUEUE_OFFSET { "-1" } else { value }.to_owned()
        };
        let properties: Vec<_> = properties.map(|(name, value)| (name, value_of(name, value))).collect();
        let mut line = json!({
            "kind": "message", "topic": source.queue.topic, "queueId": source.seed_queue_id,
            "queueOffset": record.queue_offset, "flag": record.flag, "bornTimestamp": record.born_timestamp,
            "storeTimestamp": record.store_timestamp, "reconsumeTimes": record.reconsume_times,
        });
        if let Some(redactor) = redactor {
            line["sysFlag"] = json!(record.sys_flag & OTHER_FLAGS);
            line["bornHost"] = json!("127.0.0.1:0");
            line["properties"] = json!(redactor.properties(&properties));
            line["text"] = json!(redactor.body(record.body));
        } else {
            line["sysFlag"] = json!(record.sys_flag & (OTHER_FLAGS | ENCODING_FLAGS));
            line["bornHost"] = json!(record.born_host.to_string());
            line["properties"] = json!(properties);
            let is_plain = |text: &&str| text.chars().all(|c| !c.is_control() || c.is_ascii_whitespace());
            match std::str::from_utf8(record.body).ok().filter(is_plain) {
                Some(text) => line["text"] = json!(text),
                None => line["body"] = json!(STANDARD.encode(record.body)),
            }
        }
        self.counts.messages += 1;
        self.largest_body = self.largest_body.max(record.body.len());
        self.write(&line)
    }

    /// Returns sentences about messages that were left out or need a setting.
    pub(super) fn notes(&self) -> impl Iterator<Item = String> {
        let (unreadable, bytes) = (self.unreadable, self.largest_body);
        let unreadable = (unreadable > 0).then(|| {
            format!("not exported: {} whose properties are not UTF-8", counted(unreadable, "message"))
        });
        let large = (bytes > BODY_BYTES_USUAL).then(|| {
            let limit = bytes.next_multiple_of(1 << 20) + (1 << 20);
            format!(
                "the largest body has {bytes} bytes, so load the file with `--set maxMessageSize={limit}`"
            )
        });
        unreadable.into_iter().chain(large)
    }

    /// Writes the last line, and gives the file its name.
    pub(super) fn finish(mut self) -> anyhow::Result<Counts> {
        let Counts { messages, topics, groups, offsets } = self.counts;
        self.write(&json!({"kind": "end", "messages": messages, "topics": topics, "groups": groups, "offsets": offsets}))?;
        let Self { file, temporary, path, counts, .. } = self;
        let complete = || -> std::io::Result<()> {
            let Some(file) = file.map(BufWriter::into_inner).transpose()? else { return Ok(()) };
            let Some(temporary) = temporary else { return Ok(()) };
            file.sync_all()?;
            drop(file);
            Ok(temporary.persist(&path)?)
        };
        complete().with_context(|| format!("cannot write {}", path.display()))?;
        Ok(counts)
    }

    fn write(&mut self, line: &Value) -> anyhow::Result<()> {
        let Some(file) = &mut self.file else { return print_line(line) };
        writeln!(file, "{line}").with_context(|| format!("cannot write {}", self.path.display()))
    }
}
