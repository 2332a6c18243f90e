//! Timers: messages that each name their own time of delivery, to the millisecond.
//!
//! Flows in: messages with property `TIMER_DELAY_SEC`, `TIMER_DELAY_MS` or `TIMER_DELIVER_MS`, which [`redirect`] moves
//! to the one queue of the timer topic, and those that an Apache broker left there. Flows out: when a message is due, a
//! copy in its own topic and queue, with the stored properties and the times at which it was stored and delivered; or
//! nothing, if a message with `TIMER_DEL_UNIQKEY` for the same slot has cancelled it.
//!
//! The order of times is in memory, sixteen bytes a timer: one task reads the topic to its end, keeps the waiting
//! timers in a heap, and sleeps until the first is due. After a start it reads the topic again from the first message
//! that may still wait; the checkpoint says which of those are delivered (see [`crate::store::timer`]). It is written
//! soon after a delivery, not with it: after a crash the deliveries in between are repeated, and nothing is lost. At a
//! clean stop the waiting timers are also written as Apache's wheel and log, from which an Apache broker can continue.
//!
//! Mirrors `TimerMessageStore` and `HookUtils.transformTimerMessage`. Unlike there, a time is not rounded to a slot,
//! far timers are not stored again every two days, and no slot can be full.

mod own;
mod queries;
pub(crate) mod recall;
mod waiting;

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::{Mutex, MutexGuard};
use serde::Serialize;

use super::due::{self, Step};
use super::schedule;
use super::schedule::destination;
use crate::broker::TIMERS_FILE;
use crate::broker::inner::InnerMessage;
use crate::broker::name::{TIMER_TOPIC, TRANS_HALF_TOPIC};
use crate::broker::refusal::illegal;
use crate::broker::{Broker, fit};
use crate::clock::Alarm;
use crate::collect::CollectTree as _;
use crate::config::keys::BrokerKeys;
use crate::os::FileExt as _;
use crate::remoting::{CodedRefusal, Refusal};
use crate::store::timer::{TimerCheckpoint, TimerFiles, TimerProgress, WaitingTimer};
use crate::store::{Arrival, MessageStore, NewMessage, QueueBounds, QueueOffset, ReadLimits};
use crate::wire::body::data_version::DataVersion;
use crate::wire::code::response;
use crate::wire::fastjson;
use crate::wire::fields::shorten;
use crate::wire::message::property_name::{
    TIMER_DEL_UNIQKEY, TIMER_DELAY_MS, TIMER_DELAY_SEC, TIMER_DELIVER_MS, TIMER_OUT_MS,
};
use crate::wire::message::{MessageRecord, java_string_hash, property_name};
pub(in crate::broker) use own::put_own;
use rmq_lite_text::coded;
use waiting::{Before, Timer, Waiting};

#[cfg(test)]
mod tests;

/// Most messages that are read before other tasks may run.
const READ_MAX: usize = 1_024;
/// Most messages that are delivered before other tasks may run.
const BATCH_MAX: usize = 128;

