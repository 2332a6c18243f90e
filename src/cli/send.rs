//! The flags of `send`.

pub use rmq_lite_commands::send::SendArgs;
