//! `DataVersion`: identifies one state of a table.
//!
//! Mirrors `remoting.protocol.DataVersion`. Two versions are equal if all three fields are.

use serde::{Deserialize, Serialize};

/// Version of a table (topics, groups, offsets).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct DataVersion {
    /// Number of changes.
    pub counter: i64,
    /// Epoch of the master in controller mode; else 0.
    pub state_version: i64,
    /// Time of the last change in milliseconds.
    pub timestamp: i64,
}

impl DataVersion {
    /// Says whether this version is older than the other.
    pub fn is_before(&self, other: &Self) -> bool {
        let made = |it: &Self| (it.state_version, it.timestamp, it.counter);
        made(self) < made(other)
    }

    /// Returns the version after one more change, made at `now_ms`.
    #[must_use]
    pub fn next(self, now_ms: i64) -> Self {
        Self { counter: self.counter.wrapping_add(1), timestamp: now_ms, ..self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::fastjson;

    /// Every change makes a different version, and it prints as in Apache.
    #[test]
    fn changes() {
        let first = DataVersion::default().next(5);
        assert_eq!(fastjson::to_string(&first), r#"{"counter":1,"stateVersion":0,"timestamp":5}"#);
        assert_ne!(first, first.next(5));
        assert_eq!(fastjson::from_slice::<DataVersion>(br#"{"counter":1,"timestamp":5}"#).unwrap(), first);
    }
}
