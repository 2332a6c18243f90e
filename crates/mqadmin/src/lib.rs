//! `mqadmin`: Apache's admin tool without a JVM, when the program is called by that name or as `rmq-lite mqadmin`.
//!
//! Names, flags and the layout of the output are those of 5.3.3 (`tools/command`), because scripts depend on them. Each
//! file has a table of commands and their code; [`elsewhere`] explains the rest. Unlike Apache's tool, a failure is one
//! line and exit code 1, rows are sorted, and long names are not cut.

#[macro_use]
extern crate rmq_lite_terminal;

use std::ffi::OsString;
use std::process::ExitCode;
use std::time::Duration;

use clap::error::ErrorKind;
use clap::{Arg, ArgGroup, ArgMatches};
use futures_util::future::LocalBoxFuture;

use rmq_lite_system::clock::Clock;
use rmq_lite_terminal::{ServerFlags, VERSION, apache_words};

mod auth;
mod brokers;
mod clients;
pub mod elsewhere;
mod exports;
mod flags;
mod groups;
mod java;
mod lite;
mod messages;
mod name_servers;
mod offsets;
mod sends;
mod tool;
mod topics;

use flags::{Flag, INTERVAL, ON_BROKER, ON_CLUSTER};
use tool::Tool;

/// One command of the tool.
struct Command {
    name: &'static str,
    about: &'static str,
    /// Flags with which its help ends.
    example: &'static str,
    flags: &'static [Flag],
    run: for<'a> fn(&'a Tool) -> LocalBoxFuture<'a, anyhow::Result<()>>,
}

fn commands() -> impl Iterator<Item = &'static Command> {
    let tables = [
        topics::COMMANDS,
        groups::COMMANDS,
        offsets::COMMANDS,
        sends::COMMANDS,
        messages::COMMANDS,
        clients::COMMANDS,
        brokers::COMMANDS,
        exports::COMMANDS,
        name_servers::COMMANDS,
        auth::COMMANDS,
        lite::COMMANDS,
    ];
    tables.into_iter().flatten()
}

/// Describes the command line of `mqadmin`.
pub fn command() -> clap::Command {
    let name_servers = Arg::new("namesrvAddr").short('n').long("namesrvAddr");
    let described = commands().map(|command| {
        let has_target = command.flags.contains(&ON_BROKER);
        let targets =
            command.flags.iter().filter(|it| [ON_BROKER.letter, ON_CLUSTER.letter].contains(&it.letter));
        let target = ArgGroup::new("target").args(targets.map(|flag| flag.long)).required(true);
        clap::Command::new(command.name)
            .about(command.about)
            .args(command.flags.iter().map(Flag::arg))
            .groups(has_target.then_some(target))
            .after_help(format!("Example:\n  mqadmin {} {}", command.name, command.example))
    });
    let program = clap::Command::new("mqadmin")
        .version(VERSION)
        .about("Administer a RocketMQ cluster with the commands, flags and output of Apache's mqadmin")
        .after_help("Apache commands that are not built in print an alternative or a reason.\n\nExample:\n  mqadmin topicList")
        .subcommand_required(true)
        .arg_required_else_help(true)
        .arg(name_servers)
        .subcommands(described);
    ServerFlags::add_to(program)
}

/// Reads a command line whose first word is the program's name.
pub fn parse(mut words: Vec<OsString>) -> Result<ArgMatches, clap::Error> {
    if let Some(name) = words.iter_mut().skip(1).find(|word| *word != "help") {
        // Apache's tool ignores the case of a command's name.
        if let Some(known) = commands().find(|known| name.eq_ignore_ascii_case(known.name)) {
            *name = known.name.into();
        } else if let Some(advice) = elsewhere::advice(&name.to_string_lossy()) {
            return Err(clap::Error::raw(ErrorKind::InvalidSubcommand, advice + "\n"));
        }
    }
    let (program, mut warnings) = (command(), Vec::new());
    if let Some(named) = words.get(1).and_then(|name| program.find_subcommand(name)) {
        let options: Vec<&Arg> = named.get_arguments().chain(program.get_arguments()).collect();
        let rewritten = apache_words::rewrite(&options, &words[2..]);
        words.splice(2.., rewritten.words);
        warnings = rewritten.warnings;
    }
    let matches = program.try_get_matches_from(words)?;
    for warning in warnings {
        eprintln!("mqadmin: {warning}");
    }
    Ok(matches)
}

/// Carries out one command, again and again if it is given an interval.
pub async fn run(mut words: ArgMatches, name_servers: &str) -> anyhow::Result<ExitCode> {
    let (name, flags) = words.remove_subcommand().expect("a command is required");
    let command = commands().find(|command| command.name == name).expect("only these are parsed");
    let tool = Tool::new(name_servers, command.flags, flags);
    let interval = command.flags.contains(&INTERVAL).then(|| tool.given::<i32>('i')).flatten();
    loop {
        (command.run)(&tool).await?;
        let Some(seconds) = interval else { return Ok(ExitCode::SUCCESS) };
        Clock::new().sleep(Duration::from_secs(seconds.max(1) as u64)).await;
    }
}
