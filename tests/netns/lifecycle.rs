//! Shutdowns that end quorum, fencing by an operator, and a cold start with a slow node.

use std::cell::Cell;
use std::os::unix::fs::PermissionsExt;
use std::thread::sleep;
use std::time::{Duration, Instant};

use rustix::process::Signal;

use crate::cluster::{Stage, lab_of, on_stage_of};
use crate::takeover::{Logged, NO_FENCING, SLOW};
use crate::two_nodes::on_two;

pub(crate) const SCENARIOS: &[crate::Scenario] = &[
    (
        "lifecycle::renaming_stops_no_service",
        renaming_stops_no_service,
    ),
    ("lifecycle::start_state_applies_before_any_start", || {
        on_stage_of(3, false, starts_in_standby)
    }),
    (
        "lifecycle::end_of_quorum_kills_no_service",
        end_of_quorum_kills_no_service,
    ),
    (
        "lifecycle::voter_stays_for_a_node_that_is_shutting_down",
        voter_stays_for_a_node_that_is_shutting_down,
    ),
    (
        "lifecycle::leader_that_an_operator_fences_is_fenced_once",
        || on_stage_of(3, false, leader_is_fenced_once),
    ),
    (
        "lifecycle::peer_that_an_operator_fences_is_fenced_once",
        || on_two(false, leader_is_fenced_once),
    ),
    ("lifecycle::peer_with_a_failed_stop_is_fenced_once", || {
        on_two(false, peer_with_a_failed_stop_is_fenced_once)
    }),
    (
        "lifecycle::node_that_boots_slowly_is_not_fenced",
        node_that_boots_slowly_is_not_fenced,
    ),
];

/// Asserts that the service outlives the beginning of its stop by most of the 6 s that it needs.
fn assert_clean_stop(it: &Logged<'_>) {
    let is_stopping = || it.read("actions").contains("stop slow host2");
    it.cluster.wait("the stop", 60_000, is_stopping).unwrap();
    let (began, ticks) = (Instant::now(), Cell::new(0));
    let has_ended = || {
        sleep(Duration::from_millis(500));
        let now = it.read("ticks").len();
        ticks.replace(now) == now
    };
    it.cluster.wait("its end", 60_000, has_ended).unwrap();
    let took = began.elapsed();
    assert!(
        took > Duration::from_secs(5),
        "it was killed after {took:?}"
    );
}

fn end_of_quorum_kills_no_service() {
    let lab = lab_of(3, false);
    let it = Logged::start(&lab, &[NO_FENCING, SLOW], &["start slow host2"]);
    it.cluster.await_level(30_000).unwrap();
    // Once the service counts as contained, its budget is shorter than its stop.
    let program = lab.program().display().to_string();
    let query = [
        &program,
        "cibadmin",
        "-Q",
        "--xpath",
        "//owner[@resource='slow' and @budget-ms < 5000]",
    ];
    let is_short = || it.cluster.run("host2", &query).unwrap().code == 0;
    it.cluster
        .wait("the short budget", 60_000, is_short)
        .unwrap();
    it.end_daemon("host3", Signal::TERM);
    it.end_daemon("host1", Signal::TERM);
    assert_clean_stop(&it);
}

fn voter_stays_for_a_node_that_is_shutting_down() {
    let lab = lab_of(3, false);
    // Two stops in sequence outlast the 10 s after which an idle node exits.
    let pinned = "location only slow rule -inf: #uname ne host2\n\
                  primitive app ocf:systole:logged params log=LOG ticks=TICKS\n\
                  group both slow app\n";
    let it = Logged::start(&lab, &[NO_FENCING, SLOW, pinned], &["start app host2"]);
    it.cluster.await_level(30_000).unwrap();
    it.end_daemon("host3", Signal::TERM);
    it.cluster.signal_daemon("host2", Signal::TERM).unwrap();
    let is_stopping = || it.read("actions").contains("stop app host2");
    it.cluster.wait("the stop", 60_000, is_stopping).unwrap();
    it.end_daemon("host1", Signal::TERM);
    let ticks = it.read("ticks");
    sleep(Duration::from_secs(1));
    assert!(
        ticks == it.read("ticks"),
        "host1 left before the service had stopped"
    );
}

pub(crate) fn count_in_logs(stage: &Stage<'_>, text: &str) -> usize {
    let logs = stage.lab.names().into_iter();
    let logs = logs.map(|host| std::fs::read_to_string(stage.lab.log(&host, "daemon")).unwrap());
    logs.map(|log| log.matches(text).count()).sum()
}

fn leader_is_fenced_once(stage: &Stage<'_>) {
    stage.cluster.await_level(30_000).unwrap();
    let leader = stage.leader();
    if stage.active() != leader {
        stage.settle_on(&leader);
    }
    let follower = stage
        .lab
        .names()
        .into_iter()
        .find(|it| *it != leader)
        .unwrap();
    let fault_us = systole_host::clock::boot_us();
    let command = ["stonith_admin", "--fence", &leader];
    let program = stage.lab.program().display().to_string();
    let argv = [&[program.as_str()], &command[..]].concat();
    stage.cluster.run(&follower, &argv).unwrap();
    stage.taken_over(fault_us, &leader);
    stage.never_twice();
    sleep(Duration::from_secs(7));
    assert_eq!(count_in_logs(stage, "fencing operation started"), 1);
}

