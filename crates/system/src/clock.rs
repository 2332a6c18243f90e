//! One source of wall time and of sleeping for everything a server decides by time.
//!
//! Wall time is the machine's clock plus a skew that a user may move forward and take back; it follows the machine's clock
//! when that is set or the machine was suspended. A user can also let it stand still or run faster ([`Clock::set_pace`]). In tests ([`Clock::starting_at`]) it is a given start time plus what tokio's
//! clock has measured since, plus the skew, so that paused tokio time and a clock moved by a user are one mechanism.
//! Intervals ([`Clock::sleep`]) use the monotonic clock plus all time that was made to pass: setting a clock back neither
//! shortens nor prolongs them. Elapsed time for latency figures ([`Clock::elapsed_ns`]) and the time by which silent peers are found
//! ([`Clock::liveness_ms`]) are monotonic and ignore the skew. No other module asks the operating system for the time.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use arc_swap::ArcSwapOption;
use parking_lot::Mutex;
use rmq_lite_text::document::shown;
use rmq_lite_text::{CodedText, coded};
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

/// Tells the time and sleeps; clones share one skew.
#[derive(Clone, Debug)]
pub struct Clock {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    started: Instant,
    started_ms: i64,
    /// Whether wall time is the machine's, not that of the start plus what has passed since.
    follows_machine: bool,
    skew_ms: AtomicI64,
    /// All time that was made to pass, also what was taken back since.
    travelled_ms: AtomicI64,
    /// Set while the time does not run as the machine's does; then the skew does not count.
    pace: ArcSwapOption<Pace>,
    /// Whether there is one, so that reading the time costs one load while there is none.
    is_paced: AtomicBool,
    /// The largest skew that a pace may reach; see [`Clock::set_limited_pace`].
    skew_limit_ms: AtomicI64,
    /// Sleepers watch this and look at their deadline again whenever the time moves.
    moved: watch::Sender<()>,
    /// Due time of each appointment, with a number that distinguishes those due at the same time.
    appointments: Mutex<BTreeSet<(i64, u64)>>,
    next_appointment: AtomicU64,
    /// Signals a waiting journey that an appointment was dropped.
    over: Notify,
}

/// Time that stands still or runs faster.
#[derive(Clone, Copy, Debug)]
struct Pace {
    /// What the machine showed when it began, milliseconds.
    began_ms: i64,
    /// What this clock showed then, milliseconds.
    shown_ms: i64,
    /// How many times faster than the machine's time; 0 is standing still.
    rate: f64,
}

impl Pace {
    fn at(&self, unskewed_ms: i64) -> i64 {
        self.shown_ms.saturating_add(((unskewed_ms - self.began_ms) as f64 * self.rate) as i64)
    }
}

/// The fastest pace.
pub const PACE_MAX: f64 = 100_000.0;

/// Appointments at whose exact time one journey stops. After them it takes coarse steps, which bounds its duration.
const EXACT_STOPS_MAX: usize = 20_000;
/// A coarse step is at least the journey's span divided by this.
const COARSE_STEPS: usize = 10_000;
/// Longest time between two looks at the wall clock while a sleeper waits for an appointment: the operating system does
/// not report that its clock was set or that the machine was suspended.
const NAP_MAX: Duration = Duration::from_secs(1);
/// How long a journey waits for one appointment to be finished before it continues: the task may be waiting for the
/// disk.
const APPOINTMENT_LIMIT: Duration = Duration::from_secs(1);

/// A time that never comes, for [`Clock::appoint`].
pub const NEVER_MS: i64 = i64::MAX;
/// Longest journey.
const JOURNEY_DAYS_MAX: i64 = 365;
/// The same in milliseconds.
pub const JOURNEY_MS_MAX: i64 = JOURNEY_DAYS_MAX * 24 * 3_600_000;

/// The latest time that a clock shows, 9000-01-01T00:00:00Z. Dates end with the year 9999, and delays need room.
#[doc(hidden)]
pub const TIME_MS_MAX: i64 = 221_845_392_000_000;

