//! Tests of `store check`: stores that the real store made, whole and damaged in every way.

use std::fs::{self, File};
use std::path::Path;
use std::sync::Arc;

use proptest::prelude::*;

use super::*;
use crate::clock::Clock;
use crate::faults::Faults;
use crate::inspect::UNWATCHED;
use crate::os::FileExt as _;
use crate::store::{
    Boundary, MessageStore, NewMessage, PutError, QueueOffset, ReadLimits, Receipt, RecordFilter,
};

const LOG_FILE: u64 = 16 << 10;
const QUEUE_FILE: u64 = 400;

pub(crate) fn options(root: &Path) -> StoreOptions {
    StoreOptions {
        commit_log_file_bytes: LOG_FILE,
        consume_queue_file_bytes: QUEUE_FILE,
        max_hash_slot_num: 47,
        max_index_num: 200,
        ..StoreOptions::at(root)
    }
}

pub(crate) fn open(options: &StoreOptions) -> Result<Arc<MessageStore>, Error> {
    MessageStore::open(options.clone(), Clock::starting_at(1_700_000_000_000), Faults::default())
}

pub(crate) fn put(store: &MessageStore, topic: &str, queue_id: i32, number: usize) {
    try_put(store, topic, queue_id, number).unwrap();
}

fn try_put(store: &MessageStore, topic: &str, queue_id: i32, number: usize) -> Result<Receipt, PutError> {
    let properties =
        format!("TAGS\u{1}tag{}\u{2}KEYS\u{1}key{number}\u{2}UNIQ_KEY\u{1}id{number}\u{2}", number % 3);
    let body = format!("body {number} {}", "x".repeat(number % 200));
    store.put(&NewMessage {
        born_timestamp: 1,
        born_host: "127.0.0.1:5000".parse().unwrap(),
        properties: &[&properties],
        ..NewMessage::plain(topic, queue_id, "127.0.0.1:10911".parse().unwrap(), body.as_bytes())
    })
}

/// A store of 300 messages in four queues, stopped in order: several files of each kind.
pub(crate) fn made() -> (tempfile::TempDir, StoreOptions) {
    let dir = tempfile::tempdir().unwrap();
    let options = options(dir.path());
    let store = open(&options).unwrap();
    for number in 0..300 {
        put(&store, if number % 2 == 0 { "Orders" } else { "Bills" }, number as i32 / 2 % 2, number);
    }
    store.stop();
    drop(store);
    (dir, options)
}

pub(crate) fn damages(report: &Report) -> Vec<String> {
    let damages = report.findings.iter().filter(|finding| finding.severity == Severity::Damage);
    damages
        .map(|finding| {
            let file = finding.file.strip_prefix(&report.root).unwrap().display().to_string();
            let file = file.replace(std::path::MAIN_SEPARATOR, "/");
            let text = [Some(&finding.what), finding.expected.as_ref(), finding.found.as_ref()];
            format!(
                "{file}@{:?}: {}",
                finding.position,
                text.map(|part| part.map_or("", |part| part)).join(" | ")
            )
        })
        .collect()
}

/// Asserts that some finding names this file and contains these words.
#[track_caller]
fn assert_finds(report: &Report, file: &str, words: &str) {
    let all = damages(report);
    assert!(
        all.iter().any(|text| text.starts_with(file) && text.contains(words)),
        "{file} {words}: {all:#?}"
    );
    assert!(!report.clean);
}

fn file(options: &StoreOptions, name: &str) -> PathBuf {
    options.root.join(name)
}

#[test]
fn damaged_lmq_entries_are_found_and_repaired() {
    let (_dir, options) = made();
    let store = open(&options).unwrap();
    let plain = NewMessage::plain("Orders", 0, "127.0.0.1:10911".parse().unwrap(), b"lite");
    for _ in 0..5 {
        store.put(&NewMessage { properties: &["__LITE_TOPIC\u{1}x\u{2}"], ..plain }).unwrap();
    }
    store.stop();
    drop(store);
    let report = check(&options, UNWATCHED).unwrap();
    assert_eq!((damages(&report), report.figures.queues), (vec![], 5));
    write_at(&file(&options, "lmq/entries/00000000000000000000"), 40, &[0xff; 40]);
    let report = check(&options, UNWATCHED).unwrap();
    assert_finds(&report, "lmq/entries", "1 of 1 LMQs");
    let repaired = crate::inspect::repair::repair(&options, &report, true, 1, UNWATCHED).unwrap();
    fs::remove_dir_all(repaired.backup).unwrap();
    let store = open(&options).unwrap();
    let read = store.read("%LMQ%$Orders$x", 0, QueueOffset(0), &ReadLimits::messages(9), &|_| true, None);
    assert_eq!(read.message_count, 5);
}

