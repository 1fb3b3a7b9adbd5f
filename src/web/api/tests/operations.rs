//! The parts of the OpenAPI operations that the route table does not hold: ids and parameters.

use serde_json::{Value, json};

use crate::api::plans::{NODE_ACTIONS, RESOURCE_ACTIONS};
use crate::api::routes::{RequestClass, Route};

/// A query parameter: its name, JSON type and description.
type QueryParameter = (&'static str, &'static str, &'static str);

const LAST: QueryParameter = (
    "last",
    "integer",
    "Return only this many of the newest entries",
);
const ABOUT: QueryParameter = (
    "about",
    "string",
    "Resource and node names, separated by commas",
);
const SINCE: QueryParameter = ("since", "string", "Omit events before this RFC 3339 time");
const BEFORE: QueryParameter = (
    "before",
    "integer",
    "Return only changes with a lower number",
);
const NODE: QueryParameter = ("node", "string", "Explain the placement on this node");
const ONLY_NODE: QueryParameter = (
    "node",
    "string",
    "For `cleanup` and `refresh`: act only on this node",
);
const AS: QueryParameter = (
    "as",
    "string",
    "`xml` returns XML instead of crm shell syntax",
);
const DRY_RUN: QueryParameter = ("dry_run", "boolean", "Return the plan and change nothing");
const SAFE: QueryParameter = ("safe", "boolean", "Refuse a change that deletes an object");
const FLAGS: &[QueryParameter] = &[DRY_RUN, SAFE];

/// Each endpoint with its operation id and query parameters. Generated clients name their functions
/// after the ids, so a released id must not change.
const OPERATIONS: &[(&str, &str, &[QueryParameter])] = &[
    ("GET /status", "getStatus", &[]),
    ("GET /cluster", "getCluster", &[]),
    ("GET /nodes", "listNodes", &[]),
    ("GET /nodes/{name}", "getNode", &[]),
    ("GET /nodes/{name}/explain", "explainNode", &[]),
    ("GET /resources", "listResources", &[]),
    ("GET /resources/{id}", "getResource", &[]),
    ("GET /resources/{id}/explain", "explainResource", &[NODE]),
    ("GET /services", "listServices", &[]),
    ("POST /services", "addService", FLAGS),
    ("DELETE /services/{name}", "removeService", FLAGS),
    ("GET /problems", "listProblems", &[]),
    ("GET /history", "listEvents", &[ABOUT, SINCE, LAST]),
    ("GET /transitions", "listTransitions", &[LAST]),
    ("GET /transitions/{node}/{number}", "getTransition", &[]),
    (
        "GET /transitions/{node}/{number}/explain",
        "explainTransition",
        &[],
    ),
    (
        "GET /transitions/{node}/{number}/graph.svg",
        "getTransitionGraph",
        &[],
    ),
    ("GET /changes", "listChanges", &[LAST, BEFORE]),
    ("GET /changes/{number}", "getChange", &[]),
    ("GET /configuration", "getConfiguration", &[AS]),
    ("POST /completions", "listCompletions", &[]),
    ("POST /plans", "planConfiguration", &[SAFE]),
    ("POST /commits", "commitConfiguration", FLAGS),
    ("GET /trial", "getTrial", &[]),
    ("POST /trial/confirm", "confirmTrial", &[]),
    ("POST /trial/revert", "revertTrial", &[]),
    ("POST /changes/{number}/undo", "undoChange", FLAGS),
    ("POST /changes/{number}/rollback", "rollBack", FLAGS),
    ("GET /moves", "listMoves", &[]),
    ("POST /moves", "createMove", FLAGS),
    ("DELETE /moves/{id}", "clearMove", FLAGS),
    (
        "POST /resources/{id}/{action}",
        "actOnResource",
        &[DRY_RUN, SAFE, ONLY_NODE],
    ),
    ("POST /nodes/{name}/{action}", "actOnNode", FLAGS),
    ("POST /drills", "runDrill", &[]),
    ("GET /doctor", "listFindings", &[]),
];

/// Returns a route's operation id and all its parameters.
pub(super) fn describe(route: &Route) -> (&'static str, Vec<Value>) {
    let endpoint = format!("{} {}", route.method.as_str(), route.path);
    let found = OPERATIONS.iter().find(|it| it.0 == endpoint);
    let (_, id, query) = found.unwrap_or_else(|| panic!("add {endpoint} to OPERATIONS"));
    let mut parameters = Vec::new();
    for part in route.path.split('/') {
        let Some(name) = part.strip_prefix('{').and_then(|it| it.strip_suffix('}')) else {
            continue;
        };
        let schema = match name {
            "action" if route.path.starts_with("/nodes/") => {
                json!({ "type": "string", "title": "NodeAction", "enum": NODE_ACTIONS })
            }
            "action" => {
                json!({ "type": "string", "title": "ResourceAction", "enum": RESOURCE_ACTIONS })
            }
            _ => json!({ "type": "string" }),
        };
        parameters.push(json!({ "name": name, "in": "path", "required": true, "schema": schema }));
    }
    for (name, kind, description) in *query {
        let mut schema = json!({ "type": kind });
        match *kind {
            "integer" => schema["minimum"] = 0.into(),
            _ if *name == SINCE.0 => schema["format"] = "date-time".into(),
            _ => {}
        }
        parameters.push(
            json!({ "name": name, "in": "query", "description": description, "schema": schema }),
        );
    }
    if route.class == RequestClass::Change {
        parameters.push(json!({
            "name": "If-Match",
            "in": "header",
            "description": "Fail with 412 unless the configuration still has this ETag",
            "schema": { "type": "string" },
        }));
    }
    (id, parameters)
}

#[test]
fn operation_ids_are_unique() {
    let ids = std::collections::BTreeSet::from_iter(OPERATIONS.iter().map(|it| it.1));
    assert_eq!(ids.len(), crate::api::routes::ROUTES.len());
}
