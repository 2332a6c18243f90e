//! Decides whether one name is a misspelling of another. A failed assertion compares its topic with every other one, so most
//! pairs are ruled out without allocating.

use rmq_lite_text::suggest::edit_distance_within;

/// Edits between a name and its misspelling.
const EDITS_MAX: usize = 2;

/// Returns the name that was probably meant by `name`. Names that look like a series, such as `TagA` and `TagB` or `orders1` and
/// `orders2`, are not taken for each other.
pub(super) fn meant<'a>(name: &str, others: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let lowercase = name.to_lowercase();
    // In a short name two edits make another word.
    let edits_max = (lowercase.chars().count() / 3).clamp(1, EDITS_MAX);
    let near = others.filter(|other| may_be_confused(name, other)).filter_map(|other| {
        Some((edit_distance_within(&lowercase, &other.to_lowercase(), edits_max)?, other))
    });
    near.min().map(|(_, other)| other)
}

/// Says whether either name may have been meant by the other.
pub(super) fn are_confusable(one: &str, other: &str) -> bool {
    may_be_confused(one, other)
        && meant(one, [other].into_iter()).or_else(|| meant(other, [one].into_iter())).is_some()
}

/// Says whether the lengths of two names allow one to be a misspelling of the other.
pub(super) fn have_similar_length(one: &str, other: &str) -> bool {
    /// Bytes of the longest character.
    const CHAR_BYTES_MAX: usize = 4;
    one.len().abs_diff(other.len()) <= EDITS_MAX * CHAR_BYTES_MAX
}

fn may_be_confused(one: &str, other: &str) -> bool {
    have_similar_length(one, other) && !are_far_apart(one, other) && !are_of_a_series(one, other)
}

/// Recognises most ASCII names that differ by more than [`EDITS_MAX`] edits: each character that only one of them has needs one.
fn are_far_apart(one: &str, other: &str) -> bool {
    if !one.is_ascii() || !other.is_ascii() {
        return false;
    }
    // The two cases of a letter share their last five bits.
    let characters = |name: &str| name.bytes().fold(0_u32, |set, byte| set | 1 << (byte % 32));
    let lacks_too_many = |has: u32, lacks: u32| (has & !lacks).count_ones() as usize > EDITS_MAX;
    one.len().abs_diff(other.len()) > EDITS_MAX || {
        let (one, other) = (characters(one), characters(other));
        lacks_too_many(one, other) || lacks_too_many(other, one)
    }
}

/// Says whether two names differ only in their digits, or only in their last character.
fn are_of_a_series(one: &str, other: &str) -> bool {
    fn without_last(name: &str) -> Option<&str> {
        name.strip_suffix(|_: char| true)
    }
    differ_only_in_digits(one, other) || without_last(one) == without_last(other)
}

/// Says whether two names are equal without their digits, as the topics of different tests often are.
pub(in crate::broker) fn differ_only_in_digits(one: &str, other: &str) -> bool {
    let is_no_digit = |byte: &u8| !byte.is_ascii_digit();
    one.bytes().filter(is_no_digit).eq(other.bytes().filter(is_no_digit))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_near_name_is_ruled_out_as_far_apart() {
        const CHARACTERS: [char; 6] = ['a', 'A', 'b', 'q', '1', 'É'];
        let name = |(length, number): (u32, usize)| -> String {
            (0..length).map(|digit| CHARACTERS[number / 6_usize.pow(digit) % 6]).collect()
        };
        let numbers = (0..=3).flat_map(|length| (0..6_usize.pow(length)).map(move |number| (length, number)));
        let names: Vec<_> = numbers.map(name).chain(["xyz", "Xy-z", "abxyz"].map(str::to_owned)).collect();
        for (one, other) in names.iter().flat_map(|one| names.iter().map(move |other| (one, other))) {
            let is_near =
                edit_distance_within(&one.to_lowercase(), &other.to_lowercase(), EDITS_MAX).is_some();
            assert!(!(is_near && are_far_apart(one, other)), "{one}, {other}");
        }
        assert!(are_far_apart("orders", "paying") && are_far_apart("orders", "orders-eu"));
    }
}
