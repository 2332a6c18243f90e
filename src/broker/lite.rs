//! Lite topics: ordered queues inside a parent topic, to which each client of a group subscribes at run time.
//!
//! A lite topic is an LMQ of the store, and a group's position in it is an ordinary consumer offset. Subscriptions
//! ([`subscribe`]) and messages in flight ([`receive`]) exist only in memory, in [`table`]. Mirrors the package `broker.lite`
//! and `PopLiteMessageProcessor`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};

use parking_lot::{Mutex, MutexGuard};
use rmq_lite_protocol::lite::split_lmq_name;

use self::table::Table;
use super::Broker;
use super::filter::Filter;
use super::group::attributes;
use super::name::RETRY_PREFIX;
use super::pop::order::GroupQueue;
use super::refusal::group_not_exist;
use super::strict::Convenience;
use crate::clock::Alarm;
use crate::remoting::Refusal;
use crate::store::{Arrival, QueueOffset};
use crate::wire::body::group::SubscriptionGroupConfig;
use crate::wire::body::topic::TopicConfig;
use crate::wire::code::response;
use crate::wire::fields::shown;

pub(super) mod admin;
mod batch;
mod receive;
pub(super) mod requests;
mod reset;
mod subscribe;
mod table;
pub(super) mod tasks;
mod view;

pub(crate) use {
    crate::wire::body::lite::LiteAction,
    receive::LiteReceive,
    subscribe::{LiteSync, OffsetOption},
};

/// With more LMQs than this, lite offsets are saved every few seconds instead of twice a second: the file has a row for each.
const LMQS_SAVED_SOON: usize = 5_000;

/// The lite state of one broker.
///
/// Lock order: a group's lock ([`Broker::lock_lite_group`]) is held while its offsets are read or changed. `table` is a leaf,
/// because the store announces arrivals under its own locks.
pub(super) struct Lite {
    table: Mutex<Table>,
    /// Whether the table ever had a group, so that an arrival costs one load on a broker without lite consumers.
    is_used: AtomicBool,
    /// No invisible time ends earlier.
    next_due_ms: AtomicI64,
    alarm: Alarm,
    has_unsaved_offsets: AtomicBool,
    /// Held while expired lite topics are deleted.
    expiring: Mutex<()>,
    no_filter: Arc<Filter>,
}

impl Default for Lite {
    fn default() -> Self {
        Self {
            table: Mutex::default(),
            is_used: AtomicBool::new(false),
            next_due_ms: AtomicI64::new(0),
            alarm: Alarm::default(),
            has_unsaved_offsets: AtomicBool::new(false),
            expiring: Mutex::default(),
            no_filter: Arc::new(Filter::ALL),
        }
    }
}

impl Lite {
    /// Offers lite topics with new messages to their subscribers.
    pub(super) fn arrived(&self, arrivals: &[Arrival]) {
        if !self.is_used.load(Ordering::SeqCst) {
            return;
        }
        let mut table = None;
        for arrival in arrivals {
            if let Some((parent, _)) = split_lmq_name(&arrival.topic) {
                let table = table.get_or_insert_with(|| self.table.lock());
                table.for_groups_of(parent, &mut |group| group.offer(&arrival.topic));
            }
        }
    }

    /// Forgets the messages in flight, because all messages are gone. Subscriptions stay.
    pub(super) fn forget_messages(&self) {
        self.table.lock().groups_mut().for_each(table::Group::drop_batches);
    }

    /// Forgets the messages in flight of a deleted or emptied parent topic.
    pub(super) fn forget_topic(&self, parent: &str) {
        self.table.lock().for_groups_of(parent, &mut table::Group::drop_batches);
    }

    /// Forgets the subscriptions and the messages in flight of a deleted group.
    pub(super) fn forget_group(&self, group: &str) {
        self.table.lock().remove(group);
    }

    /// Forgets everything, because another broker serves the clients now.
    pub(super) fn clear(&self) {
        *self.table.lock() = Table::default();
    }

    /// Makes the task that ends invisible times run no later than `due_ms`.
    fn schedule(&self, due_ms: i64) {
        if self.next_due_ms.fetch_min(due_ms, Ordering::SeqCst) > due_ms {
            self.alarm.ring();
        }
    }

    /// Calls `change` on a group's state, which is created if it is missing or was made for another configuration.
    fn with_group<R>(
        &self,
        config: &SubscriptionGroupConfig,
        change: impl FnOnce(&mut table::Group) -> R,
    ) -> R {
        if !self.is_used.load(Ordering::SeqCst) {
            self.is_used.store(true, Ordering::SeqCst);
        }
        let parent = attributes::lite_bind_topic(config).unwrap_or_default();
        change(self.table.lock().ensure(&config.group_name, parent, attributes::is_lite_wildcard(config)))
    }

    /// Offers a lite topic to the subscribers in one group.
    fn offer(&self, group: &str, lmq: &Arc<str>) {
        if let Some(group) = self.table.lock().get_mut(group) {
            group.offer(lmq);
        }
    }
}

