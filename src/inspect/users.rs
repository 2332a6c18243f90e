//! Users in exports and seed files. No error here repeats a password.

use std::fmt;
use std::path::Path;

use rmq_lite_acl::file::{self, SecretSource};
use rmq_lite_acl::{Secret, User};
use rmq_lite_text::{CodedText, coded};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::document::{self, Error, Node, same_name};

/// A user's line of an export, without its `kind`.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
pub(crate) enum UserLine {
    #[serde(skip_deserializing)]
    Checked(User),
    /// As it was read; a person may have changed it.
    Unchecked(Map<String, Value>),
}

impl fmt::Debug for UserLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("UserLine")
    }
}

/// Whether a file may refer to secrets on this machine, with `passwordEnv` and `passwordFile`.
#[derive(Clone, Copy)]
pub(crate) enum Source<'a> {
    /// It may: this file is named on the command line.
    File(&'a Path),
    /// It may not, or the sender could read any variable or file through an export.
    Request,
}

impl Source<'_> {
    fn secret(self, source: SecretSource<'_>) -> Result<Secret, CodedText> {
        match (self, source) {
            (Self::Request, _) => Err(coded!(
                "seed-secret-not-local",
                "`passwordEnv` and `passwordFile` work only in a file named on the command line; use `password`"
            )),
            (Self::File(path), SecretSource::File(relative)) => {
                SecretSource::File(&path.parent().unwrap_or(Path::new("")).join(relative)).read()
            }
            (Self::File(_), variable) => variable.read(),
        }
    }
}

impl UserLine {
    pub(crate) fn of(user: &User, with_password: bool) -> Self {
        Self::Checked(User { password: user.password.clone().filter(|_| with_password), ..user.clone() })
    }

    pub(crate) fn user(&self, source: Source<'_>) -> Result<User, CodedText> {
        match self {
            Self::Checked(user) => Ok(user.clone()),
            Self::Unchecked(fields) => {
                let json = serde_json::to_vec(fields).unwrap_or_default();
                let nodes = file::documents(&json).map_err(|error| error.text)?;
                let empty = Node { line: 1, content: document::Content::Null };
                parse(nodes.into_iter().next().unwrap_or(empty), source).map_err(|error| error.text)
            }
        }
    }
}

/// Parses a user in the form of an export or of an ACL file.
pub(super) fn parse(mut node: Node, source: Source<'_>) -> Result<User, Error> {
    node.take_fields(|name| same_name(name, "kind"));
    // An ACL file splits resources at `|`, which a topic's name may contain.
    if let Ok(value) = serde_json::from_str::<Value>(&node.to_json())
        && let Ok(mut user) = User::deserialize(&value)
        && serde_json::to_value(&user).is_ok_and(|exported| exported == value)
    {
        user.merge([]);
        return user.check().map(|_| user).map_err(|text| node.error(text));
    }
    file::parse_user(&node, &mut |secret| source.secret(secret))
}

/// Removes the quoted source line from a syntax error, if the text may have passwords.
pub(super) fn without_passwords(text: &str, error: Error) -> Error {
    let text = text.to_ascii_lowercase();
    let may_have_some = text.contains("user") && (text.contains("password") || text.contains("secret"));
    if may_have_some && error.text.code() != "section-unknown" { file::without_source(error) } else { error }
}

/// Returns the error for a name that a file has twice.
pub(super) fn repeated(name: &str) -> CodedText {
    coded!("acl-user-repeated", "user \"{name}\" is defined twice", name)
}
