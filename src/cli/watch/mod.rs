//! Compares Systole's decisions with Pacemaker's: what differs, since when, and why.
//! Inputs: both schedulers' results for one CIB, or a sequence of CIBs.
//! Outputs: differences per resource, reported when they appear and when they are resolved; reasons
//! with rule sections.
//! Side effects: none; pure.

mod answer;
mod case;
mod explained;
mod memory;
mod reasons;
mod rows;
mod seen;
mod words;

pub use answer::Answer;
pub(crate) use answer::Difference;
pub use case::Case;
pub(crate) use memory::{Memory, News};
pub use rows::rows;
pub(crate) use seen::Seen;
pub use words::in_older_words;