fn peer_with_a_failed_stop_is_fenced_once(stage: &Stage<'_>) {
    stage.cluster.await_level(30_000).unwrap();
    let leader = stage.leader();
    let peer = stage
        .lab
        .names()
        .into_iter()
        .find(|it| *it != leader)
        .unwrap();
    if stage.active() != peer {
        stage.settle_on(&peer);
    }
    let agent = stage.lab.disk(&peer).join("agents/ocf/systole/stuck");
    std::fs::write(&agent, "#!/bin/sh\n[ $1 != monitor ] || exit 7\nexit 1\n").unwrap();
    std::fs::set_permissions(&agent, std::fs::Permissions::from_mode(0o755)).unwrap();
    let fault_us = systole_host::clock::boot_us();
    let xml = r#"<primitive id="stuck" class="ocf" provider="systole" type="stuck"><operations>
        <op id="stuck-stop" name="stop" interval="0" on-fail="fence"/></operations></primitive>"#;
    let program = stage.lab.program().display().to_string();
    let argv = [&program, "cibadmin", "-C", "-o", "resources", "-X", xml];
    stage.cluster.run(&leader, &argv).unwrap();
    stage.taken_over(fault_us, &peer);
    stage.never_twice();
    assert_eq!(count_in_logs(stage, "fencing operation started"), 1);
}

fn node_that_boots_slowly_is_not_fenced() {
    on_stage_of(3, false, |stage| {
        stage.cluster.await_level(30_000).unwrap();
        let option = ["configure", "property", "dc-deadtime=90s"];
        stage.cluster.crm_on_any_host(&option).unwrap();
        sleep(Duration::from_secs(1));
        let boot = |host| {
            stage.lab.boot(host).unwrap();
            stage.lab.heal(host).unwrap();
            stage.cluster.start_daemon(host).unwrap();
        };
        let hosts = stage.lab.names();
        hosts.iter().for_each(|host| stage.lab.cut(host).unwrap());
        hosts.iter().for_each(|host| stage.lab.crash(host).unwrap());
        boot("host1");
        boot("host2");
        let is_awaited = || count_in_logs(stage, "waiting for host3 until dc-deadtime") > 0;
        stage
            .cluster
            .wait("the cold start", 60_000, is_awaited)
            .unwrap();
        // The loss timeout passes. The fault scenario `late-boot` waits beyond the default.
        sleep(Duration::from_secs(7));
        assert_eq!(count_in_logs(stage, "fencing operation started"), 0);
        let confirmation = ["-F", "node", "clearstate", "host3"];
        stage.cluster.crm("host1", &confirmation).unwrap();
        let is_held = || stage.lab.holders(stage.vip).len() == 1;
        stage.cluster.wait("the address", 30_000, is_held).unwrap();
        boot("host3");
        stage.cluster.await_all_online(30_000).unwrap();
        assert_eq!(count_in_logs(stage, "requesting fencing"), 0);
    });
}

fn renaming_stops_no_service() {
    let lab = lab_of(3, false);
    let it = Logged::start(
        &lab,
        &[
            crate::takeover::POWER,
            SLOW,
            "location next slow 50: host3\n",
        ],
        &["start slow host2"],
    );
    it.cluster.await_level(30_000).unwrap();
    let crm = |line: &str| it.cluster.crm("host2", &Vec::from_iter(line.split(' ')));
    crm("-w node standby host1").unwrap();
    it.end_daemon("host3", Signal::TERM);
    it.settle();
    for refused in ["host2 busy", "host3 HOST1", "host3 a/b", "none x"] {
        crm(&format!("cluster rename --node {refused}")).expect_err(refused);
    }
    crm("cluster rename --node host3 db3").unwrap();
    crm("cluster rename shop").unwrap();
    it.cluster.start_daemon("host3").unwrap();
    let await_name = |host, name: &str| {
        let has_name = || {
            let stored = std::fs::read_to_string(lab.disk(host).join("node.toml")).unwrap();
            stored.contains(&format!("{name:?}")) && stored.contains("shop")
        };
        it.cluster.wait(name, 60_000, has_name).unwrap();
        it.settle();
    };
    await_name("host3", "db3");
    crm("cluster rename --node host1 db1").unwrap();
    await_name("host1", "db1");
    crm("-w node online db1").unwrap();
    assert_eq!(it.read("actions"), "start slow host2\n");
    crm("-w node standby host2").unwrap();
    assert!(it.read("actions").ends_with("start slow db3\n"));
    assert_eq!(it.cluster.online("host3"), ["db1", "db3"]);
    assert_eq!(lab.switch_log(), []);
}

fn starts_in_standby(Stage { lab, cluster, .. }: &Stage<'_>) {
    lab.crash("host3").unwrap();
    let is_off = || !lab.switch_log().is_empty() && cluster.online("host1").len() == 2;
    cluster.wait("the fencing", 60_000, is_off).unwrap();
    cluster.load("primitive home ocf:systole:IPaddr2 params ip=10.77.0.150\nlocation l home inf: host3\n").unwrap();
    lab.boot("host3").unwrap();
    let start = "PCMK_node_start_state=standby setsid -f systole daemon >/dev/null 2>&1";
    cluster.run("host3", &["sh", "-c", start]).unwrap();
    let is_standby = || {
        cluster
            .crm("host1", &["status"])
            .is_ok_and(|it| it.contains("host3: standby"))
    };
    cluster.wait("standby", 60_000, is_standby).unwrap();
    cluster.crm("host1", &["cluster", "wait"]).unwrap();
    assert_eq!(lab.address_holds("host3", [10, 77, 0, 150].into()), []);
}
