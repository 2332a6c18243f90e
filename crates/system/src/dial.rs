//! Outgoing TCP connections that cannot take the port of a server on this machine.
//!
//! The system gives an outgoing connection any port of its ephemeral range, and Apache's example files put Raft peers on ports
//! in that range. While such a server is down, a connection can get its port, and so keep it from starting again. One that
//! dials that very port even connects to itself.

use std::io;
use std::net::SocketAddr;

use tokio::net::{TcpSocket, TcpStream, ToSocketAddrs, lookup_host};

/// Connects to the first address of the host that accepts.
pub async fn connect(address: impl ToSocketAddrs) -> io::Result<TcpStream> {
    let mut failure = io::Error::new(io::ErrorKind::InvalidInput, "could not resolve to any address");
    for address in lookup_host(address).await? {
        match async { connect_from(socket_for(address)?, address).await }.await {
            Ok(stream) => return Ok(stream),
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
    async fn server_can_listen_on_the_port_of_an_outgoing_connection() {
        let other = TcpListener::bind(own_address(2)).await.unwrap();
        let socket = socket_for(own_address(3)).unwrap();
        socket.bind(own_address(3)).unwrap();
        let stream = connect_from(socket, other.local_addr().unwrap()).await.unwrap();
        TcpListener::bind(stream.local_addr().unwrap()).await.unwrap();
    }
}
