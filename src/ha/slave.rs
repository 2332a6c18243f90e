//! A slave's side: receives the master's log and appends it, byte for byte, at the same offsets.
//!
//! In come the master's address (from the NameServer by way of the broker, or from `haMasterAddress`) and its frames.
//! Out go whole records into the store, and reports of where the log ends. The first report names the beginning of the
//! last message instead: the master sends that message again, and if it differs, the master lost the end of its log and
//! wrote another one, which nothing else in the protocol would show. [`Intake`] decides, without sockets or files;
//! [`Replica::run`] connects, reads, reports, and connects again. Mirrors `DefaultHAClient`.
//!
//! In Apache's protocol a slave whose log is not its master's (the master lost the end of its log, or was set up anew)
//! would be refused for ever. This slave moves its log aside, where a person finds it, logs one line, and copies
//! everything again.

use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::watch;

use super::frame::{HEADER_BYTES, Header};
use super::{HaOptions, Meter, Trouble, within};
use crate::clock::Clock;
use crate::store::{MessageStore, ReplicaError};

/// Time that a connection attempt may take.
const CONNECT_LIMIT: Duration = Duration::from_secs(5);
/// Pause after a connection failed or ended.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// Shortest and longest pause before the log is copied again for the same reason as the last time.
const RESTART_PAUSE_MIN: Duration = Duration::from_secs(2);
const RESTART_PAUSE_MAX: Duration = Duration::from_mins(10);
/// Bytes that are read at a time.
const READ_BYTES: usize = 256 << 10;

/// The log that a slave appends to.
pub trait Log {
    /// Returns where the log ends; 0 when there is none.
    fn end(&self) -> i64;
    /// Returns where the last message begins, and its bytes, with the head of a BLANK that follows; `None` when there
    /// is none.
    fn last(&self) -> Option<(i64, Bytes)>;
    /// Appends the whole records in `bytes`, which belong at `at`. Returns how many bytes of the master's log are done
    /// with: more than `bytes` holds when it ends in a BLANK, whose rest has no content.
    fn append(&self, at: i64, bytes: &[u8]) -> Result<usize, ReplicaError>;
}

impl Log for MessageStore {
    fn end(&self) -> i64 {
        self.max_physical_offset().0
    }

    fn last(&self) -> Option<(i64, Bytes)> {
        self.last_message()
    }

    fn append(&self, at: i64, bytes: &[u8]) -> Result<usize, ReplicaError> {
        self.append_replica(at, bytes)
    }
}

/// The incoming log of one connection to a master.
#[derive(Debug)]
pub struct Intake {
    /// Where the next frame must begin; `None` while the log is empty, because the first frame may begin anywhere.
    next: Option<i64>,
    /// Bytes of the last message here that the master has yet to send again, and where that message begins.
    known: Bytes,
    known_from: i64,
    /// Bytes that the master sends next and that are skipped: the rest of a BLANK.
    blank: usize,
    /// Received bytes that are no whole frame yet.
    came: BytesMut,
    /// The beginning of a record whose end has not arrived. It belongs at the end of the log.
    begun: BytesMut,
    /// Whether nothing received on this connection was appended yet.
    is_fresh: bool,
}

impl Intake {
    /// Prepares a connection for the log as it is now.
    pub fn new(log: &(impl Log + ?Sized)) -> Self {
        let end = log.end();
        let (next, known) = match log.last() {
            Some((at, known)) => (Some(at), known),
            None => ((end != 0).then_some(end), Bytes::new()),
        };
        let known_from = next.unwrap_or(0);
        let blank = (end - known_from) as usize - known.len();
        let (came, begun) = (BytesMut::new(), BytesMut::new());
        Self { next, known, known_from, blank, came, begun, is_fresh: true }
    }

    /// Returns the buffer for bytes from the master.
    pub fn buffer(&mut self) -> &mut BytesMut {
        &mut self.came
    }

