//! The commands that work on any cluster: `topic`, `group`, `offset`, `message`, `client`, `cluster`, `broker`, `dlq`, `send`,
//! `tail`, `consume` and `export`.
//!
//! The executable finds the cluster, as a [`Target`].

// Its macros shadow `println!` and its kin.
#[macro_use]
extern crate rmq_lite_terminal;

use std::pin::Pin;
use std::process::ExitCode;

pub mod acl;
pub mod admin;
pub mod brokers;
pub mod client;
pub mod dlq;
pub mod export;
pub mod group;
mod key_value;
pub mod message;
mod names;
pub mod offset;
pub mod read;
pub mod send;
#[allow(missing_docs)] // fields that their names explain
pub mod sign_in;
pub mod table;
pub mod topic;
mod type_flags;

pub use key_value::key_value;
pub use type_flags::TypeFlags;

/// A boxed future. Unlike the future of an `async fn`, it is compiled in this crate and not where it is awaited.
pub type Pending<'a, T> = Pin<Box<dyn Future<Output = anyhow::Result<T>> + 'a>>;

/// The cluster that the user selected.
pub trait Target {
    /// Returns the addresses of the NameServers, separated by `;`.
    fn name_servers(&self) -> Pending<'_, String>;

    /// Returns the URL of the HTTP API of the server with these NameServers, if it is known.
    fn web_beside(&self, name_servers: &str) -> Option<String>;
}

macro_rules! commands {
    ($($module:ident::$command:ident($args:ident $(, $flags:ident)?);)*) => {$(
        #[doc = concat!("Runs `rmq-lite ", stringify!($command), "`.")]
        pub fn $command(args: $module::$args, $($flags: TypeFlags,)? target: &dyn Target) -> Pending<'_, ExitCode> {
            Box::pin($module::$command(args, $($flags,)? target))
        }
    )*};
}

commands! {
    brokers::broker(BrokerCommand);
    brokers::cluster(ClusterArgs);
    client::client(ClientArgs);
    dlq::dlq(DlqArgs);
    export::export(ExportArgs);
    group::group(GroupArgs);
    message::message(MessageArgs);
    offset::offset(OffsetArgs);
    read::consume(ConsumeArgs, types);
    read::tail(TailArgs, types);
    send::send(SendArgs, types);
    topic::topic(TopicArgs);
}
