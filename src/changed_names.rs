//! The names in a table that have changed, so that a copy is updated with those and not with the whole table.

use std::collections::HashSet;

/// Most names that are tracked; after more changes the reader takes the whole table.
const NAMES_MAX: usize = 10_000;

/// Names that have changed since [`ChangedNames::take`]. Nothing is tracked before its first call.
#[derive(Default)]
pub(crate) struct ChangedNames(Option<HashSet<String>>);

impl ChangedNames {
    pub(crate) fn insert(&mut self, name: &str) {
        self.0.take_if(|names| names.len() >= NAMES_MAX);
        if let Some(names) = &mut self.0
            && !names.contains(name)
        {
            names.insert(name.to_owned());
        }
    }

    /// Says whether [`ChangedNames::insert`] has an effect, for callers that must build the name first.
    pub(crate) fn is_tracking(&self) -> bool {
        self.0.is_some()
    }

    /// Records that any name may have changed.
    pub(crate) fn insert_all(&mut self) {
        self.0 = None;
    }

    /// Returns the changed names and starts again; `None` if any name may have changed.
    pub(crate) fn take(&mut self) -> Option<HashSet<String>> {
        self.0.replace(HashSet::new())
    }
}
