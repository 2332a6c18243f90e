//! Calls that go to several masters, and the choice among their responses.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::timeout;

use super::Connection;
use super::call::{self, Call, Failure, OK, Outcome, TOPIC_NOT_FOUND};
use super::protobuf;

/// How long a master may take for a call whose client may already have a response.
const CALL_LIMIT: Duration = Duration::from_secs(30);
/// How a broker says that a transaction is not its own.
const UNKNOWN_TRANSACTION: &str = "cannot found transaction data";

/// Makes a call at each broker, and returns the outcomes in the order of the names. After the first success it waits only for
/// `patience`; slower brokers still get the call.
pub(super) async fn gather(
    connection: &Arc<Connection>,
    brokers: &[String],
    call: &Call,
    patience: Duration,
) -> Vec<(String, Outcome)> {
    if let [broker] = brokers {
        return vec![(broker.clone(), connection.links.call(broker, call, true).await)];
    }
    let (sender, mut receiver) = mpsc::unbounded_channel();
    for broker in brokers {
        let (own, broker, call, sender) = (connection.clone(), broker.clone(), call.clone(), sender.clone());
        connection.life.spawn_until_cancelled("broadcast call", async move {
            let outcome = timeout(CALL_LIMIT, own.links.call(&broker, &call, false)).await;
            let late = |_| Err(Failure::unavailable(format!("no response from broker \"{broker}\"")));
            let outcome = outcome.unwrap_or_else(late);
            let _ = sender.send((broker, outcome));
        });
    }
    drop(sender);
    let mut outcomes = Vec::new();
    while let Some(next) = receiver.recv().await {
        let is_success = call::code(&next.1) == Some(OK);
        outcomes.push(next);
        if is_success {
            break;
        }
    }
    if !patience.is_zero() {
        let rest = async {
            while let Some(next) = receiver.recv().await {
                outcomes.push(next);
            }
        };
        let _ = timeout(patience, rest).await;
    }
    outcomes.sort_by(|(one, _), (other, _)| one.cmp(other));
    outcomes
}

/// Says whether a broker responded that the topic or the transaction is not there.
pub(super) fn is_elsewhere(outcome: &Outcome) -> bool {
    call::code(outcome) == Some(TOPIC_NOT_FOUND)
        || outcome.as_ref().is_ok_and(|it| protobuf::text(it, &[1, 2]).starts_with(UNKNOWN_TRANSACTION))
}

/// Returns a success if there is one. "Not found" comes last, because it is true only if every broker says so.
pub(super) fn best(outcomes: Vec<(String, Outcome)>) -> Outcome {
    let rank = |outcome: &Outcome| match call::code(outcome) {
        Some(OK) => 0,
        _ if is_elsewhere(outcome) => 3,
        Some(_) => 1,
        None => 2,
    };
    let best = outcomes.into_iter().map(|(_, outcome)| outcome).min_by_key(rank);
    best.unwrap_or_else(|| Err(Failure::unavailable("no broker responded".to_owned())))
}

/// Makes a call at every master; one success is enough.
pub(super) async fn to_all(connection: &Arc<Connection>, call: &Call, patience: Duration) -> Outcome {
    let masters = &connection.shared.masters;
    masters.any().await?;
    best(gather(connection, &masters.names(), call, patience).await)
}
