//! The gate: nftables rules under which addresses and services reach the network only while a timer
//! in the kernel runs. When it expires, their traffic stops without help from any process.
//!
//! The timer is a set element with a timeout. A marked packet on `lo` restarts it, because an
//! nftables transaction for each renewal would keep interrupting other programs' rule set dumps.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv4Addr, UdpSocket};
use std::os::fd::AsRawFd as _;
use std::path::PathBuf;

use netlink_packet_netfilter::NetfilterProtoFamily as Family;
use nix::sys::socket::{LinkAddr, MsgFlags, sendto};
use serde::{Deserialize, Serialize};
use socket2::{Domain, SockRef, Socket, Type};

use self::contents::Contents;
use super::nf_tables::{Change, NfTables};
use crate::process::ControlGroup;

mod cgroup_match;
mod contents;
mod rules;

/// The longest time for which one renewal opens the gate.
pub const MAX_OPEN_MS: u64 = 10_000;
/// The shortest timeout that every kernel tick rate can represent.
const MIN_OPEN_MS: u64 = 10;
/// The low byte of a renewal's mark selects its timeout. This value selects none.
const PROBE_STEP: u32 = 0xff;
/// This value tests whether the rules recognize the sender's cgroup.
const CGROUP_TEST_STEP: u32 = 0xfe;
/// An Ethernet frame for `lo` with an ARP packet whose operation is invalid.
const ARP_FRAME: [u8; 42] = {
    let mut frame = [0; 42];
    (frame[12], frame[13]) = (0x08, 0x06);
    (frame[15], frame[16], frame[18], frame[19]) = (1, 0x08, 6, 4);
    frame
};

/// Returns the timeouts that a renewal can select, in ascending order. A rule's timeout is fixed,
/// so there is one rule for each.
fn timeouts_ms() -> impl Iterator<Item = u64> + Clone {
    let next = |ms: &u64| Some(ms + (ms / 16).max(MIN_OPEN_MS)).filter(|ms| *ms <= MAX_OPEN_MS);
    std::iter::successors(Some(MIN_OPEN_MS), next)
}

/// Returns the index of the longest timeout that is at most `ms`, or of the shortest one.
fn step_for(ms: u64) -> u32 {
    let fitting = (0..).zip(timeouts_ms()).take_while(|(_, it)| *it <= ms);
    fitting.last().map_or(0, |(step, _)| step)
}

/// Something that a closed gate cuts off.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Endpoint {
    /// A local address, for this host's own programs too.
    Address(IpAddr),
    /// The sockets that were created in the cgroup with this ID, or below it.
    Cgroup(u64),
    /// A local TCP and UDP port.
    Port(u16),
    /// A cgroup that is not cut off, and may still use what is.
    LocalUser(u64),
    /// Unix sockets that are the only way to reach a service. No rule covers them.
    UnixSockets,
}

/// Why the gate cannot make up for the stop of a resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Exposure {
    /// It can write to storage that another node can write too.
    SharedStorage,
    /// Part of it may run outside the cgroups that are known to be its own.
    OutsideCgroup,
    /// It reaches the network without passing this host's IP stack.
    OwnNetwork,
    /// Its clients come through a Unix socket, from a program that is not cut off with it.
    LocalProxy,
    /// The node's gate does not work.
    NoGate,
}

impl Exposure {
    /// All variants.
    pub const ALL: [Self; 5] = [
        Self::SharedStorage,
        Self::OutsideCgroup,
        Self::OwnNetwork,
        Self::LocalProxy,
        Self::NoGate,
    ];

    /// Returns its name in the ownership record.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::SharedStorage => "shared-storage",
            Self::OutsideCgroup => "outside-cgroup",
            Self::OwnNetwork => "own-network",
            Self::LocalProxy => "local-proxy",
            Self::NoGate => "no-gate",
        }
    }
}

/// The lease whose end closes a pair of tables.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GateLease {
    /// That of independent addresses. Its tables cover only addresses, which any nftables can do.
    Short,
    /// That of all other resources.
    Run,
}

/// Identifies the tables of one node and lease.
#[derive(Debug, Clone, Copy)]
pub struct GateTables {
    /// The upper three bytes of a renewal's mark. They also distinguish the tables of nodes that
    /// share a network namespace.
    mark: u32,
    lease: GateLease,
}

