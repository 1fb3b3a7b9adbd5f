//! A test cluster in the lab, set up as an operator would: `init`, `token`, `join`, a daemon on
//! each host, and the crm shell. It uses only the command-line interface.

use std::fs;
use std::io;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use rustix::process::Signal;

use super::lab::{CLIENT, Job, Lab, LabError, Output};
use super::prober::ProbeLog;
use crate::clock::{self, LAB_CLOCK, Mono};

const PORT: u16 = 5405;
const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);

/// Error from a test cluster.
#[derive(Debug, thiserror::Error)]
pub enum ClusterError {
    /// The lab itself failed.
    #[error(transparent)]
    Lab(#[from] LabError),
    /// A command failed.
    #[error("failed to run `{command}` on {host} (exit status {code}): {text}")]
    Command {
        /// Host on which the command ran.
        host: String,
        /// Command line.
        command: String,
        /// Exit status.
        code: i32,
        /// Standard error and standard output.
        text: String,
    },
    /// A daemon exited unexpectedly.
    #[error("the daemon on {host} exited unexpectedly (exit status {code}): {log}")]
    Daemon {
        /// Host of the daemon.
        host: String,
        /// Exit status.
        code: i32,
        /// Last lines of the daemon's log.
        log: String,
    },
    /// A wait timed out.
    #[error("timed out after {limit_ms} ms waiting for {what}{hint}")]
    TooSlow {
        /// The awaited condition.
        what: String,
        /// Timeout in milliseconds.
        limit_ms: u64,
        /// Diagnostic information.
        hint: String,
    },
    /// A file could not be read or written.
    #[error("failed to access {path}: {cause}")]
    File {
        /// Path of the file.
        path: PathBuf,
        /// Underlying error.
        cause: io::Error,
    },
}

/// Handle for the daemons of a test cluster.
pub struct Cluster<'a> {
    /// The lab in which the daemons run.
    pub lab: &'a Lab,
    profile: Option<String>,
    /// `OCF_ROOT` of the daemons and tools, if it is not the default.
    ocf_root: Option<PathBuf>,
    daemons: Mutex<Vec<Job>>,
}

impl<'a> Cluster<'a> {
    /// Bootstraps the cluster on the first host, joins the other hosts, and starts all daemons.
    pub fn bootstrap(lab: &'a Lab, profile: Option<&str>) -> Result<Self, ClusterError> {
        Self::bootstrap_at(lab, profile, |name| vec![lab.ip(name)])
    }

    /// Like `bootstrap`, with several addresses per host, the preferred one first. Hosts without an
    /// address do not join.
    pub fn bootstrap_at(
        lab: &'a Lab,
        profile: Option<&str>,
        addresses: impl Fn(&str) -> Vec<Ipv4Addr>,
    ) -> Result<Self, ClusterError> {
        Self::set_up(lab, profile, None, addresses)
    }

    /// Like `bootstrap`, but the cluster finds its agents in [`Lab::ocf_root`], which no disk fault
    /// affects.
    pub(super) fn bootstrap_with_lab_agents(
        lab: &'a Lab,
        profile: Option<&str>,
    ) -> Result<Self, ClusterError> {
        Self::set_up(lab, profile, Some(lab.ocf_root()), |name| {
            vec![lab.ip(name)]
        })
    }

    fn set_up(
        lab: &'a Lab,
        profile: Option<&str>,
        ocf_root: Option<PathBuf>,
        addresses: impl Fn(&str) -> Vec<Ipv4Addr>,
    ) -> Result<Self, ClusterError> {
        let cluster = Self {
            lab,
            profile: profile.map(str::to_owned),
            ocf_root,
            daemons: Mutex::default(),
        };
        let mut names = lab.names();
        names.retain(|name| !addresses(name).is_empty());
        let Some((first, others)) = names.split_first() else {
            return Ok(cluster);
        };
        let addresses = |name: &str| -> Vec<String> {
            let all = addresses(name).into_iter();
            all.flat_map(|ip| ["--address".to_owned(), format!("{ip}:{PORT}")])
                .collect()
        };
        let at = addresses(first);
        let mut argv = vec!["init", "--name", first, "--cluster", "demo"];
        argv.extend(at.iter().map(String::as_str));
        cluster.systole(first, &argv)?;
        cluster.start_daemon(first)?;
        for name in others {
            // The first daemon may still be electing itself.
            let token = cluster.with_retries(|| cluster.systole(first, &["token"]))?;
            let token = token
                .split_whitespace()
                .last()
                .unwrap_or_default()
                .to_owned();
            let at = addresses(name);
            let mut argv = vec!["join", "--name", name];
            argv.extend(at.iter().map(String::as_str));
            argv.push(&token);
            cluster.with_retries(|| cluster.systole(name, &argv))?;
            cluster.start_daemon(name)?;
        }
        Ok(cluster)
    }

