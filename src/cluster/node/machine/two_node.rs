//! Two-node mode: passes Raft's fencing requests to the fencer, and the proven loss of the peer to
//! the coordinator.

use super::{Effect, Machine, Now};
use crate::coordinator;
use crate::fencer;
use crate::fencer::Delegate;
use crate::node::two_node;
use crate::raft::TwoNodeRequest;
use crate::terms::NodeId;
use crate::xml::Element;

/// How much longer than the loss timeout the peer may have been silent when its fencing is requested.
const SILENCE_MARGIN_MS: u64 = 1_000;

/// What a node knows about its peer.
#[derive(Debug, Default)]
pub(super) struct TwoNodeState {
    /// The peer loss last reported to the coordinator.
    reported_peer_loss: Option<u64>,
    /// The previous daemon kept its resources running without a lease, and this one has not heard
    /// from the peer yet.
    pub(super) keeps_while_waiting: bool,
    /// The count of the last [`super::Event::PeerRestarts`].
    peer_restarts: u64,
    /// The peer was being fenced at the last tick.
    is_fencing_peer: bool,
    /// The peer's power device reports it as off.
    pub(super) is_peer_off: bool,
    is_shutting_down: bool,
}

impl Machine {
    /// Continues the decision of the previous daemon in this boot to keep the resources running
    /// without a lease, until the peer responds. The peer cannot have taken them over without
    /// fencing this node.
    pub fn keep_running_while_waiting(&mut self) {
        self.two_node.keeps_while_waiting = true;
    }

    /// Call this when the node begins to shut down.
    pub fn begin_shutdown(&mut self) {
        self.two_node.is_shutting_down = true;
    }

    /// A node that is shutting down would fence its only successor, which then waits for it.
    pub(super) fn spares_peer(&self) -> bool {
        self.two_node.is_shutting_down && !self.two_node.is_peer_off
    }

    /// Whether local resources keep running because it is unknown which of two nodes is down.
    pub(super) fn keeps_running_in_two_node(&self, now: &Now) -> bool {
        now.presence.may_keep
            && now.two_node.is_some_and(|phase| {
                self.two_node.keeps_while_waiting || two_node::keeps_resources_running(phase)
            })
    }

    pub(super) fn on_two_node_request(
        &self,
        now: &Now,
        two_node_request: TwoNodeRequest,
        overdue_ms: u64,
        link: two_node::ClusterLink,
        effects: &mut Vec<Effect>,
    ) {
        let TwoNodeRequest::Fence { number, peer, led } = two_node_request;
        let Some(member) = self.members.iter().find(|m| m.id == peer) else {
            return;
        };
        if self.spares_peer() {
            let why = "this node is shutting down".into();
            return effects.push(Effect::PeerFenced(number, Err(why), false));
        }
        let race = two_node::Race {
            me: (self.settings.me, &self.settings.name),
            peer: (peer, &member.name),
            peer_was_leader: led,
            peer_is_off: self.two_node.is_peer_off,
            late_ms: overdue_ms,
            link,
        };
        let mut request =
            match two_node::build_fence_request(&now.cib, &now.policy_input(), race, number) {
                Ok(request) => request,
                Err(why) => {
                    return effects.push(Effect::PeerFenced(number, Err(why.into()), false));
                }
            };
        // An earlier fencing counts if the peer has been silent since it ended.
        request.tolerance_ms = self.takeover.loss_ms + overdue_ms + SILENCE_MARGIN_MS;
        // Configure the fencer with this node as its only peer, because no other node can run the
        // device. Configure no watchdogs, because watchdog fencing does not apply in two-node mode.
        let me = [self.settings.name.clone()].into_iter().collect();
        effects.push(Effect::Fencer(fencer::Event::Peers(me)));
        self.configure_fencer(now, effects);
        let command = Box::new(fencer::Command::Fence(request));
        effects.push(Effect::Fencer(fencer::Event::Command(command)));
    }

    /// Two-node mode: tells the fencer that the peer has restarted. The CIB does not show that
    /// until both nodes have committed a write.
    pub(super) fn on_peer_restarts(&mut self, peer: NodeId, count: u64, effects: &mut Vec<Effect>) {
        if std::mem::replace(&mut self.two_node.peer_restarts, count) != count
            && let Some(member) = self.members.iter().find(|m| m.id == peer)
        {
            effects.push(Effect::Fencer(fencer::Event::TargetRestarted(
                member.name.clone(),
            )));
        }
    }

    /// Two-node mode: withdraws a fencing request that is no longer needed. The peer may restart
    /// during the request's fencing delay, or this node may begin to shut down.
    pub(super) fn withdraw_obsolete_fencing(&mut self, now: &Now, effects: &mut Vec<Effect>) {
        use crate::raft::TwoNodePhase::{Alone, Deciding, Fencing};
        let was_fencing = std::mem::replace(
            &mut self.two_node.is_fencing_peer,
            now.two_node == Some(Fencing),
        );
        let has_ended = was_fencing && !matches!(now.two_node, Some(Fencing | Deciding | Alone));
        if has_ended || self.two_node.is_fencing_peer && self.spares_peer() {
            self.withdraw_peer_fencing(effects);
        }
    }

    /// Two-node mode: cancels the fencing of the peer, unless the fence agent is already running.
    pub(super) fn withdraw_peer_fencing(&self, effects: &mut Vec<Effect>) {
        let peers = self.members.iter().filter(|it| it.id != self.settings.me);
        effects.extend(peers.map(|it| Effect::Fencer(fencer::Event::Withdraw(it.name.clone()))));
    }

    /// Two-node mode: tells the coordinator about the peer loss that Raft recorded. The coordinator
    /// has just gained its authority as a result of that loss.
    pub(super) fn report_lost_peer(&mut self, now: &Now, effects: &mut Vec<Effect>) {
        let Some(loss) = &now.lost_peer else {
            return;
        };
        // Report it only once, because the peer may rejoin.
        if self.two_node.reported_peer_loss.replace(loss.number) == Some(loss.number) {
            return;
        }
        let Some(member) = self.members.iter().find(|m| m.id == loss.peer) else {
            return;
        };
        let states = self.cib.status().into_iter().flat_map(Element::children);
        let is_down = states
            .filter(|s| s.is("node_state") && s.id() == Some(loss.peer.to_string().as_str()))
            .any(|s| s.get("expected") == Some("down"));
        // A shutdown notice gives up a vote, and proves nothing about resources that no shutdown
        // stops. The policy then treats the peer like any lost node.
        if !is_down
            && Delegate::from(loss.by.as_str()) == Delegate::Shutdown
            && two_node::owns_unmanaged_resource(&self.cib, loss.peer)
        {
            return;
        }
        if !is_down {
            let (target, by) = (member.name.clone(), loss.by.as_str().into());
            effects.push(Effect::Coordinator(coordinator::Event::FencingNotice {
                target,
                delegate: by,
            }));
        }
        // Planning waits for each member's state, and the failure detector first gives a daemon that
        // has exited time to restart.
        if now.presence.peers.iter().all(|it| it.0 != loss.peer) {
            let state = coordinator::PeerLiveness::Suspect { heard: false };
            effects.push(Effect::Coordinator(coordinator::Event::Peer(
                loss.peer, state,
            )));
        }
    }
}
