//! [`Denial`]: why a request was rejected, in Apache's words for the client and in ours for the log.

use std::net::IpAddr;
use std::ops::Deref;

use rmq_lite_protocol::wire::code::{request, response};
use rmq_lite_text::escape::shell_word;

use crate::policy::{Action, Actions, Decision, Kind, Need, Policy, Resource};
use crate::rules::Verdict;

/// The type of a request, for white lists and reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Request {
    Remoting(i32),
    /// A method of the messaging service, such as `SendMessage`.
    Grpc(&'static str),
    Http,
}

impl Request {
    pub fn name(self) -> String {
        match self {
            Self::Remoting(code) => request::name(code).map_or_else(|| code.to_string(), str::to_owned),
            Self::Grpc(method) => method.to_owned(),
            Self::Http => "HTTP".to_owned(),
        }
    }

    /// Apache lists a gRPC call by the full name of its request message.
    pub(crate) fn is_in(self, white_list: &[String]) -> bool {
        white_list.iter().any(|entry| match (self, entry.strip_prefix("apache.rocketmq.v2.")) {
            (Self::Remoting(code), _) => entry.parse() == Ok(code),
            (Self::Grpc(method), Some(name)) => {
                name.strip_suffix("Request").or_else(|| name.strip_suffix("Command")) == Some(method)
            }
            _ => false,
        })
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reason {
    /// The request has no access key.
    Unsigned,
    UnknownUser,
    Disabled,
    /// The user has no password yet.
    NoPassword,
    /// The secret is wrong, or the request was changed after it was signed.
    WrongSignature,
    Forbidden {
        kind: Kind,
        name: String,
        actions: Actions,
        verdict: Verdict,
    },
}

/// Boxed, so that the result of a check is small.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Denial(pub(crate) Box<Details>);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Details {
    /// The name that the caller gave; empty if none.
    pub user: String,
    pub reason: Reason,
    pub address: IpAddr,
    pub request: Request,
    is_plain: bool,
}

impl Deref for Denial {
    type Target = Details;

    fn deref(&self) -> &Details {
        &self.0
    }
}

impl Denial {
    pub(crate) fn new(user: &str, reason: Reason, address: IpAddr, request: Request, is_plain: bool) -> Self {
        Self(Box::new(Details { user: user.to_owned(), reason, address, request, is_plain }))
    }

    /// Returns the response code of the remoting protocol.
    pub fn code(&self) -> i32 {
        if self.is_plain { response::SYSTEM_ERROR } else { response::NO_PERMISSION }
    }

    /// Returns Apache's message, which clients and tests match on.
    pub fn remark(&self) -> String {
        let Details { user, address, reason, .. } = &*self.0;
        if self.is_plain {
            return format!("org.apache.rocketmq.acl.common.AclException: {}", self.plain_remark());
        }
        match reason {
            Reason::Unsigned => "username cannot be null.".to_owned(),
            Reason::UnknownUser => format!("User:{user} is not found."),
            Reason::Disabled => format!("User:{user} is disabled."),
            Reason::NoPassword | Reason::WrongSignature => "check signature failed.".to_owned(),
            Reason::Forbidden { kind, name, verdict, .. } => {
                let why = if *verdict == Verdict::NoPolicy {
                    "no matched policies"
                } else {
                    "the decision is deny"
                };
                format!("User:{user} has no permission to access {kind}:{name} from {address}, {why}.")
            }
        }
    }

    fn plain_remark(&self) -> String {
        let user = &self.user;
        match (&self.reason, self.request) {
            (Reason::Unsigned, _) => "No accessKey is configured".to_owned(),
            (Reason::UnknownUser | Reason::Disabled, _) => format!("No acl config for {user}"),
            (Reason::NoPassword | Reason::WrongSignature, _) => {
                format!("Check signature failed for accessKey={user}")
            }
            (Reason::Forbidden { actions, .. }, Request::Remoting(code))
                if !actions.meets(Actions::PUB.or(Actions::SUB).or(Actions::GET)) =>
            {
                format!("Need admin permission for request code={code}, but accessKey={user} is not")
            }
            (Reason::Forbidden { kind, name, .. }, _) => {
                format!("No default permission for {}:{name}", kind.name().to_lowercase())
            }
        }
    }

    /// Returns the permission that was missing.
    pub fn need(&self) -> Option<Need<'_>> {
        let Reason::Forbidden { kind, name, actions, .. } = &self.reason else { return None };
        Some(Need { kind: *kind, name, actions: *actions })
    }

    /// Returns the narrowest policy that would allow the request.
    pub fn allowing_policy(&self) -> Option<Policy> {
        let need = self.need()?;
        let resource = match need.name {
            "*" => Resource::AnyOf(need.kind),
            name => Resource::Literal(need.kind, name.to_owned()),
        };
        Some(Policy::new(resource, Vec::from_iter(need.actions.suggested()), Decision::Allow))
    }

    /// Says what happened, for the log.
    pub fn summary(&self) -> String {
        let user = &self.user;
        match &self.reason {
            Reason::Unsigned => "the request has no credentials".to_owned(),
            Reason::UnknownUser => format!("user \"{user}\" does not exist"),
            Reason::Disabled => format!("user \"{user}\" is disabled"),
            Reason::NoPassword => format!("user \"{user}\" has no password"),
            Reason::WrongSignature => {
                format!(
                    "the secret of user \"{user}\" is wrong, or the request was changed after it was signed"
                )
            }
            Reason::Forbidden { kind, name, actions, verdict } => {
                let policy = if let Verdict::Policy(policy) = verdict {
                    format!(" by the policy \"{policy}\"")
                } else {
                    String::new()
                };
                format!("user \"{user}\" is denied {actions} on {kind}:{name}{policy}")
            }
        }
    }
}

/// Returns the arguments of `mqadmin` that store a policy, without those that select the broker.
pub fn create_acl_arguments(user: &str, policy: &Policy) -> String {
    let actions: Vec<_> = policy.actions.iter().copied().map(Action::name).collect();
    let mut arguments = format!(
        "-s {} -r {} -a {} -d {}",
        shell_word(&format!("User:{user}")),
        shell_word(&policy.resource.to_string()),
        actions.join(","),
        policy.decision
    );
    if !policy.source_ips.is_empty() {
        let networks: Vec<_> = policy.source_ips.iter().map(ToString::to_string).collect();
        arguments = format!("{arguments} -i {}", shell_word(&networks.join(",")));
    }
    arguments
}
