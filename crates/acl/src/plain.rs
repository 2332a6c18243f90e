//! ACL 1.0, which RocketMQ 4.x reads from `plain_acl.yml`: accounts, their permissions and allowed addresses. Mirrors
//! `PlainPermissionManager` and `RemoteAddressStrategyFactory`.
//!
//! 4.x lets every account send any admin request but five. Here an account that is not `admin` can only read.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::sync::Arc;

use rmq_lite_protocol::name::TRACE_TOPIC;
use rmq_lite_protocol::signature::Secret;
use rmq_lite_text::coded;
use rmq_lite_text::document::{self, Error, Fields, Node};

use crate::nodes::{elements, object};
use crate::policy::{Action, Actions, Decision, Kind, Need, Policy, PolicyType, Resource};
use crate::user::{User, UserType};

const WHITE_LIST: &str = "globalWhiteRemoteAddresses";
/// Keys must be longer than this.
const KEY_CHARS_MIN: usize = 6;

/// The contents of one or more files.
#[derive(Clone, Debug, Default)]
pub struct Plain {
    /// Requests from these addresses are not checked at all.
    pub white_list: Vec<AddressPattern>,
    pub accounts: Vec<Arc<Account>>,
    /// Doubtful entries that 4.x accepts silently.
    pub warnings: Vec<String>,
}

#[derive(Debug)]
pub struct Account {
    pub access_key: String,
    secret_key: Secret,
    /// From these addresses the account needs neither a signature nor a permission.
    pub white_list: Vec<AddressPattern>,
    is_admin: bool,
    topics: Permissions,
    groups: Permissions,
}

/// An empty set of actions is `DENY`.
#[derive(Debug, Default)]
struct Permissions {
    listed: BTreeMap<String, Actions>,
    default: Actions,
}

impl Account {
    /// The listed permissions of an `admin` account still apply.
    pub(crate) fn is_unrestricted(&self) -> bool {
        self.is_admin && self.topics.listed.is_empty() && self.groups.listed.is_empty()
    }

    pub(crate) fn allows(&self, need: &Need<'_>) -> bool {
        if self.is_unrestricted() {
            return true;
        }
        // 4.x checks only the signature of a trace or a reply.
        let is_reply = need.name.ends_with("_REPLY_TOPIC") && !self.topics.listed.contains_key(need.name);
        let permissions = match need.kind {
            Kind::Topic if (need.name == TRACE_TOPIC || is_reply) && need.actions.meets(Actions::PUB) => {
                return true;
            }
            Kind::Topic => &self.topics,
            Kind::Group => &self.groups,
            Kind::Cluster | Kind::Namespace => return self.is_admin || need.actions.meets(Actions::GET),
        };
        let granted = permissions.listed.get(need.name).copied().unwrap_or(permissions.default);
        if need.actions.meets(granted) || need.actions.meets(Actions::LIST) {
            return true;
        }
        if need.actions.meets(Actions::PUB.or(Actions::SUB)) {
            return false;
        }
        self.is_admin || need.actions.meets(Actions::GET) && granted.meets(Actions::SUB)
    }

    /// Returns the nearest ACL 2.0 user, as `AuthMigrator` makes it.
    pub fn to_user(&self) -> User {
        let user_type = if self.is_admin { UserType::Super } else { UserType::Normal };
        let mut user = User::new(&*self.access_key, Some(self.secret_key.clone()), user_type);
        let policy = |resource, actions: Actions| match actions.iter().collect::<Vec<_>>() {
            actions if actions.is_empty() => Policy::new(resource, vec![Action::All], Decision::Deny),
            actions => Policy::new(resource, actions, Decision::Allow),
        };
        let kinds = [(Kind::Topic, &self.topics), (Kind::Group, &self.groups)];
        for (kind, permissions) in kinds {
            let listed = permissions.listed.iter();
            user.policies.extend(listed.map(|(name, it)| policy(Resource::Literal(kind, name.clone()), *it)));
        }
        for (kind, permissions) in kinds {
            let default = policy(Resource::AnyOf(kind), permissions.default);
            user.policies.push(Policy { policy_type: PolicyType::Default, ..default });
        }
        user
    }
}

/// Says whether a document is in this format.
pub(crate) fn is_plain(document: &Node) -> bool {
    ["accounts", WHITE_LIST, "dataVersion"].iter().any(|name| document.get(name).is_some())
}

pub(crate) fn parse(documents: &[Node]) -> Result<Plain, Error> {
    let mut plain = Plain::default();
    for document in documents {
        let what = coded!("acl-a-plain-file", "a plain_acl.yml");
        let known: [&[_]; 3] = [&["accounts"], &[WHITE_LIST], &["dataVersion"]];
        let document = &without_unknown(document, &known, &mut plain.warnings);
        let fields = object(document, what, &known)?;
        plain.white_list.extend(patterns(&fields, WHITE_LIST)?);
        for node in fields.get("accounts").map_or(&[][..], elements) {
            let account = parse_account(node, &mut plain.warnings)?;
            plain.accounts.push(Arc::new(account));
        }
    }
    Ok(plain)
}

