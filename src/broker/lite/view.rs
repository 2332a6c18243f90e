//! Read-only views of lite topics, groups and clients. Those of a whole parent or group take time in proportion to its number of
//! lite topics.

use std::collections::BTreeSet;
use std::sync::Arc;

use rmq_lite_protocol::lite::{lmq_name, split_lmq_name};

use super::batch::State;
use super::table::Group;
use crate::broker::Broker;
use crate::broker::group::attributes;
use crate::store::lmq::LmqInfo;

/// A lite topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct LiteTopicView {
    pub(crate) name: String,
    pub(crate) min_offset: i64,
    pub(crate) max_offset: i64,
    pub(crate) last_store_ms: Option<i64>,
    /// The bound groups that subscribe to it, have an offset in it, or get all lite topics.
    pub(crate) groups: Vec<LiteProgress>,
}

/// One group in one lite topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct LiteProgress {
    pub(crate) group: String,
    pub(crate) offset: Option<i64>,
    /// Includes the messages in flight.
    pub(crate) lag: i64,
    pub(crate) in_flight: i64,
    pub(crate) blocked_until_ms: Option<i64>,
    /// Client IDs; in a wildcard group, all members.
    pub(crate) subscribers: Vec<String>,
}

/// A lite group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct LiteGroupView {
    pub(crate) parent: String,
    pub(crate) exclusive: bool,
    pub(crate) wildcard: bool,
    /// The lite topics that it subscribes to or has an offset in.
    pub(crate) lite_topics: usize,
    /// In those lite topics.
    pub(crate) lag: i64,
    pub(crate) in_flight: i64,
    /// The lag in the lite topics that have a subscriber now.
    pub(crate) subscribed_lag: i64,
    pub(crate) clients: Vec<LiteClientView>,
}

/// A member of a lite group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LiteClientView {
    pub(crate) client_id: String,
    pub(crate) lite_topics: usize,
    pub(crate) last_sync_ms: i64,
}

/// A message that is received and not acknowledged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LiteInFlight {
    pub(crate) lite_topic: String,
    pub(crate) offset: i64,
    pub(crate) client_id: String,
    pub(crate) attempt: i32,
    pub(crate) visible_ms: i64,
}

impl Broker {
    /// Returns the groups that are bound to a parent topic, sorted.
    pub(crate) fn lite_groups(&self, parent: &str) -> Vec<String> {
        self.groups.bound_to(parent)
    }

    /// Returns the lite topics of a parent that have a queue, sorted.
    pub(crate) fn lite_topic_names(&self, parent: &str) -> Vec<String> {
        self.store.lmq_names(&lmq_name(parent, "")).iter().map(|lmq| short_name(lmq)).collect()
    }

    /// Returns a lite topic, with zeros if it has no queue.
    pub(crate) fn lite_topic(&self, parent: &str, name: &str) -> LiteTopicView {
        self.lite_topic_for(parent, name, self.lite_groups(parent))
    }

    /// Does the same for many lite topics, with one pass over the parent's groups.
    pub(crate) fn lite_topics(&self, parent: &str, names: &BTreeSet<String>) -> Vec<LiteTopicView> {
        let mut readers: foldhash::HashMap<String, Vec<String>> =
            names.iter().map(|name| (lmq_name(parent, name), Vec::new())).collect();
        for group in self.lite_groups(parent) {
            let is_wildcard = self.groups.with(&group, attributes::is_lite_wildcard) == Some(true);
            if is_wildcard || self.view_lite_group(&group, parent, Group::is_wildcard) {
                for groups in readers.values_mut() {
                    groups.push(group.clone());
                }
                continue;
            }
            for lmq in self.lmqs_of_group(&group, parent, false) {
                readers.get_mut(&*lmq).into_iter().for_each(|groups| groups.push(group.clone()));
            }
        }
        let view = |name: &String| {
            self.lite_topic_for(parent, name, readers.remove(&lmq_name(parent, name)).unwrap_or_default())
        };
        names.iter().map(view).collect()
    }

