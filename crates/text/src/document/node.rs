//! [`Node`]: a value with its line, and the typed access to it that words every mistake the same way.

use std::fmt::Display;
use std::ops::RangeInclusive;
use std::str::FromStr;

use super::{Error, expected, shown};
use crate::coded::Param;
use crate::suggest::advice;
use crate::{CodedText, coded};

/// A value of a document.
#[derive(Clone, Debug)]
pub struct Node {
    /// Where it starts, counted from one.
    pub line: usize,
    pub content: Content,
}

#[derive(Clone, Debug)]
pub enum Content {
    Null,
    /// A value without quotes, as typed: a number, a boolean, or a plain text of YAML.
    Plain(String),
    /// A value in quotes, or a block of YAML.
    Quoted(String),
    List(Vec<Node>),
    Object(Vec<Field>),
}

/// A member of an object.
#[derive(Clone, Debug)]
pub struct Field {
    /// The line of its name.
    pub line: usize,
    pub name: String,
    pub value: Node,
}

/// The members of an object whose names were checked. A member that is null counts as left out.
pub struct Fields<'a> {
    line: usize,
    what: CodedText,
    found: Vec<(&'static str, &'a Node)>,
}

/// Says whether two names differ at most in case, `_` and `-`, as `deliver_at` and `deliverAt` do.
pub fn same_name(one: &str, other: &str) -> bool {
    fn letters(name: &str) -> impl Iterator<Item = u8> {
        name.bytes().filter(|byte| !matches!(byte, b'_' | b'-')).map(|byte| byte.to_ascii_lowercase())
    }
    letters(one).eq(letters(other))
}

impl Node {
    pub fn error(&self, text: impl Into<CodedText>) -> Error {
        Error::new(self.line, text)
    }

    pub fn is_null(&self) -> bool {
        matches!(self.content, Content::Null)
    }

    /// Returns the text of a single value.
    pub fn as_text(&self) -> Option<&str> {
        match &self.content {
            Content::Plain(text) | Content::Quoted(text) => Some(text),
            _ => None,
        }
    }

    /// Returns a member of an object.
    pub fn get(&self, name: &str) -> Option<&Self> {
        let Content::Object(fields) = &self.content else { return None };
        fields.iter().find(|field| same_name(&field.name, name)).map(|field| &field.value)
    }

    /// Removes the members of an object whose names `is_wanted` accepts, and returns them.
    pub fn take_fields(&mut self, is_wanted: impl Fn(&str) -> bool) -> Vec<Field> {
        let Content::Object(fields) = &mut self.content else { return Vec::new() };
        fields.extract_if(.., |field| is_wanted(&field.name)).collect()
    }

