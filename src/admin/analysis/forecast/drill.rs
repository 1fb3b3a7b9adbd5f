//! Failure drill: simulates the loss of nodes. The loss is written to a copy of the CIB as the
//! coordinator would write it, and the resulting transitions are simulated. Each resource survives,
//! moves, or is lost for a stated reason.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use super::{
    converge::{
        PlacementMap, SimulationRun, configured_resources, current_placement, simulate_cached,
    },
    durations::OperationDurations,
    latent_faults::{self, FaultBans},
    outage::{Interruption, interruptions_after},
};
use crate::{
    analysis::explain,
    policy::{
        Input, Outcome, SchedulerCache,
        facts::{self, Facts, options::PlacementStrategy},
        schedule,
    },
    simulate::{self, WorkingCib},
    terms::Role,
    xml::Element,
};

/// The number of top-level resources from which threads pay.
const MIN_PARALLEL_RESOURCES: usize = 50;
/// Each thread needs the memory of a whole simulation.
const MAX_THREADS: usize = 4;
/// The policy engine recurses along colocation chains.
const STACK_BYTES: usize = 16 << 20;

/// A failure scenario.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailureScenario {
    /// Display name.
    pub name: String,
    /// The nodes that fail together.
    pub nodes: Vec<String>,
    /// Whether the remaining nodes have quorum; `None` when working on a file.
    pub quorate: Option<bool>,
}

/// Outcome for one primitive.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DrillOutcome {
    /// Unaffected.
    Stays,
    /// Some instances are lost and others remain.
    Fewer {
        /// Nodes on which it still runs.
        on: Vec<String>,
        /// Number of instances before the failure.
        before: usize,
    },
    /// Recovered on other nodes.
    Moves {
        /// Nodes before the failure.
        from: Vec<String>,
        /// Nodes after recovery.
        to: Vec<String>,
    },
    /// Promoted on other nodes.
    Promotes {
        /// Nodes on which it is promoted after recovery.
        on: Vec<String>,
    },
    /// Still running, but with no promoted instance.
    Unpromoted {
        /// Nodes on which it still runs.
        on: Vec<String>,
    },
    /// No longer running.
    Lost {
        /// Reason why it is not recovered.
        why: String,
    },
}

impl DrillOutcome {
    /// Whether the resource or its promoted role is lost.
    pub fn is_lost(&self) -> bool {
        matches!(
            self,
            DrillOutcome::Lost { .. } | DrillOutcome::Unpromoted { .. }
        )
    }
}

/// Remaining capacity: node, utilization attribute, remaining amount and total.
pub(crate) type RemainingCapacity = (String, String, i64, i64);

/// Result of a drill.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DrillResult {
    /// The simulated failure.
    pub failure: FailureScenario,
    /// Outcome for each primitive that was running.
    pub fates: Vec<(String, DrillOutcome)>,
    /// Downtime of the affected resources by id, and then that of promoted roles by id.
    pub interruptions: Vec<Interruption>,
    /// Nodes that are fenced.
    pub fenced: Vec<String>,
    /// Remaining capacities, if the placement strategy uses them.
    pub capacity: Vec<RemainingCapacity>,
    /// For each primitive on the failed nodes, the delay before its recovery begins.
    pub waits: std::collections::BTreeMap<String, crate::analysis::takeover::TakeoverDelay>,
}

impl DrillResult {
    /// Returns the downtime of a resource or of its promoted role, if it has any.
    pub fn interruption(&self, rsc: &str) -> Option<&Interruption> {
        let all = &self.interruptions;
        let find = |promoted| {
            let found = all.binary_search_by_key(&(promoted, rsc), |it| (it.promoted, &it.rsc));
            found.ok().map(|at| &all[at])
        };
        find(false).or_else(|| find(true))
    }

    /// Returns the lost resources.
    pub fn lost_resources(&self) -> impl Iterator<Item = &str> {
        self.losses().map(|(rsc, _)| rsc)
    }

