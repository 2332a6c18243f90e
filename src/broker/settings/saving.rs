//! Decides when the configuration files are written: soon after a change, promptly if a request waits for it, and again
//! while it fails.
//!
//! Each [`Saving`] has one thread that writes; changes that come while it writes are written together next, after a
//! short wait if several clients are busy. What could not be written stays in memory and is tried again; every
//! request that needs the file gets the reason meanwhile. Nothing here knows what the files hold.

use std::collections::BTreeMap;
use std::future::Future;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use tokio::sync::watch;

use crate::broker::Broker;
use crate::broker::refusal::not_saved;
use crate::clock::Clock;
use crate::raft::Member;
use crate::remoting::{CodedOutcome, Outcome};
use crate::wire::command::Reply;
use rmq_lite_text::{CodedText, coded};

/// Longest time that a change stays unwritten if no request waits for it.
const SOON: Duration = Duration::from_millis(500);
/// Longest time that a write waits for further requests.
const GATHERING_MAX: Duration = Duration::from_millis(20);
/// Longest time that it waits for the next one, so that clients who pause between requests delay nobody much.
const GAP_MAX: Duration = Duration::from_millis(1);

/// Files that lack a change because they could not be written, with the reason.
pub type Unsaved = BTreeMap<&'static str, String>;

/// Schedules the writes of some of a broker's configuration files.
#[derive(Clone)]
pub struct Saving {
    shared: Arc<Shared>,
    member: Option<Arc<Member>>,
    /// Whether requests do not wait for writes.
    is_deferred: bool,
}

struct Shared {
    state: Mutex<State>,
    wake: Condvar,
    last: watch::Sender<Round>,
}

/// Result of the last write.
#[derive(Default)]
struct Round {
    /// Number of the latest request that it served.
    served: u64,
    unsaved: Unsaved,
}

impl Round {
    fn check(&self, files: &[&str]) -> Result<(), String> {
        files.iter().find_map(|file| self.unsaved.get(file)).map_or(Ok(()), |why| Err(why.clone()))
    }
}

#[derive(Default)]
struct State {
    soon: bool,
    /// Number of the latest request that waits for a write.
    asked: u64,
    /// Whether a request is about to wait for a write.
    is_hurried: bool,
    stopped: bool,
}

impl State {
    /// Says whether the next write is needed at once, after the requests up to `done` were served.
    fn is_urgent(&self, done: u64) -> bool {
        self.asked != done || self.is_hurried || self.stopped
    }
}

/// Holds a write back for the next requests of the clients that the last write served. Otherwise they just miss it, and
/// busy clients split into two groups that wait for each other's writes.
#[derive(Default)]
struct Gathering {
    /// Number of the last request that is expected.
    expected: u64,
    until: Duration,
}

impl Gathering {
    /// Expects one more request for each that the last write `served`, for no longer than that write took. `latest` is the
    /// number of the latest request at its end.
    fn after(write: Range<Duration>, served: u64, latest: u64) -> Self {
        Self {
            expected: latest + served,
            until: write.end + write.end.saturating_sub(write.start).min(GATHERING_MAX),
        }
    }

    /// Returns how long to wait for the request after `latest`; `None` if the write should begin.
    fn timeout(&self, latest: u64, now: Duration) -> Option<Duration> {
        (latest < self.expected && now < self.until).then(|| self.until.saturating_sub(now).min(GAP_MAX))
    }
}

impl Saving {
    /// Makes the schedule of a broker, which may be this `member` of a Raft group.
    pub fn new(member: Option<Arc<Member>>) -> Self {
        let shared = Shared { state: Mutex::default(), wake: Condvar::new(), last: watch::Sender::default() };
        Self { shared: Arc::new(shared), member, is_deferred: false }
    }

    /// Lets [`Saving::now`] only schedule a write, if `is_deferred`: no later process reads the files of a temporary store.
    pub(crate) fn deferred(self, is_deferred: bool) -> Self {
        Self { is_deferred, ..self }
    }

    /// Asks for a write within half a second.
    pub fn soon(&self) {
        let mut state = self.shared.state.lock();
        if !state.soon {
            state.soon = true;
            self.shared.wake.notify_one();
        }
    }

    /// Starts a prompt write for a request that may call [`Saving::now`] later. Only that call counts for [`Gathering`].
    pub(crate) fn hurry(&self) {
        // On a full disk, each rejected send would otherwise cause another failing write.
        let has_failed = || !self.shared.last.borrow().unsaved.is_empty();
        if self.is_deferred || has_failed() {
            return;
        }
        if !std::mem::replace(&mut self.shared.state.lock().is_hurried, true) {
            self.shared.wake.notify_one();
        }
    }

