//! Runs a sequence on both stacks in lockstep, and finds the differences.

use std::collections::BTreeSet;
use std::fmt;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};

use super::accepted::{self, Accepted};
use super::causes;
use super::facts::{Facts, Key, Kind};
use super::nodes::{PATH, Stack};
use super::sequence::{Event, HOSTS, Sequence, Step};
use super::side::{PAIR_VARIABLE, Request, Response};
use super::{SCENARIO, SIDE_VARIABLE};

/// A fact on which the stacks disagree. `None` means that a stack does not have the fact.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Difference {
    /// The number of the step. Step 0 loads the configuration.
    pub(super) step: usize,
    pub(super) key: Key,
    pub(super) pacemaker: Option<String>,
    pub(super) systole: Option<String>,
}

impl Difference {
    /// Returns the values of Pacemaker and Systole.
    pub(super) fn values(&self) -> (Option<&str>, Option<&str>) {
        (self.pacemaker.as_deref(), self.systole.as_deref())
    }
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [pacemaker, systole] = [&self.pacemaker, &self.systole]
            .map(|value| (value.as_ref()).map_or("none".to_owned(), |value| format!("`{value}`")));
        let (step, key) = (self.step, &self.key);
        write!(
            f,
            "step {step}: {key}: Pacemaker {pacemaker}, Systole {systole}"
        )
    }
}

/// The result of running a sequence once.
#[derive(Default)]
pub(super) struct Run {
    /// The facts of Pacemaker and Systole after each step. The run ends early if the states of the
    /// clusters diverge.
    pub(super) facts: Vec<[Facts; 2]>,
    /// Whether the run ended because Pacemaker did not come to rest, as on an overloaded machine.
    pub(super) lacks_oracle: bool,
    /// The differences that are not accepted.
    pub(super) differences: Vec<Difference>,
    /// The topics of the accepted differences that occurred.
    pub(super) accepted: BTreeSet<&'static str>,
    /// The output of commands in steps with differences.
    pub(super) notes: String,
    /// CPU seconds of Pacemaker and Systole.
    pub(super) cpu: [f64; 2],
}

/// The process of one side. Dropping it ends the process and its cluster.
struct SideProcess {
    child: Child,
    responses: BufReader<ChildStdout>,
}

impl SideProcess {
    fn spawn(stack: Stack, program: &Path, is_pair: bool) -> Self {
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.env_clear().env("PATH", PATH);
        // Agents must inherit what the operator has set for the daemon.
        command.env("SITE_SETTING", "inherited");
        command.env(crate::runner::SCENARIO, SCENARIO);
        command.env("PCMK_logfacility", "none");
        command.envs(is_pair.then_some((PAIR_VARIABLE, "1")));
        command.env(SIDE_VARIABLE, format!("{stack:?} {}", program.display()));
        let command = command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn().unwrap();
        let responses = BufReader::new(child.stdout.take().unwrap());
        Self { child, responses }
    }

    fn send(&mut self, request: &Request) -> Result<(), String> {
        let line = serde_json::to_string(request).unwrap();
        let sent = writeln!(self.child.stdin.as_ref().unwrap(), "{line}");
        sent.map_err(|error| format!("a test cluster has failed ({error}); see its message above"))
    }

    fn receive(&mut self) -> Result<Response, String> {
        let mut line = String::new();
        self.responses.read_line(&mut line).unwrap();
        serde_json::from_str(&line)
            .map_err(|error| format!("a test cluster has failed ({error}); see its message above"))
    }
}

impl Drop for SideProcess {
    fn drop(&mut self) {
        drop(self.child.stdin.take());
        drop(self.child.wait());
    }
}

/// Sends a request to both sides, which execute it at the same time.
fn request_both(sides: &mut [SideProcess; 2], request: &Request) -> Result<[Response; 2], String> {
    sides.iter_mut().try_for_each(|side| side.send(request))?;
    Ok([sides[0].receive()?, sides[1].receive()?])
}