impl GateTables {
    /// Returns the tables of the node with this identifier.
    pub fn new(id: u64, lease: GateLease) -> Self {
        let mark = (id >> 32) as u32 & 0xffff_ff00 | 1 << 31;
        Self {
            mark: mark ^ u32::from(lease == GateLease::Run) << 30,
            lease,
        }
    }

    fn name(self) -> String {
        format!("systole_gate_{:06x}", self.mark >> 8)
    }
}

/// Changes the gate's tables. A call may wait for another program's transaction, and fails with the
/// kernel's error.
#[derive(Debug)]
pub struct GateControl {
    tables: GateTables,
    netlink: NfTables,
    /// The digest of the tables when they were first found complete.
    digest: Option<u64>,
}

impl GateControl {
    /// Opens the netlink socket.
    pub fn open(tables: GateTables) -> io::Result<Self> {
        Ok(Self {
            tables,
            netlink: NfTables::open()?,
            digest: None,
        })
    }

    /// Deletes the tables, if they exist.
    pub fn remove(&mut self) -> io::Result<()> {
        self.netlink.commit(rules::remove(&self.tables.name()))
    }

    /// Replaces the tables with a closed gate that covers these endpoints.
    pub fn install(&mut self, endpoints: &BTreeSet<Endpoint>) -> io::Result<()> {
        self.digest = None;
        self.commit_with(rules::install(self.tables, timeouts_ms()), endpoints)
    }

    /// Makes the gate cover exactly these endpoints. The timer keeps running.
    pub fn cover(&mut self, endpoints: &BTreeSet<Endpoint>) -> io::Result<()> {
        self.commit_with(Vec::new(), endpoints)
    }

    fn commit_with(
        &mut self,
        mut changes: Vec<Change>,
        endpoints: &BTreeSet<Endpoint>,
    ) -> io::Result<()> {
        changes.extend(rules::cover(self.tables, endpoints));
        if self.tables.lease == GateLease::Short {
            return self.netlink.commit(changes);
        }
        let own = ControlGroup::own().and_then(|it| it.id());
        let own = own.ok_or_else(|| io::Error::other("this host has no cgroup v2"))?;
        let bystanders = ["user.slice", "init.scope"].map(ControlGroup::find);
        changes.extend(rules::set_host_cgroups(
            self.tables,
            own,
            &cgroup_endpoints(bystanders.into_iter().flatten()),
            &cgroup_endpoints(user_managers()),
        ));
        self.netlink.commit(changes)?;
        // Some kernels accept the rules, and match no socket.
        let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0))?;
        SockRef::from(&socket).set_mark(self.tables.mark | CGROUP_TEST_STEP)?;
        match is_dropped(&socket.send_to(&[], socket.local_addr()?)) {
            true => Ok(()),
            false => Err(io::Error::other(
                "the kernel does not match sockets by their cgroup",
            )),
        }
    }

    /// Whether another program has changed the tables, which should cover `endpoints`. With
    /// `is_closed`, no timer should run. A concurrent transaction makes the result `false`.
    pub fn is_damaged(
        &mut self,
        endpoints: &BTreeSet<Endpoint>,
        is_closed: bool,
    ) -> io::Result<bool> {
        let generation = self.netlink.generation()?;
        let found = match Contents::read(&mut self.netlink, self.tables) {
            Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(true),
            found => found?,
        };
        if self.netlink.generation()? != generation {
            return Ok(false);
        }
        let installed = || rules::install(self.tables, timeouts_ms());
        if self.digest.is_none() && found.results_from(&installed()) {
            self.digest = Some(found.digest);
        }
        Ok(self.digest != Some(found.digest)
            || !found.covers(endpoints)
            || found.timers.iter().any(|expires| is_closed || !expires))
    }
}

fn cgroup_endpoints(all: impl Iterator<Item = ControlGroup>) -> BTreeSet<Endpoint> {
    all.filter_map(|it| it.id().map(Endpoint::Cgroup)).collect()
}

/// Returns the cgroups in which users' own daemons run, such as rootless containers.
fn user_managers() -> impl Iterator<Item = ControlGroup> {
    let entries = |it: PathBuf| it.read_dir().into_iter().flatten().flatten();
    let users = ControlGroup::find("user.slice").map(|it| it.path().to_owned());
    (users.into_iter().flat_map(entries))
        .flat_map(move |it| entries(it.path()))
        .filter(|it| it.file_name().to_string_lossy().starts_with("user@"))
        .map(|it| ControlGroup::at(it.path()))
}

