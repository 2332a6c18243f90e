//! Answers "may this user do that, and why": the deciding rule, the rules that did not decide, and how to allow it.

use std::cmp::{Ordering, Reverse};
use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;
use std::sync::Arc;

use rmq_lite_protocol::signature::Secret;
use rmq_lite_text::document::shown;
use rmq_lite_text::suggest::did_you_mean;
use rmq_lite_text::{CodedText, coded};
use serde::{Deserialize, Serialize};

use crate::acl::{Acl, Protection};
use crate::file::{self, Contents};
use crate::plain::AddressPattern;
use crate::policy::{Action, Actions, Decision, Kind, Need, Policy, Resource};
use crate::remedy::Subject;
use crate::rules::{Configured, Member, Origin, Rules, Verdict};
use crate::user::{NAME_BYTES_MAX, User};
use crate::wire::user_of;

/// Most rules in [`Explanation::skipped`].
const SKIPPED_MAX: usize = 100;
/// From this length on, Java sorts a list by merging.
const JAVA_MERGE_MIN: usize = 32;

/// What is to be explained.
#[derive(Clone, Debug)]
pub struct Question {
    pub user: String,
    kind: Kind,
    name: String,
    action: Action,
    from: IpAddr,
}

impl Question {
    /// The user may be written as mqadmin's subject, `User:NAME`. The default address is 127.0.0.1.
    pub fn parse(user: &str, resource: &str, action: &str, from: Option<&str>) -> Result<Self, CodedText> {
        let user = user_of(user).unwrap_or(user);
        if user.is_empty() || user.len() > NAME_BYTES_MAX {
            return Err(coded!(
                "acl-user-expected",
                "a user's name must have 1 to {max} bytes",
                max = NAME_BYTES_MAX
            ));
        }
        let (kind, name) = match Resource::parse(resource) {
            Some(Resource::Literal(kind, name)) if name.len() <= NAME_BYTES_MAX => (kind, name),
            Some(Resource::AnyOf(kind)) => (kind, "*".to_owned()),
            _ => {
                return Err(coded!(
                    "acl-resource-invalid",
                    "invalid resource \"{resource}\"; use Topic:NAME, Group:NAME or Cluster:NAME, with a full name of at most {max} bytes",
                    resource = shown(resource),
                    max = NAME_BYTES_MAX
                ));
            }
        };
        let Some(action) = Action::parse(action).filter(|action| *action != Action::All) else {
            return Err(coded!(
                "acl-action-invalid",
                "invalid action \"{action}\"; use Pub, Sub, Create, Update, Delete, Get or List",
                action = shown(action)
            ));
        };
        if name == "*" && action != Action::List {
            return Err(coded!(
                "acl-pattern-unexpected",
                "only List applies to all resources of a type; name one resource, such as Topic:orders"
            ));
        }
        let address = |text: &str| {
            let invalid =
                || coded!("acl-address-invalid", "\"{text}\" is not an IP address", text = shown(text));
            text.parse().map_err(|_| invalid())
        };
        let from: IpAddr = from.map_or(Ok(Ipv4Addr::LOCALHOST.into()), address)?;
        Ok(Self { user: user.to_owned(), kind, name, action, from: from.to_canonical() })
    }

    /// As in a request, a retry topic counts as its group.
    fn need(&self) -> Need<'_> {
        let (name, actions) = (&*self.name, Actions::of(self.action));
        match self.kind {
            Kind::Topic => Need::topic(name, actions),
            Kind::Group => Need::group(name, actions),
            kind => Need { kind, name, actions },
        }
    }
}

/// Whether a user may perform an action on a resource, and why.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "AclExplanation"))]
pub struct Explanation {
    /// The user's name.
    pub user: String,
    /// The resource that is checked; a retry topic counts as its group.
    pub resource: String,
    /// The action.
    pub action: String,
    /// The client's IP address.
    pub from: String,
    /// The decision of the user's rules, whether or not they are applied.
    pub allowed: bool,
    /// False if the server does not apply policies; `notes` then says why.
    pub applied: bool,
    /// What decides.
    pub reason: Basis,
    /// The decision and its reason in one sentence.
    pub summary: CodedText,
    /// The rule that decides, if one does.
    pub deciding: Option<Rule>,
    /// The other rules that cover the resource, the most specific first; at most 100.
    pub skipped: Vec<SkippedRule>,
    /// How to allow what is denied.
    pub remedy: Option<CodedText>,
    /// Warnings about the answer.
    pub notes: Vec<CodedText>,
}

