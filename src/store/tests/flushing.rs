//! When written data is flushed, and what errors of the disk do to the store.

use std::time::Duration;

use super::moody::{Call, EIO, EMFILE, ENFILE, ENOMEM, EROFS, Moody, error_text, moody};
use super::*;
use crate::store::checkpoint::{Checkpoint, Field};
use crate::store::flush::FlushInterval;
use crate::store::keeper::Rounds;

async fn pass(ms: u64) {
    tokio::time::advance(Duration::from_millis(ms)).await;
}

fn refused(store: &MessageStore) -> String {
    store.put(&message("T", 0, b"", &[])).unwrap_err().to_string()
}

/// Under ASYNC_FLUSH a few bytes wait for the thorough interval, many pages only for the next interval; a flush of many
/// pages does not postpone the thorough one.
#[tokio::test(start_paused = true)]
async fn little_waits_for_the_thorough_interval() {
    let (_dir, _disk, store, _faults, clock) = moody(|options| options.commit_log_file_bytes = 1 << 20);
    let mut flush_interval = FlushInterval::new(clock.elapsed_ns());
    let mut round = || {
        store.flush_at_interval(&mut flush_interval);
        store.flushed_offset().0
    };
    put(&store, "T", 0, "little");
    pass(9_999).await;
    assert_eq!(round(), 0, "fewer than four pages, and not ten seconds yet");
    pass(1).await;
    assert_eq!(round(), store.max_physical_offset().0);
    let much = "x".repeat(4 * 4_096);
    put(&store, "T", 0, &much);
    pass(500).await;
    assert_eq!(round(), store.max_physical_offset().0, "four pages go at once");
    let little = put(&store, "T", 0, "little").physical_offset.0;
    pass(9_499).await;
    assert_eq!(round(), little);
    pass(1).await;
    assert_eq!(round(), store.max_physical_offset().0, "ten seconds after the last thorough one");
    // Intervals are measured in elapsed time, which does not jump with the clock.
    let little = put(&store, "T", 0, "little").physical_offset.0;
    clock.travel(Duration::from_hours(1));
    assert_eq!(round(), little);
}

/// Consume queues have such intervals of their own; the checkpoint is written at the thorough one, and guarantees only
/// what is flushed.
#[tokio::test(start_paused = true)]
async fn queues_have_intervals_of_their_own() {
    let (_dir, disk, store, _faults, clock) = moody(|options| {
        options.commit_log_file_bytes = 1 << 20;
        options.consume_queue_file_bytes = 6_000_000;
    });
    disk.flushed.lock().unwrap().clear();
    let mut rounds = Rounds::new(clock.elapsed_ns());
    let mut flushes = || {
        store.keep_round(&mut rounds);
        let flushed = std::mem::take(&mut *disk.flushed.lock().unwrap());
        let of = |name: &str| {
            flushed
                .iter()
                .filter(|path| path.is_file() && with_slashes(&path.to_string_lossy()).contains(name))
                .count()
        };
        (of("consumequeue/"), of("checkpoint"))
    };
    put(&store, "T", 0, "x");
    pass(59_999).await;
    assert_eq!(flushes(), (0, 0), "fewer than two pages, and not a minute yet");
    pass(1).await;
    assert_eq!(flushes(), (1, 1));
    assert_eq!(store.checkpoint.safe(), Some(0), "the log is not flushed");
    for _ in 0..2 * 4_096 / 20 {
        put(&store, "T", 0, "");
    }
    pass(1_000).await;
    assert_eq!(flushes(), (1, 0), "two pages go at once");
    put(&store, "T", 0, "x");
    store.flush_commit_log(0).unwrap();
    pass(58_999).await;
    assert_eq!(flushes(), (0, 0));
    pass(1).await;
    assert_eq!(flushes(), (1, 1), "a minute after the last thorough one");
    assert_eq!(store.checkpoint.safe(), Some(store.max_physical_offset().0));
    pass(60_000).await;
    assert_eq!(flushes(), (0, 0), "nothing waits");
}

/// A flush of messages that could be taken for torn ones also flushes the checkpoint, which says that they are whole;
/// any other flush waits for the disk once.
#[test]
fn doubtful_messages_are_vouched_for() {
    let (_dir, disk, store, _faults, _clock) = moody(|options| options.flush_disk_type = FlushDiskType::Sync);
    let checkpoints = || {
        store.flush_commit_log(0).unwrap();
        let flushed = std::mem::take(&mut *disk.flushed.lock().unwrap());
        flushed.iter().filter(|path| path.ends_with("checkpoint")).count()
    };
    checkpoints();
    put(&store, "T", 0, "x");
    assert_eq!(checkpoints(), 0);
    store.put(&message("T", 0, b"", &["k\u{1}\0"])).unwrap();
    put(&store, "T", 0, "x");
    assert_eq!(checkpoints(), 1);
    put(&store, "T", 0, &"\0".repeat(2_000));
    assert_eq!(checkpoints(), 0, "a body has its checksum");
    assert_eq!(store.checkpoint.whole(), Some(store.max_physical_offset().0));
}

