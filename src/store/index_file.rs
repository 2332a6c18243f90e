//! The index: finds messages by topic and key; mirrors `IndexFile`, `IndexHeader` and `IndexService`.
//!
//! | bytes | part of a file |
//! |---|---|
//! | 40 | header: begin and end timestamp, begin and end physical offset (8 each), slots used, entry count (4 each) |
//! | 4 · slots | number of the newest entry of each chain, 0 for none |
//! | 20 · entries | key hash 4, physical offset 8, seconds since the begin timestamp 4, next older entry 4 |
//!
//! The entry count begins at 1: entry 0 is never used. A key is hashed as `topic#key`. Different keys can have the same
//! hash, so a reader must check the keys of the record.

mod table;
#[cfg(test)]
mod tests;

use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use self::table::Table;
use super::disk::FileSystem;
use super::mapped_file::{MapFlusher, OwnedMap};
use super::{Error, PhysicalOffset};
use crate::wire::message::{java_string_hash, java_string_hash_from};

pub(crate) const HEADER_BYTES: usize = 40;
pub(crate) const ENTRY_BYTES: usize = 20;
const PAGE_BYTES: usize = 4_096;
/// Bytes of the volume allocated at a time, after the first page of entries.
const SPACE_BYTES: usize = 16_384;
/// Groups of slots that are allocated one by one, so that a small index stays small. Then all are allocated at once: a
/// file in a thousand pieces is slow to write, and to delete.
const SINGLE_GROUPS_MAX: u32 = 32;
/// Most bytes allocated at a time for entries.
const ENTRY_SPACE_BYTES_MAX: usize = 4 << 20;
/// Most entries that wait to be linked. Beyond that, each put links one.
const UNLINKED_MAX: i32 = 4_096;
/// Digits of a file's name: local time to the millisecond.
pub(crate) const NAME_DIGITS: usize = 17;

/// Returns the length of an index file.
pub(crate) const fn file_bytes(slots: u32, entries: u32) -> u64 {
    HEADER_BYTES as u64 + 4 * slots as u64 + ENTRY_BYTES as u64 * entries as u64
}

/// Returns the byte at which the slot of `hash` begins.
#[inline]
fn slot_at(slots: u32, hash: i32) -> usize {
    HEADER_BYTES + 4 * (hash as u32 % slots) as usize
}

/// Returns the byte at which entry `number` begins.
#[inline]
fn entry_at(slots: u32, number: i32) -> usize {
    HEADER_BYTES + 4 * slots as usize + ENTRY_BYTES * number as usize
}

/// The hash of `topic#`, which is continued with each key.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TopicHash(i32);

impl TopicHash {
    /// Begins the hash of `topic#`.
    pub(crate) fn new(topic: &str) -> Self {
        Self(java_string_hash_from(java_string_hash(topic), "#"))
    }

    /// Returns the hash of `topic#key`, never negative.
    pub(crate) fn key(self, key: &str) -> i32 {
        non_negative(java_string_hash_from(self.0, key))
    }

    /// Returns a function that equals [`TopicHash::key`] for this key, without reading the key for each topic.
    pub(super) fn for_key(key: &str) -> impl Fn(Self) -> i32 {
        // Java's hash is linear in the value from which it continues.
        let summand = java_string_hash(key);
        let factor = java_string_hash_from(1, key).wrapping_sub(summand);
        move |topic| non_negative(topic.0.wrapping_mul(factor).wrapping_add(summand))
    }
}

/// `i32::MIN` has no absolute value; Apache uses 0.
fn non_negative(hash: i32) -> i32 {
    hash.checked_abs().unwrap_or(0)
}

/// All index files of a store.
#[derive(Debug)]
pub(crate) struct Index {
    dir: PathBuf,
    slots: u32,
    entries: u32,
    disk: Arc<dyn FileSystem>,
    files: RwLock<Vec<Arc<IndexFile>>>,
    complete_from: AtomicI64,
}

