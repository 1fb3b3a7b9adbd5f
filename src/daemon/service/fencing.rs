//! Operators' fencing requests and confirmations. Their results reach the coordinator as lifecycle
//! transitions, so that they survive the loss of the leader, and apply to one incarnation.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::timeout;

use super::Service;
use crate::cib::Command;
use crate::cib::status::node_state::{NodeState, OFF_INCARNATION_ATTRIBUTE};
use crate::fencer::Delegate;
use crate::fencer::{self, FencingOrder};
use crate::lifecycle::{
    FencingRequest, Hold, Proof, Record, Transition, is_awaited, joined_incarnation,
};
use crate::outcome::{Failure, check_accepted, write_failure};
use crate::raft::{Raft, propose_transition};
use crate::rpc::{PeerRequest, PeerResponse};
use crate::terms::{CrmExit, NodeId, NodeName};
use crate::xml::Element;

/// How long fencing waits for the log. An operator must be able to fence without quorum.
const BEGIN_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a client waits for the status to show the result.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(3);
/// Number of attempts to write a result; each lasts until Raft's deadline.
const END_ATTEMPTS: u32 = 3;

/// Returns the member's id if the fencing of this node is a lifecycle transition.
pub(crate) fn logged_target(raft: &Raft, target: &NodeName) -> Option<NodeId> {
    let state = raft.local();
    let member = state.member_named(target.as_str())?;
    let order = crate::fencing_log::order(raft).for_proof(member.role.runs_resources());
    (order == FencingOrder::Logged).then_some(member.id)
}

/// An operator's fencing between its two transitions.
#[derive(Debug, Clone)]
pub(crate) struct LoggedFencing {
    id: String,
    request: FencingRequest,
    /// The target's incarnation before any device has run.
    target_incarnation: Option<u64>,
    /// Whether the node is to stay off.
    is_off: bool,
}

impl LoggedFencing {
    /// Returns `None` unless the fencing is a lifecycle transition. `incarnation` is this node's.
    pub(crate) fn new(raft: &Raft, request: &fencer::Request, incarnation: u64) -> Option<Self> {
        let target = logged_target(raft, &request.target).filter(|_| request.action.kills())?;
        Some(Self {
            id: request.tag.clone(),
            request: FencingRequest {
                target,
                requester: raft.node(),
                incarnation,
                timeout_ms: result_timeout_ms(request),
                holds: Hold::Fencing,
            },
            is_off: request.action == fencer::Action::Off,
            target_incarnation: joined_incarnation(&raft.local().cib, target),
        })
    }

    /// Tells the coordinator to wait for the result. The fencing goes ahead even if that fails.
    pub(crate) async fn begin(&self, raft: &Raft) {
        let begin = Transition::BeginFencing(self.id.clone(), self.request.clone());
        let writes =
            async { tokio::join!(self.note_off(raft, true), propose_transition(raft, &begin)) };
        drop(timeout(BEGIN_TIMEOUT, writes).await);
    }

    /// If the result gets lost, the coordinator fences the node again, and must not switch it on.
    async fn note_off(&self, raft: &Raft, is_wanted: bool) {
        if let Some(incarnation) = self.target_incarnation.filter(|_| self.is_off) {
            let value = match is_wanted {
                true => incarnation.to_string(),
                false => String::new(),
            };
            let state = Element::new("node_state").with("id", self.request.target.to_string());
            let command = Command::modify("status", state.with(OFF_INCARNATION_ATTRIBUTE, value));
            drop(crate::incidents::write_status(raft, command).await);
        }
    }

    /// Writes the result: the delegate if this request has fenced the target.
    pub(crate) async fn end(self, raft: &Raft, delegate: Option<Delegate>) {
        let proof = delegate.map(|delegate| Proof {
            node: self.request.target,
            incarnation: self.target_incarnation,
            delegate,
        });
        let end = Transition::EndFencing(self.id, proof.clone());
        for _ in 0..END_ATTEMPTS {
            match propose_transition(raft, &end).await {
                Ok(response) => return await_settled(raft, response.index, proof).await,
                Err(e) => tracing::warn!(error = %e, "failed to record a fencing result: {e}"),
            }
        }
    }
}

