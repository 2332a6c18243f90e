//! The file of `--seed`: read once at the start, and parsed again at each reset, so that its delays count from the reset.

use std::path::{Path, PathBuf};

use rmq_lite_text::{CodedText, coded};

use super::StartError;
use crate::broker::Broker;
use crate::broker::snapshot::Snapshot;
use crate::clock::Clock;
use crate::config::Settings;
use crate::inspect::seed;
use crate::inspect::users::Source;

/// The log target of a seed file's warnings. The command line prints them itself, whatever the log level is.
pub(crate) const SEED_WARNINGS: &str = "rmq_lite::server::seed_file::warnings";

/// The content of the seed file as it was at the start.
pub(super) struct SeedFile {
    path: PathBuf,
    bytes: Vec<u8>,
    /// How far the file sets the clock ahead.
    skew_ms: i64,
    /// Each with the path and the line.
    pub(super) warnings: Vec<String>,
}

impl SeedFile {
    /// Reads and parses the file, and logs its warnings.
    pub(super) fn read(
        path: &Path,
        settings: &Settings,
        clock: &Clock,
    ) -> Result<(Self, Snapshot), StartError> {
        let failed = |cause| StartError::Seed { path: path.to_owned(), cause };
        let bytes = std::fs::read(path).map_err(|cause| failed(cause.to_string()))?;
        let (body_max, levels) =
            (settings.broker.max_message_size as usize, settings.broker.delay_levels_ms());
        let (snapshot, warnings) =
            seed::read(&bytes, Source::File(path), body_max, &levels, clock.unskewed_ms())
                .map_err(|cause| failed(format!("{cause:#}")))?;
        let warnings: Vec<_> =
            warnings.iter().map(|warning| format!("{}: {warning}", path.display())).collect();
        for warning in &warnings {
            tracing::warn!(target: SEED_WARNINGS, "{warning}");
        }
        Ok((Self { path: path.to_owned(), bytes, skew_ms: snapshot.skew_ms, warnings }, snapshot))
    }

    /// Parses the file for a reset, after which the clock is as the file says or, with `keeps_clock`, as it is now.
    pub(super) fn parse(&self, broker: &Broker, keeps_clock: bool) -> Result<Snapshot, CodedText> {
        let (options, clock) = (broker.store().options(), broker.clock());
        let now_ms = if keeps_clock { clock.now_ms() - self.skew_ms } else { clock.unskewed_ms() };
        seed::read(
            &self.bytes,
            Source::File(&self.path),
            options.max_message_bytes,
            &options.message_delay_level_ms,
            now_ms,
        )
        .map(|(snapshot, _)| snapshot)
        .map_err(|cause| {
            let (path, cause) = (self.path.display().to_string(), format!("{cause:#}"));
            coded!("seed-reload-failed", "cannot reload the seed file {path}: {cause}", path, cause)
        })
    }
}
