//! State of one virtual server: real server health, quorum and the resulting table (spec keepalived
//! §4.6).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use super::check_state::{CheckState, Verdict};
use super::notify::{quorum_changed, real_server_changed};
use super::{
    CheckId, Effect, LocalAddress, PersistedState, standby_addresses, weight_adjustment_key,
};
use crate::balance::config::{RealServerConfig, VirtualServerConfig};
use crate::balance::status::{self, ServerProblem, VirtualServerState};
use crate::balance::table::{ForwardingMethod, Frontend, Server, Table};

/// Maximum weight supported by the kernel.
const MAX_WEIGHT: i64 = 65_535;

#[derive(Debug)]
pub(super) struct Pool {
    service: Arc<VirtualServerConfig>,
    drained: Vec<SocketAddr>,
    /// In the order of `service.servers`.
    states: Vec<RealServerState>,
    quorum: bool,
    /// True until a balancer process has evaluated this virtual server for the first time.
    is_new: bool,
    /// Last emitted values, to suppress duplicates.
    table: Option<(Table, bool)>,
    standby: BTreeSet<IpAddr>,
    last_status: Option<(bool, String, PersistedState, VirtualServerState)>,
}

/// One real server.
#[derive(Debug)]
struct RealServerState {
    checks: Vec<CheckId>,
    is_up: bool,
    weight: u32,
    /// Weight adjustment made by each check.
    changes: BTreeMap<String, i64>,
    /// The failed check and its reason.
    failure: Option<(&'static str, String)>,
}

impl Pool {
    pub(super) fn new(
        service: Arc<VirtualServerConfig>,
        drained: Vec<SocketAddr>,
        checks: Vec<Vec<CheckId>>,
        saved: Option<&PersistedState>,
    ) -> Self {
        let states = service
            .servers
            .iter()
            .zip(checks)
            .map(|(real, checks)| RealServerState {
                checks,
                is_up: saved.is_some_and(|saved| saved.up.contains(&real.address)),
                weight: real.weight,
                changes: BTreeMap::new(),
                failure: None,
            })
            .collect();
        Self {
            service,
            drained,
            states,
            quorum: saved.is_some_and(|saved| saved.quorum),
            is_new: saved.is_none(),
            table: None,
            standby: BTreeSet::new(),
            last_status: None,
        }
    }

    /// Returns the checks that this pool depends on.
    pub(super) fn checks(&self) -> impl Iterator<Item = CheckId> {
        let all = self.states.iter().flat_map(|state| &state.checks);
        all.copied()
    }

    /// Returns the state to carry over to a new configuration or process.
    pub(super) fn persisted_state(&self) -> PersistedState {
        let (up, down): (Vec<_>, Vec<_>) = self
            .service
            .servers
            .iter()
            .zip(&self.states)
            .partition(|(_, state)| state.is_up);
        let addresses = |list: Vec<(&RealServerConfig, &RealServerState)>| {
            list.into_iter().map(|(real, _)| real.address).collect()
        };
        PersistedState {
            up: addresses(up),
            down: addresses(down),
            quorum: self.quorum,
            changes: self
                .states
                .iter()
                .flat_map(|state| state.changes.clone())
                .collect(),
        }
    }

