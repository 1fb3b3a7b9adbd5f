//! `systole watch`: runs alongside Pacemaker and reports where Systole would decide differently.
//!
//! Inputs: CIBs of the Pacemaker cluster, from its `cibadmin`, a file or a directory.
//! Outputs: differences as text or JSON lines; an exit code.
//! Side effects: reads the given sources, and writes copies for Pacemaker's `crm_simulate` to a
//! private directory. Never writes to the Pacemaker cluster.

mod peer;
mod source;

use std::io::Write as _;
use std::time::Duration;

use serde_json::{Value, json};

use crate::{
    analysis::forecast,
    args,
    cib::Version,
    clock,
    failure::Failure,
    policy::Input,
    shell::Shell,
    terms::CrmExit,
    watch::{
        ComparisonCase, Difference, DifferenceChanges, DifferenceTracker, PlacementObserver,
        SchedulerResult, with_legacy_option_names,
    },
    xml::{self, Element, Limits, write},
};

use peer::{PacemakerSimulator, RequestedOutput};
use source::{CibSnapshot, SnapshotReader};

/// Runs `systole watch`.
pub fn run(shell: &mut Shell, watch: &args::WatchArgs) -> Result<(), Failure> {
    if !(watch.interval.is_finite() && (0.1..=86_400.0).contains(&watch.interval)) {
        return Err(
            Failure::usage(format!("{} is not a valid interval", watch.interval))
                .with_hint("give a number of seconds from 0.1 to 86400"),
        );
    }
    let mut watcher = Watcher {
        peer: PacemakerSimulator::find(watch.peer.as_deref(), watch.no_peer)?,
        reader: SnapshotReader::new(watch)?,
        tracker: DifferenceTracker::default(),
        observer: PlacementObserver::default(),
        scores: watch.scores,
        json: watch.json,
        unexplained: 0,
        explained: 0,
        failed: 0,
    };
    let mut last_error = String::new();
    loop {
        match watcher.process_pending(shell, watch.once) {
            Ok(()) => last_error.clear(),
            Err(failure) if watch.once => return Err(failure),
            // The source may recover; report the same error only once.
            Err(failure) if failure.message == last_error => {}
            Err(failure) => {
                shell.fail(&failure);
                last_error = failure.message;
            }
        }
        if watch.once {
            return watcher.exit_result();
        }
        std::thread::sleep(Duration::from_secs_f64(watch.interval));
    }
}

struct Watcher {
    peer: Option<PacemakerSimulator>,
    reader: SnapshotReader,
    tracker: DifferenceTracker,
    observer: PlacementObserver,
    scores: bool,
    json: bool,
    /// Number of CIBs with unexplained differences.
    unexplained: u64,
    explained: u64,
    /// Number of CIBs that could not be compared.
    failed: u64,
}

/// Result of the comparison for one CIB.
struct SchedulerComparison {
    /// Systole's planned actions.
    actions: Vec<String>,
    differences: Vec<Difference>,
    /// Reason for the differences, if known.
    why: Option<String>,
}

impl Watcher {
    /// Processes all CIBs that have not been processed yet.
    fn process_pending(&mut self, shell: &mut Shell, once: bool) -> Result<(), Failure> {
        while let Some(snapshot) = self.reader.next()? {
            match self.process_snapshot(shell, &snapshot) {
                Ok(()) => {}
                // One unreadable CIB among many does not end the run.
                Err(failure) if !once || self.reader.is_directory() => {
                    shell.fail(&failure);
                    self.failed += 1;
                }
                Err(failure) => return Err(failure),
            }
            if once && !self.reader.has_more() {
                break;
            }
        }
        Ok(())
    }

