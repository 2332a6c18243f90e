//! The flags of `rmq-lite`, and of Apache's scripts, by whose names it may be called. `cli.rs` lists the subcommands.
//!
//! [`StartArgs::settings`] and similar functions turn the flags into [`Settings`], so that only `cli` depends on clap.
//! Mirrors the options of BrokerStartup, NamesrvStartup and ServerUtil. A wrong flag exits with code 2 and clap's
//! message; the commands themselves are in the other files of this directory.

use std::net::IpAddr;
use std::path::PathBuf;

use clap::{Args, Parser, Subcommand, ValueEnum};
use rmq_lite_commands::key_value;

#[doc(hidden)] // the first release exported them under these names
pub use self::{ClockCommand as ClockWish, DlqCommand as DlqWish, ReplicationCommand as ReplicationWish};
pub use rmq_lite_commands::dlq::args::{DlqArgs, DlqCommand, LettersArgs, PurgeArgs, ResendArgs};
pub use rmq_lite_terminal::{NameServerOf, VERSION};

#[doc(hidden)] // the first release exported them here
pub use super::{Cli, Command, Invocation};
use crate::config::keys::Timings;
use crate::config::{self, Advertise, Choices, Role, Settings, SettingsError, WebChanges};

/// Flags of `start`.
#[derive(Clone, Debug, Default, Args)]
#[command(
    after_help = "Any RocketMQ configuration key can be set with the variable RMQ_LITE_<key>, such as \
RMQ_LITE_flushDiskType=SYNC_FLUSH.
Precedence, highest first: --set, flags, their variables, RMQ_LITE_<key>, the -c file, defaults.

