//! The ports of a server: bound before anything else, so that a start which fails leaves nothing behind.
//!
//! An address and a port go in, a socket that listens comes out, or an error that names the flag by which another port is
//! chosen. Port 0 is any free one.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use rmq_lite_tls::ServerTls;
use tokio::net::{TcpListener, TcpSocket};

use super::StartError;
use crate::config::keys::BrokerKeys;
use crate::config::{Role, Settings};
use crate::os;

/// Where "any free port" is looked for first: below the ports that systems take for outgoing connections, so that
/// a server that is started again on its port finds it free. Apache's example files for a Raft group use the ports 309xx.
const FREE_PORTS: std::ops::Range<u16> = 15_000..30_900;
/// Connections to the console that may wait to be accepted.
const WEB_BACKLOG: i32 = 128;
/// Connections to the gRPC endpoint that may wait to be accepted.
const GRPC_BACKLOG: i32 = 1_024;
/// How the replication port is chosen.
const HA_PORT_FLAG: &str = "--set haListenPort=PORT";
/// Random ports that are tried before the system chooses one.
const FREE_PORT_TRIES: usize = 32;
/// How often a restarted broker tries its ports again, and the pause before each time.
const REBIND_RETRIES: usize = 50;
const REBIND_PAUSE: Duration = Duration::from_millis(20);

/// The ports that a server has bound before anything else.
pub(super) struct Sockets {
    pub(super) name_server: Option<TcpListener>,
    /// In the order of the slots.
    pub(super) brokers: Vec<BrokerSockets>,
    pub(super) web: Option<TcpListener>,
    pub(super) grpc: Option<TcpListener>,
}

impl Sockets {
    /// Binds every port that the settings ask for.
    pub(super) fn bind(settings: &Settings) -> Result<Self, StartError> {
        let bind = settings.bind;
        let _reserved = reserve_fixed_ports(settings);
        let optional = |role, port: Option<u16>, flag, backlog| {
            port.map(|port| listen(role, bind, port, flag, backlog)).transpose()
        };
        let name_server_port = (settings.role != Role::Broker).then_some(settings.namesrv_port);
        let backlog = settings.namesrv.server_socket_backlog;
        let name_server = optional("NameServer", name_server_port, "--namesrv-port", backlog)?;
        // Raft's peers do not authenticate each other, and those of `start --raft` are all in this process.
        let is_local_group = settings.members.is_some() && !bind.is_loopback();
        let ha_ip = if is_local_group { Ipv4Addr::LOCALHOST.into() } else { bind };
        let mut brokers = Vec::new();
        if settings.role != Role::NameServer {
            let port = settings.broker_port;
            brokers.push(BrokerSockets::bind(bind, ha_ip, port, &settings.broker, "--broker-port")?);
        }
        for further in settings.further_brokers() {
            let flag = if settings.slave.is_some() { "--slave-port" } else { "--broker-port" };
            brokers.push(BrokerSockets::bind(bind, ha_ip, further.port, &further.keys, flag)?);
        }
        let web = optional("console", settings.web_port, "--web-port", WEB_BACKLOG)?;
        let grpc_on = |port| optional("gRPC endpoint", port, "--grpc-port", GRPC_BACKLOG);
        let grpc = match grpc_on(settings.grpc_port) {
            Err(StartError::Bind { address, source, .. })
                if source.kind() == io::ErrorKind::AddrInUse && settings.has_default_grpc_port() =>
            {
                let socket = listen("gRPC endpoint", bind, 0, "--grpc-port", GRPC_BACKLOG)?;
                let (taken, free) = (address.port(), local(&socket)?.port());
                tracing::warn!(
                    "the default gRPC port {taken} is in use, so 5.x clients must connect to port \
                     {free}; set a fixed port with `--grpc-port`"
                );
                Some(socket)
            }
            bound => bound?,
        };
        Ok(Self { name_server, brokers, web, grpc })
    }
}

