//! rmq-lite: a whole Apache RocketMQ for one machine, as a library and one executable.
//!
//! The modules are listed in dependency order: a module uses only those above it. A message passes from `remoting`
//! (bytes in) through `broker` (rules) to `store` (the mapped file), and back the same way; see `docs/design.md`.
//!
//! The default feature `cli` adds the command line. Tests that only need [`testing::TestServer`] can turn it off.

// Some crate-private items have only the command line as their user.
#![cfg_attr(not(feature = "cli"), allow(dead_code, unused_imports))]

// Its macros shadow `println!` and its kin.
#[cfg(feature = "cli")]
#[macro_use]
extern crate rmq_lite_terminal;

pub use rmq_lite_protocol::{header, wire};
pub use rmq_lite_remoting as remoting;
pub use rmq_lite_system::{clock, descriptors, faults, lifecycle};
use rmq_lite_system::{dial, os};
use rmq_lite_text::{document, escape};

mod changed_names;
mod collect;
pub mod config;
mod joined;

pub mod store;

pub mod ha;
pub mod raft;

pub mod broker;
pub mod namesrv;

mod inspect;

pub mod proxy;

pub mod metrics;
pub mod web;

pub mod server;

#[cfg(feature = "cli")]
mod server_file;
pub mod testing;

#[cfg(feature = "cli")]
mod runner;

#[cfg(feature = "cli")]
pub mod cli;

mod deprecated;
