//! Text for the outcome of a drill for one resource.

use super::{DrillOutcome, DrillResult, Interruption};
use crate::terms::span;

/// Joins names with `and`.
pub fn join_names(nodes: &[String]) -> String {
    nodes.join(" and ")
}

/// Describes a resource's outcome briefly.
pub fn outcome_text(outcome: &DrillOutcome) -> String {
    match outcome {
        DrillOutcome::Stays => "survives".to_owned(),
        DrillOutcome::Fewer { on, before } => {
            format!(
                "survives on {} ({} of {before} instances)",
                join_names(on),
                on.len()
            )
        }
        DrillOutcome::Moves { from, to } => {
            format!("moves from {} to {}", join_names(from), join_names(to))
        }
        DrillOutcome::Promotes { on } => format!("is promoted on {}", join_names(on)),
        DrillOutcome::Unpromoted { on } => {
            format!(
                "LOST: runs on {}, but no instance is promoted",
                join_names(on)
            )
        }
        DrillOutcome::Lost { why } => format!("LOST: {why}"),
    }
}

/// Describes a resource's downtime, as a suffix to its outcome.
pub fn downtime_suffix(result: &DrillResult, rsc: &str) -> String {
    let Some(it) = result.interruption(rsc) else {
        return String::new();
    };
    match it {
        Interruption { ms: None, .. } => String::new(),
        Interruption {
            ms: Some(ms),
            known: true,
            ..
        } => format!(", {} after the loss is proven", span::readable(*ms)),
        Interruption { worst_ms, .. } => format!(
            ", at most {} after the loss is proven (based on operation timeouts)",
            span::readable(*worst_ms)
        ),
    }
}
