//! What Systole does on one machine without knowing of the cluster: time, files, programs, and the agents that are this program
//! itself. The rooms, in reading order; a room imports only rooms above it.

pub use systole_core::{cib, graph, language, policy, seeded, simulate, terms, xml};

pub mod clock;
pub mod counts;
pub mod files;

pub mod process;

pub mod ocf;

pub mod blocks;

pub mod net;

pub mod vip;

pub mod vrrp;

pub mod balance;

#[cfg(test)]
#[path = "../../tests/support/fixtures.rs"]
mod fixtures;
