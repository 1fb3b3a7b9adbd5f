//! `crm explain` for the live cluster, a CIB file or a saved scheduler input.

use std::path::Path;

use serde_json::Value;

use crate::{
    access::{self, Access},
    analysis::explain::{Asked, agent_output, node, resource, transition},
    args::Explain,
    cib::Cib,
    failure::Failure,
    ops::{resource::no_resource, transition_archive},
    policy::{NodeIdx, RscIdx},
    rpc::Paths,
    scheduler_inputs,
    shell::Shell,
    terms::CrmExit,
    xml::Limits,
};

/// Runs `crm explain`.
pub fn run(shell: &mut Shell, explain: &Explain) -> Result<(), Failure> {
    let words: Vec<&str> = explain.what.iter().map(String::as_str).collect();
    let (text, json) = match (&explain.transition, words.as_slice()) {
        (Some(_), [_, ..]) => {
            return Err(
                Failure::usage("a transition is explained as a whole, without a resource")
                    .cure("give --transition [NUMBER] alone, or a resource alone"),
            );
        }
        (Some(which), []) if which.is_empty() => {
            transition::explain(&Asked::present(&mut *shell.access)?, None)
        }
        (Some(which), []) => {
            let (asked, name) = past(&Paths::from_env().data, which)?;
            transition::explain(&asked, Some(&name))
        }
        (None, ["node", name]) => {
            let asked = Asked::present(&mut *shell.access)?;
            let node = asked.node(name)?;
            node::explain(&asked, node, explain.scores)
        }
        (None, [name]) => {
            let asked = Asked::present(&mut *shell.access)?;
            let only = explain.node.as_deref();
            let only = only.map(|name| asked.node(name)).transpose()?;
            let Some(rsc) = asked.resource(name) else {
                // Accept a node name without the `node` keyword.
                if let Some(node) = asked.outcome.facts.node_by_name(name)
                    && only.is_none()
                {
                    return say(shell, explain, node::explain(&asked, node, explain.scores));
                }
                return Err(no_resource(asked.cib.root(), name));
            };
            if explain.json {
                let json = answers(&mut *shell.access, &asked, rsc, only);
                return shell.say(&format!("{json:#}"));
            }
            let words = agent_output::said(&mut *shell.access, &asked, rsc);
            let text = resource::text(&asked, rsc, only, explain.scores);
            return shell.show(&(text + &agent_output::as_text(&words)));
        }
        (None, []) => {
            return Err(Failure::usage("no resource, node or transition specified")
                .cure("crm explain RESOURCE, crm explain node NODE, or crm explain --transition"));
        }
        (None, [.., word]) => {
            return Err(Failure::usage(format!("unexpected argument {word:?}"))
                .cure("crm explain RESOURCE, or crm explain node NODE"));
        }
    };
    say(shell, explain, (text, json))
}

/// Explains as JSON the placement of each instance of a resource, or why it is not on `only`.
fn answers(access: &mut dyn Access, asked: &Asked, rsc: RscIdx, only: Option<NodeIdx>) -> Value {
    let words = agent_output::said(access, asked, rsc);
    let mut json = resource::json(asked, rsc, only);
    // Attach each resource's own agent output to its entry.
    for answer in json.as_array_mut().into_iter().flatten() {
        let own = |it: &&crate::executor::Words| answer["resource"] == it.rsc;
        let own: Vec<_> = words.iter().filter(own).cloned().collect();
        answer["failures"] = agent_output::as_json(&own);
    }
    json
}

/// Explains a resource as JSON, given its id and an optional node name.
#[doc(hidden)]
pub fn of_resource(
    access: &mut dyn Access,
    id: &str,
    only: Option<&str>,
) -> Result<Value, Failure> {
    let asked = Asked::present(access)?;
    let only = only.map(|name| asked.node(name)).transpose()?;
    let rsc = asked
        .resource(id)
        .ok_or_else(|| no_resource(asked.cib.root(), id))?;
    Ok(answers(access, &asked, rsc, only))
}

/// Explains a node's state and resources as JSON.
#[doc(hidden)]
pub fn of_node(access: &mut dyn Access, name: &str) -> Result<Value, Failure> {
    let asked = Asked::present(access)?;
    let node = asked.node(name)?;
    Ok(node::explain(&asked, node, false).1)
}

/// Explains each action of a saved transition as JSON.
#[doc(hidden)]
pub fn of_transition(kept: scheduler_inputs::Saved) -> Value {
    let name = kept.name.to_string();
    transition::explain(&decided(kept), Some(&name)).1
}

fn decided(kept: scheduler_inputs::Saved) -> Asked {
    Asked::of(Cib::new(kept.cib), None, kept.transition.is_none())
}

fn say(shell: &mut Shell, explain: &Explain, (text, json): (String, Value)) -> Result<(), Failure> {
    if explain.json {
        shell.say(&format!("{json:#}"))
    } else {
        shell.show(&text)
    }
}

