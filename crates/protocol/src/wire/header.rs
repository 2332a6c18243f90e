//! Typed headers by family of request: the `extFields` of each request code, and of the answers that this program reads.
//! The answers that it gives are written field by field where they are made.
//!
//! A type is named as its Java class, a field as its Java field; mirrors `remoting.protocol.header`. A field is
//! required if every known client sends it, whatever the Java annotation says; the rest is an `Option` or has
//! Java's default. Fields that only a larger installation uses (static topics, namespaces, units) are left out
//! and so ignored.

pub mod admin;
pub mod client;
pub mod group;
#[doc(hidden)]
pub mod lite;
pub mod offset;
pub mod pop;
pub mod pull;
pub mod route;
pub mod send;
pub mod topic;
pub mod transaction;

#[cfg(test)]
mod tests;
