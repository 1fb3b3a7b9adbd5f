//! Parses statements into objects. Generated ids are added later by `ids`, once the rest of the CIB
//! is known.
//!
//! Inputs: statements from `lex`.
//! Outputs: `Object`: one configuration element, with members of collectives as references.
//! Side effects: none.

mod constraint;
mod other;
mod resource;
mod set;

use std::{borrow::Cow, ops::Range};

pub use set::split_score;

pub(crate) use other::expand_acl_shortcut;

use crate::terms::Role;
pub use crate::xml::is_id;
use crate::xml::{self, Element, Limits, Node};

use super::{
    error::{SyntaxError, closest_match},
    lex::{Statement, StatementToken, statements},
};

/// Tag of a placeholder that references a member of a group, clone or bundle. The member is a
/// separate object.
pub(crate) const MEMBER_REF_TAG: &str = "crmsh-ref";

/// The part of the configuration that an object belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ObjectSection {
    /// A node.
    Node,
    /// A resource or template.
    Resource,
    /// A tag.
    Tag,
    /// A constraint.
    Constraint,
    /// All fencing levels together.
    Topology,
    /// A set of cluster options.
    Property,
    /// A set of resource defaults.
    RscDefaults,
    /// A set of operation defaults.
    OpDefaults,
    /// An ACL role, target or group.
    Acl,
    /// An alert.
    Alert,
}

impl ObjectSection {
    /// Returns the tag of its section under `configuration`.
    pub fn section(self) -> &'static str {
        match self {
            ObjectSection::Node => "nodes",
            ObjectSection::Resource => "resources",
            ObjectSection::Tag => "tags",
            ObjectSection::Constraint => "constraints",
            ObjectSection::Topology => "fencing-topology",
            ObjectSection::Property => "crm_config",
            ObjectSection::RscDefaults => "rsc_defaults",
            ObjectSection::OpDefaults => "op_defaults",
            ObjectSection::Acl => "acls",
            ObjectSection::Alert => "alerts",
        }
    }

    /// Returns where elements with this tag belong.
    pub fn from_tag(tag: &str) -> Option<ObjectSection> {
        Some(match tag {
            "node" => ObjectSection::Node,
            "primitive" | "group" | "clone" | "master" | "bundle" | "template" => {
                ObjectSection::Resource
            }
            "tag" => ObjectSection::Tag,
            "rsc_location" | "rsc_colocation" | "rsc_order" | "rsc_ticket" => {
                ObjectSection::Constraint
            }
            "fencing-topology" => ObjectSection::Topology,
            "cluster_property_set" => ObjectSection::Property,
            "acl_role" | "acl_target" | "acl_group" | "acl_user" => ObjectSection::Acl,
            "alert" => ObjectSection::Alert,
            _ => return None,
        })
    }
}

/// The sections of a configuration that hold objects.
pub const SECTIONS: &[&str] = &[
    "crm_config",
    "nodes",
    "resources",
    "constraints",
    "fencing-topology",
    "rsc_defaults",
    "op_defaults",
    "acls",
    "tags",
    "alerts",
];

/// A configuration object as described by a statement.
#[derive(Clone, Debug)]
pub struct Object {
    /// The part of the configuration that it belongs to.
    pub place: ObjectSection,
    /// The element, without generated ids. Members are `MEMBER_REF_TAG` placeholders.
    pub element: Element,
    /// Source span of the statement.
    pub span: Range<usize>,
    /// Source span of the name, for errors about the object as a whole.
    pub name_span: Range<usize>,
    /// Names of referenced objects, with their source spans.
    pub references: Vec<(String, Range<usize>)>,
}

impl Object {
    /// Wraps an element that was read as XML.
    pub fn from_element(section: ObjectSection, element: Element) -> Self {
        Object {
            place: section,
            element,
            span: 0..0,
            name_span: 0..0,
            references: Vec::new(),
        }
    }

