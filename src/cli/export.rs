//! `rmq-lite export`: describes and starts the command, which is in [`rmq_lite_commands::export`].

use std::process::ExitCode;

use clap::{ArgMatches, Args as _, Command, FromArgMatches as _};
use rmq_lite_commands::export::ExportArgs;
use rmq_lite_terminal::ServerFlags;

use super::target::Target;
use super::{against, misused};

pub(super) const NAME: &str = "export";

/// Describes the command. It is not a variant of [`super::Command`], which is exported.
pub(super) fn command() -> Command {
    ServerFlags::add_to(ExportArgs::augment_args(Command::new(NAME)))
}

pub(super) fn run(matches: &ArgMatches, target: &Target) -> ExitCode {
    match ExportArgs::from_arg_matches(matches) {
        Ok(args) => against(target, rmq_lite_commands::export(args, target)),
        Err(cause) => misused(&cause),
    }
}
