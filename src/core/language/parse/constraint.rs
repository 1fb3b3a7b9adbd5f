//! Parses location, colocation, order and ticket constraints and their resource sets.

use crate::{
    language::{error::SyntaxError, lex::StatementToken},
    terms::Role,
    xml::Element,
};

use super::{
    Cursor,
    resource::References,
    set::{invalid_score_error, parse_rule, split_score},
};

pub(super) fn parse_location(
    cursor: &mut Cursor<'_>,
    references: &mut References,
) -> Result<Element, SyntaxError> {
    let id = cursor.id("location constraint")?;
    let mut element = Element::new("rsc_location").with("id", &id.text);
    let target = cursor.next("a resource, /PATTERN/ or { RESOURCES }")?;
    let mut sets = Vec::new();
    if target.is("{") {
        sets = ResourceSetParser::new("role")
            .parse(cursor, references)?
            .sets;
        if !cursor.take("}") {
            return Err(cursor.missing_token_error("}"));
        }
    } else if let Some(pattern) = target.text.strip_prefix('/') {
        let pattern = pattern.strip_suffix('/').ok_or_else(|| {
            SyntaxError::at(target.span.clone(), "the pattern is not closed")
                .with_hint("write it as /PATTERN/")
        })?;
        element.set("rsc-pattern", pattern);
    } else {
        references.push((target.text.clone(), target.span.clone()));
        element.set("rsc", &target.text);
    }
    loop {
        if let Some(role) = cursor
            .take_pair("role")
            .or_else(|| cursor.take_pair("$role"))
        {
            element.set("role", role);
        } else if let Some(discovery) = cursor.take_pair("resource-discovery") {
            element.set("resource-discovery", discovery);
        } else {
            break;
        }
    }
    let token = cursor
        .peek()
        .ok_or_else(|| cursor.missing_token_error("SCORE: NODE, or rule ..."))?;
    if token.is("rule") {
        element = element.with_children(sets);
        while cursor.take("rule") {
            element.push(parse_rule(cursor)?);
        }
        if let Some(token) = cursor.peek() {
            return Err(SyntaxError::at(
                token.span.clone(),
                format!("{:?} is not expected here", token.text),
            )
            .with_hint(
                "expressions are joined by \"and\" or \"or\"; another rule begins with \"rule\"",
            ));
        }
        return Ok(element);
    }
    let score = split_score(&token.text).ok_or_else(|| invalid_score_error(token))?;
    cursor.skip();
    let node = cursor.next("the node")?;
    element.set("score", &score);
    element.set("node", &node.text);
    Ok(element.with_children(sets))
}

pub(super) fn parse_colocation(
    cursor: &mut Cursor<'_>,
    references: &mut References,
) -> Result<Element, SyntaxError> {
    let id = cursor.id("colocation")?;
    let token = cursor.next("a score, for example inf:")?;
    let score = parse_score(token).ok_or_else(|| invalid_score_error(token))?;
    let mut element = Element::new("rsc_colocation")
        .with("id", &id.text)
        .with("score", &score);
    let sets = ResourceSetParser::new("role").parse(cursor, references)?;
    sets.require_enough_resources(cursor, "two resources")?;
    if let Some([(first, first_role), (with, with_role)]) = sets.simple_pair() {
        if first == with {
            let span = references
                .last()
                .map_or(id.span.clone(), |(_, span)| span.clone());
            return Err(
                SyntaxError::at(span, format!("{first:?} is colocated with itself"))
                    .with_hint("name another resource as the second one"),
            );
        }
        element.set("rsc", first);
        set_if_some(&mut element, "rsc-role", first_role);
        element.set("with-rsc", with);
        set_if_some(&mut element, "with-rsc-role", with_role);
    } else {
        element = element.with_children(sets.sets);
    }
    loop {
        if let Some(token) = cursor.peek()
            && let Some(attribute) = cursor.take_pair("node-attribute")
        {
            if element.has_children() {
                return Err(SyntaxError::at(
                    token.span.clone(),
                    "node-attribute has no effect on resource sets",
                )
                .with_hint("write a colocation for each pair of resources"));
            }
            element.set("node-attribute", attribute);
        } else if let Some(influence) = cursor.take_pair("influence") {
            element.set("influence", influence);
        } else {
            return Ok(element);
        }
    }
}

