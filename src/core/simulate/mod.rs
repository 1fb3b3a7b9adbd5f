//! Simulation: injects events into a copy of the CIB and executes a transition graph on that copy.
//! Inputs: a CIB, the policy engine's results for it, and the events to inject.
//! Outputs: the resulting CIB, and every step as a value with its text.
//! Side effects: none (pure).

mod draft;
mod forget;
mod inject;
mod pretend;
mod render;

pub use draft::{Draft, Error, History};
pub use inject::{BadSpec, Injections, Modification, OpSpec, inject};
pub use pretend::{Ending, Executed, Known, Step, execute};
pub use render::step_text;
