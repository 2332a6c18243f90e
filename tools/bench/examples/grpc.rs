//! A gRPC client for the loads that h2load cannot generate. It checks every response.
//!
//! - `grpc send HOST:PORT [MESSAGES]`: eight producers send that many messages to the topic `grpc`, for those without h2load.
//! - `grpc latency HOST:PORT [MESSAGES]`: sends to the topic `latency` while a consumer waits. Prints the median and the
//!   99th percentile of the time from send to receipt.
//! - `grpc consume HOST:PORT [MESSAGES]`: eight consumers receive that many messages of the topic `grpc`, 32 at a time, and
//!   acknowledge each separately, as the official clients do. Prints the count and the duration.
//! - `grpc streams HOST:PORT [COUNT]`: connects that many clients, each with a telemetry stream, prints `open`, and keeps
//!   them open until it is killed.

use std::cell::Cell;
use std::convert::Infallible;
use std::error::Error;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use bytes::{Buf as _, Bytes, BytesMut};
use futures_util::future;
use hyper::body::{Body, Frame, Incoming};
use hyper::client::conn::http2::{self, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo};
use prost::Message;
use rmq_lite_bench_tools::v2::{
    self, receive_message_response::Content, settings::PubSub, telemetry_command::Command,
};
use rmq_lite_bench_tools::{PREFIX_BYTES, framed, resource};
use tokio::net::TcpStream;

/// The topic to which h2load sends.
const TOPIC: &str = "grpc";
/// Nobody else sends to this one, so a receive waits.
const QUIET_TOPIC: &str = "latency";
const GROUP: &str = "bench";
/// Clients that share a load.
const CLIENTS: usize = 8;
const BATCH: usize = 32;
/// Time for a receive to reach the server and start waiting.
const PAUSE: Duration = Duration::from_micros(500);
/// Limits the latency load. Apache sometimes misses the wake-up of a long poll, which then lasts for five seconds.
const TIME_PER_MESSAGE: Duration = Duration::from_millis(20);

type Failure = Box<dyn Error + Send + Sync>;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Failure> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let number = |at: usize, usual| arguments.get(at).map_or(Ok(usual), |text| text.parse());
    match &arguments[..] {
        [what, address, ..] if what == "send" => send(address, number(2, 10_000)?).await,
        [what, address, ..] if what == "latency" => latency(address, number(2, 2_000)?).await,
        [what, address, ..] if what == "consume" => consume(address, number(2, 10_000)?).await,
        [what, address, ..] if what == "streams" => streams(address, number(2, 2_000)?).await,
        _ => Err("usage: grpc send|latency|consume|streams HOST:PORT [COUNT]".into()),
    }
}

async fn send(address: &str, messages: usize) -> Result<(), Failure> {
    let sending = (0..CLIENTS).map(async |number| {
        let mut producer = Client::connect(address, &format!("p{number}"), TOPIC).await?;
        for _ in (number..messages).step_by(CLIENTS) {
            producer.send().await?;
        }
        Ok(())
    });
    future::try_join_all(sending).await.map(drop)
}

