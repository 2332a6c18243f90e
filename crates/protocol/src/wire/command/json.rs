//! The JSON header. Reading accepts what fastjson would convert (quoted numbers; unquoted numbers and booleans as field
//! values) and ignores unknown keys.

use bytes::BytesMut;

use super::{ByteString, Command, DecodeError, FieldList, LanguageCode, Span, VERSION, escape, is_plain};
use crate::wire::scan::find;

/// Levels of nesting that are skipped in an unknown value; deeper nesting is refused.
const DEPTH_MAX: usize = 32;

pub(super) fn encode(
    out: &mut BytesMut,
    code: i32,
    flag: i32,
    opaque: i32,
    remark: Option<&str>,
    fields: &FieldList,
) {
    let mut numbers = itoa::Buffer::new();
    out.extend_from_slice(b"{\"code\":");
    out.extend_from_slice(numbers.format(code).as_bytes());
    // Java's send path reads extFields without a null check, so it is always there.
    out.extend_from_slice(b",\"extFields\":{");
    out.extend_from_slice(fields.as_json().as_bytes());
    out.extend_from_slice(b"},\"flag\":");
    out.extend_from_slice(numbers.format(flag).as_bytes());
    out.extend_from_slice(b",\"language\":\"JAVA\",\"opaque\":");
    out.extend_from_slice(numbers.format(opaque).as_bytes());
    if let Some(remark) = remark {
        out.extend_from_slice(b",\"remark\":\"");
        if is_plain(remark) {
            out.extend_from_slice(remark.as_bytes());
        } else {
            let mut escaped = String::with_capacity(remark.len());
            escape(&mut escaped, remark);
            out.extend_from_slice(escaped.as_bytes());
        }
        out.extend_from_slice(b"\"");
    }
    out.extend_from_slice(b",\"serializeTypeCurrentRPC\":\"JSON\",\"version\":");
    out.extend_from_slice(numbers.format(VERSION).as_bytes());
    out.extend_from_slice(b"}");
}

/// Reads a header into `command`, which must be a new one.
pub(super) fn decode(mut header: BytesMut, command: &mut Command) -> Result<(), DecodeError> {
    let mut remark = None;
    let mut cursor = Cursor::new(&mut header);
    if read(&mut cursor, command, &mut remark).is_err() {
        let (at, what) = cursor.broken;
        return Err(broken(at, what));
    }
    let header = ByteString::try_from(header.freeze()).map_err(|_| broken(0, "is not UTF-8"))?;
    command.remark = remark.filter(|span| span.start < span.end).map(|span| {
        let text = header.get(span.start as usize..span.end as usize).unwrap_or_default();
        header.slice_ref(text)
    });
    command.fields.set_header(header);
    Ok(())
}

fn read(cursor: &mut Cursor<'_>, command: &mut Command, remark: &mut Option<Span>) -> Result<(), Broken> {
    cursor.object(|cursor, key| {
        match key.of(cursor.text) {
            b"code" => command.code = cursor.number()?,
            b"version" => command.version = cursor.number()?,
            b"opaque" => command.opaque = cursor.number()?,
            b"flag" => command.flag = cursor.number()?,
            b"language" => {
                if let Some(span) = cursor.scalar()? {
                    command.language = language(span.of(cursor.text));
                }
            }
            b"remark" => *remark = cursor.scalar()?,
            b"extFields" => {
                if !cursor.null()? {
                    cursor.object(|cursor, key| {
                        if let Some(value) = cursor.scalar()? {
                            command.fields.push(key, value);
                        }
                        Ok(())
                    })?;
                }
            }
            _ => cursor.skip(DEPTH_MAX)?,
        }
        Ok(())
    })?;
    cursor.space();
    if cursor.at != cursor.text.len() {
        return cursor.fail(cursor.at, "has trailing characters");
    }
    Ok(())
}

/// Reads a language's name or ordinal.
fn language(name: &[u8]) -> LanguageCode {
    LanguageCode::named(name).unwrap_or_else(|| {
        let ordinal = std::str::from_utf8(name).ok().and_then(|digits| digits.parse().ok());
        ordinal.map_or(LanguageCode::Other, LanguageCode::from_ordinal)
    })
}

#[cold]
fn broken(at: usize, what: &str) -> DecodeError {
    DecodeError::Header(format!("the JSON {what} (at byte {at})"))
}

/// Reading failed; the cursor holds the place and the reason. An error that held a text would make every step return
/// its result through memory, which took a third of the time.
struct Broken;

/// Reads JSON from a buffer and unescapes the strings in it in place.
struct Cursor<'a> {
    text: &'a mut [u8],
    at: usize,
    broken: (usize, &'static str),
}

