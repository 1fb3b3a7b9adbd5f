//! Finds the services that a change would stop although it does not ask for that.

use std::collections::{BTreeMap, BTreeSet};

use systole_protocol::readiness::{FaultKind, NodeFault};

use super::{Objection, ObjectionKind};
use crate::{
    analysis::{
        explain::describe_cycle,
        forecast::{ChangeWarning, outages_caused},
        readiness::summarize_faults,
        takeover::survives_kill,
    },
    cib::Cib,
    clock,
    coordinator::ownership,
    ops::facts::facts_of,
    policy::{self, facts::Facts},
    terms::text,
    xml::Element,
};

/// Objects if the change of the CIB from `old` to `new` adds what can never work, takes a running
/// service down, or has a node fenced. `faults` are what the nodes have found in the changed resources.
pub(super) fn find(
    old: &Element,
    new: &Element,
    faults: &[NodeFault],
    needs_outages: bool,
) -> Option<Objection> {
    let (before, after) = old.child("configuration").zip(new.child("configuration"))?;
    misconfigured(before, faults).or_else(|| {
        (before != after && !only_adds_resources(before, after)).then_some(())?;
        cycle(old, new).or_else(|| needs_outages.then(|| outage(old, new, faults))?)
    })
}

fn outage(old: &Element, new: &Element, faults: &[NodeFault]) -> Option<Objection> {
    let (before, after) = old.child("configuration").zip(new.child("configuration"))?;
    let mut faults = faults.to_vec();
    faults.retain(|(_, it)| it.kind.prevents_start());
    let existing: BTreeMap<&str, &Element> = before
        .descendants()
        .filter_map(|it| Some((it.id()?, it)))
        .collect();
    let mut trial = new.clone();
    let configuration = trial.child_or_new("configuration");
    remove_requested_stops(configuration, &existing);
    let constraints = configuration.child_or_new("constraints");
    constraints.retain_children(|it| !awaits_outside_input(it, after, &existing));
    for (at, (node, fault)) in faults.iter().enumerate() {
        let ban = Element::new("rsc_location").with("id", format!("cannot-start-{at}"));
        let ban = ban.with("rsc", &fault.subject).with("node", node);
        constraints.push(ban.with("score", "-INFINITY"));
    }
    // A change that cannot be simulated is for the daemon to reject.
    let outages = outages_caused(old, &trial, &clock::input_at(clock::wall_s()));
    let describe = |it: &ChangeWarning| match it {
        ChangeWarning::Nowhere { rsc, .. } if !faults.is_empty() => format!("stops {rsc}"),
        other => other.to_string(),
    };
    let mut harms: Vec<String> = outages.iter().flatten().map(describe).collect();
    if harms.is_empty() {
        return None;
    }
    harms.extend(summarize_faults(&faults).into_iter().map(|it| it.text));
    let text = format!("the change {}", harms.join("; "));
    Some(Objection::new(ObjectionKind::Outage, text))
}

/// Such a mistake does harm only later, for example in a move. An existing resource stays editable.
fn misconfigured(before: &Element, faults: &[NodeFault]) -> Option<Objection> {
    let is_new = |id: &str| (before.child("resources")).is_none_or(|it| it.find_id(id).is_none());
    let mut mistakes = faults.iter().map(|it| &it.1);
    let fault = mistakes.find(|it| it.kind == FaultKind::Misconfigured && is_new(&it.subject))?;
    let text = format!(
        "the change misconfigures {}: {}",
        fault.subject, fault.cause
    );
    Some(Objection::new(ObjectionKind::Misconfigured, text))
}

