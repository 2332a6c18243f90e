//! The command line: the list of subcommands, and what each of them calls.
//!
//! Flags are in `cli/args.rs`, or beside their commands in the other files below `cli/`. This file picks the subcommand, makes a
//! runtime for it, and turns an error into one line on standard error and an exit code: 2 for what the user can correct before a
//! new try (flags, configuration, ports, directories), 1 otherwise.

use std::ffi::OsString;
use std::fs::File;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::error::ErrorKind;
use clap::{FromArgMatches as _, Parser, Subcommand};
use rmq_lite_commands::sign_in::SignIn;
use rmq_lite_commands::{self as commands, Pending, brokers, client, group, message, offset, topic};
use rmq_lite_terminal::{OutputClosed, ServerFlags, print_line, screen as terminal};

use crate::config::{Settings, SettingsError};
use crate::runner::evidence::Evidence;
use crate::{descriptors, escape};

mod access;
mod acl;
mod address;
pub mod args;
pub mod bench;
mod broker;
mod clock;
mod compact;
mod console;
pub mod demo;
mod discover;
mod doctor;
mod examples;
mod export;
mod help;
mod instance;
mod log;
pub mod mqadmin;
mod mqproxy;
mod parser;
mod ports;
pub mod raft;
pub mod read;
mod record;
mod replication;
mod run;
mod security_flags;
pub mod send;
mod shell;
mod start;
pub mod store;
mod target;
mod tls;

use args::{
    BrokerArgs, ClockArgs, DlqArgs, InstanceArgs, NamesrvArgs, ReadyArgs, RecordArgs, ReplayArgs,
    ReplicationArgs, RunArgs, StartArgs, StopArgs, VERSION,
};
use bench::BenchArgs;
use console::ConsoleArgs;
pub use parser::command;
use store::StoreArgs;
use target::Target;

/// The command line of `rmq-lite`.
#[derive(Debug, Parser)]
#[command(
    name = "rmq-lite",
    version = VERSION,
    about = "A complete Apache RocketMQ for one machine, in one executable",
    subcommand_required = true,
    arg_required_else_help = true,
    after_help = "Examples:
  rmq-lite start                           # start a server on 127.0.0.1
  rmq-lite start --ephemeral --free-ports  # start a temporary server
  rmq-lite send orders hello
  rmq-lite tail orders
  rmq-lite run -- mvn test                 # test against a temporary server
  rmq-lite mqadmin topicList
  rmq-lite broker -c broker.conf -n ns1:9876"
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
    /// Start only a NameServer
    Namesrv(NamesrvArgs),
    /// Start only a broker, or list, show and configure running brokers
    Broker(Box<broker::BrokerWords>),
    /// Check whether a server is ready (exit code 0) or not (1)
    Ready(ReadyArgs),
    /// Show a server's addresses and state
    Status(InstanceArgs),
    /// Stop a server on this machine and wait for it to exit
    Stop(StopArgs),
    /// Print the environment variables that point clients at a server
    Env(InstanceArgs),
    /// Run a command against a temporary server and return its exit code
    Run(Box<RunArgs>),
    /// Show the server's clock, or advance it to skip delays and retries
    Clock(ClockArgs),
    /// Show, pause or delay replication; stop and start brokers
    Replication(ReplicationArgs),
    /// Show a Raft group, change its members or transfer leadership
    Raft(raft::RaftArgs),
    /// Serve the console for another Apache RocketMQ or rmq-lite cluster
    Console(ConsoleArgs),
    /// List, show, create, update or delete topics
    Topic(topic::TopicArgs),
    /// List, show, create, update or delete consumer groups
    Group(group::GroupArgs),
    /// Show or reset the offsets of consumer groups
    Offset(offset::OffsetArgs),
    /// Search messages, or show one with its timeline
    Message(message::MessageArgs),
    /// List and show connected producers and consumers
    Client(client::ClientArgs),
    /// List clusters and their brokers
    Cluster(brokers::ClusterArgs),
    /// Send messages to a topic
    Send(send::SendArgs),
    /// Print the latest messages, and follow new ones
    Tail(read::TailArgs),
    /// Consume and print messages as a consumer group
    Consume(read::ConsumeArgs),
    /// List, show, resend, export or purge dead letters
    Dlq(DlqArgs),
    /// Diagnose client and server problems (exit code 1 on an error)
    Doctor(InstanceArgs),
    /// Record client requests to a file
    Record(RecordArgs),
    /// Replay recorded requests against a server
    Replay(ReplayArgs),
    /// Run a step-by-step lesson on ordering, transactions and more
    Demo(demo::DemoArgs),
    /// Measure a server's throughput and latency
    #[command(subcommand)]
    Bench(BenchArgs),
    /// Check, dump, export or import the store of a stopped server
    #[command(subcommand)]
    Store(StoreArgs),
    /// Print a shell completion script
    Completions(shell::CompletionsArgs),
    /// Generate man pages
    Man(shell::ManArgs),
}

