//! Partial live migrations. `migrate_to` and `migrate_from` are recorded on different nodes; each
//! node's later operations determine which of the two results still applies (rules/input §24).

use super::Facts;
use super::history::{self, HistoryOp};
use super::op_result::{EntryState, InterpretedResult};
use crate::policy::index::{NodeIdx, RscIdx};
use crate::terms::{Role, Verb};

/// The source and target node names of a migration.
struct MigrationEndpoints {
    source: String,
    target: String,
}

impl MigrationEndpoints {
    fn from_op(op: &HistoryOp) -> Option<Self> {
        Some(Self {
            source: op.element.get("migrate_source")?.to_owned(),
            target: op.element.get("migrate_target")?.to_owned(),
        })
    }
}

/// Returns the migration's source and target, or `None` if the operation was not recorded on the
/// node that should have run it.
fn valid_endpoints(
    facts: &Facts,
    state: &EntryState,
    op: &HistoryOp,
) -> Option<MigrationEndpoints> {
    let ends = MigrationEndpoints::from_op(op)?;
    let here = if op.task == Verb::MigrateTo {
        &ends.source
    } else {
        &ends.target
    };
    facts.nodes[state.node]
        .name
        .as_str()
        .eq_ignore_ascii_case(here)
        .then_some(ends)
}

// Processes a successful `migrate_to`, depending on what both nodes have recorded since.
// rules/input §24.1
pub(super) fn migrate_to_succeeded(
    facts: &mut Facts,
    state: &mut EntryState,
    result: &InterpretedResult,
) {
    let (rsc, node) = (state.rsc, state.node);
    let to = &result.op;
    let Some(MigrationEndpoints { source, target }) = valid_endpoints(facts, state, to) else {
        return;
    };
    let source_moved_on = facts.has_non_monitor_after(rsc, &source, to);
    let from = facts.find_recorded_op(rsc, Verb::MigrateFrom, &target, Some(&source));
    if from.is_some() && source_moved_on {
        return;
    }
    let target_moved_on = facts.has_newer_state(rsc, &target, Some(to), from.as_ref());
    if source_moved_on && target_moved_on {
        return;
    }
    if from
        .as_ref()
        .is_some_and(|from| from.rc == Some(0) && from.status == Some(0))
    {
        let resource = &mut facts.rscs[rsc];
        resource.role = Role::Stopped;
        resource.dangling_sources.insert(0, node);
        return;
    }
    facts.rscs[rsc].role = Role::Started;
    if is_remote_connection(facts, rsc) {
        if has_reconnected(facts, rsc) {
            return;
        }
        if has_failed_migrate_from(facts, rsc, &target) {
            if !source_moved_on {
                reconnect(facts, rsc);
            }
            return;
        }
    }
    let target_node = facts.node_by_name(&target);
    let online = |node: &NodeIdx| facts.nodes[*node].online;
    let active_target = target_node.filter(online).filter(|_| !target_moved_on);
    if let Some(from) = &from
        && from.status != Some(-1)
    {
        match active_target {
            Some(target) => facts.mark_active(rsc, target, true),
            None => abort_migration(facts, rsc),
        }
        return;
    }
    if target_node.is_some_and(|node| online(&node)) && facts.is_unknown_on(rsc, &target) {
        // The resource will be probed on the target.
        return;
    }
    if let Some(target) = active_target {
        facts.mark_active(rsc, target, false);
        let source = facts
            .node_by_name(&source)
            .filter(|&node| facts.nodes[node].online);
        if let Some(source) = source {
            facts.rscs[rsc].partial_source = Some(source);
            facts.rscs[rsc].partial_target = Some(target);
        } else if is_remote_connection(facts, rsc) {
            reconnect(facts, rsc);
        }
    } else if !source_moved_on {
        match is_remote_connection(facts, rsc) {
            true => reconnect(facts, rsc),
            false => abort_migration(facts, rsc),
        }
    }
}

fn is_remote_connection(facts: &Facts, rsc: RscIdx) -> bool {
    facts.rscs[rsc].flags.connection && facts.rscs[rsc].launcher.is_none()
}

/// Whether an online node has opened the connection and has not begun to migrate it. A lost source
/// keeps its `migrate_to` until it is fenced. No times are compared, because clocks may differ.
fn has_reconnected(facts: &Facts, rsc: RscIdx) -> bool {
    facts.nodes.iter().filter(|node| node.online).any(|node| {
        let ops = facts.recorded_ops(facts.rscs[rsc].id.as_str(), node.name.as_str());
        let last = (ops.into_iter().filter(changes_placement)).max_by(history::compare_age);
        last.is_some_and(|op| {
            matches!(op.task, Verb::Start | Verb::MigrateFrom)
                && (op.rc, op.status) == (Some(0), Some(0))
        })
    })
}

fn has_failed_migrate_from(facts: &Facts, rsc: RscIdx, node: &str) -> bool {
    let ops = facts.recorded_ops(facts.rscs[rsc].id.as_str(), node);
    (ops.iter()).any(|op| op.task == Verb::MigrateFrom && op.status != Some(-1) && op.rc != Some(0))
}

fn changes_placement(op: &HistoryOp) -> bool {
    matches!(
        op.task,
        Verb::Start | Verb::Stop | Verb::MigrateTo | Verb::MigrateFrom
    )
}

/// Restarts a connection without marking it as failed, which would get its remote node fenced.
fn reconnect(facts: &mut Facts, rsc: RscIdx) {
    let flags = &mut facts.rscs[rsc].flags;
    flags.stop_required = true;
    flags.migratable = false;
}

fn abort_migration(facts: &mut Facts, rsc: RscIdx) {
    facts.require_stop(rsc);
    facts.rscs[rsc].flags.migratable = false;
}

