//! The consumer offsets in lite topics. A group can have 100,000 of them, so each is one number in a table of its own, and
//! lists of a group's topics do not show them.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// One group's offsets.
#[derive(Default)]
struct Group {
    committed: HashMap<Arc<str>, i64>,
    /// Lite topics whose offset was reset; the group's next read takes that over.
    resets: HashSet<Arc<str>>,
    /// Lite topics whose offset has changed since [`LiteOffsets::take_changed`].
    changed: HashSet<Arc<str>>,
}

/// The offsets by group and full name of the lite topic.
#[derive(Default)]
pub(super) struct LiteOffsets {
    groups: HashMap<String, Group>,
    /// Whether anybody asks for the changes.
    is_watched: bool,
}

impl LiteOffsets {
    pub(super) fn get(&self, group: &str, name: &str) -> Option<i64> {
        self.groups.get(group)?.committed.get(name).copied()
    }

    /// Sets an offset, and says whether that changed it.
    pub(super) fn set(&mut self, group: &str, name: &str, offset: i64) -> bool {
        let group = match self.groups.get_mut(group) {
            Some(group) => group,
            None => self.groups.entry(group.to_owned()).or_default(),
        };
        match group.committed.get_mut(name) {
            Some(known) if *known == offset => return false,
            Some(known) => *known = offset,
            None => _ = group.committed.insert(name.into(), offset),
        }
        if self.is_watched {
            group.changed.extend(group.committed.get_key_value(name).map(|(name, _)| Arc::clone(name)));
        }
        true
    }

    /// Sets an offset that no commit changes before [`LiteOffsets::take_reset`].
    pub(super) fn reset(&mut self, group: &str, name: &str, offset: i64) {
        self.set(group, name, offset);
        if let Some(group) = self.groups.get_mut(group) {
            group.resets.extend(group.committed.get_key_value(name).map(|(name, _)| Arc::clone(name)));
        }
    }

    pub(super) fn is_reset(&self, group: &str, name: &str) -> bool {
        self.groups.get(group).is_some_and(|group| group.resets.contains(name))
    }

    pub(super) fn take_reset(&mut self, group: &str, name: &str) -> Option<i64> {
        let group = self.groups.get_mut(group)?;
        group.resets.remove(name).then(|| group.committed.get(name).copied())?
    }

    pub(super) fn len(&self) -> usize {
        self.groups.values().map(|group| group.committed.len()).sum()
    }

    /// Returns a group's offsets, unsorted.
    pub(super) fn of_group(&self, group: &str) -> impl Iterator<Item = (&Arc<str>, i64)> {
        self.groups.get(group).into_iter().flat_map(|group| &group.committed).map(|(name, at)| (name, *at))
    }

    /// Returns the groups that have offsets.
    pub(super) fn groups(&self) -> impl Iterator<Item = &str> {
        self.groups.keys().map(String::as_str)
    }

    pub(super) fn remove_group(&mut self, group: &str) {
        self.groups.remove(group);
    }

    /// Removes the offset in a lite topic of one group, or of all; says whether there was one.
    pub(super) fn remove(&mut self, only: Option<&str>, name: &str) -> bool {
        let mut was_there = false;
        self.groups.retain(|group_name, group| {
            if only.is_none_or(|only| only == group_name) {
                was_there |= group.committed.remove(name).is_some();
                group.resets.remove(name);
            }
            !group.committed.is_empty()
        });
        was_there
    }

    /// Replaces each offset by what `new` returns for its lite topic, or removes it; says whether any has changed. The
    /// changes are not noted for [`LiteOffsets::take_changed`].
    pub(super) fn update(&mut self, new: &dyn Fn(&str, i64) -> Option<i64>) -> bool {
        let mut has_changed = false;
        self.groups.retain(|_, group| {
            group.committed.retain(|name, offset| {
                let new = new(name, *offset);
                if new != Some(*offset) {
                    has_changed = true;
                    group.resets.remove(name);
                }
                new.inspect(|new| *offset = *new).is_some()
            });
            !group.committed.is_empty()
        });
        has_changed
    }

    /// Returns `topic@group` and the offset of the rows that were set since the last call; `None` at the first call.
    pub(super) fn take_changed(&mut self) -> Option<Vec<(String, i64)>> {
        let mut rows = Vec::new();
        for (group_name, group) in &mut self.groups {
            for name in std::mem::take(&mut group.changed) {
                rows.extend(
                    group.committed.get(&name).map(|offset| (format!("{name}@{group_name}"), *offset)),
                );
            }
        }
        (std::mem::replace(&mut self.is_watched, true) || self.groups.is_empty()).then_some(rows)
    }
}
