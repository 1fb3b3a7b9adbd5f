//! Event timeline built from the cluster's own records: configuration changes, fencing and resource
//! operations.

use std::collections::BTreeMap;

use super::incidents::IncidentKind;
use crate::fencer::Delegate;
use crate::{
    access::Access,
    cib::Cib,
    failure::Failure,
    fencer::{Action, Record, State},
    ops::{cluster::cluster_status, config_history::fetch_entries},
    raft::HistoryEntry,
    rpc::AdminRequest,
    show::{FencingHistoryView, changes::format_summary},
    terms::{ExecStatus, OcfExit, TransitionKey},
    xml::Element,
};

/// Maximum number of configuration changes to request.
const MAX_CONFIG_CHANGES: usize = 500;

/// A timeline entry. Events are sorted by their fields in declaration order.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClusterEventRecord {
    /// Unix time in seconds.
    pub time_s: i64,
    /// The type of the event. Within one second, a change sorts before the transition that it
    /// causes, and a transition before its actions.
    pub kind: ClusterEventKind,
    /// Sequence number that orders a node's events within one second.
    pub number: i64,
    /// Description of the event.
    pub text: String,
    /// Nodes and resources involved.
    pub about: Vec<String>,
    /// Whether the event is a failure.
    pub failed: bool,
    /// Whether the event is a monitor or probe with the expected result.
    pub routine: bool,
    /// Execution time of the agent, if known.
    pub took_ms: Option<u64>,
    /// The parts of `text`, for other languages.
    pub detail: EventDetail,
}

/// What happened in an event.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum EventDetail {
    /// A configuration change.
    Change {
        /// Its author; `None` for the cluster itself.
        user: Option<String>,
        /// The ids of the changed objects.
        objects: Vec<String>,
        /// The author's comment.
        comment: String,
    },
    /// A fencing.
    Fencing {
        /// `reboot`, `off`, `on`, or `confirm` for an operator's confirmation.
        action: &'static str,
        /// The fenced node.
        target: String,
        /// The node or user that did it.
        by: String,
        /// Why it failed, if it did.
        result: String,
    },
    /// A resource operation.
    Operation {
        /// The action, or `probe`.
        task: String,
        /// The resource.
        rsc: String,
        /// The node.
        node: String,
        /// The result, with the exit reason.
        result: String,
    },
    /// Resources ran on several nodes at once.
    Overlap {
        /// Their ids.
        resources: Vec<String>,
        /// The nodes.
        nodes: Vec<String>,
    },
    /// A transition.
    Transition,
}

impl EventDetail {
    /// Whether a probe found its resource running, which is unexpected but no failure.
    pub fn is_probe_of_active_resource(&self) -> bool {
        matches!(self, Self::Operation { task, result, .. } if task == "probe" && matches!(result.as_str(), "ok" | "promoted"))
    }
}

/// The type of an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ClusterEventKind {
    /// A configuration change.
    Change,
    /// The coordinator started a transition.
    Transition,
    /// A fencing operation.
    Fencing,
    /// A resource operation.
    Operation,
}

impl ClusterEventKind {
    /// Returns the name used in text and JSON output.
    pub fn as_str(self) -> &'static str {
        match self {
            ClusterEventKind::Change => "change",
            ClusterEventKind::Transition => "transition",
            ClusterEventKind::Fencing => "fencing",
            ClusterEventKind::Operation => "operation",
        }
    }
}

/// Returns all events except transitions, oldest first. Transitions are left out because each
/// transition is stored only on the node that was DC at the time.
pub fn load_events(access: &mut dyn Access) -> Result<Vec<ClusterEventRecord>, Failure> {
    let mut operations = OperationEvents::new();
    let cib = access.cib()?;
    collect_operations(cib.root(), &mut operations);
    let mut events = load_daemon_events(access, &cib)?;
    events.extend(operations.into_values());
    events.sort();
    Ok(events)
}

