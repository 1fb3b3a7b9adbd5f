//! Describes faults, once for all nodes and resources that have the same one.

use std::collections::{BTreeMap, BTreeSet};

use systole_protocol::readiness::{FaultKind, NodeFault, recorded_faults};

use crate::cib::Cib;

/// Maximum number of names in a list.
const MAX_NAMES: usize = 4;

/// Faults with the same cause.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FaultSummary {
    /// Their kind.
    pub kind: FaultKind,
    /// The nodes that have found them.
    pub nodes: Vec<String>,
    /// The first affected resource, device or peer.
    pub subject: String,
    /// A sentence that names the objects and the cause.
    pub text: String,
}

/// Returns the recorded faults.
pub fn current_faults(cib: &Cib) -> Vec<FaultSummary> {
    summarize_faults(&recorded_faults(cib.status()))
}

/// Groups and describes faults.
pub fn summarize_faults(faults: &[NodeFault]) -> Vec<FaultSummary> {
    let mut by_subject: BTreeMap<_, BTreeSet<&str>> = BTreeMap::new();
    for (node, it) in faults {
        by_subject
            .entry((it.kind, &it.cause, it.subject.as_str()))
            .or_default()
            .insert(node);
    }
    let mut groups: BTreeMap<_, Vec<&str>> = BTreeMap::new();
    for ((kind, cause, subject), nodes) in by_subject {
        groups
            .entry((kind, cause, Vec::from_iter(nodes)))
            .or_default()
            .push(subject);
    }
    let summaries = groups
        .into_iter()
        .filter_map(|((kind, cause, nodes), subjects)| {
            let (on, what) = (list(&nodes), list(&subjects));
            let text = match kind {
                FaultKind::Link => format!("{on} cannot exchange requests with {what}: {cause}"),
                FaultKind::Port => format!("{on} cannot reach every port of {what}: {cause}"),
                FaultKind::Host => cause.clone(),
                FaultKind::Device => {
                    format!("fence device {what} does not work from {on}: {cause}")
                }
                FaultKind::Software | FaultKind::Prerequisite | FaultKind::Validation => {
                    format!("{what} cannot start on {on}: {cause}")
                }
                FaultKind::Misconfigured => format!("{what} is misconfigured: {cause}"),
                FaultKind::Conflict => format!("{what}: {cause}; remove it from that host"),
                FaultKind::StrayUnit => {
                    format!("{what} runs on {on} outside the cluster's control: {cause}")
                }
                FaultKind::EnabledUnit => {
                    format!("{what} would run twice after a reboot of {on}: {cause}")
                }
                FaultKind::NotTarget | FaultKind::Harmless | FaultKind::Unknown => return None,
            };
            let nodes = nodes.into_iter().map(str::to_owned).collect();
            Some(FaultSummary {
                kind,
                nodes,
                subject: subjects[0].to_owned(),
                text,
            })
        });
    summaries.collect()
}

/// Joins names, shortening a long list.
pub(super) fn list(names: &[&str]) -> String {
    match names.split_at_checked(MAX_NAMES) {
        Some((shown, rest @ [_, _, ..])) => format!("{} and {} more", shown.join(", "), rest.len()),
        _ => names.join(", "),
    }
}
