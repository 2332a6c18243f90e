//! A small gRPC client for the integration tests, over one plain HTTP/2 connection.
#![allow(dead_code, reason = "each test module uses a part of it")]

use std::future::{poll_fn, ready};
use std::pin::Pin;
use std::time::Duration;

use axum::body::Body;
use bytes::{Buf as _, Bytes, BytesMut};
use futures_util::{StreamExt as _, stream};
use hyper::body::{Body as _, Incoming};
use hyper::client::conn::http2::{self, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo};
use prost::Message;
use rmq_lite::proxy::v2::receive_message_response::Content;
pub use rmq_lite::proxy::v2::{self, Code};
use tokio::net::TcpStream;
use tokio_util::sync::{CancellationToken, DropGuard};

/// The path of the service that RocketMQ's clients call.
pub const SERVICE: &str = "/apache.rocketmq.v2.MessagingService/";

/// Why a call failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Error {
    /// The response has this RocketMQ status and message.
    Status(Code, String),
    /// gRPC itself rejected the call.
    Grpc(tonic::Code, String),
    /// The connection failed, so the outcome is unknown.
    Connection(String),
}

/// A connection and the client id of its calls. Clones share the connection.
#[derive(Clone)]
pub struct Grpc {
    sender: SendRequest<Body>,
    address: String,
    pub client_id: String,
    /// Further headers of every call.
    pub headers: Vec<(&'static str, String)>,
}

/// A received message.
#[derive(Clone, Debug)]
pub struct Received {
    pub id: String,
    pub body: String,
    pub handle: String,
    /// 1 for the first delivery.
    pub attempt: i32,
    pub message: v2::Message,
}

pub fn resource(name: &str) -> Option<v2::Resource> {
    Some(v2::Resource { name: name.to_owned(), ..v2::Resource::default() })
}

pub fn duration(time: Duration) -> Option<prost_types::Duration> {
    Some(time.try_into().unwrap())
}

/// Builds a plain message; [`MessageExt`] turns it into the other types.
pub fn message(topic: &str, id: &str, body: &str) -> v2::Message {
    let system = v2::SystemProperties { message_id: id.to_owned(), ..v2::SystemProperties::default() };
    v2::Message {
        topic: resource(topic),
        system_properties: Some(system),
        body: body.to_owned().into(),
        ..v2::Message::default()
    }
}

/// Sets the system properties of a message.
pub trait MessageExt: Sized {
    fn with(self, change: impl FnOnce(&mut v2::SystemProperties)) -> Self;

    fn tag(self, tag: &str) -> Self {
        self.with(|system| system.tag = Some(tag.to_owned()))
    }

    fn key(self, key: &str) -> Self {
        self.with(|system| system.keys.push(key.to_owned()))
    }

    fn fifo(self, message_group: &str) -> Self {
        self.with(|system| system.message_group = Some(message_group.to_owned()))
    }

    /// Schedules the message for a time of the server's clock.
    fn deliver_at(self, at_ms: i64) -> Self {
        let at = prost_types::Timestamp { seconds: at_ms / 1_000, nanos: (at_ms % 1_000) as i32 * 1_000_000 };
        self.with(|system| system.delivery_timestamp = Some(at))
    }

