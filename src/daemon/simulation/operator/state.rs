//! The simulated operator's commands and tasks.

use std::collections::BTreeMap;

use crate::cib::Cib;
use crate::service::fencing::LoggedFencing;

/// What the operator remembers.
#[derive(Debug, Default)]
pub(in crate::simulation) struct Operator {
    /// The CIB as saved before this burst.
    pub(super) saved: Option<Cib>,
    /// The only node that is ever removed.
    pub(super) removable: Option<usize>,
    pub(in crate::simulation) has_changed_voters: bool,
    pub(super) cleaned_at: u64,
    /// The operator's fencing requests that have no result, by tag, each with its target.
    pub(in crate::simulation) fencing: BTreeMap<String, (usize, Option<LoggedFencing>)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Deserialize)]
pub(in crate::simulation) enum OperatorCommand {
    Increment,
    SetAttribute,
    PushSavedCib,
    DeleteHistory,
    Cleanup,
    Refresh,
    Reload,
    Maintenance,
    Standby,
    Move,
    Shutdown,
    Remove,
    Join,
    Fence,
}

/// What the operator must still do before the cluster can settle.
#[derive(Debug, Clone, Copy)]
pub(in crate::simulation) enum OperatorTask {
    RevertChanges,
    RestoreVote(usize),
    /// Lets the cluster choose the role again.
    ReleaseRole(usize),
    PowerOffRemovedNode(usize),
    /// A node that was cut off from its storage rejoins only after a reboot.
    RebootFencedNode(usize),
    /// The end of a lease does not release a resource whose stop has failed.
    ConfirmLoss(usize),
    SetAttribute(usize),
    /// Removes the lost node, and at once turns two-node mode on.
    Shrink(usize),
}
