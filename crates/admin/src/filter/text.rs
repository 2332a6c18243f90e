//! The free-text search: one text that may be a message's ID, or a part of its keys, tag or body.

use memchr::memmem::Finder;
use rmq_lite_protocol::wire::message::{MessageRecord, property_name};

/// Bytes of a body that are converted to lowercase at a time.
const CHUNK_BYTES: usize = 64 << 10;
/// The lengths of an offset message ID with an IPv4 and an IPv6 address.
const OFFSET_ID_LENGTHS: [usize; 2] = [32, 56];

/// A text to search for. The case of ASCII letters is ignored.
#[derive(Clone, Debug)]
pub struct TextSearch(String);

impl TextSearch {
    /// Returns `None` for a blank text, which every message matches.
    pub fn new(text: Option<&str>) -> Option<Self> {
        text.map(str::trim).filter(|text| !text.is_empty()).map(|text| Self(text.to_ascii_lowercase()))
    }

    /// Says whether the text is one of a message's IDs, or is in its keys or its tag.
    pub fn is_in_header(&self, record: &MessageRecord<'_>) -> bool {
        let has = |name| record.property(name).is_some_and(|value| self.is_in(value.as_bytes()));
        has(property_name::KEYS)
            || has(property_name::TAGS)
            || record.property(property_name::UNIQ_KEY).is_some_and(|id| id.eq_ignore_ascii_case(&self.0))
            || OFFSET_ID_LENGTHS.contains(&self.0.len())
                && record.offset_message_id().eq_ignore_ascii_case(&self.0)
    }

    /// Says whether the text is in these bytes.
    pub fn is_in(&self, bytes: &[u8]) -> bool {
        let finder = Finder::new(&self.0);
        (0..bytes.len()).step_by(CHUNK_BYTES).any(|start| {
            let end = bytes.len().min(start + CHUNK_BYTES + self.0.len());
            finder.find(&bytes[start..end].to_ascii_lowercase()).is_some()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_found_across_chunks_in_any_case() {
        let search = TextSearch::new(Some(" Needle ")).unwrap();
        for before in [0, CHUNK_BYTES - 3, CHUNK_BYTES] {
            assert!(search.is_in(format!("{}nEEDLE", "x".repeat(before)).as_bytes()), "{before}");
        }
        assert!(!search.is_in(b"needl") && TextSearch::new(Some(" ")).is_none());
    }
}
