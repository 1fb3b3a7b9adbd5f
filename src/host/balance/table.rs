//! Desired kernel state of a virtual server, independent of the data plane: its real servers and
//! scheduling. Health checks determine the contents; the data plane applies them.

use std::net::IpAddr;

/// Front end that clients connect to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Frontend {
    /// An address and port. Port 0 matches all ports and requires persistence.
    Address(IpAddr, u16),
    /// All packets with this firewall mark.
    Mark {
        /// The mark value.
        mark: u32,
        /// Whether it matches IPv6 packets.
        v6: bool,
    },
}

/// Transport protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[expect(missing_docs, reason = "the variants are self-explanatory")]
pub enum Protocol {
    Tcp,
    Udp,
    Sctp,
}

/// Scheduling algorithm, by its IPVS name (spec keepalived §4.2).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[expect(missing_docs, reason = "the variants are the IPVS scheduler names")]
pub enum Scheduler {
    Rr,
    Wrr,
    Lc,
    Wlc,
    Sh,
    Dh,
    Mh,
    Sed,
    Nq,
    Lblc,
    Lblcr,
    Fo,
    Ovf,
    Twos,
}

/// Forwarding method (spec keepalived §4.3).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ForwardingMethod {
    /// Destination NAT; replies return through the director.
    Nat,
    /// Direct routing: the packet is sent unchanged to the server's MAC address.
    Direct,
    /// The packet is encapsulated.
    Tunnel(Tunnel),
}

/// Tunnel encapsulation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Tunnel {
    /// IP in IP.
    Ipip,
    /// Generic UDP encapsulation.
    Gue {
        /// Destination UDP port.
        port: u16,
        /// Checksum mode.
        checksum: Checksum,
    },
    /// Generic routing encapsulation.
    Gre {
        /// Checksum mode.
        checksum: Checksum,
    },
}

/// Checksum mode of a tunnel.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Checksum {
    /// No checksum.
    #[default]
    No,
    /// Regular checksum.
    Yes,
    /// Remote checksum offload.
    Remote,
}

/// Session persistence: keeps a client on the same server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Persistence {
    /// Timeout after the client's last connection, in seconds.
    pub timeout_s: u32,
    /// Prefix length that identifies a client.
    pub prefix: u8,
    /// Persistence engine, such as `sip`, that identifies clients by something other than their
    /// address.
    pub engine: Option<String>,
}

/// Scheduler flags. Their meaning depends on the scheduler.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SchedulerFlags {
    /// `flag-1`: fall back to another server if the selected one is unavailable.
    pub fallback: bool,
    /// `flag-2`: include the client's port in the hash.
    pub port: bool,
    /// `flag-3`.
    pub third: bool,
}

/// Idle connection timeouts in seconds. `None` keeps the kernel's value.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Timeouts {
    /// Timeout of established TCP connections.
    pub tcp_s: Option<u32>,
    /// Timeout of closing TCP connections.
    pub tcp_end_s: Option<u32>,
    /// Timeout of UDP flows.
    pub udp_s: Option<u32>,
}

/// A real server in the kernel table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Server {
    /// IP address.
    pub ip: IpAddr,
    /// Port; 0 keeps the client's destination port.
    pub port: u16,
    /// Relative share of new connections. With weight 0, the server keeps its existing connections
    /// but gets no new ones.
    pub weight: u32,
    /// Forwarding method.
    pub method: ForwardingMethod,
    /// Connection count at which new connections stop; 0 is unlimited.
    pub upper: u32,
    /// Connection count below which new connections resume.
    pub lower: u32,
}

/// One virtual server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Table {
    /// Resource name, which identifies the table.
    pub name: String,
    /// Front ends, which all share the same servers.
    pub fronts: Vec<Frontend>,
    /// Transport protocol.
    pub protocol: Protocol,
    /// Scheduling algorithm.
    pub scheduler: Scheduler,
    /// Scheduler flags.
    pub flags: SchedulerFlags,
    /// Session persistence.
    pub persistence: Option<Persistence>,
    /// One-packet scheduling: each packet is balanced separately.
    pub one_packet: bool,
    /// Idle connection timeouts.
    pub timeouts: Timeouts,
    /// Current real servers. A server removed from this list loses its connections.
    pub servers: Vec<Server>,
}
