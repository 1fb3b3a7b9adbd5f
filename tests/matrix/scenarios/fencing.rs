//! When a node is fenced, and how often.

use super::Scenario;
use super::cluster::Device::{self, *};
use super::cluster::Nodes::{self, *};
use super::cluster::{ALL, Cluster, H1, H2, H3, Host, WAIT_S, need, set_device, switch};
use super::faults::Fault::*;
use super::faults::Load::FailedStop;
use crate::setup::within;

pub(super) fn scenarios() -> Vec<Scenario> {
    table! {
        failed_stop: (Unfenced) (Power) (Watchdog);
        two_operators: (H3) (H1);
        late_boot: ();
        unused_outlet: ();
        overtaken: ("reboot", Three) ("reboot", Two) ("start", Three) ("confirm", Three);
    }
}

/// A stop fails during a move. The service moves only if its node is fenced.
fn failed_stop(device: Device) {
    let mut c = Cluster::with_load(device, Three, FailedStop, H2);
    c.begin(&[H2]);
    c.crm("resource move svc host3");
    if device != Unfenced {
        c.await_takeover();
    }
    c.judge(10);
}

/// Two requests to fence a node overlap, and the device runs once.
fn two_operators(second: Host) {
    let mut c = Cluster::serving(Slow, Three);
    c.begin(&[H2]);
    c.run(H1, "setsid -f stonith_admin --reboot host2");
    c.await_request(H2);
    c.run(second, "stonith_admin --reboot host2");
    c.judge(10);
    assert_eq!(c.hosts.fenced(), [H2]);
}

/// After a power failure, one node boots 30 s late, but within dc-deadtime.
fn late_boot() {
    let mut c = Cluster::serving(Power, Three);
    c.crm("configure property dc-deadtime=60s");
    c.begin(&[]).kept.clear();
    for fault in [Cut, Crash] {
        ALL.iter().for_each(|it| c.inject(fault, it));
    }
    c.power_on(H1);
    c.power_on(H2);
    within(30, || !c.hosts.fenced().is_empty());
    c.check_fencing();
    c.power_on(H3);
    c.judge(5);
}

/// The second level's outlet is always off, which says nothing about the node.
fn unused_outlet() {
    let mut c = Cluster::serving(Power, Three);
    set_device("2", "unused");
    let text = switch("outlet", "hook_arg=2") + "fencing_topology host2: power outlet";
    c.load(&text);
    c.begin(&[]).keep_service();
    c.inject(BriefCut, H2);
    c.judge(8);
}

/// The service's preferred node returns before the device acts. It must not be given the service.
fn overtaken(how: &str, nodes: Nodes) {
    let mut c = Cluster::serving(Slowest, nodes);
    c.load("location at svc inf: host2");
    c.begin(&[H2]);
    match how {
        "start" => c.run(H2, "systemctl stop systole"),
        _ => c.run(H2, "ip link set eth0 down"),
    };
    if how != "reboot" {
        c.run(H1, "setsid -f stonith_admin --fence host2");
    }
    c.await_request(H2);
    if how == "start" {
        c.run(H2, "systemctl start systole");
    } else {
        c.inject(Crash, H2);
        if how == "confirm" {
            let confirm = "crm -F node clearstate host2";
            need("the confirmation", WAIT_S, || c.succeeds(H1, confirm));
        }
        c.power_on(H2);
    }
    c.await_fencing();
    let has_moved = || c.hosts_of("svc").iter().any(|it| it != H2);
    need("a takeover without a second fencing", 10, has_moved);
    c.judge(3);
    let tenures = c.tenures("svc");
    assert_eq!(tenures.len(), 2, "{tenures:?}");
}
