//! A slave's store: the master's log appended, and its own log put aside.

use std::path::PathBuf;
use std::time::Duration;

use super::fragile::{Fragile, scratch, write_image};
use super::moody::{Call, EIO, moody};
use super::*;

/// Copies what the master has behind the slave's end.
pub(super) fn follow(slave: &MessageStore, master: &MessageStore) -> Result<(), ReplicaError> {
    while let Some(bytes) = master.log_slice(slave.max_physical_offset().0, usize::MAX) {
        slave.append_replica(slave.max_physical_offset().0, &bytes)?;
    }
    Ok(())
}

/// A topic that was deleted on the master and made again begins again on the slave, too; when the old queue cannot be
/// deleted at once, none of its entries is among the new ones later.
#[test]
fn a_queue_that_cannot_begin_again() {
    let (_master_dir, master) = fresh();
    let (_dir, disk, slave, _faults, _clock) = moody(|_| {});
    for number in 0..5 {
        put(&master, "T", 0, &format!("old {number}"));
    }
    follow(&slave, &master).unwrap();
    master.delete_topic("T").unwrap();
    put(&master, "T", 0, "new");
    // A start looks at the last message again, which must be another queue's.
    put(&master, "Other", 0, "x");
    disk.order(Call::Write, "consumequeue/T", EIO);
    follow(&slave, &master).unwrap();
    assert!(slave.dispatch_behind_bytes() > 0);
    disk.forgive();
    slave.dispatch();
    assert_eq!(queue_bodies(&slave, "T", 0), ["new"]);
    assert_eq!(queue_bodies(&reopen_stopped(slave), "T", 0), ["new"]);
}

/// A slave whose flush fails before the next file of its log takes nothing more, as a master does.
#[test]
fn a_failed_flush_poisons_a_slave() {
    let (_master_dir, master) = fresh();
    for _ in 0..40 {
        put(&master, "T", 0, &"x".repeat(1_000));
    }
    let (_dir, disk, slave, _faults, _clock) = moody(|_| {});
    disk.order(Call::Flush, "commitlog", EIO);
    follow(&slave, &master).unwrap_err();
    disk.forgive();
    assert!(follow(&slave, &master).unwrap_err().to_string().contains("a flush failed"));
}

/// Of the logs that were put aside the first and the last are kept, and whatever else has such a name.
#[test]
fn two_logs_are_kept_aside() {
    let dir = tempfile::tempdir().unwrap();
    let clock = Clock::starting_at(1_700_000_000_000);
    let sync = StoreOptions { flush_disk_type: FlushDiskType::Sync, ..options(dir.path()) };
    let store = open_on(Arc::new(Disk), sync, clock.clone());
    let saved = dir.path().join("commitlog-aside-saved");
    std::fs::create_dir(&saved).unwrap();
    let mut aside: Vec<PathBuf> = Vec::new();
    for number in 0..4 {
        assert_eq!(put(&store, "T", 0, "in no queue yet").queue_offset, QueueOffset(0));
        aside.push(store.begin_again().unwrap());
        clock.travel(Duration::from_secs(1));
        let kept: Vec<_> = aside.iter().filter(|dir| dir.exists()).collect();
        let wanted = if number == 0 { vec![&aside[0]] } else { vec![&aside[0], &aside[number]] };
        assert_eq!(kept, wanted);
    }
    assert!(saved.exists());
}

/// When the queues of a log that was put aside cannot be deleted at once, the master's messages are served all the same.
#[test]
fn queues_that_outlive_their_log() {
    for part in ["consumequeue/T", "index/"] {
        let (_master_dir, master) = fresh();
        let (_dir, disk, slave, _faults, _clock) = moody(|_| {});
        let key = ["KEYS\u{1}k\u{2}"];
        for _ in 0..5 {
            slave.put(&message("T", 0, b"the slave's own, and longer", &key)).unwrap();
        }
        slave.keep(0).unwrap();
        master.put(&message("T", 0, b"the master's", &key)).unwrap();
        disk.order(Call::Write, part, EIO);
        slave.begin_again().unwrap();
        disk.forgive();
        follow(&slave, &master).unwrap();
        assert_eq!(queue_bodies(&slave, "T", 0), ["the master's"], "{part}");
        let slave = reopen_stopped(slave);
        assert_eq!(queue_bodies(&slave, "T", 0), ["the master's"], "{part}");
        assert_eq!(slave.query_message("T", "k", 9, 0, i64::MAX).records.len(), 1, "{part}");
    }
}

/// Wherever the power is cut while a log is put aside, the store starts again, with the end of the log that is still in
/// its place; and every file is in one of both places.
#[test]
fn a_power_cut_while_a_log_is_put_aside() {
    for seed in 0..20 {
        let dir = scratch();
        let disk = Arc::new(Fragile::new(dir.path(), seed, 100));
        let small = |root: &Path| StoreOptions { commit_log_file_bytes: 4 << 10, ..options(root) };
        let clock = Clock::starting_at(1_700_000_000_000);
        let store = open_on(disk.clone(), small(dir.path()), clock.clone());
        abort_file::mark_in_use(&*disk, &store.options().abort_file).unwrap();
        for number in 0..20 {
            put(&store, "T", 0, &format!("{number:>700}"));
        }
        store.flush_commit_log(0).unwrap();
        store.keep(0).unwrap();
        let all = queue_bodies(&store, "T", 0);
        let names: Vec<_> =
            store.log.files().files().iter().map(|file| disk::file_name(file.offset())).collect();
        assert!(names.len() > 3);
        disk.take();
        store.begin_again().unwrap();
        for drawn in disk.take() {
            let dir = scratch();
            write_image(&drawn.image, dir.path());
            for name in &names {
                assert!(drawn.image.iter().any(|(path, _)| path.ends_with(name)), "{name} is lost");
            }
            let options = small(dir.path());
            std::fs::write(&options.abort_file, "1 another-start-of-the-system").unwrap();
            let store = open_on(Arc::new(Disk), options, clock.clone());
            let left = queue_bodies(&store, "T", 0);
            assert!(all.ends_with(&left), "seed {seed}, after {}: {} messages", drawn.after, left.len());
            assert!(drawn.after != "the end" || left.is_empty(), "seed {seed}: the move is not on the disk");
        }
    }
}
