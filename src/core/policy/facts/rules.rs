//! Rule evaluation: whether a part of the configuration applies in a given context and at a given
//! time (rules/input §5).

use std::cmp::Ordering;

use super::document::{IndexedConfig, RecheckTime};
use super::resource::Agent;
use crate::policy::nvtable::NvTable;
use crate::terms::{Comparison, DateTime, Duration, span, text};
use crate::xml::Element;

/// The context of a rule evaluation. An expression does not match if the field that it tests is
/// absent.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RuleInput<'a> {
    /// The effective time.
    pub(crate) now: DateTime,
    /// Attributes of the node being evaluated.
    pub(crate) node: Option<&'a NvTable>,
    /// Agent of the resource being evaluated.
    pub(crate) agent: Option<&'a Agent>,
    /// Name and interval of the operation being evaluated.
    pub(crate) op: Option<(&'a str, u64)>,
    /// Parameters of the resource being evaluated.
    pub(crate) params: Option<&'a NvTable>,
    /// Meta-attributes of the resource being evaluated.
    pub(crate) meta: Option<&'a NvTable>,
    /// Submatches of the resource pattern, the whole match first.
    pub(crate) submatches: Option<&'a [String]>,
}

impl RuleInput<'_> {
    /// Creates a context that has only the time.
    pub(crate) fn at(now: DateTime) -> Self {
        Self {
            now,
            node: None,
            agent: None,
            op: None,
            params: None,
            meta: None,
            submatches: None,
        }
    }
}

/// Whether the rule is satisfied. // rules/input §5.1
pub(crate) fn evaluate_rule(
    rule: &Element,
    input: &RuleInput<'_>,
    document: &IndexedConfig,
    recheck: &RecheckTime,
) -> bool {
    let Some(rule) = document.resolve(rule) else {
        return false;
    };
    if rule.get("id").is_none() {
        return false;
    }
    let any = match rule.get("boolean-op") {
        None => false,
        Some(op) if op.eq_ignore_ascii_case("and") => false,
        Some(op) if op.eq_ignore_ascii_case("or") => true,
        Some(_) => return false,
    };
    let mut empty = true;
    for condition in rule.children() {
        empty = false;
        if evaluate_condition(condition, input, document, recheck) == any {
            return any;
        }
    }
    empty || !any
}

fn evaluate_condition(
    condition: &Element,
    input: &RuleInput<'_>,
    document: &IndexedConfig,
    recheck: &RecheckTime,
) -> bool {
    if condition.tag() == "rule" {
        return evaluate_rule(condition, input, document, recheck);
    }
    let Some(condition) = document.resolve(condition) else {
        return false;
    };
    if condition.get("id").is_none() {
        return false;
    }
    match condition.tag() {
        "expression" => evaluate_attribute_expression(condition, input),
        "rsc_expression" => evaluate_rsc_expression(condition, input),
        "op_expression" => evaluate_op_expression(condition, input),
        "date_expression" => evaluate_date_expression(condition, input, recheck),
        _ => false,
    }
}

/// Replaces `%0`..`%9` by submatches; a missing one is empty. // rules/input §5.2
pub(crate) fn expand_submatches(template: &str, submatches: Option<&[String]>) -> String {
    let Some(submatches) = submatches else {
        return template.to_owned();
    };
    let mut out = String::with_capacity(template.len());
    let mut chars = template.chars().peekable();
    while let Some(c) = chars.next() {
        let digit = chars
            .peek()
            .and_then(|next| next.to_digit(10))
            .filter(|_| c == '%');
        if let Some(digit) = digit {
            chars.next();
            out.push_str(submatches.get(digit as usize).map_or("", String::as_str));
        } else {
            out.push(c);
        }
    }
    out
}

// Whether a node attribute expression is satisfied. rules/input §5.2
fn evaluate_attribute_expression(condition: &Element, input: &RuleInput<'_>) -> bool {
    let (Some(attribute), Some(operation)) =
        (condition.get("attribute"), condition.get("operation"))
    else {
        return false;
    };
    let attribute = expand_submatches(attribute, input.submatches);
    let actual = input.node.and_then(|table| table.get(&attribute));
    let value = condition.get("value");
    let wanted = Comparison::from(operation.to_ascii_lowercase().as_str());
    match wanted {
        Comparison::Defined => return value.is_none() && actual.is_some(),
        Comparison::NotDefined => return value.is_none() && actual.is_none(),
        _ => {}
    }
    let Some(value) = value else { return false };
    let source = condition
        .get("value-source")
        .unwrap_or("literal")
        .to_ascii_lowercase();
    let reference = match source.as_str() {
        "literal" => Some(value),
        "param" => input.params.and_then(|table| table.get(value)),
        "meta" => input.meta.and_then(|table| table.get(value)),
        _ => return false,
    };
    let kind = match condition
        .get("type")
        .map(str::to_ascii_lowercase)
        .as_deref()
    {
        Some("string") => ComparisonType::Text,
        Some("integer") => ComparisonType::Integer,
        Some("number") => ComparisonType::Number,
        Some("version") => ComparisonType::Version,
        Some(_) => return false,
        None if !wanted.is_ordering() => ComparisonType::Text,
        None if [actual, reference]
            .iter()
            .flatten()
            .any(|text| text.contains('.')) =>
        {
            ComparisonType::Number
        }
        None => ComparisonType::Integer,
    };
    if wanted.is_ordering() && (actual.is_none() || reference.is_none()) {
        return false;
    }
    wanted
        .passes(compare_values(actual, reference, kind))
        .unwrap_or(false)
}

