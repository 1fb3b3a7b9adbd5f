//! Renders a virtual server as `nft` rules (spec keepalived §5.5).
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

use ipnetwork::IpNetwork;

use super::slots;
use crate::balance::dataplane::names;
use crate::balance::machine::{LocalAddress, standby_addresses};
use crate::balance::table::{
    ForwardingMethod, Frontend, Persistence, Protocol, Scheduler, Server, Table, Timeouts,
};

/// Maximum number of clients or connections in a set.
const MAX_SET_SIZE: u32 = 1_048_576;
/// Idle timeout of an untracked connection, counted from the client's last data. The timeout is
/// long because a client may send no data for a long time during a large download.
const IDLE_TCP_S: u32 = 3600;
const IDLE_UDP_S: u32 = 300;
/// Timeout after a connection was closed.
pub(super) const CLOSED_TIMEOUT_S: u32 = 120;
/// Hash seed, identical on all directors.
const HASH_SEED: u32 = 0x5157;

/// Address family. Each has its own table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Family {
    V4,
    V6,
}

impl Family {
    pub(super) const BOTH: [Self; 2] = [Self::V4, Self::V6];

    pub(super) fn from_ip(ip: IpAddr) -> Self {
        if ip.is_ipv4() { Self::V4 } else { Self::V6 }
    }

    /// `ip` or `ip6`.
    pub(super) fn keyword(self) -> &'static str {
        match self {
            Self::V4 => "ip",
            Self::V6 => "ip6",
        }
    }

    fn address_type(self) -> &'static str {
        match self {
            Self::V4 => "ipv4_addr",
            Self::V6 => "ipv6_addr",
        }
    }

    fn matches_frontend(self, frontend: &Frontend) -> bool {
        match frontend {
            Frontend::Address(ip, _) => Self::from_ip(*ip) == self,
            Frontend::Mark { v6, .. } => *v6 == (self == Self::V6),
        }
    }
}

/// Desired contents of one family's table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct FamilyTable {
    pub(super) family: Family,
    /// Conntrack timeout policies: name and declaration. A name always has the same declaration.
    pub(super) timeout_policies: Vec<(String, String)>,
    /// Sets: name and declaration. Their elements survive rule changes.
    pub(super) sets: Vec<(String, String)>,
    /// Chains: name and rules.
    pub(super) chains: Vec<(String, Vec<String>)>,
}

