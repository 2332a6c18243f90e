//! Resolves the TLS settings from a server's keys and variables, and loads the files that they name.

use rmq_lite_tls::settings::Sources;
use rmq_lite_tls::{Error, ServerTls};

use super::{Role, Settings, proxy_file};

impl Settings {
    pub(crate) fn tls(&self) -> Result<ServerTls, Error> {
        let proxy_keys = self.choices.proxy_config.as_deref().map(proxy_file::tls_keys).transpose()?;
        let is_name_server = self.role == Role::NameServer;
        let settings = rmq_lite_tls::Settings::resolve(&Sources {
            variable: &|name| self.variable(name).map(str::to_owned),
            key: &|key| if is_name_server { self.namesrv.get(key) } else { self.broker.get(key) },
            proxy_key: &|key| proxy_keys.as_ref()?.get(key).cloned(),
            has_both_roles: self.role == Role::Everything,
        })?;
        let mut hosts = Vec::from_iter((!self.bind.is_unspecified()).then(|| self.bind.to_string()));
        hosts.extend(self.advertise.as_ref().map(|advertise| advertise.host.clone()));
        hosts.extend(self.broker.broker_ip1.clone());
        ServerTls::new(settings, &self.data_dir, hosts)
    }
}
