//! `demo`: lessons that show with a real server and real clients what is said about RocketMQ.
//!
//! A lesson is a list of steps, one file each below `demo/`: what is claimed, what is done, what happened, why. [`Stage`]
//! tells them in the reader's language and at the reader's pace. Whether a claim holds comes from what the clients of the
//! lesson were given and from the brokers' events; the first that does not hold ends the lesson with exit code 1. The server is
//! in this process, on free ports, and leaves nothing behind.
//!
//! Going back starts a new server and does the earlier steps again without showing them. A snapshot of the server would not
//! do: it has neither the clients that have died since, nor their locks.

use std::net::{Ipv4Addr, TcpListener};
use std::process::ExitCode;

use clap::{Args, ValueEnum};
use tokio::sync::watch;

use super::start::Running;
use super::{OutputClosed, misused, print_line};
use crate::config::{Choices, Role, Settings};
use crate::os::Signals;
use crate::server::{Endpoints, Server};
use crate::web::api::lesson::Slide;

mod backlog;
mod bring;
mod broadcast;
mod clients;
mod delay;
mod explain;
mod failover;
mod ha;
mod motion;
mod ordered;
pub(super) mod page;
mod pop;
mod rebalance;
mod retry;
mod snippets;
mod stage;
mod terminal;
mod transaction;
mod zero_loss;

use bring::Bring;
use clients::World;
use snippets::{Code, Snippet};
use stage::{Interrupted, Stage};

/// Name by which other commands find the server of a lesson.
const NAME: &str = "demo";

/// Flags of `demo`.
#[derive(Clone, Debug, Default, Args)]
#[command(after_help = "Examples:
  rmq-lite demo                                      the list of lessons
  rmq-lite demo ordered                              Enter goes on, b goes back
  rmq-lite demo transaction --explain --code java    with frames and bytes, and only Java's code
  rmq-lite demo ordered --auto --lang zh             by itself, in Chinese")]
#[command(args_conflicts_with_subcommands = true)]
pub struct DemoArgs {
    /// An exercise instead of a lesson.
    #[command(subcommand)]
    pub practice: Option<super::exercise::Practice>,
    /// The lesson [default: list them]
    #[arg(value_enum)]
    pub lesson: Option<Lesson>,
    /// Go on without Enter, as fast as one reads
    #[arg(long)]
    pub auto: bool,
    /// Go on without waiting at all, as when nobody sits at a terminal
    #[arg(long, conflicts_with = "auto")]
    pub fast: bool,
    /// The language [default: that of $LC_ALL or $LANG]
    #[arg(long, value_enum)]
    pub lang: Option<Language>,
    /// Wait for a key after each step, also with --fast or without a terminal
    #[arg(long, conflicts_with = "auto")]
    pub step: bool,
    /// Show the frames of each step, and the bytes that it left on the disk
    #[arg(long, requires = "lesson")]
    pub explain: bool,
    /// Let your own client take the place of the lesson's, and be told what it does wrong
    #[arg(long, value_enum, value_name = "CLIENT", requires = "lesson")]
    pub bring: Option<Bring>,
    /// The languages in which each step shows its code
    #[arg(long, value_enum, value_delimiter = ',', default_value = "java,go,python")]
    pub code: Vec<Code>,
}

impl DemoArgs {
    fn language(&self) -> Language {
        self.lang.unwrap_or_else(Language::of_environment)
    }
}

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

/// The languages of the lessons.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Language {
    /// English
    En,
    /// Chinese
    Zh,
}

/// The same in English and in Chinese.
pub(super) type Text<'a> = [&'a str; 2];

impl Language {
    /// Returns a text in this language.
    pub(super) fn say(self, [english, chinese]: Text<'_>) -> &str {
        match self {
            Self::En => english,
            Self::Zh => chinese,
        }
    }

    pub(super) fn of_environment() -> Self {
        let set = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
        let name = ["LC_ALL", "LC_MESSAGES", "LANG"].into_iter().find_map(set);
        if name.is_some_and(|name| name.starts_with("zh")) { Self::Zh } else { Self::En }
    }
}

/// Returns what a value is called on the command line.
fn name_of(value: &impl ValueEnum) -> String {
    value.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
}

/// `rmq-lite demo [LESSON]`
pub(super) fn run(args: &DemoArgs) -> ExitCode {
    let Some(lesson) = args.lesson else {
        let line =
            |it: &Lesson| format!("  rmq-lite demo {:<12} {}", name_of(it), args.language().say(it.title()));
        return exit_code(Lesson::value_variants().iter().map(line).try_for_each(print_line));
    };
    match settings(lesson, None) {
        Ok(settings) => {
            super::runtime(&settings, None, |first| serve(first, lesson, args.bring, Stage::new(args)))
        }
        Err(cause) => misused(&cause),
    }
}

