//! Splits a request whose entries belong to several masters, and merges the responses in the order of the request.

use futures_util::future::join_all;

use super::Connection;
use super::call::{self, Call, OK, Outcome};
use super::protobuf;

const MULTIPLE_RESULTS: u64 = 30_000;
const INTERNAL_SERVER_ERROR: u64 = 50_001;
/// The field of a response that has its entries.
const RESULTS: u64 = 2;

/// Where a method has its entries.
pub(super) struct Layout {
    /// The repeated field of the request.
    pub(super) entries: u64,
    /// The status in an entry of the response. Fields before it repeat those of the request's entry.
    pub(super) status: u64,
}

/// Sends each entry to its broker. `entries` is not empty.
pub(super) async fn call(
    connection: &Connection,
    call: &Call,
    layout: &Layout,
    entries: &[(&str, &[u8])],
) -> Outcome {
    let mut brokers: Vec<&str> = entries.iter().map(|(broker, _)| *broker).collect();
    brokers.sort_unstable();
    brokers.dedup();
    if let [broker] = brokers[..] {
        return connection.links.call(broker, call, true).await;
    }
    let mut parts = Vec::new();
    for broker in &brokers {
        let mut request = protobuf::without(call.message(), layout.entries);
        for (_, entry) in entries.iter().filter(|(owner, _)| owner == broker) {
            protobuf::put(&mut request, layout.entries, entry);
        }
        parts.push(call.with_message(&request));
    }
    let mut calls = Vec::new();
    for (broker, part) in brokers.iter().zip(&parts) {
        calls.push(connection.links.call(broker, part, true));
    }
    Ok(merge(layout, entries, &brokers, &join_all(calls).await).into())
}

fn merge(layout: &Layout, entries: &[(&str, &[u8])], brokers: &[&str], outcomes: &[Outcome]) -> Vec<u8> {
    let mut results: Vec<_> = outcomes
        .iter()
        .map(|outcome| protobuf::all(outcome.as_deref().unwrap_or_default(), RESULTS))
        .collect();
    let (mut response, mut overall) = (Vec::new(), None::<Vec<u8>>);
    for (broker, entry) in entries {
        let part = brokers.binary_search(broker).unwrap_or_default();
        let result =
            results[part].next().map_or_else(|| failed(layout, entry, &outcomes[part]), <[u8]>::to_vec);
        let status = protobuf::get(&result, &[layout.status]).unwrap_or_default();
        let overall = overall.get_or_insert_with(|| status.to_vec());
        if protobuf::number(overall, &[1]) != protobuf::number(status, &[1]) {
            *overall = call::status(MULTIPLE_RESULTS, "MULTIPLE_RESULTS");
        }
        protobuf::put(&mut response, RESULTS, &result);
    }
    protobuf::put(&mut response, 1, &overall.unwrap_or_else(|| call::status(OK, "OK")));
    response
}

/// Returns the result of an entry whose part failed as a whole.
fn failed(layout: &Layout, entry: &[u8], outcome: &Outcome) -> Vec<u8> {
    let mut result = Vec::new();
    for field in protobuf::fields(entry).filter(|field| field.number < layout.status) {
        protobuf::put(&mut result, field.number, field.value);
    }
    let status = match outcome {
        Ok(response) => protobuf::get(response, &[1]).unwrap_or_default().to_vec(),
        Err(failure) => call::status(INTERNAL_SERVER_ERROR, &failure.message),
    };
    protobuf::put(&mut result, layout.status, &status);
    result
}
