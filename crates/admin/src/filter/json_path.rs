//! Finds the value at a path such as `order.lines[0].sku` in one pass over a JSON text, without building a tree of it.

use std::fmt;

use serde::Deserialize as _;
use serde::de::{self, DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;

const SEPARATORS: [char; 3] = ['.', '[', ']'];

/// Returns the JSON text at a path; an error if `json` is not JSON.
pub(super) fn find<'a>(json: &'a [u8], path: &str) -> serde_json::Result<Option<&'a RawValue>> {
    let mut reader = serde_json::Deserializer::from_slice(json);
    let found = Path(path.trim_start_matches('$')).deserialize(&mut reader)?;
    reader.end()?;
    Ok(found)
}

/// Says whether a condition seems to have a comparison, a wildcard or a quoted name. Each is taken as part of a member's name,
/// or of the value.
pub(super) fn seems_unsupported(path: &str, value: Option<&str>) -> bool {
    let is_type_name = path.split_once('<').is_some_and(|(name, rest)| {
        !name.contains('>') && rest.starts_with(char::is_alphabetic) && rest.contains('>')
    });
    path.contains(['<', '>']) && !is_type_name
        || value.is_some_and(|value| path.ends_with('!') || seems_like_operator(value.trim()))
        || path.split(SEPARATORS).any(|step| step == "*")
        || ["<>", "..", "[]", "[?", "['", "[\""].iter().any(|part| path.contains(part))
}

/// Says whether an unquoted value seems to be a wildcard, the rest of a comparison with a number, or a second condition.
fn seems_like_operator(value: &str) -> bool {
    let bound = value.strip_prefix(['<', '>']).map(|rest| rest.trim_start_matches(['>', '=', ' ']));
    let is_joined = |operator| value.split_once(operator).is_some_and(|(_, rest)| rest.contains('='));
    value == "*"
        || bound.is_some_and(|bound| bound.parse().is_ok_and(f64::is_finite))
        || !value.starts_with(['"', '[', '{']) && (is_joined("&&") || is_joined("||"))
}

/// The rest of a path.
#[derive(Clone, Copy)]
struct Path<'p>(&'p str);

impl<'p> Path<'p> {
    /// Splits off the next member name or index.
    fn split(self) -> Option<(&'p str, Self)> {
        let path = self.0.trim_start_matches(SEPARATORS);
        let (step, rest) = path.split_once(SEPARATORS).unwrap_or((path, ""));
        (!step.is_empty()).then_some((step, Self(rest)))
    }
}

impl<'de> DeserializeSeed<'de> for Path<'_> {
    type Value = Option<&'de RawValue>;

    fn deserialize<D: Deserializer<'de>>(self, reader: D) -> Result<Self::Value, D::Error> {
        match self.split() {
            Some((step, rest)) => reader.deserialize_any(Child { step, rest }),
            None => <&RawValue>::deserialize(reader).map(Some),
        }
    }
}

/// Follows one step into an array or object; no other value has children.
struct Child<'p> {
    step: &'p str,
    rest: Path<'p>,
}

impl<'de> Visitor<'de> for Child<'_> {
    type Value = Option<&'de RawValue>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any JSON value")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Self::Value, A::Error> {
        let mut found = None;
        while let Some(name) = members.next_key::<String>()? {
            if name == self.step {
                found = members.next_value_seed(self.rest)?;
            } else {
                members.next_value::<IgnoredAny>()?;
            }
        }
        Ok(found)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<Self::Value, A::Error> {
        let mut found = None;
        if let Ok(index) = self.step.parse::<usize>() {
            for _ in 0..index {
                if elements.next_element::<IgnoredAny>()?.is_none() {
                    return Ok(None);
                }
            }
            let Some(element) = elements.next_element_seed(self.rest)? else { return Ok(None) };
            found = element;
        }
        while elements.next_element::<IgnoredAny>()?.is_some() {}
        Ok(found)
    }

    fn visit_str<E: de::Error>(self, _: &str) -> Result<Self::Value, E> {
        Ok(None)
    }

    fn visit_i64<E: de::Error>(self, _: i64) -> Result<Self::Value, E> {
        Ok(None)
    }

    fn visit_u64<E: de::Error>(self, _: u64) -> Result<Self::Value, E> {
        Ok(None)
    }

    fn visit_f64<E: de::Error>(self, _: f64) -> Result<Self::Value, E> {
        Ok(None)
    }

    fn visit_bool<E: de::Error>(self, _: bool) -> Result<Self::Value, E> {
        Ok(None)
    }

    fn visit_unit<E: de::Error>(self) -> Result<Self::Value, E> {
        Ok(None)
    }
}
