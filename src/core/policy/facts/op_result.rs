//! Interprets recorded results in order, oldest first: the role that each implies, and whether it
//! is a failure (rules/input §22).

use super::history::{HistoryOp, ParsedEntry};
use super::operation::{OnFail, OpMeta};
use super::resource::PendingAction;
use super::{Facts, FailedOp, failure, migration};
use crate::policy::causes::Cause;
use crate::policy::index::{NodeIdx, RscIdx};
use crate::terms::{Role, Score, Verb};

/// The state accumulated while reading one history entry.
#[derive(Debug)]
pub(super) struct EntryState {
    pub(super) rsc: RscIdx,
    pub(super) node: NodeIdx,
    /// Position in `Facts::history`.
    pub(super) entry: usize,
    /// The response required by the failures so far.
    pub(super) on_fail: OnFail,
    /// The last result that was treated as a failure.
    pub(super) last_failure: Option<HistoryOp>,
    /// The cause of `on_fail`.
    pub(super) cause: Option<Cause>,
}

/// One result, as interpreted.
#[derive(Debug, Clone)]
pub(super) struct InterpretedResult<'a> {
    pub(super) op: &'a HistoryOp,
    /// Position in the entry.
    pub(super) at: usize,
    pub(super) rc: i32,
    pub(super) status: i32,
    pub(super) recorded_rc: i32,
    pub(super) recorded_status: i32,
    /// Whether this is a probe whose failure means that the resource is not running on the node and
    /// cannot run there.
    pub(super) maskable: bool,
    pub(super) expired: bool,
}

const EXEC_PENDING: i32 = -1;
const EXEC_DONE: i32 = 0;
const EXEC_NOT_SUPPORTED: i32 = 3;
const EXEC_ERROR: i32 = 4;
const EXEC_HARD_ERROR: i32 = 5;
const EXEC_FATAL_ERROR: i32 = 6;
const EXEC_NOT_INSTALLED: i32 = 7;
const EXEC_NOT_CONNECTED: i32 = 8;

/// Reads all operations of an entry in sorted order. // rules/input §23.1 step 3
pub(super) fn read_ops(
    facts: &mut Facts,
    rsc: RscIdx,
    node: NodeIdx,
    entry: usize,
    recorded: &ParsedEntry,
) -> EntryState {
    let mut state = EntryState {
        rsc,
        node,
        entry,
        on_fail: OnFail::Ignore,
        last_failure: None,
        cause: None,
    };
    for (at, op) in recorded.ops.iter().enumerate() {
        read_op(facts, &mut state, at, op);
    }
    state
}

fn read_op(facts: &mut Facts, state: &mut EntryState, at: usize, op: &HistoryOp) {
    // Only these operations say anything about the resource's state. rules/input §22.1
    let affects_state = match &op.task {
        Verb::Monitor | Verb::Start | Verb::Stop | Verb::Promote | Verb::Demote => true,
        Verb::MigrateTo | Verb::MigrateFrom => true,
        Verb::Other(name) => **name == *"asyncmon",
        Verb::Notify | Verb::Reload | Verb::ReloadAgent => false,
        Verb::MetaData | Verb::Cancel | Verb::Delete => false,
    };
    if !op.flags.has_id || !affects_state {
        return;
    }
    let (Some(rc), Some(status)) = (op.rc, op.status) else {
        return;
    };
    let bundled = facts.bundle_of(state.rsc).is_some();
    let maskable =
        !bundled && op.is_probe() && (matches!(rc, 5 | 2) || status == EXEC_NOT_INSTALLED);
    let mut result = InterpretedResult {
        op,
        at,
        rc,
        status,
        recorded_rc: rc,
        recorded_status: status,
        maskable,
        expired: false,
    };
    result.expired = facts.check_expired(state.rsc, state.node, (state.entry, at), result.op);
    remap_status(facts, state, &mut result);
    if result.expired && handle_expired(facts, state, &mut result) {
        return;
    }
    if result.maskable {
        handle_masked_probe(facts, state, &result);
        return;
    }
    match result.status {
        EXEC_PENDING => handle_pending(facts, state, &result),
        EXEC_DONE => update_role(facts, state, &result, result.rc),
        EXEC_NOT_INSTALLED => {
            let meta = result_meta(facts, state, &result);
            if meta.on_fail == OnFail::Ignore {
                state.on_fail = OnFail::Ban;
            }
            ban_after_failure(facts, state, &result, &meta);
            failure::record_failure(facts, state, &result, &meta);
        }
        status => {
            if status == EXEC_NOT_CONNECTED {
                handle_connection_lost(facts, state.node);
            }
            handle_failure(facts, state, &result);
        }
    }
}

