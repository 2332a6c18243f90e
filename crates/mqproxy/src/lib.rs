//! `mqproxy` in cluster mode: one address for all masters of a cluster.
//!
//! Apache's proxy translates gRPC for brokers that do not know it. Here every broker has a gRPC endpoint of its own, so the proxy
//! only chooses the broker for each request and merges responses. Each connection of a client gets its own connections to the
//! brokers, behind a PROXY header, and requests keep their signatures. So the brokers authenticate the client and see its address.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use rmq_lite_remoting::budget::Holder;
use rmq_lite_system::lifecycle::Lifecycle;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_util::sync::CancellationToken;

mod grpc;
mod masters;
mod origin;
mod remoting;
mod topics;

pub use origin::Origin;
pub use remoting::reject_plaintext;

use masters::Masters;

/// A connection with or without TLS.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

/// What a proxy is built from.
pub struct Options {
    /// `host:port`, separated by `;`.
    pub name_servers: String,
    /// The cluster whose brokers are served.
    pub cluster: String,
    /// The name of the gRPC header that carries the proxy's limits to the brokers, and its value, which is empty without limits.
    pub limits: (&'static str, String),
    /// The host, or `host:port`, in the routes of remoting clients; by default the address that the client reached.
    pub remoting_address: Option<String>,
}

/// The state that all connections share.
pub struct Proxy {
    masters: Arc<Masters>,
    grpc: Arc<grpc::Shared>,
    remoting_address: Option<String>,
    life: Lifecycle,
}

impl Proxy {
    /// Starts to follow the cluster's masters, until `life` is cancelled.
    pub fn start(options: Options, life: &Lifecycle) -> anyhow::Result<Self> {
        let Options { name_servers, cluster, limits, remoting_address } = options;
        let masters = Masters::start(&name_servers, cluster, life);
        let grpc = Arc::new(grpc::Shared::new(masters.clone(), limits)?);
        Ok(Self { masters, grpc, remoting_address, life: life.clone() })
    }

    /// Serves a gRPC client until its connection ends.
    pub async fn serve_grpc(&self, stream: Box<dyn Stream>, origin: Origin) {
        grpc::serve(self.grpc.clone(), stream, origin, &self.life).await;
    }

    /// Serves a remoting client until its connection ends.
    pub async fn serve_remoting(&self, stream: Box<dyn Stream>, origin: Origin) {
        let address = route_address(self.remoting_address.as_deref(), origin.local);
        remoting::serve(self.masters.clone(), address, stream, origin, &self.life).await;
    }

    /// Says whether a TLS connection that the proxy has no settings for should reach a broker unchanged: the cluster has one
    /// broker name, and its master has TLS settings, so a client may verify its certificate or have to present one.
    pub async fn passes_tls_through(&self) -> bool {
        self.masters.is_one_with_tls().await
    }

    /// Connects a client to a master's gRPC endpoint byte for byte, until either side closes or a second broker name appears.
    pub async fn pass_through(&self, mut stream: Box<dyn Stream>, origin: Origin) -> anyhow::Result<()> {
        let master = self.masters.any().await?;
        let endpoint = self.masters.grpc_endpoint(&master.address).await?;
        let mut broker = origin.connect(&endpoint.address, rmq_lite_tls::Protocol::Http2).await?;
        tokio::select! {
            // How a connection ends is of no interest.
            _ = tokio::io::copy_bidirectional(&mut stream, &mut broker) => {}
            () = self.masters.until_several() => {}
        }
        Ok(())
    }
}

/// How long a response waits for the other masters once one has succeeded. Clients give a call 3 s by default.
const PATIENCE: Duration = Duration::from_secs(2);

/// Lets the process's memory budget end a request or a connection.
#[derive(Default)]
struct Closer(CancellationToken);

impl Holder for Closer {
    fn close(&self) {
        self.0.cancel();
    }
}

/// Returns the address of every broker in the routes of a remoting client that reached `local`.
fn route_address(configured: Option<&str>, local: SocketAddr) -> String {
    let port = local.port();
    let Some(configured) = configured else {
        return SocketAddr::new(local.ip().to_canonical(), port).to_string();
    };
    match configured.parse() {
        Ok(address) => SocketAddr::new(address, port).to_string(),
        Err(_) if configured.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok()) => {
            configured.to_owned()
        }
        Err(_) => format!("{configured}:{port}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn route_address_has_a_port() {
        let local = "[::ffff:10.0.0.1]:8080".parse().unwrap();
        for (configured, expected) in [
            (None, "10.0.0.1:8080"),
            (Some("proxy"), "proxy:8080"),
            (Some("proxy:18080"), "proxy:18080"),
            (Some("::1"), "[::1]:8080"),
            (Some("[::1]"), "[::1]:8080"),
        ] {
            assert_eq!(route_address(configured, local), expected);
        }
    }
}
