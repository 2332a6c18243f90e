//! Ordinals of Apache's `MQVersion` at which peers behave differently.

/// The ordinal of release 5.0.0.
pub const V5_0_0: i32 = 413;
