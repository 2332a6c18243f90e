//! TLS for `mqproxy` in cluster mode.
//!
//! Without TLS settings, a client's TLS passes through to the broker. With them it ends here, and the connection to the broker is
//! encrypted if the client's is, or if the proxy's other calls are.

use std::net::SocketAddr;
use std::sync::Arc;

use rmq_lite_tls::settings::Sources;
use rmq_lite_tls::{Mode, Protocol, ServerTls, Settings};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;

use crate::cli::args::BrokerArgs;
use crate::cli::security_flags;
use crate::config::{self, proxy_file};
use crate::lifecycle::Lifecycle;
use crate::proxy::opening::{Begun, OPENING_LIMIT, first_bytes};
use crate::remoting::tls::{HANDSHAKE, TLS_REQUIRED, go_away};

/// The default of `--name`, which selects the directory of the proxy's CA.
const NAME: &str = "mqproxy";

/// A connection with or without TLS.
pub(super) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

/// Loads the certificates and watches them; `None` if there are no TLS settings.
pub(super) fn start(args: &BrokerArgs, life: &Lifecycle) -> anyhow::Result<Option<Arc<ServerTls>>> {
    let last = |pairs: &[(String, String)], name: &str| {
        pairs.iter().rfind(|(known, _)| known == name).map(|(_, value)| value.clone())
    };
    let proxy_keys = args.proxy_config.as_deref().map(proxy_file::tls_keys).transpose()?;
    let settings = Settings::resolve_for_proxy(&Sources {
        variable: &|name| last(security_flags::variables(), name).or_else(|| std::env::var(name).ok()),
        key: &|key| last(&args.set, key),
        proxy_key: &|key| proxy_keys.as_ref()?.get(key).cloned(),
        has_both_roles: false,
    })?;
    for warning in &settings.warnings {
        eprintln!("rmq-lite: {warning}");
    }
    if settings.mode == Mode::Permissive && !settings.is_configured() && !settings.encrypts_outgoing {
        return Ok(None);
    }
    let mut hosts =
        Vec::from_iter(args.bind.filter(|bind| !bind.is_unspecified()).map(|bind| bind.to_string()));
    hosts.extend(args.advertise.as_ref().map(|advertise| advertise.host.clone()));
    let data_dir = config::data_dir(args.name.as_deref().or(Some(NAME)), None)?;
    let tls = Arc::new(ServerTls::new(settings, &data_dir, hosts)?);
    tls.start()?;
    if tls.settings().has_files() {
        life.spawn_until_cancelled("reload TLS files", tls.clone().watch());
    }
    Ok(Some(tls))
}

/// A client's connection.
pub(super) struct Accepted {
    pub(super) stream: Box<dyn Stream>,
    /// The address in a load balancer's header, or else the client's.
    pub(super) claimed: SocketAddr,
    /// Whether the proxy has ended its TLS.
    pub(super) is_encrypted: bool,
}

/// Ends a client's TLS. Returns `None` if the client is rejected or gone.
pub(super) async fn accept(
    tls: &ServerTls,
    mut stream: TcpStream,
    mut remote: SocketAddr,
) -> Option<Accepted> {
    let first = first_bytes(&mut stream, &mut remote, &|_| false);
    let first = tokio::time::timeout(OPENING_LIMIT, first).await.ok()?.ok()?;
    if *first.first()? == HANDSHAKE {
        let handshake =
            TlsAcceptor::from(tls.config(Protocol::Http2, remote).ok()?).accept(Begun { first, stream });
        return match tokio::time::timeout(OPENING_LIMIT, handshake).await.ok()? {
            Ok(stream) => Some(Accepted { stream: Box::new(stream), claimed: remote, is_encrypted: true }),
            Err(cause) => {
                tls.log_failure(&cause, remote);
                None
            }
        };
    }
    if tls.is_enforcing() {
        tls.log_plaintext(Protocol::Http2, remote);
        // The connection is closed whether or not the client gets this.
        let _ = stream.write_all(&go_away(TLS_REQUIRED)).await;
        return None;
    }
    Some(Accepted { stream: Box::new(Begun { first, stream }), claimed: remote, is_encrypted: false })
}
