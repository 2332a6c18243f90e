//! Access control of the HTTP API.
