//! Applies the group's committed rows to a member's tables.
//!
//! The rows of topics, groups, offsets and ordered pops are applied one by one. The small tables are replaced as a whole.

use std::collections::BTreeMap;
use std::sync::Arc;

use rmq_lite_acl::{User, user};

use super::{
    DELAYS, FORBIDDEN, GROUPS, OFFSETS, ORDERS, QUEUE_ENDS, REQUEST_MODES, TIMERS, TOPICS, USERS, of_table,
    read,
};
use crate::broker::{Broker, name};
use crate::raft::{RowChange, Rows, RowsUpdate};
use crate::store::QueueOffset;
use crate::store::timer::TimerProgress;
use crate::wire::body::group::{SubscriptionGroupConfig, SubscriptionGroupWrapper};
use crate::wire::body::topic::{TopicConfig, TopicConfigSerializeWrapper};

/// The rows that a follower's tables were made of.
#[derive(Default)]
pub(in crate::broker::dledger) struct Followed {
    rows: Rows,
    /// The version of the consumer offsets while they equal the rows. Pulls from a follower can commit other offsets.
    offsets_version: u64,
}

impl Followed {
    pub(in crate::broker::dledger) fn update(&mut self, broker: &Broker, update: RowsUpdate) {
        // From empty rows nothing was taken over, so the tables may have entries of their own.
        let mut delta = Delta { is_all: self.rows.is_empty(), ..Delta::default() };
        match update {
            RowsUpdate::All(rows) => (self.rows, delta.is_all) = (rows, true),
            RowsUpdate::Changes(changes) => {
                for RowChange { key, value } in changes {
                    if let Some(value) = value {
                        self.rows.insert(key.clone(), value.clone());
                        delta.removed.remove(&key);
                        delta.put.insert(key, value);
                    } else {
                        delta.put.remove(&key);
                        delta.removed.extend(self.rows.remove_entry(&key));
                    }
                }
            }
        }
        if delta.touches(OFFSETS) {
            let version = broker.offsets.version();
            delta.has_own_offsets = version != self.offsets_version;
            // Counted and not read afterwards, which would hide a concurrent commit.
            self.offsets_version = version + 1;
        }
        apply(broker, &self.rows, &delta);
    }
}

/// How the rows differ from the broker's tables.
#[derive(Default)]
struct Delta {
    is_all: bool,
    has_own_offsets: bool,
    put: Rows,
    removed: Rows,
}

impl Delta {
    fn removed<'a>(&'a self, table: &'a str) -> Vec<&'a str> {
        of_table(&self.removed, table).map(|(name, _)| name).collect()
    }

    fn touches(&self, table: &str) -> bool {
        self.is_all || of_table(&self.put, table).chain(of_table(&self.removed, table)).next().is_some()
    }
}

/// Makes the broker's tables those of `rows`.
pub(in crate::broker::dledger) fn take_over(broker: &Broker, rows: &Rows) {
    apply(broker, rows, &Delta { is_all: true, ..Delta::default() });
}

fn apply(broker: &Broker, rows: &Rows, delta: &Delta) {
    if rows.is_empty() {
        // No leader has published any yet.
        return;
    }
    // First, because they protect the rest.
    if delta.touches(USERS) {
        take_over_users(broker, rows);
    }
    let now_ms = broker.clock.now_ms();
    if delta.is_all {
        // The configuration here may ask for topics of the system that the leader's does not.
        let TopicConfigSerializeWrapper { data_version, mut topic_config_table } = broker.topics.snapshot();
        topic_config_table.retain(|topic, _| broker.topics.is_system(topic));
        topic_config_table.extend(read::<TopicConfig>(rows, TOPICS));
        broker.topics.replace(TopicConfigSerializeWrapper {
            data_version: data_version.next(now_ms),
            topic_config_table,
        });
    } else if delta.touches(TOPICS) {
        let topics = read::<TopicConfig>(&delta.put, TOPICS).into_values();
        let valid = topics.filter(|it| name::validate_kept_topic(&it.topic_name).is_ok());
        broker.topics.copy(valid.map(Arc::new).collect(), &delta.removed(TOPICS));
    }
    if delta.is_all || delta.touches(FORBIDDEN) {
        broker.groups.replace(SubscriptionGroupWrapper {
            data_version: broker.groups.data_version().next(now_ms),
            forbidden_table: read(rows, FORBIDDEN),
            subscription_group_table: read(rows, GROUPS),
        });
    } else if delta.touches(GROUPS) {
        broker.groups.remove_all(&delta.removed(GROUPS));
        let groups = read::<SubscriptionGroupConfig>(&delta.put, GROUPS).into_values();
        broker.groups.put_all(groups.filter(|it| name::validate_group(&it.group_name).is_ok()).map(Arc::new));
    }
    if delta.is_all || delta.has_own_offsets {
        broker.offsets.replace(read(rows, OFFSETS));
    } else if delta.touches(OFFSETS) {
        broker.offsets.update(read(&delta.put, OFFSETS), &delta.removed(OFFSETS));
    }
    if delta.is_all {
        broker.pop.orders.replace(read(rows, ORDERS));
    } else if delta.touches(ORDERS) {
        broker.pop.orders.update(read(&delta.put, ORDERS), &delta.removed(ORDERS));
    }
    if delta.touches(REQUEST_MODES) {
        broker.pop.modes.replace(read(rows, REQUEST_MODES));
    }
    if delta.touches(DELAYS) {
        broker.schedule.replace(read(rows, DELAYS).remove("").unwrap_or_default(), now_ms);
    }
    if delta.touches(TIMERS) {
        let progress: TimerProgress = read(rows, TIMERS).remove("").unwrap_or_default();
        broker.timers.replace(progress, &broker.store, now_ms);
    }
    broker.saving.soon();
}

