//! Room that is prepared for coming records.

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

/// Linux counts a whole folio as written when a thread changes a byte of it. Without large folios this passes anyway.
#[cfg(target_os = "linux")]
#[test]
fn small_flushes_write_little() {
    const MESSAGES: u64 = 100;
    fn written_bytes() -> u64 {
        let counters = std::fs::read_to_string("/proc/thread-self/io").unwrap();
        counters.lines().find_map(|line| line.strip_prefix("write_bytes: ")).unwrap().parse().unwrap()
    }
    let dir = tempfile::tempdir().unwrap();
    let mut store =
        open(StoreOptions { flush_disk_type: FlushDiskType::Sync, ..StoreOptions::at(dir.path()) });
    for _ in 0..2 {
        // Passes the pages that the kernel has read ahead at the start.
        for _ in 0..MESSAGES {
            put(&store, "Large", 0, &"x".repeat(300 << 10));
            store.dispatch_all().unwrap();
            store.log.make_room().unwrap();
        }
        let before = written_bytes();
        for _ in 0..MESSAGES {
            put(&store, "T", 0, "small");
            store.dispatch_all().unwrap();
        }
        // A page has up to 64 KiB, and the usual read-ahead at least 128 KiB.
        let each = (written_bytes() - before) / MESSAGES;
        assert!(each < 100 << 10, "{each} bytes for each message");
        store = reopen_killed(&dir, store);
    }
    assert_eq!(queue_bodies(&store, "T", 0), ["small"; 2 * MESSAGES as usize]);
}

/// A start after a kill looks for data behind the log's end. It must not load all the space that was allocated there.
#[test]
fn the_search_for_data_does_not_follow_its_own_read_ahead() {
    use crate::os::{self, FileExt as _};
    const FAR: u64 = 63 << 20;
    let file = tempfile::tempfile().unwrap();
    file.set_len(64 << 20).unwrap();
    os::allocate(&file, 0, 64 << 20).unwrap();
    // Only a read that ends inside a page leaves data behind it, so the search starts inside one, as the log ends.
    file.write_all_at(&[0], 100).unwrap();
    let before = os::next_data(&file, FAR);
    assert!(!disk::has_data_from(&file, 100).unwrap());
    assert_eq!(os::next_data(&file, FAR), before);
    file.write_all_at(&[1], FAR).unwrap();
    assert!(disk::has_data_from(&file, 100).unwrap());
}
