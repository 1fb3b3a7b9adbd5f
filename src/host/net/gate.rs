//! The address gate: nftables rules under which virtual addresses answer only while a timer in the
//! kernel runs. When it expires, IP, ARP and neighbour discovery stop without help from any process.
//!
//! The timer is a set element with a timeout. A marked packet on `lo` restarts it, because an
//! nftables transaction for each renewal would keep interrupting other programs' rule set dumps.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::io;
use std::net::{IpAddr, Ipv4Addr, UdpSocket};
use std::os::fd::AsRawFd as _;

use nix::sys::socket::{LinkAddr, MsgFlags, sendto};
use socket2::{Domain, SockRef, Socket, Type};

/// The longest time for which one renewal opens the gate.
pub const MAX_OPEN_MS: u64 = 10_000;
/// The shortest timeout that every kernel tick rate can represent.
const MIN_OPEN_MS: u64 = 10;
/// The low byte of a renewal's mark selects its timeout. This value selects none.
const PROBE_STEP: u32 = 0xff;
/// The chains run before connection tracking and other programs' rules.
const PRIORITY: i32 = -450;
/// Matches while the timer has expired. The set has only the key 0.
const IS_CLOSED: &str = "meta mark & 0 != @open";
/// An Ethernet frame for `lo` with an ARP packet whose operation is invalid.
const ARP_FRAME: [u8; 42] = {
    let mut frame = [0; 42];
    (frame[12], frame[13]) = (0x08, 0x06);
    (frame[15], frame[16], frame[18], frame[19]) = (1, 0x08, 6, 4);
    frame
};

/// Returns the timeouts that a renewal can select, in ascending order. A rule's timeout is fixed,
/// so there is one rule for each.
fn timeouts_ms() -> impl Iterator<Item = u64> {
    let next = |ms: &u64| Some(ms + (ms / 16).max(MIN_OPEN_MS)).filter(|ms| *ms <= MAX_OPEN_MS);
    std::iter::successors(Some(MIN_OPEN_MS), next)
}

/// Returns the index of the longest timeout that is at most `ms`, or of the shortest one.
fn step_for(ms: u64) -> u32 {
    let fitting = (0..).zip(timeouts_ms()).take_while(|(_, it)| *it <= ms);
    fitting.last().map_or(0, |(step, _)| step)
}

/// Builds the `nft` scripts for one node's gate.
#[derive(Debug, Clone, Copy)]
pub struct GateTables {
    /// The upper three bytes of a renewal's mark. They also distinguish the tables of nodes that
    /// share a network namespace.
    mark: u32,
}

impl GateTables {
    /// Returns the tables of the node with this identifier.
    pub fn new(id: u64) -> Self {
        Self {
            mark: (id >> 32) as u32 & 0xffff_ff00 | 1 << 31,
        }
    }

    fn name(self) -> String {
        format!("systole_gate_{:06x}", self.mark >> 8)
    }

    /// Returns the script that deletes the tables, if they exist.
    pub fn remove_script(self) -> String {
        let name = self.name();
        let remove = |family| format!("table {family} {name}\ndelete table {family} {name}\n");
        ["inet", "arp"].map(remove).concat()
    }

    /// Returns the script that replaces the tables with a closed gate that covers no address.
    pub fn install_script(self) -> String {
        let (name, mark) = (self.name(), self.mark);
        let mut common = "set open { type mark; flags dynamic, timeout; size 1024; }\n\
                          set ipv4 { type ipv4_addr; }\nchain renew {\n"
            .to_owned();
        for (mark, ms) in (mark..).zip(timeouts_ms()) {
            let update = format!("update @open {{ meta mark & 0 timeout {ms}ms }}");
            let _ = writeln!(common, "meta mark {mark:#x} {update} drop");
        }
        common.push_str("drop\n}\n");
        let renew = format!("lo meta mark & 0xffffff00 == {mark:#x} goto renew");
        let hook = |it| format!("chain {it} {{ type filter hook {it} priority {PRIORITY};");
        let (prerouting, input, output) = (hook("prerouting"), hook("input"), hook("output"));
        // Neighbour advertisements have the advertised address as their source.
        format!(
            "{}table inet {name} {{\n{common}set ipv6 {{ type ipv6_addr; }}\n\
             {prerouting}\nip daddr @ipv4 {IS_CLOSED} drop\nip6 daddr @ipv6 {IS_CLOSED} drop\n}}\n\
             {output}\noif {renew}\n\
             ip saddr @ipv4 {IS_CLOSED} drop\nip6 saddr @ipv6 {IS_CLOSED} drop\n}}\n}}\n\
             table arp {name} {{\n{common}{input}\niif {renew}\n}}\n\
             {output}\narp saddr ip @ipv4 {IS_CLOSED} drop\n}}\n}}\n",
            self.remove_script()
        )
    }

    /// Returns the script that makes the gate cover exactly these addresses. The timer keeps running.
    pub fn cover_script(self, addresses: &BTreeSet<IpAddr>) -> String {
        let (name, mut script) = (self.name(), String::new());
        for (family, set) in [("inet", "ipv4"), ("inet", "ipv6"), ("arp", "ipv4")] {
            let members = addresses
                .iter()
                .filter(|ip| ip.is_ipv4() == (set == "ipv4"));
            let members: Vec<String> = members.map(IpAddr::to_string).collect();
            let _ = writeln!(script, "flush set {family} {name} {set}");
            if !members.is_empty() {
                let members = members.join(", ");
                let _ = writeln!(script, "add element {family} {name} {set} {{ {members} }}");
            }
        }
        script
    }
}

/// Restarts the gate's timer. It never blocks.
#[derive(Debug)]
pub struct GateTimer {
    mark: u32,
    ip: UdpSocket,
    arp: Socket,
    loopback: LinkAddr,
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
            ip,
            arp,
            loopback,
        })
    }

    /// Keeps the gate open for at most `open_ms` from now, but for no less than 10 ms. `None` leaves
    /// the timer as it is. Returns whether the tables exist.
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
        assert!(timeouts.len() < PROBE_STEP as usize);
        for ms in MIN_OPEN_MS..=MAX_OPEN_MS {
            let chosen = timeouts[step_for(ms) as usize];
            assert!(chosen <= ms && ms - chosen <= (ms / 16).max(MIN_OPEN_MS));
        }
    }
}
