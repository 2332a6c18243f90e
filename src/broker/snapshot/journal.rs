//! The journal of a reset or restore: a file that holds the whole [`Replacement`] until all of it is on the disk.
//!
//! A replacement changes the commit log, the queues, the clock and the configuration files. The journal appears in one
//! rename before the first change and is removed after the last, so a start that finds it repeats the replacement. The
//! file has one line of JSON, followed by the snapshot's records in the commit log's format. Records that are in the flushed
//! log are left out: `stretches` says where they are, and the store keeps their files until the journal is gone.
//! Other brokers ignore it. If it holds users, only its owner can read it.

use std::collections::{BTreeMap, HashSet};
use std::io::{self, BufRead as _, BufReader, BufWriter, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use rmq_lite_acl::{User, user};
use serde::{Deserialize, Serialize};

use super::{Replacement, Snapshot, Unacknowledged};
use crate::broker::reset::Kept;
use crate::store::{Error, MessageStore, PhysicalOffset, Stretch};
use crate::wire::body::group::SubscriptionGroupConfig;
use crate::wire::body::pop::SetMessageRequestModeRequestBody;
use crate::wire::body::topic::TopicConfig;
use crate::wire::message::MessageRecord;

/// The format of a journal that holds all its records.
const FORMAT_WHOLE: &str = "rmq-lite restore journal 1";
/// The format of a journal with `stretches`.
const FORMAT_STRETCHES: &str = "rmq-lite restore journal 2";

#[derive(Serialize, Deserialize)]
struct Header {
    format: String,
    keeps_topics: bool,
    keeps_groups: bool,
    skew_ms: Option<i64>,
    topics_in_use: HashSet<String>,
    snapshot: Option<Tables>,
    /// All records in their order: the log offset, or null for the file's next bytes, and the number of bytes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    stretches: Vec<(Option<i64>, usize)>,
}

impl Header {
    fn first_log_offset(&self) -> Option<PhysicalOffset> {
        self.stretches.iter().filter_map(|(offset, _)| *offset).min().map(PhysicalOffset)
    }
}

/// A snapshot without its records.
#[derive(Serialize, Deserialize)]
struct Tables {
    taken_ms: i64,
    skew_ms: i64,
    topics: Vec<TopicConfig>,
    groups: Vec<SubscriptionGroupConfig>,
    records: usize,
    progress: BTreeMap<String, BTreeMap<i32, i64>>,
    unacknowledged: Vec<Unacknowledged>,
    request_modes: Vec<SetMessageRequestModeRequestBody>,
    has_all_request_modes: bool,
    forbidden: Vec<(String, String)>,
    /// Those of a seed file. A snapshot's include configured users, which are never written.
    #[serde(default)]
    users: Vec<User>,
    #[serde(default)]
    stored_users: Option<Vec<User>>,
}

/// Returns where the journal of a store is.
pub(super) fn path(store: &MessageStore) -> PathBuf {
    store.options().restore_journal()
}

/// Writes the journal; returns once it is on the disk.
pub(super) fn write(store: &MessageStore, replacement: &Replacement) -> Result<(), Error> {
    // The journal of a failed restore stays valid until this one replaces it.
    let pinned_before = store.pinned_from();
    let records = replacement.snapshot.as_ref().map_or(&[][..], |snapshot| &snapshot.records);
    let stretches = store.pin_flushed(records);
    let header = header(replacement, &stretches);
    let written = write_file(store, &header, records_outside_log(records, &stretches));
    store.pin_from(if written.is_ok() { header.first_log_offset() } else { pinned_before });
    written
}

fn records_outside_log<'a>(
    mut records: &'a [Bytes],
    stretches: &[Stretch],
) -> impl Iterator<Item = &'a Bytes> {
    let outside = stretches
        .iter()
        .filter_map(move |stretch| records.split_off(..stretch.records).filter(|_| stretch.offset.is_none()));
    outside.flatten()
}

