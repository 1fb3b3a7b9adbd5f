//! Hosts with real file systems: what a power cut loses, what a boot clears, and cleanup after the
//! lab exits.

use std::fs;
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::Signal;
use systole_host::clock::boot_us;
use systole_lab::disk_freezer::StallTiming;

use crate::cluster::{Stage, on_file_systems, on_file_systems_of, on_stage_of};

pub(crate) const SCENARIOS: &[crate::Scenario] = &[
    (
        "disks::power_cut_loses_unsynced_data",
        power_cut_loses_unsynced_data,
    ),
    (
        "disks::writes_to_a_stalled_disk_block",
        writes_to_a_stalled_disk_block,
    ),
    (
        "disks::agent_state_is_cleared_at_boot",
        agent_state_is_cleared_at_boot,
    ),
    (
        "disks::killed_lab_leaves_no_loop_devices",
        killed_lab_leaves_no_loop_devices,
    ),
    (
        "disks::failed_disks_of_idle_nodes_are_reported",
        failed_disks_of_idle_nodes_are_reported,
    ),
    (
        "disks::stalled_disk_of_an_idle_sole_node_is_reported",
        stalled_disk_of_an_idle_sole_node_is_reported,
    ),
    (
        "disks::reload_is_refused_while_files_are_missing_or_replaced",
        reload_is_refused_while_files_are_missing_or_replaced,
    ),
];

/// Runs a shell script on a host and returns its output.
fn sh(stage: &Stage<'_>, host: &str, script: &str) -> String {
    let disk = stage.lab.disk(host).display().to_string();
    let words = ["sh", "-c", script, "sh", &disk];
    let output = stage.cluster.run(host, &words).unwrap();
    assert_eq!(output.code, 0, "{script}: {}", output.err);
    output.out
}

/// Cuts a host's power and boots it after it has been fenced. If booted earlier, it would be
/// powered off again.
fn restart(stage: &Stage<'_>, host: &str) {
    let fault_us = boot_us();
    stage.lab.crash(host).unwrap();
    let fenced = format!("switch: {host} has no power");
    let is_fenced = || {
        let mut log = stage.lab.switch_log().into_iter();
        log.any(|(at_us, text)| at_us > fault_us && text == fenced)
    };
    stage.cluster.wait("fencing", 60_000, is_fenced).unwrap();
    stage.lab.boot(host).unwrap();
    stage.cluster.start_daemon(host).unwrap();
    stage.cluster.await_all_online(60_000).unwrap();
}

fn power_cut_loses_unsynced_data() {
    on_file_systems(|stage| {
        let host = "host2";
        let write = "echo kept > $1/synced; sync $1/synced $1; echo lost > $1/lost; touch /tmp/here /run/here /dev/shm/here";
        sh(stage, host, write);
        let boot = "cat /proc/sys/kernel/random/boot_id";
        let before = sh(stage, host, boot);
        restart(stage, host);
        // The file `lost` may exist but must be empty: the daemon's syncs may have persisted its
        // name, but not its contents.
        let left = "cat $1/synced; cat $1/lost 2>/dev/null; ls /tmp /run /dev/shm";
        let left = sh(stage, host, left);
        assert!(
            left.starts_with("kept\n") && !left.contains("lost"),
            "{left}"
        );
        assert!(!left.contains("here"), "{left}");
        assert_ne!(before, sh(stage, host, boot));
    });
}

fn writes_to_a_stalled_disk_block() {
    on_file_systems(|stage| {
        let follower = stage.lab.names().into_iter().find(|h| *h != stage.leader());
        let host = follower.unwrap();
        let began = boot_us();
        let stop = StallTiming::once(700);
        stage
            .lab
            .stall_disks(std::slice::from_ref(&host), stop)
            .unwrap();
        assert!(stage.lab.is_disk_stalled(&host));
        sh(stage, &host, "echo it > $1/late");
        let took_ms = (boot_us() - began) / 1000;
        assert!(took_ms >= 700, "{took_ms} ms");
        // A stalled disk must not block a power-off.
        stage
            .lab
            .stall_disks(std::slice::from_ref(&host), StallTiming::once(600_000))
            .unwrap();
        restart(stage, &host);
        assert!(!stage.lab.is_disk_stalled(&host));
        stage.never_twice();
    });
}

