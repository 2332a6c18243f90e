//! Access control as RocketMQ has it: users, their policies, and the check of every request.
//!
//! [`Acl`] holds one broker's users and decides. [`permissions`] declares what each request code needs, [`policy`] what a policy
//! allows. [`Settings`] come from flags, Apache's keys, our [`file`] and 4.x's [`plain`] files. [`Audit`] keeps denials and
//! recordings. No secret is ever logged or put into an error.

#![allow(missing_docs)] // fields and accessors that their names explain

mod acl;
pub mod audit;
mod check;
pub mod copies;
pub mod denial;
pub mod explain;
pub mod file;
pub mod findings;
mod index;
pub mod least_privilege;
pub mod manage;
mod nodes;
pub mod permissions;
pub mod plain;
pub mod policy;
pub mod recording;
mod remedy;
mod rules;
pub mod settings;
mod syntax;
#[cfg(test)]
mod tests;
pub mod user;
pub mod wire;

pub use acl::{Acl, Protection};
pub use audit::Audit;
pub use check::{Caller, Identity, Proof, Source};
pub use denial::{Denial, Request};
pub use policy::{Action, Actions, Decision, Kind, Need, Policy, Resource};
pub use rmq_lite_protocol::signature::{Credentials, Secret};
pub use rules::{Origin, UserVersion, Verdict};
pub use settings::Settings;
pub use user::{User, Users};