fn write_file<'a>(
    store: &MessageStore,
    header: &Header,
    records: impl Iterator<Item = &'a Bytes>,
) -> Result<(), Error> {
    let (path, disk) = (path(store), store.disk());
    let partial = partial(&path);
    let has_users = |it: &Tables| it.users.iter().chain(it.stored_users.iter().flatten()).next().is_some();
    let created =
        if header.snapshot.as_ref().is_some_and(has_users) { create_private(&partial) } else { Ok(()) };
    let written = created.and_then(|()| disk.create(&partial, 0)).and_then(|file| {
        let mut out = BufWriter::with_capacity(1 << 16, &file);
        serde_json::to_writer(&mut out, header)?;
        out.write_all(b"\n")?;
        for record in records {
            out.write_all(record)?;
        }
        out.flush()?;
        disk.sync(&file)?;
        disk.rename(&partial, &path)
    });
    if let Err(cause) = written {
        let _ = disk.remove(&partial);
        return Err(Error::io("write", &path)(cause));
    }
    disk.sync_dir(&store.options().root).inspect_err(|_| drop(disk.remove(&path)))
}

/// Removes the journal; returns once no crash can bring it back.
pub(super) fn remove(store: &MessageStore) -> Result<(), Error> {
    let path = path(store);
    store.disk().remove(&path).map_err(Error::io("remove", &path))?;
    store.disk().sync_dir(&store.options().root)?;
    store.pin_from(None);
    Ok(())
}

/// Pins the records that a journal from an earlier start refers to. Call before the store starts; [`read`] reports errors.
pub(super) fn pin_records(store: &MessageStore) {
    let first_line =
        std::fs::File::open(path(store)).ok().and_then(|file| BufReader::new(file).lines().next()?.ok());
    let header = first_line.and_then(|line| serde_json::from_str::<Header>(&line).ok());
    store.pin_from(header.and_then(|header| header.first_log_offset()));
}

/// Reads the journal, if there is one, and removes a file that a crash left incomplete.
pub(super) fn read(store: &MessageStore) -> Result<Option<Replacement>, Error> {
    let path = path(store);
    let _ = store.disk().remove(&partial(&path));
    match std::fs::read(&path).and_then(|bytes| parse(store, &bytes.into())) {
        Ok(replacement) => Ok(Some(replacement)),
        Err(cause) if cause.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(cause) => Err(Error::io("read", &path)(cause)),
    }
}

fn create_private(path: &Path) -> io::Result<()> {
    let _ = crate::os::remove_file(path);
    let mut options = std::fs::File::options();
    crate::os::set_mode(options.write(true).create_new(true), 0o600);
    options.open(path).map(drop)
}

fn partial(path: &Path) -> PathBuf {
    path.with_extension("partial")
}

fn header(replacement: &Replacement, stretches: &[Stretch]) -> Header {
    let copy = |user: &Arc<User>| User::clone(user);
    let tables = |snapshot: &Snapshot| Tables {
        taken_ms: snapshot.taken_ms,
        skew_ms: snapshot.skew_ms,
        topics: snapshot.topics.iter().map(|config| TopicConfig::clone(config)).collect(),
        groups: snapshot.groups.iter().map(|config| SubscriptionGroupConfig::clone(config)).collect(),
        records: snapshot.records.len(),
        progress: snapshot.progress.clone(),
        unacknowledged: snapshot.unacknowledged.clone(),
        request_modes: snapshot.request_modes.clone(),
        has_all_request_modes: snapshot.has_all_request_modes,
        forbidden: snapshot.forbidden.clone(),
        users: snapshot.users.iter().filter(|_| snapshot.stored_users.is_none()).map(copy).collect(),
        stored_users: snapshot.stored_users.as_ref().map(|users| users.values().map(copy).collect()),
    };
    let refers_to_log = stretches.iter().any(|stretch| stretch.offset.is_some());
    let listed = stretches.iter().filter(|_| refers_to_log);
    Header {
        format: if refers_to_log { FORMAT_STRETCHES } else { FORMAT_WHOLE }.to_owned(),
        stretches: listed.map(|stretch| (stretch.offset.map(|offset| offset.0), stretch.bytes)).collect(),
        keeps_topics: replacement.kept.contains(&Kept::Topics),
        keeps_groups: replacement.kept.contains(&Kept::Groups),
        skew_ms: replacement.skew_ms,
        topics_in_use: replacement.topics_in_use.clone(),
        snapshot: replacement.snapshot.as_deref().map(tables),
    }
}

