//! [`ServerTls`]: the certificate and the TLS configuration that all ports of a server share.
//!
//! A session keeps the configuration that it began with, so a reload affects only new connections. Without TLS settings,
//! nothing is generated or written until the first client starts a handshake.

use std::collections::HashSet;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use arc_swap::ArcSwapOption;
use parking_lot::Mutex;
use rmq_lite_system::lifecycle::{blocking, spawn_blocking};
use rmq_lite_system::os;
use rustls::ServerConfig;
use rustls::client::verify_server_name;
use rustls::pki_types::{ServerName, UnixTime};
use rustls::server::{NoServerSessionStorage, ParsedCertificate};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsAcceptor;

use crate::authority::{self, Authority, RENEW_AFTER};
use crate::certificate::Fields;
use crate::client::{ClientTls, Protocol};
use crate::error::Error;
use crate::failure::{self, HANDSHAKE_LIMIT};
use crate::pem::{self, Certificates, PairFiles};
use crate::settings::{ClientAuth, Mode, Settings};
use crate::trust::{Trust, Verifier};
use crate::watched::Watched;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Distinct warnings about clients that are logged; further ones have the level `debug`.
const WARNINGS_MAX: usize = 256;

/// An encrypted link between two Raft peers.
pub type PeerStream<S> = tokio_rustls::TlsStream<S>;

/// The TLS state of a server. The default is permissive, with a CA that lasts as long as the process.
#[derive(Default)]
pub struct ServerTls {
    settings: Settings,
    data_dir: Option<PathBuf>,
    /// The names and addresses that the server is known to have.
    hosts: Vec<String>,
    sources: Mutex<Sources>,
    active: ArcSwapOption<Active>,
    warned: Mutex<HashSet<(&'static str, Option<IpAddr>)>>,
}

/// What [`Active`] is built from.
#[derive(Default)]
struct Sources {
    pair: Option<Watched<Arc<CertifiedKey>>>,
    client_ca: Option<Watched<Certificates>>,
    outgoing_pair: Option<Watched<Arc<CertifiedKey>>>,
    outgoing_ca: Option<Watched<Certificates>>,
    authority: Option<Authority>,
    has_logged_expiry: bool,
}

/// What new connections use.
struct Active {
    /// By [`Protocol`].
    configs: [Arc<ServerConfig>; 3],
    pair: Arc<CertifiedKey>,
    outgoing: ClientTls,
    peers: Arc<Trust>,
    renew_at_secs: u64,
}

impl ServerTls {
    /// Loads the files that the settings name; writes nothing. A generated certificate also names `hosts`.
    pub fn new(settings: Settings, data_dir: &Path, hosts: Vec<String>) -> Result<Self, Error> {
        let pair = |files: Option<PairFiles>| {
            files.map(|files| Watched::new(files.paths(), Box::new(move || files.load()))).transpose()
        };
        let authorities = |path: Option<PathBuf>| {
            path.map(|path| Watched::new(vec![path.clone()], Box::new(move || pem::load_authorities(&path))))
                .transpose()
        };
        let sources = Sources {
            pair: settings.pair.clone().map(served_pair).transpose()?,
            client_ca: authorities(settings.client_ca.clone())?,
            outgoing_pair: pair(settings.outgoing_pair.clone())?,
            outgoing_ca: authorities(settings.outgoing_ca.clone())?,
            ..Sources::default()
        };
        let (data_dir, sources) = (Some(data_dir.to_owned()), Mutex::new(sources));
        Ok(Self { settings, data_dir, hosts, sources, ..Self::default() })
    }

    /// Creates the CA if the settings call for it, and records for `rmq-lite tls ca` which certificate is served. Call it
    /// once the data directory belongs to this server.
    pub fn start(&self) -> Result<(), Error> {
        let Some(data_dir) = &self.data_dir else { return Ok(()) };
        let certificate = self.settings.pair.as_ref().map(|pair| &*pair.certificate);
        if let Err(cause) = authority::note_configured(data_dir, certificate) {
            let directory = data_dir.join(authority::DIRECTORY);
            tracing::warn!(target: "rmq_lite::tls", "cannot write to {}: {cause}; `rmq-lite tls ca` may print a CA that is not in use", directory.display());
        }
        if self.settings.is_configured() && self.needs_authority() {
            self.sources.lock().authority = Some(Authority::open_or_create(data_dir)?);
            self.active.store(None);
        }
        Ok(())
    }

