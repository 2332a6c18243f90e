//! SendMessage and AckMessage without tonic's generated service, which copies each request and allocates a dozen times
//! for every call. They are the two calls that clients make once per message.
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
use super::caller::{Caller, Ends};
use super::unfinished::PREFIX_BYTES;

type Response = http::Response<tonic::body::Body>;

/// A call that is served here.
#[derive(Clone, Copy)]
pub(super) enum DirectCall {
    Send,
    Ack,
}

impl DirectCall {
    /// Recognizes a method of the messaging service. The service itself rejects an unknown compression.
    pub(super) fn of(method: &str, headers: &HeaderMap) -> Option<Self> {
        let call = match method {
            "SendMessage" => Self::Send,
            "AckMessage" => Self::Ack,
            _ => return None,
        };
        headers.get("grpc-encoding").is_none_or(|name| name == "identity" || name == "gzip").then_some(call)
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
                Ok(request) => Ok(respond(&proxy.send(caller, request).await)),
                Err(malformed) => Err(malformed),
            },
            Self::Ack => match Message::decode(request) {
                Ok(request) => Ok(respond(&proxy.ack(caller, &request).await)),
                Err(malformed) => Err(malformed),
            },
        };
        served.unwrap_or_else(|malformed| Status::internal(malformed.to_string()).into_http())
    }
}

fn respond(message: &impl Message) -> Response {
    let length = message.encoded_len();
    let mut framed = Vec::with_capacity(PREFIX_BYTES + length);
    framed.put_u8(0);
    framed.put_u32(length as u32);
    message.encode(&mut framed).expect("a vector grows as needed");
    let body = OneMessage { framed: Some(framed.into()), has_ended: false };
    let mut response = Response::new(tonic::body::Body::new(body));
    response.headers_mut().insert(http::header::CONTENT_TYPE, GRPC_CONTENT_TYPE);
    response
}

/// A message with its prefix, then the status OK.
struct OneMessage {
    framed: Option<Bytes>,
    has_ended: bool,
}

impl Body for OneMessage {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        if let Some(framed) = self.framed.take() {
            return Poll::Ready(Some(Ok(Frame::data(framed))));
        }
        if std::mem::replace(&mut self.has_ended, true) {
            return Poll::Ready(None);
        }
        let mut trailers = HeaderMap::with_capacity(1);
        trailers.insert(Status::GRPC_STATUS, HeaderValue::from_static("0"));
        Poll::Ready(Some(Ok(Frame::trailers(trailers))))
    }

    fn is_end_stream(&self) -> bool {
        self.has_ended
    }
}
