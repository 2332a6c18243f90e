//! Queue files that disappear while the store is stopped.

use std::collections::BTreeSet;

use super::*;
use crate::os::FileExt as _;
use crate::store::checkpoint::{Checkpoint, Field};

/// Makes a store whose queues have several files, and stops it.
fn full() -> (TempDir, StoreOptions) {
    let (dir, store) = fresh();
    for number in 0..300 {
        put(&store, &format!("T{}", number % 3), number % 2, &number.to_string());
    }
    let options = (*store.options()).clone();
    drop(reopen_stopped(store));
    (dir, options)
}

fn said(store: &MessageStore) -> Vec<Vec<String>> {
    let queues = (0..3).flat_map(|topic| [0, 1].map(|queue_id| (format!("T{topic}"), queue_id)));
    queues.map(|(topic, queue_id)| queue_bodies(store, &topic, queue_id)).collect()
}

fn missing(options: &StoreOptions) -> BTreeSet<(String, i32)> {
    queue_inventory::missing(options, &Checkpoint::open(&options.checkpoint_file, &Disk).unwrap())
}

/// Whether a queue's directory, a topic's, or a queue's first or last file is gone, the next start builds these queues
/// again and no others, and puts continue behind their last messages.
#[test]
fn what_was_taken_away_is_built_again() {
    let file = |number: u64| format!("{:020}", number * 400);
    let gone = |names: &[(&str, i32)]| names.iter().map(|(topic, id)| ((*topic).to_owned(), *id)).collect();
    let cases: [(String, BTreeSet<(String, i32)>); 4] = [
        ("T1/0".to_owned(), gone(&[("T1", 0)])),
        ("T1".to_owned(), gone(&[("T1", 0), ("T1", 1)])),
        (format!("T2/1/{}", file(0)), gone(&[("T2", 1)])),
        (format!("T2/1/{}", file(2)), gone(&[("T2", 1)])),
    ];
    for (taken, wanted) in cases {
        let (dir, options) = full();
        assert!(missing(&options).is_empty(), "nothing is missing yet");
        let before = said(&open(options.clone()));
        assert!(before.iter().all(|bodies| bodies.len() == 50));
        let path = dir.path().join("consumequeue").join(&taken);
        if path.is_dir() { std::fs::remove_dir_all(&path) } else { std::fs::remove_file(&path) }.unwrap();
        assert_eq!(missing(&options), wanted, "{taken}");
        let store = open(options.clone());
        assert_eq!(said(&store), before, "{taken}");
        assert_eq!(put(&store, "T1", 0, "more").queue_offset, QueueOffset(50), "{taken}");
        assert_eq!(put(&store, "T2", 1, "more").queue_offset, QueueOffset(50), "{taken}");
        let store = reopen_stopped(store);
        assert!(missing(&options).is_empty(), "{taken}");
        assert_eq!(queue_bodies(&store, "T1", 0).len(), 51);
    }
}

/// A start that is killed while it builds a queue again leaves a store whose next start builds it whole.
#[test]
fn a_kill_while_a_queue_is_built_again() {
    let (dir, options) = full();
    let before = said(&open(options.clone()));
    let queue = dir.path().join("consumequeue/T1/0");
    std::fs::remove_dir_all(&queue).unwrap();
    let checkpoint = Checkpoint::open(&options.checkpoint_file, &Disk).unwrap();
    queue_inventory::clear(&Disk, &options, &checkpoint, &missing(&options)).unwrap();
    drop(checkpoint);
    // The killed start made the queue's first file but wrote nothing to it.
    std::fs::create_dir(&queue).unwrap();
    std::fs::write(queue.join(format!("{:020}", 0)), [0; 400]).unwrap();
    assert_eq!(said(&open(options)), before);
}

/// An inventory that is not that of the last stop, or cannot be read, is ignored; a topic that was deleted on purpose
/// is not missing.
#[test]
fn an_old_inventory_says_nothing() {
    let (dir, options) = full();
    let checkpoint = Checkpoint::open(&options.checkpoint_file, &Disk).unwrap();
    checkpoint.set(Field::Physic, 1_800_000_000_000);
    drop(checkpoint);
    std::fs::remove_dir_all(dir.path().join("consumequeue/T1")).unwrap();
    assert!(missing(&options).is_empty(), "another broker was here");

    let (dir, options) = full();
    let inventory = std::fs::read_to_string(dir.path().join("queues.inventory")).unwrap();
    let stamp = inventory.lines().next().unwrap();
    for text in [
        "",
        "rmq-lite queues 1 x",
        "\t\t\t",
        "\0",
        &format!("{stamp}\nT1\t0\t0"),
        &format!("{stamp}\nT1\tx\t0\t400"),
    ] {
        std::fs::write(dir.path().join("queues.inventory"), text).unwrap();
        assert!(missing(&options).is_empty(), "{text:?}");
    }

    let (_dir, options) = full();
    let store = open(options.clone());
    store.delete_topic("T1").unwrap();
    let store = reopen_stopped(store);
    assert!(missing(&options).is_empty());
    assert!(!store.has_queue("T1", 0) && store.has_queue("T0", 0));
}

