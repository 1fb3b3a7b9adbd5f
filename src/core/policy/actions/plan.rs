//! The arena of actions and relations, and the only place where either is created. An action is
//! required or optional work; a relation defines how one action affects another. Everything is
//! referenced by index, so that propagation in `ordering` can follow cycles without ownership
//! problems.
//!
//! Lists are stored oldest first. Where a comment says "newest first", the list is read in reverse.

use std::sync::{Arc, LazyLock};

use super::super::assign::state::WorkingState;
pub use super::super::constraints::EdgeKinds;
pub use super::super::facts::OpRequirement;
use super::super::nvtable::Str;
pub use super::super::task::Task;
use super::super::task::TaskTable;
use super::super::{IdxVec, NodeIdx, NvTable, RscIdx};
use crate::graph::{self, ActionKind};
use crate::terms::FenceAction;

crate::typed_index! {
    /// Index of an action in the arena.
    ActIdx;
}

/// When a notification is sent, relative to the action it reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum NotifyPhase {
    /// Before the action.
    Pre,
    /// All pre-notifications are complete.
    ConfirmedPre,
    /// After the action.
    Post,
    /// All post-notifications are complete.
    ConfirmedPost,
}

impl NotifyPhase {
    /// Returns the phase name used in keys and attributes.
    #[must_use]
    pub fn text(self) -> &'static str {
        match self {
            NotifyPhase::Pre => "pre",
            NotifyPhase::ConfirmedPre => "confirmed-pre",
            NotifyPhase::Post => "post",
            NotifyPhase::ConfirmedPost => "confirmed-post",
        }
    }
}

/// Identifies an action, together with its resource and node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ActionKey {
    /// `RSC_TASK_INTERVAL`, or just the name for an action without a resource.
    Op(Task, u64),
    /// `RSC_PHASE_notify_TASK_0`
    Notify(NotifyPhase, Task),
}

impl ActionKey {
    /// Returns the key of a non-recurring task.
    #[must_use]
    pub fn non_recurring(task: Task) -> ActionKey {
        ActionKey::Op(task, 0)
    }

    /// Whether this key is `RSC_TASK_0`.
    #[must_use]
    pub fn is(self, task: Task) -> bool {
        self == ActionKey::Op(task, 0)
    }
}

/// Bit flags of an action. rules/actions §1.3
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct ActionFlags(u16);

impl ActionFlags {
    /// The action is not required.
    pub const OPTIONAL: ActionFlags = ActionFlags(1);
    /// The action can be executed.
    pub const RUNNABLE: ActionFlags = ActionFlags(2);
    /// A pseudo-action: an ordering point that executes nothing.
    pub const PSEUDO: ActionFlags = ActionFlags(4);
    /// Can be part of a live migration.
    pub const MIGRATABLE: ActionFlags = ActionFlags(8);
    /// Included in the graph even when optional.
    pub const SHOW_ALWAYS: ActionFlags = ActionFlags(16);
    /// A stop that cleans up a dangling migration.
    pub const MIGRATION_ABORT: ActionFlags = ActionFlags(32);
    /// A recurring operation to reschedule even though it is active.
    pub const RESCHEDULE: ActionFlags = ActionFlags(64);
    /// Executed by the coordinator, regardless of the node's state.
    pub const DC_SIDE: ActionFlags = ActionFlags(128);
    /// Already added to the graph.
    pub const GRAPHED: ActionFlags = ActionFlags(256);
    /// Set while the action is being visited, to detect cycles.
    pub const VISITING: ActionFlags = ActionFlags(512);
    /// The action's duplicate inputs have been merged (see `Plan::merge_inputs`).
    pub const MERGED: ActionFlags = ActionFlags(1024);

    /// Whether all of `bits` are set.
    #[must_use]
    pub fn has(self, bits: ActionFlags) -> bool {
        self.0 & bits.0 == bits.0
    }
    /// Sets `bits`.
    pub fn set(&mut self, bits: ActionFlags) {
        self.0 |= bits.0;
    }
    /// Clears `bits`.
    pub fn clear(&mut self, bits: ActionFlags) {
        self.0 &= !bits.0;
    }
    /// Sets `bits` if `on` is true, otherwise clears them.
    pub fn set_to(&mut self, bits: ActionFlags, on: bool) {
        if on { self.set(bits) } else { self.clear(bits) }
    }
    /// Returns the union of both flag sets.
    #[must_use]
    pub const fn union(self, other: ActionFlags) -> ActionFlags {
        ActionFlags(self.0 | other.0)
    }
    /// Returns the intersection with `bits`.
    #[must_use]
    pub fn intersection(self, bits: ActionFlags) -> ActionFlags {
        ActionFlags(self.0 & bits.0)
    }
    /// Whether the action is required.
    #[must_use]
    pub fn required(self) -> bool {
        !self.has(ActionFlags::OPTIONAL)
    }
    /// Whether the action is runnable.
    #[must_use]
    pub fn runnable(self) -> bool {
        self.has(ActionFlags::RUNNABLE)
    }
}

