//! [`Settings`]: how TLS is configured, from our flags and Apache's `tls.*` keys. Mirrors `TlsHelper`.
//!
//! A flag wins over a key. Keys have Apache's meaning, including its traps, and a warning names each trap.

use std::path::{Path, PathBuf};

use rmq_lite_protocol::signature::Secret;
use rmq_lite_text::document::shown;
use rustls::pki_types::ServerName;
use rustls::{CipherSuite, ProtocolVersion, SupportedCipherSuite};

use crate::error::Error;
use crate::password::Password;
use crate::pem::PairFiles;

mod keys;

use keys::Keys;
pub use keys::{JAVA_VARIABLES, KEYS, Lookup, PROXY_KEYS, Sources, java_property};

/// The variable of `--tls`.
pub const MODE_VARIABLE: &str = "RMQ_LITE_TLS_MODE";
/// The variable of `--tls-cert`.
pub const CERTIFICATE_VARIABLE: &str = "RMQ_LITE_TLS_CERT";
/// The variable of `--tls-key`.
pub const KEY_VARIABLE: &str = "RMQ_LITE_TLS_KEY";
/// The variable of `--tls-key-password`.
pub const PASSWORD_VARIABLE: &str = "RMQ_LITE_TLS_KEY_PASSWORD";
/// The variable of `--tls-client-ca`.
pub const CLIENT_CA_VARIABLE: &str = "RMQ_LITE_TLS_CLIENT_CA";
/// The variable of `--tls-san`: names or addresses, separated by commas or lines.
pub const NAMES_VARIABLE: &str = "RMQ_LITE_TLS_SAN";
/// Tells commands that the server enforces TLS.
pub const ENABLED_VARIABLE: &str = "RMQ_LITE_TLS";
/// Tells commands the file with the server's CA.
pub const CA_VARIABLE: &str = "RMQ_LITE_TLS_CA";

const ALTERNATIVE_NAMES_MAX: usize = 100;

/// Which connections a server accepts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Mode {
    /// Only plaintext.
    Disabled,
    /// Plaintext and TLS, on the same port.
    #[default]
    Permissive,
    /// Only TLS.
    Enforcing,
}

/// Whether a TLS client must present a certificate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum ClientAuth {
    #[default]
    None,
    Optional,
    Required,
}

/// The TLS settings of a server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Settings {
    /// Which connections are accepted.
    pub mode: Mode,
    /// Whether the server's own calls use TLS.
    pub encrypts_outgoing: bool,
    /// Whether a proxy uses TLS to the broker for the clients that use it.
    pub(crate) encrypts_relayed: bool,
    /// Settings that are ignored or probably mistaken.
    pub warnings: Vec<String>,
    pub(crate) pair: Option<PairFiles>,
    pub(crate) client_auth: ClientAuth,
    /// Without it, any client certificate is accepted.
    pub(crate) client_ca: Option<PathBuf>,
    pub(crate) alternative_names: Vec<String>,
    pub(crate) excluded_suites: Vec<CipherSuite>,
    /// The client certificate of the server's own calls; by default the server's certificate.
    pub(crate) outgoing_pair: Option<PairFiles>,
    /// Without it, the server's own calls trust any server.
    pub(crate) outgoing_ca: Option<PathBuf>,
}

impl Settings {
    /// Reads the flags, the keys and `tls.config.file`, but no certificate or key.
    pub fn resolve(sources: &Sources<'_>) -> Result<Self, Error> {
        Self::resolve_as(sources, false)
    }

    /// Like [`Self::resolve`], for a proxy that relays its clients' connections to a broker.
    pub fn resolve_for_proxy(sources: &Sources<'_>) -> Result<Self, Error> {
        Self::resolve_as(sources, true)
    }

    fn resolve_as(sources: &Sources<'_>, is_proxy: bool) -> Result<Self, Error> {
        let mut warnings = Vec::new();
        let keys = Keys::collect(sources, &mut warnings)?;
        Self::read(sources, &keys, warnings, is_proxy)
            .map_err(|error| Error { subject: keys.with_origin(&error.subject), ..error })
    }

