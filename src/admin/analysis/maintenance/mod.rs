//! The leader's part of `systole maintain`: which node gets the turn, and when a phase is over.
//!
//! Inputs: the recorded round, the CIB, the cluster status and the time.
//! Outputs: the next state of the round; the outages during a turn.
//! Side effects: none.

mod outages;
mod progress;
mod scheduler;
mod spare;
mod steering;
mod survey;
#[cfg(test)]
mod tests;

pub use outages::OutageMeter;
pub use scheduler::TurnScheduler;
pub use survey::Survey;
