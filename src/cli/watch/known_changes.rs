//! The known scheduling changes between Pacemaker 2.1 and 3.0, and the resources that each affects
//! in a case.

use std::collections::{BTreeMap, BTreeSet};

use super::case::{ComparisonCase, TopLevelIds, summary_line_resource};
use crate::policy::{NodeIdx, RscIdx};
use crate::xml::Element;

/// A known scheduling change between Pacemaker 2.1 and 3.0.
pub(super) struct KnownChange {
    pub(super) what: &'static str,
    pub(super) rule: &'static str,
    /// Returns the top-level resources that the change may affect in a case.
    pub(super) affected: fn(&ComparisonCase<'_>) -> TopLevelIds,
}

/// All known changes. A change applies to a comparison case only if it affects at least one
/// resource there.
pub(super) const KNOWN_CHANGES: [KnownChange; 13] = [
    KnownChange {
        what: "colocation preferences are merged differently for negative scores, along chains, and \
             in groups and clones",
        rule: "rules/placement §10.5.1, §13.4, §22",
        affected: complex_colocations,
    },
    KnownChange {
        what: "a group member that cannot stop blocks the start of the preceding member",
        rule: "rules/actions §9.2 rule 7, §14.4, §20",
        affected: blocked_groups,
    },
    KnownChange {
        what: "a clone instance does not start while its probes are unrunnable",
        rule: "rules/actions §7.2 (a) 1",
        affected: clones_that_wait_for_probes,
    },
    KnownChange {
        what: "a Serialize ordering no longer hides a second ordering of the same pair",
        rule: "rules/actions §1.4, §10.1",
        affected: serialized_twice,
    },
    KnownChange {
        what: "an expired failure does not determine the role, and does not restart a monitor \
             without a digest",
        rule: "rules/input §22.3, §22.4",
        affected: with_expiring_failures,
    },
    KnownChange {
        what: "a clone instance stays, or its members stop, when its preferred nodes are reserved \
             for other instances",
        rule: "rules/placement §13.4 step 4",
        affected: clones_only_pacemaker_moves,
    },
    KnownChange {
        what: "an unmanaged resource active on an offline node also counts as active for its group \
             and clone",
        rule: "rules/input §26 step 3",
        affected: unmanaged_on_lost_nodes,
    },
    KnownChange {
        what: "a surplus unmanaged instance does not occupy a slot of its clone",
        rule: "rules/placement §13.4, assign-instance step 2",
        affected: unmanaged_surplus_instances,
    },
    KnownChange {
        what: "an unmanaged resource is not started, and no action waits for its start",
        rule: "rules/actions §3.4, §8.10",
        affected: unmanaged_and_running,
    },
    KnownChange {
        what: "a pending probe is not treated as a definition change",
        rule: "our own rule, rules/input §28.5",
        affected: with_pending_probe,
    },
    KnownChange {
        what: "clones with clone-node-max above 1 are globally unique by default",
        rule: "rules/input §11.3",
        affected: multi_instance_per_node_clones,
    },
    KnownChange {
        what: "with two transient attribute sets, the last one determines the fail count and \
             failure time",
        rule: "rules/input §4.2, §8.3",
        affected: conflicting_fail_counts,
    },
    KnownChange {
        what: "fail counts are per operation; Pacemaker 2.1 looks for different attribute names \
             if the feature set is below 3.0.13",
        rule: "rules/input §25.1",
        affected: per_operation_fail_counts,
    },
];

/// Returns the resources in complex colocations. A colocation is complex if it is negative, shares
/// a resource with another colocation, or involves anything other than two top-level primitives.
/// For all other colocations, both Pacemaker versions must give the same result.
fn complex_colocations(case: &ComparisonCase<'_>) -> TopLevelIds {
    let simple = |id: &str| {
        let rsc = case.facts.rsc_by_id(id).map(|rsc| &case.facts.rscs[rsc]);
        rsc.is_some_and(|rsc| rsc.is_primitive() && rsc.parent.is_none())
    };
    let all = || case.cib.descendants().filter(|e| e.is("rsc_colocation"));
    let differs = |one: &&Element| {
        let tops = case.referenced_by(one);
        let is_isolated = all()
            .filter(|other| !case.referenced_by(other).is_disjoint(&tops))
            .count()
            == 1;
        let is_negative = one.get("score").is_some_and(|score| score.starts_with('-'));
        is_negative || !is_isolated || tops.len() > 2 || tops.iter().any(|top| !simple(top))
    };
    all()
        .filter(differs)
        .flat_map(|one| case.referenced_by(one))
        .collect()
}

/// Returns the groups in which our summary reports a blocked or unrunnable action.
fn blocked_groups(case: &ComparisonCase<'_>) -> TopLevelIds {
    let words = ["blocked", "unrunnable", "unmigrateable"];
    let blocked = case
        .ours
        .summary
        .iter()
        .filter(|line| words.iter().any(|word| line.contains(word)));
    let tops = blocked
        .filter_map(|line| summary_line_resource(line))
        .filter_map(|rsc| case.top_level_of(rsc));
    let has_group = |top: &&str| {
        let element = case.cib.descendants().find(|e| e.id() == Some(*top));
        element.is_some_and(|e| e.descendants().any(|inner| inner.is("group")))
    };
    tops.filter(has_group).map(str::to_owned).collect()
}

/// Returns the clones with an inactive instance while a node is joining and cannot be probed yet.
fn clones_that_wait_for_probes(case: &ComparisonCase<'_>) -> TopLevelIds {
    let joining = case
        .facts
        .nodes
        .iter()
        .any(|node| node.online && node.pending);
    let rscs = &case.facts.rscs;
    let waits = |rsc: &RscIdx| {
        let mut instances = rscs[*rsc].children.iter();
        instances.any(|instance| rscs[*instance].active.is_empty())
    };
    let clones = case.clones().filter(|_| joining).filter(waits);
    clones.filter_map(|rsc| case.top_level_id(rsc)).collect()
}

/// Returns the resources with a pending probe.
fn with_pending_probe(case: &ComparisonCase<'_>) -> TopLevelIds {
    let is_pending = |row: &Element| {
        row.get("operation") == Some("monitor")
            && row.get("interval") == Some("0")
            && row.get("op-status") == Some("-1")
    };
    let entries = case.cib.descendants().filter(|e| e.is("lrm_resource"));
    let probed = entries.filter(|entry| entry.children().any(is_pending));
    let ids = probed.filter_map(Element::id);
    ids.filter_map(|id| case.top_level_of(id))
        .map(str::to_owned)
        .collect()
}

/// Returns the active unmanaged resources. If they are failed or multiply active, 2.1 schedules a
/// start.
fn unmanaged_and_running(case: &ComparisonCase<'_>) -> TopLevelIds {
    let rscs = &case.facts.rscs;
    let is_unmanaged_active =
        |rsc: &RscIdx| !rscs[*rsc].flags.managed && !rscs[*rsc].active.is_empty();
    let is_unmanaged_active = rscs.indexes().filter(is_unmanaged_active);
    is_unmanaged_active
        .filter_map(|rsc| case.top_level_id(rsc))
        .collect()
}

fn serialized_twice(case: &ComparisonCase<'_>) -> TopLevelIds {
    let orders = || case.cib.descendants().filter(|e| e.is("rsc_order"));
    let twice = orders().filter(|one| {
        let same = |other: &&Element| {
            other.get("first") == one.get("first") && other.get("then") == one.get("then")
        };
        one.get("kind") == Some("Serialize") && orders().filter(same).count() > 1
    });
    twice.flat_map(|one| case.referenced_by(one)).collect()
}

/// If any `failure-timeout` is configured, returns the resources whose history has a failed
/// recurring monitor or the result "promoted" or "failed (promoted)".
fn with_expiring_failures(case: &ComparisonCase<'_>) -> TopLevelIds {
    if !case
        .cib
        .descendants()
        .any(|e| e.get("name") == Some("failure-timeout"))
    {
        return TopLevelIds::new();
    }
    let entries = case.cib.descendants().filter(|e| e.is("lrm_resource"));
    let failed = entries.filter(|entry| {
        let recurs = |row: &Element| row.get("interval").is_some_and(|interval| interval != "0");
        entry.children().any(|row| {
            let code = row.get("rc-code").unwrap_or("0");
            matches!(code, "8" | "9") || code != "0" && recurs(row)
        })
    });
    let ids = failed.filter_map(Element::id);
    ids.filter_map(|id| case.top_level_of(id))
        .map(str::to_owned)
        .collect()
}

/// Returns the clones in which Pacemaker moves an instance but Systole does not. If no instance can
/// run, no move action appears. The move then shows only as a probe of a different instance on the
/// node.
fn clones_only_pacemaker_moves(case: &ComparisonCase<'_>) -> TopLevelIds {
    let clones: TopLevelIds = case
        .clones()
        .filter_map(|rsc| case.top_level_id(rsc))
        .collect();
    let is_extra_move = |line: &&String| line.contains(" -> ") && !case.ours.summary.contains(line);
    let extra_moves = case.theirs.summary.iter().filter(is_extra_move);
    let probed = |rows: &[String]| -> BTreeSet<(String, String)> {
        let probe = |row: &String| {
            let (rsc, node) = row.strip_prefix("rsc_op ")?.split_once("_monitor_0 ")?;
            Some((rsc.to_owned(), node.split(" <- ").next()?.to_owned()))
        };
        rows.iter().filter_map(probe).collect()
    };
    let (their_probes, our_probes) = (probed(&case.theirs.graph), probed(&case.ours.graph));
    let base = |rsc: &str| rsc.split(':').next().unwrap_or_default().to_owned();
    let by_another = their_probes.difference(&our_probes).filter(|(rsc, node)| {
        let mut others = our_probes.difference(&their_probes);
        others.any(|(other, at)| at == node && base(other) == base(rsc))
    });
    let rscs = extra_moves.filter_map(|line| summary_line_resource(line));
    let rscs = rscs.chain(by_another.map(|(rsc, _)| rsc.as_str()));
    let tops = rscs.filter_map(|rsc| case.top_level_of(rsc));
    tops.filter(|top| clones.contains(*top))
        .map(str::to_owned)
        .collect()
}

fn unmanaged_on_lost_nodes(case: &ComparisonCase<'_>) -> TopLevelIds {
    let lost = |node: &NodeIdx| !case.facts.nodes[*node].online;
    let is_affected = |rsc: &RscIdx| {
        let resource = &case.facts.rscs[*rsc];
        resource.is_primitive()
            && resource.parent.is_some()
            && !resource.flags.managed
            && resource.active.iter().any(lost)
    };
    let all = case.facts.rscs.indexes().filter(is_affected);
    all.filter_map(|rsc| case.top_level_id(rsc)).collect()
}

/// Returns the clones with surplus instances that are active and unmanaged.
fn unmanaged_surplus_instances(case: &ComparisonCase<'_>) -> TopLevelIds {
    let is_affected = |rsc: &RscIdx| {
        let resource = &case.facts.rscs[*rsc];
        let runs = resource.is_primitive() && !resource.active.is_empty();
        runs && resource.parent.is_some() && resource.flags.removed && !resource.flags.managed
    };
    let all = case.facts.rscs.indexes().filter(is_affected);
    all.filter_map(|rsc| case.top_level_id(rsc)).collect()
}

/// Returns the clones that allow several instances per node and do not set globally-unique.
fn multi_instance_per_node_clones(case: &ComparisonCase<'_>) -> TopLevelIds {
    let has_attribute = |one: &Element, name: &str, is: fn(&str) -> bool| {
        let mut pairs = one.descendants().filter(|pair| pair.is("nvpair"));
        pairs.any(|pair| pair.get("name") == Some(name) && pair.get("value").is_some_and(is))
    };
    let several = |one: &&Element| {
        (one.is("clone") || one.is("master"))
            && has_attribute(one, "clone-node-max", |value| value != "1")
            && !has_attribute(one, "globally-unique", |_| true)
    };
    let clones = case.cib.descendants().filter(several);
    clones
        .filter_map(Element::id)
        .filter_map(|id| case.top_level_of(id))
        .map(str::to_owned)
        .collect()
}

/// Returns the resources whose failure attributes differ between two attribute sets of one node;
/// Pacemaker 2.1 uses the first set.
fn conflicting_fail_counts(case: &ComparisonCase<'_>) -> TopLevelIds {
    let failures = |name: &str| {
        let kinds = ["fail-count-", "last-failure-"];
        let counted = kinds.iter().find_map(|kind| name.strip_prefix(kind));
        counted.and_then(|counted| Some(counted.split_once('#')?.0.to_owned()))
    };
    let mut rscs = TopLevelIds::new();
    let all = case.cib.descendants();
    for attributes in all.filter(|e| e.is("transient_attributes")) {
        let mut first_values: BTreeMap<&str, &str> = BTreeMap::new();
        for block in attributes.children_named("instance_attributes") {
            for pair in block.children() {
                let (Some(name), Some(value)) = (pair.get("name"), pair.get("value")) else {
                    continue;
                };
                if *first_values.entry(name).or_insert(value) != value {
                    rscs.extend(failures(name));
                }
            }
        }
    }
    let tops = rscs.iter().filter_map(|rsc| case.top_level_of(rsc));
    tops.map(str::to_owned).collect()
}

/// Returns the resources with per-operation fail counts, if the CIB's feature set is too old for
/// 2.1 to read them.
fn per_operation_fail_counts(case: &ComparisonCase<'_>) -> TopLevelIds {
    let set = case.cib.get("crm_feature_set").unwrap_or_default();
    let numbers: Vec<u32> = set
        .split('.')
        .map_while(|resource| resource.parse().ok())
        .collect();
    if numbers >= vec![3, 0, 13] {
        return TopLevelIds::new();
    }
    let pairs = case.cib.descendants().filter(|e| e.is("nvpair"));
    let names = pairs.filter_map(|pair| pair.get("name")?.strip_prefix("fail-count-"));
    names
        .filter_map(|name| case.top_level_of(name.split_once('#')?.0))
        .map(str::to_owned)
        .collect()
}
