//! Two-node mode without a witness. Raft requests fencing of the peer and the fencer performs it.
//! Local resources keep running until the fencing result is known, and the coordinator is then told
//! how the loss was proven.

use crate::cib::Cib;
use crate::coordinator;
use crate::coordinator::ownership::{self, LeaseExpiryAction};
use crate::fencer::Delegate;
use crate::fencer::{self, RaceDelay};
use crate::graph::{Action, Graph, Task};
use crate::policy::{self, EffectiveOptions, facts::Facts};
use crate::raft::TwoNodePhase as Phase;
use crate::terms::{NodeId, NodeName, Role, Verb, span};

use super::devices;

/// The client name that Raft uses with the fencer.
const RAFT_FENCING_CLIENT: &str = "two-node";
/// The lead in milliseconds that wins a fence race. It must exceed the time that a real device
/// takes to log in and cut the power.
const HEAD_START_MS: u64 = 10_000;
/// How much of its lead a node may lose by being late before it has missed its turn.
const TURN_TOLERANCE_MS: u64 = 2_000;
/// Default fencing timeout, in milliseconds.
const DEFAULT_FENCING_TIMEOUT_MS: u64 = 60_000;

/// The state of the interfaces on which this node reaches its peer.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ClusterLink {
    /// One of them works, or their state is unknown.
    #[default]
    Up,
    /// None works. With a direct cable, the fault may be the peer's.
    Down,
    /// Clients cannot reach this node either: an interface without a carrier has a further address, or
    /// the default gateway does not respond.
    DownForClients,
    /// None works, and neither does any interface on which this node could serve a virtual IP.
    Useless,
}

/// The two nodes, when the peer has stopped responding.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Race<'a> {
    pub(crate) me: (NodeId, &'a NodeName),
    pub(crate) peer: (NodeId, &'a NodeName),
    pub(crate) peer_was_leader: bool,
    /// Whether its power device reports the peer as off, so that it cannot fence this node.
    pub(crate) peer_is_off: bool,
    /// Time since the loss timeout ended. A stall or a failed attempt makes a node late.
    pub(crate) late_ms: u64,
    pub(crate) link: ClusterLink,
}

/// Builds the fencing request that the policy engine would schedule if the peer were lost,
/// including its delay.
///
/// # Errors
/// Why the peer must not be fenced.
pub(crate) fn build_fence_request(
    cib: &Cib,
    input: &policy::Input,
    race: Race<'_>,
    number: u64,
) -> Result<fencer::Request, &'static str> {
    // The peer has probably lost its carrier to the same switch, and its services are intact.
    if race.link == ClusterLink::Useless && !race.peer_is_off {
        return Err("this node has no carrier, so it could serve no client");
    }
    let (peer, name) = race.peer;
    let lost = coordinator::with_node_lost(cib, peer);
    let alone = policy::schedule(lost.root(), input);
    let policy::Outcome { graph, facts, .. } = &alone;
    let fencing = find_fencing(graph, name);
    if fencing.is_none() {
        check_fencing_for_quorum(cib, facts, race.peer)?;
    }
    let priority_ms = priority_delay_ms(fencing);
    let head_start_ms = match race.peer_is_off {
        true => 0,
        false => head_start_ms(cib, input, race, priority_ms, &alone),
    };
    Ok(fencer::Request {
        term: None,
        target: name.clone(),
        action: facts.options.fencing_action,
        timeout_ms: match graph.fencing_timeout.ms {
            0 => DEFAULT_FENCING_TIMEOUT_MS,
            ms => ms,
        },
        delay: match priority_ms + head_start_ms {
            0 => fencer::PriorityDelay::None,
            ms => fencer::PriorityDelay::Add(ms),
        },
        client: RAFT_FENCING_CLIENT.into(),
        allow_self: false,
        tag: format!("{RAFT_FENCING_CLIENT}-{number}"),
        tolerance_ms: 0,
    })
}

