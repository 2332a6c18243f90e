//! TLS on every port.

mod commands;
mod files;
pub(super) mod kit;
mod ports;
mod settings;
