//! Receiving messages of lite topics, acknowledging them, and changing their invisible time.
//!
//! Events and statistics name a message by its position in the parent topic, so that they do not grow with the number of lite
//! topics. Mirrors `PopLiteMessageProcessor` and the lite parts of `AckMessageProcessor` and `ChangeInvisibleTimeProcessor`.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use rmq_lite_protocol::lite::{lmq_name, split_lmq_name};
use rmq_lite_text::CodedText;
use tokio::sync::Notify;

use super::batch::{Batch, Delivery, State};
use super::invalid;
use crate::broker::event::QueueRead;
use crate::broker::filter::tag::asks_for;
use crate::broker::group::attributes;
use crate::broker::pop::receipt::{PopHandle, ReceiptHandle, TopicKind};
use crate::broker::pop::times::PopTime;
use crate::broker::pop::{self, PoppedMessage};
use crate::broker::refusal::{needed_name, not_endless, not_saved, topic_not_exist};
use crate::broker::topic::perm;
use crate::broker::{Broker, OFFSETS_FILE};
use crate::remoting::{Peer, Refusal};
use crate::store::{GetMessageStatus, PhysicalOffset, QueueOffset, ReadLimits, ReadOutcome, lmq};
use crate::wire::body::group::SubscriptionGroupConfig;
use crate::wire::code::response;
use crate::wire::message::{MessageRecord, property_name};

/// Messages that one receive may ask for.
const BATCH_MAX: i32 = 32;
/// A receive reads no further lite topic once it has this many bytes, so that its response fits into a frame.
const BATCH_BYTES_MAX: usize = 4 << 20;
/// A receive never waits longer.
const POLL_MAX: Duration = Duration::from_mins(10);
/// Offers that a receive checks before other tasks run.
const OFFERS_AT_ONCE: usize = 256;
/// When a lite topic that could not be read is tried again.
const READ_RETRY_MS: i64 = 1_000;

/// A request for the messages of a client's lite topics.
pub(crate) struct LiteReceive<'a> {
    pub(crate) client_id: &'a str,
    pub(crate) group: &'a str,
    /// The parent topic.
    pub(crate) topic: &'a str,
    pub(crate) max: i32,
    pub(crate) invisible_ms: i64,
    pub(crate) poll: Duration,
    /// A request with the ID of an earlier one gets the same messages again.
    pub(crate) attempt_id: Option<&'a str>,
    pub(crate) client: SocketAddr,
}

/// A received message. Its handle has queue 0 and the offset in the lite topic; its record is as stored.
pub(crate) struct LiteMessage {
    pub(crate) lite_topic: Arc<str>,
    pub(crate) popped: PoppedMessage,
    was_acknowledged: bool,
}

/// What one look at a client's inbox has found.
struct Round {
    messages: Vec<LiteMessage>,
    bytes: usize,
    time: PopTime,
    client_id: Arc<str>,
    attempt_id: Option<Arc<str>>,
    /// Set by a look that takes nothing.
    has_backlog: bool,
}

impl Broker {
    /// Takes messages of the client's lite topics, and waits if there are none. Takes nothing while it waits, so it can be
    /// cancelled.
    pub(crate) async fn receive_lite(&self, request: &LiteReceive<'_>) -> Result<Vec<LiteMessage>, Refusal> {
        if request.max > BATCH_MAX {
            let host = self.address().host().to_owned();
            return Err(invalid(format!("the broker[{host}] pop message's num is greater than {BATCH_MAX}")));
        }
        if request.max < 1 {
            return Err(invalid(format!("maxMsgNum must be between 1 and {BATCH_MAX}, not {}", request.max)));
        }
        pop::check_invisible(self, request.invisible_ms)?;
        let came_ms = self.clock.now_ms();
        let Some(round) = self.poll_lite(request).await? else { return Ok(Vec::new()) };
        let waited_ms = (round.time.clock_ms - came_ms).max(0).unsigned_abs();
        self.stats.got(request.group, request.topic, round.messages.len(), round.bytes, waited_ms);
        Ok(round.messages)
    }

    /// Says whether a client could receive a message, as soon as it can. `request.max` must be 0.
    pub(super) async fn has_lite_message(&self, request: &LiteReceive<'_>) -> Result<bool, Refusal> {
        Ok(self.poll_lite(request).await?.is_some())
    }