/// Returns the events that only a running cluster records: configuration changes and fencing.
pub fn load_daemon_events(
    access: &mut dyn Access,
    cib: &Cib,
) -> Result<Vec<ClusterEventRecord>, Failure> {
    let changes = fetch_entries(
        access,
        AdminRequest::Log {
            last: MAX_CONFIG_CHANGES,
        },
    )?;
    let status = cluster_status(access)?;
    let fencing = FencingHistoryView::fetch(Some(&status));
    let fenced = fencing.records().iter().filter_map(fencing_event);
    let overlaps = IncidentKind::MultipleActive
        .recorded(cib.status())
        .map(|it| ClusterEventRecord {
            time_s: it.from_ms / 1000,
            kind: ClusterEventKind::Operation,
            number: 0,
            text: it.describe_overlap(),
            about: [&it.resources[..], &it.nodes].concat(),
            detail: EventDetail::Overlap {
                resources: it.resources,
                nodes: it.nodes,
            },
            failed: true,
            routine: false,
            took_ms: None,
        });
    Ok(changes
        .iter()
        .map(config_change_event)
        .chain(fenced)
        .chain(overlaps)
        .collect())
}

/// Operations keyed by node, time and call id. The key removes duplicates: the history can record
/// the same operation twice, as the last operation and as the last failure.
pub type OperationEvents = BTreeMap<(String, i64, i64), ClusterEventRecord>;

/// Returns the history of each resource on each node, with the node's name.
fn history_entries(root: &Element) -> impl Iterator<Item = (&str, &Element)> {
    let status = root.child("status").into_iter();
    let states = status.flat_map(|it| it.children_named("node_state"));
    states.flat_map(|state| {
        let node = state.get("uname").unwrap_or_default();
        let resources = state.descend(&["lrm", "lrm_resources"]).into_iter();
        resources
            .flat_map(Element::children)
            .map(move |it| (node, it))
    })
}

/// Collects the operations of all nodes and resources from the status section.
pub fn collect_operations(root: &Element, into: &mut OperationEvents) {
    for (node, rsc) in history_entries(root) {
        for op in rsc.children_named("lrm_rsc_op") {
            if let Some(event) = operation_event(node, rsc.id().unwrap_or_default(), op) {
                let key = (node.to_owned(), event.time_s, event.number);
                into.entry(key).or_insert(event);
            }
        }
    }
}

/// Returns a CIB with only the results that are not in `previous`, and only the attributes that
/// [`operation_event`] reads. Together with `previous`, it yields all operations of `root`.
pub(crate) fn new_results(previous: Option<&Element>, root: &Element) -> Element {
    const READ: [&str; 9] = [
        "last-rc-change",
        "call-id",
        "operation",
        "interval",
        "rc-code",
        "op-status",
        "exit-reason",
        "exec-time",
        "transition-key",
    ];
    let known = previous.into_iter().flat_map(history_entries);
    let known = BTreeMap::from_iter(known.map(|(node, it)| ((node, it.id()), it)));
    let mut by_node: BTreeMap<&str, Vec<Element>> = BTreeMap::new();
    for (node, rsc) in history_entries(root) {
        if known.get(&(node, rsc.id())) == Some(&rsc) {
            continue;
        }
        let id = rsc.id().unwrap_or_default();
        let results = (rsc.children_named("lrm_rsc_op"))
            .filter(|op| operation_event(node, id, op).is_some())
            .map(|op| {
                let copy = |it: Element, name| it.with_some(name, op.get(name));
                READ.into_iter().fold(Element::new(op.tag()), copy)
            });
        let entry = Element::new(rsc.tag())
            .with("id", id)
            .with_children(results);
        let entries = by_node.entry(node).or_default();
        entries.extend(entry.has_children().then_some(entry));
    }
    let states = by_node.into_iter().map(|(node, entries)| {
        let history = Element::new("lrm_resources").with_children(entries);
        let state = Element::new("node_state").with("uname", node);
        state.with_child(Element::new("lrm").with_child(history))
    });
    Element::new("cib").with_child(Element::new("status").with_children(states))
}

