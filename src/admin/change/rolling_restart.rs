//! Restarts clones one instance at a time, so that their service stays available.

use std::collections::BTreeSet;
use std::time::Duration;

use super::InMemoryCib;
use crate::{
    access::Access,
    analysis::problems::{describe_failure, is_failure},
    analysis::requested_state::await_confirmation,
    analysis::service::{MAX_STALL_MS, stall_cause},
    cib::Cib,
    clock::Mono,
    failure::Failure,
    ops::facts::{facts_of, find_resource, nodes_of},
    ops::plan::{describe_remaining_actions, is_settled},
    ops::replicas::{is_promoted_on, lagging_nodes},
    ops::restart::{self, SavedTargetRoles, WAIT_TIMEOUT_MS, has_promoted, is_database_primary},
    policy::facts::Facts,
    terms::CrmExit,
    waiting::InterruptibleWait,
    xml::Element,
};

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Restarts resources: first together all that are not clones, then each clone by instance.
/// `report` gets a line for each instance.
pub fn restart(
    access: &mut dyn Access,
    ids: &[String],
    report: &mut dyn FnMut(&str),
) -> Result<(), Failure> {
    let facts = facts_of(&access.cib()?);
    let (mut clones, mut others) = (Vec::new(), Vec::new());
    for id in ids {
        match rolling_clone(&facts, id).filter(|_| access.live()) {
            Some(clone) if clones.contains(&clone) => {}
            Some(clone) => clones.push(clone),
            None => others.push(id.clone()),
        }
    }
    if !others.is_empty() {
        restart::restart(access, &others)?;
    }
    (clones.iter()).try_for_each(|clone| restart_clone(access, clone, report))
}

/// Returns the CIBs that a restart goes through, for a preview.
pub(super) fn steps(cib: &Cib, id: &str) -> Result<Vec<Element>, Failure> {
    let facts = facts_of(cib);
    let Some(clone) = rolling_clone(&facts, id) else {
        let mut copy = InMemoryCib(cib.clone());
        let before = SavedTargetRoles::record(cib.root(), &[id.to_owned()])?;
        before.stop(&mut copy)?;
        let stopped = copy.0.root().clone();
        before.restore(&mut copy)?;
        return Ok(vec![stopped, copy.0.into_root()]);
    };
    let steps = restart_order(&facts, &clone).into_iter().flat_map(|node| {
        let mut banned = cib.root().clone();
        let constraints = banned
            .child_or_new("configuration")
            .child_or_new("constraints");
        constraints.push(match is_database_primary(&facts, &clone, &node) {
            true => restart::promotion_ban(&clone),
            false => restart::temporary_ban(&clone, &node, None),
        });
        [banned, cib.root().clone()]
    });
    Ok(steps.collect())
}

/// Returns the id of the clone with several running instances that `id` stands for. A member of a
/// cloned group does not, because a ban would restart the other members too.
fn rolling_clone(facts: &Facts, id: &str) -> Option<String> {
    let top = facts.top_of(find_resource(facts, id)?);
    let clone = &facts.rscs[top];
    let is_whole =
        clone.xml_id == id || (clone.children.iter()).any(|it| facts.rscs[*it].xml_id == id);
    (clone.clone_facts().is_some() && is_whole && nodes_of(facts, top).len() > 1)
        .then(|| clone.xml_id.to_string())
}

/// Returns the nodes of a clone in the order of their restart. Replicas that lag serve nobody, so
/// they go first. The promoted instance goes last, so that its role moves once, and so do busy nodes,
/// whose other resources may follow the clone.
fn restart_order(facts: &Facts, clone: &str) -> Vec<String> {
    let Some(top) = find_resource(facts, clone) else {
        return Vec::new();
    };
    let (mut nodes, lagging) = (nodes_of(facts, top), lagging_nodes(facts, top));
    nodes.sort_by_key(|it| {
        let load = facts.nodes[*it].running.len();
        (
            is_promoted_on(facts, top, *it),
            !lagging.contains(it),
            load,
            *it,
        )
    });
    let names = nodes.iter().map(|it| facts.nodes[*it].name.to_string());
    names.collect()
}

