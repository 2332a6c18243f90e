//! The file in a store's root which says that all its data stems from a seeded start, so that the next seed need not save it.

use std::fs::{self, File};
use std::path::Path;

const FILE: &str = "seeded";

pub(crate) fn exists(root: &Path) -> bool {
    root.join(FILE).exists()
}

/// A failure only costs the next seeded start a needless backup.
pub(crate) fn create(root: &Path) {
    let _ = File::create(root.join(FILE));
}

pub(crate) fn remove(root: &Path) {
    let _ = fs::remove_file(root.join(FILE));
}