/// The ports of one broker.
pub(super) struct BrokerSockets {
    pub(super) main: TcpListener,
    pub(super) fast: TcpListener,
    pub(super) ha: TcpListener,
}

fn socket_for(address: SocketAddr) -> io::Result<TcpSocket> {
    if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }
}

fn bound(address: SocketAddr) -> io::Result<TcpSocket> {
    let socket = socket_for(address)?;
    os::allow_rebinding(&socket)?;
    socket.bind(address).map(|()| socket)
}

/// Says whether no socket has this port, not even a reservation or a connection that lingers after its server ended.
/// Clients of that server may still dial the port, and a new server there would acknowledge their messages.
fn is_unused(address: SocketAddr) -> bool {
    socket_for(address).and_then(|socket| socket.bind(address)).is_ok()
}

/// Keeps a closed port from being picked as a free one while the returned socket lives, where the system can.
pub(crate) fn reserve(address: SocketAddr) -> Option<TcpSocket> {
    if os::RESERVES_PORTS { bound(address).ok() } else { None }
}

/// Keeps the server's search for free ports away from the fixed ones that it binds later.
fn reserve_fixed_ports(settings: &Settings) -> Vec<TcpSocket> {
    let further = settings.further_brokers().map(|further| further.port);
    let brokers = further.chain([settings.broker_port]);
    brokers
        .flat_map(|port| [port, port.wrapping_sub(2), port.wrapping_add(1)])
        .chain(u16::try_from(settings.broker.ha_listen_port))
        .chain(settings.web_port)
        .chain(settings.grpc_port)
        .filter(|port| FREE_PORTS.contains(port))
        .filter_map(|port| reserve(SocketAddr::new(settings.bind, port)))
        .collect()
}

/// Binds a port and listens there.
pub(super) fn listen(
    role: &'static str,
    ip: IpAddr,
    port: u16,
    flag: &'static str,
    backlog: i32,
) -> Result<TcpListener, StartError> {
    let bind = |address: SocketAddr| {
        if os::SHADOWS_PORTS && address.port() != 0 {
            // Otherwise this server would take the local clients of one that listens on all addresses.
            let all = if ip.is_ipv4() { IpAddr::from([0_u8; 4]) } else { IpAddr::from([0_u16; 8]) };
            bound(SocketAddr::new(all, address.port()))?;
        }
        bound(address)?.listen(backlog.unsigned_abs())
    };
    if port == 0 {
        for _ in 0..FREE_PORT_TRIES {
            let address = SocketAddr::new(ip, fastrand::u16(FREE_PORTS));
            if is_unused(address)
                && let Ok(socket) = bind(address)
            {
                return Ok(socket);
            }
        }
    }
    let address = SocketAddr::new(ip, port);
    bind(address).map_err(|source| StartError::Bind { role, address, source, flag })
}

impl BrokerSockets {
    /// Binds the broker's port, the fast port two below it and the replication port one above, unless that is set, on `ha_ip`.
    ///
    /// For port 0 it looks for three free ports in that arrangement; if it finds none, the other two are any free ones.
    pub(super) fn bind(
        ip: IpAddr,
        ha_ip: IpAddr,
        port: u16,
        keys: &BrokerKeys,
        flag: &'static str,
    ) -> Result<Self, StartError> {
        let backlog = keys.server_socket_backlog;
        let (fast_role, ha_role) = ("broker's VIP channel", "broker's replication port");
        let ha_port = u16::try_from(keys.ha_listen_port).ok().filter(|port| *port != 0);
        let ha_flag = if keys.enable_dledger_commit_log { "dLegerPeers" } else { HA_PORT_FLAG };
        let complete = |main, below, above| {
            let fast = listen(fast_role, ip, below, flag, backlog)?;
            let ha = listen(ha_role, ha_ip, ha_port.unwrap_or(above), ha_flag, backlog)?;
            Ok(Self { main, fast, ha })
        };
        for _ in 0..FREE_PORT_TRIES {
            let main = listen("broker", ip, port, flag, backlog)?;
            let own = local(&main)?.port();
            let (below, above) = (own.wrapping_sub(2), own.wrapping_add(1));
            if port != 0 {
                return complete(main, below, above);
            }
            if is_unused((ip, below).into())
                && is_unused((ha_ip, above).into())
                && let Ok(sockets) = complete(main, below, above)
            {
                return Ok(sockets);
            }
        }
        complete(listen("broker", ip, 0, flag, backlog)?, 0, 0)
    }

