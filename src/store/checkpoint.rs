//! The checkpoint file: how far queues and log are known to be on the disk; mirrors `StoreCheckpoint`.
//!
//! | byte | field |
//! |---|---|
//! | 0 | store timestamp up to which the log is flushed |
//! | 8 | store timestamp up to which the consume queues are flushed |
//! | 16 | end timestamp of the last full index file |
//! | 24 | offset up to which the master is flushed (slaves) |
//! | 32 | physical offset of the last dispatched record |
//! | 40 | physical offset up to which the queues are flushed (Apache 5.4 and later) |
//! | 64 | `RMQLSAFE`, if the next field is there; the reference leaves both alone |
//! | 72 | physical offset below which log, queues and index are on the disk |
//! | 80 | `RMQWHOLE`, if the next field is there; the reference leaves both alone |
//! | 88 | physical offset below which every record of the log is on the disk, whole |
//! | 96 | `RMQL_LMQ`, if the store has LMQs and the next three fields are there |
//! | 104 | version of `lmq/table` |
//! | 112 | physical offset of the first record that this version does not reflect |
//! | 120 | 1 from a clean stop until the next start |
//! | 128 | `RMQLBACK`, if the next field is there |
//! | 136 | ascending physical offsets of the latest [`SETBACKS_MAX`] setbacks (see `by_time`); 0 in unused places |
//!
//! Byte 32 lets a start find the end of the log without reading it from the beginning; the reference writes it too, at
//! recovery, and ignores it otherwise. Byte 72 says the same as the timestamps, but stays right when the clock is set
//! back. Byte 88 is written with each flush of the log, but is flushed itself only when a record could be taken for a
//! torn one (see `commit_log::looks_torn`).

use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use super::Error;
use super::disk::FileSystem;
use super::mapped_file::OwnedMap;

/// Length of the file in bytes.
const CHECKPOINT_BYTES: usize = 4_096;
/// Position and bytes of a mark, which says that the field behind it is there.
type Mark = (usize, [u8; 8]);
const SAFE: Mark = (64, *b"RMQLSAFE");
const WHOLE: Mark = (80, *b"RMQWHOLE");
const LMQ: Mark = (96, *b"RMQL_LMQ");
const SETBACKS: Mark = (128, *b"RMQLBACK");
/// Most setbacks that are noted.
pub(super) const SETBACKS_MAX: usize = 400;
/// How far below its timestamps the checkpoint is trusted, milliseconds.
const SAFETY_MS: i64 = 3_000;

/// The mapped checkpoint file.
#[derive(Debug)]
pub(crate) struct Checkpoint {
    path: PathBuf,
    map: Mutex<OwnedMap>,
}

/// A field of the checkpoint; the number is its position.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Field {
    Physic = 0,
    Logics = 8,
    Index = 16,
    Confirm = 32,
    ApacheLogics = 40,
    Safe = 72,
    Whole = 88,
    LmqVersion = 104,
    LmqReplay = 112,
    LmqClosed = 120,
}

/// What the checkpoint says about the LMQs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LmqMark {
    /// The version of their table on the disk; 0 if none was written yet.
    pub(crate) version: i64,
    /// That table reflects every record before this offset.
    pub(crate) replay_from: i64,
}

impl Checkpoint {
    /// Opens the file, or makes one of zeros.
    pub(crate) fn open(path: &Path, disk: &dyn FileSystem) -> Result<Self, Error> {
        let file = disk.create(path, CHECKPOINT_BYTES as u64).map_err(Error::io("open", path))?;
        // Writing to a mapped page for which the volume has no space would kill the process.
        disk.allocate(&file, 0, CHECKPOINT_BYTES as u64).map_err(Error::io("allocate space in", path))?;
        let map = OwnedMap::new(&file, CHECKPOINT_BYTES).map_err(Error::io("map", path))?;
        Ok(Self { path: path.to_owned(), map: Mutex::new(map) })
    }

    fn map(&self) -> MutexGuard<'_, OwnedMap> {
        self.map.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a field.
    pub(crate) fn get(&self, field: Field) -> i64 {
        let at = field as usize;
        i64::from_be_bytes(self.map()[at..at + 8].try_into().expect("eight bytes"))
    }

    /// Sets a field in the page cache.
    pub(crate) fn set(&self, field: Field, value: i64) {
        let at = field as usize;
        self.map()[at..at + 8].copy_from_slice(&value.to_be_bytes());
    }

    /// Returns the store timestamp before which everything is on the disk, with a margin.
    pub(crate) fn min_timestamp(&self) -> i64 {
        self.get(Field::Physic).min(self.get(Field::Logics)).saturating_sub(SAFETY_MS).max(0)
    }

