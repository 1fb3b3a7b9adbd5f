//! The programs that the chaos test runs on its hosts: a service that writes to the ledger, its
//! resource agent `ocf:lab:Ledger`, and a service manager that launches it outside the resource's
//! cgroup.
//!
//! They communicate through files named `SERVICE.EXTENSION` in the host's `/run`, so a reboot
//! resets them.

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use std::{env, thread};

use clap::ValueEnum;

use super::super::fence::{DEFAULT_DIR, isolation_marker};
use super::world::Launcher;
use crate::clock::{self, Mono};
use crate::ledger::{Entry, State, format_line};

/// Path of the ledger, on storage that all hosts share.
pub(super) const LEDGER_PATH: &str = "/run/systole-lab/shared/ledger";
/// Path of the agent below `OCF_ROOT`.
pub(crate) const AGENT_PATH: &str = "resource.d/lab/Ledger";
const MANAGER_SOCKET: &str = "/run/ledger-manager.sock";
/// Interval between ledger entries, and at which the agent polls.
const TICK: Duration = Duration::from_millis(25);
/// How long the agent waits for `crm_attribute`, which blocks while the daemon is paused.
const SCORE_TIMEOUT_MS: u64 = 2_000;

const OCF_SUCCESS: u8 = 0;
const OCF_ERR_GENERIC: u8 = 1;
const OCF_ERR_UNIMPLEMENTED: u8 = 3;
const OCF_NOT_RUNNING: u8 = 7;
const OCF_RUNNING_PROMOTED: u8 = 8;

const METADATA: &str = r#"<?xml version="1.0"?>
<resource-agent name="Ledger" version="1.0">
  <version>1.1</version>
  <shortdesc lang="en">Service of the chaos test that records where it runs</shortdesc>
  <parameters>
    <parameter name="launcher"><content type="string" default="agent"/></parameter>
    <parameter name="start_ms"><content type="integer" default="0"/></parameter>
    <parameter name="stop_ms"><content type="integer" default="0"/></parameter>
  </parameters>
  <actions>
    <action name="start" timeout="20s"/>
    <action name="stop" timeout="10s"/>
    <action name="promote" timeout="10s"/>
    <action name="demote" timeout="10s"/>
    <action name="monitor" timeout="20s" interval="3s"/>
    <action name="meta-data" timeout="5s"/>
    <action name="validate-all" timeout="5s"/>
  </actions>
</resource-agent>"#;

/// A defect that the test gives to a service by creating a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Defect {
    /// The service exits at once.
    Crash,
    /// The monitor reports an error until the next stop.
    Sick,
    /// The stop action fails and leaves the service running.
    StopFails,
    /// The stop action hangs and leaves the service running.
    StopHangs,
}

/// A state that the agent requests and the service confirms. It is stored as one byte, so that
/// writes are atomic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    Stopped = 0,
    Started = 1,
    Promoted = 2,
}

/// The files of one service on one host.
pub(super) struct ServiceFiles {
    run_dir: PathBuf,
    service: String,
}

impl ServiceFiles {
    /// `run_dir` is the host's `/run`.
    pub(super) fn new(run_dir: &Path, service: &str) -> Self {
        Self {
            run_dir: run_dir.to_owned(),
            service: service.to_owned(),
        }
    }

    fn path(&self, extension: &str) -> PathBuf {
        self.run_dir.join(format!("{}.{extension}", self.service))
    }

    fn open(&self, extension: &str) -> io::Result<File> {
        let mut options = OpenOptions::new();
        options.write(true).create(true).truncate(false);
        options.open(self.path(extension))
    }

    /// Gives the service a defect.
    pub(super) fn add(&self, defect: Defect) -> io::Result<()> {
        self.open(&format!("{defect:?}")).map(drop)
    }

    /// Removes a defect, if the service has it.
    pub(super) fn remove(&self, defect: Defect) {
        drop(fs::remove_file(self.path(&format!("{defect:?}"))));
    }

    fn has(&self, defect: Defect) -> bool {
        self.path(&format!("{defect:?}")).exists()
    }

    fn read_role(&self, extension: &str) -> Role {
        match fs::read(self.path(extension)).unwrap_or_default()[..] {
            [1] => Role::Started,
            [2] => Role::Promoted,
            _ => Role::Stopped,
        }
    }

    fn requested(&self) -> Role {
        self.read_role("requested")
    }

    fn confirmed(&self) -> Role {
        self.read_role("confirmed")
    }

    fn request(&self, role: Role) -> io::Result<()> {
        self.open("requested")?.write_all(&[role as u8])
    }

    fn confirm(&self, role: Role) -> io::Result<()> {
        self.open("confirmed")?.write_all(&[role as u8])
    }

    /// Whether the service's process exists. It holds the lock for as long as it lives.
    fn is_running(&self) -> bool {
        self.open("lock")
            .is_ok_and(|lock| lock.try_lock_shared().is_err())
    }

