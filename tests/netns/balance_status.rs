//! Status output for virtual servers and a VRRP speaker, while real servers fail and an external
//! router is master.

use std::cell::RefCell;
use std::path::Path;
use std::time::Duration;

use systole_lab::cluster::Cluster;
use systole_lab::lab::{CLIENT, Lab};

use crate::vip::lab;

pub(crate) const SCENARIOS: &[crate::Scenario] = &[
    (
        "balance_status::shows_server_health_per_node",
        shows_server_health_per_node,
    ),
    (
        "balance_status::shows_the_vrrp_master",
        shows_the_vrrp_master,
    ),
];

fn shell(lab: &Lab, host: &str, line: &str) {
    let ran = lab.run(host, &["sh", "-c", line], &[], Duration::from_secs(10));
    let output = ran.unwrap();
    assert_eq!(output.code, 0, "{line}: {}", output.err);
}

/// Reruns a crm command until its output contains all of `expected`, ignoring the exit status, and
/// returns the output.
fn prints(cluster: &Cluster<'_>, lab: &Lab, words: &[&str], expected: &[&str]) -> String {
    let program = lab.program().display().to_string();
    let argv = [&[program.as_str(), "crm"], words].concat();
    let text = RefCell::new(String::new());
    let waited = cluster.wait("the expected output", 30_000, || {
        let ran = cluster.run("host2", &argv);
        let told = ran.map_or(String::new(), |it| it.out);
        let is_there = expected.iter().all(|part| told.contains(part));
        *text.borrow_mut() = told;
        is_there
    });
    let text = text.into_inner();
    assert!(
        waited.is_ok(),
        "{words:?} lacks some of {expected:?}:\n{text}"
    );
    text
}

fn shows_server_health_per_node() {
    if !crate::has_programs(&["nft"]) {
        return;
    }
    let lab = lab(3);
    let cluster = Cluster::bootstrap(&lab, None).unwrap();
    cluster.await_all_online(20_000).unwrap();
    // No host has the address of the last real server.
    let config = "property stonith-enabled=false\n\
        primitive vip ocf:systole:IPaddr2 params ip=10.77.0.100 op monitor interval=5s\n\
        primitive web-lb ocf:systole:VirtualServer params address=\"10.77.0.100 80\" config=\"protocol TCP; delay_loop 0.5; retry 0; \
        sorry_server 10.77.0.2 81; real_server 10.77.0.3 80 { PING_CHECK { connect_timeout 0.5 } }; \
        real_server 10.77.0.99 80 { weight 2; PING_CHECK { connect_timeout 0.5 } }\" op monitor interval=2s timeout=20s\n\
        clone web-lb-all web-lb\n\
        location vip-sees-servers vip rule 1000: lb-web-lb eq 1\n\
        location vip-home vip 10: host1\n";
    cluster.load(config).unwrap();
    let well = "1 of 2 servers, weight 1 of 3 (quorum 1), ";
    let status = prints(
        &cluster,
        &lab,
        &["status"],
        &[&format!("host1: {well}"), &format!("host2: {well}")],
    );
    assert!(
        status.contains("; 10.77.0.99:80 down for ") && status.contains("(PING_CHECK: "),
        "{status}"
    );
    prints(
        &cluster,
        &lab,
        &["doctor"],
        &["web-lb cannot forward packets on host1, host2, host3: net.ipv4.ip_forward is 0"],
    );
    shell(&lab, "host1", "echo 1 > /proc/sys/net/ipv4/ip_forward");

    shell(
        &lab,
        "host3",
        "nft add table ip t && nft add chain ip t c '{ type filter hook input priority 0; }' && \
         nft add rule ip t c ip saddr 10.77.0.1 icmp type echo-request drop",
    );
    prints(
        &cluster,
        &lab,
        &["status"],
        &[
            "host1: no quorum: 10.77.0.3:80",
            ", sorry server 10.77.0.2:81",
            &format!("host2: {well}"),
        ],
    );
    let why = prints(
        &cluster,
        &lab,
        &["explain", "vip"],
        &[
            "vip-sees-servers (lb-web-lb eq 1) adds nothing on host1: web-lb has no quorum: 10.77.0.3:80",
        ],
    );
    println!("{why}");
    prints(
        &cluster,
        &lab,
        &["explain", "web-lb"],
        &[
            "host1 sees no quorum",
            "Traffic cannot reach the real servers through host2 and host3: run `sysctl -w",
        ],
    );

    let json = prints(
        &cluster,
        &lab,
        &["status", "--json"],
        &["\"virtual_server\""],
    );
    let json: serde_json::Value = serde_json::from_str(&json).unwrap();
    let mut clones = json["resources"].as_array().unwrap().iter();
    let clone = clones.find(|it| it["id"] == "web-lb-all").unwrap();
    let members = clone["members"].as_array().unwrap().iter();
    let mut seen = members.flat_map(|it| it["virtual_server"].as_array().unwrap());
    let first = seen.find(|it| it["node"] == "host1").unwrap();
    assert_eq!(first["quorum"], false, "{first:#}");
    assert_eq!(first["servers"][0]["up"], false, "{first:#}");

    // Drain a real server for maintenance.
    shell(&lab, "host3", "nft delete table ip t");
    let drain = [
        "resource",
        "param",
        "web-lb",
        "set",
        "drained",
        "10.77.0.3:80",
    ];
    cluster.crm_on_any_host(&drain).unwrap();
    prints(
        &cluster,
        &lab,
        &["status"],
        &["10.77.0.3:80 drained, 0 connections left"],
    );
}

