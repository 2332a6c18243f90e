//! TLS on every port.

mod commands;
mod files;
mod kit;
mod ports;
mod settings;