/// Redirects a message with a delivery time to the timer topic; one whose time is past is stored at once.
///
/// Refuses times that are not numbers or are further away than `timerMaxDelaySec`, a cancelling message that comes too
/// late, and every timer if `timerWheelEnable` is off. If there is a delay level too, the level counts.
pub(in crate::broker) fn redirect(broker: &Broker, message: &mut InnerMessage) -> Result<(), CodedRefusal> {
    let names = [TIMER_DELAY_SEC, TIMER_DELAY_MS, TIMER_DELIVER_MS];
    if schedule::has_level(message) {
        for name in names {
            message.remove_property(name);
        }
        return Ok(());
    }
    // It was delivered as a timer before, or was sent to the timer topic itself.
    if message.topic == TIMER_TOPIC || message.property(TIMER_OUT_MS).is_some() {
        return Ok(());
    }
    let wish = names.into_iter().find_map(|name| Some((name, message.property(name)?)));
    let Some((name, text)) = wish else { return Ok(()) };
    if !broker.timers.enabled {
        let remark =
            coded!("timers-disabled", "accurate timer message is not enabled, timerWheelEnable is false");
        return Err(CodedRefusal::new(response::SYSTEM_ERROR, remark));
    }
    let number: i64 = text.parse().map_err(|_| {
        illegal(&coded!(
            "timer-property-invalid",
            "property {name} is \"{value}\"; it must be an integer",
            name,
            value = shorten(text)
        ))
    })?;
    let now_ms = broker.clock.now_ms();
    let deliver_ms = match name {
        TIMER_DELAY_SEC => now_ms.saturating_add(number.saturating_mul(1_000)),
        TIMER_DELAY_MS => now_ms.saturating_add(number),
        _ => number,
    };
    let max_ms = broker.timer_delay_ms_max();
    let late = deliver_ms <= now_ms;
    if deliver_ms.saturating_sub(now_ms) > max_ms || late && message.property(TIMER_DEL_UNIQKEY).is_some() {
        let remark = coded!(
            "timer-delay-illegal",
            "timer message illegal, the delay time should not be bigger than the max delay {max_ms}ms; or \
             if set del msg, the delay time should be bigger than the current time. Details: {name} is \
             {number}, and the current time is {now_ms}",
            max_ms,
            name,
            number,
            now_ms
        );
        return Err(CodedRefusal::new(response::MESSAGE_ILLEGAL, remark));
    }
    if late && name == TIMER_DELIVER_MS {
        broker.delivery_time_passed(&message.topic, deliver_ms);
    }
    if !late {
        // The reference rounds down to the slot before the time. With slots of one millisecond that is one less.
        message.set_property(TIMER_OUT_MS, &(deliver_ms - 1).to_string());
        message.redirect_to(TIMER_TOPIC, 0);
    }
    Ok(())
}

impl Broker {
    /// Returns the longest delay of a timer.
    pub(crate) fn timer_delay_ms_max(&self) -> i64 {
        i64::from(self.keys().timer_max_delay_sec) * 1_000
    }
}

/// The timers of one broker.
///
/// Lock order: `state` is held while a batch is put, as in [`super::schedule`].
pub struct Timers {
    enabled: bool,
    checkpoint_file: PathBuf,
    metrics_file: PathBuf,
    files: TimerFiles,
    state: Mutex<State>,
    /// Whether the task has read the whole topic, so that an arrival has to wake it.
    read_all: AtomicBool,
    alarm: Alarm,
}

/// What waits, and what the files have of it.
pub(crate) struct State {
    waiting: Waiting,
    pub(crate) version: DataVersion,
    /// Version that the file has; `None` while the wheel and log of the last stop still exist.
    saved: Option<DataVersion>,
    /// The progress of a Raft group's leader, from which `waiting` is restored.
    taken_over: Option<TimerProgress>,
    /// Where the log ended with the last delivery.
    delivered_until: i64,
}

impl State {
    /// Returns what is delivered; `None` until every message from before the start is read. With `first_waiting` of an earlier
    /// answer it need not look at every timer.
    pub(crate) fn progress(&self, first_waiting: Option<i64>) -> Option<TimerProgress> {
        if self.waiting.is_restored() {
            Some(self.waiting.progress_from(first_waiting))
        } else {
            self.taken_over
        }
    }

    /// Returns the queue offsets of all timers that wait, in ascending order; also of those that are not read yet.
    pub(crate) fn all_waiting(&self, store: &MessageStore) -> Vec<i64> {
        let unread = self.waiting.next_unread()..store.max_offset_in_queue(TIMER_TOPIC, 0).0;
        self.waiting.offsets().into_iter().chain(unread).collect()
    }
}

