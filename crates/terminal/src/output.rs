//! Standard output and standard error of every command.
//!
//! Tags, client ids, bodies and remarks come from other programs and must not control the user's terminal, whether directly or
//! through a pipe. So a crate that prints imports this one with `#[macro_use]`, which shadows `println!` and its kin. They and
//! [`print_line`] write control characters as escapes, except line feeds and tabs. JSON stays valid and keeps its meaning.

use std::fmt::Display;
use std::io::Write as _;

use rmq_lite_text::escape;

/// Like `std::print!`, with control characters escaped, and silent if the output is closed.
#[macro_export]
macro_rules! print {
    ($($format:tt)+) => {{
        let text = format!($($format)+);
        // The test harness captures only what the standard macros print.
        if cfg!(test) { std::print!("{text}") } else { $crate::write_stdout(&text) }
    }};
}

/// Like `std::println!`, with control characters escaped, and silent if the output is closed.
#[macro_export]
macro_rules! println {
    () => { $crate::print!("\n") };
    ($($format:tt)+) => { $crate::print!("{}\n", format_args!($($format)+)) };
}

/// Like `std::eprint!`, with control characters escaped, and silent if the output is closed.
#[macro_export]
macro_rules! eprint {
    ($($format:tt)+) => {{
        let text = format!($($format)+);
        if cfg!(test) { std::eprint!("{text}") } else { $crate::write_stderr(&text) }
    }};
}

/// Like `std::eprintln!`, with control characters escaped, and silent if the output is closed.
#[macro_export]
macro_rules! eprintln {
    () => { $crate::eprint!("\n") };
    ($($format:tt)+) => { $crate::eprint!("{}\n", format_args!($($format)+)) };
}

/// Writes to standard output. If the reader has closed it, the command still finishes its work and keeps its exit code. Any other
/// failure, such as a full disk, ends the process with exit code 1.
pub fn write_stdout(text: &str) {
    if let Err(cause) = std::io::stdout().write_all(escape::lines(text).as_bytes())
        && cause.kind() != std::io::ErrorKind::BrokenPipe
    {
        write_stderr(&format!("rmq-lite: cannot write to standard output: {cause}\n"));
        std::process::exit(1);
    }
}

/// Writes to standard error. There is nowhere to report a failure.
pub fn write_stderr(text: &str) {
    let _ = std::io::stderr().write_all(escape::lines(text).as_bytes());
}

/// The reader of the output has seen enough and closed it, as `head` does.
#[derive(Debug, thiserror::Error)]
#[error("standard output is closed")]
pub struct OutputClosed;

/// Prints a line; fails with [`OutputClosed`] when nobody reads it.
pub fn print_line(line: impl Display) -> anyhow::Result<()> {
    print_unescaped_line(escape::lines(&line.to_string()))
}

/// Like [`print_line`], for a line with colours of our own. The caller escapes the users' text in it.
pub fn print_unescaped_line(line: impl Display) -> anyhow::Result<()> {
    writeln!(std::io::stdout(), "{line}").map_err(|cause| match cause.kind() {
        std::io::ErrorKind::BrokenPipe => OutputClosed.into(),
        _ => cause.into(),
    })
}
