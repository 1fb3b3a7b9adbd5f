//! Forecast: simulates the cluster's transitions on a copy of the CIB until it converges.
//!
//! Inputs: the current CIB, the changed CIB and the time.
//! Outputs: the ordered actions, the final placement, the expected downtime and warnings for the
//! operator.
//! Side effects: none; pure. Uses the coordinator's policy engine and the simulator's execution.

mod converge;
mod drill;
mod drill_text;
mod durations;
mod guard_rails;
mod objects;
mod outage;
mod single_point;
mod text;

pub use converge::{Round, Standing, play, standing};
pub use drill::{Failure, Fate, Verdict, drill};
pub use drill_text::{away, fate_text, list};
pub(crate) use guard_rails::Rail;
pub use objects::Object;
pub use outage::Interruption;
pub use single_point::{Prospect, each_loss, single_failures, single_losses};
pub use text::{as_json, as_text};

use durations::Times;
use objects::objects;
use outage::interruptions;

use crate::{
    policy::Input,
    simulate,
    xml::{Element, digest},
};

/// Predicted effect of a configuration change.
#[derive(Debug, Clone, PartialEq)]
pub struct Forecast {
    /// Changed configuration objects.
    pub(crate) objects: Vec<Object>,
    /// Summary lines of the transitions, in order.
    pub(crate) deeds: Vec<String>,
    /// Number of actions.
    pub(crate) actions: usize,
    /// Expected downtime.
    pub interruptions: Vec<Interruption>,
    /// Warnings for the operator.
    pub rails: Vec<Rail>,
    /// Whether the cluster converges.
    pub(crate) settles: bool,
    /// Number of actions that are due even without the change.
    pub(crate) due_anyway: usize,
}

impl Forecast {
    /// Returns a digest of the actions and warnings, ignoring durations.
    pub fn digest(&self) -> String {
        let rails = self.rails.iter().map(ToString::to_string);
        let said: Vec<String> = self.deeds.iter().cloned().chain(rails).collect();
        digest::bytes(format!("{said:?}{}", self.settles).as_bytes())
    }
}

/// Forecasts the effect of applying `steps` to `old`, letting the cluster converge after each step.
pub fn forecast(
    old: &Element,
    steps: &[Element],
    input: &Input,
) -> Result<Forecast, simulate::Error> {
    let (first, rest) = steps.split_first().unwrap_or((old, &[]));
    let new = rest.last().unwrap_or(first);
    let patch = crate::cib::patch::diff(old, new);
    let (without, mut with) = (play(old, input)?, play(first, input)?);
    for step in rest {
        with = with.then(step, input)?;
    }
    let times = Times::of(old);
    let deeds = with.rounds.iter().flat_map(|round| round.deeds());
    Ok(Forecast {
        objects: objects(&patch, old, new),
        deeds: deeds.collect(),
        actions: with.actions(),
        interruptions: interruptions(&without.standing, &with.rounds, &times),
        rails: guard_rails::newly(&without, &with, new),
        settles: with.settled,
        due_anyway: without.actions(),
    })
}

#[cfg(test)]
mod tests;
