//! Changes of users and policies, for mqadmin and the HTTP API. The caller checks the permission first and saves afterwards.
//! Mirrors `AdminBrokerProcessor` and the two metadata managers.

use std::sync::Arc;

use rmq_lite_protocol::signature::Secret;
use rmq_lite_protocol::wire::code::response;
use rmq_lite_text::{CodedText, coded};

use crate::acl::Acl;
use crate::policy::{Policy, PolicyType, Resource};
use crate::rules::{Definition, Origin};
use crate::user::{self, User, UserType};

/// A change of one user.
#[derive(Clone, Debug)]
pub enum Change {
    /// `enabled` is true and `user_type` is Normal, unless given.
    Create(Attributes),
    /// Changes what is given.
    Update(Attributes),
    /// Also deletes the user's policies. Succeeds if there is no such user.
    Delete,
    /// Adds policies, and replaces those for the same type and resource.
    PutPolicies(Vec<Policy>),
    /// Deletes the policy for one resource, or all.
    DeletePolicies(Option<(PolicyType, Resource)>),
}

#[derive(Clone, Debug, Default)]
pub struct Attributes {
    pub password: Option<Secret>,
    pub user_type: Option<UserType>,
    pub enabled: Option<bool>,
}

/// Why nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Rejection {
    UserExists,
    UnknownUser,
    /// Policies for a user that does not exist.
    UnknownSubject(String),
    BlankPassword,
    InvalidStatus,
    /// Only a Super user may create or promote one.
    NotSuper {
        verb: &'static str,
        is_stored: bool,
    },
    NoAcl,
    NoPolicies,
    InvalidResource,
    NoActions,
    AnyAction,
    EmptySourceIp,
    InvalidSourceIp,
    InvalidDecision,
    /// A limit is exceeded, or a flag or file defines what was to be changed.
    Other(CodedText),
}

impl Rejection {
    /// Returns Apache's response code and message.
    pub fn response(&self) -> (i32, String) {
        let remark = match self {
            Self::UserExists => "The user is existed",
            Self::UnknownUser => "The user is not exist",
            Self::BlankPassword => "password can not be blank",
            Self::InvalidStatus => "The user status must be enable or disable.",
            Self::NoAcl => "The acl is not exist.",
            Self::NoPolicies => "The policies is empty.",
            Self::InvalidResource => "The resource is null.",
            Self::NoActions => "The actions is empty.",
            Self::AnyAction => "The actions can not be Any.",
            Self::EmptySourceIp => "The source ip is empty.",
            Self::InvalidSourceIp => "The source ip is invalid.",
            Self::InvalidDecision => "The decision is null or illegal.",
            Self::UnknownSubject(name) => &format!("The subject of User:{name} is not exist."),
            Self::Other(text) => &text.to_string(),
            Self::NotSuper { verb, is_stored } => {
                let code = if *is_stored { response::NO_PERMISSION } else { response::SYSTEM_ERROR };
                return (code, format!("The super user can only be {verb} by super user"));
            }
        };
        (response::NO_PERMISSION, remark.to_owned())
    }
}

