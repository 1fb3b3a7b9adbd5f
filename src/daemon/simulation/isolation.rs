//! L6: an action does not wait for a slow action of an unrelated service.

use super::world::World;
use crate::coordinator::{CommandAuthority, ownership};
use crate::graph::{Action, ActionKind};
use crate::policy;
use crate::terms::Verb;

const CHECK_INTERVAL_MS: u64 = 1_000;
/// Longer than the coordinator's pause after rejected commands.
const MAX_WAIT_MS: u64 = 4_000;
/// With more actions in flight, a node's limit may be the reason for a wait.
const MAX_IN_FLIGHT: usize = 3;

impl World {
    pub(super) fn check_needless_waits(&mut self) {
        if self.now < self.checks.waits_checked_at + CHECK_INTERVAL_MS {
            return;
        }
        self.checks.waits_checked_at = self.now;
        let previous = std::mem::take(&mut self.checks.waiting);
        for action in self.overlooked_actions().unwrap_or_default() {
            let since = previous.get(&action).copied().unwrap_or(self.now);
            if self.now - since >= MAX_WAIT_MS {
                self.checks.record_violation(format!(
                    "L6: {action} has waited for unrelated actions from {since} to {}",
                    self.now
                ));
            }
            self.checks.waiting.insert(action, since);
        }
    }

    /// Returns the starts and stops of unconstrained services that a busy leader could send now.
    fn overlooked_actions(&self) -> Option<Vec<String>> {
        let leader = self.surviving_members().find(|it| {
            it.is_running(self.now)
                && matches!(it.daemon.machine.authority(), CommandAuthority::Leader(_))
        })?;
        let in_flight = leader.daemon.coordinator.status().in_flight;
        let concerns = |label: &String, rsc: &str| label.starts_with(&format!("{rsc}_"));
        // Fencing and remote connections can hold up any service.
        let is_of_service = |label| {
            self.workload
                .services
                .keys()
                .any(|rsc| concerns(label, rsc))
        };
        let is_sound = (self.surviving_members())
            .all(|it| it.is_running(self.now) && it.daemon.machine.held() == Some(true));
        // A member that is cut off keeps its lease for a while, and its actions wait for its loss.
        let is_connected =
            (self.surviving_members()).all(|it| it.view.leadership.leader == Some(leader.id));
        if !is_sound
            || !is_connected
            || !leader.daemon.open.is_empty()
            || !(1..=MAX_IN_FLIGHT).contains(&in_flight.len())
            || !in_flight.iter().all(is_of_service)
        {
            return None;
        }
        let input = policy::Input {
            causes: false,
            ..policy::Input::at(self.wall_s(super::node::node_index(leader.id)))
        };
        let graph = policy::schedule(leader.cib().root(), &input).graph;
        let is_of_service = |it: &Action| {
            it.kind == ActionKind::Pseudo
                || (it.rsc.as_ref()).is_some_and(|rsc| self.workload.kind(rsc.id.base()).is_some())
        };
        if !graph.actions().all(is_of_service) {
            return None;
        }
        let is_free = |action: &&Action| {
            let rsc = action.rsc.as_ref().map_or("", |it| it.id.as_str());
            let mut runs = self.nodes.iter().flat_map(|it| it.daemon.runs.values());
            let is_owned = ownership::owners(leader.cib()).any(|it| it.resource() == rsc);
            (action.task == Verb::Stop || action.task == Verb::Start && !is_owned)
                && self.workload.is_singleton(rsc)
                && !self.workload.services[rsc].is_tied
                && !in_flight.iter().any(|label| concerns(label, rsc))
                && !runs.any(|(id, task)| id.as_str() == rsc && task != "monitor")
        };
        let ready = graph.synapses.iter().filter(|it| it.inputs.is_empty());
        Some(
            ready
                .map(|it| &it.action)
                .filter(is_free)
                .map(Action::describe)
                .collect(),
        )
    }
}
