//! Process control: how the HTTP API finds, stops, starts and resets the brokers of its process, and moves their clock.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use rmq_lite_text::{CodedText, coded};
use serde::{Deserialize, Serialize};

use crate::broker::Broker;
use crate::broker::reset::Kept;
use crate::broker::snapshot::Snapshot;
use crate::broker::unanswered::Unanswered;
use crate::remoting::Routes;

/// A broker of the process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub enum Which {
    /// The broker, which is a master unless its configuration says otherwise; of a Raft group the leader.
    Master,
    /// The slave beside it.
    Slave,
    /// A member of the Raft group of the process.
    Member(usize),
}

impl Which {
    /// Parses `master`, `leader`, `slave`, or a member's name such as `n0`.
    pub(crate) fn parse(name: &str) -> Result<Self, CodedText> {
        match (name, name.strip_prefix('n').and_then(|number| number.parse().ok())) {
            ("master" | "leader", _) => Ok(Self::Master),
            ("slave", _) => Ok(Self::Slave),
            (_, Some(number)) => Ok(Self::Member(number)),
            _ => Err(coded!(
                "invalid-process-broker-name",
                "unknown broker \"{name}\"; use `master` or `slave`, or in a Raft group `leader`, `n0`, `n1`, …",
                name = format!("{name:.40}")
            )),
        }
    }

    /// Returns the error for a broker that this process does not have.
    pub(crate) fn not_found(self) -> CodedText {
        coded!(
            "process-broker-not-found",
            "this server has no broker \"{name}\"; `rmq-lite start` adds brokers with `--slave` or `--raft`",
            name = self.to_string()
        )
    }
}

impl TryFrom<String> for Which {
    type Error = String;

    fn try_from(name: String) -> Result<Self, String> {
        Ok(Self::parse(&name)?)
    }
}

impl std::fmt::Display for Which {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Master => f.write_str("master"),
            Self::Slave => f.write_str("slave"),
            Self::Member(number) => write!(f, "n{number}"),
        }
    }
}

/// The brokers of the process, which can be stopped and started. Each error is one line for a person.
pub trait Brokers: Send + Sync {
    /// Returns whether the process has this broker, running or not.
    fn has(&self, which: Which) -> bool;
    /// Returns the broker, if it runs.
    fn running(&self, which: Which) -> Option<Arc<Broker>>;
    /// Returns the Raft status of each broker that is in a group.
    fn members(&self) -> Vec<tokio::sync::watch::Receiver<crate::raft::Status>> {
        Vec::new()
    }
    /// Returns the master's request tables, which count the waiting requests.
    fn routes(&self) -> Vec<Arc<Routes<Broker>>>;
    /// Stops a broker gracefully; resolves when it has stopped.
    fn stop(&self, which: Which) -> BoxFuture<'_, ()>;
    /// Advances the server's clock; resolves when everything due by then has happened.
    fn advance(self: Arc<Self>, span: Duration) -> BoxFuture<'static, Result<ClockAdvanceReport, String>>;
    /// Like [`Brokers::advance`], but does not wait for consumers and producers to respond.
    fn advance_without_clients(
        self: Arc<Self>,
        span: Duration,
    ) -> BoxFuture<'static, Result<ClockAdvanceReport, String>> {
        self.advance(span)
    }
    /// Returns the clock to the machine's time, and keeps all messages.
    fn reset_clock(self: Arc<Self>) -> BoxFuture<'static, Result<(), String>> {
        Box::pin(async { Err("this server cannot reset its clock".to_owned()) })
    }
    /// Makes the server's clock run `rate` times as fast as the machine's.
    fn set_pace(&self, rate: f64) -> BoxFuture<'_, Result<(), String>>;
    /// Resets the server except for `kept`, while clients stay connected. Returns how many messages it had.
    fn reset(self: Arc<Self>, kept: Vec<Kept>) -> BoxFuture<'static, Result<i64, String>>;
    /// Like [`Brokers::reset`], but leaves the server empty instead of loading its seed file again.
    fn reset_without_seed(self: Arc<Self>, kept: Vec<Kept>) -> BoxFuture<'static, Result<i64, String>> {
        self.reset(kept)
    }
    /// Deletes a topic's messages, while clients stay connected. Returns how many it had.
    fn empty(self: Arc<Self>, topic: String) -> BoxFuture<'static, Result<i64, String>>;
    /// Restores a snapshot, while clients stay connected.
    fn restore(self: Arc<Self>, snapshot: Arc<Snapshot>) -> BoxFuture<'static, Result<(), String>>;
    /// Starts a stopped broker, on its ports and data.
    fn start(&self, which: Which) -> BoxFuture<'_, Result<(), String>>;
    /// Lets this crate's server report its errors with their codes.
    #[doc(hidden)]
    fn coded_control(self: Arc<Self>) -> Option<Box<dyn Control>> {
        None
    }
}

