//! Built-in `fence_sbd`, for hosts on which Debian's `fence_sbd` is not installed. It takes the
//! same parameters as Debian's agent and sends messages as `systole sbd message` does.

use std::io::{self, Read, Write};
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Disk, Error, Message, parallel, tool, worker};
use crate::terms::span;

/// Metadata of the agent.
const METADATA: &str = r#"<?xml version="1.0"?>
<resource-agent name="fence_sbd" shortdesc="Poison-pill fencing through shared disks (SBD)">
  <longdesc>Writes a poison pill to a node's slot on one or three shared disks, and waits until it is guaranteed to have taken effect. The node watches its slot if its systole.toml has a [watchdog] section and lists the same disks: [sbd] devices = ["..."]. Initialize a disk with `systole sbd -d DISK create`.</longdesc>
  <vendor-url/>
  <parameters>
    <parameter name="action" required="1"><getopt mixed="-o, --action=[action]"/><content type="string" default="reboot"/><shortdesc lang="en">Fencing action</shortdesc></parameter>
    <parameter name="devices" required="1"><getopt mixed="--devices=[device_a,device_b]"/><content type="string"/><shortdesc lang="en">Comma-separated list of shared disks</shortdesc></parameter>
    <parameter name="plug" required="1" obsoletes="port"><getopt mixed="-n, --plug=[id]"/><content type="string"/><shortdesc lang="en">Name of the target node's slot</shortdesc></parameter>
    <parameter name="port" required="1" deprecated="1"><getopt mixed="-n, --plug=[id]"/><content type="string"/><shortdesc lang="en">Name of the target node's slot</shortdesc></parameter>
    <parameter name="delay"><getopt mixed="--delay=[seconds]"/><content type="second" default="0"/><shortdesc lang="en">Seconds to wait before off or reboot</shortdesc></parameter>
  </parameters>
  <actions>
    <action name="on" automatic="0"/>
    <action name="off"/>
    <action name="reboot"/>
    <action name="status"/>
    <action name="list"/>
    <action name="list-status"/>
    <action name="monitor"/>
    <action name="metadata"/>
    <action name="validate-all"/>
  </actions>
</resource-agent>
"#;

/// Exit status that reports a node as off.
const EXIT_POWERED_OFF: u8 = 2;

/// Parameters of one invocation.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct AgentParams {
    action: Option<String>,
    disks: Vec<PathBuf>,
    plug: Option<String>,
    delay_ms: u64,
}

impl AgentParams {
    fn set(&mut self, name: &str, value: &str) {
        match name {
            "action" | "option" => self.action = Some(value.to_owned()),
            "plug" | "port" => self.plug = Some(value.to_owned()),
            "delay" => self.delay_ms = span::ms_or_zero(Some(value)),
            "devices" => {
                let disks = value.split(',').map(str::trim);
                self.disks = disks
                    .filter(|disk| !disk.is_empty())
                    .map(PathBuf::from)
                    .collect();
            }
            // Ignore parameters that only Debian's agent uses, such as its timeout for `sbd`.
            _ => {}
        }
    }

    /// Parses `name=value` lines, as passed by a fencer.
    fn parse_lines(text: &str) -> Self {
        let mut params = Self::default();
        for (name, value) in text.lines().filter_map(|line| line.split_once('=')) {
            params.set(name.trim(), value.trim());
        }
        params
    }

    /// Parses command-line arguments.
    fn parse_arguments(args: &[String]) -> Self {
        let mut params = Self::default();
        let mut args = args.iter();
        while let Some(arg) = args.next() {
            let (name, value) = match arg.split_once('=') {
                Some((name, value)) => (name, Some(value)),
                None => (arg.as_str(), None),
            };
            let (name, value) = match name {
                "-o" | "--action" => ("action", value),
                "-n" | "--plug" => ("plug", value),
                "--devices" => ("devices", value),
                "--delay" => ("delay", value),
                _ => continue,
            };
            let value = value.or_else(|| args.next().map(String::as_str));
            params.set(name, value.unwrap_or_default());
        }
        params
    }
}

/// Runs the agent with the arguments `args` and returns its exit status.
pub(super) fn run(args: &[String]) -> u8 {
    if args == [worker::WORKER_ARGUMENT] {
        return u8::from(worker::serve(|params| run_captured(&params)).is_err());
    }
    let params = if args.is_empty() {
        let mut text = String::new();
        // If standard input cannot be read, no disks are set, so the action is rejected later.
        let _ = io::stdin().read_to_string(&mut text);
        AgentParams::parse_lines(&text)
    } else {
        AgentParams::parse_arguments(args)
    };
    let (status, out) = match params.disks.len() {
        // A worker process (`worker.rs`) is needed only with three disks, where a majority can
        // succeed while one disk hangs.
        ..3 => run_captured(&params),
        _ => worker::call(&params).unwrap_or_else(|e| {
            let _ = writeln!(
                io::stderr(),
                "fence_sbd: failed to run the worker process: {e}"
            );
            run_captured(&params)
        }),
    };
    // The caller may have closed standard output.
    let _ = io::stdout().write_all(&out);
    match status {
        Ok(status) => status,
        Err(why) => {
            let _ = writeln!(io::stderr(), "fence_sbd: {why}");
            1
        }
    }
}

/// Runs the action, and returns its exit status or error, and its standard output.
fn run_captured(params: &AgentParams) -> (Result<u8, String>, Vec<u8>) {
    let mut out = Vec::new();
    (run_action(params, &mut out), out)
}

