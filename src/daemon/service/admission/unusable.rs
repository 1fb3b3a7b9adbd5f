//! Rejects elements that the schema admits, but that could never have their written effect.

use std::collections::BTreeSet;

use super::dry_run_cib;
use crate::cib::{Cib, Command, Op};
use crate::executor::agent::systemd;
use crate::outcome::Failure;
use crate::terms::{CrmExit, Standard};
use crate::xml::Element;

pub(super) fn check(cib: &Cib, command: &Command) -> Result<(), Failure> {
    if command.is_status_only() || !is_suspect(command) {
        return Ok(());
    }
    let Some(after) = dry_run_cib(cib, command) else {
        return Ok(());
    };
    // A configuration that an earlier release accepted stays editable.
    match mistakes(&after).difference(&mistakes(cib)).next() {
        None => Ok(()),
        Some(text) => Err((CrmExit::CONFIG, format!("nothing was changed: {text}"))),
    }
}

/// Whether the write is worth a dry run. It may change only a part of an element.
fn is_suspect(command: &Command) -> bool {
    if let Op::CommitTransaction(parts) = &command.op {
        return parts.iter().any(is_suspect);
    }
    let mut elements = command.input.iter().flat_map(Element::descendants);
    elements.any(|it| match it.tag() {
        "primitive" | "template" => it.get("type").is_some_and(|it| !systemd::is_valid_name(it)),
        "rule" => true,
        _ => false,
    })
}

fn mistakes(cib: &Cib) -> BTreeSet<String> {
    let all = cib.configuration().into_iter();
    all.flat_map(Element::descendants)
        .filter_map(mistake)
        .collect()
}

fn mistake(element: &Element) -> Option<String> {
    let (id, rules) = (element.id()?, element.children_named("rule").count());
    match element.tag() {
        "primitive" | "template" => {
            let kind = element.get("type")?;
            let is_invalid = match Standard::from_class(element.get("class")?) {
                Standard::Systemd => !systemd::is_valid_name(kind),
                // The names of init scripts are less restricted.
                Standard::Service => kind.contains('/'),
                _ => false,
            };
            is_invalid.then(|| {
                format!(
                    "resource {id}: {kind:?} is not the name of a unit. Write it as `systemctl \
                     list-units` shows it, such as nginx.service or postgresql@15-main"
                )
            })
        }
        "rsc_location" => (rules > 0 && element.has("node") && element.has("score")).then(|| {
            format!("location {id} has both a node and a rule. Write a constraint for each")
        }),
        "rule" | "lifetime" => None,
        _ => (rules > 1).then(|| {
            format!("the set {id} has {rules} rules. Join their expressions by `and` or `or`")
        }),
    }
}
