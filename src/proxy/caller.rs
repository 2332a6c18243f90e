//! Who calls: the client's id, language and addresses, and how long it waits. Mirrors `ContextInitPipeline`.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use http::{HeaderMap, HeaderValue};
use tonic::Request;
use tonic::metadata::MetadataMap;

use super::status::Failure;
use super::v2::Code;
use crate::broker::name::CLIENT_NAME_BYTES_MAX;
use crate::config::endpoint_limits::EndpointLimits;
use crate::wire::code::LanguageCode;

/// Both ends of a connection; the port adds it to each request.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ends {
    pub(super) remote: SocketAddr,
    pub(super) local: SocketAddr,
    /// The socket's other end, where `remote` may come from a PROXY protocol header.
    pub(super) connected: IpAddr,
}

impl Ends {
    pub(super) fn new(remote: SocketAddr, local: SocketAddr) -> Self {
        Self { remote, local, connected: remote.ip() }
    }
}

/// What the metadata of a call says.
#[derive(Clone, Debug)]
pub(super) struct Caller {
    /// Identifies the client, however many connections it has.
    pub(super) client_id: String,
    pub(super) language: LanguageCode,
    pub(super) ends: Ends,
    /// How long the client waits for the answer, if it says so.
    pub(super) deadline: Option<Duration>,
    /// The limits of the `mqproxy` that passed the call on, as text.
    pub(super) limits: Option<Box<str>>,
}

impl Caller {
    /// Reads the metadata; refuses a call without a client id.
    pub(super) fn of<T>(request: &Request<T>) -> Result<Self, Failure> {
        let nowhere = SocketAddr::from(([127, 0, 0, 1], 0));
        let ends = request.extensions().get().copied().unwrap_or(Ends::new(nowhere, nowhere));
        Self::of_headers(request.metadata().as_ref(), ends)
    }

    /// Does the same with the headers of a call.
    pub(super) fn of_headers(headers: &HeaderMap, ends: Ends) -> Result<Self, Failure> {
        // One pass over a dozen headers is quicker than four look-ups, each of which parses and hashes a name.
        let [mut client_id, mut language_name, mut timeout, mut limits] = [None; 4];
        for (name, value) in headers {
            let wanted = match name.as_str() {
                "x-mq-client-id" => &mut client_id,
                "x-mq-language" => &mut language_name,
                "grpc-timeout" => &mut timeout,
                EndpointLimits::HEADER => &mut limits,
                _ => continue,
            };
            wanted.get_or_insert(value);
        }
        let client_id = text(client_id).unwrap_or_default();
        if client_id.is_empty() {
            return Err(Failure::new(Code::ClientIdRequired, "client id cannot be empty"));
        }
        if client_id.len() > CLIENT_NAME_BYTES_MAX {
            let message = format!(
                "the client ID has {} bytes; at most {CLIENT_NAME_BYTES_MAX} are allowed",
                client_id.len()
            );
            return Err(Failure::new(Code::BadRequest, message));
        }
        Ok(Self {
            client_id: client_id.to_owned(),
            language: text(language_name).map_or(LanguageCode::Other, language),
            ends,
            deadline: text(timeout).and_then(deadline),
            limits: text(limits).map(Into::into),
        })
    }
}

fn text(value: Option<&HeaderValue>) -> Option<&str> {
    value?.to_str().ok().map(str::trim)
}

/// Returns the version of the client's library, such as `[5, 2, 0]` for "5.2.0-rc1"; zeros where it is unknown.
pub(super) fn client_version(metadata: &MetadataMap) -> [u32; 3] {
    let text = metadata.get("x-mq-client-version").and_then(|value| value.to_str().ok());
    parse_version(text.unwrap_or_default())
}

/// Does the same for a text.
pub(super) fn parse_version(text: &str) -> [u32; 3] {
    let mut numbers = text.trim().split(['.', '-', '+']).map_while(|it| it.parse().ok());
    std::array::from_fn(|_| numbers.next().unwrap_or(0))
}

fn language(name: &str) -> LanguageCode {
    match name {
        "GOLANG" => LanguageCode::Go,
        "DOT_NET" => LanguageCode::Dotnet,
        name => LanguageCode::from_name(name),
    }
}

/// Reads `grpc-timeout`: up to eight digits and a unit.
fn deadline(text: &str) -> Option<Duration> {
    let (number, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let number: u64 = number.parse().ok()?;
    Some(match unit {
        "H" => Duration::from_secs(number.saturating_mul(3_600)),
        "M" => Duration::from_secs(number.saturating_mul(60)),
        "S" => Duration::from_secs(number),
        "m" => Duration::from_millis(number),
        "u" => Duration::from_micros(number),
        "n" => Duration::from_nanos(number),
        _ => return None,
    })
}
