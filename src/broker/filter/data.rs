//! Which groups filter which topics by SQL92: `config/consumerFilter.json`.
//!
//! The table is filled from heartbeats. An Apache broker that takes over our data reads the file, and we read the one
//! that an Apache broker left. Nothing here filters: a subscription is compiled where it is kept
//! (`super::super::client`). Apache also keeps a bloom filter per entry; without it an Apache broker drops the entries
//! that it has read and registers them again at the first heartbeat. Mirrors `ConsumerFilterManager` and
//! `ConsumerFilterData`.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::sql::EXPRESSION_BYTES_MAX;
use crate::broker::FILTERS_FILE;
use crate::broker::persist::{self, PersistError};
use crate::wire::body::heartbeat::SubscriptionData;

/// How long an entry outlives its group's last member (`filterDataCleanTimeSpan`).
const KEPT_MS: i64 = 24 * 3600 * 1000;
/// Most entries; an Apache broker that takes over learns of further subscriptions from their heartbeats.
const ENTRIES_MAX: usize = 10_000;

/// The subscriptions by SQL92 of one broker.
///
/// Lock order: the table's lock is a leaf.
pub struct ConsumerFilters {
    path: PathBuf,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    table: Table,
    entry_count: usize,
    /// The topics of each group's entries that have no `dead_time`.
    live_topics: HashMap<String, HashSet<String>>,
    changes: u64,
    saved: u64,
}

