//! Checks the index files against the commit log.

use super::{Check, DETAILS_MAX};
use crate::store::Error;
use crate::store::offline::{
    IndexReader, LogPiece, LogReader, index_hashes_of, index_sizes, list_index, tag_hash_of,
};

impl Check<'_> {
    pub(super) fn index(&mut self) -> Result<(), Error> {
        let (paths, foreign_files) = list_index(&self.options.index_dir)?;
        for foreign_file in foreign_files {
            self.report.note(&foreign_file, "not an index file; skipped");
        }
        self.report.figures.index_files = paths.len();
        let mut newest = None;
        let mut looking = LogReader::new(self.log.clone(), true);
        for path in paths {
            let bytes = std::fs::metadata(&path).map_or(0, |meta| meta.len());
            if bytes == 0 {
                self.report.note(&path, "empty file left by a crash");
                continue;
            }
            let Some(sizes) = index_sizes(self.options, bytes) else {
                let found = format!("{bytes} bytes");
                let expected = "40 + 4 × maxHashSlotNum + 20 × maxIndexNum bytes; if the store uses non-default values, \
                 pass them with `--set`";
                self.report.differs(&path, None, "the index file has an invalid size", expected, found);
                continue;
            };
            let Some(index) = IndexReader::open(&path, sizes)? else { continue };
            let entries_max = i64::from(sizes.1);
            if i64::from(index.count) > entries_max
                || index.slots_used < 0
                || index.physical.1 < index.physical.0
            {
                let found = format!(
                    "{} entries in {} slots, from {} to {}",
                    index.count, index.slots_used, index.physical.0, index.physical.1
                );
                let expected = format!("at most {entries_max} entries in order");
                self.report.differs(
                    &path,
                    Some(0),
                    "the index file's header is damaged; the next start will delete the file",
                    expected,
                    found,
                );
                continue;
            }
            newest = newest.max((index.count > 1).then_some(index.physical.1));
            self.index_entries(&index, &mut looking)?;
        }
        if let (Some(newest), Some(last)) = (newest, self.last_keyed)
            && last > newest
        {
            let what = format!(
                "messages with keys from physical offset {newest} to {last} are not in the index and cannot be found by key"
            );
            if self.unclean {
                self.report.note(&self.options.index_dir, format!("{what} until the next start"));
            } else {
                self.report.damage(&self.options.index_dir, None, what);
            }
        } else if newest.is_none() && self.last_keyed.is_some() && self.log_min == 0 {
            let what = "the index is missing, so messages cannot be found by key (expected with messageIndexEnable=false)";
            self.report.note(&self.options.index_dir, what);
        }
        Ok(())
    }

    fn index_entries(&mut self, index: &IndexReader, looking: &mut LogReader) -> Result<(), Error> {
        let (log_min, log_end) = (self.log_min, self.log_end);
        let (mut entries, mut wrong, mut beyond) = (0, 0, 0);
        let mut last: (i64, Vec<i32>) = (-1, Vec::new());
        let (report, unclean) = (&mut self.report, self.unclean);
        index.for_each(|entry| {
            entries += 1;
            let physical = entry.physical_offset.0;
            (self.listener)(
                "checking the index",
                physical.max(log_min).abs_diff(log_min),
                log_end.abs_diff(log_min),
            );
            let mut tell = |what: &str, expected: String, found: String| {
                wrong += 1;
                if wrong <= DETAILS_MAX {
                    let what = format!("entry {}: {what}", entry.number);
                    report.differs(&index.path, Some(entry.position), &what, expected, found);
                }
            };
            if entry.older >= entry.number || entry.older < 0 {
                let expected = format!("an entry before {}", entry.number);
                tell("its hash chain is broken", expected, entry.older.to_string());
                return Ok(());
            }
            if physical < log_min {
                return Ok(());
            }
            if physical >= log_end {
                if unclean {
                    beyond += 1;
                } else {
                    let expected = format!("an offset before the end of the commit log at {log_end}");
                    tell("it points past the end of the commit log", expected, physical.to_string());
                }
                return Ok(());
            }
            if last.0 != physical {
                let hashes = match looking.piece(physical)? {
                    Some(LogPiece::Message(record)) => {
                        index_hashes_of(&record).into_iter().chain(tag_hash_of(&record)).collect()
                    }
                    _ => Vec::new(),
                };
                last = (physical, hashes);
            }
            if !last.1.contains(&entry.key_hash) {
                let found =
                    if last.1.is_empty() { "no message with keys" } else { "a message with other keys" };
                let expected = format!("a message with a key of hash {}", entry.key_hash);
                tell(&format!("it points to {physical}"), expected, found.to_owned());
            }
            Ok(())
        })?;
        report.figures.index_entries += entries;
        if wrong > DETAILS_MAX {
            report.damage(&index.path, None, format!("{wrong} of {entries} entries are wrong"));
        }
        if beyond > 0 {
            report.note(
                &index.path,
                format!("{beyond} entries point past the end of the commit log; this is harmless"),
            );
        }
        Ok(())
    }
}
