//! Takes a pop's messages from the queues of a topic and of its retries.

use super::log_record::{Key, Redelivery};
use super::order::GroupQueue;
use super::receipt::{ORDERLY, ReceiptHandle, TopicKind};
use super::revive::check_point;
use super::scan::Scan;
use super::{BATCH_BYTES_MAX, Popped, Request, Taken};
use crate::broker::Broker;
use crate::broker::event::QueueRead;
use crate::broker::priority::QueueOrder;
use crate::store::{GetMessageStatus, QueueOffset, ReadLimits, ReadOutcome, RecordFilter};

impl Request {
    /// Takes what there is, up to the number asked for.
    pub(super) fn pop(&self, broker: &Broker) -> Popped {
        // Priorities may have added queues while the request was held.
        let (queue_order, queue_nums) = if self.order {
            (QueueOrder::Random, self.queue_nums)
        } else {
            broker.queue_order(&self.topic, &self.group).unwrap_or((QueueOrder::Random, self.queue_nums))
        };
        let mut popped = Popped {
            queue_order,
            time: broker.pop.times.next(&broker.clock, None),
            revive_queue_id: broker.pop.log.next_queue(),
            ..Popped::default()
        };
        let chance = fastrand::i32(0..100);
        let (retry_percent, from) = match queue_order {
            QueueOrder::Priority => (broker.keys().pop_from_retry_probability_for_priority, 0),
            _ => (broker.keys().pop_from_retry_probability, chance),
        };
        let retry_first = self.order || chance < retry_percent;
        let retries = if self.with_retries { self.retries(broker) } else { Default::default() };
        let pop_retries = |popped: &mut Popped| {
            for (topic, queues) in &retries {
                self.pop_queues(broker, topic, *queues, from, popped);
            }
        };
        if retry_first {
            pop_retries(&mut popped);
        }
        if self.queue_id < 0 {
            self.pop_queues(broker, &self.topic, queue_nums, from, &mut popped);
        } else {
            self.pop_queue(broker, &self.topic, self.queue_id, &mut popped);
        }
        if !retry_first {
            pop_retries(&mut popped);
        }
        popped
    }

    /// Pops from the queues of a topic, but locks and reads only those that can yield a message.
    fn pop_queues(&self, broker: &Broker, topic: &str, queue_nums: i32, from: i32, popped: &mut Popped) {
        let Ok(count @ 1..) = usize::try_from(queue_nums) else { return };
        // Offsets first: a queue that ends at its offset afterwards had no backlog when they were read.
        let committed = broker.offsets.committed_without_reset(&self.group, topic, count);
        let bounds = broker.store.topic_bounds(topic, count);
        let is_meant = |queue_id: &i32| {
            *topic != *self.topic
                || self.queues.as_ref().is_none_or(|queues| queues.binary_search(queue_id).is_ok())
        };
        let is_downwards = broker.keys().priority_order_asc;
        let places = (0..queue_nums).map(|at| if is_downwards { queue_nums - 1 - at } else { at });
        for queue_id in places.map(|at| (from + at) % queue_nums).filter(is_meant) {
            match committed[queue_id as usize].map(|offset| bounds[queue_id as usize].max - offset) {
                Some(0) => {}
                // An ordered pop counts only queues that are not blocked.
                Some(backlog) if self.is_full(popped) && !self.order => popped.rest += backlog.max(0),
                _ => self.pop_queue(broker, topic, queue_id, popped),
            }
        }
    }

    /// Says whether the pop reads no further queue.
    fn is_full(&self, popped: &Popped) -> bool {
        popped.count == self.max || popped.bytes >= BATCH_BYTES_MAX || popped.is_closed
    }

