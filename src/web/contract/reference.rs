//! Writes the OpenAPI document as a page of the manual.

use std::fmt::Write as _;

use serde_json::Value;

use super::openapi::{SCHEMAS, operations};
use super::typescript::{is_required, type_of};

const INTRODUCTION: &str = "# HTTP API

<!-- Generated from the Rust types by `UPDATE_DOCS=1 cargo test --lib contract`. -->

A running server has the same description at `/api/v1/openapi.json`. Times are milliseconds since 1970 on the server's clock. Types are
written as in TypeScript, and `?` marks what may be absent.

A rejected request gets a [Problem](#problem) with one of the [error codes](error-codes.md). From another machine, operations marked
*token* need the server's `--web-token` as `Authorization: Bearer TOKEN`.

With access control on, every operation instead needs the *permission* listed under it, from any machine. Send a user's name and password as
Basic credentials, or a [session](#post-apiv1session)'s token as `Authorization: Bearer TOKEN`. The `--web-token` counts as a Super user.

## Operations
";

/// Returns `docs/reference/http-api.md`.
pub(super) fn page(document: &Value) -> String {
    let mut page = INTRODUCTION.to_owned();
    for (path, method, operation) in operations(document) {
        let token = if operation.get("security").is_some() { " *token*" } else { "" };
        let summary = operation["summary"].as_str().unwrap().trim_end_matches('.');
        writeln!(page, "\n### {method} {path}\n\n{summary}.{token}\n").unwrap();
        writeln!(page, "- Permission: {}", operation["x-permission"].as_str().unwrap()).unwrap();
        for (side, body) in
            [("Request", &operation["requestBody"]), ("Response", &operation["responses"]["200"])]
        {
            for (media_type, content) in body["content"].as_object().into_iter().flatten() {
                writeln!(page, "- {side}, `{media_type}`: {}", linked(&content["schema"])).unwrap();
            }
        }
        for (status, response) in operation["responses"].as_object().unwrap() {
            if let Some(content) = response["content"].get("application/problem+json") {
                writeln!(page, "- {status}: {}. {}", linked(&content["schema"]), description(response))
                    .unwrap();
            }
        }
        for header in
            operation["parameters"].as_array().into_iter().flatten().filter(|it| it["in"] == "header")
        {
            writeln!(page, "- Header `{}`: {}", header["name"].as_str().unwrap(), description(header))
                .unwrap();
        }
        let query = operation["parameters"].as_array().into_iter().flatten().filter(|it| it["in"] == "query");
        let row = |it: &Value| row(it["name"].as_str().unwrap(), it["required"] == true, &it["schema"], it);
        page += &table("query", query.map(row));
    }
    page += "\n## Types\n";
    for (name, schema) in document["components"]["schemas"].as_object().unwrap() {
        writeln!(page, "\n### {name}").unwrap();
        describe(schema, &mut page);
    }
    page
}

fn describe(schema: &Value, page: &mut String) {
    if schema.get("description").is_some() {
        writeln!(page, "\n{}", description(schema)).unwrap();
    }
    let choices = schema["oneOf"].as_array().or(schema["anyOf"].as_array());
    if choices.is_none() && schema.get("properties").is_none() {
        writeln!(page, "\n{}", linked(schema)).unwrap();
    }
    *page += &table("field", fields(schema));
    let Some(choices) = choices else { return };
    *page += if schema.get("properties").is_some() { "\nWith one of:\n\n" } else { "\nOne of:\n\n" };
    for choice in choices {
        let text = format!("- {} {}", linked(choice), description(choice));
        writeln!(page, "{}", text.trim_end()).unwrap();
        for (name, field) in choice["properties"].as_object().into_iter().flatten() {
            if field.get("description").is_some() {
                writeln!(page, "  - `{name}`: {}", description(field)).unwrap();
            }
        }
    }
}

fn fields(object: &Value) -> impl Iterator<Item = String> {
    let fields = object["properties"].as_object().into_iter().flatten();
    fields.map(|(name, field)| row(name, is_required(object, name), field, field))
}

fn row(name: &str, is_required: bool, schema: &Value, described: &Value) -> String {
    let cells =
        [format!("`{name}{}`", if is_required { "" } else { "?" }), linked(schema), description(described)];
    format!("| {} |\n", cells.map(|cell| cell.replace('|', "\\|")).join(" | "))
}

fn table(heading: &str, rows: impl Iterator<Item = String>) -> String {
    let rows: String = rows.collect();
    if rows.is_empty() { rows } else { format!("\n| {heading} | type | meaning |\n|---|---|---|\n{rows}") }
}

fn description(schema: &Value) -> String {
    schema["description"].as_str().unwrap_or_default().split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Returns a type in Markdown, with links to the named types in it.
fn linked(schema: &Value) -> String {
    let source = schema.to_string();
    let text = type_of(schema).replace('<', "&lt;").replace("{}", "object");
    let link = |piece: &str| {
        let name = piece.trim_end_matches(|letter: char| !letter.is_alphanumeric());
        if source.contains(&format!("{SCHEMAS}{name}\"")) {
            format!("[{name}](#{}){}", name.to_lowercase(), &piece[name.len()..])
        } else {
            piece.to_owned()
        }
    };
    text.split_inclusive(|letter: char| !letter.is_alphanumeric()).map(link).collect()
}
