//! Orderly pops: the messages of a queue that a group holds, so that later ones are not given out before these are done.
//!
//! A pop writes down what it gave out; until all of that is acknowledged or its time is over, the queue is blocked for
//! the group, except for the same attempt asking again. The committed offset is the first message that was not
//! acknowledged, so that whatever ends the wait, the next pop begins there. Mirrors `ConsumerOrderInfoManager`;
//! `config/consumerOrderInfo.json` is its file.

use std::collections::{BTreeMap, HashSet};
use std::path::{Path, PathBuf};

use parking_lot::Mutex;

use crate::broker::ORDERS_FILE;
use crate::broker::offset::split_key;
use crate::broker::persist::{self, PersistError};
use crate::broker::table_file::TableFile;
use crate::changed_names::ChangedNames;
use crate::wire::body::pop::{ConsumerOrderInfoTable, OrderInfo};

/// How long an untouched entry is kept (`CLEAN_SPAN_FROM_LAST`).
const KEPT_MS: i64 = 24 * 3600 * 1000;
/// Messages of one pop: they are bits of a number.
const BITS: usize = 63;

/// What orderly groups hold.
///
/// Lock order: a leaf.
pub struct OrderTable {
    path: PathBuf,
    state: Mutex<State>,
    /// The rows as text. Locked before `state`, while the file is written.
    printed: Mutex<TableFile>,
}

#[derive(Default)]
struct State {
    content: ConsumerOrderInfoTable,
    changes: u64,
    saved: u64,
    /// The rows that changed since [`OrderTable::take_changed`].
    unpublished: ChangedNames,
    /// The same since they were last printed.
    unprinted: ChangedNames,
}

/// `topic@group`, and the pops by queue; `None` if the row is gone.
type Row = (String, Option<BTreeMap<i32, OrderInfo>>);

impl State {
    fn changed(&mut self, queue: GroupQueue<'_>) {
        self.mark(&key(queue));
    }

    fn mark(&mut self, key: &str) {
        self.changes += 1;
        self.unpublished.insert(key);
        self.unprinted.insert(key);
    }

    fn mark_all(&mut self) {
        self.unpublished.insert_all();
        self.unprinted.insert_all();
    }

    fn remove(&mut self, key: &str) {
        if self.content.table.remove(key).is_some() {
            self.mark(key);
        }
    }

    fn rows(&self, keys: &HashSet<String>) -> Vec<Row> {
        keys.iter().map(|key| (key.clone(), self.content.table.get(key).cloned())).collect()
    }
}

/// What an acknowledgement led to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Next {
    /// The group goes on from this offset.
    Commit(i64),
    /// It belongs to an earlier or unknown pop; nothing changes.
    Stale,
    /// The pop did not give out this message.
    Illegal,
}

/// One queue of one topic for one group.
#[derive(Clone, Copy, Debug)]
pub(crate) struct GroupQueue<'a> {
    pub(crate) topic: &'a str,
    pub(crate) group: &'a str,
    pub(crate) queue_id: i32,
}

/// A queue of which a group gets nothing more until it has finished what it popped.
pub(crate) struct BlockedQueue {
    pub(crate) topic: String,
    pub(crate) group: String,
    pub(crate) queue_id: i32,
    pub(crate) pop_time_ms: i64,
    pub(crate) until_ms: i64,
}

/// The state of an orderly pop's messages.
trait PoppedMessages {
    fn offset(&self, at: usize) -> i64;
    fn offsets(&self) -> Vec<i64>;
    fn is_acked(&self, at: usize) -> bool;
    /// Says whether this is the pop of that time, and has the message unacknowledged.
    fn holds(&self, offset: i64, pop_time_ms: i64) -> bool;
    /// Returns until when the queue is blocked; `None` when it is free.
    fn blocked_until_ms(&self, now_ms: i64) -> Option<i64>;
    fn next_offset(&self) -> i64;
}

impl PoppedMessages for OrderInfo {
    fn offset(&self, at: usize) -> i64 {
        self.offset_list[0] + if at == 0 { 0 } else { self.offset_list[at] }
    }

