//! A [`Policy`] allows or denies actions on a resource; a [`Need`] is what a request asks for. Mirrors `PolicyEntry`, `Resource`
//! and `Action`.

use std::fmt;
use std::net::IpAddr;

use ipnet::IpNet;
use rmq_lite_protocol::lite::split_lmq_name;
use rmq_lite_protocol::name::{DLQ_PREFIX, RETRY_PREFIX};
use serde::{Deserialize, Serialize};

/// Defines an enum whose variants are read without regard to case and printed by name.
macro_rules! words {
    ($(#[$doc:meta])* $name:ident { $($(#[$meta:meta])* $variant:ident),* $(,)? }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
        pub enum $name { $($(#[$meta])* $variant),* }

        impl $name {
            /// Every variant with its name.
            pub const WORDS: &[(&str, Self)] = &[$((stringify!($variant), Self::$variant)),*];

            pub fn parse(word: &str) -> Option<Self> {
                Self::WORDS.iter().find(|(name, _)| name.eq_ignore_ascii_case(word.trim())).map(|(_, it)| *it)
            }

            pub fn name(self) -> &'static str {
                Self::WORDS[self as usize].0
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(self.name())
            }
        }
    };
}
pub(crate) use words;

words! {
    /// What a user does with a resource. In a policy, `All` stands for every action.
    Action { All, Pub, Sub, Create, Update, Delete, Get, List }
}

words! {
    /// The type of a resource.
    Kind { Cluster, Namespace, Topic, Group }
}

words! {
    /// What a matching policy decides.
    Decision { Allow, Deny }
}

words! {
    /// `Default` policies count only if no `Custom` policy matches.
    PolicyType { Custom, Default }
}

/// A set of actions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Actions(u8);

impl Actions {
    pub const PUB: Self = Self::of(Action::Pub);
    pub const SUB: Self = Self::of(Action::Sub);
    pub const CREATE: Self = Self::of(Action::Create);
    pub const UPDATE: Self = Self::of(Action::Update);
    pub const DELETE: Self = Self::of(Action::Delete);
    pub const GET: Self = Self::of(Action::Get);
    pub const LIST: Self = Self::of(Action::List);

    pub const fn of(action: Action) -> Self {
        Self(1 << action as u8)
    }

    pub const fn or(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    /// Says whether the sets have an action in common.
    pub const fn meets(self, other: Self) -> bool {
        self.0 & other.0 != 0
    }

    /// Returns the action to suggest for a need. A route lookup takes `Pub` or `Sub`, of which `Sub` does less harm.
    pub fn suggested(self) -> Option<Action> {
        if self.meets(Self::SUB) { Some(Action::Sub) } else { self.iter().next() }
    }

    /// Says whether these are the actions of a route lookup, which does not show if the client sends or consumes.
    pub fn is_ambiguous(self) -> bool {
        self.meets(Self::PUB) && self.meets(Self::SUB)
    }

    /// Returns the actions, those of clients first.
    pub fn iter(self) -> impl Iterator<Item = Action> {
        Action::WORDS.iter().map(|(_, action)| *action).filter(move |action| self.meets(Self::of(*action)))
    }
}

impl fmt::Display for Actions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.iter().map(Action::name).collect::<Vec<_>>().join(" or "))
    }
}

/// The permission that a request needs on one resource. Any one of the actions is enough.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Need<'a> {
    pub kind: Kind,
    /// `*` asks about all resources of the type, as a listing does.
    pub name: &'a str,
    pub actions: Actions,
}

impl<'a> Need<'a> {
    /// A retry topic counts as its group, and a lite topic as its parent.
    pub fn topic(name: &'a str, actions: Actions) -> Self {
        let name = split_lmq_name(name).map_or(name, |(parent, _)| parent);
        if name.starts_with(RETRY_PREFIX) {
            Self::group(name, actions)
        } else {
            Self { kind: Kind::Topic, name, actions }
        }
    }

    pub fn group(name: &'a str, actions: Actions) -> Self {
        let name = name.strip_prefix(RETRY_PREFIX).or_else(|| name.strip_prefix(DLQ_PREFIX)).unwrap_or(name);
        Self { kind: Kind::Group, name, actions }
    }

