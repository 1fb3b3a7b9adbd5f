//! The lab's fence device (a simulated power switch) and its fence agent. They exchange a one-line
//! request and response over a socket in the lab directory.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{fs, thread};

use super::disks::Disk;
use super::lab::kill_and_wait;
use super::network::LinkManager;
use crate::clock;

const SOCKET_NAME: &str = "switch.sock";
/// The lab directory.
pub(super) const DEFAULT_DIR: &str = "/run/systole-lab";

/// Simulated power switch.
pub(super) struct PowerSwitch {
    /// Power state of each host; `None` means off.
    power: Mutex<BTreeMap<String, Option<PoweredHost>>>,
    log: Mutex<Vec<(u64, String)>>,
    /// Held while a host is being killed, so that concurrent requests return only after all its
    /// processes are gone.
    killing: Mutex<()>,
    /// Time (microseconds since boot) at which each killed host had no processes left.
    power_offs: Mutex<Vec<(u64, String)>>,
    dir: PathBuf,
    device: Mutex<DeviceState>,
    service_network: bool,
}

/// How the fence device treats requests.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct DeviceBehaviour {
    /// Time from accepting a fencing request to acting on it. The device acts even if its client is
    /// gone by then.
    pub(super) delay: Duration,
    /// Whether the device serves one session at a time, which then always takes `delay`.
    pub(super) is_exclusive: bool,
    /// Whether the device creates a host's [`isolation_marker`] instead of cutting its power.
    pub(super) is_fabric: bool,
}

#[derive(Debug, Default)]
struct DeviceState {
    behaviour: DeviceBehaviour,
    is_unavailable: bool,
    sessions: u32,
    /// Time (microseconds since boot) and target of each fencing request, also of rejected ones.
    requests: Vec<(u64, String)>,
    /// Hosts that fabric fencing has isolated since they were last taken.
    isolated: Vec<String>,
    completed_fencings: usize,
}

/// Returns the file that exists while fabric fencing blocks a host's access to shared storage.
pub(super) fn isolation_marker(lab_dir: &Path, host: &str) -> PathBuf {
    lab_dir.join(format!("{host}.isolated"))
}

/// A powered-on host.
#[derive(Clone)]
struct PoweredHost {
    /// The host's init process (PID 1).
    pid: i32,
    /// The host's disk, if it is a real file system.
    disk: Option<Arc<Disk>>,
}