Examples:
  rmq-lite start --bind 0.0.0.0 --advertise dev.example.com --web-read-only
  rmq-lite start --name lesson --set flushDiskType=SYNC_FLUSH
  rmq-lite start --ephemeral --free-ports --ports-file ports.json"
)]
pub struct StartArgs {
    /// Address to listen on [default: 127.0.0.1]
    #[arg(long, value_name = "ADDRESS", env = "RMQ_LITE_BIND", help_heading = "Network")]
    pub bind: Option<IpAddr>,
    /// NameServer port; 0 picks a free port [default: 9876]
    #[arg(long, value_name = "PORT", env = "RMQ_LITE_NAMESRV_PORT", help_heading = "Network")]
    pub namesrv_port: Option<u16>,
    /// Broker port; the VIP channel port is PORT-2 and the replication port PORT+1; 0 picks free ports
    /// [default: 10911]
    #[arg(long, value_name = "PORT", env = "RMQ_LITE_BROKER_PORT", help_heading = "Network")]
    pub broker_port: Option<u16>,
    /// Port of the console and the HTTP API; 0 picks a free port [default: 8082]
    #[arg(long, value_name = "PORT", env = "RMQ_LITE_WEB_PORT", help_heading = "Network")]
    pub web_port: Option<u16>,
    /// gRPC port for 5.x clients; 0 picks a free port [default: 8081, or a free port if that is in use]
    #[arg(long, value_name = "PORT", env = "RMQ_LITE_GRPC_PORT", help_heading = "Network")]
    pub grpc_port: Option<u16>,
    /// Pick a free port for every port that is not specified
    #[arg(long, env = "RMQ_LITE_FREE_PORTS", help_heading = "Network")]
    pub free_ports: bool,
    /// Disable the console and the HTTP API
    #[arg(long, env = "RMQ_LITE_HEADLESS", help_heading = "Console")]
    pub headless: bool,
    /// Require this token from other machines for changes through the console or the HTTP API
    #[arg(
        long,
        value_name = "TOKEN",
        env = "RMQ_LITE_WEB_TOKEN",
        hide_env_values = true,
        help_heading = "Console"
    )]
    pub web_token: Option<String>,
    /// Give other machines read-only access to the console and the HTTP API; ignored with --web-token
    /// [default without --web-token]
    #[arg(long, env = "RMQ_LITE_WEB_READ_ONLY", help_heading = "Console")]
    pub web_read_only: bool,
    /// Broker address to advertise to clients [default: the address at which the client reached the NameServer]
    #[arg(long, value_name = "HOST[:PORT]", env = "RMQ_LITE_ADVERTISE", help_heading = "Network")]
    pub advertise: Option<Advertise>,
    /// RocketMQ properties file, such as broker.conf
    #[arg(
        short = 'c',
        long = "config",
        visible_alias = "configFile",
        value_name = "FILE",
        env = "RMQ_LITE_CONFIG"
    )]
    pub config: Option<PathBuf>,
    /// Set a RocketMQ configuration key; can be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = key_value)]
    pub set: Vec<(String, String)>,
    /// Data directory [default: <user data directory>/rmq-lite/<name>]
    #[arg(
        long,
        value_name = "DIR",
        env = "RMQ_LITE_DATA_DIR",
        conflicts_with = "ephemeral",
        help_heading = "Storage"
    )]
    pub data_dir: Option<PathBuf>,
    /// Server name, which other commands select with --name [default: default]
    #[arg(long, value_name = "NAME", env = "RMQ_LITE_NAME")]
    pub name: Option<String>,
    /// Store data in a temporary directory that is deleted on exit
    #[arg(long, env = "RMQ_LITE_EPHEMERAL", help_heading = "Storage")]
    pub ephemeral: bool,
    /// Start with only the topics, groups and messages in this file, which replace the stored ones. Write it by hand, or with
    /// `store export` or /api/v1/export
    #[arg(long, value_name = "FILE", env = "RMQ_LITE_SEED", help_heading = "Storage")]
    pub seed: Option<PathBuf>,
    /// Stop when standard input closes, for example when the parent process exits or is killed
    #[arg(long)]
    pub until_stdin_closes: bool,
    /// Write the server's addresses to this JSON file when it is ready
    #[arg(long, value_name = "FILE", env = "RMQ_LITE_PORTS_FILE", help_heading = "Output")]
    pub ports_file: Option<PathBuf>,
    /// Print one JSON object on standard output instead of the banner
    #[arg(long, env = "RMQ_LITE_JSON", help_heading = "Output")]
    pub json: bool,
    /// Do not create a topic when a client requests its route; log names that look misspelled
    #[arg(long, env = "RMQ_LITE_STRICT_TOPICS")]
    pub strict_topics: bool,
    /// Default values for timeouts and intervals [default: fast]
    #[arg(long, value_name = "PRESET", value_enum, env = "RMQ_LITE_TIMINGS")]
    pub timings: Option<TimingsArg>,
    /// Log level (error, warn, info, debug, trace), or a filter such as
    /// rmq_lite::store=debug [default: info]
    #[arg(long, value_name = "LEVEL", env = "RMQ_LITE_LOG", help_heading = "Output")]
    pub log: Option<String>,
    /// Also start a slave broker in the same process
    #[arg(long, env = "RMQ_LITE_SLAVE", help_heading = "Replication")]
    pub slave: bool,
    /// Also start a slave broker on this port; 0 picks a free port [default: the broker port + 100]
    #[arg(long, value_name = "PORT", env = "RMQ_LITE_SLAVE_PORT", help_heading = "Replication")]
    pub slave_port: Option<u16>,
    /// Start a Raft group of N brokers, on ports 100 apart
    #[arg(long, value_name = "N", env = "RMQ_LITE_RAFT", help_heading = "Replication")]
    pub raft: Option<usize>,
}

/// The value of `--timings`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum TimingsArg {
    /// Short waits, for development and tests
    Fast,
    /// The defaults of Apache RocketMQ
    Apache,
}

impl From<TimingsArg> for Timings {
    fn from(word: TimingsArg) -> Self {
        match word {
            TimingsArg::Fast => Self::Fast,
            TimingsArg::Apache => Self::Apache,
        }
    }
}

impl StartArgs {
    /// Resolves these flags, the environment, the file and the defaults.
    pub fn settings(&self) -> Result<Settings, SettingsError> {
        Settings::resolve(Role::Everything, self.choices())
    }

