//! Constraints read from the configuration, with resource sets expanded, plus the implicit
//! constraints.
//! Inputs: `Facts` and the `<constraints>` section.
//! Outputs: `Constraints`: locations, colocations, orderings and tickets, with their source ids.
//! Side effects: none (pure).

pub mod colocation;
mod implicit;
pub mod location;
pub mod ordering;
mod set;
pub mod ticket;

use std::collections::BTreeSet;

pub use colocation::Colocation;
pub use location::{Location, RoleFilter};
pub use ordering::{EdgeKinds, Gate, GateIdx, OrderEnd, OrderItem, Ordering};
pub use ticket::{TicketConstraint, TicketEffect};

use super::causes::Warning;
use super::facts::Facts;
use super::index::{ColIdx, IdxVec, RscIdx};
use super::task::TaskTable;
use crate::xml::Element;

/// All constraints: the result of step 2 of the scheduler. Immutable once the next step starts.
#[derive(Debug, Default)]
pub struct Constraints {
    /// Location constraints in order of creation: those from node health first, then the configured
    /// ones. They are applied in reverse order (rules/placement §6.3).
    pub locations: Vec<Location>,
    /// Colocations (rules/placement §7.5, §8).
    pub colocations: IdxVec<ColIdx, Colocation>,
    /// For each resource, the colocations in which it is the dependent, sorted by `storage_order`
    /// (rules/placement §7.5).
    pub this_with: IdxVec<RscIdx, Vec<ColIdx>>,
    /// For each resource, the colocations in which it is the primary, sorted by `storage_order`.
    pub with_this: IdxVec<RscIdx, Vec<ColIdx>>,
    /// Orderings in order of creation. The configured orderings come first, in document order. The
    /// implicit orderings follow, in resource list order. Each ordering is followed by its
    /// migration equivalents (rules/actions §8.1, §8.7, §9, §10).
    pub orderings: Vec<OrderItem>,
    /// The tasks that the orderings refer to.
    pub tasks: TaskTable,
    /// Pseudo-actions of "one or more" orderings (rules/actions §10.2, §10.3).
    pub gates: IdxVec<GateIdx, Gate>,
    /// Ticket constraints (rules/placement §17).
    pub tickets: Vec<TicketConstraint>,
    /// Effects of missing tickets, in order; assignment applies them first (rules/placement §17).
    pub ticket_effects: Vec<TicketEffect>,
    /// Bans implied by launchers and connections. They are applied in order, after the other node
    /// criteria (`assign/criteria.rs`) and before assignment (rules/placement §8).
    pub implicit_bans: Vec<ImplicitBan>,
    /// Configuration problems found while reading.
    pub warnings: Vec<Warning>,
}

/// An implicit ban (rules/placement §8 "Primitive r"). Changes only existing table entries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ImplicitBan {
    /// Bans the resource from every Pacemaker Remote node that has a connection resource. The ban
    /// is used for connections, for fence devices, and for resources that launch a guest node.
    NotOnRemote(RscIdx),
    /// The resource runs on the connection's node; every other node is banned.
    OnlyOn {
        /// The resource.
        rsc: RscIdx,
        /// The connection whose node the resource must run on.
        connection: RscIdx,
    },
}

/// Estimated number of orderings per resource. Used to preallocate and avoid repeated copying.
const ORDERINGS_PER_RESOURCE: usize = 16;

/// Reads the constraints of a CIB. // rules/placement §1.1 points 2, 3 and 5
#[must_use]
pub fn read(facts: &Facts, cib: &Element) -> Constraints {
    let lists = || IdxVec::from_fn(facts.rscs.len(), |_| Vec::new());
    let out = Constraints {
        this_with: lists(),
        with_this: lists(),
        orderings: Vec::with_capacity(ORDERINGS_PER_RESOURCE * facts.rscs.len()),
        ..Constraints::default()
    };
    let mut reader = ConstraintReader {
        facts,
        out,
        frozen: BTreeSet::new(),
    };
    location::add_health_locations(&mut reader);
    let configured = cib.descend(&["configuration", "constraints"]);
    for element in configured
        .into_iter()
        .flat_map(|configured| configured.children())
    {
        if element.get("id").is_none() {
            reader.warn(format!(
                "a {} has no id: add an id attribute",
                element.tag()
            ));
            continue;
        }
        reader.warn_instance_attributes(element);
        match element.tag() {
            "rsc_location" => location::read(&mut reader, element),
            "rsc_colocation" => colocation::read(&mut reader, element),
            "rsc_order" => ordering::read(&mut reader, element),
            "rsc_ticket" => ticket::read(&mut reader, element),
            _ => {}
        }
    }
    for &rsc in &facts.top {
        implicit::add_for_resource(&mut reader, rsc);
    }
    reader.out
}

/// State for building `Constraints`.
struct ConstraintReader<'a> {
    facts: &'a Facts,
    out: Constraints,
    /// Resources made unmanaged by a ticket before the implicit constraints are created
    /// (rules/placement §8, §17).
    frozen: BTreeSet<RscIdx>,
}

impl ConstraintReader<'_> {
    fn warn(&mut self, text: String) {
        self.out.warnings.push(Warning {
            text,
            invalid: false,
        });
    }

    /// Warns about the attributes with which old versions of Pacemaker named one clone instance.
    fn warn_instance_attributes(&mut self, element: &Element) {
        let (tag, id) = (element.tag(), element.get("id").unwrap_or_default());
        for (name, _) in element.attrs() {
            if name.ends_with("-instance") {
                self.warn(format!(
                    "{tag} `{id}`: {name} has no effect; the constraint applies to all instances"
                ));
            }
        }
    }

    fn warn_unknown_resource(&mut self, element: &Element, id: &str) {
        let (tag, own) = (element.tag(), element.get("id").unwrap_or_default());
        self.warn(format!(
            "{tag} `{own}` refers to `{id}`, which is not a resource, tag or template"
        ));
    }
}

#[cfg(test)]
mod tests;
