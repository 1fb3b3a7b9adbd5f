//! Downtime estimation. Each action's start and end time follow from its dependencies and from past
//! durations. A service is down while no instance of it is active.
//!
//! ```text
//!   stop db on n1   |=====|
//!   stop fs on n1         |==|
//!   start fs on n2           |===|
//!   start db on n2               |=======|
//!   db is down      <------------------->
//! ```

use std::collections::{BTreeMap, BTreeSet};

use super::{
    converge::{PlacementMap, SimulatedTransition},
    durations::{OperationDurations, strip_instance_number},
};
use crate::{
    graph::{Action, ActionId, ActionKind, Graph, Synapse, Task},
    terms::{Role, Verb},
};

/// Downtime of a service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Interruption {
    /// Id of the primitive.
    pub rsc: String,
    /// Whether only the promoted role is interrupted.
    pub(crate) promoted: bool,
    /// Total downtime; `None` if the service is not restored.
    pub ms: Option<u64>,
    /// Whether every step has a recorded duration.
    pub known: bool,
    /// Downtime if every step takes its full timeout.
    pub worst_ms: u64,
    /// Whether a node is fenced during the downtime. Fencing makes the downtime longer.
    pub(crate) fencing: bool,
}

/// A resource becomes active or inactive.
enum AvailabilityEvent {
    Up(String, String, bool),
    Down(String, String, bool),
    /// All resources on a node become inactive.
    Lost(String),
}

struct TimedEvent {
    ms: u64,
    worst_ms: u64,
    event: AvailabilityEvent,
    known: bool,
}

/// Returns the downtime caused by the loss of these nodes and the transitions that follow.
pub(crate) fn interruptions_after(
    lost: &[String],
    placement: &PlacementMap,
    rounds: &[SimulatedTransition],
    times: &OperationDurations,
) -> Vec<Interruption> {
    let graphs: Vec<&Graph> = rounds.iter().map(|round| &round.outcome.graph).collect();
    interruptions_in_graphs(lost, placement, &graphs, times)
}

fn interruptions_in_graphs(
    lost: &[String],
    placement: &PlacementMap,
    graphs: &[&Graph],
    times: &OperationDurations,
) -> Vec<Interruption> {
    let first = |node: &String| TimedEvent {
        ms: 0,
        worst_ms: 0,
        event: AvailabilityEvent::Lost(node.clone()),
        known: true,
    };
    let mut events: Vec<TimedEvent> = lost.iter().map(first).collect();
    let (mut begin, mut worst) = (0, 0);
    let mut fencing = false;
    for graph in graphs {
        let order = topological_order(graph);
        let expected = timeline(&order, |action| times.expected_ms(action).unwrap_or(0));
        let longest = timeline(&order, |action| action.timeout_ms().unwrap_or(0));
        fencing |= graph.actions().any(Action::kills_node);
        for Synapse { action, .. } in order {
            let (from, to) = expected[&action.id];
            let (worst_from, worst_to) = longest[&action.id];
            let known = action.kind != ActionKind::Resource || times.expected_ms(action).is_some();
            for (event, at_end) in availability_events(action) {
                let (ms, worst_ms) = if at_end {
                    (to, worst_to)
                } else {
                    (from, worst_from)
                };
                events.push(TimedEvent {
                    ms: begin + ms,
                    worst_ms: worst + worst_ms,
                    event,
                    known,
                });
            }
        }
        begin += expected.values().map(|(_, to)| *to).max().unwrap_or(0);
        worst += longest.values().map(|(_, to)| *to).max().unwrap_or(0);
    }
    // The sort is stable, so simultaneous events keep their graph order.
    events.sort_by_key(|timed| timed.ms);
    // The positions of each resource's events, and those of the node losses, which concern all.
    let (mut by_resource, mut losses) = (BTreeMap::<_, Vec<usize>>::new(), Vec::new());
    for (at, timed) in events.iter().enumerate() {
        match &timed.event {
            AvailabilityEvent::Up(id, ..) | AvailabilityEvent::Down(id, ..) => {
                by_resource.entry(id).or_default().push(at);
            }
            AvailabilityEvent::Lost(_) => losses.push(at),
        }
    }
    let mut found = Vec::new();
    for promoted in [false, true] {
        for (rsc, nodes) in placement {
            let own = by_resource.get(rsc).into_iter().flatten();
            let positions = BTreeSet::from_iter(own.chain(&losses));
            let events = positions.into_iter().map(|at| &events[*at]);
            let has_role = |role: &Role| !promoted || *role == Role::Promoted;
            let active: BTreeSet<String> = nodes
                .iter()
                .filter(|(_, role)| has_role(role))
                .map(|(node, _)| node.clone())
                .collect();
            found.extend(compute_downtime(rsc, promoted, active, events, fencing));
        }
    }
    // If a resource is down entirely, do not also report the downtime of its promoted role.
    let whole: BTreeSet<String> = found
        .iter()
        .filter(|it| !it.promoted)
        .map(|it| it.rsc.clone())
        .collect();
    found.retain(|it| !it.promoted || !whole.contains(&it.rsc));
    found
}

