//! The lab, a test harness of simulated hosts: it boots hosts, runs programs on them, unplugs
//! cables and cuts power. Used by the tests and the demo. Everything is private to the process (see
//! [`super::namespaces`]) and disappears with it.
//!
//! ```text
//!   host1 eth0 --- host1 ]                 10.77.0.1
//!   host2 eth0 --- host2 ] bridge `lan`    10.77.0.2        optional second bridge `svc`,
//!   client eth0 -- client]                 10.77.0.250      10.78.0.x on eth1
//! ```

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Write};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{ChildStdin, Command, Stdio};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{fs, thread};

use nix::mount::{MsFlags, mount};
use rustix::process::{Pid, Signal};

use super::disks::Disks;
use super::fence::PowerSwitch;
use super::host_init::{HostCommand, HostEvent};
use super::impairment::{Impairment, InstalledImpairment};
use super::network::LinkManager;
use crate::clock;

/// The name of the client machine.
pub const CLIENT: &str = "client";
const LAN_BRIDGE: &str = "lan";
const SERVICE_BRIDGE: &str = "svc";
const BOOT_TIMEOUT: Duration = Duration::from_secs(10);

/// Lab configuration.
#[derive(Debug, Clone)]
pub struct LabConfig {
    /// Number of cluster hosts, named host1, host2, ...
    pub hosts: u8,
    /// Path of the `systole` binary that the hosts run.
    pub program: PathBuf,
    /// Delay of the power switch.
    pub fence_delay: Duration,
    /// Whether to add a second network, 10.78.0.x, so that hosts can be partitioned from each other
    /// but not from the client.
    pub service_network: bool,
    /// Directory for the hosts' disks; `None` keeps them in memory. Each disk is a separate file
    /// system if this machine supports that ([`Lab::file_systems`]), and otherwise a plain
    /// directory.
    pub disks: Option<PathBuf>,
}

/// Error from the lab.
#[derive(Debug, thiserror::Error)]
pub enum LabError {
    /// An operation on the lab's own links, files or processes failed.
    #[error("failed to {what}: {cause}")]
    Broken {
        /// The attempted operation.
        what: String,
        /// Underlying error.
        cause: io::Error,
    },
    /// A command was sent to a powered-off host.
    #[error("failed to use {0}: it is powered off")]
    Off(String),
    /// A wait timed out.
    #[error("failed to {what} within {} s", .limit.as_secs_f64())]
    TooSlow {
        /// The awaited operation.
        what: String,
        /// The timeout.
        limit: Duration,
    },
}

/// A program started on a host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Job {
    /// Host on which it was started.
    pub host: String,
    key: u64,
}

/// Result of a finished program.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Output {
    /// Exit status, or 128 + signal.
    pub code: i32,
    /// Standard output.
    pub out: String,
    /// Standard error.
    pub err: String,
}

/// Interval during which a host held an address, in microseconds since boot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AddressHold {
    /// Start of the interval.
    pub from_us: u64,
    /// End of the interval, or `None` while the address is still held.
    pub until_us: Option<u64>,
}

/// Interval during which two hosts held the same address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddressOverlap {
    /// The two hosts.
    pub hosts: [String; 2],
    /// Start, in microseconds since boot.
    pub from_us: u64,
    /// Duration, in microseconds.
    pub for_us: u64,
}

/// A set of simulated hosts with their network and power switch.
pub struct Lab {
    dir: PathBuf,
    config: LabConfig,
    runtime: tokio::runtime::Runtime,
    hosts: BTreeMap<String, Host>,
    pub(super) switch: Arc<PowerSwitch>,
    pub(super) disks: Disks,
    /// Active network impairments, by host.
    impairments: Mutex<BTreeMap<String, InstalledImpairment>>,
    next_key: Mutex<u64>,
}

struct Host {
    number: u8,
    state: Arc<(Mutex<HostState>, Condvar)>,
    stdin: Mutex<Option<ChildStdin>>,
}

#[derive(Default)]
struct HostState {
    pid: Option<i32>,
    ready: bool,
    done: u32,
    started: BTreeMap<u64, i32>,
    ended: BTreeMap<u64, i32>,
    failed: Vec<(Option<u64>, String)>,
    /// Address events in order: the address (`None` for a power cut), whether it was added, and the
    /// time in microseconds since boot.
    addresses: Vec<(Option<Ipv4Addr>, bool, u64)>,
}

