//! The transition graph: what must be done, on which node, and what each step waits for, as a value.
//! Enters: synapses made by the policy, or a graph in the exchange format.
//! Leaves: the same for the coordinator to walk; exchange format, drawing, broken rules.
//! May touch: nothing; pure.

mod check;
mod dot;
mod layout;
mod model;
mod svg;
mod task;
mod xml;

pub use check::{Rule, Violation, check, check_against};
pub use dot::{DotEdge, DotNode, Drawing};
pub use model::{
    Action, ActionId, ActionKind, Delay, Graph, NodeMaintenance, NodeRef, RscRef, Synapse,
};
pub use svg::svg;
pub use task::{Point, Task};
pub use xml::{ReadError, read, write};

/// The recorded cases beside the project, for tests.
#[cfg(test)]
pub(crate) mod tests_support {
    pub(crate) use crate::fixtures::scheduler_cases as recorded_cases;

    /// Names of all cases in it.
    pub(crate) fn case_names(folder: &std::path::Path) -> Vec<String> {
        let list = std::fs::read(folder.join("cases.json")).expect("a readable list of cases");
        let list: serde_json::Value = serde_json::from_slice(&list).expect("a list of cases");
        let cases = list.as_array().into_iter().flatten();
        cases
            .filter_map(|case| Some(case.get("name")?.as_str()?.to_owned()))
            .collect()
    }
}