pub(super) fn parse_order(
    cursor: &mut Cursor<'_>,
    references: &mut References,
) -> Result<Element, SyntaxError> {
    let id = cursor.id("order")?;
    let mut element = Element::new("rsc_order").with("id", &id.text);
    if let Some(token) = cursor.peek()
        && let Some(text) = token.text.strip_suffix(':')
        && !token.quoted
    {
        let kind = ["Mandatory", "Optional", "Serialize"]
            .into_iter()
            .find(|kind| kind.eq_ignore_ascii_case(text))
            .or_else(|| match parse_score(token)?.as_str() {
                "0" => Some("Optional"),
                score if score.starts_with('-') => None,
                _ => Some("Mandatory"),
            });
        let Some(kind) = kind else {
            return Err(SyntaxError::at(
                token.span.clone(),
                format!("{text:?} is not a valid order kind"),
            )
            .with_hint("one of Mandatory:, Optional:, Serialize:"));
        };
        element.set("kind", kind);
        cursor.skip();
    }
    let sets = ResourceSetParser::new("action").parse(cursor, references)?;
    sets.require_enough_resources(cursor, "two resources")?;
    if let Some([(first, first_action), (then, then_action)]) = sets.simple_pair() {
        if first == then && first_action == then_action {
            let span = references
                .last()
                .map_or(id.span.clone(), |(_, span)| span.clone());
            return Err(
                SyntaxError::at(span, format!("{first:?} is ordered after itself"))
                    .with_hint("name another resource as the second one"),
            );
        }
        element.set("first", first);
        set_if_some(&mut element, "first-action", first_action);
        element.set("then", then);
        set_if_some(&mut element, "then-action", then_action);
    } else {
        element = element.with_children(sets.sets);
    }
    loop {
        if let Some(token) = cursor.peek()
            && let Some(text) = cursor.take_pair("symmetrical")
        {
            let value = crate::terms::text::boolean(text).ok_or_else(|| {
                SyntaxError::at(
                    token.span.clone(),
                    format!("{text:?} is neither true nor false"),
                )
                .with_hint("symmetrical=true or symmetrical=false")
            })?;
            element.set("symmetrical", if value { "true" } else { "false" });
        } else {
            return Ok(element);
        }
    }
}

pub(super) fn parse_ticket(
    cursor: &mut Cursor<'_>,
    references: &mut References,
) -> Result<Element, SyntaxError> {
    let id = cursor.id("ticket constraint")?;
    let token = cursor.next("the ticket with a colon, for example ticketA:")?;
    let Some(ticket) = token.text.strip_suffix(':').filter(|text| !text.is_empty()) else {
        return Err(SyntaxError::at(
            token.span.clone(),
            format!("{:?} is not a ticket", token.text),
        )
        .with_hint("write its name with a colon, for example ticketA:"));
    };
    let mut element = Element::new("rsc_ticket")
        .with("id", &id.text)
        .with("ticket", ticket);
    let sets = ResourceSetParser::new("role").parse(cursor, references)?;
    sets.require_enough_resources(cursor, "a resource")?;
    if let ([(resource, role)], false) = (sets.resources.as_slice(), sets.explicit) {
        element.set("rsc", resource);
        set_if_some(&mut element, "rsc-role", role.as_deref());
    } else {
        element = element.with_children(sets.sets);
    }
    if let Some(policy) = cursor.take_pair("loss-policy") {
        element.set("loss-policy", policy);
    }
    Ok(element)
}

fn set_if_some(element: &mut Element, name: &str, value: Option<&str>) {
    if let Some(value) = value {
        element.set(name, value);
    }
}

/// Parses a score, including crmsh's legacy keywords for 0 and INFINITY.
fn parse_score(token: &StatementToken) -> Option<String> {
    match token.text.to_ascii_lowercase().as_str() {
        "mandatory:" => Some("INFINITY".to_owned()),
        "advisory:" => Some("0".to_owned()),
        _ => split_score(&token.text),
    }
}

