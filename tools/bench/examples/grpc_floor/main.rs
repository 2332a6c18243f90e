//! The gRPC floor: a bare hyper HTTP/2 server that shows what a call costs before any broker logic runs.
//!
//! It reads each request to its end and returns a prepared response of realistic size. A send only increments a
//! counter. A receive takes up to its batch size from that counter, and waits for a send while the counter is zero.
//! Telemetry returns settings and stays open. Nothing is validated or stored.
//!
//! With `--store` it decodes each request, keeps the messages in a new DIRECTORY and encodes each response; see [`stored`].
//!
//! `grpc_floor [--store DIRECTORY] [PORT]` prints `grpc_floor listens on 127.0.0.1:PORT`.

mod stored;

use std::convert::Infallible;
use std::error::Error;
use std::net::Ipv4Addr;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use futures_util::{FutureExt as _, future};
use http::{HeaderMap, HeaderValue, Request, Response};
use hyper::body::{Body, Frame, Incoming};
use hyper::rt::Executor;
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use prost::Message as _;
use rmq_lite_bench_tools::v2::{self, receive_message_response::Content, telemetry_command::Command};
use rmq_lite_bench_tools::{PREFIX_BYTES, framed, resource};
use tokio::net::TcpListener;
use tokio::sync::Semaphore;

use self::stored::Stored;

const BATCH_MAX: usize = 32;
const TIME: prost_types::Timestamp = prost_types::Timestamp { seconds: 1_700_000_000, nanos: 1_000_000 };

type Failure = Box<dyn Error + Send + Sync>;

fn main() -> Result<(), Failure> {
    // As many threads as rmq-lite has for gRPC. More would make a call cost more.
    let workers = std::thread::available_parallelism()?.get().div_ceil(2);
    tokio::runtime::Builder::new_multi_thread().worker_threads(workers).enable_all().build()?.block_on(run())
}

async fn run() -> Result<(), Failure> {
    let mut arguments = std::env::args().skip(1).peekable();
    let mut floor = Floor::new();
    if arguments.next_if_eq("--store").is_some() {
        floor.stored = Some(Stored::create(arguments.next().ok_or("--store needs a directory")?.as_ref())?);
    }
    let port = arguments.next().map_or(Ok(0), |text| text.parse())?;
    let floor: &Floor = Box::leak(Box::new(floor));
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await?;
    println!("grpc_floor listens on {}", listener.local_addr()?);
    // A process writes its profile for the compiler only when it ends by itself.
    tokio::select! {
        failed = accept(listener, floor) => failed,
        interrupted = tokio::signal::ctrl_c() => Ok(interrupted?),
    }
}

async fn accept(listener: TcpListener, floor: &'static Floor) -> Result<(), Failure> {
    loop {
        let (stream, _) = listener.accept().await?;
        stream.set_nodelay(true)?;
        let service = service_fn(|request| floor.serve(request));
        let mut builder = http2::Builder::new(InConnection);
        tokio::spawn(builder.auto_date_header(false).serve_connection(TokioIo::new(stream), service));
    }
}

/// Gives a call its own task only if it has to wait.
#[derive(Clone, Copy)]
struct InConnection;

impl<F: Future<Output = ()> + Send + 'static> Executor<F> for InConnection {
    fn execute(&self, call: F) {
        let mut call = Box::pin(call);
        if call.as_mut().now_or_never().is_none() {
            tokio::spawn(call);
        }
    }
}

struct Floor {
    /// One permit per message that was sent and not yet received.
    backlog: Semaphore,
    sent: Bytes,
    acknowledged: Bytes,
    settings: Bytes,
    /// The response to a receive of 1, 2, … messages.
    batches: Vec<Bytes>,
    stored: Option<Stored>,
}