    /// Returns the offset to report: up to there the log here is known to be the master's. While the last message is
    /// being compared that is where it begins: another message may share its first bytes, and senders would take a
    /// higher report for a copy.
    pub fn reached(&self, log: &(impl Log + ?Sized)) -> i64 {
        match self.next {
            Some(_) if !self.known.is_empty() => self.known_from,
            // The log ends behind the BLANK, and the master has not sent all of it.
            Some(next) if self.blank > 0 => next,
            _ => log.end(),
        }
    }

    /// Says whether this connection has shown that the log here is the master's.
    fn is_confirmed(&self, log: &(impl Log + ?Sized)) -> bool {
        self.reached(log) > self.known_from
    }

    /// Takes in the frames that have arrived whole; returns how many there were.
    pub fn take(&mut self, log: &(impl Log + ?Sized)) -> Result<usize, Trouble> {
        let mut frames = 0;
        while let Some(header) = self.came.first_chunk::<HEADER_BYTES>() {
            let header = Header::decode(*header)?;
            if let Some(here) = self.next.filter(|next| *next != header.physical_offset) {
                return Err(Trouble::Elsewhere { master: header.physical_offset, here });
            }
            let frame_bytes = HEADER_BYTES + header.body_bytes;
            if self.came.len() < frame_bytes {
                self.came.reserve(frame_bytes - self.came.len());
                break;
            }
            frames += 1;
            self.came.advance(HEADER_BYTES);
            if header.body_bytes > 0 {
                let mut body = self.came.split_to(header.body_bytes);
                let again = self.known.len().min(body.len());
                if body[..again] != self.known[..again] {
                    return Err(Trouble::Differs(header.physical_offset));
                }
                self.known.advance(again);
                let blank = self.blank.min(body.len() - again);
                self.blank -= blank;
                body.advance(again + blank);
                self.next = Some(header.physical_offset + header.body_bytes as i64);
                if !body.is_empty() {
                    self.body(log, header.physical_offset + (again + blank) as i64, body)?;
                }
            }
        }
        Ok(frames)
    }

    fn body(&mut self, log: &(impl Log + ?Sized), at: i64, mut body: BytesMut) -> Result<(), Trouble> {
        if self.begun.is_empty() {
            let settled = log.append(at, &body)?;
            body.advance(self.settled(settled, body.len()));
            self.begun.extend_from_slice(&body);
            return Ok(());
        }
        let begun_at = at - self.begun.len() as i64;
        self.begun.extend_from_slice(&body);
        let settled = log.append(begun_at, &self.begun)?;
        let taken = self.settled(settled, self.begun.len());
        self.begun.advance(taken);
        Ok(())
    }

    /// Notes that `settled` bytes of the master's log are done with; returns how many of the `there` bytes received
    /// that covers.
    fn settled(&mut self, settled: usize, there: usize) -> usize {
        self.is_fresh &= settled == 0;
        self.blank = settled.saturating_sub(there);
        settled.min(there)
    }

    /// Says whether this trouble shows that the two logs differ. An error in the middle of a connection does not: the
    /// next connection begins where this one ended, and shows the difference if there is one.
    pub fn disagrees(&self, trouble: &Trouble) -> bool {
        match trouble {
            Trouble::Differs(_) => true,
            Trouble::Elsewhere { .. } | Trouble::Log(ReplicaError::NoMessage { .. }) => self.is_fresh,
            _ => false,
        }
    }
}

/// Spaces out the copying of the whole log when it does not remove the reason for copying.
#[derive(Debug, Default)]
struct Restarts {
    /// Why the log was last copied again.
    reason: String,
    pause: Duration,
    /// Whether there was a pause since then.
    has_paused: bool,
}