fn shows_the_vrrp_master() {
    if !Path::new("/usr/sbin/keepalived").exists() {
        return crate::skip("keepalived is not installed");
    }
    let lab = lab(2);
    let cluster = Cluster::bootstrap(&lab, None).unwrap();
    cluster.await_all_online(20_000).unwrap();
    let speaker = "property stonith-enabled=false\n\
        primitive gw ocf:systole:vrrp params interface=eth0 vrid=51 addresses=10.77.0.100/24 priority=100 \
        op monitor interval=2s timeout=20s\n";
    cluster.load(speaker).unwrap();
    prints(&cluster, &lab, &["status"], &[", master (priority 100)"]);
    let conf = lab.dir().join("keepalived.conf");
    let text = "vrrp_instance VI_1 {\n state BACKUP\n interface eth0\n virtual_router_id 51\n priority 150\n advert_int 1\n \
        virtual_ipaddress {\n 10.77.0.100/24\n }\n}\n";
    std::fs::write(&conf, text).unwrap();
    let argv = [
        "/usr/sbin/keepalived",
        "-n",
        "-l",
        "-f",
        conf.to_str().unwrap(),
    ];
    lab.start(CLIENT, "keepalived", &argv, &[]).unwrap();
    prints(
        &cluster,
        &lab,
        &["status"],
        &[", backup of 10.77.0.", " (priority 150, ours 100)"],
    );

    // The advert intervals must match. A mismatch is reported with the peer's address and the fix.
    let set = |name: &str, value: &str| {
        let words = ["resource", "param", "gw", "set", name, value];
        cluster.crm_on_any_host(&words).unwrap();
    };
    set("advert_int", "2");
    let heal = "`crm resource param gw set advert_int 1` fixes this.";
    prints(
        &cluster,
        &lab,
        &["explain", "gw"],
        &[" are dropped: ", heal],
    );
    prints(
        &cluster,
        &lab,
        &["doctor"],
        &["gw drops the adverts of 10.77.0."],
    );
    set("advert_int", "1");
    let cure = "`crm resource param gw set priority 151` moves the addresses to the cluster.";
    let why = prints(&cluster, &lab, &["explain", "gw"], &[cure]);
    println!("{why}");
    set("priority", "151");
    prints(&cluster, &lab, &["status"], &[", master (priority 151)"]);
}
