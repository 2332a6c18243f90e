//! Calls while faults are ordered, or somebody records what clients ask: their messages are read before they are served.
//!
//! Faults are ordered with the names of the remoting protocol, and a call goes by that of the request that does the same
//! there ([`REQUESTS`]). Others, telemetry streams among them, are served well and not recorded.

use std::collections::BTreeMap;
use std::future::ready;
use std::sync::Arc;

use axum::body::Body;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures_util::stream;
use prost::{DecodeError, Message};
use tokio_util::sync::CancellationToken;
use tonic::codec::{Codec as _, EncodeBody, SingleMessageCompressionOverride};
use tower_service::Service as _;

use super::Proxy;
use super::caller::Ends;
use super::codec::ServiceCodec;
use super::status::{Failure, done, status};
use super::unfinished::PREFIX_BYTES;
use super::v2::{self, messaging_service_server::MessagingServiceServer};
use crate::broker::Broker;
use crate::broker::requests::{Recorded, RecordedRequest};
use crate::faults::Event;
use crate::remoting::Refusal;
use crate::remoting::treatment::{Ending, Treatment};

/// The calls that faults strike and that are recorded, and the request of the remoting protocol that does the same.
pub const REQUESTS: [(&str, &str); 9] = [
    ("SendMessage", "SEND_MESSAGE"),
    ("RecallMessage", "RECALL_MESSAGE"),
    ("EndTransaction", "END_TRANSACTION"),
    ("ReceiveMessage", "POP_MESSAGE"),
    ("AckMessage", "ACK_MESSAGE"),
    ("ChangeInvisibleDuration", "CHANGE_MESSAGE_INVISIBLETIME"),
    ("ForwardMessageToDeadLetterQueue", "CONSUMER_SEND_MSG_BACK"),
    ("Heartbeat", "HEART_BEAT"),
    ("NotifyClientTermination", "UNREGISTER_CLIENT"),
];

type Answer = http::Response<tonic::body::Body>;

/// Serves a call as the faults want it, and tells those who record of it. Cancelling `connection` ends that of the client.
pub(super) async fn call(
    proxy: Arc<Proxy>,
    broker: Arc<Broker>,
    mut messaging: MessagingServiceServer<Arc<Proxy>>,
    request: http::Request<Bytes>,
    connection: CancellationToken,
) -> Answer {
    let method = request.uri().path().rsplit('/').next().unwrap_or_default().to_owned();
    let Some((_, name)) = REQUESTS.iter().find(|(known, _)| *known == method) else {
        let Ok(answer) = messaging.call(request.map(Body::from)).await;
        return answer;
    };
    let (head, bytes) = request.into_parts();
    let message = bytes.slice(PREFIX_BYTES..);
    // What cannot be read is refused as ever.
    let subject = Subject::of(&method, message.clone()).unwrap_or_default();
    let recorded = broker.has_listeners().then(|| subject.recorded(&broker, method, &head, &message));
    let answered = recorded.map(|recorded| {
        let answered = (recorded.number, recorded.client.clone());
        broker.tell_listeners(Recorded::Request(recorded));
        answered
    });
    let heard_ns = broker.clock().elapsed_ns();
    let text = |text| Some(text).filter(|text: &&str| !text.is_empty());
    let event = Event {
        at_ms: broker.clock().now_ms(),
        requests: vec![name],
        topic: text(&subject.topic),
        groups: text(&subject.group).into_iter().collect(),
        client: head.headers.get("x-mq-client-id").and_then(|id| id.to_str().ok()),
        queue_id: subject.queue_id,
    };
    let mishaps = broker.faults().mishaps(&event);
    let refused = |code, remark| subject.refused(Refusal::new(code, remark));
    let Treatment { instead, repeats, delay, ending } =
        Treatment::of(mishaps, refused, || subject.lost(&broker));
    let answer = if let Some(answer) = instead {
        answer
    } else {
        let again = || http::Request::from_parts(head.clone(), Body::from(bytes.clone()));
        for _ in 0..repeats {
            let Ok(_) = messaging.call(again()).await;
        }
        let Ok(answer) = messaging.call(again()).await;
        answer
    };
    if !delay.is_zero() {
        tokio::time::sleep(delay).await;
    }
    if let Some((number, client)) = answered {
        broker.tell_answer(number, heard_ns, None, None, client);
    }
    match ending {
        Ending::Answer => return answer,
        Ending::Silence => {}
        Ending::Close => connection.cancel(),
    }
    // The call ends before, when the client gives it up.
    proxy.life.cancelled().await;
    tonic::Status::unavailable("the server is stopping").into_http()
}

/// What a call is about.
#[derive(Default)]
struct Subject {
    topic: String,
    group: String,
    queue_id: Option<i32>,
    /// The messages that are sent.
    ids: Vec<String>,
    /// A receipt handle that the client replaces by that of the answer.
    handle: Option<String>,
}

