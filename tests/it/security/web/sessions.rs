//! Signing in: sessions, the `--web-token`, the limit on guesses, and streams whose sender loses its permissions.

use std::io::Read as _;

use serde_json::json;

use super::{Api, MARKER, basic};

const NEW_USER: &str = r#"{"name": "eve", "password": "eve-secret"}"#;
const READ_ORDERS: &str = r#"{"policies": [{"resource": "Topic:orders", "actions": ["Sub"]}]}"#;

/// Returns the `Authorization` header of a new session.
fn sign_in(api: &Api, name: &str) -> String {
    let session =
        api.ok("", "POST /session", &json!({"name": name, "password": format!("{name}-secret")}).to_string());
    format!("Bearer {}", session["token"].as_str().unwrap())
}

#[test]
fn a_session_ends_with_the_users_credentials() {
    let api = Api::start(&[]);
    api.ok("admin", "POST /acl/users", NEW_USER);
    let (session, other) = (sign_in(&api, "eve"), sign_in(&api, "eve"));
    assert_eq!(api.outcome(&session, "GET /messages?topic=orders", ""), "403 permission-denied");
    api.ok("admin", "POST /acl/users/eve/policies", READ_ORDERS);
    assert_eq!(api.outcome(&session, "GET /messages?topic=orders", ""), "404 topic-not-found");
    assert_eq!(api.ok(&session, "DELETE /session", "")["removed"], 1);
    assert_eq!(api.outcome(&session, "GET /session", ""), "401 token-invalid");
    assert_eq!(api.ok(&other, "GET /session", "")["user"], "eve");
    // Each change is undone before the session is used again.
    for changes in [
        [("PUT /acl/users/eve", r#"{"enabled": false}"#), ("PUT /acl/users/eve", r#"{"enabled": true}"#)],
        [
            ("PUT /acl/users/eve", r#"{"password": "other"}"#),
            ("PUT /acl/users/eve", r#"{"password": "eve-secret"}"#),
        ],
        [("DELETE /acl/users/eve", ""), ("POST /acl/users", NEW_USER)],
    ] {
        let session = sign_in(&api, "eve");
        for (operation, body) in changes {
            api.ok("admin", operation, body);
        }
        assert_eq!(api.outcome(&session, "GET /session", ""), "401 token-invalid", "{changes:?}");
    }
    let log = api.server.log();
    assert!(!log.contains("-secret") && !log.contains(&session[7..]), "{log}");
}

#[test]
fn a_session_outlasts_the_raft_leader() {
    let api = Api::start(&["--raft", "3"]);
    let session = sign_in(&api, "nobody");
    api.ok("admin", "POST /replication", r#"{"stop": "leader"}"#);
    // Users can be changed again once there is a new leader.
    let mut attempts = (0..2_000).map(|_| {
        api.outcome("admin", "POST /await", r#"{"topic": "none", "timeout": "20ms"}"#);
        api.outcome("admin", "POST /acl/users/nobody/policies", READ_ORDERS)
    });
    assert!(attempts.any(|outcome| outcome == "200"), "no new leader");
    // The session has the policies of the new leader.
    assert_eq!(api.outcome(&session, "GET /messages?topic=orders", ""), "404 topic-not-found");
}

#[test]
fn a_stream_ends_when_its_permission_is_revoked() {
    let api = Api::start(&[]);
    api.ok("admin", "POST /acl/users", NEW_USER);
    for revoke in ["DELETE /acl/users/eve/policies?resource=Topic:orders", "DELETE /session"] {
        api.ok("admin", "POST /acl/users/eve/policies", READ_ORDERS);
        let session = sign_in(&api, "eve");
        let mut events = api.send(&session, "GET /events?topic=orders&preview=true", "");
        let mut of_admin = api.send("admin", "GET /events?preview=true", "");
        // A change of another user does not end it.
        api.ok("admin", "POST /acl/users/nobody/policies", READ_ORDERS);
        api.ok("admin", "POST /messages", r#"{"topic": "orders", "body": "before"}"#);
        events.read_until("before");
        api.ok(if revoke.ends_with("session") { &session } else { "admin" }, revoke, "");
        api.ok("admin", "POST /messages", &json!({"topic": "orders", "body": MARKER}).to_string());
        let mut rest = String::new();
        events.rest.read_to_string(&mut rest).unwrap();
        assert!(!rest.contains(MARKER), "{revoke}: {rest}");
        of_admin.read_until(MARKER);
    }
}

#[test]
fn a_long_poll_returns_nothing_after_its_permission_is_revoked() {
    let api = Api::start(&[]);
    api.ok("admin", "POST /acl/users", NEW_USER);
    api.ok("admin", "POST /acl/users/eve/policies", READ_ORDERS);
    std::thread::scope(|threads| {
        let poll = threads
            .spawn(|| api.send("eve", "POST /await", r#"{"topic": "orders", "timeout": "15s"}"#).status);
        // Gives the poll time to begin; it is denied in either order.
        api.ok("admin", "POST /acl/users/nobody/policies", READ_ORDERS);
        api.ok("admin", "DELETE /acl/users/eve/policies?resource=Topic:orders", "");
        api.ok("admin", "POST /messages", r#"{"topic": "orders", "body": "b"}"#);
        assert_eq!(poll.join().unwrap(), 403);
    });
}

#[test]
fn guesses_are_slowed_down_and_the_web_token_is_a_super_user() {
    let api = Api::start(&["--web-token", "the-token"]);
    assert_eq!(api.outcome("Bearer the-token", "GET /export", ""), "200");
    assert_eq!(api.outcome("Basic ???", "GET /topics", ""), "401 sign-in-failed");
    assert_eq!(api.outcome(&basic("the-token", ""), "GET /topics", ""), "401 sign-in-failed");
    let session = sign_in(&api, "app");
    let wrong = r#"{"name": "app", "password": "guess"}"#;
    for (sender, operation, body, failure) in [
        ("", "POST /session", wrong, "401 sign-in-failed"),
        (&*basic("nobody", "guess"), "GET /topics", "", "401 sign-in-failed"),
        (&*basic("stranger", "guess"), "GET /topics", "", "401 sign-in-failed"),
        ("Bearer guess", "GET /topics", "", "401 token-invalid"),
    ] {
        let mut outcomes = (0..100).map(|_| api.outcome(sender, operation, body)).enumerate();
        let (failures, last) = outcomes.find(|(_, outcome)| outcome != failure).expect("no limit");
        assert!(failures >= 9 && last == "429 too-many-sign-ins", "{sender}: {last} after {failures}");
    }
    for sender in [&*session, "admin"] {
        assert_eq!(api.outcome(sender, "GET /topics", ""), "200");
    }
    let log = api.server.log();
    assert!(!log.contains("guess") && !log.contains("the-token"), "{log}");
}

#[test]
fn a_server_without_users_is_open_until_the_first_one_exists() {
    let api = Api::without_file(&["--set", "authenticationEnabled=true"]);
    assert_eq!(api.ok("", "GET /overview", "")["access"]["protection"], "no_users");
    let mut events = api.send("", "GET /events", "");
    api.ok("", "POST /acl/users", NEW_USER);
    events.rest.read_to_end(&mut Vec::new()).unwrap();
    assert_eq!(api.outcome("", "GET /overview", ""), "401 sign-in-required");
    // Without `authorizationEnabled`, policies do not apply.
    assert_eq!(api.outcome("eve", "PUT /topics/orders", "{}"), "200");
    assert_eq!(api.outcome("eve", "GET /export", ""), "403 super-user-required");
}

#[test]
fn without_access_control_credentials_are_ignored() {
    let api = Api::without_file(&[]);
    for sender in ["", "anybody", "Bearer anything"] {
        assert!(api.ok(sender, "GET /overview", "").get("access").is_none());
    }
    assert_eq!(api.ok("", "GET /acl", "")["protection"], "off");
    assert_eq!(api.outcome("", "POST /session", NEW_USER), "409 sign-in-not-needed");
}
