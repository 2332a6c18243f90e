//! [`Recording`]: an hour of rates and lag for the server, each topic and each group, in bounded memory.
//!
//! All series share one list of sample times. A series stores a point only when its values change, so an idle one takes one point.

use std::collections::{HashMap, VecDeque};

use crate::broker::admin::traffic::{Reading, Traffic};

/// How long samples are kept.
const SPAN_MS: i64 = 3_600_000;
/// The most points of all topics and groups together. A point takes 16 bytes, and at most twice that with spare capacity.
const POINTS_MAX: usize = 500_000;

/// Whose history is wanted.
#[derive(Clone, Copy)]
pub(in crate::web) enum Subject<'a> {
    Server,
    Topic(&'a str),
    Group(&'a str),
}

/// The rates during one interval, and the lag at its end.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(in crate::web) struct Values {
    pub(in crate::web) in_per_second: f32,
    pub(in crate::web) out_per_second: f32,
    /// `u32::MAX` if it is unknown or does not fit.
    lag: u32,
}

impl Values {
    fn of(traffic: Traffic, elapsed_ms: i64) -> Self {
        let rate = |count: u64| ((count as f64 * 1e5 / elapsed_ms.max(1) as f64).round() / 100.0) as f32;
        Self {
            in_per_second: rate(traffic.stored),
            out_per_second: rate(traffic.delivered),
            lag: traffic.lag.and_then(|lag| lag.try_into().ok()).unwrap_or(u32::MAX),
        }
    }

    pub(in crate::web) fn lag(self) -> Option<u32> {
        (self.lag != u32::MAX).then_some(self.lag)
    }
}

/// The values of one subject.
#[derive(Default)]
struct Series {
    /// Each holds from the sample with its number until the next point.
    points: VecDeque<(u32, Values)>,
    /// Whether the points before the first were dropped to stay within the limit.
    is_truncated: bool,
}

impl Series {
    fn push(&mut self, number: u32, values: Values) {
        if self.points.back().is_none_or(|(_, last)| *last != values) {
            self.points.push_back((number, values));
        }
    }

    /// Drops the points that no sample from `first` on needs, and all but the latest `len_max`.
    fn trim(&mut self, first: u32, len_max: usize) {
        while self.points.get(1).is_some_and(|(next, _)| *next <= first) || self.points.len() > len_max {
            self.is_truncated |= self.points.len() > len_max;
            self.points.pop_front();
        }
        self.is_truncated &= self.points.front().is_some_and(|(number, _)| *number > first);
        if self.points.capacity() > 2 * self.points.len().max(2) {
            self.points.shrink_to(self.points.len() * 3 / 2);
        }
    }
}

/// The history of one subject.
pub(in crate::web) struct Samples {
    /// The time of each sample, and its values if they are known.
    pub(in crate::web) all: Vec<(i64, Option<Values>)>,
    pub(in crate::web) is_truncated: bool,
}

/// The last hour.
pub(super) struct Recording {
    /// The time of each sample, and whether one master ran throughout the interval before it.
    times: VecDeque<(i64, bool)>,
    /// The number of the first of `times`.
    first: u32,
    server: Series,
    topics: HashMap<String, Series>,
    groups: HashMap<String, Series>,
    points_max: usize,
}

impl Default for Recording {
    fn default() -> Self {
        Self {
            times: VecDeque::new(),
            first: 0,
            server: Series::default(),
            topics: HashMap::new(),
            groups: HashMap::new(),
            points_max: POINTS_MAX,
        }
    }
}

impl Recording {
    /// Adds a sample whose values are unknown.
    pub(super) fn add_gap(&mut self, at_ms: i64) {
        self.add_time(at_ms, false);
    }

    /// Adds a sample with the values of the last one.
    pub(super) fn repeat(&mut self, at_ms: i64) {
        self.add_time(at_ms, true);
    }

    /// Adds a sample with the traffic since the last one. Topics and groups that no longer exist are forgotten.
    pub(super) fn add(&mut self, at_ms: i64, reading: Reading) {
        let elapsed_ms = self.times.back().map_or(0, |(last_ms, _)| at_ms - last_ms);
        let number = self.add_time(at_ms, true);
        self.server.push(number, Values::of(reading.total, elapsed_ms));
        self.server.trim(self.first, usize::MAX);
        for (all, traffic) in [(&mut self.topics, reading.topics), (&mut self.groups, reading.groups)] {
            all.retain(|name, _| traffic.contains_key(name));
            for (name, traffic) in traffic {
                all.entry(name).or_default().push(number, Values::of(traffic, elapsed_ms));
            }
        }
        self.trim();
    }

