//! The flags of `broker`, which either starts a broker or queries running ones.

use clap::Args;
use rmq_lite_commands::brokers::BrokerCommand;

use super::args::BrokerArgs;

/// Flags of `broker`: those with which one is started, or a question about those that run.
#[derive(Clone, Debug, Args)]
#[command(
    args_conflicts_with_subcommands = true,
    after_help = "Examples:
  rmq-lite broker -c conf/2m-2s-sync/broker-a.properties
  rmq-lite broker -n 'ns1:9876;ns2:9876' --set brokerName=broker-c --set brokerIP1=192.168.0.7
  rmq-lite broker list
  rmq-lite broker show broker-a
  rmq-lite broker show broker-a --config
  rmq-lite broker set broker-a deleteWhen=05"
)]
pub struct BrokerWords {
    /// The broker to start.
    #[command(flatten)]
    pub start: BrokerArgs,
    /// What to do instead.
    #[command(subcommand)]
    pub wish: Option<BrokerCommand>,
}
