//! Fault scripts: the faults and operator commands of a run, in a text form that still means the
//! same when the simulated code has changed.
//!
//! ```text
//! scenario generated
//! seed 17                       # selects the cluster, its workload and its clocks
//! burst Anything 640 41000      # mix, delay after the cluster has settled, duration
//! 1200 Kill 2 3400 9812731      # time in the burst, action, node, duration, seed of its details
//! loss 5521                     # a node is lost permanently
//! ```

use std::fmt;
use std::str::FromStr;

use serde::de::DeserializeOwned;

use super::faults::{Fault, FaultMix};
use super::operator::OperatorCommand;
use super::scenario::Scenario;

/// Everything that happens to a cluster from outside.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Script {
    pub(super) scenario: Scenario,
    pub(super) seed: u64,
    pub(super) bursts: Vec<BurstScript>,
    /// The seed of the permanent loss that ends the run, if there is one.
    pub(super) loss: Option<u64>,
}

/// One burst of faults.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct BurstScript {
    pub(super) mix: FaultMix,
    pub(super) delay_ms: u64,
    pub(super) duration_ms: u64,
    pub(super) steps: Vec<Step>,
}

/// One fault or command.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Step {
    pub(super) at_ms: u64,
    pub(super) action: Action,
    /// The index of the node that is hit, or that runs the command.
    pub(super) node: usize,
    pub(super) duration_ms: u64,
    pub(super) seed: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, serde::Deserialize)]
#[serde(untagged)]
pub(super) enum Action {
    Fault(Fault),
    Command(OperatorCommand),
}

impl fmt::Display for Script {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "scenario {}\nseed {}", self.scenario.name, self.seed)?;
        for burst in &self.bursts {
            writeln!(
                f,
                "burst {:?} {} {}",
                burst.mix, burst.delay_ms, burst.duration_ms
            )?;
            for step in &burst.steps {
                let action: &dyn fmt::Debug = match &step.action {
                    Action::Fault(fault) => fault,
                    Action::Command(command) => command,
                };
                let (at, node, duration) = (step.at_ms, step.node + 1, step.duration_ms);
                writeln!(f, "{at} {action:?} {node} {duration} {}", step.seed)?;
            }
        }
        self.loss.map_or(Ok(()), |seed| writeln!(f, "loss {seed}"))
    }
}

fn variant<T: DeserializeOwned>(name: &str) -> Option<T> {
    serde_json::from_value(name.into()).ok()
}

impl Script {
    pub(super) fn new(scenario: Scenario, seed: u64) -> Self {
        Self {
            scenario,
            seed,
            bursts: Vec::new(),
            loss: None,
        }
    }

    fn read_line(&mut self, words: &[&str]) -> Option<()> {
        match *words {
            [] => {}
            ["scenario", name] => self.scenario = Scenario::named(name)?,
            ["seed", seed] => self.seed = seed.parse().ok()?,
            ["loss", seed] => self.loss = Some(seed.parse().ok()?),
            ["burst", mix, delay, duration] => self.bursts.push(BurstScript {
                mix: variant(mix)?,
                delay_ms: delay.parse().ok()?,
                duration_ms: duration.parse().ok()?,
                steps: Vec::new(),
            }),
            [at, action, node, duration, seed] => self.bursts.last_mut()?.steps.push(Step {
                at_ms: at.parse().ok()?,
                action: variant(action)?,
                node: node.parse::<usize>().ok()?.checked_sub(1)?,
                duration_ms: duration.parse().ok()?,
                seed: seed.parse().ok()?,
            }),
            _ => return None,
        }
        Some(())
    }
}

impl FromStr for Script {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut script = Self::new(super::GENERATED, 0);
        for (number, line) in (1..).zip(text.lines()) {
            let words = line
                .split('#')
                .next()
                .unwrap_or_default()
                .split_whitespace();
            script
                .read_line(&words.collect::<Vec<_>>())
                .ok_or_else(|| {
                    format!("line {number} is not a scenario, seed, burst, step or loss: {line}")
                })?;
        }
        Ok(script)
    }
}

#[cfg(test)]
mod tests {
    use super::super::{GENERATED, Source, simulate};
    use super::*;

    #[test]
    fn saved_script_repeats_its_run() {
        let (report, script) = simulate(Source::Seed(2, GENERATED, 0), false);
        assert!(script.bursts[0].steps.len() > 3, "{script}");
        let saved: Script = script.to_string().parse().unwrap();
        assert_eq!(saved, script);
        assert_eq!(
            simulate(Source::Script(saved, 0), false).0.digest,
            report.digest
        );
    }

    #[test]
    fn error_names_the_line() {
        let error = "burst Anything 0 9\n5 Kil 1 0 0"
            .parse::<Script>()
            .unwrap_err();
        assert!(error.starts_with("line 2 "), "{error}");
    }
}
