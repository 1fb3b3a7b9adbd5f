//! Rolling upgrade from the last release to this build, with one client probing continuously
//! and another writing.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use rustix::process::Signal;
use systole_host::clock::boot_us;
use systole_lab::cluster::Cluster;
use systole_lab::lab::Lab;

use crate::cluster::{Stage, lab_of, on_stage_with};
use crate::released::unpack_last_release;

pub(crate) const SCENARIOS: &[crate::Scenario] = &[
    ("upgrade::rolling_upgrade", || upgrade(false)),
    ("upgrade::leader_is_lost_during_the_upgrade", || {
        upgrade(true)
    }),
    (
        "upgrade::restore_a_released_backup",
        restore_a_released_backup,
    ),
];

/// Points the hosts' command `name` at another binary.
pub(crate) fn becomes(lab: &Lab, name: &str, program: &Path) {
    let link = lab.bin().join(name);
    std::fs::remove_file(&link).unwrap();
    std::os::unix::fs::symlink(program, link).unwrap();
}

/// Builds three hosts that run the last release, and returns its binary too.
pub(crate) fn lab_of_last_release() -> Option<(Lab, PathBuf)> {
    let lab = lab_of(3, false);
    let old = lab.dir().join("program/released");
    if !unpack_last_release(&old) {
        crate::skip("the last release is missing");
        return None;
    }
    becomes(&lab, "systole", &old);
    becomes(&lab, "crm", &old);
    Some((lab, old))
}

fn upgrade(loses_leader: bool) {
    let Some((lab, old)) = lab_of_last_release() else {
        return;
    };
    let cluster = Cluster::bootstrap(&lab, None).unwrap();
    cluster.await_level(60_000).unwrap();
    on_stage_with(&lab, &cluster, crate::cluster::VIP, |stage| {
        let (end, written) = (AtomicBool::new(false), AtomicUsize::new(0));
        std::thread::scope(|scope| {
            scope.spawn(|| write_on(stage, &old, &end, &written));
            let replaced = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
                replace_all(stage, loses_leader, &written)
            }));
            end.store(true, Ordering::SeqCst);
            replaced.unwrap();
        });
        check_nothing_lost(stage, written.into_inner());
        if !loses_leader {
            check_undisturbed(stage);
        }
    });
}

/// The backup has IP addresses, so it must not be restored outside a test network.
fn restore_a_released_backup() {
    let release = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/468780e");
    let lab = lab_of(3, false);
    let cluster = Cluster::bootstrap(&lab, None).unwrap();
    let file = lab.dir().join("program/cluster.backup");
    std::fs::copy(release.join("cluster.backup"), &file).unwrap();
    let line = format!(
        "restore {} --yes --node h1=host1 --node h2=host2 --node h3=host3",
        file.display()
    );
    let words: Vec<&str> = line.split(' ').collect();
    cluster.systole("host1", &words).unwrap();

    let saved = std::fs::read_to_string(release.join("state/configure.crm")).unwrap();
    let shown = cluster.crm("host1", &["configure", "show"]).unwrap();
    let renamed = (1..=3).fold(shown, |text, n| {
        text.replace(&format!("host{n}"), &format!("h{n}"))
    });
    assert_eq!(renamed.trim(), saved.trim());
    for host in lab.names() {
        let secret = || cluster.crm(&host, &["resource", "secret", "pinged", "show", "fake"]);
        // A node that has only just joined fetches its secrets.
        (cluster.wait("the secret", 20_000, || secret().is_ok())).unwrap();
        assert_eq!(secret().unwrap().trim(), "example", "{host}");
    }
    // During office hours, this rule can leave the service without a node.
    (cluster.crm("host1", &["configure", "delete", "office"])).unwrap();
    let is_promoted = || {
        let status = cluster.crm("host1", &["status"]).unwrap_or_default();
        status.contains("Promoted: [") && status.contains("(ocf:systole:Dummy):\t Started")
    };
    cluster
        .wait("the restored service", 60_000, is_promoted)
        .unwrap();
}