    /// Makes it a half message, whose transaction id is its message id.
    fn transactional(self) -> Self {
        self.with(|system| system.message_type = v2::MessageType::Transaction.into())
    }
}

impl MessageExt for v2::Message {
    fn with(mut self, change: impl FnOnce(&mut v2::SystemProperties)) -> Self {
        change(self.system_properties.get_or_insert_default());
        self
    }
}

/// Builds a simple consumer's request: up to 32 messages, invisible for 60 s, no long poll, no filter.
pub fn receive_request(topic: &str, group: &str) -> v2::ReceiveMessageRequest {
    v2::ReceiveMessageRequest {
        group: resource(group),
        message_queue: Some(v2::MessageQueue { topic: resource(topic), ..v2::MessageQueue::default() }),
        batch_size: 32,
        invisible_duration: duration(Duration::from_secs(60)),
        long_polling_timeout: duration(Duration::ZERO),
        ..v2::ReceiveMessageRequest::default()
    }
}

pub fn tag_filter(expression: &str) -> Option<v2::FilterExpression> {
    Some(v2::FilterExpression { r#type: v2::FilterType::Tag.into(), expression: expression.to_owned() })
}

pub fn sql_filter(expression: &str) -> Option<v2::FilterExpression> {
    Some(v2::FilterExpression { r#type: v2::FilterType::Sql.into(), expression: expression.to_owned() })
}

/// Builds the command with which a producer of these topics introduces itself.
pub fn producer_settings(topics: &[&str]) -> v2::TelemetryCommand {
    let topics = topics.iter().copied().filter_map(resource).collect();
    let settings = v2::Settings {
        client_type: Some(v2::ClientType::Producer.into()),
        pub_sub: Some(v2::settings::PubSub::Publishing(v2::Publishing {
            topics,
            ..v2::Publishing::default()
        })),
        ..v2::Settings::default()
    };
    v2::TelemetryCommand { status: None, command: Some(v2::telemetry_command::Command::Settings(settings)) }
}

/// Puts gRPC's prefix before an encoded message.
pub fn framed(message: &[u8], compressed: bool) -> Vec<u8> {
    [&[u8::from(compressed)][..], &(message.len() as u32).to_be_bytes(), message].concat()
}

/// Turns any status but OK into an error.
pub fn ok(status: Option<v2::Status>) -> Result<(), Error> {
    let status = status.expect("every response has a status");
    if status.code() == Code::Ok { Ok(()) } else { Err(Error::Status(status.code(), status.message)) }
}

fn broken(error: impl ToString) -> Error {
    Error::Connection(error.to_string())
}

fn grpc_status(headers: &http::HeaderMap) -> Result<(), Error> {
    match tonic::Status::from_header_map(headers) {
        Some(status) if status.code() != tonic::Code::Ok => {
            Err(Error::Grpc(status.code(), status.message().to_owned()))
        }
        _ => Ok(()),
    }
}

/// Reads the messages of a response one at a time.
pub struct Responses {
    body: Incoming,
    buffer: BytesMut,
    /// Ends the requests of a telemetry stream when dropped.
    end_of_requests: Option<DropGuard>,
}

impl Responses {
    /// Returns the next message; `None` at the end of the response.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Error> {
        loop {
            if let Some(length) = self.buffer.get(1..5).map(|mut length| length.get_u32() as usize)
                && self.buffer.len() >= 5 + length
            {
                return Ok(Some(self.buffer.split_to(5 + length).freeze().slice(5..)));
            }
            let frame = poll_fn(|context| Pin::new(&mut self.body).poll_frame(context)).await;
            let Some(frame) = frame else { return Ok(None) };
            match frame.map_err(broken)?.into_data() {
                Ok(bytes) => self.buffer.extend_from_slice(&bytes),
                Err(trailers) => trailers.trailers_ref().map_or(Ok(()), grpc_status)?,
            }
        }
    }
}

impl Grpc {
    /// Connects to `host:port` with the client id `tester`.
    pub async fn connect(address: &str) -> Self {
        let stream = TcpStream::connect(address).await.unwrap();
        stream.set_nodelay(true).unwrap();
        let (sender, connection) =
            http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await.unwrap();
        tokio::spawn(connection);
        Self { sender, address: address.to_owned(), client_id: "tester".to_owned(), headers: Vec::new() }
    }

    /// Returns another client on the same connection.
    pub fn named(&self, client_id: &str) -> Self {
        Self { client_id: client_id.to_owned(), ..self.clone() }
    }

    /// Starts a call of any path with a body of [`framed`] messages, and returns its responses unread.
    pub async fn open(&self, path: &str, body: Body) -> Result<Responses, Error> {
        let request = http::Request::post(format!("http://{}{path}", self.address))
            .header("content-type", "application/grpc")
            .header("te", "trailers")
            .header("grpc-encoding", "gzip")
            .header("x-mq-client-id", &self.client_id);
        let request =
            self.headers.iter().fold(request, |request, (name, value)| request.header(*name, value));
        let request = request.body(body).unwrap();
        let response = self.sender.clone().send_request(request).await.map_err(broken)?;
        grpc_status(response.headers())?;
        Ok(Responses { body: response.into_body(), buffer: BytesMut::new(), end_of_requests: None })
    }

    /// Calls any path with a body of [`framed`] messages, and returns the messages of the response.
    pub async fn raw(&self, path: &str, body: Vec<u8>) -> Result<Vec<Bytes>, Error> {
        let (mut responses, mut messages) = (self.open(path, body.into()).await?, Vec::new());
        while let Some(message) = responses.next().await? {
            messages.push(message);
        }
        Ok(messages)
    }

    /// Opens a telemetry stream that sends these [`framed`] commands and stays open until the result is dropped.
    pub async fn telemetry(&self, commands: Vec<u8>) -> Result<Responses, Error> {
        let commands = stream::once(ready(Ok::<_, std::io::Error>(commands))).chain(stream::pending());
        let end = CancellationToken::new();
        let body = Body::from_stream(commands.take_until(end.clone().cancelled_owned()));
        let mut responses = self.open(&format!("{SERVICE}Telemetry"), body).await?;
        responses.end_of_requests.replace(end.drop_guard());
        Ok(responses)
    }

    /// Calls a method of [`SERVICE`] and returns all its responses.
    pub async fn stream<R: Message + Default>(
        &self,
        method: &str,
        request: &impl Message,
    ) -> Result<Vec<R>, Error> {
        let body = framed(&request.encode_to_vec(), false);
        let messages = self.raw(&format!("{SERVICE}{method}"), body).await?;
        Ok(messages.into_iter().map(|bytes| R::decode(bytes).unwrap()).collect())
    }

    /// Calls a method of [`SERVICE`] that has one response.
    pub async fn call<R: Message + Default>(&self, method: &str, request: &impl Message) -> Result<R, Error> {
        self.stream(method, request).await?.pop().ok_or_else(|| broken("no response"))
    }

    /// Sends one message.
    pub async fn send(&self, message: v2::Message) -> Result<v2::SendResultEntry, Error> {
        Ok(self.send_all(vec![message]).await?.remove(0))
    }

    /// Sends up to 1,024 messages of one topic in one call.
    pub async fn send_all(&self, messages: Vec<v2::Message>) -> Result<Vec<v2::SendResultEntry>, Error> {
        let response: v2::SendMessageResponse =
            self.call("SendMessage", &v2::SendMessageRequest { messages }).await?;
        ok(response.status).map(|()| response.entries)
    }

    /// Receives with the defaults of [`receive_request`].
    pub async fn receive(&self, topic: &str, group: &str) -> Result<Vec<Received>, Error> {
        self.receive_with(&receive_request(topic, group)).await
    }

    /// Receives; "no new message" is an empty list.
    pub async fn receive_with(&self, request: &v2::ReceiveMessageRequest) -> Result<Vec<Received>, Error> {
        let mut received = Vec::new();
        for response in self.stream::<v2::ReceiveMessageResponse>("ReceiveMessage", request).await? {
            match response.content.unwrap() {
                Content::Status(status) if status.code() != Code::MessageNotFound => ok(Some(status))?,
                Content::Message(message) => {
                    let system = message.system_properties.clone().unwrap();
                    received.push(Received {
                        id: system.message_id,
                        body: String::from_utf8_lossy(&message.body).into_owned(),
                        handle: system.receipt_handle.unwrap(),
                        attempt: system.delivery_attempt.unwrap(),
                        message,
                    });
                }
                _ => {}
            }
        }
        Ok(received)
    }

    pub async fn ack(&self, topic: &str, group: &str, handle: &str) -> Result<(), Error> {
        let entry =
            v2::AckMessageEntry { receipt_handle: handle.to_owned(), ..v2::AckMessageEntry::default() };
        let request =
            v2::AckMessageRequest { group: resource(group), topic: resource(topic), entries: vec![entry] };
        ok(self.call::<v2::AckMessageResponse>("AckMessage", &request).await?.status)
    }

    /// Changes the invisible time and returns the new receipt handle.
    pub async fn change_invisible(
        &self,
        topic: &str,
        group: &str,
        handle: &str,
        time: Duration,
    ) -> Result<String, Error> {
        let request = v2::ChangeInvisibleDurationRequest {
            group: resource(group),
            topic: resource(topic),
            receipt_handle: handle.to_owned(),
            invisible_duration: duration(time),
            ..v2::ChangeInvisibleDurationRequest::default()
        };
        let response: v2::ChangeInvisibleDurationResponse =
            self.call("ChangeInvisibleDuration", &request).await?;
        ok(response.status).map(|()| response.receipt_handle)
    }

    /// Moves a received message to the group's dead-letter queue.
    pub async fn forward_to_dlq(&self, topic: &str, group: &str, handle: &str) -> Result<(), Error> {
        let request = v2::ForwardMessageToDeadLetterQueueRequest {
            group: resource(group),
            topic: resource(topic),
            receipt_handle: handle.to_owned(),
            ..v2::ForwardMessageToDeadLetterQueueRequest::default()
        };
        let response: v2::ForwardMessageToDeadLetterQueueResponse =
            self.call("ForwardMessageToDeadLetterQueue", &request).await?;
        ok(response.status)
    }

    /// Commits or rolls back as the producer does.
    pub async fn end_transaction(&self, topic: &str, id: &str, commit: bool) -> Result<(), Error> {
        self.end_transaction_as(v2::TransactionSource::SourceClient, topic, id, commit).await
    }

    /// Commits or rolls back as the producer or as its transaction checker.
    pub async fn end_transaction_as(
        &self,
        source: v2::TransactionSource,
        topic: &str,
        id: &str,
        commit: bool,
    ) -> Result<(), Error> {
        let resolution =
            if commit { v2::TransactionResolution::Commit } else { v2::TransactionResolution::Rollback };
        let request = v2::EndTransactionRequest {
            topic: resource(topic),
            message_id: id.to_owned(),
            transaction_id: id.to_owned(),
            resolution: resolution.into(),
            source: source.into(),
            ..v2::EndTransactionRequest::default()
        };
        ok(self.call::<v2::EndTransactionResponse>("EndTransaction", &request).await?.status)
    }
}