fn compute_downtime<'a>(
    rsc: &str,
    promoted: bool,
    mut active: BTreeSet<String>,
    events: impl Iterator<Item = &'a TimedEvent>,
    fencing: bool,
) -> Option<Interruption> {
    let (mut since, mut total, mut worst) = (None, 0, 0);
    let (mut was_down, mut known) = (false, true);
    let mut lost = false;
    for timed in events {
        let before = active.len();
        match &timed.event {
            AvailabilityEvent::Up(_, node, role) if *role == promoted => {
                active.insert(node.clone());
            }
            AvailabilityEvent::Down(_, node, role) if *role == promoted => {
                active.remove(node);
            }
            AvailabilityEvent::Lost(node) => {
                lost |= active.remove(node);
            }
            _ => continue,
        }
        let is_own_action = !matches!(timed.event, AvailabilityEvent::Lost(_));
        known &= timed.known || !is_own_action;
        match (before, active.len(), since) {
            (1.., 0, _) => {
                was_down = true;
                since = Some((timed.ms, timed.worst_ms));
            }
            (0, 1.., Some((from, worst_from))) => {
                total += timed.ms - from;
                worst += timed.worst_ms.saturating_sub(worst_from);
                since = None;
            }
            _ => {}
        }
    }
    was_down.then(|| Interruption {
        rsc: rsc.to_owned(),
        promoted,
        ms: since.is_none().then_some(total),
        known,
        worst_ms: worst,
        fencing: fencing && lost,
    })
}

/// Returns the events that an action causes. The flag is true if an event occurs at the action's
/// end rather than its start.
fn availability_events(action: &Action) -> Vec<(AvailabilityEvent, bool)> {
    let Some(node) = action.node.as_ref().map(|node| node.name.to_string()) else {
        return Vec::new();
    };
    if action.kills_node() {
        return vec![(AvailabilityEvent::Lost(node), false)];
    }
    let Some(rsc) = action.rsc.as_ref() else {
        return Vec::new();
    };
    let id = strip_instance_number(rsc.id.as_str()).to_owned();
    match action.task {
        Task::Resource(Verb::Start | Verb::MigrateFrom) => {
            vec![(AvailabilityEvent::Up(id, node, false), true)]
        }
        Task::Resource(Verb::Promote) => vec![(AvailabilityEvent::Up(id, node, true), true)],
        Task::Resource(Verb::Demote) => vec![(AvailabilityEvent::Down(id, node, true), false)],
        Task::Resource(Verb::Stop) => vec![
            (
                AvailabilityEvent::Down(id.clone(), node.clone(), true),
                false,
            ),
            (AvailabilityEvent::Down(id, node, false), false),
        ],
        _ => Vec::new(),
    }
}

/// Returns the synapses in topological order. One that depends on an action outside the graph never
/// starts, so it is omitted.
fn topological_order(graph: &Graph) -> Vec<&Synapse> {
    let mut done: BTreeSet<ActionId> = BTreeSet::new();
    let mut order = Vec::new();
    loop {
        let before = order.len();
        for synapse in &graph.synapses {
            let id = synapse.action.id;
            let ready = synapse.inputs.iter().all(|input| done.contains(input));
            if ready && done.insert(id) {
                order.push(synapse);
            }
        }
        if order.len() == before {
            return order;
        }
    }
}

