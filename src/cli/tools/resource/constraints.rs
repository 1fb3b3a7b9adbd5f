//! `--constraints` and `--stack`: a resource's location and colocation constraints, optionally
//! followed recursively.

use std::collections::BTreeSet;

use crate::{
    failure::Failure,
    ops::facts::{facts_of, require_resource},
    policy::{
        ColIdx, RscIdx,
        causes::Cause,
        constraints::{self, Colocation, Constraints, Location},
        facts::Facts,
    },
    show::{PageEntry, TextPage},
    terms::Role,
    tools::tool::Tool,
    xml::Element,
};

use super::CrmResourceArgs;

/// Prints the constraints.
pub(super) fn show(tool: &mut Tool, options: &CrmResourceArgs) -> Result<(), Failure> {
    let id = options.require_resource()?;
    let cib = tool.access.cib()?;
    let facts = facts_of(&cib);
    let requested = require_resource(&facts, &cib, id)?;
    // Use the top-level resource: constraints usually refer to it rather than to a member.
    let rsc = if options.force {
        requested
    } else {
        facts.top_of(requested)
    };
    let mut walk = ColocationWalk {
        constraints: constraints::read(&facts, cib.root()),
        facts: &facts,
        recursive: options.recursive,
        visited: BTreeSet::new(),
        elements: Vec::new(),
    };
    let mut entries: Vec<PageEntry> = walk.locations(rsc).into_iter().collect();
    // Track visited resources separately for each direction.
    entries.extend(walk.colocations(rsc, false));
    walk.visited.clear();
    entries.extend(walk.colocations(rsc, true));
    for entry in &entries {
        let mut page = TextPage::new();
        page.entry(0, entry);
        tool.line(page.text().trim_end())?;
    }
    tool.element(Element::new("constraints").with_children(walk.elements));
    Ok(())
}

/// A traversal of the colocation graph.
struct ColocationWalk<'a> {
    facts: &'a Facts,
    constraints: Constraints,
    recursive: bool,
    /// Resources that have been visited.
    visited: BTreeSet<RscIdx>,
    /// The XML elements, in the order of the text output.
    elements: Vec<Element>,
}

