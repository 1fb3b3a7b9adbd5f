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
    let mut run = EntryState {
        rsc,
        node,
        entry,
        on_fail: OnFail::Ignore,
        last_failure: None,
        cause: None,
    };
    for (at, op) in recorded.ops.iter().enumerate() {
        read_op(facts, &mut run, at, op);
    }
    run
}

fn read_op(facts: &mut Facts, run: &mut EntryState, at: usize, op: &HistoryOp) {
    // rules/input §22.1
    let tells = match &op.task {
        Verb::Monitor | Verb::Start | Verb::Stop | Verb::Promote | Verb::Demote => true,
        Verb::MigrateTo | Verb::MigrateFrom => true,
        Verb::Other(name) => **name == *"asyncmon",
        Verb::Notify | Verb::Reload | Verb::ReloadAgent => false,
        Verb::MetaData | Verb::Cancel | Verb::Delete => false,
    };
    if !op.marks.named || !tells {
        return;
    }
    let (Some(rc), Some(status)) = (op.rc, op.status) else {
        return;
    };
    let bundled = facts.bundle_of(run.rsc).is_some();
    let maskable =
        !bundled && op.is_probe() && (matches!(rc, 5 | 2) || status == EXEC_NOT_INSTALLED);
    let mut seen = InterpretedResult {
        op,
        at,
        rc,
        status,
        recorded_rc: rc,
        recorded_status: status,
        maskable,
        expired: false,
    };
    seen.expired = facts.check_expired(run.rsc, run.node, (run.entry, at), seen.op);
    remap_status(facts, run, &mut seen);
    if seen.expired && handle_expired(facts, run, &mut seen) {
        return;
    }
    if seen.maskable {
        handle_masked_probe(facts, run, &seen);
        return;
    }
    match seen.status {
        EXEC_PENDING => handle_pending(facts, run, &seen),
        EXEC_DONE => update_role(facts, run, &seen, seen.rc),
        EXEC_NOT_INSTALLED => {
            let meta = result_meta(facts, run, &seen);
            if meta.on_fail == OnFail::Ignore {
                run.on_fail = OnFail::Ban;
            }
            ban_after_failure(facts, run, &seen, &meta);
            failure::record_failure(facts, run, &seen, &meta);
        }
        status => {
            if status == EXEC_NOT_CONNECTED {
                handle_connection_lost(facts, run.node);
            }
            handle_failure(facts, run, &seen);
        }
    }
}

pub(super) fn result_meta(facts: &Facts, run: &EntryState, seen: &InterpretedResult) -> OpMeta {
    let task = seen.op.task.clone().into();
    facts.op_meta(run.rsc, Some(run.node), &task, seen.op.interval_ms)
}

/// Remaps the exit and execution status to their effective values. // rules/input §22.3
fn remap_status(facts: &mut Facts, run: &mut EntryState, seen: &mut InterpretedResult) {
    let (rsc, node) = (run.rsc, run.node);
    let effective = match seen.rc {
        190 => 0,
        191 => 8,
        rc => rc,
    };
    if effective != seen.rc {
        seen.rc = effective;
        let it = &facts.nodes[node];
        if !seen.expired && (!it.shutdown || it.online) {
            record_failed(facts, run, seen);
        }
    }
    if seen.maskable && (seen.status != EXEC_DONE || seen.rc != 7) {
        seen.status = EXEC_DONE;
        seen.rc = 7;
    }
    if !matches!(seen.status, EXEC_DONE | EXEC_ERROR) {
        if matches!(seen.status, 10 | 11) {
            seen.status = EXEC_HARD_ERROR;
        }
        return;
    }
    let target = seen.op.target_rc;
    seen.status = if target >= 0 && seen.rc == target {
        EXEC_DONE
    } else {
        EXEC_ERROR
    };
    let probe = seen.op.is_probe();
    match seen.rc {
        0 => {
            if probe && target == 7 {
                seen.status = EXEC_DONE;
            }
        }
        7 => {
            if probe || target == 7 || !facts.rscs[rsc].flags.managed {
                seen.status = EXEC_DONE;
                facts.rscs[rsc].role = Role::Stopped;
                // A Stopped-role monitor clears no more failure handling than other successful
                // operations (rules/input §22.6). By the table in §22.3 it would lift a standby and
                // be cancelled as a result, which would restore the standby.
                let watches_absence = !probe && seen.op.interval_ms > 0 && target == 7;
                if !watches_absence {
                    run.on_fail = OnFail::Ignore;
                    facts.rscs[rsc].next_role = Role::Unknown;
                }
            }
        }
        8 => {
            if probe && seen.rc != target {
                seen.status = EXEC_DONE;
            }
            if !seen.expired || seen.rc == target {
                facts.rscs[rsc].role = Role::Promoted;
            }
        }
        9 => {
            if !seen.expired {
                facts.rscs[rsc].role = Role::Promoted;
            }
            seen.status = EXEC_ERROR;
        }
        6 => seen.status = EXEC_FATAL_ERROR,
        3 if seen.op.interval_ms > 0 => seen.status = EXEC_NOT_SUPPORTED,
        2..=5 => {
            if !seen.expired {
                block_if_unrecoverable(facts, run, seen);
            }
            seen.status = EXEC_HARD_ERROR;
        }
        _ => {
            if seen.status == EXEC_DONE {
                seen.status = EXEC_ERROR;
            }
        }
    }
}

