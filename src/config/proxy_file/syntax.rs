//! Reads a configuration file as leniently as Apache's fastjson does.
//!
//! Beyond JSON it takes comments, single quotes, names without quotes, missing and repeated commas, and Java's escapes. Values
//! without quotes stay as they were typed, and a name may occur twice.

use crate::document::{Content, Field, Node, shown};

/// Deepest nesting of objects and lists.
const DEPTH_MAX: usize = 32;

/// Returns the members of the text's only object.
pub(super) fn object(text: &str) -> Result<Vec<Field>, String> {
    let mut reader = Reader { rest: text.trim_end_matches('\u{1A}'), line: 1 };
    if reader.peek()? != Some('{') {
        return Err(reader.unexpected("an object, such as {\"grpcServerPort\": 8081}"));
    }
    let fields = reader.members('}', 0)?;
    match reader.after_commas()? {
        None => Ok(fields),
        Some(_) => Err(reader.unexpected("the end of the file")),
    }
}

struct Reader<'a> {
    rest: &'a str,
    line: usize,
}

impl<'a> Reader<'a> {
    fn skip(&mut self, bytes: usize) -> &'a str {
        let (skipped, rest) = self.rest.split_at(bytes);
        self.line += skipped.matches('\n').count();
        self.rest = rest;
        skipped
    }

    fn error(&self, problem: &str) -> String {
        format!("line {}: {problem}", self.line)
    }

    /// Repeats only one character, because the file may have passwords.
    fn unexpected(&self, expected: &str) -> String {
        let found = match self.rest.chars().next() {
            Some(next) => format!("`{}`", shown(&next.to_string())),
            None => "the end of the file".to_owned(),
        };
        self.error(&format!("expected {expected}, but found {found}"))
    }

    /// Skips white space and comments, and returns the next character.
    fn peek(&mut self) -> Result<Option<char>, String> {
        loop {
            let content = self.rest.trim_start_matches(|c: char| c.is_whitespace() || c == '\u{FEFF}');
            self.skip(self.rest.len() - content.len());
            if content.starts_with('#') || content.starts_with("//") {
                self.skip(content.find(['\n', '\r']).unwrap_or(content.len()));
            } else if let Some(comment) = content.strip_prefix("/*") {
                let end = comment.find("*/").ok_or_else(|| self.error("the comment has no closing */"))?;
                self.skip(end + 4);
            } else {
                return Ok(content.chars().next());
            }
        }
    }

    fn after_commas(&mut self) -> Result<Option<char>, String> {
        while self.peek()? == Some(',') {
            self.skip(1);
        }
        self.peek()
    }

    /// Reads an object, or a list, whose members have no names.
    fn members(&mut self, end: char, depth: usize) -> Result<Vec<Field>, String> {
        if depth > DEPTH_MAX {
            return Err(self.unexpected(&format!("at most {DEPTH_MAX} levels of nesting")));
        }
        self.skip(1);
        let mut fields = Vec::new();
        loop {
            match self.after_commas()? {
                Some(next) if next == end => break,
                Some(_) => {}
                None => return Err(self.unexpected(&format!("`{end}`"))),
            }
            let (line, mut name) = (self.line, String::new());
            if end == '}' {
                name = match self.peek()? {
                    Some(quote @ ('"' | '\'')) => self.string(quote)?,
                    _ => self.word("a name in straight double quotes")?.to_owned(),
                };
                if self.peek()? != Some(':') {
                    return Err(self.unexpected("a colon after the name"));
                }
                self.skip(1);
            }
            fields.push(Field { line, name, value: self.value(depth)? });
        }
        self.skip(1);
        Ok(fields)
    }

    fn value(&mut self, depth: usize) -> Result<Node, String> {
        let (next, line) = (self.peek()?, self.line);
        let content = match next {
            Some('{') => Content::Object(self.members('}', depth + 1)?),
            Some('[') => {
                Content::List(self.members(']', depth + 1)?.into_iter().map(|it| it.value).collect())
            }
            Some(quote @ ('"' | '\'')) => Content::Quoted(self.string(quote)?),
            _ => match self.word("a value; put text in straight double quotes")? {
                "null" | "NULL" | "undefined" => Content::Null,
                word => Content::Plain(word.to_owned()),
            },
        };
        Ok(Node { line, content })
    }

    fn word(&mut self, expected: &str) -> Result<&'a str, String> {
        let is_part = |c: char| c.is_ascii_alphanumeric() || "_-+.$@".contains(c);
        match self.rest.find(|c| !is_part(c)).unwrap_or(self.rest.len()) {
            0 => Err(self.unexpected(expected)),
            length => Ok(self.skip(length)),
        }
    }

    fn string(&mut self, quote: char) -> Result<String, String> {
        let unclosed = || self.error("the text has no closing quote");
        let (mut letters, mut units) = (self.rest[1..].chars(), Vec::new());
        loop {
            let letter = match letters.next().ok_or_else(unclosed)? {
                letter if letter == quote => break,
                '\\' => match letters.next().ok_or_else(unclosed)? {
                    kind @ ('u' | 'x') => {
                        let digits: String = letters.by_ref().take(if kind == 'u' { 4 } else { 2 }).collect();
                        let unit = u16::from_str_radix(&digits, 16);
                        units.push(unit.map_err(|_| self.error("an escape lacks its hexadecimal digits"))?);
                        continue;
                    }
                    'b' => '\u{8}',
                    't' => '\t',
                    'n' => '\n',
                    'v' => '\u{B}',
                    'f' | 'F' => '\u{C}',
                    'r' => '\r',
                    digit @ '0'..='7' => char::from(digit as u8 - b'0'),
                    letter if letter.is_ascii_punctuation() => letter,
                    _ => return Err(self.error("the text has an unknown escape; write a backslash as \\\\")),
                },
                letter => letter,
            };
            units.extend_from_slice(letter.encode_utf16(&mut [0; 2]));
        }
        self.skip(self.rest.len() - letters.as_str().len());
        Ok(String::from_utf16_lossy(&units))
    }
}
