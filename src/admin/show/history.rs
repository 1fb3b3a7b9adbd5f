//! Formats the operation history and fail counts of each resource on each node.
//! (rules/simulation §6.2)

use super::options::DisplayOptions;
use super::page::PageEntry;
use crate::policy::facts::{Facts, FailQuery, HistoryEntry, HistoryOp};
use crate::policy::{NodeIdx, RscIdx};
use crate::terms::{OcfExit, Verb};
use crate::xml::Element;

/// The operation history and fail count of one resource on one node.
struct ResourceHistoryRow<'f> {
    entry: HistoryEntry<'f>,
    rsc: RscIdx,
    fail_count: i64,
    last_failure_s: i64,
}

/// Returns the online nodes in status section order, each with its resource histories.
fn histories_by_node<'f>(
    facts: &'f Facts,
    options: &DisplayOptions,
) -> Vec<(NodeIdx, Vec<ResourceHistoryRow<'f>>)> {
    let mut timeouts_off = facts.timeouts_off.clone();
    let states = facts.status();
    let states = states
        .into_iter()
        .flat_map(|status| status.children_named("node_state"));
    let nodes = states.filter_map(|state| {
        let (id, name) = (state.get("id"), state.get("uname"));
        let mut order = facts.node_order.iter().copied();
        order.find(|node| {
            let it = &facts.nodes[*node];
            Some(&*it.id) == id || Some(it.name.as_str()) == name
        })
    });
    let shown = nodes.filter(|node| facts.nodes[*node].online && options.shows_node(facts, *node));
    shown
        .map(|node| {
            let entries = facts.history.iter().filter(|entry| entry.node == node);
            let entries = entries.filter_map(|entry| Some((entry, entry.rsc?)));
            let selected = entries.filter(|(_, rsc)| options.shows_history_of(facts, *rsc));
            let lines = selected.map(|(entry, rsc)| {
                let query = FailQuery {
                    effective: true,
                    launched: false,
                };
                let failed = facts.fail_count(&mut timeouts_off, rsc, node, query);
                ResourceHistoryRow {
                    entry,
                    rsc,
                    fail_count: i64::from(failed.count.value()),
                    last_failure_s: failed.last_failure_s,
                }
            });
            (node, lines.collect())
        })
        .collect()
}

/// Whether an operation is shown. Notifications are hidden, and so are probes that found the
/// resource stopped.
fn is_shown_operation(op: &HistoryOp) -> bool {
    let found_stopped = op.is_probe() && op.rc == Some(OcfExit::NOT_RUNNING.0);
    op.task != Verb::Notify && !found_stopped
}

fn task_name(op: &HistoryOp) -> &str {
    if op.is_probe() {
        "probe"
    } else {
        op.task.as_str()
    }
}

/// Builds the `Operations` section. If only fail counts are shown, builds the `Migration Summary`
/// section instead. Returns `None` if no node is shown.
pub fn operations(facts: &Facts, options: &DisplayOptions, operations: bool) -> Option<PageEntry> {
    let mut lists = Vec::new();
    let nodes = histories_by_node(facts, options);
    let has_nodes = !nodes.is_empty();
    for (node, lines) in nodes {
        let entries: Vec<PageEntry> = lines
            .iter()
            .filter_map(|line| rsc_entry(facts, line, options, operations))
            .collect();
        if !entries.is_empty() {
            let name = super::node_name(facts, node, options);
            lists.push(PageEntry::List(format!("Node: {name}"), entries));
        }
    }
    let title = if operations {
        "Operations"
    } else {
        "Migration Summary"
    };
    has_nodes.then(|| PageEntry::List(title.into(), lists))
}

fn rsc_entry(
    facts: &Facts,
    line: &ResourceHistoryRow<'_>,
    options: &DisplayOptions,
    operations: bool,
) -> Option<PageEntry> {
    let it = &facts.rscs[line.rsc];
    let name = if operations {
        it.printable_id().as_str()
    } else {
        line.entry.recorded.id()
    };
    let mut text = format!("{name}: migration-threshold={}", it.threshold.value());
    if line.fail_count > 0 {
        text.push_str(&format!(" fail-count={}", line.fail_count));
    }
    if line.last_failure_s > 0 {
        let date = options.format_date(line.last_failure_s);
        text.push_str(&format!(" last-failure='{date}'"));
    }
    if !operations {
        return (line.fail_count > 0).then_some(PageEntry::Item(text));
    }
    let shown = line
        .entry
        .recorded
        .ops
        .iter()
        .filter(|op| is_shown_operation(op));
    let ops: Vec<PageEntry> = shown
        .map(|op| PageEntry::Item(op_line(op, options)))
        .collect();
    (!ops.is_empty()).then_some(PageEntry::List(text, ops))
}

