//! `--explain`: the frames that a step exchanged, and the bytes that it left on the disk.
//!
//! Bytes are read from the broker's files at the places that are named, so that `xxd` shows the same. A lesson never fills the
//! first file of the log, of a queue or of the index.

use std::collections::HashSet;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::rc::{Rc, Weak};

use crate::clients::trace::{Exchange, Frame};
use crate::host::Host;
use crate::language::Language;
use rmq_lite_protocol::wire::message::{MessageRecord, java_string_hash, property_name};
use rmq_lite_system::os::FileExt as _;

/// The name of the first file of the log and of a queue.
const FIRST_FILE: &str = "00000000000000000000";
/// Bytes that are shown of one field.
const SHOWN_BYTES: usize = 8;
/// Characters that are shown of one value.
const SHOWN_CHARS: usize = 200;
/// What the fields `a` to `n` of SEND_MESSAGE_V2 stand for.
const SEND_FIELDS: &str = "producerGroup topic defaultTopic defaultTopicQueueNums queueId sysFlag bornTimestamp flag \
                           properties reconsumeTimes unitMode maxReconsumeTimes batch bname";

/// Lists the first exchange of each kind, and how many there were of it.
pub(super) fn frames(exchanges: &[Exchange]) -> Vec<String> {
    let kind =
        |it: &Exchange| (it.request.code.clone(), it.response.as_ref().map(|response| response.code.clone()));
    let (mut lines, mut shown) = (Vec::new(), HashSet::new());
    for exchange in exchanges.iter().filter(|it| shown.insert(kind(it))) {
        let count = exchanges.iter().filter(|other| kind(other) == kind(exchange)).count();
        lines.push(format!("{} > {}, {count} ×", exchange.sender, exchange.request.code));
        lines.extend(fields(&exchange.request));
        if let Some(response) = &exchange.response {
            lines.push(format!("  < {}", response.code));
            lines.extend(fields(response));
        }
    }
    lines
}

fn fields(frame: &Frame) -> Option<String> {
    let field = |(name, value): &(String, String)| {
        let long = ('a'..).zip(SEND_FIELDS.split(' ')).find(|(short, _)| name.chars().eq([*short]));
        let long = long.map_or_default(|(_, long)| format!("({long})"));
        format!("{name}{long}={}", readable(value.as_bytes()))
    };
    let fields: Vec<_> = frame.fields.iter().map(field).collect();
    (!fields.is_empty()).then(|| format!("    {}", fields.join(" ")))
}

/// Returns bytes of a client as a short text without control characters; the separators of properties become `:` and `;`.
pub(super) fn readable(bytes: &[u8]) -> String {
    let text = String::from_utf8_lossy(bytes).replace('\u{1}', ":").replace('\u{2}', "; ");
    let characters = text.trim_end().chars().take(SHOWN_CHARS);
    characters
        .map(|character| if rmq_lite_text::escape::is_control(character) { '.' } else { character })
        .collect()
}

/// A broker's files, and which records of them were shown.
#[derive(Default)]
pub(super) struct Disk {
    /// Its `storePathRootDir`.
    pub(super) root: PathBuf,
    host: Option<Weak<dyn Host>>,
    /// Whole records and not their end, because a power cut makes the log shorter.
    known: HashSet<Vec<u8>>,
}

impl Disk {
    pub(super) fn of(host: &Rc<dyn Host>) -> Self {
        Self { root: host.store_root().to_owned(), host: Some(Rc::downgrade(host)), known: HashSet::new() }
    }

    /// Lists how many records have come since the last call, and the first of them with its queue entry and index slot.
    pub(super) fn changes(&mut self, language: Language) -> Vec<String> {
        let log = Path::new("commitlog").join(FIRST_FILE);
        let (mut at, mut new) = (0, Vec::new());
        while let Some(size) = self.read(&log, at, 4).map(|size| number(&size)).filter(|size| *size > 0)
            && let Some(bytes) = self.read(&log, at, size as usize)
        {
            at += size as u64;
            if self.known.insert(bytes.clone()) {
                new.push(bytes);
            }
        }
        let records: Vec<_> = new.iter().filter_map(|bytes| MessageRecord::decode(bytes).ok()).collect();
        let Some(first) = records.first() else {
            return vec![
                language.say(["no new records in the commit log", "CommitLog 没有新记录"]).to_owned(),
            ];
        };
        let mut named = HashSet::new();
        let topics = records.iter().map(|record| record.topic).filter(|topic| named.insert(*topic));
        let count = |topic| format!("{} × {topic}", records.iter().filter(|it| it.topic == topic).count());
        let counts = topics.map(count).collect::<Vec<_>>().join(", ");
        let head = [&*format!("new records: {counts}. The first:"), &*format!("新记录：{counts}。第一条：")];
        let mut lines = vec![language.say(head).to_owned()];
        lines.extend(self.dump(&log, first.physical_offset as u64, &layout(first)));
        let queue = format!("consumequeue/{}/{}/{FIRST_FILE}", first.topic, first.queue_id);
        let entry = [("physicalOffset", 8), ("size", 4), ("tagsCode", 8)];
        lines.extend(self.dump(Path::new(&queue), first.queue_offset as u64 * 20, &entry));
        lines.extend(self.index(first).unwrap_or_default());
        lines
    }

