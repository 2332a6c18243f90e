//! Reads and replaces single fields of encoded protobuf messages.
//!
//! The proxy needs a few fields of each request. Leaving the rest encoded keeps fields that it does not know, and takes no memory
//! for a request that a broker will reject.

/// One field of a message.
#[derive(Clone, Copy)]
pub(super) struct Field<'a> {
    pub(super) number: u64,
    /// The content of a string or a nested message, or the encoded number.
    pub(super) value: &'a [u8],
    /// The whole field with its tag.
    encoded: &'a [u8],
}

fn varint(bytes: &mut &[u8]) -> Option<u64> {
    let length = bytes.iter().take(10).position(|byte| *byte < 0x80)? + 1;
    let digits = bytes.split_off(..length)?;
    Some(digits.iter().rev().fold(0, |number, byte| number << 7 | u64::from(byte & 0x7f)))
}

/// Returns the fields of a message, up to the first malformed one.
pub(super) fn fields(mut message: &[u8]) -> impl Iterator<Item = Field<'_>> {
    std::iter::from_fn(move || {
        let mut rest = message;
        let tag = varint(&mut rest)?;
        let length = match tag & 7 {
            0 => rest.iter().take(10).position(|byte| *byte < 0x80)? + 1,
            1 => 8,
            2 => usize::try_from(varint(&mut rest)?).ok()?,
            5 => 4,
            _ => return None,
        };
        let value = rest.split_off(..length)?;
        let encoded = message.split_off(..message.len() - rest.len())?;
        Some(Field { number: tag >> 3, value, encoded })
    })
}

pub(super) fn is_well_formed(message: &[u8]) -> bool {
    fields(message).map(|field| field.encoded.len()).sum::<usize>() == message.len()
}

/// Returns the values of a repeated field.
pub(super) fn all(message: &[u8], number: u64) -> impl Iterator<Item = &[u8]> {
    fields(message).filter(move |field| field.number == number).map(|field| field.value)
}

/// Returns the value at a path of field numbers.
pub(super) fn get<'a>(message: &'a [u8], path: &[u64]) -> Option<&'a [u8]> {
    path.iter().try_fold(message, |message, number| all(message, *number).last())
}

/// Returns a string; empty if it is absent or not UTF-8.
pub(super) fn text<'a>(message: &'a [u8], path: &[u64]) -> &'a str {
    get(message, path).and_then(|value| str::from_utf8(value).ok()).unwrap_or_default()
}

/// Returns a number; 0 if it is absent.
pub(super) fn number(message: &[u8], path: &[u64]) -> u64 {
    get(message, path).and_then(|mut value| varint(&mut value)).unwrap_or_default()
}

fn put_varint(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

/// Appends a string or a nested message.
pub(super) fn put(out: &mut Vec<u8>, number: u64, value: &[u8]) {
    put_varint(out, number << 3 | 2);
    put_varint(out, value.len() as u64);
    out.extend_from_slice(value);
}

pub(super) fn put_number(out: &mut Vec<u8>, number: u64, value: u64) {
    put_varint(out, number << 3);
    put_varint(out, value);
}

/// Returns a message without one of its fields.
pub(super) fn without(message: &[u8], number: u64) -> Vec<u8> {
    fields(message).filter(|field| field.number != number).flat_map(|field| field.encoded).copied().collect()
}

/// Returns a message with another string or nested message at a path.
pub(super) fn with(message: &[u8], path: &[u64], value: &[u8]) -> Vec<u8> {
    let Some((number, inner)) = path.split_first() else { return value.to_vec() };
    let mut out = without(message, *number);
    put(&mut out, *number, &with(get(message, &[*number]).unwrap_or_default(), inner, value));
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replacing_a_nested_field_keeps_the_others() {
        let mut message = with(&[], &[4, 1], b"broker-a");
        put_number(&mut message, 2, 300);
        message.extend([9 << 3 | 5, 1, 2, 3, 4]);
        let changed = with(&with(&message, &[4, 3], &[b'x'; 200]), &[4, 1], b"broker-b");
        assert_eq!((text(&changed, &[4, 1]), number(&changed, &[2])), ("broker-b", 300));
        assert_eq!((text(&changed, &[4, 3]).len(), get(&changed, &[9])), (200, Some(&[1, 2, 3, 4][..])));
        assert!(is_well_formed(&changed));
    }

    #[test]
    fn malformed_messages_are_recognized() {
        let huge_length = [&[10][..], &[0xff; 9], &[1]].concat();
        for message in [&[10, 5, 1][..], &[8], &[8, 0x80], &[11], &[0xff; 12], &huge_length] {
            assert!(!is_well_formed(message) && get(message, &[1]).is_none(), "{message:?}");
        }
    }
}
