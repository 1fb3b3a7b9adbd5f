//! `crm maintenance`: switches maintenance mode and runs agent actions manually.

use crate::{
    args::Maintenance,
    failure::Failure,
    ops::{
        attribute::{self, Place},
        facts::facts_of,
        object::Set,
        resource::no_resource,
        run_agent::{self, Subject, Task},
    },
    shell::Shell,
    show,
    terms::CrmExit,
};

/// Runs a `crm maintenance` subcommand.
pub(crate) fn run(shell: &mut Shell, command: Maintenance) -> Result<(), Failure> {
    let (id, on) = match command {
        Maintenance::On { id } => (id, true),
        Maintenance::Off { id } => (id, false),
        Maintenance::Action { id, action } => return by_hand(shell, &id, &action),
    };
    let value = if on { "true" } else { "false" };
    if let Some(id) = id {
        return super::conflicting_attributes::set_meta(shell, &[id], "maintenance", value);
    }
    whole(shell, value)?;
    shell.settle(true)
}

/// Sets cluster-wide maintenance mode.
fn whole(shell: &mut Shell, value: &str) -> Result<(), Failure> {
    let name = "maintenance-mode";
    let place = Place::new("crm_config", None, Set::Params, None)?;
    let mut found = place.find(shell.cib()?.root());
    found.retain(|pair| pair.name == name);
    for line in attribute::doubles(name, &found) {
        shell.say(&line)?;
    }
    attribute::set(&mut *shell.access, &place, &found, name, None, value)
}

fn by_hand(shell: &mut Shell, id: &str, action: &str) -> Result<(), Failure> {
    let cib = shell.cib()?;
    let facts = facts_of(&cib);
    let rsc = facts
        .rsc_named(id)
        .ok_or_else(|| no_resource(cib.root(), id))?;
    let changes = !matches!(action, "monitor" | "validate-all");
    if changes && facts.rscs[rsc].flags.managed && !shell.force {
        return Err(Failure::new(
            CrmExit::UNSAFE,
            format!("{id} is managed by the cluster, which would undo this action"),
        )
        .cure(format!("crm maintenance on {id} first, or crm -F")));
    }
    let task = match action {
        "monitor" => Task::Check,
        "start" => Task::Start,
        "stop" => Task::Stop,
        "promote" => Task::Promote,
        "demote" => Task::Demote,
        _ => Task::Validate,
    };
    run_agent(shell, id, task)
}

/// Runs a resource's agent locally and prints the result.
pub(crate) fn run_agent(shell: &mut Shell, id: &str, task: Task) -> Result<(), Failure> {
    let subject = Subject::resource(&mut *shell.access, id, task, false)?;
    let ran = run_agent::run(subject, task, None)?;
    shell.say(&show::by_hand(&ran))?;
    ran.result()
}
