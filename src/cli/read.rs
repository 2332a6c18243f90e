//! The flags of `tail` and `consume`.

pub use rmq_lite_commands::read::{ConsumeArgs, Selection, TailArgs};