impl FamilyTable {
    /// Renders the body of the table.
    pub(super) fn body(&self) -> String {
        let mut text = String::new();
        for (name, declaration) in &self.timeout_policies {
            // Writing to a string can't fail.
            let _ = writeln!(text, "  ct timeout {name} {{ {declaration} }}");
        }
        for (name, declaration) in &self.sets {
            let _ = writeln!(text, "  set {name} {{ {declaration} }}");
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
pub(super) fn nft_table_name(table: &str) -> String {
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

/// Builds the table of one family, or `None` if no front end uses it.
pub(super) fn build_family_table(
    table: &Table,
    family: Family,
    local: &[LocalAddress],
) -> Option<FamilyTable> {
    let frontends: Vec<&Frontend> = table
        .fronts
        .iter()
        .filter(|f| family.matches_frontend(f))
        .collect();
    let servers: Vec<&Server> = table
        .servers
        .iter()
        .filter(|s| {
            Family::from_ip(s.ip) == family && !matches!(s.method, ForwardingMethod::Tunnel(_))
        })
        .collect();
    if frontends.is_empty() {
        return None;
    }
    let mut writer = RuleBuilder {
        table,
        family,
        fronts: frontends,
        servers,
        local,
        output: FamilyTable {
            family,
            timeout_policies: Vec::new(),
            sets: Vec::new(),
            chains: Vec::new(),
        },
    };
    if uses_direct_routing(table) {
        writer.add_direct_routing_rules();
    } else {
        writer.add_nat_rules();
    }
    Some(writer.output)
}

/// Whether any server uses direct routing.
pub(super) fn uses_direct_routing(table: &Table) -> bool {
    table
        .servers
        .iter()
        .any(|s| s.method == ForwardingMethod::Direct)
}

/// How new connections are distributed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Distribution {
    RoundRobin,
    Client { port: bool },
    Destination,
    HighestWeight,
}

/// Maps a scheduler to its nftables equivalent. nftables cannot compare connection counts, so
/// schedulers that need them fall back to hashing (spec keepalived §6.3).
fn distribution_for(table: &Table) -> Distribution {
    match table.scheduler {
        Scheduler::Rr | Scheduler::Wrr => Distribution::RoundRobin,
        Scheduler::Sh | Scheduler::Mh => Distribution::Client {
            port: table.flags.port,
        },
        Scheduler::Dh | Scheduler::Lblc | Scheduler::Lblcr => Distribution::Destination,
        Scheduler::Fo | Scheduler::Ovf => Distribution::HighestWeight,
        Scheduler::Lc | Scheduler::Wlc | Scheduler::Sed | Scheduler::Nq | Scheduler::Twos => {
            Distribution::Client { port: true }
        }
    }
}

/// Whether the scheduler treats all nonzero weights as equal.
fn ignores_weights(scheduler: Scheduler) -> bool {
    matches!(
        scheduler,
        Scheduler::Rr | Scheduler::Lc | Scheduler::Dh | Scheduler::Lblc | Scheduler::Lblcr
    )
}

struct RuleBuilder<'a> {
    table: &'a Table,
    family: Family,
    fronts: Vec<&'a Frontend>,
    servers: Vec<&'a Server>,
    local: &'a [LocalAddress],
    output: FamilyTable,
}

impl RuleBuilder<'_> {
    fn add_nat_rules(&mut self) {
        let spread = self.scheduling_chain("jump", "to", distribution_for(self.table));
        self.output.chains.push(("spread".to_owned(), spread));
        for server in self.servers.clone() {
            let mut lines = Vec::from_iter(self.connection_limit_rule(server));
            lines.extend(self.persistence_rule(server));
            lines.extend(self.dnat_rules(server));
            self.output
                .chains
                .push((server_object_name("to", server), lines));
        }
        self.add_base_chain(
            "nat hook prerouting priority dstnat",
            "arrive",
            "goto spread",
        );
        // Local clients.
        self.add_base_chain("nat hook output priority -100", "leave", "goto spread");
        self.add_timeout_rules();
    }

    /// Adds the rules that apply the configured conntrack timeouts. They run after marks are set
    /// and before DNAT.
    fn add_timeout_rules(&mut self) {
        let Some((name, declaration)) = timeout_policy(self.table, self.family) else {
            return;
        };
        let action = format!("ct state new ct timeout set \"{name}\"");
        self.output.timeout_policies.push((name, declaration));
        for (hook, chain) in [("prerouting", "arrive_age"), ("output", "leave_age")] {
            let hook = format!("filter hook {hook} priority mangle + 5");
            self.add_base_chain(&hook, chain, &action);
        }
    }

    fn add_direct_routing_rules(&mut self) {
        let family_keyword = self.family.keyword();
        let key = format!("{family_keyword} saddr . th sport . {family_keyword} daddr . th dport");
        let address = self.family.address_type();
        let kind = format!("{address} . inet_service . {address} . inet_service");
        let is_tcp = self.table.protocol == Protocol::Tcp;
        let idle_s = if self.table.protocol == Protocol::Udp {
            IDLE_UDP_S
        } else {
            IDLE_TCP_S
        };

        let mut lookup_rules = Vec::new();
        if is_tcp {
            // A client may reuse a port for a new connection.
            lookup_rules.push("tcp flags & (fin|syn|rst|ack) == syn goto spread".to_owned());
        }
        let dispatch_rule = |s: &&Server| {
            format!(
                "{key} @{} goto {}",
                connection_set_name(s),
                server_object_name("via", s)
            )
        };
        lookup_rules.extend(self.servers.iter().map(dispatch_rule));
        lookup_rules.push("goto spread".to_owned());
        self.output.chains.push(("known".to_owned(), lookup_rules));

        let by = match distribution_for(self.table) {
            Distribution::RoundRobin => Distribution::Client { port: true },
            other => other,
        };
        let spread = self.scheduling_chain("goto", "via", by);
        self.output.chains.push(("spread".to_owned(), spread));

        let mut translated = Vec::new();
        for server in self.servers.clone() {
            let open = connection_set_name(server);
            let mut lines = Vec::new();
            if is_tcp {
                // Only packets with SYN or data refresh the entry. Otherwise the final ACK, which
                // follows the FIN, would undo the short timeout of a closed connection.
                let (has_data, closing) =
                    ("tcp flags & (syn|psh) != 0", "tcp flags & (fin|rst) != 0");
                lines.push(format!("{has_data} update @{open} {{ {key} }}"));
                lines.push(format!(
                    "{closing} update @{open} {{ {key} timeout {CLOSED_TIMEOUT_S}s }}"
                ));
            } else {
                lines.push(format!("update @{open} {{ {key} }}"));
            }
            lines.extend(self.persistence_rule(server));
            if server.method == ForwardingMethod::Nat {
                let rules = self.dnat_rules(server);
                translated.extend(rules.iter().map(|rule| format!("{key} @{open} {rule}")));
                lines.push("accept".to_owned());
            } else if self.is_local(server) {
                lines.push("accept".to_owned());
            } else {
                lines.push(format!("dup to {}", server.ip));
                lines.push("drop".to_owned());
            }
            self.output
                .sets
                .push((open, dynamic_set_spec(&kind, idle_s)));
            self.output
                .chains
                .push((server_object_name("via", server), lines));
        }
        // Firewall marks are set by chains at priority `mangle`, so matching on a mark must run
        // after them.
        let priority = if self.has_marks() {
            "mangle + 5"
        } else {
            "raw"
        };
        let hook = format!("filter hook prerouting priority {priority}");
        // A standby director that is also a real server holds the virtual address on `lo`. It must
        // not re-forward packets that the active director has forwarded to it.
        let is_local_server = self
            .servers
            .iter()
            .any(|s| s.method == ForwardingMethod::Direct && self.is_local(s));
        let standby: Vec<String> = standby_addresses(&self.table.fronts, self.local)
            .into_iter()
            .filter(|ip| is_local_server && Family::from_ip(*ip) == self.family)
            .map(|ip| ip.to_string())
            .collect();
        let active = if standby.is_empty() {
            String::new()
        } else {
            format!("{family_keyword} daddr != {{ {} }} ", standby.join(", "))
        };
        self.add_base_chain(&hook, "pass", &format!("{active}goto known"));
        if !translated.is_empty() {
            self.output
                .chains
                .push(("translate".to_owned(), translated));
            self.add_base_chain(
                "nat hook prerouting priority dstnat",
                "arrive",
                "goto translate",
            );
        }
    }

    /// Builds the chain that picks a server for a new connection. The chain tries the client's
    /// persistent server first, then the scheduler's choice, then any remaining server.
    fn scheduling_chain(&self, verb: &str, chain: &str, by: Distribution) -> Vec<String> {
        let mut lines = Vec::new();
        let live = || self.servers.iter().filter(|s| s.weight > 0);
        if let Some(persistence) = &self.table.persistence {
            let client = self.client_key(persistence);
            let sticky_rule = |s: &&Server| {
                let (set_name, to) = (
                    persistence_set_name(s, persistence),
                    server_object_name(chain, s),
                );
                format!("{client} @{set_name} {verb} {to}")
            };
            lines.extend(live().map(sticky_rule));
        }
        lines.extend(self.selection_rule(verb, chain, by));
        // A server's chain returns if the server is at its connection limit, so try each of the
        // other servers in turn.
        if verb == "jump" && self.servers.iter().any(|s| s.upper > 0) {
            lines.extend(live().map(|s| format!("jump {}", server_object_name(chain, s))));
        }
        // No server is available: reject immediately, as IPVS does. With NAT, the `ct state` match
        // enables connection tracking. The kernel skips nat chains unless connection tracking is
        // enabled.
        let new = if verb == "jump" { "ct state new " } else { "" };
        lines.push(format!("{new}meta l4proto tcp reject with tcp reset"));
        lines.push(format!("{new}reject"));
        lines
    }

    /// Builds the rule that returns from a server's chain if the server is at its connection limit.
    /// The count is kept in a set so that it survives rule changes.
    fn connection_limit_rule(&mut self, server: &Server) -> Option<String> {
        let limit = Some(server.upper).filter(|n| *n > 0)?;
        let set = format!("{}/{limit}", server_object_name("load", server));
        let declaration = "type inet_proto; flags dynamic; size 256;";
        let line = format!("add @{set} {{ meta l4proto ct count over {limit} }} return");
        self.output.sets.push((set, declaration.to_owned()));
        Some(line)
    }

    /// Builds the rule that records the client's persistence entry.
    fn persistence_rule(&mut self, server: &Server) -> Option<String> {
        // A drained server keeps no persistent clients.
        let persistence = self.table.persistence.as_ref();
        let persistence = persistence.filter(|_| server.weight > 0)?;
        let set = persistence_set_name(server, persistence);
        let line = format!("update @{set} {{ {} }}", self.client_key(persistence));
        let declaration =
            dynamic_set_spec(self.family.address_type(), persistence.timeout_s.max(1));
        self.output.sets.push((set, declaration));
        Some(line)
    }

    fn is_local(&self, server: &Server) -> bool {
        self.local.iter().any(|it| it.ip == server.ip)
    }

    fn has_marks(&self) -> bool {
        let mut fronts = self.fronts.iter();
        fronts.any(|f| matches!(f, Frontend::Mark { .. }))
    }

    /// Builds the rules that translate the destination. As with IPVS, a mark covers every protocol.
    fn dnat_rules(&self, server: &Server) -> Vec<String> {
        if server.port == 0 {
            return vec![format!("dnat to {}", server.ip)];
        }
        let protocols = match self.has_marks() {
            true => vec![Protocol::Tcp, Protocol::Udp, Protocol::Sctp],
            false => vec![self.table.protocol],
        };
        let to = SocketAddr::new(server.ip, server.port);
        let rule = |protocol| format!("meta l4proto {} dnat to {to}", names::protocol(protocol));
        protocols.into_iter().map(rule).collect()
    }

    /// Adds a base chain that matches traffic to the virtual server.
    fn add_base_chain(&mut self, hook: &str, name: &str, action: &str) {
        let (family_keyword, protocol) = (self.family.keyword(), self.protocol());
        let rule = |frontend: &&Frontend| match frontend {
            Frontend::Address(ip, 0) => {
                format!("{family_keyword} daddr {ip} meta l4proto {protocol} {action}")
            }
            Frontend::Address(ip, port) => {
                format!("{family_keyword} daddr {ip} {protocol} dport {port} {action}")
            }
            Frontend::Mark { mark, .. } => format!("meta mark {mark} {action}"),
        };
        let mut lines = vec![format!("type {hook};")];
        lines.extend(self.fronts.iter().map(rule));
        self.output.chains.push((name.to_owned(), lines));
    }

    /// Builds the rule that selects a server for a new connection, or `None` if there is no server.
    fn selection_rule(&self, verb: &str, chain: &str, spread: Distribution) -> Option<String> {
        let equal_weights = ignores_weights(self.table.scheduler);
        let weight = |s: &&Server| {
            if equal_weights {
                s.weight.min(1)
            } else {
                s.weight
            }
        };
        let target = |i: usize| format!("{verb} {}", server_object_name(chain, self.servers[i]));
        let family_keyword = self.family.keyword();
        let by = match spread {
            Distribution::RoundRobin => None,
            Distribution::Client { port: true } => {
                Some(format!("{family_keyword} saddr . th sport"))
            }
            Distribution::Client { port: false } => Some(match &self.table.persistence {
                Some(persistence) => self.client_key(persistence),
                None => format!("{family_keyword} saddr"),
            }),
            Distribution::Destination => Some(format!("{family_keyword} daddr")),
            Distribution::HighestWeight => {
                let live = (0..self.servers.len()).filter(|i| self.servers[*i].weight > 0);
                return live
                    .rev()
                    .max_by_key(|i| self.servers[*i].weight)
                    .map(target);
            }
        };
        let slot_servers = match by {
            None => {
                slots::weighted_round_robin(&self.servers.iter().map(weight).collect::<Vec<_>>())
            }
            Some(_) => {
                let named = |s: &&Server| (format!("{} {}", s.ip, s.port), weight(s));
                slots::maglev_table(&self.servers.iter().map(named).collect::<Vec<_>>())
            }
        };
        let first = *slot_servers.first()?;
        if slot_servers.iter().all(|n| *n == first) {
            return Some(target(first));
        }
        let count = slot_servers.len();
        let number = match by {
            None => format!("numgen inc mod {count}"),
            Some(key) => format!("jhash {key} mod {count} seed {HASH_SEED:#x}"),
        };
        let entries: Vec<String> = (0..)
            .zip(slot_servers)
            .map(|(n, i)| format!("{n} : {}", target(i)))
            .collect();
        Some(format!("{number} vmap {{ {} }}", entries.join(", ")))
    }

    fn protocol(&self) -> &'static str {
        names::protocol(self.table.protocol)
    }

