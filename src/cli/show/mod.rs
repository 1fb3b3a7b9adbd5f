//! Formats cluster status for display: nodes, resources and failures as lists of lines.
//! Inputs: `Facts` as the policy engine reads them from a CIB, and the display options.
//! Outputs: trees of lines, and the text rendered from them.
//! Side effects: none; pure.

mod agent_result;
mod bans;
mod brief;
pub(crate) mod changes;
mod clone;
pub(crate) mod daemon;
mod fencing;
mod history;
pub(crate) mod json_fields;
pub(crate) mod monitor;
mod moves;
mod nodes;
mod operation_list;
mod options;
mod page;
mod paths;
mod protection;
pub(crate) mod quorum;
mod resources;
mod sections;
pub(crate) mod service_states;
mod status;
pub(crate) mod virtual_server;
mod watchdog;
pub mod xml;

pub(crate) use agent_result::by_hand;
pub use bans::{ban_elements, ban_list};
pub use fencing::Fencing;
pub use history::{node_history, operations};
pub use moves::{move_list, move_values};
pub use nodes::{NodeWords, mixed_version, node_list, node_name, node_words};
pub(crate) use operation_list::recorded;
pub use options::Wanted;
pub use page::{Entry, Page};
pub(crate) use paths::{lost_paths, path};
pub use protection::{FenceDevice, Protection, fence_device_states, fence_devices, protections};
pub use resources::resource_list;
pub(crate) use resources::{entry, shown_role, state_line};
pub use sections::{failed_actions, node_attributes, tickets};
pub use status::{counts_line, instances, status};
pub(crate) use watchdog::LocalWatchdog;

// Released library paths.
#[doc(hidden)]
pub use crate::cli::admin::config_history::Wish;
