//! [`Keys`]: collects Apache's `tls.*` keys from the places where people put them.
//!
//! From the weakest source to the strongest: `-D` options in [`JAVA_VARIABLES`], the file `tls.config.file`, the server's
//! configuration. `rmq-proxy.json` gives the certificate if none of these does. A server with both roles takes no `-D` options:
//! it often inherits them from a client's JVM.

use std::collections::HashMap;
use std::io::ErrorKind;
use std::path::Path;

use rmq_lite_protocol::properties;
use rmq_lite_text::document::shown;
use rmq_lite_text::suggest::did_you_mean;

use crate::error::Error;
use crate::pem;

/// The variables from which Apache's scripts and the JVM take options; later ones win.
pub const JAVA_VARIABLES: [&str; 3] = ["JAVA_TOOL_OPTIONS", "JAVA_OPT", "JAVA_OPT_EXT"];

/// Apache's keys. Its test mode ignores those that start with `tls.server.` or `tls.client.`, except the mode.
pub const KEYS: [&str; 17] = [
    MODE,
    ENABLE,
    FILE,
    TEST_MODE,
    "tls.protocols",
    "tls.ciphers",
    CERTIFICATE,
    KEY,
    PASSWORD,
    "tls.server.need.client.auth",
    "tls.server.authClient",
    "tls.server.trustCertPath",
    "tls.client.certPath",
    "tls.client.keyPath",
    "tls.client.keyPassword",
    "tls.client.authServer",
    "tls.client.trustCertPath",
];

/// The TLS keys of `rmq-proxy.json`. Files are watched more often than any sensible `tlsCertWatchIntervalMs`.
pub const PROXY_KEYS: [&str; 5] =
    ["tlsTestModeEnable", "tlsCertPath", "tlsKeyPath", "tlsKeyPassword", "tlsCertWatchIntervalMs"];

const MODE: &str = "tls.server.mode";
const ENABLE: &str = "tls.enable";
const FILE: &str = "tls.config.file";
const TEST_MODE: &str = "tls.test.mode.enable";
const CERTIFICATE: &str = "tls.server.certPath";
const KEY: &str = "tls.server.keyPath";
const PASSWORD: &str = "tls.server.keyPassword";
/// Apache's TLS guide uses it, but no release reads it.
const GUIDE_MODE: &str = "org.apache.rocketmq.remoting.ssl.mode";
const DEFAULT_FILE: &str = "/etc/rocketmq/tls.properties";

/// Returns the value of a key or a variable.
pub type Lookup<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Where settings come from.
pub struct Sources<'a> {
    /// Environment variables, and the flags that stand for them.
    pub variable: Lookup<'a>,
    /// The keys of `-c` and `--set`.
    pub key: Lookup<'a>,
    /// The keys of `rmq-proxy.json`.
    pub proxy_key: Lookup<'a>,
    /// Whether NameServer and broker share the process. Otherwise it stands in for one of Apache's, and reads its Java options
    /// and its default file.
    pub has_both_roles: bool,
}

/// The keys that are in effect.
#[derive(Default)]
pub(super) struct Keys {
    values: HashMap<&'static str, String>,
    /// The variable, or the file and line, of each key that is not from the server's configuration.
    origins: HashMap<&'static str, String>,
}

impl Keys {
    pub(super) fn collect(sources: &Sources<'_>, warnings: &mut Vec<String>) -> Result<Self, Error> {
        let mut keys = Self::default();
        for variable in JAVA_VARIABLES {
            for (name, value) in properties_in(&(sources.variable)(variable).unwrap_or_default()) {
                if !sources.has_both_roles {
                    keys.add(variable, name, value, warnings);
                } else if let Some(key) =
                    KEYS.into_iter().find(|key| *key == name && key.starts_with("tls.server."))
                {
                    warnings.push(format!(
                        "{variable}: {key} is ignored, because only `namesrv`, `broker` and `mqproxy` read Java options; \
                         use `--set`"
                    ));
                }
            }
        }
        if (sources.key)(FILE).is_some() {
            keys.origins.remove(FILE);
        }
        match (sources.key)(FILE).or_else(|| keys.values.get(FILE).cloned()).filter(|path| !path.is_empty()) {
            Some(path) => keys.add_file(Path::new(&path), warnings)?,
            None if !sources.has_both_roles && Path::new(DEFAULT_FILE).is_file() => {
                keys.add_file(Path::new(DEFAULT_FILE), warnings)?;
            }
            None => {}
        }
        if (sources.key)("useTLS").is_some_and(|value| value == "true") {
            keys.values.insert(ENABLE, "true".to_owned());
        }
        for (key, value) in KEYS.into_iter().filter_map(|key| Some((key, (sources.key)(key)?))) {
            keys.origins.remove(key);
            keys.values.insert(key, value);
        }
        if keys.flag(TEST_MODE) != Some(false) {
            keys.apply_test_mode(warnings);
        }
        keys.add_proxy_keys(sources, warnings);
        Ok(keys)
    }

    pub(super) fn get(&self, key: &str) -> Option<&str> {
        // Spaces around a password are part of it.
        let value =
            self.values.get(key).map(|value| if key.ends_with("Password") { value } else { value.trim() });
        value.filter(|value| !value.is_empty())
    }

