//! The command line: the list of subcommands, and what each of them calls.
//!
//! Flags are in `cli/args.rs`, or beside their commands in the other files below `cli/`. This file picks the subcommand, makes a
//! runtime for it, and turns an error into one line on standard error and an exit code: 2 for what the user can correct before a
//! new try (flags, configuration, ports, directories), 1 otherwise.

use std::ffi::OsString;
use std::fs::File;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use rmq_lite_terminal::{OutputClosed, print_line, screen as terminal};

use crate::config::{Settings, SettingsError};
use crate::runner::evidence::Evidence;
use crate::{descriptors, escape};

mod admin;
pub mod args;
pub mod bench;
mod brokers;
mod client;
mod clock;
mod console;
pub mod demo;
mod dlq;
mod doctor;
mod examples;
mod group;
mod instance;
mod log;
mod message;
pub mod mqadmin;
mod mqproxy;
mod offset;
pub mod raft;
pub mod read;
mod record;
mod replication;
mod run;
pub mod send;
mod shell;
mod start;
pub mod store;
mod table;
mod topic;

use args::{
    BrokerArgs, ClockArgs, DlqArgs, InstanceArgs, NamesrvArgs, ReadyArgs, RecordArgs, ReplayArgs,
    ReplicationArgs, RunArgs, StartArgs, StopArgs, VERSION,
};
use bench::BenchArgs;
use console::ConsoleArgs;
use store::StoreArgs;

/// The command line of `rmq-lite`.
#[derive(Debug, Parser)]
#[command(
    name = "rmq-lite",
    version = VERSION,
    about = "A whole Apache RocketMQ for one machine, in one executable",
    subcommand_required = true,
    arg_required_else_help = true,
    after_help = "Examples:
  rmq-lite start                                    a NameServer and a broker on 127.0.0.1
  rmq-lite start --ephemeral --namesrv-port 0       a throw-away server on a free port
  rmq-lite run -- mvn test                          a throw-away server around one command
  rmq-lite mqadmin topicList                        Apache's admin tool, without a JVM
  rmq-lite broker -c broker.conf -n ns1:9876        one broker of a larger cluster"
)]
pub struct Cli {
    /// What to do.
    #[command(subcommand)]
    pub command: Command,
}

/// The subcommands.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Start a NameServer, a broker and the console in one process
    Start(Box<StartArgs>),
    /// Start a NameServer alone
    Namesrv(NamesrvArgs),
    /// Start a broker alone, for joining a cluster; or list, show and configure those that run
    Broker(Box<brokers::BrokerWords>),
    /// Exit with 0 when the server is ready, with 1 when it is not
    Ready(ReadyArgs),
    /// Show the state of a running server and where it listens
    Status(InstanceArgs),
    /// Stop a running server and wait until it has ended
    Stop(StopArgs),
    /// Print the environment variables that point clients at a running server
    Env(InstanceArgs),
    /// Start a throw-away server, run a command against it, stop, and exit as the command did
    Run(Box<RunArgs>),
    /// Show the server's clock, or move it forward: delays, retries and expiries that become due happen at once
    Clock(ClockArgs),
    /// Show the progress of slaves, pause or delay replication, stop and start the master or the slave
    Replication(ReplicationArgs),
    /// Show a Raft group, add or remove a member, or let another one lead
    Raft(raft::RaftArgs),
    /// Serve the console's page for a cluster elsewhere, of Apache RocketMQ or rmq-lite
    Console(ConsoleArgs),
    /// List, show, make, change or delete topics
    Topic(topic::TopicArgs),
    /// List, show, make, change or delete consumer groups
    Group(group::GroupArgs),
    /// Show how far consumer groups are, and have them go on elsewhere
    Offset(offset::OffsetArgs),
    /// List and show messages, and what became of them
    Message(message::MessageArgs),
    /// List and show connected producers and consumers
    Client(client::ClientArgs),
    /// List clusters, and show the brokers of one
    Cluster(brokers::ClusterArgs),
    /// Send messages to a topic
    Send(send::SendArgs),
    /// Print the latest messages of topics, and what comes
    Tail(read::TailArgs),
    /// Print messages as a consumer group gets them
    Consume(read::ConsumeArgs),
    /// List, show, resend, export or purge the dead letters of consumer groups
    Dlq(DlqArgs),
    /// Tell what is wrong with the way in which clients use a running server; exit with 1 if something cannot work
    Doctor(InstanceArgs),
    /// Write down what clients ask of a running server
    Record(RecordArgs),
    /// Ask a running server again what was recorded, while its clock moves as it did then
    Replay(ReplayArgs),
    /// Show with a throw-away server what is said about order, transactions, retries, rebalances and more, step by step
    Demo(demo::DemoArgs),
    /// Put load on a server and measure it
    #[command(subcommand)]
    Bench(BenchArgs),
    /// Check, dump, export or import a store's directory without a server
    #[command(subcommand)]
    Store(StoreArgs),
    /// Print what lets a shell complete these commands
    Completions(shell::CompletionsArgs),
    /// Write a man page for each of these commands
    Man(shell::ManArgs),
}

