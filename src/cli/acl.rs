//! `acl explain` and `acl record`: selects the server, runs the recorded command, and sets the exit code. The rest is in
//! [`rmq_lite_commands::acl`].

use std::cell::Cell;
use std::ffi::OsString;
use std::process::{ExitCode, ExitStatus};

use anyhow::Context as _;
use clap::{ArgMatches, Args as _, Command, FromArgMatches as _};
use rmq_lite_acl::audit::Recorded;
use rmq_lite_commands::Pending;
use rmq_lite_commands::acl::{self, AclArgs, AclCommand, RecordArgs, Recording};

use super::args::RunArgs;
use super::target::Target;
use super::{against, misused, run, runtime};
use crate::os::Signals;
use crate::runner::child::{self, Stdout};
use crate::runner::recorder::Recorder;
use crate::testing::protocol;
use crate::{config, server_file};

pub(super) const NAME: &str = "acl";

/// The variables that select a server.
const SELECTING: [&str; 4] = ["NAMESRV_ADDR", "RMQ_LITE_WEB", "RMQ_LITE_NAME", "RMQ_LITE_DATA_DIR"];
const COMMAND_FAILED: &str = "the command failed, so it may not have sent all its requests";
const IN_PROCESS: &str = "servers of `TestServer` run in the test's own process and are not recorded";
const UNDER_RUN: &str = "the further servers that `rmq-lite run` starts for test libraries are not recorded; use `--temporary` without `run`";

pub(super) fn command() -> Command {
    AclArgs::augment_args(Command::new(NAME))
}

pub(super) fn run(matches: &ArgMatches, target: &Target) -> ExitCode {
    match AclArgs::from_arg_matches(matches).map(|args| args.command) {
        Ok(AclCommand::Explain(args)) => with_errors_as_2(target, acl::explain(args, target)),
        Ok(AclCommand::Record(args)) => match args.check() {
            Ok(()) if args.temporary || !args.command.is_empty() && !has_server(target) => {
                on_temporary_server(&args)
            }
            Ok(()) => with_errors_as_2(target, Box::pin(on_running_server(&args, target))),
            Err(cause) => misused(&format_args!("{cause:#}")),
        },
        Err(cause) => misused(&cause),
    }
}

/// Exit code 1 means "denied" here, or belongs to the recorded command.
fn with_errors_as_2(target: &Target, body: Pending<'_, ExitCode>) -> ExitCode {
    let code = Cell::new(ExitCode::from(2));
    let _ = against(target, async {
        code.set(body.await?);
        Ok(ExitCode::SUCCESS)
    });
    code.get()
}

/// Says whether a server is selected, or the default one is running.
fn has_server(target: &Target) -> bool {
    target.option().is_some()
        || SELECTING.iter().any(|name| std::env::var_os(name).is_some_and(|value| !value.is_empty()))
        || config::data_dir(None, None).is_ok_and(|directory| server_file::find(&directory).is_ok())
}

fn stdout_of(args: &RecordArgs) -> Stdout {
    if args.prints_result() { Stdout::ToStderr } else { Stdout::Inherited }
}

async fn on_running_server(args: &RecordArgs, target: &Target) -> anyhow::Result<ExitCode> {
    let mut signals = Signals::new()?;
    let found = target.find(|server| {
        let web = server.endpoints.web.context(
            "recording needs the HTTP API of rmq-lite; select a server that has one with --web URL, or use --temporary",
        )?;
        Ok((web, server.endpoints.env))
    });
    let (web, env) = found.await?;
    let mut recording = Recording::start(&web).await?;
    if args.command.is_empty() {
        eprintln!("rmq-lite: recording on the running server at {web} until Ctrl-C");
        tokio::select! {
            _ = signals.next() => {}
            () = recording.lost() => {}
        }
        return Ok(finish(args, recording.finish().await, None, None));
    }
    eprintln!("rmq-lite: recording on the running server at {web}");
    let status = child::run(&args.command, &env, &[], stdout_of(args), &mut signals).await?;
    let gap = std::env::var_os(protocol::VARIABLE).map(|_| UNDER_RUN);
    Ok(finish(args, recording.finish().await, Some(status), gap))
}

fn on_temporary_server(args: &RecordArgs) -> ExitCode {
    let words = ["run", "--"].into_iter().map(OsString::from).chain(args.command.iter().cloned());
    let matches = RunArgs::augment_args(Command::new("run")).try_get_matches_from(words.collect::<Vec<_>>());
    let run_args = match matches.and_then(|matches| RunArgs::from_arg_matches(&matches)) {
        Ok(run_args) => run_args,
        Err(cause) => return misused(&cause),
    };
    let settings = match run_args.settings(None) {
        Ok(settings) => settings,
        Err(cause) => return misused(&cause),
    };
    let why = if args.temporary { "" } else { "no server is running; " };
    eprintln!("rmq-lite: {why}recording on a temporary server");
    let recorder = Recorder::new(stdout_of(args));
    let code = runtime(&settings, None, |settings| run::run(settings, run_args, None, Some(&recorder)));
    let Some(status) = recorder.status.get() else { return code };
    let gap = recorder.has_missed_servers.get().then_some(IN_PROCESS);
    finish(args, Ok(recorder.recorded()), Some(status), gap)
}

/// Writes the result. Returns the command's exit code if it failed, or else 2 if there is no result.
fn finish(
    args: &RecordArgs,
    recorded: anyhow::Result<Recorded>,
    status: Option<ExitStatus>,
    gap: Option<&str>,
) -> ExitCode {
    let failure = status.filter(|status| !status.success());
    let gaps: Vec<_> = failure.map(|_| COMMAND_FAILED).into_iter().chain(gap).collect();
    let code = match recorded.and_then(|recorded| args.write(&recorded, &gaps)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(cause) => misused(&format_args!("{cause:#}")),
    };
    failure.map_or(code, child::exit_code)
}
