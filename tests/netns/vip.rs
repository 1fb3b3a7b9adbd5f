//! The virtual IP agent on real interfaces: what it configures, what it sends, and what its monitor
//! detects.

use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use systole_lab::cluster::Cluster;
use systole_lab::lab::{CLIENT, Lab, LabConfig, Output};
use systole_lab::prober::ProbeLog;

pub(crate) const SCENARIOS: &[crate::Scenario] = &[
    ("vip::moves_in_milliseconds", moves_in_milliseconds),
    (
        "vip::monitor_detects_a_missing_link_label_or_address",
        monitor_detects_a_missing_link_label_or_address,
    ),
    (
        "vip::duplicate_address_is_refused",
        duplicate_address_is_refused,
    ),
    ("vip::ipv6", ipv6),
    (
        "vip::starts_when_the_carrier_returns",
        starts_when_the_carrier_returns,
    ),
    (
        "vip::permanent_address_ends_without_daemon_and_guard",
        permanent_address_ends_without_daemon_and_guard,
    ),
    (
        "vip::address_expires_without_daemon_and_guard",
        address_expires_without_daemon_and_guard,
    ),
];

const VIP: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 100);
const SECOND: Duration = Duration::from_secs(1);

pub(crate) fn lab(hosts: u8) -> Lab {
    let plan = LabConfig {
        hosts,
        program: PathBuf::from(crate::program()),
        fence_delay: Duration::from_millis(5),
        service_network: false,
        disks: None,
    };
    Lab::build(plan).unwrap()
}

pub(crate) fn agent(lab: &Lab, host: &str, action: &str, parameters: &str) -> Output {
    let mut env = vec![("HA_RSCTMP", "/run/resource-agents".to_owned())];
    let parameters: Vec<(String, String)> = parameters
        .split_whitespace()
        .map(|p| p.split_once('=').unwrap())
        .map(|(name, value)| (format!("OCF_RESKEY_{name}"), value.to_owned()))
        .collect();
    env.extend(
        parameters
            .iter()
            .map(|(name, value)| (name.as_str(), value.clone())),
    );
    let program = lab.ocf_root().join("resource.d/systole/IPaddr2");
    lab.run(
        host,
        &[program.to_str().unwrap(), action],
        &env,
        20 * SECOND,
    )
    .unwrap()
}

fn code(lab: &Lab, host: &str, action: &str, parameters: &str) -> i32 {
    agent(lab, host, action, parameters).code
}

pub(crate) fn shell(lab: &Lab, host: &str, line: &str) -> String {
    let output = lab.run(host, &["sh", "-c", line], &[], 5 * SECOND).unwrap();
    assert_eq!(output.code, 0, "{line}: {}", output.err);
    output.out
}

fn moves_in_milliseconds() {
    let lab = lab(2);
    let vip = "ip=10.77.0.100";
    assert_eq!(
        code(
            &lab,
            "host1",
            "monitor",
            &format!("{vip} CRM_meta_interval=0")
        ),
        7
    );
    assert_eq!(code(&lab, "host1", "start", vip), 0);
    assert_eq!(code(&lab, "host1", "start", vip), 0, "start again");
    let file = lab.log(CLIENT, "prober");
    let program = lab.bin().join("systole");
    let argv = [
        program.to_str().unwrap(),
        "lab-prober",
        "10.77.0.100",
        "5",
        file.to_str().unwrap(),
    ];
    lab.start(CLIENT, "prober.err", &argv, &[]).unwrap();
    let wait_for = |host: &str| {
        let until = Instant::now() + 5 * SECOND;
        loop {
            let record = ProbeLog::read(&file).unwrap_or_default();
            if record.answers.last().is_some_and(|a| a.who == host) {
                return record;
            }
            assert!(
                Instant::now() < until,
                "no answer from {host}: {:?}",
                record.answers.last()
            );
            std::thread::sleep(Duration::from_millis(20));
        }
    };
    wait_for("host1");
    let before = systole_host::clock::boot_us();
    assert_eq!(code(&lab, "host1", "stop", vip), 0);
    assert_eq!(code(&lab, "host2", "start", vip), 0);
    let record = wait_for("host2");
    let silence = record.longest_gap(before, systole_host::clock::boot_us());
    println!("moved manually: outage of {:.1} ms", silence.ms());
    assert!(
        record
            .first_takeover(before, "host1")
            .is_some_and(|a| a.who == "host2")
    );
    assert!(silence.ms() < 500.0, "{silence:?}");
    assert_eq!(record.count_conflicts(), 0);
    assert_eq!(lab.holders(VIP), ["host2"]);
    assert_eq!(lab.overlap_us(VIP), 0);
    assert!(!record.claims.is_empty(), "no host replied to ARP requests");
    assert_eq!(code(&lab, "host1", "stop", vip), 0, "stop again");
    lab.crash("host2").unwrap();
    assert_eq!(lab.holders(VIP), [""; 0]);
    lab.boot("host2").unwrap();
    assert_eq!(code(&lab, "host2", "monitor", vip), 7);
}

