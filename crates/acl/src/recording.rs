//! Records what requests need: here, and on Apache RocketMQ 5.3.3, whose table differs from [`permissions`] in a few rows.
//! Policies for the union let the same requests pass on both. [`RecordedNeeds`] is a recording in the HTTP API.

use rmq_lite_protocol::name::RETRY_PREFIX;
use rmq_lite_protocol::wire::DecodeError;
use rmq_lite_protocol::wire::body::heartbeat::{ConsumeFromWhere, ConsumeType, HeartbeatData};
use rmq_lite_protocol::wire::code::request;
use rmq_lite_protocol::wire::command::Command;
use rmq_lite_protocol::wire::fastjson;
use rmq_lite_protocol::wire::fields::{FieldList, Fields, Header, shown};
use serde::{Deserialize, Serialize};

use crate::acl::Acl;
use crate::audit::{Needed, Recorded};
use crate::check::Identity;
use crate::permissions::{self, Context, Permission, Visit};
use crate::policy::{Action, Actions, Kind, Need};
use crate::user::LOCAL_USER;

/// Requests that brokers send to a NameServer, unsigned while access control is off.
const OF_BROKERS: [i32; 4] = [
    request::REGISTER_BROKER,
    request::UNREGISTER_BROKER,
    request::BROKER_HEARTBEAT,
    request::QUERY_DATA_VERSION,
];

/// The field that marks a [`Lookup`].
const LOOKUP_FIELD: &str = "rmqLiteLookup";

/// The header with which our commands request a broker's runtime info to find a server or check that it is ready. Such a
/// request is authorized like any other, but is not an application's, so it is not recorded.
pub struct Lookup;

impl Header for Lookup {
    fn decode(_: &Fields) -> Result<Self, DecodeError> {
        Ok(Self)
    }

    fn encode(&self, fields: &mut FieldList) {
        fields.push(LOOKUP_FIELD, "true".into());
    }
}

