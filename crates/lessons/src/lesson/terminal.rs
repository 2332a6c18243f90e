//! The terminal of a lesson: its size, lines that stay, lines that are drawn over, and single keys.
//!
//! Whatever stays scrolls as in any program, so that one can look back and copy. Output that is no terminal gets only that.

use std::cell::Cell;
use std::io::{self, IsTerminal as _, Read as _, Write as _};

use tokio::sync::mpsc;

use crate::page::Page;
use rmq_lite_system::os::{self, SingleKeys};
use rmq_lite_terminal::OutputClosed;
use rmq_lite_terminal::screen::{has_colour, is_screen};

/// Columns and rows where they are not known.
const SIZE: (usize, usize) = (80, 24);
/// A narrower terminal breaks lines itself, so nothing can be drawn over them.
const COLUMNS_MIN: usize = 80;

/// Standard output.
#[derive(Default)]
pub(super) struct Screen {
    /// Rows that the next output replaces.
    passing: Cell<usize>,
    failure: Cell<Option<io::ErrorKind>>,
}

/// Returns columns and rows, if the output is a terminal that can be drawn on.
fn size() -> Option<(usize, usize)> {
    let size = os::terminal_size()?;
    let size = if size.0 == 0 { SIZE } else { size };
    is_screen(&io::stdout()).then_some(size)
}

/// Returns how lines are to be made for the terminal as it is now.
pub(super) fn page() -> Page {
    let in_colour = has_colour(&io::stdout());
    Page { columns: size().unwrap_or(SIZE).0, in_colour }
}

impl Screen {
    /// Prints lines that stay.
    pub(super) fn print(&self, lines: &[String]) {
        let mut text = match self.passing.take() {
            0 => String::new(),
            rows => format!("\u{1b}[{rows}F\u{1b}[J"),
        };
        text.extend(lines.iter().flat_map(|line| [line, "\n"]));
        let mut out = io::stdout().lock();
        if let Err(cause) = out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
            self.failure.set(Some(cause.kind()));
        }
    }

    /// Shows lines until the next output replaces them; says whether that is possible.
    pub(super) fn flash(&self, lines: &[String]) -> bool {
        let Some((_, rows)) = size().filter(|(columns, _)| *columns >= COLUMNS_MIN) else { return false };
        // The cursor cannot go back to what has scrolled out.
        let lines = &lines[lines.len().saturating_sub(rows.saturating_sub(1))..];
        self.print(lines);
        self.passing.set(lines.len());
        true
    }

    /// Lets the next output replace the last `rows` printed lines, if they are still on the screen.
    pub(super) fn take_back(&self, rows: usize) {
        if size().is_some_and(|(columns, height)| columns >= COLUMNS_MIN && rows < height) {
            self.passing.set(rows);
        }
    }

    /// Fails if something could not be written.
    pub(super) fn check(&self) -> anyhow::Result<()> {
        match self.failure.get() {
            None => Ok(()),
            Some(io::ErrorKind::BrokenPipe) => Err(OutputClosed.into()),
            Some(kind) => anyhow::bail!("cannot write the lesson: {kind}"),
        }
    }
}

/// A key that navigates the lesson.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Key {
    Next,
    Back,
    Restart,
    /// Shows the code in the next programming language.
    Code,
    Quit,
}

/// Standard input. While this lives, a terminal passes on each key at once and does not show it.
pub(super) struct Keys {
    pressed: mpsc::Receiver<Key>,
    _mode: Option<SingleKeys>,
}

impl Keys {
    pub(super) fn listen() -> Self {
        let mode = SingleKeys::enable();
        let enter = if mode.is_some() { SingleKeys::ENTER } else { b'\n' };
        let (press, pressed) = mpsc::channel(64);
        // Not on the runtime, which would wait for this read when it ends.
        std::thread::spawn(move || {
            let mut keys = io::stdin().lock().bytes().map_while(Result::ok).filter_map(|byte| match byte {
                _ if byte == enter || byte == b' ' => Some(Key::Next),
                b'b' => Some(Key::Back),
                b'r' => Some(Key::Restart),
                b'c' => Some(Key::Code),
                b'q' => Some(Key::Quit),
                _ => None,
            });
            keys.try_for_each(|key| press.blocking_send(key))
        });
        Self { pressed, _mode: mode }
    }

    /// Discards keys that were pressed before the prompt, such as an Enter after a `b`. Piped input is never discarded.
    /// Returns whether one of them was `q`.
    pub(super) fn forget(&mut self) -> bool {
        let mut pressed = std::iter::from_fn(|| self.pressed.try_recv().ok());
        io::stdin().is_terminal() && pressed.any(|key| key == Key::Quit)
    }

    /// Waits for a key; `None` at the end of the input.
    pub(super) async fn next(&mut self) -> Option<Key> {
        self.pressed.recv().await
    }
}