    /// Returns the expression that identifies a client for persistence.
    fn client_key(&self, persistence: &Persistence) -> String {
        let (any, address_bits): (IpAddr, u8) = match self.family {
            Family::V4 => (Ipv4Addr::UNSPECIFIED.into(), 32),
            Family::V6 => (Ipv6Addr::UNSPECIFIED.into(), 128),
        };
        let family = self.family.keyword();
        match IpNetwork::new(any, persistence.prefix) {
            Ok(subnet) if subnet.prefix() < address_bits => {
                format!("{family} saddr & {}", subnet.mask())
            }
            _ => format!("{family} saddr"),
        }
    }
}

/// Builds a conntrack timeout policy. Its name is derived from the timeout values.
fn timeout_policy(table: &Table, family: Family) -> Option<(String, String)> {
    let Timeouts {
        tcp_s,
        tcp_end_s,
        udp_s,
    } = table.timeouts;
    let states: Vec<(&str, u32)> = match table.protocol {
        Protocol::Tcp => {
            let open = tcp_s.map(|s| ("established", s));
            let closing = ["fin_wait", "close_wait", "last_ack", "time_wait"];
            let closing = tcp_end_s.map(|s| closing.map(|state| (state, s)));
            open.into_iter()
                .chain(closing.into_iter().flatten())
                .collect()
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
    let family_keyword = family.keyword();
    Some((
        name,
        format!(
            "protocol {protocol}; l3proto {family_keyword}; policy = {{ {} }};",
            policy.join(", ")
        ),
    ))
}

fn dynamic_set_spec(kind: &str, timeout_s: u32) -> String {
    format!("type {kind}; flags dynamic,timeout; timeout {timeout_s}s; size {MAX_SET_SIZE};")
}

/// Returns the name of a per-server chain or set.
fn server_object_name(prefix: &str, server: &Server) -> String {
    let ip = server.ip.to_string().replace(':', "_");
    format!("{prefix}_{ip}/{}", server.port)
}

/// Returns the name of a server's persistence set. The name includes the timeout, because the
/// timeout of an existing set cannot be changed.
fn persistence_set_name(server: &Server, persistence: &Persistence) -> String {
    format!(
        "{}/{}s",
        server_object_name("kept", server),
        persistence.timeout_s
    )
}

/// Returns the name of the set of a server's untracked connections.
pub(super) fn connection_set_name(server: &Server) -> String {
    server_object_name("open", server)
}

/// Returns the server that a chain belongs to.
pub(super) fn server_of_chain(chain: &str) -> Option<SocketAddr> {
    let name = chain.strip_prefix("to_").or(chain.strip_prefix("via_"))?;
    let (ip, port) = name.split_once('/')?;
    let ip = ip.replace('_', ":").parse().ok()?;
    Some(SocketAddr::new(ip, port.parse().ok()?))
}

/// Describes the features that nftables approximates or ignores (spec keepalived §5.5).
pub(in crate::balance::dataplane) fn unsupported_features(table: &Table) -> Vec<String> {
    let mut warnings = Vec::new();
    let direct = uses_direct_routing(table);
    let scheduler = names::scheduler(table.scheduler);
    let fallback = match table.scheduler {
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
    warnings.extend(fallback.map(|fallback| format!("scheduler {scheduler}: nftables {fallback}")));
    if table.timeouts != Timeouts::default() && direct {
        warnings.push(
            "timeouts: ignored, because nftables does not track connections with direct routing"
                .to_owned(),
        );
    }
    if table.one_packet {
        warnings.push("ops: nftables balances connections, not individual packets".to_owned());
    }
    let engine = table.persistence.as_ref().and_then(|p| p.engine.as_ref());
    if let Some(engine) = engine {
        warnings.push(format!(
            "persistence_engine {engine}: nftables identifies clients by address only"
        ));
    }
    for server in &table.servers {
        let name = SocketAddr::new(server.ip, server.port);
        if matches!(server.method, ForwardingMethod::Tunnel(_)) {
            warnings.push(format!(
                "server {name}: gets no traffic, because nftables does not support tunnels; use \
                 NAT or DR"
            ));
        }
        if server.upper > 0 && direct {
            warnings.push(format!(
                "server {name}: uthreshold is ignored, because nftables does not count \
                 connections with direct routing"
            ));
        }
        if server.lower > 0 {
            warnings.push(format!(
                "server {name}: lthreshold is ignored; new connections resume below uthreshold"
            ));
        }
    }
    warnings
}

#[cfg(test)]
mod tests;
