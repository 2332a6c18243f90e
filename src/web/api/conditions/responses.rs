//! Writes responses that contain stored messages, within a bound on memory that all requests share.
//!
//! A response is first tried as a small one. If it does not fit, it waits for a share of [`LARGE_RESPONSES`], is written
//! again, and keeps the share until the client has read it.

use std::sync::Arc;
use std::time::Duration;

use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use serde::Serialize;
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::broker::Broker;
use crate::broker::message::body::{BODY_BYTES_MAX, Unpacker};
use crate::broker::message::search::FoundMessage;
use crate::broker::message::state::StateReader;
use crate::web::{read, unavailable};
use crate::wire::message::MessageRecord;
use rmq_lite_admin::Problem;
use rmq_lite_text::coded;

/// Bytes of a response that needs no share.
const SMALL_BYTES: usize = 512 << 10;
/// Most bytes of messages in one response; a first message is returned even if it is longer.
const RESPONSE_BYTES_MAX: usize = 64 << 20;
/// Bytes of all large responses together.
const LARGE_BYTES_MAX: usize = 96 << 20;
/// Longest wait for a share.
const SHARE_WAIT: Duration = Duration::from_secs(10);
/// Most bytes of messages, and of each body, that explain a failure.
const EVIDENCE_BYTES_MAX: (usize, usize) = (128 << 10, 16 << 10);

/// One permit per byte.
static LARGE_RESPONSES: Semaphore = Semaphore::const_new(LARGE_BYTES_MAX);
/// Small responses that are written at a time.
static WRITERS: Semaphore = Semaphore::const_new(4);

/// Does [`read`] while holding a permit, also if the request is dropped meanwhile.
pub(super) async fn read_limited<T: Send + 'static>(
    permits: &'static Semaphore,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Problem> {
    let permit = permits.acquire().await;
    read(move || {
        let _permit = permit;
        work()
    })
    .await
}

/// The JSON text of a response.
pub(in crate::web::api) struct Output {
    json: Vec<u8>,
    /// `None` for a small response.
    share: Option<SemaphorePermit<'static>>,
}

/// Why a response was not written.
pub(in crate::web::api) enum Unwritten {
    /// It must be written again as a large one.
    TooLarge,
    Refused(Problem),
}

impl AsRef<[u8]> for Output {
    fn as_ref(&self) -> &[u8] {
        &self.json
    }
}

/// Responds with the JSON that `write` produces on a thread that may block. It is called twice for a large response.
pub(in crate::web::api) async fn respond(
    write: impl Fn(&mut Output) -> Result<(), Unwritten> + Send + Sync + 'static,
) -> Result<Response, Problem> {
    let write = Arc::new(write);
    let attempt = |mut output: Output| {
        let write = write.clone();
        move || write(&mut output).map(|()| output)
    };
    let mut written = read_limited(&WRITERS, attempt(Output { json: Vec::new(), share: None })).await?;
    if matches!(written, Err(Unwritten::TooLarge)) {
        let share = LARGE_RESPONSES.acquire_many(RESPONSE_BYTES_MAX as u32);
        let Ok(Ok(share)) = tokio::time::timeout(SHARE_WAIT, share).await else {
            return Err(unavailable(coded!(
                "too-many-large-responses",
                "large responses in progress have reached the limit of {mebibytes} MiB; try again, or \
                 request fewer messages",
                mebibytes = LARGE_BYTES_MAX >> 20
            )));
        };
        // Only the pages that are written take memory.
        let json = Vec::with_capacity(RESPONSE_BYTES_MAX);
        written = read(attempt(Output { json, share: Some(share) })).await?;
    }
    let mut output = match written {
        Ok(output) => output,
        Err(Unwritten::Refused(problem)) => return Err(problem),
        Err(Unwritten::TooLarge) => {
            unreachable!("a large response takes its first message, and leaves out others")
        }
    };
    output.json.shrink_to_fit();
    if let Some(share) = &mut output.share {
        drop(share.split(RESPONSE_BYTES_MAX.saturating_sub(output.json.len())));
    }
    Ok(([(CONTENT_TYPE, "application/json")], Bytes::from_owner(output)).into_response())
}

