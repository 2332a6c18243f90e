//! Connects a broker to its [`Acl`]: the check before every remoting request, and `config/acl.json` with the stored users.

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use rmq_lite_acl::permissions::{self, Context, Permission};
use rmq_lite_acl::settings::{SettingsError, is_access_key};
use rmq_lite_acl::{Acl, Audit, Credentials, Denial, Settings, Source, User, Users, user};
use rmq_lite_text::CodedText;
use rmq_lite_tls::ServerTls;
use serde::{Deserialize, Serialize};

use super::Broker;
use super::persist::PersistError;
use crate::clock::Clock;
use crate::config::properties;
use crate::lifecycle::blocking;
use crate::os;
use crate::remoting::client::ClientOptions;
use crate::remoting::{Peer, Refusal};
use crate::wire::code::{request, response};
use crate::wire::command::Command;

mod forward;
pub(super) mod handlers;
pub(crate) mod replicas;

use replicas::Siblings;

pub(crate) const ACL_FILE: &str = "acl.json";
/// From this size on, reading a body for its topics and groups must not hold up other connections.
const LARGE_BODY_BYTES: usize = 32 << 10;
/// What the remarks of denials contain under `aclEnable`, where their code is that of any error.
const PLAIN_DENIALS: [&str; 4] =
    ["AclException", "No accessKey is configured", "No acl config for", "Check signature failed"];

/// What the brokers of one process have in common.
#[derive(Clone)]
pub(crate) struct SharedAccess {
    pub(crate) settings: Arc<Settings>,
    pub(crate) audit: Arc<Audit>,
    /// The credentials of the server's own Super user.
    pub(crate) local: Credentials,
    /// Whether the NameServer is in this process, and so knows that user.
    pub(crate) has_name_server: bool,
    pub(crate) tls: Arc<ServerTls>,
    pub(crate) siblings: Arc<Siblings>,
}

impl SharedAccess {
    pub(crate) fn new(settings: Settings, clock: &Clock, has_name_server: bool) -> Self {
        let clock = clock.clone();
        Self {
            settings: Arc::new(settings),
            audit: Arc::new(Audit::new(move || clock.now_ms())),
            local: Credentials::new(user::LOCAL_USER, rmq_lite_tls::random_token()),
            has_name_server,
            tls: Arc::default(),
            siblings: Arc::default(),
        }
    }

    /// Makes the users of one broker; [`Broker::with_access`] loads the stored ones.
    pub(crate) fn for_broker(&self) -> Access {
        let acl = Arc::new(Acl::new(self.settings.clone(), &self.local, self.audit.clone()));
        Access {
            acl,
            tls: self.tls.clone(),
            siblings: self.siblings.clone(),
            has_name_server: self.has_name_server,
            saved_version: Arc::default(),
        }
    }
}

/// One broker's access control. It remains while the broker is stopped.
#[derive(Clone)]
pub(crate) struct Access {
    pub(crate) acl: Arc<Acl>,
    tls: Arc<ServerTls>,
    siblings: Arc<Siblings>,
    has_name_server: bool,
    saved_version: Arc<AtomicU64>,
}

#[derive(Serialize, Deserialize)]
struct AclFile {
    users: Vec<User>,
}

/// Reads the stored users of a store's `config` directory. There is no backup to fall back to: it could restore a revoked
/// permission.
pub(crate) fn read_stored(config_dir: &Path) -> Result<Users, PersistError> {
    let path = config_dir.join(ACL_FILE);
    let parse = |bytes: Vec<u8>| {
        // The parser's message may quote a password.
        let broken = |cause: serde_json::Error| format!("line {} is invalid; repair the file", cause.line());
        serde_json::from_slice::<AclFile>(&bytes).map_err(|cause| io::Error::other(broken(cause)))
    };
    match rmq_lite_acl::file::read(&path).and_then(parse) {
        Ok(file) => Ok(user::table(file.users)),
        Err(cause) if cause.kind() == io::ErrorKind::NotFound => Ok(Users::new()),
        Err(cause) => Err(PersistError::Io { action: "read", path, cause }),
    }
}

/// Replaces the stored users with a file that only its owner can read.
pub(crate) fn write_stored(config_dir: &Path, users: &Users) -> Result<(), PersistError> {
    let path = config_dir.join(ACL_FILE);
    let write = || {
        std::fs::create_dir_all(config_dir)?;
        let users = users.values().map(|user| User::clone(user)).collect();
        let fresh = config_dir.join(format!("{ACL_FILE}.tmp"));
        let mut options = std::fs::File::options();
        os::set_mode(options.write(true).create(true).truncate(true), 0o600);
        let mut file = options.open(&fresh)?;
        file.write_all(&serde_json::to_vec(&AclFile { users })?)?;
        file.sync_data()?;
        drop(file);
        os::rename(&fresh, &path)?;
        os::open_dir(config_dir)?.map_or(Ok(()), |dir| os::sync_dir(&dir))
    };
    write().map_err(|cause| PersistError::Io { action: "write", path: path.clone(), cause })
}

