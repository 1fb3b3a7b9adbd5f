//! Failure scenarios with three real daemons. Two observers share no code with the cluster: the
//! client, which probes the address every 5 ms and sends ARP requests for it, and the kernels,
//! which record when each host held it.

use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use rustix::process::Signal;
use systole_host::clock::boot_us;
use systole_lab::cluster::{Cluster, Prober};
use systole_lab::lab::{Lab, LabConfig};

pub(crate) const SCENARIOS: &[crate::Scenario] = &[
    (
        "cluster::failover_when_the_active_leader_crashes",
        failover_when_the_active_leader_crashes,
    ),
    (
        "cluster::failover_when_the_active_follower_crashes",
        failover_when_the_active_follower_crashes,
    ),
    (
        "cluster::partitioned_host_is_fenced_before_takeover",
        partitioned_host_is_fenced_before_takeover,
    ),
    (
        "cluster::partitioned_host_releases_the_address_before_takeover",
        partitioned_host_releases_the_address_before_takeover,
    ),
    (
        "cluster::killed_daemon_causes_no_outage",
        killed_daemon_causes_no_outage,
    ),
    (
        "cluster::fencing_passes_over_a_node_without_descriptors",
        fencing_passes_over_a_node_without_descriptors,
    ),
    ("cluster::frozen_daemon_is_fenced", frozen_daemon_is_fenced),
    (
        "cluster::guard_stops_the_resources_of_a_frozen_daemon",
        guard_stops_the_resources_of_a_frozen_daemon,
    ),
    (
        "cluster::guard_stops_a_resource_that_was_just_started",
        guard_stops_a_resource_that_was_just_started,
    ),
    (
        "cluster::last_host_stops_resources_without_quorum",
        last_host_stops_resources_without_quorum,
    ),
    (
        "cluster::acknowledged_writes_survive_a_leader_change",
        acknowledged_writes_survive_a_leader_change,
    ),
    (
        "cluster::full_disk_degrades_a_node",
        full_disk_degrades_a_node,
    ),
    ("cluster::cold_start", cold_start),
];

pub(crate) const VIP: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 100);
/// Virtual IP on the service network, where a host that is cut off from its peers can still reach
/// the client.
const SERVICE_VIP: Ipv4Addr = Ipv4Addr::new(10, 78, 0, 100);
const EXAMPLE: &str = include_str!("../../src/lab/configurations/vip.crm");

pub(crate) struct Stage<'a> {
    pub(crate) lab: &'a Lab,
    pub(crate) cluster: &'a Cluster<'a>,
    pub(crate) prober: &'a Prober<'a>,
    pub(crate) vip: Ipv4Addr,
}

