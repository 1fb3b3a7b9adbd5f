//! Does for the chaos test's hosts what systemd and an administrator would: restarts daemons,
//! powers hosts on, and reboots those that fabric fencing has isolated.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use std::{io, thread};

use rustix::process::Signal;

use super::plan::{Action, DAEMON_STARTUP_MS};
use super::verdict::Disturbance;
use super::{ChaosTest, HarnessError};
use crate::clock::{self, Mono};

/// How long a host stays off.
const POWER_ON_DELAY_MS: u64 = 1_500;
/// How long an isolated host keeps running, so that its services could do harm if it were unfenced.
const REBOOT_DELAY_MS: u64 = 8_000;

/// What the supervisor knows about the hosts.
#[derive(Debug, Default)]
pub(super) struct Supervision {
    /// The host that the operator is removing and joining again. Its daemon is not restarted.
    pub(super) being_replaced: Option<String>,
    /// Hosts whose daemon the test has killed or reloaded.
    pub(super) expected_exits: BTreeSet<String>,
    /// Isolated hosts, with the time at which each is rebooted.
    pub(super) reboots: BTreeMap<String, Mono>,
    /// Powered-off hosts, with the time each was first seen off.
    off_since: BTreeMap<String, Mono>,
    exits: BTreeMap<String, DaemonExit>,
    /// Last time each host's disk was seen to reject writes.
    disk_failed_at: BTreeMap<String, Mono>,
}

/// The exit of a daemon that has not been restarted yet.
#[derive(Debug, Clone, Copy)]
struct DaemonExit {
    seen: Mono,
    /// Whether it completed a shutdown, so that its absence is no fault.
    is_clean: bool,
}

