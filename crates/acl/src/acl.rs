//! [`Acl`]: one broker's users, and how they are loaded, replaced and reloaded. `check.rs` and `manage.rs` add its other methods.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use rmq_lite_protocol::signature::Credentials;
use rmq_lite_text::CodedText;

use crate::audit::Audit;
use crate::policy::Need;
use crate::rules::{Member, Origin, Rules, UserVersion, Verdict};
use crate::settings::{Fingerprint, Settings};
use crate::user::{self, User, UserType, Users};

/// Whether requests are checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protection {
    Off,
    /// Access control is switched on, but there has been no user since the start, so nothing is checked.
    NoUsers,
    On,
}

pub struct Acl {
    pub(crate) settings: Arc<Settings>,
    pub(crate) rules: ArcSwap<Rules>,
    /// Stays set when the last user is deleted.
    is_enforcing: AtomicBool,
    pub(crate) local: Arc<Member>,
    pub(crate) audit: Arc<Audit>,
    /// Held while the rules are replaced.
    pub(crate) state: Mutex<State>,
}

#[derive(Default)]
pub(crate) struct State {
    /// Initial users that no master or leader has listed yet. They survive [`Acl::replace_stored`].
    pub(crate) pending: Vec<User>,
    /// The files when they were last read, and when they were last looked at.
    read: Fingerprint,
    seen: Fingerprint,
    file_problem: Option<String>,
}

impl Acl {
    /// The brokers of one process share `local`, the credentials of [`user::LOCAL_USER`], and `audit`.
    pub fn new(settings: Arc<Settings>, local: &Credentials, audit: Arc<Audit>) -> Self {
        let local = User::new(&*local.access_key, Some(local.secret_key.clone()), UserType::Super);
        let acl = Self {
            rules: ArcSwap::default(),
            is_enforcing: AtomicBool::new(false),
            local: Arc::new(Member::new(Arc::new(local), Origin::Stored, None)),
            audit,
            state: Mutex::new(State { read: settings.fingerprint(&settings.configured), ..State::default() }),
            settings,
        };
        acl.publish(Rules::default().next(acl.settings.configured.clone(), Arc::default()));
        acl
    }

    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    pub fn audit(&self) -> &Arc<Audit> {
        &self.audit
    }

    #[inline]
    pub fn is_enforcing(&self) -> bool {
        self.is_enforcing.load(Ordering::Acquire)
    }

    /// Says whether requests must pass through a check, to be judged or recorded.
    #[inline]
    pub fn is_active(&self) -> bool {
        self.is_enforcing() || self.audit.is_recording()
    }

    pub fn protection(&self) -> Protection {
        match (self.settings.authenticates, self.is_enforcing()) {
            (_, true) => Protection::On,
            (true, false) => Protection::NoUsers,
            (false, false) => Protection::Off,
        }
    }

    /// Says whether a white list of a 4.x file exempts requests from this machine.
    pub fn exempts_loopback(&self) -> bool {
        let rules = self.rules.load();
        let accounts = rules.configured.users.values().filter_map(|definition| definition.account.as_ref());
        let mut patterns =
            accounts.flat_map(|account| &account.white_list).chain(&rules.configured.white_list);
        patterns.any(|it| it.contains(Ipv4Addr::LOCALHOST.into()) || it.contains(Ipv6Addr::LOCALHOST.into()))
    }

    /// Returns the credentials that only this process and commands on its machine know.
    pub fn local_credentials(&self) -> Credentials {
        credentials(&self.local.user).expect("the local user has a password")
    }

    /// Returns the credentials for other processes: `innerClientAuthenticationCredentials`, or else those of the first
    /// Super user in the configuration.
    pub fn peer_credentials(&self) -> Option<Credentials> {
        let rules = self.rules.load();
        let flags =
            self.settings.flag_users.iter().filter_map(|it| rules.configured.users.get(&it.access_key));
        let configured = flags.chain(rules.configured.users.values()).map(|definition| &*definition.user);
        let mut supers =
            configured.chain(&self.settings.initial_users).filter(|it| it.is_super() && it.enabled);
        self.settings.inner_credentials.clone().or_else(|| supers.find_map(credentials))
    }

    /// Returns the users in force by name, with their passwords.
    pub fn users(&self) -> Vec<(Arc<User>, Origin)> {
        let rules = self.rules.load();
        let mut users: Vec<_> =
            rules.members.values().map(|it| (it.user.clone(), it.origin.clone())).collect();
        users.sort_unstable_by(|one, other| one.0.name.cmp(&other.0.name));
        users
    }

