//! Checks the metrics of `systole web` with their real consumers: they match Debian's
//! ha_cluster_exporter for the same cluster, pass promtool, and can be scraped by Prometheus.

#![expect(
    clippy::disallowed_methods,
    reason = "the tests start programs as a person does"
)]

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use crate::SYSTOLE;
use crate::loopback::{Node, free_address};
use crate::wait::until;

use systole_test_support::metric_lines::missing_in;

/// A child process that is killed on drop.
pub(crate) struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl Running {
    pub(crate) fn start(command: &mut Command) -> Self {
        let command = command.stdout(Stdio::null()).stderr(Stdio::null());
        Self(command.spawn().expect("the program starts"))
    }
}

/// Finds a program on `PATH`. If it is missing, reports a skip, or fails in CI.
pub(crate) fn program(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let found = std::env::split_paths(&path).map(|dir| dir.join(name));
    let found = found.into_iter().find(|file| file.is_file());
    crate::fixtures::require(found.is_some(), &format!("{name} is not installed"));
    found
}

/// Sends a GET request and returns the response headers and body.
pub(crate) fn get(from: SocketAddr, path: &str, accept: &str) -> Option<(String, String)> {
    let mut stream = TcpStream::connect(from).ok()?;
    let limit = Some(Duration::from_secs(10));
    stream.set_read_timeout(limit).ok()?;
    let request = format!("GET {path} HTTP/1.0\r\nHost: {from}\r\nAccept: {accept}\r\n\r\n");
    stream.write_all(request.as_bytes()).ok()?;
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).ok()?;
    let answer = String::from_utf8(answer).expect("UTF-8");
    let (head, body) = answer.split_once("\r\n\r\n")?;
    Some((head.to_ascii_lowercase(), body.to_owned()))
}

/// A `systole web` process for a node.
pub(crate) struct Web {
    pub(crate) at: SocketAddr,
    process: Running,
}

impl Web {
    pub(crate) fn start(node: &Node) -> Self {
        let at = free_address();
        let mut command = Command::new(SYSTOLE);
        command.args(["web", "--listen", &at.to_string(), "--dir"]);
        // The node's agents are located through the same directory.
        command.arg(node.home()).env("SYSTOLE_DIR", node.home());
        let process = Running::start(&mut command);
        until("a response", || get(at, "/", "*/*"));
        Self { at, process }
    }

    /// Sends SIGTERM, as systemd does.
    pub(crate) fn end(&self) {
        let pid = Pid::from_child(&self.process.0);
        kill_process(pid, Signal::TERM).expect("the signal is sent");
    }

    fn text(&self) -> String {
        let (head, body) = get(self.at, "/metrics", "*/*").expect("the server responds");
        assert!(head.contains(" 200 ok"), "{head}");
        assert!(head.contains("text/plain; version=0.0.4"), "{head}");
        body
    }

    /// Returns the metrics after the response cache has expired.
    fn fresh(&self) -> String {
        std::thread::sleep(Duration::from_millis(1_050));
        self.text()
    }
}

const CONFIG: &str = "property stonith-enabled=false\n\
    primitive one ocf:systole:Dummy op monitor interval=10s\n\
    primitive few ocf:systole:Dummy meta migration-threshold=1 op monitor interval=10s\n\
    primitive stuck ocf:systole:Dummy op monitor interval=10s on-fail=block\n\
    primitive off ocf:systole:Dummy meta target-role=Stopped\n\
    primitive nowhere ocf:systole:Dummy\n\
    primitive left ocf:systole:Dummy meta is-managed=false\n\
    primitive g1 ocf:systole:Dummy\n\
    primitive g2 ocf:systole:Dummy\n\
    group grp g1 g2\n\
    primitive c1 ocf:systole:Dummy\n\
    clone c1-clone c1\n\
    primitive s ocf:systole:Stateful op monitor interval=10s role=Promoted op monitor interval=11s role=Unpromoted\n\
    clone s-clone s meta promotable=true\n\
    location l1 one 100: n1\n\
    location l2 nowhere -inf: n1\n\
    location l3 grp rule 50: #uname eq n1\n\
    location l4 s-clone role=Promoted 20: n1\n";

/// Starts a cluster with resources in many different states.
fn configured() -> Node {
    let node = Node::start();
    let file = node.dir.path().join("cluster.crm");
    std::fs::write(&file, CONFIG).expect("a file");
    node.ok(&format!("crm -w configure load update {}", file.display()));
    for rsc in ["few", "stuck"] {
        node.ok(&format!("crm_resource --fail -r {rsc} -N n1"));
    }
    node.ok("crm cluster wait 20");
    node
}

