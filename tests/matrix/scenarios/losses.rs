//! Nodes and networks fail, or only seem to.

use systole_lab::disk_freezer::StallTiming;

use super::Scenario;
use super::cluster::Device::{self, *};
use super::cluster::Nodes::{self, *};
use super::cluster::{ALL, Cluster, H1, H2, H3, H4, Host, peer, primitive, promotable, sleep};
use super::faults::Fault::{self, *};
use super::faults::Load::{self, *};
use super::faults::break_action;

pub(super) fn scenarios() -> Vec<Scenario> {
    table! {
        loss:
            (Unfenced, Crash, QuickStop, H2) (Unfenced, Cut, SlowStop, H2)
            (Unfenced, Cut, HungStop, H2) (Unfenced, Cut, FailedStop, H2)
            (Unfenced, Cut, Group, H2) (Unfenced, Cut, Primary, H2)
            (Unfenced, Cut, Outside, H2) (Unfenced, Cut, OutsideGroup, H2)
            (Unfenced, Cut, SlowStop, H1)
            (Unfenced, Deaf, SlowStop, H2) (Unfenced, Mute, SlowStop, H2)
            (Unfenced, Freeze, SlowStop, H2) (Unfenced, Freeze, HungStop, H2)
            (Unfenced, Freeze, Group, H2) (Unfenced, Freeze, Primary, H2)
            (Unfenced, Kill, SlowStop, H2) (Unfenced, CutRestart, SlowStop, H2)
            (Unfenced, CutRestartBoth, QuickStop, H2)
            (Power, Cut, OutsideFailedStop, H2) (Power, Freeze, Primary, H2)
            (Power, KillBoth, SlowStop, H2) (Power, Deaf, Outside, H1)
            (Slow, Cut, OutsidePrimary, H2) (Slow, Mute, Outside, H2)
            (Watchdog, Cut, OutsideFailedStop, H2) (Watchdog, KillBoth, SlowStop, H2)
            (Watchdog, Freeze, HungStop, H2);
        during:
            (Unfenced, "start", H3) (Unfenced, "stop", H2) (Unfenced, "promote", H3)
            (Unfenced, "demote", H2) (Unfenced, "migrate", H2) (Unfenced, "migrate", H3)
            (Power, "migrate", H3) (Slow, "start", H3) (Slow, "promote", H3)
            (Watchdog, "migrate", H3);
        heal: (Unfenced, 5.0) (Unfenced, 6.5) (Slow, 5.0) (Slow, 6.5) (Watchdog, 6.0);
        harmless:
            (Unfenced, BriefCut, H2) (Power, BriefCut, H2) (Watchdog, BriefCut, H2)
            (Unfenced, Blackout, H2) (Power, Blackout, H2) (Unfenced, Lossy, H2) (Power, Lossy, H2)
            (Unfenced, Restart, H2) (Power, Restart, H2) (Unfenced, RestartGuard, H2)
            (Unfenced, RestartBoth, H2) (Unfenced, FromFollower, H2)
            (Unfenced, Crash, H1) (Unfenced, Freeze, H1) (Power, Crash, H1) (Power, Freeze, H1);
        blackout: (Unfenced, 30) (Power, 8) (Power, 15) (Power, 30);
        new_replica:
            (Unfenced, "output", "primary-stays") (Power, "input", "primary-stays")
            (Unfenced, "input", "primary-fails") (Power, "output", "primary-fails");
        frozen_disk:
            (Unfenced, Three, &["members"]) (Power, Three, &["members"]) (Power, Three, &["secret"])
            (Power, Three, &["own-address", "authority"]) (Power, TwoAndRemote, &["authority"]);
        witness:
            (Unfenced, Cut, H2) (Unfenced, FromLeader, H2) (Unfenced, Crash, H3)
            (Power, Cut, H2) (Power, Crash, H3);
        remote:
            (Unfenced, SlowStop, &[H4]) (Unfenced, Primary, &[H4]) (Unfenced, SlowStop, &[H2])
            (Unfenced, SlowStop, &[H2, H4]) (Power, SlowStop, &[H4]) (Power, SlowStop, &[H2]);
        blocked: ();
        unproven_demotion: ();
        expired_option: ();
        demote_policy: ();
        queries: (Two, H1) (Two, H2) (Three, H2);
    }
}

