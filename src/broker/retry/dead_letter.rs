//! Resending dead letters: from `%DLQ%group` to the topic that they came from, or to their group alone.
//!
//! A dead letter stays in its topic until it expires. The *open* ones, which were neither resent nor set aside, begin
//! at an offset that is kept like any group's progress (group `TOOLS_CONSUMER` on the dead letter topic). The console's
//! API and `rmq-lite dlq`, which does the same over the wire, share it. [`super::resent`] knows the later ones that were
//! resent one by one. Apache has no such request; its dashboard
//! resends one message at a time.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use super::resent::ResentFinder;
use crate::broker::Broker;
use crate::broker::group::attributes;
use crate::broker::inner::InnerMessage;
use crate::broker::name::{self, TOOLS_CONSUMER_GROUP, normal_topic, retry_topics};
use crate::broker::refusal::topic_not_exist;
use crate::broker::topic::queue_ids;
use crate::remoting::CodedRefusal;
use crate::store::{PhysicalOffset, QueueOffset, ReadLimits};
use crate::wire::body::topic::TopicConfig;
use crate::wire::code::response;
use crate::wire::message::{MessageRecord, parse_offset_message_id, property_name, sys_flag};
use rmq_lite_admin::backend::Bounds;
use rmq_lite_admin::errors::without_origin;
use rmq_lite_protocol::dead_letter::{is_ordered, properties_of_copy, queue_of_copy};
use rmq_lite_text::{CodedText, coded};

/// Most dead letters that are read at a time.
const BATCH_MAX: usize = 32;

/// Result of a request to resend dead letters.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Resent {
    /// Letters that were sent again.
    pub(crate) count: usize,
    /// Letters that are still open.
    pub(crate) open: i64,
    /// Why it stopped early, if it did.
    pub(crate) stopped: Option<CodedRefusal>,
}

/// The open dead letters of a queue.
#[derive(Clone, Copy)]
pub(crate) struct DeadLetterMarks {
    pub(crate) first_open: QueueOffset,
    /// The max offset.
    pub(crate) end: QueueOffset,
}

impl Broker {
    /// Returns where the open dead letters of a queue begin and end.
    pub(crate) fn dead_letter_marks(&self, topic: &str, queue_id: i32) -> DeadLetterMarks {
        let (min, max) = self.queue_bounds(topic, queue_id);
        let mark = self.offsets.query(TOOLS_CONSUMER_GROUP, topic, queue_id).map(|mark| mark.0);
        DeadLetterMarks { first_open: QueueOffset(Bounds { min, max }.next(mark)), end: QueueOffset(max) }
    }

    /// Returns where the first open dead letter of a topic is in the log, or the log's end.
    pub(crate) fn first_open_letter(&self, topic: &str) -> PhysicalOffset {
        let config = self.topics.get(topic);
        let queues = config.iter().flat_map(|config| queue_ids(config));
        let firsts = queues.filter_map(|queue_id| {
            let first_open = self.dead_letter_marks(topic, queue_id).first_open;
            let first = self.store.queue_entries(topic, queue_id, first_open, 1);
            first.first().map(|entry| entry.physical_offset)
        });
        firsts.min().unwrap_or_else(|| self.store.max_physical_offset())
    }

    /// Returns how many dead letters of a group were neither resent nor purged.
    pub(crate) fn open_dead_letters(&self, group: &str) -> i64 {
        let Some(config) = self.topics.get(&name::dlq_topic(group)) else { return 0 };
        let open = |queue_id| {
            let marks = self.dead_letter_marks(&config.topic_name, queue_id);
            (marks.end.0 - marks.first_open.0 - self.count_resent(&config.topic_name, queue_id, 0)).max(0)
        };
        queue_ids(&config).map(open).sum()
    }

    /// Returns where the group's dead letter with an offset message ID is in the log.
    pub(crate) fn dead_letter_named(&self, group: &str, id: &str) -> Option<PhysicalOffset> {
        let (_, at) = parse_offset_message_id(id).ok()?;
        let bytes = self.record_at(at)?;
        let letter = MessageRecord::decode(&bytes).ok()?;
        let offset = QueueOffset(letter.queue_offset);
        let entry = self.store.queue_entries(&name::dlq_topic(group), letter.queue_id, offset, 1).pop()?;
        (entry.physical_offset.0 == at && letter.offset_message_id().eq_ignore_ascii_case(id))
            .then_some(entry.physical_offset)
    }

