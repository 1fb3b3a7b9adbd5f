//! Resource queries: list them, show one's configuration, or locate one.

use crate::{
    failure::Failure,
    ops::{
        facts::{
            active_locations, facts_of, fetch_resources, leaf_primitives, require_resource,
            require_whole_status,
        },
        object,
    },
    show::{self, xml::text_element},
    terms::CrmExit,
    tools::tool::Tool,
    xml::{Element, write},
};

use super::CrmResourceArgs;

fn default_display_options() -> show::DisplayOptions {
    show::DisplayOptions {
        inactive: true,
        pending: true,
        ..show::DisplayOptions::default()
    }
}

/// `--list`.
pub(super) fn list(tool: &mut Tool) -> Result<(), Failure> {
    let facts = facts_of(&tool.access.cib()?);
    let mut page = show::TextPage::new();
    let display = show::DisplayOptions {
        without_nodes: true,
        ..default_display_options()
    };
    page.entry(0, &show::resource_list(&facts, &display));
    tool.line(page.text().trim_end())?;
    match show::xml::resources(&facts, &default_display_options()) {
        Some(resources) => tool.element(resources),
        None => return Err(Failure::new(CrmExit::NO_SUCH, "no resource is configured")),
    }
    Ok(())
}

/// `--list-raw`: the ids of all primitives, with instance numbers for clones.
pub(super) fn list_raw(tool: &mut Tool) -> Result<(), Failure> {
    let facts = facts_of(&tool.access.cib()?);
    let ids: Vec<String> = facts
        .top
        .iter()
        .flat_map(|top| leaf_primitives(&facts, *top))
        .map(|rsc| facts.rscs[rsc].id.to_string())
        .collect();
    for id in &ids {
        tool.line(id)?;
    }
    tool.element(item_list("resource names", &ids, |id| {
        text_element("item", id).with("name", "resource")
    }));
    Ok(())
}

/// Builds a `<list>` element with a `count` attribute and one child per item.
pub(super) fn item_list(name: &str, items: &[String], item: impl Fn(&str) -> Element) -> Element {
    Element::new("list")
        .with("name", name)
        .with("count", items.len().to_string())
        .with_children(items.iter().map(|text| item(text)))
}

/// `--query-xml`, with templates expanded or as written.
pub(super) fn query(
    tool: &mut Tool,
    options: &CrmResourceArgs,
    expanded: bool,
) -> Result<(), Failure> {
    let id = options.require_resource()?;
    let cib = tool.access.cib()?;
    let facts = facts_of(&cib);
    let rsc = require_resource(&facts, &cib, id)?;
    let resource = &facts.rscs[rsc];
    let configured = object::find_resource_element(cib.root(), resource.xml_id.as_str())
        .map(|(element, _)| element);
    let element = configured
        .filter(|_| !expanded)
        .unwrap_or(&resource.element);
    let text = write::pretty(element);
    // For clones, show only the active instances.
    let display = show::DisplayOptions {
        inactive: resource.is_primitive(),
        ..default_display_options()
    };
    if let Some(entry) = show::entry(&facts, rsc, &display) {
        print_plain(tool, &entry)?;
    }
    tool.line("Resource XML:")?;
    tool.line(text.trim_end())?;
    tool.element(
        Element::new("resource_config")
            .with_child(show::xml::element(&facts, rsc, &default_display_options()))
            .with_child(text_element("xml", &text)),
    );
    Ok(())
}

/// Prints the lines of an entry without titles and bullets.
fn print_plain(tool: &mut Tool, entry: &show::PageEntry) -> Result<(), Failure> {
    match entry {
        show::PageEntry::Item(text) => tool.line(text),
        show::PageEntry::List(_, entries) => entries
            .iter()
            .try_for_each(|entry| print_plain(tool, entry)),
    }
}

/// `--locate`.
pub(super) fn locate(tool: &mut Tool, options: &CrmResourceArgs) -> Result<(), Failure> {
    let id = options.require_resource()?;
    let cib = fetch_resources(&mut *tool.access, &[id])?;
    let facts = facts_of(&cib);
    require_resource(&facts, &cib, id)?;
    let locations = active_locations(&facts, id);
    if locations.is_empty() {
        require_whole_status(&*tool.access, &cib, id)?;
    }
    let mut nodes = Element::new("nodes").with("resource", id);
    for (node, promoted) in &locations {
        let name = facts.nodes[*node].name.as_str();
        if options.quiet {
            tool.line(name)?;
        } else {
            let role = if *promoted { " Promoted" } else { "" };
            tool.line(&format!("resource {id} is running on: {name}{role}"))?;
        }
        let element = text_element("node", name);
        nodes.push(match promoted {
            true => element.with("state", "promoted"),
            false => element,
        });
    }
    if locations.is_empty() && !options.quiet && !tool.is_xml() {
        tool.error(&format!("resource {id} is NOT running"));
    }
    tool.element(nodes);
    Ok(())
}
