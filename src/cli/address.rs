//! Addresses as users write them: adds the default ports, and compares addresses without resolving host names.

use std::net::{IpAddr, Ipv6Addr, SocketAddr};

use crate::config::defaults;

/// The port at which clients expect a NameServer.
pub(super) const NAMESRV_PORT: u16 = 9876;

/// Adds the default port to each NameServer in a list separated by `;`. A port alone means this machine.
pub(super) fn name_servers(list: &str) -> String {
    let complete = |address: &str| match address.trim_start_matches(':').parse::<u16>() {
        Ok(port) if address.parse::<Ipv6Addr>().is_err() => format!("127.0.0.1:{port}"),
        _ => with_port(address, NAMESRV_PORT),
    };
    split(list).map(complete).collect::<Vec<_>>().join(";")
}

/// Returns the addresses in a list separated by `;`.
pub(super) fn split(list: &str) -> impl Iterator<Item = &str> {
    list.split(';').map(str::trim).filter(|address| !address.is_empty())
}

/// Returns `http://HOST:PORT` or `https://HOST:PORT` for a console's address, or for the URL of one of its pages.
pub(super) fn web_url(text: &str) -> anyhow::Result<String> {
    let (scheme, rest) = text.trim().split_once("://").unwrap_or(("http", text.trim()));
    anyhow::ensure!(
        matches!(scheme, "http" | "https"),
        "the URL \"{text}\" is not supported; use http://HOST:PORT or https://HOST:PORT"
    );
    let authority = rest.split(['/', '#', '?']).next().unwrap_or_default();
    Ok(format!("{scheme}://{}", with_port(authority, defaults::WEB_PORT)))
}

fn with_port(address: &str, port: u16) -> String {
    if address.parse::<Ipv6Addr>().is_ok() {
        format!("[{address}]:{port}")
    } else if address.contains(':') && !address.ends_with(']') {
        address.to_owned()
    } else {
        format!("{address}:{port}")
    }
}

/// Splits `HOST:PORT` or a URL without a path.
pub(super) fn host_and_port(address: &str) -> (&str, &str) {
    let address =
        address.strip_prefix("http://").or_else(|| address.strip_prefix("https://")).unwrap_or(address);
    address.rsplit_once(':').unwrap_or((address, ""))
}

/// Says whether an address that a user wrote is one that a server on this machine lists.
pub(super) fn is_same(written: &str, listed: &str) -> bool {
    let ((host, port), (listed_host, listed_port)) = (host_and_port(written), host_and_port(listed));
    let is_localhost = |address: SocketAddr| {
        [IpAddr::from([127, 0, 0, 1]), Ipv6Addr::LOCALHOST.into()].contains(&address.ip())
    };
    let lists_localhost = format!("{listed_host}:{listed_port}").parse().is_ok_and(is_localhost);
    port == listed_port && (host == listed_host || lists_localhost && host.eq_ignore_ascii_case("localhost"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_ports_are_added() {
        assert_eq!(
            name_servers("localhost; ns1:1;::1;[::1];[::1]:2;19876;"),
            "localhost:9876;ns1:1;[::1]:9876;[::1]:9876;[::1]:2;127.0.0.1:19876"
        );
        assert_eq!(web_url("localhost").unwrap(), "http://localhost:8082");
        assert_eq!(web_url("http://host:1/#/topics").unwrap(), "http://host:1");
        assert_eq!(web_url("https://host").unwrap(), "https://host:8082");
        assert!(web_url("ftp://host").is_err());
    }
}
