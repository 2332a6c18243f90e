//! A second way into a nested table, so that work on one topic or group does not visit all the others.

use std::collections::BTreeSet;

use compact_str::CompactString;

/// The names that belong to each key, such as the topics of each group.
#[derive(Debug, Default)]
pub(super) struct NameIndex(BTreeSet<(CompactString, CompactString)>);

impl NameIndex {
    pub(super) fn insert(&mut self, key: &str, name: &str) {
        self.0.insert((key.into(), name.into()));
    }

    pub(super) fn remove(&mut self, key: &str, name: &str) {
        self.0.remove(&(key.into(), name.into()));
    }

    /// Returns a key's names, sorted.
    pub(super) fn get(&self, key: &str) -> impl Iterator<Item = &str> {
        let from = self.0.range((key.into(), CompactString::default())..);
        from.map_while(move |(other, name)| (other == key).then_some(&**name))
    }

    /// Returns each key once, sorted.
    pub(super) fn keys(&self) -> impl Iterator<Item = &CompactString> {
        let mut previous = None;
        self.0.iter().map(|(key, _)| key).filter(move |key| previous.replace(*key) != Some(*key))
    }

    /// Removes and returns a key's names.
    pub(super) fn take(&mut self, key: &str) -> Vec<CompactString> {
        let names: Vec<CompactString> = self.get(key).map(Into::into).collect();
        for name in &names {
            self.remove(key, name);
        }
        names
    }

    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_with_a_common_prefix_stay_apart() {
        let mut index = NameIndex::default();
        for (key, name) in [("g", "U"), ("g", "T"), ("g", "T"), ("g1", "A"), ("f", "Z")] {
            index.insert(key, name);
        }
        assert_eq!(index.take("g"), ["T", "U"]);
        assert_eq!(["f", "g", "g1"].map(|key| index.get(key).collect::<String>()), ["Z", "", "A"]);
    }
}
