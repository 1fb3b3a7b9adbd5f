//! State machine of one connection to a remote node, from start to stop. Pure: connects, writes and
//! responses are effects, and their results return as events.
//!
//! ```text
//!   Idle ──start──► Calling ──line──► Greeting ──welcome──► Entering ──written──► Up
//!    ▲                │ ▲ (retried until the operation times out)                  │
//!    └──stop, loss────┴─┴──────────────────────────────────────────────────────────┘
//! ```
//!
//! A lost connection is reported immediately as a failed monitor; it is never reconnected
//! automatically. The policy engine decides whether to reconnect, from which node, and whether to
//! fence first.

use crate::clock::Mono;
use crate::executor::{Outcome, RunId};
use crate::rpc::CommandStamp;
use crate::terms::{ExecStatus, OcfExit, Verb};

use super::types::{AttemptId, ConnectionTask, Effect, Event, Now, RemoteEndpoint};

/// Delay between connection attempts, in milliseconds.
const RETRY_DELAY_MS: u64 = 500;

/// The connection to one remote node.
#[derive(Debug, Default)]
pub(super) struct Machine {
    state: State,
    last: AttemptId,
    next_poke: u64,
}

#[derive(Debug, Default)]
enum State {
    #[default]
    Idle,
    /// The connection was lost unexpectedly.
    Broken(String),
    Trying(PendingStart),
    Up(EstablishedConnection),
    /// The remote node has accepted a newer connection.
    Taken {
        by: CommandStamp,
        moving: bool,
    },
}

/// A start in progress.
#[derive(Debug)]
struct PendingStart {
    run: RunId,
    attempt: AttemptId,
    target: RemoteEndpoint,
    stamp: CommandStamp,
    begun: Mono,
    until: Mono,
    /// When to retry; `None` while an attempt is in progress.
    again: Option<Mono>,
    why: String,
}

#[derive(Debug)]
struct EstablishedConnection {
    attempt: AttemptId,
    stamp: CommandStamp,
    /// Whether the connection is migrating to another member, so that losing it is not a failure.
    moving: bool,
    pokes: Vec<PendingPing>,
}

#[derive(Debug)]
struct PendingPing {
    number: u64,
    run: RunId,
    begun: Mono,
    until: Mono,
}

impl Machine {
    /// Returns the established connection, if any.
    pub(super) fn established(&self) -> Option<AttemptId> {
        match &self.state {
            State::Up(up) => Some(up.attempt),
            _ => None,
        }
    }

    /// When [`Event::Tick`] is due.
    pub(super) fn next_wake(&self) -> Option<Mono> {
        match &self.state {
            State::Trying(it) => Some(it.again.map_or(it.until, |again| again.min(it.until))),
            State::Up(up) => up.pokes.iter().map(|poke| poke.until).min(),
            _ => None,
        }
    }

    /// Handles one event and appends the resulting effects to `effects`.
    pub(super) fn step(&mut self, now: Now, event: Event, effects: &mut Vec<Effect>) {
        match event {
            Event::Task(task) => self.on_task(now, task, effects),
            Event::Connected(attempt) => {
                if let State::Trying(it) = &self.state
                    && it.attempt == attempt
                {
                    effects.push(Effect::Greet(attempt, it.stamp));
                }
            }
            Event::Failed(attempt, why) => self.on_failed(now, attempt, why),
            Event::Welcomed(attempt, life) => {
                if let State::Trying(it) = &self.state
                    && it.attempt == attempt
                {
                    effects.push(Effect::Enter(attempt, it.stamp, life));
                }
            }
            Event::Entered(attempt, result) => self.on_recorded(now, attempt, result, effects),
            Event::Replaced(attempt, by) => self.on_replaced(now, attempt, by, effects),
            Event::Lost(attempt, why) => self.on_lost(now, attempt, &why, effects),
            Event::Poked(attempt, number) => self.on_pong(now, attempt, number, effects),
            Event::Tick => {}
        }
        self.tick(now, effects);
    }

    fn on_task(&mut self, now: Now, task: ConnectionTask, effects: &mut Vec<Effect>) {
        let run = task.run;
        match &task.task {
            Verb::Start | Verb::MigrateFrom => self.start(now, task, effects),
            Verb::Stop => {
                self.disconnect(effects);
                effects.push(Effect::End(run, Outcome::done(0)));
            }
            Verb::Monitor => self.monitor(now, task, effects),
            Verb::MigrateTo => {
                let outcome = match &mut self.state {
                    State::Up(up) => {
                        up.moving = true;
                        Outcome::done(0)
                    }
                    _ => error_outcome("there is no connection to migrate"),
                };
                effects.push(Effect::End(run, outcome));
            }
            // The policy engine decides which changes need a restart.
            Verb::Reload | Verb::ReloadAgent => effects.push(Effect::End(run, Outcome::done(0))),
            other => {
                let why = format!("a remote connection does not support the action `{other}`");
                let (status, rc) = (ExecStatus::NotSupported, OcfExit::UNIMPLEMENTED);
                effects.push(Effect::End(run, Outcome::failed(status, rc, why)));
            }
        }
    }

