//! Tracks the changed rows of the consumer offsets, so that saving or replicating a commit does not read all the others.

use std::collections::BTreeMap;

use compact_str::CompactString;

use super::{ConsumerOffsets, GroupProgress};

/// Most changed rows that are listed, for a reader that has stopped asking.
const ROWS_MAX: usize = 100_000;

/// A copy of the table that is kept up to date.
#[derive(Clone, Copy)]
pub(super) enum Reader {
    File,
    Raft,
}

/// For each [`Reader`], whether a row is already among its [`ChangedRows`].
pub(super) type Marks = [bool; 2];

/// For each [`Reader`], the group and topic of the rows that it must read again; `None` for the whole table.
pub(super) type ChangedRows = [Option<Vec<(CompactString, CompactString)>>; 2];

/// `topic@group`, and the committed offsets by queue; `None` if there are none.
pub(super) type Row = (String, Option<BTreeMap<i32, i64>>);

impl ConsumerOffsets {
    /// Records that a row may have changed. The caller holds the table's lock.
    #[inline]
    pub(super) fn mark(&self, group: &str, topic: &str, progress: &mut GroupProgress) {
        if progress.marks.contains(&false) {
            self.add_changed(group, topic, &mut progress.marks);
        }
    }

    #[cold]
    fn add_changed(&self, group: &str, topic: &str, marks: &mut Marks) {
        for (is_marked, rows) in marks.iter_mut().zip(&mut *self.changed_rows.lock()) {
            rows.take_if(|rows| rows.len() >= ROWS_MAX);
            if !std::mem::replace(is_marked, true)
                && let Some(rows) = rows
            {
                rows.push((group.into(), topic.into()));
            }
        }
    }

    /// Makes every reader take the whole table.
    pub(super) fn mark_all(&self) {
        *self.changed_rows.lock() = ChangedRows::default();
    }

    /// Returns the rows outside lite topics that may have changed since this reader's last call; `None` if it must now read
    /// the whole table.
    pub(super) fn take_marked(&self, reader: Reader) -> Option<Vec<Row>> {
        let mut groups = self.groups.lock();
        let Some(names) = self.changed_rows.lock()[reader as usize].replace(Vec::new()) else {
            for progress in groups.values_mut().flat_map(|topics| topics.values_mut()) {
                progress.marks[reader as usize] = false;
            }
            return None;
        };
        let mut committed = |group: &str, topic: &str| {
            let progress = groups.get_mut(group)?.get_mut(topic)?;
            progress.marks[reader as usize] = false;
            (!progress.committed.is_empty()).then(|| progress.committed.clone())
        };
        let rows = names.iter().map(|(group, topic)| (format!("{topic}@{group}"), committed(group, topic)));
        Some(rows.collect())
    }