    fn offsets(&self) -> Vec<i64> {
        (0..self.offset_list.len().min(BITS)).map(|at| self.offset(at)).collect()
    }

    fn is_acked(&self, at: usize) -> bool {
        self.commit_offset_bit >> at & 1 == 1
    }

    fn holds(&self, offset: i64, pop_time_ms: i64) -> bool {
        let at = self.offsets().iter().position(|known| *known == offset);
        self.pop_time == pop_time_ms && at.is_some_and(|at| !self.is_acked(at))
    }

    fn blocked_until_ms(&self, now_ms: i64) -> Option<i64> {
        let open = self.offsets().into_iter().enumerate().filter(|(at, _)| !self.is_acked(*at));
        let visible = open.map(|(_, offset)| {
            let own = self.offset_next_visible_time.get(&offset).copied();
            own.unwrap_or(self.pop_time.saturating_add(self.invisible_time))
        });
        visible.filter(|at_ms| *at_ms > now_ms).max()
    }

    fn next_offset(&self) -> i64 {
        let offsets = self.offsets();
        let open = offsets.iter().enumerate().find(|(at, _)| !self.is_acked(*at));
        open.map_or_else(|| offsets.last().map_or(0, |last| last + 1), |(_, offset)| *offset)
    }
}

impl OrderTable {
    /// Reads the file.
    pub fn load(config_dir: &Path) -> Result<Self, PersistError> {
        let path = config_dir.join(ORDERS_FILE);
        let mut content: ConsumerOrderInfoTable = persist::load(&path)?.unwrap_or_default();
        for queues in content.table.values_mut() {
            queues.retain(|_, info| !info.offset_list.is_empty());
        }
        Ok(Self { path, state: Mutex::new(State { content, ..State::default() }), printed: Mutex::default() })
    }

    /// Returns until when a queue is blocked for a group; the attempt that blocked it is not.
    pub(super) fn blocked_until_ms(
        &self,
        queue: GroupQueue<'_>,
        attempt: Option<&str>,
        now_ms: i64,
    ) -> Option<i64> {
        let state = self.state.lock();
        let info = state.content.table.get(&key(queue))?.get(&queue.queue_id)?;
        if attempt.is_some() && info.attempt_id.as_deref() == attempt {
            return None;
        }
        info.blocked_until_ms(now_ms)
    }

    /// Says whether any queue of a topic is blocked for a group.
    pub(crate) fn has_blocked(&self, topic: &str, group: &str, now_ms: i64) -> bool {
        let key = key(GroupQueue { topic, group, queue_id: 0 });
        let state = self.state.lock();
        let queues = state.content.table.get(&key);
        queues.is_some_and(|queues| queues.values().any(|info| info.blocked_until_ms(now_ms).is_some()))
    }

    /// Returns every queue that is blocked.
    pub(crate) fn blocked(&self, now_ms: i64) -> Vec<BlockedQueue> {
        let mut all = Vec::new();
        for (key, queues) in &self.state.lock().content.table {
            let Some((topic, group)) = key.split_once('@') else { continue };
            all.extend(queues.iter().filter_map(|(queue_id, info)| {
                info.blocked_until_ms(now_ms).map(|until_ms| BlockedQueue {
                    topic: topic.to_owned(),
                    group: group.to_owned(),
                    queue_id: *queue_id,
                    pop_time_ms: info.pop_time,
                    until_ms,
                })
            }));
        }
        all
    }

