//! Restarts resources: stop, wait, start. A failed restart never leaves a resource configured as
//! stopped.

use std::collections::BTreeSet;

use crate::{
    access::{Access, edit},
    clock::Mono,
    failure::Failure,
    policy::{
        Outcome,
        facts::{Facts, Rsc},
    },
    terms::{CrmExit, Role, Verb},
    waiting::DeferredTermination,
    xml::Element,
};

use super::{
    facts::{facts_of, fetch_resources, find_resource, require_node, require_resource, running_on},
    moves,
    object::{self, AttributeSetKind},
    plan,
    replicas::is_promoted_on,
    resource::{meta_attribute_owner, put_meta, unknown_resource_error},
    wait::ChangeWait,
};

/// Restarts resources together. Fails with the reason if they are not running afterwards.
pub fn restart(access: &mut dyn Access, ids: &[String]) -> Result<(), Failure> {
    restart_before(access, ids, None)
}

/// Restarts a resource, optionally on one node only. `timeout_ms` limits the total time for the
/// stop and the start. Without a timeout, the stop and the start may each take ten minutes.
pub fn restart_within(
    access: &mut dyn Access,
    id: &str,
    node: Option<&str>,
    timeout_ms: Option<u64>,
) -> Result<(), Failure> {
    let deadline = timeout_ms.map(|ms| Mono::now().plus(ms));
    match node {
        Some(node) => restart_on(access, id, node, deadline),
        None => restart_before(access, &[id.to_owned()], deadline),
    }
}

fn restart_before(
    access: &mut dyn Access,
    ids: &[String],
    deadline: Option<Mono>,
) -> Result<(), Failure> {
    let is_stopped = |facts: &Facts, id: &str| running_on(facts, id).is_none();
    let is_started = |facts: &Facts, id: &str| running_on(facts, id).is_some();
    require_live(access)?;
    let before = SavedTargetRoles::record(fetch_resources(access, ids)?.root(), ids)?;
    let deferral = DeferredTermination::begin();
    let stopped = before
        .stop(access)
        .and_then(|()| wait_until(access, ids, "stop", deadline, is_stopped));
    // Restore the target roles even if the stop failed.
    let edited = before.restore(access);
    drop(deferral);
    stopped
        .and(edited)
        .and_then(|()| wait_until(access, ids, "start", deadline, is_started))?;
    wait_for_members(access, ids, deadline)
}

/// Waits for the other members of started groups and clones, as far as the cluster will start them.
/// Between two of their starts, no action is pending.
fn wait_for_members(
    access: &mut dyn Access,
    ids: &[String],
    deadline: Option<Mono>,
) -> Result<(), Failure> {
    let deadline = deadline.unwrap_or_else(|| Mono::now().plus(WAIT_TIMEOUT_MS));
    let mut changes = ChangeWait::begin(access);
    loop {
        let facts = facts_of(&fetch_resources(access, ids)?);
        let mut busy = ids.iter().find(|id| is_in_progress(&facts, id));
        if busy.is_none() && !ids.iter().all(|id| is_fully_active(&facts, id)) {
            let outcome = plan::outcome(&access.cib()?);
            busy = ids.iter().find(|id| is_being_activated(&outcome, id));
        }
        let Some(busy) = busy else {
            return Ok(());
        };
        if Mono::now() >= deadline {
            let text = format!("failed to start {busy:?}: timed out");
            let hint = format!("crm explain {busy}");
            return Err(Failure::new(CrmExit::TIMEOUT, text).with_hint(hint));
        }
        changes.next(access, &format!("start of {busy}"), deadline)?;
    }
}

fn primitives<'f>(facts: &'f Facts, id: &str) -> impl Iterator<Item = &'f Rsc> + use<'f> {
    let leaves = facts.rsc_named(id).map(|rsc| facts.leaves(rsc));
    leaves.into_iter().flatten().map(|it| &facts.rscs[it])
}

fn is_fully_active(facts: &Facts, id: &str) -> bool {
    primitives(facts, id).all(|it| !it.active.is_empty() && !it.flags.promotable)
}

/// Whether a start or a promotion in the resource is pending or scheduled.
fn is_being_activated(outcome: &Outcome, id: &str) -> bool {
    let members = BTreeSet::from_iter(primitives(&outcome.facts, id).map(|it| it.xml_id.as_str()));
    let mut actions = outcome.graph.actions();
    is_in_progress(&outcome.facts, id)
        || actions.any(|it| {
            (it.task == Verb::Start || it.task == Verb::Promote)
                && (it.rsc.as_ref()).is_some_and(|rsc| members.contains(rsc.id.base()))
        })
}

fn require_live(access: &dyn Access) -> Result<(), Failure> {
    let message = "cannot restart a resource in a CIB file";
    match access.live() {
        true => Ok(()),
        false => Err(Failure::new(CrmExit::DISCONNECTED, message)),
    }
}

