//! Describes the masters of a cluster as if they were one broker, and detects changes between snapshots.

use std::collections::BTreeSet;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use rmq_lite_protocol::name::BENCHMARK_TOPIC;
use rmq_lite_system::clock::Clock;

use super::snapshot::ClusterSnapshot;
use super::{POLL_PERIOD, RemoteBackend};
use crate::backend::View as _;
use crate::model::{BrokerState, ClientRole, ClusterState, RegisteredBroker, ServerState, StoreState};
use crate::report;

impl RemoteBackend {
    /// Returns a hash of everything that the console shows; `None` while the cluster is unreachable.
    pub async fn fingerprint(&self) -> Option<u64> {
        let snapshot = &*self.snapshots.get(&self.cluster, POLL_PERIOD).await.ok()?;
        let mut broker = snapshot.broker_state();
        if let Some(broker) = &mut broker {
            // Other programs write to the disk too.
            broker.store.disk_free_bytes = None;
        }
        let lists =
            (report::topics(snapshot), report::groups(snapshot), report::dead_letters(snapshot, None));
        let shown = (broker, &snapshot.registered, lists, snapshot.client_ids(ClientRole::Consumer));
        Some(BuildHasherDefault::<DefaultHasher>::default().hash_one(serde_json::to_vec(&shown).ok()))
    }
}

impl ClusterSnapshot {
    pub(super) fn cluster_state(&self, name_servers: &str) -> ClusterState {
        let report = self.brokers.first().and_then(|broker| broker.report.as_ref());
        let (skew_ms, scale) = report.map_or((0, 1.0), |report| (report.skew_ms, report.scale));
        let server = ServerState {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            now_ms: Clock::new().now_ms().saturating_add(skew_ms),
            skew_ms,
            scale,
            namesrv: Some(name_servers.to_owned()),
            grpc: self.brokers.first().and_then(|broker| {
                let (host, _) = broker.address.rsplit_once(':')?;
                Some(format!("{host}:{}", broker.figure("grpcServerPort")?))
            }),
            cluster: Some(name_servers.to_owned()),
            rejects_connections: false,
        };
        let named =
            |broker: &RegisteredBroker| RegisteredBroker { member: self.raft_name(broker), ..broker.clone() };
        let brokers = self.registered.iter().map(named).collect();
        ClusterState { server, broker: self.broker_state(), brokers, local_brokers: Vec::new() }
    }

    /// Returns a broker's name in its Raft group. The leader registers with ID 0, and the follower `nK` with ID K + 1.
    fn raft_name(&self, broker: &RegisteredBroker) -> Option<String> {
        let master = self.brokers.iter().find(|master| *master.name == *broker.name)?;
        let leader = master.runtime.get("raftSelfId")?;
        Some(match broker.id? {
            0 => leader.clone(),
            id => format!("{}{}", leader.get(..1)?, id - 1),
        })
    }

    fn broker_state(&self) -> Option<BrokerState> {
        let first = self.brokers.first()?;
        let figures = |key: &'static str| self.brokers.iter().map(move |broker| broker.figure(key));
        let sum = |key| figures(key).sum::<Option<i64>>();
        let disk = |label| {
            let of_each = self
                .brokers
                .iter()
                .map(|broker| disk_bytes(broker.runtime.get("commitLogDirCapacity")?, label));
            of_each.sum::<Option<u64>>()
        };
        Some(BrokerState {
            cluster: first.cluster.clone(),
            name: first.name.to_string(),
            id: 0,
            address: first.address.clone(),
            // The latest, because the counters of a restarted broker begin at 0.
            started_ms: figures("bootTimestamp").flatten().max(),
            accepts_messages: self.unreachable.is_empty(),
            refusal: self.why_incomplete().map(Into::into),
            refusal_text: self.why_incomplete(),
            producers: self.client_ids(ClientRole::Producer).len(),
            consumers: self.client_ids(ClientRole::Consumer).len(),
            held_pulls: None,
            messages_in: self.reported_messages_in().or(sum("msgPutTotalTodayNow").map(|count| count as u64)),
            messages_out: sum("msgGetTotalTodayNow").map(|count| count as u64),
            bytes_in: None,
            bytes_out: None,
            store: StoreState {
                path: String::new(),
                log_bytes: sum("commitLogMaxOffset")
                    .zip(sum("commitLogMinOffset"))
                    .map(|(max, min)| max - min),
                flush_behind_bytes: None,
                dispatch_behind_bytes: sum("dispatchBehindBytes"),
                disk_total_bytes: disk("Total"),
                disk_free_bytes: disk("Free"),
                oldest_message_ms: figures("earliestMessageTimeStamp")
                    .flatten()
                    .filter(|at_ms| *at_ms > 0)
                    .min(),
            },
        })
    }

    /// Counts as a server does; the runtime info also counts deleted topics, and leaves out the benchmark topic.
    fn reported_messages_in(&self) -> Option<u64> {
        let counts = |topic: &String| {
            topic == BENCHMARK_TOPIC || self.topic(topic).is_some_and(|state| !state.is_system)
        };
        self.topic_names().into_iter().filter(counts).map(|topic| self.stored_in(&topic)).sum()
    }

    fn client_ids(&self, role: ClientRole) -> BTreeSet<String> {
        self.memberships()
            .into_iter()
            .filter(|one| one.role == role)
            .map(|one| one.client.client_id)
            .collect()
    }
}

/// Parses one of the sizes in `Total : 97.9 GiB, Free : 48.9 GiB.`
fn disk_bytes(text: &str, label: &str) -> Option<u64> {
    let mut parts = text.split(label).nth(1)?.trim_matches([' ', ':']).split([' ', ',']);
    let number: f64 = parts.next()?.parse().ok()?;
    let unit = "BKMGTPE".find(parts.next()?.get(..1)?)?;
    Some((number * 1024f64.powi(unit as i32)) as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disk_space_is_parsed_from_rounded_text() {
        let text = "Total : 97.5 GiB, Free : 512.0 MiB.";
        assert_eq!(
            (disk_bytes(text, "Total"), disk_bytes(text, "Free")),
            (Some(104_689_827_840), Some(536_870_912))
        );
        assert_eq!(disk_bytes("Total : 5 B, Free : 0 B.", "Total"), Some(5));
        assert_eq!(disk_bytes("", "Total"), None);
    }
}
