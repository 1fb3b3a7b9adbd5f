//! Stops and restarts this host's keepalived, through systemd or through its PID file.

use std::path::Path;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use crate::clock::Mono;
use crate::failure::Failure;
use crate::process::{self, ProcessExit, ProcessSpec};
use crate::terms::CrmExit;

const UNIT: &str = "keepalived.service";
const PID_FILES: [&str; 2] = ["/run/keepalived.pid", "/run/keepalived/keepalived.pid"];
/// How long keepalived may take to exit. It exceeds systemd's default stop timeout.
const STOP_TIMEOUT_MS: u64 = 100_000;

/// How keepalived ran before it was replaced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Instance {
    None,
    Unit,
    Process(Pid),
}

/// The state in which keepalived was found.
#[derive(Debug)]
pub(super) struct Keepalived {
    instance: Instance,
    /// Whether systemd starts it at boot.
    is_enabled: bool,
}

impl Keepalived {
    /// `own_pid_file` is the one that its configuration selects.
    pub(super) fn find(own_pid_file: Option<&Path>) -> Self {
        let has_systemd = Path::new("/run/systemd/system").is_dir()
            && !systole_host::pair_control::has_keepalived_unit();
        let instance = match has_systemd && systemctl("is-active").is_ok() {
            true => Instance::Unit,
            false => own_pid_file
                .into_iter()
                .chain(PID_FILES.map(Path::new))
                .find_map(read_pid)
                .map_or(Instance::None, Instance::Process),
        };
        Self {
            instance,
            is_enabled: has_systemd && systemctl("is-enabled").is_ok(),
        }
    }

    pub(super) fn was_running(&self) -> bool {
        self.instance != Instance::None
    }

    /// Keeps keepalived from starting at boot, stops it, and waits until it has exited.
    pub(super) fn stop(&self) -> Result<(), Failure> {
        if self.is_enabled {
            systemctl("disable")?;
        }
        let stopped = match self.instance {
            Instance::None => Ok(()),
            Instance::Unit => systemctl("stop"),
            Instance::Process(pid) => terminate(pid),
        };
        if stopped.is_err() && self.is_enabled {
            systemctl("enable")?;
        }
        stopped
    }

    /// Undoes [`Self::stop`].
    pub(super) fn restart(&self) -> Result<(), Failure> {
        if self.is_enabled {
            systemctl("enable")?;
        }
        match self.instance {
            Instance::None => Ok(()),
            Instance::Unit => systemctl("start"),
            Instance::Process(_) => Err(Failure::new(
                CrmExit::ERROR,
                "keepalived was stopped and does not run under systemd: start it again yourself",
            )),
        }
    }

    /// Describes what [`Self::stop`] did, if anything.
    pub(super) fn describe_stop(&self) -> Option<&'static str> {
        match (self.instance, self.is_enabled) {
            (Instance::None, false) => None,
            (Instance::None, true) => Some("disabled keepalived"),
            (Instance::Unit, _) | (_, true) => Some("stopped and disabled keepalived"),
            (Instance::Process(_), false) => {
                Some("stopped keepalived; make sure that it is not started at boot")
            }
        }
    }
}

/// Returns the running keepalived named by a PID file.
fn read_pid(file: impl AsRef<Path>) -> Option<Pid> {
    let text = std::fs::read_to_string(file).ok()?;
    let pid = text.trim().parse().ok().filter(|pid: &i32| *pid > 0)?;
    Pid::from_raw(pid).filter(|pid| is_keepalived(*pid))
}

/// Whether another process named keepalived runs with this PID file.
pub(super) fn runs_with(file: &Path) -> bool {
    // In a container that was restarted, the file may name this process, a thread of it, or its parent.
    let is_own = |it: Pid| {
        let is_parent = it.is_init() && rustix::process::getppid() == Some(it);
        is_parent || Path::new(&format!("/proc/self/task/{}", it.as_raw_nonzero())).exists()
    };
    read_pid(file).is_some_and(|it| !is_own(it))
}

/// Whether the process is a keepalived that has not exited. A stale PID file may name any process.
fn is_keepalived(pid: Pid) -> bool {
    let stat = std::fs::read_to_string(format!("/proc/{}/stat", pid.as_raw_nonzero()));
    stat.is_ok_and(|stat| stat.contains(" (keepalived) ") && !stat.contains(") Z "))
}

fn terminate(pid: Pid) -> Result<(), Failure> {
    let failure = |cause: String| {
        let number = pid.as_raw_nonzero();
        let message = format!("failed to stop keepalived (process {number}): {cause}");
        Failure::new(CrmExit::ERROR, message).with_hint("stop it, then repeat this command")
    };
    kill_process(pid, Signal::TERM).map_err(|error| failure(error.to_string()))?;
    let deadline = Mono::now().plus(STOP_TIMEOUT_MS);
    while is_keepalived(pid) {
        if Mono::now() >= deadline {
            return Err(failure("it does not exit".to_owned()));
        }
        std::thread::sleep(Duration::from_millis(10));
    }
    Ok(())
}

/// Runs `systemctl VERB` on keepalived's unit.
fn systemctl(verb: &str) -> Result<(), Failure> {
    let failure = |cause: &str| {
        let message = format!("failed to run `systemctl {verb} {UNIT}`: {cause}");
        Failure::new(CrmExit::ERROR, message).with_hint("run it as root, then repeat this command")
    };
    let path = std::env::var("PATH").unwrap_or_default() + ":/usr/bin:/bin";
    let program = which::which_in("systemctl", Some(&path), "/")
        .map_err(|_| failure("systemctl was not found"))?;
    // systemctl passes `PATH` to the helper that updates SysV init scripts.
    let spec = ProcessSpec::new(program).env("PATH", &path);
    let spec = spec
        .arg(verb)
        .arg(UNIT)
        .timeout(Duration::from_millis(STOP_TIMEOUT_MS));
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let output = runtime.block_on(process::run(spec, std::future::pending()));
    match output.how {
        ProcessExit::Exited(0) => Ok(()),
        ProcessExit::TimedOut => Err(failure("timed out")),
        ProcessExit::CannotExec(_, cause) => Err(failure(&cause)),
        _ => Err(failure(output.stderr.text().trim())),
    }
}
