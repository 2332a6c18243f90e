//! A master's deletions on the slave in the same process.

use super::moody::{Call, EIO, Moody};
use super::*;

struct Pair {
    link: SlaveLink,
    master: Arc<MessageStore>,
    dirs: [TempDir; 2],
}

impl Pair {
    fn new() -> Self {
        let ((dir, master), link) = (fresh(), SlaveLink::default());
        link.attach_master(&master);
        Self { link, master, dirs: [dir, tempfile::tempdir().unwrap()] }
    }

    fn unlinked_slave(&self) -> Arc<MessageStore> {
        open(options(self.dirs[1].path()))
    }

    fn slave(&self) -> Arc<MessageStore> {
        self.link.open_slave(&self.master.options(), &|| Ok(self.unlinked_slave())).unwrap()
    }

    fn replicate(&self, slave: &MessageStore) {
        while slave.max_physical_offset() < self.master.max_physical_offset() {
            let at = slave.max_physical_offset().0;
            slave.append_replica(at, &self.master.log_slice(at, usize::MAX).unwrap()).unwrap();
        }
    }

    fn assert_equal(&self, slave: &MessageStore) {
        self.replicate(slave);
        for (topic, queue_id) in [("T", 0), ("T", 1), ("U", 0), ("U", 1)] {
            assert_eq!(queue_bodies(slave, topic, queue_id), queue_bodies(&self.master, topic, queue_id));
        }
    }
}

#[test]
fn the_slave_has_the_masters_messages_however_late_it_gets_them() {
    let seed = std::env::var("SEED").map_or_else(|_| fastrand::u64(..), |seed| seed.parse().unwrap());
    println!("seed {seed}");
    let (mut random, pair) = (fastrand::Rng::with_seed(seed), Pair::new());
    let (master, mut slave) = (&pair.master, None::<Arc<MessageStore>>);
    for step in 0..400 {
        let topic = ["T", "U"][random.usize(..2)];
        match (random.u8(..16), &slave) {
            (0, _) => master.delete_topic(topic).unwrap(),
            (1, running) => {
                if let Some(slave) = running {
                    pair.replicate(slave);
                }
                master.empty_topic(topic).unwrap();
                master.delete_on_slave(topic, DeletionKind::Messages).unwrap();
            }
            (2, None) => {
                master.clear(&|other| other == topic).unwrap().delete();
                clear_like(&options(pair.dirs[1].path()), &master.options()).unwrap();
            }
            (8, Some(slave)) => {
                pair.replicate(slave);
                let leftovers = master.clear(&|other| other == topic).unwrap();
                assert!(leftovers.includes_slave());
                leftovers.delete();
            }
            (3..8, None) => slave = Some(pair.slave()),
            (2, Some(killed)) => {
                abort_file::mark_in_use(&Disk, &killed.options().abort_file).unwrap();
                slave = None;
            }
            (3, Some(_)) => slave.take().unwrap().stop(),
            (4, Some(slave)) if step % 4 == 0 => _ = std::fs::remove_dir_all(slave.begin_again().unwrap()),
            (5..8, Some(slave)) => pair.assert_equal(slave),
            _ => _ = put(master, topic, random.i32(0..2), &step.to_string()),
        }
    }
}

#[test]
fn an_empty_slave_hides_what_came_before_a_reset() {
    let pair = Pair::new();
    put(&pair.master, "T", 0, "old");
    pair.master.clear(&|_| false).unwrap().delete();
    pair.assert_equal(&pair.slave());
}

#[test]
fn a_slave_completes_an_interrupted_reset_at_its_start() {
    let steps = ["lmq", "consumequeue", "topics.deleted"].map(|path| (Call::Write, path));
    for (call, path) in steps.into_iter().chain([(Call::Flush, "")]) {
        let pair = Pair::new();
        let slave = pair.slave();
        for topic in ["T", "U"] {
            put(&pair.master, topic, 0, "replicated");
        }
        pair.replicate(&slave);
        slave.stop();
        drop(slave);
        put(&pair.master, "T", 0, "not replicated");
        pair.master.clear(&|topic| topic == "U").unwrap().delete();
        let disk = Moody::default();
        disk.order(call, path, EIO);
        clear::clear_like_on(&disk, &options(pair.dirs[1].path()), &pair.master.options()).unwrap_err();
        put(&pair.master, "T", 0, "new");
        let logged = warnings(|| {
            let slave = pair.slave();
            pair.assert_equal(&slave);
            assert_eq!(slave.max_offset_in_queue("U", 0), QueueOffset(0), "{call:?} {path}");
        });
        assert_eq!(logged, "", "{call:?} {path}");
    }
}

#[test]
fn a_topic_that_a_reset_has_kept_is_deleted_next() {
    let pair = Pair::new();
    let slave = pair.slave();
    put(&pair.master, "T", 0, "old");
    pair.replicate(&slave);
    pair.master.clear(&|_| false).unwrap().delete();
    pair.master.delete_topic("T").unwrap();
    put(&pair.master, "T", 0, "new");
    pair.assert_equal(&slave);
}

/// As the slave of an earlier release did.
#[test]
fn a_slave_that_replicated_past_a_deletion_rebuilds_its_queues() {
    let pair = Pair::new();
    put(&pair.master, "U", 0, "kept");
    put(&pair.master, "T", 0, "old");
    pair.master.delete_topic("T").unwrap();
    put(&pair.master, "T", 1, "new");
    let slave = pair.unlinked_slave();
    pair.replicate(&slave);
    assert_eq!(queue_bodies(&reopen_stopped(slave), "T", 0), ["old"]);
    pair.assert_equal(&pair.slave());
}