/// Refuses a skew that would put the clock past [`TIME_MS_MAX`]. A negative skew is allowed, and is restored as 0.
#[doc(hidden)]
pub fn check_skew_ms(skew_ms: i64) -> Result<(), CodedText> {
    if machine_ms().saturating_add(skew_ms) <= TIME_MS_MAX {
        return Ok(());
    }
    Err(coded!(
        "clock-too-far-ahead",
        "cannot advance the clock to {skew_ms} ms ahead: the latest supported time is 9000-01-01T00:00:00Z",
        skew_ms
    ))
}

/// Reads a span of time as a person types it, such as `90s`, `2h 30m` or `3d`; the error says what is allowed.
pub fn parse_span(text: &str) -> Result<Duration, String> {
    parse_duration(text).map_err(String::from)
}

/// As [`parse_span`], with a coded error.
#[doc(hidden)]
pub fn parse_duration(text: &str) -> Result<Duration, CodedText> {
    let days_are_24_hours = jiff::SpanRelativeTo::days_are_24_hours();
    let span = text.parse::<jiff::Span>().and_then(|span| span.to_duration(days_are_24_hours));
    let span = span.ok().and_then(|span| Duration::try_from(span).ok());
    let limit = Duration::from_hours(JOURNEY_DAYS_MAX as u64 * 24);
    span.filter(|span| *span >= Duration::from_millis(1) && *span <= limit).ok_or_else(|| {
        coded!(
            "duration-invalid",
            "invalid duration \"{text}\"; use 1ms to {max_days}d, such as 500ms, 90s, 2h 30m or 3d",
            text = shown(text),
            max_days = JOURNEY_DAYS_MAX
        )
    })
}

/// A time at which a task has work to do. The task holds it until that work is done and its next appointment, if any,
/// is made, because a journey waits until it is dropped.
#[derive(Debug)]
#[must_use = "the appointment ends when it is dropped"]
pub struct Appointment {
    clock: Clock,
    key: (i64, u64),
}

impl Appointment {
    /// Sleeps until its time has come; returns at once when it already has.
    pub async fn come(&self) {
        self.clock.wait_for_time(self.key.0).await;
    }

    /// Makes it due now.
    fn pull_forward(&mut self) {
        let mut appointments = self.clock.inner.appointments.lock();
        appointments.remove(&self.key);
        self.key.0 = i64::MIN;
        appointments.insert(self.key);
    }
}

impl Drop for Appointment {
    fn drop(&mut self) {
        self.clock.inner.appointments.lock().remove(&self.key);
        self.clock.inner.over.notify_waiters();
    }
}

/// Wakes a task that sleeps until its next item is due, because a new item may be due earlier.
///
/// From the ring until the task has looked, the task's [`Appointment`] is due now, so no journey passes an item that
/// the task has not seen yet.
#[derive(Debug, Default)]
pub struct Alarm {
    /// The appointment that the task sleeps for. This lock is taken before that of the clock's appointments.
    next: Mutex<Option<Appointment>>,
    /// Whether the alarm rang after the task began to look.
    rang: AtomicBool,
    ring: Notify,
}

impl Alarm {
    /// Makes the task look for due items again. Add the new item before calling this.
    pub fn ring(&self) {
        // Only the first call before the task looks takes the lock.
        if !self.rang.swap(true, Ordering::SeqCst)
            && let Some(next) = &mut *self.next.lock()
        {
            next.pull_forward();
        }
        self.ring.notify_one();
    }

    /// Returns the sleeper for the one task that this alarm wakes.
    pub fn sleeper<'a>(&'a self, clock: &'a Clock) -> Sleeper<'a> {
        Sleeper { alarm: self, clock }
    }
}

/// The sleep of a task between the times at which it has something to do.
#[derive(Debug)]
pub struct Sleeper<'a> {
    alarm: &'a Alarm,
    clock: &'a Clock,
}