    /// Writes down what a pop gave out; returns the messages that were given out before, with how often.
    pub(super) fn popped(
        &self,
        queue: GroupQueue<'_>,
        attempt: Option<&str>,
        pop_time_ms: i64,
        invisible_ms: i64,
        offsets: &[i64],
    ) -> Vec<(i64, i32)> {
        let Some(first) = offsets.first() else { return Vec::new() };
        let mut state = self.state.lock();
        state.changed(queue);
        let queues = state.content.table.entry(key(queue)).or_default();
        let before = queues.remove(&queue.queue_id);
        let mut info = OrderInfo {
            attempt_id: attempt.map(str::to_owned),
            invisible_time: invisible_ms,
            last_consume_timestamp: pop_time_ms,
            offset_list: offsets.iter().map(|offset| offset - first).collect(),
            pop_time: pop_time_ms,
            ..OrderInfo::default()
        };
        info.offset_list[0] = *first;
        if let Some(before) = before {
            if attempt.is_some() && before.attempt_id.as_deref() == attempt {
                info.offset_consumed_count = before.offset_consumed_count;
            } else {
                let known = before.offsets();
                for offset in offsets.iter().filter(|offset| known.contains(offset)) {
                    let count = before.offset_consumed_count.get(offset).map_or(1, |count| count + 1);
                    info.offset_consumed_count.insert(*offset, count);
                }
            }
        }
        let counts = info.offset_consumed_count.iter().map(|(offset, count)| (*offset, *count)).collect();
        queues.insert(queue.queue_id, info);
        counts
    }

    /// Marks a message as acknowledged.
    pub(super) fn acked(&self, queue: GroupQueue<'_>, offset: i64, pop_time_ms: i64) -> Next {
        let mut state = self.state.lock();
        let found = state.content.table.get_mut(&key(queue)).and_then(|it| it.get_mut(&queue.queue_id));
        // Apache commits the next offset, which skips the unacknowledged messages before it.
        let Some(info) = found else { return Next::Stale };
        if info.pop_time != pop_time_ms {
            return Next::Stale;
        }
        let Some(at) = info.offsets().iter().position(|known| *known == offset) else { return Next::Illegal };
        info.commit_offset_bit |= 1 << at;
        let next = info.next_offset();
        state.changed(queue);
        Next::Commit(next)
    }

    /// Sets when a message is offered again; says whether the pop still holds it, unacknowledged.
    pub(super) fn set_visible(
        &self,
        queue: GroupQueue<'_>,
        offset: i64,
        pop_time_ms: i64,
        visible_ms: i64,
    ) -> bool {
        let mut state = self.state.lock();
        let found = state.content.table.get_mut(&key(queue)).and_then(|it| it.get_mut(&queue.queue_id));
        let Some(info) = found.filter(|info| info.holds(offset, pop_time_ms)) else { return false };
        info.offset_next_visible_time.insert(offset, visible_ms);
        state.changed(queue);
        true
    }

    /// Returns the time that was set for a message which the pop still holds, and how often it was given out before.
    pub(super) fn put_off(&self, queue: GroupQueue<'_>, offset: i64, pop_time_ms: i64) -> Option<(i64, i32)> {
        let state = self.state.lock();
        let info = state.content.table.get(&key(queue))?.get(&queue.queue_id)?;
        let visible_ms = *info.offset_next_visible_time.get(&offset)?;
        let times = info.offset_consumed_count.get(&offset).copied().unwrap_or(0);
        info.holds(offset, pop_time_ms).then_some((visible_ms, times))
    }

    /// Frees a queue, because the group's offset was reset.
    pub(crate) fn clear(&self, queue: GroupQueue<'_>) {
        let mut state = self.state.lock();
        if let Some(queues) = state.content.table.get_mut(&key(queue))
            && queues.remove(&queue.queue_id).is_some()
        {
            state.changed(queue);
        }
    }

    /// Frees the queues of a topic for every group.
    pub(super) fn clear_topic(&self, topic: &str) {
        let mut state = self.state.lock();
        let prefix = format!("{topic}@");
        let from = state.content.table.range(prefix.clone()..).map(|(key, _)| key);
        let of_topic = from
            .take_while(|key| key.starts_with(&prefix))
            .filter(|key| split_key(key).is_some_and(|(own, _)| own == topic));
        for key in of_topic.cloned().collect::<Vec<_>>() {
            state.remove(&key);
        }
    }

    /// Frees a group's queues of these topics, and forgets its attempts.
    pub(super) fn clear_group(&self, group: &str, topics: &[String]) {
        let mut state = self.state.lock();
        for topic in topics {
            state.remove(&key(GroupQueue { topic, group, queue_id: 0 }));
        }
    }

