//! The failed tests and the doctor's findings of one `run`, from which every output format is written.

use std::path::PathBuf;

use rmq_lite_system::chaos::Injected;

use super::chaos::{self, ChaosReport};
use crate::broker::doctor::Finding;

/// Most failed tests that are recorded; further ones are only counted.
pub(crate) const TESTS_MAX: usize = 1_000;

/// Everything that `run` reports after a failed command.
#[derive(Default)]
pub(crate) struct Report {
    pub(crate) tests: Vec<FailedTest>,
    /// Failed tests beyond [`TESTS_MAX`].
    pub(crate) tests_left_out: usize,
    /// Findings of `run`'s own server at the end that no failed test has.
    pub(crate) at_the_end: Vec<Finding>,
    pub(crate) chaos: Option<ChaosReport>,
}

pub(crate) struct FailedTest {
    pub(crate) name: String,
    pub(crate) findings: Vec<Finding>,
    /// The chaos on its server since the last reset.
    pub(crate) injected: Injected,
    /// Its evidence, with `--keep-on-fail`.
    pub(crate) directory: Option<PathBuf>,
}

impl Report {
    /// Returns every finding, with the name of its test if it has one.
    pub(crate) fn findings(&self) -> impl Iterator<Item = (Option<&str>, &Finding)> {
        let of_tests =
            self.tests.iter().flat_map(|test| test.findings.iter().map(|found| (Some(&*test.name), found)));
        of_tests.chain(self.at_the_end.iter().map(|found| (None, found)))
    }

    /// Lists up to `max` injected events: those of each failed test, or else the latest of the whole run.
    pub(crate) fn injected(&self, max: usize) -> Vec<String> {
        let Some(of_run) = &self.chaos else { return Vec::new() };
        let of_test = |test: &FailedTest| {
            let events = chaos::latest(&test.injected, max).into_iter();
            events.map(|event| format!("{}: {event}", test.name)).collect::<Vec<_>>()
        };
        let mut lines: Vec<_> = self.tests.iter().flat_map(of_test).take(max + 2).collect();
        if lines.len() > max + 1 {
            "(further events are not listed)".clone_into(&mut lines[max + 1]);
        }
        if lines.is_empty() { chaos::latest(&of_run.injected, max) } else { lines }
    }
}

#[cfg(test)]
impl Report {
    /// Returns a report with one finding of one failed test.
    pub(crate) fn example(test: &str, detail: &str) -> Self {
        let finding = Finding {
            id: "misspelt-topic",
            severity: crate::broker::doctor::Severity::Error,
            subject: "topic <a>".to_owned(),
            detail: detail.to_owned(),
            remedy: "look".to_owned(),
            docs: "page".to_owned(),
            evidence: serde_json::Value::Null,
        };
        let test = FailedTest {
            name: test.to_owned(),
            findings: vec![finding],
            injected: Injected::default(),
            directory: None,
        };
        Self { tests: vec![test], ..Self::default() }
    }
}