/// The type used to compare two values.
#[derive(Clone, Copy)]
enum ComparisonType {
    Text,
    Integer,
    Number,
    Version,
}

fn compare_values(actual: Option<&str>, reference: Option<&str>, kind: ComparisonType) -> Ordering {
    let (a, b) = match (actual, reference) {
        (Some(a), Some(b)) => (a, b),
        _ => return actual.is_some().cmp(&reference.is_some()),
    };
    let as_text = || a.to_ascii_lowercase().cmp(&b.to_ascii_lowercase());
    match kind {
        ComparisonType::Text => as_text(),
        ComparisonType::Integer => match (text::integer(a), text::integer(b)) {
            (Some(a), Some(b)) => a.cmp(&b),
            _ => as_text(),
        },
        ComparisonType::Number => match (parse_leading_number(a), parse_leading_number(b)) {
            (Some(a), Some(b)) => a.partial_cmp(&b).unwrap_or(Ordering::Equal),
            _ => as_text(),
        },
        ComparisonType::Version => text::compare_versions(a, b),
    }
}

/// Parses a floating-point number at the start of the text, ignoring the rest.
fn parse_leading_number(text: &str) -> Option<f64> {
    let text = text.trim_start();
    let bytes = text.as_bytes();
    let mut end = usize::from(matches!(bytes.first(), Some(b'+' | b'-')));
    let digits = |from: usize| {
        bytes[from..]
            .iter()
            .take_while(|b| b.is_ascii_digit())
            .count()
    };
    let whole = digits(end);
    end += whole;
    let mut fraction = 0;
    if bytes.get(end) == Some(&b'.') {
        fraction = digits(end + 1);
        if whole + fraction > 0 {
            end += 1 + fraction;
        }
    }
    if whole + fraction == 0 {
        return None;
    }
    if matches!(bytes.get(end), Some(b'e' | b'E')) {
        let sign = usize::from(matches!(bytes.get(end + 1), Some(b'+' | b'-')));
        let exponent = digits((end + 1 + sign).min(bytes.len()));
        if exponent > 0 {
            end += 1 + sign + exponent;
        }
    }
    text[..end].parse().ok()
}

// Whether the resource's agent matches an `rsc_expression`. rules/input §5.3
fn evaluate_rsc_expression(condition: &Element, input: &RuleInput<'_>) -> bool {
    let given = |name: &str| -> Option<&str> {
        let agent = input.agent?;
        match name {
            "class" => Some(&*agent.class).filter(|class| !class.is_empty()),
            "provider" => agent.provider.as_deref(),
            _ => Some(&*agent.kind).filter(|kind| !kind.is_empty()),
        }
    };
    ["class", "provider", "type"].into_iter().all(|name| {
        condition
            .get(name)
            .is_none_or(|wanted| given(name) == Some(wanted))
    })
}

// Whether the operation matches an `op_expression`. rules/input §5.4
fn evaluate_op_expression(condition: &Element, input: &RuleInput<'_>) -> bool {
    let (Some(name), Some((op, interval_ms))) = (condition.get("name"), input.op) else {
        return false;
    };
    let same_interval = match condition.get("interval") {
        None => true,
        Some(interval) => span::parse_ms(interval) == Ok(interval_ms),
    };
    name == op && same_interval
}

/// The result of evaluating a `date_expression`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DateVerdict {
    /// The expression is not yet in effect.
    NotYet,
    /// The expression has expired.
    Expired,
    /// The current time is within its range.
    InEffect,
    /// The current time matches its `date_spec`.
    Satisfied,
    /// The expression is invalid and never passes.
    Unreadable,
}

impl DateVerdict {
    /// Whether the condition passes.
    pub fn passes(self) -> bool {
        matches!(self, DateVerdict::InEffect | DateVerdict::Satisfied)
    }
}

// Whether a `date_expression` is satisfied. Also proposes the time of its next change as a recheck
// time. rules/input §5.5
fn evaluate_date_expression(
    condition: &Element,
    input: &RuleInput<'_>,
    recheck: &RecheckTime,
) -> bool {
    let (verdict, next_s) = evaluate_date(condition, input.now);
    if let Some(next_s) = next_s {
        recheck.propose(input.now.epoch_s(), next_s);
    }
    verdict.passes()
}

