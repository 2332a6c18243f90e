//! Formats the fields of log lines, and holds lines back until the banner is printed.
//!
//! Clients choose much of their text, so an event is always one line of bounded length.

use std::fmt::Debug;
use std::io::{self, Write};
use std::time::Duration;

use parking_lot::Mutex;
use tracing::field::Field;
use tracing_subscriber::field::MakeExt as _;
use tracing_subscriber::fmt::FormatFields;
use tracing_subscriber::fmt::format::{Writer, debug_fn};

use super::terminal::AboveBars;
use crate::escape;

/// Bytes of a message or of another field that are logged.
const FIELD_BYTES_MAX: usize = 8 * 1024;

/// Most bytes of log lines that are held back.
const HELD_BYTES_MAX: usize = 1 << 20;

/// The log lines that wait for the banner; `None` while lines are written at once.
static HELD: Mutex<Option<Vec<u8>>> = Mutex::new(None);

/// Holds log lines back until it is dropped, or until [`release`] is called.
pub(super) struct Hold;

impl Hold {
    /// Starts holding lines back. A start that takes long enough to show its progress shows its log from then on.
    pub(super) fn start() -> Self {
        let seconds = std::env::var("RMQ_LITE_PROGRESS_DELAY").ok().and_then(|text| text.parse().ok());
        let delay = Duration::from_secs(seconds.unwrap_or(1_u16).into());
        *HELD.lock() = Some(Vec::new());
        // A thread, because a start may block the runtime's.
        let timer = std::thread::Builder::new().name("log release".to_owned()).spawn(move || {
            std::thread::sleep(delay);
            release();
        });
        if timer.is_err() || delay.is_zero() {
            release();
        }
        Self
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        release();
    }
}

/// Writes the lines that were held back, and all later ones at once.
pub(super) fn release() {
    // Locked while they are written, so that no later line overtakes them.
    let mut held = HELD.lock();
    if let Some(lines) = held.take() {
        let _ = AboveBars.write_all(&lines);
    }
}

/// Standard error for log lines.
pub(super) struct Stderr;

impl Write for Stderr {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if let Some(held) = HELD.lock().as_mut().filter(|held| held.len() < HELD_BYTES_MAX) {
            held.extend_from_slice(bytes);
            return Ok(bytes.len());
        }
        release();
        // The subscriber would report a failure on standard error, and panic if that is a closed pipe.
        let _ = AboveBars.write_all(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Returns the formatter of fields for every log.
pub(super) fn fields() -> impl for<'w> FormatFields<'w> + Send + Sync + 'static {
    debug_fn(write_field).delimited(" ")
}

fn write_field(writer: &mut Writer<'_>, field: &Field, value: &dyn Debug) -> std::fmt::Result {
    if field.name() != "message" {
        write!(writer, "{}=", field.name().trim_start_matches("r#"))?;
    }
    let text = format!("{value:?}");
    let (shown, rest) = text.split_at(text.floor_char_boundary(FIELD_BYTES_MAX));
    writer.write_str(&escape::line(shown))?;
    if rest.is_empty() { Ok(()) } else { write!(writer, "… ({} more bytes)", rest.len()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_is_one_bounded_line() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let log = tracing_subscriber::fmt().with_ansi(false).with_writer(file.reopen().unwrap());
        let (client, long) = ("c\nFORGED\u{1b}[2J", "x".repeat(FIELD_BYTES_MAX + 7));
        tracing::subscriber::with_default(log.fmt_fields(fields()).finish(), || {
            tracing::warn!(%client, quoted = "q", %long, "{client} left");
        });
        let log = std::fs::read_to_string(file.path()).unwrap();
        assert_eq!(log.lines().count(), 1, "{log}");
        assert!(
            log.contains(r#"c\nFORGED\u001b[2J left client=c\nFORGED\u001b[2J quoted="q" long=xx"#),
            "{log}"
        );
        assert!(log.ends_with("x… (7 more bytes)\n"), "{log}");
    }
}