    pub(super) fn pop_queue(&self, broker: &Broker, topic: &str, queue_id: i32, popped: &mut Popped) {
        let queue = self.group_queue(topic, queue_id);
        let in_order = self.order && *topic == *self.topic;
        let _lock = broker.pop.lock(queue);
        let mut offset = broker.pop_offset(queue, self.init_mode, true);
        if in_order {
            let (attempt, now_ms) = (self.attempt.as_deref(), popped.time.clock_ms);
            if broker.pop.orders.blocked_until_ms(queue, attempt, now_ms).is_some() {
                return;
            }
        }
        if self.is_full(popped) {
            popped.rest += (broker.store.max_offset_in_queue(topic, queue_id).0 - offset.0).max(0);
            return;
        }
        let left = self.max - popped.count;
        let mut found = self.read(broker, queue, offset, left);
        if matches!(
            found.status,
            GetMessageStatus::OffsetTooSmall
                | GetMessageStatus::OffsetOverflowBadly
                | GetMessageStatus::OffsetFoundNull
        ) {
            offset = found.next_begin_offset;
            broker.pop_committed(queue, offset);
            found = self.read(broker, queue, offset, left);
        }
        let (mut scan, scanned) = (Scan::of(topic, &found), found.message_count);
        if self.stops_at_fifo && !self.order && *topic == *self.topic && scan.has_fifo {
            popped.met_fifo = true;
            return;
        }
        if broker.chaos_holds_pop(&self.group, topic, in_order, &mut found) {
            return;
        }
        if found.message_count != scanned {
            // Chaos has shortened the read.
            scan = Scan::of(topic, &found);
        }
        if popped.queue_order == QueueOrder::RandomUntilPriority && scan.has_priority {
            // From before a restart, a seed or a former leader. The next round reads in priority order.
            broker.note_priority(&self.topic);
            popped.rest += (found.max_offset.0 - offset.0).max(0);
            (popped.is_closed, popped.has_unread) = (true, true);
            return;
        }
        let next = found.next_begin_offset;
        popped.is_closed =
            popped.queue_order == QueueOrder::Priority && offset < next && next < found.max_offset;
        let (offsets, gaps) = (scan.offsets, broker.gaps_passed(topic, queue_id, offset, &found));
        // Recorded before the committed offset passes the messages, which would look skipped otherwise.
        let read = || QueueRead {
            // A message can be stored after the pop began.
            at_ms: broker.clock.now_ms(),
            group: &self.group,
            topic,
            queue_id,
            offsets: offset.0..next.0,
            gaps: &gaps,
            client: self.client,
            filter: &self.filter,
            expression: &self.expression,
            client_tags: "",
        };
        if !offsets.is_empty() {
            // Timed before the checkpoint, whose retry may follow at once.
            let read = read();
            let receipt = ReceiptHandle {
                start_offset: offset.0,
                pop_time_ms: popped.time.receipt_ms,
                invisible_ms: self.invisible_ms,
                revive_queue_id: if in_order { ORDERLY } else { popped.revive_queue_id },
            };
            let counts = if in_order {
                let (attempt, time_ms) = (self.attempt.as_deref(), popped.time.receipt_ms);
                let invisible_ms = popped.time.clock_ms + self.invisible_ms - time_ms;
                let counts = broker.pop.orders.popped(queue, attempt, time_ms, invisible_ms, &offsets);
                broker.events.popped_in_order(&read, &offsets);
                broker.saving.soon();
                Some(counts)
            } else if leave_check_point(broker, queue, &receipt, &offsets, popped.time.clock_ms) {
                broker.events.popped(&read, &offsets);
                broker.pop_committed(queue, next);
                None
            } else {
                popped.rest += found.message_count as i64;
                return;
            };
            popped.count += found.message_count;
            popped.bytes += found.message_bytes;
            popped.rest += (found.max_offset.0 - next.0).max(0);
            // A retry topic that is popped by its own name is a topic like any other.
            let kind = if *topic == *self.topic { TopicKind::Normal } else { TopicKind::of(topic) };
            popped.taken.push(Taken { topic: topic.into(), kind, queue_id, receipt, offsets, counts, found });
        } else if matches!(
            found.status,
            // Found messages are damaged, all of them.
            GetMessageStatus::Found
                | GetMessageStatus::NoMatchedMessage
                | GetMessageStatus::MessageWasRemoving
        ) {
            if found.status == GetMessageStatus::NoMatchedMessage {
                broker.events.popped(&read(), &[]);
            }
            broker.pop_committed(queue, next);
            popped.rest += (found.max_offset.0 - next.0).max(0);
            // Only after progress, or the next read would be the same one.
            let has_moved =
                broker.offsets.query(&self.group, topic, queue_id).is_some_and(|now| now > offset);
            popped.has_unread |= has_moved && next < found.max_offset;
        }
    }

    pub(super) fn read(
        &self,
        broker: &Broker,
        queue: GroupQueue<'_>,
        offset: QueueOffset,
        count: usize,
    ) -> ReadOutcome {
        let by_code = |code| self.filter.matches_code(code);
        let by_record = |record: &[u8]| self.filter.matches_record(record);
        let by_record: Option<RecordFilter<'_>> = self.filter.needs_record().then_some(&by_record);
        let limits = ReadLimits::messages(count);
        broker.store.read(queue.topic, queue.queue_id, offset, &limits, &by_code, by_record)
    }
}

/// Records what is about to be given out; says whether that succeeded.
fn leave_check_point(
    broker: &Broker,
    queue: GroupQueue<'_>,
    receipt: &ReceiptHandle,
    offsets: &[i64],
    now_ms: i64,
) -> bool {
    let key = Key::new(queue, receipt);
    if let Err(refusal) = check_point(broker, receipt, &key, offsets, Redelivery::Counted, now_ms) {
        let (topic, group) = (queue.topic, queue.group);
        tracing::warn!(
            topic,
            group,
            cause = refusal.remark,
            "cannot store the POP checkpoint, so no messages were delivered"
        );
        return false;
    }
    broker.stats.topic(queue.topic).group(queue.group).check_pointed();
    true
}