    fn process_snapshot(
        &mut self,
        shell: &mut Shell,
        snapshot: &CibSnapshot,
    ) -> Result<(), Failure> {
        let cib = match super::simulate::parse_and_upgrade(&snapshot.name, &snapshot.text) {
            Ok(cib) => cib,
            Err(why) => {
                return Err(Failure::new(
                    CrmExit::DATA,
                    format!("failed to read {}: {why}", snapshot.name),
                )
                .with_hint("crm_verify -V lists all its errors"));
            }
        };
        let input = policy_input(&cib);
        let comparison = match &self.peer {
            Some(peer) => compare_with_pacemaker(peer, snapshot, &cib, &input, self.scores)?,
            None => self.compare_with_cluster(&cib, &input)?,
        };
        match (&comparison.why, comparison.differences.is_empty()) {
            (_, true) => {}
            (Some(_), false) => self.explained += 1,
            (None, false) => self.unexplained += 1,
        }
        let changes = self.tracker.update(comparison.differences);
        let (actions, why) = (comparison.actions, comparison.why);
        let version = Version::from_element(&cib).to_string();
        if self.json {
            let line = as_json(
                snapshot,
                &version,
                &actions,
                why.as_deref(),
                &changes,
                self.tracker.count(),
            );
            return print_and_flush(shell, &line.to_string());
        }
        print_and_flush(
            shell,
            as_text(
                snapshot,
                &version,
                &actions,
                why.as_deref(),
                &changes,
                self.tracker.count(),
            )
            .trim_end(),
        )
    }

    /// Compares Systole's forecast with what the cluster does next.
    fn compare_with_cluster(
        &mut self,
        cib: &Element,
        input: &Input,
    ) -> Result<SchedulerComparison, Failure> {
        let simulation = forecast::simulate_until_stable(cib, input).map_err(|error| {
            Failure::new(
                CrmExit::SOFTWARE,
                format!("failed to simulate the CIB: {error}"),
            )
        })?;
        let actions = simulation
            .rounds
            .first()
            .map(forecast::SimulatedTransition::summary_lines)
            .unwrap_or_default();
        Ok(SchedulerComparison {
            actions,
            differences: self.observer.observe(simulation.standing, simulation.ends),
            why: None,
        })
    }

    fn exit_result(&self) -> Result<(), Failure> {
        match (self.unexplained, self.explained) {
            (0, 0) if self.failed > 0 => {
                let text = format!("{} CIBs could not be compared", self.failed);
                Err(Failure::new(CrmExit::DATA, text))
            }
            (0, 0) => Ok(()),
            (0, _) => Err(Failure::new(
                CrmExit(2),
                "the decisions differ only by known changes between Pacemaker 2.1 and 3.0",
            )),
            _ => Err(Failure::new(CrmExit::ERROR, "the decisions differ")),
        }
    }
}

/// Builds the policy engine input as crm_simulate does: a saved input is evaluated at the time
/// recorded in it (`execution-date`).
fn policy_input(cib: &Element) -> Input {
    let date = cib.get("execution-date").and_then(|text| text.parse().ok());
    Input {
        sanitized: true,
        causes: false,
        ..clock::input_at(date.unwrap_or_else(clock::wall_s))
    }
}

/// Compares Systole's decisions with those of Pacemaker's `crm_simulate` for the same CIB. Scores
/// are fetched on request, or to explain a difference.
fn compare_with_pacemaker(
    peer: &PacemakerSimulator,
    snapshot: &CibSnapshot,
    cib: &Element,
    input: &Input,
    wants_scores: bool,
) -> Result<SchedulerComparison, Failure> {
    let copy = peer.write_cib_copy(&snapshot.text)?;
    let scores = || -> Result<_, Failure> {
        let theirs = peer.simulate(&copy, RequestedOutput::Scores)?;
        Ok((
            theirs.scores,
            peer::simulate_with_systole(&copy, RequestedOutput::Scores).scores,
        ))
    };
    let mut theirs = peer.simulate(&copy, RequestedOutput::Summary)?;
    let mut ours = peer::simulate_with_systole(&copy, RequestedOutput::Summary);
    if wants_scores {
        (theirs.scores, ours.scores) = scores()?;
    }
    let differences = theirs.diff(&ours);
    let actions = ours.summary.iter();
    let actions = actions
        .map(|line| line.trim_start_matches("* ").to_owned())
        .collect();
    let mut why = None;
    if !differences.is_empty() && peer.is_version_2() {
        if !wants_scores {
            (theirs.scores, ours.scores) = scores()?;
        }
        why = match check_legacy_option_names(peer, snapshot, &theirs)? {
            Some(why) => Some(why),
            None => ComparisonCase::new(cib, input, theirs, ours).explain(),
        };
    }
    Ok(SchedulerComparison {
        actions,
        differences,
        why,
    })
}

