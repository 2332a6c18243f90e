//! `--bring`: the reader's own client takes the place of a lesson's producer or consumer, beside the built-in ones.
//!
//! A library cannot be told to die with its fourth message, so the steps are not the usual ones. In the first the client does the
//! [`Task`] that the lesson is about; in the others it keeps running while built-in clients and brokers die around it. It is judged
//! by what the brokers see of it: requests, records and events. Any client will do, by remoting or by gRPC.

use std::time::Duration;

use clap::ValueEnum;
use futures_util::stream::LocalBoxStream;
use futures_util::{FutureExt as _, StreamExt as _};
use rmq_lite_admin::lesson::Tone;
use rmq_lite_system::clock::Clock;

use super::snippets::Snippet;
use super::stage::Stage;
use super::{Lesson, explain};
use crate::clients::Context;
use crate::clients::trace::Frame;
use crate::host::{ClientRequest, Event, EventReader};
use crate::language::Text;

mod consumer;
mod producer;

/// How long a client may take for a step once it has started. Libraries commit every 5 s and ask for the route every 30 s.
const STEP_TIMEOUT: Duration = Duration::from_secs(90);
/// Time between two polls for the client's requests and events.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The keys of the messages.
const KEYS: [&str; 3] = ["A", "B", "C"];
/// The name of the reader's client in drawings.
const YOURS: Text<'_> = ["yours", "你的客户端"];
/// The result of the first step.
const DONE: Text<'_> = ["Your client completed the task.", "你的客户端完成了任务。"];

/// Which client the reader brings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Bring {
    /// Your client sends; the lesson consumes
    Producer,
    /// The lesson sends; your client consumes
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
            Lesson::Priority | Lesson::Lite => unreachable!("`Lesson::takes_own_clients` excludes these"),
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

/// Returns the number of steps of a lesson with the reader's client.
pub(super) fn step_count(lesson: Lesson, client: Bring) -> usize {
    use producer::Sending::{Numbered, Transactions};
    match client {
        Bring::Producer if matches!(Task::of(lesson).sending, Transactions | Numbered) => 2,
        Bring::Producer => 1,
        Bring::Consumer if lesson == Lesson::Ordered => 3,
        Bring::Consumer => 2,
    }
}

/// Runs a lesson with the reader's client, and reports its mistakes.
pub(super) async fn teach(
    lesson: Lesson,
    client: Bring,
    stage: &mut Stage,
    context: &Context,
) -> anyhow::Result<()> {
    // What a client sends may be anything.
    stage.caption = |it| {
        format!("{:.8}·{:.8}", explain::readable(it.key.as_bytes()), explain::readable(it.body.as_bytes()))
    };
    let done = match client {
        Bring::Producer => producer::teach(Task::of(lesson), stage, context).await,
        Bring::Consumer => consumer::teach(Task::of(lesson), stage, context).await,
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
        anyhow::ensure!($holds, $crate::lesson::bring::Mistake([format!($english), format!($chinese)]))
    };
}
use require;

/// Observes the requests and events of all clients except the built-in ones.
struct Observer<'a> {
    context: &'a Context,
    clock: Clock,
    brokers: Vec<(EventReader, LocalBoxStream<'static, ClientRequest>)>,
    /// When the client started the current step, nanoseconds on `clock`.
    started_ns: Option<u64>,
}

impl<'a> Observer<'a> {
    /// Starts observing, and shows the reader how to connect.
    async fn invite(stage: &Stage, context: &'a Context, snippets: &[Snippet]) -> Self {
        let brokers =
            context.host.brokers().iter().map(|it| (it.follow_events(), it.follow_requests())).collect();
        for snippet in snippets {
            stage.code(*snippet);
        }
        let grpc = &context.host.addresses().grpc;
        stage.command(&format!("export NAMESRV_ADDR={}", context.namesrv)).await;
        stage.command(&format!("export ROCKETMQ_ENDPOINTS={grpc}")).await;
        let text = [
            "Start your client now and keep it running. Ctrl-C quits the lesson.",
            "现在请启动你的客户端并保持运行。按 Ctrl-C 结束课程。",
        ];
        stage.paragraph(Tone::Strong, ["next", "等待"], text).await;
        Self { context, clock: stage.clock.clone(), brokers, started_ns: None }
    }

    /// Starts a further step with its claim and its action.
    async fn step(&mut self, stage: &mut Stage, [title, claim, act]: [Text<'_>; 3]) -> anyhow::Result<()> {
        stage.claim(title, claim).await?;
        stage.act(act).await;
        self.started_ns = Some(self.clock.elapsed_ns());
        Ok(())
    }

    /// Waits for one poll interval, and returns the new requests and events. No event comes before the request that caused it.
    async fn poll(&mut self) -> (Vec<ClientRequest>, Vec<Event>) {
        self.clock.sleep(POLL_INTERVAL).await;
        let is_own = |client| self.context.events.is_own(client);
        let (mut requests, mut events) = (Vec::new(), Vec::new());
        for (read_events, received) in &mut self.brokers {
            events.extend(read_events().into_iter().filter(|event| !is_own(event.client)));
            while let Some(Some(request)) = tokio::task::unconstrained(received.next()).now_or_never() {
                if !request.client.parse().is_ok_and(is_own) {
                    let fields = request.fields.clone().into_iter().collect();
                    self.context.trace.exchanged(
                        &request.client,
                        Frame { code: request.name.clone(), fields },
                        None,
                    );
                    requests.push(request);
                }
            }
        }
        (requests, events)
    }

    /// Starts the step's timeout, unless it is running.
    fn mark_started(&mut self) {
        self.started_ns.get_or_insert(self.clock.elapsed_ns());
    }

    fn has_time_left(&self) -> bool {
        self.started_ns
            .is_none_or(|began| Duration::from_nanos(self.clock.elapsed_ns() - began) < STEP_TIMEOUT)
    }
}
