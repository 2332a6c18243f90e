//! The admin interface of rmq-lite: typed requests and responses, and the rules that every backend shares.
//!
//! The HTTP API, `rmq-lite console` and the terminal commands call [`Admin`]. It applies the rules to a [`backend::Backend`]:
//! either the broker in the server's own process, or any cluster through [`remote::RemoteBackend`].

pub mod access;
mod admin;
pub mod backend;
pub mod errors;
pub mod filter;
pub mod lesson;
pub mod list;
mod missing_brokers;
pub mod model;
mod problem;
pub mod remote;
pub mod report;

pub use admin::{Admin, parse_messages};
pub use problem::{Problem, ProblemBody};
