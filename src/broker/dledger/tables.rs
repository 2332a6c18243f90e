//! The broker's tables as rows of the group's log, which a leader publishes and the other members [`follow`].
//!
//! A row is `table/name` and a JSON text. A leader's changed rows are committed together with the messages up to one end of the
//! commit log, so it matters when each table is read: see [`Published::changes`]. Apache copies these tables every ten seconds.

pub(super) mod follow;

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use rmq_lite_acl::Users;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::broker::Broker;
use crate::collect::CollectTree as _;
use crate::raft::{RowChange, Rows, Tables};
use crate::store::PhysicalOffset;
use crate::wire::body::data_version::DataVersion;
use crate::wire::fastjson;

const TOPICS: &str = "topic/";
const GROUPS: &str = "group/";
const FORBIDDEN: &str = "forbidden/";
const OFFSETS: &str = "offset/";
const REQUEST_MODES: &str = "mode/";
const ORDERS: &str = "order/";
/// The stored users, with their passwords and policies.
const USERS: &str = "user/";
/// Where queues go on whose messages have all left the log; a member that came later has no other trace of them.
const QUEUE_ENDS: &str = "end/";
/// These two have one row, without a name.
const DELAYS: &str = "delays/";
const TIMERS: &str = "timers/";

/// How long the first waiting timer is not searched for again, which takes a look at all of them.
const FIRST_TIMER_MS: u64 = 1_000;

/// What a leader has given to its group.
pub(super) struct Published {
    broker: Arc<Broker>,
    rows: Rows,
    changes: Vec<RowChange>,
    versions: Versions,
    /// The users as they were last published.
    users: Arc<Users>,
    /// The first timer that may wait, and when that was found out.
    first_timer: Option<(i64, u64)>,
}

/// The version of each table when it was last read.
#[derive(Default)]
struct Versions {
    offsets: Option<u64>,
    orders: Option<u64>,
    delays: Option<DataVersion>,
    timers: Option<DataVersion>,
    topics: Option<DataVersion>,
    log_min: Option<PhysicalOffset>,
    groups: Option<DataVersion>,
    modes: Option<u64>,
    users: Option<u64>,
}

/// Notes a version, and says whether it is another one.
fn is_new<V: PartialEq + Copy>(known: &mut Option<V>, now: V) -> bool {
    known.replace(now) != Some(now)
}

impl Tables for Published {
    fn changes(&mut self) -> (i64, Vec<RowChange>) {
        let broker = self.broker.clone();
        // Before the end of the log: an offset must not be committed without the retry or the check point that it has passed.
        let is_first = self.versions.offsets.is_none();
        if is_new(&mut self.versions.offsets, broker.offsets.version()) {
            match broker.offsets.take_changed().filter(|_| !is_first) {
                Some(changed) => self.update(OFFSETS, changed),
                None => self.replace(OFFSETS, broker.offsets.snapshot().offset_table),
            }
        }
        if is_new(&mut self.versions.orders, broker.pop.orders.version()) {
            match broker.pop.orders.take_changed().filter(|_| !is_first) {
                Some(changed) => self.update(ORDERS, changed),
                None => self.replace(ORDERS, broker.pop.orders.snapshot().table),
            }
        }
        // With the end of the log: the next leader delivers exactly what this one has not.
        let (delays, timers) = (broker.schedule.lock(), broker.timers.lock());
        let log_end = broker.store.max_physical_offset().0;
        if is_new(&mut self.versions.delays, delays.version) {
            self.put(DELAYS, [(String::new(), (&delays.offsets, &delays.skipped))]);
        }
        if is_new(&mut self.versions.timers, timers.version) {
            let now_ms = broker.clock.tick_ms();
            self.first_timer.take_if(|(_, found_ms)| now_ms - *found_ms > FIRST_TIMER_MS);
            if let Some(progress) = timers.progress(self.first_timer.map(|(first, _)| first)) {
                self.first_timer.get_or_insert((progress.first_waiting, now_ms)).0 = progress.first_waiting;
                self.put(TIMERS, [(String::new(), progress)]);
            }
        }
        drop((delays, timers));
        // After the end of the log: a message must not be committed without its topic.
        self.publish_topics(&broker);
        if is_new(&mut self.versions.groups, broker.groups.data_version()) {
            if let Some(changed) = broker.groups.take_changed().filter(|_| !is_first) {
                self.update(GROUPS, changed.iter().map(|(group, config)| (group.clone(), config.as_deref())));
            } else {
                let groups = broker.groups.snapshot();
                self.replace(GROUPS, groups.subscription_group_table);
                self.replace(FORBIDDEN, groups.forbidden_table);
            }
        }
        if is_new(&mut self.versions.modes, broker.pop.modes.version()) {
            self.replace(REQUEST_MODES, broker.pop.modes.snapshot().message_request_mode_map);
        }
        self.publish_users(&broker);
        (log_end, std::mem::take(&mut self.changes))
    }
}

