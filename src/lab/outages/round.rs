//! One round of the outage test: two addresses, a power cut and the recovery. Meanwhile,
//! powered-off hosts are booted and exited daemons are restarted, as in a data centre.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{self, Write};
use std::net::Ipv4Addr;
use std::thread;
use std::time::Duration;

use super::super::cluster::{Cluster, ClusterError, Prober};
use super::super::disk_freezer::StallTiming;
use super::super::error::HarnessError;
use super::super::lab::Lab;
use super::super::suspicions::{LEASE_LOST, LogTailer};
use super::{Harm, Round};
use crate::clock::{self, Mono};

/// Polling interval.
const TICK: Duration = Duration::from_millis(50);
/// How long the new host must keep replying. Also the minimum observation time for healthy hosts
/// after their disks resume.
const STEADY_MS: u64 = 3_000;
/// Timeout for the takeover.
const TAKEOVER_TIMEOUT_MS: u64 = 30_000;
/// Time limit for the cluster to settle.
const SETTLE_TIMEOUT_MS: u64 = 60_000;

/// The cluster under test and the observations so far.
pub(super) struct OutageTest<'a> {
    lab: &'a Lab,
    cluster: &'a Cluster<'a>,
    /// Whether background writers load the disks.
    busy: bool,
    logs: LogTailer<'a>,
    /// Powered-off hosts, with the time each was first seen off.
    off_since: BTreeMap<String, Mono>,
    /// Hosts whose daemon exited, with the time at which each exit was first seen.
    exited_since: BTreeMap<String, Mono>,
    /// Harm to healthy hosts observed in this round.
    harm: Vec<Harm>,
}

/// An address with its own prober.
struct ProbedAddress<'a> {
    id: String,
    ip: Ipv4Addr,
    host: String,
    prober: Prober<'a>,
}

impl<'a> OutageTest<'a> {
    pub(super) fn new(
        lab: &'a Lab,
        cluster: &'a Cluster<'a>,
        busy: bool,
    ) -> Result<Self, HarnessError> {
        let test = Self {
            lab,
            cluster,
            busy,
            logs: LogTailer::new(lab),
            off_since: BTreeMap::new(),
            exited_since: BTreeMap::new(),
            harm: Vec::new(),
        };
        for host in lab.names() {
            test.start_disk_load(&host)?;
        }
        Ok(test)
    }

    fn start_disk_load(&self, host: &str) -> Result<(), HarnessError> {
        if self.busy {
            self.lab.keep_disk_busy(host)?;
        }
        Ok(())
    }

    pub(super) fn run_round(
        &mut self,
        number: u32,
        leader: bool,
        stall_ms: u64,
    ) -> Result<Round, HarnessError> {
        let current_leader = self.await_leader()?;
        let followers: Vec<String> = self
            .lab
            .names()
            .into_iter()
            .filter(|h| *h != current_leader)
            .collect();
        let lost = if leader {
            current_leader
        } else {
            followers[number as usize / 2 % followers.len()].clone()
        };
        let others: Vec<String> = self
            .lab
            .names()
            .into_iter()
            .filter(|h| *h != lost)
            .collect();
        let other = &others[number as usize / 2 % others.len()];
        let failing = self.create_address("lost", number, 101, &lost)?;
        let healthy = self.create_address("other", number, 102, other)?;
        let constraints = [failing.constraint_id(), healthy.constraint_id()];
        let args = [
            "-w",
            "configure",
            "delete",
            &constraints[0],
            &constraints[1],
        ];
        self.cluster.crm_on_any_host(&args)?;
        // Random delay, so that the fault is not in phase with any timer.
        thread::sleep(Duration::from_millis(300 + clock::boot_us() % 700));
        let load = load_average();
        self.logs.new_suspicions();
        self.harm.clear();

        if stall_ms > 0 {
            self.lab.stall_disks(&others, StallTiming::once(stall_ms))?;
        }
        let fault_us = clock::boot_us();
        self.lab.crash(&lost)?;
        let back = self.await_takeover(&failing, fault_us, stall_ms)?;
        let outage = failing
            .prober
            .record()
            .longest_gap(fault_us - 100_000, clock::boot_us());
        self.lab.boot(&lost)?;
        self.cluster.start_daemon(&lost)?;
        self.start_disk_load(&lost)?;
        self.settle()?;

        let gap = healthy
            .prober
            .record()
            .longest_gap(fault_us - 100_000, clock::boot_us());
        self.record_harm(&others, &failing, &healthy, fault_us);
        let resources = [failing.id.clone(), healthy.id.clone()];
        failing.prober.stop()?;
        healthy.prober.stop()?;
        let args = [
            "-F",
            "-w",
            "configure",
            "delete",
            &resources[0],
            &resources[1],
        ];
        self.cluster.crm_on_any_host(&args)?;
        Ok(Round {
            lost,
            leader,
            stall_ms,
            outage_ms: outage.ms(),
            back,
            other_silence_ms: gap.ms(),
            harm: self.harm.clone(),
            load,
        })
    }

