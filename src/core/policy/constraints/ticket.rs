//! Tickets (rules/placement §17).

use super::ConstraintReader;
use super::colocation::parse_role as role_of;
use super::set::{self, ConstraintTarget, ResourceSet};
use crate::policy::index::{NodeIdx, RscIdx};
use crate::policy::nvtable::Str;
use crate::terms::Role;
use crate::xml::Element;

/// The `loss-policy`: what happens when a ticket is lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LossPolicy {
    /// Stop the resource.
    Stop,
    /// Demote the resource.
    Demote,
    /// Fence the nodes where the resource is active.
    Fence,
    /// Leave the resource as it is.
    Freeze,
}

/// A resource's dependency on a ticket.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TicketConstraint {
    /// Id of the `rsc_ticket`.
    pub id: Str,
    /// The ticket.
    pub ticket: Str,
    /// The referenced resource (collectives are not expanded here).
    pub rsc: RscIdx,
    /// The role that the constraint is limited to; Unknown means any.
    pub role: Role,
    /// The action to take when the ticket is lost.
    pub policy: LossPolicy,
    /// Whether the ticket is granted now.
    pub granted: bool,
    /// Whether the ticket is in standby now.
    pub standby: bool,
}

/// The immediate effect of a missing ticket on a primitive.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TicketEffect {
    /// Index into `Constraints::tickets`.
    pub constraint: usize,
    /// The primitive.
    pub rsc: RscIdx,
    /// The kind of effect.
    pub kind: TicketEffectKind,
}

/// The kinds of effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TicketEffectKind {
    /// Ban the resource from all nodes.
    Ban,
    /// Make the resource unmanaged and blocked.
    Freeze,
    /// Fence these nodes (with the reason "deadman ticket was lost"). Preceded by a separate `Ban`
    /// effect.
    Fence(Vec<NodeIdx>),
}

/// Reads one `rsc_ticket`. // rules/placement §17
pub(super) fn read(reader: &mut ConstraintReader<'_>, element: &Element) {
    let facts = reader.facts;
    let Some(ticket) = element.get("ticket") else {
        return;
    };
    let mut sets = set::read_all(facts, element);
    if sets.is_empty() {
        let Some(rsc) = element.get("rsc") else {
            return;
        };
        let refs = match set::resolve_target(facts, rsc) {
            None => return reader.warn_unknown_resource(element, rsc),
            Some(ConstraintTarget::Rsc(_)) => vec![rsc.into()],
            Some(ConstraintTarget::Tag(refs)) => refs,
        };
        let mut set = ResourceSet::synthetic(rsc, refs, Some(false));
        set.role = element.get("rsc-role").map(Str::from);
        sets.push(set);
    }
    for set in &sets {
        let Some(role) = role_of(set.role.as_deref()) else {
            return;
        };
        for id in &set.refs {
            let Some(rsc) = facts.rsc_named(id) else {
                return reader.warn_unknown_resource(element, id);
            };
            add_ticket_constraint(reader, element, ticket, rsc, role);
        }
    }
}

fn add_ticket_constraint(
    reader: &mut ConstraintReader<'_>,
    element: &Element,
    ticket: &str,
    rsc: RscIdx,
    role: Role,
) {
    let facts = reader.facts;
    let policy = match element
        .get("loss-policy")
        .map(str::to_ascii_lowercase)
        .as_deref()
    {
        Some("fence") if facts.options.fencing_enabled => LossPolicy::Fence,
        Some("fence" | "stop") => LossPolicy::Stop,
        Some("freeze") => LossPolicy::Freeze,
        Some("demote") => LossPolicy::Demote,
        _ if role == Role::Promoted => LossPolicy::Demote,
        _ => LossPolicy::Stop,
    };
    let state = facts.tickets.get(ticket);
    let constraint = TicketConstraint {
        id: element.get("id").unwrap_or_default().into(),
        ticket: ticket.into(),
        rsc,
        role,
        policy,
        granted: state.is_some_and(|state| state.granted),
        standby: state.is_some_and(|state| state.standby),
    };
    let missing = !constraint.granted || constraint.standby;
    let at = reader.out.tickets.len();
    reader.out.tickets.push(constraint);
    if missing {
        for leaf in facts.leaves(rsc) {
            apply_loss_policy(reader, at, leaf);
        }
    }
}

fn apply_loss_policy(reader: &mut ConstraintReader<'_>, at: usize, rsc: RscIdx) {
    let constraint = &reader.out.tickets[at];
    let resource = &reader.facts.rscs[rsc];
    let promoted_only = constraint.role == Role::Promoted;
    let role_matches = constraint.role == Role::Unknown || constraint.role == resource.role;
    let mut effects = Vec::new();
    if !constraint.granted && !resource.active.is_empty() {
        match constraint.policy {
            LossPolicy::Stop => effects.push(TicketEffectKind::Ban),
            LossPolicy::Demote if !promoted_only => effects.push(TicketEffectKind::Ban),
            LossPolicy::Fence if role_matches => {
                effects.push(TicketEffectKind::Ban);
                effects.push(TicketEffectKind::Fence(resource.active.clone()));
            }
            LossPolicy::Freeze if role_matches => effects.push(TicketEffectKind::Freeze),
            _ => {}
        }
    } else if !promoted_only || constraint.policy == LossPolicy::Stop {
        effects.push(TicketEffectKind::Ban);
    }
    for kind in effects {
        if kind == TicketEffectKind::Freeze {
            reader.frozen.insert(rsc);
        }
        reader.out.ticket_effects.push(TicketEffect {
            constraint: at,
            rsc,
            kind,
        });
    }
}
