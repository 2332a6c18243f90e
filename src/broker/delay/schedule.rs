//! Delay levels: a message that asks for one waits in the queue of its level and is then delivered.
//!
//! Flows in: every message with property `DELAY`, which [`redirect`] moves to the schedule topic (queue = level − 1;
//! the dispatcher writes its delivery time into the consume queue as tag code). Flows out: a copy in its own topic and
//! queue, with the stored properties unchanged: `DELAY`, `REAL_TOPIC` and `REAL_QID` stay visible, as on the reference.
//! A queue is in the order of delivery times, so only its head has to be watched.
//!
//! One task serves all levels and always delivers the message that is due first, so that a clock that jumps past
//! several times delivers in their order. It sleeps until the earliest head is due, and wakes when a message enters an
//! empty level. Progress, the next queue offset by level, is in `config/delayOffset.json`. It is written soon after a
//! delivery, not with it: after a crash the deliveries in between are repeated, and nothing is lost. The same file
//! names the messages that a person has had delivered early or cancelled ([`end_wait`]), until their level has passed them.
//!
//! Mirrors `ScheduleMessageService` and `HookUtils.transformDelayLevelMessage`, without asynchronous delivery and
//! without a task per level that polls ten times a second.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::{Mutex, MutexGuard};

use super::due::{self, Step};
use crate::broker::inner::InnerMessage;
use crate::broker::name::{SCHEDULE_TOPIC, TRANS_HALF_TOPIC};
use crate::broker::persist;
use crate::broker::persist::PersistError;
use crate::broker::refusal::illegal;
use crate::broker::{Broker, fit, name};
use crate::clock::Alarm;
use crate::remoting::CodedRefusal;
use crate::store::{Arrival, MessageStore, NewMessage, QueueBounds, QueueOffset, ReadLimits};
use crate::wire::body::data_version::DataVersion;
use crate::wire::body::offset::DelayOffsetSerializeWrapper;
use crate::wire::code::response;
use crate::wire::fields::shorten;
use crate::wire::message::{MessageRecord, property_name};
use rmq_lite_text::coded;

#[cfg(test)]
mod tests;

/// Most messages that are delivered before other tasks may run.
const BATCH_MAX: usize = 128;

/// Redirects a message with a delay level to the schedule topic; a level above the highest counts as the highest.
///
/// Refuses a level that is no number. Level 0 and below mean no delay.
pub(in crate::broker) fn redirect(broker: &Broker, message: &mut InnerMessage) -> Result<(), CodedRefusal> {
    let Some(text) = message.property(property_name::DELAY) else { return Ok(()) };
    let asked = level(text)?;
    if asked <= 0 {
        return Ok(());
    }
    let level = asked.min(broker.schedule.level_max());
    if level < asked {
        message.set_property(property_name::DELAY, &level.to_string());
    }
    message.redirect_to(SCHEDULE_TOPIC, level - 1);
    Ok(())
}

/// Says whether a message has a delay level, in which case its timer properties do not count.
pub(in crate::broker) fn has_level(message: &InnerMessage) -> bool {
    message.property(property_name::DELAY).and_then(|text| level(text).ok()).is_some_and(|level| level > 0)
}

fn level(text: &str) -> Result<i32, CodedRefusal> {
    text.parse().map_err(|_| {
        let shown = shorten(text);
        illegal(&coded!(
            "delay-level-invalid",
            "property DELAY is \"{value}\"; a delay level must be an integer of 1 or more",
            value = shown
        ))
    })
}

/// The delay levels of one broker and how far each is delivered.
///
/// Lock order: `progress` is held while a batch is put, so that the progress saved at a stop includes every delivery.
/// [`Schedule::arrived`], which the store calls meanwhile, takes no lock of this type.
pub struct Schedule {
    path: PathBuf,
    /// Delay of each level in milliseconds; level 1 is the first.
    delays_ms: Vec<i64>,
    progress: Mutex<DelayProgress>,
    /// By level: whether the task found the queue empty, so that an arrival has to wake it.
    empty: Vec<AtomicBool>,
    alarm: Alarm,
}

/// How far each level is delivered.
#[derive(Default)]
pub(crate) struct DelayProgress {
    /// Next queue offset by level, from 1; only levels that were used.
    pub(crate) offsets: BTreeMap<i32, i64>,
    /// Queue offsets by level whose wait was ended by hand.
    pub(crate) skipped: BTreeMap<i32, BTreeSet<i64>>,
    pub(crate) version: DataVersion,
    /// Version that the file has.
    saved: DataVersion,
    /// Whether the task must look again when each head is due.
    cleared: bool,
}