impl Sleeper<'_> {
    /// Sleeps until the clock shows `at_ms` or the alarm rings. A journey that has woken the task waits until the task
    /// calls this again.
    pub async fn sleep_until(&mut self, at_ms: i64) {
        let next = self.clock.appoint(at_ms);
        let former = self.alarm.next.lock().replace(next);
        if self.alarm.rang.load(Ordering::SeqCst)
            && let Some(next) = &mut *self.alarm.next.lock()
        {
            next.pull_forward();
        }
        drop(former);
        // Resets the flag on drop, because the task also looks for work after dropping this future unfinished.
        let _looks = Looks(&self.alarm.rang);
        tokio::select! {
            () = self.clock.wait_for_time(at_ms) => {}
            () = self.alarm.ring.notified() => {}
        }
    }
}

/// Clears `Alarm::rang` when a sleep ends, because the task looks for due items then.
struct Looks<'a>(&'a AtomicBool);

impl Drop for Looks<'_> {
    fn drop(&mut self) {
        self.0.store(false, Ordering::SeqCst);
    }
}

impl Drop for Sleeper<'_> {
    fn drop(&mut self) {
        let last = self.alarm.next.lock().take();
        drop(last);
    }
}

#[doc(inline)]
pub use self::ClockAdvance as Journey;

/// A span of time that passes at once, with a stop at each [`Appointment`] on the way: work happens in the order in
/// which it is due, including work that earlier work creates.
#[derive(Debug)]
#[doc(hidden)] // exported as `Journey`
pub struct ClockAdvance {
    clock: Clock,
    /// How much time was made to pass in all when the journey ends.
    end_ms: i64,
    /// Appointments that were not finished within [`APPOINTMENT_LIMIT`].
    overdue: BTreeSet<(i64, u64)>,
    /// The shortest step after [`EXACT_STOPS_MAX`] appointments.
    coarse_step_ms: i64,
    kept: usize,
    stops: usize,
}

impl ClockAdvance {
    /// Returns the time of the next appointment on the way, if there is one. An overdue one counts as due now.
    pub fn next_ms(&self) -> Option<i64> {
        self.next().map(|(at_ms, _)| at_ms)
    }

    fn next(&self) -> Option<(i64, (i64, u64))> {
        let left_ms = self.end_ms - self.clock.travelled_ms();
        let is_coarse = self.kept >= EXACT_STOPS_MAX;
        // Steady traffic makes appointments that are due now for ever.
        if is_coarse && left_ms <= 0 {
            return None;
        }
        let next =
            self.clock.inner.appointments.lock().iter().copied().find(|key| !self.overdue.contains(key))?;
        let now_ms = self.clock.now_ms();
        let step_ms = next.0.saturating_sub(now_ms).max(0);
        let step_min_ms = if is_coarse { self.coarse_step_ms.min(left_ms) } else { 0 };
        (step_ms <= left_ms).then(|| (now_ms + step_ms.max(step_min_ms), next))
    }

    /// Returns how many appointments were not finished in the time that [`ClockAdvance::go_on`] waits.
    #[doc(hidden)]
    pub fn unfinished(&self) -> usize {
        self.overdue.len()
    }

    /// Lets time pass until the next appointment and waits until that is finished, at most for a second. Does nothing
    /// when there is none on the way.
    pub async fn go_on(&mut self) {
        let Some((at_ms, next)) = self.next() else { return };
        let step_ms = at_ms - self.clock.now_ms();
        // A fast clock can run past a coarse step by itself; the journey must still come to its end.
        let left_ms = self.end_ms - self.clock.travelled_ms();
        let step_ms = if self.kept >= EXACT_STOPS_MAX {
            step_ms.max(self.coarse_step_ms).min(left_ms)
        } else {
            step_ms
        };
        if step_ms > 0 {
            self.stops += 1;
            self.clock.travel(Duration::from_millis(step_ms.unsigned_abs()));
        }
        self.kept += 1;
        let inner = &self.clock.inner;
        let over = async {
            loop {
                let over = inner.over.notified();
                tokio::pin!(over);
                // From here on the end of an appointment is not missed.
                over.as_mut().enable();
                if !inner.appointments.lock().contains(&next) {
                    return;
                }
                over.await;
            }
        };
        if tokio::time::timeout(APPOINTMENT_LIMIT, over).await.is_err() {
            self.overdue.insert(next);
        }
    }

