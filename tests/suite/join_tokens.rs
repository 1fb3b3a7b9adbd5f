//! Reusable and pre-shared join tokens, and `join --if-needed`, against real daemons on loopback.

use serde_json::Value;

use crate::loopback::{Node, free_address};

fn json(text: &str) -> Value {
    serde_json::from_str(text).expect("JSON")
}

/// Returns the command that joins a node whose directory is beside that of `node`.
fn join_command(node: &Node, name: &str) -> String {
    let dir = node.dir.path().join(name);
    let address = free_address();
    format!(
        "join --dir {} --name {name} --address {address}",
        dir.display()
    )
}

/// Creates a reusable token, as soon as the cluster level allows it.
fn reusable_token(node: &Node) -> Value {
    let args = [
        "token",
        "--reusable",
        "--short",
        "--role",
        "learner",
        "--json",
    ];
    let created = crate::wait::until("a token", || {
        Some(node.run(&args)).filter(|it| it.status.success())
    });
    serde_json::from_slice(&created.stdout).expect("JSON")
}

#[test]
fn reusable_token_is_listed_and_works_until_it_is_revoked() {
    let node = Node::start();
    let created = reusable_token(&node);
    let [token, id] = ["token", "id"].map(|key| created[key].as_str().expect("a string"));
    let [n2, n3, n4] = ["n2", "n3", "n4"].map(|name| join_command(&node, name));
    for (join, id) in [(&n2, 2), (&n3, 3)] {
        let joined = json(&node.ok(&format!("{join} --json {token}")));
        assert!(joined["changed"] == true && joined["id"] == id, "{joined}");
    }
    node.ok("token --remote far --valid 720h");
    let listed = json(&node.ok("token list --json"));
    assert!(listed[0]["id"] == id && listed[0]["reusable"] == true);
    assert!(listed[0].get("token").is_none() && listed[1]["remote"] == "far");
    assert!(node.ok("token list").starts_with(id));

    assert_eq!(node.refused("token --short list").0, 64);
    node.ok(&format!("token revoke {id}"));
    assert_eq!(node.refused(&format!("token revoke {id}")).0, 105);
    assert!(node.refused(&format!("{n4} {token}")).1.contains("revoked"));
    let repeated = json(&node.ok(&format!("{n2} --if-needed --json {token}")));
    assert_eq!(repeated["changed"], false);
}

#[test]
fn if_needed_rejects_an_unknown_token_and_notices_a_removal() {
    let node = Node::start();
    let join = join_command(&node, "n2");
    let token = node.ok("token --role learner --short");
    let (address, _) = token.trim().rsplit_once('/').expect("a short token");
    let repeatable = format!("{join} --if-needed {}", token.trim());
    node.ok(&repeatable);
    let foreign = node.ok(&format!("token generate {address}"));
    let (_, text) = node.refused(&format!("{join} --if-needed {}", foreign.trim()));
    assert!(text.contains("no token has this code"), "{text}");

    node.ok("crm -F configure property stonith-enabled=false");
    node.ok("crm cluster remove n2");
    let (code, text) = node.refused(&repeatable);
    assert!(code == 108 && text.contains("was removed"), "{text}");
    // A rejected attempt to rejoin leaves the node as it was.
    let config = node.dir.path().join("n2/node.toml");
    let before = std::fs::read(&config).expect("readable");
    node.refused(&format!("{join} --rejoin {}", token.trim()));
    assert_eq!(std::fs::read(&config).expect("readable"), before);
    let token = node.ok("token --role learner");
    let joined = node.ok(&format!("{join} --rejoin {}", token.trim()));
    assert!(joined.contains("n2 is node 3"), "{joined}");
}

#[test]
fn init_rejects_a_file_without_a_preshared_token() {
    let node = Node::start();
    let (file, dir) = (node.dir.path().join("token"), node.dir.path().join("new"));
    for content in ["TOKEN".into(), String::new(), node.ok("token")] {
        std::fs::write(&file, content).expect("writable");
        let (dir, file) = (dir.display(), file.display());
        let (code, text) = node.refused(&format!("init --dir {dir} --token-file {file}"));
        assert!(code == 64 && text.contains("token generate"), "{text}");
    }
    assert!(!dir.exists());
}