/// What decides a request. `account` and `white-list` occur with the `plain_acl.yml` of 4.x.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(inline))]
#[serde(rename_all = "kebab-case")]
pub enum Basis {
    Super,
    Policy,
    NoPolicy,
    Account,
    WhiteList,
    Disabled,
    UnknownUser,
}

/// A policy, or a permission of a 4.x account.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "AclRule"))]
pub struct Rule {
    /// A name or a pattern, such as `Topic:order*`.
    pub resource: String,
    /// Such as `Pub`.
    pub actions: Vec<String>,
    /// `Allow` or `Deny`.
    pub decision: String,
    /// Empty means any address.
    pub source_ips: Vec<String>,
    /// `Custom` or `Default`.
    pub policy_type: String,
    /// The whole rule on one line.
    pub text: String,
    /// The file that defines the rule; null if it is stored in the broker.
    pub file: Option<String>,
}

/// A rule that covers the resource but does not decide.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "AclSkippedRule"))]
pub struct SkippedRule {
    /// The rule.
    pub rule: Rule,
    /// Why it does not decide.
    pub why: Skip,
}

/// Why a rule does not decide.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(inline))]
#[serde(rename_all = "kebab-case")]
pub enum Skip {
    LessSpecific,
    OtherAction,
    OtherAddress,
}

impl Acl {
    /// Explains by the rules in force.
    pub fn explanation(&self, question: &Question) -> Explanation {
        let mut explanation = explain(&self.rules.load(), &self.settings.cluster, question);
        let unapplied = match self.protection() {
            Protection::Off => Some(coded!(
                "acl-note-off",
                "access control is off, so the server allows every request; turn it on with `--user` or `--acl`"
            )),
            Protection::NoUsers => Some(coded!(
                "acl-note-no-users",
                "no user is defined yet, so the server allows every request"
            )),
            Protection::On => (!self.settings.authorizes).then(not_authorizing),
        };
        explanation.applied = unapplied.is_none();
        explanation.notes.splice(..0, unapplied);
        if let Some(problem) = self.file_problem() {
            explanation.notes.push(coded!(
                "acl-note-stale-file",
                "the previous rules are in force, because the changed file is invalid: {problem}",
                problem
            ));
        }
        explanation
    }
}

/// Returns the note for a broker without `authorizationEnabled`.
pub fn not_authorizing() -> CodedText {
    coded!(
        "acl-note-not-authorizing",
        "the broker does not apply policies; that needs `authorizationEnabled=true` and at least one user"
    )
}

impl Explanation {
    /// Explains by an ACL file in either form. The secrets that it names are not read.
    pub fn by_file(path: &Path, question: &Question) -> Result<Self, String> {
        let invalid = |cause: String| format!("cannot use {}: {cause}", path.display());
        let bytes = file::read(path).map_err(|cause| invalid(cause.to_string()))?;
        let contents = file::parse(&bytes, &mut |_| Ok(Secret::new("unread")));
        let (mut configured, origin) = (Configured::default(), Origin::File(path.to_owned()));
        match contents.map_err(|cause| invalid(cause.to_string()))? {
            Contents::Users(users) => {
                for user in users.into_values() {
                    configured.define(Arc::unwrap_or_clone(user), origin.clone(), None);
                }
            }
            Contents::Plain(plain) => {
                configured.white_list = plain.white_list;
                for account in plain.accounts {
                    configured.define(account.to_user(), origin.clone(), Some(account));
                }
            }
        }
        Ok(explain(&Rules::default().next(Arc::new(configured), Arc::default()), "", question))
    }

    /// Explains by the user as a broker of `cluster` has it.
    pub fn by_user(user: Option<User>, cluster: &str, question: &Question) -> Self {
        explain(&Rules::default().next(Arc::default(), Arc::new(crate::user::table(user))), cluster, question)
    }
}

/// Returns a user with the places of its parts.
pub(crate) fn subject<'a>(rules: &'a Rules, cluster: &'a str, name: &str) -> Option<Subject<'a>> {
    let in_file = rules.configured.users.get(name).map_or(&[][..], |definition| &definition.user.policies);
    Some(Subject { member: rules.members.get(name)?, in_file, cluster })
}

