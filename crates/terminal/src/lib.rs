//! What rmq-lite's commands share: escaped output, progress bars, colours, and the flags that select a server.

use std::path::PathBuf;

use clap::Args;

pub mod access_flags;
pub mod apache_words;
mod output;
pub mod screen;
pub mod server_flags;

pub use output::{OutputClosed, print_line, print_unescaped_line};
#[doc(hidden)] // for the printing macros
pub use output::{write_stderr, write_stdout};
#[doc(hidden)] // for the printing macros
pub use rmq_lite_text::escape;
pub use server_flags::ServerFlags;

/// The program's version, as `--version` prints it.
pub const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), " (speaks RocketMQ 5.3.3)");

/// Selects the NameServer of a running server, for commands that also work on other clusters.
#[derive(Clone, Debug, Default, Args)]
pub struct NameServerOf {
    /// Name of a server on this machine
    #[arg(long, value_name = "NAME", global = true)]
    pub name: Option<String>,
    /// Data directory of a server on this machine
    #[arg(long, value_name = "DIR", global = true)]
    pub data_dir: Option<PathBuf>,
}

/// Returns the NameServers that a command talks to, given the value of its `-n`. The executable provides it, because it knows
/// where running servers leave their addresses.
pub type FindNameServers<'a> = &'a dyn Fn(Option<String>, &NameServerOf) -> anyhow::Result<String>;