    /// Binds the ports that a broker had. They can stay in use for a moment: a child process that another thread is
    /// starting has copies of all sockets until it executes its program.
    pub(super) async fn bind_again(bound: [SocketAddr; 3], backlog: i32) -> Result<Self, StartError> {
        for _ in 0..REBIND_RETRIES {
            match Self::bind_exactly(bound, backlog) {
                Err(StartError::Bind { source, .. }) if source.kind() == io::ErrorKind::AddrInUse => {
                    tokio::time::sleep(REBIND_PAUSE).await;
                }
                result => return result,
            }
        }
        Self::bind_exactly(bound, backlog)
    }

    fn bind_exactly(bound: [SocketAddr; 3], backlog: i32) -> Result<Self, StartError> {
        let again =
            |role, address: SocketAddr, flag| listen(role, address.ip(), address.port(), flag, backlog);
        Ok(Self {
            main: again("broker", bound[0], "--broker-port")?,
            fast: again("broker's VIP channel", bound[1], "--broker-port")?,
            ha: again("broker's replication port", bound[2], HA_PORT_FLAG)?,
        })
    }
}

/// Returns where a socket listens.
pub(super) fn local(socket: &TcpListener) -> Result<SocketAddr, StartError> {
    socket.local_addr().map_err(StartError::Socket)
}

/// Returns an address that a client on this machine can dial.
pub(super) fn dialable(mut address: SocketAddr) -> String {
    if address.ip().is_unspecified() {
        address.set_ip(if address.is_ipv4() {
            IpAddr::from([127, 0, 0, 1])
        } else {
            IpAddr::from([0u16, 0, 0, 0, 0, 0, 0, 1])
        });
    }
    address.to_string()
}

/// Returns the URL of the console that listens there.
pub(super) fn console_address(socket: &TcpListener, tls: &ServerTls) -> Result<String, StartError> {
    let scheme = if tls.is_enforcing() { "https" } else { "http" };
    Ok(format!("{scheme}://{}", dialable(local(socket)?)))
}

/// Returns a second handle of a socket that listens.
pub(super) fn second(socket: &TcpListener) -> Result<TcpListener, StartError> {
    os::duplicate(socket).map_err(StartError::Socket)
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;

    /// Each seed makes the NameServer try the gRPC port first. Other processes may have some of these ports.
    #[tokio::test]
    async fn a_free_port_is_none_of_the_fixed_ones() {
        let mut settings = Settings::for_test();
        assert!((0..20).any(|seed| {
            settings.grpc_port = Some(fastrand::Rng::with_seed(seed).u16(FREE_PORTS));
            fastrand::seed(seed);
            Sockets::bind(&settings).is_ok()
        }));
    }

    #[tokio::test]
    async fn a_restart_waits_for_ports_that_are_about_to_close() {
        let held = [0; 3].map(|port| listen("test", Ipv4Addr::LOCALHOST.into(), port, "", 1).unwrap());
        let addresses = held.each_ref().map(|socket| local(socket).unwrap());
        assert!(BrokerSockets::bind_again(addresses, 1).await.is_err());
        let close = async {
            drop(held);
            addresses.map(reserve)
        };
        let (sockets, _reserved) = tokio::join!(BrokerSockets::bind_again(addresses, 1), close);
        assert_eq!(local(&sockets.unwrap().main).unwrap(), addresses[0]);
    }
}
