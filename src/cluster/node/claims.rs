//! This node's writes to the ownership record. Claims (new entries) and releases are written in the
//! same transaction as the executor reports that cause them.
//!
//! The claim for a start or promotion is exclusive: Raft rejects it if another node holds the
//! resource. Of two commands that are in flight at once, only one therefore runs.

use super::stop_rules::StopRules;
use crate::cib::status::node_state::{NodeIdentity, NodeState};
use crate::cib::{Cib, Command, Op};
use crate::coordinator::{self, ownership};
use crate::executor::{Execution, Report};
use crate::seeded::{Bug, seeded};
use crate::terms::{ExecStatus, OcfExit, RscId, Verb};
use crate::xml::{Element, xpath::literal};

/// Returns the resource for which a report may create this node's ownership entry.
pub(super) fn claimed_resource(report: &Report) -> Option<&RscId> {
    let (Report::Pending(execution) | Report::Result(execution)) = report else {
        return None;
    };
    let is_running = matches!(execution.rc.effective(), OcfExit::OK | OcfExit::PROMOTED);
    let claims = match execution.op.task {
        Verb::Start | Verb::Promote | Verb::MigrateFrom => true,
        Verb::Monitor => execution.status == ExecStatus::Done && is_running,
        _ => false,
    };
    claims.then_some(&execution.op.rsc)
}

/// Turns the executor reports of one node into changes of the ownership record.
pub(super) struct OwnershipClaims<'a> {
    /// The local copy of the CIB, which may be slightly behind.
    pub(super) cib: &'a Cib,
    pub(super) identity: &'a NodeIdentity,
    pub(super) incarnation: Option<u64>,
    pub(super) rules: Option<&'a StopRules>,
    /// Whether a start or promotion fails if another node has claimed it. That applies to
    /// writes through Raft, not to the overlay.
    pub(super) is_exclusive: bool,
}

impl OwnershipClaims<'_> {
    /// The writes that belong in the same transaction as this report.
    pub(super) fn commands(&self, report: &Report) -> Vec<Command> {
        match report {
            Report::Pending(execution) => self.command_for_pending(execution).into_iter().collect(),
            Report::Result(execution) => {
                self.command_for_result(execution, "").into_iter().collect()
            }
            // These results are being reported again, so they may be older than a pending start.
            // They must not change the ownership entry of that start.
            Report::Known(all) => {
                let is_settled = |it: &&Execution| {
                    !self
                        .find_owner(&it.op.rsc)
                        .is_some_and(|it| it.is_pending())
                };
                let all = all.iter().filter(is_settled);
                all.filter_map(|it| self.command_for_result(it, "[@pending='']"))
                    .collect()
            }
            // Release the claim only if this incarnation made it. An earlier incarnation may have
            // been killed in the middle of this start, leaving the resource active.
            Report::Withdrawn { op, key } if op.task == Verb::Start => {
                let same = |incarnation: u64| {
                    let key = literal(&key.to_string());
                    self.release(
                        &op.rsc,
                        &format!("[@pending={key}][@incarnation='{incarnation}']"),
                    )
                };
                self.incarnation.map(same).into_iter().collect()
            }
            _ => Vec::new(),
        }
    }

    fn command_for_pending(&self, execution: &Execution) -> Option<Command> {
        let rsc = is_tracked(execution).then_some(&execution.op.rsc)?;
        let key = execution.key.to_string();
        let owner = match execution.op.task {
            Verb::Start | Verb::MigrateFrom => self.with_initial_commitment(rsc, self.claim(rsc)),
            Verb::Promote => self.claim(rsc).with("role", ownership::PROMOTED),
            // Claim the resource on behalf of the migration target, because the resource may arrive
            // there before the target's executor knows about the migration.
            Verb::MigrateTo => {
                let (_, target) = execution.migrate.as_ref()?;
                let states = NodeState::all(self.cib);
                let state = states.iter().find(|state| state.name == *target)?;
                ownership::identity_element(&state.id, rsc.as_str()).with("node", target)
            }
            _ => return None,
        };
        let owner = owner.with("pending", key);
        let is_enforced = self.is_exclusive && !seeded(Bug::OwnershipIgnored);
        Some(match execution.op.task {
            Verb::Start if is_enforced && is_single_instance(self.cib, rsc) => {
                ownership::merge_exclusively(owner, None)
            }
            Verb::Promote if is_enforced && has_single_promoted_instance(self.cib, rsc) => {
                ownership::merge_exclusively(owner, Some(ownership::PROMOTED))
            }
            _ => ownership::merge(owner),
        })
    }

    fn command_for_result(&self, execution: &Execution, condition: &str) -> Option<Command> {
        let rsc = is_tracked(execution).then_some(&execution.op.rsc)?;
        let is_done = execution.status == ExecStatus::Done;
        let rc = execution.rc.effective();
        let is_missing =
            execution.status == ExecStatus::NotInstalled || rc == OcfExit::NOT_INSTALLED;
        let is_claimed = self.find_owner(rsc).is_some();
        let settled = || self.claim(rsc).with("pending", "");
        let in_role = |role| settled().with("role", role).with("stop-failed", "false");
        let owner = match &execution.op.task {
            // `on-fail=ignore` is the operator's statement that the failure does not matter.
            Verb::Stop if is_done && rc == OcfExit::OK || execution.ignore_failure => {
                return Some(self.release(rsc, condition));
            }
            Verb::Stop if is_missing && !is_claimed => return None,
            Verb::Stop => settled().with("stop-failed", "true"),
            Verb::Monitor if is_done && rc == OcfExit::NOT_RUNNING => {
                return is_claimed.then(|| self.release(rsc, condition));
            }
            Verb::Start if execution.status == ExecStatus::NotInstalled => {
                return Some(self.release(rsc, condition));
            }
            Verb::Monitor | Verb::Demote if is_done && rc == OcfExit::OK => {
                in_role(ownership::STARTED)
            }
            Verb::Monitor if is_done && rc == OcfExit::PROMOTED => in_role(ownership::PROMOTED),
            Verb::Start | Verb::MigrateFrom | Verb::Promote => settled(),
            _ => return None,
        };
        // The stop planner owns the commitment of an existing entry, and may have recorded one
        // that the local CIB does not show yet.
        let is_discovery =
            execution.op.task == Verb::Monitor && !is_claimed && self.has_caught_up();
        Some(ownership::merge(match is_discovery {
            true => self.with_initial_commitment(rsc, owner),
            false => owner,
        }))
    }

    /// Whether the local CIB includes this daemon's join, and so all writes of earlier daemons.
    fn has_caught_up(&self) -> bool {
        let status = self.cib.status();
        let state = status.and_then(|it| it.child_by_id("node_state", &self.identity.id));
        state.and_then(|it| it.get("incarnation")?.parse().ok()) == self.incarnation
    }

    fn find_owner(&self, rsc: &RscId) -> Option<ownership::OwnershipEntry<'_>> {
        ownership::find(self.cib, &self.identity.id, rsc.as_str())
    }

    fn release(&self, rsc: &RscId, condition: &str) -> Command {
        ownership::release(&self.identity.id, rsc.as_str(), condition)
    }

    fn claim(&self, rsc: &RscId) -> Element {
        let id = self.identity.id.as_str();
        let is_guest = self.identity.remote
            && !coordinator::remote_node_names(self.cib).any(|remote| remote == id);
        ownership::identity_element(id, rsc.as_str())
            .with("node", self.identity.name.as_str())
            .with_some("incarnation", self.incarnation.map(|it| it.to_string()))
            .with_some("guest", is_guest.then_some("true"))
    }

    /// Adds the expiry commitment to a new entry. An existing one is kept: the node changes it in
    /// a separate write, after its guard process has received the new commitment.
    fn with_initial_commitment(&self, rsc: &RscId, owner: Element) -> Element {
        let recorded = self
            .find_owner(rsc)
            .and_then(ownership::OwnershipEntry::commitment);
        match (
            recorded,
            self.rules.and_then(|it| it.initial_commitment(rsc.base())),
        ) {
            (None, Some(initial)) => initial.write_to(owner),
            _ => owner,
        }
    }
}

