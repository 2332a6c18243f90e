//! Transactions: a half message waits in a system topic until its producer commits it or rolls it back.
//!
//! Flows in: sends with TRAN_MSG, END_TRANSACTION (37), RESUME_CHECK_HALF_MESSAGE (323). Flows out: the half message in
//! `RMQ_SYS_TRANS_HALF_TOPIC`, once committed the message itself, and for each decided half message a record in
//! `RMQ_SYS_TRANS_OP_HALF_TOPIC` that names its queue offset. [`check`] asks producers that have not decided; [`load`]
//! finds the undecided half messages at a start. Mirrors `EndTransactionProcessor`, `TransactionalMessageBridge` and
//! `TransactionalMessageServiceImpl`, with these differences: a decision is recorded at once, and a second decision
//! about the same half message is refused, so that nothing is delivered twice.

use std::collections::{BTreeSet, HashMap};
use std::net::SocketAddr;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};

use super::delay::DuePosition;
use super::inner::InnerMessage;
use super::name::{CLIENT_NAME_BYTES_MAX, TRANS_CHECK_MAX_TIME_TOPIC, TRANS_HALF_TOPIC, TRANS_OP_HALF_TOPIC};
use super::refusal::put_refused;
use super::{Broker, fit};
use crate::clock::Alarm;
use crate::remoting::{Answer, Call, CodedRefusal, Peer, Refusal};
use crate::store::{MessageStore, PhysicalOffset, PutError, QueueOffset, Receipt};
use crate::wire::code::response;
use crate::wire::command::Reply;
use crate::wire::fields::shorten;
use crate::wire::header::transaction::{EndTransactionRequestHeader, ResumeCheckHalfMessageRequestHeader};
use crate::wire::message::property_name::{PGROUP, REAL_QID, REAL_TOPIC, TRAN_MSG, UNIQ_KEY};
use crate::wire::message::{
    MessageRecord, PROPERTIES_BYTES_MAX, offset_message_id, parse_offset_message_id, sys_flag,
};

mod by_id;
pub(super) mod check;
mod load;
mod resend;
mod table;
#[cfg(test)]
mod tests;

use by_id::RecentOutcomes;
pub(crate) use by_id::{DecisionError, TransactionOutcome, decide, undecided};
use resend::ResendSchedule;
use rmq_lite_text::coded;
pub(super) use table::{Half, Question};
use table::{HalfTable, TransactionKey};

/// The consumer group under which the progress of both queues is kept (`CID_SYS_RMQ_TRANS`).
pub(super) const GROUP: &str = "CID_RMQ_SYS_TRANS";
/// The queue of half messages and that of decisions: all are queue 0.
const QUEUE_ID: i32 = 0;
/// Most undecided half messages; each takes some 250 bytes of memory.
const HALVES_MAX: usize = 1_000_000;
/// Most messages with the same unique key that are compared.
const SAME_KEY_MAX: usize = 64;
/// Most groups whose last sender is remembered.
const SENDERS_MAX: usize = 10_000;
/// Property: how often the producers of a half message were asked.
pub(super) const CHECK_TIMES: &str = "TRANSACTION_CHECK_TIMES";
/// Property: queue offset of a half message's first copy.
const PREPARED_QUEUE_OFFSET: &str = "TRAN_PREPARED_QUEUE_OFFSET";
/// Most bytes that these two take in a copy of a half message; without room for them no check could be stored.
const CHECK_BYTES_MAX: usize = CHECK_TIMES.len() + 10 + PREPARED_QUEUE_OFFSET.len() + 19 + 4;
/// Property: seconds before a half message is first checked.
const CHECK_IMMUNITY: &str = "CHECK_IMMUNITY_TIME_IN_SECONDS";
/// Property: the unique key once more, under the name that consumers of a transaction read.
const TRANSACTION_ID: &str = "__transactionId__";

/// What a broker knows of its transactions.
///
/// The lock is held while a half message, a check or a decision is put into the store, so that each half message is
/// decided only once and its record follows the decision. It is not a leaf: the locks of the store and of the tables
/// are taken under it, never the other way round.
#[derive(Default)]
pub(super) struct Transactions {
    state: Mutex<State>,
    /// Wakes the task that checks.
    alarm: Alarm,
}

