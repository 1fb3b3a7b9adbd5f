//! Classifies the differences between an old and a new CIB. The two documents share most of their
//! tree, so only the changed parts are inspected. The result does not depend on which command made
//! a change.

use std::collections::{BTreeMap, BTreeSet};

use crate::cib::Cib;
use crate::cib::status::attribute::FEATURE_SET;
use crate::degradation::Degradation;
use crate::terms::{ExecStatus, OcfExit, OpKey, TransitionKey};
use crate::xml::Element;
pub(super) use systole_protocol::node_state::{may_run, resources_of};

/// One difference between two CIBs.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum CibChange {
    /// A change below `/cib/configuration`.
    Configuration,
    /// A change below `/cib/status/tickets`.
    Tickets,
    /// A node became unreachable, or is no longer degraded.
    Reachability { node: String },
    /// These transient attributes of a node were set, changed or removed.
    Transient { node: String, names: Vec<String> },
    /// All transient attributes of a node were removed.
    TransientGone { node: String },
    /// The history of a node, or of one resource on it, was removed.
    HistoryGone { node: String },
    /// One history entry was removed.
    OpGone { node: String, entry: OpHistoryEntry },
    /// An operation completed or became pending.
    Op { node: String, entry: OpHistoryEntry },
}

/// A parsed history entry. // rules/cluster §13
#[derive(Debug, Clone, PartialEq)]
pub(super) struct OpHistoryEntry {
    pub(super) op: OpKey,
    pub(super) call_id: i64,
    pub(super) key: TransitionKey,
    pub(super) status: Option<ExecStatus>,
    pub(super) rc: OcfExit,
    pub(super) reason: String,
    pub(super) exec_ms: Option<u64>,
}

/// Parses a history entry if it is pending. Other entries are not parsed, because a large CIB may
/// hold a million of them.
pub(super) fn read_pending(rsc: &str, op: &Element) -> Option<OpHistoryEntry> {
    (status_of(op) == Some(ExecStatus::Pending)).then(|| OpHistoryEntry::read(rsc, op))?
}

fn status_of(op: &Element) -> Option<ExecStatus> {
    let code = op.get("op-status")?.parse().ok()?;
    ExecStatus::from_code(code)
}

impl OpHistoryEntry {
    fn read(rsc: &str, op: &Element) -> Option<Self> {
        let number = |name| op.get(name).and_then(|v| v.parse::<i64>().ok());
        let interval_ms = number("interval").and_then(|v| v.try_into().ok());
        Some(Self {
            op: OpKey::new(rsc, op.get("operation")?, interval_ms.unwrap_or(0)),
            call_id: number("call-id").unwrap_or(-1),
            key: op.get("transition-key")?.parse().ok()?,
            status: status_of(op),
            rc: OcfExit(
                number("rc-code")
                    .and_then(|v| v.try_into().ok())
                    .unwrap_or(1),
            ),
            reason: op.get("exit-reason").unwrap_or_default().to_owned(),
            exec_ms: number("exec-time").and_then(|v| v.try_into().ok()),
        })
    }

    /// Whether this is a probe that found its resource running.
    pub(super) fn is_probe_of_active_resource(&self) -> bool {
        self.op.task == crate::terms::Verb::Monitor
            && self.op.interval_ms == 0
            && self.status == Some(ExecStatus::Done)
            && [OcfExit::OK, OcfExit::PROMOTED].contains(&self.rc)
    }

    /// Whether the operation is pending.
    pub(super) fn is_pending(&self) -> bool {
        self.status == Some(ExecStatus::Pending)
    }

    /// Whether the result differs from the expected one. Degraded counts as running.
    /// // rules/cluster §10.2
    pub(super) fn failed(&self) -> bool {
        let bad_status = !matches!(
            self.status,
            Some(ExecStatus::Done | ExecStatus::Cancelled | ExecStatus::Pending)
        );
        bad_status || self.rc.effective().0 != self.key.target_rc
    }
}

