//! Renders a virtual server as `nft` rules. // spec keepalived §5.5
//!
//! There are two layouts. With NAT, connection tracking keeps a connection on its server, and only
//! the first packet is evaluated:
//!
//! ```text
//! arrive, leave: address and port match -> spread -> to_10.0.1.1/80: dnat
//! ```
//!
//! With direct routing, every packet is evaluated before connection tracking, and a set per server
//! records its connections. Unknown connections, such as those started on another director, are
//! assigned by hash:
//!
//! ```text
//! pass: address and port match -> known or new -> via_10.0.1.1/80: record, send a copy, drop
//! ```

use std::fmt::Write as _;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use super::slots;
use crate::balance::dataplane::names;
use crate::balance::table::{
    Front, Method, Persistence, Protocol, Scheduler, Server, Table, Timeouts,
};

/// Maximum number of clients or connections in a set.
const REMEMBERED: u32 = 1_048_576;
/// Idle timeout of an untracked connection, counted from the client's last data. A client may send
/// none for a long time during a large download.
const IDLE_TCP_S: u32 = 3600;
const IDLE_UDP_S: u32 = 300;
/// Timeout after a connection was closed.
pub(super) const ENDED_S: u32 = 120;
/// Hash seed, identical on all directors.
const SEED: u32 = 0x5157;

/// Address family. Each has its own table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Family {
    V4,
    V6,
}

impl Family {
    pub(super) const BOTH: [Self; 2] = [Self::V4, Self::V6];

    pub(super) fn of(ip: IpAddr) -> Self {
        if ip.is_ipv4() { Self::V4 } else { Self::V6 }
    }

    /// `ip` or `ip6`.
    pub(super) fn word(self) -> &'static str {
        match self {
            Self::V4 => "ip",
            Self::V6 => "ip6",
        }
    }

    fn address(self) -> &'static str {
        match self {
            Self::V4 => "ipv4_addr",
            Self::V6 => "ipv6_addr",
        }
    }

    fn has(self, front: &Front) -> bool {
        match front {
            Front::Address(ip, _) => Self::of(*ip) == self,
            Front::Mark { v6, .. } => *v6 == (self == Self::V6),
        }
    }
}

/// Desired contents of one family's table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Part {
    pub(super) family: Family,
    /// Conntrack timeout policies: name and declaration. A name always has the same declaration.
    pub(super) ages: Vec<(String, String)>,
    /// Sets: name and declaration. Their elements survive rule changes.
    pub(super) sets: Vec<(String, String)>,
    /// Chains: name and rules.
    pub(super) chains: Vec<(String, Vec<String>)>,
}

impl Part {
    /// Renders the body of the table.
    pub(super) fn body(&self) -> String {
        let mut text = String::new();
        for (name, declared) in &self.ages {
            // Writing to a string can't fail.
            let _ = writeln!(text, "  ct timeout {name} {{ {declared} }}");
        }
        for (name, declared) in &self.sets {
            let _ = writeln!(text, "  set {name} {{ {declared} }}");
        }
        for (name, lines) in &self.chains {
            let _ = writeln!(text, "  chain {name} {{");
            for line in lines {
                let _ = writeln!(text, "    {line}");
            }
            text.push_str("  }\n");
        }
        text
    }
}

/// Returns the table name of a resource. Characters that are invalid in `nft` names are
/// hex-escaped.
pub(super) fn name(table: &str) -> String {
    let mut name = "systole_lb_".to_owned();
    for byte in table.bytes() {
        match byte {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'_' | b'-' | b'.' => {
                name.push(char::from(byte));
            }
            _ => {
                let _ = write!(name, "/{byte:02x}");
            }
        }
    }
    name
}

/// Builds the table of one family, or `None` if no front end uses it. `here` lists the local
/// addresses.
pub(super) fn part(table: &Table, family: Family, here: &[IpAddr]) -> Option<Part> {
    let fronts: Vec<&Front> = table.fronts.iter().filter(|f| family.has(f)).collect();
    let servers: Vec<&Server> = table
        .servers
        .iter()
        .filter(|s| Family::of(s.ip) == family && !matches!(s.method, Method::Tunnel(_)))
        .collect();
    if fronts.is_empty() {
        return None;
    }
    let mut writer = Writer {
        table,
        family,
        fronts,
        servers,
        here,
        part: Part {
            family,
            ages: Vec::new(),
            sets: Vec::new(),
            chains: Vec::new(),
        },
    };
    if passes_on(table) {
        writer.pass_on();
    } else {
        writer.translate();
    }
    Some(writer.part)
}

