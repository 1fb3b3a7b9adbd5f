//! Conversions between the types of the node's components. Pure, and shared by the daemon and the
//! simulation so that both run the same code.

use crate::cib::Cib;
use crate::coordinator::{self, FencingFailureReason, PeerLiveness};
use crate::executor::{self, PendingWriteMode};
use crate::fencer;
use crate::fencer::Delegate;
use crate::graph::Task;
use crate::policy::EffectiveOptions;
use crate::presence::{LeaseSnapshot, PeerState, Startup};
use crate::seeded::{Bug, seeded};
use crate::terms::{Disks, LeaseExpiryPolicy, NodeId, NodeName, Term, TransitionKey, Verb};

/// The coordinator's name as a client of the fencer and of the CIB.
pub(crate) const COORDINATOR_CLIENT: &str = "coordinator";

/// Converts a failure detector state for the coordinator.
pub(crate) fn convert_peer_state(state: PeerState) -> PeerLiveness {
    match state {
        PeerState::Alive { incarnation } => PeerLiveness::Alive { incarnation },
        PeerState::Suspect { heard } => PeerLiveness::Suspect { heard },
        PeerState::Lost { .. } if seeded(Bug::SilenceIsProof) => PeerLiveness::Expired,
        PeerState::Lost { heard } => PeerLiveness::Silent { heard },
        PeerState::Expired => PeerLiveness::Expired,
    }
}

/// How a node's incarnation began, for the coordinator.
pub(crate) fn startup_event(id: NodeId, Startup { boot, resumed }: Startup) -> coordinator::Event {
    coordinator::Event::Startup(id, coordinator::Startup { boot, resumed })
}

/// Whether resources keep running without a lease. The CIB must allow it, and the leader must have
/// known about that setting when it granted the lease (`may_keep`).
pub(crate) fn keeps_running_without_lease(options: &EffectiveOptions, may_keep: bool) -> bool {
    may_keep && options.runs_without_quorum()
}

/// Returns this node's lease-expiry policy for the leader. The guard process must receive the
/// policy before the leader does.
pub(crate) fn lease_expiry_policy(
    options: &EffectiveOptions,
    watchdog_ms: u64,
    disks: Disks,
) -> LeaseExpiryPolicy {
    LeaseExpiryPolicy {
        lets_go: !options.runs_without_quorum(),
        watchdog_ms,
        disks,
    }
}

/// Whether the local CIB shows that this incarnation has joined. Until then, the node's history
/// describes an earlier incarnation. That incarnation may have been fenced, and its resources may
/// have been recovered elsewhere.
pub fn has_joined(cib: &Cib, me: NodeId, incarnation: Option<u64>) -> bool {
    let Some(incarnation) = incarnation.map(|incarnation| incarnation.to_string()) else {
        return false;
    };
    coordinator::state_of(cib, me).is_some_and(|state| {
        state.get("incarnation") == Some(incarnation.as_str())
            && state.get("fenced-incarnation") != Some(incarnation.as_str())
    })
}

/// Returns the overlay: the local CIB of a node without quorum. The node's resources keep running
/// only if the leader expects them to (`may_keep`).
pub(crate) fn no_quorum_overlay(
    cib: &Cib,
    options: &EffectiveOptions,
    me: NodeId,
    may_keep: bool,
) -> Cib {
    let overlay = coordinator::isolated_cib(cib, me);
    if options.runs_without_quorum() && !may_keep {
        coordinator::with_all_resources_stopped(&overlay)
    } else {
        overlay
    }
}

/// Returns the states of all nodes for a coordinator with a new authority. This node's own state is
/// included, because the coordinator has discarded its earlier peer states and plans nothing until
/// it knows every node.
pub(crate) fn all_peer_states(me: NodeId, view: &LeaseSnapshot) -> Vec<(NodeId, PeerState)> {
    let own = PeerState::Alive {
        incarnation: view.incarnation,
    };
    let others = view.peers.iter().map(|(id, state, _)| (*id, *state));
    std::iter::once((me, own)).chain(others).collect()
}

