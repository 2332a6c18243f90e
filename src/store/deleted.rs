//! Topics that were deleted or emptied while their messages are still in the log, so that no recovery puts these back into
//! queues.
//!
//! After a kill the reference dispatches a part of the log again and so restores the queues of deleted topics: a topic
//! that is created again then has its old messages. `topics.deleted` lies beside the checkpoint. Its first line names
//! the format; each other line is the byte at which the log ended at the deletion, a tab, and the topic, or `*` for every
//! topic when the whole store was cleared. Behind the byte of a topic that was only emptied stands ` emptied`: its queues keep
//! their entries, so that offsets go on, and begin behind them. A line is removed once the log begins behind its byte. Other
//! brokers ignore the file.
//!
//! Most deletions append their line. So a later line replaces an earlier one, and a line without a line feed is incomplete.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::PathBuf;

use super::disk::{FileSystem, replace};
use super::{Error, StoreOptions};
use crate::os::FileExt as _;

const FORMAT: &str = "rmq-lite deleted topics 1";
/// Stands for every topic; no topic can have this name.
pub(super) const ALL: &str = "*";
/// Stands behind the byte of a topic that was emptied.
const EMPTIED: &str = " emptied";
/// Appended lines may double the file, or fill this many bytes.
const ROOM_MIN: u64 = 4096;

/// The deletion of a topic's messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Deletion {
    /// Whose messages.
    pub topic: String,
    /// Those before this byte of the log.
    pub before: i64,
    /// What becomes of its queues.
    pub kind: DeletionKind,
}

/// How much of a topic is deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeletionKind {
    /// Its messages and its queues.
    Topic,
    /// Only its messages: the queues stay and go on with their next offset.
    Messages,
}

/// Topics with the byte at which the log ended when they were deleted.
#[derive(Debug, Default)]
pub struct DeletedTopics {
    path: PathBuf,
    ends: BTreeMap<String, i64>,
    emptied: BTreeMap<String, i64>,
    /// Where the log began when expired lines were last removed.
    log_min: i64,
    /// The file's length, and the length at which it is rewritten. `None` unless this process wrote it and it is up to date.
    room: Option<Range<u64>>,
}

/// Returns the place of the file.
pub(crate) fn path(options: &StoreOptions) -> PathBuf {
    options.root.join("topics.deleted")
}

impl DeletedTopics {
    /// Reads the file; ignores lines that cannot be read.
    pub fn load(options: &StoreOptions) -> Self {
        let path = path(options);
        let text = std::fs::read_to_string(&path).unwrap_or_default();
        let mut deleted = Self { path, ..Self::default() };
        let (complete, _) = text.rsplit_once('\n').unwrap_or_default();
        for line in complete.strip_prefix(FORMAT).unwrap_or_default().lines() {
            let Some((end, topic)) = line.split_once('\t') else { continue };
            let (end, kind) = match end.strip_suffix(EMPTIED) {
                Some(end) => (end, DeletionKind::Messages),
                None => (end, DeletionKind::Topic),
            };
            if let Some(before) = end.parse().ok().filter(|end| *end > 0) {
                if kind == DeletionKind::Topic {
                    deleted.emptied.remove(topic);
                }
                deleted.insert(&Deletion { topic: topic.to_owned(), before, kind });
            }
        }
        deleted
    }

    /// Says whether a message of this topic at this offset was put before the topic was deleted.
    pub fn covers(&self, topic: &str, physical: i64) -> bool {
        !self.ends.is_empty()
            && (physical < self.cleared() || self.ends.get(topic).is_some_and(|end| physical < *end))
    }

    /// Says whether this topic's queues were removed when the log ended at `end`, or later. A reset at that very byte does not
    /// count, because it may have kept them.
    pub(super) fn has_removed(&self, topic: &str, end: i64) -> bool {
        end < self.cleared() || self.ends.get(topic).is_some_and(|own| end <= *own)
    }

    /// Returns where the log ended when this topic was deleted or emptied last; 0 if it never was.
    pub(crate) fn end_of(&self, topic: &str) -> i64 {
        let own = [&self.ends, &self.emptied].map(|ends| ends.get(topic).copied().unwrap_or(0));
        own[0].max(own[1]).max(self.cleared())
    }