fn find_fencing<'a>(graph: &'a Graph, target: &NodeName) -> Option<&'a Action> {
    graph.actions().find(|action| {
        action.task == Task::Fence
            && action.fencing_op().is_some_and(fencer::Action::kills)
            && action.node.as_ref().is_some_and(|it| it.name == *target)
    })
}

fn priority_delay_ms(fencing: Option<&Action>) -> u64 {
    span::ms_or_zero(fencing.and_then(|it| it.meta("priority_fencing_delay")))
}

/// Decides about a peer that the policy engine would not fence. If it was shutting down and its
/// notice never came, only fencing gives this node quorum. That is allowed where it can stop no
/// service and disturb no maintenance.
fn check_fencing_for_quorum(
    cib: &Cib,
    facts: &Facts,
    (peer, name): (NodeId, &NodeName),
) -> Result<(), &'static str> {
    let node = facts.nodes.iter().find(|it| it.name == *name);
    let runs_service = |node: &policy::facts::Node| {
        (node.running.iter()).any(|it| !facts.rscs[*it].flags.fence_device)
    };
    let mut resources = facts.rscs.iter().peekable();
    if !facts.options.fencing_enabled {
        Err("fencing is disabled")
    } else if facts.options.maintenance_mode || node.is_some_and(|it| it.maintenance) {
        Err("nothing is fenced during maintenance")
    } else if resources.peek().is_some() && !resources.any(|it| it.flags.managed) {
        Err("nothing is fenced while no resource is managed")
    } else if node.is_some_and(runs_service) || owns_unmanaged_resource(cib, peer) {
        Err("it has shut down and left resources running")
    } else {
        Ok(())
    }
}

/// Whether the ownership record has a resource on this node that no shutdown stops.
pub(crate) fn owns_unmanaged_resource(cib: &Cib, node: NodeId) -> bool {
    let node = node.to_string();
    let mut commitments = ownership::owners_on(cib, &node).filter_map(|it| it.commitment());
    commitments.any(|it| it.on_loss == LeaseExpiryAction::Keep)
}

/// Whether this node would take over nothing, and the peer would run more services alone. Losing
/// the race then delays no recovery, and winning it would stop services.
fn is_useless_alone(
    cib: &Cib,
    input: &policy::Input,
    race: Race<'_>,
    alone: &policy::Outcome,
) -> bool {
    fn services_on<'a>(
        outcome: &'a policy::Outcome,
        name: &'a NodeName,
    ) -> impl Iterator<Item = &'a policy::facts::Rsc> {
        let facts = &outcome.facts;
        let placed = outcome.placed.iter();
        let here = placed.filter(move |(_, at)| at.is_some_and(|at| facts.nodes[at].name == *name));
        here.map(|(rsc, _)| &facts.rscs[*rsc])
            .filter(|it| !it.flags.fence_device)
    }
    let is_here = |at: &policy::NodeIdx| alone.facts.nodes[*at].name == *race.me.1;
    let takes_over = services_on(alone, race.me.1).any(|it| !it.active.iter().any(is_here));
    let promotes = alone
        .graph
        .actions()
        .any(|it| it.task == Task::Resource(Verb::Promote));
    if takes_over || promotes {
        return false;
    }
    let peer_alone = policy::schedule(coordinator::with_node_lost(cib, race.me.0).root(), input);
    services_on(alone, race.me.1).count() < services_on(&peer_alone, race.peer.1).count()
}

/// Whether the peer has more promoted instances than this node, or as many and more services.
fn is_peer_busier(facts: &Facts, race: Race<'_>) -> bool {
    let load = |name: &NodeName| {
        let node = facts.nodes.iter().filter(|it| it.name == *name);
        let running = node.flat_map(|it| &it.running).map(|it| &facts.rscs[*it]);
        let services = running.filter(|it| !it.flags.fence_device);
        let promoted = services.clone().filter(|it| it.role == Role::Promoted);
        (promoted.count(), services.count())
    };
    load(race.me.1) < load(race.peer.1)
}

