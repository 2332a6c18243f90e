//! The requests 3001 to 3010, which manage users and policies. Mirrors `AdminBrokerProcessor`.
//!
//! Only a Super user gets the passwords of others, and nobody gets any while access control is not enforced. Apache sends them
//! to everybody who may read the cluster.

use std::sync::Arc;

use rmq_lite_acl::manage::{Attributes, Change, Rejection};
use rmq_lite_acl::policy::PolicyType;
use rmq_lite_acl::wire::{AclInfo, UserInfo, user_of};
use rmq_lite_acl::{Caller, Identity, Proof, Request, Resource, User};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{forward, refusal, source_of};
use crate::broker::Broker;
use crate::header;
use crate::lifecycle::blocking;
use crate::remoting::{Answer, Call, Outcome, Refusal};
use crate::wire::code::{request, response};
use crate::wire::command::{self, Reply};
use crate::wire::fastjson;
use crate::wire::fields::{ByteString, FieldList};

header! {
    /// The fields of all ten requests.
    AuthRequestHeader {
        "AccessKey" => access_key: Option<ByteString>,
        "username" => username: Option<ByteString>,
        "filter" => filter: Option<ByteString>,
        "subject" => subject: Option<ByteString>,
        "policyType" => policy_type: Option<ByteString>,
        "resource" => resource: Option<ByteString>,
        "subjectFilter" => subject_filter: Option<ByteString>,
        "resourceFilter" => resource_filter: Option<ByteString>,
        /// Set by a Raft follower, so that a change is passed on only once.
        "rmqLiteForwarded" => forwarded: Option<ByteString>,
    }
}

type AuthCall = Call<AuthRequestHeader>;

/// AUTH_CREATE_USER, AUTH_UPDATE_USER, AUTH_DELETE_USER, AUTH_CREATE_ACL, AUTH_UPDATE_ACL and AUTH_DELETE_ACL.
pub(in crate::broker) fn change(broker: &Arc<Broker>, call: AuthCall) -> Outcome {
    let broker = broker.clone();
    Outcome::later(async move {
        let (name, change) = requested(&call)?;
        let by_super = caller(&broker, &call)?.is_super();
        let request = request::name(call.code);
        if broker.member().is_some() && broker.is_slave() {
            if call.header.forwarded.is_some() {
                return Err(broker.not_leader().into());
            }
            broker.acl().check_rank(&name, &change, by_super).map_err(rejected)?;
            tracing::info!(request, user = name, peer = %call.peer.address(), "forwarding a change to the Raft leader");
            return forward::to_leader(&broker, forwarded(&call)).await;
        }
        broker.check_members_have_secret().map_err(|cause| Refusal::new(response::SYSTEM_ERROR, cause))?;
        apply(&broker, &name, change, by_super).await.map_err(|rejection| match rejection {
            Rejection::UnknownSubject(_) if call.code == request::AUTH_DELETE_ACL => no_subject(),
            rejection => rejected(rejection),
        })?;
        tracing::info!(request, user = name, peer = %call.peer.address(), "access control changed");
        if let Err(cause) = broker.acl_saved().await {
            broker.return_to_users_of_group().await;
            return Err(Refusal::new(response::SYSTEM_ERROR, cause));
        }
        if broker.slave().is_some() {
            tracing::info!(
                "this broker is a slave; its master's users replace the change unless it gets it too"
            );
        }
        Ok(Reply::success())
    })
}

/// Tools send a change to every broker of a cluster, so a slave or a Raft leader may have it already.
async fn apply(broker: &Broker, name: &str, change: Change, by_super: bool) -> Result<(), Rejection> {
    let (acl, slave) = (broker.acl(), broker.slave());
    if slave.is_none() && broker.member().is_none() {
        return blocking(|| acl.change(name, change, by_super));
    }
    let changed = blocking(|| acl.change_again(name, change.clone(), by_super));
    let Some(slave) = slave.filter(|_| changed.is_err()) else { return changed };
    // The change may build on one that only the master has so far.
    slave.copy_now().await;
    blocking(|| acl.change_again(name, change, by_super))
}

/// Returns a change as a follower sends it to its leader.
fn forwarded(call: &AuthCall) -> command::Request {
    let AuthRequestHeader { username, subject, policy_type, resource, .. } = &call.header;
    let fields =
        [("username", username), ("subject", subject), ("policyType", policy_type), ("resource", resource)];
    let fields = fields.into_iter().filter_map(|(name, value)| Some((name, value.as_deref()?)));
    let fields = FieldList::of(fields.chain([("rmqLiteForwarded", "true")]));
    command::Request { code: call.code, fields, body: call.body.clone() }
}