/// Describes the whole command line. What stands below a command has those of its examples that are about it.
pub fn command() -> clap::Command {
    Cli::command().mut_subcommands(|noun| {
        let noun = if noun.get_name() == "replay" { noun.arg(record::admin_flag()) } else { noun };
        let noun = if noun.get_name() == "doctor" { noun.arg(doctor::explain_flag()) } else { noun };
        let noun = examples::added(noun);
        let examples = noun.get_after_help().map(ToString::to_string).unwrap_or_default();
        let name = noun.get_name().to_owned();
        noun.mut_subcommands(|verb| {
            let start = format!("  rmq-lite {name} {} ", verb.get_name());
            let own = examples.lines().filter(|line| format!("{line} ").starts_with(&start));
            let own: Vec<&str> = own.collect();
            if own.is_empty() || verb.get_after_help().is_some() {
                return verb;
            }
            verb.after_help(format!("Examples:\n{}", own.join("\n")))
        })
    })
}

fn own(words: Vec<OsString>) -> Result<Invocation, clap::Error> {
    Cli::from_arg_matches(&command().try_get_matches_from(words)?).map(Invocation::Own)
}

/// The command line of the program under the name by which it was called.
#[derive(Debug)]
pub enum Invocation {
    /// `rmq-lite` or any other name.
    Own(Cli),
    /// `mqnamesrv`.
    Mqnamesrv(NamesrvArgs),
    /// `mqadmin`.
    Mqadmin(clap::ArgMatches),
    /// `mqbroker`, or `mqproxy` in local mode, which is a broker with the gRPC endpoint.
    Mqbroker(BrokerArgs),
    /// `mqproxy` in cluster mode, which serves other brokers.
    Mqproxy(BrokerArgs),
}

/// Turns the options of Apache's scripts that have two letters and one dash into ours.
fn apache_words(words: Vec<OsString>) -> Vec<OsString> {
    let known = |word: &OsString| match word.to_str() {
        Some("-pc") => Some("--proxyConfigPath"),
        Some("-pm") => Some("--proxyMode"),
        Some("-bc" | "--brokerConfigPath") => Some("--configFile"),
        _ => None,
    };
    words.into_iter().map(|word| known(&word).map_or(word, OsString::from)).collect()
}

