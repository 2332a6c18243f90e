//! Reads the files and request bodies that people write: YAML, JSON and JSON Lines.
//!
//! [`decode`] turns bytes into text, and [`read`] turns text into [`Item`]s, one at a time, so that a long file is never
//! in memory as a tree. Every [`Node`] knows its line and keeps numbers as they were typed. The caller says which fields
//! exist ([`Node::fields`]). Every [`Error`] names the line and the fix. `docs/files.md` describes the formats for users.

use std::borrow::Cow;

use crate::{CodedText, coded};

pub mod expected;
mod explain;
mod json;
mod node;
mod tree;
mod yaml;

pub use explain::{explain, explain_without_line, wrong_field};
pub use node::{Content, Field, Fields, Node, same_name};

/// Most characters of a user's text that an error repeats.
const QUOTED_CHARS_MAX: usize = 60;

/// A mistake in a document.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {text}")]
pub struct Error {
    /// Counted from one.
    pub line: usize,
    /// What is wrong and how to fix it.
    pub text: CodedText,
    /// Whether the text ended inside a JSON value, so that more input could complete it.
    pub is_incomplete: bool,
}

impl Error {
    pub fn new(line: usize, text: impl Into<CodedText>) -> Self {
        Self { line, text: text.into(), is_incomplete: false }
    }
}

impl From<Error> for CodedText {
    fn from(error: Error) -> Self {
        error.text.at_line(error.line)
    }
}

/// A top-level value, an element of a top-level list, or an element of a section.
pub struct Item {
    /// The section that it is in: `messages` for an element of `{"messages": [...]}`.
    pub section: Option<&'static str>,
    pub node: Node,
}

/// Takes the items of a document.
pub type Sink<'a> = &'a mut dyn FnMut(Item) -> Result<(), Error>;

/// Decodes UTF-8 or UTF-16, which Windows PowerShell writes, and drops a byte order mark.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, Error> {
    let line_after = |before: &[u8]| 1 + memchr::memchr_iter(b'\n', before).count();
    let Some((units, unit_of)) = utf16(bytes) else {
        let bytes = bytes.strip_prefix(b"\xEF\xBB\xBF").unwrap_or(bytes);
        return std::str::from_utf8(bytes).map(Cow::Borrowed).map_err(|cause| {
            Error::new(
                line_after(&bytes[..cause.valid_up_to()]),
                coded!("text-not-utf8", "the text is not UTF-8; save it as UTF-8"),
            )
        });
    };
    let (pairs, odd) = units.as_chunks::<2>();
    let mut text = String::with_capacity(pairs.len());
    let broken = |text: &str| {
        Error::new(
            line_after(text.as_bytes()),
            coded!("text-not-utf16", "the text is not valid UTF-16; save it as UTF-8"),
        )
    };
    for letter in char::decode_utf16(pairs.iter().copied().map(unit_of)) {
        let letter = letter.ok().filter(|letter| *letter != '\0').ok_or_else(|| broken(&text))?;
        text.push(letter);
    }
    if odd.is_empty() { Ok(Cow::Owned(text)) } else { Err(broken(&text)) }
}

/// Says whether a text that starts with these bytes is UTF-16.
pub fn is_utf16(bytes: &[u8]) -> bool {
    utf16(bytes).is_some()
}

type ByteOrder = fn([u8; 2]) -> u16;

/// Recognizes UTF-16 by its byte order mark, or by the zero byte of a first character that is ASCII.
fn utf16(bytes: &[u8]) -> Option<(&[u8], ByteOrder)> {
    match bytes {
        [0xFF, 0xFE, rest @ ..] => Some((rest, u16::from_le_bytes)),
        [0xFE, 0xFF, rest @ ..] => Some((rest, u16::from_be_bytes)),
        [1..=0x7F, 0, ..] => Some((bytes, u16::from_le_bytes)),
        [0, 1..=0x7F, ..] => Some((bytes, u16::from_be_bytes)),
        _ => None,
    }
}

/// Passes each item of `text`, which starts on line `first_line`, to `each`.
///
/// A top-level object may hold lists named by `sections`; their elements are items too.
pub fn read(text: &str, first_line: usize, sections: &[&'static str], each: Sink<'_>) -> Result<(), Error> {
    // Some Windows tools end a file with Ctrl-Z.
    let text = text.trim_end_matches('\u{1A}');
    let mut tree = tree::Builder::new(sections, each);
    if json::is_json(text) {
        return json::read(text, first_line, &mut tree);
    }
    let mut copies = yaml::Copies::allowed_for(text);
    let lines = || (first_line..).zip(text.lines().map(str::trim)).filter(|(_, line)| !is_blank(line));
    if lines().all(|(_, line)| line.starts_with('{') && line.ends_with('}')) {
        // JSON Lines with other quotes or none: each line is YAML, but the whole text is not.
        return lines().try_for_each(|(number, line)| yaml::read(line, number, &mut tree, &mut copies));
    }
    yaml::read(text, first_line, &mut tree, &mut copies)
}

/// Returns the items of a document that is small enough to hold.
pub fn items(bytes: &[u8], sections: &[&'static str]) -> Result<Vec<Node>, Error> {
    let mut nodes = Vec::new();
    read(&decode(bytes)?, 1, sections, &mut |item| {
        nodes.push(item.node);
        Ok(())
    })?;
    Ok(nodes)
}

/// Says whether a line is empty or only a comment.
pub fn is_blank(line: &str) -> bool {
    let line = line.trim_start();
    line.is_empty() || line.starts_with('#') || line.starts_with("//")
}

/// Shortens a user's text for an error, and escapes its control characters.
pub fn shown(text: &str) -> String {
    match text.char_indices().nth(QUOTED_CHARS_MAX) {
        Some((end, _)) => format!("{}...", crate::escape::line(&text[..end])),
        None => crate::escape::line(text).into_owned(),
    }
}
