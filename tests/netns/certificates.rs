//! Rotation of keys, certificates and the CA while a client writes.

use std::time::Duration;

use rustix::process::Signal;
use systole_host::clock::boot_us;

use crate::cluster::{Stage, on_stage_of};
use crate::paths::{nothing_lost, status, undisturbed};
use crate::writer::Writer;

pub(crate) const SCENARIOS: &[crate::Scenario] = &[(
    "certificates::rotation_does_not_interrupt_writes",
    rotation_does_not_interrupt_writes,
)];

fn generations(stage: &Stage<'_>, host: &str) -> Vec<u64> {
    let status = status(stage, host);
    let all = status["certificates"].as_array().unwrap().iter();
    all.map(|it| it["generation"].as_u64().unwrap()).collect()
}

/// Backs up a host's credentials, or restores them if `back` is set.
fn copy(stage: &Stage<'_>, host: &str, back: bool) {
    let disk = stage.lab.disk(host).display().to_string();
    let line = match back {
        false => format!(
            "mkdir -p /run/keys && rm -f /run/keys/* && cd {disk} && cp -a node.pem node.key ca.pem /run/keys/ 2>/dev/null; true"
        ),
        true => format!("cp -a /run/keys/. {disk}/"),
    };
    let done = stage.cluster.run(host, &["sh", "-c", &line]).unwrap();
    assert_eq!(done.code, 0, "{}", done.err);
}

fn restarted(stage: &Stage<'_>, host: &str) {
    stage.cluster.signal_daemon(host, Signal::KILL).unwrap();
    let job = stage.cluster.daemon(host).unwrap();
    stage
        .lab
        .wait_for_exit(&job, Duration::from_secs(10))
        .unwrap();
    stage.cluster.start_daemon(host).unwrap();
}

fn rotation_does_not_interrupt_writes() {
    on_stage_of(3, false, |stage| {
        let leader = stage.leader();
        let term = status(stage, &leader)["term"].clone();
        let active = stage.active();
        let names = stage.lab.names();
        let known = || generations(stage, &leader) == [1, 1, 1];
        stage
            .cluster
            .wait("the certificates to be recorded", 20_000, known)
            .unwrap();
        // Avoid the host that holds the virtual IP: it would be fenced when its files are tampered
        // with.
        let victim = names.iter().find(|it| **it != leader && **it != active);
        let victim = victim.or(names.iter().find(|it| **it != leader)).unwrap();
        copy(stage, victim, false);
        // Without the CA key, this host must ask another node to sign its certificate, as a witness
        // does.
        std::fs::remove_file(stage.lab.disk(victim).join("ca.key")).unwrap();
        restarted(stage, victim);
        std::thread::sleep(Duration::from_secs(2));
        stage.cluster.await_all_online(30_000).unwrap();

        let since_us = boot_us();
        let writer = Writer::start(stage.lab.disk(&leader).join("systole.sock"));
        let follower = names.iter().find(|it| **it != leader).unwrap();
        let other_writer = stage.lab.disk(follower).join("systole.sock");
        let rotated = stage
            .cluster
            .crm(&leader, &["cluster", "rotate-certificate", "--all"])
            .unwrap();
        println!("{rotated}");
        assert_eq!(
            rotated.matches("now uses certificate 2,").count(),
            3,
            "{rotated}"
        );
        assert_eq!(generations(stage, &leader), [2, 2, 2]);
        let written = writer.stop();
        println!(
            "rotated: {} writes, the longest gap {:?}",
            written.acknowledged, written.gap
        );
        nothing_lost(&written);
        undisturbed(stage, &term, &active, since_us);

        // Rotate the CA, which also replaces all certificates again.
        let before = std::fs::read_to_string(stage.lab.disk(&leader).join("ca.pem")).unwrap();
        let writer = Writer::start(other_writer);
        let rotated = stage
            .cluster
            .crm(&leader, &["cluster", "rotate-certificate", "--authority"])
            .unwrap();
        println!("{rotated}");
        assert!(
            rotated.contains("was replaced: all nodes have new"),
            "{rotated}"
        );
        let written = writer.stop();
        println!(
            "CA rotation: {} writes, the longest gap {:?}",
            written.acknowledged, written.gap
        );
        nothing_lost(&written);
        assert_eq!(generations(stage, &leader), [3, 3, 3]);
        let forgotten = || {
            names.iter().all(|host| {
                let now = std::fs::read_to_string(stage.lab.disk(host).join("ca.pem")).unwrap();
                now.matches("BEGIN CERTIFICATE").count() == 1 && now != before
            })
        };
        stage
            .cluster
            .wait("the old CA to be removed", 10_000, forgotten)
            .unwrap();
        undisturbed(stage, &term, &active, since_us);

        // The old key file is gone, so each host restarts with its current credentials.
        for host in &names {
            assert!(!stage.lab.disk(host).join("node.key").exists(), "{host}");
        }
        // A host with its old certificate is rejected.
        let now = stage.lab.disk(victim).join("node.pem");
        let now = std::fs::read_to_string(now).unwrap();
        let trusted = std::fs::read_to_string(stage.lab.disk(victim).join("ca.pem")).unwrap();
        stage
            .cluster
            .crm_on_any_host(&["configure", "property", "stonith-enabled=false"])
            .unwrap();
        copy(stage, victim, true);
        // Make the host trust both CAs, so that only its own certificate is old. Hide the CA key so
        // that the host cannot sign a new certificate.
        let disk = stage.lab.disk(victim);
        std::fs::write(disk.join("ca.pem"), format!("{trusted}{before}")).unwrap();
        let away = disk.join("away");
        std::fs::rename(disk.join("ca.key"), &away).unwrap();
        restarted(stage, victim);
        // Allow time for the host's last lease, which is a long one, to expire. Only then is the
        // host proven lost.
        let refused = || !stage.cluster.online(&leader).contains(victim);
        stage
            .cluster
            .wait(
                "the host with an old certificate to be rejected",
                30_000,
                refused,
            )
            .unwrap();
        let log = std::fs::read_to_string(stage.lab.log(victim, "daemon")).unwrap();
        assert!(
            log.contains("refused") || log.contains("certificate"),
            "{log}"
        );
        std::fs::write(disk.join("node.pem"), now).unwrap();
        std::fs::write(disk.join("ca.pem"), trusted).unwrap();
        std::fs::rename(&away, disk.join("ca.key")).unwrap();
        restarted(stage, victim);
        stage.cluster.await_all_online(30_000).unwrap();
        stage.never_twice();

        // New nodes can still join: tokens refer to the new CA.
        let token = stage.cluster.systole(&leader, &["token"]).unwrap();
        assert!(token.contains("systole1."), "{token}");
    });
}
