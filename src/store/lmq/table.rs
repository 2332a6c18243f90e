//! One row for each LMQ, and the file `lmq/table` that holds the rows as they were at one offset of the commit log.
//!
//! | bytes | content |
//! |---|---|
//! | 8 | `RMQLMQ01` |
//! | 4 × 8 | the fields of [`Header`], and [`Table::floor`] |
//! | for each LMQ | length of its name (1), the name, flags (1), then 5 × 8: position of the last entry, min offset, max offset, physical offset and store time of the last message |
//! | 4 | CRC-32 of all before |

use std::collections::{BTreeSet, HashMap};
use std::fmt::Write as _;
use std::ops::Bound;
use std::sync::Arc;

use super::entries::{NONE, Tail};
use super::name::{LmqDeletion, lite_prefix, parent_of};
use crate::store::mapped_queue::MappedQueue;
use crate::store::{Error, QueueEntry};

const MAGIC: &[u8; 8] = b"RMQLMQ01";
const CLEARED: u8 = 1;
const EXPORTED: u8 = 2;
/// Most blank entries that are written in place of messages that are missing from the log. After a longer gap the LMQ
/// begins anew.
const GAP_MAX: i64 = 300_000;

/// Whether readers see an LMQ.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Visibility {
    /// Its first message is not dispatched yet.
    New,
    Visible,
    /// The record that deletes it is not dispatched yet.
    Deleted,
}

/// One LMQ.
#[derive(Clone, Debug)]
pub(super) struct Row {
    pub(super) name: Arc<str>,
    /// The position of its last entry.
    pub(super) head: i64,
    pub(super) min: i64,
    pub(super) max: i64,
    /// The offset that the next put assigns.
    pub(super) next: i64,
    /// Where the log ended when a put last changed `next`. Once dispatch is there, `next` follows `max` again.
    put_at: i64,
    /// Where the record of its last message begins.
    pub(super) last_physical: i64,
    pub(super) last_store_ms: i64,
    /// Whether it begins at `min` because it was emptied, not because messages expired.
    pub(super) is_cleared: bool,
    /// Whether its directory in Apache's format is up to date.
    pub(super) is_exported: bool,
    visibility: Visibility,
}

impl Row {
    /// Makes the row of an LMQ that has no messages and goes on at `offset`.
    pub(super) fn empty(name: Arc<str>, offset: i64) -> Self {
        Self {
            name,
            head: NONE,
            min: offset,
            max: offset,
            next: offset,
            put_at: NONE,
            last_physical: NONE,
            last_store_ms: 0,
            is_cleared: false,
            is_exported: false,
            visibility: Visibility::New,
        }
    }

    /// Says whether the record that deletes it waits for dispatch.
    pub(super) fn is_being_deleted(&self) -> bool {
        self.visibility == Visibility::Deleted
    }
}

/// What the rows of a saved table belong to.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Header {
    /// [`Table::version`].
    pub(super) version: i64,
    /// The rows reflect exactly the records before this offset of the log.
    pub(super) log_end: i64,
    /// Where the entries end.
    pub(super) entries_end: i64,
}

/// All LMQs of a store.
#[derive(Debug, Default)]
pub(super) struct Table {
    rows: HashMap<Arc<str>, Row>,
    /// The names of the visible rows.
    names: BTreeSet<Arc<str>>,
    pub(super) tail: Tail,
    /// Grows with every change that has to be saved.
    pub(super) version: i64,
    /// Dispatch skips records before this offset, because the loaded rows reflect them.
    pub(super) loaded_until: i64,
    /// No LMQ begins with a record before this offset of the log.
    pub(super) floor: i64,
}

impl Table {
    /// Returns the number of visible LMQs.
    pub(super) fn len(&self) -> usize {
        self.names.len()
    }

    /// Returns a visible LMQ.
    pub(super) fn get(&self, name: &str) -> Option<&Row> {
        self.rows.get(name).filter(|row| row.visibility == Visibility::Visible)
    }

    /// Changes a row, visible or not; `change` says whether it did.
    pub(super) fn update(&mut self, name: &str, change: impl FnOnce(&mut Row) -> bool) {
        self.version += i64::from(self.rows.get_mut(name).is_some_and(change));
    }

    /// Returns every row, visible or not.
    pub(super) fn rows(&self) -> impl Iterator<Item = &Row> {
        self.rows.values()
    }

