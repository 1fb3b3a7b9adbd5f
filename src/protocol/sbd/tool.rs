//! Initializes shared disks and sends messages, with the command line of Debian's `sbd`. This tool
//! replaces `sbd` on hosts where `sbd` is not installed, and Debian's `fence_sbd` can call it. The
//! tool does not watch slots; the guard process does.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use clap::{Args, Parser, Subcommand};
use uuid::Uuid;

use super::{Disk, Error, Header, Message, agent, parallel};

/// Timeout for writing a message to a disk.
pub(super) const WRITE_TIMEOUT: Duration = Duration::from_secs(15);

/// Command-line arguments of the `sbd` tool.
#[derive(Debug, Args)]
pub struct SbdArgs {
    /// Shared disk; may be given up to three times
    #[arg(short = 'd', value_name = "DEVICE", required = true)]
    devices: Vec<PathBuf>,
    /// create: watchdog timeout, the time within which the watchdog resets a node
    #[arg(short = '1', value_name = "SECONDS", default_value_t = 5)]
    watchdog: u32,
    /// create: time to wait for a competing claim after allocating a slot
    #[arg(short = '2', value_name = "SECONDS", default_value_t = 2)]
    allocate: u32,
    /// create: maximum interval at which a node polls its slot
    #[arg(short = '3', value_name = "SECONDS", default_value_t = 1)]
    look: u32,
    /// create: time that a sender waits for the target node to act on a message; defaults to twice
    /// the watchdog timeout
    #[arg(short = '4', value_name = "SECONDS")]
    msgwait: Option<u32>,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Initialize the disks; OVERWRITES the first megabyte of each
    Create,
    /// List all slots and their messages
    List(IgnoredArgs),
    /// Show the disk headers
    Dump(IgnoredArgs),
    /// Allocate a slot for a node (nodes otherwise do this themselves)
    Allocate {
        /// Node name
        node: String,
    },
    /// Send a message to a node's slot, then wait for the disk's msgwait timeout
    Message {
        /// Node name
        node: String,
        /// test, reset, off, crashdump, exit or clear
        #[arg(value_parser = parse_message)]
        message: Message,
    },
}

/// Extra arguments: `fence_sbd` calls `list None`, which `sbd` accepts.
#[derive(Debug, Args)]
struct IgnoredArgs {
    #[arg(hide = true)]
    _words: Vec<String>,
}

fn parse_message(text: &str) -> Result<Message, String> {
    let known = Message::ALL.into_iter().find(|one| one.as_str() == text);
    known.ok_or_else(|| "expected test, reset, off, crashdump, exit or clear".into())
}

/// Command line when invoked as `sbd`.
#[derive(Debug, Parser)]
#[command(name = "sbd", version, about = "Manage shared disks for SBD fencing")]
struct SbdCli {
    #[command(flatten)]
    tool: SbdArgs,
}

/// Runs the tool if invoked as `sbd`, or the agent if invoked as `fence_sbd`, and returns the exit
/// status.
pub fn run_if_invoked_as_sbd(args: &[String]) -> Option<u8> {
    let (name, rest) = args.split_first()?;
    match name.rsplit('/').next() {
        Some("sbd") => {}
        Some("fence_sbd") => return Some(agent::run(rest)),
        _ => return None,
    }
    let argv = std::iter::once("sbd".to_owned()).chain(rest.iter().cloned());
    Some(match SbdCli::try_parse_from(argv) {
        Ok(sbd) => run(&sbd.tool),
        Err(e) => {
            // The caller may have closed standard output.
            let _ = e.print();
            u8::from(e.use_stderr())
        }
    })
}

/// Runs the command. Returns 0 on success and 1 on failure.
pub fn run(tool: &SbdArgs) -> u8 {
    let done = match &tool.command {
        Command::Message { node, message } => send_message(&tool.devices, node, *message),
        // Process every disk, even if one fails.
        _ => {
            let done: Vec<_> = tool
                .devices
                .iter()
                .map(|device| run_on_disk(tool, device))
                .collect();
            done.into_iter().collect()
        }
    };
    match done {
        Ok(()) => 0,
        Err(e) => {
            let _ = writeln!(io::stderr(), "sbd: {e}");
            1
        }
    }
}

