//! Checks that the interfaces of release ea75f568 still exist: RPC messages, `--json` output, HTTP
//! routes, metrics and alerts.
//!
//! The fixtures were recorded from that release, never from the current code. A failure means that
//! a client or a node of that release would break, so fix the code. Remove an entry only if the
//! manual does not show it, or with an upgrade step in the changelog. Additions pass.

use std::path::{Path, PathBuf};

use crate::loopback::Node;

mod json_output;
mod metrics;
mod round_trip;
mod routes;
mod rpc_messages;

fn repository() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// Returns the directory of the input files with which the fixtures were recorded.
fn inputs() -> PathBuf {
    repository().join("tests/suite/compatibility/inputs")
}

/// Starts a single-node cluster in the state in which the routes and metrics were recorded.
fn start_recorded_cluster() -> Node {
    let node = Node::start();
    let file = inputs().join("cluster.crm").display().to_string();
    let output = node.run(&["crm", "-w", "configure", "load", "update", &file]);
    assert!(output.status.success(), "{output:?}");
    node.ok("crm node attribute n1 set site a");
    node.ok("crm_resource --fail -r flaky -N n1");
    node.ok("crm cluster wait 60");
    node
}

/// Reads the Rust sources below `directory`, without their tests.
fn read_sources(directory: &Path) -> Vec<String> {
    let mut sources = Vec::new();
    for entry in std::fs::read_dir(directory).expect("a readable directory") {
        let path = entry.expect("a directory entry").path();
        if path.file_stem().is_some_and(|stem| stem == "tests") {
            continue;
        }
        if path.is_dir() {
            sources.extend(read_sources(&path));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let mut text = std::fs::read_to_string(&path).expect("a readable source file");
            text.truncate(text.find("#[cfg(test)]\nmod tests").unwrap_or(text.len()));
            sources.push(text);
        }
    }
    sources
}

#[track_caller]
fn assert_none_missing(missing: &[String]) {
    assert!(
        missing.is_empty(),
        "released, but now missing or changed:\n{}",
        missing.join("\n")
    );
}
