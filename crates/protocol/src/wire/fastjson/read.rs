//! Reading: a serde `Deserializer` for [`fastjson`](super) text and strict JSON.
//!
//! Values are read directly from the text, without a tree. [`Reader`] handles brackets, commas and depth; [`Scalar`]
//! decides which scalar may be converted to which type. A `Reader` copies every string that it returns, so that JSON
//! inside a string (an object key that was quoted) can be read by the same code.
//!
//! Time is linear in the text's length. Only an object that is a map key is read twice, because whether its value is
//! null must be known first. Such keys inside such keys would double the time at each level, so they are refused.
//!
//! Generic functions are compiled once for every type that is read, so they leave all they can to non-generic ones.

use std::borrow::Cow;
use std::marker::PhantomData;

use serde::de::{self, Deserializer, Expected, IgnoredAny, Unexpected, Visitor};

use self::scalar::Scalar;
use super::{DEPTH_MAX, Error};

mod scalar;

/// A position in a text.
pub(super) struct Reader<'t> {
    text: &'t str,
    at: usize,
    depth: u32,
    /// Whether the position is inside an object that is a map key.
    in_key: bool,
    /// Number of further objects and arrays that are allowed.
    brackets_left: usize,
    /// Number of bytes that were stepped over; a byte that is read again counts again.
    steps: usize,
}

/// Maximum number of times that a byte is read: as a possible null member, as a possible null option and as a value,
/// each twice in a map key.
const READ_AGAIN_MAX: usize = 6;

impl<'t> Reader<'t> {
    pub(super) fn new(text: &'t str) -> Self {
        Self { text, at: 0, depth: 0, in_key: false, brackets_left: usize::MAX, steps: 0 }
    }

    /// Limits the number of objects and arrays.
    pub(super) fn with_at_most(self, brackets: usize) -> Self {
        Self { brackets_left: brackets, ..self }
    }

    /// Returns the number of bytes that were read.
    pub(super) fn at(&self) -> usize {
        self.at
    }

    fn step(&mut self, bytes: usize) {
        self.at += bytes;
        self.steps += bytes;
    }

    /// Says whether the time was linear in the text's length.
    pub(super) fn was_linear(&self) -> bool {
        self.steps <= self.text.len() * READ_AGAIN_MAX
    }

    /// Refuses anything but whitespace from here on.
    pub(super) fn end(&mut self) -> Result<(), Error> {
        match self.peek() {
            None => Ok(()),
            Some(_) => Err(Error::new("trailing characters after the value")),
        }
    }

    /// Returns the next byte that is not whitespace.
    fn peek(&mut self) -> Option<u8> {
        let blanks =
            self.rest().bytes().take_while(|byte| matches!(byte, b' ' | b'\t' | b'\n' | b'\r' | 0xc));
        self.step(blanks.count());
        self.rest().bytes().next()
    }