    /// Lists the slot of a record's first key, and the record's entry in the chain that begins there.
    fn index(&self, record: &MessageRecord<'_>) -> Option<Vec<String>> {
        let key = format!("{}#{}", record.topic, record.property(property_name::KEYS)?.split(' ').next()?);
        let hash = java_string_hash(&key).checked_abs().unwrap_or(0);
        let host = self.host.as_ref()?.upgrade()?;
        let (path, position) = host.index_entry(&self.root, hash, record.physical_offset)?;
        let (path, slots) = (path.strip_prefix(&self.root).ok()?, host.index_slots());
        let slot = hash as u32 % slots;
        let mut lines = vec![format!("slot {slot} = hash({}) % {slots}", readable(key.as_bytes()))];
        lines.extend(self.dump(path, 40 + 4 * u64::from(slot), &[("newestEntry", 4)]));
        let fields = [("keyHash", 4), ("physicalOffset", 8), ("timeDiff", 4), ("olderEntry", 4)];
        lines.extend(self.dump(path, position, &fields));
        Some(lines)
    }

    /// Lists fields of these names and lengths that follow each other in a file.
    fn dump(&self, file: &Path, mut at: u64, fields: &[(&str, usize)]) -> Vec<String> {
        let mut lines = vec![format!("{} @ {at}", file.display())];
        for (name, length) in fields {
            let Some(bytes) = self.read(file, at, *length) else { return Vec::new() };
            at += *length as u64;
            let mut hex: Vec<_> = bytes.iter().take(SHOWN_BYTES).map(|byte| format!("{byte:02x}")).collect();
            hex.extend((*length > SHOWN_BYTES).then(|| "…".to_owned()));
            let value = match (*name, &bytes[..]) {
                ("body" | "topic" | "properties", text) => readable(text),
                ("bornHost" | "storeHost", [a, b, c, d, port @ ..]) => {
                    format!("{a}.{b}.{c}.{d}:{}", number(port))
                }
                _ => number(&bytes).to_string(),
            };
            lines.push(format!("  {:<17} {name} {value}", hex.concat()));
        }
        lines
    }

    fn read(&self, file: &Path, at: u64, length: usize) -> Option<Vec<u8>> {
        let mut bytes = vec![0; length];
        File::open(self.root.join(file)).ok()?.read_exact_at(&mut bytes, at).ok()?;
        Some(bytes)
    }
}

/// Returns the fields of a record with their lengths. The server of a lesson speaks only IPv4.
fn layout(record: &MessageRecord<'_>) -> [(&'static str, usize); 20] {
    [
        ("totalSize", 4),
        ("magic", 4),
        ("bodyCRC", 4),
        ("queueId", 4),
        ("flag", 4),
        ("queueOffset", 8),
        ("physicalOffset", 8),
        ("sysFlag", 4),
        ("bornTimestamp", 8),
        ("bornHost", 8),
        ("storeTimestamp", 8),
        ("storeHost", 8),
        ("reconsumeTimes", 4),
        ("preparedTransactionOffset", 8),
        ("bodyLength", 4),
        ("body", record.body.len()),
        ("topicLength", if record.topic.len() > 127 { 2 } else { 1 }),
        ("topic", record.topic.len()),
        ("propertiesLength", 2),
        ("properties", record.properties.len()),
    ]
}

/// Reads a signed big-endian number.
fn number(bytes: &[u8]) -> i64 {
    let sign = if bytes.first().is_some_and(|first| *first >= 0x80) { -1 } else { 0 };
    bytes.iter().fold(sign, |all, byte| all << 8 | i64::from(*byte))
}
