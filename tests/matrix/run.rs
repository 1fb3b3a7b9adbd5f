//! Runs one cell, and judges it by the ledger that the services write.
//!
//! ```text
//! set up -> state of the activity -> fault -> event of the activity -> observe
//!        -> sequel -> observe -> repair, if anything is still down -> observe
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::thread;

use regex::Regex;
use systole_host::clock::boot_us;
use systole_lab::ledger::{Ledger, Run};

use crate::cell::{Activity, Cell, Fencing, Place, Sequel, Topology};
use crate::faults::Impact;
use crate::hosts::{Hosts, LedgerFile, SHARED, set_file};
use crate::setup::{POLL, SETUP_LIMIT_S, load_command, note};
use crate::situation::{HostSet, Situation};
use crate::verdict::{self, SERVICES, is_serving};

/// The virtual address.
const ADDRESS: &str = "10.77.0.100";
/// The bound on a recovery, in seconds. It allows for two operations that time out, or a degraded
/// node, and then a fencing.
const RECOVERY_LIMIT_S: u64 = 90;
/// How long a recovery may wait for an unrelated action, in seconds.
const ISOLATION_LIMIT_S: u64 = 40;
/// Time for status and doctor to report a change, in seconds.
const REPORT_LIMIT_S: u64 = 45;
/// How long a fault acts before it is judged, in seconds: twice the `node-loss-timeout`.
const HOLD_S: u64 = 10;
/// How long services must keep running to count as recovered, in seconds.
const STABLE_S: u64 = 4;
/// How long a host stays off during the repair, in seconds. A fence agent must see it off.
const BOOT_DELAY_S: u64 = 5;

/// A cell in progress.
pub(crate) struct CellRun<'a> {
    hosts: &'a Hosts,
    cell: Cell,
    situation: Situation,
    ledger: Ledger,
    ledger_file: LedgerFile,
    /// The service processes that ran before the fault and have not been found stopped.
    original: Vec<Run>,
    /// The findings of `crm doctor` before the fault.
    usual_findings: BTreeSet<String>,
    /// The fenced hosts that have been judged.
    judged_fencings: usize,
    /// Whether a host that has no power is booted again.
    is_repairing: bool,
    boots_due_us: BTreeMap<String, u64>,
    /// The violated properties, each as `PROPERTY: evidence`.
    violations: Vec<String>,
}

fn after_s(seconds: u64) -> u64 {
    boot_us() + seconds * 1_000_000
}

impl<'a> CellRun<'a> {
    /// Runs a cell and returns the violations. Panics if the cell cannot be set up.
    pub(crate) fn run(hosts: &'a Hosts, cell: Cell) -> Vec<String> {
        let members = hosts.lab.names().into_iter();
        let mut run = Self {
            hosts,
            cell,
            situation: Situation {
                cell,
                members: members.take(cell.topology.members().into()).collect(),
                witness: (cell.topology == Topology::Witness).then(|| "host3".to_owned()),
                targets: HostSet::new(),
                lost: HostSet::new(),
                departed: HostSet::new(),
                killed: None,
                is_in_maintenance: false,
            },
            ledger: Ledger::default(),
            ledger_file: LedgerFile::open(),
            original: Vec::new(),
            usual_findings: BTreeSet::new(),
            judged_fencings: 0,
            is_repairing: false,
            boots_due_us: BTreeMap::new(),
            violations: Vec::new(),
        };
        let leader = run.form_cluster();
        let active = run.assign_roles(&leader);
        run.start_services(&active);
        run.begin_state();
        run.play(&active);
        run.tick();
        let overlaps = verdict::overlaps(&run.ledger);
        overlaps.iter().for_each(|it| run.violate("overlap", it));
        run.violations
    }

