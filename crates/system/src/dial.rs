//! Outgoing TCP connections that cannot take the port of a server on this machine.
//!
//! The system gives an outgoing connection any port of its ephemeral range, and Apache's example files put Raft peers on ports
//! in that range. While such a server is down, a connection can get its port, and so keep it from starting again. One that
//! dials that very port even connects to itself.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use tokio::net::{TcpSocket, TcpStream, ToSocketAddrs, lookup_host};

/// Time that a remoting client's connection attempt may take (`connectTimeoutMillis`).
const CONNECT_LIMIT: Duration = Duration::from_secs(3);

/// Keeps the system from giving a port to any outgoing connection, until it is dropped.
pub struct ReservedPort {
    _bound: TcpSocket,
}

/// Connects to the first address of the host that accepts.
pub async fn connect(address: impl ToSocketAddrs) -> io::Result<TcpStream> {
    first_success(address, |address| async move { connect_from(socket_for(address)?, address).await }).await
}

/// Does the same from a port that no other connection gets while it is reserved.
///
/// Otherwise an address does not identify a connection: the system may give it to a connection to another port at once, and
/// to any connection after this one has closed.
pub async fn connect_reserved(address: impl ToSocketAddrs) -> io::Result<(TcpStream, ReservedPort)> {
    first_success(address, |address| async move {
        let all = if address.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
        let (bound, socket) = (socket_for(address)?, socket_for(address)?);
        bound.bind(SocketAddr::new(all, 0))?;
        let reserved = bound.local_addr()?;
        // macOS lets two sockets share a port only with different addresses. The server's is usually one of this machine.
        socket.bind(SocketAddr::new(address.ip(), reserved.port())).or_else(|_| socket.bind(reserved))?;
        Ok((connect_from(socket, address).await?, ReservedPort { _bound: bound }))
    })
    .await
}

/// Fails a remoting client's connection attempt that takes too long.
pub async fn within_limit<T>(attempt: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    tokio::time::timeout(CONNECT_LIMIT, attempt)
        .await
        .map_err(|_| io::Error::from(io::ErrorKind::TimedOut))?
}

async fn first_success<T, F: Future<Output = io::Result<T>>>(
    address: impl ToSocketAddrs,
    attempt: impl Fn(SocketAddr) -> F,
) -> io::Result<T> {
    let mut failure = io::Error::new(io::ErrorKind::InvalidInput, "could not resolve to any address");
    for address in lookup_host(address).await? {
        match attempt(address).await {
            Ok(connected) => return Ok(connected),
            Err(cause) => failure = cause,
        }
    }
    Err(failure)
}

fn socket_for(address: SocketAddr) -> io::Result<TcpSocket> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
    // A listener can share a port with a connection, open or lingering, only if both have this option.
    socket.set_reuseaddr(true)?;
    Ok(socket)
}

async fn connect_from(socket: TcpSocket, address: SocketAddr) -> io::Result<TcpStream> {
    let stream = socket.connect(address).await?;
    if stream.local_addr()? == address {
        // Nothing listens there, or the socket would not have got this port. A reset leaves nothing that lingers.
        stream.set_zero_linger()?;
        return Err(io::ErrorKind::ConnectionRefused.into());
    }
    Ok(stream)
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    /// An address that no other test uses, so that a port stays free there.
    fn own_address(host: u8) -> SocketAddr {
        SocketAddr::from(([127, 77, 0, host], 0))
    }

    #[tokio::test]
    async fn connection_to_itself_is_refused() {
        let socket = socket_for(own_address(1)).unwrap();
        socket.bind(own_address(1)).unwrap();
        let address = socket.local_addr().unwrap();
        let refused = connect_from(socket, address).await.unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::ConnectionRefused);
        TcpListener::bind(address).await.unwrap();
    }

    #[tokio::test]
    async fn server_can_listen_on_a_reserved_port() {
        let other = TcpListener::bind(own_address(4)).await.unwrap();
        let (stream, _port) = connect_reserved(other.local_addr().unwrap()).await.unwrap();
        assert_eq!(other.accept().await.unwrap().1, stream.local_addr().unwrap());
        TcpListener::bind(stream.local_addr().unwrap()).await.unwrap();
    }

    #[tokio::test]
    async fn server_can_listen_on_the_port_of_an_outgoing_connection() {
        let other = TcpListener::bind(own_address(2)).await.unwrap();
        let socket = socket_for(own_address(3)).unwrap();
        socket.bind(own_address(3)).unwrap();
        let stream = connect_from(socket, other.local_addr().unwrap()).await.unwrap();
        TcpListener::bind(stream.local_addr().unwrap()).await.unwrap();
    }
}
