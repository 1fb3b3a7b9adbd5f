//! Two-node mode: which node fences the other, and when one may run alone.

use std::net::Ipv4Addr;

use super::Scenario;
use super::cluster::Device::{self, *};
use super::cluster::Nodes::Two;
use super::cluster::{Cluster, H1, H2, Host, WAIT_S, need, peer, set_device, sleep};
use super::faults::DAEMON;
use super::faults::Fault::{self, *};
use super::faults::Load::*;

pub(super) fn scenarios() -> Vec<Scenario> {
    table! {
        two_node:
            (Power, Cut) (Power, Crash) (Power, Freeze) (Login, Cut) (Slow, Cut) (Broken, Cut)
            (Broken, BriefCut) (Power, BriefCut);
        leaving: (H1, H1, "stop", 2) (H1, H2, "cut", 1) (H2, H2, "stop", 2);
        fencing_off: (Crash, H1) (Crash, H2) (Cut, H1) (Cut, H2) (CutRestart, H2);
        idle_leader: ("standby") ("maintenance") ("ban");
        disconnected_leader: ("cable", H1) ("cable", H2) ("interface", H2) ("address", H2);
        temporary_device: ();
        wrong_confirmation: (H1) (H2);
        superseded: ();
        joint_shutdown:
            (H1, H1, "units") (H1, H2, "units") (H2, H1, "units") (H2, H2, "units") (H2, H2, "all");
        blocked_joint_shutdown: (H1) (H2);
        alone: ("USR2") ("KILL");
        successor:
            (Login, Crash, H1, 0) (Login, Crash, H2, 0) (Broken, Crash, H1, 13)
            (Slow, Cut, H1, 3) (Slow, Cut, H2, 3) (Broken, Cut, H1, 13);
        successor_in_maintenance: (H1) (H2);
        patient_successor: ("KILL", &[H1]) ("KILL", &[H2]) ("KILL", &[H1, H2]) ("USR2", &[H1]);
        late_successor: (H1) (H2);
    }
}

/// The service's node fails. Without a working device, or for a brief fault, nothing may change.
fn two_node(device: Device, fault: Fault) {
    let mut c = Cluster::with_load(device, Two, Outside, H2);
    if device == Broken || fault == BriefCut {
        c.begin(&[]).keep_service();
    } else {
        c.begin(&[H1, H2]);
    }
    c.inject(fault, H2);
    c.judge(20);
}

/// A node shuts down around a partition. It must not fence its only successor.
fn leaving(leaver: Host, at: Host, first: &str, seconds: u32) {
    let mut c = Cluster::new(Login, Two);
    c.add_service(at, "stop_s=15 op stop timeout=30s");
    c.begin(&[leaver]).keep_service_if(at != leaver);
    for is_stop in [first == "stop", first != "stop"] {
        if is_stop {
            c.run(leaver, "systemctl stop --no-block systole");
        } else {
            c.separate(H1, H2);
        }
        sleep(seconds);
    }
    c.await_fencing();
    c.judge(8);
}

/// Fencing is disabled. The service stays where it is, until an operator confirms a node as off.
fn fencing_off(fault: Fault, at: Host) {
    let mut c = Cluster::serving(Power, Two);
    c.crm("configure property stonith-enabled=false");
    let crashed = (fault == Crash).then_some(at);
    c.begin(crashed.as_slice());
    c.keep_service_if(crashed != Some(H2));
    c.inject(fault, at);
    sleep(20);
    if fault == Crash {
        assert!(!c.hosts_of("svc").contains(&H1.into()));
        c.run(peer(at), &format!("crm -F cluster confirm-off {at}"));
    }
    c.judge(5);
    assert_eq!(c.hosts.fenced(), [""; 0]);
}

/// The leader could not run the service, so it must lose the fence race.
fn idle_leader(why: &str) {
    let mut c = Cluster::serving(Login, Two);
    match why {
        "ban" => c.crm("-w resource ban svc host1"),
        _ => c.crm(&format!("-w node {why} host1")),
    }
    c.begin(&[H1]).keep_service();
    c.separate(H1, H2);
    c.await_fencing();
    c.judge(5);
}

/// The leader reaches the fence device but no client, so it must lose the fence race.
fn disconnected_leader(fault: &str, at: Host) {
    let address = Ipv4Addr::new(10, 77, 0, 100);
    let mut c = Cluster::with_load(Login, Two, SlowStop, at);
    c.load(&format!(
        "primitive vip ocf:heartbeat:IPaddr2 params ip={address}
         colocation together inf: vip svc"
    ));
    let holders = |c: &Cluster| c.hosts.lab.holders(address);
    need("the address", WAIT_S, || holders(&c) == [at]);
    c.begin(&[H1]).keep_service_if(at == H2);
    match fault {
        "cable" => c.inject(Cut, H1),
        "interface" => drop(c.run(H1, "ip link set eth0 down")),
        _ => drop(c.run(H1, "ip address flush eth0")),
    }
    c.await_fencing();
    c.judge(5);
    need("the address", WAIT_S, || holders(&c) == [H2]);
}

