//! Chaos testing on real machines: injects faults into an existing cluster over ssh and audits it.
//! Each machine heals its own lasting faults, so a lost connection leaves nothing broken.
//!
//! Inputs: host names, and the command that opens a shell on a host.
//! Outputs: the same report as in the lab.
//! Side effects: the actions of `machine.sh` on those hosts, run through ssh or a similar program.
//!
//! Differences from the lab: the machines must reboot and restart their daemons by themselves. The
//! test uses whatever resources are configured. Fewer than half of the hosts are faulty at any
//! time.

mod audit;
mod remote_shell;

use std::collections::BTreeMap;
use std::io::{self, IsTerminal, Write};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use clap::ValueEnum;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use self::remote_shell::RemoteShell;
use super::faults::Fault;
use super::report::{Progress, Report};
use super::{Args, HarnessError, TICK};
use crate::clock::Mono;

/// Timeout for a command on a machine.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(15);
/// Time limit for the cluster to settle, long enough for a machine to reboot and recover its
/// resources.
const SETTLE_TIMEOUT_MS: u64 = 600_000;

/// An existing cluster under test.
struct RealCluster<'a> {
    args: &'a Args,
    shell: RemoteShell,
    hosts: Vec<String>,
    /// Cluster communication ports.
    ports: String,
    /// One address per cluster member.
    addresses: BTreeMap<String, String>,
    /// Single-instance resources, the targets of `fail-resource`.
    resources: Vec<String>,
    faults: Vec<Fault>,
    rng: StdRng,
    started: Mono,
    /// End time of each host's current fault.
    faulty_until: BTreeMap<String, Mono>,
    report: Report,
}

/// Runs the chaos test on the machines given by `--on`. Returns whether all audits passed.
pub(super) fn run_chaos(args: &Args) -> Result<bool, HarnessError> {
    let mut machines = RealCluster::preflight(args)?;
    machines.confirm_with_user()?;
    machines.run_on(&machines.hosts[0], &["begin"])?;
    let done = machines.run();
    // Attempt both cleanup steps even after an error.
    let (online, ended) = (
        machines.revert_operator_commands(),
        machines.run_on_any_host(&["end"]),
    );
    done?;
    online.and(ended).map_err(HarnessError::Machine)?;
    machines.report.print(args.json)
}

impl<'a> RealCluster<'a> {
    /// Runs the preflight checks, before any fault is injected.
    fn preflight(args: &'a Args) -> Result<Self, HarnessError> {
        let faults = match args.only.as_slice() {
            [] => Fault::self_recovering(),
            some => some.to_vec(),
        };
        let unsupported: Vec<String> = faults
            .iter()
            .filter(|fault| !fault.supports_real_machines())
            .map(|fault| fault.name())
            .collect();
        if !unsupported.is_empty() {
            let all = Fault::value_variants().iter();
            let supported = all.filter(|fault| fault.supports_real_machines());
            let supported: Vec<String> = supported.map(|fault| fault.name()).collect();
            return Err(HarnessError::Machine(format!(
                "these faults are only available in the lab: {}; real machines support --only {}",
                unsupported.join(", "),
                supported.join(",")
            )));
        }
        let mut machines = Self {
            args,
            shell: RemoteShell::new(&args.reach).map_err(HarnessError::Machine)?,
            hosts: args.on.clone(),
            ports: String::new(),
            addresses: BTreeMap::new(),
            resources: Vec::new(),
            faults,
            rng: StdRng::seed_from_u64(args.seed),
            started: Mono::now(),
            faulty_until: BTreeMap::new(),
            report: Report {
                seed: args.seed,
                hosts: u8::try_from(args.on.len()).unwrap_or(u8::MAX),
                ..Report::default()
            },
        };
        let mut programs: Vec<&str> = machines
            .faults
            .iter()
            .flat_map(|f| f.required_programs())
            .copied()
            .collect();
        programs.sort_unstable();
        programs.dedup();
        let argv: Vec<&str> = std::iter::once("look").chain(programs).collect();
        for host in &machines.hosts {
            machines.run_on(host, &argv)?;
        }
        machines.discover()?;
        if let Some(problem) = machines.check_convergence() {
            return Err(HarnessError::Machine(format!(
                "the cluster is unhealthy; refusing to inject faults: {problem}"
            )));
        }
        machines.report.fencing = machines.fencing_is_enabled();
        Ok(machines)
    }