impl Restarts {
    /// Returns how long to wait before the log is copied again for this reason, once per copy. A new reason has no
    /// pause; for the same one it doubles each time.
    fn take_pause(&mut self, reason: &str) -> Option<Duration> {
        if self.reason != reason || std::mem::replace(&mut self.has_paused, true) {
            return None;
        }
        self.pause = (self.pause * 2).clamp(RESTART_PAUSE_MIN, RESTART_PAUSE_MAX);
        Some(self.pause)
    }

    /// Notes that the log is copied again; says whether the reason is a new one.
    fn record(&mut self, reason: &str) -> bool {
        let is_new = self.reason != reason;
        let pause = if is_new { Duration::ZERO } else { self.pause };
        *self = Self { reason: reason.to_owned(), pause, has_paused: false };
        is_new
    }
}

/// A slave's own view of its replication.
#[derive(Clone, Debug, Default)]
pub struct ReplicaView {
    /// The master's replication address, when it is known.
    pub master: Option<String>,
    /// Whether the connection to it stands.
    pub connected: bool,
    /// When something came last, milliseconds.
    pub last_read_ms: i64,
    /// When something was reported last, milliseconds.
    pub last_write_ms: i64,
    /// Bytes that came in the last whole second.
    pub bytes_per_second: u64,
}

/// A slave's state before it asks its master where the log ends. The answer counts only while this state lasts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Position {
    connection: u64,
    end: i64,
}

/// Follows a master.
pub struct Replica {
    store: Arc<MessageStore>,
    clock: Clock,
    options: HaOptions,
    master: watch::Sender<Option<String>>,
    connected: AtomicBool,
    last_read_ms: AtomicI64,
    last_write_ms: AtomicI64,
    meter: Meter,
    /// How many connections were made.
    connections: AtomicU64,
    /// Whether the present connection has shown that the log here is the master's.
    confirmed: watch::Sender<bool>,
    /// Where the master's log ends, when that is before our own end.
    behind: Mutex<Option<(i64, Position)>>,
    is_behind: tokio::sync::Notify,
    master_started: tokio::sync::Notify,
}

impl Replica {
    /// Makes a replica that follows the master at `master`, or one that [`Replica::follow`] names later.
    pub fn new(store: Arc<MessageStore>, clock: Clock, options: HaOptions, master: Option<String>) -> Self {
        Self {
            store,
            clock,
            options,
            master: watch::Sender::new(master),
            connected: AtomicBool::new(false),
            last_read_ms: AtomicI64::new(0),
            last_write_ms: AtomicI64::new(0),
            meter: Meter::default(),
            connections: AtomicU64::new(0),
            confirmed: watch::Sender::new(false),
            behind: Mutex::default(),
            is_behind: tokio::sync::Notify::new(),
            master_started: tokio::sync::Notify::new(),
        }
    }

    /// Sets the master's address; a connection to another one ends.
    pub fn follow(&self, master: &str) {
        self.master.send_if_modified(|known| {
            let is_news = known.as_deref() != Some(master);
            if is_news {
                *known = Some(master.to_owned());
            }
            is_news
        });
    }

    /// Takes the end of the master's log as the master reports it; a log here that goes beyond that is not the
    /// master's. `here` is where it ended before the master was asked. Call this regularly, because a report counts only
    /// for the present connection.
    pub fn master_ends_at(&self, end: i64, here: i64) {
        self.master_answered(end, Position { end: here, ..self.position() });
    }

    /// As [`Replica::master_ends_at`], with the position from before the master was asked.
    pub(crate) fn master_answered(&self, end: i64, asked_at: Position) {
        if end < asked_at.end {
            *self.behind.lock() = Some((end, asked_at));
            self.is_behind.notify_one();
        }
    }

    pub(crate) fn position(&self) -> Position {
        Position { connection: self.connections.load(Ordering::Relaxed), end: self.store.end() }
    }

    /// Says whether the master is known to have every message of the log here.
    pub(crate) fn is_confirmed(&self) -> bool {
        *self.confirmed.borrow() || self.store.end() == 0
    }

