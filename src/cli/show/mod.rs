//! Formats cluster status for display: nodes, resources and failures as lists of lines.
//! Inputs: `Facts` as the policy engine reads them from a CIB, and the display options.
//! Outputs: trees of lines, and the text rendered from them.
//! Side effects: none; pure.

pub(crate) mod balanced;
mod bans;
mod brief;
mod by_hand;
pub(crate) mod changes;
mod clone;
pub(crate) mod daemon;
pub(crate) mod exact;
mod fencing;
mod history;
pub(crate) mod monitor;
mod moves;
mod nodes;
mod page;
mod paths;
mod protection;
pub(crate) mod quorum;
mod recorded;
mod resources;
mod sections;
pub(crate) mod states;
mod status;
mod wanted;
mod watchdog;
pub mod xml;

pub use bans::{ban_elements, ban_list};
pub(crate) use by_hand::by_hand;
pub use fencing::Fencing;
pub use history::{node_history, operations};
pub use moves::{move_list, move_values};
pub use nodes::{NodeWords, mixed_version, node_list, node_name, node_words};
pub use page::{Entry, Page};
pub(crate) use paths::{lost_paths, path};
pub use protection::{FenceDevice, Protection, fence_device_states, fence_devices, protections};
pub(crate) use recorded::recorded;
pub use resources::resource_list;
pub(crate) use resources::{entry, shown_role, state_line};
pub use sections::{failed_actions, node_attributes, tickets};
pub use status::{counts_line, instances, status};
pub use wanted::Wanted;
pub(crate) use watchdog::LocalWatchdog;

// Released library paths.
#[doc(hidden)]
pub use crate::cli::admin::changes::Wish;