impl<'a> Cursor<'a> {
    fn new(text: &'a mut [u8]) -> Self {
        Self { text, at: 0, broken: (0, "") }
    }

    #[cold]
    fn fail<T>(&mut self, at: usize, what: &'static str) -> Result<T, Broken> {
        self.broken = (at, what);
        Err(Broken)
    }

    #[inline]
    fn space(&mut self) {
        while self.text.get(self.at).is_some_and(u8::is_ascii_whitespace) {
            self.at += 1;
        }
    }

    #[inline]
    fn peek(&mut self) -> Result<u8, Broken> {
        // One comparison skips the search for whitespace; real headers have none.
        if self.text.get(self.at).is_none_or(|&byte| byte <= b' ') {
            self.space();
        }
        match self.text.get(self.at) {
            Some(&byte) => Ok(byte),
            None => self.fail(self.at, "is truncated"),
        }
    }

    #[inline]
    fn expect(&mut self, byte: u8) -> Result<(), Broken> {
        if self.peek()? != byte {
            return self.fail(
                self.at,
                match byte {
                    b'{' => "is missing a '{'",
                    b'}' => "is missing a '}'",
                    b']' => "is missing a ']'",
                    b':' => "is missing a ':'",
                    _ => "is missing a '\"'",
                },
            );
        }
        self.at += 1;
        Ok(())
    }

    fn object(
        &mut self,
        mut member: impl FnMut(&mut Self, Span) -> Result<(), Broken>,
    ) -> Result<(), Broken> {
        self.expect(b'{')?;
        if self.peek()? == b'}' {
            self.at += 1;
            return Ok(());
        }
        loop {
            let key = match plain_string_end(self.text, self.at) {
                Some(end) if self.text.get(end + 1) == Some(&b':') => {
                    span(std::mem::replace(&mut self.at, end + 2) + 1, end)
                }
                _ => self.any_key()?,
            };
            member(self, key)?;
            match self.peek()? {
                b',' => self.at += 1,
                _ => return self.expect(b'}'),
            }
        }
    }

    /// Reads a key and its colon, with any whitespace and escapes.
    #[inline(never)]
    fn any_key(&mut self) -> Result<Span, Broken> {
        self.expect(b'"')?;
        let key = self.string()?;
        self.expect(b':').map(|()| key)
    }

    /// Reads `null`, if that is next.
    fn null(&mut self) -> Result<bool, Broken> {
        self.peek()?;
        let found = self.text[self.at..].starts_with(b"null");
        self.at += if found { 4 } else { 0 };
        Ok(found)
    }

    /// Reads a string, number or boolean as text; `None` for null.
    #[inline]
    fn scalar(&mut self) -> Result<Option<Span>, Broken> {
        match plain_string_end(self.text, self.at) {
            Some(end) => Ok(Some(span(std::mem::replace(&mut self.at, end + 1) + 1, end))),
            None => self.any_scalar(),
        }
    }

    #[inline(never)]
    fn any_scalar(&mut self) -> Result<Option<Span>, Broken> {
        match self.peek()? {
            b'"' => {
                self.at += 1;
                self.string().map(Some)
            }
            b'{' | b'[' => self.fail(self.at, "has an array or an object instead of a string"),
            _ => {
                let start = self.at;
                while self.text.get(self.at).is_some_and(|b| b.is_ascii_alphanumeric() || b"+-.".contains(b))
                {
                    self.at += 1;
                }
                match &self.text[start..self.at] {
                    b"" => self.fail(start, "is missing a value"),
                    b"null" => Ok(None),
                    _ => Ok(Some(span(start, self.at))),
                }
            }
        }
    }

    #[inline]
    fn number(&mut self) -> Result<i32, Broken> {
        let start = self.at;
        // Fast path: nearly every number is a few digits and nothing else. Anything else is read as text.
        let rest = self.text.get(start..).unwrap_or_default();
        let digits = rest.iter().take(10).take_while(|byte| byte.is_ascii_digit()).count();
        let number = rest[..digits].iter().fold(0, |number, digit| number * 10 + i64::from(digit - b'0'));
        if let (1.., Some(b',' | b'}'), Ok(number)) = (digits, rest.get(digits), number.try_into()) {
            self.at += digits;
            return Ok(number);
        }
        let Some(span) = self.scalar()? else { return Ok(0) };
        match std::str::from_utf8(span.of(self.text)).ok().and_then(|text| text.parse().ok()) {
            Some(number) => Ok(number),
            None => self.fail(start, "has a string instead of a 32-bit integer"),
        }
    }

