//! What lessons and exercises need from the server in their process, beyond the remoting protocol and the HTTP API.
//!
//! The executable implements [`Host`] and [`HostedBroker`]. The other types are the plain data that these return.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use futures_util::stream::LocalBoxStream;
use rmq_lite_protocol::wire::body::heartbeat::SubscriptionData;
use rmq_lite_system::faults::Faults;

/// A running server.
pub trait Host {
    /// Returns where the server listens.
    fn addresses(&self) -> &Addresses;
    /// Returns the table of injected faults.
    fn faults(&self) -> &Faults;
    /// Returns the brokers that are running.
    fn brokers(&self) -> Vec<Arc<dyn HostedBroker>>;
    /// Returns the master, or the leader of a Raft group; fails if it is not running.
    fn master(&self) -> anyhow::Result<Arc<dyn HostedBroker>>;
    /// Ends the master, or the leader of a Raft group, as a crash does.
    fn kill_master(&self) -> LocalBoxFuture<'_, ()>;
    /// Ends a member of the Raft group as a crash does.
    fn kill_member(&self, number: usize) -> LocalBoxFuture<'_, ()>;
    /// Returns the `storePathRootDir` of the first broker.
    fn store_root(&self) -> &Path;
    /// Returns the number of hash slots in an index file.
    fn index_slots(&self) -> u32;
    /// Finds a record in the newest index file of a store, which may be closed. Returns the file and the entry's position in it.
    fn index_entry(&self, store_root: &Path, key_hash: i32, physical_offset: i64) -> Option<(PathBuf, u64)>;
}

/// A running broker of a [`Host`].
pub trait HostedBroker: Send + Sync {
    /// Follows the events from now on.
    fn follow_events(&self) -> EventReader;
    /// Returns the events that the broker still remembers.
    fn past_events(&self) -> Vec<Event>;
    /// Follows the requests of clients from now on.
    fn follow_requests(&self) -> LocalBoxStream<'static, ClientRequest>;
    /// Returns the timeline of each message with this key.
    fn timelines(&self, topic: &str, key: &str) -> Vec<Vec<Step>>;
    /// Returns a group's subscription to a topic, while one of its consumers is online.
    fn subscription(&self, group: &str, topic: &str) -> Option<SubscriptionData>;
    /// Returns the records that a snapshot would contain.
    fn snapshot_records(&self) -> Vec<Bytes>;
    /// Returns the first record of the commit log at or after a physical offset.
    fn record_from(&self, physical_offset: i64) -> Option<Bytes>;
    /// Says whether this is a master whose records are all in their consume queues.
    fn is_dispatched_master(&self) -> bool;
    /// Wakes the held pulls of a topic.
    fn wake_pulls(&self, topic: &str);
    /// Returns the `storePathRootDir`.
    fn store_root(&self) -> PathBuf;
    /// Flushes the store. Blocks.
    fn flush(&self) -> anyhow::Result<()>;
    /// Notes how much is flushed. The result, called after the broker has stopped, wipes the rest of the commit log and marks
    /// the store as not shut down.
    fn prepare_power_cut(&self) -> Box<dyn FnOnce() -> anyhow::Result<()>>;
}

/// Where a server listens, as `host:port`.
pub struct Addresses {
    /// The name by which commands find the server.
    pub name: String,
    /// The NameServer.
    pub namesrv: String,
    /// The HTTP API and the console, as a URL.
    pub web: String,
    /// The gRPC endpoint.
    pub grpc: String,
    /// The first broker.
    pub broker: String,
    /// The name that all brokers share.
    pub broker_name: String,
    /// The slave, if there is one.
    pub slave: Option<String>,
    /// The members of the Raft group, if there is one.
    pub members: Vec<String>,
}

/// Returns a broker's events since the previous call.
pub type EventReader = Box<dyn FnMut() -> Vec<Event>>;

/// Something that a client did at a broker and that leaves no record in the store.
pub struct Event {
    /// What happened.
    pub kind: EventKind,
    /// The client's address.
    pub client: SocketAddr,
    /// The consumer group; empty for a decision.
    pub group: String,
    /// The topic, which may be a retry topic; empty if the event is not about a queue.
    pub topic: String,
    /// The queue.
    pub queue_id: i32,
    /// The queue offset, of a delivery the first one. For a decision, the physical offset of the half message.
    pub offset: i64,
}

/// The kinds of events that lessons and exercises use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventKind {
    /// Messages were delivered.
    Delivered {
        /// One past the last queue offset.
        end: i64,
        /// How many of them passed the filter.
        messages: u32,
    },
    /// A group committed its offset.
    Committed,
    /// A group acknowledged a popped message.
    Acknowledged,
    /// A consumer sent a message back.
    Failed,
    /// A transaction was committed or rolled back.
    Decided {
        /// Whether it was committed.
        commit: bool,
        /// Whether this was the response to a transaction check.
        checked: bool,
    },
    /// A consumer left its group.
    ConsumerLeft,
}

/// A request that a broker received.
pub struct ClientRequest {
    /// The client's address.
    pub client: String,
    /// The name of the request code or of the gRPC method.
    pub name: String,
    /// The header's fields; of a gRPC call its metadata, topic and group.
    pub fields: BTreeMap<String, String>,
    /// The body.
    pub body: Vec<u8>,
}

/// One step of a message's timeline.
pub struct Step {
    /// The step's name in the HTTP API, such as `sent` or `delivered`.
    pub kind: &'static str,
    /// The consumer group that took part.
    pub group: Option<String>,
    /// Milliseconds from this step until the next is due.
    pub delay_ms: Option<i64>,
}
