//! Continuing on the last node, and the return of the others.

use rustix::process::Signal;
use systole_lab::cluster::Cluster;
use systole_lab::lab::Lab;

use crate::cluster::lab_of;
use crate::takeover::{Logged, NO_FENCING, POWER};

pub(crate) const SCENARIOS: &[crate::Scenario] = &[
    (
        "last_node::others_rejoin_even_with_newer_changes",
        others_rejoin,
    ),
    ("last_node::override_ends_with_a_reboot", ends_with_a_reboot),
    (
        "last_node::lease_proves_nothing_after_a_superseded_majority",
        superseded_owner,
    ),
];

const APP: &str = "primitive app ocf:systole:logged params log=LOG op monitor interval=2s\n\
                   location at app 100: host2\n";
const OTHERS: [&str; 2] = ["host2", "host3"];

fn boot(lab: &Lab, cluster: &Cluster<'_>, hosts: &[&str]) {
    hosts.iter().for_each(|host| lab.boot(host).unwrap());
    hosts
        .iter()
        .for_each(|host| cluster.start_daemon(host).unwrap());
}

/// Waits until the agent has run exactly these actions.
fn expect(it: &Logged<'_>, hosts: &[u8]) {
    let starts = String::from_iter(hosts.iter().map(|n| format!("start app host{n}\n")));
    drop(it.cluster.wait("the start", 90_000, || {
        it.read("actions").len() >= starts.len()
    }));
    assert_eq!(it.read("actions"), starts);
}

fn continue_on_host1(it: &Logged<'_>) {
    let is_accepted = || {
        it.cluster
            .run("host1", &["systole", "corosync-quorumtool", "-e", "1"])
            .is_ok_and(|it| it.code == 0)
    };
    it.cluster
        .wait("the override", 60_000, is_accepted)
        .unwrap();
    assert!(
        it.cluster
            .crm("host1", &["status"])
            .unwrap()
            .contains("QUORUM OVERRIDDEN")
    );
    it.cluster
        .crm(
            "host1",
            &["node", "attribute", "host1", "set", "made", "alone"],
        )
        .unwrap();
    expect(it, &[2, 1]);
}

fn await_reunion(it: &Logged<'_>) {
    let has_all = |host: &str| {
        let shows = |args: &[&str], text| {
            it.cluster
                .crm(host, args)
                .is_ok_and(|it| it.split_whitespace().collect::<String>().contains(text))
        };
        shows(&["configure", "show"], "made=alone")
            && shows(&["cluster", "status", "--json"], r#""voters":[1,2,3]"#)
    };
    it.cluster
        .wait("the reunion", 60_000, || OTHERS.into_iter().all(has_all))
        .unwrap();
    it.cluster.await_all_online(60_000).unwrap();
    it.settle();
}

fn others_rejoin() {
    let lab = lab_of(3, false);
    let it = Logged::start(
        &lab,
        &[POWER, APP, "property dc-deadtime=2s\n"],
        &["start app host2"],
    );
    it.cluster.await_level(30_000).unwrap();
    it.cluster
        .systole("host1", &["continue-alone", "--yes"])
        .expect_err("it has quorum");
    it.end_daemon("host1", Signal::TERM);
    it.cluster
        .crm(
            "host2",
            &["node", "attribute", "host2", "set", "made", "missed"],
        )
        .unwrap();
    OTHERS.iter().for_each(|host| lab.crash(host).unwrap());
    it.cluster.start_daemon("host1").unwrap();
    it.cluster
        .systole("host1", &["continue-alone"])
        .expect_err("it is not confirmed");
    continue_on_host1(&it);
    it.end_daemon("host1", Signal::KILL);
    it.cluster.start_daemon("host1").unwrap();
    it.settle();

    boot(&lab, &it.cluster, &OTHERS);
    await_reunion(&it);
    expect(&it, &[2, 1]);
    let saved = it
        .cluster
        .run("host2", &["sh", "-c", "cat $SYSTOLE_DIR/superseded-*.xml"])
        .unwrap();
    assert!(saved.out.contains("missed"), "{}", saved.err);
    lab.crash("host1").unwrap();
    expect(&it, &[2, 1, 2]);
}

fn ends_with_a_reboot() {
    let lab = lab_of(3, false);
    let it = Logged::start(&lab, &[NO_FENCING, APP], &["start app host2"]);
    it.cluster.await_level(30_000).unwrap();
    OTHERS.iter().for_each(|host| lab.crash(host).unwrap());
    continue_on_host1(&it);
    lab.crash("host1").unwrap();
    // They know nothing of the override.
    boot(&lab, &it.cluster, &OTHERS);
    expect(&it, &[2, 1, 2]);
    // The first of the other members must not take the override's term for its own.
    if it.cluster.leader("host2").as_deref() != Some("host2") {
        it.cluster
            .crm("host3", &["cluster", "step-down", "host2"])
            .unwrap();
    }
    boot(&lab, &it.cluster, &["host1"]);
    await_reunion(&it);
    expect(&it, &[2, 1, 2]);
}

fn superseded_owner() {
    let lab = lab_of(3, false);
    let it = Logged::start(
        &lab,
        &[
            NO_FENCING,
            APP,
            "location next app 50: host1\nproperty dc-deadtime=2s\n",
        ],
        &["start app host2"],
    );
    it.cluster.await_level(30_000).unwrap();
    OTHERS.iter().for_each(|host| lab.crash(host).unwrap());
    continue_on_host1(&it);
    lab.crash("host1").unwrap();
    boot(&lab, &it.cluster, &OTHERS);
    expect(&it, &[2, 1, 2]);
    // For all that the others know, it is cut off and takes long to stop.
    lab.crash("host2").unwrap();
    boot(&lab, &it.cluster, &["host1"]);
    let is_blocked = || {
        ["host1", "host3"].iter().any(|host| {
            std::fs::read_to_string(lab.log(host, "daemon"))
                .unwrap()
                .contains("crm node clearstate host2")
        })
    };
    it.cluster
        .wait("the end of the lease", 60_000, is_blocked)
        .unwrap();
    expect(&it, &[2, 1, 2]);
    it.cluster
        .crm("host1", &["--force", "node", "clearstate", "host2"])
        .unwrap();
    expect(&it, &[2, 1, 2, 1]);
}
