//! The REST endpoint reference, from the OpenAPI description.

use serde_json::Value;

use super::page::{Page, code, code_list, prose};

const OPENAPI: &str = include_str!("../../../src/web/api/openapi.json");

/// `GET` routes that the OpenAPI description may omit, because they return no report.
const OTHER_ROUTES: [(&str, &str); 4] = [
    ("/", "HTML index of the endpoints, with examples"),
    ("/events", "Server-sent event stream"),
    ("/health", "Health check: 200 with quorum, 503 without"),
    ("/openapi.json", "The OpenAPI description"),
];

fn members(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}

/// Returns the schemas that a schema combines with `keyword`, or the schema itself.
fn parts<'a>(schema: &'a Value, keyword: &str) -> &'a [Value] {
    let parts = schema[keyword].as_array();
    parts.map_or(std::slice::from_ref(schema), Vec::as_slice)
}

fn resolve<'a>(api: &'a Value, schema: &'a Value) -> &'a Value {
    match schema["$ref"].as_str() {
        Some(path) => api.pointer(&path[1..]).expect("the reference resolves"),
        None => schema,
    }
}

fn type_name(api: &Value, schema: &Value) -> String {
    let schema = resolve(api, schema);
    if let Some(choices) = schema["enum"].as_array() {
        return code_list(choices.iter().filter_map(Value::as_str));
    }
    // A nullable type is a list that includes "null".
    let types = schema["type"].as_array().into_iter().flatten();
    let mut types = types.chain([&schema["type"]]).filter_map(Value::as_str);
    let name = types.find(|name| *name != "null");
    name.unwrap_or_default().to_owned()
}

fn field_row(api: &Value, body: &Value, name: &str, field: &Value) -> [String; 3] {
    // An optional object is a choice between null and a reference.
    let mut choices = parts(field, "oneOf").iter();
    let field = choices.find(|it| it["type"] != "null").unwrap_or(field);
    let mut kind = type_name(api, field);
    let mut required = body["required"].as_array().into_iter().flatten();
    if required.any(|it| it == name) {
        kind.push_str("; required");
    }
    let description = field["description"].as_str().unwrap_or_default();
    [code(name), kind, prose(description)]
}

#[test]
fn endpoints_page_is_current() {
    let api: Value = serde_json::from_str(OPENAPI).expect("valid JSON");
    let mut page = Page::new(
        "REST endpoint reference",
        "Paths are relative to `/api/v1`. The [REST API guide](../rest-api.md) explains \
         authentication, events and errors. `/api/v1/openapi.json` also describes the responses.",
    );
    let mut rows = Vec::new();
    // Each request schema, with the endpoints that accept it.
    let mut bodies: Vec<(&Value, Vec<String>)> = Vec::new();
    for (path, methods) in members(&api["paths"]) {
        for (method, operation) in members(methods) {
            let endpoint = format!("{} {path}", method.to_uppercase());
            let text = |key: &str| operation[key].as_str().unwrap_or_default();
            let command = text("description").trim_start_matches("Equivalent command: ");
            rows.push([code(&endpoint), prose(text("summary")), prose(command)]);
            let body = &operation["requestBody"]["content"]["application/json"]["schema"];
            for schema in parts(body, "allOf").iter().filter(|it| !it.is_null()) {
                let schema = resolve(&api, schema);
                match bodies.iter_mut().find(|(known, _)| *known == schema) {
                    Some((_, endpoints)) => endpoints.push(endpoint.clone()),
                    None => bodies.push((schema, vec![endpoint.clone()])),
                }
            }
        }
    }
    for (path, summary) in OTHER_ROUTES {
        if api["paths"][path].is_null() {
            rows.push([format!("`GET {path}`"), summary.into(), String::new()]);
        }
    }
    page.table(["Endpoint", "Description", "Equivalent command"], &rows);
    page.block("## Request bodies");
    page.block("A body is one JSON object with the fields of every table that names the endpoint.");
    for (body, endpoints) in bodies {
        let fields = members(&body["properties"]);
        let fields = fields.map(|(name, field)| field_row(&api, body, name, field));
        let rows: Vec<_> = fields.collect();
        let endpoints = code_list(endpoints.iter().map(String::as_str));
        assert!(!rows.is_empty(), "the body of {endpoints} has no fields");
        page.block(&format!("{endpoints}:"));
        page.table(["Field", "Type", "Description"], &rows);
    }
    page.check("endpoints.md");
}