/// The half messages and who sent them.
#[derive(Default)]
pub(super) struct State {
    table: HalfTable,
    /// Whether there is progress that is not saved yet.
    progressed: bool,
    /// Until when the task that checks sleeps.
    asleep_until_ms: i64,
    /// When the broker started; rounds of checks count from there.
    started_ms: i64,
    /// By the topic that messages are meant for.
    counts: HashMap<String, Counts>,
    /// The last sender of a half message, by producer group: its first heartbeat can come half a minute later.
    senders: HashMap<Box<str>, Weak<Peer>>,
    outcomes: RecentOutcomes,
    resends: ResendSchedule,
}

/// What became of the half messages of one topic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Counts {
    /// Undecided now.
    pub(crate) undecided: i64,
    /// Committed since the broker started.
    pub(crate) committed: u64,
    /// Rolled back since the broker started.
    pub(crate) rolled_back: u64,
}

impl State {
    /// Returns where the undecided half messages are in the commit log.
    pub(super) fn undecided(&self) -> Vec<i64> {
        self.table.all().map(|(_, half)| half.physical_offset).collect()
    }

    /// Removes a half message from the table and records how its transaction ended.
    fn ended(&mut self, queue_offset: i64, outcome: TransactionOutcome) {
        if let Some(half) = self.table.remove(queue_offset) {
            self.outcomes.record(half.key, outcome);
        }
    }

    fn count(&mut self, topic: Option<&str>, change: impl FnOnce(&mut Counts)) {
        let topic = topic.unwrap_or_default();
        // The name is copied only the first time.
        if let Some(counts) = self.counts.get_mut(topic) {
            return change(counts);
        }
        change(self.counts.entry(topic.to_owned()).or_default());
    }
}

impl State {
    /// Notes who sent a half message of a group; says whether it is another sender than before.
    fn sent(&mut self, group: &str, sender: &Arc<Peer>) -> bool {
        if self.senders.get(group).is_some_and(|known| known.as_ptr() == Arc::as_ptr(sender)) {
            return false;
        }
        if self.senders.len() >= SENDERS_MAX {
            self.senders.retain(|_, sender| sender.strong_count() > 0);
        }
        if self.senders.len() < SENDERS_MAX && group.len() <= CLIENT_NAME_BYTES_MAX {
            self.senders.insert(group.into(), Arc::downgrade(sender));
        }
        true
    }
}

impl Transactions {
    /// Keeps decisions and checks away while the guard lives.
    pub(super) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Wakes the task that checks if something is due before it would wake by itself.
    fn wake_before(&self, state: &mut State, due_ms: i64) {
        if due_ms < state.asleep_until_ms {
            state.asleep_until_ms = due_ms;
            self.alarm.ring();
        }
    }

    /// Begins again where both queues begin.
    pub(super) fn clear(&self, state: &mut State, store: &MessageStore) {
        let begin = |topic| store.min_offset_in_queue(topic, QUEUE_ID).0;
        state.table = HalfTable::starting_at(begin(TRANS_HALF_TOPIC), begin(TRANS_OP_HALF_TOPIC));
        state.counts.clear();
        (state.outcomes, state.resends) = Default::default();
        self.wake_before(state, i64::MIN);
    }

    fn progressed(&self, state: &mut State, now_ms: i64) {
        if !state.progressed {
            state.progressed = true;
            self.wake_before(state, now_ms + check::KEEP_PROGRESS_MS);
        }
    }
}

/// A half message read from the store.
struct Stored<'a> {
    record: MessageRecord<'a>,
    /// Queue offset of its first copy.
    origin: i64,
    check_times: i32,
}

