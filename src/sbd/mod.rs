//! The shared disk by which a node is told to end itself, as Debian's `sbd` keeps it.
//! Enters: sectors of a disk, the name of a node.
//! Leaves: what stands in a node's slot, and what is written there.
//! May touch: the disks that it is told to open, past the page cache.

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
pub(crate) use parallel::{IO_TIMEOUT, read_headers};
pub use tool::{Tool, called_as, run};