    /// Lets the rest of the time pass; returns at how many different times the journey stopped.
    pub fn end(self) -> usize {
        let left_ms = self.end_ms - self.clock.travelled_ms();
        self.clock.travel(Duration::from_millis(left_ms.max(0).unsigned_abs()));
        self.stops
    }
}

impl Inner {}

impl Default for Clock {
    fn default() -> Self {
        Self::new()
    }
}

impl Clock {
    /// Makes a clock that shows the machine's wall time, now and whenever it is asked.
    pub fn new() -> Self {
        Self::made(machine_ms(), true)
    }

    /// Makes a clock that shows `now_ms` (milliseconds since 1970) at this moment and from then on follows tokio's
    /// clock; for tests.
    pub fn starting_at(now_ms: i64) -> Self {
        Self::made(now_ms, false)
    }

    fn made(now_ms: i64, follows_machine: bool) -> Self {
        Self {
            inner: Arc::new(Inner {
                started: Instant::now(),
                started_ms: now_ms,
                follows_machine,
                skew_ms: AtomicI64::new(0),
                travelled_ms: AtomicI64::new(0),
                pace: ArcSwapOption::empty(),
                is_paced: AtomicBool::new(false),
                skew_limit_ms: AtomicI64::new(i64::MAX),
                moved: watch::Sender::new(()),
                appointments: Mutex::default(),
                next_appointment: AtomicU64::new(0),
                over: Notify::new(),
            }),
        }
    }

    /// Returns the wall time in milliseconds since 1970, skew included.
    pub fn now_ms(&self) -> i64 {
        let unskewed_ms = self.unskewed_ms();
        let now_ms = match self.pace() {
            Some(pace) => {
                let limit_ms = self.inner.skew_limit_ms.load(Ordering::Relaxed);
                pace.at(unskewed_ms).min(unskewed_ms.saturating_add(limit_ms))
            }
            None => unskewed_ms.saturating_add(self.inner.skew_ms.load(Ordering::Relaxed)),
        };
        now_ms.min(TIME_MS_MAX)
    }

    #[inline]
    fn pace(&self) -> Option<Pace> {
        if !self.inner.is_paced.load(Ordering::Acquire) {
            return None;
        }
        self.inner.pace.load().as_deref().copied()
    }

    /// Returns how many times faster than the machine's time this one runs; 0 when it stands still.
    pub fn rate(&self) -> f64 {
        self.pace().map_or(1.0, |pace| pace.rate)
    }

    /// Lets the time run `rate` times as fast as the machine's from now on: 0 lets it stand still, 1 is usual, the most is
    /// [`PACE_MAX`]. Intervals keep their length.
    pub fn set_pace(&self, rate: f64) {
        self.set_limited_pace(rate, i64::MAX);
    }

    /// Like [`Clock::set_pace`], but a clock that is `skew_limit_ms` ahead runs no faster than the machine's until
    /// [`Clock::raise_skew_limit`] is called. This keeps the clock behind the skew that is saved for a restart.
    #[doc(hidden)]
    pub fn set_limited_pace(&self, rate: f64, skew_limit_ms: i64) {
        let (began_ms, shown_ms) = (self.unskewed_ms(), self.now_ms());
        if matches!(rate, 1.0) {
            self.inner.skew_ms.store(shown_ms - began_ms, Ordering::Relaxed);
            self.inner.is_paced.store(false, Ordering::Release);
            self.inner.pace.store(None);
        } else {
            self.inner.pace.store(Some(Arc::new(Pace { began_ms, shown_ms, rate })));
            self.inner.is_paced.store(true, Ordering::Release);
        }
        self.inner.skew_limit_ms.store(skew_limit_ms, Ordering::Relaxed);
        self.inner.moved.send_replace(());
    }