// Processes a failed `migrate_to`, which may have left the resource active on both nodes.
// rules/input §24.2
pub(super) fn migrate_to_failed(
    facts: &mut Facts,
    state: &mut EntryState,
    result: &InterpretedResult,
) {
    let (rsc, node) = (state.rsc, state.node);
    let to = &result.op;
    let Some(MigrationEndpoints { source, target }) = valid_endpoints(facts, state, to) else {
        return;
    };
    facts.rscs[rsc].role = Role::Started;
    let from = facts.find_successful_op(rsc, Verb::MigrateFrom, &target, &source);
    let on_target = !facts.is_unknown_on(rsc, &target)
        && !facts.has_newer_state(rsc, &target, Some(to), from.as_ref());
    if on_target {
        if let Some(target) = facts.online_by_name(&target) {
            facts.mark_active(rsc, target, false);
        }
    } else if !facts.has_non_monitor_after(rsc, &source, to) {
        facts.rscs[rsc].dangling_sources.insert(0, node);
    }
}

// Processes a failed `migrate_from`, which may have left the resource active on both nodes.
// rules/input §24.3
pub(super) fn migrate_from_failed(
    facts: &mut Facts,
    state: &mut EntryState,
    result: &InterpretedResult,
) {
    let rsc = state.rsc;
    let from = &result.op;
    let Some(MigrationEndpoints { source, target }) = valid_endpoints(facts, state, from) else {
        return;
    };
    facts.rscs[rsc].role = Role::Started;
    let to = facts.find_successful_op(rsc, Verb::MigrateTo, &source, &target);
    if !facts.is_unknown_on(rsc, &source)
        && !facts.has_newer_state(rsc, &source, to.as_ref(), Some(from))
        && let Some(source) = facts.online_by_name(&source)
    {
        facts.mark_active(rsc, source, true);
    }
}

/// Queries on the raw status section, by resource id and node name.
impl Facts {
    fn online_by_name(&self, name: &str) -> Option<NodeIdx> {
        self.node_by_name(name)
            .filter(|&node| self.nodes[node].online)
    }

    /// Returns the recorded operations of the resource with this id on the named node.
    pub(super) fn recorded_ops(&self, id: &str, node: &str) -> Vec<HistoryOp> {
        let states = self
            .context
            .status
            .iter()
            .flat_map(|status| status.children());
        states
            .filter(|state| state.is("node_state") && state.get("uname") == Some(node))
            .filter_map(|state| state.descend(&["lrm", "lrm_resources"]))
            .flat_map(|resources| resources.children_named("lrm_resource"))
            .filter(|entry| entry.get("id") == Some(id))
            .flat_map(|entry| entry.children_named("lrm_rsc_op"))
            .map(HistoryOp::read)
            .collect()
    }

    /// Returns the resource's operation on `node` that has this task and, if given, this migration
    /// peer. Returns `None` unless exactly one recorded operation matches.
    fn find_recorded_op(
        &self,
        rsc: RscIdx,
        task: Verb,
        node: &str,
        peer: Option<&str>,
    ) -> Option<HistoryOp> {
        let peer_name = if task == Verb::MigrateTo {
            "migrate_target"
        } else {
            "migrate_source"
        };
        let wanted = |op: &HistoryOp| {
            op.task == task && (peer.is_none() || op.element.get(peer_name) == peer)
        };
        let mut found = self
            .recorded_ops(self.rscs[rsc].id.as_str(), node)
            .into_iter()
            .filter(wanted);
        let first = found.next()?;
        found.next().is_none().then_some(first)
    }

    fn find_successful_op(
        &self,
        rsc: RscIdx,
        task: Verb,
        node: &str,
        peer: &str,
    ) -> Option<HistoryOp> {
        self.find_recorded_op(rsc, task, node, Some(peer))
            .filter(|op| op.rc == Some(0) && op.status == Some(0))
    }

    /// Whether the node has no completed operation for the resource.
    fn is_unknown_on(&self, rsc: RscIdx, node: &str) -> bool {
        self.recorded_ops(self.rscs[rsc].id.as_str(), node)
            .iter()
            .all(|op| op.rc == Some(193))
    }

    /// Whether the node has recorded a start, stop or migration that is newer than `than`.
    pub(super) fn has_non_monitor_after(&self, rsc: RscIdx, node: &str, than: &HistoryOp) -> bool {
        self.recorded_ops(self.rscs[rsc].id.as_str(), node)
            .iter()
            .any(|op| changes_placement(op) && history::compare_age(op, than).is_gt())
    }

    /// Whether a monitor newer than `than` found the resource stopped on the node. Applies only if
    /// there is exactly one monitor entry.
    fn stopped_after(&self, rsc: RscIdx, node: &str, than: &HistoryOp) -> bool {
        self.find_recorded_op(rsc, Verb::Monitor, node, None)
            .is_some_and(|op| {
                op.rc == Some(7) && op.status == Some(0) && history::compare_age(&op, than).is_gt()
            })
    }

    /// Whether the node has recorded a state of the resource that is newer than the migration given
    /// by its `to` and `from` operations.
    fn has_newer_state(
        &self,
        rsc: RscIdx,
        node: &str,
        to: Option<&HistoryOp>,
        from: Option<&HistoryOp>,
    ) -> bool {
        let source = from.or(to).and_then(|op| op.element.get("migrate_source"));
        let than = match (to, from) {
            (Some(to), _) if source == Some(node) => Some(to),
            (to, from) => from.or(to),
        };
        than.is_some_and(|than| {
            self.has_non_monitor_after(rsc, node, than) || self.stopped_after(rsc, node, than)
        })
    }
}
