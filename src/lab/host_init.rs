//! Init process of a lab host. PID 1 provides a network interface, a private `/run`, a host name,
//! and a small echo service that replies with the host name on every address. It reads commands as
//! JSON lines on standard input and writes events to standard output.
//!
//! `lab-host` first unshares the namespaces and starts PID 1. Killing PID 1 simulates a power cut.

use std::collections::BTreeMap;
use std::io::{self, BufRead, IoSlice, IoSliceMut, Write};
use std::net::{Ipv4Addr, SocketAddrV4, UdpSocket};
use std::os::fd::AsRawFd;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use std::{fs, thread};

use netlink_packet_route::RouteNetlinkMessage;
use netlink_packet_route::address::{AddressAttribute, AddressMessage};
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use nix::sys::socket::{
    ControlMessage, ControlMessageOwned, MsgFlags, SockaddrIn, recvmsg, sendmsg, setsockopt,
    sockopt,
};
use rtnetlink::MulticastGroup;
use rtnetlink::packet_core::{NetlinkMessage, NetlinkPayload};
use rtnetlink::sys::Socket;
use rtnetlink::sys::protocols::NETLINK_ROUTE;
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, WaitOptions};
use serde::{Deserialize, Serialize};

use super::network::LinkManager;
use crate::clock;
use crate::process::set_realtime_priority;

/// UDP port of the echo service.
pub(super) const ECHO_PORT: u16 = 7777;

/// Command sent to a host.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum HostCommand {
    /// Configures a network interface.
    Address {
        link: String,
        ip: Ipv4Addr,
        prefix: u8,
    },
    /// Starts a program; its output is appended to files.
    Start {
        key: u64,
        argv: Vec<String>,
        env: BTreeMap<String, String>,
        out: PathBuf,
        err: PathBuf,
    },
    /// Sends a signal to a started program.
    Signal { key: u64, signal: i32 },
}

/// Event reported by a host.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum HostEvent {
    /// The init process was created, with this PID in the lab's namespace.
    #[serde(rename = "Born")]
    Spawned { pid: i32 },
    /// Setup is complete and the host accepts commands.
    Ready,
    /// An `Address` command completed.
    Done,
    /// A program started.
    Started { key: u64, pid: i32 },
    /// A program exited, with its exit status or 128 + signal.
    Ended { key: u64, code: i32 },
    /// An address was added or removed. The time is in microseconds since boot.
    Address {
        ip: Ipv4Addr,
        #[serde(rename = "here")]
        is_added: bool,
        at_us: u64,
    },
    /// A command failed.
    Failed { key: Option<u64>, why: String },
}

/// Entry point for both stages of a host: `lab-host NAME LAB_DIR` and
/// `lab-host NAME LAB_DIR inside`.
pub(super) fn main(args: &[&str]) -> u8 {
    let done = match args {
        [name, lab] => spawn_init(name, lab),
        [name, lab, "inside"] => run_init(name, Path::new(lab)),
        _ => Err(io::Error::other("usage: lab-host NAME LAB_DIR")),
    };
    match done {
        Ok(()) => 0,
        Err(e) => {
            drop(writeln!(io::stderr(), "lab-host: {e}"));
            1
        }
    }
}

/// First stage: creates the namespaces and starts PID 1 in them.
fn spawn_init(name: &str, lab: &str) -> io::Result<()> {
    rustix::process::set_parent_process_death_signal(Some(Signal::KILL))?;
    unshare(
        CloneFlags::CLONE_NEWNS
            | CloneFlags::CLONE_NEWNET
            | CloneFlags::CLONE_NEWPID
            | CloneFlags::CLONE_NEWUTS
            | CloneFlags::CLONE_NEWIPC,
    )?;
    #[expect(
        clippy::disallowed_methods,
        reason = "re-executes this binary, not an agent"
    )]
    let mut inside = Command::new("/proc/self/exe");
    let mut child = inside.args(["lab-host", name, lab, "inside"]).spawn()?;
    emit_event(&HostEvent::Spawned {
        pid: child.id().cast_signed(),
    });
    child.wait().map(drop)
}

/// Second stage: the main loop of PID 1.
fn run_init(name: &str, lab: &Path) -> io::Result<()> {
    rustix::process::set_parent_process_death_signal(Some(Signal::KILL))?;
    set_up_host(name, lab)?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(async {
        LinkManager::connect()?
            .add_address("lo", Ipv4Addr::LOCALHOST, 8)
            .await
    })?;
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, ECHO_PORT))?;
    setsockopt(&socket, sockopt::Ipv4PacketInfo, &true)?;
    let own = name.to_owned();
    thread::spawn(move || serve_echo(&socket, &own));
    thread::spawn(watch_addresses);
    let children: Children = Arc::default();
    let reaped = Arc::clone(&children);
    thread::spawn(move || reap(&reaped));
    emit_event(&HostEvent::Ready);
    for line in io::stdin().lock().lines() {
        let command: HostCommand = serde_json::from_str(&line?)?;
        handle_command(command, &runtime, &children);
    }
    Ok(())
}

