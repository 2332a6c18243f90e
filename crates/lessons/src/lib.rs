//! The lessons and exercises of `rmq-lite demo`.
//!
//! Both run against a real server in the same process. The executable starts and stops it, and passes it in as a [`host::Host`].

use clap::Args;

mod clients;
pub mod exercise;
pub mod host;
mod language;
pub mod lesson;
mod page;

pub use language::Language;
use lesson::{Bring, Code, Lesson};

/// Flags of `demo`.
#[derive(Clone, Debug, Default, Args)]
#[command(after_help = "Examples:
  rmq-lite demo                                      the list of lessons
  rmq-lite demo ordered                              Enter goes on, b goes back
  rmq-lite demo transaction --explain --code java    with frames and bytes, and only Java's code
  rmq-lite demo ordered --auto --lang zh             by itself, in Chinese")]
#[command(args_conflicts_with_subcommands = true)]
pub struct DemoArgs {
    /// An exercise instead of a lesson.
    #[command(subcommand)]
    pub practice: Option<exercise::Practice>,
    /// The lesson [default: list them]
    #[arg(value_enum)]
    pub lesson: Option<Lesson>,
    /// Go on without Enter, as fast as one reads
    #[arg(long)]
    pub auto: bool,
    /// Go on without waiting at all, as when nobody sits at a terminal
    #[arg(long, conflicts_with = "auto")]
    pub fast: bool,
    /// The language [default: that of $LC_ALL or $LANG]
    #[arg(long, value_enum)]
    pub lang: Option<Language>,
    /// Wait for a key after each step, also with --fast or without a terminal
    #[arg(long, conflicts_with = "auto")]
    pub step: bool,
    /// Show the frames of each step, and the bytes that it left on the disk
    #[arg(long, requires = "lesson")]
    pub explain: bool,
    /// Let your own client take the place of the lesson's, and be told what it does wrong
    #[arg(long, value_enum, value_name = "CLIENT", requires = "lesson")]
    pub bring: Option<Bring>,
    /// The languages in which each step shows its code
    #[arg(long, value_enum, value_delimiter = ',', default_value = "java,go,python")]
    pub code: Vec<Code>,
}

impl DemoArgs {
    fn language(&self) -> Language {
        self.lang.unwrap_or_else(Language::of_environment)
    }
}
