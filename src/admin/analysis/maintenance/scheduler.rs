//! Grants turns and ends their phases. It measures time on the leader's monotonic clock, and starts
//! from the record, so a new leader continues the round with fresh timers.

use std::collections::BTreeMap;

use super::progress::Delay;
use super::survey::{Survey, down_services};
use crate::clock::Mono;
use crate::ops::maintenance::{Aftermath, Phase, Round, Turn};
use crate::ops::plan::describe_remaining_actions;
use crate::terms::span;

/// How long a node with services waits for requests of other nodes, which may be idle.
const GATHER_MS: u64 = 10_000;
/// How long an idle cluster may be in a wrong state. Agents set promotion scores in their monitors.
const STUCK_MS: u64 = 30_000;
/// The same while bans are in place, which may be the cause.
const STUCK_WITH_BANS_MS: u64 = 3_000;
/// Limits the texts in the record.
const MAX_TEXT_CHARS: usize = 300;

/// Measures for how long a value has been the same.
#[derive(Debug)]
struct Stopwatch<T>(Option<(T, Mono)>);

impl<T> Default for Stopwatch<T> {
    fn default() -> Self {
        Self(None)
    }
}

impl<T: PartialEq> Stopwatch<T> {
    fn elapsed_ms(&mut self, value: T, now: Mono) -> u64 {
        self.0.take_if(|it| it.0 != value);
        now.since(self.0.get_or_insert((value, now)).1)
    }
}

/// Measures for how long a phase has been stuck. A retry only pauses it, if the same cause returns.
#[derive(Debug, Default)]
struct StuckTimer {
    phase: Option<(String, Phase)>,
    cause: String,
    total_ms: u64,
    /// The previous step, if the phase was stuck then.
    stuck_at: Option<Mono>,
}

impl StuckTimer {
    fn observe(&mut self, phase: &(String, Phase), cause: Option<&str>, now: Mono) -> u64 {
        let previous = self.stuck_at.take();
        let Some(cause) = cause else { return 0 };
        let is_same =
            self.phase.as_ref() == Some(phase) && (previous.is_some() || self.cause == cause);
        let total_ms = match is_same {
            true => self.total_ms + previous.map_or(0, |at| now.since(at)),
            false => 0,
        };
        *self = Self {
            phase: Some(phase.clone()),
            cause: cause.to_owned(),
            total_ms,
            stuck_at: Some(now),
        };
        total_ms
    }
}

/// The leader's timers.
#[derive(Debug, Default)]
pub struct TurnScheduler {
    newest_request: Stopwatch<String>,
    phase: Stopwatch<(String, Phase)>,
    stuck: StuckTimer,
}

fn shorten(text: &str) -> String {
    text.chars().take(MAX_TEXT_CHARS).collect()
}

impl TurnScheduler {
    /// Makes the transitions that are due.
    pub fn step(&mut self, round: &mut Round, survey: &Survey<'_>, now: Mono) {
        round.waiting.retain(|it| survey.is_online(&it.node));
        let is_member = |name: &str| survey.cluster.members.iter().any(|it| it.name == name);
        round.finished.retain(|node, _| is_member(node));
        round.turn.take_if(|it| !is_member(&it.request.node));
        match round.turn.clone() {
            Some(turn) => self.advance(round, &turn, survey, now),
            None => self.grant(round, survey, now),
        }
    }

    /// Gives the turn to the node with the fewest services that the cluster can spare.
    fn grant(&mut self, round: &mut Round, survey: &Survey<'_>, now: Mono) {
        let Some(newest) = round.waiting.last() else {
            return;
        };
        let is_gathering = self.newest_request.elapsed_ms(newest.id.clone(), now) < GATHER_MS
            && round.halt.is_none()
            && survey.cluster.members.iter().any(|it| {
                let name = it.name.as_str();
                it.role.runs_resources() && !round.is_waiting(name) && !round.is_done(name)
            });
        let busy = describe_remaining_actions(survey.cib);
        let load = |at: usize| survey.interrupted_by(&round.waiting[at].node).len();
        let mut order = Vec::from_iter((0..round.waiting.len()).map(|at| (load(at), at)));
        order.sort_unstable();
        for (load, at) in order {
            let request = &mut round.waiting[at];
            let obstacle = (busy.as_ref().map(|it| format!("the cluster is busy: {it}")))
                .or_else(|| survey.obstacle(&request.node))
                .or_else(|| (load > 0 && is_gathering).then(|| "idle nodes may go first".into()));
            match obstacle {
                Some(why) => request.awaits = shorten(&why),
                None => return begin_turn(round, at, survey),
            }
        }
    }

