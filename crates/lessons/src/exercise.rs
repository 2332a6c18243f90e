//! `demo exercise`: tasks that a learner solves with a client of their own, at a throw-away server that checks the result.
//!
//! This file runs the server and the dialogue: Enter checks, `h` gives the next hint, `r` restores the starting state. The tasks
//! are in [`tasks`], their starting states in [`seeds`], the checks in [`checks`], and a faulty Java program for each in
//! `exercise/starters/`. The exit code is 0 once the task is solved, and 1 if the learner leaves before.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Context as _;
use clap::{Args, Subcommand};
use serde_json::json;
use tokio::sync::mpsc;

use super::args::StartArgs;
use super::demo::{Language, Text, page};
use super::start::Running;
use super::{exit_code, misused, print_line, terminal};
use crate::broker::requests::Recorded;
use crate::config::Settings;
use crate::os::Signals;
use crate::server::http;

mod checks;
mod seeds;
mod tasks;

use checks::Attempt;
use tasks::{TASKS, Task};

/// Name by which other commands find the server of an exercise.
const NAME: &str = "exercise";
/// Columns of the word in front of a text.
const LABEL_COLUMNS: usize = 10;

/// What `demo` has beside its lessons.
#[derive(Clone, Debug, Subcommand)]
pub enum Practice {
    /// Solve a task with your own client; the server checks the result and gives hints
    Exercise(ExerciseArgs),
}

/// Flags of `demo exercise`.
#[derive(Clone, Debug, Args)]
#[command(after_help = "Examples:
  rmq-lite demo exercise                             the list of exercises
  rmq-lite demo exercise 2 --starter warehouse       writes the program that is to be mended
  rmq-lite demo exercise 2 --lang zh                 starts its server, in Chinese")]
pub struct ExerciseArgs {
    /// The exercise [default: list them]
    #[arg(value_parser = clap::value_parser!(u8).range(1..=TASKS.len() as i64))]
    pub number: Option<u8>,
    /// Only write a Maven project with the faulty Java program into this new directory
    #[arg(long, value_name = "DIR", requires = "number")]
    pub starter: Option<PathBuf>,
    /// The language [default: that of $LC_ALL or $LANG]
    #[arg(long, value_enum)]
    pub lang: Option<Language>,
}

/// `rmq-lite demo exercise [NUMBER]`
pub(super) fn run(Practice::Exercise(args): &Practice) -> ExitCode {
    let language = args.lang.unwrap_or_else(Language::of_environment);
    let Some(number) = args.number else {
        let line = |(task, number): (&Task, u8)| {
            format!("  rmq-lite demo exercise {number}   {}", language.say(task.title))
        };
        return exit_code(
            TASKS.iter().zip(1..).map(line).try_for_each(print_line).map(|()| ExitCode::SUCCESS),
        );
    };
    let exercise = Exercise { number, task: &TASKS[usize::from(number) - 1], language };
    if let Some(dir) = &args.starter {
        return exit_code(exercise.write_starter(dir));
    }
    match exercise.settings() {
        Ok((settings, _seed)) => super::runtime(&settings, None, async |settings| {
            exit_code(Box::pin(exercise.serve(settings)).await)
        }),
        Err(cause) => misused(&cause),
    }
}

/// One task, for one learner.
struct Exercise {
    number: u8,
    task: &'static Task,
    language: Language,
}

impl Exercise {
    fn write_starter(&self, dir: &Path) -> anyhow::Result<ExitCode> {
        anyhow::ensure!(
            !dir.exists(),
            "{} exists, and may hold your work; name a new directory",
            dir.display()
        );
        let sources = dir.join("src/main/java");
        std::fs::create_dir_all(&sources).with_context(|| format!("cannot make {}", dir.display()))?;
        std::fs::write(dir.join("pom.xml"), include_str!("exercise/starters/pom.xml"))?;
        std::fs::write(sources.join("Clients.java"), include_str!("exercise/starters/Clients.java"))?;
        std::fs::write(sources.join("Exercise.java"), self.task.starter)?;
        self.line(["mend", "修改"], &sources.join("Exercise.java").to_string_lossy())?;
        self.line(["server", "服务器"], &format!("rmq-lite demo exercise {}", self.number))?;
        self.line(["run", "运行"], &format!("eval \"$(rmq-lite env --name {NAME})\""))?;
        self.line(["", ""], &format!("mvn -q -f {} compile exec:java", dir.display()))?;
        Ok(ExitCode::SUCCESS)
    }

    /// Returns the settings of its server, and the file with the starting state that they name.
    fn settings(&self) -> anyhow::Result<(Settings, tempfile::NamedTempFile)> {
        let mut seed = tempfile::NamedTempFile::new()?;
        for line in (self.task.seed)() {
            writeln!(seed, "{}", serde_json::to_string(&line)?)?;
        }
        // However long the learner thinks, a producer is asked about a transaction as soon as it is there.
        let keys = [("transactionCheckInterval", "1000"), ("transactionCheckMax", "1000000")];
        let flags = StartArgs {
            free_ports: true,
            ephemeral: true,
            name: Some(NAME.to_owned()),
            seed: Some(seed.path().to_owned()),
            log: Some("off".to_owned()),
            set: keys.map(|(key, value)| (key.to_owned(), value.to_owned())).into(),
            ..StartArgs::default()
        };
        Ok((flags.settings()?, seed))
    }