    /// Returns the id, or the name for a node.
    pub fn id(&self) -> &str {
        match self.place {
            ObjectSection::Node => self.element.get("uname").unwrap_or_default(),
            ObjectSection::Topology => "fencing_topology",
            _ => self.element.id().unwrap_or_default(),
        }
    }
}

/// Keywords that start an object definition.
pub const KEYWORDS: &[&str] = &[
    "node",
    "primitive",
    "rsc_template",
    "group",
    "clone",
    "ms",
    "bundle",
    "tag",
    "location",
    "colocation",
    "order",
    "rsc_ticket",
    "property",
    "rsc_defaults",
    "op_defaults",
    "fencing_topology",
    "role",
    "acl_target",
    "acl_group",
    "alert",
    "xml",
];

/// Parses all statements in a text.
pub fn parse_all(source: &str) -> Result<Vec<Object>, SyntaxError> {
    statements(source)?.iter().map(parse_statement).collect()
}

/// Parses one statement.
pub fn parse_statement(statement: &Statement) -> Result<Object, SyntaxError> {
    let tokens = without_id_prefix(&statement.words);
    let mut cursor = Cursor {
        tokens: &tokens,
        at: 0,
        end: statement.span.end,
    };
    let keyword = cursor.next("an object, for example primitive")?;
    let mut references = Vec::new();
    let name_span = cursor
        .peek()
        .map_or(keyword.span.clone(), |token| token.span.clone());
    let (section, mut element) = match keyword.text.as_str() {
        "node" => (ObjectSection::Node, other::parse_node(&mut cursor)?),
        "primitive" => (
            ObjectSection::Resource,
            resource::parse_primitive(&mut cursor, "primitive")?,
        ),
        "rsc_template" => (
            ObjectSection::Resource,
            resource::parse_primitive(&mut cursor, "template")?,
        ),
        "group" => (
            ObjectSection::Resource,
            resource::parse_group(&mut cursor, &mut references)?,
        ),
        "clone" => (
            ObjectSection::Resource,
            resource::parse_clone(&mut cursor, "clone", &mut references)?,
        ),
        "ms" | "master" => (
            ObjectSection::Resource,
            resource::parse_clone(&mut cursor, "master", &mut references)?,
        ),
        "bundle" => (
            ObjectSection::Resource,
            resource::parse_bundle(&mut cursor, &mut references)?,
        ),
        "tag" => (
            ObjectSection::Tag,
            other::parse_tag(&mut cursor, &mut references)?,
        ),
        "location" => (
            ObjectSection::Constraint,
            constraint::parse_location(&mut cursor, &mut references)?,
        ),
        "colocation" | "collocation" => (
            ObjectSection::Constraint,
            constraint::parse_colocation(&mut cursor, &mut references)?,
        ),
        "order" => (
            ObjectSection::Constraint,
            constraint::parse_order(&mut cursor, &mut references)?,
        ),
        "rsc_ticket" => (
            ObjectSection::Constraint,
            constraint::parse_ticket(&mut cursor, &mut references)?,
        ),
        "property" => (
            ObjectSection::Property,
            set::parse_options(&mut cursor, "cluster_property_set", "cib-bootstrap-options")?,
        ),
        "rsc_defaults" => (
            ObjectSection::RscDefaults,
            set::parse_options(&mut cursor, "meta_attributes", "rsc-options")?,
        ),
        "op_defaults" => (
            ObjectSection::OpDefaults,
            set::parse_options(&mut cursor, "meta_attributes", "op-options")?,
        ),
        "fencing_topology" => (
            ObjectSection::Topology,
            other::parse_fencing_topology(&mut cursor, &mut references)?,
        ),
        "role" => (ObjectSection::Acl, other::parse_acl_role(&mut cursor)?),
        "acl_target" => (
            ObjectSection::Acl,
            other::parse_acl_target(&mut cursor, "acl_target", &mut references)?,
        ),
        "acl_group" => (
            ObjectSection::Acl,
            other::parse_acl_target(&mut cursor, "acl_group", &mut references)?,
        ),
        "alert" => (ObjectSection::Alert, other::parse_alert(&mut cursor)?),
        "xml" => {
            let (section, element) = parse_raw_xml(statement)?;
            let members = element.children().filter(|child| child.is(MEMBER_REF_TAG));
            let named =
                members.filter_map(|child| Some((child.id()?.to_owned(), statement.span.clone())));
            references.extend(named);
            (section, element)
        }
        token => {
            let error = SyntaxError::at(
                keyword.span.clone(),
                format!("{token:?} is not an object type"),
            );
            return Err(match closest_match(token, KEYWORDS.iter().copied()) {
                Some(meant) => error.with_hint(format!("did you mean {meant:?}?")),
                None => error.with_hint(format!("one of: {}", KEYWORDS.join(", "))),
            });
        }
    };
    if keyword.text != "xml" {
        cursor.finish()?;
        normalize_roles(&mut element);
    }
    if !statement.comments.is_empty() {
        let comments = statement
            .comments
            .iter()
            .map(|text| Node::comment(&format!(" {text} ")));
        element.nodes_mut().splice(0..0, comments);
    }
    Ok(Object {
        place: section,
        element,
        span: statement.span.clone(),
        name_span,
        references,
    })
}

