//! TLS for `mqproxy` in cluster mode.
//!
//! A client's TLS ends here, so that its calls can go to different masters. The connection to a broker is encrypted if the client's
//! is, or if the proxy's other calls are. Without TLS settings the proxy has a temporary certificate, and trusts any broker's.

use std::net::SocketAddr;
use std::sync::Arc;

use rmq_lite_mqproxy::Stream;
use rmq_lite_tls::settings::Sources;
use rmq_lite_tls::{ClientSettings, ClientTls, Mode, Protocol, ServerTls, Settings};
use tokio_rustls::TlsAcceptor;

use crate::cli::args::BrokerArgs;
use crate::cli::security_flags;
use crate::config::{self, proxy_file};
use crate::lifecycle::Lifecycle;
use crate::proxy::opening::{Begun, OPENING_LIMIT};

/// The default of `--name`, which selects the directory of the proxy's CA.
const NAME: &str = "mqproxy";

pub(super) struct ProxyTls {
    server: Arc<ServerTls>,
    is_configured: bool,
}

impl ProxyTls {
    pub(super) fn start(args: &BrokerArgs, life: &Lifecycle) -> anyhow::Result<Self> {
        let configured = load(args, life)?;
        Ok(Self { is_configured: configured.is_some(), server: configured.unwrap_or_default() })
    }

    /// Returns the TLS state if there are TLS settings.
    pub(super) fn configured(&self) -> Option<Arc<ServerTls>> {
        self.is_configured.then(|| self.server.clone())
    }

    /// Ends a client's TLS. Remoting clients offer no application protocol, so the configuration for HTTP/2 serves them too.
    pub(super) async fn accept(&self, stream: Begun, client: SocketAddr) -> anyhow::Result<Box<dyn Stream>> {
        let handshake = TlsAcceptor::from(self.server.config(Protocol::Http2, client)?).accept(stream);
        let stream = tokio::time::timeout(OPENING_LIMIT, handshake).await?.inspect_err(|cause| {
            self.server.log_failure(cause, client);
        })?;
        Ok(Box::new(stream))
    }

    /// Says whether TLS is enforced, and if so logs that a client lacks it.
    pub(super) fn rejects_plaintext(&self, protocol: Protocol, client: SocketAddr) -> bool {
        if self.server.is_enforcing() {
            self.server.log_plaintext(protocol, client);
        }
        self.server.is_enforcing()
    }

    /// Returns the TLS of the connections that are opened for a client; `None` for plaintext.
    pub(super) fn to_brokers(&self, is_encrypted: bool) -> anyhow::Result<Option<ClientTls>> {
        if self.is_configured {
            return Ok(self.server.relay_client(is_encrypted));
        }
        Ok(is_encrypted.then(|| ClientTls::new(&ClientSettings::default())).transpose()?)
    }
}

/// Loads the certificates and watches them; `None` if there are no TLS settings.
fn load(args: &BrokerArgs, life: &Lifecycle) -> anyhow::Result<Option<Arc<ServerTls>>> {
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
