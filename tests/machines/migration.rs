//! Migration of existing clusters: from Pacemaker to Systole and back, and from a manual
//! installation to the package.

use super::Test;
use super::cluster::{ADDRESS, Cluster, HOSTS, block, found, install, package};
use super::lab::Lab;
use super::released::unpack_last_release;
use super::short::database;

pub(crate) const TESTS: &[Test] = &[("the_package_replaces_a_manually_installed_release", by_hand)];

const PAGE: &str = include_str!("../../docs/pacemaker.md");
/// Succeeds once the database's recurring monitor has reported it as running.
const MONITORED: &str = "cibadmin -Q | grep 'id=.db_monitor_20000' | grep -q 'rc-code=.0'";

/// Prints the PID of the database, which must not be restarted.
const DATABASE: &str = "systemctl show -p MainPID --value postgresql@15-main";

/// Wipes the cluster on all machines and sets up the last release without a package, then installs
/// the package over it.
fn by_hand(cluster: &Cluster) {
    let dir = tempfile::tempdir().unwrap();
    let program = dir.path().join("systole");
    if !unpack_last_release(&program) {
        return;
    }
    for host in HOSTS {
        cluster.run(
            host,
            "systemctl stop systole; dpkg --purge systole; rm -f /etc/modules-load.d/watchdog.conf",
        );
        cluster.copy(host, &program, "/usr/sbin");
        cluster.run(
            host,
            "systole links /usr/sbin; systole unit > /etc/systemd/system/systole.service; systemctl daemon-reload",
        );
    }
    let slow = "sed -i 's/^profile = .*/profile = \"wan\"/' /var/lib/systole/node.toml";
    for (number, host) in (11..).zip(HOSTS) {
        let own = format!("--name {host} --address 192.0.2.{number}:5405");
        let line = match host == HOSTS[0] {
            true => format!("systole init {own}"),
            false => {
                let token = cluster.run(HOSTS[0], "systole token");
                format!("systole join {own} {}", token.lines().last().unwrap())
            }
        };
        cluster.run(
            host,
            &format!("{line} && {slow} && systemctl enable --now systole"),
        );
    }
    cluster.run(
        HOSTS[0],
        &format!("crm configure property stonith-enabled=false; crm configure primitive vip ocf:systole:IPaddr2 params ip={ADDRESS} cidr_netmask=24 op monitor interval=5s"),
    );
    database(cluster);
    cluster.settle();
    let host = cluster.host_of("db", HOSTS[0]);
    let before = cluster.run(&host, DATABASE);
    for host in HOSTS {
        cluster.install(host);
        cluster.settle();
    }
    assert_eq!(cluster.host_of("db", HOSTS[0]), host);
    assert_eq!(
        cluster.run(&host, DATABASE),
        before,
        "the database was restarted"
    );
    for host in HOSTS {
        let units = cluster.run(
            host,
            "systemctl is-enabled systole; systemctl show -p FragmentPath --value systole",
        );
        assert_eq!(units, "enabled\n/lib/systemd/system/systole.service");
    }
}

/// Migrates a cluster of Debian's Pacemaker and back, with the exact commands from the migration
/// guide.
pub(crate) fn pacemaker_and_back() {
    let lab = Lab::start(
        "pacemaker",
        "pacemaker corosync crmsh resource-agents python3-setuptools",
    );
    let nodes: String = (1..)
        .zip(HOSTS)
        .map(|(id, host)| {
            format!("node {{\nname: {host}\nnodeid: {id}\nring0_addr: 192.0.2.1{id}\n}}\n")
        })
        .collect();
    let corosync = format!(
        "totem {{\nversion: 2\ncluster_name: old\ntransport: udpu\ntoken: 20000\n}}\nnodelist {{\n{nodes}}}\nquorum {{\nprovider: corosync_votequorum\n}}\n"
    );
    for host in HOSTS {
        lab.run(
            host,
            &format!("echo '{corosync}' > /etc/corosync/corosync.conf; systemctl enable --now corosync pacemaker"),
        );
    }
    lab.until(
        HOSTS[0],
        "crm_mon -1 | grep -q 'Online: \\[ host1 host2 host3 \\]'",
    );
    let group = format!(
        "property stonith-enabled=false\nprimitive vip ocf:heartbeat:IPaddr2 params ip={ADDRESS} cidr_netmask=24 op start timeout=100s op stop timeout=100s op monitor interval=20s timeout=100s\nprimitive db systemd:postgresql@15-main op start timeout=300s op stop timeout=300s op monitor interval=20s timeout=100s\ngroup pg vip db\n"
    );
    lab.run(
        HOSTS[0],
        &format!("echo '{group}' > /root/old.crm; crm configure load update /root/old.crm"),
    );
    let runs = "crm_resource --locate -r db | grep -o 'running on: host[0-9]' | grep -o 'host.'";
    let host = lab.until(HOSTS[0], runs);
    let is_up = format!(
        "systemctl is-active postgresql@15-main && ip -4 address | grep -q 'inet {ADDRESS}/'"
    );
    lab.until(&host, &is_up);
    let before = lab.run(&host, DATABASE);
    let untouched = |by: &str| {
        lab.run(&host, &is_up);
        assert_eq!(
            lab.run(&host, DATABASE),
            before,
            "{by} restarted the database"
        );
    };

    let on = |host: &str, after: &str| {
        for line in block(PAGE, after) {
            lab.run(host, &line);
        }
    };
    on(HOSTS[0], "On one machine, take");
    let package = package();
    for host in HOSTS {
        lab.copy(host, &package, "/root");
        install(&lab, host, &block(PAGE, "On all machines"));
    }
    untouched("removing Pacemaker");
    found(&lab);
    on(HOSTS[0], "the configuration, where");
    let settled = "systole crm cluster wait && systole crm resource status db | grep -q running";
    lab.until(HOSTS[0], settled);
    untouched("Systole");
    on(HOSTS[0], "may take care of it");
    lab.until(HOSTS[0], settled);
    lab.until(
        HOSTS[0],
        &format!("systole crm_resource --wait && systole {MONITORED}"),
    );
    untouched("handing control to Systole");

    on(HOSTS[0], "## Back");
    for host in HOSTS {
        on(host, "and again nothing stops");
    }
    untouched("removing Systole");
    lab.until(
        HOSTS[0],
        "crm_mon -1 | grep -q 'Online: \\[ host1 host2 host3 \\]'",
    );
    on(HOSTS[0], "takes over:");
    lab.until(HOSTS[0], runs);
    lab.until(HOSTS[0], &format!("crm_resource --wait && {MONITORED}"));
    untouched("Pacemaker");
    let failed = lab.run(HOSTS[0], "crm_mon -1 --inactive");
    assert!(!failed.contains("Failed"), "{failed}");
}
