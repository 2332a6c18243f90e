//! Access control of the HTTP API. The [`Gate`] turns a request's credentials into a [`Principal`], which says what the request
//! may see and do. [`users`] lists and changes users and policies.

mod gate;
mod principal;
mod sessions;
mod throttle;
pub mod users;

pub use gate::{FindAcl, Gate};
pub use principal::Principal;