    /// Looks at the client's inbox until there is something, or the time is over.
    async fn poll_lite(&self, request: &LiteReceive<'_>) -> Result<Option<Round>, Refusal> {
        let mut config = self.check_lite_receive(request)?;
        let mut is_over = request.poll.is_zero() || !self.keys().long_polling_enable;
        let time_over = self.clock.sleep(request.poll.min(POLL_MAX));
        tokio::pin!(time_over);
        let mut inbox: Option<Arc<Notify>> = None;
        loop {
            // Both are registered before the look, so that nothing is missed. No message arrives in queue -1: the hold ends
            // only when the broker stops or changes its role, or the parent topic is deleted.
            let watched = inbox.clone();
            let mut waits = watched.as_ref().map(|wake| {
                let held =
                    self.hold.hold(request.topic, -1, QueueOffset(i64::MAX), self.lite.no_filter.clone());
                (wake.notified(), held)
            });
            if self.is_slave() || self.has_lost_lease() {
                return Err(self.not_served_by_slave());
            }
            let round = self.take_lite(&config, request)?;
            let (wake, has_more) =
                self.lite.with_group(&config, |group| group.inbox_of(request.client_id)).unwrap_or_default();
            if round.has_backlog || !round.messages.is_empty() {
                if has_more {
                    wake.notify_one();
                }
                return Ok(Some(round));
            }
            if self.is_stopping() || is_over && !has_more {
                return Ok(None);
            }
            let is_watched = watched.as_ref().is_some_and(|watched| Arc::ptr_eq(watched, &wake));
            if has_more {
                tokio::task::yield_now().await;
            } else if let Some((offered, mut held)) = waits.take().filter(|_| is_watched) {
                tokio::select! {
                    () = offered => {}
                    () = held.woken() => {}
                    () = &mut time_over => is_over = true,
                }
                let is_bound = |now: &Arc<_>| attributes::lite_bind_topic(now) == Some(request.topic);
                match self.groups.get(request.group).filter(is_bound) {
                    Some(now) if now.consume_enable => config = now,
                    _ => return Ok(None),
                }
            } else {
                // The inbox and this call have one reference each, and every waiting receive has three.
                let waiting = Arc::strong_count(&wake).saturating_sub(2) / 3;
                if waiting >= usize::try_from(self.keys().pop_polling_size).unwrap_or_default() {
                    return Err(Refusal::new(response::POLLING_FULL, "polling full"));
                }
                inbox = Some(wake.clone());
            }
        }
    }

    fn check_lite_receive(&self, request: &LiteReceive<'_>) -> Result<Arc<SubscriptionGroupConfig>, Refusal> {
        let LiteReceive { group, topic, .. } = *request;
        let forbidden = |remark: String| Err(Refusal::new(response::NO_PERMISSION, remark));
        needed_name("clientId", request.client_id)?;
        not_endless("attemptId", request.attempt_id.unwrap_or_default())?;
        if self.keys().broker_permission & perm::READ == 0 {
            return forbidden(format!("the broker[{}] pop message is forbidden", self.address().host()));
        }
        let parent = self.topics.get(topic).ok_or_else(|| topic_not_exist(topic))?;
        if parent.perm & perm::READ == 0 {
            return forbidden(format!("the topic [{topic}] peeking message is forbidden"));
        }
        if !self.is_lite_parent(&parent) {
            return Err(invalid(format!("the topic [{topic}] message type not match")));
        }
        let config = self.bound_group(group, topic)?;
        if !config.consume_enable {
            return forbidden(format!("subscription group no permission, {group}"));
        }
        self.topics.confirm(topic);
        Ok(config)
    }

