//! Raft's log over the commit log: the library's `Storage`, and what applies committed entries to the store.
//!
//! An entry's `context` is its [`Payload`]. Its records are in the commit log and nowhere else: `data` holds them only on the way
//! from a leader to a follower. The journal and the commit log reach the disk independently, so a start keeps the longest
//! beginning of the log on which both agree. Only the latest entries are kept; whoever needs older ones copies the commit log.

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Arc;

use ::raft::eraftpb::{self, Entry, EntryType, HardState};
use ::raft::{GetEntriesContext, RaftState, Storage, StorageError};
use bytes::Bytes;
use parking_lot::Mutex;
use prost::Message as _;

use super::files::{self, Found, Journal, Record, Snapshot, Vote};
use super::state::{
    ADOPTED_INDEX, FIRST_TERM, MemberChange, Payload, RowChange, Rows, RowsUpdate, State, deletion_of, row_of,
};
use super::{DIRECTORY, Error, RaftOptions};
use crate::changed_names::ChangedNames;
use crate::lifecycle::blocking;
use crate::store::{self, Deletion, DeletionKind, LogBounds, MessageStore};

/// Bytes before an offset by which two members compare their commit logs.
const COMPARED_BYTES: i64 = 4_096;

/// Work for a thread that may wait for the disk.
pub(super) type DiskWork = Box<dyn FnOnce() -> Result<(), store::Error> + Send>;

/// The log of one member.
pub(super) struct Log {
    store: Arc<MessageStore>,
    options: Arc<RaftOptions>,
    dir: PathBuf,
    vote: Vote,
    journal: Journal,
    /// What is applied.
    state: State,
    changed_rows: ChangedNames,
    /// The entry `base`, of which only term and end are of use, and all behind it.
    units: VecDeque<Unit>,
    base: u64,
    /// The committed index that the journal has.
    noted: u64,
    /// Where the journal ended at the last snapshot.
    snapshot_position: i64,
    /// Whether work on another thread may still write a snapshot; locked while it does.
    is_open: Arc<Mutex<bool>>,
}

/// An entry in memory.
#[derive(Default)]
struct Unit {
    term: u64,
    payload: Bytes,
    changes_members: bool,
    /// Bytes of its records, and where the commit log ends with it.
    bytes: u32,
    log_end: i64,
    /// Where it is in the journal.
    position: i64,
}

impl Unit {
    fn new(term: u64, encoded: Bytes, log_end_before: i64, position: i64) -> Result<Self, Error> {
        let payload = Payload::decode(&*encoded)?;
        let (changes_members, log_end) = (payload.member.is_some(), payload.log_end(log_end_before));
        Ok(Self { term, payload: encoded, changes_members, bytes: payload.bytes, log_end, position })
    }

    fn log_begin(&self) -> i64 {
        self.log_end - i64::from(self.bytes)
    }
}

/// Returns the snapshot's entry and those behind it whose records a commit log has that ends at `written`.
fn units_of(found: &Found, written: i64) -> VecDeque<Unit> {
    let State { term, mut log_end, .. } = found.snapshot.state;
    let entries = found.entries.iter().map_while(move |(position, record)| {
        let unit = Unit::new(record.term, record.payload.clone()?, log_end, *position).ok()?;
        log_end = unit.log_end;
        (log_end <= written).then_some(unit)
    });
    [Unit { term, log_end, position: found.snapshot.position, ..Unit::default() }]
        .into_iter()
        .chain(entries)
        .collect()
}

/// Says what the recovery of the store keeps of a commit log that ends at `written`.
pub(super) fn bounds(found: Option<&Found>, written: i64) -> LogBounds {
    let Some(found) = found else { return LogBounds { committed: written, end: written } };
    let end = units_of(found, written).back().map_or(0, |last| last.log_end);
    // A log of which no entry knows is not cut here: `Log::open` puts it aside, if it was in use.
    LogBounds { committed: found.snapshot.state.log_end, end: if end == 0 { written } else { end } }
}

