//! What does no harm today and bites later.
//! Enters: the CIB, what the daemon knows of members and paths, what each node says of itself.
//! Leaves: findings, each with why it matters and what to type.
//! May touch: nothing; pure.

mod balanced;
mod budgets;
mod config;
mod disks;
mod machines;
mod watchdog;

use crate::{
    cib::Cib,
    policy::facts::{Facts, Rsc},
    rpc::{CheckupRequest, ClusterStatus, NodeReport},
};

/// How bad it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Severity {
    /// It can cost a service.
    Danger,
    /// It will surprise somebody.
    Warning,
    /// Worth knowing.
    Note,
}

/// Something that was found.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Finding {
    /// How bad it is.
    pub(crate) severity: Severity,
    /// A word for programs.
    pub(crate) kind: &'static str,
    /// What it is about: a resource, a node, an option.
    pub(crate) object: String,
    /// What.
    pub(crate) what: String,
    /// Why it matters.
    pub(crate) why: &'static str,
    /// What to type.
    pub(crate) command: String,
}

/// All that is looked at.
pub(crate) struct Patient<'a> {
    pub(crate) cib: &'a Cib,
    pub(crate) facts: &'a Facts,
    /// Nothing offline.
    pub(crate) cluster: Option<&'a ClusterStatus>,
    /// What nodes say of themselves; nothing offline.
    pub(crate) nodes: &'a [NodeReport],
    pub(crate) now_s: i64,
}

/// The findings, the worst first.
pub(crate) fn examine(patient: &Patient<'_>) -> Vec<Finding> {
    let mut found = config::findings(patient);
    found.extend(watchdog::findings(patient));
    found.extend(budgets::findings(patient));
    found.extend(machines::findings(patient));
    found.extend(disks::findings(patient));
    found.extend(balanced::findings(patient));
    found.sort_by_key(|it| it.severity);
    found
}

/// What is asked of each node: what it has of all that the configuration names.
pub(crate) fn request(facts: &Facts, cluster: &ClusterStatus) -> CheckupRequest {
    let agents = facts.rscs.iter().filter(|rsc| rsc.is_primitive());
    let mut agents: Vec<String> = agents.filter_map(agent).collect();
    agents.sort();
    agents.dedup();
    let names = cluster.members.iter().map(|it| it.name.to_string());
    CheckupRequest {
        agents,
        names: names.collect(),
        cib: true,
    }
}

/// The agent of a primitive, where it is a file.
fn agent(rsc: &Rsc) -> Option<String> {
    let it = &rsc.agent;
    match (&*it.class, &it.provider) {
        ("ocf", Some(provider)) => Some(format!("ocf:{provider}:{}", it.kind)),
        ("stonith" | "lsb", _) => Some(format!("{}:{}", it.class, it.kind)),
        _ => None,
    }
}

#[cfg(test)]
mod tests;
