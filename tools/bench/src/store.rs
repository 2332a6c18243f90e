//! The least that Apache's store format needs for a message: a record with its checksum in the log, an entry in its
//! queue's file, and an entry in the index for its unique key.
//!
//! It checks nothing, flushes nothing, reserves no disk space and cannot be opened again. Records have Apache's size,
//! but their queue offset, hosts and flags stay zero. Each file is one mapping, and a put fails when the log or the
//! index is full.

use std::collections::HashMap;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::SystemTime;

use memmap2::MmapMut;

const LOG_BYTES: usize = 8 << 30;
/// Bytes of the log that get their pages in one system call.
const POPULATED_BYTES: usize = 128 << 10;
/// Bytes by which a queue's file grows.
const QUEUE_BYTES: usize = 6_000_000;
const INDEX_SLOTS: usize = 5_000_000;
const INDEX_ENTRIES: usize = 20_000_000;
/// Bytes of an entry in a queue or in the index.
const ENTRY_BYTES: usize = 20;
/// Bytes of a record before its body.
pub(crate) const HEAD_BYTES: usize = 88;
pub(crate) const MAGIC: u32 = 0xDAA3_20A7;

/// A message to store.
#[derive(Clone, Copy, Debug, Default)]
pub struct Message<'a> {
    /// The topic, which becomes a part of file names.
    pub topic: &'a str,
    /// The queue of that topic.
    pub queue_id: usize,
    /// The key to index; an empty one gets no entry.
    pub key: &'a [u8],
    /// The encoded properties.
    pub properties: &'a [u8],
    /// The body.
    pub body: &'a [u8],
}

/// A stored message.
#[derive(Clone, Copy, Debug)]
pub struct Record<'a> {
    /// The encoded properties.
    pub properties: &'a [u8],
    /// The body.
    pub body: &'a [u8],
}

/// A log, its queues and its index, in one directory.
#[derive(Debug)]
pub struct Store(Mutex<Files>);

#[derive(Debug)]
struct Files {
    directory: PathBuf,
    log: Appended,
    populated: usize,
    slots: MmapMut,
    index: Appended,
    topics: HashMap<Box<str>, Vec<Option<Appended>>, foldhash::fast::RandomState>,
}

impl Store {
    /// Creates the files in a new directory.
    pub fn create(directory: &Path) -> io::Result<Self> {
        fs::create_dir(directory)?;
        Ok(Self(Mutex::new(Files {
            directory: directory.to_owned(),
            log: Appended::create(&directory.join("log"), LOG_BYTES)?,
            populated: 0,
            slots: map(&directory.join("slots"), 4 * INDEX_SLOTS)?,
            index: Appended::create(&directory.join("index"), ENTRY_BYTES * INDEX_ENTRIES)?,
            topics: HashMap::default(),
        })))
    }

    fn files(&self) -> MutexGuard<'_, Files> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Stores a message and returns its offset in its queue.
    pub fn put(&self, message: Message<'_>) -> io::Result<u64> {
        let checksum = crc32fast::hash(message.body) & 0x7FFF_FFFF;
        let key_hash =
            message.topic.bytes().chain(*b"#").chain(message.key.iter().copied()).fold(0, java_hash);
        let now_ms = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64;
        let mut files = self.files();
        let (at, size) = files.append_record(message, checksum, now_ms)?;
        if !message.key.is_empty() {
            files.index_key(key_hash.unsigned_abs(), at)?;
        }
        files.append_entry(message, at, size)
    }

    /// Calls `look` with the message at an offset of a topic's queue 0, if there is one.
    pub fn read<T>(&self, topic: &str, offset: u64, look: impl FnOnce(Record<'_>) -> T) -> Option<T> {
        let files = self.files();
        let queue = files.topics.get(topic)?.first()?.as_ref()?;
        let entry = queue.map[..queue.end].get(offset as usize * ENTRY_BYTES..)?;
        let (at, size) = (u64::from_be_bytes(*entry.first_chunk()?) as usize, number_at(entry, 8)? as usize);
        let record = &files.log.map[at..at + size];
        let (body, rest) = record[HEAD_BYTES..].split_at(number_at(record, HEAD_BYTES - 4)? as usize);
        let properties = &rest[1 + topic.len() + 2..];
        Some(look(Record { properties, body }))
    }
}

impl Files {
    /// Returns the position and the size of the new record.
    fn append_record(&mut self, message: Message<'_>, checksum: u32, now_ms: u64) -> io::Result<(u64, u32)> {
        let Message { topic, queue_id, properties, body, .. } = message;
        let (at, size) = (self.log.end, HEAD_BYTES + body.len() + 1 + topic.len() + 2 + properties.len());
        while self.populated < (at + size).min(LOG_BYTES) {
            // Where the kernel does not know this advice, the pages fault in one by one.
            #[cfg(target_os = "linux")]
            let _ =
                self.log.map.advise_range(memmap2::Advice::PopulateWrite, self.populated, POPULATED_BYTES);
            self.populated += POPULATED_BYTES;
        }
        let mut head = [0; HEAD_BYTES];
        for (from, number) in [(0, size as u32), (4, MAGIC), (8, checksum), (12, queue_id as u32)] {
            head[from..from + 4].copy_from_slice(&number.to_be_bytes());
        }
        head[28..36].copy_from_slice(&(at as u64).to_be_bytes());
        head[56..64].copy_from_slice(&now_ms.to_be_bytes());
        head[84..].copy_from_slice(&(body.len() as u32).to_be_bytes());
        let properties_length = (properties.len() as u16).to_be_bytes();
        self.log.append(&[
            &head,
            body,
            &[topic.len() as u8],
            topic.as_bytes(),
            &properties_length,
            properties,
        ])?;
        Ok((at as u64, size as u32))
    }

