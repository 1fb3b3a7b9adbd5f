//! Routes the results of fencing to Raft or to the coordinator.
//!
//! The result of an operator's fencing or confirmation is a lifecycle transition. The fencers'
//! notices name no incarnation and may be lost or late, so they count only where there is none.

use super::{Effect, Machine, Now};
use crate::coordinator;
use crate::fencer::{self, MANUAL_CONFIRMATION_DELEGATE};
use crate::node::{convert, two_node};
use crate::terms::NodeName;

impl Machine {
    /// Whether the fencers' notices about a node count: below cluster level 4, in two-node mode,
    /// and for remote nodes.
    fn relies_on_notices(&self, now: &Now, target: &NodeName) -> bool {
        !self.has_lifecycle
            || now.two_node.is_some()
            || !self.members.iter().any(|it| it.name == *target)
    }

    /// Handles the result of fencing that was requested on this node.
    pub(super) fn on_fenced(
        &self,
        now: &Now,
        request: &fencer::Request,
        mut outcome: fencer::Outcome,
        effects: &mut Vec<Effect>,
    ) {
        if let Some((number, result, is_manual)) = two_node::raft_fencing_result(request, &outcome)
        {
            return effects.push(Effect::PeerFenced(number, result, is_manual));
        }
        if outcome.delegate.as_deref() == Some(MANUAL_CONFIRMATION_DELEGATE)
            && !self.relies_on_notices(now, &request.target)
        {
            let why =
                "it was interrupted by a manual confirmation, which may be of an earlier loss";
            outcome.result = Err(fencer::Failure::Failed(why.into()));
        }
        effects.extend(convert::fencing_result_event(request, outcome).map(Effect::Coordinator));
    }

    /// Handles the notice that an operation of any node has ended.
    pub(super) fn on_fencing_ended(
        &mut self,
        now: &Now,
        record: fencer::Record,
        effects: &mut Vec<Effect>,
    ) {
        if self.fencing_applies(&record)
            && record.state == fencer::State::Done
            && record.action.kills()
            && record.client != convert::COORDINATOR_CLIENT
            && self.relies_on_notices(now, &record.target)
        {
            let by = record.delegate.unwrap_or_else(|| "a fence device".into());
            let target = record.target;
            let event = coordinator::Event::FencedOutside { target, by };
            effects.push(Effect::Coordinator(event));
        }
        self.report_renewing_nodes(effects);
    }
}