/// Objects to a new `stop-grace` if none of the running services that get it could be killed.
pub(super) fn futile_grace(old: &Element, new: &Element) -> Option<Objection> {
    const NAME: &str = "stop-grace";
    let mut configured = new
        .child("configuration")
        .into_iter()
        .flat_map(Element::descendants);
    if !configured.any(|it| it.get("name") == Some(NAME)) {
        return None;
    }
    let cib = Cib::new(old.clone());
    let (before, after) = (facts_of(&cib), facts_of(&Cib::new(new.clone())));
    let grace = |facts: &Facts, id: &str| {
        let rsc = (facts.rscs.iter()).find(|it| it.xml_id == id && &*it.agent.kind != "IPaddr2")?;
        rsc.meta.get(NAME).map(str::to_owned)
    };
    let affected = Vec::from_iter(ownership::owners(&cib).filter(|it| {
        let id = it.base_resource();
        grace(&after, id).is_some() && grace(&before, id).is_none()
    }));
    let text = format!(
        "{NAME} would have no effect, because a kill may not end {}",
        affected.first()?.base_resource()
    );
    (affected.iter().all(|it| survives_kill(*it))).then(|| Objection {
        remedy: Some("omit it; `crm doctor` says what else would shorten the failover"),
        ..Objection::new(ObjectionKind::Futile, text)
    })
}

/// Running services keep running in an ordering cycle, but could never start again.
fn cycle(old: &Element, new: &Element) -> Option<Objection> {
    let cycle_at_start = |cib: &Element| {
        let constraints = cib.descend(&["configuration", "constraints"])?;
        constraints.child("rsc_order")?;
        let mut stopped = cib.clone();
        for state in stopped.child_or_new("status").children_mut() {
            state.retain_children(|it| !it.is("lrm"));
        }
        let outcome = policy::schedule(&stopped, &clock::input_at(clock::wall_s()));
        describe_cycle(&outcome).map(str::to_owned)
    };
    let cycle = cycle_at_start(new).filter(|_| cycle_at_start(old).is_none())?;
    let text = format!("the change keeps services from starting: {cycle}");
    Some(Objection::new(ObjectionKind::Cycle, text))
}

/// Whether the change only appends resources that compete for no capacity. A script may make
/// thousands of these, and a simulation of each would slow it down.
fn only_adds_resources(old: &Element, new: &Element) -> bool {
    new.children()
        .all(|section| match old.child(section.tag()) {
            Some(former) if section.is("resources") => {
                let mut resources = section.children();
                former.children().all(|it| resources.next() == Some(it))
                    && (resources.flat_map(Element::descendants)).all(|it| !it.is("utilization"))
            }
            former => former == Some(section),
        })
}

/// Removes the new settings whose purpose is to stop or demote what exists already.
fn remove_requested_stops(owner: &mut Element, existing: &BTreeMap<&str, &Element>) {
    let is_new_resource = owner.is("primitive") && !existing.contains_key(owner.id().unwrap_or(""));
    if is_new_resource {
        return;
    }
    owner.retain_children(|pair| {
        let is_new = || pair.id().and_then(|id| existing.get(id).copied()) != Some(pair);
        !(pair.is("nvpair") && requests_stop(pair) && is_new())
    });
    for child in owner.children_mut() {
        remove_requested_stops(child, existing);
    }
}

fn requests_stop(pair: &Element) -> bool {
    let value = pair.get("value").unwrap_or_default();
    match pair.get("name").unwrap_or_default() {
        "target-role" => ["Stopped", "Unpromoted", "Slave"]
            .iter()
            .any(|it| it.eq_ignore_ascii_case(value)),
        "stop-all-resources" | "standby" => text::is_true(Some(value)),
        "clone-max" | "promoted-max" | "master-max" => text::integer(value) == Some(0),
        _ => false,
    }
}

/// Whether a new constraint depends on what no simulation knows: a ticket that is granted next, or
/// the attributes and promotion scores of agents that the same change adds.
fn awaits_outside_input(
    constraint: &Element,
    configuration: &Element,
    existing: &BTreeMap<&str, &Element>,
) -> bool {
    let is_new = |it: &Element| it.id().is_some_and(|id| !existing.contains_key(id));
    if !is_new(constraint) {
        return false;
    }
    let all = configuration.child("resources").into_iter();
    let new_clones: BTreeSet<&str> = (all.flat_map(Element::children))
        .filter(|it| it.is("clone") && is_new(it))
        .filter_map(Element::id)
        .collect();
    constraint.descendants().any(|it| match it.tag() {
        "rsc_ticket" => true,
        "expression" => !new_clones.is_empty() && it.get("attribute") != Some("#uname"),
        _ => {
            let mut values = it.attrs().map(|(_, value)| value);
            values.any(|it| ["Promoted", "Master", "promote"].contains(&it))
                && !new_clones.is_empty()
        }
    })
}

