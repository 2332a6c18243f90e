//! `mqadmin`: Apache's admin tool is the crate `rmq-lite-mqadmin`.

pub use rmq_lite_mqadmin::{command, elsewhere};