/// What a lost node ran must never run beside its successor.
fn loss(device: Device, fault: Fault, load: Load, at: Host) {
    let mut c = Cluster::with_load(device, Three, load, at);
    c.begin(&[at]);
    c.inject(fault, at);
    c.await_takeover();
    c.judge(4);
}

/// A node is cut off in the middle of an action.
fn during(device: Device, action: &str, victim: Host) {
    let mut c = Cluster::new(device, Three);
    let times = match action {
        "stop" => "stop_s=4".to_owned(),
        _ => format!("stop_s=2 {action}_s=4"),
    };
    match action {
        "promote" | "demote" => c.add_primary(H2, &times),
        "migrate" => c.add_service(H2, &format!("outside=1 {times} meta allow-migrate=true")),
        _ => c.add_service(H2, &times),
    }
    c.begin(&[victim]);
    c.load(match c.needed[0] {
        "db" => "location at dbs rule role=Promoted inf: #uname eq host3",
        _ => "location at svc rule inf: #uname eq host3",
    });
    match action {
        "migrate" => c.await_action(H2, "migrate_to"),
        _ => c.await_action(victim, action),
    }
    c.inject(Cut, victim);
    c.judge(if action == "migrate" { 35 } else { 15 });
}

/// The network returns while the loss is being handled.
fn heal(device: Device, seconds: f64) {
    let mut c = Cluster::serving(device, Three);
    c.begin(&[H2]);
    c.interrupt(seconds, &[H2]);
    c.judge(20);
}

/// The fault is too small for a failover, or on another node.
fn harmless(device: Device, fault: Fault, at: Host) {
    let mut c = Cluster::serving(device, Three);
    c.begin((at != H2).then_some(at).as_slice()).keep_service();
    c.inject(fault, at);
    c.judge(if fault == Lossy { 30 } else { 14 });
}

/// No node is fenced for an outage of the whole network. With a device, nothing stops for 10 s.
fn blackout(device: Device, seconds: u32) {
    let mut c = Cluster::serving(device, Three);
    c.begin(&[]).keep_service();
    if seconds > 10 {
        c.kept.clear();
    }
    c.interrupt(seconds, ALL);
    c.judge(10);
}

/// A clone's notifications do not pass host3's firewall. That costs host3 its services only if a
/// promotion waits.
fn new_replica(device: Device, hook: &str, sequel: &str) {
    let fails = sequel == "primary-fails";
    let mut c = Cluster::new(device, Three);
    let locations = "location at dbs rule role=Promoted 5000: #uname eq host2
                     location late dbs -inf: host1";
    c.add(&(promotable("", "notify=true") + locations), &["db"], H2);
    let victim = fails.then_some(H3);
    c.begin(victim.as_slice()).keep_service_if(!fails);
    c.drop_packets(H3, &[hook], "tcp dport 5405");
    c.crm("-F configure delete late");
    c.judge(35);
    if fails {
        assert!(c.is_running("on-host3"), "host3 was lost too early");
        c.end_service(H2, "db");
        c.await_takeover();
    } else {
        c.run(H3, "nft delete table ip faults");
    }
    c.await_action(H1, "start");
    c.judge(3);
}

/// Changes that host3 stores in files must not keep it from recovering its service while its disk
/// hangs.
fn frozen_disk(device: Device, nodes: Nodes, changes: &[&str]) {
    let mut c = Cluster::with_load(device, nodes, QuickStop, H3);
    c.run(H3, "ip address add 10.77.0.23/24 dev eth0");
    let spare = primitive("spare", "meta target-role=Stopped");
    c.load(&spare);
    c.begin(&[]);
    let stall = StallTiming::once(3_600_000);
    c.hosts.lab.stall_disks(&[H3.into()], stall).unwrap();
    for &change in changes {
        let code = match change {
            "members" => {
                "ip address add 10.77.0.21/24 dev eth0
                 crm cluster set-address host1 10.77.0.1 10.77.0.21"
            }
            "own-address" => "crm cluster set-address host3 10.77.0.3 10.77.0.23",
            "authority" => "crm cluster rotate-certificate --authority",
            // Each peer then asks host3 for newer secrets every 10 s.
            "secret" => {
                "crm resource secret spare set passwd x
                 crm resource param spare show passwd && sleep 45"
            }
            _ => unreachable!("{change}"),
        };
        c.run(H1, code);
    }
    sleep(12);
    c.end_service(H3, "svc");
    c.await_takeover();
    c.judge(10);
    c.hosts.lab.resume_disk(H3);
    c.judge(5);
}