impl std::ops::BitOr for ActionFlags {
    type Output = ActionFlags;
    fn bitor(self, other: ActionFlags) -> ActionFlags {
        self.union(other)
    }
}

/// An incoming relation, stored on its `then` action. `original_kinds` holds the edge kinds that
/// the relation had when it was created.
#[derive(Clone, Copy, Debug)]
pub struct ActionInput {
    /// The preceding action.
    pub first: ActIdx,
    /// The kinds that currently apply.
    pub kinds: EdgeKinds,
    original_kinds: EdgeKinds,
    /// The constraint that the relation came from.
    pub origin: OrderingOrigin,
}

/// The constraint that an ordering came from, as an index into `Plan::origins`; 0 means none.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct OrderingOrigin(pub u32);

/// Records that an ordering cleared a flag of one action because of another action.
#[derive(Clone, Copy, Debug)]
pub struct FlagChange {
    /// The action that changed.
    pub action: ActIdx,
    /// The flag that was cleared.
    pub lost: ActionFlags,
    /// The action that caused the change.
    pub by: ActIdx,
    /// The constraint that the ordering came from.
    pub origin: OrderingOrigin,
}

/// A scheduled action. rules/actions §1.1
#[derive(Clone, Debug)]
pub struct Action {
    /// The task to perform.
    pub task: Task,
    /// The lookup key.
    pub key: ActionKey,
    /// The resource, if any.
    pub rsc: Option<RscIdx>,
    /// The node, if any.
    pub node: Option<NodeIdx>,
    /// Index of the configured operation, if any.
    pub op: Option<usize>,
    /// Meta attributes, passed to the agent as `CRM_meta_*`.
    pub meta: NvTable,
    /// Instance attributes of the operation.
    pub extra: NvTable,
    /// Whether `extra` has been evaluated.
    pub extra_read: bool,
    /// The prerequisite for running the action.
    pub needs: OpRequirement,
    /// Higher priorities run first.
    pub priority: i32,
    /// The reason shown in the transition summary.
    pub reason: Option<Arc<str>>,
    /// For a cancel action, the task being cancelled.
    pub cancels: Option<Task>,
    /// Minimum number of runnable predecessors.
    pub min_before: u32,
    /// Current number of runnable predecessors.
    pub count_before: u32,
    /// The action's flags.
    pub flags: ActionFlags,
    /// Incoming relations, oldest first.
    pub ins: Vec<ActionInput>,
    /// Outgoing relations, oldest first.
    pub outs: Vec<(ActIdx, EdgeKinds)>,
}

/// The expected result of a monitor, when it is not plain success.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExpectedResult {
    /// Not running (exit code 7).
    NotRunning,
    /// Promoted (exit code 8).
    Promoted,
}

impl Action {
    /// Whether this action unfences a node.
    #[must_use]
    pub fn unfences(&self) -> bool {
        self.task == Task::FENCE
            && self.meta.get("stonith_action") == Some(FenceAction::On.as_str())
    }

    /// Sets the expected non-zero exit code of the agent.
    pub fn expect(&mut self, code: ExpectedResult) {
        /// The attribute name and its values, shared because there are many probes.
        static STRINGS: LazyLock<[Str; 3]> =
            LazyLock::new(|| ["op_target_rc", "7", "8"].map(Str::from));
        let [name, not_running, promoted] = &*STRINGS;
        let code = match code {
            ExpectedResult::NotRunning => not_running,
            ExpectedResult::Promoted => promoted,
        };
        self.meta.set(Str::clone(name), Str::clone(code));
    }
    /// Whether the action is required.
    #[must_use]
    pub fn required(&self) -> bool {
        self.flags.required()
    }
    /// Whether the action is runnable.
    #[must_use]
    pub fn runnable(&self) -> bool {
        self.flags.runnable()
    }
    /// Whether this is a pseudo-action.
    #[must_use]
    pub fn pseudo(&self) -> bool {
        self.flags.has(ActionFlags::PSEUDO)
    }
    /// Whether the action can be part of a live migration.
    #[must_use]
    pub fn migratable(&self) -> bool {
        self.flags.has(ActionFlags::MIGRATABLE)
    }
    /// Returns the interval of a recurring operation, otherwise 0.
    #[must_use]
    pub fn interval_ms(&self) -> u64 {
        match self.key {
            ActionKey::Op(_, interval) => interval,
            ActionKey::Notify(..) => 0,
        }
    }
}

