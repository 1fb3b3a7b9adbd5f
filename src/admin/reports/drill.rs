//! Results of simulated node failures, as shown by `crm drill`.

use serde::Serialize;

use crate::{
    access::Access,
    analysis::{
        forecast::{self, DrillOutcome, DrillResult, outcome_text},
        quorum::VoterAvailability,
        takeover,
    },
    cib::Cib,
    clock,
    failure::Failure,
    ops::cluster::cluster_status,
    policy::facts::{Facts, Node},
    terms::CrmExit,
};

/// Outcome of a simulated failure.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = Drill))]
pub struct DrillReport {
    /// Name of the node or site that fails.
    pub failure: String,
    /// The nodes that fail together.
    pub nodes: Vec<String>,
    /// Whether the remaining nodes have quorum, if known.
    pub quorate: Option<bool>,
    /// The nodes that are fenced.
    pub fenced: Vec<String>,
    /// Whether no service is lost.
    pub survives: bool,
    /// Outcome for each primitive that was running.
    pub resources: Vec<ResourceOutcome>,
    /// Remaining capacities, if the placement strategy uses them.
    pub capacity: Vec<RemainingCapacity>,
}

/// Predicted outcome for a resource.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ResourceOutcome {
    /// The primitive's id.
    pub resource: String,
    /// `survives`, `fewer`, `moves`, `promoted`, `unpromoted` or `lost`.
    pub verdict: &'static str,
    /// Whether the resource or its promoted role is lost.
    pub lost: bool,
    /// The nodes on which the resource runs or is promoted after the failure. Not set if the
    /// resource is unaffected or stopped.
    pub nodes: Option<Vec<String>>,
    /// Description of the outcome.
    pub text: String,
    /// Why the resource is not recovered.
    pub why: Option<String>,
    /// Expected downtime in milliseconds, if the service is restored.
    pub expected_ms: Option<u64>,
    /// Whether every step has a recorded duration.
    pub all_times_known: Option<bool>,
    /// Downtime in milliseconds if every step takes its full timeout.
    pub worst_ms: Option<u64>,
    /// Delay from the failure to the start of recovery, excluding the fence device's own time.
    pub wait_ms: Option<u64>,
    /// What ends the delay in `wait_ms`: `fencing`, `watchdog`, `isolation`, `stop-budget` or `confirmation`.
    pub wait_for: Option<&'static str>,
}

/// Remaining capacity of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RemainingCapacity {
    /// The node's name.
    pub node: String,
    /// The utilization attribute.
    pub what: String,
    /// The remaining amount.
    pub left: i64,
    /// The total amount.
    pub of: i64,
}

impl From<&DrillResult> for DrillReport {
    fn from(result: &DrillResult) -> Self {
        let resources = result.fates.iter();
        let capacity = result.capacity.iter().cloned();
        Self {
            failure: result.failure.name.clone(),
            nodes: result.failure.nodes.clone(),
            quorate: result.failure.quorate,
            fenced: result.fenced.clone(),
            survives: result.lost_resources().next().is_none(),
            resources: resources
                .map(|(rsc, outcome)| resource_outcome(result, rsc, outcome))
                .collect(),
            capacity: capacity
                .map(|(node, what, left, of)| RemainingCapacity {
                    node,
                    what,
                    left,
                    of,
                })
                .collect(),
        }
    }
}

fn resource_outcome(result: &DrillResult, rsc: &str, outcome: &DrillOutcome) -> ResourceOutcome {
    let downtime = result.interruption(rsc);
    let wait = result.waits.get(rsc);
    let (keyword, nodes, why) = match outcome {
        DrillOutcome::Stays => ("survives", None, None),
        DrillOutcome::Fewer { on, .. } => ("fewer", Some(on), None),
        DrillOutcome::Moves { to, .. } => ("moves", Some(to), None),
        DrillOutcome::Promotes { on } => ("promoted", Some(on), None),
        DrillOutcome::Unpromoted { on } => ("unpromoted", Some(on), None),
        DrillOutcome::Lost { why } => ("lost", None, Some(why)),
    };
    ResourceOutcome {
        resource: rsc.to_owned(),
        verdict: keyword,
        lost: outcome.is_lost(),
        nodes: nodes.cloned(),
        text: outcome_text(outcome),
        why: why.cloned(),
        expected_ms: downtime.and_then(|it| it.ms),
        all_times_known: downtime.map(|it| it.known),
        worst_ms: downtime.map(|it| it.worst_ms),
        wait_ms: wait.and_then(|wait| wait.ms()),
        wait_for: wait.map(|wait| wait.kind()),
    }
}

