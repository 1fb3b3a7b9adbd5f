//! `systole lab chaos`: a short run in its own lab, and one with `--on`, which injects faults into
//! an existing cluster from outside. There, lab hosts stand in for the machines, and an `nsenter`
//! script for ssh.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use systole_lab::lab::Lab;

use crate::cluster::{Stage, on_stage_of};

pub(crate) const SCENARIOS: &[crate::Scenario] = &[
    (
        "remote_chaos::injects_faults_into_an_existing_cluster",
        injects_faults_into_an_existing_cluster,
    ),
    (
        "chaos::a_generated_configuration_survives_faults_and_an_operator",
        a_generated_configuration_survives_faults_and_an_operator,
    ),
];

/// One round of short interruptions, and one of faults that make the cluster recover services.
// rules/safety S1, S2, S5, S16
fn a_generated_configuration_survives_faults_and_an_operator() {
    let output = Command::new(crate::program())
        .args([
            "lab",
            "chaos",
            "--json",
            "--seed",
            "7",
            "--devices",
            "power",
        ])
        // Only the number of rounds ends the run.
        .args(["--minutes", "60"])
        .args(["--rounds", "2", "--round", "12", "--max-stop", "1"])
        .args(["--only", "cut,cut-all,pause,power-off,stop-fails"])
        .args([
            "--actions",
            "maintenance,push-cib,voters,standby,replace,reload,cleanup",
        ])
        // The command creates its own namespaces inside those of this scenario.
        .env_remove("SYSTOLE_LAB_INSIDE")
        .output()
        .unwrap();
    let progress = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{progress}");
    let report: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(report["violations"], serde_json::json!([]), "{progress}");
    assert_eq!(report["rounds"], 2, "{progress}");
    for count in ["writes_acknowledged", "stops"] {
        assert!(report[count].as_u64() > Some(0), "{count}: {progress}");
    }
    // It is the first fault of the second round, so no earlier one can have had its host fenced.
    let power_offs = report["faults"]["power-off"].as_u64();
    assert!(power_offs > Some(0), "{progress}");
    assert_ne!(report["actions"], serde_json::json!({}), "{progress}");
}

fn injects_faults_into_an_existing_cluster() {
    for program in ["nft", "nsenter"] {
        if Command::new(program).arg("--version").output().is_err() {
            return crate::skip(&format!("{program} is not installed"));
        }
    }
    on_stage_of(3, false, |stage| {
        let reach = way(stage.lab);
        for host in stage.lab.names() {
            start_nsenter_target(stage.lab, &host);
        }
        let report = chaos(
            stage,
            &reach,
            &["--only", "kill-daemon,cut,pause,fail-resource"],
        );
        let report: serde_json::Value = serde_json::from_str(&report).unwrap();
        assert_eq!(report["violations"], serde_json::json!([]), "{report}");
        assert_eq!(report["rounds"], 1, "{report}");
        assert_eq!(report["fencing"], true, "{report}");
        assert!(report["writes_acknowledged"].as_u64() > Some(5), "{report}");
        assert!(
            !report["faults"].as_object().unwrap().is_empty(),
            "{report}"
        );
        let config = stage.cluster.crm("host1", &["configure", "show"]).unwrap();
        assert!(!config.contains("chaos"), "{config}");
        // An address on two hosts is detected, whatever the status reports.
        let active = stage.active();
        let other = stage.lab.names().into_iter().find(|host| *host != active);
        let words = ["ip", "address", "add", "10.77.0.100/24", "dev", "eth0"];
        stage.cluster.run(&other.unwrap(), &words).unwrap();
        let refused = chaos(stage, &reach, &["--only", "kill-daemon"]);
        assert!(refused.contains("vip is on"), "{refused}");
    });
}

/// Returns a `--reach` command that enters a host, in place of ssh.
fn way(lab: &Lab) -> String {
    let path = lab.dir().join("enter");
    let script = format!(
        "#!/bin/sh\nhost=$1; shift\nexec nsenter -t \"$(cat {0}/$host.target)\" -m -n -p env SYSTOLE_DIR={0}/$host/disk \"$@\"\n",
        lab.dir().display()
    );
    fs::write(&path, script).unwrap();
    fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
    format!("{} {{}}", path.display())
}

/// Starts a process in the host for `nsenter` to target.
fn start_nsenter_target(lab: &Lab, host: &str) {
    let mark = format!("86400.{}", host.trim_start_matches("host"));
    lab.start(host, "shell-target", &["sleep", &mark], &[])
        .unwrap();
    // Poll, because the new process may not have called exec yet.
    let until = Instant::now() + Duration::from_secs(10);
    let pid = loop {
        match process_of(&format!("sleep\0{mark}\0")) {
            Some(pid) => break pid,
            None => assert!(Instant::now() < until, "{host} has no process for nsenter"),
        }
        thread::sleep(Duration::from_millis(10));
    };
    fs::write(lab.dir().join(format!("{host}.target")), pid).unwrap();
}

fn process_of(line: &str) -> Option<String> {
    fs::read_dir("/proc").unwrap().flatten().find_map(|entry| {
        let name = entry.file_name().into_string().ok()?;
        let known = fs::read_to_string(entry.path().join("cmdline")).ok()?;
        (known == line).then_some(name)
    })
}

/// Runs the chaos test and returns its output. Meanwhile, reboots hosts and restarts daemons as
/// real machines would.
fn chaos(stage: &Stage<'_>, reach: &str, words: &[&str]) -> String {
    let mut child = Command::new(crate::program())
        .args([
            "lab",
            "chaos",
            "--on",
            "host1,host2,host3",
            "--yes",
            "--json",
        ])
        .args([
            "--reach", reach, "--rounds", "1", "--round", "12", "--seed", "5",
        ])
        .args(words)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    while child.try_wait().unwrap().is_none() {
        for host in stage.lab.names() {
            if !stage.lab.is_on(&host) {
                thread::sleep(Duration::from_millis(500));
                stage.lab.boot(&host).unwrap();
                start_nsenter_target(stage.lab, &host);
                stage.cluster.start_daemon(&host).unwrap();
            }
            let daemon = stage.cluster.daemon(&host);
            if !daemon.is_some_and(|daemon| stage.lab.is_running(&daemon)) {
                // The host may have been powered off in the meantime.
                let _ = stage.cluster.start_daemon(&host);
            }
        }
        thread::sleep(Duration::from_millis(100));
    }
    let output = child.wait_with_output().unwrap();
    let (out, err) = (
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr),
    );
    println!("{err}");
    if output.status.success() {
        out.into_owned()
    } else {
        err.into_owned()
    }
}