    /// Reads a value as Java's `Boolean.parseBoolean` does.
    pub(super) fn flag(&self, key: &str) -> Option<bool> {
        self.get(key).map(|value| value.eq_ignore_ascii_case("true"))
    }

    /// Adds a key's origin to its name; returns any other text as it is.
    pub(super) fn with_origin(&self, key: &str) -> String {
        self.origins.get(key).map_or_else(|| key.to_owned(), |origin| format!("{key} (from {origin})"))
    }

    fn add(&mut self, origin: &str, name: &str, value: &str, warnings: &mut Vec<String>) {
        match KEYS.into_iter().find(|key| *key == name) {
            Some(key) => {
                self.values.insert(key, value.to_owned());
                self.origins.insert(key, origin.to_owned());
            }
            None if name == GUIDE_MODE => {
                warnings.push(format!("{origin}: {name} has no effect, as in Apache RocketMQ; use {MODE}"));
            }
            None if name.starts_with("tls.") => {
                let guess = did_you_mean(name, KEYS.into_iter());
                warnings.push(format!("{origin}: unknown key \"{}\" is ignored{guess}", shown(name)));
            }
            None => {}
        }
    }

    fn add_file(&mut self, path: &Path, warnings: &mut Vec<String>) -> Result<(), Error> {
        let key = self.with_origin(FILE);
        let bad = |problem: String| Error::file("configuration", path, format!("{problem}; check {key}"));
        let bytes = match pem::read(path) {
            Err(cause) if cause.kind() == ErrorKind::NotFound => {
                let path = path.display();
                warnings
                    .push(format!("{key} is ignored, as in Apache RocketMQ, because {path} does not exist"));
                return Ok(());
            }
            read => read.map_err(|cause| bad(cause.to_string()))?,
        };
        let file = properties::parse(&bytes).map_err(|cause| bad(cause.to_string()))?;
        for entry in file.effective() {
            let origin = format!("{}:{}", path.display(), entry.line);
            if [MODE, ENABLE].contains(&&*entry.key) {
                let key = &entry.key;
                warnings.push(format!(
                    "{origin}: Apache RocketMQ ignores {key} in this file; there it needs -D{key}"
                ));
            }
            self.add(&origin, &entry.key, &entry.value, warnings);
        }
        Ok(())
    }

    fn apply_test_mode(&mut self, warnings: &mut Vec<String>) {
        let is_ignored =
            |key: &&str| *key != MODE && (key.starts_with("tls.server.") || key.starts_with("tls.client."));
        let ignored: Vec<&str> =
            KEYS.into_iter().filter(is_ignored).filter(|key| self.values.remove(key).is_some()).collect();
        if !ignored.is_empty() {
            warnings.push(format!(
                "ignoring {}, as Apache RocketMQ does in test mode; set {TEST_MODE}=false",
                ignored.join(", ")
            ));
        }
    }

    fn add_proxy_keys(&mut self, sources: &Sources<'_>, warnings: &mut Vec<String>) {
        let [test_mode, certificate, key, password, _] = PROXY_KEYS.map(sources.proxy_key);
        if test_mode.is_none_or(|value| value.eq_ignore_ascii_case("true")) {
            if certificate.is_some() || key.is_some() {
                warnings.push(
                    "ignoring tlsCertPath and tlsKeyPath, as Apache's proxy does in test mode; set tlsTestModeEnable to false"
                        .to_owned(),
                );
            }
            return;
        }
        let home = (sources.variable)("ROCKETMQ_HOME").unwrap_or_else(|| ".".to_owned());
        let certificate = certificate.unwrap_or_else(|| format!("{home}/conf/tls/rocketmq.crt"));
        match self.get(CERTIFICATE) {
            Some(own) if own == certificate => {}
            Some(_) => {
                warnings.push(format!("tlsCertPath is ignored, because all ports serve {CERTIFICATE}"));
            }
            None => {
                let key = key.unwrap_or_else(|| format!("{home}/conf/tls/rocketmq.key"));
                self.values.extend([
                    (CERTIFICATE, certificate),
                    (KEY, key),
                    (PASSWORD, password.unwrap_or_default()),
                ]);
            }
        }
    }
}

/// Returns the value of the last `-D` option of this name.
pub fn java_property(variable: Lookup<'_>, name: &str) -> Option<String> {
    let options = JAVA_VARIABLES.into_iter().filter_map(variable).collect::<Vec<_>>().join(" ");
    let value = properties_in(&options).filter(|(known, _)| *known == name).last();
    value.map(|(_, value)| value.to_owned()).filter(|value| !value.is_empty())
}

/// Returns the names and values of the `-D` options.
fn properties_in(options: &str) -> impl Iterator<Item = (&str, &str)> {
    let properties =
        options.split_whitespace().filter_map(|option| unquoted(option).strip_prefix("-D")?.split_once('='));
    properties.map(|(name, value)| (name, unquoted(value)))
}

fn unquoted(text: &str) -> &str {
    let without = |quote: char| text.strip_prefix(quote)?.strip_suffix(quote);
    without('"').or_else(|| without('\'')).unwrap_or(text)
}