impl Published {
    /// Begins with the rows that the group has.
    pub(super) fn new(broker: Arc<Broker>, rows: Rows) -> Self {
        Self {
            broker,
            rows,
            changes: Vec::new(),
            versions: Versions::default(),
            users: Arc::default(),
            first_timer: None,
        }
    }

    /// Returns every row as it is now.
    pub(super) fn all(mut self) -> Rows {
        self.changes();
        self.rows
    }

    /// Publishes the changed topics. All are read only at first, and when old log files were deleted.
    fn publish_topics(&mut self, broker: &Broker) {
        let has_expired = is_new(&mut self.versions.log_min, broker.store.min_physical_offset());
        if !is_new(&mut self.versions.topics, broker.topics.data_version()) && !has_expired {
            return;
        }
        if let Some(changed) = broker.topics.take_changed().filter(|_| !has_expired) {
            for (topic, config) in changed {
                if let Some(config) = config {
                    self.put(TOPICS, [(topic, &*config)]);
                } else {
                    self.remove(format!("{TOPICS}{topic}"));
                    self.remove(format!("{QUEUE_ENDS}{topic}"));
                }
            }
            return;
        }
        let topics = broker.topics.snapshot().topic_config_table;
        match broker.store.ends_of_expired_queues() {
            Ok(mut ends) => {
                // A former leader may have deleted files that this one still has.
                for (topic, mut former) in read::<BTreeMap<i32, i64>>(&self.rows, QUEUE_ENDS) {
                    former.extend(ends.remove(&topic).unwrap_or_default());
                    ends.insert(topic, former);
                }
                ends.retain(|topic, _| topics.contains_key(topic));
                self.replace(QUEUE_ENDS, ends);
            }
            Err(cause) => {
                tracing::warn!("cannot record the offsets of empty queues for new Raft members: {cause}");
            }
        }
        self.replace(TOPICS, topics);
    }

    fn publish_users(&mut self, broker: &Broker) {
        let (users, version) = broker.acl().stored();
        if !is_new(&mut self.versions.users, version) {
            return;
        }
        self.retain(USERS, &|name| users.contains_key(name));
        let former = std::mem::replace(&mut self.users, users.clone());
        for (name, user) in users.iter().filter(|(name, user)| former.get(*name) != Some(user)) {
            self.put_text(format!("{USERS}{name}"), serde_json::to_string(&**user).unwrap_or_default());
        }
    }

    /// Publishes those of these rows that differ.
    fn put<T: Serialize>(&mut self, table: &str, rows: impl IntoIterator<Item = (String, T)>) {
        for (name, value) in rows {
            self.put_text(format!("{table}{name}"), fastjson::to_string(&value));
        }
    }

    /// Like [`Published::put`], and removes the rows without a value.
    fn update<T: Serialize>(&mut self, table: &str, rows: impl IntoIterator<Item = (String, Option<T>)>) {
        for (name, value) in rows {
            match value {
                Some(value) => self.put(table, [(name, value)]),
                None => self.remove(format!("{table}{name}")),
            }
        }
    }

    fn put_text(&mut self, key: String, value: String) {
        if self.rows.get(&key) != Some(&value) {
            self.rows.insert(key.clone(), value.clone());
            self.changes.push(RowChange { key, value: Some(value) });
        }
    }

