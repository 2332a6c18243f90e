//! Puts that are announced together.

use super::moody::{Call, ENOSPC, Moody};
use super::*;
use crate::store::deferred::DEFERRED_MAX;
use crate::store::new_queues::NEW_QUEUES_MIN;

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

/// Defers a put to each of many new topics, and returns their names.
fn begin_topics(store: &MessageStore, prefix: &str) -> Vec<String> {
    let topics: Vec<_> = (0..NEW_QUEUES_MIN).map(|number| format!("{prefix}{number}")).collect();
    for topic in &topics {
        defer(store, topic, topic);
    }
    topics
}

fn has_directory(store: &MessageStore, topic: &str) -> bool {
    store.options().consume_queue_dir.join(topic).exists()
}

#[test]
fn many_new_queues_get_their_directories_before_their_files() {
    let (dir, disk) = (tempfile::tempdir().unwrap(), Arc::new(Moody::default()));
    let store = open_on(disk.clone(), options(dir.path()), Clock::starting_at(1_700_000_000_000));
    let topics = begin_topics(&store, "T");
    disk.order(Call::Write, "consumequeue", ENOSPC);
    store.announce_deferred();
    assert!(topics[1..].iter().all(|topic| has_directory(&store, topic)));
    disk.forgive();
    let store = reopen_killed(&dir, store);
    for topic in topics {
        assert_eq!(queue_bodies(&store, &topic, 0), [topic]);
    }
}

#[test]
fn deleted_new_queues_get_no_directories() {
    let (_dir, store) = fresh();
    let (deleted, kept) = (begin_topics(&store, "deleted"), begin_topics(&store, "kept"));
    for topic in &deleted {
        store.delete_topic(topic).unwrap();
    }
    store.announce_deferred();
    assert!(!deleted.iter().any(|topic| has_directory(&store, topic)));
    let store = reopen_stopped(store);
    for topic in kept {
        assert_eq!(queue_bodies(&store, &topic, 0), [topic]);
    }
}

#[test]
fn under_sync_flush_only_flushed_new_queues_get_directories() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(StoreOptions { flush_disk_type: FlushDiskType::Sync, ..options(dir.path()) });
    let flushed = begin_topics(&store, "flushed");
    store.flush_all().unwrap();
    let waiting = begin_topics(&store, "waiting");
    store.announce_deferred();
    assert!(!waiting.iter().any(|topic| has_directory(&store, topic)));
    for topic in flushed {
        assert_eq!(queue_bodies(&store, &topic, 0), [topic]);
    }
}