    pub(super) fn choices(&self) -> Choices {
        let flags = self.clone();
        let port = |given: Option<u16>| given.or(flags.free_ports.then_some(0));
        Choices {
            bind: flags.bind,
            namesrv_port: port(flags.namesrv_port),
            broker_port: port(flags.broker_port),
            web_port: port(flags.web_port),
            grpc_port: port(flags.grpc_port),
            enable_proxy: true,
            proxy_config: None,
            headless: flags.headless,
            web_changes: web_changes(flags.web_token, flags.web_read_only),
            slave: flags.slave || flags.slave_port.is_some(),
            slave_port: port(flags.slave_port),
            raft: flags.raft,
            advertise: flags.advertise,
            name: flags.name,
            data_dir: flags.data_dir,
            ephemeral: flags.ephemeral,
            seed: flags.seed,
            ports_file: flags.ports_file,
            json: flags.json,
            strict_topics: flags.strict_topics,
            timings: flags.timings.map(Timings::from),
            log: flags.log,
            config_file: flags.config,
            namesrv_addr: None,
            set: flags.set,
            environment: environment(),
        }
    }
}

/// Flags of `namesrv`, and of the program when it is called `mqnamesrv`.
#[derive(Clone, Debug, Default, Parser)]
#[command(
    name = "mqnamesrv",
    version = VERSION,
    about = "Start only a NameServer",
    after_help = "Example:
  rmq-lite namesrv --bind 0.0.0.0 --port 9876"
)]
pub struct NamesrvArgs {
    /// Address to listen on [default: 0.0.0.0, as in Apache RocketMQ]
    #[arg(long, value_name = "ADDRESS", env = "RMQ_LITE_BIND")]
    pub bind: Option<IpAddr>,
    /// Port to listen on; 0 picks a free port [default: 9876]
    #[arg(long, value_name = "PORT", env = "RMQ_LITE_NAMESRV_PORT")]
    pub port: Option<u16>,
    /// RocketMQ properties file
    #[arg(short = 'c', long = "configFile", visible_alias = "config", value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// Set a NameServer configuration key; can be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = key_value)]
    pub set: Vec<(String, String)>,
    /// Print all configuration keys and values, then exit
    #[arg(short = 'p', long = "printConfigItem")]
    pub print_config_item: bool,
    /// Server name, which other commands select with --name [default: namesrv]
    #[arg(long, value_name = "NAME", env = "RMQ_LITE_NAME")]
    pub name: Option<String>,
    /// Ignored; accepted for compatibility with Apache's mqnamesrv
    #[arg(short = 'n', long = "namesrvAddr", value_name = "LIST")]
    pub namesrv_addr: Option<String>,
    /// Print one JSON object on standard output instead of the banner
    #[arg(long, env = "RMQ_LITE_JSON")]
    pub json: bool,
    /// Write the server's addresses to this JSON file when it is ready
    #[arg(long, value_name = "FILE", env = "RMQ_LITE_PORTS_FILE")]
    pub ports_file: Option<PathBuf>,
    /// Log level or filter; logs go to standard error [default: info]
    #[arg(long, value_name = "LEVEL", env = "RMQ_LITE_LOG")]
    pub log: Option<String>,
}

impl NamesrvArgs {
    /// Resolves these flags, the environment, the file and the defaults.
    pub fn settings(&self) -> Result<Settings, SettingsError> {
        let flags = self.clone();
        let choices = Choices {
            bind: flags.bind,
            namesrv_port: flags.port,
            config_file: flags.config,
            name: flags.name,
            set: flags.set,
            json: flags.json,
            ports_file: flags.ports_file,
            log: flags.log,
            environment: environment(),
            ..Choices::default()
        };
        Settings::resolve(Role::NameServer, choices)
    }
}

