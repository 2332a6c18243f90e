//! Decides for each address with which credentials and TLS settings a command connects to it.
//!
//! The user's own credentials win. Without them, a server on this machine gets those in its server file, and no other address does.

use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use rmq_lite_acl::settings::{USERS_VARIABLE, parse_credentials};
use rmq_lite_client::access::{self, Access, Origin};
use rmq_lite_commands::sign_in::{GivenUser, SignIn};
use rmq_lite_terminal::access_flags::AccessFlags;
use rmq_lite_tls::ServerTls;

use super::address::is_same;
use super::security_flags;
use crate::config::proxy_file;
use crate::server_file::{self, ServerFile};

/// Makes all further requests of this process use these settings. `directory` is that of the selected server, if any.
pub(super) fn install(sign_in: SignIn, directory: Option<PathBuf>) -> anyhow::Result<()> {
    install_with(sign_in, directory, None)
}

/// With `own`, the process is a server, whose settings for its own calls win.
fn install_with(
    sign_in: SignIn,
    directory: Option<PathBuf>,
    own: Option<Arc<ServerTls>>,
) -> anyhow::Result<()> {
    sign_in.check_tls()?;
    access::on_unverified(|web| {
        eprintln!(
            "rmq-lite: sending credentials to {web} without verifying its certificate; add `--tls-ca FILE` to verify it"
        );
    });
    let tls = OnceLock::new();
    let user = sign_in.user.as_ref().map(|user| (user.credentials.clone(), user.origin));
    // The server whose NameServer was used last. Only its routes can have the addresses that it advertises.
    let route_source = Mutex::new(None);
    access::install(Box::new(move |address| {
        let mut route_source = route_source.lock();
        let selected = directory.iter().filter_map(|directory| server_file::find(directory).ok());
        let found = selected.chain(server_file::running()).find_map(|server| {
            let advertised =
                server.advertised.get(address).filter(|_| *route_source == Some(server.endpoints.pid));
            Some((listed(&server, address).or(advertised.cloned())?, server))
        });
        let Some((listed, server)) = found else {
            let tls = match own.as_ref().and_then(|own| own.client()) {
                None => tls
                    .get_or_init(|| sign_in.tls().map_err(|cause| format!("{cause:#}")))
                    .clone()
                    .map_err(anyhow::Error::msg)?,
                own => own,
            };
            return Ok(Access { address: address.to_owned(), credentials: user.clone(), tls });
        };
        if server.endpoints.namesrv.as_ref() == Some(&listed) {
            *route_source = Some(server.endpoints.pid);
        }
        let tls = sign_in.local_tls(&server.endpoints.data_dir, server.enforces_tls())?;
        let local = server.credentials.map(|credentials| (credentials, Origin::LocalServer));
        // Another process may listen on `localhost` in the other address family.
        let address = if local.is_some() || tls.is_some() { listed } else { address.to_owned() };
        Ok(Access { address, credentials: user.clone().or(local), tls })
    }));
    Ok(())
}

/// Installs the settings with which `mqproxy` looks up brokers: as the user in its configuration file or in its first `--user`,
/// or else as `mqadmin` would, and with its own TLS settings.
pub(super) fn install_for_proxy(config: Option<&Path>, tls: Option<Arc<ServerTls>>) -> anyhow::Result<()> {
    let flag =
        |name| security_flags::variables().iter().find(|(known, _)| known == name).map(|(_, value)| value);
    let mut sign_in = SignIn::new(&AccessFlags::default())?;
    let first_user = flag(USERS_VARIABLE).and_then(|users| users.lines().next()).map(parse_credentials);
    let first_user =
        first_user.transpose().map_err(|problem| anyhow::anyhow!("cannot use `--user`: {problem}"))?;
    if let Some(credentials) = config.map(proxy_file::inner_credentials).transpose()?.flatten().or(first_user)
    {
        sign_in.user =
            Some(GivenUser { credentials, origin: Origin::Flag, source: "the configuration".to_owned() });
    }
    install_with(sign_in.with_apache_settings()?, None, tls)
}

/// Returns `host:port` as the server's file has it, if the server listens on that address.
fn listed(server: &ServerFile, written: &str) -> Option<String> {
    let it = &server.endpoints;
    let addresses = [&it.namesrv, &it.broker, &it.broker_fast, &it.slave, &it.grpc, &it.web];
    let listed =
        addresses.into_iter().flatten().chain(&it.members).find(|listed| is_same(written, listed))?;
    listed.rsplit("://").next().map(str::to_owned)
}
