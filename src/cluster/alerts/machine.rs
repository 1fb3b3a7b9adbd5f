//! Alert dispatch state machine. Each receiver (a recipient of one alert) gets one event at a time,
//! in order; receivers do not block each other.

use std::collections::{BTreeMap, VecDeque};

use super::config::receivers;
use super::environment;
use super::types::{AlertCall, AlertEvent, Effect, Event};
use crate::cib::Cib;

/// Maximum number of queued calls per receiver. On overflow the oldest call is dropped, since newer
/// calls reflect the current state.
const MAX_QUEUED_CALLS: usize = 200;

/// Alert dispatcher of one node.
#[derive(Debug, Default)]
pub struct AlertDispatcher {
    cib: Option<Cib>,
    /// Receivers with a running agent, and their queued calls.
    running: BTreeMap<String, VecDeque<AlertCall>>,
    /// Longest call timeout of each running receiver.
    timeouts: BTreeMap<String, u64>,
    sequence: u64,
}

impl AlertDispatcher {
    /// Returns the longest timeout of all running and queued calls.
    pub fn longest_timeout_ms(&self) -> u64 {
        self.timeouts.values().copied().max().unwrap_or(0)
    }

    /// Whether no call is running or queued.
    pub fn is_idle(&self) -> bool {
        self.running.is_empty()
    }

    /// Handles one event.
    pub fn step(&mut self, event: Event, effects: &mut Vec<Effect>) {
        match event {
            Event::Configured(cib) => self.cib = Some(cib),
            Event::Raised(event) => self.on_alert_event(&event, effects),
            Event::Ended(receiver) => {
                let Some(waiting) = self.running.get_mut(&receiver) else {
                    return;
                };
                match waiting.pop_front() {
                    Some(next) => effects.push(Effect::Run(next)),
                    None => {
                        self.running.remove(&receiver);
                        self.timeouts.remove(&receiver);
                    }
                }
            }
        }
    }

    fn on_alert_event(&mut self, event: &AlertEvent, effects: &mut Vec<Effect>) {
        let Some(cib) = &self.cib else { return };
        let receivers = receivers(cib, &event.at).into_iter();
        for receiver in receivers.filter(|receiver| receiver.select.matches(&event.what)) {
            self.sequence += 1;
            let call = environment::build_call(&receiver, event, self.sequence);
            let longest = self.timeouts.entry(receiver.id.clone()).or_default();
            *longest = receiver.timeout_ms.max(*longest);
            let Some(waiting) = self.running.get_mut(&receiver.id) else {
                self.running.insert(receiver.id.clone(), VecDeque::new());
                effects.push(Effect::Run(call));
                continue;
            };
            if waiting.len() == MAX_QUEUED_CALLS {
                waiting.pop_front();
                effects.push(Effect::Dropped(receiver.id.clone()));
            }
            waiting.push_back(call);
        }
    }
}

#[cfg(test)]
mod tests;