fn compare_transient(
    id: &str,
    old_element: Option<&Element>,
    new_element: &Element,
    changes: &mut Vec<CibChange>,
) {
    fn pairs(attributes: Option<&Element>) -> BTreeSet<[Option<&str>; 3]> {
        let sets = attributes.into_iter().flat_map(Element::children);
        let pairs = sets.flat_map(|set| set.children().map(move |it| (set, it)));
        (pairs.map(|(set, it)| [it.get("name"), it.get("value"), set.id()])).collect()
    }
    let old = old_element.and_then(|it| it.child("transient_attributes"));
    let new = new_element.child("transient_attributes");
    if old.zip(new).is_some_and(|(old, new)| old.ptr_eq(new)) {
        return;
    }
    let (before, after) = (pairs(old), pairs(new));
    let changed = before.symmetric_difference(&after).filter_map(|it| it[0]);
    let mut names = Vec::from_iter(changed.map(str::to_owned));
    names.dedup();
    let node = id.to_owned();
    if new.is_none() && names.iter().any(|it| it != FEATURE_SET) {
        changes.push(CibChange::TransientGone { node });
    } else if !names.is_empty() {
        changes.push(CibChange::Transient { node, names });
    }
}

/// All differences, in document order of the newer document.
pub(super) fn compare(before: &Cib, after: &Cib) -> Vec<CibChange> {
    let mut changes = Vec::new();
    if let (Some(b), Some(a)) = (before.configuration(), after.configuration())
        && !b.ptr_eq(a)
        && b != a
    {
        changes.push(CibChange::Configuration);
    }
    let (Some(old), Some(new)) = (before.status(), after.status()) else {
        return changes;
    };
    if old.ptr_eq(new) {
        return changes;
    }
    if old.child("tickets") != new.child("tickets") {
        changes.push(CibChange::Tickets);
    }
    let states = ChangedChildren::find(Some(old), new, "node_state");
    for (id, old_element, state) in states.changed {
        compare_node(id, old_element, state, &mut changes);
    }
    for id in states.removed.into_iter().filter_map(Element::id) {
        changes.push(CibChange::HistoryGone {
            node: id.to_owned(),
        });
    }
    changes
}

fn compare_node(
    id: &str,
    old_element: Option<&Element>,
    new_element: &Element,
    changes: &mut Vec<CibChange>,
) {
    let (was, is) = (
        old_element.and_then(Degradation::read),
        Degradation::read(new_element),
    );
    // A repaired disk may allow a fencing that would have cost quorum.
    if was != is && (was, is) != (None, Some(Degradation::Disk)) {
        let node = id.to_owned();
        changes.push(CibChange::Reachability { node });
    }
    compare_transient(id, old_element, new_element, changes);
    let old = old_element.and_then(resources_of);
    let Some(new) = resources_of(new_element) else {
        if old.is_some() {
            changes.push(CibChange::HistoryGone {
                node: id.to_owned(),
            });
        }
        return;
    };
    let resources = ChangedChildren::find(old, new, "lrm_resource");
    for (name, old_element, rsc) in resources.changed {
        compare_resource(id, name, old_element, rsc, changes);
    }
    for _ in resources.removed {
        changes.push(CibChange::HistoryGone {
            node: id.to_owned(),
        });
    }
}

fn compare_resource(
    node: &str,
    rsc: &str,
    old_element: Option<&Element>,
    new_element: &Element,
    changes: &mut Vec<CibChange>,
) {
    let ops = ChangedChildren::find(old_element, new_element, "lrm_rsc_op");
    for (_, old, op) in ops.changed {
        if old == Some(op) {
            continue;
        }
        if let Some(entry) = OpHistoryEntry::read(rsc, op) {
            let same = |s: &CibChange| matches!(s, CibChange::Op { entry: e, .. } if *e == entry);
            // A failure is one event, although it is recorded in two entries: RSC_last_0 and
            // RSC_last_failure_0.
            if !changes.iter().any(same) {
                changes.push(CibChange::Op {
                    node: node.to_owned(),
                    entry,
                });
            }
        }
    }
    for removed in ops.removed {
        if let Some(entry) = OpHistoryEntry::read(rsc, removed) {
            changes.push(CibChange::OpGone {
                node: node.to_owned(),
                entry,
            });
        }
    }
}

