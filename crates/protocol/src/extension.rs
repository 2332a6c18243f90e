//! Fields that rmq-lite adds to Apache's requests. Apache brokers ignore them.

pub mod commit;
pub mod progress;
