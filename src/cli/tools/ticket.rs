//! `crm_ticket`: manages tickets, which determine whether this site may run the resources that
//! depend on them. (rules/input §17)

use std::collections::BTreeMap;

use crate::{
    clock,
    failure::Failure,
    ops::facts::facts_of,
    ops::ticket,
    policy::{NvTable, facts::Ticket},
    show::xml::ticket_element,
    terms::{CrmExit, DateTime, text},
    tools::{
        option_scope::warn_about_unused,
        options::{OptionParser, help, version},
        tool::Tool,
    },
    xml::{Element, write},
};

const OPTIONS: &[(char, &str, bool)] = &[
    ('h', "help", false),
    ('$', "version", false),
    ('V', "verbose", false),
    ('Q', "quiet", false),
    ('l', "info", false),
    ('L', "details", false),
    ('w', "raw", false),
    ('q', "query-xml", false),
    ('c', "constraints", false),
    ('g', "grant", false),
    ('r', "revoke", false),
    ('s', "standby", false),
    ('a', "activate", false),
    ('G', "get-attr", true),
    ('S', "set-attr", true),
    ('D', "delete-attr", true),
    ('C', "cleanup", false),
    ('v', "attr-value", true),
    ('d', "default", true),
    ('f', "force", false),
    ('t', "ticket", true),
    ('n', "set-name", true),
    ('i', "nvpair", true),
    ('\0', "output-as", true),
];

#[derive(Debug, Default)]
struct TicketArgs {
    ticket: Option<String>,
    /// The query command, or `cleanup`; `None` for changes.
    command: Option<&'static str>,
    get: String,
    default: Option<String>,
    /// The attribute changes, in order.
    changes: Vec<ticket::TicketAttributeChange>,
    force: bool,
}

/// Runs `crm_ticket`.
pub fn run(tool: &mut Tool, args: &[String]) -> Result<(), Failure> {
    let Some(options) = parse_args(tool, args)? else {
        return Ok(());
    };
    match options.command {
        Some(command @ ("info" | "details" | "raw")) => list(tool, command, &options),
        Some("query-xml") => query(tool, options.ticket.as_deref()),
        Some("constraints") => constraints(tool, options.ticket.as_deref()),
        Some("get-attr") => get(tool, &options),
        Some("cleanup") => cleanup(tool, &options),
        _ if options.changes.is_empty() => {
            Err(Failure::usage("Must supply a command").with_hint("see --help"))
        }
        _ => {
            let id = require_ticket_id(&options, CrmExit::USAGE)?;
            ticket::update_attributes(&mut *tool.access, id, &options.changes, options.force)
        }
    }
}

fn parse_args(tool: &mut Tool, args: &[String]) -> Result<Option<TicketArgs>, Failure> {
    let mut parser = OptionParser::new(OPTIONS, args);
    let mut options = TicketArgs::default();
    // `--set-attr` and `--attr-value` form a pair, in either order.
    let (mut pending_name, mut pending_value) = (None::<String>, None::<String>);
    while let Some((name, value)) = parser.next()? {
        let mut set = |name: &str, value: &str| {
            options
                .changes
                .push((name.to_owned(), Some(value.to_owned())));
        };
        match name {
            "help" => {
                help(tool, "crm_ticket", "query and change tickets", OPTIONS)?;
                return Ok(None);
            }
            "version" => {
                version(tool)?;
                return Ok(None);
            }
            "info" | "details" | "raw" | "query-xml" | "constraints" | "cleanup" => {
                options.command = Some(name);
            }
            "get-attr" => {
                options.command = Some(name);
                options.get = value;
            }
            "grant" => set("granted", "true"),
            "revoke" => set("granted", "false"),
            "standby" => set("standby", "true"),
            "activate" => set("standby", "false"),
            "set-attr" => {
                if let Some(name) = pending_name.replace(value) {
                    return Err(missing_value_error(&name));
                }
            }
            "attr-value" => pending_value = Some(value),
            "delete-attr" => options.changes.push((value, None)),
            "default" => options.default = Some(value),
            "force" => options.force = true,
            "ticket" => options.ticket = Some(value),
            "output-as" => tool.set_output_format(&value)?,
            "output-to" => tool.redirect_output(&value)?,
            _ => {}
        }
        if pending_value.is_some()
            && let Some(name) = pending_name.take()
        {
            options.changes.push((name, pending_value.take()));
        }
    }
    // A query or a cleanup takes precedence over changes. Several changes can be combined.
    let changes = [
        "grant",
        "revoke",
        "standby",
        "activate",
        "set-attr",
        "delete-attr",
    ];
    let mut commands = parser.given().to_vec();
    commands.retain(|name| {
        options
            .command
            .map_or(changes.contains(name), |it| it == *name)
    });
    if !commands.is_empty() {
        warn_about_unused(tool, "crm_ticket", &commands, &parser);
    }
    match pending_name {
        Some(name) => Err(missing_value_error(&name)),
        None => Ok(Some(options)),
    }
}