/// A put that began under ASYNC_FLUSH is acknowledged without a flush, so it must be readable without one.
#[test]
fn a_change_to_sync_flush_hides_only_later_messages() {
    let (_dir, store) = fresh();
    let sync = || {
        store
            .set_options(StoreOptions { flush_disk_type: FlushDiskType::Sync, ..(*store.options()).clone() });
    };
    std::thread::scope(|scope| {
        let _dispatcher = store.hold_dispatch();
        scope.spawn(|| put(&store, "T", 0, "before"));
        while store.has_dispatched() {
            std::thread::yield_now();
        }
        scope.spawn(sync);
        while store.flush_disk_type() == FlushDiskType::Async {
            std::thread::yield_now();
        }
    });
    put(&store, "T", 0, "after");
    sync();
    assert_eq!(queue_bodies(&store, "T", 0), ["before"]);
}

/// The threads use the present options: an interval of hours ends when it is made short.
#[tokio::test(flavor = "multi_thread")]
async fn intervals_change_while_running() {
    let hour_ms = 3_600_000;
    let (_dir, disk, store, _faults, _clock) = moody(|options| {
        options.flush_interval_commit_log_ms = hour_ms;
        options.flush_interval_consume_queue_ms = hour_ms;
        options.clean_resource_interval_ms = hour_ms;
    });
    let lifecycle = Lifecycle::new();
    store.start(&lifecycle).unwrap();
    put(&store, "T", 0, "x");
    store.set_options(StoreOptions {
        flush_interval_commit_log_ms: 1,
        flush_commit_log_thorough_interval_ms: 1,
        ..(*store.options()).clone()
    });
    let end = store.max_physical_offset().0;
    store.flushed.subscribe().wait_for(|&at| at >= end).await.unwrap();
    // Only now: a keeper that is faster than the flush thread leaves the checkpoint behind until the next message.
    store.set_options(StoreOptions {
        flush_interval_consume_queue_ms: 10,
        flush_consume_queue_thorough_interval_ms: 1,
        ..(*store.options()).clone()
    });
    while store.checkpoint.safe() != Some(end) {
        tokio::task::yield_now().await;
    }
    assert!(disk.flushed.lock().unwrap().iter().any(|path| path.ends_with("T/0/00000000000000000000")));
    tokio::task::spawn_blocking(move || {
        store.stop();
        lifecycle.cancel();
        lifecycle.join_threads();
    })
    .await
    .unwrap();
}

/// When the disk fails to make a file or to allocate space, the put is refused with path and reason. Reads still work,
/// and so do puts once the disk works again.
#[test]
fn a_write_error_refuses_until_it_is_over() {
    for (path, errno) in [
        ("commitlog", EIO),
        ("commitlog", EROFS),
        ("consumequeue", EIO),
        ("consumequeue", EROFS),
        ("index", EROFS),
        ("/", EROFS),
    ] {
        let (dir, disk, store, _faults, _clock) = moody(|_| {});
        let body = "x".repeat(900);
        let put_keyed = |number: usize| {
            let key = format!("KEYS\u{1}k{number}\u{2}");
            store.put(&message("T", 0, body.as_bytes(), &[&key]))
        };
        for number in 0..50 {
            put_keyed(number).unwrap();
        }
        disk.order(Call::Write, path, errno);
        let mut stored = 50;
        let text = loop {
            match put_keyed(stored) {
                Ok(_) => stored += 1,
                Err(error) => break error.to_string(),
            }
            assert!(stored < 2_000, "{path} {errno}: never refused");
        };
        assert!(
            text.contains(&error_text(errno)) && with_slashes(&text).contains(path),
            "{path} {errno}: {text}"
        );
        assert!(text.contains(&*dir.path().to_string_lossy()), "{text}");
        // Messages that are in their queue can be read even when no window can be mapped any more.
        store.queues.for_each(|queue| (0..2).for_each(|_| queue.unmap_if_idle()));
        let visible = store.max_offset_in_queue("T", 0).0;
        assert!(visible >= 50 && visible <= stored as i64);
        let records = queue_bodies(&store, "T", 0);
        assert_eq!(records.len() as i64, visible, "{path} {errno}");
        assert_eq!(store.query_message("T", "k3", 9, 0, i64::MAX).records.len(), 1);
        disk.forgive();
        store.keep_round(&mut Rounds::new(0));
        assert!(store.is_writeable(), "{:?}", store.refusal_reason());
        put_keyed(stored).unwrap();
        assert_eq!(queue_bodies(&store, "T", 0).len(), stored + 1);
        for number in 0..=stored {
            let found = store.query_message("T", &format!("k{number}"), 9, 0, i64::MAX).records.len();
            assert_eq!(found, 1, "{path} {errno}: k{number}");
        }
        store.keep(0).unwrap();
    }
}

