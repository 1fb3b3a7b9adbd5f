//! Metrics after a host failure: the outage metric matches what the client saw, and the output
//! matches ha_cluster_exporter.

use std::cell::RefCell;
use std::time::Duration;

use systole_host::clock::boot_us;

use crate::cluster::{Stage, on_stage_of};

use systole_test_support::metric_lines;

pub(crate) const SCENARIOS: &[crate::Scenario] = &[(
    "metrics::outage_metric_matches_the_client",
    outage_metric_matches_the_client,
)];

const EXPORTER: &str = "/usr/bin/ha_cluster_exporter";

/// Fetches `/metrics` from a port on a host.
pub(crate) fn page(stage: &Stage<'_>, host: &str, port: u16) -> String {
    let ask = format!(
        "exec 3<>/dev/tcp/127.0.0.1/{port} && printf 'GET /metrics HTTP/1.0\\r\\n\\r\\n' >&3 && cat <&3"
    );
    let answer = stage.cluster.run(host, &["bash", "-c", &ask]).unwrap();
    let (_, body) = answer.out.split_once("\r\n\r\n").unwrap_or_default();
    body.to_owned()
}

pub(crate) fn value(text: &str, name: &str) -> f64 {
    let line = text.lines().find_map(|line| line.strip_prefix(name));
    let value = line.and_then(|rest| rest.trim().parse().ok());
    value.unwrap_or_else(|| panic!("{name} is not in\n{text}"))
}

fn outage_metric_matches_the_client() {
    on_stage_of(3, false, |stage| {
        let (lab, cluster) = (stage.lab, stage.cluster);
        let program = lab.program().display().to_string();
        for host in lab.names() {
            let env = [("SYSTOLE_DIR", lab.disk(&host).display().to_string())];
            lab.start(&host, "web", &[&program, "web"], &env).unwrap();
        }
        let up = |host: &String| page(stage, host, 9664).contains("\nsystole_up 1\n");
        cluster
            .wait("metrics", 20_000, || lab.names().iter().all(up))
            .unwrap();

        let old = stage.active();
        let fault_us = boot_us();
        lab.crash(&old).unwrap();
        let silence_ms = stage.taken_over(fault_us, &old);
        let others: Vec<String> = lab.names().into_iter().filter(|it| *it != old).collect();
        let pages: Vec<String> = others.iter().map(|host| page(stage, host, 9664)).collect();
        let outage = |text: &String| value(text, "systole_outage_seconds_total{resource=\"vip\"}");
        let counted_ms = pages.iter().map(outage).fold(0.0, f64::max) * 1000.0;
        println!("counted {counted_ms:.0} ms");
        assert!(
            (counted_ms - silence_ms).abs() < 250.0,
            "the client saw {silence_ms} ms, but the metric reports {counted_ms} ms"
        );
        for text in &pages {
            let lost = format!("systole_node_losses_total{{node=\"{old}\",proof=\"fenced\"}}");
            assert_eq!(value(text, &lost), 1.0);
            let online = format!(
                "ha_cluster_pacemaker_nodes{{node=\"{old}\",status=\"online\",type=\"member\"}}"
            );
            assert_eq!(value(text, &online), 0.0);
        }
        as_the_exporter_says(stage, &others[0]);
    });
}

/// Compares our metrics with those of ha_cluster_exporter while a host is down.
fn as_the_exporter_says(stage: &Stage<'_>, host: &str) {
    if !std::path::Path::new(EXPORTER).exists() {
        return crate::skip("ha_cluster_exporter is not installed");
    }
    let (lab, cluster) = (stage.lab, stage.cluster);
    let tools = lab.disk(host).join("exported");
    let dir = tools.display().to_string();
    let made = cluster.run(host, &[&lab.program().display().to_string(), "links", &dir]);
    assert_eq!(made.unwrap().code, 0);
    let options = [
        ("crm-mon-path", "crm_mon"),
        ("cibadmin-path", "cibadmin"),
        ("corosync-cfgtoolpath-path", "corosync-cfgtool"),
        ("corosync-quorumtool-path", "corosync-quorumtool"),
    ];
    let options = options.map(|(option, tool)| format!("--{option}={dir}/{tool}"));
    let mut argv = vec![EXPORTER, "--web.listen-address=127.0.0.1:9665"];
    argv.extend(options.iter().map(String::as_str));
    let env = [("SYSTOLE_DIR", lab.disk(host).display().to_string())];
    lab.start(host, "exporter", &argv, &env).unwrap();
    let told = RefCell::new((0, Vec::new()));
    let same = || {
        let theirs = page(stage, host, 9665);
        std::thread::sleep(Duration::from_millis(1_050));
        let now = metric_lines::missing_in(&page(stage, host, 9664), &theirs);
        let same = now.0 > 40 && now.1.is_empty();
        *told.borrow_mut() = now;
        same
    };
    if cluster.wait("matching metrics", 30_000, same).is_err() {
        let told = told.borrow();
        panic!(
            "{} samples were compared, and these differ:\n{}",
            told.0,
            told.1.join("\n")
        );
    }
}
