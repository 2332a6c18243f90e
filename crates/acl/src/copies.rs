//! Users that come from elsewhere: a master's listing, a Raft leader's table, a seed file, or a change that is sent to every broker.

use std::sync::Arc;

use rmq_lite_protocol::signature::Credentials;
use rmq_lite_text::CodedText;
use rmq_lite_text::document::shown;

use crate::acl::Acl;
use crate::manage::{self, Change, Rejection};
use crate::user::{self, User, UserType, Users};
use crate::wire::{AclInfo, UserInfo, user_of};

/// Most warnings about the users of one seed file or listing; further ones are counted.
const WARNINGS_MAX: usize = 20;

/// The users to store, and what a person should know about them.
#[derive(Debug, Default)]
pub struct Copied {
    pub stored: Users,
    pub warnings: Vec<String>,
}

impl Acl {
    /// Returns the credentials of a slave in a process of its own: those for peers, or else a stored Super user's.
    pub fn slave_credentials(&self) -> Option<Credentials> {
        self.peer_credentials().or_else(|| {
            let (stored, _) = self.stored();
            stored.values().filter(|user| user.is_super() && user.enabled).find_map(|user| {
                Some(Credentials { access_key: user.name.clone(), secret_key: user.password.clone()? })
            })
        })
    }

    /// Says whether a stored user is more than what each start creates.
    pub fn has_own_users(&self) -> bool {
        self.stored().0.values().any(|user| !self.settings.initial_users.contains(user))
    }

    /// Sets the stored users to exactly those of a Raft group. Initial users that the group lacks wait for
    /// [`Acl::replace_stored`], which a new leader calls, so that all members always have the same users.
    pub fn follow_group(&self, stored: Users) {
        let mut state = self.state.lock();
        state.pending.retain(|user| !stored.contains_key(&user.name));
        self.store(stored);
    }

    /// Sets the stored users to those of a master in the same process.
    pub fn follow_master(&self, master: &Self) {
        // Read under the lock, so that an older table never replaces a newer one.
        let _state = self.state.lock();
        self.store(Users::clone(&master.stored().0));
    }

    /// Fails if only a Super user may make this change, and the caller is none.
    pub fn check_rank(&self, name: &str, change: &Change, by_super: bool) -> Result<(), Rejection> {
        manage::check_rank(change, self.user(name).as_ref().map(|(user, _)| &**user), by_super)
    }

    /// Like [`Acl::change`], for a change that replication may have brought already.
    pub fn change_again(&self, name: &str, change: Change, by_super: bool) -> Result<(), Rejection> {
        match (self.change(name, change.clone(), by_super), change) {
            (Err(Rejection::NoAcl), Change::DeletePolicies(_)) => Ok(()),
            (Err(Rejection::UserExists), Change::Create(attributes)) => {
                let is_same = self.user(name).is_some_and(|(user, _)| {
                    user.user_type == attributes.user_type.unwrap_or(UserType::Normal)
                        && user.enabled == attributes.enabled.unwrap_or(true)
                        // A master may withhold passwords.
                        && (user.password.is_none() || user.password == attributes.password)
                });
                if !is_same {
                    return Err(Rejection::UserExists);
                }
                self.change(name, Change::Update(attributes), by_super)
            }
            (changed, _) => changed,
        }
    }

    /// Returns what to store for the users of a seed file. A user without a password keeps the one that it has.
    pub fn seeded(&self, users: &[Arc<User>]) -> Copied {
        let (rules, mut warnings) = (self.rules.load(), Vec::new());
        let complete = |user: &Arc<User>| {
            let (mut user, name) = (User::clone(user), shown(&user.name));
            let definition = rules.configured.users.get(&user.name);
            let configured = definition.and_then(|definition| definition.user.password.as_ref());
            if let Some(definition) = definition
                && (user.password.as_ref().zip(configured).is_some_and(|(own, other)| own != other)
                    || definition.user.enabled && !user.enabled)
            {
                let origin = &definition.origin;
                warnings.push(format!("user \"{name}\" is defined by {origin}; only its policies are added"));
            }
            let initial = || self.settings.initial_users.iter().find(|initial| initial.name == user.name);
            let current = || rules.stored.get(&user.name).map(|it| &**it).or_else(initial)?.password.clone();
            user.password = user.password.clone().or_else(current);
            if user.password.is_none() && configured.is_none() {
                warnings.push(no_password(&user.name));
            }
            user
        };
        let stored = self.without_configured(users.iter().map(complete).collect());
        Copied { stored, warnings: shortened(warnings) }
    }

