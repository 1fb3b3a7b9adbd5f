//! When, by whom and why a node was last fenced.

use super::{ExplainContext, fencing};
use crate::fencer::Delegate;
use crate::{
    access::Access,
    analysis::events::{ClusterEventKind, load_daemon_events},
    cib::Cib,
    clock,
    fencer::{Action, State},
    ops::{cluster::cluster_status, transition_archive},
    rpc::Paths,
    show::FencingHistoryView,
    terms::DateTime,
};

/// A fencing is described for this long.
const RELEVANT_S: i64 = 7 * 86_400;
/// A transition or a change this long before a fencing may have caused it.
const CAUSE_WINDOW_S: i64 = 600;
/// Numbers of saved transitions that are listed, and that are evaluated.
const MAX_LISTED: usize = 1_000;
const MAX_EVALUATED: usize = 8;

/// Returns the sentences about the node's last fencing, if there was one.
pub(super) fn describe(access: &mut dyn Access, node: &str) -> Option<Vec<String>> {
    let history = FencingHistoryView::fetch(Some(&cluster_status(access).ok()?));
    let done = history.records().iter().filter(|it| {
        it.target.as_str() == node && it.state == State::Done && it.action != Action::On
    });
    let record = done.max_by_key(|it| it.completed_ms)?;
    let at_s = Some(record.completed_ms? / 1000).filter(|it| clock::wall_s() - it < RELEVANT_S)?;
    let (at, client, origin) = (DateTime::from_epoch(at_s), &record.client, &record.origin);
    let delegate = record
        .delegate
        .as_ref()
        .map(Delegate::name)
        .unwrap_or(origin.as_str());
    if record.delegate == Some(Delegate::Operator) {
        return Some(vec![format!(
            "At {at}, {client} on {origin} confirmed that it was off."
        )]);
    }
    let action = if record.action == Action::Off {
        "turned off"
    } else {
        "rebooted"
    };
    let fenced = format!(
        "It was fenced ({action}) at {at} by {delegate}, at the request of {client} on {origin}"
    );
    let Some(why) = find_cause(access, node, at_s) else {
        return Some(vec![format!("{fenced}.")]);
    };
    let events = access
        .cib()
        .and_then(|cib| load_daemon_events(access, &cib));
    let events = events.unwrap_or_default().into_iter();
    let changes = events.filter(|it| {
        it.kind == ClusterEventKind::Change && (at_s - CAUSE_WINDOW_S..=at_s).contains(&it.time_s)
    });
    let change = changes.max().map(|it| {
        format!(
            "{} s earlier, the configuration was changed ({}).",
            at_s - it.time_s,
            it.text
        )
    });
    Some(
        [format!("{fenced}: {why}.")]
            .into_iter()
            .chain(change)
            .collect(),
    )
}

/// Names the failed stop for which this incarnation is fenced. A fenced coordinator takes its own
/// plans with it, but not this record.
fn find_failed_stop(cib: &Cib, node: &str) -> Option<String> {
    let state = cib
        .status()?
        .children()
        .find(|it| it.get("uname") == Some(node))?;
    let mut entries = cib
        .status()?
        .child(crate::coordinator::containment::RECORD_TAG)?
        .children_named("fenced");
    let entry = entries.find(|it| {
        it.get("node") == Some(node) && it.get("incarnation") == state.get("incarnation")
    })?;
    let resource = entry.get("resource")?;
    let reason = state
        .find_id(&format!("{resource}_last_failure_0"))
        .and_then(|it| it.get("exit-reason"));
    let reason = reason
        .filter(|it| !it.is_empty())
        .map(|it| format!(" ({it})"));
    Some(format!(
        "the stop of {resource} failed there{}",
        reason.unwrap_or_default()
    ))
}

/// Returns the reason that the transition which ordered the fencing had.
fn find_cause(access: &mut dyn Access, node: &str, at_s: i64) -> Option<String> {
    let data = Paths::from_env().data;
    let saved = transition_archive::list(access, &data, MAX_LISTED)
        .ok()?
        .found;
    // An input is saved in the background, so a fast device may have finished before that.
    let near = saved
        .iter()
        .rev()
        .filter(|it| (at_s - CAUSE_WINDOW_S..=at_s + 2).contains(&(it.kept_ms / 1000)));
    let reasons = near.take(MAX_EVALUATED).map(|it| {
        let cib = Cib::new(transition_archive::read(access, &data, it).ok()?.cib);
        let failed_stop = find_failed_stop(&cib, node);
        let outcome = ExplainContext::from_cib(cib, None, false).outcome;
        let action = fencing::planned_fencing(&outcome, outcome.facts.node_by_name(node)?)?;
        let is_online = outcome.facts.nodes[outcome.facts.node_by_name(node)?].online;
        Some(
            failed_stop
                .filter(|_| !is_online)
                .unwrap_or_else(|| fencing::describe_reasons(&outcome, action)),
        )
    });
    // Later plans see only that the node has vanished, which is the fencing's own effect.
    reasons
        .skip_while(Option::is_none)
        .map_while(|it| it)
        .last()
}