/// Sets up the state of a freshly booted machine. The host gets its own `/proc`, boot ID and host
/// name. Its `/tmp` and `/dev/shm` are empty, and its `/run` contains only the lab directory.
fn set_up_host(name: &str, lab: &Path) -> io::Result<()> {
    // Disk mounts propagate from the lab to this host, but this host's own mounts stay private.
    let follow = MsFlags::MS_REC | MsFlags::MS_SLAVE;
    mount(None::<&str>, "/", None::<&str>, follow, None::<&str>)?;
    let bind = |from: &Path, to: &Path| {
        mount(
            Some(from),
            to,
            None::<&str>,
            MsFlags::MS_BIND | MsFlags::MS_REC,
            None::<&str>,
        )
    };
    let run = lab.join(name).join("run");
    drop(fs::remove_dir_all(&run)); // emptied at boot
    if let Ok(inner) = lab.strip_prefix("/run") {
        let inner = run.join(inner);
        fs::create_dir_all(&inner)?;
        bind(lab, &inner)?;
    } else {
        fs::create_dir_all(&run)?;
    }
    for (at, dir) in [("/tmp", "tmp"), ("/dev/shm", "shm")] {
        let dir = lab.join(name).join(dir);
        drop(fs::remove_dir_all(&dir));
        fs::create_dir_all(&dir)?;
        fs::set_permissions(&dir, fs::Permissions::from_mode(0o1777))?;
        if Path::new(at).is_dir() {
            bind(&dir, Path::new(at))?;
        }
    }
    bind(&run, Path::new("/run"))?;
    let _ = mount(
        Some("proc"),
        "/proc",
        Some("proc"),
        MsFlags::empty(),
        None::<&str>,
    );
    let boot = lab.join(name).join("boot-id");
    fs::write(&boot, format!("{}\n", uuid::Uuid::new_v4()))?;
    if let Err(e) = bind(&boot, Path::new("/proc/sys/kernel/random/boot_id")) {
        drop(writeln!(
            io::stderr(),
            "lab-host: failed to set the boot ID of {name}, so reboots will not be detected: {e}"
        ));
    }
    rustix::system::sethostname(name.as_bytes())?;
    Ok(())
}

type Children = Arc<Mutex<BTreeMap<i32, u64>>>;

fn handle_command(command: HostCommand, runtime: &tokio::runtime::Runtime, children: &Children) {
    match command {
        HostCommand::Address { link, ip, prefix } => {
            let set = async { LinkManager::connect()?.add_address(&link, ip, prefix).await };
            emit_event(&match runtime.block_on(set) {
                Ok(()) => HostEvent::Done,
                Err(e) => HostEvent::Failed {
                    key: None,
                    why: e.to_string(),
                },
            });
        }
        HostCommand::Start {
            key,
            argv,
            env,
            out,
            err,
        } => {
            // Hold the lock until the child is registered, so that the reaper does not see an
            // unknown PID.
            let mut running = children.lock().unwrap_or_else(PoisonError::into_inner);
            emit_event(&match start(&argv, &env, &out, &err) {
                Ok(pid) => {
                    running.insert(pid, key);
                    HostEvent::Started { key, pid }
                }
                Err(e) => HostEvent::Failed {
                    key: Some(key),
                    why: format!("failed to run {}: {e}", argv.join(" ")),
                },
            });
        }
        HostCommand::Signal { key, signal } => {
            let running = children.lock().unwrap_or_else(PoisonError::into_inner);
            let pid = running
                .iter()
                .find(|(_, k)| **k == key)
                .and_then(|(pid, _)| Pid::from_raw(*pid));
            if let (Some(pid), Some(signal)) = (pid, Signal::from_named_raw(signal)) {
                let _ = rustix::process::kill_process(pid, signal);
            }
        }
    }
}

fn start(
    argv: &[String],
    env: &BTreeMap<String, String>,
    out: &Path,
    err: &Path,
) -> io::Result<i32> {
    let append = |path: &Path| fs::OpenOptions::new().create(true).append(true).open(path);
    let (program, args) = argv
        .split_first()
        .ok_or_else(|| io::Error::other("no program given"))?;
    #[expect(
        clippy::disallowed_methods,
        reason = "a host's programs are long-running; the lab kills them"
    )]
    let child = Command::new(program)
        .args(args)
        .envs(env)
        .stdin(Stdio::null())
        .stdout(append(out)?)
        .stderr(append(err)?)
        .spawn()?;
    Ok(child.id().cast_signed())
}

