//! Deletes old files and watches the free space on the disk; mirrors `CleanCommitLogService` and
//! `CleanConsumeQueueService`.
//!
//! A commit-log file is deleted when its last change is longer ago than the reserved time: at the configured hours, or
//! at any hour when the disk is filling up or a person asks. A round deletes at most `deleteFileBatchMax` files, and
//! never the last one. Unlike on the reference, younger files are deleted only when puts would otherwise soon be
//! refused. A file with a current message of a compacted topic is kept, with all later ones, until that message has a copy.
//! So is a file that is [pinned](super::pinned).
//!
//! A file that is being read is deleted at once, because its readers keep their mapping; its space is freed after the
//! last reader. The slowest readers are connections, and a connection that takes no data is closed. On the reference
//! the file stays until its readers are done, or until `destroyMapedFileIntervalForcibly` is over
//! (`MappedFileQueue.retryDeleteFirstFile`).

use std::sync::atomic::Ordering;
use std::sync::{MutexGuard, PoisonError};
use std::time::UNIX_EPOCH;

use super::{Error, MessageStore, PhysicalOffset, RunningFlag, StoreOptions};
use rmq_lite_text::coded;

const HOUR_MS: i64 = 3_600_000;

/// Which files a round may delete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Scope {
    /// Files older than the reserved time.
    Expired,
    /// The oldest files, whatever their age.
    Oldest,
}

/// Keeps the oldest file of the log while it has a message that must not expire.
pub(crate) trait LogHolder: Send {
    /// Returns a topic that has such a message before this place in the log.
    fn topic_needing(&self, end: PhysicalOffset) -> Option<String>;
    /// Is called when a cleanup has kept a file for that reason.
    fn file_was_kept(&self);
}

/// What keeps old files from being deleted.
#[derive(Default)]
pub(super) struct LogHold {
    holder: Option<Box<dyn LogHolder>>,
    /// The topic for which the last round has kept a file that was due.
    topic: Option<String>,
}

impl MessageStore {
    /// Asks `holder` before a file is deleted.
    pub(crate) fn set_log_holder(&self, holder: Box<dyn LogHolder>) {
        self.log_hold().holder = Some(holder);
    }

    /// Returns the topic for which the last cleanup has kept a file that was due, if that file is still needed.
    pub(crate) fn topic_holding_log(&self) -> Option<String> {
        let mut hold = self.log_hold();
        if hold.topic.is_some() {
            hold.topic = hold.holder.as_ref().and_then(|holder| holder.topic_needing(self.first_file_end()));
        }
        hold.topic.clone()
    }

    /// Returns where the oldest file of the log ends.
    pub(crate) fn first_file_end(&self) -> PhysicalOffset {
        PhysicalOffset(self.log.next_file(self.log.min()))
    }

    fn log_hold(&self) -> MutexGuard<'_, LogHold> {
        self.log_hold.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Says whether the first file, which is due, has a message that must not expire.
    fn keeps_first_file(&self) -> bool {
        let LogHold { holder: Some(holder), topic } = &mut *self.log_hold() else { return false };
        *topic = holder.topic_needing(self.first_file_end());
        if topic.is_some() {
            holder.file_was_kept();
        }
        topic.is_some()
    }

    /// Deletes expired commit-log files at any hour, with the queue and index files that belong only to them; returns
    /// how many commit-log files were deleted.
    pub fn delete_expired_files_now(&self) -> Result<usize, Error> {
        self.delete_files(Scope::Expired)
    }

    /// Does one round for the keeper thread.
    pub(crate) fn retain(&self) {
        if self.check_poison().is_err() {
            // Puts are refused, so no space is needed, and it is unknown what the disk holds.
            return;
        }
        let options = self.options.load_full();
        for dir in [&options.commit_log_dir, &options.index_dir] {
            crate::os::finish_deletions(dir);
        }
        let deleted = match self.due(&options) {
            Some(scope) => self.delete_files(scope),
            None => Ok(0),
        };
        match deleted {
            Ok(0) => {}
            Ok(files) => {
                tracing::info!(files, min_offset = self.log.min(), "deleted old commit log files");
                self.check_disk_space();
            }
            Err(error) => tracing::error!(%error, "cannot delete old files"),
        }
    }

    fn due(&self, options: &StoreOptions) -> Option<Scope> {
        let (space, _) = self.disk_space();
        let nearly_full =
            space.total_bytes > 0 && space.free_bytes < options.disk_full_free_bytes.saturating_mul(2);
        if nearly_full && options.clean_file_forcibly_enable {
            return Some(Scope::Oldest);
        }
        let max_used = f64::from(options.disk_max_used_space_ratio.clamp(10, 95)) / 100.0;
        (space.used_ratio() > max_used || is_hour(&options.delete_when, self.clock.now_ms()))
            .then_some(Scope::Expired)
    }

