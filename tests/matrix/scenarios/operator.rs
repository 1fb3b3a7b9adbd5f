//! An operator's commands and settings meet a fault.

use super::Scenario;
use super::cluster::Device::{self, *};
use super::cluster::Nodes::{self, *};
use super::cluster::{ALL, Cluster, H1, H2, H3, WAIT_S, need, sleep};
use super::faults::Fault::{self, *};
use super::faults::Load::SlowStop;

pub(super) fn scenarios() -> Vec<Scenario> {
    table! {
        hands_off:
            (Unfenced, "cluster", Cut, Three) (Unfenced, "node", Cut, Three)
            (Unfenced, "resource", Cut, Three) (Unfenced, "unmanaged", Cut, Three)
            (Unfenced, "freeze", Cut, Three) (Unfenced, "cluster", Kill, Three)
            (Unfenced, "unmanaged", Kill, Three) (Unfenced, "node", Stop, Three)
            (Unfenced, "cluster", Stop, Three) (Unfenced, "cluster", Cold, Three)
            (Unfenced, "cluster", CutRestart, Three) (Power, "node", Stop, Three)
            (Power, "unmanaged", Quorum, Three) (Power, "cluster", Cold, Three)
            (Power, "cluster", Stop, Two) (Power, "cluster", Cut, Two);
        operator:
            (Unfenced, "manage") (Unfenced, "unfreeze") (Unfenced, "refresh") (Unfenced, "standby")
            (Broken, "remove") (Slow, "remove") (Unfenced, "remove") (Broken, "no-fencing")
            (Unfenced, "demote") (Unfenced, "rename");
        degraded: (Unfenced, "reload") (Unfenced, "demote") (Power, "demote");
        voter_change: (Unfenced) (Power);
        enabled_unit: ("managed") ("cluster") ("resource") ("unmanaged");
    }
}

/// Returns a command that tells the cluster to leave a service on host2 alone.
fn release(how: &str, service: &str) -> String {
    match how {
        "cluster" => "-F configure property maintenance-mode=true".into(),
        "node" => "node maintenance host2".into(),
        "resource" => format!("resource maintenance {service} on"),
        "unmanaged" => format!("resource unmanage {service}"),
        "freeze" => "configure property no-quorum-policy=freeze".into(),
        _ => unreachable!("{how}"),
    }
}

/// What the cluster does not manage must not be stopped.
fn hands_off(device: Device, how: &str, fault: Fault, nodes: Nodes) {
    let mut c = Cluster::serving(device, nodes);
    c.crm(&release(how, "svc"));
    c.begin(ALL).keep_service();
    c.inject(fault, H2);
    c.judge(16);
}

/// An operator acts while a node is cut off and still runs the service. The command may be refused.
fn operator(device: Device, command: &str) {
    let (before, line) = match command {
        "manage" => (Some("cluster"), "configure property maintenance-mode=false"),
        "unfreeze" => (Some("freeze"), "configure property no-quorum-policy=stop"),
        "refresh" => (Some("freeze"), "resource refresh svc"),
        "standby" => (None, "node standby host2"),
        "remove" => (None, "cluster remove host2"),
        "no-fencing" => (None, "configure property stonith-enabled=false"),
        "demote" => (None, "cluster role host2 learner"),
        "rename" => (None, "configure rename svc new"),
        _ => unreachable!("{command}"),
    };
    let (settings, delay_s) = match command {
        "rename" => ("outside=1 stop_s=15", 8),
        _ => ("stop_s=3", 2),
    };
    let mut c = Cluster::new(device, if command == "demote" { Four } else { Three });
    c.add_service(H2, settings);
    if let Some(how) = before {
        c.crm(&release(how, "svc"));
    }
    c.begin(&[H2]).needed.clear();
    c.inject(Cut, H2);
    sleep(delay_s);
    c.attempt(H1, &format!("timeout 30 systole crm {line}"));
    c.judge(20);
}

/// One of three voters is down. Work on another must be refused or harmless.
fn degraded(device: Device, work: &str) {
    let mut c = Cluster::with_load(device, Three, SlowStop, H1);
    c.begin(&[H3]).keep_service();
    c.inject(Crash, H3);
    sleep(4);
    match work {
        "reload" => c.attempt(H2, "systemctl reload systole"),
        _ => c.attempt(H2, "crm cluster role host2 learner"),
    }
    c.judge(15);
}

/// The leader is lost while four voters become three.
fn voter_change(device: Device) {
    let mut c = Cluster::serving(device, Four);
    c.begin(&[H1]).keep_service();
    c.crm("cluster role host4 learner");
    c.inject(Crash, H1);
    let write = "crm_attribute -n note -v 1";
    need("a leader", 25, || c.succeeds(H3, write));
    c.judge(12);
}

/// A standby's reboot starts no second instance. What the cluster does not manage can be started by
/// hand.
fn enabled_unit(how: &str) {
    let c = Cluster::new(Unfenced, Three);
    let unit = r"[Service]\nExecStart=/bin/sleep 9999\n[Install]\nWantedBy=multi-user.target\n";
    let install = format!("printf '{unit}' > /etc/systemd/system/db.service; systemctl enable db");
    for host in ALL {
        c.run(host, &install);
    }
    let active = || {
        let mut hosts = ALL.to_vec();
        hosts.retain(|it| c.succeeds(it, "systemctl is-active db"));
        hosts
    };
    let text = "primitive db systemd:db op monitor interval=5s\nlocation home db 100: host2";
    c.load(text);
    need("the start", WAIT_S, || active() == [H2]);
    if how != "managed" {
        c.crm(&release(how, "db"));
    }
    sleep(3);
    c.inject(Crash, H3);
    c.power_on(H3);
    let online = "crm_mon -1 | grep -F 'Online: [ host1 host2 host3 ]'";
    need("all nodes", WAIT_S, || c.succeeds(H1, online));
    assert_eq!(active(), [H2]);
    c.attempt(H3, "systemctl is-system-running --wait; systemctl start db");
    match how {
        "managed" => assert_eq!(active(), [H2]),
        _ => assert_eq!(active(), [H2, H3]),
    }
}
