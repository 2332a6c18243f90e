//! The rules for a [`View`] that lacks a broker: no change reaches only some brokers, and nothing is wrongly reported as absent.
//!
//! With a `topic`, only the brokers of that topic matter. Any broker may have a group or a message.

use axum::http::StatusCode;
use rmq_lite_text::coded;

use crate::backend::View;
use crate::problem::Problem;

/// Rejects a change that a missing broker may need too.
pub(crate) fn require_brokers(view: &dyn View, topic: Option<&str>) -> Result<(), Problem> {
    let Some(cause) = view.why_brokers_missing(topic) else { return Ok(()) };
    let text = coded!(
        "change-needs-broker",
        "nothing was changed, because a broker that may need the change is unavailable: {cause}",
        cause
    );
    Err(Problem::new(StatusCode::SERVICE_UNAVAILABLE, text))
}

/// Fails if a missing broker may have `name`, which the others lack.
pub(crate) fn confirm_absent(view: &dyn View, topic: Option<&str>, name: &str) -> Result<(), Problem> {
    let Some(cause) = view.why_brokers_missing(topic) else { return Ok(()) };
    let text = coded!(
        "lookup-needs-broker",
        "\"{name}\" may be on a broker that is unavailable: {cause}",
        name,
        cause
    );
    Err(Problem::new(StatusCode::SERVICE_UNAVAILABLE, text))
}