pub(crate) fn write_at(path: &Path, at: u64, bytes: &[u8]) {
    File::options().write(true).open(path).unwrap().write_all_at(bytes, at).unwrap();
}

pub(crate) const SECOND_LOG: &str = "commitlog/00000000000000016384";
const ORDERS: &str = "consumequeue/Orders/0/00000000000000000000";

/// Where the third message of the second log file begins, in bytes of the file, and how long it is.
pub(crate) fn third(options: &StoreOptions) -> (u64, u64) {
    let bytes = fs::read(file(options, SECOND_LOG)).unwrap();
    let mut records = MessageRecord::decode_all(&bytes);
    let (one, two) = (records.next().unwrap().unwrap(), records.next().unwrap().unwrap());
    let size = records.next().unwrap().unwrap().total_size;
    ((one.total_size + two.total_size) as u64, size as u64)
}

/// A store that was stopped in order has nothing wrong with it, and the figures are right.
#[test]
fn a_whole_store_is_clean() {
    let (_dir, options) = made();
    let before = crate::inspect::tests::contents(&options.root);
    let report = check(&options, UNWATCHED).unwrap();
    assert!(report.clean && damages(&report).is_empty(), "{:#?}", report.findings);
    let figures = &report.figures;
    assert_eq!((figures.messages, figures.topics, figures.queues), (300, 2, 4));
    assert_eq!((figures.queue_entries, figures.index_entries), (300, 600));
    assert!(figures.log_files > 2 && figures.index_files > 2);
    assert_eq!(crate::inspect::tests::contents(&options.root), before, "a check changes nothing");
}

/// A store whose process was killed has notes but no damage, before and after the next start.
#[test]
fn a_killed_store_is_clean() {
    let (_dir, options) = made();
    let store = open(&options).unwrap();
    put(&store, "Orders", 0, 1_000);
    let end = store.max_physical_offset().0;
    drop(store);
    fs::write(&options.abort_file, "1 boot").unwrap();
    // The last message has no entry yet, and another one was being written.
    let queue = file(&options, "consumequeue/Orders/0/00000000000000001200");
    write_at(&queue, 15 * 20, &[0; 20]);
    let log = file(&options, &format!("commitlog/{:020}", end as u64 / LOG_FILE * LOG_FILE));
    write_at(&log, end as u64 % LOG_FILE, &[0, 0, 1, 0, 0xDA, 0xA3, 0x20, 0xA7, 1, 2, 3]);
    let report = check(&options, UNWATCHED).unwrap();
    assert!(report.clean, "{:#?}", damages(&report));
    assert!(report.findings.iter().any(|finding| finding.what.contains("incomplete message")), "{report:#?}");
    let store = open(&options).unwrap();
    store.stop();
    drop(store);
    let report = check(&options, UNWATCHED).unwrap();
    assert!(report.clean && report.figures.messages == 301, "{report:#?}");
}

/// After a kill, a missing queue is damage exactly if the next start does not create it.
#[test]
fn a_queue_is_missing_after_a_kill() {
    for was_dispatched in [false, true] {
        let (_dir, options) = made();
        let earlier_checkpoint = fs::read(&options.checkpoint_file).unwrap();
        let store = open(&options).unwrap();
        put(&store, "Orders", 2, 1_000);
        put(&store, "Orders", 0, 1_001);
        store.stop();
        drop(store);
        if !was_dispatched {
            fs::write(&options.checkpoint_file, earlier_checkpoint).unwrap();
        }
        fs::write(&options.abort_file, format!("1 {}", crate::os::boot_id())).unwrap();
        fs::remove_dir_all(file(&options, "consumequeue/Orders/2")).unwrap();
        let report = check(&options, UNWATCHED).unwrap();
        assert_eq!(report.clean, !was_dispatched, "{report:#?}");
        open(&options).unwrap().stop();
        // Without a boot ID, the start cannot tell a kill from a power failure and rebuilds more.
        let is_rebuilt = !was_dispatched || crate::os::boot_id().is_empty();
        assert_eq!(file(&options, "consumequeue/Orders/2").exists(), is_rebuilt);
    }
}

