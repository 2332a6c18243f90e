//! Tests of members with real stores, without brokers: by hand, one step at a time (`group`), after power cuts, and over a
//! simulated network. The stores' threads do not run, so that nothing is flushed unless Raft asks for it.

mod batching;
mod group;
mod in_memory;
mod power_cut;
mod simulation;
mod storage;
mod trouble;

use std::fs::File;
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::atomic::AtomicBool;

use super::*;
use crate::store::tests::fragile::{Random, scratch};
use crate::store::{Disk, DiskSpace, FlushDiskType, NewMessage, PutError, QueueOffset, ReadLimits, Receipt};
use crate::wire::message::MessageRecord;

const TICK: Duration = Duration::from_millis(50);
const PORT: u16 = 40_911;

fn peer(number: usize) -> PeerAddress {
    format!("n{number}-n{number}:{PORT}").parse().unwrap()
}

/// Opens member `number` of `size`. Files and journal are small, so that tests cross their borders, and every file has expired.
fn open(
    root: &Path,
    disk: Arc<dyn FileSystem>,
    (number, size): (usize, usize),
    flush: FlushDiskType,
    seed: u64,
) -> Result<Member, Error> {
    let peers = (0..size).map(peer).collect();
    let group = GroupKeys { name: "G".to_owned(), own: peer(number), peers, preferred: Vec::new() };
    let options = RaftOptions { group, tick: TICK, journal_bytes: 700, seed };
    let store_options = StoreOptions {
        commit_log_file_bytes: 8 << 10,
        consume_queue_file_bytes: 2_000,
        max_hash_slot_num: 7,
        max_index_num: 200,
        flush_disk_type: flush,
        ..StoreOptions::at(root)
    };
    let member = Member::open(
        options,
        disk,
        store_options,
        Clock::starting_at(9_000_000_000_000),
        Faults::default(),
        &|_| {},
    )?;
    // What a started store leaves for the next start, which takes it for killed.
    let boot = crate::os::boot_id();
    std::fs::write(root.join("abort"), format!("1 {boot}")).unwrap();
    Ok(member)
}

/// Makes the next start believe that the machine went down.
fn mark_power_cut(root: &Path) {
    std::fs::write(root.join("abort"), "1 another-boot").unwrap();
}

/// Puts a message that says `number`, of a length that depends on it.
fn put(store: &MessageStore, topic: &str, number: u64) -> Result<Receipt, PutError> {
    let (body, key) = (
        format!("{number:0length$}", length = (number * 37 % 400) as usize),
        format!("KEYS\u{1}{number}\u{2}"),
    );
    store.put(&NewMessage {
        properties: &[&key],
        ..NewMessage::plain(topic, 0, ([127, 0, 0, 1], 1).into(), body.as_bytes())
    })
}

/// Returns queue offset and number of the messages that can be read from `from` on.
fn read(store: &MessageStore, topic: &str, from: i64) -> Vec<(i64, u64)> {
    let (mut found, mut next) = (Vec::new(), store.min_offset_in_queue(topic, 0).max(QueueOffset(from)));
    while next < store.max_offset_in_queue(topic, 0) {
        let read = store.read(topic, 0, next, &ReadLimits::messages(32), &|_| true, None);
        assert!(!read.records.is_empty(), "an entry of {topic} at {next:?} has no message");
        for record in
            read.records.iter().flat_map(|bytes| MessageRecord::decode_all(bytes)).map(Result::unwrap)
        {
            assert_eq!(record.queue_offset, next.0, "queue offsets have no holes");
            found.push((next.0, std::str::from_utf8(record.body).unwrap().parse().unwrap()));
            next.0 += 1;
        }
    }
    found
}

/// Checks that two commit logs end alike, and have the same bytes as far back as both go.
fn assert_same_log(one: &MessageStore, other: &MessageStore) {
    assert_eq!(one.max_physical_offset(), other.max_physical_offset());
    let mut at = one.min_physical_offset().max(other.min_physical_offset()).0;
    while let Some(bytes) = one.log_slice(at, usize::MAX) {
        assert!(Some(&bytes) == other.log_slice(at, usize::MAX).as_ref(), "the logs differ behind {at}");
        at += bytes.len() as i64;
    }
}

/// A table with one row, which says where the log ended.
struct LogEnd(Arc<MessageStore>, i64);

impl Tables for LogEnd {
    fn changes(&mut self) -> (i64, Vec<RowChange>) {
        let end = self.0.max_physical_offset().0;
        let is_new = std::mem::replace(&mut self.1, end) != end;
        (
            end,
            is_new
                .then(|| RowChange { key: "end".to_owned(), value: Some(end.to_string()) })
                .into_iter()
                .collect(),
        )
    }
}

/// A disk that can be full, fail, and lose what was written to `raft/` since the last sync.
#[derive(Debug, Default)]
struct TestDisk {
    synced: Mutex<BTreeMap<PathBuf, Vec<u8>>>,
    is_full: AtomicBool,
    fails: AtomicBool,
    /// A fault on purpose: as if the code did not sync votes.
    skips_votes: bool,
}

impl TestDisk {
    fn cut_power(&self, root: &Path) {
        for (path, bytes) in self.synced.lock().iter().filter(|(path, _)| path.exists()) {
            std::fs::write(path, bytes).unwrap();
        }
        mark_power_cut(root);
    }

    fn check(&self) -> io::Result<()> {
        if self.fails.load(Ordering::SeqCst) { Err(io::Error::other("the disk is broken")) } else { Ok(()) }
    }
}

impl FileSystem for TestDisk {
    fn create(&self, path: &Path, bytes: u64) -> io::Result<File> {
        if path.iter().any(|part| part == DIRECTORY) {
            self.synced.lock().insert(path.to_owned(), Vec::new());
        }
        Disk.create(path, bytes)
    }

    fn open(&self, path: &Path) -> io::Result<File> {
        Disk.open(path)
    }

    fn sync(&self, file: &File) -> io::Result<()> {
        self.check()?;
        let path = crate::os::path_of(file)?;
        if let Some(synced) = self.synced.lock().get_mut(&path)
            && !(self.skips_votes && path.ends_with("vote"))
        {
            *synced = std::fs::read(path)?;
        }
        Ok(())
    }

    fn sync_mapped(&self, _: &Path, _: Range<u64>, _: &dyn Fn() -> io::Result<()>) -> io::Result<()> {
        self.check()
    }

    fn sync_dir(&self, _: &Path) -> Result<(), store::Error> {
        Ok(())
    }

    fn sync_volume(&self, _: &Path) -> Result<(), store::Error> {
        Ok(())
    }

    fn clear(&self, file: &File, at: u64, bytes: u64) -> io::Result<()> {
        Disk.clear(file, at, bytes)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut synced = self.synced.lock();
        if let Some(bytes) = synced.remove(from) {
            synced.insert(to.to_owned(), bytes);
        }
        Disk.rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        Disk.remove(path)
    }

    fn remove_dir(&self, path: &Path) -> io::Result<()> {
        Disk.remove_dir(path)
    }

    fn space(&self, _: &Path) -> io::Result<DiskSpace> {
        let free_bytes = if self.is_full.load(Ordering::SeqCst) { 0 } else { 1 << 40 };
        Ok(DiskSpace { total_bytes: 1 << 40, free_bytes, ..DiskSpace::default() })
    }
}
