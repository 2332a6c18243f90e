//! TLS on every port.