    /// Returns the settings.
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// Says whether plaintext is rejected.
    pub fn is_enforcing(&self) -> bool {
        self.settings.mode == Mode::Enforcing
    }

    /// Returns the file with which clients can verify the server, if [`Self::start`] has written one.
    pub fn ca_path(&self) -> Option<PathBuf> {
        let has_one = self.settings.is_configured() && self.settings.pair.is_none();
        self.data_dir.as_deref().filter(|_| has_one).map(authority::certificate_path)
    }

    /// Returns the configuration for a client's handshake. Fails if TLS is disabled.
    pub fn config(&self, protocol: Protocol, client: SocketAddr) -> io::Result<Arc<ServerConfig>> {
        if self.settings.mode == Mode::Disabled {
            let text = "rejected a TLS connection, because TLS is disabled; connect without TLS, or use `--tls permissive`";
            self.warn_once(text, None, client);
            return Err(io::ErrorKind::ConnectionRefused.into());
        }
        Ok(self.active().configs[protocol as usize].clone())
    }

    /// Says whether the served certificate is valid for a host name.
    pub fn names_host(&self, host: &str) -> bool {
        let active = self.active();
        let (certificate, host) =
            (ParsedCertificate::try_from(&active.pair.cert[0]), ServerName::try_from(host));
        matches!((certificate, host), (Ok(certificate), Ok(host)) if verify_server_name(&certificate, &host).is_ok())
    }

    /// Returns the TLS of the server's own remoting calls; `None` if they are plaintext.
    pub fn client(&self) -> Option<ClientTls> {
        self.settings.encrypts_outgoing.then(|| self.active().outgoing.clone())
    }

    /// Returns the TLS with which a proxy relays a client's connection to a broker; `None` for plaintext.
    pub fn relay_client(&self, is_encrypted: bool) -> Option<ClientTls> {
        let encrypts = self.settings.encrypts_outgoing || is_encrypted && self.settings.encrypts_relayed;
        encrypts.then(|| self.active().outgoing.clone())
    }

    /// Encrypts a link to a Raft peer. With `verifies`, the peer must have this server's certificate, or a server
    /// certificate from a CA that this server trusts.
    pub async fn connect_peer<S>(&self, stream: S, verifies: bool) -> io::Result<PeerStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let active = self.active();
        let client = ClientTls {
            trust: verifies.then(|| active.peers.clone()),
            identity: Some(active.pair.clone()),
            checks_host: false,
        };
        let unchecked_host = ServerName::from(IpAddr::from(Ipv4Addr::UNSPECIFIED));
        let handshake = client.connector(Protocol::Remoting).connect(unchecked_host, stream);
        let connected =
            tokio::time::timeout(HANDSHAKE_LIMIT, handshake).await.map_err(|_| failure::timed_out())?;
        connected.map(PeerStream::Client).map_err(failure::of_peer)
    }