    /// Fills one response from the lite topics in the client's inbox.
    fn take_lite(
        &self,
        config: &SubscriptionGroupConfig,
        request: &LiteReceive<'_>,
    ) -> Result<Round, Refusal> {
        let max = usize::try_from(request.max).unwrap_or_default();
        let _lock = self.lock_lite_group(request.group);
        let mut round = Round {
            messages: Vec::new(),
            bytes: 0,
            time: self.pop.times.next(&self.clock, None),
            client_id: self.enter_lite_client(config, request.client_id)?,
            attempt_id: request.attempt_id.filter(|id| !id.is_empty()).map(Arc::from),
            has_backlog: false,
        };
        let liveness_ms = self.clock.liveness_ms();
        let (released, repeated) = self.lite.with_group(config, |group| {
            if let Some(client) = group.client_mut(request.client_id) {
                client.last_receive_ms = Some(liveness_ms);
            }
            let repeated = round.attempt_id.as_ref().map(|id| group.of_attempt(request.client_id, id));
            (group.release_due(round.time.clock_ms), repeated.unwrap_or_default())
        });
        if released > 0 {
            self.due.delivered();
        }
        for (lmq, count) in repeated {
            let count = count.min(max - round.messages.len());
            if count > 0 {
                self.take_lite_batch(request, &lmq, count, &mut round);
            }
        }
        for _ in 0..OFFERS_AT_ONCE {
            if max > 0 && (round.messages.len() == max || round.bytes >= BATCH_BYTES_MAX) {
                break;
            }
            let next =
                self.lite.table.lock().get_mut(request.group).map(|it| it.next_offered(request.client_id));
            let Some(lmq) = next.flatten() else { break };
            if max > 0 {
                self.take_lite_batch(request, &lmq, max - round.messages.len(), &mut round);
            } else if self.lite_position(request.group, &lmq) != self.store.max_offset_in_queue(&lmq, 0).0 {
                self.lite.offer(request.group, &lmq);
                round.has_backlog = true;
                break;
            }
        }
        Ok(round)
    }

    /// Adds up to `count` messages of one lite topic to a response, and blocks the lite topic.
    fn take_lite_batch(&self, request: &LiteReceive<'_>, lmq: &Arc<str>, count: usize, round: &mut Round) {
        let Some((from, found)) = self.read_lite(request.group, lmq, count) else { return };
        // A message can be stored after the round began.
        let at_ms = self.clock.now_ms();
        let (end, first) = (found.next_begin_offset.0, round.messages.len());
        let visible_ms = round.time.clock_ms.saturating_add(request.invisible_ms);
        let has_gaps = end - from != found.message_count as i64;
        let lite_topic = Arc::<str>::from(split_lmq_name(lmq).unwrap_or_default().1);
        let mut messages = Vec::with_capacity(found.message_count);
        let records = found.records.iter().flat_map(|piece| {
            MessageRecord::decode_with_bytes(piece).map(move |(bytes, record)| (piece, bytes, record))
        });
        for (position, (piece, bytes, record)) in (from..).zip(records) {
            let Ok(record) = record else { continue };
            let offset = if has_gaps { lmq::offset_in(&record, lmq).unwrap_or(position) } else { position };
            let parent = (record.queue_id, record.queue_offset);
            let state = State::Delivered;
            messages.push(Delivery {
                offset,
                parent,
                visible_ms,
                attempt: 1,
                state,
                was_acknowledged: false,
            });
            let handle = PopHandle {
                receipt: ReceiptHandle::orderly(round.time.receipt_ms, request.invisible_ms),
                kind: TopicKind::Normal,
                queue_id: 0,
                queue_offset: QueueOffset(offset),
            };
            let popped = PoppedMessage {
                record: piece.slice_ref(bytes),
                physical_offset: PhysicalOffset(record.physical_offset),
                handle,
                deliveries: Some(1),
            };
            round.messages.push(LiteMessage {
                lite_topic: lite_topic.clone(),
                popped,
                was_acknowledged: false,
            });
            let read = QueueRead {
                at_ms,
                group: request.group,
                topic: request.topic,
                queue_id: parent.0,
                offsets: parent.1..parent.1 + 1,
                gaps: &[],
                client: request.client,
                filter: &self.lite.no_filter,
                expression: "",
                client_tags: "",
            };
            self.events.popped(&read, &[parent.1]);
        }
        if messages.is_empty() {
            // All of them are damaged.
            self.commit_lite(request.group, lmq, end);
            return self.restart_lite_topic(request.group, lmq);
        }
        round.bytes += found.message_bytes;
        let batch = Batch {
            client_id: round.client_id.clone(),
            attempt_id: round.attempt_id.clone(),
            pop_time_ms: round.time.receipt_ms,
            end,
            messages,
            due_ms: None,
        };
        if let Some(group) = self.lite.table.lock().get_mut(request.group) {
            for (message, counted) in
                round.messages[first..].iter_mut().zip(&group.deliver(lmq, batch).messages)
            {
                message.popped.deliveries = Some(counted.attempt);
                message.was_acknowledged = counted.was_acknowledged;
            }
        }
        self.lite.schedule(visible_ms);
    }

