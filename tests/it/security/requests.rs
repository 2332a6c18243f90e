//! The check of remoting requests and gRPC calls, and the users that flags, keys and files define.