    /// The other end of [`Self::connect_peer`].
    pub async fn accept_peer<S>(&self, stream: S, verifies: bool) -> io::Result<PeerStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let active = self.active();
        let verifier =
            Verifier { clients_are_servers: true, ..Verifier::new(verifies.then(|| active.peers.clone())) };
        let config = self.server_config(&active.pair, Some(verifier));
        let handshake = TlsAcceptor::from(Arc::new(config)).accept(stream);
        let accepted =
            tokio::time::timeout(HANDSHAKE_LIMIT, handshake).await.map_err(|_| failure::timed_out())?;
        accepted.map(PeerStream::Server).map_err(failure::of_peer)
    }

    /// Reloads changed files until the future is dropped.
    pub async fn watch(self: Arc<Self>) {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let tls = self.clone();
            let _ = spawn_blocking(move || tls.reload()).await;
        }
    }

    /// Polls the files once. A change is loaded by the second poll that sees it.
    pub fn reload(&self) {
        let sources = &mut *self.sources.lock();
        let mut has_changed = false;
        for pair in [&mut sources.pair, &mut sources.outgoing_pair].into_iter().flatten() {
            has_changed |= pair.poll();
        }
        for authorities in [&mut sources.client_ca, &mut sources.outgoing_ca].into_iter().flatten() {
            has_changed |= authorities.poll();
        }
        if has_changed {
            self.activate(sources);
        }
        let problem = sources.pair.as_ref().and_then(|pair| pem::check_validity(&pair.value.cert[0]).err());
        if let Some(problem) = problem.as_ref().filter(|_| !sources.has_logged_expiry) {
            tracing::warn!(target: "rmq_lite::tls", "clients that verify the server's TLS certificate now reject it: {problem}");
        }
        sources.has_logged_expiry = problem.is_some();
    }

    /// Logs a rejected plaintext connection, once for each protocol.
    pub fn log_plaintext(&self, protocol: Protocol, client: SocketAddr) {
        let text = match protocol {
            Protocol::Remoting => {
                "rejected a plaintext remoting request, because TLS is enforced; turn on TLS in the client (Java and \
                 mqadmin: `-Dtls.enable=true`; rmq-lite's commands: `--tls`)"
            }
            Protocol::Http1 => "rejected a plaintext HTTP request, because TLS is enforced; use https://",
            Protocol::Http2 => {
                "rejected a plaintext gRPC connection, because TLS is enforced; turn on TLS in the client (Java: \
                 `enableSsl(true)`)"
            }
        };
        self.warn_once(text, None, client);
    }

    /// Logs why a client's TLS session failed, once for each reason and client address. Says whether TLS caused the error.
    pub fn log_failure(&self, error: &io::Error, client: SocketAddr) -> bool {
        let Some(cause) = failure::tls_error(error) else { return false };
        let text = failure::of_client(cause);
        if self.is_first(text, Some(client.ip())) {
            tracing::warn!(target: "rmq_lite::tls", peer = %client, %cause, "closed a TLS connection: {text}");
        } else {
            tracing::debug!(target: "rmq_lite::tls", peer = %client, %cause, "closed a TLS connection: {text}");
        }
        true
    }

    fn warn_once(&self, text: &'static str, address: Option<IpAddr>, client: SocketAddr) {
        if self.is_first(text, address) {
            tracing::warn!(target: "rmq_lite::tls", peer = %client, "{text}");
        } else {
            tracing::debug!(target: "rmq_lite::tls", peer = %client, "{text}");
        }
    }

    /// Beyond the limit, each text is still logged once.
    fn is_first(&self, text: &'static str, address: Option<IpAddr>) -> bool {
        let mut warned = self.warned.lock();
        if warned.contains(&(text, address)) {
            return false;
        }
        let address = address.filter(|_| warned.len() < WARNINGS_MAX);
        warned.insert((text, address))
    }

    /// The CA signs the server's certificate, or those of commands on this machine.
    fn needs_authority(&self) -> bool {
        self.settings.pair.is_none() || self.settings.client_auth != ClientAuth::None
    }

    fn active(&self) -> Arc<Active> {
        let current =
            || self.active.load_full().filter(|active| UnixTime::now().as_secs() < active.renew_at_secs);
        current().unwrap_or_else(|| {
            blocking(|| {
                let sources = &mut *self.sources.lock();
                current().unwrap_or_else(|| self.activate(sources))
            })
        })
    }

    fn activate(&self, sources: &mut Sources) -> Arc<Active> {
        let pair = match &sources.pair {
            Some(pair) => pair.value.clone(),
            None => sources
                .authority
                .get_or_insert_with(|| self.late_authority())
                .issue("localhost", &self.all_hosts()),
        };
        let identity = sources.outgoing_pair.as_ref().map_or(&pair, |pair| &pair.value).clone();
        let trust = |file: Option<&Watched<Certificates>>| {
            let mut authorities = file.map_or_default(|file| file.value.clone());
            authorities.extend(sources.authority.as_ref().map(|authority| authority.certificate.clone()));
            Trust::new(authorities, vec![pair.cert[0].clone(), identity.cert[0].clone()])
        };
        let clients = (self.settings.client_auth != ClientAuth::None).then(|| Verifier {
            is_optional: self.settings.client_auth == ClientAuth::Optional,
            ..Verifier::new(sources.client_ca.is_some().then(|| trust(sources.client_ca.as_ref())))
        });
        let config = self.server_config(&pair, clients);
        let active = Arc::new(Active {
            configs: Protocol::ALL.map(|protocol| {
                let mut config = config.clone();
                config.alpn_protocols = protocol.alpn();
                Arc::new(config)
            }),
            outgoing: ClientTls {
                trust: sources.outgoing_ca.is_some().then(|| trust(sources.outgoing_ca.as_ref())),
                identity: Some(identity.clone()),
                checks_host: false,
            },
            // A client's certificate without an extended key usage passes as a server's, so prefer the CA for servers.
            peers: trust(sources.outgoing_ca.as_ref().or(sources.client_ca.as_ref())),
            pair: pair.clone(),
            renew_at_secs: UnixTime::now().as_secs() + RENEW_AFTER.as_secs(),
        });
        self.active.store(Some(active.clone()));
        active
    }

    /// Opens the CA for a server without TLS settings. Clients that verify nothing must work even if that fails.
    fn late_authority(&self) -> Authority {
        match self.data_dir.as_deref().map(Authority::open_or_create) {
            Some(Ok(authority)) => authority,
            Some(Err(error)) => {
                tracing::warn!(target: "rmq_lite::tls", "using a temporary CA, which clients cannot verify: {error}");
                Authority::generate()
            }
            None => Authority::generate(),
        }
    }

    fn all_hosts(&self) -> Vec<String> {
        let usual = ["localhost", "127.0.0.1", "::1", &os::host_name()].map(str::to_owned);
        let mut hosts = Vec::new();
        for host in usual.iter().chain(&self.hosts).chain(&self.settings.alternative_names) {
            let host = host.trim_matches(['[', ']']).to_ascii_lowercase();
            if Settings::is_host(&host) && !hosts.contains(&host) {
                hosts.push(host);
            }
        }
        hosts
    }

    fn server_config(&self, pair: &Arc<CertifiedKey>, clients: Option<Verifier>) -> ServerConfig {
        let mut provider = crate::provider();
        provider.cipher_suites.retain(|suite| !self.settings.excluded_suites.contains(&suite.suite()));
        let builder = ServerConfig::builder_with_provider(Arc::new(provider))
            .with_safe_default_protocol_versions()
            .expect("the settings leave a cipher suite");
        let certificate = Arc::new(SingleCertAndKey::from(pair.clone()));
        let Some(clients) = clients else {
            return builder.with_no_client_auth().with_cert_resolver(certificate);
        };
        let mut config = builder.with_client_cert_verifier(Arc::new(clients)).with_cert_resolver(certificate);
        // A resumed session would outlive the client's certificate.
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        config
    }
}

