//! Restores that are interrupted after their journal was written.

use super::*;
use crate::broker::tests::kit::{BODY_LENGTH_AT, Kit, START_MS};
use crate::clock::Clock;
use crate::os::FileExt as _;
use crate::store::tests::fragile::{Fragile, scratch, write_image};
use crate::store::{Disk, QueueOffset};

/// Small files, all of which have expired.
const SETTINGS: [(&str, &str); 7] = [
    ("mappedFileSizeCommitLog", "16384"),
    ("mappedFileSizeConsumeQueue", "4000"),
    ("maxHashSlotNum", "50"),
    ("maxIndexNum", "100"),
    ("mappedFileSizeTimerLog", "4096"),
    ("fileReservedTime", "0"),
    ("deleteFileBatchMax", "1000"),
];
/// Later than any file's time of change.
const FAR_FUTURE_MS: i64 = 3 * START_MS;

fn settings() -> Vec<(String, String)> {
    SETTINGS.map(|(key, value)| (key.to_owned(), value.to_owned())).to_vec()
}

async fn start() -> Kit {
    Kit::start_on(Arc::new(Disk), Arc::new(scratch()), settings(), Clock::starting_at(FAR_FUTURE_MS)).await
}

/// Stores messages of 1,000 bytes with these numbers.
fn put(kit: &Kit, topic: &str, numbers: std::ops::Range<usize>) {
    kit.broker.topics.create_in_send("TBW102", topic, 1).unwrap();
    for number in numbers {
        kit.put(topic, 0, &[&format!("{number:01000}")], "");
    }
}

fn numbers(kit: &Kit, topic: &str) -> Vec<usize> {
    let store = &kit.broker.store;
    let entries = store.queue_entries(topic, 0, store.min_offset_in_queue(topic, 0), 1 << 20);
    let records = entries.iter().map(|entry| store.read_record(entry.physical_offset).unwrap().unwrap());
    let number =
        |bytes: Bytes| str::from_utf8(MessageRecord::decode(&bytes).unwrap().body).unwrap().parse().unwrap();
    records.map(number).collect()
}

/// Writes the journal of a restore, and returns it.
fn begin(kit: &Kit, snapshot: &Snapshot) -> Vec<u8> {
    let mut replacement = Replacement::new(Some(Arc::new(snapshot.clone())), Vec::new());
    kit.broker.begin_replacement(&mut replacement).unwrap();
    std::fs::read(kit.broker.journal_path()).unwrap()
}

/// Does what a server's start does; says whether there was a journal.
fn complete(kit: &Kit) -> bool {
    let Some(replacement) = kit.broker.interrupted_replacement().unwrap() else { return false };
    drop(kit.broker.apply_replacement(&replacement).unwrap());
    kit.broker.end_replacement(&replacement).unwrap();
    true
}

/// Returns the format of a journal and the number of records in the file.
fn contents(journal: &[u8]) -> (String, usize) {
    let end = memchr::memchr(b'\n', journal).unwrap();
    let header: Header = serde_json::from_slice(&journal[..end]).unwrap();
    (header.format, MessageRecord::decode_all(&journal[end + 1..]).map(Result::unwrap).count())
}

fn expire(kit: &Kit) -> usize {
    kit.broker.store.delete_expired_files_now().unwrap()
}

#[tokio::test]
async fn journal_holds_only_records_that_are_not_in_the_flushed_log() {
    let kit = start().await;
    put(&kit, "T", 0..20);
    let early = kit.broker.take_snapshot();
    assert_eq!(contents(&begin(&kit, &early)), (FORMAT_WHOLE.to_owned(), 20));
    put(&kit, "T", 20..25);
    put(&kit, "Deleted", 0..3);
    put(&kit, "T", 25..40);
    kit.broker.topics.delete("Deleted").unwrap();
    kit.broker.store.flush_all().unwrap();
    put(&kit, "T", 40..45);
    let mut snapshot = kit.broker.take_snapshot();
    // As for a record that lists a deleted LMQ.
    snapshot.records[7] = Bytes::copy_from_slice(&snapshot.records[7]);
    put(&kit, "Later", 0..1);
    assert_eq!(contents(&begin(&kit, &snapshot)), (FORMAT_STRETCHES.to_owned(), 6));
    let kit = kit.killed().await;
    assert!(complete(&kit));
    assert_eq!((numbers(&kit, "T"), numbers(&kit, "Later")), ((0..45).collect(), Vec::new()));
}

