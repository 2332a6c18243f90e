//! [`Principal`]: who sent an HTTP request, and what its policies let it see and do.

use std::sync::Arc;

use axum::http::StatusCode;
use rmq_lite_acl::{Acl, Action, Actions, Identity, Kind, Need, Protection, Secret, UserVersion};
use rmq_lite_protocol::name::dlq_topic;
use rmq_lite_protocol::wire::fields::shorten;
use rmq_lite_protocol::wire::message::MessageRecord;
use rmq_lite_text::{CodedText, coded};
use serde_json::Value;

use crate::model::{HIDDEN, ProtectionState, Session, meant_for};
use crate::problem::Problem;

const SUB_OR_GET: Actions = Actions::SUB.or(Actions::GET);

/// The sender of a request. Cheap to clone.
#[derive(Clone)]
pub struct Principal(pub(super) Who);

#[derive(Clone)]
pub(super) enum Who {
    /// Anybody, on a server that checks nothing.
    Unchecked(Protection),
    /// Nobody, on a server that checks: may do nothing.
    Anonymous,
    /// The holder of the `--web-token`.
    Token,
    User(Arc<SignedIn>),
}

/// A user as it was when the request began.
pub(super) struct SignedIn {
    pub(super) acl: Arc<Acl>,
    pub(super) identity: Identity,
    pub(super) version: UserVersion,
    pub(super) session_token: Option<Secret>,
}

impl Principal {
    /// Returns the principal of a server without access control.
    pub fn unchecked() -> Self {
        Self(Who::Unchecked(Protection::Off))
    }

    /// Returns whether the server checked requests when this one began.
    pub fn protection(&self) -> Protection {
        if let Who::Unchecked(protection) = self.0 { protection } else { Protection::On }
    }

    /// Returns the user's name.
    pub fn name(&self) -> Option<&str> {
        if let Who::User(user) = &self.0 { user.identity.name() } else { None }
    }

    /// Says whether the principal may do everything, including managing Super users.
    pub fn is_super(&self) -> bool {
        match &self.0 {
            Who::Unchecked(_) | Who::Token => true,
            Who::Anonymous => false,
            Who::User(user) => user.identity.is_super(),
        }
    }

    /// Says whether policies limit the principal.
    pub fn is_restricted(&self) -> bool {
        !self.is_super() && !matches!(&self.0, Who::User(user) if !user.acl.settings().authorizes)
    }

    /// Decides without reporting a denial.
    pub fn allows(&self, need: &Need<'_>) -> bool {
        if let Who::User(user) = &self.0 { user.identity.allows(need) } else { self.is_super() }
    }

    /// Says whether the principal has one of these actions on the cluster.
    pub fn allows_cluster(&self, actions: Actions) -> bool {
        self.allows(&Need::cluster(self.cluster(), actions))
    }

    /// Rejects a request without credentials.
    pub fn require_sign_in(&self) -> Result<(), Problem> {
        if matches!(self.0, Who::Anonymous) { Err(sign_in_required()) } else { Ok(()) }
    }

    /// Rejects everybody but a Super user.
    pub fn require_super(&self) -> Result<(), Problem> {
        self.require_sign_in()?;
        if self.is_super() {
            return Ok(());
        }
        let text = coded!(
            "super-user-required",
            "only a Super user may do this, and \"{user}\" is a Normal user",
            user = self.name().unwrap_or_default()
        );
        Err(Problem::new(StatusCode::FORBIDDEN, text))
    }

    /// Rejects and reports a need that is not allowed. One that is allowed is not recorded for `acl record`, because Apache
    /// RocketMQ has no such API.
    pub fn require(&self, need: &Need<'_>) -> Result<(), Problem> {
        let Who::User(user) = &self.0 else { return self.require_sign_in() };
        if user.identity.allows(need) || user.acl.authorize(&user.identity, need).is_ok() {
            return Ok(());
        }
        let text = coded!(
            "permission-denied",
            "user \"{user}\" needs the permission {actions} on {resource}; an administrator can add it",
            user = self.name().unwrap_or_default(),
            actions = either(need.actions),
            resource = format!("{}:{}", need.kind, shorten(need.name))
        );
        Err(Problem::new(StatusCode::FORBIDDEN, text))
    }

    /// Requires one of these actions on the cluster.
    pub fn require_cluster(&self, actions: Actions) -> Result<(), Problem> {
        self.require(&Need::cluster(self.cluster(), actions))
    }

    /// Says whether the principal may see a topic's settings and offsets, which its producers and consumers learn anyway.
    pub fn sees_topic(&self, topic: &str) -> bool {
        [Actions::GET, Actions::SUB, Actions::PUB].into_iter().any(|it| self.allows(&Need::topic(topic, it)))
    }