    /// Returns the lost resources, each with the cause.
    pub fn losses(&self) -> impl Iterator<Item = (&str, &str)> {
        self.fates
            .iter()
            .filter_map(|(rsc, outcome)| match outcome {
                DrillOutcome::Lost { why } => Some((rsc.as_str(), why.as_str())),
                DrillOutcome::Unpromoted { .. } => {
                    Some((rsc.as_str(), "no instance can be promoted"))
                }
                _ => None,
            })
    }
}

/// Simulates failures of one cluster state. It reads that state once, and its scheduler runs share
/// a cache.
pub struct Drill<'a> {
    cib: &'a Element,
    input: Input,
    before: Facts,
    placement: PlacementMap,
    durations: OperationDurations,
    bans: FaultBans,
    cache: SchedulerCache,
}

fn unexplained(input: &Input) -> Input {
    Input {
        causes: false,
        scores: false,
        ..input.clone()
    }
}

impl<'a> Drill<'a> {
    /// Simulates each of these failures. A large cluster's are spread over several threads.
    pub fn simulate_each(
        cib: &Element,
        input: &Input,
        failures: &[FailureScenario],
    ) -> Vec<Result<DrillResult, simulate::Error>> {
        let run = |part: &[FailureScenario]| {
            let mut drill = Drill::new(cib, input);
            Vec::from_iter(part.iter().map(|it| drill.simulate(it)))
        };
        let resources = cib.descend(&["configuration", "resources"]);
        if resources.is_none_or(|it| it.nodes().len() < MIN_PARALLEL_RESOURCES) {
            return run(failures);
        }
        let threads = std::thread::available_parallelism().map_or(1, usize::from);
        let parts = failures.chunks(failures.len().div_ceil(threads.min(MAX_THREADS)).max(1));
        std::thread::scope(|scope| {
            let spawn = |part| {
                let thread = std::thread::Builder::new().stack_size(STACK_BYTES);
                (part, thread.spawn_scoped(scope, move || run(part)))
            };
            let results = Vec::from_iter(parts.map(spawn)).into_iter();
            let results = results.flat_map(|(part, thread)| match thread {
                Ok(thread) => (thread.join()).unwrap_or_else(|it| std::panic::resume_unwind(it)),
                Err(_) => run(part),
            });
            results.collect()
        })
    }

    /// Reads the state before any failure.
    pub fn new(cib: &'a Element, input: &Input) -> Self {
        let mut cache = SchedulerCache::default();
        let before = facts::read_cached(cib, &unexplained(input), &mut cache);
        Self {
            cib,
            input: input.clone(),
            placement: current_placement(&before),
            durations: OperationDurations::from_cib(cib),
            bans: FaultBans::new(&before),
            before,
            cache,
        }
    }

