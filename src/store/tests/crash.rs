//! Kills, power cuts and damage: what was whole before the cut is there once, and nothing torn is.

use std::path::PathBuf;

use proptest::prelude::*;

use super::*;
use crate::os::FileExt as _;

/// Opens a store again with the mark of another broker, after which a start trusts as little as after a power cut.
fn reopen_cut(store: Arc<MessageStore>) -> Arc<MessageStore> {
    let options = (*store.options()).clone();
    drop(store);
    std::fs::write(&options.abort_file, "4711").unwrap();
    open(options)
}

fn log_file(store: &MessageStore, at: i64) -> (PathBuf, u64) {
    let bytes = store.options().commit_log_file_bytes;
    let within = at as u64 % bytes;
    (store.options().commit_log_dir.join(format!("{:020}", at as u64 - within)), within)
}

/// Overwrites bytes of the log behind the store's back.
fn damage(store: &MessageStore, at: i64, bytes: &[u8]) {
    let (path, within) = log_file(store, at);
    let file = File::options().write(true).open(path).unwrap();
    file.write_all_at(bytes, within).unwrap();
}

/// After kill -9 everything is there, though nothing was flushed, stopped or written to the checkpoint.
#[test]
fn a_killed_store_keeps_everything() {
    let (dir, store) = fresh();
    for number in 0..100 {
        put(&store, "T", number % 3, &format!("{number}"));
        if number == 60 {
            // What the keeper thread does every second: the next start then only looks at what came later.
            store.keep(2).unwrap();
        }
    }
    let store = reopen_killed(&dir, store);
    for queue in 0..3 {
        let expected: Vec<_> = (0..100).filter(|n| n % 3 == queue).map(|n| n.to_string()).collect();
        assert_eq!(queue_bodies(&store, "T", queue), expected);
    }
    assert_eq!(put(&store, "T", 0, "after").queue_offset, QueueOffset(34));
}

/// A record that was half written when the process died is not there, and its place is used again.
#[test]
fn a_torn_record_is_cut_off() {
    let (dir, store) = fresh();
    put(&store, "T", 0, "whole");
    let torn = put(&store, "T", 0, "torn, and rather long, so that something is left behind it");
    let (queues, at) = (store.options().consume_queue_dir.clone(), torn.physical_offset);
    damage(&store, at.0 + 88, b"xxxx");
    // Its entry was not written either.
    let queue = File::options().write(true).open(queues.join("T/0/00000000000000000000")).unwrap();
    queue.write_all_at(&[0; 20], 20).unwrap();
    let store = reopen_killed(&dir, store);
    assert_eq!(queue_bodies(&store, "T", 0), ["whole"]);
    let again = put(&store, "T", 0, "again");
    assert_eq!((again.physical_offset, again.queue_offset), (at, QueueOffset(1)));
    let store = reopen_cut(store);
    assert_eq!(queue_bodies(&store, "T", 0), ["whole", "again"]);
}

/// Opens a store again as after a power cut before which everything was flushed.
fn reopen_cut_flushed(store: Arc<MessageStore>) -> Arc<MessageStore> {
    let options = (*store.options()).clone();
    store.flush_commit_log(0).unwrap();
    drop(store);
    std::fs::write(&options.abort_file, "1 another-start-of-the-system").unwrap();
    open(options)
}

/// Opens a store again as after another broker, which used it last, was killed.
fn reopen_other(store: Arc<MessageStore>) -> Arc<MessageStore> {
    let options = (*store.options()).clone();
    drop(store);
    std::fs::write(&options.abort_file, "4711").unwrap();
    open(options)
}

