//! Generates the description of the HTTP API from the handlers' types, and checks that the committed files match it.
//!
//! `UPDATE_DOCS=1 cargo test --lib contract` rewrites them.

use std::path::Path;

use serde_json::Value;

mod openapi;
mod reference;
mod typescript;

#[test]
fn committed_files_are_generated_from_the_types() {
    let document = openapi::document();
    for (file, text) in [
        ("src/web/openapi.json", format!("{document:#}\n")),
        ("ui/api-types.d.ts", typescript::declarations(&document)),
        ("docs/reference/http-api.md", reference::page(&document)),
    ] {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(file);
        if std::env::var_os("UPDATE_DOCS").is_some() {
            std::fs::write(&path, &text).unwrap();
        }
        let committed = std::fs::read_to_string(&path).unwrap().replace("\r\n", "\n");
        assert!(committed == text, "{file} is stale; run UPDATE_DOCS=1 cargo test --lib contract");
    }
}

/// No operation hides its body behind `Value` or `Response`, and no two types share a name.
#[test]
fn every_operation_has_types() {
    let document = openapi::document();
    for (path, method, operation) in openapi::operations(&document) {
        let response = operation["responses"]["200"]["content"].as_object().unwrap();
        assert!(!response.is_empty(), "{method} {path} has no response type");
        let request = operation["requestBody"]["content"].as_object();
        for body in response.values().chain(request.into_iter().flat_map(|bodies| bodies.values())) {
            assert_ne!(body["schema"], Value::Bool(true), "{method} {path} has a body of any type");
        }
    }
    for name in document["components"]["schemas"].as_object().unwrap().keys() {
        assert!(!name.ends_with(|last: char| last.is_ascii_digit()), "several types are called {name}");
    }
}
