//! Changes of consumer groups on all masters of a cluster, and requests that a broker passes on to a consumer.

use axum::http::StatusCode;
use rmq_lite_protocol::wire::body::running::{ConsumeMessageDirectlyResult, ConsumerRunningInfo};
use rmq_lite_protocol::wire::code::request;
use rmq_lite_protocol::wire::command::Request;
use rmq_lite_protocol::wire::header::client::{
    ConsumeMessageDirectlyResultRequestHeader, GetConsumerRunningInfoRequestHeader,
};
use rmq_lite_protocol::wire::header::group::DeleteSubscriptionGroupRequestHeader;
use rmq_lite_protocol::wire::header::offset::ResetOffsetRequestHeader;
use rmq_lite_text::coded;

use super::RemoteBackend;
use super::snapshot::{BrokerSnapshot, ClusterSnapshot, addresses};
use crate::backend::{Access, Bounds, QueueState, Seek, View as _, copy_request};
use crate::errors::client_not_found;
use crate::model::{GroupSettings, LiteBinding};
use crate::problem::Problem;
use crate::report::require_consumers;

impl RemoteBackend {
    /// Returns the settings of a group on its first broker; `None` if there is no such group.
    pub async fn group_settings(&self, group: &str) -> anyhow::Result<Option<GroupSettings>> {
        let snapshot = self.snapshot(Access::Cached).await?;
        Ok(snapshot.brokers.iter().find_map(|broker| broker.groups.get(group)).map(|config| GroupSettings {
            retries: Some(config.retry_max_times),
            enabled: Some(config.consume_enable),
            ordered: Some(config.consume_message_orderly),
            bind_topic: LiteBinding::of(config).map(|binding| binding.topic),
            lite_model: LiteBinding::of(config).map(|binding| binding.model),
        }))
    }

    pub(super) async fn put_group_on_masters(
        &self,
        group: &str,
        settings: &GroupSettings,
    ) -> Result<(), Problem> {
        let snapshot = self.snapshot_to_change(None).await?;
        let masters = self.masters_with_group(&snapshot, group).await?;
        let mut targets: Vec<_> =
            masters.iter().map(|master| (master.address.clone(), master.groups.get(group))).collect();
        if targets.is_empty() {
            targets =
                self.cluster.running_masters().await?.into_iter().map(|address| (address, None)).collect();
        }
        for (address, current) in targets {
            self.cluster.put_group(&address, &settings.request(group, current)).await?;
        }
        Ok(())
    }

