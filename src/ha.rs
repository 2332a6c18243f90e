//! Replication of the commit log between brokers, in Apache's own protocol; mirrors `store.ha`.
//!
//! [`frame`] defines the bytes on the wire, [`master`] sends the log to slaves and tracks how much of it each has,
//! [`slave`] receives a master's log, [`throttle`] lets a user delay replication. These modules touch only the store:
//! the broker decides which master a slave follows, and copies topics, offsets and the like over the remoting port
//! (`broker/slave`). Connections are any byte streams, so that tests can use a simulated network. The protocol has no
//! version, checksum or identities, so only the records themselves can be checked, and `gate` admits slaves by their address.

use std::io;
use std::time::Duration;

use parking_lot::Mutex;

use crate::store::ReplicaError;

pub mod frame;
pub(crate) mod gate;
pub mod master;
pub mod slave;
pub mod throttle;

#[doc(hidden)]
#[deprecated(note = "use `ha::throttle`")]
pub mod valve {
    pub use super::throttle::{LAG_MS_MAX, Throttle as Valve, Throttling as Flow};
}

/// How replication behaves.
#[derive(Clone, Copy, Debug)]
pub struct HaOptions {
    /// `haSendHeartbeatInterval`: silence after which a heartbeat is sent.
    pub heartbeat: Duration,
    /// `haHousekeepingInterval`: silence after which the connection is given up.
    pub housekeeping: Duration,
    /// `haTransferBatchSize`: bytes of one frame's body.
    pub batch_bytes: usize,
}

/// Why a connection between a master and a slave ends.
#[derive(Debug, thiserror::Error)]
pub enum Trouble {
    /// It failed, or the other end ended it.
    #[error("{0}")]
    Io(#[from] io::Error),
    /// The other end does not speak the protocol.
    #[error("the peer does not use the replication protocol: {0}")]
    Frame(#[from] frame::FrameError),
    /// The other end said nothing, or took nothing, for too long.
    #[error("the peer did not respond for {} ms", .0.as_millis())]
    Silent(Duration),
    /// The slave reports more of the log than it was sent.
    #[error("the slave reported offset {reported}, but the master has only sent up to offset {sent}")]
    Ahead {
        /// What it reported.
        reported: i64,
        /// What it was sent.
        sent: i64,
    },
    /// The slave's log is not the master's.
    #[error(
        "the slave requested offset {reported}, but the master's commit log covers {min} to {max}; the slave \
     needs a full resync"
    )]
    Disagrees {
        /// Where its log ends.
        reported: i64,
        /// Where the master's begins.
        min: i64,
        /// Where the master's ends.
        max: i64,
    },
    /// The part of the log that the slave needs next was deleted meanwhile.
    #[error("the slave is at offset {0}, which the master has already deleted")]
    TooSlow(i64),
    /// The master's next frame does not continue the slave's log.
    #[error("the master sent offset {master}, but the slave expected offset {here}")]
    Elsewhere {
        /// Where the master goes on.
        master: i64,
        /// What comes next in the slave's log.
        here: i64,
    },
    /// The slave's last message is another one in the master's log.
    #[error("the master has a different message at offset {0}")]
    Differs(i64),
    /// What the master sent cannot be appended.
    #[error("{0}")]
    Log(#[from] ReplicaError),
    /// The master's log ends before the slave's.
    #[error("the master's commit log ends at offset {master}, before the slave's at {here}")]
    Behind {
        /// Where the master's log ends.
        master: i64,
        /// Where the slave's ends.
        here: i64,
    },
}

/// Waits for the other end; fails with [`Trouble::Silent`] when it takes longer than `limit`.
async fn within<T>(limit: Duration, what: impl Future<Output = io::Result<T>>) -> Result<T, Trouble> {
    Ok(tokio::time::timeout(limit, what).await.map_err(|_| Trouble::Silent(limit))??)
}

/// Counts bytes by the second. Its lock is a leaf.
#[derive(Debug, Default)]
struct Meter(Mutex<Count>);

#[derive(Clone, Copy, Debug, Default)]
struct Count {
    second: i64,
    /// Bytes of that second so far, and of the one before it.
    now: u64,
    before: u64,
}

impl Meter {
    fn add(&self, bytes: usize, now_ms: i64) {
        let mut count = self.0.lock();
        *count = count.at(now_ms / 1000);
        count.now += bytes as u64;
    }

    /// Returns the bytes of the last second that is over.
    fn in_last_second(&self, now_ms: i64) -> u64 {
        self.0.lock().at(now_ms / 1000).before
    }
}

impl Count {
    fn at(self, second: i64) -> Self {
        match second - self.second {
            0 => self,
            1 => Self { second, now: 0, before: self.now },
            _ => Self { second, now: 0, before: 0 },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The meter shows the last whole second, and 0 after a pause.
    #[test]
    fn bytes_by_the_second() {
        let meter = Meter::default();
        assert_eq!(meter.in_last_second(5_000), 0);
        meter.add(10, 7_000);
        meter.add(5, 7_999);
        assert_eq!(meter.in_last_second(7_999), 0);
        assert_eq!(meter.in_last_second(8_000), 15);
        meter.add(1, 8_500);
        assert_eq!((meter.in_last_second(8_999), meter.in_last_second(9_000)), (15, 1));
        assert_eq!(meter.in_last_second(10_000), 0);
    }
}