/// One side of an ordering that is not yet a relation.
#[derive(Clone, Copy, Debug)]
pub enum OrderingSide {
    /// One specific action.
    Action(ActIdx),
    /// All of a resource's actions with this key.
    Of(RscIdx, ActionKey),
}

impl OrderingSide {
    /// Returns the side matching all actions of `rsc` for `task`.
    #[must_use]
    pub fn task(rsc: RscIdx, task: Task) -> OrderingSide {
        OrderingSide::Of(rsc, ActionKey::non_recurring(task))
    }
    /// Returns the side matching all actions of `rsc` with `key`.
    #[must_use]
    pub fn key(rsc: RscIdx, key: ActionKey) -> OrderingSide {
        OrderingSide::Of(rsc, key)
    }
    /// Returns the side matching one specific action.
    #[must_use]
    pub fn action(action: ActIdx) -> OrderingSide {
        OrderingSide::Action(action)
    }
}

/// An ordering between the actions of two resources (or two actions); `ordering::expand` turns it
/// into relations. rules/actions §1.5
#[derive(Clone, Copy, Debug)]
pub struct ActionOrdering {
    /// The earlier side.
    pub first: OrderingSide,
    /// The later side.
    pub then: OrderingSide,
    /// The semantics of the ordering.
    pub kinds: EdgeKinds,
    /// The constraint that the ordering came from.
    pub origin: OrderingOrigin,
}

/// All actions and relations, plus the resource and node state, which is updated as actions are
/// created.
#[derive(Clone, Debug)]
pub struct Plan {
    actions: IdxVec<ActIdx, Action>,
    /// A copy of the actions' immutable keys, stored contiguously for fast lookup.
    keys: IdxVec<ActIdx, ActionKey>,
    by_rsc: IdxVec<RscIdx, Vec<ActIdx>>,
    without_resource: Vec<ActIdx>,
    tasks: TaskTable,
    /// Orderings not yet expanded into relations, in creation order.
    pub orders: Vec<ActionOrdering>,
    /// The state of resources and nodes at this point of scheduling.
    pub now: WorkingState,
    /// The notification pseudo-actions of clones.
    pub notify: Vec<(RscIdx, super::notify::NotifyPseudoActions)>,
    /// Nodes that probe scheduling removed from a clone's allowed nodes.
    pub unlisted: Vec<(RscIdx, NodeIdx)>,
    /// Ids of constraints that orderings came from; the first is empty.
    pub origins: Vec<Str>,
    /// The effects of orderings on actions, in order. Filled only when recording.
    pub because: Vec<FlagChange>,
    /// The causes that made actions required or unrunnable, in order. Filled only when recording.
    pub notes: Vec<super::causes::CauseRecord>,
    /// Instances that were unassigned because an interleaved ordering found no matching instance on
    /// their node. Each tuple holds the instance, the other resource of the ordering, and the
    /// ordering's origin. Filled only when recording.
    pub partless: Vec<(RscIdx, RscIdx, OrderingOrigin)>,
    /// Whether to record causes.
    pub record: bool,
    /// Whether propagation was stopped because of contradictory orderings.
    pub unsettled: bool,
    /// Parameter changes that are ignored because only private parameters differ.
    /// (rules/actions §6.2)
    pub private_changes: Vec<String>,
}

/// Estimated number of actions per resource, besides one probe per node. Used to preallocate and
/// avoid repeated copying.
const ACTIONS_PER_RESOURCE: usize = 5;

impl Plan {
    /// Creates an empty plan.
    #[must_use]
    pub fn new(now: WorkingState, tasks: TaskTable) -> Plan {
        let by_rsc = IdxVec::from_fn(now.rscs.len(), |_| Vec::new());
        let capacity = (ACTIONS_PER_RESOURCE + now.nodes.len().min(8)) * now.rscs.len();
        Plan {
            actions: IdxVec::with_capacity(capacity),
            keys: IdxVec::with_capacity(capacity),
            by_rsc,
            without_resource: Vec::new(),
            tasks,
            orders: Vec::new(),
            now,
            notify: Vec::new(),
            unlisted: Vec::new(),
            origins: vec![Str::from("")],
            partless: Vec::new(),
            because: Vec::new(),
            notes: Vec::new(),
            record: false,
            unsettled: false,
            private_changes: Vec::new(),
        }
    }

