//! A master's side: sends the log to every slave that connects, and tracks how much of it each has.
//!
//! In come reports of slaves and the signal that the log has grown. Out go slices of the mapped files, and to the store
//! the offset up to which enough slaves have the log, which sends wait for under SYNC_MASTER. [`Transfer`] decides,
//! without sockets; one task per slave moves the bytes. Nothing is queued for a slave: one that does not read holds one
//! slice, and is cut off after `haHousekeepingInterval`. Mirrors `DefaultHAService`, `DefaultHAConnection` and
//! `GroupTransferService`.
//!
//! An empty slave gets the log from its beginning (Apache sends only the last file). A slave whose log ends outside
//! ours gets an empty frame with our nearest offset, which it cannot follow, and is cut off: a slave of ours then
//! copies the whole log again.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::{Buf, Bytes};
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::sync::watch;

use super::frame::{self, BODY_BYTES_MAX, Header, REPORT_BYTES};
use super::gate::Gate;
use super::throttle::{Throttle, Throttling};
use super::{HaOptions, Meter, Trouble, within};
use crate::clock::Clock;
use crate::faults::{Event, FaultPoint, Faults};
use crate::lifecycle::Lifecycle;
use crate::store::MessageStore;

/// Slaves that are served at a time; more are turned away.
const SLAVES_MAX: usize = 64;
/// No log reaches this offset, 64 PiB. The first bytes of HTTP, TLS and Raft read as a higher one.
const IMPOSSIBLE_OFFSET: i64 = 1 << 56;
/// Pause after a connection could not be accepted.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Where the log can be sent from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    /// From here.
    From(i64),
    /// Nowhere: the slave's log ends outside the master's. This is the nearest offset that the master has.
    Disagree(i64),
}

/// Decides from where a slave whose log ends at `reported` gets the log, which the master has from `min` to `max`.
pub fn start(reported: i64, min: i64, max: i64) -> Start {
    if reported == 0 {
        Start::From(min)
    } else if (min..=max).contains(&reported) {
        Start::From(reported)
    } else {
        Start::Disagree(reported.clamp(min, max))
    }
}

/// How far one slave is.
#[derive(Debug)]
pub struct Transfer {
    /// Where the first frame began.
    began: i64,
    /// Where the next frame begins.
    sent: AtomicI64,
    /// Up to where the slave says it has the log.
    acked: AtomicI64,
}

impl Transfer {
    /// Begins at an offset. The slave has everything before it, unless its log is `empty`.
    pub fn starting_at(at: i64, empty: bool) -> Self {
        Self { began: at, sent: AtomicI64::new(at), acked: AtomicI64::new(if empty { 0 } else { at }) }
    }

    /// Returns where the next frame begins.
    pub fn sent(&self) -> i64 {
        self.sent.load(Ordering::Acquire)
    }

    /// Returns up to where the slave has the log.
    pub fn acked(&self) -> i64 {
        self.acked.load(Ordering::Acquire)
    }

    /// Returns up to where the slave is known to have *this* log; 0 until it acknowledges something sent on this
    /// connection, because its log may end with messages that the master has lost.
    pub fn proved(&self) -> i64 {
        let acked = self.acked();
        if acked > self.began { acked } else { 0 }
    }

    /// Takes note that so many bytes are about to be sent.
    pub fn send(&self, bytes: usize) {
        self.sent.fetch_add(bytes as i64, Ordering::AcqRel);
    }

    /// Takes a report; says whether it acknowledges more than the ones before.
    pub fn report(&self, reported: i64) -> Result<bool, Trouble> {
        let sent = self.sent();
        if reported > sent {
            return Err(Trouble::Ahead { reported, sent });
        }
        Ok(self.acked.fetch_max(reported, Ordering::AcqRel) < reported)
    }
}

/// Returns up to where at least `wanted` slaves have the log; `None` when there are fewer.
pub fn acked_by(mut acks: Vec<i64>, wanted: usize) -> Option<i64> {
    acks.sort_unstable_by(|a, b| b.cmp(a));
    acks.get(wanted.checked_sub(1)?).copied()
}

/// One slave as the console and the metrics show it.
#[derive(Clone, Debug)]
pub struct SlaveView {
    /// The slave's end of the connection.
    pub address: SocketAddr,
    /// Up to where it has the log.
    pub acked: i64,
    /// Where the next frame begins.
    pub sent: i64,
    /// Whether it counts as a copy.
    pub in_sync: bool,
    /// Bytes of the log that it has not acknowledged.
    pub lag_bytes: i64,
    /// Age of the first message that it has not acknowledged, milliseconds; 0 when there is none.
    pub lag_ms: i64,
    /// Bytes sent in the last whole second.
    pub bytes_per_second: u64,
}

