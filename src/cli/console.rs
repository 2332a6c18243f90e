//! `rmq-lite console`: serves the console for a remote cluster, of Apache RocketMQ or rmq-lite.

use std::net::{IpAddr, SocketAddr};
use std::process::ExitCode;

use anyhow::Context as _;
use clap::Args;
use rmq_lite_client::access::Access;
use tokio::net::TcpListener;

use super::args::{NameServerOf, web_changes};
use super::misused;
use super::ports::{Diagnosis, diagnose};
use super::start::log_to;
use super::target::Target;
use crate::config::WebChanges;
use crate::lifecycle::Lifecycle;
use crate::os::Signals;
use crate::web;

/// Flags of `console`.
#[derive(Clone, Debug, Args)]
#[command(after_help = "Example:
  rmq-lite console -n ns1:9876")]
pub struct ConsoleArgs {
    /// NameServer addresses, separated by `;`
    #[arg(short = 'n', long = "namesrvAddr", visible_alias = "namesrv", value_name = "LIST")]
    pub namesrv_addr: Option<String>,
    /// Which server's, instead.
    #[command(flatten)]
    pub server: NameServerOf,
    /// Address to listen on; one that other machines can reach requires --web-token or --web-read-only
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1")]
    pub bind: IpAddr,
    /// Port to listen on; 0 picks a free port
    #[arg(long, value_name = "PORT", default_value_t = 8082)]
    pub port: u16,
    /// Host name that browsers on other machines use to reach the console
    #[arg(long, value_name = "HOST")]
    pub advertise: Option<String>,
    /// Require this token from other machines for changes, and also for reading if the console signs in as a user
    #[arg(long, value_name = "TOKEN", env = "RMQ_LITE_WEB_TOKEN", hide_env_values = true)]
    pub web_token: Option<String>,
    /// Give other machines read-only access; ignored with --web-token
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
pub(super) async fn console(args: ConsoleArgs, target: &Target) -> anyhow::Result<ExitCode> {
    log_to("warn", None);
    let name_servers = target.name_servers().await?;
    let changes = args.changes();
    if !args.bind.is_loopback() && changes == WebChanges::Allowed {
        let text =
            "other machines would have full access to the cluster; add --web-read-only or --web-token TOKEN";
        return Ok(misused(&format_args!("--bind {}: {text}", args.bind)));
    }
    let first = super::address::split(&name_servers).next().unwrap_or_default();
    let user = Access::to(first)?.credentials.map(|(credentials, _)| credentials.access_key);
    if user.is_some() && !args.bind.is_loopback() && args.web_token.is_none() {
        let text = "other machines could read the cluster with your credentials; add --web-token TOKEN";
        return Ok(misused(&format_args!("--bind {}: {text}", args.bind)));
    }
    // A cluster that is down may come up later, and the page says so meanwhile.
    if let Diagnosis::WrongPort(mistake) = diagnose(&name_servers).await {
        return Err(mistake);
    }
    let (mut signals, life) = (Signals::new()?, Lifecycle::new());
    let address = SocketAddr::from((args.bind, args.port));
    let socket = TcpListener::bind(address).await;
    let socket =
        socket.with_context(|| format!("cannot listen on {address} (choose another port with --port)"))?;
    let at = socket.local_addr()?;
    let api = web::api::remote::router(&name_servers);
    let api = if user.is_some() { web::require_token(api, &changes) } else { api };
    web::serve_page(socket, api, changes, args.advertise, &life)?;
    println!("Serving the console for {name_servers} at http://{at}");
    if let Some(user) = user {
        println!(
            "Requests are signed as user \"{user}\". Everybody who can open the console has that user's permissions."
        );
    }
    signals.next().await;
    life.cancel();
    Ok(ExitCode::SUCCESS)
}
