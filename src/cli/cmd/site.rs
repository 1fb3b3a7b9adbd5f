//! `crm site`: the tickets of this site.

use crate::{args::SiteCommand, failure::Failure, ops::ticket, shell::Shell};

/// Runs a `crm site` subcommand.
pub(crate) fn run(shell: &mut Shell, command: &SiteCommand) -> Result<(), Failure> {
    let SiteCommand::Ticket { what, ticket: id } = command;
    let change = |name: &str, value: Option<&str>| (name.to_owned(), value.map(str::to_owned));
    let change = match what.as_str() {
        "grant" => change("granted", Some("true")),
        "revoke" => change("granted", Some("false")),
        "delete" => change("granted", None),
        "standby" => change("standby", Some("true")),
        "activate" => change("standby", Some("false")),
        "time" => return print_ticket_attribute(shell, id, "last-granted"),
        _ => return print_ticket_attribute(shell, id, "granted"),
    };
    ticket::update_attributes(&mut *shell.access, id, &[change], shell.force)?;
    shell.settle(true)
}

fn print_ticket_attribute(shell: &mut Shell, id: &str, name: &str) -> Result<(), Failure> {
    let value = ticket::get(&mut *shell.access, id, name)?;
    let value = value.ok_or_else(|| ticket::missing_attribute_error(id, name))?;
    shell.print_line(&value)?;
    shell.settle(true)
}