/// Drops the fields that 4.x ignores. A misspelled `topicPerms` or `groupPerms` stays an error, since it may hold a DENY.
fn without_unknown(node: &Node, known: &[&[&str]], warnings: &mut Vec<String>) -> Node {
    let is_unknown = |name: &str| {
        let is_known = known.iter().any(|names| document::same_name(names[0], name));
        !is_known && name.chars().all(|c| c.is_ascii_alphabetic()) && !name.to_lowercase().contains("perm")
    };
    let mut node = node.clone();
    for field in node.take_fields(is_unknown) {
        warnings.push(format!(
            "line {}: the unknown field `{}` is ignored",
            field.line,
            document::shown(&field.name)
        ));
    }
    node
}

fn parse_account(node: &Node, warnings: &mut Vec<String>) -> Result<Account, Error> {
    let known: [&[_]; 8] = [
        &["accessKey"],
        &["secretKey"],
        &["whiteRemoteAddress"],
        &["admin"],
        &["defaultTopicPerm"],
        &["defaultGroupPerm"],
        &["topicPerms"],
        &["groupPerms"],
    ];
    let node = &without_unknown(node, &known, warnings);
    let fields = object(node, coded!("acl-an-account", "an account"), &known)?;
    let (access_key, secret_key) = (fields.required_text("accessKey")?, fields.required_text("secretKey")?);
    if access_key.chars().count() <= KEY_CHARS_MIN || secret_key.chars().count() <= KEY_CHARS_MIN {
        return Err(node.error(coded!(
            "acl-key-too-short",
            "`accessKey` and `secretKey` must be longer than {min} characters, as in RocketMQ 4.x",
            min = KEY_CHARS_MIN
        )));
    }
    let account = Account {
        access_key,
        secret_key: Secret::new(secret_key),
        white_list: patterns(&fields, "whiteRemoteAddress")?,
        is_admin: fields.boolean("admin")?.unwrap_or(false),
        topics: permissions(&fields, "topicPerms", "defaultTopicPerm", warnings)?,
        groups: permissions(&fields, "groupPerms", "defaultGroupPerm", warnings)?,
    };
    account.to_user().check().map_err(|text| node.error(text))?;
    Ok(account)
}

fn permissions(
    fields: &Fields<'_>,
    list: &str,
    default: &str,
    warnings: &mut Vec<String>,
) -> Result<Permissions, Error> {
    let mut actions = |word: &str, node: &Node| match word.trim() {
        "PUB" => Actions::PUB,
        "SUB" => Actions::SUB,
        "PUB|SUB" | "SUB|PUB" => Actions::PUB.or(Actions::SUB),
        "DENY" => Actions::default(),
        other => {
            let (line, other) = (node.line, document::shown(other));
            warnings
                .push(format!("line {line}: \"{other}\" counts as DENY; write PUB, SUB, PUB|SUB or DENY"));
            Actions::default()
        }
    };
    let mut permissions = Permissions::default();
    if let Some(node) = fields.get(default) {
        permissions.default = actions(node.text(default)?, node);
    }
    for node in fields.get(list).map_or(&[][..], elements).iter().filter(|node| !node.is_null()) {
        let expected =
            || node.expected(list, coded!("acl-perm-expected", "NAME=PERMISSION, such as orders=PUB|SUB"));
        let (name, word) =
            node.text(list)?.split_once('=').filter(|it| !it.0.trim().is_empty()).ok_or_else(expected)?;
        permissions.listed.insert(name.trim().to_owned(), actions(word, node));
    }
    Ok(permissions)
}

fn patterns(fields: &Fields<'_>, name: &str) -> Result<Vec<AddressPattern>, Error> {
    let mut patterns = Vec::new();
    for node in fields.get(name).map_or(&[][..], elements).iter().filter(|node| !node.is_null()) {
        let expected = coded!(
            "acl-pattern-expected",
            "addresses such as 10.0.0.1, 10.0.*.*, 10.0.0.5-9 or 10.0.0.{{1,2}}"
        );
        patterns
            .extend(AddressPattern::parse(node.text(name)?).ok_or_else(|| node.expected(name, expected))?);
    }
    Ok(patterns)
}

/// A set of addresses.
#[derive(Clone, Debug)]
pub enum AddressPattern {
    Any,
    One(IpAddr),
    /// The ranges of an address's first parts; further parts may have any value.
    Parts {
        is_v6: bool,
        ranges: Vec<RangeInclusive<u16>>,
    },
}