    /// Like [`Published::put`], and removes the table's other rows.
    fn replace<T: Serialize>(&mut self, table: &str, rows: BTreeMap<String, T>) {
        self.retain(table, &|name| rows.contains_key(name));
        self.put(table, rows);
    }

    fn retain(&mut self, table: &str, is_kept: &dyn Fn(&str) -> bool) {
        let gone = of_table(&self.rows, table).filter(|(name, _)| !is_kept(name));
        for key in gone.map(|(name, _)| format!("{table}{name}")).collect::<Vec<_>>() {
            self.remove(key);
        }
    }

    fn remove(&mut self, key: String) {
        if self.rows.remove(&key).is_some() {
            self.changes.push(RowChange { key, value: None });
        }
    }
}

fn of_table<'a>(rows: &'a Rows, table: &'a str) -> impl Iterator<Item = (&'a str, &'a String)> {
    let from = rows.range::<str, _>((Bound::Included(table), Bound::Unbounded));
    from.map_while(move |(key, value)| Some((key.strip_prefix(table)?, value)))
}

fn read<T: DeserializeOwned>(rows: &Rows, table: &str) -> BTreeMap<String, T> {
    let row = |(name, value): (&str, &String)| {
        let value = fastjson::from_slice(value.as_bytes());
        let value = value.inspect_err(|cause| {
            tracing::error!(table, name, "skipped an unreadable row of replicated metadata: {cause}");
        });
        Some((name.to_owned(), value.ok()?))
    };
    of_table(rows, table).filter_map(row).collect_tree()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::broker::tests::kit::Kit;
    use crate::raft::RowsUpdate;
    use crate::wire::body::topic::TopicConfig;

    /// A leader reads only the topics and groups that have changed, and a follower ends up with the leader's tables.
    #[tokio::test]
    async fn only_changed_rows_are_read() {
        let (leader, follower) = (Kit::start(&[]).await, Kit::start(&[]).await);
        let (topics, groups) = (&leader.broker.topics, &leader.broker.groups);
        let mut published = Published::new(leader.broker.clone(), Rows::new());
        let mut followed = follow::Followed::default();
        let mut replicate = |published: &mut Published| {
            let changes = published.changes().1;
            let keys: Vec<String> = changes.iter().map(|change| change.key.clone()).collect();
            followed.update(&follower.broker, RowsUpdate::Changes(changes));
            assert_eq!(follower.broker.topics.all(), topics.all());
            assert_eq!(follower.broker.groups.all(), groups.all());
            keys
        };
        topics.create_in_send("TBW102", "T2", 1).unwrap();
        groups.get_or_create("b", true).unwrap();
        replicate(&mut published);

        // A leader that read the whole tables would notice these rows and publish them again.
        let hidden = ["topic/T2", "group/b"].map(|key| (key, published.rows.remove(key).unwrap()));
        topics.create_in_send("TBW102", "T1", 1).unwrap();
        groups.get_or_create("a", true).unwrap();
        assert_eq!(replicate(&mut published), ["topic/T1", "group/a"]);
        published.rows.extend(hidden.map(|(key, value)| (key.to_owned(), value)));

        topics.update(TopicConfig::new("T2", 3, 6)).unwrap();
        assert_eq!(replicate(&mut published), ["topic/T2"]);
        groups.set_forbidden("a", "T2", true);
        assert_eq!(replicate(&mut published), ["forbidden/a"]);
        assert!(follower.broker.groups.is_forbidden("a", "T2"));
        let copies = &follower.broker;
        copies.groups.take_changed();
        published.rows.remove("group/a").unwrap();
        topics.delete("T1").unwrap();
        topics.create_in_send("TBW102", "T3", 1).unwrap();
        groups.delete("b").unwrap();
        let mut keys = replicate(&mut published);
        keys.sort();
        assert_eq!(keys, ["group/b", "topic/T1", "topic/T3"]);
        assert_eq!(copies.groups.take_changed().unwrap(), [("b".to_owned(), None)]);
    }
}