#[derive(Debug)]
struct IndexFile {
    name: u64,
    path: PathBuf,
    slots: u32,
    entries: u32,
    table: parking_lot::RwLock<Table>,
    flusher: MapFlusher,
    /// Whether a put has linked an entry since the last [`Index::link_unless_busy`].
    has_put_linked: AtomicBool,
    /// Whether its name is on the disk.
    named: AtomicBool,
    file: File,
    allocated: Allocated,
}

/// The parts of a file for which space is allocated: a write elsewhere could kill the process, if the volume is full.
/// Space from before a start is allocated once more, which changes nothing.
#[derive(Debug)]
struct Allocated {
    /// A bit for each group of pages of slots.
    slots: Vec<AtomicU64>,
    /// The byte of the file up to which entries have space.
    entries_to: AtomicUsize,
}

/// The header's fields.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Header {
    pub(crate) begin_timestamp: i64,
    pub(crate) end_timestamp: i64,
    pub(crate) begin_physical: i64,
    pub(crate) end_physical: i64,
    pub(crate) slots_used: i32,
    /// Number of the next entry; at least 1.
    pub(crate) count: i32,
}

/// Returns the names of the index files of a directory, oldest first; refuses files that were made with other sizes.
pub(crate) fn names_of(dir: &Path, slots: u32, entries: u32) -> Result<Vec<u64>, Error> {
    let listed = match std::fs::read_dir(dir) {
        Ok(listed) => listed,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(Error::io("list", dir)(error)),
    };
    let mut names = Vec::new();
    for entry in listed {
        let entry = entry.map_err(Error::io("list", dir))?;
        let name = entry.file_name();
        let digits = name.to_str().filter(|name| name.len() == NAME_DIGITS);
        let Some(name) = digits.and_then(|name| name.parse::<u64>().ok()) else { continue };
        let bytes = entry.metadata().map_err(Error::io("read the metadata of", &entry.path()))?.len();
        let expected = file_bytes(slots, entries);
        if bytes != expected && bytes != 0 {
            let key = "maxHashSlotNum and maxIndexNum";
            let remedy =
                format!("set {key} to the values that the file was created with, or move the file away");
            return Err(Error::WrongSize { path: entry.path(), actual: bytes, expected, key, remedy });
        }
        names.push(name);
    }
    names.sort_unstable();
    Ok(names)
}

impl Index {
    /// Opens every index file of `dir`, oldest first. One with an impossible header is deleted with all behind it, so
    /// that recovery can enter their messages again in order.
    pub(crate) fn load(
        dir: PathBuf,
        slots: u32,
        entries: u32,
        disk: Arc<dyn FileSystem>,
    ) -> Result<Self, Error> {
        let index =
            Self { dir, slots, entries, disk, files: RwLock::default(), complete_from: AtomicI64::new(0) };
        let names = names_of(&index.dir, slots, entries)?;
        for (number, &name) in names.iter().enumerate() {
            let file = index.open(name)?;
            let header = file.header();
            if header.count > entries as i32
                || header.slots_used < 0
                || header.end_physical < header.begin_physical
            {
                tracing::warn!(path = %file.path.display(), "deleting a damaged index file and all newer ones");
                for path in names[number..].iter().rev().map(|&name| index.path(name)) {
                    index.disk.remove(&path).map_err(Error::io("delete", &path))?;
                }
                break;
            }
            index.files_mut().push(Arc::new(file));
        }
        Ok(index)
    }

    fn path(&self, name: u64) -> PathBuf {
        self.dir.join(format!("{name:017}"))
    }