impl Timers {
    /// Reads the checkpoint below `config_dir` and determines from where the topic is to be read.
    pub fn load(keys: &BrokerKeys, config_dir: &std::path::Path, store: &MessageStore) -> io::Result<Self> {
        let checkpoint_file = config_dir.join(TIMERS_FILE);
        let saved = TimerCheckpoint::load(&checkpoint_file)?;
        let QueueBounds { min, max, .. } = store.queue_bounds(TIMER_TOPIC, 0);
        let precision_ms = slot_ms(keys.timer_precision_ms);
        let files = TimerFiles {
            root: keys.store_root().to_owned(),
            precision_ms,
            log_file_bytes: i64::from(keys.mapped_file_size_timer_log).max(4_096),
        };
        let before = match saved {
            None => Before::Nothing,
            Some((public, Some(ours))) => {
                Before::Ours(ours, files.read(public.last_timer_log_flush_pos, public.last_read_time_ms)?)
            }
            Some((apache, None)) => Before::Apache {
                next_unread: apache.last_timer_queue_offset.min(apache.master_timer_queue_offset),
                last_read_time_ms: apache.last_read_time_ms,
            },
        };
        let version = saved.map_or_default(|(checkpoint, _)| checkpoint.data_version);
        Ok(Self {
            enabled: keys.timer_wheel_enable,
            checkpoint_file,
            metrics_file: config_dir.join("timermetrics"),
            files,
            state: Mutex::new(State {
                waiting: Waiting::new(before, min, max, precision_ms),
                version,
                saved: None,
                taken_over: None,
                delivered_until: 0,
            }),
            read_all: AtomicBool::new(false),
            alarm: Alarm::default(),
        })
    }

    /// Says whether the broker has timers at all.
    pub fn is_enabled(&self) -> bool {
        self.enabled
    }

    /// Wakes the task when a timer arrives, which may be due before all others.
    #[inline]
    pub fn arrived(&self, arrivals: &[Arrival]) {
        for arrival in arrivals {
            if *arrival.topic == *TIMER_TOPIC
                && !own::takes(arrival)
                && self.read_all.swap(false, Ordering::SeqCst)
            {
                self.alarm.ring();
            }
        }
    }

    /// Begins again where the topic begins.
    pub(crate) fn clear(&self, state: &mut State, store: &MessageStore, now_ms: i64) {
        let begin = store.min_offset_in_queue(TIMER_TOPIC, 0).0;
        state.waiting = Waiting::new(Before::Nothing, begin, begin, self.files.precision_ms);
        state.version = state.version.next(now_ms);
        self.alarm.ring();
    }

    /// Goes on from the progress of a Raft group's leader; for a member that delivers nothing at the moment.
    pub(crate) fn replace(&self, progress: TimerProgress, store: &MessageStore, now_ms: i64) {
        let QueueBounds { min, max, .. } = store.queue_bounds(TIMER_TOPIC, 0);
        let mut state = self.lock();
        state.waiting = Waiting::new(Before::Ours(progress, None), min, max, self.files.precision_ms);
        (state.taken_over, state.delivered_until, state.version) =
            (Some(progress), 0, state.version.next(now_ms));
    }

    /// Reads every message from before the start, which the task does otherwise.
    pub(crate) fn restore(&self, store: &MessageStore, now_ms: i64) {
        while read(&mut self.lock(), store, now_ms).1 {}
    }

    /// Returns the number of timers that wait, and of messages that are not read yet.
    pub fn waiting(&self, store: &MessageStore) -> (usize, i64) {
        let max = store.max_offset_in_queue(TIMER_TOPIC, 0).0;
        let state = self.lock();
        (state.waiting.len(), (max - state.waiting.next_unread()).max(0))
    }

    /// Says whether every timer that is due until `until_ms` is delivered. True without timers. It dispatches, so the
    /// caller must hold no lock that arrivals take.
    pub(crate) fn has_delivered(&self, store: &MessageStore, until_ms: i64) -> bool {
        let dispatched = store.dispatch_confirmed();
        let max = store.max_offset_in_queue(TIMER_TOPIC, 0).0;
        let state = self.lock();
        let first_ms = state.waiting.first_ms();
        !self.enabled
            || dispatched
                && store.has_applied(state.delivered_until)
                && state.waiting.next_unread() >= max
                && first_ms.is_none_or(|first_ms| first_ms > until_ms)
    }

    /// Says whether a message that waits is to be delivered, and neither cancels another nor is cancelled.
    pub(crate) fn is_wanted(&self, record: &MessageRecord<'_>) -> bool {
        self.lock().waiting.is_wanted(record)
    }