/// Parser state for resource sets. Consecutive resources with the same role or action form one set.
/// `( )` is an unordered set, and `[ ]` is a set in which any one member satisfies the constraint.
struct ResourceSetParser {
    /// `role` or `action`: what follows the colon of a resource.
    suffix: &'static str,
    sets: Vec<Element>,
    /// All referenced resources, in order.
    resources: Vec<(String, Option<String>)>,
    /// Whether brackets or set attributes were used.
    explicit: bool,
    /// Whether the next resource starts a new set.
    starts_new_set: bool,
}

impl ResourceSetParser {
    fn new(suffix: &'static str) -> Self {
        ResourceSetParser {
            suffix,
            sets: Vec::new(),
            resources: Vec::new(),
            explicit: false,
            starts_new_set: true,
        }
    }

    /// Parses up to the first token that is neither a resource nor set syntax.
    fn parse(
        mut self,
        cursor: &mut Cursor<'_>,
        references: &mut References,
    ) -> Result<Self, SyntaxError> {
        let mut open: Option<(StatementToken, usize)> = None;
        while let Some(token) = cursor.peek() {
            if token.is("}") {
                break;
            }
            if token.is("_rsc_set_") {
                self.explicit = true;
                cursor.skip();
                continue;
            }
            if let Some((name, value)) = token.pair() {
                if !matches!(name, "sequential" | "require-all") {
                    break;
                }
                self.set_attribute(open.as_ref().map(|(_, from)| *from), token, name, value)?;
                cursor.skip();
                continue;
            }
            for piece in split_brackets(token) {
                match piece.text.as_str() {
                    "(" | "[" => {
                        if let Some((earlier, _)) = &open {
                            return Err(SyntaxError::at(
                                piece.span.clone(),
                                "sets cannot be nested",
                            )
                            .with_hint(format!(
                                "close the set that began with {:?} first",
                                earlier.text
                            )));
                        }
                        self.explicit = true;
                        self.starts_new_set = true;
                        open = Some((piece, self.sets.len()));
                    }
                    ")" | "]" => {
                        let expected = if piece.text == ")" { "(" } else { "[" };
                        match open.take() {
                            Some((begin, from))
                                if begin.text == expected && self.sets.len() > from => {}
                            Some((begin, _)) if begin.text == expected => {
                                return Err(SyntaxError::at(
                                    piece.span,
                                    "the resource set is empty",
                                )
                                .with_hint("name at least one resource in it"));
                            }
                            _ => {
                                return Err(SyntaxError::at(
                                    piece.span,
                                    "unmatched closing bracket",
                                )
                                .with_hint("sets are written ( a b ) or [ a b ]"));
                            }
                        }
                        self.starts_new_set = true;
                    }
                    _ => self.add_resource(
                        &piece,
                        open.as_ref().map(|(token, _)| token),
                        references,
                    )?,
                }
            }
            cursor.skip();
        }
        match open {
            None => Ok(self),
            Some((token, _)) => Err(SyntaxError::at(token.span, "this set is never closed")
                .with_hint("sets are written ( a b ) or [ a b ]")),
        }
    }

    fn add_resource(
        &mut self,
        token: &StatementToken,
        open: Option<&StatementToken>,
        references: &mut References,
    ) -> Result<(), SyntaxError> {
        let (name, suffix) = match token.text.split_once(':') {
            Some((name, suffix)) => (name, Some(suffix)),
            None => (token.text.as_str(), None),
        };
        self.validate_resource(token, name, suffix)?;
        references.push((name.to_owned(), token.span.clone()));
        self.resources
            .push((name.to_owned(), suffix.map(str::to_owned)));
        let same = self
            .sets
            .last()
            .is_some_and(|set| set.get(self.suffix) == suffix);
        if self.starts_new_set || !same {
            let mut set = Element::new("resource_set");
            if let Some(bracket) = open {
                if bracket.text == "[" {
                    set.set("require-all", "false");
                }
                set.set("sequential", "false");
            }
            self.sets.push(set.with_some(self.suffix, suffix));
            self.starts_new_set = false;
        }
        let set = self
            .sets
            .last_mut()
            .expect("the current set exists or was just added");
        set.push(Element::new("resource_ref").with("id", name));
        Ok(())
    }

