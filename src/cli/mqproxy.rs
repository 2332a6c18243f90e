//! `mqproxy` in cluster mode: its settings and its two ports. The crate `rmq-lite-mqproxy` serves the connections.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::process::ExitCode;
use std::sync::{Arc, Once};
use std::time::Duration;

use anyhow::{Context as _, anyhow, bail};
use rmq_lite_acl::settings::{FILE_VARIABLE, PROXIES_VARIABLE, USERS_VARIABLE};
use rmq_lite_mqproxy::{Options, Origin, Proxy};
use rmq_lite_tls::Protocol;
use rmq_lite_tls::settings::PROXY_KEYS;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

use super::args::BrokerArgs;
use super::security_flags;
use super::start::log_to;
use crate::config::defaults;
use crate::config::endpoint_limits::EndpointLimits;
use crate::config::proxy_file::{self, Mode, ProxyConfig};
use crate::descriptors::{self, Place};
use crate::lifecycle::Lifecycle;
use crate::os::Signals;
use crate::proxy::opening::{Begun, OPENING_LIMIT, first_bytes};
use crate::remoting::tls::{HANDSHAKE, TLS_REQUIRED, go_away};

mod files;
mod tls;

pub(super) use files::with_proxy_files;
use tls::ProxyTls;

/// The default of `remotingListenPort`.
const REMOTING_PORT: u16 = 8080;
/// Pause after the system refused a connection, usually for lack of descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(200);
/// How the preface of HTTP/2 begins.
const HTTP2: &[u8] = b"PRI ";

/// Describes the command line, which has the broker's flags for the local mode.
pub(super) fn command() -> clap::Command {
    <BrokerArgs as clap::CommandFactory>::command()
        .about("Start a proxy for the brokers of a cluster or, with `-pm local`, a broker with the gRPC endpoint")
        .after_help(
            "Examples:
  mqproxy -n namesrv:9876            # cluster mode: one address for all masters
  mqproxy -n namesrv:9876 -pm local  # local mode: a broker with the gRPC port 8081",
        )
}

/// Runs the proxy until a signal ends it.
pub(super) fn run(args: BrokerArgs) -> anyhow::Result<ExitCode> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let body: super::Pending<'_, ExitCode> = Box::pin(serve(args));
    let ended = runtime.block_on(body);
    runtime.shutdown_background();
    ended
}

async fn serve(args: BrokerArgs) -> anyhow::Result<ExitCode> {
    log_to(args.log.as_deref().unwrap_or(defaults::LOG), None);
    // Raises the process's limit: each client needs a descriptor for each master.
    descriptors::limit();
    let config = read_config(&args)?;
    let life = Lifecycle::new();
    let tls = ProxyTls::start(&args, &life)?;
    super::access::install_for_proxy(args.proxy_config.as_deref(), tls.configured())?;
    let name_servers = config.file.name_servers.or_else(|| std::env::var("NAMESRV_ADDR").ok());
    let name_servers = super::address::name_servers(name_servers.as_deref().unwrap_or("127.0.0.1"));
    let cluster = config.file.cluster.unwrap_or_else(|| "DefaultCluster".to_owned());
    let mut signals = Signals::new()?;
    let bind = args.bind.unwrap_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED));
    let grpc_port = args.grpc_port.or(config.file.port).unwrap_or(defaults::GRPC_PORT);
    let address = SocketAddr::new(bind, grpc_port);
    let grpc = TcpListener::bind(address).await;
    let grpc =
        grpc.with_context(|| format!("cannot listen on {address} (choose another port with --grpc-port)"))?;
    let remoting = bind_remoting(bind, config.remoting_port, grpc_port).await?;
    println!(
        "{} forwards 5.x clients to cluster \"{cluster}\" (NameServer {name_servers})",
        grpc.local_addr()?
    );
    if let Some(remoting) = &remoting {
        println!("{} serves remoting clients as their NameServer", remoting.local_addr()?);
    }
    let options = Options {
        name_servers,
        cluster,
        limits: (EndpointLimits::HEADER, config.limits.to_string()),
        remoting_address: config.remoting_address.or(args.advertise.map(|it| it.host)).or(config.own_address),
    };
    let (proxy, has_limits) = (Proxy::start(options, &life)?, config.limits != EndpointLimits::default());
    let ports = Arc::new(Ports { proxy, tls, has_limits, limits_warning: Once::new(), life: life.clone() });
    life.spawn_until_cancelled("accept gRPC", ports.clone().accept(grpc, Protocol::Http2));
    if let Some(remoting) = remoting {
        life.spawn_until_cancelled("accept remoting", ports.accept(remoting, Protocol::Remoting));
    }
    // By which scripts know that Apache's proxy is ready.
    println!("rocketmq-proxy startup successfully");
    signals.next().await;
    Ok(ExitCode::SUCCESS)
}