    /// Checks that this is an object with known fields, each given once.
    ///
    /// `what` is the object with its article, such as "a message". Each entry of `known` is a field's name, then its aliases.
    pub fn fields(&self, what: impl Into<CodedText>, known: &[&[&'static str]]) -> Result<Fields<'_>, Error> {
        let what: CodedText = what.into();
        let main_names = || known.iter().map(|names| names[0]).collect::<Vec<_>>();
        let Content::Object(fields) = &self.content else {
            let (found, names) = (self.described(), main_names().join("`, `"));
            return Err(self.error(coded!(
                "object-expected",
                "expected {object}, found {found}; write an object with `name: value` fields, from `{names}`",
                object = what,
                found,
                names
            )));
        };
        let mut found: Vec<(&'static str, &Self)> = Vec::new();
        for Field { line, name, value } in fields {
            let Some(names) = known.iter().find(|names| names.iter().any(|known| same_name(known, name)))
            else {
                let fix = if name.contains([':', '=', '：']) {
                    colon_advice()
                } else {
                    advice(name, &main_names())
                };
                return Err(Error::new(
                    *line,
                    coded!(
                        "field-unknown",
                        "unknown field `{name}` in {object}; {fix}",
                        name = shown(name),
                        object = what,
                        fix
                    ),
                ));
            };
            match found.iter_mut().find(|(known, _)| *known == names[0]) {
                None => found.push((names[0], value)),
                Some(former) if former.1.is_null() => former.1 = value,
                Some(_) if value.is_null() => {}
                Some((name, former)) => {
                    let name = *name;
                    return Err(Error::new(
                        *line,
                        coded!(
                            "field-repeated",
                            "`{name}` is already given on line {line}; remove one, or start the next entry \
                             of a YAML list with `- `",
                            name,
                            line = former.line
                        ),
                    ));
                }
            }
        }
        Ok(Fields { line: self.line, what, found })
    }

    /// Returns the error for the field `name`, whose value this is.
    pub fn expected(&self, name: &str, expected: impl Into<CodedText>) -> Error {
        let expected: CodedText = expected.into();
        self.error(coded!(
            "field-invalid",
            "`{name}` is {found}; expected {expected}",
            name = shown(name),
            found = self.described(),
            expected
        ))
    }

    /// Returns a single value as it was typed.
    pub fn text(&self, name: &str) -> Result<&str, Error> {
        self.as_text()
            .ok_or_else(|| self.expected(name, coded!("value-text-or-number", "a single string or number")))
    }

    /// Returns the meaning of one of a few words, in any case.
    pub fn word<T: Copy>(&self, name: &str, words: &[(&str, T)]) -> Result<T, Error> {
        let text = self.text(name)?;
        let found = words.iter().find(|(word, _)| same_name(word, text)).map(|(_, meaning)| *meaning);
        found.ok_or_else(|| {
            let words: Vec<_> = words.iter().map(|(word, _)| *word).collect();
            self.error(coded!(
                "field-word-unknown",
                "`{name}` is {found}; {fix}",
                name,
                found = self.described(),
                fix = advice(text, &words)
            ))
        })
    }

    fn described(&self) -> CodedText {
        match &self.content {
            Content::Null => coded!("value-empty", "empty"),
            Content::Plain(text) | Content::Quoted(text) => {
                coded!("value-quoted", "\"{text}\"", text = shown(text))
            }
            Content::List(_) => expected::list(),
            Content::Object(_) => expected::object(),
        }
    }

    /// Writes compact JSON. Members keep their order and numbers their digits; `007`, which JSON has no number for, is a string.
    pub fn to_json(&self) -> String {
        let mut json = String::new();
        self.write_json(&mut json);
        json
    }

    fn write_json(&self, json: &mut String) {
        let quoted = |text: &str| serde_json::to_string(text).expect("every text is a JSON string");
        match &self.content {
            Content::Null => json.push_str("null"),
            Content::Plain(text)
                if ["true", "True", "TRUE", "false", "False", "FALSE"].contains(&&**text) =>
            {
                json.push_str(&text.to_ascii_lowercase());
            }
            Content::Plain(text) if is_json_number(text) => json.push_str(text),
            Content::Plain(text) | Content::Quoted(text) => json.push_str(&quoted(text)),
            Content::List(nodes) => {
                json.push('[');
                for (at, node) in nodes.iter().enumerate() {
                    json.push_str(if at == 0 { "" } else { "," });
                    node.write_json(json);
                }
                json.push(']');
            }
            Content::Object(fields) => {
                json.push('{');
                for (at, field) in fields.iter().enumerate() {
                    json.push_str(if at == 0 { "" } else { "," });
                    json.push_str(&quoted(&field.name));
                    json.push(':');
                    field.value.write_json(json);
                }
                json.push('}');
            }
        }
    }
}

pub(super) fn colon_advice() -> CodedText {
    coded!("colon-missing", "write a colon and a space between the name and the value")
}

fn is_json_number(text: &str) -> bool {
    text.starts_with(|first: char| first == '-' || first.is_ascii_digit())
        && serde_json::from_str::<serde::de::IgnoredAny>(text).is_ok()
}

impl<'a> Fields<'a> {
    /// Says whether a field is there, even as null.
    pub fn has(&self, name: &str) -> bool {
        self.found.iter().any(|(known, _)| *known == name)
    }

    pub fn get(&self, name: &str) -> Option<&'a Node> {
        self.found.iter().find(|(known, node)| *known == name && !node.is_null()).map(|(_, node)| *node)
    }

    pub fn required(&self, name: &str) -> Result<&'a Node, Error> {
        self.get(name).ok_or_else(|| {
            Error::new(
                self.line,
                coded!(
                    "field-missing",
                    "missing field `{name}`; {object} needs it",
                    name,
                    object = self.what
                ),
            )
        })
    }

    pub fn required_text(&self, name: &str) -> Result<String, Error> {
        self.required(name)?.text(name).map(str::to_owned)
    }

    pub fn text(&self, name: &str) -> Result<Option<String>, Error> {
        self.get(name).map(|node| node.text(name).map(str::to_owned)).transpose()
    }

    pub fn word<T: Copy>(&self, name: &str, words: &[(&str, T)]) -> Result<Option<T>, Error> {
        self.get(name).map(|node| node.word(name, words)).transpose()
    }

    pub fn boolean(&self, name: &str) -> Result<Option<bool>, Error> {
        let words =
            [("true", true), ("false", false), ("yes", true), ("no", false), ("on", true), ("off", false)];
        let read =
            |node: &Node| node.word(name, &words).map_err(|_| node.expected(name, expected::boolean()));
        self.get(name).map(read).transpose()
    }

    /// Returns a number, with or without quotes; `expected` describes it for the error.
    pub fn number<T: FromStr>(&self, name: &str, expected: impl Into<CodedText>) -> Result<Option<T>, Error> {
        let read = |node: &Node| {
            let digits = node.as_text().map(|text| text.trim().strip_suffix(".0").unwrap_or(text.trim()));
            digits.and_then(|digits| digits.parse().ok()).ok_or_else(|| node.expected(name, expected))
        };
        self.get(name).map(read).transpose()
    }

    pub fn whole_number<T>(&self, name: &str, range: RangeInclusive<T>) -> Result<Option<T>, Error>
    where
        T: FromStr + PartialOrd + Display + Param,
    {
        let Some(node) = self.get(name) else { return Ok(None) };
        let expected = expected::whole_number_between(range.start(), range.end());
        let number = self.number(name, expected.clone())?.filter(|number| range.contains(number));
        number.map(Some).ok_or_else(|| node.expected(name, expected))
    }
}
