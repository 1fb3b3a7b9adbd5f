//! Parses nodes, tags, fencing levels, ACLs and alerts.

use crate::{
    language::{error::SyntaxError, lex::StatementToken},
    xml::Element,
};

use super::{Cursor, resource::References, set};

pub(super) fn parse_node(cursor: &mut Cursor<'_>) -> Result<Element, SyntaxError> {
    let mut element = Element::new("node");
    if let Some(id) = cursor.take_pair("$id") {
        element.set("id", id);
    }
    let mut token = cursor.next("the name of the node")?;
    if let Some(id) = token
        .text
        .strip_suffix(':')
        .filter(|id| !id.is_empty() && cursor.peek().is_some())
    {
        element.set("id", id);
        token = cursor.next("the name of the node")?;
    }
    let (name, kind) = match token.text.split_once(':') {
        Some((name, kind)) => (name, Some(kind)),
        None => (token.text.as_str(), None),
    };
    if name.is_empty() || token.pair().is_some() {
        return Err(SyntaxError::at(
            token.span.clone(),
            format!("{:?} is not a valid node name", token.text),
        )
        .with_hint(
            "node [ID:] NAME[:TYPE] [attributes NAME=VALUE ...] [utilization NAME=VALUE ...]",
        ));
    }
    element.set("uname", name);
    if let Some(kind) = kind.filter(|kind| *kind != "normal") {
        if !matches!(kind, "member" | "ping" | "remote") {
            return Err(SyntaxError::at(
                token.span.clone(),
                format!("{kind:?} is not a node type"),
            )
            .with_hint("one of member, remote, ping"));
        }
        element.set("type", kind);
    }
    while let Some(token) = cursor.peek() {
        if let Some(text) = cursor.take_pair("description") {
            element.set("description", text);
            continue;
        }
        let tag = match token.text.as_str() {
            "attributes" | "params" => "instance_attributes",
            "utilization" => "utilization",
            _ if token.pair().is_some() || token.is("rule") => {
                element.push(set::parse_set(cursor, "instance_attributes")?);
                continue;
            }
            _ => return Err(set::unexpected_token_error(token)),
        };
        cursor.skip();
        element.push(set::parse_set(cursor, tag)?);
    }
    Ok(element)
}

pub(super) fn parse_tag(
    cursor: &mut Cursor<'_>,
    references: &mut References,
) -> Result<Element, SyntaxError> {
    let token = cursor.next("the id of the tag")?;
    let id = token.text.strip_suffix(':').unwrap_or(&token.text);
    let mut element = Element::new("tag").with("id", id);
    while cursor.peek().is_some() {
        let member = cursor.id("tagged object")?;
        references.push((member.text.clone(), member.span.clone()));
        element.push(Element::new("obj_ref").with("id", &member.text));
    }
    if !element.has_children() {
        return Err(cursor.missing_token_error("the objects to tag"));
    }
    Ok(element)
}

/// Parses fencing levels in statement order. `Document` expands levels without a target to every
/// node.
pub(super) fn parse_fencing_topology(
    cursor: &mut Cursor<'_>,
    references: &mut References,
) -> Result<Element, SyntaxError> {
    let mut element = Element::new("fencing-topology");
    let mut target = Element::new("fencing-level");
    let mut index = 0;
    while let Some(token) = cursor.peek() {
        cursor.skip();
        let new_target = if let Some(pattern) = token.text.strip_prefix("pattern:") {
            Some(Element::new("fencing-level").with("target-pattern", pattern))
        } else if let Some((name, value)) = token
            .text
            .strip_prefix("attr:")
            .and_then(|text| text.split_once('='))
        {
            Some(
                Element::new("fencing-level")
                    .with("target-attribute", name)
                    .with("target-value", value),
            )
        } else {
            token
                .text
                .strip_suffix(':')
                .filter(|_| !token.quoted)
                .map(|node| Element::new("fencing-level").with("target", node))
        };
        if let Some(new_target) = new_target {
            target = new_target;
            index = 0;
            continue;
        }
        if token.text.split(',').any(|device| !super::is_id(device)) {
            return Err(SyntaxError::at(
                token.span.clone(),
                format!("{:?} is not a list of fence devices", token.text),
            )
            .with_hint("write NODE: DEVICE[,DEVICE...] ..., without spaces around commas"));
        }
        references.extend(
            token
                .text
                .split(',')
                .map(|device| (device.to_owned(), token.span.clone())),
        );
        index += 1;
        element.push(
            target
                .clone()
                .with("index", index.to_string())
                .with("devices", &token.text),
        );
    }
    // The keyword alone means no levels, but a target without devices is an error.
    if !element.has_children() && target.attr_count() > 0 {
        return Err(
            cursor.missing_token_error("fence devices, for example node1: device1,device2 device3")
        );
    }
    Ok(element)
}