/// Damage in the middle of the log is named with file and byte, and only the damaged message counts as lost.
#[test]
fn damaged_log() {
    let (_dir, options) = made();
    let path = file(&options, SECOND_LOG);
    let (at, size) = third(&options);
    let spoil = |offset: u64, bytes: &[u8]| {
        let good = fs::read(&path).unwrap();
        write_at(&path, at + offset, bytes);
        let report = check(&options, UNWATCHED).unwrap();
        fs::write(&path, good).unwrap();
        report
    };
    let physical = 16_384 + at as i64;
    let this = (physical, physical + size as i64);
    let cases: [(u64, &[u8], &str); 7] = [
        (size - 120, b"??", "checksum"),
        (4, &[0xDA, 0xA3, 0x20, 0xAF], "newer RocketMQ"),
        (4, b"????", "a message | the bytes"),
        (0, &[0x7F, 0xFF, 0xFF, 0xFF], "declared size of 2147483647 bytes"),
        (28, &[0, 0, 0, 0, 0, 0, 0, 9], "a message with physical offset 9"),
        (84, &[0x7F, 0, 0, 0], "has an inconsistent body length"),
        (0, &vec![0; size as usize], "zeros, followed by more data"),
    ];
    for (offset, bytes, words) in cases {
        let report = spoil(offset, bytes);
        assert_finds(&report, &format!("{SECOND_LOG}@Some({at})"), words);
        assert_eq!(report.bad_ranges.len(), 1, "{words}");
        assert_eq!((report.bad_ranges[0].from, report.bad_ranges[0].to), this, "{words}");
        assert_eq!(report.figures.messages, 299, "{words}");
    }
}

/// Files of the log that are cut short, missing, foreign or do not belong there are named as such.
#[test]
fn wrong_files() {
    let spoiled = |spoil: &dyn Fn(&StoreOptions)| {
        let (dir, options) = made();
        spoil(&options);
        let report = check(&options, UNWATCHED).unwrap();
        // A start never panics: it refuses with one line, or serves what is there.
        if let Ok(store) = open(&options) {
            store.stop();
        }
        drop(dir);
        report
    };
    let report = spoiled(&|options| {
        File::options().write(true).open(file(options, SECOND_LOG)).unwrap().set_len(5_000).unwrap();
    });
    assert_finds(&report, SECOND_LOG, "truncated | 16384 bytes (mappedFileSizeCommitLog) | 5000 bytes");
    let report = spoiled(&|options| fs::remove_file(file(options, SECOND_LOG)).unwrap());
    assert_finds(&report, "commitlog/00000000000000032768", "missing | 00000000000000016384");
    let report =
        spoiled(&|options| fs::write(file(options, SECOND_LOG), vec![0; LOG_FILE as usize]).unwrap());
    assert_finds(&report, SECOND_LOG, "zeros, followed by more data");
    let report = spoiled(&|options| {
        let mut jar = b"PK\x03\x04".to_vec();
        jar.resize(LOG_FILE as usize, 7);
        fs::write(file(options, SECOND_LOG), jar).unwrap();
    });
    assert_finds(&report, SECOND_LOG, "not a commit log file; 16384 bytes");
    assert_finds(&report, SECOND_LOG, "a zip or jar file");
    let report = spoiled(&|options| fs::write(file(options, "commitlog/notes.txt"), "x").unwrap());
    assert_finds(&report, "commitlog/notes.txt", "unexpected file");
    let report = spoiled(&|options| fs::remove_dir_all(file(options, "commitlog")).unwrap());
    assert_finds(&report, "commitlog", "without a commit log");
}

