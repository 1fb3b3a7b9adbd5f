//! The simulated operator's commands and tasks.

use crate::cib::Cib;

/// What the operator remembers.
#[derive(Debug, Default)]
pub(in crate::simulation) struct Operator {
    /// When `level-limit` is raised.
    pub(super) raises_at: u64,
    /// The commands to choose from in this burst.
    pub(super) commands: Vec<OperatorCommand>,
    /// The CIB as saved before this burst.
    pub(super) saved: Option<Cib>,
    /// The only node that is ever removed.
    pub(super) removable: Option<usize>,
    pub(in crate::simulation) has_changed_voters: bool,
    pub(super) cleaned_at: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum OperatorCommand {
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
}

/// What the operator must still do before the cluster can settle.
#[derive(Debug, Clone, Copy)]
pub(in crate::simulation) enum OperatorTask {
    RaiseLevel,
    RevertChanges,
    RestoreVote(usize),
    PowerOffRemovedNode(usize),
    /// A node that was cut off from its storage rejoins only after a reboot.
    RebootFencedNode(usize),
    /// The end of a lease does not release a resource whose stop has failed.
    ConfirmLoss(usize),
    SetAttribute(usize),
}