    fn play(&mut self, active: &str) {
        self.begin_fault();
        self.run_event(active);
        self.observe();
        match self.cell.sequel {
            Sequel::Nothing => self.check_fault_is_reported(),
            Sequel::ServiceDies => self.kill_service(),
            Sequel::NodeOff | Sequel::NodeCut => self.lose_node(),
            Sequel::Recovers => {}
        }
        if !matches!(self.cell.sequel, Sequel::Nothing | Sequel::Recovers) {
            self.observe();
        }
        if self.situation.is_in_maintenance && self.leave_maintenance() {
            self.observe();
        }
        let is_down = SERVICES.iter().any(|it| self.host_of(it).is_none());
        if is_down || self.cell.sequel == Sequel::Recovers {
            self.repair();
        }
    }

    // --- Waiting and commands ---

    fn violate(&mut self, property: &str, evidence: &str) {
        note(&format!("violated {property}"));
        self.violations.push(format!("{property}: {evidence}"));
    }

    /// Reads new ledger entries, and does what the hosts' firmware would.
    fn tick(&mut self) {
        self.ledger_file.read_into(&mut self.ledger);
        self.hosts.finish_shutdowns();
        for host in &self.situation.members {
            if !self.is_repairing || self.hosts.lab.is_on(host) {
                continue;
            }
            let due_us = self.boots_due_us.entry(host.clone());
            if *due_us.or_insert(after_s(BOOT_DELAY_S)) <= boot_us() {
                self.boots_due_us.remove(host);
                note(&format!("booting {host}"));
                self.hosts.boot(host);
            }
        }
    }

    /// Returns whether the condition came true in time.
    fn wait(&mut self, limit_s: u64, mut condition: impl FnMut(&Self) -> bool) -> bool {
        let end_us = after_s(limit_s);
        loop {
            self.tick();
            if condition(self) {
                return true;
            }
            if boot_us() >= end_us {
                return false;
            }
            thread::sleep(POLL);
        }
    }

    /// Like `wait`, for a condition that runs commands.
    fn poll(&mut self, limit_s: u64, mut condition: impl FnMut(&Self) -> bool) -> bool {
        self.wait(limit_s, |run| {
            let is_met = condition(run);
            thread::sleep(POLL * if is_met { 0 } else { 4 });
            is_met
        })
    }

    /// Runs an operator's command, which may fail because of the fault.
    fn attempt(&self, host: &str, code: &str) -> bool {
        let output = self.hosts.shell(host, 20, code);
        let error = output.err.lines().next().unwrap_or_default();
        note(&format!("{host}: {code}: status {} {error}", output.code));
        output.code == 0
    }

    /// Returns the host on which an operator would work: the healthiest one.
    fn console(&self) -> String {
        let situation = &self.situation;
        let rank = |host: &&String| {
            (
                !self.hosts.has_booted(host),
                !self.is_repairing && !situation.works(host),
                situation.witness.as_ref() == Some(host),
                situation.targets.contains(*host),
            )
        };
        situation.members.iter().min_by_key(rank).unwrap().clone()
    }

    /// Returns the process that provides a service on a host that has not been taken away.
    fn provider(&self, service: &str) -> Option<&Run> {
        let (now_us, situation) = (boot_us(), &self.situation);
        let is_gone = |host| situation.lost.contains(host) || situation.departed.contains(host);
        let mut runs = self.ledger.live_runs(now_us);
        runs.find(|run| {
            run.service == service
                && run.stopping_us.is_none()
                && run.state_at(now_us).is_some_and(|it| is_serving(run, it))
                && self.hosts.lab.is_on(&run.host)
                && (self.is_repairing || !is_gone(&run.host))
        })
    }

    fn host_of(&self, service: &str) -> Option<String> {
        self.provider(service).map(|run| run.host.clone())
    }