fn block_if_unrecoverable(facts: &mut Facts, run: &EntryState, seen: &InterpretedResult) {
    if seen.op.task == Verb::Stop && !facts.can_fence(Some(run.node)) {
        let flags = &mut facts.rscs[run.rsc].flags;
        flags.managed = false;
        flags.blocked = true;
    }
}

/// Handles an expired result. Returns true if it needs no further processing. // rules/input §22.4
fn handle_expired(facts: &mut Facts, run: &EntryState, seen: &mut InterpretedResult) -> bool {
    if seen.maskable && seen.recorded_rc != seen.op.target_rc {
        let role = &mut facts.rscs[run.rsc].role;
        if *role <= Role::Stopped {
            *role = Role::Unknown;
        }
        return true;
    }
    if seen.rc == seen.op.target_rc {
        seen.expired = false;
        return false;
    }
    if seen.op.interval_ms == 0 {
        return true;
    }
    let node = &facts.nodes[run.node];
    if node.online && !node.unclean {
        if seen.op.element.get("op-digest").is_some() {
            facts.history.reschedule(run.entry, seen.at);
        }
        return true;
    }
    false
}

// rules/input §22.5
fn handle_masked_probe(facts: &mut Facts, run: &mut EntryState, seen: &InterpretedResult) {
    update_role(facts, run, seen, seen.op.target_rc);
    record_failed(facts, run, seen);
    let cause = failure_cause(run, seen, "masked");
    facts.add_location(
        ban_target(facts, run.rsc),
        run.node,
        Score::MINUS_INFINITY,
        Some(&cause),
    );
}

/// Applies the configured failure handling to a failed result. // rules/input §22.6 "all others"
fn handle_failure(facts: &mut Facts, run: &mut EntryState, seen: &InterpretedResult) {
    let meta = result_meta(facts, run, seen);
    let stopping_in_container =
        meta.on_fail == OnFail::RestartContainer && seen.op.task == Verb::Stop;
    if meta.on_fail == OnFail::Ignore || stopping_in_container {
        update_role(facts, run, seen, seen.op.target_rc);
        facts.rscs[run.rsc].flags.failure_ignored = true;
        record_failed(facts, run, seen);
        if stopping_in_container && run.on_fail <= OnFail::Restart {
            run.on_fail = OnFail::RestartContainer;
            run.cause = Some(failure_cause(run, seen, meta.on_fail.name()));
        }
        return;
    }
    failure::record_failure(facts, run, seen, &meta);
    match seen.status {
        EXEC_HARD_ERROR => ban_after_failure(facts, run, seen, &meta),
        EXEC_FATAL_ERROR => {
            let cause = failure_cause(run, seen, meta.on_fail.name());
            let target = ban_target(facts, run.rsc);
            facts.add_location_everywhere(target, Score::MINUS_INFINITY, &cause);
        }
        _ => {}
    }
}