impl Lab {
    /// Creates the switch and the client, and boots all hosts.
    /// [`super::namespaces::enter_namespaces`] must have been called.
    pub fn build(config: LabConfig) -> Result<Self, LabError> {
        let dir = PathBuf::from("/run/systole-lab");
        with_lab_context("create the lab directory", fs::create_dir_all(&dir))?;
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build();
        let runtime = with_lab_context("start a runtime", runtime)?;
        let built = runtime.block_on(async {
            let links = LinkManager::connect()?;
            links.add_address("lo", Ipv4Addr::LOCALHOST, 8).await?;
            links.create_bridge(LAN_BRIDGE).await?;
            if config.service_network {
                links.create_bridge(SERVICE_BRIDGE).await?;
            }
            Ok(())
        });
        with_lab_context("build the network", built)?;
        let switch = with_lab_context(
            "start the power switch",
            PowerSwitch::start(&dir, config.fence_delay, config.service_network),
        )?;
        let disks = with_lab_context(
            "create the hosts' disks",
            Disks::create(&runtime, &config, &dir),
        )?;
        let mut lab = Self {
            dir,
            runtime,
            disks,
            hosts: BTreeMap::new(),
            switch,
            impairments: Mutex::default(),
            next_key: Mutex::new(1),
            config,
        };
        lab.install()?;
        for number in 1..=lab.config.hosts {
            lab.add_host(&format!("host{number}"), number)?;
        }
        lab.add_host(CLIENT, 250)?;
        Ok(lab)
    }

    fn add_host(&mut self, name: &str, number: u8) -> Result<(), LabError> {
        with_lab_context("create a host's disk", fs::create_dir_all(self.disk(name)))?;
        with_lab_context(
            "create a host's directory",
            fs::create_dir_all(self.dir.join(name)),
        )?;
        let host = Host {
            number,
            state: Arc::default(),
            stdin: Mutex::new(None),
        };
        self.hosts.insert(name.to_owned(), host);
        self.boot(name)
    }

    /// Installs symlinks for the programs, and the agents under the OCF root.
    fn install(&self) -> Result<(), LabError> {
        let link = |to: &Path, at: PathBuf| {
            if let Some(parent) = at.parent() {
                fs::create_dir_all(parent)?;
            }
            std::os::unix::fs::symlink(to, at)
        };
        // Bind-mount the binary, because hosts do not see all directories of this machine.
        let program = &self.program();
        with_lab_context(
            "install programs",
            bind_mount(&self.config.program, program),
        )?;
        for name in ["systole", "crm", "fence_netns"] {
            with_lab_context("install programs", link(program, self.bin().join(name)))?;
        }
        let agents = self.ocf_root().join("resource.d");
        for name in crate::agents::NATIVE {
            with_lab_context(
                "install agents",
                link(program, agents.join("systole").join(name)),
            )?;
        }
        for (from, to) in [
            ("resource.d/heartbeat", "heartbeat"),
            ("resource.d/pacemaker", "pacemaker"),
        ] {
            let from = Path::new("/usr/lib/ocf").join(from);
            if from.is_dir() {
                with_lab_context("install agents", link(&from, agents.join(to)))?;
            }
        }
        with_lab_context(
            "install agents",
            link(Path::new("/usr/lib/ocf/lib"), self.ocf_root().join("lib")),
        )?;
        Ok(())
    }

    /// The names of the cluster hosts.
    pub fn names(&self) -> Vec<String> {
        self.hosts
            .keys()
            .filter(|name| *name != CLIENT)
            .cloned()
            .collect()
    }

    /// A host's address, 10.77.0.NUMBER.
    pub fn ip(&self, name: &str) -> Ipv4Addr {
        Ipv4Addr::new(
            10,
            77,
            0,
            self.hosts.get(name).map_or(0, |host| host.number),
        )
    }

    /// A host's address on the second network, 10.78.0.NUMBER.
    pub fn service_ip(&self, name: &str) -> Ipv4Addr {
        let [.., number] = self.ip(name).octets();
        Ipv4Addr::new(10, 78, 0, number)
    }

    /// Returns the host with this MAC address.
    pub fn by_mac(&self, mac: [u8; 6]) -> Option<&str> {
        self.hosts
            .iter()
            .find(|(_, h)| h.number == mac[5])
            .map(|(name, _)| name.as_str())
    }