fn own(words: &[OsString]) -> Result<(Invocation, ServerFlags), clap::Error> {
    let matches = parser::matches(words)?;
    security_flags::remember(&matches);
    Ok((Invocation::Own(Cli::from_arg_matches(&matches)?), ServerFlags::from_matches(&matches)))
}

/// Parses the arguments of one of Apache's launch scripts.
fn script<A: Parser>(words: Vec<OsString>, is_name_server: bool) -> Result<A, clap::Error> {
    script_with(A::command(), words, is_name_server)
}

/// Does the same with a command that has the flags of `A`, and its own help.
fn script_with<A: Parser>(
    command: clap::Command,
    mut words: Vec<OsString>,
    is_name_server: bool,
) -> Result<A, clap::Error> {
    let command = security_flags::added(command, is_name_server);
    let options: Vec<&clap::Arg> = command.get_arguments().collect();
    let rewritten = rmq_lite_terminal::apache_words::of_server(&options, &words[1..]);
    words.splice(1.., rewritten.words);
    let matches = command.try_get_matches_from(words)?;
    for warning in rewritten.warnings {
        eprintln!("rmq-lite: {warning}");
    }
    security_flags::remember(&matches);
    A::from_arg_matches(&matches)
}

fn mqadmin(words: Vec<OsString>) -> Result<(Invocation, ServerFlags), clap::Error> {
    let matches = rmq_lite_mqadmin::parse(words)?;
    let flags = ServerFlags::from_matches(&matches);
    Ok((Invocation::Mqadmin(matches), flags))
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
        Self::parse(words.into_iter().collect()).map(|(invocation, _)| invocation)
    }

    fn parse(words: Vec<OsString>) -> Result<(Self, ServerFlags), clap::Error> {
        let name = words.first().map(PathBuf::from).and_then(|path| path.file_stem().map(ToOwned::to_owned));
        let script = match name.as_deref().and_then(std::ffi::OsStr::to_str) {
            Some("mqnamesrv") => script(words, true).map(Self::Mqnamesrv),
            Some("mqadmin") => return mqadmin(words),
            Some("mqbroker") => script(apache_words(words), false).map(|args: BrokerArgs| {
                Self::Mqbroker(if args.enable_proxy { mqproxy::with_proxy_files(args) } else { args })
            }),
            Some("mqproxy") => script_with(mqproxy::command(), apache_words(words), false).map(|args| {
                let args = mqproxy::with_proxy_files(BrokerArgs { enable_proxy: false, ..args });
                if args.enable_proxy { Self::Mqbroker(args) } else { Self::Mqproxy(args) }
            }),
            _ if words.get(1).is_some_and(|command| command == "broker") => return own(&apache_words(words)),
            _ if words.get(1).is_some_and(|command| command == "mqadmin") => {
                return mqadmin(words[1..].to_vec());
            }
            _ if words.len() > 2 && words[1] == "help" && words[2] == "mqadmin" => {
                return mqadmin([&[words[2].clone(), words[1].clone()], &words[3..]].concat());
            }
            _ => return own(&words),
        };
        Ok((script?, ServerFlags::default()))
    }
}