pub(super) fn result_meta(facts: &Facts, state: &EntryState, result: &InterpretedResult) -> OpMeta {
    let task = result.op.task.clone().into();
    let mut meta = facts.op_meta(state.rsc, Some(state.node), &task, result.op.interval_ms);
    if meta.on_fail == OnFail::Fence
        && meta.table.get("on-fail").is_none()
        && is_contained(facts, state.node, result.op)
    {
        meta.on_fail = OnFail::Block;
    }
    meta
}

/// Whether the coordinator has recorded that this failed stop must not get its node fenced.
fn is_contained(facts: &Facts, node: NodeIdx, op: &HistoryOp) -> bool {
    let record = facts.status().and_then(|it| it.child("containment"));
    let mut blocks = record
        .into_iter()
        .flat_map(|it| it.children_named("blocked"));
    blocks.any(|it| {
        it.get("node-id") == Some(&*facts.nodes[node].id)
            && it.get("resource") == op.key().strip_suffix("_stop_0")
    })
}

/// Remaps the exit and execution status to their effective values. // rules/input §22.3
fn remap_status(facts: &mut Facts, state: &mut EntryState, result: &mut InterpretedResult) {
    let (rsc, node) = (state.rsc, state.node);
    let effective = match result.rc {
        190 => 0,
        191 => 8,
        rc => rc,
    };
    if effective != result.rc {
        result.rc = effective;
        let node_facts = &facts.nodes[node];
        if !result.expired && (!node_facts.shutdown || node_facts.online) {
            record_failed(facts, state, result);
        }
    }
    if result.maskable && (result.status != EXEC_DONE || result.rc != 7) {
        result.status = EXEC_DONE;
        result.rc = 7;
    }
    if !matches!(result.status, EXEC_DONE | EXEC_ERROR) {
        if matches!(result.status, 10 | 11) {
            result.status = EXEC_HARD_ERROR;
        }
        return;
    }
    let target = result.op.target_rc;
    result.status = if target >= 0 && result.rc == target {
        EXEC_DONE
    } else {
        EXEC_ERROR
    };
    let probe = result.op.is_probe();
    match result.rc {
        0 => {
            if probe && target == 7 {
                result.status = EXEC_DONE;
            }
        }
        7 => {
            if probe || target == 7 || !facts.rscs[rsc].flags.managed {
                result.status = EXEC_DONE;
                facts.rscs[rsc].role = Role::Stopped;
                // A successful Stopped-role monitor must not cancel `on-fail` responses that other
                // successful operations leave in force (rules/input §22.6). If only the table
                // in §22.3 applied, the monitor's success would lift an `on-fail=standby`. Leaving
                // standby would cancel the monitor, and cancelling it would restore the standby, in
                // an endless cycle.
                let is_stopped_role_monitor = !probe && result.op.interval_ms > 0 && target == 7;
                if !is_stopped_role_monitor {
                    state.on_fail = OnFail::Ignore;
                    facts.rscs[rsc].next_role = Role::Unknown;
                }
            }
        }
        8 => {
            if probe && result.rc != target {
                result.status = EXEC_DONE;
            }
            if !result.expired || result.rc == target {
                facts.rscs[rsc].role = Role::Promoted;
            }
        }
        9 => {
            if !result.expired {
                facts.rscs[rsc].role = Role::Promoted;
            }
            result.status = EXEC_ERROR;
        }
        6 => result.status = EXEC_FATAL_ERROR,
        3 if result.op.interval_ms > 0 => result.status = EXEC_NOT_SUPPORTED,
        2..=5 => {
            if !result.expired {
                block_if_unrecoverable(facts, state, result);
            }
            result.status = EXEC_HARD_ERROR;
        }
        _ => {
            if result.status == EXEC_DONE {
                result.status = EXEC_ERROR;
            }
        }
    }
}

fn block_if_unrecoverable(facts: &mut Facts, state: &EntryState, result: &InterpretedResult) {
    if result.op.task == Verb::Stop && !facts.can_fence(Some(state.node)) {
        let flags = &mut facts.rscs[state.rsc].flags;
        flags.managed = false;
        flags.blocked = true;
    }
}