    fn start(&mut self, now: Now, task: ConnectionTask, effects: &mut Vec<Effect>) {
        self.disconnect(effects);
        let target = match task.target {
            Ok(target) => target,
            Err(why) => {
                let (status, rc) = (ExecStatus::Error, OcfExit::NOT_CONFIGURED);
                effects.push(Effect::End(task.run, Outcome::failed(status, rc, why)));
                return;
            }
        };
        self.last.0 += 1;
        effects.push(Effect::Call(self.last, target.clone()));
        self.state = State::Trying(PendingStart {
            run: task.run,
            attempt: self.last,
            target,
            stamp: task.stamp,
            begun: now,
            until: now.plus(task.timeout_ms),
            again: None,
            why: "no response".to_owned(),
        });
    }

    fn monitor(&mut self, now: Now, task: ConnectionTask, effects: &mut Vec<Effect>) {
        let outcome = match &mut self.state {
            State::Up(up) => {
                self.next_poke += 1;
                let poke = PendingPing {
                    number: self.next_poke,
                    run: task.run,
                    begun: now,
                    until: now.plus(task.timeout_ms),
                };
                effects.push(Effect::Poke(up.attempt, poke.number));
                up.pokes.push(poke);
                return;
            }
            State::Broken(why) if task.recurring => error_outcome(why),
            State::Taken { moving: true, .. } => Outcome::done(0),
            State::Taken { by, .. } if task.recurring => error_outcome(&format!(
                "the remote node has accepted a newer connection ({by})"
            )),
            _ => Outcome::done(OcfExit::NOT_RUNNING.0),
        };
        effects.push(Effect::End(task.run, outcome));
    }

    /// Closes the connection or aborts the attempt, on request.
    fn disconnect(&mut self, effects: &mut Vec<Effect>) {
        match std::mem::take(&mut self.state) {
            State::Trying(it) => {
                effects.push(Effect::HangUp(it.attempt));
                effects.push(Effect::End(
                    it.run,
                    error_outcome("the connection was stopped during the operation"),
                ));
            }
            State::Up(up) => {
                for poke in up.pokes {
                    let outcome = error_outcome("the connection was stopped during the operation");
                    effects.push(Effect::End(poke.run, outcome));
                }
                effects.push(Effect::HangUp(up.attempt));
                effects.push(Effect::Leave(up.stamp));
            }
            State::Idle | State::Broken(_) | State::Taken { .. } => {}
        }
    }

    fn on_failed(&mut self, now: Now, attempt: AttemptId, why: String) {
        if let State::Trying(it) = &mut self.state
            && it.attempt == attempt
        {
            it.why = why;
            it.again = Some(now.plus(RETRY_DELAY_MS));
        }
    }

    fn on_recorded(
        &mut self,
        now: Now,
        attempt: AttemptId,
        result: Result<(), String>,
        effects: &mut Vec<Effect>,
    ) {
        let it = match std::mem::take(&mut self.state) {
            State::Trying(it) if it.attempt == attempt => it,
            other => {
                self.state = other;
                return;
            }
        };
        let outcome = match result {
            Ok(()) => {
                self.state = State::Up(EstablishedConnection {
                    attempt,
                    stamp: it.stamp,
                    moving: false,
                    pokes: Vec::new(),
                });
                Outcome::done(0)
            }
            Err(why) => {
                effects.push(Effect::HangUp(attempt));
                error_outcome(&why)
            }
        };
        effects.push(Effect::End(it.run, with_run_time(outcome, it.begun, now)));
    }

    fn on_replaced(
        &mut self,
        now: Now,
        attempt: AttemptId,
        by: CommandStamp,
        effects: &mut Vec<Effect>,
    ) {
        match std::mem::take(&mut self.state) {
            State::Trying(it) if it.attempt == attempt => {
                let why = format!("the remote node has accepted a newer connection ({by})");
                effects.push(Effect::HangUp(attempt));
                effects.push(Effect::End(
                    it.run,
                    with_run_time(error_outcome(&why), it.begun, now),
                ));
            }
            State::Up(up) if up.attempt == attempt => {
                for poke in up.pokes {
                    let outcome = error_outcome("the connection was taken over");
                    effects.push(Effect::End(
                        poke.run,
                        with_run_time(outcome, poke.begun, now),
                    ));
                }
                let moving = up.moving;
                self.state = State::Taken { by, moving };
                effects.push(Effect::HangUp(attempt));
                if !moving {
                    effects.push(Effect::Look);
                }
            }
            other => self.state = other,
        }
    }