/// Restarts the gate's timer. It never blocks.
#[derive(Debug)]
pub struct GateTimer {
    mark: u32,
    name: String,
    ip: UdpSocket,
    arp: Socket,
    loopback: LinkAddr,
    netlink: NfTables,
}

impl GateTimer {
    /// Opens the sockets for these tables.
    ///
    /// # Errors
    /// Fails without `CAP_NET_ADMIN` and `CAP_NET_RAW`, or if `lo` is down.
    pub fn open(tables: GateTables) -> io::Result<Self> {
        let arp = Socket::new(Domain::PACKET, Type::RAW.nonblocking(), None)?;
        arp.set_mark(tables.mark)?;
        // Without the tables, the packet arrives at this socket and nowhere else.
        let ip = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0))?;
        ip.connect(ip.local_addr()?)?;
        ip.set_nonblocking(true)?;
        let loopback = nix::ifaddrs::getifaddrs()?
            .filter(|it| it.interface_name == "lo")
            .find_map(|it| it.address?.as_link_addr().copied())
            .ok_or_else(|| io::Error::other("there is no interface lo"))?;
        Ok(Self {
            mark: tables.mark,
            name: tables.name(),
            ip,
            arp,
            loopback,
            netlink: NfTables::open()?,
        })
    }

    /// Returns a number that every change of the rule set changes, except for a renewal.
    pub fn generation(&mut self) -> Option<u32> {
        self.netlink.generation().ok()
    }

    /// Whether the tables are certainly absent. Another program's rule can drop a renewal too.
    #[doc(hidden)]
    pub fn lacks_tables(&mut self) -> bool {
        self.netlink.lacks_table(Family::Inet, &self.name)
    }

    /// Whether the timers for both IP and ARP are running, or `None` if they cannot be read.
    #[doc(hidden)]
    pub fn is_open(&mut self) -> Option<bool> {
        let mut is_running = |family| {
            let timers = self.netlink.elements(family, &self.name, rules::OPEN.name);
            timers.ok().map(|it| !it.is_empty())
        };
        Some(is_running(Family::Inet)? && is_running(Family::ARP)?)
    }

    /// Keeps the gate open for at most `open_ms` from now, but for no less than 10 ms. `None` leaves
    /// the timer as it is. Returns whether the renewal was dropped, as the tables do.
    pub fn renew(&self, open_ms: Option<u64>) -> bool {
        let mark = self.mark | open_ms.map_or(PROBE_STEP, step_for);
        let sent = (SockRef::from(&self.ip).set_mark(mark)).map(|()| self.ip.send(&[]));
        // The `renew` chain drops the packet.
        let exists = sent.is_ok_and(|sent| is_dropped(&sent));
        if exists && open_ms.is_some() && self.arp.set_mark(mark).is_ok() {
            let socket = self.arp.as_raw_fd();
            // A lost frame only closes the gate for ARP until the next renewal.
            let _ = sendto(socket, &ARP_FRAME, &self.loopback, MsgFlags::empty());
        }
        exists
    }
}

/// Whether the kernel drops what this local address sends to itself, as a closed gate does.
pub(crate) fn is_closed(ip: IpAddr) -> bool {
    let sent = UdpSocket::bind((ip, 0)).and_then(|it| it.send_to(&[], it.local_addr()?));
    is_dropped(&sent)
}

/// A sender sees this error if a rule in the output hook drops its packet.
fn is_dropped(sent: &io::Result<usize>) -> bool {
    matches!(sent, Err(e) if e.kind() == io::ErrorKind::PermissionDenied)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn renewal_never_opens_the_gate_for_longer_than_requested() {
        let timeouts: Vec<u64> = timeouts_ms().collect();
        assert!(timeouts.len() < CGROUP_TEST_STEP as usize);
        for ms in MIN_OPEN_MS..=MAX_OPEN_MS {
            let chosen = timeouts[step_for(ms) as usize];
            assert!(chosen <= ms && ms - chosen <= (ms / 16).max(MIN_OPEN_MS));
        }
    }
}
