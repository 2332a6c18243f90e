//! A gRPC call as bytes: its request, the framing of messages, and how it fails.

use std::io::Read as _;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use flate2::read::GzDecoder;
use futures_util::stream::{self, Stream, StreamExt as _};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, Request, Response, Uri, header};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt as _, Empty, Full, StreamBody};
use hyper::body::{Frame, Incoming};
use percent_encoding::{AsciiSet, CONTROLS, percent_decode, utf8_percent_encode};
use rmq_lite_system::lifecycle::blocking;

use super::protobuf;

pub(super) type Body = UnsyncBoxBody<Bytes, Box<dyn std::error::Error + Send + Sync>>;

/// The response of a call that has one.
pub(super) type Outcome = Result<Bytes, Failure>;

/// The compression flag and the length before each message.
const PREFIX_BYTES: usize = 5;
/// Largest message, as at a broker's endpoint.
const MESSAGE_BYTES_MAX: usize = 16 << 20;
/// The characters that `grpc-message` escapes.
const ESCAPED: &AsciiSet = &CONTROLS.add(b'%');

/// gRPC's status codes.
const RESOURCE_EXHAUSTED: u8 = 8;
const INTERNAL: u8 = 13;
pub(super) const UNAVAILABLE: u8 = 14;

/// RocketMQ's status codes.
pub(super) const OK: u64 = 20_000;
pub(super) const TOPIC_NOT_FOUND: u64 = 40_402;

/// Returns RocketMQ's status code in a response, which has its status in field 1.
pub(super) fn code(outcome: &Outcome) -> Option<u64> {
    outcome.as_ref().ok().map(|response| protobuf::number(response, &[1, 1]))
}

/// Encodes a RocketMQ status.
pub(super) fn status(code: u64, message: &str) -> Vec<u8> {
    let mut status = Vec::new();
    protobuf::put_number(&mut status, 1, code);
    protobuf::put(&mut status, 2, message.as_bytes());
    status
}

/// A gRPC status other than OK.
#[derive(Clone, Debug)]
pub(super) struct Failure {
    pub(super) code: u8,
    pub(super) message: String,
    /// Whether no broker has seen the request, so that another one may get it.
    pub(super) is_unsent: bool,
}

impl From<anyhow::Error> for Failure {
    fn from(cause: anyhow::Error) -> Self {
        Self { is_unsent: true, ..Self::unavailable(format!("{cause:#}")) }
    }
}

impl Failure {
    fn new(code: u8, message: String) -> Self {
        Self { code, message, is_unsent: false }
    }

    pub(super) fn unavailable(message: String) -> Self {
        Self::new(UNAVAILABLE, message)
    }

    pub(super) fn out_of_memory() -> Self {
        let message = "mqproxy holds too many unfinished requests, and this one was the oldest; try again";
        Self::new(RESOURCE_EXHAUSTED, message.to_owned())
    }

    /// Reads the status in headers or trailers.
    fn check(headers: &HeaderMap) -> Result<(), Self> {
        let Some(code) = headers.get("grpc-status").filter(|code| *code != "0") else { return Ok(()) };
        let message = headers.get("grpc-message").map_or(&[][..], HeaderValue::as_bytes);
        let code = code.to_str().ok().and_then(|code| code.parse().ok()).unwrap_or(INTERNAL);
        Err(Self::new(code, percent_decode(message).decode_utf8_lossy().into_owned()))
    }

    pub(super) fn into_response(self) -> Response<Body> {
        let mut response = with_content_type(Empty::new().map_err(Into::into).boxed_unsync());
        response.headers_mut().extend(trailers(Err(self)));
        response
    }
}

/// A client's request.
#[derive(Clone)]
pub(super) struct Call {
    uri: Uri,
    headers: HeaderMap,
    /// The body as it is sent to a broker.
    body: Bytes,
    /// The only message of the body, decompressed; `None` if the body is malformed or too large.
    message: Option<Bytes>,
}

