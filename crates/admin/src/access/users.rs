//! Lists and changes users and policies for the HTTP API. No result contains a password.

use axum::http::StatusCode;
use rmq_lite_acl::audit::Repeated;
use rmq_lite_acl::denial::Reason;
use rmq_lite_acl::manage::{Attributes, Change, Rejection};
use rmq_lite_acl::policy::{Network, PolicyType};
use rmq_lite_acl::user::UserType;
use rmq_lite_acl::{Acl, Action, Actions, Decision, Denial, Origin, Policy, Resource, User, Users};
use rmq_lite_protocol::wire::fields::shorten;
use rmq_lite_text::{CodedText, coded};

use super::principal::Principal;
use crate::errors::check_count;
use crate::model::{
    AclDenial, AclDenials, AclPolicy, AclState, AclUser, AclUsers, DenialReason, PolicyQuery, PolicyRequest,
    UserOrigin, UserSettings,
};
use crate::problem::Problem;

/// The most policies of one request.
const POLICIES_MAX: usize = 1_000;

/// Returns how the server is protected.
pub fn state(acl: &Acl) -> AclState {
    AclState {
        protection: acl.protection().into(),
        applies_policies: acl.settings().authorizes,
        cluster: acl.settings().cluster.clone(),
        file_problem: acl.file_problem(),
    }
}

/// Lists all users, or only the principal's own if it may not read the cluster.
pub fn list(acl: &Acl, principal: &Principal) -> AclUsers {
    let (lists_all, (stored, _)) = (principal.allows_cluster(Actions::GET), acl.stored());
    let users = acl.users();
    let users = users.iter().filter(|(user, _)| lists_all || principal.name() == Some(&user.name));
    AclUsers { users: users.map(|(user, origin)| described_user(user, origin, &stored)).collect() }
}

/// Applies a change, and returns the user as it is afterwards; a deleted one as it was. The caller saves.
pub fn apply(acl: &Acl, principal: &Principal, name: &str, change: Change) -> Result<AclUser, Problem> {
    let find = || acl.user(name).map(|(user, origin)| described_user(&user, &origin, &acl.stored().0));
    let before = find();
    if let (Change::DeletePolicies(Some((policy_type, resource))), Some(user)) = (&change, &before) {
        let resource = resource.to_string();
        if !user.policies.iter().any(|it| it.resource == resource && it.policy_type == policy_type.name()) {
            return Err(rejected(name, Rejection::NoAcl));
        }
    }
    acl.change(name, change, principal.is_super()).map_err(|rejection| rejected(name, rejection))?;
    find().or(before).ok_or_else(|| rejected(name, Rejection::UnknownUser))
}

/// Reads the settings of a user.
pub fn attributes(settings: UserSettings) -> Result<Attributes, Problem> {
    let password = settings.password.map(|password| password.0);
    if password.as_ref().is_some_and(|it| it.expose().trim().is_empty()) {
        return Err(rejected("", Rejection::BlankPassword));
    }
    let user_type = settings.user_type.map(|text| word("user_type", &text, UserType::WORDS)).transpose()?;
    Ok(Attributes { password, user_type, enabled: settings.enabled })
}

/// Reads policies. Unlike Apache's broker, it rejects a misspelt word.
pub fn policies(requests: &[PolicyRequest]) -> Result<Vec<Policy>, Problem> {
    check_count("policies", requests.len() as i128, POLICIES_MAX)?;
    requests.iter().map(policy).collect()
}

/// Reads which policy is to be deleted.
pub fn selection(query: &PolicyQuery) -> Result<(PolicyType, Resource), Problem> {
    Ok((policy_type(query.policy_type.as_deref())?, resource(&query.resource)?))
}

/// Lists the distinct denials, the latest first.
pub fn denials(acl: &Acl) -> AclDenials {
    let ((mut kept, dropped), (stored, _)) = (acl.audit().denials(), acl.stored());
    kept.sort_by_key(|repeated| std::cmp::Reverse(repeated.last_ms));
    AclDenials { denials: kept.iter().map(|it| described_denial(acl, it, &stored)).collect(), dropped }
}

fn policy(request: &PolicyRequest) -> Result<Policy, Problem> {
    let mut actions = Vec::new();
    for text in &request.actions {
        let action = word("actions", text, Action::WORDS)?;
        if !actions.contains(&action) {
            actions.push(action);
        }
    }
    if actions.is_empty() {
        return Err(Problem::bad_request(coded!(
            "policy-without-actions",
            "a policy needs at least one action"
        )));
    }
    let network = |text: &String| {
        Network::parse(text).ok_or_else(|| {
            Problem::bad_request(coded!(
                "policy-address-invalid",
                "\"{address}\" is not an IP address or a CIDR range such as 10.0.0.0/8",
                address = shorten(text)
            ))
        })
    };
    Ok(Policy {
        resource: resource(&request.resource)?,
        actions,
        decision: word("decision", request.decision.as_deref().unwrap_or("Allow"), Decision::WORDS)?,
        source_ips: request.source_ips.iter().map(network).collect::<Result<_, _>>()?,
        policy_type: policy_type(request.policy_type.as_deref())?,
    })
}

fn policy_type(text: Option<&str>) -> Result<PolicyType, Problem> {
    word("policy_type", text.unwrap_or("Custom"), PolicyType::WORDS)
}

/// A `*` in the middle of a name would cover something other than it seems to.
fn resource(text: &str) -> Result<Resource, Problem> {
    let has_inner_star = text.trim().strip_suffix('*').unwrap_or(text).contains('*');
    Resource::parse(text).filter(|_| !has_inner_star).ok_or_else(|| {
        Problem::bad_request(coded!(
            "policy-resource-invalid",
            "\"{resource}\" is not a resource; write it as Topic:orders, Group:billing*, Cluster:* or *",
            resource = shorten(text)
        ))
    })
}