/// Returns a checksum of the bytes before `end`; `None` if the commit log does not have them.
pub(super) fn checksum_before(store: &MessageStore, end: i64) -> Option<u32> {
    let in_file = (end - 1).rem_euclid(store.options().commit_log_file_bytes as i64) + 1;
    let bytes = in_file.min(COMPARED_BYTES);
    store.log_slice(end - bytes, bytes as usize).map(|bytes| crc32fast::hash(&bytes))
}

impl Log {
    /// Makes `raft/` unless it is there. The messages of a plain master, with `rows` as its tables, become the group's first state;
    /// with `adopts_tables` also if there are no messages.
    pub(super) fn create(
        store: &MessageStore,
        options: &RaftOptions,
        adopts_tables: bool,
        rows: impl FnOnce() -> Rows,
    ) -> Result<(), Error> {
        let dir = store.options().root.join(DIRECTORY);
        if Found::read(&dir)?.is_some() {
            files::make_private(&dir);
            return Ok(());
        }
        let mut state = State::empty(options.first_members());
        let log_end = store.max_physical_offset().0;
        if log_end > 0 || adopts_tables {
            store.flush_all()?;
            state = State { index: ADOPTED_INDEX, rows_index: ADOPTED_INDEX, log_end, rows: rows(), ..state };
            state.rows.extend(store.deletions().iter().map(row_of));
            // Copies of one directory are one group, and need not be copied again.
            let checksum = u64::from(checksum_before(store, log_end).unwrap_or_default());
            state.identity = checksum << 32 | u64::from(crc32fast::hash(&state.encode_to_vec())) | 1;
        }
        Vote { term: FIRST_TERM, ..Vote::default() }.save(store.disk(), &dir)?;
        files::make_private(&dir);
        Ok(Snapshot { owner: options.owner(), state, position: 0 }.save(store.disk(), &dir)?)
    }

    /// Reads `raft/`, makes journal and commit log agree, and applies what is known to be committed. Blocks.
    pub(super) fn open(store: Arc<MessageStore>, options: Arc<RaftOptions>) -> Result<Self, Error> {
        store.check_poison()?;
        let dir = store.options().root.join(DIRECTORY);
        let found = Found::read(&dir)?.ok_or_else(|| Error::Damaged(dir.clone()))?;
        // A process that was killed may have written it without a sync.
        found.vote.save(store.disk(), &dir)?;
        let mut log = Self {
            units: units_of(&found, store.max_physical_offset().0),
            journal: Journal::open(store.disk(), &dir, found.position)?,
            vote: found.vote,
            base: found.snapshot.state.index,
            noted: found.committed,
            snapshot_position: found.snapshot.position,
            state: found.snapshot.state,
            changed_rows: ChangedNames::default(),
            is_open: Arc::new(Mutex::new(true)),
            store,
            options,
            dir,
        };
        if log.units.len() <= found.entries.len() {
            log.truncate(log.last().1)?;
        }
        if !log.store.truncate_log(log.log_end())? {
            log.begin_again()?;
            return Self::open(log.store.clone(), log.options.clone());
        }
        if log.must_sync() {
            log.store.flush_all()?;
        }
        log.dispatch(log.state.log_end, &log.state.deletions())?;
        while log.state.index < log.noted {
            log.apply_next()?;
        }
        Ok(log)
    }

    /// Says whether an entry counts as stored only when it is on the disk.
    pub(super) fn must_sync(&self) -> bool {
        self.store.options().flush_disk_type == store::FlushDiskType::Sync
    }

    pub(super) fn state(&self) -> &State {
        &self.state
    }

