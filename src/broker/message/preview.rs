//! Adds the keys, the tag and the beginning of the body to an event of the [feed](super::feed).

use serde::Serialize;

use super::feed::Happening;
use super::timeline::beginning;
use crate::broker::Broker;
use crate::wire::message::{MessageRecord, property_name};

/// Most bytes of each text in a preview.
const TEXT_BYTES_MAX: usize = 256;

/// An event of a message, a client or the broker.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Happening"))]
pub(crate) struct EventWithPreview {
    #[serde(flatten)]
    event: Happening,
    /// Only with `preview=true`, and if the event has a message ID.
    #[serde(skip_serializing_if = "Option::is_none")]
    preview: Option<MessagePreview>,
}

/// The beginning of a message: at most 256 bytes of each text.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct MessagePreview {
    /// Its keys, separated by spaces.
    keys: Option<String>,
    tag: Option<String>,
    /// Null if the body is not text.
    body: Option<String>,
    /// The length of the body as it is stored.
    body_bytes: usize,
}

impl Broker {
    /// Returns an event with the preview of its message if one `is_wanted`. Reads the store then.
    pub(crate) fn with_preview(&self, event: Happening, is_wanted: bool) -> EventWithPreview {
        EventWithPreview { preview: is_wanted.then(|| self.preview(&event)).flatten(), event }
    }

    fn preview(&self, Happening { step, id, .. }: &Happening) -> Option<MessagePreview> {
        let id = id.as_ref()?;
        let bytes = self.record_in_queue(&step.topic, step.queue_id, step.queue_offset)?;
        let record = MessageRecord::decode(&bytes).ok().filter(|record| record.message_id() == *id)?;
        let text = |bytes: &[u8]| beginning(&bytes[..bytes.len().min(TEXT_BYTES_MAX)]);
        let property = |name| text(record.property(name)?.as_bytes());
        Some(MessagePreview {
            keys: property(property_name::KEYS),
            tag: property(property_name::TAGS),
            body: text(&record.unpacked_body(TEXT_BYTES_MAX)),
            body_bytes: record.body.len(),
        })
    }
}
