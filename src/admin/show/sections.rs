//! The remaining status sections: node attributes, failures and tickets. (rules/simulation §6)

use super::options::DisplayOptions;
use super::page::PageEntry;
use super::resources::is_masked;
use crate::{
    language::SecretMasker,
    policy::{
        NodeIdx, RscIdx,
        facts::{Facts, FailedOp, HistoryOp},
    },
    terms::{ExecStatus, OcfExit, OpKey, span},
};

/// Builds `Node Attributes` for the online nodes that have visible attributes.
pub fn node_attributes(facts: &Facts, options: &DisplayOptions) -> Option<PageEntry> {
    attribute_section(facts, options, None)
}

/// Like [`node_attributes`], which imitates `crm_mon`, but with secrets masked.
pub(super) fn masked_node_attributes(facts: &Facts, options: &DisplayOptions) -> Option<PageEntry> {
    attribute_section(facts, options, Some(&SecretMasker::default()))
}

fn attribute_section(
    facts: &Facts,
    options: &DisplayOptions,
    secrets: Option<&SecretMasker>,
) -> Option<PageEntry> {
    let lists: Vec<PageEntry> = shown_attributes(facts, options)
        .into_iter()
        .map(|(node, attributes)| {
            let lines = attributes.into_iter().map(|(name, value, expected)| {
                let value = secrets.map_or(value, |secrets| secrets.shown(name, value));
                PageEntry::Item(attribute_line(name, value, expected))
            });
            let name = super::node_name(facts, node, options);
            PageEntry::List(format!("Node: {name}"), lines.collect())
        })
        .collect();
    (!lists.is_empty()).then(|| PageEntry::List("Node Attributes".into(), lists))
}

/// A node with its attributes. Each attribute has a name and a value. A ping attribute also has the
/// value that is expected if all hosts respond.
type Attributes<'f> = (NodeIdx, Vec<(&'f str, &'f str, Option<i64>)>);

pub(super) fn shown_attributes<'f>(
    facts: &'f Facts,
    options: &DisplayOptions,
) -> Vec<Attributes<'f>> {
    let online = facts
        .node_order
        .iter()
        .copied()
        .filter(|node| facts.nodes[*node].online);
    let shown = online.filter(|node| options.shows_node(facts, *node));
    shown
        .map(|node| {
            let attributes = facts.nodes[node]
                .attributes
                .iter()
                .filter(|(name, _)| is_shown(name));
            let with_expected = attributes
                .map(|(name, value)| (name, value, expected_connectivity(facts, node, name)));
            (node, with_expected.collect::<Vec<_>>())
        })
        .filter(|(_, attributes)| !attributes.is_empty())
        .collect()
}

/// Whether an attribute is shown. Internal bookkeeping attributes are hidden.
fn is_shown(name: &str) -> bool {
    const OWN: [&str; 6] = [
        "fail-count",
        "last-failure",
        "shutdown",
        "terminate",
        "standby",
        "#",
    ];
    !OWN.iter().any(|prefix| name.starts_with(prefix))
}

fn attribute_line(name: &str, value: &str, expected: Option<i64>) -> String {
    let mut line = format!("{name:<32}\t: {value:<10}");
    if let Some(expected) = expected {
        let value: i64 = value.parse().unwrap_or(0);
        if value <= 0 {
            line.push_str("\t: Connectivity is lost");
        } else if value < expected {
            line.push_str(&format!(
                "\t: Connectivity is degraded (Expected={expected})"
            ));
        }
    }
    line
}

/// Returns the attribute value that a ping resource on this node would set if all its hosts
/// responded.
fn expected_connectivity(facts: &Facts, node: NodeIdx, name: &str) -> Option<i64> {
    facts.nodes[node].running.iter().find_map(|rsc| {
        let agent = &facts.rscs[*rsc].agent;
        if !matches!(&*agent.kind, "ping" | "pingd") {
            return None;
        }
        let parameters = facts.params(*rsc, Some(node));
        if parameters.get("name").unwrap_or("pingd") != name {
            return None;
        }
        let hosts = parameters
            .get("host_list")
            .map_or(0, |list| list.split_whitespace().count());
        let each = parameters
            .get("multiplier")
            .and_then(|text| text.parse().ok())
            .unwrap_or(1);
        Some(
            i64::try_from(hosts)
                .unwrap_or(i64::MAX)
                .saturating_mul(each),
        )
    })
}