    fn read(
        sources: &Sources<'_>,
        keys: &Keys,
        warnings: Vec<String>,
        is_proxy: bool,
    ) -> Result<Self, Error> {
        let flag = |name: &str| (sources.variable)(name).filter(|value| !value.is_empty());
        let mut settings = Self { warnings, ..Self::default() };
        settings.mode = match (flag(MODE_VARIABLE), keys.get("tls.server.mode")) {
            (Some(mode), _) => parse_mode("`--tls`", &mode)?,
            (None, Some(mode)) => parse_mode("tls.server.mode", mode)?,
            (None, None) => Mode::Permissive,
        };
        let is_enforcing = settings.mode == Mode::Enforcing;
        settings.encrypts_outgoing = keys.flag("tls.enable").unwrap_or(is_enforcing);
        if sources.has_both_roles
            && settings.mode != Mode::Permissive
            && settings.encrypts_outgoing != is_enforcing
        {
            settings.encrypts_outgoing = is_enforcing;
            settings.warn(
                "tls.enable is ignored, because the broker could not reach the NameServer in its process",
            );
        }
        settings.read_pair(&flag, keys)?;
        settings.read_client_auth(flag(CLIENT_CA_VARIABLE), keys)?;
        settings.read_names(&flag(NAMES_VARIABLE).unwrap_or_default())?;
        settings.read_suites(keys)?;
        settings.encrypts_relayed =
            is_proxy && settings.shapes_handshakes() && keys.flag("tls.enable") != Some(false);
        if settings.encrypts_outgoing || settings.encrypts_relayed {
            settings.read_outgoing(keys)?;
        }
        if settings.mode == Mode::Disabled && settings.shapes_handshakes() {
            let (encrypts_outgoing, Self { warnings, outgoing_pair, outgoing_ca, .. }) =
                (settings.encrypts_outgoing, settings);
            let mode = Mode::Disabled;
            settings =
                Self { mode, encrypts_outgoing, warnings, outgoing_pair, outgoing_ca, ..Self::default() };
            settings.warn("TLS is disabled, so the server's certificate settings are ignored");
        }
        Ok(settings)
    }

    /// Says whether TLS was asked for, rather than just left available.
    pub fn is_configured(&self) -> bool {
        self.mode == Mode::Enforcing || self.shapes_handshakes()
    }

    /// Says whether a setting changes the handshake with clients.
    pub fn shapes_handshakes(&self) -> bool {
        self.pair.is_some()
            || self.client_auth != ClientAuth::None
            || !self.alternative_names.is_empty()
            || !self.excluded_suites.is_empty()
    }

    /// Says whether the settings name files, which may change.
    pub fn has_files(&self) -> bool {
        self.pair.is_some()
            || self.client_ca.is_some()
            || self.outgoing_pair.is_some()
            || self.outgoing_ca.is_some()
    }

    /// Returns the file of the server's certificate; `None` if it is generated.
    pub fn certificate(&self) -> Option<&Path> {
        self.pair.as_ref().map(|pair| &*pair.certificate)
    }

    /// Says whether TLS clients must present a certificate.
    pub fn requires_client_certificates(&self) -> bool {
        self.client_auth == ClientAuth::Required
    }

    /// Says whether a certificate can name this host.
    pub(crate) fn is_host(host: &str) -> bool {
        ServerName::try_from(host.strip_prefix("*.").unwrap_or(host)).is_ok()
    }

    fn warn(&mut self, text: impl Into<String>) {
        self.warnings.push(text.into());
    }

    fn read_pair(&mut self, flag: Lookup<'_>, keys: &Keys) -> Result<(), Error> {
        let password = flag(PASSWORD_VARIABLE).as_deref().map(Password::parse);
        self.pair = match (flag(CERTIFICATE_VARIABLE), flag(KEY_VARIABLE)) {
            (Some(certificate), key) => {
                let key = key.unwrap_or_else(|| certificate.clone()).into();
                Some(PairFiles { certificate: certificate.into(), key, password })
            }
            (None, Some(_)) => {
                return Err(Error::new("`--tls-key`", "there is no certificate; add `--tls-cert`"));
            }
            (None, None) => match pair_of_keys("server", keys)? {
                Some(pair) => Some(PairFiles { password: password.or(pair.password), ..pair }),
                None if password.is_some() => {
                    return Err(Error::new(
                        "`--tls-key-password`",
                        "there is no key; add `--tls-cert` and `--tls-key`",
                    ));
                }
                None => None,
            },
        };
        Ok(())
    }

    fn read_client_auth(&mut self, flag: Option<String>, keys: &Keys) -> Result<(), Error> {
        const NEED: &str = "tls.server.need.client.auth";
        if let Some(path) = flag {
            (self.client_auth, self.client_ca) = (ClientAuth::Required, Some(path.into()));
        } else {
            self.client_auth = match keys.get(NEED).map(str::to_ascii_lowercase).as_deref() {
                None | Some("none") => ClientAuth::None,
                Some("optional") => ClientAuth::Optional,
                Some("require") => ClientAuth::Required,
                Some("required") => {
                    self.warn(format!(
                        "{NEED}=required is read as \"require\"; Apache RocketMQ reads it as \"none\", so write \"require\""
                    ));
                    ClientAuth::Required
                }
                Some(other) => {
                    let problem = format!("\"{}\" is not one of none, optional and require", shown(other));
                    return Err(Error::new(NEED, problem));
                }
            };
            match (self.client_auth, keys.flag("tls.server.authClient") == Some(true)) {
                (ClientAuth::None, false) => {}
                (ClientAuth::None, true) => {
                    self.warn(format!("tls.server.authClient has no effect without {NEED}=require, as in Apache RocketMQ"));
                }
                (_, false) => self.warn(
                    "any client certificate is accepted, as in Apache RocketMQ; set tls.server.authClient=true to verify them",
                ),
                (_, true) => self.client_ca = Some(trusted_file("server", "authClient", keys)?),
            }
        }
        if self.requires_client_certificates() && self.mode == Mode::Permissive {
            self.warn("clients without TLS need no certificate; add `--tls enforcing` to reject them");
        }
        Ok(())
    }

