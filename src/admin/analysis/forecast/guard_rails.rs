//! Guard rails: warnings about consequences of a change that an operator may not expect. They are
//! not errors, and the operator can proceed.

use std::collections::BTreeSet;
use std::fmt;

use systole_protocol::readiness::recorded_faults;

use super::converge::{PlacementMap, SimulationRun, configured_resources};
use crate::{
    analysis::explain,
    policy::{
        emit::SummaryLine,
        facts::{Facts, options::QuorumPolicy},
    },
    terms::Role,
    xml::Element,
};

/// A warning about a change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ChangeWarning {
    /// A running or new resource will not run anywhere.
    Nowhere {
        /// Id of the primitive.
        rsc: String,
        /// Number of instances that were running; none if the resource is new.
        instances: usize,
        /// The reason, as given by `crm explain`.
        why: String,
    },
    /// A resource will lose its last promoted instance.
    NonePromoted {
        /// Id of the primitive.
        rsc: String,
    },
    /// A running resource is deleted from the configuration.
    DeletesRunning {
        /// Id of the primitive.
        rsc: String,
        /// Nodes on which it runs.
        nodes: Vec<String>,
        /// Whether the deletion stops the resource. If not, the resource keeps running unmanaged.
        stopped: bool,
    },
    /// A node is fenced.
    Fences {
        /// Name of the node.
        node: String,
        /// Reason for fencing.
        why: String,
    },
    /// The remaining nodes have no quorum.
    LosesQuorum,
    /// Fencing is disabled.
    FencingOff,
    /// Neither fencing nor quorum prevents two partitions from running the same resources.
    SplitBrain {
        /// Value of `no-quorum-policy`.
        policy: String,
    },
    /// Maintenance mode is enabled.
    Maintenance,
    /// The cluster does not converge.
    NeverSettles,
    /// Actions wait for each other. Holds a description with the orderings.
    Cycle(String),
    /// A resource moves to a node on which it cannot start. Holds a description with the cause.
    FailingStart(String),
    /// A node could no longer be fenced.
    Unfenceable {
        /// Name of the node.
        node: String,
        /// What is missing.
        why: String,
    },
    /// A running resource would no longer survive the loss of a node.
    NoFailover {
        /// Id of the primitive.
        rsc: String,
        /// Name of such a node.
        node: String,
        /// The reason, as given by `crm drill`.
        why: String,
    },
}

impl ChangeWarning {
    /// Returns the machine-readable kind.
    pub(crate) fn kind(&self) -> &'static str {
        match self {
            ChangeWarning::Nowhere { .. } => "runs-nowhere",
            ChangeWarning::NonePromoted { .. } => "none-promoted",
            ChangeWarning::DeletesRunning { .. } => "deletes-running",
            ChangeWarning::Fences { .. } => "fences",
            ChangeWarning::FailingStart(_) => "validation",
            ChangeWarning::LosesQuorum => "loses-quorum",
            ChangeWarning::FencingOff => "fencing-off",
            ChangeWarning::SplitBrain { .. } => "split-brain",
            ChangeWarning::Maintenance => "maintenance",
            ChangeWarning::NeverSettles | ChangeWarning::Cycle(_) => "never-settles",
            ChangeWarning::Unfenceable { .. } => "unfenceable",
            ChangeWarning::NoFailover { .. } => "no-failover",
        }
    }
}