impl Acl {
    /// Adds the needs that `each_need` visits to the running recordings. The visit never fails, so all needs of a request
    /// count, also those after the one that is denied.
    #[cold]
    pub fn record(&self, identity: &Identity, each_need: &mut dyn FnMut(Visit<'_>)) {
        if identity.name() == Some(LOCAL_USER) {
            return;
        }
        let mut needs = Vec::new();
        each_need(&mut |Need { kind, name, actions }| {
            // No topic or group has a longer name, so that request fails anyway.
            if shown(name).len() == name.len() {
                needs.push(Needed { kind, name: name.to_owned(), actions });
            }
            Ok(())
        });
        self.audit.in_recordings(&|recorded| recorded.add(identity.name(), &needs));
    }

    #[cold]
    pub(crate) fn record_request(
        &self,
        identity: &Identity,
        permission: Permission,
        command: &Command,
        context: &Context<'_>,
    ) {
        let is_lookup =
            command.code == request::GET_BROKER_RUNTIME_INFO && command.fields.get(LOOKUP_FIELD).is_some();
        if is_lookup || OF_BROKERS.contains(&command.code) {
            return;
        }
        self.record(identity, &mut |visit| {
            let _ = permissions::each_need(permission, command, context, visit);
            further_needs_on_apache(command, &mut |need| drop(visit(need)));
        });
    }
}

/// Visits what `DefaultAuthorizationContextBuilder` of 5.3.3 asks for and our table does not.
fn further_needs_on_apache(command: &Command, visit: &mut dyn FnMut(Need<'_>)) {
    let field = |name: &str| command.fields.get(name).filter(|value| !value.trim().is_empty());
    let as_topic = |name, actions| Need { kind: Kind::Topic, name, actions };
    let resend = |topic: &str, group: &str| {
        field(topic).filter(|topic| topic.starts_with(RETRY_PREFIX))?;
        Some(Need::group(field(group)?, Actions::SUB))
    };
    let topic = field("topic");
    let need = match command.code {
        request::SEARCH_OFFSET_BY_TIMESTAMP | request::GET_MAX_OFFSET => {
            topic.map(|topic| Need::topic(topic, Actions::GET))
        }
        // A send to a retry topic counts for the producer's group, which is `CLIENT_INNER_PRODUCER` in a Java consumer.
        request::SEND_MESSAGE => resend("topic", "group"),
        request::SEND_MESSAGE_V2 | request::SEND_BATCH_MESSAGE => resend("b", "a"),
        // `%RETRY%group_topic` counts as the group `group_topic`.
        request::ACK_MESSAGE | request::CHANGE_MESSAGE_INVISIBLETIME => {
            topic.map(|topic| Need::topic(topic, Actions::SUB))
        }
        // These never take a retry topic for its group.
        request::QUERY_MESSAGE => topic.map(|topic| as_topic(topic, Actions::SUB.or(Actions::GET))),
        request::END_TRANSACTION | request::RECALL_MESSAGE => {
            topic.map(|topic| as_topic(topic, Actions::PUB))
        }
        request::HEART_BEAT => return first_offset_lookups(command, visit),
        _ => None,
    };
    need.into_iter().for_each(visit);
}

/// A group without offsets starts with request 29 or 30, which need `Get` on 5.3.3. Whether a consumer sends them depends on
/// the broker's state and on timing, so they count for every consumer that may.
fn first_offset_lookups(command: &Command, visit: &mut dyn FnMut(Need<'_>)) {
    let Ok(heartbeat) = fastjson::from_client::<HeartbeatData>(&command.body) else { return };
    for consumer in heartbeat.consumer_data_set.iter().filter(|it| it.consume_type != ConsumeType::ConsumePop)
    {
        for subscription in &consumer.subscription_data_set {
            let may_look_up = match consumer.consume_from_where {
                ConsumeFromWhere::ConsumeFromFirstOffset => false,
                ConsumeFromWhere::ConsumeFromTimestamp => true,
                _ => !subscription.topic.starts_with(RETRY_PREFIX),
            };
            if may_look_up {
                visit(Need::topic(&subscription.topic, Actions::GET));
            }
        }
    }
}

/// The permissions that remoting and gRPC requests have needed since a recording started, here and on Apache RocketMQ 5.3.3.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RecordedNeeds {
    /// Sorted by name.
    users: Vec<RecordedUser>,
    /// Whether users and needs beyond the limit of 20,000 were left out.
    truncated: bool,
    /// The number of requests that a policy denied; their needs are included.
    denied: u64,
    /// The number of requests whose credentials were rejected; their needs are missing.
    rejected: u64,
}

/// The needs of one user.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
struct RecordedUser {
    /// The access key; null for requests without one.
    name: Option<String>,
    /// Sorted by resource.
    needs: Vec<RecordedNeed>,
}

/// A permission that a request needed.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
struct RecordedNeed {
    /// Such as `Topic:orders`.
    resource: String,
    /// Any one of these is enough.
    actions: Vec<String>,
}

impl From<Recorded> for RecordedNeeds {
    fn from(recorded: Recorded) -> Self {
        let need = |Needed { kind, name, actions }| RecordedNeed {
            resource: format!("{kind}:{name}"),
            actions: actions.iter().map(|action| action.to_string()).collect(),
        };
        let users = recorded.users.into_iter();
        Self {
            users: users
                .map(|(name, needs)| RecordedUser { name, needs: needs.into_iter().map(need).collect() })
                .collect(),
            truncated: recorded.is_truncated,
            denied: recorded.denied,
            rejected: recorded.rejected,
        }
    }
}

impl From<RecordedNeeds> for Recorded {
    fn from(needs: RecordedNeeds) -> Self {
        let parse = |need: &RecordedNeed| {
            let (kind, name) = need.resource.split_once(':')?;
            let mut actions = need.actions.iter().map(|word| Action::parse(word).map(Actions::of));
            let actions = actions.try_fold(Actions::default(), |all, one| Some(all.or(one?)))?;
            Some(Needed { kind: Kind::parse(kind)?, name: name.to_owned(), actions })
        };
        let mut recorded = Self::default();
        (recorded.is_truncated, recorded.denied, recorded.rejected) =
            (needs.truncated, needs.denied, needs.rejected);
        for user in needs.users {
            let parsed: Vec<_> = user.needs.iter().filter_map(parse).collect();
            // A newer server may know further types and actions.
            recorded.is_truncated |= parsed.len() < user.needs.len();
            recorded.add(user.name.as_deref(), &parsed);
        }
        recorded
    }
}