    /// Reads from a group's offset, and returns that with the messages. If the offset points at no message, corrects it and
    /// offers the lite topic again.
    fn read_lite(&self, group: &str, lmq: &Arc<str>, count: usize) -> Option<(i64, ReadOutcome)> {
        let committed = self.offsets.query(group, lmq, 0).map(|offset| offset.0);
        let from = committed.unwrap_or_else(|| self.initial_lite_offset(lmq));
        let found = self.store.read(lmq, 0, QueueOffset(from), &ReadLimits::messages(count), &|_| true, None);
        let next = match found.status {
            GetMessageStatus::Found => {
                if committed.is_none() {
                    self.commit_lite(group, lmq, from);
                }
                return Some((from, found));
            }
            GetMessageStatus::NoMatchedLogicQueue
            | GetMessageStatus::NoMessageInQueue
            | GetMessageStatus::OffsetOverflowOne => return None,
            // The lite topic was deleted and has started over.
            GetMessageStatus::OffsetOverflowBadly => found.min_offset.0,
            _ => found.next_begin_offset.0,
        };
        if next == from {
            let due_ms = self.clock.now_ms() + READ_RETRY_MS;
            self.lite.table.lock().get_mut(group)?.offer_at(lmq, due_ms);
            self.lite.schedule(due_ms);
        } else {
            self.commit_lite(group, lmq, next);
            self.restart_lite_topic(group, lmq);
        }
        None
    }

    /// Acknowledges a message. A handle that no longer holds it, as after a restart, changes nothing.
    pub(crate) fn ack_lite(
        &self,
        group: &str,
        topic: &str,
        lite_topic: &str,
        handle: &PopHandle,
        client: SocketAddr,
    ) -> Result<(), Refusal> {
        let lmq = self.check_lite_handle(group, topic, lite_topic, handle)?;
        self.saving.check(&[OFFSETS_FILE]).map_err(|why| not_saved(CodedText::of_error(why)))?;
        let _lock = self.lock_lite_group(group);
        let now_ms = self.clock.now_ms();
        let mut table = self.lite.table.lock();
        let Some(state) = table.get_mut(group) else { return Ok(()) };
        let Some(batch) = state.batch_mut(&lmq) else { return Ok(()) };
        let before = batch.next_offset();
        let Some(message) = batch.held(handle.queue_offset.0, handle.receipt.pop_time_ms) else {
            return Ok(());
        };
        message.state = State::Acknowledged;
        let (queue_id, parent_offset) = message.parent;
        let (next, is_finished) = (batch.next_offset(), batch.visible_ms().is_none());
        let (finished, due_ms) =
            if is_finished { (state.drop_batch(&lmq), None) } else { (None, state.reschedule(&lmq, now_ms)) };
        drop(table);
        if let Some(due_ms) = due_ms {
            self.lite.schedule(due_ms);
        }
        self.events.settled((group, topic, queue_id), parent_offset);
        self.events.acknowledged(now_ms, group, topic, queue_id, parent_offset, client);
        if let Some(stats) = self.stats.known_group(group, topic) {
            stats.acked(1);
        }
        if next == before {
            return Ok(());
        }
        // The lite topic may have been deleted meanwhile.
        let max = self.store.max_offset_in_queue(&lmq, 0).0;
        if next > max || !self.commit_lite(group, &lmq, next) {
            self.restart_lite_topic(group, &lmq.into());
        } else if let Some((lmq, _)) = finished.filter(|_| next < max) {
            self.lite.offer(group, &lmq);
        }
        Ok(())
    }

