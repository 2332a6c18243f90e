//! Connects a server's start to its [`ServerTls`].

use std::io;
use std::sync::Arc;

use rmq_lite_tls::settings::{CA_VARIABLE, ENABLED_VARIABLE};
use rmq_lite_tls::{Error, ServerTls};

use crate::config::Settings;
use crate::store::persist::PersistError;

/// Loads the certificates and keys, and logs the warnings about the settings.
pub(super) fn load(settings: &Settings) -> Result<Arc<ServerTls>, Error> {
    let tls = settings.tls()?;
    for warning in &tls.settings().warnings {
        tracing::warn!("{warning}");
    }
    Ok(Arc::new(tls))
}

/// Turns invalid settings into the error of a start.
pub(super) fn unusable(error: Error) -> PersistError {
    PersistError::Io { action: "use", path: error.subject.into(), cause: io::Error::other(error.problem) }
}

/// Returns the variables with which commands reach a server that enforces TLS.
pub(super) fn environment(tls: &ServerTls) -> Vec<(String, String)> {
    if !tls.is_enforcing() {
        return Vec::new();
    }
    let mut variables = vec![(ENABLED_VARIABLE.to_owned(), "true".to_owned())];
    variables.extend(tls.ca_path().map(|path| (CA_VARIABLE.to_owned(), path.display().to_string())));
    variables
}