    /// Discovers the cluster members and their resources.
    fn discover(&mut self) -> Result<(), HarnessError> {
        let text = self.run_on(&self.hosts[0], &["status"])?;
        let status: serde_json::Value = serde_json::from_str(&text)?;
        let mut ports = std::collections::BTreeSet::new();
        for member in status["members"].as_array().into_iter().flatten() {
            let name = member["name"].as_str().unwrap_or_default().to_owned();
            for address in member["addresses"].as_array().into_iter().flatten() {
                let Some((ip, port)) = address.as_str().and_then(|a| a.rsplit_once(':')) else {
                    continue;
                };
                ports.insert(port.to_owned());
                let ip = ip.trim_matches(['[', ']']).to_owned();
                self.addresses.entry(name.clone()).or_insert(ip);
            }
        }
        self.ports = ports.into_iter().collect::<Vec<_>>().join(",");
        let non_members = self
            .hosts
            .iter()
            .filter(|host| !self.addresses.contains_key(*host));
        let non_members: Vec<&str> = non_members.map(String::as_str).collect();
        if !non_members.is_empty() {
            let members: Vec<&str> = self.addresses.keys().map(String::as_str).collect();
            return Err(HarnessError::Machine(format!(
                "these hosts are not cluster members: {}. The members are {}. Pass node names to \
                 --on, and use --reach to specify how to connect to them",
                non_members.join(", "),
                members.join(", ")
            )));
        }
        self.resources = self
            .single_instance_resources()
            .map_err(HarnessError::Machine)?;
        Ok(())
    }

    /// Prints a warning and requires the user's confirmation.
    fn confirm_with_user(&self) -> Result<(), HarnessError> {
        let faults: Vec<String> = self.faults.iter().map(|fault| fault.name()).collect();
        self.print_progress(&format!(
            "injecting faults into {} for {} min: {}. Services will be interrupted, and nodes \
             will be put in standby and may be fenced. If the test is interrupted, run `crm node \
             online HOST` for each host, then run `cibadmin --delete -o crm_config -X \
             '<cluster_property_set id=\"systole-chaos\"/>'`.",
            self.hosts.join(", "),
            self.args.minutes,
            faults.join(", ")
        ))?;
        if self.args.yes {
            return Ok(());
        }
        if !io::stdin().is_terminal() {
            return Err(HarnessError::Machine(
                "cannot ask for confirmation without a terminal: pass --yes".to_owned(),
            ));
        }
        write!(io::stderr(), "Type `break` to continue: ")?;
        let mut line = String::new();
        io::stdin().read_line(&mut line)?;
        if line.trim() == "break" {
            return Ok(());
        }
        Err(HarnessError::Machine(
            "cancelled; no changes made".to_owned(),
        ))
    }

    fn print_progress(&self, text: &str) -> io::Result<()> {
        let (json, started) = (self.args.json, self.started);
        Progress { json, started }.print(text)
    }

    fn run_on(&self, host: &str, argv: &[&str]) -> Result<String, HarnessError> {
        let output = self.shell.run(host, argv, COMMAND_TIMEOUT);
        output.map_err(HarnessError::Machine)
    }

    /// Tries the command on each host in turn until one succeeds.
    fn run_on_any_host(&self, argv: &[&str]) -> Result<String, String> {
        let mut last = String::new();
        for _ in 0..20 {
            for host in &self.hosts {
                match self.shell.run(host, argv, COMMAND_TIMEOUT) {
                    Ok(out) => return Ok(out),
                    Err(why) => last = why,
                }
            }
            thread::sleep(Duration::from_secs(1));
        }
        Err(last)
    }

    /// Reverts the operator's standby commands.
    fn revert_operator_commands(&self) -> Result<String, String> {
        let mut hosts = self.hosts.iter();
        hosts.try_fold(String::new(), |_, host| {
            self.run_on_any_host(&["crm", "node", "online", host])
        })
    }

    fn random_below(&mut self, n: usize) -> usize {
        self.rng.random_range(0..n.max(1))
    }

    fn run(&mut self) -> Result<(), HarnessError> {
        let fenced = self.fencing_count();
        let end = self.started.plus(self.args.minutes * 60_000);
        while Mono::now() < end && self.report.should_continue(self.args.rounds) {
            self.run_round()?;
        }
        self.report.fenced = self.fencing_count().saturating_sub(fenced);
        self.report.seconds = Mono::now().since(self.started) / 1000;
        Ok(())
    }

    fn run_round(&mut self) -> Result<(), HarnessError> {
        let until = Mono::now().plus(self.args.round * 1000);
        let stop = AtomicBool::new(false);
        let (shell, hosts) = (
            RemoteShell::new(&self.args.reach).map_err(HarnessError::Machine)?,
            self.hosts.clone(),
        );
        let seed = self.rng.random();
        let counts = (AtomicU64::new(0), AtomicU64::new(0));
        thread::scope(|scope| {
            scope.spawn(|| run_workload(&shell, &hosts, seed, &stop, &counts));
            let mut next = Mono::now().plus(500);
            let mut done = Ok(());
            while done.is_ok() && Mono::now() < until {
                let now = Mono::now();
                if now >= next {
                    done = self.inject_random_fault(now);
                    next = Mono::now().plus(500 + self.random_below(5_000) as u64);
                }
                thread::sleep(TICK);
            }
            stop.store(true, Ordering::Relaxed);
            done
        })?;
        self.report.writes_acknowledged += counts.0.into_inner();
        self.report.writes_in_doubt += counts.1.into_inner();
        self.settle()
    }

