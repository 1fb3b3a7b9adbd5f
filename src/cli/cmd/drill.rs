//! `crm drill`: simulates a node failure on a copy of the live state or, on request, performs it on
//! the cluster.

mod live;

use serde_json::{Value, json};

use crate::{
    access::Access,
    analysis::{
        forecast::{self, Fate, Verdict, away, fate_text, list},
        quorum::Votes,
        takeover::{self, Wait},
    },
    args::Drill,
    cib::Cib,
    clock,
    failure::Failure,
    ops::{cluster::cluster_status, facts::facts_of},
    policy::facts::Facts,
    shell::Shell,
    terms::CrmExit,
};

/// Runs the requested drill.
pub fn run(shell: &mut Shell, drill: &Drill) -> Result<(), Failure> {
    let loss = match (&drill.node, &drill.site) {
        (Some(name), _) => Loss::Node(name.clone()),
        (None, Some(site)) => Loss::Site {
            by: drill.by.clone(),
            name: site.clone(),
        },
        (None, None) if drill.all_single_failures => Loss::EachNode,
        (None, None) => {
            return Err(Failure::usage("no failure scenario specified")
                .cure("crm drill --node NODE, --site SITE, or --all-single-failures"));
        }
    };
    let cib = shell.access.deciding()?;
    let verdicts = verdicts(&mut *shell.access, &cib, &loss)?;
    let facts = facts_of(&cib);
    if drill.really {
        return live::run(shell, drill, &cib, &verdicts);
    }
    let away = out_of_use(&facts);
    if drill.json {
        let values: Vec<Value> = verdicts.iter().map(as_json).collect();
        shell.say(&format!("{:#}", Value::from(values)))?;
    } else {
        let texts: Vec<String> = verdicts.iter().map(as_text).collect();
        if !away.is_empty() {
            shell.say(&format!("Already unavailable: {}\n", away.join(", ")))?;
        }
        shell.show(&texts.join("\n"))?;
    }
    let fatal: Vec<&str> = verdicts
        .iter()
        .filter(|verdict| verdict.lost().next().is_some())
        .map(|verdict| verdict.failure.name.as_str())
        .collect();
    if fatal.is_empty() {
        return Ok(());
    }
    Err(Failure::new(
        CrmExit::UNSATISFIED,
        format!("services are lost with {}", fatal.join(", ")),
    )
    .cure("crm explain RESOURCE --node NODE shows why it cannot run on another node"))
}

/// The failure to simulate.
#[derive(Debug, Clone, PartialEq, Eq)]
#[doc(hidden)]
pub enum Loss {
    /// One node.
    Node(String),
    /// All nodes of a site at once.
    Site {
        /// The node attribute that holds the site name.
        by: String,
        /// Name of the site.
        name: String,
    },
    /// Each node, one at a time.
    EachNode,
}

/// Simulates the failure and returns one result per scenario.
#[doc(hidden)]
pub fn verdicts(access: &mut dyn Access, cib: &Cib, loss: &Loss) -> Result<Vec<Verdict>, Failure> {
    let cluster = match access.live() {
        true => Some(cluster_status(access)?),
        false => None,
    };
    let input = clock::input_at(clock::wall_s());
    let facts = facts_of(cib);
    let votes = Votes::of(cluster.as_ref(), &facts);
    let failures = wanted(&facts, &votes, loss)?;
    failures
        .iter()
        .map(|failure| {
            let waits = takeover::waits(cib, &facts, cluster.as_ref(), &failure.nodes);
            forecast::drill(cib.root(), failure, &input).map(|it| Verdict { waits, ..it })
        })
        .collect::<Result<_, _>>()
        .map_err(|error| Failure::new(CrmExit::SOFTWARE, format!("failed to {error}")))
}

/// Returns the requested failure scenarios.
fn wanted(facts: &Facts, votes: &Votes, loss: &Loss) -> Result<Vec<forecast::Failure>, Failure> {
    let failure = |name: String, nodes: Vec<String>| forecast::Failure {
        quorate: votes.quorate(&nodes),
        name,
        nodes,
    };
    if let Loss::Node(name) = loss {
        let Some(node) = facts.node_by_name(name) else {
            let known: Vec<&str> = facts.nodes.iter().map(|node| node.name.as_str()).collect();
            let text = format!("there is no node {name:?}");
            return Err(Failure::new(CrmExit::NO_HOST, text)
                .cure(format!("the nodes are: {}", known.join(", "))));
        };
        let name = facts.nodes[node].name.to_string();
        return Ok(vec![failure(name.clone(), vec![name])]);
    }
    if let Loss::Site { by, name: site } = loss {
        let of = |node: &crate::policy::facts::Node| {
            let special = format!("#{by}-name");
            let value = node.attributes.get(by.as_str());
            value
                .or_else(|| node.attributes.get(&special))
                .map(str::to_owned)
        };
        let there = facts
            .nodes
            .iter()
            .filter(|node| of(node).as_deref() == Some(site));
        let nodes: Vec<String> = there.map(|node| node.name.to_string()).collect();
        if nodes.is_empty() {
            let mut known: Vec<String> = facts.nodes.iter().filter_map(of).collect();
            known.sort();
            known.dedup();
            let text = format!("no node has the attribute {by}={site}");
            return Err(
                Failure::new(CrmExit::NO_SUCH, text).cure(if known.is_empty() {
                    format!("set it with: crm node attribute NODE set {by} {site}")
                } else {
                    format!("known values: {}", known.join(", "))
                }),
            );
        }
        return Ok(vec![failure(format!("{by} {site}"), nodes)]);
    }
    Ok(forecast::single_failures(facts, votes))
}

