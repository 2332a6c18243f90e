//! Resolves the settings of access control from a server's keys and variables.

use std::path::Path;

use rmq_lite_acl::settings::SettingsError;

use super::keys::BrokerKeys;
use super::{Role, Settings};

/// Apache's keys for access control that `rmq-proxy.json` has too.
pub(super) const PROXY_KEYS: [&str; 6] = [
    "authenticationEnabled",
    "authorizationEnabled",
    "authenticationWhitelist",
    "authorizationWhitelist",
    "initAuthenticationUser",
    "innerClientAuthenticationCredentials",
];

/// Reads the files that the keys and variables name.
pub(crate) fn acl_settings(
    keys: &BrokerKeys,
    environment: &[(String, String)],
    config_file: Option<&Path>,
) -> Result<rmq_lite_acl::Settings, SettingsError> {
    let variable =
        |name: &str| environment.iter().rfind(|(known, _)| known == name).map(|(_, it)| it.clone());
    rmq_lite_acl::Settings::resolve(&|key| keys.get(key), &variable, config_file)
}

impl Settings {
    /// Returns the value of an `RMQ_LITE_…` variable, or of the flag that stands for it.
    pub(crate) fn variable(&self, name: &str) -> Option<&str> {
        self.choices.environment.iter().rfind(|(known, _)| known == name).map(|(_, value)| &**value)
    }

    /// A NameServer alone has no access control.
    pub(crate) fn acl(&self) -> Result<rmq_lite_acl::Settings, SettingsError> {
        if self.role == Role::NameServer {
            return Ok(rmq_lite_acl::Settings::default());
        }
        acl_settings(&self.broker, &self.choices.environment, self.config_file.as_deref())
    }
}