    fn record(&self, at_us: u64, run: u64, entry: Entry) -> io::Result<()> {
        let line = format_line(at_us, &host_name(), &self.service, run, entry);
        let mut ledger = OpenOptions::new().append(true).open(LEDGER_PATH)?;
        ledger.write_all(line.as_bytes())
    }
}

fn host_name() -> String {
    let uname = rustix::system::uname();
    uname.nodename().to_string_lossy().into_owned()
}

fn local_files(service: &str) -> ServiceFiles {
    ServiceFiles::new(Path::new("/run"), service)
}

/// Entry point of `lab-ledger manager`, `lab-ledger run SERVICE STOP_MS` and
/// `lab-ledger helper SERVICE`.
pub(crate) fn main(args: &[&str]) -> u8 {
    let done = match args {
        ["manager"] => run_manager(),
        ["run", service, stop_ms] => stop_ms
            .parse()
            .map_err(io::Error::other)
            .and_then(|stop_ms| run_service(&local_files(service), stop_ms)),
        ["helper", service] => {
            let _ = rustix::process::setsid();
            let lock = local_files(service).open("lock");
            lock.and_then(|lock| lock.lock_shared())
        }
        _ => Err(io::Error::other(
            "usage: lab-ledger manager | run SERVICE STOP_MS | helper SERVICE",
        )),
    };
    exit_status(done.map(|()| 0))
}

fn exit_status(done: io::Result<u8>) -> u8 {
    done.unwrap_or_else(|e| {
        drop(writeln!(io::stderr(), "lab-ledger: {e}"));
        OCF_ERR_GENERIC
    })
}

fn spawn(program: &Path, args: &[&str]) -> io::Result<Child> {
    #[expect(
        clippy::disallowed_methods,
        reason = "an agent or service manager launches a process that outlives it"
    )]
    let mut command = Command::new(program);
    command.args(args).stdin(Stdio::null());
    command.stdout(Stdio::null()).stderr(Stdio::null()).spawn()
}

fn spawn_self(args: &[&str]) -> io::Result<Child> {
    let program = Path::new(DEFAULT_DIR).join("bin/systole");
    spawn(&program, &[&["lab-ledger"], args].concat())
}

/// Launches a service for each request of the form `SERVICE STOP_MS`.
fn run_manager() -> io::Result<()> {
    for stream in UnixListener::bind(MANAGER_SOCKET)?.incoming() {
        let mut line = String::new();
        BufReader::new(stream?).read_line(&mut line)?;
        // The request is incomplete if the agent was killed.
        if let Some((service, stop_ms)) = line.strip_suffix('\n').and_then(|it| it.split_once(' '))
        {
            let mut child = spawn_self(&["run", service, stop_ms])?;
            thread::spawn(move || child.wait());
        }
    }
    Ok(())
}

/// Writes to the ledger until `stop_ms` after a stop request, as a database flushes its cache.
fn run_service(files: &ServiceFiles, stop_ms: u64) -> io::Result<()> {
    let _ = rustix::process::setsid();
    let lock = files.open("lock")?;
    // A monitor holds the lock for a moment. If it stays locked, the service already runs.
    let until = Mono::now().plus(1_000);
    while lock.try_lock().is_err() {
        if Mono::now() >= until {
            return Ok(());
        }
        thread::sleep(TICK);
    }
    // A stop that ran before the lock was taken has already reported success.
    if files.requested() == Role::Stopped {
        return Ok(());
    }
    let marker = isolation_marker(Path::new(DEFAULT_DIR), &host_name());
    let observe = || (files.requested(), marker.exists());
    let run = clock::boot_us();
    let (mut role, mut exit_us) = (Role::Stopped, None);
    while !files.has(Defect::Crash) {
        // Observe before and after reading the clock, so that the entry is true at its timestamp
        // even if this process is preempted.
        let (requested, is_blocked) = observe();
        let at_us = clock::boot_us();
        if observe() != (requested, is_blocked) {
            continue;
        }
        let previous = role;
        match (requested, exit_us) {
            (_, Some(exit_us)) if at_us >= exit_us => break,
            (_, Some(_)) => {}
            (Role::Stopped, None) => {
                exit_us = Some(at_us + stop_ms * 1000);
                files.record(at_us, run, Entry::Stopping)?;
            }
            (Role::Started | Role::Promoted, None) => role = requested,
        }
        let state = match role {
            _ if is_blocked => State::Blocked,
            Role::Promoted => State::Promoted,
            Role::Started | Role::Stopped => State::Started,
        };
        files.record(at_us, run, Entry::Tick(state))?;
        if role != previous {
            files.confirm(role)?;
        }
        thread::sleep(TICK);
    }
    Ok(())
}