impl Call {
    pub(super) fn new(Parts { uri, mut headers, .. }: Parts) -> Self {
        headers.remove(header::CONTENT_LENGTH);
        Self { uri, headers, body: Bytes::new(), message: None }
    }

    /// Reads the body. `has_room` gets the number of bytes in memory.
    pub(super) async fn read(
        &mut self,
        mut body: Incoming,
        has_room: &mut (dyn FnMut(usize) -> bool + Send),
    ) -> Result<(), Failure> {
        let mut bytes = BytesMut::new();
        while let Some(frame) = body.frame().await {
            let frame = frame.map_err(|cause| Failure::unavailable(cause.to_string()))?;
            bytes.extend_from_slice(frame.data_ref().map_or(&[][..], |data| data));
            if !has_room(bytes.len()) {
                return Err(Failure::out_of_memory());
            }
            // A broker rejects these by their beginning.
            if length(&bytes).is_some_and(|it| it > MESSAGE_BYTES_MAX || bytes.len() > PREFIX_BYTES + it) {
                break;
            }
        }
        self.body = bytes.freeze();
        let is_whole = length(&self.body).is_some_and(|it| it == self.body.len() - PREFIX_BYTES);
        self.message = is_whole.then(|| unframed(&self.body)).flatten();
        self.message.take_if(|message| !protobuf::is_well_formed(message));
        let inflated = if self.body.first() == Some(&1) { self.message().len() } else { 0 };
        if has_room(self.body.len() + inflated) { Ok(()) } else { Err(Failure::out_of_memory()) }
    }

    pub(super) fn path(&self) -> &str {
        self.uri.path()
    }

    pub(super) fn client_id(&self) -> &str {
        self.headers.get("x-mq-client-id").and_then(|id| id.to_str().ok()).unwrap_or_default().trim()
    }

    pub(super) fn is_readable(&self) -> bool {
        self.message.is_some()
    }

    pub(super) fn message(&self) -> &[u8] {
        self.message.as_deref().unwrap_or_default()
    }

    /// Returns the same call with another message. A client signs only headers, so its signature stays valid.
    pub(super) fn with_message(&self, message: &[u8]) -> Self {
        let body = framed(message);
        let message = Some(body.slice(PREFIX_BYTES..));
        Self { uri: self.uri.clone(), headers: self.headers.clone(), body, message }
    }

    pub(super) fn request(&self) -> Request<Body> {
        self.request_with(Full::new(self.body.clone()).map_err(Into::into).boxed_unsync())
    }

    pub(super) fn request_with(&self, body: Body) -> Request<Body> {
        let mut request = Request::new(body);
        *request.method_mut() = Method::POST;
        *request.uri_mut() = self.uri.clone();
        *request.headers_mut() = self.headers.clone();
        request
    }
}

/// Returns the length of the first message.
fn length(bytes: &[u8]) -> Option<usize> {
    bytes.get(1..PREFIX_BYTES).map(|mut length| length.get_u32() as usize)
}

fn framed(message: &[u8]) -> Bytes {
    let mut bytes = BytesMut::with_capacity(PREFIX_BYTES + message.len());
    bytes.put_u8(0);
    bytes.put_u32(message.len() as u32);
    bytes.extend_from_slice(message);
    bytes.freeze()
}

/// Removes the prefix and the compression of one message.
fn unframed(frame: &Bytes) -> Option<Bytes> {
    let message = frame.slice(PREFIX_BYTES..);
    if frame[0] == 0 {
        return Some(message);
    }
    let mut inflated = Vec::new();
    let mut decoder = GzDecoder::new(&message[..]).take(MESSAGE_BYTES_MAX as u64 + 1);
    blocking(|| decoder.read_to_end(&mut inflated)).ok()?;
    (inflated.len() <= MESSAGE_BYTES_MAX).then(|| inflated.into())
}