    /// Returns a lite topic with the progress of only these bound groups.
    pub(crate) fn lite_topic_for(&self, parent: &str, name: &str, groups: Vec<String>) -> LiteTopicView {
        let lmq = lmq_name(parent, name);
        let queue = self.store.lmq(&lmq);
        let progress = |group: String| {
            let mut progress = self.view_lite_group(&group, parent, |state| {
                let batch = state.batch(&lmq).filter(|batch| batch.due_ms.is_some());
                LiteProgress {
                    in_flight: batch.map_or(0, |batch| batch.unacknowledged().count() as i64),
                    blocked_until_ms: batch.and_then(|batch| batch.due_ms),
                    subscribers: state.subscribers(&lmq).iter().map(ToString::to_string).collect(),
                    ..LiteProgress::default()
                }
            });
            progress.subscribers.sort_unstable();
            progress.offset = self.offsets.query(&group, &lmq, 0).map(|offset| offset.0);
            progress.lag = queue.as_ref().map_or(0, |queue| self.lite_lag(queue, progress.offset));
            let is_wildcard = || self.groups.with(&group, attributes::is_lite_wildcard) == Some(true);
            let reads = progress.offset.is_some() || !progress.subscribers.is_empty() || is_wildcard();
            reads.then_some(LiteProgress { group, ..progress })
        };
        LiteTopicView {
            name: name.to_owned(),
            min_offset: queue.as_ref().map_or(0, |queue| queue.min_offset),
            max_offset: queue.as_ref().map_or(0, |queue| queue.max_offset),
            last_store_ms: queue.as_ref().map(|queue| queue.last_store_ms),
            groups: groups.into_iter().filter_map(progress).collect(),
        }
    }

    /// Returns a lite group; `None` if the group is not bound.
    pub(crate) fn lite_group(&self, group: &str) -> Option<LiteGroupView> {
        let config = self.groups.get(group)?;
        let parent = attributes::lite_bind_topic(&config)?;
        let mut view = self.view_lite_group(group, parent, |state| {
            let members = state.clients().iter().filter(|(_, client)| client.peer.is_some());
            let clients = members.map(|(client_id, client)| LiteClientView {
                client_id: client_id.to_string(),
                lite_topics: client.names.len(),
                last_sync_ms: self.clock.unskewed_ms_of_liveness(client.last_sync_ms),
            });
            LiteGroupView {
                lite_topics: state.subscribed().count(),
                in_flight: state.blocked().map(|(_, batch)| batch.unacknowledged().count() as i64).sum(),
                clients: clients.collect(),
                ..LiteGroupView::default()
            }
        });
        view.clients.sort_unstable_by(|one, other| one.client_id.cmp(&other.client_id));
        parent.clone_into(&mut view.parent);
        view.exclusive = attributes::is_lite_exclusive(&config);
        view.wildcard = attributes::is_lite_wildcard(&config);
        for queue in
            self.lmqs_of_group(group, parent, view.wildcard).iter().filter_map(|lmq| self.store.lmq(lmq))
        {
            let offset = self.offsets.query(group, &queue.name, 0).map(|offset| offset.0);
            let is_subscribed =
                self.view_lite_group(group, parent, |state| state.has_subscriber(&queue.name));
            if offset.is_some() || is_subscribed || view.wildcard {
                let lag = self.lite_lag(&queue, offset);
                view.lite_topics += usize::from(view.wildcard || !is_subscribed);
                view.lag += lag;
                view.subscribed_lag += if is_subscribed { lag } else { 0 };
            }
        }
        Some(view)
    }

    /// Returns the messages that a group has in flight, by the end of their lite topic's block.
    pub(crate) fn lite_in_flight(&self, group: &str) -> Vec<LiteInFlight> {
        let mut all = Vec::new();
        for (lmq, batch) in self.lite.table.lock().get(group).into_iter().flat_map(Group::blocked) {
            all.extend(batch.unacknowledged().map(|message| LiteInFlight {
                lite_topic: short_name(lmq),
                offset: message.offset,
                client_id: batch.client_id.to_string(),
                attempt: message.attempt,
                visible_ms: message.visible_ms,
            }));
        }
        all
    }