/// Returns the claims in `write` that are made on behalf of a migration target, as (node id,
/// resource). Only targets that have a watchdog are included.
#[doc(hidden)]
pub fn guarded_targets(cib: &Cib, write: &Command, source: &str) -> Vec<(String, String)> {
    if let Op::CommitTransaction(parts) = &write.op {
        let targets = parts.iter().map(|part| guarded_targets(cib, part, source));
        return targets.flatten().collect();
    }
    let target = |owner: &Element| {
        let node_id = owner.get("node-id").filter(|id| *id != source)?;
        let state = cib.status()?.child_by_id("node_state", node_id)?;
        state.get("watchdog-ms").filter(|ms| *ms != "0")?;
        Some((node_id.to_owned(), owner.get("resource")?.to_owned()))
    };
    let elements = write.input.iter().flat_map(Element::descendants);
    elements
        .filter(|it| it.is("owner"))
        .filter_map(target)
        .collect()
}

/// Returns the top-level resource that is or contains this primitive.
fn top_level_resource<'a>(cib: &'a Cib, rsc: &RscId) -> Option<&'a Element> {
    fn contains(resource: &Element, id: &str) -> bool {
        match resource.tag() {
            "primitive" => resource.id() == Some(id),
            "group" | "clone" | "master" => resource.children().any(|it| contains(it, id)),
            _ => false,
        }
    }
    let all = cib.section("resources")?;
    (all.child_by_id("primitive", rsc.base()))
        .or_else(|| all.children().find(|it| contains(it, rsc.base())))
}

fn is_single_instance(cib: &Cib, rsc: &RscId) -> bool {
    top_level_resource(cib, rsc).is_some_and(|it| it.is("primitive") || it.is("group"))
}

/// Whether the configuration certainly allows only one promoted instance, whatever its rules and
/// references resolve to.
fn has_single_promoted_instance(cib: &Cib, rsc: &RscId) -> bool {
    let may_allow_more = |it: &Element| {
        let is_limit = matches!(it.get("name"), Some("promoted-max" | "master-max"));
        it.has("id-ref") || is_limit && it.get("value") != Some("1")
    };
    top_level_resource(cib, rsc).is_some_and(|clone| {
        let sources = cib.section("rsc_defaults").into_iter().chain([clone]);
        !sources.flat_map(Element::descendants).any(may_allow_more)
    })
}

/// Whether the resource belongs in the ownership record. Fence devices have nothing to stop, and a
/// remote node connection ends with its daemon.
fn is_tracked(execution: &Execution) -> bool {
    !execution.agent.is_fencing() && !execution.agent.is_connection()
}
