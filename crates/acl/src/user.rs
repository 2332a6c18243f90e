//! A [`User`] with its policies, in the form in which it is stored and replicated, and the limits of a table of users.

use std::collections::BTreeMap;
use std::sync::Arc;

use rmq_lite_protocol::signature::Secret;
use rmq_lite_text::{CodedText, coded, escape};
use serde::{Deserialize, Serialize};

use crate::policy::{Policy, words};

/// The Super user that a server has for its own requests and for commands on its machine. It gets a new secret at each start.
pub const LOCAL_USER: &str = "rmq-lite.local";

pub const USERS_MAX: usize = 10_000;
pub const NAME_BYTES_MAX: usize = 255;
pub const PASSWORD_BYTES_MAX: usize = 1_024;
/// Limit of all users and policies as JSON, so that a listing fits into one frame.
pub const TABLE_BYTES_MAX: usize = 8 << 20;
/// Limit of one user with its policies as JSON.
pub const USER_BYTES_MAX: usize = 1 << 20;

words! {
    /// A `Super` user may do everything; its policies are ignored.
    UserType { Normal, Super }
}

/// Users by name.
pub type Users = BTreeMap<String, Arc<User>>;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct User {
    pub name: String,
    /// Without one, nobody can act as this user. It is stored as it is, because it is the key of the signatures.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password: Option<Secret>,
    #[serde(rename = "type")]
    pub user_type: UserType,
    pub enabled: bool,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub policies: Vec<Policy>,
}

impl User {
    /// Makes an enabled user without policies.
    pub fn new(name: impl Into<String>, password: Option<Secret>, user_type: UserType) -> Self {
        Self { name: name.into(), password, user_type, enabled: true, policies: Vec::new() }
    }

    /// Makes what the store adds to a configured user. It is disabled, so that it grants nothing once the definition is gone.
    pub(crate) fn addition(name: impl Into<String>, password: Option<Secret>) -> Self {
        Self { enabled: false, ..Self::new(name, password, UserType::Normal) }
    }

    pub fn is_super(&self) -> bool {
        self.user_type == UserType::Super
    }

    /// Adds policies in order; one for the same type and resource replaces the existing one in its place.
    pub fn merge(&mut self, policies: impl IntoIterator<Item = Policy>) {
        let key = |policy: &Policy| (policy.policy_type, policy.resource.clone());
        let mut places = std::collections::HashMap::new();
        for policy in std::mem::take(&mut self.policies).into_iter().chain(policies) {
            let place = *places.entry(key(&policy)).or_insert(self.policies.len());
            if place == self.policies.len() {
                self.policies.push(policy);
            } else {
                self.policies[place] = policy;
            }
        }
    }

    /// Checks the name and the limits; returns the size as JSON.
    pub fn check(&self) -> Result<usize, CodedText> {
        let name = &self.name;
        if name.trim().is_empty() || name.len() > NAME_BYTES_MAX || name.contains(escape::is_control) {
            return Err(coded!(
                "acl-name-invalid",
                "a user's name must have 1 to {max} bytes and no control characters",
                max = NAME_BYTES_MAX
            ));
        }
        if name == LOCAL_USER {
            return Err(coded!("acl-name-reserved", "the name \"{name}\" is reserved for the server", name));
        }
        let is_invalid =
            |it: &Secret| it.expose().trim().is_empty() || it.expose().len() > PASSWORD_BYTES_MAX;
        if self.password.as_ref().is_some_and(is_invalid) {
            return Err(coded!(
                "acl-password-invalid",
                "the password of user \"{name}\" must have 1 to {max} bytes and not be blank",
                name,
                max = PASSWORD_BYTES_MAX
            ));
        }
        let bytes = serde_json::to_vec(self).map_or(usize::MAX, |json| json.len());
        if bytes > USER_BYTES_MAX {
            return Err(coded!(
                "acl-user-too-large",
                "the policies of user \"{name}\" take more than {max} bytes; use prefixes such as Topic:order*",
                name,
                max = USER_BYTES_MAX
            ));
        }
        Ok(bytes)
    }
}

/// Checks every user, and the limits of the whole table.
pub fn check_all(users: &Users) -> Result<(), CodedText> {
    let mut bytes = 0;
    for user in users.values() {
        bytes += user.check()?;
    }
    if users.len() > USERS_MAX || bytes > TABLE_BYTES_MAX {
        return Err(coded!(
            "acl-too-large",
            "at most {users} users and {bytes} bytes of users and policies are allowed",
            users = USERS_MAX,
            bytes = TABLE_BYTES_MAX
        ));
    }
    Ok(())
}

/// Makes a table; of users with the same name the last one counts.
pub fn table(users: impl IntoIterator<Item = User>) -> Users {
    let mut table = Users::new();
    for user in users {
        table.insert(user.name.clone(), Arc::new(user));
    }
    table
}
