//! Collects the evidence for the chaos test's audits: the ledger, the kernels' addresses, the
//! daemons' logs and the cluster's own status. `verdict` judges most of it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::fs::{self, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::thread;
use std::time::Duration;

use rustix::fs::FallocateFlags;

use super::report::UsageSample;
use super::service::LEDGER_PATH;
use super::verdict::{self, RoundRecord, Violation};
use super::workload::read_counter;
use super::world::{Address, Device, VIP};
use super::{ChaosTest, HarnessError};
use crate::clock::{self, Mono};
use crate::ledger::{Ledger, State};
use crate::xml::{Element, Limits, parse};

/// Time limit for the cluster to settle, in addition to the stop timeouts of its services.
const SETTLE_TIMEOUT_MS: u64 = 120_000;
/// Interval at which the operator's actions are undone again while the cluster has not settled. A
/// command that got no response may take effect late.
const UNDO_INTERVAL_MS: u64 = 20_000;

/// Why the cluster has not settled yet, or `None` if it has.
type Unsettled = Result<Option<String>, HarnessError>;

/// State carried over from earlier audits.
#[derive(Debug, Default)]
pub(super) struct AuditState {
    /// Read offset in each daemon's log.
    logs: BTreeMap<String, usize>,
    ledger: Ledger,
    ledger_offset: u64,
    /// When the ledger was last read, in microseconds since boot.
    ledger_read_us: u64,
    /// The CIB on which the nodes last agreed.
    settled_cib: String,
    /// The client's counter, and its number of acknowledged writes, before this round.
    counter_before: u64,
    acknowledged_before: u64,
    /// When the operator's actions are next undone; `None` for at once.
    next_undo: Option<Mono>,
}

