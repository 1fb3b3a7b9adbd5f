//! Requests that must not change more than the client intended.

use serde_json::json;

use super::{ask, get, node, post};
use crate::metrics::Web;

#[test]
fn limiting_query_parameters_are_honoured_or_rejected() {
    let node = node();
    let web = Web::start(&node);
    let before = node.ok("crm configure show");
    let ban = get(&web, "/moves")["moves"][0]["id"].clone();
    let clear = format!("/moves/{}?dry_run=1", ban.as_str().expect("the ban"));
    let text = r#"{"text": "primitive x ocf:systole:Dummy"}"#;
    for (method, path, body) in [
        ("POST", "/nodes/n1/standby?dry_run=true", "{}"),
        ("POST", "/resources/one/stop?dry_run", ""),
        (
            "POST",
            "/resources/one/stop?dryRun=True",
            r#"{"dry_run": false}"#,
        ),
        (
            "POST",
            "/resources/one/stop?dry_run=false",
            r#"{"dry_run": true}"#,
        ),
        ("POST", "/commits?dry_run=true", text),
        ("POST", "/changes/2/rollback?dry_run=true", ""),
        ("DELETE", &clear, ""),
    ] {
        let answer = ask(&web, method, path, "", body);
        assert!(
            answer.json()["digest"].is_string(),
            "{path}: {}",
            answer.body
        );
    }
    for (path, body) in [
        ("/resources/one/stop?dry_run=maybe", ""),
        ("/resources/one/stop?node=n1", ""),
        ("/resources/one/cleanup?node=", ""),
        ("/resources/one/cleanup?node=n1", r#"{"node": "n2"}"#),
        ("/commits?how=update", text),
        ("/trial/revert?dry_run=true", ""),
    ] {
        let answer = ask(&web, "POST", path, "", body);
        assert_eq!(answer.status, 400, "{path}: {}", answer.body);
    }
    for action in ["cleanup", "refresh"] {
        let path = format!("/resources/one/{action}?node=n1");
        let answer = ask(&web, "POST", &path, "", "");
        let command = format!("crm resource {action} one n1");
        assert_eq!(answer.json()["command"], command, "{}", answer.body);
    }
    assert_eq!(node.ok("crm configure show"), before);
    let stop = post(
        &web,
        "/resources/one/stop?dry_run=false&trace=7",
        &json!({}),
    );
    assert_eq!(stop.json()["changed"], true, "{}", stop.body);
}

#[test]
fn deletions_are_listed_and_refused_if_safe_or_running() {
    let node = node();
    let web = Web::start(&node);
    let before = node.ok("crm configure show");
    let text = "property stonith-enabled=false\nprimitive three ocf:systole:Dummy";
    for (path, body) in [
        ("/commits", json!({"text": text, "safe": true})),
        ("/commits?safe=true", json!({"text": text})),
        ("/plans", json!({"text": text, "safe": true})),
        ("/changes/2/rollback", json!({"safe": true})),
    ] {
        let answer = post(&web, path, &body);
        assert_eq!(answer.status, 409, "{path}: {}", answer.body);
        assert!(answer.body.contains("resource two"), "{}", answer.body);
    }
    assert_eq!(node.ok("crm configure show"), before);
    // Sending the configuration back with an addition deletes nothing.
    let more = format!("{before}primitive four ocf:systole:Dummy");
    let added = post(&web, "/commits", &json!({"text": more, "safe": true}));
    assert_eq!(added.json()["changed"], true, "{}", added.body);
    node.ok("crm cluster wait");
    let refused = post(&web, "/commits", &json!({"text": text}));
    assert_eq!(refused.status, 409, "{}", refused.body);
    assert!(refused.body.contains("one (on n1)"), "{}", refused.body);
    let plan = post(&web, "/plans", &json!({"text": text}));
    assert!(plan.body.contains("this needs"), "{}", plan.body);
    for path in ["/plans", "/commits"] {
        let answer = post(&web, path, &json!({"text": text, "force": true})).json();
        let notes = answer["notes"].as_array().expect("notes").iter();
        let deleted = notes.filter_map(|note| note.as_str()?.strip_prefix("deletes resource "));
        assert_eq!(
            Vec::from_iter(deleted),
            ["one", "two", "many", "four"],
            "{answer}"
        );
    }
    assert!(!node.ok("crm configure show").contains("primitive one"));

    let wrong = ask(&web, "PUT", "/commits", "", "");
    assert_eq!(wrong.json()["status"], 405);
    assert!(wrong.head.contains("allow: post"), "{}", wrong.head);
}
