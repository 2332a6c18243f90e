//! Calls of the service as a client makes them, without a network. Real clients are in `tests/clients`.

mod consumers;
mod members;
mod port;
mod producers;

use std::time::Duration;

use futures_util::StreamExt as _;
use prost_types::{Duration as Span, Timestamp};
use tonic::Request;

use super::v2::messaging_service_server::MessagingService as _;
use super::v2::receive_message_response::Content;
use super::v2::{self, Code, MessageType, TransactionResolution, TransactionSource};
use super::{Proxy, ProxyOptions, telemetry};
use crate::broker::tests::kit::{Kit, START_MS};
use crate::lifecycle::Lifecycle;
use crate::wire::message::java_string_hash;

/// An endpoint over a broker.
struct Endpoint {
    kit: Kit,
    proxy: std::sync::Arc<Proxy>,
    life: Lifecycle,
}

fn resource(name: &str) -> Option<v2::Resource> {
    Some(v2::Resource { name: name.to_owned(), ..v2::Resource::default() })
}

fn call<T>(client: &str, message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.metadata_mut().insert("x-mq-client-id", client.parse().unwrap());
    request.metadata_mut().insert("x-mq-language", "JAVA".parse().unwrap());
    request.metadata_mut().insert("x-mq-client-version", "5.2.2".parse().unwrap());
    request
}

fn message(topic: &str, id: &str, body: &str) -> v2::Message {
    v2::Message {
        topic: resource(topic),
        system_properties: Some(v2::SystemProperties {
            message_id: id.to_owned(),
            message_type: MessageType::Normal.into(),
            ..v2::SystemProperties::default()
        }),
        body: body.to_owned().into(),
        ..v2::Message::default()
    }
}

fn with(mut message: v2::Message, change: impl FnOnce(&mut v2::SystemProperties)) -> v2::Message {
    change(message.system_properties.as_mut().unwrap());
    message
}

fn in_group(message: v2::Message, group: &str) -> v2::Message {
    with(message, |system| system.message_group = Some(group.to_owned()))
}

fn half(message: v2::Message) -> v2::Message {
    with(message, |system| system.message_type = MessageType::Transaction.into())
}

/// Code and message of a status.
fn said(status: Option<v2::Status>) -> (Code, String) {
    let status = status.unwrap();
    (status.code(), status.message)
}

impl Endpoint {
    async fn start(keys: &[(&str, &str)]) -> Self {
        Self::over(Kit::start(keys).await).await
    }

    async fn over(kit: Kit) -> Self {
        let (broker, life) = (kit.broker.clone(), Lifecycle::new());
        let options = ProxyOptions {
            broker: std::sync::Arc::new(move || Some(broker.clone())),
            advertised: None,
            clock: kit.clock.clone(),
        };
        let proxy = Proxy::new(options, &life);
        // Lets its tasks begin.
        tokio::task::yield_now().await;
        Self { kit, proxy, life }
    }

    /// Starts broker and endpoint again on the same data.
    async fn restart(self) -> Self {
        Self::over(self.stopped().await.restart(&[]).await).await
    }

    /// Stops only the endpoint.
    async fn stopped(self) -> Kit {
        let Self { kit, proxy, life } = self;
        assert!(life.stop(Duration::from_secs(30)).await, "every task ends");
        drop(proxy);
        kit
    }

    async fn send(&self, messages: Vec<v2::Message>) -> v2::SendMessageResponse {
        self.proxy.send_message(call("p", v2::SendMessageRequest { messages })).await.unwrap().into_inner()
    }

    /// Sends messages that must be taken.
    async fn sent(&self, messages: Vec<v2::Message>) -> Vec<v2::SendResultEntry> {
        let response = self.send(messages).await;
        assert_eq!(response.status.unwrap().code(), Code::Ok, "{:?}", response.entries);
        response.entries
    }

