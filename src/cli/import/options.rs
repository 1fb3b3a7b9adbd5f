//! Converts legacy cluster options. Some were renamed, some became resource or operation defaults,
//! and some were removed; the schema upgrade determines which.

use crate::cib::upgrade;
use crate::language::value_text;
use crate::xml::Element;

use super::draft::ImportBuilder;
use super::note::{BlockSyntaxError, SourceLocation};

/// The last schema that supports the legacy names.
const LAST_LEGACY_SCHEMA: &str = "pacemaker-2.10";

/// An option's section, name and value in the current schema.
struct UpgradedOption {
    section: String,
    name: String,
    value: String,
}

/// Upgrades an option from `schema` to the current schema. Returns `None` if the option no longer
/// exists.
fn upgrade_option(pair: &Element, schema: &str) -> Option<UpgradedOption> {
    let set = Element::new("cluster_property_set")
        .with("id", "set")
        .with_child(pair.clone());
    let configuration =
        Element::new("configuration").with_child(Element::new("crm_config").with_child(set));
    let cib = Element::new("cib")
        .with("validate-with", schema)
        .with_child(configuration);
    let new = upgrade::latest(&cib).ok()?;
    let sections = new.child("configuration")?.children();
    let mut pairs = sections.flat_map(|section| {
        let pairs = section.descendants().filter(|it| it.is("nvpair"));
        pairs.map(move |pair| (section.tag(), pair))
    });
    let (section, pair) = pairs.next()?;
    Some(UpgradedOption {
        section: section.to_owned(),
        name: pair.get("name")?.to_owned(),
        value: pair.get("value").unwrap_or_default().to_owned(),
    })
}

/// Adds a note if the option was moved to another section or removed. Returns whether a note was
/// added.
pub(super) fn note_moved_or_removed(
    at: &SourceLocation,
    pair: &Element,
    schema: &str,
    builder: &mut ImportBuilder,
) -> bool {
    let (name, value) = (pair.get("name"), pair.get("value").unwrap_or_default());
    let what = format!("{}={value}", name.unwrap_or_default());
    match upgrade_option(pair, schema) {
        None => builder.note_not_needed(at, what, "obsolete; left out"),
        Some(new) if new.section != "crm_config" => {
            let (section, name, value) = (new.section, new.name, new.value);
            builder.note_converted(at, what, format!("{section} {name}={value}"));
        }
        Some(_) => return false,
    }
    true
}

/// Upgrades the options of a statement. crm shell files declare no schema, so legacy names keep
/// their legacy meaning.
pub(super) fn upgrade_options(
    at: &SourceLocation,
    set: &mut Element,
    builder: &mut ImportBuilder,
) -> Result<(), BlockSyntaxError> {
    let pairs: Vec<Element> = set.children_named("nvpair").cloned().collect();
    for pair in pairs {
        let Some(name) = pair.get("name") else {
            continue;
        };
        let new = upgrade_option(&pair, LAST_LEGACY_SCHEMA);
        if new
            .as_ref()
            .is_some_and(|new| new.section == "crm_config" && new.name == name)
        {
            continue;
        }
        if !note_moved_or_removed(at, &pair, LAST_LEGACY_SCHEMA, builder)
            && let Some(new) = &new
        {
            builder.note_converted(at, name, format!("the same option, now named {}", new.name));
        }
        set.retain_children(|it| it.get("name") != Some(name));
        if let Some(new) = new {
            let section = match new.section.as_str() {
                "crm_config" => "property",
                section => section,
            };
            let line = format!("{section} {}={}", new.name, value_text(&new.value));
            builder.add_statement(at, &line)?;
        }
    }
    Ok(())
}
