//! [`SignIn`]: the credentials and TLS settings that the user gave a command, by flags, variables or Apache's files.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, anyhow, bail};
use rmq_lite_acl::settings::parse_credentials;
use rmq_lite_acl::{Credentials, file};
use rmq_lite_client::access::Origin;
use rmq_lite_client::denial::Denial;
use rmq_lite_protocol::properties;
use rmq_lite_terminal::access_flags::AccessFlags;
use rmq_lite_text::escape::{self, shell_word};
use rmq_lite_tls::settings::{CA_VARIABLE, ENABLED_VARIABLE};
use rmq_lite_tls::{ClientSettings, ClientTls, Password};

/// The default of `tls.config.file`.
const TLS_PROPERTIES: &str = "/etc/rocketmq/tls.properties";

/// A user, and where it was given.
#[derive(Clone)]
pub struct GivenUser {
    pub credentials: Credentials,
    pub origin: Origin,
    /// The flag, variable or file, for messages.
    pub source: String,
}

/// How a command wants to connect.
#[derive(Clone, Default)]
pub struct SignIn {
    pub user: Option<GivenUser>,
    tls: Option<ClientSettings>,
    /// Whether a flag or a Java option asks for TLS. Variables may be left over from another server.
    insists_on_tls: bool,
    /// Whether the certificates are meant for a server on this machine, too.
    has_own_certificates: bool,
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

impl SignIn {
    /// Reads the flags and our variables.
    pub fn new(flags: &AccessFlags) -> anyhow::Result<Self> {
        let file = |flag: &Option<PathBuf>, name| flag.clone().or_else(|| variable(name).map(PathBuf::from));
        let settings = ClientSettings {
            ca: file(&flags.ca, CA_VARIABLE),
            certificate: file(&flags.certificate, "RMQ_LITE_TLS_CLIENT_CERT"),
            key: file(&flags.key, "RMQ_LITE_TLS_CLIENT_KEY"),
            key_password: variable("RMQ_LITE_TLS_CLIENT_KEY_PASSWORD").as_deref().map(Password::parse),
        };
        let has_own_certificates =
            flags.ca.is_some() || settings.certificate.is_some() || settings.key.is_some();
        let insists_on_tls =
            flags.tls || flags.ca.is_some() || flags.certificate.is_some() || flags.key.is_some();
        let is_enabled = match variable(ENABLED_VARIABLE).map(|value| value.to_lowercase()).as_deref() {
            _ if insists_on_tls => true,
            None => has_own_certificates || settings.ca.is_some(),
            Some("true" | "1") => true,
            Some("false" | "0") => false,
            Some(_) => bail!("cannot use {ENABLED_VARIABLE}: expected true or false"),
        };
        let user = given_user(flags.user.as_deref())?;
        Ok(Self { user, tls: is_enabled.then_some(settings), insists_on_tls, has_own_certificates })
    }

    /// Adds what Apache's tools read, unless it is already given: `conf/tools.yml`, and the `tls.*` options of Java.
    pub fn with_apache_settings(mut self) -> anyhow::Result<Self> {
        if let (None, Some(home)) = (&self.user, variable("ROCKETMQ_HOME")) {
            let path = Path::new(&home).join("conf").join("tools.yml");
            let credentials = tools_file(&path).unwrap_or_else(|cause| {
                // Apache's tools go on unsigned too.
                eprintln!("rmq-lite: ignoring {}: {cause:#}", path.display());
                None
            });
            let source = path.display().to_string();
            self.user =
                credentials.map(|credentials| GivenUser { credentials, origin: Origin::Environment, source });
        }
        if !self.insists_on_tls
            && let Some(settings) = java_tls()?
        {
            let has_files = settings.ca.is_some() || settings.certificate.is_some();
            if has_files || self.tls.is_none() {
                (self.tls, self.has_own_certificates) = (Some(settings), has_files);
            }
            self.insists_on_tls = true;
        }
        Ok(self)
    }

    /// Returns the TLS client for a server elsewhere.
    pub fn tls(&self) -> anyhow::Result<Option<ClientTls>> {
        let Some(settings) = &self.tls else { return Ok(None) };
        ClientTls::new(settings).map(Some).map_err(|cause| {
            let is_about = |path: &str| {
                settings.ca.as_deref() == Some(Path::new(path)) && cause.to_string().contains(path)
            };
            if variable(CA_VARIABLE).is_some_and(|path| is_about(&path)) {
                anyhow!("{cause}; correct or unset {CA_VARIABLE}")
            } else {
                cause.into()
            }
        })
    }

    /// Fails if files that were given for this command are unusable. Those of variables alone may be left over from another
    /// server, and are loaded only when a connection needs them.
    pub fn check_tls(&self) -> anyhow::Result<()> {
        if self.insists_on_tls && self.has_own_certificates {
            self.tls()?;
        }
        Ok(())
    }

    /// Returns the TLS client for the server on this machine that has this data directory.
    pub fn local_tls(&self, data_dir: &Path, is_enforcing: bool) -> anyhow::Result<Option<ClientTls>> {
        if !is_enforcing && !self.insists_on_tls {
            return Ok(None);
        }
        if self.has_own_certificates && self.tls.is_some() {
            self.tls()
        } else {
            Ok(Some(ClientTls::local(data_dir)?))
        }
    }