/// Repeats the comparison with the cluster options renamed to their legacy names. If Pacemaker then
/// agrees with Systole, returns a text that explains the original difference.
fn check_legacy_option_names(
    peer: &PacemakerSimulator,
    snapshot: &CibSnapshot,
    before: &SchedulerResult,
) -> Result<Option<String>, Failure> {
    let parsed = xml::parse(&snapshot.text, &Limits::STORED).ok();
    let Some(renamed) = parsed.as_ref().and_then(with_legacy_option_names) else {
        return Ok(None);
    };
    let copy = peer.write_cib_copy(write::pretty(&renamed).as_bytes())?;
    let theirs = peer.simulate(&copy, RequestedOutput::Summary)?;
    let same =
        theirs.summary == peer::simulate_with_systole(&copy, RequestedOutput::Summary).summary;
    let explains = same && theirs.summary != before.summary;
    Ok(explains.then(|| {
        "Pacemaker 2.1 ignores the newer cluster option names (rules/input §33)".to_owned()
    }))
}

/// Prints the text and flushes it, since another program may be reading the output from a pipe.
fn print_and_flush(shell: &mut Shell, text: &str) -> Result<(), Failure> {
    shell.print_line(text)?;
    shell.out.flush().map_err(Failure::from)
}

fn as_text(
    snapshot: &CibSnapshot,
    version: &str,
    actions: &[String],
    why: Option<&str>,
    changes: &DifferenceChanges,
    count: usize,
) -> String {
    let todo = match actions.len() {
        0 => "nothing to do".to_owned(),
        1 => "one action".to_owned(),
        n => format!("{n} actions"),
    };
    let state = match count {
        0 => "the same".to_owned(),
        1 => "one difference".to_owned(),
        n => format!("{n} differences"),
    };
    let mut out = format!("{} ({version}): {state}, {todo}\n", snapshot.name);
    for it in &changes.new {
        out.push_str(&format!("  {}\n", it.about));
        for (scheduler, lines) in [("Pacemaker", &it.theirs), ("Systole", &it.ours)] {
            if lines.is_empty() {
                out.push_str(&format!("    {scheduler:<9}  plans no other action\n"));
            }
            for line in lines {
                out.push_str(&format!(
                    "    {scheduler:<9}  {}\n",
                    line.trim_start_matches("* ")
                ));
            }
        }
    }
    if let Some(why) = why.filter(|_| !changes.new.is_empty()) {
        out.push_str(&format!("    known change between 2.1 and 3.0: {why}\n"));
    }
    for name in &changes.gone {
        out.push_str(&format!("  {name}: no difference any more\n"));
    }
    out
}

fn as_json(
    snapshot: &CibSnapshot,
    version: &str,
    actions: &[String],
    why: Option<&str>,
    changes: &DifferenceChanges,
    count: usize,
) -> Value {
    let difference =
        |it: &Difference| json!({"about": it.about, "pacemaker": it.theirs, "systole": it.ours});
    json!({
        "source": snapshot.name,
        "version": version,
        "same": count == 0,
        "differences": count,
        "new": changes.new.iter().map(difference).collect::<Vec<_>>(),
        "gone": changes.gone,
        "known_change": why,
        "systole": actions,
    })
}
