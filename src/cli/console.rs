//! `rmq-lite console`: serves the console for a remote cluster, of Apache RocketMQ or rmq-lite.

use std::net::{IpAddr, SocketAddr};
use std::process::ExitCode;

use anyhow::Context as _;
use clap::Args;
use tokio::net::TcpListener;

use super::args::{NameServerOf, web_changes};
use super::start::log_to;
use super::{instance, misused};
use crate::config::WebChanges;
use crate::lifecycle::Lifecycle;
use crate::os::Signals;
use crate::web;

/// Flags of `console`.
#[derive(Clone, Debug, Args)]
#[command(after_help = "Example:
  rmq-lite console -n ns1:9876")]
pub struct ConsoleArgs {
    /// NameServers of the cluster, `host:port` separated by `;` [default: $NAMESRV_ADDR, else the server that runs here, else
    /// 127.0.0.1:9876]
    #[arg(short = 'n', long = "namesrvAddr", visible_alias = "namesrv", value_name = "LIST")]
    pub namesrv_addr: Option<String>,
    /// Which server's, instead.
    #[command(flatten)]
    pub server: NameServerOf,
    /// Address to listen on; one that other machines reach needs --web-token or --web-read-only
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1")]
    pub bind: IpAddr,
    /// Port to listen on; 0 is any free one
    #[arg(long, value_name = "PORT", default_value_t = 8082)]
    pub port: u16,
    /// Name under which browsers on other machines find it
    #[arg(long, value_name = "HOST")]
    pub advertise: Option<String>,
    /// Other machines must say this to change anything
    #[arg(long, value_name = "TOKEN", env = "RMQ_LITE_WEB_TOKEN", hide_env_values = true)]
    pub web_token: Option<String>,
    /// Other machines may only look, unless there is a --web-token
    #[arg(long, env = "RMQ_LITE_WEB_READ_ONLY")]
    pub web_read_only: bool,
}

impl ConsoleArgs {
    /// Returns what other machines may change.
    pub fn changes(&self) -> WebChanges {
        web_changes(self.web_token.clone(), self.web_read_only)
    }
}

/// Serves the page until a signal ends it.
pub(super) async fn console(args: ConsoleArgs) -> anyhow::Result<ExitCode> {
    log_to("warn", None);
    let name_servers = instance::name_servers(args.namesrv_addr.clone(), &args.server)?;
    let changes = args.changes();
    if !args.bind.is_loopback() && changes == WebChanges::Allowed {
        let text = "other machines could change everything there: say --web-read-only, or --web-token TOKEN";
        return Ok(misused(&format_args!("--bind {}: {text}", args.bind)));
    }
    let (mut signals, life) = (Signals::new()?, Lifecycle::new());
    let address = SocketAddr::from((args.bind, args.port));
    let socket = TcpListener::bind(address).await;
    let socket = socket.with_context(|| format!("cannot listen on {address}; --port takes another port"))?;
    let at = socket.local_addr()?;
    web::serve_page(socket, web::api::remote::router(&name_servers), changes, args.advertise, &life)?;
    println!("The console of {name_servers} is on http://{at}");
    signals.next().await;
    life.cancel();
    Ok(ExitCode::SUCCESS)
}
