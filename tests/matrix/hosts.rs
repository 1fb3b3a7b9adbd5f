//! Lab hosts that boot systemd from an image with the packages installed, and their BMCs.
//!
//! ```text
//! lab host (network, power, disk) -> host/boot -> systemd -> systole.service
//! fence_ipmilan -> ipmi_sim on the lab's client -> host/chassis -> the lab's power switch
//! fence_hook -> host/switch -> the lab's power switch
//! ```
//!
//! All hosts see the directory [`SHARED`] as `/mnt`. It has the scripts of `host/`, the ledger, and
//! a directory for each host.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;
use std::time::Duration;

use systole_lab::disk_freezer::StallTiming;
use systole_lab::impairment::Impairment;
use systole_lab::lab::{CLIENT, Job, Lab, LabConfig, Output};
use systole_lab::ledger::Ledger;

use crate::faults::Fault;

pub(crate) const SHARED: &str = "/run/systole-lab/shared";
/// Time limit of a command, in seconds.
pub(crate) const COMMAND_LIMIT_S: u64 = 60;
/// Longer than any test.
const FOREVER_MS: u64 = 3_600_000;

/// The machines of one cell or scenario.
pub(crate) struct Hosts {
    pub(crate) lab: Lab,
    /// The systemd of each host that has been booted.
    inits: Mutex<BTreeMap<String, Job>>,
}

/// Follows the file to which the services write.
pub(crate) struct LedgerFile {
    file: File,
    /// What has been read of a line that is still being written.
    unparsed: String,
}

impl LedgerFile {
    pub(crate) fn open() -> Self {
        Self {
            file: File::open(Path::new(SHARED).join("ledger")).unwrap(),
            unparsed: String::new(),
        }
    }

    /// Adds the lines that have been written since the last call.
    pub(crate) fn read_into(&mut self, ledger: &mut Ledger) {
        self.file.read_to_string(&mut self.unparsed).unwrap();
        let complete = self.unparsed.rfind('\n').map_or(0, |at| at + 1);
        ledger.add_lines(&self.unparsed[..complete]).unwrap();
        self.unparsed.drain(..complete);
    }
}

/// Runs a program on this machine, and panics if it fails.
pub(crate) fn run_here(command: &mut Command) {
    let output = command.output().unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{command:?} failed: {errors}");
}

/// Returns the path of a file in a host's shared directory.
pub(crate) fn file(host: &str, name: &str) -> PathBuf {
    Path::new(SHARED).join(host).join(name)
}

/// Creates a file with this content, or removes it.
pub(crate) fn set_file(path: &Path, content: Option<&str>) {
    match content {
        Some(content) => fs::write(path, content).unwrap(),
        None => drop(fs::remove_file(path)),
    }
}

impl Hosts {
    /// Creates the machines. They have power, but have not booted. The power switch acts on a
    /// request after `fence_delay`.
    pub(crate) fn new(count: u8, fence_delay: Duration) -> Self {
        let image = std::env::var_os(crate::IMAGE).unwrap();
        // An overlay cannot have a layer inside another one, so the image is copied to `/run`.
        let copy = Path::new(SHARED).with_file_name("image");
        fs::create_dir_all(copy.parent().unwrap()).unwrap();
        run_here(Command::new("cp").arg("-a").arg(image).arg(&copy));
        let lab = Lab::build(LabConfig {
            hosts: count,
            program: copy.join("usr/sbin/systole"),
            fence_delay,
            service_network: false,
            disks: Some("/run/disks".into()),
        });
        let lab = lab.unwrap();
        lab.file_systems().unwrap();
        fs::create_dir(SHARED).unwrap();
        let scripts =
            ["host/.", "../support/ipmi-bmc", "../support/systemd-host"].map(crate::source);
        run_here(Command::new("cp").arg("-r").args(scripts).arg(SHARED));
        fs::write(Path::new(SHARED).join("ledger"), "").unwrap();
        let socket = "switch.sock";
        fs::hard_link(lab.dir().join(socket), Path::new(SHARED).join(socket)).unwrap();
        for host in lab.names() {
            fs::create_dir_all(file(&host, "journal")).unwrap();
        }
        let inits = Mutex::default();
        Self { lab, inits }
    }