/// Loads the server's pair. Clients that verify nothing accept a client's certificate, so a server may start with one, but it
/// never replaces a server's.
fn served_pair(files: PairFiles) -> Result<Watched<Arc<CertifiedKey>>, Error> {
    const PROBLEM: &str = "it is not for servers, so clients that verify it fail; use one with the extended key usage serverAuth";
    let (paths, was_for_servers) = (files.paths(), AtomicBool::new(false));
    let load = move || {
        let pair = files.load()?;
        if Fields::parse(&pair.cert[0]).is_ok_and(|fields| fields.is_for_servers()) {
            was_for_servers.store(true, Ordering::Relaxed);
        } else if was_for_servers.load(Ordering::Relaxed) {
            return Err(Error::file("certificate", &files.certificate, PROBLEM));
        } else {
            tracing::warn!(target: "rmq_lite::tls", "serving the TLS certificate {}, but {PROBLEM}", files.certificate.display());
        }
        Ok(pair)
    };
    Watched::new(paths, Box::new(load))
}

/// Returns bytes that only the two ends of this link share (RFC 9266).
pub fn channel_binding<S>(stream: &PeerStream<S>) -> io::Result<[u8; 32]> {
    const LABEL: &[u8] = b"EXPORTER-Channel-Binding";
    match stream {
        PeerStream::Client(stream) => stream.get_ref().1.export_keying_material([0; 32], LABEL, None),
        PeerStream::Server(stream) => stream.get_ref().1.export_keying_material([0; 32], LABEL, None),
    }
    .map_err(io::Error::other)
}
