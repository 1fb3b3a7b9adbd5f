//! Lists the locally installed agents and their metadata.

use std::collections::BTreeSet;

use crate::{
    failure::Failure, ops::agents, show::xml::text_element, tools::tool::Tool, xml::Element,
};

use super::query::item_list;

/// `--list-standards`.
pub(super) fn standards(tool: &mut Tool) -> Result<(), Failure> {
    let names: Vec<String> = agents::STANDARDS
        .iter()
        .map(|name| (*name).to_owned())
        .collect();
    for name in &names {
        tool.line(name)?;
    }
    tool.element(item_list("standards", &names, |name| {
        text_element("item", name)
    }));
    Ok(())
}

/// `--list-ocf-providers`.
pub(super) fn providers(tool: &mut Tool) -> Result<(), Failure> {
    let names = agents::ocf_providers();
    names.iter().try_for_each(|name| tool.line(name))?;
    tool.element(provider_list(&names).with("standard", "ocf"));
    Ok(())
}

/// `--list-ocf-alternatives`: providers that have an agent of this name.
pub(super) fn alternatives(tool: &mut Tool, kind: &str) -> Result<(), Failure> {
    let names = agents::without_builtin_provider(agents::alternatives(kind)?);
    names.iter().try_for_each(|name| tool.line(name))?;
    tool.element(provider_list(&names).with("for", kind));
    Ok(())
}

fn provider_list(names: &BTreeSet<String>) -> Element {
    let names = names.iter().map(|name| text_element("provider", name));
    Element::new("providers").with_children(names)
}

/// `--list-agents STANDARD[:PROVIDER]`.
pub(super) fn agents(tool: &mut Tool, spec: &str) -> Result<(), Failure> {
    let (standard, provider) = match spec.split_once(':') {
        Some((standard, provider)) => (standard, Some(provider)),
        None => (spec, None),
    };
    let mut names = agents::list_agents(standard, provider)?;
    if let ("ocf", Some(provider)) = (standard, provider) {
        names = agents::without_duplicate_builtins(provider, names);
    }
    names.iter().try_for_each(|name| tool.line(name))?;
    let list = names.iter().map(|name| text_element("agent", name));
    tool.element(
        Element::new("agents")
            .with("standard", standard)
            .with_some("provider", provider)
            .with_children(list),
    );
    Ok(())
}

/// `--show-metadata CLASS[:PROVIDER]:TYPE`.
pub(crate) fn metadata(tool: &mut Tool, agent: &str) -> Result<(), Failure> {
    let (name, text) = agents::metadata(agent)?;
    tool.line(text.trim_end())?;
    let provider = name.provider.as_deref();
    tool.element(
        Element::new("metadata")
            .with("class", &name.class)
            .with_some("provider", provider)
            .with("type", &name.kind)
            .with_child(text_element("xml", &text)),
    );
    Ok(())
}