/// The failure to simulate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Scenario {
    /// One node.
    Node(String),
    /// All nodes of a site at once.
    Site {
        /// The node attribute that holds the site name.
        by: String,
        /// Name of the site.
        name: String,
    },
    /// Each node, one at a time.
    EachNode,
}

/// Simulates the failure and returns one result per set of lost nodes.
pub fn simulate(
    access: &mut dyn Access,
    cib: &Cib,
    facts: &Facts,
    scenario: &Scenario,
) -> Result<Vec<DrillResult>, Failure> {
    let cluster = match access.live() {
        true => Some(cluster_status(access)?),
        false => None,
    };
    let votes = VoterAvailability::from_status(cluster.as_ref(), facts);
    let failures = failures(facts, &votes, scenario)?;
    forecast::Drill::simulate_each(cib.root(), &clock::input_at(clock::wall_s()), &failures)
        .into_iter()
        .map(|result| {
            let it = result?;
            let waits = takeover::takeover_delays(cib, facts, cluster.as_ref(), &it.failure.nodes);
            Ok(DrillResult { waits, ..it })
        })
        .collect::<Result<_, _>>()
        .map_err(|error: crate::simulate::Error| Failure::new(CrmExit::SOFTWARE, error.to_string()))
}

/// Resolves a scenario to the sets of nodes that fail together.
fn failures(
    facts: &Facts,
    votes: &VoterAvailability,
    scenario: &Scenario,
) -> Result<Vec<forecast::FailureScenario>, Failure> {
    let failure = |name: String, nodes: Vec<String>| forecast::FailureScenario {
        quorate: votes.quorate_without(&nodes),
        name,
        nodes,
    };
    if let Scenario::Node(name) = scenario {
        let Some(node) = facts.node_by_name(name) else {
            let known: Vec<&str> = facts.nodes.iter().map(|node| node.name.as_str()).collect();
            let text = format!("there is no node {name:?}");
            return Err(Failure::new(CrmExit::NO_HOST, text)
                .with_hint(format!("the nodes are: {}", known.join(", "))));
        };
        let name = facts.nodes[node].name.to_string();
        return Ok(vec![failure(name.clone(), vec![name])]);
    }
    if let Scenario::Site { by, name: site } = scenario {
        if crate::language::SecretMasker::default().is_secret(by) {
            let text = format!("cannot select nodes by the attribute {by}: its value is secret");
            return Err(
                Failure::usage(text).with_hint("use an attribute that names a site or rack")
            );
        }
        let site_of = |node: &Node| {
            let special = format!("#{by}-name");
            let value = node.attributes.get(by.as_str());
            value
                .or_else(|| node.attributes.get(&special))
                .map(str::to_owned)
        };
        let site_nodes = facts
            .nodes
            .iter()
            .filter(|node| site_of(node).as_deref() == Some(site));
        let nodes: Vec<String> = site_nodes.map(|node| node.name.to_string()).collect();
        if nodes.is_empty() {
            let mut known: Vec<String> = facts.nodes.iter().filter_map(site_of).collect();
            known.sort();
            known.dedup();
            let text = format!("no node has the attribute {by}={site}");
            return Err(
                Failure::new(CrmExit::NO_SUCH, text).with_hint(if known.is_empty() {
                    format!("set it with: crm node attribute NODE set {by} {site}")
                } else {
                    format!("known values: {}", known.join(", "))
                }),
            );
        }
        return Ok(vec![failure(format!("{by} {site}"), nodes)]);
    }
    Ok(forecast::single_node_scenarios(facts, votes))
}