/// Whether any server uses direct routing.
pub(super) fn passes_on(table: &Table) -> bool {
    table.servers.iter().any(|s| s.method == Method::Direct)
}

/// How new connections are distributed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Spread {
    Turns,
    Client { port: bool },
    Destination,
    Greatest,
}

/// Maps a scheduler to its nftables equivalent. nftables cannot compare connection counts, so those
/// schedulers hash instead. // spec keepalived §6.3
fn spread(table: &Table) -> Spread {
    match table.scheduler {
        Scheduler::Rr | Scheduler::Wrr => Spread::Turns,
        Scheduler::Sh | Scheduler::Mh => Spread::Client {
            port: table.flags.port,
        },
        Scheduler::Dh | Scheduler::Lblc | Scheduler::Lblcr => Spread::Destination,
        Scheduler::Fo | Scheduler::Ovf => Spread::Greatest,
        Scheduler::Lc | Scheduler::Wlc | Scheduler::Sed | Scheduler::Nq | Scheduler::Twos => {
            Spread::Client { port: true }
        }
    }
}

/// Whether the scheduler treats all nonzero weights as equal.
fn is_even(scheduler: Scheduler) -> bool {
    matches!(
        scheduler,
        Scheduler::Rr | Scheduler::Lc | Scheduler::Dh | Scheduler::Lblc | Scheduler::Lblcr
    )
}

struct Writer<'a> {
    table: &'a Table,
    family: Family,
    fronts: Vec<&'a Front>,
    servers: Vec<&'a Server>,
    here: &'a [IpAddr],
    part: Part,
}