    fn skip(&mut self, depth: usize) -> Result<(), Broken> {
        if depth == 0 {
            return self.fail(self.at, "is nested too deeply");
        }
        match self.peek()? {
            b'{' => self.object(|cursor, _| cursor.skip(depth - 1)),
            b'[' => {
                self.at += 1;
                if self.peek()? == b']' {
                    self.at += 1;
                    return Ok(());
                }
                loop {
                    self.skip(depth - 1)?;
                    match self.peek()? {
                        b',' => self.at += 1,
                        _ => return self.expect(b']'),
                    }
                }
            }
            _ => self.scalar().map(|_| ()),
        }
    }

    /// Reads the rest of a string, from after its opening quote, and unescapes it in place.
    #[inline]
    fn string(&mut self) -> Result<Span, Broken> {
        let start = self.at;
        let Some(end) = next_mark(self.text, self.at) else {
            return self.fail(start, "has an unterminated string");
        };
        self.at = end + 1;
        if self.text[end] == b'"' { Ok(span(start, end)) } else { self.unescape(start, end) }
    }

    /// Unescapes the rest of a string; the cursor is after its first backslash. Bytes that are no longer needed become
    /// spaces, so that the header as a whole remains valid UTF-8 if it was.
    fn unescape(&mut self, start: usize, mut write: usize) -> Result<Span, Broken> {
        loop {
            // Fast path for the separators of the properties string, as Java escapes them: most escapes are these.
            if let Some([b'u', b'0', b'0', b'0', digit @ (b'1' | b'2')]) =
                self.text.get(self.at..).and_then(<[u8]>::first_chunk)
            {
                self.text[write] = digit - b'0';
                write += 1;
                self.at += 5;
            } else {
                let mut utf8 = [0; 4];
                let unescaped = self.escape()?.encode_utf8(&mut utf8);
                self.text[write..write + unescaped.len()].copy_from_slice(unescaped.as_bytes());
                write += unescaped.len();
            }
            let Some(end) = next_mark(self.text, self.at) else {
                return self.fail(start, "has an unterminated string");
            };
            self.text.copy_within(self.at..end, write);
            write += end - self.at;
            self.at = end + 1;
            if self.text[end] == b'"' {
                self.text[write..end].fill(b' ');
                return Ok(span(start, write));
            }
        }
    }

    /// Reads what follows a backslash. In UTF-8 the result is never longer than the escape.
    fn escape(&mut self) -> Result<char, Broken> {
        let Some(&byte) = self.text.get(self.at) else { return self.fail(self.at, "is truncated") };
        self.at += 1;
        Ok(match byte {
            b'n' => '\n',
            b'r' => '\r',
            b't' => '\t',
            b'b' => '\u{8}',
            b'f' => '\u{c}',
            b'"' | b'\\' | b'/' | b'\'' => byte as char,
            b'u' => {
                let first = self.unit()?;
                match first {
                    0xD800..=0xDBFF if self.text[self.at..].starts_with(b"\\u") => {
                        let back = self.at;
                        self.at += 2;
                        let second = self.unit()?;
                        if (0xDC00..=0xDFFF).contains(&second) {
                            let code = 0x10000 + ((first - 0xD800) << 10) + (second - 0xDC00);
                            char::from_u32(code).unwrap_or('?')
                        } else {
                            self.at = back;
                            '?'
                        }
                    }
                    // Half a surrogate pair: Java writes '?' for it when it encodes UTF-8.
                    _ => char::from_u32(first).unwrap_or('?'),
                }
            }
            _ => return self.fail(self.at - 1, "has an unknown escape"),
        })
    }

    fn unit(&mut self) -> Result<u32, Broken> {
        let digits = self.text.get(self.at..self.at + 4).unwrap_or_default();
        let unit =
            digits.iter().try_fold(0, |unit, &digit| Some(unit << 4 | char::from(digit).to_digit(16)?));
        let Some(unit) = unit.filter(|_| !digits.is_empty()) else {
            return self.fail(self.at, "has an invalid \\u escape");
        };
        self.at += 4;
        Ok(unit)
    }
}

/// Returns the position of the next '"' or '\\' from `at` on.
#[inline]
fn next_mark(text: &[u8], at: usize) -> Option<usize> {
    find(*b"\"\\", text, at)
}

/// Returns where the closing quote is, if a string without escapes begins at `at`. Nearly every key and value is one.
#[expect(clippy::inline_always, reason = "a call costs as much as reading a usual string")]
#[inline(always)]
fn plain_string_end(text: &[u8], at: usize) -> Option<usize> {
    match text.get(at..)? {
        // The keys of a send have one letter, and half of its values one digit.
        [b'"', only, b'"', ..] if !matches!(only, b'"' | b'\\') => Some(at + 2),
        [b'"', ..] => next_mark(text, at + 1).filter(|end| text[*end] == b'"'),
        _ => None,
    }
}

fn span(start: usize, end: usize) -> Span {
    Span { start: start as u32, end: end as u32 }
}
