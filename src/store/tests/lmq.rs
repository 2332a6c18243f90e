//! LMQs: against a model through every kind of restart, on a slave and a Raft member, after power failures, and in
//! Apache's format.

use std::collections::BTreeMap;

use super::fragile::{Fragile, Random, scratch, write_image};
use super::*;
use crate::store::lmq::{DELETIONS_TOPIC, LmqDeletion, SavedLmqs, entries_of, offset_in, parent_of};

/// Later than any real file was written, so that every file is old.
const LATE_MS: i64 = 4_000_000_000_000;
const X: &str = "%LMQ%$P$x";

fn put_with(store: &MessageStore, topic: &str, name: &str, value: &str, body: &str) -> Receipt {
    store.put(&message(topic, 0, body.as_bytes(), &[&format!("{name}\u{1}{value}\u{2}")])).unwrap()
}

fn put_lite(store: &MessageStore, parent: &str, name: &str, body: &str) -> Receipt {
    put_with(store, parent, "__LITE_TOPIC", name, body)
}

fn property(store: &MessageStore, receipt: &Receipt, name: &str) -> Option<String> {
    let bytes = store.log.record(receipt.physical_offset.0, receipt.size).unwrap();
    MessageRecord::decode(&bytes).unwrap().property(name).map(str::to_owned)
}

fn follow(slave: &MessageStore, master: &MessageStore) {
    while let Some(bytes) = master.log_slice(slave.max_physical_offset().0, usize::MAX) {
        slave.append_replica(slave.max_physical_offset().0, &bytes).unwrap();
    }
}

fn log_records(store: &MessageStore) -> Vec<Bytes> {
    let (mut records, mut at) = (Vec::new(), PhysicalOffset(0));
    while let Some(bytes) = store.first_record(at, store.max_physical_offset()) {
        at.0 = MessageRecord::decode(&bytes).unwrap().physical_offset + bytes.len() as i64;
        records.push(bytes);
    }
    records
}

/// Each LMQ's max offset and the bodies of its messages.
type Contents = BTreeMap<String, (i64, Vec<String>)>;

fn contents(store: &MessageStore) -> Contents {
    let content = |name: &str| (store.max_offset_in_queue(name, 0).0, queue_bodies(store, name, 0));
    store.lmq_names("").iter().map(|name| (name.to_string(), content(name))).collect()
}

fn damaged(store: &MessageStore) -> Vec<Arc<str>> {
    let mut saved = SavedLmqs::load(&store.options()).unwrap();
    for bytes in &log_records(store) {
        saved.add(&MessageRecord::decode(bytes).unwrap());
    }
    saved.check(store.min_physical_offset().0).unwrap().damaged
}

fn seeds(count: u64) -> impl Iterator<Item = u64> {
    (1..=count).inspect(|seed| println!("seed {seed}"))
}

