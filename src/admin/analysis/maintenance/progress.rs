//! Whether a node has been drained, and whether it is ready again.

use super::survey::{Survey, active_on, down_services};
use crate::analysis::problems::describe_failure;
use crate::analysis::service::{Impairment, stall_cause};
use crate::ops::maintenance::Turn;
use crate::ops::plan::describe_remaining_actions;
use crate::ops::replicas::lagging_nodes;

/// What keeps a phase from ending.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Delay {
    /// The cluster or an agent is at work.
    Busy(String),
    /// The cluster is idle, and something is wrong.
    Stuck(String),
}

impl Survey<'_> {
    pub(super) fn drain_delay(&self, turn: &Turn) -> Option<Delay> {
        let node = &turn.request.node;
        self.recovery_delay(turn).or_else(|| {
            let left = active_on(&self.facts, node).first().copied();
            let left = left.map(|id| format!("{id} is still active{}", self.cause(id)));
            left.or_else(|| self.shutdown_obstacle(node))
                .map(Delay::Stuck)
        })
    }

    pub(super) fn return_delay(&self, turn: &Turn) -> Option<Delay> {
        let (facts, node) = (&self.facts, turn.request.node.as_str());
        if !self.is_online(node) {
            return Some(Delay::Busy(format!("{node} is not online")));
        }
        let failed = || {
            let stopped = (node.to_owned(), Impairment::Stopped);
            let mut all = self.services.values();
            let id = &all.find(|it| it.impaired_on.contains(&stopped))?.id;
            Some(Delay::Stuck(format!("{id} is stopped{}", self.cause(id))))
        };
        let lagging = || {
            let at = facts.node_by_name(node)?;
            let top = (facts.top.iter()).find(|it| lagging_nodes(facts, **it).contains(&at))?;
            let id = &facts.rscs[*top].xml_id;
            Some(match stall_cause(facts, *top, node) {
                Some(cause) => Delay::Stuck(format!("the replica of {id} is waiting ({cause})")),
                None => Delay::Busy(format!("the replica of {id} is catching up")),
            })
        };
        self.recovery_delay(turn).or_else(failed).or_else(lagging)
    }

    fn recovery_delay(&self, turn: &Turn) -> Option<Delay> {
        if let Some(actions) = describe_remaining_actions(self.cib) {
            return Some(Delay::Busy(actions));
        }
        let mut down = down_services(&self.facts, &self.services);
        let id = down.find(|it| !turn.already_down.contains(it))?;
        Some(Delay::Stuck(format!("{id} is down{}", self.cause(id))))
    }

    fn cause(&self, id: &str) -> String {
        let facts = &self.facts;
        let failed = (facts.failed_ops.iter()).rfind(|it| facts.rscs[it.rsc].xml_id == id);
        failed.map_or_else(String::new, |it| {
            format!(" after a failed {}", describe_failure(facts, it))
        })
    }
}
