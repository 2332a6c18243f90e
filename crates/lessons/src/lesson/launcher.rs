//! Runs lessons for the console of an ordinary server, in a child process.
//!
//! Lessons stop brokers and advance the clock, so they must not share a server, or a log, with the user's data. The child is
//! `rmq-lite demo NAME`, and there is at most one. It reads [`Control`] requests from standard input and writes slides to standard
//! output, one JSON value per line; `null` is its last line. It exits and deletes its data when the input closes, so it does not
//! outlive a server that is killed.

use std::io::{self, BufRead as _, BufReader, PipeReader, Write as _};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rmq_lite_admin::lesson::{Action, Control, ControlError, Driver, LessonInfo, Part, Slide, State, Tone};
use tokio::sync::watch;

use super::catalog::{self, Lesson};
use super::name_of;
use crate::language::Language;

/// Set in the child's environment. Not a setting for users.
const CHILD_MARKER: &str = "_RMQ_LESSON_CHILD";
/// Time that the child gets to delete its data before it is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// Says whether a [`Launcher`] started this process.
pub(super) fn is_child() -> bool {
    std::env::var_os(CHILD_MARKER).is_some()
}

/// Lets a console start lessons. When dropped, it stops the running one and blocks until its data is deleted.
pub struct ConsoleLessons(Arc<Launcher>);

impl ConsoleLessons {
    /// Creates the driver and passes it to `install`.
    pub fn enable(install: fn(Arc<dyn Driver>)) -> Self {
        let launcher = Arc::new(Launcher::default());
        install(launcher.clone());
        Self(launcher)
    }
}

impl Drop for ConsoleLessons {
    fn drop(&mut self) {
        self.0.stop();
    }
}

/// The [`Driver`] of `rmq-lite start`.
#[derive(Default)]
struct Launcher {
    slides: watch::Sender<Option<Slide>>,
    process: Mutex<Option<Process>>,
}

struct Process {
    child: Child,
    /// Relays the child's slides until it exits.
    relay: JoinHandle<()>,
    /// Set before the exit is shown. The input of a killed child can stay open longer than its output, and would swallow a request.
    has_exited: Arc<AtomicBool>,
    /// The most recent `start` request, for a restart after a crash.
    requested: (Lesson, Language),
}

impl Launcher {
    /// Stops the running lesson, and blocks until its data is deleted.
    fn stop(&self) {
        let mut process = self.process.lock();
        reap(process.take());
        self.slides.send_replace(None);
    }

    fn spawn(&self, (lesson, language): (Lesson, Language)) -> io::Result<Process> {
        let (output, writer) = io::pipe()?;
        let child = Command::new(std::env::current_exe()?)
            .args(["demo", &name_of(&lesson), "--lang", &name_of(&language)])
            .env(CHILD_MARKER, "1")
            .stdin(Stdio::piped())
            .stdout(writer.try_clone()?)
            .stderr(writer)
            .spawn()?;
        self.slides.send_replace(Some(lesson.blank_slide(language)));
        let slides = self.slides.clone();
        let has_exited = Arc::new(AtomicBool::new(false));
        let exit_mark = has_exited.clone();
        let relay = thread::spawn(move || relay(output, &slides, &exit_mark));
        Ok(Process { child, relay, has_exited, requested: (lesson, language) })
    }
}

impl Driver for Launcher {
    fn catalog(&self) -> Vec<LessonInfo> {
        catalog::all()
    }

    fn slides(&self) -> watch::Sender<Option<Slide>> {
        self.slides.clone()
    }

    fn control(&self, control: &Control) -> Result<(), ControlError> {
        if control.action == Action::Stop {
            self.stop();
            return Ok(());
        }
        let mut requested =
            (control.action == Action::Start).then(|| Lesson::requested(control)).transpose()?;
        let mut process = self.process.lock();
        if let Some(Process { child, has_exited, requested: latest, .. }) = &mut *process {
            *latest = requested.unwrap_or(*latest);
            let name = requested.map(|(lesson, _)| name_of(&lesson));
            let line =
                serde_json::to_string(&Control { name, ..*control }).expect("a request is always JSON");
            let input = child.stdin.as_mut().filter(|_| !has_exited.load(Ordering::Acquire));
            if input.is_some_and(|input| writeln!(input, "{line}").is_ok()) {
                return Ok(());
            }
            requested = (control.action != Action::Next).then_some(*latest);
        }
        let requested = requested.ok_or(ControlError::NotRunning)?;
        reap(process.take());
        *process = Some(self.spawn(requested).map_err(ControlError::Spawn)?);
        Ok(())
    }
}

/// Closes the child's input and waits for it to exit.
fn reap(process: Option<Process>) {
    let Some(Process { mut child, relay, .. }) = process else { return };
    drop(child.stdin.take());
    let deadline = Instant::now() + STOP_TIMEOUT;
    while matches!(child.try_wait(), Ok(None)) && Instant::now() < deadline {
        thread::sleep(Duration::from_millis(5));
    }
    let _ = child.kill();
    let _ = child.wait();
    let _ = relay.join();
}

/// Publishes the child's slides. If it exits with an error or is killed, its last slide stays and says so.
fn relay(output: PipeReader, slides: &watch::Sender<Option<Slide>>, has_exited: &AtomicBool) {
    let (mut has_finished, mut error) = (false, String::new());
    for line in BufReader::new(output).lines().map_while(Result::ok) {
        match serde_json::from_str::<Option<Slide>>(&line) {
            Ok(None) => has_finished = true,
            Ok(slide) => {
                error.clear();
                slides.send_replace(slide);
            }
            Err(_) if error.is_empty() => error = line,
            Err(_) => {}
        }
    }
    has_exited.store(true, Ordering::Release);
    slides.send_modify(|current| match current {
        Some(slide) if !has_finished || !error.is_empty() => {
            let language = if slide.language == "zh" { Language::Zh } else { Language::En };
            let text = language.say(["The lesson's process exited unexpectedly.", "课程的进程意外退出。"]);
            let label = language.say(["error", "错误"]).to_owned();
            slide.parts.push(Part::Text { label, tone: Tone::Bad, text: format!("{text} {error}") });
            slide.state = State::Failed;
        }
        _ => *current = None,
    });
}
