//! Finds bytes in the short texts of headers and properties, where a call of `memchr` costs more than the search.

const ONES: u64 = u64::from_le_bytes([1; 8]);

/// Returns the first position from `at` on that holds one of the `wanted` bytes. Compares eight bytes at once.
#[expect(clippy::inline_always, reason = "a call costs as much as a usual search")]
#[inline(always)]
pub(super) fn find<const N: usize>(wanted: [u8; N], text: &[u8], mut at: usize) -> Option<usize> {
    let mut rest = text.get(at..)?;
    while let Some((word, behind)) = rest.split_first_chunk() {
        let word = u64::from_le_bytes(*word);
        // Sets the top bit of each byte of `word` that is wanted. A borrow may set more, but only after the first match.
        let mut matches = 0;
        for byte in wanted {
            let zeros = word ^ (ONES * u64::from(byte));
            matches |= zeros.wrapping_sub(ONES) & !zeros & (ONES * 0x80);
        }
        if matches != 0 {
            return Some(at + matches.trailing_zeros() as usize / 8);
        }
        (at, rest) = (at + 8, behind);
    }
    rest.iter().position(|byte| wanted.contains(byte)).map(|place| at + place)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::find;

    proptest! {
        #[test]
        fn finds_the_first_wanted_byte(
            text in prop::collection::vec(prop_oneof![0..4_u8, 0x80..0x84_u8, any::<u8>()], 0..40),
            wanted in [prop_oneof![0..4_u8, any::<u8>()], prop_oneof![0..4_u8, any::<u8>()]],
            at in 0..42_usize,
        ) {
            prop_assert_eq!(find(wanted, &text, at), (at..text.len()).find(|&at| wanted.contains(&text[at])));
        }
    }
}
