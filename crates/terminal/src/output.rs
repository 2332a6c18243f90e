//! Standard output and standard error of every command.
//!
//! Tags, client ids, bodies and remarks come from other programs and must not control the user's terminal, whether directly or
//! through a pipe. So a crate that prints imports this one with `#[macro_use]`, which shadows `println!` and its kin. They and
//! [`print_line`] write control characters as escapes, except line feeds and tabs. JSON stays valid and keeps its meaning.

use std::fmt::Display;
use std::io::Write as _;

use rmq_lite_text::escape;

/// Like `std::print!`, with control characters escaped.
#[macro_export]
macro_rules! print {
    ($($format:tt)+) => { std::print!("{}", $crate::escape::lines(&format!($($format)+))) };
}

/// Like `std::println!`, with control characters escaped.
#[macro_export]
macro_rules! println {
    () => { std::println!() };
    ($($format:tt)+) => { std::println!("{}", $crate::escape::lines(&format!($($format)+))) };
}

/// Like `std::eprint!`, with control characters escaped.
#[macro_export]
macro_rules! eprint {
    ($($format:tt)+) => { std::eprint!("{}", $crate::escape::lines(&format!($($format)+))) };
}

/// Like `std::eprintln!`, with control characters escaped.
#[macro_export]
macro_rules! eprintln {
    () => { std::eprintln!() };
    ($($format:tt)+) => { std::eprintln!("{}", $crate::escape::lines(&format!($($format)+))) };
}

/// The reader of the output has seen enough and closed it, as `head` does.
#[derive(Debug, thiserror::Error)]
#[error("nobody reads the output any more")]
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
