//! The remoting client of rmq-lite's tools: typed requests to the NameServers and brokers of any RocketMQ cluster.

#![allow(missing_docs)] // fields that their names explain

pub mod access;
mod cluster;
pub mod connection;
pub mod denial;
pub mod http;
pub mod message;

pub use cluster::{Cluster, Pulled, Queue, Refused, error_text, requests, send_status};
