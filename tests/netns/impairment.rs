//! Network impairments (loss, delay, duplication): first that they work, then that a cluster
//! tolerates them.

use std::thread;
use std::time::Duration;

use systole_host::clock::boot_us;
use systole_lab::impairment::Impairment;

use crate::cluster::on_stage_of;
use crate::paths::{nothing_lost, status};
use crate::writer::Writer;

pub(crate) const SCENARIOS: &[crate::Scenario] = &[
    (
        "impairment::impairments_take_effect",
        impairments_take_effect,
    ),
    (
        "impairment::cluster_tolerates_an_impaired_link",
        cluster_tolerates_an_impaired_link,
    ),
];

/// The client's host name in the lab.
const CLIENT: &str = "client";
/// Accepted probe rate. The client sends 200 per second if it gets enough CPU.
const ASKED: std::ops::RangeInclusive<usize> = 80..=220;

/// Whether this user can create TAP devices. Reports a skip if not.
fn has_tun() -> bool {
    let tun = std::fs::File::options().write(true).open("/dev/net/tun");
    crate::fixtures::require(tun.is_ok(), "/dev/net/tun is not writable")
}

fn impairments_take_effect() {
    if !has_tun() {
        return;
    }
    on_stage_of(3, false, |stage| {
        let answers_in_2_s = |how: Option<Impairment>| {
            match how {
                Some(how) => stage.lab.impair(CLIENT, how, 1).unwrap(),
                None => stage.lab.remove_impairment(CLIENT).unwrap(),
            }
            // Wait for the bridge to relearn the MAC addresses.
            thread::sleep(Duration::from_millis(1500));
            let since_us = boot_us();
            thread::sleep(Duration::from_secs(2));
            let heard = stage.prober.record().count_since(since_us);
            heard.values().sum::<usize>() / 2
        };
        let good = answers_in_2_s(None);
        assert!(ASKED.contains(&good), "{good} replies per second");
        let lost = answers_in_2_s(Some(Impairment::Lost { percent: 50 }));
        assert!(
            lost * 10 > good * 2 && lost * 10 < good * 8,
            "{lost} of {good}"
        );
        let twice = answers_in_2_s(Some(Impairment::Twice { percent: 50 }));
        assert!(
            twice * 10 > good * 11 && twice * 10 < good * 20,
            "{twice} of {good}"
        );
        // Limit the bandwidth to 30 kbit/s. ARP uses more than half of that, and a probe and its
        // reply are 60 bytes each.
        let narrow = answers_in_2_s(Some(Impairment::Narrow { kbit: 30 }));
        assert!(narrow > 0 && narrow * 10 < good * 7, "{narrow} of {good}");
        let late_us = boot_us();
        let how = Impairment::Late {
            ms: 400,
            spread_ms: 0,
            ahead_percent: 0,
        };
        let late = answers_in_2_s(Some(how));
        assert!(ASKED.contains(&late), "{late} replies per second");
        let silence = stage.prober.record().longest_gap(late_us, boot_us());
        assert!(silence.ms() >= 390.0, "{} ms", silence.ms());
        let again = answers_in_2_s(None);
        assert!(ASKED.contains(&again), "{again} replies per second");
        println!(
            "replies per second: {good}; lost: {lost}, twice: {twice}, narrow: {narrow}, late: {late}"
        );
    });
}

fn cluster_tolerates_an_impaired_link() {
    if !has_tun() {
        return;
    }
    on_stage_of(3, false, |stage| {
        let leader = stage.leader();
        let others = stage.lab.names().into_iter().filter(|name| *name != leader);
        let others: Vec<String> = others.collect();
        let (rough, good) = (&others[0], &others[1]);
        let roughness = [
            Impairment::Lost { percent: 30 },
            Impairment::Late {
                ms: 60,
                spread_ms: 40,
                ahead_percent: 25,
            },
            Impairment::Twice { percent: 30 },
            Impairment::Narrow { kbit: 500 },
        ];
        for how in roughness {
            let term = status(stage, &leader)["term"].clone();
            let writer = Writer::start(stage.lab.disk(&leader).join("systole.sock"));
            thread::sleep(Duration::from_secs(1));
            stage.lab.impair(rough, how, 7).unwrap();
            thread::sleep(Duration::from_secs(6));
            stage.lab.remove_impairment(rough).unwrap();
            // A node that misses too many heartbeats may be fenced.
            if !stage.lab.is_on(rough) {
                let log = std::fs::read_to_string(stage.lab.log(&leader, "daemon")).unwrap();
                let news = log.lines().filter(|line| !line.contains("nothing to do"));
                let news: Vec<&str> = news.collect();
                let end = &news[news.len().saturating_sub(20)..];
                println!("{rough} was fenced; log of {leader}:\n{}", end.join("\n"));
                stage.lab.boot(rough).unwrap();
                stage.cluster.start_daemon(rough).unwrap();
            }
            stage.cluster.await_all_online(30_000).unwrap();
            let written = writer.stop();
            println!(
                "{how} on a follower's link: {} writes, {} without an answer, the longest gap {:?}, term {} -> {}",
                written.acknowledged,
                written.failed.len(),
                written.gap,
                term,
                status(stage, good)["term"],
            );
            nothing_lost(&written);
            stage.never_twice();
        }
    });
}