    /// Makes a message visible after `invisible_ms`, and returns its new receipt; `None` if the handle no longer holds it.
    /// With `suspend` that applies to its whole batch, whose next delivery is not a new attempt.
    pub(crate) fn set_lite_invisible_time(
        &self,
        group: &str,
        topic: &str,
        lite_topic: &str,
        handle: &PopHandle,
        invisible_ms: i64,
        suspend: bool,
    ) -> Result<Option<ReceiptHandle>, Refusal> {
        let lmq = self.check_lite_handle(group, topic, lite_topic, handle)?;
        pop::check_invisible(self, invisible_ms)?;
        let _lock = self.lock_lite_group(group);
        let (now_ms, pop_time_ms) = (self.clock.now_ms(), handle.receipt.pop_time_ms);
        let visible_ms = now_ms.saturating_add(invisible_ms);
        let mut table = self.lite.table.lock();
        let Some(state) = table.get_mut(group) else { return Ok(None) };
        let Some(batch) = state.batch_mut(&lmq) else { return Ok(None) };
        let Some(message) = batch.held(handle.queue_offset.0, pop_time_ms) else { return Ok(None) };
        if suspend {
            batch.suspend(visible_ms);
        } else {
            message.visible_ms = visible_ms;
            if message.state == State::Delivered {
                message.state = State::Postponed;
            }
        }
        let due_ms = state.reschedule(&lmq, now_ms);
        drop(table);
        if let Some(due_ms) = due_ms {
            self.lite.schedule(due_ms);
        }
        Ok(Some(ReceiptHandle::orderly(pop_time_ms, (visible_ms - pop_time_ms).max(0))))
    }

    /// Returns the LMQ of a handle's message.
    fn check_lite_handle(
        &self,
        group: &str,
        topic: &str,
        lite_topic: &str,
        handle: &PopHandle,
    ) -> Result<String, Refusal> {
        if self.is_slave() {
            return Err(self.not_served_by_slave());
        }
        if self.groups.with(group, |config| attributes::lite_bind_topic(config) == Some(topic)) != Some(true)
        {
            return Err(invalid("group type or bind topic not match.".to_owned()));
        }
        if handle.queue_id != 0 || !handle.receipt.is_orderly() {
            return Err(invalid("ack queue illegal.".to_owned()));
        }
        not_endless("liteTopic", lite_topic)?;
        let lmq = lmq_name(topic, lite_topic);
        if handle.queue_offset > self.store.max_offset_in_queue(&lmq, 0) {
            return Err(Refusal::new(response::NO_MESSAGE, "ack offset illegal."));
        }
        Ok(lmq)
    }

    /// Removes a received message that a gRPC consumer must not get, and says whether it did. A message whose tag is not
    /// among `tags` is acknowledged, and one that has used up the group's retries becomes a dead letter.
    pub(crate) async fn discard_undeliverable_lite(
        self: &Arc<Self>,
        group: &str,
        topic: &str,
        tags: &str,
        message: &LiteMessage,
        peer: &Arc<Peer>,
    ) -> Result<bool, Refusal> {
        let popped = &message.popped;
        let record = (tags != "*").then(|| MessageRecord::decode(&popped.record).ok()).flatten();
        if let Some(record) = record.filter(|record| !asks_for(tags, record.property(property_name::TAGS))) {
            self.events.dropped_by_client((group, topic, record.queue_id), record.queue_offset);
        } else {
            let retries = popped.deliveries.unwrap_or(1) - 1;
            if retries == 0 || retries <= self.group_config_or_default(group).retry_max_times {
                return Ok(false);
            }
            if !message.was_acknowledged {
                self.copy_to_dlq(group, topic, popped.physical_offset, peer).await?;
            }
        }
        self.ack_lite(group, topic, &message.lite_topic, &popped.handle, peer.address())?;
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::broker::tests::kit::Kit;

    #[tokio::test]
    async fn a_message_stored_during_a_receive_is_delivered_after_it_is_stored() {
        let kit = Kit::start(&[]).await;
        kit.broker.topics.create_in_send("TBW102", "T", 1).unwrap();
        let request = LiteReceive {
            client_id: "c",
            group: "g",
            topic: "T",
            max: 1,
            invisible_ms: 60_000,
            poll: Duration::ZERO,
            attempt_id: None,
            client: ([127, 0, 0, 1], 1).into(),
        };
        let mut round = Round {
            messages: Vec::new(),
            bytes: 0,
            time: PopTime::at(kit.clock.now_ms()),
            client_id: "c".into(),
            attempt_id: None,
            has_backlog: false,
        };
        kit.clock.travel(Duration::from_secs(1));
        kit.put("T", 0, &["m"], "UNIQ_KEY\u{1}K1\u{2}__LITE_TOPIC\u{1}x\u{2}");
        kit.broker.take_lite_batch(&request, &"%LMQ%$T$x".into(), 1, &mut round);
        let timelines = kit.broker.timeline(Some("T"), "K1");
        let steps: Vec<_> = timelines[0].steps.iter().map(|step| step.what).collect();
        assert_eq!(steps, ["sent", "stored", "delivered"]);
    }
}