    /// Counts the open dead letters of a group by the topic that they came from; `None` for those that do not name it.
    pub(crate) fn origins_of_dead_letters(&self, group: &str) -> BTreeMap<Option<String>, usize> {
        let (topic, mut origins) = (name::dlq_topic(group), BTreeMap::new());
        let Some(config) = self.topics.get(&topic) else { return origins };
        let mut finder = ResentFinder::new(self, self.first_open_letter(&topic));
        for queue_id in queue_ids(&config) {
            let DeadLetterMarks { first_open: QueueOffset(mark), end: QueueOffset(end) } =
                self.dead_letter_marks(&topic, queue_id);
            let batch = |from: i64| {
                self.store.queue_entries(
                    &topic,
                    queue_id,
                    QueueOffset(from),
                    BATCH_MAX.min((end - from) as usize),
                )
            };
            for entry in (mark..end).step_by(BATCH_MAX).flat_map(batch) {
                let Ok(Some(bytes)) = self.store.read_record(entry.physical_offset) else { continue };
                let Ok(record) = MessageRecord::decode(&bytes) else { continue };
                if finder.is_resent(&record) {
                    continue;
                }
                let origin = record.property(property_name::RETRY_TOPIC).map(str::to_owned);
                *origins.entry(origin).or_default() += 1;
            }
        }
        origins
    }

    /// Sets the open dead letters of a group aside: they are still there, but not open. Returns how many there were; `None`
    /// when the group has no dead letters.
    pub(crate) fn set_dead_letters_aside(&self, group: &str) -> Option<i64> {
        let topic = name::dlq_topic(group);
        let config = self.topics.get(&topic)?;
        let _guard = self.resending.lock();
        let mut count = 0;
        for queue_id in queue_ids(&config) {
            let DeadLetterMarks { first_open: QueueOffset(mark), end: QueueOffset(end) } =
                self.dead_letter_marks(&topic, queue_id);
            count += (end - mark - self.count_resent(&topic, queue_id, 0)).max(0);
            self.offsets.commit(TOOLS_CONSUMER_GROUP, &topic, queue_id, QueueOffset(end));
        }
        tracing::info!(group, count, "purged dead letters");
        Some(count)
    }

