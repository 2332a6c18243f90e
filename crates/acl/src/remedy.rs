//! The smallest change that allows a denied request, written for the place where the user is defined.
//!
//! A user has one policy per resource, and a new one replaces it. So the suggestion keeps the actions and addresses of an
//! existing Allow, and says what is lost with an existing Deny.

use std::net::IpAddr;
use std::path::Path;

use rmq_lite_text::escape::shell_word;
use rmq_lite_text::{CodedText, coded};

use crate::denial::create_acl_arguments;
use crate::index::Index;
use crate::policy::{Action, Actions, Decision, Kind, Need, Network, Policy, PolicyType, Resource};
use crate::rules::{Member, Origin, Verdict};
use crate::syntax::{literal, yaml_line, yaml_string};

/// A user, and where its parts are defined.
pub(crate) struct Subject<'a> {
    pub(crate) member: &'a Member,
    /// The policies that its file defines; the others are stored in the broker.
    pub(crate) in_file: &'a [Policy],
    /// The cluster's name for mqadmin.
    pub(crate) cluster: &'a str,
}

impl Subject<'_> {
    pub(crate) fn file(&self) -> Option<&Path> {
        if let Origin::File(path) = &self.member.origin { Some(path) } else { None }
    }

    /// Says how to allow what the user's policies deny.
    pub(crate) fn allow(&self, need: &Need<'_>, from: IpAddr) -> CodedText {
        let remedy = self.allow_suggested(need, from);
        if !need.actions.is_ambiguous() {
            return remedy;
        }
        coded!(
            "remedy-acl-consumer-or-producer",
            "for a consumer: {remedy}; a producer needs Pub instead of Sub",
            remedy
        )
    }

    fn allow_suggested(&self, need: &Need<'_>, from: IpAddr) -> CodedText {
        let all = (need.name == "*" && need.actions == Actions::LIST).then_some(Resource::AnyOf(need.kind));
        let Some(resource) = literal(need.kind, need.name).or(all) else {
            return coded!("remedy-acl-fix-name", "no policy can name exactly this resource; check the name");
        };
        let (user, path) = (&self.member.user.name, self.file().map(|path| path.display().to_string()));
        if let (Some(_), Some(path)) = (&self.member.account, &path) {
            return self.allow_account(need, path);
        }
        let wanted = Policy::new(resource, Vec::from_iter(need.actions.suggested()), Decision::Allow);
        let existing = self.member.user.policies.iter().find(|policy| policy.has_place_of(&wanted));
        let (policy, effect) = match existing {
            Some(allow) if allow.decision == Decision::Allow => {
                let policy = widened(allow, need, from);
                if policy.source_ips != allow.source_ips && policy.actions.len() > 1 {
                    let effect = coded!(
                        "acl-widens-policy",
                        "; it replaces \"{policy}\", and allows all its actions from all its addresses",
                        policy = allow.to_string()
                    );
                    (policy, effect)
                } else {
                    (policy, replaces(allow))
                }
            }
            Some(deny) => self.instead_of(deny, wanted, need, from),
            None => match self.member.verdict(need, from) {
                Verdict::Policy(deny) => {
                    let policy = deny.to_string();
                    let effect =
                        coded!("acl-overrides-policy", "; it takes precedence over \"{policy}\"", policy);
                    (wanted, effect)
                }
                _ => (wanted, CodedText::default()),
            },
        };
        match path.filter(|_| existing.is_none_or(|existing| self.in_file.contains(existing))) {
            Some(path) => coded!(
                "remedy-acl-edit-file",
                "to allow it, write `{line}` under `policies` of user \"{user}\" in {path}{effect}",
                line = yaml_line(&policy),
                user,
                path,
                effect
            ),
            None => coded!(
                "remedy-acl-run-command",
                "to allow it, run `{command}`{effect}",
                command = self.mqadmin("createAcl", &create_acl_arguments(user, &policy)),
                effect
            ),
        }
    }

    /// Says how to enable a disabled user.
    pub(crate) fn enable(&self) -> CodedText {
        let user = &self.member.user.name;
        match self.file() {
            Some(path) => coded!(
                "remedy-acl-enable-in-file",
                "to enable it, remove `enabled` or `status` of user \"{user}\" in {path}",
                user,
                path = path.display().to_string()
            ),
            None => coded!(
                "remedy-acl-enable",
                "to enable it, run `{command}`",
                command = self.mqadmin("updateUser", &format!("{} -s enable", user_option(user)))
            ),
        }
    }

    fn mqadmin(&self, command: &str, arguments: &str) -> String {
        mqadmin(self.cluster, command, arguments)
    }

    /// Returns what replaces a Deny for the same resource: the same Deny without the action if a broader policy then allows
    /// it, or else `wanted`.
    fn instead_of(
        &self,
        deny: &Policy,
        wanted: Policy,
        need: &Need<'_>,
        from: IpAddr,
    ) -> (Policy, CodedText) {
        let others: Vec<_> = self.member.user.policies.iter().filter(|it| *it != deny).cloned().collect();
        let index = Index::of(&others);
        let allowing = |action: Action, from: IpAddr| {
            let deciding = index.find(&others, &Need { actions: Actions::of(action), ..*need }, from);
            deciding.filter(|policy| policy.decision == Decision::Allow)
        };
        let denied = Action::WORDS.iter().map(|(_, action)| *action).filter(|action| {
            *action != Action::All && (deny.actions.contains(&Action::All) || deny.actions.contains(action))
        });
        let rest: Vec<_> = denied.filter(|action| !need.actions.meets(Actions::of(*action))).collect();
        if !rest.is_empty() && need.actions.iter().any(|action| allowing(action, from).is_some()) {
            return (Policy { actions: rest, ..deny.clone() }, replaces(deny));
        }
        let effect = if !deny.source_ips.is_empty() || rest.iter().any(|it| allowing(*it, from).is_some()) {
            coded!(
                "acl-lifts-deny",
                "; a user has one policy per resource, so this removes \"{policy}\", and other policies may then allow what it denies",
                policy = deny.to_string()
            )
        } else {
            replaces(deny)
        };
        (wanted, effect)
    }

    /// A listed permission of a 4.x account replaces its default, so the line keeps what either grants now.
    fn allow_account(&self, need: &Need<'_>, path: &str) -> CodedText {
        let account = &self.member.user.name;
        let needed = [Actions::SUB, Actions::PUB].into_iter().find(|action| need.actions.meets(*action));
        let needed = needed.or(need.actions.meets(Actions::GET).then_some(Actions::SUB));
        let Some((needed, (granted, _))) = needed.zip(self.account_permission(need)) else {
            return coded!(
                "remedy-acl-account-admin",
                "to allow it, set `admin: true` for account \"{account}\" in {path}",
                account,
                path
            );
        };
        let mut actions = vec![needed.iter().next().unwrap_or(Action::Sub)];
        actions.extend(granted.actions.iter().filter(|_| granted.decision == Decision::Allow));
        coded!(
            "remedy-acl-edit-account",
            "to allow it, write `- {line}` under `{list}` of account \"{account}\" in {path}, in place of any line for that name",
            line = yaml_string(&format!("{}={}", need.name, permission_word(&actions))),
            list = if need.kind == Kind::Topic { "topicPerms" } else { "groupPerms" },
            account,
            path
        )
    }

    /// Returns the permission of a 4.x account for a topic or a group, as a policy and as the file has it.
    pub(crate) fn account_permission(&self, need: &Need<'_>) -> Option<(&Policy, String)> {
        let policies = &self.member.user.policies;
        let listed = Resource::Literal(need.kind, need.name.to_owned());
        let find = |resource: &Resource| policies.iter().find(|policy| policy.resource == *resource);
        let policy = find(&listed).or_else(|| find(&Resource::AnyOf(need.kind)))?;
        let (kind, word) = (need.kind.name(), permission_word(&policy.actions));
        let text = match policy.policy_type {
            PolicyType::Custom => format!("{}Perms: {}={word}", kind.to_lowercase(), need.name),
            PolicyType::Default => format!("default{kind}Perm: {word}"),
        };
        Some((policy, text))
    }
}