fn missing_value_error(name: &str) -> Failure {
    Failure::usage(format!("Must supply value with -v for -S {name}")).with_hint("specify -v VALUE")
}

fn require_ticket_id(options: &TicketArgs, exit: CrmExit) -> Result<&str, Failure> {
    options.ticket.as_deref().ok_or_else(|| {
        Failure::new(exit, "Must supply ticket ID with -t").with_hint("specify -t TICKET")
    })
}

/// Returns the tickets that have a state or are referenced by a constraint.
fn known_tickets(tool: &mut Tool) -> Result<BTreeMap<String, Ticket>, Failure> {
    let cib = tool.access.cib()?;
    let mut known: BTreeMap<String, Ticket> = facts_of(&cib)
        .tickets
        .iter()
        .map(|(id, ticket)| (id.to_string(), ticket.clone()))
        .collect();
    for constraint in ticket_constraints(cib.root(), None) {
        let id = constraint.get("ticket").unwrap_or_default();
        known.entry(id.to_owned()).or_insert_with(|| Ticket {
            last_granted: -1,
            state: NvTable::new(),
            ..Ticket::default()
        });
    }
    Ok(known)
}

fn list(tool: &mut Tool, command: &str, options: &TicketArgs) -> Result<(), Failure> {
    let mut tickets = known_tickets(tool)?;
    if let Some(id) = &options.ticket {
        let ticket = tickets
            .remove(id)
            .ok_or_else(|| ticket::unknown_ticket_error(id))?;
        tickets = BTreeMap::from([(id.clone(), ticket)]);
    }
    if tickets.is_empty() {
        return Ok(());
    }
    for (id, ticket) in &tickets {
        let line = match command {
            "raw" => id.clone(),
            _ => format_ticket(id, ticket, command == "details"),
        };
        tool.line(&line)?;
    }
    let elements = tickets
        .iter()
        .map(|(id, ticket)| ticket_element(id, ticket));
    tool.element(Element::new("tickets").with_children(elements));
    Ok(())
}

/// Formats a ticket as `A  granted [standby] last-granted="..."`. All attributes are included if
/// details are requested.
fn format_ticket(id: &str, ticket: &Ticket, details: bool) -> String {
    let mut line = format!(
        "{id}\t{}{}",
        if ticket.granted { "granted" } else { "revoked" },
        if ticket.standby { " [standby]" } else { "" }
    );
    let date = (ticket.last_granted >= 0).then(|| {
        let offset_s = clock::utc_offset_s(ticket.last_granted);
        DateTime::from_epoch(ticket.last_granted)
            .at_offset(offset_s)
            .ctime()
    });
    if details {
        let mut parts: Vec<String> = ticket
            .state
            .iter()
            .filter(|(name, _)| date.is_none() || *name != "last-granted")
            .map(|(name, value)| format!("{name}={value}"))
            .collect();
        parts.extend(date.map(|date| format!("last-granted='{date}'")));
        if !parts.is_empty() {
            line.push_str(&format!("\t({})", parts.join(", ")));
        }
    } else if let Some(date) = date {
        line.push_str(&format!(" last-granted=\"{date}\""));
    }
    line
}

fn query(tool: &mut Tool, id: Option<&str>) -> Result<(), Failure> {
    let root = tool.access.cib()?.into_root();
    let all = root.descend(&["status", "tickets"]);
    let (shown, states): (&Element, Vec<&Element>) = match (id, all) {
        (Some(id), _) => ticket::state(&root, id).map(|found| (found, vec![found])),
        (None, all) => all.map(|all| (all, all.children_named("ticket_state").collect())),
    }
    .ok_or_else(|| {
        Failure::new(
            CrmExit::NO_SUCH,
            match id {
                Some(id) => format!("Could not query ticket XML: ticket {id} has no state"),
                None => "Could not query ticket XML: no ticket has a state".to_owned(),
            },
        )
    })?;
    tool.line("State XML:\n")?;
    tool.line(write::pretty(shown).trim_end())?;
    let tickets = states.into_iter().map(|state| {
        let mut ticket = state.clone();
        ticket.set_tag("ticket");
        ticket
    });
    tool.element(Element::new("tickets").with_children(tickets));
    Ok(())
}

fn ticket_constraints<'a>(root: &'a Element, id: Option<&str>) -> Vec<&'a Element> {
    root.descend(&["configuration", "constraints"])
        .into_iter()
        .flat_map(|all| all.children_named("rsc_ticket"))
        .filter(|found| found.has("ticket") && (id.is_none() || found.get("ticket") == id))
        .collect()
}

