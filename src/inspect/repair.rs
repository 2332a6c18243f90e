//! Makes a damaged store one that starts and serves every message that can still be read.
//!
//! In comes what [`super::check`] found. Before anything is changed, the bytes in question are copied, or the files
//! moved, to a new directory beside the store. Then:
//!
//! - bytes of the log that are no message, with good messages behind them, are overwritten by a record that brokers
//!   skip: a message of a rolled-back transaction, or the end of the file;
//! - without good messages behind them, the log is cut there;
//! - a missing file of the log is created without content; one of the wrong length is moved out and replaced by a copy
//!   of the right length;
//! - files that do not belong into the log are moved out;
//! - consume queues, index, checkpoint and abort file are moved out: the next start makes them again from the log; a
//!   lost message leaves its place in the queue empty. Without the checkpoint, that start rebuilds the LMQs too.
//!
//! Configuration files are not touched: a start takes the `.bak` of one that is broken.

use std::fs::{self, File};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};

use super::check::{self, BadRange, Report};
use crate::os::{self, FileExt as _};
use crate::store::StoreOptions;
use crate::store::offline::{DirFile, list};
use crate::wire::message::{MAGIC_BLANK, NewRecord, body_crc, sys_flag};

/// Topic of the records that cover damage; they get no entry in any queue or index.
const TOPIC: &str = "RMQ_LITE_REPAIRED";
/// Longest such record; longer damage gets several.
const COVER_BYTES_MAX: i64 = 1 << 20;
/// Bytes that are copied at a time.
const COPY_BYTES: u64 = 1 << 20;

/// What a repair did.
#[derive(Debug)]
pub(crate) struct Repaired {
    /// Directory with everything that was taken out.
    pub(crate) backup: PathBuf,
    /// What was done, in words and in order.
    pub(crate) steps: Vec<String>,
}

/// Repairs a store that has damage. The caller must have the store to itself, and says in `length_is_said` whether the
/// user named the length of the log's files. Refuses, before anything is changed, when that length is needed and the
/// files do not show it.
pub(crate) fn repair(
    options: &StoreOptions,
    report: &Report,
    length_is_said: bool,
    now_ms: i64,
    listener: super::Listener<'_>,
) -> anyhow::Result<Repaired> {
    if let [only] = &*list(&options.commit_log_dir)?.files
        && !length_is_said
        && only.bytes != StoreOptions::default().commit_log_file_bytes
        && report.bad_ranges.iter().any(|range| range.to == only.end())
    {
        bail!(
            "{} has {} bytes and ends inside a message, so it may be truncated; pass the original file \
             size with `--set mappedFileSizeCommitLog=BYTES`",
            only.path.display(),
            only.bytes
        );
    }
    let mut name = options.root.as_os_str().to_owned();
    let stamp = jiff::Timestamp::from_millisecond(now_ms)?.to_zoned_datetime(jiff::tz::TimeZone::system());
    name.push(format!(".repair-{}", stamp.strftime("%Y%m%d-%H%M%S")));
    let backup = PathBuf::from(name);
    fs::create_dir(&backup)
        .and_then(|()| os::make_private(&backup))
        .with_context(|| format!("cannot create {}", backup.display()))?;
    let mut done = Repaired { backup, steps: Vec::new() };
    right_files(options, &mut done)?;
    // Every file has its length and place now, so all remaining damage lies within single files.
    let report = check::check(options, listener)?;
    let files = list(&options.commit_log_dir)?.files;
    for range in &report.bad_ranges {
        let tail = range.from >= report.figures.log_ends;
        if tail || !cover(&files, *range, &mut done)? {
            cut(&files, range.from, &mut done)?;
            break;
        }
    }
    for path in
        [&options.consume_queue_dir, &options.index_dir, &options.checkpoint_file, &options.abort_file]
    {
        if path.exists() {
            take_out(path, &mut done, "the next start will rebuild it")?;
        }
    }
    Ok(done)
}

/// Moves a file or directory to the backup.
fn take_out(path: &Path, done: &mut Repaired, why: &str) -> anyhow::Result<()> {
    let to = done.backup.join(path.file_name().context("the path has no file name")?);
    fs::rename(path, &to).with_context(|| format!("cannot move {} to {}", path.display(), to.display()))?;
    done.steps.push(format!("moved {} to the backup: {why}", path.display()));
    Ok(())
}

/// Copies bytes of a file to the backup.
fn keep(file: &DirFile, at: u64, bytes: u64, done: &Repaired) -> anyhow::Result<()> {
    let name = file.path.file_name().unwrap_or_default().to_string_lossy();
    let target = done.backup.join(format!("{name}.bytes-{at}-{}", at + bytes));
    let to = File::create(&target)?;
    os::set_sparse_len(&to, bytes)?;
    copy(&File::open(&file.path)?, at, bytes, &to)
        .with_context(|| format!("cannot write {}", target.display()))
}

/// Copies bytes to the beginning of `to`, a new file that has its final length, and syncs it.
fn copy(from: &File, at: u64, bytes: u64, to: &File) -> io::Result<()> {
    let mut copied = 0;
    while copied < bytes {
        let mut piece = vec![0; COPY_BYTES.min(bytes - copied) as usize];
        from.read_exact_at(&mut piece, at + copied)?;
        // Zeros are skipped, so that bytes which were never written take no space in the copy either.
        if piece.iter().any(|&byte| byte != 0) {
            to.write_all_at(&piece, copied)?;
        }
        copied += piece.len() as u64;
    }
    to.sync_all()
}

