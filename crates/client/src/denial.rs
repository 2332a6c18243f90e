//! Recognizes responses by which a server denies access, so that no command takes one for "not found".
//!
//! The code does not tell: ACL 2.0 shares code 16 with read-only topics, and ACL 1.0 shares code 1 with every failure. So, like
//! Apache's clients, this looks at the remark.

use hyper::StatusCode;
use rmq_lite_remoting::tls::TLS_REQUIRED;

use crate::http;

/// Why access was denied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Denial {
    /// The credentials are missing or wrong.
    Authentication,
    /// The user lacks a permission.
    Authorization,
    /// The server accepts only TLS.
    Plaintext,
}

/// Parts of remarks. The first match counts.
const REMARKS: [(&str, Denial); 9] = [
    (" has no permission to access ", Denial::Authorization),
    ("Authorization failed. Please verify", Denial::Authorization),
    ("AclException: No default permission", Denial::Authorization),
    ("AclException: Need admin permission", Denial::Authorization),
    ("acl.common.AclException", Denial::Authentication),
    ("username cannot be null", Denial::Authentication),
    ("check signature failed", Denial::Authentication),
    ("Authentication failed. Please verify", Denial::Authentication),
    (TLS_REQUIRED, Denial::Plaintext),
];
/// Problem codes of the HTTP API for a missing permission.
const HTTP_CODES: [&str; 2] = ["permission-denied", "super-user-required"];
/// What follows `User:NAME` when the user cannot sign in.
const USER_STATES: [&str; 2] = [" not found.", " is disabled."];

impl Denial {
    /// Finds a denial in a remark, or in a message that quotes one.
    pub fn in_text(text: &str) -> Option<Self> {
        let known = REMARKS.iter().find(|(part, _)| text.contains(part)).map(|(_, denial)| *denial);
        known.or_else(|| {
            let (_, rest) = text.split_once("User:")?;
            USER_STATES.iter().any(|state| rest.contains(state)).then_some(Self::Authentication)
        })
    }

    /// Finds a denial in the error of a remoting or HTTP request.
    pub fn of(error: &anyhow::Error) -> Option<Self> {
        match error.downcast_ref() {
            Some(http::Error::Rejected { code, .. }) if code == "tls-required" => Some(Self::Plaintext),
            Some(http::Error::Rejected { code, .. }) if HTTP_CODES.contains(&&**code) => {
                Some(Self::Authorization)
            }
            Some(http::Error::Rejected { status: StatusCode::UNAUTHORIZED, .. }) => {
                Some(Self::Authentication)
            }
            _ => Self::in_text(&format!("{error:#}")),
        }
    }
}

/// Says whether a request failed because access was denied.
pub fn is_denial(error: &anyhow::Error) -> bool {
    Denial::of(error).is_some()
}

/// For a request that may fail: a denial stays an error, and any other error becomes `None`.
pub fn unless_failed<T>(result: Result<T, impl Into<anyhow::Error>>) -> anyhow::Result<Option<T>> {
    match result.map_err(Into::into) {
        Err(cause) if is_denial(&cause) => Err(cause),
        result => Ok(result.ok()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn denials_are_told_from_other_rejections() {
        let acl_1 = "org.apache.rocketmq.acl.common.AclException: ";
        for (remark, denial) in [
            ("User:a is not found.", Some(Denial::Authentication)),
            ("User:a is disabled.", Some(Denial::Authentication)),
            (&format!("{acl_1}No acl config for a"), Some(Denial::Authentication)),
            (&format!("{acl_1}No default permission for topic:t"), Some(Denial::Authorization)),
            (
                "User:a has no permission to access Topic:t from ::1, the decision is deny.",
                Some(Denial::Authorization),
            ),
            ("the topic[t] pulling message is forbidden", None),
            ("The subject of User:a is not exist.", None),
        ] {
            assert_eq!(Denial::in_text(remark), denial, "{remark}");
        }
    }
}
