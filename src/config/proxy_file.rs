//! `rmq-proxy.json`, the configuration file of Apache's proxy: the keys that have an effect are read, and of every other key a
//! person is told that it has none.

use std::collections::HashMap;
use std::path::Path;

use super::SettingsError;
use super::access::PROXY_KEYS;
use crate::document::{self, Content, Field, Node};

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

/// Reads a file.
pub fn read(path: &Path, warnings: &mut Vec<String>) -> Result<ProxyFile, SettingsError> {
    let broken = |problem: String| SettingsError::ProxyFile { path: path.to_owned(), problem };
    let mut file = ProxyFile::default();
    for Field { name: key, value, .. } in &fields(path)? {
        let text = value.as_text().map_or_else(|| value.to_json(), str::to_owned);
        match key.as_str() {
            "grpcServerPort" => {
                let port = text
                    .parse()
                    .map_err(|_| broken(format!("{key} is {text}, which is not a valid port")))?;
                file.port = Some(port);
            }
            "rocketMQClusterName" => file.cluster = Some(text),
            "namesrvAddr" => file.name_servers = Some(text),
            // They say what is so anyway: the mode is on the command line, and this is the only proxy of its cluster.
            "proxyMode" | "proxyClusterName" => {}
            key if PROXY_KEYS.contains(&key) || rmq_lite_tls::settings::PROXY_KEYS.contains(&key) => {}
            _ => warnings.push(format!("{}: {key} has no effect in rmq-lite", path.display())),
        }
    }
    Ok(file)
}

/// Returns the keys of access control, each with its value and line. In local mode they apply to the whole broker.
pub(crate) fn access_keys(path: &Path) -> Result<Vec<(&'static str, String, usize)>, SettingsError> {
    let access_key = |Field { name, value, line }: Field| {
        let key = PROXY_KEYS.into_iter().find(|key| *key == name && !value.is_null())?;
        Some((key, value.as_text().map_or_else(|| value.to_json(), str::to_owned), line))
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
        if rmq_lite_tls::settings::PROXY_KEYS.contains(&&*name) && !value.is_null() {
            keys.insert(name, value.as_text().map_or_else(|| value.to_json(), str::to_owned));
        }
    }
    Ok(keys)
}

fn fields(path: &Path) -> Result<Vec<Field>, SettingsError> {
    let bytes =
        std::fs::read(path).map_err(|source| SettingsError::File { path: path.to_owned(), source })?;
    let broken = |problem: String| SettingsError::ProxyFile { path: path.to_owned(), problem };
    let items = document::items(&bytes, &[]).map_err(|cause| broken(cause.to_string()))?;
    match <[Node; 1]>::try_from(items) {
        Ok([Node { content: Content::Object(fields), .. }]) => Ok(fields),
        _ => Err(broken("expected one JSON object, such as {\"grpcServerPort\": 8081}".to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The port is read as a number or a text, keys without effect are told, and a file that is none is refused.
    #[test]
    fn files() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let read = |text: &str| {
            std::fs::write(file.path(), text).unwrap();
            let mut warnings = Vec::new();
            let read = super::read(file.path(), &mut warnings).map_err(|problem| problem.to_string());
            (read, warnings.len())
        };
        let brokers = r#"{"rocketMQClusterName": "c", "namesrvAddr": "a:1;b:2", "proxyMode": "cluster"}"#;
        let (cluster, name_servers) = (Some("c".to_owned()), Some("a:1;b:2".to_owned()));
        assert_eq!(read(brokers), (Ok(ProxyFile { port: None, cluster, name_servers }), 0));
        let port = Ok(ProxyFile { port: Some(18_081), ..ProxyFile::default() });
        assert_eq!(read(r#"{"grpcServerPort": 18081, "maxMessageSize": 5}"#), (port.clone(), 1));
        assert_eq!(read(r#"{"grpcServerPort": "18081"}"#).0, port);
        for text in ["", "[]", r#"{"grpcServerPort": 70000}"#, r#"{"grpcServerPort": null}"#] {
            assert!(read(text).0.is_err(), "{text}");
        }
    }
}