    fn open(&self, name: u64) -> Result<IndexFile, Error> {
        let path = self.path(name);
        let bytes = file_bytes(self.slots, self.entries);
        let file = self.disk.create(&path, bytes).map_err(Error::io("create", &path))?;
        let map = OwnedMap::new(&file, bytes as usize).map_err(Error::io("map", &path))?;
        let groups = (HEADER_BYTES + 4 * self.slots as usize) / SPACE_BYTES + 1;
        Ok(IndexFile {
            name,
            path,
            slots: self.slots,
            entries: self.entries,
            flusher: map.flusher(),
            table: parking_lot::RwLock::new(Table::new(map, self.slots, self.entries)),
            has_put_linked: AtomicBool::new(false),
            named: AtomicBool::new(false),
            file,
            allocated: Allocated {
                slots: (0..groups.div_ceil(64)).map(|_| AtomicU64::new(0)).collect(),
                entries_to: AtomicUsize::new(0),
            },
        })
    }

    fn files(&self) -> RwLockReadGuard<'_, Vec<Arc<IndexFile>>> {
        self.files.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn files_mut(&self) -> RwLockWriteGuard<'_, Vec<Arc<IndexFile>>> {
        self.files.write().unwrap_or_else(PoisonError::into_inner)
    }

    /// Enters a record under each of `hashes`, unless it is there already. Returns the end timestamp of a file that
    /// this filled. `now_ms` names a new file.
    pub(crate) fn put(
        &self,
        hashes: &[i32],
        physical: i64,
        store_timestamp: i64,
        now_ms: i64,
    ) -> Result<Option<i64>, Error> {
        let mut filled = None;
        let mut at = 0;
        while at < hashes.len() {
            if let Some((last, older)) = self.files().split_last() {
                at += last.put(&*self.disk, older, &hashes[at..], physical, store_timestamp)?;
            }
            if at < hashes.len() {
                filled = self.flush_last()?.or(filled);
                self.add(now_ms)?;
            }
        }
        Ok(filled)
    }

    fn add(&self, now_ms: i64) -> Result<(), Error> {
        let newest = self.files().last().map_or(0, |file| file.name);
        let file = Arc::new(self.open(local_name(now_ms).max(newest + 1))?);
        self.files_mut().push(file);
        Ok(())
    }

    /// Returns the physical offsets entered under `hash`, newest first, at most `max`, of messages stored in
    /// `begin_ms..=end_ms` give or take a second, and of those whose time is unknown.
    pub(crate) fn query(&self, hash: i32, max: usize, begin_ms: i64, end_ms: i64) -> Vec<i64> {
        #[cfg(test)]
        super::tests::reads::count_one();
        // A message can have a key twice, and after a kill an entry may stand in two files.
        let (mut found, mut seen) = (Vec::new(), foldhash::HashSet::default());
        for file in self.files().iter().rev() {
            let table = file.table.read();
            // After a cut, the end may be rounded down like the time of an entry.
            if table.header().end_timestamp >= begin_ms.saturating_sub(999) {
                let new = table.query(hash, begin_ms, end_ms).filter(|&physical| seen.insert(physical));
                found.extend(new.take(max - found.len()));
            }
            if found.len() >= max {
                break;
            }
        }
        found
    }

    /// Says for each hash whether any message is entered under it. Puts wait meanwhile.
    pub(crate) fn has_any(&self, hashes: &[i32]) -> Vec<bool> {
        let mut found = vec![false; hashes.len()];
        for file in self.files().iter() {
            let table = file.table.read();
            for hash in hashes {
                table.prefetch_slot(*hash);
            }
            for (hash, found) in hashes.iter().zip(&mut found) {
                *found = *found || table.with_hash(*hash).next().is_some();
            }
        }
        found
    }

    /// Says whether the message at a physical offset is entered under `hash`.
    pub(crate) fn has(&self, hash: i32, physical: i64) -> bool {
        self.files().iter().rev().any(|file| file.table.read().contains(hash, physical))
    }

    /// Returns the physical offset from which on every dispatched message is entered.
    pub(crate) fn complete_from(&self) -> i64 {
        self.complete_from.load(Ordering::SeqCst)
    }

    /// Records that messages before a physical offset may be missing.
    pub(crate) fn may_lack_before(&self, physical: i64) {
        self.complete_from.fetch_max(physical, Ordering::SeqCst);
    }

    /// Returns timestamp and physical offset of the last entered message.
    pub(crate) fn last_update(&self) -> (i64, PhysicalOffset) {
        // The last file may have been made for a message that then found no room.
        let headers = self.files().iter().rev().map(|file| file.header()).find(|header| header.count > 1);
        headers.map_or((0, PhysicalOffset(0)), |last| (last.end_timestamp, PhysicalOffset(last.end_physical)))
    }

    /// Deletes files that have only messages before `log_min`; the last file stays. Returns how many.
    pub(crate) fn delete_before(&self, log_min: i64) -> Result<usize, Error> {
        let mut deleted = 0;
        loop {
            let mut files = self.files_mut();
            if files.len() < 2 || files[0].header().end_physical >= log_min {
                return Ok(deleted);
            }
            self.disk.remove(&files[0].path).map_err(Error::io("delete", &files[0].path))?;
            // Closing it takes long, and puts need the list.
            let file = files.remove(0);
            drop(files);
            drop(file);
            deleted += 1;
        }
    }

    /// Deletes every file.
    pub(crate) fn delete_all(&self) -> Result<(), Error> {
        let mut files = self.files_mut();
        while let Some(last) = files.last() {
            self.disk.remove(&last.path).map_err(Error::io("delete", &last.path))?;
            files.pop();
        }
        Ok(())
    }

    /// Repairs the index after a power cut. Entries of messages before `safe` are on the disk, everything else may be
    /// torn. So the chains are built again from those entries, and the others are removed and entered again by
    /// dispatch. `stored` returns the store timestamp of the message at a physical offset, `None` when there is no
    /// message there with a key of this hash.
    pub(crate) fn after_cut(
        &self,
        safe: i64,
        stored: &mut dyn FnMut(i64, i32) -> Option<i64>,
    ) -> Result<(), Error> {
        let mut files = self.files_mut();
        let mut kept = Vec::with_capacity(files.len());
        for (number, file) in files.iter().enumerate() {
            let header = file.header();
            // A file is flushed before the next one is made.
            let is_done = number + 1 < files.len() && header.count > 1 && header.end_physical < safe;
            if is_done || file.cut(&*self.disk, safe, stored)? {
                kept.push(Arc::clone(file));
            } else {
                self.disk.remove(&file.path).map_err(Error::io("delete", &file.path))?;
            }
        }
        *files = kept;
        Ok(())
    }

    /// Links the new entries into their chains, where an Apache broker looks for them.
    pub(crate) fn link(&self) -> Result<(), Error> {
        let last = self.files().last().cloned();
        last.map_or(Ok(()), |last| last.link(&*self.disk))
    }

    /// Does the same, unless puts come so fast that they link, too: they would wait for the lock at every entry.
    pub(crate) fn link_unless_busy(&self) -> Result<(), Error> {
        let is_busy =
            self.files().last().is_some_and(|last| last.has_put_linked.swap(false, Ordering::Relaxed));
        if is_busy { Ok(()) } else { self.link() }
    }

    /// Returns once the newest file is on the disk.
    pub(crate) fn flush(&self) -> Result<(), Error> {
        self.flush_last().map(drop)
    }

    /// Flushes the newest file, if there is one, and returns its end timestamp.
    fn flush_last(&self) -> Result<Option<i64>, Error> {
        let Some(last) = self.files().last().cloned() else { return Ok(None) };
        last.flush(&*self.disk)?;
        Ok(Some(last.header().end_timestamp))
    }
}

