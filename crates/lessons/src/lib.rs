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
  rmq-lite demo                     List the lessons
  rmq-lite demo ordered             Run a lesson; Enter shows the next step
  rmq-lite demo transaction --explain --code go    Add frames and bytes
  rmq-lite demo ordered --auto --lang zh           Autoplay in Chinese")]
#[command(args_conflicts_with_subcommands = true)]
pub struct DemoArgs {
    /// An exercise instead of a lesson.
    #[command(subcommand)]
    pub practice: Option<exercise::Practice>,
    /// The lesson to run [default: list the lessons]
    #[arg(value_enum)]
    pub lesson: Option<Lesson>,
    /// Advance automatically, at reading speed
    #[arg(long)]
    pub auto: bool,
    /// Never pause, even with --auto (the default without a terminal)
    #[arg(long)]
    pub fast: bool,
    /// Language of the lesson and its console [default: from $LC_ALL or $LANG]
    #[arg(long, value_enum)]
    pub lang: Option<Language>,
    /// Wait for a key after each step, even with --fast or without a terminal
    #[arg(long, conflicts_with = "auto")]
    pub step: bool,
    /// Show the protocol frames of each step and the bytes it wrote to disk
    #[arg(long, requires = "lesson")]
    pub explain: bool,
    /// Use your own producer or consumer; the lesson reports its mistakes
    #[arg(long, value_enum, value_name = "CLIENT", requires = "lesson")]
    pub bring: Option<Bring>,
    /// Programming languages of the code snippets; press c to switch
    #[arg(long, value_enum, value_delimiter = ',', default_value = "java")]
    pub code: Vec<Code>,
}

impl DemoArgs {
    fn language(&self) -> Language {
        self.lang.unwrap_or_else(Language::of_environment)
    }
}
