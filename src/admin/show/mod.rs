//! Formats cluster status for display: nodes, resources and failures as lists of lines.
//! Inputs: `Facts` as the policy engine reads them from a CIB, and the display options.
//! Outputs: trees of lines, and the text rendered from them.
//! Side effects: none; pure.

mod agent_result;
mod bans;
mod brief;
#[doc(hidden)]
pub mod changes;
mod clone;
#[doc(hidden)]
pub mod daemon;
mod fencing;
mod history;
#[doc(hidden)]
#[doc(hidden)]
pub mod monitor;
mod moves;
mod nodes;
mod operation_list;
mod options;
mod page;
mod paths;
mod protection;
#[doc(hidden)]
pub mod quorum;
#[doc(hidden)]
pub mod resource_options;
mod resources;
mod sections;
#[doc(hidden)]
pub mod service_states;
mod status;
#[doc(hidden)]
pub mod time;
pub mod virtual_server;
mod watchdog;
pub mod xml;

#[doc(hidden)]
pub use agent_result::format_agent_result;
pub use bans::{ban_elements, ban_list};
pub use fencing::FencingHistoryView;
pub use history::{node_history, operations};
pub use moves::move_list;
pub use nodes::{StyledNode, mixed_version, node_list, node_name, styled_nodes};
#[doc(hidden)]
pub use operation_list::recorded_operations;
pub use options::DisplayOptions;
pub use page::{PageEntry, TextPage};
#[doc(hidden)]
pub use paths::{format_path, lost_paths};
pub use protection::{
    FenceDevice, Mechanism, Protection, current_proof, fence_device_states, fence_devices,
    protections,
};
pub use resources::resource_list;
#[doc(hidden)]
pub use resources::{entry, shown_role, state_line};
pub use sections::{failed_actions, node_attributes, tickets};
pub use status::{counts_line, instances, status};
#[doc(hidden)]
pub use watchdog::LocalWatchdog;
