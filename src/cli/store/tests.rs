//! Tests of finding a store and how long its files are.

use super::*;
use crate::inspect::UNWATCHED;
use crate::inspect::check::tests::{damages, open, options, put, write_at};

fn place(root: &Path, set: &[(&str, &str)]) -> StorePlace {
    let set = set.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
    StorePlace { dir: Some(root.to_owned()), name: None, set }
}

/// A store with a single log file and short queue files, whose lengths are not configured.
fn small() -> (tempfile::TempDir, StoreOptions) {
    let dir = tempfile::tempdir().unwrap();
    let options = options(dir.path());
    let store = open(&options).unwrap();
    for number in 0..10 {
        put(&store, "Orders", 0, number);
    }
    store.stop();
    (dir, options)
}

/// A healthy store is clean whatever the lengths of its files, and the options that are found have these lengths.
#[test]
fn lengths_are_those_of_the_files() {
    let (dir, made) = small();
    // Lengths of index files can be recognised only with the usual ratio of their keys.
    let index = [("maxHashSlotNum", "47"), ("maxIndexNum", "200")];
    let found = place(dir.path(), &index).stores().unwrap().remove(0);
    assert_eq!(
        (found.commit_log_file_bytes, found.consume_queue_file_bytes),
        (made.commit_log_file_bytes, made.consume_queue_file_bytes)
    );
    let report = check::check(&found, UNWATCHED).unwrap();
    assert!(report.clean, "{:#?}", damages(&report));
    assert!(report.findings.iter().any(|note| note.what.contains("needs mappedFileSizeCommitLog=16384")));
    open(&found).unwrap().stop();
}

/// A length that an administrator set in the broker is used, and a flag overrides it.
#[test]
fn lengths_that_somebody_says() {
    let (dir, _) = small();
    let config = dir.path().join("config");
    std::fs::create_dir_all(&config).unwrap();
    std::fs::write(config.join("broker.properties"), "mappedFileSizeCommitLog=8192\nlistenPort=1\n").unwrap();
    let length = |set| place(dir.path(), set).stores().unwrap()[0].commit_log_file_bytes;
    assert_eq!(length(&[]), 8_192);
    assert_eq!(length(&[(LOG_LENGTH, "32768")]), 32_768);
}

/// A single file that ends within a message may have been longer: the repair does not guess, and changes nothing.
#[test]
fn a_repair_in_doubt_is_refused() {
    let (dir, made) = small();
    let log = made.commit_log_dir.join("00000000000000000000");
    std::fs::File::options().write(true).open(&log).unwrap().set_len(1_000).unwrap();
    let found = place(dir.path(), &[]).stores().unwrap().remove(0);
    let report = check::check(&found, UNWATCHED).unwrap();
    assert!(!report.clean);
    let before = crate::inspect::tests::contents(dir.path());
    let refused = repair::repair(&found, &report, false, 0, UNWATCHED).unwrap_err().to_string();
    assert!(refused.contains("--set mappedFileSizeCommitLog="), "{refused}");
    assert_eq!(crate::inspect::tests::contents(dir.path()), before);
    // With the length given, the repair keeps what can be read, in a file of that length.
    let report = check::check(&made, UNWATCHED).unwrap();
    let done = repair::repair(&made, &report, true, 1_700_000_000_000, UNWATCHED).unwrap();
    assert_eq!(std::fs::metadata(&log).unwrap().len(), made.commit_log_file_bytes);
    assert_eq!(std::fs::metadata(done.backup.join(log.file_name().unwrap())).unwrap().len(), 1_000);
    let store = open(&made).unwrap();
    assert!((1..10).contains(&store.max_offset_in_queue("Orders", 0).0));
    store.stop();
    std::fs::remove_dir_all(done.backup).unwrap();
}

/// Other damage is repaired without a given length.
#[test]
fn a_repair_keeps_lengths() {
    let (dir, made) = small();
    let log = made.commit_log_dir.join("00000000000000000000");
    write_at(&log, 4, b"????");
    let found = place(dir.path(), &[]).stores().unwrap().remove(0);
    let report = check::check(&found, UNWATCHED).unwrap();
    let done = repair::repair(&found, &report, false, 1_700_000_000_000, UNWATCHED).unwrap();
    assert_eq!(std::fs::metadata(&log).unwrap().len(), made.commit_log_file_bytes);
    open(&made).unwrap().stop();
    std::fs::remove_dir_all(done.backup).unwrap();
}

/// Raft would not fill the hole that a repair leaves in one member's log.
#[test]
fn a_group_gets_its_queues_repaired_but_not_its_logs() {
    let dir = tempfile::tempdir().unwrap();
    let [whole, bad_queue, bad_log] = ["broker", "broker-n1", "broker-n2"].map(|name| {
        let root = dir.path().join(name);
        std::fs::rename(small().0.keep(), &root).unwrap();
        std::fs::create_dir(root.join(crate::raft::DIRECTORY)).unwrap();
        root
    });
    write_at(&bad_queue.join("consumequeue/Orders/0/00000000000000000000"), 0, b"?");
    write_at(&bad_log.join("commitlog/00000000000000000000"), 88, b"?");
    let repair = |root: &Path| {
        let place = place(root, &[("maxHashSlotNum", "47"), ("maxIndexNum", "200")]);
        assert_eq!(run_check(&CheckArgs { place, repair: true, json: true }).unwrap(), ExitCode::FAILURE);
        [&whole, &bad_queue, &bad_log].map(|root| !root.join("consumequeue").exists())
    };
    assert_eq!(repair(dir.path()), [false, true, false]);
    assert_eq!(repair(&bad_log), [false, true, true]);
}