/// A volume that the system has made read-only is noticed before a flush fails, and named; it is used again once it is
/// writable.
#[test]
fn a_read_only_volume_is_named() {
    let (_dir, disk, store, _faults, _clock) = moody(|_| {});
    put(&store, "T", 0, "before");
    disk.read_only.store(true, Ordering::SeqCst);
    store.keep_round(&mut Rounds::new(0));
    let reason = refused(&store);
    assert!(
        reason.contains("commitlog is read-only; messages are rejected until it is writable"),
        "{reason}"
    );
    assert_eq!(queue_bodies(&store, "T", 0), ["before"]);
    disk.read_only.store(false, Ordering::SeqCst);
    store.keep_round(&mut Rounds::new(0));
    put(&store, "T", 0, "after");
    assert_eq!(queue_bodies(&store, "T", 0), ["before", "after"]);
}

/// A store on a real read-only volume does not start, and says why. The system refuses to make a volume read-only while
/// files of it are mapped. Once it is writable again, the same files can be used.
#[test]
fn a_really_read_only_volume_refuses_the_start() {
    let Some(volume) = Volume::of("size=6m") else { return };
    let root = volume.0.path().join("store");
    let remount = |how: &str| {
        let mut mount = std::process::Command::new("mount");
        mount.args(["-o", how]).arg(volume.0.path()).output().unwrap().status.success()
    };
    let store = open(options(&root));
    put(&store, "T", 0, "x");
    assert!(!remount("remount,ro"), "it is in use");
    put(&store, "T", 0, "y");
    flush::stop_within(&store, u64::MAX);
    let options = (*store.options()).clone();
    drop(store);
    assert!(remount("remount,ro"));
    assert!(Disk.space(&root).unwrap().read_only);
    let refused =
        MessageStore::open(options.clone(), Clock::new(), Faults::default()).unwrap_err().to_string();
    assert!(refused.contains("/store/lock: Read-only file system"), "{refused}");
    assert!(remount("remount,rw"));
    assert_eq!(queue_bodies(&open(options), "T", 0), ["x", "y"]);
}

/// After any failed flush puts are refused, and nothing is flushed or noted in the checkpoint, even if the disk works
/// again, because the system forgets what it could not write; reads still work. The next start writes the log again and
/// has every message.
#[test]
fn a_failed_flush_of_anything_poisons() {
    for part in
        ["commitlog/0", "consumequeue/T/0/0", "consumequeue/T/0", "index/", "checkpoint", "the volume"]
    {
        let dir = tempfile::tempdir().unwrap();
        let disk = Arc::new(Moody::default());
        let options = StoreOptions { commit_log_file_bytes: 1 << 20, ..options(dir.path()) };
        abort_file::mark_in_use(&Disk, &options.abort_file).unwrap();
        let store = open_on(disk.clone(), options.clone(), Clock::new());
        let key = ["KEYS\u{1}k\u{2}"];
        store.put(&message("T", 0, b"first", &key)).unwrap();
        disk.order(Call::Flush, part, EIO);
        let failed = store.flush_commit_log(0).err().or_else(|| store.keep(0).err());
        let failed = failed.unwrap_or_else(|| panic!("{part} was not flushed")).to_string();
        let named = if part == "the volume" { "cannot flush" } else { part };
        assert!(
            with_slashes(&failed).contains(named) && failed.contains(&error_text(EIO)),
            "{part}: {failed}"
        );
        let vouched = store.checkpoint.safe();
        disk.forgive();
        let reason = refused(&store);
        assert!(
            reason.contains("a flush failed") && with_slashes(&reason).contains(named),
            "{part}: {reason}"
        );
        assert!(matches!(store.keep(0), Err(Error::Poisoned { .. })), "{part}");
        store.keep_round(&mut Rounds::new(0));
        assert_eq!(queue_bodies(&store, "T", 0), ["first"]);
        store.stop();
        if part != "checkpoint" {
            assert_eq!(store.checkpoint.safe(), vouched, "{part}");
            assert!(vouched.is_none_or(|vouched| vouched == 0), "{part}: {vouched:?}");
        }
        let end = store.max_physical_offset().0;
        drop(store);

        disk.order(Call::Write, "commitlog", EIO);
        let refused = MessageStore::open_on(disk.clone(), options.clone(), Clock::new(), Faults::default());
        assert!(refused.unwrap_err().to_string().contains(&error_text(EIO)), "{part}");
        disk.forgive();
        let store = open_on(disk.clone(), options.clone(), Clock::new());
        let rewritten: Vec<_> = std::mem::take(&mut *disk.rewritten.lock().unwrap());
        assert_eq!(rewritten.len(), 1, "{part}: {rewritten:?}");
        assert_eq!((rewritten[0].1, rewritten[0].2 as i64), (0, end), "{part}");
        assert!(store.flushed_offset().0 == 0, "{part}: it waits for its first flush");
        assert_eq!(queue_bodies(&store, "T", 0), ["first"], "{part}");
        assert_eq!(store.query_message("T", "k", 9, 0, i64::MAX).records.len(), 1, "{part}");
        put(&store, "T", 0, "second");
        let store = reopen_stopped(store);
        assert_eq!(queue_bodies(&store, "T", 0), ["first", "second"], "{part}");
        assert!(disk.rewritten.lock().unwrap().is_empty(), "once is enough");
    }
}

