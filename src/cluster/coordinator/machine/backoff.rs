//! Detects transitions that make no progress. If a completed plan is scheduled again unchanged with
//! no other event, the history is corrupt or an agent reports a false result, and repeating does
//! not help. The plan is reported and retried with exponential backoff. Any other event still
//! triggers a plan immediately.

use super::*;

/// The reason for requesting a plan, least significant first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Asked {
    /// A timer expired.
    TimePassed,
    /// The previous transition completed, and nothing else changed.
    Complete,
    /// The cluster state changed.
    News,
}

/// Number of identical repeats at which backoff begins. The first repeat may be due to a change
/// that came too late for the original plan.
const PATIENCE: u32 = 3;
/// Initial and maximum backoff in milliseconds. It doubles each time.
const PAUSES_MS: (u64, u64) = (10_000, 900_000);

/// Counts consecutive repeats of the latest plan.
#[derive(Debug, Default)]
pub(super) struct Repeats {
    deeds: Vec<String>,
    times: u32,
}

impl Repeats {
    /// Records a plan and its reason. Returns the backoff in milliseconds if the plan must wait.
    pub(super) fn planned(&mut self, graph: &Graph, why: Asked) -> Option<u64> {
        let deeds: Vec<String> = deeds_of(graph);
        let same = deeds == self.deeds;
        self.deeds = deeds;
        match why {
            Asked::Complete if same => self.times += 1,
            // The backoff has elapsed.
            Asked::TimePassed if same => return None,
            _ => self.times = 0,
        }
        let more = self.times.checked_sub(PATIENCE)?;
        let (first, longest) = PAUSES_MS;
        Some(first.saturating_mul(1 << more.min(20)).min(longest))
    }

    /// Resets the counter once no actions are scheduled.
    pub(super) fn end(&mut self) {
        *self = Self::default();
    }

    /// Returns the actions that keep repeating without effect.
    pub(super) fn in_vain(&self) -> &[String] {
        if self.times < PATIENCE {
            return &[];
        }
        &self.deeds
    }
}

fn deeds_of(graph: &Graph) -> Vec<String> {
    let actions = graph.synapses.iter().map(|synapse| &synapse.action);
    let real = actions.filter(|action| action.kind != ActionKind::Pseudo);
    real.map(Action::told).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::graph::Synapse;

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
        let (mut repeats, plan) = (Repeats::default(), graph(&["a_start_0"]));
        assert_eq!(repeats.planned(&plan, Asked::News), None);
        assert_eq!(repeats.planned(&plan, Asked::Complete), None);
        assert_eq!(repeats.planned(&plan, Asked::Complete), None);
        assert!(repeats.in_vain().is_empty());
        assert_eq!(repeats.planned(&plan, Asked::Complete), Some(10_000));
        assert_eq!(repeats.in_vain(), ["a_start_0"]);
        assert_eq!(
            repeats.planned(&plan, Asked::TimePassed),
            None,
            "it has waited"
        );
        assert_eq!(repeats.planned(&plan, Asked::Complete), Some(20_000));
        for _ in 0..40 {
            repeats.planned(&plan, Asked::Complete);
        }
        assert_eq!(repeats.planned(&plan, Asked::Complete), Some(900_000));
        assert_eq!(repeats.planned(&plan, Asked::News), None, "news");
        assert!(repeats.in_vain().is_empty());
    }

    #[test]
    fn different_plan_is_not_a_repeat() {
        let mut repeats = Repeats::default();
        for n in 0..20 {
            let key = if n % 2 == 0 { "a_start_0" } else { "a_stop_0" };
            assert_eq!(repeats.planned(&graph(&[key]), Asked::Complete), None);
        }
        for _ in 0..3 {
            repeats.planned(&graph(&["a_start_0"]), Asked::Complete);
        }
        repeats.end();
        assert_eq!(
            repeats.planned(&graph(&["a_start_0"]), Asked::Complete),
            None
        );
    }
}
