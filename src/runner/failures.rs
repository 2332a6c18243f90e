//! The failed tests that libraries report to `run`, each with the doctor's findings from before the next reset.

use std::cell::RefCell;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::Context as _;
use rmq_lite_system::chaos::Injected;

use super::evidence::Evidence;
use super::report::{FailedTest, Report, TESTS_MAX};
use super::stderr;
use crate::broker::Broker;
use crate::broker::doctor::Finding;
use crate::lifecycle::spawn_blocking;
use crate::testing::evidence::write_state;

/// Most characters that are kept of a test's name.
const NAME_CHARS_MAX: usize = 1_000;
/// Most findings of one test in the report. Its evidence has more.
const FINDINGS_PER_TEST_MAX: usize = 20;

/// Collects the report while the command runs.
pub(crate) struct Failures<'a> {
    evidence: Option<&'a Evidence>,
    report: RefCell<Report>,
}

impl<'a> Failures<'a> {
    pub(crate) fn new(evidence: Option<&'a Evidence>) -> Self {
        Self { evidence, report: RefCell::default() }
    }

    /// Records a failed test, and writes its evidence. Errors are printed: they must not hide the test's own failure.
    pub(crate) async fn record(&self, test: &str, broker: Arc<Broker>) {
        let injected = broker.faults().chaos().map_or_default(|chaos| chaos.since_reset());
        let Some((index, directory)) = self.add(test, injected) else { return };
        let examined = spawn_blocking(move || {
            let findings = broker.findings_at_the_end();
            let written = directory.map(|directory| write_state(&broker, &findings, &directory));
            (findings, written.unwrap_or(Ok(())))
        });
        match examined.await {
            Ok((mut findings, written)) => {
                findings.truncate(FINDINGS_PER_TEST_MAX);
                self.report.borrow_mut().tests[index].findings = findings;
                stderr::if_error(written);
            }
            Err(cause) => stderr::error(&cause.into()),
        }
    }

    /// Records a failed test whose server is in its own process, and returns the directory for its evidence.
    pub(crate) fn reserve(&self, test: &str, injected: Vec<String>) -> Option<PathBuf> {
        self.add(test, Injected { total: injected.len(), latest: injected.into() })?.1
    }

    /// Completes the report with the findings of `run`'s own server after the command.
    pub(crate) fn into_report(self, at_the_end: &[Finding]) -> Report {
        let mut report = self.report.into_inner();
        let is_new = |found: &&Finding| report.findings().all(|(_, known)| known.detail != found.detail);
        let new = at_the_end.iter().filter(is_new).cloned().collect();
        report.at_the_end = new;
        report
    }

    /// Adds a test to the report; returns its index and its new directory.
    fn add(&self, test: &str, injected: Injected) -> Option<(usize, Option<PathBuf>)> {
        let mut report = self.report.borrow_mut();
        if report.tests.len() == TESTS_MAX {
            report.tests_left_out += 1;
            return None;
        }
        let name: String = test.chars().take(NAME_CHARS_MAX).collect();
        let directory = self.evidence.and_then(|evidence| {
            let created = evidence.create_test_directory(&name);
            created.context("cannot save the evidence of a failed test").inspect_err(stderr::error).ok()
        });
        report.tests.push(FailedTest { name, findings: Vec::new(), injected, directory: directory.clone() });
        Some((report.tests.len() - 1, directory))
    }
}