/// The end of a file that was never flushed is flushed before the next is made, or an old one deleted: if that fails,
/// the store is poisoned, and does not try again.
#[test]
fn a_failed_flush_before_the_next_file_poisons() {
    let (_dir, disk, store, _faults, _clock) = moody(|_| {});
    put(&store, "T", 0, "x");
    disk.order(Call::Flush, "commitlog", EIO);
    let body = "x".repeat(3_000);
    let error = loop {
        if let Err(error) = store.put(&message("T", 0, body.as_bytes(), &[])) {
            break error;
        }
    };
    assert!(
        matches!(error, PutError::CreateMappedFile(_)) && error.to_string().contains(&error_text(EIO)),
        "{error}"
    );
    disk.forgive();
    assert!(refused(&store).contains("a flush failed"));

    let (_dir, disk, store, _faults, clock) = moody(|_| {});
    for _ in 0..10 {
        put(&store, "T", 0, &body);
    }
    clock.travel(Duration::from_hours(73));
    disk.order(Call::Flush, "commitlog", EIO);
    store.delete_expired_files_now().unwrap_err();
    disk.forgive();
    assert!(refused(&store).contains("a flush failed"));
}

/// A flush that fails while the store stops is no less a failed flush: the next start writes the log again.
#[test]
fn a_failed_flush_at_the_stop_is_noted() {
    let (_dir, disk, store, _faults, _clock) = moody(|_| {});
    let abort_file = store.options().abort_file.clone();
    abort_file::mark_in_use(&Disk, &abort_file).unwrap();
    put(&store, "T", 0, "x");
    disk.order(Call::Flush, "consumequeue/T/0/0", EIO);
    store.stop();
    assert_eq!(abort_file::LastExit::read(&abort_file), abort_file::LastExit::FlushFailed);
}

/// A queue that cannot be opened to be flushed does not poison the store: it waits for the next round, and until then
/// the checkpoint guarantees nothing.
#[test]
fn a_queue_that_cannot_be_opened_waits() {
    let (_dir, disk, store, _faults, _clock) = moody(|_| {});
    for topic in ["A", "B", "C"] {
        put(&store, topic, 0, "x");
    }
    store.flush_commit_log(0).unwrap();
    disk.order(Call::Write, "consumequeue/B", EMFILE);
    let error = store.keep(0).unwrap_err().to_string();
    assert!(with_slashes(&error).contains("consumequeue/B") && store.is_writeable(), "{error}");
    assert_eq!(store.checkpoint.safe(), None);
    disk.forgive();
    store.keep(0).unwrap();
    assert_eq!(store.checkpoint.safe(), Some(store.max_physical_offset().0));
    let checkpoint = Checkpoint::open(&store.options().checkpoint_file, &Disk).unwrap();
    assert_eq!(checkpoint.get(Field::Safe), store.max_physical_offset().0);
}

