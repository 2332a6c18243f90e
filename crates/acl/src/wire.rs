//! The JSON bodies of the requests 3001 to 3010. Mirrors `UserInfo`, `AclInfo` and their converters.

use rmq_lite_protocol::signature::Secret;
use serde::{Deserialize, Serialize};

use crate::manage::Rejection;
use crate::policy::{Action, Decision, Network, Policy, PolicyType, Resource};
use crate::user::{User, UserType};

const SUBJECT_PREFIX: &str = "User:";

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct UserInfo {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub password: Option<Secret>,
    /// `enable` or `disable`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_status: Option<String>,
    /// `Super` or `Normal`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_type: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub username: Option<String>,
}

impl UserInfo {
    pub fn of(user: &User, with_password: bool) -> Self {
        Self {
            password: user.password.clone().filter(|_| with_password),
            user_status: Some(if user.enabled { "enable" } else { "disable" }.to_owned()),
            user_type: Some(user.user_type.name().to_owned()),
            username: Some(user.name.clone()),
        }
    }

    /// As in Apache, an unknown word counts as not given.
    pub fn parsed_type(&self) -> Option<UserType> {
        self.user_type.as_deref().and_then(UserType::parse)
    }

    /// An unknown word is an error, because ignoring it would leave a user enabled.
    pub fn parsed_status(&self) -> Result<Option<bool>, Rejection> {
        match self.user_status.as_deref().map(|word| word.trim().to_lowercase()).as_deref() {
            None | Some("") => Ok(None),
            Some("enable") => Ok(Some(true)),
            Some("disable") => Ok(Some(false)),
            Some(_) => Err(Rejection::InvalidStatus),
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct AclInfo {
    pub policies: Vec<PolicyInfo>,
    /// `User:NAME`.
    pub subject: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PolicyInfo {
    pub entries: Vec<PolicyEntryInfo>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub policy_type: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PolicyEntryInfo {
    pub actions: Vec<String>,
    pub decision: String,
    pub resource: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source_ips: Option<Vec<String>>,
}

/// Returns the user's name in `User:NAME`.
pub fn user_of(subject: &str) -> Option<&str> {
    let (kind, name) = subject.split_at_checked(SUBJECT_PREFIX.len())?;
    kind.eq_ignore_ascii_case(SUBJECT_PREFIX).then_some(name)
}

impl AclInfo {
    /// Lists the policies that `is_wanted` accepts; `None` if there are none.
    pub fn of(user: &User, is_wanted: impl Fn(&Policy) -> bool) -> Option<Self> {
        let entry = |policy: &Policy| PolicyEntryInfo {
            actions: policy.actions.iter().map(ToString::to_string).collect(),
            decision: policy.decision.to_string(),
            resource: policy.resource.to_string(),
            source_ips: (!policy.source_ips.is_empty())
                .then(|| policy.source_ips.iter().map(ToString::to_string).collect()),
        };
        let of_type = |&(name, policy_type): &(&str, PolicyType)| {
            let policies = user.policies.iter().filter(|it| it.policy_type == policy_type && is_wanted(it));
            let entries: Vec<_> = policies.map(entry).collect();
            (!entries.is_empty()).then(|| PolicyInfo { entries, policy_type: Some(name.to_owned()) })
        };
        let policies: Vec<_> = PolicyType::WORDS.iter().filter_map(of_type).collect();
        (!policies.is_empty()).then(|| Self { policies, subject: format!("{SUBJECT_PREFIX}{}", user.name) })
    }

    pub fn parsed_policies(&self) -> Result<Vec<Policy>, Rejection> {
        let mut policies = Vec::new();
        for info in &self.policies {
            let policy_type =
                info.policy_type.as_deref().and_then(PolicyType::parse).unwrap_or(PolicyType::Custom);
            for entry in &info.entries {
                policies.push(Policy { policy_type, ..entry.parsed()? });
            }
        }
        if policies.is_empty() { Err(Rejection::NoPolicies) } else { Ok(policies) }
    }
}

impl PolicyEntryInfo {
    /// As in Apache, unknown actions are dropped.
    pub fn parsed(&self) -> Result<Policy, Rejection> {
        let resource = Resource::parse(&self.resource).ok_or(Rejection::InvalidResource)?;
        if self.actions.iter().any(|word| word.trim().eq_ignore_ascii_case("Any")) {
            return Err(Rejection::AnyAction);
        }
        let mut actions = Vec::new();
        for action in self.actions.iter().filter_map(|word| Action::parse(word)) {
            if !actions.contains(&action) {
                actions.push(action);
            }
        }
        if actions.is_empty() {
            return Err(Rejection::NoActions);
        }
        if self.source_ips.iter().flatten().any(|text| text.trim().is_empty()) {
            return Err(Rejection::EmptySourceIp);
        }
        let networks = self.source_ips.iter().flatten().map(|text| Network::parse(text));
        let source_ips = networks.collect::<Option<_>>().ok_or(Rejection::InvalidSourceIp)?;
        let decision = Decision::parse(&self.decision).ok_or(Rejection::InvalidDecision)?;
        Ok(Policy { source_ips, ..Policy::new(resource, actions, decision) })
    }
}