    /// Says what to do about a denial.
    pub fn hint(&self, denial: Denial) -> String {
        let Some(GivenUser { credentials, source, .. }) =
            self.user.as_ref().filter(|_| denial != Denial::Plaintext)
        else {
            return match denial {
                Denial::Plaintext => {
                    "the server requires TLS; add `--tls`, or `--tls-ca FILE` to verify its certificate"
                }
                _ => "the server requires credentials; add `--user NAME:SECRET`, or set RMQ_LITE_USER",
            }
            .to_owned();
        };
        if denial == Denial::Authentication {
            return format!(
                "check the name and the secret in {source}, or pass others with `--user NAME:SECRET`"
            );
        }
        let name = &credentials.access_key;
        format!(
            "user \"{}\" (from {source}) lacks a permission; pass another user with `--user NAME:SECRET`, or see the deciding \
             rule with `rmq-lite acl explain {} RESOURCE ACTION`",
            escape::line(name),
            shell_word(name)
        )
    }
}

fn given_user(flag: Option<&str>) -> anyhow::Result<Option<GivenUser>> {
    let (text, origin, source) = match (flag, variable("RMQ_LITE_USER")) {
        (Some(text), _) => (text.to_owned(), Origin::Flag, "`--user`"),
        (None, Some(text)) => (text, Origin::Environment, "RMQ_LITE_USER"),
        (None, None) => {
            let keys = variable("ROCKETMQ_ACCESS_KEY").zip(variable("ROCKETMQ_SECRET_KEY"));
            return Ok(keys.map(|(name, secret)| GivenUser {
                credentials: Credentials::new(name, secret),
                origin: Origin::Environment,
                source: "ROCKETMQ_ACCESS_KEY and ROCKETMQ_SECRET_KEY".to_owned(),
            }));
        }
    };
    let credentials =
        parse_credentials(&text).map_err(|problem| anyhow!("cannot use {source}: {problem}"))?;
    Ok(Some(GivenUser { credentials, origin, source: source.to_owned() }))
}

/// Reads `conf/tools.yml`. As in Apache, a file that is missing or blank means no credentials. No error quotes it.
fn tools_file(path: &Path) -> anyhow::Result<Option<Credentials>> {
    let bytes = match file::read(path) {
        Err(cause) if matches!(cause.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            return Ok(None);
        }
        bytes => bytes?,
    };
    let expected = "expected the two lines `accessKey: NAME` and `secretKey: SECRET`";
    let documents = file::documents(&bytes)
        .map_err(|error| anyhow!("line {} is not valid YAML; {expected}", error.line))?;
    let Some(document) = documents.first() else { return Ok(None) };
    let value = |key| match document.get(key) {
        Some(node) if node.is_null() => Some(""),
        node => node?.as_text(),
    };
    match value("accessKey").zip(value("secretKey")) {
        Some(("", "")) => Ok(None),
        Some((name, secret)) if !name.is_empty() && !secret.is_empty() => {
            Ok(Some(Credentials::new(name, secret)))
        }
        _ => bail!(expected),
    }
}

/// Returns the settings of `-Dtls.enable=true` in the variables of Apache's scripts. Mirrors `TlsHelper`.
fn java_tls() -> anyhow::Result<Option<ClientSettings>> {
    let options = ["JAVA_OPT", "JAVA_OPT_EXT"].map(|name| variable(name).unwrap_or_default()).join(" ");
    let pairs = options.split_whitespace().filter_map(|option| option.strip_prefix("-D")?.split_once('='));
    let mut keys: BTreeMap<_, _> = pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
    let is_true = |value: &String| value.eq_ignore_ascii_case("true");
    if !keys.get("tls.enable").is_some_and(is_true) {
        return Ok(None);
    }
    let named = keys.get("tls.config.file").cloned();
    let path = Path::new(named.as_deref().unwrap_or(TLS_PROPERTIES));
    if named.is_some() || path.is_file() {
        let bytes = file::read(path).with_context(|| format!("cannot read {}", path.display()))?;
        let parsed = properties::parse(&bytes)
            .ok()
            .with_context(|| format!("{} is not a properties file", path.display()))?;
        keys.extend(parsed.effective().map(|entry| (entry.key.clone(), entry.value.trim().to_owned())));
    }
    if keys.get("tls.test.mode.enable").is_none_or(is_true) {
        return Ok(Some(ClientSettings::default()));
    }
    let text = |key: &str| keys.get(key).filter(|value| !value.is_empty());
    let verifies = text("tls.client.authServer").is_some_and(is_true);
    let ca = text("tls.client.trustCertPath").filter(|_| verifies).map(PathBuf::from);
    if verifies && ca.is_none() {
        bail!(
            "tls.client.authServer=true needs tls.client.trustCertPath, because rmq-lite has no default trust store"
        );
    }
    Ok(Some(ClientSettings {
        ca,
        certificate: text("tls.client.certPath").map(PathBuf::from),
        key: text("tls.client.keyPath").map(PathBuf::from),
        key_password: text("tls.client.keyPassword").map(|text| Password::parse(&format!("pass:{text}"))),
    }))
}
