//! The admin interface of rmq-lite: typed requests and responses, and the rules that every backend shares.

pub mod lesson;
mod problem;

pub use problem::{Problem, ProblemBody};