/// Returns the user that a request changes, and the change.
fn requested(call: &AuthCall) -> Result<(String, Change), Refusal> {
    let header = &call.header;
    Ok(match call.code {
        request::AUTH_CREATE_USER | request::AUTH_UPDATE_USER => {
            if header.username.as_ref().is_some_and(|name| !name.is_empty() && name.trim().is_empty()) {
                return Err(Refusal::new(response::NO_PERMISSION, "username can not be blank"));
            }
            let (name, info) = (username(header)?, body::<UserInfo>(call, "user")?);
            let (user_type, enabled) = (info.parsed_type(), info.parsed_status().map_err(rejected)?);
            let attributes = Attributes { password: info.password, user_type, enabled };
            let is_new = call.code == request::AUTH_CREATE_USER;
            (name.to_owned(), if is_new { Change::Create(attributes) } else { Change::Update(attributes) })
        }
        request::AUTH_DELETE_USER => (username(header)?.to_owned(), Change::Delete),
        request::AUTH_DELETE_ACL => {
            let policy_type =
                given(header.policy_type.as_ref()).and_then(PolicyType::parse).unwrap_or(PolicyType::Custom);
            let resource = given(header.resource.as_ref())
                .map(|text| Resource::parse(text).ok_or(Rejection::InvalidResource));
            let which = resource.transpose().map_err(rejected)?.map(|resource| (policy_type, resource));
            (subject(header.subject.as_deref())?.to_owned(), Change::DeletePolicies(which))
        }
        _ => {
            let info = body::<AclInfo>(call, "acl")?;
            if info.policies.is_empty() {
                return Err(Refusal::new(response::SYSTEM_ERROR, "The body of acl is null"));
            }
            let name =
                subject(Some(&*info.subject).filter(|it| !it.is_empty()).or(header.subject.as_deref()))?;
            (name.to_owned(), Change::PutPolicies(info.parsed_policies().map_err(rejected)?))
        }
    })
}

/// AUTH_GET_USER (3004).
pub(in crate::broker) fn get_user(broker: &Arc<Broker>, call: AuthCall) -> Answer {
    let (name, caller) = (username(&call.header)?, caller(broker, &call)?);
    Ok(reply(broker.acl().user(name).map(|(user, _)| user_info(broker, &user, &caller))))
}

/// AUTH_LIST_USER (3005).
pub(in crate::broker) fn list_user(broker: &Arc<Broker>, call: AuthCall) -> Answer {
    let (filter, caller) = (given(call.header.filter.as_ref()).unwrap_or_default(), caller(broker, &call)?);
    let users = broker.acl().users();
    let users = users.iter().filter(|(user, _)| user.name.contains(filter));
    Ok(list(users.map(|(user, _)| user_info(broker, user, &caller)).collect()))
}

/// AUTH_GET_ACL (3009).
pub(in crate::broker) fn get_acl(broker: &Arc<Broker>, call: AuthCall) -> Answer {
    let (user, _) = broker.acl().user(subject(call.header.subject.as_deref())?).ok_or_else(no_subject)?;
    Ok(reply(AclInfo::of(&user, |_| true)))
}

/// AUTH_LIST_ACL (3010).
pub(in crate::broker) fn list_acl(broker: &Arc<Broker>, call: AuthCall) -> Answer {
    let AuthRequestHeader { subject_filter, resource_filter, .. } = &call.header;
    let [subject, resource] =
        [subject_filter, resource_filter].map(|it| given(it.as_ref()).unwrap_or_default());
    let acl_of = |user: &User| AclInfo::of(user, |policy| policy.resource.to_string().contains(resource));
    let users = broker.acl().users();
    Ok(list(
        users
            .iter()
            .filter_map(|(user, _)| acl_of(user))
            .filter(|acl| acl.subject.contains(subject))
            .collect(),
    ))
}

/// Returns who sent a request whose signature was checked before it was routed.
fn caller(broker: &Broker, call: &AuthCall) -> Result<Identity, Refusal> {
    let (name, request) = (call.header.access_key.as_deref(), Request::Remoting(call.code));
    broker
        .acl()
        .authenticate(&Caller { name, proof: Proof::Earlier, source: source_of(&call.peer), request })
        .map_err(refusal)
}

fn user_info(broker: &Broker, user: &User, caller: &Identity) -> UserInfo {
    UserInfo::of(user, broker.acl().is_enforcing() && caller.sees_password_of(&user.name))
}

fn given(field: Option<&ByteString>) -> Option<&str> {
    field.map(|text| &**text).filter(|text| !text.trim().is_empty())
}

fn username(header: &AuthRequestHeader) -> Result<&str, Refusal> {
    given(header.username.as_ref())
        .ok_or_else(|| Refusal::new(response::INVALID_PARAMETER, "The username is blank"))
}

fn subject(text: Option<&str>) -> Result<&str, Refusal> {
    let invalid = || Refusal::new(response::SYSTEM_ERROR, "the subject must have the form User:NAME");
    text.and_then(user_of).ok_or_else(invalid)
}

/// The parser's message is left out, because it may quote a password.
fn body<T: DeserializeOwned>(call: &AuthCall, what: &str) -> Result<T, Refusal> {
    let problem = if call.body.is_empty() { "null" } else { "not valid JSON of the expected form" };
    let invalid = |_| Refusal::new(response::SYSTEM_ERROR, format!("The body of {what} is {problem}"));
    blocking(|| fastjson::from_client(&call.body)).map_err(invalid)
}

fn no_subject() -> Refusal {
    Refusal::new(response::NO_PERMISSION, "The subject is not exist.")
}

fn rejected(rejection: Rejection) -> Refusal {
    let (code, remark) = rejection.response();
    Refusal::new(code, remark)
}

/// Apache sends no body when there is nothing to show.
fn reply(body: Option<impl Serialize>) -> Reply {
    body.map_or_else(Reply::success, |body| {
        Reply::success().body(serde_json::to_vec(&body).unwrap_or_default())
    })
}

fn list(items: Vec<impl Serialize>) -> Reply {
    reply(Some(items).filter(|items| !items.is_empty()))
}
