//! The API route table, from which the router, the index page and the OpenAPI document are
//! generated.

use super::problem::Problem;
use super::request::{ApiRequest, ApiResponse};
use super::{checks, completions, configuration, history, plans, services, status};

/// An HTTP method.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Method {
    Get,
    Post,
    Delete,
}

impl Method {
    pub(super) fn as_str(self) -> &'static str {
        match self {
            Self::Get => "GET",
            Self::Post => "POST",
            Self::Delete => "DELETE",
        }
    }
}

/// The cost class of a request, and whether it modifies the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RequestClass {
    /// Reads existing state.
    Read,
    /// Runs the policy engine on a copy of the CIB.
    Forecast,
    /// Modifies the cluster.
    Change,
}

/// One API endpoint.
pub(super) struct Route {
    pub(super) method: Method,
    /// Path relative to `/api/v1`.
    pub(super) path: &'static str,
    /// Summary of the endpoint.
    pub(super) summary: &'static str,
    /// The equivalent shell command.
    pub(super) command: &'static str,
    /// Example request body.
    pub(super) example: &'static str,
    /// Name of the request body's schema; empty if there is no body.
    pub(super) request_schema: &'static str,
    /// Name of the response's schema, a media type for text, or empty for an untyped object.
    pub(super) response_schema: &'static str,
    pub(super) class: RequestClass,
    /// Whether users who may read only part of the CIB can call the endpoint. If so, the handler
    /// must get all its data from the request's `Access`, which applies the ACLs.
    pub(super) admits_partial_readers: bool,
    pub(super) handler: fn(&mut ApiRequest) -> Result<ApiResponse, Problem>,
}

const fn get(
    path: &'static str,
    response_schema: &'static str,
    handler: fn(&mut ApiRequest) -> Result<ApiResponse, Problem>,
    command: &'static str,
    summary: &'static str,
) -> Route {
    Route {
        method: Method::Get,
        path,
        summary,
        command,
        example: "",
        request_schema: "",
        response_schema,
        class: RequestClass::Read,
        admits_partial_readers: false,
        handler,
    }
}

const fn post(
    path: &'static str,
    (request_schema, response_schema): (&'static str, &'static str),
    handler: fn(&mut ApiRequest) -> Result<ApiResponse, Problem>,
    command: &'static str,
    (summary, example): (&'static str, &'static str),
) -> Route {
    Route {
        method: Method::Post,
        path,
        summary,
        command,
        example,
        request_schema,
        response_schema,
        class: RequestClass::Change,
        admits_partial_readers: true,
        handler,
    }
}

const fn mark_as_forecast(route: Route) -> Route {
    Route {
        class: RequestClass::Forecast,
        admits_partial_readers: false,
        ..route
    }
}

const fn admit_partial_readers(route: Route) -> Route {
    Route {
        admits_partial_readers: true,
        ..route
    }
}

