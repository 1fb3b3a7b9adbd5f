//! Emission: turns the final plan into the transition graph and the human-readable summary.
//! Inputs: `Facts`, `Placement`, and the `Plan` after propagation.
//! Outputs: `Graph` and `Vec<SummaryLine>`.
//! Side effects: none (pure).

mod build;
mod cycle;
mod drawing;
mod params;
pub(super) mod prune;
mod safety_orderings;
pub mod summary;
mod unreachable;

pub use build::graph;
pub(super) use cycle::{break_advisory_cycles, describe_cycle, migration_on_cycle};
pub use drawing::drawing;
pub use summary::{SummaryLine, summary};
pub(super) use unreachable::remove_unreachable;