    pub fn user(&self, name: &str) -> Option<(Arc<User>, Origin)> {
        self.rules.load().members.get(name).map(|it| (it.user.clone(), it.origin.clone()))
    }

    pub fn version_of(&self, name: &str) -> Option<UserVersion> {
        let rules = self.rules.load();
        let member = if name == user::LOCAL_USER { Some(&self.local) } else { rules.members.get(name) };
        member.cloned().map(UserVersion)
    }

    /// Says what the user's policies decide, whether or not they are applied.
    pub fn explain(&self, name: &str, need: &Need<'_>, from: IpAddr) -> Verdict {
        self.rules
            .load()
            .members
            .get(name)
            .map_or(Verdict::UnknownUser, |it| it.verdict(need, from.to_canonical()))
    }

    /// Returns the users that are saved and replicated, and a number that grows with each change of them.
    pub fn stored(&self) -> (Arc<Users>, u64) {
        let rules = self.rules.load();
        (rules.stored.clone(), rules.version)
    }

    /// Sets the stored users at a start or a restore, and adds the initial users that they lack.
    pub fn load(&self, mut stored: Users) -> Result<(), CodedText> {
        user::check_all(&stored)?;
        let mut state = self.state.lock();
        state.pending.clone_from(&self.settings.initial_users);
        add_missing(&mut stored, &state.pending);
        self.store(stored);
        Ok(())
    }

    /// Sets the stored users to those of a master or a leader.
    pub fn replace_stored(&self, mut stored: Users) {
        let mut state = self.state.lock();
        state.pending.retain(|user| !stored.contains_key(&user.name));
        add_missing(&mut stored, &state.pending);
        self.store(stored);
    }

    /// The caller holds `state`.
    pub(crate) fn store(&self, stored: Users) {
        let rules = self.rules.load();
        if *rules.stored != stored {
            self.publish(rules.next(rules.configured.clone(), Arc::new(stored)));
        }
    }

    fn publish(&self, rules: Rules) {
        let has_users = !rules.members.is_empty() || !rules.configured.white_list.is_empty();
        self.rules.store(Arc::new(rules));
        if has_users && self.settings.authenticates {
            self.is_enforcing.store(true, Ordering::Release);
        }
    }

    /// Reads the files again if they changed before the previous call and not since, so that a file is not read while it is
    /// being written. A file that cannot be used, or that has lost all its users, leaves the rules as they are. Blocks.
    pub fn reload_changed_files(&self) {
        let now = self.settings.fingerprint(&self.rules.load().configured);
        {
            let mut state = self.state.lock();
            if std::mem::replace(&mut state.seen, now.clone()) != now || state.read == now {
                return;
            }
            state.read = now;
        }
        let configured = self.settings.read_users().map_err(|cause| cause.to_string());
        let mut state = self.state.lock();
        let rules = self.rules.load();
        let in_files = |it: &crate::rules::Configured| it.users.values().any(|it| it.origin != Origin::Flag);
        let configured = configured.and_then(|configured| {
            if in_files(&rules.configured) && !in_files(&configured) {
                return Err(
                    "the ACL file is empty or missing; restart the server to remove all its users".to_owned()
                );
            }
            Ok(configured)
        });
        match configured {
            Ok(configured) => {
                configured
                    .warnings
                    .iter()
                    .for_each(|warning| tracing::warn!(target: "rmq_lite::acl", "{warning}"));
                tracing::info!(target: "rmq_lite::acl", users = configured.users.len(), "reloaded the ACL file");
                state.file_problem = None;
                self.publish(rules.next(Arc::new(configured), rules.stored.clone()));
            }
            Err(problem) => {
                tracing::warn!(target: "rmq_lite::acl", "{problem}; the previous rules stay in force");
                state.file_problem = Some(problem);
            }
        }
    }

    /// Returns why the changed files are not in force.
    pub fn file_problem(&self) -> Option<String> {
        self.state.lock().file_problem.clone()
    }
}

fn credentials(user: &User) -> Option<Credentials> {
    Some(Credentials { access_key: user.name.clone(), secret_key: user.password.clone()? })
}

fn add_missing(stored: &mut Users, initial: &[User]) {
    for user in initial {
        let existing = stored.entry(user.name.clone()).or_insert_with(|| Arc::new(user.clone()));
        if existing.password.is_none() {
            Arc::make_mut(existing).password.clone_from(&user.password);
        }
    }
}