    /// Returns the visible names that begin with `prefix` and sort after `after`.
    pub(super) fn names(&self, prefix: &str, after: Option<&str>) -> impl Iterator<Item = &Arc<str>> {
        let start = after.filter(|after| *after >= prefix).map_or(Bound::Included(prefix), Bound::Excluded);
        // Longer than any name, so it sorts after all that have the prefix. A bound saves reading each name.
        let end = prefix.to_owned() + &char::MAX.to_string().repeat(64);
        let is_empty = after.is_some_and(|after| after >= end.as_str());
        let range = (!is_empty).then(|| self.names.range::<str, _>((start, Bound::Excluded(end.as_str()))));
        range.into_iter().flatten()
    }

    /// Adds a visible row, in place of one with its name.
    pub(super) fn insert(&mut self, row: Row) {
        self.names.insert(Arc::clone(&row.name));
        self.rows.insert(Arc::clone(&row.name), Row { visibility: Visibility::Visible, ..row });
        self.version += 1;
    }

    /// Removes the rows for which `keep` returns false.
    pub(super) fn retain(&mut self, keep: &mut dyn FnMut(&mut Row) -> bool) {
        let (names, before) = (&mut self.names, self.rows.len());
        self.rows.retain(|name, row| {
            let is_kept = keep(row);
            if !is_kept {
                names.remove(name);
            }
            is_kept
        });
        self.version += i64::from(self.rows.len() != before);
        self.shrink();
    }

    fn shrink(&mut self) {
        if self.rows.len() < self.rows.capacity() / 4 {
            self.rows.shrink_to(self.rows.len() * 2);
        }
    }

    /// Assigns the next offset in each of `names` and appends them to `offsets`. Returns false, and changes nothing, if that
    /// would make more than `limit` LMQs. The caller holds the put lock, and the log ends at `log_end`.
    pub(super) fn assign(&mut self, names: &str, limit: usize, log_end: i64, offsets: &mut String) -> bool {
        if self.rows.len() + names.len() > limit {
            let new = names.split(',').filter(|name| !self.rows.contains_key(*name)).count();
            if new > 0 && self.rows.len() + new > limit {
                return false;
            }
        }
        for (number, name) in names.split(',').enumerate() {
            let row = match self.rows.get_mut(name) {
                Some(row) => row,
                None => new_row(&mut self.rows, name),
            };
            if number > 0 {
                offsets.push(',');
            }
            let _ = write!(offsets, "{}", row.next);
            (row.next, row.put_at) = (row.next + 1, log_end);
        }
        true
    }

    /// Takes back [`Table::assign`], because the put failed.
    pub(super) fn unassign(&mut self, names: &str) {
        for name in names.split(',') {
            let Some(row) = self.rows.get_mut(name) else { continue };
            row.next -= 1;
            if row.next == 0 && row.visibility == Visibility::New {
                self.rows.remove(name);
            }
        }
    }

    /// Forgets the effects of puts that were not dispatched, because the log was cut.
    pub(super) fn forget_puts(&mut self) {
        let names = &mut self.names;
        self.rows.retain(|name, row| {
            (row.next, row.put_at) = (row.max, NONE);
            if row.visibility == Visibility::Deleted && row.max > 0 {
                row.visibility = Visibility::Visible;
                names.insert(Arc::clone(name));
            }
            row.max > 0
        });
    }

    /// Adds the entry of a message at `offset` of an LMQ. Returns the name if the message has become visible.
    pub(super) fn add(
        &mut self,
        files: &MappedQueue,
        (name, offset): (&str, i64),
        unit: QueueEntry,
        store_ms: i64,
    ) -> Result<Option<Arc<str>>, Error> {
        let at = unit.physical_offset.0;
        let row = match self.rows.get_mut(name) {
            Some(row) => row,
            None => new_row(&mut self.rows, name),
        };
        if at <= row.last_physical {
            // Dispatch repeats a record after an error.
            return Ok(None);
        }
        self.version += 1;
        let gap = offset - row.max;
        if !(0..=GAP_MAX).contains(&gap) || gap > 0 && row.min == row.max {
            // It was deleted by other means than a record, or its earlier messages were never in this log.
            (row.head, row.min, row.max, row.is_cleared) = (NONE, offset, offset, false);
        }
        while row.max <= offset {
            let size = if row.max == offset { unit.size } else { 0 };
            row.head = self.tail.append(files, row.head, row.max, QueueEntry { size, ..unit })?;
            row.max += 1;
        }
        (row.last_physical, row.last_store_ms, row.is_exported) = (at, store_ms, false);
        if at >= row.put_at {
            row.next = row.max;
        }
        if row.visibility == Visibility::New {
            row.visibility = Visibility::Visible;
            self.names.insert(Arc::clone(&row.name));
        }
        Ok((row.visibility == Visibility::Visible).then(|| Arc::clone(&row.name)))
    }

