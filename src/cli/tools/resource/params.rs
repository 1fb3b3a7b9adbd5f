//! `--get-parameter`, `--set-parameter`, `--delete-parameter`: read or change one attribute of a
//! resource, either in an attribute set or on the resource's element. A meta attribute is looked up
//! on both a clone and its child, so that the two do not get conflicting values.

use crate::{
    access::edit,
    cib::{self, Cib, Command, Op, Target},
    failure::Failure,
    ops::{
        facts::{facts_of, fetch_resources, find_resource, require_resource},
        object::{self, AttributeSetKind},
        resource::unknown_resource_error,
    },
    policy::constraints,
    show::xml::text_element,
    terms::text,
    tools::tool::Tool,
    xml::{Element, id_of},
};

use super::{
    CrmResourceArgs, ResourceAttributeKind, constraints::colocation_dependents, query::item_list,
};

/// Prints the effective value.
pub(super) fn get(tool: &mut Tool, options: &CrmResourceArgs) -> Result<(), Failure> {
    let (id, name) = (options.require_resource()?, options.argument.as_str());
    let cib = fetch_resources(&mut *tool.access, &[id])?;
    let facts = facts_of(&cib);
    let rsc = require_resource(&facts, &cib, id)?;
    let resource = &facts.rscs[rsc];
    let value = match options.kind {
        ResourceAttributeKind::Element => resource.element.get(name).map(str::to_owned),
        ResourceAttributeKind::Pairs(AttributeSetKind::Params) => {
            // Parameters can differ per node; use the node where the resource runs.
            let node = facts.current_node(rsc);
            facts.params(rsc, node).get(name).map(str::to_owned)
        }
        ResourceAttributeKind::Pairs(AttributeSetKind::Meta) => {
            resource.meta.get(name).map(str::to_owned)
        }
        ResourceAttributeKind::Pairs(AttributeSetKind::Utilization) => {
            resource.utilization.get(name).map(str::to_owned)
        }
    };
    let Some(value) = value else {
        // Quirk: a missing attribute is not an error.
        tool.error(&format!(
            "Attribute '{name}' not found for '{}'",
            resource.id
        ));
        return Ok(());
    };
    tool.line(&value)?;
    tool.element(item_list("attributes", &[value], |value| {
        text_element("item", value).with("name", name)
    }));
    Ok(())
}

/// Sets the attribute.
pub(super) fn set(tool: &mut Tool, options: &CrmResourceArgs) -> Result<(), Failure> {
    let id = options.require_resource()?;
    let value = options
        .value
        .as_deref()
        .ok_or_else(|| Failure::usage("You need to supply a value with the -v option"))?;
    let cib = tool.access.cib()?;
    let xml_id = xml_id(&cib, id)?;
    let kind = match options.kind {
        ResourceAttributeKind::Element => {
            return set_on_element(tool, &cib, options, &xml_id, Some(value));
        }
        ResourceAttributeKind::Pairs(kind) => kind,
    };
    let owner = resource_to_modify(tool, &cib, options, kind, &xml_id, "update")?;
    let mut owners = vec![owner];
    if options.recursive && kind != AttributeSetKind::Meta {
        tool.warn("--recursive has no effect without --meta".to_owned());
    } else if options.recursive {
        let facts = facts_of(&cib);
        let constraints = constraints::read(&facts, cib.root());
        if let Some(rsc) = find_resource(&facts, &owners[0]) {
            owners = colocation_dependents(&facts, &constraints, rsc)
                .into_iter()
                .map(|rsc| facts.rscs[rsc].xml_id.to_string())
                .collect();
        }
    }
    let mut members = overriding_members(&cib, options, kind, &xml_id);
    members.retain(|member| !owners.contains(member));
    let mut settings = Element::new("resource-settings");
    for owner in members.into_iter().chain(owners) {
        settings.push(set_pair(tool, options, kind, &owner, value)?);
    }
    if options.recursive {
        tool.element(settings);
    }
    Ok(())
}

/// Deletes the attribute.
pub(super) fn delete(tool: &mut Tool, options: &CrmResourceArgs) -> Result<(), Failure> {
    let id = options.require_resource()?;
    let cib = tool.access.cib()?;
    let xml_id = xml_id(&cib, id)?;
    let kind = match options.kind {
        ResourceAttributeKind::Element => {
            return set_on_element(tool, &cib, options, &xml_id, None);
        }
        ResourceAttributeKind::Pairs(kind) => kind,
    };
    let owner = resource_to_modify(tool, &cib, options, kind, &xml_id, "delete")?;
    for member in overriding_members(&cib, options, kind, &xml_id) {
        delete_pair(tool, options, kind, &member)?;
    }
    delete_pair(tool, options, kind, &owner)
}