    /// Resolves once [`Replica::is_confirmed`] is true.
    pub(crate) async fn confirmed(&self) {
        let _ = self.confirmed.subscribe().wait_for(|confirmed| *confirmed || self.store.end() == 0).await;
    }

    /// Says whether the connection to the master stands.
    pub fn is_connected(&self) -> bool {
        self.connected.load(Ordering::Relaxed)
    }

    /// Notes that [`Replica::run`] was cancelled.
    pub(crate) fn cancelled(&self) {
        self.connected.store(false, Ordering::Relaxed);
        self.confirmed.send_replace(false);
    }

    /// Returns the present state.
    pub fn view(&self) -> ReplicaView {
        ReplicaView {
            master: self.master.borrow().clone(),
            connected: self.is_connected(),
            last_read_ms: self.last_read_ms.load(Ordering::Relaxed),
            last_write_ms: self.last_write_ms.load(Ordering::Relaxed),
            bytes_per_second: self.meter.in_last_second(self.clock.interval_ms()),
        }
    }

    /// Follows the master until the task is ended, over connections that `connect` makes to the address it is given.
    pub async fn run<S, C>(self: Arc<Self>, connect: impl Fn(String) -> C)
    where
        S: AsyncRead + AsyncWrite + Unpin,
        C: Future<Output = io::Result<S>>,
    {
        self.run_guarded(connect, || std::future::ready(true)).await;
    }

    /// As [`Replica::run`], but calls `prepare_resync` before it moves the log aside, and keeps the log if that returns false.
    pub(crate) async fn run_guarded<S, C, P>(
        self: Arc<Self>,
        connect: impl Fn(String) -> C,
        prepare_resync: impl Fn() -> P,
    ) where
        S: AsyncRead + AsyncWrite + Unpin,
        C: Future<Output = io::Result<S>>,
        P: Future<Output = bool>,
    {
        let mut known = self.master.subscribe();
        let mut told = None;
        let mut restarts = Restarts::default();
        loop {
            let Ok(master) = known.wait_for(Option::is_some).await.map(|master| master.clone()) else {
                return;
            };
            let master = master.unwrap_or_default();
            known.mark_unchanged();
            let mut intake = Intake::new(&*self.store);
            let ended = tokio::select! {
                ended = self.connection(&connect, &master, &mut intake) => Some(ended),
                _ = known.changed() => None,
            };
            let was_connected = self.connected.swap(false, Ordering::Relaxed);
            self.confirmed.send_replace(false);
            let Some(Err(trouble)) = ended else { continue };
            let reason = trouble.to_string();
            if intake.disagrees(&trouble) || matches!(trouble, Trouble::Behind { .. }) {
                if let Some(pause) = restarts.take_pause(&reason) {
                    // Consumers can read the present log meanwhile. Then the logs are compared again.
                    tokio::select! {
                        () = self.clock.sleep(pause) => {}
                        _ = known.changed() => {}
                    }
                    continue;
                }
                if prepare_resync().await && matches!(known.has_changed(), Ok(false)) {
                    self.begin_again(&master, &reason, restarts.record(&reason));
                }
            } else {
                let is_lost = was_connected && !matches!(trouble, Trouble::Log(_));
                if is_lost || told != Some((master.clone(), std::mem::discriminant(&trouble))) {
                    tracing::warn!(%master, "cannot replicate from the master, retrying: {reason}");
                }
            }
            told = Some((master, std::mem::discriminant(&trouble)));
            tokio::select! {
                biased;
                () = self.clock.sleep(RETRY_PAUSE) => {}
                () = self.master_started.notified() => {}
            }
        }
    }

    /// Ends the pause before the next attempt to connect.
    pub(crate) fn retry_now(&self) {
        self.master_started.notify_one();
    }

