//! Decides whether a failed stop gets its node fenced, or only blocks the resource. Blocking is
//! always as safe, so it is chosen where fencing would do more harm than good.
//!
//! The decision is recorded in the status section, where the policy engine reads it. Status,
//! `crm explain` and previews therefore agree with the coordinator, and other CIBs keep Pacemaker's
//! results.
//!
//! ```xml
//! <containment>
//!   <rejected resource="db" node-id="1" node="h1" definition="DIGEST"/>
//!   <fenced resource="web" node-id="2" node="h2" incarnation="71" successes="KEY KEY"/>
//!   <blocked resource="web" node-id="3" node="h3" reason="repeated"/>
//! </containment>
//! ```

use std::collections::BTreeSet;

use super::{cib_diff, join, ownership};
use crate::cib::status::node_state::NodeState;
use crate::cib::{Cib, Command};
use crate::degradation::Degradation;
use crate::policy::Input;
use crate::policy::facts::{self, Facts, OnFail};
use crate::terms::{NodeId, Verb};
use crate::xml::{Element, digest};
pub use systole_protocol::coordinator::containment::{Block, RECORD_TAG, blocks};
use systole_protocol::coordinator::containment::{Reason, entries};

/// The cluster option that turns containment off.
pub(super) const OPTION: &str = "contain-failed-stops";

/// What quorum rests on.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Votes {
    /// The voters; two sets while they change.
    pub voters: Vec<BTreeSet<NodeId>>,
    /// The members that send heartbeats.
    pub responsive: BTreeSet<NodeId>,
    /// Whether one voter continues after it has fenced the other.
    pub is_two_node: bool,
}

impl Votes {
    /// Whether quorum ends with this node, once the `fenced` ones are gone.
    fn depends_on(&self, cib: &Cib, node: &str, fenced: &BTreeSet<&str>) -> bool {
        let stays = |id: &&NodeId| {
            let (state, text) = (join::state_of(cib, **id), id.to_string());
            let is_unfit = |it| Degradation::read(it).is_some() || join::has_requested_shutdown(it);
            self.responsive.contains(id)
                && text != node
                && !fenced.contains(&*text)
                && !state.is_some_and(is_unfit)
        };
        self.voters.iter().any(|set| {
            let needed = if self.is_two_node {
                1
            } else {
                set.len() / 2 + 1
            };
            set.iter().any(|id| id.to_string() == node) && set.iter().filter(stays).count() < needed
        })
    }
}

/// A resource's history on one node.
#[derive(Debug, Clone, Copy)]
pub(super) struct History<'a> {
    pub(super) resource: &'a str,
    pub(super) node_id: &'a str,
    pub(super) node: &'a str,
    state: &'a Element,
    ops: &'a Element,
}

fn histories(cib: &Cib) -> impl Iterator<Item = History<'_>> {
    let states = cib.status().into_iter().flat_map(Element::children);
    states.flat_map(|state| {
        let all = cib_diff::resources_of(state)
            .into_iter()
            .flat_map(Element::children);
        all.filter_map(move |ops| {
            let (resource, node_id, node) = (ops.id()?, state.id()?, state.get("uname")?);
            Some(History {
                resource,
                node_id,
                node,
                state,
                ops,
            })
        })
    })
}

/// Returns a resource's id without its instance number.
fn base(resource: &str) -> &str {
    resource.split_once(':').map_or(resource, |(base, _)| base)
}

impl<'a> History<'a> {
    /// Returns the task and the exit code of the entry whose id ends like this.
    fn result(self, suffix: &str) -> Option<(&'a str, &'a str)> {
        let op = self
            .ops
            .children()
            .find(|it| it.id().is_some_and(|id| id.ends_with(suffix)))?;
        op.get("operation").zip(op.get("rc-code"))
    }

    fn has_failed_stop(self) -> bool {
        matches!(self.result("_last_failure_0"), Some(("stop", _)))
    }

    fn entry(self, tag: &str) -> Element {
        let entry = Element::new(tag).with("resource", self.resource);
        entry.with("node-id", self.node_id).with("node", self.node)
    }

    fn is_named_by(self, entry: &Element) -> bool {
        entry.get("resource") == Some(self.resource) && entry.get("node-id") == Some(self.node_id)
    }

