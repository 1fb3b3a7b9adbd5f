//! Property tests with arbitrary event sequences.

use proptest::prelude::*;

use super::*;

#[derive(Debug, Clone)]
enum Step {
    Order(usize, usize, u64),
    End(usize, i32),
    Cancel(usize, usize),
    Forget(usize),
    Term(u64),
    Wait(u64),
    Written,
    Lost,
}

const OPS: [&str; 6] = [
    "start_0",
    "stop_0",
    "monitor_0",
    "monitor_1000",
    "monitor_5000",
    "promote_0",
];

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let one = prop_oneof![
        6 => (0..3usize, 0..OPS.len(), 0..3u64).prop_map(|(r, o, t)| Step::Order(r, o, t)),
        6 => (0..4usize, 0..3i32).prop_map(|(at, rc)| Step::End(at, rc * 7)),
        1 => (0..3usize, 3..5usize).prop_map(|(r, o)| Step::Cancel(r, o)),
        1 => (0..3usize).prop_map(Step::Forget),
        1 => (1..4u64).prop_map(Step::Term),
        3 => (1..3000u64).prop_map(Step::Wait),
        3 => Just(Step::Written),
        1 => Just(Step::Lost),
    ];
    proptest::collection::vec(one, 1..60)
}

/// The executor's externally visible state.
struct World {
    harness: Harness,
    ms: u64,
    newest: u64,
    /// Running agents, as (resource, run).
    running: Vec<(RscId, RunId)>,
    /// Pending entries that have not been acknowledged.
    pending: Vec<i64>,
    /// The newest operation of each resource that was reported as pending.
    latest_pending: BTreeMap<RscId, i64>,
}

impl World {
    fn event(&mut self, event: Event) {
        let now = Now {
            mono: Mono(self.ms),
            wall_s: 0,
        };
        let mut effects = Vec::new();
        self.harness.machine.step(now, event, &mut effects);
        for effect in effects {
            match effect {
                Effect::Run(run, call) => {
                    let busy = self.running.iter().any(|(rsc, _)| *rsc == call.rsc);
                    assert!(!busy, "two agents at once for {}", call.rsc);
                    self.running.push((call.rsc, run));
                }
                Effect::Report(report) => match *report {
                    Report::Pending(x) => {
                        self.pending.push(x.ticket);
                        if x.op.interval_ms == 0 {
                            self.latest_pending.insert(x.op.rsc, x.ticket);
                        }
                    }
                    Report::Result(x) => {
                        assert!(x.call_id > 0);
                        let newer = self
                            .latest_pending
                            .get(&x.op.rsc)
                            .is_some_and(|t| *t > x.call_id);
                        let shares_entry_id = x.op.interval_ms == 0;
                        assert!(
                            !(shares_entry_id && newer),
                            "{} overwrites a newer pending entry",
                            x.op
                        );
                    }
                    _ => {}
                },
                _ => {}
            }
        }
        assert!(
            self.running.len() <= 2 + 3,
            "only stops exceed the concurrency limit"
        );
    }

    fn key(rsc: usize, op: usize) -> OpKey {
        format!("r{rsc}_{}", OPS[op])
            .parse()
            .expect("an operation key")
    }

    fn apply(&mut self, step: &Step) {
        let key = TransitionKey {
            action: 77,
            transition: 1,
            target_rc: 0,
            uuid: "u".into(),
        };
        match step {
            Step::Order(rsc, op, term) => {
                let op = Self::key(*rsc, *op).to_string();
                let command = self.harness.command_with_pending_entry(*term, &op);
                self.newest = self.newest.max(*term);
                self.event(command);
            }
            Step::End(at, rc) if *at < self.running.len() => {
                let (_, run) = self.running.remove(*at);
                self.event(Event::Ended(run, Outcome::done(*rc)));
            }
            Step::Cancel(rsc, op) => {
                let (op, term) = (Self::key(*rsc, *op), Term(self.newest));
                self.event(Event::Command(Box::new(Command::Cancel { term, op, key })));
            }
            Step::Forget(rsc) => {
                let (rsc, term) = (format!("r{rsc}").as_str().into(), Term(self.newest));
                self.event(Event::Command(Box::new(Command::Forget { term, rsc, key })));
            }
            Step::Term(term) => {
                self.newest = self.newest.max(*term);
                self.event(Event::TermSeen(Term(*term)));
            }
            Step::Wait(ms) => {
                self.ms += ms;
                self.event(Event::Tick);
            }
            Step::Written | Step::Lost if !self.pending.is_empty() => {
                let call = self.pending.remove(0);
                let written = matches!(step, Step::Written);
                let event = if written {
                    Event::PendingWritten
                } else {
                    Event::PendingLost
                };
                self.event(event(call));
            }
            _ => {}
        }
    }
}

proptest! {
    #[test]
    fn one_agent_per_resource_and_all_operations_finish(steps in steps()) {
        let mut world = World {
            harness: Harness::new(),
            ms: 0,
            newest: 0,
            running: Vec::new(),
            pending: Vec::new(),
            latest_pending: BTreeMap::new(),
        };
        steps.iter().for_each(|step| world.apply(step));
        // Once every pending entry is acknowledged, every agent has exited and every delayed start
        // has had its turn, the executor is idle.
        for _ in 0..200 {
            if !world.pending.is_empty() {
                world.apply(&Step::Written);
            }
            if !world.running.is_empty() {
                world.apply(&Step::End(0, 0));
            }
            let agent = "ocf:heartbeat:Dummy".parse().expect("agent");
            world.event(Event::Metadata(agent, None));
            if world.pending.is_empty() && world.running.is_empty() && world.harness.machine.busy() {
                world.apply(&Step::Wait(1_000));
            }
        }
        prop_assert!(!world.harness.machine.busy());
    }
}