    /// Interns the name of a resource task.
    pub fn task(&mut self, text: &str) -> Task {
        self.tasks.named(ActionKind::Resource, text)
    }

    /// Interns the name of a task that has no resource.
    pub fn point(&mut self, text: &str) -> Task {
        self.tasks.named(ActionKind::Pseudo, text)
    }

    /// Returns the interned task with this name, if any.
    #[must_use]
    pub fn find_task(&self, text: &str) -> Option<Task> {
        self.tasks.find(text)
    }

    /// Returns the graph representation of a task.
    #[must_use]
    pub fn graph_task(&self, task: Task) -> &graph::Task {
        self.tasks.get(task)
    }

    /// Returns a task's name.
    #[must_use]
    pub fn name(&self, task: Task) -> &Arc<str> {
        self.tasks.name(task)
    }

    /// Creates an action. This is the only place where actions are created.
    pub fn new_action(
        &mut self,
        task: Task,
        key: ActionKey,
        rsc: Option<RscIdx>,
        node: Option<NodeIdx>,
        flags: ActionFlags,
    ) -> ActIdx {
        let idx = self.actions.push(Action {
            task,
            key,
            rsc,
            node,
            op: None,
            meta: NvTable::new(),
            extra: NvTable::new(),
            extra_read: false,
            needs: OpRequirement::Nothing,
            priority: 0,
            reason: None,
            cancels: None,
            min_before: 0,
            count_before: 0,
            flags,
            ins: Vec::new(),
            outs: Vec::new(),
        });
        self.keys.push(key);
        match rsc {
            Some(rsc) => self.by_rsc[rsc].push(idx),
            None => self.without_resource.push(idx),
        }
        idx
    }

