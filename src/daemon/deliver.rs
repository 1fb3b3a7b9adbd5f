//! Delivers commands to other nodes, retrying until they are accepted, rejected or obsolete.
//! Results are read from the CIB, never from the response. A command that will not run leaves no
//! result in the CIB. The node that gives up on a command therefore notifies the coordinator
//! ([`CoordinatorNotifier`]).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::watch;

use crate::coordinator;
use crate::executor;
use crate::presence;
use crate::progress::{Backlog, Urgency};
use crate::raft::Raft;
use crate::rpc::{PeerRequest, PeerResponse, Peers};
use crate::seeded::{Bug, seeded};
use crate::terms::{NodeId, NodeName, Term, TransitionKey};

/// The commands and results that this daemon has not delivered yet. Their age shows a degraded node.
pub(super) static BACKLOG: Backlog = Backlog::new();

fn command_urgency(command: &executor::Command) -> Urgency {
    match command {
        executor::Command::Execute(it) => Urgency::of(&it.op, &it.agent),
        _ => Urgency::Always,
    }
}

/// Returns the urgency of the most urgent report.
pub(super) fn report_urgency(reports: &[executor::Report]) -> Urgency {
    use executor::Report::{Pending, Result};
    let urgencies = reports.iter().map(|report| match report {
        Pending(it) | Result(it) => Urgency::of(&it.op, &it.agent),
        _ => Urgency::Always,
    });
    urgencies.max().unwrap_or(Urgency::Never)
}

/// Retry interval.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Number of rejections of a command before the coordinator replans. A node may receive a command
/// slightly before it learns of its first lease.
pub(super) const MAX_REJECTIONS: u32 = 5;

/// Maximum attempts to notify the coordinator that an action will not run. The coordinator's
/// timeout for the action expires soon afterwards.
const MAX_NOTIFY_ATTEMPTS: u32 = 600;

/// The incarnation of each online node, as known to the coordinator (`Effect::TargetIncarnation`).
/// A command is valid for one incarnation only. Work sent to an earlier one is recovered elsewhere,
/// so the returning node must not execute it, however late it arrives.
pub(super) type NodeIncarnations = watch::Sender<BTreeMap<NodeId, u64>>;

/// Checks that this node may accept a command: it holds a run lease and is still in the command's
/// incarnation.
pub(super) fn check_can_accept(
    lease: &presence::LeaseSnapshot,
    incarnation: u64,
) -> Result<(), &'static str> {
    if seeded(Bug::TakeAnyOrder) {
        return Ok(());
    }
    if !lease.held {
        // This node's resources are being stopped; it will rejoin as a new incarnation.
        return Err("the target node holds no run lease");
    }
    if lease.incarnation != incarnation {
        return Err("the command is for an earlier incarnation of this node");
    }
    Ok(())
}

/// Notifies the current coordinator that an action will not be executed.
#[derive(Clone)]
pub(super) struct CoordinatorNotifier {
    raft: Raft,
    peers: Peers,
    coordinator: coordinator::Handle,
}

impl CoordinatorNotifier {
    pub(super) fn new(raft: Raft, peers: Peers, coordinator: coordinator::Handle) -> Self {
        Self {
            raft,
            peers,
            coordinator,
        }
    }

    /// Sends the notification in the background, retrying while the same coordinator may be
    /// waiting.
    pub(super) fn notify_not_executed(&self, key: TransitionKey, why: String) {
        let this = self.clone();
        let leadership = this.raft.leadership();
        let term = leadership.borrow().term;
        tokio::spawn(async move {
            for _ in 0..MAX_NOTIFY_ATTEMPTS {
                // Also sleep before the first attempt: the coordinator may reissue the command, and
                // must not busy-loop.
                tokio::time::sleep(RETRY_INTERVAL).await;
                let now = *leadership.borrow();
                if now.term > term {
                    return;
                }
                if now.mine {
                    let event = coordinator::Event::CommandRejected { key, reason: why };
                    return this.coordinator.send(event);
                }
                let Some(leader) = now.leader else { continue };
                let request = PeerRequest::NotDone {
                    key: key.clone(),
                    why: why.clone(),
                };
                if let Ok(PeerResponse::Done) = this.peers.call(leader, &request).await {
                    return;
                }
            }
        });
    }