/// Returns the members of a top-level group that set the meta attribute themselves. Without
/// `--force` they change with the group, because their values override the group's.
fn overriding_members(
    cib: &Cib,
    options: &CrmResourceArgs,
    kind: AttributeSetKind,
    id: &str,
) -> Vec<String> {
    let group = cib
        .section("resources")
        .and_then(|all| all.child_by_id("group", id))
        .filter(|_| kind == AttributeSetKind::Meta && !options.force);
    let members = group.into_iter().flat_map(Element::children);
    members
        .filter(|member| member.is("primitive") && find_nvpair(member, options, kind).is_some())
        .filter_map(|member| member.id().map(str::to_owned))
        .collect()
}

/// Deletes one resource's nvpair, if it has one.
fn delete_pair(
    tool: &mut Tool,
    options: &CrmResourceArgs,
    kind: AttributeSetKind,
    owner: &str,
) -> Result<(), Failure> {
    let name = options.argument.as_str();
    let mut deleted = None;
    edit(&mut *tool.access, |root| {
        let (element, _) = object::find_resource_element(root, owner)
            .ok_or_else(|| unknown_resource_error(root, owner))?;
        deleted = find_nvpair(element, options, kind)
            .and_then(Element::id)
            .map(str::to_owned);
        if let Some(pair) = &deleted {
            object::with_resource(root, owner, &mut |element| {
                for set in element.children_mut().filter(|set| set.is(kind.tag())) {
                    set.retain_children(|other| other.id() != Some(pair));
                }
            });
        }
        Ok(())
    })?;
    let Some(pair) = deleted else {
        return Ok(());
    };
    options.inform(
        tool,
        &format!("Deleted '{owner}' option: id={pair} name={name}"),
    )
}

/// Returns the configured id of a resource or clone instance.
fn xml_id(cib: &Cib, id: &str) -> Result<String, Failure> {
    if object::find_resource_element(cib.root(), id).is_some() {
        return Ok(id.to_owned());
    }
    let facts = facts_of(cib);
    let rsc = require_resource(&facts, cib, id)?;
    Ok(facts.rscs[rsc].xml_id.to_string())
}

/// Finds the nvpair that the command line selects in a resource.
fn find_nvpair<'a>(
    element: &'a Element,
    options: &CrmResourceArgs,
    kind: AttributeSetKind,
) -> Option<&'a Element> {
    let mut sets = element.children_named(kind.tag()).filter(|set| {
        options
            .set_id
            .as_deref()
            .is_none_or(|id| set.id() == Some(id))
    });
    sets.find_map(|set| {
        set.children_named("nvpair").find(|pair| {
            let named = pair.get("name") == Some(&options.argument);
            named
                && options
                    .pair_id
                    .as_deref()
                    .is_none_or(|id| pair.id() == Some(id))
        })
    })
}

/// Returns the resource to modify. Without `--force`, a meta attribute is changed on the clone or
/// on its child, depending on which of them already has the attribute.
fn resource_to_modify(
    tool: &mut Tool,
    cib: &Cib,
    options: &CrmResourceArgs,
    kind: AttributeSetKind,
    id: &str,
    verb: &str,
) -> Result<String, Failure> {
    if options.force {
        return Ok(id.to_owned());
    }
    let root = cib.root();
    let (element, parent) =
        object::find_resource_element(root, id).ok_or_else(|| unknown_resource_error(root, id))?;
    if options.pair_id.is_none() {
        print_ambiguous_matches(tool, parent.unwrap_or(element), options, kind)?;
    }
    if kind != AttributeSetKind::Meta {
        return Ok(id.to_owned());
    }
    let name = &options.argument;
    let is_clone = |element: &Element| matches!(element.tag(), "clone" | "master");
    if is_clone(element) {
        let mut members = element
            .children()
            .filter(|child| object::is_resource(child.tag()));
        if let Some(member) = members.find(|member| find_nvpair(member, options, kind).is_some()) {
            let member = member.id().unwrap_or_default().to_owned();
            options.inform(tool, &format!(
                "A value for '{name}' already exists in child '{member}', performing {verb} on that instead of '{id}'"
            ))?;
            return Ok(member);
        }
    }
    if let Some(parent) = parent.filter(|parent| is_clone(parent))
        && find_nvpair(element, options, kind).is_none()
    {
        let parent = parent.id().unwrap_or_default().to_owned();
        options.inform(
            tool,
            &format!("Performing {verb} of '{name}' on '{parent}', the parent of '{id}'"),
        )?;
        return Ok(parent);
    }
    Ok(id.to_owned())
}