/// The headers are spelled out, so that a renamed or newly required field fails here.
#[tokio::test]
async fn journals_of_earlier_releases_are_completed() {
    for refers_to_log in [false, true] {
        let kit = start().await;
        put(&kit, "T", 0..3);
        kit.broker.store.flush_all().unwrap();
        let records = kit.broker.take_snapshot().records;
        put(&kit, "T", 3..5);
        let mut header = serde_json::json!({
            "format": "rmq-lite restore journal 1",
            "keeps_topics": false, "keeps_groups": false, "skew_ms": 5, "topics_in_use": [],
            "snapshot": {
                "taken_ms": FAR_FUTURE_MS, "skew_ms": 0, "records": 3,
                "topics": [{"topicName": "T", "readQueueNums": 2, "writeQueueNums": 2, "perm": 6}],
                "groups": [{"groupName": "G", "retryMaxTimes": 3}],
                "progress": {"T@G": {"0": 2}},
                "unacknowledged": [{"topic": "T", "group": "G", "queueId": 0, "offsets": [1]}],
                "request_modes": [{"topic": "T", "consumerGroup": "G", "mode": "POP", "popShareQueueNum": 4}],
                "has_all_request_modes": true,
                "forbidden": [["G", "Secret"]],
            },
        });
        let mut own = &records[..];
        if refers_to_log {
            header["format"] = "rmq-lite restore journal 2".into();
            let (first, second) = (records[0].len(), records[1].len());
            header["stretches"] = serde_json::json!([[0, first + second], [null, records[2].len()]]);
            own = &records[2..];
            for key in ["users", "stored_users"] {
                header["snapshot"][key] =
                    serde_json::json!([{"name": key, "type": "Normal", "enabled": true}]);
            }
        }
        let journal = [format!("{header}\n").as_bytes(), &own.concat()].concat();
        std::fs::write(kit.broker.journal_path(), journal).unwrap();

        let kit = kit.killed().await;
        let read = kit.broker.interrupted_replacement().unwrap().unwrap();
        assert_eq!(read.skew_ms, Some(5));
        let read = read.snapshot.unwrap();
        let users = read.users.iter().chain(read.stored_users.iter().flat_map(|users| users.values()));
        let expected: &[&str] = if refers_to_log { &["users", "stored_users"] } else { &[] };
        assert_eq!(Vec::from_iter(users.map(|user| &user.name)), expected);
        assert!(complete(&kit));
        assert_eq!(numbers(&kit, "T"), [0, 1, 2]);
        let after = kit.broker.take_snapshot();
        let start = kit.broker.store.min_offset_in_queue("T", 0).0;
        assert_eq!(kit.broker.topics.get("T").unwrap().read_queue_nums, 2);
        assert_eq!(kit.broker.groups.with("G", |group| group.retry_max_times), Some(3));
        assert_eq!(after.progress["T@G"][&0], start + 2);
        assert_eq!(numbers(&kit, "%RETRY%G_T"), [1]);
        assert_eq!(Vec::from_iter(after.request_modes.iter().map(|it| it.pop_share_queue_num)), [4]);
        assert_eq!(after.forbidden, [("G".to_owned(), "Secret".to_owned())]);
    }
}

#[tokio::test]
async fn journal_holds_the_records_of_deleted_files() {
    let kit = start().await;
    put(&kit, "T", 0..20);
    kit.broker.store.flush_all().unwrap();
    let snapshot = kit.broker.take_snapshot();
    assert_eq!(expire(&kit), 1);
    assert_eq!(contents(&begin(&kit, &snapshot)).1, 20 - numbers(&kit, "T").len());
    let kit = kit.killed().await;
    assert!(complete(&kit));
    assert_eq!(numbers(&kit, "T"), Vec::from_iter(0..20));
}

