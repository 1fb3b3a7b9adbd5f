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

#[cfg(test)]
mod tests {
    use super::super::schedule::PlanReason;
    use super::*;
    use crate::{graph, xml};

    fn cib(resource: &str, node: &str) -> Cib {
        let text = format!(
            "<cib><configuration><resources><primitive id='{resource}'/></resources></configuration>\
             <status><node_state id='{node}'/></status></cib>"
        );
        Cib::parse(&text, &xml::Limits::default()).expect("a CIB")
    }

    /// Plans the stops of these resources, and returns which of them an operator has requested.
    fn plan(waves: &mut Waves, number: u64, cib: Cib, stops: &[&str]) -> Vec<bool> {
        let synapses = (1..).zip(stops).map(|(id, rsc)| {
            format!(
                "<synapse id='{id}'><action_set><rsc_op id='{id}' operation='stop' \
                 operation_key='{rsc}_stop_0' on_node='n1' on_node_uuid='1'>\
                 <primitive id='{rsc}' class='ocf' provider='x' type='D'/><attributes/></rsc_op>\
                 </action_set><inputs/></synapse>"
            )
        });
        let text = format!(
            "<transition_graph cluster-delay='60s' transition_id='1'>{}</transition_graph>",
            String::from_iter(synapses)
        );
        let root = xml::parse(&text, &xml::Limits::default()).expect("valid XML");
        let graph = graph::read(&root).expect("a graph");
        let request = PlanRequest {
            reason: PlanReason::StateChanged,
            cib,
            outstanding: Vec::new(),
            untracked: Vec::new(),
            earlier: Vec::new(),
        };
        waves.update(number, &request, &graph);
        Vec::from_iter(graph.actions().map(|it| waves.of(it).is_requested))
    }

    #[test]
    fn only_work_that_a_configuration_change_causes_is_requested() {
        let mut waves = Waves::settled(&cib("x", "1"));
        assert_eq!(plan(&mut waves, 1, cib("y", "1"), &["a"]), [true]);
        assert_eq!(
            plan(&mut waves, 2, cib("y", "2"), &["a", "b"]),
            [true, false]
        );
        assert_eq!(
            plan(&mut waves, 3, cib("z", "2"), &["a", "b", "c"]),
            [true, false, true]
        );
    }

    #[test]
    fn the_first_plan_of_a_coordinator_is_a_recovery() {
        assert_eq!(
            plan(&mut Waves::default(), 1, cib("x", "1"), &["a"]),
            [false]
        );
    }
}