impl AddressPattern {
    fn parse(text: &str) -> Option<Vec<Self>> {
        let text = text.trim();
        if let Some((start, list)) = text.strip_suffix('}').and_then(|text| text.split_once('{')) {
            return list.split(',').map(|last| Self::parse_one(&format!("{start}{}", last.trim()))).collect();
        }
        text.split(',').map(str::trim).filter(|one| !one.is_empty()).map(Self::parse_one).collect()
    }

    fn parse_one(text: &str) -> Option<Self> {
        if ["*", "*.*.*.*", "*:*:*:*:*:*:*:*"].contains(&text) {
            return Some(Self::Any);
        }
        if let Ok(address) = text.parse::<IpAddr>() {
            return Some(Self::One(address.to_canonical()));
        }
        let is_v6 = text.contains(':');
        let (separator, radix, count, max) = if is_v6 { (':', 16, 8, u16::MAX) } else { ('.', 10, 4, 255) };
        let written = text.split(separator).filter(|part| !part.is_empty()).count();
        let text = text.replacen("::", &format!(":{}", "0:".repeat(8_usize.saturating_sub(written))), 1);
        let number = |text: &str| u16::from_str_radix(text, radix).ok().filter(|number| *number <= max);
        let range = |part: &str| match part.split_once('-') {
            _ if part == "*" => Some(0..=max),
            Some((first, last)) => Some(number(first)?..=number(last)?),
            None => number(part).map(|number| number..=number),
        };
        let ranges: Vec<_> =
            text.trim_start_matches(':').split(separator).map(range).collect::<Option<_>>()?;
        let is_complete = ranges.len() == count || ranges.len() < count && text.ends_with('*');
        is_complete.then_some(Self::Parts { is_v6, ranges })
    }

    pub fn contains(&self, address: IpAddr) -> bool {
        let within = |ranges: &[RangeInclusive<u16>], parts: &[u16]| {
            ranges.iter().zip(parts).all(|(range, part)| range.contains(part))
        };
        match (self, address) {
            (Self::Any, _) => true,
            (Self::One(one), _) => *one == address,
            (Self::Parts { is_v6: false, ranges }, IpAddr::V4(v4)) => {
                within(ranges, &v4.octets().map(u16::from))
            }
            (Self::Parts { is_v6: true, ranges }, IpAddr::V6(v6)) => within(ranges, &v6.segments()),
            (Self::Parts { .. }, _) => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_patterns() {
        for (pattern, inside, outside) in [
            ("10.0.0.1,10.0.0.2", "10.0.0.2", "10.0.0.3"),
            ("10.0.0.{1,22}", "10.0.0.22", "10.0.0.2"),
            ("10.0.*.*", "10.0.9.9", "10.1.0.0"),
            ("10.*", "10.3.9.9", "::a:0"),
            ("10.0.1-20.*", "10.0.20.7", "10.0.21.7"),
            ("10.0.0.5-9", "10.0.0.5", "10.0.0.50"),
            ("1050::5:600:300c:{1,a}", "1050::5:600:300c:a", "1050::5:600:300c:b"),
            ("1050::5:600:300c:1-200", "1050::5:600:300c:1ff", "1050::5:600:300c:201"),
        ] {
            let patterns = AddressPattern::parse(pattern).unwrap();
            let contains = |address: &str| patterns.iter().any(|it| it.contains(address.parse().unwrap()));
            assert!(contains(inside) && !contains(outside), "{pattern}");
        }
        for invalid in ["10.0.0", "10.0.0.256", "host", "10.0.0.{a}", "1.2.3.4.*"] {
            assert!(AddressPattern::parse(invalid).is_none(), "{invalid}");
        }
    }

    /// A listed permission replaces the default, where an ACL 2.0 policy would fall back to it.
    #[test]
    fn permissions_of_an_account() {
        let text = "accounts:\n- accessKey: RocketMQ\n  secretKey: 12345678\n  whiteRemoteAddress:\n  \
                    remark: ops\n  defaultTopicPerm: SUB\n  topicPerms: [a=DENY, b=PUB, c=pub]\n  groupPerms: [g=SUB]\n";
        let plain = parse(&crate::nodes::documents(text.as_bytes()).unwrap()).unwrap();
        let topic = |name, actions| plain.accounts[0].allows(&Need::topic(name, actions));
        assert!(topic("x", Actions::SUB) && topic("x", Actions::GET) && topic("b", Actions::PUB));
        assert!(topic(TRACE_TOPIC, Actions::PUB) && topic("%RETRY%g", Actions::SUB));
        assert!(!topic("b", Actions::SUB) && !topic("a", Actions::GET) && !topic("c", Actions::PUB));
        assert!(topic("DefaultCluster_REPLY_TOPIC", Actions::PUB));
        assert!(!topic("x", Actions::CREATE) && !topic("%RETRY%h", Actions::SUB));
        assert_eq!(plain.warnings.len(), 2);
    }
}