/// Flags of `broker`, and of the program when it is called `mqbroker`.
#[derive(Clone, Debug, Default, Parser)]
#[command(
    name = "mqbroker",
    version = VERSION,
    about = "Start only a broker, to join a cluster",
    after_help = "Examples:
  rmq-lite broker -c conf/2m-2s-sync/broker-a.properties
  rmq-lite broker -n 'ns1:9876;ns2:9876' --set brokerName=broker-c --set brokerIP1=192.168.0.7"
)]
pub struct BrokerArgs {
    /// RocketMQ properties file, such as broker.conf [default: none; Apache's defaults apply]
    #[arg(short = 'c', long = "configFile", visible_alias = "config", value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// NameServers to register with, as HOST[:PORT] separated by `;` [default: namesrvAddr in the -c file, then
    /// $NAMESRV_ADDR, then none]
    #[arg(short = 'n', long = "namesrvAddr", value_name = "LIST")]
    pub namesrv_addr: Option<String>,
    /// Address to listen on [default: 0.0.0.0, as in Apache RocketMQ]
    #[arg(long, value_name = "ADDRESS", env = "RMQ_LITE_BIND")]
    pub bind: Option<IpAddr>,
    /// Address to advertise to clients [default: brokerIP1, then this machine's address]
    #[arg(long, value_name = "HOST[:PORT]", env = "RMQ_LITE_ADVERTISE")]
    pub advertise: Option<Advertise>,
    /// Serve 5.x gRPC clients on port 8081; without this flag they connect through `mqproxy`
    #[arg(long)]
    pub enable_proxy: bool,
    /// gRPC port for 5.x clients; 0 picks a free port [default: 0; with --enable-proxy, grpcServerPort in the proxy file,
    /// then 8081]
    #[arg(long, value_name = "PORT", env = "RMQ_LITE_GRPC_PORT")]
    pub grpc_port: Option<u16>,
    /// Configuration file of Apache's proxy, such as rmq-proxy.json (short form: -pc)
    #[arg(long = "proxyConfigPath", value_name = "FILE")]
    pub proxy_config: Option<PathBuf>,
    /// Proxy mode; a broker supports only `local` (short form: -pm)
    #[arg(long = "proxyMode", value_name = "MODE", hide = true)]
    pub proxy_mode: Option<String>,
    /// Set a broker configuration key; can be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = key_value)]
    pub set: Vec<(String, String)>,
    /// Default values for timeouts and intervals [default: fast]
    #[arg(long, value_name = "PRESET", value_enum, env = "RMQ_LITE_TIMINGS")]
    pub timings: Option<TimingsArg>,
    /// Print all configuration keys and values, then exit
    #[arg(short = 'p', long = "printConfigItem")]
    pub print_config_item: bool,
    /// Server name, which other commands select with --name [default: brokerName, brokerName-brokerId
    /// for a slave, or brokerName-dLegerSelfId for a Raft member]
    #[arg(long, value_name = "NAME", env = "RMQ_LITE_NAME")]
    pub name: Option<String>,
    /// Print the configuration keys that Apache marks as important, then exit
    #[arg(short = 'm', long = "printImportantConfig")]
    pub print_important_config: bool,
    /// Print one JSON object on standard output instead of the banner
    #[arg(long, env = "RMQ_LITE_JSON")]
    pub json: bool,
    /// Write the server's addresses to this JSON file when it is ready
    #[arg(long, value_name = "FILE", env = "RMQ_LITE_PORTS_FILE")]
    pub ports_file: Option<PathBuf>,
    /// Log level or filter; logs go to standard error [default: info]
    #[arg(long, value_name = "LEVEL", env = "RMQ_LITE_LOG")]
    pub log: Option<String>,
}

impl BrokerArgs {
    /// Resolves these flags, the environment, the file and the defaults.
    pub fn settings(&self) -> Result<Settings, SettingsError> {
        let flags = self.clone();
        if let Some(mode) = flags.proxy_mode.filter(|mode| !mode.eq_ignore_ascii_case("local")) {
            return Err(SettingsError::ProxyMode(mode));
        }
        let choices = Choices {
            bind: flags.bind,
            enable_proxy: flags.enable_proxy,
            grpc_port: flags.grpc_port,
            proxy_config: flags.proxy_config,
            advertise: flags.advertise,
            config_file: flags.config,
            namesrv_addr: flags.namesrv_addr.as_deref().map(super::address::name_servers),
            name: flags.name,
            set: flags.set,
            timings: flags.timings.map(Timings::from),
            json: flags.json,
            ports_file: flags.ports_file,
            log: flags.log,
            environment: environment(),
            ..Choices::default()
        };
        Settings::resolve(Role::Broker, choices)
    }
}

/// Selects a running server; the flags may come before or after the subcommand.
#[derive(Clone, Debug, Default, Args)]
pub struct Instance {
    /// Name of the server [default: default]
    #[arg(long, value_name = "NAME", env = "RMQ_LITE_NAME", global = true)]
    pub name: Option<String>,
    /// Data directory of the server [default: <user data directory>/rmq-lite/<name>]
    #[arg(long, value_name = "DIR", env = "RMQ_LITE_DATA_DIR", global = true)]
    pub data_dir: Option<PathBuf>,
}