    /// The lab directory, which has the same path on every host.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// The `systole` binary, which has the same path here and on every host.
    pub fn program(&self) -> PathBuf {
        self.dir.join("program/systole")
    }

    /// Returns the PID of a running program in its host's namespace.
    pub fn pid(&self, job: &Job) -> Option<i32> {
        let host = self.host(&job.host).ok()?;
        lock(&host.state.0).started.get(&job.key).copied()
    }

    /// The directory with symlinks for the programs.
    pub fn bin(&self) -> PathBuf {
        self.dir.join("bin")
    }

    /// The `OCF_ROOT` for daemons.
    pub fn ocf_root(&self) -> PathBuf {
        self.dir.join("ocf")
    }

    /// The host's persistent directory, which survives a crash. It has the same path here and on
    /// every host.
    pub fn disk(&self, name: &str) -> PathBuf {
        self.dir.join(name).join("disk")
    }

    /// A log file of the host.
    pub fn log(&self, name: &str, what: &str) -> PathBuf {
        self.dir.join(name).join(format!("{what}.log"))
    }

    /// Returns the power switch's log, with times in microseconds since boot.
    pub fn switch_log(&self) -> Vec<(u64, String)> {
        self.switch.log()
    }

    /// Powers a host on: creates its namespaces, links and addresses. Starts no programs.
    pub fn boot(&self, name: &str) -> Result<(), LabError> {
        let host = self.host(name)?;
        let disk = self.disks.for_host(name);
        if let Some(disk) = &disk {
            with_lab_context(&format!("mount the disk of {name}"), disk.mount())?;
        }
        {
            let mut state = lock(&host.state.0);
            let addresses = std::mem::take(&mut state.addresses);
            *state = HostState {
                addresses,
                ..HostState::default()
            };
        }
        #[expect(
            clippy::disallowed_methods,
            reason = "a host re-executes this binary, not an agent"
        )]
        let mut init = Command::new(&self.config.program);
        init.arg("lab-host").arg(name).arg(&self.dir);
        let mut init = with_lab_context(
            "start a host",
            init.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn(),
        )?;
        *lock(&host.stdin) = init.stdin.take();
        let output = init.stdout.take();
        let state = Arc::clone(&host.state);
        thread::spawn(move || {
            for line in BufReader::new(output.expect("standard output is piped")).lines() {
                match line.ok().and_then(|line| serde_json::from_str(&line).ok()) {
                    Some(output) => record_event(&state, output),
                    None => break,
                }
            }
            drop(init.wait());
            record_power_cut(&state);
        });
        // The `Spawned` and `Ready` events may arrive in either order.
        let pid = self.wait_for(name, "boot", BOOT_TIMEOUT, |state| {
            state.pid.filter(|_| state.ready)
        })?;
        self.remove_impairment(name)?;
        let mut interfaces = vec![(
            LAN_BRIDGE,
            name.to_owned(),
            "eth0",
            Ipv4Addr::new(10, 77, 0, host.number),
        )];
        if self.config.service_network {
            let ip = Ipv4Addr::new(10, 78, 0, host.number);
            interfaces.push((SERVICE_BRIDGE, format!("{name}.svc"), "eth1", ip));
        }
        for (net, (bridge, port, interface, ip)) in interfaces.into_iter().enumerate() {
            let mac = [2, 0x77, 0, 0, net as u8, host.number];
            let connected = self.runtime.block_on(async {
                LinkManager::connect()?
                    .create_veth(bridge, &port, interface, mac, pid)
                    .await
            });
            with_lab_context(&format!("connect {name} to the network"), connected)?;
            let done = lock(&host.state.0).done;
            self.send_command(
                name,
                &HostCommand::Address {
                    link: interface.to_owned(),
                    ip,
                    prefix: 24,
                },
            )?;
            self.wait_for(name, "set an address", BOOT_TIMEOUT, |s| {
                (s.done > done).then_some(())
            })?;
        }
        self.switch.register_host(name, pid, disk);
        Ok(())
    }

    /// Powers a host off: takes its links down and kills all its processes. Blocks until the
    /// processes are gone.
    pub fn crash(&self, name: &str) -> Result<(), LabError> {
        self.cut(name)?;
        self.switch.kill(name);
        self.wait_for(name, "complete the power-off", BOOT_TIMEOUT, |state| {
            (!state.ready).then_some(())
        })
    }

    /// Whether the host has power.
    pub fn is_on(&self, name: &str) -> bool {
        self.host(name).is_ok_and(|host| lock(&host.state.0).ready)
    }

    /// Unplugs all of the host's cables at the switch. The host keeps running.
    pub fn cut(&self, name: &str) -> Result<(), LabError> {
        self.set_port_up(name, false)?;
        if self.config.service_network {
            self.set_port_up(&format!("{name}.svc"), false)
        } else {
            Ok(())
        }
    }

    /// Unplugs only the link to the other hosts. The client can still reach the host on the service
    /// network.
    pub fn cut_from_hosts(&self, name: &str) -> Result<(), LabError> {
        self.set_port_up(name, false)
    }

    /// Reconnects all of the host's cables.
    pub fn heal(&self, name: &str) -> Result<(), LabError> {
        self.set_port_up(name, true)?;
        if self.config.service_network {
            self.set_port_up(&format!("{name}.svc"), true)
        } else {
            Ok(())
        }
    }

    fn set_port_up(&self, port: &str, up: bool) -> Result<(), LabError> {
        let done = self
            .runtime
            .block_on(async { LinkManager::connect()?.set_port_up(port, up).await });
        with_lab_context(&format!("change the link state of {port}"), done)
    }

    /// Impairs traffic to the host on its cluster link, replacing any previous impairment. The same
    /// `seed` gives the same per-frame decisions.
    ///
    /// # Errors
    /// Fails if no tap device can be created because `/dev/net/tun` is missing or inaccessible.
    pub fn impair(&self, name: &str, impairment: Impairment, seed: u64) -> Result<(), LabError> {
        self.remove_impairment(name)?;
        let installed = self.runtime.block_on(InstalledImpairment::install(
            LAN_BRIDGE, name, impairment, seed,
        ));
        let installed =
            with_lab_context(&format!("add a network impairment for {name}"), installed)?;
        lock(&self.impairments).insert(name.to_owned(), installed);
        Ok(())
    }

    /// Removes the impairment added by [`Lab::impair`], if any.
    pub fn remove_impairment(&self, name: &str) -> Result<(), LabError> {
        let Some(installed) = lock(&self.impairments).remove(name) else {
            return Ok(());
        };
        let done = self.runtime.block_on(installed.remove(LAN_BRIDGE, name));
        with_lab_context(&format!("remove the network impairment for {name}"), done)
    }

    /// Starts or ends a one-way partition in which the host can send but not receive. Returns
    /// `false` if `ip` is missing or fails.
    pub fn block_inbound(&self, name: &str, deaf: bool) -> bool {
        let (on, flush) = if deaf {
            ("off", "fdb_flush")
        } else {
            ("on", "")
        };
        // With flooding and learning disabled, the bridge forwards nothing to this port.
        let flags = format!("flood {on} mcast_flood {on} bcast_flood {on} learning {on} {flush}");
        self.run_iproute(
            "ip",
            &format!("link set dev {name} type bridge_slave {flags}"),
        )
    }

    fn run_iproute(&self, program: &str, line: &str) -> bool {
        let words = line.split_whitespace();
        // The program may be in an sbin directory, which is usually only in root's `PATH`.
        let spec =
            crate::process::ProcessSpec::new(program).env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin");
        let spec = words.fold(spec, crate::process::ProcessSpec::arg);
        let ended = self
            .runtime
            .block_on(crate::process::run(spec, std::future::pending()));
        matches!(ended.how, crate::process::ProcessExit::Exited(0))
    }

    /// Starts a program on a host. Its output is appended to the log file named `what`; see
    /// [`Lab::log`].
    pub fn start(
        &self,
        name: &str,
        what: &str,
        argv: &[&str],
        env: &[(&str, String)],
    ) -> Result<Job, LabError> {
        let log = self.log(name, what);
        self.start_redirected(name, argv, env, log.clone(), log)
    }

    fn start_redirected(
        &self,
        name: &str,
        argv: &[&str],
        env: &[(&str, String)],
        out: PathBuf,
        err: PathBuf,
    ) -> Result<Job, LabError> {
        let key = {
            let mut next = lock(&self.next_key);
            *next += 1;
            *next
        };
        let command = HostCommand::Start {
            key,
            argv: argv.iter().map(|&word| word.to_owned()).collect(),
            env: env
                .iter()
                .map(|(name, value)| ((*name).to_owned(), value.clone()))
                .collect(),
            out,
            err,
        };
        self.send_command(name, &command)?;
        let what = format!("start {}", argv.join(" "));
        let failure = self.wait_for(name, &what, BOOT_TIMEOUT, |state| {
            let failed = state.failed.iter().find(|(k, _)| *k == Some(key));
            match failed {
                Some((_, why)) => Some(Some(why.clone())),
                None => state.started.contains_key(&key).then_some(None),
            }
        })?;
        match failure {
            Some(why) => Err(LabError::Broken {
                what,
                cause: io::Error::other(why),
            }),
            None => Ok(Job {
                host: name.to_owned(),
                key,
            }),
        }
    }

    /// Runs a program on a host and waits for it to exit.
    pub fn run(
        &self,
        name: &str,
        argv: &[&str],
        env: &[(&str, String)],
        limit: Duration,
    ) -> Result<Output, LabError> {
        let stamp = clock::boot_us();
        let file = |what: &str| self.dir.join(name).join(format!("run-{stamp}.{what}"));
        let (out, err) = (file("out"), file("err"));
        let job = self.start_redirected(name, argv, env, out.clone(), err.clone())?;
        let code = match self.wait_for_exit(&job, limit) {
            Ok(code) => code,
            Err(e) => {
                self.signal(&job, Signal::KILL)?;
                return Err(e);
            }
        };
        let take = |path: &Path| {
            let text = fs::read(path).map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
            drop(fs::remove_file(path));
            text.unwrap_or_default()
        };
        Ok(Output {
            code,
            out: take(&out),
            err: take(&err),
        })
    }

    /// Waits for a program to exit. Returns its exit status, or 128 + signal.
    pub fn wait_for_exit(&self, job: &Job, limit: Duration) -> Result<i32, LabError> {
        self.wait_for(&job.host, "finish running a program", limit, |state| {
            state
                .ended
                .get(&job.key)
                .copied()
                .or((!state.ready).then_some(128 + 9))
        })
    }

    /// Whether a program is still running.
    pub fn is_running(&self, job: &Job) -> bool {
        self.host(&job.host).is_ok_and(|host| {
            let state = lock(&host.state.0);
            state.ready
                && state.started.contains_key(&job.key)
                && !state.ended.contains_key(&job.key)
        })
    }

    /// Sends a signal to a program.
    pub fn signal(&self, job: &Job, signal: Signal) -> Result<(), LabError> {
        self.send_command(
            &job.host,
            &HostCommand::Signal {
                key: job.key,
                signal: signal.as_raw(),
            },
        )
    }

    /// Returns the intervals during which a host held an address, according to the kernel rather
    /// than the cluster status.
    pub fn address_holds(&self, name: &str, ip: Ipv4Addr) -> Vec<AddressHold> {
        let Ok(host) = self.host(name) else {
            return Vec::new();
        };
        let mut all: Vec<AddressHold> = Vec::new();
        for &(event, is_added, at_us) in &lock(&host.state.0).addresses {
            let open = all.last_mut().filter(|held| held.until_us.is_none());
            match (event, is_added, open) {
                (Some(it), true, None) if it == ip => {
                    all.push(AddressHold {
                        from_us: at_us,
                        until_us: None,
                    });
                }
                (Some(it), false, Some(held)) if it == ip => held.until_us = Some(at_us),
                // A power cut ends the interval. Prefer the power switch's timestamp, because this
                // process notices the host's exit later.
                (None, _, Some(held)) => {
                    let died = self.switch.last_power_off(name, at_us);
                    let died = died.filter(|died| *died >= held.from_us);
                    held.until_us = Some(died.unwrap_or(at_us));
                }
                _ => {}
            }
        }
        all
    }

    /// Returns the hosts that currently hold the address.
    pub fn holders(&self, ip: Ipv4Addr) -> Vec<String> {
        let has = |name: &String| {
            self.address_holds(name, ip)
                .last()
                .is_some_and(|h| h.until_us.is_none())
        };
        self.names().into_iter().filter(has).collect()
    }

    /// Returns the total time, in microseconds, for which two hosts held the address at once (split
    /// brain).
    pub fn overlap_us(&self, ip: Ipv4Addr) -> u64 {
        self.overlaps(ip).iter().map(|twice| twice.for_us).sum()
    }

    /// Returns each interval during which two hosts held the address at once.
    pub fn overlaps(&self, ip: Ipv4Addr) -> Vec<AddressOverlap> {
        let now = clock::boot_us();
        let spans: Vec<(String, u64, u64)> = self
            .names()
            .into_iter()
            .flat_map(|name| {
                let held = self.address_holds(&name, ip);
                held.into_iter()
                    .map(move |h| (name.clone(), h.from_us, h.until_us.unwrap_or(now)))
            })
            .collect();
        let mut all = Vec::new();
        for (i, (one, from, until)) in spans.iter().enumerate() {
            for (other, other_from, other_until) in &spans[i + 1..] {
                let from_us = *from.max(other_from);
                let for_us = until.min(other_until).saturating_sub(from_us);
                if one != other && for_us > 0 {
                    all.push(AddressOverlap {
                        hosts: [one.clone(), other.clone()],
                        from_us,
                        for_us,
                    });
                }
            }
        }
        all
    }

    fn host(&self, name: &str) -> Result<&Host, LabError> {
        self.hosts
            .get(name)
            .ok_or_else(|| LabError::Off(name.to_owned()))
    }

    fn send_command(&self, name: &str, command: &HostCommand) -> Result<(), LabError> {
        let line = serde_json::to_string(command).map_err(io::Error::other);
        let line = with_lab_context("encode a command", line)?;
        let mut stdin = lock(&self.host(name)?.stdin);
        let pipe = stdin
            .as_mut()
            .ok_or_else(|| LabError::Off(name.to_owned()))?;
        with_lab_context(
            &format!("send a command to {name}"),
            writeln!(pipe, "{line}"),
        )
    }

    fn wait_for<T>(
        &self,
        name: &str,
        what: &str,
        limit: Duration,
        ready: impl Fn(&HostState) -> Option<T>,
    ) -> Result<T, LabError> {
        let (state, changed) = &*self.host(name)?.state;
        let mut result = None;
        let (_guard, late) = changed
            .wait_timeout_while(lock(state), limit, |state| {
                result = ready(state);
                result.is_none()
            })
            .unwrap_or_else(PoisonError::into_inner);
        let _ = late;
        result.ok_or_else(|| LabError::TooSlow {
            what: format!("{what} on {name}"),
            limit,
        })
    }
}

