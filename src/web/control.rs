//! Process control: how the HTTP API finds, stops, starts and resets the brokers of its process, and moves their clock.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};

use crate::broker::Broker;
use crate::broker::reset::Kept;
use crate::broker::snapshot::Snapshot;
use crate::broker::unanswered::Unanswered;
use crate::remoting::Routes;

/// A broker of the process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(try_from = "String")]
pub enum Which {
    /// The broker, which is a master unless its configuration says otherwise; of a Raft group the leader.
    Master,
    /// The slave beside it.
    Slave,
    /// A member of the Raft group of the process.
    Member(usize),
}

impl TryFrom<String> for Which {
    type Error = String;

    fn try_from(name: String) -> Result<Self, String> {
        match (&*name, name.strip_prefix('n').and_then(|number| number.parse().ok())) {
            ("master" | "leader", _) => Ok(Self::Master),
            ("slave", _) => Ok(Self::Slave),
            (_, Some(number)) => Ok(Self::Member(number)),
            _ => Err(format!(
                "there is no broker `{name:.40}`: say master or slave, in a Raft group leader or n0, n1 …"
            )),
        }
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

/// The brokers of the process, which may be stopped and started.
pub trait Brokers: Send + Sync {
    /// Says whether there is such a broker at all, running or not.
    fn has(&self, which: Which) -> bool;
    /// Returns the broker, if it runs.
    fn running(&self, which: Which) -> Option<Arc<Broker>>;
    /// Returns what each broker that is in a Raft group says of it.
    fn members(&self) -> Vec<tokio::sync::watch::Receiver<crate::raft::Status>> {
        Vec::new()
    }
    /// Returns the request tables of the master, for the numbers of requests that wait.
    fn routes(&self) -> Vec<Arc<Routes<Broker>>>;
    /// Stops a broker in order; resolves when it has ended.
    fn stop(&self, which: Which) -> BoxFuture<'_, ()>;
    /// Lets time pass for the whole server, and resolves once everything due by then has happened; the error is one
    /// line for a person.
    fn advance(self: Arc<Self>, span: Duration) -> BoxFuture<'static, Result<Travelled, String>>;
    /// Like [`Brokers::advance`], but does not wait for consumers and producers to respond.
    fn advance_without_clients(
        self: Arc<Self>,
        span: Duration,
    ) -> BoxFuture<'static, Result<Travelled, String>> {
        self.advance(span)
    }
    /// Returns the clock to the machine's time, and keeps all messages; the error is one line for a person.
    fn reset_clock(self: Arc<Self>) -> BoxFuture<'static, Result<(), String>> {
        Box::pin(async { Err("this server cannot reset its clock".to_owned()) })
    }
    /// Lets the time of the whole server run `rate` times as fast as the machine's; the error is one line for a person.
    fn set_pace(&self, rate: f64) -> BoxFuture<'_, Result<(), String>>;
    /// Makes the server as good as new, except for what is `kept`, while its clients stay connected; returns how many messages
    /// there were. The error is one line for a person.
    fn reset(self: Arc<Self>, kept: Vec<Kept>) -> BoxFuture<'static, Result<i64, String>>;
    /// Resets the server like [`Brokers::reset`], which returns to the seed file of the start, but leaves it empty.
    fn reset_without_seed(self: Arc<Self>, kept: Vec<Kept>) -> BoxFuture<'static, Result<i64, String>> {
        self.reset(kept)
    }
    /// Deletes the messages of a topic, while its clients stay connected; returns how many there were. The error is one line for
    /// a person.
    fn empty(self: Arc<Self>, topic: String) -> BoxFuture<'static, Result<i64, String>>;
    /// Brings back what the server held, while its clients stay connected; the error is one line for a person.
    fn restore(self: Arc<Self>, snapshot: Arc<Snapshot>) -> BoxFuture<'static, Result<(), String>>;
    /// Starts a broker that was stopped, on its ports and data; the error is one line for a person.
    fn start(&self, which: Which) -> BoxFuture<'_, Result<(), String>>;
}

/// What happened while time was made to pass.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Travelled {
    /// At how many times the clock stopped because something was due.
    pub stops: usize,
    /// Messages that were delivered then, for the first time or again.
    pub deliveries: u64,
    /// Producers that were asked about their half messages.
    pub checks: u64,
    /// Messages that consumers have or can get and have not answered.
    pub unanswered: Vec<Unanswered>,
    /// Half messages about which a producer was asked and has not answered.
    pub unanswered_checks: usize,
}