impl Writer<'_> {
    fn translate(&mut self) {
        let spread = self.spread("jump", "to", spread(self.table));
        self.part.chains.push(("spread".to_owned(), spread));
        for server in self.servers.clone() {
            let mut lines = Vec::from_iter(self.bound(server));
            lines.extend(self.keep(server));
            lines.push(self.dnat(server));
            self.part.chains.push((label("to", server), lines));
        }
        self.enter(
            "nat hook prerouting priority dstnat",
            "arrive",
            "goto spread",
        );
        // Local clients.
        self.enter("nat hook output priority -100", "leave", "goto spread");
        self.age();
    }

    /// Applies the configured conntrack timeouts, before DNAT and after marks are set.
    fn age(&mut self) {
        let Some((name, declared)) = age(self.table, self.family) else {
            return;
        };
        let then = format!("ct state new ct timeout set \"{name}\"");
        self.part.ages.push((name, declared));
        for (hook, chain) in [("prerouting", "arrive_age"), ("output", "leave_age")] {
            let hook = format!("filter hook {hook} priority mangle + 5");
            self.enter(&hook, chain, &then);
        }
    }

    fn pass_on(&mut self) {
        let word = self.family.word();
        let key = format!("{word} saddr . th sport . {word} daddr . th dport");
        let address = self.family.address();
        let kind = format!("{address} . inet_service . {address} . inet_service");
        let is_tcp = self.table.protocol == Protocol::Tcp;
        let idle_s = if self.table.protocol == Protocol::Udp {
            IDLE_UDP_S
        } else {
            IDLE_TCP_S
        };

        let mut known = Vec::new();
        if is_tcp {
            // A client may reuse a port for a new connection.
            known.push("tcp flags & (fin|syn|rst|ack) == syn goto spread".to_owned());
        }
        let belongs = |s: &&Server| format!("{key} @{} goto {}", open(s), label("via", s));
        known.extend(self.servers.iter().map(belongs));
        known.push("goto spread".to_owned());
        self.part.chains.push(("known".to_owned(), known));

        let by = match spread(self.table) {
            Spread::Turns => Spread::Client { port: true },
            other => other,
        };
        let spread = self.spread("goto", "via", by);
        self.part.chains.push(("spread".to_owned(), spread));

        let mut translated = Vec::new();
        for server in self.servers.clone() {
            let open = open(server);
            let mut lines = Vec::new();
            if is_tcp {
                // The final ACK follows the FIN and must not refresh the entry.
                let (says, ends) = ("tcp flags & (syn|psh) != 0", "tcp flags & (fin|rst) != 0");
                lines.push(format!("{says} update @{open} {{ {key} }}"));
                lines.push(format!(
                    "{ends} update @{open} {{ {key} timeout {ENDED_S}s }}"
                ));
            } else {
                lines.push(format!("update @{open} {{ {key} }}"));
            }
            lines.extend(self.keep(server));
            if server.method == Method::Nat {
                translated.push(format!("{key} @{open} {}", self.dnat(server)));
                lines.push("accept".to_owned());
            } else if self.here.contains(&server.ip) {
                lines.push("accept".to_owned());
            } else {
                lines.push(format!("dup to {}", server.ip));
                lines.push("drop".to_owned());
            }
            self.part.sets.push((open, remembering(&kind, idle_s)));
            self.part.chains.push((label("via", server), lines));
        }
        // Marks are set by chains of priority mangle.
        let marks = self.fronts.iter().any(|f| matches!(f, Front::Mark { .. }));
        let priority = if marks { "mangle + 5" } else { "raw" };
        let hook = format!("filter hook prerouting priority {priority}");
        // A standby director that is also a real server holds the address on `lo` and must not
        // forward packets from the active director again.
        let both = self
            .servers
            .iter()
            .any(|s| s.method == Method::Direct && self.here.contains(&s.ip));
        let active = if both {
            "fib daddr . iif type local "
        } else {
            ""
        };
        self.enter(&hook, "pass", &format!("{active}goto known"));
        if !translated.is_empty() {
            self.part.chains.push(("translate".to_owned(), translated));
            self.enter(
                "nat hook prerouting priority dstnat",
                "arrive",
                "goto translate",
            );
        }
    }

    /// Builds the chain for new connections: persistent clients first, then the scheduler, then any
    /// remaining server.
    fn spread(&self, verb: &str, chain: &str, by: Spread) -> Vec<String> {
        let mut lines = Vec::new();
        let live = || self.servers.iter().filter(|s| s.weight > 0);
        if let Some(persistence) = &self.table.persistence {
            let client = self.client(persistence);
            let stays = |s: &&Server| {
                let (kept, to) = (kept(s, persistence), label(chain, s));
                format!("{client} @{kept} {verb} {to}")
            };
            lines.extend(live().map(stays));
        }
        lines.extend(self.choose(verb, chain, by));
        // The chain of a full server returns; try the others.
        if verb == "jump" && self.servers.iter().any(|s| s.upper > 0) {
            lines.extend(live().map(|s| format!("jump {}", label(chain, s))));
        }
        // No server is available: reject immediately, as IPVS does. A nat chain is skipped unless
        // some rule enables connection tracking.
        let new = if verb == "jump" { "ct state new " } else { "" };
        lines.push(format!("{new}meta l4proto tcp reject with tcp reset"));
        lines.push(format!("{new}reject"));
        lines
    }

    /// Builds the rule that returns from a server's chain at its connection limit. The count is
    /// kept in a set so that it survives rule changes.
    fn bound(&mut self, server: &Server) -> Option<String> {
        let most = Some(server.upper).filter(|n| *n > 0)?;
        let set = format!("{}/{most}", label("load", server));
        let declared = "type inet_proto; flags dynamic; size 256;";
        let line = format!("add @{set} {{ meta l4proto ct count over {most} }} return");
        self.part.sets.push((set, declared.to_owned()));
        Some(line)
    }

    /// Builds the rule that records the client's persistence entry.
    fn keep(&mut self, server: &Server) -> Option<String> {
        // A drained server keeps no persistent clients.
        let persistence = self.table.persistence.as_ref();
        let persistence = persistence.filter(|_| server.weight > 0)?;
        let set = kept(server, persistence);
        let line = format!("update @{set} {{ {} }}", self.client(persistence));
        let declared = remembering(self.family.address(), persistence.timeout_s.max(1));
        self.part.sets.push((set, declared));
        Some(line)
    }

    fn dnat(&self, server: &Server) -> String {
        let protocol = self.protocol();
        match (server.ip, server.port) {
            (ip, 0) => format!("dnat to {ip}"),
            (IpAddr::V4(ip), port) => format!("meta l4proto {protocol} dnat to {ip}:{port}"),
            (IpAddr::V6(ip), port) => format!("meta l4proto {protocol} dnat to [{ip}]:{port}"),
        }
    }

    /// Adds a base chain that matches traffic to the virtual server.
    fn enter(&mut self, hook: &str, name: &str, then: &str) {
        let (word, protocol) = (self.family.word(), self.protocol());
        let rule = |front: &&Front| match front {
            Front::Address(ip, 0) => format!("{word} daddr {ip} meta l4proto {protocol} {then}"),
            Front::Address(ip, port) => format!("{word} daddr {ip} {protocol} dport {port} {then}"),
            Front::Mark { mark, .. } => format!("meta mark {mark} {then}"),
        };
        let mut lines = vec![format!("type {hook};")];
        lines.extend(self.fronts.iter().map(rule));
        self.part.chains.push((name.to_owned(), lines));
    }

    /// Builds the rule that selects a server for a new connection, or `None` if there is no server.
    fn choose(&self, verb: &str, chain: &str, spread: Spread) -> Option<String> {
        let even = is_even(self.table.scheduler);
        let weight = |s: &&Server| if even { s.weight.min(1) } else { s.weight };
        let target = |i: usize| format!("{verb} {}", label(chain, self.servers[i]));
        let word = self.family.word();
        let by = match spread {
            Spread::Turns => None,
            Spread::Client { port: true } => Some(format!("{word} saddr . th sport")),
            Spread::Client { port: false } => Some(match &self.table.persistence {
                Some(persistence) => self.client(persistence),
                None => format!("{word} saddr"),
            }),
            Spread::Destination => Some(format!("{word} daddr")),
            Spread::Greatest => {
                let live = (0..self.servers.len()).filter(|i| self.servers[*i].weight > 0);
                return live
                    .rev()
                    .max_by_key(|i| self.servers[*i].weight)
                    .map(target);
            }
        };
        let numbers = match by {
            None => slots::turns(&self.servers.iter().map(weight).collect::<Vec<_>>()),
            Some(_) => {
                let named = |s: &&Server| (format!("{} {}", s.ip, s.port), weight(s));
                slots::hashed(&self.servers.iter().map(named).collect::<Vec<_>>())
            }
        };
        let first = *numbers.first()?;
        if numbers.iter().all(|n| *n == first) {
            return Some(target(first));
        }
        let count = numbers.len();
        let number = match by {
            None => format!("numgen inc mod {count}"),
            Some(key) => format!("jhash {key} mod {count} seed {SEED:#x}"),
        };
        let entries: Vec<String> = (0..)
            .zip(numbers)
            .map(|(n, i)| format!("{n} : {}", target(i)))
            .collect();
        Some(format!("{number} vmap {{ {} }}", entries.join(", ")))
    }

    fn protocol(&self) -> &'static str {
        names::protocol(self.table.protocol)
    }

    /// Returns the expression that identifies a client for persistence.
    fn client(&self, persistence: &Persistence) -> String {
        let bits = u32::from(persistence.prefix);
        match self.family {
            Family::V4 if bits < 32 => {
                let mask = Ipv4Addr::from(!(u32::MAX >> bits));
                format!("ip saddr & {mask}")
            }
            Family::V6 if bits < 128 => {
                let mask = Ipv6Addr::from(!(u128::MAX >> bits));
                format!("ip6 saddr & {mask}")
            }
            family => format!("{} saddr", family.word()),
        }
    }
}