#[tokio::test]
async fn files_that_a_journal_needs_are_kept_until_it_is_gone() {
    let kit = start().await;
    put(&kit, "Old", 0..20);
    drop(kit.broker.reset(&[]).unwrap());
    put(&kit, "T", 0..40);
    kit.broker.store.flush_all().unwrap();
    let snapshot = kit.broker.take_snapshot();
    assert_eq!(contents(&begin(&kit, &snapshot)).1, 0);
    assert_eq!(expire(&kit), 1, "only the file before the snapshot's");

    // A later journal that cannot be written leaves this one in force.
    let blocker = partial(&kit.broker.journal_path());
    std::fs::create_dir(&blocker).unwrap();
    kit.broker.reset(&[]).unwrap_err();
    std::fs::remove_dir(blocker).unwrap();
    assert_eq!(expire(&kit), 0);

    drop(snapshot);
    let kit = kit.killed().await;
    assert_eq!(expire(&kit), 0);
    let rejected = kit.client().await.send_message("T", 0, "would be discarded", "").await;
    assert!(
        rejected.remark.as_deref().is_some_and(|remark| remark.contains("a reset or restore failed")),
        "{rejected:?}"
    );
    assert!(complete(&kit));
    assert_eq!(numbers(&kit, "T"), Vec::from_iter(0..40));
    assert!(expire(&kit) > 0);
}

#[tokio::test]
async fn journal_whose_records_are_gone_is_rejected() {
    let kit = start().await;
    put(&kit, "T", 0..20);
    kit.broker.store.flush_all().unwrap();
    let snapshot = kit.broker.take_snapshot();
    let journal = begin(&kit, &snapshot);
    let failure = || kit.broker.interrupted_replacement().err().unwrap().to_string();

    let third = kit.broker.store.queue_entries("T", 0, QueueOffset(2), 1)[0].physical_offset.0;
    let file = kit.broker.store.options().commit_log_dir.join(format!("{:020}", 0));
    let file = std::fs::File::options().write(true).open(file).unwrap();
    file.write_all_at(&[0xff], third as u64 + BODY_LENGTH_AT).unwrap();
    assert!(
        failure().ends_with(&format!("lost a message of the snapshot, at offset {third}")),
        "{}",
        failure()
    );

    kit.broker.cancel_replacement().unwrap();
    assert_eq!(expire(&kit), 1);
    std::fs::write(kit.broker.journal_path(), journal).unwrap();
    assert!(failure().ends_with("lost a message of the snapshot, at offset 0"), "{}", failure());
}

#[tokio::test]
async fn power_cut_leaves_the_state_before_or_after_a_restore() {
    let mut completed = 0;
    for seed in 1..=4 {
        let folder = Arc::new(scratch());
        let disk = Arc::new(Fragile::new(folder.path(), seed, 50));
        let kit = Kit::start_on(disk.clone(), folder, settings(), Clock::starting_at(FAR_FUTURE_MS)).await;
        put(&kit, "T", 0..18);
        kit.broker.save_configuration_now().unwrap();
        kit.broker.store.flush_all().unwrap();
        put(&kit, "T", 18..20);
        let snapshot = kit.broker.take_snapshot();
        put(&kit, "T", 20..22);
        drop(disk.take());
        drop(kit.broker.restore(&snapshot).unwrap());
        let images = disk.take();
        for (number, drawn) in (1..).zip(&images) {
            let folder = Arc::new(scratch());
            write_image(&drawn.image, folder.path());
            std::fs::write(folder.path().join("store/abort"), "1 another-start-of-the-system").unwrap();
            let kit =
                Kit::start_on(Arc::new(Disk), folder, settings(), Clock::starting_at(FAR_FUTURE_MS)).await;
            let had_journal = complete(&kit);
            completed += usize::from(had_journal);
            let found = numbers(&kit, "T");
            // Before the journal, a cut may lose the messages that were not flushed.
            let counts = if had_journal || number == images.len() { 20..=20 } else { 18..=22 };
            let is_whole = counts.contains(&found.len()) && found.iter().copied().eq(0..found.len());
            assert!(is_whole, "seed {seed}, after {}: {found:?}", drawn.after);
        }
    }
    assert!(completed > 10, "{completed}");
}