/// Says whether 4.x's white lists exempt a user at this address from all checks.
pub(crate) fn is_white_listed(rules: &Rules, member: Option<&Member>, from: IpAddr) -> bool {
    let has = |list: &[AddressPattern]| list.iter().any(|pattern| pattern.contains(from));
    has(&rules.configured.white_list)
        || member.and_then(|member| member.account.as_ref()).is_some_and(|account| has(&account.white_list))
}

/// Says why a verdict is what it is, as the end of a sentence.
pub(crate) fn because(verdict: &Verdict) -> (Basis, CodedText) {
    match verdict {
        Verdict::Super => (Basis::Super, coded!("acl-because-super", "a Super user may do everything")),
        Verdict::Unchecked => {
            (Basis::WhiteList, coded!("acl-because-white-list", "the address is on a white list"))
        }
        Verdict::Policy(policy) => (
            Basis::Policy,
            coded!("acl-because-policy", "the policy \"{policy}\" decides", policy = policy.to_string()),
        ),
        Verdict::NoPolicy => (Basis::NoPolicy, coded!("acl-because-no-policy", "no policy matches")),
        Verdict::Account { .. } => {
            (Basis::Account, coded!("acl-because-account", "the permissions of its 4.x account decide"))
        }
        Verdict::Disabled => (Basis::Disabled, coded!("acl-because-disabled", "the user is disabled")),
        Verdict::UnknownUser => {
            (Basis::UnknownUser, coded!("acl-because-unknown", "the user does not exist"))
        }
    }
}

fn explain(rules: &Rules, cluster: &str, question: &Question) -> Explanation {
    let (user, need, from) = (&question.user, question.need(), question.from);
    let subject = subject(rules, cluster, user);
    let verdict = match subject.as_ref().map(|subject| subject.member) {
        member if is_white_listed(rules, member, from) => Verdict::Unchecked,
        Some(member) => member.verdict(&need, from),
        None => Verdict::UnknownUser,
    };
    let ((reason, why), allowed) = (because(&verdict), verdict.allows());
    let (action, resource) = (question.action.to_string(), need.resource());
    let summary = if allowed {
        coded!(
            "acl-explain-allowed",
            "user \"{user}\" is allowed {action} on {resource} from {from}: {why}",
            user,
            action,
            resource,
            from,
            why
        )
    } else {
        let names = rules.members.keys().map(String::as_str);
        let suggestion = if subject.is_none() { did_you_mean(user, names) } else { CodedText::default() };
        coded!(
            "acl-explain-denied",
            "user \"{user}\" is denied {action} on {resource} from {from}: {why}{suggestion}",
            user,
            action,
            resource,
            from,
            why,
            suggestion
        )
    };
    let mut explanation = Explanation {
        user: user.clone(),
        resource,
        action,
        from: from.to_string(),
        allowed,
        applied: true,
        reason,
        summary,
        deciding: None,
        skipped: Vec::new(),
        remedy: None,
        notes: Vec::new(),
    };
    let Some(subject) = subject else { return explanation };
    match verdict {
        Verdict::Disabled => explanation.remedy = Some(subject.enable()),
        _ if !allowed => explanation.remedy = Some(subject.allow(&need, from)),
        _ => {}
    }
    match reason {
        Basis::Policy | Basis::NoPolicy => add_policies(&mut explanation, &subject, &need, from),
        Basis::Account => {
            // Admin accounts and the trace topic are exceptions to the listed permissions.
            let agrees = |(policy, _): &(&Policy, String)| {
                matches!(question.action, Action::Pub | Action::Sub)
                    && policy.actions.contains(&question.action) == allowed
            };
            let permission = subject.account_permission(&need).filter(agrees);
            explanation.deciding = permission.map(|(policy, text)| Rule { text, ..rule(&subject, policy) });
        }
        _ => {}
    }
    if subject.member.user.password.is_none() && subject.file().is_some() {
        explanation.notes.push(coded!(
            "acl-note-no-password",
            "user \"{user}\" has no password, so no client can sign as it; give one with `--user NAME:SECRET`",
            user
        ));
    }
    explanation
}

