//! Keeps the store of `--keep-on-fail` small. With the default sizes its sparse files add up to 1.5 GB, which an upload reads.
//!
//! Queue and index files are small from the start, which no client can notice. The commit log is cut only after the stop:
//! small log files would expire, and limit the size of a message, so the flag could change a test's result.
//! `config/broker.properties` records the sizes, so that `start` and `store check` need no flags.

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufReader, Read as _, Write as _};
use std::path::{Path, PathBuf};

use anyhow::Context as _;

use crate::config::Settings;
use crate::config::keys::BrokerKeys;
use crate::store::offline::list;

/// Sizes that apply unless the user has set the key.
const SMALL_SIZES: [(&str, &str); 3] =
    [("mappedFileSizeConsumeQueue", "60000"), ("maxHashSlotNum", "20000"), ("maxIndexNum", "80000")];
/// Shortest commit log file; it holds a message of the default `maxMessageSize`.
const LOG_BYTES_MIN: u64 = 8 << 20;
/// Room after the last record for the mark that ends a file.
const END_MARK_BYTES: u64 = 8;

/// The stores of `run`'s own server in the evidence directory.
pub(crate) struct SmallStore {
    /// The master's keys; the other brokers have the same file sizes.
    keys: BrokerKeys,
    roots: Vec<PathBuf>,
}

impl SmallStore {
    /// Gives `settings` small files, if the whole store is in `directory`. A store elsewhere is the user's, and is left alone.
    pub(crate) fn configure(settings: &mut Settings, directory: &Path) -> anyhow::Result<Option<Self>> {
        let (keys, directory) = (&settings.broker, std::path::absolute(directory)?);
        let places =
            [keys.store_root().to_owned(), keys.commit_log_dir(), keys.consume_queue_dir(), keys.index_dir()];
        // A pipe cannot be read a second time.
        let is_piped = settings.choices.config_file.as_deref().is_some_and(crate::os::is_pipe);
        if is_piped || !places.iter().all(|place| place.starts_with(&directory)) {
            return Ok(None);
        }
        // As choices, so that a broker which is stopped and started again gets them too.
        let mut choices = settings.choices.clone();
        let sizes = SMALL_SIZES.iter().filter(|(key, _)| !keys.is_explicit(key));
        choices.set.extend(sizes.map(|&(key, value)| (key.to_owned(), value.to_owned())));
        *settings = Settings::resolve(settings.role, choices)?;
        let brokers = settings.further_brokers().map(|further| &further.keys).chain([&settings.broker]);
        let roots = brokers.map(|keys| keys.store_root().to_owned()).collect();
        Ok(Some(Self { keys: settings.broker.clone(), roots }))
    }

    /// Records the file sizes of the running stores, so that they open after `run` was killed. Blocks.
    pub(crate) fn record_sizes(&self) -> anyhow::Result<()> {
        self.record(self.keys.mapped_file_size_commit_log)
    }

    /// Shrinks the stores once the server has stopped, and records their file sizes. Blocks.
    pub(crate) fn shrink(&self) -> anyhow::Result<()> {
        let cut = self.cut_logs();
        let cut_bytes = cut.as_ref().ok().copied().flatten();
        self.record(cut_bytes.map_or(self.keys.mapped_file_size_commit_log, |bytes| bytes as i32))?;
        for root in &self.roots {
            remove_timer_files(root)
                .with_context(|| format!("cannot shrink the store in {}", root.display()))?;
        }
        cut.map(drop).context("cannot shrink the kept commit log")
    }

    fn record(&self, log_bytes: i32) -> anyhow::Result<()> {
        let sizes = [
            ("mappedFileSizeCommitLog", log_bytes),
            ("mappedFileSizeConsumeQueue", self.keys.mapped_file_size_consume_queue),
            ("maxHashSlotNum", self.keys.max_hash_slot_num),
            ("maxIndexNum", self.keys.max_index_num),
        ];
        self.roots.iter().try_for_each(|root| {
            set_properties(root, &sizes)
                .with_context(|| format!("cannot record the file sizes in {}", root.display()))
        })
    }

    /// Cuts every broker's log to one length, and returns it. A log of several files stays as it is.
    fn cut_logs(&self) -> anyhow::Result<Option<u64>> {
        let mut files = Vec::new();
        for root in &self.roots {
            let of_broker = list(&root.join("commitlog"))?.files;
            if of_broker.len() > 1 {
                return Ok(None);
            }
            files.extend(of_broker);
        }
        let mut bytes = LOG_BYTES_MIN;
        for file in &files {
            bytes = bytes.max((end_of_records(&file.path)? + END_MARK_BYTES).next_multiple_of(1 << 20));
        }
        // After a reset has deleted the log, it begins at a later offset, which must be a multiple of its files' length.
        let fits = |bytes: &u64| files.iter().all(|file| file.offset.unsigned_abs().is_multiple_of(*bytes));
        let present = files.iter().map(|file| file.bytes).min().unwrap_or(0);
        let Some(bytes) = (bytes..present).step_by(1 << 20).find(fits) else { return Ok(None) };
        for file in &files {
            OpenOptions::new().write(true).open(&file.path)?.set_len(bytes)?;
        }
        Ok(Some(bytes))
    }
}

/// Returns where the last record of a log file ends. Each record begins with its length, and zeros follow the last.
fn end_of_records(path: &Path) -> io::Result<u64> {
    let file = File::open(path)?;
    let file_bytes = file.metadata()?.len();
    let (mut reader, mut end, mut length) = (BufReader::new(file), 0, [0; 4]);
    while end + 4 <= file_bytes {
        reader.read_exact(&mut length)?;
        let length = u32::from_be_bytes(length);
        if length == 0 {
            break;
        }
        end += u64::from(length);
        reader.seek_relative(i64::from(length) - 4)?;
    }
    Ok(end)
}

/// Sets keys in a store's `config/broker.properties`, and keeps those that administrators have changed.
fn set_properties(root: &Path, values: &[(&str, i32)]) -> io::Result<()> {
    let path = root.join("config/broker.properties");
    fs::create_dir_all(root.join("config"))?;
    let before = match fs::read(&path) {
        Err(cause) if cause.kind() == io::ErrorKind::NotFound => Vec::new(),
        read => read?,
    };
    let is_replaced =
        |line: &[u8]| values.iter().any(|(key, _)| line.starts_with(format!("{key}=").as_bytes()));
    let mut after = Vec::new();
    for (key, value) in values {
        writeln!(after, "{key}={value}")?;
    }
    after.extend(before.split_inclusive(|byte| *byte == b'\n').filter(|line| !is_replaced(line)).flatten());
    fs::write(path, after)
}

/// Removes the files that a stop writes only for an Apache broker. rmq-lite reads its timers from the commit log.
fn remove_timer_files(root: &Path) -> io::Result<()> {
    let removed = [fs::remove_file(root.join("timerwheel")), fs::remove_dir_all(root.join("timerlog"))];
    let mut errors = removed.into_iter().filter_map(Result::err);
    errors.find(|error| error.kind() != io::ErrorKind::NotFound).map_or(Ok(()), Err)
}
