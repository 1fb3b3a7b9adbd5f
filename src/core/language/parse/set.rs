//! Parses `name=value` lists and their rules.

use crate::{
    language::{error::SyntaxError, lex::StatementToken},
    terms::{Comparison, Score},
    xml::Element,
};

use super::{Cursor, is_id};

/// Keywords that end a list of pairs and start the next part of the statement.
pub(super) const SECTION_KEYWORDS: &[&str] = &[
    "params",
    "meta",
    "utilization",
    "operations",
    "op",
    "op_params",
    "op_meta",
    "attributes",
    "rule",
    "to",
    "select",
    "docker",
    "podman",
    "rkt",
    "network",
    "port-mapping",
    "storage",
    "storage-mapping",
    "primitive",
    "}",
];

/// Parses `property`, `rsc_defaults` or `op_defaults`: an optional id, rules and pairs.
pub(super) fn parse_options(
    cursor: &mut Cursor<'_>,
    tag: &str,
    default: &str,
) -> Result<Element, SyntaxError> {
    let mut id = default.to_owned();
    if let Some(given) = cursor.take_pair("$id") {
        id = given.to_owned();
    } else if let Some(token) = cursor.peek()
        && let Some(name) = token.text.strip_suffix(':')
        && !token.quoted
        && split_score(&token.text).is_none()
        && is_id(name)
    {
        id = name.to_owned();
        cursor.skip();
    }
    let mut element = Element::new(tag).with("id", id);
    parse_set_body(cursor, &mut element)?;
    Ok(element)
}

/// Parses one attribute set: `[$id=ID] [SCORE:] [rule ...] name=value...` or `$id-ref=ID`.
pub(super) fn parse_set(cursor: &mut Cursor<'_>, tag: &str) -> Result<Element, SyntaxError> {
    let mut element = Element::new(tag);
    if let Some(reference) = cursor.take_pair("$id-ref") {
        return Ok(element.with("id-ref", reference));
    }
    if let Some(id) = cursor.take_pair("$id") {
        element.set("id", id);
    }
    parse_set_body(cursor, &mut element)?;
    Ok(element)
}

fn parse_set_body(cursor: &mut Cursor<'_>, element: &mut Element) -> Result<(), SyntaxError> {
    if let Some(token) = cursor.peek()
        && let Some(score) = split_score(&token.text)
        && !token.quoted
    {
        element.set("score", &score);
        cursor.skip();
    }
    while cursor.take("rule") {
        element.push(parse_rule(cursor)?);
    }
    while let Some(token) = cursor.peek() {
        let pair = if let Some((name, value)) = token.pair() {
            let (id, name) = parse_pair_name(token, name)?;
            Element::new("nvpair")
                .with_some("id", id)
                .with("name", name)
                .with("value", value)
        } else if let Some(reference) = token.text.strip_prefix('@').filter(|_| !token.quoted) {
            let (reference, name) = match reference.split_once(':') {
                Some((reference, name)) => (reference, Some(name)),
                None => (reference, None),
            };
            Element::new("nvpair")
                .with("id-ref", reference)
                .with_some("name", name)
        } else if token.quoted
            || SECTION_KEYWORDS.contains(&token.text.as_str())
            || !is_id(&token.text)
        {
            break;
        } else {
            Element::new("nvpair").with("name", &token.text)
        };
        element.push(pair);
        cursor.skip();
    }
    Ok(())
}

/// Parses the name of a pair: `NAME`, or `$ID:NAME` if other sets reference the pair as `@ID`.
fn parse_pair_name<'a>(
    token: &StatementToken,
    name: &'a str,
) -> Result<(Option<&'a str>, &'a str), SyntaxError> {
    let Some(rest) = name.strip_prefix('$') else {
        return Ok((None, name));
    };
    match rest.split_once(':') {
        Some((id, name)) if is_id(id) && !name.is_empty() => Ok((Some(id), name)),
        _ => Err(
            SyntaxError::at(token.span.clone(), format!("{name:?} is not expected here"))
                .with_hint(
                    "$id=ID and $id-ref=ID must directly follow params, meta, op, ...; write a \
                     shared value as $ID:NAME=VALUE",
                ),
        ),
    }
}