/// Whatever bytes a client puts into properties, no start takes its message for a torn one, and no message is lost that
/// is put behind it or after the start.
#[test]
fn zeros_in_properties_are_content() {
    type Restart = fn(Arc<MessageStore>) -> Arc<MessageStore>;
    let killed: Restart = |store| {
        abort_file::mark_in_use(&Disk, &store.options().abort_file).unwrap();
        let options = (*store.options()).clone();
        drop(store);
        open(options)
    };
    let restarts: [(&str, Restart); 4] = [
        ("killed", killed),
        ("power cut", reopen_cut_flushed),
        ("another broker killed", reopen_other),
        ("stopped", reopen_stopped),
    ];
    for (first, restart) in restarts {
        for (second, again) in restarts {
            let (_dir, store) = fresh();
            let zeros = format!("k\u{1}{}", "\0".repeat(600));
            put(&store, "T", 0, "0");
            store.keep(0).unwrap();
            put(&store, "T", 0, "1");
            store.put(&message("Other", 0, b"x", &[&zeros])).unwrap();
            for number in 2..20 {
                put(&store, "T", 0, &number.to_string());
            }
            let store = restart(store);
            store.put(&message("Other", 0, b"y", &[&zeros])).unwrap();
            put(&store, "T", 0, "20");
            let store = again(store);
            let expected: Vec<_> = (0..21).map(|number| number.to_string()).collect();
            assert_eq!(queue_bodies(&store, "T", 0), expected, "{first}, {second}");
            assert_eq!(queue_bodies(&store, "Other", 0), ["x", "y"], "{first}, {second}");
            put(&store, "T", 0, "21");
            assert_eq!(queue_bodies(&store, "T", 0).len(), 22, "{first}, {second}");
        }
    }
}

/// Queues and index are cut where the log is, even when the start uses the checkpoint's hint and loads no queue: new
/// messages take the places of those that are gone, and can be read.
#[test]
fn queues_and_index_are_cut_with_the_log() {
    let (dir, store) = fresh();
    let key = |number: usize| format!("KEYS\u{1}k{number}\u{2}");
    let put_keyed = |store: &MessageStore, number: usize| {
        let receipt = store.put(&message("T", 0, number.to_string().as_bytes(), &[&key(number)]));
        receipt.unwrap().physical_offset.0
    };
    let mut offsets: Vec<_> = (0..10).map(|number| put_keyed(&store, number)).collect();
    store.keep(0).unwrap();
    offsets.extend((10..20).map(|number| put_keyed(&store, number)));
    // As a kill leaves a message that was being put, but here others follow it.
    damage(&store, offsets[15], &[0; 4]);
    let store = reopen_killed(&dir, store);
    assert_eq!(store.max_physical_offset().0, offsets[15]);
    assert_eq!(store.max_offset_in_queue("T", 0), QueueOffset(15));
    assert!(store.query_message("T", "k15", 9, 0, i64::MAX).records.is_empty());
    assert_eq!(put_keyed(&store, 90), offsets[15]);
    let expected: Vec<_> = (0..15).chain([90]).map(|number| number.to_string()).collect();
    assert_eq!(queue_bodies(&store, "T", 0), expected);
    let store = reopen_killed(&dir, store);
    assert_eq!(queue_bodies(&store, "T", 0), expected);
    assert_eq!(bodies(&store.query_message("T", "k90", 9, 0, i64::MAX).records), ["90"]);
}

/// A stale record right behind the cut does not come back when the next record ends where it begins.
#[test]
fn stale_records_do_not_come_back() {
    let (_dir, store) = fresh();
    let receipts: Vec<_> = (0..5).map(|number| put(&store, "T", 0, &format!("body {number}"))).collect();
    damage(&store, receipts[2].physical_offset.0 + 88, b"XXXX");
    let store = reopen_cut(store);
    assert_eq!(queue_bodies(&store, "T", 0), ["body 0", "body 1"]);
    put(&store, "T", 0, "new  2");
    let store = reopen_cut(store);
    assert_eq!(queue_bodies(&store, "T", 0), ["body 0", "body 1", "new  2"]);
    assert_eq!(store.max_physical_offset(), receipts[3].physical_offset);
}

