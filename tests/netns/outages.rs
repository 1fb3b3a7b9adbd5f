//! The status and the outages that every node reports match what a probing client sees.

use std::cell::RefCell;
use std::os::unix::fs::PermissionsExt as _;

use serde_json::Value;
use systole_host::clock::boot_us;
use systole_lab::cluster::{Cluster, Prober};
use systole_lab::lab::Lab;

use crate::cluster::{Stage, lab_of};
use crate::metrics::{page, value};

pub(crate) const SCENARIOS: &[crate::Scenario] = &[
    (
        "outages::move_restart_and_hung_start",
        move_restart_and_hung_start,
    ),
    ("outages::quorum_loss_and_crash", quorum_loss_and_crash),
];

/// An address that is as slow as an application: it answers only at the end of its start, and not
/// at all during its stop. The start hangs while the file `hang` exists.
const AGENT: &str = r#"#!/bin/sh
address="${0%/*}/../systole/IPaddr2"
case "$1" in
    start) sleep 2; while [ -e /run/systole-lab/hang ]; do sleep 0.1; done ;;
    stop) "$address" stop && exec sleep 1 ;;
esac
exec "$address" "$1"
"#;

const CONFIGURATION: &str = "\
property stonith-enabled=true no-quorum-policy=stop
rsc_defaults resource-stickiness=100
primitive power stonith:fence_hook params hook=/run/systole-lab/bin/fence_netns pcmk_host_check=none
primitive vip ocf:test:Slow params ip=10.78.0.100 cidr_netmask=24 op start interval=0 timeout=120s
";

const TOTAL: &str = "systole_outage_seconds_total{resource=\"vip\"}";
const DOWN: &str = "systole_resource_down_seconds{resource=\"vip\"}";
const LIMIT_MS: u64 = 60_000;

/// Installs a resource agent as `ocf:test:NAME` on every host of a bootstrapped cluster.
pub(crate) fn install_agent(lab: &Lab, name: &str, script: &str) {
    for host in lab.names() {
        let dir = lab.disk(&host).join("agents/ocf/test");
        std::fs::create_dir_all(&dir).unwrap();
        std::fs::write(dir.join(name), script).unwrap();
        std::fs::set_permissions(dir.join(name), std::fs::Permissions::from_mode(0o755)).unwrap();
    }
}