impl ChaosTest<'_> {
    /// Waits for the cluster to recover from a round whose faults are healed, and audits the round.
    pub(super) fn audit_round(&mut self) -> Result<(), HarnessError> {
        let since = Mono::now();
        self.audit_state.next_undo = None;
        let unsettled = self.wait_until(Self::check_recovery)?;
        let took_ms = Mono::now().since(since);
        self.report.slowest_settling_ms = self.report.slowest_settling_ms.max(took_ms);
        self.sample_usage();
        self.disturbances.extend(self.operator.finish_round());
        let problem = self.check_safety().or(unsettled);
        let problem = problem.or_else(|| self.check_write_count());
        let problem = problem.or_else(|| self.check_needless_actions());
        let number = self.report.rounds + 1;
        match problem {
            Some(problem) => self.record_violation(format!("round {number}: {problem}"))?,
            None => {
                let line = format!("round {number}: settled and audited in {took_ms} ms");
                self.print_progress(&line)?;
                self.forget_history();
            }
        }
        Ok(())
    }

    /// Starts a new record, once the cluster has settled.
    pub(super) fn forget_history(&mut self) {
        let state = &mut self.audit_state;
        state.ledger.forget_history(state.ledger_read_us);
        state.counter_before = read_counter(&state.settled_cib).unwrap_or(0);
        (state.acknowledged_before, _) = self.client.write_counts();
        self.disturbances.clear();
        self.operator.save_cib(state.settled_cib.clone());
    }

    /// Supervises the hosts until `check` passes. Returns its last finding after the time limit or
    /// a violation.
    pub(super) fn wait_until(&mut self, check: fn(&mut Self) -> Unsettled) -> Unsettled {
        let until = Mono::now().plus(SETTLE_TIMEOUT_MS + 2 * self.world.total_stop_timeout_ms());
        loop {
            self.supervise_hosts()?;
            self.read_ledger()?;
            let problem = check(self)?;
            let has_overlap = verdict::find_overlap(&self.world, &self.audit_state.ledger);
            if let Some(overlap) = has_overlap {
                return Ok(Some(self.describe(&overlap)));
            }
            if problem.is_none() || !self.report.violations.is_empty() {
                return Ok(problem);
            }
            if Mono::now() >= until {
                return Ok(problem.map(|it| format!("the cluster did not settle: {it}")));
            }
            thread::sleep(Duration::from_millis(100));
        }
    }

    /// Reads the new ledger lines and frees the space that they took.
    fn read_ledger(&mut self) -> Result<(), HarnessError> {
        let state = &mut self.audit_state;
        state.ledger_read_us = clock::boot_us();
        let mut file = OpenOptions::new()
            .read(true)
            .write(true)
            .open(LEDGER_PATH)?;
        file.seek(SeekFrom::Start(state.ledger_offset))?;
        let mut text = String::new();
        file.read_to_string(&mut text)?;
        let complete = &text[..text.rfind('\n').map_or(0, |end| end + 1)];
        let added = state.ledger.add_lines(complete);
        added.map_err(|line| io::Error::other(format!("malformed ledger line: {line}")))?;
        state.ledger_offset += complete.len() as u64;
        let flags = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
        // If this fails, the ledger only takes more memory.
        let _ = rustix::fs::fallocate(&file, flags, 0, state.ledger_offset);
        Ok(())
    }

    /// Returns the services that run on a host.
    pub(super) fn services_on(&mut self, host: &str) -> Result<Vec<String>, HarnessError> {
        self.read_ledger()?;
        let state = &self.audit_state;
        let runs = state.ledger.live_runs(state.ledger_read_us);
        let runs = runs.filter(|run| run.host == host);
        Ok(runs.map(|run| run.service.clone()).collect())
    }

    fn describe(&self, violation: &Violation) -> String {
        let at_s = self.progress.seconds_at(violation.at_us);
        format!("{}, at {at_s:.3} s", violation.text)
    }

    /// Checks that the address was never on two hosts, and that no daemon logged a bug.
    fn check_safety(&mut self) -> Option<String> {
        let overlaps = self.lab.overlaps(VIP).into_iter();
        // rules/safety S13
        if let Some(overlap) = overlaps.max_by_key(|overlap| overlap.for_us / 1000)
            && overlap.for_us >= 1000
        {
            let (hosts, for_ms) = (overlap.hosts.join(" and "), overlap.for_us / 1000);
            return Some(self.describe(&Violation {
                at_us: overlap.from_us,
                text: format!("{VIP} was on {hosts} for {for_ms} ms"),
            }));
        }
        for host in self.lab.names() {
            let log = std::fs::read_to_string(self.lab.log(&host, "daemon")).unwrap_or_default();
            let read = self
                .audit_state
                .logs
                .insert(host.clone(), log.len())
                .unwrap_or(0);
            // As in Pacemaker, a fence device starts elsewhere before its node is fenced.
            let bad = |line: &&str| {
                !line.contains("-fence is active on 2 nodes")
                    && BUG_LOG_PATTERNS
                        .iter()
                        .any(|pattern| line.contains(pattern))
            };
            if let Some(line) = log.get(read..).unwrap_or_default().lines().find(bad) {
                return Some(format!("the daemon on {host} logged: {line}"));
            }
        }
        None
    }

    fn check_write_count(&self) -> Option<String> {
        let state = &self.audit_state;
        let Some(counter) = read_counter(&state.settled_cib) else {
            return Some("the client's counter is missing from the CIB".to_owned());
        };
        let (acknowledged, in_doubt) = self.client.write_counts();
        let at_least = state.counter_before + acknowledged - state.acknowledged_before;
        verdict::find_wrong_count(counter, at_least, in_doubt)
    }

    fn check_needless_actions(&mut self) -> Option<String> {
        let round = RoundRecord {
            world: &self.world,
            ledger: &self.audit_state.ledger,
            disturbances: &self.disturbances,
            fence_requests: &self.lab.switch.take_fence_requests(),
            tolerance_us: self.tolerance_ms() * 1000,
            now_us: self.audit_state.ledger_read_us,
        };
        self.report.stops += round.stops().len();
        if round.tolerance_us == 0 {
            return None;
        }
        self.report.tolerable_rounds += u32::from(round.is_tolerable());
        round.find_needless_action().map(|it| self.describe(&it))
    }

    /// Checks that no service runs and that no action is pending.
    pub(super) fn check_all_stopped(&mut self) -> Unsettled {
        let state = &self.audit_state;
        let running = state.ledger.live_runs(state.ledger_read_us).next();
        let running = running.map(|run| format!("{} runs on {}", run.service, run.host));
        Ok(running.or_else(|| self.check_idle().err()))
    }

    /// Undoes the operator's actions, then checks for convergence.
    fn check_recovery(&mut self) -> Unsettled {
        if let Some(problem) = self.check_hosts() {
            return Ok(Some(problem));
        }
        let state = &mut self.audit_state;
        if state.next_undo.is_none_or(|at| at <= Mono::now()) {
            // Without a fence device, a failed stop blocks its resource until a cleanup.
            let is_blocked =
                self.world.device == Device::None && !state.ledger.failed_stops.is_empty();
            if let Err(e) = self.operator.undo(&self.world.hosts[0], is_blocked) {
                return Ok(Some(e.to_string()));
            }
            state.next_undo = Some(Mono::now().plus(UNDO_INTERVAL_MS));
            self.read_ledger()?;
        }
        self.check_convergence()
    }

    /// Checks that every daemon runs, and that no restart or fencing is under way.
    fn check_hosts(&self) -> Option<String> {
        let supervision = &self.supervision;
        let down = self.world.hosts.iter().find(|host| {
            !self.is_healthy(host)
                || supervision.reboots.contains_key(*host)
                || supervision.expected_exits.contains(*host) && !self.has_refused_reload(host)
        });
        let is_fencing = !self.lab.switch.is_idle();
        down.map(|host| format!("the daemon on {host} is down or about to restart"))
            .or_else(|| is_fencing.then(|| "the fence device is in use".to_owned()))
    }

    /// Returns the first unmet convergence condition.
    pub(super) fn check_convergence(&mut self) -> Unsettled {
        if let Some(problem) = self.check_placement() {
            return Ok(Some(problem));
        }
        match self.check_agreement() {
            Ok(cib) => self.audit_state.settled_cib = cib,
            Err(problem) => return Ok(Some(problem)),
        }
        // The queries took time, in which something may have changed.
        self.read_ledger()?;
        Ok(self.check_placement().or_else(|| self.check_hosts()))
    }

    fn hosts_of(&self, service: &str, states: &[State]) -> Vec<String> {
        let state = &self.audit_state;
        verdict::hosts_of(&state.ledger, service, states, state.ledger_read_us)
    }

    /// Checks where the services and the address really are.
    fn check_placement(&self) -> Option<String> {
        let state = &self.audit_state;
        let problem = verdict::find_misplacement(&self.world, &state.ledger, state.ledger_read_us);
        let holders = self.lab.holders(VIP);
        let is_placed = match self.world.address {
            Address::Absent => holders.is_empty(),
            Address::Independent => holders.len() == 1,
            Address::InGroup(at) => {
                let member = &self.world.resources[at].services[0].id;
                holders == self.hosts_of(member, &[State::Started])
            }
        };
        problem.or_else(|| (!is_placed).then(|| format!("{VIP} is on {holders:?}")))
    }

    fn check_idle(&self) -> Result<(), String> {
        let wait = ["--wait", "--timeout=2"];
        let done = self.run_tool(&self.world.hosts[0], "crm_resource", &wait);
        done.map(drop)
            .map_err(|e| format!("actions are still pending: {e}"))
    }

    /// Checks that the nodes are idle and agree with each other and with reality. Returns their
    /// CIB.
    fn check_agreement(&self) -> Result<String, String> {
        self.check_idle()?;
        let names = &self.world.hosts;
        for host in names {
            let online = self.cluster.online(host);
            if online.len() != names.len() {
                let online = online.join(" ");
                return Err(format!("{host} reports only these nodes online: {online}"));
            }
        }
        let leaders: BTreeSet<_> = names.iter().map(|host| self.cluster.leader(host)).collect();
        if leaders.len() != 1 || leaders.contains(&None) {
            return Err(format!("nodes do not agree on a coordinator: {leaders:?}"));
        }
        let status = self.run_tool(&names[0], "crm_mon", &["-1", "--output-as=xml"])?;
        let status = parse(&status, &Limits::default());
        self.check_status(&status.map_err(|e| format!("crm_mon printed invalid XML: {e}"))?)?;
        let query = |host: &str| self.run_tool(host, "cibadmin", &["--query", "--local"]);
        let (first, cib) = (&names[0], query(&names[0])?);
        for host in &names[1..] {
            if query(host)? != cib {
                return Err(format!("the CIB on {host} differs from that on {first}"));
            }
        }
        Ok(cib)
    }

    /// Compares the output of `crm_mon` with where the services and the address really are.
    fn check_status(&self, status: &Element) -> Result<(), String> {
        let compare = |id: &str, roles: &[&str], actual: Vec<String>| {
            let instances = status.descendants().filter(|e| {
                e.is("resource")
                    && e.get("id") == Some(id)
                    && e.get("role").is_some_and(|role| roles.contains(&role))
            });
            let reported = instances.filter_map(|e| e.child("node")?.get("name"));
            let mut reported: Vec<&str> = reported.collect();
            reported.sort_unstable();
            match reported == actual {
                true => Ok(()),
                false => Err(format!(
                    "status reports {id} as {} on {reported:?}, but it is on {actual:?}",
                    roles.join(" or ")
                )),
            }
        };
        for (_, service) in self.world.services() {
            let id = service.id.as_str();
            let started = self.hosts_of(id, &[State::Started]);
            compare(id, &["Started", "Unpromoted"], started)?;
            compare(id, &["Promoted"], self.hosts_of(id, &[State::Promoted]))?;
        }
        let vip = format!("{}-vip", self.world.prefix);
        compare(&vip, &["Started"], self.lab.holders(VIP))
    }

    fn run_tool(&self, host: &str, name: &str, args: &[&str]) -> Result<String, String> {
        let output = self.cluster.tool(host, name, args);
        output.map_err(|e| e.to_string())
    }

    pub(super) fn log_tail(&self, host: &str, lines: usize) -> String {
        let log = fs::read_to_string(self.lab.log(host, "daemon")).unwrap_or_default();
        let all: Vec<&str> = log.lines().collect();
        all[all.len().saturating_sub(lines)..].join("\n")
    }

    /// Prints the tail of each host's log. Also saves the full logs, because the cause of a failure
    /// may lie long before the tail, with the CIB, the status and the round's timeline.
    pub(super) fn dump_logs(&self) -> io::Result<()> {
        let log_dir = std::env::temp_dir().join(format!("systole-chaos-{}", self.args.seed));
        fs::create_dir_all(&log_dir)?;
        for host in self.lab.names() {
            let end = self.log_tail(&host, 40);
            writeln!(io::stderr(), "--- end of the log of {host}:\n{end}")?;
            let path = |extension: &str| log_dir.join(format!("{host}.{extension}"));
            fs::copy(self.lab.log(&host, "daemon"), path("log"))?;
            let cib = self.run_tool(&host, "cibadmin", &["--query", "--local"]);
            fs::write(path("xml"), cib.unwrap_or_else(|e| e))?;
            let status = self.run_tool(&host, "crm", &["status"]);
            fs::write(path("status"), status.unwrap_or_else(|e| e))?;
        }
        fs::write(log_dir.join("timeline"), self.format_timeline())?;
        writeln!(io::stderr(), "--- full logs are in {}", log_dir.display())
    }

    /// Formats what the services and the fence device did, in order of time.
    fn format_timeline(&self) -> String {
        let mut events = self.lab.switch_log();
        for run in self.audit_state.ledger.runs() {
            let name = format!("{} on {}", run.service, run.host);
            events.extend(run.stopping_us.map(|at| (at, format!("{name}: Stopping"))));
            for span in &run.spans {
                let until_s = self.progress.seconds_at(span.until_us);
                let text = format!("{name}: {:?} until {until_s:.3}", span.state);
                events.push((span.from_us, text));
            }
        }
        let failed_stops = self.audit_state.ledger.failed_stops.iter();
        events.extend(failed_stops.map(|(at, host)| (*at, format!("a stop failed on {host}"))));
        events.sort();
        let mut text = String::new();
        for (at_us, event) in events {
            let _ = writeln!(text, "{:9.3}  {event}", self.progress.seconds_at(at_us));
        }
        text
    }

    /// Samples the resource usage of the daemons.
    fn sample_usage(&mut self) {
        for host in self.lab.names() {
            let Some(sample) = self.sample(&host) else {
                continue;
            };
            let (_, last) = self.report.sizes.entry(host).or_insert((sample, sample));
            *last = sample;
        }
    }

    fn sample(&self, host: &str) -> Option<UsageSample> {
        let pid = self.lab.pid(&self.cluster.daemon(host)?)?;
        let script = "ls /proc/$1/fd | wc -l; cat /proc/$1/status";
        let pid = pid.to_string();
        let out = self
            .cluster
            .run(host, &["sh", "-c", script, "sh", &pid])
            .ok()?
            .out;
        UsageSample::parse(&out)
    }
}

/// Log fragments that indicate a bug.
const BUG_LOG_PATTERNS: [&str; 4] = [
    "panicked at",
    "is active on 2 nodes",
    "state machine differs",
    "assertion",
];