    /// Runs `systole ARGS --dir DIR` on a host and returns its standard output.
    pub fn systole(&self, host: &str, args: &[&str]) -> Result<String, ClusterError> {
        let program = self.program_path("systole");
        let dir = self.lab.disk(host);
        let mut argv = vec![program.as_str(), args.first().copied().unwrap_or("help")];
        let dir = dir.to_string_lossy();
        argv.extend(["--dir", &dir]);
        argv.extend(args.iter().skip(1));
        self.run_checked(host, &argv)
    }

    /// Runs the crm shell on a host and returns its standard output.
    pub fn crm(&self, host: &str, args: &[&str]) -> Result<String, ClusterError> {
        let program = self.program_path("crm");
        let argv: Vec<&str> = std::iter::once(program.as_str())
            .chain(args.iter().copied())
            .collect();
        self.run_checked(host, &argv)
    }

    /// Runs one of Pacemaker's tools on a host and returns its standard output.
    pub(super) fn tool(
        &self,
        host: &str,
        name: &str,
        args: &[&str],
    ) -> Result<String, ClusterError> {
        let program = self.lab.disk(host).join("tools").join(name);
        let program = program.to_string_lossy();
        self.run_checked(host, &[&[&*program], args].concat())
    }

    /// Runs a program on a host with the CLI tools' environment. A non-zero exit status is not an
    /// error.
    pub fn run(&self, host: &str, argv: &[&str]) -> Result<Output, ClusterError> {
        Ok(self.lab.run(host, argv, &self.env(host), COMMAND_TIMEOUT)?)
    }

    fn run_checked(&self, host: &str, argv: &[&str]) -> Result<String, ClusterError> {
        let output = self.run(host, argv)?;
        if output.code == 0 {
            return Ok(output.out);
        }
        Err(ClusterError::Command {
            host: host.to_owned(),
            command: argv.join(" "),
            code: output.code,
            text: format!("{}{}", output.err, output.out),
        })
    }

    fn program_path(&self, name: &str) -> String {
        self.lab.bin().join(name).to_string_lossy().into_owned()
    }

    fn env(&self, host: &str) -> Vec<(&'static str, String)> {
        let path = std::env::var("PATH").unwrap_or_else(|_| "/usr/sbin:/usr/bin:/sbin:/bin".into());
        let mut env = vec![
            ("SYSTOLE_DIR", self.lab.disk(host).display().to_string()),
            ("PATH", format!("{}:{path}", self.lab.bin().display())),
            ("HA_RSCTMP", "/run/resource-agents".to_owned()),
        ];
        if let Some(root) = &self.ocf_root {
            env.push(("OCF_ROOT", root.display().to_string()));
        }
        env
    }

    fn with_retries(
        &self,
        attempt: impl Fn() -> Result<String, ClusterError>,
    ) -> Result<String, ClusterError> {
        let until = Mono::now().plus(15_000);
        loop {
            match attempt() {
                Err(ClusterError::Command { .. }) if Mono::now() < until => {
                    thread::sleep(Duration::from_millis(100));
                }
                done => return done,
            }
        }
    }

    /// Starts the daemon on a powered-on host.
    pub fn start_daemon(&self, host: &str) -> Result<(), ClusterError> {
        let program = self.program_path("systole");
        let dir = self.lab.disk(host).display().to_string();
        let mut argv = vec![program.as_str(), "daemon", "--dir", &dir];
        if let Some(profile) = &self.profile {
            argv.extend(["--profile", profile]);
        }
        let mut env = self.env(host);
        env.push(("SYSTOLE_RUNTIME_DIR", "/run/systole".to_owned()));
        env.push((LAB_CLOCK, self.clock(host).display().to_string()));
        env.push(("SYSTOLE_TEST_WATCHDOG_FILE", "1".to_owned()));
        let job = self.lab.start(host, "daemon", &argv, &env)?;
        let mut daemons = self.daemons.lock().unwrap_or_else(PoisonError::into_inner);
        daemons.retain(|old| old.host != host);
        daemons.push(job);
        Ok(())
    }

