//! An idle keeper thread wakes as soon as a queue waits for the disk, and concurrent flushes miss no queue.

use super::moody::{Call, EMFILE, moody};
use super::*;

fn is_keeper_idle(store: &MessageStore) -> bool {
    store.threads.keeper_idle.load(Ordering::SeqCst)
}

/// Puts a message that reaches its queue only with `confirm`.
fn assert_woken_by(store: &MessageStore, confirm: impl FnOnce()) {
    put(store, "T", 0, "body");
    assert!(store.mark_keeper_idle() && is_keeper_idle(store));
    confirm();
    assert!(!is_keeper_idle(store));
}

#[test]
fn a_put_wakes_it_until_the_queue_is_flushed() {
    let (_dir, store) = fresh();
    for _ in 0..2 {
        assert!(store.mark_keeper_idle());
        store.dispatch();
        assert!(is_keeper_idle(&store));
        put(&store, "T", 0, "body");
        assert!(!is_keeper_idle(&store));
        assert!(!store.mark_keeper_idle());
        store.keep(0).unwrap();
    }
}

#[test]
fn a_sync_flush_by_any_thread_wakes_it() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(StoreOptions { flush_disk_type: FlushDiskType::Sync, ..options(dir.path()) });
    assert_woken_by(&store, || store.dispatch_all().unwrap());
}

#[test]
fn a_raft_commit_wakes_it() {
    let dir = tempfile::tempdir().unwrap();
    let store = open_as_leader(options(dir.path()), Clock::new());
    assert_woken_by(&store, || store.commit_until(store.max_physical_offset().0));
}

#[test]
fn a_failed_flush_by_another_thread_wakes_it() {
    let (_dir, disk, store, ..) = moody(|_| {});
    put(&store, "T", 0, "body");
    disk.order(Call::OpenDir, "consumequeue", EMFILE);
    assert!(disk.during_queue_flush(|| assert!(store.keep(0).is_err()), || store.mark_keeper_idle()));
    assert!(!is_keeper_idle(&store));
}

#[test]
fn a_flush_of_queues_excludes_others() {
    let (_dir, disk, store, ..) = moody(|_| {});
    put(&store, "T", 0, "body");
    assert!(disk.during_queue_flush(|| store.keep(0).unwrap(), || store.keeping.try_lock().is_err()));
}

/// Returns a store whose only queue has an entry that is not flushed, and a check of whether it is by now.
fn with_waiting_entry() -> (TempDir, Arc<MessageStore>, impl Fn() -> bool) {
    let (dir, disk, store, ..) = moody(|_| {});
    store.keep(0).unwrap();
    put(&store, "T", 0, "body");
    let is_flushed =
        move || disk.flushed.lock().unwrap().iter().any(|it| it.ends_with("T/0/00000000000000000000"));
    (dir, store, is_flushed)
}

#[test]
fn a_stop_flushes_queues_that_the_keeper_has_taken() {
    let (_dir, store, is_flushed) = with_waiting_entry();
    assert_eq!(store.take_waiting_queues().queues.len(), 1);
    flush::stop_within(&store, u64::MAX);
    assert!(is_flushed());
}

#[test]
fn a_late_round_flushes_queues_that_a_stop_has_left() {
    let (_dir, store, is_flushed) = with_waiting_entry();
    flush::stop_within(&store, 0);
    assert!(!is_flushed());
    store.keep(0).unwrap();
    assert!(is_flushed());
}

#[test]
fn a_late_round_leaves_the_checkpoint_of_a_stop() {
    let (_dir, disk, store, _faults, clock) = moody(|_| {});
    store.keep(0).unwrap();
    put(&store, "T", 0, "body");
    let put_and_stop = || {
        clock.travel(std::time::Duration::from_secs(1));
        put(&store, "T", 0, "later");
        flush::stop_within(&store, u64::MAX);
    };
    disk.during_queue_flush(|| store.keep(0).unwrap(), put_and_stop);
    assert_eq!(store.checkpoint.safe(), Some(store.max_physical_offset().0));
    assert!(queue_inventory::is_current(&store.options(), &store.checkpoint));
}

#[test]
fn a_new_log_excludes_flushes_of_the_old_queues() {
    let (_dir, disk, store, ..) = moody(|_| {});
    put(&store, "T", 0, "body");
    assert!(
        disk.during_queue_flush(|| drop(store.begin_again().unwrap()), || store.keeping.try_lock().is_err())
    );
}