impl IndexFile {
    fn header(&self) -> Header {
        self.table.read().header()
    }

    fn flush(&self, disk: &dyn FileSystem) -> Result<(), Error> {
        self.link(disk)?;
        let bytes = file_bytes(self.slots, self.entries);
        disk.sync_mapped(&self.path, 0..bytes, &|| self.flusher.flush())
            .map_err(Error::io("flush", &self.path))?;
        if !self.named.load(Ordering::Acquire) {
            for dir in self.path.ancestors().skip(1).take(2) {
                disk.sync_dir(dir)?;
            }
            self.named.store(true, Ordering::Release);
        }
        Ok(())
    }

    #[inline]
    fn make_slot_room(&self, disk: &dyn FileSystem, hash: i32) -> Result<(), Error> {
        let group = slot_at(self.slots, hash) / SPACE_BYTES;
        if self.allocated.slots[group / 64].load(Ordering::Relaxed) & (1 << (group % 64)) == 0 {
            self.allocate_slots(disk, group)?;
        }
        Ok(())
    }

    /// Allocates space on the volume for the slot of `hash` and for entry `number`.
    #[inline]
    fn make_room(&self, disk: &dyn FileSystem, hash: i32, number: i32) -> Result<(), Error> {
        self.make_slot_room(disk, hash)?;
        let at = entry_at(self.slots, number);
        let end = at + ENTRY_BYTES;
        if end > self.allocated.entries_to.load(Ordering::Relaxed) {
            let from = at - at % PAGE_BYTES;
            let step = if number <= 1 { PAGE_BYTES } else { SPACE_BYTES };
            let needed = end.next_multiple_of(PAGE_BYTES).max(from + step);
            let ahead = (ENTRY_BYTES * number as usize).min(ENTRY_SPACE_BYTES_MAX);
            let mut to = needed.max(from + ahead - ahead % PAGE_BYTES);
            // When the volume is nearly full, only what is needed now is allocated.
            if to == needed || self.allocate(disk, from, to).is_err() {
                to = needed;
                self.allocate(disk, from, to)?;
            }
            self.allocated.entries_to.store(to, Ordering::Relaxed);
        }
        Ok(())
    }

