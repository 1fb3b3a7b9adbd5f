//! SBD (storage-based death): self-fencing through messages on a shared disk, compatible with
//! Debian's `sbd`.
//!
//! Inputs: disk sectors, a node name.
//!
//! Outputs: messages read from and written to a node's slot.
//!
//! Side effects: direct I/O on the configured disks.

mod agent;
mod defaults;
mod disk;
mod format;
mod health;
mod parallel;
mod tool;
mod worker;

pub use defaults::{DEFAULTS, as_node_toml};
pub use disk::{Disk, Error};
pub use format::{Header, Mailbox, Message};
pub use health::Health;
pub(crate) use parallel::IO_TIMEOUT;
#[doc(hidden)]
pub use parallel::read_headers;
pub use tool::{SbdArgs, run, run_if_invoked_as_sbd};
