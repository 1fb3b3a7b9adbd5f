//! One side of a comparison: a process that runs one cluster in its own namespaces. It reads
//! requests from standard input and writes each response to standard output, as lines of JSON.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use systole::xml::{self, Element, Limits};

use super::facts::{self, Facts, Key, Kind};
use super::journal::{FAST_INTERVAL_MS, Journal};
use super::nodes::{self, Nodes, Stack};
use super::sequence::{Event, Fault, HOSTS, Place, Step};

/// Time limit for coming to rest. Without fencing, the stop budget of a promotable clone with
/// notifications is 108 s.
const REST_LIMIT: Duration = Duration::from_secs(150);

/// Time without agent activity after which the cluster is asked for pending actions.
const PAUSE: Duration = Duration::from_millis(400);

/// Time without agent activity that confirms rest. Every fast monitor runs within it.
const QUIET: Duration = Duration::from_millis(FAST_INTERVAL_MS + 300);

/// Makes Pacemaker run its scheduler. It does not do so after a completed transition, although the
/// next plan may have actions, for which `crm_resource --wait` then waits until the periodic recheck.
const RUN_SCHEDULER: &str = "cibadmin --create --scope crm_config --xml-text \
    '<cluster_property_set id=\"recheck\"/>' && cibadmin --delete --xpath '//*[@id=\"recheck\"]'";

/// This variable gives a side two nodes.
pub(super) const PAIR_VARIABLE: &str = "SYSTOLE_DIFF_PAIR";

/// A request to a side.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Request {
    /// Executes a step and waits for rest.
    Step(Step),
    /// Observes the last step again after a longer quiet time, in case the cluster was only slow.
    Recheck,
    /// Runs `systole watch` on the inputs that Pacemaker's scheduler saved during the last step.
    CompareSchedulers,
    /// Copies the logs, the journal and the CIB to a directory.
    Save(PathBuf),
}

/// A side's response.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Response {
    pub(super) facts: Vec<(Key, String)>,
    /// The output of the command. It is shown with a difference, but not compared.
    pub(super) output: String,
    /// CPU time of the cluster, its agents and its tools so far, in seconds.
    pub(super) cpu: f64,
}

/// Starts a cluster and serves requests until standard input is closed.
pub(super) fn serve(stack: Stack, program: PathBuf) {
    let lab = nodes::build_lab(program, std::env::var_os(PAIR_VARIABLE).is_some());
    let mut lacks_two_node_mode = stack == Stack::Systole && lab.names().len() == 2;
    let journal = Journal::create(&lab.dir().join("journal"));
    let mut side = Side {
        stack,
        nodes: Nodes::bootstrap(&lab, stack),
        journal,
        members: Vec::new(),
        exit: None,
        output: String::new(),
        old_inputs: BTreeSet::new(),
        cpu: CpuMeter::default(),
    };
    let started = side.wait_for_rest(Duration::ZERO);
    assert!(started.is_some(), "{stack:?} did not start");
    for line in io::stdin().lines() {
        let response = match serde_json::from_str(&line.unwrap()).unwrap() {
            Request::Step(step) => {
                side.execute(&step);
                // The first step has added the fence device.
                if std::mem::take(&mut lacks_two_node_mode) {
                    side.wait_for_rest(Duration::ZERO);
                    let output = side.nodes.sh(HOSTS[0], "crm cluster two-node on");
                    assert_eq!(output.code, 0, "{}", output.err);
                }
                side.observe(QUIET)
            }
            Request::Recheck => side.observe(QUIET * 2),
            Request::CompareSchedulers => side.compare_schedulers(),
            Request::Save(directory) => side.save(&directory),
        };
        println!("{}", serde_json::to_string(&response).unwrap());
    }
}

struct Side<'a> {
    stack: Stack,
    nodes: Nodes<'a>,
    journal: Journal,
    /// The nodes that the CIB last showed as members.
    members: Vec<&'static str>,
    /// The result of the last step's command or shutdown.
    exit: Option<String>,
    output: String,
    /// The scheduler inputs that Pacemaker saved before the last step.
    old_inputs: BTreeSet<PathBuf>,
    cpu: CpuMeter,
}

fn list(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.map(|entry| entry.path())
}