/// Writes an operator's confirmation that this incarnation of a node is down.
pub(crate) async fn write_confirmation(
    raft: &Raft,
    node: NodeId,
    incarnation: Option<u64>,
) -> Result<(), Failure> {
    let proof = Proof {
        node,
        incarnation,
        delegate: Delegate::Operator,
    };
    let response = propose_transition(raft, &Transition::Confirm(proof.clone())).await;
    let response = response.map_err(write_failure)?;
    check_accepted(&response)?;
    await_settled(raft, response.index, Some(proof)).await;
    Ok(())
}

/// Waits briefly until the coordinator has entered the proof that was written at `index`.
async fn await_settled(raft: &Raft, index: u64, proof: Option<Proof>) {
    let Some(proof) = proof else { return };
    let mut states = raft.watch();
    let settled = states.wait_for(|state| {
        state.index >= index && !Record::read(&state.cib).proofs.contains(&proof)
    });
    drop(timeout(SETTLE_TIMEOUT, settled).await);
}

fn result_timeout_ms(request: &fencer::Request) -> u64 {
    request.timeout_ms.saturating_mul(2).max(10_000)
}

fn unknown_result() -> fencer::Failure {
    let text = "timed out waiting for the result: it is unknown whether the node was fenced";
    fencer::Failure::TimedOut(text.into())
}

impl Service {
    /// Fences a node for a client, and waits for the result.
    pub(super) async fn fence(&self, request: fencer::Request) -> Result<(), fencer::Failure> {
        // Only one fencer can merge two requests.
        if let Some(target) =
            logged_target(&self.raft, &request.target).filter(|_| request.action.kills())
            && let Some(peer) = Record::read(&self.local_cib()).operator_fencing_node(target)
            && peer != self.me
            && self.raft.responds(peer).await
        {
            return self.fence_through(peer, request).await;
        }
        // This node would not live to record its own fencing.
        if request.target == self.name && request.action.kills() {
            let members = Arc::clone(&self.raft.local().members);
            for id in members.keys().filter(|id| **id != self.me) {
                if self.raft.responds(*id).await {
                    return self.fence_through(*id, request).await;
                }
            }
        }
        self.fence_from_here(request).await
    }

    async fn fence_through(
        &self,
        peer: NodeId,
        request: fencer::Request,
    ) -> Result<(), fencer::Failure> {
        let limit = Duration::from_millis(result_timeout_ms(&request));
        let request = PeerRequest::Fence(request);
        match timeout(limit, self.peers.call(peer, &request)).await {
            Ok(Ok(PeerResponse::Done)) => Ok(()),
            Ok(Ok(PeerResponse::Refused(why))) => Err(fencer::Failure::Failed(why)),
            _ => Err(unknown_result()),
        }
    }

    /// Runs the operation on this node's fencer, which delivers the result through the router.
    pub(super) async fn fence_from_here(
        &self,
        mut request: fencer::Request,
    ) -> Result<(), fencer::Failure> {
        request.tag = format!("admin-{}", uuid::Uuid::new_v4());
        let limit = Duration::from_millis(result_timeout_ms(&request)) + BEGIN_TIMEOUT;
        let logged = LoggedFencing::new(&self.raft, &request, self.presence.snapshot().incarnation);
        let ((done, outcome), (reply, result)) = (oneshot::channel(), oneshot::channel());
        (self.shared.waiting.lock().expect("lock is not poisoned"))
            .insert(request.tag.clone(), done);
        let (raft, fencer) = (self.raft.clone(), self.fencer.clone());
        // The result is recorded even if the client has left.
        let recorded = tokio::spawn(async move {
            if let Some(logged) = &logged {
                logged.begin(&raft).await;
            }
            let earlier = fencer.history();
            let command = Box::new(fencer::Command::Fence(request));
            fencer.send(fencer::Event::Command(command)).await;
            let Ok((op, fencer::Outcome { delegate, result })) = outcome.await else {
                return;
            };
            // The result of an earlier operation may be about an earlier incarnation.
            let is_proof = result.is_ok() && earlier.iter().all(|it| it.op != op);
            let has_failed = !matches!(result, Ok(()) | Err(fencer::Failure::TimedOut(_)));
            let _ = reply.send(result);
            if let Some(logged) = logged {
                let delegate = delegate.unwrap_or(Delegate::Device);
                // A confirmation is a transition of its own.
                let is_proof = is_proof && delegate != Delegate::Operator;
                if has_failed {
                    logged.note_off(&raft, false).await;
                }
                logged.end(&raft, is_proof.then_some(delegate)).await;
            }
        });
        let Ok(Ok(result)) = timeout(limit, result).await else {
            return Err(unknown_result());
        };
        drop(timeout(SETTLE_TIMEOUT, recorded).await);
        result
    }