    /// Powers a host on and starts its systemd. Does not wait.
    pub(crate) fn boot(&self, host: &str) {
        if !self.lab.is_on(host) {
            self.lab.boot(host).unwrap();
        }
        set_file(&file(host, "booted"), None);
        set_file(&file(host, "power"), Some(""));
        let script = format!("{SHARED}/boot");
        let init = self.lab.start(host, "console", &[&script], &[]).unwrap();
        self.inits.lock().unwrap().insert(host.to_owned(), init);
    }

    pub(crate) fn has_booted(&self, host: &str) -> bool {
        self.lab.is_on(host) && file(host, "booted").exists()
    }

    pub(crate) fn power_off(&self, host: &str) {
        if self.lab.is_on(host) {
            self.lab.crash(host).unwrap();
        }
        set_file(&file(host, "power"), None);
    }

    /// Cuts the power of the hosts whose systemd has halted.
    pub(crate) fn finish_shutdowns(&self) {
        for (host, init) in self.inits.lock().unwrap().iter() {
            if self.lab.is_on(host) && !self.lab.is_running(init) {
                self.power_off(host);
            }
        }
    }

    /// Starts a host's BMC, and returns the fence device that uses it.
    pub(crate) fn start_bmc(&self, host: &str) -> String {
        let port = (6230 + u16::from(self.lab.ip(host).octets()[3])).to_string();
        let ip = self.lab.ip(CLIENT).to_string();
        let argv = [&format!("{SHARED}/bmc"), host, &ip, &port];
        self.lab.start(CLIENT, "bmc", &argv, &[]).unwrap();
        format!(
            "primitive fence-{host} stonith:fence_ipmilan params ip={ip} ipport={port} \
             username=admin password=secret lanplus=1 cipher=3 pcmk_host_list={host}"
        )
    }

    /// Returns the hosts that the power switch has been told to power off.
    pub(crate) fn fenced(&self) -> Vec<String> {
        let log = self.lab.switch_log().into_iter();
        let target = |(_, line): (u64, String)| {
            let (_, rest) = line.split_once("a request to power off ")?;
            rest.split(' ').next().map(str::to_owned)
        };
        log.filter_map(target).collect()
    }

    /// Whether the power switch has completed such a request.
    pub(crate) fn has_completed_fencing(&self) -> bool {
        let log = self.lab.switch_log();
        log.iter().any(|(_, line)| line.ends_with("has no power"))
    }

    /// Runs shell code on a host. Fails like a command if the host is off.
    pub(crate) fn shell(&self, host: &str, limit_s: u64, code: &str) -> Output {
        let enter = format!("{SHARED}/enter");
        self.run_beside(host, limit_s, &[&enter, &limit_s.to_string(), code])
    }

    /// Runs a program in a lab host, outside the namespaces of its systemd.
    pub(crate) fn run_beside(&self, host: &str, limit_s: u64, argv: &[&str]) -> Output {
        let limit = Duration::from_secs(limit_s + 5);
        let output = self.lab.run(host, argv, &[], limit);
        output.unwrap_or_else(|e| Output {
            code: 255,
            out: String::new(),
            err: e.to_string(),
        })
    }

    /// Whether the client gets a reply from this address.
    pub(crate) fn answers(&self, address: &str) -> bool {
        let ping = ["ping", "-c1", "-W2", address];
        self.run_beside(CLIENT, 5, &ping).code == 0
    }