fn monitor_detects_a_missing_link_label_or_address() {
    if !crate::has_programs(&["ip"]) {
        return;
    }
    let lab = lab(1);
    let vip = "ip=10.77.0.100 iflabel=web";
    assert_eq!(code(&lab, "host1", "start", vip), 0);
    assert_eq!(code(&lab, "host1", "monitor", vip), 0);
    lab.cut("host1").unwrap();
    let cut = agent(&lab, "host1", "monitor", vip);
    assert_eq!(cut.code, 1, "{cut:?}");
    assert!(
        cut.err
            .contains("ocf-exit-reason:interface eth0 has no link"),
        "{}",
        cut.err
    );
    assert_eq!(
        code(
            &lab,
            "host1",
            "monitor",
            &format!("{vip} check_link_status=false")
        ),
        0
    );
    lab.heal("host1").unwrap();
    // The kernel takes up to a second to detect a carrier.
    let until = Instant::now() + Duration::from_secs(5);
    while code(&lab, "host1", "monitor", vip) != 0 {
        assert!(
            Instant::now() < until,
            "the monitor did not detect the restored link"
        );
        std::thread::sleep(Duration::from_millis(20));
    }

    shell(
        &lab,
        "host1",
        "ip addr del 10.77.0.100/24 dev eth0; ip addr add 10.77.0.100/24 dev eth0",
    );
    let unlabelled = agent(&lab, "host1", "monitor", vip);
    assert_eq!(unlabelled.code, 1, "{unlabelled:?}");
    assert!(
        unlabelled.err.contains("has label 'eth0', not 'eth0:web'"),
        "{}",
        unlabelled.err
    );
    assert_eq!(
        code(&lab, "host1", "start", vip),
        0,
        "start puts the label back"
    );
    assert_eq!(code(&lab, "host1", "monitor", vip), 0);
    shell(&lab, "host1", "ip addr del 10.77.0.100/24 dev eth0");
    assert_eq!(code(&lab, "host1", "monitor", vip), 7);
}

fn duplicate_address_is_refused() {
    let lab = lab(2);
    assert_eq!(code(&lab, "host1", "start", "ip=10.77.0.100"), 0);
    let second = agent(&lab, "host2", "start", "ip=10.77.0.100 run_arping=true");
    assert_eq!(second.code, 1);
    assert!(
        second
            .err
            .contains("in use on the network of interface eth0 by 02:77:00:00:00:01"),
        "{}",
        second.err
    );
    assert_eq!(lab.holders(VIP), ["host1"]);
}

