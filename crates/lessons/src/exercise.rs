//! `demo exercise`: tasks that a learner solves with a client of their own, at a throw-away server that checks the result.
//!
//! This file has the dialogue: Enter checks, `h` gives the next hint, `r` restores the starting state. The tasks are in `tasks`,
//! their starting states in `seeds`, the checks in `checks`, and a faulty Java program for each in `exercise/starters/`.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use clap::{Args, Subcommand};
use futures_util::StreamExt as _;
use futures_util::future::LocalBoxFuture;
use rmq_lite_client::http;
use rmq_lite_terminal::{print_line, screen as terminal};
use serde::de::IgnoredAny;
use serde_json::json;
use tokio::sync::mpsc;

use crate::host::{Addresses, Host};
use crate::language::{Language, Text};
use crate::page;

mod checks;
mod seeds;
mod tasks;

use checks::Attempt;
use tasks::{TASKS, Task};

/// Name by which other commands find the server of an exercise.
pub const NAME: &str = "exercise";
/// The broker's configuration. However long the learner takes, a producer gets its transaction checks as soon as it connects.
pub const BROKER_KEYS: [(&str, &str); 2] =
    [("transactionCheckInterval", "1000"), ("transactionCheckMax", "1000000")];
/// Columns of the word in front of a text.
const LABEL_COLUMNS: usize = 10;

/// What `demo` has beside its lessons.
#[derive(Clone, Debug, Subcommand)]
pub enum Practice {
    /// Solve an exercise with your own client, with checks and hints
    Exercise(ExerciseArgs),
}

/// Flags of `demo exercise`.
#[derive(Clone, Debug, Args)]
#[command(after_help = "Examples:
  rmq-lite demo exercise                          List the exercises
  rmq-lite demo exercise 2 --starter warehouse    Write the program to fix
  rmq-lite demo exercise 2 --lang zh              Start exercise 2 in Chinese")]
pub struct ExerciseArgs {
    /// The number of the exercise [default: list the exercises]
    #[arg(value_parser = clap::value_parser!(u8).range(1..=TASKS.len() as i64))]
    pub number: Option<u8>,
    /// Write a Maven project with the Java program to fix into this new directory, and exit
    #[arg(long, value_name = "DIR", requires = "number")]
    pub starter: Option<PathBuf>,
    /// Language of the exercise [default: from $LC_ALL or $LANG]
    #[arg(long, value_enum)]
    pub lang: Option<Language>,
}

impl ExerciseArgs {
    fn language(&self) -> Language {
        self.lang.unwrap_or_else(Language::of_environment)
    }
}

/// Prints the list of exercises.
pub fn list(args: &ExerciseArgs) -> anyhow::Result<()> {
    let line = |(task, number): (&Task, u8)| {
        format!("  rmq-lite demo exercise {number}   {}", args.language().say(task.title))
    };
    TASKS.iter().zip(1..).map(line).try_for_each(print_line)
}

/// One task, for one learner.
pub struct Exercise {
    number: u8,
    task: &'static Task,
    language: Language,
}

impl Exercise {
    /// Returns the exercise that the flags name, if they name one.
    pub fn of(args: &ExerciseArgs) -> Option<Self> {
        let number = args.number?;
        Some(Self { number, task: &TASKS[usize::from(number) - 1], language: args.language() })
    }

    /// Writes a Maven project with the faulty program into a new directory.
    pub fn write_starter(&self, dir: &Path) -> anyhow::Result<()> {
        anyhow::ensure!(
            !dir.exists(),
            "\"{}\" already exists and may contain your work; choose a new directory",
            dir.display()
        );
        let sources = dir.join("src/main/java");
        std::fs::create_dir_all(&sources).with_context(|| format!("cannot create \"{}\"", dir.display()))?;
        std::fs::write(dir.join("pom.xml"), include_str!("exercise/starters/pom.xml"))?;
        std::fs::write(sources.join("Clients.java"), include_str!("exercise/starters/Clients.java"))?;
        std::fs::write(sources.join("Exercise.java"), self.task.starter)?;
        self.line(["fix", "修改"], &sources.join("Exercise.java").to_string_lossy())?;
        self.line(["server", "服务"], &format!("rmq-lite demo exercise {}", self.number))?;
        self.line(["run", "运行"], &format!("eval \"$(rmq-lite env --name {NAME})\""))?;
        let dir = dir.to_string_lossy();
        self.line(
            ["", ""],
            &format!("mvn -q -f {} compile exec:java", rmq_lite_text::escape::shell_word(&dir)),
        )
    }

    /// Returns the starting state, as the text of a file for `--seed`.
    pub fn seed(&self) -> anyhow::Result<String> {
        (self.task.seed)().iter().map(|line| Ok(serde_json::to_string(line)? + "\n")).collect()
    }

