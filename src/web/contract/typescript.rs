//! Writes the schemas of the OpenAPI document as TypeScript, for the console's type check and for the reference.

use std::fmt::Write as _;

use serde_json::Value;

use super::openapi::SCHEMAS;

/// Returns `ui/api-types.d.ts`.
pub(super) fn declarations(document: &Value) -> String {
    let mut text =
        "// Generated from the server's Rust types by `UPDATE_DOCS=1 cargo test --lib contract`.\n\
                    // docs/reference/http-api.md describes the fields.\n\n"
            .to_owned();
    for (name, schema) in document["components"]["schemas"].as_object().unwrap() {
        writeln!(text, "export type {name} = {};", type_of(schema)).unwrap();
    }
    text
}

/// Returns the type that a schema describes, on one line.
pub(super) fn type_of(schema: &Value) -> String {
    let mut parts = Vec::new();
    if let Some(target) = schema["$ref"].as_str() {
        parts.push(target.trim_start_matches(SCHEMAS).to_owned());
    }
    if let Some(value) = schema.get("const") {
        parts.push(value.to_string());
    } else if let Some(values) = schema["enum"].as_array() {
        parts.push(union(values.iter().map(Value::to_string)));
    } else if let Some(kinds) = schema["type"].as_array() {
        parts.push(union(kinds.iter().map(|kind| of_kind(kind, schema))));
    } else if let Some(kind) = schema.get("type") {
        parts.push(of_kind(kind, schema));
    }
    parts.extend(schema["allOf"].as_array().into_iter().flatten().map(type_of));
    for choices in ["oneOf", "anyOf"].iter().filter_map(|key| schema[key].as_array()) {
        parts.push(union(choices.iter().map(type_of)));
    }
    match &parts[..] {
        [] => "unknown".to_owned(),
        [only] => only.clone(),
        _ => parts.iter().map(|part| grouped(part)).collect::<Vec<_>>().join(" & "),
    }
}

/// Says whether an object must have a field.
pub(super) fn is_required(object: &Value, field: &str) -> bool {
    object["required"].as_array().is_some_and(|required| required.iter().any(|name| name == field))
}

fn of_kind(kind: &Value, schema: &Value) -> String {
    match (kind.as_str().unwrap(), schema["properties"].as_object(), schema["prefixItems"].as_array()) {
        ("integer", ..) => "number".to_owned(),
        ("array", _, Some(items)) => {
            format!("[{}]", items.iter().map(type_of).collect::<Vec<_>>().join(", "))
        }
        ("array", ..) => format!("{}[]", grouped(&type_of(&schema["items"]))),
        ("object", Some(fields), _) => {
            let field = |(name, field): (&String, &Value)| {
                let optional = if is_required(schema, name) { "" } else { "?" };
                let name = if name.contains(['-', '.']) { format!("{name:?}") } else { name.clone() };
                format!("{name}{optional}: {}", type_of(field))
            };
            format!("{{{}}}", fields.iter().map(field).collect::<Vec<_>>().join(", "))
        }
        ("object", None, _) => {
            let by_pattern =
                schema["patternProperties"].as_object().and_then(|patterns| patterns.values().next());
            match by_pattern.or(schema.get("additionalProperties")) {
                Some(Value::Bool(false)) | None => "{}".to_owned(),
                Some(values) => format!("Record<string, {}>", type_of(values)),
            }
        }
        (kind, ..) => kind.to_owned(),
    }
}

fn union(choices: impl Iterator<Item = String>) -> String {
    choices.collect::<Vec<_>>().join(" | ")
}

/// Puts a union or an intersection in parentheses.
fn grouped(text: &str) -> String {
    let mut depth = 0;
    let is_compound = text.chars().any(|letter| {
        depth += i32::from("{[(<".contains(letter)) - i32::from("}])>".contains(letter));
        depth == 0 && "|&".contains(letter)
    });
    if is_compound { format!("({text})") } else { text.to_owned() }
}