fn word<T: Copy>(field: &str, text: &str, words: &[(&str, T)]) -> Result<T, Problem> {
    let found = words.iter().find(|(name, _)| name.eq_ignore_ascii_case(text.trim()));
    found.map(|(_, value)| *value).ok_or_else(|| {
        Problem::bad_request(coded!(
            "acl-request-word-invalid",
            "`{field}` cannot be \"{value}\"; use one of {known}",
            field,
            value = shorten(text),
            known = words.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(", ")
        ))
    })
}

fn rejected(name: &str, rejection: Rejection) -> Problem {
    let name = shorten(name);
    let (status, text) = match rejection {
        Rejection::UserExists => {
            (StatusCode::CONFLICT, coded!("user-exists", "user \"{name}\" already exists", name))
        }
        Rejection::UnknownUser | Rejection::UnknownSubject(_) => {
            (StatusCode::NOT_FOUND, coded!("user-not-found", "user \"{name}\" does not exist", name))
        }
        Rejection::NoAcl => {
            (StatusCode::NOT_FOUND, coded!("policy-not-found", "user \"{name}\" has no such policy", name))
        }
        Rejection::BlankPassword => {
            (StatusCode::BAD_REQUEST, coded!("password-blank", "the password must not be empty or blank"))
        }
        Rejection::NotSuper { .. } => (
            StatusCode::FORBIDDEN,
            coded!("super-user-protected", "only a Super user may create, change or delete a Super user"),
        ),
        Rejection::Other(text) if text.code().starts_with("acl-defined") => (StatusCode::CONFLICT, text),
        Rejection::Other(text) => (StatusCode::BAD_REQUEST, text),
        other => (StatusCode::BAD_REQUEST, CodedText::of_error(other.response().1)),
    };
    Problem::new(status, text)
}

fn described_user(user: &User, origin: &Origin, stored: &Users) -> AclUser {
    let describe =
        |policy| described_policy(policy, *origin != Origin::Stored && !is_stored(user, policy, stored));
    AclUser {
        name: user.name.clone(),
        user_type: user.user_type.name().to_owned(),
        enabled: user.enabled,
        has_password: user.password.is_some(),
        origin: match origin {
            Origin::Stored => UserOrigin::Stored,
            Origin::Flag => UserOrigin::Flag,
            Origin::File(_) => UserOrigin::File,
        },
        file: if let Origin::File(path) = origin { Some(path.display().to_string()) } else { None },
        policies: user.policies.iter().map(describe).collect(),
    }
}

fn is_stored(user: &User, policy: &Policy, stored: &Users) -> bool {
    stored.get(&user.name).is_some_and(|stored| stored.policies.contains(policy))
}

fn described_policy(policy: &Policy, configured: bool) -> AclPolicy {
    AclPolicy {
        resource: policy.resource.to_string(),
        actions: policy.actions.iter().map(ToString::to_string).collect(),
        decision: policy.decision.to_string(),
        source_ips: policy.source_ips.iter().map(ToString::to_string).collect(),
        policy_type: policy.policy_type.to_string(),
        configured,
    }
}

fn described_denial(acl: &Acl, repeated: &Repeated, stored: &Users) -> AclDenial {
    let denial = &repeated.denial;
    let (need, user) = (denial.need(), acl.user(&denial.user).map(|(user, _)| user));
    let allowed_now = need.is_some_and(|need| acl.explain(&denial.user, &need, denial.address).allows());
    let missing = denial.allowing_policy().filter(|_| !allowed_now).zip(user);
    let existing = missing.as_ref().and_then(|(missing, user)| {
        let policy = user.policies.iter().find(|policy| policy.has_place_of(missing))?;
        Some((policy, !is_stored(user, policy, stored)))
    });
    let fix = |(missing, _): &(Policy, _)| match existing {
        Some((existing, _)) if existing.decision == Decision::Allow => widened(existing, missing, denial),
        _ => missing.clone(),
    };
    AclDenial {
        user: Some(denial.user.clone()).filter(|user| !user.is_empty()),
        reason: match denial.reason {
            Reason::Unsigned => DenialReason::Unsigned,
            Reason::UnknownUser => DenialReason::UnknownUser,
            Reason::Disabled => DenialReason::Disabled,
            Reason::NoPassword => DenialReason::NoPassword,
            Reason::WrongSignature => DenialReason::WrongSecret,
            Reason::Forbidden { .. } => DenialReason::Forbidden,
        },
        resource: need.map(|need| need.resource()),
        actions: need.iter().flat_map(|need| need.actions.iter()).map(|it| it.to_string()).collect(),
        request: denial.request.name(),
        address: denial.address.to_string(),
        count: repeated.count,
        last_ms: repeated.last_ms,
        allowed_now,
        allowing_policy: missing.as_ref().map(|it| described_policy(&fix(it), false)),
        replaces: existing.map(|(policy, configured)| described_policy(policy, configured)),
    }
}

/// A user has one policy per resource, so the new one must keep what the existing one allows.
fn widened(existing: &Policy, missing: &Policy, denial: &Denial) -> Policy {
    let mut policy = existing.clone();
    let needed = denial.need().map_or_default(|need| need.actions);
    if !policy.actions.iter().any(|action| *action == Action::All || needed.meets(Actions::of(*action))) {
        policy.actions.extend(&missing.actions);
    }
    if !policy.applies(needed, denial.address) {
        policy.source_ips.extend(Network::parse(&denial.address.to_string()));
    }
    policy
}
