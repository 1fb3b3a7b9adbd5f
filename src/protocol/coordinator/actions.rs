//! Kinds of planned actions.

use crate::graph::{Action, ActionKind, Task};
use crate::terms::Verb;

/// Whether an action is more than an ordering point.
pub fn has_effect(action: &Action) -> bool {
    action.kind != ActionKind::Pseudo || action.is_fencing() || !action.maintenance.is_empty()
}

/// Whether an action is a probe.
pub fn is_probe(action: &Action) -> bool {
    action.task == Verb::Monitor && action.interval_ms() == 0
}

/// Whether an action stops or demotes a resource.
pub fn is_stop_or_demote(action: &Action) -> bool {
    matches!(action.task, Task::Resource(Verb::Stop | Verb::Demote))
}