/// Bind-mounts a file at another path.
fn bind_mount(file: &Path, at: &Path) -> io::Result<()> {
    if let Some(parent) = at.parent() {
        fs::create_dir_all(parent)?;
    }
    fs::File::create(at)?;
    let none: Option<&str> = None;
    Ok(mount(Some(file), at, none, MsFlags::MS_BIND, none)?)
}

fn record_event(state: &(Mutex<HostState>, Condvar), event: HostEvent) {
    let mut guard = lock(&state.0);
    match event {
        HostEvent::Spawned { pid } => guard.pid = Some(pid),
        HostEvent::Ready => guard.ready = true,
        HostEvent::Done => guard.done += 1,
        HostEvent::Started { key, pid } => drop(guard.started.insert(key, pid)),
        HostEvent::Ended { key, code } => drop(guard.ended.insert(key, code)),
        HostEvent::Address {
            ip,
            is_added,
            at_us,
        } => guard.addresses.push((Some(ip), is_added, at_us)),
        HostEvent::Failed { key, why } => guard.failed.push((key, why)),
    }
    state.1.notify_all();
}

fn record_power_cut(state: &(Mutex<HostState>, Condvar)) {
    let mut guard = lock(&state.0);
    guard.ready = false;
    guard.addresses.push((None, false, clock::boot_us()));
    state.1.notify_all();
}

/// Kills the process, calls `meanwhile`, and waits until the process is gone.
pub(super) fn kill_and_wait(pid: i32, meanwhile: impl FnOnce()) {
    let Some(pid) = Pid::from_raw(pid) else {
        return;
    };
    let _ = rustix::process::kill_process(pid, Signal::KILL);
    meanwhile();
    for _ in 0..4000 {
        if rustix::process::test_kill_process(pid).is_err() {
            return;
        }
        thread::sleep(Duration::from_micros(500));
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

pub(super) fn with_lab_context<T>(what: &str, done: io::Result<T>) -> Result<T, LabError> {
    done.map_err(|cause| LabError::Broken {
        what: what.to_owned(),
        cause,
    })
}
