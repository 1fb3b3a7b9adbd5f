//! Tickets, which determine whether this site may run the resources that depend on them.
//! (rules/input §17)

use crate::{
    access::Access,
    clock,
    failure::Failure,
    terms::{CrmExit, text},
    xml::{Element, is_id},
};

/// An attribute to set, or to remove (no value).
pub type TicketAttributeChange = (String, Option<String>);

/// Returns the error for an unknown ticket.
pub fn unknown_ticket_error(id: &str) -> Failure {
    Failure::new(CrmExit::NO_SUCH, format!("No such ticket '{id}'"))
        .with_hint("`crm_ticket --raw` lists the known tickets")
}

/// Returns a ticket's state element.
pub fn state<'a>(root: &'a Element, id: &str) -> Option<&'a Element> {
    root.descend(&["status", "tickets"])?
        .child_by_id("ticket_state", id)
}

/// Returns the value of a ticket attribute.
pub fn get(access: &mut dyn Access, id: &str, name: &str) -> Result<Option<String>, Failure> {
    let root = access.cib()?.into_root();
    let value = state(&root, id).and_then(|state| state.get(name));
    Ok(value.map(str::to_owned))
}

/// Returns the error for a missing ticket attribute.
pub fn missing_attribute_error(id: &str, name: &str) -> Failure {
    Failure::new(
        CrmExit::NO_SUCH,
        format!("ticket {id} has no attribute {name}"),
    )
}

/// Returns the error for a grant without `--force`. The flag is required because another site may
/// hold the ticket.
fn grant_needs_force(id: &str) -> Failure {
    Failure::new(
        CrmExit::INSUFFICIENT_PRIV,
        format!("cannot verify whether ticket {id} is already granted to another site"),
    )
    .with_hint("use --force if it is not granted anywhere else")
}

/// Returns the error for a revocation without `--force`. The flag is required because revoking a
/// ticket can cause fencing.
pub fn revoke_needs_force(id: &str) -> Failure {
    Failure::new(
        CrmExit::INSUFFICIENT_PRIV,
        format!("revoking ticket {id} triggers the loss-policy of the resources that depend on it"),
    )
    .with_hint(format!(
        "see `crm_ticket -t {id} --constraints`; use --standby to stop the resources gracefully \
         first, or --force to revoke anyway"
    ))
}

/// Changes a ticket's attributes. Granting or revoking requires `force`.
pub fn update_attributes(
    access: &mut dyn Access,
    id: &str,
    changes: &[TicketAttributeChange],
    force: bool,
) -> Result<(), Failure> {
    let grants = changes
        .iter()
        .rev()
        .find(|(name, _)| name == "granted")
        .map(|(_, value)| text::is_true(value.as_deref()));
    match grants {
        Some(true) if !force => return Err(grant_needs_force(id)),
        Some(false) if !force => return Err(revoke_needs_force(id)),
        _ => {}
    }
    if let Some((name, _)) = changes.iter().find(|(name, _)| !is_id(name)) {
        return Err(
            Failure::usage(format!("invalid ticket attribute name {name:?}")).with_hint(
                "a name must begin with a letter or _ and contain only letters, digits and . \
                     _ -",
            ),
        );
    }
    let root = access.cib()?.into_root();
    let sets_some = changes.iter().any(|(_, value)| value.is_some());
    if state(&root, id).is_none() && !sets_some {
        return Ok(());
    }
    let mut new = root.clone();
    let tickets = new.child_or_new("status").child_or_new("tickets");
    if !tickets.children().any(|ticket| ticket.id() == Some(id)) {
        tickets.push(Element::new("ticket_state").with("id", id));
    }
    let Some(ticket) = tickets
        .children_mut()
        .find(|ticket| ticket.id() == Some(id))
    else {
        return Err(unknown_ticket_error(id));
    };
    let had = text::is_true(ticket.get("granted"));
    for (name, value) in changes {
        match value {
            Some(value) => ticket.set(name, value),
            None => {
                ticket.unset(name);
            }
        }
    }
    if !had && text::is_true(ticket.get("granted")) {
        ticket.set("last-granted", &clock::wall_s().to_string());
    }
    access.apply_patch(&root, &new).map(|_| ())
}