    /// Returns the note that the agent has rejected the configuration of a resource that was not
    /// active. It has to be kept, because the stop's result replaces that one in the history.
    fn rejection(self, cib: &Cib) -> Option<Element> {
        let noted = entries(cib.status())
            .find(|it| it.is("rejected") && self.is_named_by(it))
            .cloned();
        let note = || {
            self.entry("rejected")
                .with("definition", definition(cib, self.resource))
        };
        match self.result("_last_0")? {
            ("monitor", "6") if was_active(cib, self) => noted,
            ("monitor" | "start", "6") | ("start", "2") => Some(noted.unwrap_or_else(note)),
            ("start", rc) if !matches!(rc, "0" | "193") && !may_have_run(cib, self.resource) => {
                Some(noted.unwrap_or_else(note))
            }
            ("stop", rc) if rc != "0" => noted,
            _ => None,
        }
    }

    /// Whether its failed stop counts, and leads to fencing only because that is the default.
    fn is_fenced_by_default(self, facts: &Facts) -> bool {
        facts.failed_ops.iter().any(|it| {
            let node = &facts.nodes[it.node];
            if &*node.id != self.node_id || it.key.strip_suffix("_stop_0") != Some(self.resource) {
                return false;
            }
            let stop = facts.op_meta(it.rsc, Some(it.node), &Verb::Stop.into(), 0);
            stop.on_fail == OnFail::Fence
                && stop.table.get("on-fail").is_none()
                && !facts.is_guest(it.node)
        })
    }
}

/// A failed stop also makes its node an owner, but gives the entry no role.
fn was_active(cib: &Cib, history: History<'_>) -> bool {
    let owner = ownership::find(cib, history.node_id, history.resource);
    owner.is_some_and(|it| !it.stop_failed() || it.has_role())
}

/// Whether a resource has run on some node, or the history that would show it is gone with a lost node.
fn may_have_run(cib: &Cib, resource: &str) -> bool {
    let was_stopped = |it: History<'_>| {
        base(it.resource) == base(resource)
            && it.result("_last_0") == Some(("stop", "0"))
            && !matches!(it.result("_last_failure_0"), Some(("start", _)))
    };
    let mut states = cib
        .status()
        .into_iter()
        .flat_map(|it| it.children_named("node_state"));
    // A restart in place overwrites the successful results, but not the monitor's fail count.
    let is_monitor_failure = |name: &str| {
        let counted = name
            .strip_prefix("fail-count-")
            .and_then(|it| it.split_once("#monitor_"));
        counted.is_some_and(|(id, interval)| base(id) == base(resource) && interval != "0")
    };
    let all = cib.status().into_iter().flat_map(Element::children);
    let sets = all.filter_map(|it| it.child("transient_attributes"));
    let mut names = sets
        .flat_map(Element::descendants)
        .filter_map(|it| it.get("name"));
    successes(cib, resource).next().is_some()
        || histories(cib).any(was_stopped)
        || names.any(is_monitor_failure)
        || states.any(|it| !NodeState::read(it).is_active())
}

/// Returns a digest of the configuration that a resource's parameters come from.
fn definition(cib: &Cib, resource: &str) -> String {
    let all = cib
        .section("resources")
        .into_iter()
        .flat_map(Element::children);
    let own = all.filter(|it| it.is("template") || it.find_id(base(resource)).is_some());
    digest::bytes(own.map(ToString::to_string).collect::<String>().as_bytes())
}

/// Returns the transition keys of the results that show a resource to be running on some node.
fn successes<'a>(cib: &'a Cib, resource: &'a str) -> impl Iterator<Item = &'a str> {
    let own = histories(cib).filter(move |it| base(it.resource) == base(resource));
    let ran = own.flat_map(|it| it.ops.children()).filter(|op| {
        let result = op.get("operation").zip(op.get("rc-code"));
        matches!(
            result,
            Some(("start" | "promote" | "migrate_from", "0") | ("monitor", "0" | "8"))
        )
    });
    ran.filter_map(|op| op.get("transition-key"))
}

/// Whether the incarnation for which fencing was allowed is still a member.
fn is_unfenced(cib: &Cib, fencing: &Element) -> bool {
    let state = fencing
        .get("node-id")
        .and_then(|id| join::state_by_id(cib, id));
    state.is_some_and(|it| {
        it.get("incarnation") == fencing.get("incarnation") && it.get("expected") != Some("down")
    })
}

/// Whether a fencing has taken place or is due, and its resource has not run since.
fn still_counts(cib: &Cib, fencing: &Element, failed: &[History<'_>]) -> bool {
    let resource = fencing.get("resource").unwrap_or_default();
    if is_unfenced(cib, fencing) {
        return failed.iter().any(|it| it.is_named_by(fencing));
    }
    let earlier: Vec<&str> = fencing
        .get("successes")
        .unwrap_or_default()
        .split(' ')
        .collect();
    let exists = cib
        .section("resources")
        .is_some_and(|it| it.find_id(base(resource)).is_some())
        || failed.iter().any(|it| base(it.resource) == base(resource));
    exists && successes(cib, resource).all(|key| earlier.contains(&key))
}

/// The next record.
#[derive(Debug, Default)]
pub(super) struct Decision<'a> {
    entries: Vec<Element>,
    /// The rejected resources that have been corrected or deleted. Their failures are void.
    pub(super) corrected: Vec<History<'a>>,
}