/// Runs the program with the process's own arguments.
pub fn main() -> ExitCode {
    shell::complete_if_asked();
    let words: Vec<OsString> = std::env::args_os().collect();
    if let Some(code) = run_added(&words) {
        return code;
    }
    let (invocation, flags) = match Invocation::parse(words) {
        Ok(parsed) => parsed,
        Err(message) => {
            if matches!(
                message.kind(),
                ErrorKind::DisplayHelp | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand
            ) {
                help::print(&message);
            } else if message.use_stderr()
                && std::env::args_os().any(|word| word.to_string_lossy().contains(escape::is_control))
            {
                // The message repeats the wrong argument, which may be a pasted tag or client id.
                eprint!("{}", message.render());
            } else {
                let _ = message.print();
            }
            return ExitCode::from(message.exit_code() as u8);
        }
    };
    let target = &Target::new(flags);
    match invocation {
        Invocation::Mqnamesrv(args) => name_server(&args),
        Invocation::Mqbroker(args) => broker(&args),
        Invocation::Mqproxy(args) => exit_code(mqproxy::run(args)),
        Invocation::Mqadmin(args) => match target.sign_in_with(SignIn::with_apache_settings) {
            Ok(()) => {
                against(target, async { rmq_lite_mqadmin::run(args, &target.name_servers().await?).await })
            }
            Err(cause) => misused(&format_args!("{cause:#}")),
        },
        Invocation::Own(Cli { command }) => match command {
            Command::Start(args) => match args.settings() {
                Ok(settings) => {
                    runtime(&settings, None, |settings| start::serve(settings, args.until_stdin_closes))
                }
                Err(cause) => misused(&cause),
            },
            Command::Namesrv(args) => name_server(&args),
            Command::Broker(words) => match words.wish {
                Some(wish) => against(target, commands::broker(wish, target)),
                None => broker(&words.start),
            },
            Command::Run(args) => run_around(*args),
            Command::Ready(args) => against(target, instance::ready(args, target)),
            Command::Status(args) => against(target, instance::status(args, target)),
            Command::Stop(_) => against(target, instance::stop(target)),
            Command::Console(args) => against(target, console::console(args, target)),
            Command::Topic(args) => against(target, commands::topic(args, target)),
            Command::Group(args) => against(target, commands::group(args, target)),
            Command::Offset(args) => against(target, commands::offset(args, target)),
            Command::Message(args) => against(target, commands::message(args, target)),
            Command::Client(args) => against(target, commands::client(args, target)),
            Command::Cluster(args) => against(target, commands::cluster(args, target)),
            Command::Completions(args) => client_runtime(async { shell::completions(args) }),
            Command::Man(args) => client_runtime(async { shell::man(args) }),
            Command::Send(args) => against(target, commands::send(args, type_flags(), target)),
            Command::Tail(args) => against(target, commands::tail(args, type_flags(), target)),
            Command::Consume(args) => against(target, commands::consume(args, type_flags(), target)),
            Command::Dlq(args) => against(target, commands::dlq(args, target)),
            Command::Clock(args) => against(target, clock::clock(args, target)),
            Command::Doctor(args) => against(target, doctor::doctor(args, &subcommand_matches(), target)),
            Command::Record(args) => against(target, record::record(args, target)),
            Command::Replay(args) => {
                against(target, record::replay(args, target, record::has_admin_flag(&subcommand_matches())))
            }
            Command::Store(args) => store::run(&args),
            Command::Demo(_) => demo::run(&subcommand_matches()),
            Command::Replication(args) => against(target, replication::replication(args, target)),
            Command::Raft(args) => against(target, raft::raft(args, target)),
            Command::Env(args) => against(target, instance::env(args, target)),
            Command::Bench(args) => exit_code(bench::run_against(&args, target)),
        },
    }
}