async fn latency(address: &str, messages: usize) -> Result<(), Failure> {
    let mut producer = Client::connect(address, "p", QUIET_TOPIC).await?;
    let mut consumer = Client::connect(address, "c", QUIET_TOPIC).await?;
    producer.send().await?;
    let _commands = consumer.telemetry().await?;
    // A new group receives the last message.
    consumer.receive(1).await?;
    let mut took = Vec::with_capacity(messages);
    let deadline = Instant::now() + TIME_PER_MESSAGE * messages as u32;
    while took.is_empty() || (took.len() < messages && Instant::now() < deadline) {
        let receiving = async {
            for _ in 0..2 {
                if !consumer.receive(1).await?.is_empty() {
                    return Ok(Instant::now());
                }
            }
            Err("a sent message was not received".into())
        };
        let sending = async {
            tokio::time::sleep(PAUSE).await;
            let began = Instant::now();
            producer.send().await.map(|()| began)
        };
        let (came, began) = future::try_join(receiving, sending).await?;
        let waited = came.checked_duration_since(began).ok_or("a message came before it was sent")?;
        took.push(waited.as_nanos() as f64 / 1_000.0);
    }
    took.sort_unstable_by(f64::total_cmp);
    let at = |part: f64| took[((took.len() - 1) as f64 * part) as usize];
    println!(r#"{{"p50_us":{:.1},"p99_us":{:.1}}}"#, at(0.5), at(0.99));
    Ok(())
}

async fn consume(address: &str, messages: usize) -> Result<(), Failure> {
    let mut consumers = Vec::new();
    for number in 0..CLIENTS {
        let mut consumer = Client::connect(address, &format!("c{number}"), TOPIC).await?;
        let commands = consumer.telemetry().await?;
        consumers.push((consumer, commands));
    }
    // Each receive reserves its batch, so that no long poll is left waiting after the last message.
    let (began, unreserved) = (Instant::now(), Cell::new(messages));
    let consuming = consumers.iter_mut().map(|(consumer, _)| async {
        while unreserved.get() > 0 {
            let reserved = unreserved.get().min(BATCH);
            unreserved.update(|count| count - reserved);
            let batch = consumer.receive(reserved as i32).await?;
            if batch.is_empty() {
                return Err(format!("the topic has fewer than {messages} messages to receive").into());
            }
            unreserved.update(|count| (count + reserved).saturating_sub(batch.len()));
            for message in batch {
                consumer.ack(message).await?;
            }
        }
        Ok::<_, Failure>(())
    });
    future::try_join_all(consuming).await?;
    println!(r#"{{"messages":{messages},"seconds":{:.3}}}"#, began.elapsed().as_secs_f64());
    Ok(())
}

async fn streams(address: &str, count: usize) -> Result<(), Failure> {
    let mut open = Vec::with_capacity(count);
    for number in 0..count {
        let mut client = Client::connect(address, &format!("c{number}"), TOPIC).await?;
        let commands = client.telemetry().await?;
        open.push((client, commands));
    }
    println!("open");
    future::pending().await
}

struct Client {
    address: String,
    id: String,
    topic: &'static str,
    sender: SendRequest<Request>,
}

impl Client {
    async fn connect(address: &str, id: &str, topic: &'static str) -> Result<Self, Failure> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let (sender, connection) = http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await?;
        tokio::spawn(connection);
        Ok(Self { address: address.to_owned(), id: id.to_owned(), topic, sender })
    }

    async fn call(&mut self, method: &str, message: &impl Message, is_open: bool) -> Result<Answer, Failure> {
        let request = http::Request::post(format!(
            "http://{}/apache.rocketmq.v2.MessagingService/{method}",
            self.address
        ))
        .header("content-type", "application/grpc")
        .header("te", "trailers")
        .header("x-mq-client-id", &self.id)
        .header("x-mq-language", "JAVA")
        .header("x-mq-client-version", "5.0.7")
        .header("x-mq-protocol", "GRPC_V2")
        .header("grpc-timeout", if is_open { "1H" } else { "20S" })
        .body(Request { message: Some(framed(message)), is_open })?;
        self.sender.ready().await?;
        let response = self.sender.send_request(request).await?;
        Ok(Answer { body: response.into_body(), read: BytesMut::new() })
    }

    async fn send(&mut self) -> Result<(), Failure> {
        let message = v2::Message {
            topic: resource(self.topic),
            system_properties: Some(v2::SystemProperties {
                message_id: "0".repeat(32),
                message_type: v2::MessageType::Normal.into(),
                body_encoding: v2::Encoding::Identity.into(),
                born_host: "bench".to_owned(),
                ..v2::SystemProperties::default()
            }),
            body: vec![b'x'; 1_024].into(),
            ..v2::Message::default()
        };
        let request = v2::SendMessageRequest { messages: vec![message] };
        let mut answer = self.call("SendMessage", &request, false).await?;
        let sent: v2::SendMessageResponse = answer.next().await?.ok_or("no response to a send")?;
        ok(sent.status)
    }

    /// Opens the telemetry stream; returns when the server has answered with its settings.
    async fn telemetry(&mut self) -> Result<Answer, Failure> {
        let settings = v2::Settings {
            client_type: Some(v2::ClientType::SimpleConsumer.into()),
            pub_sub: Some(PubSub::Subscription(v2::Subscription {
                group: resource(GROUP),
                subscriptions: vec![v2::SubscriptionEntry { topic: resource(self.topic), expression: all() }],
                ..v2::Subscription::default()
            })),
            ..v2::Settings::default()
        };
        let command = v2::TelemetryCommand { status: None, command: Some(Command::Settings(settings)) };
        let mut answer = self.call("Telemetry", &command, true).await?;
        answer.next::<v2::TelemetryCommand>().await?.ok_or("no response to settings")?;
        Ok(answer)
    }

    /// Waits for messages, at most so many.
    async fn receive(&mut self, batch_size: i32) -> Result<Vec<v2::Message>, Failure> {
        let queue = v2::MessageQueue { topic: resource(self.topic), id: -1, ..v2::MessageQueue::default() };
        let request = v2::ReceiveMessageRequest {
            group: resource(GROUP),
            message_queue: Some(queue),
            filter_expression: all(),
            batch_size,
            invisible_duration: Some(prost_types::Duration { seconds: 3_600, nanos: 0 }),
            long_polling_timeout: Some(prost_types::Duration { seconds: 5, nanos: 0 }),
            ..v2::ReceiveMessageRequest::default()
        };
        let mut answer = self.call("ReceiveMessage", &request, false).await?;
        let mut messages = Vec::new();
        while let Some(response) = answer.next::<v2::ReceiveMessageResponse>().await? {
            if let Some(Content::Message(message)) = response.content {
                messages.push(message);
            }
        }
        Ok(messages)
    }

    async fn ack(&mut self, message: v2::Message) -> Result<(), Failure> {
        let system = message.system_properties.unwrap_or_default();
        let entry = v2::AckMessageEntry {
            message_id: system.message_id,
            receipt_handle: system.receipt_handle.unwrap_or_default(),
            ..v2::AckMessageEntry::default()
        };
        let request = v2::AckMessageRequest {
            group: resource(GROUP),
            topic: resource(self.topic),
            entries: vec![entry],
        };
        let mut answer = self.call("AckMessage", &request, false).await?;
        let acked: v2::AckMessageResponse =
            answer.next().await?.ok_or("no response to an acknowledgement")?;
        ok(acked.status)
    }
}

fn ok(status: Option<v2::Status>) -> Result<(), Failure> {
    match status {
        Some(status) if status.code() == v2::Code::Ok => Ok(()),
        status => Err(format!("rejected: {status:?}").into()),
    }
}

fn all() -> Option<v2::FilterExpression> {
    Some(v2::FilterExpression { r#type: v2::FilterType::Tag.into(), expression: "*".to_owned() })
}

/// One message; the stream of an open request does not end behind it.
struct Request {
    message: Option<Bytes>,
    is_open: bool,
}

impl Body for Request {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        match self.message.take() {
            None if self.is_open => Poll::Pending,
            message => Poll::Ready(message.map(|message| Ok(Frame::data(message)))),
        }
    }
}

struct Answer {
    body: Incoming,
    read: BytesMut,
}

impl Answer {
    /// Returns the next message of the answer, none when it is over.
    async fn next<M: Message + Default>(&mut self) -> Result<Option<M>, Failure> {
        loop {
            if self.read.len() >= PREFIX_BYTES {
                let length =
                    u32::from_be_bytes([self.read[1], self.read[2], self.read[3], self.read[4]]) as usize;
                if self.read.len() >= PREFIX_BYTES + length {
                    self.read.advance(PREFIX_BYTES);
                    return Ok(Some(M::decode(self.read.split_to(length))?));
                }
            }
            let Some(frame) = future::poll_fn(|context| Pin::new(&mut self.body).poll_frame(context)).await
            else {
                return Ok(None);
            };
            if let Ok(data) = frame?.into_data() {
                self.read.extend_from_slice(&data);
            }
        }
    }
}