#[test]
fn a_message_gets_names_and_offsets() {
    let (_dir, store) = fresh();
    let arrived = Arc::new(Mutex::new(Vec::new()));
    let seen = Arc::clone(&arrived);
    store.on_arrival(Arc::new(move |arrivals: &[Arrival]| {
        seen.lock().unwrap().extend(arrivals.iter().map(|it| (it.topic.to_string(), it.max_offset.0)));
    }));
    put_with(&store, "T", "INNER_MULTI_DISPATCH", "%LMQ%a", "first");
    let second =
        put_with(&store, "T", "INNER_MULTI_DISPATCH", "%LMQ%a,plain,%LMQ%b/c,%LMQ%b,%LMQ%a", "second");
    assert_eq!(property(&store, &second, "INNER_MULTI_DISPATCH").unwrap(), "%LMQ%a,%LMQ%b");
    assert_eq!(property(&store, &second, "INNER_MULTI_QUEUE_OFFSET").unwrap(), "1,0");
    let wanted = [("T", 1), ("%LMQ%a", 1), ("T", 2), ("%LMQ%a", 2), ("%LMQ%b", 1)];
    assert_eq!(*arrived.lock().unwrap(), wanted.map(|(topic, max)| (topic.to_owned(), max)));
    assert_eq!(queue_bodies(&store, "%LMQ%a", 0), ["first", "second"]);
    assert_eq!(store.topics_with_queues().len(), 1);
    assert!(store.put(&message("%LMQ%a", 0, b"direct", &[])).is_err());

    let stale = "INNER_MULTI_DISPATCH\u{1}%LMQ%a\u{2}INNER_MULTI_QUEUE_OFFSET\u{1}7\u{2}__LITE_TOPIC\u{1}x";
    let lite = store.put(&message("P", 3, b"lite", &[stale])).unwrap();
    assert_eq!(property(&store, &lite, "INNER_MULTI_DISPATCH").unwrap(), X);
    assert_eq!(property(&store, &lite, "INNER_MULTI_QUEUE_OFFSET").unwrap(), "0");
    assert_eq!(store.lmq(X).unwrap().last_store_ms, lite.store_timestamp);
    let before = contents(&store);
    for topic in ["%DLQ%g", "%RETRY%g", "rmq_sys_wheel_timer", SCHEDULE_TOPIC, "RMQ_SYS_TRANS_HALF_TOPIC"] {
        let copy = store.put(&message(topic, 0, b"copy", &[stale])).unwrap();
        assert_eq!(property(&store, &copy, "INNER_MULTI_QUEUE_OFFSET"), None, "{topic}");
    }
    store.put_batch(&[message("P", 0, b"batch", &[stale])]).unwrap();
    put_lite(&store, "P", &"n".repeat(255), "name too long");
    assert_eq!(contents(&store), before);
}

#[test]
fn a_refused_put_takes_no_offset() {
    let (_dir, store) = fresh();
    put_lite(&store, "P", "x", "first");
    let large = vec![b'x'; 20_000];
    for name in ["x", "y"] {
        store.put(&message("P", 0, &large, &[&format!("__LITE_TOPIC\u{1}{name}")])).unwrap_err();
    }
    let within = |name: &str| {
        let properties = format!("__LITE_TOPIC\u{1}{name}");
        store
            .put_one(&message("P", 0, b"next", &[&properties]), None, None, &|_| Some(2), Announce::Now)
            .is_ok()
    };
    assert_eq!(["z", "y", "x"].map(within), [true, false, true]);
    assert_eq!(contents(&store)[X], (2, vec!["first".to_owned(), "next".to_owned()]));
}

#[test]
fn every_offset_of_a_long_lmq_is_found() {
    let (_dir, store) = fresh();
    for number in 0..700 {
        put_lite(&store, "P", if number % 7 == 0 { "y" } else { "x" }, "m");
    }
    for offset in 0..600 {
        let found = read(&store, X, 0, offset, 3);
        let records = found.records.iter().flat_map(|piece| MessageRecord::decode_all(piece));
        let offsets: Vec<_> = records.map(|record| offset_in(&record.unwrap(), X).unwrap()).collect();
        assert_eq!(offsets, (offset..600.min(offset + 3)).collect::<Vec<_>>());
    }
    assert_eq!(read(&store, X, 0, 600, 1).status, GetMessageStatus::OffsetOverflowOne);
    assert_eq!(store.offset_by_time(X, 0, i64::MAX, Boundary::Lower).0, 600);
    assert_eq!(store.offset_by_time(X, 0, 0, Boundary::Lower).0, 0);
}

#[test]
fn names_are_listed_by_prefix() {
    let (_dir, store) = fresh();
    for (parent, name) in [("P", "b"), ("P", "a"), ("P2", "a"), ("P", "\u{10ffff}"), ("O", "z")] {
        put_lite(&store, parent, name, "m");
    }
    assert_eq!((store.lmq_count(), store.lmq_count_with_prefix("%LMQ%$P$")), (5, 3));
    let page = |after| store.lmq_page("%LMQ%$P$", after, 1).pop().map(|lmq| lmq.name.to_string());
    assert_eq!(page(None).unwrap(), "%LMQ%$P$a");
    assert_eq!(page(Some("%LMQ%$O$z")).unwrap(), "%LMQ%$P$a");
    assert_eq!(page(Some("%LMQ%$P$a")).unwrap(), "%LMQ%$P$b");
    assert_eq!(page(Some("z")), None);
}