impl ChaosTest<'_> {
    /// Whether the host is powered on and its daemon is running.
    pub(super) fn is_healthy(&self, host: &str) -> bool {
        let daemon = self.cluster.daemon(host);
        self.lab.is_on(host) && daemon.is_some_and(|daemon| self.lab.is_running(&daemon))
    }

    /// Heals the faults whose time is up, and brings hosts and daemons back.
    pub(super) fn supervise_hosts(&mut self) -> Result<(), HarnessError> {
        let now = Mono::now();
        for host in self.lab.names() {
            if self.has_disk_fault(&host) {
                self.supervision.disk_failed_at.insert(host, now);
            }
        }
        self.heal_due_faults(now)?;
        for host in self.lab.switch.take_isolated_hosts() {
            self.print_progress(&format!("{host} is cut off from shared storage"))?;
            let reboots = &mut self.supervision.reboots;
            reboots.insert(host, now.plus(REBOOT_DELAY_MS));
        }
        for host in self.lab.names() {
            let reboots = &mut self.supervision.reboots;
            if reboots.get(&host).is_some_and(|at| *at <= now) {
                reboots.remove(&host);
                self.unless_off(&host, self.lab.crash(&host))?;
            }
            if self.is_healthy(&host) {
                continue;
            }
            match self.lab.is_on(&host) {
                true => self.supervise_exited_daemon(now, &host)?,
                false => self.supervise_powered_off_host(now, &host)?,
            }
        }
        Ok(())
    }

    fn supervise_powered_off_host(&mut self, now: Mono, host: &str) -> Result<(), HarnessError> {
        self.end_downtime(host, 0);
        if !self.supervision.off_since.contains_key(host) {
            self.print_progress(&format!("{host} is off"))?;
        }
        let since = self.supervision.off_since.entry(host.to_owned());
        if now.since(*since.or_insert(now)) < POWER_ON_DELAY_MS {
            return Ok(());
        }
        self.supervision.off_since.remove(host);
        self.print_progress(&format!("powering on {host}"))?;
        self.lab.boot(host)?;
        if !self.has_disk_fault(host) {
            self.free_disk(host);
        }
        self.start_service_manager(host)?;
        if self.supervision.being_replaced.as_deref() != Some(host) {
            self.start_daemon(host)?;
        }
        Ok(())
    }

    fn supervise_exited_daemon(&mut self, now: Mono, host: &str) -> Result<(), HarnessError> {
        let is_being_replaced = self.supervision.being_replaced.as_deref() == Some(host);
        let is_expected = self.supervision.expected_exits.contains(host);
        if !self.supervision.exits.contains_key(host) {
            let daemon = self.cluster.daemon(host);
            let code = daemon.and_then(|it| self.lab.wait_for_exit(&it, Duration::ZERO).ok());
            let exit = DaemonExit {
                seen: now,
                is_clean: is_being_replaced && code == Some(0),
            };
            self.supervision.exits.insert(host.to_owned(), exit);
            if !is_expected && !is_being_replaced {
                self.classify_daemon_exit(now, host)?;
            }
        }
        // Same restart delay as in our systemd unit.
        let delay_ms = if is_expected { 100 } else { 1_000 };
        if !is_being_replaced && now.since(self.supervision.exits[host].seen) >= delay_ms {
            self.start_daemon(host)?;
        }
        Ok(())
    }

    /// Classifies a daemon exit that the test did not cause.
    fn classify_daemon_exit(&mut self, now: Mono, host: &str) -> io::Result<()> {
        if self.is_losing_power(host) {
            return Ok(());
        }
        let log = self.log_tail(host, 12);
        if log.contains("resources in time: killed it") {
            // The daemon was paused or starved, so the guard acted as designed.
            self.report.guard_acted += 1;
            return self.print_progress(&format!("{host}: the guard killed the daemon"));
        }
        // Also accept a disk fault that ended recently. The daemon takes a moment to exit, so the
        // disk may be healed before the exit is seen.
        let failed_at = self.supervision.disk_failed_at.get(host);
        if failed_at.is_some_and(|at| now.since(*at) < 2_000) {
            return self.print_progress(&format!(
                "{host}: the daemon exited because disk writes failed"
            ));
        }
        self.record_violation(format!("the daemon on {host} exited unexpectedly:\n{log}"))
    }

    /// Records the time without a daemon, which ends in `remaining_ms`, as an interruption.
    fn end_downtime(&mut self, host: &str, remaining_ms: u64) {
        if let Some(exit) = self.supervision.exits.remove(host)
            && !exit.is_clean
        {
            let (host, until_us) = (host.to_owned(), clock::boot_us() + remaining_ms * 1000);
            let interruption = Disturbance::Interruption { host, until_us };
            self.disturbances.push((exit.seen.0 * 1000, interruption));
        }
    }

    fn start_daemon(&mut self, host: &str) -> Result<(), HarnessError> {
        self.end_downtime(host, DAEMON_STARTUP_MS);
        self.supervision.expected_exits.remove(host);
        self.unless_off(host, self.cluster.start_daemon(host))
    }

    /// Starts the process that launches services outside the cluster's cgroups.
    pub(super) fn start_service_manager(&self, host: &str) -> Result<(), HarnessError> {
        let program = self.lab.program();
        let program = program.to_string_lossy();
        let argv = [&*program, "lab-ledger", "manager"];
        let started = self.lab.start(host, "manager", &argv, &[]);
        self.unless_off(host, started.map(drop))
    }

    /// Restarts a daemon as `systemctl reload systole` does.
    pub(super) fn reload(&mut self, host: &str) -> Result<(), HarnessError> {
        if !self.is_healthy(host) {
            return Ok(());
        }
        self.print_progress(&format!("operator on {host}: reload the daemon"))?;
        self.operator.count(Action::Reload);
        self.supervision.expected_exits.insert(host.to_owned());
        self.signal(host, Signal::USR2)
    }

    /// Whether a daemon refused its latest reload, as it must while it could not rejoin.
    pub(super) fn has_refused_reload(&self, host: &str) -> bool {
        let log = std::fs::read_to_string(self.lab.log(host, "daemon")).unwrap_or_default();
        let restarted = log.rfind("restarting the daemon");
        log.rfind("the next daemon could not rejoin") > restarted
    }

    pub(super) fn signal(&self, host: &str, signal: Signal) -> Result<(), HarnessError> {
        self.unless_off(host, self.cluster.signal_daemon(host, signal))
    }

    /// Ignores the failure of an operation on a host that the fence device has just powered off.
    pub(super) fn unless_off(
        &self,
        host: &str,
        done: Result<(), impl Into<HarnessError>>,
    ) -> Result<(), HarnessError> {
        match done {
            Err(_) if self.is_losing_power(host) => Ok(()),
            done => done.map_err(Into::into),
        }
    }

    /// Whether the host is off, or soon will be because the switch is killing its processes.
    fn is_losing_power(&self, host: &str) -> bool {
        let until = Mono::now().plus(5_000);
        while !self.lab.switch.is_powered(host) && self.lab.is_on(host) && Mono::now() < until {
            thread::sleep(Duration::from_millis(5));
        }
        !self.lab.is_on(host)
    }
}
