//! Clients that do not get to where they want: they came to a wrong port, or were given an address that leads nowhere.
//!
//! The ports of the server report both as they happen, which is rare; a few numbers are kept of them.

use std::net::SocketAddr;

use parking_lot::Mutex;
use serde_json::json;

use super::{Found, Look};
use crate::broker::Broker;
use crate::remoting::Purpose;

/// How long a mistake counts, milliseconds: somebody may have corrected it.
const RECENT_MS: i64 = 3_600_000;

/// The latest mistakes.
#[derive(Default)]
pub(super) struct Records {
    /// One for each pair of purposes, of which there are few.
    mistaken: Mutex<Vec<Mistaken>>,
    misled: Mutex<Option<Misled>>,
}

impl Records {
    pub(super) fn clear(&self) {
        self.mistaken.lock().clear();
        *self.misled.lock() = None;
    }
}

/// Clients that came to one port and wanted another.
#[derive(Clone, Copy)]
struct Mistaken {
    /// What the port is for, and its number.
    at: (Purpose, u16),
    wanted: Purpose,
    count: u64,
    /// The latest of them, and when it came.
    client: SocketAddr,
    last_ms: i64,
}

/// Clients that were given an address which means themselves.
#[derive(Clone)]
struct Misled {
    address: String,
    count: u64,
    client: SocketAddr,
    last_ms: i64,
}

impl Broker {
    /// Notes that a client came to a port of this server and was refused, because it wants what another one is for.
    pub(crate) fn client_mistaken(&self, at: Purpose, wanted: Purpose, client: SocketAddr, port: u16) {
        let last_ms = self.clock.liveness_ms();
        let mut mistaken = self.doctor.connections.mistaken.lock();
        match mistaken.iter_mut().find(|known| known.at.0 == at && known.wanted == wanted) {
            Some(known) => {
                *known = Mistaken { at: (at, port), count: known.count + 1, client, last_ms, ..*known };
            }
            None => mistaken.push(Mistaken { at: (at, port), wanted, count: 1, client, last_ms }),
        }
    }

    /// Notes that a client on another machine was told an address at which it finds only its own.
    pub(in super::super) fn client_misled(&self, client: SocketAddr, address: &str) {
        let last_ms = self.clock.liveness_ms();
        let mut misled = self.doctor.connections.misled.lock();
        let count = misled.as_ref().map_or(0, |former| former.count) + 1;
        *misled = Some(Misled { address: address.to_owned(), count, client, last_ms });
    }
}

/// Clients that came to a port which is not for them.
pub(super) fn wrong_port(look: &Look<'_>) -> Vec<Found> {
    let oldest_ms = look.broker.clock.liveness_ms() - RECENT_MS;
    let mistaken = look.broker.doctor.connections.mistaken.lock().clone();
    let name_servers = look.broker.registration.servers().collect::<Vec<_>>().join(";");
    let found = |Mistaken { at: (at, port), wanted, count, client, .. }| {
        let (said, remedy) = match wanted {
            Purpose::NameServer => (
                "as one of the remoting protocol that looks for a NameServer",
                format!("set its NameServer address (namesrvAddr, NAMESRV_ADDR) to {name_servers}"),
            ),
            Purpose::Broker => (
                "as if a broker were there",
                "give it the broker's address, which `rmq-lite status` shows, or let it find the broker by the NameServer"
                    .to_owned(),
            ),
            Purpose::Grpc => (
                "by HTTP/2, as one of 5.x that speaks gRPC",
                "set its endpoints to the gRPC port, which `rmq-lite status` shows (8081 unless it was chosen)".to_owned(),
            ),
            Purpose::Console => (
                "by HTTP/1, as browsers and probes do",
                "use the console's port, which `rmq-lite status` shows (8082 unless it was chosen)".to_owned(),
            ),
        };
        let times = if count == 1 { "once".to_owned() } else { format!("{count} times") };
        Found {
            subject: format!("port {port}"),
            detail: format!(
                "a client spoke to port {port}, {}, {said}: {times}, last from {client}",
                name(at)
            ),
            remedy,
            evidence: json!({"port": port, "serves": key(at), "wanted": key(wanted), "times": count, "client": client}),
        }
    };
    mistaken.into_iter().filter(|it| it.last_ms >= oldest_ms).map(found).collect()
}

fn name(purpose: Purpose) -> &'static str {
    match purpose {
        Purpose::NameServer => "which is the NameServer's",
        Purpose::Broker => "which is the broker's",
        Purpose::Grpc => "which is for gRPC",
        Purpose::Console => "which is the console's",
    }
}

fn key(purpose: Purpose) -> &'static str {
    match purpose {
        Purpose::NameServer => "namesrv",
        Purpose::Broker => "broker",
        Purpose::Grpc => "grpc",
        Purpose::Console => "web",
    }
}

/// Clients on other machines that are told the loopback address.
pub(super) fn broker_out_of_reach(look: &Look<'_>) -> Vec<Found> {
    let oldest_ms = look.broker.clock.liveness_ms() - RECENT_MS;
    let misled = look.broker.doctor.connections.misled.lock().clone();
    let found = |Misled { address, count, client, .. }| Found {
        subject: format!("address {address}"),
        detail: format!(
            "{} on another machine was told that the broker is at {address}, where it finds only itself",
            client.ip()
        ),
        remedy: "leave out --advertise and brokerIP1, or set them to an address that every client can reach"
            .to_owned(),
        evidence: json!({"address": address, "times": count, "client": client}),
    };
    misled.filter(|it| it.last_ms >= oldest_ms).map(found).into_iter().collect()
}
