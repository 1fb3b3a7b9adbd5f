//! Chaos test audits: convergence after all faults are healed, and safety invariants that must
//! always hold.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::thread;
use std::time::Duration;

use serde::Serialize;

use super::workload::COUNTER_PROPERTY;
use super::{ChaosTest, HarnessError, VIP};
use crate::clock::{self, Mono};
use crate::xml::{Limits, parse};

/// Time limit for the cluster to settle.
const SETTLE_TIMEOUT_MS: u64 = 120_000;

/// Shell test for whether the counter service with PID file `$1` is running. The test sets `$pid`.
/// It also checks the process's start time, because the PID file survives a power cut and the PID
/// may have been reused.
pub(super) const COUNTER_RUNNING_TEST: &str = "read -r pid since < \"$1\" && read -r line < \"/proc/$pid/stat\" && set -- ${line##*) } && [ \"${20}\" = \"$since\" ]";

/// State carried over from earlier audits.
#[derive(Debug, Default)]
pub(super) struct AuditState {
    /// Read offset in each daemon's log.
    logs: BTreeMap<String, usize>,
}

/// Resource usage of a daemon.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub(super) struct UsageSample {
    rss_kib: u64,
    files: u64,
    threads: u64,
}

impl fmt::Display for UsageSample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mib = self.rss_kib as f64 / 1024.0;
        write!(
            f,
            "{mib:.1} MiB, {} files, {} threads",
            self.files, self.threads
        )
    }
}

impl UsageSample {
    /// Parses a process's open file count followed by its `/proc/PID/status`.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let number = |name: &str| {
            let line = text.lines().find_map(|line| line.strip_prefix(name))?;
            line.split_whitespace().next()?.parse().ok()
        };
        Some(Self {
            rss_kib: number("VmRSS:")?,
            files: text.lines().next()?.trim().parse().ok()?,
            threads: number("Threads:")?,
        })
    }
}

