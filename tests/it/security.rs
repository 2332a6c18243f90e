//! Access control and TLS.

mod explain;
mod replicas;
mod requests;
mod tls;
mod tools;
mod web;