impl Invocation {
    /// Reads a command line whose first word is the program's name. The error can print itself and has an exit code.
    pub fn parse_from<I>(words: I) -> Result<Self, clap::Error>
    where
        I: IntoIterator<Item = OsString>,
    {
        let words: Vec<_> = words.into_iter().collect();
        let name = words.first().map(PathBuf::from).and_then(|path| path.file_stem().map(ToOwned::to_owned));
        match name.as_deref().and_then(std::ffi::OsStr::to_str) {
            Some("mqnamesrv") => NamesrvArgs::try_parse_from(words).map(Self::Mqnamesrv),
            Some("mqadmin") => rmq_lite_mqadmin::parse(words).map(Self::Mqadmin),
            Some("mqbroker") => BrokerArgs::try_parse_from(apache_words(words)).map(Self::Mqbroker),
            Some("mqproxy") => BrokerArgs::try_parse_from(apache_words(words)).map(|args| {
                // Apache's default is `cluster`.
                let is_for_others =
                    args.proxy_mode.as_ref().is_none_or(|mode| !mode.eq_ignore_ascii_case("local"));
                if is_for_others {
                    Self::Mqproxy(args)
                } else {
                    Self::Mqbroker(BrokerArgs { enable_proxy: true, ..args })
                }
            }),
            _ if words.get(1).is_some_and(|command| command == "broker") => own(apache_words(words)),
            _ if words.get(1).is_some_and(|command| command == "mqadmin") => {
                rmq_lite_mqadmin::parse(words[1..].to_vec()).map(Self::Mqadmin)
            }
            _ => own(words),
        }
    }
}

/// Runs the program with the process's own arguments.
pub fn main() -> ExitCode {
    shell::complete_if_asked();
    let invocation = match Invocation::parse_from(std::env::args_os()) {
        Ok(invocation) => invocation,
        Err(message) => {
            // The message repeats the wrong argument, which may be a pasted tag or client id.
            if message.use_stderr()
                && std::env::args_os().any(|word| word.to_string_lossy().contains(escape::is_control))
            {
                eprint!("{}", message.render());
            } else {
                let _ = message.print();
            }
            return ExitCode::from(message.exit_code() as u8);
        }
    };
    match invocation {
        Invocation::Mqnamesrv(args) => name_server(&args),
        Invocation::Mqbroker(args) => broker(&args),
        Invocation::Mqproxy(args) => client_runtime(mqproxy::mqproxy(args)),
        Invocation::Mqadmin(args) => client_runtime(rmq_lite_mqadmin::run(args, instance::name_servers)),
        Invocation::Own(Cli { command }) => match command {
            Command::Start(args) => match args.settings() {
                Ok(settings) => {
                    runtime(&settings, None, |settings| start::serve(settings, args.until_stdin_closes))
                }
                Err(cause) => misused(&cause),
            },
            Command::Namesrv(args) => name_server(&args),
            Command::Broker(words) => match words.wish {
                Some(wish) => client_runtime(brokers::broker(wish)),
                None => broker(&words.start),
            },
            Command::Run(args) => run_around(*args),
            Command::Ready(args) => client_runtime(instance::ready(args)),
            Command::Status(args) => client_runtime(instance::status(args)),
            Command::Stop(args) => client_runtime(instance::stop(args)),
            Command::Console(args) => client_runtime(console::console(args)),
            Command::Topic(args) => client_runtime(topic::topic(args)),
            Command::Group(args) => client_runtime(group::group(args)),
            Command::Offset(args) => client_runtime(offset::offset(args)),
            Command::Message(args) => client_runtime(message::message(args)),
            Command::Client(args) => client_runtime(client::client(args)),
            Command::Cluster(args) => client_runtime(brokers::cluster(args)),
            Command::Completions(args) => client_runtime(async { shell::completions(args) }),
            Command::Man(args) => client_runtime(async { shell::man(args) }),
            Command::Send(args) => client_runtime(send::send(args)),
            Command::Tail(args) => client_runtime(read::tail(args)),
            Command::Consume(args) => client_runtime(read::consume(args)),
            Command::Dlq(args) => client_runtime(dlq::dlq(args)),
            Command::Clock(args) => client_runtime(clock::clock(args)),
            Command::Doctor(args) => client_runtime(doctor::doctor(args)),
            Command::Record(args) => client_runtime(record::record(args)),
            Command::Replay(args) => client_runtime(record::replay(args, record::has_admin_flag())),
            Command::Store(args) => store::run(&args),
            Command::Demo(args) => demo::run(&args),
            Command::Replication(args) => client_runtime(replication::replication(args)),
            Command::Raft(args) => client_runtime(raft::raft(args)),
            Command::Env(args) => client_runtime(instance::env(args)),
            Command::Bench(args) => bench::run(&args).unwrap_or_else(|cause| {
                eprintln!("rmq-lite: {cause:#}");
                ExitCode::FAILURE
            }),
        },
    }
}