/// Content of the file. Times are milliseconds.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Table {
    filter_data_by_topic: BTreeMap<String, OfTopic>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct OfTopic {
    group_filter_data: BTreeMap<String, Entry>,
    topic: String,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Entry {
    /// When the group first asked for this expression.
    born_time: i64,
    /// The subscription's `subVersion`.
    client_version: i64,
    consumer_group: String,
    /// When the last member left; 0 while there is one.
    dead_time: i64,
    expression: String,
    expression_type: String,
    topic: String,
}

impl ConsumerFilters {
    /// Reads the file; its groups have no members yet.
    pub fn load(config_dir: &Path, now_ms: i64) -> Result<Self, PersistError> {
        let path = config_dir.join(FILTERS_FILE);
        let mut table: Table = persist::load(&path)?.unwrap_or_default();
        for entry in table.entries().filter(|entry| entry.dead_time == 0) {
            entry.dead_time = now_ms.max(entry.born_time);
        }
        let entry_count = table.entries().count();
        Ok(Self { path, state: Mutex::new(State { table, entry_count, ..State::default() }) })
    }

    /// Takes over a group's subscriptions of one heartbeat; says whether the file lacks something now.
    pub fn heartbeat(&self, group: &str, subscriptions: &[SubscriptionData], now_ms: i64) -> bool {
        let mut state = self.state.lock();
        // Those that no broker would compile are not worth keeping.
        let by_sql = |data: &&SubscriptionData| {
            data.expression_type == "SQL92" && (1..=EXPRESSION_BYTES_MAX).contains(&data.sub_string.len())
        };
        // Nearly every group filters by tags, and most brokers serve only such groups.
        if state.table.filter_data_by_topic.is_empty() && !subscriptions.iter().any(|data| by_sql(&data)) {
            return false;
        }
        let before = state.changes;
        for data in subscriptions.iter().filter(by_sql) {
            let of_topic = state.table.filter_data_by_topic.get(&data.topic);
            if of_topic.is_none_or(|of_topic| !of_topic.group_filter_data.contains_key(group)) {
                if state.entry_count >= ENTRIES_MAX {
                    continue;
                }
                state.entry_count += 1;
            }
            let of_topic = state.table.filter_data_by_topic.entry(data.topic.clone()).or_default();
            of_topic.topic.clone_from(&data.topic);
            let entry = of_topic.group_filter_data.entry(group.to_owned()).or_default();
            let same = entry.expression == data.sub_string && entry.expression_type == data.expression_type;
            if same && entry.client_version >= data.sub_version && entry.dead_time == 0 {
                continue;
            }
            *entry = Entry {
                born_time: if same { entry.born_time } else { now_ms },
                client_version: entry.client_version.max(data.sub_version),
                consumer_group: group.to_owned(),
                dead_time: 0,
                expression: data.sub_string.clone(),
                expression_type: data.expression_type.clone(),
                topic: data.topic.clone(),
            };
            state.live_topics.entry(group.to_owned()).or_default().insert(data.topic.clone());
            state.changes += 1;
        }
        let still: HashSet<&str> = subscriptions.iter().filter(by_sql).map(|data| &*data.topic).collect();
        state.end(group, now_ms, |topic| !still.contains(topic));
        state.changes != before
    }

    /// Notes that a group has no members any more; says whether the file lacks something now.
    pub fn group_gone(&self, group: &str, now_ms: i64) -> bool {
        let mut state = self.state.lock();
        let before = state.changes;
        state.end(group, now_ms, |_| true);
        state.changes != before
    }

    /// Drops the entries whose group has had no members for a day.
    pub fn expire(&self, now_ms: i64) {
        let mut state = self.state.lock();
        let mut gone = 0;
        state.table.filter_data_by_topic.retain(|_, of_topic| {
            of_topic.group_filter_data.retain(|_, entry| {
                let kept = entry.dead_time == 0 || now_ms - entry.dead_time < KEPT_MS;
                gone += u64::from(!kept);
                kept
            });
            !of_topic.group_filter_data.is_empty()
        });
        state.entry_count -= gone as usize;
        state.changes += gone;
    }

    /// Writes the file if it lacks a change; says whether it did. Blocks.
    pub fn save(&self) -> Result<bool, PersistError> {
        let state = self.state.lock();
        if state.changes == state.saved {
            return Ok(false);
        }
        let (table, changes) = (state.table.clone(), state.changes);
        drop(state);
        persist::save(&self.path, &table)?;
        self.state.lock().saved = changes;
        Ok(true)
    }
}

impl Table {
    fn entries(&mut self) -> impl Iterator<Item = &mut Entry> {
        self.filter_data_by_topic.values_mut().flat_map(|of_topic| of_topic.group_filter_data.values_mut())
    }
}

impl State {
    fn end(&mut self, group: &str, now_ms: i64, ends: impl Fn(&str) -> bool) {
        let Some(live) = self.live_topics.get_mut(group) else { return };
        for topic in live.extract_if(|topic| ends(topic)) {
            let of_topic = self.table.filter_data_by_topic.get_mut(&topic);
            if let Some(entry) = of_topic.and_then(|of_topic| of_topic.group_filter_data.get_mut(group)) {
                entry.dead_time = now_ms.max(entry.born_time);
                self.changes += 1;
            }
        }
        if live.is_empty() {
            self.live_topics.remove(group);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn count_and_live_topics_follow_the_table() {
        let filters = ConsumerFilters { path: PathBuf::new(), state: Mutex::default() };
        let both = ["T", "U"].map(|topic| SubscriptionData {
            topic: topic.into(),
            expression_type: "SQL92".into(),
            sub_string: "a > 1".into(),
            ..SubscriptionData::default()
        });
        let dead_times = || {
            let mut state = filters.state.lock();
            let times: Vec<_> = state.table.entries().map(|entry| entry.dead_time).collect();
            assert_eq!(state.entry_count, times.len());
            times
        };
        assert!(filters.heartbeat("g", &both, 1) && filters.heartbeat("h", &both, 1));
        assert!(filters.heartbeat("g", &both[..1], 2) && !filters.heartbeat("g", &both[..1], 3));
        assert!(filters.group_gone("h", 4) && !filters.group_gone("h", 5));
        assert_eq!(dead_times(), [0, 4, 2, 4]);
        assert!(filters.heartbeat("g", &both, 6) && filters.heartbeat("g", &[], 7));
        filters.expire(KEPT_MS + 4);
        assert_eq!(dead_times(), [7, 7]);
        assert!(filters.state.lock().live_topics.is_empty());
    }
}
