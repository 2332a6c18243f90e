//! [`Signer`]: adds the access key and the signature to request frames that are already laid out.

use std::collections::BTreeMap;
use std::fmt;

use rmq_lite_protocol::signature::{ACCESS_KEY, Credentials, Key, SIGNATURE};
use serde::Deserialize;

const FIELDS_START: &[u8] = b"\"extFields\":{";

/// A user's name and key.
#[derive(Clone)]
pub(super) struct Signer {
    name: String,
    key: Key,
}

impl fmt::Debug for Signer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Signer").field("name", &self.name).finish_non_exhaustive()
    }
}

/// What [`Signer::push_signed`] has done to a frame.
pub(super) struct Signed {
    /// The fields that the signature covers, in their order.
    pub(super) fields: BTreeMap<String, String>,
    /// Where the signature is in the new frame.
    pub(super) signature_at: usize,
    /// How far the original fields and the body have moved.
    pub(super) added_bytes: usize,
}

impl Signer {
    pub(super) fn new(credentials: &Credentials) -> Self {
        Self { name: credentials.access_key.clone(), key: Key::new(&credentials.secret_key) }
    }

    /// Returns the signature of a request, given the values of its fields in a row.
    pub(super) fn sign(&self, values: &str, body: &[u8]) -> String {
        self.key.sign(std::iter::once(("", values)), body)
    }

    /// Returns signed copies of consecutive frames.
    pub(super) fn sign_all(&self, mut frames: &[u8]) -> Vec<u8> {
        let mut out = Vec::new();
        while !frames.is_empty() {
            let (frame, rest) = frames.split_at(4 + length(frames));
            self.push_signed(&mut out, frame);
            frames = rest;
        }
        out
    }

    /// Appends a signed copy of one frame.
    pub(super) fn push_signed(&self, out: &mut Vec<u8>, frame: &[u8]) -> Signed {
        #[derive(Default, Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Header {
            ext_fields: BTreeMap<String, String>,
        }
        let (header, body) = frame[8..].split_at(length(&frame[4..]));
        // The server reports a header that is not JSON.
        let mut fields = serde_json::from_slice::<Header>(header).unwrap_or_default().ext_fields;
        let comma = if fields.is_empty() { "" } else { "," };
        fields.insert(ACCESS_KEY.to_owned(), self.name.clone());
        let signature = self.sign(&fields.values().map(String::as_str).collect::<String>(), body);
        let name = serde_json::Value::from(&*self.name);
        let added = format!("\"{SIGNATURE}\":\"{signature}\",\"{ACCESS_KEY}\":{name}{comma}");
        let at = 8
            + memchr::memmem::find(header, FIELDS_START).expect("every request has them")
            + FIELDS_START.len();
        for bytes in [frame.len() - 4, header.len()] {
            out.extend(((bytes + added.len()) as u32).to_be_bytes());
        }
        out.extend([&frame[8..at], added.as_bytes(), &frame[at..]].concat());
        Signed { fields, signature_at: at + SIGNATURE.len() + "\"\":\"".len(), added_bytes: added.len() }
    }
}

fn length(bytes: &[u8]) -> usize {
    u32::from_be_bytes(*bytes.first_chunk().expect("a frame starts with two lengths")) as usize
}