    /// Injects a random fault on a random host, provided that a majority stays healthy.
    fn inject_random_fault(&mut self, now: Mono) -> Result<(), HarnessError> {
        self.faulty_until.retain(|_, until| *until > now);
        let (fault, host) = (
            self.random_below(self.faults.len()),
            self.random_below(self.hosts.len()),
        );
        let (fault, host) = (self.faults[fault], self.hosts[host].clone());
        let duration_ms = 200 + self.random_below(7_800) as u64;
        let severity = self.random_below(100);
        let which = self.random_below(self.resources.len());
        if self.faulty_until.contains_key(&host)
            || (self.faulty_until.len() + 1) * 2 >= self.addresses.len()
        {
            return Ok(());
        }
        let ms = duration_ms.to_string();
        let peer = self.addresses.iter().find(|(name, _)| **name != host);
        let peer = peer.map(|(_, ip)| ip.clone()).unwrap_or_default();
        let name = fault.name();
        let impairment = fault.impairment(severity as u64);
        let shape = impairment
            .map(|impairment| impairment.to_string())
            .unwrap_or_default();
        let resource = self.resources.get(which).cloned();
        let argv: Vec<&str> = match fault {
            Fault::KillDaemon | Fault::PowerOff => vec![&name],
            Fault::Cut | Fault::Deaf => vec![&name, &ms, &self.ports],
            Fault::FailResource => match &resource {
                Some(resource) => vec![&name, resource],
                None => return Ok(()),
            },
            Fault::Loss | Fault::Delay | Fault::Duplicate | Fault::Slow => ["shape", &ms, &peer]
                .into_iter()
                .chain(shape.split_whitespace())
                .collect(),
            _ => vec![&name, &ms],
        };
        let for_ms = match fault {
            Fault::KillDaemon | Fault::FailResource => 2_000,
            Fault::PowerOff => 60_000,
            _ => duration_ms,
        };
        // This fails on a host that is fenced or powered off.
        match self.shell.run(&host, &argv, COMMAND_TIMEOUT) {
            Ok(_) => {
                self.faulty_until.insert(host.clone(), now.plus(for_ms));
                *self.report.faults.entry(name.clone()).or_default() += 1;
                self.print_progress(&format!("{host}: {}", argv.join(" ")))?;
            }
            Err(why) => self.print_progress(&format!("fault not injected: {why}"))?,
        }
        Ok(())
    }

    /// Waits for the cluster to recover fully after the faults have healed, and audits it.
    fn settle(&mut self) -> Result<(), HarnessError> {
        let since = Mono::now();
        self.revert_operator_commands()
            .map_err(HarnessError::Machine)?;
        let until = since.plus(SETTLE_TIMEOUT_MS);
        let problem = loop {
            if let Some(violation) = self.check_safety() {
                break Some(violation);
            }
            let problem = self.check_convergence();
            if problem.is_none() || Mono::now() >= until {
                break problem;
            }
            thread::sleep(Duration::from_millis(500));
        };
        let took_ms = Mono::now().since(since);
        self.report.slowest_settling_ms = self.report.slowest_settling_ms.max(took_ms);
        self.sample_usage();
        self.report.rounds += 1;
        let number = self.report.rounds;
        match problem {
            Some(problem) => {
                self.print_progress(&format!("VIOLATION: round {number}: {problem}"))?;
                self.report.violations.push(problem);
            }
            None => self.print_progress(&format!(
                "round {number}: settled and audited in {took_ms} ms"
            ))?,
        }
        Ok(())
    }
}

/// Workload: a client that increments a counter, and an operator who puts nodes in standby and back
/// online.
fn run_workload(
    shell: &RemoteShell,
    hosts: &[String],
    seed: u64,
    stop: &AtomicBool,
    (acknowledged, in_doubt): &(AtomicU64, AtomicU64),
) {
    let mut rng = StdRng::seed_from_u64(seed);
    while !stop.load(Ordering::Relaxed) {
        let host = &hosts[rng.random_range(0..hosts.len())];
        let target = &hosts[rng.random_range(0..hosts.len())];
        let done = match rng.random_range(0..30) {
            0 => shell
                .run(host, &["crm", "node", "standby", target], COMMAND_TIMEOUT)
                .is_ok(),
            1 | 2 => shell
                .run(host, &["crm", "node", "online", target], COMMAND_TIMEOUT)
                .is_ok(),
            _ => {
                let done = shell.run(host, &["count"], COMMAND_TIMEOUT).is_ok();
                let counter = if done { acknowledged } else { in_doubt };
                counter.fetch_add(1, Ordering::Relaxed);
                done
            }
        };
        thread::sleep(Duration::from_millis(if done { 150 } else { 500 }));
    }
}
