//! Operation history as recorded (rules/input §20-§23).

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use super::cache::ParsedNodeHistory;
use super::digest::{DigestComparison, Digests};
use super::resource::Rsc;
use super::spec::ResourceSpec;
use crate::policy::index::{NodeIdx, RscIdx};
use crate::policy::nvtable::Str;
use crate::terms::{TransitionKey, TransitionMagic, Verb, text};
use crate::xml::Element;

/// One `lrm_resource` of one node, and this run's interpretation of it.
#[derive(Debug, Clone, Copy)]
pub struct HistoryEntry<'a> {
    /// The node that the entry belongs to.
    pub node: NodeIdx,
    /// The resource that the entry was mapped to (rules/input §20); `None` if no mapping was
    /// needed.
    pub rsc: Option<RscIdx>,
    /// The parsed entry.
    pub recorded: &'a Arc<ParsedEntry>,
    /// Positions of expired recurring results, which must be rescheduled (rules/input §22.4).
    pub rescheduled: &'a [usize],
    /// Whether the entry's only operation is a probe that found the resource inactive, and the
    /// recorded agent is the configured one.
    pub idle: bool,
    /// Whether the configuration alone determines the entry's resource.
    pub(in super::super) plain: bool,
}

/// The histories of all nodes, in reading order. The parsed entries are shared with the cache, so
/// that the next scheduler run can reuse them. The interpretation of each entry belongs to this run
/// only.
#[derive(Debug, Clone, Default)]
pub struct History {
    nodes: Vec<NodeHistory>,
    rescheduled: BTreeMap<usize, Vec<usize>>,
}

/// The entries used from one node's history.
#[derive(Debug, Clone)]
struct NodeHistory {
    node: NodeIdx,
    /// Index of the node's first entry among the entries of all nodes.
    first: usize,
    parsed: ParsedNodeHistory,
    /// For each entry in use, its position in `parsed` and its resource.
    mapped: Vec<(u32, RscIdx)>,
}

impl History {
    /// Returns the number of entries.
    #[must_use]
    pub fn len(&self) -> usize {
        let last = self.nodes.last();
        last.map_or(0, |last| last.first + last.mapped.len())
    }

    /// Whether there are no entries.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the entry with this index.
    ///
    /// # Panics
    /// If there is no such entry. Indexes must come from this history.
    #[must_use]
    pub fn at(&self, number: usize) -> HistoryEntry<'_> {
        let after = self
            .nodes
            .partition_point(|node_history| node_history.first <= number);
        let node_history = &self.nodes[after - 1];
        self.entry(node_history, number - node_history.first)
    }

    /// Iterates over all entries.
    pub fn iter(&self) -> impl Iterator<Item = HistoryEntry<'_>> {
        let entries = |node_history| self.entries(node_history).map(|(_, entry)| entry);
        self.nodes.iter().flat_map(entries)
    }

    /// Iterates over the entries of one node, with their indexes.
    pub fn entries_on(&self, node: NodeIdx) -> impl Iterator<Item = (usize, HistoryEntry<'_>)> {
        let own = self
            .nodes
            .iter()
            .filter(move |node_history| node_history.node == node);
        own.flat_map(|node_history| self.entries(node_history))
    }

    fn entries<'a>(
        &'a self,
        node_history: &'a NodeHistory,
    ) -> impl Iterator<Item = (usize, HistoryEntry<'a>)> {
        let positions = 0..node_history.mapped.len();
        positions.map(move |at| (node_history.first + at, self.entry(node_history, at)))
    }

    fn entry<'a>(&'a self, node_history: &'a NodeHistory, at: usize) -> HistoryEntry<'a> {
        let (position, rsc) = node_history.mapped[at];
        let cached = &node_history.parsed.entries[position as usize];
        let rescheduled = self.rescheduled.get(&(node_history.first + at));
        HistoryEntry {
            node: node_history.node,
            rsc: Some(rsc),
            recorded: &cached.recorded,
            rescheduled: rescheduled.map_or(&[], Vec::as_slice),
            idle: cached.idle,
            plain: cached.plain.is_some(),
        }
    }

    /// Starts adding the entries of this node.
    pub(super) fn begin_node(&mut self, node: NodeIdx, parsed: ParsedNodeHistory) {
        self.nodes.push(NodeHistory {
            node,
            first: self.len(),
            mapped: Vec::with_capacity(parsed.entries.len()),
            parsed,
        });
    }

    /// Maps the entry at this position to the resource and returns its index.
    pub(super) fn map_entry(&mut self, position: u32, rsc: RscIdx) -> usize {
        let node_history = self
            .nodes
            .last_mut()
            .expect("begin_node is called before map_entry");
        node_history.mapped.push((position, rsc));
        node_history.first + node_history.mapped.len() - 1
    }

    /// Marks an operation of an entry for rescheduling.
    pub(super) fn reschedule(&mut self, number: usize, op: usize) {
        self.rescheduled.entry(number).or_default().push(op);
    }

    /// Iterates over the parsed history of each node.
    pub(super) fn parsed_nodes(&self) -> impl Iterator<Item = (NodeIdx, &ParsedNodeHistory)> {
        self.nodes
            .iter()
            .map(|node_history| (node_history.node, &node_history.parsed))
    }
}