/// A power cut that took queues and index, but not the log, costs nothing but time.
#[test]
fn queues_and_index_are_built_again() {
    let (dir, store) = fresh();
    for number in 0..120 {
        let property = format!("KEYS\u{1}k{number}\u{2}");
        store.put(&message("T", number % 2, format!("{number}").as_bytes(), &[&property])).unwrap();
    }
    let check = |store: &MessageStore| {
        for queue in 0..2 {
            let expected: Vec<_> = (0..120).filter(|n| n % 2 == queue).map(|n| n.to_string()).collect();
            assert_eq!(queue_bodies(store, "T", queue), expected);
        }
        for number in 0..120 {
            let found = store.query_message("T", &format!("k{number}"), 64, 0, i64::MAX);
            assert_eq!(bodies(&found.records), [number.to_string()]);
        }
    };
    check(&store);
    // Started twice, because entries that are there already must not be added again.
    let store = reopen_cut(store);
    check(&store);
    let store = reopen_cut(store);
    check(&store);
    let options = (*store.options()).clone();
    store.stop();
    drop(store);
    // Queues that are lost after a clean stop are built again, as by Apache 5.3.2 and later.
    std::fs::remove_dir_all(dir.path().join("consumequeue")).unwrap();
    std::fs::remove_dir_all(dir.path().join("index")).unwrap();
    std::fs::remove_file(dir.path().join("checkpoint")).unwrap();
    let store = open(options);
    check(&store);
}

/// Whichever index file has an impossible header, or is gone with those behind it, every message is found by its key
/// after the next start, and is found once.
#[test]
fn a_damaged_index_is_built_again() {
    type Exit = fn(&StoreOptions);
    let exits: [(&str, Exit); 3] = [
        ("stopped", |_| {}),
        ("stopped by another broker", |options| std::fs::remove_file(&options.checkpoint_file).unwrap()),
        ("power cut", |options| {
            std::fs::write(&options.abort_file, "1 another-start-of-the-system").unwrap();
        }),
    ];
    for (exit, leave) in exits {
        for (number, is_gone) in [(0, false), (1, false), (2, false), (0, true), (2, true)] {
            let (dir, store) = fresh();
            for number in 0..500 {
                let property = format!("KEYS\u{1}k{number}\u{2}");
                store.put(&message("T", 0, number.to_string().as_bytes(), &[&property])).unwrap();
            }
            let options = (*store.options()).clone();
            flush::stop_within(&store, u64::MAX);
            drop(store);
            leave(&options);
            let listed = std::fs::read_dir(dir.path().join("index")).unwrap();
            let mut files: Vec<_> = listed.map(|entry| entry.unwrap().path()).collect();
            files.sort_unstable();
            assert_eq!(files.len(), 3);
            if is_gone {
                files[number..].iter().for_each(|file| std::fs::remove_file(file).unwrap());
            } else {
                let file = File::options().write(true).open(&files[number]).unwrap();
                file.write_all_at(&i32::MAX.to_be_bytes(), 36).unwrap();
            }
            let mut store = open(options);
            for _ in 0..2 {
                for key in 0..500 {
                    let found = store.query_message("T", &format!("k{key}"), 9, 0, i64::MAX);
                    assert_eq!(
                        bodies(&found.records),
                        [key.to_string()],
                        "{exit}, {number}, gone: {is_gone}"
                    );
                }
                assert_eq!(queue_bodies(&store, "T", 0).len(), 500);
                store = reopen_stopped(store);
            }
        }
    }
}

/// Entries that reached the disk while their messages did not are dropped, and do not come back either.
#[test]
fn entries_without_a_message_are_dropped() {
    let (_dir, store) = fresh();
    let receipts: Vec<_> = (0..70).map(|number| put(&store, "T", 0, &format!("{number}"))).collect();
    damage(&store, receipts[30].physical_offset.0, &[0; 8]);
    let store = reopen_cut(store);
    assert_eq!(store.max_offset_in_queue("T", 0), QueueOffset(30));
    assert_eq!(put(&store, "T", 0, "new").queue_offset, QueueOffset(30));
    let store = reopen_cut(store);
    assert_eq!(store.max_offset_in_queue("T", 0), QueueOffset(31));
    let store = reopen_stopped(store);
    assert_eq!(queue_bodies(&store, "T", 0).len(), 31);
}

