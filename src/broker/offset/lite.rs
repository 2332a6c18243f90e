//! The consumer offsets in lite topics. A group can have 100,000 of them, so each is one number in a table of its own, and
//! lists of a group's topics do not show them.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use super::split_key;
use crate::broker::name_index::NameIndex;
use crate::changed_names::ChangedNames;
use crate::store::lmq::parent_of;

/// One group's offsets.
#[derive(Default)]
struct Group {
    committed: HashMap<Arc<str>, i64>,
    /// Lite topics whose offset was reset; the group's next read takes that over.
    resets: HashSet<Arc<str>>,
}

/// The offsets by group and full name of the lite topic.
#[derive(Default)]
pub(super) struct LiteOffsets {
    groups: HashMap<String, Group>,
    /// The groups that have, or have had, offsets in each parent's lite topics.
    by_parent: NameIndex,
    /// The `topic@group` of the rows that were set or removed since [`LiteOffsets::take_changed`].
    changed: ChangedNames,
}

impl LiteOffsets {
    pub(super) fn get(&self, group: &str, name: &str) -> Option<i64> {
        self.groups.get(group)?.committed.get(name).copied()
    }

    /// Sets an offset, and says whether that changed it.
    pub(super) fn set(&mut self, group: &str, name: &str, offset: i64) -> bool {
        let offsets = match self.groups.get_mut(group) {
            Some(offsets) => offsets,
            None => self.groups.entry(group.to_owned()).or_default(),
        };
        match offsets.committed.get_mut(name) {
            Some(known) if *known == offset => return false,
            Some(known) => *known = offset,
            None => {
                offsets.committed.insert(name.into(), offset);
                self.by_parent.insert(parent(name), group);
            }
        }
        self.mark(group, name);
        true
    }

    fn mark(&mut self, group: &str, name: &str) {
        if self.changed.is_tracking() {
            self.changed.insert(&format!("{name}@{group}"));
        }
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

    /// Removes a group's offsets; says whether there were any.
    pub(super) fn remove_group(&mut self, group: &str) -> bool {
        let Some(offsets) = self.groups.remove(group) else { return false };
        for name in offsets.committed.keys() {
            self.by_parent.remove(parent(name), group);
            self.mark(group, name);
        }
        true
    }

    /// Removes a group's offset in a lite topic; says whether there was one.
    pub(super) fn remove(&mut self, group: &str, name: &str) -> bool {
        let Some(offsets) = self.groups.get_mut(group) else { return false };
        if offsets.committed.remove(name).is_none() {
            return false;
        }
        offsets.resets.remove(name);
        if offsets.committed.is_empty() {
            self.groups.remove(group);
            self.by_parent.remove(parent(name), group);
        }
        self.mark(group, name);
        true
    }

    /// Removes every group's offset in a lite topic; says whether there was one.
    pub(super) fn remove_lite_topic(&mut self, name: &str) -> bool {
        let mut has_removed = false;
        for group in self.by_parent.get(parent(name)).map(str::to_owned).collect::<Vec<_>>() {
            has_removed |= self.remove(&group, name);
        }
        has_removed
    }

    /// Does the same for all lite topics of a parent.
    pub(super) fn remove_parent(&mut self, topic: &str) -> bool {
        let mut has_removed = false;
        for group in self.by_parent.take(topic) {
            let names = self.of_group(&group).map(|(name, _)| name).filter(|name| parent(name) == topic);
            for name in names.cloned().collect::<Vec<_>>() {
                has_removed |= self.remove(&group, &name);
            }
        }
        has_removed
    }

    /// Replaces each offset by what `new` returns for its lite topic, or removes it; says whether any has changed.
    pub(super) fn update(&mut self, new: &dyn Fn(&str, i64) -> Option<i64>) -> bool {
        let mut changes = Vec::new();
        for (group, offsets) in &mut self.groups {
            for (name, offset) in &offsets.committed {
                let new = new(name, *offset);
                if new != Some(*offset) {
                    offsets.resets.remove(name);
                    changes.push((group.clone(), Arc::clone(name), new));
                }
            }
        }
        for (group, name, new) in &changes {
            match new {
                Some(offset) => self.set(group, name, *offset),
                None => self.remove(group, name),
            };
        }
        !changes.is_empty()
    }

    /// Returns `topic@group` and the offset, if any is left, of the rows that changed since the last call; `None` if any may
    /// have.
    pub(super) fn take_changed(&mut self) -> Option<Vec<(String, Option<i64>)>> {
        let rows = self.changed.take()?.into_iter().map(|key| {
            let offset = split_key(&key).and_then(|(name, group)| self.get(group, name));
            (key, offset)
        });
        Some(rows.collect())
    }
}

fn parent(name: &str) -> &str {
    parent_of(name).unwrap_or_default()
}
