//! Checks that an idle cluster has done what a command asked for, so that `--wait` succeeds only then.

use std::time::Duration;

use crate::ops::facts::{facts_of, fetch_resources, find_resource, leaf_primitives};
use crate::{
    access::Access,
    analysis::explain,
    clock,
    failure::Failure,
    policy::{NodeIdx, Outcome, schedule},
    terms::{CrmExit, Role},
    xml::Element,
};
use crate::{ops::wait, waiting::InterruptibleWait};

/// What a command has requested for a resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RequestedState<'a> {
    /// Each of its primitives runs somewhere.
    Running,
    /// None runs.
    Stopped,
    /// An instance is promoted.
    Promoted,
    /// None is.
    Unpromoted,
    /// It runs on this node, unless it is disabled.
    On(&'a str),
    /// It is not down because of a failure.
    NotFailed,
}

/// Fails unless each resource is in the requested state.
pub fn require_state(
    access: &mut dyn Access,
    ids: &[String],
    state: RequestedState<'_>,
) -> Result<(), Failure> {
    if !access.live() || ids.is_empty() {
        return Ok(());
    }
    let outcome = schedule(access.cib()?.root(), &clock::input_at(clock::wall_s()));
    match ids
        .iter()
        .find_map(|id| Some((id, shortfall(&outcome, id, state)?)))
    {
        Some((id, text)) => {
            Err(Failure::new(CrmExit::ERROR, text).with_hint(format!("see crm explain {id}")))
        }
        None => Ok(()),
    }
}

/// How long a unit without a health check must stay active to count as started.
pub const CONFIRMATION: Duration = Duration::from_secs(2);
/// A service that keeps failing has left every node after this many rounds.
const MAX_CONFIRMATIONS: usize = 64;

/// Waits until the units among these resources have stayed active for a moment, or the cluster has
/// stopped trying. systemd reports a start as done before the service has read its configuration.
pub fn await_confirmation(access: &mut dyn Access, ids: &[String]) -> Result<(), Failure> {
    let waiting = InterruptibleWait::begin();
    let mut runs = unconfirmed_runs(access, ids)?;
    for _ in 0..MAX_CONFIRMATIONS {
        if runs.is_empty() {
            break;
        }
        waiting.pause(CONFIRMATION)?;
        if unconfirmed_runs(access, ids)? == runs {
            break;
        }
        wait::until_idle(access, 3_600)?;
        runs = unconfirmed_runs(access, ids)?;
    }
    Ok(())
}

/// Identifies the present run of each unit that no health check has confirmed.
fn unconfirmed_runs(
    access: &mut dyn Access,
    ids: &[String],
) -> Result<Vec<(NodeIdx, Option<i64>)>, Failure> {
    if !access.live() || ids.is_empty() {
        return Ok(Vec::new());
    }
    let facts = facts_of(&fetch_resources(access, ids)?);
    let parts = ids.iter().filter_map(|id| find_resource(&facts, id));
    let mut units = Vec::from_iter(parts.flat_map(|it| leaf_primitives(&facts, it)));
    units.retain(|it| {
        &*facts.rscs[*it].agent.class == "systemd" && facts.health_check(*it, None).is_none()
    });
    let runs = facts.history.iter().filter(|it| {
        it.rsc
            .is_some_and(|rsc| units.contains(&rsc) && facts.rscs[rsc].active.contains(&it.node))
    });
    // A failure adds an entry, or changes the time of one.
    let runs = runs.flat_map(|it| it.recorded.ops.iter().map(move |op| (it.node, op)));
    let runs = runs.filter(|(_, op)| op.interval_ms == 0 || op.rc != Some(op.target_rc));
    Ok(runs
        .map(|(node, op)| (node, op.last_rc_change.map(|it| it + op.call_id)))
        .collect())
}

/// Returns the primitives that the CIB `new` adds or defines differently than `old`.
pub fn changed_primitives(old: &Element, new: &Element) -> Vec<String> {
    fn primitives(root: &Element) -> impl Iterator<Item = (&str, &Element)> {
        let all = root.descend(&["configuration", "resources"]).into_iter();
        let all = all
            .flat_map(Element::descendants)
            .filter(|it| it.is("primitive"));
        all.filter_map(|it| Some((it.id()?, it)))
    }
    let former = std::collections::BTreeMap::from_iter(primitives(old));
    let changed = primitives(new).filter(|(id, it)| former.get(id) != Some(it));
    changed.map(|(id, _)| id.to_owned()).collect()
}

fn shortfall(outcome: &Outcome, id: &str, state: RequestedState<'_>) -> Option<String> {
    let facts = &outcome.facts;
    let rsc = find_resource(facts, id)?;
    // The id of a cloned primitive stands for all instances.
    let mut leaves = leaf_primitives(facts, facts.top_of(rsc));
    let members: Vec<_> = leaf_primitives(facts, rsc);
    let name = |it| facts.rscs[it].xml_id.as_str();
    leaves.retain(|it| members.iter().any(|member| name(*member) == name(*it)));
    let instances = || leaves.iter().map(|it| &facts.rscs[*it]);
    let nodes = || {
        let active = instances().flat_map(|it| &it.active);
        active.map(|it| facts.nodes[*it].name.as_str())
    };
    let nodes_of_promoted = || {
        let promoted = instances().filter(|it| it.role == Role::Promoted);
        promoted
            .flat_map(|it| &it.active)
            .map(|it| facts.nodes[*it].name.as_str())
    };
    let is_promoted = nodes_of_promoted().next().is_some();
    let mut down = members.iter().map(|it| name(*it)).filter(|name| {
        !instances().any(|it| it.xml_id == *name && !it.active.is_empty() && !it.flags.failed)
    });
    let not_running = |name: &str| {
        let why = explain::why_not_running(outcome, name);
        format!("{name} is not running: {why}")
    };
    match state {
        RequestedState::Running => down.next().map(not_running),
        RequestedState::NotFailed => {
            let is_managed = instances().all(|it| it.flags.managed);
            down.find(|it| is_managed && has_failed(outcome, it))
                .map(not_running)
        }
        RequestedState::Stopped => {
            (nodes().next()).map(|node| format!("{id} is still running on {node}"))
        }
        RequestedState::Promoted => (!is_promoted).then(|| format!("{id} is not promoted")),
        RequestedState::Unpromoted => is_promoted.then(|| format!("{id} is still promoted")),
        RequestedState::On(wanted)
            if is_promoted && !nodes_of_promoted().any(|it| it.eq_ignore_ascii_case(wanted)) =>
        {
            nodes_of_promoted()
                .next()
                .map(|node| format!("{id} is promoted on {node}, not on {wanted}"))
        }
        RequestedState::On(wanted) if nodes().any(|it| it.eq_ignore_ascii_case(wanted)) => None,
        RequestedState::On(wanted) => match nodes().next() {
            Some(node) => Some(format!("{id} runs on {node}, not on {wanted}")),
            None => shortfall(outcome, id, RequestedState::NotFailed),
        },
    }
}

fn has_failed(outcome: &Outcome, id: &str) -> bool {
    let prefix = format!("fail-count-{id}#");
    let all = outcome.facts.status().into_iter();
    let mut names = all
        .flat_map(Element::descendants)
        .filter_map(|it| it.get("name"));
    names.any(|it| it.starts_with(&prefix))
}
