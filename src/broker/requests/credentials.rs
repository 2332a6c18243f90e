//! Removes credentials from a request before any listener sees it.
//!
//! They can be in header fields and gRPC metadata, in the properties of a message, in a change of the configuration, and in the
//! bodies of requests that manage users. Properties keep their length, so that a replay stores messages at the same offsets.

use std::ops::Range;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};

use super::RecordedRequest;
use crate::config::properties;
use crate::escape::{REDACTED, is_secret};
use crate::wire::code::request;
use crate::wire::message::batch_entries;

/// Header fields with the properties of a message, in the long and the short form of a send.
const PROPERTY_FIELDS: [&str; 2] = ["properties", "i"];
/// Longest change of the configuration whose body is kept; parsing takes many times its length.
const CONFIG_BYTES_MAX: usize = 256 * 1024;

impl RecordedRequest {
    /// Replaces every credential in the request.
    pub(crate) fn remove_credentials(&mut self) {
        for (name, value) in &mut self.fields {
            if is_secret(name) {
                REDACTED.clone_into(value);
            } else if PROPERTY_FIELDS.contains(&name.as_str()) {
                let secrets: Vec<_> = secret_properties(value.as_bytes(), value).collect();
                if !secrets.is_empty() {
                    *value =
                        String::from_utf8_lossy(&masked(value.as_bytes().to_vec(), secrets)).into_owned();
                }
            }
        }
        let clean: fn(Vec<u8>) -> Option<Vec<u8>> = match self.code() {
            _ if self.body.is_empty() => return,
            _ if self.request == "SendMessage" => clean_grpc_send,
            _ if self.is_batch() => clean_batch,
            Some(request::UPDATE_BROKER_CONFIG) => clean_config,
            Some(request::AUTH_CREATE_USER | request::AUTH_UPDATE_USER) => |_| None,
            // The broker rejects such a request without reading its body, which may hold a user's password.
            Some(_) if self.lane().is_none() => |_| None,
            _ => return,
        };
        // A body that cannot be parsed is dropped: nobody can tell what is in it.
        let body = STANDARD.decode(&self.body).ok().and_then(clean);
        self.body = body.map_or_default(|body| STANDARD.encode(body));
    }
}

/// Removes the name from a response that says that a user does not exist.
pub(super) fn without_unknown_user(remark: String) -> String {
    if remark.starts_with("User:") && remark.ends_with(" is not found.") {
        return format!("User:{REDACTED} is not found.");
    }
    match remark.split_once("No acl config for ") {
        Some((start, _)) => format!("{start}No acl config for {REDACTED}"),
        None => remark,
    }
}

fn clean_batch(body: Vec<u8>) -> Option<Vec<u8>> {
    let mut secrets = Vec::new();
    for entry in batch_entries(&body) {
        secrets.extend(secret_properties(&body, entry.ok()?.properties));
    }
    Some(masked(body, secrets))
}

fn clean_config(body: Vec<u8>) -> Option<Vec<u8>> {
    if body.len() > CONFIG_BYTES_MAX {
        return None;
    }
    let parsed = properties::parse(&body).ok()?;
    let entries = parsed
        .effective()
        .map(|entry| (&*entry.key, if is_secret(&entry.key) { REDACTED } else { &*entry.value }));
    Some(properties::write(entries).into_bytes())
}

/// Masks the user properties in a `SendMessageRequest` in place, since decoding it could take many times its length.
fn clean_grpc_send(body: Vec<u8>) -> Option<Vec<u8>> {
    let mut secrets = Vec::new();
    // The numbers of `SendMessageRequest.messages`, of `Message.user_properties`, and of the key and value of a map entry.
    each_field(&body, 1, |message| {
        each_field(message, 2, |property| {
            let mut has_secret = false;
            each_field(property, 1, |name| {
                has_secret |= is_secret(str::from_utf8(name).ok()?);
                Some(())
            })?;
            each_field(property, 2, |value| {
                secrets.extend(has_secret.then(|| range_in(&body, value)));
                Some(())
            })
        })
    })?;
    Some(masked(body, secrets))
}

/// Visits each value of a length-delimited protobuf field; returns `None` if the message is malformed.
fn each_field(mut message: &[u8], number: u32, mut visit: impl FnMut(&[u8]) -> Option<()>) -> Option<()> {
    while !message.is_empty() {
        let (tag, wire_type) = decode_key(&mut message).ok()?;
        if tag == number && wire_type == WireType::LengthDelimited {
            let length = usize::try_from(decode_varint(&mut message).ok()?).ok()?;
            visit(message.split_off(..length)?)?;
        } else {
            skip_field(wire_type, tag, &mut message, DecodeContext::default()).ok()?;
        }
    }
    Some(())
}

/// Returns where the secret values of a properties string are in `whole`, of which the string is a part.
fn secret_properties<'a>(whole: &'a [u8], text: &'a str) -> impl Iterator<Item = Range<usize>> + 'a {
    let secrets = crate::wire::message::properties(text).filter(|(name, _)| is_secret(name));
    secrets.map(move |(_, value)| range_in(whole, value.as_bytes()))
}

fn range_in(whole: &[u8], part: &[u8]) -> Range<usize> {
    let start = part.as_ptr().addr() - whole.as_ptr().addr();
    start..start + part.len()
}

fn masked(mut bytes: Vec<u8>, secrets: Vec<Range<usize>>) -> Vec<u8> {
    for secret in secrets {
        bytes[secret].fill(b'*');
    }
    bytes
}