    /// Says whether the principal may see a group's consumers and offsets.
    pub fn sees_group(&self, group: &str) -> bool {
        [Actions::GET, Actions::SUB].into_iter().any(|it| self.allows(&Need::group(group, it)))
    }

    /// Says whether the principal may pull or query a topic's messages. The system topics in which the messages of all topics
    /// wait are for Super users.
    pub fn reads_topic(&self, topic: &str) -> bool {
        if HIDDEN.contains(&topic) {
            return !self.is_restricted();
        }
        [Actions::SUB, SUB_OR_GET].into_iter().any(|it| self.allows(&Need::topic(topic, it)))
    }

    /// Requires [`Principal::sees_topic`].
    pub fn require_topic(&self, topic: &str) -> Result<(), Problem> {
        if self.sees_topic(topic) { Ok(()) } else { self.require(&Need::topic(topic, Actions::GET)) }
    }

    /// Requires [`Principal::sees_group`].
    pub fn require_group(&self, group: &str) -> Result<(), Problem> {
        if self.sees_group(group) { Ok(()) } else { self.require(&Need::group(group, Actions::GET)) }
    }

    /// Requires [`Principal::reads_topic`].
    pub fn require_messages(&self, topic: &str) -> Result<(), Problem> {
        match topic {
            _ if self.reads_topic(topic) => Ok(()),
            _ if HIDDEN.contains(&topic) => self.require_super(),
            _ => self.require(&Need::topic(topic, SUB_OR_GET)),
        }
    }

    /// Says whether the principal may read the topic that has a record, or the topic to which the record was sent.
    pub fn reads_record(&self, record: &MessageRecord<'_>) -> bool {
        self.reads_topic(meant_for(record)) || self.reads_topic(record.topic)
    }

    /// Says whether the principal may see a finding of the doctor with this evidence.
    pub fn sees_finding(&self, evidence: &Value) -> bool {
        let name = |field: &str| evidence[field].as_str();
        // `there` quotes the tags or property names of messages.
        if evidence.get("there").is_some() && !name("topic").is_some_and(|topic| self.reads_topic(topic)) {
            return !self.is_restricted();
        }
        self.allows_cluster(Actions::GET)
            || match (name("user"), name("topic"), name("group")) {
                (Some(user), ..) => self.name() == Some(user),
                (_, Some(topic), _) => self.reads_topic(topic),
                (_, _, group) => group.is_some_and(|group| self.sees_group(group)),
            }
    }

    /// Says whether lists show this topic.
    pub fn lists_topic(&self, topic: &str) -> bool {
        self.lists_all(Kind::Topic) || self.sees_topic(topic)
    }

    /// Says whether lists show this group.
    pub fn lists_group(&self, group: &str) -> bool {
        self.lists_all(Kind::Group) || self.sees_group(group)
    }

    /// Says whether lists show this group's dead-letter queue.
    pub fn lists_dead_letters(&self, group: &str) -> bool {
        self.lists_group(group) || self.lists_topic(&dlq_topic(group))
    }

    /// Describes the principal to itself.
    pub fn session(&self) -> Session {
        Session {
            protection: self.protection().into(),
            user: self.name().map(str::to_owned),
            is_super: self.is_super(),
            restricted: self.is_restricted(),
            cluster_get: self.allows_cluster(Actions::GET),
            cluster_update: self.allows_cluster(Actions::UPDATE),
        }
    }

    fn lists_all(&self, kind: Kind) -> bool {
        self.allows(&Need { kind, name: "*", actions: Actions::LIST })
    }

    fn cluster(&self) -> &str {
        if let Who::User(user) = &self.0 { &user.acl.settings().cluster } else { "" }
    }
}

impl From<Protection> for ProtectionState {
    fn from(protection: Protection) -> Self {
        match protection {
            Protection::Off => Self::Off,
            Protection::NoUsers => Self::NoUsers,
            Protection::On => Self::On,
        }
    }
}

fn either(actions: Actions) -> CodedText {
    let one = |action: Action| coded!("acl-action", "{action}", action = action.name());
    let or = |first, second| coded!("acl-either-action", "{first} or {second}", first, second);
    actions.iter().map(one).reduce(or).unwrap_or_default()
}

fn sign_in_required() -> Problem {
    let text = coded!(
        "sign-in-required",
        "this server requires credentials; send a user's name and password (`curl -u NAME:PASSWORD`), or a token as \
         `Authorization: Bearer TOKEN`"
    );
    Problem::new(StatusCode::UNAUTHORIZED, text)
}