    fn read_names(&mut self, names: &str) -> Result<(), Error> {
        let invalid = |problem: String| Err(Error::new("`--tls-san`", problem));
        for name in list(names) {
            if !Self::is_host(name.trim_matches(['[', ']'])) {
                return invalid(format!("\"{}\" is not a host name or an IP address", shown(name)));
            }
            self.alternative_names.push(name.to_owned());
        }
        if self.alternative_names.len() > ALTERNATIVE_NAMES_MAX {
            return invalid(format!("there are more than {ALTERNATIVE_NAMES_MAX} names; use a wildcard"));
        }
        if self.pair.is_some() && !self.alternative_names.is_empty() {
            self.warn("`--tls-san` is ignored, because it applies only to a generated certificate");
        }
        Ok(())
    }

    /// A protocol version is turned off by excluding all its cipher suites.
    fn read_suites(&mut self, keys: &Keys) -> Result<(), Error> {
        type NameOf = fn(SupportedCipherSuite) -> String;
        let all = rustls::crypto::ring::ALL_CIPHER_SUITES;
        let names: [(&str, NameOf); 2] = [("tls.protocols", java_version), ("tls.ciphers", java_suite)];
        for (key, name_of) in names {
            let Some(wanted) = keys.get(key) else { continue };
            let wanted: Vec<&str> = list(wanted).collect();
            let mut supported: Vec<String> = all.iter().copied().map(name_of).collect();
            supported.dedup();
            for name in wanted.iter().filter(|name| !supported.iter().any(|known| known == *name)) {
                self.warn(format!("{key}: \"{}\" is not supported and is ignored", shown(name)));
            }
            let excluded = all.iter().filter(|suite| !wanted.contains(&&*name_of(**suite)));
            self.excluded_suites.extend(excluded.map(SupportedCipherSuite::suite));
            if all.iter().all(|suite| self.excluded_suites.contains(&suite.suite())) {
                return Err(Error::new(
                    key,
                    format!("it leaves no cipher suite; choose from {}", supported.join(", ")),
                ));
            }
        }
        Ok(())
    }

    fn read_outgoing(&mut self, keys: &Keys) -> Result<(), Error> {
        self.outgoing_pair = pair_of_keys("client", keys)?;
        if keys.flag("tls.client.authServer") == Some(true) {
            self.outgoing_ca = Some(trusted_file("client", "authServer", keys)?);
        } else if keys.get("tls.client.trustCertPath").is_some() {
            self.warn("tls.client.trustCertPath has no effect without tls.client.authServer=true, as in Apache RocketMQ");
        }
        Ok(())
    }
}

fn parse_mode(subject: &str, text: &str) -> Result<Mode, Error> {
    match &*text.to_ascii_lowercase() {
        "disabled" => Ok(Mode::Disabled),
        "permissive" => Ok(Mode::Permissive),
        "enforcing" => Ok(Mode::Enforcing),
        _ => Err(Error::new(
            subject,
            format!("\"{}\" is not one of disabled, permissive and enforcing", shown(text)),
        )),
    }
}

/// Returns the pair of `tls.server.*` or `tls.client.*`.
fn pair_of_keys(side: &str, keys: &Keys) -> Result<Option<PairFiles>, Error> {
    let names = ["certPath", "keyPath", "keyPassword"].map(|name| format!("tls.{side}.{name}"));
    let password = keys.get(&names[2]).map(|text| Password::Text(Secret::new(text)));
    let incomplete =
        |given: &str, missing: &str| Err(Error::new(given, format!("{missing} is not set; set both")));
    match (keys.get(&names[0]), keys.get(&names[1])) {
        (Some(certificate), Some(key)) => {
            Ok(Some(PairFiles { certificate: certificate.into(), key: key.into(), password }))
        }
        (Some(_), None) => incomplete(&names[0], &names[1]),
        (None, Some(_)) => incomplete(&names[1], &names[0]),
        (None, None) => Ok(None),
    }
}

fn trusted_file(side: &str, switch: &str, keys: &Keys) -> Result<PathBuf, Error> {
    let key = format!("tls.{side}.trustCertPath");
    keys.get(&key).map(PathBuf::from).ok_or_else(|| {
        let problem = format!("rmq-lite cannot read Java's trust store; set {key} to a PEM file");
        Error::new(format!("tls.{side}.{switch}"), problem)
    })
}

fn java_version(suite: SupportedCipherSuite) -> String {
    if suite.version().version == ProtocolVersion::TLSv1_3 { "TLSv1.3" } else { "TLSv1.2" }.to_owned()
}

fn java_suite(suite: SupportedCipherSuite) -> String {
    suite.suite().as_str().unwrap_or_default().replace("TLS13_", "TLS_")
}

fn list(text: &str) -> impl Iterator<Item = &str> {
    text.split([',', '\n']).map(str::trim).filter(|one| !one.is_empty())
}