/// Builds the error for a token that is neither a pair nor the start of the next part of the
/// statement.
pub(super) fn unexpected_token_error(token: &StatementToken) -> SyntaxError {
    let error = SyntaxError::at(
        token.span.clone(),
        format!("expected name=value near {:?}", token.text),
    );
    match super::closest_match(&token.text, SECTION_KEYWORDS.iter().copied()) {
        Some(suggestion) => error.with_hint(format!("did you mean {suggestion:?}?")),
        None => {
            error.with_hint("write name=value, with quotes around a value that contains spaces")
        }
    }
}

/// Converts a score with a colon (`100:`, `inf:`, `-inf:`) to its CIB form.
pub fn split_score(word: &str) -> Option<String> {
    let text = word.strip_suffix(':')?;
    let (sign, number) = match text.as_bytes().first()? {
        b'+' | b'-' => text.split_at(1),
        _ => ("", text),
    };
    if number.eq_ignore_ascii_case("inf") || number.eq_ignore_ascii_case("infinity") {
        return Some(format!("{sign}INFINITY"));
    }
    (!number.is_empty() && number.bytes().all(|c| c.is_ascii_digit())).then(|| text.to_owned())
}

/// Parses the tokens after the keyword `rule`: `[$id=ID] [$role=ROLE] [SCORE:] EXPRESSION [and|or
/// EXPRESSION ...]` or `$id-ref=ID`.
pub(super) fn parse_rule(cursor: &mut Cursor<'_>) -> Result<Element, SyntaxError> {
    let mut element = Element::new("rule");
    if let Some(reference) = cursor.take_pair("$id-ref") {
        return Ok(element.with("id-ref", reference));
    }
    loop {
        if let Some(id) = cursor.take_pair("$id") {
            element.set("id", id);
        } else if let Some(role) = cursor
            .take_pair("$role")
            .or_else(|| cursor.take_pair("role"))
        {
            element.set("role", role);
        } else {
            break;
        }
    }
    let token = cursor
        .peek()
        .ok_or_else(|| cursor.missing_token_error("a score or an expression"))?;
    match token.text.strip_suffix(':').filter(|_| !token.quoted) {
        Some(text) => {
            match split_score(&token.text) {
                Some(score) => element.set("score", &score),
                None if Score::parse(text).is_none() && is_attribute_name(text) => {
                    element.set("score-attribute", text);
                }
                None => return Err(invalid_score_error(token)),
            }
            cursor.skip();
        }
        None => element.set("score", "INFINITY"),
    }
    element.push(parse_expression(cursor)?);
    let mut combined: Option<&str> = None;
    while let Some(token) = cursor.peek() {
        let operator = match token.text.as_str() {
            "and" if !token.quoted => "and",
            "or" if !token.quoted => "or",
            _ => break,
        };
        if combined.is_some_and(|earlier| earlier != operator) {
            return Err(SyntaxError::at(
                token.span.clone(),
                "a rule cannot mix \"and\" and \"or\"",
            )
            .with_hint("write two rules, or nested rules as XML"));
        }
        combined = Some(operator);
        cursor.skip();
        element.push(parse_expression(cursor)?);
    }
    if combined == Some("or") {
        element.set("boolean-op", "or");
    }
    Ok(element)
}

/// Builds the error for an invalid score.
pub(super) fn invalid_score_error(token: &StatementToken) -> SyntaxError {
    SyntaxError::at(
        token.span.clone(),
        format!("{:?} is not a score", token.text),
    )
    .with_hint("a score is a whole number or [-]inf with a colon, for example 100: or -inf:")
}

/// Whether the text can name a node attribute. `%0` to `%9` stand for what a pattern matched.
fn is_attribute_name(text: &str) -> bool {
    text.chars()
        .all(|c| c.is_alphanumeric() || matches!(c, '-' | '_' | '.' | '#' | '%'))
}

const COMPARISON_TYPES: &[&str] = &["string", "integer", "number", "version"];