    /// Implements `crm node clearstate`.
    pub(super) async fn confirm_down(&self, node: &str, client: String) -> Result<(), Failure> {
        let target = match self.find_lost_remote(node)? {
            Some(remote) => remote,
            None => self.confirm_member_down(node, &client).await?,
        };
        // The fencer adds the confirmation to its history, and ends the operations that it replaces.
        let command = Box::new(fencer::Command::Confirm { target, client });
        self.fencer.send(fencer::Event::Command(command)).await;
        Ok(())
    }

    async fn confirm_member_down(&self, node: &str, client: &str) -> Result<NodeName, Failure> {
        let id = self.resolve_member(node)?;
        let name = self.member_name(id);
        if self.raft.two_node().is_some_and(|now| now.peer == id) {
            let done = self.raft.confirm_peer_down(id, client);
            done.map_err(|why| (CrmExit::UNSAFE, format!("`{node}`: {why}")))?;
        } else if logged_target(&self.raft, &name).is_some() {
            self.require_majority()?;
            let state = self.raft.barrier().await.map_err(write_failure)?;
            self.check_manual_confirmation(node, id).await?;
            let incarnation = joined_incarnation(&state.cib, id);
            let written = write_confirmation(&self.raft, id, incarnation).await;
            written.map_err(|(exit, why)| (exit, format!("`{node}`: {why}")))?;
        } else {
            self.check_manual_confirmation(node, id).await?;
        }
        Ok(name)
    }

    /// Returns the remote node with this name, if any. Fails if the remote node is connected,
    /// because an operator must not confirm a connected node as fenced.
    fn find_lost_remote(&self, name: &str) -> Result<Option<NodeName>, Failure> {
        let cib = self.local_cib();
        let remotes = crate::remote::remote_node_hosts(&cib);
        let Some((node, host)) = remotes.into_iter().find(|(node, _)| node.as_str() == name) else {
            return Ok(None);
        };
        let states = NodeState::all(&cib);
        let is_up = |host: &NodeName| {
            let mut states = states.iter();
            states.any(|state| state.name == host.as_str() && state.is_active())
        };
        match host.filter(is_up) {
            None => Ok(Some(node)),
            Some(host) => Err((
                CrmExit::UNSAFE,
                format!(
                    "`{node}` is up ({host} is connected to it), so it cannot be confirmed as \
                     powered off: power it off first, or fence it (`stonith_admin --fence {node}`)"
                ),
            )),
        }
    }

    /// Rejects a manual fencing confirmation for a node that is up: its resources would be started
    /// a second time.
    async fn check_manual_confirmation(&self, node: &str, id: NodeId) -> Result<(), Failure> {
        let cib = self.local_cib();
        let states = NodeState::all(&cib);
        let active = states
            .iter()
            .any(|state| state.id == id.to_string() && state.is_active());
        // Without fencing, a node that the CIB shows as active may be down. If a lost node keeps
        // its resources, it stays active until an operator confirms that it is powered off.
        let fences = crate::clock::effective_options(&cib).fencing_enabled();
        let is_awaited = crate::coordinator::state_of(&cib, id).is_some_and(is_awaited);
        let is_up = active && (fences && !is_awaited || self.raft.responds(id).await);
        if is_up && id != self.me && !self.raft.responds(id).await {
            let why = format!(
                "`{node}` does not respond, but does not count as lost yet; try again after the node-loss-timeout"
            );
            return Err((CrmExit::UNSAFE, why));
        }
        if id == self.me || is_up {
            let why = format!(
                "`{node}` is up, so it cannot be confirmed as powered off: its resources would \
                 also be started elsewhere; power it off first, or fence it (`crm node fence \
                 {node}`)"
            );
            return Err((CrmExit::UNSAFE, why));
        }
        Ok(())
    }
}