/// Each LMQ's max offset, and its messages with their physical offsets.
#[derive(Default)]
struct Model(BTreeMap<String, (i64, Vec<(i64, String)>)>);

impl Model {
    fn add(&mut self, name: String, receipt: &Receipt, body: &str) {
        let (max, messages) = self.0.entry(name).or_default();
        *max += 1;
        messages.push((receipt.physical_offset.0, body.to_owned()));
    }

    fn contents(&self, log_min: i64) -> Contents {
        let left = |messages: &[(i64, String)]| {
            messages.iter().filter(|(at, _)| *at >= log_min).map(|(_, body)| body.clone()).collect()
        };
        self.0.iter().map(|(name, (max, messages))| (name.clone(), (*max, left(messages)))).collect()
    }
}

#[test]
fn random_changes_survive_every_restart() {
    for seed in seeds(12) {
        let (dir, mut random, mut model) = (scratch(), Random(seed), Model::default());
        let flush_disk_type = if seed % 3 == 0 { FlushDiskType::Sync } else { FlushDiskType::Async };
        let options = StoreOptions { commit_log_file_bytes: 4 << 10, flush_disk_type, ..options(dir.path()) };
        let start = || open_on(Arc::new(Disk), options.clone(), Clock::starting_at(LATE_MS));
        let mut store = start();
        for step in 0..400 {
            let (parent, body) = (["P", "Q"][random.below(2)], format!("m{step}"));
            let short = random.below(3).to_string();
            let (lite, plain) = (format!("%LMQ%${parent}${short}"), format!("%LMQ%{short}"));
            let choice = random.below(100);
            match choice {
                0..=54 => model.add(lite, &put_lite(&store, parent, &short, &body), &body),
                55..=74 => {
                    let names = format!("{plain},%LMQ%all");
                    let receipt = put_with(&store, parent, "INNER_MULTI_DISPATCH", &names, &body);
                    names.split(',').for_each(|name| model.add(name.to_owned(), &receipt, &body));
                }
                75..=80 => {
                    let names = format!("{lite},{plain}");
                    store.delete_lmqs(LmqDeletion::Names(&names)).unwrap();
                    model.0.retain(|name, _| *name != lite && *name != plain);
                    assert_eq!(store.lmq(&lite), None);
                }
                81 => {
                    store.delete_topic(parent).unwrap();
                    model.0.retain(|name, _| parent_of(name) != Some(parent));
                }
                82 => {
                    store.dispatch_all().unwrap();
                    store.empty_topic(parent).unwrap();
                    let own = model.0.iter_mut().filter(|(name, _)| parent_of(name) == Some(parent));
                    own.for_each(|(_, (_, messages))| messages.clear());
                }
                83 => {
                    store.dispatch_all().unwrap();
                    store.clear(&|topic| topic != "P").unwrap().delete();
                    model.0.retain(|name, _| parent_of(name) == Some("P"));
                    model.0.values_mut().for_each(|(_, messages)| messages.clear());
                }
                84..=88 => store.keep(0).unwrap(),
                89..=90 => _ = store.delete_expired_files_now().unwrap(),
                _ => {
                    match choice {
                        91..=93 => {
                            store.sync_earlier_writes().unwrap();
                            flush::stop_within(&store, u64::MAX);
                        }
                        94..=97 => abort_file::mark_in_use(&Disk, &options.abort_file).unwrap(),
                        _ => abort_file::mark_rebuilding(&Disk, &options.abort_file).unwrap(),
                    }
                    drop(store);
                    if choice == 97 {
                        Disk.remove_dir(&dir.path().join("lmq/entries")).unwrap();
                    }
                    store = start();
                }
            }
            if choice > 88 || step % 10 == 9 {
                store.dispatch_all().unwrap();
                let wanted = model.contents(store.min_physical_offset().0);
                assert_eq!(contents(&store), wanted, "step {step}, choice {choice}");
            }
        }
        store.keep(0).unwrap();
        assert_eq!(damaged(&store), []);
    }
}

