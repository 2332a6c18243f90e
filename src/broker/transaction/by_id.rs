//! Transactions by topic and id, which is how gRPC clients and the HTTP API name them.
//!
//! A producer and its transaction checker may both report a decision. The second report succeeds if it agrees with the
//! first. Recent outcomes are kept in memory; older ones, and those from before the start, are looked up in the store's
//! index.

use std::collections::{HashMap, VecDeque};
use std::net::SocketAddr;

use super::table::TransactionKey;
use super::{SAME_KEY_MAX, State, Stored, end_locked, load, read_half};
use crate::broker::Broker;
use crate::broker::name::{TRANS_CHECK_MAX_TIME_TOPIC, TRANS_HALF_TOPIC};
use crate::broker::strict::Convenience;
use crate::remoting::Refusal;
use crate::wire::header::transaction::EndTransactionRequestHeader;
use crate::wire::message::MessageRecord;
use crate::wire::message::property_name::{PGROUP, REAL_TOPIC};

/// How long Apache's proxy knows a transaction after its send or check (`transactionDataExpireMillis`).
const APACHE_PROXY_MEMORY_MS: i64 = 30_000;
/// Outcomes that are kept in memory; each takes about 50 bytes.
const OUTCOMES_MAX: usize = 100_000;

/// How a transaction ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TransactionOutcome {
    Committed,
    RolledBack,
    /// No producer decided it within the limit of checks, so its message is not delivered.
    Discarded,
}

/// Why a commit or rollback failed.
#[derive(Debug)]
pub(crate) enum DecisionError {
    /// Apache's proxy would have forgotten the transaction, and strict mode is on.
    Late,
    /// The topic has no transaction with this id.
    Unknown,
    /// The transaction has already ended the other way.
    Conflict(TransactionOutcome),
    /// The decision could not be stored.
    Rejected(Refusal),
}

/// The outcomes of the latest transactions.
#[derive(Default)]
pub(super) struct RecentOutcomes {
    by_key: HashMap<TransactionKey, TransactionOutcome>,
    /// The oldest first.
    order: VecDeque<TransactionKey>,
}

impl RecentOutcomes {
    pub(super) fn record(&mut self, key: TransactionKey, outcome: TransactionOutcome) {
        if self.by_key.insert(key, outcome).is_none() {
            self.order.push_back(key);
        }
        if self.order.len() > OUTCOMES_MAX
            && let Some(oldest) = self.order.pop_front()
        {
            self.by_key.remove(&oldest);
        }
    }
}

/// Finds an undecided half message by its topic and id, and returns the request that ends it, without the
/// decision. The latest copy counts.
pub(crate) fn undecided(broker: &Broker, topic: &str, key: &str) -> Option<EndTransactionRequestHeader> {
    find(broker, &broker.transactions.lock(), topic, key).ok().flatten().map(|(header, _)| header)
}

/// Commits or rolls back a transaction. Succeeds and changes nothing if the transaction has already ended that way.
pub(crate) fn decide(
    broker: &Broker,
    topic: &str,
    id: &str,
    commit: bool,
    from_check: bool,
    client: SocketAddr,
) -> Result<(), DecisionError> {
    // One lock for the search and the decision, because the producer and its checker may report at the same moment.
    let mut state = broker.transactions.lock();
    if let Some((mut header, stored_ms)) = find(broker, &state, topic, id).map_err(DecisionError::Rejected)? {
        let is_late = broker.clock.now_ms() - stored_ms > APACHE_PROXY_MEMORY_MS;
        if is_late && !broker.allows(Convenience::LateEndTransaction, topic, "") {
            return Err(DecisionError::Late);
        }
        header.from_transaction_check = from_check;
        let ended = end_locked(broker, &mut state, &header, commit, client);
        return ended.map(drop).map_err(|refusal| DecisionError::Rejected(refusal.into()));
    }
    let recent = state.outcomes.by_key.get(&TransactionKey::new(Some(topic), id)).copied();
    match recent.or_else(|| stored_outcome(broker, &state, topic, id)) {
        None => Err(DecisionError::Unknown),
        Some(_) if !broker.offers(Convenience::LateEndTransaction) => Err(DecisionError::Late),
        Some(outcome) if (outcome == TransactionOutcome::Committed) == commit => Ok(()),
        Some(outcome) => Err(DecisionError::Conflict(outcome)),
    }
}

/// Returns the request that ends a half message, and when its latest copy was stored.
fn find(
    broker: &Broker,
    state: &State,
    topic: &str,
    id: &str,
) -> Result<Option<(EndTransactionRequestHeader, i64)>, Refusal> {
    for half in state.table.with_key(TransactionKey::new(Some(topic), id)) {
        let Some(bytes) = read_half(broker, half)? else { continue };
        let Ok(record) = MessageRecord::decode(&bytes) else { continue };
        if is_of(&record, topic, id) {
            let header = EndTransactionRequestHeader {
                producer_group: record.property(PGROUP).unwrap_or_default().into(),
                tran_state_table_offset: record.queue_offset,
                commit_log_offset: record.physical_offset,
                commit_or_rollback: 0,
                from_transaction_check: false,
                msg_id: id.into(),
                transaction_id: Some(id.into()),
            };
            return Ok(Some((header, record.store_timestamp)));
        }
    }
    Ok(None)
}

/// Reads from the store how a transaction ended that is not in the table. A rollback leaves no indexed record, so it is
/// what remains when the half message was neither committed nor discarded.
fn stored_outcome(broker: &Broker, state: &State, topic: &str, id: &str) -> Option<TransactionOutcome> {
    let latest_in = |system_topic| {
        let records = broker.store.query_message(system_topic, id, SAME_KEY_MAX, 0, i64::MAX).records;
        records.into_iter().rfind(|bytes| MessageRecord::decode(bytes).is_ok_and(|it| is_of(&it, topic, id)))
    };
    let bytes = latest_in(TRANS_HALF_TOPIC)?;
    let half = Stored::of(MessageRecord::decode(&bytes).ok()?);
    if !state.table.has_passed(half.record.queue_offset) {
        // The table is not loaded yet, so the transaction may still be undecided.
        return None;
    }
    Some(if load::is_committed(broker, &half.record, half.origin) {
        TransactionOutcome::Committed
    } else if latest_in(TRANS_CHECK_MAX_TIME_TOPIC).is_some() {
        TransactionOutcome::Discarded
    } else {
        TransactionOutcome::RolledBack
    })
}

fn is_of(record: &MessageRecord<'_>, topic: &str, id: &str) -> bool {
    record.property(REAL_TOPIC) == Some(topic) && record.message_id() == id
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_latest_outcomes_stay_in_memory() {
        let mut outcomes = RecentOutcomes::default();
        for number in (0..OUTCOMES_MAX as u64 + 10).flat_map(|number| [number; 2]) {
            outcomes.record(TransactionKey { topic: 0, topic_and_id: number }, TransactionOutcome::Committed);
        }
        assert_eq!((outcomes.by_key.len(), outcomes.order.len()), (OUTCOMES_MAX, OUTCOMES_MAX));
        assert_eq!(outcomes.by_key.keys().map(|key| key.topic_and_id).min(), Some(10));
    }
}
