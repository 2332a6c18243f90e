//! ReceiveMessage, the calls that take receipt handles, and SyncLiteSubscription.

use std::sync::Arc;

use http::Response;

use super::call::{self, Body, Call, Failure, OK, Outcome, UNAVAILABLE};
use super::session::Session;
use super::{Connection, batch, broadcast, protobuf};
use crate::PATIENCE;
use crate::topics::Purpose;

const ACK: batch::Layout = batch::Layout { entries: 3, status: 3 };
/// Most handles of one request that are told apart.
const HANDLES_MAX: usize = 65_536;

pub(super) async fn receive(connection: &Connection, call: &Call) -> Result<Response<Body>, Failure> {
    let (shared, request) = (&connection.shared, call.message());
    let (topic, named) = (protobuf::text(request, &[2, 1, 2]), protobuf::text(request, &[2, 4, 1]));
    let is_push = protobuf::number(request, &[6]) != 0;
    let lite = shared.sessions.of_lite_client(call.client_id());
    // A push consumer has one receive for each broker, and must stay with it.
    if is_push && shared.masters.knows(named) {
        return receive_from(connection, named, call, lite.as_deref(), true).await;
    }
    // A simple consumer keeps a broker that has gone in its route for a while, and a lite one may name only the first broker.
    if lite.is_none() && shared.masters.address(named).is_some() {
        match receive_from(connection, named, call, None, false).await {
            Err(failure) if failure.is_unsent => {}
            received => return received,
        }
    }
    let mut brokers = shared.topics.brokers(topic, Purpose::Consume).await?;
    if let Some(session) = &lite {
        session.rotate(&mut brokers);
    }
    loop {
        let broker = brokers.remove(0);
        match receive_from(connection, &broker, call, lite.as_deref(), brokers.is_empty()).await {
            Err(failure) if failure.is_unsent && !brokers.is_empty() => {}
            received => return received,
        }
    }
}

async fn receive_from(
    connection: &Connection,
    broker: &str,
    call: &Call,
    lite: Option<&Session>,
    waits: bool,
) -> Result<Response<Body>, Failure> {
    if let Some(session) = lite {
        if !waits && connection.shared.masters.address(broker).is_none() {
            return Err(anyhow::anyhow!("broker \"{broker}\" has no master").into());
        }
        // A broker that lacks the client's settings would deliver the whole parent topic.
        session.until_attached(broker).await?;
        restore_lite_subscription(connection, session, broker).await;
    }
    Ok(call::passed_on(connection.links.open(broker, call.request(), waits).await?))
}

/// Gives a client's lite topics to a master that is new or has restarted, which would otherwise wait for the next full sync.
async fn restore_lite_subscription(connection: &Connection, session: &Session, broker: &str) {
    if !session.lacks_lite_topics(broker) {
        return;
    }
    let _syncing = session.syncing.lock().await;
    if let Some(call) = session.complete_sync().filter(|_| session.lacks_lite_topics(broker))
        && connection.links.call(broker, &call, false).await.is_ok()
    {
        session.lite_topics_restored(broker);
    }
}

pub(super) async fn sync_lite_subscription(connection: &Arc<Connection>, call: &Call) -> Outcome {
    let shared = &connection.shared;
    let brokers = shared.topics.brokers(protobuf::text(call.message(), &[2, 2]), Purpose::Consume).await?;
    let session = shared.sessions.of_lite_client(call.client_id());
    let _syncing = match &session {
        Some(session) => Some(session.syncing.lock().await),
        None => None,
    };
    let mut outcomes = broadcast::gather(connection, &brokers, call, PATIENCE).await;
    // A broker that is down catches up later, but a rejection by one that has the topic counts.
    let is_rejection = |outcome: &Outcome| match outcome {
        Ok(_) => call::code(outcome) != Some(OK) && !broadcast::is_elsewhere(outcome),
        Err(failure) => failure.code != UNAVAILABLE,
    };
    let rejection = outcomes.iter().position(|(_, outcome)| is_rejection(outcome));
    let accepted = outcomes.iter().filter(|(_, outcome)| call::code(outcome) == Some(OK));
    let accepted: Vec<&str> = accepted.map(|(broker, _)| broker.as_str()).collect();
    if let Some(session) = session.as_ref().filter(|_| !accepted.is_empty() && rejection.is_none()) {
        session.record_sync(call, &accepted);
    }
    match rejection {
        Some(position) => outcomes.swap_remove(position).1,
        None => broadcast::best(outcomes),
    }
}

/// Returns the sixth item of a receipt handle.
fn broker_in(handle: &str) -> &str {
    handle.split(' ').nth(5).unwrap_or_default()
}

pub(super) async fn ack(connection: &Connection, call: &Call) -> Outcome {
    let mut entries: Vec<(&str, &[u8])> = protobuf::all(call.message(), ACK.entries)
        .take(HANDLES_MAX + 1)
        .map(|entry| (broker_in(protobuf::text(entry, &[2])), entry))
        .collect();
    let first = connection.links.named_or_any(entries.first().map_or("", |(broker, _)| broker)).await?;
    if entries.is_empty() || entries.len() > HANDLES_MAX {
        return connection.links.call(&first, call, true).await;
    }
    for (broker, _) in &mut entries {
        if !connection.shared.masters.knows(broker) {
            *broker = &first;
        }
    }
    batch::call(connection, call, &ACK, &entries).await
}

/// ChangeInvisibleDuration and ForwardMessageToDeadLetterQueue, which both have the handle in field 3.
pub(super) async fn by_receipt_handle(connection: &Connection, call: &Call) -> Outcome {
    let broker = connection.links.named_or_any(broker_in(protobuf::text(call.message(), &[3]))).await?;
    connection.links.call(&broker, call, true).await
}
