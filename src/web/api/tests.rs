//! Generates the OpenAPI document from the API types, and checks it.

mod operations;

use serde_json::{Map, Value, json};
use utoipa::{PartialSchema, ToSchema};

use super::problem::ProblemDetails;
use super::request::View;
use super::routes::{Method, ROUTES, RequestClass, Route};
use super::{checks, completions, history, index, plans, status};
use systole_admin::change::Plan;
use systole_admin::reports::{cluster::Cluster, status::StatusReport};

/// Path of the checked-in OpenAPI document.
const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/api/openapi.json");

fn add<T: ToSchema>(all: &mut Map<String, Value>) {
    let mut found = vec![(T::name().into_owned(), <T as PartialSchema>::schema())];
    T::schemas(&mut found);
    for (name, schema) in found {
        let mut schema = serde_json::to_value(schema).expect("a schema is JSON");
        // Schemas are combined with others, such as the view, so they must allow further
        // properties.
        if let Some(schema) = schema.as_object_mut() {
            schema.remove("additionalProperties");
        }
        all.insert(name, schema);
    }
}

fn schemas() -> Map<String, Value> {
    let mut all = Map::new();
    add::<View>(&mut all);
    add::<ProblemDetails>(&mut all);
    add::<Plan>(&mut all);
    add::<StatusReport>(&mut all);
    add::<Cluster>(&mut all);
    add::<status::Nodes>(&mut all);
    add::<status::Resources>(&mut all);
    add::<status::Explanations>(&mut all);
    add::<history::History>(&mut all);
    add::<history::Transitions>(&mut all);
    add::<history::Transition>(&mut all);
    add::<history::Changes>(&mut all);
    add::<history::ConfigurationDiff>(&mut all);
    add::<plans::PlanPreview>(&mut all);
    add::<plans::DesiredConfiguration>(&mut all);
    add::<plans::CommitParameters>(&mut all);
    add::<plans::ActionParameters>(&mut all);
    add::<plans::MoveRequest>(&mut all);
    add::<plans::ChangeResult>(&mut all);
    add::<plans::TrialStatus>(&mut all);
    add::<plans::EndTrialRequest>(&mut all);
    add::<completions::CompletionRequest>(&mut all);
    add::<completions::Completions>(&mut all);
    add::<checks::DrillRequest>(&mut all);
    add::<checks::Drills>(&mut all);
    add::<checks::Findings>(&mut all);
    add::<checks::Moves>(&mut all);
    add::<systole_admin::change::NewService>(&mut all);
    add::<systole_admin::reports::services::ServiceList>(&mut all);
    add::<systole_admin::reports::services::ProblemList>(&mut all);
    flatten_resource(&mut all);
    all
}

/// Rewrites `Resource` as one object in which the fields of each kind of resource are optional.
/// Client generators cannot combine an object with a choice between objects.
fn flatten_resource(schemas: &mut Map<String, Value>) {
    let kinds = schemas["ResourceContent"]["oneOf"].as_array().cloned();
    let resource = &mut schemas["Resource"];
    let mut parts = resource["allOf"].as_array().into_iter().flatten();
    let common = parts.find(|it| it["type"] == "object").cloned();
    let mut flat = common.expect("all resources have common fields");
    for kind in kinds.expect("there are several kinds of resources") {
        for (name, field) in kind["properties"].as_object().expect("a kind has fields") {
            flat["properties"][name] = field.clone();
        }
    }
    flat["description"] = resource["description"].take();
    *resource = flat;
}

fn reference(name: &str) -> Value {
    json!({ "$ref": format!("#/components/schemas/{name}") })
}

/// Returns a route's response schema. Every JSON object also has a `view`.
fn content(route: &Route) -> Value {
    let view = json!({ "type": "object", "required": ["view"], "properties": { "view": reference("View") } });
    let with_view = |name: &str| json!({ "allOf": [reference(name), view] });
    let text = json!({ "schema": { "type": "string" } });
    let schema = match route.response_schema {
        "text/x-crm" => return json!({ "text/x-crm": text, "application/xml": text }),
        kind if kind.contains('/') => return json!({ kind: text }),
        "" => view.clone(),
        // A dry run returns the plan instead. Generated clients pick the first schema whose fields
        // are all present, and a plan has every field of a result, so the plan comes first.
        "ChangeResult" if route.request_schema != "EndTrialRequest" => {
            json!({ "oneOf": [with_view("PlanPreview"), with_view("ChangeResult")] })
        }
        "ConfigurationChange" => {
            json!({ "oneOf": [with_view("ConfigurationChange"), with_view("ConfigurationDiff")] })
        }
        name => with_view(name),
    };
    json!({ "application/json": { "schema": schema } })
}

/// Describes the response to a change that takes longer than the request timeout.
fn accepted_response() -> Value {
    let schema = json!({
        "type": "object",
        "required": ["under_way", "notes"],
        "properties": {
            "under_way": { "type": "boolean" },
            "notes": { "type": "array", "items": { "type": "string" } },
        },
    });
    json!({
        "description": "The change continues in the background",
        "content": { "application/json": { "schema": schema } },
    })
}