impl fmt::Display for ChangeWarning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ChangeWarning::Nowhere {
                rsc,
                instances,
                why,
            } => {
                let what = match instances {
                    0 => format!("adds {rsc}, which would not start"),
                    1 => format!("stops {rsc}, which runs nowhere afterwards"),
                    n => format!("stops all {n} running instances of {rsc}"),
                };
                write!(f, "{what}: {why}")
            }
            ChangeWarning::NonePromoted { rsc } => {
                write!(f, "{rsc} has no promoted instance afterwards")
            }
            ChangeWarning::DeletesRunning {
                rsc,
                nodes,
                stopped,
            } => {
                let nodes = nodes.join(" and ");
                let then = if *stopped {
                    "it is stopped"
                } else {
                    "it keeps running there, unmanaged"
                };
                write!(f, "deletes {rsc}, which runs on {nodes}: {then}")
            }
            ChangeWarning::Fences { node, why } if why.is_empty() => write!(f, "fences {node}"),
            ChangeWarning::Fences { node, why } => write!(f, "fences {node}: {why}"),
            ChangeWarning::LosesQuorum => f.write_str(
                "the other nodes lose quorum: they recover nothing, and apply no-quorum-policy until a voter returns",
            ),
            ChangeWarning::FencingOff => f.write_str(
                "turns fencing off: resources of a lost node are started elsewhere without proof \
                 that the node is dead",
            ),
            ChangeWarning::SplitBrain { policy } => write!(
                f,
                "neither fencing nor quorum protects the cluster (stonith-enabled=false with \
                 no-quorum-policy={policy}): after a network partition, both sides run the same \
                 resources"
            ),
            ChangeWarning::NoFailover { rsc, node, why } => write!(
                f,
                "{rsc} would no longer fail over if {node} is lost: {why}"
            ),
            ChangeWarning::Cycle(text) | ChangeWarning::FailingStart(text) => f.write_str(text),
            ChangeWarning::Unfenceable { node, why } => {
                write!(f, "{node} could not be fenced: {why}")
            }
            ChangeWarning::Maintenance => {
                f.write_str("maintenance mode: nothing is monitored, recovered or fenced any more")
            }
            ChangeWarning::NeverSettles => {
                f.write_str("the cluster would not converge: its actions undo each other")
            }
        }
    }
}

/// Returns the warnings that the change introduces.
pub(crate) fn new_warnings(
    without: &SimulationRun,
    with: &SimulationRun,
    new: &Element,
) -> Vec<ChangeWarning> {
    let mut found = placement_warnings(without, with, new);
    found.extend(unplaceable_additions(without, with, new));
    found.extend(failing_starts(without, with));
    found.extend(fencing_warnings(without, with));
    let (old, now) = (
        &without.initial_outcome().facts,
        &with.initial_outcome().facts,
    );
    if old.options.fencing_enabled && !now.options.fencing_enabled && now.nodes.len() > 1 {
        found.push(ChangeWarning::FencingOff);
    }
    if risks_split_brain(now) && !risks_split_brain(old) {
        let policy = now.options.table.get("no-quorum-policy");
        found.push(ChangeWarning::SplitBrain {
            policy: policy.unwrap_or("ignore").to_owned(),
        });
    }
    if now.options.maintenance_mode && !old.options.maintenance_mode {
        found.push(ChangeWarning::Maintenance);
    }
    if without.converged && !with.converged {
        let cycle = explain::describe_cycle(&with.last);
        found.push(cycle.map_or(ChangeWarning::NeverSettles, |it| {
            ChangeWarning::Cycle(it.to_owned())
        }));
    }
    found
}

/// Whether the cluster has several nodes and no protection against split brain.
fn risks_split_brain(facts: &Facts) -> bool {
    !facts.options.fencing_enabled
        && facts.options.no_quorum_policy == QuorumPolicy::Ignore
        && facts.nodes.len() > 1
}

fn active_nodes(placement: &PlacementMap, rsc: &str) -> Vec<String> {
    let nodes = placement.get(rsc).into_iter().flatten();
    nodes.map(|(node, _)| node.clone()).collect()
}

fn is_promoted(placement: &PlacementMap, rsc: &str) -> bool {
    let nodes = placement.get(rsc).into_iter().flatten();
    nodes.into_iter().any(|(_, role)| *role == Role::Promoted)
}

pub(super) fn placement_warnings(
    without: &SimulationRun,
    with: &SimulationRun,
    new: &Element,
) -> Vec<ChangeWarning> {
    let resources = new.descend(&["configuration", "resources"]);
    let elements = resources.into_iter().flat_map(Element::descendants);
    let is_configured = BTreeSet::from_iter(elements.filter_map(Element::id));
    let was_configured = configured_resources(&without.initial_outcome().facts);
    let mut found = Vec::new();
    for rsc in without.standing.keys() {
        let (now, then) = (
            active_nodes(&without.standing, rsc),
            active_nodes(&with.ends, rsc),
        );
        let stays_without = !active_nodes(&without.ends, rsc).is_empty();
        if now.is_empty() || !stays_without || !was_configured.contains(rsc.as_str()) {
            continue;
        }
        if !is_configured.contains(rsc.as_str()) {
            found.push(ChangeWarning::DeletesRunning {
                rsc: rsc.clone(),
                nodes: now,
                stopped: then.is_empty(),
            });
        } else if then.is_empty() {
            found.push(ChangeWarning::Nowhere {
                rsc: rsc.clone(),
                instances: now.len(),
                why: explain::why_not_running(&with.last, rsc),
            });
        } else if is_promoted(&without.standing, rsc)
            && is_promoted(&without.ends, rsc)
            && !is_promoted(&with.ends, rsc)
        {
            found.push(ChangeWarning::NonePromoted { rsc: rsc.clone() });
        }
    }
    found
}

