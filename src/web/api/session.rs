//! `/session`: signs users in and out.

use std::sync::Arc;

use axum::http::Method;
use axum::{Extension, Json};
use rmq_lite_admin::access::Gate;
use rmq_lite_admin::model::{NewSession, SignInRequest};

use super::extract::JsonBody;
use super::{Caller, JsonResult, Removed, Resource};
use crate::web::access::Sender;

pub(super) fn resource() -> Resource {
    Resource::new()
        .on(
            Method::POST,
            "/session",
            "Signs a user in. The session ends after 12 hours, when the server stops, and when the user is deleted, disabled \
             or given another password. A user has at most 32 sessions and the server 1,000; a further one ends the oldest. \
             After 10 failures, an address may try one password of a user every 5 seconds",
            sign_in,
        )
        .on(Method::GET, "/session", "Returns who is signed in, and what they may do", async |caller: Caller| {
            Json(caller.session())
        })
        .on(
            Method::DELETE,
            "/session",
            "Ends the session whose token the request has",
            async |gate: Extension<Arc<Gate>>, caller: Caller| Json(Removed { removed: gate.sign_out(&caller).into() }),
        )
}

async fn sign_in(
    gate: Extension<Arc<Gate>>,
    Extension(Sender(address)): Extension<Sender>,
    JsonBody(request): JsonBody<SignInRequest>,
) -> JsonResult<NewSession> {
    gate.sign_in(&request.name, request.password.0.expose(), address, &rmq_lite_tls::random_token()).map(Json)
}