    fn begin_again(&self, master: &str, trouble: &str, is_news: bool) {
        match self.store.begin_again() {
            Ok(aside) if is_news => tracing::warn!(
                master,
                "the commit log differs from the master's ({trouble}); moved it to {} and started a full resync",
                aside.display()
            ),
            Ok(aside) => {
                tracing::debug!(master, aside = %aside.display(), "started another full resync: {trouble}");
            }
            Err(cause) => tracing::error!(
                master,
                "the commit log differs from the master's ({trouble}) and cannot be moved away: {cause}"
            ),
        }
    }

    async fn connection<S, C>(
        &self,
        connect: &impl Fn(String) -> C,
        master: &str,
        intake: &mut Intake,
    ) -> Result<Infallible, Trouble>
    where
        S: AsyncRead + AsyncWrite + Unpin,
        C: Future<Output = io::Result<S>>,
    {
        let mut stream = within(CONNECT_LIMIT, connect(master.to_owned())).await?;
        self.connections.fetch_add(1, Ordering::Relaxed);
        self.report(&mut stream, intake).await?;
        let mut silence = Duration::ZERO;
        loop {
            intake.buffer().reserve(READ_BYTES);
            tokio::select! {
                read = tokio::time::timeout(self.options.heartbeat, stream.read_buf(intake.buffer())) => {
                    if let Ok(read) = read {
                        silence = Duration::ZERO;
                        if !self.took(read?, master, intake)? {
                            continue;
                        }
                    } else {
                        silence += self.options.heartbeat;
                        if silence >= self.options.housekeeping {
                            return Err(Trouble::Silent(silence));
                        }
                    }
                    self.report(&mut stream, intake).await?;
                }
                () = self.is_behind.notified() => {
                    let behind = self.behind.lock().take();
                    // A late report must not discard messages that this slave has acknowledged.
                    if let Some((master, asked_at)) = behind
                        && asked_at == self.position()
                        && !intake.is_confirmed(&*self.store)
                    {
                        return Err(Trouble::Behind { master, here: asked_at.end });
                    }
                }
            }
        }
    }

    /// Takes in the bytes of one read; says whether they completed a frame or more.
    fn took(&self, bytes: usize, master: &str, intake: &mut Intake) -> Result<bool, Trouble> {
        if bytes == 0 {
            return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
        }
        let now_ms = self.clock.now_ms();
        self.meter.add(bytes, self.clock.interval_ms());
        self.last_read_ms.store(now_ms, Ordering::Relaxed);
        let frames = intake.take(&*self.store)?;
        if frames > 0 && !self.connected.swap(true, Ordering::Relaxed) {
            tracing::info!(%master, from = self.store.end(), "replicating from the master");
        }
        if !*self.confirmed.borrow() && intake.is_confirmed(&*self.store) {
            self.confirmed.send_replace(true);
        }
        Ok(frames > 0)
    }

    /// Reports to the master up to where its log is here.
    async fn report(&self, stream: &mut (impl AsyncWrite + Unpin), intake: &Intake) -> Result<(), Trouble> {
        let report = intake.reached(&*self.store).to_be_bytes();
        within(self.options.housekeeping, stream.write_all(&report)).await?;
        self.last_write_ms.store(self.clock.now_ms(), Ordering::Relaxed);
        Ok(())
    }
}

