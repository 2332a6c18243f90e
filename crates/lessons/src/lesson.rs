//! Lessons, which demonstrate claims about RocketMQ with a real server and real clients.
//!
//! A lesson is a script of steps: a claim, an action, the result and the reason. [`Stage`] presents them in the reader's language
//! and at the reader's pace. Each claim is verified against the messages that the lesson's clients received and against the
//! brokers' events; the first one that fails ends the lesson.
//!
//! Going back starts a new server and repeats the earlier steps without showing them. A snapshot of the server would not do: it
//! has neither the clients that have died since, nor their locks.

use std::rc::Rc;

use clap::ValueEnum;
use futures_util::future::LocalBoxFuture;
use rmq_lite_admin::lesson::Slide;
use rmq_lite_client::http;
use rmq_lite_terminal::print_line;
use serde::de::IgnoredAny;
use tokio::sync::watch;

use crate::DemoArgs;
use crate::clients::Context;
use crate::host::Host;
use crate::language::Text;

mod bring;
mod explain;
mod motion;
mod scripts;
mod snippets;
mod stage;
mod terminal;

pub use bring::Bring;
pub use snippets::{Code, Programs};
use stage::{Interrupted, Stage};

/// The lessons.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Lesson {
    /// Messages in order
    Ordered,
    /// Messages that belong to a local transaction
    Transaction,
    /// Messages that fail
    Retry,
    /// Messages that come later
    Delay,
    /// Messages for every consumer
    Broadcast,
    /// Queues that move between consumers
    Rebalance,
    /// Messages that pile up
    Backlog,
    /// Messages that are lent to consumers
    Pop,
    /// Where messages get lost, and what prevents it
    ZeroLoss,
    /// A master and its slave
    Ha,
    /// Three brokers that elect a leader
    Failover,
}

impl Lesson {
    fn title(self) -> Text<'static> {
        match self {
            Self::Ordered => ["Order: queues, locks, a consumer that dies", "顺序消息：队列、锁、消费者宕机"],
            Self::Transaction => {
                ["Transactions: a transfer that survives its producer", "事务消息：生产者宕机，转账不丢"]
            }
            Self::Retry => ["Retries and dead letters: a poison message", "重试与死信：总是失败的消息"],
            Self::Delay => ["Delayed messages: levels and exact times", "延时消息：等级与指定时刻"],
            Self::Broadcast => {
                ["Broadcast: every consumer gets every message", "广播消费：每个消费者都收到每条消息"]
            }
            Self::Rebalance => {
                ["Rebalance: queues move as consumers come and go", "重平衡：消费者增减，队列随之转移"]
            }
            Self::Backlog => [
                "A pile-up: more consumers, more queues, a new topic",
                "消息堆积：加消费者、加队列、换新 Topic",
            ],
            Self::Pop => ["Pop: messages are lent, not queues", "Pop 消费：借出的是消息，不是队列"],
            Self::ZeroLoss => ["Zero loss: each link of the chain, broken", "消息零丢失：逐一破坏每个环节"],
            Self::Failover => ["Failover: three brokers elect a leader", "自动切换：三个 Broker 选举 Leader"],
            Self::Ha => ["Master and slave: what outlives the master", "主从复制：Master 宕机后还剩什么"],
        }
    }
}

/// Returns what a value is called on the command line.
fn name_of(value: &impl ValueEnum) -> String {
    value.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
}

/// The brokers that a lesson needs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Topology {
    /// One broker.
    Single,
    /// A master and its slave.
    MasterAndSlave,
    /// A Raft group of three.
    Raft,
}

impl Topology {
    /// Returns the topology of a lesson.
    pub fn of(lesson: Lesson) -> Self {
        match lesson {
            Lesson::ZeroLoss | Lesson::Ha => Self::MasterAndSlave,
            Lesson::Failover => Self::Raft,
            _ => Self::Single,
        }
    }
}

/// Prints the list of lessons.
pub fn list(args: &DemoArgs) -> anyhow::Result<()> {
    let line =
        |it: &Lesson| format!("  rmq-lite demo {:<12} {}", name_of(it), args.language().say(it.title()));
    Lesson::value_variants().iter().map(line).try_for_each(print_line)
}

/// One reader's session of a lesson, which outlives its servers.
pub struct Session {
    lesson: Lesson,
    user_client: Option<Bring>,
    stage: Stage,
}

/// How a run ends when no claim has failed.
pub enum Ending {
    /// The lesson is over, or the reader has quit.
    Finished,
    /// The reader goes back: run the session again on a new server.
    Restart,
}

impl Session {
    /// Starts a session, which may take over the terminal's input until it is dropped.
    pub fn new(lesson: Lesson, args: &DemoArgs, programs: Programs) -> Self {
        Self { lesson, user_client: args.bring, stage: Stage::new(args, programs) }
    }

    /// Runs the lesson from its start on a new server, at the terminal and on the console. Only the future holds `host`.
    // The box keeps the code of the future in this crate, which is optimised less than its caller.
    pub fn run(&mut self, host: Rc<dyn Host>) -> LocalBoxFuture<'_, anyhow::Result<Ending>> {
        Box::pin(async move {
            let context = &Context::new(host);
            let slides = self.stage.slide.subscribe();
            let result = tokio::select! {
                result = self.teach(context) => result,
                result = show_on_console(&context.web, slides) => result,
            };
            match result.map_err(anyhow::Error::downcast) {
                Ok(()) | Err(Ok(Interrupted::Quit)) => Ok(Ending::Finished),
                Err(Ok(Interrupted::Back)) => Ok(Ending::Restart),
                Err(Err(cause)) => Err(cause),
            }
        })
    }

    async fn teach(&mut self, context: &Context) -> anyhow::Result<()> {
        let (lesson, stage) = (self.lesson, &mut self.stage);
        stage.open(lesson, context);
        match self.user_client {
            Some(client) => Box::pin(bring::teach(lesson, client, stage, context)).await?,
            None => Box::pin(scripts::teach(lesson, stage, context)).await?,
        }
        stage.close().await
    }
}

/// Posts each new slide to the console.
async fn show_on_console(web: &str, mut slides: watch::Receiver<Slide>) -> anyhow::Result<()> {
    loop {
        slides.changed().await?;
        let slide = slides.borrow_and_update().clone();
        // A failure does not stop the terminal, and the next slide brings the console up to date.
        let _ = http::post::<IgnoredAny>(web, "/api/v1/lesson", &slide).await;
    }
}