    /// Lets a fast clock run on until it is `skew_limit_ms` ahead.
    #[doc(hidden)]
    pub fn raise_skew_limit(&self, skew_limit_ms: i64) {
        self.inner.skew_limit_ms.fetch_max(skew_limit_ms, Ordering::Relaxed);
        self.inner.moved.send_replace(());
    }

    /// Returns the skew that the clock would have without its limit.
    #[doc(hidden)]
    pub fn unlimited_skew_ms(&self) -> i64 {
        let unskewed_ms = self.unskewed_ms();
        self.pace().map_or_else(|| self.skew_ms(), |pace| pace.at(unskewed_ms) - unskewed_ms)
    }

    /// Makes the clock be ahead of the machine's by `skew_ms`, as it was before, and run as usual. No interval becomes longer
    /// or shorter.
    pub fn return_to(&self, skew_ms: i64) {
        self.inner.skew_ms.store(skew_ms.clamp(-TIME_MS_MAX, TIME_MS_MAX), Ordering::Relaxed);
        self.inner.is_paced.store(false, Ordering::Release);
        self.inner.pace.store(None);
        self.inner.moved.send_replace(());
    }

    /// Returns the wall time without the skew, in milliseconds since 1970, as other machines' clocks show it.
    pub fn unskewed_ms(&self) -> i64 {
        if self.inner.follows_machine { machine_ms() } else { self.liveness_ms() }
    }

    /// Returns nanoseconds since this clock was made: monotonic, without the skew, for measuring.
    pub fn elapsed_ns(&self) -> u64 {
        self.inner.started.elapsed().as_nanos() as u64
    }

    /// Returns milliseconds of a monotonic clock that moves in steps of up to 10 ms. Reading it costs a fraction of
    /// what the exact clocks cost, so every message can be timed with it to find slow ones.
    #[inline]
    pub fn tick_ms(&self) -> u64 {
        let coarse = if self.inner.follows_machine { crate::os::coarse_ms() } else { None };
        coarse.unwrap_or_else(|| self.inner.started.elapsed().as_millis() as u64)
    }

    /// Returns the time by which the silence of peers is measured, in milliseconds: the wall time of the start plus
    /// what the monotonic clock has measured since. Neither moving this clock nor setting the machine's makes a peer
    /// look silent.
    pub fn liveness_ms(&self) -> i64 {
        self.inner.started_ms + self.inner.started.elapsed().as_millis() as i64
    }

    /// Returns the wall time without the skew at which [`Clock::liveness_ms`] was `at_ms`, for showing it to a person.
    pub fn unskewed_ms_of_liveness(&self, at_ms: i64) -> i64 {
        self.unskewed_ms() - (self.liveness_ms() - at_ms)
    }

    /// Lets `span` pass at once: every sleeper whose deadline it reaches wakes now, in no particular order.
    pub fn travel(&self, span: Duration) {
        let span_ms = span.as_millis().min(TIME_MS_MAX as u128) as i64;
        self.inner.travelled_ms.fetch_add(span_ms, Ordering::Relaxed);
        match self.pace() {
            Some(pace) => {
                self.inner.pace.store(Some(Arc::new(Pace { shown_ms: pace.shown_ms + span_ms, ..pace })));
            }
            None => _ = self.inner.skew_ms.fetch_add(span_ms, Ordering::Relaxed),
        }
        self.inner.moved.send_replace(());
    }

    /// Begins a journey through `span`.
    pub fn journey(&self, span: Duration) -> ClockAdvance {
        let span_ms = span.as_millis().min(TIME_MS_MAX as u128) as i64;
        let (end_ms, coarse_step_ms) = (self.travelled_ms() + span_ms, span_ms / COARSE_STEPS as i64 + 1);
        ClockAdvance {
            clock: self.clone(),
            end_ms,
            overdue: BTreeSet::new(),
            coarse_step_ms,
            kept: 0,
            stops: 0,
        }
    }

