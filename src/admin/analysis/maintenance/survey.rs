//! One view of the cluster, with the queries that the decisions about a turn share.

use crate::analysis::forecast::{SimulationRun, simulate_until_stable};
use crate::analysis::problem_record::ProblemKind;
use crate::analysis::problems::current_problems;
use crate::analysis::service::{Services, services};
use crate::cib::{self, Cib, Command};
use crate::ops::facts::facts_of;
use crate::ops::maintenance::{Ban, drain};
use crate::policy::facts::{Facts, Rsc};
use crate::policy::{NodeIdx, RscIdx};
use crate::rpc::ClusterStatus;
use crate::{clock, ops};

/// The state of a cluster that has quorum.
pub struct Survey<'a> {
    pub(super) cib: &'a Cib,
    pub(super) cluster: &'a ClusterStatus,
    pub(super) facts: Facts,
    pub(super) services: Services,
}

/// Whether this is a part of a service. A fence device need not run to be used.
pub(super) fn serves(rsc: &Rsc) -> bool {
    !rsc.flags.fence_device
}

/// Returns the services that should run, but are unavailable.
pub(super) fn down_services<'a>(
    facts: &'a Facts,
    services: &'a Services,
) -> impl Iterator<Item = &'a String> {
    let is_device = |id: &str| facts.rscs.iter().any(|it| !serves(it) && it.xml_id == id);
    let down = services.values().filter(|it| it.is_down());
    down.map(|it| &it.id).filter(move |id| !is_device(id))
}

/// Returns the ids of the primitives that are active on a node.
pub(super) fn active_on<'a>(facts: &'a Facts, node: &str) -> Vec<&'a str> {
    let node = facts.node_by_name(node);
    let all = facts
        .rscs
        .iter()
        .filter(|it| it.is_primitive() && serves(it));
    let active = all.filter(|it| node.is_some_and(|node| it.active.contains(&node)));
    active.map(|it| it.xml_id.as_str()).collect()
}

impl<'a> Survey<'a> {
    /// Analyses a CIB.
    pub fn new(cib: &'a Cib, cluster: &'a ClusterStatus) -> Self {
        let facts = facts_of(cib);
        let services = services(cib, &facts, None);
        Self {
            cib,
            cluster,
            facts,
            services,
        }
    }

    /// Whether a member takes part in the cluster. A witness is not a node of the CIB.
    pub(super) fn is_online(&self, name: &str) -> bool {
        if let Some(node) = self.facts.node_by_name(name) {
            let node = &self.facts.nodes[node];
            return node.online && !node.unclean && !node.pending;
        }
        let member = self.cluster.members.iter().find(|it| it.name == name);
        member.is_some_and(|it| !self.cluster.paths.contains(&(it.id, None)))
    }

    /// Returns the members that have failed, as opposed to those that have shut down.
    pub(super) fn lost_nodes(&self) -> Vec<String> {
        if self.facts.nodes.iter().all(|it| it.online && !it.unclean) {
            return Vec::new();
        }
        let problems = current_problems(self.cib, &self.facts, None).into_iter();
        let lost = problems.filter_map(|it| it.class.filter(|it| it.0 == ProblemKind::NodeLost));
        lost.filter_map(|it| Some(it.1.node()?.to_owned()))
            .collect()
    }

    /// Returns the top-level resources that a drain of this node would interrupt.
    pub(super) fn interrupted_by(&self, name: &str) -> Vec<RscIdx> {
        let facts = &self.facts;
        let is_on = |top: RscIdx, node: NodeIdx| match facts.rscs[top].clone_facts() {
            Some(_) => ops::replicas::is_promoted_on(facts, top, node),
            None => (facts.leaves(top).iter().map(|it| &facts.rscs[*it]))
                .any(|it| serves(it) && it.active.contains(&node)),
        };
        let node = facts.node_by_name(name);
        let tops = facts.top.iter().copied();
        tops.filter(|top| node.is_some_and(|it| is_on(*top, it)))
            .collect()
    }

    /// Simulates what follows in `cib` when this node is drained with exactly these bans.
    pub(super) fn simulate_drain(
        &self,
        cib: &Cib,
        node: &str,
        bans: &[Ban],
    ) -> Result<SimulationRun, String> {
        let commands = drain::commands_for(cib, Some(node), bans);
        let drained = cib::apply(cib, &Command::transaction(commands));
        drained.answer.map_err(|error| error.to_string())?;
        simulate_until_stable(drained.cib.root(), &clock::input_at(self.facts.now_s))
            .map_err(|error| error.to_string())
    }
}