    /// Runs the dialogue at a server that has the [seed](Self::seed); returns whether the task was solved.
    pub fn run<'a>(&'a self, host: &'a dyn Host) -> LocalBoxFuture<'a, anyhow::Result<bool>> {
        Box::pin(self.converse(host))
    }

    async fn converse(&self, host: &dyn Host) -> anyhow::Result<bool> {
        let (web, broker) = (&host.addresses().web, host.master()?);
        let start = json!({"name": NAME});
        http::post::<IgnoredAny>(web, "/api/v1/snapshot", &start).await?;
        let (mut requests, mut typed) = (broker.follow_requests(), typed_lines());
        let (mut is_orderly, mut hints) = (false, self.task.hints.iter().zip(1..));
        self.introduce(host.addresses())?;
        loop {
            let line = tokio::select! {
                // A check must see all earlier requests.
                biased;
                Some(request) = requests.next() => {
                    // By gRPC the server keeps the order of a message group; other clients lock the queues.
                    is_orderly |= ["LOCK_BATCH_MQ", "ReceiveMessage"].contains(&&*request.name);
                    continue;
                }
                line = typed.recv() => line,
            };
            match line.as_deref().map(str::trim) {
                None | Some("q") => return Ok(false),
                Some("") => match (self.task.check)(&Attempt::of(&*broker, is_orderly)) {
                    Ok(()) => {
                        return self.paragraph(["solved", "完成"], self.task.lesson).map(|()| true);
                    }
                    Err([english, chinese]) => self.paragraph(["not yet", "未完成"], [&english, &chinese])?,
                },
                Some("h") => match hints.next() {
                    Some((hint, number)) => {
                        self.paragraph([&format!("hint {number}"), &format!("提示 {number}")], *hint)?;
                    }
                    None => {
                        self.paragraph(["hint", "提示"], ["There are no more hints.", "没有更多提示了。"])?;
                    }
                },
                Some("r") => {
                    http::post::<IgnoredAny>(web, "/api/v1/restore", &start).await?;
                    is_orderly = false;
                    self.paragraph(
                        ["reset", "已重置"],
                        [
                            "The server is back in its initial state. Start your program again.",
                            "已恢复初始状态，请重新启动你的程序。",
                        ],
                    )?;
                }
                Some(_) => self.print_keys()?,
            }
        }
    }

    fn introduce(&self, Addresses { namesrv, grpc, web, .. }: &Addresses) -> anyhow::Result<()> {
        print_line(format_args!("{}  {}\n", self.number, self.language.say(self.task.title)))?;
        self.paragraph(["task", "任务"], self.task.text)?;
        self.line(
            ["program", "程序"],
            &format!("rmq-lite demo exercise {0} --starter exercise-{0}", self.number),
        )?;
        self.line(["server", "服务"], &format!("export NAMESRV_ADDR={namesrv}"))?;
        self.line(["gRPC", "gRPC"], &format!("export ROCKETMQ_ENDPOINTS={grpc}"))?;
        self.line(["console", "控制台"], &format!("{web}\n"))?;
        self.print_keys()
    }

    fn print_keys(&self) -> anyhow::Result<()> {
        let text = [
            "Press Enter to check your solution, or type h for a hint, r to reset, q to quit. Before each attempt, stop \
             your program and reset.",
            "按回车检查。也可以输入 h 查看提示，r 重置，q 退出。每次重试前，请先停止你的程序，再重置。",
        ];
        self.paragraph(["keys", "按键"], text)
    }

    /// Prints a paragraph. Lines after its first are commands, which are not wrapped.
    fn paragraph(&self, mut label: Text<'_>, text: Text<'_>) -> anyhow::Result<()> {
        let columns = terminal::columns().unwrap_or(80).clamp(40, 100) - LABEL_COLUMNS - 2;
        let mut lines = self.language.say(text).lines();
        let prose = page::wrapped(lines.next().unwrap_or_default(), columns);
        for line in prose.into_iter().chain(lines.map(str::to_owned)) {
            self.line(std::mem::take(&mut label), &line)?;
        }
        print_line("")
    }

    /// Prints a line as it is, so that it can be copied.
    fn line(&self, label: Text<'_>, text: &str) -> anyhow::Result<()> {
        let label = console::pad_str(self.language.say(label), LABEL_COLUMNS, console::Alignment::Left, None);
        let label = console::style(label).bold().force_styling(terminal::has_colour(&std::io::stdout()));
        rmq_lite_terminal::print_unescaped_line(format_args!(
            "  {label}{}",
            rmq_lite_text::escape::lines(text)
        ))
    }
}

/// Reads standard input, but not on the runtime, which would wait for this read when it ends.
fn typed_lines() -> mpsc::Receiver<String> {
    let (typed, lines) = mpsc::channel(1);
    std::thread::spawn(move || {
        std::io::stdin().lines().map_while(Result::ok).try_for_each(|line| typed.blocking_send(line))
    });
    lines
}
