//! `crm explain` for the live cluster, a CIB file or a saved scheduler input.

use serde::Serialize;

use crate::{
    analysis::explain::{ExplainContext, agent_output, node, resource, transition},
    args::ExplainArgs,
    failure::Failure,
    ops::resource::unknown_resource_error,
    reports::explain::load_transition,
    rpc::Paths,
    shell::Shell,
    show::json_fields::TimeFormat,
};

/// Runs `crm explain`.
pub fn run(shell: &mut Shell, explain: &ExplainArgs) -> Result<(), Failure> {
    let words: Vec<&str> = explain.what.iter().map(String::as_str).collect();
    match (&explain.transition, words.as_slice()) {
        (Some(_), [_, ..]) => Err(Failure::usage(
            "a transition is explained as a whole, without a resource",
        )
        .cure("give --transition [NUMBER] alone, or a resource alone")),
        (Some(which), []) if which.is_empty() => {
            let asked = ExplainContext::load_current(&mut *shell.access)?;
            print_explanation(
                shell,
                explain,
                transition::explain(&asked, None, TimeFormat::Cli),
            )
        }
        (Some(which), []) => {
            let (asked, name) = load_transition(&Paths::from_env().data, which)?;
            let explained = transition::explain(&asked, Some(&name), TimeFormat::Cli);
            print_explanation(shell, explain, explained)
        }
        (None, ["node", name]) => {
            let asked = ExplainContext::load_current(&mut *shell.access)?;
            let node = asked.find_node(name)?;
            print_explanation(shell, explain, node::explain(&asked, node, explain.scores))
        }
        (None, [name]) => {
            let asked = ExplainContext::load_current(&mut *shell.access)?;
            let only = explain.node.as_deref();
            let only = only.map(|name| asked.find_node(name)).transpose()?;
            let Some(rsc) = asked.find_resource(name) else {
                // Accept a node name without the `node` keyword.
                if let Some(node) = asked.outcome.facts.node_by_name(name)
                    && only.is_none()
                {
                    return print_explanation(
                        shell,
                        explain,
                        node::explain(&asked, node, explain.scores),
                    );
                }
                return Err(unknown_resource_error(asked.cib.root(), name));
            };
            let words = agent_output::fetch_failure_output(&mut *shell.access, &asked, rsc);
            if explain.json {
                let reports =
                    resource::explain_primitives(&asked, rsc, only, &words, TimeFormat::Cli);
                return shell.print_json(&reports);
            }
            let text = resource::format_text(&asked, rsc, only, explain.scores);
            shell.show(&(text + &agent_output::as_text(&words)))
        }
        (None, []) => Err(Failure::usage("no resource, node or transition specified")
            .cure("crm explain RESOURCE, crm explain node NODE, or crm explain --transition")),
        (None, [.., word]) => Err(Failure::usage(format!("unexpected argument {word:?}"))
            .cure("crm explain RESOURCE, or crm explain node NODE")),
    }
}

fn print_explanation(
    shell: &mut Shell,
    explain: &ExplainArgs,
    (text, report): (String, impl Serialize),
) -> Result<(), Failure> {
    if explain.json {
        shell.print_json(&report)
    } else {
        shell.show(&text)
    }
}
