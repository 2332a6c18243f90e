//! Asks producers what became of their half messages, and gives up those that no producer decides.
//!
//! One task sleeps until the next half message is due. A question goes to any connected producer of the group or,
//! before the first heartbeat, which clients send every half minute, to the last sender. Without either, the half
//! message waits for a producer and no check is counted. Mirrors `TransactionalMessageServiceImpl.check`,
//! `AbstractTransactionalMessageCheckListener` and `DefaultTransactionalMessageCheckListener`, which read the whole
//! queue in rounds and count checks even if no producer was asked.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::BytesMut;

use super::resend::SEND_AGAIN_MS;
use super::table::RestartOffsets;
use super::{
    CHECK_IMMUNITY, CHECK_TIMES, GROUP, Half, PREPARED_QUEUE_OFFSET, QUEUE_ID, Question, State, Stored,
    TransactionOutcome, key_of,
};
use crate::broker::Broker;
use crate::broker::inner::InnerMessage;
use crate::broker::name::{
    CLIENT_NAME_BYTES_MAX, TRANS_CHECK_MAX_TIME_TOPIC, TRANS_HALF_TOPIC, TRANS_OP_HALF_TOPIC,
};
use crate::broker::topic::perm;
use crate::clock::NEVER_MS;
use crate::config::keys::{BrokerKeys, Timings};
use crate::remoting::peer::Presence;
use crate::remoting::{Peer, Refusal};
use crate::store::{PhysicalOffset, QueueOffset, Receipt};
use crate::wire::code::request;
use crate::wire::command::Request;
use crate::wire::header::transaction::CheckTransactionStateRequestHeader;
use crate::wire::message::property_name::{PGROUP, REAL_QID, REAL_TOPIC, UNIQ_KEY};
use crate::wire::message::{MessageRecord, NewRecord, body_crc, offset_message_id};

/// Interval at which progress is saved, as far as the log is on the disk.
const KEEP_PROGRESS: Duration = Duration::from_millis(KEEP_PROGRESS_MS as u64);
/// The same in milliseconds.
pub(super) const KEEP_PROGRESS_MS: i64 = 1_000;
/// Half messages that are checked before other tasks may run.
const CHECKS_AT_ONCE: usize = 64;
/// Most records of decisions kept because of one undecided half message; beyond that it moves to its queue's end.
pub(super) const OPS_BEHIND_MAX: usize = 100_000;

/// Progress that may be saved once the log is on the disk up to `log_end`.
struct TransactionProgress {
    log_end: PhysicalOffset,
    offsets: RestartOffsets,
}

