//! A map from ranges of queue offsets to values, in which equal neighbours become one entry.

use std::collections::BTreeMap;
use std::ops::Range;

use smallvec::SmallVec;

/// Ranges that do not overlap, each with a value.
#[derive(Debug)]
pub(super) struct Spans<T> {
    /// The exclusive end and the value, by start.
    by_start: BTreeMap<i64, (i64, T)>,
}

impl<T> Default for Spans<T> {
    fn default() -> Self {
        Self { by_start: BTreeMap::new() }
    }
}

impl<T: Copy + PartialEq> Spans<T> {
    pub(super) fn len(&self) -> usize {
        self.by_start.len()
    }

    /// Returns the end of the last range; 0 if there is none.
    pub(super) fn end(&self) -> i64 {
        self.by_start.last_key_value().map_or(0, |(_, (end, _))| *end)
    }

    pub(super) fn values(&self) -> impl Iterator<Item = &T> {
        self.by_start.values().map(|(_, value)| value)
    }

    pub(super) fn get(&self, offset: i64) -> Option<T> {
        let (_, (end, value)) = self.by_start.range(..=offset).next_back()?;
        (offset < *end).then_some(*value)
    }

    /// Replaces the value of every offset in `range` by the result of `change`; `None` stands for no value.
    pub(super) fn update(&mut self, range: Range<i64>, change: impl Fn(Option<T>) -> Option<T>) {
        if range.is_empty() {
            return;
        }
        // Includes the spans that only touch the range, because they may merge with it.
        let near = self.by_start.range(..=range.end).rev().take_while(|(_, (end, _))| *end >= range.start);
        let old: SmallVec<[(i64, i64, T); 4]> = near.map(|(start, span)| (*start, span.0, span.1)).collect();
        let mut new: SmallVec<[(i64, i64, T); 4]> = SmallVec::new();
        let mut push = |start: i64, end: i64, value: Option<T>| {
            let Some(value) = value.filter(|_| start < end) else { return };
            match new.last_mut() {
                Some(last) if last.1 == start && last.2 == value => last.1 = end,
                _ => new.push((start, end, value)),
            }
        };
        let mut done = range.start;
        for &(start, end, value) in old.iter().rev() {
            push(start, range.start, Some(value));
            push(done, start, change(None));
            done = end.min(range.end);
            push(start.max(range.start), done, change(Some(value)));
            push(range.end, end, Some(value));
        }
        push(done, range.end, change(None));
        for (start, _, _) in &old {
            if new.binary_search_by_key(start, |span| span.0).is_err() {
                self.by_start.remove(start);
            }
        }
        for (start, end, value) in new {
            self.by_start.insert(start, (end, value));
        }
    }

    /// Drops the half of the spans with the lowest offsets, and returns where the last of these ended.
    pub(super) fn drop_lower_half(&mut self) -> i64 {
        let dropped = (0..self.len() / 2).filter_map(|_| self.by_start.pop_first());
        dropped.fold(0, |_, (_, (end, _))| end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Random updates give the same values as an array, in the least possible number of spans.
    #[test]
    fn spans_agree_with_an_array() {
        let seed = fastrand::u64(..);
        let mut random = fastrand::Rng::with_seed(seed);
        let (mut spans, mut model) = (Spans::<u8>::default(), [None; 24]);
        for _ in 0..5_000 {
            let (start, end) = (random.usize(..=model.len()), random.usize(..=model.len()));
            let results: [Option<u8>; 4] = std::array::from_fn(|_| Some(random.u8(..4)).filter(|it| *it < 3));
            let change = |old: Option<u8>| results[usize::from(old.unwrap_or(3))];
            spans.update(start as i64..end as i64, change);
            (start..end).for_each(|at| model[at] = change(model[at]));
            assert_eq!(std::array::from_fn::<_, 24, _>(|at| spans.get(at as i64)), model, "seed {seed}");
            let runs = model.chunk_by(|one, other| one == other).filter(|run| run[0].is_some());
            assert_eq!(spans.len(), runs.count(), "seed {seed}");
        }
    }
}
