//! The copies of a restore, compared with puts of the same messages.

use super::*;
use crate::store::dispatch::SCHEDULE_TOPIC;
use crate::wire::message::{NewRecord, body_crc, sys_flag};

fn encoded(record: NewRecord<'_>) -> Bytes {
    let mut bytes = vec![0; record.encoded_len().unwrap()];
    record.encode(bytes.len(), &mut bytes);
    bytes.into()
}

fn record<'a>(topic: &'a str, body: &'a [u8], properties: &'a [&'a str]) -> NewRecord<'a> {
    NewRecord {
        body_crc: body_crc(body),
        queue_id: 0,
        flag: 7,
        queue_offset: 900,
        physical_offset: 123_456,
        sys_flag: 0,
        born_timestamp: 1,
        born_host: "127.0.0.1:5000".parse().unwrap(),
        store_timestamp: 1_600_000_000_000,
        store_host: "127.0.0.1:10911".parse().unwrap(),
        reconsume_times: 2,
        prepared_transaction_offset: 0,
        body,
        topic,
        properties,
    }
}

fn plan_of(records: &[Bytes]) -> CopyPlan {
    let decoded = records.iter().map(|bytes| MessageRecord::decode(bytes).ok());
    CopyPlan::of(decoded.enumerate().filter_map(|(at, record)| Some((at, record?))))
}

fn copy(store: &MessageStore, records: &[Bytes], plan: &CopyPlan) -> Result<(), (usize, PutError)> {
    let _puts = store.exclusive_puts();
    store.put_copies(records, plan)
}

/// Records of every kind, in runs that are longer than a batch and cross the log's files.
fn varied_records() -> Vec<Bytes> {
    let long_topic = format!("%RETRY%{}", "g".repeat(200));
    let plain = record("T", b"plain", &["KEYS\u{1}k\u{2}TAGS\u{1}t\u{2}"]);
    let mut not_utf8 = encoded(record("T", b"bytes", &["a\u{1}b"])).to_vec();
    *not_utf8.last_mut().unwrap() = 0xFF;
    let special = [
        encoded(NewRecord { born_host: "[::1]:5000".parse().unwrap(), ..plain }),
        encoded(NewRecord { store_host: "[::1]:10911".parse().unwrap(), ..plain }),
        encoded(NewRecord {
            sys_flag: sys_flag::TRANSACTION_COMMIT,
            prepared_transaction_offset: 77,
            ..plain
        }),
        encoded(NewRecord { sys_flag: sys_flag::TRANSACTION_PREPARED, ..plain }),
        encoded(record(&long_topic, b"second version", &[])),
        encoded(record("T", b"lite", &["__LITE_TOPIC\u{1}x\u{2}"])),
        encoded(record("T", b"no key", &["TAGS\u{1}other\u{2}"])),
        encoded(record("T", b"three keys", &["UNIQ_KEY\u{1}u\u{2}KEYS\u{1}a  b\u{2}"])),
        encoded(record("T", b"four keys", &["UNIQ_KEY\u{1}u\u{2}KEYS\u{1}a b c\u{2}"])),
        encoded(record(SCHEDULE_TOPIC, b"delayed", &["DELAY\u{1}3\u{2}"])),
        encoded(NewRecord { sys_flag: sys_flag::TRANSACTION_ROLLBACK, ..plain }),
        encoded(record("T", b"zero", &["a\u{1}\0"])),
        not_utf8.into(),
        Bytes::from_static(b"no record"),
    ];
    let run = |length: i32| {
        (0..length).map(move |number| {
            let store_timestamp = plain.store_timestamp + i64::from(number);
            encoded(NewRecord { queue_id: number % 3, store_timestamp, ..plain })
        })
    };
    let lengths = [0, 1, 150].into_iter().cycle();
    special.into_iter().zip(lengths).flat_map(|(one, length)| [one].into_iter().chain(run(length))).collect()
}

#[test]
fn copies_leave_the_same_log_and_queues_as_puts() {
    let ((_dir, copied), (_other, wanted)) = (fresh(), fresh());
    let records = varied_records();
    let plan = plan_of(&records);
    let arrivals = [&copied, &wanted].map(|store| {
        let (sender, arrivals) = std::sync::mpsc::channel();
        store.on_arrival(Arc::new(move |all| {
            for one in all {
                sender.send(format!("{one:?}")).unwrap();
            }
        }));
        arrivals
    });
    // Under SYNC_FLUSH the copies are dispatched later.
    for flush_disk_type in [FlushDiskType::Async, FlushDiskType::Async, FlushDiskType::Sync] {
        copied.set_options(StoreOptions { flush_disk_type, ..(*copied.options()).clone() });
        copy(&copied, &records, &plan).unwrap();
        if flush_disk_type == FlushDiskType::Sync {
            copied.dispatch_all().unwrap();
        }
        for record in records.iter().filter_map(|bytes| MessageRecord::decode(bytes).ok()) {
            let properties = [record.properties_str().unwrap_or_default()];
            let message = NewMessage::copy_of(&record, record.topic, record.queue_id, &properties);
            wanted.put_as_of(&message, record.store_timestamp).unwrap();
        }
        let log = |store: &MessageStore| {
            store.log.files().files().iter().map(|file| file.bytes().to_vec()).collect::<Vec<_>>()
        };
        assert!(log(&copied).len() > 2 && log(&copied) == log(&wanted));
        let state = |store: &MessageStore| {
            let queues = [("T", 0), ("T", 1), ("T", 2), ("%LMQ%$T$x", 0), (SCHEDULE_TOPIC, 0)];
            (
                queues.map(|(topic, id)| store.queue_entries(topic, id, QueueOffset(0), 1_000)),
                ["k", "u", "a", "b", "c"]
                    .map(|key| store.query_message("T", key, 3_000, 0, i64::MAX).records),
                (store.dispatched.counts(), store.dispatched.last_record(), store.hold_dispatch().timestamp),
                (store.dispatch_behind_bytes(), store.log.last_timestamp(), store.counters().put_messages),
                store.log.has_doubtful(store.log.written() / 2),
            )
        };
        assert_eq!(state(&copied), state(&wanted));
        let [of_copies, of_puts] = arrivals.each_ref().map(|all| all.try_iter().collect::<Vec<_>>());
        assert!(of_puts.len() > 600);
        assert_eq!(of_copies, of_puts);
    }
}

#[test]
fn a_damaged_body_keeps_its_checksum() {
    let (_dir, store) = fresh();
    let damaged = NewRecord { body_crc: 1, ..record("T", b"damaged", &[]) };
    let records = [damaged, NewRecord { prepared_transaction_offset: 77, ..damaged }].map(encoded);
    copy(&store, &records, &plan_of(&records)).unwrap();
    let pieces = read(&store, "T", 0, 0, 2).records;
    let stored = pieces.iter().flat_map(|piece| MessageRecord::decode_all(piece));
    assert_eq!(stored.map(|record| record.unwrap().body_crc).collect::<Vec<_>>(), [1, 1]);
}

#[test]
fn a_check_finds_each_kind_of_rejected_record() {
    let (_dir, store) = fresh();
    store.set_options(StoreOptions { max_message_bytes: 1_000, ..(*store.options()).clone() });
    let (long_topic, properties) = ("t".repeat(128), format!("a\u{1}{}", "p".repeat(17_000)));
    let (properties, fitting) = ([&*properties], [&properties[..5_000]]);
    for (rejected, text) in [
        (record("T", &[b'x'; 1_001], &[]), "body"),
        (record("T", b"x", &properties), "message"),
        (record(&long_topic, b"x", &[]), "topic"),
        (NewRecord { queue_id: -1, ..record("T", b"x", &[]) }, "negative queue ID"),
    ] {
        let [large_body, large_record] = [record("T", &[b'x'; 1_000], &[]), record("T", b"x", &fitting)];
        let records = [large_body, rejected, large_record].map(encoded);
        let (count, error) = copy(&store, &records, &plan_of(&records)).unwrap_err();
        assert!(count == 0 && error.to_string().contains(text), "{text}: {count}, {error}");
    }
    assert_eq!(store.max_physical_offset().0, 0);
}

#[test]
fn a_failure_leaves_the_earlier_copies_readable() {
    let (_dir, store) = fresh();
    let records = ["T", "T", "no/directory", "T"].map(|topic| encoded(record(topic, b"x", &[])));
    let (count, _) = copy(&store, &records, &plan_of(&records)).unwrap_err();
    assert_eq!((count, queue_bodies(&store, "T", 0).len()), (2, 2));
}
