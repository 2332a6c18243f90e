//! What can go wrong in the store, and why a message is refused.

use std::io;
use std::path::{Path, PathBuf};

use thiserror::Error;

use super::reason;
use rmq_lite_text::{CodedText, coded};

/// A failure of the store itself.
#[derive(Debug, Error)]
pub enum Error {
    /// The file system refused something.
    #[error("cannot {action} {}: {source}", path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// What was being done, as a verb phrase.
        action: &'static str,
        /// The operating system's error.
        source: io::Error,
    },
    /// A file has impossible content.
    #[error("{} is damaged at byte {position}: {what}", path.display())]
    Corrupt {
        /// The file.
        path: PathBuf,
        /// Byte in the file.
        position: u64,
        /// What is wrong there.
        what: String,
    },
    /// A file has another length than the configuration says.
    #[error("{} has {actual} bytes, but {expected} are expected from {key}; {remedy}", path.display())]
    WrongSize {
        /// The file.
        path: PathBuf,
        /// Its length in bytes.
        actual: u64,
        /// The configured length in bytes.
        expected: u64,
        /// The configuration key that sets the length.
        key: &'static str,
        /// What to do, in words for a person.
        remedy: String,
    },
    /// Another process uses the directory.
    #[error("{} is in use by another broker process; stop it or choose another directory", path.display())]
    Locked {
        /// The lock file.
        path: PathBuf,
    },
    /// An option cannot be used.
    #[error("invalid value {key}={value}: {why}")]
    Option {
        /// The configuration key.
        key: &'static str,
        /// Its value.
        value: String,
        /// What is allowed.
        why: &'static str,
    },
    /// A flush failed earlier, so it is unknown what the disk holds. Reads still work.
    #[error("the store rejects new messages because a flush failed: {reason}")]
    Poisoned {
        /// The failure.
        reason: String,
    },
    /// The last messages are not on the disk, so nothing that depends on them may be saved.
    #[error("cannot flush the latest messages")]
    Unflushed,
}

impl Error {
    /// Says whether the error may pass: the volume is full or read-only, or the process cannot open or map another
    /// file. Nothing was written then.
    pub(crate) fn is_passing(&self) -> bool {
        use io::ErrorKind::{OutOfMemory, QuotaExceeded, ReadOnlyFilesystem, StorageFull};
        matches!(self, Self::Io { source, .. }
            if matches!(source.kind(), StorageFull | QuotaExceeded | ReadOnlyFilesystem | OutOfMemory)
                || crate::os::is_out_of_descriptors(source))
    }

    /// Says whether a required file is missing.
    pub(crate) fn is_missing_file(&self) -> bool {
        matches!(self, Self::Io { source, .. } if source.kind() == io::ErrorKind::NotFound)
    }

    /// Says whether a flush failed, so that written data may never reach the disk.
    pub(crate) fn is_failed_flush(&self) -> bool {
        // macOS and Windows open files to flush them; a file that could not be opened has lost nothing.
        matches!(self, Self::Io { action: "flush", source, .. } if !crate::os::is_out_of_descriptors(source))
    }

    /// Returns a function that adds the action and the file to an operating system error.
    pub(crate) fn io(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self + use<> {
        let path = path.to_owned();
        move |source| Self::Io { path, action, source }
    }
}

/// Why a message was not stored.
#[derive(Debug, Error)]
#[error("{}", self.text())]
pub enum PutError {
    /// A member of a Raft group cannot take it at the moment.
    Busy {
        /// Why, in words for a person.
        why: &'static str,
    },
    /// The store accepts no messages at present: stopped, disk full, poisoned, or an injected fault.
    NotWriteable {
        /// Why, in words for a person, with path and numbers.
        reason: String,
    },
    /// A field is longer than allowed (MESSAGE_ILLEGAL; for properties PROPERTIES_SIZE_EXCEEDED).
    TooLong {
        /// `body`, `topic`, `properties` or `message`.
        field: &'static str,
        /// Its length in bytes.
        bytes: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// A field has a value that no message can have.
    Illegal {
        /// What is wrong.
        what: &'static str,
    },
    /// The next commit-log file could not be made (CREATE_MAPPED_FILE_FAILED).
    CreateMappedFile(#[source] Error),
}

impl PutError {
    /// Returns its text with a code.
    pub(crate) fn text(&self) -> CodedText {
        match self {
            Self::Busy { why } => reason::with_code(why),
            Self::NotWriteable { reason } => coded!(
                "store-not-writable",
                "service not available now: {reason}",
                reason = reason::with_code(reason)
            ),
            Self::TooLong { field, bytes, limit } => coded!(
                "message-field-too-long",
                "the message is illegal: {field} of {bytes} bytes; at most {limit} are allowed",
                field,
                bytes,
                limit
            ),
            Self::Illegal { what } => coded!(
                "message-not-storable",
                "the message is illegal: {cause}",
                cause = reason::with_code(what)
            ),
            Self::CreateMappedFile(cause) => coded!(
                "mapped-file-not-created",
                "create mapped file failed, server is busy or broken: {cause}",
                cause = CodedText::of_error(cause)
            ),
        }
    }
}

impl From<Error> for CodedText {
    fn from(error: Error) -> Self {
        match error {
            Error::Poisoned { reason } => coded!(
                "store-poisoned",
                "the store rejects new messages because a flush failed: {reason}",
                reason = Self::of_error(reason)
            ),
            _ => Self::of_error(error),
        }
    }
}