impl DelayProgress {
    /// Says whether a message of a level was delivered early or cancelled.
    pub(crate) fn is_skipped(&self, level: i32, queue_offset: i64) -> bool {
        self.skipped.get(&level).is_some_and(|skipped| skipped.contains(&queue_offset))
    }

    /// Says whether a message of a level is yet to be delivered.
    pub(crate) fn is_waiting(&self, level: i32, queue_offset: i64) -> bool {
        queue_offset >= self.offsets.get(&level).copied().unwrap_or(0)
            && !self.is_skipped(level, queue_offset)
    }

    /// Forgets skipped messages that their level has passed, or that the store does not have.
    fn prune(&mut self, store: &MessageStore) {
        self.skipped.retain(|level, skipped| {
            let end = store.max_offset_in_queue(SCHEDULE_TOPIC, level.saturating_sub(1)).0;
            let waiting = self.offsets.get(level).copied().unwrap_or(0)..end;
            skipped.retain(|offset| waiting.contains(offset));
            !skipped.is_empty()
        });
    }
}

/// Ends the wait of a message in a delay level, of a retry if `group` is told: it is never delivered, or with `deliver` now.
/// `None` when no such message waits for `topic`. Reads the store, and may wait for it.
pub(crate) fn end_wait(
    broker: &Broker,
    topic: &str,
    id: &str,
    group: Option<&str>,
    deliver: bool,
) -> Result<Option<()>, CodedRefusal> {
    let lives =
        broker.timeline(Some(topic), id).into_iter().filter(|life| life.id == id && life.topic == topic);
    let mut steps = lives.flat_map(|life| life.steps);
    let mut progress = broker.schedule.lock();
    let waiting = steps.find(|step| {
        step.topic == SCHEDULE_TOPIC
            && step.group.as_deref() == group
            && progress.is_waiting(step.queue_id + 1, step.queue_offset)
    });
    let Some(step) = waiting else { return Ok(None) };
    if deliver {
        let entries =
            broker.store.queue_entries(SCHEDULE_TOPIC, step.queue_id, QueueOffset(step.queue_offset), 1);
        let Some(entry) = entries.first() else { return Ok(None) };
        let bytes = broker.store.read_record(entry.physical_offset)?.unwrap_or_default();
        let Ok(record) = MessageRecord::decode(&bytes) else { return Ok(None) };
        deliver_one(broker, &record)?;
    }
    progress.skipped.entry(step.queue_id + 1).or_default().insert(step.queue_offset);
    progress.version = progress.version.next(broker.clock.now_ms());
    Ok(Some(()))
}

/// The messages that wait in one delay level.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LevelBacklog {
    pub(crate) level: i32,
    /// The first message that is not delivered.
    pub(crate) first: QueueOffset,
    /// The end of the level's queue.
    pub(crate) end: QueueOffset,
}

impl LevelBacklog {
    /// Returns the queue offsets of the messages, skipped ones included.
    pub(crate) fn offsets(self) -> Range<i64> {
        self.first.0..self.end.0
    }
}

impl Schedule {
    /// Reads the progress from this file, `config/delayOffset.json`, and clamps it to the bounds of the store's queues.
    pub fn load(path: PathBuf, delays_ms: &[u64], store: &MessageStore) -> Result<Self, PersistError> {
        let saved: DelayOffsetSerializeWrapper = persist::load(&path)?.unwrap_or_default();
        let mut offsets = saved.offset_table;
        offsets.retain(|&level, _| level > 0);
        for (level, offset) in &mut offsets {
            let QueueBounds { min, max, .. } = store.queue_bounds(SCHEDULE_TOPIC, level - 1);
            if !(min..=max).contains(offset) {
                let within = (*offset).clamp(min, max);
                tracing::warn!(
                    level,
                    offset,
                    within,
                    "the saved offset of a delay level was outside its queue; corrected it"
                );
                *offset = within;
            }
        }
        let mut progress = DelayProgress {
            offsets,
            skipped: saved.skipped_table,
            version: saved.data_version,
            saved: saved.data_version,
            cleared: false,
        };
        progress.prune(store);
        Ok(Self {
            path,
            empty: delays_ms.iter().map(|_| AtomicBool::new(false)).collect(),
            delays_ms: delays_ms.iter().map(|&delay| i64::try_from(delay).unwrap_or(i64::MAX)).collect(),
            progress: Mutex::new(progress),
            alarm: Alarm::default(),
        })
    }