    /// Returns the brokers that have a group; if there are any, fails for a slave, whose master may have it too.
    async fn masters_with_group<'a>(
        &self,
        snapshot: &'a ClusterSnapshot,
        group: &str,
    ) -> anyhow::Result<Vec<&'a BrokerSnapshot>> {
        let brokers: Vec<_> =
            snapshot.brokers.iter().filter(|broker| broker.groups.contains_key(group)).collect();
        if !brokers.is_empty() {
            self.cluster.ensure_masters(&addresses(snapshot.brokers.iter())).await?;
        }
        Ok(brokers)
    }

    pub(super) async fn copy_group_on_masters(
        &self,
        source: &str,
        target: &str,
        topics: &[String],
    ) -> Result<(), Problem> {
        let snapshot = self.snapshot_to_change(None).await?;
        for master in self.masters_with_group(&snapshot, source).await? {
            self.cluster.put_group(&master.address, &copy_request(&master.groups[source], target)).await?;
            for topic in topics {
                for queue in snapshot.queues(topic) {
                    if let Some(offset) =
                        snapshot.committed(source, topic, &queue).filter(|_| queue.broker == master.name)
                    {
                        let queue = snapshot.locate(topic, &queue).map_err(anyhow::Error::from)?;
                        self.cluster.commit(&queue, target, offset).await?;
                    }
                }
            }
        }
        Ok(())
    }

    pub(super) async fn delete_group_on_masters(&self, group: &str) -> Result<(), Problem> {
        let snapshot = self.snapshot_to_change(None).await?;
        for master in self.masters_with_group(&snapshot, group).await? {
            let header =
                DeleteSubscriptionGroupRequestHeader { group_name: group.into(), clean_offset: true };
            self.cluster
                .ask(&master.address, Request::new(request::DELETE_SUBSCRIPTIONGROUP, &header))
                .await?;
        }
        Ok(())
    }

    pub(super) async fn seek_queues(
        &self,
        topic: &str,
        queues: &[QueueState],
        time_ms: Option<i64>,
    ) -> anyhow::Result<Vec<Seek>> {
        let (snapshot, mut seeks) = (self.checked_snapshot().await?, Vec::new());
        for queue in queues {
            let queue = snapshot.locate(topic, queue)?;
            let (min, max) = self.cluster.bounds(&queue).await?;
            let at_time = match time_ms {
                Some(time_ms) => Some(self.cluster.offset_at(&queue, time_ms).await?),
                None => None,
            };
            seeks.push(Seek { bounds: Bounds::new(min, max), at_time });
        }
        Ok(seeks)
    }

    /// Brokers before 5.2 cannot reset single queues, so there the offset is committed, which needs the group to be offline.
    pub(super) async fn reset_offsets_on_masters(
        &self,
        group: &str,
        topic: &str,
        offsets: &[(QueueState, i64)],
    ) -> Result<(), Problem> {
        let snapshot = self.checked_snapshot().await?;
        let masters = addresses(offsets.iter().filter_map(|(queue, _)| snapshot.broker_of(queue)));
        self.cluster.ensure_masters(&masters).await?;
        for (state, offset) in offsets {
            let queue = snapshot.locate(topic, state).map_err(anyhow::Error::from)?;
            let version =
                snapshot.broker_of(state).and_then(|broker| broker.runtime.get("brokerVersionDesc"));
            let is_old =
                |version: &&String| ["V3", "V4", "V5_0", "V5_1"].iter().any(|old| version.starts_with(old));
            if let Some(version) = version.filter(is_old) {
                if snapshot.consumers(group).is_some() {
                    let text = coded!(
                        "reset-needs-offline-group",
                        "{version} can reset offsets only while the group is offline; stop its consumers \
                         first",
                        version
                    );
                    return Err(Problem::new(StatusCode::CONFLICT, text));
                }
                self.cluster.commit(&queue, group, *offset).await?;
                continue;
            }
            let header = ResetOffsetRequestHeader {
                group: group.into(),
                topic: topic.into(),
                queue_id: queue.queue_id,
                offset: Some(*offset),
                timestamp: -1,
                is_force: true,
            };
            self.cluster
                .ask(&queue.address, Request::new(request::INVOKE_BROKER_TO_RESET_OFFSET, &header))
                .await?;
        }
        Ok(())
    }

    pub(super) async fn request_running_info(
        &self,
        group: &str,
        client: &str,
    ) -> Result<ConsumerRunningInfo, Problem> {
        let snapshot =
            self.snapshot_with(|snapshot| broker_of_client(snapshot, group, client).is_ok()).await?;
        let address = &broker_of_client(&snapshot, group, client)?.address;
        let header = GetConsumerRunningInfoRequestHeader {
            consumer_group: group.into(),
            client_id: client.into(),
            jstack_enable: true,
        };
        Ok(self.cluster.read(address, request::GET_CONSUMER_RUNNING_INFO, &header).await?)
    }

    /// The request goes to the broker that stores the message.
    pub(super) async fn request_consumption(
        &self,
        group: &str,
        client: &str,
        id: &str,
    ) -> Result<ConsumeMessageDirectlyResult, Problem> {
        let snapshot =
            self.snapshot_with(|snapshot| broker_of_client(snapshot, group, client).is_ok()).await?;
        let connected = broker_of_client(&snapshot, group, client)?;
        let message = self.find_by_id(&snapshot, id).await?;
        let broker = snapshot.broker_storing(&message.offset_id).unwrap_or(connected);
        let header = ConsumeMessageDirectlyResultRequestHeader {
            consumer_group: group.into(),
            client_id: Some(client.into()),
            msg_id: Some(message.offset_id.into()),
            broker_name: Some((*broker.name).into()),
            topic: Some(message.topic.into()),
            topic_sys_flag: None,
            group_sys_flag: None,
        };
        Ok(self.cluster.read(&broker.address, request::CONSUME_MESSAGE_DIRECTLY, &header).await?)
    }
}

fn broker_of_client<'a>(
    snapshot: &'a ClusterSnapshot,
    group: &str,
    client: &str,
) -> Result<&'a BrokerSnapshot, Problem> {
    require_consumers(snapshot, group)?;
    let is_connected = |broker: &&BrokerSnapshot| {
        broker
            .consumers(group)
            .is_some_and(|all| all.connection_set.iter().any(|one| one.client_id == client))
    };
    snapshot.brokers.iter().find(is_connected).ok_or_else(|| client_not_found(group, client))
}
