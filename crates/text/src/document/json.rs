//! Reads any number of JSON values, with comments and trailing commas.
//!
//! `serde_json` decodes the strings. It cannot read the structure for us: it has no comments, gives no line for a value, and
//! turns `1.10` into `1.1`.

use super::node::{Content, Node};
use super::tree::Builder;
use super::{Error, shown};
use crate::{CodedText, coded};

/// Says whether a text is meant as JSON: it starts with brackets, and its first name or value is in double quotes.
pub(super) fn is_json(text: &str) -> bool {
    let mut reader = Reader { rest: text, line: 1 };
    let mut has_bracket = false;
    loop {
        match reader.peek() {
            Ok(Some('[' | '{')) => has_bracket = true,
            Ok(Some('"' | ']' | '}')) => return has_bracket,
            Ok(Some(_)) => return false,
            Ok(None) | Err(_) => return true,
        }
        reader.skip(1);
    }
}

pub(super) fn read(text: &str, first_line: usize, tree: &mut Builder<'_>) -> Result<(), Error> {
    let mut reader = Reader { rest: text, line: first_line };
    while let Some(next) = reader.peek()? {
        match next {
            ',' => reader.skip(1),
            '-' if reader.rest.starts_with("---") => reader.skip(3),
            '{' | '[' => reader.value(tree)?,
            _ => {
                return Err(reader.unexpected(coded!(
                    "json-object-expected",
                    "an object that starts with {{, or a comment that starts with #"
                )));
            }
        }
    }
    Ok(())
}

struct Reader<'a> {
    rest: &'a str,
    line: usize,
}

impl Reader<'_> {
    /// Skips bytes, and counts the lines among them.
    fn skip(&mut self, bytes: usize) {
        let all = self.rest.as_bytes();
        let ends_line =
            |at: &usize| all[*at] == b'\n' || (all[*at] == b'\r' && all.get(at + 1) != Some(&b'\n'));
        self.line += (0..bytes).filter(ends_line).count();
        self.rest = &self.rest[bytes..];
    }

    /// Skips white space and comments, and returns the next character.
    fn peek(&mut self) -> Result<Option<char>, Error> {
        loop {
            // Files that were joined have byte order marks inside.
            let content = self.rest.trim_start_matches(|c: char| c.is_whitespace() || c == '\u{FEFF}');
            self.skip(self.rest.len() - content.len());
            if content.starts_with('#') || content.starts_with("//") {
                self.skip(content.find(['\n', '\r']).unwrap_or(content.len()));
            } else if let Some(comment) = content.strip_prefix("/*") {
                let end = comment.find("*/").ok_or_else(|| not_closed(self.line, "/*", "*/"))?;
                self.skip(end + 4);
            } else {
                return Ok(content.chars().next());
            }
        }
    }

    fn value(&mut self, tree: &mut Builder<'_>) -> Result<(), Error> {
        let line = self.line;
        let content = match self.rest.chars().next() {
            Some('{') => return self.members(tree, Content::Object(Vec::new()), ['{', '}']),
            Some('[') => return self.members(tree, Content::List(Vec::new()), ['[', ']']),
            Some('"') => Content::Quoted(self.string()?),
            _ => {
                let word = self.word();
                let content = match word {
                    "null" => Content::Null,
                    "true" | "false" => Content::Plain(word.to_owned()),
                    _ if is_number(word) => Content::Plain(word.to_owned()),
                    _ => {
                        return Err(self.unexpected(coded!(
                            "json-value-expected",
                            "a value; put text in straight double quotes"
                        )));
                    }
                };
                self.rest = &self.rest[word.len()..];
                content
            }
        };
        tree.add(Node { line, content })
    }

    fn members(
        &mut self,
        tree: &mut Builder<'_>,
        empty: Content,
        [start, end]: [char; 2],
    ) -> Result<(), Error> {
        let line = self.line;
        let next = |reader: &mut Self| reader.peek()?.ok_or_else(|| not_closed(line, start, end));
        tree.open(line, empty, false)?;
        self.skip(1);
        while next(self)? != end {
            if start == '{' {
                match next(self)? {
                    '"' => self.value(tree)?,
                    '{' if self.line > line => {
                        return Err(Error { is_incomplete: false, ..not_closed(line, start, end) });
                    }
                    _ => {
                        return Err(self.unexpected(coded!(
                            "json-name-expected",
                            "a field name in straight double quotes"
                        )));
                    }
                }
                if next(self)? != ':' {
                    return Err(
                        self.unexpected(coded!("json-colon-expected", "a colon after the field name"))
                    );
                }
                self.skip(1);
                next(self)?;
            }
            self.value(tree)?;
            let line_of_value = self.line;
            match next(self)? {
                ',' => self.skip(1),
                found if found == end => {}
                // In JSON Lines the mistake is on the line before.
                '{' if start == '{' && self.line > line_of_value => {
                    return Err(Error { is_incomplete: false, ..not_closed(line, start, end) });
                }
                _ => {
                    let fix = coded!(
                        "json-comma-expected",
                        "a comma or {end} before it (a quote inside text is written \\\")",
                        end
                    );
                    return Err(self.unexpected(fix));
                }
            }
        }
        self.skip(1);
        let node = tree.close();
        tree.add(node)
    }

    fn string(&mut self) -> Result<String, Error> {
        let mut strings = serde_json::Deserializer::from_str(self.rest).into_iter::<String>();
        let problem = match strings.next() {
            Some(Ok(text)) => {
                self.rest = &self.rest[strings.byte_offset()..];
                return Ok(text);
            }
            Some(Err(cause)) => cause.to_string(),
            None => String::new(),
        };
        let text = if problem.contains("escape") || problem.contains("surrogate") {
            coded!("json-escape-invalid", "a string has an invalid escape; write a backslash as \\\\")
        } else {
            coded!(
                "json-string-not-closed",
                "a string is not closed, or contains a tab or line break; close it with \", and write those \
                 as \\t and \\n"
            )
        };
        Err(Error::new(self.line, text))
    }

    fn unexpected(&self, expected: CodedText) -> Error {
        let found = self.rest.split(['\n', '\r']).next().unwrap_or_default().trim_end();
        Error::new(
            self.line,
            coded!(
                "json-syntax-error",
                "invalid JSON at `{found}`: expected {expected}",
                found = shown(found),
                expected
            ),
        )
    }
}

impl<'a> Reader<'a> {
    /// Returns the value without quotes that comes next.
    fn word(&self) -> &'a str {
        let end = self.rest.find(|c: char| !c.is_ascii_alphanumeric() && !matches!(c, '+' | '-' | '.'));
        &self.rest[..end.unwrap_or(self.rest.len())]
    }
}

/// Accepts leading zeros too, as in a key `007`.
fn is_number(word: &str) -> bool {
    word.ends_with(|last: char| last.is_ascii_digit()) && word.parse::<f64>().is_ok()
}

fn not_closed(line: usize, start: impl std::fmt::Display, end: impl std::fmt::Display) -> Error {
    let text = coded!(
        "json-bracket-not-closed",
        "the {start} on this line is not closed; add the missing {end}",
        start = start.to_string(),
        end = end.to_string()
    );
    Error { line, text, is_incomplete: true }
}