    /// Lets `span` pass at once and runs what is due on the way in order, without waiting for answers of clients.
    pub async fn travel_in_order(&self, span: Duration) {
        let mut journey = self.journey(span);
        while journey.next_ms().is_some() {
            journey.go_on().await;
        }
        journey.end();
    }

    /// Returns how far this clock is ahead of the machine's, in milliseconds.
    pub fn skew_ms(&self) -> i64 {
        match self.pace() {
            Some(_) => self.now_ms() - self.unskewed_ms(),
            None => self.inner.skew_ms.load(Ordering::Relaxed),
        }
    }

    /// Returns how much time was made to pass, milliseconds.
    #[doc(hidden)]
    pub fn travelled_ms(&self) -> i64 {
        self.inner.travelled_ms.load(Ordering::Relaxed)
    }

    /// Returns the time by which [`Clock::sleep`] measures intervals. It never stands still or goes back.
    #[doc(hidden)]
    pub fn interval_ms(&self) -> i64 {
        self.liveness_ms() + self.travelled_ms()
    }

    /// Makes an appointment for the time `at_ms`. For work that is due at a certain time, at which a journey stops.
    pub fn appoint(&self, at_ms: i64) -> Appointment {
        let key = (at_ms, self.inner.next_appointment.fetch_add(1, Ordering::Relaxed));
        self.inner.appointments.lock().insert(key);
        Appointment { clock: self.clone(), key }
    }

    /// Returns a function that counts the unfinished appointments among those that exist and are due now.
    #[doc(hidden)]
    pub fn due_appointments(&self) -> impl Fn() -> usize + use<> {
        let (inner, now_ms) = (self.inner.clone(), self.now_ms());
        let first_new = inner.next_appointment.load(Ordering::Relaxed);
        move || {
            inner.appointments.lock().range(..=(now_ms, u64::MAX)).filter(|(_, id)| *id < first_new).count()
        }
    }

    /// Sleeps for `span` of this clock's time, so that [`Clock::travel`] shortens it. For intervals and time-outs: a
    /// journey does not stop there.
    pub async fn sleep(&self, span: Duration) {
        let at_ms = self.interval_ms().saturating_add(span.as_millis() as i64);
        let left = |clock: &Self| Duration::from_millis((at_ms - clock.interval_ms()).max(0) as u64);
        self.wait(left, Duration::MAX).await;
    }

    /// Sleeps until the clock shows `at_ms`.
    async fn wait_for_time(&self, at_ms: i64) {
        if at_ms == NEVER_MS {
            return std::future::pending().await;
        }
        let nap_max = if self.inner.follows_machine { NAP_MAX } else { Duration::MAX };
        self.wait(|clock| clock.until(at_ms), nap_max).await;
    }

    /// Returns how much of the machine's time passes until the clock shows `at_ms`.
    fn until(&self, at_ms: i64) -> Duration {
        let left_ms = at_ms.saturating_sub(self.now_ms()).max(0);
        match self.rate() {
            1.0 => Duration::from_millis(left_ms as u64),
            _ if left_ms == 0 => Duration::ZERO,
            0.0 => Duration::MAX,
            rate => Duration::from_millis((left_ms as f64 / rate).ceil() as u64),
        }
    }

    /// Sleeps while something is `left`; asks again whenever the time was moved.
    async fn wait(&self, left: impl Fn(&Self) -> Duration, nap_max: Duration) {
        let mut moved = self.inner.moved.subscribe();
        loop {
            let left = left(self);
            if left.is_zero() {
                return;
            }
            tokio::select! {
                () = tokio::time::sleep(left.min(nap_max)) => {}
                _ = moved.changed() => {}
            }
        }
    }
}

