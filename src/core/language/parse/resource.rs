//! Parses primitives, templates, groups, clones and bundles.

use std::ops::Range;

use crate::{
    language::{
        error::{SyntaxError, closest_match},
        lex::StatementToken,
    },
    xml::Element,
};

use super::{
    Cursor, MEMBER_REF_TAG,
    set::{self, SECTION_KEYWORDS, unexpected_token_error},
};

/// Referenced names, with their source spans.
pub(super) type References = Vec<(String, Range<usize>)>;

/// The attributes of an `op` element. Any other pair becomes a parameter of the operation.
const OP_ATTRIBUTES: &[&str] = &[
    "interval",
    "timeout",
    "start-delay",
    "interval-origin",
    "enabled",
    "record-pending",
    "role",
    "on-fail",
    "requires",
    "description",
];

const AGENT_CLASSES: &[&str] = &[
    "ocf", "stonith", "systemd", "service", "lsb", "upstart", "nagios",
];

pub(super) fn parse_primitive(cursor: &mut Cursor<'_>, tag: &str) -> Result<Element, SyntaxError> {
    let id = cursor.id(if tag == "template" {
        "template"
    } else {
        "primitive"
    })?;
    let mut element = Element::new(tag).with("id", &id.text);
    let agent = cursor.next("the agent as [class:[provider:]]type, or @TEMPLATE")?;
    match agent.text.strip_prefix('@').filter(|_| tag == "primitive") {
        Some(template) => element.set("template", template),
        None => parse_agent_name(agent, &mut element)?,
    }
    parse_sets_and_operations(cursor, &mut element, "instance_attributes", true)?;
    Ok(element)
}

/// Parses `[class:[provider:]]type`. The class defaults to ocf and the provider to heartbeat.
fn parse_agent_name(token: &StatementToken, element: &mut Element) -> Result<(), SyntaxError> {
    let parts: Vec<&str> = token.text.splitn(3, ':').collect();
    let invalid = |message: String| {
        Err(SyntaxError::at(token.span.clone(), message)
            .with_hint("for example ocf:heartbeat:IPaddr2, systemd:nginx or stonith:fence_ipmilan"))
    };
    if token.pair().is_some() || parts.iter().any(|part| part.is_empty()) {
        return invalid(format!("{:?} is not a valid agent name", token.text));
    }
    let (class, provider, kind) = match parts.as_slice() {
        [kind] => ("ocf", Some("heartbeat"), (*kind).to_owned()),
        ["ocf", kind] => ("ocf", Some("heartbeat"), (*kind).to_owned()),
        ["ocf", provider, kind] => ("ocf", Some(*provider), (*kind).to_owned()),
        [class, rest @ ..] if AGENT_CLASSES.contains(class) => (*class, None, rest.join(":")),
        [provider, kind] => ("ocf", Some(*provider), (*kind).to_owned()),
        [class, ..] => return invalid(format!("{class:?} is not an agent class")),
        [] => return invalid("the agent name is missing".to_owned()),
    };
    element.set("class", class);
    if let Some(provider) = provider {
        element.set("provider", provider);
    }
    element.set("type", &kind);
    Ok(())
}