pub(super) fn parse_acl_target(
    cursor: &mut Cursor<'_>,
    tag: &str,
    references: &mut References,
) -> Result<Element, SyntaxError> {
    let id = cursor.next("the name of the user or group")?;
    let mut element = Element::new(tag).with("id", &id.text);
    while cursor.peek().is_some() {
        let role = cursor.id("role")?;
        references.push((role.text.clone(), role.span.clone()));
        element.push(Element::new("role").with("id", &role.text));
    }
    if !element.has_children() {
        return Err(cursor.missing_token_error("a role"));
    }
    Ok(element)
}

pub(super) fn parse_acl_role(cursor: &mut Cursor<'_>) -> Result<Element, SyntaxError> {
    let id = cursor.id("role")?;
    let mut element = Element::new("acl_role").with("id", &id.text);
    if let Some(text) = cursor.take_pair("description") {
        element.set("description", text);
    }
    while let Some(token) = cursor.peek() {
        if !matches!(token.text.as_str(), "read" | "write" | "deny") {
            return Err(SyntaxError::at(
                token.span.clone(),
                format!("{:?} is not a permission", token.text),
            )
            .with_hint("one of read, write, deny, followed by its target"));
        }
        cursor.skip();
        let description = cursor.take_pair("description");
        for permission in parse_permissions(cursor, &token.text)? {
            element.push(permission.with_some("description", description));
        }
    }
    if !element.has_children() {
        return Err(cursor.missing_token_error("read, write or deny"));
    }
    Ok(element)
}

/// Parses a list of targets and creates a separate permission for each target. A single permission
/// that named two objects would match neither. An `attribute:` token is combined with the adjacent
/// `tag:` token.
fn parse_permissions(cursor: &mut Cursor<'_>, kind: &str) -> Result<Vec<Element>, SyntaxError> {
    let new = || Element::new("acl_permission").with("kind", kind);
    let mut found: Vec<Element> = Vec::new();
    while let Some(token) = cursor.peek() {
        if matches!(token.text.as_str(), "read" | "write" | "deny") && !token.quoted {
            break;
        }
        let (name, rest) = match token.text.split_once(':') {
            Some((name, rest)) => (name, Some(rest)),
            None => (token.text.as_str(), None),
        };
        let mut element = match (name, found.last()) {
            ("attr" | "attribute", Some(last)) if !last.has("attribute") => {
                found.pop().expect("the list has a last element")
            }
            ("tag" | "type", Some(last)) if last.has("attribute") && last.attr_count() == 2 => {
                found.pop().expect("the list has a last element")
            }
            _ => new(),
        };
        match (name, rest) {
            ("xpath", Some(path)) => {
                if let Some(bare) = find_unquoted_comparison(path) {
                    let text = format!(
                        "`{bare}` compares an attribute with an element and never matches: its \
                         quotes are missing"
                    );
                    return Err(SyntaxError::at(token.span.clone(), text).with_hint(
                        "the shell and crm each strip one pair of quotes, so write: \
                         \"xpath:\\\"//nvpair[@name='ip']\\\"\"",
                    ));
                }
                element.set("xpath", path);
            }
            ("ref", Some(id)) => element.set("reference", id),
            ("tag" | "type", Some(tag)) => element.set("object-type", tag),
            ("attr" | "attribute", Some(attribute)) => element.set("attribute", attribute),
            _ => match expand_acl_shortcut(name, rest) {
                Some(path) => element.set("xpath", &path),
                None => {
                    return Err(SyntaxError::at(
                        token.span.clone(),
                        format!("{:?} is not a valid permission target", token.text),
                    )
                    .with_hint("xpath:PATH, ref:ID, type:TAG, attr:NAME, or one of meta: params: utilization: location: property node nodeattr nodeutil status cib"));
                }
            },
        }
        found.push(element);
        cursor.skip();
    }
    if found.is_empty() {
        return Err(cursor.missing_token_error("the permission's target, for example ref:ID"));
    }
    Ok(found)
}

/// Finds a comparison of an attribute with an unquoted word. In XPath, `@name=ip` compares the
/// attribute with a child element `<ip>`, not with the string "ip".
fn find_unquoted_comparison(path: &str) -> Option<&str> {
    let is_name = |c: char| c.is_alphanumeric() || "_-.".contains(c);
    path.match_indices('@').find_map(|(begin, _)| {
        let rest = &path[begin + 1..];
        let (_, rest) = rest.split_at(rest.find(|c| !is_name(c))?);
        let value = rest.trim_start().strip_prefix('=')?.trim_start();
        let end = value.find(|c| !is_name(c)).unwrap_or(value.len());
        let bare = value.starts_with(char::is_alphabetic) && !value[end..].starts_with('(');
        bare.then(|| &path[begin..path.len() - value.len() + end])
    })
}

