//! [`Uses`]: the conveniences that clients have relied on since the start, within a fixed size.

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
#[derive(Clone, Debug)]
pub(crate) struct Use {
    pub(crate) convenience: Convenience,
    /// Has only the characters of topic and group names, as does `value`.
    pub(crate) name: String,
    pub(crate) value: String,
    /// Whether it has occurred since the last reset.
    pub(crate) is_recent: bool,
}

#[derive(Default)]
pub(crate) struct Uses {
    /// The hashes of the recent uses with open addressing; 0 is a free slot. Written only under the lock of `list`.
    hashes: OnceLock<Box<[AtomicU64]>>,
    /// Each use with its hash.
    list: Mutex<Vec<(u64, Use)>>,
    is_incomplete: AtomicBool,
    /// Uses in `list` that are not recent; while there are none, a full list is not locked.
    earlier: AtomicU64,
}

impl Uses {
    /// Adds a use unless it is known.
    pub(super) fn record(&self, convenience: Convenience, name: &str, value: &str) {
        let mut hasher = DefaultHasher::new();
        (convenience, name, value).hash(&mut hasher);
        let hash = hasher.finish().max(1);
        if self.free_slot(hash).is_none()
            || self.is_incomplete() && self.earlier.load(Ordering::Relaxed) == 0
            || !is_name(name)
            || !is_name(value)
        {
            return;
        }
        let mut list = self.list.lock();
        let Some(slot) = self.free_slot(hash) else { return };
        if let Some((_, known)) = list.iter_mut().find(|(known, _)| *known == hash) {
            known.is_recent = true;
            self.earlier.fetch_sub(1, Ordering::Relaxed);
        } else {
            if list.len() == USES_MAX {
                self.is_incomplete.store(true, Ordering::Relaxed);
                // The running test matters more than an earlier one.
                let Some(oldest) = list.iter().position(|(_, it)| !it.is_recent) else { return };
                list.remove(oldest);
                self.earlier.fetch_sub(1, Ordering::Relaxed);
            }
            list.push((
                hash,
                Use { convenience, name: name.to_owned(), value: value.to_owned(), is_recent: true },
            ));
        }
        slot.store(hash, Ordering::Relaxed);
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
        self.list.lock().iter().map(|(_, it)| it.clone()).collect()
    }

    /// Says whether there were more than [`USES_MAX`] uses.
    pub(crate) fn is_incomplete(&self) -> bool {
        self.is_incomplete.load(Ordering::Relaxed)
    }

    /// Marks all uses as older than a reset.
    pub(crate) fn reset(&self) {
        let mut list = self.list.lock();
        for slot in self.hashes.get().into_iter().flatten() {
            slot.store(0, Ordering::Relaxed);
        }
        for (_, known) in &mut *list {
            known.is_recent = false;
        }
        self.earlier.store(list.len() as u64, Ordering::Relaxed);
    }
}

/// Says whether a text could name a topic or group. Clients choose the names, which end up in a shell script.
fn is_name(text: &str) -> bool {
    text.len() <= NAME_BYTES_MAX
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"%|_-+".contains(&byte))
}
