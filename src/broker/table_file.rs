//! The text of a JSON file that ends with a table by name, such as `topics.json`.
//!
//! Each change has the whole file written while a client waits. So only the changed rows are printed, and the others are
//! copied from the previous text.

use std::collections::BTreeMap;

use compact_str::CompactString;
use serde::Serialize;

use crate::collect::CollectTree as _;
use crate::wire::fastjson::{Printed, to_string_pretty};

/// Nesting depth of a row's value.
const ROW_DEPTH: usize = 2;
/// Closes the table and the file.
const END: &str = "}\n}";
/// How many times larger than the text a buffer may stay. Growth alone doubles it.
const CAPACITY_FACTOR_MAX: usize = 4;

#[derive(Default)]
pub(super) struct TableFile {
    /// The name of each row and its bytes in `text`, sorted by name.
    rows: Vec<(CompactString, usize)>,
    /// All rows, each followed by a comma.
    text: String,
    /// Buffers for the next rows and the next text. New ones would cost more in page faults than the copies into them.
    spare_rows: Vec<(CompactString, usize)>,
    spare_text: String,
}

impl TableFile {
    /// Adds or replaces rows, and removes those whose value is `None`.
    pub(super) fn update<T: Serialize>(&mut self, changes: &BTreeMap<&str, Option<&T>>) {
        let print = |name: &str, value: &T| {
            let value = to_string_pretty(&Printed::pretty(value, ROW_DEPTH));
            format!("\n\t\t{}:{value},", to_string_pretty(name))
        };
        std::mem::swap(&mut self.rows, &mut self.spare_rows);
        std::mem::swap(&mut self.text, &mut self.spare_text);
        self.text.clear();
        let (mut rows, mut rest) = (self.spare_rows.drain(..), self.spare_text.as_str());
        for (&name, value) in changes {
            let found = rows.as_slice().binary_search_by(|(other, _)| other.as_str().cmp(name));
            let (Ok(before) | Err(before)) = found;
            let unchanged;
            (unchanged, rest) = rest.split_at(rows.as_slice()[..before].iter().map(|(_, bytes)| bytes).sum());
            self.text.push_str(unchanged);
            self.rows.extend(rows.by_ref().take(before));
            if found.is_ok()
                && let Some((_, bytes)) = rows.next()
            {
                rest = &rest[bytes..];
            }
            if let Some(row) = value.map(|value| print(name, value)) {
                self.text.push_str(&row);
                self.rows.push((name.into(), row.len()));
            }
        }
        self.text.push_str(rest);
        self.rows.extend(rows);
        self.release_surplus();
    }

    /// As [`TableFile::update`], for changes in any order.
    pub(super) fn apply<T: Serialize>(&mut self, changes: &[(String, Option<T>)]) {
        self.update(&changes.iter().map(|(name, value)| (&**name, value.as_ref())).collect_tree());
    }

    /// Frees the memory that a much larger table has left behind.
    fn release_surplus(&mut self) {
        if self.text.capacity().max(self.spare_text.capacity()) > self.text.len() * CAPACITY_FACTOR_MAX {
            (self.spare_rows, self.spare_text) = Default::default();
            self.rows.shrink_to_fit();
            self.text.shrink_to_fit();
        }
    }

    /// Returns the file's text. `frame` is its content with an empty table, which must be the last field.
    pub(super) fn print(&mut self, frame: &impl Serialize) -> &str {
        let frame = to_string_pretty(frame);
        self.spare_text.clear();
        if let Some(rows) = self.text.strip_suffix(',') {
            let head = frame.strip_suffix(END).filter(|head| head.ends_with('{'));
            self.spare_text.extend([head.expect("the frame ends with an empty table"), rows, "\n\t", END]);
        } else {
            self.spare_text.push_str(&frame);
        }
        &self.spare_text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_change_gives_the_text_of_the_whole_table() {
        let names = ["a", "a\"\n", "b-and-more-than-24-bytes-of-name", "订单"];
        let (old, new) = (vec!["old"], vec!["新", "},"]);
        let frame = |table| BTreeMap::from([("other", BTreeMap::new()), ("table", table)]);
        // Each name is present or not, and is then left alone, set or removed.
        for case in 0..6_usize.pow(4) {
            let (mut before, mut changes) = (BTreeMap::new(), BTreeMap::new());
            for (place, name) in (0..).zip(names) {
                let digit = case / 6_usize.pow(place) % 6;
                before.insert(name, (digit >= 3).then_some(&old));
                changes.extend([None, Some((name, Some(&new))), Some((name, None))][digit % 3]);
            }
            let (mut file, mut table) = (TableFile::default(), BTreeMap::new());
            for step in [&before, &changes, &before] {
                file.update(step);
                table.extend(step.clone());
                table.retain(|_, value| value.is_some());
                assert_eq!(
                    file.print(&frame(BTreeMap::new())),
                    to_string_pretty(&frame(table.clone())),
                    "{case}"
                );
            }
        }
    }

    #[test]
    fn buffers_are_reused_until_the_table_shrinks() {
        let names: Vec<_> = (0..1_000).map(|number| number.to_string()).collect();
        let (mut file, frame) = (TableFile::default(), serde_json::json!({"table": {}}));
        let mut save = |names: &[String], value: Option<&i32>| {
            file.update(&names.iter().map(|name| (&**name, value)).collect());
            (file.print(&frame).as_ptr(), file.text.capacity() + file.spare_text.capacity())
        };
        save(&names, Some(&0));
        let saves = [1, 2, 3, 4].map(|value| save(&names[..1], Some(&value)));
        assert_eq!(saves[..2], saves[2..]);
        assert!(save(&names[1..], None).1 < saves[0].1 / 100);
    }
}
