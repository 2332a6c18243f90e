//! The users in force, prepared for checks. They are the configured users, from flags and files, over the stored ones.
//!
//! A configured user is never stored. The store may add policies for other resources to it, and a password if it has none.

use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;

use rmq_lite_protocol::signature::Key;

use crate::index::Index;
use crate::plain::{Account, AddressPattern};
use crate::policy::{Decision, Need, Policy};
use crate::user::{User, Users};

/// Where a user is defined.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    /// In the broker's store, through mqadmin, the HTTP API or a seed.
    Stored,
    /// By `--user`.
    Flag,
    File(PathBuf),
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Stored => f.write_str("the store"),
            Self::Flag => f.write_str("`--user`"),
            Self::File(path) => path.display().fmt(f),
        }
    }
}

/// What flags and files define.
#[derive(Debug, Default)]
pub(crate) struct Configured {
    pub(crate) users: BTreeMap<String, Definition>,
    pub(crate) white_list: Vec<AddressPattern>,
    pub(crate) secret_files: Vec<PathBuf>,
    pub(crate) warnings: Vec<String>,
}

#[derive(Debug)]
pub(crate) struct Definition {
    pub(crate) user: Arc<User>,
    pub(crate) origin: Origin,
    /// The 4.x account, which decides instead of the user's policies.
    pub(crate) account: Option<Arc<Account>>,
}

impl Configured {
    /// Adds a user unless its name is taken, and returns the definition that counts.
    pub(crate) fn define(
        &mut self,
        user: User,
        origin: Origin,
        account: Option<Arc<Account>>,
    ) -> &mut Definition {
        self.users.entry(user.name.clone()).or_insert(Definition { user: Arc::new(user), origin, account })
    }
}

/// Why a user may or may not do something.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Allowed: the user is a Super user.
    Super,
    /// Allowed: policies are not applied, or not to this caller.
    Unchecked,
    /// This policy decides.
    Policy(Policy),
    /// Denied: no policy matches.
    NoPolicy,
    /// The permissions of a 4.x account decide.
    Account { allows: bool },
    /// Denied: the user is disabled.
    Disabled,
    /// Denied: there is no such user.
    UnknownUser,
}

impl Verdict {
    pub fn allows(&self) -> bool {
        match self {
            Self::Super | Self::Unchecked => true,
            Self::Policy(policy) => policy.decision == Decision::Allow,
            Self::Account { allows } => *allows,
            Self::NoPolicy | Self::Disabled | Self::UnknownUser => false,
        }
    }
}

/// One user in force.
pub(crate) struct Member {
    pub(crate) user: Arc<User>,
    pub(crate) origin: Origin,
    pub(crate) account: Option<Arc<Account>>,
    pub(crate) key: Option<Key>,
    index: Index,
    /// Passed on from change to change for as long as the user stays enabled and keeps its password.
    credentials_id: Arc<()>,
}

impl Member {
    pub(crate) fn new(user: Arc<User>, origin: Origin, account: Option<Arc<Account>>) -> Self {
        Self {
            key: user.password.as_ref().map(Key::new),
            index: Index::of(&user.policies),
            credentials_id: Arc::default(),
            user,
            origin,
            account,
        }
    }

    /// The same as [`Member::verdict`], without a copy of the policy.
    pub(crate) fn allows(&self, need: &Need<'_>, from: IpAddr) -> bool {
        if let Some(account) = &self.account {
            return account.allows(need);
        }
        let deciding = || self.index.find(&self.user.policies, need, from);
        self.user.enabled
            && (self.user.is_super() || deciding().is_some_and(|it| it.decision == Decision::Allow))
    }

    pub(crate) fn verdict(&self, need: &Need<'_>, from: IpAddr) -> Verdict {
        match &self.account {
            Some(account) => Verdict::Account { allows: account.allows(need) },
            None if !self.user.enabled => Verdict::Disabled,
            None if self.user.is_super() => Verdict::Super,
            None => self
                .index
                .find(&self.user.policies, need, from)
                .cloned()
                .map_or(Verdict::NoPolicy, Verdict::Policy),
        }
    }
}

/// A user at one moment, by which a session or a stream notices changes.
#[derive(Clone)]
pub struct UserVersion(pub(crate) Arc<Member>);

impl UserVersion {
    /// Says whether the user has existed, been enabled and had the same password since `earlier`, a version from the same broker.
    pub fn keeps_credentials_of(&self, earlier: &Self) -> bool {
        Arc::ptr_eq(&self.0.credentials_id, &earlier.0.credentials_id)
    }

    /// Says whether both are the same user with the same policies.
    pub fn has_permissions_of(&self, other: &Self) -> bool {
        let account = |version: &Self| version.0.account.as_ref().map(Arc::as_ptr);
        Arc::ptr_eq(&self.0, &other.0) || (self.0.user == other.0.user && account(self) == account(other))
    }
}

/// Replaced as a whole at each change, so that checks take no lock.
#[derive(Default)]
pub(crate) struct Rules {
    pub(crate) members: HashMap<String, Arc<Member>>,
    pub(crate) configured: Arc<Configured>,
    pub(crate) stored: Arc<Users>,
    /// Counts the changes of `stored`.
    pub(crate) version: u64,
}

impl Rules {
    /// Returns the rules that follow these; unchanged users are not prepared again.
    pub(crate) fn next(&self, configured: Arc<Configured>, stored: Arc<Users>) -> Self {
        let mut members = HashMap::new();
        let mut add = |user: Arc<User>, origin: Origin, account: Option<Arc<Account>>| {
            let is_same = |former: &&Arc<Member>| {
                Arc::ptr_eq(&former.user, &user) && former.origin == origin && former.account.is_none()
            };
            let former = self.members.get(&user.name);
            let member = former.filter(is_same).cloned().unwrap_or_else(|| {
                let kept = former.filter(|former| user.enabled && former.user.password == user.password);
                let credentials_id = kept.map_or_default(|former| former.credentials_id.clone());
                Arc::new(Member { credentials_id, ..Member::new(user, origin, account) })
            });
            members.insert(member.user.name.clone(), member);
        };
        for user in stored.values().filter(|user| !configured.users.contains_key(&user.name)) {
            add(user.clone(), Origin::Stored, None);
        }
        for (name, definition) in &configured.users {
            let mut user = definition.user.clone();
            if let Some(extra) = stored.get(name).filter(|_| definition.account.is_none()) {
                let user = Arc::make_mut(&mut user);
                let own = user.policies.clone();
                user.merge(extra.policies.iter().cloned().chain(own));
                user.password = user.password.take().or_else(|| extra.password.clone());
            }
            add(user, definition.origin.clone(), definition.account.clone());
        }
        let version = self.version + u64::from(!Arc::ptr_eq(&stored, &self.stored));
        Self { members, configured, stored, version }
    }
}
