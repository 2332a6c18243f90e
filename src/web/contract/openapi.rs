//! Builds the OpenAPI document from the table of operations.

use axum::http::Method;
use rmq_lite_admin::ProblemBody;
use schemars::SchemaGenerator;
use schemars::generate::SchemaSettings;
use serde_json::{Map, Value, json};

use crate::web::api::permissions::{self, Permission};
use crate::web::api::resource::{JSON, Operation, Shape};
use crate::web::{api, guard};

/// Where a `$ref` to a schema points.
pub(super) const SCHEMAS: &str = "#/components/schemas/";

pub(super) fn document() -> Value {
    let settings =
        SchemaSettings::draft2020_12().with(|it| it.definitions_path = "/components/schemas".into());
    let mut schemas = Schemas {
        queries: settings.clone().for_deserialize().with(|it| it.inline_subschemas = true).into_generator(),
        requests: settings.clone().for_deserialize().into_generator(),
        responses: settings.for_serialize().into_generator(),
    };
    let problem = schemas.responses.subschema_for::<ProblemBody>();
    let mut paths = paths_without_types();
    for operation in api::all().into_operations() {
        let method = operation.method.as_str().to_lowercase();
        paths[format!("/api/v1{}", operation.path)][method] = describe(&operation, &mut schemas);
    }
    for (path, methods) in paths.as_object_mut().unwrap() {
        for (method, operation) in methods.as_object_mut().unwrap() {
            operation["x-permission"] = permission(&method.to_uppercase(), path).into();
        }
    }
    for operation in operations_mut(&mut paths) {
        operation["responses"]["default"] = json!({"$ref": "#/components/responses/Problem"});
    }
    let schemas = schemas.merge(&mut paths);
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "rmq-lite",
            "version": "v1",
            "description": "The HTTP API of an rmq-lite server. Times are milliseconds since 1970 on the server's clock.",
        },
        // The empty alternative is for a server without access control.
        "security": [{"password": []}, {"token": []}, {}],
        "paths": paths,
        "components": {
            "securitySchemes": {
                "password": {
                    "type": "http",
                    "scheme": "basic",
                    "description": "A user's name and password, if access control is on.",
                },
                "token": {
                    "type": "http",
                    "scheme": "bearer",
                    "description": "A session's token, or the server's `--web-token`. Without access control, the latter is required only for changes from other machines.",
                },
            },
            "responses": {
                "Problem": {"description": "Rejected", "content": {"application/problem+json": {"schema": problem}}},
            },
            "schemas": schemas,
        },
    })
}

/// Describes what an operation needs while access control is on. Fails if that is not declared.
fn permission(method: &str, path: &str) -> String {
    if ["/healthz", "/readyz"].contains(&path) {
        return Permission::Public.description();
    }
    let permission = permissions::of(&method.parse().unwrap(), path.trim_start_matches("/api/v1"));
    permission.unwrap_or_else(|| panic!("{method} {path} has no row in web/api/permissions.rs")).description()
}

/// Describes the probes, the metrics and the document itself.
fn paths_without_types() -> Value {
    let get = |summary: &str, media_type: &str, kind: &str| {
        let content = json!({media_type: {"schema": {"type": kind}}});
        json!({"get": {"summary": summary, "responses": {"200": {"description": "OK", "content": content}}}})
    };
    json!({
        "/healthz": get("Checks that the process is alive", JSON, "object"),
        "/readyz": get("Checks that the server accepts messages; a 503 response gives the reason if it does not", JSON, "object"),
        "/metrics": get("Returns Prometheus metrics, named as in Apache's rocketmq-exporter", "application/openmetrics-text", "string"),
        "/api/v1/openapi.json": get("Returns this document", JSON, "object"),
    })
}

/// Returns the path, the method and the description of each operation.
pub(super) fn operations(document: &Value) -> impl Iterator<Item = (&str, String, &Value)> {
    document["paths"].as_object().unwrap().iter().flat_map(|(path, methods)| {
        let methods = methods.as_object().unwrap().iter();
        methods.map(move |(method, operation)| (&**path, method.to_uppercase(), operation))
    })
}

fn operations_mut(paths: &mut Value) -> impl Iterator<Item = &mut Value> {
    paths
        .as_object_mut()
        .unwrap()
        .values_mut()
        .flat_map(|methods| methods.as_object_mut().unwrap().values_mut())
}