/// A parsed `lrm_resource`. Depends only on the element.
#[derive(Debug)]
pub struct ParsedEntry {
    /// The element's id, copied here because it is read for every entry of a large history.
    id: Str,
    /// The element.
    pub element: Element,
    /// Operations from oldest to newest (rules/input §21).
    pub ops: Box<[HistoryOp]>,
    /// Position of the operation that made the resource active, or -1 (rules/input §21).
    pub start_index: i32,
    /// Position of the last successful stop, or -1.
    pub stop_index: i32,
    /// Whether the entry holds only a probe that found the resource inactive, as most entries of a
    /// large history do.
    pub(super) probed_inactive: bool,
    /// Caches a resource definition whose agent is known to match the agent recorded in this entry.
    same_agent: OnceLock<Arc<ResourceSpec>>,
}

impl ParsedEntry {
    /// Reads an `lrm_resource`.
    #[must_use]
    pub fn read(element: &Element) -> Self {
        let mut ops = sorted_ops(element);
        mark_unique_ops(&mut ops);
        let (start_index, stop_index) = active_range(&ops);
        let probed_inactive = matches!(&ops[..], [op] if op.is_probe() && (op.rc, op.status) == (Some(7), Some(0))
            && op.flags.has_id && !op.flags.last_failure);
        Self {
            id: element.get("id").unwrap_or_default().into(),
            element: element.clone(),
            ops: ops.into(),
            start_index,
            stop_index,
            probed_inactive,
            same_agent: OnceLock::new(),
        }
    }

    /// Returns the entry's id, or an empty string if it has none.
    #[must_use]
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Whether the recorded agent has the same class, provider and type as the resource's.
    #[must_use]
    pub fn has_same_agent(&self, rsc: &Rsc) -> bool {
        let cached = self.same_agent.get();
        if cached.is_some_and(|cached| Arc::ptr_eq(cached, &rsc.spec)) {
            return true;
        }
        let (was, agent) = (|name: &str| self.element.get(name), &rsc.agent);
        let same = was("class") == Some(&*agent.class)
            && was("provider") == agent.provider.as_deref()
            && was("type") == Some(&*agent.kind);
        if same {
            // If the cell already holds another definition, it keeps that definition. The only cost
            // is that the agents are compared again next time.
            let _ = self.same_agent.set(Arc::clone(&rsc.spec));
        }
        same
    }

    /// Whether the last stop came after the last start.
    #[must_use]
    pub fn stopped(&self) -> bool {
        self.start_index < self.stop_index
    }
}

/// One `lrm_rsc_op`.
#[derive(Debug, Clone)]
pub struct HistoryOp {
    /// The operation's task.
    pub task: Verb,
    /// The interval in milliseconds.
    pub interval_ms: u64,
    /// `call-id`, or -1.
    pub call_id: i64,
    /// `rc-code` if valid, or else the exit status that `op-status` implies.
    pub rc: Option<i32>,
    /// `op-status`, if valid.
    pub status: Option<i32>,
    /// Expected exit status from the transition key, or -1.
    pub target_rc: i32,
    /// `last-rc-change`.
    pub last_rc_change: Option<i64>,
    /// Precomputed flags that every run reads.
    pub(super) flags: OpFlags,
    /// The element, for all other attributes.
    pub element: Element,
    /// Cached result of comparing this operation with a resource definition. Set only if the result
    /// depends on nothing but that definition.
    pub(super) compared: OnceLock<ComparisonResult>,
}

