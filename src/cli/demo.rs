//! `demo`: lessons that show with a real server and real clients what is said about RocketMQ.
//!
//! A lesson is a list of steps, one file each below `demo/`: what is claimed, what is done, what happened, why. [`Stage`]
//! tells them in the reader's language and at the reader's pace. Whether a claim holds comes from what the clients of the
//! lesson were given; the first that does not hold ends the lesson with exit code 1. The server is in this process, on free
//! ports, and leaves nothing behind.

use std::io::{self, IsTerminal as _, Write as _};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::bail;
use clap::{Args, ValueEnum};

use super::misused;
use super::start::{Running, Signals};
use crate::clock::Clock;
use crate::config::{Choices, Role, Settings};

mod backlog;
mod broadcast;
mod clients;
mod delay;
mod ordered;
pub(super) mod page;
mod pop;
mod rebalance;
mod retry;
mod transaction;

use clients::World;

/// Name by which other commands find the server of a lesson.
const NAME: &str = "demo";
/// Columns of the word in front of a text, and the blanks around it.
const LABEL_COLUMNS: usize = 10;
/// Columns of the name of a lane.
const LANE_COLUMNS: usize = 11;
/// How long a person reads one column, milliseconds.
const READING_MS: u64 = 45;
/// Colours of orders and the like, as numbers of terminals; those that are easy to read.
const HUES: [&str; 6] = ["36", "33", "35", "32", "34", "31"];

/// Flags of `demo`.
#[derive(Clone, Debug, Args)]
#[command(after_help = "Examples:
  rmq-lite demo                                      the list of lessons
  rmq-lite demo ordered                              Enter goes on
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
}

impl Lesson {
    fn title(self) -> Text<'static> {
        match self {
            Self::Ordered => {
                ["Messages in order: queues, locks, a consumer that dies", "顺序消息：队列、锁、消费者宕机"]
            }
            Self::Transaction => {
                ["Transactions: a transfer that survives its producer", "事务消息：生产者宕机，转账不丢"]
            }
            Self::Retry => {
                ["Retries and dead letters: a message that always fails", "重试与死信：总是失败的消息"]
            }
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

/// How a lesson goes on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Pace {
    Enter,
    Reading,
    Fast,
}

/// `rmq-lite demo [LESSON]`
pub(super) fn run(args: &DemoArgs) -> ExitCode {
    let stage = Stage::new(args);
    let Some(lesson) = args.lesson else {
        for lesson in Lesson::value_variants() {
            let name = lesson.to_possible_value().map(|value| value.get_name().to_owned());
            println!("  rmq-lite demo {:<12} {}", name.unwrap_or_default(), stage.say(lesson.title()));
        }
        return ExitCode::SUCCESS;
    };
    let any = Some(0);
    let choices = Choices {
        namesrv_port: any,
        broker_port: any,
        web_port: any,
        grpc_port: any,
        enable_proxy: true,
        name: Some(NAME.to_owned()),
        ephemeral: true,
        log: Some("off".to_owned()),
        ..Choices::default()
    };
    match Settings::resolve(Role::Everything, choices) {
        Ok(settings) => super::runtime(&settings, None, |settings| teach(settings, lesson, stage)),
        Err(cause) => misused(&cause),
    }
}

/// Runs a server, and the lesson at it.
async fn teach(settings: Settings, lesson: Lesson, mut stage: Stage) -> ExitCode {
    let mut signals = match Signals::new() {
        Ok(signals) => signals,
        Err(cause) => return misused(&cause),
    };
    let server = match Running::start(&settings).await {
        Ok(server) => server,
        Err(code) => return code,
    };
    let taught = async {
        let world = World::of(server.endpoints(), &settings.broker.broker_name)?;
        stage.open(lesson, &world).await;
        match lesson {
            Lesson::Ordered => ordered::teach(&mut stage, &world).await?,
            Lesson::Transaction => transaction::teach(&mut stage, &world).await?,
            Lesson::Retry => retry::teach(&mut stage, &world).await?,
            Lesson::Delay => delay::teach(&mut stage, &world).await?,
            Lesson::Broadcast => broadcast::teach(&mut stage, &world).await?,
            Lesson::Rebalance => rebalance::teach(&mut stage, &world).await?,
            Lesson::Backlog => backlog::teach(&mut stage, &world).await?,
            Lesson::Pop => pop::teach(&mut stage, &world).await?,
        }
        stage.close().await;
        anyhow::Ok(())
    };
    let code = tokio::select! {
        taught = taught => match taught {
            Ok(()) => ExitCode::SUCCESS,
            Err(cause) => {
                eprintln!("rmq-lite: {cause:#}");
                ExitCode::FAILURE
            }
        },
        // As shells tell it.
        signal = signals.next() => ExitCode::from(128 + signal.as_raw_value() as u8),
    };
    server.stop(&mut signals).await;
    code
}

/// Tells a lesson.
struct Stage {
    language: Language,
    pace: Pace,
    in_colour: bool,
    /// The machine's time, which no lesson moves.
    clock: Clock,
    step: usize,
    /// What the present step claims.
    claim: String,
}

impl Stage {
    fn new(args: &DemoArgs) -> Self {
        let is_seen = io::stdout().is_terminal();
        let pace = match (args.fast, args.auto) {
            (true, _) => Pace::Fast,
            (_, true) => Pace::Reading,
            _ if is_seen && io::stdin().is_terminal() => Pace::Enter,
            _ => Pace::Fast,
        };
        Self {
            language: args.lang.unwrap_or_else(Language::of_environment),
            pace,
            in_colour: is_seen && std::env::var_os("NO_COLOR").is_none(),
            clock: Clock::new(),
            step: 0,
            claim: String::new(),
        }
    }

