//! Loads crm shell statements or XML, updating or replacing the configuration.

use std::collections::BTreeSet;

use crate::{
    cib::{
        config::{automatic, members},
        upgrade,
    },
    clock,
    failure::Failure,
    language::{Document, Mode, Object, ObjectSection, SECTIONS, SyntaxError, secret},
    terms::CrmExit,
    xml::{Element, Limits, parse},
};

use super::{
    agent_state,
    configuration::{ConfigSession, add_statements, deleted_resources, parse_statements},
    holds::{self, Author},
};

/// The input format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InputFormat {
    /// crm shell syntax.
    Crm,
    /// XML.
    Xml,
}

impl InputFormat {
    /// Detects the format of a text.
    pub fn detect(source: &str) -> Self {
        match source.trim_start().starts_with('<') {
            true => Self::Xml,
            false => Self::Crm,
        }
    }
}

/// What happens to objects that are not in the input.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LoadMode {
    /// They are kept.
    Update,
    /// Objects that are not in the input are deleted. Nodes are kept, and so is the state written
    /// by agents and fence handlers.
    Replace,
}

/// An input text.
#[derive(Debug, Clone, Copy)]
pub struct LoadInput<'a> {
    /// The name used in error messages, such as the file name.
    pub name: &'a str,
    /// The text.
    pub source: &'a str,
    /// The input format.
    pub language: InputFormat,
}

/// Loads a text into the session. On a running cluster (`live`), nodes that are not members are
/// skipped. Returns notes for the user.
pub fn load(
    session: &mut ConfigSession,
    text: &LoadInput<'_>,
    mode: LoadMode,
    live: bool,
) -> Result<Vec<String>, Failure> {
    let LoadInput { name, source, .. } = *text;
    let old = session.document.configuration().clone();
    // XML is exported rather than typed, and every export from Pacemaker has this option.
    session.has_import |=
        matches!(text.language, InputFormat::Xml) || source.contains("cluster-infrastructure");
    let mut non_members = Vec::new();
    match (text.language, mode) {
        (InputFormat::Xml, LoadMode::Update) => {
            let mut objects = xml_objects(source, name)?;
            let mut changed = session.document.clone();
            if live {
                let known = changed.nodes();
                non_members =
                    names_of(objects.extract_if(.., |object| is_non_member_node(object, &known)));
            }
            changed.put_all(objects, Mode::Update).map_err(|error| {
                Failure::new(CrmExit::CONFIG, format!("{name}: {error}"))
                    .with_hint(error.help.unwrap_or_default())
            })?;
            session.document = changed;
        }
        (InputFormat::Xml, LoadMode::Replace) => {
            non_members = replace_by_xml(session, source, name, live)?
        }
        (InputFormat::Crm, LoadMode::Update) => {
            add_statements(&mut session.document, source, Mode::Update)?
        }
        (InputFormat::Crm, LoadMode::Replace) => {
            let syntax_failure =
                |error: SyntaxError| Failure::syntax(error, source, CrmExit::CONFIG);
            let objects = parse_statements(source).map_err(syntax_failure)?;
            let mut changed = session.document.clone();
            changed.replace_all(objects).map_err(syntax_failure)?;
            keep_nodes(&mut changed, &session.document);
            session.document = changed;
        }
    }
    keep_drain(session, &old);
    let mut notes = Vec::from_iter(keep_unmentioned(session, &old, mode, live));
    if matches!(text.language, InputFormat::Xml) && source.contains("<lifetime") {
        notes.extend(dropped_lifetimes(source));
    }
    if !non_members.is_empty() {
        let non_members = non_members.join(", ");
        notes.push(format!(
            "{name} refers to nodes that are not in this cluster; their entries were left out: \
             {non_members}"
        ));
    }
    if mode == LoadMode::Replace {
        notes.extend(keep_agent_state(session, &old));
        let omitted = deleted_resources(&old, session.document.configuration());
        session.omitted.extend(omitted);
    }
    if mode == LoadMode::Replace || live {
        let removed =
            holds::describe_lifted(&old, session.document.configuration(), clock::wall_s());
        notes.extend(removed.iter().map(|text| format!("{name} {text}")));
    }
    Ok(notes)
}