impl ColocationWalk<'_> {
    fn id(&self, rsc: RscIdx) -> &str {
        self.facts.rscs[rsc].printable_id().as_str()
    }

    fn locations(&mut self, rsc: RscIdx) -> Option<PageEntry> {
        let name = self.id(rsc).to_owned();
        let mut entries = Vec::new();
        // Constraints are applied, and therefore listed, in reverse configuration order.
        for location in self.constraints.locations.iter().rev() {
            // Node health acts like a location constraint but is not a configured one.
            if location.rsc != rsc || matches!(location.cause, Cause::Health { .. }) {
                continue;
            }
            for (node, score) in location.nodes.iter().rev() {
                let node = self.facts.nodes[*node].name.as_str();
                let (id, score) = (shown_id(location), score.to_string());
                entries.push(PageEntry::Item(format!(
                    "Node {node} (score={score}, id={id}, rsc={name})"
                )));
                self.elements.push(
                    Element::new("rsc_location")
                        .with("node", node)
                        .with("rsc", &name)
                        .with("id", id)
                        .with("score", score),
                );
            }
        }
        (!entries.is_empty()).then(|| PageEntry::List("Locations".into(), entries))
    }

    /// Lists the resources that depend on `rsc` through a colocation. With `upward`, lists those on
    /// which `rsc` depends instead.
    fn colocations(&mut self, rsc: RscIdx, upward: bool) -> Option<PageEntry> {
        self.visited.insert(rsc);
        let name = self.id(rsc).to_owned();
        let mut entries = Vec::new();
        for index in self.configured_colocations(rsc, upward) {
            let colocation = self.constraints.colocations[index].clone();
            let other = if upward {
                colocation.primary
            } else {
                colocation.dependent
            };
            self.elements.push(self.element(&colocation));
            let other_name = self.id(other).to_owned();
            if self.visited.contains(&other) {
                entries.push(PageEntry::Item(format!(
                    "{other_name} (id={} - loop)",
                    colocation.id
                )));
                continue;
            }
            let line = format!("{other_name} ({})", notes(&colocation, upward));
            let mut below: Vec<PageEntry> = self.locations(other).into_iter().collect();
            if self.recursive {
                below.extend(self.colocations(other, upward));
            }
            entries.push(PageEntry::Item(line));
            if !below.is_empty() {
                entries.push(PageEntry::List(String::new(), below));
            }
        }
        let title = if upward {
            format!("Resources {name} is colocated with")
        } else {
            format!("Resources colocated with {name}")
        };
        (!entries.is_empty()).then_some(PageEntry::List(title, entries))
    }

    /// Returns the explicitly configured colocations on one side of a resource.
    fn configured_colocations(&self, rsc: RscIdx, upward: bool) -> Vec<ColIdx> {
        let list = if upward {
            &self.constraints.this_with[rsc]
        } else {
            &self.constraints.with_this[rsc]
        };
        let mut list: Vec<ColIdx> = list
            .iter()
            .copied()
            .filter(|index| !self.constraints.colocations[*index].id.starts_with('#'))
            .collect();
        if !upward {
            list.sort_by_key(|index| {
                let dependent = self.constraints.colocations[*index].dependent;
                self.id(dependent).to_owned()
            });
        }
        list
    }

    fn element(&self, colocation: &Colocation) -> Element {
        let role = |role: Role| {
            matches!(role, Role::Promoted | Role::Unpromoted).then(|| role.to_string())
        };
        Element::new("rsc_colocation")
            .with("id", &colocation.id)
            .with("rsc", self.id(colocation.dependent))
            .with("with-rsc", self.id(colocation.primary))
            .with("score", colocation.score.to_string())
            .with("node-attribute", &colocation.node_attribute)
            .with_some("rsc-role", role(colocation.dependent_role))
            .with_some("with-rsc-role", role(colocation.primary_role))
    }
}

/// Returns the displayed id; a rule-based location is listed under its rule's id.
fn shown_id(location: &Location) -> &str {
    match &location.cause {
        Cause::Location {
            rule: Some(rule), ..
        } => rule,
        _ => &location.id,
    }
}

fn notes(colocation: &Colocation, upward: bool) -> String {
    let mut notes = vec![format!("score={}", colocation.score)];
    // Show the role of the primary resource (`with-rsc`), whichever direction is being listed.
    let role = colocation.primary_role;
    let word = if upward { "with" } else { "needs" };
    if matches!(role, Role::Promoted | Role::Unpromoted) {
        notes.push(format!("{word} role={role}"));
    }
    notes.push(format!("id={}", colocation.id));
    notes.join(", ")
}

/// Returns a resource and those that depend on it through colocations, nearest first, without
/// duplicates.
pub(super) fn colocation_dependents(
    facts: &Facts,
    constraints: &Constraints,
    rsc: RscIdx,
) -> Vec<RscIdx> {
    fn add(facts: &Facts, constraints: &Constraints, rsc: RscIdx, out: &mut Vec<RscIdx>) {
        out.push(rsc);
        let mut next: Vec<RscIdx> = constraints.with_this[rsc]
            .iter()
            .map(|index| &constraints.colocations[*index])
            .filter(|colocation| {
                !colocation.id.starts_with('#') && colocation.score > crate::terms::Score::ZERO
            })
            .map(|colocation| colocation.dependent)
            .collect();
        next.sort_by_key(|rsc| facts.rscs[*rsc].id.clone());
        for follower in next {
            if !out.contains(&follower) {
                add(facts, constraints, follower, out);
            }
        }
    }
    let mut out = Vec::new();
    add(facts, constraints, rsc, &mut out);
    out
}
