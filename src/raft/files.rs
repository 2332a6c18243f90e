//! The directory `raft/`: what a member must remember beside its commit log.
//!
//! | file | content | written |
//! |---|---|---|
//! | `vote` | a [`Vote`] in one sector | in place, and synced before anybody hears of it |
//! | `snapshot` | a [`Snapshot`] | replaced whole, after everything that it names is on the disk |
//! | `journal/<position>` | a [`Record`] for each entry since the snapshot; named by their first byte, as log files are | appended to |
//!
//! Each of these is a length and a CRC-32 (four bytes each, big-endian) and a Protocol Buffer. The journal ends before the first
//! record that is not whole. Nothing in it is overwritten: a later record says that entries are cut.
//!
//! The tables include users' passwords, so only the owner may read the directory.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use prost::Message;

use super::Error;
use super::state::State;
use crate::os::FileExt as _;
use crate::store::{self, FileSystem, file_name, list_offsets, replace};

const VOTE: &str = "vote";
const SNAPSHOT: &str = "snapshot";
const JOURNAL: &str = "journal";
/// Length of the vote's file, which a disk writes whole or not at all.
const SECTOR_BYTES: usize = 512;
const HEAD_BYTES: usize = 8;

/// Whom a member has voted for, and whom it may.
#[derive(Clone, Copy, PartialEq, Message)]
pub(super) struct Vote {
    #[prost(uint64, tag = "1")]
    pub term: u64,
    /// 0 for nobody.
    #[prost(uint64, tag = "2")]
    pub voted_for: u64,
    /// Whether it has voted or heard a leader with this directory. Before that it does not know what it promised with another.
    #[prost(bool, tag = "3")]
    pub has_joined: bool,
    /// Term and index of an entry that it may have acknowledged and does not have: it helps to elect nobody with a lesser log.
    #[prost(uint64, tag = "4")]
    pub floor_term: u64,
    #[prost(uint64, tag = "5")]
    pub floor_index: u64,
}

/// Where a start begins.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Snapshot {
    /// Whose directory this is, in words for a person.
    #[prost(string, tag = "1")]
    pub owner: String,
    #[prost(message, required, tag = "2")]
    pub state: State,
    /// Where in the journal the entries behind the state begin.
    #[prost(int64, tag = "3")]
    pub position: i64,
}

/// An entry; or, without `payload`, the note that the log ends with the entry `index`.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Record {
    #[prost(uint64, tag = "1")]
    pub index: u64,
    #[prost(uint64, tag = "2")]
    pub term: u64,
    /// The index that was known to be committed, at most `index`.
    #[prost(uint64, tag = "3")]
    pub committed: u64,
    #[prost(bytes = "bytes", optional, tag = "4")]
    pub payload: Option<Bytes>,
}

/// What the directory holds.
pub(super) struct Found {
    pub vote: Vote,
    pub snapshot: Snapshot,
    /// The entries behind the snapshot, each with its position.
    pub entries: Vec<(i64, Record)>,
    pub committed: u64,
    /// Where the journal ends.
    pub position: i64,
}

/// The end of the journal.
#[derive(Clone)]
pub(super) struct Journal {
    dir: PathBuf,
    file: Arc<File>,
    begin: i64,
    end: i64,
    /// The records before `end` that the file does not have yet.
    buffered: Vec<u8>,
    /// The file before, while it and the new name may not be on the disk.
    former: Option<Arc<File>>,
}

impl Vote {
    pub(super) fn floor(&self) -> (u64, u64) {
        (self.floor_term, self.floor_index)
    }

    /// Returns this vote with a floor that is at least `(term, index)`.
    pub(super) fn with_floor(self, floor: (u64, u64)) -> Self {
        let (floor_term, floor_index) = self.floor().max(floor);
        Self { floor_term, floor_index, ..self }
    }