impl Side<'_> {
    fn execute(&mut self, step: &Step) {
        self.journal.read();
        self.journal.calls.clear();
        self.old_inputs = self.scheduler_inputs();
        (self.exit, self.output) = (None, String::new());
        let running = self.nodes.running();
        let all_run = running.len() == self.nodes.hosts.len();
        // A failed stop causes fencing, which must not cost the quorum.
        self.arm((step.fault.as_ref()).filter(|fault| all_run || fault.action != "stop"));
        match &step.event {
            Event::Command { .. } if running.is_empty() => {}
            Event::Command { host, line } => {
                let host = running.iter().find(|it| *it == host).unwrap_or(&running[0]);
                let output = self.nodes.sh(host, line);
                // Whether a command ends before it gets its own node fenced is a race.
                let may_be_fenced = step.fault.as_ref().is_some_and(|it| it.action == "stop");
                let killed = may_be_fenced && !self.nodes.lab.is_on(host);
                self.exit = Some(if killed { 0 } else { output.code }.to_string());
                self.output = output.out + &output.err;
            }
            Event::SetState {
                resource,
                place,
                code,
            } => {
                for host in self.select(resource, place) {
                    self.set_state(host, resource, *code);
                }
            }
            Event::Crash(host) if all_run => self.nodes.lab.crash(host).unwrap(),
            Event::Stop(host) if all_run => {
                let has_ended = self.nodes.stop(host);
                self.exit = Some(if has_ended { "shut down" } else { "hangs" }.to_owned());
            }
            Event::Partition(host) if all_run => self.nodes.isolate(host),
            Event::CrashAll if all_run => running
                .iter()
                .for_each(|host| self.nodes.lab.crash(host).unwrap()),
            Event::StopAll if all_run => {
                let mut hanging = Vec::new();
                for host in running.into_iter().rev() {
                    if !self.nodes.stop(host) {
                        hanging.push(host);
                    } else if self.nodes.running().len() + 1 == self.nodes.hosts.len() {
                        // Otherwise the next shutdown races with the recovery.
                        self.wait_for_rest(PAUSE);
                    }
                    self.wait_for_agents(QUIET, Instant::now() + REST_LIMIT);
                }
                self.exit = Some(format!("hanging: {hanging:?}"));
            }
            Event::Crash(_)
            | Event::Stop(_)
            | Event::Partition(_)
            | Event::CrashAll
            | Event::StopAll => {}
            Event::Return => {
                for host in self
                    .nodes
                    .hosts
                    .iter()
                    .copied()
                    .filter(|host| !running.contains(host))
                {
                    self.nodes.start(host);
                }
            }
        }
    }

    /// Replaces the armed fault.
    fn arm(&self, fault: Option<&Fault>) {
        let directory = self.nodes.lab.dir().join("faults");
        fs::create_dir_all(&directory).unwrap();
        list(&directory).for_each(|file| fs::remove_file(file).unwrap());
        let Some(fault) = fault else { return };
        for host in self.select(&fault.resource, &fault.place) {
            let name = format!("{}.{}.{host}", fault.resource, fault.action);
            fs::write(directory.join(name), format!("{}\n", fault.code)).unwrap();
        }
    }

    fn select(&self, resource: &str, place: &Place) -> Vec<&'static str> {
        let mut hosts = self.nodes.running();
        match place {
            Place::Everywhere => {}
            Place::Host(name) => hosts.retain(|host| host == name),
            Place::Active => {
                hosts.retain(|host| self.services(host).contains_key(resource));
                hosts.sort_by_key(|host| !self.services(host)[resource].starts_with('8'));
                hosts.truncate(1);
            }
        }
        hosts
    }

    fn run_directory(&self, host: &str) -> PathBuf {
        self.nodes.lab.dir().join(host).join("run")
    }

    /// Returns the agent's state files on a host, by resource.
    fn services(&self, host: &str) -> BTreeMap<String, String> {
        let state = |file: PathBuf| {
            let resource = file.file_name()?.to_str()?.strip_prefix("recorder.")?;
            let text = fs::read_to_string(&file).ok()?;
            Some((resource.to_owned(), text.trim().to_owned()))
        };
        list(&self.run_directory(host)).filter_map(state).collect()
    }

    fn set_state(&self, host: &str, resource: &str, code: u8) {
        let directory = self.run_directory(host);
        let file = directory.join(format!("recorder.{resource}"));
        if code == 7 {
            return drop(fs::remove_file(file));
        }
        // Rename, so that a concurrent monitor does not read an empty file.
        fs::write(directory.join("new-state"), format!("{code}\n")).unwrap();
        fs::rename(directory.join("new-state"), file).unwrap();
    }

    /// Waits for the first time `quiet` without agent activity. Returns whether there was any.
    fn wait_for_agents(&mut self, quiet: Duration, deadline: Instant) -> bool {
        let (mut since, mut was_active) = (Instant::now(), false);
        while since.elapsed() < quiet && Instant::now() < deadline {
            thread::sleep(Duration::from_millis(100));
            let has_news = self.journal.read();
            let mut open = self.journal.calls.iter().filter(|it| it.code.is_none());
            let lab = self.nodes.lab;
            if has_news || open.any(|call| !call.is_fast_monitor() && lab.is_on(&call.host)) {
                (since, was_active) = (Instant::now(), true);
            }
        }
        self.cpu.sample();
        was_active
    }

    fn cib(&self) -> Option<Element> {
        let output = self
            .nodes
            .sh(self.nodes.running().first()?, "cibadmin --query");
        xml::parse(&output.out, &Limits::CIB).ok()
    }

    /// Waits until the CIB shows the running nodes as members, the scheduler has nothing to do,
    /// and the agents are idle for the time `quiet`. Returns the CIB and the number of calls before
    /// that time, or `None` on timeout.
    fn wait_for_rest(&mut self, quiet: Duration) -> Option<(Element, usize)> {
        let deadline = Instant::now() + REST_LIMIT;
        while Instant::now() < deadline {
            self.wait_for_agents(PAUSE, deadline);
            let running = self.nodes.running();
            if running.is_empty() {
                self.members.clear();
                let sections = ["resources", "constraints"].map(Element::new);
                let empty = Element::new("cib")
                    .with_child(Element::new("configuration").with_children(sections));
                return Some((empty, self.journal.calls.len()));
            }
            if self.members != running {
                if !self.cib().is_some_and(|cib| shows_members(&cib, &running)) {
                    self.wait_for_agents(PAUSE * 2, deadline);
                    continue;
                }
                self.members.clone_from(&running);
            }
            let wait = self
                .nodes
                .sh(running.first()?, "crm_resource --wait --timeout 20s");
            self.journal.read();
            let at_rest = self.journal.calls.len();
            if wait.code != 0 && self.stack == Stack::Pacemaker {
                self.nodes.sh(running.first()?, RUN_SCHEDULER);
            }
            if wait.code != 0 || self.wait_for_agents(quiet, deadline) {
                continue;
            }
            match self.cib() {
                Some(cib) if shows_members(&cib, &self.nodes.running()) => {
                    return Some((cib, at_rest));
                }
                _ => self.members.clear(),
            }
        }
        None
    }

    fn observe(&mut self, quiet: Duration) -> Response {
        let mut facts = Facts::new();
        let rest = self.wait_for_rest(quiet);
        let calls = &self.journal.calls;
        if let Some((cib, at_rest)) = &rest {
            facts::add_calls(&mut facts, calls, *at_rest);
            facts::add_order(&mut facts, calls, cib);
            facts::add_cib(&mut facts, cib);
        }
        // How much a node stops between its loss of quorum and its fencing is a race.
        for host in self
            .nodes
            .hosts
            .iter()
            .filter(|it| self.nodes.is_isolated(it) && !self.nodes.lab.is_on(it))
        {
            facts.retain(|key, _| match key.kind {
                Kind::Calls | Kind::Environment => {
                    !key.subject.ends_with(host) || key.subject.starts_with("fencing")
                }
                Kind::Order => !calls.iter().any(|it| it.resource == "fencing"),
                _ => true,
            });
        }
        facts.insert(Key::new(Kind::Rest, ""), rest.is_some().to_string());
        facts.extend((self.exit.clone()).map(|exit| (Key::new(Kind::Exit, ""), exit)));
        let running = self.nodes.running();
        for host in self
            .nodes
            .hosts
            .iter()
            .copied()
            .filter(|host| self.nodes.lab.is_on(host))
        {
            let state = if running.contains(&host) {
                "running"
            } else {
                "stopped"
            };
            facts.insert(Key::new(Kind::Node, host), state.to_owned());
            for (resource, state) in self.services(host) {
                let subject = format!("{resource} on {host}");
                facts.insert(Key::new(Kind::Service, &subject), state);
            }
        }
        Response {
            facts: facts.into_iter().collect(),
            output: self.output.clone(),
            cpu: self.cpu.seconds(),
        }
    }

    fn scheduler_inputs(&self) -> BTreeSet<PathBuf> {
        let directories = HOSTS.map(|host| self.nodes.lab.disk(host).join("lib/pacemaker/pengine"));
        let files = directories.iter().flat_map(|directory| list(directory));
        files
            .filter(|file| file.extension().is_some_and(|it| it == "bz2"))
            .collect()
    }

    /// Responds with the exit code and the output of `systole watch`.
    fn compare_schedulers(&self) -> Response {
        let directory = self.nodes.lab.dir().join("inputs");
        drop(fs::remove_dir_all(&directory));
        fs::create_dir(&directory).unwrap();
        for (number, file) in self
            .scheduler_inputs()
            .difference(&self.old_inputs)
            .enumerate()
        {
            fs::copy(file, directory.join(format!("pe-input-{number}.bz2"))).unwrap();
        }
        let program = self.nodes.lab.program();
        let (program, directory) = (program.display(), directory.display());
        let line = format!("{program} watch --once --folder {directory}");
        let output = self
            .nodes
            .sh(self.nodes.running().first().unwrap_or(&HOSTS[0]), &line);
        Response {
            facts: vec![(Key::new(Kind::Exit, ""), output.code.to_string())],
            output: output.out + &output.err,
            cpu: self.cpu.seconds(),
        }
    }

    fn save(&self, directory: &Path) -> Response {
        let lab = self.nodes.lab;
        fs::create_dir_all(directory).unwrap();
        let copy = |from: &Path, name: &str| drop(fs::copy(from, directory.join(name)));
        copy(&lab.dir().join("journal"), "journal");
        for host in self.nodes.hosts {
            copy(&lab.log(host, "daemon"), &format!("{host}.log"));
            let log = lab.disk(host).join("log/pacemaker/pacemaker.log");
            copy(&log, &format!("{host}.pacemaker.log"));
        }
        if let Some(cib) = self.cib() {
            fs::write(directory.join("cib.xml"), xml::write::pretty(&cib)).unwrap();
        }
        Response {
            cpu: self.cpu.seconds(),
            ..Response::default()
        }
    }
}

