//! [`Uses`]: the conveniences that clients have relied on since the start or the last reset, within a fixed size.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::Mutex;

use super::table::Convenience;

/// Most uses that are recorded.
pub(crate) const USES_MAX: usize = 4_096;
/// Longest name or value that is recorded; no topic or group has a longer name.
const NAME_BYTES_MAX: usize = 255;
/// Slots of the hash set, which is therefore at most half full.
const SLOTS: usize = 2 * USES_MAX;

/// One convenience, used for one topic or group.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Use {
    pub(crate) convenience: Convenience,
    pub(crate) name: String,
    pub(crate) value: String,
}

#[derive(Default)]
pub(super) struct Uses {
    /// The hashes of `list` with open addressing; 0 is a free slot. Written only under the lock of `list`.
    hashes: OnceLock<Box<[AtomicU64]>>,
    list: Mutex<Vec<Use>>,
    is_incomplete: AtomicBool,
}

impl Uses {
    /// Adds a use unless it is known.
    pub(super) fn record(&self, convenience: Convenience, name: &str, value: &str) {
        let mut hasher = DefaultHasher::new();
        (convenience, name, value).hash(&mut hasher);
        let hash = hasher.finish().max(1);
        if self.free_slot(hash).is_none()
            || self.is_incomplete.load(Ordering::Relaxed)
            || name.len().max(value.len()) > NAME_BYTES_MAX
        {
            return;
        }
        let mut list = self.list.lock();
        let Some(slot) = self.free_slot(hash) else { return };
        if list.len() == USES_MAX {
            self.is_incomplete.store(true, Ordering::Relaxed);
            return;
        }
        slot.store(hash, Ordering::Relaxed);
        list.push(Use { convenience, name: name.to_owned(), value: value.to_owned() });
    }

    /// Returns the slot for a hash; `None` if the set has that hash.
    fn free_slot(&self, hash: u64) -> Option<&AtomicU64> {
        let hashes = self.hashes.get_or_init(|| (0..SLOTS).map(|_| AtomicU64::new(0)).collect());
        let (before, after) = hashes.split_at(hash as usize % SLOTS);
        for slot in after.iter().chain(before) {
            match slot.load(Ordering::Relaxed) {
                0 => return Some(slot),
                taken if taken == hash => return None,
                _ => {}
            }
        }
        None
    }

    /// Returns the uses in the order of their first occurrence.
    pub(super) fn all(&self) -> Vec<Use> {
        self.list.lock().clone()
    }

    /// Says whether there were more than [`USES_MAX`] uses.
    pub(super) fn is_incomplete(&self) -> bool {
        self.is_incomplete.load(Ordering::Relaxed)
    }

    /// Forgets all uses.
    pub(super) fn clear(&self) {
        let mut list = self.list.lock();
        for slot in self.hashes.get().into_iter().flatten() {
            slot.store(0, Ordering::Relaxed);
        }
        list.clear();
        self.is_incomplete.store(false, Ordering::Relaxed);
    }
}