impl<'a> Stored<'a> {
    fn of(record: MessageRecord<'a>) -> Self {
        let number = |name| record.property(name).and_then(|text| text.parse::<i64>().ok());
        let origin = number(PREPARED_QUEUE_OFFSET).filter(|origin| *origin >= 0);
        Self {
            record,
            origin: origin.unwrap_or(record.queue_offset),
            check_times: i32::try_from(number(CHECK_TIMES).unwrap_or(0)).unwrap_or(i32::MAX),
        }
    }

    fn half(&self, due_ms: i64) -> Half {
        Half {
            origin: self.origin,
            key: TransactionKey::new(self.record.property(REAL_TOPIC), &self.record.message_id()),
            physical_offset: self.record.physical_offset,
            check_times: self.check_times,
            stored_ms: self.record.store_timestamp,
            due_ms,
            unsent: false,
            parked: None,
        }
    }
}

/// Returns when a half message was stored, given any of its copies. If the first copy has expired, that of this one counts.
pub(super) fn first_stored_ms(broker: &Broker, copy: &MessageRecord<'_>) -> i64 {
    let of_first = || {
        let origin = QueueOffset(copy.property(PREPARED_QUEUE_OFFSET)?.parse().ok()?);
        let entry = broker.store.queue_entries(copy.topic, copy.queue_id, origin, 1).pop()?;
        let bytes = broker.store.read_record(entry.physical_offset).ok()??;
        let first = MessageRecord::decode(&bytes).ok()?;
        (first.message_id() == copy.message_id()).then_some(first.store_timestamp)
    };
    of_first().unwrap_or(copy.store_timestamp)
}

/// Returns the number of undecided half messages, and the `max` of them that are due first after a position, each
/// with its queue offset.
pub(super) fn first_due(
    broker: &Broker,
    after: DuePosition,
    max: usize,
) -> (usize, Vec<(QueueOffset, Half)>) {
    let state = broker.transactions.lock();
    (state.table.len(), state.table.due_after(after).take(max).map(|(at, half)| (at, half.clone())).collect())
}

/// Returns where the undecided half messages are in the log that may be for a topic.
pub(super) fn candidates_for(broker: &Broker, topic: &str) -> Vec<PhysicalOffset> {
    broker
        .transactions
        .lock()
        .table
        .candidates_for(topic)
        .map(|half| PhysicalOffset(half.physical_offset))
        .collect()
}

/// Stores a half message from `sender` in the topic where it waits for its decision (`asyncPrepareMessage`).
pub(super) fn put_half(
    broker: &Broker,
    mut message: InnerMessage,
    sender: &Arc<Peer>,
) -> Result<Receipt, CodedRefusal> {
    let keys = broker.keys();
    if keys.reject_transaction_message {
        let remark = coded!(
            "transactions-forbidden",
            "the broker[{host}] sending transaction message is forbidden",
            host = broker.address().host().to_string()
        );
        return Err(CodedRefusal::new(response::NO_PERMISSION, remark));
    }
    // Only the broker's own copies may have these; from a client they would refer to another transaction.
    message.remove_property(PREPARED_QUEUE_OFFSET);
    message.remove_property(CHECK_TIMES);
    if let Some(key) = message.property(UNIQ_KEY).map(str::to_owned) {
        message.set_property(TRANSACTION_ID, &key);
    }
    message.sys_flag &= !sys_flag::TRANSACTION_ROLLBACK;
    message.redirect_to(TRANS_HALF_TOPIC, QUEUE_ID);
    if !fit::make_room(&mut message.properties, CHECK_BYTES_MAX) {
        let bytes = message.properties.len() + CHECK_BYTES_MAX;
        let too_long = PutError::TooLong { field: "properties", bytes, limit: PROPERTIES_BYTES_MAX };
        return Err(put_refused(&broker.store, &too_long, keys.max_message_size as usize));
    }
    let immunity = message.property(CHECK_IMMUNITY).map(str::to_owned);
    let mut state = broker.transactions.lock();
    if state.table.len() >= HALVES_MAX {
        let remark = coded!(
            "too-many-transactions",
            "[TOO_MANY]the limit of {max} open transactions is reached; commit or roll back some first",
            max = HALVES_MAX
        );
        return Err(CodedRefusal::new(response::SYSTEM_BUSY, remark));
    }
    let receipt = broker.put_as_it_is(&mut message)?;
    let due_ms = check::due_ms(&keys, state.started_ms, 0, receipt.store_timestamp, immunity.as_deref());
    let half = Half {
        origin: receipt.queue_offset.0,
        key: key_of(&message, &receipt),
        physical_offset: receipt.physical_offset.0,
        check_times: 0,
        stored_ms: receipt.store_timestamp,
        due_ms,
        unsent: false,
        parked: None,
    };
    state.table.add(receipt.queue_offset.0, half);
    state.count(message.property(REAL_TOPIC), |counts| counts.undecided += 1);
    let group = message.property(PGROUP).unwrap_or_default();
    let now_ms = broker.clock.now_ms();
    if state.sent(group, sender) && state.table.unpark(group, now_ms) {
        broker.transactions.wake_before(&mut state, now_ms);
    }
    broker.transactions.wake_before(&mut state, due_ms);
    Ok(receipt)
}