/// All API endpoints.
pub(super) const ROUTES: &[Route] = &[
    admit_partial_readers(get(
        "/status",
        "Status",
        status::get,
        "crm status --json",
        "Full cluster status",
    )),
    get(
        "/cluster",
        "Cluster",
        status::cluster,
        "crm cluster status --json",
        "Members, leader and network paths",
    ),
    admit_partial_readers(get(
        "/nodes",
        "Nodes",
        status::nodes,
        "crm node show",
        "All nodes",
    )),
    admit_partial_readers(get(
        "/nodes/{name}",
        "Node",
        status::node,
        "crm node show NODE",
        "One node",
    )),
    mark_as_forecast(get(
        "/nodes/{name}/explain",
        "",
        status::explain_node,
        "crm explain node NODE --json",
        "Explain a node's state",
    )),
    admit_partial_readers(get(
        "/resources",
        "Resources",
        status::resources,
        "crm resource status",
        "All resources",
    )),
    admit_partial_readers(get(
        "/resources/{id}",
        "Resource",
        status::resource,
        "crm resource status RESOURCE",
        "One resource",
    )),
    mark_as_forecast(get(
        "/resources/{id}/explain",
        "Explanations",
        status::explain_resource,
        "crm explain RESOURCE --json",
        "Explain a resource's placement; with ?node=NODE, why it does or does not run there",
    )),
    get(
        "/services",
        "ServiceList",
        services::list,
        "crm service list --json",
        "The health of each service",
    ),
    post(
        "/services",
        ("NewService", "ChangeResult"),
        services::add,
        "crm service add NAME --unit UNIT --ip ADDRESS",
        (
            "Check the nodes, and add a service",
            r#"{"name": "shop", "ips": ["192.0.2.100/24"], "dry_run": true}"#,
        ),
    ),
    Route {
        method: Method::Delete,
        ..post(
            "/services/{name}",
            ("CommitParameters", "ChangeResult"),
            services::remove,
            "crm service remove NAME",
            ("Stop a service and delete it", "{}"),
        )
    },
    get(
        "/problems",
        "ProblemList",
        services::problems,
        "crm service problems --json",
        "The open and the recent problems",
    ),
    mark_as_forecast(get(
        "/history",
        "History",
        history::list_history,
        "crm history log --json",
        "Event history; ?about=NAME,NAME&since=TIME&last=N",
    )),
    mark_as_forecast(get(
        "/transitions",
        "Transitions",
        history::list_transitions,
        "crm history --json",
        "Transitions of all nodes, and a list of the nodes that could not be queried; ?last=N",
    )),
    mark_as_forecast(get(
        "/transitions/{node}/{number}",
        "Transition",
        history::get_transition,
        "crm history --json",
        "One transition; NUMBER is the number of its scheduler input",
    )),
    mark_as_forecast(get(
        "/transitions/{node}/{number}/explain",
        "",
        history::get_explanation,
        "crm explain --transition NODE:N --json",
        "Explain each action of a transition",
    )),
    mark_as_forecast(get(
        "/transitions/{node}/{number}/graph.svg",
        "image/svg+xml",
        history::get_graph,
        "crm history graph NODE:N",
        "A transition graph as SVG",
    )),
    get(
        "/changes",
        "Changes",
        history::list_changes,
        "crm cib log --json",
        "Configuration changes; ?last=N&before=NUMBER",
    ),
    get(
        "/changes/{number}",
        "ConfigurationChange",
        history::get_change,
        "crm cib show N --json",
        "One change; 5..7 returns the diff between two",
    ),
    admit_partial_readers(get(
        "/configuration",
        "text/x-crm",
        configuration::get,
        "crm configure show",
        "The configuration in crm shell syntax, or as XML with ?as=xml",
    )),
    Route {
        class: RequestClass::Read,
        ..post(
            "/completions",
            ("CompletionRequest", "Completions"),
            completions::list_completions,
            "crm configure, then Tab",
            (
                "Completions at a position in a configuration text",
                r#"{"text": "property no-quorum-policy="}"#,
            ),
        )
    },
    mark_as_forecast(post(
        "/plans",
        ("DesiredConfiguration", "PlanPreview"),
        plans::preview_change,
        "crm apply -f FILE --dry-run --json",
        (
            "Preview the effects of a configuration",
            r#"{"text": "primitive p ocf:systole:Dummy", "how": "update"}"#,
        ),
    )),
    post(
        "/commits",
        ("DesiredConfiguration", "ChangeResult"),
        plans::submit_change,
        "crm apply -f FILE",
        (
            "Commit a configuration",
            r#"{"text": "primitive p ocf:systole:Dummy", "how": "update", "safe": true, "comment": "why"}"#,
        ),
    ),
    admit_partial_readers(get(
        "/trial",
        "TrialStatus",
        plans::get_unconfirmed_change,
        "crm status",
        "The change awaiting confirmation",
    )),
    post(
        "/trial/confirm",
        ("EndTrialRequest", "ChangeResult"),
        plans::confirm,
        "crm configure confirm",
        ("Confirm the pending change", "{}"),
    ),
    post(
        "/trial/revert",
        ("EndTrialRequest", "ChangeResult"),
        plans::revert,
        "crm configure revert",
        ("Roll back the pending change now", "{}"),
    ),
    post(
        "/changes/{number}/undo",
        ("CommitParameters", "ChangeResult"),
        plans::undo,
        "crm undo N",
        (
            "Undo one change, and keep those made since",
            r#"{"dry_run": true}"#,
        ),
    ),
    post(
        "/changes/{number}/rollback",
        ("CommitParameters", "ChangeResult"),
        plans::roll_back,
        "crm cib rollback N",
        (
            "Roll back to the configuration after a given change",
            r#"{"dry_run": true}"#,
        ),
    ),
    admit_partial_readers(get(
        "/moves",
        "Moves",
        checks::list_moves,
        "crm status",
        "Active moves and bans",
    )),
    post(
        "/moves",
        ("MoveRequest", "ChangeResult"),
        plans::create_move,
        "crm resource move RESOURCE NODE for 30m",
        (
            "Move a resource to a node, or ban it from the node with \"ban\": true",
            r#"{"resource": "RESOURCE", "node": "NODE", "for": "30m"}"#,
        ),
    ),
    Route {
        method: Method::Delete,
        ..post(
            "/moves/{id}",
            ("CommitParameters", "ChangeResult"),
            plans::clear_move,
            "crm resource clear RESOURCE",
            ("Clear a move or ban", "{}"),
        )
    },
    post(
        "/resources/{id}/{action}",
        ("ActionParameters", "ChangeResult"),
        plans::resource_action,
        "crm resource ACTION RESOURCE",
        (
            "Act on a resource; ACTION is start, stop, restart, promote, demote, cleanup, refresh, manage, unmanage or maintenance",
            r#"{"dry_run": true}"#,
        ),
    ),
    post(
        "/nodes/{name}/{action}",
        ("ActionParameters", "ChangeResult"),
        plans::node_action,
        "crm node ACTION NODE",
        (
            "Act on a node; ACTION is standby, online, maintenance, ready, fence or confirm (that the node is powered off)",
            r#"{"dry_run": true}"#,
        ),
    ),
    mark_as_forecast(post(
        "/drills",
        ("DrillRequest", "Drills"),
        checks::run_drill,
        "crm drill --all-single-failures --json",
        ("Simulate the loss of nodes", r#"{"node": "NODE"}"#),
    )),
    get(
        "/doctor",
        "Findings",
        checks::list_findings,
        "crm doctor --json",
        "Check the cluster for latent problems",
    ),
];