/// Reaps all processes as PID 1, both its own children and orphans.
fn reap(children: &Children) {
    loop {
        let waiting = WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
        if rustix::process::waitid(WaitId::All, waiting).is_err() {
            thread::sleep(Duration::from_millis(5)); // no children
            continue;
        }
        let mut running = children.lock().unwrap_or_else(PoisonError::into_inner);
        while let Ok(Some((pid, status))) = rustix::process::wait(WaitOptions::NOHANG) {
            let code = status
                .exit_status()
                .or_else(|| status.terminating_signal().map(|signal| 128 + signal))
                .unwrap_or(255);
            if let Some(key) = running.remove(&pid.as_raw_nonzero().get()) {
                emit_event(&HostEvent::Ended { key, code });
            }
        }
    }
}

/// Replies to each probe with its payload and the host name, from the address that was probed.
fn serve_echo(socket: &UdpSocket, name: &str) {
    let mut buffer = [0u8; 64];
    let mut control = nix::cmsg_space!(nix::libc::in_pktinfo);
    loop {
        let (length, from, packet_info) = {
            let mut parts = [IoSliceMut::new(&mut buffer)];
            let received = recvmsg::<SockaddrIn>(
                socket.as_raw_fd(),
                &mut parts,
                Some(&mut control),
                MsgFlags::empty(),
            );
            let Ok(message) = received else { continue };
            let packet_info = message.cmsgs().ok().and_then(|mut all| {
                all.find_map(|c| match c {
                    ControlMessageOwned::Ipv4PacketInfo(info) => Some(info),
                    _ => None,
                })
            });
            (message.bytes, message.address, packet_info)
        };
        let (Some(from), Some(packet_info)) = (from, packet_info) else {
            continue;
        };
        let source = nix::libc::in_pktinfo {
            ipi_ifindex: 0,
            ipi_spec_dst: packet_info.ipi_addr,
            ..packet_info
        };
        let mut reply = buffer[..length.min(buffer.len())].to_vec();
        reply.extend(name.as_bytes());
        let _ = sendmsg(
            socket.as_raw_fd(),
            &[IoSlice::new(&reply)],
            &[ControlMessage::Ipv4PacketInfo(&source)],
            MsgFlags::empty(),
            Some(&SockaddrIn::from(SocketAddrV4::from(from))),
        );
    }
}

/// Reports the kernel's address changes, which are the ground truth for which host holds an
/// address. Netlink events have no timestamps, so this thread adds them. It runs at realtime
/// priority, because a late timestamp could look like two hosts holding the address at once.
fn watch_addresses() {
    if let Err(e) = set_realtime_priority() {
        drop(writeln!(
            io::stderr(),
            "lab-host: realtime scheduling is unavailable, so timestamps may be late: {e}"
        ));
    }
    let listening = Socket::new(NETLINK_ROUTE).and_then(|mut socket| {
        socket.bind_auto()?;
        socket.add_membership(MulticastGroup::Ipv4Ifaddr as u32)?;
        Ok(socket)
    });
    let socket = match listening {
        Ok(socket) => socket,
        Err(e) => {
            drop(writeln!(
                io::stderr(),
                "lab-host: failed to monitor addresses: {e}"
            ));
            return;
        }
    };
    while let Ok((bytes, _)) = socket.recv_from_full() {
        let at_us = clock::boot_us();
        let Ok(message) = NetlinkMessage::<RouteNetlinkMessage>::deserialize(&bytes) else {
            continue;
        };
        let (address, is_added) = match message.payload {
            NetlinkPayload::InnerMessage(RouteNetlinkMessage::NewAddress(a)) => (a, true),
            NetlinkPayload::InnerMessage(RouteNetlinkMessage::DelAddress(a)) => (a, false),
            _ => continue,
        };
        if let Some(ip) = local_ipv4(&address) {
            emit_event(&HostEvent::Address {
                ip,
                is_added,
                at_us,
            });
        }
    }
}

fn local_ipv4(address: &AddressMessage) -> Option<Ipv4Addr> {
    address.attributes.iter().find_map(|a| match a {
        AddressAttribute::Local(std::net::IpAddr::V4(ip)) => Some(*ip),
        _ => None,
    })
}

/// Writes one event as a line. Lines from different threads do not interleave.
fn emit_event(event: &HostEvent) {
    if let Ok(line) = serde_json::to_string(event) {
        drop(writeln!(io::stdout().lock(), "{line}"));
    }
}
