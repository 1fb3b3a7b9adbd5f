//! State machine for all virtual servers of a node: schedules health checks and turns their results
//! into kernel tables.
//!
//! Inputs: virtual server configurations, check results, local addresses and the time.
//!
//! Outputs: checks to run, tables, scripts to run and status for the cluster.
//!
//! Side effects: none; pure.
//!
//! ```text
//!   results -> check (retries, intervals) -> pool (server health, quorum) -> table
//!              shared by identical checks    one per virtual server
//! ```

mod check_state;
mod notify;
mod pool;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use check_state::CheckState;
use pool::Pool;

use super::config::{Check, Program, VirtualServerConfig};
use super::status::VirtualServerState;
use super::table::{Frontend, Table};
use crate::clock::Mono;

/// ID of a scheduled check.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct CheckId(pub u64);

/// Input to the state machine.
#[derive(Debug, Clone, PartialEq)]
pub enum Event {
    /// A virtual server was added or reconfigured.
    Configured {
        /// Resource name.
        name: String,
        /// New configuration.
        service: Arc<VirtualServerConfig>,
        /// Servers that get no new connections.
        drained: Vec<SocketAddr>,
        /// State saved by the previous process.
        known: Option<PersistedState>,
    },
    /// A virtual server was removed.
    Removed {
        /// Resource name.
        name: String,
    },
    /// A check completed.
    CheckCompleted {
        /// ID of the check.
        check: CheckId,
        /// Result of the check.
        answer: CheckResult,
    },
    /// The local addresses changed.
    Addresses(Vec<LocalAddress>),
    /// The timer expired: the deadline returned by [`Machine::next_wake`] has passed.
    Tick,
}

/// A local address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LocalAddress {
    /// The IP address.
    pub ip: IpAddr,
    /// Whether it is on the loopback interface.
    pub is_on_loopback: bool,
    /// Whether the address is on an interface without ARP or NDP: `lo`, a dummy or a tunnel.
    pub is_silent: bool,
}

impl LocalAddress {
    /// Returns the addresses of a snapshot.
    pub(super) fn list(snapshot: &crate::net::NetworkSnapshot) -> Vec<Self> {
        let link = |index| snapshot.links.iter().find(|link| link.index == index);
        let one = |address: &crate::net::AddressInfo| Self {
            ip: address.ip,
            is_on_loopback: link(address.link).is_some_and(|link| link.name == "lo"),
            is_silent: link(address.link).is_some_and(|link| !link.broadcast),
        };
        snapshot.addresses.iter().map(one).collect()
    }
}

/// Returns the standby addresses: virtual addresses that this host holds only on an interface
/// without ARP, such as `lo`. For these addresses, the host is only a real server, and another
/// director does the balancing. With a firewall mark front end, any non-loopback address counts as
/// virtual.
pub(super) fn standby_addresses(fronts: &[Frontend], local: &[LocalAddress]) -> BTreeSet<IpAddr> {
    let is_virtual = |ip: IpAddr| {
        fronts.iter().any(|front| match front {
            Frontend::Address(address, _) => *address == ip,
            Frontend::Mark { .. } => !ip.is_loopback(),
        })
    };
    let is_active = |ip| local.iter().any(|it| it.ip == ip && !it.is_silent);
    let silent = local.iter().filter(|it| it.is_silent).map(|it| it.ip);
    silent
        .filter(|ip| is_virtual(*ip) && !is_active(*ip))
        .collect()
}

/// Result of a check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CheckResult {
    /// The check passed, with this adjustment to the server's weight.
    Good(i64),
    /// The check failed for this reason.
    Bad(String),
}

/// Virtual server state that persists across process restarts.
#[derive(Debug, Clone, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct PersistedState {
    /// Servers that were up.
    pub up: Vec<SocketAddr>,
    /// Servers that were down.
    pub down: Vec<SocketAddr>,
    /// Whether it had quorum.
    pub quorum: bool,
    /// Weight adjustment made by each check.
    #[serde(default)]
    pub changes: BTreeMap<String, i64>,
}

/// Which parts of a check to run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CheckScope {
    /// All parts.
    All,
    /// The part with this index.
    One(usize),
}

