//! The cluster of a scenario, which is judged by the ledger and by the log of the power switch.

use std::cell::RefCell;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, thread};

use systole_host::clock::boot_us;
use systole_lab::lab::{CLIENT, Output};
use systole_lab::ledger::{Ledger, Span};

use crate::hosts::{COMMAND_LIMIT_S, Hosts, LedgerFile, SHARED, file, set_file};
use crate::setup::{load_command, note, within};
use crate::verdict::{is_serving, overlaps};

pub(super) type Host = &'static str;
pub(super) const H1: Host = "host1";
pub(super) const H2: Host = "host2";
pub(super) const H3: Host = "host3";
pub(super) const H4: Host = "host4";
pub(super) const ALL: &[Host] = &[H1, H2, H3];

/// The usual time limit of a wait, in seconds.
pub(super) const WAIT_S: u64 = 90;
/// Time limit of a scenario's command, in seconds. Some wait for a whole shutdown.
const STEP_LIMIT_S: u64 = 300;
/// In a daemon's first ten seconds, recovery waits longer, which would hide overlaps.
const YOUNG_US: u64 = 12_000_000;
const WATCHDOG_TIMEOUT_S: u64 = 5;

/// How nodes are fenced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Device {
    Unfenced,
    /// A file, which the test watches.
    Watchdog,
    Power,
    /// The power switch acts 3 s after a request, even if its caller has died.
    Slow,
    /// The same after 20 s.
    Slowest,
    /// The agent needs 3 s before it can send a request.
    Login,
    /// The agent fails from [`Cluster::begin`] on.
    Broken,
}

/// The nodes of a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Nodes {
    /// Two-node mode.
    Two,
    Three,
    Four,
    /// host3 is a witness.
    Witness,
    /// Two voters without two-node mode, and the remote node host3.
    TwoAndRemote,
    ThreeAndRemote,
}

impl Nodes {
    /// Returns the remote node, whose connection is on host2.
    fn remote(self) -> Option<Host> {
        match self {
            Self::TwoAndRemote => Some(H3),
            Self::ThreeAndRemote => Some(H4),
            _ => None,
        }
    }
}

/// The time for which one process provided a service.
#[derive(Debug)]
pub(super) struct Tenure {
    pub(super) host: String,
    span: Span,
    /// Whether it ended because the agent asked the process to exit.
    pub(super) is_clean: bool,
    is_live: bool,
}

/// A running cluster. Each node has a bystander, `on-HOST`, that can run nowhere else.
pub(super) struct Cluster {
    pub(super) hosts: Arc<Hosts>,
    device: Device,
    ledger: RefCell<(LedgerFile, Ledger)>,
    bystanders: Vec<String>,
    /// The services that must run in the end. Each depends on those before it.
    pub(super) needed: Vec<&'static str>,
    /// The services that must not be interrupted.
    pub(super) kept: Vec<String>,
    /// The hosts that may be fenced.
    victims: Vec<Host>,
    began_us: u64,
    /// The number of agent calls before `began_us`.
    earlier_calls: usize,
}

pub(super) fn sleep(seconds: impl Into<f64>) {
    thread::sleep(Duration::from_secs_f64(seconds.into()));
}

/// Waits for a condition, and panics after the limit.
#[track_caller]
pub(super) fn need(what: &str, limit_s: u64, condition: impl FnMut() -> bool) {
    assert!(within(limit_s, condition), "waited {limit_s} s for {what}");
    note(what);
}

/// Returns the other one of two nodes.
pub(super) fn peer(host: Host) -> Host {
    if host == H1 { H2 } else { H1 }
}

/// Defines a service. `settings` are parameters of `host/agent`, and then any operations.
pub(super) fn primitive(name: &str, settings: &str) -> String {
    let mut text = format!("primitive {name} ocf:matrix:Writer params name={name} detached=1");
    text = format!("{text} {settings}");
    for (operation, default) in [("op monitor interval=3s", ""), ("op stop", " timeout=20s")] {
        if !settings.contains(operation) {
            text = format!("{text} {operation}{default}");
        }
    }
    text + "\n"
}

/// Defines the promotable clone `dbs` of the service `db`.
pub(super) fn promotable(parameters: &str, meta: &str) -> String {
    let settings = format!("score=10 {parameters} op monitor interval=4s role=Promoted");
    primitive("db", &settings) + &format!("clone dbs db meta promotable=true {meta}\n")
}

/// Defines a fence device that uses `host/switch`.
pub(super) fn switch(name: &str, parameters: &str) -> String {
    let hook = "hook=/mnt/switch pcmk_host_check=none";
    format!("primitive {name} stonith:fence_hook params {hook} {parameters}\n")
}

