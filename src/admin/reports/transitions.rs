//! Summaries of saved transitions, as listed by `crm history`. The DC saves one with each scheduler
//! input. For an input without one, it is recomputed.

use std::collections::BTreeSet;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::{
    access::Access,
    analysis::events::new_results,
    cib::Version,
    clock,
    failure::Failure,
    graph::{self, Graph},
    ops::{
        plan::summary,
        transition_archive::{self, ArchivedTransition, UnavailableNode},
    },
    policy::{Input, schedule},
    scheduler_inputs::{self, InputName, SavedInput},
    show::time::Time,
    xml::Element,
};

/// Summary of one transition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct TransitionReport {
    /// Name of the scheduler input on the node that stores it.
    #[serde(skip)]
    pub name: InputName,
    /// The name in the form that commands accept: `NODE:NAME` if another node stores it.
    pub input: String,
    /// The transition's number, if recorded.
    pub transition: Option<i64>,
    /// When it was computed.
    pub time: Time,
    /// Version of the CIB that it was computed from.
    pub version: String,
    /// Number of actions.
    pub actions: usize,
    /// The transition summary, one line per change.
    pub summary: Vec<String>,
    /// The node that computed it.
    pub coordinator: Option<String>,
}

/// What the listings need from a scheduler input and its transition.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct TransitionSummary {
    transition: Option<i64>,
    time_s: i64,
    version: String,
    actions: usize,
    lines: Vec<String>,
    coordinator: Option<String>,
    /// The words of `lines` that name a node or a resource.
    pub(super) names: BTreeSet<String>,
    /// The results of operations, as a CIB. It lacks those that the input `previous` has.
    pub(super) results: Element,
    /// The key of an earlier input of the same node.
    pub(super) previous: Option<String>,
}

impl TransitionSummary {
    /// Summarizes the transition that has this many actions and these summary lines. `previous` is the
    /// key and the CIB of the input that was saved before.
    pub fn new(
        cib: &Element,
        (transition, time_s): (Option<i64>, i64),
        (actions, lines): (usize, Vec<String>),
        previous: Option<(&str, &Element)>,
    ) -> Self {
        let known = names_in(cib);
        let words = lines.iter().flat_map(|line| split_words(line));
        Self {
            transition,
            time_s,
            version: Version::from_element(cib).to_string(),
            actions,
            coordinator: coordinator(cib),
            names: (words.filter(|it| known.contains(it)).map(str::to_owned)).collect(),
            lines,
            results: new_results(previous.map(|it| it.1), cib),
            previous: previous.map(|it| it.0.to_owned()),
        }
    }

    /// Identifies the input among those of its node. File names are reused.
    pub fn key(&self) -> String {
        let transition = self.transition.unwrap_or(-1);
        format!("{transition} {} {}", self.time_s, self.version)
    }

    fn recompute(saved: &SavedInput) -> Self {
        let time_s = execution_time_s(&saved.cib).unwrap_or(0);
        let input = Input {
            causes: false,
            scores: false,
            sanitized: saved.transition.is_none(),
            ..clock::input_at(time_s)
        };
        let outcome = schedule(&saved.cib, &input);
        let actions = (outcome.graph.synapses.len(), summary(&outcome));
        Self::new(&saved.cib, (saved.transition, time_s), actions, None)
    }

    /// Returns the summary of a compressed scheduler input.
    pub(super) fn read(name: InputName, packed: &[u8]) -> Result<Self, Failure> {
        let stored = scheduler_inputs::summary_of(packed);
        match stored.and_then(|it| serde_json::from_slice(&it).ok()) {
            Some(summary) => Ok(summary),
            None => Ok(Self::recompute(&transition_archive::parse(name, packed)?)),
        }
    }
}

impl TransitionReport {
    /// Reads the report of a transition listed in the archive.
    pub fn read(
        access: &mut dyn Access,
        data: &Path,
        entry: &ArchivedTransition,
    ) -> Result<Self, Failure> {
        let packed = transition_archive::read_packed(access, data, entry)?;
        Ok(Self::new(
            entry,
            &TransitionSummary::read(entry.name, &packed)?,
        ))
    }

    pub(super) fn new(entry: &ArchivedTransition, summary: &TransitionSummary) -> Self {
        Self {
            name: entry.name,
            input: entry.to_string(),
            transition: summary.transition,
            time: Time::from_seconds(summary.time_s),
            version: summary.version.clone(),
            actions: summary.actions,
            summary: summary.lines.clone(),
            coordinator: entry.node.clone().or_else(|| summary.coordinator.clone()),
        }
    }

    /// Summarizes a transition fetched from `node`.
    pub fn from_node(node: &str, saved: &SavedInput) -> Self {
        let entry = ArchivedTransition {
            kept_ms: 0,
            name: saved.name,
            node: Some(node.to_owned()),
            own: false,
        };
        Self::new(&entry, &TransitionSummary::recompute(saved))
    }
}

/// Returns the latest transitions of all nodes, oldest first. Also returns the nodes whose
/// transitions are unavailable.
pub fn list(
    access: &mut dyn Access,
    data: &Path,
    last: usize,
) -> Result<(Vec<TransitionReport>, Vec<UnavailableNode>), Failure> {
    let all = transition_archive::list(access, data, last)?;
    // The input may have been overwritten since it was listed.
    let found = (all.found.iter()).filter_map(|it| TransitionReport::read(access, data, it).ok());
    Ok((found.collect(), all.missing))
}

/// Computes the transition graph for a CIB at the given Unix time.
pub fn compute_graph(cib: &Element, now_s: i64) -> Graph {
    let input = Input {
        causes: false,
        ..clock::input_at(now_s)
    };
    schedule(cib, &input).graph
}

/// Renders the graph of a saved transition as SVG.
pub fn render_svg(saved: &SavedInput) -> String {
    let now_s = execution_time_s(&saved.cib).unwrap_or_else(clock::wall_s);
    graph::svg(&compute_graph(&saved.cib, now_s))
}

/// Splits a summary line into words.
pub fn split_words(line: &str) -> impl Iterator<Item = &str> {
    line.split(|c: char| c.is_whitespace() || "(),:'".contains(c))
}

/// Returns the names of all nodes and resources, including those that exist only in the history.
pub(super) fn names_in(root: &Element) -> BTreeSet<&str> {
    let all = root.descendants();
    all.filter_map(|element| match element.tag() {
        "node" | "node_state" => element.get("uname"),
        "primitive" | "group" | "clone" | "master" | "bundle" | "lrm_resource" => element.id(),
        _ => None,
    })
    .collect()
}

fn execution_time_s(cib: &Element) -> Option<i64> {
    cib.get("execution-date")?.parse().ok()
}

/// Returns the name of the DC recorded in the CIB.
fn coordinator(cib: &Element) -> Option<String> {
    let id = cib.get("dc-uuid")?;
    let nodes = cib.child("configuration")?.child("nodes")?;
    let node = nodes.children().find(|node| node.id() == Some(id))?;
    node.get("uname").map(str::to_owned)
}