/// Returns the nodes that cannot take over resources: offline, in standby or in maintenance.
fn out_of_use(facts: &Facts) -> Vec<String> {
    let word = |node: &crate::policy::facts::Node| {
        let word = match (node.online, node.standby, node.maintenance) {
            (false, ..) => "offline",
            (_, true, _) => "standby",
            (.., true) => "maintenance",
            _ => return None,
        };
        Some(format!("{} ({word})", node.name))
    };
    facts.nodes.iter().filter_map(word).collect()
}

fn as_text(verdict: &Verdict) -> String {
    let failure = &verdict.failure;
    let mut notes = Vec::new();
    if failure.name != list(&failure.nodes) {
        notes.push(list(&failure.nodes));
    }
    if !verdict.fenced.is_empty() {
        notes.push(format!("fenced: {}", list(&verdict.fenced)));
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
    let width = verdict.fates.iter().map(|(rsc, _)| rsc.len()).max();
    let width = width.unwrap_or(0);
    for (rsc, fate) in &verdict.fates {
        out.push_str(&format!(
            "  {rsc:width$}  {}{}\n",
            fate_text(fate),
            away(verdict, rsc)
        ));
    }
    out.push_str(&waits_text(verdict));
    if verdict.fates.is_empty() {
        out.push_str("  no resources are running\n");
    }
    for (node, what, left, all) in &verdict.capacity {
        out.push_str(&format!("  left on {node}: {what} {left} of {all}\n"));
    }
    out
}

/// When recovery begins, for the resources that need it.
fn waits_text(verdict: &Verdict) -> String {
    let mut by_wait: std::collections::BTreeMap<Wait, Vec<&str>> = Default::default();
    for (rsc, fate) in &verdict.fates {
        let is_recovered = matches!(fate, Fate::Moves { .. } | Fate::Promotes { .. });
        if let Some(wait) = verdict.waits.get(rsc).filter(|_| is_recovered) {
            by_wait.entry(*wait).or_default().push(rsc);
        }
    }
    let line = |(wait, names): (Wait, Vec<&str>)| {
        format!(
            "  recovery of {} begins {}\n",
            names.join(", "),
            wait.text()
        )
    };
    by_wait.into_iter().map(line).collect()
}

/// Formats a drill result as JSON.
#[doc(hidden)]
pub fn as_json(verdict: &Verdict) -> Value {
    let fate = |(rsc, fate): &(String, Fate)| {
        let it = verdict.interruptions.iter().find(|it| it.rsc == *rsc);
        let (word, nodes) = match fate {
            Fate::Stays => ("survives", None),
            Fate::Fewer { on, .. } => ("fewer", Some(on)),
            Fate::Moves { to, .. } => ("moves", Some(to)),
            Fate::Promotes { on } => ("promoted", Some(on)),
            Fate::Unpromoted { on } => ("unpromoted", Some(on)),
            Fate::Lost { .. } => ("lost", None),
        };
        json!({
            "resource": rsc,
            "verdict": word,
            "lost": fate.is_lost(),
            "nodes": nodes,
            "text": fate_text(fate),
            "why": match fate { Fate::Lost { why } => Some(why), _ => None },
            "expected_ms": it.and_then(|it| it.ms),
            "all_times_known": it.map(|it| it.known),
            "worst_ms": it.map(|it| it.worst_ms),
            "wait_ms": verdict.waits.get(rsc).and_then(|wait| wait.ms()),
            "wait_for": verdict.waits.get(rsc).map(|wait| wait.kind()),
        })
    };
    json!({
        "failure": verdict.failure.name,
        "nodes": verdict.failure.nodes,
        "quorate": verdict.failure.quorate,
        "fenced": verdict.fenced,
        "survives": verdict.lost().next().is_none(),
        "resources": verdict.fates.iter().map(fate).collect::<Vec<_>>(),
        "capacity": verdict.capacity.iter().map(|(node, what, left, all)| json!({
            "node": node, "what": what, "left": left, "of": all,
        })).collect::<Vec<_>>(),
    })
}