    pub fn cluster(name: &'a str, actions: Actions) -> Self {
        Self { kind: Kind::Cluster, name, actions }
    }

    /// Returns the resource as `Topic:orders`.
    pub fn resource(&self) -> String {
        format!("{}:{}", self.kind, self.name)
    }
}

/// The resources that a policy covers.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub enum Resource {
    /// `*`
    Any,
    /// `Topic:*`
    AnyOf(Kind),
    /// `Topic:order*`
    Prefix(Kind, String),
    /// `Topic:orders`
    Literal(Kind, String),
}

impl Resource {
    /// As in Apache, only a name that ends with `*` is a prefix, and it is cut at its first `*`.
    pub fn parse(text: &str) -> Option<Self> {
        if text.trim() == "*" {
            return Some(Self::Any);
        }
        let (kind, name) = text.split_once(':')?;
        let (kind, name) = (Kind::parse(kind)?, name.trim());
        Some(match name.split_once('*') {
            _ if name.is_empty() => return None,
            _ if name == "*" => Self::AnyOf(kind),
            Some(("", _)) if name.ends_with('*') => Self::AnyOf(kind),
            Some((prefix, _)) if name.ends_with('*') => Self::Prefix(kind, prefix.to_owned()),
            _ => Self::Literal(kind, name.to_owned()),
        })
    }
}

impl fmt::Display for Resource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Any => f.write_str("*"),
            Self::AnyOf(kind) => write!(f, "{kind}:*"),
            Self::Prefix(kind, prefix) => write!(f, "{kind}:{prefix}*"),
            Self::Literal(kind, name) => write!(f, "{kind}:{name}"),
        }
    }
}

impl From<Resource> for String {
    fn from(resource: Resource) -> Self {
        resource.to_string()
    }
}

impl TryFrom<String> for Resource {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        Self::parse(&text).ok_or("invalid resource")
    }
}

/// An IP address or a CIDR range, kept as it was typed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Network {
    text: String,
    range: IpNet,
}

impl Network {
    pub fn parse(text: &str) -> Option<Self> {
        let text = text.trim();
        let single = || text.parse::<IpAddr>().ok().map(|address| address.to_canonical().into());
        Some(Self { range: text.parse().ok().or_else(single)?, text: text.to_owned() })
    }

    pub fn contains(&self, address: IpAddr) -> bool {
        self.range.contains(&address)
    }
}

impl fmt::Display for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl From<Network> for String {
    fn from(network: Network) -> Self {
        network.text
    }
}

impl TryFrom<String> for Network {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        Self::parse(&text).ok_or("invalid IP address or CIDR range")
    }
}

/// One rule of a user. A user has at most one per policy type and resource.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Policy {
    pub resource: Resource,
    pub actions: Vec<Action>,
    pub decision: Decision,
    /// Empty means any address.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub source_ips: Vec<Network>,
    pub policy_type: PolicyType,
}

impl Policy {
    /// Makes a custom policy for any address.
    pub fn new(resource: Resource, actions: Vec<Action>, decision: Decision) -> Self {
        Self { resource, actions, decision, source_ips: Vec::new(), policy_type: PolicyType::Custom }
    }

    /// Says whether storing `other` would replace this policy.
    pub fn has_place_of(&self, other: &Self) -> bool {
        self.policy_type == other.policy_type && self.resource == other.resource
    }

    /// Says whether the policy is about one of these actions from this address.
    pub fn applies(&self, actions: Actions, address: IpAddr) -> bool {
        self.actions.iter().any(|own| *own == Action::All || actions.meets(Actions::of(*own)))
            && (self.source_ips.is_empty() || self.source_ips.iter().any(|it| it.contains(address)))
    }
}

impl fmt::Display for Policy {
    /// Prints `Allow Pub,Sub on Topic:order* from 10.0.0.0/8`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let actions: Vec<_> = self.actions.iter().map(|action| action.name()).collect();
        write!(f, "{} {} on {}", self.decision, actions.join(","), self.resource)?;
        if !self.source_ips.is_empty() {
            let networks: Vec<_> = self.source_ips.iter().map(|network| &*network.text).collect();
            write!(f, " from {}", networks.join(","))?;
        }
        if self.policy_type == PolicyType::Default { f.write_str(" (default policy)") } else { Ok(()) }
    }
}