/// Builds the `Failed Resource Actions` section, in the technical form or as sentences.
pub fn failed_actions(facts: &Facts, options: &DisplayOptions) -> Option<PageEntry> {
    let lines: Vec<PageEntry> = shown_failures(facts, options)
        .map(|failed| PageEntry::Item(failed_line(facts, failed, options)))
        .collect();
    (!lines.is_empty()).then(|| PageEntry::List("Failed Resource Actions".into(), lines))
}

pub(super) fn shown_failures<'f>(
    facts: &'f Facts,
    options: &DisplayOptions,
) -> impl Iterator<Item = &'f FailedOp> {
    facts.failed_ops.iter().filter(|failed| {
        !is_masked(facts, failed)
            && options.shows_node(facts, failed.node)
            && options.shows_failure_of(facts, failed.rsc)
    })
}

fn failed_line(facts: &Facts, failed: &FailedOp, options: &DisplayOptions) -> String {
    let (entry, at) = failed.entry;
    let op = &facts.history.at(entry).recorded.ops[at];
    let node = &facts.nodes[failed.node].name;
    let exit = OcfExit(failed.rc).text();
    let status = ExecStatus::from_code(failed.status).map_or("Unknown", ExecStatus::text);
    let reason = op
        .element
        .get("exit-reason")
        .filter(|text| !text.is_empty());
    let date = op.last_rc_change.map(|time_s| options.format_date(time_s));
    let exec_ms = op
        .element
        .get("exec-time")
        .and_then(|text| text.parse::<u64>().ok());
    if options.technical {
        let mut line = format!(
            "{} on {node} '{exit}' ({}): call={}, status='{status}'",
            failed.key, failed.rc, op.call_id
        );
        if let Some(reason) = reason {
            line.push_str(&format!(", exitreason='{reason}'"));
        }
        if let Some(date) = &date {
            line.push_str(&format!(", last-rc-change='{date}'"));
        }
        if let Some(queued) = op.element.get("queue-time") {
            line.push_str(&format!(", queued={queued}ms"));
        }
        if let Some(exec_ms) = exec_ms {
            line.push_str(&format!(", exec={exec_ms}ms"));
        }
        return line;
    }
    // Take the action and the instance from the operation key. The key stays correct even if the
    // resource's kind (e.g. primitive or clone) has changed since the failure.
    let (rsc, task) = failed.key.parse::<OpKey>().map_or_else(
        |_| {
            (
                rsc_name(facts, failed.rsc).to_owned(),
                describe_operation(op),
            )
        },
        |key| {
            let words = describe_task(key.task.as_str(), key.interval_ms);
            (key.rsc.to_string(), words)
        },
    );
    let mut line = format!("{rsc} {task} on {node} ");
    if failed.status == ExecStatus::Done.code() {
        line.push_str(&format!("returned '{exit}'"));
        if let Some(reason) = reason {
            line.push_str(&format!(" ({reason})"));
        }
    } else {
        let reason = reason
            .map(|reason| format!(": {reason}"))
            .unwrap_or_default();
        line.push_str(&format!("could not be executed ({status}{reason})"));
    }
    if let Some(date) = &date {
        line.push_str(&format!(" at {date}"));
    }
    if let Some(exec_ms) = exec_ms.filter(|exec_ms| *exec_ms > 0) {
        line.push_str(&format!(" after {}", span::readable(exec_ms)));
    }
    line
}

fn rsc_name(facts: &Facts, rsc: RscIdx) -> &str {
    facts.rscs[rsc].printable_id().as_str()
}

/// Describes an operation as `probe`, `10s-interval monitor` or `start`.
fn describe_operation(op: &HistoryOp) -> String {
    describe_task(op.task.as_str(), op.interval_ms)
}

fn describe_task(task: &str, interval_ms: u64) -> String {
    match (task, interval_ms) {
        ("monitor", 0) => "probe".into(),
        (_, 0) => task.to_owned(),
        _ => format!("{}-interval {task}", span::readable(interval_ms)),
    }
}

/// Builds the `Tickets` section with all tickets.
pub fn tickets(facts: &Facts, options: &DisplayOptions) -> Option<PageEntry> {
    let lines: Vec<PageEntry> = facts
        .tickets
        .iter()
        .map(|(id, ticket)| {
            let granted = if ticket.granted { "granted" } else { "revoked" };
            let standby = if ticket.standby { " [standby]" } else { "" };
            let mut line = format!("{id}\t{granted}{standby}");
            if ticket.last_granted >= 0 {
                line.push_str(&format!(
                    " last-granted=\"{}\"",
                    options.format_date(ticket.last_granted)
                ));
            }
            PageEntry::Item(line)
        })
        .collect();
    (!lines.is_empty()).then(|| PageEntry::List("Tickets".into(), lines))
}