/// Returns the key of a half message that was just stored.
fn key_of(message: &InnerMessage, receipt: &Receipt) -> TransactionKey {
    let topic = message.property(REAL_TOPIC);
    match message.property(UNIQ_KEY) {
        Some(id) => TransactionKey::new(topic, id),
        None => TransactionKey::new(topic, &offset_message_id(message.store_host, receipt.physical_offset.0)),
    }
}

/// END_TRANSACTION (37): the producer's decision. "Not known yet" changes nothing, but is answered. The reference does
/// not answer it, which clients do not notice because they send it one-way.
pub(super) fn end_transaction(broker: &Arc<Broker>, call: Call<EndTransactionRequestHeader>) -> Answer {
    let header = &call.header;
    if broker.is_slave() {
        let remark = "a slave cannot commit or roll back a transaction";
        return Err(Refusal::new(response::SLAVE_NOT_AVAILABLE, remark));
    }
    let commit = match header.commit_or_rollback {
        sys_flag::TRANSACTION_COMMIT => true,
        sys_flag::TRANSACTION_ROLLBACK => false,
        other => {
            broker.transactions.lock().table.answered(header.tran_state_table_offset);
            if other == 0 {
                return Ok(
                    Reply::success().remark("the transaction stays open until the next transaction check")
                );
            }
            return Err(failed(format!(
                "commitOrRollback field wrong: got {other}, expected {} (commit), {} (rollback) or 0 \
                 (unknown)",
                sys_flag::TRANSACTION_COMMIT,
                sys_flag::TRANSACTION_ROLLBACK
            )));
        }
    };
    let ended = end(broker, header, commit, call.peer.address()).map_err(Refusal::from);
    if let Err(refusal) = &ended {
        // Clients send this one-way and never see the refusal.
        tracing::info!(peer = %call.peer.address(), commit, remark = refusal.remark, "transaction not committed or rolled back");
    }
    ended
}

/// Has a producer asked now about an undecided half message; says whether there is one with this topic and id.
pub(crate) fn ask_now(broker: &Broker, topic: &str, key: &str) -> bool {
    ask(broker, topic, key, true)
}

/// Does the same; unless the check `counts`, it is not one of the `transactionCheckMax` that the half message gets.
fn ask(broker: &Broker, topic: &str, key: &str, counts: bool) -> bool {
    let Some(header) = undecided(broker, topic, key) else { return false };
    let mut state = broker.transactions.lock();
    let (queue_offset, now_ms) = (header.tran_state_table_offset, broker.clock.now_ms());
    let Some(unsent) = state.table.get(queue_offset).map(|half| half.unsent) else { return false };
    state.table.put_off(queue_offset, now_ms, unsent || !counts);
    broker.transactions.wake_before(&mut state, now_ms);
    true
}

/// Ends a transaction as the header's half message is to be decided: committed or rolled back.
pub(crate) fn end(
    broker: &Broker,
    header: &EndTransactionRequestHeader,
    commit: bool,
    client: SocketAddr,
) -> Result<Reply, CodedRefusal> {
    end_locked(broker, &mut broker.transactions.lock(), header, commit, client)
}

