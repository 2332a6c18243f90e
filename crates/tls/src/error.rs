//! [`Error`]: a setting or file that cannot be used.

use std::path::Path;

/// A flag, key or file that cannot be used. The problem ends with the remedy.
#[derive(Debug, thiserror::Error)]
#[error("cannot use {subject}: {problem}")]
pub struct Error {
    /// The flag, key or file.
    pub subject: String,
    /// What is wrong with it.
    pub problem: String,
}

impl Error {
    pub(crate) fn new(subject: impl Into<String>, problem: impl Into<String>) -> Self {
        Self { subject: subject.into(), problem: problem.into() }
    }

    pub(crate) fn file(kind: &str, path: &Path, problem: impl Into<String>) -> Self {
        Self::new(format!("the TLS {kind} {}", path.display()), problem)
    }
}