    /// See [`super::Member::take_rows`].
    pub(super) fn take_rows(&mut self, needs_all: bool) -> RowsUpdate {
        let rows = &self.state.rows;
        let change = |key| RowChange { value: rows.get(&key).cloned(), key };
        match self.changed_rows.take().filter(|_| !needs_all) {
            Some(keys) => RowsUpdate::Changes(keys.into_iter().map(change).collect()),
            None => RowsUpdate::All(rows.clone()),
        }
    }

    pub(super) fn vote(&self) -> Vote {
        self.vote
    }

    /// Returns once this is the vote on the disk.
    pub(super) fn save_vote(&mut self, vote: Vote) -> Result<(), Error> {
        if vote != self.vote {
            blocking(|| vote.save(self.store.disk(), &self.dir))?;
            self.vote = vote;
        }
        Ok(())
    }

    fn unit(&self, index: u64) -> Option<&Unit> {
        self.units.get(index.checked_sub(self.base)? as usize)
    }

    /// Returns term and index of the last entry.
    pub(super) fn last(&self) -> (u64, u64) {
        let behind = self.units.len() - 1;
        (self.units[behind].term, self.base + behind as u64)
    }

    /// Returns where the commit log ends with the last entry.
    pub(super) fn log_end(&self) -> i64 {
        self.units[self.units.len() - 1].log_end
    }

    /// Returns where it ends with the entry `index`, if that is kept.
    pub(super) fn log_end_at(&self, index: u64) -> Option<i64> {
        self.unit(index).map(|unit| unit.log_end)
    }

    /// Returns the records of the entry `index`; `None` if they are deleted.
    pub(super) fn records(&self, index: u64) -> Option<Bytes> {
        let unit = self.unit(index)?;
        if unit.bytes == 0 {
            Some(Bytes::new())
        } else {
            self.store.log_slice(unit.log_begin(), unit.bytes as usize)
        }
    }

    /// Appends an entry, in the place of those that have its index or a later one. A leader's own has its records in the commit
    /// log already. The entry survives a kill only after [`Log::write_journal`].
    pub(super) fn append(&mut self, entry: &Entry, committed: u64) -> Result<(), Error> {
        if entry.index <= self.last().1 {
            self.truncate(entry.index - 1)?;
            self.cut_commit_log()?;
        }
        // A copy, which does not keep the buffer of a connection.
        let payload = Bytes::copy_from_slice(&entry.context);
        let unit = Unit::new(entry.term, payload.clone(), self.log_end(), self.journal.end())?;
        if !entry.data.is_empty() {
            self.store.append_committable(unit.log_begin(), &entry.data)?;
        }
        self.noted = committed.min(entry.index);
        let record =
            Record { index: entry.index, term: entry.term, committed: self.noted, payload: Some(payload) };
        self.journal.append(&record);
        self.units.push_back(unit);
        Ok(())
    }

    /// Writes the appended entries to the journal's file.
    pub(super) fn write_journal(&mut self) -> Result<(), Error> {
        Ok(self.journal.write()?)
    }

    /// Removes the entries behind `last`, and returns once that is on the disk: only then other records may take the place of theirs.
    pub(super) fn truncate(&mut self, last: u64) -> Result<(), Error> {
        self.units.truncate((last - self.base) as usize + 1);
        self.note(self.noted.max(self.state.index).min(last))?;
        Ok(blocking(|| self.journal.sync(self.store.disk()))?)
    }

    /// Cuts what the commit log has behind the last entry.
    pub(super) fn cut_commit_log(&self) -> Result<(), Error> {
        let is_cut = self.store.max_physical_offset().0 == self.log_end()
            || blocking(|| self.store.truncate_log(self.log_end()))?;
        if is_cut { Ok(()) } else { Err(Error::Diverged) }
    }

    /// Writes into the journal what is applied, unless a later entry has done so.
    pub(super) fn note_applied(&mut self) -> Result<(), Error> {
        if self.noted < self.state.index { self.note(self.state.index) } else { Ok(()) }
    }