    /// Applies a deletion that was just put at `at` for readers and further puts, unless it is dispatched already.
    pub(super) fn hide(&mut self, deletion: LmqDeletion<'_>, at: i64) {
        for name in self.names_in(deletion) {
            if let Some(row) = self.rows.get_mut(&name) {
                (row.next, row.put_at, row.visibility) = (0, at, Visibility::Deleted);
                self.names.remove(&name);
            }
        }
    }

    /// Dispatches the deletion at `at`.
    pub(super) fn delete(&mut self, deletion: LmqDeletion<'_>, at: i64) {
        for name in self.names_in(deletion) {
            self.names.remove(&name);
            if let Some(Row { next, put_at, .. }) = self.rows.remove(&name)
                && put_at > at
            {
                // Later messages have their offsets already.
                self.rows.insert(Arc::clone(&name), Row { next, put_at, ..Row::empty(name, 0) });
            }
            self.version += 1;
        }
        self.shrink();
    }

    fn names_in(&self, deletion: LmqDeletion<'_>) -> Vec<Arc<str>> {
        match deletion {
            LmqDeletion::Names(names) => {
                names.split(',').filter_map(|name| Some(Arc::clone(&self.rows.get(name)?.name))).collect()
            }
            LmqDeletion::Parent(parent) => self.lite_topics(parent),
        }
    }

    /// Returns the full names of a parent's lite topics, visible or not.
    pub(super) fn lite_topics(&self, parent: &str) -> Vec<Arc<str>> {
        let is_child = |name: &&Arc<str>| parent_of(name) == Some(parent);
        // Rows are invisible only until their dispatch.
        if self.names.len() == self.rows.len() {
            self.names(&lite_prefix(parent), None).filter(is_child).cloned().collect()
        } else {
            self.rows.keys().filter(is_child).cloned().collect()
        }
    }

    /// Returns the content of the file, without its checksum.
    pub(super) fn encode(&self, log_end: i64) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(64 + 80 * self.rows.len());
        bytes.extend_from_slice(MAGIC);
        for number in [self.version, log_end, self.tail.end, self.floor] {
            bytes.extend_from_slice(&number.to_be_bytes());
        }
        for row in self.rows.values().filter(|row| row.max > 0) {
            bytes.push(row.name.len() as u8);
            bytes.extend_from_slice(row.name.as_bytes());
            bytes.push((u8::from(row.is_cleared) * CLEARED) | (u8::from(row.is_exported) * EXPORTED));
            for number in [row.head, row.min, row.max, row.last_physical, row.last_store_ms] {
                bytes.extend_from_slice(&number.to_be_bytes());
            }
        }
        bytes
    }

    /// Reads the file; `None` if it is damaged. The caller sets the tail.
    pub(super) fn decode(bytes: &[u8]) -> Option<(Header, Self)> {
        let (content, crc) = bytes.split_last_chunk()?;
        let mut rest =
            content.strip_prefix(MAGIC).filter(|_| crc32fast::hash(content).to_be_bytes() == *crc)?;
        let [version, log_end, entries_end, floor] = numbers(&mut rest)?;
        let mut table = Self::default();
        while let Some((&name_len, behind)) = rest.split_first() {
            let (name, behind) = behind.split_at_checked(name_len.into())?;
            let (&flags, behind) = behind.split_first()?;
            rest = behind;
            let [head, min, max, last_physical, last_store_ms] = numbers(&mut rest)?;
            let (is_cleared, is_exported) = (flags & CLEARED != 0, flags & EXPORTED != 0);
            let empty = Row::empty(std::str::from_utf8(name).ok()?.into(), max);
            table.insert(Row { head, min, last_physical, last_store_ms, is_cleared, is_exported, ..empty });
        }
        (table.version, table.floor) = (version, floor);
        Some((Header { version, log_end, entries_end }, table))
    }
}

#[cold]
fn new_row<'a>(rows: &'a mut HashMap<Arc<str>, Row>, name: &str) -> &'a mut Row {
    let name = Arc::<str>::from(name);
    rows.entry(Arc::clone(&name)).or_insert(Row::empty(name, 0))
}

fn numbers<const N: usize>(rest: &mut &[u8]) -> Option<[i64; N]> {
    let (taken, behind) = rest.split_at_checked(N * 8)?;
    *rest = behind;
    Some(std::array::from_fn(|number| i64::from_be_bytes(taken.as_chunks().0[number])))
}
