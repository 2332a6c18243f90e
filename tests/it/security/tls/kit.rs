//! Certificates, servers and clients for the TLS tests.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rcgen::{BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair};
use rmq_lite::clock::Clock;
use rmq_lite::config::{Choices, Role, Settings};
use rmq_lite::lifecycle::Lifecycle;
use rmq_lite::remoting::client::{Client, ClientOptions};
use rmq_lite::server::Server;
use rmq_lite::wire::command::{Command, Request};
use rmq_lite_tls::settings::Sources;
use rmq_lite_tls::{ClientSettings, ClientTls, Protocol, ServerTls};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::{self, ClientConfig, RootCertStore};

use crate::grpc_limits::client::Grpc;
use crate::kit::LIMIT;

pub type Pairs<'a> = &'a [(&'a str, &'a str)];

pub const ENFORCING: (&str, &str) = (MODE, "enforcing");
pub const MODE: &str = "RMQ_LITE_TLS_MODE";
pub const CERT: &str = "RMQ_LITE_TLS_CERT";
pub const KEY: &str = "RMQ_LITE_TLS_KEY";
pub const PASSWORD: &str = "RMQ_LITE_TLS_KEY_PASSWORD";
pub const CLIENT_CA: &str = "RMQ_LITE_TLS_CLIENT_CA";
pub const SAN: &str = "RMQ_LITE_TLS_SAN";

/// A CA in a temporary directory, with its certificate in `ca.pem`.
pub struct Pki {
    directory: tempfile::TempDir,
    issuer: Issuer<'static, KeyPair>,
    pub ca: String,
}

/// The files of a certificate and its key.
pub struct Pair {
    pub certificate: String,
    pub key: String,
}

impl Pki {
    pub fn new() -> Self {
        let (directory, key) = (tempfile::tempdir().unwrap(), KeyPair::generate().unwrap());
        let mut parameters = CertificateParams::default();
        parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        parameters.distinguished_name.push(DnType::CommonName, format!("CA {}", fastrand::u64(..)));
        let certificate = parameters.self_signed(&key).unwrap();
        let mut pki = Self { directory, issuer: Issuer::new(parameters, key), ca: String::new() };
        pki.ca = pki.write("ca.pem", &pem("CERTIFICATE", certificate.der()));
        pki
    }

    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    pub fn path(&self, name: &str) -> String {
        self.directory().join(name).display().to_string()
    }

    pub fn write(&self, name: &str, text: &str) -> String {
        std::fs::write(self.path(name), text).unwrap();
        self.path(name)
    }

    pub fn server(&self, name: &str) -> Pair {
        self.issue(name, ExtendedKeyUsagePurpose::ServerAuth, 2000..4000)
    }

    pub fn client(&self, name: &str) -> Pair {
        self.issue(name, ExtendedKeyUsagePurpose::ClientAuth, 2000..4000)
    }

    pub fn issue(&self, name: &str, usage: ExtendedKeyUsagePurpose, years: std::ops::Range<i32>) -> Pair {
        self.issue_for(name, vec![usage], years)
    }

    /// Returns a pair without an extended key usage, which servers and clients can both present.
    pub fn unrestricted(&self, name: &str) -> Pair {
        self.issue_for(name, Vec::new(), 2000..4000)
    }

    fn issue_for(
        &self,
        name: &str,
        usages: Vec<ExtendedKeyUsagePurpose>,
        years: std::ops::Range<i32>,
    ) -> Pair {
        let hosts = ["localhost", "127.0.0.1", "mq.example.com"].map(str::to_owned);
        let (mut parameters, key) = (CertificateParams::new(hosts).unwrap(), KeyPair::generate().unwrap());
        parameters.extended_key_usages = usages;
        parameters.not_before = rcgen::date_time_ymd(years.start, 1, 1);
        parameters.not_after = rcgen::date_time_ymd(years.end, 1, 1);
        let certificate = parameters.signed_by(&key, &self.issuer).unwrap();
        Pair {
            certificate: self.write(&format!("{name}.crt"), &pem("CERTIFICATE", certificate.der())),
            key: self.write(&format!("{name}.key"), &pem("PRIVATE KEY", key.serialized_der())),
        }
    }
}

impl Pair {
    pub fn flags(&self) -> [(&str, &str); 2] {
        [(CERT, &self.certificate), (KEY, &self.key)]
    }

    pub fn der(&self) -> CertificateDer<'static> {
        CertificateDer::from_pem_file(&self.certificate).unwrap()
    }
}

fn pem(label: &str, der: &[u8]) -> String {
    let lines: Vec<_> = der.chunks(48).map(|line| STANDARD.encode(line)).collect();
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", lines.join("\n"))
}

#[track_caller]
pub fn assert_has(text: &str, parts: &[&str]) {
    assert!(parts.iter().all(|part| text.contains(part)), "{parts:?} in: {text}");
}

/// Resolves variables, keys (`tls.…`) and the proxy's keys from one list.
pub fn resolve(pairs: Pairs<'_>) -> Result<rmq_lite_tls::Settings, String> {
    resolve_as(pairs, true)
}

/// The same for a broker or a NameServer alone.
pub fn resolve_alone(pairs: Pairs<'_>) -> Result<rmq_lite_tls::Settings, String> {
    resolve_as(pairs, false)
}