/// Entry point of the resource agent.
pub(crate) fn agent_main(args: &[&str]) -> u8 {
    let instance = env::var("OCF_RESOURCE_INSTANCE").unwrap_or_default();
    let number = |name: &str| env::var(name).ok().and_then(|it| it.parse().ok());
    let launcher = env::var("OCF_RESKEY_launcher").unwrap_or_default();
    let agent = Agent {
        files: local_files(instance.split(':').next().unwrap_or_default()),
        launcher: Launcher::from_str(&launcher, false).unwrap_or(Launcher::Agent),
        start_ms: number("OCF_RESKEY_start_ms").unwrap_or(0),
        stop_ms: number("OCF_RESKEY_stop_ms").unwrap_or(0),
    };
    let done = match args {
        ["meta-data"] => return exit_status(writeln!(io::stdout(), "{METADATA}").map(|()| 0)),
        ["validate-all"] => return OCF_SUCCESS,
        ["monitor"] => Ok(agent.monitor()),
        ["start"] => agent.start(),
        ["stop"] => agent.stop(),
        ["promote"] => agent.change_role(Role::Promoted, agent.start_ms),
        ["demote"] => agent.change_role(Role::Started, agent.stop_ms / 4),
        _ => return OCF_ERR_UNIMPLEMENTED,
    };
    if env::var_os("OCF_RESKEY_CRM_meta_promoted_max").is_some() {
        // The score is a hint, and the next monitor sets it again.
        drop(agent.publish_promotion_score());
    }
    exit_status(done)
}

struct Agent {
    files: ServiceFiles,
    launcher: Launcher,
    start_ms: u64,
    stop_ms: u64,
}

/// Waits without a limit of its own: the cluster kills an agent that exceeds its timeout.
fn wait_while(condition: impl Fn() -> bool) {
    while condition() {
        thread::sleep(TICK);
    }
}

impl Agent {
    fn monitor(&self) -> u8 {
        let files = &self.files;
        match files.confirmed() {
            _ if !files.is_running() => OCF_NOT_RUNNING,
            _ if files.has(Defect::Sick) || files.requested() == Role::Stopped => OCF_ERR_GENERIC,
            Role::Promoted => OCF_RUNNING_PROMOTED,
            Role::Started | Role::Stopped => OCF_SUCCESS,
        }
    }

    fn start(&self) -> io::Result<u8> {
        let files = &self.files;
        wait_while(|| files.is_running() && files.requested() == Role::Stopped);
        if !files.is_running() {
            files.remove(Defect::Crash);
            files.confirm(Role::Stopped)?;
            files.request(Role::Started)?;
            let (service, stop_ms) = (files.service.as_str(), self.stop_ms.to_string());
            match self.launcher {
                Launcher::Agent => drop(spawn_self(&["run", service, &stop_ms])?),
                Launcher::Manager | Launcher::ManagerWithHelper => {
                    writeln!(UnixStream::connect(MANAGER_SOCKET)?, "{service} {stop_ms}")?;
                }
            }
            wait_while(|| files.confirmed() == Role::Stopped && !files.has(Defect::Crash));
            if self.launcher == Launcher::ManagerWithHelper {
                spawn_self(&["helper", service])?;
            }
        }
        thread::sleep(Duration::from_millis(self.start_ms));
        Ok(match files.is_running() {
            true => OCF_SUCCESS,
            false => OCF_ERR_GENERIC,
        })
    }

    fn stop(&self) -> io::Result<u8> {
        let files = &self.files;
        files.remove(Defect::Sick);
        if files.is_running() && (files.has(Defect::StopFails) || files.has(Defect::StopHangs)) {
            files.record(clock::boot_us(), 0, Entry::StopFailed)?;
            wait_while(|| files.has(Defect::StopHangs));
            if files.has(Defect::StopFails) {
                return Ok(OCF_ERR_GENERIC);
            }
        }
        files.request(Role::Stopped)?;
        wait_while(|| files.is_running());
        Ok(OCF_SUCCESS)
    }

    /// Promotes or demotes the service. It keeps its old role for `delay_ms`.
    fn change_role(&self, role: Role, delay_ms: u64) -> io::Result<u8> {
        let files = &self.files;
        thread::sleep(Duration::from_millis(delay_ms));
        if files.requested() != Role::Stopped {
            files.request(role)?;
        }
        wait_while(|| files.is_running() && files.confirmed() != role);
        Ok(match files.is_running() {
            true => OCF_SUCCESS,
            false => OCF_NOT_RUNNING,
        })
    }

    fn publish_promotion_score(&self) -> io::Result<()> {
        let change: &[&str] = match self.files.confirmed() {
            _ if !self.files.is_running() => &["-D"],
            Role::Promoted => &["-v", "10"],
            Role::Started | Role::Stopped => &["-v", "5"],
        };
        let tools = PathBuf::from(env::var_os("HA_SBIN_DIR").unwrap_or_default());
        let args = [&["--promotion", self.files.service.as_str()], change].concat();
        let mut child = spawn(&tools.join("crm_attribute"), &args)?;
        let until = Mono::now().plus(SCORE_TIMEOUT_MS);
        while child.try_wait()?.is_none() && Mono::now() < until {
            thread::sleep(TICK);
        }
        child.kill()
    }
}