    fn marked(&self, (at, mark): Mark, field: Field) -> Option<i64> {
        let is_there = self.map()[at..at + mark.len()] == mark;
        is_there.then(|| self.get(field))
    }

    fn set_marked(&self, (at, mark): Mark, field: Field, value: i64) {
        self.set(field, value);
        self.map()[at..at + mark.len()].copy_from_slice(&mark);
    }

    /// Returns the offset below which log, queues and index are on the disk; `None` when it was never noted.
    pub(crate) fn safe(&self) -> Option<i64> {
        self.marked(SAFE, Field::Safe)
    }

    /// Withdraws the guarantee that any queue entry is on the disk.
    pub(crate) fn distrust_queues(&self) {
        self.set(Field::Logics, 0);
        self.set_safe(0);
    }

    /// Notes the offset below which log, queues and index are on the disk.
    pub(crate) fn set_safe(&self, offset: i64) {
        if self.get(Field::ApacheLogics) > offset {
            // After a crash Apache would dispatch only from there on. With 0 it uses the timestamps.
            self.set(Field::ApacheLogics, 0);
        }
        self.set_marked(SAFE, Field::Safe, offset);
    }

    /// Returns the offset below which every record of the log is on the disk, whole; `None` when it is unknown.
    pub(crate) fn whole(&self) -> Option<i64> {
        self.marked(WHOLE, Field::Whole)
    }

    /// Notes the offset below which every record of the log is on the disk, whole.
    pub(crate) fn set_whole(&self, offset: i64) {
        self.set_marked(WHOLE, Field::Whole, offset);
    }

    /// Notes that it is unknown which records are whole.
    pub(crate) fn forget_whole(&self) {
        let (at, mark) = WHOLE;
        self.map()[at..at + mark.len()].fill(0);
    }

    /// Returns what is noted about the LMQs; `None` if the store has never had one.
    pub(crate) fn lmq(&self) -> Option<LmqMark> {
        let version = self.marked(LMQ, Field::LmqVersion)?;
        Some(LmqMark { version, replay_from: self.get(Field::LmqReplay) })
    }

    /// Notes the state of the LMQs of a running store, or that there are none.
    pub(crate) fn set_lmq(&self, mark: Option<LmqMark>) {
        let Some(LmqMark { version, replay_from }) = mark else {
            return self.map()[LMQ.0..LMQ.0 + LMQ.1.len()].fill(0);
        };
        self.set(Field::LmqClosed, 0);
        self.set(Field::LmqReplay, replay_from);
        self.set_marked(LMQ, Field::LmqVersion, version);
    }

    /// Returns the ascending offsets at which store times may go back, and whether these are all.
    pub(super) fn setbacks(&self) -> (Vec<i64>, bool) {
        let mut offsets = read_setbacks(&self.map());
        let is_complete = offsets.len() < SETBACKS_MAX;
        // A kill or a power failure may have interrupted a change.
        offsets.sort_unstable();
        (offsets, is_complete)
    }

    /// Notes that the record at this offset may be older than the one before it.
    #[cold]
    pub(super) fn note_setback(&self, offset: i64) {
        let mut map = self.map();
        let mut offsets = read_setbacks(&map);
        let Err(place) = offsets.binary_search(&offset) else { return };
        offsets.insert(place, offset);
        let (at, mark) = SETBACKS;
        let latest = &offsets[offsets.len().saturating_sub(SETBACKS_MAX)..];
        for (field, offset) in map[at + mark.len()..].as_chunks_mut().0.iter_mut().zip(latest) {
            *field = offset.to_be_bytes();
        }
        map[at..at + mark.len()].copy_from_slice(&mark);
    }

    /// Returns once the file is on the disk.
    pub(crate) fn flush(&self, disk: &dyn FileSystem) -> Result<(), Error> {
        let map = self.map();
        let bytes = 0..CHECKPOINT_BYTES as u64;
        disk.sync_mapped(&self.path, bytes, &|| map.flusher().flush()).map_err(Error::io("flush", &self.path))
    }
}

fn read_setbacks(checkpoint: &[u8]) -> Vec<i64> {
    let (at, mark) = SETBACKS;
    let Some(fields) = checkpoint[at..].strip_prefix(&mark) else { return Vec::new() };
    let offsets = fields.as_chunks().0.iter().take(SETBACKS_MAX).map(|field| i64::from_be_bytes(*field));
    offsets.filter(|offset| *offset > 0).collect()
}