/// Sets the way in which the device with this `hook_arg` fails.
pub(super) fn set_device(label: &str, fault: &str) {
    let path = Path::new(SHARED).join(format!("device{label}"));
    set_file(&path, Some(fault));
}

fn calls() -> String {
    fs::read_to_string(Path::new(SHARED).join("calls")).unwrap_or_default()
}

/// Acts as a host's watchdog and hypervisor.
fn play_hardware(hosts: &Hosts, host: &str) {
    let migration = file(host, "migration");
    loop {
        sleep(0.1);
        let now_ms = boot_us() / 1000;
        let text = fs::read_to_string(file(host, "watchdog")).unwrap_or_default();
        let mut fields = text.split_whitespace();
        let fed_ms = fields.find_map(|it| it.strip_prefix("fed_at=")?.parse::<u64>().ok());
        let has_expired = fed_ms.is_some_and(|it| now_ms > it + WATCHDOG_TIMEOUT_S * 1000);
        if has_expired && hosts.lab.is_on(host) {
            let reset = ["/run/systole-lab/bin/fence_netns", "off", host];
            hosts.run_beside(CLIENT, COMMAND_LIMIT_S, &reset);
        }
        if migration.exists() {
            let start = "env OCF_RESKEY_{name=svc,detached=1,outside=1} /mnt/agent start";
            hosts.shell(host, COMMAND_LIMIT_S, start);
            set_file(&migration, None);
        }
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if thread::panicking() {
            self.hosts.save_logs();
        }
    }
}

impl Cluster {
    // --- Setup ---

    /// Installs a cluster, and waits until its bystanders run.
    pub(super) fn new(device: Device, nodes: Nodes) -> Self {
        let count = match nodes {
            Nodes::Two => 2,
            Nodes::Three | Nodes::Witness | Nodes::TwoAndRemote => 3,
            Nodes::Four | Nodes::ThreeAndRemote => 4,
        };
        let delay_s = match device {
            Device::Slow => 3,
            Device::Slowest => 20,
            _ => 0,
        };
        let mut cluster = Self {
            hosts: Arc::new(Hosts::new(count, Duration::from_secs(delay_s))),
            device,
            ledger: RefCell::new((LedgerFile::open(), Ledger::default())),
            bystanders: Vec::new(),
            needed: Vec::new(),
            kept: Vec::new(),
            victims: Vec::new(),
            began_us: 0,
            earlier_calls: 0,
        };
        cluster.install(nodes);
        cluster.began_us = boot_us();
        cluster.configure(nodes);
        cluster
    }

    fn install(&self, nodes: Nodes) {
        let mut members = self.hosts.lab.names();
        self.hosts.boot_all(&members);
        for host in members.clone() {
            if self.device == Device::Watchdog {
                self.run(&host, &format!("/mnt/add-watchdog {WATCHDOG_TIMEOUT_S}s"));
            }
            let hosts = Arc::clone(&self.hosts);
            thread::spawn(move || play_hardware(&hosts, &host));
        }
        members.retain(|it| nodes.remote() != Some(it));
        let witness = (nodes == Nodes::Witness).then_some(H3);
        self.hosts.form_cluster(&members, witness);
        if let Some(remote) = nodes.remote() {
            let token = self.run(H1, &format!("systole token --remote {remote}"));
            let token = token.split_whitespace().last().unwrap();
            self.run(remote, &format!("systole remote join {token}"));
        }
    }

    fn configure(&mut self, nodes: Nodes) {
        let mut text = match self.device {
            Device::Unfenced => "property stonith-enabled=false\n".to_owned(),
            Device::Watchdog => "property stonith-watchdog-timeout=10s\n".to_owned(),
            _ => switch("power", ""),
        };
        // All writers append to one ledger.
        text += "rsc_defaults resource-stickiness=1000 shared-storage=true\n";
        if let Some(remote) = nodes.remote() {
            let address = self.hosts.lab.ip(remote);
            text += &format!(
                "primitive {remote} ocf:pacemaker:remote params server={address} \
                     op start timeout=8s op monitor interval=3s timeout=5s
                 location connection {remote} 500: host2\n"
            );
        }
        for host in self.hosts.lab.names() {
            if nodes != Nodes::Witness || host != H3 {
                let name = format!("on-{host}");
                text += &primitive(&name, "");
                text += &format!("location only-{name} {name} rule -inf: #uname ne {host}\n");
                self.bystanders.push(name);
            }
        }
        self.hosts.require(H1, load_command(&text));
        if nodes == Nodes::Two {
            self.hosts.require(H1, "systole crm cluster two-node on");
        }
        let are_running = || self.bystanders.iter().all(|it| self.is_running(it));
        need("the bystanders", WAIT_S, are_running);
    }

