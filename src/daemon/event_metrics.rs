//! Updates metrics from the events that pass through the daemon's main loop.

use std::collections::BTreeMap;

use crate::cib::{Command, Op};
use crate::counts;
use crate::fencer::Delegate;
use crate::presence::PeerState;
use crate::raft::{Change, WriteBody};
use crate::terms::NodeId;

/// Remembers the previous leader and peer states, to count their changes.
#[derive(Debug, Default)]
pub(super) struct EventCounter {
    leader: Option<NodeId>,
    /// The last known incarnation of each node, and whether it is suspected.
    incarnations: BTreeMap<NodeId, (u64, bool)>,
}

impl EventCounter {
    /// Counts leader changes.
    pub(super) fn observe_leader(&mut self, leader: Option<NodeId>) {
        let Some(now) = leader else { return };
        if self.leader.replace(now).is_some_and(|before| before != now) {
            counts::LEADER_CHANGES.add();
        }
    }

    /// Counts suspicions from the leader's failure detector. A suspicion counts as withdrawn only
    /// if the same incarnation returns.
    pub(super) fn observe_peer(&mut self, id: NodeId, name: &str, state: PeerState) {
        match state {
            PeerState::Alive { incarnation } => {
                let before = self.incarnations.insert(id, (incarnation, false));
                if before == Some((incarnation, true)) {
                    counts::WITHDRAWN.add([name]);
                }
            }
            PeerState::Suspect { heard: true } | PeerState::Lost { heard: true } => {
                let entry = self.incarnations.entry(id).or_default();
                if !std::mem::replace(&mut entry.1, true) {
                    counts::SUSPICIONS.add([name]);
                }
            }
            PeerState::Suspect { heard: false } | PeerState::Lost { heard: false } => {}
            PeerState::Expired => drop(self.incarnations.remove(&id)),
        }
    }

    /// Counts node losses from applied writes, so that all nodes report the same count.
    pub(super) fn observe_change(&self, change: &Change) {
        if let Some(WriteBody::Cib(command)) = change.write.as_deref().map(|write| &write.body) {
            for_each_loss(command, &mut |node, proof| {
                counts::NODE_LOSSES.add([node, proof])
            });
        }
    }
}

/// Calls `callback` with the node and kind of proof for each loss that a write records.
fn for_each_loss(command: &Command, callback: &mut dyn FnMut(&str, &str)) {
    if let Op::CommitTransaction(parts) = &command.op {
        parts.iter().for_each(|part| for_each_loss(part, callback));
    }
    // Only a `node_state` write records a new loss; loading a whole CIB does not.
    let state = command.input.as_ref().filter(|it| it.is("node_state"));
    let attribute = |name| state.and_then(|state| state.get(name));
    if let (Some(node), Some(proof)) = (attribute("uname"), attribute("proof")) {
        let proof = match proof {
            "lease" | "watchdog" => proof,
            _ if Delegate::from(proof) == Delegate::Operator => "assumed",
            _ => "fenced",
        };
        callback(node, proof);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::xml::Element;

    #[test]
    fn a_loss_is_counted_when_its_proof_is_written() {
        let state = |name: &str, proof: Option<&str>| {
            let state = Element::new("node_state")
                .with("id", "2")
                .with("uname", name);
            Command::modify("status", state.with_some("proof", proof))
        };
        let all = Command::transaction(vec![
            state("h1", None),
            state("h2", Some("lease")),
            state("h3", Some("h1")),
            state("h4", Some(Delegate::Operator.name())),
        ]);
        let mut losses = Vec::new();
        for_each_loss(&all, &mut |node, proof| {
            losses.push(format!("{node} {proof}"))
        });
        assert_eq!(losses, ["h2 lease", "h3 fenced", "h4 assumed"]);
    }
}
