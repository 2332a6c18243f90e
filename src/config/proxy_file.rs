//! `rmq-proxy.json`, the configuration file of Apache's proxy. Each key either takes effect or causes a warning. Mirrors
//! `ProxyConfig`, `Configuration` and `ConfigurationManager`.
//!
//! As with fastjson, a name matches whatever its case, `_` and `-`; the last of two values wins; null leaves the default; and
//! numbers and booleans may be written as text.

use std::collections::HashMap;
use std::path::{Path, PathBuf};

use rmq_lite_text::suggest::did_you_mean;
use rmq_lite_tls::settings::{PROXY_KEYS as TLS_KEYS, java_property};

use super::SettingsError;
use super::access::PROXY_KEYS as ACCESS_KEYS;
use super::endpoint_limits::EndpointLimits;
use crate::document::{self, Content, Field, Node, same_name};

mod syntax;

/// The keys that are neither limits nor those of access control or TLS.
const OWN_KEYS: [&str; 8] = [
    "proxyMode",
    "grpcServerPort",
    "rocketMQClusterName",
    "namesrvAddr",
    "brokerConfigPath",
    "remotingListenPort",
    "remotingAccessAddr",
    "localServeAddr",
];
const SWITCHES: [&str; 4] =
    ["enableTopicMessageTypeCheck", "tlsTestModeEnable", "authenticationEnabled", "authorizationEnabled"];

/// What the file says; in local mode only the port counts, because the broker is that of the same process.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProxyFile {
    /// The port of the endpoint (`grpcServerPort`).
    pub port: Option<u16>,
    /// The cluster whose brokers are served (`rocketMQClusterName`).
    pub cluster: Option<String>,
    /// Its NameServers, `host:port` separated by `;` (`namesrvAddr`).
    pub name_servers: Option<String>,
}

/// Whether the proxy runs a broker of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    Local,
    Cluster,
}

#[cfg(feature = "cli")]
impl Mode {
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        match &*text.trim().to_ascii_lowercase() {
            "local" => Ok(Self::Local),
            "cluster" => Ok(Self::Cluster),
            _ => {
                Err(format!("the proxy mode \"{}\" is unknown; use local or cluster", document::shown(text)))
            }
        }
    }
}

/// All settings of a proxy except those of access control and TLS.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ProxyConfig {
    pub(crate) file: ProxyFile,
    /// Not checked yet, because `-pm` overrides it.
    pub(crate) mode: Option<String>,
    pub(crate) broker_config: Option<PathBuf>,
    pub(crate) remoting_port: Option<u16>,
    pub(crate) remoting_address: Option<String>,
    /// The default of `remoting_address`.
    pub(crate) own_address: Option<String>,
    pub(crate) limits: EndpointLimits,
}

impl ProxyConfig {
    /// Reads a file for a proxy that runs in `mode`.
    pub(crate) fn read(path: &Path, mode: Mode, warnings: &mut Vec<String>) -> Result<Self, SettingsError> {
        let mut config = Self::default();
        for Field { name, value, line } in fields(path)? {
            // Apache cannot start without this port.
            if value.is_null() && name != "grpcServerPort" {
                continue;
            }
            let broken = |problem| SettingsError::ProxyFile {
                path: path.to_owned(),
                problem: format!("line {line}: {problem}"),
            };
            if let Some(warning) = config.set(&name, &text_of(&name, &value), mode).map_err(broken)? {
                warnings.push(format!("{}:{line}: {warning}", path.display()));
            }
        }
        Ok(config)
    }

    /// Sets a key. Returns a warning if it has no effect.
    pub(crate) fn set(&mut self, key: &str, text: &str, mode: Mode) -> Result<Option<String>, String> {
        let given = Some(text.trim().to_owned()).filter(|text| !text.is_empty());
        let number = || whole_number(text).map_or_else(|| text.to_owned(), |number| number.to_string());
        let port = || {
            let invalid = |_| format!("{key} is \"{}\", which is not a valid port", document::shown(text));
            given.as_ref().map(|_| number().parse::<u16>().map_err(invalid)).transpose()
        };
        let mut needs = mode;
        match key {
            "proxyMode" => self.mode = given,
            "grpcServerPort" => self.file.port = port()?,
            "rocketMQClusterName" => self.file.cluster = given,
            "namesrvAddr" => self.file.name_servers = given,
            "brokerConfigPath" => (self.broker_config, needs) = (given.map(PathBuf::from), Mode::Local),
            "remotingListenPort" => (self.remoting_port, needs) = (port()?, Mode::Cluster),
            "remotingAccessAddr" => (self.remoting_address, needs) = (given, Mode::Cluster),
            "localServeAddr" => (self.own_address, needs) = (given, Mode::Cluster),
            // These values describe what rmq-lite always does.
            "useEndpointPortFromRequest" | "enableProxyAutoRenew" if text == "true" => {}
            "enableRemotingLocalProxyGrpc" if text == "true" => needs = Mode::Cluster,
            _ if ACCESS_KEYS.contains(&key) || TLS_KEYS.contains(&key) => {}
            _ if self.limits.set(key, &given.map_or_else(|| "null".to_owned(), |_| number()))? => {}
            _ => {
                let (shown, suggestion) = (document::shown(key), did_you_mean(key, known_keys()));
                return Ok(Some(format!("{shown} has no effect in rmq-lite{suggestion}")));
            }
        }
        Ok((needs != mode).then(|| match mode {
            Mode::Local => {
                format!("{key} has no effect in local mode, where remoting clients use the NameServer")
            }
            Mode::Cluster => format!("{key} has no effect in cluster mode; to run a broker, use `-pm local`"),
        }))
    }
}