fn parse_expression(cursor: &mut Cursor<'_>) -> Result<Element, SyntaxError> {
    let first = cursor.next("an expression, for example #uname eq node1")?;
    match first.text.as_str() {
        "date" if !first.quoted => return parse_date_expression(cursor),
        unary @ ("defined" | "not_defined") if !first.quoted => {
            let attribute = cursor.next("the name of a node attribute")?;
            return Ok(Element::new("expression")
                .with("operation", unary)
                .with("attribute", &attribute.text));
        }
        _ => {}
    }
    let token = cursor.next("a comparison (lt, gt, lte, gte, eq, ne)")?;
    let (kind, operation) = match token.text.split_once(':') {
        Some((kind, operation)) => (Some(kind), operation),
        None => (None, token.text.as_str()),
    };
    if !Comparison::WITH_VALUE.contains(&Comparison::from(operation))
        || kind.is_some_and(|kind| !COMPARISON_TYPES.contains(&kind))
    {
        return Err(SyntaxError::at(
            token.span.clone(),
            format!("{:?} is not a comparison", token.text),
        )
        .with_hint("[string:|integer:|number:|version:] and one of lt, gt, lte, gte, eq, ne"));
    }
    let value = cursor.next("a value to compare with")?;
    let referred = ["param", "meta"].into_iter().find_map(|source| {
        let inner = value
            .text
            .strip_prefix(source)?
            .strip_prefix('{')?
            .strip_suffix('}')?;
        (!value.quoted).then_some((source, inner))
    });
    let (source, text) = match referred {
        Some((source, name)) => (Some(source), name),
        None => (None, value.text.as_str()),
    };
    Ok(Element::new("expression")
        .with("operation", operation)
        .with("attribute", &first.text)
        .with_some("type", kind)
        .with("value", text)
        .with_some("value-source", source))
}

/// Fields of a date specification or a duration.
const DATE_FIELDS: &[&str] = &[
    "seconds",
    "minutes",
    "hours",
    "days",
    "monthdays",
    "weekdays",
    "yearsdays",
    "yeardays",
    "months",
    "weeks",
    "years",
    "weekyears",
    "moon",
];

fn parse_date_expression(cursor: &mut Cursor<'_>) -> Result<Element, SyntaxError> {
    let token = cursor.next("lt, gt, in or spec")?;
    let element = Element::new("date_expression");
    Ok(match token.text.as_str() {
        "lt" => {
            let end = parse_date_value(cursor, "end")?;
            element.with("operation", "lt").with("end", end)
        }
        "gt" => {
            let start = parse_date_value(cursor, "start")?;
            element.with("operation", "gt").with("start", start)
        }
        "in" | "in_range" => {
            let mut element = element.with("operation", "in_range");
            loop {
                if let Some(start) = cursor.take_pair("start") {
                    element.set("start", start);
                } else if let Some(end) = cursor.take_pair("end") {
                    element.set("end", end);
                } else {
                    break;
                }
            }
            if let Some(duration) = parse_date_fields(cursor, "duration") {
                element.push(duration);
            }
            if !element.has("start") && !element.has("end") {
                return Err(cursor.missing_token_error("start=DATE, end=DATE or a duration"));
            }
            element
        }
        "spec" | "date_spec" => {
            let spec = parse_date_fields(cursor, "date_spec")
                .ok_or_else(|| cursor.missing_token_error("a field, for example hours=9-16"))?;
            element.with("operation", "date_spec").with_child(spec)
        }
        other => {
            return Err(SyntaxError::at(
                token.span.clone(),
                format!("{other:?} is not a date expression"),
            )
            .with_hint(
                "date lt END, date gt START, date in start=START end=END, or date spec hours=9-16",
            ));
        }
    })
}

fn parse_date_value<'a>(cursor: &mut Cursor<'a>, name: &str) -> Result<&'a str, SyntaxError> {
    let token = cursor.next("a date, for example 2027-01-31")?;
    Ok(match token.pair() {
        Some((given, value)) if given == name => value,
        _ => &token.text,
    })
}

fn parse_date_fields(cursor: &mut Cursor<'_>, tag: &str) -> Option<Element> {
    let mut element = Element::new(tag);
    while let Some((name, value)) = cursor.peek().and_then(StatementToken::pair)
        && DATE_FIELDS.contains(&name)
    {
        element.set(name, value);
        cursor.skip();
    }
    (element.attr_count() > 0).then_some(element)
}
