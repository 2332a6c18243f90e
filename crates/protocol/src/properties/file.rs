//! Reads a `.properties` file that a person wrote, such as `broker.conf`.
//!
//! Unlike Java, this reads UTF-8 and UTF-16, and takes ` # ...` after a value for a comment. Each such entry gets a remark,
//! because Apache reads it differently. A store that exists under Java's reading of a path stays in use.

use std::borrow::Cow;
use std::path::Path;

use super::{
    BACKSLASH, HASH, MalformedEscape, Properties, Property, Remark, UTF8_BYTE_ORDER_MARK, is_blank, parse,
    parse_units,
};
use rmq_lite_text::{document, escape};

/// Keys that name the server's data.
const DATA_PATHS: [&str; 9] = [
    "storePathRootDir",
    "storePathCommitLog",
    "storePathConsumeQueue",
    "storePathIndex",
    "storePathDLedgerCommitLog",
    "storeCheckpoint",
    "abortFile",
    "kvConfigPath",
    "configStorePath",
];

/// Reads a configuration file, and asks `has_data` whether a store exists under Java's reading of its paths.
pub fn parse_file(bytes: &[u8], has_data: fn(&Path) -> bool) -> Result<Properties, MalformedEscape> {
    let text = as_utf8(bytes);
    let stripped = text.strip_prefix(UTF8_BYTE_ORDER_MARK);
    let units: Vec<u16> = stripped.unwrap_or(&text).iter().map(|&byte| u16::from(byte)).collect();
    let mut properties = parse_units(&units, read_typed)?;
    if let Cow::Owned(_) = text {
        let text = "the file is UTF-16, which Apache cannot read; save it as UTF-8".to_owned();
        properties.remarks.insert(0, Remark { line: 1, text });
    } else if stripped.is_some() {
        properties.remarks.insert(0, super::byte_order_mark_remark());
    }
    if let Ok(as_java) = parse(bytes) {
        keep_existing_data(&mut properties, &as_java, has_data);
    }
    Ok(properties)
}

/// Converts UTF-16, and returns any other text as it is.
pub(super) fn as_utf8(bytes: &[u8]) -> Cow<'_, [u8]> {
    match document::decode(bytes) {
        Ok(Cow::Owned(text)) => Cow::Owned(text.into_bytes()),
        _ => Cow::Borrowed(bytes),
    }
}

/// Returns where a comment starts in an entry: at a `#` after a blank that is not escaped.
pub(super) fn comment_start(logical: &[u16]) -> Option<usize> {
    let mut escaped = false;
    let blank = logical.windows(2).position(|pair| {
        let starts = !escaped && is_blank(pair[0]) && pair[1] == HASH;
        escaped = pair[0] == BACKSLASH && !escaped;
        starts
    });
    blank.map(|blank| blank + 1)
}

/// Reads one entry. The encoding is decided for each entry, so that a comment in another encoding changes nothing.
fn read_typed(line: u32, logical: &[u16], remarks: &mut Vec<Remark>) -> Result<Property, MalformedEscape> {
    let comment = comment_start(logical);
    let logical = &logical[..comment.unwrap_or(logical.len())];
    let bytes: Vec<u8> = logical.iter().map(|&unit| unit as u8).collect();
    let utf8 = std::str::from_utf8(&bytes).ok().filter(|text| !text.is_ascii());
    let mut entry = match utf8 {
        Some(text) => super::entry(line, &text.encode_utf16().collect::<Vec<_>>())?,
        None => super::read_as_java(line, logical, remarks)?,
    };
    let key = escape::line(&entry.key);
    if utf8.is_some() {
        let text = format!(
            "{key} is read as UTF-8; Apache reads ISO-8859-1, so write \\uXXXX escapes in a file that both use"
        );
        remarks.push(Remark { line, text });
    }
    if comment.is_some() {
        let text = format!(
            "the comment after {key} is ignored, but Apache reads it as part of the value; move it to \
             its own line, or write \\# for a # in the value"
        );
        remarks.push(Remark { line, text });
        entry.value.truncate(entry.value.trim_end().len());
    }
    if is_quoted(&entry.value) {
        let text = format!("the quotes around the value of {key} are part of the value; remove them");
        remarks.push(Remark { line, text });
    }
    Ok(entry)
}

/// Says whether a value is in quotes, which mean nothing in this format.
pub fn is_quoted(value: &str) -> bool {
    let value = value.trim();
    value.len() >= 2
        && ['"', '\''].into_iter().any(|quote| value.starts_with(quote) && value.ends_with(quote))
}

/// If data exists under Java's reading of one path, uses that reading for all paths: they belong to one store.
fn keep_existing_data(properties: &mut Properties, as_java: &Properties, has_data: fn(&Path) -> bool) {
    let differing =
        properties.effective().filter(|entry| DATA_PATHS.contains(&&*entry.key)).filter_map(|entry| {
            let old = as_java.get(&entry.key)?.trim();
            (old != entry.value.trim()).then_some((entry.line, old))
        });
    let differing: Vec<(u32, &str)> = differing.collect();
    if !differing.iter().any(|(_, old)| has_data(Path::new(old))) {
        return;
    }
    for entry in &mut properties.entries {
        let Some((line, old)) = differing.iter().find(|(line, _)| *line == entry.line) else { continue };
        let reading = if old.is_ascii() { "with its comment" } else { "read as ISO-8859-1" };
        let new = std::mem::replace(&mut entry.value, (*old).to_owned());
        let text = format!(
            "{}: a store already exists under the old spelling of the path ({reading}), so \"{}\" stays in use; to use \
             \"{}\", stop the server and move the data there",
            entry.key,
            escape::line(old),
            escape::line(new.trim()),
        );
        properties.remarks.retain(|remark| remark.line != *line);
        properties.remarks.push(Remark { line: *line, text });
    }
}
