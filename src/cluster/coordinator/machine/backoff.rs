//! Detects transitions that make no progress. If the policy engine returns the plan that has just
//! completed, and nothing else has happened, then the history is corrupt or an agent reports a
//! false result. Repeating the plan does not help. The plan is reported and retried with
//! exponential backoff. Any other event still triggers a plan immediately.

use super::CoordinatorMachine;
use super::schedule::PlanReason;
use crate::clock::Mono;
use crate::coordinator::join;
use crate::graph::{Action, ActionKind, Graph, Task};
use crate::terms::Verb;

/// Number of times that the same plan must repeat before backoff begins. The first repeat may be
/// legitimate: a change may have arrived too late for the original plan.
const REPEATS_BEFORE_BACKOFF: u32 = 3;
/// Initial and maximum backoff in milliseconds. The backoff doubles with each repeat.
const BACKOFF_RANGE_MS: (u64, u64) = (10_000, 900_000);
/// Time after which the shutdown of a node that is still a member is approved again, in case the
/// approval was lost.
pub(super) const SHUTDOWN_RETRY_MS: u64 = 10_000;

/// The abort reason for a command that a node has rejected.
pub(super) const REJECTED: &str = "Action not carried out";
/// Number of transitions in a row that may end in nothing but rejections, and the pause after each
/// further one. It is short, because the end of a rejection's cause may not be an event.
const REJECTIONS_BEFORE_PAUSE: u32 = 10;
const REJECTION_PAUSE_MS: u64 = 2_000;

/// Counts consecutive repeats of the latest plan.
#[derive(Debug, Default)]
pub(super) struct RepeatTracker {
    actions: Vec<String>,
    count: u32,
    rejections: u32,
}

impl RepeatTracker {
    /// Records a plan and its reason. Returns the backoff in milliseconds if the plan must wait.
    pub(super) fn record_plan(&mut self, graph: &Graph, reason: PlanReason) -> Option<u64> {
        let actions: Vec<String> = action_labels(graph);
        let same = actions == self.actions;
        self.actions = actions;
        match reason {
            PlanReason::Complete | PlanReason::FollowUp if same => self.count += 1,
            // The backoff has elapsed.
            PlanReason::TimerExpired if same => return None,
            _ => self.count = 0,
        }
        let doublings = self.count.checked_sub(REPEATS_BEFORE_BACKOFF)?;
        let (first, longest) = BACKOFF_RANGE_MS;
        Some(first.saturating_mul(1 << doublings.min(20)).min(longest))
    }

    /// Records whether a transition ended in nothing but rejections.
    pub(super) fn record_outcome(&mut self, is_rejected: bool) {
        self.rejections = match is_rejected {
            true => self.rejections.saturating_add(1),
            false => 0,
        };
    }

    /// Whether the next plan is delayed because of rejections.
    pub(super) fn is_pausing(&self) -> bool {
        self.rejections > REJECTIONS_BEFORE_PAUSE
    }

    /// Whether the previous plan contained this action.
    pub(super) fn was_planned(&self, action: &Action) -> bool {
        self.actions.contains(&action.describe())
    }

    /// Resets the counter once no actions are scheduled.
    pub(super) fn reset(&mut self) {
        *self = Self::default();
    }

    /// Returns the actions that keep repeating without effect.
    pub(super) fn repeating_actions(&self) -> &[String] {
        if self.count < REPEATS_BEFORE_BACKOFF && !self.is_pausing() {
            return &[];
        }
        &self.actions
    }
}

impl CoordinatorMachine {
    /// Requests a plan, after a pause if commands keep being rejected.
    pub(super) fn request_plan_unless_pausing(&mut self, now: Mono, reason: PlanReason) {
        match self.repeats.is_pausing() {
            true => self.schedule.recheck_by(now.plus(REJECTION_PAUSE_MS)),
            false => self.schedule.request(reason),
        }
    }

