//! Puts that are announced together.

use super::*;
use crate::store::deferred::DEFERRED_MAX;

fn defer(store: &MessageStore, topic: &str, body: &str) -> Receipt {
    store
        .put_one(&message(topic, 0, body.as_bytes(), &[]), None, None, &|_| None, Announce::Deferred)
        .unwrap()
}

#[test]
fn deferred_puts_arrive_together_and_in_bounded_numbers() {
    let (_dir, store) = fresh();
    let (sender, sizes) = std::sync::mpsc::channel();
    store.on_arrival(Arc::new(move |arrivals| sender.send(arrivals.len()).unwrap()));
    // Long enough to cross the ends of log files.
    let bodies: Vec<_> = (0..=DEFERRED_MAX / 2).map(|number| format!("{number:500}")).collect();
    for body in &bodies {
        defer(&store, "A", body);
        defer(&store, "B", body);
    }
    assert_eq!(queue_bodies(&store, "B", 0), bodies[..DEFERRED_MAX / 2]);
    store.announce_deferred();
    assert_eq!(sizes.try_iter().collect::<Vec<_>>(), [DEFERRED_MAX, 2]);
    assert_eq!(queue_bodies(&store, "A", 0), bodies);
    assert_eq!(queue_bodies(&store, "B", 0), bodies);
}

#[test]
fn a_deletion_or_a_kill_may_come_before_the_announcement() {
    let (dir, store) = fresh();
    defer(&store, "T", "deleted");
    store.delete_topic("T").unwrap();
    defer(&store, "T", "a");
    put(&store, "T", 0, "b");
    defer(&store, "T", "c");
    store.announce_deferred();
    assert_eq!(queue_bodies(&store, "T", 0), ["a", "b", "c"]);
    defer(&store, "T", "d");
    assert_eq!(queue_bodies(&reopen_killed(&dir, store), "T", 0), ["a", "b", "c", "d"]);
}

#[test]
fn under_sync_flush_exactly_the_flushed_puts_arrive() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(StoreOptions { flush_disk_type: FlushDiskType::Sync, ..options(dir.path()) });
    defer(&store, "T", "flushed");
    store.flush_all().unwrap();
    defer(&store, "T", "waiting");
    store.announce_deferred();
    assert_eq!(queue_bodies(&store, "T", 0), ["flushed"]);
}
