//! `/acl`: users, their policies, and recent denials. `rmq_lite_admin::access::users` has the rules.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::http::{Method, StatusCode};
use rmq_lite_acl::Acl;
use rmq_lite_acl::manage::Change;
use rmq_lite_admin::Problem;
use rmq_lite_admin::access::users;
use rmq_lite_admin::model::{
    AclDenials, AclState, AclUser, AclUsers, NewUser, PoliciesRequest, PolicyQuery, UserSettings,
};
use rmq_lite_text::coded;

use super::extract::{InPath, InQuery, JsonBody};
use super::{Caller, JsonResult, Removed, Resource, Shared, running_broker};
use crate::web::{AppState, no_broker, read};

pub(super) fn resource() -> Resource {
    Resource::new()
        .on(Method::GET, "/acl", "Returns whether access control is on, and any problem with its files", protection)
        .on(
            Method::GET,
            "/acl/users",
            "Lists the users with their policies, but never their passwords. Without Get on the cluster, a user sees only itself",
            list,
        )
        .on(Method::POST, "/acl/users", "Creates a user. Only a Super user may create, change or delete a Super user", create)
        .on(Method::PUT, "/acl/users/{name}", "Changes the password, type or status of a stored user", update)
        .on(Method::DELETE, "/acl/users/{name}", "Deletes a stored user with its policies, and returns it", delete)
        .on(Method::POST, "/acl/users/{name}/policies", "Adds or replaces policies of a user", put_policies)
        .on(Method::DELETE, "/acl/users/{name}/policies", "Deletes one policy of a user", delete_policy)
        .on(
            Method::GET,
            "/acl/denials",
            "Lists the distinct denials of remoting, gRPC and HTTP requests, each with the policy that would allow it",
            denials,
        )
        .on(Method::DELETE, "/acl/denials", "Forgets the denials, so that each is logged again", clear_denials)
}

fn acl(state: &AppState) -> Result<Arc<Acl>, Problem> {
    state.control().acl().ok_or_else(|| Problem::not_found(no_broker()))
}

async fn protection(State(state): Shared) -> JsonResult<AclState> {
    let acl = acl(&state)?;
    read(move || Json(users::state(&acl))).await
}

async fn list(State(state): Shared, caller: Caller) -> JsonResult<AclUsers> {
    let acl = acl(&state)?;
    read(move || Json(users::list(&acl, &caller))).await
}

async fn denials(State(state): Shared) -> JsonResult<AclDenials> {
    let acl = acl(&state)?;
    read(move || Json(users::denials(&acl))).await
}

async fn clear_denials(State(state): Shared) -> JsonResult<Removed> {
    let acl = acl(&state)?;
    let removed = acl.audit().denials().0.len();
    acl.audit().clear_denials();
    Ok(Json(Removed { removed }))
}

async fn create(
    State(state): Shared,
    caller: Caller,
    JsonBody(user): JsonBody<NewUser>,
) -> JsonResult<AclUser> {
    let NewUser { name, password, user_type, enabled } = user;
    let attributes = users::attributes(UserSettings { password: Some(password), user_type, enabled })?;
    change(&state, caller, name, Change::Create(attributes)).await
}

async fn update(
    State(state): Shared,
    caller: Caller,
    InPath(name): InPath<String>,
    JsonBody(settings): JsonBody<UserSettings>,
) -> JsonResult<AclUser> {
    change(&state, caller, name, Change::Update(users::attributes(settings)?)).await
}

async fn delete(State(state): Shared, caller: Caller, InPath(name): InPath<String>) -> JsonResult<AclUser> {
    change(&state, caller, name, Change::Delete).await
}

async fn put_policies(
    State(state): Shared,
    caller: Caller,
    InPath(name): InPath<String>,
    JsonBody(request): JsonBody<PoliciesRequest>,
) -> JsonResult<AclUser> {
    change(&state, caller, name, Change::PutPolicies(users::policies(&request.policies)?)).await
}

async fn delete_policy(
    State(state): Shared,
    caller: Caller,
    InPath(name): InPath<String>,
    InQuery(query): InQuery<PolicyQuery>,
) -> JsonResult<AclUser> {
    change(&state, caller, name, Change::DeletePolicies(Some(users::selection(&query)?))).await
}

/// Responds when the change is on disk, and in a Raft group on a majority.
async fn change(state: &AppState, caller: Caller, name: String, change: Change) -> JsonResult<AclUser> {
    let broker = running_broker(state)?;
    if broker.is_slave() {
        let text = coded!(
            "users-need-master",
            "users and policies can be changed only on the master or the Raft leader, and this broker is neither"
        );
        return Err(Problem::new(StatusCode::CONFLICT, text));
    }
    broker.check_members_have_secret().map_err(|text| Problem::new(StatusCode::CONFLICT, text))?;
    let (acl, by) = (broker.acl().clone(), caller.name().map(str::to_owned));
    let user = read(move || users::apply(&acl, &caller, &name, change)).await??;
    tracing::info!(user = user.name, by, "access control changed through the HTTP API");
    if let Err(cause) = broker.acl_saved().await {
        broker.return_to_users_of_group().await;
        let text = coded!(
            "users-not-saved",
            "the change was applied but not saved, so it may be lost: {cause}",
            cause
        );
        return Err(Problem::new(StatusCode::INTERNAL_SERVER_ERROR, text));
    }
    Ok(Json(user))
}