fn restart_clone(
    access: &mut dyn Access,
    clone: &str,
    report: &mut dyn FnMut(&str),
) -> Result<(), Failure> {
    let facts = facts_of(&access.cib()?);
    let (mut left, before) = (restart_order(&facts, clone), Baseline::of(&facts, clone));
    // Roles may change meanwhile.
    while let Some(node) =
        (restart_order(&facts_of(&access.cib()?), clone).into_iter()).find(|it| left.contains(it))
    {
        left.retain(|it| *it != node);
        let restarted = restart::restart_within(access, clone, Some(&node), None)
            .and_then(|()| before.await_health(access, &node))
            .and_then(|()| await_confirmation(access, &[clone.to_owned()]))
            .and_then(|()| before.await_health(access, &node));
        if let Err(failure) = restarted {
            let cause = access
                .cib()
                .ok()
                .and_then(|it| before.new_failure(&facts_of(&it)));
            let mut message = format!(
                "the restart of {clone} has stopped at {node}: {}",
                cause.unwrap_or(failure.message)
            );
            if !left.is_empty() {
                message += &format!("; not restarted on {}", left.join(", "));
            }
            return Err(
                Failure::new(failure.exit, message).with_hint(format!("crm explain {clone}"))
            );
        }
        report(&format!("restarted {clone} on {node}"));
    }
    Ok(())
}

/// The state of a clone before its restart, to which each step must return.
struct Baseline<'a> {
    clone: &'a str,
    failures: BTreeSet<(String, i64)>,
    was_promoted: bool,
}

/// Returns the failures of a clone, each with the call that identifies it.
fn failures(facts: &Facts, clone: &str) -> BTreeSet<(String, i64)> {
    let all = facts.failed_ops.iter();
    let own =
        all.filter(|it| facts.rscs[facts.top_of(it.rsc)].xml_id == clone && is_failure(facts, it));
    own.map(|it| {
        let op = &facts.history.at(it.entry.0).recorded.ops[it.entry.1];
        (describe_failure(facts, it), op.call_id)
    })
    .collect()
}

impl<'a> Baseline<'a> {
    fn of(facts: &Facts, clone: &'a str) -> Self {
        Self {
            clone,
            failures: failures(facts, clone),
            was_promoted: has_promoted(facts, clone),
        }
    }

    fn new_failure(&self, facts: &Facts) -> Option<String> {
        let now = failures(facts, self.clone);
        let (text, _) = now.difference(&self.failures).next()?;
        Some(format!("failed {text}"))
    }

    /// Returns what the clone lacks after a restart on this node. An idle cluster has also run the
    /// first monitor.
    fn shortfall(&self, cib: &Cib, facts: &Facts, node: &str) -> Option<String> {
        let top = find_resource(facts, self.clone)?;
        let lags = (lagging_nodes(facts, top).iter()).any(|it| facts.nodes[*it].name == node);
        let lacks_promotion = self.was_promoted && !has_promoted(facts, self.clone);
        describe_remaining_actions(cib)
            .or_else(|| lacks_promotion.then(|| "the promotion of an instance".into()))
            .or_else(|| lags.then(|| format!("the replica on {node} to catch up")))
    }

    fn await_health(&self, access: &mut dyn Access, node: &str) -> Result<(), Failure> {
        let deadline = Mono::now().plus(WAIT_TIMEOUT_MS);
        let (mut waiting, mut last_progress) = (InterruptibleWait::begin(), Mono::now());
        loop {
            let cib = access.cib()?;
            let facts = facts_of(&cib);
            if let Some(cause) = self.new_failure(&facts) {
                return Err(Failure::new(CrmExit::ERROR, cause));
            }
            let Some(awaited) = self.shortfall(&cib, &facts, node) else {
                return Ok(());
            };
            let top = find_resource(&facts, self.clone).filter(|_| is_settled(&cib));
            match top.and_then(|it| stall_cause(&facts, it, node)) {
                Some(cause) if Mono::now().since(last_progress) > MAX_STALL_MS => {
                    let message = format!("the replica is waiting ({cause})");
                    return Err(Failure::new(CrmExit::ERROR, message));
                }
                Some(_) => {}
                None => last_progress = Mono::now(),
            }
            if Mono::now() >= deadline {
                let message = format!("timed out waiting for {awaited}");
                return Err(Failure::new(CrmExit::TIMEOUT, message));
            }
            waiting.show_progress(&awaited);
            waiting.pause(POLL_INTERVAL)?;
        }
    }
}
