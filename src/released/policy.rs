//! The policy engine of `systole-core`.

/// The policy engine (scheduler): computes the cluster's next actions from its state and
/// configuration.
pub mod policy {
    #[doc(hidden)]
    pub use self::{
        AllowedNode as Entry, SchedulerCache as Kept, SetEvaluator as SetsAt, TaskTable as Tasks,
        causes as report, evaluate_date as judge_date, schedule_cached as schedule_again,
    };
    pub use systole_core::policy::{
        AUTHKEY, AllowedNode, ColIdx, DateVerdict, Discovery, FenceDevice, IdxVec, Input, NodeIdx,
        NodeSet, NodeTable, NvTable, Outcome, RscIdx, SchedulerCache, SetEvaluator, Task,
        TaskTable, decide, evaluate_date, fence_devices, schedule, schedule_cached,
    };
    /// Action scheduling: turns assigned roles and nodes into actions and their orderings.
    pub mod actions {
        #[doc(hidden)]
        pub use self::causes as why;
        /// Creates the actions and their orderings for a placement.
        // A re-export would include the module of the same name.
        #[must_use]
        pub fn plan(
            facts: &super::facts::Facts,
            constraints: &super::constraints::Constraints,
            placement: &super::assign::Placement,
            record: bool,
        ) -> plan::Plan {
            systole_core::policy::actions::plan(facts, constraints, placement, record)
        }
        /// Records the causes of actions while they are created.
        pub mod causes {
            #[doc(hidden)]
            pub use self::CauseRecord as Note;
            pub use systole_core::policy::actions::causes::CauseRecord;
        }
        /// The arena of actions and relations, and the only place where either is created.
        pub mod plan {
            #[doc(hidden)]
            pub use self::{
                ActionFlags as Flags, ActionInput as Input, ActionKey as Key,
                ActionOrdering as Order, EdgeKinds as Kinds, ExpectedResult as Expected,
                FlagChange as Because, OpRequirement as Needs, OrderingOrigin as Origin,
                OrderingSide as Side,
            };
            pub use systole_core::policy::actions::plan::{
                ActIdx, Action, ActionFlags, ActionInput, ActionKey, ActionOrdering, EdgeKinds,
                ExpectedResult, FlagChange, NotifyPhase, OpRequirement, OrderingOrigin,
                OrderingSide, Plan, Task,
            };
        }
    }
    /// Assignment: decides where each resource runs and which instances are promoted.
    pub mod assign {
        #[doc(hidden)]
        pub use self::state as now;
        pub use systole_core::policy::assign::{Placement, assign};
        /// Mutable resource and node state during scheduling, initialized from `Facts`.
        pub mod state {
            #[doc(hidden)]
            pub use self::{
                WorkingNode as NodeNow, WorkingResource as RscNow, WorkingState as Now,
            };
            pub use systole_core::policy::assign::state::{
                WorkingNode, WorkingResource, WorkingState,
            };
        }
    }
    /// The causes recorded for every score, ban, block, required action and fencing action.
    pub mod causes {
        #[doc(hidden)]
        pub use self::{
            ActionDescriptor as Whom, CauseEffect as Effect, NO_ELIGIBLE_NODE as NO_PLACE,
        };
        pub use systole_core::policy::causes::{
            ActionCause, ActionDescriptor, Cause, CauseEffect, Causes, Consequence, Contribution,
            NO_ELIGIBLE_NODE, ScoreLine, Warning,
        };
    }
    /// Constraints read from the configuration, with resource sets expanded, plus the implicit
    /// constraints.
    pub mod constraints {
        #[doc(hidden)]
        pub use self::EdgeKinds as Kinds;
        pub use systole_core::policy::constraints::{
            Colocation, Constraints, EdgeKinds, Gate, GateIdx, ImplicitBan, Location, OrderEnd,
            OrderItem, Ordering, RoleFilter, TicketConstraint, TicketEffect, read,
        };
        /// Colocations (rules/placement §7.5, §8).
        pub mod colocation {
            pub use systole_core::policy::constraints::colocation::{Colocation, storage_order};
            /// Ids of internal colocations (rules/placement §8).
            pub mod internal {
                pub use systole_core::policy::constraints::colocation::internal::{
                    GROUP_MEMBERS, IP_WITH_CONTAINER, WITH_CONTAINER,
                };
            }
        }
        /// Location constraints (rules/placement §6.3, §7.3, §7.4).
        pub mod location {
            pub use systole_core::policy::constraints::location::{Location, RoleFilter};
        }
        /// Ordering constraints between actions, defined before the actions exist (rules/actions
        /// §1.4, §1.5).
        pub mod ordering {
            #[doc(hidden)]
            pub use self::EdgeKinds as Kinds;
            pub use systole_core::policy::constraints::ordering::{
                EdgeKinds, Gate, GateIdx, OrderEnd, OrderItem, Ordering,
            };
        }
        /// Tickets (rules/placement §17).
        pub mod ticket {
            pub use systole_core::policy::constraints::ticket::{
                LossPolicy, TicketConstraint, TicketEffect, TicketEffectKind,
            };
        }
    }
    /// Emission: turns the final plan into the transition graph and the human-readable summary.
    pub mod emit {
        pub use systole_core::policy::emit::{SummaryLine, drawing, graph, summary::summary};
        /// The human-readable transition summary: Start, Stop, Move, Recover, Promote, Fence.
        pub mod summary {
            pub use systole_core::policy::emit::summary::{SummaryLine, summary};
        }
    }
    /// Facts: the current cluster state, unpacked once from the CIB.
    pub mod facts {
        #[doc(hidden)]
        pub use self::{
            ActionRequest as Wish, BundleSettings as Bundle, ClusterOptions as Options,
            DigestComparison as Verdict, GroupSettings as Group, InstanceCounts as Counts,
            OpRequirement as Needs, ParsedEntry as Recorded, PendingAction as Pending,
            ResourceFlags as Flags, ResourceKind as Kind, SchedulerCache as Kept,
            action_request as wish, read_cached as read_again,
        };
        pub use systole_core::policy::facts::{
            AUTHKEY, ActionRequest, Agent, BundleSettings, CloneSettings, ClusterOptions,
            DigestComparison, Digests, Facts, FailCount, FailQuery, FailedOp, GroupSettings,
            History, HistoryEntry, HistoryOp, InstanceCounts, MultipleActive, Node, NodeKind,
            OnFail, OpConfig, OpMeta, OpRequirement, ParsedEntry, PendingAction, QuorumPolicy,
            Replica, Requires, ResourceFlags, ResourceKind, Rsc, SchedulerCache, Ticket,
            TimeoutsOff, read, read_cached,
        };
        #[doc(hidden)]
        pub type Clone = CloneSettings;
        /// Action requests collected during unpacking.
        pub mod action_request {
            #[doc(hidden)]
            pub use self::ActionRequest as Wish;
            pub use systole_core::policy::facts::action_request::ActionRequest;
        }
        /// Detects parameter changes by comparing digests of the current definition with those
        /// recorded in the history (rules/input §28).
        pub mod digest {
            #[doc(hidden)]
            pub use self::{DigestComparison as Verdict, is_digest_parameter as counts};
            pub use systole_core::policy::facts::digest::{
                DigestComparison, Digests, PRIVATE, is_digest_parameter, is_fencer_parameter,
            };
        }
        /// Fail counts, failure expiry, and clearing of fail counts (rules/input §25).
        pub mod failcount {
            pub use systole_core::policy::facts::failcount::{FailCount, FailQuery, TimeoutsOff};
        }
        /// Operation history as recorded (rules/input §20-§23).
        pub mod history {
            #[doc(hidden)]
            pub use self::ParsedEntry as Recorded;
            pub use systole_core::policy::facts::history::{
                History, HistoryEntry, HistoryOp, ParsedEntry,
            };
        }
        /// Nodes, their kinds and their state (rules/input §8, §18).
        pub mod node {
            pub use systole_core::policy::facts::node::{Node, NodeKind};
        }
        /// Operations as configured, and the meta table of an action (rules/input §16).
        pub mod operation {
            #[doc(hidden)]
            pub use self::OpRequirement as Needs;
            pub use systole_core::policy::facts::operation::{
                OnFail, OpConfig, OpMeta, OpRequirement,
            };
        }
        /// Effective cluster options (rules/input §7).
        pub mod options {
            #[doc(hidden)]
            pub use self::ClusterOptions as Options;
            pub use systole_core::policy::facts::options::{
                ClusterOptions, HealthStrategy, PlacementStrategy, QuorumPolicy,
            };
        }
        /// The resource tree: one struct for the fields common to all resources, and one enum for
        /// the kind-specific ones (rules/input §9).
        pub mod resource {
            #[doc(hidden)]
            pub use self::{
                BundleSettings as Bundle, GroupSettings as Group, PendingAction as Pending,
                ResourceFlags as Flags, ResourceKind as Kind,
            };
            pub use systole_core::policy::facts::resource::{
                Agent, BundleSettings, CloneSettings, Definition, GroupSettings, MultipleActive,
                PendingAction, Replica, Requires, ResourceFlags, ResourceKind, Rsc,
            };
            #[doc(hidden)]
            pub type Clone = CloneSettings;
        }
    }
    /// Arenas with typed indexes, so that indexes of nodes, resources and colocations cannot be
    /// confused.
    pub mod index {
        pub use systole_core::policy::index::{ColIdx, Idx, IdxVec, NodeIdx, RscIdx};
    }
    /// Inputs to the policy engine other than the CIB.
    pub mod input {
        pub use systole_core::policy::input::Input;
    }
    /// A bit set of nodes.
    pub mod nodeset {
        pub use systole_core::policy::nodeset::NodeSet;
    }
    /// The allowed-node table of one resource, called A(r) in rules/placement §2.3. It maps each
    /// node to a score, a probe mode and an instance count.
    pub mod nodetable {
        #[doc(hidden)]
        pub use self::AllowedNode as Entry;
        pub use systole_core::policy::nodetable::{AllowedNode, Discovery, NodeTable};
    }
    /// A small sorted table of names and values: attributes, meta-attributes, parameters.
    pub mod nvtable {
        pub use systole_core::policy::nvtable::{NvTable, Str};
    }
    /// Ordering propagation: applies every relation to determine which actions are required,
    /// optional or unrunnable.
    pub mod ordering {
        pub use systole_core::policy::ordering::settle;
    }
}
