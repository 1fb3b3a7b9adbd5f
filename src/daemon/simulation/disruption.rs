//! S16: no node is fenced and no service is stopped without a reason. The reasons are taken from the
//! ground truth of the current burst of faults, not from what the cluster believes.

mod state;

pub(super) use self::state::Burst;
use super::guard::{KEEPALIVE_INTERVAL_MS, MSGWAIT_MS, WATCHDOG_TIMEOUT_MS};
use super::node::{LEASE_TIMING, Standing};
use super::workload::ServiceKind;
use super::world::World;
use crate::clock::input_at;
use crate::policy::facts;
use crate::terms::NodeId;

/// Interruptions that are less than this far apart count as one.
const RECOVERY_GAP_MS: u64 = 1_000;
/// An interruption may come this close to the loss timeout and must still be harmless.
const LOSS_TIMEOUT_MARGIN_MS: u64 = 1_000;
/// The shortest silence after which a node without its SBD disk is reset, whatever the loss timeout.
const DISKLESS_RESET_MS: u64 = MSGWAIT_MS - WATCHDOG_TIMEOUT_MS / 5 - KEEPALIVE_INTERVAL_MS;

impl World {
    pub(super) fn begin_settled_burst(&mut self) {
        self.checks.agents_failed = false;
        self.checks.burst = Burst {
            began_settled: true,
            ..Burst::default()
        };
    }

    /// Returns the longest interruption that must have no consequence.
    pub(super) fn tolerated_silence_ms(&self) -> u64 {
        self.workload.loss_timeout_ms - LOSS_TIMEOUT_MARGIN_MS
    }

    /// Marks the nodes that have been without a majority for too long.
    pub(super) fn track_disturbances(&mut self) {
        if !self.checks.burst.began_settled {
            return;
        }
        let (now, tolerated_ms) = (self.now, self.tolerated_silence_ms());
        // A lease counts from its request, so a round trip adds to every interruption.
        let tolerated_ms = tolerated_ms.saturating_sub(2 * self.faults.delay);
        let is_impaired = self.faults.loss > 0 || self.faults.delay > 0;
        for n in 0..self.nodes.len() {
            let node = &self.nodes[n];
            let has_contact = match node.standing {
                Standing::Spare | Standing::Removed => continue,
                Standing::Member => {
                    node.is_running(now)
                        && self.reaches_majority(n)
                        && (!is_impaired || self.is_answered_by_majority(n))
                }
                // The connection may be on any member. If that member goes down, another reconnects.
                Standing::Remote => {
                    node.is_running(now)
                        && (self.surviving_members().filter(|it| it.up))
                            .all(|it| it.is_running(now) && self.is_linked(it.id.0 as usize - 1, n))
                }
            };
            let burst = &mut self.checks.burst;
            if has_contact {
                let is_over = |(_, last): &(u64, u64)| now >= last + RECOVERY_GAP_MS;
                if burst.interruptions.get(&n).is_some_and(is_over) {
                    burst.interruptions.remove(&n);
                }
            } else {
                let (since, last) = burst.interruptions.entry(n).or_insert((now, now));
                *last = now;
                let limit_ms = match self.faults.without_shared_disk.contains_key(&n) {
                    true => tolerated_ms.min(DISKLESS_RESET_MS - LOSS_TIMEOUT_MARGIN_MS),
                    false => tolerated_ms,
                };
                if now - *since >= limit_ms {
                    burst.disturb(n);
                }
            }
            // A remote node's connection is a stream, which loss and delay can stall for any time.
            if is_impaired && node.is_remote() {
                burst.disturb(n);
            }
        }
    }

    /// Records that a voter's response to a heartbeat has reached a node.
    pub(super) fn record_heartbeat_response(&mut self, n: usize, voter: NodeId) {
        self.checks.burst.answered_at.insert((n, voter), self.now);
    }

    /// Whether a majority of each voter set has recently answered one of a node's heartbeats.
    fn is_answered_by_majority(&self, n: usize) -> bool {
        let has_answered = |voter: &&NodeId| {
            let at = self.checks.burst.answered_at.get(&(n, **voter));
            **voter == self.nodes[n].id
                || at.is_some_and(|at| self.now - at <= LEASE_TIMING.suspect_ms)
        };
        let mut sets = self.nodes[n].view.voters.iter();
        sets.all(|voters| voters.iter().filter(has_answered).count() > voters.len() / 2)
    }

    /// Marks a remote node as lost if, in the CIB of coordinator `n`, no member may connect to it.
    pub(super) fn track_unhosted_remote(&mut self, n: usize, remote: usize) {
        let facts = facts::read(self.nodes[n].cib().root(), &input_at(self.wall_s(n)));
        let may_host = |m: usize| {
            let node = facts.node_by_name(self.nodes[m].name.as_str());
            node.map(|it| &facts.nodes[it]).is_some_and(|it| {
                let is_excluded = it.standby || it.maintenance || it.shutdown;
                it.online && !it.unclean && (!is_excluded || self.holds_connection(m))
            })
        };
        if !self.other_nodes(remote).into_iter().any(may_host) {
            self.checks.burst.disturb(remote);
        }
    }

    /// Checks that a node has been disturbed, because of `what` now happens to it.
    pub(super) fn check_needless_fencing(&mut self, n: usize, what: &str) {
        if !self.checks.burst.is_disturbed(n) {
            let (name, now) = (&self.nodes[n].name, self.now);
            let violation = format!("S16: {name} {what} at {now}, although it was never lost");
            self.checks.record_violation(violation);
        }
    }

    /// Checks that there is a reason to stop or demote a running service.
    pub(super) fn check_needless_stop(&mut self, n: usize, rsc: &str, task: &str) {
        let burst = &self.checks.burst;
        let Some(service) = self.workload.services.get(rsc) else {
            return;
        };
        let depends_on_others = service.is_tied
            || self.nodes[n].is_remote() && self.lost_node.is_none()
            || service.kind == ServiceKind::Promotable;
        let has_reason = burst.has_moved_services
            || burst.is_disturbed(n)
            || depends_on_others && !burst.is_undisturbed()
            || self.workload.is_independent_address(rsc);
        if !has_reason {
            let (name, now) = (&self.nodes[n].name, self.now);
            let violation = format!("S16: {name} begins {task} {rsc} at {now} without a reason");
            self.checks.record_violation(violation);
        }
    }
}