fn constraints(tool: &mut Tool, id: Option<&str>) -> Result<(), Failure> {
    let root = tool.access.cib()?.into_root();
    let found = ticket_constraints(&root, id);
    let Some(first) = found.first() else {
        return Err(Failure::new(
            CrmExit::NO_SUCH,
            format!(
                "Could not show ticket constraints: nothing depends on {}",
                id.map_or("a ticket".to_owned(), |id| format!("ticket {id}"))
            ),
        ));
    };
    tool.line("Constraints XML:\n")?;
    if found.len() == 1 {
        tool.line(write::pretty(first).trim_end())?;
    } else {
        let all = Element::new("xpath-query").with_children(found.iter().copied().cloned());
        tool.line(write::pretty(&all).trim_end())?;
    }
    let mut by_ticket: BTreeMap<&str, Vec<Element>> = BTreeMap::new();
    let mut resources: Vec<&str> = Vec::new();
    for constraint in &found {
        let ticket = constraint.get("ticket").unwrap_or_default();
        by_ticket
            .entry(ticket)
            .or_default()
            .push((*constraint).clone());
        let members = constraint
            .descendants()
            .filter(|element| element.is("resource_ref"))
            .filter_map(Element::id);
        for rsc in constraint.get("rsc").into_iter().chain(members) {
            if !resources.contains(&rsc) {
                resources.push(rsc);
            }
        }
    }
    let tickets = by_ticket.into_iter().map(|(id, constraints)| {
        let constraints = Element::new("constraints").with_children(constraints);
        Element::new("ticket")
            .with("id", id)
            .with_child(constraints)
    });
    let resources = resources
        .into_iter()
        .map(|id| Element::new("resource").with("id", id));
    tool.element(Element::new("tickets").with_children(tickets));
    tool.element(Element::new("resources").with_children(resources));
    Ok(())
}

fn get(tool: &mut Tool, options: &TicketArgs) -> Result<(), Failure> {
    // Quirk: a query without a ticket fails as not found, not as a usage error.
    let id = require_ticket_id(options, CrmExit::NO_SUCH)?;
    let value = ticket::get(&mut *tool.access, id, &options.get)?;
    let value = value.or_else(|| options.default.clone());
    let value = value.ok_or_else(|| ticket::missing_attribute_error(id, &options.get))?;
    tool.line(&value)?;
    let attribute = Element::new("attribute")
        .with("name", &options.get)
        .with("value", &value);
    let ticket = Element::new("ticket").with("id", id).with_child(attribute);
    tool.element(Element::new("tickets").with_child(ticket));
    Ok(())
}

fn cleanup(tool: &mut Tool, options: &TicketArgs) -> Result<(), Failure> {
    let id = require_ticket_id(options, CrmExit::USAGE)?;
    let root = tool.access.cib()?.into_root();
    let Some(found) = ticket::state(&root, id) else {
        // With --force, cleaning up a missing ticket succeeds.
        return if options.force {
            tool.line(&format!("Cleaned up {id}"))
        } else {
            Err(ticket::unknown_ticket_error(id))
        };
    };
    if text::is_true(found.get("granted")) && !options.force {
        return Err(ticket::revoke_needs_force(id));
    }
    let mut new = root.clone();
    let tickets = new.child_or_new("status").child_or_new("tickets");
    tickets.retain_children(|ticket| !(ticket.is("ticket_state") && ticket.id() == Some(id)));
    tool.access.apply_patch(&root, &new)?;
    tool.line(&format!("Cleaned up {id}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ticket(attributes: &[(&str, &str)]) -> Ticket {
        let mut state = NvTable::new();
        for (name, value) in attributes {
            state.set(*name, *value);
        }
        Ticket {
            granted: text::is_true(state.get("granted")),
            standby: text::is_true(state.get("standby")),
            last_granted: state
                .get("last-granted")
                .and_then(text::integer)
                .unwrap_or(-1),
            state,
        }
    }

    #[test]
    fn details_list_every_attribute() {
        assert_eq!(format_ticket("A", &ticket(&[]), true), "A\trevoked");
        let standby = ticket(&[("standby", "false")]);
        assert_eq!(
            format_ticket("A", &standby, true),
            "A\trevoked\t(standby=false)"
        );
        assert_eq!(format_ticket("A", &standby, false), "A\trevoked");
        let granted = ticket(&[("granted", "true"), ("standby", "true"), ("a", "b")]);
        let expected = "A\tgranted [standby]\t(granted=true, standby=true, a=b)";
        let found = format_ticket("A", &granted, true);
        for part in ["granted=true", "standby=true", "a=b"] {
            assert!(found.contains(part), "{found}");
        }
        assert_eq!(found.len(), expected.len());
    }

    #[test]
    fn finds_stateless_ticket_through_its_constraint() {
        let text = "<cib><configuration><constraints><rsc_ticket id='c' rsc='r' ticket='B'/>\
                    <rsc_ticket id='d' rsc='s' ticket='C'/></constraints></configuration></cib>";
        let root = crate::xml::parse(text, &crate::xml::Limits::CIB).unwrap();
        assert_eq!(ticket_constraints(&root, None).len(), 2);
        assert_eq!(ticket_constraints(&root, Some("B"))[0].id(), Some("c"));
        assert!(ticket_constraints(&root, Some("A")).is_empty());
    }
}