/// Whether a CIB shows exactly these hosts as members, with one of them as the DC.
fn shows_members(cib: &Element, hosts: &[&str]) -> bool {
    let states = cib.descendants().filter(|it| it.is("node_state"));
    // Pacemaker 2.1 writes `online` or `offline`; Systole, like Pacemaker 3, a timestamp or 0.
    let online: Vec<&Element> = states
        .filter(|state| !matches!(state.get("crmd"), None | Some("offline" | "0")))
        .collect();
    let has_joined = |state: &&Element| {
        state.get("join") == Some("member") && hosts.contains(&state.get("uname").unwrap_or(""))
    };
    online.len() == hosts.len()
        && online.iter().all(has_joined)
        && online.iter().any(|state| state.id() == cib.get("dc-uuid"))
}

/// Adds up the CPU time of the processes in this PID namespace. A power cut takes the time of the
/// host's processes out of `/proc`, so the meter sums the increases between samples.
#[derive(Default)]
struct CpuMeter {
    last_ticks: u64,
    total_ticks: u64,
}

impl CpuMeter {
    fn sample(&mut self) {
        let process_ticks = |directory: PathBuf| {
            directory.file_name()?.to_str()?.parse::<u32>().ok()?;
            let stat = fs::read_to_string(directory.join("stat")).ok()?;
            // utime, stime, cutime and cstime; see proc(5).
            let fields = stat.rsplit_once(") ")?.1.split(' ').skip(11).take(4);
            fields.map(|it| it.parse::<u64>().ok()).sum::<Option<u64>>()
        };
        let ticks: u64 = list(Path::new("/proc")).filter_map(process_ticks).sum();
        self.total_ticks += ticks.saturating_sub(self.last_ticks);
        self.last_ticks = ticks;
    }

    fn seconds(&self) -> f64 {
        self.total_ticks as f64 / 100.0
    }
}
