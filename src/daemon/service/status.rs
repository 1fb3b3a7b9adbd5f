//! Adds the daemon's local state, which Raft does not know, to the cluster status.

use crate::rpc::details::{
    Coordinator, Executor, Fencing, Lease, Levels, LocalStatus, Peer, TwoNodes, UnresponsivePeer,
};
use systole_admin::analysis::pair;

use super::Service;
use crate::clock::Mono;
use crate::raft::Level;
use crate::rpc::ClusterStatus;

impl Service {
    /// Describes the state of two-node mode, or gives a hint if the cluster has two voters and the
    /// mode is off.
    fn two_node_status(&self) -> Option<TwoNodes> {
        let state = self.raft.local();
        let votes: Vec<_> = state.members.values().filter(|m| m.role.votes()).collect();
        let hint = "with two voters and no witness, the loss of either stops the cluster: add a third \
             machine that only votes (`systole token --role witness`), or give each node a fence \
             device, which turns on two-node mode";
        match self.raft.two_node() {
            Some(now) => {
                let text = now.text(self.member_name(now.peer).as_str());
                Some(TwoNodes {
                    on: true,
                    now: Some(now),
                    text,
                })
            }
            None if votes.len() == 2 && votes.iter().all(|m| m.role.runs_resources()) => {
                Some(TwoNodes {
                    on: state.two_node,
                    now: None,
                    text: hint.to_owned(),
                })
            }
            None => None,
        }
    }

    /// Returns the cluster level and, while it is below this release's, what raises it.
    fn level_status(&self) -> Levels {
        let state = self.raft.local();
        let waits = (!state.has_current_level())
            .then_some("start this release on a majority of the voters; the leader then raises it");
        Levels {
            now: state.level().0,
            ours: Level::MAX_SUPPORTED.0,
            waits: waits.map(str::to_owned),
        }
    }

    /// Adds the state of the lease, the coordinator and the executor.
    pub(super) fn add_to_status(&self, status: &mut ClusterStatus) {
        let (view, coordinator) = (self.presence.snapshot(), self.coordinator.status());
        let peers: Vec<_> = view
            .peers
            .iter()
            .map(|&(id, state, heard_ms_ago)| Peer {
                id,
                state,
                heard_ms_ago,
            })
            .collect();
        let running: Vec<_> = self
            .executor
            .status()
            .running
            .iter()
            .map(ToString::to_string)
            .collect();
        let now = Mono::now();
        let unresponsive: Vec<_> = view
            .lease_ends
            .iter()
            .filter(|(id, _)| view.unheard.contains(id))
            .map(|(id, end)| UnresponsivePeer {
                id: *id,
                lease_left_ms: end.since(now),
            })
            .collect();
        let suspension = self
            .shared
            .suspension
            .lock()
            .expect("lock is not poisoned")
            .clone();
        status.quorate = view.held;
        status.more = LocalStatus {
            alone: self.is_isolated(),
            lease: Lease {
                held: view.held,
                left_ms: view.left_ms,
                near_misses: view.near_misses,
                longest_pause_ms: view.longest_pause_ms,
            },
            peers,
            unresponsive,
            coordinator: Coordinator {
                busy: coordinator.busy,
                transition: coordinator.transition,
                in_flight: coordinator.in_flight,
                in_vain: coordinator.repeating_actions,
                plan_failure: coordinator.plan_failure,
            },
            timing: Some(self.timing),
            suspended: suspension.map(|(addresses, _)| addresses),
            executor: Executor { running },
            leaving: self.shutdown_handle.wait_reason(),
            disk_busy_ms: self.raft.disk_busy_ms(),
            disk_error: crate::progress::disk_failure(&self.raft),
            peers_without_disk: crate::progress::peers_without_disk(&self.raft, &self.presence),
            leaderless_ms: crate::progress::leaderless_ms(&self.presence),
            disk_free_mib: crate::diagnostics::free_mib(self.executor.agent_environment()),
            watchdog: self
                .shared
                .watchdog
                .lock()
                .expect("lock is not poisoned")
                .clone(),
            settings_problem: crate::settings::last_problem(),
            refused_restore: crate::cib_files::REFUSED_RESTORE.get().cloned(),
            two_node: self.two_node_status(),
            pair_mode: pair::is_enabled(&self.raft.local().cib),
            quorum_override: crate::raft::is_quorum_overridden(&self.raft),
            level: self.level_status(),
            voters: Some(self.raft.voters().into_iter().flatten().collect()),
            role_origins: self.raft.local().role_origins(),
            fencing: Fencing {
                history: self.fencer.history().to_vec(),
            },
            version: env!("CARGO_PKG_VERSION").to_owned(),
            protocol: crate::rpc::PROTOCOL,
            pid: Some(std::process::id()),
        };
    }
}