/// Builds a conntrack timeout policy whose name contains its values.
fn age(table: &Table, family: Family) -> Option<(String, String)> {
    let Timeouts {
        tcp_s,
        tcp_end_s,
        udp_s,
    } = table.timeouts;
    let states: Vec<(&str, u32)> = match table.protocol {
        Protocol::Tcp => {
            let open = tcp_s.map(|s| ("established", s));
            let ends = ["fin_wait", "close_wait", "last_ack", "time_wait"];
            let ends = tcp_end_s.map(|s| ends.map(|state| (state, s)));
            open.into_iter().chain(ends.into_iter().flatten()).collect()
        }
        Protocol::Udp => {
            let both = udp_s.map(|s| ["unreplied", "replied"].map(|state| (state, s)));
            both.into_iter().flatten().collect()
        }
        Protocol::Sctp => Vec::new(),
    };
    if states.is_empty() {
        return None;
    }
    let protocol = names::protocol(table.protocol);
    let times = [tcp_s, tcp_end_s, udp_s].map(|s| s.map_or("x".to_owned(), |s| s.to_string()));
    let name = format!("{protocol}_{}", times.join("_"));
    let policy: Vec<String> = states
        .iter()
        .map(|(state, s)| format!("{state} : {s}"))
        .collect();
    let word = family.word();
    Some((
        name,
        format!(
            "protocol {protocol}; l3proto {word}; policy = {{ {} }};",
            policy.join(", ")
        ),
    ))
}