    /// Receives as `client`; returns the status, and the messages.
    async fn receive(
        &self,
        client: &str,
        topic: &str,
        change: impl FnOnce(&mut v2::ReceiveMessageRequest),
    ) -> ((Code, String), Vec<v2::Message>) {
        let mut request = v2::ReceiveMessageRequest {
            group: resource("g"),
            message_queue: Some(v2::MessageQueue { topic: resource(topic), ..v2::MessageQueue::default() }),
            batch_size: 32,
            invisible_duration: Some(Span { seconds: 30, nanos: 0 }),
            long_polling_timeout: Some(Span::default()),
            ..v2::ReceiveMessageRequest::default()
        };
        change(&mut request);
        let mut stream = self.proxy.receive_message(call(client, request)).await.unwrap().into_inner();
        let (mut status, mut messages, mut timestamps) = (None, Vec::new(), 0);
        while let Some(response) = stream.next().await {
            match response.unwrap().content.unwrap() {
                Content::Status(said) => status = Some(said),
                Content::Message(message) => messages.push(message),
                Content::DeliveryTimestamp(_) => timestamps += 1,
            }
        }
        assert_eq!(timestamps, 1, "the time of the answer comes last");
        (said(status), messages)
    }

    /// Receives messages and returns their bodies.
    async fn bodies(&self, topic: &str) -> Vec<String> {
        texts(&self.receive("c", topic, |_| {}).await.1)
    }

    async fn ack(&self, topic: &str, handle: &str) -> (Code, String) {
        let entry =
            v2::AckMessageEntry { receipt_handle: handle.to_owned(), ..v2::AckMessageEntry::default() };
        let request =
            v2::AckMessageRequest { group: resource("g"), topic: resource(topic), entries: vec![entry] };
        let response = self.proxy.ack_message(call("c", request)).await.unwrap().into_inner();
        let (code, message) = said(response.entries[0].status.clone());
        let all = said(response.status);
        assert!(all.0 == code && all.1.ends_with(&message), "{all:?}");
        all
    }

    async fn change(&self, topic: &str, handle: &str, seconds: i64) -> ((Code, String), String) {
        let request = v2::ChangeInvisibleDurationRequest {
            group: resource("g"),
            topic: resource(topic),
            receipt_handle: handle.to_owned(),
            invisible_duration: Some(Span { seconds, nanos: 0 }),
            ..v2::ChangeInvisibleDurationRequest::default()
        };
        let response = self.proxy.change_invisible_duration(call("c", request)).await.unwrap().into_inner();
        (said(response.status), response.receipt_handle)
    }

    async fn forward(&self, topic: &str, handle: &str) -> (Code, String) {
        let request = v2::ForwardMessageToDeadLetterQueueRequest {
            group: resource("g"),
            topic: resource(topic),
            receipt_handle: handle.to_owned(),
            ..v2::ForwardMessageToDeadLetterQueueRequest::default()
        };
        said(
            self.proxy
                .forward_message_to_dead_letter_queue(call("c", request))
                .await
                .unwrap()
                .into_inner()
                .status,
        )
    }

    async fn end(&self, id: &str, resolution: TransactionResolution) -> (Code, String) {
        let request = v2::EndTransactionRequest {
            topic: resource("T"),
            message_id: id.to_owned(),
            transaction_id: id.to_owned(),
            resolution: resolution.into(),
            source: TransactionSource::SourceClient.into(),
            ..v2::EndTransactionRequest::default()
        };
        said(self.proxy.end_transaction(call("p", request)).await.unwrap().into_inner().status)
    }

    /// A client says goodbye.
    async fn leave(&self, client: &str) -> (Code, String) {
        let request = v2::NotifyClientTerminationRequest { group: resource("g") };
        let response = self.proxy.notify_client_termination(call(client, request)).await.unwrap();
        said(response.into_inner().status)
    }

    async fn route(&self, topic: &str) -> Result<Vec<v2::MessageQueue>, (Code, String)> {
        let request = v2::QueryRouteRequest { topic: resource(topic), endpoints: None };
        let response = self.proxy.query_route(call("p", request)).await.unwrap().into_inner();
        if response.status.as_ref().unwrap().code() == Code::Ok {
            return Ok(response.message_queues);
        }
        Err(said(response.status))
    }
}

fn texts(messages: &[v2::Message]) -> Vec<String> {
    messages.iter().map(|message| String::from_utf8(message.body.to_vec()).unwrap()).collect()
}

fn handle(message: &v2::Message) -> String {
    message.system_properties.as_ref().unwrap().receipt_handle.clone().unwrap()
}

/// Makes a receive wait for a message.
fn waiting(request: &mut v2::ReceiveMessageRequest) {
    request.long_polling_timeout = Some(Span { seconds: 100, nanos: 0 });
}