    /// Returns a text in the reader's language.
    fn say<'a>(&self, [english, chinese]: Text<'a>) -> &'a str {
        match self.language {
            Language::En => english,
            Language::Zh => chinese,
        }
    }

    fn painted(&self, colour: &str, text: &str) -> String {
        if self.in_colour { format!("\u{1b}[{colour}m{text}\u{1b}[0m") } else { text.to_owned() }
    }

    async fn open(&self, lesson: Lesson, world: &World) {
        println!("{}\n", self.painted("1", self.say(lesson.title())));
        self.tell("", ["console", "控制台"], &world.web).await;
    }

    /// Lets the reader look around before the server goes.
    async fn close(&self) {
        println!();
        let text = [
            "All claims held. The server and its data go with the lesson.",
            "所有论断都成立。服务器及其数据随课程结束而清除。",
        ];
        println!("{}", self.painted("1", self.say(text)));
        self.turn().await;
    }

    /// Begins a step with what it claims, once the reader is done with the one before.
    async fn claim(&mut self, title: Text<'_>, claim: Text<'_>) {
        if self.step > 0 {
            self.turn().await;
        }
        self.step += 1;
        self.say(claim).clone_into(&mut self.claim);
        println!("\n{}", self.painted("1", &format!("{}  {}", self.step, self.say(title))));
        self.tell("1", ["claim", "论断"], &self.claim).await;
    }

    /// Says what is done next.
    async fn act(&self, text: Text<'_>) {
        self.tell("", ["we do", "做法"], self.say(text)).await;
    }

    /// Says what happened, and ends the lesson if that is not what was claimed.
    async fn found(&self, holds: bool, text: Text<'_>) -> anyhow::Result<()> {
        if !holds {
            bail!("{}: {}", self.say(["this claim does not hold", "此论断不成立"]), self.claim);
        }
        self.tell("32", ["it holds", "成立"], self.say(text)).await;
        Ok(())
    }

    /// Says why.
    async fn because(&self, text: Text<'_>) {
        self.tell("", ["why", "原因"], self.say(text)).await;
    }

    /// Names a command that shows the same. What it sends must go to another topic: the lesson counts its messages.
    async fn see(&self, command: &str) {
        // Not broken into lines, so that it can be copied.
        println!("  {}{command}", self.label("2", ["see also", "命令"]));
        self.read(command).await;
    }

    fn label(&self, colour: &str, label: Text<'_>) -> String {
        let label = self.say(label);
        self.painted(colour, label) + &" ".repeat(LABEL_COLUMNS - page::width(label))
    }

    async fn tell(&self, colour: &str, label: Text<'_>, text: &str) {
        let mut label = self.label(if colour.is_empty() { "2" } else { colour }, label);
        for line in page::wrapped(text, page::COLUMNS - LABEL_COLUMNS - 2) {
            println!("  {label}{line}");
            label = " ".repeat(LABEL_COLUMNS);
        }
        self.read(text).await;
    }

    /// Draws one lane with what is in it; things with the same name in front of their dot have the same colour.
    fn lane<'a>(&self, name: &str, things: impl IntoIterator<Item = &'a str>) {
        let start =
            |name: &str| format!("  {name}{}│", " ".repeat(LANE_COLUMNS.saturating_sub(page::width(name))));
        let mut line = start(name);
        let mut columns = page::width(&line);
        for thing in things {
            if columns + 1 + page::width(thing) > page::COLUMNS {
                println!("{line}");
                line = start("");
                columns = page::width(&line);
            }
            let kind = thing.split('·').next().unwrap_or_default();
            let hue = HUES[kind.bytes().map(usize::from).sum::<usize>() % HUES.len()];
            line = line + " " + &self.painted(hue, thing);
            columns += 1 + page::width(thing);
        }
        println!("{line}");
    }

    /// Gives the reader time for a text.
    async fn read(&self, text: &str) {
        if self.pace == Pace::Reading {
            self.clock.sleep(Duration::from_millis(READING_MS * page::width(text) as u64)).await;
        }
    }

    /// Waits for Enter, if the reader turns the pages.
    async fn turn(&self) {
        if self.pace != Pace::Enter {
            return;
        }
        print!("\n  {} ", self.painted("2", self.say(["Enter goes on", "按回车继续"])));
        let _ = io::stdout().flush();
        let (pressed, entered) = tokio::sync::oneshot::channel();
        // Not on the runtime, which would wait for this read when it ends.
        std::thread::spawn(move || {
            let _ = io::stdin().read_line(&mut String::new());
            let _ = pressed.send(());
        });
        let _ = entered.await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A claim that does not hold ends the lesson, and the error names it.
    #[tokio::test]
    async fn false_claims_are_told() {
        let args =
            DemoArgs { practice: None, lesson: None, auto: false, fast: true, lang: Some(Language::En) };
        let mut stage = Stage::new(&args);
        stage.claim(["Title", "标题"], ["Water is dry.", "水是干的。"]).await;
        let told = stage.found(false, ["it is", "是"]).await.unwrap_err().to_string();
        assert_eq!(told, "this claim does not hold: Water is dry.");
        stage.found(true, ["it is", "是"]).await.unwrap();
    }
}
