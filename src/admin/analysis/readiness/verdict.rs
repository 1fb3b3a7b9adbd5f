//! The services that the loss or shutdown of a node would leave down.

use std::collections::BTreeMap;

use super::faults::list;
use crate::{
    access::{Access, missing_sections},
    analysis::{
        forecast::{
            Drill, DrillResult, FailureScenario, drill_each_node_of, is_affordable, without_fencing,
        },
        quorum::VoterAvailability,
    },
    cib::Cib,
    clock,
    failure::Failure,
    ops::facts::facts_of,
    policy::facts::Facts,
    rpc::ClusterStatus,
    terms::CrmExit,
};

/// Names the managed resources that are lost, with the cause for the first in the configuration.
/// The later members of a group only follow it.
fn describe(result: &DrillResult, facts: &Facts) -> Option<String> {
    let mut lost = BTreeMap::from_iter(result.losses());
    let managed = facts.rscs.iter().filter(|it| it.flags.managed);
    let losses = managed.filter_map(|it| lost.remove_entry(it.xml_id.as_str()));
    let (ids, causes): (Vec<_>, Vec<_>) = losses.unzip();
    Some(format!("{} would be down: {}", list(&ids), causes.first()?))
}

/// Returns a sentence for each node whose loss the services would not survive.
pub fn describe_losses(cib: &Cib, facts: &Facts, cluster: &ClusterStatus) -> Vec<String> {
    let nodes = facts.nodes.len();
    // During a recovery, the present fault is what matters.
    let is_calm = cluster.quorate && !facts.nodes.iter().any(|it| it.unclean || it.pending);
    if nodes < 2
        || !is_calm
        || !is_affordable(nodes, facts.rscs.len())
        || !missing_sections(cib).is_empty()
    {
        return Vec::new();
    }
    let results = drill_each_node_of(cib, facts, Some(cluster)).unwrap_or_default();
    let sentence = |it: &DrillResult| {
        Some(format!(
            "without {}, {}",
            it.failure.name,
            describe(it, facts)?
        ))
    };
    results.iter().filter_map(sentence).collect()
}

/// What a shutdown of the local daemon would cost.
#[derive(Debug)]
pub struct ShutdownRisk {
    /// The description.
    pub text: String,
    /// Whether the other nodes would lose quorum and stop services, which nobody has asked for.
    pub ends_quorum: bool,
}

/// Returns the cost of a shutdown of the local daemon, or `None` if every service would go on.
pub fn shutdown_risk(access: &mut dyn Access) -> Result<Option<ShutdownRisk>, Failure> {
    let (cib, cluster) = access.whole()?;
    let Some(cluster) =
        cluster.filter(|it| it.quorate && it.members.len() > 1 && it.remote.is_none())
    else {
        return Ok(None);
    };
    let Some(me) = cluster.members.iter().find(|it| it.id == cluster.me) else {
        return Ok(None);
    };
    shutdown_risk_of(&cib, &cluster, me.name.as_str())
}

/// Returns the cost of a shutdown of any member, in a cluster that has quorum.
pub(crate) fn shutdown_risk_of(
    cib: &Cib,
    cluster: &ClusterStatus,
    name: &str,
) -> Result<Option<ShutdownRisk>, Failure> {
    let facts = facts_of(cib);
    let mut nodes = vec![name.to_owned()];
    let quorate =
        VoterAvailability::from_status(Some(cluster), &facts).quorate_after_shutdown(&nodes);
    // A witness is not a node of the CIB.
    nodes.retain(|it| facts.node_by_name(it).is_some());
    let failure = FailureScenario {
        name: name.to_owned(),
        nodes,
        quorate,
    };
    let result = Drill::new(&without_fencing(cib.root()), &clock::input_at(facts.now_s))
        .simulate(&failure)
        .map_err(|error| Failure::new(CrmExit::SOFTWARE, error.to_string()))?;
    let no_quorum = (quorate == Some(false)).then(|| "the cluster would lose quorum".to_owned());
    let outage = describe(&result, &facts);
    let has_other_node = (facts.nodes.iter()).any(|it| it.online && it.name != name);
    let ends_quorum = outage.is_some() && no_quorum.is_some() && has_other_node;
    Ok(outage.or(no_quorum).map(|it| ShutdownRisk {
        text: format!("without {name}, {it}"),
        ends_quorum,
    }))
}