/// An entry that ends behind the log must not make new messages count as dispatched already.
#[test]
fn a_damaged_last_entry_hides_no_new_message() {
    let damages: [(u64, &[u8]); 4] =
        [(20, &[0x10]), (20, &i64::MAX.to_be_bytes()), (28, &[0x10]), (28, &200_i32.to_be_bytes())];
    for (at, bytes) in damages {
        let (dir, store) = fresh();
        for (topic, body) in [("T", "1"), ("T", "2"), ("Other", "3")] {
            put(&store, topic, 0, body);
        }
        let options = (*store.options()).clone();
        flush::stop_within(&store, u64::MAX);
        drop(store);
        let path = options.consume_queue_dir.join("T/0/00000000000000000000");
        File::options().write(true).open(path).unwrap().write_all_at(bytes, at).unwrap();
        let store = open(options);
        let offset = put(&store, "T", 0, "4").queue_offset.0;
        put(&store, "T", 0, "5");
        assert_eq!(bodies(&read(&store, "T", 0, offset, 9).records), ["4", "5"], "{bytes:?} at {at}");
        let store = reopen_killed(&dir, store);
        assert_eq!(bodies(&read(&store, "T", 0, offset, 9).records), ["4", "5"], "{bytes:?} at {at}");
    }
}

/// The start reads the entry of the log's last message. If that points past the log, the message keeps its offset.
#[test]
fn damaged_entries_of_the_newest_messages_are_built_again() {
    type Open = fn(StoreOptions) -> Arc<MessageStore>;
    for reopen in [open as Open, |options| open_as_leader(options, Clock::new())] {
        for first_damaged in 0..3 {
            let (_dir, store) = fresh();
            for body in ["1", "2", "3"] {
                put(&store, "Other", 0, body);
                store.put(&message("T", 0, body.as_bytes(), &["KEYS\u{1}k\u{2}"])).unwrap();
            }
            let options = (*store.options()).clone();
            flush::stop_within(&store, u64::MAX);
            drop(store);
            let path = options.consume_queue_dir.join("T/0/00000000000000000000");
            for entry in first_damaged..3 {
                File::options().write(true).open(&path).unwrap().write_all_at(&[0x10], entry * 20).unwrap();
            }
            let store = reopen(options);
            assert_eq!(queue_bodies(&store, "T", 0), ["1", "2", "3"]);
            assert_eq!(queue_bodies(&store, "Other", 0), ["1", "2", "3"]);
            assert_eq!(bodies(&store.query_message("T", "k", 9, 0, i64::MAX).records), ["1", "2", "3"]);
            assert_eq!(put(&store, "T", 0, "4").queue_offset, QueueOffset(3));
        }
    }
}

/// When the commit log is lost, its queues are deleted: their entries would point to nothing.
#[test]
fn a_lost_log_takes_its_queues_along() {
    let (dir, store) = fresh();
    put(&store, "T", 0, "x");
    let options = (*store.options()).clone();
    store.stop();
    drop(store);
    std::fs::remove_dir_all(dir.path().join("commitlog")).unwrap();
    let store = open(options);
    assert!(store.topics_with_queues().is_empty());
    assert_eq!(put(&store, "T", 0, "y").queue_offset, QueueOffset(0));
}

/// A record of the log that no queue can take is skipped; those behind it are dispatched.
#[test]
fn one_bad_record_does_not_stop_dispatch() {
    let (_dir, store) = fresh();
    put(&store, "T", 0, "before");
    let topics = ["a/b", "..", "", "x\0y"];
    let records: Vec<_> = topics
        .iter()
        .map(|topic| store.put(&message(&"m".repeat(topic.len().max(1)), 0, b"", &[])).unwrap())
        .collect();
    put(&store, "T", 0, "after");
    let queues = store.options().consume_queue_dir.clone();
    for (topic, receipt) in topics.iter().zip(&records) {
        if !topic.is_empty() {
            damage(&store, receipt.physical_offset.0 + 89, topic.as_bytes());
        }
    }
    damage(&store, records[2].physical_offset.0 + 12, &(-5_i32).to_be_bytes());
    let options = (*store.options()).clone();
    drop(store);
    std::fs::remove_dir_all(queues).unwrap();
    std::fs::write(&options.abort_file, "1").unwrap();
    let store = open(options);
    assert_eq!(queue_bodies(&store, "T", 0), ["before", "after"]);
    assert_eq!(store.topics_with_queues().len(), 1);
    assert_eq!(store.dispatch_behind_bytes(), 0);
}

