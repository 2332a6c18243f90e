//! What earlier releases offered keeps working. Their data, commands, routes and JSON keys are checked in `tests/releases`.

mod paths_b1e950c;
#[rustfmt::skip]
mod paths_3214365;

use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener, TcpStream};

use rmq_lite::config::{Choices, Role, Settings, WebChanges, defaults};
use rmq_lite::server::{Endpoints, Server};

use crate::cli::Home;

fn port(address: Option<&String>) -> u16 {
    address.unwrap().rsplit_once(':').unwrap().1.parse().unwrap()
}

fn settings(choices: Choices) -> Settings {
    Settings::resolve(Role::Everything, Choices { ephemeral: true, ..choices }).unwrap()
}

/// A loopback address that no other test uses, so that fixed ports are free there.
fn own_address(test: u8) -> Ipv4Addr {
    let [_, _, high, low] = std::process::id().to_be_bytes();
    Ipv4Addr::new(127, 100 + test, high, low | 1)
}

/// Starts and stops a server with fixed ports, as the first release's users did.
fn start_and_stop(address: Ipv4Addr, flags: &str) -> String {
    format!(
        "rmq-lite start --ephemeral --json --until-stdin-closes --bind {address} --namesrv-port 12876 --broker-port 12911 \
         {flags} < /dev/null"
    )
}

fn on_every_address() -> Choices {
    let any = Some(0);
    Choices {
        bind: Some(Ipv4Addr::UNSPECIFIED.into()),
        namesrv_port: any,
        broker_port: any,
        web_port: any,
        ..Choices::default()
    }
}

#[test]
#[cfg_attr(target_os = "macos", ignore = "macOS has only one loopback address")]
fn second_server_gets_a_free_grpc_port() {
    let (home, address) = (Home::new(), own_address(1));
    // If this fails, another program has the port, which serves as well.
    let _first = TcpListener::bind((address, defaults::GRPC_PORT));
    let started = home.shell(&start_and_stop(address, "--web-port 12082")).output().unwrap();
    let log = String::from_utf8(started.stderr).unwrap();
    assert!(started.status.success(), "{log}");
    let endpoints: Endpoints = serde_json::from_slice(&started.stdout).unwrap();
    let free = port(endpoints.grpc.as_ref());
    assert!(
        log.contains(&format!("port 8081 is in use, so 5.x clients must connect to port {free}")),
        "{log}"
    );

    let refused = home.refuses(&start_and_stop(address, "--web-port 12082 --grpc-port 8081"));
    assert!(refused.contains("8081 for the gRPC endpoint"), "{refused}");
}

#[test]
#[cfg_attr(target_os = "macos", ignore = "macOS has only one loopback address")]
fn console_may_have_the_default_grpc_port() {
    let (home, address) = (Home::new(), own_address(2));
    let endpoints: Endpoints =
        serde_json::from_str(&home.says(&start_and_stop(address, "--web-port 8081"))).unwrap();
    assert_eq!(port(endpoints.web.as_ref()), defaults::GRPC_PORT);
    assert_ne!(port(endpoints.grpc.as_ref()), defaults::GRPC_PORT);

    let refused = home.refuses(&start_and_stop(address, "--web-port 8081 --grpc-port 8081"));
    assert!(refused.contains("both need port 8081"), "{refused}");
}

#[test]
fn console_without_token_is_read_only_for_other_machines() {
    let open = settings(on_every_address());
    assert_eq!(open.web_changes, WebChanges::Refused);
    assert!(open.warnings.iter().any(|warning| warning.contains("read-only for other machines")));
    let asked = settings(Choices { web_changes: WebChanges::Refused, ..on_every_address() });
    assert_eq!(asked.warnings, Vec::<String>::new());
}

/// A socket on every address accepts connections to 127.0.0.2; one on 127.0.0.1 does not.
#[tokio::test]
#[cfg_attr(target_os = "macos", ignore = "macOS has only one loopback address")]
async fn raft_peer_ports_stay_on_loopback() {
    let server = Server::start(settings(Choices { raft: Some(3), ..on_every_address() })).await.unwrap();
    let accepts =
        |host: u8, port| TcpStream::connect(SocketAddr::new(IpAddr::from([127, 0, 0, host]), port)).is_ok();
    assert_eq!(server.endpoints().members.len(), 3);
    for member in &server.endpoints().members {
        let broker = port(Some(member));
        assert_eq!([accepts(2, broker), accepts(1, broker + 1), accepts(2, broker + 1)], [true, true, false]);
    }
    server.stop().await;
}
