//! Freeing the log of a temporary store after a reset.

use super::*;
use crate::store::cleared_log::FREED_BYTES_MIN;
use crate::store::temporary::{Mark, disk_for};

const FILE_BYTES: i64 = 6 << 20;
const LITE_TOPIC: &str = "%LMQ%$kept$x";

fn open_with(dir: &Path, flush_disk_type: FlushDiskType) -> Arc<MessageStore> {
    let options = StoreOptions { commit_log_file_bytes: FILE_BYTES as u64, flush_disk_type, ..options(dir) };
    open_on(disk_for(&options), options, Clock::starting_at(1_700_000_000_000))
}

fn temporary(flush_disk_type: FlushDiskType) -> (TempDir, Mark, Arc<MessageStore>) {
    let dir = tempfile::tempdir().unwrap();
    let mark = Mark::new(dir.path());
    let store = open_with(dir.path(), flush_disk_type);
    (dir, mark, store)
}

fn fill(store: &MessageStore) {
    let body = "x".repeat(1 << 20);
    while store.log.written() - store.log.min() < FREED_BYTES_MIN {
        put(store, "large", 0, &body);
    }
}

fn put_lite(store: &MessageStore, body: &str) {
    let properties = [&*format!("__LITE_TOPIC\u{1}x\u{2}KEYS\u{1}{body} all\u{2}")];
    store.put(&message("kept", 0, body.as_bytes(), &properties)).unwrap();
    store.dispatch_all().unwrap();
}

/// Resets the store; only the topic `kept` continues its offsets.
fn reset(store: &MessageStore) {
    store.clear(&|topic| topic != "kept").unwrap().delete();
    store.free_cleared_log();
}

fn log_files(store: &MessageStore) -> Vec<i64> {
    store.log.files().unmap_retired();
    crate::os::finish_deletions(&store.options().commit_log_dir);
    disk::list_offsets(&store.options().commit_log_dir).unwrap().iter().map(|file| file.offset).collect()
}

#[test]
fn every_reset_leaves_one_empty_file() {
    for flush_disk_type in [FlushDiskType::Async, FlushDiskType::Sync] {
        let (_dir, _mark, store) = temporary(flush_disk_type);
        for round in 1..=3 {
            fill(&store);
            put_lite(&store, &format!("round-{round}"));
            for topic in ["kept", LITE_TOPIC] {
                assert_eq!(queue_bodies(&store, topic, 0), [format!("round-{round}")]);
                assert_eq!(store.max_offset_in_queue(topic, 0).0, round);
            }
            assert_eq!(store.query_message("kept", "all", 10, 0, i64::MAX).records.len(), 1);
            reset(&store);
            let next = PhysicalOffset(3 * round * FILE_BYTES);
            assert_eq!(log_files(&store), [next.0]);
            let ends = [store.min_physical_offset(), store.max_physical_offset(), store.flushed_offset()];
            assert_eq!((ends, store.dispatch_behind_bytes()), ([next; 3], 0));
        }
    }
}

#[test]
fn a_reader_keeps_its_records_until_it_is_done() {
    let (_dir, _mark, store) = temporary(FlushDiskType::Async);
    put(&store, "T", 0, "in flight");
    fill(&store);
    let records = read(&store, "T", 0, 0, 1).records;
    let file = Arc::downgrade(&store.log.files().files()[0]);
    reset(&store);
    store.log.files().unmap_retired();
    assert_eq!(bodies(&records), ["in flight"]);
    drop(records);
    store.log.files().unmap_retired();
    assert_eq!(file.strong_count(), 0);
}

