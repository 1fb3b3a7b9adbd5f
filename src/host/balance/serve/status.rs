//! Detailed status of one virtual server: which servers are down and since when, which features and
//! sysctls this host lacks, and how many connections drained servers still have.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use crate::balance::dataplane::DataPlane;
use crate::balance::status::VirtualServerState;
use crate::balance::table::{ForwardingMethod, Frontend, Table};
use crate::clock::{self, Mono};
use crate::net::garp;
use crate::net::link::RouteNetlink;

/// Minimum interval between duplicate address probes.
const DUPLICATE_PROBE_INTERVAL_MS: u64 = 300_000;

/// Result of a status query. Fields that were not queried are `None`.
pub(super) struct StatusQueryResult {
    connections: Option<Vec<(SocketAddr, u32)>>,
    duplicate_mac: Option<Option<String>>,
}

#[derive(Debug)]
pub(super) struct StatusTracker {
    plane: Arc<DataPlane>,
    status: VirtualServerState,
    /// The desired kernel table.
    table: Option<Table>,
    /// Time of the last duplicate address probe.
    last_probe: Option<Mono>,
}

impl StatusTracker {
    /// Resumes from the previous process's status.
    pub(super) fn new(plane: Arc<DataPlane>, last: VirtualServerState) -> Self {
        Self {
            plane,
            status: last,
            table: None,
            last_probe: None,
        }
    }

    pub(super) fn status(&self) -> &VirtualServerState {
        &self.status
    }

    /// Records which features of a new configuration the data plane lacks. `table` is the
    /// configuration's kernel table with all servers up.
    pub(super) fn on_configured(&mut self, table: Option<&Table>) {
        let unsupported = table.map(|table| self.plane.unsupported(table));
        self.status.lacks = unsupported.unwrap_or_default();
    }

    /// Records the desired kernel table.
    pub(super) fn set_table(&mut self, table: &Table, is_wanted: bool) {
        self.table = is_wanted.then(|| table.clone());
    }

    /// Updates the status after server health has changed.
    pub(super) fn update_health(&mut self, mut status: VirtualServerState) {
        status.set_failure_times(&self.status, clock::wall_s());
        status.plane = self.plane.name().to_owned();
        status.lacks = std::mem::take(&mut self.status.lacks);
        status.rival = self.status.rival.take();
        for server in status.servers.iter_mut().filter(|it| it.drained) {
            let mut before = self.status.servers.iter();
            let before = before.find(|it| it.at == server.at);
            server.connections = before.and_then(|it| it.connections);
        }
        self.status = status;
        self.recheck_host();
    }

    /// Rechecks the host's settings. Returns whether the status changed.
    pub(super) fn recheck_host(&mut self) -> bool {
        let disabled = self.table.as_ref().and_then(disabled_forwarding_sysctl);
        let mut servers = self.table.iter().flat_map(|table| &table.servers);
        let is_direct = servers.any(|it| it.method == ForwardingMethod::Direct);
        let is_new = self.status.off != disabled || !is_direct && self.status.rival.is_some();
        self.status.off = disabled;
        if !is_direct {
            self.status.rival = None;
        }
        is_new
    }

    /// Returns a future for the slow queries, or `None` if none is due.
    pub(super) fn start_query(
        &mut self,
    ) -> Option<impl Future<Output = StatusQueryResult> + use<>> {
        let table = self.table.clone()?;
        let drained = self.status.servers.iter().any(|it| it.drained);
        let now = Mono::now();
        // Once a duplicate address has been found, probe on every query, so that the warning clears
        // promptly when the duplicate is gone.
        let is_due = self.status.rival.is_some()
            || self
                .last_probe
                .is_none_or(|at| now.since(at) >= DUPLICATE_PROBE_INTERVAL_MS);
        let direct = is_due
            && table
                .servers
                .iter()
                .any(|it| it.method == ForwardingMethod::Direct);
        if direct {
            self.last_probe = Some(now);
        }
        let plane = Arc::clone(&self.plane);
        (drained || direct).then_some(async move {
            let counts = match drained {
                true => plane.connections(&table).await.ok(),
                false => None,
            };
            let servers = table.servers.iter();
            let servers = servers.map(|it| SocketAddr::new(it.ip, it.port));
            StatusQueryResult {
                connections: counts.map(|counts| servers.zip(counts).collect()),
                duplicate_mac: match direct {
                    true => Some(find_duplicate_address(&table).await),
                    false => None,
                },
            }
        })
    }

    /// Applies a query result. Returns whether the status changed.
    pub(super) fn apply_query_result(&mut self, result: StatusQueryResult) -> bool {
        let last = self.status.clone();
        if let Some(duplicate_mac) = result.duplicate_mac {
            self.status.rival = duplicate_mac;
        }
        if let Some(counts) = result.connections {
            for server in self.status.servers.iter_mut().filter(|it| it.drained) {
                let count = counts.iter().find(|(at, _)| *at == server.at);
                server.connections = count.map(|(_, count)| *count);
            }
        }
        self.status != last
    }
}

/// Returns the MAC of another host that answers ARP for the virtual address. With direct routing,
/// the real servers also hold the address. A real server that answers ARP diverts clients from the
/// director.
async fn find_duplicate_address(table: &Table) -> Option<String> {
    let snapshot = RouteNetlink::connect().ok()?.snapshot(None).await.ok()?;
    for frontend in &table.fronts {
        let Frontend::Address(IpAddr::V4(ip), _) = *frontend else {
            continue;
        };
        let mut local = snapshot.addresses.iter();
        let Some(local) = local.find(|it| it.ip == IpAddr::V4(ip)) else {
            continue;
        };
        let link = snapshot.link(local.link).clone();
        if !link.is_ethernet() {
            continue;
        }
        let probe =
            tokio::task::spawn_blocking(move || garp::PacketSocket::open(&link)?.who_has(ip));
        if let Ok(Ok(Some(mac))) = probe.await {
            return Some(garp::mac_text(&mac));
        }
    }
    None
}

/// Returns the name of the forwarding sysctl if NAT needs forwarding and the sysctl is off. It is
/// off by default.
fn disabled_forwarding_sysctl(table: &Table) -> Option<String> {
    let mut servers = table.servers.iter();
    let by_nat = servers.find(|server| server.method == ForwardingMethod::Nat)?;
    let name = match by_nat.ip.is_ipv4() {
        true => "net.ipv4.ip_forward",
        false => "net.ipv6.conf.all.forwarding",
    };
    let file = format!("/proc/sys/{}", name.replace('.', "/"));
    let is_off = std::fs::read_to_string(file).is_ok_and(|text| text.trim() == "0");
    is_off.then(|| name.to_owned())
}