    /// Simulates a failure.
    pub fn simulate(&mut self, failure: &FailureScenario) -> Result<DrillResult, simulate::Error> {
        let (cib, before, placement) = (self.cib, &self.before, &self.placement);
        let survivors = before
            .nodes
            .iter()
            .filter(|node| node.online && !failure.nodes.iter().any(|lost| node.name == **lost));
        let mut survivors: Vec<(String, String)> = survivors
            .map(|node| (node.id.to_string(), node.name.to_string()))
            .collect();
        survivors.sort();
        let Some((coordinator, _)) = survivors.first() else {
            return Ok(total_loss_result(failure, placement));
        };
        // If fencing is enabled but there is neither a fence device nor quorum, the policy engine
        // schedules nothing. Each node nevertheless stops its resources when its run lease expires.
        // Model these stops by simulating with fencing disabled.
        let fences = before.options.fencing_enabled
            && (before.fence_device_known || failure.quorate != Some(false));
        let unfenced = before.options.fencing_enabled && !fences;
        let mut faulty = if unfenced {
            without_fencing(cib)
        } else {
            cib.clone()
        };
        self.bans.add_to(&mut faulty);
        let mut working_cib = WorkingCib::new(&faulty, self.input.now_s);
        working_cib.set("dc-uuid", coordinator);
        for node in &failure.nodes {
            if fences {
                working_cib.set_membership(node, false, true)?;
            } else {
                // Without fencing, the coordinator records the loss only after the loss is proven. It
                // then discards the node's state.
                working_cib.take_down(node, None)?;
            }
        }
        let input = Input {
            quorum: failure.quorate.or(self.input.quorum),
            ..self.input.clone()
        };
        let run = simulate_cached(working_cib.cib(), &unexplained(&input), &mut self.cache)?;
        // Only a lost resource needs the causes of the last decision.
        let explained = LazyCell::new(|| schedule(&run.cib, &input));
        let why_not_running = |rsc: &str| explain::why_not_running(&explained, rsc);
        let configured = configured_resources(before);
        let outcomes = placement
            .iter()
            .filter(|(rsc, nodes)| !nodes.is_empty() && configured.contains(rsc.as_str()))
            .map(|(rsc, nodes)| {
                (
                    rsc.clone(),
                    resource_outcome(rsc, nodes, &run.ends, failure, why_not_running),
                )
            });
        let mut fates: Vec<_> = outcomes.collect();
        let obstacle = fences
            .then(|| latent_faults::fencing_obstacle(cib, before, &failure.nodes, &input))
            .flatten();
        let no_quorum = (failure.quorate == Some(false))
            .then(|| latent_faults::quorum_obstacle(cib, before, &failure.nodes))
            .flatten();
        let mut interruptions =
            interruptions_after(&failure.nodes, placement, &run.rounds, &self.durations);
        for (rsc, fate) in &mut fates {
            match (&mut *fate, &obstacle) {
                (DrillOutcome::Lost { why }, _) => {
                    self.bans.translate(why);
                    why.extend(no_quorum.iter().map(|it| format!(" ({it})")));
                }
                (DrillOutcome::Moves { .. } | DrillOutcome::Promotes { .. }, Some((node, why)))
                    if latent_faults::awaits_fencing(cib, before, rsc, node) =>
                {
                    let why = format!("{node} cannot be fenced: {why}");
                    *fate = DrillOutcome::Lost { why };
                    interruptions
                        .iter_mut()
                        .filter(|it| it.rsc == *rsc)
                        .for_each(|it| it.ms = None);
                }
                _ => {}
            }
        }
        // A fence device is no service, and need not run to be used.
        let devices = before.rscs.iter().filter(|it| it.flags.fence_device);
        let devices = BTreeSet::from_iter(devices.map(|it| it.xml_id.as_str()));
        fates.retain(|(rsc, fate)| !fate.is_lost() || !devices.contains(rsc.as_str()));
        let mut fenced = fenced_nodes(&run);
        fenced.retain(|it| obstacle.as_ref().is_none_or(|(node, _)| node != it));
        Ok(DrillResult {
            failure: failure.clone(),
            fates,
            interruptions,
            fenced,
            capacity: remaining_capacity(&run.last),
            waits: Default::default(),
        })
    }
}

/// Returns a copy of the CIB with fencing disabled.
pub(crate) fn without_fencing(cib: &Element) -> Element {
    const NAMES: [&str; 2] = ["fencing-enabled", "stonith-enabled"];
    let mut cib = cib.clone();
    let options = cib.child_or_new("configuration").child_or_new("crm_config");
    for set in options.children_mut() {
        let pairs = set.children_mut();
        let matching = pairs.filter(|pair| pair.get("name").is_some_and(|it| NAMES.contains(&it)));
        matching.for_each(|pair| pair.set("value", "false"));
    }
    // Fencing is enabled by default, so also add the option in case no property set contains it.
    // The new set goes last, where it has the lowest precedence.
    let pair = Element::new("nvpair")
        .with("id", "drill-fencing")
        .with("name", NAMES[0])
        .with("value", "false");
    let set = Element::new("cluster_property_set").with("id", "drill");
    options.push(set.with_child(pair));
    cib
}

fn total_loss_result(failure: &FailureScenario, placement: &PlacementMap) -> DrillResult {
    let ran = placement.iter().filter(|(_, nodes)| !nodes.is_empty());
    let why = "no node is left".to_owned();
    DrillResult {
        waits: Default::default(),
        failure: failure.clone(),
        fates: ran
            .map(|(rsc, _)| (rsc.clone(), DrillOutcome::Lost { why: why.clone() }))
            .collect(),
        interruptions: Vec::new(),
        fenced: Vec::new(),
        capacity: Vec::new(),
    }
}

