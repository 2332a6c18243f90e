//! The command of `run` as a child process: its environment, signals and exit code.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::process::{ExitCode, ExitStatus, Stdio};

use anyhow::Context as _;

use crate::os::{self, ProcessTree, Signal, Signals};

/// Where the command's standard output goes.
#[derive(Clone, Copy)]
pub(crate) enum Stdout {
    Inherited,
    /// Ours is kept for a result.
    ToStderr,
}

/// Runs the command to its end, with `unset` removed from its environment and then `env` added.
pub(crate) async fn run(
    command: &[OsString],
    env: &BTreeMap<String, String>,
    unset: &[String],
    stdout: Stdout,
    signals: &mut Signals,
) -> anyhow::Result<ExitStatus> {
    let (program, arguments) = command.split_first().context("no command was given")?;
    let mut child = tokio::process::Command::new(os::find_program(program));
    for name in unset {
        child.env_remove(name);
    }
    let child = child
        .args(arguments)
        .envs(env)
        .stdout(match stdout {
            Stdout::Inherited => Stdio::inherit(),
            Stdout::ToStderr => std::io::stderr().into(),
        })
        .kill_on_drop(true)
        .spawn();
    let mut child = child.with_context(|| format!("cannot run {}", program.display()))?;
    let tree = ProcessTree::of(&child);
    loop {
        tokio::select! {
            // Signals first: one that also ended the command must not count as a second request to stop.
            biased;
            // A terminal sends Ctrl-C to the command as well; other requests to stop are passed on.
            signal = signals.next() => if let Some(tree) = tree.as_ref().filter(|_| signal != Signal::Interrupt) {
                tree.terminate();
            },
            ended = child.wait() => return ended.context("cannot wait for the command"),
        }
    }
}

/// Returns the command's exit code; for a signal, 128 plus its number, as shells do.
pub(crate) fn exit_code(status: ExitStatus) -> ExitCode {
    ExitCode::from(os::exit_code(status))
}
