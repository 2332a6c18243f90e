//! [`Topics`]: which brokers have a topic, and which of them gets a message.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rmq_lite_protocol::wire::body::topic::perm;
use tokio::time::timeout;

use crate::masters::Masters;

/// How long a route from the NameServer is used for sends.
const FRESH_MS: i64 = 1_000;
/// How long a lookup may take before the last route is used.
const LOOKUP_LIMIT: Duration = Duration::from_secs(1);
/// How long a topic that the NameServer did not know counts as being on every master. A broker offers a topic for as long after a
/// route query, and registers it only when it is used.
const OFFERED_MS: i64 = 60_000;
/// Most topics that are cached.
const TOPICS_MAX: usize = 20_000;
/// Longest name that is looked up.
const NAME_BYTES_MAX: usize = 255;

/// Why the brokers of a topic are needed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// A route or assignment query, which is never answered from the cache.
    Route,
    Send,
    /// A call that does not create the topic.
    Consume,
}

#[derive(Default)]
struct Topic {
    /// The brokers in the NameServer's route, and whether each takes messages.
    registered: Vec<(String, bool)>,
    looked_up_ms: Option<i64>,
    /// The masters that were asked to create the topic, and when.
    offered: (Vec<String>, i64),
    /// Counts the choices, for round robin.
    turn: usize,
}

pub(crate) struct Topics {
    masters: Arc<Masters>,
    table: Mutex<HashMap<String, Topic>>,
}

impl Topics {
    pub(crate) fn new(masters: Arc<Masters>) -> Self {
        Self { masters, table: Mutex::default() }
    }

    /// Returns the names of a topic's brokers, which is never empty and includes those that are failing over. Except for a
    /// route, each call starts with the next one. An unknown topic gets all masters, which create it or report the error.
    pub(crate) async fn brokers(&self, topic: &str, purpose: Purpose) -> anyhow::Result<Vec<String>> {
        if purpose == Purpose::Route {
            self.masters.refresh().await;
        }
        if self.masters.names().is_empty() {
            self.masters.any().await?;
        }
        let all = self.masters.names();
        if all.len() > 1 && topic.len() <= NAME_BYTES_MAX {
            self.look_up(topic, purpose).await?;
            let names = self.choose(topic, purpose);
            if !names.is_empty() {
                return Ok(names);
            }
        } else if all.len() == 1 {
            return Ok(all);
        }
        Ok(vec![self.masters.any().await?.name])
    }

    async fn look_up(&self, topic: &str, purpose: Purpose) -> anyhow::Result<()> {
        let now_ms = self.masters.clock.liveness_ms();
        let former = {
            let mut table = self.table.lock();
            let known = table.get_mut(topic).filter(|known| !known.registered.is_empty());
            match known {
                Some(known) if purpose != Purpose::Route && known.looked_up_ms > Some(now_ms - FRESH_MS) => {
                    return Ok(());
                }
                Some(known) => {
                    // Other calls use the last route meanwhile.
                    known.looked_up_ms = Some(now_ms);
                    known.registered.clone()
                }
                None => Vec::new(),
            }
        };
        let lookup = self.masters.cluster.route(topic);
        let route = if former.is_empty() {
            lookup.await?
        } else {
            let Ok(Ok(route)) = timeout(LOOKUP_LIMIT, lookup).await else { return Ok(()) };
            route
        };
        let queues = route.unwrap_or_default().queue_datas.into_iter();
        let mut registered: Vec<_> = queues
            .map(|it| (it.broker_name, it.perm & perm::WRITE != 0 && it.write_queue_nums > 0))
            .collect();
        let mut missing = former;
        missing.retain(|(name, _)| registered.iter().all(|(listed, _)| listed != name));
        if !missing.is_empty() {
            self.masters.refresh().await;
            registered.extend(missing.into_iter().filter(|(name, _)| self.masters.is_failing_over(name)));
        }
        let mut table = self.table.lock();
        let known = entry(&mut table, topic);
        (known.registered, known.looked_up_ms) = (registered, Some(now_ms));
        Ok(())
    }

    fn choose(&self, topic: &str, purpose: Purpose) -> Vec<String> {
        let (masters, now_ms) = (&self.masters, self.masters.clock.liveness_ms());
        let mut table = self.table.lock();
        let known = entry(&mut table, topic);
        if now_ms - known.offered.1 > OFFERED_MS {
            known.offered.0.clear();
        }
        let mut brokers = known.registered.clone();
        let mut offered = known.offered.0.clone();
        if brokers.is_empty() {
            offered = masters.live();
            if purpose != Purpose::Consume {
                known.offered = (offered.clone(), now_ms);
            }
        }
        offered.retain(|name| brokers.iter().all(|(listed, _)| listed != name));
        brokers.extend(offered.into_iter().map(|name| (name, true)));
        // If all of a topic's brokers are down, they stay: another broker would create the topic anew.
        keep_if_any(&mut brokers, |(name, _)| {
            masters.address(name).is_some() || masters.is_failing_over(name)
        });
        if purpose == Purpose::Send {
            keep_if_any(&mut brokers, |(_, is_writable)| *is_writable);
        }
        let mut names: Vec<String> = brokers.into_iter().map(|(name, _)| name).collect();
        names.sort_unstable();
        if purpose != Purpose::Route && !names.is_empty() {
            known.turn = known.turn.wrapping_add(1);
            let first = known.turn % names.len();
            names.rotate_left(first);
        }
        names
    }

    /// Notes that a broker does not have a topic and did not create it.
    pub(crate) fn not_offered(&self, topic: &str, broker: &str) {
        if let Some(known) = self.table.lock().get_mut(topic) {
            known.offered.0.retain(|name| name != broker);
        }
    }
}

fn entry<'a>(table: &'a mut HashMap<String, Topic>, topic: &str) -> &'a mut Topic {
    if table.len() >= TOPICS_MAX && !table.contains_key(topic) {
        table.retain(|_, known| !known.registered.is_empty());
        if table.len() >= TOPICS_MAX / 2 {
            table.clear();
        }
    }
    table.entry(topic.to_owned()).or_default()
}

/// Keeps the items that match, unless none does.
fn keep_if_any<T>(items: &mut Vec<T>, matches: impl Fn(&T) -> bool) {
    if items.iter().any(&matches) {
        items.retain(matches);
    }
}

/// Returns the broker of a message group or lite topic. With rendezvous hashing every proxy makes the same choice, and a key
/// moves only if its broker goes or a new one takes it.
pub(crate) fn owner<'a>(brokers: &'a [String], key: &[u8]) -> Option<&'a String> {
    brokers.iter().max_by_key(|name| {
        // FNV-1a, then the finalizer of SplitMix64. Changing this moves message groups to other brokers.
        let bytes = name.bytes().chain([0]).chain(key.iter().copied());
        let hash = bytes.fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
        });
        let hash = (hash ^ (hash >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let hash = (hash ^ (hash >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        hash ^ (hash >> 31)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_spread_evenly_and_stay_when_another_broker_goes() {
        let all = ["broker-a", "broker-b", "broker-c"].map(str::to_owned);
        let mut counts = [0; 3];
        for key in (0..3_000).map(|number| format!("order-{number}")) {
            let chosen = owner(&all, key.as_bytes()).unwrap();
            counts[all.iter().position(|name| name == chosen).unwrap()] += 1;
            assert!(*chosen == all[0] || owner(&all[1..], key.as_bytes()) == Some(chosen));
        }
        assert!(counts.iter().all(|count| (900..1_100).contains(count)), "{counts:?}");
    }
}
