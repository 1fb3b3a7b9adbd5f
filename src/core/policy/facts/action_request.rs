//! Action requests collected during unpacking. The actions are created later, in request order
//! (rules/input §35).

use crate::policy::causes::Cause;
use crate::policy::index::{NodeIdx, RscIdx};
use crate::terms::Verb;

/// An action requested because of history or node state, before assignment.
#[derive(Debug, Clone, PartialEq)]
pub enum ActionRequest {
    /// An optional action for a recurring operation that is already active on the node
    /// (rules/input §23.1 step 4).
    Recurring {
        /// The resource.
        rsc: RscIdx,
        /// The node.
        node: NodeIdx,
        /// The recurring operation.
        task: Verb,
        /// The interval in milliseconds.
        interval_ms: u64,
    },
    /// Required stop (rules/input §23.2, §22.8, §19 step 4).
    Stop {
        /// The resource.
        rsc: RscIdx,
        /// The node.
        node: NodeIdx,
        /// The cause of the stop.
        cause: Box<Cause>,
    },
    /// Makes the resource's existing stops on this node optional. Stops without a node are assigned
    /// to this node and also become optional (rules/input §23.2 step 6).
    StopsOptional {
        /// The resource.
        rsc: RscIdx,
        /// The node.
        node: NodeIdx,
    },
    /// Required demote (rules/input §23.2).
    Demote {
        /// The resource.
        rsc: RscIdx,
        /// The node.
        node: NodeIdx,
        /// The cause of the demotion.
        cause: Box<Cause>,
    },
    /// A fencing action, which stays optional until the fencing phase. If fencing is requested more
    /// than once, the first reason is kept (rules/input §27.2). The node's flags are already set.
    Fence {
        /// The node to fence.
        node: NodeIdx,
        /// The reason shown in the summary.
        reason: String,
        /// Whether `priority-fencing-delay` was requested (rules/input §27.4).
        priority_delay: bool,
        /// The cause of the fencing.
        cause: Box<Cause>,
    },
    /// Required `clear_failcount` with `op_no_wait=true` (rules/input §25.4, §25.6).
    ClearFailcount {
        /// The resource.
        rsc: RscIdx,
        /// The node.
        node: NodeIdx,
        /// The reason shown in the graph's causes.
        reason: &'static str,
        /// If set, the action is ordered with `FIRST_PULLS` after an optional fencing action for
        /// this remote node (rules/input §25.4 step 5).
        after_fencing: Option<NodeIdx>,
    },
    /// Required `lrm_delete` of an expired shutdown lock (rules/input §29.1).
    LrmDelete {
        /// The resource.
        rsc: RscIdx,
        /// The node.
        node: NodeIdx,
    },
    /// A digest check, deferred until after assignment, that may clear fail counts
    /// (rules/input §25.5). Processed in reverse order.
    DeferredFailureCheck {
        /// The connection.
        rsc: RscIdx,
        /// The node.
        node: NodeIdx,
        /// Index of the entry in `Facts::history`, and of the operation in that entry.
        entry: (usize, usize),
    },
}