fn ipv6() {
    let lab = lab(2);
    let vip = "ip=2001:db8::100 cidr_netmask=64 nic=eth0";
    assert_eq!(code(&lab, "host1", "start", vip), 0);
    assert_eq!(code(&lab, "host1", "monitor", vip), 0);
    let second = agent(&lab, "host2", "start", vip);
    assert_eq!(second.code, 1, "{second:?}");
    assert!(
        second.err.contains("another machine on the network has it"),
        "{}",
        second.err
    );
    assert_eq!(
        code(&lab, "host2", "monitor", vip),
        7,
        "the duplicate address must be removed"
    );
    assert_eq!(code(&lab, "host1", "stop", vip), 0);
    assert_eq!(
        code(&lab, "host2", "start", &format!("{vip} nodad=true")),
        0
    );
    assert_eq!(code(&lab, "host2", "stop", vip), 0);
}

/// The daemon and the guard are both killed, so no process can remove the address. The address
/// still disappears when its lease expires.
fn address_expires_without_daemon_and_guard() {
    kill_daemon_and_guard(true);
}

/// By default the address causes no events behind its gate, and the helper removes it.
fn permanent_address_ends_without_daemon_and_guard() {
    if crate::has_programs(&["ip", "nft"]) {
        kill_daemon_and_guard(false);
    }
}

fn kill_daemon_and_guard(has_lifetime: bool) {
    let lab = lab(3);
    let cluster = Cluster::bootstrap(&lab, None).unwrap();
    cluster.await_all_online(20_000).unwrap();
    let lease = if has_lifetime { "lease=true" } else { "" };
    let config = format!(
        "property stonith-enabled=false\n\
        primitive vip ocf:systole:IPaddr2 params ip=10.77.0.100 {lease} op monitor interval=5s\n\
        location vip-home vip 10: host1\n"
    );
    cluster.load(&config).unwrap();
    let is_on = |host: &str| lab.holders(VIP) == [host];
    cluster
        .wait("the address", 20_000, || is_on("host1"))
        .unwrap();
    std::thread::sleep(3 * SECOND);
    let events = shell(&lab, "host1", "timeout 2 ip -4 monitor address; true");
    assert_eq!(!events.is_empty(), has_lifetime, "{events}");
    assert!(is_on("host1"), "the address lease must be renewed");
    let held = lab.address_holds("host1", VIP);
    assert_eq!(
        held.len(),
        1,
        "the address must be held without a gap: {held:?}"
    );

    let daemon = cluster.daemon("host1").and_then(|job| lab.pid(&job));
    let kill = format!(
        "kill -9 $(pgrep -f '[g]uard --dir') {}",
        daemon.expect("it runs")
    );
    let begin = Instant::now();
    shell(&lab, "host1", &kill);
    let is_gone = || !lab.holders(VIP).contains(&"host1".to_owned());
    cluster
        .wait("the address to expire", 5_000, is_gone)
        .unwrap();
    println!("gone after {:.1} s", begin.elapsed().as_secs_f64());
    let is_elsewhere = || matches!(lab.holders(VIP).as_slice(), [one] if one != "host1");
    cluster
        .wait("the address to move", 30_000, is_elsewhere)
        .unwrap();
    println!("on two hosts for {} ms", lab.overlap_us(VIP) / 1000);
}

/// A start without carrier bans the node, but no cleanup is needed when the carrier returns.
fn starts_when_the_carrier_returns() {
    let lab = lab(1);
    let cluster = Cluster::bootstrap(&lab, None).unwrap();
    cluster.await_all_online(30_000).unwrap();
    lab.cut("host1").unwrap();
    let configuration = format!(
        "property stonith-enabled=false\n\
         primitive vip ocf:systole:IPaddr2 params ip={VIP} nic=eth0 cidr_netmask=24\n"
    );
    cluster.load(&configuration).unwrap();
    let is_banned = || {
        let status = cluster.crm("host1", &["status", "inactive"]).unwrap();
        status.contains("has no link") && status.contains("Stopped")
    };
    cluster.wait("a failed start", 30_000, is_banned).unwrap();
    lab.heal("host1").unwrap();
    let is_up = || lab.holders(VIP) == ["host1"];
    cluster.wait("the address", 30_000, is_up).unwrap();
}
