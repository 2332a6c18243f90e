//! Names that differ only in case, on a volume that ignores case.
//!
//! A topic's queues are in a directory named after it, and a group's name is part of its retry and dead-letter topics. Where
//! `Orders` and `orders` are one directory, as by default on macOS and Windows, the two would overwrite each other's queues.

use std::collections::HashMap;
use std::fs;
use std::path::Path;

use crate::os;
use rmq_lite_text::{CodedText, coded};

/// Says whether the volume of `dir` ignores the case of file names; `false` if no file can be created there.
pub(crate) fn is_ignored_in(dir: &Path) -> bool {
    let Some(dir) = dir.ancestors().find(|dir| dir.is_dir()) else { return false };
    let probe = tempfile::Builder::new().prefix(".Case-").tempfile_in(dir);
    probe.is_ok_and(|probe| {
        let name = probe.path().file_name().unwrap_or_default();
        dir.join(name.to_ascii_lowercase()).exists()
    })
}

/// Returns the entry of `dir` that `name` would open although it is spelt in another case.
pub(crate) fn other_spelling_in(dir: &Path, name: &str) -> Option<String> {
    if !dir.join(&*os::dir_name(name)).exists() {
        return None;
    }
    let entries = fs::read_dir(dir).ok()?.filter_map(|entry| entry.ok()?.file_name().into_string().ok());
    entries.map(os::name_of_dir).find(|entry| entry != name && entry.eq_ignore_ascii_case(name))
}

/// Returns the error for the first two of these names that differ only in case; `kind` is "topic" or "group".
pub(crate) fn check_distinct<'a>(
    kind: &str,
    names: impl IntoIterator<Item = &'a str>,
) -> Result<(), CodedText> {
    let mut spellings = Spellings::default();
    for name in names {
        if let Some(other) = spellings.other(name, |_| true) {
            return Err(conflict(kind, name, other));
        }
        spellings.insert(name);
    }
    Ok(())
}

/// Returns the error for a name that differs from `existing` only in case.
pub(crate) fn conflict(kind: &str, name: &str, existing: &str) -> CodedText {
    coded!(
        "name-differs-only-in-case",
        "{kind} \"{name}\" differs from {kind} \"{existing}\" only in case, and the store's file system \
         is case-insensitive; use \"{existing}\" or another name",
        kind =
            if kind == "topic" { coded!("name-of-topic", "topic") } else { coded!("name-of-group", "group") },
        name,
        existing
    )
}

/// The latest spelling of each name of a table. Deleted names may remain, so lookups ask the table.
#[derive(Default)]
pub(crate) struct Spellings(HashMap<String, String>);

impl Spellings {
    pub(crate) fn insert(&mut self, name: &str) {
        self.0.insert(name.to_ascii_lowercase(), name.to_owned());
    }

    /// Returns the name in the table that differs from `name` only in case.
    pub(crate) fn other(&self, name: &str, exists: impl Fn(&str) -> bool) -> Option<&str> {
        let spelling = self.0.get(&name.to_ascii_lowercase())?;
        (spelling != name && exists(spelling)).then_some(spelling)
    }

    /// Drops deleted names once they outnumber the table's `len` names.
    pub(crate) fn prune(&mut self, len: usize, exists: impl Fn(&str) -> bool) {
        if self.0.len() > 2 * len {
            self.0.retain(|_, spelling| exists(spelling));
        }
    }
}
