//! The bundled replacements for Pacemaker's agents that set node attributes.

use std::os::unix::fs::PermissionsExt as _;

use systole_lab::cluster::Cluster;

use crate::balance::shell;
use crate::cluster::lab_of;

pub(crate) const SCENARIOS: &[crate::Scenario] = &[
    (
        "attribute_agents::resource_follows_connectivity",
        resource_follows_connectivity,
    ),
    (
        "attribute_agents::health_follows_the_limits",
        health_follows_the_limits,
    ),
];

const PROGRAM: &str = "/run/systole-lab/bin/systole";

fn await_attribute(cluster: &Cluster<'_>, host: &str, name: &str, value: &str) {
    let is_set = || {
        let output = cluster.run(host, &[PROGRAM, "attrd_updater", "-Q", "-n", name]);
        output.is_ok_and(|it| it.out.contains(&format!("value=\"{value}\"")))
    };
    cluster
        .wait(&format!("{name}={value} on {host}"), 60_000, is_set)
        .unwrap();
}

fn resource_follows_connectivity() {
    if !crate::has_programs(&["ping", "fping"]) {
        return;
    }
    let lab = lab_of(2, true);
    let cluster = Cluster::bootstrap(&lab, None).unwrap();
    cluster.await_all_online(30_000).unwrap();
    let gateway = |host, verb| {
        shell(
            &lab,
            host,
            &format!("ip address {verb} 10.78.0.200/32 dev lo"),
        )
    };
    for host in ["host1", "host2"] {
        // Only the host that has the gateway's address reaches it.
        shell(&lab, host, "ip route add unreachable 10.78.0.200");
    }
    gateway("host1", "add");
    let params = "host_list='127.0.0.1 ::1 10.78.0.200' attempts=1 dampen=0 op monitor interval=1s";
    cluster
        .load(&format!(
            "property stonith-enabled=false\n\
             primitive ping ocf:systole:ping params multiplier=10 use_fping=false {params}\n\
             primitive fping ocf:systole:ping params name=fping {params}\n\
             clone pings ping\nclone fpings fping\n\
             primitive flag ocf:systole:attribute op monitor interval=1s\n\
             location connected flag rule -inf: not_defined pingd or pingd number:lt 30\n"
        ))
        .unwrap();
    await_attribute(&cluster, "host1", "opa-flag", "1");
    await_attribute(&cluster, "host1", "fping", "3");
    await_attribute(&cluster, "host2", "pingd", "20");
    gateway("host1", "delete");
    gateway("host2", "add");
    await_attribute(&cluster, "host2", "opa-flag", "1");
    await_attribute(&cluster, "host1", "opa-flag", "0");
    await_attribute(&cluster, "host1", "fping", "2");
    let status = cluster.crm("host1", &["status"]).unwrap();
    assert!(!status.contains("Failed"), "{status}");
    let minimum = ["resource", "param", "fping", "set", "failure_score", "3"];
    cluster.crm("host1", &minimum).unwrap();
    await_attribute(&cluster, "host1", "fail-count-fping#start_0", "INFINITY");
}

fn health_follows_the_limits() {
    let lab = lab_of(2, true);
    let cluster = Cluster::bootstrap(&lab, None).unwrap();
    cluster.await_all_online(30_000).unwrap();
    let (smartctl, draft) = (lab.dir().join("smartctl"), lab.dir().join("draft"));
    let set_output = |text: &str| {
        std::fs::write(&draft, format!("#!/bin/sh\necho '{text}'\n")).unwrap();
        std::fs::set_permissions(&draft, std::fs::Permissions::from_mode(0o755)).unwrap();
        std::fs::rename(&draft, &smartctl).unwrap();
    };
    let passed = "SMART overall-health self-assessment test result: PASSED";
    set_output(passed);
    cluster
        .load(&format!(
            "property stonith-enabled=false\n\
             primitive smart ocf:systole:HealthSMART params smartctl={} op monitor interval=500ms\n\
             primitive cpu ocf:systole:HealthCPU params yellow_limit=101 red_limit=0\n\
             primitive io ocf:systole:HealthIOWait params yellow_limit=100 red_limit=100\n\
             group health smart cpu io\nlocation home health inf: host1\n",
            smartctl.display()
        ))
        .unwrap();
    await_attribute(&cluster, "host1", "#health-cpu", "yellow");
    await_attribute(&cluster, "host1", "#health-iowait", "green");
    // The boundaries are those that Debian's agent shows.
    let ata = |degrees| {
        format!("{passed}\n194 Temperature_Celsius 0x22 36 50 0 Old_age Always - {degrees} (0 9)")
    };
    for (output, health) in [
        (ata(55), "green"),
        (ata(56), "yellow"),
        (ata(61), "red"),
        (format!("{passed}\nTemperature:  60 Celsius"), "yellow"),
        (ata(5), "green"),
        (
            "SMART Health Status: OK\nCurrent Drive Temperature: 4 C".into(),
            "yellow",
        ),
        (passed.replace("PASSED", "FAILED!"), "red"),
    ] {
        set_output(&output);
        await_attribute(&cluster, "host1", "#health-smart", health);
    }
}
