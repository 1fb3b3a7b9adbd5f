//! The event timeline of `crm history log`, built from the cluster's own records of configuration
//! changes, transitions, resource operations and fencing. It does not need the systemd journal.
//!
//! Configuration changes are stored on every node. The fencers store the fencing history.
//! Operations are recorded in the CIB status, which holds only the latest run of each operation.
//! Earlier runs come from the saved scheduler inputs, each of which contains a snapshot of the
//! status.

use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::path::Path;

use serde::Serialize;

use super::{
    explain::load_transition,
    transitions::{TransitionReport, TransitionSummary, names_in, split_words},
};
use crate::{
    access::Access,
    analysis::events::{
        ClusterEventKind, ClusterEventRecord, EventDetail, OperationEvents, collect_operations,
        load_daemon_events,
    },
    cib::Cib,
    failure::Failure,
    ops::{object, transition_archive},
    rpc::Paths,
    scheduler_inputs,
    show::time::Time,
    terms::CrmExit,
    xml::Element,
};

/// An event in the cluster's history.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = Event))]
pub struct EventReport {
    /// When it happened.
    pub time: Time,
    /// `change`, `transition`, `fencing` or `operation`.
    pub kind: &'static str,
    /// Description of the event.
    pub text: String,
    /// Nodes and resources involved.
    pub about: Vec<String>,
}

impl From<&ClusterEventRecord> for EventReport {
    fn from(event: &ClusterEventRecord) -> Self {
        Self {
            time: Time::from_seconds(event.time_s),
            kind: event.kind.as_str(),
            text: event.text.clone(),
            about: event.about.clone(),
        }
    }
}

/// Returns the newest events since `since_s`, oldest first. `last` limits their number. If nodes or
/// resources are given, only their events are returned.
pub fn list(
    access: &mut dyn Access,
    data: &Path,
    about: &[String],
    since_s: Option<i64>,
    last: usize,
) -> Result<Vec<EventReport>, Failure> {
    let cib = access.cib()?;
    let (names, _) = resolve_filter(&cib, about)?;
    let mut events = collect(access, &cib, data, last, &|_| true)?;
    events.retain(|event| {
        since_s.is_none_or(|since_s| event.time_s >= since_s)
            && (names.is_empty() || names.iter().any(|name| event.about.contains(name)))
    });
    events.sort();
    let newest = events.len().saturating_sub(last);
    Ok(events[newest..].iter().map(EventReport::from).collect())
}

/// Resolves arguments to node and resource names, and to the start time of a named transition.
pub fn resolve_filter(cib: &Cib, args: &[String]) -> Result<(Vec<String>, Option<i64>), Failure> {
    let known = LazyCell::new(|| names_in(cib.root()));
    let (mut names, mut from_s) = (Vec::new(), None);
    for word in args {
        if known.contains(word.as_str()) {
            names.push(word.clone());
            // Include the members of a group or clone, because operations are recorded under their
            // ids.
            let whole = object::find_resource_element(cib.root(), word).map(|(element, _)| element);
            let inside = whole.into_iter().flat_map(Element::descendants);
            let inside = inside.filter(|element| object::is_resource(element.tag()));
            names.extend(inside.filter_map(Element::id).map(str::to_owned));
        } else if word.starts_with('-') || scheduler_inputs::InputName::parse(word).is_some() {
            let (transition, _) = load_transition(&Paths::from_env().data, word)?;
            from_s = Some(transition.input.now_s);
        } else {
            let text = format!("there is no node, resource or transition {word:?}");
            return Err(Failure::new(CrmExit::NO_SUCH, text).with_hint(
                "for valid names, run `crm node show`, `crm resource status` or `crm history`",
            ));
        }
    }
    Ok((names, from_s))
}

/// Returns all events, unsorted. Only the newest transitions are included, and `last` limits their
/// number. Each transition's summary is reduced to the lines that `include` accepts.
pub fn collect(
    access: &mut dyn Access,
    cib: &Cib,
    data: &Path,
    last: usize,
    include: &dyn Fn(&str) -> bool,
) -> Result<Vec<ClusterEventRecord>, Failure> {
    let mut operations = OperationEvents::new();
    collect_operations(cib.root(), &mut operations);
    let mut events = transitions(access, data, last, include, &mut operations);
    events.extend(operations.into_values());
    if access.live() {
        events.extend(load_daemon_events(access, cib)?);
    }
    Ok(events)
}

/// Returns the transitions saved on all nodes that respond.
fn transitions(
    access: &mut dyn Access,
    data: &Path,
    last: usize,
    include: &dyn Fn(&str) -> bool,
    operations: &mut OperationEvents,
) -> Vec<ClusterEventRecord> {
    let all = transition_archive::list(access, data, last).unwrap_or_default();
    let (mut events, mut collected) = (Vec::new(), BTreeSet::new());
    for name in &all.found {
        // The input may have been overwritten since it was listed.
        let Ok(packed) = transition_archive::read_packed(access, data, name) else {
            continue;
        };
        let Ok(summary) = TransitionSummary::read(name.name, &packed) else {
            continue;
        };
        if (summary.previous.clone()).is_none_or(|key| collected.contains(&(&name.node, key))) {
            collect_operations(&summary.results, operations);
        } else if let Ok(saved) = transition_archive::parse(name.name, &packed) {
            collect_operations(&saved.cib, operations);
        } else {
            continue;
        }
        collected.insert((&name.node, summary.key()));
        let mut report = TransitionReport::new(name, &summary);
        report.summary.retain(|line| include(line));
        let what = match report.summary.as_slice() {
            [] => format!("{} actions", report.actions),
            lines => lines.join(", "),
        };
        let about = report.summary.iter().flat_map(|line| split_words(line));
        let about = about.filter(|word| summary.names.contains(*word));
        events.push(ClusterEventRecord {
            time_s: report.time.seconds(),
            kind: ClusterEventKind::Transition,
            number: i64::from(name.name.number),
            text: format!("{name}: {what}"),
            about: about.map(str::to_owned).collect(),
            failed: false,
            routine: false,
            took_ms: None,
            detail: EventDetail::Transition,
        });
    }
    events
}
