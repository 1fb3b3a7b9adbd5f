//! The HTTP routes of `systole web`.
//!
//! `openapi.txt` is the OpenAPI document of ea75f568, without its prose and deprecated schemas. A
//! line is `PATH JSON`, for each endpoint and schema.
//!
//! `routes.txt` lists the other paths in that release's router, each with the status that its
//! binary returned for a GET request. `any` accepts every status except 404, for paths that were
//! requested without a required parameter.

use std::collections::BTreeSet;

use serde_json::Value;

use super::{assert_none_missing, read_sources, repository, start_recorded_cluster};
use crate::metrics::{Web, get};
use crate::wait::until;

/// Lists the operations, parameters, schemas, properties and enum values of an OpenAPI document.
fn list_names(value: &Value, path: &str, names: &mut BTreeSet<String>) {
    match value {
        Value::Object(fields) => {
            for (key, value) in fields {
                let is_prose = ["description", "summary", "example", "info"].contains(&&**key);
                if !is_prose || path.ends_with("/properties") {
                    list_names(value, &format!("{path}/{key}"), names);
                }
            }
        }
        Value::Array(items) => {
            for item in items {
                let name = item["name"].as_str().unwrap_or_default();
                list_names(item, &format!("{path}[{name}]"), names);
            }
        }
        _ => drop(names.insert(format!("{path} = {value}"))),
    }
}

/// Clients are generated from the document, so only its prose may change.
#[test]
fn openapi_document_contains_the_released_one() {
    let (mut released, mut current) = (BTreeSet::new(), BTreeSet::new());
    for line in include_str!("openapi.txt").lines() {
        let (path, json) = line.split_once(' ').expect("PATH JSON");
        list_names(&json.parse().expect("valid JSON"), path, &mut released);
    }
    let document = include_str!("../../../src/web/api/openapi.json");
    list_names(&document.parse().expect("valid JSON"), "", &mut current);
    assert_none_missing(&Vec::from_iter(released.difference(&current).cloned()));
}

#[test]
fn every_released_route_is_served() {
    let node = start_recorded_cluster();
    let web = Web::start(&node);
    for line in include_str!("routes.txt").lines() {
        let (released, path) = line.split_once(' ').expect("a status and a path");
        // Retry, because the server returns 503 while the daemon is slow to respond.
        let status = until(&format!("a response for {path}"), || {
            let (head, _) = get(web.at, path, "*/*")?;
            let status = head.split(' ').nth(1)?;
            (status != "503").then(|| status.to_owned())
        });
        match released {
            "any" => assert_ne!(status, "404", "{path}"),
            _ => assert_eq!(status, released, "{path}"),
        }
    }
}

/// Only the TLS listener for remote clients serves these routes, so this test looks for their match
/// arms in the source instead of requesting them.
#[test]
fn released_login_routes_are_defined() {
    let sources = read_sources(&repository().join("src/web"));
    for path in ["/login", "/login.css", "/logout"] {
        let arm = format!("\"{path}\" =>");
        assert!(sources.iter().any(|text| text.contains(&arm)), "{path}");
    }
}
