//! What every part of rmq-lite needs from its process: time, tasks, open files, outgoing connections, injected faults, and
//! the operating system.
//!
//! `rmq_lite` re-exports `clock`, `descriptors`, `faults` and `lifecycle`. Their hidden items are for the workspace only.

#[doc(hidden)]
pub mod chaos;
pub mod clock;
pub mod descriptors;
pub mod dial;
pub mod faults;
pub mod lifecycle;
#[doc(hidden)]
pub mod os;