/// Two nodes and a witness lose a member or a path.
fn witness(device: Device, fault: Fault, at: Host) {
    let mut c = Cluster::serving(device, Witness);
    let mut victims = vec![at];
    victims.extend((fault == FromLeader).then_some(H1));
    c.begin(&victims).keep_service_if(at == H3);
    c.inject(fault, at);
    c.judge(15);
}

/// The service is on a remote node, which is lost, or loses the node that has its connection.
fn remote(device: Device, load: Load, lost: &[Host]) {
    let mut c = Cluster::with_load(device, ThreeAndRemote, load, H4);
    c.begin(lost).keep_service_if(!lost.contains(&H4));
    lost.iter().for_each(|it| c.inject(Cut, it));
    c.judge(45);
}

/// A monitor with on-fail=block fails because its node is cut off.
fn blocked() {
    let mut c = Cluster::new(Unfenced, Three);
    let operations = "op monitor interval=3s on-fail=block op stop timeout=9s";
    c.add_service(H2, &format!("outside=1 stop_s=6 {operations}"));
    c.begin(&[H2]);
    c.inject(Cut, H2);
    break_action(H2, "monitor", "error");
    c.judge(30);
}

/// A primary can be neither demoted nor killed, and its host cannot reset itself.
fn unproven_demotion() {
    let mut c = Cluster::new(Unfenced, Three);
    c.add_primary(H2, "outside=1 op demote timeout=3s op stop timeout=3s");
    c.begin(&[H2]);
    c.run(
        H2,
        "echo hung | tee /mnt/host2/db.demote >/mnt/host2/db.stop",
    );
    c.inject(Cut, H2);
    c.judge(25);
    c.inject(Crash, H2);
    c.crm("-F node clearstate host2");
    c.judge(4);
}

/// An option's rule has expired, so it must not prevent a failover.
fn expired_option() {
    let mut c = Cluster::serving(Unfenced, Three);
    let set = r#"<cluster_property_set id="window"><rule id="r" score="INFINITY">
        <date_expression id="d" operation="lt" end="2020-01-02"/></rule>
        <nvpair id="n" name="maintenance-mode" value="true"/></cluster_property_set>"#;
    c.run(H1, &format!("cibadmin -C -o crm_config -X '{set}'"));
    c.begin(&[H2]);
    c.inject(Crash, H2);
    c.judge(3);
}

/// With no-quorum-policy=demote, an isolated instance keeps running if it demotes within its
/// timeout.
fn demote_policy() {
    let mut c = Cluster::new(Unfenced, Three);
    c.crm("configure property no-quorum-policy=demote");
    c.add_primary(H2, "");
    c.begin(&[H2]);
    c.inject(Cut, H2);
    c.await_takeover();
    c.judge(3);
    assert!(!c.hosts_of("db").contains(&H2.into()));
    c.run(H2, "pgrep -f '[w]riter.py db'");
}

/// Agents read the CIB in their monitors, so a query must end soon after its node has lost contact.
fn queries(nodes: Nodes, at: Host) {
    let mut c = Cluster::serving(Broken, nodes);
    c.begin(ALL);
    c.inject(Cut, at);
    for limit_s in [13, 3, 3, 3] {
        c.run(at, &format!("timeout {limit_s} cibadmin -Q && sleep 2"));
    }
    c.run(
        at,
        &format!("crm_mon -1 | grep 'Node {}: UNCLEAN'", peer(at)),
    );
}
