//! Tells new work from the backlog that each plan repeats.

use std::collections::BTreeMap;

use super::schedule::PlanRequest;
use crate::cib::Cib;
use crate::coordinator::conflicts::subject;
use crate::coordinator::limits::Wave;
use crate::graph::{Action, ActionKind, Graph, Task};
use crate::xml::Element;

#[derive(Debug, Default)]
pub(super) struct Waves {
    /// The resources that have work left, with its wave and its tasks.
    work: BTreeMap<String, (Wave, Vec<Task>)>,
    /// The configuration of the latest plan.
    configuration: Option<Element>,
}

impl Waves {
    /// Returns the state after a plan for this CIB has found nothing to do.
    pub(super) fn settled(cib: &Cib) -> Self {
        Self {
            work: BTreeMap::new(),
            configuration: cib.configuration().cloned(),
        }
    }

    /// Puts each resource for which this plan has a new task into the plan's wave.
    pub(super) fn update(&mut self, plan: u64, request: &PlanRequest, graph: &Graph) {
        let previous = std::mem::replace(self, Self::settled(&request.cib));
        let is_requested =
            (previous.configuration).is_some_and(|it| Some(&it) != self.configuration.as_ref());
        let new = Wave { plan, is_requested };
        for action in graph.actions().chain(&request.outstanding) {
            let Some(id) = subject(action).filter(|_| action.kind == ActionKind::Resource) else {
                continue;
            };
            let known = (previous.work.get(id)).filter(|(_, tasks)| tasks.contains(&action.task));
            let (wave, tasks) = self.work.entry(id.to_owned()).or_default();
            *wave = known.map_or(new, |it| it.0).max(*wave);
            if !tasks.contains(&action.task) {
                tasks.push(action.task.clone());
            }
        }
    }

    pub(super) fn of(&self, action: &Action) -> Wave {
        (subject(action).and_then(|id| self.work.get(id))).map_or_else(Wave::default, |it| it.0)
    }

    pub(super) fn resources(&self) -> impl Iterator<Item = &str> {
        self.work.keys().map(String::as_str)
    }
}