#[test]
fn metrics_match_ha_cluster_exporter() {
    let Some(exporter) = program("ha_cluster_exporter") else {
        return;
    };
    let node = configured();
    let web = Web::start(&node);
    let tools = node.dir.path().join("tools");
    node.ok(&format!("links {}", tools.display()));
    let at = free_address();
    let mut command = Command::new(exporter);
    command.arg(format!("--web.listen-address={at}"));
    for (option, tool) in [
        ("crm-mon-path", "crm_mon"),
        ("cibadmin-path", "cibadmin"),
        ("corosync-cfgtoolpath-path", "corosync-cfgtool"),
        ("corosync-quorumtool-path", "corosync-quorumtool"),
    ] {
        command.arg(format!("--{option}={}", tools.join(tool).display()));
    }
    let _exporter = Running::start(command.env("SYSTOLE_DIR", node.home()));
    for step in [
        "crm status",
        "crm node attribute n1 set colour blue",
        "crm configure property maintenance-mode=true",
        "crm configure property maintenance-mode=false",
        "crm -w node standby n1",
        "crm -w node online n1",
    ] {
        node.ok(step);
        // Retry, because the outputs can differ while a transition is in progress.
        let mut missing = Vec::new();
        let mut compared = 0;
        let end = Instant::now() + Duration::from_secs(30);
        while Instant::now() < end {
            let theirs = until("the exporter", || get(at, "/metrics", "*/*")).1;
            (compared, missing) = missing_in(&web.fresh(), &theirs);
            if missing.is_empty() && compared > 60 {
                break;
            }
        }
        assert!(missing.is_empty(), "{step}:\n{}", missing.join("\n"));
        assert!(
            compared > 60,
            "{step}: only {compared} samples were compared"
        );
    }
}

/// Runs promtool on `input` and returns whether it succeeded, and its output.
fn promtool(words: &[&str], input: &str) -> Option<(bool, String)> {
    let mut command = Command::new(program("promtool")?);
    let command = command.args(words).stdin(Stdio::piped());
    let mut child = command
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the program starts");
    let mut stdin = child.stdin.take().expect("piped");
    stdin
        .write_all(input.as_bytes())
        .expect("promtool reads its input");
    drop(stdin);
    let output = child
        .wait_with_output()
        .expect("waiting for the process succeeds");
    let text = [output.stdout, output.stderr].concat();
    let text = String::from_utf8(text).expect("valid UTF-8");
    Some((output.status.success(), text))
}

