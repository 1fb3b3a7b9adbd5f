//! Records the decision on failed stops (`containment`) before each plan.

use super::CoordinatorMachine;
use super::schedule::PlanReason;
use super::writes::{WritePurpose, transaction};
use crate::cib::status::node_state::NodeIdentity;
use crate::cib::status::record;
use crate::cib::{Command, Op};
use crate::coordinator::containment::{self, Decision, History, Votes};
use crate::coordinator::ownership;
use crate::coordinator::types::{CommandAuthority, Effect, NodeLevelAction};
use crate::terms::TransitionKey;

impl CoordinatorMachine {
    /// Sets what quorum rests on. Until then, every failed stop gets its node fenced.
    pub(in crate::coordinator) fn set_votes(&mut self, votes: Votes) {
        self.votes = Some(votes);
        if containment::blocks(self.cib.status()).next().is_some() {
            self.schedule.request(PlanReason::StateChanged);
        }
    }

    /// Returns whether the CIB has the current decision, and writes it if not.
    pub(super) fn ensure_containment(&mut self, effects: &mut Vec<Effect>) -> bool {
        let (CommandAuthority::Leader(_), Some(votes)) = (self.authority, &self.votes) else {
            return true;
        };
        let (cib, options) = (self.cib.clone(), self.options());
        let decision = match options.fencing_enabled() && options.boolean(containment::OPTION) {
            true => Decision::make(&cib, &self.policy_input(), votes),
            false => Decision::default(),
        };
        let mut commands = decision.commands(&cib);
        if commands.is_empty() {
            return true;
        }
        for block in decision.new_blocks(&cib) {
            let (cause, remedy) = (block.cause(), block.remedy());
            effects.push(Effect::Log(format!("a stop failed, but {cause}: {remedy}")));
        }
        for history in &decision.corrected {
            commands.extend(self.forget_rejection(history, effects));
        }
        self.write(WritePurpose::Other, transaction(commands), effects);
        false
    }

    /// Does what `crm resource refresh` does, for a resource that never ran on the node.
    fn forget_rejection(&self, history: &History<'_>, effects: &mut Vec<Effect>) -> Vec<Command> {
        let (resource, node) = (history.resource, history.node);
        effects.push(Effect::Log(format!(
            "{resource} has been changed or deleted: clearing its failure on {node}"
        )));
        if let Some(id) = self.membership.id_of(&node.into()) {
            let key = TransitionKey {
                action: 0,
                transition: self.next_transition,
                target_rc: 0,
                uuid: self.uuid.clone(),
            };
            effects.push(Effect::SendRequest(
                id,
                key,
                NodeLevelAction::DeleteHistory(resource.into()),
            ));
        }
        let identity = NodeIdentity::new(history.node_id, node);
        let commands = [
            record::failures_cleared(&identity, &resource.into(), None),
            record::delete_resource_history(&identity, &resource.into()),
            ownership::release(history.node_id, resource, ""),
        ];
        let parts = |command: Command| match command.op {
            Op::CommitTransaction(parts) => parts,
            _ => vec![command],
        };
        commands.into_iter().flat_map(parts).collect()
    }
}