    /// Notifies the local coordinator of an isolated node.
    pub(super) fn notify_not_executed_locally(&self, key: TransitionKey, why: String) {
        let coordinator = self.coordinator.clone();
        tokio::spawn(async move {
            tokio::time::sleep(RETRY_INTERVAL).await;
            coordinator.send(coordinator::Event::CommandRejected { key, reason: why });
        });
    }
}

/// Delivers a command in the background. Delivery stops as soon as a term newer than `term` is
/// known or the target's incarnation changes.
pub(super) fn deliver_command(
    notifier: &CoordinatorNotifier,
    highest_term: &Arc<AtomicU64>,
    incarnations: &NodeIncarnations,
    (to, remote): (NodeId, Option<NodeName>),
    term: Term,
    command: executor::Command,
) {
    let (notifier, highest_term) = (notifier.clone(), Arc::clone(highest_term));
    let mut incarnations = incarnations.subscribe();
    let Some(incarnation) = incarnations.borrow().get(&to).copied() else {
        // Notify the coordinator now. When it issued the command, it already knew that the node was
        // offline. It may therefore never get another event that shows that the command will not
        // run.
        let why = format!("node {to} is offline: the command was not sent");
        return notifier.notify_not_executed(command.key().clone(), why);
    };
    let urgency = command_urgency(&command);
    let request = PeerRequest::Execute {
        life: incarnation,
        command,
        remote,
    };
    tokio::spawn(async move {
        let delivery = async {
            let _undelivered = BACKLOG.command(to, urgency);
            let mut rejections = 0;
            while highest_term.load(Ordering::Acquire) <= term.0 {
                match notifier.peers.call(to, &request).await {
                    Ok(PeerResponse::Refused(why)) => {
                        rejections += 1;
                        if rejections == MAX_REJECTIONS {
                            tracing::warn!(
                                peer = %to,
                                error = %why,
                                "node {to} rejected a command: {why}"
                            );
                            let PeerRequest::Execute { command, .. } = &request else {
                                return;
                            };
                            let why = format!("node {to} rejected the command: {why}");
                            return notifier.notify_not_executed(command.key().clone(), why);
                        }
                    }
                    Ok(_) => return,
                    // Keep retrying: the node may still respond until the failure detector declares
                    // it lost, which is when the coordinator gives up.
                    Err(e) => tracing::debug!(
                        peer = %to,
                        error = %e,
                        "failed to send a command to node {to}: {e}"
                    ),
                }
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
        };
        tokio::select! {
            () = delivery => {}
            _ = incarnations.wait_for(|now| now.get(&to) != Some(&incarnation)) => {
                tracing::debug!(
                    peer = %to,
                    "dropped a command for node {to}: its incarnation has ended"
                );
            }
        }
    });
}

/// Sends a request once, without retrying.
pub(super) fn send_once(peers: &Peers, to: NodeId, request: PeerRequest) {
    let peers = peers.clone();
    tokio::spawn(async move {
        if let Err(e) = peers.call(to, &request).await {
            tracing::debug!(peer = %to, error = %e, "failed to send a message to node {to}: {e}");
        }
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_commands_for_services_count_as_a_waiting_recovery() {
        let urgency = |class, task| {
            command_urgency(&executor::Command::Execute(executor::OperationCommand {
                term: Term(1),
                key: crate::result_writer::cleanup_key(),
                op: crate::terms::OpKey::new("rsc", task, 0),
                agent: crate::terms::AgentName::new(class, None, "agent"),
                node: "h1".into(),
                feature_set: String::new(),
                params: Vec::new(),
                pending: executor::PendingWriteMode::Report,
                shutdown_lock: None,
                queue_limit: None,
            }))
        };
        assert_eq!(urgency("systemd", "start"), Urgency::Always);
        assert_eq!(urgency("ocf", "notify"), Urgency::DuringRecovery);
        assert_eq!(urgency("stonith", "start"), Urgency::Never);
    }

    #[test]
    fn rejects_command_for_earlier_incarnation() {
        let lease = presence::LeaseSnapshot {
            held: true,
            incarnation: 7,
            ..presence::LeaseSnapshot::default()
        };
        assert_eq!(check_can_accept(&lease, 7), Ok(()));
        assert!(
            check_can_accept(&lease, 6).is_err(),
            "a command from before an isolation or a restart is rejected"
        );
        let isolated = presence::LeaseSnapshot {
            held: false,
            ..lease
        };
        assert!(check_can_accept(&isolated, 7).is_err());
    }
}