    fn delete_files(&self, scope: Scope) -> Result<usize, Error> {
        // Two threads would check one file and delete two.
        let _alone = self.deleting.lock().unwrap_or_else(PoisonError::into_inner);
        let options = self.options.load_full();
        let reserved_ms =
            i64::try_from(options.file_reserved_time_hours).unwrap_or(i64::MAX / HOUR_MS) * HOUR_MS;
        let now_ms = self.clock.now_ms();
        let files = self.log.files();
        let mut deleted = 0;
        let is_due = |scope| {
            let path = files.path(self.log.min());
            // A file is deleted only after all its messages are dispatched.
            let second = files.files().get(1).map(|file| file.offset());
            second.is_some_and(|second| second <= self.dispatched.at() && !self.pin.begins_before(second))
                && (scope == Scope::Oldest || now_ms - modified_ms(&path) >= reserved_ms)
                && !self.threads.is_stopping()
                && !self.keeps_first_file()
        };
        if is_due(scope) {
            self.dispatch();
            // The queues are flushed first, because entries of messages that are deleted now could not be built again.
            match self.keep(0) {
                Err(error) if scope == Scope::Oldest => {
                    tracing::warn!(%error, "cannot flush consume queues; deleting the oldest commit log files anyway");
                }
                kept => kept?,
            }
        }
        while deleted < options.delete_file_batch_max {
            if !is_due(scope) || !files.remove_first().inspect_err(|error| self.poison(error))? {
                break;
            }
            deleted += 1;
        }
        if deleted > 0 {
            self.trim_to_log()?;
        }
        Ok(deleted)
    }

    /// Lets queues and index begin where the log does, and deletes their files before that. The caller holds `deleting`.
    pub(super) fn trim_to_log(&self) -> Result<(), Error> {
        let log_min = self.log.min();
        let floor = log_min.max(self.cleared.load(Ordering::Relaxed));
        self.queues.log_begins_at(floor)?;
        self.lmqs.log_begins_at(log_min, floor).inspect_err(|error| self.poison(error))?;
        self.index.delete_before(log_min).map(drop)
    }

    /// Refuses puts while a volume is read-only or has too little free space; the reason names the directory and the
    /// numbers.
    pub(crate) fn check_disk_space(&self) {
        let options = self.options.load();
        let (log, queues) = self.disk_space();
        let volumes = [(log, &options.commit_log_dir), (queues, &options.consume_queue_dir)];
        if let Some((_, dir)) = volumes.iter().find(|(space, _)| space.read_only) {
            return self.refuse(RunningFlag::DiskFull, || {
                coded!(
                    "volume-read-only",
                    "the volume of {directory} is read-only; messages are rejected until it is writable",
                    directory = dir.display().to_string()
                )
            });
        }
        let full = volumes
            .into_iter()
            .find(|(space, _)| space.total_bytes > 0 && space.free_bytes < options.disk_full_free_bytes);
        match full {
            Some((space, dir)) => self.refuse(RunningFlag::DiskFull, || {
                coded!(
                    "volume-full",
                    "the volume of {directory} has {free_mib} MiB free of {total_mib} MiB; messages are \
                     rejected until {needed_mib} MiB are free",
                    directory = dir.display().to_string(),
                    free_mib = space.free_bytes >> 20,
                    total_mib = space.total_bytes >> 20,
                    needed_mib = options.disk_full_free_bytes >> 20
                )
            }),
            None => self.accept(RunningFlag::DiskFull),
        }
    }
}

/// Returns when a file was last changed, milliseconds; far in the future when unknown, so that the file is not deleted.
fn modified_ms(path: &std::path::Path) -> i64 {
    std::fs::metadata(path)
        .and_then(|meta| meta.modified())
        .ok()
        .and_then(|modified| modified.duration_since(UNIX_EPOCH).ok())
        .map_or(i64::MAX / 2, |since| since.as_millis() as i64)
}

/// Says whether the local hour of `now_ms` is one of `hours`, numbers separated by `;`.
fn is_hour(hours: &str, now_ms: i64) -> bool {
    let Ok(stamp) = jiff::Timestamp::from_millisecond(now_ms) else { return false };
    let hour = stamp.to_zoned_datetime(jiff::tz::TimeZone::system()).hour();
    hours.split(';').any(|text| text.trim().parse() == Ok(hour))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The hours of `deleteWhen` may be written as Apache's users write them.
    #[test]
    fn hours_are_read_as_numbers() {
        let noon =
            jiff::civil::date(2026, 3, 4).at(12, 30, 0, 0).to_zoned_datetime(jiff::tz::TimeZone::system());
        let noon_ms = noon.expect("a time that exists").timestamp().as_millisecond();
        assert!(is_hour("12", noon_ms) && is_hour("04; 12", noon_ms) && is_hour("00;012", noon_ms));
        assert!(!is_hour("04", noon_ms) && !is_hour("", noon_ms) && !is_hour("noon", noon_ms));
    }
}
