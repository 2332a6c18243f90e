//! `--bring`: the reader's own client takes the producer's or the consumer's part, and the lesson plays the other one.
//!
//! A library cannot be told to die with its fourth message, so the client does not go through the steps. It gets the [`Task`]
//! that the lesson is about, and is judged by what the broker sees of it: requests, records and events. Any client will do,
//! by remoting or by gRPC.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use clap::ValueEnum;
use futures_util::FutureExt as _;

use super::clients::World;
use super::clients::trace::Frame;
use super::snippets::Snippet;
use super::{Lesson, Stage, Text, explain};
use crate::broker::Broker;
use crate::broker::event::{Event, Names, Subscription};
use crate::broker::requests::{Listener, Recorded, RecordedRequest};
use crate::server::Server;
use crate::web::api::lesson::Tone;

mod consumer;
mod producer;

/// How long a client may take once it has begun. Libraries commit every 5 s and send a heartbeat every 30 s.
const PATIENCE: Duration = Duration::from_secs(90);
/// How often the lesson looks what the client has done.
const LOOK_AGAIN: Duration = Duration::from_millis(20);
/// The keys of the messages.
const KEYS: [&str; 3] = ["A", "B", "C"];
/// The name of the reader's client in drawings.
const YOURS: Text<'_> = ["yours", "你的客户端"];

/// Which client the reader brings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Bring {
    /// Yours sends, and the lesson consumes
    Producer,
    /// The lesson sends, and yours consumes
    Consumer,
}

/// What the clients of a lesson have to do.
#[derive(Clone, Copy)]
pub(super) struct Task {
    topic: &'static str,
    group: &'static str,
    sending: producer::Sending,
    consuming: consumer::Consuming,
}

impl Task {
    /// Returns the task of a lesson; `None` for one that is about brokers.
    pub(super) fn of(lesson: Lesson) -> Option<Self> {
        use consumer::Consuming::{All, Broadcast, Failing, Orderly, Pop};
        use producer::Sending::{ByKey, Delayed, Spread, Transactions};
        let (topic, group, sending, consuming) = match lesson {
            Lesson::Ordered => ("orders", "delivery", ByKey, Orderly),
            Lesson::Transaction => ("transfers", "bens-bank", Transactions, All),
            Lesson::Retry => ("invoices", "printers", Spread, Failing),
            Lesson::Delay => ("reminders", "phones", Delayed, All),
            Lesson::Broadcast => ("prices", "caches", Spread, Broadcast),
            Lesson::Rebalance => ("parcels", "drivers", Spread, All),
            Lesson::Backlog => ("photos", "crew", Spread, All),
            Lesson::Pop => ("calls", "agents", Spread, Pop),
            Lesson::ZeroLoss => ("payments", "ledger", Transactions, Failing),
            Lesson::Ha | Lesson::Failover => return None,
        };
        Some(Self { topic, group, sending, consuming })
    }

    /// Gives the task to the reader's client, and says how it did.
    pub(super) async fn set(
        self,
        bring: Bring,
        stage: &mut Stage,
        world: &World,
        server: &Server,
    ) -> anyhow::Result<()> {
        // What a client sends may be anything.
        stage.caption = |it| {
            format!(
                "{:.8}·{:.8}",
                explain::readable(it.key.as_bytes()),
                explain::readable(it.body.as_bytes())
            )
        };
        let done = match bring {
            Bring::Producer => producer::watch(self, stage, world, server).await,
            Bring::Consumer => consumer::watch(self, stage, world, server).await,
        };
        match done {
            Ok(()) => stage.found(true, ["Your client did what was asked.", "你的客户端完成了任务。"]).await,
            Err(cause) => {
                let Mistake([english, chinese]) = cause.downcast()?;
                stage.wrong([&english, &chinese]).await
            }
        }
    }
}

/// What the reader's client did wrong, in both languages.
#[derive(Debug, thiserror::Error)]
#[error("{}", .0[0])]
struct Mistake([String; 2]);

/// Returns with a [`Mistake`] unless something holds. The texts are format strings.
macro_rules! require {
    ($holds:expr, $english:literal, $chinese:literal $(,)?) => {
        anyhow::ensure!($holds, super::Mistake([format!($english), format!($chinese)]))
    };
}
use require;

/// Looks at what the broker hears.
struct Observer<'a> {
    stage: &'a Stage,
    world: &'a World,
    broker: Arc<Broker>,
    events: Subscription,
    requests: Listener,
    /// When the client began its task, nanoseconds on the stage's clock.
    began_ns: Option<u64>,
}

impl<'a> Observer<'a> {
    /// Begins to look, and tells the reader how to connect.
    async fn invite(
        stage: &'a Stage,
        world: &'a World,
        server: &Server,
        snippets: &[Snippet],
    ) -> anyhow::Result<Self> {
        let broker = server.broker().context("the server has no broker")?;
        let (events, requests) = (broker.subscribe(), broker.listen_to_requests());
        for snippet in snippets {
            stage.code(*snippet);
        }
        let grpc = server.endpoints().grpc.as_deref().unwrap_or_default();
        stage.command(["remoting"; 2], &format!("export NAMESRV_ADDR={}", world.namesrv)).await;
        stage.command(["gRPC"; 2], &format!("export ROCKETMQ_ENDPOINTS={grpc}")).await;
        let text =
            ["Start your client now. Ctrl-C ends the lesson.", "现在请启动你的客户端。按 Ctrl-C 结束课程。"];
        stage.tell(Tone::Strong, ["waiting", "等待"], text).await;
        Ok(Self { stage, world, broker, events, requests, began_ns: None })
    }

    /// Returns what has happened in the next moment. No event comes before the request that caused it.
    async fn look(&mut self) -> (Vec<RecordedRequest>, Vec<(Event, Arc<Names>)>) {
        self.stage.clock.sleep(LOOK_AGAIN).await;
        let events = std::iter::from_fn(|| self.events.read()).flat_map(|news| news.events).collect();
        let mut requests = Vec::new();
        while let Some(Some(heard)) = tokio::task::unconstrained(self.requests.next()).now_or_never() {
            if let Ok(Recorded::Request(request)) = heard.as_deref() {
                let frame = Frame {
                    code: request.request.clone(),
                    fields: request.fields.clone().into_iter().collect(),
                };
                self.world.trace.exchanged(&request.client, frame, None);
                requests.push(request.clone());
            }
        }
        (requests, events)
    }

    /// Notes that the client is at work.
    fn has_begun(&mut self) {
        self.began_ns.get_or_insert(self.stage.clock.elapsed_ns());
    }

    fn is_patient(&self) -> bool {
        self.began_ns
            .is_none_or(|began| Duration::from_nanos(self.stage.clock.elapsed_ns() - began) < PATIENCE)
    }
}