    /// Returns once the vote is on the disk.
    pub(super) fn save(&self, disk: &dyn FileSystem, dir: &Path) -> Result<(), store::Error> {
        let (path, mut sector) = (dir.join(VOTE), sealed(self));
        sector.resize(SECTOR_BYTES, 0);
        if !path.exists() {
            return replace(disk, &path, &sector, None);
        }
        // In place it takes one wait for the disk, and an election waits for two votes in a row.
        let file = disk.open(&path).map_err(store::Error::io("open", &path))?;
        file.write_all_at(&sector, 0).map_err(store::Error::io("write", &path))?;
        disk.sync(&file).map_err(store::Error::io("flush", &path))
    }
}

impl Snapshot {
    /// Returns once the snapshot is on the disk, and the files of the journal that only former ones needed are deleted.
    pub(super) fn save(&self, disk: &dyn FileSystem, dir: &Path) -> Result<(), store::Error> {
        replace(disk, &dir.join(SNAPSHOT), &sealed(self), None)?;
        let dir = dir.join(JOURNAL);
        for pair in list_offsets(&dir)?.windows(2).take_while(|pair| pair[1].offset <= self.position) {
            let path = dir.join(file_name(pair[0].offset));
            disk.remove(&path).map_err(store::Error::io("delete", &path))?;
        }
        Ok(())
    }
}

impl Found {
    /// Reads the directory, and changes nothing; `None` if no member has begun there.
    pub(super) fn read(dir: &Path) -> Result<Option<Self>, Error> {
        let files = list_offsets(&dir.join(JOURNAL))?;
        if files.is_empty() && !dir.join(SNAPSHOT).exists() {
            return Ok(None);
        }
        let (snapshot, vote): (Snapshot, _) = (load(&dir.join(SNAPSHOT))?, load(&dir.join(VOTE))?);
        let (committed, position) = (snapshot.state.index, snapshot.position);
        let mut found = Self { vote, snapshot, entries: Vec::new(), committed, position };
        for (number, file) in files.iter().enumerate() {
            let next = files.get(number + 1).map_or(i64::MAX, |next| next.offset);
            if !(file.offset..next).contains(&found.position) {
                continue;
            }
            let path = dir.join(JOURNAL).join(file_name(file.offset));
            let bytes = std::fs::read(&path).map_err(store::Error::io("read", &path))?;
            while found.position < next
                && let Some((record, length)) =
                    bytes.get((found.position - file.offset) as usize..).and_then(unsealed)
            {
                found.take(record).ok_or_else(|| Error::Damaged(path.clone()))?;
                found.position += length as i64;
            }
        }
        Ok(Some(found))
    }

    /// Adds the record at `position`; `None` if it cannot follow the others.
    fn take(&mut self, record: Record) -> Option<()> {
        let base = self.snapshot.state.index;
        let before = record.index.checked_sub(base + u64::from(record.payload.is_some()))? as usize;
        self.entries.get(..before)?;
        self.entries.truncate(before);
        self.committed = record.committed.max(base);
        if record.payload.is_some() {
            self.entries.push((self.position, record));
        }
        Some(())
    }
}

impl Journal {
    /// Goes on at `position`, in a new file; returns once all before is on the disk, and all behind is gone.
    pub(super) fn open(disk: &dyn FileSystem, raft_dir: &Path, position: i64) -> Result<Self, store::Error> {
        let dir = raft_dir.join(JOURNAL);
        for named in list_offsets(&dir)? {
            let path = dir.join(file_name(named.offset));
            if named.offset >= position {
                disk.remove(&path).map_err(store::Error::io("delete", &path))?;
                continue;
            }
            // After a failed flush the system takes pages for written that are not.
            let file = disk.open(&path).map_err(store::Error::io("open", &path))?;
            let rewritten = std::fs::read(&path).and_then(|bytes| disk.rewrite(&file, 0, &bytes));
            rewritten.map_err(store::Error::io("write", &path))?;
            disk.sync(&file).map_err(store::Error::io("flush", &path))?;
        }
        let file = create(disk, &dir, position)?;
        disk.sync_dir(&dir)?;
        disk.sync_dir(raft_dir)?;
        Ok(Self { dir, file, begin: position, end: position, buffered: Vec::new(), former: None })
    }

    /// Returns the position of the next record.
    pub(super) fn end(&self) -> i64 {
        self.end
    }

