//! State machine of one connection to a remote node, from start to stop. Pure: connects, writes and
//! responses are effects, and their results return as events.
//!
//! ```text
//!   Idle ──start──► Connecting ──accepted, and recorded in the CIB──► Up ──┬──► Broken (lost)
//!    ▲               (retried until the operation times out)               └──► Migrated or Replaced
//!    └──stop, from any state
//! ```
//!
//! A lost connection is reported immediately as a failed monitor; it is never reconnected
//! automatically. The policy engine decides whether to reconnect, from which node, and whether to
//! fence first. A connection that another member has taken over is not a failure, which would get
//! the healthy remote node fenced: its history on this member is deleted instead.

use crate::clock::Mono;
use crate::executor::{Outcome, RunId};
use crate::rpc::CommandStamp;
use crate::terms::{ExecStatus, OcfExit, Verb};

use super::types::{AttemptId, ConnectionTask, Effect, Event, Now, RemoteEndpoint};

/// Delay between connection attempts, in milliseconds.
const RETRY_DELAY_MS: u64 = 500;

/// The connection to one remote node.
#[derive(Debug, Default)]
pub(crate) struct Machine {
    state: State,
    last: AttemptId,
    next_ping: u64,
}

#[derive(Debug, Default)]
enum State {
    #[default]
    Idle,
    /// The connection was lost unexpectedly.
    Broken(String),
    Connecting(PendingStart),
    Up(EstablishedConnection),
    /// Another member has connected as the second step of a migration. A stop follows.
    Migrated,
    /// Another member has connected without waiting for this one, which is about to be fenced.
    Replaced,
}

/// A start in progress.
#[derive(Debug)]
struct PendingStart {
    run: RunId,
    attempt: AttemptId,
    target: RemoteEndpoint,
    stamp: CommandStamp,
    started_at: Mono,
    deadline: Mono,
    /// When to retry; `None` while an attempt is in progress.
    retry_at: Option<Mono>,
    why: String,
}

#[derive(Debug)]
struct EstablishedConnection {
    attempt: AttemptId,
    stamp: CommandStamp,
    /// Whether the connection is migrating to another member, so that losing it is not a failure.
    is_migrating: bool,
    pings: Vec<PendingPing>,
}

#[derive(Debug)]
struct PendingPing {
    number: u64,
    run: RunId,
    started_at: Mono,
    deadline: Mono,
}

impl Machine {
    /// Returns the established connection, if any.
    pub(crate) fn established(&self) -> Option<AttemptId> {
        match &self.state {
            State::Up(up) => Some(up.attempt),
            _ => None,
        }
    }

    /// When [`Event::Tick`] is due.
    pub(crate) fn next_wake(&self) -> Option<Mono> {
        match &self.state {
            State::Connecting(it) => Some(
                it.retry_at
                    .map_or(it.deadline, |retry_at| retry_at.min(it.deadline)),
            ),
            State::Up(up) => up.pings.iter().map(|ping| ping.deadline).min(),
            _ => None,
        }
    }

