//! A Python client that is generated from the OpenAPI document works against a real node.

#![expect(clippy::disallowed_methods, reason = "the test runs the generator")]

use std::path::Path;
use std::process::Command;

use super::{get, node};
use crate::metrics::Web;
use crate::wait::until;

/// Names a Python interpreter that has the package `openapi-python-client`. Default: `python3`.
const INTERPRETER: &str = "SYSTOLE_OPENAPI_PYTHON";

#[test]
fn generated_client_reads_the_status_and_moves_a_resource() {
    let interpreter = std::env::var_os(INTERPRETER).unwrap_or_else(|| "python3".into());
    let python = || Command::new(&interpreter);
    let found = python()
        .args(["-c", "import openapi_python_client"])
        .output();
    let why_not = format!("openapi-python-client is not installed: see {INTERPRETER}");
    if !crate::fixtures::require(found.is_ok_and(|it| it.status.success()), &why_not) {
        return;
    }
    let node = node();
    let web = Web::start(&node);
    let dir = node.dir.path();
    let document = get(&web, "/openapi.json").to_string();
    std::fs::write(dir.join("openapi.json"), document).expect("writable");
    // The default hooks only format the code.
    std::fs::write(dir.join("config.json"), r#"{"post_hooks": []}"#).expect("writable");
    let generate = "-m openapi_python_client generate --path openapi.json --config config.json \
         --meta none --output-path systole_client";
    let output = python().args(generate.split(' ')).current_dir(dir).output();
    let output = output.expect("the generator starts");
    let log = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(
        output.status.success() && !log.contains("Unable to"),
        "{log}"
    );
    // The generator supports no image types.
    let mut warnings = log.lines().filter(|line| line.starts_with("WARNING"));
    assert!(warnings.all(|line| line.contains("graph.svg")), "{log}");

    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/suite/rest_api/use_client.py");
    let output = python()
        .arg(script)
        .arg(format!("http://{}/api/v1", web.at))
        .env("PYTHONPATH", dir)
        .env("NO_PROXY", "127.0.0.1")
        .env("no_proxy", "127.0.0.1")
        .output()
        .expect("the script starts");
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{errors}");
    until("the start on n1", || {
        (get(&web, "/resources/two")["active"] == true).then_some(())
    });
}