/// The result of an operation of [`Control`].
pub(crate) type Outcome<'a, T> = BoxFuture<'a, Result<T, CodedText>>;

/// The fallible operations of [`Brokers`], with coded errors. Handlers call these. The crate does not export this trait.
pub trait Control: Send + Sync {
    fn advance_clock(&self, span: Duration, waits_for_clients: bool) -> Outcome<'_, ClockAdvanceReport>;
    fn clear_clock_skew(&self) -> Outcome<'_, ()>;
    fn set_clock_rate(&self, rate: f64) -> Outcome<'_, ()>;
    fn reset_state(&self, kept: Vec<Kept>, loads_seed: bool) -> Outcome<'_, i64>;
    fn empty_topic(&self, topic: String) -> Outcome<'_, i64>;
    fn restore_snapshot(&self, snapshot: Arc<Snapshot>) -> Outcome<'_, ()>;
    fn start_broker(&self, which: Which) -> Outcome<'_, ()>;
    /// Returns where a broker listens for clients when it runs.
    fn broker_address(&self, _: Which) -> Option<String> {
        None
    }
    /// Returns the master's access control, also while that broker is stopped.
    fn acl(&self) -> Option<Arc<rmq_lite_acl::Acl>>;
    /// Returns the gRPC endpoint for clients on this machine.
    fn grpc_address(&self) -> Option<String> {
        None
    }
}

/// Adapts another crate's implementation. All its errors get the same code.
impl Control for Arc<dyn Brokers> {
    fn acl(&self) -> Option<Arc<rmq_lite_acl::Acl>> {
        self.running(Which::Master).map(|broker| broker.acl().clone())
    }

    fn advance_clock(&self, span: Duration, waits_for_clients: bool) -> Outcome<'_, ClockAdvanceReport> {
        let brokers = self.clone();
        with_code(if waits_for_clients {
            brokers.advance(span)
        } else {
            brokers.advance_without_clients(span)
        })
    }

    fn clear_clock_skew(&self) -> Outcome<'_, ()> {
        with_code(self.clone().reset_clock())
    }

    fn set_clock_rate(&self, rate: f64) -> Outcome<'_, ()> {
        with_code(self.set_pace(rate))
    }

    fn reset_state(&self, kept: Vec<Kept>, loads_seed: bool) -> Outcome<'_, i64> {
        with_code(if loads_seed { self.clone().reset(kept) } else { self.clone().reset_without_seed(kept) })
    }

    fn empty_topic(&self, topic: String) -> Outcome<'_, i64> {
        with_code(self.clone().empty(topic))
    }

    fn restore_snapshot(&self, snapshot: Arc<Snapshot>) -> Outcome<'_, ()> {
        with_code(self.clone().restore(snapshot))
    }

    fn start_broker(&self, which: Which) -> Outcome<'_, ()> {
        with_code(self.start(which))
    }
}

fn with_code<T: 'static>(work: BoxFuture<'_, Result<T, String>>) -> Outcome<'_, T> {
    Box::pin(async { work.await.map_err(|cause| coded!("process-control-failed", "{cause}", cause)) })
}

/// The error of an operation that needs a broker, in a process without a running one.
pub(crate) fn no_broker() -> CodedText {
    coded!(
        "no-broker-running",
        "no master broker is running in this process; `rmq-lite replication status` shows which brokers are down"
    )
}

/// What happened during an advance of the clock.
#[derive(Clone, Debug, Serialize)]
pub struct ClockAdvanceReport {
    /// How often the clock stopped because something was due.
    pub stops: usize,
    /// Messages that were delivered, for the first time or again.
    pub deliveries: u64,
    /// Transaction checks that were sent to producers.
    pub checks: u64,
    /// Messages that consumers have or can get, and have not responded to.
    pub unanswered: Vec<Unanswered>,
    /// Transaction checks that producers have not responded to.
    pub unanswered_checks: usize,
}