    /// Fails with the reason while one of these files lacks a change that could not be written.
    pub fn check(&self, files: &[&str]) -> Result<(), String> {
        self.shared.last.borrow().check(files)
    }

    /// Asks for a prompt write. The returned future resolves after the attempt, and fails with the reason if one of
    /// these files could not be written. It also fails after [`Saving::stop`]. In a Raft group a change
    /// counts as saved only when a majority has it, too.
    pub fn now(
        &self,
        files: &'static [&'static str],
    ) -> impl Future<Output = Result<(), String>> + Send + 'static + use<> {
        let saved = self.flush(files);
        async { saved.await.map_err(String::from) }
    }

    /// As [`Saving::now`], with a coded error.
    pub(crate) fn flush(
        &self,
        files: &'static [&'static str],
    ) -> impl Future<Output = Result<(), CodedText>> + Send + 'static + use<> {
        let mut state = self.shared.state.lock();
        let was_scheduled = self.is_deferred && std::mem::replace(&mut state.soon, true);
        state.asked += u64::from(!self.is_deferred);
        let (asked, is_too_late) = (state.asked, state.stopped);
        if !was_scheduled {
            self.shared.wake.notify_one();
        }
        let mut last = self.shared.last.subscribe();
        let committed = self.member.as_ref().map(|member| member.committed());
        async move {
            if let Some(committed) = committed {
                committed.await.map_err(|_| {
                    coded!("change-not-confirmed", "a majority of the Raft group did not confirm the change, so the group may still commit it or discard it")
                })?;
            }
            let round = last.wait_for(|round| is_too_late || round.served >= asked).await;
            round.ok().filter(|_| !is_too_late).map_or_else(
                || Err(coded!("broker-ended", "the broker has stopped")),
                |round| round.check(files).map_err(CodedText::of_error),
            )
        }
    }

    /// Makes [`Saving::run`] return after a last write.
    pub fn stop(&self) {
        self.shared.state.lock().stopped = true;
        self.shared.wake.notify_one();
    }

    /// Calls `save` whenever a write is asked for, and every half a second while something is unsaved, until stopped;
    /// its argument is true for the last call. Blocks; for a thread of its own.
    pub fn run(&self, save: impl Fn(bool) -> Unsaved) {
        let (mut done, mut gathering, clock) = (0, Gathering::default(), Clock::new());
        let now = || Duration::from_nanos(clock.elapsed_ns());
        loop {
            let mut state = self.shared.state.lock();
            while !state.soon && !state.is_urgent(done) {
                self.shared.wake.wait(&mut state);
            }
            self.shared.wake.wait_while_for(&mut state, |state| !state.is_urgent(done), SOON);
            while let Some(timeout) = gathering.timeout(state.asked, now()) {
                let latest = state.asked;
                let is_unchanged = |state: &mut State| state.asked == latest && !state.stopped;
                self.shared.wake.wait_while_for(&mut state, is_unchanged, timeout);
                if state.asked == latest {
                    break;
                }
            }
            let (asked, stopped) = (state.asked, state.stopped);
            (state.soon, state.is_hurried) = (false, false);
            drop(state);
            let began = now();
            let unsaved = save(stopped);
            gathering = Gathering::after(began..now(), asked - done, self.shared.state.lock().asked);
            done = asked;
            report(&self.shared.last.borrow().unsaved, &unsaved, stopped);
            self.shared.state.lock().soon |= !unsaved.is_empty();
            self.shared.last.send_replace(Round { served: asked, unsaved });
            if stopped {
                return;
            }
        }
    }
}

impl Broker {
    /// Answers once these files have every change so far, or refuses with the reason why one has not.
    pub(in crate::broker) fn answer_when_saved(
        &self,
        files: &'static [&'static str],
        reply: Reply,
    ) -> Outcome {
        self.reply_when_saved(files, reply).into()
    }

    /// As [`Broker::answer_when_saved`], with a coded refusal.
    pub(in crate::broker) fn reply_when_saved(
        &self,
        files: &'static [&'static str],
        reply: Reply,
    ) -> CodedOutcome {
        let saved = self.saving.flush(files);
        CodedOutcome::later(async move { saved.await.map(|()| reply).map_err(not_saved) })
    }
}