/// A queue whose first messages are gone from the log begins where the log does, not at 0.
#[test]
fn a_rebuilt_queue_keeps_its_offsets() {
    let dir = tempfile::tempdir().unwrap();
    // The real time, because files have real times.
    let clock = Clock::new();
    let store = MessageStore::open(options(dir.path()), clock.clone(), Faults::default()).unwrap();
    let body = "b".repeat(1_000);
    for _ in 0..60 {
        put(&store, "T", 0, &body);
    }
    let options = StoreOptions { file_reserved_time_hours: 0, ..(*store.options()).clone() };
    store.set_options(options.clone());
    // The file system has a finer time than our clock, so a file written just now can be later than our present time.
    clock.travel(std::time::Duration::from_secs(1));
    assert!(store.delete_expired_files_now().unwrap() > 2);
    let min = store.min_offset_in_queue("T", 0);
    assert!(min.0 > 20);
    store.stop();
    drop(store);
    std::fs::remove_dir_all(dir.path().join("consumequeue")).unwrap();
    let store = open(options);
    assert_eq!(store.min_offset_in_queue("T", 0), min);
    assert_eq!(store.max_offset_in_queue("T", 0), QueueOffset(60));
    assert_eq!(queue_bodies(&store, "T", 0).len(), 60 - min.0 as usize);
    // The entries before the first are blank as the reference writes them, and survive a start.
    let store = reopen_stopped(store);
    assert_eq!(store.min_offset_in_queue("T", 0), min);
    assert_eq!(read(&store, "T", 0, 0, 1).status, GetMessageStatus::OffsetTooSmall);
    let first = min.0 * 20 / 400 * 400;
    let bytes = std::fs::read(dir.path().join(format!("consumequeue/T/0/{first:020}"))).unwrap();
    if min.0 * 20 > first {
        assert_eq!(bytes[..20], [0, 0, 0, 0, 0, 0, 0, 0, 0x7F, 0xFF, 0xFF, 0xFF, 0, 0, 0, 0, 0, 0, 0, 0]);
    }
}

#[derive(Clone, Debug)]
enum Act {
    Put { topic: u8, queue: u8, len: u16 },
    Batch { topic: u8, len: u8, count: u8 },
    Keep,
    Kill,
    Stop,
}

fn acts() -> impl Strategy<Value = Vec<Act>> {
    let act = prop_oneof![
        12 => (0..3_u8, 0..3_u8, 0..3_000_u16).prop_map(|(topic, queue, len)| Act::Put { topic, queue, len }),
        3 => (0..3_u8, any::<u8>(), 1..6_u8).prop_map(|(topic, len, count)| Act::Batch { topic, len, count }),
        1 => Just(Act::Keep),
        1 => Just(Act::Kill),
        1 => Just(Act::Stop),
    ];
    proptest::collection::vec(act, 1..60)
}

/// What was put: topic, queue, body, end of its record.
type Put = (String, i32, String, i64);

fn expected(puts: &[Put], topic: &str, queue: i32) -> Vec<String> {
    puts.iter().filter(|put| put.0 == topic && put.1 == queue).map(|put| put.2.clone()).collect()
}

fn check(store: &MessageStore, puts: &[Put]) {
    for topic in ["T0", "T1", "T2"] {
        for queue in 0..3 {
            let short = |bodies: Vec<String>| -> Vec<_> {
                bodies.iter().map(|body| format!("{} {}", &body[..body.len().min(4)], body.len())).collect()
            };
            let (found, expected) = (queue_bodies(store, topic, queue), expected(puts, topic, queue));
            assert!(found == expected, "{topic}/{queue}: {:?}, expected {:?}", short(found), short(expected));
        }
    }
}