    fn note(&mut self, committed: u64) -> Result<(), Error> {
        self.noted = committed;
        self.journal.append(&Record { index: self.last().1, committed, ..Record::default() });
        self.write_journal()
    }

    /// Applies the next entry, which is committed; returns what it changes of the members.
    pub(super) fn apply_next(&mut self) -> Result<Option<MemberChange>, Error> {
        let unit = self.unit(self.state.index + 1).expect("only entries of the log are committed");
        let payload = Payload::decode(&*unit.payload)?;
        let deletions = payload.rows.iter().filter_map(|row| deletion_of(&row.key, row.value.as_ref()?));
        self.dispatch(unit.log_end, &deletions.collect::<Vec<_>>())?;
        let (change, is_founding) = (payload.member.clone(), payload.identity != 0);
        let term = unit.term;
        payload.rows.iter().for_each(|row| self.changed_rows.insert(&row.key));
        self.state.apply(term, payload);
        // Whoever lacks the group's first entry gets a snapshot, for its `dLegerPeers` may not name the first members.
        let kept = if is_founding { 0 } else { self.options.journal_bytes };
        while self.base < self.state.index && self.journal.end() - self.units[1].position > kept {
            self.units.pop_front();
            self.base += 1;
        }
        Ok(change)
    }

    /// Makes the commit log before `end` readable, except what these deletions hide.
    fn dispatch(&self, end: i64, deletions: &[Deletion]) -> Result<(), store::Error> {
        self.delete(deletions, DeletionKind::Topic)?;
        self.store.commit_until(end);
        self.delete(deletions, DeletionKind::Messages)
    }

    fn delete(&self, deletions: &[Deletion], kind: DeletionKind) -> Result<(), store::Error> {
        let mut chosen = deletions.iter().filter(|deletion| deletion.kind == kind);
        chosen.try_for_each(|deletion| blocking(|| self.store.apply_deletion(deletion)))
    }

    /// Returns where the journal ends.
    pub(super) fn position(&self) -> i64 {
        self.journal.end()
    }

    /// Returns the work that brings the journal to the disk, and under SYNC_FLUSH the records of its entries.
    pub(super) fn sync(&self) -> DiskWork {
        let (journal, store, with_records) = (self.journal.clone(), self.store.clone(), self.must_sync());
        Box::new(move || {
            journal.sync(store.disk())?;
            // Second, because the store's flush thread is at it already.
            if with_records { store.flush_all() } else { Ok(()) }
        })
    }

    /// Returns the work that writes a snapshot, if the journal has grown enough. [`Log::compacted`] must follow it.
    pub(super) fn compact(&mut self) -> Result<Option<DiskWork>, Error> {
        if self.journal.end() - self.snapshot_position < self.options.journal_bytes {
            return Ok(None);
        }
        self.journal.roll(self.store.disk())?;
        self.snapshot_position = self.journal.end();
        let position = self.unit(self.state.index + 1).map_or(self.journal.end(), |next| next.position);
        let (save, is_open) = (self.snapshot_work(self.state.clone(), position), self.is_open.clone());
        Ok(Some(Box::new(move || {
            let is_open = is_open.lock();
            if *is_open { save() } else { Ok(()) }
        })))
    }

    /// Notes that the work of [`Log::compact`] is done.
    pub(super) fn compacted(&mut self) {
        self.journal.rolled();
    }

    fn snapshot_work(&self, state: State, position: i64) -> DiskWork {
        let (journal, store, dir) = (self.journal.clone(), self.store.clone(), self.dir.clone());
        let snapshot = Snapshot { owner: self.options.owner(), state, position };
        Box::new(move || {
            store.flush_all()?;
            journal.sync(store.disk())?;
            snapshot.save(store.disk(), &dir)
        })
    }