    fn validate_resource(
        &self,
        token: &StatementToken,
        name: &str,
        suffix: Option<&str>,
    ) -> Result<(), SyntaxError> {
        if !super::is_id(name) {
            return Err(SyntaxError::at(
                token.span.clone(),
                format!("{:?} is not a valid resource name", token.text),
            )
            .with_hint(format!(
                "write RESOURCE or RESOURCE:{}",
                self.suffix.to_uppercase()
            )));
        }
        let known = match (self.suffix, suffix) {
            (_, None) => true,
            ("role", Some(role)) => Role::parse(role).is_some(),
            (_, Some(action)) => matches!(action, "start" | "stop" | "promote" | "demote"),
        };
        if known {
            return Ok(());
        }
        let suffix = suffix.unwrap_or_default();
        Err(SyntaxError::at(
            token.span.clone(),
            format!("{suffix:?} is not a valid {}", self.suffix),
        )
        .with_hint(if self.suffix == "role" {
            "one of Started, Stopped, Promoted, Unpromoted (formerly Master and Slave)"
        } else {
            "one of start, stop, promote, demote"
        }))
    }

    fn set_attribute(
        &mut self,
        open: Option<usize>,
        token: &StatementToken,
        name: &str,
        value: &str,
    ) -> Result<(), SyntaxError> {
        let value = crate::terms::text::boolean(value).ok_or_else(|| {
            SyntaxError::at(
                token.span.clone(),
                format!("{value:?} is neither true nor false"),
            )
            .with_hint(format!("{name}=true or {name}=false"))
        })?;
        if open.is_none() && self.starts_new_set {
            return Err(SyntaxError::at(
                token.span.clone(),
                format!("{:?} is outside of any set", token.text),
            )
            .with_hint("write it within the brackets of its set"));
        }
        self.explicit = true;
        let from = open.unwrap_or(self.sets.len().saturating_sub(1));
        for set in self.sets.iter_mut().skip(from) {
            if value {
                set.unset(name);
            } else {
                set.set(name, "false");
            }
        }
        Ok(())
    }

    fn require_enough_resources(
        &self,
        cursor: &Cursor<'_>,
        expected: &str,
    ) -> Result<(), SyntaxError> {
        let minimum = if expected == "a resource" || self.explicit {
            1
        } else {
            2
        };
        if self.resources.len() >= minimum {
            return Ok(());
        }
        Err(match cursor.peek() {
            Some(token) => SyntaxError::at(
                token.span.clone(),
                format!("expected {expected} before {:?}", token.text),
            ),
            None => cursor.missing_token_error(expected),
        })
    }

    /// Returns the two resources, each with its role or action, if the constraint needs no resource
    /// sets.
    fn simple_pair(&self) -> Option<[(&str, Option<&str>); 2]> {
        match self.resources.as_slice() {
            [a, b] if !self.explicit => Some([
                (a.0.as_str(), a.1.as_deref()),
                (b.0.as_str(), b.1.as_deref()),
            ]),
            _ => None,
        }
    }
}

/// Splits leading and trailing brackets off a token: `(a` becomes `(` and `a`.
fn split_brackets(token: &StatementToken) -> Vec<StatementToken> {
    if token.quoted {
        return vec![token.clone()];
    }
    let text = token.text.as_str();
    let begin = text.len() - text.trim_start_matches(['(', '[']).len();
    let end = text.trim_end_matches([')', ']']).len().max(begin);
    let mut found: Vec<StatementToken> = (0..begin).map(|at| token.substring(at, at + 1)).collect();
    if end > begin {
        found.push(token.substring(begin, end));
    }
    found.extend((end..text.len()).map(|at| token.substring(at, at + 1)));
    found
}
