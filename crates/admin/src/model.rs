//! Requests and responses. Their doc comments are the reference of the HTTP API.
//!
//! A figure that a backend cannot know is `None`, never 0.

#![allow(missing_docs)] // fields that their names explain

mod access;
mod client;
mod dead_letter;
mod group;
mod health;
mod lite;
mod message;
mod overview;
mod topic;

pub use access::*;
pub use client::*;
pub use dead_letter::*;
pub use group::*;
pub use health::*;
pub use lite::*;
pub use message::*;
pub use overview::*;
pub use topic::*;