/// Handles an expired result. Returns true if it needs no further processing. // rules/input §22.4
fn handle_expired(facts: &mut Facts, state: &EntryState, result: &mut InterpretedResult) -> bool {
    if result.maskable && result.recorded_rc != result.op.target_rc {
        let role = &mut facts.rscs[state.rsc].role;
        if *role <= Role::Stopped {
            *role = Role::Unknown;
        }
        return true;
    }
    if result.rc == result.op.target_rc {
        result.expired = false;
        return false;
    }
    if result.op.interval_ms == 0 {
        return true;
    }
    let node = &facts.nodes[state.node];
    if node.online && !node.unclean {
        if result.op.element.get("op-digest").is_some() {
            facts.history.reschedule(state.entry, result.at);
        }
        return true;
    }
    false
}

// Handles a probe that failed because the resource cannot run on the node: treats the resource as
// stopped and bans it there. rules/input §22.5
fn handle_masked_probe(facts: &mut Facts, state: &mut EntryState, result: &InterpretedResult) {
    update_role(facts, state, result, result.op.target_rc);
    record_failed(facts, state, result);
    let cause = failure_cause(state, result, "masked");
    facts.add_location(
        ban_target(facts, state.rsc),
        state.node,
        Score::MINUS_INFINITY,
        Some(&cause),
    );
}

/// Applies the configured failure handling to a failed result. // rules/input §22.6 "all others"
fn handle_failure(facts: &mut Facts, state: &mut EntryState, result: &InterpretedResult) {
    let meta = result_meta(facts, state, result);
    let stopping_in_container =
        meta.on_fail == OnFail::RestartContainer && result.op.task == Verb::Stop;
    if meta.on_fail == OnFail::Ignore || stopping_in_container {
        update_role(facts, state, result, result.op.target_rc);
        facts.rscs[state.rsc].flags.failure_ignored = true;
        record_failed(facts, state, result);
        if stopping_in_container && state.on_fail <= OnFail::Restart {
            state.on_fail = OnFail::RestartContainer;
            state.cause = Some(failure_cause(state, result, meta.on_fail.name()));
        }
        return;
    }
    if meta.on_fail == OnFail::ResetRemote && result.op.task == Verb::MigrateFrom {
        return handle_failed_connection_target(facts, state, result);
    }
    failure::record_failure(facts, state, result, &meta);
    match result.status {
        EXEC_HARD_ERROR => ban_after_failure(facts, state, result, &meta),
        EXEC_FATAL_ERROR => {
            let cause = failure_cause(state, result, meta.on_fail.name());
            let target = ban_target(facts, state.rsc);
            facts.add_location_everywhere(target, Score::MINUS_INFINITY, &cause);
        }
        _ => {}
    }
}

/// Bans a connection from a migration target that could not open it. The source had reached the
/// remote node just before, so this is no reason to fence. // rules/input §24.3
fn handle_failed_connection_target(
    facts: &mut Facts,
    state: &EntryState,
    result: &InterpretedResult,
) {
    let (rsc, node) = (state.rsc, state.node);
    let cause = failure_cause(state, result, OnFail::Ban.name());
    record_failed(facts, state, result);
    facts.add_location(rsc, node, Score::MINUS_INFINITY, Some(&cause));
    // The connection does not count as active here, or commands might be routed through this node.
    let target = &facts.nodes[node];
    if target.online && !facts.has_non_monitor_after(rsc, target.name.as_str(), result.op) {
        facts.request_stop(rsc, node, cause);
    }
}

fn ban_after_failure(
    facts: &mut Facts,
    state: &EntryState,
    result: &InterpretedResult,
    meta: &OpMeta,
) {
    let cause = failure_cause(state, result, meta.on_fail.name());
    facts.add_location(
        ban_target(facts, state.rsc),
        state.node,
        Score::MINUS_INFINITY,
        Some(&cause),
    );
}

/// Returns the resource that a hard error bans: the resource itself, or its whole anonymous clone.
pub(super) fn ban_target(facts: &Facts, rsc: RscIdx) -> RscIdx {
    if facts.rscs[rsc].flags.unique {
        rsc
    } else {
        facts.top_of(rsc)
    }
}

// Marks a remote node's connection as failed after an operation on that node returned "not
// connected". rules/input §22.6
fn handle_connection_lost(facts: &mut Facts, node: NodeIdx) {
    let node_facts = &facts.nodes[node];
    let connection = node_facts
        .connection
        .filter(|_| node_facts.pacemaker_remote);
    if let Some(connection) = connection.filter(|&rsc| facts.rscs[rsc].flags.managed) {
        facts.require_stop(connection);
    }
}