/// Reads a file.
pub fn read(path: &Path, warnings: &mut Vec<String>) -> Result<ProxyFile, SettingsError> {
    Ok(ProxyConfig::read(path, Mode::Local, warnings)?.file)
}

/// Returns the limits of a broker's own endpoint, from a file that was valid when the settings were resolved.
pub(crate) fn limits(path: Option<&Path>) -> EndpointLimits {
    let config = path.map(|path| ProxyConfig::read(path, Mode::Local, &mut Vec::new())).transpose();
    let config = config.inspect_err(|cause| tracing::warn!("using the default gRPC limits: {cause}"));
    config.ok().flatten().unwrap_or_default().limits
}

/// Returns a Java system property from the variables that Apache's scripts pass to the JVM.
pub(crate) fn system_property(name: &str) -> Option<String> {
    java_property(&|variable| std::env::var(variable).ok(), name)
}

/// Returns the directory whose `conf` has the proxy's default files. Without a variable it is the parent of the `bin`
/// directory from which the program was started.
pub(crate) fn home() -> Option<PathBuf> {
    let variable = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
    let named = variable("RMQ_PROXY_HOME")
        .or_else(|| system_property("RMQ_PROXY_HOME"))
        .or_else(|| system_property("rocketmq.home.dir"))
        .or_else(|| variable("ROCKETMQ_HOME"));
    named.map(PathBuf::from).or_else(|| {
        let program = PathBuf::from(std::env::args_os().next()?);
        // A bare name was found through PATH.
        let program = program.parent().filter(|it| !it.as_os_str().is_empty())?.canonicalize().ok()?;
        program.parent().filter(|_| program.ends_with("bin")).map(Path::to_owned)
    })
}

/// Returns the keys of access control, each with its value and line. In local mode they apply to the whole broker.
pub(crate) fn access_keys(path: &Path) -> Result<Vec<(&'static str, String, usize)>, SettingsError> {
    let access_key = |Field { name, value, line }: Field| {
        let key = ACCESS_KEYS.into_iter().find(|key| *key == name && !value.is_null())?;
        Some((key, text_of(key, &value), line))
    };
    Ok(fields(path)?.into_iter().filter_map(access_key).collect())
}