    /// Handles one event and appends the resulting effects to `effects`. `recorded` is the stamp of
    /// the current connection according to the CIB.
    pub(crate) fn step(
        &mut self,
        now: Now,
        recorded: Option<CommandStamp>,
        event: Event,
        effects: &mut Vec<Effect>,
    ) {
        // The remote node's own notice may be lost, or arrive after the CIB has rejected a write.
        if let State::Up(up) = &self.state
            && let Some(by) = recorded.filter(|by| *by > up.stamp)
        {
            self.on_replaced(now, up.attempt, by, effects);
        }
        match event {
            Event::Task(task) => self.on_task(now, task, effects),
            Event::Connected(attempt) => {
                if let State::Connecting(it) = &self.state
                    && it.attempt == attempt
                {
                    effects.push(Effect::SendHello(attempt, it.stamp));
                }
            }
            Event::Failed(attempt, why) => self.on_failed(now, attempt, why),
            Event::Accepted(attempt, incarnation) => {
                if let State::Connecting(it) = &self.state
                    && it.attempt == attempt
                {
                    effects.push(Effect::RecordConnect(attempt, it.stamp, incarnation));
                }
            }
            Event::Recorded(attempt, result) => self.on_recorded(now, attempt, result, effects),
            Event::Replaced(attempt, by) => self.on_replaced(now, attempt, by, effects),
            Event::Lost(attempt, why) => self.on_lost(now, attempt, &why, effects),
            Event::Pong(attempt, number) => self.on_pong(now, attempt, number, effects),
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
                effects.push(Effect::Complete(run, Outcome::done(0)));
            }
            Verb::Monitor => self.monitor(now, task, effects),
            Verb::MigrateTo => {
                let outcome = match &mut self.state {
                    State::Up(up) => {
                        up.is_migrating = true;
                        Outcome::done(0)
                    }
                    _ => error_outcome("there is no connection to migrate"),
                };
                effects.push(Effect::Complete(run, outcome));
            }
            // The policy engine decides which changes need a restart.
            Verb::Reload | Verb::ReloadAgent => {
                effects.push(Effect::Complete(run, Outcome::done(0)))
            }
            other => {
                let why = format!("a remote connection does not support the action `{other}`");
                let (status, rc) = (ExecStatus::NotSupported, OcfExit::UNIMPLEMENTED);
                effects.push(Effect::Complete(run, Outcome::failed(status, rc, why)));
            }
        }
    }

    fn start(&mut self, now: Now, task: ConnectionTask, effects: &mut Vec<Effect>) {
        self.disconnect(effects);
        let target = match task.target {
            Ok(target) => target,
            Err(why) => {
                let (status, rc) = (ExecStatus::Error, OcfExit::NOT_CONFIGURED);
                effects.push(Effect::Complete(task.run, Outcome::failed(status, rc, why)));
                return;
            }
        };
        self.last.0 += 1;
        effects.push(Effect::Connect(self.last, target.clone()));
        self.state = State::Connecting(PendingStart {
            run: task.run,
            attempt: self.last,
            target,
            stamp: task.stamp,
            started_at: now,
            deadline: now.plus(task.timeout_ms),
            retry_at: None,
            why: "no response".to_owned(),
        });
    }

    fn monitor(&mut self, now: Now, task: ConnectionTask, effects: &mut Vec<Effect>) {
        let outcome = match &mut self.state {
            State::Up(up) => {
                // A probe means that the migration's history is gone, so no stop will follow.
                up.is_migrating &= task.recurring;
                self.next_ping += 1;
                let ping = PendingPing {
                    number: self.next_ping,
                    run: task.run,
                    started_at: now,
                    deadline: now.plus(task.timeout_ms),
                };
                effects.push(Effect::Ping(up.attempt, ping.number));
                up.pings.push(ping);
                return;
            }
            State::Broken(why) if task.recurring => error_outcome(why),
            State::Migrated if task.recurring => Outcome::done(0),
            // The deletion ends the recurring monitor, which would otherwise fail.
            State::Migrated => {
                self.state = State::Replaced;
                let stopped = Outcome::done(OcfExit::NOT_RUNNING.0);
                effects.extend([Effect::Complete(task.run, stopped), Effect::DeleteHistory]);
                return;
            }
            // This monitor has outlived the deletion of the history, so repeat that.
            State::Replaced if task.recurring => {
                effects.push(Effect::Complete(task.run, Outcome::done(0)));
                effects.push(Effect::DeleteHistory);
                return;
            }
            // After the probe, a monitor for the stopped role may follow.
            State::Replaced => {
                self.state = State::Idle;
                Outcome::done(OcfExit::NOT_RUNNING.0)
            }
            _ => Outcome::done(OcfExit::NOT_RUNNING.0),
        };
        effects.push(Effect::Complete(task.run, outcome));
    }

    /// Closes the connection or aborts the attempt, on request.
    fn disconnect(&mut self, effects: &mut Vec<Effect>) {
        match std::mem::take(&mut self.state) {
            State::Connecting(it) => {
                effects.push(Effect::Disconnect(it.attempt));
                effects.push(Effect::Complete(
                    it.run,
                    error_outcome("the connection was stopped during the operation"),
                ));
            }
            State::Up(up) => {
                for ping in up.pings {
                    let outcome = error_outcome("the connection was stopped during the operation");
                    effects.push(Effect::Complete(ping.run, outcome));
                }
                effects.push(Effect::Disconnect(up.attempt));
                effects.push(Effect::RecordDisconnect(up.stamp));
            }
            State::Idle | State::Broken(_) | State::Migrated | State::Replaced => {}
        }
    }

    fn on_failed(&mut self, now: Now, attempt: AttemptId, why: String) {
        if let State::Connecting(it) = &mut self.state
            && it.attempt == attempt
        {
            it.why = why;
            it.retry_at = Some(now.plus(RETRY_DELAY_MS));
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
            State::Connecting(it) if it.attempt == attempt => it,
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
                    is_migrating: false,
                    pings: Vec::new(),
                });
                Outcome::done(0)
            }
            Err(why) => {
                effects.push(Effect::Disconnect(attempt));
                error_outcome(&why)
            }
        };
        effects.push(Effect::Complete(
            it.run,
            with_run_time(outcome, it.started_at, now),
        ));
    }

    fn on_replaced(
        &mut self,
        now: Now,
        attempt: AttemptId,
        by: CommandStamp,
        effects: &mut Vec<Effect>,
    ) {
        match std::mem::take(&mut self.state) {
            State::Connecting(it) if it.attempt == attempt => {
                let why = format!("the remote node has accepted a newer connection ({by})");
                effects.push(Effect::Disconnect(attempt));
                effects.push(Effect::Complete(
                    it.run,
                    with_run_time(error_outcome(&why), it.started_at, now),
                ));
            }
            State::Up(up) if up.attempt == attempt => {
                for ping in up.pings {
                    effects.push(Effect::Complete(
                        ping.run,
                        with_run_time(Outcome::done(0), ping.started_at, now),
                    ));
                }
                effects.push(Effect::Disconnect(attempt));
                if up.is_migrating {
                    self.state = State::Migrated;
                } else {
                    self.state = State::Replaced;
                    effects.push(Effect::DeleteHistory);
                }
            }
            other => self.state = other,
        }
    }

    fn on_lost(&mut self, now: Now, attempt: AttemptId, why: &str, effects: &mut Vec<Effect>) {
        match std::mem::take(&mut self.state) {
            // Retry: the remote node may just have been restarted.
            State::Connecting(it) if it.attempt == attempt => {
                effects.push(Effect::Disconnect(attempt));
                self.state = State::Connecting(it);
                self.on_failed(now, attempt, why.to_owned());
            }
            State::Up(up) if up.attempt == attempt => {
                let why = format!("the connection was lost: {why}");
                for ping in up.pings {
                    let outcome = with_run_time(error_outcome(&why), ping.started_at, now);
                    effects.push(Effect::Complete(ping.run, outcome));
                }
                self.state = State::Broken(why);
                effects.push(Effect::Disconnect(attempt));
                effects.push(Effect::RecordDisconnect(up.stamp));
                effects.push(Effect::MonitorNow);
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
        let (answered, open) = std::mem::take(&mut up.pings)
            .into_iter()
            .partition(|ping: &PendingPing| ping.number <= number);
        up.pings = open;
        for ping in answered {
            let outcome = with_run_time(Outcome::done(0), ping.started_at, now);
            effects.push(Effect::Complete(ping.run, outcome));
        }
    }

    fn tick(&mut self, now: Now, effects: &mut Vec<Effect>) {
        match &mut self.state {
            State::Connecting(it) if it.deadline <= now => {
                let why = format!("failed to connect in time: {}", it.why);
                let outcome = Outcome::failed(ExecStatus::TimedOut, OcfExit::ERROR, why);
                effects.push(Effect::Disconnect(it.attempt));
                effects.push(Effect::Complete(
                    it.run,
                    with_run_time(outcome, it.started_at, now),
                ));
                self.state = State::Idle;
            }
            State::Connecting(it) if it.retry_at.is_some_and(|retry_at| retry_at <= now) => {
                self.last.0 += 1;
                it.attempt = self.last;
                it.retry_at = None;
                effects.push(Effect::Connect(it.attempt, it.target.clone()));
            }
            State::Up(up) => {
                let (late, open) = std::mem::take(&mut up.pings)
                    .into_iter()
                    .partition(|ping: &PendingPing| ping.deadline <= now);
                up.pings = open;
                let late: Vec<PendingPing> = late;
                for ping in late {
                    let why = "the remote node did not respond in time";
                    let outcome = Outcome::failed(ExecStatus::TimedOut, OcfExit::ERROR, why);
                    effects.push(Effect::Complete(
                        ping.run,
                        with_run_time(outcome, ping.started_at, now),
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

fn with_run_time(mut outcome: Outcome, started_at: Mono, now: Mono) -> Outcome {
    outcome.run_ms = now.since(started_at);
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
                action: i64::try_from(run).expect("the run ID fits in i64"),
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
    struct Harness {
        machine: Machine,
        now: u64,
        recorded: Option<CommandStamp>,
    }

    impl Harness {
        fn step(&mut self, event: Event) -> Vec<String> {
            let mut effects = Vec::new();
            self.machine
                .step(Mono(self.now), self.recorded, event, &mut effects);
            let message = |effect: Effect| match effect {
                Effect::Complete(run, it) => {
                    format!("complete {} {} {}", run.0, it.status.code(), it.rc.0)
                }
                Effect::Connect(attempt, _) => format!("connect {}", attempt.0),
                Effect::SendHello(attempt, _) => format!("hello {}", attempt.0),
                Effect::RecordConnect(attempt, _, incarnation) => {
                    format!("record {} {incarnation}", attempt.0)
                }
                Effect::Disconnect(attempt) => format!("disconnect {}", attempt.0),
                Effect::Ping(_, number) => format!("ping {number}"),
                Effect::RecordDisconnect(_) => "record end".into(),
                Effect::MonitorNow => "monitor".into(),
                Effect::DeleteHistory => "delete history".into(),
            };
            effects.into_iter().map(message).collect()
        }

        fn up() -> Self {
            let mut harness = Self::default();
            let at = AttemptId(1);
            assert_eq!(harness.step(task(1, "start", false)), ["connect 1"]);
            assert_eq!(harness.step(Event::Connected(at)), ["hello 1"]);
            assert_eq!(harness.step(Event::Accepted(at, 7)), ["record 1 7"]);
            assert_eq!(
                harness.step(Event::Recorded(at, Ok(()))),
                ["complete 1 0 0"]
            );
            harness
        }
    }

    #[test]
    fn start_is_retried_until_it_times_out() {
        let mut harness = Harness::default();
        assert_eq!(harness.step(task(1, "start", false)), ["connect 1"]);
        assert!(
            harness
                .step(Event::Failed(AttemptId(1), "refused".into()))
                .is_empty()
        );
        harness.now = 500;
        assert_eq!(harness.step(Event::Tick), ["connect 2"]);
        // Late events from the first attempt are ignored.
        assert!(harness.step(Event::Connected(AttemptId(1))).is_empty());
        assert_eq!(harness.step(Event::Connected(AttemptId(2))), ["hello 2"]);
        harness.now = 2_000;
        assert_eq!(
            harness.step(Event::Tick),
            ["disconnect 2", "complete 1 2 1"]
        );
        assert_eq!(harness.step(task(2, "monitor", false)), ["complete 2 0 7"]);
    }

    #[test]
    fn lost_connection_fails_the_monitor_immediately() {
        let mut harness = Harness::up();
        assert_eq!(harness.step(task(2, "monitor", true)), ["ping 1"]);
        let lost = harness.step(Event::Lost(AttemptId(1), "reset".into()));
        assert_eq!(
            lost,
            ["complete 2 4 1", "disconnect 1", "record end", "monitor"]
        );
        assert_eq!(harness.step(task(3, "monitor", true)), ["complete 3 4 1"]);
        // A probe correctly reports that the connection is not running.
        assert_eq!(harness.step(task(4, "monitor", false)), ["complete 4 0 7"]);
        assert_eq!(harness.step(task(5, "stop", false)), ["complete 5 0 0"]);
    }

    #[test]
    fn monitor_completes_on_response_or_timeout() {
        let mut harness = Harness::up();
        assert_eq!(harness.step(task(2, "monitor", true)), ["ping 1"]);
        assert_eq!(
            harness.step(Event::Pong(AttemptId(1), 1)),
            ["complete 2 0 0"]
        );
        assert_eq!(harness.step(task(3, "monitor", true)), ["ping 2"]);
        harness.now = 2_000;
        assert_eq!(harness.step(Event::Tick), ["complete 3 2 1"]);
    }

    #[test]
    fn migrating_a_connection_away_is_not_a_failure() {
        let by = CommandStamp {
            action: 9,
            ..CommandStamp::default()
        };
        let mut harness = Harness::up();
        assert_eq!(
            harness.step(task(2, "migrate_to", false)),
            ["complete 2 0 0"]
        );
        assert_eq!(
            harness.step(Event::Replaced(AttemptId(1), by)),
            ["disconnect 1"]
        );
        assert_eq!(harness.step(task(3, "monitor", true)), ["complete 3 0 0"]);
        assert_eq!(harness.step(task(4, "stop", false)), ["complete 4 0 0"]);
    }

    #[test]
    fn probe_during_a_migration_does_not_leave_the_source_active() {
        let replaced = Event::Replaced(AttemptId(1), CommandStamp::default());
        let (mut late, mut early) = (Harness::up(), Harness::up());
        late.step(task(2, "migrate_to", false));
        late.step(replaced.clone());
        assert_eq!(
            late.step(task(3, "monitor", false)),
            ["complete 3 0 7", "delete history"]
        );
        assert_eq!(late.step(task(4, "monitor", false)), ["complete 4 0 7"]);

        early.step(task(2, "migrate_to", false));
        early.step(task(3, "monitor", false));
        early.step(Event::Pong(AttemptId(1), 1));
        assert_eq!(early.step(replaced), ["disconnect 1", "delete history"]);
    }

    #[test]
    fn replaced_connection_is_deleted_from_the_history_and_never_fails() {
        let mut deposed = Harness::up();
        assert_eq!(deposed.step(task(2, "monitor", true)), ["ping 1"]);
        let replaced = deposed.step(Event::Replaced(AttemptId(1), CommandStamp::default()));
        assert_eq!(
            replaced,
            ["complete 2 0 0", "disconnect 1", "delete history"]
        );

        deposed.now = 86_400_000;
        assert!(deposed.step(Event::Tick).is_empty());
        assert_eq!(
            deposed.step(task(3, "monitor", true)),
            ["complete 3 0 0", "delete history"]
        );
        assert_eq!(deposed.step(task(4, "monitor", false)), ["complete 4 0 7"]);
        assert_eq!(deposed.step(task(5, "monitor", true)), ["complete 5 0 7"]);
    }

    #[test]
    fn loss_or_timeout_is_no_failure_once_the_cib_records_a_newer_connection() {
        for event in [Event::Lost(AttemptId(1), "reset".into()), Event::Tick] {
            let effects_with = |action| {
                let mut harness = Harness::up();
                harness.step(task(2, "monitor", true));
                harness.now = 2_000;
                harness.recorded = Some(CommandStamp {
                    action,
                    ..CommandStamp::default()
                });
                harness.step(event.clone())
            };
            assert_eq!(
                effects_with(2),
                ["complete 2 0 0", "disconnect 1", "delete history"]
            );
            for own_or_older in [1, 0] {
                let result = effects_with(own_or_older).remove(0);
                assert!(
                    ["complete 2 4 1", "complete 2 2 1"].contains(&&*result),
                    "{result}"
                );
            }
        }
    }

    #[test]
    fn stop_closes_the_connection_in_any_state() {
        let mut harness = Harness::up();
        let stopped = harness.step(task(2, "stop", false));
        assert_eq!(stopped, ["disconnect 1", "record end", "complete 2 0 0"]);
        assert_eq!(harness.step(task(3, "start", false)), ["connect 2"]);
        let stopped = harness.step(task(4, "stop", false));
        assert_eq!(
            stopped,
            ["disconnect 2", "complete 3 4 1", "complete 4 0 0"]
        );
    }

    #[test]
    fn deposed_host_cannot_connect() {
        let mut harness = Harness::default();
        harness.step(task(1, "start", false));
        harness.step(Event::Connected(AttemptId(1)));
        let refused = harness.step(Event::Replaced(AttemptId(1), CommandStamp::default()));
        assert_eq!(refused, ["disconnect 1", "complete 1 4 1"]);
        assert_eq!(harness.machine.established(), None);
    }
}