/// Restarts a resource on one node. For a clone, a bundle or one of their members, the instance on
/// that node is stopped by a temporary ban, and the other instances keep running.
fn restart_on(
    access: &mut dyn Access,
    id: &str,
    node: &str,
    deadline: Option<Mono>,
) -> Result<(), Failure> {
    let cib = access.cib()?;
    let facts = facts_of(&cib);
    let rsc = require_resource(&facts, &cib, id)?;
    let node = facts.nodes[require_node(&facts, node)?].name.as_str();
    let top = facts.rscs[facts.top_of(rsc)].xml_id.to_string();
    let is_cloned = object::find_resource_element(cib.root(), &top)
        .is_some_and(|(it, _)| matches!(it.tag(), "clone" | "master" | "bundle"));
    if !active_nodes(&facts, if is_cloned { &top } else { id }).contains(&node) {
        let message = format!("{id} is not running on {node} and so cannot be restarted");
        return Err(Failure::new(CrmExit::NO_SUCH, message));
    }
    if !is_cloned {
        return restart_before(access, &[id.to_owned()], deadline);
    }
    require_live(access)?;
    if is_database_primary(&facts, &top, node) {
        return demote_and_promote(access, &top, deadline);
    }
    let active = active_nodes(&facts, &top).len();
    // Give the ban an expiry time, so that it does not remain forever if this process is killed.
    let remaining_ms = deadline.map_or(0, |deadline| deadline.since(Mono::now()));
    let expiry = moves::expiry_after(remaining_ms.max(WAIT_TIMEOUT_MS) / 1_000);
    let ban = temporary_ban(&top, node, Some(&expiry));
    let ids = [top];
    let has_left = |facts: &Facts, id: &str| !active_nodes(facts, id).contains(&node);
    let deferral = DeferredTermination::begin();
    let stopped = set_ban(access, &ban, true)
        .and_then(|_| wait_until(access, &ids, "stop", deadline, has_left));
    // Otherwise the role may wait for the restarted instance. If no other can take it, it has to.
    if stopped.is_ok() && has_promoted(&facts, &ids[0]) {
        drop(wait_until(access, &ids, "promote", deadline, has_promoted));
    }
    let lifted = set_ban(access, &ban, false);
    drop(deferral);
    // If there are more nodes than instances, the stopped instance may have restarted on another
    // node. Count the active instances instead of checking this node.
    let is_complete = |facts: &Facts, id: &str| active_nodes(facts, id).len() >= active;
    stopped
        .and(lifted)
        .and_then(|_| wait_until(access, &ids, "start", deadline, is_complete))
}

fn set_ban(access: &mut dyn Access, ban: &Element, is_on: bool) -> Result<(), Failure> {
    let change = |root: &mut Element| {
        let constraints = root
            .child_or_new("configuration")
            .child_or_new("constraints");
        constraints.retain_children(|it| it.id() != ban.id());
        if is_on {
            constraints.push(ban.clone());
        }
        Ok(())
    };
    edit(access, change).map(drop)
}

/// Whether a node has the primary of `ocf:systole:postgresql`. Its demotion stops the server, and it
/// must be promoted again, because no standby has its unlogged tables.
pub(crate) fn is_database_primary(facts: &Facts, clone: &str, node: &str) -> bool {
    let top = find_resource(facts, clone);
    top.zip(facts.node_by_name(node))
        .is_some_and(|(top, node)| {
            let mut agents = facts
                .leaves(top)
                .into_iter()
                .map(|it| &facts.rscs[it].agent);
            is_promoted_on(facts, top, node)
                && agents.all(|it| {
                    &*it.kind == "postgresql" && it.provider.as_deref() == Some("systole")
                })
        })
}

/// Demotes a clone's promoted instance, and lets the cluster promote one again.
fn demote_and_promote(
    access: &mut dyn Access,
    clone: &str,
    deadline: Option<Mono>,
) -> Result<(), Failure> {
    const RENEWAL_INTERVAL_MS: u64 = 10_000;
    let ids = [clone.to_owned()];
    let limit = deadline.unwrap_or_else(|| Mono::now().plus(WAIT_TIMEOUT_MS));
    let is_demoted = |facts: &Facts, id: &str| !has_promoted(facts, id);
    let deferral = DeferredTermination::begin();
    // The resources that depend on the role may need longer to stop than one ban lasts.
    let demoted = loop {
        let renewal = Some(Mono::now().plus(RENEWAL_INTERVAL_MS).min(limit));
        let waited = set_ban(access, &promotion_ban(clone), true)
            .and_then(|()| wait_until(access, &ids, "demote", renewal, is_demoted));
        match waited {
            Err(it) if it.exit == CrmExit::TIMEOUT && Mono::now() < limit => {}
            waited => break waited,
        }
    };
    let lifted = set_ban(access, &promotion_ban(clone), false);
    drop(deferral);
    demoted
        .and(lifted)
        .and_then(|()| wait_until(access, &ids, "promote", deadline, has_promoted))
}

/// Builds the ban that demotes a clone on every node. It expires, because this process may be killed.
pub(crate) fn promotion_ban(clone: &str) -> Element {
    const LIFETIME_S: u64 = 30;
    let expiry = moves::expiry_after(LIFETIME_S);
    let mut ban = temporary_ban(clone, "all", Some(&expiry)).with("role", "Promoted");
    (ban.child_or_new("rule")).retain_children(|it| it.is("date_expression"));
    ban
}