impl Acl {
    /// Applies a change at once; `by_super` says whether the caller is a Super user.
    pub fn change(&self, name: &str, change: Change, by_super: bool) -> Result<(), Rejection> {
        let mut state = self.state.lock();
        let rules = self.rules.load();
        let current = rules.members.get(name).map(|member| &*member.user);
        check_rank(&change, current, by_super)?;
        let definition = rules.configured.users.get(name);
        if let Some(definition) = definition {
            check_not_configured(&change, definition)?;
        }
        // For a configured user, only what its definition leaves open is stored.
        let addition = || definition.map(|_| User::addition(name, None));
        let stored = rules.stored.get(name).map(|user| User::clone(user)).or_else(addition);
        let unknown_subject = || Rejection::UnknownSubject(name.to_owned());
        let changed = match change {
            // What is left of a configured user does not block its name.
            Change::Create(_)
                if current.is_some_and(|it| definition.is_some() || it.password.is_some() || it.enabled) =>
            {
                return Err(Rejection::UserExists);
            }
            Change::Create(attributes) => {
                let user = attributes.applied(User::new(name, None, UserType::Normal));
                user.password.as_ref().ok_or(Rejection::BlankPassword)?;
                Some(user)
            }
            Change::Update(attributes) if definition.is_some() => {
                let password =
                    attributes.password.filter(|_| definition.is_some_and(|it| it.user.password.is_none()));
                stored.map(|user| Attributes { password, ..Attributes::default() }.applied(user))
            }
            Change::Update(attributes) => Some(attributes.applied(stored.ok_or(Rejection::UnknownUser)?)),
            Change::Delete => None,
            Change::PutPolicies(policies) => {
                let mut user = stored.ok_or_else(unknown_subject)?;
                let is_defined =
                    |policy: &Policy| definition.is_some_and(|it| it.user.policies.contains(policy));
                user.merge(policies.into_iter().filter(|policy| !is_defined(policy)));
                Some(user)
            }
            Change::DeletePolicies(which) => {
                let mut user = stored.ok_or_else(unknown_subject)?;
                if user.policies.is_empty() {
                    return Err(Rejection::NoAcl);
                }
                user.policies.retain(|policy| !is_selected(policy, which.as_ref()));
                Some(user)
            }
        };
        let mut users = (*rules.stored).clone();
        match changed.filter(|user| Some(user) != addition().as_ref()) {
            Some(user) => users.insert(name.to_owned(), Arc::new(user)),
            None => users.remove(name),
        };
        if users.contains_key(name) {
            user::check_all(&users).map_err(Rejection::Other)?;
        }
        state.pending.retain(|user| user.name != name);
        self.store(users);
        Ok(())
    }
}

impl Attributes {
    fn applied(self, mut user: User) -> User {
        user.password = self.password.filter(|it| !it.expose().trim().is_empty()).or(user.password);
        user.user_type = self.user_type.unwrap_or(user.user_type);
        user.enabled = self.enabled.unwrap_or(user.enabled);
        user
    }
}

fn is_selected(policy: &Policy, which: Option<&(PolicyType, Resource)>) -> bool {
    which.is_none_or(|(policy_type, resource)| {
        policy.policy_type == *policy_type && policy.resource == *resource
    })
}

pub(crate) fn check_rank(change: &Change, current: Option<&User>, by_super: bool) -> Result<(), Rejection> {
    let promotes = |attributes: &Attributes| attributes.user_type == Some(UserType::Super);
    let (verb, is_stored) = match change {
        _ if by_super => return Ok(()),
        Change::Create(attributes) if promotes(attributes) => ("create", false),
        Change::Update(attributes) if promotes(attributes) => ("update", false),
        Change::Update(_) | Change::Delete if current.is_some_and(User::is_super) => ("update", true),
        _ => return Ok(()),
    };
    Err(Rejection::NotSuper { verb, is_stored })
}

/// Rejects a change of what a flag or file defines: the next start or reload would undo it.
fn check_not_configured(change: &Change, definition: &Definition) -> Result<(), Rejection> {
    let user = &definition.user;
    let conflicts = match change {
        Change::Create(_) => false,
        Change::Delete => true,
        Change::Update(attributes) => {
            let changed = attributes.clone().applied(User::clone(user));
            User { password: changed.password.filter(|_| user.password.is_some()), ..changed } != **user
        }
        Change::PutPolicies(policies) => {
            let replaces = |new: &Policy| user.policies.iter().any(|own| own.has_place_of(new) && own != new);
            definition.account.is_some() || policies.iter().any(replaces)
        }
        Change::DeletePolicies(which) => {
            user.policies.iter().any(|policy| is_selected(policy, which.as_ref()))
        }
    };
    if !conflicts {
        return Ok(());
    }
    let name = &user.name;
    Err(Rejection::Other(match &definition.origin {
        Origin::File(path) => coded!(
            "acl-defined-in-file",
            "user \"{name}\" is defined in {path}; change it there",
            name,
            path = path.display().to_string()
        ),
        Origin::Flag | Origin::Stored => {
            coded!(
                "acl-defined-by-flag",
                "user \"{name}\" is defined by `--user`; change it there and restart",
                name
            )
        }
    }))
}