/// Entries that are gone, wrong or foreign are named with their queue and place.
#[test]
fn damaged_queues() {
    let spoiled = |spoil: &dyn Fn(&StoreOptions)| {
        let (_dir, options) = made();
        spoil(&options);
        check(&options, UNWATCHED).unwrap()
    };
    let report = spoiled(&|options| write_at(&file(options, ORDERS), 5 * 20, &[0; 20]));
    assert_finds(&report, &format!("{ORDERS}@Some(100)"), "1 entries starting at entry 5 are all zeros");
    assert_finds(
        &report,
        "consumequeue/Orders/0",
        "1 messages of topic \"Orders\" queue 0 have no consume queue entry; the first is offset 5",
    );
    let report = spoiled(&|options| write_at(&file(options, ORDERS), 5 * 20 + 15, &[1]));
    assert_finds(&report, &format!("{ORDERS}@Some(100)"), "entry 5 does not match its message");
    let report = spoiled(&|options| write_at(&file(options, ORDERS), 5 * 20 + 7, &[1]));
    assert_finds(&report, ORDERS, "with offset 5 | no such message");
    let report = spoiled(&|options| fs::remove_dir_all(file(options, "consumequeue/Orders")).unwrap());
    assert_finds(&report, "consumequeue/Orders/1", "the consume queue is missing, so 75 messages");
    let report = spoiled(&|options| {
        File::options().write(true).open(file(options, ORDERS)).unwrap().set_len(390).unwrap();
    });
    assert_finds(&report, ORDERS, "truncated | 400 bytes (mappedFileSizeConsumeQueue) | 390 bytes");
    // The end of the queue is gone, so the next message would get the offset of an existing one.
    let report = spoiled(&|options| {
        fs::remove_file(file(options, "consumequeue/Orders/0/00000000000000001200")).unwrap();
    });
    assert_finds(
        &report,
        "consumequeue/Orders/0",
        "15 messages of topic \"Orders\" queue 0 have no consume queue entry",
    );
}

/// Index, checkpoint and configuration are looked at, too.
#[test]
fn damaged_rest() {
    let spoiled = |spoil: &dyn Fn(&StoreOptions)| {
        let (_dir, options) = made();
        spoil(&options);
        check(&options, UNWATCHED).unwrap()
    };
    let index = |options: &StoreOptions| {
        let mut files: Vec<_> =
            fs::read_dir(&options.index_dir).unwrap().map(|entry| entry.unwrap().path()).collect();
        files.sort();
        files[0].clone()
    };
    let report = spoiled(&|options| write_at(&index(options), 40 + 4 * 47 + 20 * 3, &[1, 2, 3, 4]));
    assert_finds(&report, "index/", "a message with a key of hash 16909060 | a message with other keys");
    let report = spoiled(&|options| write_at(&index(options), 36, &[0, 1, 0, 0]));
    assert_finds(&report, "index/", "header is damaged");
    let report = spoiled(&|options| {
        File::options().write(true).open(index(options)).unwrap().set_len(77).unwrap();
    });
    assert_finds(&report, "index/", "an invalid size");
    let report = spoiled(&|options| write_at(&options.checkpoint_file, 32, &[0, 0, 1]));
    assert_finds(&report, "checkpoint@Some(32)", "refers to messages that are not in the commit log");
    let report = spoiled(&|options| fs::write(&options.checkpoint_file, "short").unwrap());
    assert_finds(&report, "checkpoint", "truncated");
    let config = |options: &StoreOptions, name: &str, text: &str| {
        fs::create_dir_all(options.root.join("config")).unwrap();
        fs::write(options.root.join("config").join(name), text).unwrap();
    };
    let report = spoiled(&|options| config(options, "topics.json", "{\"topicConfigTable\":{"));
    assert_finds(&report, "config/topics.json", "has no readable .bak");
    let report = spoiled(&|options| config(options, "consumerOffset.json", "\0\0\0\0"));
    assert_finds(&report, "config/consumerOffset.json", "only zeros");
    let report = spoiled(&|options| {
        config(options, "consumerOffset.json", "{\"offsetTable\":{\"Orders@g\":{0:75,1:76}}}");
    });
    assert_finds(
        &report,
        "config/consumerOffset.json",
        "group \"g\" on topic \"Orders\" is outside its queue | an offset within queue 1 | 76",
    );
    assert_eq!(damages(&report).len(), 1);
    let report = spoiled(&|options| config(options, "timercheck", "short"));
    assert_finds(&report, "config/timercheck", "truncated");
}

