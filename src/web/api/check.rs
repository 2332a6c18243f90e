//! The one check before every operation: compares the request's principal with the permission in [`super::permissions`].
//!
//! Names are decoded by the same extractors and parsers as in the handlers, which reject a name that occurs twice.

use axum::body::{Bytes, to_bytes};
use axum::extract::{FromRequestParts as _, Request, State};
use axum::http::request::Parts;
use axum::http::{Method, StatusCode};
use axum::middleware::{self, Next};
use axum::response::Response;
use axum::routing::MethodRouter;
use rmq_lite_acl::permissions::{sending_to, topic_of_timer_key};
use rmq_lite_acl::{Actions, Need};
use rmq_lite_admin::access::Principal;
use rmq_lite_admin::{Problem, parse_messages};
use rmq_lite_protocol::wire::message::property_name::TIMER_DEL_UNIQKEY;
use rmq_lite_text::coded;
use serde::Deserialize;

use super::extract::{InPath, InQuery};
use super::permissions::{self, Permission};
use super::request_body::{json_problem, unreadable};
use crate::broker::name::{TOOLS_CONSUMER_GROUP, dlq_topic};

/// The fields of a path, a query or a body that a permission depends on.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Names {
    topic: Option<String>,
    group: Option<String>,
    to: Option<String>,
    decision: Option<String>,
    dry_run: bool,
    only_to_group: bool,
}

impl Names {
    fn topic(&self) -> &str {
        self.topic.as_deref().unwrap_or_default()
    }

    fn group(&self) -> &str {
        self.group.as_deref().unwrap_or_default()
    }
}

/// Puts the check around an operation.
pub(in crate::web) fn checked<S: Clone + Send + Sync + 'static>(
    method: &Method,
    path: &str,
    route: MethodRouter<S>,
) -> MethodRouter<S> {
    route.route_layer(middleware::from_fn_with_state(permissions::of(method, path), check))
}

async fn check(
    State(permission): State<Option<Permission>>,
    mut request: Request,
    next: Next,
) -> Result<Response, Problem> {
    let principal = request.extensions().get::<Principal>().cloned().ok_or_else(undeclared)?;
    if principal.protection() != rmq_lite_acl::Protection::On {
        return Ok(next.run(request).await);
    }
    match permission.ok_or_else(undeclared)? {
        Permission::Public => {}
        Permission::Super => principal.require_super()?,
        permission if principal.is_restricted() => {
            principal.require_sign_in()?;
            // The connection has already read the body within its limit.
            let (mut head, body) = request.into_parts();
            let body = to_bytes(body, usize::MAX).await.map_err(|_| unreadable())?;
            let names = names(permission, &mut head, &body).await?;
            require(&principal, permission, &names, &body)?;
            request = Request::from_parts(head, body.into());
        }
        _ => {}
    }
    Ok(next.run(request).await)
}

/// Returns the names in the path, and those in the query or the body, whichever the operation reads.
async fn names(permission: Permission, head: &mut Parts, body: &Bytes) -> Result<(Names, Names), Problem> {
    let InPath(in_path) = InPath::from_request_parts(head, &()).await?;
    let others = match permission {
        Permission::Search | Permission::History => InQuery::from_request_parts(head, &()).await?.0,
        Permission::Assertion
        | Permission::ResetOffsets
        | Permission::CloneGroup
        | Permission::ResendDeadLetters
        | Permission::EndTransaction
        | Permission::EndDelay => {
            // A handler would also take a list, with the fields in the order of its own type.
            if body.trim_ascii_start().starts_with(b"[") {
                return Err(Problem::bad_request(coded!(
                    "json-body-not-object",
                    "the request body must be a JSON object"
                )));
            }
            axum::Json::from_bytes(body).map_err(|cause| json_problem::<Names>(&cause))?.0
        }
        _ => Names::default(),
    };
    Ok((in_path, others))
}

fn require(
    principal: &Principal,
    permission: Permission,
    (path, named): &(Names, Names),
    body: &[u8],
) -> Result<(), Problem> {
    let on_topic = |topic: &str, actions| principal.require(&Need::topic(topic, actions));
    let on_group = |group: &str, actions| principal.require(&Need::group(group, actions));
    let named_group = || named.group.as_deref().map_or(Ok(()), |group| principal.require_group(group));
    let dead_letters = dlq_topic(path.group());
    // The offset of the tools' group marks the open dead letters.
    let settle = || {
        let actions = Actions::SUB.or(Actions::UPDATE);
        on_topic(&dead_letters, actions).and_then(|()| on_group(TOOLS_CONSUMER_GROUP, actions))
    };
    match permission {
        Permission::Public | Permission::SignedIn | Permission::Filtered | Permission::Message => Ok(()),
        Permission::Super => principal.require_super(),
        Permission::Cluster(actions) => principal.require_cluster(actions),
        Permission::Topic(actions) => on_topic(path.topic(), actions),
        Permission::Group(actions) => on_group(path.group(), actions),
        Permission::ViewTopic => principal.require_topic(path.topic()),
        Permission::ViewGroup => principal.require_group(path.group()),
        Permission::Messages => principal.require_messages(path.topic()),
        Permission::Search if named.topic().is_empty() => named_group(),
        Permission::Assertion | Permission::History if named.topic.is_none() => match named.group {
            Some(_) => named_group(),
            None => principal.require_cluster(Actions::GET),
        },
        Permission::Search | Permission::Assertion => {
            principal.require_messages(named.topic()).and_then(|()| named_group())
        }
        Permission::History => principal.require_topic(named.topic()).and_then(|()| named_group()),
        Permission::Send => parse_messages(body)?
            .iter()
            .flat_map(|message| {
                let cancelled = message.properties.get(TIMER_DEL_UNIQKEY).map(|key| topic_of_timer_key(key));
                std::iter::once(&*message.topic).chain(cancelled)
            })
            .try_for_each(|topic| principal.require(&sending_to(topic))),
        Permission::Consume => on_group(path.group(), Actions::SUB),
        Permission::ResetOffsets if named.dry_run => {
            principal.require_group(path.group()).and_then(|()| principal.require_topic(named.topic()))
        }
        Permission::ResetOffsets => {
            on_group(path.group(), Actions::UPDATE).and_then(|()| on_topic(named.topic(), Actions::UPDATE))
        }
        Permission::CloneGroup => {
            let copy = named.to.as_deref().unwrap_or_default();
            on_group(path.group(), Actions::UPDATE)?;
            on_group(copy, Actions::CREATE).and_then(|()| on_group(copy, Actions::UPDATE))
        }
        Permission::DeadLetters => principal.require_messages(&dead_letters),
        Permission::PurgeDeadLetters => settle(),
        Permission::ResendDeadLetters => {
            principal.require_messages(&dead_letters).and_then(|()| settle())?;
            if named.only_to_group { on_group(path.group(), Actions::SUB) } else { Ok(()) }
        }
        Permission::EndTransaction if named.decision.as_deref() == Some("ask") => {
            on_topic(named.topic(), Actions::UPDATE)
        }
        Permission::EndDelay if named.group.is_some() => {
            on_group(named.group(), Actions::SUB).and_then(|()| on_topic(named.topic(), Actions::SUB))
        }
        Permission::EndTransaction | Permission::EndDelay => principal.require(&sending_to(named.topic())),
    }
}

fn undeclared() -> Problem {
    let text = coded!("permission-undeclared", "this operation has no declared permission, so it is denied");
    Problem::new(StatusCode::FORBIDDEN, text)
}
