//! Access control and TLS.

mod explain;
mod replicas;
mod requests;
pub(crate) mod tls;
mod tools;
mod web;
