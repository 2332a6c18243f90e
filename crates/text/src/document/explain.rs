//! Rewords the errors of `serde` for people: the field and the fix, without Rust's types or the parser's terms.
//!
//! The libraries between us and `serde` keep only an error's text, so the text is what is read here.

use serde::de::DeserializeOwned;

use super::node::{Content, Field, Node};
use super::{expected, shown};
use crate::suggest::advice;
use crate::{CodedText, coded};

/// Fields whose value is a duration.
const DURATIONS: [&str; 5] = ["timeout", "settle", "advance", "delay", "wait"];
/// Most fields that [`wrong_field`] tries, and the longest JSON that it looks into.
const TRIED_FIELDS_MAX: usize = 32;
const TRIED_BYTES_MAX: usize = 128 << 10;

type Rewording = fn(&str, &str) -> CodedText;

/// How an error starts, and the function that takes the field's path and the rest of the error.
const REWORDINGS: [(&str, Rewording); 16] = [
    ("unknown field `", |_, rest| unknown_field(rest)),
    ("unknown variant `", unknown_value),
    ("missing field `", |path, rest| match path {
        "" => {
            coded!("json-field-missing", "missing field `{name}`; add it", name = rest.trim_end_matches('`'))
        }
        _ => coded!(
            "json-nested-field-missing",
            "missing field `{name}` in `{path}`; add it",
            name = rest.trim_end_matches('`'),
            path = shown(path)
        ),
    }),
    ("duplicate field `", |_, rest| {
        coded!(
            "json-field-repeated",
            "the field `{name}` is given twice; remove one",
            name = rest.trim_end_matches('`')
        )
    }),
    ("invalid type: ", wrong_type),
    ("invalid value: ", wrong_type),
    ("invalid length ", |path, rest| wrong_type(path, &format!("list of {rest}"))),
    ("data did not match", |path, _| {
        coded!("json-form-unknown", "{subject} does not match any allowed form", subject = subject(path))
    }),
    ("invalid digit", |path, _| {
        must_be(path, coded!("value-whole-number-in-range", "an integer in the allowed range"))
    }),
    ("cannot parse integer", |path, _| must_be(path, expected::whole_number())),
    ("cannot parse float", |path, _| must_be(path, expected::number())),
    ("invalid float", |path, _| must_be(path, expected::number())),
    ("number too large", |path, _| too_large(path)),
    ("number out of range", |path, _| too_large(path)),
    ("number too small", |path, _| must_be(path, coded!("value-larger-number", "a larger number"))),
    ("provided string was not", |path, _| must_be(path, expected::boolean())),
];

/// Rewords `path: error at line 1 column 2`, in which the path and the position may be missing.
pub fn explain(error: &str) -> CodedText {
    match explain_without_line(error) {
        (text, Some(line)) => text.at_line(line),
        (text, None) => text,
    }
}

/// As [`explain`], but returns the line separately.
pub fn explain_without_line(error: &str) -> (CodedText, Option<usize>) {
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
        None => CodedText::of_error(crate::escape::line(error)),
    };
    (text, position.map(|(_, line)| line))
}

/// Finds the field whose value keeps an object from being read as `T`: the one without which the error goes away.
///
/// `serde` does not name it in a flattened struct or a tagged enum. Looks into the objects that the object contains, too.
pub fn wrong_field<T: DeserializeOwned>(node: &Node) -> Option<&Field> {
    field_causing(node, |json| serde_json::from_str::<T>(json).err())
}

/// The part of [`wrong_field`] that is compiled only once.
fn field_causing(node: &Node, parse_error: fn(&str) -> Option<serde_json::Error>) -> Option<&Field> {
    fn fields(node: &Node) -> &[Field] {
        if let Content::Object(fields) = &node.content { fields } else { &[] }
    }
    let error_of = |json: &str| {
        let error = parse_error(json)?.to_string();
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

fn subject(path: &str) -> CodedText {
    if matches!(path, "" | "." | "?") {
        coded!("json-value", "the value")
    } else {
        coded!("json-path", "`{path}`", path = shown(path))
    }
}

fn must_be(path: &str, expected: CodedText) -> CodedText {
    coded!("json-value-invalid", "{subject} must be {expected}", subject = subject(path), expected)
}

fn too_large(path: &str) -> CodedText {
    must_be(path, coded!("value-smaller-number", "a smaller number"))
}

/// Returns the unknown name in an error of `serde`, and the advice about it.
fn name_and_advice(rest: &str) -> (&str, CodedText) {
    let (name, known) =
        rest.rsplit_once("`, expected ").or_else(|| rest.rsplit_once("`, ")).unwrap_or((rest, ""));
    let known: Vec<&str> = known.split('`').skip(1).step_by(2).collect();
    (name, advice(name, &known))
}

fn unknown_field(rest: &str) -> CodedText {
    let (name, fix) = name_and_advice(rest);
    coded!("json-field-unknown", "unknown field `{name}`; {fix}", name = shown(name), fix)
}

fn unknown_value(path: &str, rest: &str) -> CodedText {
    let (value, fix) = name_and_advice(rest);
    let has_path = !path.is_empty() && path != value;
    let value = shown(value);
    if has_path {
        coded!(
            "json-field-value-unknown",
            "unknown value `{value}` for {subject}; {fix}",
            value,
            subject = subject(path),
            fix
        )
    } else {
        coded!("json-value-unknown", "unknown value `{value}`; {fix}", value, fix)
    }
}

fn wrong_type(path: &str, rest: &str) -> CodedText {
    let (found, expected) = rest.rsplit_once(", expected ").unwrap_or((rest, ""));
    let number = ["integer ", "floating point "].iter().find_map(|kind| found.strip_prefix(kind));
    let found = match found {
        "map" => expected::object(),
        "sequence" => expected::list(),
        "null" | "unit value" => expected::literal("null"),
        _ if found.starts_with("list of ") => {
            coded!("value-list-of-length", "a list of {length}", length = &found["list of ".len()..])
        }
        _ if found.ends_with(" variant") => coded!("value-bare-name", "a name without a value"),
        _ => {
            let value =
                number.or_else(|| ["string ", "boolean "].iter().find_map(|kind| found.strip_prefix(kind)));
            expected::literal(&shown(value.unwrap_or(found).trim_matches('`')))
        }
    };
    let expected = match expected {
        "u8" => expected::whole_number_between(0, u8::MAX),
        "u16" => expected::whole_number_between(0, u16::MAX),
        "u32" => expected::whole_number_between(0, u32::MAX),
        "u64" | "usize" => expected::whole_number_from(0),
        "i32" => expected::whole_number_between(i32::MIN, i32::MAX),
        "i8" | "i16" | "i64" | "isize" => expected::whole_number(),
        "f32" | "f64" => expected::number(),
        "a boolean" => expected::boolean(),
        "a string" if DURATIONS.contains(&path) => {
            coded!("value-duration-string", "a string with a unit, such as \"5s\"")
        }
        "a string" | "a borrowed string" | "variant identifier" | "field identifier" => {
            coded!("value-string", "a string in double quotes")
        }
        "unit" => expected::literal("null"),
        _ if expected.contains("sequence") || expected.contains("tuple") || expected.contains("array") => {
            coded!("value-list-in-brackets", "a list in [...]")
        }
        _ if ["map", "struct", "enum", "variant"].iter().any(|kind| expected.contains(kind)) => {
            coded!("value-object-in-braces", "an object in {{...}}")
        }
        other => CodedText::of_error(other),
    };
    coded!(
        "json-type-wrong",
        "{subject} is {found}; expected {expected}",
        subject = subject(path),
        found,
        expected
    )
}