fn node_names(nodes: &BTreeMap<String, Role>, promoted: bool) -> Vec<String> {
    let matching = nodes
        .iter()
        .filter(|(_, role)| !promoted || **role == Role::Promoted);
    matching.map(|(node, _)| node.clone()).collect()
}

fn resource_outcome(
    rsc: &str,
    before: &BTreeMap<String, Role>,
    ends: &PlacementMap,
    failure: &FailureScenario,
    why_not_running: impl Fn(&str) -> String,
) -> DrillOutcome {
    let mut after = ends.get(rsc).cloned().unwrap_or_default();
    // Until the loss can be proven, the cluster considers the resource active on the lost node.
    let listed = after.len();
    after.retain(|node, _| !failure.nodes.contains(node));
    let (from, to) = (node_names(before, false), node_names(&after, false));
    if to.is_empty() {
        let why = match (listed, failure.quorate) {
            (_, Some(false)) if from.iter().all(|node| failure.nodes.contains(node)) => {
                "no quorum is left, so it cannot be started elsewhere".to_owned()
            }
            (_, Some(false)) => "no quorum is left, so it is stopped too".to_owned(),
            (0, _) => why_not_running(rsc),
            _ => "its node cannot be proven to be off".to_owned(),
        };
        return DrillOutcome::Lost { why };
    }
    let (promoted_before, promoted_after) = (node_names(before, true), node_names(&after, true));
    match (promoted_before.is_empty(), promoted_after.is_empty()) {
        (false, true) => return DrillOutcome::Unpromoted { on: to },
        (false, false) if promoted_before != promoted_after => {
            return DrillOutcome::Promotes { on: promoted_after };
        }
        _ => {}
    }
    if from == to {
        DrillOutcome::Stays
    } else if from.len() > 1 && to.iter().all(|node| from.contains(node)) {
        DrillOutcome::Fewer {
            on: to,
            before: from.len(),
        }
    } else {
        DrillOutcome::Moves { from, to }
    }
}

fn fenced_nodes(run: &SimulationRun) -> Vec<String> {
    let graphs = run.rounds.iter().map(|round| &round.outcome.graph);
    let actions = graphs.flat_map(|graph| graph.actions());
    let mut nodes: Vec<String> = actions
        .filter(|action| action.kills_node())
        .filter_map(|action| Some(action.node.as_ref()?.name.to_string()))
        .collect();
    nodes.sort();
    nodes.dedup();
    nodes
}

/// Returns each node's remaining capacity once all planned resources run.
fn remaining_capacity(outcome: &Outcome) -> Vec<RemainingCapacity> {
    let facts: &Facts = &outcome.facts;
    if facts.options.placement_strategy == PlacementStrategy::Default {
        return Vec::new();
    }
    let mut remaining = Vec::new();
    for index in &facts.node_order {
        let node = &facts.nodes[*index];
        if !node.online || node.standby {
            continue;
        }
        for (what, text) in node.utilization.iter() {
            let all = parse_number(text);
            let used: i64 = facts
                .rscs
                .iter()
                .filter(|rsc| rsc.is_primitive() && rsc.active.contains(index))
                .filter_map(|rsc| rsc.utilization.get(what))
                .map(parse_number)
                .sum();
            remaining.push((node.name.to_string(), what.to_owned(), all - used, all));
        }
    }
    remaining
}

fn parse_number(text: &str) -> i64 {
    text.trim().parse().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::xml::{Limits, parse};

    #[test]
    fn disables_fencing_under_either_option_name() {
        for name in ["fencing-enabled", "stonith-enabled"] {
            let text = format!(
                "<cib><configuration><crm_config><cluster_property_set id='o'>\
                 <nvpair id='f' name='{name}' value='true'/>\
                 </cluster_property_set></crm_config></configuration></cib>"
            );
            let cib = without_fencing(&parse(&text, &Limits::CIB).expect("well-formed"));
            let facts = crate::policy::facts::read(&cib, &Input::at(0));
            assert!(!facts.options.fencing_enabled, "{name}");
        }
    }
}