    /// Reevaluates all check results and emits effects for any changes.
    pub(super) fn reevaluate(
        &mut self,
        name: &str,
        check_states: &BTreeMap<CheckId, CheckState>,
        addresses: &[LocalAddress],
        effects: &mut Vec<Effect>,
    ) {
        let service = Arc::clone(&self.service);
        // The initial state is not a transition; keepalived runs no script for it either.
        let should_notify = !self.is_new;
        self.is_new = false;
        for (real, state) in service.servers.iter().zip(&mut self.states) {
            let was_up = state.is_up;
            state.update_health(real, check_states);
            if state.is_up != was_up && should_notify {
                let message = match &state.failure {
                    Some((check, reason)) => {
                        format!("{name}: {} is down: {check}: {reason}", real.address)
                    }
                    None => format!("{name}: {} is up", real.address),
                };
                effects.push(Effect::Log(message));
                real_server_changed(name, &service, real, state.is_up, effects);
            }
        }
        let had_quorum = self.quorum;
        self.update_quorum();
        if self.quorum != had_quorum {
            let message = if self.quorum {
                "quorum gained"
            } else {
                "quorum lost"
            };
            effects.push(Effect::Log(format!("{name}: {message}")));
            quorum_changed(name, &service, self.quorum, effects);
        }
        let desired = (self.desired_table(name), !self.is_withheld(addresses));
        // While the table is withheld from the kernel, changes to its contents need not emit an
        // `Effect::Table`.
        let is_same = |last: &(Table, bool)| *last == desired || !last.1 && !desired.1;
        // The nftables rules exempt standby addresses, so reinstall the table when the set of
        // standby addresses changes, even if the table itself is the same.
        let standby = standby_addresses(&service.fronts, addresses);
        let has_moved = desired.1 && standby != self.standby;
        self.standby = standby;
        if has_moved || !self.table.as_ref().is_some_and(is_same) {
            effects.push(Effect::Table {
                table: desired.0.clone(),
                is_wanted: desired.1,
            });
            self.table = Some(desired);
        }
        let last_status = (
            self.quorum,
            self.format_servers(),
            self.persisted_state(),
            self.status(),
        );
        if self.last_status.as_ref() != Some(&last_status) {
            effects.push(Effect::PublishStatus {
                name: name.to_owned(),
                quorum: last_status.0,
                servers: last_status.1.clone(),
                known: last_status.2.clone(),
                picture: last_status.3.clone(),
            });
            self.last_status = Some(last_status);
        }
    }

    /// Shuts the virtual server down. With `omega`, runs the down scripts.
    pub(super) fn shut_down(&self, name: &str, effects: &mut Vec<Effect>) {
        if self.service.omega {
            let servers = self.service.servers.iter().zip(&self.states);
            for (real, _) in servers.filter(|(_, state)| state.is_up) {
                real_server_changed(name, &self.service, real, false, effects);
            }
            if self.quorum {
                quorum_changed(name, &self.service, false, effects);
            }
        }
        effects.push(Effect::Table {
            table: self.desired_table(name),
            is_wanted: false,
        });
    }

    /// Whether checks are suspended by `ha_suspend` because this node lacks the address.
    pub(super) fn is_suspended(&self, addresses: &[LocalAddress]) -> bool {
        let is_local = self.has_address_matching(addresses, |local| !local.is_on_loopback);
        self.service.suspend && is_local == Some(false)
    }

    /// Whether client traffic arrives at this host. `None` if the virtual address is unknown
    /// because the front end is a firewall mark.
    pub(super) fn has_address(&self, addresses: &[LocalAddress]) -> Option<bool> {
        self.has_address_matching(addresses, |local| !local.is_silent)
    }

    /// Whether a virtual address is among the local addresses that satisfy `predicate`.
    fn has_address_matching(
        &self,
        addresses: &[LocalAddress],
        predicate: impl Fn(&LocalAddress) -> bool,
    ) -> Option<bool> {
        let is_local = |frontend: &Frontend| match frontend {
            Frontend::Address(ip, _) => {
                Some(addresses.iter().any(|it| it.ip == *ip && predicate(it)))
            }
            Frontend::Mark { .. } => None,
        };
        let found: Vec<Option<bool>> = self.service.fronts.iter().map(is_local).collect();
        match found.contains(&Some(true)) {
            true => Some(true),
            false => (!found.contains(&None)).then_some(false),
        }
    }

    /// Whether to keep the table out of the kernel. With DR or TUN, packets keep the virtual
    /// address as their destination. A standby director that is also a real server would therefore
    /// forward them again if it had its own table (spec keepalived §9.3).
    fn is_withheld(&self, addresses: &[LocalAddress]) -> bool {
        let is_local_server = |real: &RealServerConfig| {
            real.method != ForwardingMethod::Nat
                && addresses.iter().any(|local| local.ip == real.address.ip())
        };
        self.service.servers.iter().any(is_local_server)
            && self.has_address(addresses) == Some(false)
    }

    fn update_quorum(&mut self) {
        let servers = self.service.servers.iter().zip(&self.states);
        let serving =
            servers.filter(|(real, state)| state.is_up && !self.drained.contains(&real.address));
        let sum: u64 = serving.map(|(_, state)| u64::from(state.weight)).sum();
        let (quorum, hysteresis) = (
            u64::from(self.service.quorum),
            u64::from(self.service.hysteresis),
        );
        self.quorum = if self.quorum {
            sum >= quorum.saturating_sub(hysteresis)
        } else {
            sum >= quorum + hysteresis
        };
    }