/// Messages of a topic that was deleted, or deleted and created again, are no damage, also without `topics.deleted`,
/// which other brokers do not write.
#[test]
fn deleted_topics_are_no_damage() {
    let (_dir, options) = made();
    let store = open(&options).unwrap();
    store.delete_topic("Orders").unwrap();
    store.delete_topic("Bills").unwrap();
    put(&store, "Bills", 0, 7);
    store.stop();
    drop(store);
    fs::create_dir_all(options.root.join("config")).unwrap();
    fs::write(
        options.root.join("config/topics.json"),
        r#"{"topicConfigTable":{"Bills":{"topicName":"Bills"}}}"#,
    )
    .unwrap();
    let noted = |wanted: &str| {
        let report = check(&options, UNWATCHED).unwrap();
        // The other queue of Bills was not created again, and is no damage either.
        assert_eq!(damages(&report), Vec::<String>::new());
        let notes: Vec<_> = report.findings.iter().map(|finding| finding.what.as_str()).collect();
        assert!(notes.iter().any(|what| what.contains(wanted)), "{notes:?}");
    };
    noted("messages of topic \"Orders\" from before the topic was deleted");
    noted("messages of topic \"Bills\" from before the topic was deleted");
    fs::remove_file(options.root.join("topics.deleted")).unwrap();
    noted("but the topic was deleted");
    noted("from before the topic was deleted and recreated");
}

#[test]
fn removed_messages_that_apache_would_serve_get_a_note() {
    let (_dir, options) = made();
    let has_note = || {
        let report = check(&options, UNWATCHED).unwrap();
        assert_eq!(damages(&report), Vec::<String>::new());
        report.findings.iter().any(|finding| finding.what.starts_with("Apache RocketMQ ignores this file"))
    };
    assert!(!has_note());
    let store = open(&options).unwrap();
    store.empty_topic("Orders").unwrap();
    store.stop();
    drop(store);
    assert!(has_note());
}

/// After a crash, entries may point past the log, but not those whose messages are in it.
#[test]
fn an_entry_past_the_log_is_damage_while_its_message_is_there() {
    let queue = "consumequeue/Orders/0/00000000000000001200";
    for (entry, is_killed) in [(74, false), (74, true), (70, false), (70, true)] {
        let (_dir, options) = made();
        write_at(&file(&options, queue), entry * 20 - 1_200, &[0x10]);
        if is_killed {
            fs::write(&options.abort_file, "4711").unwrap();
        }
        let report = check(&options, UNWATCHED).unwrap();
        assert_finds(&report, queue, &format!("entry {entry} points to"));
        assert_eq!(damages(&report).len(), 1, "{:#?}", damages(&report));
        assert!(report.findings.iter().all(|finding| !finding.what.contains("deleted")));
    }
}

#[test]
fn uncommitted_messages_of_a_raft_member_are_no_damage() {
    for has_hint in [true, false] {
        let (_dir, options) = made();
        fs::create_dir(file(&options, crate::raft::DIRECTORY)).unwrap();
        let store = crate::store::tests::open_as_leader(options.clone(), Clock::new());
        put(&store, "Orders", 0, 300);
        put(&store, "Orders", 7, 301);
        store.stop();
        drop(store);
        if !has_hint {
            write_at(&options.checkpoint_file, 32, &[0; 8]);
        }
        let report = check(&options, UNWATCHED).unwrap();
        assert_eq!(damages(&report), Vec::<String>::new());
        assert!(report.findings.iter().any(|finding| finding.what.starts_with("2 messages at the end")));
        write_at(&file(&options, "consumequeue/Orders/0/00000000000000001200"), 280, &[0; 20]);
        assert_finds(
            &check(&options, UNWATCHED).unwrap(),
            "consumequeue/Orders/0",
            "have no consume queue entry",
        );
    }
}