/// Parses the attribute sets and operations that follow a resource's id and agent or members. Pairs
/// before any keyword go into a set with the tag `first`.
pub(super) fn parse_sets_and_operations(
    cursor: &mut Cursor<'_>,
    element: &mut Element,
    first: &str,
    operations: bool,
) -> Result<(), SyntaxError> {
    let mut op: Option<Element> = None;
    let mut ops: Option<Element> = None;
    while let Some(token) = cursor.peek() {
        if let Some(text) = cursor.take_pair("description") {
            element.set("description", text);
            continue;
        }
        if token.quoted && token.pair().is_none() {
            return Err(unexpected_token_error(token));
        }
        let keyword = token.text.as_str();
        if !matches!(keyword, "op_params" | "op_meta") {
            ops = append_operation(op.take(), ops);
        }
        match keyword {
            "params" => {
                cursor.skip();
                element.push(set::parse_set(cursor, "instance_attributes")?);
            }
            "meta" => {
                cursor.skip();
                element.push(set::parse_set(cursor, "meta_attributes")?);
            }
            "utilization" => {
                cursor.skip();
                element.push(set::parse_set(cursor, "utilization")?);
            }
            "operations" if operations => {
                cursor.skip();
                let mut found = Element::new("operations");
                if let Some(reference) = cursor.take_pair("$id-ref") {
                    found.set("id-ref", reference);
                } else if let Some(id) = cursor.take_pair("$id") {
                    found.set("id", id);
                } else if let Some(token) = cursor.peek().filter(|token| token.pair().is_some()) {
                    // Reject the pair; it would otherwise become an agent parameter.
                    let what = format!("{:?} is not expected here", token.text);
                    return Err(SyntaxError::at(token.span.clone(), what).with_hint(
                        "the keyword `operations` takes $id=ID or $id-ref=ID; use single quotes so \
                         that the shell does not expand $id",
                    ));
                }
                ops = Some(found);
                reserve_operations_position(element);
            }
            "op" if operations => {
                cursor.skip();
                op = Some(parse_operation(cursor)?);
                reserve_operations_position(element);
            }
            "op_params" | "op_meta" => {
                let tag = if keyword == "op_meta" {
                    "meta_attributes"
                } else {
                    "instance_attributes"
                };
                cursor.skip();
                let parameters = set::parse_set(cursor, tag)?;
                match op.as_mut() {
                    Some(op) => op.push(parameters),
                    None => {
                        return Err(SyntaxError::at(
                            token.span.clone(),
                            format!("{keyword:?} must follow an operation"),
                        )
                        .with_hint("write it after op NAME ..."));
                    }
                }
            }
            _ if token.pair().is_some() || keyword == "rule" || keyword.starts_with('@') => {
                element.push(set::parse_set(cursor, first)?);
            }
            _ => return Err(unexpected_section_error(token, operations)),
        }
    }
    ops = append_operation(op.take(), ops);
    if let Some(ops) = ops
        && let Some(slot) = element.children_mut().find(|child| child.is("operations"))
    {
        *slot = ops;
    }
    Ok(())
}

fn unexpected_section_error(token: &StatementToken, operations: bool) -> SyntaxError {
    let known = ["params", "meta", "utilization", "operations", "op"];
    let known = &known[..if operations { 5 } else { 3 }];
    match closest_match(&token.text, known.iter().copied()) {
        Some(meant) => SyntaxError::at(
            token.span.clone(),
            format!("{:?} is not expected here", token.text),
        )
        .with_hint(format!("did you mean {meant:?}?")),
        None => unexpected_token_error(token),
    }
}

/// Reserves the position of `<operations>` where the first operation was written.
fn reserve_operations_position(element: &mut Element) {
    if element.child("operations").is_none() {
        element.push(Element::new("operations"));
    }
}

fn append_operation(op: Option<Element>, ops: Option<Element>) -> Option<Element> {
    match op {
        Some(op) => Some(
            ops.unwrap_or_else(|| Element::new("operations"))
                .with_child(op),
        ),
        None => ops,
    }
}

fn parse_operation(cursor: &mut Cursor<'_>) -> Result<Element, SyntaxError> {
    let name = cursor.next("the name of the operation, for example monitor")?;
    if name.pair().is_some() {
        return Err(
            SyntaxError::at(name.span.clone(), "the name of the operation is missing")
                .with_hint("for example: op monitor interval=10s timeout=20s"),
        );
    }
    let mut element = Element::new("op").with("name", &name.text);
    let mut parameters = Element::new("instance_attributes");
    while let Some(token) = cursor.peek() {
        let Some((name, value)) = token.pair() else {
            break;
        };
        if name == "$id" {
            element.set("id", value);
        } else if OP_ATTRIBUTES.contains(&name) {
            element.set(name, value);
        } else {
            parameters.push(
                Element::new("nvpair")
                    .with("name", name)
                    .with("value", value),
            );
        }
        cursor.skip();
    }
    if !element.has("interval") {
        element.set("interval", "0");
    }
    if parameters.has_children() {
        element.push(parameters);
    }
    Ok(element)
}