fn ban_after_failure(facts: &mut Facts, run: &EntryState, seen: &InterpretedResult, meta: &OpMeta) {
    let cause = failure_cause(run, seen, meta.on_fail.name());
    facts.add_location(
        ban_target(facts, run.rsc),
        run.node,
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

// rules/input §22.6 "not connected"
fn handle_connection_lost(facts: &mut Facts, node: NodeIdx) {
    let it = &facts.nodes[node];
    let connection = it.connection.filter(|_| it.pacemaker_remote);
    if let Some(connection) = connection.filter(|&rsc| facts.rscs[rsc].flags.managed) {
        facts.require_stop(connection);
    }
}

/// Builds the cause that describes a failure.
pub(super) fn failure_cause(
    run: &EntryState,
    seen: &InterpretedResult,
    on_fail: &'static str,
) -> Cause {
    Cause::Failure {
        rsc: run.rsc,
        node: run.node,
        task: seen.op.task.clone(),
        interval_ms: seen.op.interval_ms,
        rc: seen.recorded_rc,
        status: seen.status,
        on_fail,
    }
}

/// Sets the role that follows a start: *active\**. // rules/input §22.6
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
fn update_role(facts: &mut Facts, run: &mut EntryState, seen: &InterpretedResult, exit: i32) {
    let rsc = run.rsc;
    let op = seen.op;
    let mut clears = false;
    if exit == 5 || seen.maskable {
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
                clears = run.on_fail == OnFail::Demote;
            }
            Verb::MigrateTo => migration::migrate_to_succeeded(facts, run, seen),
            task => {
                if *task == Verb::Monitor {
                    clears = run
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
        clear_failure(facts, run);
    }
}

fn clear_failure(facts: &mut Facts, run: &mut EntryState) {
    let forgives = match run.on_fail {
        OnFail::Stop | OnFail::Ban | OnFail::Standby | OnFail::Fence => false,
        OnFail::ResetRemote => facts.rscs[run.rsc].reconnect_interval_ms == 0,
        OnFail::Block
        | OnFail::Ignore
        | OnFail::Demote
        | OnFail::Restart
        | OnFail::RestartContainer => true,
    };
    if forgives {
        run.on_fail = OnFail::Ignore;
        facts.rscs[run.rsc].next_role = Role::Unknown;
    }
}

// rules/input §22.8
fn handle_pending(facts: &mut Facts, run: &mut EntryState, seen: &InterpretedResult) {
    let op = seen.op;
    if let Some(last) = &run.last_failure
        && last.task == op.task
        && last.interval_ms == op.interval_ms
        && last.last_rc_change.unwrap_or(0) >= op.last_rc_change.unwrap_or(0)
    {
        return;
    }
    match op.task {
        Verb::Start => {
            facts.rscs[run.rsc].flags.start_pending = true;
            set_active_role(facts, run.rsc);
        }
        Verb::Promote => facts.rscs[run.rsc].role = Role::Promoted,
        Verb::MigrateTo if facts.nodes[run.node].unclean => {
            let target = op.element.get("migrate_target");
            if let Some(target) = target.and_then(|name| facts.node_by_name(name)) {
                let cause = failure_cause(run, seen, "pending migration");
                facts.request_stop(run.rsc, target, cause);
            }
        }
        _ => {}
    }
    let it = &mut facts.rscs[run.rsc];
    if it.pending.is_none() && !op.is_probe() {
        it.pending = Some(PendingAction {
            task: op.task.clone(),
            node: run.node,
        });
    }
}

/// Records a failed operation for display, once per key and node. // rules/input §22.8
pub(super) fn record_failed(facts: &mut Facts, run: &EntryState, seen: &InterpretedResult) {
    if !facts.nodes[run.node].online {
        return;
    }
    let key = seen.op.key();
    if facts
        .failed_ops
        .iter()
        .any(|known| known.node == run.node && &*known.key == key)
    {
        return;
    }
    facts.failed_ops.push(FailedOp {
        rsc: run.rsc,
        node: run.node,
        entry: (run.entry, seen.at),
        key: key.into(),
        rc: seen.recorded_rc,
        status: seen.recorded_status,
    });
}