/// A slave that was behind at a reset builds its queues again, which must not take longer with all that earlier tests have sent.
#[test]
fn the_log_before_a_reset_is_not_read_again() {
    for restored in [&[][..], &["one", "two"]] {
        let (_dir, store) = fresh();
        let mut last = ["older", "old"].map(|body| put(&store, "T", 0, body).physical_offset)[1];
        store.clear(&|_| false).unwrap().delete();
        for body in restored {
            last = put(&store, "T", 0, body).physical_offset;
        }
        let options = (*store.options()).clone();
        drop(reopen_stopped(store));
        std::fs::remove_dir_all(&options.consume_queue_dir).unwrap();
        // Any pass from the log's beginning would end at this record.
        let log = Disk.open(&options.commit_log_dir.join(disk::file_name(0))).unwrap();
        log.write_all_at(&[0; 8], 0).unwrap();
        let store = open(options);
        assert_eq!(queue_bodies(&store, "T", 0), restored);
        assert_eq!(store.last_message().map(|(at, _)| at), Some(last.0));
    }
}

/// After a kill there is no inventory, and a deleted message says nothing about the other queues.
#[test]
fn all_queues_are_built_again_after_a_kill() {
    for is_last_deleted in [false, true] {
        let (dir, options) = full();
        let store = open(options.clone());
        let before = said(&store);
        // The checkpoint guarantees only files that began some seconds before the last message.
        store.clock.travel(std::time::Duration::from_secs(3_600));
        put(&store, "U", 0, "last");
        if is_last_deleted {
            store.delete_topic("U").unwrap();
        }
        let store = reopen_stopped(store);
        std::fs::remove_dir_all(&options.consume_queue_dir).unwrap();
        assert_eq!(said(&reopen_killed(&dir, store)), before, "{is_last_deleted}");
    }
}

#[test]
fn a_queue_from_before_a_kill_is_in_the_next_inventory() {
    let (dir, options) = full();
    let store = open(options.clone());
    put(&store, "T0", 2, "new queue");
    put(&store, "U", 0, "last");
    drop(store.note_dispatched());
    drop(reopen_stopped(reopen_killed(&dir, store)));
    std::fs::remove_dir_all(dir.path().join("consumequeue/T0")).unwrap();
    assert_eq!(queue_bodies(&open(options), "T0", 2), ["new queue"]);
}

#[test]
fn an_incomplete_inventory_does_not_limit_a_full_rebuild() {
    let (dir, options) = full();
    let (before, path) = (said(&open(options.clone())), dir.path().join("queues.inventory"));
    let text = std::fs::read_to_string(&path).unwrap();
    let lines = text.split_inclusive('\n').filter(|line| !line.starts_with("T0\t1"));
    std::fs::write(path, lines.collect::<String>()).unwrap();
    std::fs::remove_dir_all(&options.consume_queue_dir).unwrap();
    assert_eq!(said(&open(options)), before);
}

#[test]
fn a_second_kill_interrupts_the_rebuild_of_all_queues() {
    let (dir, store) = fresh();
    for topic in ["A", "B", "Deleted"] {
        put(&store, topic, 0, "m");
    }
    store.delete_topic("Deleted").unwrap();
    let store = reopen_stopped(store);
    let queues = store.options().consume_queue_dir.clone();
    std::fs::remove_dir_all(&queues).unwrap();
    let store = reopen_killed(&dir, store);
    // That start got no further than the first message.
    std::fs::remove_dir_all(queues.join("B")).unwrap();
    assert_eq!(queue_bodies(&reopen_killed(&dir, store), "B", 0), ["m"]);
}

/// Apache deletes a topic by removing its queues, and leaves our hint in the checkpoint as it was.
#[test]
fn a_topic_that_apache_deleted_stays_deleted() {
    let (dir, options) = full();
    let checkpoint = || Checkpoint::open(&options.checkpoint_file, &Disk).unwrap();
    let hint = checkpoint().get(Field::Confirm);
    let store = open(options.clone());
    put(&store, "Deleted", 0, "gone");
    put(&store, "T0", 0, "kept");
    drop(reopen_stopped(store));
    checkpoint().set(Field::Confirm, hint);
    std::fs::remove_dir_all(dir.path().join("consumequeue/Deleted")).unwrap();

    let (store, lifecycle) = (open(options.clone()), crate::lifecycle::Lifecycle::new());
    store.start(&lifecycle).unwrap();
    assert!(checkpoint().get(Field::Confirm) > hint, "a kill now must not find the old hint");
    store.stop();
    lifecycle.join_threads();
    drop(store);
    let store = reopen_killed(&dir, open(options.clone()));
    assert_eq!(store.max_offset_in_queue("Deleted", 0), QueueOffset(0));
    assert_eq!(queue_bodies(&store, "T0", 0).last().unwrap(), "kept");
}