    /// Says whether a cancellation for one of these times also applies to the other.
    pub(crate) fn is_same_slot(&self, one_ms: i64, other_ms: i64) -> bool {
        let waiting = &self.lock().waiting;
        waiting.slot(one_ms) == waiting.slot(other_ms)
    }

    /// Returns the checkpoint that a slave gets; `None` without timers.
    pub fn checkpoint(&self, now_ms: i64) -> Option<TimerCheckpoint> {
        let state = self.lock();
        let next_unread = state.waiting.next_unread();
        self.enabled.then(|| self.checkpoint_of(&state, next_unread, now_ms))
    }

    /// Returns the numbers of waiting timers by topic as JSON; `None` without timers.
    pub fn metrics(&self) -> Option<String> {
        let state = self.lock();
        self.enabled.then(|| metrics_of(&state))
    }

    /// Keeps deliveries away while the guard lives.
    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    fn checkpoint_of(&self, state: &State, queue_offset: i64, now_ms: i64) -> TimerCheckpoint {
        let first_ms = state.waiting.first_ms().map_or(now_ms, |first_ms| now_ms.min(first_ms - 1));
        TimerCheckpoint {
            last_read_time_ms: self.files.slot_ms(first_ms),
            last_timer_log_flush_pos: 0,
            last_timer_queue_offset: queue_offset,
            master_timer_queue_offset: queue_offset,
            data_version: state.version,
        }
    }

    /// Writes the checkpoint if something has changed since the last write, and when the broker `ends` also wheel and
    /// log. Also fails while a delivery is not on the disk. Blocks.
    pub(crate) fn save(&self, broker: &Broker, ends: bool) -> io::Result<()> {
        let mut state = self.lock();
        let ends = ends && state.waiting.is_restored();
        // A recall may have come since the task has ended.
        while ends && self.enabled && read(&mut state, &broker.store, broker.clock.now_ms()).1 {}
        if !self.enabled || state.saved == Some(state.version) && !ends {
            return Ok(());
        }
        // Until every message from before the start is read, the files written then are more complete.
        let Some(progress) = state.progress(None) else { return Ok(()) };
        // An Apache broker reads wheel and log by the machine's clock, which was not moved.
        let now_ms = broker.clock.unskewed_ms();
        let mut checkpoint = self.checkpoint_of(&state, progress.first_waiting, now_ms);
        let (version, metrics) = (state.version, metrics_of(&state));
        let waiting =
            (ends && !state.waiting.is_empty()).then(|| still_wanted(&state.waiting, &broker.store));
        // Until it is written again, the checkpoint on the disk names the wheel and log of the last stop.
        let named = state.saved.is_none();
        drop(state);
        let disk = broker.store.disk();
        broker.store.flush_all().map_err(io::Error::other)?;
        if let Some(offsets) = waiting {
            if named {
                checkpoint.save(disk, &self.checkpoint_file, &progress).map_err(io::Error::other)?;
            }
            let timers: Vec<_> =
                offsets.into_iter().filter_map(|offset| waiting_timer(&broker.store, offset)).collect();
            let last = waiting_timer(&broker.store, progress.next_unread - 1);
            let last = last.filter(|last| timers.last() != Some(last));
            let end = self.files.write(disk, &timers, last, checkpoint.last_read_time_ms, now_ms)?;
            checkpoint.last_timer_log_flush_pos = end;
            checkpoint.last_timer_queue_offset = progress.next_unread;
            checkpoint.master_timer_queue_offset = progress.next_unread;
        }
        checkpoint.save(disk, &self.checkpoint_file, &progress).map_err(io::Error::other)?;
        let file = disk.create(&self.metrics_file, metrics.len() as u64)?;
        file.write_all_at(metrics.as_bytes(), 0)?;
        let removed = self.lock().saved.replace(version).is_none();
        if removed && !ends {
            // They list what waited at the last stop; with the new checkpoint the topic is read again instead.
            self.files.remove(disk)?;
        }
        Ok(())
    }
}