    /// Returns the topics that were emptied, each with the byte at which the log ended then.
    pub(crate) fn emptied(&self) -> &BTreeMap<String, i64> {
        &self.emptied
    }

    /// Returns every line.
    pub(super) fn all(&self) -> impl Iterator<Item = Deletion> {
        let tables = [(&self.ends, DeletionKind::Topic), (&self.emptied, DeletionKind::Messages)];
        tables.into_iter().flat_map(|(ends, kind)| {
            ends.iter().map(move |(topic, &before)| Deletion { topic: topic.clone(), before, kind })
        })
    }

    /// Returns where the log ended when the store was cleared last; 0 if it never was.
    pub(crate) fn cleared(&self) -> i64 {
        self.ends.get(ALL).copied().unwrap_or(0)
    }

    /// Notes that all messages before `log_end` are deleted; [`DeletedTopics::write`] must follow.
    pub(crate) fn clear(&mut self, log_end: i64) {
        self.ends.retain(|_, end| *end > log_end);
        self.emptied.clear();
        self.room = None;
        self.ends.insert(ALL.to_owned(), log_end);
    }

    /// Adds a line; [`DeletedTopics::write`] must follow.
    pub(super) fn insert(&mut self, Deletion { topic, before, kind }: &Deletion) {
        let ends = if *kind == DeletionKind::Topic { &mut self.ends } else { &mut self.emptied };
        ends.insert(topic.clone(), *before);
        self.room = None;
    }

    /// Notes that a topic was emptied of its messages before `end`; returns once that is on the disk. Blocks.
    pub(crate) fn empty(
        &mut self,
        disk: &dyn FileSystem,
        topic: &str,
        log_min: i64,
        end: i64,
    ) -> Result<(), Error> {
        self.log_begins_at(log_min);
        if end <= log_min || topic.contains('\n') {
            return self.write(disk);
        }
        let former = self.emptied.insert(topic.to_owned(), end);
        // What was refused must not happen with the next write.
        self.append(disk, &line(topic, end, DeletionKind::Messages)).inspect_err(|_| {
            self.emptied.remove(topic);
            self.emptied.extend(former.map(|end| (topic.to_owned(), end)));
        })
    }

    /// Notes that a topic is deleted; returns once that is on the disk. Blocks.
    pub(crate) fn add(
        &mut self,
        disk: &dyn FileSystem,
        topic: &str,
        log_min: i64,
        log_end: i64,
    ) -> Result<(), Error> {
        self.log_begins_at(log_min);
        self.emptied.remove(topic);
        if log_end <= log_min || topic.contains('\n') {
            return self.write(disk);
        }
        self.ends.insert(topic.to_owned(), log_end);
        self.append(disk, &line(topic, log_end, DeletionKind::Topic))
    }

    fn log_begins_at(&mut self, log_min: i64) {
        if std::mem::replace(&mut self.log_min, log_min) != log_min {
            self.ends.retain(|_, end| *end >= log_min);
            self.emptied.retain(|_, end| *end >= log_min);
            self.room = None;
        }
    }

    /// As [`DeletedTopics::write`], when this line is the only new one.
    fn append(&mut self, disk: &dyn FileSystem, line: &str) -> Result<(), Error> {
        let Some(room) = self.room.take().filter(|room| !room.is_empty()) else { return self.write(disk) };
        let Ok(file) = disk.open(&self.path) else { return self.write(disk) };
        if let Err(cause) = file.write_all_at(line.as_bytes(), room.start).and_then(|()| disk.sync(&file)) {
            // Otherwise the next start would carry out the refused deletion.
            let _ = file.set_len(room.start);
            return Err(Error::io("write", &self.path)(cause));
        }
        self.room = Some(room.start + line.len() as u64..room.end);
        Ok(())
    }

    /// Adapts to the end of the log after a recovery: messages that are written behind it from now on are not deleted.
    pub(crate) fn log_ends_at(&mut self, disk: &dyn FileSystem, log_end: i64) -> Result<(), Error> {
        let mut changed = false;
        for end in self.ends.values_mut().chain(self.emptied.values_mut()).filter(|end| **end > log_end) {
            (*end, changed) = (log_end, true);
        }
        self.ends.retain(|_, end| *end > 0);
        self.emptied.retain(|_, end| *end > 0);
        if changed { self.write(disk) } else { Ok(()) }
    }

