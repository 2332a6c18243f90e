//! The flags of `rmq-lite bench`.
//!
//! The threads of a load get [`super::BenchOptions`] instead. A wrong flag gets clap's message and exit code 2.

use std::time::Duration;

use clap::{Args, Subcommand};

use rmq_lite_terminal::NameServerOf;

/// What `rmq-lite bench` can do.
#[derive(Clone, Debug, Subcommand)]
pub enum BenchArgs {
    /// Send messages as fast as they are acknowledged, or at a given rate
    Producer(ProducerArgs),
    /// Pull messages from topics
    Consumer(ConsumerArgs),
    /// Send at a given rate and measure the time until a held pull receives each message
    Latency(LatencyArgs),
    /// Measure a server's memory use per idle connection
    Idle(IdleArgs),
    /// Measure how fast slaves catch up with their master
    CatchUp(CatchUpArgs),
    /// Start a server and measure the time from exec to its first acknowledged message
    First(FirstArgs),
}

/// The server to load, and the form of the result.
#[derive(Args, Clone, Debug)]
pub struct TargetArgs {
    /// NameServers to query for the broker, as `host:port` separated by `;` [default: $NAMESRV_ADDR, then the local
    /// server, then 127.0.0.1:9876]
    #[arg(long, short = 'n', value_name = "LIST")]
    pub(super) namesrv: Option<String>,
    /// Selects a local server instead.
    #[command(flatten)]
    pub(super) server: NameServerOf,
    /// Broker to connect to, without querying a NameServer
    #[arg(long, short = 'b', value_name = "HOST:PORT")]
    pub(super) broker: Option<String>,
    /// Topic; created by the first send
    #[arg(long, short = 't', default_value = "rmq-lite-bench")]
    pub(super) topic: String,
    /// Also measure the CPU time and memory of these local server processes
    #[arg(long, value_name = "PID", value_delimiter = ',')]
    pub(super) server_pid: Vec<u32>,
    /// Print the result as one JSON object
    #[arg(long)]
    pub(super) json: bool,
    /// Do not show progress
    #[arg(long, short)]
    pub(super) quiet: bool,
}

/// The amount of load.
#[derive(Args, Clone, Debug)]
pub struct AmountArgs {
    /// Stop after this many messages
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    pub(super) messages: Option<u64>,
    /// Stop after this many seconds
    #[arg(long, value_name = "SECONDS", value_parser = seconds)]
    pub(super) duration: Option<Duration>,
    /// Queues per topic [default: the existing topic's count, or 4]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=1024))]
    pub(super) queues: Option<u32>,
}

/// How the load is spread.
#[derive(Args, Clone, Debug)]
pub struct SpreadArgs {
    /// Number of topics, named TOPIC-00000 and so on if there is more than one
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=99_999))]
    pub(super) topics: u32,
    /// Number of connections, each with its own thread; consumer connections share the queues
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub(super) connections: u32,
    /// Requests in flight per connection; consumers have at most one per queue
    #[arg(long, default_value_t = 32, value_parser = clap::value_parser!(u32).range(1..=1024))]
    pub(super) in_flight: u32,
}

/// `bench producer`
#[derive(Args, Clone, Debug)]
pub struct ProducerArgs {
    #[command(flatten)]
    pub(super) target: TargetArgs,
    #[command(flatten)]
    pub(super) amount: AmountArgs,
    #[command(flatten)]
    pub(super) spread: SpreadArgs,
    /// Message body size in bytes
    #[arg(long, default_value_t = 1024, value_parser = clap::value_parser!(u32).range(1..=16_000_000))]
    pub(super) size: u32,
    /// Messages per second across all connections [default: unlimited]
    #[arg(long, value_parser = rate)]
    pub(super) rate: Option<f64>,
    /// A property to set on each message, such as DELAY=3 or TRAN_MSG=true; may be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = property)]
    pub(super) property: Vec<(String, String)>,
    /// Number of consumer groups to keep online during the run, each with one consumer
    #[arg(long, default_value_t = 0, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(..=100_000))]
    pub(super) groups: u32,
    /// Number of long-polling pulls to hold during the run, each for a tag that no message has
    #[arg(long, default_value_t = 0, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(..=100_000))]
    pub(super) held: u32,
    /// Hold the pulls on this topic instead of --topic
    #[arg(long, value_name = "TOPIC", requires = "held")]
    pub(super) held_topic: Option<String>,
}

