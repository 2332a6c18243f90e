//! The flags of `rmq-lite`, and of Apache's scripts, by whose names it may be called. `cli.rs` lists the subcommands.
//!
//! [`StartArgs::settings`] and similar functions turn the flags into [`Settings`], so that only `cli` depends on clap.
//! Mirrors the options of BrokerStartup, NamesrvStartup and ServerUtil. A wrong flag exits with code 2 and clap's
//! message; the commands themselves are in the other files of this directory.

use std::net::IpAddr;
use std::path::PathBuf;

use clap::{Args, Parser, Subcommand, ValueEnum};

#[doc(hidden)] // the first release exported them under these names
pub use self::{ClockCommand as ClockWish, DlqCommand as DlqWish, ReplicationCommand as ReplicationWish};
pub use rmq_lite_terminal::{NameServerOf, VERSION};

#[doc(hidden)] // the first release exported them here
pub use super::{Cli, Command, Invocation};
use crate::config::keys::Timings;
use crate::config::{self, Advertise, Choices, Role, Settings, SettingsError, WebChanges};

/// Flags of `start`.
#[derive(Clone, Debug, Default, Args)]
#[command(
    after_help = "Every flag can be given as a variable too, such as RMQ_LITE_BROKER_PORT=0, and every RocketMQ \
key as RMQ_LITE_<key>, such as RMQ_LITE_flushDiskType=SYNC_FLUSH.
What is stronger wins: --set, flags, their variables, RMQ_LITE_<key>, the -c file, defaults.

Examples:
  rmq-lite start --bind 0.0.0.0 --advertise dev.example.com --web-read-only
  rmq-lite start --name lesson --set flushDiskType=SYNC_FLUSH
  rmq-lite start --ephemeral --free-ports --ports-file ports.json"
)]
pub struct StartArgs {
    /// Address to listen on [default: 127.0.0.1]
    #[arg(long, value_name = "ADDRESS", env = "RMQ_LITE_BIND")]
    pub bind: Option<IpAddr>,
    /// Port of the NameServer; 0 is any free one [default: 9876]
    #[arg(long, value_name = "PORT", env = "RMQ_LITE_NAMESRV_PORT")]
    pub namesrv_port: Option<u16>,
    /// Port of the broker, with the fast port two below and the replication port one above; 0 is any free one
    /// [default: 10911]
    #[arg(long, value_name = "PORT", env = "RMQ_LITE_BROKER_PORT")]
    pub broker_port: Option<u16>,
    /// Port of the console and the HTTP interface; 0 is any free one [default: 8082]
    #[arg(long, value_name = "PORT", env = "RMQ_LITE_WEB_PORT")]
    pub web_port: Option<u16>,
    /// Port for 5.x clients, which speak gRPC; 0 is any free one [default: 8081, or a free port if that is in use]
    #[arg(long, value_name = "PORT", env = "RMQ_LITE_GRPC_PORT")]
    pub grpc_port: Option<u16>,
    /// Use a free port wherever none is given, as with 0 for each
    #[arg(long, env = "RMQ_LITE_FREE_PORTS")]
    pub free_ports: bool,
    /// No console and no HTTP interface
    #[arg(long, env = "RMQ_LITE_HEADLESS")]
    pub headless: bool,
    /// Other machines must say this to change anything by the console or over HTTP
    #[arg(long, value_name = "TOKEN", env = "RMQ_LITE_WEB_TOKEN", hide_env_values = true)]
    pub web_token: Option<String>,
    /// Other machines may only look at the console, and change nothing over HTTP, unless there is a --web-token
    /// [default without --web-token]
    #[arg(long, env = "RMQ_LITE_WEB_READ_ONLY")]
    pub web_read_only: bool,
    /// Address of the broker to give to clients [default: the one by which the client reached the NameServer]
    #[arg(long, value_name = "HOST[:PORT]", env = "RMQ_LITE_ADVERTISE")]
    pub advertise: Option<Advertise>,
    /// RocketMQ properties file, such as a broker.conf
    #[arg(
        short = 'c',
        long = "config",
        visible_alias = "configFile",
        value_name = "FILE",
        env = "RMQ_LITE_CONFIG"
    )]
    pub config: Option<PathBuf>,
    /// Any RocketMQ key; may be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = key_value)]
    pub set: Vec<(String, String)>,
    /// Directory for the data [default: <user's data directory>/rmq-lite/<name>]
    #[arg(long, value_name = "DIR", env = "RMQ_LITE_DATA_DIR", conflicts_with = "ephemeral")]
    pub data_dir: Option<PathBuf>,
    /// Name of this server, by which `status`, `stop` and others find it [default: default]
    #[arg(long, value_name = "NAME", env = "RMQ_LITE_NAME")]
    pub name: Option<String>,
    /// Keep the data in a temporary directory that is removed at exit
    #[arg(long, env = "RMQ_LITE_EPHEMERAL")]
    pub ephemeral: bool,
    /// Begin with the topics, groups and messages of this file, and nothing else; `store export` and /api/v1/export write such
    /// files, and a person can
    #[arg(long, value_name = "FILE", env = "RMQ_LITE_SEED")]
    pub seed: Option<PathBuf>,
    /// End when standard input closes, as it does when the program that started this one ends in whatever way
    #[arg(long)]
    pub until_stdin_closes: bool,
    /// Write the addresses to this file (JSON) once the server is ready
    #[arg(long, value_name = "FILE", env = "RMQ_LITE_PORTS_FILE")]
    pub ports_file: Option<PathBuf>,
    /// Print one JSON object on standard output instead of the banner
    #[arg(long, env = "RMQ_LITE_JSON")]
    pub json: bool,
    /// Do not create a topic when a client asks for its route; log names that look misspelt
    #[arg(long, env = "RMQ_LITE_STRICT_TOPICS")]
    pub strict_topics: bool,
    /// Defaults without long waits, or those of Apache [default: fast]
    #[arg(long, value_name = "WHICH", value_enum, env = "RMQ_LITE_TIMINGS")]
    pub timings: Option<TimingsArg>,
    /// Log lines to show on standard error: a level (error, warn, info, debug, trace) or a filter such as
    /// rmq_lite::store=debug [default: info]
    #[arg(long, value_name = "LEVEL", env = "RMQ_LITE_LOG")]
    pub log: Option<String>,
    /// Also start a slave, in the same process, that copies everything from the master
    #[arg(long, env = "RMQ_LITE_SLAVE")]
    pub slave: bool,
    /// Also start a slave, on this port; 0 is any free one [default: 100 above the broker's]
    #[arg(long, value_name = "PORT", env = "RMQ_LITE_SLAVE_PORT")]
    pub slave_port: Option<u16>,
    /// Start a Raft group of N brokers that elect their master, on ports 100 apart
    #[arg(long, value_name = "N", env = "RMQ_LITE_RAFT")]
    pub raft: Option<usize>,
}