/// Evaluates a `date_expression`. Also returns the time at which the result changes, if known.
/// // rules/input §5.5
pub fn evaluate_date(condition: &Element, now: DateTime) -> (DateVerdict, Option<i64>) {
    use DateVerdict::{Expired, InEffect, NotYet, Unreadable};
    // An expression with an unparsable date never passes.
    let read = |name: &str| -> Result<Option<DateTime>, ()> {
        condition
            .get(name)
            .map(|text| DateTime::parse(text, now).map_err(|_| ()))
            .transpose()
    };
    let (Ok(start), Ok(end)) = (read("start"), read("end")) else {
        return (Unreadable, None);
    };
    let after = |date: DateTime| Some(date.epoch_s().saturating_add(1));
    match condition
        .get("operation")
        .map(str::to_ascii_lowercase)
        .as_deref()
    {
        None | Some("in_range") => {
            let duration = condition.children().find(|child| child.is("duration"));
            let end = match (start, end, duration) {
                (Some(start), None, Some(duration)) => Some(start.plus(&parse_duration(duration))),
                (None, None, _) => return (Unreadable, None),
                (_, end, _) => end,
            };
            match (start, end) {
                (Some(start), _) if now < start => (NotYet, Some(start.epoch_s())),
                (_, Some(end)) if now > end => (Expired, None),
                (_, end) => (InEffect, end.and_then(after)),
            }
        }
        Some("gt") => match start {
            None => (Unreadable, None),
            Some(start) if now <= start => (NotYet, after(start)),
            Some(_) => (InEffect, None),
        },
        Some("lt") => match end {
            None => (Unreadable, None),
            Some(end) if now < end => (InEffect, Some(end.epoch_s())),
            Some(_) => (Expired, None),
        },
        Some("date_spec") => {
            let spec = condition.children().find(|child| child.is("date_spec"));
            let verdict = spec.map_or(Unreadable, |spec| evaluate_date_spec(spec, now));
            (verdict, None)
        }
        Some(_) => (Unreadable, None),
    }
}

fn parse_duration(element: &Element) -> Duration {
    let part = |name: &str| element.get(name).and_then(text::integer).unwrap_or(0);
    Duration {
        years: part("years"),
        months: part("months"),
        weeks: part("weeks"),
        days: part("days"),
        hours: part("hours"),
        minutes: part("minutes"),
        seconds: part("seconds"),
    }
}

/// Evaluates a `date_spec`. If it does not match, the first mismatching field determines whether
/// the result is "not yet in effect" or "expired". // rules/input §5.6
fn evaluate_date_spec(spec: &Element, now: DateTime) -> DateVerdict {
    let fields = now.fields();
    let all = [
        ("years", fields.year),
        ("months", i64::from(fields.month)),
        ("monthdays", i64::from(fields.day)),
        ("hours", i64::from(fields.hour)),
        ("minutes", i64::from(fields.minute)),
        ("seconds", i64::from(fields.second)),
        ("yeardays", i64::from(fields.yearday)),
        ("weekyears", fields.weekyear),
        ("weeks", i64::from(fields.week)),
        ("weekdays", i64::from(fields.weekday)),
    ];
    let given = all
        .into_iter()
        .filter_map(|(name, value)| spec.get(name).map(|range| (range, value)));
    for (range, value) in given {
        match compare_to_range(range, value) {
            None => return DateVerdict::Unreadable,
            Some(Ordering::Less) => return DateVerdict::NotYet,
            Some(Ordering::Greater) => return DateVerdict::Expired,
            Some(Ordering::Equal) => {}
        }
    }
    DateVerdict::Satisfied
}

/// Compares a value with a range `X-Y`, `X-`, `-Y` or `Z`: below, inside or above. Returns `None`
/// for an invalid range.
fn compare_to_range(range: &str, value: i64) -> Option<Ordering> {
    let number = |text: &str| -> Option<i64> {
        (!text.is_empty() && text.bytes().all(|b| b.is_ascii_digit())).then(|| text.parse().ok())?
    };
    let (low, high) = match range.trim().split_once('-') {
        None => {
            let only = number(range.trim())?;
            (Some(only), Some(only))
        }
        Some((from, to)) => {
            let (low, high) = (number(from), number(to));
            let readable = (from.is_empty() || low.is_some()) && (to.is_empty() || high.is_some());
            if !readable || (low.is_none() && high.is_none()) {
                return None;
            }
            (low, high)
        }
    };
    Some(if low.is_some_and(|low| value < low) {
        Ordering::Less
    } else if high.is_some_and(|high| value > high) {
        Ordering::Greater
    } else {
        Ordering::Equal
    })
}