#[cfg(test)]
mod tests {
    use systole_protocol::readiness::Fault;

    use super::*;
    use crate::analysis::forecast::simulate_until_stable;
    use crate::cib::Cib;
    use crate::language::Mode;
    use crate::ops::configuration::{ConfigSession, add_statements};

    fn changed(root: &Element, text: &str) -> Element {
        let mut session = ConfigSession::new(Cib::new(root.clone()));
        add_statements(&mut session.document, text, Mode::Update).unwrap();
        session.changed()
    }

    /// Two nodes that run a group of `vip` and `web`.
    fn running() -> Element {
        let text = "node 1: n1\nnode 2: n2\nproperty stonith-enabled=false\n\
                    primitive vip Dummy\nprimitive web Dummy\ngroup shop vip web";
        let mut root = changed(Cib::empty().root(), text).with("have-quorum", "1");
        for id in ["1", "2"] {
            let state = Element::new("node_state").with("id", id);
            let state = state.with("uname", format!("n{id}")).with("in_ccm", "true");
            let state = state.with("crmd", "online").with("join", "member");
            root.child_or_new("status")
                .push(state.with("expected", "member"));
        }
        let run = simulate_until_stable(&root, &clock::input_at(clock::wall_s())).unwrap();
        assert_eq!(run.ends["web"].len(), 1);
        run.cib
    }

    fn refusal(text: &str, failing_nodes: &[&str]) -> Option<String> {
        let fault = Fault::new(FaultKind::Prerequisite, "vip", "no interface eht0");
        let faults = failing_nodes
            .iter()
            .map(|it| (it.to_string(), fault.clone()));
        let old = running();
        find(&old, &changed(&old, text), &Vec::from_iter(faults), true).map(|it| it.text)
    }

    #[test]
    fn a_stop_that_nobody_asked_for_is_refused() {
        let typo = refusal("primitive vip Dummy params nic=eht0", &["n1", "n2"]).unwrap();
        assert!(
            typo.contains("stops web") && typo.contains("eht0"),
            "{typo}"
        );
        for text in [
            "location l shop rule -inf: not_defined pingd",
            "property symmetric-cluster=false",
            "order cycle Mandatory: web vip",
            "primitive new Dummy meta target-role=Stopped\ngroup shop new vip web",
        ] {
            assert!(refusal(text, &[]).is_some(), "{text}");
        }
    }

    #[test]
    fn only_a_new_resource_is_refused_for_being_misconfigured() {
        let old = running();
        let new = changed(&old, "primitive twin Dummy");
        let is_refused = |id: &str| {
            let fault = Fault::new(FaultKind::Misconfigured, id, "web also manages nginx");
            find(&old, &new, &[("n1".into(), fault)], true).is_some()
        };
        assert!(is_refused("twin") && !is_refused("web"));
    }

    #[test]
    fn stopped_resource_is_checked_again_when_others_come_to_depend_on_it() {
        let old = changed(&running(), "primitive late Dummy");
        let tied = |text| {
            let new = changed(&old, text);
            let configuration = new.child("configuration").unwrap();
            Vec::from_iter(crate::analysis::readiness::newly_tied(&old, configuration))
        };
        assert_eq!(tied("group shop vip late web"), ["late"]);
        assert_eq!(tied("colocation c inf: shop late"), ["late"]);
        assert!(tied("location l late 10: n1").is_empty());
    }

    #[test]
    fn requested_stops_moves_and_restarts_are_allowed() {
        assert_eq!(
            refusal("primitive vip Dummy params nic=eth1", &["n2"]),
            None
        );
        for text in [
            "primitive vip Dummy meta target-role=Stopped",
            "property stop-all-resources=true",
            "location l shop -inf: n1",
            "rsc_ticket t site: shop",
            "primitive ping Dummy\nclone pings ping\nlocation l shop rule -inf: not_defined pingd",
        ] {
            assert_eq!(refusal(text, &[]), None, "{text}");
        }
    }
}