/// Runs the commands that are not variants of [`Command`], which is exported and cannot get new ones. Returns `None` for any
/// other command line, and for one with an error, which [`Invocation::parse`] then reports.
fn run_added(words: &[OsString]) -> Option<ExitCode> {
    const SCRIPTS: [&str; 4] = ["mqnamesrv", "mqbroker", "mqproxy", "mqadmin"];
    let is_script =
        PathBuf::from(words.first()?).file_stem()?.to_str().is_some_and(|stem| SCRIPTS.contains(&stem));
    let name = words
        .get(1)?
        .to_str()
        .filter(|name| !is_script && [acl::NAME, export::NAME, compact::NAME, tls::NAME].contains(name))?;
    let matches = command().try_get_matches_from(words).ok()?;
    let flags = ServerFlags::from_matches(&matches);
    Some(match name {
        acl::NAME => acl::run(matches.subcommand_matches(name)?, &Target::new(flags)),
        compact::NAME => {
            let target = Target::new(flags);
            against(&target, compact::compact(matches.subcommand_matches(name)?, &target))
        }
        export::NAME => export::run(matches.subcommand_matches(name)?, &Target::new(flags)),
        _ => client_runtime(tls::ca(flags)),
    })
}

/// Returns the matches of this process's subcommand, for arguments that its exported struct has no field for.
fn subcommand_matches() -> clap::ArgMatches {
    let mut matches = parser::process_matches().unwrap_or_else(|error| error.exit());
    matches.remove_subcommand().map_or_default(|(_, matches)| matches)
}

fn type_flags() -> commands::TypeFlags {
    commands::TypeFlags::from_matches(&subcommand_matches())
}

fn run_around(args: RunArgs) -> ExitCode {
    let evidence = args.keep_on_fail.as_deref().map(Evidence::in_directory).transpose();
    let evidence = match evidence {
        Ok(evidence) => evidence,
        Err(cause) => {
            let directory = args.keep_on_fail.unwrap_or_default();
            return misused(&format_args!("cannot write to --keep-on-fail {}: {cause}", directory.display()));
        }
    };
    match args.settings(evidence.as_ref().map(Evidence::data_dir)) {
        Ok(settings) => {
            let log = evidence.as_ref().and_then(|evidence| evidence.log().ok());
            runtime(&settings, log, |settings| run::run(settings, args, evidence, None))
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
    log::release();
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
    // The first such map registers the process for `membarrier`, which takes Linux 10 to 20 ms once there is a second thread.
    drop(papaya::HashMap::<(), ()>::new());
    for warning in settings.warnings.iter().chain(&settings.broker.missing_slaves(settings.slave.is_some())) {
        eprintln!("rmq-lite: {warning}");
    }
    let built = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    match built.and_then(|runtime| crate::proxy::start_threads(&runtime, settings).map(|()| runtime)) {
        Ok(runtime) => {
            let code = runtime.block_on(body(settings.clone()));
            // A thread that still blocks must not keep the process alive.
            runtime.shutdown_background();
            code
        }
        Err(cause) => misused(&format_args!("cannot start threads: {cause}")),
    }
}

/// Runs a command that talks to a running server.
fn against(target: &Target, body: impl Future<Output = anyhow::Result<ExitCode>>) -> ExitCode {
    if let Err(cause) = target.sign_in() {
        return misused(&format_args!("{cause:#}"));
    }
    client_runtime(async {
        match Box::pin(body).await {
            Ok(code) => Ok(code),
            Err(cause) => Err(Box::pin(target.explain(cause)).await),
        }
    })
}

/// Runs a command that starts no server.
fn client_runtime(body: impl Future<Output = anyhow::Result<ExitCode>>) -> ExitCode {
    exit_code(block_on(body))
}

fn block_on<T>(body: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
    // As a trait object, so that the runtime is compiled once for all commands.
    let body: Pending<'_, T> = Box::pin(body);
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(body)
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
