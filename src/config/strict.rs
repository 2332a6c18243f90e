//! [`ApacheVersion`]: the release of Apache RocketMQ that `--strict` makes a server behave like.

use std::fmt;

/// A release line of Apache RocketMQ.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ApacheVersion {
    /// 5.3.3.
    V5_3,
    /// 5.5.1.
    V5_5,
}

impl fmt::Display for ApacheVersion {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            Self::V5_3 => "5.3",
            Self::V5_5 => "5.5",
        })
    }
}

/// The variable that `--strict` stands for.
pub(crate) const VARIABLE: &str = "RMQ_LITE_STRICT";

impl ApacheVersion {
    /// The version of `--strict` without a value.
    pub(crate) const LATEST: Self = Self::V5_5;

    /// Reads the value of `--strict`; `Ok(None)` means that strict mode is off.
    pub(crate) fn parse(text: &str) -> Result<Option<Self>, String> {
        match text {
            "" | "false" | "0" => Ok(None),
            "true" | "1" => Ok(Some(Self::LATEST)),
            "5.3" => Ok(Some(Self::V5_3)),
            "5.5" => Ok(Some(Self::V5_5)),
            _ => Err("5.3 or 5.5".to_owned()),
        }
    }
}
