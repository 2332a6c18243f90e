//! The address that this broker gives to the NameServer and to each client, and writes into the messages it stores.
//!
//! A client is told the address by which it reached us, so that localhost, containers, port maps and a LAN work
//! without configuration; `--advertise` and `brokerIP1` say otherwise. Apache always says `brokerIP1`.

use std::net::{IpAddr, Ipv4Addr, SocketAddr, ToSocketAddrs as _, UdpSocket};

use crate::os::network::ContainerNetwork;
use crate::remoting::Peer;

/// The addresses of one broker.
#[derive(Clone, Debug)]
pub struct Address {
    /// Host that every client is given (`--advertise` or `brokerIP1`); `None` lets the client's connection decide.
    fixed: Option<String>,
    /// Host registered at NameServers where no client's connection can decide.
    registered: String,
    /// Port that clients are given.
    port: u16,
    /// The network of the container that the broker runs in, if it does.
    container: Option<ContainerNetwork>,
}

impl Address {
    /// Makes the addresses of a broker that listens on `bound`.
    pub fn new(fixed: Option<String>, bound: SocketAddr, port: u16) -> Self {
        let registered = fixed.clone().unwrap_or_else(|| {
            let host = if bound.ip().is_unspecified() { outward_ip() } else { bound.ip() };
            host.to_string()
        });
        Self { fixed, registered, port, container: ContainerNetwork::detect() }
    }

    /// Replaces the loopback address of a machine without a default route with its address towards a NameServer elsewhere.
    #[must_use]
    pub(crate) fn towards(mut self, name_servers: &[String], bound: SocketAddr) -> Self {
        if self.fixed.is_none()
            && bound.ip().is_unspecified()
            && self.registered == Ipv4Addr::LOCALHOST.to_string()
        {
            let resolved = name_servers.iter().filter_map(|address| address.to_socket_addrs().ok()).flatten();
            if let Some(ip) = resolved.filter_map(source_ip).find(|ip| !ip.is_loopback()) {
                self.registered = ip.to_string();
            }
        }
        self
    }

    /// Returns these addresses with another fixed host, another port or both, as an administrator wants them registered;
    /// `None` keeps the present one.
    #[must_use]
    pub fn changed(&self, fixed: Option<String>, port: Option<u16>) -> Self {
        let registered = fixed.clone().unwrap_or_else(|| self.registered.clone());
        let fixed = fixed.or_else(|| self.fixed.clone());
        Self { fixed, registered, port: port.unwrap_or(self.port), container: self.container.clone() }
    }

    /// Returns the address registered at NameServers, `host:port`.
    pub fn registered(&self) -> String {
        join(&self.registered, self.port)
    }

    /// Returns the registered host alone.
    pub fn host(&self) -> &str {
        &self.registered
    }

    /// Returns the address by which this client can reach the broker, `host:port`.
    pub fn for_peer(&self, peer: &Peer) -> String {
        match &self.fixed {
            Some(host) => join(host, self.port),
            None => join(&self.seen_by(peer).to_string(), self.port),
        }
    }

    /// Says whether this client, on another machine, is given an address that means its own machine to it.
    pub fn is_out_of_reach(&self, peer: &Peer) -> bool {
        let Some(fixed) = &self.fixed else { return false };
        let is_loopback = fixed == "localhost" || fixed.parse().is_ok_and(|host: IpAddr| host.is_loopback());
        is_loopback && self.is_elsewhere(peer.address().ip(), peer.local_address().ip())
    }

    /// Says whether a client at `remote` that reached us at `local` is on another machine. One that comes through a port map
    /// counts as being on this one.
    fn is_elsewhere(&self, remote: IpAddr, local: IpAddr) -> bool {
        let remote = remote.to_canonical();
        !remote.is_loopback() && remote != local.to_canonical() && !self.is_port_mapped(remote, local)
    }

    fn is_port_mapped(&self, remote: IpAddr, local: IpAddr) -> bool {
        self.container.as_ref().is_some_and(|network| network.is_port_mapped(remote, local))
    }

    /// Returns the store host of a message that came from this client.
    ///
    /// Clients dial it again when they view a message by its offset id.
    pub fn store_host(&self, peer: &Peer) -> SocketAddr {
        let fixed = self.fixed.as_ref().and_then(|host| host.parse().ok());
        SocketAddr::new(fixed.unwrap_or_else(|| self.seen_by(peer)), self.port)
    }