/// Converts an operation history entry to an event. Skips pending operations and probes that found
/// nothing running.
pub fn operation_event(node: &str, rsc: &str, op: &Element) -> Option<ClusterEventRecord> {
    let number = |name: &str| op.get(name)?.parse::<i64>().ok();
    let time_s = number("last-rc-change").filter(|time_s| *time_s > 0)?;
    let call_id = number("call-id").unwrap_or(0);
    let task = op.get("operation")?;
    let interval_ms = number("interval").unwrap_or(0);
    let rc = i32::try_from(number("rc-code")?).ok()?;
    let status = number("op-status").and_then(|code| i32::try_from(code).ok());
    let status = status.and_then(ExecStatus::from_code);
    let probe = task == "monitor" && interval_ms == 0;
    let found_stopped = probe && rc == OcfExit::NOT_RUNNING.0;
    if call_id < 0 || found_stopped || status == Some(ExecStatus::Pending) || task == "notify" {
        return None;
    }
    let result = match status {
        Some(ExecStatus::Done) | None => OcfExit(rc).text(),
        Some(status) => status.text(),
    };
    let every = match interval_ms {
        0 => String::new(),
        ms => format!(" every {}", crate::terms::span::readable(ms.unsigned_abs())),
    };
    let name = if probe { "probe" } else { task };
    let reason = op.get("exit-reason").filter(|reason| !reason.is_empty());
    let result = result.to_lowercase() + &reason.map(|it| format!(" ({it})")).unwrap_or_default();
    let mut text = format!("{name} of {rsc} on {node}{every}: {result}");
    if let Some(ms) = number("exec-time") {
        text.push_str(&format!(", {ms} ms"));
    }
    let mut about = vec![node.to_owned(), rsc.to_owned()];
    // Also list a clone instance's base id, so that filtering by `db` finds the events of `db:0`.
    about.extend(rsc.split_once(':').map(|(id, _)| id.to_owned()));
    Some(ClusterEventRecord {
        time_s,
        kind: ClusterEventKind::Operation,
        number: call_id,
        detail: EventDetail::Operation {
            task: name.into(),
            rsc: rsc.into(),
            node: node.into(),
            result,
        },
        text,
        about,
        failed: is_unexpected_result(op, rc, status),
        routine: task == "monitor" && !is_unexpected_result(op, rc, status),
        took_ms: number("exec-time").and_then(|ms| u64::try_from(ms).ok()),
    })
}

/// Whether the result differs from the expected one.
fn is_unexpected_result(op: &Element, rc: i32, status: Option<ExecStatus>) -> bool {
    let key = op.get("transition-key").map(str::parse::<TransitionKey>);
    let expected_rc = key.and_then(Result::ok).map_or(0, |key| key.target_rc);
    !matches!(status, Some(ExecStatus::Done) | None) || OcfExit(rc).effective().0 != expected_rc
}

/// Converts a configuration change to an event.
pub fn config_change_event(entry: &HistoryEntry) -> ClusterEventRecord {
    let objects = entry.objects.iter().map(|object| object.id.clone());
    let node = Some(entry.node.clone()).filter(|node| !node.is_empty());
    ClusterEventRecord {
        time_s: entry.time_s,
        kind: ClusterEventKind::Change,
        number: i64::try_from(entry.number).unwrap_or(i64::MAX),
        text: format_summary(entry),
        detail: EventDetail::Change {
            user: Some(entry.user.clone())
                .filter(|it| !it.is_empty())
                .or(entry.uid.map(|it| format!("uid {it}"))),
            objects: match entry.switch() {
                Some(switch) => objects
                    .clone()
                    .map(|id| format!("{id} ({switch})"))
                    .collect(),
                None => objects.clone().collect(),
            },
            comment: entry.comment.clone(),
        },
        about: objects.chain(node).collect(),
        failed: false,
        routine: false,
        took_ms: None,
    }
}

/// Converts a completed fencing operation to an event.
pub fn fencing_event(record: &Record) -> Option<ClusterEventRecord> {
    let action = match record.action {
        Action::On => "unfencing",
        Action::Off => "turning off",
        Action::Reboot => "reboot",
    };
    let Record {
        target,
        client,
        origin,
        ..
    } = record;
    let by = record.delegate.as_ref();
    let by = by.map_or(String::new(), |by| format!(" by {by}"));
    let reason = record.reason.as_ref();
    let reason = reason.map_or(String::new(), |why| format!(" ({why})"));
    let state = record.state.as_str();
    let (done, done_by) = match record.delegate.as_ref() {
        Some(Delegate::Operator) => ("confirm", client.as_str()),
        delegate => (
            record.action.as_str(),
            delegate.map_or(origin.as_str(), Delegate::name),
        ),
    };
    Some(ClusterEventRecord {
        time_s: record.completed_ms? / 1000,
        kind: ClusterEventKind::Fencing,
        detail: EventDetail::Fencing {
            action: done,
            target: target.to_string(),
            by: done_by.into(),
            result: record.reason.clone().map(String::from).unwrap_or_default(),
        },
        number: 0,
        text: format!("{action} of {target}{by} for {client}@{origin}: {state}{reason}"),
        about: vec![target.to_string(), origin.to_string()],
        failed: record.state == State::Failed,
        routine: false,
        took_ms: None,
    })
}