fn remembering(kind: &str, timeout_s: u32) -> String {
    format!("type {kind}; flags dynamic,timeout; timeout {timeout_s}s; size {REMEMBERED};")
}

/// Returns the name of a per-server chain or set.
fn label(what: &str, server: &Server) -> String {
    let ip = server.ip.to_string().replace(':', "_");
    format!("{what}_{ip}/{}", server.port)
}

/// Returns the name of a server's persistence set. A set's timeout is immutable, so it is part of
/// the name.
fn kept(server: &Server, persistence: &Persistence) -> String {
    format!("{}/{}s", label("kept", server), persistence.timeout_s)
}

/// Returns the name of the set of a server's untracked connections.
pub(super) fn open(server: &Server) -> String {
    label("open", server)
}

/// Returns the server that a chain belongs to.
pub(super) fn served(chain: &str) -> Option<SocketAddr> {
    let name = chain.strip_prefix("to_").or(chain.strip_prefix("via_"))?;
    let (ip, port) = name.split_once('/')?;
    let ip = ip.replace('_', ":").parse().ok()?;
    Some(SocketAddr::new(ip, port.parse().ok()?))
}

/// Describes the features that nftables approximates or ignores. // spec keepalived §5.5
pub(in crate::balance::dataplane) fn unsupported(table: &Table) -> Vec<String> {
    let mut said = Vec::new();
    let direct = passes_on(table);
    let scheduler = names::scheduler(table.scheduler);
    let instead = match table.scheduler {
        Scheduler::Lc | Scheduler::Wlc | Scheduler::Sed | Scheduler::Nq | Scheduler::Twos => {
            Some("cannot compare connection counts; hashing the client's address and port instead")
        }
        Scheduler::Lblc | Scheduler::Lblcr => {
            Some("cannot detect overloaded servers; using dh instead")
        }
        Scheduler::Ovf => Some("cannot detect servers with too many connections; using fo instead"),
        Scheduler::Rr | Scheduler::Wrr if direct => Some(
            "does not support round-robin with direct routing; hashing the client's address and \
             port instead",
        ),
        _ => None,
    };
    said.extend(instead.map(|instead| format!("scheduler {scheduler}: nftables {instead}")));
    if table.timeouts != Timeouts::default() && direct {
        said.push(
            "timeouts: ignored, because nftables does not track connections with direct routing"
                .to_owned(),
        );
    }
    if table.one_packet {
        said.push("ops: nftables balances connections, not individual packets".to_owned());
    }
    let engine = table.persistence.as_ref().and_then(|p| p.engine.as_ref());
    if let Some(engine) = engine {
        said.push(format!(
            "persistence_engine {engine}: nftables identifies clients by address only"
        ));
    }
    for server in &table.servers {
        let name = SocketAddr::new(server.ip, server.port);
        if matches!(server.method, Method::Tunnel(_)) {
            said.push(format!(
                "server {name}: gets no traffic, because nftables does not support tunnels; use \
                 NAT or DR"
            ));
        }
        if server.upper > 0 && direct {
            said.push(format!(
                "server {name}: uthreshold is ignored, because nftables does not count \
                 connections with direct routing"
            ));
        }
        if server.lower > 0 {
            said.push(format!(
                "server {name}: lthreshold is ignored; new connections resume below uthreshold"
            ));
        }
    }
    said
}

#[cfg(test)]
mod tests;
