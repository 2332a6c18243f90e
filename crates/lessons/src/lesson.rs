//! Lessons, which demonstrate claims about RocketMQ with a real server and real clients.
//!
//! A lesson is a script of steps: a claim, an action, the result and the reason. [`Stage`] presents them in the reader's language
//! and at the reader's pace. Each claim is verified against the messages that the lesson's clients received and against the
//! brokers' events; the first one that fails ends the lesson.
//!
//! Going back starts a new server and repeats the earlier steps without showing them. A snapshot of the server would not do: it
//! has neither the clients that have died since, nor their locks.

use std::rc::Rc;
use std::sync::Arc;

use clap::ValueEnum;
use futures_util::future::LocalBoxFuture;
use rmq_lite_admin::lesson::Driver;
use rmq_lite_terminal::print_line;
use tokio::sync::mpsc;

use crate::DemoArgs;
use crate::clients::Context;
use crate::host::Host;

mod bring;
mod catalog;
mod explain;
mod launcher;
mod motion;
mod remote;
mod scripts;
mod snippets;
mod stage;
mod terminal;

pub use bring::Bring;
pub use catalog::{Lesson, Topology};
pub use launcher::ConsoleLessons;
use remote::{Jump, Remote};
pub use snippets::{Code, Programs};
use stage::{Interrupted, Stage};

/// Returns what a value is called on the command line.
fn name_of(value: &impl ValueEnum) -> String {
    value.to_possible_value().map_or_default(|value| value.get_name().to_owned())
}

/// Prints the list of lessons.
pub fn list(args: &DemoArgs) -> anyhow::Result<()> {
    let line =
        |it: &Lesson| format!("  rmq-lite demo {:<12} {}", name_of(it), args.language().say(it.title()));
    Lesson::value_variants().iter().map(line).try_for_each(print_line)
}

/// One reader's session, which outlives its servers.
pub struct Session {
    lesson: Lesson,
    user_client: Option<Bring>,
    stage: Stage,
    remote: Arc<Remote>,
    jumps: mpsc::Receiver<Jump>,
}

/// How a run ends when no claim has failed.
pub enum Ending {
    /// The lesson is over, or the reader has quit.
    Finished,
    /// The reader went back or chose another lesson: run the session again on a new server.
    Restart,
}

impl Session {
    /// Starts a session, which may take over the terminal's input until it is dropped.
    pub fn new(lesson: Lesson, args: &DemoArgs, programs: Programs) -> Self {
        let (remote, clicks, jumps) = Remote::new();
        let is_hosted = launcher::is_child();
        if is_hosted {
            remote.follow_stdin();
        }
        let stage = Stage::new(args, programs, remote.slides(), clicks, is_hosted);
        Self { lesson, user_client: args.bring.filter(|_| lesson.takes_own_clients()), stage, remote, jumps }
    }

    /// Returns the lesson of the next run.
    pub fn lesson(&self) -> Lesson {
        self.lesson
    }

    /// Returns the driver by which the console of the lesson's server controls this session.
    pub fn driver(&self) -> Arc<dyn Driver> {
        self.remote.clone()
    }

    /// Runs the lesson from its start on a new server, at the terminal and on the console. Only the future holds `host`.
    // The box keeps the code of the future in this crate, which is optimised less than its caller.
    pub fn run(&mut self, host: Rc<dyn Host>) -> LocalBoxFuture<'_, anyhow::Result<Ending>> {
        Box::pin(async move {
            let context = &Context::new(host);
            let ending = tokio::select! {
                result = teach(self.lesson, self.user_client, &mut self.stage, context) => {
                    match result.map_err(anyhow::Error::downcast) {
                        Ok(()) | Err(Ok(Interrupted::Quit)) => Ending::Finished,
                        Err(Ok(Interrupted::Back)) => Ending::Restart,
                        Err(Err(cause)) => return Err(cause),
                    }
                }
                Some(jump) = self.jumps.recv() => self.jump(jump),
            };
            if matches!(ending, Ending::Restart) {
                self.stage.blank(self.lesson);
            }
            Ok(ending)
        })
    }

    fn jump(&mut self, jump: Jump) -> Ending {
        match jump {
            Jump::Stop => return Ending::Finished,
            Jump::Restart => self.stage.rewind(),
            Jump::Open(lesson, language) => {
                let is_same = lesson == self.lesson;
                if !self.stage.translate(language) || !is_same {
                    self.stage.rewind();
                }
                self.user_client = self.user_client.filter(|_| is_same);
                self.lesson = lesson;
            }
        }
        Ending::Restart
    }
}

async fn teach(
    lesson: Lesson,
    user_client: Option<Bring>,
    stage: &mut Stage,
    context: &Context,
) -> anyhow::Result<()> {
    let step_count = user_client.map_or(lesson.step_count(), |client| bring::step_count(lesson, client));
    stage.open(lesson, step_count, user_client.is_some(), context);
    let result = match user_client {
        Some(client) => Box::pin(bring::teach(lesson, client, stage, context)).await,
        None => Box::pin(scripts::teach(lesson, stage, context)).await,
    };
    match result {
        Ok(()) => stage.close().await,
        Err(cause) => stage.fail(cause).await,
    }
}