/// `bench consumer`
#[derive(Args, Clone, Debug)]
pub struct ConsumerArgs {
    #[command(flatten)]
    pub(super) target: TargetArgs,
    #[command(flatten)]
    pub(super) amount: AmountArgs,
    #[command(flatten)]
    pub(super) spread: SpreadArgs,
    /// Consumer group to pull as
    #[arg(long, default_value = "rmq-lite-bench")]
    pub(super) group: String,
    /// Rewind at the end of each queue, until --messages or --duration is reached
    #[arg(long)]
    pub(super) rewind: bool,
    /// Pull with an SQL92 expression, and count the messages that the server examines
    #[arg(long, value_name = "EXPRESSION", value_parser = in_header)]
    pub(super) sql: Option<String>,
    /// Consume in order: join the group, lock the queues, commit after every batch
    #[arg(long, conflicts_with = "sql")]
    pub(super) ordered: bool,
}

/// `bench latency`
#[derive(Args, Clone, Debug)]
pub struct LatencyArgs {
    #[command(flatten)]
    pub(super) target: TargetArgs,
    #[command(flatten)]
    pub(super) amount: AmountArgs,
    /// Messages per second
    #[arg(long, default_value = "1000", value_parser = rate)]
    pub(super) rate: f64,
    /// Message body size in bytes
    #[arg(long, default_value_t = 1024, value_parser = clap::value_parser!(u32).range(16..=16_000_000))]
    pub(super) size: u32,
    /// Consumer group to pull as
    #[arg(long, default_value = "rmq-lite-bench")]
    pub(super) group: String,
}

/// `bench idle`
#[derive(Args, Clone, Debug)]
pub struct IdleArgs {
    #[command(flatten)]
    pub(super) target: TargetArgs,
    /// Number of connections to open
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..=60_000))]
    pub(super) connections: u32,
    /// Size in bytes of the one message that each connection sends
    #[arg(long, default_value_t = 1024, value_parser = clap::value_parser!(u32).range(1..=16_000_000))]
    pub(super) size: u32,
}

/// `bench first`
#[derive(Args, Clone, Debug)]
pub struct FirstArgs {
    /// The address that the broker will listen on
    #[arg(long, short = 'b', value_name = "HOST:PORT")]
    pub(super) broker: String,
    /// Topic; created by the send
    #[arg(long, short = 't', default_value = "rmq-lite-bench")]
    pub(super) topic: String,
    /// Time out after this many seconds
    #[arg(long, value_name = "SECONDS", default_value = "120", value_parser = seconds)]
    pub(super) limit: Duration,
    /// Print the result as one JSON object
    #[arg(long)]
    pub(super) json: bool,
    /// The command that starts the server
    #[arg(last = true, required = true)]
    pub(super) command: Vec<String>,
}

/// `bench catch-up`
#[derive(Args, Clone, Debug)]
pub struct CatchUpArgs {
    /// The master's address
    #[arg(long, short = 'b', value_name = "HOST:PORT")]
    pub(super) broker: String,
    /// Also measure the CPU time of these local master processes
    #[arg(long, value_name = "PID", value_delimiter = ',')]
    pub(super) server_pid: Vec<u32>,
    /// Number of slaves to wait for
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=64))]
    pub(super) slaves: u32,
    /// Time out after this many seconds
    #[arg(long, value_name = "SECONDS", default_value = "120", value_parser = seconds)]
    pub(super) limit: Duration,
    /// Print the result as one JSON object
    #[arg(long)]
    pub(super) json: bool,
    /// A command that starts a slave, which is stopped afterwards; without it, the slave must already be running
    #[arg(last = true)]
    pub(super) command: Vec<String>,
}

fn seconds(text: &str) -> Result<Duration, String> {
    let value = text.trim_end_matches('s').parse().map_err(|_| "expected a number of seconds".to_owned())?;
    Duration::try_from_secs_f64(value)
        .ok()
        .filter(|it| !it.is_zero())
        .ok_or_else(|| "must be greater than 0".to_owned())
}

fn property(text: &str) -> Result<(String, String), String> {
    let plain =
        |part: &str| !part.is_empty() && part.chars().all(|c| c.is_ascii_graphic() && c != '"' && c != '\\');
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE")?;
    if plain(name) && plain(value) {
        return Ok((name.to_owned(), value.to_owned()));
    }
    Err("use only visible ASCII characters, without quotes or backslashes".to_owned())
}

fn in_header(text: &str) -> Result<String, String> {
    let plain = |c: char| matches!(c, ' '..='~') && c != '"' && c != '\\';
    if !text.is_empty() && text.chars().all(plain) {
        return Ok(text.to_owned());
    }
    Err("use only ASCII characters, without double quotes or backslashes".to_owned())
}

fn rate(text: &str) -> Result<f64, String> {
    let value: f64 = text.parse().map_err(|_| "expected a number".to_owned())?;
    if value > 0.0 && value <= 1e9 { Ok(value) } else { Err("must be greater than 0".to_owned()) }
}