/// Runs a sequence once. If there are differences and `logs` is given, saves the logs there.
///
/// # Errors
/// Fails if a cluster cannot be set up or its process ends.
pub(super) fn run(sequence: &Sequence, program: &Path, logs: Option<&Path>) -> Result<Run, String> {
    let stacks = [Stack::Pacemaker, Stack::Systole];
    let mut sides = stacks.map(|stack| SideProcess::spawn(stack, program, sequence.is_pair));
    let load = Step {
        event: Event::Command {
            host: HOSTS[0].to_owned(),
            line: sequence.configuration.command(),
        },
        fault: None,
    };
    let mut run = Run::default();
    for (number, step) in std::iter::once(&load).chain(&sequence.steps).enumerate() {
        let mut responses = request_both(&mut sides, &Request::Step(step.clone()))?;
        let mut verdict = Verdict::new(number, step, &responses, &run.facts);
        if verdict.facts[0][&Key::new(Kind::Rest, "")] != "true" {
            let key = Key::new(Kind::Rest, "");
            run.notes += &format!("step {number}: Pacemaker does not come to rest\n");
            // Systole must come to rest all the same.
            if verdict.facts[1][&key] != "true" {
                run.differences.push(Difference {
                    step: number,
                    key,
                    pacemaker: None,
                    systole: Some("false".to_owned()),
                });
            }
            run.lacks_oracle = true;
            break;
        }
        if !verdict.unexplained.is_empty() && verdict.is_at_rest() {
            responses = request_both(&mut sides, &Request::Recheck)?;
            verdict = Verdict::new(number, step, &responses, &run.facts);
        }
        if verdict
            .unexplained
            .iter()
            .any(causes::may_follow_from_scheduling)
        {
            sides[0].send(&Request::CompareSchedulers)?;
            let watch = sides[0].receive()?;
            // The exit code 2 means that the schedulers differ, and only by known changes.
            if watch.facts[0].1 == "2" || causes::begins_with_known_change(&watch.output) {
                run.notes += &verdict.accept_scheduling(&watch.output);
            }
            if watch.output.contains("Pacemaker  ") || watch.output.contains("Systole    ") {
                run.notes += &format!("step {number}: systole watch: {}\n", watch.output.trim());
            }
        }
        if !verdict.unexplained.is_empty() {
            for (stack, response) in stacks.iter().zip(&responses) {
                run.notes += &format!("step {number}: {stack:?}: {}\n", response.output.trim());
            }
        }
        let loaded = verdict.facts[0].get(&Key::new(Kind::Exit, ""));
        if number == 0 && loaded.is_none_or(|code| code != "0") {
            return Err(format!(
                "Pacemaker rejects the configuration: {}",
                responses[0].output
            ));
        }
        let ends = verdict.has_diverged || !verdict.is_at_rest();
        run.cpu = responses.map(|response| response.cpu);
        run.differences.extend(verdict.unexplained);
        run.accepted.extend(verdict.accepted);
        run.facts.push(verdict.facts);
        if ends {
            break;
        }
    }
    if let Some(logs) = logs.filter(|_| run.lacks_oracle || !run.differences.is_empty()) {
        for (stack, side) in stacks.iter().zip(&mut sides) {
            side.send(&Request::Save(logs.join(format!("{stack:?}"))))?;
            side.receive()?;
        }
    }
    Ok(run)
}

/// The comparison of one step.
struct Verdict {
    facts: [Facts; 2],
    unexplained: Vec<Difference>,
    accepted: BTreeSet<&'static str>,
    /// Whether the clusters are in different states, so that later steps cannot be compared.
    has_diverged: bool,
}

impl Verdict {
    fn new(number: usize, step: &Step, responses: &[Response; 2], earlier: &[[Facts; 2]]) -> Self {
        let facts = (responses.each_ref()).map(|it| it.facts.iter().cloned().collect::<Facts>());
        let mut verdict = Self {
            facts,
            unexplained: Vec::new(),
            accepted: BTreeSet::new(),
            has_diverged: false,
        };
        let is_at_rest = verdict.is_at_rest();
        let [pacemaker, systole] = &verdict.facts;
        let keys: BTreeSet<&Key> = pacemaker.keys().chain(systole.keys()).collect();
        let differs = |key: &Key| pacemaker.get(key) != systole.get(key);
        for key in keys.into_iter().filter(|key| differs(key)) {
            // The environments of different calls are not comparable, nor is a cluster in motion.
            let list = if key.call.contains(':') {
                Kind::Calls
            } else {
                Kind::Monitors
            };
            if (key.kind == Kind::Environment && differs(&Key::new(list, &key.subject)))
                || (!is_at_rest && key.kind > Kind::Service)
            {
                continue;
            }
            let difference = Difference {
                step: number,
                key: key.clone(),
                pacemaker: pacemaker.get(key).cloned(),
                systole: systole.get(key).cloned(),
            };
            let context = accepted::Context {
                step,
                facts: &verdict.facts,
                before: earlier.last().map(|[_, systole]| systole),
                earlier,
            };
            match accepted::find(&difference, &context) {
                Some(Accepted { topic, .. }) => {
                    verdict.has_diverged |= key.kind == Kind::Service
                        || ["Failed reload", "Move of an unmanaged group"].contains(topic);
                    verdict.accepted.insert(topic);
                }
                None => {
                    verdict.has_diverged |= key.kind.is_state();
                    verdict.unexplained.push(difference);
                }
            }
        }
        verdict
    }

    /// Accepts the differences of the resources that `systole watch` reports, and lists them.
    fn accept_scheduling(&mut self, watch: &str) -> String {
        let mut resources = causes::scheduled_differently(watch);
        causes::add_dependents(&mut resources, &self.facts[1]);
        let is_reported = |difference: &Difference| {
            let mentioned = causes::primitives_in(&difference.key.to_string());
            mentioned.iter().any(|id| resources.contains(id))
        };
        // An action that only Pacemaker has scheduled may fail, which can get its node fenced or
        // put in standby.
        let has_extra_failure = self.unexplained.iter().any(|it| {
            let (theirs, ours) = it.values();
            let has_failed = it.key.name.starts_with("fail-count-")
                || theirs.is_some_and(|it| it.contains("stop="));
            is_reported(it) && ours.is_none() && has_failed
        });
        let explained = self.unexplained.extract_if(.., |difference| {
            causes::may_follow_from_scheduling(difference)
                && (has_extra_failure || is_reported(difference))
        });
        let explained: Vec<Difference> = explained.collect();
        if !explained.is_empty() {
            self.accepted.insert(accepted::SCHEDULER_VERSION);
        }
        let shown = explained
            .iter()
            .filter(|it| it.key.kind != Kind::Environment);
        shown.map(|it| format!("accepted: {it}\n")).collect()
    }

    fn is_at_rest(&self) -> bool {
        let key = Key::new(Kind::Rest, "");
        self.facts.iter().all(|facts| facts[&key] == "true")
    }
}
