//! Prepares the files of `--seed` and `--acl` for `run`, where the server of each parallel worker reads them again.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

use anyhow::{Context as _, ensure};
use rmq_lite_acl::settings::FILE_VARIABLE;
use tempfile::NamedTempFile;

use crate::config::Settings;

/// Largest file that is taken from a pipe.
const PIPED_BYTES_MAX: u64 = 1 << 30;

/// If the seed or the ACL file is a pipe, such as `<(generate)`, copies it to a temporary file, and points the settings there.
/// A second reader of the pipe would get an empty file.
pub(crate) fn make_rereadable(settings: &mut Settings) -> anyhow::Result<[Option<NamedTempFile>; 2]> {
    let seed = copy_of_pipe(settings.seed.as_deref(), "seed")?;
    if let Some(copy) = &seed {
        settings.seed = Some(copy.path().to_owned());
    }
    let acl = copy_of_pipe(settings.variable(FILE_VARIABLE).map(Path::new), "ACL")?;
    if let Some(copy) = &acl {
        let path = copy.path().to_string_lossy().into_owned();
        settings.choices.environment.push((FILE_VARIABLE.to_owned(), path));
    }
    Ok([seed, acl])
}

fn copy_of_pipe(path: Option<&Path>, kind: &str) -> anyhow::Result<Option<NamedTempFile>> {
    let Some(path) = path.filter(|path| crate::os::is_pipe(path)) else { return Ok(None) };
    let context = || format!("cannot read the {kind} file {}", path.display());
    let prefix = format!("piped-{kind}-");
    let mut copy = tempfile::Builder::new().prefix(&prefix).tempfile().with_context(context)?;
    let mut pipe = File::open(path).with_context(context)?.take(PIPED_BYTES_MAX + 1);
    let bytes = io::copy(&mut pipe, &mut copy).with_context(context)?;
    ensure!(bytes <= PIPED_BYTES_MAX, "{}: the limit for a pipe is 1 GiB; use a file", context());
    Ok(Some(copy))
}