/// Returns a warning for each new resource that the constraints alone keep from starting.
fn unplaceable_additions(
    without: &SimulationRun,
    with: &SimulationRun,
    new: &Element,
) -> Vec<ChangeWarning> {
    let facts = &with.last.facts;
    let old: BTreeSet<_> = without
        .last
        .facts
        .rscs
        .iter()
        .filter(|it| !it.flags.removed)
        .map(|it| it.xml_id.as_str())
        .collect();
    let ids = facts
        .rscs
        .iter()
        .filter(|it| it.is_primitive())
        .map(|it| it.xml_id.as_str());
    let stopped: BTreeSet<_> = ids
        .filter(|id| !old.contains(id) && active_nodes(&with.ends, id).is_empty())
        .collect();
    // A resource may be meant to wait for one of these.
    let may_change = |it: &Element| match it.tag() {
        "rsc_ticket" | "date_expression" | "master" => true,
        "expression" => it.get("attribute") != Some("#uname"),
        _ => {
            it.get("name") == Some("promotable")
                || it
                    .get("value")
                    .is_some_and(|it| it.eq_ignore_ascii_case("stopped"))
        }
    };
    if stopped.is_empty()
        || !with.converged
        || facts.nodes.iter().any(|it| !it.online || it.standby)
        || new.descendants().any(may_change)
    {
        return Vec::new();
    }
    let mut unconstrained = with.cib.clone();
    unconstrained
        .child_or_new("configuration")
        .child_or_new("constraints")
        .retain_children(|_| false);
    let run = super::converge::simulate_until_stable(
        &unconstrained,
        &crate::clock::input_at(facts.now_s),
    );
    let blocked = stopped.into_iter().filter(|id| {
        run.as_ref()
            .is_ok_and(|it| !active_nodes(&it.ends, id).is_empty())
    });
    blocked
        .map(|id| ChangeWarning::Nowhere {
            rsc: id.to_owned(),
            instances: 0,
            why: explain::why_not_running(&with.last, id),
        })
        .collect()
}

/// Returns a warning for each unchanged resource that goes to a node which has found a fault in it.
fn failing_starts(without: &SimulationRun, with: &SimulationRun) -> Vec<ChangeWarning> {
    let path = ["configuration", "resources"];
    let is_unchanged = without.cib.descend(&path) == with.cib.descend(&path);
    let faults = recorded_faults(with.initial_outcome().facts.status()).into_iter();
    let faults = faults.filter(|(node, it)| {
        let is_there = |run: &SimulationRun| active_nodes(&run.ends, &it.subject).contains(node);
        is_unchanged && it.kind.prevents_start() && is_there(with) && !is_there(without)
    });
    let texts = faults.map(|(node, it)| {
        format!(
            "moves {} to {node}, where it cannot start: {}",
            it.subject, it.cause
        )
    });
    texts.map(ChangeWarning::FailingStart).collect()
}

/// Returns the fenced nodes, with reasons.
fn fenced_nodes(run: &SimulationRun) -> Vec<(String, String)> {
    let lines = run.rounds.iter().flat_map(|round| &round.outcome.summary);
    lines
        .filter_map(|line| match line {
            SummaryLine::Node {
                word, text, reason, ..
            } if word.starts_with("Fence") => Some((text.clone(), reason.to_string())),
            _ => None,
        })
        .collect()
}

pub(super) fn fencing_warnings(
    without: &SimulationRun,
    with: &SimulationRun,
) -> Vec<ChangeWarning> {
    let fenced_without_change = fenced_nodes(without);
    fenced_nodes(with)
        .into_iter()
        .filter(|(node, _)| !fenced_without_change.iter().any(|(other, _)| other == node))
        .map(|(node, why)| ChangeWarning::Fences { node, why })
        .collect()
}