    /// Adds a record in memory. [`Journal::write`] must follow before a sync or a roll.
    pub(super) fn append(&mut self, record: &Record) {
        self.end += push_sealed(&mut self.buffered, record) as i64;
    }

    /// Writes the added records with one system call, without waiting for the disk.
    pub(super) fn write(&mut self) -> Result<(), store::Error> {
        let bytes = std::mem::take(&mut self.buffered);
        let written = self.file.write_all_at(&bytes, (self.end - self.begin) as u64 - bytes.len() as u64);
        written.map_err(|cause| store::Error::io("write to", &self.dir)(cause))
    }

    /// Goes on in a new file, so that this one can be deleted later. Not again before [`Journal::rolled`].
    pub(super) fn roll(&mut self, disk: &dyn FileSystem) -> Result<(), store::Error> {
        assert!(self.buffered.is_empty(), "records are written before a roll");
        if self.end > self.begin {
            let file = create(disk, &self.dir, self.end)?;
            (self.former, self.begin) = (Some(std::mem::replace(&mut self.file, file)), self.end);
        }
        Ok(())
    }

    /// Notes that the journal was synced since it went on in a new file.
    pub(super) fn rolled(&mut self) {
        self.former = None;
    }

    /// Returns once every record is on the disk; a clone can do so on another thread.
    pub(super) fn sync(&self, disk: &dyn FileSystem) -> Result<(), store::Error> {
        assert!(self.buffered.is_empty(), "records are written before a sync");
        for file in self.former.iter().chain([&self.file]) {
            disk.sync(file).map_err(store::Error::io("flush", &self.dir))?;
        }
        if self.former.is_some() { disk.sync_dir(&self.dir) } else { Ok(()) }
    }
}

/// Takes a directory and all that it holds away from other users. Files that are created later get its permissions.
pub(super) fn make_private(path: &Path) {
    if let Err(cause) = crate::os::make_private(path) {
        tracing::warn!("cannot make {} readable only by its owner: {cause}", path.display());
    }
    for entry in std::fs::read_dir(path).into_iter().flatten().flatten() {
        if entry.file_type().is_ok_and(|kind| !kind.is_symlink()) {
            make_private(&entry.path());
        }
    }
}

fn create(disk: &dyn FileSystem, dir: &Path, position: i64) -> Result<Arc<File>, store::Error> {
    let path = dir.join(file_name(position));
    disk.create(&path, 0).map(Arc::new).map_err(store::Error::io("create", &path))
}

fn load<T: Message + Default>(path: &Path) -> Result<T, Error> {
    let bytes = match std::fs::read(path) {
        Err(cause) if cause.kind() == io::ErrorKind::NotFound => Vec::new(),
        read => read.map_err(store::Error::io("read", path))?,
    };
    unsealed(&bytes).map(|(value, _)| value).ok_or_else(|| Error::Damaged(path.to_owned()))
}

fn sealed(value: &impl Message) -> Vec<u8> {
    let mut bytes = Vec::new();
    push_sealed(&mut bytes, value);
    bytes
}

/// Appends a value with its length and checksum, and returns how many bytes that took.
fn push_sealed(out: &mut Vec<u8>, value: &impl Message) -> usize {
    let body = value.encode_to_vec();
    out.reserve(HEAD_BYTES + body.len());
    out.extend_from_slice(&(body.len() as u32).to_be_bytes());
    out.extend_from_slice(&crc32fast::hash(&body).to_be_bytes());
    out.extend_from_slice(&body);
    HEAD_BYTES + body.len()
}

/// Returns the value with which `bytes` begin, and its length. No value is empty, so zeros are none.
fn unsealed<T: Message + Default>(bytes: &[u8]) -> Option<(T, usize)> {
    let (length, rest) = bytes.split_first_chunk()?;
    let (checksum, rest) = rest.split_first_chunk()?;
    let body = rest.get(..u32::from_be_bytes(*length) as usize)?;
    if body.is_empty() || crc32fast::hash(body) != u32::from_be_bytes(*checksum) {
        return None;
    }
    Some((T::decode(body).ok()?, HEAD_BYTES + body.len()))
}