/// After a power failure the LMQs are exactly those of the log that is left.
#[test]
fn power_failures_leave_the_lmqs_of_the_log() {
    for seed in seeds(4) {
        let (dir, mut random) = (scratch(), Random(seed));
        let disk = Arc::new(Fragile::new(dir.path(), seed, 10));
        let store = open_on(disk.clone(), options(dir.path()), Clock::starting_at(LATE_MS));
        abort_file::mark_in_use(&*disk, &store.options().abort_file).unwrap();
        for step in 0..150 {
            let name = random.below(3).to_string();
            match random.below(20) {
                0 => _ = store.delete_lmqs(LmqDeletion::Names(&format!("%LMQ%$P${name}"))).unwrap(),
                1 => store.keep(0).unwrap(),
                2 | 3 => store.flush_all().unwrap(),
                _ => _ = put_lite(&store, "P", &name, &format!("m{step}")),
            }
            disk.look("a step");
        }
        for drawn in disk.take() {
            let dir = scratch();
            write_image(&drawn.image, dir.path());
            abort_file::mark_rebuilding(&Disk, &dir.path().join("abort")).unwrap();
            let (store, mut wanted) = (open(options(dir.path())), Contents::new());
            for bytes in log_records(&store) {
                let record = MessageRecord::decode(&bytes).unwrap();
                let body = String::from_utf8(record.body.to_vec()).unwrap();
                if record.topic == DELETIONS_TOPIC {
                    wanted.remove(&body);
                }
                for (name, offset) in entries_of(&record) {
                    let (max, bodies) = wanted.entry(name.to_owned()).or_default();
                    *max = offset + 1;
                    bodies.push(body.clone());
                }
            }
            assert_eq!(contents(&store), wanted, "after {}", drawn.after);
            put_lite(&store, "P", "0", "new");
            let (max, bodies) = wanted.entry("%LMQ%$P$0".to_owned()).or_default();
            *max += 1;
            bodies.push("new".to_owned());
            assert_eq!(contents(&reopen_killed(&dir, store)), wanted, "after {}", drawn.after);
        }
    }
}

#[test]
fn a_slave_follows_deletions_and_forgets_a_replaced_log() {
    let ((_master_dir, master), (dir, slave)) = (fresh(), fresh());
    for name in ["x", "x", "y"] {
        put_lite(&master, "P", name, "old");
    }
    put_lite(&master, "Q", "x", "old");
    follow(&slave, &master);
    master.delete_lmqs(LmqDeletion::Names(X)).unwrap();
    master.delete_lmqs(LmqDeletion::Parent("Q")).unwrap();
    put_lite(&master, "P", "x", "new");
    follow(&slave, &master);
    assert_eq!(contents(&slave), contents(&master));
    assert_eq!((slave.lmq_count(), queue_bodies(&slave, X, 0)), (2, vec!["new".to_owned()]));
    slave.keep(0).unwrap();
    slave.begin_again().unwrap();
    assert_eq!(slave.lmq_count(), 0);
    follow(&slave, &master);
    assert_eq!(contents(&reopen_killed(&dir, slave)), contents(&master));
}

#[test]
fn a_cut_log_frees_its_offsets_and_undoes_its_deletions() {
    let dir = tempfile::tempdir().unwrap();
    let store = open_as_leader(options(dir.path()), Clock::starting_at(LATE_MS));
    put_lite(&store, "P", "x", "committed");
    let end = store.max_physical_offset().0;
    store.commit_until(end);
    put_lite(&store, "P", "y", "cut");
    store.delete_lmqs(LmqDeletion::Names(X)).unwrap();
    put_lite(&store, "P", "x", "cut");
    assert_eq!(store.lmq_count(), 0);
    assert!(store.truncate_log(end).unwrap());
    put_lite(&store, "P", "x", "next");
    store.commit_until(store.max_physical_offset().0);
    assert_eq!(
        contents(&store),
        [(X.to_owned(), (2, vec!["committed".to_owned(), "next".to_owned()]))].into()
    );
}