/// Flags of an operation that every run reads, precomputed to avoid accessing the element.
#[derive(Debug, Clone, Copy)]
pub(super) struct OpFlags {
    /// The operation has an id.
    pub(super) has_id: bool,
    /// The operation is the resource's last failure on the node, kept alongside later results.
    pub(super) last_failure: bool,
    /// The operation is pending.
    pub(super) pending: bool,
    /// No other operation in the entry has the same task and interval. Set after all are read.
    pub(super) unique: bool,
}

impl OpFlags {
    fn read(element: &Element) -> Self {
        let id = element.get("id");
        Self {
            has_id: id.is_some(),
            last_failure: id.is_some_and(|id| id.ends_with("_last_failure_0")),
            pending: element.get("op-status") == Some("-1"),
            unique: false,
        }
    }
}

/// The result of comparing an operation with a definition.
#[derive(Debug, Clone)]
pub(super) struct ComparisonResult {
    pub(super) spec: Arc<ResourceSpec>,
    pub(super) digests: Arc<Digests>,
    pub(super) verdict: DigestComparison,
    /// Whether the definition has this operation; always true for a non-recurring one.
    pub(super) configured: bool,
}

impl HistoryOp {
    /// XML id.
    #[must_use]
    pub fn id(&self) -> &str {
        self.element.get("id").unwrap_or_default()
    }

    /// `operation_key`, or the XML id.
    #[must_use]
    pub fn key(&self) -> &str {
        self.element
            .get("operation_key")
            .filter(|key| !key.is_empty())
            .unwrap_or_else(|| self.id())
    }

    /// Whether it is a probe.
    #[must_use]
    pub fn is_probe(&self) -> bool {
        self.interval_ms == 0 && self.task == Verb::Monitor
    }
}

impl HistoryOp {
    pub(super) fn read(element: &Element) -> Self {
        let number = |name: &str| element.get(name).and_then(text::integer);
        let small = |name: &str, low: i64, high: i64| {
            number(name)
                .filter(|value| (low..=high).contains(value))
                .and_then(|value| i32::try_from(value).ok())
        };
        let target_rc = element
            .get("transition-key")
            .and_then(|key| key.parse::<TransitionKey>().ok())
            .map_or(-1, |key| key.target_rc);
        let status = small("op-status", -1, 11).filter(|&status| status != 1);
        // Derive a missing exit status from `op-status`: dropping such a result would hide an
        // active resource or a failed stop. rules/input §22.1
        let implied_rc = match status {
            Some(-1) if !element.has("rc-code") => Some(193),
            Some(0) if !element.has("rc-code") => Some(0),
            Some(2..) => Some(1),
            _ => None,
        };
        Self {
            task: element.get("operation").unwrap_or_default().into(),
            interval_ms: number("interval")
                .and_then(|ms| u64::try_from(ms).ok())
                .unwrap_or(0),
            call_id: number("call-id").unwrap_or(-1),
            rc: small("rc-code", 0, 255).or(implied_rc),
            status,
            target_rc,
            last_rc_change: number("last-rc-change"),
            flags: OpFlags::read(element),
            element: element.clone(),
            compared: OnceLock::new(),
        }
    }
}

/// Marks the operations whose task and interval are unique within the entry.
fn mark_unique_ops(ops: &mut [HistoryOp]) {
    // Fast path: most entries of a large history have a single operation.
    if let [op] = ops {
        op.flags.unique = true;
        return;
    }
    let mut count: BTreeMap<(&Verb, u64), usize> = BTreeMap::new();
    for op in &*ops {
        *count.entry((&op.task, op.interval_ms)).or_default() += 1;
    }
    let unique = ops
        .iter()
        .map(|op| count.get(&(&op.task, op.interval_ms)) == Some(&1));
    let unique: Vec<bool> = unique.collect();
    for (op, unique) in ops.iter_mut().zip(unique) {
        op.flags.unique = unique;
    }
}

/// Returns the operations of an `lrm_resource`, oldest first. // rules/input §21
///
/// All operations of one entry are treated as having run on the same node, whatever node their
/// results name. This rule is specific to Systole. Without it, a stop or monitor that was recorded
/// after a start, but names no node or a different one, would appear older than the start and be
/// rescheduled forever.
fn sorted_ops(entry: &Element) -> Vec<HistoryOp> {
    let mut ops: Vec<HistoryOp> = entry
        .children_named("lrm_rsc_op")
        .map(HistoryOp::read)
        .collect();
    ops.reverse();
    merge_sort(ops)
}