/// Returns a command of the built-in mqadmin for all brokers of a cluster.
pub(crate) fn mqadmin(cluster: &str, command: &str, arguments: &str) -> String {
    format!("rmq-lite mqadmin {command} -c {} {arguments}", shell_word(cluster))
}

/// Returns the option of mqadmin that names a user.
pub(crate) fn user_option(name: &str) -> String {
    format!("{}{}", if name.starts_with('-') { "--username=" } else { "-u " }, shell_word(name))
}

fn permission_word(actions: &[Action]) -> &'static str {
    match (actions.contains(&Action::Pub), actions.contains(&Action::Sub)) {
        (true, true) => "PUB|SUB",
        (true, false) => "PUB",
        (false, true) => "SUB",
        (false, false) => "DENY",
    }
}

/// Adds the action or the address that an Allow lacks.
fn widened(allow: &Policy, need: &Need<'_>, from: IpAddr) -> Policy {
    let mut policy = allow.clone();
    if !policy.source_ips.is_empty() && !policy.source_ips.iter().any(|network| network.contains(from)) {
        policy.source_ips.extend(Network::parse(&from.to_string()));
    }
    if !policy.applies(need.actions, from) {
        policy.actions.extend(need.actions.suggested());
    }
    policy
}

fn replaces(policy: &Policy) -> CodedText {
    coded!("acl-replaces-policy", "; it replaces \"{policy}\"", policy = policy.to_string())
}
