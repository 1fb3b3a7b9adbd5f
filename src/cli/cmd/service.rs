//! `crm service`: adds, lists and removes services, and shows their problems.

use crate::{
    access::edit,
    analysis::explain::{ExplainContext, agent_output},
    args::{ServiceArgs, ServiceCommand},
    change::{ChangeRequest, NewService, await_service, describe_failover, remove_service},
    cib::Cib,
    failure::Failure,
    ops::readiness::{find_unit_copies, restore_unit_copies},
    reports::services::{ProblemReport, ServiceHealth, list_problems, list_services},
    shell::Shell,
    terms::{CrmExit, DateTime, span},
    xml::Element,
};

/// Runs a `crm service` subcommand.
pub(crate) fn run(shell: &mut Shell, command: ServiceCommand) -> Result<(), Failure> {
    match command {
        ServiceCommand::Add(args) if args.postgresql => super::database::add(shell, args),
        ServiceCommand::Add(args) => add(shell, args),
        ServiceCommand::List { json } => match list_services(&mut *shell.access)? {
            list if json => shell.print_json(&list),
            list => shell.print_line(&format_services(&list.services)),
        },
        ServiceCommand::Problems { json } => match list_problems(&mut *shell.access)? {
            list if json => shell.print_json(&list),
            list if list.problems.is_empty() => shell.print_line("no problems are on record"),
            list => shell.show(&String::from_iter(list.problems.iter().map(format_problem))),
        },
        ServiceCommand::Remove { name } => {
            let is_group = shell
                .access
                .cib()?
                .section("resources")
                .is_some_and(|it| it.child_by_id("group", &name).is_some());
            for note in remove_service(&mut *shell.access, &name)? {
                shell.note(&note);
            }
            shell.reload_unless_changed();
            shell.print_line(&match is_group {
                true => format!("{name} is removed, and systemd controls its units again"),
                false => format!("{name} is removed, and its data stays on the nodes"),
            })
        }
    }
}

fn add(shell: &mut Shell, args: ServiceArgs) -> Result<(), Failure> {
    let ServiceArgs {
        name,
        units,
        ips,
        bgp,
        check,
        device,
        directory,
        fstype,
        dry_run,
        ..
    } = args;
    let service = NewService {
        name: name.clone(),
        units,
        ips,
        bgp,
        check,
        device,
        directory,
        fstype,
    };
    let (statements, force) = (service.statements()?, shell.force);
    let (old, units) = (shell.access.cib()?, service.units.clone());
    let copies = find_unit_copies(&mut *shell.access, &units);
    let notes = super::commit::submit_quietly(shell, &ChangeRequest::AddService(service), dry_run)?;
    shell.print_line(statements.trim_end())?;
    notes.iter().for_each(|it| shell.warn(it));
    if dry_run {
        return Ok(());
    }
    let new = shell.access.cib()?;
    shell.reload_unless_changed();
    if !shell.access.live() {
        return Ok(());
    }
    let served = await_service(&mut *shell.access, &name).and_then(|node| {
        let failover = match describe_failover(&mut *shell.access, &name) {
            Err(failure) if force => Some(failure.message),
            described => described?,
        };
        Ok(format!(
            "{name} serves on {node}{}",
            failover.map(|it| format!("; {it}")).unwrap_or_default()
        ))
    });
    match served {
        Ok(text) => shell.print_line(&text),
        Err(failure) if failure.exit == CrmExit::ERROR && !force => {
            let context = ExplainContext::load_current(&mut *shell.access)?;
            let outputs = context
                .find_resource(&name)
                .map(|it| agent_output::fetch_failure_output(&mut *shell.access, &context, it));
            shell.note(agent_output::as_text(&outputs.unwrap_or_default()).trim());
            take_back(shell, &name, (&old, &new))?;
            for failure in restore_unit_copies(&mut *shell.access, copies) {
                shell.warn(&failure);
            }
            Err(failure.with_hint(format!("{name} was removed again; correct that and repeat the command, or keep it with --force")))
        }
        Err(failure) => Err(failure),
    }
}

/// Removes a service that has never served, and the options that came with it.
fn take_back(shell: &mut Shell, name: &str, (old, new): (&Cib, &Cib)) -> Result<(), Failure> {
    remove_service(&mut *shell.access, name)?;
    edit(&mut *shell.access, |root| {
        let resources = root.descend(&["configuration", "resources"]);
        // Another service may rely on them by now.
        if resources.is_some_and(Element::has_children) {
            return Ok(());
        }
        let options: &mut Element = root
            .child_or_new("configuration")
            .child_or_new("crm_config");
        if let Some(before) = old
            .section("crm_config")
            .filter(|_| new.section("crm_config") == Some(options))
        {
            *options = before.clone();
        }
        Ok(())
    })
    .map(drop)
}

fn format_services(services: &[ServiceHealth]) -> String {
    let row = |it: &ServiceHealth| {
        let instances = (it.wanted_instances > 1)
            .then(|| format!(" ({} of {})", it.usable_instances, it.wanted_instances));
        let state = format!("{}{}", it.state.as_str(), instances.unwrap_or_default());
        [
            it.name.clone(),
            state,
            it.serving_on.join(","),
            [&it.units[..], &it.ips].concat().join(" "),
        ]
    };
    let heading = ["SERVICE", "STATE", "SERVING ON", "UNITS AND ADDRESSES"].map(str::to_owned);
    let rows = Vec::from_iter(std::iter::once(heading).chain(services.iter().map(row)));
    let [first, second, third] =
        [0, 1, 2].map(|at| rows.iter().map(|it| it[at].len()).max().unwrap_or(0));
    let lines = rows.iter().map(|[name, state, nodes, parts]| {
        format!("{name:first$}  {state:second$}  {nodes:third$}  {parts}")
            .trim_end()
            .to_owned()
    });
    let problems = services.iter().filter_map(|it| it.problem.as_ref());
    let problems = problems.map(|it| format!("\n{}; details: {}", it.latest, it.command));
    Vec::from_iter(lines.chain(problems)).join("\n")
}

fn format_problem(it: &ProblemReport) -> String {
    let end = it.until.as_ref().map_or("open".into(), |until| {
        format!("until {}", DateTime::from_epoch(until.seconds()))
    });
    let mut text = format!(
        "{}, {end} ({}): {}\n",
        DateTime::from_epoch(it.since.seconds()),
        it.severity,
        it.cause
    );
    if it.latest != it.cause {
        text += &format!("  {}\n", it.latest);
    }
    if it.down_ms >= 1_000 {
        text += &format!("  down for {}\n", span::readable(it.down_ms / 1000 * 1000));
    }
    text
}