/// Two of three disks fail, so that the CIB cannot record it.
fn failed_disks_of_idle_nodes_are_reported() {
    on_file_systems(|stage| {
        stage.cluster.await_level(60_000).unwrap();
        let (active, leader) = (stage.active(), stage.leader());
        let mut followers = stage.lab.names();
        followers.retain(|host| *host != leader);
        for host in &followers {
            stage.lab.break_disk(host).unwrap();
        }
        let is_reported = || {
            let status = stage.cluster.crm(&leader, &["status"]).unwrap_or_default();
            (followers.iter()).all(|host| status.contains(&format!("DISK FAILS on {host}")))
        };
        stage
            .cluster
            .wait("the report", 90_000, is_reported)
            .unwrap();
        assert_eq!(stage.active(), active);
    });
}

/// No peer can record the stall in the CIB, and no log entry waits for the disk.
fn stalled_disk_of_an_idle_sole_node_is_reported() {
    on_file_systems_of(1, |stage| {
        stage.cluster.await_level(60_000).unwrap();
        let host = stage.active();
        let crm = |words: &[&str]| stage.cluster.crm(&host, words);
        let await_status = |is_stalled: bool| {
            let is_shown = || crm(&["status"]).is_ok_and(|it| it.contains("DISK") == is_stalled);
            stage.cluster.wait("the report", 60_000, is_shown).unwrap();
        };
        crm(&["cluster", "wait", "60"]).unwrap();
        await_status(false);
        let (hosts, stall) = (stage.lab.names(), StallTiming::once(600_000));
        stage.lab.stall_disks(&hosts, stall).unwrap();
        await_status(true);
        let program = crate::program();
        let run = |words: &[&str]| stage.cluster.run(&host, words).unwrap();
        let doctor = run(&[program, "crm", "doctor"]);
        assert!(doctor.out.contains("has been pending"), "{doctor:?}");
        // A write that waits for the disk must not hold up reads.
        let write = [program, "crm", "configure", "property", "batch-limit=7"];
        assert_eq!(run(&[&["timeout", "5"], &write[..]].concat()).code, 124);
        let is_doubted = || crm(&["status"]).is_ok_and(|it| it.contains("may be outdated"));
        stage
            .cluster
            .wait("the problem", 60_000, is_doubted)
            .unwrap();
        assert_eq!(stage.active(), host);
        stage.lab.resume_disk(&host);
        await_status(false);
        assert_eq!(stage.active(), host);
    });
}

/// The agent reports "running" for as long as its state file exists.
fn agent_state_is_cleared_at_boot() {
    on_file_systems(|stage| {
        let (active, leader) = (stage.active(), stage.leader());
        let mut names = stage.lab.names().into_iter();
        let host = names
            .find(|host| *host != active && *host != leader)
            .unwrap_or(leader);
        let text = format!(
            "primitive state ocf:systole:Dummy op monitor interval=10s timeout=20s\nlocation there state 100: {host}\n"
        );
        stage.cluster.load(&text).unwrap();
        let runs_on = |host: &str| {
            let status = stage
                .cluster
                .crm_on_any_host(&["status"])
                .unwrap_or_default();
            let mut lines = status.lines();
            lines.any(|line| {
                line.contains("systole:Dummy") && line.ends_with(&format!("Started {host}"))
            })
        };
        stage
            .cluster
            .wait("the start", 60_000, || runs_on(&host))
            .unwrap();
        stage
            .cluster
            .crm_on_any_host(&["-w", "configure", "delete", "there"])
            .unwrap();
        // Make sure that the state file is on the disk.
        sh(stage, &host, "sync $1/run/rsctmp/*; sync -f $1");
        restart(stage, &host);
        stage
            .cluster
            .crm_on_any_host(&["-w", "cluster", "wait", "60"])
            .unwrap();
        let logs = stage.lab.names().into_iter();
        let logs: String = logs
            .map(|host| fs::read_to_string(stage.lab.log(&host, "daemon")).unwrap())
            .collect();
        assert!(!logs.contains("is active on 2 nodes"), "{logs}");
        let probe = format!("state_monitor_0 on {host}: Not running");
        assert_eq!(
            logs.matches(&probe).count(),
            2,
            "expected one probe before and one after the boot: {logs}"
        );
    });
}