    /// Resends up to `max` open dead letters of a group, the oldest of each queue first. They go to the topic that they
    /// came from, where every group gets them once more, or with `alone` to this group's retry topic. Returns `None`
    /// when the group has no dead letters. The resent messages are on the disk when this returns; the new mark follows
    /// soon after. Blocks.
    pub(crate) fn resend_dead_letters(
        &self,
        group: &str,
        max: usize,
        alone: bool,
    ) -> Result<Option<Resent>, CodedRefusal> {
        let topic = name::dlq_topic(group);
        let Some(config) = self.topics.get(&topic) else { return Ok(None) };
        let retries = self.place_of_resent(group, alone)?;
        let _copying = self.copying();
        let _guard = self.resending.lock();
        let mut resent = Resent { count: 0, open: 0, stopped: None };
        let mut finder = ResentFinder::new(self, self.first_open_letter(&topic));
        let mut resend = |bytes: &Bytes, letter: &MessageRecord<'_>| {
            if finder.is_resent(letter) {
                return Ok(false);
            }
            self.resend_one(bytes, letter, group, retries.as_deref()).map(|()| true)
        };
        for queue_id in queue_ids(&config) {
            let DeadLetterMarks { first_open: QueueOffset(mark), end: QueueOffset(end) } =
                self.dead_letter_marks(&topic, queue_id);
            let mut at = mark;
            while at < end && resent.count < max && resent.stopped.is_none() {
                let before = at;
                resent.stopped = self
                    .resend_batch(&topic, queue_id, &mut at, end, max, &mut resent.count, &mut resend)
                    .err();
                if at == before {
                    break;
                }
            }
            if at > mark {
                // Flush first: after a power cut the mark must not be past dead letters whose resent copies are lost.
                if let Err(cause) = self.flush_resent() {
                    let remark = coded!(
                        "resend-not-flushed-still-open",
                        "the dead letters were resent but not flushed to disk, so they may still count as open: {cause}",
                        cause = CodedText::from(cause)
                    );
                    resent.stopped = Some(CodedRefusal::new(response::SYSTEM_ERROR, remark));
                } else {
                    self.offsets.commit(TOOLS_CONSUMER_GROUP, &topic, queue_id, QueueOffset(at));
                }
            }
        }
        resent.open = self.open_dead_letters(group);
        tracing::info!(group, count = resent.count, open = resent.open, "resent dead letters");
        self.saving.soon();
        Ok(Some(resent))
    }

    /// Returns once the resent messages are on the disk and, outside a Raft group, in their queues.
    fn flush_resent(&self) -> Result<(), crate::store::Error> {
        self.store.flush_all()?;
        self.store.dispatch();
        Ok(())
    }

    /// Resends single dead letters of a group, as [`Broker::resend_dead_letters`] does with all. Those that were resent before
    /// are skipped unless `repeats` is set. Blocks.
    pub(crate) fn resend_single_letters(
        &self,
        group: &str,
        letters: &[PhysicalOffset],
        alone: bool,
        repeats: bool,
    ) -> Result<Option<Resent>, CodedRefusal> {
        let topic = name::dlq_topic(group);
        let Some(config) = self.topics.get(&topic) else { return Ok(None) };
        let retries = self.place_of_resent(group, alone)?;
        let _copying = self.copying();
        let _guard = self.resending.lock();
        let mut resent = Resent { count: 0, open: 0, stopped: None };
        let mut finder = ResentFinder::new(self, self.first_open_letter(&topic));
        for letter in letters {
            // One that has expired meanwhile, or cannot be read, is passed over.
            let Ok(Some(bytes)) = self.store.read_record(*letter) else { continue };
            let Ok(record) = MessageRecord::decode(&bytes) else { continue };
            if !repeats && finder.is_resent(&record) {
                continue;
            }
            if let Err(refusal) = self.resend_one(&bytes, &record, group, retries.as_deref()) {
                resent.stopped = Some(refusal);
                break;
            }
            self.note_resent(&record);
            resent.count += 1;
        }
        if let Err(cause) = self.flush_resent() {
            let remark = coded!(
                "resend-not-flushed",
                "the dead letters were resent but not flushed to disk: {cause}",
                cause = CodedText::from(cause)
            );
            resent.stopped = Some(CodedRefusal::new(response::SYSTEM_ERROR, remark));
        } else {
            // Tools that read only the offset then agree as far as possible.
            for queue_id in queue_ids(&config) {
                let QueueOffset(first) = self.dead_letter_marks(&topic, queue_id).first_open;
                let mut next = first;
                while self.is_known_as_resent(&topic, queue_id, next) {
                    next += 1;
                }
                if next > first {
                    self.offsets.commit(TOOLS_CONSUMER_GROUP, &topic, queue_id, QueueOffset(next));
                }
            }
        }
        resent.open = self.open_dead_letters(group);
        tracing::info!(group, count = resent.count, "resent selected dead letters");
        Ok(Some(resent))
    }

    /// Returns the retry topic of a group if its letters go to it `alone`; refuses when none can be sent.
    fn place_of_resent(&self, group: &str, alone: bool) -> Result<Option<Arc<TopicConfig>>, CodedRefusal> {
        self.takes_messages()?;
        if !alone {
            return Ok(None);
        }
        if self.groups.with(group, |config| attributes::lite_bind_topic(config).is_some()) == Some(true) {
            let problem = coded!(
                "lite-group-has-no-retry-topic",
                "lite group \"{group}\" reads no retry topic; resend its dead letters to their original topic instead",
                group
            );
            return Err(CodedRefusal::new(response::ILLEGAL_OPERATION, problem));
        }
        self.retry_topic(group, 1).map(Some).ok_or_else(|| topic_not_exist(&name::retry_topic(group)))
    }

    fn resend_one(
        &self,
        bytes: &Bytes,
        record: &MessageRecord<'_>,
        group: &str,
        retries: Option<&TopicConfig>,
    ) -> Result<(), CodedRefusal> {
        let mut message = InnerMessage::of_record(bytes, record)
            .map_err(|cause| CodedRefusal::new(response::SYSTEM_ERROR, CodedText::of_error(cause)))?;
        let origin = message.property(property_name::RETRY_TOPIC).map(str::to_owned);
        message.properties = properties_of_copy(record, &message.properties) + &self.keys().own_properties;
        match retries {
            Some(retries) => self.resend_to_group(message, origin.as_deref(), group, retries),
            None => self.resend(message, origin, record),
        }
    }

    /// Resends what one read finds, and moves `at` past the last dead letter that was sent or skipped.
    #[allow(clippy::too_many_arguments, reason = "one loop in two functions")]
    fn resend_batch(
        &self,
        topic: &str,
        queue_id: i32,
        at: &mut i64,
        end: i64,
        max: usize,
        count: &mut usize,
        resend: &mut impl FnMut(&Bytes, &MessageRecord<'_>) -> Result<bool, CodedRefusal>,
    ) -> Result<(), CodedRefusal> {
        let limits = ReadLimits::messages(BATCH_MAX.min(max - *count));
        let found = self.store.read(topic, queue_id, QueueOffset(*at), &limits, &|_| true, None);
        for bytes in &found.records {
            for record in MessageRecord::decode_all(bytes) {
                let Ok(record) = record else {
                    tracing::error!(topic, queue_id, from = *at, "skipped a dead letter that cannot be read");
                    continue;
                };
                if record.queue_offset >= end || *count == max {
                    return Ok(());
                }
                *count += usize::from(resend(bytes, &record)?);
                *at = record.queue_offset + 1;
            }
        }
        // Also past dead letters that are damaged or gone.
        *at = found.next_begin_offset.0.clamp(*at, end);
        Ok(())
    }

    fn resend(
        &self,
        message: InnerMessage,
        origin: Option<String>,
        letter: &MessageRecord<'_>,
    ) -> Result<(), CodedRefusal> {
        let queue_offset = letter.queue_offset;
        let Some(origin) = origin else {
            let remark = without_origin(&message.topic, queue_offset);
            return Err(CodedRefusal::new(response::MESSAGE_ILLEGAL, remark));
        };
        if name::is_sending_forbidden(&origin) {
            let remark = coded!(
                "dead-letter-origin-forbidden",
                "dead letter {queue_offset} came from system topic \"{origin}\", which does not accept messages",
                queue_offset,
                origin
            );
            return Err(CodedRefusal::new(response::NO_PERMISSION, remark));
        }
        let known = self.topics.get(&origin).or_else(|| self.topics.create_in_send("TBW102", &origin, 4));
        let config = known.ok_or_else(|| topic_not_exist(&origin))?;
        self.topics.confirm(&origin);
        let queue_id = is_ordered(letter).then(|| {
            let id = letter.property(property_name::UNIQ_KEY);
            let same_id = id.map_or_default(|id| self.records_with_id(&origin, id));
            queue_of_copy(letter, &same_id, config.write_queue_nums)
        });
        self.put_anew(message, &config, queue_id.flatten())
    }

    /// Sends a dead letter to the retry topic of its group, which then has all its retries again. A group that pops has
    /// one for each topic.
    fn resend_to_group(
        &self,
        mut message: InnerMessage,
        origin: Option<&str>,
        group: &str,
        retries: &TopicConfig,
    ) -> Result<(), CodedRefusal> {
        let origin = origin.map(|origin| normal_topic(origin, group).to_owned());
        let popped = origin.as_deref().filter(|_| !self.reads_its_retry_topic(group)).and_then(|origin| {
            let [first_form, second_form] = retry_topics(origin, group);
            let topic = if self.keys().enable_retry_topic_v2 { second_form } else { first_form };
            super::begin(self, group, &topic, 1);
            self.topics.get(&topic)
        });
        let retries = popped.as_deref().unwrap_or(retries);
        if let Some(origin) = origin {
            // Clients show the message to the application under this topic.
            message.set_property(property_name::RETRY_TOPIC, &origin);
        }
        self.put_anew(message, retries, None)
    }

    /// Says whether a group reads the one topic for all its retries: its members subscribe to that unless they are gRPC
    /// clients. While none is online its progress there tells.
    fn reads_its_retry_topic(&self, group: &str) -> bool {
        let topic = name::retry_topic(group);
        match self.consumers.group(group).filter(|group| !group.members.is_empty()) {
            Some(group) => group.subscriptions.contains_key(&topic),
            None => self.offsets.begun(group, &topic, 0).is_some(),
        }
    }

    fn put_anew(
        &self,
        mut message: InnerMessage,
        config: &TopicConfig,
        queue_id: Option<i32>,
    ) -> Result<(), CodedRefusal> {
        message.topic.clone_from(&config.topic_name);
        message.queue_id = queue_id.unwrap_or_else(|| fastrand::i32(0..config.write_queue_nums.max(1)));
        message.sys_flag &= !sys_flag::TRANSACTION_ROLLBACK;
        message.reconsume_times = 0;
        message.prepared_transaction_offset = 0;
        self.put_inner(message).map(|_| ())
    }
}