/// Checks a damaged store and, if it opens, reads, searches and writes it. Any of that may fail, but not panic.
fn use_damaged(options: &StoreOptions) {
    check(options, UNWATCHED).unwrap();
    if let Ok(store) = open(options) {
        for (topic, ids) in store.topics_with_queues() {
            for id in ids {
                let min = store.min_offset_in_queue(&topic, id).0;
                let end = store.max_offset_in_queue(&topic, id).0.min(min + 2_000);
                for filter in [None, Some::<RecordFilter<'_>>(&|_| false)] {
                    let mut at = min;
                    while at < end {
                        let limits = ReadLimits::messages(32);
                        let read = store.read(&topic, id, QueueOffset(at), &limits, &|_| true, filter);
                        at = read.next_begin_offset.0.max(at + 1);
                    }
                }
                store.offset_by_time(&topic, id, 1, Boundary::Lower);
                store.young_begin(&topic, id);
            }
        }
        store.query_message("Orders", "key4", 10, 0, i64::MAX);
        let _ = try_put(&store, "Orders", 0, 5);
        store.stop();
    }
    check(options, UNWATCHED).unwrap();
}

/// Random bytes hardly ever make a number with which a sum overflows.
#[test]
fn extreme_numbers_never_panic() {
    const STORE_TIMESTAMP_AT: u64 = 56;
    let plain = NewMessage::plain("Orders", 0, "127.0.0.1:10911".parse().unwrap(), b"body");
    let message = NewMessage { properties: &["__LITE_TOPIC\u{1}x\u{2}KEYS\u{1}key4\u{2}"], ..plain };
    let three_messages = || {
        let dir = tempfile::tempdir().unwrap();
        let store = open(&options(dir.path())).unwrap();
        let records = [(); 3].map(|()| store.put(&message).unwrap().physical_offset.0 as u64);
        store.stop();
        (dir, records)
    };
    let places: [(&str, Vec<u64>); 3] = [
        ("checkpoint", (0..128).step_by(8).collect()),
        ("consumequeue/Orders/0/00000000000000000000", vec![0, 8, 20, 28, 40, 48]),
        ("commitlog/00000000000000000000", three_messages().1.map(|at| at + STORE_TIMESTAMP_AT).into()),
    ];
    for (name, at) in places.iter().flat_map(|(name, all)| all.iter().map(move |at| (name, *at))) {
        // As a time, the last one is before the year 0.
        for number in [i64::MAX, i64::MIN, -1, -1 << 48] {
            for abort_file in [None, Some("4711")] {
                println!("{number} at {at} of {name}, abort file {abort_file:?}");
                let (dir, _) = three_messages();
                let options = options(dir.path());
                write_at(&file(&options, name), at, &number.to_be_bytes());
                if let Some(text) = abort_file {
                    fs::write(&options.abort_file, text).unwrap();
                }
                use_damaged(&options);
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 32, failure_persistence: None, ..ProptestConfig::default() })]

    /// Whatever bytes are flipped, cut off or added anywhere, neither a check nor a start panics, and a store that
    /// starts can be read from one end to the other.
    #[test]
    fn damage_never_panics(
        spoils in prop::collection::vec((any::<prop::sample::Index>(), any::<prop::sample::Index>(), any::<u8>(), 0..8_u8), 1..6),
        cut in any::<bool>(),
    ) {
        let (_dir, options) = made();
        let files: Vec<_> = crate::inspect::tests::contents(&options.root).into_iter().collect();
        for (which, place, byte, kind) in spoils {
            let (name, bytes) = which.get(&files);
            let path = options.root.join(name);
            if bytes.is_empty() || name.ends_with("lock") {
                continue;
            }
            // Most of the content is near the beginning of a file.
            let at = place.index(bytes.len().min(1 << (7 + kind)));
            match kind {
                0 => File::options().write(true).open(&path).unwrap().set_len(at as u64).unwrap(),
                1 => write_at(&path, at as u64, &[byte; 64]),
                _ => write_at(&path, at as u64, &[byte]),
            }
        }
        if cut {
            fs::write(&options.abort_file, "1 another").unwrap();
        }
        use_damaged(&options);
    }
}