fn add_policies(explanation: &mut Explanation, subject: &Subject<'_>, need: &Need<'_>, from: IpAddr) {
    let policies = subject.member.user.policies.iter();
    let covering: Vec<_> = policies.filter_map(|policy| Some((policy, specificity(policy, need)?))).collect();
    let mut ranked = covering.clone();
    ranked.sort_by_key(|(policy, specificity)| (policy.policy_type, Reverse(*specificity)));
    let mut deciding = None;
    for (policy, _) in ranked {
        let why =
            if !policy.actions.iter().any(|it| *it == Action::All || need.actions.meets(Actions::of(*it))) {
                Skip::OtherAction
            } else if !policy.applies(need.actions, from) {
                Skip::OtherAddress
            } else if deciding.is_some() {
                Skip::LessSpecific
            } else {
                deciding = Some(policy);
                continue;
            };
        if explanation.skipped.len() < SKIPPED_MAX {
            explanation.skipped.push(SkippedRule { rule: rule(subject, policy), why });
        }
    }
    let Some(deciding) = deciding else { return };
    explanation.deciding = Some(rule(subject, deciding));
    let matching = covering.into_iter().map(|(policy, _)| policy);
    let matching =
        matching.filter(|it| it.policy_type == deciding.policy_type && it.applies(need.actions, from));
    if let Some(other) =
        first_in_5_3_3(&matching.collect::<Vec<_>>()).filter(|it| it.decision != deciding.decision)
    {
        explanation.notes.push(coded!(
            "acl-note-apache-order",
            "Apache RocketMQ 5.3.3 decides otherwise: it sorts policies wrongly and takes \"{policy}\"; 5.5 decides as shown",
            policy = other.to_string()
        ));
    }
}

/// Returns how closely a policy names a resource; `None` if it does not cover it.
fn specificity(policy: &Policy, need: &Need<'_>) -> Option<usize> {
    match &policy.resource {
        Resource::Any => Some(0),
        Resource::AnyOf(kind) => (*kind == need.kind).then_some(1),
        Resource::Prefix(kind, prefix) => {
            (*kind == need.kind && need.name.starts_with(prefix)).then_some(2 + prefix.len())
        }
        Resource::Literal(kind, name) => (*kind == need.kind && name == need.name).then_some(usize::MAX),
    }
}

fn rule(subject: &Subject<'_>, policy: &Policy) -> Rule {
    let file = subject.file().filter(|_| subject.in_file.contains(policy));
    Rule {
        resource: policy.resource.to_string(),
        actions: policy.actions.iter().map(ToString::to_string).collect(),
        decision: policy.decision.to_string(),
        source_ips: policy.source_ips.iter().map(ToString::to_string).collect(),
        policy_type: policy.policy_type.to_string(),
        text: policy.to_string(),
        file: file.map(|path| path.display().to_string()),
    }
}

/// Returns the policy that 5.3.3 takes among the matching ones. Its comparison is inconsistent, so the result depends on the
/// steps of Java's sort: that takes the leading run, reverses it if it descends, and inserts the rest by binary search.
fn first_in_5_3_3<'a>(matching: &[&'a Policy]) -> Option<&'a Policy> {
    if matching.len() < 2 || matching.len() >= JAVA_MERGE_MIN {
        return None;
    }
    let descends = |pair: &[&Policy]| is_before_in_5_3_3(pair[1], pair[0]);
    let run = 1 + matching.windows(2).take_while(|pair| descends(pair) == descends(matching)).count();
    let mut sorted = matching[..run].to_vec();
    if descends(matching) {
        sorted.reverse();
    }
    for policy in &matching[run..] {
        let (mut left, mut right) = (0, sorted.len());
        while left < right {
            let middle = left.midpoint(right);
            if is_before_in_5_3_3(policy, sorted[middle]) {
                right = middle;
            } else {
                left = middle + 1;
            }
        }
        sorted.insert(left, policy);
    }
    Some(sorted[0])
}

/// Mirrors `AclAuthorizationHandler.comparePolicyEntries`.
fn is_before_in_5_3_3(one: &Policy, other: &Policy) -> bool {
    let order = match (&one.resource, &other.resource) {
        (Resource::Any, _) => Ordering::Greater,
        (Resource::Prefix(_, one), Resource::Prefix(_, other)) => one.len().cmp(&other.len()),
        (_, Resource::Any) | (Resource::Literal(..) | Resource::Prefix(..), _) => Ordering::Less,
        (Resource::AnyOf(_), _) => Ordering::Equal,
    };
    order.is_lt() || order.is_eq() && one.decision == Decision::Allow && other.decision == Decision::Deny
}

#[cfg(test)]
mod tests;