    fn rest(&self) -> &'t str {
        &self.text[self.at..]
    }

    fn expect(&mut self, byte: u8) -> Result<(), Error> {
        if self.peek() == Some(byte) {
            self.step(1);
            return Ok(());
        }
        Err(self.unexpected(format_args!("'{}'", char::from(byte))))
    }

    fn unexpected(&self, wanted: impl std::fmt::Display) -> Error {
        match self.rest().chars().next() {
            Some(char) => Error::new(format_args!("expected {wanted} before {char:?}")),
            None => Error::new(format_args!("expected {wanted} at the end")),
        }
    }

    fn scalar(&mut self) -> Result<Scalar<'t>, Error> {
        if let Some(quote @ (b'"' | b'\'')) = self.peek() {
            return self.quoted(quote).map(Scalar::Text);
        }
        match self.bare()? {
            "true" => Ok(Scalar::Bool(true)),
            "false" => Ok(Scalar::Bool(false)),
            "null" | "undefined" | "NaN" => Ok(Scalar::Null),
            number if number.starts_with(|first: char| first.is_ascii_digit() || "+-.".contains(first)) => {
                Ok(Scalar::Number(without_mark(number)))
            }
            word => Err(Error::new(format_args!("invalid value {word}"))),
        }
    }

    /// Reads a map key that is not an object; an unquoted one is a name or a number.
    fn key(&mut self) -> Result<Scalar<'t>, Error> {
        if let Some(quote @ (b'"' | b'\'')) = self.peek() {
            return self.quoted(quote).map(Scalar::Text);
        }
        let bare = self.bare()?;
        let number = bare.starts_with(|first: char| first.is_ascii_digit() || first == '-');
        Ok(Scalar::Text(Cow::Borrowed(if number { without_mark(bare) } else { bare })))
    }

    /// Reads a map key that is an object.
    fn object_key<'de, K: de::DeserializeSeed<'de>>(&mut self, seed: K) -> Result<K::Value, Error> {
        if std::mem::replace(&mut self.in_key, true) {
            return Err(Error::new("an object used as a key contains another such key"));
        }
        let key = seed.deserialize(&mut *self)?;
        self.in_key = false;
        Ok(key)
    }

    fn bare(&mut self) -> Result<&'t str, Error> {
        self.peek();
        let rest = self.rest();
        let inside = |char: char| char.is_alphanumeric() || "+-._$".contains(char);
        let bare = &rest[..rest.find(|char| !inside(char)).unwrap_or(rest.len())];
        if bare.is_empty() {
            return Err(self.unexpected("a value"));
        }
        self.step(bare.len());
        Ok(bare)
    }

    fn quoted(&mut self, quote: u8) -> Result<Cow<'t, str>, Error> {
        self.step(1);
        let mut text = Cow::Borrowed("");
        loop {
            let rest = self.rest();
            let Some(end) = memchr::memchr2(quote, b'\\', rest.as_bytes()) else {
                return Err(Error::new("unterminated string"));
            };
            let plain = &rest[..end];
            if text.is_empty() {
                text = Cow::Borrowed(plain);
            } else {
                text.to_mut().push_str(plain);
            }
            self.step(end + 1);
            if rest.as_bytes()[end] == quote {
                return Ok(text);
            }
            text.to_mut().push(self.escape()?);
        }
    }

    /// Reads what follows a backslash; half a surrogate pair becomes U+FFFD.
    fn escape(&mut self) -> Result<char, Error> {
        let letter =
            self.rest().chars().next().ok_or_else(|| Error::new("unterminated escape in a string"))?;
        self.step(letter.len_utf8());
        Ok(match letter {
            'b' => '\u{8}',
            'f' | 'F' => '\u{c}',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'v' => '\u{b}',
            '0'..='7' => char::from(letter as u8 - b'0'),
            'x' => char::from(self.hex(2)? as u8),
            'u' => {
                let first = self.hex(4)?;
                let mut units = [first, 0];
                let mut used = 1;
                if (0xD800..0xDC00).contains(&first) && self.rest().starts_with("\\u") {
                    self.step(2);
                    units[1] = self.hex(4)?;
                    used = 2;
                }
                let mut chars = char::decode_utf16(units[..used].iter().copied());
                let char = chars.next().and_then(Result::ok).unwrap_or(char::REPLACEMENT_CHARACTER);
                if used == 2 && char == char::REPLACEMENT_CHARACTER {
                    self.at -= 6; // the second unit is read again by itself
                }
                char
            }
            '"' | '\'' | '\\' | '/' => letter,
            _ => return Err(Error::new(format_args!("invalid escape \\{}", letter.escape_default()))),
        })
    }

    fn hex(&mut self, digits: usize) -> Result<u16, Error> {
        let text = self.rest().get(..digits).filter(|text| text.bytes().all(|byte| byte.is_ascii_hexdigit()));
        let unit = text.and_then(|text| u16::from_str_radix(text, 16).ok());
        self.step(digits * usize::from(unit.is_some()));
        unit.ok_or_else(|| Error::new(format_args!("expected {digits} hex digits in an escape")))
    }

    /// Steps over an opening bracket. [`Members::finish`] must follow the last member.
    fn open(&mut self, close: u8) -> Result<Members<'_, 't>, Error> {
        if self.depth == DEPTH_MAX {
            return Err(Error::new(format_args!("nested more than {DEPTH_MAX} levels deep")));
        }
        self.brackets_left = self
            .brackets_left
            .checked_sub(1)
            .ok_or_else(|| Error::new("too many objects for the size of the input"))?;
        self.step(1);
        self.depth += 1;
        Ok(Members { reader: self, close, begun: false, ended: false })
    }

    fn object<'de, V: Visitor<'de>>(&mut self, visitor: V) -> Result<V::Value, Error> {
        let mut members = self.open(b'}')?;
        let value = visitor.visit_map(&mut members)?;
        members.finish().map(|()| value)
    }

    fn array<'de, V: Visitor<'de>>(&mut self, visitor: V) -> Result<V::Value, Error> {
        let mut members = self.open(b']')?;
        let value = visitor.visit_seq(&mut members)?;
        members.finish().map(|()| value)
    }

    /// Reads a scalar where an object or array would be of the wrong type.
    fn scalar_for(&mut self, expected: &dyn Expected) -> Result<Scalar<'t>, Error> {
        match self.peek() {
            Some(b'{') => Err(de::Error::invalid_type(Unexpected::Map, expected)),
            Some(b'[') => Err(de::Error::invalid_type(Unexpected::Seq, expected)),
            _ => self.scalar(),
        }
    }
}