/// Output of the state machine.
#[derive(Debug, Clone, PartialEq)]
pub enum Effect {
    /// Run a check.
    RunCheck {
        /// ID under which to report the result.
        check: CheckId,
        /// The check to run.
        what: Arc<Check>,
        /// Which parts to run.
        part: CheckScope,
    },
    /// Cancel a check whose result is no longer needed.
    CancelCheck(CheckId),
    /// Install or remove the kernel table of a virtual server.
    Table {
        /// The table, named after the resource.
        table: Table,
        /// Whether to install it rather than remove it.
        is_wanted: bool,
    },
    /// Run a script after all earlier scripts of the same virtual server have run.
    Call {
        /// Resource name.
        name: String,
        /// The script.
        program: Program,
    },
    /// Write a line to FIFOs, in order with the scripts.
    Write {
        /// Resource name.
        name: String,
        /// Paths of the FIFOs.
        pipes: Vec<String>,
        /// The line to write.
        line: String,
    },
    /// Publish the status to the cluster and save it for the next process.
    PublishStatus {
        /// Resource name.
        name: String,
        /// Whether the virtual server has quorum.
        quorum: bool,
        /// Each server with its weight or failed check.
        servers: String,
        /// State to save for the next process.
        known: PersistedState,
        /// Detailed status for operators.
        picture: VirtualServerState,
    },
    /// Log a message.
    Log(String),
}

/// The virtual servers of a node.
#[derive(Debug, Default)]
pub struct Machine {
    pools: BTreeMap<String, Pool>,
    check_states: BTreeMap<CheckId, CheckState>,
    /// Virtual servers that use each check.
    users: BTreeMap<CheckId, BTreeSet<String>>,
    /// Next run time of each check that is not in progress.
    schedule: BTreeSet<(Mono, CheckId)>,
    addresses: Vec<LocalAddress>,
    last_check_id: u64,
}

impl Machine {
    /// Handles one event.
    pub fn step(&mut self, now: Mono, event: Event, effects: &mut Vec<Effect>) {
        match event {
            Event::Configured {
                name,
                service,
                drained,
                known: saved,
            } => {
                let before =
                    Vec::from_iter(self.pools.get(&name).into_iter().flat_map(Pool::checks));
                self.configure(now, &name, service, drained, saved);
                self.reevaluate(&name, effects);
                self.update_users(&name, before, effects);
            }
            Event::Removed { name } => {
                if let Some(pool) = self.pools.remove(&name) {
                    let before = pool.checks().collect();
                    pool.shut_down(&name, effects);
                    self.update_users(&name, before, effects);
                }
            }
            Event::CheckCompleted {
                check,
                answer: result,
            } => self.on_check_result(now, check, result, effects),
            Event::Addresses(addresses) => {
                let before = std::mem::replace(&mut self.addresses, addresses);
                self.resume(now, &before);
                let names: Vec<String> = self.pools.keys().cloned().collect();
                for name in names {
                    self.reevaluate(&name, effects);
                }
            }
            Event::Tick => {}
        }
        self.start_due_checks(now, effects);
    }

    /// Returns the next timer deadline.
    pub fn next_wake(&self) -> Option<Mono> {
        self.schedule.first().map(|(due, _)| *due)
    }

    /// Whether this host holds the virtual address on an externally reachable interface. `None` if
    /// the address is unknown because the front end is a firewall mark.
    pub fn has_address(&self, name: &str) -> Option<bool> {
        self.pools.get(name)?.has_address(&self.addresses)
    }