    /// Whether the plan only repeats actions that the previous transition has completed and that
    /// leave no record. The policy engine schedules a pre-notification for as long as its action is
    /// blocked, and the cancellation of a monitor for as long as its failure is in the history.
    pub(super) fn only_repeats_unrecorded<'a>(
        &self,
        reason: PlanReason,
        actions: impl Iterator<Item = &'a Action>,
    ) -> bool {
        let is_repeat = |it: &Action| {
            let is_cancelled = it.task == Verb::Cancel && !self.cancel_target_exists(it);
            (it.task == Verb::Notify || is_cancelled) && self.repeats.was_planned(it)
        };
        let mut real = (actions.filter(|it| it.kind != ActionKind::Pseudo)).peekable();
        reason.is_continuation() && real.peek().is_some() && real.all(is_repeat)
    }

    /// Whether the plan only repeats shutdowns that the previous transition has approved. The
    /// policy engine schedules them until the nodes have left, so this is not a lack of progress.
    pub(super) fn only_repeats_shutdowns<'a>(
        &self,
        reason: PlanReason,
        mut actions: impl Iterator<Item = &'a Action>,
    ) -> bool {
        let is_approved = |action: &Action| {
            let node = action
                .node
                .as_ref()
                .and_then(|node| self.membership.id_of(&node.name));
            // This node learns of its approval only from a transition that is not aborted.
            let other = node.filter(|id| *id != self.settings.me);
            let state = other.and_then(|id| join::state_of(&self.cib, id));
            action.task == Task::Shutdown
                && state.is_some_and(|state| state.get("expected") == Some("down"))
                && self.repeats.was_planned(action)
        };
        reason.is_continuation() && actions.all(is_approved)
    }
}

fn action_labels(graph: &Graph) -> Vec<String> {
    let actions = graph.synapses.iter().map(|synapse| &synapse.action);
    let real = actions.filter(|action| action.kind != ActionKind::Pseudo);
    real.map(Action::describe).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::graph::{ActionId, Synapse};

    fn graph(keys: &[&str]) -> Graph {
        let start = || Task::Resource(Verb::Start);
        let action = |key: &&str| Action::new(ActionId(1), ActionKind::Resource, start(), key);
        let synapses = keys.iter().map(|key| Synapse {
            priority: 0,
            action: action(key),
            inputs: Vec::new(),
        });
        Graph {
            synapses: synapses.collect(),
            ..Graph::default()
        }
    }

    #[test]
    fn repeated_plan_backs_off_exponentially() {
        let (mut repeats, plan) = (RepeatTracker::default(), graph(&["a_start_0"]));
        assert_eq!(repeats.record_plan(&plan, PlanReason::StateChanged), None);
        assert_eq!(repeats.record_plan(&plan, PlanReason::Complete), None);
        assert_eq!(repeats.record_plan(&plan, PlanReason::Complete), None);
        assert!(repeats.repeating_actions().is_empty());
        assert_eq!(
            repeats.record_plan(&plan, PlanReason::Complete),
            Some(10_000)
        );
        assert_eq!(repeats.repeating_actions(), ["a_start_0"]);
        assert_eq!(
            repeats.record_plan(&plan, PlanReason::TimerExpired),
            None,
            "the backoff has elapsed"
        );
        assert_eq!(
            repeats.record_plan(&plan, PlanReason::Complete),
            Some(20_000)
        );
        for _ in 0..40 {
            repeats.record_plan(&plan, PlanReason::Complete);
        }
        assert_eq!(
            repeats.record_plan(&plan, PlanReason::Complete),
            Some(900_000)
        );
        assert_eq!(
            repeats.record_plan(&plan, PlanReason::StateChanged),
            None,
            "a state change resets the backoff"
        );
        assert!(repeats.repeating_actions().is_empty());
    }

    #[test]
    fn different_plan_is_not_a_repeat() {
        let mut repeats = RepeatTracker::default();
        for n in 0..20 {
            let key = if n % 2 == 0 { "a_start_0" } else { "a_stop_0" };
            assert_eq!(
                repeats.record_plan(&graph(&[key]), PlanReason::Complete),
                None
            );
        }
        for _ in 0..3 {
            repeats.record_plan(&graph(&["a_start_0"]), PlanReason::Complete);
        }
        repeats.reset();
        assert_eq!(
            repeats.record_plan(&graph(&["a_start_0"]), PlanReason::Complete),
            None
        );
    }
}