/// Turns invalid settings into the error of a start.
pub(crate) fn unusable(error: SettingsError) -> PersistError {
    PersistError::Io {
        action: "use",
        path: PathBuf::from(error.subject),
        cause: io::Error::other(error.problem),
    }
}

impl Access {
    pub(super) fn load(&self, config_dir: &Path) -> Result<(), PersistError> {
        let stored = read_stored(config_dir)?;
        if stored.is_empty() && self.acl.settings().authenticates && config_dir.join("users/CURRENT").exists()
        {
            tracing::warn!(
                "cannot read the users that Apache RocketMQ keeps in RocksDB; copy them from a running Apache broker with \
                 `rmq-lite mqadmin copyUser` and `copyAcl`"
            );
        }
        self.acl.load(stored.clone()).map_err(|problem| PersistError::Io {
            action: "read",
            path: config_dir.join(ACL_FILE),
            cause: io::Error::other(problem.to_string()),
        })?;
        let (loaded, version) = self.acl.stored();
        if *loaded != stored {
            write_stored(config_dir, &loaded)?;
        }
        self.saved_version.store(version, Ordering::Relaxed);
        Ok(())
    }

    /// Writes the stored users if they have changed, and says whether they had.
    pub(super) fn save(&self, config_dir: &Path) -> Result<bool, PersistError> {
        let (users, version) = self.acl.stored();
        if self.saved_version.load(Ordering::Relaxed) == version {
            return Ok(false);
        }
        self.siblings.copy_to_slave();
        write_stored(config_dir, &users)?;
        self.saved_version.store(version, Ordering::Relaxed);
        Ok(true)
    }
}

/// Returns where a peer's requests come from.
pub(crate) fn source_of(peer: &Peer) -> Source {
    Source { connected: peer.socket_address().ip(), claimed: peer.address().ip() }
}

/// Says whether another server's access control has denied a request.
pub(super) fn is_denial(response: &Command) -> bool {
    let remark = response.remark.as_deref().unwrap_or_default();
    response.code == response::NO_PERMISSION || PLAIN_DENIALS.iter().any(|denial| remark.contains(denial))
}

pub(crate) fn refusal(denial: Denial) -> Refusal {
    Refusal::new(denial.code(), denial.remark())
}

impl Broker {
    pub(crate) fn acl(&self) -> &Arc<Acl> {
        &self.access.acl
    }

    /// Returns the TLS state of the server.
    pub(crate) fn tls(&self) -> &Arc<ServerTls> {
        &self.access.tls
    }

    /// Resolves when changes of users and policies are on disk, and in a Raft group on a majority.
    pub(crate) fn acl_saved(&self) -> impl Future<Output = Result<(), CodedText>> + Send + 'static + use<> {
        self.saving.flush(&[ACL_FILE])
    }

    /// Returns how the broker connects to a NameServer.
    pub(super) fn name_server_client(&self) -> ClientOptions {
        let acl = self.acl();
        let local =
            (self.access.has_name_server && acl.settings().authenticates).then(|| acl.local_credentials());
        ClientOptions { credentials: local.or_else(|| acl.peer_credentials()), tls: self.tls().client() }
    }

    /// Calls `check` with what permissions depend on.
    pub(crate) fn with_acl_context<T>(&self, check: impl FnOnce(&Context<'_>) -> T) -> T {
        check(&Context {
            cluster: &self.acl().settings().cluster,
            record_at: &|offset| self.record_at(offset),
        })
    }

    /// Checks a request before it is routed.
    pub(super) fn check_access(&self, command: &Command, peer: &Peer) -> Result<(), Refusal> {
        let permission = permissions::of_broker(command.code).unwrap_or(Permission::Unserved);
        let admit = || {
            self.with_acl_context(|context| self.acl().admit(command, source_of(peer), permission, context))
        };
        let is_slow = permission == Permission::Body && command.body.len() >= LARGE_BODY_BYTES;
        let is_enforcing = self.acl().is_enforcing();
        let admitted = if is_slow { blocking(admit) } else { admit() };
        let identity = admitted.map_err(refusal)?;
        if command.code == request::UPDATE_BROKER_CONFIG
            && !identity.is_super()
            && changes_access(&command.body)
        {
            return Err(Refusal::new(
                response::NO_PERMISSION,
                "only a Super user may change the keys of access control",
            ));
        }
        // The log has every topic's messages.
        if identity.is_super() {
            self.admit_slave(command, is_enforcing, peer);
        }
        Ok(())
    }
}

/// Says whether a change of the configuration could create a Super user, or turn the check off.
fn changes_access(body: &[u8]) -> bool {
    let parsed = blocking(|| properties::parse(body));
    parsed.is_ok_and(|parsed| parsed.entries.iter().any(|entry| is_access_key(&entry.key)))
}

/// Checks a request to the NameServer of this process.
pub(crate) fn check_name_server_access(acl: &Acl, command: &Command, peer: &Peer) -> Result<(), Refusal> {
    let Some(permissions::NameServerAccess::Protected(permission)) =
        permissions::of_name_server(command.code)
    else {
        return Ok(());
    };
    let context = Context { cluster: &acl.settings().cluster, record_at: &|_| None };
    acl.admit(command, source_of(peer), permission, &context).map(drop).map_err(refusal)
}
