//! A resource element parsed once, with templates expanded, attribute sets sorted and operations
//! listed. All instances of a clone are created from the same parsed element.

use std::sync::Arc;

use super::Facts;
use super::nvset::{self, NvBlocks};
use super::operation::{OpConfig, OpSettingsCache};
use super::resource::Agent;
use crate::policy::nvtable::{NvTable, Str};
use crate::terms::{Role, span, text};
use crate::xml::Element;

/// The kind of a resource element, from its tag.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ResourceTag {
    Primitive,
    Group,
    Clone,
    Bundle,
}

/// A parsed resource element.
#[derive(Debug)]
pub(crate) struct ResourceSpec {
    pub(crate) tag: ResourceTag,
    pub(crate) id: Str,
    pub(crate) element: Element,
    pub(crate) agent: Agent,
    pub(crate) meta: NvBlocks,
    pub(crate) params: NvBlocks,
    pub(crate) utilization: NvBlocks,
    pub(crate) ops: Arc<[OpConfig]>,
    /// XML attributes, which are meta-attributes too (rules/input §11.1).
    pub(crate) attributes: NvTable,
    /// Members of a group, or the one child of a clone.
    pub(crate) children: Vec<Arc<ResourceSpec>>,
    /// Cache of the operation tables that depend neither on the time nor on the clone instance.
    pub(super) tables: OpSettingsCache,
}

/// Error message for an invalid resource element.
pub(crate) type InvalidResource = String;

/// Reads a resource element. // rules/input §9.1, §10
pub(crate) fn read(
    facts: &mut Facts,
    configured: &Element,
) -> Result<Arc<ResourceSpec>, InvalidResource> {
    let id = configured
        .get("id")
        .ok_or_else(|| format!("a {} has no id", configured.tag()))?;
    let tag = match configured.tag() {
        "primitive" => ResourceTag::Primitive,
        "group" => ResourceTag::Group,
        "clone" => ResourceTag::Clone,
        "bundle" => ResourceTag::Bundle,
        other => return Err(format!("`{id}`: <{other}> is not a resource element")),
    };
    let element = match configured
        .get("template")
        .filter(|_| tag == ResourceTag::Primitive)
    {
        Some(template) => expand_template(facts, configured, id, template)?,
        None => configured.clone(),
    };
    let mut children = Vec::new();
    let mut invalid_child = None;
    match tag {
        ResourceTag::Group => {
            for child in element
                .children()
                .filter(|child| child.tag() == "primitive")
            {
                match read(facts, child) {
                    Ok(child) => children.push(child),
                    Err(error) => facts.warn(error),
                }
            }
            if children.is_empty() {
                invalid_child = Some(format!("group `{id}` has no valid member"));
            }
        }
        ResourceTag::Clone => {
            let child = element
                .children()
                .find(|child| matches!(child.tag(), "primitive" | "group"));
            match child {
                Some(child) => children.push(read(facts, child)?),
                None => {
                    invalid_child = Some(format!("clone `{id}` contains no primitive or group"))
                }
            }
        }
        ResourceTag::Primitive | ResourceTag::Bundle => {}
    }
    if let Some(error) = invalid_child {
        return Err(error);
    }
    let collect = |tag: &str| {
        nvset::collect_blocks(
            &element,
            tag,
            &facts.context.document,
            facts.options.health,
            None,
        )
    };
    let (meta, params, utilization) = (
        collect("meta_attributes"),
        collect("instance_attributes"),
        collect("utilization"),
    );
    let agent = Agent {
        class: element.get("class").unwrap_or_default().into(),
        provider: element.get("provider").map(Into::into),
        kind: element.get("type").unwrap_or_default().into(),
    };
    if tag == ResourceTag::Primitive && (agent.class.is_empty() || agent.kind.is_empty()) {
        return Err(format!(
            "primitive `{id}` has no agent: set its class and type"
        ));
    }
    let attributes = element
        .shared_attrs()
        .filter(|(_, value)| !value.eq_ignore_ascii_case("#default"))
        .map(|(name, value)| (Str::clone(name), value.into()))
        .collect();
    let ops = read_ops(facts, &element);
    Ok(Arc::new(ResourceSpec {
        tag,
        id: id.into(),
        agent,
        meta,
        params,
        utilization,
        ops,
        attributes,
        children,
        element,
        tables: OpSettingsCache::default(),
    }))
}