impl PowerSwitch {
    pub(super) fn start(
        dir: &Path,
        delay: Duration,
        service_network: bool,
    ) -> io::Result<Arc<Self>> {
        let listener = UnixListener::bind(dir.join(SOCKET_NAME))?;
        let switch = Arc::new(Self {
            power: Mutex::default(),
            log: Mutex::default(),
            killing: Mutex::default(),
            power_offs: Mutex::default(),
            dir: dir.to_owned(),
            device: Mutex::new(DeviceState {
                behaviour: DeviceBehaviour {
                    delay,
                    ..DeviceBehaviour::default()
                },
                ..DeviceState::default()
            }),
            service_network,
        });
        let serving = Arc::clone(&switch);
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let serving = Arc::clone(&serving);
                thread::spawn(move || serving.serve(&stream));
            }
        });
        Ok(switch)
    }

    pub(super) fn register_host(&self, name: &str, pid: i32, disk: Option<Arc<Disk>>) {
        let host = PoweredHost { pid, disk };
        self.lock_hosts().insert(name.to_owned(), Some(host));
    }

    pub(super) fn set_behaviour(&self, behaviour: DeviceBehaviour) {
        self.lock_device().behaviour = behaviour;
    }

    /// Makes the device reject all requests, or accept them again.
    pub(super) fn set_unavailable(&self, is_unavailable: bool) {
        self.lock_device().is_unavailable = is_unavailable;
    }

    /// Whether no request is in progress, and all isolated hosts have been taken.
    pub(super) fn is_idle(&self) -> bool {
        let device = self.lock_device();
        device.sessions == 0 && device.isolated.is_empty()
    }

    /// Whether the host has power. This changes before its processes are killed.
    pub(super) fn is_powered(&self, name: &str) -> bool {
        self.lock_hosts().get(name).is_some_and(Option::is_some)
    }

    /// Returns the time and target of each fencing request since the last call.
    pub(super) fn take_fence_requests(&self) -> Vec<(u64, String)> {
        std::mem::take(&mut self.lock_device().requests)
    }

    /// Returns the hosts that fabric fencing has isolated since the last call.
    pub(super) fn take_isolated_hosts(&self) -> Vec<String> {
        std::mem::take(&mut self.lock_device().isolated)
    }

    pub(super) fn completed_fencings(&self) -> usize {
        self.lock_device().completed_fencings
    }

    fn lock_device(&self) -> MutexGuard<'_, DeviceState> {
        self.device.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn log(&self) -> Vec<(u64, String)> {
        self.log
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    /// Kills all processes of the host and returns once they are gone, even if another caller
    /// killed them.
    pub(super) fn kill(&self, name: &str) {
        let _killing = self.killing.lock().unwrap_or_else(PoisonError::into_inner);
        let host = self.lock_hosts().get_mut(name).and_then(Option::take);
        if let Some(PoweredHost { pid, disk }) = host {
            let on_disk = |what: fn(&Disk) -> io::Result<()>| {
                if let Some(Err(e)) = disk.as_deref().map(what) {
                    self.append_log(format!("switch: disk error on {name}: {e}"));
                }
            };
            kill_and_wait(pid, || on_disk(Disk::fail_writes));
            let power_off = (clock::boot_us(), name.to_owned());
            self.lock_power_offs().push(power_off);
            on_disk(Disk::unmount);
        }
    }

    /// Returns the time of the host's last power-off at or before `by_us`.
    pub(super) fn last_power_off(&self, name: &str, by_us: u64) -> Option<u64> {
        let power_offs = self.lock_power_offs();
        let mut all = power_offs.iter().rev().filter(|(_, host)| host == name);
        all.find(|(at, _)| *at <= by_us).map(|(at, _)| *at)
    }

    fn lock_power_offs(&self) -> MutexGuard<'_, Vec<(u64, String)>> {
        self.power_offs
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    fn lock_hosts(&self) -> MutexGuard<'_, BTreeMap<String, Option<PoweredHost>>> {
        self.power.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn append_log(&self, text: String) {
        let mut log = self.log.lock().unwrap_or_else(PoisonError::into_inner);
        log.push((clock::boot_us(), text));
    }

    fn serve(&self, mut stream: &UnixStream) {
        let mut line = String::new();
        if BufReader::new(stream).read_line(&mut line).is_err() {
            return;
        }
        let mut words = line.split_whitespace();
        let (action, host) = (words.next().unwrap_or(""), words.next().unwrap_or(""));
        let response = match self.open_session(action, host) {
            Some(behaviour) => {
                let response = self.execute(action, host, behaviour);
                self.lock_device().sessions -= 1;
                response
            }
            None => {
                self.append_log(format!("switch: busy, rejected {action} of {host}"));
                "error the device is busy".to_owned()
            }
        };
        drop(writeln!(stream, "{response}"));
    }

    /// Records a request. Returns `None` if the device rejects it.
    fn open_session(&self, action: &str, host: &str) -> Option<DeviceBehaviour> {
        let mut device = self.lock_device();
        if matches!(action, "off" | "reboot") {
            device.requests.push((clock::boot_us(), host.to_owned()));
        }
        if device.is_unavailable || (device.behaviour.is_exclusive && device.sessions > 0) {
            return None;
        }
        device.sessions += 1;
        Some(device.behaviour)
    }

    /// Executes a request and returns the response.
    fn execute(&self, action: &str, host: &str, behaviour: DeviceBehaviour) -> String {
        if behaviour.is_exclusive && action == "status" {
            thread::sleep(behaviour.delay);
        }
        let marker = isolation_marker(&self.dir, host);
        let state = self.lock_hosts().get(host).map(Option::is_some);
        match (action, state) {
            ("list", _) => {
                let names: Vec<String> = self
                    .lock_hosts()
                    .keys()
                    .filter(|n| *n != super::lab::CLIENT)
                    .cloned()
                    .collect();
                names.join(" ")
            }
            (_, None) => format!("error no plug for host '{host}'"),
            ("status", Some(power)) => match behaviour.is_fabric {
                true if !marker.exists() => "on".to_owned(),
                false if power => "on".to_owned(),
                _ => "off".to_owned(),
            },
            ("off" | "reboot", Some(_)) => {
                self.append_log(format!(
                    "switch: received a request to power off {host} ({action})"
                ));
                thread::sleep(behaviour.delay);
                let done = match behaviour.is_fabric {
                    true => self.isolate(host, &marker),
                    false => self.power_off(host),
                };
                self.lock_device().completed_fencings += usize::from(done.is_ok());
                done.map_or_else(|e| format!("error {e}"), |()| "ok".to_owned())
            }
            ("on", Some(_)) => {
                if fs::remove_file(marker).is_ok() {
                    self.append_log(format!("switch: {host} is unfenced"));
                }
                "ok".to_owned()
            }
            _ => format!("error unknown action '{action}'"),
        }
    }

    fn isolate(&self, host: &str, marker: &Path) -> io::Result<()> {
        fs::write(marker, "")?;
        self.lock_device().isolated.push(host.to_owned());
        self.append_log(format!("switch: {host} is cut off from shared storage"));
        Ok(())
    }

    fn power_off(&self, host: &str) -> io::Result<()> {
        // Unplug the host before killing it, because the kernel keeps answering for a host's
        // addresses until shortly after its last process exits.
        if self.is_powered(host) {
            unplug(host)?;
            if self.service_network {
                unplug(&format!("{host}.svc"))?;
            }
        }
        self.kill(host);
        self.append_log(format!("switch: {host} has no power"));
        Ok(())
    }
}