#[test]
fn promtool_reports_only_the_legacy_metric_name() {
    let node = configured();
    let web = Web::start(&node);
    let odd = "a\"b\\c<d>&{}',é\u{202e}x";
    node.run(&["crm_attribute", "-N", "n1", "-n", "odd", "-v", odd]);
    node.run(&["crm_attribute", "-N", "n1", "-n", "lines", "-v", "one\ntwo"]);
    node.run(&[
        "crm_attribute",
        "-N",
        "n1",
        "-n",
        "api_token",
        "-v",
        "hunter2",
    ]);
    let text = web.fresh();
    assert!(text.contains(r#"value="a\"b\\c<d>&{}',é"#), "{text}");
    assert!(!text.contains("hunter2") && text.contains("api_token"));
    if let Some((_, told)) = promtool(&["check", "metrics"], &text) {
        let told: Vec<&str> = told.lines().filter(|line| !line.is_empty()).collect();
        assert_eq!(told.len(), 1, "{told:#?}");
        assert!(told[0].starts_with("ha_cluster_pacemaker_fail_count"));
    }
    let (head, text) =
        get(web.at, "/metrics", "application/openmetrics-text").expect("the server responds");
    assert!(head.contains("application/openmetrics-text; version=1.0.0"));
    assert!(text.ends_with("\n# EOF\n"), "{text}");
}

#[test]
fn every_exported_metric_is_documented() {
    let node = Node::start();
    let text = Web::start(&node).text();
    assert!(text.contains("\nsystole_up 1\n"), "{text}");
    let page = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/reference/metrics.md");
    let page = std::fs::read_to_string(page).expect("the page exists");
    for line in text.lines().filter_map(|line| line.strip_prefix("# TYPE ")) {
        let (name, kind) = line.split_once(' ').expect("a name and a type");
        assert!(
            page.contains(&format!("| `{name}` | {kind} |")),
            "add {name} to src/web/metrics/tests/reference.rs"
        );
    }
}

#[test]
fn each_alert_rule_fires_only_when_it_should() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let rules = Command::new(SYSTOLE).args(["web", "rules"]).output();
    let rules = rules.expect("the program starts").stdout;
    std::fs::write(dir.path().join("rules.yml"), &rules).expect("a file");
    let cases = include_str!("metrics/rules.yml");
    let names = String::from_utf8(rules).expect("valid UTF-8");
    let names = names.lines().filter_map(|line| line.split_once("alert: "));
    for (_, name) in names {
        let (fires, silent) = (format!("alertname: {name}\n"), "exp_alerts: []");
        let case = cases.split("- interval").find(|case| case.contains(&fires));
        let case = case.unwrap_or_else(|| panic!("{name} has no case"));
        assert!(
            case.contains(silent),
            "{name} has no test case in which it does not fire"
        );
    }
    let file = dir.path().join("cases.yml");
    std::fs::write(&file, cases).expect("a file");
    let file = file.display().to_string();
    if let Some((well, told)) = promtool(&["test", "rules", &file], "") {
        assert!(well, "{told}");
    }
}

#[test]
fn prometheus_scrapes_metrics_and_evaluates_every_dashboard_panel() {
    let Some(prometheus) = program("prometheus") else {
        return;
    };
    let node = configured();
    let web = Web::start(&node);
    let dir = tempfile::tempdir().expect("a temporary directory");
    let rules = Command::new(SYSTOLE).args(["web", "rules"]).output();
    std::fs::write(
        dir.path().join("rules.yml"),
        rules.expect("the program starts").stdout,
    )
    .expect("a file");
    let config = format!(
        "global: {{scrape_interval: 1s, evaluation_interval: 1s}}\nrule_files: [rules.yml]\n\
         scrape_configs:\n- job_name: web\n  static_configs: [{{targets: ['{}']}}]\n",
        web.at
    );
    let file = dir.path().join("prometheus.yml");
    std::fs::write(&file, config).expect("a file");
    let at = free_address();
    let mut command = Command::new(prometheus);
    command.arg(format!("--config.file={}", file.display()));
    command.arg(format!(
        "--storage.tsdb.path={}",
        dir.path().join("data").display()
    ));
    let _prometheus = Running::start(command.arg(format!("--web.listen-address={at}")));
    let ask = |path: &str| -> Option<serde_json::Value> {
        serde_json::from_str(&get(at, path, "*/*")?.1).ok()
    };
    until("a good scrape", || {
        let targets = ask("/api/v1/targets")?;
        let target = &targets["data"]["activeTargets"][0];
        let error = target["lastError"].as_str()?;
        assert_eq!(error, "", "{target}");
        (target["health"] == "up").then_some(())
    });
    std::thread::sleep(Duration::from_secs(3));
    let query = |text: &str| {
        let text = text
            .replace("$job", "web")
            .replace("$__rate_interval", "5s");
        let text = text.replace("$__range", "1m");
        let answer = ask(&format!("/api/v1/query?query={}", encoded(&text)));
        let answer = answer.unwrap_or_else(|| panic!("no response to the query {text}"));
        assert_eq!(answer["status"], "success", "{text}: {answer}");
        answer["data"]["result"].as_array().map_or(0, Vec::len)
    };
    assert_eq!(query("systole_up == 1"), 1);
    let board = Command::new(SYSTOLE).args(["web", "dashboard"]).output();
    let board = board.expect("the program starts").stdout;
    let board: serde_json::Value = serde_json::from_slice(&board).expect("JSON");
    let panels = board["panels"].as_array().expect("panels");
    let queries = panels.iter().flat_map(|panel| panel["targets"].as_array());
    let queries: Vec<&str> = queries
        .flatten()
        .filter_map(|target| target["expr"].as_str())
        .collect();
    assert!(queries.len() > 15, "{queries:?}");
    for text in queries {
        let found = query(text);
        // Panels for problems, fencing, other nodes or rates may have no data in this cluster.
        let may_be_empty = [" > 0", "fencing", "path", "$__rate_interval"];
        let may_be_empty = may_be_empty.iter().any(|part| text.contains(part));
        assert!(found > 0 || may_be_empty, "no data for the query {text}");
    }
}

/// Percent-encodes a text for use in a URL.
fn encoded(text: &str) -> String {
    let bytes = text.bytes().map(|byte| format!("%{byte:02X}"));
    bytes.collect()
}

#[test]
fn frozen_or_dead_daemon_is_reported_promptly() {
    let mut node = configured();
    let web = Web::start(&node);
    let before = web.fresh();
    assert!(before.contains("\nsystole_up 1\n"), "{before}");
    assert!(before.contains("ha_cluster_pacemaker_nodes{"), "{before}");
    let quickly = |state: &str| {
        let began = Instant::now();
        let text = web.text();
        let took = began.elapsed();
        assert!(took < Duration::from_millis(2_500), "{state}: {took:?}");
        assert!(text.contains("\nsystole_up 0\n"), "{state}: {text}");
        assert!(text.contains("ha_cluster_scrape_success{collector=\"pacemaker\"} 0"));
        assert!(!text.contains("ha_cluster_pacemaker_"), "{state}: {text}");
    };
    let pid = Pid::from_child(&node.daemon);
    kill_process(pid, Signal::STOP).expect("the signal is sent");
    std::thread::sleep(Duration::from_millis(1_050));
    quickly("frozen");
    node.daemon.kill().expect("the signal is sent");
    node.daemon
        .wait()
        .expect("waiting for the process succeeds");
    std::thread::sleep(Duration::from_millis(1_050));
    quickly("gone");
    node.daemon = crate::loopback::spawn(&node.home());
    until("metrics of the next daemon", || {
        web.fresh().contains("\nsystole_up 1\n").then_some(())
    });
}

#[test]
fn rejected_scraper_is_shown_the_setting_to_change() {
    let node = Node::start_with("\n[metrics]\nfrom = [\"192.0.2.0/24\"]\n");
    let web = Web::start(&node);
    let (head, body) = get(web.at, "/metrics", "*/*").expect("the server responds");
    assert!(head.contains(" 403 "), "{head}");
    let file = node.home().join("node.toml");
    assert!(body.contains(&file.display().to_string()), "{body}");
    let line = "from = [\"192.0.2.0/24\", \"127.0.0.1\"]";
    assert!(body.contains(&format!("[metrics]\n{line}\n")), "{body}");
    // The changed setting applies without a restart.
    let text = std::fs::read_to_string(&file).expect("a file");
    std::fs::write(&file, text.replace("from = [\"192.0.2.0/24\"]", line)).expect("writable");
    assert!(web.text().contains("\nsystole_up 1\n"));
}

/// Metrics count a service's failures and its outage time.
#[test]
fn an_outage_and_a_failure_are_counted() {
    let node = configured();
    let web = Web::start(&node);
    let value = |text: &str, name: &str| {
        let lines = text.lines().filter_map(|line| line.strip_prefix(name));
        let value = lines
            .into_iter()
            .next()
            .and_then(|rest| rest.trim().parse::<f64>().ok());
        value.unwrap_or_else(|| panic!("{name} is not in\n{text}"))
    };
    let text = web.fresh();
    assert_eq!(
        value(&text, "systole_resource_down_seconds{resource=\"one\"}"),
        0.0
    );
    assert_eq!(
        value(&text, "systole_resource_down_seconds{resource=\"off\"}"),
        0.0
    );
    assert!(value(&text, "systole_resource_down_seconds{resource=\"nowhere\"}") > 0.0);
    let failures =
        "systole_action_failures_total{resource=\"one\",action=\"monitor\",reason=\"exit\"}";
    assert_eq!(value(&text, failures), 0.0);
    assert!(value(&text, "systole_commit_seconds_count") > 0.0);
    assert!(value(&text, "systole_transitions_total{result=\"complete\"}") > 0.0);
    assert!(
        text.contains("systole_action_seconds_bucket{agent=\"ocf:systole:Dummy\",action=\"start\"")
    );
    let began = Instant::now();
    node.ok("crm -F -w configure location away one -inf: n1");
    std::thread::sleep(Duration::from_secs(2));
    node.ok("crm -w configure delete away");
    let text = web.fresh();
    assert_eq!(
        value(&text, "systole_resource_down_seconds{resource=\"one\"}"),
        0.0
    );
    let sum = value(&text, "systole_outage_seconds_total{resource=\"one\"}");
    let most = began.elapsed().as_secs_f64();
    assert!((2.0..most).contains(&sum), "{sum} of {most} s");
    node.ok("crm configure delete off");
    let text = web.fresh();
    assert!(!text.contains("resource=\"off\""), "{text}");
}
