//! [`Password`]: where the password of an encrypted key comes from.

use std::path::PathBuf;

use rmq_lite_protocol::signature::Secret;

/// The password of an encrypted key. It is read each time the key is loaded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Password {
    /// The password itself.
    Text(Secret),
    /// An environment variable that holds it.
    Variable(String),
    /// A file that holds it; a final line break is not part of it.
    File(PathBuf),
}

impl Password {
    /// Parses `env:VARIABLE`, `file:PATH`, `pass:TEXT` or the password itself.
    pub fn parse(text: &str) -> Self {
        match text.split_once(':') {
            Some(("env", name)) => Self::Variable(name.to_owned()),
            Some(("file", path)) => Self::File(path.into()),
            Some(("pass", text)) => Self::Text(Secret::new(text)),
            _ => Self::Text(Secret::new(text)),
        }
    }
}
