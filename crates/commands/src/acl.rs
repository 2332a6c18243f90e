//! `acl`: explains a decision of access control, and records the permissions that a test run needs.

use std::process::ExitCode;

use clap::{Args, Subcommand};
use rmq_lite_terminal::NameServerOf;

use super::{Pending, Target};

mod explain;
mod record;

pub use explain::ExplainArgs;
pub use record::{RecordArgs, Recording};

/// The flags of `acl`.
#[derive(Clone, Debug, Args)]
#[command(
    about = "Explain a permission, or record the permissions that tests need",
    subcommand_required = true,
    arg_required_else_help = true,
    after_help = "Examples:
  rmq-lite acl record --output acl.yml -- rmq-lite send orders hello
  rmq-lite acl record --format mqadmin -- mvn test  # commands for production
  rmq-lite acl explain app Topic:orders Pub --acl acl.yml
  rmq-lite acl explain app Topic:orders Pub --acl acl.yml --from 10.0.0.7 --json"
)]
pub struct AclArgs {
    /// Which server.
    #[command(flatten)]
    pub server: NameServerOf,
    /// What to do.
    #[command(subcommand)]
    pub command: AclCommand,
}

/// The subcommands of `acl`.
#[derive(Clone, Debug, Subcommand)]
pub enum AclCommand {
    /// Show which rule allows or denies an action (exit code 0 allowed, 1 denied, 2 error)
    Explain(ExplainArgs),
    /// Watch a test run and print the least privileges that it needed
    Record(RecordArgs),
}

/// Runs `rmq-lite acl explain`.
pub fn explain(args: ExplainArgs, target: &dyn Target) -> Pending<'_, ExitCode> {
    Box::pin(explain::explain(args, target))
}