    /// Returns the path of the file that holds the wall clock offset of a host's daemon, in
    /// seconds.
    pub fn clock(&self, host: &str) -> std::path::PathBuf {
        self.lab.dir().join(format!("{host}.clock"))
    }

    /// Returns a host's daemon, if one was started.
    pub fn daemon(&self, host: &str) -> Option<Job> {
        let daemons = self.daemons.lock().unwrap_or_else(PoisonError::into_inner);
        daemons.iter().find(|job| job.host == host).cloned()
    }

    /// Sends a signal to a host's daemon, but not to its other processes. After SIGKILL, waits for
    /// the exit so that a new daemon can open its files.
    pub fn signal_daemon(&self, host: &str, signal: Signal) -> Result<(), ClusterError> {
        let Some(job) = self.daemon(host) else {
            return Ok(());
        };
        self.lab.signal(&job, signal)?;
        if signal == Signal::KILL {
            self.lab.wait_for_exit(&job, Duration::from_secs(10))?;
        }
        Ok(())
    }

    /// Merges a configuration in crm shell syntax into the current one.
    pub fn load(&self, text: &str) -> Result<(), ClusterError> {
        // The caller decides whether two hosts use two-node mode.
        let text = match self.lab.names().len() {
            2 => format!("{text}\nproperty auto-two-node=false\n"),
            _ => text.to_owned(),
        };
        let path = self.lab.dir().join("example.crm");
        fs::write(&path, text).map_err(|cause| ClusterError::File {
            path: path.clone(),
            cause,
        })?;
        let path = path.to_string_lossy().into_owned();
        self.crm_on_any_host(&["configure", "load", "update", &path])
            .map(drop)
    }

    /// Runs the crm shell on each powered-on host in turn until it succeeds. Retries for up to 20
    /// s.
    pub fn crm_on_any_host(&self, args: &[&str]) -> Result<String, ClusterError> {
        let until = Mono::now().plus(20_000);
        loop {
            let mut last = None;
            for host in self.lab.names().iter().filter(|name| self.lab.is_on(name)) {
                match self.crm(host, args) {
                    Ok(out) => return Ok(out),
                    Err(e) => last = Some(e),
                }
            }
            match last {
                Some(e) if Mono::now() >= until => return Err(e),
                None if Mono::now() >= until => return Err(LabError::Off("any host".into()).into()),
                _ => thread::sleep(Duration::from_millis(200)),
            }
        }
    }

    /// Fails if a daemon has exited on a powered-on host.
    pub fn check_daemons(&self) -> Result<(), ClusterError> {
        let daemons = self
            .daemons
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone();
        for job in daemons {
            if self.lab.is_on(&job.host) && !self.lab.is_running(&job) {
                let code = self.lab.wait_for_exit(&job, Duration::from_millis(1))?;
                let log = fs::read_to_string(self.lab.log(&job.host, "daemon")).unwrap_or_default();
                let end: Vec<&str> = log.lines().rev().take(8).collect();
                let log = end.into_iter().rev().collect::<Vec<_>>().join("\n");
                return Err(ClusterError::Daemon {
                    host: job.host,
                    code,
                    log,
                });
            }
        }
        Ok(())
    }

    /// Returns the online hosts according to `crm status` on `host`.
    pub fn online(&self, host: &str) -> Vec<String> {
        let text = self.crm(host, &["status"]).unwrap_or_default();
        let names = text.lines().find_map(|line| {
            let (_, names) = line.split_once("Online: [")?;
            names.split_once(']').map(|(names, _)| names)
        });
        names
            .unwrap_or_default()
            .split_whitespace()
            .map(str::to_owned)
            .collect()
    }

    /// Returns the DC according to `crm status` on `host`.
    pub fn leader(&self, host: &str) -> Option<String> {
        let text = self.crm(host, &["status"]).ok()?;
        let (_, rest) = text.split_once("Current DC:")?;
        rest.split_whitespace().next().map(str::to_owned)
    }

    /// Waits until every host sees every host online.
    pub fn await_all_online(&self, limit_ms: u64) -> Result<(), ClusterError> {
        let names = self.lab.names();
        self.wait("all hosts to be online", limit_ms, || {
            names
                .iter()
                .all(|host| self.online(host).len() == names.len())
        })
    }

