//! Assignment: decides where each resource runs and which instances are promoted.
//! Inputs: `Facts` and `Constraints`.
//! Outputs: `Placement`: a node and a role for every primitive, the allowed-node tables, and the
//! score lines.
//! Side effects: none (pure).

mod apply_colocation;
mod bundle;
pub(super) mod capacity;
mod choose;
mod clone;
pub(super) mod colocation;
mod criteria;
mod group;
pub(super) mod instance;
mod merge_preferences;
mod primitive;
mod priority;
mod promotable;
mod scores;
pub mod state;
pub(super) mod tree;

use super::causes::{Cause, Contribution, ScoreLine};
use super::constraints::{Colocation, Constraints};
use super::facts::options::PlacementStrategy;
use super::facts::{Facts, ResourceKind};
use super::nvtable::Str;
use super::{ColIdx, IdxVec, NodeIdx, NodeTable, RscIdx};
use capacity::Capacity;
use promotable::PromotionScores;
use state::WorkingState;

/// The placement of all resources: the result of step 3 of the scheduler. Immutable once the next
/// step starts.
#[derive(Debug)]
pub struct Placement {
    /// The state of resources and nodes after assignment.
    pub now: WorkingState,
    /// The final allowed nodes and their scores for every resource, called A(r) in the placement
    /// rules.
    pub allowed: IdxVec<RscIdx, NodeTable>,
    /// The remaining capacity of each node.
    pub capacity: IdxVec<NodeIdx, Capacity>,
    /// All colocations, including those created during assignment.
    pub colocations: IdxVec<ColIdx, Colocation>,
    /// For each resource, the colocations in which it is the dependent.
    pub this_with: IdxVec<RscIdx, Vec<ColIdx>>,
    /// For each resource, the colocations in which it is the primary.
    pub with_this: IdxVec<RscIdx, Vec<ColIdx>>,
    /// For each resource, its location constraints, newest first.
    pub locations: IdxVec<RscIdx, Vec<usize>>,
    /// Top-level resources, re-sorted if the placement strategy requires it.
    pub order: Vec<RscIdx>,
    /// The output lines of `--show-scores` and `--show-utilization`, in order.
    pub lines: Vec<ScoreLine>,
    /// The source of each score contribution.
    pub contributions: Vec<Contribution>,
    /// Nodes to fence because of lost tickets, with the reason.
    pub fencing: Vec<(NodeIdx, Str, Cause)>,
    /// Shutdown locks to clear: the resource and the node whose history holds the lock.
    /// rules/input §29.2
    pub dropped_locks: Vec<(RscIdx, NodeIdx)>,
    /// Times at which a decision may change.
    pub recheck_by: Vec<i64>,
}

/// State of one assignment run: its inputs and the placement being built.
pub(super) struct Assigner<'a> {
    facts: &'a Facts,
    constraints: &'a Constraints,
    promotion_scores: PromotionScores<'a>,
    placement: Placement,
    record: bool,
}

/// Step 3 of the scheduler: assigns resources to nodes. With `record`, the source of each score is
/// recorded.
#[must_use]
pub fn assign(facts: &Facts, constraints: &Constraints, record: bool) -> Placement {
    let mut assigner = Assigner {
        facts,
        constraints,
        promotion_scores: PromotionScores::read(facts),
        placement: Placement::new(facts, constraints),
        record,
    };
    assigner.apply_criteria();
    assigner.assign_all();
    assigner.placement
}

impl Placement {
    fn new(facts: &Facts, constraints: &Constraints) -> Placement {
        let mut locations: IdxVec<RscIdx, Vec<usize>> =
            IdxVec::from_fn(facts.rscs.len(), |_| Vec::new());
        for (at, location) in constraints.locations.iter().enumerate().rev() {
            locations[location.rsc].push(at);
        }
        Placement {
            now: WorkingState::new(facts),
            allowed: IdxVec::from_fn(facts.rscs.len(), |rsc| facts.rscs[rsc].allowed.clone()),
            capacity: IdxVec::from_fn(facts.nodes.len(), |node| {
                Capacity::read(&facts.nodes[node].utilization)
            }),
            colocations: constraints.colocations.clone(),
            this_with: constraints.this_with.clone(),
            with_this: constraints.with_this.clone(),
            locations,
            order: facts.top.clone(),
            lines: Vec::new(),
            contributions: facts.contributions.clone(),
            fencing: Vec::new(),
            dropped_locks: Vec::new(),
            recheck_by: Vec::new(),
        }
    }

    /// Returns the node assigned to a resource.
    #[must_use]
    pub fn assigned(&self, rsc: RscIdx) -> Option<NodeIdx> {
        self.now.rscs[rsc].assigned
    }
}

impl Assigner<'_> {
    /// Assigns all resources. Connections go first, because placing one makes its remote node
    /// available. rules/placement §9
    fn assign_all(&mut self) {
        if self.facts.options.placement_strategy != PlacementStrategy::Default {
            self.sort_by_preference();
        }
        self.print_capacities("Original");
        let order = self.placement.order.clone();
        let connection = |rsc: RscIdx| self.facts.rscs[rsc].flags.connection;
        let (first, rest): (Vec<RscIdx>, Vec<RscIdx>) =
            order.into_iter().partition(|rsc| connection(*rsc));
        let any_remote = self.facts.nodes.iter().any(|node| node.pacemaker_remote);
        if any_remote {
            for rsc in &first {
                let prefer = self.facts.rscs[*rsc].partial_target;
                self.assign(*rsc, prefer, true);
            }
        }
        for rsc in rest {
            self.assign(rsc, None, true);
        }
        self.print_capacities("Remaining");
    }

    /// Assigns a resource of any kind. If `is_final` is false, the assignment is tentative: a
    /// resource that gets no node is not stopped.
    fn assign(&mut self, rsc: RscIdx, prefer: Option<NodeIdx>, is_final: bool) -> Option<NodeIdx> {
        match self.facts.rscs[rsc].kind {
            ResourceKind::Primitive => self.assign_primitive(rsc, prefer, is_final),
            ResourceKind::Group(_) => self.assign_group(rsc, prefer, is_final),
            ResourceKind::Clone(_) => {
                self.assign_clone(rsc, prefer, is_final);
                None
            }
            ResourceKind::Bundle(_) => {
                self.assign_bundle(rsc, prefer, is_final);
                None
            }
        }
    }
}
