//! [`Origin`]: where a client's connection comes from, and the connections that are opened on its behalf.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use anyhow::Context as _;
use rmq_lite_system::dial;
use rmq_lite_tls::{ClientTls, Protocol};
use tokio::io::AsyncWriteExt as _;

use crate::Stream;

/// A client's connection.
pub struct Origin {
    /// The other end of the socket.
    pub remote: SocketAddr,
    /// The address in a load balancer's header, or else `remote`.
    pub claimed: SocketAddr,
    /// The address that the client reached.
    pub local: SocketAddr,
    /// Encrypts the connections to brokers and NameServers.
    pub tls: Option<ClientTls>,
}

impl Origin {
    /// Connects to a server, and announces the client's address to it.
    pub(crate) async fn connect(&self, address: &str, protocol: Protocol) -> anyhow::Result<Box<dyn Stream>> {
        let mut stream =
            dial::connect(address).await.with_context(|| format!("cannot connect to {address}"))?;
        stream.set_nodelay(true)?;
        let mut headers = proxy_header(self.remote, self.local);
        // A load balancer's header follows ours, so that the broker decides whether to believe it. A remoting port takes only one.
        if self.claimed != self.remote && protocol == Protocol::Http2 {
            headers += &proxy_header(self.claimed, self.local);
        }
        stream.write_all(headers.as_bytes()).await?;
        let Some(tls) = &self.tls else { return Ok(Box::new(stream)) };
        let peer = stream.peer_addr()?.to_string();
        let encrypted = Box::pin(tls.connect(&peer, stream, protocol)).await;
        let problem = || format!("cannot use TLS to {address} (for plaintext, set tls.enable=false)");
        Ok(Box::new(encrypted.with_context(problem)?))
    }
}

/// Returns a PROXY protocol header, whose two addresses must be of one family.
fn proxy_header(source: SocketAddr, destination: SocketAddr) -> String {
    let (from, to) = (source.ip().to_canonical(), destination.ip().to_canonical());
    let (family, unknown): (_, IpAddr) =
        if from.is_ipv4() { (4, Ipv4Addr::UNSPECIFIED.into()) } else { (6, Ipv6Addr::UNSPECIFIED.into()) };
    let to = if to.is_ipv4() == from.is_ipv4() { to } else { unknown };
    format!("PROXY TCP{family} {from} {to} {} {}\r\n", source.port(), destination.port())
}

#[cfg(test)]
mod tests {
    use rmq_lite_remoting::forwarded::{Beginning, beginning};

    use super::*;

    #[test]
    fn header_keeps_a_source_of_either_family() {
        for source in ["10.0.0.7:5", "[2001:db8::7]:5"].map(|text| text.parse().unwrap()) {
            let header = proxy_header(source, "127.0.0.1:8081".parse().unwrap());
            assert_eq!(beginning(header.as_bytes()), Beginning::Header(header.len(), Some(source)));
        }
    }
}