fn killed_lab_leaves_no_loop_devices() {
    let dir = tempfile::tempdir().unwrap();
    let name = dir.path().display().to_string();
    let ours = || {
        let devices = fs::read_dir("/sys/block").unwrap().flatten();
        let files = devices.map(|device| device.path().join("loop/backing_file"));
        let files = files.filter_map(|file| fs::read_to_string(file).ok());
        files.filter(|file| file.contains(&name)).count()
    };
    let log = fs::File::create(dir.path().join("log")).unwrap();
    let mut demo = Command::new(crate::program())
        .args(["demo", "--disks", &name, "--stall", "600000"])
        .env_remove("SYSTOLE_LAB_INSIDE")
        .stdin(Stdio::null())
        .stdout(log.try_clone().unwrap())
        .stderr(log)
        .spawn()
        .unwrap();
    let said = |words: &str| {
        let text = fs::read_to_string(dir.path().join("log")).unwrap();
        text.contains(words)
    };
    let until = Instant::now() + Duration::from_secs(120);
    while !said("Fault: ") {
        if demo.try_wait().unwrap().is_some() {
            assert!(said("file system of its own"), "the demo exited early");
            return crate::skip("per-host file systems are not supported here");
        }
        assert!(Instant::now() < until, "the demo injected no fault");
        thread::sleep(Duration::from_millis(50));
    }
    // The other hosts' disks are stalled by now, or will be in a moment.
    thread::sleep(Duration::from_millis(500));
    assert_eq!(ours(), 3);
    demo.kill().unwrap();
    demo.wait().unwrap();
    while ours() > 0 {
        assert!(
            Instant::now() < until,
            "{} loop devices were not removed",
            ours()
        );
        thread::sleep(Duration::from_millis(50));
    }
}

fn reload_is_refused_while_files_are_missing_or_replaced() {
    on_stage_of(3, false, |stage| {
        let active = stage.active();
        let log = || fs::read_to_string(stage.lab.log(&active, "daemon")).unwrap();
        // Returns what the daemon logs until it has refused or begun the reload.
        let reload = || {
            let start = log().len();
            stage.cluster.signal_daemon(&active, Signal::USR2).unwrap();
            let is_decided = || {
                let new = log().split_off(start);
                new.contains("refusing to reload") || new.contains("restarting the daemon")
            };
            let waited = stage.cluster.wait("the decision", 60_000, is_decided);
            waited.unwrap();
            log().split_off(start)
        };
        for (file, replacement) in [
            ("raft.redb", "true"),
            ("raft.redb", "cp aside raft.redb"),
            ("node.toml", "true"),
            ("ca.pem", "true"),
            ("node.pem", "echo damaged > node.pem"),
        ] {
            let damage = format!("cd $1 && mv {file} aside && {replacement}");
            sh(stage, &active, &damage);
            let logged = reload();
            let names_file = |line: &str| line.contains("refusing") && line.contains(file);
            assert!(logged.lines().any(names_file), "{damage}: {logged}");
            stage.cluster.check_daemons().unwrap();
            assert_eq!(stage.active(), active);
            sh(stage, &active, &format!("cd $1 && mv aside {file}"));
        }
        let logged = reload();
        assert!(logged.contains("restarting the daemon"), "{logged}");
    });
}
