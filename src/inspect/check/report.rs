//! The result of `store check`: findings, each with file, position, what was expected and what is there, and figures.

use std::path::{Path, PathBuf};

use serde::Serialize;

/// Findings that are listed; further ones are only counted.
const FINDINGS_MAX: usize = 1_000;

/// How bad a finding is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Severity {
    /// Something is lost or wrong.
    Damage,
    /// Worth knowing; the next start deals with it.
    Note,
}

/// One thing that was found.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Finding {
    pub(crate) severity: Severity,
    pub(crate) file: PathBuf,
    /// Byte in the file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) position: Option<u64>,
    pub(crate) what: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) expected: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) found: Option<String>,
}

/// Bytes of the log that are no messages, in a place where messages should be.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct BadRange {
    /// Physical offset of the first byte.
    pub(crate) from: i64,
    /// Physical offset behind the last byte.
    pub(crate) to: i64,
    /// Store timestamp of the last message before them, milliseconds; 0 when there is none.
    #[serde(rename = "beforeMs")]
    pub(crate) before_ms: i64,
}

/// How much was checked.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Figures {
    pub(crate) log_files: usize,
    pub(crate) log_begins: i64,
    pub(crate) log_ends: i64,
    pub(crate) messages: u64,
    pub(crate) topics: usize,
    pub(crate) queues: usize,
    pub(crate) queue_entries: u64,
    pub(crate) index_files: usize,
    pub(crate) index_entries: u64,
    /// Store timestamps of the oldest and newest message, milliseconds.
    pub(crate) oldest_ms: Option<i64>,
    pub(crate) newest_ms: Option<i64>,
}

/// What a check found.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Report {
    pub(crate) root: PathBuf,
    pub(crate) clean: bool,
    pub(crate) damages: u64,
    pub(crate) findings: Vec<Finding>,
    /// Findings that are counted but not listed.
    pub(crate) more_findings: u64,
    pub(crate) figures: Figures,
    /// What `--repair` would cover or cut.
    pub(crate) bad_ranges: Vec<BadRange>,
    /// Length of a commit log file.
    pub(crate) log_file_bytes: u64,
}

impl Report {
    /// Says whether a file below `dir` is damaged.
    pub(crate) fn has_damage_in(&self, dir: &Path) -> bool {
        self.findings
            .iter()
            .any(|finding| finding.severity == Severity::Damage && finding.file.starts_with(dir))
    }

    pub(super) fn add(
        &mut self,
        severity: Severity,
        file: &Path,
        position: Option<u64>,
        what: String,
        difference: Option<(String, String)>,
    ) {
        if severity == Severity::Damage {
            self.damages += 1;
            self.clean = false;
        }
        if self.findings.len() >= FINDINGS_MAX {
            self.more_findings += 1;
            return;
        }
        let (expected, found) = difference.unzip();
        self.findings.push(Finding { severity, file: file.to_owned(), position, what, expected, found });
    }

    pub(super) fn damage(&mut self, file: &Path, position: Option<u64>, what: impl Into<String>) {
        self.add(Severity::Damage, file, position, what.into(), None);
    }

    pub(super) fn note(&mut self, file: &Path, what: impl Into<String>) {
        self.add(Severity::Note, file, None, what.into(), None);
    }

    pub(super) fn differs(
        &mut self,
        file: &Path,
        position: Option<u64>,
        what: &str,
        expected: impl Into<String>,
        found: impl Into<String>,
    ) {
        self.add(Severity::Damage, file, position, what.to_owned(), Some((expected.into(), found.into())));
    }
}
