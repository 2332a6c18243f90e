//! Room that is prepared for announced records.

use super::*;

/// Announced bytes are prepared at once, as far as the file goes, and the records that follow are whole after a kill.
#[test]
fn announced_bytes_are_prepared() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(StoreOptions { commit_log_file_bytes: 1 << 20, ..options(dir.path()) });
    put(&store, "T", 0, "first");
    store.log.make_room().unwrap();
    for bytes in [500 << 10, u64::MAX] {
        assert!(!store.log.wants_room());
        store.prepare_room(bytes);
        assert!(store.log.wants_room());
        store.log.make_room().unwrap();
    }
    let body = "x".repeat(100 << 10);
    for _ in 0..10 {
        put(&store, "T", 0, &body);
        assert!(!store.log.wants_room());
    }
    put(&store, "T", 0, &body);
    assert!(store.log.wants_room(), "the announcement covers the next file too");
    store.log.make_room().unwrap();
    assert_eq!(queue_bodies(&reopen_killed(&dir, store), "T", 0)[1..], vec![body; 11]);
}
