//! `crm cib`: the configuration history, which every node stores, and rollback.

use crate::{
    args::CibCommand,
    cib,
    failure::Failure,
    language::SecretMasker,
    ops::config_history::{configuration_after, fetch_entries, fetch_entry},
    raft::HistoryEntry,
    reports::changes::ChangeReport,
    rpc::AdminRequest,
    shell::Shell,
    show::changes::{NO_DIFFERENCE, line, masked_diff, masked_text},
    xml::{Element, Limits, parse, write},
};

use super::shadow;

/// Runs a `crm cib` subcommand.
pub fn run(shell: &mut Shell, command: CibCommand) -> Result<(), Failure> {
    match command {
        CibCommand::Log { last, json } => log(shell, last, json),
        CibCommand::Show {
            number,
            xml,
            full,
            json,
        } => {
            let entry = fetch_entry(&mut *shell.access, number)?;
            if json {
                let secrets = shell.access.secrets()?;
                shell.print_json(&ChangeReport::new(&entry, &secrets))
            } else {
                show(shell, &entry, xml, full)
            }
        }
        CibCommand::Diff {
            from: None, xml, ..
        } => shadow::diff(shell, xml),
        CibCommand::Diff {
            from: Some(from),
            to,
            xml,
        } => diff(shell, from, to, xml),
        CibCommand::New { name, words } => shadow::create_shadow(shell, &name, &words),
        CibCommand::Use { name } => shadow::switch_cib(shell, name.as_deref()),
        CibCommand::Commit { name, how } => shadow::commit(shell, name.as_deref(), &how),
        CibCommand::Reset { name } => shadow::reset(shell, name.as_deref()),
        CibCommand::Delete { names } => shadow::delete(shell, &names),
        CibCommand::List => shadow::list(shell),
        CibCommand::Import { input, name } => shadow::import(shell, &input, name.as_deref()),
        CibCommand::Rollback { number, how } => super::undo::roll_back(shell, number, &how),
        CibCommand::Undo(undo) => super::undo::run(shell, &undo),
    }
}

fn log(shell: &mut Shell, last: usize, json: bool) -> Result<(), Failure> {
    let entries = fetch_entries(&mut *shell.access, AdminRequest::Log { last })?;
    if json {
        let secrets = shell.access.secrets()?;
        let reports = Vec::from_iter(entries.iter().map(|it| ChangeReport::new(it, &secrets)));
        return shell.print_json(&reports);
    }
    if entries.is_empty() {
        return shell.print_line("no changes are recorded");
    }
    for entry in &entries {
        shell.print_line(&line(entry))?;
    }
    Ok(())
}

fn show(shell: &mut Shell, entry: &HistoryEntry, xml: bool, full: bool) -> Result<(), Failure> {
    let secrets = shell.access.secrets()?;
    if full {
        let configuration = configuration_after(entry)?;
        return shell.print_line(&if xml {
            write::pretty(&secrets.masked(&configuration))
        } else {
            masked_text(&secrets, &configuration)
        });
    }
    shell.print_line(&line(entry))?;
    let before = match entry.number {
        0 | 1 => None,
        // The previous entry may have been pruned.
        number => self::fetch_entry(&mut *shell.access, number - 1).ok(),
    };
    let configurations = before.as_ref().and_then(|before| {
        Some((
            configuration_after(before).ok()?,
            configuration_after(entry).ok()?,
        ))
    });
    match (configurations, &entry.patch) {
        (Some((old, new)), _) if !xml => shell.print_line(&masked_diff(&secrets, &old, &new)),
        (_, Some(patch)) => shell.print_line(&pretty_xml(&secrets, patch)),
        (_, None) => shell
            .print_line("the diff of this change is not stored: it was too large or is too old"),
    }
}

fn pretty_xml(secrets: &SecretMasker, patch: &str) -> String {
    match parse(patch.as_bytes(), &Limits::STORED) {
        Ok(element) => write::pretty(&secrets.masked(&element)),
        Err(why) => format!(
            "the diff of this change can't be read ({why}); --full prints the resulting \
             configuration"
        ),
    }
}

fn diff(shell: &mut Shell, from: u64, to: Option<u64>, xml: bool) -> Result<(), Failure> {
    let old = configuration_after(&fetch_entry(&mut *shell.access, from)?)?;
    let new = match to {
        Some(number) => configuration_after(&fetch_entry(&mut *shell.access, number)?)?,
        None => {
            let cib = shell.cib()?;
            cib.configuration()
                .cloned()
                .unwrap_or_else(|| Element::new("configuration"))
        }
    };
    if old == new {
        return shell.print_line(NO_DIFFERENCE);
    }
    if !xml {
        let secrets = shell.access.secrets()?;
        return shell.print_line(&masked_diff(&secrets, &old, &new));
    }
    print_patch(shell, old, new)
}

/// Prints the difference as an XML patch.
pub(super) fn print_patch(shell: &mut Shell, old: Element, new: Element) -> Result<(), Failure> {
    let secrets = shell.access.secrets()?;
    let wrap_in_cib = |configuration: Element| Element::new("cib").with_child(configuration);
    let patch = cib::patch::diff(&wrap_in_cib(old), &wrap_in_cib(new)).without_versions();
    shell.print_line(&write::pretty(&secrets.masked(&patch.to_element())))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Element {
        parse(text, &Limits::CIB).expect("well-formed")
    }

    #[test]
    fn diff_is_shown_in_crm_syntax() {
        let configuration = read(
            "<configuration><resources><primitive id='d' class='ocf' provider='systole' type='Dummy'/></resources></configuration>",
        );
        let diff = masked_diff(
            &SecretMasker::default(),
            &read("<configuration/>"),
            &configuration,
        );
        assert!(diff.contains("+primitive d ocf:systole:Dummy"), "{diff}");
    }
}
