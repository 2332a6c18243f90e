//! TLS on every port.

mod commands;
mod files;
pub(crate) mod kit;
mod ports;
mod settings;
