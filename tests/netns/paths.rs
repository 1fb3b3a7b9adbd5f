//! Redundant cluster links: losing one network, losing both, and adding a second one to a running
//! cluster.

use std::thread;
use std::time::Duration;

use systole_host::clock::boot_us;

use crate::cluster::{Stage, on_stage_of, on_two_networks};
use crate::writer::{Writer, Written};

pub(crate) const SCENARIOS: &[crate::Scenario] = &[
    (
        "paths::losing_one_network_causes_no_failover",
        losing_one_network_causes_no_failover,
    ),
    (
        "paths::losing_both_networks_causes_a_failover",
        losing_both_networks_causes_a_failover,
    ),
    (
        "paths::second_network_is_added_online",
        second_network_is_added_online,
    ),
];

/// Maximum write latency when the network that carries the request fails. It allows for one late
/// path probe, another if a follower forwards the write, and a test machine with few CPUs.
const GAP: Duration = Duration::from_millis(1500);

pub(crate) fn status(stage: &Stage<'_>, host: &str) -> serde_json::Value {
    let text = stage.cluster.crm(host, &["cluster", "status", "--json"]);
    serde_json::from_str(&text.unwrap()).unwrap()
}

/// Returns the number of a host's paths in the given state.
fn count(stage: &Stage<'_>, host: &str, state: &str) -> usize {
    let status = status(stage, host);
    let links = status["links"].as_array().unwrap();
    links.iter().filter(|link| link["state"] == state).count()
}

fn all_paths_up(stage: &Stage<'_>) {
    let names = stage.lab.names();
    let all = || names.iter().all(|host| count(stage, host, "up") == 4);
    stage.cluster.wait("all paths up", 30_000, all).unwrap();
}

/// Asserts that no node was fenced, the leader did not change and the address did not move.
pub(crate) fn undisturbed(
    stage: &Stage<'_>,
    term: &serde_json::Value,
    active: &str,
    since_us: u64,
) {
    let log = stage.lab.switch_log();
    let fenced: Vec<_> = log
        .iter()
        .filter(|(_, text)| text.contains("no power"))
        .collect();
    assert!(fenced.is_empty(), "{fenced:?}");
    for host in stage.lab.names() {
        let now = status(stage, &host);
        assert_eq!(now["term"], *term, "{host} has another leader");
        assert_eq!(now["more"]["lease"]["held"], true, "{host} lost its lease");
    }
    let held = stage.lab.address_holds(active, stage.vip);
    let last = held.last().unwrap();
    assert!(
        last.until_us.is_none() && last.from_us < since_us,
        "the address was removed: {held:?}"
    );
    let silence = stage.prober.record().longest_gap(since_us, boot_us());
    assert!(
        silence.ms() < 1000.0,
        "the client waited {} ms",
        silence.ms()
    );
}

pub(crate) fn nothing_lost(written: &Written) {
    assert!(written.failed.is_empty(), "{:?}", written.failed);
    assert!(written.acknowledged > 20, "{}", written.acknowledged);
    assert_eq!(
        written.acknowledged, written.counted,
        "every acknowledged write must be applied once"
    );
    assert!(written.gap < GAP, "no write for {:?}", written.gap);
}

fn losing_one_network_causes_no_failover() {
    on_two_networks(|stage| {
        all_paths_up(stage);
        let leader = stage.leader();
        let follower = stage.lab.names().into_iter().find(|name| *name != leader);
        let follower = follower.unwrap();
        let term = status(stage, &leader)["term"].clone();
        let active = stage.active();
        for victim in [&leader, &follower] {
            let since_us = boot_us();
            let socket = stage.lab.disk(&follower).join("systole.sock");
            let writer = Writer::start(socket);
            thread::sleep(Duration::from_secs(1));
            stage.lab.cut_from_hosts(victim).unwrap();
            let other = stage.lab.names().into_iter().find(|name| name != victim);
            let other = other.unwrap();
            let seen = || count(stage, victim, "down") == 2 && count(stage, &other, "down") == 1;
            stage.cluster.wait("paths down", 15_000, seen).unwrap();
            println!(
                "seen by both ends after {} ms",
                (boot_us() - since_us) / 1000 - 1000
            );
            thread::sleep(Duration::from_secs(3));
            let text = stage.cluster.crm(victim, &["status"]).unwrap();
            assert_eq!(text.matches("PATH DOWN to host").count(), 2, "{text}");
            let text = stage.cluster.crm(&other, &["cluster", "status"]).unwrap();
            assert!(text.contains("DOWN for"), "{text}");
            let doctor = stage.cluster.run(
                &other,
                &[stage.lab.bin().join("crm").to_str().unwrap(), "doctor"],
            );
            let doctor = doctor.unwrap().out;
            let told = format!("unable to reach {victim} at {}", stage.lab.ip(victim));
            assert!(doctor.contains(&told), "{doctor}");
            undisturbed(stage, &term, &active, since_us);
            stage.lab.heal(victim).unwrap();
            all_paths_up(stage);
            let written = writer.stop();
            println!(
                "preferred network of the {} lost: {} writes, the longest gap {:?}",
                if *victim == leader {
                    "leader"
                } else {
                    "follower"
                },
                written.acknowledged,
                written.gap
            );
            nothing_lost(&written);
            undisturbed(stage, &term, &active, since_us);
        }
    });
}