fn op_line(op: &HistoryOp, options: &DisplayOptions) -> String {
    let mut line = format!("({}) {}", op.call_id, task_name(op));
    if op.interval_ms > 0 || options.timing {
        line.push(':');
    }
    if op.interval_ms > 0 {
        line.push_str(&format!(" interval=\"{}ms\"", op.interval_ms));
    }
    if options.timing {
        if let Some(time_s) = op.last_rc_change.filter(|time_s| *time_s > 0) {
            line.push_str(&format!(
                " last-rc-change=\"{}\"",
                options.format_date(time_s)
            ));
        }
        for (name, value) in timing_fields(op) {
            line.push_str(&format!(" {name}=\"{value}ms\""));
        }
        let rc = OcfExit(op.rc.unwrap_or(-1));
        line.push_str(&format!(" rc={} ({})", rc.0, rc.text()));
    }
    line
}

fn timing_fields(op: &HistoryOp) -> impl Iterator<Item = (&'static str, &str)> {
    let names = ["exec-time", "queue-time"].into_iter();
    names.filter_map(|name| Some((name, op.element.get(name)?)))
}

/// Builds `node_history`, even if the shown nodes have no history.
pub fn node_history(facts: &Facts, options: &DisplayOptions, operations: bool) -> Option<Element> {
    let mut element = Element::new("node_history");
    let nodes = histories_by_node(facts, options);
    let has_nodes = !nodes.is_empty();
    for (node, lines) in nodes {
        let found: Vec<Element> = lines
            .iter()
            .filter_map(|line| rsc_element(facts, line, options, operations))
            .collect();
        if !found.is_empty() {
            let name = facts.nodes[node].name.as_str();
            element.push(Element::new("node").with("name", name).with_children(found));
        }
    }
    has_nodes.then_some(element)
}

fn rsc_element(
    facts: &Facts,
    line: &ResourceHistoryRow<'_>,
    options: &DisplayOptions,
    operations: bool,
) -> Option<Element> {
    let it = &facts.rscs[line.rsc];
    let failed = line.fail_count > 0;
    // `orphan` is always false. Pacemaker sets it only for a history entry that matches no resource
    // at all, not even a removed resource. Those entries are not listed here.
    let mut element = Element::new("resource_history")
        .with("id", it.printable_id().as_str())
        .with("orphan", "false")
        .with("removed", "false")
        .with("migration-threshold", it.threshold.value().to_string())
        .with_some("fail-count", failed.then(|| line.fail_count.to_string()));
    if line.last_failure_s > 0 {
        element.set("last-failure", &options.format_date(line.last_failure_s));
    }
    if !operations {
        return failed.then_some(element);
    }
    let ops: Vec<Element> = line
        .entry
        .recorded
        .ops
        .iter()
        .filter(|op| is_shown_operation(op))
        .map(|op| op_element(op, options))
        .collect();
    (!ops.is_empty()).then(|| element.with_children(ops))
}

fn op_element(op: &HistoryOp, options: &DisplayOptions) -> Element {
    let rc = OcfExit(op.rc.unwrap_or(-1));
    let interval = (op.interval_ms > 0).then(|| format!("{}ms", op.interval_ms));
    let mut element = Element::new("operation_history")
        .with("call", op.call_id.to_string())
        .with("task", task_name(op))
        .with("rc", rc.0.to_string())
        .with("rc_text", rc.text())
        .with_some("interval", interval);
    if options.timing {
        if let Some(time_s) = op.last_rc_change.filter(|time_s| *time_s > 0) {
            element.set("last-rc-change", &options.format_date(time_s));
        }
        for (name, value) in timing_fields(op) {
            element.set(name, &format!("{value}ms"));
        }
    }
    element
}