impl ChaosTest<'_> {
    /// Waits for the cluster to settle. Returns a safety violation, or the condition still unmet at
    /// the timeout.
    pub(super) fn audit(&mut self, since: Mono) -> Result<Option<String>, HarnessError> {
        if let Some(violation) = self.check_safety() {
            return Ok(Some(violation));
        }
        let until = since.plus(SETTLE_TIMEOUT_MS);
        loop {
            self.supervise_hosts(Mono::now())?;
            let problem = self.check_convergence();
            if problem.is_none() || Mono::now() >= until || !self.report.violations.is_empty() {
                self.sample_usage();
                return Ok(problem.or_else(|| self.check_safety()));
            }
            thread::sleep(Duration::from_millis(250));
        }
    }

    /// Checks the safety invariants, which must hold under any fault.
    fn check_safety(&mut self) -> Option<String> {
        let overlap = self.lab.overlaps(VIP).into_iter();
        if let Some(overlap) = overlap.max_by_key(|overlap| overlap.for_us / 1000)
            && overlap.for_us >= 1000
        {
            let ago_ms = clock::boot_us().saturating_sub(overlap.from_us) / 1000;
            return Some(format!(
                "{VIP} was on {} for {} ms, {ago_ms} ms ago",
                overlap.hosts.join(" and "),
                overlap.for_us / 1000
            ));
        }
        let conflict = self.lab.dir().join("shared/count.conflict");
        if let Ok(text) = std::fs::read_to_string(conflict) {
            return Some(format!(
                "the counter ran on two hosts at once: {}",
                text.trim()
            ));
        }
        for host in self.lab.names() {
            let log = std::fs::read_to_string(self.lab.log(&host, "daemon")).unwrap_or_default();
            let read = self
                .audit_state
                .logs
                .insert(host.clone(), log.len())
                .unwrap_or(0);
            let bad = |line: &&str| {
                BUG_LOG_PATTERNS
                    .iter()
                    .any(|pattern| line.contains(pattern))
            };
            if let Some(line) = log.get(read..).unwrap_or_default().lines().find(bad) {
                return Some(format!("the daemon on {host} logged: {line}"));
            }
        }
        None
    }

    /// Returns the first unmet convergence condition.
    fn check_convergence(&self) -> Option<String> {
        let names = self.lab.names();
        for host in &names {
            let online = self.cluster.online(host);
            if online.len() != names.len() {
                return Some(format!(
                    "{host} reports only these nodes online: {}",
                    online.join(" ")
                ));
            }
        }
        let leaders: BTreeSet<_> = names.iter().map(|host| self.cluster.leader(host)).collect();
        if leaders.len() != 1 || leaders.contains(&None) {
            return Some(format!("nodes do not agree on a coordinator: {leaders:?}"));
        }
        if let Some(problem) = self.check_placement(&names) {
            return Some(problem);
        }
        let wait = self.run_tool(&names[0], "crm_resource", &["--wait", "--timeout=20"]);
        if wait.is_none() {
            return Some("actions are still pending".to_owned());
        }
        let cibs: Vec<Option<String>> = names
            .iter()
            .map(|host| self.run_tool(host, "cibadmin", &["--query", "--local"]))
            .collect();
        if cibs.windows(2).any(|pair| pair[0] != pair[1]) {
            let differ = names.iter().zip(&cibs).filter(|(_, cib)| **cib != cibs[0]);
            let differ: Vec<&str> = differ.map(|(host, _)| host.as_str()).collect();
            return Some(format!(
                "the CIB on {} differs from the CIB on {}",
                differ.join(" "),
                names[0]
            ));
        }
        let cib = cibs.into_iter().next().flatten()?;
        self.check_write_count(&cib)
    }

    /// Checks the actual resource placement (from kernels, processes and files) and compares it
    /// with the status.
    fn check_placement(&self, names: &[String]) -> Option<String> {
        let holds = |host: &&String| {
            let held = self.lab.address_holds(host, VIP);
            held.last().is_some_and(|held| held.until_us.is_none())
        };
        let runs_counter = |host: &&String| {
            let file = self.counter_pid_file(host);
            self.cluster
                .run(host, &["sh", "-c", COUNTER_RUNNING_TEST, "sh", &file])
                .is_ok_and(|o| o.code == 0)
        };
        let holders: Vec<&String> = names.iter().filter(holds).collect();
        let counters: Vec<&String> = names.iter().filter(runs_counter).collect();
        if holders.len() != 1 || holders != counters {
            return Some(format!(
                "{VIP} is on {holders:?} and the counter runs on {counters:?}"
            ));
        }
        let text = self.run_tool(&names[0], "crm_mon", &["-1", "--output-as=xml"])?;
        let Ok(status) = parse(&text, &Limits::default()) else {
            return Some("crm_mon output is not valid XML".to_owned());
        };
        let locations = |id: &str, role: Option<&str>| -> Vec<String> {
            let all = status
                .descendants()
                .filter(|e| e.is("resource") && e.get("id") == Some(id));
            let active = all.filter(|e| e.get("active") == Some("true"));
            let of_role = active.filter(|e| role.is_none_or(|role| e.get("role") == Some(role)));
            let mut on: Vec<String> = of_role
                .filter_map(|e| Some(e.child("node")?.get("name")?.to_owned()))
                .collect();
            on.sort();
            on
        };
        let vip = locations("vip", None);
        if vip.iter().collect::<Vec<_>>() != holders {
            return Some(format!(
                "status reports that vip is on {vip:?}, but it is on {holders:?}"
            ));
        }
        for id in ["each", "db"] {
            let on = locations(id, None);
            if on != names {
                return Some(format!("{id} runs on {on:?}"));
            }
        }
        let promoted = locations("db", Some("Promoted"));
        (promoted.len() != 1).then(|| format!("db is promoted on {promoted:?}"))
    }

    /// Returns the path of the counter agent's PID file.
    pub(super) fn counter_pid_file(&self, host: &str) -> String {
        let file = self
            .lab
            .disk(host)
            .join("run/rsctmp/systole-counter-count.pid");
        file.to_string_lossy().into_owned()
    }

    /// Checks that no acknowledged write was lost or applied twice.
    fn check_write_count(&self, cib: &str) -> Option<String> {
        let (acknowledged, in_doubt) = self.client.write_counts();
        let root = parse(cib, &Limits::default()).ok()?;
        let pair = root
            .descendants()
            .find(|e| e.is("nvpair") && e.get("name") == Some(COUNTER_PROPERTY));
        let value: u64 = pair.and_then(|e| e.get("value")?.parse().ok()).unwrap_or(0);
        let is_consistent = (acknowledged..=acknowledged + in_doubt).contains(&value);
        (!is_consistent).then(|| {
            format!(
                "{acknowledged} writes were acknowledged and {in_doubt} are in doubt, but the \
                 counter is {value}"
            )
        })
    }

    /// Runs a tool and returns its output, or `None` if it failed.
    fn run_tool(&self, host: &str, name: &str, args: &[&str]) -> Option<String> {
        let program = self.lab.disk(host).join("tools").join(name);
        let program = program.to_string_lossy();
        let argv: Vec<&str> = std::iter::once(&*program)
            .chain(args.iter().copied())
            .collect();
        let output = self.cluster.run(host, &argv).ok()?;
        (output.code == 0).then_some(output.out)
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