impl Default for ResourceSpec {
    fn default() -> Self {
        Self {
            tag: ResourceTag::Primitive,
            id: "".into(),
            element: Element::new("primitive"),
            agent: Agent::default(),
            meta: NvBlocks::from([]),
            params: NvBlocks::from([]),
            utilization: NvBlocks::from([]),
            ops: Arc::from([]),
            attributes: NvTable::new(),
            children: Vec::new(),
            tables: OpSettingsCache::default(),
        }
    }
}

// Reads a resource's configured operations. rules/input §16.1
fn read_ops(facts: &Facts, element: &Element) -> Arc<[OpConfig]> {
    let operations = element.children().find(|child| child.tag() == "operations");
    let Some(operations) = operations.and_then(|found| facts.context.document.resolve(found))
    else {
        return Arc::from([]);
    };
    let collect = |op: &Element, tag: &str| {
        nvset::collect_blocks(op, tag, &facts.context.document, facts.options.health, None)
    };
    let ops = operations.children().filter(|op| op.tag() == "op");
    ops.filter_map(|op| {
        let op = facts.context.document.resolve(op)?;
        let role_text = op.get("role");
        let role = role_text.and_then(Role::parse);
        Some(OpConfig {
            id: op.get("id").unwrap_or_default().into(),
            name: op.get("name").unwrap_or_default().into(),
            interval_ms: span::ms_or_zero(op.get("interval")),
            role,
            role_invalid: role_text.is_some() && role.is_none(),
            enabled: op.get("enabled").and_then(text::boolean) != Some(false),
            meta: collect(op, "meta_attributes"),
            params: collect(op, "instance_attributes"),
            element: op.clone(),
        })
    })
    .collect()
}

// Returns a primitive merged with its template. The primitive's children come after the template's,
// so that its sets win ties. // rules/input §10
fn expand_template(
    facts: &mut Facts,
    configured: &Element,
    id: &str,
    name: &str,
) -> Result<Element, InvalidResource> {
    let template = facts
        .context
        .templates
        .get(name)
        .filter(|_| name != id)
        .cloned()
        .ok_or_else(|| {
            format!("primitive `{id}` refers to template `{name}`, which does not exist")
        })?;
    facts
        .templates
        .entry(name.into())
        .or_default()
        .push(id.into());
    let mut out = Element::new("primitive");
    // A primitive does not inherit its template's description.
    for (name, value) in template.attrs().filter(|(name, _)| *name != "description") {
        out = out.with(name, value);
    }
    out = out.with_some("description", configured.get("description"));
    out = out.with("id", id);
    let find_ops = |element: &Element| -> Option<Element> {
        let found = element
            .children()
            .find(|child| child.tag() == "operations")?;
        facts.context.document.resolve(found).cloned()
    };
    let operations = match (find_ops(&template), find_ops(configured)) {
        (Some(template_ops), Some(own_ops)) => Some(merge_ops(&template_ops, &own_ops)),
        (template_ops, own_ops) => own_ops.or(template_ops),
    };
    for child in template.children().chain(configured.children()) {
        if child.tag() != "operations" {
            out = out.with_child(child.clone());
        }
    }
    Ok(match operations {
        Some(operations) => out.with_child(operations),
        None => out,
    })
}

fn merge_ops(template_ops: &Element, own_ops: &Element) -> Element {
    let key = |op: &Element| -> (String, String) {
        let role = op.get("role").unwrap_or_default().to_ascii_lowercase();
        let plain = matches!(role.as_str(), "" | "started" | "unpromoted" | "slave");
        (
            op.get("name").unwrap_or_default().to_owned(),
            if plain { String::new() } else { role },
        )
    };
    let have: Vec<_> = own_ops.children().map(key).collect();
    let mut out = own_ops.clone();
    for op in template_ops
        .children()
        .filter(|op| !have.contains(&key(op)))
    {
        out = out.with_child(op.clone());
    }
    out
}
