//! Warnings about likely mistakes in the options: unknown names, and invalid times or operation
//! specs. As in Pacemaker, the run continues; each warning says how the option was interpreted.

use super::args::Options;
use crate::policy::facts::Facts;
use crate::simulate::OpSpec;
use crate::terms::{DateTime, text};

/// Returns one line per warning.
pub(super) fn collect_warnings(options: &Options, facts: &Facts, wall_s: i64) -> Vec<String> {
    let mut warnings = Vec::new();
    if facts.is_newer() {
        warnings.extend(facts.warnings.iter().map(|warning| warning.text.clone()));
    }
    if let Some(date) = &options.date
        && DateTime::parse(date, DateTime::from_epoch(wall_s)).is_err()
    {
        warnings.push(format!(
            "--set-datetime {date}: invalid date, using the current time; use a format like \
             \"2026-11-27 10:00:00Z\""
        ));
    }
    let injections = &options.injections;
    for (option, value) in [
        ("quorum", &injections.quorum),
        ("watchdog", &injections.watchdog),
    ] {
        if let Some(value) = value
            && text::boolean(value).is_none()
        {
            warnings.push(format!(
                "--{option} {value}: treated as false; use true or false"
            ));
        }
    }
    let nodes = [
        ("node-up", &injections.up),
        ("node-down", &injections.down),
        ("node-fail", &injections.fail),
    ];
    let is_node = |name: &str| facts.nodes.iter().any(|node| node.name.as_str() == name);
    for (option, names) in nodes {
        for name in names.iter().filter(|name| !is_node(name)) {
            warnings.push(format!(
                "--{option} {name}: there is no such node, so one is created; {}",
                known_nodes_hint(facts)
            ));
        }
    }
    for (option, specs) in [
        ("op-inject", &injections.ops),
        ("op-fail", &options.op_fail),
    ] {
        for spec in specs {
            warnings.extend(op_spec_warnings(option, spec, facts, is_node));
        }
    }
    warnings
}

fn op_spec_warnings(
    option: &str,
    spec: &str,
    facts: &Facts,
    is_node: impl Fn(&str) -> bool,
) -> Vec<String> {
    let mut warnings = Vec::new();
    let mut warn = |why: String| warnings.push(format!("--{option} {spec}: {why}"));
    // Invalid `--op-inject` specs and their unknown resources are reported during injection.
    let injected = option == "op-inject";
    match spec.parse::<OpSpec>() {
        Err(_) if !injected => warn("expected RESOURCE_TASK_INTERVAL@NODE=RC".to_owned()),
        Err(_) => {}
        Ok(op) => {
            if !is_node(&op.node) {
                warn(format!(
                    "there is no node {}; {}",
                    op.node,
                    known_nodes_hint(facts)
                ));
            }
            let id = op.key.rsc.as_str();
            let base_id = id.split(':').next().unwrap_or(id);
            let known = facts.rsc_named(id).or_else(|| facts.rsc_named(base_id));
            let mut all = facts.rscs.iter();
            if !injected && known.is_none() && !all.any(|rsc| rsc.xml_id.as_str() == base_id) {
                warn(format!("there is no resource {}", op.key.rsc));
            }
        }
    }
    warnings
}

fn known_nodes_hint(facts: &Facts) -> String {
    let names = facts.nodes.iter().map(|node| node.name.as_str());
    format!("the nodes are: {}", names.collect::<Vec<_>>().join(", "))
}