/// Whether an instance of this clone is promoted.
pub(crate) fn has_promoted(facts: &Facts, clone: &str) -> bool {
    primitives(facts, clone).any(|it| it.role == Role::Promoted && !it.active.is_empty())
}

/// Builds the ban that stops a clone's instance on a node.
pub(crate) fn temporary_ban(clone: &str, node: &str, until: Option<&str>) -> Element {
    let mut ban = moves::build_move_constraint(clone, node, false, until);
    mark_as_temporary(&mut ban);
    ban
}

/// Changes the ids of a ban, so that it does not replace an operator's ban for the same node.
fn mark_as_temporary(element: &mut Element) {
    let id = format!("{}-restart", element.id().unwrap_or_default());
    element.set("id", &id);
    element.children_mut().for_each(mark_as_temporary);
}

/// The node of every active primitive in a resource.
fn active_nodes<'f>(facts: &'f Facts, id: &str) -> Vec<&'f str> {
    let nodes = primitives(facts, id).flat_map(|it| &it.active);
    nodes.map(|node| facts.nodes[*node].name.as_str()).collect()
}

/// The target roles of resources before a temporary stop.
pub(crate) struct SavedTargetRoles(Vec<(String, Option<String>)>);

impl SavedTargetRoles {
    /// Records the target roles of `ids`.
    pub(crate) fn record(root: &Element, ids: &[String]) -> Result<Self, Failure> {
        let all = ids.iter().map(|id| {
            let id = meta_attribute_owner(root, id)?;
            let (element, _) = object::find_resource_element(root, &id)
                .ok_or_else(|| unknown_resource_error(root, &id))?;
            let role = object::get_nvpair(element, AttributeSetKind::Meta, "target-role")
                .map(str::to_owned);
            Ok((id, role))
        });
        all.collect::<Result<_, _>>().map(Self)
    }

    /// Sets the target roles to `Stopped`.
    pub(crate) fn stop(&self, access: &mut dyn Access) -> Result<(), Failure> {
        let all = |root: &mut _| {
            let mut ids = self.0.iter();
            ids.try_for_each(|(id, _)| put_meta(root, id, "target-role", Some("Stopped")))
        };
        edit(access, all).map(drop)
    }

    /// Restores the target roles so that the resources run again.
    pub(crate) fn restore(&self, access: &mut dyn Access) -> Result<(), Failure> {
        let all = |root: &mut _| {
            let mut ids = self.0.iter();
            ids.try_for_each(|(id, role)| {
                let role = role.as_deref().filter(|role| *role != "Stopped");
                put_meta(root, id, "target-role", role)
            })
        };
        edit(access, all).map(drop)
    }
}

/// Default time to wait for a stop or a start.
pub(crate) const WAIT_TIMEOUT_MS: u64 = 600_000;

/// Waits until `condition` holds for all resources. Fails early if the cluster becomes idle first.
fn wait_until(
    access: &mut dyn Access,
    ids: &[String],
    what: &str,
    deadline: Option<Mono>,
    condition: impl Fn(&Facts, &str) -> bool,
) -> Result<(), Failure> {
    let deadline = deadline.unwrap_or_else(|| Mono::now().plus(WAIT_TIMEOUT_MS));
    let mut changes = ChangeWait::begin(access);
    let (mut next_idle_check, mut was_idle) = (Mono::now().plus(IDLE_CHECK_INTERVAL_MS), false);
    loop {
        let checks_idle = Mono::now() >= next_idle_check;
        let cib = match checks_idle {
            true => access.cib()?,
            false => fetch_resources(access, ids)?,
        };
        let facts = facts_of(&cib);
        // A pending action has not completed yet.
        let busy = |id: &&String| !condition(&facts, id) || is_in_progress(&facts, id);
        let Some(busy) = ids.iter().find(busy) else {
            return Ok(());
        };
        let mut stays_idle = false;
        if checks_idle {
            let is_idle = plan::is_settled(&cib);
            (stays_idle, was_idle) = (was_idle && is_idle, is_idle);
            next_idle_check = Mono::now().plus(IDLE_CHECK_INTERVAL_MS);
        }
        let (exit, why) = if stays_idle {
            (CrmExit::ERROR, "the cluster is idle")
        } else if Mono::now() >= deadline {
            (CrmExit::TIMEOUT, "timed out")
        } else {
            changes.next(access, &format!("{what} of {busy}"), deadline)?;
            continue;
        };
        let text = format!("failed to {what} {busy:?}: {why}");
        return Err(Failure::new(exit, text).with_hint(format!("crm explain {busy}")));
    }
}

/// The least time between two checks for an idle cluster, which need the whole CIB. The wait fails if
/// two in a row find it idle. One is not enough, because an agent's last writes may follow its result.
const IDLE_CHECK_INTERVAL_MS: u64 = 1_000;

fn is_in_progress(facts: &Facts, id: &str) -> bool {
    primitives(facts, id).any(|it| it.pending.is_some())
}