/// Expands an ACL shortcut to its XPath.
pub(crate) fn expand_acl_shortcut(name: &str, rest: Option<&str>) -> Option<String> {
    let (subject, attribute) = match rest.map(|rest| rest.split_once(':').unwrap_or((rest, ""))) {
        Some((subject, attribute)) => (
            Some(subject),
            Some(attribute).filter(|text| !text.is_empty()),
        ),
        None => (None, None),
    };
    let resource = |part: &str| {
        let nvpair = attribute
            .map(|name| format!("/nvpair[@name='{name}']"))
            .unwrap_or_default();
        subject.map(|id| format!("//primitive[@id='{id}']/{part}{nvpair}"))
    };
    let named = |path: &str| match subject {
        Some(name) => format!("{path}/nvpair[@name='{name}']"),
        None => path.to_owned(),
    };
    let node = match subject {
        Some(node) => format!("//nodes/node[@uname='{node}']"),
        None => "//nodes/node".to_owned(),
    };
    match name {
        "meta" => resource("meta_attributes"),
        "params" => resource("instance_attributes"),
        "utilization" => resource("utilization"),
        "location" => {
            subject.map(|id| format!("//rsc_location[@id='cli-prefer-{id}' and @rsc='{id}']"))
        }
        "property" => Some(named("//crm_config/cluster_property_set")),
        "nodeattr" => Some(named("//nodes/node/instance_attributes")),
        "node" => Some(node),
        "nodeutil" => Some(match subject {
            Some(name) => format!("//nodes/node[@uname='{name}']/utilization"),
            None => "//nodes/node/utilization".to_owned(),
        }),
        "status" if rest.is_none() => Some("/cib/status".to_owned()),
        "cib" if rest.is_none() => Some("/cib".to_owned()),
        _ => None,
    }
}

pub(super) fn parse_alert(cursor: &mut Cursor<'_>) -> Result<Element, SyntaxError> {
    let id = cursor.id("alert")?;
    let path = cursor.next("the path of the alert agent")?;
    if path.pair().is_some() && !path.quoted {
        return Err(
            SyntaxError::at(path.span.clone(), "the path of the alert agent is missing").with_hint(
                "alert ID PATH [attributes ...] [meta ...] [select ...] [to RECIPIENT ...]",
            ),
        );
    }
    let mut element = Element::new("alert")
        .with("id", &id.text)
        .with("path", &path.text);
    while let Some(token) = cursor.peek() {
        if let Some(text) = cursor.take_pair("description") {
            element.set("description", text);
            continue;
        }
        match token.text.as_str() {
            "to" => {
                cursor.skip();
                element.push(parse_recipient(cursor)?);
            }
            "select" => {
                cursor.skip();
                element.push(parse_select(cursor)?);
            }
            _ => parse_alert_attributes(cursor, &mut element, token)?,
        }
    }
    Ok(element)
}

fn parse_alert_attributes(
    cursor: &mut Cursor<'_>,
    element: &mut Element,
    token: &StatementToken,
) -> Result<(), SyntaxError> {
    let tag = match token.text.as_str() {
        "attributes" | "params" => "instance_attributes",
        "meta" => "meta_attributes",
        _ => return Err(set::unexpected_token_error(token)),
    };
    cursor.skip();
    element.push(set::parse_set(cursor, tag)?);
    Ok(())
}

fn parse_recipient(cursor: &mut Cursor<'_>) -> Result<Element, SyntaxError> {
    let braced = cursor.take("{");
    let mut element = Element::new("recipient");
    if let Some(id) = cursor.take_pair("$id") {
        element.set("id", id);
    }
    let value = cursor.next("the recipient")?;
    element.set("value", &value.text);
    while let Some(token) = cursor.peek() {
        if let Some(text) = cursor.take_pair("description") {
            element.set("description", text);
        } else if braced && cursor.take("}") {
            return Ok(element);
        } else if matches!(token.text.as_str(), "attributes" | "params" | "meta") {
            parse_alert_attributes(cursor, &mut element, token)?;
        } else {
            break;
        }
    }
    if braced {
        Err(cursor.missing_token_error("}"))
    } else {
        Ok(element)
    }
}

fn parse_select(cursor: &mut Cursor<'_>) -> Result<Element, SyntaxError> {
    let mut element = Element::new("select");
    while let Some(token) = cursor.peek() {
        match token.text.as_str() {
            kind @ ("nodes" | "fencing" | "resources") => {
                cursor.skip();
                element.push(Element::new(&format!("select_{kind}")));
            }
            // Without braces, `attributes` introduces the alert's own attributes, which may follow
            // the selection.
            "attributes" if !element.has_children() || cursor.is_followed_by("{") => {
                cursor.skip();
                let mut attributes = Element::new("select_attributes");
                if cursor.take("{") {
                    while !cursor.take("}") {
                        let name = cursor.next("}")?;
                        attributes.push(Element::new("attribute").with("name", &name.text));
                    }
                }
                element.push(attributes);
            }
            _ => break,
        }
    }
    if element.has_children() {
        Ok(element)
    } else {
        Err(cursor.missing_token_error("nodes, fencing, resources or attributes { NAME ... }"))
    }
}
