//! The HTTP routes of `systole web`.
//!
//! `openapi.txt` was extracted from the OpenAPI document of e8396a7. A line is either `METHOD PATH`
//! with the parameters and request body properties as `LOCATION:NAME`, or `schema NAME` with the
//! properties, including inherited ones.
//!
//! `routes.txt` lists the other paths in that release's router, each with the status that its
//! binary returned for a GET request. `any` accepts every status except 404, for paths that were
//! requested without a required parameter.

use std::collections::BTreeSet;

use serde_json::Value;

use super::{assert_none_missing, read_sources, repository, start_recorded_cluster};
use crate::metrics::{Web, get};
use crate::wait::until;

/// Whether `schema` has the nested property `path`, directly or through references, compositions
/// and array items.
fn has_property(document: &Value, schema: &Value, path: &[&str]) -> bool {
    let Some((name, rest)) = path.split_first() else {
        return true;
    };
    if let Some(reference) = schema["$ref"].as_str() {
        let target = document.pointer(reference.trim_start_matches('#'));
        return target.is_some_and(|target| has_property(document, target, path));
    }
    let property = schema["properties"].get(*name);
    let compositions = ["allOf", "oneOf"].map(|key| schema[key].as_array());
    let parts = compositions.into_iter().flatten().flatten();
    property.is_some_and(|property| has_property(document, property, rest))
        || parts
            .chain(schema.get("items"))
            .any(|part| has_property(document, part, path))
}

/// Whether an operation accepts the parameter `LOCATION:NAME`.
fn has_parameter(document: &Value, operation: &Value, parameter: &str) -> bool {
    let (location, name) = parameter.split_once(':').expect("LOCATION:NAME");
    if location == "body" {
        let schema = &operation["requestBody"]["content"]["application/json"]["schema"];
        return has_property(document, schema, &[name]);
    }
    let mut parameters = operation["parameters"].as_array().into_iter().flatten();
    parameters.any(|it| it["in"] == location && it["name"] == name)
}

#[test]
fn openapi_document_has_every_released_operation_and_schema() {
    let text = include_str!("../../../src/web/api/openapi.json");
    let document: Value = serde_json::from_str(text).expect("valid JSON");
    assert_eq!(document["servers"][0]["url"], "/api/v1");
    let mut missing = Vec::new();
    for line in include_str!("openapi.txt").lines() {
        let words: Vec<&str> = line.split(' ').collect();
        let (kind, name) = (words[0], words[1]);
        let item = match kind {
            "schema" => &document["components"]["schemas"][name],
            method => &document["paths"][name][method.to_lowercase()],
        };
        if item.is_null() {
            missing.push(format!("{kind} {name}"));
            continue;
        }
        for member in &words[2..] {
            let exists = match kind {
                "schema" => has_property(&document, item, &member.split('.').collect::<Vec<_>>()),
                _ => has_parameter(&document, item, member),
            };
            if !exists {
                missing.push(format!("{kind} {name}: {member}"));
            }
        }
    }
    assert_none_missing(&missing);
}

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
fn openapi_document_contains_that_of_468780e() {
    let release = repository().join("tests/released/468780e");
    let [released, current] = [release, repository().join("src/web/api")].map(|dir| {
        let text = std::fs::read_to_string(dir.join("openapi.json")).expect("readable");
        let (document, mut names) = (text.parse().expect("valid JSON"), BTreeSet::new());
        list_names(&document, "", &mut names);
        names
    });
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