/// Reads the file, `--set` and `-n`, and prints the warnings.
fn read_config(args: &BrokerArgs) -> anyhow::Result<ProxyConfig> {
    args.proxy_mode.as_deref().map(Mode::parse).transpose().map_err(|problem| anyhow!(problem))?;
    let mut warnings = Vec::new();
    let config =
        args.proxy_config.as_deref().map(|path| ProxyConfig::read(path, Mode::Cluster, &mut warnings));
    let mut config = config.transpose()?.unwrap_or_default();
    config.file.name_servers.clone_from(&args.namesrv_addr);
    let is_for_security =
        |key: &str| ["tls.", "useTLS"].iter().chain(&ACCESS_PREFIXES).any(|it| key.starts_with(it));
    for (key, value) in args.set.iter().filter(|(key, _)| !is_for_security(key)) {
        if PROXY_KEYS.iter().chain(&["proxyMode", "innerClientAuthenticationCredentials"]).any(|it| it == key)
        {
            warnings.push(format!("`--set`: {key} has no effect here; put it in rmq-proxy.json"));
            continue;
        }
        let warning =
            config.set(key, value, Mode::Cluster).map_err(|problem| anyhow!("`--set`: {problem}"))?;
        warnings.extend(warning.map(|warning| format!("`--set`: {warning}")));
    }
    if args.config.is_some() {
        warnings.push("`-bc` has no effect in cluster mode; to run a broker, use `-pm local`".to_owned());
    }
    check_access_settings(args, &mut warnings)?;
    for warning in warnings {
        eprintln!("rmq-lite: {warning}");
    }
    Ok(config)
}

/// Binds the remoting port, which is a free one if the gRPC port is. The proxy runs without it if nobody asked for the port.
async fn bind_remoting(
    bind: IpAddr,
    port: Option<u16>,
    grpc_port: u16,
) -> anyhow::Result<Option<TcpListener>> {
    let address = SocketAddr::new(bind, port.unwrap_or(if grpc_port == 0 { 0 } else { REMOTING_PORT }));
    let fix = "choose another port with remotingListenPort in rmq-proxy.json, or with `--set remotingListenPort=PORT`";
    match TcpListener::bind(address).await {
        Ok(listener) => Ok(Some(listener)),
        Err(cause) if port.is_some() => {
            bail!("cannot listen on {address} for remoting clients: {cause}; {fix}")
        }
        Err(cause) => {
            eprintln!(
                "rmq-lite: cannot listen on {address}: {cause}; remoting clients are not served until you {fix}"
            );
            Ok(None)
        }
    }
}

/// How the keys of access control begin.
const ACCESS_PREFIXES: [&str; 3] = ["acl", "auth", "initAuth"];

/// Only brokers check requests. Apache's proxy does it itself, so its settings must not seem to protect anything here.
fn check_access_settings(args: &BrokerArgs, warnings: &mut Vec<String>) -> anyhow::Result<()> {
    const REASON: &str = "mqproxy in cluster mode checks no requests itself";
    let is_given =
        |name| security_flags::variables().iter().any(|(known, value)| known == name && !value.is_empty());
    for (variable, flag) in [(FILE_VARIABLE, "--acl"), (PROXIES_VARIABLE, "--trusted-proxy")] {
        if is_given(variable) {
            bail!("cannot use `{flag}` ({variable}): {REASON}; pass it to the brokers");
        }
    }
    if is_given(USERS_VARIABLE) {
        warnings.push(format!(
            "`--user` only signs the proxy's own requests: {REASON}; pass it to the brokers too"
        ));
    }
    let in_file = args.proxy_config.as_deref().map(proxy_file::access_keys).transpose()?.unwrap_or_default();
    let in_file = in_file.iter().map(|(key, value, _)| (*key, value));
    for (key, value) in in_file.chain(args.set.iter().map(|(key, value)| (key.as_str(), value))) {
        let is_set = !["", "false"].contains(&value.trim());
        if is_set && ACCESS_PREFIXES.iter().any(|start| key.starts_with(start)) {
            warnings.push(format!("{key} has no effect: {REASON}; set it on the brokers"));
        }
    }
    Ok(())
}