    /// Waits until each service has been provided by one process for [`STABLE_S`] from now on.
    /// Returns those that have not.
    fn await_services(&mut self, limit_s: u64, services: &[&'static str]) -> Vec<&'static str> {
        let (began_us, mut missing) = (boot_us(), Vec::new());
        self.wait(limit_s + STABLE_S, |run| {
            let is_stable = |service: &str| {
                let span = run.provider(service).and_then(|it| it.spans.last());
                span.is_some_and(|it| {
                    it.until_us >= it.from_us.max(began_us) + STABLE_S * 1_000_000
                })
            };
            missing = services.to_vec();
            missing.retain(|it| !is_stable(it));
            missing.is_empty()
        });
        missing
    }

    // --- Setup ---

    /// Boots the hosts, installs the cluster, and returns its leader.
    fn form_cluster(&self) -> String {
        let names = self.hosts.lab.names();
        if self.cell.fault.dependency == "cgroups" {
            (names.iter()).for_each(|it| self.hosts.set_fault(it, &self.cell.fault, true));
        }
        self.hosts.boot_all(&names);
        note("booted");
        let members = Vec::from_iter(self.situation.members.clone());
        let witness = self.situation.witness.as_deref();
        self.hosts.form_cluster(&members, witness)
    }

    /// Chooses the hosts that get the fault, and returns the one that runs the services.
    fn assign_roles(&mut self, leader: &str) -> String {
        let situation = &mut self.situation;
        let mut nodes: Vec<String> = situation.members.iter().cloned().collect();
        nodes.retain(|it| situation.witness.as_ref() != Some(it));
        // The leader has another role only if there are too few nodes, or if the cell says so.
        nodes.sort_by_key(|it| it == leader);
        if self.cell.place == Place::Leader && !self.cell.sequel.loses_node() {
            nodes.reverse();
        }
        situation.targets = match self.cell.place {
            Place::Active => [nodes[0].clone()].into(),
            Place::Idle => [nodes[1].clone()].into(),
            Place::Leader => [leader.to_owned()].into(),
            Place::Witness => situation.witness.iter().cloned().collect(),
            // A witness has no fence device.
            Place::All if self.cell.fault.dependency == "device" => (situation.members.iter())
                .filter(|it| situation.witness.as_ref() != Some(it))
                .cloned()
                .collect(),
            Place::All => situation.members.clone(),
        };
        let (active, targets) = (nodes.swap_remove(0), &situation.targets);
        note(&format!(
            "leader {leader}, active {active}, fault on {targets:?}"
        ));
        active
    }

    fn start_services(&mut self, active: &str) {
        let has_device = self.cell.fencing == Fencing::Ipmi;
        let mut text = format!(
            "property stonith-enabled={has_device}
             rsc_defaults resource-stickiness=1000 migration-threshold=2 shared-storage=true
             op_defaults timeout=15s
             primitive app ocf:matrix:Writer params value=1 op monitor interval=3s
             primitive unit systemd:writer op monitor interval=3s
             primitive db ocf:matrix:Writer meta stop-grace=20s op notify timeout=5s \
                 op monitor interval=3s role=Promoted op monitor interval=10s role=Unpromoted
             clone db-clone db meta promotable=true notify=true
             location db-promotable db-clone rule $role=Promoted 10: defined #uname
             primitive vip ocf:systole:IPaddr2 \
                 params ip={ADDRESS} cidr_netmask=24 nic=eth0 check_link_status=false \
                 op monitor interval=3s
             location home-db db-clone role=Promoted 100: {active}
             location home {{ app unit vip }} 100: {active}\n"
        );
        if matches!(self.cell.activity, Activity::LongStart | Activity::LongStop) {
            let role = match self.cell.activity {
                Activity::LongStart => "Stopped",
                _ => "Started",
            };
            text += &format!(
                "primitive long ocf:matrix:Writer meta target-role={role} \
                     op start timeout=1h op stop timeout=1h
                 location long-only long rule -inf: #uname ne {active}\n"
            );
        }
        // The monitor of a device costs much CPU, so it is frequent only where it matters.
        let interval = match self.cell.fault.dependency {
            "device" => "10s",
            _ => "10m",
        };
        for host in self.hosts.lab.names() {
            if has_device && self.situation.witness.as_ref() != Some(&host) {
                let device = self.hosts.start_bmc(&host);
                text += &format!("{device} op start timeout=60s op monitor interval={interval}\n");
            }
        }
        self.hosts.require("host1", load_command(&text));
        if self.cell.topology == Topology::Two {
            self.hosts
                .require("host1", "systole crm cluster two-node on");
        }
        let is_home = |run: &Self| {
            SERVICES
                .iter()
                .all(|it| run.host_of(it).as_deref() == Some(active))
        };
        assert!(
            self.wait(SETUP_LIMIT_S, is_home),
            "the services did not start on {active}"
        );
        // A preference would move the services back, which is no fault but looks like one.
        self.hosts
            .require("host1", "systole crm -F -w configure delete home home-db");
        self.usual_findings = self
            .doctor("host1", SETUP_LIMIT_S)
            .expect("crm doctor failed");
        self.tick();
        self.original = self.ledger.live_runs(boot_us()).cloned().collect();
        self.original.retain(|run| run.service != "long");
        note("services run");
    }

    /// Begins an activity that lasts.
    fn begin_state(&mut self) {
        let action = match self.cell.activity {
            Activity::LongStart => "start",
            Activity::LongStop => "stop",
            Activity::Maintenance => {
                self.hosts.require(
                    "host1",
                    "systole crm -w configure property maintenance-mode=true",
                );
                self.situation.is_in_maintenance = true;
                return;
            }
            _ => return,
        };
        set_file(&Path::new(SHARED).join("long-held"), Some(""));
        self.hosts
            .require("host1", &format!("systole crm resource {action} long"));
        let has_begun = |_: &Self| Path::new(SHARED).join("long-begun").exists();
        assert!(
            self.wait(SETUP_LIMIT_S, has_begun),
            "the {action} did not begin"
        );
    }

    /// Lets a long start or stop end. Returns whether there was one.
    fn end_long_action(&self) -> bool {
        std::fs::remove_file(Path::new(SHARED).join("long-held")).is_ok()
    }

    // --- The fault and what follows ---

    fn begin_fault(&mut self) {
        let hold = Path::new(SHARED).join("boot-held");
        if self.cell.activity == Activity::ColdBoot {
            let members: Vec<String> = self.situation.members.iter().cloned().collect();
            note("power cut");
            members.iter().for_each(|it| self.hosts.power_off(it));
            self.original.clear();
            set_file(&hold, Some(""));
            self.hosts.boot_all(&members);
        }
        note("fault begins");
        for host in &self.situation.targets {
            self.hosts.set_fault(host, &self.cell.fault, true);
        }
        set_file(&hold, None);
        if matches!(self.cell.fault.action(), Some("reload" | "meta-data")) {
            self.attempt(
                &self.console(),
                "systole crm -F resource param app set value 2",
            );
        }
    }

    /// Performs an activity that is an event.
    fn run_event(&mut self, active: &str) {
        let members = self.situation.members.clone();
        match self.cell.activity {
            Activity::Reload => {
                for host in &self.situation.targets {
                    self.attempt(host, "systemctl reload systole");
                    self.attempt(host, "/mnt/await-daemon");
                }
            }
            Activity::Upgrade => {
                for host in &members {
                    self.attempt(host, "/mnt/reinstall");
                    self.attempt(host, "/mnt/await-daemon");
                }
            }
            Activity::ShutdownOne => self.shut_down(&[active.to_owned()].into()),
            Activity::ShutdownAll => self.shut_down(&members),
            Activity::Join => {
                let newcomer = self.hosts.lab.names().pop().unwrap();
                let token = self.hosts.shell(&self.console(), 20, "systole token");
                if token.code == 0 {
                    self.attempt(&newcomer, &self.hosts.join_command(&newcomer, &token.out));
                }
            }
            Activity::Removal => {
                let is_spared =
                    |it: &&String| *it == active || self.situation.targets.contains(*it);
                let leaver = members.iter().min_by_key(is_spared).unwrap().clone();
                self.shut_down(&[leaver.clone()].into());
                let remove = format!("systole crm cluster remove --yes {leaver}");
                if self.attempt(&self.console(), &remove) {
                    self.situation.members.remove(&leaver);
                }
            }
            _ => {}
        }
    }

    fn shut_down(&mut self, hosts: &HostSet) {
        self.situation.departed.extend(hosts.iter().cloned());
        for host in hosts {
            // This is `systemctl poweroff`, but needs neither D-Bus nor space in `/run`.
            self.attempt(host, "kill -s RTMIN+4 1");
        }
        let are_off = |run: &Self| hosts.iter().all(|it| !run.hosts.lab.is_on(it));
        let is_owed = (hosts.iter()).all(|host| {
            SERVICES
                .iter()
                .all(|it| self.situation.must_stop_cleanly(it, host))
        });
        let limit_s = if is_owed { RECOVERY_LIMIT_S } else { HOLD_S };
        if !self.wait(limit_s, are_off) && is_owed {
            let evidence = format!("the shutdown of {hosts:?} took more than {limit_s} s");
            return self.violate("progress", &evidence);
        }
        for run in self.original.clone() {
            if self.situation.must_stop_cleanly(&run.service, &run.host)
                && !self.hosts.lab.is_on(&run.host)
                && !verdict::has_stopped_cleanly(verdict::current(&self.ledger, &run))
            {
                let evidence = format!("the shutdown killed {} on {}", run.service, run.host);
                self.violate("harm", &evidence);
            }
        }
    }

    fn kill_service(&mut self) {
        let service = self.cell.fault.service();
        if let Some(host) = self.host_of(service) {
            self.attempt(&host, &format!("kill -s KILL $(cat /srv/{service}.pid)"));
            self.situation.killed = Some((service.to_owned(), host));
        }
    }

    /// Takes away the node whose loss matters most, but not one that has the fault alone.
    fn lose_node(&mut self) {
        let (situation, active) = (&self.situation, self.host_of("app"));
        let spares_targets = self.cell.fault.dependency != "device";
        let rank = |host: &&String| {
            (
                situation.departed.contains(*host),
                spares_targets && situation.targets.contains(*host),
                active.as_ref() != Some(host),
                situation.witness.as_ref() == Some(host),
            )
        };
        let victim = situation.members.iter().min_by_key(rank).unwrap().clone();
        note(&format!("losing {victim}"));
        match self.cell.sequel {
            Sequel::NodeCut if self.hosts.lab.is_on(&victim) => {
                self.hosts.lab.cut(&victim).unwrap()
            }
            _ => self.hosts.power_off(&victim),
        }
        self.situation.lost.insert(victim);
    }

    /// Returns whether maintenance mode has ended.
    fn leave_maintenance(&mut self) -> bool {
        let mut managed = self.situation.clone();
        managed.is_in_maintenance = false;
        // The surviving one of two nodes cannot commit before its peer is fenced or confirmed off.
        let is_alone = self.cell.topology == Topology::Two && !managed.lost.is_empty();
        if is_alone || !SERVICES.into_iter().any(|it| managed.must_run(it)) {
            return false;
        }
        let code = "systole crm -F configure property maintenance-mode=false";
        self.situation = managed;
        let has_ended = self.poll(RECOVERY_LIMIT_S, |run| run.attempt(&run.console(), code));
        if !has_ended {
            self.violate("progress", "maintenance mode could not be ended");
        }
        has_ended
    }

    /// Ends all faults, as an operator would. Every service must then run, and survive a failure.
    fn repair(&mut self) {
        note("repair");
        let fault = self.cell.fault;
        self.end_long_action();
        for host in &self.situation.targets {
            self.hosts.set_fault(host, &fault, false);
        }
        for host in &self.situation.lost {
            if self.hosts.lab.is_on(host) {
                self.hosts.lab.heal(host).unwrap();
            }
        }
        self.is_repairing = true;
        // A missing file outlasts the reboot of a host that is off now.
        if fault.dependency == "agent-file" {
            for host in self.situation.targets.clone() {
                self.wait(RECOVERY_LIMIT_S, |run| run.hosts.has_booted(&host));
                self.hosts.set_fault(&host, &fault, false);
            }
        }
        let mut commands = Vec::new();
        if self.cell.activity == Activity::Maintenance {
            commands.push("systole crm -F configure property maintenance-mode=false");
        }
        if matches!(
            fault.impact,
            Impact::BreaksService(_) | Impact::BreaksStop(_) | Impact::BreaksFencing
        ) {
            commands.push("systole crm resource cleanup");
        }
        for code in commands {
            self.poll(RECOVERY_LIMIT_S, |run| run.attempt(&run.console(), code));
        }
        let mut missing = self.await_services(RECOVERY_LIMIT_S, &SERVICES);
        if missing.is_empty() && self.cell.sequel == Sequel::Recovers {
            self.situation.is_in_maintenance = false;
            self.check_harm();
            if fault.impact == Impact::Degrades {
                self.situation.targets.clear();
            }
            self.kill_service();
            missing = self.await_services(RECOVERY_LIMIT_S, &SERVICES);
            self.check_harm();
        }
        if !missing.is_empty() {
            self.print_reports();
            self.violate(
                "repair",
                &format!("{missing:?} stayed down after the fault ended"),
            );
        }
    }

    // --- Checks ---

    /// Lets the cluster react, and checks all properties but overlap.
    fn observe(&mut self) {
        self.wait(HOLD_S - STABLE_S, |_| false);
        let mut owed = SERVICES.to_vec();
        owed.retain(|&it| self.situation.must_run(it));
        if owed.is_empty() {
            self.wait(STABLE_S, |_| false);
        }
        let mut missing = self.await_services(ISOLATION_LIMIT_S, &owed);
        if !missing.is_empty() {
            let (waiting, was_held) = (missing, self.end_long_action());
            missing = self.await_services(RECOVERY_LIMIT_S - ISOLATION_LIMIT_S, &owed);
            if was_held && missing.is_empty() {
                self.violate(
                    "isolation",
                    &format!("{waiting:?} waited for another resource"),
                );
            }
        }
        if !missing.is_empty() {
            self.print_reports();
            let evidence = format!("{missing:?} did not run after {RECOVERY_LIMIT_S} s");
            self.violate("progress", &evidence);
        } else if owed.len() == SERVICES.len() {
            self.check_address();
            self.check_status_matches();
        }
        self.check_outage_is_reported();
        self.check_harm();
        note(&format!("observed; owed {owed:?}"));
    }

    fn check_address(&mut self) {
        if self.poll(ISOLATION_LIMIT_S, |run| run.hosts.answers(ADDRESS)) {
            return;
        }
        let limit_s = RECOVERY_LIMIT_S - ISOLATION_LIMIT_S;
        let was_held = self.end_long_action();
        match self.poll(limit_s, |run| run.hosts.answers(ADDRESS)) {
            true if was_held => self.violate("isolation", "vip waited for another resource"),
            true => {}
            false => {
                self.print_reports();
                self.violate("progress", "vip does not answer");
            }
        }
    }

    /// No service has been stopped or demoted, and no node fenced, without a reason.
    fn check_harm(&mut self) {
        let now_us = boot_us();
        let mut original = std::mem::take(&mut self.original);
        original.retain(|it| !self.situation.may_stop(&it.service, &it.host));
        let goes_on = |run: &Self, it: &Run| verdict::is_undisturbed(&run.ledger, it, now_us);
        self.wait(STABLE_S, |run| original.iter().all(|it| goes_on(run, it)));
        for run in original {
            if goes_on(self, &run) {
                self.original.push(run);
            } else {
                let evidence = format!("{} was stopped or demoted on {}", run.service, run.host);
                self.violate("harm", &evidence);
            }
        }
        let fenced = self.hosts.fenced();
        for host in &fenced[self.judged_fencings..] {
            note(&format!("{host} was fenced"));
            if !self.situation.may_be_fenced(host) {
                self.violate("fencing", &format!("{host} was fenced"));
            }
        }
        self.judged_fencings = fenced.len();
    }

    /// Returns the warnings and dangers of `crm doctor`, or `None` if it fails.
    fn doctor(&self, host: &str, limit_s: u64) -> Option<BTreeSet<String>> {
        let output = self.hosts.shell(host, limit_s, "systole crm doctor --json");
        let findings: Vec<serde_json::Value> = serde_json::from_str(&output.out).ok()?;
        let serious = findings.iter().filter(|it| it["severity"] != "note");
        Some(
            serious
                .map(|it| format!("{} {}", it["kind"], it["object"]))
                .collect(),
        )
    }

    fn doctor_warns(&self) -> bool {
        let findings = self.doctor(&self.console(), REPORT_LIMIT_S);
        findings.is_some_and(|it| !it.is_subset(&self.usual_findings))
    }

    /// Returns `crm status`, or `None` if it fails.
    fn status(&self) -> Option<String> {
        let output = self.hosts.shell(&self.console(), 20, "systole crm status");
        (output.code == 0).then_some(output.out)
    }

    fn print_reports(&self) {
        let code = "systole crm status; systole crm doctor";
        let output = self.hosts.shell(&self.console(), 30, code);
        note(&format!(
            "{}: {code}\n{}{}",
            self.console(),
            output.out,
            output.err
        ));
    }

    /// Status shows each service where it writes.
    fn check_status_matches(&mut self) {
        let matches = |run: &Self| {
            // The ledger is not read while status runs, and would be stale afterwards.
            let hosts = ["app", "unit"].map(|it| (it, run.host_of(it)));
            let status = run.status().unwrap_or_default();
            let is_broken =
                |it| matches!(run.cell.fault.impact, Impact::BreaksStop(broken) if broken == it);
            (hosts.into_iter()).all(|(it, host)| is_broken(it) || shown_host(&status, it) == host)
        };
        if self.poll(REPORT_LIMIT_S, matches) {
            return;
        }
        self.print_reports();
        self.violate("truth", "crm status does not show where the services run");
    }

    /// While a service is down, status does not look healthy.
    fn check_outage_is_reported(&mut self) {
        // Monitors do not run in maintenance mode.
        if self.situation.is_in_maintenance {
            return;
        }
        let is_reported = |run: &Self| {
            let mut down = vec!["app", "unit"];
            down.retain(|it| run.host_of(it).is_none());
            down.is_empty()
                || run.status().is_none_or(|status| {
                    down.iter().all(|it| shown_host(&status, it).is_none())
                        || verdict::shows_problem(&status)
                })
        };
        if !self.poll(REPORT_LIMIT_S, is_reported) {
            self.print_reports();
            self.violate("truth", "a service is down, but crm status looks healthy");
        }
    }

    /// Doctor warns about a fault that would prevent a failover.
    fn check_fault_is_reported(&mut self) {
        // A shutdown can end while doctor runs, and takes the fault with it.
        let is_gone =
            |run: &Self| !(run.situation.targets.iter()).any(|it| run.hosts.lab.is_on(it));
        let is_settled = |run: &Self| is_gone(run) || run.doctor_warns();
        if self.cell.fault.is_reportable() && !self.poll(REPORT_LIMIT_S, is_settled) {
            self.print_reports();
            self.violate("truth", "crm doctor does not report the fault");
        }
    }
}

/// Returns the host on which `crm status` shows a resource as started.
fn shown_host(status: &str, resource: &str) -> Option<String> {
    let line = Regex::new(&format!(r"\* {resource}\s.*\sStarted (host\d)")).unwrap();
    Some(line.captures(status)?[1].to_owned())
}
