//! `crm site`: the tickets of this site.

use crate::{args::Site, failure::Failure, ops::ticket, shell::Shell};

/// Runs a `crm site` subcommand.
pub(crate) fn run(shell: &mut Shell, command: &Site) -> Result<(), Failure> {
    let Site::Ticket { what, ticket: id } = command;
    let change = |name: &str, value: Option<&str>| (name.to_owned(), value.map(str::to_owned));
    let change = match what.as_str() {
        "grant" => change("granted", Some("true")),
        "revoke" => change("granted", Some("false")),
        "delete" => change("granted", None),
        "standby" => change("standby", Some("true")),
        "activate" => change("standby", Some("false")),
        "time" => return tell(shell, id, "last-granted"),
        _ => return tell(shell, id, "granted"),
    };
    ticket::change(&mut *shell.access, id, &[change], shell.force)?;
    shell.settle(true)
}

fn tell(shell: &mut Shell, id: &str, name: &str) -> Result<(), Failure> {
    let value = ticket::get(&mut *shell.access, id, name)?;
    let value = value.ok_or_else(|| ticket::no_attribute(id, name))?;
    shell.say(&value)?;
    shell.settle(true)
}
