//! Reports mistakes in the nodes' settings files.

use super::{Finding, Severity};
use crate::rpc::NodeHealthReport;

pub(super) fn finding(node: &NodeHealthReport) -> Option<Finding> {
    let (name, problem) = (&node.name, node.settings_problem.as_ref()?);
    Some(Finding {
        severity: Severity::Warning,
        kind: "settings",
        object: name.clone(),
        what: format!("the settings of {name} are invalid: {problem}"),
        why: "Reloads and upgrades of the daemon are refused. After a crash or a reboot, it \
                  uses the last good settings.",
        command: format!("systole check-settings      (on {name}; correct the file, then reload)"),
    })
}