/// The survivor cannot correct its device in the CIB, but can register another.
fn temporary_device() {
    let mut c = Cluster::serving(Broken, Two);
    c.begin(&[H2]);
    c.separate(H1, H2);
    let has_failed = "crm cluster status | grep 'could not be fenced'";
    need("the failure", WAIT_S, || c.succeeds(H1, has_failed));
    let register = "stonith_admin --register spare -a fence_hook \
                    -o hook=/mnt/switch -o hook_arg=2 -o pcmk_host_list=host2";
    c.run(H1, register);
    c.await_takeover();
    c.judge(3);
}

/// Stops both nodes, `last` after it has run alone. Its peer then starts, and confirms it as off.
fn confirm_wrongly(last: Host) -> Cluster {
    let c = Cluster::with_load(Power, Two, QuickStop, H2);
    c.in_turn("stop", &[peer(last), last]);
    let code = format!("systemctl start systole; sleep 2; crm -F cluster confirm-off {last}");
    c.run(peer(last), &code);
    c
}

/// The node that ran alone is confirmed as off, and returns. It must disturb nothing.
fn wrong_confirmation(last: Host) {
    let mut c = confirm_wrongly(last);
    need("the service", WAIT_S, || c.is_running("svc"));
    c.watch(&[]).kept = vec!["svc".into()];
    c.run(last, "systemctl start systole");
    c.judge(30);
    c.run(last, "crm cluster status | grep 'stopped permanently'");
    c.run(peer(last), "crm_attribute -n note -v 1");
}

/// After a wrong confirmation, the peer returns without a network. It must stop the service once
/// they meet.
fn superseded() {
    let c = confirm_wrongly(H2);
    c.set_forwarding(&[H2], false);
    c.run(H2, "systemctl start systole");
    need("both instances", 40, || c.hosts_of("svc").len() == 2);
    c.set_forwarding(&[H2], true);
    need("the stop", 20, || c.hosts_of("svc") == [H1]);
    sleep(10);
    assert_eq!(c.hosts_of("svc"), [H1]);
    c.check_fencing();
}

/// Both nodes shut down together, so neither has run alone, and each waits for the other.
fn joint_shutdown(at: Host, first: Host, how: &str) {
    let mut c = Cluster::with_load(Power, Two, SlowStop, at);
    c.begin(&[]).kept.clear();
    if how == "all" {
        c.crm("cluster stop --all");
    }
    c.stop_all();
    c.await_exits(14, &[H1, H2]);
    assert!(c.have_all_stopped_cleanly(), "a service was killed");
    c.in_turn("start", &[first]);
    c.run(first, "crm cluster status | grep 'waiting for peer'");
    c.run(peer(first), "systemctl start systole");
    if how == "all" {
        let start = "crm cluster start --all";
        need("the start", WAIT_S, || c.succeeds(H1, start));
    }
    c.judge(12);
}

/// Both nodes shut down, and a stop fails on one. The other must not wait for it.
fn blocked_joint_shutdown(at: Host) {
    let mut c = Cluster::with_load(Power, Two, FailedStop, at);
    c.begin(&[at]);
    c.stop_all();
    c.await_exits(40, &[peer(at)]);
    c.check_fencing();
}

/// The peer cannot be fenced, and then the survivor's daemon restarts.
fn alone(signal: &str) {
    let mut c = Cluster::with_load(Broken, Two, SlowStop, H1);
    c.begin(&[H2]).keep_service();
    c.inject(Crash, H2);
    sleep(13);
    c.signal(H1, signal, DAEMON);
    c.judge(15);
}

/// A node loses its peer, and its daemon crashes before that is fenced. A broken device is then
/// repaired.
fn successor(device: Device, fault: Fault, at: Host, seconds: u32) {
    let mut c = Cluster::with_load(device, Two, SlowStop, peer(at));
    let mut victims = vec![peer(at)];
    victims.extend((fault == Cut).then_some(at));
    c.begin(&victims);
    c.inject(fault, peer(at));
    sleep(seconds);
    c.inject(Restart, at);
    sleep(8);
    set_device("", "login");
    c.await_fencing();
    c.judge(25);
    let fenced = c.hosts.fenced();
    assert!(fenced.iter().all(|it| *it == fenced[0]), "{fenced:?}");
}

/// The last write before a partition and a crash of the daemon forbids fencing.
fn successor_in_maintenance(at: Host) {
    let mut c = Cluster::serving(Power, Two);
    c.begin(&[]).keep_service();
    c.crm("-F configure property maintenance-mode=true");
    sleep(1);
    c.inject(CutRestart, at);
    c.judge(45);
}

/// Daemons restart during a short interruption, which is no reason to fence.
fn patient_successor(signal: &str, hosts: &[Host]) {
    let mut c = Cluster::serving(Power, Two);
    c.begin(&[]).keep_service();
    hosts.iter().for_each(|it| c.signal(it, signal, DAEMON));
    c.interrupt(2, &[H2]);
    c.judge(30);
}

/// A daemon returns while a slow device is fencing it. It must not fence its peer in return.
fn late_successor(at: Host) {
    let mut c = Cluster::with_load(Slowest, Two, SlowStop, peer(at));
    c.begin(&[at]).keep_service();
    c.inject(Kill, at);
    c.await_request(at);
    c.run(at, "systemctl start systole");
    c.judge(45);
}