    fn desired_table(&self, name: &str) -> Table {
        let service = &self.service;
        let sorry = service.sorry.as_ref();
        // Without quorum, the sorry server gets all new connections. The real servers get none, but
        // may keep their existing connections.
        let is_replaced = !self.quorum && sorry.is_some();
        let mut servers = Vec::new();
        for (real, state) in service.servers.iter().zip(&self.states) {
            let is_drained = self.drained.contains(&real.address);
            let keeps_connections = real.inhibit || is_drained && state.is_up;
            let weight = match state.is_up && !is_drained && !is_replaced {
                true => Some(state.weight),
                false => keeps_connections.then_some(0),
            };
            servers.extend(weight.map(|weight| Server {
                ip: real.address.ip(),
                port: real.address.port(),
                weight,
                method: real.method,
                upper: real.upper,
                lower: real.lower,
            }));
        }
        if let Some(sorry) = sorry.filter(|sorry| is_replaced || sorry.inhibit) {
            let (ip, port) = (sorry.address.ip(), sorry.address.port());
            let weight = u32::from(is_replaced);
            // The sorry server may also be a real server.
            match servers
                .iter_mut()
                .find(|server| (server.ip, server.port) == (ip, port))
            {
                Some(server) => server.weight = server.weight.max(weight),
                None => servers.push(Server {
                    ip,
                    port,
                    weight,
                    method: sorry.method,
                    upper: 0,
                    lower: 0,
                }),
            }
        }
        Table {
            name: name.to_owned(),
            fronts: service.fronts.clone(),
            protocol: service.protocol,
            scheduler: service.scheduler,
            flags: service.flags,
            persistence: service.persistence.clone(),
            one_packet: service.one_packet,
            timeouts: service.timeouts,
            servers,
        }
    }

    /// Formats the server list: `10.0.1.1:80=3 10.0.2.1:80=down:TCP_CHECK`.
    fn format_servers(&self) -> String {
        let mut text = String::new();
        for (real, state) in self.service.servers.iter().zip(&self.states) {
            let space = if text.is_empty() { "" } else { " " };
            let _ = write!(text, "{space}{}=", real.address);
            let _ = match &state.failure {
                Some((check, _)) => write!(text, "down:{check}"),
                None if self.drained.contains(&real.address) => write!(text, "drained"),
                None => write!(text, "{}", state.weight),
            };
        }
        if let Some(sorry) = self.service.sorry.as_ref().filter(|_| !self.quorum) {
            let _ = write!(text, " {}=sorry", sorry.address);
        }
        text
    }

    /// Returns the detailed status for operators.
    fn status(&self) -> VirtualServerState {
        let servers = self.service.servers.iter().zip(&self.states);
        let servers = servers.map(|(real, state)| {
            let drained = self.drained.contains(&real.address);
            let failure = state.failure.as_ref();
            status::Server {
                at: real.address,
                weight: if state.is_up && !drained {
                    state.weight
                } else {
                    0
                },
                of: real.weight,
                drained,
                connections: None,
                trouble: failure.map(|(check, reason)| ServerProblem::new(check, reason)),
            }
        });
        VirtualServerState {
            quorum: self.quorum,
            needs: self.service.quorum,
            servers: servers.collect(),
            sorry: self.service.sorry.as_ref().map(|sorry| sorry.address),
            ..VirtualServerState::default()
        }
    }
}

impl RealServerState {
    /// Updates health and weight. The server is up while all its checks pass. Each check may adjust
    /// the weight.
    fn update_health(
        &mut self,
        real: &RealServerConfig,
        check_states: &BTreeMap<CheckId, CheckState>,
    ) {
        self.failure = None;
        self.changes.clear();
        let mut weight = i64::from(real.weight);
        for check_state in self.checks.iter().filter_map(|id| check_states.get(id)) {
            match &check_state.verdict {
                Verdict::Healthy(0) => {}
                Verdict::Healthy(adjustment) => {
                    weight = weight.saturating_add(*adjustment);
                    let name = weight_adjustment_key(&real.address, &check_state.check);
                    self.changes.insert(name, *adjustment);
                }
                Verdict::Unhealthy(reason) => {
                    self.failure = Some((check_state.check.probe.keyword(), reason.clone()))
                }
                Verdict::Unknown if check_state.check.alpha => {
                    self.failure =
                        Some((check_state.check.probe.keyword(), "not checked yet".into()));
                }
                Verdict::Unknown => {}
            }
        }
        self.is_up = self.failure.is_none();
        self.weight = weight.clamp(0, MAX_WEIGHT) as u32;
    }
}