/// The value of `--timings`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum TimingsArg {
    /// Defaults without long waits
    Fast,
    /// Every default as in Apache RocketMQ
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

    fn choices(&self) -> Choices {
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
    about = "Start a NameServer alone",
    after_help = "Example:
  rmq-lite namesrv --bind 0.0.0.0 --port 9876"
)]
pub struct NamesrvArgs {
    /// Address to listen on [default: 0.0.0.0, as Apache's script]
    #[arg(long, value_name = "ADDRESS", env = "RMQ_LITE_BIND")]
    pub bind: Option<IpAddr>,
    /// Port to listen on; 0 is any free one [default: 9876]
    #[arg(long, value_name = "PORT", env = "RMQ_LITE_NAMESRV_PORT")]
    pub port: Option<u16>,
    /// RocketMQ properties file
    #[arg(short = 'c', long = "configFile", visible_alias = "config", value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// Any key of a NameServer; may be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = key_value)]
    pub set: Vec<(String, String)>,
    /// Print every key with its value, and exit
    #[arg(short = 'p', long = "printConfigItem")]
    pub print_config_item: bool,
    /// Name of this server, by which `status`, `stop` and others find it [default: namesrv]
    #[arg(long, value_name = "NAME", env = "RMQ_LITE_NAME")]
    pub name: Option<String>,
    /// Accepted as by Apache's script; has no effect
    #[arg(short = 'n', long = "namesrvAddr", value_name = "LIST")]
    pub namesrv_addr: Option<String>,
    /// Print one JSON object on standard output instead of the banner
    #[arg(long, env = "RMQ_LITE_JSON")]
    pub json: bool,
    /// Write the addresses to this file (JSON) once the server is ready
    #[arg(long, value_name = "FILE", env = "RMQ_LITE_PORTS_FILE")]
    pub ports_file: Option<PathBuf>,
    /// Log lines to show on standard error: a level or a filter [default: info]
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
    about = "Start a broker alone, for joining a cluster",
    after_help = "Examples:
  rmq-lite broker -c conf/2m-2s-sync/broker-a.properties
  rmq-lite broker -n 'ns1:9876;ns2:9876' --set brokerName=broker-c --set brokerIP1=192.168.0.7"
)]
pub struct BrokerArgs {
    /// RocketMQ properties file, such as a broker.conf [default: none, and Apache's defaults]
    #[arg(short = 'c', long = "configFile", visible_alias = "config", value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// NameServers to register with, `host:port` separated by `;` [default: the file's namesrvAddr, then
    /// $NAMESRV_ADDR, then none]
    #[arg(short = 'n', long = "namesrvAddr", value_name = "LIST")]
    pub namesrv_addr: Option<String>,
    /// Address to listen on [default: 0.0.0.0, as Apache's script]
    #[arg(long, value_name = "ADDRESS", env = "RMQ_LITE_BIND")]
    pub bind: Option<IpAddr>,
    /// Address to give to clients [default: brokerIP1, then this machine's own address]
    #[arg(long, value_name = "HOST[:PORT]", env = "RMQ_LITE_ADVERTISE")]
    pub advertise: Option<Advertise>,
    /// Serve 5.x clients, which speak gRPC, on port 8081, as Apache's script does with this flag; without it they need `mqproxy`
    #[arg(long)]
    pub enable_proxy: bool,
    /// Port for 5.x clients; 0 is any free one [default: with --enable-proxy grpcServerPort of the file, then 8081; else 0]
    #[arg(long, value_name = "PORT", env = "RMQ_LITE_GRPC_PORT")]
    pub grpc_port: Option<u16>,
    /// JSON file of Apache's proxy, such as rmq-proxy.json; also as -pc
    #[arg(long = "proxyConfigPath", value_name = "FILE")]
    pub proxy_config: Option<PathBuf>,
    /// How the proxy works; only `local` is possible; also as -pm
    #[arg(long = "proxyMode", value_name = "MODE", hide = true)]
    pub proxy_mode: Option<String>,
    /// Any key of a broker; may be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = key_value)]
    pub set: Vec<(String, String)>,
    /// Defaults without long waits, or those of Apache [default: fast]
    #[arg(long, value_name = "WHICH", value_enum, env = "RMQ_LITE_TIMINGS")]
    pub timings: Option<TimingsArg>,
    /// Print every key with its value, and exit
    #[arg(short = 'p', long = "printConfigItem")]
    pub print_config_item: bool,
    /// Name of this server, by which `status`, `stop` and others find it [default: brokerName, for a slave
    /// brokerName-brokerId]
    #[arg(long, value_name = "NAME", env = "RMQ_LITE_NAME")]
    pub name: Option<String>,
    /// Print the keys that Apache calls important with their values, and exit
    #[arg(short = 'm', long = "printImportantConfig")]
    pub print_important_config: bool,
    /// Print one JSON object on standard output instead of the banner
    #[arg(long, env = "RMQ_LITE_JSON")]
    pub json: bool,
    /// Write the addresses to this file (JSON) once the server is ready
    #[arg(long, value_name = "FILE", env = "RMQ_LITE_PORTS_FILE")]
    pub ports_file: Option<PathBuf>,
    /// Log lines to show on standard error: a level or a filter [default: info]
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
            namesrv_addr: flags.namesrv_addr,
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
    /// Data directory of the server [default: <user's data directory>/rmq-lite/<name>]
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
    /// Any server that runs here, whatever its name; if there are several, all of them
    #[arg(long)]
    pub any: bool,
    /// Wait up to this many seconds for it to become ready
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
  rmq-lite clock                     what it shows
  rmq-lite clock advance 2h          two hours pass now
  rmq-lite clock advance '1h 30m' --no-wait
  rmq-lite clock reset               back to the machine's time; messages stay")]
pub struct ClockArgs {
    /// Which server; without these the one of $RMQ_LITE_WEB, if set.
    #[command(flatten)]
    pub instance: Instance,
    /// Print one JSON object
    #[arg(long, global = true)]
    pub json: bool,
    /// Advance without waiting for consumers and producers; a retry that their response would cause is then scheduled
    /// from the new time
    #[arg(long, global = true)]
    pub no_wait: bool,
    /// What to do; without it the clock is shown.
    #[command(subcommand)]
    pub wish: Option<ClockCommand>,
}

/// Flags of `record`.
#[derive(Clone, Debug, Args)]
#[command(after_help = "Example:
  rmq-lite record bug.jsonl --redact     until Ctrl-C; then attach the file to a report")]
pub struct RecordArgs {
    /// Which server; without these the one of $RMQ_LITE_WEB, if set.
    #[command(flatten)]
    pub instance: Instance,
    /// Write `x` for each byte of a message's body; keys, tags and properties stay
    #[arg(long)]
    pub redact: bool,
    /// Where to write the requests, a JSON object a line
    pub file: PathBuf,
}

/// Flags of `replay`.
#[derive(Clone, Debug, Args)]
#[command(after_help = "Example:
  rmq-lite run -- rmq-lite replay bug.jsonl")]
pub struct ReplayArgs {
    /// Which server; without these the one of $RMQ_LITE_WEB, if set.
    #[command(flatten)]
    pub instance: Instance,
    /// So many times as fast as it was recorded, in real time [default: at once, and the server's clock is moved]
    #[arg(long, value_parser = positive)]
    pub speed: Option<f64>,
    /// What `record` has written
    pub file: PathBuf,
}

fn positive(text: &str) -> Result<f64, String> {
    text.parse().ok().filter(|speed| *speed > 0.0).ok_or_else(|| "allowed is a number above 0".to_owned())
}

/// What can be done with a server's clock.
#[derive(Clone, Debug, Subcommand)]
pub enum ClockCommand {
    /// Move the clock forward: everything that becomes due happens now, in order
    Advance {
        /// How far, such as 500ms, 90s, 2h or 3d; at most 365d
        span: String,
    },
    /// Return to the machine's time. All messages stay; timers, transaction checks and invisible times keep their due time
    Reset,
}

/// Flags of `replication`.
#[derive(Clone, Debug, Args)]
#[command(after_help = "Examples, with a server that runs as start --slave:
  rmq-lite replication status        how far the slaves are
  rmq-lite replication pause         slaves get nothing more; sends under SYNC_MASTER time out
  rmq-lite replication lag 500       slaves get everything half a second later
  rmq-lite replication resume
  rmq-lite replication stop master   consumers read on from the slave
  rmq-lite replication start master")]
pub struct ReplicationArgs {
    /// Which server; without these the one of $RMQ_LITE_WEB, if set.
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
    /// Show the progress of the slaves
    Status,
    /// Stop sending the log to slaves; they stay connected
    Pause,
    /// Send the log at once again, without a delay
    Resume,
    /// Send the log to slaves with a delay
    Lag {
        /// Milliseconds, at most 600000
        ms: u64,
    },
    /// Stop a broker; its ports and data are kept
    Stop {
        /// master or slave; of a Raft group leader, or n0, n1 …
        #[arg(value_parser = broker_name)]
        which: String,
    },
    /// Start a broker again
    Start {
        /// master or slave; of a Raft group n0, n1 …
        #[arg(value_parser = broker_name)]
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

/// Flags of `dlq`.
#[derive(Clone, Debug, Args)]
#[command(after_help = "Examples:
  rmq-lite dlq list
  rmq-lite dlq show orders-group --all
  rmq-lite dlq resend orders-group                   every open letter, to the topic it came from
  rmq-lite dlq resend orders-group --offset 3 --to orders-by-hand
  rmq-lite dlq export orders-group --output letters.jsonl
  rmq-lite dlq purge orders-group --delete --yes     of an Apache cluster: -n ns1:9876")]
pub struct DlqArgs {
    /// NameServers, `host:port` separated by `;` [default: $NAMESRV_ADDR, else the server that runs here, else 127.0.0.1:9876]
    #[arg(long, short = 'n', value_name = "LIST", global = true)]
    pub namesrv: Option<String>,
    /// Which server's, instead.
    #[command(flatten)]
    pub server: NameServerOf,
    /// What to do.
    #[command(subcommand)]
    pub wish: DlqCommand,
}

/// What can be done with dead letters.
#[derive(Clone, Debug, Subcommand)]
pub enum DlqCommand {
    /// List the groups with dead letters, how many each has and how many are open
    List {
        /// Print one JSON array
        #[arg(long)]
        json: bool,
    },
    /// Show the open letters of a group
    Show(LettersArgs),
    /// Send letters to the topic that they came from; no consumer needs to be online. A letter keeps its id and starts
    /// again without failed attempts; it is then no longer open, unless it was named with --offset
    Resend(ResendArgs),
    /// Mark the open letters as done, or delete all letters
    Purge(PurgeArgs),
    /// Export letters, one JSON object per line
    Export {
        /// Which letters.
        #[command(flatten)]
        letters: LettersArgs,
        /// File to write to [default: standard output]
        #[arg(long, short = 'o', value_name = "FILE")]
        output: Option<PathBuf>,
    },
}

/// Selects letters.
#[derive(Clone, Debug, Args)]
pub struct LettersArgs {
    /// The consumer group
    pub group: String,
    /// Also letters that were sent again or purged
    #[arg(long)]
    pub all: bool,
    /// At most this many letters
    #[arg(long, value_name = "NUMBER", default_value_t = 1_000)]
    pub max: usize,
    /// Only letters on this broker
    #[arg(long, value_name = "NAME")]
    pub broker: Option<String>,
    /// Print JSON
    #[arg(long)]
    pub json: bool,
}

/// Flags of `dlq resend`.
#[derive(Clone, Debug, Args)]
pub struct ResendArgs {
    /// The consumer group
    pub group: String,
    /// Only the letter with this offset; may be repeated
    #[arg(long, value_name = "OFFSET", conflicts_with_all = ["all", "max"])]
    pub offset: Vec<i64>,
    /// Also letters that were sent again or purged
    #[arg(long)]
    pub all: bool,
    /// At most this many letters
    #[arg(long, value_name = "NUMBER", default_value_t = usize::MAX, hide_default_value = true)]
    pub max: usize,
    /// Send to this topic instead
    #[arg(long, value_name = "TOPIC")]
    pub to: Option<String>,
    /// Only letters on this broker
    #[arg(long, value_name = "NAME")]
    pub broker: Option<String>,
    /// Print one JSON object
    #[arg(long)]
    pub json: bool,
}

/// Flags of `dlq purge`.
#[derive(Clone, Debug, Args)]
pub struct PurgeArgs {
    /// The consumer group
    pub group: String,
    /// Delete the topic with all its letters, open or not; it is created again when needed
    #[arg(long)]
    pub delete: bool,
    /// Do not ask before deleting
    #[arg(long)]
    pub yes: bool,
    /// Print one JSON object
    #[arg(long)]
    pub json: bool,
}

/// Flags of `run`.
#[derive(Clone, Debug, Default, Args)]
#[command(
    after_help = "The command finds the server through NAMESRV_ADDR, ROCKETMQ_NAMESRV_ADDR, ROCKETMQ_NAME_SERVER,
ROCKETMQ_ENDPOINTS (gRPC), RMQ_LITE_BROKER and RMQ_LITE_WEB. Spring Cloud Stream's binder and Spring's v5 starter get
variables too; `rmq-lite env` lists all. Every port is a free one unless it is given.

Examples:
  rmq-lite run -- mvn test
  rmq-lite run --timings apache -- ./integration-tests.sh --fast"
)]
pub struct RunArgs {
    /// Flags of the server.
    #[command(flatten)]
    pub start: StartArgs,
    /// Show the server's log among the output of the command; --log does so, too
    #[arg(long, short)]
    pub verbose: bool,
    /// Inject the faults of this file (YAML, JSON or JSON Lines) before the command starts, and again after each reset
    #[arg(long, value_name = "FILE")]
    pub fault: Option<PathBuf>,
    /// When the command fails, keep evidence in a new directory in DIR: the server's log and store, and for each failed test
    /// the doctor's findings, each message's timeline and a file for `start --seed`
    #[arg(long, value_name = "DIR")]
    pub keep_on_fail: Option<PathBuf>,
    /// Write a JUnit report to this file: the command, and what was wrong on the server if it has failed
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

/// Reads `KEY=VALUE`.
pub(super) fn key_value(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((key, value)) if !key.trim().is_empty() => Ok((key.trim().to_owned(), value.to_owned())),
        _ => Err("allowed is KEY=VALUE, such as flushDiskType=SYNC_FLUSH".to_owned()),
    }
}

/// Collects the variables for [`Choices::environment`].
fn environment() -> Vec<(String, String)> {
    let ours = |name: &str| name.starts_with("RMQ_LITE_") || name == "NAMESRV_ADDR";
    let texts = std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
    texts.filter(|(name, _)| ours(name)).collect()
}

#[cfg(test)]
mod tests;