/// Returns each action's start and end time.
fn timeline(order: &[&Synapse], ms: impl Fn(&Action) -> u64) -> BTreeMap<ActionId, (u64, u64)> {
    let mut times: BTreeMap<ActionId, (u64, u64)> = BTreeMap::new();
    for Synapse { action, inputs, .. } in order {
        let ends = inputs.iter().map(|input| times[input].1);
        let from = ends.max().unwrap_or(0);
        let duration_ms = match action.kind {
            ActionKind::Resource => ms(action),
            _ => 0,
        };
        times.insert(action.id, (from, from + duration_ms));
    }
    times
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::graph::{NodeRef, RscRef};
    use crate::xml::{Limits, parse};

    fn graph(steps: &[(&str, &str, &str, &[u32])]) -> Graph {
        let mut graph = Graph::default();
        for (number, (rsc, task, node, inputs)) in steps.iter().enumerate() {
            let id = ActionId(u32::try_from(number).expect("index fits in u32"));
            let kind = ActionKind::Resource;
            let mut action =
                Action::new(id, kind, Task::read(kind, task), &format!("{rsc}_{task}_0"));
            action.attributes = vec![("CRM_meta_timeout".into(), "20000".into())];
            action.node = Some(NodeRef {
                name: (*node).into(),
                uuid: (*node).into(),
            });
            action.rsc = Some(
                RscRef {
                    id: (*rsc).into(),
                    long_id: None,
                    class: "ocf".into(),
                    provider: Some("systole".into()),
                    kind: "Dummy".into(),
                }
                .into(),
            );
            graph.synapses.push(Synapse {
                priority: 0,
                action,
                inputs: inputs.iter().map(|id| ActionId(*id)).collect(),
            });
        }
        graph
    }

    fn times() -> OperationDurations {
        let op = |rsc: &str, task: &str, ms: u64| {
            format!(
                "<lrm_resource id='{rsc}' class='ocf' provider='systole' type='{rsc}'>\
                 <lrm_rsc_op id='x' operation='{task}' interval='0' op-status='0' exec-time='{ms}'/></lrm_resource>"
            )
        };
        let text = format!(
            "<cib><status><node_state uname='n1'><lrm><lrm_resources>{}{}{}{}</lrm_resources></lrm></node_state></status></cib>",
            op("db", "stop", 300),
            op("db", "start", 700),
            op("fs", "stop", 50),
            op("fs", "start", 100),
        );
        OperationDurations::from_cib(&parse(&text, &Limits::CIB).expect("well-formed"))
    }

    fn placement_of(places: &[(&str, &str, Role)]) -> PlacementMap {
        let mut placement = PlacementMap::new();
        for (rsc, node, role) in places {
            let nodes = placement.entry((*rsc).to_owned()).or_default();
            nodes.insert((*node).to_owned(), *role);
        }
        placement
    }

    #[test]
    fn move_downtime_spans_first_stop_to_last_start() {
        let steps: [(&str, &str, &str, &[u32]); 4] = [
            ("db", "start", "n2", &[2, 3]),
            ("fs", "stop", "n1", &[3]),
            ("fs", "start", "n2", &[1]),
            ("db", "stop", "n1", &[]),
        ];
        let placement = placement_of(&[
            ("db", "n1", Role::Started),
            ("fs", "n1", Role::Started),
            ("web", "n1", Role::Started),
        ]);
        let found = interruptions_in_graphs(&[], &placement, &[&graph(&steps)], &times());
        let downtimes: Vec<_> = found
            .iter()
            .map(|it| (it.rsc.as_str(), it.ms, it.known, it.worst_ms))
            .collect();
        assert_eq!(
            downtimes,
            [
                ("db", Some(1150), true, 80_000),
                ("fs", Some(150), true, 40_000)
            ]
        );
    }

    #[test]
    fn other_instance_or_live_migration_avoids_downtime() {
        let placement = placement_of(&[
            ("db", "n1", Role::Started),
            ("db", "n2", Role::Started),
            ("vm", "n1", Role::Started),
        ]);
        let steps: [(&str, &str, &str, &[u32]); 4] = [
            ("db:0", "stop", "n1", &[]),
            ("vm", "migrate_to", "n1", &[]),
            ("vm", "migrate_from", "n2", &[1]),
            ("vm", "stop", "n1", &[2]),
        ];
        assert_eq!(
            interruptions_in_graphs(&[], &placement, &[&graph(&steps)], &times()),
            []
        );
    }

    #[test]
    fn promoted_role_has_downtime_while_instance_keeps_running() {
        let placement = placement_of(&[("db", "n1", Role::Promoted), ("db", "n2", Role::Started)]);
        let steps: [(&str, &str, &str, &[u32]); 2] =
            [("db", "demote", "n1", &[]), ("db", "promote", "n2", &[0])];
        let found = interruptions_in_graphs(&[], &placement, &[&graph(&steps)], &times());
        let [downtime] = found.as_slice() else {
            panic!("{found:?}");
        };
        assert!(
            downtime.promoted && !downtime.known,
            "no duration is recorded"
        );
        assert_eq!((downtime.ms, downtime.worst_ms), (Some(0), 40_000));
        let forever: [(&str, &str, &str, &[u32]); 1] = [("db", "demote", "n1", &[])];
        let found = interruptions_in_graphs(&[], &placement, &[&graph(&forever)], &times());
        assert_eq!(found[0].ms, None);
    }
}
