//! Checks the files below `config/` and those of the timers: whether they can be read, and whether offsets lie within
//! their queues.

use std::path::{Path, PathBuf};

use serde_json::Value;

use super::Check;
use crate::broker::access::{ACL_FILE, read_stored};
use crate::broker::name::SCHEDULE_TOPIC;
use crate::broker::persist::PersistError;
use crate::collect::CollectTree as _;
use crate::store::Error;
use crate::store::offline::list;
use crate::store::timer::TimerCheckpoint;
use crate::wire::body::offset::{ConsumerOffsetSerializeWrapper, DelayOffsetSerializeWrapper};
use crate::wire::body::topic::TopicConfigSerializeWrapper;
use crate::wire::fastjson;

/// Largest configuration file that is read.
const CONFIG_BYTES_MAX: u64 = 128 << 20;
/// The problem of a file that has only whitespace.
const EMPTY_FILE: &str = "an empty file";

impl Check<'_> {
    /// Reads the configuration files, and keeps the names of topics for the checks that follow.
    pub(super) fn config(&mut self) -> Result<(), Error> {
        let dir = self.options.root.join("config");
        let Ok(listed) = std::fs::read_dir(&dir) else {
            self.report.note(
                &dir,
                "the configuration is missing; the next start will use default topics and groups",
            );
            return Ok(());
        };
        let mut paths: Vec<_> = listed
            .flatten()
            .filter(|entry| !crate::os::is_ignored_file(&entry.file_name()))
            .map(|entry| entry.path())
            .collect();
        paths.sort_unstable();
        for path in paths {
            if path.ends_with(ACL_FILE) {
                self.users(&dir);
            } else if path.extension().is_some_and(|extension| extension == "json")
                && let Err(problem) = read_json::<Value>(&path)
            {
                let backup = with_suffix(&path, ".bak");
                let what = if read_json::<Value>(&backup).is_ok() {
                    "the file is unreadable; the next start will use its .bak"
                } else if is_blank(&path) && is_blank(&backup) {
                    "the file is empty and has no readable .bak; the next start will continue without its content"
                } else {
                    "the file is unreadable and has no readable .bak; the server will not start"
                };
                self.report.differs(&path, None, what, "JSON in Apache's format", problem);
            }
        }
        let path = dir.join("topics.json");
        if path.exists() || with_suffix(&path, ".bak").exists() {
            let read = read_json::<TopicConfigSerializeWrapper>(&path);
            match read.or_else(|_| read_json::<TopicConfigSerializeWrapper>(&with_suffix(&path, ".bak"))) {
                Ok(topics) => self.topics = Some(topics.topic_config_table.into_keys().collect_tree()),
                Err(problem) => {
                    self.report.differs(
                        &path,
                        None,
                        "the file has no topic table",
                        "topicConfigTable",
                        problem,
                    );
                }
            }
        }
        Ok(())
    }

    /// Reads the stored users as a start does.
    fn users(&mut self, dir: &Path) {
        let problem = match read_stored(dir) {
            Ok(users) => rmq_lite_acl::user::check_all(&users).err().map(String::from),
            Err(PersistError::Io { cause, .. }) => Some(cause.to_string()),
            Err(cause) => Some(cause.to_string()),
        };
        if let Some(problem) = problem {
            let what = "the stored users are unreadable; the server will not start until the file is repaired, or \
                        deleted with all its users";
            self.report.differs(&dir.join(ACL_FILE), None, what, "JSON with a list of users", problem);
        }
    }

    /// Compares committed offsets with the ends of the queues.
    pub(super) fn offsets(&mut self) -> Result<(), Error> {
        let dir = self.options.root.join("config");
        let path = dir.join("consumerOffset.json");
        if let Ok(file) = read_json::<ConsumerOffsetSerializeWrapper>(&path) {
            for (key, queues) in file.offset_table {
                let (topic, group) = key.split_once('@').unwrap_or((&key, ""));
                for (queue_id, offset) in queues {
                    self.offset(
                        &path,
                        &format!("group \"{group}\" on topic \"{topic}\""),
                        topic,
                        queue_id,
                        offset,
                    )?;
                }
            }
        }
        let path = dir.join("delayOffset.json");
        if let Ok(file) = read_json::<DelayOffsetSerializeWrapper>(&path) {
            for (level, offset) in file.offset_table {
                self.offset(&path, &format!("delay level {level}"), SCHEDULE_TOPIC, level - 1, offset)?;
            }
        }
        Ok(())
    }

    fn offset(
        &mut self,
        path: &Path,
        whose: &str,
        topic: &str,
        queue_id: i32,
        offset: i64,
    ) -> Result<(), Error> {
        let Some(queue) = self.queues.queues.get_mut(&(topic.to_owned(), queue_id)) else { return Ok(()) };
        // The place before the offset must be in use, unless the queue is empty.
        let before = if offset > 0 { queue.entry(offset - 1)? } else { None };
        let is_beyond = offset > queue.first() && before.is_none_or(|entry| entry.is_unused());
        if offset < 0 || is_beyond {
            let expected = format!("an offset within queue {queue_id}");
            let what = format!("the offset of {whose} is outside its queue");
            if self.unclean {
                self.report.note(path, format!("{what}: {offset}"));
            } else {
                self.report.differs(path, None, &what, expected, offset.to_string());
            }
        }
        Ok(())
    }

    pub(super) fn timers(&mut self) -> Result<(), Error> {
        let path = self.options.root.join("config/timercheck");
        match TimerCheckpoint::load(&path) {
            Ok(None) if path.exists() => {
                let found = std::fs::metadata(&path).map_or(0, |meta| meta.len());
                self.report.differs(
                    &path,
                    None,
                    "the timer checkpoint is truncated",
                    "4096 bytes",
                    format!("{found} bytes"),
                );
            }
            Ok(Some((checkpoint, _))) if checkpoint.last_timer_queue_offset < 0 => {
                self.report.damage(&path, Some(16), "the timer queue offset is negative");
            }
            Ok(_) => {}
            Err(source) => return Err(Error::Io { path, action: "read", source }),
        }
        let listing = list(&self.options.root.join("timerlog"))?;
        for foreign_file in &listing.foreign_files {
            self.report.damage(foreign_file, None, "unexpected file in the timer log directory");
        }
        for two in listing.files.windows(2) {
            if two[0].end() != two[1].offset {
                let expected = format!("{:020}", two[0].end());
                self.report.differs(
                    &two[1].path,
                    None,
                    "the previous timer log file is missing or truncated",
                    expected,
                    format!("{:020}", two[1].offset),
                );
            }
        }
        Ok(())
    }
}

fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}

/// Says whether a start treats the file as missing.
fn is_blank(path: &Path) -> bool {
    !path.exists() || read_json::<Value>(path).is_err_and(|problem| problem == EMPTY_FILE)
}

fn read_json<T: serde::de::DeserializeOwned>(path: &Path) -> Result<T, String> {
    let meta = std::fs::metadata(path).map_err(|cause| cause.to_string())?;
    if meta.len() > CONFIG_BYTES_MAX {
        return Err(format!("a file of {} bytes", meta.len()));
    }
    let text = std::fs::read(path).map_err(|cause| cause.to_string())?;
    if text.iter().all(u8::is_ascii_whitespace) {
        return Err(EMPTY_FILE.to_owned());
    }
    if text.iter().all(|&byte| byte == 0) {
        return Err("only zeros".to_owned());
    }
    fastjson::from_slice(&text).map_err(|cause| cause.to_string())
}