fn run_action(params: &AgentParams, out: &mut impl Write) -> Result<u8, String> {
    let action = params.action.as_deref().unwrap_or("reboot");
    if matches!(action, "metadata" | "meta-data") {
        // The caller may have closed standard output.
        let _ = out.write_all(METADATA.as_bytes());
        return Ok(0);
    }
    if params.disks.is_empty() {
        return Err("parameter `devices` is missing; set it to the shared disks".to_owned());
    }
    let to_send = match action {
        "validate-all" => return Ok(0),
        "monitor" => return read_disks(params, |_| Ok(0)),
        "list" | "list-status" => {
            for (node, message) in read_slots(params)? {
                let _ = match action {
                    "list" => writeln!(out, "{node},"),
                    _ => writeln!(
                        out,
                        "{node},,{}",
                        if is_off(message) { "off" } else { "on" }
                    ),
                };
            }
            return Ok(0);
        }
        "status" => None,
        "on" => Some(Message::Clear),
        "off" => Some(Message::Off),
        "reboot" => Some(Message::Reset),
        other => return Err(format!("unknown action `{other}`")),
    };
    let node = params.plug.as_deref().filter(|plug| !plug.is_empty());
    let node = node.ok_or("parameter `plug` is missing; set it to the target node")?;
    if let Some(message) = to_send {
        if message != Message::Clear {
            std::thread::sleep(Duration::from_millis(params.delay_ms));
        }
        tool::send_message(&params.disks, node, message).map_err(|error| error.to_string())?;
        return Ok(0);
    }
    let slots = read_slots(params)?;
    let slot = slots
        .iter()
        .find(|(owner, _)| owner.eq_ignore_ascii_case(node));
    let (_, message) = slot.ok_or_else(|| format!("{node} has no slot on these disks"))?;
    Ok(if is_off(*message) {
        EXIT_POWERED_OFF
    } else {
        0
    })
}

fn is_off(message: Option<Message>) -> bool {
    message == Some(Message::Off)
}

/// Reads all disks and returns the first successful result. Fails unless more than half of the
/// disks are readable.
fn read_disks<T: Send + 'static>(
    params: &AgentParams,
    read: fn(&mut Disk) -> Result<T, Error>,
) -> Result<T, String> {
    let results = parallel::run_on_each_disk(&params.disks, tool::WRITE_TIMEOUT, move |device| {
        let disk = Disk::open_exclusive(device, tool::WRITE_TIMEOUT)?;
        read(&mut disk.ok_or_else(|| parallel::timeout_error(device))?)
    });
    if !parallel::majority_succeeded(&results) {
        let errors = results.iter().filter_map(|result| result.as_ref().err());
        return Err(errors.map(Error::to_string).collect::<Vec<_>>().join("; "));
    }
    let first = results.into_iter().flatten().next();
    Ok(first.expect("a majority is not empty"))
}

/// Returns each slot's owner and message, as read from one of the disks.
fn read_slots(params: &AgentParams) -> Result<Vec<(String, Option<Message>)>, String> {
    read_disks(params, |disk| {
        let mut slots = Vec::new();
        for slot in 0..disk.header.slots {
            let (owner, mailbox) = disk.read_slot(slot)?;
            slots.extend(owner.map(|owner| (owner, mailbox.message.ok())));
        }
        Ok(slots)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_slots_and_sends_messages() {
        let dir = tempfile::tempdir().expect("temporary directory");
        let disk = dir.path().join("disk");
        std::fs::write(&disk, vec![0; 1 << 20]).expect("writable");
        let prepare = |args: &str| {
            let line = format!("sbd -d {} {args}", disk.display());
            let args: Vec<String> = line.split(' ').map(str::to_owned).collect();
            assert_eq!(tool::run_if_invoked_as_sbd(&args), Some(0));
        };
        prepare("-2 0 -4 0 create");
        prepare("allocate h1");
        let invoke = |action: &str, plug: &str| {
            let lines = format!("action={action}\ndevices={}\nplug={plug}\n", disk.display());
            let mut out = Vec::new();
            let status = run_action(&AgentParams::parse_lines(&lines), &mut out);
            (status, String::from_utf8(out).expect("text"))
        };
        assert_eq!(invoke("monitor", ""), (Ok(0), String::new()));
        assert_eq!(invoke("list", ""), (Ok(0), "h1,\n".to_owned()));
        assert_eq!(invoke("status", "h1").0, Ok(0));
        assert_eq!(invoke("off", "H1").0, Ok(0));
        assert_eq!(invoke("status", "h1").0, Ok(EXIT_POWERED_OFF));
        assert_eq!(invoke("on", "h1").0, Ok(0));
        assert_eq!(invoke("status", "h1").0, Ok(0));
        assert!(invoke("off", "h2").0.is_err());
        assert!(invoke("off", "").0.is_err());
        assert!(invoke("metadata", "").1.contains("name=\"devices\""));
        std::fs::write(&disk, vec![0; 1 << 20]).expect("writable");
        assert!(invoke("monitor", "").0.is_err());
        let args = ["-o", "off", "--devices=a,b", "-n", "h1"].map(str::to_owned);
        assert_eq!(
            AgentParams::parse_arguments(&args),
            AgentParams::parse_lines("action=off\ndevices=a,b\nport=h1")
        );
    }

    #[test]
    fn the_delay_is_in_seconds() {
        assert_eq!(AgentParams::parse_lines("delay=15").delay_ms, 15_000);
        assert_eq!(
            AgentParams::parse_arguments(&["--delay=2".into()]).delay_ms,
            2_000
        );
    }
}