/// Keeps the holds and the automatic settings that a text does not mention, unless its author saw them.
fn keep_unmentioned(
    session: &mut ConfigSession,
    old: &Element,
    mode: LoadMode,
    live: bool,
) -> Option<String> {
    if session.is_edited_copy {
        return None;
    }
    let mut new = session.document.configuration().clone();
    automatic::keep_fencing_on(&mut new, old);
    if live && mode == LoadMode::Replace {
        automatic::keep_fencing_off(&mut new, old);
        // A configuration from another cluster must place its services as it did there.
        if !session.has_import {
            automatic::keep_resource_defaults(&mut new, old);
        }
    }
    let note = holds::keep(&mut new, old, Author::User, clock::wall_s());
    if new != *session.document.configuration() {
        session.document = Document::new(new);
    }
    note
}

fn keep_drain(session: &mut ConfigSession, old: &Element) {
    let mut new = session.document.configuration().clone();
    super::maintenance::drain::carry_over(&mut new, old);
    if new != *session.document.configuration() {
        session.document = Document::new(new);
    }
}

/// Carries agent state over from `old`. Returns a note if the loaded text had different values for
/// that state.
fn keep_agent_state(session: &mut ConfigSession, old: &Element) -> Option<String> {
    let mut new = session.document.configuration().clone();
    agent_state::carry_over(&mut new, old, &BTreeSet::new());
    let kept = Vec::from_iter(agent_state::changed_keys(
        session.document.configuration(),
        &new,
    ));
    if kept.is_empty() {
        return None;
    }
    session.document = Document::new(new);
    let kept = kept.join(", ");
    Some(format!(
        "kept the current state written by agents or fence handlers: {kept}"
    ))
}

/// Replaces the configuration with XML. Returns the names of nodes that are not in the cluster.
fn replace_by_xml(
    session: &mut ConfigSession,
    source: &str,
    name: &str,
    live: bool,
) -> Result<Vec<String>, Failure> {
    let root = parse_document(source, name)?;
    let configuration = match root.tag() {
        "configuration" => Some(&root),
        _ => root.child("configuration"),
    };
    let mut configuration = configuration.cloned().ok_or_else(|| {
        Failure::new(CrmExit::DATA, format!("{name} has no <configuration>"))
            .with_hint("load a <cib> or a <configuration>")
    })?;
    let old = session.document.configuration();
    secret::unmask(&mut configuration, Some(old)).map_err(|unknown| {
        let why = format!("{name}: {}", secret::unknown(&unknown));
        Failure::new(CrmExit::CONFIG, why).with_hint(secret::UNKNOWN_VALUE_HINT)
    })?;
    let mut changed = Document::new(configuration);
    let mut non_members = Vec::new();
    if live {
        non_members = keep_cluster_members(&mut changed, &session.document);
    } else if changed.nodes().is_empty() {
        keep_nodes(&mut changed, &session.document);
    }
    session.document = changed;
    Ok(non_members)
}

/// Keeps the nodes that the input does not mention: nodes belong to the cluster, not to the file.
fn keep_nodes(changed: &mut Document, old: &Document) {
    let named = changed.nodes();
    let mut configuration = changed.configuration().clone();
    let nodes = configuration.child_or_new("nodes");
    for node in nodes_of(old) {
        let name = node.get("uname").unwrap_or_default();
        if !named.iter().any(|known| known.eq_ignore_ascii_case(name)) {
            nodes.push(node.clone());
        }
    }
    *changed = Document::new(configuration);
}

/// Restores the cluster's current members if the loaded document lacks any of them, for example
/// because it was written for another cluster. Returns the names of the document's nodes that were
/// dropped because they are not in this cluster.
fn keep_cluster_members(changed: &mut Document, old: &Document) -> Vec<String> {
    let mut configuration = changed.configuration().clone();
    let new = configuration.child("nodes").cloned();
    let is_remote = |node: &Element| node.get("type") == Some("remote");
    let has_all_members = nodes_of(old).filter(|node| !is_remote(node)).all(|node| {
        let id = node.id().unwrap_or_default();
        let name = node.get("uname").unwrap_or(id);
        members::exclusion_reason(new.as_ref(), id, name).is_none()
    });
    let Some(now) = old
        .configuration()
        .child("nodes")
        .filter(|_| !has_all_members)
    else {
        return Vec::new();
    };
    let before = changed.nodes();
    *configuration.child_or_new("nodes") = members::merge_imported_nodes(now, new.as_ref());
    *changed = Document::new(configuration);
    let after = changed.nodes();
    let is_dropped = |name: &String| !after.iter().any(|kept| kept.eq_ignore_ascii_case(name));
    before.into_iter().filter(is_dropped).collect()
}