    /// Returns the highest level; 0 when there is none.
    pub fn level_max(&self) -> i32 {
        self.delays_ms.len() as i32
    }

    /// Wakes the task when a message arrives in a level that was empty.
    #[inline]
    pub fn arrived(&self, arrivals: &[Arrival]) {
        for arrival in arrivals {
            if *arrival.topic == *SCHEDULE_TOPIC
                && let Some(empty) = self.empty.get(arrival.queue_id as usize)
                && empty.swap(false, Ordering::SeqCst)
            {
                self.alarm.ring();
            }
        }
    }

    /// Returns the levels in which messages wait.
    pub(crate) fn waiting(&self, store: &MessageStore) -> Vec<LevelBacklog> {
        self.waiting_after(&self.lock(), store)
    }

    /// Does the same for a thread that has the lock.
    pub(crate) fn waiting_after(&self, progress: &DelayProgress, store: &MessageStore) -> Vec<LevelBacklog> {
        let waiting = (1..=self.level_max()).map(|level| {
            let QueueBounds { min, max, .. } = store.queue_bounds(SCHEDULE_TOPIC, level - 1);
            let first = progress.offsets.get(&level).copied().unwrap_or(0).max(min);
            LevelBacklog { level, first: QueueOffset(first), end: QueueOffset(max) }
        });
        waiting.filter(|backlog| backlog.first < backlog.end).collect()
    }

    /// Counts the messages that are due at `until_ms` and not delivered.
    pub(crate) fn overdue(&self, store: &MessageStore, until_ms: i64) -> usize {
        let of_level = |LevelBacklog { level, first: QueueOffset(from), end: QueueOffset(end) }| {
            let is_due = |offset| {
                let entry = store.queue_entries(SCHEDULE_TOPIC, level - 1, QueueOffset(offset), 1).pop();
                entry.is_some_and(|entry| entry.tags_code <= until_ms)
            };
            // Only the head decides whether a level has work: after a clock reset the rest may be out of order.
            let (mut low, mut high) = if is_due(from) { (from + 1, end) } else { (from, from) };
            while low < high {
                let middle = low.midpoint(high);
                if is_due(middle) { low = middle + 1 } else { high = middle }
            }
            (low - from) as usize
        };
        self.waiting(store).into_iter().map(of_level).sum()
    }

    /// Makes the task compute again when each level is due, because the clock was set back.
    pub(crate) fn reschedule(&self) {
        self.lock().cleared = true;
        self.alarm.ring();
    }

    /// Returns the progress as it goes into the file and to a slave.
    pub fn snapshot(&self) -> DelayOffsetSerializeWrapper {
        let progress = self.lock();
        DelayOffsetSerializeWrapper {
            data_version: progress.version,
            offset_table: progress.offsets.clone(),
            skipped_table: progress.skipped.clone(),
        }
    }

    /// Takes over a master's progress, which is in the file already. A slave delivers nothing itself.
    pub(crate) fn take_over(&self, table: DelayOffsetSerializeWrapper) {
        let DelayOffsetSerializeWrapper { data_version, offset_table, skipped_table } = table;
        *self.lock() = DelayProgress {
            offsets: offset_table,
            skipped: skipped_table,
            version: data_version,
            saved: data_version,
            cleared: false,
        };
    }

    /// Goes on from the progress of a Raft group's leader; for a member that delivers nothing at the moment.
    pub(crate) fn replace(
        &self,
        (offsets, skipped): (BTreeMap<i32, i64>, BTreeMap<i32, BTreeSet<i64>>),
        now_ms: i64,
    ) {
        let mut progress = self.lock();
        progress.skipped = skipped;
        (progress.offsets, progress.version) = (offsets, progress.version.next(now_ms));
        for empty in &self.empty {
            empty.store(false, Ordering::SeqCst);
        }
    }

