//! Imports a Pacemaker CIB. Older schemas are upgraded, and values that the cluster determines
//! itself are omitted.

use std::collections::BTreeMap;

use crate::cib::{Cib, SCHEMA, config::options, schema, upgrade};
use crate::language::{Object, ObjectSection as Section, SECTIONS};
use crate::xml::{self, Element, Limits};

use super::note::{BlockSyntaxError, SourceLocation};
use super::{Source, draft::ImportBuilder, options as before, plugins};

/// Options that the cluster sets automatically.
const AUTOMATIC_OPTIONS: &[&str] = &[
    "dc-version",
    "cluster-infrastructure",
    "cluster-name",
    "have-watchdog",
    "last-lrm-refresh",
];

pub(super) fn read(source: &Source, builder: &mut ImportBuilder) -> Result<(), BlockSyntaxError> {
    let file = source.file.as_str();
    let root = xml::parse(&source.text, &Limits::STORED).map_err(|error| {
        BlockSyntaxError::new(file, error.line, error.problem.to_string())
            .with_hint("export the CIB again with: cibadmin --query")
    })?;
    let document = wrap_fragment(root, file)?;
    let declared_schema = document.get("validate-with").unwrap_or_default().to_owned();
    let old = normalize_cib(document);
    let mut new = old.clone();
    if old.has("validate-with") {
        // rules/input §3.1: older CIBs are upgraded to the latest schema.
        let to_error = |violation: crate::cib::Violation| {
            BlockSyntaxError::new(file, violation.line, violation.problem)
                .with_hint("upgrade it to a newer schema first: cibadmin --upgrade --force")
        };
        let violations = schema::check(&Cib::new(old.clone()));
        if let Some(violation) = violations.into_iter().next() {
            return Err(
                BlockSyntaxError::new(file, violation.line, violation.to_string())
                    .with_hint("correct it; crm_verify lists all errors"),
            );
        }
        new = upgrade::latest(&old).map_err(to_error)?;
        if old.get("validate-with") != new.get("validate-with") {
            let at = SourceLocation::new(file, old.line());
            let current = new.get("validate-with").unwrap_or_default();
            builder.note_converted(&at, format!("validate-with={declared_schema}"), current);
        }
    }
    if let Some(status) = old.child("status").filter(|status| status.has_children()) {
        let at = SourceLocation::new(file, status.line());
        builder.note_not_needed(&at, "status", "resources are probed when a node joins");
    }
    let Some(configuration) = new.child("configuration") else {
        return Err(
            BlockSyntaxError::new(file, old.line(), "the CIB has no <configuration>")
                .with_hint("import a whole CIB, as cibadmin --query prints it"),
        );
    };
    note_objects(&old, configuration, file, builder);
    add_objects(configuration, file, builder)
}

/// Wraps a CIB fragment into a complete CIB.
fn wrap_fragment(root: Element, file: &str) -> Result<Element, BlockSyntaxError> {
    if root.is("cib") {
        return Ok(root);
    }
    let known = |tag: &str| SECTIONS.contains(&tag);
    let cib = Element::new("cib");
    if root.is("configuration") {
        return Ok(cib.with_child(root));
    }
    let section = match Section::from_tag(root.tag()) {
        _ if known(root.tag()) => root,
        Some(section) => Element::new(section.section()).with_child(root),
        None => {
            let text = format!("<{}> is not a CIB element", root.tag());
            return Err(BlockSyntaxError::new(file, root.line(), text).with_hint(
                "import a <cib>, a <configuration>, one of its sections, or an object",
            ));
        }
    };
    Ok(cib.with_child(Element::new("configuration").with_child(section)))
}

/// Fixes quirks of real-world CIBs: cluster shells save them without a status section, and some use
/// the schema `pacemaker-1.1`, the development name of 1.2.
fn normalize_cib(mut cib: Element) -> Element {
    if cib.get("validate-with") == Some("pacemaker-1.1") {
        cib.set("validate-with", "pacemaker-1.2");
    }
    if cib.child("status").is_none() {
        cib.push(Element::new("status"));
    }
    cib
}

/// Adds a note for each original object.
fn note_objects(old: &Element, new: &Element, file: &str, builder: &mut ImportBuilder) {
    let schema = old.get("validate-with").unwrap_or(SCHEMA);
    let mut ids: BTreeMap<&str, &Element> = BTreeMap::new();
    for element in new.descendants() {
        if let Some(id) = element.id() {
            ids.entry(id).or_insert(element);
        }
    }
    let sections = old
        .child("configuration")
        .into_iter()
        .flat_map(Element::children);
    for section in sections {
        for object in section.children() {
            if object.is("cluster_property_set") {
                for pair in object.descendants().filter(|it| it.is("nvpair")) {
                    note_option(pair, schema, file, builder);
                }
            } else {
                note_element(object, &ids, file, builder);
            }
        }
    }
}