/// One slave that is connected.
#[derive(Debug)]
struct Slave {
    address: SocketAddr,
    transfer: Transfer,
    meter: Meter,
}

/// Serves slaves.
pub struct Master {
    store: Arc<MessageStore>,
    clock: Clock,
    faults: Faults,
    options: HaOptions,
    /// Delays replication when a user orders it; [`Master::throttling`] says how it is delayed now.
    pub throttle: Throttle,
    /// `haMaxGapNotInSync`: bytes that a slave may lag and still count as a copy.
    gap_bytes: AtomicI64,
    slaves: Mutex<Vec<Arc<Slave>>>,
    /// When a slave last connected, by [`Clock::elapsed_ns`].
    connected_ns: watch::Sender<Option<u64>>,
    /// Permits for further connections.
    places: tokio::sync::Semaphore,
    /// Set if access control is switched on, or TLS restricts the clients.
    gate: OnceLock<Gate>,
}

impl Master {
    /// Makes a master on a store; [`Master::serve`] begins to accept slaves.
    pub fn new(
        store: Arc<MessageStore>,
        clock: Clock,
        faults: Faults,
        options: HaOptions,
        gap_bytes: i64,
    ) -> Self {
        let batch_bytes = options.batch_bytes.clamp(1, BODY_BYTES_MAX);
        Self {
            store,
            clock,
            faults,
            options: HaOptions { batch_bytes, ..options },
            throttle: Throttle::default(),
            gap_bytes: AtomicI64::new(gap_bytes),
            slaves: Mutex::default(),
            connected_ns: watch::Sender::default(),
            places: tokio::sync::Semaphore::new(SLAVES_MAX),
            gate: OnceLock::new(),
        }
    }

    /// Serves only the slaves that `gate` admits.
    pub(crate) fn guard(&self, gate: Gate) {
        let _ = self.gate.set(gate);
    }

    pub(crate) fn gate(&self) -> Option<&Gate> {
        self.gate.get()
    }

    /// Fails if a connection must get nothing more; says whether it needs no further check.
    async fn admit(&self, address: SocketAddr) -> Result<bool, Trouble> {
        match self.gate() {
            Some(gate) => Ok(gate.check(address).await?),
            None => Ok(true),
        }
    }

    /// Changes how far a slave may lag and still count as a copy.
    pub fn set_gap_bytes(&self, gap_bytes: i64) {
        self.gap_bytes.store(gap_bytes, Ordering::Relaxed);
        self.count();
    }

    /// Returns how replication is delayed, by a user or by an ordered fault.
    pub fn throttling(&self) -> Throttling {
        let throttling = self.throttle.get();
        let paused = throttling.paused || self.faults.is_ordered(&FaultPoint::Replication);
        Throttling { paused, ..throttling }
    }

    /// Returns every slave that is connected.
    pub fn slaves(&self) -> Vec<SlaveView> {
        let (end, now_ms) = (self.store.max_physical_offset().0, self.clock.now_ms());
        let view = |slave: &Arc<Slave>| {
            let acked = slave.transfer.acked();
            let since_ms = self.store.next_message_stored_at(acked);
            SlaveView {
                address: slave.address,
                acked,
                sent: slave.transfer.sent(),
                in_sync: self.is_in_sync(slave, end),
                lag_bytes: (end - acked).max(0),
                lag_ms: since_ms.map_or(0, |since_ms| (now_ms - since_ms).max(0)),
                bytes_per_second: slave.meter.in_last_second(self.clock.interval_ms()),
            }
        };
        self.slaves.lock().iter().map(view).collect()
    }

    /// Says whether a slave has ever connected.
    pub(crate) fn has_had_slave(&self) -> bool {
        self.connected_ns.borrow().is_some()
    }

    /// Resolves once a slave has connected at or after `since_ns`, by [`Clock::elapsed_ns`].
    pub(crate) async fn connected_since(&self, since_ns: u64) {
        let _ = self.connected_ns.subscribe().wait_for(|at_ns| *at_ns >= Some(since_ns)).await;
    }

