//! `systole maintain`: nodes take turns to be drained, run a command and reboot. The command queues
//! a request and runs the operator's command; the daemons do the rest, so that a round outlives any
//! one process.

mod client_lock;
mod host;
mod keeper;
mod session;
mod tool;

pub(super) use keeper::spawn;
pub use tool::{MaintainArgs, maintain};