impl Subject {
    fn of(method: &str, message: Bytes) -> Result<Self, DecodeError> {
        let name = |resource: Option<v2::Resource>| resource.unwrap_or_default().name;
        let about = |group, topic| Self { topic: name(topic), group: name(group), ..Self::default() };
        Ok(match method {
            "SendMessage" => {
                let messages = v2::SendMessageRequest::decode(message)?.messages;
                let topic = name(messages.first().and_then(|first| first.topic.clone()));
                let ids =
                    messages.into_iter().map(|one| one.system_properties.unwrap_or_default().message_id);
                // The producer group of a message is its topic.
                Self { group: topic.clone(), topic, ids: ids.collect(), ..Self::default() }
            }
            "RecallMessage" => about(None, v2::RecallMessageRequest::decode(message)?.topic),
            "EndTransaction" => about(None, v2::EndTransactionRequest::decode(message)?.topic),
            "ReceiveMessage" => {
                let request = v2::ReceiveMessageRequest::decode(message)?;
                let queue = request.message_queue.unwrap_or_default();
                Self { queue_id: Some(queue.id), ..about(request.group, queue.topic) }
            }
            "AckMessage" => {
                let request = v2::AckMessageRequest::decode(message)?;
                about(request.group, request.topic)
            }
            "ChangeInvisibleDuration" => {
                let request = v2::ChangeInvisibleDurationRequest::decode(message)?;
                Self { handle: Some(request.receipt_handle), ..about(request.group, request.topic) }
            }
            "ForwardMessageToDeadLetterQueue" => {
                let request = v2::ForwardMessageToDeadLetterQueueRequest::decode(message)?;
                about(request.group, request.topic)
            }
            "Heartbeat" => about(v2::HeartbeatRequest::decode(message)?.group, None),
            "NotifyClientTermination" => {
                about(v2::NotifyClientTerminationRequest::decode(message)?.group, None)
            }
            _ => Self::default(),
        })
    }

    fn recorded(
        &self,
        broker: &Broker,
        method: String,
        head: &http::request::Parts,
        message: &[u8],
    ) -> RecordedRequest {
        let mut fields = BTreeMap::new();
        for (name, value) in &head.headers {
            if let (true, Ok(value)) = (name.as_str().starts_with("x-mq-"), value.to_str()) {
                fields.insert(name.to_string(), value.to_owned());
            }
        }
        for (name, value) in [("topic", &self.topic), ("group", &self.group)] {
            if !value.is_empty() {
                fields.insert(name.to_owned(), value.clone());
            }
        }
        RecordedRequest {
            at_ms: broker.clock().now_ms(),
            client: head.extensions.get().map_or_else(String::new, |ends: &Ends| ends.remote.to_string()),
            request: method,
            number: fastrand::i32(..),
            oneway: false,
            fields,
            body: STANDARD.encode(message),
        }
    }

    /// Answers that nothing is done.
    fn refused(&self, refusal: Refusal) -> Answer {
        let Some(receipt_handle) = self.handle.clone() else { return failed(refusal.into()) };
        answer(v2::ChangeInvisibleDurationResponse { status: status(refusal.into()), receipt_handle })
    }

    /// Answers a send as if its messages were stored, at the place that the next one of the first queue gets.
    fn lost(&self, broker: &Broker) -> Answer {
        let offset = broker.store().max_offset_in_queue(&self.topic, 0).0;
        let entries = self.ids.iter().map(|id| v2::SendResultEntry {
            status: done(),
            message_id: id.clone(),
            transaction_id: id.clone(),
            offset,
            ..v2::SendResultEntry::default()
        });
        answer(v2::SendMessageResponse { status: done(), entries: entries.collect() })
    }
}

/// Makes the response of any call that failed. Every response begins with its status, so one type stands for all.
pub(super) fn failed(failure: Failure) -> Answer {
    answer(v2::HeartbeatResponse { status: status(failure) })
}

/// Makes the response of a call that is not served. It repeats a receipt handle, which the client would otherwise lose.
pub(super) fn rejected(path: &str, message: Bytes, failure: Failure) -> Answer {
    if !path.ends_with("/ChangeInvisibleDuration") {
        return failed(failure);
    }
    let receipt_handle =
        v2::ChangeInvisibleDurationRequest::decode(message).unwrap_or_default().receipt_handle;
    answer(v2::ChangeInvisibleDurationResponse { status: status(failure), receipt_handle })
}

/// Makes the answer of a call.
fn answer<M: Message + 'static>(message: M) -> Answer {
    let encoder = ServiceCodec::<M, ()>::default().encoder();
    let messages = stream::once(ready(Ok(message)));
    let as_it_is = SingleMessageCompressionOverride::Disable;
    let body = EncodeBody::new_server(encoder, messages, None, as_it_is, None);
    let mut answer = http::Response::new(tonic::body::Body::new(body));
    answer.headers_mut().insert(http::header::CONTENT_TYPE, tonic::metadata::GRPC_CONTENT_TYPE);
    answer
}