impl<'a> Decision<'a> {
    /// Decides on all failed stops. Deciding again on the result changes nothing.
    pub(super) fn make(cib: &'a Cib, input: &Input, votes: &Votes) -> Self {
        let (mut decision, mut failed) = (Self::default(), Vec::new());
        for history in histories(cib).filter(|it| it.ops.nodes().len() > 1) {
            let rejection = history.rejection(cib);
            let is_outdated =
                |it: &Element| it.get("definition") != Some(&definition(cib, history.resource));
            if history.has_failed_stop() && rejection.as_ref().is_some_and(is_outdated) {
                decision.corrected.push(history);
                continue;
            }
            decision.entries.extend(rejection);
            failed.extend(Some(history).filter(|it| it.has_failed_stop()));
        }
        let fencings =
            entries(cib.status()).filter(|it| it.is("fenced") && still_counts(cib, it, &failed));
        decision.entries.extend(fencings.cloned());
        if !failed.is_empty() {
            decision.judge(cib, input, votes, &failed);
        }
        decision
    }

    fn judge(&mut self, cib: &Cib, input: &Input, votes: &Votes, failed: &[History<'_>]) {
        // With every stop blocked, the unclean nodes are those that are fenced anyway.
        let mut root = cib.root().clone();
        let all = failed
            .iter()
            .chain(&self.corrected)
            .map(|it| it.entry("blocked"));
        *root.child_or_new("status").child_or_new(RECORD_TAG) =
            Element::new(RECORD_TAG).with_children(all);
        let facts = facts::read(&root, input);
        let unclean = facts.nodes.iter().filter(|it| it.unclean);
        let mut fenced: BTreeSet<&str> = unclean.map(|it| &*it.id).collect();
        let has = |entries: &[Element], tag, history: History<'_>| {
            entries
                .iter()
                .any(|it| it.is(tag) && history.is_named_by(it))
        };
        // A fencing that was allowed earlier may be under way, so it has the first claim on quorum.
        let mut failed: Vec<_> = failed
            .iter()
            .copied()
            .filter(|it| it.is_fenced_by_default(&facts))
            .collect();
        failed.sort_by_key(|it| !has(&self.entries, "fenced", *it));
        let mut blocked = Vec::new();
        for history in failed {
            let is_own = |it: &&Element| {
                it.is("fenced") && it.get("resource").map(base) == Some(base(history.resource))
            };
            let earlier = self.entries.iter().find(is_own);
            if has(&self.entries, "rejected", history) {
                blocked.push((history, Reason::Configuration));
            } else if earlier.is_some_and(|it| !history.is_named_by(it) || !is_unfenced(cib, it)) {
                blocked.push((history, Reason::Repeated));
            } else if votes.depends_on(cib, history.node_id, &fenced) {
                blocked.push((history, Reason::Quorum));
            } else {
                fenced.insert(history.node_id);
                if earlier.is_none() {
                    let keys: Vec<&str> = successes(cib, history.resource).collect();
                    let entry = history.entry("fenced").with("successes", keys.join(" "));
                    self.entries
                        .push(entry.with_some("incarnation", history.state.get("incarnation")));
                }
            }
        }
        blocked.retain(|(it, _)| !fenced.contains(it.node_id));
        let entry = |(it, reason): (History<'_>, Reason)| {
            it.entry("blocked").with("reason", reason.as_str())
        };
        self.entries.extend(blocked.into_iter().map(entry));
    }

    /// Returns the blocks that the CIB lacks.
    pub(super) fn new_blocks(&self, cib: &Cib) -> Vec<Block<'_>> {
        let all = self.entries.iter().filter_map(Block::read);
        all.filter(|new| blocks(cib.status()).all(|old| old != *new))
            .collect()
    }

    /// Returns the writes that store the record, or none if it is unchanged.
    pub(super) fn commands(&self, cib: &Cib) -> Vec<Command> {
        if entries(cib.status()).eq(&self.entries) {
            return Vec::new();
        }
        let record = Element::new(RECORD_TAG).with_children(self.entries.iter().cloned());
        let create = record
            .has_children()
            .then(|| Command::create("status", record));
        let delete = Command::delete_xpath(&format!("/cib/status/{RECORD_TAG}"));
        [delete].into_iter().chain(create).collect()
    }
}

#[cfg(test)]
mod tests;