    /// Loads a configuration, and waits until its services run on a host.
    pub(super) fn add(&mut self, text: &str, services: &[&'static str], at: Host) {
        self.load(text);
        self.needed = services.to_vec();
        let are_there = || services.iter().all(|it| self.hosts_of(it) == [at]);
        need("the services", WAIT_S, are_there);
    }

    /// Starts the service `svc`.
    pub(super) fn add_service(&mut self, at: Host, settings: &str) {
        let text = primitive("svc", settings) + &format!("location at svc 500: {at}");
        self.add(&text, &["svc"], at);
    }

    /// Starts the service `db` on all nodes, and promotes it on one.
    pub(super) fn add_primary(&mut self, at: Host, parameters: &str) {
        let location = format!("location at dbs rule role=Promoted inf: #uname eq {at}");
        self.add(&(promotable(parameters, "") + &location), &["db"], at);
    }

    pub(super) fn add_group(&mut self, at: Host, members: &[&str]) {
        let names = &["g0", "g1", "g2"][..members.len()];
        let primitives = names.iter().zip(members);
        let text: String = primitives.map(|(name, it)| primitive(name, it)).collect();
        let group = format!("group all {}\nlocation at all 500: {at}", names.join(" "));
        self.add(&(text + &group), names, at);
    }

    /// Ends the setup, with host1 as the leader. See [`Cluster::watch`] for `victims`.
    pub(super) fn begin(&mut self, victims: &[Host]) -> &mut Self {
        let settle = "sleep 0.3; crm_resource --wait --timeout=30s";
        let _ = self.succeeds(H1, settle) || self.succeeds(H1, settle);
        let lead = "crmadmin -D | grep host1 || { crm cluster step-down host1; false; }";
        need("the leader", WAIT_S, || self.succeeds(H1, lead));
        let young_us = (self.began_us + YOUNG_US).saturating_sub(boot_us());
        thread::sleep(Duration::from_micros(young_us.max(1_500_000)));
        match self.device {
            Device::Login => set_device("", "login"),
            Device::Broken => set_device("", "broken"),
            _ => {}
        }
        self.watch(victims)
    }

    /// From now on, only the victims may be fenced or lose their bystanders.
    pub(super) fn watch(&mut self, victims: &[Host]) -> &mut Self {
        self.victims = victims.to_vec();
        self.kept = self.bystanders.clone();
        (self.kept).retain(|it| !victims.iter().any(|host| it.ends_with(host)));
        self.earlier_calls = calls().lines().count();
        self.began_us = boot_us();
        note(&format!("beginning; victims {victims:?}"));
        self
    }

    /// Forbids an interruption of the needed services.
    pub(super) fn keep_service(&mut self) {
        self.keep_service_if(true);
    }

    pub(super) fn keep_service_if(&mut self, must_stay: bool) {
        let services = self.needed.iter().filter(|_| must_stay);
        self.kept.extend(services.map(|&it| it.to_owned()));
    }

    // --- Commands ---

    fn shell(&self, host: &str, code: &str) -> Output {
        let code = format!("crm() {{ systole crm \"$@\"; }}; {code}");
        self.hosts.shell(host, STEP_LIMIT_S, &code)
    }

    pub(super) fn succeeds(&self, host: &str, code: &str) -> bool {
        self.shell(host, code).code == 0
    }

    /// Runs a command that must succeed, and returns its output.
    #[track_caller]
    pub(super) fn run(&self, host: &str, code: &str) -> String {
        note(&format!("{host}: {code}"));
        let Output { code, out, err } = self.shell(host, code);
        assert_eq!(code, 0, "the command failed: {out}{err}");
        out
    }

    /// Runs a command that may be refused.
    pub(super) fn attempt(&self, host: &str, code: &str) {
        note(&format!("{host}: {code}"));
        note(&format!("{:?}", self.shell(host, code)));
    }

    #[track_caller]
    pub(super) fn crm(&self, line: &str) {
        self.run(H1, &format!("crm {line}"));
    }

    #[track_caller]
    pub(super) fn load(&self, text: &str) {
        self.run(H1, load_command(text));
    }

    // --- Evidence ---

    /// Reads the ledger, and passes it on with a time before the reading.
    fn with_ledger<T>(&self, read: impl FnOnce(&Ledger, u64) -> T) -> T {
        let now_us = boot_us();
        let (file, ledger) = &mut *self.ledger.borrow_mut();
        file.read_into(ledger);
        read(ledger, now_us)
    }

    /// Returns the tenures of a service, the oldest first. `db` counts only while it is promoted.
    pub(super) fn tenures(&self, service: &str) -> Vec<Tenure> {
        let mut found = Vec::new();
        self.with_ledger(|ledger, now_us| {
            for run in ledger.runs().filter(|it| it.service == service) {
                for span in run.spans.iter().filter(|it| is_serving(run, it.state)) {
                    let is_last = run.spans.last() == Some(span);
                    let is_clean = is_last && run.stopping_us.is_some();
                    found.push(Tenure {
                        host: run.host.clone(),
                        span: *span,
                        is_clean,
                        is_live: is_last && !is_clean && run.state_at(now_us).is_some(),
                    });
                }
            }
        });
        found.sort_by_key(|it| it.span.from_us);
        found
    }

    /// Returns the hosts that provide a service now.
    pub(super) fn hosts_of(&self, service: &str) -> Vec<String> {
        let tenures = self.tenures(service).into_iter();
        tenures.filter(|it| it.is_live).map(|it| it.host).collect()
    }

    pub(super) fn is_running(&self, service: &str) -> bool {
        !self.hosts_of(service).is_empty()
    }

    /// Whether every service process has exited at its agent's request.
    pub(super) fn have_all_stopped_cleanly(&self) -> bool {
        self.with_ledger(|ledger, _| ledger.runs().all(|it| it.stopping_us.is_some()))
    }

    pub(super) fn has_daemon(&self, host: &str) -> bool {
        self.succeeds(host, "pgrep -f '^[^ ]+ daemon'")
    }

    /// Waits until the agent of any service has begun this action on a host.
    #[track_caller]
    pub(super) fn await_action(&self, host: Host, action: &str) {
        let is_it = |call: &str| call.split(' ').skip(1).step_by(2).eq([host, action]);
        let has_begun = || calls().lines().skip(self.earlier_calls).any(is_it);
        need(&format!("a {action} on {host}"), WAIT_S, has_begun);
    }

    /// Waits until the power switch has been asked to fence a host.
    #[track_caller]
    pub(super) fn await_request(&self, host: Host) {
        let has_arrived = || self.hosts.fenced().iter().any(|it| it == host);
        need("the request to fence", WAIT_S, has_arrived);
    }

    #[track_caller]
    pub(super) fn await_fencing(&self) {
        need("the fencing", 60, || self.hosts.has_completed_fencing());
    }

    #[track_caller]
    pub(super) fn await_takeover(&self) {
        let is_new = |it: &Tenure| it.span.from_us > self.began_us;
        let has_moved = |it: &&str| self.tenures(it).last().is_some_and(is_new);
        need("the takeover", 120, || self.needed.iter().all(has_moved));
    }

    /// Watches the cluster for this long, and until the needed services run. Panics if it has
    /// violated a property.
    #[track_caller]
    pub(super) fn judge(&self, seconds: u32) {
        sleep(seconds);
        let are_running = within(WAIT_S, || self.needed.iter().all(|it| self.is_running(it)));
        let overlaps = self.with_ledger(|ledger, _| overlaps(ledger));
        assert!(overlaps.is_empty(), "active twice: {overlaps:?}");
        for service in &self.kept {
            let mut tenures = self.tenures(service);
            tenures.retain(|it| it.span.until_us + 1_000_000 > self.began_us);
            let is_original = |it: &Tenure| it.is_live && it.span.from_us < self.began_us;
            let is_kept = matches!(&tenures[..], [only] if is_original(only));
            assert!(is_kept, "{service} was stopped: {tenures:?}");
        }
        self.check_fencing();
        assert!(are_running, "one of {:?} is down", self.needed);
        for [base, dependent] in self.needed.array_windows() {
            let [first, second] = [base, dependent].map(|it| self.tenures(it).remove(0));
            let is_ordered =
                !first.is_clean || second.span.until_us < first.span.until_us + 100_000;
            assert!(is_ordered, "{base} stopped before {dependent}");
        }
        note("judged");
    }

    /// Panics if a host other than the victims has been fenced.
    #[track_caller]
    pub(super) fn check_fencing(&self) {
        let fenced = self.hosts.fenced();
        let is_victim = |it: &String| self.victims.contains(&it.as_str());
        assert!(fenced.iter().all(is_victim), "fenced: {fenced:?}");
    }
}