fn resolve_as(pairs: Pairs<'_>, has_both_roles: bool) -> Result<rmq_lite_tls::Settings, String> {
    let find =
        |name: &str| pairs.iter().rfind(|(known, _)| *known == name).map(|(_, value)| (*value).to_owned());
    let sources = Sources { variable: &find, key: &find, proxy_key: &find, has_both_roles };
    rmq_lite_tls::Settings::resolve(&sources).map_err(|error| error.to_string())
}

/// Loads the files, without a server.
pub fn load(data_dir: &Path, pairs: Pairs<'_>) -> Result<ServerTls, String> {
    let tls = ServerTls::new(resolve(pairs)?, data_dir, Vec::new()).map_err(|error| error.to_string())?;
    tls.start().map_err(|error| error.to_string())?;
    Ok(tls)
}

pub fn choices(pairs: Pairs<'_>) -> Choices {
    let pairs = pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    let (environment, set) = pairs.partition(|(name, _)| name.starts_with(char::is_uppercase));
    Choices { environment, set, ..Settings::ephemeral().choices }
}

pub async fn start_as(role: Role, choices: Choices) -> Server {
    Server::start(Settings::resolve(role, choices).unwrap()).await.unwrap()
}

pub async fn start(pairs: Pairs<'_>) -> Server {
    start_as(Role::Everything, choices(pairs)).await
}

/// Returns the addresses of the NameServer, the broker, its VIP channel, the gRPC endpoint and the console.
pub fn ports(server: &Server) -> [String; 5] {
    let it = server.endpoints();
    [&it.namesrv, &it.broker, &it.broker_fast, &it.grpc, &it.web]
        .map(|address| address.as_ref().unwrap().rsplit("://").next().unwrap().to_owned())
}

pub fn client_tls(ca: Option<&str>, pair: Option<&Pair>) -> ClientTls {
    ClientTls::new(&ClientSettings {
        ca: ca.map(PathBuf::from),
        certificate: pair.map(|pair| pair.certificate.clone().into()),
        key: pair.map(|pair| pair.key.clone().into()),
        key_password: None,
    })
    .unwrap()
}

pub async fn connect(address: &str, tls: Option<&ClientTls>) -> io::Result<Client> {
    let options = ClientOptions { tls: tls.cloned(), ..ClientOptions::default() };
    Client::connect_with(address, &options, &Clock::new(), &Lifecycle::new()).await
}

/// Sends one request on a new connection.
pub async fn call(address: &str, tls: Option<&ClientTls>, request: Request) -> Result<Command, String> {
    let client = connect(address, tls).await.map_err(|cause| cause.to_string())?;
    let response = client.call(request, LIMIT).await;
    response.map_err(|cause| client.tls_failure().map_or(cause.to_string(), str::to_owned))
}

/// Returns a client with rustls's own verification, which shares no code with the server's.
pub fn standard_client(ca: &str, version: &'static rustls::SupportedProtocolVersion) -> ClientConfig {
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(ca).unwrap()).unwrap();
    let builder = ClientConfig::builder_with_provider(Arc::new(rmq_lite_tls::provider()));
    builder.with_protocol_versions(&[version]).unwrap().with_root_certificates(roots).with_no_client_auth()
}

pub async fn handshake(
    address: &str,
    host: &str,
    config: ClientConfig,
) -> io::Result<rmq_lite_tls::ClientStream> {
    let stream = TcpStream::connect(address).await?;
    tokio_rustls::TlsConnector::from(Arc::new(config))
        .connect(host.to_owned().try_into().unwrap(), stream)
        .await
}

/// Returns the certificate of a port, verified for `host`.
pub async fn served(address: &str, ca: &str, host: &str) -> io::Result<CertificateDer<'static>> {
    let stream = handshake(address, host, standard_client(ca, &rustls::version::TLS13)).await?;
    Ok(stream.get_ref().1.peer_certificates().unwrap()[0].clone())
}

pub async fn encrypted(address: &str, tls: &ClientTls, protocol: Protocol) -> rmq_lite_tls::ClientStream {
    tls.connect(address, TcpStream::connect(address).await.unwrap(), protocol).await.unwrap()
}

/// Writes `bytes` and returns all that comes back.
pub async fn exchange(mut stream: impl AsyncRead + AsyncWrite + Unpin, bytes: &[u8]) -> String {
    let mut response = Vec::new();
    // A rejected connection may be reset at any point.
    let _ = stream.write_all(bytes).await;
    let _ = tokio::time::timeout(LIMIT, stream.read_to_end(&mut response)).await.unwrap();
    String::from_utf8_lossy(&response).into_owned()
}

pub fn http(method_and_path: &str, host: &str, body: &str) -> Vec<u8> {
    let head = format!("Host: {host}\r\nConnection: close\r\nContent-Type: application/json");
    format!("{method_and_path} HTTP/1.1\r\n{head}\r\nContent-Length: {}\r\n\r\n{body}", body.len()).into()
}

/// Returns a gRPC client whose bytes go through `stream`.
pub async fn grpc_over(mut stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static) -> Grpc {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        let _ = tokio::io::copy_bidirectional(&mut listener.accept().await.unwrap().0, &mut stream).await;
    });
    Grpc::connect(&address).await
}

/// Repeats a check that talks to a server until it holds.
pub async fn until(what: &str, mut check: impl AsyncFnMut() -> bool) {
    let checks = async {
        while !check().await {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(LIMIT, checks).await.unwrap_or_else(|_| panic!("timed out: {what}"));
}