fn end_locked(
    broker: &Broker,
    state: &mut State,
    header: &EndTransactionRequestHeader,
    commit: bool,
    client: SocketAddr,
) -> Result<Reply, CodedRefusal> {
    let at = header.commit_log_offset;
    state.table.answered(header.tran_state_table_offset);
    let known = state.table.get(header.tran_state_table_offset).filter(|half| half.physical_offset == at);
    let bytes = known.map_or_else(|| read(broker, at), |half| read_half(broker, half))?;
    let bytes = bytes.ok_or_else(|| not_found(at, "no message was found"))?;
    let record = MessageRecord::decode(&bytes).map_err(|cause| not_found(at, cause))?;
    if record.topic != TRANS_HALF_TOPIC {
        return Err(not_found(at, "the message is not a half message").into());
    }
    let stored = Stored::of(record);
    if !header.from_transaction_check {
        refuse_late(broker, &record)?;
    } else if broker.member().is_some() && record.property(UNIQ_KEY).is_some_and(|key| key != &*header.msg_id)
    {
        // The copy that was asked about was cut with a change of the leader, and another half message has its place.
        return Err(not_found(at, "a different half message is now stored").into());
    }
    let group = record.property(PGROUP).unwrap_or_default();
    if group != &*header.producer_group {
        let asked = shorten(&header.producer_group);
        return Err(failed(format!(
            "The producer group wrong: the half message belongs to \"{group}\", not \"{asked}\""
        ))
        .into());
    }
    if record.queue_offset != header.tran_state_table_offset {
        return Err(failed(format!(
            "The transaction state table offset wrong: the half message has {}, not {}",
            record.queue_offset, header.tran_state_table_offset
        ))
        .into());
    }
    let Some(queue_offset) = state.table.latest(stored.origin) else {
        let cause =
            format!("queue offset {} was already committed, rolled back or discarded", record.queue_offset);
        return Err(not_found(at, cause).into());
    };
    let now_ms = broker.clock.now_ms();
    if commit {
        broker.put_inner(final_message(&bytes, &record)?)?;
        // The message is delivered: even if the next step fails, it must not be committed again.
        state.ended(queue_offset, TransactionOutcome::Committed);
        if let Err(refusal) = write_op(broker, state, queue_offset, record.store_host) {
            tracing::error!(queue_offset, remark = refusal.remark, "cannot record a transaction commit");
        }
    } else {
        write_op(broker, state, queue_offset, record.store_host)?;
        state.ended(queue_offset, TransactionOutcome::RolledBack);
    }
    state.count(record.property(REAL_TOPIC), |counts| {
        counts.undecided -= 1;
        if commit {
            counts.committed += 1;
        } else {
            counts.rolled_back += 1;
        }
    });
    tracing::debug!(group, queue_offset, commit, "transaction committed or rolled back");
    broker.transactions.progressed(state, now_ms);
    broker.events.decided(now_ms, record.physical_offset, commit, header.from_transaction_check, client);
    Ok(Reply::success())
}

/// Refuses a decision that comes after the time in which the producer did not want to be asked
/// (`rejectCommitOrRollback`): from then on the answer to a check decides.
fn refuse_late(broker: &Broker, record: &MessageRecord<'_>) -> Result<(), Refusal> {
    let Some(immunity) = record.property(CHECK_IMMUNITY) else { return Ok(()) };
    let limit_ms = check::immunity_ms(immunity, broker.keys().transaction_time_out);
    let age_ms = broker.clock.now_ms() - record.store_timestamp;
    if age_ms > limit_ms {
        let remark = format!(
            "the half message is {age_ms} ms old, but {CHECK_IMMUNITY} allows {limit_ms} ms; a \
             transaction check will resolve it"
        );
        return Err(Refusal::new(response::ILLEGAL_OPERATION, remark));
    }
    Ok(())
}

