//! Rewords the errors of `serde` for people: the field and the fix, without Rust's types or the parser's terms.
//!
//! The libraries between us and `serde` keep only an error's text, so the text is what is read here.

use serde::de::DeserializeOwned;

use super::node::{Content, Field, Node};
use super::shown;
use crate::suggest::advice;

/// Fields whose value is a duration.
const DURATIONS: [&str; 5] = ["timeout", "settle", "advance", "delay", "wait"];
/// Most fields that [`wrong_field`] tries, and the longest JSON that it looks into.
const TRIED_FIELDS_MAX: usize = 32;
const TRIED_BYTES_MAX: usize = 128 << 10;

type Rewording = fn(&str, &str) -> String;

/// How an error starts, and the function that takes the field's path and the rest of the error.
const REWORDINGS: [(&str, Rewording); 16] = [
    ("unknown field `", |_, rest| unknown("field", "", rest)),
    ("unknown variant `", |path, rest| unknown("value", path, rest)),
    ("missing field `", |path, rest| match path {
        "" => format!("missing field `{rest}; add it"),
        _ => format!("missing field `{rest} in `{}`; add it", shown(path)),
    }),
    ("duplicate field `", |_, rest| format!("the field `{rest} is given twice; remove one")),
    ("invalid type: ", wrong_type),
    ("invalid value: ", wrong_type),
    ("invalid length ", |path, rest| wrong_type(path, &format!("list of {rest}"))),
    ("data did not match", |path, _| format!("{} has none of the allowed forms", subject(path))),
    ("invalid digit", |path, _| must_be(path, "a whole number in the allowed range")),
    ("cannot parse integer", |path, _| must_be(path, "a whole number")),
    ("cannot parse float", |path, _| must_be(path, "a number")),
    ("invalid float", |path, _| must_be(path, "a number")),
    ("number too large", |path, _| must_be(path, "a smaller number")),
    ("number out of range", |path, _| must_be(path, "a smaller number")),
    ("number too small", |path, _| must_be(path, "a larger number")),
    ("provided string was not", |path, _| must_be(path, "true or false")),
];

/// Rewords `path: error at line 1 column 2`, in which the path and the position may be missing.
pub fn explain(error: &str) -> String {
    let position = error.rsplit_once(" at line ").and_then(|(error, position)| {
        Some((error, position.split_once(" column ")?.0.parse::<usize>().ok()?))
    });
    let error = position.map_or(error, |(error, _)| error);
    let first = REWORDINGS
        .iter()
        .filter_map(|(start, reword)| Some((error.find(start)?, start.len(), reword)))
        .min_by_key(|(at, ..)| *at);
    let text = match first {
        Some((at, length, reword)) => reword(error[..at].trim_end_matches(": "), &error[at + length..]),
        None => crate::escape::line(error).into_owned(),
    };
    match position {
        Some((_, line)) => format!("line {line}: {text}"),
        None => text,
    }
}

/// Finds the field whose value keeps an object from being read as `T`: the one without which the error goes away.
///
/// `serde` does not name it in a flattened struct or a tagged enum. Looks into the objects that the object contains, too.
pub fn wrong_field<T: DeserializeOwned>(node: &Node) -> Option<&Field> {
    fn fields(node: &Node) -> &[Field] {
        if let Content::Object(fields) = &node.content { fields } else { &[] }
    }
    let error_of = |json: &str| {
        let error = serde_json::from_str::<T>(json).err()?.to_string();
        Some(error.rsplit_once(" at line ").map_or(&*error, |(error, _)| error).to_owned())
    };
    let json = Some(node.to_json()).filter(|json| json.len() <= TRIED_BYTES_MAX)?;
    let error = error_of(&json).filter(|error| error.starts_with("invalid"))?;
    let outer = || fields(node).iter().enumerate().take(TRIED_FIELDS_MAX);
    let inner =
        outer().flat_map(|(at, field)| fields(&field.value).iter().map(move |inner| (Some(at), inner)));
    let mut candidates = inner.take(TRIED_FIELDS_MAX).chain(outer().map(|(_, field)| (None, field)));
    let found = candidates.find(|(parent, field)| {
        let mut without = node.clone();
        let object = match (parent, &mut without.content) {
            (Some(at), Content::Object(fields)) => &mut fields[*at].value,
            _ => &mut without,
        };
        object.take_fields(|name| name == field.name);
        // Without its tag an enum has another error, whatever is wrong with it.
        field.name != "kind" && error_of(&without.to_json()).as_ref() != Some(&error)
    });
    found.map(|(_, field)| field)
}

fn subject(path: &str) -> String {
    if matches!(path, "" | "." | "?") { "the value".to_owned() } else { format!("`{}`", shown(path)) }
}

fn must_be(path: &str, expected: &str) -> String {
    format!("{} must be {expected}", subject(path))
}

fn unknown(what: &str, path: &str, rest: &str) -> String {
    let (name, known) =
        rest.rsplit_once("`, expected ").or_else(|| rest.rsplit_once("`, ")).unwrap_or((rest, ""));
    let known: Vec<&str> = known.split('`').skip(1).step_by(2).collect();
    let place =
        if path.is_empty() || path == name { String::new() } else { format!(" for {}", subject(path)) };
    format!("unknown {what} `{}`{place}; {}", shown(name), advice(name, &known))
}

fn wrong_type(path: &str, rest: &str) -> String {
    let (found, expected) = rest.rsplit_once(", expected ").unwrap_or((rest, ""));
    let number = ["integer ", "floating point "].iter().find_map(|kind| found.strip_prefix(kind));
    let found = match found {
        "map" => "an object".to_owned(),
        "sequence" => "a list".to_owned(),
        "null" | "unit value" => "null".to_owned(),
        _ if found.starts_with("list of ") => format!("a {found}"),
        _ if found.ends_with(" variant") => "a name without a value".to_owned(),
        _ => {
            let value =
                number.or_else(|| ["string ", "boolean "].iter().find_map(|kind| found.strip_prefix(kind)));
            shown(value.unwrap_or(found).trim_matches('`'))
        }
    };
    let expected = match expected {
        "u8" => "a whole number from 0 to 255",
        "u16" => "a whole number from 0 to 65535",
        "u32" => "a whole number from 0 to 4294967295",
        "u64" | "usize" => "a whole number, 0 or more",
        "i32" => "a whole number from -2147483648 to 2147483647",
        "i8" | "i16" | "i64" | "isize" => "a whole number",
        "f32" | "f64" => "a number",
        "a boolean" => "true or false",
        "a string" if DURATIONS.contains(&path) => "a string with a unit, such as \"5s\"",
        "a string" | "a borrowed string" | "variant identifier" | "field identifier" => {
            "a string in double quotes"
        }
        "unit" => "null",
        _ if expected.contains("sequence") || expected.contains("tuple") || expected.contains("array") => {
            "a list in [...]"
        }
        _ if ["map", "struct", "enum", "variant"].iter().any(|kind| expected.contains(kind)) => {
            "an object in {...}"
        }
        other => other,
    };
    format!("{} is {found}; expected {expected}", subject(path))
}