/// Builds the cause that describes a failure.
pub(super) fn failure_cause(
    state: &EntryState,
    result: &InterpretedResult,
    on_fail: &'static str,
) -> Cause {
    Cause::Failure {
        rsc: state.rsc,
        node: state.node,
        task: result.op.task.clone(),
        interval_ms: result.op.interval_ms,
        rc: result.recorded_rc,
        status: result.status,
        on_fail,
    }
}

/// Sets the role that follows a start: Unpromoted in a promotable clone, otherwise Started.
/// // rules/input §22.6
pub(super) fn set_active_role(facts: &mut Facts, rsc: RscIdx) {
    let top = facts.top_of(rsc);
    let role = if facts.rscs[top].flags.promotable {
        Role::Unpromoted
    } else {
        Role::Started
    };
    facts.rscs[rsc].role = role;
}

/// Updates the role for a result that is treated as having this exit status. // rules/input §22.6
fn update_role(facts: &mut Facts, state: &mut EntryState, result: &InterpretedResult, exit: i32) {
    let rsc = state.rsc;
    let op = result.op;
    let mut clears = false;
    if exit == 5 || result.maskable {
        facts.rscs[rsc].role = Role::Stopped;
    } else if exit == 7 {
        clears = true;
    } else {
        match &op.task {
            Verb::Start | Verb::MigrateFrom => {
                facts.rscs[rsc].role = Role::Started;
                clears = true;
            }
            Verb::Stop => {
                facts.rscs[rsc].role = Role::Stopped;
                clears = true;
            }
            Verb::Promote => {
                facts.rscs[rsc].role = Role::Promoted;
                clears = true;
            }
            Verb::Demote => {
                facts.rscs[rsc].role = Role::Unpromoted;
                clears = state.on_fail == OnFail::Demote;
            }
            Verb::MigrateTo => migration::migrate_to_succeeded(facts, state, result),
            task => {
                if *task == Verb::Monitor {
                    clears = state
                        .last_failure
                        .as_ref()
                        .is_some_and(|last| last.key() == op.key());
                }
                if facts.rscs[rsc].role < Role::Started {
                    set_active_role(facts, rsc);
                }
            }
        }
    }
    if clears {
        clear_failure(facts, state);
    }
}

fn clear_failure(facts: &mut Facts, state: &mut EntryState) {
    let clears_handling = match state.on_fail {
        OnFail::Stop | OnFail::Ban | OnFail::Standby | OnFail::Fence => false,
        OnFail::ResetRemote => facts.rscs[state.rsc].reconnect_interval_ms == 0,
        OnFail::Block
        | OnFail::Ignore
        | OnFail::Demote
        | OnFail::Restart
        | OnFail::RestartContainer => true,
    };
    if clears_handling {
        state.on_fail = OnFail::Ignore;
        facts.rscs[state.rsc].next_role = Role::Unknown;
    }
}

// Processes an operation that is still pending. rules/input §22.8
fn handle_pending(facts: &mut Facts, state: &mut EntryState, result: &InterpretedResult) {
    let op = result.op;
    if let Some(last) = &state.last_failure
        && last.task == op.task
        && last.interval_ms == op.interval_ms
        && last.last_rc_change.unwrap_or(0) >= op.last_rc_change.unwrap_or(0)
    {
        return;
    }
    match op.task {
        Verb::Start => {
            facts.rscs[state.rsc].flags.start_pending = true;
            set_active_role(facts, state.rsc);
        }
        Verb::Promote => facts.rscs[state.rsc].role = Role::Promoted,
        Verb::MigrateTo if facts.nodes[state.node].unclean => {
            let target = op.element.get("migrate_target");
            if let Some(target) = target.and_then(|name| facts.node_by_name(name)) {
                let cause = failure_cause(state, result, "pending migration");
                facts.request_stop(state.rsc, target, cause);
            }
        }
        _ => {}
    }
    let resource = &mut facts.rscs[state.rsc];
    if resource.pending.is_none() && !op.is_probe() {
        resource.pending = Some(PendingAction {
            task: op.task.clone(),
            node: state.node,
        });
    }
}

/// Records a failed operation for display, once per key and node. // rules/input §22.8
pub(super) fn record_failed(facts: &mut Facts, state: &EntryState, result: &InterpretedResult) {
    if !facts.nodes[state.node].online {
        return;
    }
    let key = result.op.key();
    if facts
        .failed_ops
        .iter()
        .any(|known| known.node == state.node && &*known.key == key)
    {
        return;
    }
    facts.failed_ops.push(FailedOp {
        rsc: state.rsc,
        node: state.node,
        entry: (state.entry, result.at),
        key: key.into(),
        rc: result.recorded_rc,
        status: result.recorded_status,
    });
}