    /// Returns once the file has every deletion. Blocks.
    pub(crate) fn write(&mut self, disk: &dyn FileSystem) -> Result<(), Error> {
        self.room = None;
        if self.ends.is_empty() && self.emptied.is_empty() && !self.path.exists() {
            return Ok(());
        }
        let mut text = FORMAT.to_owned() + "\n";
        text.extend(self.all().map(|deletion| line(&deletion.topic, deletion.before, deletion.kind)));
        replace(disk, &self.path, text.as_bytes(), None)?;
        let bytes = text.len() as u64;
        self.room = Some(bytes..ROOM_MIN.max(2 * bytes));
        Ok(())
    }
}

fn line(topic: &str, end: i64, kind: DeletionKind) -> String {
    format!("{end}{}\t{topic}\n", if kind == DeletionKind::Messages { EMPTIED } else { "" })
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::store::Disk;

    fn load(path: &Path) -> DeletedTopics {
        DeletedTopics::load(&StoreOptions::at(path))
    }

    #[test]
    fn deletions_are_appended_and_the_file_stays_bounded() {
        let dir = tempfile::tempdir().unwrap();
        let (mut deleted, mut previous, mut rewrites) = (load(dir.path()), String::new(), 0);
        for end in 1..=200 {
            let change = if end % 3 == 0 { DeletedTopics::empty } else { DeletedTopics::add };
            change(&mut deleted, &Disk, &format!("{:040}", end % 5), 0, end).unwrap();
            assert_eq!(load(dir.path()).all().collect::<Vec<_>>(), deleted.all().collect::<Vec<_>>());
            let text = std::fs::read_to_string(&deleted.path).unwrap();
            assert!(text.len() as u64 <= ROOM_MIN + 60);
            rewrites += usize::from(!text.starts_with(&previous));
            previous = text;
        }
        assert_eq!(rewrites, 2);
    }

    #[test]
    fn an_incomplete_line_deletes_nothing() {
        let dir = tempfile::tempdir().unwrap();
        for torn in ["200\torder", "200\torder\0\0", "\0\x0020\torders\n"] {
            std::fs::write(dir.path().join("topics.deleted"), format!("{FORMAT}\n100\tA\n{torn}")).unwrap();
            load(dir.path()).add(&Disk, "B", 0, 300).unwrap();
            assert_eq!(load(dir.path()).all().map(|it| it.topic).collect::<Vec<_>>(), ["A", "B"], "{torn:?}");
        }
    }

    /// Deletions are read again, until the log begins behind them or ends before them; files in another format are
    /// ignored.
    #[test]
    fn remembers() {
        let dir = tempfile::tempdir().unwrap();
        let mut deleted = load(dir.path());
        deleted.add(&Disk, "empty", 0, 0).unwrap();
        assert!(!dir.path().join("topics.deleted").exists(), "an empty log has none of its messages");
        deleted.add(&Disk, "A\tb", 0, 100).unwrap();
        deleted.add(&Disk, "C", 0, 300).unwrap();
        let again = load(dir.path());
        assert!(again.covers("A\tb", 99) && !again.covers("A\tb", 100) && again.covers("C", 299));
        assert!(!again.covers("other", 0));
        deleted.log_ends_at(&Disk, 200).unwrap();
        assert!(!load(dir.path()).covers("C", 200) && load(dir.path()).covers("C", 199));
        deleted.add(&Disk, "D", 150, 250).unwrap();
        assert!(!load(dir.path()).covers("A\tb", 0), "its messages are gone from the log");
        deleted.empty(&Disk, "E", 150, 240).unwrap();
        let again = load(dir.path());
        assert!(!again.covers("E", 151) && again.end_of("E") == 240 && again.end_of("other") == 0);
        deleted.clear(220);
        deleted.write(&Disk).unwrap();
        let again = load(dir.path());
        assert!(again.covers("any", 219) && !again.covers("any", 220) && again.covers("D", 249));
        for text in ["", "\0", "else 1\n100\tC\n", "rmq-lite deleted topics 1\nC\n-1\tC\nx\tC\n\tC\n"] {
            std::fs::write(dir.path().join("topics.deleted"), text).unwrap();
            assert!(!load(dir.path()).covers("C", 0), "{text:?}");
        }
    }
}