/// Queues whose directory, or volume, cannot be opened to be flushed wait for the next round, too: the checkpoint must
/// not guarantee files whose names may not be on the disk.
#[test]
fn queues_without_a_flushed_name_wait() {
    for volume_at in [usize::MAX, 0] {
        let (_dir, disk, store, _faults, _clock) = moody(|_| {});
        put(&store, "T", 0, "x");
        store.flush_commit_log(0).unwrap();
        disk.order(Call::OpenDir, "consumequeue", EMFILE);
        for round in 0..2 {
            let waiting = store.take_waiting_queues().queues;
            assert!(store.queues.flush(waiting, 0, volume_at).is_err(), "{volume_at}, round {round}");
        }
        disk.forgive();
        disk.flushed.lock().unwrap().clear();
        store.keep(0).unwrap();
        assert!(disk.flushed.lock().unwrap().iter().any(|path| path.ends_with("consumequeue/T/0")));
        assert_eq!(store.checkpoint.safe(), Some(store.max_physical_offset().0));
    }
}

/// macOS and Windows open a file to flush it, so the flush itself can fail with "too many open files".
#[test]
fn a_flush_without_descriptors_is_retried() {
    for errno in [EMFILE, ENFILE] {
        for part in ["commitlog/0", "consumequeue/T/0/0", "index/", "checkpoint"] {
            let (_dir, disk, store, _faults, _clock) = moody(|_| {});
            store.put(&message("T", 0, b"first", &["KEYS\u{1}k\u{2}"])).unwrap();
            let flush = || store.flush_commit_log(0).and_then(|_| store.keep(0));
            disk.order(Call::Flush, part, errno);
            let error = flush().expect_err(part).to_string();
            assert!(error.contains(&error_text(errno)) && store.is_writeable(), "{part}: {error}");
            disk.forgive();
            disk.flushed.lock().unwrap().clear();
            flush().unwrap();
            let flushed = std::mem::take(&mut *disk.flushed.lock().unwrap());
            assert!(
                flushed.iter().any(|path| with_slashes(&path.to_string_lossy()).contains(part)),
                "{part}: {flushed:?}"
            );
            assert_eq!(store.checkpoint.safe(), Some(store.max_physical_offset().0), "{part}");
        }
    }
}

/// A process that can open no file for a while loses nothing: puts that need one are refused, and flushes that need one
/// come later. Once there are descriptors again everything works, with every message that was accepted.
#[test]
fn no_descriptor_is_no_failed_flush() {
    for errno in [EMFILE, ENFILE, ENOMEM] {
        let (dir, disk, store, _faults, _clock) = moody(|_| {});
        put(&store, "Old", 0, "x");
        disk.order(Call::Open, "/", errno);
        let mut taken = 1;
        let body = "x".repeat(900);
        for number in 0..200 {
            let key = format!("KEYS\u{1}k{number}\u{2}");
            let topic = if number % 2 == 0 { "Old" } else { "New" };
            taken += usize::from(store.put(&message(topic, 0, body.as_bytes(), &[&key])).is_ok());
        }
        assert!(taken < 200, "{errno}: a queue cannot be made, nor the next file of the log");
        let refused = store.put(&message("Old", 0, b"", &[])).unwrap_err().to_string();
        assert!(refused.contains("cannot"), "{refused}");
        assert!(store.flush_all().is_err() && store.keep(0).is_err(), "{errno}");
        disk.forgive();
        store.dispatch();
        store.flush_commit_log(0).unwrap();
        store.keep(0).unwrap();
        assert_eq!(store.checkpoint.safe(), Some(store.max_physical_offset().0), "{errno}: vouched for");
        put(&store, "New", 0, "x");
        let kept = |topic| store.max_offset_in_queue(topic, 0).0 as usize;
        assert_eq!(kept("Old") + kept("New"), taken + 1, "{errno}");
        let options = (*store.options()).clone();
        store.stop();
        drop(store);
        assert!(!options.abort_file.exists(), "{errno}: it was closed in order");
        drop(dir);
    }
}

#[test]
fn the_keeper_unmaps_a_deleted_file_after_its_last_reader() {
    let (_dir, _disk, store, _faults, clock) = moody(|_| {});
    let (files, body) = (store.log.files(), "x".repeat(10_000));
    for _ in 0..3 {
        put(&store, "T", 0, &body);
    }
    let [held, unread] = [0, 1].map(|at| Arc::downgrade(&files.files()[at]));
    let response = read(&store, "T", 0, 0, 1);
    assert!(files.remove_first().unwrap() && files.remove_first().unwrap());
    assert_eq!(unread.strong_count(), 0);
    assert_eq!(bodies(&response.records), [body]);
    drop(response);
    assert_eq!(held.strong_count(), 1);
    store.keep_round(&mut Rounds::new(clock.elapsed_ns()));
    assert_eq!(held.strong_count(), 0);
}