    fn index_key(&mut self, hash: u32, record_at: u64) -> io::Result<()> {
        let number = (self.index.end / ENTRY_BYTES + 1) as u32;
        let slot = &mut self.slots[hash as usize % INDEX_SLOTS * 4..][..4];
        self.index.append(&[&hash.to_be_bytes(), &record_at.to_be_bytes(), &[0; 4], slot])?;
        slot.copy_from_slice(&number.to_be_bytes());
        Ok(())
    }

    /// Returns the message's offset in its queue.
    fn append_entry(&mut self, message: Message<'_>, record_at: u64, size: u32) -> io::Result<u64> {
        let Message { topic, queue_id, .. } = message;
        let queues = match self.topics.get_mut(topic) {
            Some(queues) => queues,
            None => self.topics.entry(topic.into()).or_default(),
        };
        if queues.len() <= queue_id {
            queues.resize_with(queue_id + 1, || None);
        }
        let queue = match &mut queues[queue_id] {
            Some(queue) if queue.end < queue.map.len() => queue,
            missing_or_full => {
                let end = missing_or_full.take().map_or(0, |full| full.end);
                let map = map(&self.directory.join(format!("{topic}.{queue_id}")), end + QUEUE_BYTES)?;
                // Without this advice, the first entry would cost a hundred pages of zeros.
                #[cfg(unix)]
                map.advise(memmap2::Advice::Random)?;
                missing_or_full.insert(Appended { map, end })
            }
        };
        let offset = queue.end / ENTRY_BYTES;
        queue.append(&[&record_at.to_be_bytes(), &size.to_be_bytes(), &[0; 8]])?;
        Ok(offset as u64)
    }
}

/// A mapped file that grows at its end.
#[derive(Debug)]
struct Appended {
    map: MmapMut,
    end: usize,
}

impl Appended {
    fn create(path: &Path, bytes: usize) -> io::Result<Self> {
        Ok(Self { map: map(path, bytes)?, end: 0 })
    }

    #[inline]
    fn append(&mut self, pieces: &[&[u8]]) -> io::Result<()> {
        for piece in pieces {
            let room =
                self.map.get_mut(self.end..self.end + piece.len()).ok_or(io::ErrorKind::FileTooLarge)?;
            room.copy_from_slice(piece);
            self.end += piece.len();
        }
        Ok(())
    }
}

fn map(path: &Path, bytes: usize) -> io::Result<MmapMut> {
    let file = File::options().read(true).write(true).create(true).truncate(false).open(path)?;
    file.set_len(bytes as u64)?;
    #[allow(unsafe_code)]
    // SAFETY: nobody else has the file.
    unsafe {
        MmapMut::map_mut(&file)
    }
}

/// One step of Java's `String.hashCode`.
fn java_hash(hash: i32, byte: u8) -> i32 {
    hash.wrapping_mul(31).wrapping_add(byte.into())
}

pub(crate) fn number_at(bytes: &[u8], at: usize) -> Option<u32> {
    Some(u32::from_be_bytes(*bytes.get(at..)?.first_chunk()?))
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn a_full_queue_grows() {
        let parent = tempfile::tempdir().unwrap();
        let store = Store::create(&parent.path().join("store")).unwrap();
        let put = |body| store.put(Message { topic: "a", body, ..Message::default() }).unwrap();
        put(b"first");
        store.files().topics.get_mut("a").unwrap()[0].as_mut().unwrap().end = QUEUE_BYTES;
        assert_eq!(put(b"last"), 300_000);
        let read = |offset| store.read("a", offset, |record| record.body.to_vec()).unwrap();
        assert_eq!([read(0), read(300_000)], [&b"first"[..], b"last"]);
    }

    #[test]
    fn a_put_reaches_the_log_its_queue_and_the_index() {
        let parent = tempfile::tempdir().unwrap();
        let store = Store::create(&parent.path().join("store")).unwrap();
        let put = |topic, key, body| {
            store.put(Message { topic, queue_id: 0, key, properties: b"p", body }).unwrap()
        };
        assert_eq!([put("a", b"k", b"one"), put("b", b"", b"two"), put("a", b"k", b"three")], [0, 0, 1]);

        let read =
            |topic, offset| store.read(topic, offset, |record| [record.properties, record.body].concat());
        assert_eq!(read("a", 1).unwrap(), b"pthree");
        assert_eq!(read("b", 0).unwrap(), b"ptwo");
        assert_eq!((read("a", 2), read("c", 0)), (None, None));

        let files = store.files();
        assert_eq!(number_at(&files.log.map, 8), Some(0x7A6C_86F1), "the CRC-32 of `one`");
        // 94,409 is Java's hash of `a#k`. Its slot names the second entry, and that names the first.
        assert_eq!(number_at(&files.slots, 4 * 94_409), Some(2));
        assert_eq!((files.index.end, number_at(&files.index.map, 36)), (40, Some(1)));
    }
}