/// Connects to a master's replication port.
pub async fn dial(master: String) -> io::Result<TcpStream> {
    let stream = crate::dial::connect(master).await?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

#[cfg(test)]
mod tests {
    mod connection;

    use super::*;
    use crate::faults::Faults;
    use crate::ha::master::Transfer;
    use crate::store::{NewMessage, StoreOptions};

    /// A log of "records" of five bytes that begin with 1; anything else is no message.
    #[derive(Default)]
    struct Fives(Mutex<Vec<u8>>);

    impl Log for Fives {
        fn end(&self) -> i64 {
            self.0.lock().len() as i64
        }

        fn last(&self) -> Option<(i64, Bytes)> {
            let log = self.0.lock();
            let at = log.len().checked_sub(5)?;
            Some((at as i64, Bytes::copy_from_slice(&log[at..])))
        }

        fn append(&self, at: i64, bytes: &[u8]) -> Result<usize, ReplicaError> {
            let mut log = self.0.lock();
            assert_eq!(at, log.len() as i64, "only ever at the end");
            let mut taken = 0;
            for record in bytes.chunks(5) {
                if record[0] != 1 {
                    return Err(ReplicaError::NoMessage { at: at + taken as i64 });
                }
                if record.len() == 5 {
                    log.extend_from_slice(record);
                    taken += 5;
                }
            }
            Ok(taken)
        }
    }

    fn frame(at: i64, body: &[u8]) -> Vec<u8> {
        [&Header { physical_offset: at, body_bytes: body.len() }.encode()[..], body].concat()
    }

    /// However the bytes are cut into frames, and the frames into reads, the log is the master's.
    #[test]
    fn any_cut_gives_the_same_log() {
        let master: Vec<u8> = (0..200).flat_map(|number| [1, number, 0, 0, number]).collect();
        for seed in 0..200 {
            let mut random = fastrand::Rng::with_seed(seed);
            let mut sent = Vec::new();
            let mut at = 0;
            while at < master.len() {
                let to = (at + random.usize(0..40)).min(master.len());
                sent.extend(frame(at as i64, &master[at..to]));
                at = to;
            }
            let log = Fives::default();
            let mut intake = Intake::new(&log);
            let mut rest = &sent[..];
            while !rest.is_empty() {
                let (now, later) = rest.split_at(random.usize(1..=rest.len().min(60)));
                intake.buffer().extend_from_slice(now);
                intake.take(&log).unwrap();
                rest = later;
            }
            assert!(*log.0.lock() == master, "seed {seed}");
        }
    }

    /// An unexpected offset, another last message, or bytes that are no message show another log when they come at the
    /// beginning of a connection; later they only end the connection. Nothing but whole messages is ever appended.
    #[test]
    fn disagreement() {
        let (good, other) = ([1, 2, 3, 4, 5], [1, 2, 3, 4, 6]);
        let fresh = || {
            let log = Fives::default();
            log.append(0, &[good, good].concat()).unwrap();
            let intake = Intake::new(&log);
            (log, intake)
        };
        let feed = |bytes: &[u8]| {
            let (log, mut intake) = fresh();
            intake.buffer().extend_from_slice(bytes);
            let trouble = intake.take(&log).unwrap_err();
            (intake.disagrees(&trouble), log.end(), trouble)
        };
        let (disagrees, end, trouble) = feed(&frame(0, &[]));
        assert!(disagrees && end == 10 && matches!(trouble, Trouble::Elsewhere { master: 0, here: 5 }));
        let (disagrees, end, trouble) = feed(&frame(5, &other));
        assert!(disagrees && end == 10 && matches!(trouble, Trouble::Differs(5)), "{trouble}");
        let (disagrees, end, trouble) = feed(&[frame(5, &good[..4]), frame(9, &other[4..])].concat());
        assert!(disagrees && end == 10 && matches!(trouble, Trouble::Differs(9)), "{trouble}");
        let (disagrees, end, _) = feed(&[frame(5, &good), frame(10, &[7; 5])].concat());
        assert!(disagrees && end == 10);
        let (disagrees, end, _) = feed(&[frame(5, &good), frame(10, &good), frame(15, &[7; 5])].concat());
        assert!(!disagrees && end == 15);
        let (disagrees, _, trouble) = feed(&[0xff; 12]);
        assert!(!disagrees && matches!(trouble, Trouble::Frame(_)));
    }

    /// The last message is requested again, is not appended twice, and is reported only once it has arrived whole.
    #[test]
    fn the_last_message_again() {
        let (log, good) = (Fives::default(), [1, 2, 3, 4, 5]);
        assert_eq!(Intake::new(&log).reached(&log), 0);
        log.append(0, &[good, good].concat()).unwrap();
        let mut intake = Intake::new(&log);
        assert_eq!(intake.reached(&log), 5);
        for (sent, reached) in [
            (frame(5, &[]), 5),
            (frame(5, &good[..2]), 5),
            (frame(7, &[&good[2..], &good[..1]].concat()), 10),
            (frame(11, &good[1..]), 15),
        ] {
            intake.buffer().extend_from_slice(&sent);
            assert_eq!(intake.take(&log).unwrap(), 1);
            assert_eq!(intake.reached(&log), reached);
        }
        assert_eq!(log.end(), 15);
    }

    /// Comparing a slave's last message does not count as a copy: another message may share its first bytes.
    #[test]
    fn comparing_is_no_copy() {
        let log = Fives::default();
        log.append(0, &[1, 2, 3, 4, 5, 1, 2, 3, 4, 5]).unwrap();
        let mut intake = Intake::new(&log);
        let transfer = Transfer::starting_at(intake.reached(&log), false);
        for (at, byte) in (5..).zip([1, 2, 3, 4, 5]) {
            assert_eq!(transfer.proved(), 0, "at {at}");
            transfer.send(1);
            intake.buffer().extend_from_slice(&frame(at, &[byte]));
            intake.take(&log).unwrap();
            transfer.report(intake.reached(&log)).unwrap();
        }
        assert_eq!(transfer.proved(), 10);
    }

    /// However the master's log is cut into frames, and however often the connection ends, also within the BLANK at a
    /// file's end, the slave gets the same log and never reports more than was sent.
    #[test]
    fn cuts_within_the_end_of_a_file() {
        const FILE_BYTES: i64 = 4_096;
        let open = |dir: &std::path::Path| {
            let options = StoreOptions { commit_log_file_bytes: FILE_BYTES as u64, ..StoreOptions::at(dir) };
            MessageStore::open(options, Clock::starting_at(1_000), Faults::default()).unwrap()
        };
        let (here, there) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let (master, slave) = (open(here.path()), open(there.path()));
        while master.end() < 6 * FILE_BYTES {
            let message = NewMessage::plain("T", 0, "127.0.0.1:1".parse().unwrap(), &[b'x'; 1_000]);
            master.put(&message).unwrap();
        }
        let mut random = fastrand::Rng::with_seed(7);
        while slave.end() < master.end() {
            let mut intake = Intake::new(&*slave);
            let mut at = intake.reached(&*slave);
            for _ in 0..random.usize(1..40) {
                let Some(body) = master.log_slice(at, random.usize(1..200)) else { break };
                intake.buffer().extend_from_slice(&frame(at, &body));
                at += body.len() as i64;
                assert_eq!(intake.take(&*slave).unwrap(), 1);
                assert!(intake.reached(&*slave) <= at);
            }
        }
        for file in 0..=master.end() / FILE_BYTES {
            let of = |store: &MessageStore| store.log_slice(file * FILE_BYTES, usize::MAX);
            assert!(of(&master) == of(&slave), "file {file}");
        }
    }

    /// The log is copied again less and less often when that does not help.
    #[test]
    fn restarts_that_do_not_help() {
        let mut restarts = Restarts::default();
        let mut next = |reason| {
            let pause = restarts.take_pause(reason).unwrap_or_default();
            assert_eq!(restarts.take_pause(reason), None);
            (pause.as_secs(), restarts.record(reason))
        };
        assert_eq!([next("a"), next("a"), next("a")], [(0, true), (2, false), (4, false)]);
        assert_eq!([next("b"), next("a")], [(0, true), (0, true)]);
        assert_eq!((0..20).map(|_| next("a")).last(), Some((600, false)));
    }
}
