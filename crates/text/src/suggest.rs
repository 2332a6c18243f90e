//! Finds the name that a person probably meant.

use crate::{CodedText, coded};

/// Longest differing part of two names that is compared. The time grows with its square, and callers compare thousands of names.
const COMPARED_CHARS_MAX: usize = 64;

/// Returns the known name that is most similar to `key`, if it is similar enough to be suggested.
pub fn nearest<'a>(key: &str, names: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let wanted = key.to_ascii_lowercase();
    let letters = wanted.chars().count();
    // A third of the letters may differ: beyond that the guess confuses more than it helps.
    let limit = (key.len() / 3).clamp(1, 6);
    // `key` may be as long as a frame, so most names are ruled out by their length alone.
    let near = names
        .filter(|name| name.len().abs_diff(letters) <= limit)
        .filter_map(|name| Some((edit_distance_within(&wanted, &name.to_ascii_lowercase(), limit)?, name)));
    near.min().map(|(_, name)| name)
}

/// Counts the edits between two names, if they are at most `limit`: characters to add, drop, change, or swap with the next one.
/// Names whose first and last differences are more than 64 characters apart count as dissimilar.
pub fn edit_distance_within(one: &str, other: &str, limit: usize) -> Option<usize> {
    let (one, other) = without_common_ends(one, other);
    let is_short = |name: &str| name.chars().nth(COMPARED_CHARS_MAX).is_none();
    if !is_short(one) || !is_short(other) || surplus(one, other).max(surplus(other, one)) > limit {
        return None;
    }
    Some(strsim::osa_distance(one, other)).filter(|edits| *edits <= limit)
}

/// Removes the common prefix and suffix, which do not change the distance.
fn without_common_ends<'a>(one: &'a str, other: &'a str) -> (&'a str, &'a str) {
    fn equal_bytes(pairs: impl Iterator<Item = (char, char)>) -> usize {
        pairs.take_while(|(one, other)| one == other).map(|(same, _)| same.len_utf8()).sum()
    }
    let prefix = equal_bytes(one.chars().zip(other.chars()));
    let (one, other) = (&one[prefix..], &other[prefix..]);
    let suffix = equal_bytes(one.chars().rev().zip(other.chars().rev()));
    (&one[..one.len() - suffix], &other[..other.len() - suffix])
}

/// Returns a lower bound of the distance in linear time: each character of `one` that `other` lacks needs an edit.
fn surplus(one: &str, other: &str) -> usize {
    let mut counts = [0i8; 128];
    for (name, sign) in [(one, 1), (other, -1)] {
        name.chars().for_each(|character| counts[character as usize % 128] += sign);
    }
    counts.iter().map(|count| (*count).max(0) as usize).sum()
}

/// Returns the end of the message about an unknown name: the name that was probably meant, if one is similar enough.
pub fn did_you_mean<'a>(key: &str, names: impl Iterator<Item = &'a str>) -> CodedText {
    nearest(key, names).map_or_default(|name| coded!("did-you-mean", "; did you mean \"{name}\"?", name))
}

/// Returns the end of an error about an unknown name: the nearest known name, or else all of them.
pub(crate) fn advice(name: &str, known: &[&str]) -> CodedText {
    match nearest(name, known.iter().copied()) {
        Some(near) => coded!("use-nearest-name", "did you mean `{name}`?", name = near),
        None if known.is_empty() => coded!("leave-name-out", "remove it"),
        None => coded!("use-known-name", "use one of `{names}`", names = known.join("`, `")),
    }
}

#[cfg(test)]
mod tests {
    use super::edit_distance_within;

    /// The distance counts single edits; two swapped letters count once.
    #[test]
    fn distances() {
        for (one, other, distance) in
            [("", "", 0), ("a", "", 1), ("abc", "abc", 0), ("abc", "acb", 1), ("kitten", "sitting", 3)]
        {
            for limit in [distance, distance + 9] {
                assert_eq!(edit_distance_within(one, other, limit), Some(distance));
                assert_eq!(edit_distance_within(other, one, limit), Some(distance));
            }
            assert!(distance == 0 || edit_distance_within(one, other, distance - 1).is_none());
        }
    }

    /// The shortcuts do not change the distance of any two short names.
    #[test]
    fn shortcuts_keep_the_distance() {
        let name = |(length, number): (u32, usize)| -> String {
            (0..length).map(|digit| ['a', 'b', 'á'][number / 3usize.pow(digit) % 3]).collect()
        };
        let numbers = (0..=4).flat_map(|length| (0..3usize.pow(length)).map(move |number| (length, number)));
        let names: Vec<_> = numbers.map(name).collect();
        for (one, other) in names.iter().flat_map(|one| names.iter().map(move |other| (one, other))) {
            let distance = strsim::osa_distance(one, other);
            assert_eq!(edit_distance_within(one, other, distance), Some(distance), "{one}, {other}");
        }
    }

    /// A typo is found in a name of any length, but differences that are far apart are not compared.
    #[test]
    fn only_the_differing_part_is_limited() {
        let long = "x".repeat(1_000);
        assert_eq!(edit_distance_within(&format!("{long}ab{long}"), &format!("{long}ba{long}"), 2), Some(1));
        for (between, distance) in [(&long[..62], Some(2)), (&long[..63], None)] {
            assert_eq!(edit_distance_within(&format!("a{between}a"), &format!("b{between}b"), 2), distance);
        }
    }

    /// The nearest name is found if it is similar enough, and a key as long as a frame takes no time.
    #[test]
    fn nearest_name() {
        let nearest = |key: &str| super::nearest(key, ["listenPort", "brokerName", "brokerId"].into_iter());
        assert_eq!(nearest("lisenPort"), Some("listenPort"));
        assert_eq!(nearest("BROKERNAMES"), Some("brokerName"));
        assert_eq!(nearest("flush"), None);
        assert_eq!(nearest(&"x".repeat(16 << 20)), None);
    }
}
