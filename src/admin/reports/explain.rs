//! Explanations of resources, nodes and transitions, looked up by name as in `crm explain`.

use std::path::Path;

use crate::{
    access::{self, Access},
    analysis::explain::{
        ExplainContext, agent_output, node, resource, transition,
        types::{NodeExplanation, ResourceExplanation, TransitionExplanation},
    },
    cib::Cib,
    decode,
    failure::Failure,
    ops::{resource::unknown_resource_error, transition_archive},
    scheduler_inputs,
    terms::CrmExit,
    xml::Limits,
};

/// Explains the placement of each primitive of a resource. If `only` names a node, explains why the
/// primitive is not on that node.
pub fn explain_resource(
    access: &mut dyn Access,
    id: &str,
    only: Option<&str>,
) -> Result<Vec<ResourceExplanation>, Failure> {
    let context = ExplainContext::load_current(access)?;
    let only = only.map(|name| context.find_node(name)).transpose()?;
    let rsc = context
        .find_resource(id)
        .ok_or_else(|| unknown_resource_error(context.cib.root(), id))?;
    let output = agent_output::fetch_failure_output(access, &context, rsc);
    Ok(resource::explain_primitives(&context, rsc, only, &output))
}

/// Explains a node's state and resources.
pub fn explain_node(access: &mut dyn Access, name: &str) -> Result<NodeExplanation, Failure> {
    let context = ExplainContext::load_current(access)?;
    let node = context.find_node(name)?;
    Ok(node::explain_with_history(access, &context, node, false).1)
}

/// Explains each action of a saved transition.
pub fn explain_transition(saved: scheduler_inputs::SavedInput) -> TransitionExplanation {
    let name = saved.name.to_string();
    transition::explain(&evaluate(saved), Some(&name)).1
}

fn evaluate(saved: scheduler_inputs::SavedInput) -> ExplainContext {
    ExplainContext::from_cib(Cib::new(saved.cib), None, saved.transition.is_none())
}

/// Loads and evaluates a saved scheduler input, given by number or path. Also returns its name.
pub fn load_transition(data: &Path, which: &str) -> Result<(ExplainContext, String), Failure> {
    if which.contains('/') || which.ends_with(".xml") {
        return load_file(which);
    }
    if let Some((node, number)) = which.split_once(':')
        && let Some(name) = scheduler_inputs::InputName::parse(number)
    {
        let saved = transition_archive::fetch(&mut *access::daemon(), node, name)?;
        return Ok((evaluate(saved), format!("{node}:{name}")));
    }
    let Some(name) = scheduler_inputs::resolve_name(data, which) else {
        return Err(
            Failure::usage(format!("{which:?} is not a transition")).with_hint(
                "specify a number from `crm history`, -1 for the second newest, NODE:NUMBER for a \
             transition on another node, or a file",
            ),
        );
    };
    let saved =
        scheduler_inputs::read(data, name).map_err(|error| unreadable(data, name, error))?;
    Ok((evaluate(saved), name.to_string()))
}

fn load_file(path: &str) -> Result<(ExplainContext, String), Failure> {
    let failed = |error: String| Failure::new(CrmExit::NO_INPUT, format!("{path}: {error}"));
    let mut text =
        decode::read_file(path, Limits::STORED.bytes).map_err(|error| failed(error.to_string()))?;
    if path.ends_with(".bz2") {
        text = scheduler_inputs::unpack(&text).map_err(|error| failed(error.to_string()))?;
    }
    let cib = Cib::parse(&text, &Limits::STORED).map_err(|error| failed(error.to_string()))?;
    let sanitized = scheduler_inputs::transition_of(&text).is_none();
    Ok((
        ExplainContext::from_cib(cib, None, sanitized),
        path.to_owned(),
    ))
}

/// Returns the error for an unreadable scheduler input, with a hint on where to find others.
fn unreadable(
    data: &Path,
    name: scheduler_inputs::InputName,
    error: scheduler_inputs::Error,
) -> Failure {
    let dir = scheduler_inputs::folder(data);
    let absent = matches!(&error, scheduler_inputs::Error::Io(error) if error.kind() == std::io::ErrorKind::NotFound);
    if !absent {
        let file = scheduler_inputs::file(data, name);
        return Failure::new(CrmExit::NO_INPUT, format!("{}: {error}", file.display()))
            .with_hint("only root can read saved transitions; crm history lists them");
    }
    let message = format!("there is no {name} in {}", dir.display());
    let hint = match scheduler_inputs::list(data).unwrap_or_default().last() {
        Some(last) => format!(
            "the newest is {last}; crm history lists all transitions, with those of other nodes \
             as NODE:NUMBER"
        ),
        None => "a transition is saved on the node that was the coordinator at the time; run `crm \
         history` to list all transitions, or specify a file"
            .to_owned(),
    };
    Failure::new(CrmExit::NO_SUCH, message).with_hint(hint)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_saved_transition_by_number_or_hints_at_others() {
        let data = tempfile::tempdir().expect("temporary directory is created");
        let missing = |which| {
            load_transition(data.path(), which)
                .err()
                .expect("lookup fails")
        };
        let none = missing("7");
        assert!(
            none.message.starts_with("there is no pe-input-7 in "),
            "{none:?}"
        );
        assert!(
            none.help
                .expect("error has a hint")
                .contains("the node that was the coordinator")
        );
        std::fs::create_dir(scheduler_inputs::folder(data.path()))
            .expect("directory is accessible");
        let name = scheduler_inputs::InputName::parse("pe-warn-3").expect("a name");
        let packed = scheduler_inputs::pack(Cib::empty().root(), 9, 1_000, None)
            .expect("in-memory compression succeeds");
        std::fs::write(scheduler_inputs::file(data.path(), name), packed)
            .expect("a file is written");
        let (context, loaded_name) = load_transition(data.path(), "pe-warn-3").expect("it exists");
        assert_eq!(
            (context.input.now_s, loaded_name.as_str()),
            (1_000, "pe-warn-3")
        );
        assert!(!context.input.sanitized, "saved inputs are not sanitized");
        let other = missing("3");
        assert!(
            other
                .help
                .expect("error has a hint")
                .contains("the newest is pe-warn-3")
        );
        assert!(missing("seven").message.contains("not a transition"));
        let older = scheduler_inputs::InputName::parse("2").expect("a name");
        let packed = scheduler_inputs::pack(Cib::empty().root(), 8, 900, None)
            .expect("in-memory compression succeeds");
        std::fs::write(scheduler_inputs::file(data.path(), older), packed)
            .expect("a file is written");
        let names = scheduler_inputs::list(data.path()).expect("directory is accessible");
        let (_, before) = load_transition(data.path(), "-1").expect("it exists");
        assert_eq!(before, names[0].to_string(), "-1 is the second newest");
        assert!(missing("-2").message.contains("not a transition"));
    }
}
