//! The lab's fence device (a simulated power switch) and its fence agent. They exchange a one-line
//! request and response over a socket in the lab directory.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use super::disks::Disk;
use super::lab::kill_and_wait;
use super::network::LinkManager;
use crate::clock;

const SOCKET_NAME: &str = "switch.sock";
const DEFAULT_DIR: &str = "/run/systole-lab";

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
    delay: Duration,
    service_network: bool,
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
            delay,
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

    fn lock_power_offs(&self) -> std::sync::MutexGuard<'_, Vec<(u64, String)>> {
        self.power_offs
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    fn lock_hosts(&self) -> std::sync::MutexGuard<'_, BTreeMap<String, Option<PoweredHost>>> {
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
        let state = self.lock_hosts().get(host).map(Option::is_some);
        let response = match (action, state) {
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
            ("status", Some(true)) => "on".to_owned(),
            ("status", Some(false)) => "off".to_owned(),
            ("off" | "reboot", Some(power)) => {
                self.append_log(format!(
                    "switch: received a request to power off {host} ({action})"
                ));
                thread::sleep(self.delay);
                // Unplug the host before killing it, because the kernel keeps answering for a
                // host's addresses until shortly after its last process exits.
                let service = self.service_network.then(|| format!("{host}.svc"));
                let mut cables = std::iter::once(host.to_owned()).chain(service);
                let cut = match power {
                    true => cables.try_for_each(|cable| unplug(&cable)),
                    false => Ok(()),
                };
                match cut {
                    Ok(()) => {
                        self.kill(host);
                        self.append_log(format!("switch: {host} has no power"));
                        "ok".to_owned()
                    }
                    Err(e) => format!("error {e}"),
                }
            }
            ("on", Some(_)) => "ok".to_owned(),
            _ => format!("error unknown action '{action}'"),
        };
        drop(writeln!(stream, "{response}"));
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