    /// Frees every queue.
    pub(super) fn clear_all(&self) {
        let mut state = self.state.lock();
        state.content.table.clear();
        state.mark_all();
        state.changes += 1;
    }

    /// Returns a number that grows with every change.
    pub(crate) fn version(&self) -> u64 {
        self.state.lock().changes
    }

    /// Returns what goes into the file.
    pub(crate) fn snapshot(&self) -> ConsumerOrderInfoTable {
        self.state.lock().content.clone()
    }

    /// Returns the rows of [`OrderTable::snapshot`] that changed since the last call; `None` if any may have.
    pub(crate) fn take_changed(&self) -> Option<Vec<Row>> {
        let mut state = self.state.lock();
        let keys = state.unpublished.take()?;
        Some(state.rows(&keys))
    }

    /// Replaces these rows and removes those with the keys in `removed`.
    pub(crate) fn update(&self, rows: BTreeMap<String, BTreeMap<i32, OrderInfo>>, removed: &[&str]) {
        let mut state = self.state.lock();
        for key in removed {
            state.remove(key);
        }
        for (key, row) in rows {
            state.mark(&key);
            state.content.table.insert(key, row);
        }
    }

    /// Makes this the whole table.
    pub(crate) fn replace(&self, table: BTreeMap<String, BTreeMap<i32, OrderInfo>>) {
        let mut state = self.state.lock();
        state.content.table = table;
        state.mark_all();
        state.changes += 1;
    }

    /// Writes the file if it lacks a change; says whether it did. Blocks.
    pub fn save(&self, now_ms: i64) -> Result<bool, PersistError> {
        let mut printed = self.printed.lock();
        let mut state = self.state.lock();
        if state.changes == state.saved {
            return Ok(false);
        }
        let mut has_removed = false;
        state.content.table.retain(|_, queues| {
            let before = queues.len();
            queues.retain(|_, info| now_ms - info.last_consume_timestamp < KEPT_MS);
            has_removed |= queues.len() < before || queues.is_empty();
            !queues.is_empty()
        });
        if has_removed {
            state.mark_all();
        }
        let keys = state.unprinted.take().unwrap_or_else(|| {
            *printed = TableFile::default();
            state.content.table.keys().cloned().collect()
        });
        let rows = state.rows(&keys);
        let changes = state.changes;
        drop(state);
        printed.apply(&rows);
        persist::save_text(&self.path, printed.print(&ConsumerOrderInfoTable::default()))?;
        self.state.lock().saved = changes;
        Ok(true)
    }
}

fn key(queue: GroupQueue<'_>) -> String {
    format!("{}@{}", queue.topic, queue.group)
}

#[cfg(test)]
mod tests {
    use super::*;

    const PLACE: GroupQueue<'static> = GroupQueue { topic: "T", group: "g", queue_id: 0 };

    fn table() -> (tempfile::TempDir, OrderTable) {
        let folder = tempfile::tempdir().unwrap();
        let table = OrderTable::load(folder.path()).unwrap();
        (folder, table)
    }

    /// A queue is blocked until everything is acknowledged or over; the committed offset is the first gap.
    #[test]
    fn blocks_until_acknowledged() {
        let (_folder, table) = table();
        assert!(table.popped(PLACE, None, 100, 50, &[5, 7, 8]).is_empty());
        assert_eq!(table.blocked_until_ms(PLACE, None, 149), Some(150));
        assert_eq!(table.acked(PLACE, 7, 100), Next::Commit(5));
        assert_eq!(table.acked(PLACE, 5, 100), Next::Commit(8));
        assert!(!table.set_visible(PLACE, 5, 100, 500), "it is done with");
        assert_eq!(table.acked(PLACE, 6, 100), Next::Illegal);
        assert_eq!(table.acked(PLACE, 8, 99), Next::Stale);
        assert_eq!(table.blocked_until_ms(PLACE, None, 150), None);
        assert_eq!(table.acked(PLACE, 8, 100), Next::Commit(9));
        assert_eq!(table.blocked_until_ms(PLACE, None, 100), None);
    }

