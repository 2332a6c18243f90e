//! The floor of a persistent store with many queues: the file operations that Apache's format needs, without a broker.
//!
//! It creates a directory and a file with one entry for each queue, flushes them, appends to them in turn, and removes
//! them. It maps as many files as a process usually may, and opens the others for each entry. All times are elapsed
//! times of one thread, and leave out the flush of the queues.
//!
//! A topic must be on the disk before its first message is acknowledged, and Apache keeps all topics in one file. So
//! `create_ms` includes one flushed rewrite of that file for as many topics as the benchmark has sends in flight.
//!
//! `queue_files DIRECTORY TOPICS` prints `create_ms`, `topics_file_ms` (a part of it), `append_us` and `remove_ms` as JSON.
//! The directory must not exist.

use std::error::Error;
use std::fs::{self, File};
use std::io::{self, Seek as _, SeekFrom, Write as _};
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use memmap2::{MmapMut, MmapOptions};

const QUEUES: usize = 8;
const FILE_BYTES: u64 = 6_000_000;
const ENTRY: [u8; 20] = [1; 20];
/// Linux allows 65,530 by default.
const MAPPINGS_MAX: usize = 61_000;
/// Passes that append an entry to each queue.
const PASSES: usize = 9;
const SENDS_IN_FLIGHT: usize = 32;
/// Bytes of one topic in `topics.json`.
const TOPIC_BYTES: usize = 200;

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [directory, topics] = &arguments[..] else {
        return Err("usage: queue_files DIRECTORY TOPICS".into());
    };
    let (directory, topics) = (Path::new(directory), topics.parse::<NonZeroUsize>()?.get());
    let (count, topics_text) = (topics * QUEUES, vec![b't'; topics * TOPIC_BYTES]);
    fs::create_dir(directory)?;

    let began = Instant::now();
    let (mut queues, mut topics_file_ms) = (Vec::with_capacity(count), 0.0);
    // The benchmark sends to the first queue of every topic, then to the second, and so on.
    for number in 0..count {
        let queue = directory.join(format!("topic-{}/{}", number % topics, number / topics));
        queues.push(Queue::create(&queue, number < MAPPINGS_MAX)?);
        let created = queues.len();
        if created == topics || created < topics && created.is_multiple_of(SENDS_IN_FLIGHT) {
            let began = Instant::now();
            replace_topics_file(directory, &topics_text[..created * TOPIC_BYTES])?;
            topics_file_ms += began.elapsed().as_secs_f64() * 1e3;
        }
    }
    let create_ms = began.elapsed().as_secs_f64() * 1e3;

    sync(directory)?;
    let mut passes = Vec::with_capacity(PASSES);
    for index in 1..=PASSES {
        let began = Instant::now();
        queues.iter_mut().try_for_each(|queue| queue.write(index))?;
        passes.push(began.elapsed());
    }
    // The median leaves out the first pass, which faults on every flushed page. A server pays that after each flush.
    passes.sort();
    let append_us = passes[PASSES / 2].as_secs_f64() * 1e6 / count as f64;

    let began = Instant::now();
    drop(queues);
    fs::remove_dir_all(directory)?;
    let remove_ms = began.elapsed().as_secs_f64() * 1e3;
    println!(
        r#"{{"create_ms":{create_ms:.1},"topics_file_ms":{topics_file_ms:.1},"append_us":{append_us:.3},"remove_ms":{remove_ms:.1}}}"#
    );
    Ok(())
}

fn replace_topics_file(directory: &Path, text: &[u8]) -> io::Result<()> {
    let temporary = directory.join("topics.json.tmp");
    let mut file = File::create_new(&temporary)?;
    file.write_all(text)?;
    file.sync_data()?;
    fs::rename(temporary, directory.join("topics.json"))?;
    File::open(directory)?.sync_all()
}

fn sync(directory: &Path) -> Result<(), Box<dyn Error>> {
    let status = Command::new("sync").arg("--file-system").arg(directory).status()?;
    if status.success() { Ok(()) } else { Err("sync failed".into()) }
}

enum Queue {
    Mapped(MmapMut),
    Closed(PathBuf),
}

impl Queue {
    fn create(directory: &Path, is_mapped: bool) -> io::Result<Self> {
        fs::create_dir_all(directory)?;
        let path = directory.join("00000000000000000000");
        let mut file = File::create_new(&path)?;
        file.set_len(FILE_BYTES)?;
        file.write_all(&ENTRY)?;
        if !is_mapped {
            return Ok(Self::Closed(path));
        }
        #[allow(unsafe_code)]
        // SAFETY: nobody else has the file.
        unsafe { MmapOptions::new().len(4_096).map_mut(&file) }.map(Self::Mapped)
    }

    fn write(&mut self, index: usize) -> io::Result<()> {
        let at = index * ENTRY.len();
        match self {
            Self::Mapped(page) => (&mut page[at..]).write_all(&ENTRY),
            Self::Closed(path) => {
                let mut file = File::options().write(true).open(path)?;
                file.seek(SeekFrom::Start(at as u64))?;
                file.write_all(&ENTRY)
            }
        }
    }
}
