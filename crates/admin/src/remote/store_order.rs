//! The order in which messages were stored. One broker's log gives it exactly; store times are needed only between brokers, because
//! they go back when a clock is reset.

use crate::model::Message;

/// Merges the messages of several brokers, the oldest first.
pub(super) fn merge_as_stored<T>(
    brokers: impl IntoIterator<Item = Vec<T>>,
    message: impl Fn(&T) -> &Message,
) -> Vec<T> {
    let mut timed = Vec::new();
    for mut items in brokers {
        items.sort_by_key(|item| message(item).physical_offset);
        // Each message counts as no older than those before it in its log.
        let mut latest_ms = i64::MIN;
        for item in items {
            latest_ms = latest_ms.max(message(&item).stored_ms);
            timed.push((latest_ms, item));
        }
    }
    timed.sort_by_key(|(at_ms, item)| (*at_ms, message(item).physical_offset));
    timed.into_iter().map(|(_, item)| item).collect()
}
