//! The transition graph as a value: the actions to execute, their nodes and their dependencies.
//! Inputs: synapses from the policy engine, or a graph in the XML exchange format.
//! Outputs: the graph for the coordinator to execute; its XML form, drawings and rule violations.
//! Side effects: none (pure).

mod check;
mod dot;
mod layout;
mod model;
mod svg;
mod task;
mod xml;

pub use check::{Rule, Violation, check, check_against};
pub use dot::{DotEdge, DotGraph, DotNode};
pub use model::{
    Action, ActionId, ActionKind, Delay, Excluded, ExcludingFailure, ExclusionKind, Graph,
    NodeMaintenance, NodeRef, RscRef, Synapse,
};
pub use svg::svg;
pub use task::{Point, Task};
pub use xml::{ReadError, read, write};

/// Test access to the recorded cases stored next to the project.
#[cfg(test)]
pub(crate) mod tests_support {
    pub(crate) use crate::fixtures::scheduler_cases as recorded_cases;

    /// Returns the names of all cases in the directory.
    pub(crate) fn case_names(folder: &std::path::Path) -> Vec<String> {
        let list = std::fs::read(folder.join("cases.json")).expect("a readable list of cases");
        let list: serde_json::Value = serde_json::from_slice(&list).expect("a list of cases");
        let cases = list.as_array().into_iter().flatten();
        cases
            .filter_map(|case| Some(case.get("name")?.as_str()?.to_owned()))
            .collect()
    }
}