fn nodes_of(document: &Document) -> impl Iterator<Item = &Element> {
    let nodes = document.configuration().child("nodes").into_iter();
    nodes.flat_map(Element::children)
}

/// Whether the object is a node that is not a cluster member. Returns false for remote nodes,
/// because they are defined by the configuration.
fn is_non_member_node(object: &Object, known: &[String]) -> bool {
    let name = object.id();
    object.place == ObjectSection::Node
        && object.element.get("type") != Some("remote")
        && !known.iter().any(|known| known.eq_ignore_ascii_case(name))
}

fn names_of(objects: impl Iterator<Item = Object>) -> Vec<String> {
    objects.map(|object| object.id().to_owned()).collect()
}

/// Names the constraints whose lifetime the upgrade drops, as Pacemaker 3 does.
fn dropped_lifetimes(source: &str) -> Vec<String> {
    let root = parse(source, &Limits::CIB).ok();
    let all = root.iter().flat_map(Element::descendants);
    all.filter(|it| !it.is("rsc_location") && it.child("lifetime").is_some())
        .filter_map(Element::id)
        .map(|id| format!("{id}: its lifetime has no effect; the constraint always applies"))
        .collect()
}

/// Parses the document. A complete CIB with an older schema is upgraded to the latest one.
fn parse_document(source: &str, file: &str) -> Result<Element, Failure> {
    let root = parse(source, &Limits::CIB).map_err(|error| {
        Failure::new(CrmExit::DATA, format!("{file}: {error}"))
            .with_hint("nothing was changed; correct the file and load it again")
    })?;
    Ok(match root.is("cib") {
        true => upgrade::to_current_syntax(&root),
        false => root,
    })
}

/// The objects of an XML document: a CIB, a configuration, a section, or one object.
fn xml_objects(source: &str, file: &str) -> Result<Vec<Object>, Failure> {
    let root = parse_document(source, file)?;
    let configuration = match root.tag() {
        "cib" => root
            .child("configuration")
            .cloned()
            .unwrap_or_else(|| Element::new("configuration")),
        "configuration" => root,
        "crm_config" | "nodes" | "resources" | "constraints" | "tags" | "rsc_defaults"
        | "op_defaults" | "acls" | "alerts" | "fencing-topology" => {
            Element::new("configuration").with_child(root)
        }
        tag => match ObjectSection::from_tag(tag) {
            Some(object_section) => Element::new("configuration")
                .with_child(Element::new(object_section.section()).with_child(root)),
            None => {
                return Err(Failure::new(
                    CrmExit::DATA,
                    format!("{file}: <{tag}> is not a configuration object"),
                )
                .with_hint("load a <cib>, a <configuration>, one of its sections, or an object"));
            }
        },
    };
    let mut found = Vec::new();
    for section in configuration.children() {
        let known = SECTIONS.iter().any(|known| section.is(known));
        if !known {
            return Err(Failure::new(
                CrmExit::CONFIG,
                format!(
                    "{file}: line {}: <{}> is not a configuration section",
                    section.line(),
                    section.tag()
                ),
            ));
        }
        if section.is("fencing-topology") {
            found.push(Object::from_element(
                ObjectSection::Topology,
                section.clone(),
            ));
            continue;
        }
        for element in section.children() {
            let object_section = match section.tag() {
                "rsc_defaults" => Some(ObjectSection::RscDefaults),
                "op_defaults" => Some(ObjectSection::OpDefaults),
                _ => ObjectSection::from_tag(element.tag())
                    .filter(|object_section| section.is(object_section.section())),
            };
            let Some(object_section) = object_section else {
                return Err(Failure::new(
                    CrmExit::CONFIG,
                    format!(
                        "{file}: line {}: <{}> is not allowed in <{}>",
                        element.line(),
                        element.tag(),
                        section.tag()
                    ),
                )
                .with_hint("remove it, or move it to the correct section"));
            };
            let mut element = element.clone();
            // Schemas before 2.0 used this type for members.
            if object_section == ObjectSection::Node && element.get("type") == Some("normal") {
                element.unset("type");
            }
            found.push(Object::from_element(object_section, element));
        }
    }
    Ok(found)
}
