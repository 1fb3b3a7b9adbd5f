//! Summaries of saved transitions, as listed by `crm history`. A transition's actions are not
//! stored. They are recomputed from its saved scheduler input.

use std::path::Path;

use serde::Serialize;

use crate::{
    access::Access,
    cib::Version,
    clock,
    failure::Failure,
    graph::{self, Graph},
    ops::{
        plan::summary,
        transition_archive::{self, ArchivedTransition, UnavailableNode},
    },
    policy::{Input, schedule},
    scheduler_inputs::{InputName, SavedInput},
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

impl TransitionReport {
    /// Summarizes a transition listed in the archive.
    pub fn new(entry: &ArchivedTransition, saved: &SavedInput) -> Self {
        let cib = &saved.cib;
        let time_s = execution_time_s(cib).unwrap_or(0);
        let input = Input {
            causes: false,
            sanitized: saved.transition.is_none(),
            ..clock::input_at(time_s)
        };
        let outcome = schedule(cib, &input);
        Self {
            name: saved.name,
            input: entry.to_string(),
            transition: saved.transition,
            time: Time::from_seconds(time_s),
            version: Version::from_element(cib).to_string(),
            actions: outcome.graph.synapses.len(),
            summary: summary(&outcome),
            coordinator: entry.node.clone().or_else(|| coordinator(cib)),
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
        Self::new(&entry, saved)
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
    let found = all.found.iter().filter_map(|entry| {
        let saved = transition_archive::read(access, data, entry).ok()?;
        Some(TransitionReport::new(entry, &saved))
    });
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
