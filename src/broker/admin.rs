//! What the admin interface needs of a broker beyond the handlers of the remoting protocol.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;

use rmq_lite_admin::Problem;
use rmq_lite_admin::backend::copy_request;
use rmq_lite_admin::errors::group_not_found;
use rmq_lite_admin::model::{BrokerState, StoreState};
use rmq_lite_text::CodedText;

use super::name::{BENCHMARK_TOPIC, INNER_PRODUCERS};
use super::{Broker, OFFSETS_FILE};
use crate::collect::CollectTree as _;
use crate::store::QueueOffset;
use crate::wire::body::group::SubscriptionGroupConfig;

pub(crate) mod census;
mod lite_topics;
#[cfg(test)]
mod schemas;
pub(crate) mod traffic;
mod view;

impl Broker {
    /// Returns the state of the broker as a whole. May block.
    pub(crate) fn admin_state(&self) -> BrokerState {
        let (mut messages_in, mut bytes_in, mut messages_out, mut bytes_out) = (0, 0, 0, 0);
        self.stats.for_each_topic(|topic, stats| {
            // The broker's own copies, traces and half messages are not the users' traffic.
            if self.topics.is_system(topic) && topic != BENCHMARK_TOPIC {
                return;
            }
            let (messages, bytes) = stats.stored();
            (messages_in, bytes_in) = (messages_in + messages, bytes_in + bytes);
            let (messages, bytes) = stats.delivered();
            (messages_out, bytes_out) = (messages_out + messages, bytes_out + bytes);
        });
        let producers = self.producers.all().into_iter().filter(|(group, _)| group != INNER_PRODUCERS);
        let producers = producers.flat_map(|(_, members)| members).map(|member| member.peer.id());
        let (store, refusal) = (&self.store, self.store.refusal().or_else(|| self.unready_reason()));
        let (log_space, _) = store.disk_space();
        BrokerState {
            cluster: self.cluster(),
            name: self.name(),
            id: self.id(),
            address: self.address().registered(),
            started_ms: Some(self.stats.boot_ms()),
            accepts_messages: store.is_writeable() && self.unready_reason().is_none(),
            refusal: refusal.clone().map(Into::into),
            refusal_text: refusal,
            producers: producers.collect_tree::<BTreeSet<_>>().len(),
            consumers: self.consumers.connection_count(),
            held_pulls: Some(self.held_pulls()),
            messages_in: Some(messages_in),
            messages_out: Some(messages_out),
            bytes_in: Some(bytes_in),
            bytes_out: Some(bytes_out),
            store: StoreState {
                path: store.options().root.display().to_string(),
                log_bytes: Some(store.max_physical_offset().0 - store.min_physical_offset().0),
                flush_behind_bytes: Some((store.max_physical_offset().0 - store.flushed_offset().0).max(0)),
                dispatch_behind_bytes: Some(store.dispatch_behind_bytes()),
                disk_total_bytes: Some(log_space.total_bytes),
                disk_free_bytes: Some(log_space.free_bytes),
                oldest_message_ms: store.earliest_store_timestamp(),
            },
        }
    }

    /// Returns the store time of the message before a queue's max offset.
    fn last_stored_ms(&self, topic: &str, queue_id: i32, max: QueueOffset) -> Option<i64> {
        (max.0 > 0).then(|| self.store.store_timestamp_at(topic, queue_id, QueueOffset(max.0 - 1)))?
    }

    /// Returns the configuration of a group that exists.
    pub(crate) fn group_config(&self, group: &str) -> Option<Arc<SubscriptionGroupConfig>> {
        self.groups.get(group)
    }

    /// Creates the group `target` with the settings of `source`, and with its committed offsets in these topics.
    pub(crate) fn copy_group(&self, source: &str, target: &str, topics: &[String]) -> Result<(), Problem> {
        let config = self.groups.get(source).ok_or_else(|| group_not_found(source, &[]))?;
        self.groups.apply(vec![copy_request(&config, target)]).map_err(Problem::bad_request)?;
        for topic in topics {
            self.offsets.clone_group(source, target, topic);
        }
        Ok(())
    }

    /// Resolves when the consumer offsets are on the disk.
    pub(crate) fn flush_offsets(&self) -> impl Future<Output = Result<(), CodedText>> + Send + use<> {
        self.saving.flush(&[OFFSETS_FILE])
    }

    /// Closes a consumer's connection, and returns its address; `None` if it is not connected.
    pub(crate) fn disconnect_consumer(&self, group: &str, client_id: &str) -> Option<SocketAddr> {
        let peer = self.consumers.member(group, client_id)?.peer;
        let address = peer.address();
        peer.close();
        tracing::info!(group, client_id, %address, "client disconnected by an administrator");
        Some(address)
    }
}