/// Makes the message that consumers get (`endMessageTransaction`).
fn final_message(bytes: &Bytes, record: &MessageRecord<'_>) -> Result<InnerMessage, Refusal> {
    let mut message = InnerMessage::of_record(bytes, record).map_err(failed)?;
    let topic = message.property(REAL_TOPIC).map(str::to_owned);
    let queue_id = message.property(REAL_QID).and_then(|text| text.parse().ok()).filter(|id| *id >= 0);
    let (Some(topic), Some(queue_id)) = (topic, queue_id) else {
        let cause = "the message has no destination topic or queue";
        return Err(not_found(record.physical_offset, cause));
    };
    message.topic = topic;
    message.queue_id = queue_id;
    message.sys_flag = message.sys_flag & !sys_flag::TRANSACTION_ROLLBACK | sys_flag::TRANSACTION_COMMIT;
    message.prepared_transaction_offset = record.physical_offset;
    message.remove_property(PREPARED_QUEUE_OFFSET);
    // TRAN_MSG and what the broker added stay in the properties, as on the reference, which clears them too late: Java
    // consumers recognize a transactional message by TRAN_MSG.
    Ok(message)
}

/// Records that the half message at a queue offset is decided, given up or replaced by a copy.
fn write_op(
    broker: &Broker,
    state: &mut State,
    queue_offset: i64,
    store_host: SocketAddr,
) -> Result<(), Refusal> {
    let body = format!("{queue_offset},").into();
    let mut op = InnerMessage::own(TRANS_OP_HALF_TOPIC, QUEUE_ID, store_host, broker.clock.now_ms(), body);
    "WAIT\u{1}true\u{2}TAGS\u{1}d\u{2}".clone_into(&mut op.properties);
    let receipt = broker.put_as_it_is(&mut op)?;
    state.table.op_written(receipt.queue_offset.0, queue_offset);
    Ok(())
}

/// RESUME_CHECK_HALF_MESSAGE (323): starts the checks of a half message again, even of one that was given up.
pub(super) fn resume_check_half_message(
    broker: &Arc<Broker>,
    call: Call<ResumeCheckHalfMessageRequestHeader>,
) -> Answer {
    let id = &call.header.msg_id;
    let (_, at) = parse_offset_message_id(id).map_err(failed)?;
    let mut state = broker.transactions.lock();
    let bytes = read(broker, at)?.ok_or_else(|| not_found(at, "no message was found"))?;
    let record = MessageRecord::decode(&bytes).map_err(failed)?;
    let origin = match record.topic {
        TRANS_HALF_TOPIC => Stored::of(record).origin,
        TRANS_CHECK_MAX_TIME_TOPIC => given_up_origin(&record)?,
        topic => return Err(not_found(at, format!("the message belongs to topic \"{}\"", shorten(topic)))),
    };
    let latest = state.table.latest(origin);
    if latest.is_none() && record.topic == TRANS_HALF_TOPIC {
        return Err(not_found(
            at,
            format!("queue offset {} was already committed, rolled back or discarded", record.queue_offset),
        ));
    }
    if latest.is_none() && load::is_committed(broker, &record, origin) {
        return Err(not_found(at, "the message was already resumed and committed"));
    }
    let mut copy = InnerMessage::of_record(&bytes, &record).map_err(failed)?;
    TRANS_HALF_TOPIC.clone_into(&mut copy.topic);
    copy.queue_id = QUEUE_ID;
    check::put_again(broker, &mut state, copy, origin, 0, latest)?;
    if latest.is_none() {
        state.count(record.property(REAL_TOPIC), |counts| counts.undecided += 1);
    }
    Ok(Reply::success())
}

fn given_up_origin(record: &MessageRecord<'_>) -> Result<i64, Refusal> {
    // Apache does not note the origin of a half message that it gives up; this number can be no queue offset.
    let origin = record.property(PREPARED_QUEUE_OFFSET).and_then(|text| text.parse().ok());
    if record.property(TRAN_MSG).is_none() || record.property(REAL_TOPIC).is_none() {
        return Err(not_found(record.physical_offset, "the message was not a half message"));
    }
    Ok(origin.unwrap_or(i64::MAX - record.queue_offset))
}

