//! Validates JSON against a schema of the served OpenAPI document.

use serde_json::Value;

const ADDRESS: &str = "urn:rmq-lite:openapi";

/// Panics unless `value` fits the schema at `pointer` in the document, and has no field that the schema leaves out.
pub fn assert_valid(document: &Value, pointer: &str, value: &Value) {
    let mut components = document["components"]["schemas"].clone();
    for extension in
        components.as_object_mut().unwrap().values_mut().filter(|it| it.get("properties").is_some())
    {
        // An extended type stays open inside its extension.
        if let Some(base) = extension.as_object_mut().unwrap().remove("$ref") {
            extension["allOf"] = serde_json::json!([document.pointer(&base.as_str().unwrap()[1..]).unwrap()]);
        }
    }
    let named = pointer.strip_prefix("/components/schemas").and_then(|name| components.pointer(name));
    let schema = named.or(document.pointer(pointer));
    let mut schema = schema.unwrap_or_else(|| panic!("the document has no {pointer}")).clone();
    components.as_object_mut().unwrap().values_mut().chain([&mut schema]).for_each(close);
    let text = serde_json::json!({"allOf": [schema], "$defs": components}).to_string();
    let whole = serde_json::from_str(&text.replace("#/components/schemas/", "#/$defs/")).unwrap();
    let (mut compiler, mut schemas) = (boon::Compiler::new(), boon::Schemas::new());
    compiler.add_resource(ADDRESS, whole).unwrap();
    let compiled = compiler.compile(ADDRESS, &mut schemas).unwrap_or_else(|cause| panic!("{cause:#}"));
    if let Err(cause) = schemas.validate(value, compiled) {
        panic!("{value} does not fit {pointer}: {cause:#}");
    }
}

/// Forbids undeclared fields. The published schemas allow them, because later releases add fields.
fn close(schema: &mut Value) {
    if schema.get("properties").is_some() || schema.get("oneOf").is_some() {
        schema["unevaluatedProperties"] = false.into();
    }
    close_below(schema);
}

/// An alternative stays open, because its parent may declare further fields.
fn close_below(schema: &mut Value) {
    for (key, value) in schema.as_object_mut().into_iter().flatten() {
        match (&**key, value) {
            ("properties", Value::Object(fields)) => fields.values_mut().for_each(close),
            ("items" | "additionalProperties", value) => close(value),
            ("oneOf" | "anyOf" | "allOf", Value::Array(choices)) => choices.iter_mut().for_each(close_below),
            _ => {}
        }
    }
}

#[test]
#[should_panic(expected = "does not fit")]
fn an_undeclared_field_is_found() {
    let row = serde_json::json!({"type": "object", "properties": {"name": {"type": "string"}}});
    let rows = serde_json::json!({"type": "array", "items": {"$ref": "#/components/schemas/Row"}});
    let document = serde_json::json!({"components": {"schemas": {"Row": row, "Rows": rows}}});
    assert_valid(&document, "/components/schemas/Rows", &serde_json::json!([{"name": "a", "nmae": "b"}]));
}