#[test]
fn the_freed_log_opens_after_a_stop_or_a_kill() {
    for (is_killed, later) in [(false, &[][..]), (false, &["new"]), (true, &[]), (true, &["new"])] {
        let (dir, _mark, mut store) = temporary(FlushDiskType::Async);
        put_lite(&store, "old");
        fill(&store);
        reset(&store);
        for body in later {
            put_lite(&store, body);
        }
        // This removes the expired lines of `topics.deleted`.
        store.empty_topic("another").unwrap();
        if is_killed {
            abort_file::mark_rebuilding(&Disk, &store.options().abort_file).unwrap();
            drop(store);
            store = open_with(dir.path(), FlushDiskType::Async);
        } else {
            store = reopen_stopped(store);
        }
        assert_eq!(store.min_physical_offset().0, 3 * FILE_BYTES);
        assert!(store.has_deletion("kept"), "a start trims the offsets of groups");
        put_lite(&store, "last");
        assert_eq!(store.young_begin("kept", 0), Some(store.min_offset_in_queue("kept", 0)));
        let wanted = [later, &["last"]].concat();
        for topic in ["kept", LITE_TOPIC] {
            assert_eq!(queue_bodies(&store, topic, 0), wanted, "{topic}, killed: {is_killed}");
            assert_eq!(store.min_offset_in_queue(topic, 0).0, 1, "{topic}, killed: {is_killed}");
        }
        assert_eq!(store.query_message("kept", "all", 10, 0, i64::MAX).records.len(), wanted.len());
        assert!(queue_bodies(&store, "large", 0).is_empty());
    }
}

#[test]
fn queues_that_continue_stay_in_memory() {
    let (_dir, _mark, store) = temporary(FlushDiskType::Async);
    for queue_id in 0..100 {
        put(&store, "kept", queue_id, "old");
    }
    fill(&store);
    reset(&store);
    assert_eq!(log_files(&store), [3 * FILE_BYTES]);
    assert!(store.queues.get("kept", 99).unwrap().unwrap().is_in_memory());
}

#[test]
fn the_log_continues_when_its_next_file_cannot_be_created() {
    let (_dir, _mark, store) = temporary(FlushDiskType::Async);
    fill(&store);
    let obstacle = store.log.files().path(3 * FILE_BYTES);
    std::fs::create_dir(&obstacle).unwrap();
    for _ in 0..2 {
        reset(&store);
        put(&store, "T", 0, "later");
        assert_eq!((queue_bodies(&store, "T", 0), log_files(&store).len()), (vec!["later".to_owned()], 3));
    }
    // An ordinary rollover fails too, after it has ended its file.
    let body = vec![b'x'; 3 << 20];
    store.put(&message("T", 0, &body, &[])).unwrap_err();
    reset(&store);
    std::fs::remove_dir(&obstacle).unwrap();
    reset(&store);
    put(&store, "T", 0, "last");
    assert_eq!(
        (queue_bodies(&store, "T", 0), log_files(&store)),
        (vec!["last".to_owned()], vec![3 * FILE_BYTES])
    );
}

#[test]
fn a_short_log_is_kept() {
    let (_dir, _mark, store) = temporary(FlushDiskType::Async);
    put(&store, "T", 0, "short");
    reset(&store);
    assert_eq!(log_files(&store), [0]);
}

#[test]
fn a_persistent_log_is_kept() {
    let dir = tempfile::tempdir().unwrap();
    let store = open_with(dir.path(), FlushDiskType::Async);
    fill(&store);
    reset(&store);
    assert_eq!(log_files(&store).len(), 3);
}

#[test]
fn a_log_with_a_later_message_is_kept() {
    let (_dir, _mark, store) = temporary(FlushDiskType::Async);
    put(&store, "T", 0, "old");
    fill(&store);
    store.clear(&|_| true).unwrap().delete();
    put(&store, "T", 0, "later");
    store.free_cleared_log();
    assert_eq!(queue_bodies(&store, "T", 0), ["later"]);
}

#[test]
fn a_send_that_waits_for_its_flush_is_not_confirmed() {
    let (_dir, _mark, store) = temporary(FlushDiskType::Sync);
    fill(&store);
    let receipt = put(&store, "T", 0, "unflushed");
    reset(&store);
    assert!(store.flushed_offset() < receipt.end());
}