    fn on_lost(&mut self, now: Now, attempt: AttemptId, why: &str, effects: &mut Vec<Effect>) {
        match std::mem::take(&mut self.state) {
            // Retry: the remote node may just have been restarted.
            State::Trying(it) if it.attempt == attempt => {
                effects.push(Effect::HangUp(attempt));
                self.state = State::Trying(it);
                self.on_failed(now, attempt, why.to_owned());
            }
            State::Up(up) if up.attempt == attempt => {
                let why = format!("the connection was lost: {why}");
                for poke in up.pokes {
                    let outcome = with_run_time(error_outcome(&why), poke.begun, now);
                    effects.push(Effect::End(poke.run, outcome));
                }
                self.state = State::Broken(why);
                effects.push(Effect::HangUp(attempt));
                effects.push(Effect::Leave(up.stamp));
                effects.push(Effect::Look);
            }
            other => self.state = other,
        }
    }

    fn on_pong(&mut self, now: Now, attempt: AttemptId, number: u64, effects: &mut Vec<Effect>) {
        let State::Up(up) = &mut self.state else {
            return;
        };
        if up.attempt != attempt {
            return;
        }
        // A response to a later ping also completes the earlier ones.
        let (answered, open) = std::mem::take(&mut up.pokes)
            .into_iter()
            .partition(|poke: &PendingPing| poke.number <= number);
        up.pokes = open;
        for poke in answered {
            let outcome = with_run_time(Outcome::done(0), poke.begun, now);
            effects.push(Effect::End(poke.run, outcome));
        }
    }

    fn tick(&mut self, now: Now, effects: &mut Vec<Effect>) {
        match &mut self.state {
            State::Trying(it) if it.until <= now => {
                let why = format!("failed to connect in time: {}", it.why);
                let outcome = Outcome::failed(ExecStatus::TimedOut, OcfExit::ERROR, why);
                effects.push(Effect::HangUp(it.attempt));
                effects.push(Effect::End(it.run, with_run_time(outcome, it.begun, now)));
                self.state = State::Idle;
            }
            State::Trying(it) if it.again.is_some_and(|again| again <= now) => {
                self.last.0 += 1;
                it.attempt = self.last;
                it.again = None;
                effects.push(Effect::Call(it.attempt, it.target.clone()));
            }
            State::Up(up) => {
                let (late, open) = std::mem::take(&mut up.pokes)
                    .into_iter()
                    .partition(|poke: &PendingPing| poke.until <= now);
                up.pokes = open;
                let late: Vec<PendingPing> = late;
                for poke in late {
                    let why = "the remote node did not respond in time";
                    let outcome = Outcome::failed(ExecStatus::TimedOut, OcfExit::ERROR, why);
                    effects.push(Effect::End(
                        poke.run,
                        with_run_time(outcome, poke.begun, now),
                    ));
                }
            }
            _ => {}
        }
    }
}

fn error_outcome(why: &str) -> Outcome {
    Outcome::failed(ExecStatus::Error, OcfExit::ERROR, why)
}

fn with_run_time(mut outcome: Outcome, begun: Mono, now: Mono) -> Outcome {
    outcome.run_ms = now.since(begun);
    outcome
}

#[cfg(test)]
mod tests {
    use super::*;

    fn task(run: u64, name: &str, recurring: bool) -> Event {
        Event::Task(ConnectionTask {
            run: RunId(run),
            task: name.into(),
            recurring,
            stamp: CommandStamp {
                action: i64::try_from(run).expect("small"),
                ..CommandStamp::default()
            },
            target: Ok(target()),
            timeout_ms: 2_000,
        })
    }

    fn target() -> RemoteEndpoint {
        RemoteEndpoint {
            server: "r".into(),
            port: 3121,
            launched: false,
        }
    }

    /// Test harness that renders each effect as a string.
    #[derive(Default)]
    struct Lab {
        machine: Machine,
        now: u64,
    }

    impl Lab {
        fn step(&mut self, event: Event) -> Vec<String> {
            let mut effects = Vec::new();
            self.machine.step(Mono(self.now), event, &mut effects);
            let word = |effect: Effect| match effect {
                Effect::End(run, it) => format!("end {} {} {}", run.0, it.status.code(), it.rc.0),
                Effect::Call(attempt, _) => format!("call {}", attempt.0),
                Effect::Greet(attempt, _) => format!("greet {}", attempt.0),
                Effect::Enter(attempt, _, life) => format!("enter {} {life}", attempt.0),
                Effect::HangUp(attempt) => format!("hang up {}", attempt.0),
                Effect::Poke(_, number) => format!("poke {number}"),
                Effect::Leave(_) => "leave".into(),
                Effect::Look => "look".into(),
            };
            effects.into_iter().map(word).collect()
        }

