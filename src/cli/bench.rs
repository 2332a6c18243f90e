//! `rmq-lite bench`: the load generator is the crate `rmq-lite-bench`.

use std::process::ExitCode;

pub use rmq_lite_bench::{BenchArgs, BenchOptions};
use rmq_lite_terminal::ServerFlags;

use super::block_on;
use super::target::Target;

/// Runs one `bench` subcommand. Blocks until the load is over. Fails when the server cannot be found or
/// reached; errors of single messages are part of the result.
pub fn run(args: &BenchArgs) -> anyhow::Result<ExitCode> {
    rmq_lite_bench::run(args, &|namesrv, server| {
        let (name, data_dir) = (server.name.clone(), server.data_dir.clone());
        block_on(
            Target::new(ServerFlags { namesrv, name, data_dir, ..ServerFlags::default() }).name_servers(),
        )
    })
}

/// Like [`run`], for the server that the whole command line selects.
pub(super) fn run_against(args: &BenchArgs, target: &Target) -> anyhow::Result<ExitCode> {
    target.sign_in()?;
    rmq_lite_bench::run(args, &|_, _| block_on(target.name_servers()))
        .or_else(|cause| block_on(async { Err(target.explain(cause).await) }))
}