/// Returns the input CIB of a saved transition.
pub(crate) fn past_cib(data: &Path, which: &str) -> Result<Cib, Failure> {
    past(data, which).map(|(asked, _)| asked.cib)
}

/// Loads a saved scheduler input by number or path.
fn past(data: &Path, which: &str) -> Result<(Asked, String), Failure> {
    if which.contains('/') || which.ends_with(".xml") {
        return in_file(which);
    }
    if let Some((node, number)) = which.split_once(':')
        && let Some(name) = scheduler_inputs::Name::parse(number)
    {
        let kept = transition_archive::fetch(&mut *access::daemon(), node, name)?;
        return Ok((decided(kept), format!("{node}:{name}")));
    }
    let Some(name) = scheduler_inputs::meant(data, which) else {
        return Err(Failure::usage(format!("{which:?} is not a transition"))
            .cure("give a number, as crm history lists them, -1 for the one before the newest, NODE:NUMBER for one of another node, or a file"));
    };
    let kept = scheduler_inputs::read(data, name).map_err(|error| unreadable(data, name, error))?;
    Ok((decided(kept), name.to_string()))
}

fn in_file(path: &str) -> Result<(Asked, String), Failure> {
    let failed = |error: String| Failure::new(CrmExit::NO_INPUT, format!("{path}: {error}"));
    let mut text = std::fs::read(path).map_err(|error| failed(error.to_string()))?;
    if path.ends_with(".bz2") {
        text = scheduler_inputs::unpack(&text).map_err(|error| failed(error.to_string()))?;
    }
    let cib = Cib::parse(&text, &Limits::STORED).map_err(|error| failed(error.to_string()))?;
    let sanitized = scheduler_inputs::transition_of(&text).is_none();
    Ok((Asked::of(cib, None, sanitized), path.to_owned()))
}

/// Returns the error for an unreadable scheduler input, with a hint on where to find others.
fn unreadable(
    data: &Path,
    name: scheduler_inputs::Name,
    error: scheduler_inputs::Error,
) -> Failure {
    let folder = scheduler_inputs::folder(data);
    let absent = matches!(&error, scheduler_inputs::Error::Io(error) if error.kind() == std::io::ErrorKind::NotFound);
    if !absent {
        let file = scheduler_inputs::file(data, name);
        return Failure::new(CrmExit::NO_INPUT, format!("{}: {error}", file.display()))
            .cure("crm history lists what was saved; it is readable for root");
    }
    let message = format!("there is no {name} in {}", folder.display());
    let cure = match scheduler_inputs::list(data).unwrap_or_default().last() {
        Some(last) => format!("the newest is {last}; crm history lists all, those of other nodes as NODE:NUMBER"),
        None => "a transition is saved on the node that was the coordinator then: crm history lists all; or name a file".to_owned(),
    };
    Failure::new(CrmExit::NO_SUCH, message).cure(cure)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_saved_transition_by_number_or_hints_at_others() {
        let data = tempfile::tempdir().expect("a temporary folder");
        let missing = |which| past(data.path(), which).err().expect("it is not there");
        let none = missing("7");
        assert!(
            none.message.starts_with("there is no pe-input-7 in "),
            "{none:?}"
        );
        assert!(
            none.help
                .expect("a cure")
                .contains("the node that was the coordinator")
        );
        std::fs::create_dir(scheduler_inputs::folder(data.path())).expect("a folder");
        let name = scheduler_inputs::Name::parse("pe-warn-3").expect("a name");
        let packed =
            scheduler_inputs::pack(Cib::empty().root(), 9, 1_000).expect("memory takes all");
        std::fs::write(scheduler_inputs::file(data.path(), name), packed)
            .expect("a file is written");
        let (asked, told) = past(data.path(), "pe-warn-3").expect("it is there");
        assert_eq!((asked.input.now_s, told.as_str()), (1_000, "pe-warn-3"));
        assert!(!asked.input.sanitized, "a coordinator leaves nothing out");
        let other = missing("3");
        assert!(
            other
                .help
                .expect("a cure")
                .contains("the newest is pe-warn-3")
        );
        assert!(missing("seven").message.contains("not a transition"));
        let older = scheduler_inputs::Name::parse("2").expect("a name");
        let packed = scheduler_inputs::pack(Cib::empty().root(), 8, 900).expect("memory takes all");
        std::fs::write(scheduler_inputs::file(data.path(), older), packed)
            .expect("a file is written");
        let names = scheduler_inputs::list(data.path()).expect("a folder");
        let (_, before) = past(data.path(), "-1").expect("it is there");
        assert_eq!(before, names[0].to_string(), "the one before the newest");
        assert!(missing("-2").message.contains("not a transition"));
    }
}
