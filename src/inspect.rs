//! Examines the directory of a store that no broker uses: checks and repairs it, exports and imports its content. The same
//! file also goes into and out of a running broker ([`seed`]).
//!
//! In come [`StoreOptions`](crate::store::StoreOptions) of a stopped store, read through [`crate::store::offline`]; out
//! come a report, a repaired directory, a portable file, or a store made from one. The command `rmq-lite store` is one
//! user. Nothing here prints. Errors are shown to a person and no code branches on them, so most functions return
//! [`anyhow::Error`]. Mirrors no class of Apache's.

pub(crate) mod check;
pub(crate) mod export;
pub(crate) mod import;
pub(crate) mod parsed_seed;
pub(crate) mod repair;
pub(crate) mod seed;
pub(crate) mod seed_backup;
mod seed_line;
pub(crate) mod seed_marker;
pub(crate) mod sizes;
pub(crate) mod typed_seed;
pub(crate) mod users;

/// Is told very often what is being done, how many bytes of that are done, and about how many there are.
pub(crate) type Listener<'a> = &'a dyn Fn(&'static str, u64, u64);

/// What to tell about a store for which [`has_unfinished_restore`] holds.
pub(crate) const UNFINISHED_RESTORE: &str = "the server stopped during a reset or restore; the next start will complete it, and replace the present data";

/// Says whether the next start replaces the store's data. A Raft member ignores the journal.
pub(crate) fn has_unfinished_restore(options: &crate::store::StoreOptions) -> bool {
    options.restore_journal().exists() && !options.root.join(crate::raft::DIRECTORY).is_dir()
}

/// For whoever shows no progress.
#[cfg(test)]
pub(crate) const UNWATCHED: Listener<'static> = &|_, _, _| {};

#[cfg(test)]
pub(crate) mod tests;