/// The end of a list from which messages are kept when not all of them fit.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::web::api) enum Keep {
    Oldest,
    Newest,
}

impl Output {
    /// Returns how many bytes of a body to read.
    pub(in crate::web::api) fn body_bytes_max(&self) -> usize {
        if self.share.is_some() { BODY_BYTES_MAX } else { SMALL_BYTES }
    }

    /// Refuses a message whose body was cut only because this is a small response.
    pub(in crate::web::api) fn check_body(&self, message: &FoundMessage) -> Result<(), Unwritten> {
        if message.is_body_truncated() && self.share.is_none() { Err(Unwritten::TooLarge) } else { Ok(()) }
    }

    pub(in crate::web::api) fn write(&mut self, value: &impl Serialize) -> Result<(), Unwritten> {
        serde_json::to_writer(&mut self.json, value)
            .expect("responses have no maps with other keys than texts");
        if self.share.is_none() && self.json.len() > SMALL_BYTES { Err(Unwritten::TooLarge) } else { Ok(()) }
    }

    /// Writes an object with `messages`, those at these ascending physical offsets, each with its states for `group` or for
    /// all groups. `rest` returns the other members; it gets the offsets that fitted into the response.
    pub(in crate::web::api) fn write_messages<R: Serialize>(
        &mut self,
        broker: &Broker,
        (offsets, keep): (&[i64], Keep),
        group: Option<&str>,
        rest: impl FnOnce(&[i64]) -> R,
    ) -> Result<(), Unwritten> {
        self.json.extend_from_slice(br#"{"messages":["#);
        let (start, mut taken) = (self.json.len(), 0);
        let (mut states, mut unpacker) = (StateReader::new(broker, group), Unpacker::default());
        while taken < offsets.len() {
            let offset = offsets[if keep == Keep::Oldest { taken } else { offsets.len() - 1 - taken }];
            let before = self.json.len();
            if let Some(message) =
                message_at(broker, offset, self.body_bytes_max(), &mut unpacker, &mut states)
            {
                self.check_body(&message)?;
                if before > start {
                    self.json.push(b',');
                }
                let own = self.json.len();
                self.write(&message)?;
                if self.json.len() > RESPONSE_BYTES_MAX && before > start {
                    self.json.truncate(before);
                    break;
                }
                if keep == Keep::Newest {
                    self.json[own..].reverse();
                }
            }
            taken += 1;
        }
        let fitted = if keep == Keep::Oldest {
            &offsets[..taken]
        } else {
            // Each message was reversed, so this turns only their order around.
            self.json[start..].reverse();
            &offsets[offsets.len() - taken..]
        };
        self.json.push(b']');
        let brace = self.json.len();
        self.write(&rest(fitted))?;
        self.json[brace] = b',';
        Ok(())
    }
}

/// Returns the first of the messages at these physical offsets, shortened, for the response to a failed assertion.
pub(super) fn evidence(broker: &Broker, offsets: &[i64], group: Option<&str>) -> Vec<FoundMessage> {
    let (mut states, mut unpacker) = (StateReader::new(broker, group), Unpacker::default());
    let (mut messages, mut bytes) = (Vec::new(), 0);
    for offset in offsets {
        let message = message_at(broker, *offset, EVIDENCE_BYTES_MAX.1, &mut unpacker, &mut states);
        let Some(message) = message else { continue };
        bytes += serde_json::to_vec(&message).map_or(0, |json| json.len());
        messages.push(message);
        if bytes >= EVIDENCE_BYTES_MAX.0 {
            break;
        }
    }
    messages
}

/// Returns a message with its states; `None` if it has expired or was deleted since it was found.
fn message_at(
    broker: &Broker,
    offset: i64,
    body_bytes_max: usize,
    unpacker: &mut Unpacker,
    states: &mut StateReader<'_>,
) -> Option<FoundMessage> {
    let bytes = broker.record_at(offset)?;
    let record = MessageRecord::decode(&bytes).ok()?;
    let mut message =
        FoundMessage::with_body(&record, unpacker.unpack(&record, body_bytes_max).cut(body_bytes_max));
    message.set_states(states.states(&record));
    Some(message)
}