fn machine_ms() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as i64
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Two hours pass without waiting: the sleeper wakes because the skew moved, not because time did.
    #[tokio::test(start_paused = true)]
    async fn travel_wakes_sleepers() {
        let clock = Clock::starting_at(1_000);
        let sleeper = clock.clone();
        let slept = tokio::spawn(async move { sleeper.sleep(Duration::from_secs(7200)).await });
        tokio::task::yield_now().await;
        clock.travel(Duration::from_secs(7200));
        slept.await.unwrap();
        assert_eq!(clock.now_ms(), 7_201_000);
    }

    /// On a journey work happens in the order in which it is due, also work that other work creates; a plain interval
    /// causes no stop.
    #[tokio::test]
    async fn a_journey_keeps_appointments_in_order() {
        let (clock, happened) = (Clock::starting_at(0), Arc::new(Mutex::new(Vec::new())));
        let mut tasks = Vec::new();
        for first_ms in [3_600_000, 1_000_000, 2_000_000] {
            let (clock, happened) = (clock.clone(), happened.clone());
            tasks.push(tokio::spawn(async move {
                let mut appointment = clock.appoint(first_ms);
                appointment.come().await;
                happened.lock().push(first_ms);
                // The task needs a while until it makes its next appointment.
                tokio::time::sleep(Duration::from_millis(5)).await;
                appointment = clock.appoint(first_ms + 500_000);
                appointment.come().await;
                happened.lock().push(first_ms + 500_000);
            }));
        }
        let interval = clock.clone();
        tasks.push(tokio::spawn(async move { interval.sleep(Duration::from_secs(1)).await }));
        while clock.inner.appointments.lock().len() < 3 {
            tokio::task::yield_now().await;
        }
        clock.travel_in_order(Duration::from_secs(7200)).await;
        for task in tasks {
            task.await.unwrap();
        }
        let due = [1_000_000, 1_500_000, 2_000_000, 2_500_000, 3_600_000, 4_100_000];
        assert_eq!(*happened.lock(), due);
        assert_eq!(clock.skew_ms(), 7_200_000);
    }

    /// An item for which a task was woken counts at once: a journey that begins before the task has looked still stops
    /// for it.
    #[tokio::test]
    async fn a_journey_waits_for_a_task_that_was_woken() {
        let (clock, alarm) = (Clock::starting_at(0), Arc::new(Alarm::default()));
        let (due, done) = (Arc::new(Mutex::new(BTreeSet::new())), Arc::new(Mutex::new(Vec::new())));
        let (tasks_clock, tasks_alarm, tasks_due, tasks_done) =
            (clock.clone(), alarm.clone(), due.clone(), done.clone());
        let task = tokio::spawn(async move {
            let mut sleeper = tasks_alarm.sleeper(&tasks_clock);
            loop {
                let next: Option<i64> = tasks_due.lock().first().copied();
                if let Some(next) = next.filter(|next| *next <= tasks_clock.now_ms()) {
                    tasks_due.lock().remove(&next);
                    tasks_done.lock().push((next, tasks_clock.now_ms() < next + 100_000));
                    continue;
                }
                sleeper.sleep_until(next.unwrap_or(NEVER_MS)).await;
            }
        });
        tokio::task::yield_now().await;
        for at_ms in [2_000_000, 1_000_000] {
            due.lock().insert(at_ms);
            alarm.ring();
        }
        clock.travel_in_order(Duration::from_secs(7200)).await;
        assert_eq!(*done.lock(), [(1_000_000, true), (2_000_000, true)]);
        task.abort();
        assert!(task.await.unwrap_err().is_cancelled());
        assert!(clock.inner.appointments.lock().is_empty(), "a task that ended is not waited for");
    }

    /// Spans are read as people write them; empty, zero, negative ones and more than a year are refused.
    #[test]
    fn spans() {
        for (text, seconds) in
            [("90s", 90), ("2h 30m", 9_000), ("2h30m", 9_000), ("3d", 259_200), ("365d", 31_536_000)]
        {
            assert_eq!(parse_span(text), Ok(Duration::from_secs(seconds)), "{text}");
        }
        assert_eq!(parse_span("500ms"), Ok(Duration::from_millis(500)));
        for text in ["", "2", "h", "-1h", "0s", "366d", "1y", "999999999999999999999h", "2 h and a bit"] {
            assert!(parse_span(text).unwrap_err().contains("use 1ms to 365d"), "{text}");
        }
    }

    /// A server's clock shows what the machine's shows, however much tokio's clock is ahead of it; intervals and silence
    /// go by tokio's.
    #[tokio::test(start_paused = true)]
    async fn follows_the_machine() {
        let clock = Clock::new();
        let (wall_ms, liveness_ms) = (machine_ms(), clock.liveness_ms());
        clock.sleep(Duration::from_secs(86_400)).await;
        assert_eq!(clock.liveness_ms() - liveness_ms, 86_400_000);
        assert!(
            (wall_ms..wall_ms + 3_600_000).contains(&clock.now_ms()),
            "{} after {wall_ms}",
            clock.now_ms()
        );
        clock.travel(Duration::from_secs(7_200));
        assert!((wall_ms..wall_ms + 3_600_000).contains(&clock.unskewed_ms()));
        assert!(clock.now_ms() >= wall_ms + 7_200_000);
        let shown_ms = clock.unskewed_ms_of_liveness(clock.liveness_ms() - 86_400_000);
        assert!(
            (wall_ms - 86_400_000..wall_ms - 82_800_000).contains(&shown_ms),
            "{shown_ms} after {wall_ms}"
        );
    }

    /// Time that stands still goes on when it is let to, faster if wanted; taken back, it makes nobody wait longer for an
    /// interval.
    #[tokio::test(start_paused = true)]
    async fn pace() {
        let clock = Clock::starting_at(1_000);
        clock.set_pace(0.0);
        tokio::time::advance(Duration::from_secs(5)).await;
        assert_eq!((clock.now_ms(), clock.skew_ms()), (1_000, -5_000));
        clock.travel(Duration::from_secs(2));
        assert_eq!(clock.now_ms(), 3_000);
        let sleeper = clock.clone();
        let due = tokio::spawn(async move { sleeper.appoint(63_000).come().await });
        tokio::task::yield_now().await;
        clock.set_pace(60.0);
        let began = Instant::now();
        due.await.unwrap();
        assert_eq!((began.elapsed(), clock.now_ms()), (Duration::from_secs(1), 63_000));
        clock.set_pace(1.0);
        tokio::time::advance(Duration::from_secs(1)).await;
        assert_eq!(clock.now_ms(), 64_000);
        let sleeper = clock.clone();
        let interval = tokio::spawn(async move { sleeper.sleep(Duration::from_secs(10)).await });
        tokio::task::yield_now().await;
        clock.return_to(0);
        assert_eq!((clock.now_ms(), clock.skew_ms()), (8_000, 0));
        let began = Instant::now();
        interval.await.unwrap();
        assert_eq!(began.elapsed(), Duration::from_secs(10));
    }

    /// A fast clock stays behind its skew limit, catches up when the limit is raised, and stops at the latest time.
    #[tokio::test(start_paused = true)]
    async fn fast_clock_respects_its_limits() {
        let clock = Clock::starting_at(0);
        clock.set_limited_pace(100.0, 5_000);
        tokio::time::advance(Duration::from_secs(1)).await;
        assert_eq!((clock.now_ms(), clock.unlimited_skew_ms()), (6_000, 99_000));
        clock.raise_skew_limit(1_000_000);
        assert_eq!(clock.now_ms(), 100_000);
        clock.set_pace(PACE_MAX);
        tokio::time::advance(Duration::from_hours(24 * 30)).await;
        assert_eq!(clock.now_ms(), TIME_MS_MAX);
        let latest = jiff::Timestamp::from_millisecond(TIME_MS_MAX).unwrap();
        assert_eq!(latest.to_string(), "9000-01-01T00:00:00Z");
    }

    /// Paused tokio time moves the wall time too, so simulated tests see one clock.
    #[tokio::test(start_paused = true)]
    async fn follows_tokio_time() {
        let clock = Clock::starting_at(5);
        tokio::time::advance(Duration::from_millis(37)).await;
        assert_eq!(clock.now_ms(), 42);
    }
}