/// Returns the settings of a lesson's server. It gets the ports of a `former` one if they are still free, so that the console's
/// page and copied commands go on working.
fn settings(lesson: Lesson, former: Option<&Endpoints>) -> anyhow::Result<Settings> {
    let port = |of: fn(&Endpoints) -> &Option<String>| {
        let port = former.and_then(|former| of(former).as_ref()?.rsplit(':').next()?.parse().ok());
        port.filter(|port| TcpListener::bind((Ipv4Addr::LOCALHOST, *port)).is_ok()).or(Some(0))
    };
    let slave = matches!(lesson, Lesson::ZeroLoss | Lesson::Ha);
    let choices = Choices {
        namesrv_port: port(|former| &former.namesrv),
        broker_port: Some(0),
        web_port: port(|former| &former.web),
        grpc_port: port(|former| &former.grpc),
        enable_proxy: true,
        raft: (lesson == Lesson::Failover).then_some(3),
        slave,
        slave_port: slave.then_some(0),
        name: Some(NAME.to_owned()),
        ephemeral: true,
        log: Some("off".to_owned()),
        ..Choices::default()
    };
    Ok(Settings::resolve(Role::Everything, choices)?)
}

/// Runs a server and the lesson at it, and again whenever the reader goes back.
async fn serve(mut next: Settings, lesson: Lesson, brought: Option<Bring>, mut stage: Stage) -> ExitCode {
    let mut signals = match Signals::new() {
        Ok(signals) => signals,
        Err(cause) => return misused(&cause),
    };
    loop {
        let running = match Running::start(&next).await {
            Ok(running) => running,
            Err(code) => return code,
        };
        let code = tokio::select! {
            taught = Box::pin(teach(lesson, brought, &mut stage, &running.server, &next)) => match taught {
                Err(cause) if matches!(cause.downcast_ref(), Some(Interrupted::Back)) => None,
                taught => Some(exit_code(taught)),
            },
            // As shells tell it.
            signal = signals.next() => Some(ExitCode::from(128 + signal as u8)),
        };
        let former = running.endpoints().clone();
        running.stop(&mut signals).await;
        if let Some(code) = code {
            return code;
        }
        next = match settings(lesson, Some(&former)) {
            Ok(settings) => settings,
            Err(cause) => return misused(&cause),
        };
    }
}

/// Tells a lesson from its beginning, at the terminal and on the console.
async fn teach(
    lesson: Lesson,
    brought: Option<Bring>,
    stage: &mut Stage,
    server: &Server,
    settings: &Settings,
) -> anyhow::Result<()> {
    let keys = &settings.broker;
    let world = &World::of(server, &keys.broker_name)?;
    let slides = stage.slide.subscribe();
    stage.disk = explain::Disk::at(keys.store_root(), keys.max_hash_slot_num as u32);
    stage.open(lesson, world);
    let steps = async {
        match (brought, lesson) {
            (Some(client), _) => Box::pin(bring::teach(lesson, client, stage, world, server)).await?,
            (_, Lesson::Ordered) => ordered::teach(stage, world).await?,
            (_, Lesson::Transaction) => transaction::teach(stage, world).await?,
            (_, Lesson::Retry) => retry::teach(stage, world).await?,
            (_, Lesson::Delay) => delay::teach(stage, world).await?,
            (_, Lesson::Broadcast) => broadcast::teach(stage, world).await?,
            (_, Lesson::Rebalance) => rebalance::teach(stage, world).await?,
            (_, Lesson::Backlog) => backlog::teach(stage, world).await?,
            (_, Lesson::Pop) => pop::teach(stage, world).await?,
            (_, Lesson::ZeroLoss) => zero_loss::teach(stage, world, server).await?,
            (_, Lesson::Ha) => ha::teach(stage, world, server).await?,
            (_, Lesson::Failover) => failover::teach(stage, world, server).await?,
        }
        stage.close().await
    };
    tokio::select! {
        taught = steps => taught,
        shown = show_on_console(world, slides) => shown,
    }
}

/// Passes each slide on to the console, for as long as there are any.
async fn show_on_console(world: &World, mut slides: watch::Receiver<Slide>) -> anyhow::Result<()> {
    loop {
        slides.changed().await?;
        let slide = serde_json::to_value(&*slides.borrow_and_update())?;
        // The terminal goes on without the console, which the next slide brings up to date.
        let _ = world.post("/api/v1/lesson", &slide).await;
    }
}

/// Says why a lesson has failed. One that its reader has left has not.
fn exit_code(taught: anyhow::Result<()>) -> ExitCode {
    match taught {
        Err(cause) if !cause.is::<OutputClosed>() && !cause.is::<Interrupted>() => {
            eprintln!("rmq-lite: {cause:#}");
            ExitCode::FAILURE
        }
        _ => ExitCode::SUCCESS,
    }
}
