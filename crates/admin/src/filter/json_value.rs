//! Compares a value in a JSON body with the text that a user typed for it.

use std::borrow::Cow;

use serde_json::Value;
use serde_json::value::RawValue;

/// Longest array or object that is parsed to normalize its numbers and escapes. Its tree takes many times as much.
const PARSED_BYTES_MAX: usize = 64 << 10;

/// Says whether `typed` is the value: a string with or without quotes, a number in any notation, or other JSON.
pub(super) fn equals(value: &RawValue, typed: &str) -> bool {
    let json = value.get();
    let is_same_json = match json.as_bytes().first() {
        Some(b'"') => serde_json::from_str::<String>(typed).is_ok_and(|typed| typed == normalized(json)),
        Some(b'[' | b'{') => without_spaces(json).eq(without_spaces(typed)),
        _ => Decimal::parse(json).is_some_and(|number| Decimal::parse(typed) == Some(number)),
    };
    is_same_json || normalized(json) == typed
}

/// Returns a value for an explanation: a string without its quotes, anything else as the body has it.
pub(super) fn shown(value: &RawValue) -> Cow<'_, str> {
    let json = value.get();
    if json.starts_with('"') { normalized(json) } else { without_spaces(json).collect() }
}

/// Returns a string without its quotes, and anything else as compact JSON with rounded numbers.
fn normalized(json: &str) -> Cow<'_, str> {
    if json.len() > PARSED_BYTES_MAX && !json.starts_with('"') {
        return without_spaces(json).collect();
    }
    match serde_json::from_str(json) {
        Ok(Value::String(text)) => text.into(),
        Ok(other) => other.to_string().into(),
        Err(_) => json.into(),
    }
}

fn without_spaces(json: &str) -> impl Iterator<Item = char> {
    let (mut in_string, mut is_escaped) = (false, false);
    json.chars().filter(move |c| {
        in_string ^= *c == '"' && !is_escaped;
        is_escaped = *c == '\\' && !is_escaped;
        in_string || !c.is_ascii_whitespace()
    })
}

/// A JSON number, exactly: IDs and amounts often have more digits than a float.
#[derive(Default, PartialEq)]
struct Decimal {
    is_negative: bool,
    /// Without zeros at either end.
    digits: String,
    exponent: i64,
}

impl Decimal {
    fn parse(text: &str) -> Option<Self> {
        let (is_negative, text) = text.strip_prefix('-').map_or((false, text), |rest| (true, rest));
        let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, "0"));
        let is_digits = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
        if !is_digits(whole) || !is_digits(fraction) || whole.len() > 1 && whole.starts_with('0') {
            return None;
        }
        let (all, exponent) = ([whole, fraction].concat(), i64::from(exponent.parse::<i32>().ok()?));
        let significant = all.trim_end_matches('0');
        if significant.is_empty() {
            return Some(Self::default());
        }
        let exponent = exponent + whole.len() as i64 - significant.len() as i64;
        Some(Self { is_negative, digits: significant.trim_start_matches('0').to_owned(), exponent })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_equals_each_of_its_notations_and_nothing_else() {
        let cases: [(&str, &[&str], &[&str]); 10] = [
            ("10.50", &["10.50", "10.5", "1.05e1", "1050E-2"], &["105", "1.05", "-10.5", "\"10.50\"", ""]),
            ("100", &["100", "100.0", "1e2"], &["1", "10", "0100", "1e", "100."]),
            ("-0.0", &["0", "-0.0", "0e9"], &["0.1", "-", "0ex"]),
            ("0.10000000000000001", &["0.1", "0.10000000000000001"], &["0.2"]),
            ("18446744073709551617", &["18446744073709551617"], &["18446744073709551616"]),
            (r#""paid""#, &["paid", r#""paid""#, r#""p\u0061id""#], &["Paid", "'paid'", r#""paid"#]),
            (r#""10.50""#, &["10.50"], &["10.5"]),
            (r#"" a ""#, &[r#"" a ""#], &["a"]),
            (
                r#"{"a": [1.50, "b c"]}"#,
                &[r#"{"a":[1.5,"b c"]}"#, r#"{ "a": [1.50,"b c"] }"#],
                &[r#"{"a":[1.50,"bc"]}"#],
            ),
            ("true", &["true"], &["1", "\"true\""]),
        ];
        for (json, same, different) in cases {
            let value: &RawValue = serde_json::from_str(json).unwrap();
            for typed in same.iter().chain(different) {
                assert_eq!(equals(value, typed), same.contains(typed), "{json} and {typed}");
            }
        }
    }
}
