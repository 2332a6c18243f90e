//! Puts that are announced together.

use super::fragile::{Fragile, scratch, write_image};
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
fn new_queues_whose_files_failed_get_their_messages_later() {
    for is_killed in [false, true] {
        let (dir, disk) = (tempfile::tempdir().unwrap(), Arc::new(Moody::default()));
        let mut store = open_on(disk.clone(), options(dir.path()), Clock::starting_at(1_700_000_000_000));
        let topics = begin_topics(&store, "T");
        disk.order(Call::Write, "consumequeue/T0", ENOSPC);
        store.announce_deferred();
        // The other thread has created them, although dispatch is stuck at the first.
        assert!(topics[1..].iter().all(|topic| has_directory(&store, topic)));
        assert!(topics.iter().all(|topic| queue_bodies(&store, topic, 0).is_empty()));
        disk.forgive();
        if is_killed {
            store = reopen_killed(&dir, store);
        }
        store.dispatch();
        for topic in topics {
            assert_eq!(queue_bodies(&store, &topic, 0), [topic]);
        }
    }
}

#[test]
fn many_new_queues_survive_a_power_cut() {
    let seed = std::env::var("SEED").map_or_else(|_| fastrand::u64(..), |seed| seed.parse().unwrap());
    println!("seed {seed}");
    let dir = scratch();
    let disk = Arc::new(Fragile::new(dir.path(), seed, 100));
    let store = open_on(disk.clone(), options(dir.path()), Clock::starting_at(1_700_000_000_000));
    abort_file::mark_in_use(&*disk, &store.options().abort_file).unwrap();
    let topics = begin_topics(&store, "T");
    store.flush_commit_log(0).unwrap();
    disk.take();
    store.announce_deferred();
    store.flush_all().unwrap();
    for drawn in disk.take() {
        let copy = scratch();
        write_image(&drawn.image, copy.path());
        std::fs::write(options(copy.path()).abort_file, "1 another-start-of-the-system").unwrap();
        let recovered = open(options(copy.path()));
        for topic in &topics {
            assert_eq!(queue_bodies(&recovered, topic, 0), [topic.as_str()], "after {}", drawn.after);
        }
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

#[test]
fn messages_that_a_reset_hid_before_their_dispatch_are_not_missing() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(StoreOptions { flush_disk_type: FlushDiskType::Sync, ..options(dir.path()) });
    put(&store, "T0", 0, "dispatched");
    store.flush_all().unwrap();
    store.dispatch();
    begin_topics(&store, "T");
    begin_topics(&store, "U");
    store.clear(&|_| false).unwrap().delete();
    let topics = [begin_topics(&store, "T"), begin_topics(&store, "U")].concat();
    let logged = warnings(|| {
        store.flush_commit_log(0).unwrap();
        store.announce_deferred();
    });
    assert_eq!(logged, "");
    let store = reopen_stopped(store);
    for topic in topics {
        assert_eq!(queue_bodies(&store, &topic, 0), [topic]);
    }
}
