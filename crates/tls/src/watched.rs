//! [`Watched`]: a value that is loaded from files, and loaded again when they change.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::path::PathBuf;

use crate::error::Error;
use crate::pem;

/// Polls after which unchanged bad files are tried again: a certificate may have become valid.
const RETRY_POLLS: u32 = 40;

type Load<T> = Box<dyn Fn() -> Result<T, Error> + Send + Sync>;

pub(crate) struct Watched<T> {
    /// What the files held when they were last good.
    pub(crate) value: T,
    /// Empty if one of the files is a pipe, which can be read only once.
    paths: Vec<PathBuf>,
    load: Load<T>,
    loaded_hash: u64,
    seen_hash: u64,
    /// Polls since the files changed to `seen_hash`.
    stable_polls: u32,
}

impl<T> Watched<T> {
    pub(crate) fn new(mut paths: Vec<PathBuf>, load: Load<T>) -> Result<Self, Error> {
        if !paths.iter().all(|path| path.is_file()) {
            paths.clear();
        }
        let hash = hash(&paths);
        Ok(Self { value: load()?, paths, load, loaded_hash: hash, seen_hash: hash, stable_polls: 0 })
    }

    /// Loads the files if they have changed, and says whether there is a new value. They must be the same in two polls, so
    /// that a file that is still being written is left alone. Bad files are logged once.
    pub(crate) fn poll(&mut self) -> bool {
        let hash = hash(&self.paths);
        self.stable_polls = if hash == self.seen_hash { self.stable_polls.wrapping_add(1) } else { 0 };
        self.seen_hash = hash;
        if hash == self.loaded_hash || self.stable_polls % RETRY_POLLS != 1 {
            return false;
        }
        match (self.load)() {
            Ok(value) => {
                (self.value, self.loaded_hash) = (value, hash);
                tracing::info!(target: "rmq_lite::tls", "reloaded {}; new connections use it", self.paths[0].display());
                true
            }
            Err(error) => {
                if self.stable_polls == 1 {
                    tracing::warn!(target: "rmq_lite::tls", "keeping the previous TLS files: {error}");
                }
                false
            }
        }
    }
}

fn hash(paths: &[PathBuf]) -> u64 {
    let mut hasher = DefaultHasher::new();
    for path in paths {
        path.is_file().then(|| pem::read(path).ok()).hash(&mut hasher);
    }
    hasher.finish()
}