/// Returns the reference's slot length that belongs to a configured precision, both in milliseconds.
fn slot_ms(precision_ms: i32) -> i64 {
    match precision_ms {
        1_000.. => 1_000,
        500.. => 500,
        200.. => 200,
        _ => 100,
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Metrics {
    data_version: DataVersion,
    timing_count: std::collections::BTreeMap<String, Metric>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Metric {
    count: i64,
    time_stamp: i64,
}

fn metrics_of(state: &State) -> String {
    let metric = |(topic, (count, time_stamp)): (&String, &(i64, i64))| {
        (topic.clone(), Metric { count: *count, time_stamp: *time_stamp })
    };
    let timing_count = state.waiting.counts().iter().map(metric).collect_tree();
    fastjson::to_string(&Metrics { data_version: state.version, timing_count })
}

/// Returns the queue offsets for Apache's wheel, without the recalled timers: 5.3 and 5.4 expect different values in
/// `TIMER_DEL_UNIQKEY`, and each would deliver a timer that was recalled in the other form.
fn still_wanted(waiting: &Waiting, store: &MessageStore) -> Vec<i64> {
    let is_recalled = |offset: &i64| {
        let read =
            store.read(TIMER_TOPIC, 0, QueueOffset(*offset), &ReadLimits::messages(1), &|_| true, None);
        let record = read.records.first().and_then(|bytes| MessageRecord::decode(bytes).ok());
        record.is_some_and(|record| !waiting.is_wanted(&record))
    };
    let (mut offsets, mut recalled) = (waiting.offsets(), waiting.maybe_unwanted());
    recalled.retain(is_recalled);
    recalled.sort_unstable();
    offsets.retain(|offset| recalled.binary_search(offset).is_err());
    offsets
}

/// Reads what wheel and log note of a waiting message.
fn waiting_timer(store: &MessageStore, offset: i64) -> Option<WaitingTimer> {
    let entry = *store.queue_entries(TIMER_TOPIC, 0, QueueOffset(offset), 1).first()?;
    let bytes = store.read_record(entry.physical_offset).ok()??;
    let record = MessageRecord::decode(&bytes).ok()?;
    Some(WaitingTimer {
        out_ms: record.property(TIMER_OUT_MS)?.parse().ok()?,
        physical_offset: entry.physical_offset.0,
        size: entry.size,
        topic_hash: java_string_hash(record.property(property_name::REAL_TOPIC)?),
        delete: record.property(TIMER_DEL_UNIQKEY).is_some(),
    })
}

/// Delivers what is due, for as long as the broker runs.
pub(crate) async fn run(broker: Arc<Broker>) {
    let timers = &broker.timers;
    due::run(&broker.clock, &timers.alarm, || timers.step(&broker)).await;
}

impl Timers {
    /// Reads new timers and delivers one batch of those that are due.
    fn step(&self, broker: &Broker) -> Step {
        let mut state = self.lock();
        // Checked under the lock: a delivery made under it is still saved, and none follows the last save.
        if broker.is_stopping() {
            return Step::Over;
        }
        let now_ms = broker.clock.now_ms();
        // Set before the topic is read, so that an arrival after the read wakes the task.
        self.read_all.store(true, Ordering::SeqCst);
        if read_new(&mut state, broker, now_ms).1 {
            // Deliver nothing before everything is read: a later message may cancel a timer.
            return Step::Busy;
        }
        let mut delivered = 0;
        while let Some(timer) = state.waiting.pop_due(now_ms) {
            match deliver(&mut state, broker, timer, now_ms) {
                Ok(()) => delivered += 1,
                Err(refusal) => {
                    tracing::warn!(remark = refusal.remark, "cannot deliver a scheduled message; will retry");
                    state.waiting.put_back(timer);
                    if delivered > 0 {
                        changed(&mut state, broker, now_ms);
                    }
                    return Step::Refused;
                }
            }
            if delivered == BATCH_MAX {
                break;
            }
        }
        if delivered > 0 {
            changed(&mut state, broker, now_ms);
            return Step::Busy;
        }
        Step::Wait(state.waiting.first_ms())
    }
}

/// Like [`read`], for a running broker: also counts the new timers, and has them saved.
fn read_new(state: &mut State, broker: &Broker, now_ms: i64) -> (usize, bool) {
    let restored = state.waiting.is_restored();
    let (read, more) = read(state, &broker.store, now_ms);
    if read > 0 {
        if restored {
            broker.stats.timers(read as u64, 0);
        }
        changed(state, broker, now_ms);
    }
    (read, more)
}

fn changed(state: &mut State, broker: &Broker, now_ms: i64) {
    state.version = state.version.next(now_ms);
    broker.saving.soon();
}

/// Reads new messages of the topic; returns how many, and whether there are more.
fn read(state: &mut State, store: &MessageStore, now_ms: i64) -> (usize, bool) {
    let mut count = 0;
    loop {
        let at = state.waiting.next_unread();
        let read = store.read(TIMER_TOPIC, 0, QueueOffset(at), &ReadLimits::messages(32), &|_| true, None);
        for record in read.records.iter().flat_map(|piece| MessageRecord::decode_all(piece)) {
            let Ok(record) = record else {
                tracing::error!(from = at, "skipped a scheduled message that cannot be read");
                continue;
            };
            state.waiting.take(&record, now_ms);
            count += 1;
        }
        // Messages that are no longer in the log are skipped. If the queue ends before `at`, go back to its end.
        if read.next_begin_offset.0 <= at {
            state.waiting.read_until(at.min(read.max_offset.0));
            return (count, false);
        }
        state.waiting.read_until(read.next_begin_offset.0);
        if count >= READ_MAX {
            return (count, true);
        }
    }
}

/// Stores a due timer's message in its own topic, unless it is cancelled or invalid.
fn deliver(state: &mut State, broker: &Broker, timer: Timer, now_ms: i64) -> Result<(), Refusal> {
    let at = QueueOffset(timer.offset);
    let read = broker.store.read(TIMER_TOPIC, 0, at, &ReadLimits::messages(1), &|_| true, None);
    let record = read.records.first().and_then(|bytes| MessageRecord::decode(bytes).ok());
    let Some(record) = record.filter(|record| record.queue_offset == timer.offset) else {
        tracing::warn!(queue_offset = timer.offset, "a scheduled message is no longer in the commit log");
        return Ok(());
    };
    if state.waiting.is_wanted(&record) {
        put(broker, &record, now_ms)?;
        state.delivered_until = broker.store.max_physical_offset().0;
        broker.stats.timers(0, 1);
        if !broker.pop.log.is_for(&record) {
            broker.due.delivered();
        }
    }
    state.waiting.done(&record, now_ms);
    Ok(())
}

fn put(broker: &Broker, record: &MessageRecord<'_>, now_ms: i64) -> Result<(), CodedRefusal> {
    let physical_offset = record.physical_offset;
    let place = destination(record);
    let Some((topic, queue_id, properties)) =
        place.filter(|(topic, ..)| *topic != TRANS_HALF_TOPIC && *topic != TIMER_TOPIC)
    else {
        tracing::error!(physical_offset, "skipped a scheduled message without a destination topic or queue");
        return Ok(());
    };
    let whole = fit::whole(&broker.store, record, properties);
    let properties = &*whole;
    let end = if properties.ends_with('\u{2}') { "" } else { "\u{2}" };
    let times = format!(
        "{end}TIMER_ENQUEUE_MS\u{1}{}\u{2}TIMER_DEQUEUE_MS\u{1}{now_ms}\u{2}",
        record.store_timestamp
    );
    let pieces = [properties, &*times];
    let message = NewMessage::copy_of(record, topic, queue_id, &pieces);
    let keys = broker.keys();
    let put = broker.put_accepted(&message, &keys).or_else(|refusal| match refusal.code {
        // The properties may have no room for the two times.
        response::MESSAGE_ILLEGAL => {
            broker.put_accepted(&NewMessage { properties: &[properties], ..message }, &keys)
        }
        _ => Err(refusal),
    });
    match put {
        Err(refusal) if refusal.code == response::MESSAGE_ILLEGAL => {
            tracing::error!(
                physical_offset,
                remark = refusal.remark.as_str(),
                "skipped a scheduled message that cannot be delivered"
            );
            Ok(())
        }
        put => put.map(drop),
    }
}