/// Gives every file of the log its right length and place.
fn right_files(options: &StoreOptions, done: &mut Repaired) -> anyhow::Result<()> {
    let file_bytes = options.commit_log_file_bytes;
    let listing = list(&options.commit_log_dir)?;
    for foreign_file in listing.foreign_files.iter().filter(|foreign_file| !foreign_file.is_dir()) {
        take_out(foreign_file, done, "it is not a commit log file")?;
    }
    let mut expected = listing.files.first().map_or(0, |file| file.offset);
    let count = listing.files.len();
    for (number, file) in listing.files.iter().enumerate() {
        ensure!(
            file.offset >= expected && (file.offset - expected).unsigned_abs().is_multiple_of(file_bytes),
            "{} overlaps the previous file; move one of them away manually",
            file.path.display()
        );
        while expected < file.offset {
            let path = options.commit_log_dir.join(format!("{expected:020}"));
            let made = File::create_new(&path)?;
            os::set_sparse_len(&made, file_bytes)?;
            blank(&made, 0, file_bytes)?;
            done.steps.push(format!("created an empty {} in place of the missing file", path.display()));
            expected = expected.saturating_add_unsigned(file_bytes);
        }
        expected = expected.saturating_add_unsigned(file_bytes);
        let last_is_empty = file.bytes == 0 && number + 1 == count;
        if file.bytes != file_bytes && !last_is_empty {
            let why = format!("it has {} bytes instead of {file_bytes}", file.bytes);
            take_out(&file.path, done, &why)?;
            let taken = File::open(done.backup.join(file.path.file_name().unwrap_or_default()))?;
            let made = File::create_new(&file.path)?;
            os::set_sparse_len(&made, file_bytes)?;
            copy(&taken, 0, file.bytes.min(file_bytes), &made)?;
            done.steps.push(format!("recreated {} from the readable data", file.path.display()));
        }
    }
    Ok(())
}

/// Writes a BLANK, which marks the end of a file's messages.
fn blank(file: &File, at: u64, bytes: u64) -> io::Result<()> {
    let mut end = (bytes as i32).to_be_bytes().to_vec();
    end.extend_from_slice(&MAGIC_BLANK.to_be_bytes());
    file.write_all_at(&end, at)?;
    file.sync_all()
}

/// Overwrites damage with records that brokers skip; says whether that was possible.
fn cover(files: &[DirFile], range: BadRange, done: &mut Repaired) -> anyhow::Result<bool> {
    let Some(file) = files.iter().find(|file| (file.offset..file.end()).contains(&range.from)) else {
        return Ok(false);
    };
    let (at, bytes) = ((range.from - file.offset) as u64, (range.to - range.from) as u64);
    let to_the_end = range.to == file.end();
    let empty = record(&[], range);
    let least = empty.encoded_len()? as i64;
    if (to_the_end && bytes < 8) || (!to_the_end && range.to - range.from < least) {
        return Ok(false);
    }
    keep(file, at, bytes, done)?;
    let opened = File::options().write(true).open(&file.path)?;
    if to_the_end {
        blank(&opened, at, bytes)?;
    } else {
        let mut from = range.from;
        while from < range.to {
            let left = range.to - from;
            // What is left after this piece must have room for a record, too.
            let piece = if left <= COVER_BYTES_MAX { left } else { COVER_BYTES_MAX.min(left - least) };
            let body = vec![0; (piece - least) as usize];
            let cover = record(&body, BadRange { from, ..range });
            let mut encoded = vec![0; piece as usize];
            cover.encode(cover.encoded_len()?, &mut encoded);
            opened.write_all_at(&encoded, (from - file.offset) as u64)?;
            from += piece;
        }
        opened.sync_all()?;
    }
    done.steps.push(format!(
        "marked {} bytes at physical offset {} of the commit log to be skipped",
        bytes, range.from
    ));
    Ok(true)
}

fn record(body: &[u8], range: BadRange) -> NewRecord<'_> {
    let nobody = SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0));
    NewRecord {
        body_crc: body_crc(body),
        queue_id: 0,
        flag: 0,
        queue_offset: 0,
        physical_offset: range.from,
        sys_flag: sys_flag::TRANSACTION_ROLLBACK,
        born_timestamp: range.before_ms,
        born_host: nobody,
        store_timestamp: range.before_ms,
        store_host: nobody,
        reconsume_times: 0,
        prepared_transaction_offset: 0,
        body,
        topic: TOPIC,
        properties: &[],
    }
}

/// Cuts the log off at a physical offset.
fn cut(files: &[DirFile], at: i64, done: &mut Repaired) -> anyhow::Result<()> {
    for file in files.iter().rev() {
        if file.offset >= at && file.offset != files[0].offset {
            take_out(&file.path, done, "it comes after the last valid message")?;
        } else if file.end() > at {
            let within = (at - file.offset) as u64;
            keep(file, within, file.bytes - within, done)?;
            // Truncating the file and extending it again makes the cut part read as zeros.
            let opened = File::options().write(true).open(&file.path)?;
            opened.set_len(within)?;
            os::set_sparse_len(&opened, file.bytes)?;
            opened.sync_all()?;
            done.steps.push(format!("truncated the commit log at physical offset {at}"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