    fn advance(&mut self, round: &mut Round, turn: &Turn, survey: &Survey<'_>, now: Mono) {
        let (node, key) = (
            &turn.request.node,
            (turn.request.id.clone(), turn.phase.clone()),
        );
        let lost = survey.lost_nodes();
        let delay = match &turn.phase {
            // Nothing has been done to the node, so the others go on.
            Phase::Draining(_) | Phase::Drained if !survey.is_online(node) => {
                return round.abandon(node);
            }
            // The command may be the cause, so it must not run on the others.
            Phase::Running if lost.contains(node) => {
                return round.fail("the node was lost during the command", Aftermath::Drained);
            }
            // It may be about to rejoin.
            Phase::Rebooting(_) | Phase::Returning if lost.contains(node) => {
                Some(Delay::Stuck("the node was lost after the command".into()))
            }
            Phase::Draining(_) => survey.drain_delay(turn),
            Phase::Returning => survey.return_delay(turn),
            Phase::Drained | Phase::Running | Phase::Rebooting(_) => {
                Some(Delay::Busy(String::new()))
            }
        };
        let cause = match &delay {
            Some(Delay::Stuck(why)) => Some(why.as_str()),
            _ => None,
        };
        let stuck_ms = self.stuck.observe(&key, cause, now);
        let is_overdue = self.phase.elapsed_ms(key, now) >= turn.request.timeout_ms;
        let has_bans = matches!(&turn.phase, Phase::Draining(bans) if !bans.is_empty());
        if has_bans && (delay.is_none() || stuck_ms >= STUCK_WITH_BANS_MS || !lost.is_empty()) {
            return round.enter(Phase::Draining(Vec::new()));
        }
        match delay {
            None if turn.phase == Phase::Returning => round.finish(survey.facts.now_s),
            None => round.enter(Phase::Drained),
            Some(Delay::Stuck(why)) if stuck_ms >= STUCK_MS => {
                round.fail(&shorten(&why), aftermath(&turn.phase));
            }
            Some(Delay::Busy(why) | Delay::Stuck(why)) if is_overdue => time_out(round, turn, &why),
            Some(Delay::Busy(why) | Delay::Stuck(why)) => {
                (round.turn.iter_mut()).for_each(|it| it.request.awaits = shorten(&why));
            }
        }
    }
}

fn begin_turn(round: &mut Round, at: usize, survey: &Survey<'_>) {
    let bans = survey.choose_bans(round, &round.waiting[at].node);
    round.turn = Some(Turn {
        request: round.waiting.remove(at),
        phase: Phase::Draining(bans),
        began_s: survey.facts.now_s,
        already_down: (down_services(&survey.facts, &survey.services).cloned()).collect(),
        outages: BTreeMap::new(),
    });
    let turns = round.turn.iter_mut().map(|it| &mut it.request);
    turns
        .chain(&mut round.waiting)
        .for_each(|it| it.awaits.clear());
}

fn time_out(round: &mut Round, turn: &Turn, awaited: &str) {
    let limit = span::readable(turn.request.timeout_ms);
    let mut why = format!("still {} after {limit}", turn.phase.as_str());
    if !awaited.is_empty() {
        why += &format!(": {}", shorten(awaited));
    }
    round.fail(&why, aftermath(&turn.phase));
}

/// A node stays drained if its command or its reboot has not been seen to end.
fn aftermath(failed_in: &Phase) -> Aftermath {
    match failed_in {
        Phase::Running | Phase::Rebooting(_) => Aftermath::Drained,
        Phase::Draining(_) | Phase::Drained | Phase::Returning => Aftermath::InService,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retries_do_not_hide_a_cause_that_returns() {
        let (mut timer, phase) = (StuckTimer::default(), ("a".to_owned(), Phase::Returning));
        let (start, score) = (Some("failed start"), Some("no score"));
        let steps = [
            (0, start),
            (15, start),
            (16, None),
            (60, start),
            (75, start),
            (76, None),
            (77, score),
        ];
        let stuck_s = steps.map(|(s, cause)| timer.observe(&phase, cause, Mono(s * 1000)) / 1000);
        assert_eq!(stuck_s, [0, 15, 0, 15, 30, 0, 0]);
    }
}