/// Returns `innerClientAuthenticationCredentials`.
pub(crate) fn inner_credentials(path: &Path) -> Result<Option<rmq_lite_acl::Credentials>, SettingsError> {
    const KEY: &str = "innerClientAuthenticationCredentials";
    let json = access_keys(path)?.into_iter().find(|(key, json, _)| *key == KEY && !json.trim().is_empty());
    // The parser's message may quote the secret.
    let problem = format!(r#"{KEY}: expected {{"accessKey":"…","secretKey":"…"}}"#);
    let credentials = json.map(|(_, json, _)| crate::wire::fastjson::from_slice(json.as_bytes())).transpose();
    credentials.map_err(|_| SettingsError::ProxyFile { path: path.to_owned(), problem })
}

/// Returns the keys for TLS with their values. In local mode they apply to all ports.
pub(crate) fn tls_keys(path: &Path) -> Result<HashMap<String, String>, rmq_lite_tls::Error> {
    let subject = "the proxy configuration".to_owned();
    let fields = fields(path).map_err(|cause| rmq_lite_tls::Error { subject, problem: cause.to_string() })?;
    let mut keys = HashMap::new();
    for Field { name, value, .. } in fields {
        if TLS_KEYS.contains(&&*name) && !value.is_null() {
            let text = text_of(&name, &value);
            keys.insert(name, text);
        }
    }
    if let Some(home) = home().filter(|_| keys.get("tlsTestModeEnable").is_some_and(|it| it == "false")) {
        for (key, file) in [("tlsCertPath", "conf/tls/rocketmq.crt"), ("tlsKeyPath", "conf/tls/rocketmq.key")]
        {
            keys.entry(key.to_owned()).or_insert_with(|| home.join(file).display().to_string());
        }
    }
    Ok(keys)
}

fn known_keys<'a>() -> impl Iterator<Item = &'a str> {
    let keys = OWN_KEYS.into_iter().chain(ACCESS_KEYS).chain(TLS_KEYS).chain(EndpointLimits::keys());
    keys.map(|key| -> &'a str { key })
}

/// Returns a value as text; that of a switch as `true` or `false`, if fastjson reads it as one.
fn text_of(key: &str, value: &Node) -> String {
    let text = value.as_text().map_or_else(|| value.to_json(), str::to_owned);
    match &*text.to_ascii_lowercase() {
        "true" | "1" | "t" | "y" if SWITCHES.contains(&key) => "true".to_owned(),
        "false" | "0" | "f" | "n" if SWITCHES.contains(&key) => "false".to_owned(),
        _ => text,
    }
}

/// Reads `8081`, `8081L`, `4,194,304`, `8081.0` or `8.64e7`.
fn whole_number(text: &str) -> Option<i64> {
    let text = text.trim().trim_end_matches(['L', 'S', 'B', 'F', 'D']);
    let is_grouped = text.split(',').skip(1).all(|group| group.len() == 3);
    let text = if is_grouped { text.replace(',', "") } else { text.to_owned() };
    let exact = |number: &f64| number.fract() == 0.0 && number.abs() < 1e15;
    text.parse().ok().or_else(|| text.parse().ok().filter(exact).map(|number: f64| number as i64))
}

/// Returns the file's members, each once and under Apache's spelling of its name.
fn fields(path: &Path) -> Result<Vec<Field>, SettingsError> {
    let bytes =
        std::fs::read(path).map_err(|source| SettingsError::File { path: path.to_owned(), source })?;
    let members =
        document::decode(&bytes).map_err(|cause| cause.to_string()).and_then(|text| syntax::object(&text));
    // Earlier releases also read YAML and a list of one object.
    let members =
        members.or_else(|problem| match document::items(&bytes, &[]).map(<[Node; 1]>::try_from) {
            Ok(Ok([Node { content: Content::Object(fields), .. }])) if has_plain_names(&fields) => Ok(fields),
            _ => Err(SettingsError::ProxyFile { path: path.to_owned(), problem }),
        })?;
    let mut fields: Vec<Field> = Vec::new();
    for mut field in members {
        if let Some(key) = known_keys().find(|key| same_name(key, &field.name)) {
            key.clone_into(&mut field.name);
            fields.retain(|earlier| earlier.name != key);
        }
        fields.push(field);
    }
    Ok(fields)
}

/// As YAML, broken JSON often reads as an object with odd names.
fn has_plain_names(fields: &[Field]) -> bool {
    fields.iter().all(|field| field.name.chars().all(|c| c.is_ascii_alphanumeric() || "_-.".contains(c)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(text: &str, mode: Mode) -> Result<(ProxyConfig, Vec<String>), String> {
        let (file, mut warnings) = (tempfile::NamedTempFile::new().unwrap(), Vec::new());
        std::fs::write(file.path(), text).unwrap();
        let config =
            ProxyConfig::read(file.path(), mode, &mut warnings).map_err(|cause| cause.to_string())?;
        Ok((config, warnings))
    }

    #[test]
    fn keys_without_effect_cause_warnings() {
        let text = r#"{"rocketMQClusterName": "c", "namesrvAddr": "a:1;b:2", "remotingListenPort": 1, "traceOn": true}"#;
        let (config, warnings) = parsed(text, Mode::Cluster).unwrap();
        let (cluster, name_servers) = (Some("c".to_owned()), Some("a:1;b:2".to_owned()));
        assert_eq!((config.file, warnings.len()), (ProxyFile { port: None, cluster, name_servers }, 1));
        assert_eq!(parsed(text, Mode::Local).unwrap().1.len(), 2);
    }

    #[test]
    fn invalid_files_are_rejected() {
        let deep = format!("{{\"a\": {}", "[".repeat(100_000));
        for text in ["", "[]", r#"{"grpcServerPort": 70000}"#, r#"{"grpcServerPort": null}"#, &deep] {
            assert!(parsed(text, Mode::Cluster).is_err(), "{text:.40}");
        }
    }
}
