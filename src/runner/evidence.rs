//! The directory of `--keep-on-fail`, which is deleted unless the command fails.
//!
//! | path | content |
//! |---|---|
//! | `server.log` | the log of all servers |
//! | `data/` | the store of `run`'s own server, unless it has another place; without passwords and keys |
//! | `findings.txt`, `messages.txt`, `state.jsonl` | that server after the command |
//! | `chaos.txt` | with `--chaos`: the seed, the command that repeats the run, and the events of all servers |
//! | `tests/NAME/` | the same three files for each failed test, and its full name in `test.txt` |
//! | `workers/N/` | the same three files for each server as a test worker left it |

use std::cell::Cell;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context as _;
use tempfile::TempDir;

use super::chaos::{self, ChaosReport};
use crate::broker::Broker;
use crate::broker::doctor::Finding;
use crate::config::Settings;
use crate::escape;
use crate::lifecycle::spawn_blocking;
use crate::store::temporary::Mark;
use crate::testing::evidence::write_state;

/// Most directories in `workers/`; the oldest are deleted.
const WORKERS_MAX: usize = 100;
/// Longest directory name made of a test's name, without the number that makes it unique.
const NAME_BYTES_MAX: usize = 120;

pub(crate) struct Evidence {
    dir: TempDir,
    workers: Cell<usize>,
}

impl Evidence {
    /// Creates a new directory in `parent`, and `parent` too if it is missing.
    pub(crate) fn in_directory(parent: &Path) -> io::Result<Self> {
        fs::create_dir_all(parent)?;
        Ok(Self { dir: tempfile::Builder::new().prefix("run-").tempdir_in(parent)?, workers: Cell::new(0) })
    }

    /// Returns the directory for the server's data.
    pub(crate) fn data_dir(&self) -> PathBuf {
        self.dir.path().join("data")
    }

    /// Makes the stores in that directory temporary, as they are without `--keep-on-fail`. They still write all their files
    /// when they stop, unless the mark is discarded.
    pub(crate) fn mark_data_temporary(&self, settings: &Settings) -> Option<Mark> {
        let directory = std::path::absolute(self.data_dir()).ok()?;
        (settings.data_dir == directory).then(|| Mark::new(&directory))
    }

    /// Creates the file for the server's log.
    pub(crate) fn log(&self) -> io::Result<File> {
        File::create(self.dir.path().join("server.log"))
    }

    /// Creates a directory named after a failed test. Tests whose names look alike get a number each.
    pub(crate) fn create_test_directory(&self, test: &str) -> io::Result<PathBuf> {
        let (parent, name) = (self.dir.path().join("tests"), directory_name(test));
        fs::create_dir_all(&parent)?;
        let (mut directory, mut number) = (parent.join(&name), 1);
        while let Err(cause) = fs::create_dir(&directory) {
            if cause.kind() != io::ErrorKind::AlreadyExists {
                return Err(cause);
            }
            number += 1;
            directory = parent.join(format!("{name}-{number}"));
        }
        fs::write(directory.join("test.txt"), format!("{}\n", escape::line(test)))?;
        Ok(directory)
    }

    /// Writes the state of a server that a worker has released.
    pub(crate) async fn keep_worker(&self, broker: Arc<Broker>) -> anyhow::Result<()> {
        let number = self.workers.get() + 1;
        self.workers.set(number);
        let parent = self.dir.path().join("workers");
        let written = spawn_blocking(move || {
            if number > WORKERS_MAX {
                let _ = fs::remove_dir_all(parent.join((number - WORKERS_MAX).to_string()));
            }
            write_state(&broker, &broker.findings_at_the_end(), &parent.join(number.to_string()))
        });
        written.await?
    }

    /// Writes `chaos.txt`.
    pub(crate) fn write_chaos(&self, report: &ChaosReport) -> anyhow::Result<()> {
        let mut lines = vec![report.headline(), format!("to repeat the run: {}", report.command)];
        lines.extend(
            chaos::latest(&report.injected, usize::MAX).iter().map(|event| escape::line(event).into_owned()),
        );
        let path = self.dir.path().join("chaos.txt");
        fs::write(&path, lines.join("\n") + "\n").with_context(|| format!("cannot write {}", path.display()))
    }

    /// Keeps the directory, adds the last state of `run`'s own broker if it still runs, and returns the path.
    pub(crate) fn keep(self, broker: Option<&Broker>, findings: &[Finding]) -> anyhow::Result<PathBuf> {
        // Evidence is uploaded from CI, and must not carry the key of the server's CA.
        let _ = fs::remove_dir_all(self.data_dir().join(rmq_lite_tls::authority::DIRECTORY));
        let directory = self.dir.keep();
        if let Some(broker) = broker {
            write_state(broker, findings, &directory)?;
        }
        Ok(directory)
    }
}

/// Turns a test's name into one path component that file systems and CI artifact stores accept. Of a long name the end is
/// kept, which tells tests of one file apart.
fn directory_name(test: &str) -> String {
    let words = test.split(|c: char| !c.is_alphanumeric() && !matches!(c, '_' | '.'));
    let words: Vec<&str> = words.map(|word| word.trim_matches('.')).filter(|word| !word.is_empty()).collect();
    let name = words.join("-");
    let start = name.ceil_char_boundary(name.len().saturating_sub(NAME_BYTES_MAX));
    let name = name[start..].trim_start_matches(['.', '-']);
    if name.is_empty() { "test" } else { name }.to_owned()
}
