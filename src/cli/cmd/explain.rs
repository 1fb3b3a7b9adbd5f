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
};

/// Runs `crm explain`.
pub fn run(shell: &mut Shell, explain: &ExplainArgs) -> Result<(), Failure> {
    let words: Vec<&str> = explain.what.iter().map(String::as_str).collect();
    match (&explain.transition, words.as_slice()) {
        (Some(_), [_, ..]) => Err(Failure::usage(
            "--transition cannot be combined with a resource or node",
        )
        .with_hint("specify either --transition [NUMBER] or a resource")),
        (Some(name_or_path), []) if name_or_path.is_empty() => {
            let context = ExplainContext::load_current(&mut *shell.access)?;
            print_explanation(shell, explain, transition::explain(&context, None))
        }
        (Some(name_or_path), []) => {
            let (context, name) = load_transition(&Paths::from_env().data, name_or_path)?;
            let explained = transition::explain(&context, Some(&name));
            print_explanation(shell, explain, explained)
        }
        (None, ["node", name]) => {
            let context = ExplainContext::load_current(&mut *shell.access)?;
            let node = context.find_node(name)?;
            let explained =
                node::explain_with_history(&mut *shell.access, &context, node, explain.scores);
            print_explanation(shell, explain, explained)
        }
        (None, [name]) => {
            let context = ExplainContext::load_current(&mut *shell.access)?;
            let only_node = explain.node.as_deref();
            let only_node = only_node.map(|name| context.find_node(name)).transpose()?;
            let Some(rsc) = context.find_resource(name) else {
                // Accept a node name without the `node` keyword.
                if let Some(node) = context.outcome.facts.node_by_name(name)
                    && only_node.is_none()
                {
                    let explained = node::explain_with_history(
                        &mut *shell.access,
                        &context,
                        node,
                        explain.scores,
                    );
                    return print_explanation(shell, explain, explained);
                }
                return Err(unknown_resource_error(context.cib.root(), name));
            };
            let words = agent_output::fetch_failure_output(&mut *shell.access, &context, rsc);
            if explain.json {
                let reports = resource::explain_primitives(&context, rsc, only_node, &words);
                return shell.print_json(&reports);
            }
            let text = resource::format_text(&context, rsc, only_node, explain.scores);
            shell.show(&(text + &agent_output::as_text(&words)))
        }
        (None, []) => Err(Failure::usage("no resource, node or transition specified")
            .with_hint("crm explain RESOURCE, crm explain node NODE, or crm explain --transition")),
        (None, [.., word]) => Err(Failure::usage(format!("unexpected argument {word:?}"))
            .with_hint("crm explain RESOURCE, or crm explain node NODE")),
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
