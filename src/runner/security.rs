//! Access control under `run`: a token for the test libraries, no variables of another server, and evidence without secrets.

use std::io;
use std::path::Path;

use anyhow::Context as _;
use rmq_lite_acl::settings::{FILE_VARIABLE, USERS_VARIABLE};
use rmq_lite_acl::{User, user};
use rmq_lite_tls::settings::{CA_VARIABLE, ENABLED_VARIABLE};

use crate::broker::access::{ACL_FILE, read_stored, write_stored};
use crate::config::keys::BrokerKeys;
use crate::config::{Settings, WebChanges};
use crate::server::credentials;

const TOKEN_VARIABLE: &str = "RMQ_LITE_WEB_TOKEN";

/// Gives a server with access control a `--web-token`, which counts as a Super user. The first `--user` may be the application's,
/// and must not need the permissions for resets and waits.
pub(crate) fn add_token(settings: &mut Settings) {
    if settings.choices.web_changes == WebChanges::Allowed && is_secured(settings) {
        settings.web_changes = WebChanges::WithToken(rmq_lite_tls::random_token());
        settings.choices.web_changes = settings.web_changes.clone();
    }
}

/// Returns the variable in which test libraries find the token of a server with access control.
pub(crate) fn token_variable(settings: &Settings) -> Option<(String, String)> {
    let WebChanges::WithToken(token) = &settings.web_changes else { return None };
    is_secured(settings).then(|| (TOKEN_VARIABLE.to_owned(), token.clone()))
}

/// Returns the variables of `--user` and `--acl`, for a server in a test's own process and working directory.
pub(crate) fn start_variables(settings: &Settings) -> Vec<(String, String)> {
    let Ok(acl) = settings.acl() else { return Vec::new() };
    let users = acl.flag_users.iter().map(|it| format!("{}:pass:{}", it.access_key, it.secret_key.expose()));
    let file = acl.file.as_ref().and_then(|path| std::path::absolute(path).ok());
    let file = file.map_or_default(|path| path.to_string_lossy().into_owned());
    let variables = [(USERS_VARIABLE, users.collect::<Vec<_>>().join("\n")), (FILE_VARIABLE, file)];
    variables
        .into_iter()
        .filter(|(_, value)| !value.is_empty())
        .map(|(name, value)| (name.to_owned(), value))
        .collect()
}

/// Returns the names of the credentials and TLS variables that an enclosing `run` or `rmq-lite env` has set for its own server.
/// Those that the user has set for the command are not among them.
pub(crate) fn variables_of_outer_server() -> Vec<String> {
    let mut names = credentials::inherited_variables();
    if ["RMQ_LITE_BROKER", ENABLED_VARIABLE].iter().all(|name| std::env::var_os(name).is_some()) {
        names.extend([ENABLED_VARIABLE, CA_VARIABLE].map(str::to_owned));
    }
    names
}

/// Invalid settings count as secured; the start reports them.
fn is_secured(settings: &Settings) -> bool {
    settings.acl().ok().is_none_or(|acl| acl.authenticates)
}

/// Removes the passwords of stored users from the stopped server's files below `evidence`. A store elsewhere is
/// the user's, and is left alone.
pub(crate) fn remove_secrets(settings: &Settings, evidence: &Path) -> anyhow::Result<()> {
    let evidence = std::path::absolute(evidence)?;
    let is_inside = |path: &Path| std::path::absolute(path).is_ok_and(|path| path.starts_with(&evidence));
    let remove = || {
        let brokers = settings.further_brokers().map(|further| &further.keys).chain([&settings.broker]);
        let roots: Vec<_> = brokers.map(BrokerKeys::store_root).filter(|root| is_inside(root)).collect();
        // A follower may never have saved a user that its journal has.
        let had_users =
            is_secured(settings) || roots.iter().any(|root| root.join("config").join(ACL_FILE).exists());
        for root in roots {
            let users = read_stored(&root.join("config"))?;
            if !users.is_empty() {
                let users = users.values().map(|user| User { password: None, ..User::clone(user) });
                write_stored(&root.join("config"), &user::table(users))?;
            }
            // A Raft member's journal has the passwords too, also those of deleted users.
            if had_users {
                remove_directory(&root.join(crate::raft::DIRECTORY))?;
            }
        }
        anyhow::Ok(())
    };
    remove()
        .with_context(|| format!("cannot remove the secrets from {}; do not publish it", evidence.display()))
}

fn remove_directory(path: &Path) -> io::Result<()> {
    match std::fs::remove_dir_all(path) {
        Err(cause) if cause.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}