/// Reads the messages of a stream. It is safe to cancel [`Messages::next`].
pub(super) struct Messages {
    body: Incoming,
    buffer: BytesMut,
}

impl Messages {
    pub(super) fn new(body: Incoming) -> Self {
        Self { body, buffer: BytesMut::new() }
    }

    pub(super) fn of_response(response: Response<Incoming>) -> Result<Self, Failure> {
        Failure::check(response.headers())?;
        Ok(Self::new(response.into_body()))
    }

    /// Returns the number of bytes that have arrived of the next message.
    pub(super) fn buffered(&self) -> usize {
        self.buffer.len()
    }

    /// Returns the next message if it has arrived whole.
    pub(super) fn take(&mut self) -> Result<Option<Bytes>, Failure> {
        let too_large = || {
            let message = format!("a gRPC message is malformed or larger than {MESSAGE_BYTES_MAX} bytes");
            Failure::new(RESOURCE_EXHAUSTED, message)
        };
        match length(&self.buffer) {
            Some(length) if length > MESSAGE_BYTES_MAX => Err(too_large()),
            Some(length) if self.buffer.len() >= PREFIX_BYTES + length => {
                unframed(&self.buffer.split_to(PREFIX_BYTES + length).freeze())
                    .map(Some)
                    .ok_or_else(too_large)
            }
            _ => Ok(None),
        }
    }

    /// Waits for more bytes; returns false at the end of the stream.
    pub(super) async fn fill(&mut self) -> Result<bool, Failure> {
        let Some(frame) = self.body.frame().await else { return Ok(false) };
        let broken = |cause| Failure::unavailable(format!("the connection broke during a call: {cause}"));
        match frame.map_err(broken)?.into_data() {
            Ok(data) => self.buffer.extend_from_slice(&data),
            Err(frame) => frame.trailers_ref().map_or(Ok(()), Failure::check)?,
        }
        Ok(true)
    }

    /// Returns the next message; `None` at the end of the stream.
    pub(super) async fn next(&mut self) -> Result<Option<Bytes>, Failure> {
        loop {
            if let Some(message) = self.take()? {
                return Ok(Some(message));
            }
            if !self.fill().await? {
                return Ok(None);
            }
        }
    }
}

fn with_content_type(body: Body) -> Response<Body> {
    let mut response = Response::new(body);
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    response
}

fn trailers(end: Result<(), Failure>) -> HeaderMap {
    let mut trailers = HeaderMap::new();
    trailers.insert("grpc-status", u16::from(end.as_ref().err().map_or(0, |failure| failure.code)).into());
    let message = end.err().map(|failure| utf8_percent_encode(&failure.message, ESCAPED).to_string());
    if let Some(Ok(message)) = message.map(HeaderValue::try_from) {
        trailers.insert("grpc-message", message);
    }
    trailers
}

/// An item of a streaming response: a message, or the status that ends it.
pub(super) enum Item {
    Message(Bytes),
    End(Result<(), Failure>),
}

pub(super) fn streaming_body(items: impl Stream<Item = Item> + Send + 'static) -> Body {
    let frames = items.map(|item| {
        Ok(match item {
            Item::Message(message) => Frame::data(framed(&message)),
            Item::End(end) => Frame::trailers(trailers(end)),
        })
    });
    UnsyncBoxBody::new(StreamBody::new(frames))
}

pub(super) fn streaming_response(items: impl Stream<Item = Item> + Send + 'static) -> Response<Body> {
    with_content_type(streaming_body(items))
}

/// Returns a response of one message.
pub(super) fn response(message: &[u8]) -> Response<Body> {
    streaming_response(stream::iter([Item::Message(Bytes::copy_from_slice(message)), Item::End(Ok(()))]))
}

/// Returns a broker's response as it arrives.
pub(super) fn passed_on(response: Response<Incoming>) -> Response<Body> {
    response.map(|body| body.map_err(Into::into).boxed_unsync())
}
