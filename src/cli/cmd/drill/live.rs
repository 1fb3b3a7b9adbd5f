//! Live drill: puts one node in standby or fences it, and compares the observed downtime with the
//! forecast.

use std::time::Duration;

use serde_json::json;

use super::as_text;
use crate::{
    access,
    analysis::forecast::{self, DrillResult, Interruption},
    args::DrillArgs,
    cib::Cib,
    clock::{self, Mono},
    failure::Failure,
    fencer,
    ops::{facts::facts_of, node, object, plan, wait},
    reports::drill::DrillReport,
    rpc::AdminRequest,
    shell::Shell,
    terms::{CrmExit, span},
    waiting::{DeferredTermination, InterruptibleWait},
    xml::Element,
};

/// Polling interval.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Timeout for the whole drill.
const DRILL_TIMEOUT_MS: u64 = 600_000;

/// Runs a live drill on one node. Refuses if a service would be lost, unless forced.
pub(super) fn run(
    shell: &mut Shell,
    drill: &DrillArgs,
    cib: &Cib,
    results: &[DrillResult],
) -> Result<(), Failure> {
    let (Some(_), [result]) = (&drill.node, results) else {
        return Err(
            Failure::usage("a live drill supports only one node at a time")
                .with_hint("crm drill --node NODE --really"),
        );
    };
    if !shell.access.live() {
        return Err(Failure::new(
            CrmExit::DISCONNECTED,
            "a live drill requires a running cluster, not a CIB file",
        ));
    }
    let node = result.failure.nodes[0].clone();
    if !drill.json {
        shell.show(&as_text(result))?;
    }
    let lost: Vec<&str> = result.lost_resources().collect();
    if !lost.is_empty() && !shell.force {
        let text = format!("nothing was done: {} would be lost", lost.join(", "));
        return Err(Failure::new(CrmExit::UNSAFE, text).with_hint("use --force to proceed anyway"));
    }
    if !plan::is_settled(cib) && !shell.force {
        return Err(
            Failure::new(CrmExit::NOT_YET, "nothing was done: the cluster is busy")
                .with_hint("run crm cluster wait first, or use --force"),
        );
    }
    if (shell.person || drill.ask) && !drill.yes && !shell.force {
        let verb = if drill.fence { "Fence" } else { "Drain" };
        if !shell.confirm(&format!("{verb} {node} now?"))? {
            return Err(Failure::new(CrmExit::ERROR, "nothing was done"));
        }
    }
    if in_standby(cib, &node) {
        let text = format!("nothing was done: {node} is already in standby");
        return Err(Failure::new(CrmExit::EXISTS, text)
            .with_hint(format!("run crm node online {node} first")));
    }
    let expected = expected_downtime(cib, result, &node, drill.fence)?;
    let start = Mono::now();
    let fencing = drill.fence.then(|| FencingTask::spawn(&node));
    let restores_node = !drill.fence && !drill.keep;
    let termination_guard = restores_node.then(DeferredTermination::begin);
    let injected = if drill.fence {
        Ok(())
    } else {
        standby(shell, &node, true)
    };
    let observed = injected.and_then(|()| observe_downtime(shell, cib, start, fencing.as_ref()));
    // Always take the node out of standby, even after an error or if it is unknown whether the
    // request for standby took effect.
    let restored = if restores_node {
        standby(shell, &node, false)
    } else {
        Ok(())
    };
    drop(termination_guard);
    let observed = observed?;
    restored?;
    let fenced_ms = fencing.map(FencingTask::join).transpose()?;
    if !drill.fence && !drill.keep {
        wait::until_idle(&mut *shell.access, DRILL_TIMEOUT_MS / 1000)?;
    }
    report(shell, drill, result, &expected, &observed, fenced_ms)
}

/// Returns the forecast downtime for putting the node in standby or fencing it.
fn expected_downtime(
    cib: &Cib,
    result: &DrillResult,
    node: &str,
    fence: bool,
) -> Result<Vec<Interruption>, Failure> {
    if fence {
        return Ok(result.interruptions.clone());
    }
    let mut root = cib.root().clone();
    put_standby(&mut root, node, true);
    let input = clock::input_at(clock::wall_s());
    let report =
        forecast::forecast(cib.root(), std::slice::from_ref(&root), &input).map_err(|error| {
            Failure::new(
                CrmExit::SOFTWARE,
                format!("failed to forecast the downtime: {error}"),
            )
        })?;
    Ok(report.interruptions)
}

fn in_standby(cib: &Cib, node: &str) -> bool {
    let facts = facts_of(cib);
    facts
        .node_by_name(node)
        .is_some_and(|node| facts.nodes[node].standby)
}

fn put_standby(root: &mut Element, node: &str, on: bool) {
    let id = object::find_node_element(root, node).and_then(Element::id);
    let id = id.unwrap_or(node).to_owned();
    object::put_transient(root, &id, node, "standby", on.then_some("on"));
}

fn standby(shell: &mut Shell, node: &str, on: bool) -> Result<(), Failure> {
    let access = &mut *shell.access;
    node::ensure_node_exists(access, node)?;
    match on {
        true => node::standby(access, node, true),
        false => node::online(access, node),
    }
    .map(drop)
}

/// Observed downtime of each resource in milliseconds, and whether it recovered.
type ObservedDowntime = Vec<(String, u64, bool)>;

/// A fencing request in progress. It blocks until fencing completes, so it runs on its own thread.
struct FencingTask {
    thread: std::thread::JoinHandle<Result<u64, (CrmExit, String)>>,
}

