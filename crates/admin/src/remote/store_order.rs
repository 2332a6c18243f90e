//! The order in which messages were stored. One broker's log gives it exactly; store times are needed only between brokers, because
//! they go back when a clock is reset.

use crate::model::Message;

/// Hexadecimal digits of the physical offset, which follow the broker's address in an offset message ID.
const OFFSET_DIGITS: usize = 16;

/// Sorts the oldest first.
pub(super) fn sort_as_stored<T>(mut items: Vec<T>, message: impl Fn(&T) -> &Message) -> Vec<T> {
    items.sort_by(|one, other| position(message(one)).cmp(&position(message(other))));
    // Each message counts as no older than those before it in its log.
    let logs = items.chunk_by(|one, other| position(message(one)).0 == position(message(other)).0);
    let times: Vec<i64> = logs
        .flat_map(|log| {
            log.iter().scan(i64::MIN, |latest_ms, item| {
                *latest_ms = message(item).stored_ms.max(*latest_ms);
                Some(*latest_ms)
            })
        })
        .collect();
    let mut timed: Vec<(i64, T)> = times.into_iter().zip(items).collect();
    timed.sort_by_key(|(at_ms, item)| (*at_ms, message(item).physical_offset));
    timed.into_iter().map(|(_, item)| item).collect()
}

/// Returns the broker that stored a message, and its offset in that broker's log.
fn position(message: &Message) -> (&str, i64) {
    let id = &message.offset_id;
    (id.get(..id.len().saturating_sub(OFFSET_DIGITS)).unwrap_or_default(), message.physical_offset)
}
