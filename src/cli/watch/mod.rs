//! Compares Systole's decisions with Pacemaker's: what differs, since when, and why.
//! Inputs: both schedulers' results for one CIB, or a sequence of CIBs.
//! Outputs: differences per resource, reported when they appear and when they are resolved; reasons
//! with rule sections.
//! Side effects: none; pure.

mod case;
mod decision;
mod explained;
mod graph_rows;
mod known_changes;
mod legacy_options;
mod observed;
mod tracker;

pub use case::ComparisonCase;
pub(crate) use decision::Difference;
pub use decision::SchedulerResult;
pub use graph_rows::without_version_specific_rows;
pub use legacy_options::with_legacy_option_names;
pub(crate) use observed::PlacementObserver;
pub(crate) use tracker::{DifferenceChanges, DifferenceTracker};