// Sorts operations by age with a merge sort. The comparison is not a total order, so the result
// depends on the algorithm and the standard sort cannot be used. // rules/input §21
fn merge_sort(mut ops: Vec<HistoryOp>) -> Vec<HistoryOp> {
    if ops.len() < 2 {
        return ops;
    }
    let right = merge_sort(ops.split_off(ops.len() / 2));
    let left = merge_sort(ops);
    let mut out = Vec::with_capacity(left.len() + right.len());
    let (mut left, mut right) = (left.into_iter().peekable(), right.into_iter().peekable());
    loop {
        let take_left = match (left.peek(), right.peek()) {
            (Some(a), Some(b)) => compare_by(a, b, true).is_le(),
            (Some(_), None) => true,
            (None, Some(_)) => false,
            (None, None) => return out,
        };
        out.extend(if take_left { left.next() } else { right.next() });
    }
}

/// Compares two results by age: A is newer than B if `compare(a, b).is_gt()`. // rules/input §21
pub(super) fn compare_age(a: &HistoryOp, b: &HistoryOp) -> Ordering {
    let same_node = a.element.get("on_node") == b.element.get("on_node");
    compare_by(a, b, same_node)
}

fn compare_by(a: &HistoryOp, b: &HistoryOp, same_node: bool) -> Ordering {
    if same_node && a.id() == b.id() {
        return Ordering::Equal;
    }
    let (call_a, call_b) = (a.call_id, b.call_id);
    if call_a == -1 && call_b == -1 {
        return Ordering::Equal;
    }
    if same_node && call_a >= 0 && call_a < call_b {
        return Ordering::Less;
    }
    if same_node && call_b >= 0 && call_a > call_b {
        return Ordering::Greater;
    }
    if call_a >= 0 && call_b >= 0 {
        let (at_a, at_b) = (
            a.last_rc_change.unwrap_or(-1),
            b.last_rc_change.unwrap_or(-1),
        );
        return match () {
            () if at_a >= 0 && at_a < at_b => Ordering::Less,
            () if at_b >= 0 && at_a > at_b => Ordering::Greater,
            () => Ordering::Equal,
        };
    }
    match (lacks_call_id(a), lacks_call_id(b)) {
        (true, false) => return Ordering::Less,
        (false, true) => return Ordering::Greater,
        _ => {}
    }
    compare_pending(a, b)
}

/// Whether the operation has completed but has no call id. Systole-specific rule: the operation is
/// not treated as pending, because a pending operation counts as newer than every recorded result.
/// Otherwise a stop that follows a monitor without a call id would appear older than the monitor,
/// and the stop would be rescheduled forever.
fn lacks_call_id(op: &HistoryOp) -> bool {
    op.call_id == -1 && op.status.is_some_and(|status| status >= 0)
}

fn compare_pending(a: &HistoryOp, b: &HistoryOp) -> Ordering {
    let magic = |op: &HistoryOp| {
        op.element
            .get("transition-magic")
            .and_then(|text| text.parse::<TransitionMagic>().ok())
    };
    let (Some(magic_a), Some(magic_b)) = (magic(a), magic(b)) else {
        return Ordering::Equal;
    };
    let (a_at, b_at) = (magic_a.key.transition, magic_b.key.transition);
    if magic_a.key.uuid != magic_b.key.uuid || a_at == b_at {
        return if a.call_id == -1 {
            Ordering::Greater
        } else {
            Ordering::Less
        };
    }
    match (a_at, b_at) {
        (-1, _) => Ordering::Greater,
        (_, -1) => Ordering::Less,
        _ => a_at.cmp(&b_at),
    }
}

/// Returns the positions of the operation that made the resource active and of the last successful
/// stop, each -1 if there is none. // rules/input §21
fn active_range(ops: &[HistoryOp]) -> (i32, i32) {
    let (mut start, mut stop, mut role_change, mut monitored) = (-1, -1, -1, -1);
    for (at, op) in (0..).zip(ops) {
        match op.task {
            Verb::Stop if op.element.get("op-status") == Some("0") => stop = at,
            Verb::Start | Verb::MigrateFrom => start = at,
            Verb::Promote | Verb::Demote => role_change = at,
            Verb::Monitor if monitored <= stop && matches!(op.rc, Some(0 | 8)) => {
                monitored = at;
            }
            _ => {}
        }
    }
    if start == -1 {
        start = if role_change == -1 {
            monitored
        } else {
            role_change
        };
    }
    (start, stop)
}
