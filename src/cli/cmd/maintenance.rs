//! `crm maintenance`: switches maintenance mode and runs agent actions manually.

use crate::{
    args::MaintenanceCommand,
    failure::Failure,
    ops::{
        attribute::{self, AttributeLocation},
        facts::facts_of,
        object::AttributeSetKind,
        resource::unknown_resource_error,
        run_agent::{self, AgentTarget, AgentTask},
    },
    shell::Shell,
    show,
    terms::CrmExit,
};

/// Runs a `crm maintenance` subcommand.
pub(crate) fn run(shell: &mut Shell, command: MaintenanceCommand) -> Result<(), Failure> {
    let (id, on) = match command {
        MaintenanceCommand::On { id } => (id, true),
        MaintenanceCommand::Off { id } => (id, false),
        MaintenanceCommand::Action { id, action } => return run_manual_action(shell, &id, &action),
    };
    let value = if on { "true" } else { "false" };
    if let Some(id) = id {
        return super::conflicting_attributes::set_meta(shell, &[id], "maintenance", value);
    }
    set_cluster_maintenance(shell, value)?;
    shell.settle(true)
}

/// Sets cluster-wide maintenance mode.
fn set_cluster_maintenance(shell: &mut Shell, value: &str) -> Result<(), Failure> {
    let name = "maintenance-mode";
    let location = AttributeLocation::new("crm_config", None, AttributeSetKind::Params, None)?;
    let mut found = location.find(shell.cib()?.root());
    found.retain(|pair| pair.name == name);
    for line in attribute::ambiguous_match_lines(name, &found) {
        shell.print_line(&line)?;
    }
    attribute::set(&mut *shell.access, &location, &found, name, None, value)
}

fn run_manual_action(shell: &mut Shell, id: &str, action: &str) -> Result<(), Failure> {
    let cib = shell.cib()?;
    let facts = facts_of(&cib);
    let rsc = facts
        .rsc_named(id)
        .ok_or_else(|| unknown_resource_error(cib.root(), id))?;
    let changes_state = !matches!(action, "monitor" | "validate-all");
    if changes_state && facts.rscs[rsc].flags.managed && !shell.force {
        return Err(Failure::new(
            CrmExit::UNSAFE,
            format!("{id} is managed by the cluster, which would undo this action"),
        )
        .with_hint(format!("run crm maintenance on {id} first, or use crm -F")));
    }
    let task = match action {
        "monitor" => AgentTask::Check,
        "start" => AgentTask::Start,
        "stop" => AgentTask::Stop,
        "promote" => AgentTask::Promote,
        "demote" => AgentTask::Demote,
        _ => AgentTask::Validate,
    };
    run_agent(shell, id, task)
}

/// Runs a resource's agent locally and prints the result.
pub(crate) fn run_agent(shell: &mut Shell, id: &str, task: AgentTask) -> Result<(), Failure> {
    let target = AgentTarget::from_resource(&mut *shell.access, id, task, false)?;
    let result = run_agent::run(target, task, None)?;
    shell.print_line(&show::format_agent_result(&result))?;
    result.result()
}
