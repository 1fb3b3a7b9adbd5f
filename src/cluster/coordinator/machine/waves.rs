//! Tells new work from the backlog that each plan repeats.

use std::collections::BTreeMap;

use crate::coordinator::conflicts::subject;
use crate::coordinator::limits::Wave;
use crate::graph::{Action, ActionKind, Graph, Task};

/// The resources that have work left, with its wave and its tasks.
#[derive(Debug, Default)]
pub(super) struct Waves(BTreeMap<String, (Wave, Vec<Task>)>);

impl Waves {
    /// Puts each resource for which this plan has a new task into the plan's wave.
    pub(super) fn update(&mut self, plan: Wave, graph: &Graph, outstanding: &[Action]) {
        let previous = std::mem::take(&mut self.0);
        for action in graph.actions().chain(outstanding) {
            let Some(id) = subject(action).filter(|_| action.kind == ActionKind::Resource) else {
                continue;
            };
            let known = (previous.get(id)).filter(|(_, tasks)| tasks.contains(&action.task));
            let (wave, tasks) = self.0.entry(id.to_owned()).or_default();
            *wave = known.map_or(plan, |it| it.0).max(*wave);
            if !tasks.contains(&action.task) {
                tasks.push(action.task.clone());
            }
        }
    }

    pub(super) fn of(&self, action: &Action) -> Wave {
        (subject(action).and_then(|id| self.0.get(id))).map_or(0, |it| it.0)
    }

    pub(super) fn resources(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }
}
