//! Basic domain types.
//!
//! Inputs: text of attributes, options and arguments.
//! Outputs: parsed, unambiguous values.
//! Side effects: none.

mod agent;
mod comparison;
mod date;
mod delegate;
mod disks;
pub mod encoding;
mod exit;
mod fence;
mod ids;
mod lease_expiry_policy;
mod role;
mod score;
pub mod span;
pub mod text;
mod verb;

pub use agent::{AgentName, Standard};
pub use comparison::Comparison;
pub use date::{DateTime, Duration, Fields, InvalidDate};
pub use delegate::Delegate;
pub use disks::Disks;
pub use exit::{CrmExit, ExecStatus, OcfExit};
pub use fence::FenceAction;
pub use ids::{InvalidKey, NodeId, NodeName, OpKey, RscId, Term, TransitionKey, TransitionMagic};
pub use lease_expiry_policy::LeaseExpiryPolicy;
pub use role::Role;
pub use score::{HealthScores, Score};
pub use text::Str;
pub use verb::Verb;
pub(crate) use verb::keywords;

/// The supported feature set (`crm_feature_set`), that of Pacemaker 3.0.
pub const FEATURE_SET: &str = "3.20.5";