#[test]
fn a_damaged_table_is_rebuilt_and_damaged_entries_are_found() {
    let (dir, store) = fresh();
    for number in 0..30 {
        put_lite(&store, "P", ["x", "y"][number % 2], "m");
    }
    store.delete_lmqs(LmqDeletion::Names("%LMQ%$P$y")).unwrap();
    let (wanted, store) = (contents(&store), reopen_stopped(store));
    std::fs::write(dir.path().join("lmq/table"), "damaged").unwrap();
    assert!(SavedLmqs::load(&store.options()).unwrap().unreadable.is_some());
    let store = reopen_killed(&dir, store);
    assert_eq!((contents(&store), damaged(&store)), (wanted, vec![]));
    let entries =
        File::options().write(true).open(dir.path().join("lmq/entries").join(file_name(0))).unwrap();
    crate::os::FileExt::write_all_at(&entries, &[1], 6 * 40 + 7).unwrap();
    assert_eq!(damaged(&store), [X.into()]);
}

#[test]
fn a_stop_writes_apaches_directories_and_a_start_reads_them() {
    let (dir, store) = fresh();
    for number in 0..50 {
        put_lite(&store, "P", ["x", "y"][number / 45], "m");
    }
    let (wanted, store) = (contents(&store), reopen_stopped(store));
    let queues = dir.path().join("consumequeue");
    let exported = consume_queue::ConsumeQueue::load(store.queues.space(), X.into(), 0, 0).unwrap();
    let entries: Vec<_> =
        (0..45).map(|at| exported.unit(store.queues.space(), at).unwrap().unwrap()).collect();
    assert_eq!((exported.max(), entries), (45, store.queue_entries(X, 0, QueueOffset(0), 99)));
    assert_eq!((contents(&store), store.topics_with_queues().len()), (wanted, 1));

    // A store of Apache has only the directories, and none for an LMQ that has expired.
    store.stop();
    drop((store, exported));
    for gone in [dir.path().join("lmq"), disk::topic_dir(&queues, "%LMQ%$P$y")] {
        Disk.remove_dir(&gone).unwrap();
    }
    Disk.remove(&dir.path().join("checkpoint")).unwrap();
    let store = reopen_killed(&dir, open(options(dir.path())));
    assert_eq!((store.lmq_count(), queue_bodies(&store, X, 0).len()), (1, 45));

    store.delete_lmqs(LmqDeletion::Names(X)).unwrap();
    put_lite(&store, "P", "z", "m");
    store.set_lmq_export_limit(1);
    let store = reopen_stopped(store);
    let has = |name| disk::topic_dir(&queues, name).exists();
    assert_eq!((has(X), has("%LMQ%$P$z"), store.lmq_count()), (true, false, 1));
    drop(reopen_stopped(store));
    assert_eq!((has(X), has("%LMQ%$P$z")), (false, true));
}

#[test]
fn an_ordinary_topic_with_the_prefix_stays_one() {
    let (dir, store) = fresh();
    put(&store, "%LMQ%own", 0, "kept");
    std::fs::create_dir(dir.path().join("config")).unwrap();
    std::fs::write(dir.path().join("config/topics.json"), r#"{"topicConfigTable":{"%LMQ%own":{}}}"#).unwrap();
    put_with(&store, "T", "INNER_MULTI_DISPATCH", "%LMQ%own,%LMQ%other", "m");
    let store = reopen_stopped(reopen_stopped(store));
    assert_eq!((queue_bodies(&store, "%LMQ%own", 0), store.lmq_count()), (vec!["kept".to_owned()], 1));
}