    /// Replaces all entries by a state whose records the commit log has. Closes the log. Blocks.
    pub(super) fn install(&self, state: State) -> Result<(), Error> {
        self.close();
        // A start dispatches all that a snapshot covers.
        self.delete(&state.deletions(), DeletionKind::Topic)?;
        Ok(self.snapshot_work(state, self.journal.end())()?)
    }

    /// Forgets every entry, and puts the commit log aside. Closes the log. Blocks.
    pub(super) fn begin_again(&mut self) -> Result<(), Error> {
        if self.vote.floor() < self.last() {
            self.save_vote(Vote { has_joined: false, ..self.vote }.with_floor((FIRST_TERM, ADOPTED_INDEX)))?;
        }
        self.install(State::empty(self.state.members.clone()))?;
        let had_messages = self.store.max_physical_offset().0 > 0;
        let aside = self.store.begin_again()?;
        if had_messages {
            tracing::warn!(aside = %aside.display(), "the group's log does not continue from the end of the local log; starting a full resync");
        } else {
            self.store.disk().remove_dir(&aside).map_err(store::Error::io("delete", &aside))?;
        }
        Ok(())
    }

    /// Returns once no other thread writes to `raft/` for this log any more, so that it can be opened again.
    pub(super) fn close(&self) {
        *self.is_open.lock() = false;
    }
}

impl Storage for Log {
    fn initial_state(&self) -> ::raft::Result<RaftState> {
        let Vote { term, voted_for, .. } = self.vote;
        let hard_state =
            HardState { term, vote: voted_for, commit: self.state.index, ..HardState::default() };
        Ok(RaftState::new(hard_state, self.state.conf_state()))
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        bytes_max: impl Into<Option<u64>>,
        context: GetEntriesContext,
    ) -> ::raft::Result<Vec<Entry>> {
        if low <= self.base {
            return Err(StorageError::Compacted.into());
        }
        // Only entries for a follower may be fetched later, and only these need their records.
        let log_min = if context.can_async() { self.store.min_physical_offset().0 } else { 0 };
        let (bytes_max, mut bytes, mut entries) = (bytes_max.into().unwrap_or(u64::MAX), 0, Vec::new());
        for index in low..high {
            let unit = self.unit(index).ok_or(StorageError::Unavailable)?;
            if unit.bytes > 0 && unit.log_begin() < log_min {
                return Err(StorageError::Compacted.into());
            }
            bytes += u64::from(unit.bytes) + unit.payload.len() as u64 + 1;
            if bytes > bytes_max && index > low {
                break;
            }
            entries.push(entry(index, unit.term, unit.payload.clone(), unit.changes_members));
        }
        Ok(entries)
    }

    fn term(&self, index: u64) -> ::raft::Result<u64> {
        let missing = if index < self.base { StorageError::Compacted } else { StorageError::Unavailable };
        Ok(self.unit(index).ok_or(missing)?.term)
    }

    fn first_index(&self) -> ::raft::Result<u64> {
        Ok(self.base + 1)
    }

    fn last_index(&self) -> ::raft::Result<u64> {
        Ok(self.last().1)
    }

    fn snapshot(&self, _: u64, _: u64) -> ::raft::Result<eraftpb::Snapshot> {
        Ok(snapshot(&self.state))
    }
}

/// Makes the library's form of an entry, without records.
pub(super) fn entry(index: u64, term: u64, payload: Bytes, changes_members: bool) -> Entry {
    let entry_type = if changes_members { EntryType::EntryConfChange } else { EntryType::EntryNormal };
    Entry { entry_type, term, index, context: payload, ..Entry::default() }
}

/// Makes the library's form of a state.
pub(super) fn snapshot(state: &State) -> eraftpb::Snapshot {
    let mut snapshot = eraftpb::Snapshot { data: state.encode_to_vec().into(), ..Default::default() };
    let about = snapshot.mut_metadata();
    (about.index, about.term) = (state.index, state.term);
    about.set_conf_state(state.conf_state());
    snapshot
}