impl Instance {
    /// Returns the data directory of the server that is meant.
    pub fn dir(&self) -> Result<PathBuf, SettingsError> {
        config::data_dir(self.name.as_deref(), self.data_dir.as_deref())
    }
}

/// Flags of `status`, `env` and `doctor`.
#[derive(Clone, Debug, Default, Args)]
pub struct InstanceArgs {
    /// Which server.
    #[command(flatten)]
    pub instance: Instance,
    /// Print one JSON object
    #[arg(long)]
    pub json: bool,
}

/// Flags of `ready`.
#[derive(Clone, Debug, Default, Args)]
pub struct ReadyArgs {
    /// Which server.
    #[command(flatten)]
    pub instance: Instance,
    /// Check every server on this machine, whatever its name; at least one must be running
    #[arg(long)]
    pub any: bool,
    /// Wait up to this many seconds for the server to become ready
    #[arg(long, value_name = "SECONDS", default_value_t = 0)]
    pub wait: u64,
    /// Print one JSON object
    #[arg(long)]
    pub json: bool,
}

/// Flags of `stop`.
#[derive(Clone, Debug, Default, Args)]
pub struct StopArgs {
    /// Which server.
    #[command(flatten)]
    pub instance: Instance,
}

/// Flags of `clock`.
#[derive(Clone, Debug, Args)]
#[command(after_help = "Examples:
  rmq-lite clock                     # show the server's time
  rmq-lite clock advance 2h
  rmq-lite clock advance '1h 30m' --no-wait
  rmq-lite clock reset               # return to the system time")]
pub struct ClockArgs {
    /// Which server.
    #[command(flatten)]
    pub instance: Instance,
    /// Print one JSON object
    #[arg(long, global = true)]
    pub json: bool,
    /// Advance without waiting for consumers and producers to respond; retries are then scheduled from the new time
    #[arg(long, global = true)]
    pub no_wait: bool,
    /// What to do; without it the clock is shown.
    #[command(subcommand)]
    pub wish: Option<ClockCommand>,
}

/// Flags of `record`.
#[derive(Clone, Debug, Args)]
#[command(after_help = "Example:
  rmq-lite record bug.jsonl --redact  # record until Ctrl-C, for a bug report")]
pub struct RecordArgs {
    /// Which server.
    #[command(flatten)]
    pub instance: Instance,
    /// Replace each byte of message bodies with `x`; keys, tags and properties are kept
    #[arg(long)]
    pub redact: bool,
    /// File to write the requests to, as JSON Lines
    pub file: PathBuf,
}

/// Flags of `replay`.
#[derive(Clone, Debug, Args)]
#[command(after_help = "Example:
  rmq-lite run -- rmq-lite replay bug.jsonl")]
pub struct ReplayArgs {
    /// Which server.
    #[command(flatten)]
    pub instance: Instance,
    /// Replay in real time, at this multiple of the recorded speed [default: no pauses; the server's clock is advanced
    /// instead]
    #[arg(long, value_parser = positive)]
    pub speed: Option<f64>,
    /// A file written by `rmq-lite record`
    pub file: PathBuf,
}

fn positive(text: &str) -> Result<f64, String> {
    text.parse().ok().filter(|speed| *speed > 0.0).ok_or_else(|| "expected a number above 0".to_owned())
}

/// What can be done with a server's clock.
#[derive(Clone, Debug, Subcommand)]
pub enum ClockCommand {
    /// Advance the clock to trigger delayed messages, retries and transaction checks, in order
    Advance {
        /// Duration, such as 500ms, 90s, 2h or 3d; at most 365d
        #[arg(value_name = "DURATION")]
        span: String,
    },
    /// Reset the clock to the system time. Messages are kept; timers, transaction checks and invisible times keep their due time
    Reset,
}

/// Flags of `replication`.
#[derive(Clone, Debug, Args)]
#[command(after_help = "Examples (after `rmq-lite start --slave`):
  rmq-lite replication status
  rmq-lite replication pause         # sends under SYNC_MASTER now time out
  rmq-lite replication lag 500       # delay replication by 500 ms
  rmq-lite replication resume
  rmq-lite replication stop master   # consumers continue on the slave
  rmq-lite replication start master")]