    #[cold]
    fn allocate_slots(&self, disk: &dyn FileSystem, group: usize) -> Result<(), Error> {
        let words = &self.allocated.slots;
        let singles: u32 = words.iter().map(|word| word.load(Ordering::Relaxed).count_ones()).sum();
        if singles == SINGLE_GROUPS_MAX && self.allocate(disk, 0, entry_at(self.slots, 0)).is_ok() {
            for word in words {
                word.store(u64::MAX, Ordering::Relaxed);
            }
            return Ok(());
        }
        self.allocate(disk, group * SPACE_BYTES, (group + 1) * SPACE_BYTES)?;
        // The header is in the first page; a slot, four bytes at a multiple of four, is in one group.
        self.allocate(disk, 0, PAGE_BYTES)?;
        words[group / 64].fetch_or(1 << (group % 64), Ordering::Relaxed);
        Ok(())
    }

    fn allocate(&self, disk: &dyn FileSystem, from: usize, to: usize) -> Result<(), Error> {
        let to = to.min(file_bytes(self.slots, self.entries) as usize);
        let allocated = disk.allocate(&self.file, from as u64, (to - from) as u64);
        allocated.map_err(|error| Error::io("allocate space in", &self.path)(error))
    }

    /// Enters as many of `hashes` as there is room for, except those that are here or in one of the `older` files
    /// already; returns how many were dealt with. Fails when the volume is full; what was entered until then stays.
    fn put(
        &self,
        disk: &dyn FileSystem,
        older: &[Arc<IndexFile>],
        hashes: &[i32],
        physical: i64,
        store_timestamp: i64,
    ) -> Result<usize, Error> {
        let mut table = self.table.write();
        let header = table.header();
        // A record that is dispatched again after a kill may have been entered before this file was begun.
        let was_older = |hash| {
            let older = older.iter().rev().map(|file| file.table.read());
            older
                .take_while(|table| table.header().end_physical >= physical)
                .any(|table| table.contains(hash, physical))
        };
        let is_late = header.count > 1 && physical <= header.end_physical;
        for (done, &hash) in hashes.iter().enumerate() {
            let number = table.count();
            if number >= self.entries as i32 {
                return Ok(done);
            }
            if is_late && (was_older(hash) || table.contains(hash, physical)) {
                continue;
            }
            self.make_room(disk, hash, number)?;
            if self.link_one(disk, &mut table, number + 1 - UNLINKED_MAX)? {
                self.has_put_linked.store(true, Ordering::Relaxed);
            }
            table.append(hash, physical, store_timestamp);
            // After a kill, Apache trusts a file that ends in the same millisecond as the one before it.
            if !older.is_empty() && store_timestamp <= table.header().begin_timestamp {
                self.link_one(disk, &mut table, number + 1)?;
            }
        }
        Ok(hashes.len())
    }

