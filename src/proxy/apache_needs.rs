//! What Apache's 5.3.3 proxy asks for beyond [`access`](super::access), for `rmq-lite acl record`: it checks a retry topic as a
//! topic, where we check its group. Mirrors `DefaultAuthorizationContextBuilder`.

use bytes::Bytes;
use prost::Message as _;
use rmq_lite_acl::permissions::Visit;
use rmq_lite_acl::{Actions, Kind, Need};

use super::v2;

/// Visits the topic of a call by its literal name.
pub(super) fn visit_topic(method: &str, request: Bytes, visit: Visit<'_>) {
    if let Some((topic, actions)) = topic_of(method, request) {
        let _ = visit(Need { kind: Kind::Topic, name: &topic.name, actions });
    }
}

fn topic_of(method: &str, bytes: Bytes) -> Option<(v2::Resource, Actions)> {
    let (topic, actions) = match method {
        "QueryRoute" => (v2::QueryRouteRequest::decode(bytes).ok()?.topic, Actions::PUB.or(Actions::SUB)),
        "SendMessage" => {
            (v2::SendMessageRequest::decode(bytes).ok()?.messages.into_iter().next()?.topic, Actions::PUB)
        }
        "QueryAssignment" => (v2::QueryAssignmentRequest::decode(bytes).ok()?.topic, Actions::SUB),
        "ReceiveMessage" => {
            (v2::ReceiveMessageRequest::decode(bytes).ok()?.message_queue?.topic, Actions::SUB)
        }
        "AckMessage" => (v2::AckMessageRequest::decode(bytes).ok()?.topic, Actions::SUB),
        "ForwardMessageToDeadLetterQueue" => {
            (v2::ForwardMessageToDeadLetterQueueRequest::decode(bytes).ok()?.topic, Actions::SUB)
        }
        _ => return None,
    };
    Some((topic?, actions))
}
