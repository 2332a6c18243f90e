//! A parsed line of a seed file, with what is needed to use it again later.

use std::time::Duration;

use super::export::Line;
use crate::document::Node;

/// A line of an export, made from a part of a seed file.
#[derive(Clone)]
pub(super) struct SeedLine {
    /// The line of the file.
    pub(super) number: usize,
    pub(super) line: Line,
    pub(super) varying: Option<Varying>,
}

/// The part of a line that can differ from one use to the next.
#[derive(Clone)]
pub(super) enum Varying {
    /// A message with plain fields, whose ID is generated.
    Message(Timing),
    /// A user, whose `passwordFile` may have changed.
    User(Box<Node>),
}

/// The fields that say when a message is due.
#[derive(Clone, Copy)]
pub(super) struct Timing {
    pub(super) delay: Option<Duration>,
    pub(super) deliver_at_ms: Option<i64>,
    /// The field `deliverMs` of exports.
    pub(super) stored_deliver_ms: Option<i64>,
    /// How far the file sets the clock ahead.
    pub(super) ahead_ms: i64,
}

impl Timing {
    /// Returns when the message is due if it is stored at `now_ms`, a time of a clock that was not advanced.
    pub(super) fn deliver_ms(self, now_ms: i64) -> Option<i64> {
        let now_ms = now_ms.saturating_add(self.ahead_ms);
        let due_ms = self.delay.map(|delay| now_ms.saturating_add(delay.as_millis() as i64));
        due_ms.or(self.deliver_at_ms).filter(|due_ms| *due_ms > now_ms).or(self.stored_deliver_ms)
    }
}
