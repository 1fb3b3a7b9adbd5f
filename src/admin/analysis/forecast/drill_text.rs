//! Text for the outcome of a drill for one resource.

use super::{Fate, Interruption, Verdict};
use crate::terms::span;

/// Joins names with `and`.
pub fn list(nodes: &[String]) -> String {
    nodes.join(" and ")
}

/// Describes a resource's outcome briefly.
pub fn fate_text(fate: &Fate) -> String {
    match fate {
        Fate::Stays => "survives".to_owned(),
        Fate::Fewer { on, before } => {
            format!(
                "survives on {} ({} of {before} instances)",
                list(on),
                on.len()
            )
        }
        Fate::Moves { from, to } => format!("moves from {} to {}", list(from), list(to)),
        Fate::Promotes { on } => format!("is promoted on {}", list(on)),
        Fate::Unpromoted { on } => {
            format!("LOST: runs on {}, but is promoted nowhere", list(on))
        }
        Fate::Lost { why } => format!("LOST: {why}"),
    }
}

/// Describes a resource's downtime, as a suffix to its outcome.
pub fn away(verdict: &Verdict, rsc: &str) -> String {
    let found = verdict.interruptions.iter().find(|it| it.rsc == rsc);
    let Some(it) = found else {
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
            ", at most {} after the loss is proven (by its timeouts)",
            span::readable(*worst_ms)
        ),
    }
}
