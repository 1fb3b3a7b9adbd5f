//! Lists the recorded resource operations, one per line.

use crate::{
    cib::Cib,
    policy::facts::{Facts, HistoryEntry, HistoryOp},
    terms::{DateTime, ExecStatus},
    xml::Element,
};

use super::state_line;

/// Returns the recorded operations, each as a text line and an XML element. The list can be limited
/// to one resource or one node. If `active` is set, stopped resources are left out.
#[doc(hidden)]
pub fn recorded_operations(
    cib: &Cib,
    facts: &Facts,
    rsc: Option<&str>,
    node: Option<&str>,
    active: bool,
) -> Vec<(String, Element)> {
    let mut operations = Vec::new();
    let states = cib.root().child("status").into_iter();
    for state in states.flat_map(|status| status.children_named("node_state")) {
        let here = |entry: &HistoryEntry<'_>| {
            let at = &facts.nodes[entry.node];
            Some(&*at.id) == state.id()
                && node.is_none_or(|name| at.name.as_str().eq_ignore_ascii_case(name))
        };
        for entry in facts.history.iter().filter(here) {
            let base = entry.recorded.id().split(':').next().unwrap_or_default();
            if rsc.is_some_and(|id| id != entry.recorded.id() && id != base) {
                continue;
            }
            if active && entry.recorded.stopped() {
                continue;
            }
            // Operations before the last start do not reflect the current state.
            let from = usize::try_from(entry.recorded.start_index).unwrap_or(0);
            let ops = entry.recorded.ops.iter();
            for op in ops.skip(if active { from } else { 0 }) {
                operations.push((line(facts, &entry, op), element(facts, &entry, op)));
            }
        }
    }
    operations
}

/// Returns the resource's display name. All instances of an anonymous clone share the same name.
fn rsc_name<'f>(facts: &'f Facts, entry: &HistoryEntry<'f>) -> &'f str {
    let printable = entry.rsc.map(|rsc| facts.rscs[rsc].printable_id().as_str());
    printable.unwrap_or_else(|| entry.recorded.id())
}

fn status(op: &HistoryOp) -> &'static str {
    op.status
        .and_then(ExecStatus::from_code)
        .map_or("unknown", ExecStatus::text)
}

fn agent(entry: &HistoryEntry<'_>) -> String {
    let part = |name: &str| entry.recorded.element.get(name).unwrap_or_default();
    format!("{}:{}:{}", part("class"), part("provider"), part("type"))
}

fn last_change_time(op: &HistoryOp) -> Option<String> {
    op.last_rc_change
        .map(|time_s| DateTime::from_epoch(time_s).ctime())
}

fn element(facts: &Facts, entry: &HistoryEntry<'_>, op: &HistoryOp) -> Element {
    Element::new("operation")
        .with("op", op.key())
        .with("node", facts.nodes[entry.node].name.as_str())
        .with("call", op.call_id.to_string())
        .with("rc", op.rc.unwrap_or_default().to_string())
        .with("status", status(op))
        .with("rsc", rsc_name(facts, entry))
        .with("agent", agent(entry))
        .with_some("last-rc-change", last_change_time(op))
        .with_some("exec-time", op.element.get("exec-time"))
}

/// Formats an operation, for example:
/// `rsc1 (ocf:pacemaker:Dummy): Started: rsc1_start_0 (node=n1, call=4, rc=0, exec=2ms): Done`.
fn line(facts: &Facts, entry: &HistoryEntry<'_>, op: &HistoryOp) -> String {
    let subject = match entry.rsc {
        Some(rsc) => state_line(facts, rsc),
        None => format!("Unknown resource {}", entry.recorded.id()),
    };
    let mut notes = vec![
        format!("node={}", facts.nodes[entry.node].name),
        format!("call={}", op.call_id),
        format!("rc={}", op.rc.unwrap_or_default()),
    ];
    notes.extend(last_change_time(op).map(|date| format!("last-rc-change='{date}'")));
    let took = op.element.get("exec-time");
    notes.extend(took.map(|ms| format!("exec={ms}ms")));
    format!(
        "{subject}: {} ({}): {}",
        op.key(),
        notes.join(", "),
        status(op)
    )
}