fn describe(operation: &Operation, schemas: &mut Schemas) -> Value {
    let mut described = json!({"summary": operation.summary});
    let names = operation.path.split('/').filter_map(|part| part.strip_prefix('{')?.strip_suffix('}'));
    let mut parameters: Vec<Value> = names
        .map(|name| json!({"name": name, "in": "path", "required": true, "schema": {"type": "string"}}))
        .collect();
    if let Some(Shape(query)) = operation.query {
        parameters.extend(query_parameters(query(&mut schemas.queries).as_value()));
    }
    parameters.extend(operation.headers.iter().map(|(name, description)| {
        json!({"name": name, "in": "header", "description": description, "schema": {"type": "string"}})
    }));
    if !parameters.is_empty() {
        described["parameters"] = parameters.into();
    }
    if !operation.body.is_empty() {
        described["requestBody"] =
            json!({"required": true, "content": content(&operation.body, &mut schemas.requests)});
    }
    described["responses"]["200"] =
        json!({"description": "OK", "content": content(&operation.response, &mut schemas.responses)});
    for (status, description, Shape(evidence)) in &operation.problems {
        let parts = [schemas.responses.subschema_for::<ProblemBody>(), evidence(&mut schemas.responses)];
        let content = json!({"application/problem+json": {"schema": {"allOf": parts}}});
        described["responses"][status.as_str()] = json!({"description": description, "content": content});
    }
    if operation.method != Method::GET && !guard::is_read(&operation.method, operation.path) {
        // The empty alternative is for clients on the server's machine.
        described["security"] = json!([{"token": []}, {"password": []}, {}]);
    }
    described
}

fn query_parameters(query: &Value) -> Vec<Value> {
    let parameter = |(name, schema): (&String, &Value)| {
        let mut schema = schema.as_object().cloned().unwrap_or_default();
        let mut parameter = json!({"name": name, "in": "query"});
        if query["required"].as_array().is_some_and(|required| required.contains(&json!(name))) {
            parameter["required"] = true.into();
        }
        if let Some(description) = schema.shift_remove("description") {
            parameter["description"] = description;
        }
        // A query has no null: the parameter is left out instead.
        schema.retain(|_, value| !value.is_null());
        for key in ["type", "enum"] {
            if let Some(Value::Array(values)) = schema.get_mut(key) {
                values.retain(|value| !value.is_null() && value != "null");
            }
        }
        if let Some([only]) = schema.get("type").and_then(Value::as_array).map(Vec::as_slice) {
            schema.insert("type".to_owned(), only.clone());
        }
        parameter["schema"] = schema.into();
        parameter
    };
    query["properties"].as_object().expect("a query is a struct").iter().map(parameter).collect()
}

fn content(shapes: &[(&str, Shape)], generator: &mut SchemaGenerator) -> Map<String, Value> {
    let entry = |(media_type, Shape(schema)): &(&str, Shape)| {
        ((*media_type).to_owned(), json!({"schema": schema(generator)}))
    };
    shapes.iter().map(entry).collect()
}

/// The schemas so far. A type can have two, because a field with a default is optional only in a request.
struct Schemas {
    queries: SchemaGenerator,
    requests: SchemaGenerator,
    responses: SchemaGenerator,
}

impl Schemas {
    /// Returns all schemas by name. The request form of a type that has two gets the suffix `Input`.
    fn merge(mut self, paths: &mut Value) -> Map<String, Value> {
        let mut all = self.responses.take_definitions(true);
        let mut requests = self.requests.take_definitions(true);
        while let Some(name) = requests
            .iter()
            .find(|(name, schema)| all.get(*name).is_some_and(|other| other != *schema))
            .map(|(name, _)| name.clone())
        {
            let schema = requests.shift_remove(&name).unwrap();
            requests.insert(format!("{name}Input"), schema);
            let bodies = operations_mut(paths).filter_map(|operation| operation.get_mut("requestBody"));
            for value in requests.values_mut().chain(bodies) {
                let renamed = value
                    .to_string()
                    .replace(&format!("{SCHEMAS}{name}\""), &format!("{SCHEMAS}{name}Input\""));
                *value = serde_json::from_str(&renamed).unwrap();
            }
        }
        all.extend(requests);
        all.sort_keys();
        all
    }
}
