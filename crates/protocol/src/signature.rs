//! [`Credentials`], and the HMAC-SHA1 signatures that clients put on remoting requests and gRPC calls.
//!
//! A remoting signature covers the values of the header's fields, sorted by name, and then the body. A gRPC signature covers
//! only the `x-mq-date-time` header. Mirrors `AclClientRPCHook` and `DefaultAuthenticationContextBuilder`.

use std::cmp::Ordering;
use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hmac::{Hmac, KeyInit as _, Mac as _};
use rmq_lite_text::escape::REDACTED;
use serde::{Deserialize, Serialize};
use sha1::Sha1;
use smallvec::SmallVec;
use subtle::ConstantTimeEq as _;

use crate::wire::command::{Command, Request};
use crate::wire::fields::FieldText;

/// The header field with the user's name.
pub const ACCESS_KEY: &str = "AccessKey";
/// The header field with the signature.
pub const SIGNATURE: &str = "Signature";
/// The gRPC header whose value is signed.
pub const DATE_TIME: &str = "x-mq-date-time";

/// A field that clients up to [`V4_9_3`] add after signing.
const UNSIGNED_FIELD: &str = "_UNIQUE_KEY_QUERY";
const V4_9_3: i32 = 399;
const SIGNATURE_BYTES: usize = 20;

/// A password or secret key. It is hidden in debug output, and compared in constant time.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Secret(String);

impl Secret {
    pub fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }

    /// Returns the text. Never log it.
    pub fn expose(&self) -> &str {
        &self.0
    }

    /// Says whether `text` is this secret.
    pub fn matches(&self, text: &str) -> bool {
        self.0.as_bytes().ct_eq(text.as_bytes()).into()
    }
}

impl PartialEq for Secret {
    fn eq(&self, other: &Self) -> bool {
        self.matches(&other.0)
    }
}

impl Eq for Secret {}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(REDACTED)
    }
}

/// A user's name and secret, in the JSON form of `innerClientAuthenticationCredentials`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Credentials {
    pub access_key: String,
    pub secret_key: Secret,
}

impl Credentials {
    pub fn new(access_key: impl Into<String>, secret_key: impl Into<String>) -> Self {
        Self { access_key: access_key.into(), secret_key: Secret::new(secret_key) }
    }

    /// Adds the access key and the signature to a request that has neither.
    pub fn sign(&self, mut request: Request) -> Request {
        request.fields.push(ACCESS_KEY, FieldText::Text(&self.access_key));
        let fields: serde_json::Map<String, serde_json::Value> =
            serde_json::from_str(&format!("{{{}}}", request.fields.as_json())).unwrap_or_default();
        let fields = fields.iter().map(|(name, value)| (name.as_str(), value.as_str().unwrap_or_default()));
        let signature = Key::new(&self.secret_key).sign(fields, &request.body);
        request.fields.push(SIGNATURE, FieldText::Owned(signature));
        request
    }

    /// Returns the `authorization` header of a gRPC call whose [`DATE_TIME`] header is `date_time`.
    pub fn grpc_authorization(&self, date_time: &str) -> String {
        let signature = Key::new(&self.secret_key).0.chain_update(date_time).finalize().into_bytes();
        let hex: Vec<String> = signature.iter().map(|byte| format!("{byte:02X}")).collect();
        let (name, hex) = (&self.access_key, hex.concat());
        format!("MQv2-HMAC-SHA1 Credential={name}, SignedHeaders={DATE_TIME}, Signature={hex}")
    }
}

/// A secret, prepared for signing.
#[derive(Clone)]
pub struct Key(Hmac<Sha1>);

impl Key {
    pub fn new(secret: &Secret) -> Self {
        Self(Hmac::new_from_slice(secret.0.as_bytes()).expect("HMAC takes a key of any length"))
    }

    /// Returns the signature of a request with these fields, which include [`ACCESS_KEY`].
    pub fn sign<'a>(&self, fields: impl Iterator<Item = (&'a str, &'a str)>, body: &[u8]) -> String {
        STANDARD.encode(self.digest(&mut fields.collect::<Vec<_>>(), body).finalize().into_bytes())
    }

    /// Says whether a request was signed with this key.
    pub fn verify(&self, command: &Command) -> bool {
        let mut fields: SmallVec<[(&str, &str); 24]> = SmallVec::new();
        let mut signature = "";
        for (name, value) in command.fields.iter() {
            if name == SIGNATURE {
                signature = value;
            } else if command.version > V4_9_3 || name != UNSIGNED_FIELD {
                fields.push((name, value));
            }
        }
        let mut decoded = [0; SIGNATURE_BYTES + 4];
        let Ok(length) = STANDARD.decode_slice(signature, &mut decoded) else { return false };
        self.digest(&mut fields, &command.body).verify_slice(&decoded[..length]).is_ok()
    }

    /// Says whether `hex` is this key's signature of a gRPC call.
    pub fn verify_grpc(&self, date_time: &str, hex: &str) -> bool {
        let mut signature = [0; SIGNATURE_BYTES];
        if hex.len() != 2 * SIGNATURE_BYTES || !hex.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            return false;
        }
        for (at, byte) in signature.iter_mut().enumerate() {
            *byte = u8::from_str_radix(&hex[2 * at..2 * at + 2], 16).unwrap_or_default();
        }
        self.0.clone().chain_update(date_time).verify_slice(&signature).is_ok()
    }

    /// Of fields with the same name only the last one counts, as everywhere.
    fn digest(&self, fields: &mut [(&str, &str)], body: &[u8]) -> Hmac<Sha1> {
        fields.sort_by(|one, other| java_order(one.0, other.0));
        let mut digest = self.0.clone();
        for (at, (name, value)) in fields.iter().enumerate() {
            if fields.get(at + 1).is_none_or(|next| next.0 != *name) {
                digest.update(value.as_bytes());
            }
        }
        digest.chain_update(body)
    }
}

