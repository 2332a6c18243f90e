//! `rmq-lite bench`: the load generator is the crate `rmq-lite-bench`.

use std::process::ExitCode;

pub use rmq_lite_bench::{BenchArgs, BenchOptions};

/// Runs one `bench` subcommand. Blocks until the load is over. Fails when the server cannot be found or
/// reached; errors of single messages are part of the result.
pub fn run(args: &BenchArgs) -> anyhow::Result<ExitCode> {
    rmq_lite_bench::run(args, super::instance::name_servers)
}
