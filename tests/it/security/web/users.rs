//! Managing users and policies over HTTP.

use rmq_lite::wire::code::response;
use rmq_lite_acl::Credentials;
use serde_json::{Value, json};

use super::Api;
use crate::contract::schema::assert_valid;
use crate::kit::{LIMIT, send_request};

/// Calls an operation on the user `eve`, and validates the response against the OpenAPI document.
fn call(api: &Api, document: &Value, operation: &str, body: &str) -> Value {
    let response = api.ok("operator", &operation.replace("{name}", "eve"), body);
    let (method, path) = operation.split('?').next().unwrap().split_once(' ').unwrap();
    let (method, path) = (method.to_lowercase(), path.replace('/', "~1"));
    let pointer = format!("/paths/~1api~1v1{path}/{method}/responses/200/content/application~1json/schema");
    assert_valid(document, &pointer, &response);
    assert!(!response.to_string().contains("-secret"), "{operation}: {response}");
    response
}

#[tokio::test]
async fn a_denial_names_the_policy_that_allows_it() {
    let api = Api::start(&[]);
    let document = api.ok("admin", "GET /openapi.json", "");
    let call = |operation, body: &str| call(&api, &document, operation, body);
    call("POST /acl/users", r#"{"name": "eve", "password": "old-secret"}"#);
    call("PUT /acl/users/{name}", r#"{"password": "eve-secret"}"#);
    let policies =
        json!({"policies": [{"resource": "Topic:orders", "actions": ["sub"], "source_ips": ["10.0.0.0/8"]}]});
    call("POST /acl/users/{name}/policies", &policies.to_string());

    let client = api.server.client().await;
    let send = async || {
        let request =
            Credentials::new("eve", "eve-secret").sign(send_request("orders", 0, "").with_body("b"));
        client.call(request, LIMIT).await.unwrap().code
    };
    assert_eq!(send().await, response::NO_PERMISSION);
    let mut policy = call("GET /acl/denials", "")["denials"][0]["allowing_policy"].clone();
    let widened = (&json!(["Sub", "Pub"]), &json!(["10.0.0.0/8", "127.0.0.1"]));
    assert_eq!((&policy["actions"], &policy["source_ips"]), widened);
    policy.as_object_mut().unwrap().remove("configured");
    call("POST /acl/users/{name}/policies", &json!({"policies": [policy]}).to_string());
    assert_eq!(send().await, response::SUCCESS);
    assert_eq!(call("GET /acl/denials", "")["denials"][0]["allowed_now"], true);
    assert_eq!(call("DELETE /acl/denials", "")["removed"], 1);

    let users = call("GET /acl/users", "");
    let summary = |user: &Value| json!([user["name"], user["origin"], user["policies"][0]["configured"]]);
    let users: Vec<_> = users["users"].as_array().unwrap().iter().map(summary).collect();
    assert_eq!(users[2..4], [json!(["app", "file", true]), json!(["eve", "stored", false])]);
    assert_eq!(call("DELETE /acl/users/{name}/policies?resource=Topic:orders", "")["policies"], json!([]));
    assert_eq!(send().await, response::NO_PERMISSION);
    call("POST /session", r#"{"name": "eve", "password": "eve-secret"}"#);
    for operation in
        ["GET /acl", "GET /session", "DELETE /session", "GET /overview", "DELETE /acl/users/{name}"]
    {
        call(operation, "");
    }
}

#[test]
fn a_change_is_on_disk_before_the_response() {
    let directory = tempfile::tempdir().unwrap();
    let flags = ["--data-dir", directory.path().to_str().unwrap()];
    Api::start(&flags).ok("admin", "POST /acl/users", r#"{"name": "eve", "password": "eve-secret"}"#);
    assert_eq!(Api::start(&flags).ok("eve", "GET /session", "")["user"], "eve");
}

#[test]
fn invalid_changes_are_rejected() {
    let api = Api::start(&[]);
    api.ok("admin", "POST /acl/users", r#"{"name": "root", "password": "p", "user_type": "Super"}"#);
    let policy = |fields: &str| format!(r#"{{"policies": [{{{fields}}}]}}"#);
    let add = "POST /acl/users/nobody/policies";
    for (operation, body, outcome) in [
        ("POST /acl/users", r#"{"name": "app", "password": "p"}"#, "409 user-exists"),
        ("POST /acl/users", r#"{"name": "", "password": "p"}"#, "400 acl-name-invalid"),
        ("POST /acl/users", r#"{"name": "rmq-lite.local", "password": "p"}"#, "400 acl-name-reserved"),
        ("POST /acl/users", r#"{"name": "n", "password": " "}"#, "400 password-blank"),
        (
            "POST /acl/users",
            r#"{"name": "n", "password": "p", "user_type": "Super"}"#,
            "403 super-user-protected",
        ),
        ("PUT /acl/users/root", r#"{"password": "mine"}"#, "403 super-user-protected"),
        ("PUT /acl/users/app", r#"{"enabled": false}"#, "409 acl-defined-in-file"),
        ("PUT /acl/users/n", "{}", "404 user-not-found"),
        ("DELETE /acl/users/n", "", "404 user-not-found"),
        ("DELETE /acl/users/app/policies?resource=Topic:orders", "", "409 acl-defined-in-file"),
        ("DELETE /acl/users/app/policies?resource=Topic:other", "", "404 policy-not-found"),
        (add, &policy(r#""resource": "orders", "actions": ["Pub"]"#), "400 policy-resource-invalid"),
        (add, &policy(r#""resource": "Topic:a*b*", "actions": ["Pub"]"#), "400 policy-resource-invalid"),
        (add, &policy(r#""resource": "*", "actions": []"#), "400 policy-without-actions"),
        (add, &policy(r#""resource": "*", "actions": ["Pub", "Send"]"#), "400 acl-request-word-invalid"),
        (
            add,
            &policy(r#""resource": "*", "actions": ["Pub"], "source_ips": ["x"]"#),
            "400 policy-address-invalid",
        ),
    ] {
        assert_eq!(api.outcome("operator", operation, body), outcome, "{operation} {body}");
    }
    let problem = api.send("", "POST /session", r#"{"name": "app", "password": 987654}"#).text();
    assert!(problem.contains("must be a string") && !problem.contains("987654"), "{problem}");
}
