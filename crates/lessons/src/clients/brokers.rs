//! What lessons with several brokers do to them: stop, kill, start, configure, and read their queues.

use anyhow::Context as _;
use serde_json::{Value, json};

use super::responses::Replication;
use super::{Context, Message, POLL_INTERVAL, Producer, TIMEOUT};
use rmq_lite_client::connection::Rejected;
use rmq_lite_client::{Cluster, Queue};
use rmq_lite_protocol::wire::code::{request, response};
use rmq_lite_protocol::wire::command::Request;
use rmq_lite_protocol::wire::fields::NoHeader;
use rmq_lite_protocol::wire::message::MessageRecord;

impl Context {
    /// Returns the same server for clients of another of its brokers.
    pub(crate) fn at(&self, broker: &str) -> Self {
        Self {
            cluster: Cluster::behind(&self.namesrv),
            web: self.web.clone(),
            namesrv: self.namesrv.clone(),
            trace: self.trace.clone(),
            events: self.events.clone(),
            host: self.host.clone(),
            broker: broker.to_owned(),
            clock: self.clock.clone(),
        }
    }

    /// Stops or starts a broker, or holds replication back, as `POST /api/v1/replication` describes.
    pub(crate) async fn control_replication(&self, key: &str, value: impl Into<Value>) -> anyhow::Result<()> {
        self.post("/api/v1/replication", &json!({ key: value.into() })).await.map(drop)
    }

    /// Kills the master, and waits until the NameServer has noticed.
    pub(crate) async fn kill_master(&self) -> anyhow::Result<()> {
        self.host.kill_master().await;
        self.without_master().await
    }

    /// Waits until the NameServer names no master.
    pub(crate) async fn without_master(&self) -> anyhow::Result<()> {
        let poll = async || Ok(self.cluster.all_masters().await?.is_empty().then_some(()));
        self.until("the NameServer reports no master", poll).await
    }

    /// Does something at the broker that the NameServer names as the master, until it succeeds.
    pub(crate) async fn at_master<T>(
        &self,
        work: impl AsyncFn(&Self) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        let attempt = async || match self.cluster.all_masters().await?.first() {
            Some(master) => work(&self.at(master)).await.map(Some),
            None => Ok(None),
        };
        self.until("a master responds", attempt).await
    }

    /// Changes a key of the broker's configuration, given as `key=value`.
    pub(crate) async fn configure(&self, setting: &str) -> anyhow::Result<()> {
        let request = Request::new(request::UPDATE_BROKER_CONFIG, &NoHeader).with_body(setting.to_owned());
        self.cluster.ask(&self.broker, request).await.map(drop)
    }

    /// Polls until there is a result. An error counts as none: a broker may be starting.
    pub(crate) async fn until<T>(
        &self,
        what: &str,
        poll: impl AsyncFn() -> anyhow::Result<Option<T>>,
    ) -> anyhow::Result<T> {
        let mut last = String::new();
        let polling = async {
            loop {
                match poll().await {
                    Ok(Some(found)) => return found,
                    Ok(None) => last.clear(),
                    Err(cause) => last = format!(" ({cause:#})"),
                }
                self.clock.sleep(POLL_INTERVAL).await;
            }
        };
        let found = tokio::time::timeout(TIMEOUT, polling).await;
        found.ok().with_context(|| format!("timed out waiting until {what}{last}"))
    }

    /// Stops the slave, and waits until the master has noticed.
    pub(crate) async fn stop_slave(&self) -> anyhow::Result<()> {
        self.control_replication("stop", "slave").await?;
        let poll = async || {
            Ok(self.get::<Replication>("/api/v1/replication").await?.master.slaves.is_empty().then_some(()))
        };
        self.until("the master notices that its slave is down", poll).await
    }

    /// Restarts the slave and waits until it has caught up. By itself it would take seconds to find a new topic or master.
    pub(crate) async fn reconnect_slave(&self) -> anyhow::Result<()> {
        self.stop_slave().await?;
        self.control_replication("start", "slave").await?;
        self.in_sync().await
    }

    /// Waits until the master knows that its slave has the whole log.
    pub(crate) async fn in_sync(&self) -> anyhow::Result<()> {
        let poll = async || {
            let Replication { master } = self.get("/api/v1/replication").await?;
            let has_all = master.slaves.first().is_some_and(|slave| slave.acked == master.log_ends);
            Ok((master.in_sync == 1 && has_all).then_some(()))
        };
        self.until("the slave has caught up", poll).await
    }

    /// Returns the first messages of a queue, as many as one pull gives.
    pub(crate) async fn messages(&self, queue: &Queue) -> anyhow::Result<Vec<Message>> {
        let pulled = self.cluster.pull(queue, 0).await?;
        MessageRecord::decode_all(&pulled.records).map(|it| Ok(Message::of(queue.clone(), &it?))).collect()
    }

    /// Returns the keys of the messages in a queue, once there are at least so many.
    pub(crate) async fn keys(&self, queue: &Queue, least: usize) -> anyhow::Result<Vec<String>> {
        let poll = async || {
            let keys: Vec<_> = self.messages(queue).await?.into_iter().map(|it| it.key).collect();
            Ok((keys.len() >= least).then_some(keys))
        };
        self.until(&format!("{} has {least} messages of {}", queue.address, queue.topic), poll).await
    }
}

impl Producer {
    /// Sends a message, and returns the send status by its name in the Java client.
    pub(crate) async fn status(&self, queue: &Queue, key: &str) -> anyhow::Result<&'static str> {
        match self.send(queue, key, key).await {
            Ok(_) => Ok("SEND_OK"),
            Err(cause) => Ok(response::name(cause.downcast::<Rejected>()?.code).unwrap_or_default()),
        }
    }
}