    async fn serve(&self, settings: Settings) -> anyhow::Result<ExitCode> {
        let mut signals = Signals::new()?;
        let server = match Running::start(&settings).await {
            Ok(server) => server,
            Err(code) => return Ok(code),
        };
        let outcome = tokio::select! {
            outcome = self.converse(&server) => outcome,
            _ = signals.next() => Ok(ExitCode::FAILURE),
        };
        server.stop(&mut signals).await;
        outcome
    }

    async fn converse(&self, server: &Running) -> anyhow::Result<ExitCode> {
        let web = server.endpoints().web.as_deref().context("the server has no console")?;
        let broker = server.server.broker().context("the server has no broker")?;
        let start = json!({"name": NAME});
        http::ask(web, "/api/v1/snapshot", Some(&start)).await?;
        let (mut requests, mut typed) = (broker.listen_to_requests(), typed_lines());
        let (mut is_orderly, mut hints) = (false, self.task.hints.iter().zip(1..));
        self.introduce(server, web)?;
        loop {
            let line = tokio::select! {
                // What clients have asked counts before a check.
                biased;
                Some(heard) = requests.next() => {
                    // By gRPC the server keeps the order of a message group; other clients lock the queues.
                    is_orderly |= matches!(heard.as_deref(), Ok(Recorded::Request(asked)) if ["LOCK_BATCH_MQ", "ReceiveMessage"].contains(&&*asked.request));
                    continue;
                }
                line = typed.recv() => line,
            };
            match line.as_deref().map(str::trim) {
                None | Some("q") => return Ok(ExitCode::FAILURE),
                Some("") => match (self.task.check)(&Attempt::of(&broker, is_orderly)) {
                    Ok(()) => {
                        return self.tell(["solved", "完成"], self.task.lesson).map(|()| ExitCode::SUCCESS);
                    }
                    Err([english, chinese]) => self.tell(["not yet", "未完成"], [&english, &chinese])?,
                },
                Some("h") => match hints.next() {
                    Some((hint, number)) => {
                        self.tell([&format!("hint {number}"), &format!("提示 {number}")], *hint)?;
                    }
                    None => self.tell(["hint", "提示"], ["There are no more hints.", "没有更多提示了。"])?,
                },
                Some("r") => {
                    http::ask(web, "/api/v1/restore", Some(&start)).await?;
                    is_orderly = false;
                    self.tell(
                        ["reset", "已重置"],
                        [
                            "Everything is as at the start. Start your program again.",
                            "已恢复初始状态，请重新启动你的程序。",
                        ],
                    )?;
                }
                Some(_) => self.tell_keys()?,
            }
        }
    }

    fn introduce(&self, server: &Running, web: &str) -> anyhow::Result<()> {
        print_line(format_args!("{}  {}\n", self.number, self.language.say(self.task.title)))?;
        self.tell(["task", "任务"], self.task.text)?;
        self.line(["program", "程序"], &format!("rmq-lite demo exercise {} --starter DIR", self.number))?;
        self.line(["server", "服务器"], &format!("export NAMESRV_ADDR={}", server.server.namesrv()))?;
        self.line(["gRPC", "gRPC"], server.endpoints().grpc.as_deref().unwrap_or_default())?;
        self.line(["console", "控制台"], &format!("{web}\n"))?;
        self.tell_keys()
    }

    fn tell_keys(&self) -> anyhow::Result<()> {
        let text = [
            "Enter checks. Or type h for a hint, r to reset, q to quit. Before each new attempt stop your program, then reset.",
            "按回车检查。也可以输入 h 查看提示，r 重置，q 退出。每次重试前，请先停止你的程序，再重置。",
        ];
        self.tell(["keys", "按键"], text)
    }

    /// Prints a paragraph.
    fn tell(&self, mut label: Text<'_>, text: Text<'_>) -> anyhow::Result<()> {
        let columns = terminal::columns().unwrap_or(80).clamp(40, 100) - LABEL_COLUMNS - 2;
        for line in page::wrapped(self.language.say(text), columns) {
            self.line(std::mem::take(&mut label), &line)?;
        }
        print_line("")
    }

    /// Prints a line as it is, so that it can be copied.
    fn line(&self, label: Text<'_>, text: &str) -> anyhow::Result<()> {
        let label = console::pad_str(self.language.say(label), LABEL_COLUMNS, console::Alignment::Left, None);
        let label = console::style(label).bold().force_styling(terminal::has_colour(&std::io::stdout()));
        rmq_lite_terminal::print_unescaped_line(format_args!("  {label}{}", crate::escape::lines(text)))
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