/// Returns how long this node waits, beyond the configured delays, so that a fence race has one
/// winner. Both nodes compare the same two delays. // rules/cluster §16.4
fn head_start_ms(
    cib: &Cib,
    input: &policy::Input,
    race: Race<'_>,
    priority_ms: u64,
    alone: &policy::Outcome,
) -> u64 {
    let delay = |by: &NodeName, target: &NodeName| {
        RaceDelay::against(target, &devices::fencer_config_event(cib, by, input, |_| 0))
    };
    let (own, peers) = (delay(race.me.1, race.peer.1), delay(race.peer.1, race.me.1));
    if own.is_uncertain || peers.is_uncertain {
        return 0;
    }
    let peers_priority_ms =
        match EffectiveOptions::evaluate(cib, input).span_ms("priority-fencing-delay") {
            0 => 0,
            _ => {
                let lost = coordinator::with_node_lost(cib, race.me.0);
                let graph = policy::schedule(lost.root(), input).graph;
                priority_delay_ms(find_fencing(&graph, race.me.1))
            }
        };
    let own_ms = own.total_ms.saturating_add(priority_ms);
    let peers_ms = peers.total_ms.saturating_add(peers_priority_ms);
    let (configured_lead_ms, is_slower) = (own_ms.abs_diff(peers_ms), own_ms > peers_ms);
    // An agent's `delay` names the winner, but may be too short to decide the race.
    let lead_ms = match configured_lead_ms == 0 || own.agent_ms != peers.agent_ms {
        true => configured_lead_ms.max(HEAD_START_MS),
        false => configured_lead_ms,
    };
    let yields = is_useless_alone(cib, input, race, alone)
        || match race.link {
            ClusterLink::Up => false,
            // Configured delays say which node is to survive the failure of a direct cable.
            ClusterLink::Down => configured_lead_ms == 0 && is_peer_busier(&alone.facts, race),
            ClusterLink::DownForClients | ClusterLink::Useless => true,
        };
    match is_slower || configured_lead_ms == 0 && race.peer_was_leader {
        true => lead_ms - configured_lead_ms + wait_for_turn_ms(race.late_ms, lead_ms, false),
        false => wait_for_turn_ms(race.late_ms, lead_ms, yields),
    }
}

/// The two nodes take turns, each as long as the winner's lead. A node that is late for its turn
/// waits for its next one, because the peer may be fencing it in between. So does a node that
/// `yields` its first turn, which needs no agreement with the peer.
fn wait_for_turn_ms(late_ms: u64, lead_ms: u64, yields: bool) -> u64 {
    let turn_ms = lead_ms.max(HEAD_START_MS);
    let round_ms = turn_ms.saturating_mul(2);
    match late_ms % round_ms {
        _ if yields && late_ms < round_ms => round_ms - late_ms,
        elapsed_ms if elapsed_ms <= turn_ms - HEAD_START_MS + TURN_TOLERANCE_MS => 0,
        elapsed_ms => round_ms - elapsed_ms,
    }
}

/// Returns the result of fencing that Raft requested: the request number, the delegate or error,
/// and whether it was confirmed manually. Returns `None` for other clients' requests.
pub fn raft_fencing_result(
    request: &fencer::Request,
    outcome: &fencer::Outcome,
) -> Option<(u64, Result<String, String>, bool)> {
    let number = request.tag.strip_prefix(RAFT_FENCING_CLIENT)?;
    let number = number.strip_prefix('-')?.parse().ok()?;
    let delegate = outcome.delegate.clone().unwrap_or(Delegate::Device);
    let result = match &outcome.result {
        Ok(()) => Ok(delegate.encode()),
        Err(reason) => Err(reason.to_string()),
    };
    Some((number, result, delegate == Delegate::Operator))
}

/// Whether this node keeps its resources running without a lease. It does so while it is unknown
/// which of the two nodes is down, and while this node is the only voter. This is safe because the
/// peer does not take over any resource until it has fenced this node.
pub(crate) fn keeps_resources_running(phase: Phase) -> bool {
    matches!(
        phase,
        Phase::Together | Phase::Fencing | Phase::Deciding | Phase::Alone
    )
}

#[cfg(test)]
mod tests;