/// Lists the matches if the attribute name is ambiguous.
fn print_ambiguous_matches(
    tool: &mut Tool,
    top_level: &Element,
    options: &CrmResourceArgs,
    kind: AttributeSetKind,
) -> Result<(), Failure> {
    let name = &options.argument;
    let sets = top_level.descendants().filter(|set| set.is(kind.tag()));
    let pairs: Vec<&Element> = sets
        .flat_map(|set| set.children_named("nvpair"))
        .filter(|pair| pair.get("name") == Some(name))
        .collect();
    if pairs.len() < 2 {
        return Ok(());
    }
    options.inform(tool, &format!("Multiple attributes match name={name}"))?;
    for pair in pairs {
        let (value, id) = (pair.get("value").unwrap_or_default(), pair.id());
        let id = id.unwrap_or_default();
        options.inform(tool, &format!("  Value: {value} \t(id={id})"))?;
    }
    options.inform(tool, "")
}

/// Writes one nvpair. Returns the change as an XML element.
fn set_pair(
    tool: &mut Tool,
    options: &CrmResourceArgs,
    kind: AttributeSetKind,
    owner: &str,
    value: &str,
) -> Result<Element, Failure> {
    let name = options.argument.as_str();
    let set_id = match &options.set_id {
        Some(id) => id.clone(),
        None => format!("{owner}-{}", kind.tag()),
    };
    let (mut tag, mut pair_id, mut exists) = (String::new(), String::new(), false);
    edit(&mut *tool.access, |root| {
        let (element, _) = object::find_resource_element(root, owner)
            .ok_or_else(|| unknown_resource_error(root, owner))?;
        let existing_id = find_nvpair(element, options, kind).and_then(Element::id);
        pair_id = match (existing_id, &options.pair_id) {
            (Some(id), _) => id.to_owned(),
            (None, Some(id)) => id.clone(),
            (None, None) => id_of(&format!("{set_id}-{name}")),
        };
        (tag, exists) = (element.tag().to_owned(), existing_id.is_some());
        object::with_resource(root, owner, &mut |element| {
            upsert_nvpair(element, kind, exists, &set_id, &pair_id, name, value);
        });
        Ok(())
    })?;
    let set_suffix = if exists {
        String::new()
    } else {
        format!(" set={set_id}")
    };
    options.inform(
        tool,
        &format!("Set '{owner}' option: id={pair_id}{set_suffix} name={name} value={value}"),
    )?;
    let pair = Element::new("nvpair")
        .with("id", &pair_id)
        .with("value", value)
        .with("name", name);
    let set = Element::new(kind.tag())
        .with("id", &set_id)
        .with_child(pair);
    Ok(Element::new(&tag).with("id", owner).with_child(set))
}

fn upsert_nvpair(
    element: &mut Element,
    kind: AttributeSetKind,
    exists: bool,
    set_id: &str,
    pair_id: &str,
    name: &str,
    value: &str,
) {
    if exists {
        let sets = element.children_mut().filter(|set| set.is(kind.tag()));
        let mut pairs = sets.flat_map(Element::children_mut);
        if let Some(pair) = pairs.find(|pair| pair.id() == Some(pair_id)) {
            pair.set("value", value);
        }
        return;
    }
    let is_set = |set: &Element| set.is(kind.tag()) && set.id() == Some(set_id);
    if !element.children().any(is_set) {
        element.push(Element::new(kind.tag()).with("id", set_id));
    }
    if let Some(set) = element.children_mut().find(|set| is_set(set)) {
        set.push(
            Element::new("nvpair")
                .with("id", pair_id)
                .with("name", name)
                .with("value", value),
        );
    }
}

/// `--element`: an attribute of the resource's own element.
fn set_on_element(
    tool: &mut Tool,
    cib: &Cib,
    options: &CrmResourceArgs,
    id: &str,
    value: Option<&str>,
) -> Result<(), Failure> {
    let (root, name) = (cib.root(), options.argument.as_str());
    object::find_resource_element(root, id).ok_or_else(|| unknown_resource_error(root, id))?;
    let mut new = root.clone();
    object::with_resource(&mut new, id, &mut |element| match value {
        Some(value) => element.set(name, value),
        None => {
            element.unset(name);
        }
    });
    let changed = tool.access.apply_patch(root, &new)?;
    if !changed && !tool.access.live() {
        bump_epoch(tool, root)?;
    }
    match value {
        Some(value) => options.inform(tool, &format!("Set attribute: name={name} value={value}")),
        None => options.inform(tool, &format!("Deleted attribute: {name}")),
    }
}

// Quirk: in a file, setting an attribute to its current value counts as a configuration change.
fn bump_epoch(tool: &mut Tool, root: &Element) -> Result<(), Failure> {
    let mut new = root.clone();
    let epoch = root.get("epoch").and_then(text::integer).unwrap_or(0);
    new.set("epoch", &epoch.saturating_add(1).to_string());
    new.set("num_updates", "0");
    let patch = cib::patch::diff(root, &new);
    let command = Command::new(Op::Patch, Target::Whole, Some(patch.to_element()));
    tool.access.write(command).map(|_| ())
}