    /// Waits until the cluster version (`level`) is upgraded to the highest that this binary
    /// supports, which happens soon after bootstrap.
    pub fn await_level(&self, limit_ms: u64) -> Result<(), ClusterError> {
        let names = self.lab.names();
        self.wait("the cluster level upgrade", limit_ms, || {
            names.iter().all(|host| {
                let status = self.crm(host, &["cluster", "status", "--json"]);
                let status: serde_json::Value =
                    serde_json::from_str(&status.unwrap_or_default()).unwrap_or_default();
                let level = &status["more"]["level"];
                level["now"].is_u64() && level["now"] == level["ours"]
            })
        })
    }

    /// Waits until all hosts vote, or five of them. A host that has joined is a learner until it has caught up.
    pub(super) fn await_all_voting(&self, limit_ms: u64) -> Result<(), ClusterError> {
        let names = self.lab.names();
        self.wait("all hosts to be voters", limit_ms, || {
            let status = self.crm(&names[0], &["cluster", "status", "--json"]);
            let status: serde_json::Value =
                serde_json::from_str(&status.unwrap_or_default()).unwrap_or_default();
            status["more"]["voters"].as_array().map(Vec::len) == Some(names.len().min(5))
        })
    }

    /// Waits for a condition. On timeout, reports an exited daemon if there is one.
    pub fn wait(
        &self,
        what: &str,
        limit_ms: u64,
        condition: impl Fn() -> bool,
    ) -> Result<(), ClusterError> {
        let until = Mono::now().plus(limit_ms);
        while !condition() {
            if Mono::now() >= until {
                self.check_daemons()?;
                let on = self
                    .lab
                    .names()
                    .into_iter()
                    .find(|host| self.lab.is_on(host));
                let hint = match on.map(|host| self.crm(&host, &["status"])) {
                    Some(Ok(status)) => format!("; output of crm status:\n{status}"),
                    Some(Err(e)) => format!("; {e}"),
                    None => "; no host is powered on".to_owned(),
                };
                return Err(ClusterError::TooSlow {
                    what: what.to_owned(),
                    limit_ms,
                    hint,
                });
            }
            thread::sleep(Duration::from_millis(25));
        }
        Ok(())
    }
}

/// Client that continuously probes an IP address.
pub struct Prober<'a> {
    lab: &'a Lab,
    file: PathBuf,
    job: Job,
}

impl<'a> Prober<'a> {
    /// Starts probing every 5 ms.
    pub fn start(lab: &'a Lab, ip: Ipv4Addr) -> Result<Self, ClusterError> {
        let file = lab
            .dir()
            .join(CLIENT)
            .join(format!("answers-{}", clock::boot_us()));
        let program = lab.bin().join("systole").to_string_lossy().into_owned();
        let ip = ip.to_string();
        let path = file.to_string_lossy().into_owned();
        let argv = [&*program, "lab-prober", &ip, "5", &path];
        let job = lab.start(CLIENT, "prober", &argv, &[])?;
        Ok(Self { lab, file, job })
    }

    /// Stops probing and returns the recorded replies.
    pub fn stop(self) -> Result<ProbeLog, ClusterError> {
        self.lab.signal(&self.job, Signal::KILL)?;
        Ok(self.record())
    }

    /// Returns the replies recorded so far.
    pub fn record(&self) -> ProbeLog {
        ProbeLog::read(&self.file).unwrap_or_default()
    }

    /// Returns the host that replied last, if it did so within the last 200 ms.
    pub fn active(&self) -> Option<String> {
        let record = self.record();
        let last = record.answers.last()?;
        (clock::boot_us().saturating_sub(last.at_us) < 200_000).then(|| last.who.clone())
    }

    /// Waits until a host replies.
    pub fn await_reply(&self, limit_ms: u64) -> Result<String, ClusterError> {
        let until = Mono::now().plus(limit_ms);
        loop {
            if let Some(host) = self.active() {
                return Ok(host);
            }
            if Mono::now() >= until {
                let hint = format!("; the daemon logs are in {}", self.lab.dir().display());
                return Err(ClusterError::TooSlow {
                    what: "a reply from the virtual IP".to_owned(),
                    limit_ms,
                    hint,
                });
            }
            thread::sleep(Duration::from_millis(20));
        }
    }
}
