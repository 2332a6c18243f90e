//! The text of a JSON file that ends with a table by name, such as `topics.json`.
//!
//! Each change has the whole file written while a client waits. So only the changed rows are printed, and the others are
//! copied from the previous text.

use std::collections::BTreeMap;

use compact_str::CompactString;
use serde::Serialize;

use crate::wire::fastjson::{Printed, to_string_pretty};

/// Nesting depth of a row's value.
const ROW_DEPTH: usize = 2;
/// Closes the table and the file.
const END: &str = "}\n}";

#[derive(Default)]
pub(super) struct TableFile {
    /// The name of each row and its bytes in `text`, sorted by name.
    rows: Vec<(CompactString, usize)>,
    /// All rows, each followed by a comma.
    text: String,
}

impl TableFile {
    /// Adds or replaces rows, and removes those whose value is `None`.
    pub(super) fn update<T: Serialize>(&mut self, changes: &BTreeMap<&str, Option<&T>>) {
        let print = |name: &str, value: &T| {
            let value = to_string_pretty(&Printed::pretty(value, ROW_DEPTH));
            format!("\n\t\t{}:{value},", to_string_pretty(name))
        };
        let printed: Vec<_> = changes.iter().map(|(name, value)| value.map(|it| print(name, it))).collect();
        let added_bytes: usize = printed.iter().flatten().map(String::len).sum();
        let next = Self {
            rows: Vec::with_capacity(self.rows.len() + changes.len()),
            text: String::with_capacity(self.text.len() + added_bytes),
        };
        let previous = std::mem::replace(self, next);
        let (mut rows, mut rest) = (previous.rows.into_iter(), previous.text.as_str());
        for (&name, row) in changes.keys().zip(printed) {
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
            if let Some(row) = row {
                self.text.push_str(&row);
                self.rows.push((name.into(), row.len()));
            }
        }
        self.text.push_str(rest);
        self.rows.extend(rows);
    }

    /// Returns the file's text. `frame` is its content with an empty table, which must be the last field.
    pub(super) fn print(&self, frame: &impl Serialize) -> String {
        let frame = to_string_pretty(frame);
        let Some(rows) = self.text.strip_suffix(',') else { return frame };
        let head = frame.strip_suffix(END).filter(|head| head.ends_with('{'));
        [head.expect("the frame ends with an empty table"), rows, "\n\t", END].concat()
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
}