    /// Returns the keys of all actions, oldest first.
    pub fn keys(&self) -> impl Iterator<Item = &ActionKey> {
        self.keys.iter()
    }
    /// Returns the action at `idx`.
    #[must_use]
    pub fn get(&self, idx: ActIdx) -> &Action {
        &self.actions[idx]
    }
    /// Returns the action at `idx` mutably.
    pub fn get_mut(&mut self, idx: ActIdx) -> &mut Action {
        &mut self.actions[idx]
    }
    /// Returns the number of actions.
    #[must_use]
    pub fn len(&self) -> usize {
        self.actions.len()
    }
    /// Whether the plan has no actions.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.actions.is_empty()
    }
    /// Iterates over all actions, newest first.
    pub fn newest_first(&self) -> impl Iterator<Item = ActIdx> + use<> {
        (0..self.actions.len() as u32).rev().map(ActIdx)
    }
    /// Iterates over all actions, oldest first.
    pub fn oldest_first(&self) -> impl Iterator<Item = ActIdx> + use<> {
        (0..self.actions.len() as u32).map(ActIdx)
    }
    /// Returns the number of required actions, including unrunnable ones.
    pub fn required(&self) -> usize {
        let all = self.actions.iter();
        all.filter(|it| it.flags.required()).count()
    }
    /// Returns a resource's own actions, oldest first.
    #[must_use]
    pub fn actions_of(&self, rsc: RscIdx) -> &[ActIdx] {
        &self.by_rsc[rsc]
    }
    /// Returns the actions without a resource, oldest first.
    #[must_use]
    pub fn actions_without_resource(&self) -> &[ActIdx] {
        &self.without_resource
    }

    /// Returns all of a resource's actions with this key, oldest first.
    #[must_use]
    pub fn with_key(&self, rsc: RscIdx, key: ActionKey) -> Vec<ActIdx> {
        let own = self.actions_of(rsc).iter().copied();
        own.filter(|idx| self.keys[*idx] == key).collect()
    }

    /// Searches the resource's action list for this key, starting at position `from`. Returns the
    /// oldest match and the position at which to continue the search.
    #[must_use]
    pub fn next_with_key(
        &self,
        rsc: RscIdx,
        key: ActionKey,
        from: usize,
    ) -> Option<(ActIdx, usize)> {
        let rest = self.actions_of(rsc).iter().enumerate().skip(from);
        let mut same = rest.filter(|(_, idx)| self.keys[**idx] == key);
        same.next().map(|(at, idx)| (*idx, at + 1))
    }

    /// Returns all of a resource's actions with this key on `node`. Matching actions that have no
    /// node yet are first assigned to `node`. rules/actions §3.2
    pub fn with_key_on(&mut self, rsc: RscIdx, key: ActionKey, node: NodeIdx) -> Vec<ActIdx> {
        let mut found = Vec::new();
        for at in 0..self.by_rsc[rsc].len() {
            let idx = self.by_rsc[rsc][at];
            if self.keys[idx] != key {
                continue;
            }
            let action = &mut self.actions[idx];
            if action.node.is_none() {
                action.node = Some(node);
            }
            if action.node == Some(node) {
                found.push(idx);
            }
        }
        found
    }

    /// Returns the oldest action with this key on `node`, or on any node if `node` is `None`. An
    /// action without a node is assigned to `node`.
    pub fn oldest(&mut self, rsc: RscIdx, key: ActionKey, node: Option<NodeIdx>) -> Option<ActIdx> {
        for at in 0..self.by_rsc[rsc].len() {
            let idx = self.by_rsc[rsc][at];
            if self.keys[idx] != key {
                continue;
            }
            let action = &mut self.actions[idx];
            match node {
                None => return Some(idx),
                Some(_) => {
                    if action.node.is_none() {
                        action.node = node;
                    }
                    if action.node == node {
                        return Some(idx);
                    }
                }
            }
        }
        None
    }

    /// Returns the newest action for this task, restricted to `node` if given. rules/actions §2 (d)
    #[must_use]
    pub fn newest(&self, rsc: RscIdx, task: Task, node: Option<NodeIdx>) -> Option<ActIdx> {
        self.actions_of(rsc).iter().rev().copied().find(|idx| {
            let action = self.get(*idx);
            action.task == task && (node.is_none() || action.node == node)
        })
    }

    /// Returns the resource's newest action with this key.
    #[must_use]
    pub fn newest_key(&self, rsc: RscIdx, key: ActionKey) -> Option<ActIdx> {
        self.actions_of(rsc)
            .iter()
            .rev()
            .copied()
            .find(|idx| self.keys[*idx] == key)
    }

    /// Finds an action without a resource by name.
    #[must_use]
    pub fn named(&self, name: Task) -> Option<ActIdx> {
        self.without_resource
            .iter()
            .copied()
            .find(|idx| self.keys[*idx].is(name))
    }

    /// Creates a relation unless the two actions already have a relation with overlapping edge
    /// kinds. All relations are created this way. rules/actions §1.4
    pub fn relate(&mut self, first: ActIdx, then: ActIdx, kinds: EdgeKinds) -> bool {
        self.relate_for(first, then, kinds, OrderingOrigin::default())
    }

    /// Like `relate`, but records the constraint that the relation comes from.
    pub fn relate_for(
        &mut self,
        first: ActIdx,
        then: ActIdx,
        kinds: EdgeKinds,
        origin: OrderingOrigin,
    ) -> bool {
        // A node that is configured twice has a single fencing action, which must not wait for
        // itself.
        if kinds == EdgeKinds::NONE || first == then {
            return false;
        }
        let (outs, ins) = (&self.get(first).outs, &self.get(then).ins);
        let known = if outs.len() <= ins.len() {
            outs.iter()
                .any(|(to, existing)| *to == then && existing.any(kinds))
        } else {
            ins.iter()
                .any(|input| input.first == first && input.original_kinds.any(kinds))
        };
        if known {
            return false;
        }
        self.get_mut(first).outs.push((then, kinds));
        self.get_mut(then).ins.push(ActionInput {
            first,
            kinds,
            original_kinds: kinds,
            origin,
        });
        true
    }

    /// Sorts an action's inputs by `first` and merges those with the same `first`.
    /// rules/actions §17.2
    pub fn merge_inputs(&mut self, idx: ActIdx) {
        if self.get(idx).flags.has(ActionFlags::MERGED) {
            return;
        }
        let action = self.get_mut(idx);
        action.flags.set(ActionFlags::MERGED);
        action.ins.sort_by_key(|input| input.first);
        action.ins.dedup_by(|later, kept| {
            let same = later.first == kept.first;
            if same {
                kept.kinds |= later.kinds;
                if kept.origin == OrderingOrigin::default() {
                    kept.origin = later.origin;
                }
            }
            same
        });
    }
}