pub struct ReplicationArgs {
    /// Which server.
    #[command(flatten)]
    pub instance: Instance,
    /// Print one JSON object
    #[arg(long, global = true)]
    pub json: bool,
    /// What to do; without it the state is shown.
    #[command(subcommand)]
    pub wish: Option<ReplicationCommand>,
}

/// What can be done with replication.
#[derive(Clone, Debug, Subcommand)]
pub enum ReplicationCommand {
    /// Show the state and lag of each broker
    Status,
    /// Pause replication; slaves stay connected
    Pause,
    /// Resume replication and remove any delay
    Resume,
    /// Delay replication
    Lag {
        /// Delay in milliseconds, at most 600000
        ms: u64,
    },
    /// Stop a broker; its ports and data are kept
    Stop {
        /// `master` or `slave`; in a Raft group, `leader` or a member such as `n0`
        #[arg(value_name = "BROKER", value_parser = broker_name)]
        which: String,
    },
    /// Start a stopped broker
    Start {
        /// `master` or `slave`; in a Raft group, a member such as `n0`
        #[arg(value_name = "BROKER", value_parser = broker_name)]
        which: String,
    },
}

/// Checks the name of a broker of the process.
fn broker_name(name: &str) -> Result<String, String> {
    crate::web::Which::try_from(name.to_owned()).map(|which| which.to_string())
}

/// Returns what other machines may change by a console with these flags.
pub(super) fn web_changes(token: Option<String>, is_read_only: bool) -> WebChanges {
    match token {
        Some(token) => WebChanges::WithToken(token),
        None if is_read_only => WebChanges::Refused,
        None => WebChanges::Allowed,
    }
}

/// Flags of `run`.
#[derive(Clone, Debug, Default, Args)]
#[command(
    after_help = "The command finds the server through NAMESRV_ADDR, ROCKETMQ_NAMESRV_ADDR, ROCKETMQ_NAME_SERVER, \
ROCKETMQ_ENDPOINTS (gRPC), RMQ_LITE_BROKER and RMQ_LITE_WEB. Variables for the Spring Cloud Stream binder and the Spring \
v5 starter are set too; `rmq-lite env` lists them all. Ports that are not specified are picked from the free ones.

Examples:
  rmq-lite run -- mvn test
  rmq-lite run --timings apache -- ./integration-tests.sh --fast"
)]
pub struct RunArgs {
    /// Flags of the server.
    #[command(flatten)]
    pub start: StartArgs,
    /// Show the server's log along with the command's output; implied by --log
    #[arg(long, short)]
    pub verbose: bool,
    /// Inject the faults in this file (YAML, JSON or JSON Lines) before the command starts, and again after each reset
    #[arg(long, value_name = "FILE")]
    pub fault: Option<PathBuf>,
    /// If the command fails, save diagnostics in a new directory under DIR: the server's log and store, and for each failed
    /// test the doctor's findings, the message timelines and a file for `start --seed`
    #[arg(long, value_name = "DIR")]
    pub keep_on_fail: Option<PathBuf>,
    /// Write a JUnit report with the command's result and, if it fails, the doctor's findings
    #[arg(long, value_name = "FILE")]
    pub junit: Option<PathBuf>,
    /// The command and its arguments
    #[arg(last = true, required = true, num_args = 1.., value_name = "CMD")]
    pub command: Vec<std::ffi::OsString>,
}

impl RunArgs {
    /// Resolves the settings of a throw-away server: free ports, a temporary directory or `data_dir`, no log lines unless asked
    /// for.
    pub fn settings(&self, data_dir: Option<PathBuf>) -> Result<Settings, SettingsError> {
        let mut choices = StartArgs { free_ports: true, ..self.start.clone() }.choices();
        choices.data_dir = choices.data_dir.or(data_dir);
        choices.ephemeral = choices.data_dir.is_none();
        if !self.verbose && choices.log.is_none() {
            choices.log = Some("off".to_owned());
        }
        Settings::resolve(Role::Everything, choices)
    }
}

/// Collects the variables for [`Choices::environment`].
fn environment() -> Vec<(String, String)> {
    let ours =
        |name: &str| name.starts_with("RMQ_LITE_") || ["NAMESRV_ADDR", "ROCKETMQ_HOME"].contains(&name);
    let texts = std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
    texts.filter(|(name, _)| ours(name)).chain(super::security_flags::variables().iter().cloned()).collect()
}

#[cfg(test)]
mod tests;
