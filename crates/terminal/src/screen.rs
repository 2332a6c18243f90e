//! What depends on whether a person is watching: colours, the width of the window, and progress.
//!
//! Progress goes to standard error, and only once something has taken a second: as a bar at a terminal, else as a plain line each
//! second.

use std::io::{self, IsTerminal, Write};
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use indicatif::{DecimalBytes, MultiProgress, ProgressBar, ProgressFinish, ProgressStyle};
use parking_lot::Mutex;

/// Time before progress is first shown, and between two plain lines.
const PAUSE: Duration = Duration::from_secs(1);
/// Time between two states of a bar.
const FRAME: Duration = Duration::from_millis(100);

/// The bars on the screen.
static BARS: LazyLock<MultiProgress> = LazyLock::new(MultiProgress::new);

/// Says whether to write colours to a stream, by the rules of <https://no-color.org>.
pub fn has_colour(stream: &impl IsTerminal) -> bool {
    is_screen(stream) && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
}

/// Says whether a stream is a terminal that can be drawn on.
pub fn is_screen(stream: &impl IsTerminal) -> bool {
    stream.is_terminal() && std::env::var_os("TERM").is_none_or(|name| name != "dumb")
}

/// Says whether progress is shown as a bar.
pub fn has_bars() -> bool {
    is_screen(&io::stderr()) && !BARS.is_hidden()
}

/// Returns how many columns standard output has, if it is a terminal.
pub fn columns() -> Option<usize> {
    console::Term::stdout().size_checked().map(|(_, columns)| columns.into())
}

/// Standard error for log lines, which go above a bar instead of into it.
pub struct AboveBars;

impl Write for AboveBars {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        BARS.suspend(|| io::stderr().write(bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The progress of one job, which may have several phases. Its bar goes when this is dropped.
pub struct Progress(Mutex<Shown>);

struct Shown {
    /// Nothing is shown before, unless it is a later phase.
    next: Instant,
    phase: Option<&'static str>,
    bar: Option<ProgressBar>,
}

impl Progress {
    /// Starts the clock of a job; nothing is shown yet.
    #[allow(clippy::new_without_default)]
    pub fn new() -> Self {
        let delay =
            std::env::var("RMQ_LITE_PROGRESS_DELAY").ok().and_then(|seconds| seconds.parse::<u16>().ok());
        let delay = delay.map_or(PAUSE, |seconds| Duration::from_secs(seconds.into()));
        Self(Mutex::new(Shown { next: Instant::now() + delay, phase: None, bar: None }))
    }

    /// Takes note of how many bytes are done; cheap enough to be called for each message.
    pub fn bytes(&self, phase: &'static str, done: u64, all: u64) {
        // The whole can be an estimate.
        let all = all.max(done);
        let detail = || format!("{} of {}", DecimalBytes(done), DecimalBytes(all));
        self.show(phase, Some(done as f64 / all.max(1) as f64), detail);
    }

    /// Takes note of the part that is done, from 0 to 1, if the end is known.
    pub fn show(&self, phase: &'static str, part: Option<f64>, detail: impl FnOnce() -> String) {
        let (mut shown, now) = (self.0.lock(), Instant::now());
        if now < shown.next && shown.phase.is_none_or(|before| before == phase) {
            return;
        }
        shown.phase = Some(phase);
        let percent = part.map(|part| (part.min(1.0) * 100.0) as u64);
        let text = percent.map_or_default(|percent| format!("{percent} %, "))
            + &*rmq_lite_text::escape::line(&detail());
        if !has_bars() {
            // A little early, so that a caller who comes once a second is not passed over.
            shown.next = now + PAUSE.saturating_sub(FRAME);
            let _ = writeln!(io::stderr(), "{phase}: {text}");
            return;
        }
        shown.next = now + FRAME;
        let bar = shown.bar.get_or_insert_with(|| {
            let template =
                if part.is_some() { "{prefix} {wide_bar} {msg}" } else { "{prefix} {spinner} {msg}" };
            let style = ProgressStyle::with_template(template).expect("both templates are valid");
            BARS.add(ProgressBar::new(100).with_style(style).with_finish(ProgressFinish::AndClear))
        });
        bar.set_prefix(phase);
        bar.set_message(text);
        bar.set_position(percent.unwrap_or(0));
    }
}