fn read(broker: &Broker, at: i64) -> Result<Option<Bytes>, Refusal> {
    if at < 0 {
        return Ok(None);
    }
    if broker.store.is_uncommitted(at) {
        // Not `None`, which would count as gone for ever.
        return Err(not_found(at, "the Raft group has not committed the message yet"));
    }
    Ok(broker.store.read_record(PhysicalOffset(at))?)
}

/// Reads the latest copy of an undecided half message. Under SYNC_FLUSH it has no queue entry until it is on the disk, and a
/// producer answers a check sooner than that; but the table vouches for its place as well as an entry would.
fn read_half(broker: &Broker, half: &table::Half) -> Result<Option<Bytes>, Refusal> {
    let at = half.physical_offset;
    if at < broker.store.dispatched_end().0 || broker.store.is_uncommitted(at) {
        return read(broker, at);
    }
    Ok(broker.store.first_record(PhysicalOffset(at), PhysicalOffset(at + 1)))
}

fn failed(remark: impl ToString) -> Refusal {
    Refusal::new(response::SYSTEM_ERROR, remark)
}

fn not_found(at: i64, cause: impl std::fmt::Display) -> Refusal {
    failed(format!("Find prepared transaction message failed: at commit log offset {at} {cause}"))
}

impl Broker {
    /// Sends one additional transaction check now; says whether there is such a half message.
    pub(super) fn check_transaction_early(&self, topic: &str, id: &str) -> bool {
        ask(self, topic, id, false)
    }

    /// Returns what became of half messages, by the topic that they are meant for.
    pub(crate) fn transaction_counts(&self) -> Vec<(String, Counts)> {
        let state = self.transactions.lock();
        state.counts.iter().map(|(topic, counts)| (topic.clone(), *counts)).collect()
    }

    /// Returns the number of half messages about which a producer was asked and has not answered.
    pub(super) fn open_checks(&self) -> usize {
        self.transactions.lock().table.unanswered()
    }

    /// Returns half messages about which a producer was asked at least `silence_ms` ago and has not answered, each with the
    /// question: all that may be for one of `topics`, or without topics the first `max`.
    pub(super) fn silent_questions(
        &self,
        silence_ms: i64,
        topics: Option<&BTreeSet<String>>,
        max: usize,
    ) -> Vec<(Half, Question)> {
        let before_ms = self.clock.liveness_ms() - silence_ms;
        let silent = |(half, question): (&Half, Question)| {
            (question.at_ms <= before_ms).then(|| (half.clone(), question))
        };
        let table = &self.transactions.lock().table;
        match topics {
            Some(topics) => table.questions_for(topics).filter_map(silent).collect(),
            None => table.questions().filter_map(silent).take(max).collect(),
        }
    }

    /// Forgets the last sender of a group's half messages when it unregisters, so that it is not asked any more.
    pub(super) fn producer_left(&self, group: &str, peer: &Arc<Peer>) {
        let mut state = self.transactions.lock();
        if state.senders.get(group).is_some_and(|sender| sender.as_ptr() == Arc::as_ptr(peer)) {
            state.senders.remove(group);
        }
    }

    /// Checks the half messages that have waited because this producer could not be asked.
    pub(crate) fn producer_reconnected(&self, peer: &Arc<Peer>) {
        let mut groups = self.producers.groups_of_peer(peer.id());
        let is_sender = |sender: &Weak<Peer>| sender.as_ptr() == Arc::as_ptr(peer);
        let state = self.transactions.lock();
        groups.extend(
            state.senders.iter().filter(|(_, sender)| is_sender(sender)).map(|(group, _)| group.to_string()),
        );
        drop(state);
        for group in groups {
            self.producer_joined(&group);
        }
    }

    /// Checks the half messages that wait for a producer of this group.
    pub(super) fn producer_joined(&self, group: &str) {
        let mut state = self.transactions.lock();
        let now_ms = self.clock.now_ms();
        if state.table.unpark(group, now_ms) {
            self.transactions.wake_before(&mut state, now_ms);
        }
    }
}
