//! The network of the container that this process runs in, which tells port-mapped clients from neighbours.
//!
//! Only Linux has such containers. The routing tables are read once; nothing is sent.

use std::fs;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::Path;

/// Files that Docker and Podman create in every container.
const MARKER_FILES: [&str; 2] = ["/.dockerenv", "/run/.containerenv"];

/// The routes of a container that has a private network.
#[derive(Clone, Debug, Default)]
pub struct ContainerNetwork {
    /// Subnets that the container is attached to.
    subnets: Vec<Subnet>,
    gateways: Vec<IpAddr>,
}

#[derive(Clone, Copy, Debug)]
struct Subnet {
    address: IpAddr,
    prefix_bits: u32,
}

impl ContainerNetwork {
    /// Returns the network of this process's container; `None` outside a container, and in one without port maps.
    pub fn detect() -> Option<Self> {
        let is_set = |name: &str| std::env::var_os(name).is_some_and(|value| !value.is_empty());
        let is_container = cfg!(target_os = "linux")
            && (is_set("container") || MARKER_FILES.iter().any(|file| Path::new(file).exists()));
        // Kubernetes routes between pods, whatever their subnets.
        if !is_container || is_set("KUBERNETES_SERVICE_HOST") || has_network_card() {
            return None;
        }
        let table = |path: &str| fs::read_to_string(path).unwrap_or_default();
        Some(Self::from_tables(&table("/proc/net/route"), &table("/proc/net/ipv6_route")))
    }

    /// Reads the kernel's routing tables, and skips lines that are not routes.
    pub fn from_tables(ipv4: &str, ipv6: &str) -> Self {
        let mut network = Self::default();
        for (subnet, gateway) in
            ipv4.lines().filter_map(ipv4_route).chain(ipv6.lines().filter_map(ipv6_route))
        {
            if !gateway.is_unspecified() {
                network.gateways.push(gateway);
            } else if subnet.prefix_bits > 0 {
                network.subnets.push(subnet);
            }
        }
        network
    }

    /// Says whether a connection from `remote` to the container's address `local` came through a port map.
    ///
    /// Docker Engine shows such a client as the gateway. Docker Desktop shows it as 192.168.65.1 or a public address.
    pub fn is_port_mapped(&self, remote: IpAddr, local: IpAddr) -> bool {
        let (remote, local) = (remote.to_canonical(), local.to_canonical());
        let is_attached = |address| self.subnets.iter().any(|subnet| subnet.contains(address));
        // If `local` is in no known subnet, its network was connected after the start, and `remote` is a neighbour there.
        !remote.is_loopback()
            && (self.gateways.contains(&remote) || (is_attached(local) && !is_attached(remote)))
    }
}

impl Subnet {
    fn contains(self, address: IpAddr) -> bool {
        let equal_bits = match (self.address, address) {
            (IpAddr::V4(own), IpAddr::V4(other)) => (own.to_bits() ^ other.to_bits()).leading_zeros(),
            (IpAddr::V6(own), IpAddr::V6(other)) => (own.to_bits() ^ other.to_bits()).leading_zeros(),
            _ => return false,
        };
        equal_bits >= self.prefix_bits
    }
}

/// Says whether an interface is backed by a device, as under `--network host`. A private network has only virtual ones.
fn has_network_card() -> bool {
    let interfaces = fs::read_dir("/sys/class/net").into_iter().flatten().flatten();
    interfaces.map(|interface| interface.path().join("device")).any(|device| device.exists())
}

/// Returns the destination and the gateway of a line of `route`, whose addresses are little-endian hexadecimal.
fn ipv4_route(line: &str) -> Option<(Subnet, IpAddr)> {
    let number = |column| u32::from_str_radix(line.split_whitespace().nth(column)?, 16).ok();
    let address = |column| Some(IpAddr::from(Ipv4Addr::from_bits(number(column)?.swap_bytes())));
    Some((Subnet { address: address(1)?, prefix_bits: number(7)?.count_ones() }, address(2)?))
}

/// Returns the destination and the gateway of a line of `ipv6_route`.
fn ipv6_route(line: &str) -> Option<(Subnet, IpAddr)> {
    let number = |column| u128::from_str_radix(line.split_whitespace().nth(column)?, 16).ok();
    let address = |column| Some(IpAddr::from(Ipv6Addr::from_bits(number(column)?)));
    Some((Subnet { address: address(0)?, prefix_bits: number(1)?.try_into().ok()? }, address(4)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A container on 172.17.0.0/16 and 10.5.0.0/24.
    const IPV4: &str = "\
Iface Destination Gateway  Flags RefCnt Use Metric Mask     MTU Window IRTT
eth0  00000000    010011AC 0003  0      0   0      00000000 0   0      0
eth0  000011AC    00000000 0001  0      0   0      0000FFFF 0   0      0
eth1  0000050A    00000000 0001  0      0   0      00FFFFFF 0   0      0
";
    /// The same container on fd00:1::/64. The last line is the kernel's route for unreachable addresses.
    const IPV6: &str = "\
fd000001000000000000000000000000 40 00000000000000000000000000000000 00 00000000000000000000000000000000 00000100 00000001 00000000 00000001 eth0
00000000000000000000000000000000 00 00000000000000000000000000000000 00 fd000001000000000000000000000001 00000400 00000001 00000000 00000003 eth0
00000000000000000000000000000000 00 00000000000000000000000000000000 00 00000000000000000000000000000000 ffffffff 00000001 00000000 00200200 lo
";

    #[test]
    fn gateways_and_sources_outside_the_subnets_are_port_mapped() {
        let network = ContainerNetwork::from_tables(IPV4, IPV6);
        for (remote, local, is_mapped) in [
            ("172.17.0.1", "172.17.0.2", true),
            ("192.168.65.1", "172.17.0.2", true),
            ("::ffff:203.0.113.7", "::ffff:172.17.0.2", true),
            ("172.16.255.255", "172.17.0.2", true),
            ("10.5.1.0", "10.5.0.2", true),
            ("fd00:1::1", "fd00:1::2", true),
            ("fd00:2::3", "fd00:1::2", true),
            ("172.17.255.254", "172.17.0.2", false),
            ("::ffff:10.5.0.3", "::ffff:10.5.0.2", false),
            ("172.17.0.2", "172.17.0.2", false),
            ("127.0.0.1", "172.17.0.2", false),
            ("::1", "::1", false),
            ("fd00:1::3", "fd00:1::2", false),
            // A network that was connected after the start.
            ("172.20.0.3", "172.20.0.2", false),
        ] {
            let found = network.is_port_mapped(remote.parse().unwrap(), local.parse().unwrap());
            assert_eq!(found, is_mapped, "{remote} to {local}");
        }
    }

    #[test]
    fn nothing_is_port_mapped_without_readable_routes() {
        let network = ContainerNetwork::from_tables("Iface\neth0 zz\n", "\n00 ffffffffff\n");
        assert!(!network.is_port_mapped([192, 168, 65, 1].into(), [172, 17, 0, 2].into()));
    }
}
