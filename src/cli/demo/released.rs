//! The exported forms of `demo`'s arguments.
//!
//! [`Lesson`] cannot get new variants. So the command itself reads `rmq_lite_lessons::DemoArgs`, which has all lessons.

use clap::{ArgMatches, Args, Command, FromArgMatches, ValueEnum};
use rmq_lite_lessons::Language;
use rmq_lite_lessons::exercise::Practice;
use rmq_lite_lessons::lesson::{Bring, Code};

/// The lessons, except `priority` and `lite`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Lesson {
    /// Ordered messages
    Ordered,
    /// Transactional messages
    Transaction,
    /// Retries and dead letters
    Retry,
    /// Delayed messages
    Delay,
    /// Broadcast consumption
    Broadcast,
    /// Rebalancing
    Rebalance,
    /// Clearing a backlog
    Backlog,
    /// POP consumption
    Pop,
    /// Zero message loss
    ZeroLoss,
    /// Master-slave replication
    Ha,
    /// Automatic failover
    Failover,
}

/// Flags of `demo`.
#[derive(Clone, Debug, Default)]
pub struct DemoArgs {
    /// An exercise instead of a lesson.
    pub practice: Option<Practice>,
    /// The lesson to run; also `None` for a lesson that [`Lesson`] does not have.
    pub lesson: Option<Lesson>,
    /// `--auto`
    pub auto: bool,
    /// `--fast`
    pub fast: bool,
    /// `--lang`
    pub lang: Option<Language>,
    /// `--step`
    pub step: bool,
    /// `--explain`
    pub explain: bool,
    /// `--bring`
    pub bring: Option<Bring>,
    /// `--code`
    pub code: Vec<Code>,
}

impl FromArgMatches for DemoArgs {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let rmq_lite_lessons::DemoArgs { practice, lesson, auto, fast, lang, step, explain, bring, code } =
            FromArgMatches::from_arg_matches(matches)?;
        let lesson =
            lesson.and_then(|lesson| Lesson::from_str(lesson.to_possible_value()?.get_name(), false).ok());
        Ok(Self { practice, lesson, auto, fast, lang, step, explain, bring, code })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        Self::from_arg_matches(matches).map(|args| *self = args)
    }
}

impl Args for DemoArgs {
    fn augment_args(command: Command) -> Command {
        rmq_lite_lessons::DemoArgs::augment_args(command)
    }

    fn augment_args_for_update(command: Command) -> Command {
        rmq_lite_lessons::DemoArgs::augment_args_for_update(command)
    }
}
