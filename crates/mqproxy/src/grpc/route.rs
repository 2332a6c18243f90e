//! QueryRoute and QueryAssignment: the queues of all masters, each with the proxy's address.

use std::net::SocketAddr;
use std::sync::Arc;

use super::call::{self, Call, OK, Outcome};
use super::{Connection, broadcast, protobuf};
use crate::PATIENCE;
use crate::topics::Purpose;

/// The field of both responses that has the queues.
const QUEUES: u64 = 2;
/// Most bytes that the repeated endpoints take in one response.
const ENDPOINTS_BYTES_MAX: usize = 8 << 20;
const ILLEGAL_ACCESS_POINT: u64 = 40_001;

/// Where a method has its endpoints.
pub(super) struct Layout {
    in_request: u64,
    in_queue: &'static [u64],
}

pub(super) const ROUTE: Layout = Layout { in_request: 2, in_queue: &[4, 3] };
pub(super) const ASSIGNMENT: Layout = Layout { in_request: 3, in_queue: &[1, 4, 3] };

pub(super) async fn query(connection: &Arc<Connection>, call: &Call, layout: &Layout) -> Outcome {
    let (topics, topic) = (&connection.shared.topics, protobuf::text(call.message(), &[1, 2]));
    let brokers = topics.brokers(topic, Purpose::Route).await?;
    let mut outcomes = broadcast::gather(connection, &brokers, call, PATIENCE).await;
    for (broker, _) in outcomes.iter().filter(|(_, outcome)| call::code(outcome).is_some_and(|it| it != OK)) {
        topics.not_offered(topic, broker);
    }
    if outcomes.iter().all(|(_, outcome)| call::code(outcome) != Some(OK)) {
        return broadcast::best(outcomes);
    }
    outcomes.retain(|(_, outcome)| call::code(outcome) == Some(OK));
    let asked = protobuf::get(call.message(), &[layout.in_request]).unwrap_or_default();
    let endpoints = endpoints(asked, connection.links.local());
    let mut queues = Vec::new();
    for response in outcomes.iter().filter_map(|(_, outcome)| outcome.as_ref().ok()) {
        queues.extend(protobuf::all(response, QUEUES).enumerate());
    }
    // A simple consumer polls the queues in this order, so the brokers alternate.
    queues.sort_by_key(|(position, _)| *position);
    let mut response = Vec::new();
    if endpoints.len() * queues.len() > ENDPOINTS_BYTES_MAX {
        let text = format!("the route would exceed {ENDPOINTS_BYTES_MAX} bytes; configure fewer endpoints");
        protobuf::put(&mut response, 1, &call::status(ILLEGAL_ACCESS_POINT, &text));
        return Ok(response.into());
    }
    protobuf::put(&mut response, 1, &call::status(OK, "OK"));
    for (_, queue) in queues {
        protobuf::put(&mut response, QUEUES, &protobuf::with(queue, layout.in_queue, &endpoints));
    }
    Ok(response.into())
}

/// Returns the endpoints that the client was configured with, or else the address that it reached.
fn endpoints(asked: &[u8], local: SocketAddr) -> Vec<u8> {
    let address = |host: &str, port: u64| {
        let mut address = protobuf::with(&[], &[1], host.as_bytes());
        protobuf::put_number(&mut address, 2, if port == 0 { local.port().into() } else { port });
        address
    };
    let mut endpoints = protobuf::without(asked, 2);
    for asked in protobuf::all(asked, 2) {
        protobuf::put(
            &mut endpoints,
            2,
            &address(protobuf::text(asked, &[1]), protobuf::number(asked, &[2])),
        );
    }
    if protobuf::get(asked, &[2]).is_none() {
        let host = local.ip().to_canonical();
        protobuf::put_number(&mut endpoints, 1, if host.is_ipv4() { 1 } else { 2 });
        protobuf::put(&mut endpoints, 2, &address(&host.to_string(), 0));
    }
    endpoints
}