pub(super) fn parse_group(
    cursor: &mut Cursor<'_>,
    references: &mut References,
) -> Result<Element, SyntaxError> {
    let id = cursor.id("group")?;
    let mut element = Element::new("group").with("id", &id.text);
    let mut members = Vec::new();
    while let Some(token) = cursor.peek() {
        if token.quoted || token.pair().is_some() || SECTION_KEYWORDS.contains(&token.text.as_str())
        {
            break;
        }
        members.push(member_reference(cursor.id("member")?, references));
    }
    if members.is_empty() {
        return Err(cursor.missing_token_error("the members of the group"));
    }
    parse_sets_and_operations(cursor, &mut element, "meta_attributes", false)?;
    Ok(element.with_children(members))
}

fn member_reference(token: &StatementToken, references: &mut References) -> Element {
    references.push((token.text.clone(), token.span.clone()));
    Element::new(MEMBER_REF_TAG).with("id", &token.text)
}

pub(super) fn parse_clone(
    cursor: &mut Cursor<'_>,
    tag: &str,
    references: &mut References,
) -> Result<Element, SyntaxError> {
    let id = cursor.id("clone")?;
    let mut element = Element::new(tag).with("id", &id.text);
    let inner = member_reference(cursor.id("primitive or group to be cloned")?, references);
    parse_sets_and_operations(cursor, &mut element, "meta_attributes", false)?;
    Ok(element.with_child(inner))
}

pub(super) fn parse_bundle(
    cursor: &mut Cursor<'_>,
    references: &mut References,
) -> Result<Element, SyntaxError> {
    let id = cursor.id("bundle")?;
    let mut element = Element::new("bundle").with("id", &id.text);
    while let Some(token) = cursor.peek() {
        if let Some(text) = cursor.take_pair("description") {
            element.set("description", text);
            continue;
        }
        let keyword = token.text.as_str();
        cursor.skip();
        match keyword {
            "docker" | "podman" | "rkt" => {
                element.push(parse_attributes(cursor, Element::new(keyword)))
            }
            "network" => {
                let network = parse_attributes(cursor, Element::new("network"));
                element.push(parse_mappings(cursor, network, "port-mapping"));
            }
            "storage" => {
                element.push(parse_mappings(
                    cursor,
                    Element::new("storage"),
                    "storage-mapping",
                ));
            }
            "meta" => element.push(set::parse_set(cursor, "meta_attributes")?),
            "primitive" => element.push(member_reference(cursor.id("primitive")?, references)),
            _ => {
                return Err(SyntaxError::at(
                    token.span.clone(),
                    format!("{keyword:?} is not a bundle keyword"),
                )
                .with_hint("one of docker, podman, rkt, network, storage, meta, primitive"));
            }
        }
    }
    if !element
        .children()
        .any(|child| matches!(child.tag(), "docker" | "podman" | "rkt"))
    {
        return Err(cursor.missing_token_error("docker, podman or rkt with image=IMAGE"));
    }
    Ok(element)
}

fn parse_attributes(cursor: &mut Cursor<'_>, mut element: Element) -> Element {
    while let Some((name, value)) = cursor.peek().and_then(StatementToken::pair) {
        element.set(name, value);
        cursor.skip();
    }
    element
}

fn parse_mappings(cursor: &mut Cursor<'_>, mut element: Element, tag: &str) -> Element {
    while cursor.take(tag) {
        element.push(parse_attributes(cursor, Element::new(tag)));
    }
    element
}
