//! Reads the requests of every gRPC call and rejects those beyond a limit, before a service decodes them.
//!
//! Flows in: the body of a call. Flows out: the same requests, uncompressed, within the limits of [`super::schema`] and
//! charged to the budget of [`super::expansion`]. A single request is inflated only after its call has ended the body, so
//! a client cannot keep the inflated bytes in memory by leaving the call open.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};

use bytes::{Buf as _, Bytes, BytesMut};
use futures_util::stream;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use tonic::Status;

use super::Proxy;
use super::expansion::{Charge, ELEMENT_BYTES, InflateError};
use super::schema::{Invalid, Method};
use super::status::Failure;
use super::unfinished::{Counted, PREFIX_BYTES};

/// The header that names a request's compression. A name given as text would be parsed for each look-up.
pub(super) static ENCODING: http::HeaderName = http::HeaderName::from_static("grpc-encoding");

/// Why a request is not served.
pub(super) enum Rejection {
    /// With a status of gRPC.
    Grpc(Status),
    /// With a status of RocketMQ, where the response has one.
    Failure(Failure),
}

impl From<Status> for Rejection {
    fn from(status: Status) -> Self {
        Self::Grpc(status)
    }
}

/// Reads the requests of one call.
pub(super) struct RequestReader {
    proxy: Arc<Proxy>,
    method: Method,
    is_gzip: bool,
    body: Counted<Incoming>,
    /// Bytes of the body that follow the last request.
    pending: Bytes,
    charge: Charge,
}

impl RequestReader {
    pub(super) fn new(
        proxy: Arc<Proxy>,
        method: Method,
        headers: &mut http::HeaderMap,
        mut body: Counted<Incoming>,
    ) -> Self {
        let is_gzip = headers.get(&ENCODING).is_some_and(|encoding| encoding == "gzip");
        if is_gzip {
            headers.remove(&ENCODING);
        }
        if method.has_one_request {
            body.count_until_dropped();
        }
        Self { proxy, method, is_gzip, body, pending: Bytes::new(), charge: Charge::default() }
    }

    /// Returns the call's only request with its prefix, and the charge to hold while it is served.
    pub(super) async fn single(mut self) -> Result<(Bytes, Charge), Rejection> {
        let framed = self.read().await?.ok_or_else(|| Status::internal("Missing request message."))?;
        if !self.pending.is_empty() || self.fill().await? {
            return Err(Status::invalid_argument("this call takes at most 1 request message").into());
        }
        Ok((self.admit(framed).await?, self.charge))
    }

    /// Returns the requests as a body that ends with an error at the first rejected one, and where that error is put.
    pub(super) fn stream(self) -> (axum::body::Body, Arc<OnceLock<Status>>) {
        let rejected = Arc::new(OnceLock::new());
        let requests = stream::try_unfold((self, rejected.clone()), async |(mut reader, rejected)| {
            let status = match reader.next().await {
                Ok(request) => return Ok(request.map(|request| (request, (reader, rejected)))),
                Err(Rejection::Grpc(status)) => status,
                Err(Rejection::Failure(failure)) => Status::out_of_range(failure.message),
            };
            Err(rejected.get_or_init(|| status).clone())
        });
        (axum::body::Body::from_stream(requests), rejected)
    }

    async fn next(&mut self) -> Result<Option<Bytes>, Rejection> {
        let Some(framed) = self.read().await? else { return Ok(None) };
        self.admit(framed).await.map(Some)
    }

    /// Reads one request with its prefix; `None` at the end of the body.
    async fn read(&mut self) -> Result<Option<Bytes>, Status> {
        let mut whole = BytesMut::new();
        loop {
            let missing = self.framed_len(&whole)? - whole.len();
            if missing == 0 {
                return Ok(Some(whole.freeze()));
            }
            if self.pending.is_empty() && !self.fill().await? {
                let cut = || Status::internal("the call ended in the middle of a request");
                return if whole.is_empty() { Ok(None) } else { Err(cut()) };
            }
            if whole.is_empty() {
                // Most requests arrive in one piece and need no copy.
                let length = self.framed_len(&self.pending)?;
                if length <= self.pending.len() {
                    return Ok(Some(self.pending.split_to(length)));
                }
            }
            whole.extend_from_slice(&self.pending.split_to(missing.min(self.pending.len())));
        }
    }

    /// Returns the length of the request that begins with `start`, prefix included; that of the prefix while it is cut.
    fn framed_len(&self, start: &[u8]) -> Result<usize, Status> {
        let Some(mut length) = start.get(1..PREFIX_BYTES) else { return Ok(PREFIX_BYTES) };
        let (length, max) = (length.get_u32() as usize, self.method.bytes_max);
        if length > max {
            let text = format!("the request has {length} bytes; at most {max} are allowed for this call");
            return Err(Status::out_of_range(text));
        }
        Ok(PREFIX_BYTES + length)
    }

    /// Waits for more bytes of the body; returns false at its end.
    async fn fill(&mut self) -> Result<bool, Status> {
        while let Some(frame) = poll_fn(|context| Pin::new(&mut self.body).poll_frame(context)).await {
            self.pending = frame.map_err(Status::from_error)?.into_data().unwrap_or_default();
            if !self.pending.is_empty() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Inflates a request, checks it and charges it.
    async fn admit(&mut self, mut framed: Bytes) -> Result<Bytes, Rejection> {
        let (wire_bytes, max) = (framed.len(), self.method.bytes_max);
        if framed[0] != 0 {
            if framed[0] != 1 || !self.is_gzip {
                return Err(Status::unimplemented("a compressed request needs grpc-encoding: gzip").into());
            }
            let inflated = Box::pin(self.proxy.inflater.inflate(framed.slice(PREFIX_BYTES..), max, 0)).await;
            let request = inflated.map_err(|error| match error {
                InflateError::Corrupt => Status::internal("the compressed request is not valid gzip"),
                InflateError::TooLarge => Status::resource_exhausted(format!(
                    "the decompressed request is too large; at most {max} bytes are allowed for this call"
                )),
            })?;
            framed = [&[0][..], &(request.len() as u32).to_be_bytes(), &request].concat().into();
        }
        let elements = match self.proxy.schema.count_elements(self.method, &framed[PREFIX_BYTES..]) {
            Ok(elements) => elements,
            Err(Invalid::Malformed) => {
                return Err(Status::internal("the request is not a valid Protocol Buffers message").into());
            }
            Err(Invalid::TooMany(failure)) => return Err(Rejection::Failure(failure)),
        };
        let memory_bytes = framed.len() + elements * ELEMENT_BYTES;
        let covered = self.proxy.expanded_requests.cover(&mut self.charge, memory_bytes, wire_bytes);
        covered.map_err(|exceeded| Status::resource_exhausted(exceeded.to_string()))?;
        Ok(framed)
    }
}

/// The response to a stream of requests. It ends with the reason if one was rejected, which the services would drop.
pub(super) struct StreamResponse {
    pub(super) body: tonic::body::Body,
    pub(super) rejected: Arc<OnceLock<Status>>,
}

impl Body for StreamResponse {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        Pin::new(&mut self.body).poll_frame(context).map_ok(|frame| match self.rejected.get() {
            Some(status) if frame.is_trailers() => {
                let mut trailers = status.clone().into_http::<()>().into_parts().0.headers;
                trailers.remove(http::header::CONTENT_TYPE);
                Frame::trailers(trailers)
            }
            _ => frame,
        })
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
