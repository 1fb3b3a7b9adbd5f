//! The leader detects permanently lost voters and promotes learners to replace them.

use std::collections::BTreeSet;

use super::route::Router;
use crate::cib::Cib;
use crate::clock::{self, Mono};
use crate::coordinator::CommandAuthority;
use crate::presence::PeerState;
use crate::raft::{ClusterChange, ObservedMember, next_voter_replacement};
use crate::terms::NodeId;
use crate::xml::Element;

/// Interval between checks, in milliseconds; long enough for a role change to complete.
const CHECK_INTERVAL_MS: u64 = 5_000;
/// The cluster option that sets how long a voter may be offline before it is replaced.
const DELAY_OPTION: &str = "voter-replace-after";
/// The node attribute that names a failure domain.
const FAULT_DOMAIN_ATTRIBUTE: &str = "fault-domain";

impl Router {
    /// Changes at most one member's role, if a voter needs replacing.
    pub(super) fn check_voter_replacement(&mut self, now: Mono) {
        if now < self.voter_check_at
            || !matches!(self.node.authority(), CommandAuthority::Leader(_))
        {
            return;
        }
        self.voter_check_at = now.plus(CHECK_INTERVAL_MS);
        let delay_ms = clock::effective_options(self.node.cib()).span_ms(DELAY_OPTION);
        let state = self.raft.local();
        let voters: BTreeSet<NodeId> = state
            .members
            .values()
            .filter(|m| m.role.votes())
            .map(|m| m.id)
            .collect();
        // One change at a time: wait until the voter set matches the configured roles.
        if delay_ms == 0 || self.raft.voters() != [voters] {
            return;
        }
        let view = self.presence.snapshot();
        let silent_ms = |id: NodeId| {
            if id == self.me {
                return Some(0);
            }
            let (_, state, ms) = view.peers.iter().find(|(peer, ..)| *peer == id)?;
            Some(match state {
                PeerState::Alive { .. } => 0,
                _ => (*ms).max(1),
            })
        };
        let observed = state.members.values().filter_map(|m| {
            Some(ObservedMember {
                id: m.id,
                role: m.role,
                domain: fault_domain_of(self.node.cib(), m.id),
                silent_ms: silent_ms(m.id)?,
            })
        });
        let observed: Vec<ObservedMember> = observed.collect();
        if observed.len() < state.members.len() {
            return; // The failure detector has no state for some members yet.
        }
        let Some((id, role)) = next_voter_replacement(&observed, delay_ms) else {
            return;
        };
        let name = super::route::member_name(&state.members, id);
        tracing::warn!(
            node = %name,
            "a voter has been offline for longer than {DELAY_OPTION}: changing the role of {name} to \
             {role}"
        );
        let raft = self.raft.clone();
        tokio::spawn(async move {
            if let Err(e) = raft.change(ClusterChange::SetRole { id, role }).await {
                tracing::warn!(node = %name, error = %e, "failed to make {name} a {role}: {e}");
            }
        });
    }
}

/// Returns the node's `fault-domain` attribute.
fn fault_domain_of(cib: &Cib, id: NodeId) -> Option<String> {
    let id = id.to_string();
    cib.section("nodes")?
        .children_named("node")
        .find(|node| node.id() == Some(id.as_str()))?
        .children_named("instance_attributes")
        .flat_map(Element::children)
        .find(|pair| pair.get("name") == Some(FAULT_DOMAIN_ATTRIBUTE))
        .and_then(|pair| pair.get("value").map(str::to_owned))
}