/// Reduces `id=NAME` after the keyword to `NAME`; crmsh accepts both.
fn without_id_prefix(tokens: &[StatementToken]) -> Cow<'_, [StatementToken]> {
    // In these statements the second token is not the object's id.
    const UNNAMED: &[&str] = &[
        "node",
        "property",
        "rsc_defaults",
        "op_defaults",
        "fencing_topology",
    ];
    match tokens {
        [keyword, id, ..]
            if matches!(id.pair(), Some(("id", name)) if !name.is_empty())
                && !UNNAMED.contains(&keyword.text.as_str()) =>
        {
            let mut tokens = tokens.to_vec();
            tokens[1] = id.substring("id=".len(), id.text.len());
            Cow::Owned(tokens)
        }
        _ => Cow::Borrowed(tokens),
    }
}

/// Normalizes role names to the schema's spelling.
fn normalize_roles(element: &mut Element) {
    for name in ["role", "rsc-role", "with-rsc-role"] {
        let typed = element.get(name);
        let spelled = typed.and_then(Role::canonical_spelling);
        if let Some(role) = spelled.filter(|role| typed != Some(role)) {
            element.set(name, role);
        }
    }
    let has_role = |part: &Element| part.has("role");
    for part in element
        .children_mut()
        .filter(|part| part.descendants().any(has_role))
    {
        normalize_roles(part);
    }
}

/// Parses `xml <...>`, taking the element verbatim.
fn parse_raw_xml(statement: &Statement) -> Result<(ObjectSection, Element), SyntaxError> {
    let element = xml::parse(&statement.rest, &Limits::CIB).map_err(|error| {
        SyntaxError::at(
            statement.span.clone(),
            format!("cannot parse the XML: {error}"),
        )
    })?;
    let tag = element.tag().to_owned();
    let section = match tag.as_str() {
        "meta_attributes" => Some(infer_defaults_section(&element)),
        "rsc_defaults" | "op_defaults" => {
            let section = if tag == "op_defaults" {
                ObjectSection::OpDefaults
            } else {
                ObjectSection::RscDefaults
            };
            let inner = element.children().next().cloned();
            return inner.map(|inner| (section, inner)).ok_or_else(|| {
                SyntaxError::at(statement.span.clone(), format!("<{tag}> is empty"))
            });
        }
        _ => ObjectSection::from_tag(&tag),
    };
    match section {
        Some(ObjectSection::Topology) => Ok((ObjectSection::Topology, element)),
        Some(section) if element.id().is_some() => Ok((section, element)),
        Some(_) => Err(SyntaxError::at(statement.span.clone(), format!("the element <{tag}> has no id"))
            .with_hint("give it an id=\"...\"")),
        None => Err(SyntaxError::at(
            statement.span.clone(),
            format!("<{tag}> is not a configuration object"),
        )
        .with_hint("one of primitive, template, group, clone, bundle, tag, a constraint, cluster_property_set")),
    }
}