#[cfg(test)]
mod tests {
    use crate::wire::message;
    use rmq_lite_protocol::dead_letter::properties_of_resent;

    /// A dead letter of an orderly consumer is resent with the properties that its producer set.
    #[test]
    fn what_an_orderly_consumer_wrote_is_left_out() {
        let join = |pairs: &[(&str, &str)]| {
            let mut text = String::new();
            for (name, value) in pairs {
                message::append_property(&mut text, name, value);
            }
            text
        };
        let letter = join(&[
            ("UNIQ_KEY", "K"),
            ("MIN_OFFSET", "0"),
            ("MAX_OFFSET", "7"),
            ("CONSUME_START_TIME", "1700000000000"),
            ("ORIGIN_MESSAGE_ID", "K"),
            ("RETRY_TOPIC", "T"),
            ("RECONSUME_TIME", "3"),
            ("MAX_RECONSUME_TIMES", "2"),
            ("__SHARDINGKEY", "order 1"),
            ("DELAY", "5"),
            ("TAGS", "paid"),
            ("colour", "red"),
        ]);
        let kept = [("UNIQ_KEY", "K"), ("__SHARDINGKEY", "order 1"), ("TAGS", "paid"), ("colour", "red")];
        assert_eq!(properties_of_resent(&letter), join(&kept));
    }
}