/// Describes `GET /health`, which is not in the route table because it returns no report.
fn health_operation() -> Value {
    json!({
        "summary": "Health check for load balancers: 200 with quorum, 503 without",
        "operationId": "checkHealth",
        "security": [],
        "parameters": [],
        "responses": {
            "200": { "description": "This node has quorum" },
            "503": { "description": "This node has no quorum, or its daemon is not responding" },
        },
    })
}

/// Describes `GET /events`, which is not in the route table because it returns a stream.
fn events_operation(problem: &Value) -> Value {
    json!({
        "summary": "Server-sent event stream",
        "operationId": "streamEvents",
        "parameters": [{
            "name": "Last-Event-ID",
            "in": "header",
            "required": false,
            "description": "Resume after the event with this id, which may be from any node",
            "schema": { "type": "integer", "minimum": 0 },
        }],
        "responses": {
            "200": {
                "description": "Events of the types `status`, `change`, `transition`, `operation`, \
                    `fencing`, `trial`, `node`, `page`, `reset` and `bye`, each with JSON data",
                "content": { "text/event-stream": { "schema": { "type": "string" } } },
            },
            "default": problem,
        },
    })
}

fn openapi_document() -> Value {
    let problem = json!({
        "description": "The request failed",
        "content": { "application/problem+json": { "schema": reference("Problem") } },
    });
    let (schemas, mut paths) = (schemas(), Map::new());
    paths.insert("/health".into(), json!({ "get": health_operation() }));
    paths.insert(
        "/events".into(),
        json!({ "get": events_operation(&problem) }),
    );
    for route in ROUTES {
        let (id, parameters) = operations::describe(route);
        let mut one = json!({
            "summary": route.summary,
            "description": format!("Equivalent command: `{}`", route.command),
            "operationId": id,
            "parameters": parameters,
            "responses": {
                "200": { "description": "Success", "content": content(route) },
                "default": problem,
            },
        });
        if !route.request_schema.is_empty() {
            let name = route.request_schema;
            let mut schema = match name {
                "DesiredConfiguration" | "ActionParameters" | "MoveRequest" => {
                    json!({ "allOf": [reference(name), reference("CommitParameters")] })
                }
                _ => reference(name),
            };
            // The server rejects unknown fields.
            schema["unevaluatedProperties"] = false.into();
            one["requestBody"] = json!({
                "required": schemas[name].get("required").is_some(),
                "content": { "application/json": { "schema": schema } },
            });
        }
        if route.class == RequestClass::Change {
            one["responses"]["202"] = accepted_response();
        }
        let path = paths.entry(route.path).or_insert_with(|| json!({}));
        path[route.method.as_str().to_lowercase()] = one;
    }
    json!({
        "openapi": "3.1.0",
        "info": { "title": "Systole", "version": "1" },
        "servers": [{ "url": "/api/v1" }],
        "paths": paths,
        // On the local port, the kernel identifies the user, so the token is optional.
        "security": [{ "accessToken": [] }, {}],
        "components": {
            "schemas": schemas,
            "securitySchemes": {
                "accessToken": {
                    "type": "http",
                    "scheme": "bearer",
                    "description": "Required on port 7630. Create one with `systole token --web --name NAME`",
                },
            },
        },
    })
}

#[test]
fn openapi_document_matches_the_types() {
    let text = format!("{:#}\n", openapi_document());
    if text != index::OPENAPI {
        std::fs::write(FILE, text).expect("the checkout can be written");
        panic!("openapi.json did not match the types and was regenerated: review and commit it");
    }
}

#[test]
fn every_schema_reference_resolves() {
    let all = openapi_document();
    let mut pending = vec![&all];
    while let Some(value) = pending.pop() {
        if let Some(name) = value["$ref"].as_str() {
            let path = name.trim_start_matches('#');
            assert!(all.pointer(path).is_some(), "{name} is not described");
        }
        match value {
            Value::Object(object) => pending.extend(object.values()),
            Value::Array(array) => pending.extend(array),
            _ => {}
        }
    }
}

#[test]
fn status_of_a_failed_operation_is_an_integer() {
    let schemas = schemas();
    assert_eq!(
        schemas["FailedOperation"]["properties"]["status"]["type"],
        "integer"
    );
}

#[test]
fn only_non_get_routes_take_a_body_or_modify_the_cluster() {
    for route in ROUTES {
        let changes = route.class == RequestClass::Change;
        assert!(!changes || route.method != Method::Get, "{}", route.path);
        let has_body = !route.request_schema.is_empty();
        assert_eq!(has_body, route.method != Method::Get, "{}", route.path);
        let example: Result<Value, _> = serde_json::from_str(route.example);
        assert_eq!(example.is_ok(), has_body, "{}", route.path);
    }
    let page = index::render_index();
    assert!(
        page.contains("curl -d &#39;{") || page.contains("curl -d '{"),
        "{page}"
    );
}

#[test]
fn parses_query_strings() {
    let read: Vec<_> = super::parse_query("about=a%2Fb,c+d&x&last=%zz").collect();
    let text = |(name, value): (&str, &str)| (name.to_owned(), value.to_owned());
    let expected = [("about", "a/b,c d"), ("x", ""), ("last", "%zz")];
    assert_eq!(read, expected.map(text));
}
