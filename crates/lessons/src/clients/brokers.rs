//! What lessons with several brokers do to them: stop, kill, start, configure, and look what each one has.

use anyhow::Context as _;
use serde_json::{Value, json};

use super::{LIMIT, LOOK_AGAIN, Message, Producer, Refused, World};
use crate::server::Server;
use crate::web::Which;
use crate::wire::code::{request, response};
use crate::wire::command::Request;
use crate::wire::fields::NoHeader;
use crate::wire::message::MessageRecord;
use rmq_lite_client::{Cluster, Queue};

impl World {
    /// Returns the same server for clients of another of its brokers.
    pub(in super::super) fn at(&self, broker: &str) -> Self {
        Self {
            cluster: Cluster::behind(&self.namesrv),
            web: self.web.clone(),
            namesrv: self.namesrv.clone(),
            trace: self.trace.clone(),
            events: self.events.clone(),
            brokers: self.brokers.clone(),
            broker: broker.to_owned(),
            broker_name: self.broker_name.clone(),
            clock: self.clock.clone(),
            life: self.life.clone(),
        }
    }

    /// Stops or starts a broker, or holds replication back, as `POST /api/v1/replication` describes.
    pub(in super::super) async fn steer(&self, what: &str, how: impl Into<Value>) -> anyhow::Result<()> {
        self.post("/api/v1/replication", &json!({ what: how.into() })).await.map(drop)
    }

    /// Kills the master, and waits until the NameServer has noticed.
    pub(in super::super) async fn kill_master(&self, server: &Server) -> anyhow::Result<()> {
        server.kill(Which::Master).await;
        self.without_master().await
    }

    /// Waits until the NameServer names no master.
    pub(in super::super) async fn without_master(&self) -> anyhow::Result<()> {
        let look = async || Ok(self.cluster.all_masters().await?.is_empty().then_some(()));
        self.until("the NameServer names no master", look).await
    }

    /// Does something at the broker that the NameServer names as the master, until it succeeds.
    pub(in super::super) async fn at_master<T>(
        &self,
        work: impl AsyncFn(&Self) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        let attempt = async || match self.cluster.all_masters().await?.first() {
            Some(master) => work(&self.at(master)).await.map(Some),
            None => Ok(None),
        };
        self.until("a master answers", attempt).await
    }

    /// Changes a key of the broker's configuration, given as `key=value`.
    pub(in super::super) async fn configure(&self, setting: &str) -> anyhow::Result<()> {
        let asked = Request::new(request::UPDATE_BROKER_CONFIG, &NoHeader).with_body(setting.to_owned());
        self.cluster.ask(&self.broker, asked).await.map(drop)
    }

    /// Asks again and again until there is an answer. An error counts as none: a broker may be starting.
    pub(in super::super) async fn until<T>(
        &self,
        what: &str,
        look: impl AsyncFn() -> anyhow::Result<Option<T>>,
    ) -> anyhow::Result<T> {
        let mut last = String::new();
        let looking = async {
            loop {
                match look().await {
                    Ok(Some(found)) => return found,
                    Ok(None) => last.clear(),
                    Err(cause) => last = format!(" ({cause:#})"),
                }
                self.clock.sleep(LOOK_AGAIN).await;
            }
        };
        let found = tokio::time::timeout(LIMIT, looking).await;
        found.ok().with_context(|| format!("waited in vain until {what}{last}"))
    }

    /// Waits until the master knows that its slave has the whole log.
    pub(in super::super) async fn in_sync(&self) -> anyhow::Result<()> {
        let look = async || {
            let master = self.get("/api/v1/replication").await?["master"].take();
            Ok((master["in_sync"] == 1 && master["slaves"][0]["acked"] == master["log_ends"]).then_some(()))
        };
        self.until("the slave has caught up", look).await
    }

    /// Returns the first messages of a queue, as many as one pull gives.
    pub(in super::super) async fn messages(&self, queue: &Queue) -> anyhow::Result<Vec<Message>> {
        let pulled = self.cluster.pull(queue, 0).await?;
        MessageRecord::decode_all(&pulled.records).map(|it| Ok(Message::of(queue.clone(), &it?))).collect()
    }

    /// Returns the keys of the messages in a queue, once there are at least so many.
    pub(in super::super) async fn keys(&self, queue: &Queue, least: usize) -> anyhow::Result<Vec<String>> {
        let look = async || {
            let keys: Vec<_> = self.messages(queue).await?.into_iter().map(|it| it.key).collect();
            Ok((keys.len() >= least).then_some(keys))
        };
        self.until(&format!("{} has {least} messages of {}", queue.address, queue.topic), look).await
    }
}

impl Producer {
    /// Sends a message, and returns what the broker answers by the name that Java's client has for it.
    pub(in super::super) async fn status(&self, queue: &Queue, key: &str) -> anyhow::Result<&'static str> {
        match self.send(queue, key, key).await {
            Ok(_) => Ok("SEND_OK"),
            Err(cause) => Ok(response::name(cause.downcast::<Refused>()?.code).unwrap_or_default()),
        }
    }
}
