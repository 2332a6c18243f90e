//! The file of `--seed`: read once at the start, and turned into messages again at each reset, so that its delays count from the reset.

use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use rmq_lite_text::{CodedText, coded};

use super::StartError;
use crate::broker::Broker;
use crate::broker::snapshot::Snapshot;
use crate::clock::Clock;
use crate::config::Settings;
use crate::inspect::parsed_seed::ParsedSeed;
use crate::inspect::seed;
use crate::inspect::users::Source;

/// The log target of a seed file's warnings. The command line prints them itself, whatever the log level is.
pub(crate) const SEED_WARNINGS: &str = "rmq_lite::server::seed_file::warnings";

/// Most messages and bytes of a file whose parsed lines are kept; these take several times the memory of short messages.
const KEPT_MAX: (usize, usize) = (200_000, 128 << 20);

/// The content of the seed file as it was at the start.
pub(super) struct SeedFile {
    path: PathBuf,
    bytes: Vec<u8>,
    /// Filled by the first reset; `None` if the file is too large for that.
    parsed: Option<OnceLock<ParsedSeed>>,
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
        let parsed = (snapshot.messages() <= KEPT_MAX.0 && bytes.len() <= KEPT_MAX.1).then(OnceLock::new);
        Ok((Self { path: path.to_owned(), bytes, parsed, skew_ms: snapshot.skew_ms, warnings }, snapshot))
    }

    /// Returns the state for a reset, after which the clock is as the file says or, with `keeps_clock`, as it is now.
    pub(super) fn parse(&self, broker: &Broker, keeps_clock: bool) -> Result<Snapshot, CodedText> {
        let (options, clock) = (broker.store().options(), broker.clock());
        let now_ms = if keeps_clock { clock.now_ms() - self.skew_ms } else { clock.unskewed_ms() };
        self.snapshot(options.max_message_bytes, &options.message_delay_level_ms, now_ms).map_err(|cause| {
            let (path, cause) = (self.path.display().to_string(), format!("{cause:#}"));
            coded!("seed-reload-failed", "cannot reload the seed file {path}: {cause}", path, cause)
        })
    }

    fn snapshot(&self, body_max: usize, levels: &[u64], now_ms: i64) -> anyhow::Result<Snapshot> {
        let source = Source::File(&self.path);
        let Some(kept) = &self.parsed else {
            return seed::read(&self.bytes, source, body_max, levels, now_ms).map(|(snapshot, _)| snapshot);
        };
        let parsed = match kept.get() {
            Some(parsed) => parsed,
            None => ParsedSeed::read(&self.bytes, source).map(|parsed| kept.get_or_init(|| parsed))?,
        };
        parsed.snapshot(source, body_max, levels, now_ms)
    }
}