/// Decides whether a set holds resource defaults or operation defaults. crmsh writes these sets
/// without their enclosing section. The decision uses the set's option names, or its id if it has
/// no options.
fn infer_defaults_section(set: &Element) -> ObjectSection {
    const OF_OPERATIONS: &[&str] = &[
        "timeout",
        "interval",
        "on-fail",
        "start-delay",
        "record-pending",
        "enabled",
        "interval-origin",
    ];
    let names = || {
        set.children_named("nvpair")
            .filter_map(|pair| pair.get("name"))
    };
    let of_operations = set.descendants().any(|part| part.is("op_expression"))
        || names().any(|name| OF_OPERATIONS.contains(&name))
        || (names().count() == 0 && set.id().is_some_and(|id| id.starts_with("op")));
    if of_operations {
        ObjectSection::OpDefaults
    } else {
        ObjectSection::RscDefaults
    }
}

/// A position in a statement's tokens.
pub(super) struct Cursor<'a> {
    tokens: &'a [StatementToken],
    at: usize,
    end: usize,
}

impl<'a> Cursor<'a> {
    /// Returns the next token without consuming it.
    pub(super) fn peek(&self) -> Option<&'a StatementToken> {
        self.tokens.get(self.at)
    }

    /// Consumes the next token, or fails with an error that says what was `expected`.
    pub(super) fn next(&mut self, expected: &str) -> Result<&'a StatementToken, SyntaxError> {
        let token = self
            .tokens
            .get(self.at)
            .ok_or_else(|| self.missing_token_error(expected))?;
        self.at += 1;
        Ok(token)
    }

    /// Skips the next token.
    pub(super) fn skip(&mut self) {
        self.at += 1;
    }

    /// Consumes the next token if it equals `text`.
    pub(super) fn take(&mut self, text: &str) -> bool {
        let found = self.peek().is_some_and(|token| token.is(text));
        self.at += usize::from(found);
        found
    }

    /// Whether the token after the next one equals `text`.
    pub(super) fn is_followed_by(&self, text: &str) -> bool {
        self.tokens
            .get(self.at + 1)
            .is_some_and(|token| token.is(text))
    }

    /// Consumes the next token if it is `name=value`, and returns the value.
    pub(super) fn take_pair(&mut self, name: &str) -> Option<&'a str> {
        let (found, value) = self.peek()?.pair()?;
        (found == name).then(|| {
            self.at += 1;
            value
        })
    }

    /// Consumes an object name, which must be a valid XML id.
    pub(super) fn id(&mut self, object_kind: &str) -> Result<&'a StatementToken, SyntaxError> {
        let token = self.next(&format!("the id of the {object_kind}"))?;
        if is_id(&token.text) {
            return Ok(token);
        }
        Err(SyntaxError::at(
            token.span.clone(),
            format!("{:?} is not a valid id for the {object_kind}", token.text),
        )
        .with_hint("an id begins with a letter or _ and has letters, digits, '-', '_' and '.'"))
    }

    /// Checks that no tokens remain.
    pub(super) fn finish(&self) -> Result<(), SyntaxError> {
        match self.peek() {
            None => Ok(()),
            Some(token) => Err(SyntaxError::at(
                token.span.clone(),
                format!("{:?} is not expected here", token.text),
            )),
        }
    }

    /// Builds the error for a missing token at the end of the statement.
    pub(super) fn missing_token_error(&self, expected: &str) -> SyntaxError {
        let span = match self.tokens.get(self.at.wrapping_sub(1)) {
            Some(last) if self.at >= self.tokens.len() => last.span.end..last.span.end,
            _ => self.end..self.end,
        };
        SyntaxError::at(span, format!("expected {expected} after this"))
    }
}
