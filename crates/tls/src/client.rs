//! [`ClientTls`]: TLS for the connections that commands and servers open.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::ClientConfig;
use rustls::client::Resumption;
use rustls::pki_types::ServerName;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use crate::authority::Authority;
use crate::error::Error;
use crate::failure::{self, HANDSHAKE_LIMIT};
use crate::password::Password;
use crate::pem::{self, PairFiles};
use crate::trust::{Trust, Verifier};

/// An encrypted connection to a server.
pub type ClientStream = tokio_rustls::client::TlsStream<TcpStream>;

/// What a connection carries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// RocketMQ's remoting protocol. Clients do not check the host name, because NameServers return IP addresses.
    Remoting,
    /// The console and the HTTP API.
    Http1,
    /// gRPC.
    Http2,
}

impl Protocol {
    pub(crate) const ALL: [Self; 3] = [Self::Remoting, Self::Http1, Self::Http2];

    pub(crate) fn alpn(self) -> Vec<Vec<u8>> {
        match self {
            Self::Remoting | Self::Http1 => Vec::new(),
            Self::Http2 => vec![b"h2".to_vec()],
        }
    }
}

/// The files of a client.
#[derive(Clone, Debug, Default)]
pub struct ClientSettings {
    /// The trusted CAs. Without them any server is trusted, as Apache's clients do by default.
    pub ca: Option<PathBuf>,
    /// The certificate for a server that requires one.
    pub certificate: Option<PathBuf>,
    /// Its key; by default it is in the certificate's file.
    pub key: Option<PathBuf>,
    /// The password of an encrypted key.
    pub key_password: Option<Password>,
}

/// The servers that a client trusts, and the certificate that it presents.
#[derive(Clone, Debug)]
pub struct ClientTls {
    pub(crate) trust: Option<Arc<Trust>>,
    pub(crate) identity: Option<Arc<CertifiedKey>>,
    /// Whether a person chose the host, so that the certificate must name it.
    pub(crate) checks_host: bool,
}

impl ClientTls {
    /// Loads the files.
    pub fn new(settings: &ClientSettings) -> Result<Self, Error> {
        let ClientSettings { ca, certificate, key, key_password } = settings;
        if key.is_some() && certificate.is_none() {
            return Err(Error::new("`--tls-key`", "there is no certificate; add `--tls-cert`"));
        }
        let files = certificate.as_ref().map(|certificate| PairFiles {
            certificate: certificate.clone(),
            key: key.as_ref().unwrap_or(certificate).clone(),
            password: key_password.clone(),
        });
        let authorities = ca.as_deref().map(pem::load_authorities).transpose()?;
        Ok(Self {
            trust: authorities.map(|authorities| Trust::new(authorities, Vec::new())),
            identity: files.as_ref().map(PairFiles::load).transpose()?,
            checks_host: true,
        })
    }

    /// Returns a client for the server of a data directory on this machine. It trusts any server. If this user can read the
    /// directory's CA, the client has a certificate from it, which that server accepts.
    pub fn local(data_dir: &Path) -> Result<Self, Error> {
        let identity = Authority::open(data_dir)?.map(|authority| authority.issue("rmq-lite command", &[]));
        Ok(Self { trust: None, identity, checks_host: false })
    }

    /// Says whether the client trusts any certificate of a host that a person chose.
    pub fn lacks_ca(&self) -> bool {
        self.checks_host && self.trust.is_none()
    }

    /// Performs the handshake on a stream that is connected to `address`, a `host:port`.
    pub async fn connect(
        &self,
        address: &str,
        stream: TcpStream,
        protocol: Protocol,
    ) -> io::Result<ClientStream> {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']);
        let host = match ServerName::try_from(host.to_owned()) {
            Ok(host) => host,
            Err(_) => stream.peer_addr()?.ip().into(),
        };
        let handshake = self.connector(protocol).connect(host, stream);
        let connected =
            tokio::time::timeout(HANDSHAKE_LIMIT, handshake).await.map_err(|_| failure::timed_out())?;
        connected.map_err(|cause| {
            let closed = || {
                "the server closed the connection during the TLS handshake; check that it has TLS".to_owned()
            };
            io::Error::new(io::ErrorKind::InvalidData, failure::explain(&cause).unwrap_or_else(closed))
        })
    }

    pub(crate) fn connector(&self, protocol: Protocol) -> TlsConnector {
        let verifier = Verifier {
            checks_host: self.checks_host && protocol != Protocol::Remoting,
            ..Verifier::new(self.trust.clone())
        };
        let builder = ClientConfig::builder_with_provider(Arc::new(crate::provider()))
            .with_safe_default_protocol_versions()
            .expect("the provider supports the default versions")
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        let mut config = match self.identity.clone() {
            Some(identity) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(identity))),
            None => builder.with_no_client_auth(),
        };
        config.alpn_protocols = protocol.alpn();
        config.resumption = Resumption::disabled();
        Arc::new(config).into()
    }
}
