//! Identifies a port that was mistaken for a NameServer or a console, so that the error can say which port it is.

use std::time::Duration;

use anyhow::{anyhow, bail};
use rmq_lite_client::access::Access;
use rmq_lite_client::{Cluster, http};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::address;
use super::discover::Console;
use crate::config::defaults;
use crate::server::Endpoints;
use crate::wire::code::{request, response};
use crate::wire::command::Request;
use crate::wire::fields::NoHeader;

/// Time for all requests to one address.
const TIMEOUT: Duration = Duration::from_secs(2);
/// What a client of HTTP/2 sends first: the preface and empty settings.
const HTTP2_PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
/// The type of the frame that a server of HTTP/2 sends first.
const SETTINGS_FRAME: u8 = 4;

/// The ports of a server.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Port {
    NameServer,
    Broker,
    Replication,
    Grpc,
    Console,
}

impl Port {
    fn name(self) -> &'static str {
        match self {
            Self::NameServer => "NameServer",
            Self::Broker => "broker",
            Self::Replication => "replication",
            Self::Grpc => "gRPC",
            Self::Console => "console",
        }
    }

    /// Returns the port of a server on this machine that has this address.
    pub(super) fn of(written: &str, server: &Endpoints) -> Option<Self> {
        let ports = [
            (Self::NameServer, &server.namesrv),
            (Self::Broker, &server.broker),
            (Self::Broker, &server.broker_fast),
            (Self::Broker, &server.slave),
            (Self::Replication, &server.broker_ha),
            (Self::Grpc, &server.grpc),
            (Self::Console, &server.web),
        ];
        let listed = ports.into_iter().filter_map(|(port, listed)| Some((port, listed.as_ref()?)));
        let members = server.members.iter().map(|member| (Self::Broker, member));
        listed.chain(members).find(|(_, listed)| address::is_same(written, listed)).map(|(port, _)| port)
    }
}

/// Fails if `written` is a port of this server other than the `wanted` one, which is the NameServer's or the console's.
pub(super) fn check_local(written: &str, wanted: Port, server: &Endpoints) -> anyhow::Result<()> {
    let right = if wanted == Port::Console { &server.web } else { &server.namesrv };
    match Port::of(written, server) {
        Some(found) if found != wanted => bail!(mistake(written, found, wanted, right.as_deref())),
        _ => Ok(()),
    }
}

fn mistake(written: &str, found: Port, wanted: Port, right: Option<&str>) -> String {
    let (flag, default) =
        if wanted == Port::Console { ("--web", defaults::WEB_PORT) } else { ("-n", address::NAMESRV_PORT) };
    let (found, wanted) = (found.name(), wanted.name());
    let remedy = match right {
        Some(right) => format!("`{flag} {}`", crate::escape::shell_word(right)),
        None => format!("{flag} with the {wanted} port, {default} by default"),
    };
    format!("{written} is the {found} port, not the {wanted} port; use {remedy}")
}

/// What is at the addresses of NameServers.
pub(super) enum Diagnosis {
    /// A NameServer responds, or nothing more is known.
    Unremarkable,
    /// No address accepts connections.
    NotListening,
    /// The error says which port it is.
    WrongPort(anyhow::Error),
}

/// Sends requests to the addresses in a list of NameServers to find out what listens there.
pub(super) async fn diagnose(name_servers: &str) -> Diagnosis {
    let mut diagnosis = Diagnosis::NotListening;
    for address in address::split(name_servers) {
        match tokio::time::timeout(TIMEOUT, diagnose_one(address)).await {
            Ok(Diagnosis::NotListening) => {}
            Ok(wrong @ Diagnosis::WrongPort(_)) => diagnosis = wrong,
            Ok(Diagnosis::Unremarkable) | Err(_) => return Diagnosis::Unremarkable,
        }
    }
    diagnosis
}

async fn diagnose_one(address: &str) -> Diagnosis {
    let wrong = |found, right: Option<String>| {
        Diagnosis::WrongPort(anyhow!(mistake(address, found, Port::NameServer, right.as_deref())))
    };
    if crate::dial::connect(address).await.is_err() {
        return Diagnosis::NotListening;
    }
    let cluster = Cluster::behind(address);
    let code = async |code| cluster.call(address, Request::new(code, &NoHeader)).await.ok().map(|it| it.code);
    if let Some(first) = code(request::GET_BROKER_CLUSTER_INFO).await {
        let is_broker = first == response::REQUEST_CODE_NOT_SUPPORTED
            && code(request::GET_BROKER_RUNTIME_INFO).await == Some(response::SUCCESS);
        return if is_broker { wrong(Port::Broker, None) } else { Diagnosis::Unremarkable };
    }
    // The handshake may have failed, and a NameServer responds to plaintext HTTP/2 too.
    if Access::to(address).ok().is_none_or(|access| access.tls.is_some()) {
        return Diagnosis::Unremarkable;
    }
    let web = format!("http://{address}");
    match Console::probe(&web).await {
        Ok(console) => return wrong(Port::Console, console.name_servers(&web)),
        Err(http::Error::Rejected { code, .. }) if !code.is_empty() => return wrong(Port::Console, None),
        Err(_) => {}
    }
    if speaks_http2(address).await.unwrap_or(false) {
        wrong(Port::Grpc, None)
    } else {
        Diagnosis::Unremarkable
    }
}

async fn speaks_http2(address: &str) -> std::io::Result<bool> {
    let mut stream = crate::dial::connect(address).await?;
    stream.write_all(HTTP2_PREFACE).await?;
    let mut frame_header = [0; 9];
    stream.read_exact(&mut frame_header).await?;
    Ok(frame_header[3] == SETTINGS_FRAME)
}