    /// Returns the LMQs in which a group has messages in flight, or may get some now.
    pub(in crate::broker) fn active_lite_topics(&self, group: &str) -> Vec<Arc<str>> {
        let mut active: Vec<_> =
            self.lite.table.lock().get(group).into_iter().flat_map(Group::active).cloned().collect();
        active.sort_unstable();
        active.dedup();
        active
    }

    /// Returns the first message of an LMQ that a group's clients have not responded to; `None` if they cannot get it now.
    pub(in crate::broker) fn first_unanswered_lite(&self, group: &str, lmq: &str) -> Option<i64> {
        let can_respond = |state: &Group| {
            let batch = state.batch(lmq).filter(|batch| batch.due_ms.is_some());
            state.has_subscriber(lmq)
                && batch.is_none_or(|batch| batch.unacknowledged().all(|it| it.state == State::Delivered))
        };
        let can_respond = self.lite.table.lock().get(group).is_some_and(can_respond);
        can_respond.then(|| self.lite_position(group, lmq).max(self.store.min_offset_in_queue(lmq, 0).0))
    }

    /// Returns the LMQs that a group subscribes to or has an offset in; for a wildcard group, all of its parent.
    fn lmqs_of_group(&self, group: &str, parent: &str, is_wildcard: bool) -> Vec<Arc<str>> {
        let prefix = lmq_name(parent, "");
        // The group's state can lag behind a change of its configuration.
        if is_wildcard || self.view_lite_group(group, parent, Group::is_wildcard) {
            return self.store.lmq_names(&prefix);
        }
        let subscribed: Vec<_> =
            self.view_lite_group(group, parent, |state| state.subscribed().cloned().collect());
        let committed = self.offsets.lite_offsets(group, &prefix).into_iter().map(|(lmq, _)| lmq);
        let distinct: foldhash::HashSet<_> = committed.chain(subscribed).collect();
        distinct.into_iter().collect()
    }

    fn lite_lag(&self, queue: &LmqInfo, offset: Option<i64>) -> i64 {
        let offset = offset.unwrap_or_else(|| self.initial_lite_offset(&queue.name));
        (queue.max_offset - offset.max(queue.min_offset)).max(0)
    }

    /// Reads a group's state; the default if it has none for this parent.
    pub(super) fn view_lite_group<R: Default>(
        &self,
        group: &str,
        parent: &str,
        read: impl FnOnce(&Group) -> R,
    ) -> R {
        self.lite.table.lock().get(group).filter(|state| *state.parent == *parent).map_or_default(read)
    }
}

pub(super) fn short_name(lmq: &str) -> String {
    split_lmq_name(lmq).unwrap_or_default().1.to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::broker::tests::kit::Kit;
    use crate::store::QueueOffset;

    #[tokio::test]
    async fn group_visits_each_of_its_lite_topics_once() {
        let kit = Kit::start(&[]).await;
        for (group, parent, name) in [("g", "T", "a"), ("g", "T", "b"), ("g", "U", "x"), ("h", "T", "y")] {
            kit.broker.offsets.commit(group, &lmq_name(parent, name), 0, QueueOffset(0));
        }
        for name in ["b", "c"] {
            let mut table = kit.broker.lite.table.lock();
            let state = table.ensure("g", "T", false);
            let client_id = state.enter("client", kit.clock.liveness_ms());
            state.subscribe(&client_id, &lmq_name("T", name).into());
        }
        let mut names: Vec<_> =
            kit.broker.lmqs_of_group("g", "T", false).iter().map(|lmq| short_name(lmq)).collect();
        names.sort_unstable();
        assert_eq!(names, ["a", "b", "c"]);
    }
}
