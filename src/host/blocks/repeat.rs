//! Directives that repeat a line for several values: `~SEQ(VAR, [START, [STEP,]] END)`, `~SEQx` for
//! hexadecimal, `~LST(VAR, A, B)`, and `~LST({V, W}, {A, B}, {C, D})` for several variables at
//! once.

use super::{BlockSyntaxError, SourceLocation};

/// Maximum number of values per directive.
pub(super) const MAX_VALUES: usize = 1 << 16;

/// A parsed repetition directive.
#[derive(Debug, PartialEq)]
pub(super) struct RepeatDirective<'l> {
    /// Variables to assign.
    pub(super) names: Vec<&'l str>,
    /// Values of each repetition, in the order of `names`.
    pub(super) values: Vec<Vec<String>>,
    /// The line to repeat.
    pub(super) line: &'l str,
}

/// Parses a repetition directive at the start of a line, if there is one.
pub(super) fn parse_directive<'l>(
    at: &SourceLocation,
    line: &'l str,
) -> Result<Option<RepeatDirective<'l>>, BlockSyntaxError> {
    let Some((directive, rest)) = line.strip_prefix('~').and_then(|rest| rest.split_once('('))
    else {
        return Ok(None);
    };
    let directive = directive.trim_end();
    let invalid = |reason: &str| BlockSyntaxError::at(at, format!("~{directive}(...): {reason}"));
    if directive == "FILE" {
        return Err(
            invalid("reading values from a file is not supported").with_hint("write out the lines")
        );
    }
    if !matches!(directive, "SEQ" | "SEQx" | "LST") {
        return Ok(None);
    }
    let Some((inner, line)) = rest.split_once(')') else {
        return Err(
            invalid("missing )").with_hint("add the closing parenthesis before the text to repeat")
        );
    };
    let found = match directive {
        "LST" => parse_list(inner),
        _ => parse_sequence(inner, directive == "SEQx"),
    };
    let (names, values) = found.map_err(|reason| {
        let example = match directive {
            "LST" => "~LST(NAME, first, second) ...",
            _ => "~SEQ(NAME, FIRST, STEP, LAST) ...",
        };
        invalid(&reason).with_hint(format!("use {example}, with at most {MAX_VALUES} values"))
    })?;
    Ok(Some(RepeatDirective {
        names,
        values,
        line: line.trim_start(),
    }))
}

type NamesAndValues<'l> = (Vec<&'l str>, Vec<Vec<String>>);

fn parse_sequence(inner: &str, in_hex: bool) -> Result<NamesAndValues<'_>, String> {
    let mut words = inner.split(',').map(str::trim);
    let name = words
        .next()
        .filter(|name| !name.is_empty())
        .ok_or("missing variable name")?;
    let numbers: Vec<i64> = words.map(parse_c_integer).collect::<Result<_, _>>()?;
    let towards = |from: i64, to: i64| if to < from { -1 } else { 1 };
    let (from, step, to) = match numbers[..] {
        [to] => (to.signum(), to.signum(), to),
        [from, to] => (from, towards(from, to), to),
        [from, step, to] => (from, step, to),
        _ => return Err("expected one to three numbers after the variable name".to_owned()),
    };
    if from != to && (to - from).signum() != step.signum() {
        return Err(format!("step {step} does not lead from {from} to {to}"));
    }
    let count = (to - from).checked_div(step).unwrap_or(0);
    let count = usize::try_from(count).unwrap_or(usize::MAX);
    if count >= MAX_VALUES {
        return Err(format!("range {from} to {to} has too many values"));
    }
    let mut values = Vec::new();
    let mut value = from;
    for _ in 0..=count {
        values.push(vec![if in_hex {
            format!("{value:x}")
        } else {
            value.to_string()
        }]);
        value += step;
    }
    Ok((vec![name], values))
}

/// Parses a C-style integer: `0x10` and `020` are 16.
fn parse_c_integer(text: &str) -> Result<i64, String> {
    let (sign, digits) = match text.strip_prefix('-') {
        Some(digits) => (-1, digits),
        None => (1, text),
    };
    let (radix, digits) = match digits.strip_prefix("0x").or(digits.strip_prefix("0X")) {
        Some(digits) => (16, digits),
        None if digits.len() > 1 && digits.starts_with('0') => (8, digits),
        None => (10, digits),
    };
    // This limit is ample and prevents overflow while stepping.
    let number = i64::from_str_radix(digits, radix)
        .ok()
        .filter(|it| (0..1 << 40).contains(it));
    number
        .map(|it| it * sign)
        .ok_or(format!("{text:?} is not a number"))
}

fn parse_list(inner: &str) -> Result<NamesAndValues<'_>, String> {
    let mut items = split_items(inner)?.into_iter();
    let names = items.next().unwrap_or_default();
    if names.iter().any(|name| name.is_empty()) || names.is_empty() {
        return Err("missing variable name".to_owned());
    }
    let values: Vec<Vec<&str>> = items.collect();
    if values.is_empty() || values.len() > MAX_VALUES {
        return Err(format!("invalid number of values: {}", values.len()));
    }
    if let Some(other) = values.iter().find(|values| values.len() != names.len()) {
        return Err(format!(
            "expected {} values, but got {:?}",
            names.len(),
            other.join(", ")
        ));
    }
    let owned = |values: Vec<&str>| values.into_iter().map(str::to_owned).collect();
    Ok((names, values.into_iter().map(owned).collect()))
}

/// Splits at commas, grouping items within braces.
fn split_items(inner: &str) -> Result<Vec<Vec<&str>>, String> {
    let mut found = Vec::new();
    let mut rest = inner.trim();
    while !rest.is_empty() {
        let item;
        if let Some(braced) = rest.strip_prefix('{') {
            let (group, after) = braced.split_once('}').ok_or("missing }")?;
            item = group.split(',').map(str::trim).collect();
            rest = after.trim_start();
            if !rest.is_empty() && !rest.starts_with(',') {
                return Err(format!("missing comma before {rest:?}"));
            }
            rest = rest.trim_start_matches(',').trim_start();
        } else {
            let (single, after) = rest.split_once(',').unwrap_or((rest, ""));
            item = vec![single.trim()];
            rest = after.trim_start();
        }
        found.push(item);
    }
    Ok(found)
}

#[cfg(test)]
mod tests;
