//! Calls by gRPC as a replay makes them again, each client's over a connection of its own.

use std::str::FromStr as _;

use anyhow::{Context as _, bail};
use axum::body::{Body, to_bytes};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::{BufMut as _, BytesMut};
use hyper::client::conn::http2::{self, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo};
use prost::Message as _;
use rmq_lite_client::access::Access;
use rmq_lite_protocol::signature::{Credentials, DATE_TIME};
use rmq_lite_tls::Protocol;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

use crate::broker::requests::RecordedRequest;
use crate::clock::Clock;
use crate::lifecycle::Lifecycle;
use crate::proxy::v2;

/// Largest answer that is read, in bytes.
const ANSWER_BYTES_MAX: usize = 64 << 20;
/// Bytes before a message: whether it is compressed, and its length.
const PREFIX_BYTES: usize = 5;

/// A connection to a gRPC endpoint.
pub(super) struct GrpcClient {
    url: String,
    credentials: Option<Credentials>,
    sender: SendRequest<Body>,
}

/// A connection with or without TLS.
trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

impl GrpcClient {
    /// Connects to `address`, for as long as `life` lasts.
    pub(super) async fn connect(address: &str, life: &Lifecycle) -> anyhow::Result<Self> {
        let Access { address, credentials, tls } = Access::to(address)?;
        let stream = TcpStream::connect(&address).await?;
        let (scheme, stream): (_, Box<dyn Stream>) = match tls {
            Some(tls) => ("https", Box::new(tls.connect(&address, stream, Protocol::Http2).await?)),
            None => ("http", Box::new(stream)),
        };
        let (sender, connection) = http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await?;
        life.spawn_until_cancelled("gRPC connection", async move {
            // The call's own error says what went wrong.
            let _ = connection.await;
        });
        Ok(Self {
            url: format!("{scheme}://{address}"),
            credentials: credentials.map(|(credentials, _)| credentials),
            sender,
        })
    }

    /// Makes a call again, and returns the code and the message of its answer. The future lives on its own.
    pub(super) fn call(
        &mut self,
        recorded: &RecordedRequest,
    ) -> anyhow::Result<impl Future<Output = anyhow::Result<(String, String)>> + Send + 'static> {
        let message = STANDARD.decode(&recorded.body)?;
        let mut body = BytesMut::with_capacity(PREFIX_BYTES + message.len());
        body.put_u8(0);
        body.put_u32(message.len() as u32);
        body.put_slice(&message);
        let path = format!("{}/apache.rocketmq.v2.MessagingService/{}", self.url, recorded.request);
        let mut request = http::Request::post(path).header("content-type", "application/grpc");
        for (name, value) in recorded.fields.iter().filter(|(name, _)| name.starts_with("x-mq-")) {
            request = request.header(name, value);
        }
        if let Some(credentials) = &self.credentials {
            let now = jiff::Timestamp::from_millisecond(Clock::new().now_ms())?
                .strftime("%Y%m%dT%H%M%SZ")
                .to_string();
            if !recorded.fields.contains_key(DATE_TIME) {
                request = request.header(DATE_TIME, &now);
            }
            let date_time = recorded.fields.get(DATE_TIME).unwrap_or(&now);
            request = request.header("authorization", credentials.grpc_authorization(date_time));
        }
        let answer =
            self.sender.send_request(request.header("te", "trailers").body(Body::from(body.freeze()))?);
        Ok(async move {
            let answer = answer.await?;
            if let Some(status) = answer.headers().get("grpc-status") {
                let code = i32::from_str(status.to_str()?)?;
                bail!("{}", tonic::Code::from(code));
            }
            let body = to_bytes(Body::new(answer.into_body()), ANSWER_BYTES_MAX).await?;
            // Every answer begins with its status, so this one stands for all.
            let first =
                v2::HeartbeatResponse::decode(body.get(PREFIX_BYTES..).context("the response is empty")?)?;
            let status = first.status.unwrap_or_default();
            Ok((status.code().as_str_name().to_owned(), status.message))
        })
    }
}

/// Makes the bodies of the messages of a SendMessage unreadable; their lengths stay.
pub(super) fn redact(message: &[u8]) -> Vec<u8> {
    let mut request = v2::SendMessageRequest::decode(message).unwrap_or_default();
    for message in &mut request.messages {
        message.body = vec![b'x'; message.body.len()].into();
        if let Some(system) = &mut message.system_properties {
            // They were those of the former body.
            system.body_digest = None;
            system.body_encoding = v2::Encoding::Identity.into();
        }
    }
    request.encode_to_vec()
}
