//! The JSON of fastjson 1.2.83, in which bodies and configuration files are written.
//!
//! Any serde type is printed as one of three texts, and is read from all of them and from strict JSON:
//!
//! | text | used for | how it differs from JSON |
//! |---|---|---|
//! | compact | bodies | map keys that are not strings are not quoted: `{0:"a"}`, `{{"queueId":0}:5}` |
//! | standard | routes | not at all: such keys are quoted, non-ASCII is escaped |
//! | pretty | configuration files | as compact; indented by tabs, no space after the colon |
//!
//! Printing leaves out null members and keeps the order of the Rust struct, which declares its members alphabetically,
//! as fastjson sorts them. Reading skips members that are null or unknown; it converts between numbers, booleans and
//! strings where the wanted type allows it, and finds enums by name or ordinal. Mirrors `JSON.toJSONString` and
//! `JSON.parseObject` as `RemotingSerializable` calls them. It does not follow `{"$ref":…}`, does not know `@type`, and
//! accepts no comments.

mod print;
mod read;
#[cfg(test)]
mod tests;

use std::fmt;

use serde::Serialize;
use serde::de::DeserializeOwned;

use print::{Printer, Style};
use read::Reader;

/// Maximum nesting of objects and arrays that is read, far more than any body of the protocol has.
pub const DEPTH_MAX: u32 = 64;

/// Number of objects and arrays that any text may have.
const BRACKETS_ALWAYS: usize = 10_000;

/// Minimum number of bytes for each further one; those that clients send take fifty and more.
const BYTES_PER_BRACKET_MIN: usize = 24;

/// Maximum length of an [`Error`]'s text in bytes, so that a peer's text cannot fill a remark or the log.
const PROBLEM_BYTES_MAX: usize = 200;

/// Why a text could not be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{problem} at byte {at}")]
pub struct Error {
    problem: String,
    at: usize,
}

impl Error {
    fn new(problem: impl fmt::Display) -> Self {
        let mut problem = problem.to_string();
        if problem.len() > PROBLEM_BYTES_MAX {
            let end = (0..=PROBLEM_BYTES_MAX).rev().find(|end| problem.is_char_boundary(*end));
            problem.truncate(end.unwrap_or_default());
            problem.push('…');
        }
        Self { problem, at: 0 }
    }
}

impl serde::de::Error for Error {
    fn custom<T: fmt::Display>(problem: T) -> Self {
        Self::new(problem)
    }
}

impl serde::ser::Error for Error {
    fn custom<T: fmt::Display>(problem: T) -> Self {
        Self::new(problem)
    }
}

/// Prints compact text, for bodies.
///
/// Panics if the type's own `Serialize` fails or an enum variant has fields; no type of the protocol does.
pub fn to_string<T: Serialize + ?Sized>(value: &T) -> String {
    print(value, Style::Compact)
}

/// Prints strict JSON in ASCII (`SerializerFeature.BrowserCompatible`), for clients that cannot read the dialect.
///
/// An object that is a map key becomes a string that holds its JSON text, which fastjson reads, too.
/// Panics as [`to_string`] does.
pub fn to_string_standard<T: Serialize + ?Sized>(value: &T) -> String {
    print(value, Style::Standard)
}

/// Prints text for a configuration file (`SerializerFeature.PrettyFormat`). Panics as [`to_string`] does.
pub fn to_string_pretty<T: Serialize + ?Sized>(value: &T) -> String {
    print(value, Style::Pretty)
}

/// A value that is printed once, so that the file that contains it can be printed often. Its text is copied as it is,
/// into a pretty text at the depth for which it was made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Printed(Box<str>);

impl Printed {
    const NAME: &'static str = "$fastjson::Printed";

    /// Prints a value for a place inside `depth` objects and arrays. Panics as [`to_string`] does.
    pub fn pretty<T: Serialize + ?Sized>(value: &T, depth: usize) -> Self {
        Self(print_at(value, Style::Pretty, depth).into())
    }
}

impl Serialize for Printed {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_newtype_struct(Self::NAME, &self.0)
    }
}

fn print<T: Serialize + ?Sized>(value: &T, style: Style) -> String {
    print_at(value, style, 0)
}

fn print_at<T: Serialize + ?Sized>(value: &T, style: Style, depth: usize) -> String {
    let mut printer = Printer::new(style, depth);
    value.serialize(&mut printer).expect("the types of the protocol have a JSON form");
    printer.into_text()
}

/// Reads a text, which must be UTF-8 and hold exactly one value.
///
/// Memory and time are bounded by the text's length, nesting by [`DEPTH_MAX`]. An object that is a map key must not
/// contain another one that is.
pub fn from_slice<T: DeserializeOwned>(text: &[u8]) -> Result<T, Error> {
    read_all(text, usize::MAX)
}

/// Reads a text from any client; unlike [`from_slice`] refuses one that is mostly brackets. `{},` takes three bytes,
/// and the value made from it two hundred.
pub fn from_client<T: DeserializeOwned>(text: &[u8]) -> Result<T, Error> {
    read_all(text, BRACKETS_ALWAYS + text.len() / BYTES_PER_BRACKET_MIN)
}

fn read_all<T: DeserializeOwned>(text: &[u8], brackets_max: usize) -> Result<T, Error> {
    let text = std::str::from_utf8(text)
        .map_err(|cause| Error { problem: "is not UTF-8".to_owned(), at: cause.valid_up_to() })?;
    let mut reader = Reader::new(text).with_at_most(brackets_max);
    let value = T::deserialize(&mut reader).and_then(|value| reader.end().map(|()| value));
    debug_assert!(reader.was_linear(), "{} bytes were read too often", text.len());
    value.map_err(|error| Error { at: reader.at(), ..error })
}
