//! `--bring`: the reader's own client takes the place of a lesson's producer or consumer, beside the built-in ones.
//!
//! A library cannot be told to die with its fourth message, so the steps are not the usual ones. In the first the client does the
//! [`Task`] that the lesson is about; in the others it keeps running while built-in clients and brokers die around it. It is judged
//! by what the brokers see of it: requests, records and events. Any client will do, by remoting or by gRPC.

use std::sync::Arc;
use std::time::Duration;

use clap::ValueEnum;
use futures_util::FutureExt as _;

use super::clients::World;
use super::clients::trace::Frame;
use super::snippets::Snippet;
use super::{Lesson, Stage, Text, explain};
use crate::broker::event::{Event, Names, Subscription};
use crate::broker::requests::{Listener, Recorded, RecordedRequest};
use crate::clock::Clock;
use crate::server::Server;
use crate::web::api::lesson::Tone;

mod consumer;
mod producer;

/// How long a client may take for a step once it has begun. Libraries commit every 5 s and ask for the route every 30 s.
const PATIENCE: Duration = Duration::from_secs(90);
/// How often the lesson looks what the client has done.
const LOOK_AGAIN: Duration = Duration::from_millis(20);
/// The keys of the messages.
const KEYS: [&str; 3] = ["A", "B", "C"];
/// The name of the reader's client in drawings.
const YOURS: Text<'_> = ["yours", "你的客户端"];
/// What is found at the end of the first step.
const DONE: Text<'_> = ["Your client did what was asked.", "你的客户端完成了任务。"];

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
struct Task {
    lesson: Lesson,
    topic: &'static str,
    group: &'static str,
    sending: producer::Sending,
    consuming: consumer::Consuming,
}

impl Task {
    /// Returns the task of a lesson.
    fn of(lesson: Lesson) -> Self {
        use consumer::Consuming::{All, Broadcast, Failing, Orderly, Pop};
        use producer::Sending::{ByKey, Delayed, Numbered, Spread, Transactions};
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
            Lesson::Ha => ("tickets", "gates", Numbered, All),
            Lesson::Failover => ("bids", "auction", Numbered, All),
        };
        Self { lesson, topic, group, sending, consuming }
    }

    /// Says whether a built-in consumer is in the group from the beginning, and has queue 1.
    fn is_shared(self) -> bool {
        matches!(self.lesson, Lesson::Ordered | Lesson::Rebalance | Lesson::Backlog | Lesson::ZeroLoss)
    }
}

/// Tells a lesson with the reader's client, and says how that did.
pub(super) async fn teach(
    lesson: Lesson,
    client: Bring,
    stage: &mut Stage,
    world: &World,
    server: &Server,
) -> anyhow::Result<()> {
    // What a client sends may be anything.
    stage.caption = |it| {
        format!("{:.8}·{:.8}", explain::readable(it.key.as_bytes()), explain::readable(it.body.as_bytes()))
    };
    let done = match client {
        Bring::Producer => producer::teach(Task::of(lesson), stage, world, server).await,
        Bring::Consumer => consumer::teach(Task::of(lesson), stage, world, server).await,
    };
    let Err(cause) = done else { return Ok(()) };
    let Mistake([english, chinese]) = cause.downcast()?;
    stage.wrong([&english, &chinese]).await
}

/// What the reader's client did wrong, in both languages.
#[derive(Debug, thiserror::Error)]
#[error("{}", .0[0])]
struct Mistake([String; 2]);

/// Returns with a [`Mistake`] unless something holds. The texts are format strings.
macro_rules! require {
    ($holds:expr, $english:literal, $chinese:literal $(,)?) => {
        anyhow::ensure!($holds, $crate::cli::demo::bring::Mistake([format!($english), format!($chinese)]))
    };
}
use require;

/// Looks at what the brokers hear from others than the built-in clients.
struct Observer<'a> {
    world: &'a World,
    clock: Clock,
    brokers: Vec<(Subscription, Listener)>,
    /// When the client began the present step, nanoseconds on `clock`.
    began_ns: Option<u64>,
}

impl<'a> Observer<'a> {
    /// Begins to look, and tells the reader how to connect.
    async fn invite(stage: &Stage, world: &'a World, server: &Server, snippets: &[Snippet]) -> Self {
        let brokers = (world.brokers)().iter().map(|it| (it.subscribe(), it.listen_to_requests())).collect();
        for snippet in snippets {
            stage.code(*snippet);
        }
        let grpc = server.endpoints().grpc.as_deref().unwrap_or_default();
        stage.command(["remoting"; 2], &format!("export NAMESRV_ADDR={}", world.namesrv)).await;
        stage.command(["gRPC"; 2], &format!("export ROCKETMQ_ENDPOINTS={grpc}")).await;
        let text = [
            "Start your client now, and keep it running. Ctrl-C ends the lesson.",
            "现在请启动你的客户端并保持运行。按 Ctrl-C 结束课程。",
        ];
        stage.tell(Tone::Strong, ["waiting", "等待"], text).await;
        Self { world, clock: stage.clock.clone(), brokers, began_ns: None }
    }

    /// Begins a further step with what it claims and what is done in it.
    async fn step(&mut self, stage: &mut Stage, [title, claim, act]: [Text<'_>; 3]) -> anyhow::Result<()> {
        stage.claim(title, claim).await?;
        stage.act(act).await;
        self.began_ns = Some(self.clock.elapsed_ns());
        Ok(())
    }

    /// Returns what has happened in the next moment. No event comes before the request that caused it.
    async fn look(&mut self) -> (Vec<RecordedRequest>, Vec<(Event, Arc<Names>)>) {
        self.clock.sleep(LOOK_AGAIN).await;
        let is_own = |client| self.world.events.is_own(client);
        let (mut requests, mut events) = (Vec::new(), Vec::new());
        for (subscription, listener) in &mut self.brokers {
            events.extend(std::iter::from_fn(|| subscription.read()).flat_map(|news| news.events));
            while let Some(Some(heard)) = tokio::task::unconstrained(listener.next()).now_or_never() {
                if let Ok(Recorded::Request(request)) = heard.as_deref()
                    && !request.client.parse().is_ok_and(is_own)
                {
                    let fields = request.fields.clone().into_iter().collect();
                    let frame = Frame { code: request.request.clone(), fields };
                    self.world.trace.exchanged(&request.client, frame, None);
                    requests.push(request.clone());
                }
            }
        }
        events.retain(|(_, names)| !is_own(names.client));
        (requests, events)
    }

    /// Notes that the client is at work.
    fn has_begun(&mut self) {
        self.began_ns.get_or_insert(self.clock.elapsed_ns());
    }

    fn is_patient(&self) -> bool {
        self.began_ns.is_none_or(|began| Duration::from_nanos(self.clock.elapsed_ns() - began) < PATIENCE)
    }
}