/// Upgrades all hosts, the leader last, as the manual recommends.
fn replace_all(stage: &Stage<'_>, loses_leader: bool, written: &AtomicUsize) {
    let await_writes = || {
        let before = written.load(Ordering::SeqCst);
        let has_written = || written.load(Ordering::SeqCst) >= before + 6;
        stage.cluster.wait("writes", 60_000, has_written).unwrap();
    };
    becomes(stage.lab, "systole", &stage.lab.program());
    let leader = stage.leader();
    let mut hosts = stage.lab.names();
    hosts.sort_by_key(|host| *host == leader);
    for host in &hosts {
        await_writes();
        if loses_leader && *host == hosts[1] {
            lose_leader(stage);
        }
        let daemon = stage.cluster.daemon(host).unwrap();
        stage.cluster.signal_daemon(host, Signal::TERM).unwrap();
        stage
            .lab
            .wait_for_exit(&daemon, Duration::from_secs(30))
            .unwrap();
        stage.cluster.start_daemon(host).unwrap();
        stage.cluster.await_all_online(60_000).unwrap();
    }
    becomes(stage.lab, "crm", &stage.lab.program());
    await_writes();
}

/// Leaves the failover to one old and one new node. The leader returns upgraded.
fn lose_leader(stage: &Stage<'_>) {
    let leader = stage.leader();
    if stage.active() != leader {
        stage.settle_on(&leader);
    }
    let fault_us = boot_us();
    stage.lab.crash(&leader).unwrap();
    stage.taken_over(fault_us, &leader);
    stage.fenced_before_takeover(fault_us, &leader);
    stage.lab.boot(&leader).unwrap();
    stage.cluster.start_daemon(&leader).unwrap();
    stage.cluster.await_all_online(60_000).unwrap();
}

/// Writes one property after another through each host in turn, and counts the acknowledged writes.
fn write_on(stage: &Stage<'_>, program: &Path, end: &AtomicBool, written: &AtomicUsize) {
    let program = program.display().to_string();
    let hosts = stage.lab.names();

    for host in hosts.iter().cycle() {
        if end.load(Ordering::SeqCst) {
            break;
        }
        let name = format!("written-{}", written.load(Ordering::SeqCst));
        let words = ["--type", "crm_config", "--name", &name, "--update", "1"];
        let argv = [&[&program, "crm_attribute"][..], &words].concat();
        if stage.cluster.run(host, &argv).is_ok_and(|it| it.code == 0) {
            written.fetch_add(1, Ordering::SeqCst);
        }
        std::thread::sleep(Duration::from_millis(50));
    }
}

fn check_nothing_lost(stage: &Stage<'_>, written: usize) {
    let shown = stage.cluster.crm("host1", &["configure", "show"]).unwrap();
    let lost = (0..written).find(|i| !shown.contains(&format!("written-{i}=1")));
    assert_eq!(lost, None, "an acknowledged write was lost");
    assert!(written > 20, "only {written} writes were acknowledged");
    // Use the kernels' record of who held the address. To the client, an address that quickly moves
    // away and back looks the same as one that two hosts hold.
    assert_eq!(
        stage.lab.overlap_us(stage.vip),
        0,
        "{}",
        stage.prober.record().describe_host_changes()
    );
}

fn check_undisturbed(stage: &Stage<'_>) {
    assert_eq!(stage.lab.switch_log(), [], "a host was fenced");
    for host in stage.lab.names() {
        let log = std::fs::read_to_string(stage.lab.log(&host, "daemon")).unwrap();
        assert!(!log.contains("lease has expired"), "{host}\n{log}");
    }
    let record = stage.prober.record();
    let silence = record.longest_gap(record.answers[0].at_us, boot_us());
    println!("longest outage {:.0} ms", silence.ms());
    assert!(
        silence.ms() < 500.0,
        "{silence:?}\n{}",
        record.describe_host_changes()
    );
}