    fn seen_by(&self, peer: &Peer) -> IpAddr {
        self.seen_from(peer.address().ip(), peer.local_address().ip())
    }

    /// Returns where a client at `remote` that reached us at `local` finds us.
    fn seen_from(&self, remote: IpAddr, local: IpAddr) -> IpAddr {
        if self.is_port_mapped(remote, local) {
            // A container's own address means nothing to a client outside; its mapped port on localhost does.
            return Ipv4Addr::LOCALHOST.into();
        }
        local.to_canonical()
    }
}

fn join(host: &str, port: u16) -> String {
    if host.contains(':') && !host.starts_with('[') {
        format!("[{host}]:{port}")
    } else {
        format!("{host}:{port}")
    }
}

/// Returns the address this machine would use towards others; asking sends nothing.
fn outward_ip() -> IpAddr {
    // An address kept for documentation.
    source_ip((Ipv4Addr::new(192, 0, 2, 1), 9).into()).unwrap_or(Ipv4Addr::LOCALHOST.into())
}

/// Looks up in the routing table the IPv4 address from which this machine reaches `target`.
fn source_ip(target: SocketAddr) -> Option<IpAddr> {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).ok()?;
    socket.connect(target).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The addresses of a broker in a container on 172.17.0.0/16.
    fn in_container() -> Address {
        let routes =
            "eth0 00000000 010011AC 0003 0 0 0 00000000\neth0 000011AC 00000000 0001 0 0 0 0000FFFF\n";
        let container = Some(ContainerNetwork::from_tables(routes, ""));
        Address { fixed: None, registered: "h".to_owned(), port: 1, container }
    }

    #[test]
    fn outside_a_container_nothing_is_port_mapped() {
        let address = Address { container: None, ..in_container() };
        let local = IpAddr::from([172, 17, 0, 2]);
        for remote in [[172, 17, 0, 1], [192, 168, 65, 1]].map(IpAddr::from) {
            assert_eq!(address.seen_from(remote, local), local);
            assert!(address.is_elsewhere(remote, local));
        }
    }

    /// A client is told the address that it reached us by, in its own family; one that comes through a port map of our
    /// container is told its own localhost.
    #[test]
    fn is_seen_by_the_connection() {
        let address = in_container();
        for (remote, local, seen) in [
            ("192.168.1.9", "192.168.1.5", "192.168.1.5"),
            ("::ffff:192.168.1.9", "::ffff:192.168.1.5", "192.168.1.5"),
            ("172.17.0.3", "172.17.0.2", "172.17.0.2"),
            ("172.17.0.1", "172.17.0.2", "127.0.0.1"),
            ("::ffff:172.17.0.1", "::ffff:172.17.0.2", "127.0.0.1"),
            ("192.168.65.1", "172.17.0.2", "127.0.0.1"),
            ("203.0.113.7", "172.17.0.2", "127.0.0.1"),
            ("::1", "::1", "::1"),
        ] {
            let found = address.seen_from(remote.parse().unwrap(), local.parse().unwrap());
            assert_eq!(found, seen.parse::<IpAddr>().unwrap(), "{remote} to {local}");
        }
    }

    /// Clients on this machine reach its loopback addresses, also by another of its addresses or through a port map.
    #[test]
    fn who_is_elsewhere() {
        let address = in_container();
        for (remote, local, is_elsewhere) in [
            ("127.0.0.1", "127.0.0.1", false),
            ("::ffff:127.0.0.1", "::ffff:127.0.0.1", false),
            ("192.168.1.5", "192.168.1.5", false),
            ("172.17.0.1", "172.17.0.2", false),
            ("192.168.65.1", "172.17.0.2", false),
            ("172.17.0.3", "172.17.0.2", true),
            ("::ffff:192.168.1.9", "::ffff:192.168.1.5", true),
        ] {
            let found = address.is_elsewhere(remote.parse().unwrap(), local.parse().unwrap());
            assert_eq!(found, is_elsewhere, "{remote} to {local}");
        }
    }

    /// IPv6 hosts need brackets before a port.
    #[test]
    fn joins_hosts_and_ports() {
        assert_eq!((join("::1", 5), join("h", 5)), ("[::1]:5".to_owned(), "h:5".to_owned()));
    }
}