fn losing_both_networks_causes_a_failover() {
    on_two_networks(|stage| {
        all_paths_up(stage);
        let active = stage.active();
        // Cut one network and wait until traffic has moved to the other, then cut that one too.
        stage.lab.cut_from_hosts(&active).unwrap();
        let seen = || count(stage, &active, "down") == 2;
        stage.cluster.wait("paths down", 15_000, seen).unwrap();
        let fault_us = boot_us();
        stage.lab.cut(&active).unwrap();
        stage.taken_over(fault_us, &active);
        stage.fenced_before_takeover(fault_us, &active);
        stage.never_twice();
        stage.lab.boot(&active).unwrap();
        stage.lab.heal(&active).unwrap();
        stage.cluster.start_daemon(&active).unwrap();
        stage.cluster.await_all_online(30_000).unwrap();
        all_paths_up(stage);
        stage.never_twice();
    });
}

fn second_network_is_added_online() {
    on_stage_of(3, true, |stage| {
        let leader = stage.leader();
        let term = status(stage, &leader)["term"].clone();
        let active = stage.active();
        let since_us = boot_us();
        let set = |host: &str, addresses: &[String]| {
            let mut words = vec!["cluster", "set-address", host];
            words.extend(addresses.iter().map(String::as_str));
            stage.cluster.crm(&leader, &words)
        };
        let other = stage.lab.names().into_iter().find(|name| *name != leader);
        let other = other.unwrap();
        let (lan, svc) = (
            |host: &str| stage.lab.ip(host).to_string(),
            |host: &str| stage.lab.service_ip(host).to_string(),
        );
        for (addresses, why) in [
            (
                vec![lan(&other), "10.79.0.9".into()],
                "can't listen on 10.79.0.9",
            ),
            (vec![lan(&other), svc(&leader)], "can't listen on"),
            (vec![lan(&other), "0.0.0.0".into()], "not a unicast address"),
            (
                vec![lan(&other), "nowhere.invalid".into()],
                "is not an address",
            ),
        ] {
            let refused = set(&other, &addresses).unwrap_err().to_string();
            assert!(refused.contains(why), "{addresses:?}: {refused}");
        }
        let writer = Writer::start(stage.lab.disk(&other).join("systole.sock"));
        for host in stage.lab.names() {
            // Make the new network the preferred one.
            set(&host, &[svc(&host), lan(&host)]).unwrap();
        }
        all_paths_up(stage);
        let used = status(stage, &other);
        let links = used["links"].as_array().unwrap();
        let used = links.iter().filter(|link| link["used"] == true);
        for link in used {
            assert!(
                link["remote"].as_str().unwrap().starts_with("10.78."),
                "{link}"
            );
        }
        // The old network is no longer the only one, and can fail without effect.
        stage.lab.cut_from_hosts(&leader).unwrap();
        let seen = || count(stage, &leader, "down") == 2;
        stage.cluster.wait("paths down", 15_000, seen).unwrap();
        thread::sleep(Duration::from_secs(2));
        undisturbed(stage, &term, &active, since_us);
        stage.lab.heal(&leader).unwrap();
        all_paths_up(stage);
        // Remove one node from the first network entirely, and check that the change is persisted.
        set(&other, &[svc(&other)]).unwrap();
        let written = writer.stop();
        println!(
            "{} writes, the longest gap {:?}",
            written.acknowledged, written.gap
        );
        nothing_lost(&written);
        undisturbed(stage, &term, &active, since_us);
        let toml = std::fs::read_to_string(stage.lab.disk(&other).join("node.toml")).unwrap();
        assert!(
            toml.contains(&svc(&other)) && !toml.contains(&lan(&other)),
            "{toml}"
        );
    });
}