/// Removes the type suffix that fastjson may write after a number.
fn without_mark(number: &str) -> &str {
    number.strip_suffix(['L', 'S', 'B', 'F', 'D']).unwrap_or(number)
}

/// An object or array that is being read.
struct Members<'r, 't> {
    reader: &'r mut Reader<'t>,
    close: u8,
    begun: bool,
    ended: bool,
}

/// A key whose colon has been read.
enum Key<'t> {
    Scalar(Scalar<'t>),
    /// An object, which starts at this position.
    Object(usize),
}

impl<'t> Members<'_, 't> {
    /// Checks that all members were read.
    fn finish(&mut self) -> Result<(), Error> {
        if !self.ended && self.more()? {
            return Err(Error::new("more elements than expected"));
        }
        self.reader.depth -= 1;
        Ok(())
    }

    /// Returns the next key whose value is not null.
    fn key(&mut self) -> Result<Option<Key<'t>>, Error> {
        while self.more()? {
            let start = self.reader.at;
            let key = if self.reader.peek() == Some(b'{') {
                self.reader.object_key(PhantomData::<IgnoredAny>)?;
                Key::Object(start)
            } else {
                Key::Scalar(self.reader.key()?)
            };
            self.reader.expect(b':')?;
            if !self.null() {
                return Ok(Some(key));
            }
        }
        Ok(None)
    }

    /// Skips commas and says whether a member follows; if none does, skips the closing bracket.
    fn more(&mut self) -> Result<bool, Error> {
        let mut separated = !self.begun;
        while self.reader.peek() == Some(b',') {
            // fastjson allows commas anywhere between members (`Feature.AllowArbitraryCommas`).
            self.reader.step(1);
            separated = true;
        }
        if self.reader.peek() == Some(self.close) {
            self.reader.step(1);
            self.ended = true;
            return Ok(false);
        }
        if !separated {
            return Err(self.reader.unexpected(format_args!("',' or '{}'", char::from(self.close))));
        }
        self.begun = true;
        Ok(true)
    }

    /// Skips a value that is null.
    fn null(&mut self) -> bool {
        self.reader.peek();
        let start = self.reader.at;
        if self.reader.rest().starts_with('n') && matches!(self.reader.scalar(), Ok(Scalar::Null)) {
            return true;
        }
        self.reader.at = start;
        false
    }
}

impl<'de> de::MapAccess<'de> for Members<'_, '_> {
    type Error = Error;

    fn next_key_seed<K: de::DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, Error> {
        match self.key()? {
            None => Ok(None),
            Some(Key::Scalar(scalar)) => seed.deserialize(scalar).map(Some),
            Some(Key::Object(start)) => {
                let value = std::mem::replace(&mut self.reader.at, start);
                let key = self.reader.object_key(seed)?;
                self.reader.at = value;
                Ok(Some(key))
            }
        }
    }

    fn next_value_seed<V: de::DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, Error> {
        seed.deserialize(&mut *self.reader)
    }
}

impl<'de> de::SeqAccess<'de> for Members<'_, '_> {
    type Error = Error;

    fn next_element_seed<T: de::DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>, Error> {
        if self.more()? { seed.deserialize(&mut *self.reader).map(Some) } else { Ok(None) }
    }
}

macro_rules! scalars {
    ($($method:ident)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            self.scalar_for(&visitor)?.$method(visitor)
        }
    )*};
}

impl<'de> Deserializer<'de> for &mut Reader<'_> {
    type Error = Error;

    scalars!(
        deserialize_bool deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128
        deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128 deserialize_f32
        deserialize_f64 deserialize_char deserialize_str deserialize_string deserialize_unit
        deserialize_identifier
    );

    serde::forward_to_deserialize_any!(bytes byte_buf ignored_any);

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.peek() {
            Some(b'{') => self.object(visitor),
            Some(b'[') => self.array(visitor),
            _ => self.scalar()?.deserialize_any(visitor),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.peek();
        let start = self.at;
        if self.rest().starts_with(['n', 'u', 'N']) && matches!(self.scalar(), Ok(Scalar::Null)) {
            return visitor.visit_none();
        }
        self.at = start;
        visitor.visit_some(self)
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.deserialize_unit(visitor)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.peek() {
            Some(b'{') => Err(self.unexpected("an array")),
            Some(b'[') => self.array(visitor),
            _ => Err(self.scalar()?.wrong_type(&visitor)),
        }
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: usize,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.peek() {
            Some(b'{') => self.object(visitor),
            Some(b'[') => Err(self.unexpected("an object")),
            _ => self.scalar()?.deserialize_map(visitor),
        }
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.deserialize_map(visitor)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.scalar()?.deserialize_enum(name, variants, visitor)
    }
}
