//! The parts of `rmq-lite run`: servers for the tests of a command, and reports of what they saw.
//!
//! While the command runs, test libraries lease servers and report failed tests over a [`control`] port. [`pool`] has
//! the servers, [`failures`] collects the [`report`] of failed tests, and [`evidence`] is the directory of
//! `--keep-on-fail`, whose store [`small_store`] keeps small. [`stderr`], [`github`] and [`junit`] each
//! write one output format, and escape users' text for it. [`security`] deals with access control,
//! [`chaos`] describes what `--chaos` has injected, and [`recorder`] serves `rmq-lite acl record`.

pub(crate) mod chaos;
pub(crate) mod child;
pub(crate) mod control;
pub(crate) mod evidence;
pub(crate) mod failures;
pub(crate) mod github;
pub(crate) mod junit;
pub(crate) mod pool;
pub(crate) mod recorder;
pub(crate) mod report;
pub(crate) mod security;
pub(crate) mod seed;
pub(crate) mod small_store;
pub(crate) mod stderr;
