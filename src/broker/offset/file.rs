//! The two files of the consumer offsets.
//!
//! With `enableLmq` Apache keeps all offsets in `lmqConsumerOffset.json` and ignores `consumerOffset.json`; without it, the
//! other way round. This broker works with the latter, and a clean stop writes a marked copy as the former. Apache drops the
//! mark when it saves, which tells the next start here to take the offsets from there.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::Read as _;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::broker::OFFSETS_FILE;
use crate::store::lmq::is_lmq;
use crate::store::persist::{self, PersistError};
use crate::wire::body::data_version::DataVersion;
use crate::wire::body::offset::ConsumerOffsetSerializeWrapper;
use crate::wire::fastjson;

/// The file that Apache uses with `enableLmq`.
const LMQ_FILE: &str = "lmqConsumerOffset.json";
/// How the copy begins.
const MARK: &str = "{\n\t\"writtenByRmqLite\":true,";
/// By how much `consumerOffset.json` must be newer to count as newer: copying a directory changes the times.
const COPY_TOLERANCE: Duration = Duration::from_secs(2);

/// The content of `lmqConsumerOffset.json`.
#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct LmqOffsets {
    data_version: DataVersion,
    /// `topic@group` to the offset in queue 0, for groups that are named like an LMQ.
    lmq_offset_table: BTreeMap<String, i64>,
    offset_table: BTreeMap<String, BTreeMap<i32, i64>>,
}

/// The offsets in lite topics: each group with its lite topics and offsets.
pub(super) type LiteRows = Vec<(String, Vec<(Arc<str>, i64)>)>;

/// Reads the offsets from the file that was written last; also says whether that is Apache's `lmqConsumerOffset.json`.
pub(crate) fn load(config_dir: &Path) -> Result<(ConsumerOffsetSerializeWrapper, bool), PersistError> {
    let (plain, lmq) = (config_dir.join(OFFSETS_FILE), config_dir.join(LMQ_FILE));
    let mut head = [0; MARK.len()];
    let is_apaches = std::fs::File::open(&lmq)
        .is_ok_and(|mut file| file.read_exact(&mut head).is_err() || head != MARK.as_bytes());
    let modified = |path: &Path| std::fs::metadata(path).and_then(|about| about.modified()).ok();
    if is_apaches
        && modified(&lmq).map(|at| at + COPY_TOLERANCE) >= modified(&plain)
        && let Some(LmqOffsets { data_version, lmq_offset_table, mut offset_table }) = persist::load(&lmq)?
    {
        for (key, offset) in lmq_offset_table {
            offset_table.entry(key).or_default().insert(0, offset);
        }
        return Ok((ConsumerOffsetSerializeWrapper { data_version, offset_table }, true));
    }
    Ok((persist::load(&plain)?.unwrap_or_default(), false))
}

/// Writes `consumerOffset.json`, given its text without the lite topics.
pub(super) fn save(file: &Path, ordinary: &str, lite: &LiteRows) -> Result<(), PersistError> {
    if lite.is_empty() {
        return persist::save_text(file, ordinary);
    }
    persist::save_text(file, &with_lite_rows(ordinary.to_owned(), lite))
}

/// Writes the copy for an Apache broker with `enableLmq`, unless it is up to date or there are no offsets.
pub(super) fn save_copy(
    config_dir: &Path,
    ordinary: ConsumerOffsetSerializeWrapper,
    mut lite: LiteRows,
) -> Result<(), PersistError> {
    let path = config_dir.join(LMQ_FILE);
    if ordinary.offset_table.is_empty() && lite.is_empty() && !path.exists() {
        return Ok(());
    }
    let mut copy = LmqOffsets { offset_table: ordinary.offset_table, ..LmqOffsets::default() };
    for (key, queues) in &copy.offset_table {
        if key.rsplit_once('@').is_some_and(|(_, group)| is_lmq(group)) {
            copy.lmq_offset_table.extend(queues.get(&0).map(|offset| (key.clone(), *offset)));
        }
    }
    copy.offset_table.retain(|key, _| !copy.lmq_offset_table.contains_key(key));
    for (group, rows) in lite.extract_if(.., |(group, _)| is_lmq(group)) {
        copy.lmq_offset_table.extend(rows.iter().map(|(name, offset)| (format!("{name}@{group}"), *offset)));
    }
    let text = with_lite_rows(fastjson::to_string_pretty(&copy).replacen('{', MARK, 1), &lite);
    if std::fs::read(&path).is_ok_and(|former| former == text.as_bytes()) {
        return Ok(());
    }
    persist::save_text(&path, &text)
}

/// Adds rows to the text of a file that ends with its `offsetTable`. A map of 100,000 rows would take several times the
/// memory of their text.
fn with_lite_rows(mut text: String, lite: &LiteRows) -> String {
    if lite.is_empty() {
        return text;
    }
    for _closing_brace in 0..2 {
        text.truncate(text.trim_end().len() - 1);
    }
    text.truncate(text.trim_end().len());
    for (group, rows) in lite {
        for (name, offset) in rows {
            let comma = if text.ends_with('{') { "" } else { "," };
            let _ = write!(
                text,
                "{comma}\n\t\t{}:{{0:{offset}}}",
                fastjson::to_string(&format!("{name}@{group}"))
            );
        }
    }
    text + "\n\t}\n}"
}
