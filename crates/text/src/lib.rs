//! Text that people write or read: YAML and JSON documents, sentences with codes, escaping, and spelling suggestions. No I/O.

pub mod coded;
#[allow(missing_docs)] // accessors that their names explain
pub mod document;
pub mod escape;
pub mod suggest;

pub use coded::CodedText;