fn damaged() -> io::Error {
    io::Error::other("the file is damaged, or was written by a newer release")
}

/// Splits bytes into records, up to the first damaged one. Each comes with the log offset that it names.
fn split_records(bytes: &Bytes) -> impl Iterator<Item = (Bytes, i64)> {
    MessageRecord::decode_with_bytes(bytes)
        .map_while(|(encoded, record)| Some((bytes.slice_ref(encoded), record.ok()?.physical_offset)))
}

/// Appends the records of `bytes` bytes of the log to `records`.
fn read_from_log(
    store: &MessageStore,
    offset: i64,
    bytes: usize,
    records: &mut Vec<Bytes>,
) -> io::Result<()> {
    let found = store.log_bytes(PhysicalOffset(offset), bytes).unwrap_or_default();
    let mut next = offset;
    for (record, named_offset) in split_records(&found) {
        if named_offset != next {
            break;
        }
        next += record.len() as i64;
        records.push(record);
    }
    if (next - offset) as usize == bytes {
        return Ok(());
    }
    Err(io::Error::other(format!("the commit log has lost a message of the snapshot, at offset {next}")))
}

/// Returns all records of a journal; `own` is what follows its header.
fn records(store: &MessageStore, header: &Header, mut own: Bytes) -> io::Result<Vec<Bytes>> {
    let stretches = match &*header.format {
        FORMAT_WHOLE => &[(None, own.len())][..],
        FORMAT_STRETCHES => &header.stretches,
        _ => return Err(damaged()),
    };
    let mut records = Vec::new();
    for &(offset, bytes) in stretches {
        match offset {
            Some(offset) => read_from_log(store, offset, bytes, &mut records)?,
            None if bytes > own.len() => return Err(damaged()),
            None => records.extend(split_records(&own.split_to(bytes)).map(|(record, _)| record)),
        }
    }
    let expected = header.snapshot.as_ref().map_or(0, |tables| tables.records);
    if records.len() == expected { Ok(records) } else { Err(damaged()) }
}

fn parse(store: &MessageStore, bytes: &Bytes) -> io::Result<Replacement> {
    let end = memchr::memchr(b'\n', bytes).ok_or_else(damaged)?;
    let header: Header = serde_json::from_slice(&bytes[..end]).map_err(|_| damaged())?;
    let records = records(store, &header, bytes.slice(end + 1..))?;
    let snapshot = header.snapshot.map(|tables| Snapshot {
        taken_ms: tables.taken_ms,
        skew_ms: tables.skew_ms,
        topics: tables.topics.into_iter().map(Arc::new).collect(),
        groups: tables.groups.into_iter().map(Arc::new).collect(),
        records,
        progress: tables.progress,
        unacknowledged: tables.unacknowledged,
        request_modes: tables.request_modes,
        has_all_request_modes: tables.has_all_request_modes,
        forbidden: tables.forbidden,
        users: tables.users.into_iter().map(Arc::new).collect(),
        stored_users: tables.stored_users.map(|users| Arc::new(user::table(users))),
        summary: std::sync::OnceLock::new(),
    });
    let kept = [(header.keeps_topics, Kept::Topics), (header.keeps_groups, Kept::Groups)];
    Ok(Replacement {
        kept: kept.into_iter().filter_map(|(keeps, kept)| keeps.then_some(kept)).collect(),
        snapshot: snapshot.map(Arc::new),
        skew_ms: header.skew_ms,
        topics_in_use: header.topics_in_use,
        is_durable: true,
        frees_log: false,
    })
}

#[cfg(test)]
mod tests;