/// The children with one tag and an id that differ between two versions of an element.
struct ChangedChildren<'a> {
    /// Each new version, with its id and its old version.
    changed: Vec<(&'a str, Option<&'a Element>, &'a Element)>,
    removed: Vec<&'a Element>,
}

impl<'a> ChangedChildren<'a> {
    /// Changes mostly keep the order of children, and unchanged ones are the same in memory. Those
    /// are skipped without being read.
    fn find(old: Option<&'a Element>, new: &'a Element, tag: &str) -> Self {
        let mut older = old.into_iter().flat_map(Element::children);
        let (mut unmatched, mut newer) = (Vec::new(), Vec::new());
        for child in new.children() {
            match older.next() {
                Some(old) if old.ptr_eq(child) => continue,
                old => unmatched.extend(old),
            }
            newer.push(child);
        }
        unmatched.extend(older);
        unmatched.retain(|it| it.is(tag));
        let mut by_id = BTreeMap::from_iter(unmatched.iter().map(|it| (it.id(), *it)));
        let changed = newer.into_iter().filter(|it| it.is(tag)).filter_map(|new| {
            let (id, old) = (new.id()?, by_id.remove(&new.id()));
            (!old.is_some_and(|it| it.ptr_eq(new))).then_some((id, old, new))
        });
        let changed = changed.collect();
        unmatched.retain(|it| it.id().is_some() && by_id.contains_key(&it.id()));
        Self {
            changed,
            removed: unmatched,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cib::apply;
    use crate::cib::status::attribute;
    use crate::cib::status::node_state::{MembershipUpdate, NodeIdentity};

    #[test]
    fn a_change_of_attributes_names_them() {
        let identity = NodeIdentity::new("1", "n1");
        let joined = MembershipUpdate::joined(5).command(&identity, 5);
        let set =
            |cib: &Cib, name, value| apply(cib, &attribute::set(&identity, None, name, value)).cib;
        let before = set(&apply(&Cib::empty(), &joined).cib, "lag", Some("1"));
        let before = set(&before, "pingd", Some("1"));
        for value in [Some("2"), None] {
            let (node, names) = ("1".into(), vec!["lag".into()]);
            let changes = compare(&before, &set(&before, "lag", value));
            assert_eq!(changes, [CibChange::Transient { node, names }]);
        }
        assert_eq!(compare(&before, &set(&before, "lag", Some("1"))), []);
    }

    #[test]
    fn children_are_matched_in_any_order() {
        let list = |ids: &[&str]| {
            let child = |id: &&str| Element::new("lrm_resource").with("id", id);
            Element::new("lrm_resources").with_children(ids.iter().map(child))
        };
        let ids = |all: Vec<&Element>| -> Vec<String> {
            let id = |e: &Element| e.id().unwrap_or_default().to_owned();
            all.into_iter().map(id).collect()
        };
        let old = list(&["a", "b", "c", "d"]);
        for (new, matched, removed) in [
            (
                &["a", "b", "c", "d"][..],
                &["a", "b", "c", "d"][..],
                &[][..],
            ),
            (&["a", "c", "d"], &["a", "c", "d"], &["b"]),
            (&["x", "a", "b", "y", "c", "d"], &["a", "b", "c", "d"], &[]),
            (&["d", "b", "a"], &["d", "b", "a"], &["c"]),
            (&[], &[], &["a", "b", "c", "d"]),
        ] {
            let new = list(new);
            let children = ChangedChildren::find(Some(&old), &new, "lrm_resource");
            let found = children.changed.iter().filter_map(|it| it.1).collect();
            assert_eq!(ids(found), matched);
            assert_eq!(ids(children.removed), removed);
        }
    }
}