fn note_element(
    old: &Element,
    ids: &BTreeMap<&str, &Element>,
    file: &str,
    builder: &mut ImportBuilder,
) {
    let at = SourceLocation::new(file, old.line());
    let name = old.get("uname").or(old.id()).unwrap_or_default();
    let what = format!("{} {name}", old.tag());
    let what = what.trim_end();
    if old.is("node") {
        builder.record_node(old);
        builder.note_not_needed(
            &at,
            what,
            "nodes are added by joining; their attributes are kept",
        );
        return;
    }
    let found = old.id().and_then(|id| ids.get(id).copied());
    match found {
        Some(_) if plugins::note_unsupported(&at, &old.without_children(), builder) => {}
        None => {
            builder.note_no_equivalent(&at, what, "not supported by the current schema; left out")
        }
        Some(found) if found == old => {
            builder.note_converted(&at, what, format!("{what}, unchanged"))
        }
        Some(found) => {
            let tag = found.tag();
            builder.note_converted(
                &at,
                what,
                format!("{tag} {name}, converted to the current schema"),
            );
        }
    }
    for inner in old
        .children()
        .filter(|it| Section::from_tag(it.tag()) == Some(Section::Resource))
    {
        note_element(inner, ids, file, builder);
    }
    if old.get("provider") == Some("pacemaker") && old.get("type") == Some("remote") {
        builder.note_no_equivalent(
            &at,
            format!("ocf:pacemaker:remote in {name}"),
            "the host needs a certificate from this cluster instead of the shared key: run \
             `systole token --remote NAME` here, then `systole remote join TOKEN` and `systole \
             remote` on that host",
        );
    }
}

fn note_option(pair: &Element, schema: &str, file: &str, builder: &mut ImportBuilder) {
    let at = SourceLocation::new(file, pair.line());
    let (name, value) = (
        pair.get("name").unwrap_or_default(),
        pair.get("value").unwrap_or_default(),
    );
    let what = format!("{name}={value}");
    if !AUTOMATIC_OPTIONS.contains(&name)
        && before::note_moved_or_removed(&at, pair, schema, builder)
    {
        return;
    }
    if AUTOMATIC_OPTIONS.contains(&name) {
        builder.note_not_needed(&at, what, "the cluster sets it automatically");
    } else if let Some(known) = options::find(name) {
        let new = if known.name == name {
            "the same option".to_owned()
        } else {
            format!("the same option, now named {}", known.name)
        };
        builder.note_converted(&at, what, new);
    } else {
        builder.note_no_equivalent(
            &at,
            what,
            "unknown cluster option; it is kept but has no effect",
        );
    }
}

fn add_objects(
    configuration: &Element,
    file: &str,
    builder: &mut ImportBuilder,
) -> Result<(), BlockSyntaxError> {
    for section in configuration.children() {
        if !SECTIONS.contains(&section.tag()) {
            let text = format!("<{}> is not a configuration section", section.tag());
            return Err(BlockSyntaxError::new(file, section.line(), text).with_hint("remove it"));
        }
        let at = SourceLocation::new(file, section.line());
        if section.is("fencing-topology") {
            builder.add_object(
                &at,
                Object::from_element(Section::Topology, section.clone()),
            );
            continue;
        }
        for element in section.children() {
            let at = SourceLocation::new(file, element.line());
            let section_kind = match section.tag() {
                "rsc_defaults" => Some(Section::RscDefaults),
                "op_defaults" => Some(Section::OpDefaults),
                _ => Section::from_tag(element.tag())
                    .filter(|section_kind| section.is(section_kind.section())),
            };
            let Some(section_kind) = section_kind else {
                let text = format!("<{}> is not allowed in <{}>", element.tag(), section.tag());
                return Err(BlockSyntaxError::at(&at, text)
                    .with_hint("remove it, or move it to the correct section"));
            };
            let mut element = element.clone();
            if section_kind == Section::Property {
                element.retain_children(|pair| {
                    !pair
                        .get("name")
                        .is_some_and(|name| AUTOMATIC_OPTIONS.contains(&name))
                });
                if !element.has_children() {
                    continue;
                }
            }
            builder.add_object(&at, Object::from_element(section_kind, element));
        }
    }
    Ok(())
}
