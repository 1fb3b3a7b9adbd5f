//! Nodes whose heartbeats pass while their RPC port or large packets are blocked.

use rustix::process::Signal;
use systole_lab::cluster::Cluster;

use crate::balance::shell;
use crate::cluster::{Stage, VIP, lab_of, on_stage_with};
use crate::two_nodes::{on_two, other};

pub(crate) const SCENARIOS: &[crate::Scenario] = &[
    (
        "blocked_ports::reload_is_refused_until_requests_pass_both_ways",
        reload_is_refused_until_requests_pass_both_ways,
    ),
    (
        "blocked_ports::status_reports_that_no_leader_responds",
        status_reports_that_no_leader_responds,
    ),
    (
        "blocked_ports::attribute_of_an_unreachable_node_causes_a_failover",
        attribute_of_an_unreachable_node_causes_a_failover,
    ),
    (
        "blocked_ports::one_of_two_nodes_that_cannot_report_is_fenced",
        one_of_two_nodes_that_cannot_report_is_fenced,
    ),
    (
        "blocked_ports::one_of_two_nodes_that_cannot_rejoin_is_fenced",
        one_of_two_nodes_that_cannot_rejoin_is_fenced,
    ),
    (
        "blocked_ports::mtu_black_hole_is_harmless",
        mtu_black_hole_is_harmless,
    ),
];

fn has_nft() -> bool {
    let exists = std::path::Path::new("/usr/sbin/nft").exists();
    if !exists {
        crate::skip("nft is not installed");
    }
    exists
}