/// Makes the broker's stored users those of `rows`.
pub(in crate::broker::dledger) fn take_over_users(broker: &Broker, rows: &Rows) {
    let row = |(name, value): (&str, &String)| {
        // The parser's message may quote a password.
        let unreadable =
            |_: &_| tracing::error!(name, "skipped an unreadable user in the replicated metadata");
        serde_json::from_str::<User>(value).inspect_err(unreadable).ok()
    };
    broker.acl().follow_group(user::table(of_table(rows, USERS).filter_map(row)));
    broker.saving.soon();
}

/// Lets queues of which this member never had a message go on where they ended at the others.
pub(in crate::broker::dledger) fn begin_queues(broker: &Broker, rows: &Rows) {
    for (topic, ends) in read::<BTreeMap<i32, i64>>(rows, QUEUE_ENDS) {
        for (queue_id, end) in ends {
            if let Err(cause) = broker.store.begin_queue_at(&topic, queue_id, QueueOffset(end)) {
                tracing::error!(
                    topic,
                    queue_id,
                    "cannot restore the offset of an empty queue, so it may restart at 0: {cause}"
                );
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::broker::tests::kit::Kit;

    #[tokio::test]
    async fn a_commit_changes_one_row_unless_the_follower_has_offsets_of_its_own() {
        let (kit, mut followed) =
            (Kit::start(&[("brokerRole", "SLAVE"), ("brokerId", "1")]).await, Followed::default());
        let offsets = &kit.broker.offsets;
        // Returns the offsets of both groups, and how many rows were changed; `None` if the table was replaced.
        let mut follow = |group: &str, offset: Option<i64>| {
            let change =
                RowChange { key: format!("offset/T@{group}"), value: offset.map(|at| format!("{{0:{at}}}")) };
            followed.update(&kit.broker, RowsUpdate::Changes(vec![change]));
            let both = ["a", "b"].map(|group| offsets.query(group, "T", 0).map(|at| at.0));
            (both, offsets.take_changed().map(|rows| rows.len()))
        };
        assert_eq!(follow("a", Some(1)), ([Some(1), None], None));
        assert_eq!(follow("b", Some(2)), ([Some(1), Some(2)], Some(1)));
        offsets.commit("a", "T", 0, QueueOffset(9));
        assert_eq!(follow("b", Some(3)), ([Some(1), Some(3)], None));
        assert_eq!(follow("b", Some(0)), ([Some(1), Some(0)], Some(1)));
        assert_eq!(follow("a", None), ([None, Some(0)], Some(1)));

        let changes =
            [("a", Some("{0:5}")), ("a", None), ("b", None), ("b", Some("{0:6}"))].map(|(group, value)| {
                RowChange { key: format!("offset/T@{group}"), value: value.map(Into::into) }
            });
        followed.update(&kit.broker, RowsUpdate::Changes(changes.into()));
        assert_eq!(["a", "b"].map(|group| offsets.query(group, "T", 0)), [None, Some(QueueOffset(6))]);
    }
}