    /// Returns the rows of [`ConsumerOffsets::snapshot`] that a Raft leader must publish; `None` for all of them.
    pub(in crate::broker) fn take_changed(&self) -> Option<Vec<Row>> {
        let mut rows = self.take_marked(Reader::Raft);
        let lite = self.lite.lock().take_changed()?;
        rows.as_mut()?
            .extend(lite.into_iter().map(|(key, offset)| (key, offset.map(|at| BTreeMap::from([(0, at)])))));
        rows
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::broker::tests::kit::Kit;
    use crate::store::QueueOffset;
    use crate::wire::fastjson;

    #[test]
    fn each_reader_gets_a_changed_row_once() {
        let offsets = ConsumerOffsets::default();
        offsets.commit("other", "T", 0, QueueOffset(1));
        let readers = [Reader::File, Reader::Raft];
        assert_eq!(readers.map(|reader| offsets.take_marked(reader)), [None, None]);
        for offset in [1, 2] {
            offsets.commit("g", "T", 0, QueueOffset(offset));
        }
        for reader in readers {
            assert_eq!(
                offsets.take_marked(reader).unwrap(),
                [("T@g".to_owned(), Some(BTreeMap::from([(0, 2)])))]
            );
            assert_eq!(offsets.take_marked(reader).unwrap(), []);
        }
    }

    #[test]
    fn a_removal_changes_only_its_own_rows() {
        let offsets = ConsumerOffsets::default();
        for group in ["a", "b"] {
            for topic in ["T", "U", "%LMQ%$P$x", "%LMQ%$P$y", "%LMQ%$Q$x"] {
                offsets.commit(group, topic, 0, QueueOffset(1));
            }
        }
        offsets.take_changed();
        let removed = || {
            let rows = BTreeMap::from_iter(offsets.take_changed().unwrap());
            assert!(rows.values().all(Option::is_none));
            rows.into_keys().collect::<Vec<_>>()
        };
        offsets.remove_topic("T");
        assert_eq!(removed(), ["T@a", "T@b"]);
        offsets.remove_topic("%LMQ%$P$x");
        assert_eq!(removed(), ["%LMQ%$P$x@a", "%LMQ%$P$x@b"]);
        offsets.remove_lite_topics("P");
        assert_eq!(removed(), ["%LMQ%$P$y@a", "%LMQ%$P$y@b"]);
        offsets.remove_group("a");
        assert_eq!(removed(), ["%LMQ%$Q$x@a", "U@a"]);
        let version = offsets.version();
        offsets.remove_topic("T");
        offsets.remove_group("a");
        assert_eq!(offsets.version(), version, "nothing is left to save");
    }

    #[tokio::test]
    async fn the_file_and_the_raft_rows_follow_every_change() {
        let seed = fastrand::u64(..);
        println!("seed {seed}");
        let mut random = fastrand::Rng::with_seed(seed);
        let (kit, directory) = (Kit::start(&[]).await, tempfile::tempdir().unwrap());
        let (offsets, file) = (ConsumerOffsets::default(), directory.path().join("offsets.json"));
        let mut published = BTreeMap::new();
        offsets.commit("a", "T", 0, QueueOffset(0));
        for _ in 0..600 {
            let (group, topic) = (["a", "b", "c"][random.usize(..3)], ["T", "U", "V"][random.usize(..3)]);
            let (queue_id, offset) = (random.i32(0..2), QueueOffset(random.i64(0..9)));
            let table =
                BTreeMap::from([(format!("{topic}@{group}"), BTreeMap::from([(queue_id, offset.0)]))]);
            match random.u8(..40) {
                0 => offsets.remove(group, topic),
                1 => offsets.remove_group(group),
                2 => offsets.remove_topic(topic),
                3 => offsets.clone_group("a", group, topic),
                4 => offsets.clear(|other| other != topic, |_, _| offset),
                5 => offsets.place_after::<()>(&[(group, topic, queue_id, offset)], || Ok(())).unwrap(),
                6 => offsets.replace(table),
                7 => offsets.take_over(table),
                8 => offsets.update(table, &["T@a"]),
                9 => offsets.reset(group, topic, queue_id, offset),
                10..25 => {
                    _ = offsets.pull(group, topic, queue_id, offset, random.bool().then_some(offset), None);
                }
                _ => _ = offsets.commit(group, topic, queue_id, offset),
            }
            let expected = offsets.snapshot();
            if random.u8(..3) == 0 {
                offsets.save(&file, &kit.broker.store).unwrap();
                assert_eq!(std::fs::read_to_string(&file).unwrap(), fastjson::to_string_pretty(&expected));
            }
            if random.bool() {
                match offsets.take_changed() {
                    Some(rows) => {
                        published.retain(|key, _| rows.iter().all(|(changed, _)| changed != key));
                        published.extend(rows.into_iter().filter_map(|(key, row)| Some((key, row?))));
                    }
                    None => published.clone_from(&expected.offset_table),
                }
                assert_eq!(published, expected.offset_table);
            }
        }
    }
}
