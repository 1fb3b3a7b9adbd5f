//! A read token sees no secret in any view, and cannot confirm a guess.

use serde_json::{Value, json};
use systole_lab::cluster::Cluster;

use crate::cluster::lab_of;
use crate::outages::install_agent;

pub(crate) const SCENARIOS: &[crate::Scenario] = &[(
    "masking::secrets_appear_in_no_output",
    secrets_appear_in_no_output,
)];

/// An agent that fails with all of its secrets in the exit reason.
const AGENT: &str = r#"#!/bin/sh
case "$1" in
    meta-data) echo '<resource-agent name="Leaky"><version>1.1</version><parameters>
        <parameter name="db_password"/><parameter name="api_key"/>
        <parameter name="pin" private="1"/></parameters><actions/></resource-agent>' ;;
    start) echo "ocf-exit-reason:denied $OCF_RESKEY_db_password $OCF_RESKEY_api_key $OCF_RESKEY_pin" >&2
        exit 1 ;;
    monitor) exit 7 ;;
esac
"#;

const RESOURCE: &str =
    "primitive db ocf:test:Leaky params db_password=hidden-a api_key=hidden-b pin=hidden-c";

fn secrets_appear_in_no_output() {
    if !crate::has_programs(&["curl", "bzcat"]) {
        return;
    }
    let (lab, host) = (lab_of(2, true), "host1");
    let cluster = Cluster::bootstrap(&lab, None).unwrap();
    install_agent(&lab, "Leaky", AGENT);
    cluster.await_all_online(30_000).unwrap();
    let crm = |line: &str| cluster.crm(host, &Vec::from_iter(line.split(' '))).unwrap();
    crm("node attribute host1 set ipmi_password hidden-d");
    cluster
        .load(&format!(
            "property stonith-enabled=false\n{RESOURCE}\nlocation l db -inf: host2\n"
        ))
        .unwrap();
    let has_failed = || crm("status").contains("denied ****** ****** ******");
    cluster
        .wait("the failed start", 30_000, has_failed)
        .unwrap();
    for line in [
        "status full",
        "status --json",
        "node show",
        "node status",
        "explain db",
        "configure show",
        "history log",
        "cib log --json",
    ] {
        let text = crm(line);
        assert!(!text.contains("hidden-"), "crm {line}:\n{text}");
    }

    let file = lab.disk(host).join("node.toml");
    let settings = std::fs::read_to_string(&file).unwrap();
    let address = lab.service_ip(host);
    let web = format!("[web]\nfrom = [\"10.78.0.0/24\"]\nnames = [\"{address}\"]");
    std::fs::write(&file, format!("{settings}\n{web}\n")).unwrap();
    let program = lab.program().display().to_string();
    let env = [("SYSTOLE_DIR", lab.disk(host).display().to_string())];
    lab.start(host, "web", &[&program, "web"], &env).unwrap();
    let token = |args: &[&str]| cluster.systole(host, &[&["token", "--web"], args].concat());
    let is_up = || token(&[]).is_ok_and(|text| !text.contains("not responding"));
    cluster.wait("the web server", 30_000, is_up).unwrap();
    let ca = lab.dir().join("ca.pem").display().to_string();
    std::fs::write(&ca, token(&["--authority"]).unwrap()).unwrap();
    let [reader, writer] = ["read", "write"].map(|scope| {
        let token = token(&["--name", scope, "--scope", scope]).unwrap();
        format!("Authorization: Bearer {}", token.trim())
    });
    let curl = |header: &str, path: &str, more: &[&str]| {
        let url = format!("https://{address}:7630{path}");
        let argv = ["curl", "-sSf", "--cacert", &ca, "-H", header, &url];
        let output = cluster.run(host, &[&argv, more].concat()).unwrap();
        assert_eq!(output.code, 0, "{path}: {}", output.err);
        output.out
    };
    let changes: Value = serde_json::from_str(&curl(&reader, "/api/v1/changes", &[])).unwrap();
    let newest = &changes["changes"].as_array().unwrap().last().unwrap()["number"];
    for path in [
        "/api/v1/status",
        "/api/v1/configuration",
        "/api/v1/configuration?as=xml",
        &format!("/api/v1/changes/{newest}"),
        "/api/v1/history",
        "/",
        "/resources/db",
        "/nodes/host1",
        "/timeline",
        "/configuration",
        &format!("/configuration/changes/{newest}"),
        "/metrics",
    ] {
        let text = curl(&reader, path, &[]);
        assert!(!text.contains("hidden-"), "{path}:\n{text}");
    }

    let changes_nothing = |header: &str, guess: &str| {
        let body = json!({"text": RESOURCE.replace("hidden-c", guess), "how": "update"});
        let post = [
            "-H",
            "Content-Type: application/json",
            "-d",
            &body.to_string(),
        ];
        let plan: Value = serde_json::from_str(&curl(header, "/api/v1/plans", &post)).unwrap();
        plan["diff"] == ""
    };
    assert!(changes_nothing(&reader, "hidden-c") && changes_nothing(&reader, "wrong"));
    assert!(changes_nothing(&writer, "hidden-c") && !changes_nothing(&writer, "wrong"));

    let log = lab.dir().join("agent.log").display().to_string();
    let check_report = |name: &str, logged: &str| {
        let dest = lab.dir().join(name).display().to_string();
        let script = format!(
            "echo \"$(date -Is) db: {logged}\" > {log}; \
             {program} crm_report -f '2020-01-01 00:00' -M -l {log} -d {dest} && \
             find {dest} -type f -size +0 -exec bzcat -f {{}} +"
        );
        let output = cluster.run(host, &["sh", "-c", &script]).unwrap();
        assert!(output.out.contains(r#"name="pin""#), "{}", output.err);
        let leak = output.out.lines().find(|it| it.contains("hidden-"));
        assert_eq!(leak, None, "crm_report");
    };
    check_report("configured", "OCF_RESKEY_pin=hidden-c");

    // A deleted resource has no private names in the history.
    crm("-w resource stop db");
    crm("-w resource cleanup db");
    crm("-w --force configure delete l db");
    crm("-w resource refresh");
    let text = curl(&reader, &format!("/api/v1/changes/{newest}"), &[]);
    assert!(text.contains("-pin") && !text.contains("hidden-"), "{text}");
    check_report("deleted", "stopped");
}