/// Builds the coordinator's request to the fencer.
pub(crate) fn fence_request(
    key: &TransitionKey,
    term: Term,
    target: NodeName,
    action: fencer::Action,
    timeout_ms: u64,
    delay_ms: u64,
) -> fencer::Request {
    let delay = match delay_ms {
        0 => fencer::PriorityDelay::None,
        ms => fencer::PriorityDelay::Add(ms),
    };
    fencer::Request {
        term: Some(term),
        target,
        action,
        timeout_ms,
        delay,
        client: COORDINATOR_CLIENT.into(),
        allow_self: false,
        tag: key.to_string(),
        tolerance_ms: 0,
    }
}

/// Converts the result of fencing that the coordinator requested. Returns `None` for other clients'
/// requests.
pub(crate) fn fencing_result_event(
    request: &fencer::Request,
    outcome: fencer::Outcome,
) -> Option<coordinator::Event> {
    let key = request.tag.parse::<TransitionKey>().ok()?;
    let result = match outcome.result {
        Err(_) if seeded(Bug::FenceFailureIsSuccess) => Ok("nobody".into()),
        Ok(()) => Ok(outcome.delegate.unwrap_or(Delegate::Device)),
        Err(reason @ fencer::Failure::NoDevice(_)) => {
            Err(FencingFailureReason::NoDevice(reason.to_string()))
        }
        Err(reason) => Err(FencingFailureReason::Failed(reason.to_string())),
    };
    Some(coordinator::Event::FencingResult { key, result })
}

/// Converts a node-level request to an executor command, or returns `None` if the executor does not
/// handle it.
pub(crate) fn node_action_command(
    term: Term,
    key: TransitionKey,
    request: coordinator::NodeLevelAction,
) -> Option<executor::Command> {
    match request {
        coordinator::NodeLevelAction::Shutdown => None,
        coordinator::NodeLevelAction::DeleteHistory(rsc) => {
            let rsc = rsc.into();
            Some(executor::Command::Forget { term, rsc, key })
        }
        coordinator::NodeLevelAction::ReportOutcome(op) => {
            Some(executor::Command::Account { term, op, key })
        }
    }
}

/// Converts a graph action to an executor command.
pub(crate) fn executor_command(
    action_command: &coordinator::ActionCommand,
) -> Option<executor::Command> {
    let action = &action_command.action;
    if action.task == Verb::Cancel {
        return Some(executor::Command::Cancel {
            term: action_command.term,
            op: action.cancels()?,
            key: action_command.key.clone(),
        });
    }
    // A new coordinator must know which operations may have started. Monitors and notifications
    // change nothing, so they need no pending entry.
    let pending = match action.task {
        Task::Resource(Verb::Monitor | Verb::Notify) => PendingWriteMode::None,
        _ => PendingWriteMode::Report,
    };
    let command = executor::OperationCommand::from_action(
        action_command.term,
        action_command.key.clone(),
        action,
        pending,
    );
    let queue_limit = action_command.queue_limit;
    command
        .map(|it| executor::OperationCommand { queue_limit, ..it })
        .map(executor::Command::Execute)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn history_of_earlier_incarnation_is_not_trusted() {
        let text = r#"<cib><configuration/><status>
            <node_state id="2" uname="h2" incarnation="7" fenced-incarnation="6"/></status></cib>"#;
        let cib = Cib::parse(text, &crate::xml::Limits::default()).expect("a CIB");
        let joined = |incarnation| has_joined(&cib, NodeId(2), incarnation);
        assert!(joined(Some(7)));
        assert!(
            !joined(Some(8)),
            "this incarnation has a lease but has not joined"
        );
        assert!(!joined(None), "the node has never had a lease");
        let fenced = text.replace("\"6\"", "\"7\"");
        let cib = Cib::parse(&fenced, &crate::xml::Limits::default()).expect("a CIB");
        assert!(
            !super::has_joined(&cib, NodeId(2), Some(7)),
            "this incarnation was fenced"
        );
    }

    #[test]
    fn new_authority_gets_state_of_local_node() {
        let view = LeaseSnapshot {
            incarnation: 7,
            peers: vec![(NodeId(2), PeerState::Expired, 900)],
            ..LeaseSnapshot::default()
        };
        let own = PeerState::Alive { incarnation: 7 };
        let states = all_peer_states(NodeId(1), &view);
        assert_eq!(states, [(NodeId(1), own), (NodeId(2), PeerState::Expired)]);
    }
}
