//! Prepares the file of `--seed` for `run`, where the server of each parallel worker reads it again.

use std::fs::File;
use std::io::{self, Read as _};

use anyhow::{Context as _, ensure};
use tempfile::NamedTempFile;

use crate::config::Settings;

/// Largest seed that is taken from a pipe.
const PIPED_BYTES_MAX: u64 = 1 << 30;

/// If the seed is a pipe, such as `<(generate)`, copies it to a temporary file, and points the settings there. A second
/// reader of the pipe would get an empty seed.
pub(crate) fn make_rereadable(settings: &mut Settings) -> anyhow::Result<Option<NamedTempFile>> {
    let Some(path) = &settings.seed else { return Ok(None) };
    if !crate::os::is_pipe(path) {
        return Ok(None);
    }
    let context = || format!("cannot read the seed file {}", path.display());
    let mut copy = tempfile::Builder::new().prefix("piped-seed-").tempfile().with_context(context)?;
    let mut pipe = File::open(path).with_context(context)?.take(PIPED_BYTES_MAX + 1);
    let bytes = io::copy(&mut pipe, &mut copy).with_context(context)?;
    ensure!(bytes <= PIPED_BYTES_MAX, "{}: the limit for a pipe is 1 GiB; use a file", context());
    settings.seed = Some(copy.path().to_owned());
    Ok(Some(copy))
}
