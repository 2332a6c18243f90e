//! Finds the name that a person probably meant.

use crate::{CodedText, coded};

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

/// Counts the edits between two names, if they are at most `limit`: letters to add, drop, change, or swap with the next one.
/// Takes time in the length of the names times the limit.
pub fn edit_distance_within(one: &str, other: &str, limit: usize) -> Option<usize> {
    let (one, other): (Vec<char>, Vec<char>) = (one.chars().collect(), other.chars().collect());
    if one.len().abs_diff(other.len()) > limit {
        return None;
    }
    // Only cells within `limit` of the diagonal are computed; those beside them count as too far.
    let too_far = limit + 1;
    let mut last: Vec<usize> = (0..=other.len()).collect();
    let (mut before_last, mut row) = (vec![too_far; last.len()], vec![too_far; last.len()]);
    for i in 1..=one.len() {
        let (first, end) = (i.saturating_sub(limit).max(1), (i + limit).min(other.len()));
        row[first - 1] = if first == 1 { i } else { too_far };
        for j in first..=end {
            let differs = usize::from(one[i - 1] != other[j - 1]);
            row[j] = (last[j] + 1).min(row[j - 1] + 1).min(last[j - 1] + differs);
            if i > 1 && j > 1 && one[i - 1] == other[j - 2] && one[i - 2] == other[j - 1] {
                row[j] = row[j].min(before_last[j - 2] + 1);
            }
        }
        if row[first - 1..=end].iter().all(|edits| *edits > limit) {
            return None;
        }
        std::mem::swap(&mut before_last, &mut last);
        std::mem::swap(&mut last, &mut row);
    }
    Some(last[other.len()]).filter(|edits| *edits <= limit)
}

/// Returns the end of the message about an unknown name: the name that was probably meant, if one is similar enough.
pub fn did_you_mean<'a>(key: &str, names: impl Iterator<Item = &'a str>) -> CodedText {
    nearest(key, names).map(|name| coded!("did-you-mean", "; did you mean {name}?", name)).unwrap_or_default()
}

/// Returns the end of an error about an unknown name: the nearest known name, or else all of them.
pub(crate) fn advice(name: &str, known: &[&str]) -> String {
    match nearest(name, known.iter().copied()) {
        Some(near) => format!("did you mean `{near}`?"),
        None if known.is_empty() => "leave it out".to_owned(),
        None => format!("use one of `{}`", known.join("`, `")),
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
