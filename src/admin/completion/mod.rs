//! Completion of crm shell syntax: configured object names, agents and their parameters, and
//! cluster options.
//!
//! Inputs: a CIB and the words typed so far.
//! Outputs: candidates with their descriptions.
//! Side effects: lists the installed agents, and runs one to get its metadata.

mod arguments;
mod candidate;
mod text;

pub use arguments::{Names, arguments, matching, names_in, plain_candidates};
pub use candidate::Candidate;
pub use text::{Offer, complete_in_text};