    /// Accepts slaves until the server stops.
    pub fn serve(self: &Arc<Self>, listener: TcpListener, life: &Lifecycle) {
        let (master, tasks) = (Arc::clone(self), life.clone());
        life.spawn_until_cancelled("replication", async move {
            loop {
                match listener.accept().await {
                    Ok((stream, address)) => {
                        let master = Arc::clone(&master);
                        let _ = stream.set_nodelay(true);
                        let (read, write) = stream.into_split();
                        tasks.spawn_until_cancelled("slave", async move {
                            master.attend(read, write, address).await;
                        });
                    }
                    Err(cause) => {
                        tracing::warn!("cannot accept a slave: {cause}");
                        master.clock.sleep(ACCEPT_PAUSE).await;
                    }
                }
            }
        });
    }

    fn is_in_sync(&self, slave: &Slave, end: i64) -> bool {
        end - slave.transfer.acked() < self.gap_bytes.load(Ordering::Relaxed)
    }

    /// Tells the store up to where enough slaves have the log.
    fn count(&self) {
        self.count_of(&self.slaves.lock());
    }

    /// Does the same with the list locked, so that nobody is shown a slave that sends do not know of yet.
    fn count_of(&self, slaves: &[Arc<Slave>]) {
        let wanted = self.store.slaves_wanted();
        let of = |acked: fn(&Transfer) -> i64| {
            acked_by(slaves.iter().map(|slave| acked(&slave.transfer)).collect(), wanted)
        };
        let near =
            of(Transfer::acked).map_or(i64::MIN, |acked| acked + self.gap_bytes.load(Ordering::Relaxed));
        self.store.confirm(of(Transfer::proved).unwrap_or(i64::MIN), near);
    }

    /// Serves one slave over a connection until that ends.
    pub async fn attend(
        &self,
        mut read: impl AsyncRead + Unpin,
        mut write: impl AsyncWrite + Unpin,
        address: SocketAddr,
    ) {
        let Ok(_place) = self.places.try_acquire() else {
            tracing::warn!(%address, "rejected a slave: the limit of {SLAVES_MAX} slaves is reached");
            return;
        };
        let (trouble, served) = match self.first_report(&mut read, &mut write, address).await {
            Ok((transfer, is_admitted)) => {
                tracing::info!(%address, from = transfer.sent(), acked = transfer.acked(), "slave connected");
                let listed = Listed::new(self, Slave { address, transfer, meter: Meter::default() });
                let ended = tokio::select! {
                    ended = self.hear(&listed.slave, &mut read) => ended,
                    ended = self.send(&listed.slave, &mut write, is_admitted) => ended,
                };
                match ended {
                    Err(trouble) => (trouble, true),
                    Ok(never) => match never {},
                }
            }
            Err(trouble) => (trouble, false),
        };
        match trouble {
            Trouble::Io(cause) if served => tracing::info!(%address, "slave disconnected: {cause}"),
            // Mostly a probe that only checked whether the port is open.
            Trouble::Io(cause) => tracing::debug!(%address, "replication connection closed: {cause}"),
            trouble => tracing::warn!(%address, "closed a replication connection: {trouble}"),
        }
    }

    /// Waits for a slave's first report, and decides from where to send it the log; also returns the result of [`Master::admit`].
    async fn first_report(
        &self,
        read: &mut (impl AsyncRead + Unpin),
        write: &mut (impl AsyncWrite + Unpin),
        address: SocketAddr,
    ) -> Result<(Transfer, bool), Trouble> {
        let reported = self.report(read).await?;
        let is_admitted = self.admit(address).await?;
        let (min, max) = (self.store.min_physical_offset().0, self.store.max_physical_offset().0);
        match start(reported, min, max) {
            Start::From(at) => Ok((Transfer::starting_at(at, reported == 0), is_admitted)),
            Start::Disagree(at) => {
                self.write(write, at, Bytes::new()).await?;
                Err(if reported >= IMPOSSIBLE_OFFSET {
                    frame::FrameError::Offset(reported).into()
                } else {
                    Trouble::Disagrees { reported, min, max }
                })
            }
        }
    }

    async fn report(&self, read: &mut (impl AsyncRead + Unpin)) -> Result<i64, Trouble> {
        let mut bytes = [0; REPORT_BYTES];
        within(self.options.housekeeping, read.read_exact(&mut bytes)).await?;
        Ok(frame::decode_report(bytes)?)
    }

    async fn hear(&self, slave: &Slave, read: &mut (impl AsyncRead + Unpin)) -> Result<Infallible, Trouble> {
        loop {
            let reported = self.report(read).await?;
            if self.faults.strikes(FaultPoint::SlaveAck, Event::default) {
                continue;
            }
            if slave.transfer.report(reported)? {
                self.count();
            }
        }
    }

