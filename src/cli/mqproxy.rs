//! `mqproxy` in cluster mode: a port for 5.x clients that leads to a broker on another machine or in another container.
//!
//! Apache's proxy translates for brokers that do not know gRPC. Here every broker has the endpoint, on a free port that it names
//! in its runtime information, so a connection is passed on as it is, behind a PROXY header with the client's address. It goes to
//! the first master of the cluster that answers.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, bail};
use tokio::io::AsyncWriteExt as _;
use tokio::net::{TcpListener, TcpStream};

use super::args::BrokerArgs;
use super::security_flags;
use super::start::log_to;
use crate::broker::GRPC_PORT_KEY;
use crate::clock::Clock;
use crate::config::{defaults, proxy_file};
use crate::lifecycle::Lifecycle;
use crate::os::Signals;
use crate::wire::body::kv::KVTable;
use crate::wire::code::request;
use crate::wire::command::Request;
use crate::wire::fastjson;
use crate::wire::fields::NoHeader;
use rmq_lite_acl::settings::{FILE_VARIABLE, PROXIES_VARIABLE, USERS_VARIABLE};
use rmq_lite_client::Cluster;
use rmq_lite_tls::{Protocol, ServerTls};

mod tls;

use tls::{Accepted, Stream};

/// How long a client waits for a broker that is not there yet: containers start in any order.
const SEARCH_LIMIT_MS: i64 = 10_000;
/// How often one is looked for.
const SEARCH_AGAIN: Duration = Duration::from_millis(200);

/// Which brokers are served.
struct Served {
    name_servers: String,
    cluster: String,
    tls: Option<Arc<ServerTls>>,
}

/// Passes connections on until a signal ends it.
pub(super) async fn mqproxy(args: BrokerArgs) -> anyhow::Result<ExitCode> {
    log_to(args.log.as_deref().unwrap_or(defaults::LOG), None);
    let mut warnings = Vec::new();
    let file = args.proxy_config.as_deref().map(|path| proxy_file::read(path, &mut warnings)).transpose()?;
    let file = file.unwrap_or_default();
    check_access_settings(&args, &mut warnings)?;
    for warning in warnings {
        eprintln!("rmq-lite: {warning}");
    }
    let life = Lifecycle::new();
    let tls = tls::start(&args, &life)?;
    super::access::install_for_proxy(args.proxy_config.as_deref(), tls.clone())?;
    let name_servers = args.namesrv_addr.or(file.name_servers).or_else(|| std::env::var("NAMESRV_ADDR").ok());
    let served = Arc::new(Served {
        name_servers: super::address::name_servers(name_servers.as_deref().unwrap_or("127.0.0.1")),
        cluster: file.cluster.unwrap_or_else(|| "DefaultCluster".to_owned()),
        tls,
    });
    let address = SocketAddr::from((
        args.bind.unwrap_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED)),
        args.grpc_port.or(file.port).unwrap_or(defaults::GRPC_PORT),
    ));
    let mut signals = Signals::new()?;
    let listener = TcpListener::bind(address).await;
    let listener = listener
        .with_context(|| format!("cannot listen on {address} (choose another port with --grpc-port)"))?;
    println!(
        "{} forwards 5.x clients to cluster \"{}\" (NameServer {})",
        listener.local_addr()?,
        served.cluster,
        served.name_servers
    );
    // By which scripts know that Apache's proxy is ready.
    println!("rocketmq-proxy startup successfully");
    loop {
        tokio::select! {
            accepted = listener.accept() => match accepted {
                Ok((client, remote)) => {
                    let served = served.clone();
                    life.spawn_until_cancelled("proxied connection", async move {
                        if let Err(cause) = served.pass_on(client, remote).await {
                            tracing::warn!(%remote, "cannot forward a 5.x client: {cause:#}");
                        }
                    });
                }
                Err(cause) => {
                    tracing::warn!(%cause, "cannot accept connections; retrying");
                    tokio::time::sleep(SEARCH_AGAIN).await;
                }
            },
            _ = signals.next() => return Ok(ExitCode::SUCCESS),
        }
    }
}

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
        if is_set && ["acl", "auth", "initAuth"].iter().any(|start| key.starts_with(start)) {
            warnings.push(format!("{key} has no effect: {REASON}; set it on the brokers"));
        }
    }
    Ok(())
}

impl Served {
    async fn pass_on(&self, client: TcpStream, remote: SocketAddr) -> anyhow::Result<()> {
        let (clock, local) = (Clock::new(), client.local_addr()?);
        client.set_nodelay(true)?;
        let accepted = match &self.tls {
            Some(server) => Box::pin(tls::accept(server, client, remote)).await,
            None => Some(Accepted { stream: Box::new(client), claimed: remote, is_encrypted: false }),
        };
        let Some(Accepted { stream: mut client, claimed, is_encrypted }) = accepted else { return Ok(()) };
        let until_ms = clock.now_ms() + SEARCH_LIMIT_MS;
        let mut broker = loop {
            match self.connect().await {
                Ok(broker) => break broker,
                Err(cause) if clock.now_ms() >= until_ms => return Err(cause),
                Err(_) => clock.sleep(SEARCH_AGAIN).await,
            }
        };
        broker.set_nodelay(true)?;
        // A load balancer's header follows ours, so that the broker decides whether to believe it.
        for source in std::iter::once(remote).chain(Some(claimed).filter(|claimed| *claimed != remote)) {
            broker.write_all(ppp::v1::Addresses::from((source, local)).to_string().as_bytes()).await?;
        }
        let mut broker: Box<dyn Stream> =
            match self.tls.as_ref().and_then(|server| server.relay_client(is_encrypted)) {
                Some(own) => {
                    let address = broker.peer_addr()?.to_string();
                    let encrypted = Box::pin(own.connect(&address, broker, Protocol::Http2)).await;
                    Box::new(
                        encrypted
                            .context("cannot use TLS to the broker (for plaintext, set tls.enable=false)")?,
                    )
                }
                None => Box::new(broker),
            };
        // Whoever ends the connection, and how, is nothing to tell of.
        let _ = tokio::io::copy_bidirectional(&mut client, &mut broker).await;
        Ok(())
    }

    /// Connects to the endpoint of a master.
    async fn connect(&self) -> anyhow::Result<TcpStream> {
        let Self { name_servers, cluster: name, .. } = self;
        let cluster = Cluster::behind(name_servers);
        let mut last = anyhow::anyhow!("no master of cluster \"{name}\" is registered with {name_servers}");
        for master in cluster.masters(name).await? {
            match endpoint(&cluster, &master).await {
                Ok(stream) => return Ok(stream),
                Err(cause) => last = cause,
            }
        }
        Err(last)
    }
}

async fn endpoint(cluster: &Cluster, master: &str) -> anyhow::Result<TcpStream> {
    let answer = cluster.ask(master, Request::new(request::GET_BROKER_RUNTIME_INFO, &NoHeader)).await?;
    let runtime: KVTable = fastjson::from_slice(&answer.body)?;
    let Some(port) = runtime.table.get(GRPC_PORT_KEY) else {
        bail!(
            "the broker at {master} has no gRPC endpoint; for an Apache RocketMQ broker, use Apache's mqproxy"
        );
    };
    let (host, _) =
        master.rsplit_once(':').context("the NameServer returned a broker address without a port")?;
    let address = format!("{host}:{port}");
    crate::dial::connect(&address).await.with_context(|| format!("cannot connect to {address}"))
}
