//! Changes of topics on all masters of a cluster.

use rmq_lite_protocol::wire::code::request;
use rmq_lite_protocol::wire::command::Request;

use super::RemoteBackend;
use super::snapshot::addresses;
use crate::model::TopicRequest;
use crate::problem::Problem;

impl RemoteBackend {
    pub(super) async fn put_topic_on_masters(
        &self,
        topic: &str,
        settings: &TopicRequest,
    ) -> Result<(), Problem> {
        let snapshot = self.snapshot_to_change(Some(topic)).await?;
        let mut targets = addresses(snapshot.brokers_of(topic));
        if targets.is_empty() {
            targets = self.cluster.running_masters().await?;
        }
        self.cluster.ensure_masters(&targets).await?;
        for master in snapshot.brokers.iter().filter(|broker| targets.contains(&broker.address)) {
            let header = settings.header(topic, master.topics.get(topic).map(|config| &**config));
            self.cluster
                .ask(&master.address, Request::new(request::UPDATE_AND_CREATE_TOPIC, &header))
                .await?;
        }
        Ok(())
    }

    pub(super) async fn delete_topic_on_masters(&self, topic: &str) -> Result<(), Problem> {
        let masters = addresses(self.snapshot_to_change(Some(topic)).await?.brokers_of(topic));
        Ok(self.cluster.delete_topic(topic, &masters, None).await?)
    }
}