impl Broker {
    /// Checks that a consumer is a lite consumer exactly if its group is bound, and then that the group is bound to `topic`.
    /// A lite consumer binds an unbound group that has no offsets. The remarks are those of Apache's proxy.
    pub(crate) fn check_lite_pairing(
        &self,
        group: &str,
        topic: &str,
        is_lite_client: bool,
    ) -> Result<(), Refusal> {
        if is_lite_client {
            return self.bound_group(group, topic).map(drop);
        }
        if self.groups.with(group, |config| attributes::lite_bind_topic(config).is_some()) == Some(true) {
            return Err(invalid(format!("lite group must use LITE mode: {group}")));
        }
        Ok(())
    }

    /// Returns a group that is bound to `parent`; creates and binds it where that is allowed.
    fn bound_group(&self, group: &str, parent: &str) -> Result<Arc<SubscriptionGroupConfig>, Refusal> {
        let mut config = self
            .groups
            .get_or_create(group, self.keys().auto_create_subscription_group)
            .ok_or_else(|| group_not_exist(group))?;
        if attributes::lite_bind_topic(&config).is_none() && !super::name::is_system_group(group) {
            super::name::validate_topic(parent).map_err(invalid)?;
            if self.is_slave() {
                return Err(self.not_served_by_slave());
            }
            // A binding would lock out the group's regular consumers.
            let is_regular =
                self.offsets.topics_of_group(group).iter().any(|topic| !topic.starts_with(RETRY_PREFIX));
            if !is_regular && self.allows(Convenience::LiteGroupBinding, group, parent) {
                config = self.groups.bind(group, parent).ok_or_else(|| group_not_exist(group))?;
            }
        }
        match attributes::lite_bind_topic(&config) {
            Some(bound) if bound == parent => Ok(config),
            Some(bound) => Err(invalid(format!(
                "lite group {group} is expected to bind topic {bound}, but actual is {}",
                shown(parent)
            ))),
            None => Err(invalid(format!("regular group cannot use LITE mode: {group}"))),
        }
    }

    /// Says whether a topic may have lite consumers.
    fn is_lite_parent(&self, config: &TopicConfig) -> bool {
        match config.attributes.get("message.type").map(String::as_str) {
            Some("LITE") => true,
            None | Some("UNSPECIFIED" | "MIXED") => self.offers(Convenience::AnyMessageType),
            Some(_) => false,
        }
    }

    fn not_served_by_slave(&self) -> Refusal {
        if self.member().is_some() {
            return self.not_leader().into();
        }
        let remark =
            format!("the broker[{}] is a slave and does not serve lite consumers", self.address().host());
        Refusal::new(response::NO_PERMISSION, remark)
    }

    /// Locks a group against its other receives and acknowledgements, and against a reset of the server.
    fn lock_lite_group(&self, group: &str) -> MutexGuard<'_, ()> {
        self.pop.lock(GroupQueue { topic: "", group, queue_id: 0 })
    }

    /// Returns the offset of a group's next message in a lite topic. A group without one starts at the beginning of a young
    /// queue, and otherwise at the last message, as a POP consumer does.
    fn lite_position(&self, group: &str, lmq: &str) -> i64 {
        self.offsets.query(group, lmq, 0).map_or_else(|| self.initial_lite_offset(lmq), |offset| offset.0)
    }

    fn initial_lite_offset(&self, lmq: &str) -> i64 {
        match self.store.young_begin(lmq, 0).filter(|_| self.keys().init_pop_offset_by_check_msg_in_mem) {
            Some(begin) => begin.0,
            None => (self.store.max_offset_in_queue(lmq, 0).0 - 1).max(0),
        }
    }

    /// Commits an offset; false if an administrator has reset it since the last commit, whose offset then stays.
    fn commit_lite(&self, group: &str, lmq: &str, offset: i64) -> bool {
        if !self.offsets.commit(group, lmq, 0, QueueOffset(offset)) {
            self.offsets.take_reset(group, lmq, 0);
            return false;
        }
        if self.store.lmq_count() <= LMQS_SAVED_SOON {
            self.saving.soon();
        } else {
            self.lite.has_unsaved_offsets.store(true, Ordering::Relaxed);
        }
        true
    }

    /// Offers a lite topic to a group's subscribers if it has a backlog.
    fn offer_lite_backlog(&self, group: &str, lmq: &Arc<str>) {
        let max = self.store.max_offset_in_queue(lmq, 0);
        if max.0 > 0 && self.offsets.query(group, lmq, 0) != Some(max) {
            self.lite.offer(group, lmq);
        }
    }

    /// Drops what a group has in flight of a lite topic, and offers it again. The group's lock must be held.
    fn restart_lite_topic(&self, group: &str, lmq: &Arc<str>) {
        if let Some(group) = self.lite.table.lock().get_mut(group) {
            group.drop_batch(lmq);
        }
        self.offer_lite_backlog(group, lmq);
    }

    /// Applies an administrator's reset of a group's offset, if `topic` is one of the group's lite topics.
    pub(super) fn lite_offset_was_reset(&self, group: &str, topic: &str) {
        let Some((parent, _)) = split_lmq_name(topic) else { return };
        if self.groups.with(group, |config| attributes::lite_bind_topic(config) == Some(parent)) == Some(true)
        {
            let _lock = self.lock_lite_group(group);
            self.offsets.take_reset(group, topic, 0);
            self.restart_lite_topic(group, &topic.into());
        }
    }
}

fn invalid(remark: String) -> Refusal {
    Refusal::new(response::INVALID_PARAMETER, remark)
}