/// Runs a per-disk command.
fn run_on_disk(tool: &SbdArgs, device: &Path) -> Result<(), Error> {
    let (name, mut out) = (device.display(), io::stdout().lock());
    let mut print = |text: String| {
        // The caller may have closed standard output.
        let _ = writeln!(out, "{text}");
    };
    match &tool.command {
        Command::Create => {
            let header = Header {
                uuid: Some(Uuid::new_v4()),
                slots: u8::MAX,
                watchdog_s: tool.watchdog,
                allocate_s: tool.allocate,
                loop_s: tool.look,
                msgwait_s: tool.msgwait.unwrap_or(tool.watchdog.saturating_mul(2)),
                ..Header::default()
            };
            let created = Disk::create(device, header)?;
            print(format!(
                "Device {name} is initialized (uuid: {}).",
                created.uuid.unwrap_or_default()
            ));
        }
        Command::Dump(_) => {
            print(format!("==Dumping header on disk {name}"));
            let disk = Disk::open(device, false)
                .inspect_err(|_| print(format!("==Header on disk {name} NOT dumped")))?;
            let header = disk.header;
            let uuid = header.uuid.map_or("none".into(), |uuid| uuid.to_string());
            for (what, value) in [
                ("UUID", uuid),
                ("Number of slots", header.slots.to_string()),
                ("Sector size", header.sector.to_string()),
                ("Timeout (watchdog)", header.watchdog_s.to_string()),
                ("Timeout (allocate)", header.allocate_s.to_string()),
                ("Timeout (loop)", header.loop_s.to_string()),
                ("Timeout (msgwait)", header.msgwait_s.to_string()),
            ] {
                print(format!("{what:<19}: {value}"));
            }
            print(format!("==Header on disk {name} is dumped"));
        }
        Command::List(_) => {
            let mut disk = Disk::open(device, false)?;
            for slot in 0..disk.header.slots {
                if let (Some(owner), mailbox) = disk.read_slot(slot)? {
                    let label = mailbox.message.map_or("unknown", Message::as_str);
                    print(format!("{slot}\t{owner}\t{label}\t{}", mailbox.from));
                }
            }
        }
        Command::Allocate { node } => {
            let slot = Disk::open(device, true)?.slot_of(node)?;
            print(format!("{node} has slot {slot} of {name}."));
        }
        Command::Message { .. } => {}
    }
    Ok(())
}

/// Sends a message. Sending succeeds once the message is on a majority of the disks, since the node
/// reads at least one of those disks. A hung disk does not block the others.
pub(super) fn send_message(devices: &[PathBuf], node: &str, message: Message) -> Result<(), Error> {
    let from = rustix::system::uname()
        .nodename()
        .to_string_lossy()
        .into_owned();
    let node = node.to_owned();
    let written = parallel::run_on_each_disk(devices, WRITE_TIMEOUT, move |device| {
        let mut disk = Disk::open(device, true)?;
        let no_slot = || Error::NoSlot(device.into(), node.clone());
        let slot = disk.find(&node)?.ok_or_else(no_slot)?;
        disk.write_message(slot, message, &from)?;
        Ok(disk.header.msgwait_s)
    });
    if !parallel::majority_succeeded(&written) {
        let failed = written.into_iter().find_map(Result::err);
        return Err(failed.unwrap_or(Error::Silent));
    }
    // A slow disk may still complete the write during this wait.
    let msgwait_s = written.into_iter().flatten().max().unwrap_or(0);
    thread::sleep(Duration::from_secs(msgwait_s.into()));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sbd(disks: &[&Path], command: &[&str]) -> u8 {
        let disks = disks
            .iter()
            .flat_map(|disk| ["-d".into(), disk.display().to_string()]);
        let command = command.iter().map(|arg| (*arg).to_owned());
        let args: Vec<String> = std::iter::once("/usr/sbin/sbd".to_owned())
            .chain(disks)
            .chain(command)
            .collect();
        run_if_invoked_as_sbd(&args).expect("invoked as sbd")
    }

    #[test]
    fn message_needs_majority_of_disks() {
        let dir = tempfile::tempdir().expect("temporary directory");
        let [a, b, c] = ["a", "b", "c"].map(|name| dir.path().join(name));
        for disk in [&a, &b] {
            std::fs::write(disk, vec![0; 1 << 20]).expect("writable");
            assert_eq!(sbd(&[disk], &["list"]), 1, "the disk is not initialized");
            assert_eq!(sbd(&[disk], &["-2", "0", "-4", "0", "create"]), 0);
            assert_eq!(sbd(&[disk], &["allocate", "h1"]), 0);
            assert_eq!(sbd(&[disk], &["dump"]), 0);
            assert_eq!(sbd(&[disk], &["list", "None"]), 0, "as fence_sbd calls it");
        }
        assert_eq!(sbd(&[&a, &b, &c], &["message", "h1", "reset"]), 0);
        let mut disk = Disk::open(&b, false).expect("the disk is initialized");
        assert_eq!(
            disk.read_message(0, "h1").expect("present").message,
            Ok(Message::Reset)
        );
        assert_eq!(sbd(&[&a, &c], &["message", "h1", "reset"]), 1);
        assert_eq!(sbd(&[&a], &["message", "h2", "reset"]), 1);
        assert_eq!(sbd(&[&a], &["message", "h1", "dance"]), 1);
        assert_eq!(run_if_invoked_as_sbd(&["systole".into()]), None);
    }
}