    /// Returns what a slave stores for its master's responses to `AUTH_LIST_USER` and, if it gave one, `AUTH_LIST_ACL`. What the
    /// master withholds stays as it is here. `caller` is the user that asked.
    pub fn listed_by_master(
        &self,
        caller: Option<&str>,
        listed: Vec<UserInfo>,
        acls: Option<Vec<AclInfo>>,
    ) -> Result<Copied, CodedText> {
        let is_normal_caller = |info: &UserInfo| {
            info.username.as_deref() == caller && info.parsed_type() != Some(UserType::Super)
        };
        let has_passwords =
            listed.iter().any(|info| info.password.is_some()) && !listed.iter().any(is_normal_caller);
        let mut warnings = Vec::new();
        if !has_passwords && !listed.is_empty() {
            warnings.push(
                "the master withholds passwords, so new users cannot sign in on this slave; set \
                 innerClientAuthenticationCredentials to a Super user of the master, or create them here too"
                    .to_owned(),
            );
        }
        let (current, mut users) = (self.stored().0, Users::new());
        for info in listed {
            let enabled = info.parsed_status().is_ok_and(|status| status != Some(false));
            let user_type = info.parsed_type().unwrap_or(UserType::Normal);
            let Some(name) = info.username else { continue };
            let former = current.get(&name);
            let kept = former.filter(|_| !has_passwords).and_then(|user| user.password.clone());
            let policies = former.filter(|_| acls.is_none()).map(|user| user.policies.clone());
            let (password, policies) = (info.password.or(kept), policies.unwrap_or_default());
            users.insert(name.clone(), Arc::new(User { name, password, user_type, enabled, policies }));
        }
        for acl in acls.into_iter().flatten() {
            let Some(user) = user_of(&acl.subject).and_then(|name| users.get_mut(name)) else { continue };
            let user = Arc::make_mut(user);
            match acl.parsed_policies() {
                Ok(policies) => user.merge(policies),
                Err(Rejection::NoPolicies) => {}
                // Without the unreadable policy, which may be a denial, the others could allow too much.
                Err(rejection) => {
                    let (name, problem) = (shown(&user.name), rejection.response().1);
                    warnings.push(format!("cannot copy the policies of user \"{name}\": {problem}"));
                    user.policies = current.get(&user.name).map_or_default(|it| it.policies.clone());
                }
            }
        }
        let stored = self.without_configured(users.into_values().map(Arc::unwrap_or_clone).collect());
        user::check_all(&stored)?;
        Ok(Copied { stored, warnings: shortened(warnings) })
    }

    /// Leaves out what flags and files define here. Of a configured user only additions remain.
    fn without_configured(&self, users: Vec<User>) -> Users {
        let rules = self.rules.load();
        let addition = |mut user: User| {
            let Some(definition) = rules.configured.users.get(&user.name) else { return Some(user) };
            user.policies
                .retain(|policy| !definition.user.policies.iter().any(|own| own.has_place_of(policy)));
            let password = user.password.filter(|_| definition.user.password.is_none());
            let adds = definition.account.is_none() && (password.is_some() || !user.policies.is_empty());
            adds.then(|| User { policies: user.policies, ..User::addition(user.name, password) })
        };
        user::table(users.into_iter().filter_map(addition))
    }
}

/// Returns the warning about a loaded user that has no password.
pub fn no_password(name: &str) -> String {
    format!(
        "user \"{}\" has no password and cannot sign in; set one with `rmq-lite mqadmin updateUser`",
        shown(name)
    )
}

/// Limits a list of warnings.
pub fn shortened(mut warnings: Vec<String>) -> Vec<String> {
    if warnings.len() > WARNINGS_MAX {
        let more = warnings.split_off(WARNINGS_MAX).len();
        warnings.push(format!("{more} more warnings about users are not shown"));
    }
    warnings
}