/// Compares as Java's `String` does: by UTF-16 code units.
fn java_order(one: &str, other: &str) -> Ordering {
    match (one.as_bytes().first(), other.as_bytes().first()) {
        (Some(a), Some(b)) if a != b && a.is_ascii() => a.cmp(b),
        _ => one.encode_utf16().cmp(other.encode_utf16()),
    }
}

/// The parts of a gRPC call's `authorization` header.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct GrpcAuthorization<'a> {
    pub access_key: Option<&'a str>,
    /// In hexadecimal digits.
    pub signature: &'a str,
}

impl<'a> GrpcAuthorization<'a> {
    /// Parses `SCHEME Credential=NAME, SignedHeaders=…, Signature=HEX`. The error is Apache's message.
    pub fn parse(header: &'a str) -> Result<Self, String> {
        let (_, items) = header.split_once(' ').ok_or("authentication header is incorrect.")?;
        let mut parsed = Self::default();
        for item in items.split(',') {
            match item.trim().split_once('=') {
                Some(("Credential", value)) => parsed.access_key = value.split('/').next(),
                Some(("Signature", value)) => parsed.signature = value,
                Some(_) => {}
                None => return Err("authentication keyValues length is incorrect, actual length=1.".into()),
            }
        }
        Ok(parsed)
    }
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;

    use super::*;
    use crate::wire::fields::{FieldList, Fields};

    fn received(request: &Request) -> Command {
        let mut frame = BytesMut::new();
        request.encode(1, false, &mut frame);
        Command::decode(frame).unwrap()
    }

    /// The expected value is that of `printf 'app12\001"body' | openssl dgst -sha1 -hmac secret -binary | base64`.
    #[test]
    fn a_signature_covers_sorted_values_and_the_body() {
        let fields = FieldList::of([("b", "2\u{1}\""), ("a", "1")]);
        let request =
            Credentials::new("app", "secret").sign(Request { code: 10, fields, body: "body".into() });
        let command = received(&request);
        assert_eq!(command.fields.get(SIGNATURE), Some("24CtRYr7Vc5Uwx0ViWj1Yx7qvkk="));
        let key = Key::new(&Secret::new("secret"));
        assert!(key.verify(&command));
        assert!(!Key::new(&Secret::new("other")).verify(&command));
        assert!(!key.verify(&Command { body: "bodY".into(), ..command.clone() }));
        let with = |extra: (&'static str, &'static str), version| {
            let fields = Fields::from_pairs(command.fields.iter().chain([extra]));
            key.verify(&Command { version, fields, ..command.clone() })
        };
        assert!(!with(("a", "9"), 479) && !with(("c", "9"), 479) && !with((SIGNATURE, ""), 479));
        assert!(with((UNSIGNED_FIELD, "true"), V4_9_3) && !with((UNSIGNED_FIELD, "true"), 409));
    }

    #[test]
    fn grpc_signatures() {
        let header = Credentials::new("app", "secret").grpc_authorization("20260101T000000Z");
        let parsed = GrpcAuthorization::parse(&header).unwrap();
        let key = Key::new(&Secret::new("secret"));
        assert_eq!(parsed.access_key, Some("app"));
        assert!(key.verify_grpc("20260101T000000Z", &parsed.signature.to_lowercase()));
        assert!(!key.verify_grpc("20260101T000001Z", parsed.signature));
        assert!(!key.verify_grpc("20260101T000000Z", "") && !key.verify_grpc("", &"é".repeat(20)));
        assert_eq!(GrpcAuthorization::parse("X Credential=a/b/c").unwrap().access_key, Some("a"));
        assert!(GrpcAuthorization::parse("X").is_err() && GrpcAuthorization::parse("X y").is_err());
    }

    #[test]
    fn debug_output_hides_the_secret() {
        assert!(!format!("{:?}", Credentials::new("app", "hunter2")).contains("hunter2"));
    }
}
