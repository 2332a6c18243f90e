//! Text that people write or read: YAML and JSON documents, escaping, and spelling suggestions. No I/O.

#[allow(missing_docs)] // accessors that their names explain
pub mod document;
pub mod escape;
pub mod suggest;