    /// What was given out before is counted, but not for an attempt that asks again; times of single messages count.
    #[test]
    fn counts_and_attempts() {
        let (_folder, table) = table();
        table.popped(PLACE, Some("a"), 100, 50, &[1, 2]);
        assert_eq!(table.blocked_until_ms(PLACE, Some("a"), 110), None);
        assert_eq!(table.blocked_until_ms(PLACE, Some("b"), 110), Some(150));
        assert!(table.popped(PLACE, Some("a"), 110, 50, &[1, 2]).is_empty());
        assert_eq!(table.popped(PLACE, Some("b"), 170, 50, &[1, 2, 3]), [(1, 1), (2, 1)]);
        assert_eq!(table.popped(PLACE, None, 230, 50, &[2, 3]), [(2, 2), (3, 1)]);
        assert!(table.set_visible(PLACE, 2, 230, 500) && !table.set_visible(PLACE, 2, 1, 500));
        assert_eq!(table.blocked_until_ms(PLACE, None, 300), Some(500));
        table.clear(PLACE);
        assert_eq!(table.blocked_until_ms(PLACE, None, 300), None);
    }

    /// The file is Apache's, and what is in it is kept over a start.
    #[test]
    fn file() {
        let (folder, table) = table();
        table.popped(PLACE, None, 100, 50, &[5, 7]);
        table.acked(PLACE, 5, 100);
        assert!(table.save(200).unwrap() && !table.save(200).unwrap());
        let text = std::fs::read_to_string(folder.path().join("consumerOrderInfo.json")).unwrap();
        let text: String = text.split_whitespace().collect();
        assert_eq!(
            text,
            r#"{"table":{"T@g":{0:{"cm":1,"i":50,"l":100,"o":[5,2],"oc":{},"ot":{},"popTime":100}}}}"#
        );
        let again = OrderTable::load(folder.path()).unwrap();
        assert_eq!(again.blocked_until_ms(PLACE, None, 120), Some(150));
        assert_eq!(again.acked(PLACE, 7, 100), Next::Commit(8));
    }

    #[test]
    fn the_changed_rows_keep_a_copy_equal() {
        let dir = tempfile::tempdir().unwrap();
        let orders = OrderTable::load(dir.path()).unwrap();
        let [a, b, c] = ["a", "b", "c"].map(|topic| GroupQueue { topic, group: "g", queue_id: 0 });
        let mut copy = BTreeMap::new();
        let mut copied = || {
            let (changed, table) = (orders.take_changed(), orders.snapshot().table);
            match changed.clone() {
                Some(rows) => {
                    copy.retain(|key, _| rows.iter().all(|(changed, _)| changed != key));
                    copy.extend(rows.into_iter().filter_map(|(key, row)| Some((key, row?))));
                }
                None => copy.clone_from(&table),
            }
            assert_eq!(copy, table);
            orders.save(0).unwrap();
            let saved = std::fs::read_to_string(&orders.path).unwrap();
            assert_eq!(saved, crate::wire::fastjson::to_string_pretty(&orders.snapshot()));
            changed.map(|rows| rows.len())
        };
        orders.popped(a, None, 1, 10, &[0, 1]);
        assert_eq!(copied(), None);
        orders.popped(b, None, 2, 10, &[0]);
        orders.popped(c, None, 2, 10, &[0]);
        assert_eq!(copied(), Some(2));
        orders.acked(a, 0, 1);
        assert_eq!(copied(), Some(1));
        orders.set_visible(a, 1, 1, 50);
        assert_eq!(copied(), Some(1));
        orders.update(orders.snapshot().table.split_off("c"), &[]);
        assert_eq!(copied(), Some(1));
        orders.acked(c, 0, 2);
        orders.save(KEPT_MS + 1).unwrap();
        assert_eq!(copied(), None);
        orders.clear(b);
        assert_eq!(copied(), Some(1));
        assert_eq!(copied(), None, "the save has dropped the empty row");
        orders.clear_topic("c");
        assert_eq!(copied(), Some(1));
        orders.clear_all();
        assert_eq!(copied(), None);
    }
}