/// What the connections of both ports share.
struct Ports {
    proxy: Proxy,
    tls: ProxyTls,
    has_limits: bool,
    limits_warning: Once,
    life: Lifecycle,
}

impl Ports {
    async fn accept(self: Arc<Self>, listener: TcpListener, port: Protocol) {
        loop {
            match listener.accept().await {
                Ok((stream, remote)) => {
                    let Some(place) = Place::take() else { continue };
                    let ports = self.clone();
                    self.life.spawn_until_cancelled("proxied connection", async move {
                        if let Err(cause) = ports.connect(stream, remote, port).await {
                            tracing::debug!(%remote, "connection closed: {cause:#}");
                        }
                        drop(place);
                    });
                }
                Err(cause) => {
                    tracing::warn!(%cause, "cannot accept connections; retrying");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    }

    /// Serves a connection by its first bytes. As on Apache, the remoting port also takes gRPC.
    async fn connect(&self, mut stream: TcpStream, remote: SocketAddr, port: Protocol) -> anyhow::Result<()> {
        stream.set_nodelay(true)?;
        let mut origin = Origin { remote, claimed: remote, local: stream.local_addr()?, tls: None };
        let first =
            timeout(OPENING_LIMIT, first_bytes(&mut stream, &mut origin.claimed, &|_| false)).await??;
        let Some(is_encrypted) = first.first().map(|byte| *byte == HANDSHAKE) else { return Ok(()) };
        let stream = Begun { first, stream };
        let may_pass = is_encrypted && port == Protocol::Http2 && self.tls.configured().is_none();
        if may_pass && Box::pin(self.proxy.passes_tls_through()).await {
            if self.has_limits {
                self.limits_warning.call_once(|| {
                    tracing::warn!("the limits in rmq-proxy.json do not apply to TLS connections that pass through to the broker; give mqproxy a certificate with `--tls-cert`");
                });
            }
            return Box::pin(self.pass_through(Box::new(stream), origin)).await;
        }
        let stream = if is_encrypted {
            Box::pin(self.tls.accept(stream, origin.claimed)).await?
        } else {
            Box::new(stream)
        };
        let mut stream = Box::new(BufReader::with_capacity(HTTP2.len(), stream));
        let first = timeout(OPENING_LIMIT, stream.fill_buf()).await??;
        if first.is_empty() {
            return Ok(());
        }
        let is_grpc = HTTP2.starts_with(first);
        origin.tls = self.tls.to_brokers(is_encrypted)?;
        let protocol = if is_grpc { Protocol::Http2 } else { port };
        match (protocol, !is_encrypted && self.tls.rejects_plaintext(protocol, origin.claimed)) {
            (Protocol::Remoting, true) => rmq_lite_mqproxy::reject_plaintext(stream).await,
            (Protocol::Remoting, false) => Box::pin(self.proxy.serve_remoting(stream, origin)).await,
            (_, true) => stream.write_all(&go_away(TLS_REQUIRED)).await?,
            _ if is_grpc => Box::pin(self.proxy.serve_grpc(stream, origin)).await,
            // A broker tells the client that this is the gRPC port, and its doctor reports it.
            _ => Box::pin(self.pass_through(stream, origin)).await?,
        }
        Ok(())
    }

    async fn pass_through(
        &self,
        stream: Box<dyn rmq_lite_mqproxy::Stream>,
        origin: Origin,
    ) -> anyhow::Result<()> {
        let remote = origin.remote;
        let passed = self.proxy.pass_through(stream, origin).await;
        passed.inspect_err(|cause| tracing::warn!(%remote, "cannot forward a 5.x client: {cause:#}"))
    }
}