fn run_around(args: RunArgs) -> ExitCode {
    let evidence = args.keep_on_fail.as_deref().map(Evidence::in_directory).transpose();
    let evidence = match evidence {
        Ok(evidence) => evidence,
        Err(cause) => {
            let directory = args.keep_on_fail.unwrap_or_default();
            return misused(&format_args!(
                "cannot keep anything in --keep-on-fail {}: {cause}",
                directory.display()
            ));
        }
    };
    match args.settings(evidence.as_ref().map(Evidence::data_dir)) {
        Ok(settings) => {
            let log = evidence.as_ref().and_then(|evidence| evidence.log().ok());
            runtime(&settings, log, |settings| run::run(settings, args, evidence))
        }
        Err(cause) => misused(&cause),
    }
}

fn name_server(args: &NamesrvArgs) -> ExitCode {
    match args.settings() {
        Ok(settings) if args.print_config_item => printed(&settings.namesrv.to_properties_text()),
        settings => serve(settings),
    }
}

fn broker(args: &BrokerArgs) -> ExitCode {
    match args.settings() {
        Ok(settings) if args.print_config_item => printed(&settings.broker.to_properties_text()),
        Ok(settings) if args.print_important_config => printed(&settings.broker.important_properties_text()),
        settings => serve(settings),
    }
}

fn printed(text: &str) -> ExitCode {
    print!("{text}");
    ExitCode::SUCCESS
}

fn serve(settings: Result<Settings, SettingsError>) -> ExitCode {
    match settings {
        Ok(settings) => runtime(&settings, None, |settings| start::serve(settings, false)),
        Err(cause) => misused(&cause),
    }
}

/// Prints in one line why the command cannot be carried out; returns exit code 2.
fn misused(cause: &dyn std::fmt::Display) -> ExitCode {
    eprintln!("rmq-lite: {cause}");
    ExitCode::from(2)
}

/// Runs a server on a runtime of its own; its log goes to a file, too, if there is one.
fn runtime<F>(settings: &Settings, log: Option<File>, body: impl FnOnce(Settings) -> F) -> ExitCode
where
    F: Future<Output = ExitCode>,
{
    start::log_to(&settings.log, log);
    // Raises the process's limit: each connection and queue needs descriptors.
    descriptors::limit();
    for warning in &settings.warnings {
        eprintln!("rmq-lite: {warning}");
    }
    match tokio::runtime::Builder::new_multi_thread().enable_all().build() {
        Ok(runtime) => {
            let code = runtime.block_on(body(settings.clone()));
            // A thread that still blocks must not keep the process alive.
            runtime.shutdown_background();
            code
        }
        Err(cause) => misused(&format_args!("cannot start threads: {cause}")),
    }
}

/// Runs a short command that only asks a running server.
fn client_runtime(body: impl Future<Output = anyhow::Result<ExitCode>>) -> ExitCode {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    exit_code(runtime.map_err(anyhow::Error::from).and_then(|runtime| runtime.block_on(body)))
}

/// Turns an error into one line and exit code 1.
fn exit_code(result: anyhow::Result<ExitCode>) -> ExitCode {
    result.unwrap_or_else(|cause| {
        if cause.is::<OutputClosed>() {
            return ExitCode::SUCCESS;
        }
        eprintln!("rmq-lite: {cause:#}");
        ExitCode::FAILURE
    })
}
