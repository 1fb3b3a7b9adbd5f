//! Incidents that leave no trace in the operation history. A node keeps the latest one of each kind
//! in its `node_state`.

use serde::{Deserialize, Serialize};

use crate::{
    cib::Command,
    policy::{RscIdx, facts::Facts},
    terms::{NodeId, text},
    xml::Element,
};

/// A kind of incident.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IncidentKind {
    /// The address gate kept IP addresses silent.
    Suspension,
    /// Resources for one node were active on several.
    MultipleActive,
}

/// An incident.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Incident {
    /// The ids of the primitives.
    pub resources: Vec<String>,
    /// The names of the nodes.
    pub nodes: Vec<String>,
    /// Its beginning, in Unix milliseconds.
    pub from_ms: i64,
    /// Its duration, if known.
    pub duration_ms: u64,
}

impl IncidentKind {
    fn attribute(self) -> &'static str {
        match self {
            Self::Suspension => "last-suspension",
            Self::MultipleActive => "last-multiple-active",
        }
    }

    /// Returns the write by which a node records an incident.
    pub fn record_command(self, node: NodeId, incident: &Incident) -> Command {
        let state = Element::new("node_state").with("id", node.to_string());
        Command::modify(
            "status",
            state.with(self.attribute(), serde_json::json!(incident).to_string()),
        )
    }

    /// Returns the recorded incidents of this kind.
    pub fn recorded(self, status: Option<&Element>) -> impl Iterator<Item = Incident> {
        let states = status.into_iter().flat_map(Element::children);
        states.filter_map(move |it| serde_json::from_str(it.get(self.attribute())?).ok())
    }
}

impl Incident {
    /// Describes an incident of the kind [`IncidentKind::MultipleActive`].
    pub fn describe_overlap(&self) -> String {
        format!(
            "{} ran on several nodes at once ({})",
            self.resources.join(", "),
            self.nodes.join(", ")
        )
    }
}

/// Whether a primitive is known to run on several nodes, other than during a live migration.
pub(crate) fn is_multiply_active(facts: &Facts, rsc: RscIdx) -> bool {
    let it = &facts.rscs[rsc];
    let up = it
        .active
        .iter()
        .filter(|node| facts.nodes[**node].online && !facts.nodes[**node].unclean);
    it.is_primitive()
        && up.count() > 1
        && !(it.flags.failed || it.flags.removed || it.flags.fence_device || it.flags.connection)
        && (it.flags.blocked || !text::is_true(it.meta.get("allow-migrate")))
}

/// Returns the resources that are active on several nodes now.
pub fn find_multiple_active(facts: &Facts) -> Option<Incident> {
    let all = facts
        .rscs
        .indexes()
        .filter(|it| is_multiply_active(facts, *it));
    let all: Vec<_> = all.map(|it| &facts.rscs[it]).collect();
    let nodes = facts
        .nodes
        .enumerate()
        .filter(|(at, _)| all.iter().any(|it| it.active.contains(at)));
    (!all.is_empty()).then(|| Incident {
        resources: all.iter().map(|it| it.xml_id.to_string()).collect(),
        nodes: nodes.map(|(_, it)| it.name.to_string()).collect(),
        from_ms: facts.now_s * 1000,
        duration_ms: 0,
    })
}
