//! Graphviz (DOT) output for a transition graph. (rules/simulation §12.2)

use std::fmt::{self, Write as _};

use super::model::{Action, ActionKind, Graph};
use crate::terms::Verb;

/// The contents of a DOT graph. May include optional and unrunnable actions, which a transition
/// graph omits.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DotGraph {
    /// Nodes, in output order.
    pub nodes: Vec<DotNode>,
    /// Edges between the nodes.
    pub edges: Vec<DotEdge>,
}

/// A DOT node, representing one action.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DotNode {
    /// The label, which is also the node's identifier.
    pub name: String,
    /// `bold` or `dashed`.
    pub style: &'static str,
    /// `green` if in the transition graph, `red` if unrunnable, `blue` if optional.
    pub color: &'static str,
    /// `orange` for a pseudo-action, `purple` for an unmanaged resource, else `black`.
    pub font: &'static str,
}

/// A DOT edge, representing one ordering: `from` precedes `to`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DotEdge {
    /// Name of the earlier action.
    pub from: String,
    /// Name of the later action.
    pub to: String,
    /// `bold` or `dashed`.
    pub style: &'static str,
}

impl DotGraph {
    /// Builds a drawing of only the actions in the transition graph.
    pub fn from_graph(graph: &Graph) -> Self {
        let mut drawing = DotGraph::default();
        for action in graph.actions() {
            let font = if action.kind == ActionKind::Pseudo {
                "orange"
            } else {
                "black"
            };
            drawing.nodes.push(DotNode {
                name: action_label(action),
                style: "bold",
                color: "green",
                font,
            });
        }
        for synapse in &graph.synapses {
            for input in &synapse.inputs {
                if let Some(first) = graph.action(*input) {
                    drawing.edges.push(DotEdge {
                        from: action_label(first),
                        to: action_label(&synapse.action),
                        style: "bold",
                    });
                }
            }
        }
        drawing
    }
}

/// Returns the label of an action.
fn action_label(action: &Action) -> String {
    let node = action.node.as_ref().map(|node| node.name.as_str());
    let mut text = String::new();
    match (action.fencing_op(), node) {
        (Some(op), Some(node)) => {
            let _ = write!(text, "stonith '{op}' {node}");
        }
        (_, node) => {
            if action.task == Verb::Cancel {
                text.push_str("Cancel ");
            }
            let by_key = action.rsc.is_some() || action.kind == ActionKind::Pseudo;
            text.push_str(if by_key || node.is_none() {
                &action.key
            } else {
                action.task.as_str()
            });
            match node {
                Some(node) => {
                    let _ = write!(text, " {node}");
                }
                None if action.kind != ActionKind::Pseudo => text.push_str(" <none>"),
                None => {}
            }
        }
    }
    text
}

impl fmt::Display for DotGraph {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, " digraph \"g\" {{")?;
        for node in &self.nodes {
            let (name, style, color, font) = (&node.name, node.style, node.color, node.font);
            writeln!(
                f,
                "\"{name}\" [ style={style} color=\"{color}\" fontcolor=\"{font}\"]"
            )?;
        }
        for edge in &self.edges {
            writeln!(
                f,
                "\"{}\" -> \"{}\" [ style = {}]",
                edge.from, edge.to, edge.style
            )?;
        }
        writeln!(f, "}}")
    }
}