impl Floor {
    fn new() -> Self {
        let id = "0".repeat(34);
        let handle = "1000000 1700000000000 3600000 0 0 broker-a 0 1000000 1000000000".to_owned();
        let sent = v2::SendResultEntry {
            status: Some(ok()),
            message_id: id.clone(),
            transaction_id: id.clone(),
            offset: 1_000_000,
            ..Default::default()
        };
        let acknowledged = v2::AckMessageResultEntry {
            message_id: id.clone(),
            receipt_handle: handle.clone(),
            status: Some(ok()),
        };
        let message = v2::Message {
            topic: resource("grpc"),
            system_properties: Some(v2::SystemProperties {
                message_id: id,
                body_digest: Some(v2::Digest {
                    r#type: v2::DigestType::Crc32.into(),
                    checksum: "0".repeat(8),
                }),
                body_encoding: v2::Encoding::Identity.into(),
                message_type: v2::MessageType::Normal.into(),
                born_timestamp: Some(TIME),
                born_host: "bench".to_owned(),
                store_timestamp: Some(TIME),
                store_host: "127.0.0.1:10911".to_owned(),
                receipt_handle: Some(handle),
                queue_offset: Some(1_000_000),
                delivery_attempt: Some(1),
                ..Default::default()
            }),
            body: vec![b'x'; 1_024].into(),
            ..Default::default()
        };
        let [status, message, end] =
            [Content::Status(ok()), Content::Message(message), Content::DeliveryTimestamp(TIME)]
                .map(|content| framed(&v2::ReceiveMessageResponse { content: Some(content) }));
        let batch = |count| [&status[..], &message.repeat(count), &end].concat().into();
        let settings = Some(Command::Settings(v2::Settings::default()));
        Self {
            backlog: Semaphore::new(0),
            sent: framed(&v2::SendMessageResponse { status: Some(ok()), entries: vec![sent] }),
            acknowledged: framed(&v2::AckMessageResponse { status: Some(ok()), entries: vec![acknowledged] }),
            settings: framed(&v2::TelemetryCommand { status: Some(ok()), command: settings }),
            batches: (1..=BATCH_MAX).map(batch).collect(),
            stored: None,
        }
    }

    async fn serve(&self, request: Request<Incoming>) -> Result<Response<Reply>, Failure> {
        let (head, mut body) = request.into_parts();
        let method = head.uri.path().rsplit('/').next().unwrap_or_default();
        if method == "Telemetry" {
            return Ok(respond(self.settings.clone(), End::Never { _request: body }));
        }
        let mut request = Bytes::new();
        while let Some(frame) = future::poll_fn(|context| Pin::new(&mut body).poll_frame(context)).await {
            match frame?.into_data() {
                Ok(data) if request.is_empty() => request = data,
                Ok(data) if !data.is_empty() => request = [request, data].concat().into(),
                _ => {}
            }
        }
        if let Some(stored) = &self.stored {
            let request = request.split_off(PREFIX_BYTES.min(request.len()));
            return Ok(respond(stored.serve(method, request).await?, End::Trailers));
        }
        let response = match method {
            "SendMessage" => {
                self.backlog.add_permits(1);
                &self.sent
            }
            "AckMessage" => &self.acknowledged,
            "ReceiveMessage" => {
                let encoded = request.get(PREFIX_BYTES..).ok_or("the request is truncated")?;
                let wanted = v2::ReceiveMessageRequest::decode(encoded)?.batch_size;
                &self.batches[take_batch(&self.backlog, wanted).await? - 1]
            }
            _ => return Err(format!("unknown method {method}").into()),
        };
        Ok(respond(response.clone(), End::Trailers))
    }
}

/// Waits for a message, and returns how many it took of those that are there.
async fn take_batch(backlog: &Semaphore, wanted: i32) -> Result<usize, Failure> {
    backlog.acquire().await?.forget();
    Ok(1 + backlog.forget_permits((wanted as usize).clamp(1, BATCH_MAX) - 1))
}

fn ok() -> v2::Status {
    v2::Status { code: v2::Code::Ok.into(), message: "OK".to_owned() }
}

fn respond(data: Bytes, end: End) -> Response<Reply> {
    let mut response = Response::new(Reply { data: Some(data), end });
    response.headers_mut().insert(http::header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    response
}

struct Reply {
    data: Option<Bytes>,
    end: End,
}

/// The frames that follow the data of a response.
enum End {
    Trailers,
    Done,
    /// Holds the request, so that both directions of the stream stay open.
    Never {
        _request: Incoming,
    },
}

impl Body for Reply {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        if let Some(data) = self.data.take() {
            return Poll::Ready(Some(Ok(Frame::data(data))));
        }
        match self.end {
            End::Never { .. } => Poll::Pending,
            End::Done => Poll::Ready(None),
            End::Trailers => {
                self.end = End::Done;
                let mut trailers = HeaderMap::with_capacity(1);
                trailers.insert("grpc-status", HeaderValue::from_static("0"));
                Poll::Ready(Some(Ok(Frame::trailers(trailers))))
            }
        }
    }
}