/// Logs once that a file cannot be written, once that it can be again, and at the end what is lost.
fn report(before: &Unsaved, now: &Unsaved, ends: bool) {
    for (file, why) in now {
        if ends {
            tracing::error!(file, "unsaved changes were lost: {why}");
        } else if !before.contains_key(file) {
            tracing::error!(file, "cannot save changes; will retry: {why}");
        }
    }
    for file in before.keys().filter(|file| !now.contains_key(*file)) {
        tracing::info!(file, "changes are being saved again");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Starts a thread that fails to write the files in the returned table, and returns the [`Saving`] that it serves.
    fn start() -> (Saving, Arc<Mutex<Unsaved>>, std::thread::JoinHandle<()>) {
        let (saving, broken) = (Saving::new(None), Arc::new(Mutex::new(Unsaved::new())));
        let (writer, table) = (saving.clone(), broken.clone());
        let thread = std::thread::spawn(move || writer.run(|_| table.lock().clone()));
        (saving, broken, thread)
    }

    #[test]
    fn a_write_waits_only_for_the_clients_of_the_last_one() {
        let ms = Duration::from_millis;
        let alone = Gathering::after(ms(0)..ms(8), 1, 1);
        assert_eq!(alone.timeout(2, ms(9)), None, "a single client has returned");
        // Three requests were served, and two more came meanwhile.
        let busy = Gathering::after(ms(0)..ms(8), 3, 5);
        assert_eq!([5, 7, 8].map(|latest| busy.timeout(latest, ms(9))), [Some(GAP_MAX), Some(GAP_MAX), None]);
        assert_eq!(busy.timeout(7, ms(16)), None, "the last write took no longer");
        let slow_disk = Gathering::after(ms(0)..ms(5_000), 3, 5);
        assert_eq!(slow_disk.timeout(7, ms(5_000) + GATHERING_MAX), None);
    }

    /// A request that waits is served, and the last change is written even if the stop follows right after it.
    #[tokio::test]
    async fn writes_when_asked_and_at_the_end() {
        let (saving, broken, thread) = start();
        saving.now(&["a"]).await.unwrap();
        broken.lock().insert("a", "full".to_owned());
        saving.soon();
        saving.stop();
        thread.join().unwrap();
        assert_eq!(saving.check(&["a"]), Err("full".to_owned()), "there was a write after the first");
    }

    #[tokio::test]
    async fn a_hurried_write_needs_no_request_and_serves_no_later_one() {
        let (saving, broken, thread) = start();
        let mut rounds = saving.shared.last.subscribe();
        saving.hurry();
        rounds.changed().await.unwrap();
        assert!(!saving.shared.state.lock().is_urgent(0));
        broken.lock().insert("a", "full".to_owned());
        assert_eq!(saving.now(&["a"]).await, Err("full".to_owned()));
        saving.hurry();
        assert!(!saving.shared.state.lock().is_urgent(1), "a failed write keeps its retry interval");
        saving.stop();
        thread.join().unwrap();
    }

    #[test]
    fn deferred_writes_are_not_hurried() {
        let saving = Saving::new(None).deferred(true);
        saving.hurry();
        assert!(!saving.shared.state.lock().is_urgent(0));
    }

    /// A request that waits for a file that cannot be written gets the reason, and one for another file does not. The
    /// write is repeated without a request until it works.
    #[tokio::test]
    async fn tries_again_until_it_works() {
        let (saving, broken, thread) = start();
        broken.lock().insert("a", "full".to_owned());
        assert_eq!(saving.now(&["b", "a"]).await, Err("full".to_owned()));
        assert_eq!(saving.now(&["b"]).await, Ok(()));
        assert_eq!((saving.check(&["a"]), saving.check(&["b"])), (Err("full".to_owned()), Ok(())));
        broken.lock().clear();
        saving.shared.last.subscribe().wait_for(|round| round.unsaved.is_empty()).await.unwrap();
        assert_eq!(saving.check(&["a"]), Ok(()));
        saving.stop();
        thread.join().unwrap();
    }

    #[test]
    fn a_wait_after_the_stop_fails_at_once() {
        use futures_util::FutureExt as _;
        for is_deferred in [false, true] {
            let saving = Saving::new(None).deferred(is_deferred);
            saving.stop();
            saving.run(|_| Unsaved::new());
            assert_eq!(saving.now(&[]).now_or_never(), Some(Err("the broker has stopped".to_owned())));
        }
    }
}
