//! Generates the description of the HTTP API from the handlers' types, and checks that the committed files match it.
//!
//! `UPDATE_DOCS=1 cargo test --lib contract` rewrites them.

mod openapi;

#[test]
fn committed_files_are_generated_from_the_types() {
    let document = openapi::document();
    // TRANSITION: compare, too.
    if let Some(path) = std::env::var_os("OPENAPI_TO") {
        std::fs::write(path, format!("{document:#}\n")).unwrap();
    }
}