    /// Returns the names of all virtual servers.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.pools.keys().map(String::as_str)
    }

    fn configure(
        &mut self,
        now: Mono,
        name: &str,
        service: Arc<VirtualServerConfig>,
        drained: Vec<SocketAddr>,
        saved: Option<PersistedState>,
    ) {
        let old = self.pools.remove(name);
        let saved = old.as_ref().map(Pool::persisted_state).or(saved);
        let mut checks = Vec::new();
        for real in &service.servers {
            let was_up = saved.as_ref().and_then(|saved| {
                let is = |list: &[SocketAddr]| list.contains(&real.address);
                is(&saved.up)
                    .then_some(true)
                    .or(is(&saved.down).then_some(false))
            });
            let ids = real
                .checks
                .iter()
                .map(|check| {
                    let adjustment = saved.as_ref().and_then(|saved| {
                        let name = weight_adjustment_key(&real.address, check);
                        saved.changes.get(&name).copied()
                    });
                    self.find_or_add_check(now, check, was_up, adjustment.unwrap_or_default())
                })
                .collect();
            checks.push(ids);
        }
        let pool = Pool::new(service, drained, checks, saved.as_ref());
        self.pools.insert(name.to_owned(), pool);
    }

    /// Reruns the checks of resumed virtual servers, whose results are stale.
    fn resume(&mut self, now: Mono, before: &[LocalAddress]) {
        let resumes =
            |pool: &&Pool| pool.is_suspended(before) && !pool.is_suspended(&self.addresses);
        let pools = self.pools.values().filter(resumes);
        let checks: BTreeSet<CheckId> = pools.flat_map(Pool::checks).collect();
        // Stagger the checks. Otherwise they would all run at the same moment in every later
        // interval.
        for (wait_ms, id) in (0..).zip(checks) {
            let soon = now.plus(wait_ms);
            // A check in progress needs no rescheduling.
            if let Some(state) = self.check_states.get_mut(&id)
                && let Some(due) = state.due()
            {
                self.schedule.remove(&(due, id));
                state.expedite(soon);
                self.schedule.insert((soon, id));
            }
        }
    }

    /// Returns the ID of an identical existing check, or creates one.
    fn find_or_add_check(
        &mut self,
        now: Mono,
        check: &Check,
        was_up: Option<bool>,
        adjustment: i64,
    ) -> CheckId {
        let existing = self
            .check_states
            .iter()
            .find(|(_, state)| *state.check == *check);
        if let Some((id, _)) = existing {
            return *id;
        }
        self.last_check_id += 1;
        let id = CheckId(self.last_check_id);
        let previous = was_up.map(|is_up| is_up.then_some(adjustment));
        let state = CheckState::new(now, check.clone(), self.last_check_id, previous);
        self.schedule.extend(state.due().map(|due| (due, id)));
        self.check_states.insert(id, state);
        id
    }

    fn on_check_result(
        &mut self,
        now: Mono,
        check: CheckId,
        result: CheckResult,
        effects: &mut Vec<Effect>,
    ) {
        let Some(state) = self.check_states.get_mut(&check) else {
            return;
        };
        if let CheckResult::Bad(reason) = &result
            && state.check.tell_all
        {
            effects.push(Effect::Log(format!("{}: {reason}", state.check.probe)));
        }
        let changed = state.record_result(now, result);
        self.schedule.extend(state.due().map(|due| (due, check)));
        if !changed {
            return;
        }
        for name in self.users.get(&check).cloned().unwrap_or_default() {
            self.reevaluate(&name, effects);
        }
    }

    fn reevaluate(&mut self, name: &str, effects: &mut Vec<Effect>) {
        if let Some(pool) = self.pools.get_mut(name) {
            pool.reevaluate(name, &self.check_states, &self.addresses, effects);
        }
    }

    /// Records the checks of a virtual server, and drops those of `before` that are now unused.
    fn update_users(&mut self, name: &str, before: Vec<CheckId>, effects: &mut Vec<Effect>) {
        for id in &before {
            self.users.entry(*id).or_default().remove(name);
        }
        for id in self.pools.get(name).into_iter().flat_map(Pool::checks) {
            self.users.entry(id).or_default().insert(name.to_owned());
        }
        for id in before {
            if self.users.get(&id).is_some_and(BTreeSet::is_empty) {
                self.users.remove(&id);
                let due = self.check_states.remove(&id).and_then(|it| it.due());
                due.map(|due| self.schedule.remove(&(due, id)));
                effects.push(Effect::CancelCheck(id));
            }
        }
    }

    /// Starts the checks that are due. A check is skipped if all virtual servers that use it are
    /// suspended.
    fn start_due_checks(&mut self, now: Mono, effects: &mut Vec<Effect>) {
        let later = self.schedule.split_off(&(now.plus(1), CheckId(0)));
        for (_, id) in std::mem::replace(&mut self.schedule, later) {
            let Some(state) = self.check_states.get_mut(&id) else {
                continue;
            };
            let users = self.users.get(&id).into_iter().flatten();
            let mut pools = users.filter_map(|name| self.pools.get(name));
            if pools.any(|pool| !pool.is_suspended(&self.addresses)) {
                let scope = state.start_run();
                effects.push(Effect::RunCheck {
                    check: id,
                    what: Arc::clone(&state.check),
                    part: scope,
                });
            } else {
                state.skip(now);
                self.schedule.extend(state.due().map(|due| (due, id)));
            }
        }
    }
}

/// Returns the key under which a check's weight adjustment is persisted.
fn weight_adjustment_key(server: &SocketAddr, check: &Check) -> String {
    format!("{server} {}", check.probe)
}

#[cfg(test)]
mod tests;