    /// Links the first unlinked entry if its number is below `end`; says whether it did.
    #[inline]
    fn link_one(&self, disk: &dyn FileSystem, table: &mut Table, end: i32) -> Result<bool, Error> {
        let Some(hash) = table.unlinked_below(end) else { return Ok(false) };
        // The entry may be from before the start, and the file a sparse copy.
        self.make_slot_room(disk, hash)?;
        table.link_next();
        Ok(true)
    }

    /// Links all present entries. A put waits for at most one of them.
    fn link(&self, disk: &dyn FileSystem) -> Result<(), Error> {
        let mut table = self.table.write();
        let end = table.count();
        while self.link_one(disk, &mut table, end)? {
            parking_lot::RwLockWriteGuard::bump(&mut table);
        }
        Ok(())
    }

    /// Keeps the entries of messages before `safe`; says whether there are any. See [`Index::after_cut`].
    fn cut(
        &self,
        disk: &dyn FileSystem,
        safe: i64,
        stored: &mut dyn FnMut(i64, i32) -> Option<i64>,
    ) -> Result<bool, Error> {
        let mut table = self.table.write();
        table.cut(safe, stored);
        let (from, end) = (entry_at(self.slots, table.count()) as u64, file_bytes(self.slots, self.entries));
        let file = disk.open(&self.path).map_err(Error::io("open", &self.path))?;
        disk.clear(&file, from, end - from).map_err(Error::io("clear the end of", &self.path))?;
        Ok(table.count() > 1)
    }
}

impl Header {
    #[inline]
    pub(crate) fn read(map: &[u8]) -> Self {
        Self {
            begin_timestamp: read_i64(map, 0),
            end_timestamp: read_i64(map, 8),
            begin_physical: read_i64(map, 16),
            end_physical: read_i64(map, 24),
            slots_used: read_i32(map, 32),
            count: read_i32(map, 36).max(1),
        }
    }

    #[inline]
    fn write(&self, map: &mut [u8]) {
        map[..8].copy_from_slice(&self.begin_timestamp.to_be_bytes());
        map[8..16].copy_from_slice(&self.end_timestamp.to_be_bytes());
        map[16..24].copy_from_slice(&self.begin_physical.to_be_bytes());
        map[24..32].copy_from_slice(&self.end_physical.to_be_bytes());
        map[32..36].copy_from_slice(&self.slots_used.to_be_bytes());
        map[36..40].copy_from_slice(&self.count.to_be_bytes());
    }
}

#[inline]
fn read_i32(map: &[u8], at: usize) -> i32 {
    i32::from_be_bytes(map[at..at + 4].try_into().expect("four bytes"))
}

#[inline]
fn read_i64(map: &[u8], at: usize) -> i64 {
    i64::from_be_bytes(map[at..at + 8].try_into().expect("eight bytes"))
}

/// Returns local time as `yyyyMMddHHmmssSSS` in one number.
fn local_name(now_ms: i64) -> u64 {
    let Ok(stamp) = jiff::Timestamp::from_millisecond(now_ms.max(0)) else { return 0 };
    let local = stamp.to_zoned_datetime(jiff::tz::TimeZone::system());
    let parts = [
        (10_000, i64::from(local.year())),
        (100, i64::from(local.month())),
        (100, i64::from(local.day())),
        (100, i64::from(local.hour())),
        (100, i64::from(local.minute())),
        (100, i64::from(local.second())),
        (1_000, i64::from(local.millisecond())),
    ];
    parts.into_iter().fold(0, |name, (scale, part)| name * scale + part as u64)
}