    fn add_time(&mut self, at_ms: i64, is_known: bool) -> u32 {
        while self.times.front().is_some_and(|(old_ms, _)| at_ms - old_ms > SPAN_MS) {
            self.times.pop_front();
            self.first += 1;
        }
        self.times.push_back((at_ms, is_known));
        self.first + self.times.len() as u32 - 1
    }

    /// Drops expired points, then shortens the longest series until all fit. Every series keeps its latest point.
    fn trim(&mut self) {
        let mut len_max = usize::MAX;
        loop {
            let (mut points, mut longest) = (0, 0);
            for series in self.topics.values_mut().chain(self.groups.values_mut()) {
                series.trim(self.first, len_max);
                (points, longest) = (points + series.points.len(), longest.max(series.points.len()));
            }
            if points <= self.points_max || longest <= 1 {
                return;
            }
            len_max = longest - 1;
        }
    }

    /// Returns every sample of a subject, the oldest first.
    pub(super) fn samples(&self, subject: Subject<'_>) -> Samples {
        let series = match subject {
            Subject::Server => Some(&self.server),
            Subject::Topic(topic) => self.topics.get(topic),
            Subject::Group(group) => self.groups.get(group),
        };
        let mut points = series.into_iter().flat_map(|series| &series.points).peekable();
        let mut current = None;
        let all = (self.first..).zip(&self.times).map(|(number, &(at_ms, is_known))| {
            while let Some((_, values)) = points.next_if(|(from, _)| *from <= number) {
                current = Some(*values);
            }
            (at_ms, current.filter(|_| is_known))
        });
        let all: Vec<_> = all.collect();
        let is_truncated = series.is_some_and(|series| series.is_truncated) && all[0].1.is_none();
        Samples { all, is_truncated }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reading(topics: &[(&str, u64)]) -> Reading {
        let traffic =
            |&(name, stored): &(&str, u64)| (name.to_owned(), Traffic { stored, ..Traffic::default() });
        Reading { topics: topics.iter().map(traffic).collect(), ..Reading::default() }
    }

    fn rates(recording: &Recording, topic: &str) -> Vec<Option<f32>> {
        let samples = recording.samples(Subject::Topic(topic)).all;
        samples.into_iter().map(|(_, values)| Some(values?.in_per_second)).collect()
    }

    #[test]
    fn rates_follow_elapsed_time_and_gaps_have_no_values() {
        let mut recording = Recording::default();
        recording.add_gap(0);
        recording.add(5_000, reading(&[("a", 10)]));
        recording.add_gap(10_000);
        recording.add(20_000, reading(&[("a", 10), ("new", 0)]));
        assert_eq!(rates(&recording, "a"), [None, Some(2.0), None, Some(1.0)]);
        assert_eq!(rates(&recording, "new"), [None, None, None, Some(0.0)]);
        recording.add(25_000, reading(&[("new", 0)]));
        assert_eq!(rates(&recording, "a"), [None; 5], "it was deleted");
    }

    #[test]
    fn an_hour_is_kept_and_an_idle_series_takes_one_point() {
        let mut recording = Recording::default();
        for sample in 0..1_000 {
            recording.add(sample * 5_000, reading(&[("busy", sample as u64), ("idle", 0)]));
        }
        assert_eq!(rates(&recording, "idle"), [Some(0.0); 721]);
        assert_eq!(rates(&recording, "busy")[0], Some(55.8));
        assert_eq!(["busy", "idle"].map(|topic| recording.topics[topic].points.len()), [721, 1]);
        assert!(!recording.samples(Subject::Topic("busy")).is_truncated);
    }

    #[test]
    fn at_the_limit_the_longest_series_are_truncated() {
        let mut recording = Recording { points_max: 7, ..Recording::default() };
        for sample in 0..6 {
            let stored = 5 * sample as u64;
            recording.add(sample * 5_000, reading(&[("a", stored), ("b", stored), ("idle", 0)]));
        }
        assert_eq!(rates(&recording, "a"), [None, None, None, Some(3.0), Some(4.0), Some(5.0)]);
        assert_eq!(rates(&recording, "idle"), [Some(0.0); 6]);
        let is_truncated = |topic| recording.samples(Subject::Topic(topic)).is_truncated;
        assert_eq!(["a", "b", "idle"].map(is_truncated), [true, true, false]);
    }
}
