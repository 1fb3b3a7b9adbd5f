//! `crm ra`: lists the locally installed agents and shows their metadata.

use crate::{
    args::RaCommand,
    failure::Failure,
    ops::{
        agents,
        run_agent::{self, AgentTarget, AgentTask},
    },
    shell::Shell,
    show,
    terms::CrmExit,
    xml::{self, Element, Limits},
};

/// Runs a `crm ra` subcommand.
pub(crate) fn run(shell: &mut Shell, command: &RaCommand) -> Result<(), Failure> {
    match command {
        RaCommand::Classes => {
            let providers: Vec<String> = agents::ocf_providers().into_iter().collect();
            for class in agents::STANDARDS {
                match class {
                    "ocf" => shell.print_line(&format!("ocf / {}", providers.join(" ")))?,
                    class => shell.print_line(class)?,
                }
            }
            Ok(())
        }
        RaCommand::List { class, provider } => {
            let spec = provider
                .as_deref()
                .map_or_else(|| class.clone(), |provider| format!("{class}:{provider}"));
            let (class, provider) = match spec.split_once(':') {
                Some((class, provider)) => (class, Some(provider)),
                None => (spec.as_str(), None),
            };
            let names = agents::list_agents(class, provider)?;
            names.iter().try_for_each(|name| shell.print_line(name))
        }
        RaCommand::Providers { agent, class } if class == "ocf" => {
            let names = agents::alternatives(agent)?;
            names.iter().try_for_each(|name| shell.print_line(name))
        }
        RaCommand::Providers { class, .. } => Err(Failure::usage(format!(
            "agents of class {class} have no provider"
        ))
        .with_hint("only ocf agents have a provider")),
        RaCommand::Info { agent } => {
            // Cluster options of Pacemaker's daemons are described like an agent's parameters.
            if let Some((what, options)) = show::daemon::options(agent) {
                let root = show::daemon::metadata(agent, what, options);
                return shell.print_line(&format_metadata(agent, &root));
            }
            let name = full_name(agent)?;
            let (_, text) = agents::metadata(&name)?;
            let root = xml::parse(text.as_bytes(), &Limits::METADATA)
                .map_err(|error| Failure::new(CrmExit::DATA, format!("{name}: {error}")))?;
            shell.print_line(&format_metadata(&name, &root))
        }
        RaCommand::Validate { agent, params } => {
            let name = full_name(agent)?;
            let parts: Vec<&str> = name.split(':').collect();
            let (provider, kind) = match parts.as_slice() {
                [_, provider, kind] => (Some(*provider), *kind),
                [.., kind] => (None, *kind),
                [] => (None, ""),
            };
            let params = params.iter().map(|text| run_agent::parse_parameter(text));
            let params: Vec<(String, String)> = params.collect::<Result<_, _>>()?;
            let mut target = AgentTarget::from_agent(parts[0], provider, kind)?;
            for (name, value) in &params {
                target.set_parameter(name, value);
            }
            let result = run_agent::run(target, AgentTask::Validate, None)?;
            shell.print_line(&show::format_agent_result(&result))?;
            result.result()
        }
    }
}

/// Resolves a bare agent type to a full OCF agent name.
fn full_name(agent: &str) -> Result<String, Failure> {
    if agent.contains(':') {
        return Ok(agent.to_owned());
    }
    let providers = agents::alternatives(agent).unwrap_or_default();
    let preferred = ["heartbeat", "systole"].into_iter();
    let provider = preferred
        .map(str::to_owned)
        .find(|preferred| providers.contains(preferred))
        .or_else(|| providers.first().cloned());
    match provider {
        Some(provider) => Ok(format!("ocf:{provider}:{agent}")),
        None => Err(
            Failure::new(CrmExit::NO_SUCH, format!("there is no OCF agent {agent:?}")).with_hint(
                "`crm ra list CLASS` lists agents; specify agents of other classes as CLASS:TYPE",
            ),
        ),
    }
}

/// Formats an agent's metadata as text.
fn format_metadata(name: &str, root: &Element) -> String {
    let text = |owner: &Element, tag: &str| {
        let found = owner.child(tag).map(Element::text);
        found.unwrap_or_default().trim().to_owned()
    };
    let mut short = text(root, "shortdesc");
    if short.is_empty() {
        // Fence agents give `shortdesc` as an attribute.
        root.get("shortdesc").unwrap_or(name).clone_into(&mut short);
    }
    let mut out = format!("{short} ({name})\n\n{}\n", text(root, "longdesc"));
    out.push_str("\nParameters (*: required, []: default):\n");
    let params = root.child("parameters").into_iter();
    for param in params.flat_map(|all| all.children_named("parameter")) {
        let required = if param.get("required") == Some("1") {
            "*"
        } else {
            ""
        };
        let content = param.child("content");
        let kind = content
            .and_then(|content| content.get("type"))
            .unwrap_or("string");
        let default = content.and_then(|content| content.get("default"));
        let default = default
            .map(|value| format!(", [{value}]"))
            .unwrap_or_default();
        let param_name = param.get("name").unwrap_or_default();
        let short = text(param, "shortdesc");
        out.push_str(&format!(
            "\n{param_name}{required} ({kind}{default}): {short}\n"
        ));
        for line in text(param, "longdesc").lines() {
            out.push_str(&format!("    {}\n", line.trim()));
        }
    }
    if root.child("actions").is_none() {
        return out;
    }
    out.push_str("\nOperations' defaults (advisory minimum):\n\n");
    let actions = root.child("actions").into_iter();
    for action in actions.flat_map(|all| all.children_named("action")) {
        out.push_str(&format!(
            "    {:<14}",
            action.get("name").unwrap_or_default()
        ));
        for word in ["timeout", "interval", "role"] {
            if let Some(value) = action.get(word) {
                out.push_str(&format!(" {word}={value}"));
            }
        }
        out.push('\n');
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn agent_info_shows_required_parameters_and_defaults() {
        let text = "<resource-agent name='x'><shortdesc>An x</shortdesc><longdesc>It is x.</longdesc>\
            <parameters><parameter name='ip' required='1'><shortdesc>address</shortdesc><content type='string'/>\
            </parameter><parameter name='n'><content type='integer' default='3'/></parameter></parameters>\
            <actions><action name='monitor' timeout='20s' interval='10s'/></actions></resource-agent>";
        let root = xml::parse(text.as_bytes(), &Limits::METADATA).expect("well-formed");
        let out = format_metadata("ocf:a:x", &root);
        for part in [
            "An x (ocf:a:x)",
            "ip* (string): address",
            "n (integer, [3])",
            "monitor        timeout=20s interval=10s",
        ] {
            assert!(out.contains(part), "{part}: {out}");
        }
    }
}
