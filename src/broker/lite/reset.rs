//! Lite topics and groups at a reset or restore, while their clients stay connected.

use std::sync::Arc;

use foldhash::HashSet;
use rmq_lite_protocol::lite::split_lmq_name;

use crate::broker::Broker;
use crate::broker::client::ConsumerGroup;
use crate::broker::group::attributes::lite_bind_topic;
use crate::wire::body::group::SubscriptionGroupConfig;

impl Broker {
    /// Returns a test for the lite topics that no client depends on, although lite consumers use their parent. The test
    /// takes no lock.
    pub(in crate::broker) fn unused_lite_topics(&self) -> impl Fn(&str) -> bool {
        let table = self.lite.table.lock();
        let parents: HashSet<Box<str>> = table.groups().map(|group| group.parent.clone()).collect();
        let used: HashSet<Arc<str>> = table.groups().flat_map(|group| group.used().cloned()).collect();
        drop(table);
        let slave = self.siblings().slave.lock().upgrade();
        // A pull consumer may know an offset in any lite topic, even without a subscription.
        let may_be_pulled =
            self.has_pull_consumers() || slave.is_some_and(|slave| slave.has_pull_consumers());
        move |lmq| {
            !may_be_pulled
                && split_lmq_name(lmq).is_some_and(|(parent, _)| parents.contains(parent))
                && !used.contains(lmq)
        }
    }

    fn has_pull_consumers(&self) -> bool {
        self.consumers.names().iter().any(|group| {
            self.consumers.with_group(group, ConsumerGroup::has_remoting_members) == Some(true)
                && self.groups.with(group, |config| lite_bind_topic(config).is_some()) != Some(true)
        })
    }

    /// Returns the configuration of the lite groups that have subscribers.
    pub(in crate::broker) fn subscribed_lite_groups(&self) -> Vec<Arc<SubscriptionGroupConfig>> {
        let names = self.lite.table.lock().subscribed_groups();
        names
            .iter()
            .filter_map(|group| self.groups.get(group))
            .filter(|config| lite_bind_topic(config).is_some())
            .collect()
    }

    /// Gives those groups their lite attributes and their order back, if they are unbound now.
    pub(in crate::broker) fn rebind_lite_groups(&self, former: &[Arc<SubscriptionGroupConfig>]) {
        for former in former {
            let unbound =
                self.groups.get(&former.group_name).filter(|config| lite_bind_topic(config).is_none());
            let Some(mut config) = unbound.map(Arc::unwrap_or_clone) else { continue };
            config
                .attributes
                .extend(former.attributes.clone().into_iter().filter(|(key, _)| key.starts_with("lite.")));
            config.consume_message_orderly = former.consume_message_orderly;
            self.groups.put_all([Arc::new(config)]);
        }
    }
}