    /// Begins or ends a fault on a host.
    pub(crate) fn set_fault(&self, host: &str, fault: &Fault, is_on: bool) {
        let lab = &self.lab;
        let stall = |stop_ms, go_ms| {
            let timing = StallTiming {
                stop_ms,
                go_ms,
                for_ms: FOREVER_MS,
            };
            lab.stall_disks(&[host.to_owned()], timing).unwrap();
        };
        let set = |name: &str, content: &str| set_file(&file(host, name), is_on.then_some(content));
        match (fault.dependency, fault.mode, fault.action()) {
            ("device", mode, _) => return self.set_device_fault(host, mode, is_on),
            ("clock", ..) => {
                return fs::write(file(host, "clock"), ["0", "3600"][usize::from(is_on)]).unwrap();
            }
            ("cgroups", ..) => return set("no-cgroups", ""),
            (_, mode, Some(action)) if action != "file" => {
                return set(&format!("{}.{action}", fault.service()), mode);
            }
            // The remaining faults are those of a running host.
            _ if !lab.is_on(host) => return,
            _ => {}
        }
        match (fault.dependency, fault.mode, is_on) {
            ("disk", "error", true) => lab.break_disk(host).unwrap(),
            ("disk", "error", false) => self.power_off(host),
            ("disk", "hung", true) => stall(FOREVER_MS, 0),
            ("disk", "slow", true) => stall(400, 50),
            ("disk", "hung" | "slow", false) => lab.resume_disk(host),
            ("run", "absent", false) => self.power_off(host),
            ("link", "absent", true) => lab.cut(host).unwrap(),
            ("link", "absent", false) => lab.heal(host).unwrap(),
            ("link", "hung", _) => assert!(lab.block_inbound(host, is_on)),
            ("link", "slow", true) => {
                let late = Impairment::Late {
                    ms: 400,
                    spread_ms: 0,
                    ahead_percent: 0,
                };
                lab.impair(host, late, 1).unwrap();
            }
            ("link", "error", true) => {
                let lost = Impairment::Lost { percent: 10 };
                lab.impair(host, lost, 1).unwrap();
            }
            ("link", "slow" | "error", false) => lab.remove_impairment(host).unwrap(),
            // An init process ignores signals from its own namespace.
            ("systemd", "hung", _) => {
                let signal = if is_on { "STOP" } else { "CONT" };
                let code = format!("kill -s {signal} $(cat /run/init.pid)");
                assert_eq!(self.run_beside(host, 10, &["sh", "-c", &code]).code, 0);
            }
            (_, "restarted", false) => {}
            _ => {
                let verb = if is_on { "begin" } else { "end" };
                let code = format!("/mnt/fault {verb} {}", fault.name());
                let output = self.shell(host, COMMAND_LIMIT_S, &code);
                // A reboot may already have ended the fault.
                assert!(!is_on || output.code == 0, "{code}: {}", output.err);
            }
        }
    }

    fn set_device_fault(&self, host: &str, mode: &str, is_on: bool) {
        set_file(&file(host, "bmc-fault"), is_on.then_some(mode));
        if matches!(mode, "absent" | "hung") {
            let argv = [&format!("{SHARED}/bmc"), host, "filter"];
            assert_eq!(self.run_beside(CLIENT, 10, &argv).code, 0);
        }
    }

    /// Writes the journals, the ledger and the other logs to this test's directory.
    pub(crate) fn save_logs(&self) {
        let dir = crate::log_dir(&std::env::var(crate::CELL).unwrap());
        println!("logs: {}", dir.display());
        fs::create_dir_all(&dir).unwrap();
        for host in self.lab.names() {
            let mut journal = Command::new("journalctl");
            journal.args(["-o", "short-monotonic", "-D"]);
            let text = journal.arg(file(&host, "journal")).output().unwrap().stdout;
            fs::write(dir.join(format!("{host}.journal")), text).unwrap();
            let console = self.lab.log(&host, "console");
            drop(fs::copy(console, dir.join(format!("{host}.console"))));
        }
        for name in ["ledger", "calls"] {
            drop(fs::copy(Path::new(SHARED).join(name), dir.join(name)));
        }
    }
}