    /// Waits until all hosts agree on the leader, and returns it.
    fn await_leader(&self) -> Result<String, ClusterError> {
        let names = self.lab.names();
        let reported_leaders = || {
            names
                .iter()
                .map(|host| self.cluster.leader(host))
                .collect::<BTreeSet<_>>()
        };
        let agreed =
            || reported_leaders().len() == 1 && reported_leaders().iter().all(Option::is_some);
        self.cluster
            .wait("agreement on a leader", SETTLE_TIMEOUT_MS, agreed)?;
        Ok(reported_leaders()
            .into_iter()
            .flatten()
            .next()
            .unwrap_or_default())
    }

    /// Creates an address resource on a host and waits until it replies.
    fn create_address(
        &self,
        what: &str,
        number: u32,
        first: u8,
        host: &str,
    ) -> Result<ProbedAddress<'a>, HarnessError> {
        let id = format!("{what}-{number}");
        let last = first + 2 * u8::try_from(number % 60).unwrap_or_default();
        let ip = Ipv4Addr::new(10, 77, 0, last);
        let watched = ProbedAddress {
            prober: Prober::start(self.lab, ip)?,
            host: host.to_owned(),
            ip,
            id,
        };
        let (id, constraint) = (&watched.id, watched.constraint_id());
        self.cluster.load(&format!(
            "primitive {id} ocf:systole:IPaddr2 params ip={ip} cidr_netmask=24 \
             op start interval=0 timeout=20s op stop interval=0 timeout=20s op monitor interval=10s timeout=20s\n\
             location {constraint} {id} inf: {host}\n"
        ))?;
        self.cluster
            .wait(&format!("{ip} on {host}"), SETTLE_TIMEOUT_MS, || {
                watched.prober.active().as_deref() == Some(host)
            })?;
        Ok(watched)
    }

    /// Waits for the takeover. Returns whether another host replied steadily.
    fn await_takeover(
        &mut self,
        failing: &ProbedAddress<'_>,
        fault_us: u64,
        stall_ms: u64,
    ) -> Result<bool, HarnessError> {
        let started = Mono::now();
        let (earliest, deadline) = (
            started.plus(stall_ms + STEADY_MS),
            started.plus(stall_ms + TAKEOVER_TIMEOUT_MS),
        );
        loop {
            self.supervise_hosts(Some(&failing.host))?;
            let (now, now_us) = (Mono::now(), clock::boot_us());
            let record = failing.prober.record();
            let first = record.first_takeover(fault_us, &failing.host);
            let steady = first.is_some_and(|first| now_us > first.at_us + STEADY_MS * 1000)
                && record
                    .answers
                    .last()
                    .is_some_and(|last| now_us < last.at_us + 200_000);
            if now >= deadline || (steady && now >= earliest) {
                return Ok(steady);
            }
            thread::sleep(TICK);
        }
    }

    /// Waits until every host sees all hosts online. On timeout, power-cycles all hosts once.
    fn settle(&mut self) -> Result<(), HarnessError> {
        if self.is_settled(SETTLE_TIMEOUT_MS)? {
            return Ok(());
        }
        let views = self.lab.names().into_iter();
        let views =
            views.map(|host| format!("{host} sees {}", self.cluster.online(&host).join(" ")));
        self.harm
            .push(Harm::Unsettled(views.collect::<Vec<_>>().join("; ")));
        self.save_logs()?;
        for host in self.lab.names() {
            self.lab.crash(&host)?;
        }
        if self.is_settled(SETTLE_TIMEOUT_MS)? {
            return Ok(());
        }
        Err(
            io::Error::other("the cluster did not settle, even after all hosts were power-cycled")
                .into(),
        )
    }

    fn is_settled(&mut self, limit_ms: u64) -> Result<bool, HarnessError> {
        let until = Mono::now().plus(limit_ms);
        let names = self.lab.names();
        while Mono::now() < until {
            self.supervise_hosts(None)?;
            if names
                .iter()
                .all(|host| self.cluster.online(host).len() == names.len())
            {
                return Ok(true);
            }
            thread::sleep(TICK);
        }
        Ok(false)
    }

    /// Boots powered-off hosts and restarts exited daemons, as a service manager would.
    fn supervise_hosts(&mut self, lost: Option<&str>) -> Result<(), HarnessError> {
        let now = Mono::now();
        for host in self.lab.names() {
            if lost == Some(host.as_str()) {
                continue;
            }
            let runs = |job| self.lab.is_running(&job);
            if !self.lab.is_on(&host) {
                self.exited_since.remove(&host);
                let since = *self.off_since.entry(host.clone()).or_insert(now);
                if now.since(since) >= 1_500 {
                    self.off_since.remove(&host);
                    self.lab.boot(&host)?;
                    self.cluster.start_daemon(&host)?;
                    self.start_disk_load(&host)?;
                }
            } else if !self.cluster.daemon(&host).is_some_and(runs) {
                let known = self.exited_since.contains_key(&host);
                let since = *self.exited_since.entry(host.clone()).or_insert(now);
                if !known {
                    self.harm.push(Harm::DaemonEnded(host.clone()));
                }
                if now.since(since) >= 1_000 {
                    self.exited_since.remove(&host);
                    self.cluster.start_daemon(&host)?;
                }
            }
        }
        Ok(())
    }

    /// Records any harm to healthy hosts since the fault.
    fn record_harm(
        &mut self,
        others: &[String],
        failing: &ProbedAddress<'_>,
        healthy: &ProbedAddress<'_>,
        fault_us: u64,
    ) {
        let suspicions = self.logs.new_suspicions().into_iter();
        let lost_lease: BTreeSet<String> = suspicions
            .filter(|(host, what)| others.contains(host) && what.starts_with(LEASE_LOST))
            .map(|(host, _)| host)
            .collect();
        self.harm
            .extend(lost_lease.into_iter().map(Harm::LeaseLost));
        for (at_us, text) in self.lab.switch_log() {
            let cut = others
                .iter()
                .find(|host| text.ends_with(&format!("{host} has no power")));
            if let Some(host) = cut.filter(|_| at_us > fault_us) {
                self.harm.push(Harm::Fenced(host.clone()));
            }
        }
        let held = self.lab.address_holds(&healthy.host, healthy.ip);
        if held
            .iter()
            .any(|held| held.until_us.is_some_and(|until| until > fault_us))
        {
            let here = self.lab.holders(healthy.ip) == [healthy.host.clone()];
            let harm = if here { Harm::Stopped } else { Harm::Moved };
            self.harm.push(harm(healthy.host.clone()));
        }
        for it in [failing, healthy] {
            let overlap = self.lab.overlaps(it.ip).into_iter();
            for overlap in
                overlap.filter(|overlap| overlap.from_us > fault_us && overlap.for_us >= 1000)
            {
                let hosts = overlap.hosts.join(" and ");
                self.harm
                    .push(Harm::HeldTwice(format!("{} on {hosts}", it.ip)));
            }
        }
    }

    /// Saves the full log of each host.
    pub(super) fn save_logs(&self) -> io::Result<()> {
        let log_dir = std::env::temp_dir().join("systole-outages");
        fs::create_dir_all(&log_dir)?;
        for host in self.lab.names() {
            fs::copy(
                self.lab.log(&host, "daemon"),
                log_dir.join(format!("{host}.log")),
            )?;
        }
        writeln!(io::stderr(), "the logs so far are in {}", log_dir.display())
    }
}

impl ProbedAddress<'_> {
    /// Returns the ID of the location constraint that placed the address on its host.
    fn constraint_id(&self) -> String {
        format!("{}-there", self.id)
    }
}

fn load_average() -> f64 {
    let text = fs::read_to_string("/proc/loadavg").unwrap_or_default();
    let first = text.split(' ').next().and_then(|word| word.parse().ok());
    first.unwrap_or_default()
}
