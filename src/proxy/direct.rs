//! SendMessage, ReceiveMessage and AckMessage without tonic's generated service, which copies each request and allocates
//! a dozen times for every call. They are the calls that clients make for every message.
//!
//! Flows in: a request that [`super::admission`] has read and checked. Flows out: the response that the service would give.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::{BufMut as _, Bytes};
use http::{HeaderMap, HeaderValue};
use hyper::body::{Body, Frame};
use prost::Message;
use tonic::Status;
use tonic::metadata::GRPC_CONTENT_TYPE;

use super::Proxy;
use super::admission::ENCODING;
use super::caller::{Caller, Ends};
use super::codec::PIECE_BYTES;
use super::receive::{Received, receive_message};
use super::unfinished::PREFIX_BYTES;

/// Room for the last response of a receive, so that a large message before it need not be moved.
const TIMESTAMP_BYTES: usize = 32;

type Response = http::Response<tonic::body::Body>;

/// A call that is served here.
#[derive(Clone, Copy)]
pub(super) enum DirectCall {
    Send,
    Receive,
    Ack,
}

impl DirectCall {
    /// Recognizes a method of the messaging service. The service itself rejects an unknown compression.
    pub(super) fn of(method: &str, headers: &HeaderMap) -> Option<Self> {
        let call = match method {
            "SendMessage" => Self::Send,
            "ReceiveMessage" => Self::Receive,
            "AckMessage" => Self::Ack,
            _ => return None,
        };
        headers.get(&ENCODING).is_none_or(|name| name == "identity" || name == "gzip").then_some(call)
    }

    /// Serves a request, which has no prefix.
    pub(super) async fn serve(
        self,
        proxy: &Arc<Proxy>,
        headers: &HeaderMap,
        ends: Ends,
        request: Bytes,
    ) -> Response {
        let caller = Caller::of_headers(headers, ends);
        let served = match self {
            Self::Send => match Message::decode(request) {
                Ok(request) => Ok(respond(Some(proxy.send(caller, request).await))),
                Err(malformed) => Err(malformed),
            },
            Self::Receive => match Message::decode(request) {
                // In a box, or every call would have room for it.
                Ok(request) => Ok(respond(Box::pin(receive_message(proxy, caller, request)).await)),
                Err(malformed) => Err(malformed),
            },
            Self::Ack => match Message::decode(request) {
                Ok(request) => Ok(respond(Some(proxy.ack(caller, request).await))),
                Err(malformed) => Err(malformed),
            },
        };
        served.unwrap_or_else(|malformed| Status::internal(malformed.to_string()).into_http())
    }
}

fn respond(source: impl Source) -> Response {
    let mut response = Response::new(tonic::body::Body::new(Messages(Some(source))));
    response.headers_mut().insert(http::header::CONTENT_TYPE, GRPC_CONTENT_TYPE);
    response
}

/// Yields the messages of a response.
trait Source: Send + Unpin + 'static {
    /// Returns the next messages with their prefixes; nothing once the connection has taken all of them.
    fn next_piece(&mut self) -> Vec<u8>;
}

impl<M: Message + Unpin + 'static> Source for Option<M> {
    fn next_piece(&mut self) -> Vec<u8> {
        let mut piece = Vec::new();
        if let Some(message) = self.take() {
            append(&mut piece, &message, 0);
        }
        piece
    }
}

impl Source for Received {
    fn next_piece(&mut self) -> Vec<u8> {
        let mut piece = Vec::new();
        while piece.len() < PIECE_BYTES
            && let Some(response) = self.next()
        {
            append(&mut piece, &response, TIMESTAMP_BYTES);
        }
        if piece.is_empty() {
            // hyper asks for a frame only after the stream has had room for the one before.
            self.mark_sent();
        }
        piece
    }
}

/// Appends a message with its prefix, and leaves room for `spare_bytes` more.
fn append(piece: &mut Vec<u8>, message: &impl Message, spare_bytes: usize) {
    let length = message.encoded_len();
    piece.reserve(PREFIX_BYTES + length + spare_bytes);
    piece.put_u8(0);
    piece.put_u32(length as u32);
    message.encode(piece).expect("a vector grows as needed");
}

/// The messages of a source, then the status OK; `None` after that.
struct Messages<S>(Option<S>);

impl<S: Source> Body for Messages<S> {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let Some(piece) = self.0.as_mut().map(S::next_piece) else { return Poll::Ready(None) };
        if !piece.is_empty() {
            return Poll::Ready(Some(Ok(Frame::data(piece.into()))));
        }
        self.0 = None;
        let mut trailers = HeaderMap::with_capacity(1);
        trailers.insert(Status::GRPC_STATUS, HeaderValue::from_static("0"));
        Poll::Ready(Some(Ok(Frame::trailers(trailers))))
    }

    fn is_end_stream(&self) -> bool {
        self.0.is_none()
    }
}