/// Checks the half messages that are due and saves progress, until the broker stops.
pub(in super::super) async fn run(broker: Arc<Broker>) {
    let mut candidate: Option<TransactionProgress> = None;
    let mut sleeper = broker.transactions.alarm.sleeper(&broker.clock);
    loop {
        let mut looked_at = 0;
        while look_at_next(&broker) || move_on(&broker) {
            looked_at += 1;
            if looked_at % CHECKS_AT_ONCE == 0 {
                tokio::task::yield_now().await;
            }
        }
        if let Some(progress) =
            candidate.take_if(|progress| broker.store.flushed_offset() >= progress.log_end)
        {
            broker.keep_progress(&progress);
        }
        let due_ms = {
            let mut state = broker.transactions.lock();
            if candidate.is_none() && std::mem::take(&mut state.progressed) {
                let offsets = state.table.progress();
                candidate =
                    Some(TransactionProgress { log_end: broker.store.max_physical_offset(), offsets });
            }
            let keep_ms = candidate.as_ref().map(|_| broker.clock.now_ms() + KEEP_PROGRESS_MS);
            let due_ms = state.table.next_due().map(|next| next.due_ms);
            state.asleep_until_ms = keep_ms.into_iter().chain(due_ms).min().unwrap_or(NEVER_MS);
            due_ms.unwrap_or(NEVER_MS)
        };
        // A clock journey does not stop at this sleep: it would do so every second until the log is on the disk.
        let keep = async {
            match &candidate {
                Some(_) => broker.clock.sleep(KEEP_PROGRESS).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            () = sleeper.sleep_until(due_ms) => {}
            () = keep => {}
        }
    }
}

/// Stores the first half message again if too many records of decisions are kept because of it, which bounds what a
/// start has to read; says whether it did.
fn move_on(broker: &Broker) -> bool {
    let mut state = broker.transactions.lock();
    let Some(queue_offset) = state.table.in_the_way(OPS_BEHIND_MAX) else { return false };
    let Some(half) = state.table.get(queue_offset).cloned() else { return false };
    // One that cannot be read now may be readable later.
    let Ok(bytes) = super::read_half(broker, &half) else { return false };
    let message = bytes.as_ref().and_then(|bytes| {
        MessageRecord::decode(bytes).and_then(|record| InnerMessage::of_record(bytes, &record)).ok()
    });
    let Some(message) = message else { return state.table.remove(queue_offset).is_some() };
    // No check is counted, and the next one comes when the former copy would have been checked.
    let moved = put_again(broker, &mut state, message, half.origin, half.check_times, Some(queue_offset));
    let Ok(receipt) = moved else { return false };
    let queue_offset = receipt.queue_offset.0;
    state.table.put_off(queue_offset, half.due_ms, half.unsent);
    if let Some(group) = &half.parked {
        state.table.park(queue_offset, group, half.due_ms);
    }
    true
}

/// Checks the half message that is due first; says whether one was due.
fn look_at_next(broker: &Broker) -> bool {
    let mut state = broker.transactions.lock();
    let now_ms = broker.clock.now_ms();
    let due = state.table.next_due().filter(|next| next.due_ms <= now_ms);
    let Some(QueueOffset(queue_offset)) = due.map(|next| next.queue_offset) else {
        return false;
    };
    if let Err(refusal) = look_at(broker, &mut state, queue_offset, now_ms) {
        tracing::warn!(queue_offset, remark = refusal.remark, "cannot check a half message; will retry");
        let unsent = state.table.get(queue_offset).is_some_and(|half| half.unsent);
        state.table.put_off(queue_offset, now_ms + SEND_AGAIN_MS, unsent);
    }
    true
}

fn look_at(broker: &Broker, state: &mut State, queue_offset: i64, now_ms: i64) -> Result<(), Refusal> {
    let Some(half) = state.table.get(queue_offset).cloned() else { return Ok(()) };
    let bytes = super::read_half(broker, &half)?;
    let record = bytes.as_ref().and_then(|bytes| MessageRecord::decode(bytes).ok());
    let (Some(bytes), Some(record)) = (&bytes, record) else {
        tracing::warn!(
            queue_offset,
            "a half message was deleted from the store before it was committed or rolled back"
        );
        state.table.remove(queue_offset); // its topic is unknown, so it stays in the counts
        return Ok(());
    };
    let message = InnerMessage::of_record(bytes, &record).map_err(super::failed)?;
    let keys = broker.keys();
    let kept_ms = i64::from(keys.file_reserved_time) * 3_600_000;
    let is_last_check = half.check_times >= keys.transaction_check_max && !half.unsent;
    if is_last_check || now_ms - half.stored_ms > kept_ms {
        return give_up(broker, state, queue_offset, &half, &record, message);
    }
    let group = message.property(PGROUP).unwrap_or_default().to_owned();
    let producers = live_producers(broker, state, &group);
    if producers.is_empty() {
        let limit_ms = (half.stored_ms + kept_ms).max(now_ms) + 1;
        // No producer can join a group with a longer name, so the name is not kept.
        let group = if group.len() <= CLIENT_NAME_BYTES_MAX { &*group } else { "" };
        state.table.park(queue_offset, group, limit_ms);
        return Ok(());
    }
    let (queue_offset, question) = if half.unsent {
        (queue_offset, question(broker, &message, queue_offset, half.physical_offset, half.stored_ms))
    } else {
        let times = half.check_times.saturating_add(1);
        let receipt = put_again(broker, state, message.clone(), half.origin, times, Some(queue_offset))?;
        let mut message = message;
        message.set_property(CHECK_TIMES, &times.to_string());
        message.fit();
        let at = (receipt.queue_offset.0, receipt.physical_offset.0);
        (at.0, question(broker, &message, at.0, at.1, receipt.store_timestamp))
    };
    // A question that cannot be made counts as taken by nobody, because it could not be made later either.
    let taken = question.map_or(Some(0), |question| ask(&producers, &question));
    tracing::debug!(group, queue_offset, taken = taken.is_some(), "sent a transaction check to a producer");
    if let Some(peer) = taken {
        state.table.asked(queue_offset, Question { peer, at_ms: broker.clock.liveness_ms() });
        broker.due.checked();
        if keys.timings() == Timings::Fast && !keys.is_explicit("transactionCheckInterval") {
            broker.allows(crate::broker::strict::Convenience::EarlyTransactionCheck, "", "");
        }
        if half.unsent {
            let due_ms = due_ms(&keys, state.started_ms, half.check_times, now_ms, None);
            state.table.put_off(queue_offset, due_ms, false);
        }
    } else {
        let again_ms = state.resends.next_ms(&group, now_ms);
        state.table.put_off(queue_offset, again_ms, true);
    }
    Ok(())
}

/// Stores a copy of a half message with this number of checks, in place of its `former` copy.
pub(super) fn put_again(
    broker: &Broker,
    state: &mut State,
    mut message: InnerMessage,
    origin: i64,
    check_times: i32,
    former: Option<i64>,
) -> Result<Receipt, Refusal> {
    message.set_property(CHECK_TIMES, &check_times.to_string());
    message.set_property(PREPARED_QUEUE_OFFSET, &origin.to_string());
    let receipt = broker.put_as_it_is(&mut message)?;
    let keys = broker.keys();
    let due_ms = due_ms(&keys, state.started_ms, check_times, receipt.store_timestamp, None);
    let half = Half {
        origin,
        key: key_of(&message, &receipt),
        physical_offset: receipt.physical_offset.0,
        check_times,
        stored_ms: receipt.store_timestamp,
        due_ms,
        unsent: false,
        parked: None,
    };
    state.table.add(receipt.queue_offset.0, half);
    if let Some(former) = former {
        // Without this record both copies are found at a start, where the later one counts.
        if let Err(refusal) = super::write_op(broker, state, former, message.store_host) {
            tracing::warn!(
                former,
                remark = refusal.remark,
                "cannot mark an earlier copy of a half message as removed"
            );
        }
    }
    broker.transactions.wake_before(state, due_ms);
    broker.transactions.progressed(state, broker.clock.now_ms());
    Ok(receipt)
}

/// Moves a half message that no producer decides to a topic where people can find it (`resolveDiscardMsg`).
fn give_up(
    broker: &Broker,
    state: &mut State,
    queue_offset: i64,
    half: &Half,
    record: &MessageRecord<'_>,
    mut message: InnerMessage,
) -> Result<(), Refusal> {
    broker.topics.create_internal(TRANS_CHECK_MAX_TIME_TOPIC, 1, perm::READ | perm::WRITE, false);
    TRANS_CHECK_MAX_TIME_TOPIC.clone_into(&mut message.topic);
    message.queue_id = 0;
    message.set_property(PREPARED_QUEUE_OFFSET, &half.origin.to_string());
    broker.put_as_it_is(&mut message)?;
    tracing::warn!(
        topic = message.property(REAL_TOPIC),
        key = message.property(UNIQ_KEY),
        checks = half.check_times,
        "no producer committed or rolled back a half message; moved it to {TRANS_CHECK_MAX_TIME_TOPIC}"
    );
    state.ended(queue_offset, TransactionOutcome::Discarded);
    state.count(message.property(REAL_TOPIC), |counts| counts.undecided -= 1);
    // Without this record the next start finds it undecided, and gives it up once more.
    if let Err(refusal) = super::write_op(broker, state, queue_offset, record.store_host) {
        tracing::warn!(
            queue_offset,
            remark = refusal.remark,
            "cannot mark a discarded half message as removed"
        );
    }
    broker.transactions.progressed(state, broker.clock.now_ms());
    Ok(())
}

/// Makes the CHECK_TRANSACTION_STATE (39) request for a copy; its body is the message as the producer sent it.
fn question(
    broker: &Broker,
    message: &InnerMessage,
    queue_offset: i64,
    physical_offset: i64,
    stored_ms: i64,
) -> Option<Request> {
    let topic = message.property(REAL_TOPIC)?;
    let queue_id = message.property(REAL_QID)?.parse().ok()?;
    let record = NewRecord {
        body_crc: body_crc(&message.body),
        queue_id,
        flag: message.flag,
        queue_offset,
        physical_offset,
        sys_flag: message.sys_flag,
        born_timestamp: message.born_timestamp,
        born_host: message.born_host,
        store_timestamp: stored_ms,
        store_host: message.store_host,
        reconsume_times: message.reconsume_times,
        prepared_transaction_offset: message.prepared_transaction_offset,
        body: &message.body,
        topic,
        properties: &[&message.properties],
    };
    let length = record.encoded_len().ok()?;
    let mut body = BytesMut::zeroed(length);
    record.encode(length, &mut body);
    let unique_key = message.property(UNIQ_KEY).map(Into::into);
    let header = CheckTransactionStateRequestHeader {
        topic: Some(TRANS_HALF_TOPIC.into()),
        tran_state_table_offset: queue_offset,
        commit_log_offset: physical_offset,
        msg_id: unique_key.clone(),
        transaction_id: unique_key,
        offset_msg_id: Some(offset_message_id(message.store_host, physical_offset).into()),
        broker_name: Some(broker.name().into()),
    };
    Some(Request::new(request::CHECK_TRANSACTION_STATE, &header).with_body(body.freeze()))
}

/// Returns the producers of a group that are connected; before the first heartbeat of any, the last sender.
fn live_producers(broker: &Broker, state: &State, group: &str) -> Vec<Arc<Peer>> {
    let can_be_asked = |peer: &Arc<Peer>| !peer.is_closed() && peer.presence() == Presence::Connected;
    let members = broker.producers.members(group).into_iter();
    let live: Vec<_> = members.map(|member| member.peer).filter(can_be_asked).collect();
    if !live.is_empty() {
        return live;
    }
    let sender = state.senders.get(group).and_then(Weak::upgrade);
    sender.filter(can_be_asked).into_iter().collect()
}

/// Asks one of the producers, another one each time; returns the number of the connection that took the question.
fn ask(producers: &[Arc<Peer>], question: &Request) -> Option<u64> {
    static TURN: AtomicUsize = AtomicUsize::new(0);
    let first = TURN.fetch_add(1, Ordering::Relaxed);
    let mut in_turn = (0..producers.len()).map(|next| &producers[(first + next) % producers.len()]);
    in_turn.find(|peer| peer.oneway(question.clone())).map(|peer| peer.id())
}

/// Returns the time of immunity that a property asks for, milliseconds (`getImmunityTime`).
pub(super) fn immunity_ms(text: &str, transaction_time_out_ms: i64) -> i64 {
    match text.parse::<i64>() {
        Ok(seconds) if seconds != -1 => seconds.max(0).saturating_mul(1_000),
        _ => transaction_time_out_ms,
    }
}

/// Returns when a half message that was stored at `stored_ms` after so many checks is to be checked next.
///
/// Under fast timings, unless the interval was set: after `transactionTimeOut`, then after twice as long each time,
/// at most after `transactionCheckInterval`. Else in the first of the broker's rounds, one each interval, in which it
/// is old enough.
pub(super) fn due_ms(
    keys: &BrokerKeys,
    started_ms: i64,
    check_times: i32,
    stored_ms: i64,
    immunity: Option<&str>,
) -> i64 {
    let first_ms = immunity.map(|text| immunity_ms(text, keys.transaction_time_out));
    let interval_ms = keys.transaction_check_interval;
    if keys.timings() == Timings::Fast && !keys.is_explicit("transactionCheckInterval") {
        let doubled_ms = keys.transaction_time_out.saturating_mul(1 << check_times.clamp(0, 30));
        let wait_ms = if check_times == 0 { keys.transaction_time_out } else { doubled_ms.min(interval_ms) };
        return stored_ms.saturating_add(first_ms.unwrap_or(wait_ms));
    }
    let old_enough_ms = match (first_ms, check_times) {
        (Some(first_ms), _) => stored_ms.saturating_add(first_ms),
        (None, 0) => stored_ms.saturating_add(keys.transaction_time_out),
        // A copy is as old as the half message, but it is not checked in the round that made it.
        (None, _) => stored_ms + 1,
    };
    let rounds =
        (old_enough_ms.saturating_sub(started_ms)).max(1).saturating_add(interval_ms - 1) / interval_ms;
    started_ms.saturating_add(rounds.saturating_mul(interval_ms))
}

impl Stored<'_> {
    /// Returns when to check a half message that was found in the store.
    pub(super) fn due_ms(&self, keys: &BrokerKeys, started_ms: i64) -> i64 {
        let immunity = (self.check_times == 0).then(|| self.record.property(CHECK_IMMUNITY)).flatten();
        due_ms(keys, started_ms, self.check_times, self.record.store_timestamp, immunity)
    }
}

impl Broker {
    /// Says whether a producer of this group is connected that can be asked about half messages.
    pub(in super::super) fn has_producer(&self, group: &str) -> bool {
        !live_producers(self, &self.transactions.lock(), group).is_empty()
    }

    fn keep_progress(&self, progress: &TransactionProgress) {
        self.offsets.commit(GROUP, TRANS_HALF_TOPIC, QUEUE_ID, progress.offsets.half);
        self.offsets.commit(GROUP, TRANS_OP_HALF_TOPIC, QUEUE_ID, progress.offsets.op);
        self.saving.soon();
    }
}