    /// Begins again where each level begins.
    pub(crate) fn clear(&self, progress: &mut DelayProgress, store: &MessageStore, now_ms: i64) {
        for (level, offset) in &mut progress.offsets {
            *offset = store.min_offset_in_queue(SCHEDULE_TOPIC, level - 1).0;
        }
        progress.skipped.clear();
        (progress.version, progress.cleared) = (progress.version.next(now_ms), true);
        self.alarm.ring();
    }

    /// Moves each level to at least its queue's first offset, also one that has never delivered.
    pub(crate) fn pass_hidden(&self, store: &MessageStore, now_ms: i64) {
        let mut progress = self.lock();
        for level in 1..=self.level_max() {
            let first = store.min_offset_in_queue(SCHEDULE_TOPIC, level - 1).0;
            if progress.offsets.get(&level).copied().unwrap_or(0) < first {
                progress.offsets.insert(level, first);
                progress.version = progress.version.next(now_ms);
            }
        }
    }

    /// Writes the file if it lacks a delivery; says whether it did. Also fails while one is not on the disk. Blocks.
    pub fn save(&self, store: &MessageStore) -> Result<bool, PersistError> {
        let snapshot = self.snapshot();
        if self.lock().saved == snapshot.data_version {
            return Ok(false);
        }
        store.flush_all()?;
        persist::save(&self.path, &snapshot)?;
        self.lock().saved = snapshot.data_version;
        Ok(true)
    }

    /// Keeps deliveries away while the guard lives.
    pub(crate) fn lock(&self) -> MutexGuard<'_, DelayProgress> {
        self.progress.lock()
    }
}

/// Delivers what is due, for as long as the broker runs.
pub(crate) async fn run(broker: Arc<Broker>) {
    let schedule = &broker.schedule;
    let mut heads = vec![None; schedule.delays_ms.len()];
    due::run(&broker.clock, &schedule.alarm, || schedule.step(&broker, &mut heads)).await;
}

impl Schedule {
    /// Delivers one batch of the level whose head is due first. `heads` says when each head is due, where known.
    fn step(&self, broker: &Broker, heads: &mut [Option<i64>]) -> Step {
        let mut progress = self.lock();
        // Checked under the lock: a delivery made under it is still saved, and none follows the last save.
        if broker.is_stopping() {
            return Step::Over;
        }
        if std::mem::take(&mut progress.cleared) {
            heads.fill(None);
        }
        let now_ms = broker.clock.now_ms();
        for (index, head) in heads.iter_mut().enumerate() {
            if head.is_none() && !self.empty[index].load(Ordering::SeqCst) {
                *head = self.head(broker, &mut progress, index, now_ms);
            }
        }
        let by_time = |heads: &[Option<i64>]| {
            let known = heads.iter().enumerate().filter_map(|(index, head)| Some(((*head)?, index)));
            known.min()
        };
        let Some((due_ms, index)) = by_time(heads) else { return Step::Wait(None) };
        if due_ms > now_ms {
            return Step::Wait(Some(due_ms));
        }
        heads[index] = None;
        // Stop where another level's head is due earlier.
        let until_ms = by_time(heads).map_or(now_ms, |(next_ms, _)| next_ms.clamp(due_ms, now_ms));
        let version = progress.version;
        let level = index as i32 + 1;
        let DelayProgress { offsets, skipped, .. } = &mut *progress;
        let offset = offsets.entry(level).or_default();
        let before = *offset;
        let delivered = self.deliver(broker, index, offset, skipped.get(&level), now_ms, until_ms);
        if *offset != before {
            progress.prune(&broker.store);
            progress.version = version.next(now_ms);
            broker.saving.soon();
        }
        if delivered { Step::Busy } else { Step::Refused }
    }

    /// Returns when the head of a level is due. Sets a progress past the end of the queue back to the end.
    fn head(&self, broker: &Broker, progress: &mut DelayProgress, index: usize, now_ms: i64) -> Option<i64> {
        let (level, queue_id) = (index as i32 + 1, index as i32);
        // Set before the queue is read, so that an arrival after the read wakes the task.
        self.empty[index].store(true, Ordering::SeqCst);
        let offset = progress.offsets.get(&level).copied().unwrap_or(0);
        let max = broker.store.max_offset_in_queue(SCHEDULE_TOPIC, queue_id).0;
        if offset > max {
            tracing::warn!(
                level,
                offset,
                max,
                "the saved offset of a delay level was past the end of its queue; corrected it"
            );
            progress.offsets.insert(level, max);
        }
        let entry = broker.store.queue_entries(SCHEDULE_TOPIC, queue_id, QueueOffset(offset.min(max)), 1);
        let entry = entry.first()?;
        self.empty[index].store(false, Ordering::SeqCst);
        Some(self.due(index, entry.tags_code, now_ms))
    }

