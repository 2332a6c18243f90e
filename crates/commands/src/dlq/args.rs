//! The flags of `dlq`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use rmq_lite_terminal::NameServerOf;

/// Flags of `dlq`.
#[derive(Clone, Debug, Args)]
#[command(after_help = "Examples:
  rmq-lite dlq list
  rmq-lite dlq show orders-group --all
  rmq-lite dlq resend orders-group   # resend all open dead letters
  rmq-lite dlq resend orders-group --offset 3 --to orders-review
  rmq-lite dlq export orders-group --output dead-letters.jsonl
  rmq-lite dlq purge orders-group --delete --yes")]
pub struct DlqArgs {
    /// NameServer addresses, separated by `;`
    #[arg(long, short = 'n', value_name = "LIST", global = true)]
    pub namesrv: Option<String>,
    /// Which server's, instead.
    #[command(flatten)]
    pub server: NameServerOf,
    /// What to do.
    #[command(subcommand)]
    pub wish: DlqCommand,
}

/// What can be done with dead letters.
#[derive(Clone, Debug, Subcommand)]
pub enum DlqCommand {
    /// List the consumer groups that have dead letters, with total and open counts
    List {
        /// Print one JSON array
        #[arg(long)]
        json: bool,
    },
    /// Show a group's open dead letters: those not yet resent or purged
    Show(LettersArgs),
    /// Resend dead letters to their original topic; no consumer needs to be online. Each keeps its message ID, and its
    /// retry count starts at 0. It is then no longer open, unless it is sent to another topic while an earlier one is open
    Resend(ResendArgs),
    /// Mark the open dead letters as handled, or delete all dead letters
    Purge(PurgeArgs),
    /// Export dead letters as JSON Lines
    Export {
        /// Which letters.
        #[command(flatten)]
        letters: LettersArgs,
        /// File to write to [default: standard output]
        #[arg(long, short = 'o', value_name = "FILE")]
        output: Option<PathBuf>,
    },
}

/// Selects letters.
#[derive(Clone, Debug, Args)]
pub struct LettersArgs {
    /// Consumer group
    pub group: String,
    /// Include dead letters that were already resent or purged
    #[arg(long)]
    pub all: bool,
    /// Maximum number of dead letters
    #[arg(long, value_name = "NUMBER", default_value_t = 1_000)]
    pub max: usize,
    /// Only dead letters on this broker
    #[arg(long, value_name = "NAME")]
    pub broker: Option<String>,
    /// Print JSON
    #[arg(long)]
    pub json: bool,
}

/// Flags of `dlq resend`.
#[derive(Clone, Debug, Args)]
pub struct ResendArgs {
    /// Consumer group
    pub group: String,
    /// Only the dead letter at this offset; can be repeated
    #[arg(long, value_name = "OFFSET", conflicts_with_all = ["all", "max"])]
    pub offset: Vec<i64>,
    /// Include dead letters that were already resent or purged
    #[arg(long)]
    pub all: bool,
    /// Maximum number of dead letters
    #[arg(long, value_name = "NUMBER", default_value_t = usize::MAX, hide_default_value = true)]
    pub max: usize,
    /// Resend to this topic instead of the original one
    #[arg(long, value_name = "TOPIC")]
    pub to: Option<String>,
    /// Only dead letters on this broker
    #[arg(long, value_name = "NAME")]
    pub broker: Option<String>,
    /// Print one JSON object
    #[arg(long)]
    pub json: bool,
}

/// Flags of `dlq purge`.
#[derive(Clone, Debug, Args)]
pub struct PurgeArgs {
    /// Consumer group
    pub group: String,
    /// Delete the dead-letter topic with all its messages; it is recreated when needed
    #[arg(long)]
    pub delete: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    pub yes: bool,
    /// Print one JSON object
    #[arg(long)]
    pub json: bool,
}
