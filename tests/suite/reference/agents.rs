//! The agent reference, from the agents' metadata.

use systole::terms::text::is_true;
use systole::xml::Element;
use systole_cluster::agents::{ALERT, FENCE, NATIVE, NATIVE_ALERT, NATIVE_FENCE, OCF};
use systole_cluster::executor::agent::metadata;

use super::output;
use super::page::{Page, code, code_list, prose};

/// Returns the metadata in an agent script's here-document.
fn embedded_metadata(script: &str) -> String {
    let (head, _) = script.split_once("\nXML\n").expect("a here-document");
    head.to_owned()
}

/// Returns the long description of an agent or parameter, or else the short one.
fn description(element: &Element) -> String {
    let text = element.child("longdesc").or(element.child("shortdesc"));
    prose(&text.map(Element::text).unwrap_or_default())
}

fn parameter_row(parameter: &Element) -> [String; 4] {
    let content = parameter.child("content").expect("a parameter has a type");
    let choices = content.children_named("option");
    let mut kind = code_list(choices.filter_map(|choice| choice.get("value")));
    if kind.is_empty() {
        kind.push_str(content.get("type").unwrap_or_default());
    }
    for flag in ["required", "reloadable", "deprecated"] {
        if is_true(parameter.get(flag)) || parameter.child(flag).is_some() {
            kind.push_str(&format!("; {flag}"));
        }
    }
    [
        code(parameter.get("name").expect("a parameter has a name")),
        kind,
        code(content.get("default").unwrap_or_default()),
        description(parameter),
    ]
}

/// Appends a table of the parameters in an OCF metadata document.
pub(super) fn write_parameters(page: &mut Page, root: &Element) {
    let parameters = root.descendants().filter(|it| it.is("parameter"));
    let rows: Vec<_> = parameters.map(parameter_row).collect();
    page.table(["Name", "Type", "Default", "Description"], &rows);
}

/// Appends a section for agents given by name and metadata.
fn write_agents(page: &mut Page, title: &str, prefix: &str, mut agents: Vec<(&str, String)>) {
    page.block(&format!("## {title}"));
    agents.sort_by_key(|(name, _)| name.to_lowercase());
    for (name, xml) in agents {
        let root = metadata::root(&xml).unwrap_or_else(|e| panic!("{name}: {e}"));
        page.block(&format!("### {prefix}{name}"));
        page.block(&description(&root));
        write_parameters(page, &root);
        let actions = root.descendants().filter(|it| it.is("action"));
        let mut actions: Vec<&str> = actions.filter_map(|it| it.get("name")).collect();
        // A promotable agent lists one monitor for each role.
        actions.dedup();
        if !actions.is_empty() {
            page.block(&format!("Actions: {}", code_list(actions)));
        }
    }
}

#[test]
fn agents_page_is_current() {
    let mut page = Page::new(
        "Agent reference",
        "The agents that come with Systole. For other agents, see \
         [Resource agents](../resource-agents.md), or run `crm ra info AGENT`. A *reloadable* \
         parameter can change without a restart of the resource.",
    );
    let script = |(name, text): (&'static str, &str)| (name, embedded_metadata(text));
    let mut resource = Vec::from(OCF.map(script));
    let native = |name| (name, output("systole", &["agent", name, "meta-data"]));
    resource.extend(NATIVE.map(native));
    write_agents(&mut page, "Resource agents", "ocf:systole:", resource);
    let mut fence = Vec::from(FENCE.map(script));
    fence.extend(NATIVE_FENCE.map(|name| (name, output(name, &["-o", "metadata"]))));
    write_agents(&mut page, "Fence agents", "stonith:", fence);
    let mut alert = Vec::from(ALERT.map(script));
    alert.extend(NATIVE_ALERT.map(native));
    write_agents(&mut page, "Alert agents", "", alert);
    page.check("agents.md");
}