        fn up() -> Self {
            let mut lab = Self::default();
            let at = AttemptId(1);
            assert_eq!(lab.step(task(1, "start", false)), ["call 1"]);
            assert_eq!(lab.step(Event::Connected(at)), ["greet 1"]);
            assert_eq!(lab.step(Event::Welcomed(at, 7)), ["enter 1 7"]);
            assert_eq!(lab.step(Event::Entered(at, Ok(()))), ["end 1 0 0"]);
            lab
        }
    }

    #[test]
    fn start_is_retried_until_it_times_out() {
        let mut lab = Lab::default();
        assert_eq!(lab.step(task(1, "start", false)), ["call 1"]);
        assert!(
            lab.step(Event::Failed(AttemptId(1), "refused".into()))
                .is_empty()
        );
        lab.now = 500;
        assert_eq!(lab.step(Event::Tick), ["call 2"]);
        // Late events from the first attempt are ignored.
        assert!(lab.step(Event::Connected(AttemptId(1))).is_empty());
        assert_eq!(lab.step(Event::Connected(AttemptId(2))), ["greet 2"]);
        lab.now = 2_000;
        assert_eq!(lab.step(Event::Tick), ["hang up 2", "end 1 2 1"]);
        assert_eq!(lab.step(task(2, "monitor", false)), ["end 2 0 7"]);
    }

    #[test]
    fn lost_connection_fails_the_monitor_immediately() {
        let mut lab = Lab::up();
        assert_eq!(lab.step(task(2, "monitor", true)), ["poke 1"]);
        let lost = lab.step(Event::Lost(AttemptId(1), "reset".into()));
        assert_eq!(lost, ["end 2 4 1", "hang up 1", "leave", "look"]);
        assert_eq!(lab.step(task(3, "monitor", true)), ["end 3 4 1"]);
        // A probe correctly reports that the connection is not running.
        assert_eq!(lab.step(task(4, "monitor", false)), ["end 4 0 7"]);
        assert_eq!(lab.step(task(5, "stop", false)), ["end 5 0 0"]);
    }

    #[test]
    fn monitor_completes_on_response_or_timeout() {
        let mut lab = Lab::up();
        assert_eq!(lab.step(task(2, "monitor", true)), ["poke 1"]);
        assert_eq!(lab.step(Event::Poked(AttemptId(1), 1)), ["end 2 0 0"]);
        assert_eq!(lab.step(task(3, "monitor", true)), ["poke 2"]);
        lab.now = 2_000;
        assert_eq!(lab.step(Event::Tick), ["end 3 2 1"]);
    }

    #[test]
    fn migrating_a_connection_away_is_not_a_failure() {
        let by = CommandStamp {
            action: 9,
            ..CommandStamp::default()
        };
        let mut lab = Lab::up();
        assert_eq!(lab.step(task(2, "migrate_to", false)), ["end 2 0 0"]);
        assert_eq!(lab.step(Event::Replaced(AttemptId(1), by)), ["hang up 1"]);
        assert_eq!(lab.step(task(3, "monitor", true)), ["end 3 0 0"]);
        assert_eq!(lab.step(task(4, "stop", false)), ["end 4 0 0"]);

        let mut deposed = Lab::up();
        let replaced = deposed.step(Event::Replaced(AttemptId(1), by));
        assert_eq!(replaced, ["hang up 1", "look"]);
        assert_eq!(deposed.step(task(3, "monitor", true)), ["end 3 4 1"]);
    }

    #[test]
    fn stop_closes_the_connection_in_any_state() {
        let mut lab = Lab::up();
        let stopped = lab.step(task(2, "stop", false));
        assert_eq!(stopped, ["hang up 1", "leave", "end 2 0 0"]);
        assert_eq!(lab.step(task(3, "start", false)), ["call 2"]);
        let stopped = lab.step(task(4, "stop", false));
        assert_eq!(stopped, ["hang up 2", "end 3 4 1", "end 4 0 0"]);
    }

    #[test]
    fn deposed_host_cannot_connect() {
        let mut lab = Lab::default();
        lab.step(task(1, "start", false));
        lab.step(Event::Connected(AttemptId(1)));
        let refused = lab.step(Event::Replaced(AttemptId(1), CommandStamp::default()));
        assert_eq!(refused, ["hang up 1", "end 1 4 1"]);
        assert_eq!(lab.machine.established(), None);
    }
}