fn unplug(host: &str) -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(async { LinkManager::connect()?.set_port_up(host, false).await })
}

const METADATA: &str = r#"<?xml version="1.0"?>
<resource-agent name="fence_netns" shortdesc="Power switch for a test cluster in network namespaces">
  <longdesc>Cuts the power of a host of `systole demo` or of the end-to-end tests: its cable is unplugged and all its processes are killed.</longdesc>
  <vendor-url/>
  <parameters>
    <parameter name="action" unique="0" required="1"><content type="string" default="off"/><shortdesc lang="en">Fencing action</shortdesc></parameter>
    <parameter name="plug" unique="0" required="1"><content type="string"/><shortdesc lang="en">Host to act on</shortdesc></parameter>
    <parameter name="dir" unique="0" required="0"><content type="string" default="/run/systole-lab"/><shortdesc lang="en">Directory of the test cluster</shortdesc></parameter>
  </parameters>
  <actions>
    <action name="on" automatic="0"/>
    <action name="off"/>
    <action name="reboot"/>
    <action name="status"/>
    <action name="monitor"/>
    <action name="list"/>
    <action name="metadata"/>
    <action name="validate-all"/>
  </actions>
</resource-agent>"#;

/// Entry point of the fence agent. Takes `key=value` lines on standard input, or the arguments
/// `ACTION HOST` as passed by `fence_hook`. Only exit status 0 means success.
pub(super) fn fence_agent_main(words: &[&str]) -> u8 {
    let mut input = String::new();
    if let [action, plug] = words {
        input = format!("action={action}\nplug={plug}\n");
    } else if io::stdin().read_to_string(&mut input).is_err() {
        return 2;
    }
    let options: BTreeMap<&str, &str> = input
        .lines()
        .filter_map(|line| line.trim().split_once('='))
        .map(|(name, value)| (name.trim(), value.trim()))
        .collect();
    let action = options
        .get("action")
        .or(options.get("option"))
        .copied()
        .unwrap_or("off");
    let plug = options
        .get("plug")
        .or(options.get("port"))
        .or(options.get("nodename"))
        .copied();
    let dir = PathBuf::from(options.get("dir").copied().unwrap_or(DEFAULT_DIR));
    let result = match (action, plug) {
        ("metadata" | "meta-data", _) => return print_output(METADATA),
        ("monitor" | "list" | "validate-all", _) => request_switch(&dir, "list", ""),
        ("on" | "off" | "reboot" | "status", Some(plug)) => request_switch(&dir, action, plug),
        ("on" | "off" | "reboot" | "status", None) => {
            Err("no plug was given; pass plug=HOST".to_owned())
        }
        (other, _) => Err(format!("unknown action '{other}'")),
    };
    match (action, result) {
        ("list", Ok(hosts)) => {
            print_output(&hosts.split_whitespace().collect::<Vec<_>>().join("\n"))
        }
        ("status", Ok(state)) => u8::from(state != "on") * 2,
        (_, Ok(_)) => 0,
        (_, Err(why)) => {
            drop(writeln!(io::stderr(), "fence_netns: {why}"));
            1
        }
    }
}

fn request_switch(dir: &Path, action: &str, plug: &str) -> Result<String, String> {
    let path = dir.join(SOCKET_NAME);
    let failed = |e: io::Error| format!("cannot reach the power switch at {}: {e}", path.display());
    let mut stream = UnixStream::connect(&path).map_err(failed)?;
    writeln!(stream, "{action} {plug}").map_err(failed)?;
    let mut response = String::new();
    BufReader::new(&stream)
        .read_line(&mut response)
        .map_err(failed)?;
    match response.trim().strip_prefix("error ") {
        Some(why) => Err(why.to_owned()),
        None if response.is_empty() => Err("the power switch closed the connection".to_owned()),
        None => Ok(response.trim().to_owned()),
    }
}

fn print_output(text: &str) -> u8 {
    u8::from(writeln!(io::stdout(), "{text}").is_err())
}
