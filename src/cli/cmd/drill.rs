//! `crm drill`: simulates a node failure on a copy of the live state. With `--really`, it runs the
//! drill on the live cluster.

mod live;

use crate::{
    analysis::{
        forecast::{DrillOutcome, DrillResult, downtime_suffix, join_names, outcome_text},
        takeover::TakeoverDelay,
    },
    args::DrillArgs,
    failure::Failure,
    ops::facts::facts_of,
    policy::facts::Facts,
    reports::drill::{DrillReport, Scenario, simulate},
    shell::Shell,
    terms::CrmExit,
};

/// Runs the requested drill.
pub fn run(shell: &mut Shell, drill: &DrillArgs) -> Result<(), Failure> {
    let scenario = match (&drill.node, &drill.site) {
        (Some(name), _) => Scenario::Node(name.clone()),
        (None, Some(site)) => Scenario::Site {
            by: drill.by.clone(),
            name: site.clone(),
        },
        (None, None) if drill.all_single_failures => Scenario::EachNode,
        (None, None) => {
            return Err(Failure::usage("no failure scenario specified")
                .with_hint("crm drill --node NODE, --site SITE, or --all-single-failures"));
        }
    };
    for warning in crate::ops::readiness::refresh(&mut *shell.access) {
        shell.warn(&warning);
    }
    let cib = shell.access.deciding()?;
    let facts = facts_of(&cib);
    let results = simulate(&mut *shell.access, &cib, &facts, &scenario)?;
    if drill.really {
        return live::run(shell, drill, &cib, &results);
    }
    let unavailable = unavailable_nodes(&facts);
    if drill.json {
        let reports: Vec<DrillReport> = results.iter().map(DrillReport::from).collect();
        shell.print_json(&reports)?;
    } else {
        let texts: Vec<String> = results.iter().map(as_text).collect();
        if !unavailable.is_empty() {
            shell.print_line(&format!(
                "Already unavailable: {}\n",
                unavailable.join(", ")
            ))?;
        }
        shell.show(&texts.join("\n"))?;
    }
    let fatal: Vec<&str> = results
        .iter()
        .filter(|result| result.lost_resources().next().is_some())
        .map(|result| result.failure.name.as_str())
        .collect();
    if fatal.is_empty() {
        return Ok(());
    }
    Err(Failure::new(
        CrmExit::UNSATISFIED,
        format!(
            "services would be lost by a failure of {}",
            fatal.join(", ")
        ),
    )
    .with_hint(
        "`crm explain RESOURCE --node NODE` shows why a resource cannot run on another node",
    ))
}

/// Returns the nodes that cannot take over resources: offline, in standby or in maintenance.
fn unavailable_nodes(facts: &Facts) -> Vec<String> {
    let state = |node: &crate::policy::facts::Node| {
        let state = match (node.online, node.standby, node.maintenance) {
            (false, ..) => "offline",
            (_, true, _) => "standby",
            (.., true) => "maintenance",
            _ => return None,
        };
        Some(format!("{} ({state})", node.name))
    };
    facts.nodes.iter().filter_map(state).collect()
}

fn as_text(result: &DrillResult) -> String {
    let failure = &result.failure;
    let mut notes = Vec::new();
    if failure.name != join_names(&failure.nodes) {
        notes.push(join_names(&failure.nodes));
    }
    if !result.fenced.is_empty() {
        notes.push(format!("fenced: {}", join_names(&result.fenced)));
    }
    if failure.quorate == Some(false) {
        notes.push("the remaining nodes have NO quorum".to_owned());
    }
    let notes = if notes.is_empty() {
        String::new()
    } else {
        format!(" ({})", notes.join("; "))
    };
    let mut out = format!("If {} fails{notes}:\n", failure.name);
    let width = result.fates.iter().map(|(rsc, _)| rsc.len()).max();
    let width = width.unwrap_or(0);
    for (rsc, outcome) in &result.fates {
        out.push_str(&format!(
            "  {rsc:width$}  {}{}\n",
            outcome_text(outcome),
            downtime_suffix(result, rsc)
        ));
    }
    out.push_str(&takeover_delays_text(result));
    if result.fates.is_empty() {
        out.push_str("  no resources are running\n");
    }
    for (node, what, left, all) in &result.capacity {
        out.push_str(&format!(
            "  capacity left on {node}: {what} {left} of {all}\n"
        ));
    }
    out
}

/// Formats when recovery begins for the resources that move or are promoted.
fn takeover_delays_text(result: &DrillResult) -> String {
    let mut by_delay: std::collections::BTreeMap<TakeoverDelay, Vec<&str>> = Default::default();
    for (rsc, outcome) in &result.fates {
        let is_recovered = matches!(
            outcome,
            DrillOutcome::Moves { .. } | DrillOutcome::Promotes { .. }
        );
        if let Some(delay) = result.waits.get(rsc).filter(|_| is_recovered) {
            by_delay.entry(*delay).or_default().push(rsc);
        }
    }
    let line = |(delay, names): (TakeoverDelay, Vec<&str>)| {
        format!(
            "  recovery of {} begins {}\n",
            names.join(", "),
            delay.text()
        )
    };
    by_delay.into_iter().map(line).collect()
}