/// Replaces the log from `cut` on with `garbage` and zeros. Checks that exactly the unchanged records survive a start, and
/// that the store continues behind them.
fn cut_and_check(dir: &TempDir, store: Arc<MessageStore>, puts: &[Put], cut: i64, garbage: &[u8]) {
    // A cut may leave an old checkpoint: this one guarantees nothing.
    store.checkpoint.set(checkpoint::Field::Physic, 0);
    let (path, within) = log_file(&store, cut);
    let before = std::fs::read(path).unwrap().split_off(within as usize);
    let mut after = garbage.to_vec();
    after.resize(before.len(), 0);
    damage(&store, cut, &after);
    // Files that were made after the cut never reached the disk.
    for file in store.log.files().files().iter().filter(|file| file.offset() > cut) {
        crate::os::remove_file(&log_file(&store, file.offset()).0).unwrap();
    }
    // A record without properties ends in two zeros, so a cut there can leave it whole.
    let unchanged = before.iter().zip(&after).take_while(|(before, after)| before == after).count() as i64;
    let survivors: Vec<_> = puts.iter().filter(|put| put.3 <= cut + unchanged).cloned().collect();
    let store = reopen_cut(store);
    check(&store, &survivors);
    let receipt = put(&store, "T0", 0, "after");
    assert_eq!(receipt.queue_offset.0 as usize, expected(&survivors, "T0", 0).len());
    let store = reopen_killed(dir, store);
    assert_eq!(bodies(&read(&store, "T0", 0, receipt.queue_offset.0, 1).records), ["after"]);
}

/// A random cut nearly always falls into a body; this one falls into every field.
#[test]
fn a_record_is_cut_at_every_byte() {
    let record_bytes = put(&fresh().1, "T0", 0, "1").size as i64;
    for garbage in [&[][..], &[0xFF]] {
        for cut in record_bytes..=2 * record_bytes {
            let (dir, store) = fresh();
            let puts = ["1", "2", "3"].map(|body| {
                let end = put(&store, "T0", 0, body).physical_offset.0 + record_bytes;
                ("T0".to_owned(), 0, body.to_owned(), end)
            });
            println!("cut at {cut}, garbage {garbage:?}");
            cut_and_check(&dir, store, &puts, cut, garbage);
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, ..ProptestConfig::default() })]

    /// Whatever was put, wherever the power was cut and whatever bytes the cut left: what was wholly before the cut is
    /// there once, in order, and nothing else is; and the store continues from there.
    #[test]
    fn nothing_before_a_cut_is_lost(
        acts in acts(),
        cut in any::<proptest::sample::Index>(),
        // No digits: they could turn one topic into another, and only the body has a checksum.
        garbage in proptest::collection::vec(prop_oneof![..b'0', b':'..], 0..64),
    ) {
        let (dir, mut store) = fresh();
        let mut puts: Vec<Put> = Vec::new();
        for (number, act) in acts.into_iter().enumerate() {
            match act {
                Act::Put { topic, queue, len } => {
                    let (topic, body) = (format!("T{topic}"), format!("{number}:{}", "x".repeat(len.into())));
                    let receipt = put(&store, &topic, queue.into(), &body);
                    puts.push((topic, queue.into(), body, receipt.physical_offset.0 + receipt.size as i64));
                }
                Act::Batch { topic, len, count } => {
                    let (topic, body) = (format!("T{topic}"), format!("{number}:{}", "y".repeat(len.into())));
                    let one = message(&topic, 0, body.as_bytes(), &[]);
                    let receipt = store.put_batch(&vec![one; count.into()]).unwrap();
                    let size = receipt.size as i64 / i64::from(count);
                    for offset in &receipt.physical_offsets {
                        puts.push((topic.clone(), 0, body.clone(), offset.0 + size));
                    }
                }
                Act::Keep => store.keep(0).unwrap(),
                Act::Kill => store = reopen_killed(&dir, store),
                Act::Stop => store = reopen_stopped(store),
            }
        }
        check(&store, &puts);
        let end = store.max_physical_offset().0;
        if end > 0 {
            cut_and_check(&dir, store, &puts, cut.index(end as usize) as i64, &garbage);
        }
    }
}
