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
use tokio::net::TcpStream;

use crate::broker::requests::RecordedRequest;
use crate::lifecycle::Lifecycle;
use crate::proxy::v2;

/// Largest answer that is read, in bytes.
const ANSWER_BYTES_MAX: usize = 64 << 20;
/// Bytes before a message: whether it is compressed, and its length.
const PREFIX_BYTES: usize = 5;

/// A connection to a gRPC endpoint.
pub(super) struct GrpcClient {
    address: String,
    sender: SendRequest<Body>,
}

impl GrpcClient {
    /// Connects to `address`, for as long as `life` lasts.
    pub(super) async fn connect(address: &str, life: &Lifecycle) -> anyhow::Result<Self> {
        let stream = TcpStream::connect(address).await?;
        let (sender, connection) = http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await?;
        life.spawn_until_cancelled("gRPC connection", async move {
            // The call's own error says what went wrong.
            let _ = connection.await;
        });
        Ok(Self { address: address.to_owned(), sender })
    }

    /// Makes a call again, and returns the code of its answer. The future lives on its own.
    pub(super) fn call(
        &mut self,
        recorded: &RecordedRequest,
    ) -> anyhow::Result<impl Future<Output = anyhow::Result<String>> + Send + 'static> {
        let message = STANDARD.decode(&recorded.body)?;
        let mut body = BytesMut::with_capacity(PREFIX_BYTES + message.len());
        body.put_u8(0);
        body.put_u32(message.len() as u32);
        body.put_slice(&message);
        let path =
            format!("http://{}/apache.rocketmq.v2.MessagingService/{}", self.address, recorded.request);
        let mut request = http::Request::post(path).header("content-type", "application/grpc");
        for (name, value) in recorded.fields.iter().filter(|(name, _)| name.starts_with("x-mq-")) {
            request = request.header(name, value);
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
            Ok(first.status.unwrap_or_default().code().as_str_name().to_owned())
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