impl FencingTask {
    fn spawn(node: &str) -> FencingTask {
        let request = AdminRequest::Fence {
            node: node.to_owned(),
            action: fencer::Action::Reboot,
            timeout_ms: 60_000,
        };
        let thread = std::thread::spawn(move || {
            let start = Mono::now();
            let response = access::daemon().ask(request);
            response
                .map(|_| Mono::now().since(start))
                .map_err(|failure| (failure.exit, failure.message))
        });
        FencingTask { thread }
    }

    fn is_finished(&self) -> bool {
        self.thread.is_finished()
    }

    /// Waits for the request and returns its duration.
    fn join(self) -> Result<u64, Failure> {
        let aborted = || {
            Err((
                CrmExit::SOFTWARE,
                "the fencing request was aborted".to_owned(),
            ))
        };
        let result = self.thread.join().unwrap_or_else(|_| aborted());
        result.map_err(|(exit, message)| Failure::new(exit, message))
    }
}

fn observe_downtime(
    shell: &mut Shell,
    before: &Cib,
    start: Mono,
    fencing: Option<&FencingTask>,
) -> Result<ObservedDowntime, Failure> {
    let running: Vec<String> = forecast::current_placement(&facts_of(before))
        .into_iter()
        .filter(|(_, nodes)| !nodes.is_empty())
        .map(|(rsc, _)| rsc)
        .collect();
    let mut down_since: Vec<Option<Mono>> = vec![None; running.len()];
    let mut total = vec![0; running.len()];
    let mut idle_polls = 0;
    let mut waiting = InterruptibleWait::begin();
    loop {
        let now = Mono::now();
        // Requests fail briefly during a leader change.
        if let Ok(cib) = shell.access.cib() {
            let placement = forecast::current_placement(&facts_of(&cib));
            for (at, rsc) in running.iter().enumerate() {
                let active = placement.get(rsc).is_some_and(|nodes| !nodes.is_empty());
                match (active, down_since[at]) {
                    (false, None) => down_since[at] = Some(now),
                    (true, Some(from)) => {
                        total[at] += now.since(from);
                        down_since[at] = None;
                    }
                    _ => {}
                }
            }
            let fencing_done = fencing.is_none_or(FencingTask::is_finished);
            match plan::describe_remaining_actions(&cib) {
                None if fencing_done => idle_polls += 1,
                remaining => {
                    idle_polls = 0;
                    waiting.show_progress(remaining.as_deref().unwrap_or("the fencing"));
                }
            }
        }
        if idle_polls >= 10 || now.since(start) > DRILL_TIMEOUT_MS {
            break;
        }
        waiting.pause(POLL_INTERVAL)?;
    }
    let observed = running.into_iter().zip(total).zip(down_since);
    Ok(observed
        .filter(|((_, total), down_since)| *total > 0 || down_since.is_some())
        .map(|((rsc, total), down_since)| (rsc, total, down_since.is_none()))
        .collect())
}

fn report(
    shell: &mut Shell,
    drill: &DrillArgs,
    result: &DrillResult,
    expected: &[Interruption],
    observed: &ObservedDowntime,
    fenced_ms: Option<u64>,
) -> Result<(), Failure> {
    let node = &result.failure.nodes[0];
    let mut names: Vec<&str> = expected.iter().map(|it| it.rsc.as_str()).collect();
    names.extend(observed.iter().map(|(rsc, ..)| rsc.as_str()));
    names.sort_unstable();
    names.dedup();
    let downtime_of = |rsc: &str| {
        (
            expected.iter().find(|it| it.rsc == rsc),
            observed.iter().find(|(name, ..)| name == rsc),
        )
    };
    if drill.json {
        let lines = names.iter().map(|rsc| {
            let (expected, observed) = downtime_of(rsc);
            json!({
                "resource": rsc,
                "expected_ms": expected.and_then(|it| it.ms),
                "all_times_known": expected.map(|it| it.known),
                "worst_ms": expected.map(|it| it.worst_ms),
                "seen_ms": observed.map_or(0, |(_, ms, _)| *ms),
                "back": observed.is_none_or(|(.., recovered)| *recovered),
            })
        });
        let value = json!({
            "node": node,
            "drill": DrillReport::from(result),
            "fencing_ms": fenced_ms,
            "resources": lines.collect::<Vec<_>>(),
        });
        return shell.print_line(&format!("{value:#}"));
    }
    let mut out = match fenced_ms {
        None => format!("{node} was drained."),
        Some(ms) => format!("{node} was fenced, which took {}.", span::readable(ms)),
    };
    out.push_str(" Downtime per service:\n");
    // The expected downtime excludes fencing: it is measured from the moment at which the node is
    // known to be off.
    let suffix = if fenced_ms.is_some() {
        " after the fencing"
    } else {
        ""
    };
    let width = names.iter().map(|name| name.len()).max().unwrap_or(0);
    for rsc in &names {
        let (expected, observed) = downtime_of(rsc);
        let expected = match expected {
            None => "not expected".to_owned(),
            Some(Interruption { ms: None, .. }) => "expected to remain stopped".to_owned(),
            Some(Interruption {
                ms: Some(ms),
                known: true,
                ..
            }) => format!("expected {}{suffix}", span::readable(*ms)),
            Some(it) => format!("expected at most {}{suffix}", span::readable(it.worst_ms)),
        };
        let observed = match observed {
            None => format!("less than {}", span::readable(as_ms(POLL_INTERVAL))),
            Some((_, ms, true)) => span::readable(*ms),
            Some((.., false)) => "DID NOT RECOVER".to_owned(),
        };
        out.push_str(&format!("  {rsc:width$}  {observed} ({expected})\n"));
    }
    if names.is_empty() {
        out.push_str("  none\n");
    }
    shell.show(&out)
}

fn as_ms(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
