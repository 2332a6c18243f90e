//! Our own commands against a protected server.