    async fn send(
        &self,
        slave: &Slave,
        write: &mut (impl AsyncWrite + Unpin),
        mut is_admitted: bool,
    ) -> Result<Infallible, Trouble> {
        let mut throttled = self.throttle.for_slave();
        // The first heartbeat tells a slave that has nothing to catch up with that it is served.
        self.write(write, slave.transfer.sent(), Bytes::new()).await?;
        loop {
            let at = slave.transfer.sent();
            if at < self.store.min_physical_offset().0 {
                return Err(Trouble::TooSlow(at));
            }
            let ready = async {
                loop {
                    self.faults.lifted(&FaultPoint::Replication).await;
                    let until = throttled.ready(&self.store, &self.clock, at).await;
                    // The fault may have been ordered while this waited for the log to grow.
                    if !self.faults.is_ordered(&FaultPoint::Replication) {
                        return until;
                    }
                }
            };
            let bytes = match tokio::time::timeout(self.options.heartbeat, ready).await {
                Ok(until) => self.options.batch_bytes.min(usize::try_from(until - at).unwrap_or(0)),
                Err(_) => 0,
            };
            let body = self.store.log_slice(at, bytes).unwrap_or_default();
            // The first user may have been created meanwhile.
            is_admitted = is_admitted || self.admit(slave.address).await?;
            // Before the write, because the slave's report may arrive before the write returns.
            slave.transfer.send(body.len());
            slave.meter.add(body.len(), self.clock.interval_ms());
            self.write(write, at, body).await?;
        }
    }

    async fn write(
        &self,
        write: &mut (impl AsyncWrite + Unpin),
        at: i64,
        body: Bytes,
    ) -> Result<(), Trouble> {
        let header = Header { physical_offset: at, body_bytes: body.len() }.encode();
        let mut frame = Buf::chain(&header[..], body);
        within(self.options.housekeeping, write.write_all_buf(&mut frame)).await
    }
}

/// A slave's place in the list, for as long as it is served.
struct Listed<'a> {
    master: &'a Master,
    slave: Arc<Slave>,
}

impl<'a> Listed<'a> {
    fn new(master: &'a Master, slave: Slave) -> Self {
        let slave = Arc::new(slave);
        let mut slaves = master.slaves.lock();
        slaves.push(Arc::clone(&slave));
        master.count_of(&slaves);
        master.connected_ns.send_replace(Some(master.clock.elapsed_ns()));
        drop(slaves);
        Self { master, slave }
    }
}

impl Drop for Listed<'_> {
    fn drop(&mut self) {
        let mut slaves = self.master.slaves.lock();
        slaves.retain(|slave| !Arc::ptr_eq(slave, &self.slave));
        self.master.count_of(&slaves);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An empty slave gets everything; one whose log ends outside the master's is shown the nearest offset.
    #[test]
    fn where_a_slave_begins() {
        assert_eq!(start(0, 4096, 9000), Start::From(4096));
        assert_eq!(start(4096, 4096, 9000), Start::From(4096));
        assert_eq!(start(5000, 4096, 9000), Start::From(5000));
        assert_eq!(start(9000, 4096, 9000), Start::From(9000));
        assert_eq!(start(9001, 4096, 9000), Start::Disagree(9000));
        assert_eq!(start(4095, 4096, 9000), Start::Disagree(4096));
        assert_eq!(start(0, 0, 0), Start::From(0));
        assert_eq!(start(7, 0, 0), Start::Disagree(0));
    }

    /// A report counts once, never goes back, and never beyond what was sent.
    #[test]
    fn reports() {
        let transfer = Transfer::starting_at(100, false);
        assert_eq!((transfer.acked(), transfer.proved()), (100, 0), "its word, and nothing that it took");
        transfer.send(50);
        assert!(!transfer.report(100).unwrap());
        assert!(transfer.report(150).unwrap());
        assert!(!transfer.report(120).unwrap());
        assert_eq!((transfer.acked(), transfer.proved()), (150, 150));
        assert!(matches!(transfer.report(151), Err(Trouble::Ahead { reported: 151, sent: 150 })));
        assert_eq!(Transfer::starting_at(100, true).acked(), 0);
    }

    /// With N slaves wanted, the N-th most advanced one decides.
    #[test]
    fn enough_slaves() {
        assert_eq!(acked_by(vec![5, 9, 7], 1), Some(9));
        assert_eq!(acked_by(vec![5, 9, 7], 2), Some(7));
        assert_eq!(acked_by(vec![5, 9, 7], 4), None);
        assert_eq!(acked_by(vec![5], 0), None);
    }
}