    /// Returns when an entry is due. One that is further away than the level's delay was stored when the level had a
    /// longer one (`correctDeliverTimestamp`); it is due now.
    fn due(&self, index: usize, tags_code: i64, now_ms: i64) -> i64 {
        if tags_code > now_ms.saturating_add(self.delays_ms[index]) { now_ms } else { tags_code }
    }

    /// Delivers the messages of one level that are due until `until_ms`, at most one batch, and moves `offset` past
    /// them; says whether the store took them all.
    fn deliver(
        &self,
        broker: &Broker,
        index: usize,
        offset: &mut i64,
        skipped: Option<&BTreeSet<i64>>,
        now_ms: i64,
        until_ms: i64,
    ) -> bool {
        let queue_id = index as i32;
        let from = (*offset).max(broker.store.min_offset_in_queue(SCHEDULE_TOPIC, queue_id).0);
        let entries = broker.store.queue_entries(SCHEDULE_TOPIC, queue_id, QueueOffset(from), BATCH_MAX);
        let due =
            entries.iter().take_while(|entry| self.due(index, entry.tags_code, now_ms) <= until_ms).count();
        if due == 0 {
            return true;
        }
        let until = from + due as i64;
        while *offset < until {
            let at = (*offset).max(from);
            let limits = ReadLimits::messages((until - at) as usize);
            let read = broker.store.read(SCHEDULE_TOPIC, queue_id, QueueOffset(at), &limits, &|_| true, None);
            for record in read.records.iter().flat_map(|piece| MessageRecord::decode_all(piece)) {
                let Ok(record) = record else {
                    tracing::error!(level = index + 1, "skipped a delayed message that cannot be read");
                    continue;
                };
                if record.queue_offset >= until {
                    // A read goes on behind messages that are gone.
                    break;
                }
                if skipped.is_some_and(|skipped| skipped.contains(&record.queue_offset)) {
                    continue;
                }
                match deliver_one(broker, &record) {
                    Ok(()) => {}
                    Err(refusal) if refusal.code == response::MESSAGE_ILLEGAL => {
                        let physical_offset = record.physical_offset;
                        let remark = refusal.remark.as_str();
                        tracing::error!(
                            physical_offset,
                            remark,
                            "skipped a delayed message that cannot be delivered"
                        );
                    }
                    Err(refusal) => {
                        tracing::warn!(
                            remark = refusal.remark.as_str(),
                            "cannot deliver a delayed message; will retry"
                        );
                        *offset = record.queue_offset;
                        return false;
                    }
                }
            }
            // This also skips messages that are no longer in the log.
            if read.next_begin_offset.0 <= *offset {
                return false;
            }
            *offset = read.next_begin_offset.0.min(until);
        }
        true
    }
}

/// Stores a message that is due in its own topic. One that does not name a valid topic is logged and skipped.
fn deliver_one(broker: &Broker, record: &MessageRecord<'_>) -> Result<(), CodedRefusal> {
    let Some((topic, queue_id, properties)) = destination(record) else {
        tracing::error!(
            physical_offset = record.physical_offset,
            "skipped a delayed message without a destination topic or queue"
        );
        return Ok(());
    };
    if topic == TRANS_HALF_TOPIC {
        tracing::error!(
            physical_offset = record.physical_offset,
            "skipped a delayed half message; transactional messages cannot be delayed"
        );
        return Ok(());
    }
    let properties = fit::whole(&broker.store, record, properties);
    let properties = [&*properties];
    let message = NewMessage::copy_of(record, topic, queue_id, &properties);
    broker.put_accepted(&message, &broker.keys())?;
    broker.due.delivered();
    Ok(())
}

/// Returns the topic and queue for which a waiting message is meant, and its properties.
pub(crate) fn destination<'a>(record: &MessageRecord<'a>) -> Option<(&'a str, i32, &'a str)> {
    let topic = record.property(property_name::REAL_TOPIC)?;
    name::validate_topic(topic).ok()?;
    let queue_id = record.property(property_name::REAL_QID)?.parse().ok()?;
    (queue_id >= 0).then_some((topic, queue_id, record.properties_str().ok()?))
}