pub(crate) fn with_firewall(play: impl FnOnce(&Stage<'_>)) {
    if !has_nft() {
        return;
    }
    let lab = lab_of(3, false);
    for host in lab.names() {
        // With segmentation offload, the firewall would see packets that no wire carries.
        shell(&lab, &host, "ip link set eth0 gso_max_segs 1");
    }
    let cluster = Cluster::bootstrap(&lab, None).unwrap();
    on_stage_with(&lab, &cluster, VIP, |stage| {
        stage.cluster.await_level(60_000).unwrap();
        play(stage);
    });
}

fn block_rpc(stage: &Stage<'_>, host: &str, hook: &str) {
    block(stage, host, hook, "tcp dport 5405");
}

pub(crate) fn block(stage: &Stage<'_>, host: &str, hook: &str, packets: &str) {
    let rules = format!(
        "nft add table inet blocked; \
         nft 'add chain inet blocked {hook} {{ type filter hook {hook} priority 0; }}'; \
         nft add rule inet blocked {hook} '{packets}' drop"
    );
    shell(stage.lab, host, &rules);
}

fn await_log(stage: &Stage<'_>, host: &str, text: &str) {
    let log = || std::fs::read_to_string(stage.lab.log(host, "daemon")).unwrap_or_default();
    let is_logged = || log().contains(text);
    stage.cluster.wait(text, 60_000, is_logged).unwrap();
}

fn reload_is_refused_until_requests_pass_both_ways() {
    with_firewall(|stage| {
        let active = stage.active();
        block_rpc(stage, &active, "input");
        stage.cluster.signal_daemon(&active, Signal::USR2).unwrap();
        await_log(stage, &active, "could not rejoin: requests to or from");
        stage.cluster.check_daemons().unwrap();
        assert_eq!(stage.active(), active);
        shell(stage.lab, &active, "nft delete table inet blocked");
        stage.cluster.signal_daemon(&active, Signal::USR2).unwrap();
        await_log(stage, &active, "restarting the daemon");
    });
}

fn status_reports_that_no_leader_responds() {
    with_firewall(|stage| {
        let (hosts, active) = (stage.lab.names(), stage.active());
        for host in &hosts {
            block_rpc(stage, host, "input");
        }
        let status = || stage.cluster.crm(&active, &["status"]);
        let is_reported = || status().is_ok_and(|it| it.contains("no leader responds"));
        stage
            .cluster
            .wait("the report", 90_000, is_reported)
            .unwrap();
        assert_eq!(stage.active(), active);
        assert!(hosts.iter().all(|host| stage.lab.is_on(host)));
    });
}

fn attribute_of_an_unreachable_node_causes_a_failover() {
    with_firewall(|stage| {
        let rule = "location connected vip rule -inf: pingd eq 0\n";
        stage.cluster.load(rule).unwrap();
        let active = stage.active();
        block_rpc(stage, &active, "input");
        block_rpc(stage, &active, "output");
        let program = stage.lab.program().display().to_string();
        let update = [
            &*program,
            "attrd_updater",
            "-n",
            "pingd",
            "-U",
            "0",
            "-d",
            "1s",
        ];
        assert_eq!(stage.cluster.run(&active, &update).unwrap().code, 0);
        let has_moved = || stage.prober.active().is_some_and(|host| host != active);
        stage
            .cluster
            .wait("the failover", 120_000, has_moved)
            .unwrap();
        stage.never_twice();
    });
}

fn delete_address(stage: &Stage<'_>, host: &str) {
    shell(
        stage.lab,
        host,
        &format!("ip address del {VIP}/24 dev eth0"),
    );
}

/// Blocks the outgoing requests of the active one of two nodes, then causes a fault on it.
fn fails_over_with_one_way_requests(fault: impl FnOnce(&Stage<'_>, &str)) {
    if !has_nft() {
        return;
    }
    on_two(false, |stage| {
        stage.cluster.await_level(60_000).unwrap();
        let active = stage.active();
        let survivor = other(stage, &active);
        block_rpc(stage, &active, "output");
        let is_reported = || {
            let status = stage.cluster.crm(&survivor, &["doctor"]);
            format!("{status:?}").contains("cannot exchange requests")
        };
        (stage.cluster.wait("the report", 90_000, is_reported)).unwrap();
        assert!(stage.lab.is_on(&active), "no recovery waits yet");
        fault(stage, &active);
        let has_moved = || stage.prober.active().is_some_and(|host| host == survivor);
        (stage.cluster.wait("the failover", 120_000, has_moved)).unwrap();
        assert!(stage.lab.is_on(&survivor) && !stage.lab.is_on(&active));

        // The fault outlasts the reboot. The survivor must still recover its own services.
        stage.lab.boot(&active).unwrap();
        stage.lab.heal(&active).unwrap();
        block_rpc(stage, &active, "output");
        stage.cluster.start_daemon(&active).unwrap();
        let has_joined = || stage.cluster.online(&survivor).contains(&active);
        (stage.cluster.wait("the join", 60_000, has_joined)).unwrap();
        delete_address(stage, &survivor);
        let has_address = || shell(stage.lab, &survivor, "ip address").contains(&format!("{VIP}/"));
        (stage.cluster.wait("the recovery", 120_000, has_address)).unwrap();
    });
}

fn one_of_two_nodes_that_cannot_report_is_fenced() {
    fails_over_with_one_way_requests(delete_address);
}

fn one_of_two_nodes_that_cannot_rejoin_is_fenced() {
    fails_over_with_one_way_requests(|stage, host| {
        stage.cluster.signal_daemon(host, Signal::KILL).unwrap();
        stage.cluster.start_daemon(host).unwrap();
    });
}

fn mtu_black_hole_is_harmless() {
    with_firewall(|stage| {
        let (hosts, active, leader) = (stage.lab.names(), stage.active(), stage.leader());
        let target = hosts.iter().find(|it| **it != active && **it != leader);
        let target = target.unwrap();
        for hook in ["input", "output"] {
            block(stage, target, hook, "meta length > 1280");
        }
        let large = "x".repeat(20_000);
        let write = ["node", "attribute", target, "set", "note", &large];
        stage.cluster.crm(target, &write).unwrap();
        stage.settle_on(target);
        assert!(hosts.iter().all(|host| stage.lab.is_on(host)));
        stage.never_twice();
    });
}