/// Runs `play` on a three-host cluster whose virtual IP is up.
fn on_stage(service_network: bool, play: impl FnOnce(&Stage<'_>)) {
    on_stage_of(3, service_network, play);
}

/// Runs `play` on a cluster of `hosts` hosts whose virtual IP is up.
pub(crate) fn on_stage_of(hosts: u8, service_network: bool, play: impl FnOnce(&Stage<'_>)) {
    let lab = lab_of(hosts, service_network);
    let vip = if service_network { SERVICE_VIP } else { VIP };
    let cluster = Cluster::bootstrap(&lab, None).unwrap();
    on_stage_with(&lab, &cluster, vip, play);
}

/// Runs `play` on three hosts connected by two networks, with the virtual IP on the second.
pub(crate) fn on_two_networks(play: impl FnOnce(&Stage<'_>)) {
    let lab = lab_of(3, true);
    let both = |name: &str| vec![lab.ip(name), lab.service_ip(name)];
    let cluster = Cluster::bootstrap_at(&lab, None, both).unwrap();
    on_stage_with(&lab, &cluster, SERVICE_VIP, play);
}

pub(crate) fn lab_of(hosts: u8, service_network: bool) -> Lab {
    lab_on(hosts, service_network, None)
}

/// Runs `play` on three hosts that each have a real file system. Skipped where that is unsupported.
pub(crate) fn on_file_systems(play: impl FnOnce(&Stage<'_>)) {
    on_file_systems_of(3, play);
}

/// Like [`on_file_systems`], with this number of hosts.
pub(crate) fn on_file_systems_of(hosts: u8, play: impl FnOnce(&Stage<'_>)) {
    let lab = lab_on(hosts, false, Some(std::env::temp_dir()));
    if let Err(e) = lab.file_systems() {
        return crate::skip(&e.to_string());
    }
    let cluster = Cluster::bootstrap(&lab, None).unwrap();
    on_stage_with(&lab, &cluster, VIP, play);
}

fn lab_on(hosts: u8, service_network: bool, disks: Option<PathBuf>) -> Lab {
    Lab::build(LabConfig {
        hosts,
        program: PathBuf::from(crate::program()),
        fence_delay: Duration::from_millis(5),
        service_network,
        disks,
    })
    .unwrap()
}

pub(crate) fn on_stage_with(
    lab: &Lab,
    cluster: &Cluster<'_>,
    vip: Ipv4Addr,
    play: impl FnOnce(&Stage<'_>),
) {
    cluster.await_all_online(30_000).unwrap();
    cluster
        .load(&EXAMPLE.replace(&VIP.to_string(), &vip.to_string()))
        .unwrap();
    let prober = Prober::start(lab, vip).unwrap();
    prober.await_reply(30_000).unwrap();
    play(&Stage {
        lab,
        cluster,
        prober: &prober,
        vip,
    });
}

impl Stage<'_> {
    pub(crate) fn active(&self) -> String {
        self.prober.await_reply(20_000).unwrap()
    }

    pub(crate) fn leader(&self) -> String {
        let mut leader = None;
        self.cluster
            .wait("a leader", 20_000, || {
                let on = self
                    .lab
                    .names()
                    .into_iter()
                    .filter(|name| self.lab.is_on(name));
                on.into_iter()
                    .any(|host| self.cluster.leader(&host).is_some())
            })
            .unwrap();
        for host in self.lab.names() {
            leader = leader.or_else(|| self.cluster.leader(&host));
        }
        leader.unwrap()
    }

    /// Disables fencing, and waits until the virtual IP's host has committed to the short lease.
    fn disable_fencing(&self) {
        let command = ["configure", "property", "stonith-enabled=false"];
        self.cluster.crm_on_any_host(&command).unwrap();
        let program = self.lab.program().display().to_string();
        let is_recorded = || {
            let cib = self
                .cluster
                .run("host1", &[&program, "cibadmin", "--query"]);
            cib.unwrap().out.contains(r#"short-lease-ms="1100""#)
        };
        self.cluster
            .wait("the short lease", 30_000, is_recorded)
            .unwrap();
    }

    /// Moves the virtual IP to a host.
    pub(crate) fn settle_on(&self, host: &str) {
        self.cluster
            .crm_on_any_host(&["resource", "move", "vip", host])
            .unwrap();
        self.cluster
            .wait("the move", 20_000, || {
                self.prober.active().as_deref() == Some(host)
            })
            .unwrap();
        self.cluster
            .crm_on_any_host(&["resource", "clear", "vip"])
            .unwrap();
    }

    /// Waits until another host replies steadily. Returns the client's outage in milliseconds.
    pub(crate) fn taken_over(&self, fault_us: u64, old: &str) -> f64 {
        self.cluster
            .wait("a takeover", 60_000, || {
                let record = self.prober.record();
                record
                    .first_takeover(fault_us, old)
                    .is_some_and(|a| boot_us() > a.at_us + 1_000_000)
            })
            .unwrap();
        let silence = self
            .prober
            .record()
            .longest_gap(fault_us - 100_000, boot_us());
        println!("outage {:.0} ms", silence.ms());
        silence.ms()
    }

    pub(crate) fn never_twice(&self) {
        assert_eq!(
            self.lab.overlap_us(self.vip),
            0,
            "two hosts had the address"
        );
        let record = self.prober.record();
        assert_eq!(
            record.count_conflicts(),
            0,
            "two hosts replied\n{}",
            record.describe_host_changes()
        );
    }

    /// Asserts that the power switch confirmed fencing before the new host took the address.
    pub(crate) fn fenced_before_takeover(&self, fault_us: u64, old: &str) {
        let confirmed = format!("switch: {old} has no power");
        let log = self.lab.switch_log();
        let (fenced_us, _) = log
            .iter()
            .find(|(at, text)| *at > fault_us && *text == confirmed)
            .unwrap_or_else(|| panic!("{old} was not fenced: {log:?}"));
        for host in self.lab.names().iter().filter(|name| *name != old) {
            for held in self
                .lab
                .address_holds(host, self.vip)
                .iter()
                .filter(|h| h.from_us > fault_us)
            {
                assert!(
                    held.from_us > *fenced_us,
                    "{host} took over before {old} was fenced"
                );
            }
        }
    }
}

fn failover_when_the_active_leader_crashes() {
    on_stage(false, |stage| {
        let leader = stage.leader();
        if stage.active() != leader {
            stage.settle_on(&leader);
        }
        crash(stage, &leader);
    });
}

fn failover_when_the_active_follower_crashes() {
    on_stage(false, |stage| {
        let leader = stage.leader();
        if stage.active() == leader {
            let other = stage
                .lab
                .names()
                .into_iter()
                .find(|name| *name != leader)
                .unwrap();
            stage.settle_on(&other);
        }
        crash(stage, &stage.active());
    });
}

fn crash(stage: &Stage<'_>, active: &str) {
    let fault_us = boot_us();
    stage.lab.crash(active).unwrap();
    let outage_ms = stage.taken_over(fault_us, active);
    assert!(outage_ms < 10_000.0);
    stage.fenced_before_takeover(fault_us, active);
    stage.never_twice();
    // The host reboots and rejoins without disturbing the service.
    let now = stage.active();
    stage.lab.boot(active).unwrap();
    stage.cluster.start_daemon(active).unwrap();
    stage.cluster.await_all_online(30_000).unwrap();
    assert_eq!(
        stage.active(),
        now,
        "stickiness keeps the address where it is"
    );
    stage.never_twice();
}

fn fencing_passes_over_a_node_without_descriptors() {
    on_stage(false, |stage| {
        let (cluster, leader) = (stage.cluster, stage.leader());
        let mut followers = stage.lab.names();
        followers.retain(|it| *it != leader);
        let (active, starved) = (&followers[0], &followers[1]);
        // The node on which the device is started is the first choice for running it.
        let placement = format!(
            "location vip-first vip 1000: {active}\n\
             location vip-not vip -inf: {starved}\n\
             location power-first power 1000: {starved}"
        );
        cluster.load(&placement).unwrap();
        let is_placed = || {
            let device = cluster.crm(&leader, &["resource", "locate", "power"]);
            device.is_ok_and(|it| it.contains(starved))
                && stage.prober.active().as_ref() == Some(active)
        };
        cluster.wait("the placement", 30_000, is_placed).unwrap();
        let pid = stage.lab.pid(&cluster.daemon(starved).unwrap()).unwrap();
        let limit = ["prlimit", "--nofile=3:", "--pid", &pid.to_string()];
        assert_eq!(cluster.run(starved, &limit).unwrap().code, 0);

        let fault_us = boot_us();
        stage.lab.crash(active).unwrap();
        // The fencing timeout is 60 s.
        assert!(stage.taken_over(fault_us, active) < 40_000.0);
        stage.fenced_before_takeover(fault_us, active);
        stage.never_twice();
    });
}

fn partitioned_host_is_fenced_before_takeover() {
    on_stage(false, |stage| {
        let active = stage.active();
        let fault_us = boot_us();
        stage.lab.cut(&active).unwrap();
        stage.taken_over(fault_us, &active);
        stage.fenced_before_takeover(fault_us, &active);
        stage.never_twice();
    });
}

fn partitioned_host_releases_the_address_before_takeover() {
    on_stage(true, |stage| {
        stage.disable_fencing();
        let active = stage.active();
        let fault_us = boot_us();
        stage.lab.cut_from_hosts(&active).unwrap();
        stage.taken_over(fault_us, &active);
        assert!(stage.lab.is_on(&active), "no host may be fenced");
        stage.never_twice();
        stage.lab.heal(&active).unwrap();
        stage.cluster.await_all_online(30_000).unwrap();
        stage.never_twice();
    });
}

fn killed_daemon_causes_no_outage() {
    on_stage(false, |stage| {
        let active = stage.active();
        let before_us = boot_us();
        stage.cluster.signal_daemon(&active, Signal::KILL).unwrap();
        thread::sleep(Duration::from_millis(200));
        stage.cluster.start_daemon(&active).unwrap();
        thread::sleep(Duration::from_secs(3));
        stage.cluster.await_all_online(30_000).unwrap();
        assert_eq!(stage.active(), active);
        let held = stage.lab.address_holds(&active, VIP);
        assert!(
            held.len() == 1 && held[0].until_us.is_none(),
            "the address was removed: {held:?}"
        );
        let silence = stage.prober.record().longest_gap(before_us, boot_us());
        println!("longest outage {:.0} ms", silence.ms());
        assert!(silence.ms() < 1000.0);
    });
}

fn frozen_daemon_is_fenced() {
    on_stage(false, |stage| {
        let active = stage.active();
        let fault_us = boot_us();
        stage.cluster.signal_daemon(&active, Signal::STOP).unwrap();
        stage.taken_over(fault_us, &active);
        stage.fenced_before_takeover(fault_us, &active);
        stage.never_twice();
    });
}

/// Fencing is disabled, and the frozen daemon cannot stop anything itself.
fn guard_stops_the_resources_of_a_frozen_daemon() {
    on_stage(true, |stage| {
        stage.disable_fencing();
        let active = stage.active();
        let fault_us = boot_us();
        stage.cluster.signal_daemon(&active, Signal::STOP).unwrap();
        stage.taken_over(fault_us, &active);
        assert!(stage.lab.is_on(&active), "no host may be fenced");
        stage.never_twice();
    });
}

/// Like `guard_stops_the_resources_of_a_frozen_daemon`, but the daemon freezes before it has seen
/// the resource's start complete.
fn guard_stops_a_resource_that_was_just_started() {
    on_stage(true, |stage| {
        stage.disable_fencing();
        let old = stage.active();
        let new = stage
            .lab
            .names()
            .into_iter()
            .find(|name| *name != old)
            .unwrap();
        let mut move_it = vec!["resource", "move", "vip"];
        move_it.push(&new);
        stage.cluster.crm_on_any_host(&move_it).unwrap();
        // The kernel reports the address before the agent has exited.
        let begun_us = boot_us();
        while stage.lab.address_holds(&new, stage.vip).is_empty() {
            assert!(
                boot_us() < begun_us + 20_000_000,
                "the address did not move"
            );
            thread::sleep(Duration::from_millis(1));
        }
        let fault_us = boot_us();
        stage.cluster.signal_daemon(&new, Signal::STOP).unwrap();
        stage.taken_over(fault_us, &new);
        assert!(stage.lab.is_on(&new), "no host may be fenced");
        stage.never_twice();
    });
}

fn last_host_stops_resources_without_quorum() {
    on_stage(false, |stage| {
        let active = stage.active();
        for host in stage.lab.names().iter().filter(|name| **name != active) {
            stage.lab.crash(host).unwrap();
        }
        let lost_us = boot_us();
        let gone = || {
            stage
                .lab
                .address_holds(&active, VIP)
                .last()
                .is_some_and(|h| h.until_us.is_some())
        };
        stage
            .cluster
            .wait("the last host to release the address", 30_000, gone)
            .unwrap();
        println!("released after {} ms", (boot_us() - lost_us) / 1000);
        assert!(stage.lab.is_on(&active));
    });
}

fn acknowledged_writes_survive_a_leader_change() {
    on_stage(false, |stage| {
        let leader = stage.leader();
        let writer = stage
            .lab
            .names()
            .into_iter()
            .find(|name| *name != leader)
            .unwrap();
        let counter = |value: &str| {
            format!(
                "<cluster_property_set id=\"tally\"><nvpair id=\"tally-count\" name=\"tally\" value=\"{value}\"/>\
                 </cluster_property_set>"
            )
        };
        // An increment reveals a write that is applied twice, which setting an attribute would not.
        let step = |host: &str, value: &str| {
            let tool = stage
                .lab
                .disk(host)
                .join("tools/cibadmin")
                .display()
                .to_string();
            let words = [
                &tool,
                "--modify",
                "--allow-create",
                "-o",
                "crm_config",
                "-X",
            ];
            let xml = counter(value);
            let argv: Vec<&str> = words.into_iter().chain([xml.as_str()]).collect();
            stage.cluster.run(host, &argv).unwrap()
        };
        let first = step(&writer, "0");
        assert_eq!(first.code, 0, "{}", first.err);
        let (end, progress) = (AtomicBool::new(false), AtomicUsize::new(0));
        let (acknowledged, counted, unknown) = thread::scope(|scope| {
            let writing = scope.spawn(|| {
                let (mut done, mut counted, mut unknown) = (Vec::new(), 0, 0);
                for number in 0.. {
                    if end.load(Ordering::Relaxed) {
                        break;
                    }
                    let (name, value) = (format!("write-{number}"), number.to_string());
                    let words = ["node", "attribute", &writer, "set", &name, &value];
                    if stage.cluster.crm(&writer, &words).is_ok() {
                        done.push(name);
                    }
                    match step(&writer, "value++").code {
                        0 => counted += 1,
                        _ => unknown += 1,
                    }
                    progress.store(done.len().min(counted), Ordering::Relaxed);
                }
                (done, counted, unknown)
            });
            let await_writes = || {
                let goal = progress.load(Ordering::Relaxed) + 10;
                let is_reached = || progress.load(Ordering::Relaxed) >= goal;
                stage.cluster.wait("ten more writes", 60_000, is_reached)
            };
            let waited = await_writes()
                .and_then(|()| Ok(stage.lab.crash(&leader)?))
                .and_then(|()| await_writes());
            end.store(true, Ordering::Relaxed);
            waited.unwrap();
            writing.join().unwrap()
        });
        println!(
            "{} names and {counted} steps acknowledged, {unknown} steps without an answer",
            acknowledged.len()
        );
        let xml = stage
            .cluster
            .crm_on_any_host(&["configure", "show", "xml"])
            .unwrap();
        for name in &acknowledged {
            let found = xml.matches(&format!("name=\"{name}\"")).count();
            assert_eq!(
                found, 1,
                "{name} was acknowledged and appears {found} times"
            );
        }
        let tally = xml.split("name=\"tally\" value=\"").nth(1).unwrap();
        let tally: usize = tally.split('"').next().unwrap().parse().unwrap();
        assert!(
            (counted..=counted + unknown).contains(&tally),
            "{counted} increments were acknowledged and {unknown} got no response, but {tally} were applied"
        );
    });
}

fn full_disk_degrades_a_node() {
    on_stage(false, |stage| {
        let (active, leader) = (stage.active(), stage.leader());
        let victim = stage
            .lab
            .names()
            .into_iter()
            .find(|name| *name != active && *name != leader);
        let victim = victim.expect("one of three hosts is an inactive follower");
        // Replace the disk with a small one that has the same contents.
        let disk = stage.lab.disk(&victim).display().to_string();
        stage.cluster.signal_daemon(&victim, Signal::KILL).unwrap();
        let line = format!(
            "set -e; mkdir /run/old; cp -a {disk}/. /run/old/; rm -f /run/old/*.sock; \
             mount -t tmpfs -o size=$(( $(du -sk /run/old | cut -f1) + 600 ))k none {disk}; cp -a /run/old/. {disk}/"
        );
        let done = stage.cluster.run(&victim, &["sh", "-c", &line]).unwrap();
        assert_eq!(done.code, 0, "{}", done.err);
        stage.cluster.start_daemon(&victim).unwrap();
        stage.cluster.await_all_online(30_000).unwrap();
        let fill = format!("cat /dev/zero > {disk}/filler 2>/dev/null; true");
        stage.cluster.run(&victim, &["sh", "-c", &fill]).unwrap();
        let is_degraded = || {
            let status = stage.cluster.crm(&active, &["status"]).unwrap();
            status.contains(&format!("node {victim}: degraded"))
        };
        for number in 0..400 {
            let value = format!("{number}-{}", "x".repeat(20_000));
            let words = ["node", "attribute", &active, "set", "filler", &value];
            stage.cluster.crm(&active, &words).unwrap();
            if is_degraded() {
                break;
            }
        }
        assert!(is_degraded(), "the full disk is not reported");
        stage.cluster.check_daemons().unwrap();
        let status = stage.cluster.crm(&victim, &["status"]).unwrap();
        assert!(status.contains("No space left"), "{status}");
        assert_eq!(stage.active(), active, "the other hosts must be unaffected");
        // The next daemon could not open the store, so a reload is refused.
        stage.cluster.signal_daemon(&victim, Signal::USR2).unwrap();
        let is_refused = || {
            let log = std::fs::read_to_string(stage.lab.log(&victim, "daemon")).unwrap();
            log.contains("refusing to reload")
        };
        let waited = stage.cluster.wait("the refusal", 30_000, is_refused);
        waited.unwrap();
        // With free space again, the same daemon catches up.
        let free = format!("rm {disk}/filler; mount -o remount,size=200m {disk}");
        stage.cluster.run(&victim, &["sh", "-c", &free]).unwrap();
        let has_recovered = || !is_degraded();
        let waited = stage.cluster.wait("the recovery", 60_000, has_recovered);
        waited.unwrap();
        stage.cluster.check_daemons().unwrap();
        stage.cluster.await_all_online(30_000).unwrap();
    });
}

fn cold_start() {
    on_stage(false, |stage| {
        for host in stage.lab.names() {
            stage.lab.crash(&host).unwrap();
        }
        for host in stage.lab.names() {
            stage.lab.boot(&host).unwrap();
        }
        thread::sleep(Duration::from_millis(500));
        let start_us = boot_us();
        for host in stage.lab.names() {
            stage.cluster.start_daemon(&host).unwrap();
        }
        stage.active();
        let record = stage.prober.record();
        let first = record.answers.iter().find(|a| a.at_us > start_us).unwrap();
        println!("first answer after {} ms", (first.at_us - start_us) / 1000);
        stage.cluster.await_all_online(30_000).unwrap();
        stage.never_twice();
    });
}
