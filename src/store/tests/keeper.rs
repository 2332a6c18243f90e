//! Dispatch wakes an idle keeper thread as soon as a queue waits for the disk.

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