/// Runs `play` on three hosts with web servers, once the slow address is up.
fn on_stage(play: impl FnOnce(&Stage<'_>)) {
    if !crate::has_programs(&["curl"]) {
        return;
    }
    let lab = lab_of(3, true);
    let cluster = Cluster::bootstrap(&lab, None).unwrap();
    install_agent(&lab, "Slow", AGENT);
    cluster.await_all_online(30_000).unwrap();
    cluster.await_level(30_000).unwrap();
    let program = lab.program().display().to_string();
    for host in lab.names() {
        let env = [("SYSTOLE_DIR", lab.disk(&host).display().to_string())];
        lab.start(&host, "web", &[&program, "web"], &env).unwrap();
    }
    let vip = "10.78.0.100".parse().unwrap();
    let prober = Prober::start(&lab, vip).unwrap();
    let stage = Stage {
        lab: &lab,
        cluster: &cluster,
        prober: &prober,
        vip,
    };
    await_metrics(&stage, &lab.names(), "the web servers", |_, text| {
        text.contains("\nsystole_up 1\n")
    });
    cluster.load(CONFIGURATION).unwrap();
    prober.await_reply(LIMIT_MS).unwrap();
    let pages = await_metrics(&stage, &lab.names(), "the first start", |_, text| {
        is_running(text)
    });
    for text in pages {
        assert_eq!(value(&text, TOTAL), 0.0, "a first start is not an outage");
    }
    play(&stage);
}

fn is_running(metrics: &str) -> bool {
    metrics.contains("systole_service_state{resource=\"vip\",state=\"running\"} 1")
        && metrics.contains(&format!("{DOWN} 0\n"))
}

/// Waits until the metrics of each host, given with its position, satisfy a condition.
fn await_metrics(
    stage: &Stage<'_>,
    hosts: &[String],
    what: &str,
    holds: impl Fn(usize, &str) -> bool,
) -> Vec<String> {
    let await_host = |(at, host): (usize, &String)| {
        let text = RefCell::new(String::new());
        let ready = || {
            text.replace(page(stage, host, 9664));
            holds(at, &text.borrow())
        };
        stage
            .cluster
            .wait(&format!("{what} on {host}"), LIMIT_MS, ready)
            .unwrap();
        text.into_inner()
    };
    hosts.iter().enumerate().map(await_host).collect()
}

fn get(stage: &Stage<'_>, host: &str, path: &str) -> String {
    let url = format!("http://localhost:9664{path}");
    stage.cluster.run(host, &["curl", "-sS", &url]).unwrap().out
}

/// Causes an outage. Returns an error unless each observer reports it within 10 % or 0.5 s of what
/// the client saw.
fn measure(
    stage: &Stage<'_>,
    name: &str,
    observers: &[String],
    cause: &dyn Fn(),
) -> Result<(), String> {
    let totals = |pages: Vec<String>| Vec::from_iter(pages.iter().map(|text| value(text, TOTAL)));
    let before = totals(await_metrics(stage, observers, "the service", |_, text| {
        is_running(text)
    }));
    let from_us = boot_us();
    cause();
    let gap = || stage.prober.record().longest_gap(from_us, boot_us());
    let is_back = || {
        let gap = gap();
        gap.ms() > 2_000.0 && gap.after.is_some()
    };
    stage
        .cluster
        .wait("the recovery", LIMIT_MS, is_back)
        .unwrap();
    let client_s = gap().ms() / 1000.0;
    let is_counted = |at: usize, text: &str| is_running(text) && value(text, TOTAL) > before[at];
    let after = totals(await_metrics(stage, observers, "the outage", is_counted));
    let reported = Vec::from_iter(
        after
            .iter()
            .zip(&before)
            .map(|(after, before)| after - before),
    );
    let result = format!("{name}: the client saw {client_s:.2} s, the nodes report {reported:.2?}");
    println!("{result}");
    let tolerance_s = (client_s / 10.0).max(0.5);
    match reported
        .iter()
        .all(|it| (it - client_s).abs() <= tolerance_s)
    {
        true => Ok(()),
        false => Err(result),
    }
}

/// Like [`measure`], with two more attempts: a busy machine can delay any one observation, whereas
/// wrong counting fails every time.
fn assert_measured(stage: &Stage<'_>, name: &str, cause: &dyn Fn()) {
    let attempt = || measure(stage, name, &stage.lab.names(), cause);
    let again = |why| {
        crate::fixtures::report_retry(why);
        attempt()
    };
    attempt().or_else(again).or_else(again).unwrap();
}

fn hosts_except(stage: &Stage<'_>, excluded: &[&str]) -> Vec<String> {
    let hosts = stage.lab.names().into_iter();
    hosts
        .filter(|host| !excluded.contains(&host.as_str()))
        .collect()
}

fn move_restart_and_hung_start() {
    on_stage(|stage| {
        let crm = |args: &[&str]| stage.cluster.crm("host1", args).unwrap();
        let move_away = || {
            let target = hosts_except(stage, &[&stage.active()]).remove(0);
            crm(&["resource", "move", "vip", &target]);
        };
        assert_measured(stage, "move", &move_away);
        assert_measured(stage, "restart", &|| {
            drop(crm(&["resource", "restart", "vip"]))
        });
        assert_measured(stage, "hung start", &|| {
            let hang = stage.lab.dir().join("hang");
            std::fs::write(&hang, "").unwrap();
            move_away();
            let is_listed = || crm(&["status"]).contains("resource vip: its start on");
            stage
                .cluster
                .wait("the hung start", LIMIT_MS, is_listed)
                .unwrap();
            assert_all_views_show_a_start(stage);
            std::fs::remove_file(hang).unwrap();
        });
    });
}

fn assert_all_views_show_a_start(stage: &Stage<'_>) {
    let status = stage.cluster.crm("host1", &["status"]).unwrap();
    assert!(
        status.contains("Services: 1 starting (vip), 1 running"),
        "{status}"
    );
    let json = get(stage, "host1", "/api/v1/resources/vip");
    let resource: Value = serde_json::from_str(&json).unwrap();
    assert!(
        resource["service_state"] == "starting" && resource["service_down"] == true,
        "{json}"
    );
    let overview = get(stage, "host1", "/");
    assert!(
        overview.contains("vip is starting.") && overview.contains("answer bad"),
        "{overview}"
    );
    let metrics = page(stage, "host1", 9664);
    assert!(metrics.contains("systole_service_state{resource=\"vip\",state=\"starting\"} 1"));
    assert!(value(&metrics, DOWN) > 8.0);
}

fn quorum_loss_and_crash() {
    on_stage(|stage| {
        let (lab, cluster) = (stage.lab, stage.cluster);
        // Without fencing, a node that reconnects late is not powered off with its web server.
        let fencing = |value: &str| {
            let option = format!("stonith-enabled={value}");
            cluster
                .crm_on_any_host(&["-w", "configure", "property", &option])
                .unwrap();
        };
        fencing("false");
        assert_measured(stage, "quorum loss", &|| {
            let (active, hosts) = (stage.active(), lab.names());
            hosts
                .iter()
                .for_each(|host| lab.cut_from_hosts(host).unwrap());
            await_metrics(stage, &hosts, "the loss of quorum", |_, text| {
                text.contains("systole_service_state{resource=\"vip\",state=\"no-quorum\"} 1")
            });
            let is_listed = || get(stage, &active, "/timeline").contains("Quorum was lost");
            cluster.wait("the incident", LIMIT_MS, is_listed).unwrap();
            // Stay without quorum for much longer than the recovery takes.
            let since_us = boot_us();
            cluster
                .wait("five seconds", LIMIT_MS, || {
                    boot_us() > since_us + 5_000_000
                })
                .unwrap();
            hosts.iter().for_each(|host| lab.heal(host).unwrap());
        });
        for host in lab.names() {
            let hosts = std::slice::from_ref(&host);
            let is_counted = |_, text: &str| is_running(text) && value(text, TOTAL) >= 5.0;
            let metrics = await_metrics(stage, hosts, "the outage", is_counted).remove(0);
            assert!(value(&metrics, "systole_quorum_losses_total") >= 1.0);
            assert!(value(&metrics, "systole_no_quorum_seconds_total") >= 5.0);
            let timeline = get(stage, &host, "/timeline");
            assert!(
                timeline.contains("Quorum was lost") && timeline.contains("vip was down"),
                "{timeline}"
            );
        }

        cluster.await_all_online(LIMIT_MS).unwrap();
        fencing("true");
        // The node that crashes is a follower, and so is one of the two observers.
        let victim = hosts_except(stage, &[&stage.leader()]).remove(0);
        let observers = hosts_except(stage, &[&victim]);
        let crash = || {
            if stage.active() != victim {
                stage.settle_on(&victim);
            }
            let since_us = boot_us();
            // Scrapes are cached for a second, and must not predate the move.
            let is_fresh = || boot_us() > since_us + 1_500_000;
            cluster.wait("fresh metrics", LIMIT_MS, is_fresh).unwrap();
            measure(stage, "crash", &observers, &|| lab.crash(&victim).unwrap())
        };
        // Like the other measurements, this one gets three attempts.
        let crash_again = |why| {
            crate::fixtures::report_retry(why);
            lab.boot(&victim).unwrap();
            cluster.start_daemon(&victim).unwrap();
            cluster.await_all_online(LIMIT_MS).unwrap();
            crash()
        };
        crash().or_else(crash_again).or_else(crash_again).unwrap();
    });
}
