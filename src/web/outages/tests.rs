//! Outages of one service, `db`, in scripted sequences of states.

use super::*;
use crate::counts::Value;
use ServiceState::{Blocked, Down, Running, Starting, Stopped, Stopping};

#[derive(Default)]
struct Script {
    tracker: OutageTracker,
    last_heard: LastHeard,
    offline: BTreeSet<String>,
    history: Vec<RecordedChange>,
    suspensions: Vec<(Incident, Mono)>,
}

impl Script {
    /// Begins with the service running on `h1`.
    fn running() -> Self {
        let mut script = Self::default();
        script.runs(1_000, "h1");
        script
    }

    fn observe(&mut self, at: u64, state: ServiceState, wanted: bool, on: &[&str]) {
        let service = Service {
            active_on: Vec::new(),
            impaired_on: Vec::new(),
            replicas: Vec::new(),
            id: "db".to_owned(),
            state,
            wanted,
            available_on: on.iter().map(ToString::to_string).collect(),
        };
        let observation = Observation {
            at: Mono(at),
            services: [("db".to_owned(), service)].into(),
            offline_nodes: self.offline.clone(),
            suspensions: self.suspensions.clone(),
            history: [("db".to_owned(), self.history.clone())].into(),
        };
        self.tracker.observe(&observation, &self.last_heard);
    }

    fn runs(&mut self, at: u64, node: &str) {
        self.observe(at, Running, true, &[node]);
    }

    fn is(&mut self, at: u64, state: ServiceState) {
        self.observe(at, state, true, &[]);
    }

    fn record(&mut self, node: &str, became_available: bool, earliest: u64) {
        let (node, earliest) = (node.to_owned(), Mono(earliest));
        self.history.push(RecordedChange {
            node,
            became_available,
            earliest,
            is_exact: false,
        });
    }

    fn lose_quorum(&mut self, at: u64) {
        self.tracker.lose_quorum(Mono(at), &self.last_heard);
    }

    /// Returns the current downtime, the total, the quorum losses and the time without quorum.
    fn metrics(&self, now: u64) -> [f64; 4] {
        self.tracker.families(Mono(now)).map(|family| {
            let Value::Number(value) = family.samples[0].value else {
                panic!("the sample is not a number");
            };
            value
        })
    }

    fn ended(&mut self) -> Vec<(u64, u64)> {
        let ended = self.tracker.take_ended().into_iter();
        ended.map(|it| (it.from.0, it.until.0)).collect()
    }
}

#[test]
fn outage_starts_when_the_node_was_last_heard() {
    let mut script = Script::running();
    script.last_heard.insert("h1".into(), Mono(9_400));
    script.offline.insert("h1".into());
    script.is(10_000, Blocked);
    assert_eq!(script.metrics(10_400)[..2], [1.0, 1.0]);
    script.runs(11_400, "h2");
    assert_eq!(script.metrics(20_000)[..2], [0.0, 2.0]);
    assert_eq!(script.ended(), [(9_400, 11_400)]);
}

#[test]
fn an_address_that_is_released_from_a_suspected_node_was_down_since_its_last_heartbeat() {
    for (state, from) in [(Down, 8_000), (Stopping, 10_000)] {
        let mut script = Script::running();
        script.last_heard.insert("h1".into(), Mono(8_000));
        script.is(10_000, state);
        script.runs(10_100, "h2");
        assert_eq!(script.ended(), [(from, 10_100)]);
    }
}

#[test]
fn a_suspension_counts_once() {
    let mut script = Script::running();
    let incident = Incident {
        resources: vec!["db".into()],
        nodes: vec!["h1".into()],
        from_ms: 1,
        duration_ms: 3_400,
    };
    script.suspensions.push((incident, Mono(5_000)));
    script.runs(9_000, "h1");
    script.runs(10_000, "h1");
    assert_eq!(script.ended(), [(5_000, 8_400)]);
    assert_eq!(script.metrics(20_000)[..2], [0.0, 3.4]);
}

#[test]
fn a_move_counts_from_the_beginning_of_the_stop_to_the_end_of_the_start() {
    let mut script = Script::running();
    script.is(2_000, Stopping);
    script.is(3_000, Down);
    script.is(3_010, Starting);
    assert_eq!(script.metrics(62_000)[..2], [60.0, 60.0]);
    script.runs(83_000, "h2");
    assert_eq!(script.ended(), [(2_000, 83_000)]);
}

#[test]
fn a_restart_is_an_outage_but_a_requested_stop_is_not() {
    for (enabled, outages) in [(50_100, vec![(20_000, 70_000)]), (65_000, vec![])] {
        let mut script = Script::running();
        script.observe(20_000, Stopping, false, &[]);
        script.observe(50_000, Stopped, false, &[]);
        assert_eq!(script.metrics(50_000)[..2], [0.0, 0.0]);
        script.is(enabled, Starting);
        script.runs(70_000, "h1");
        assert_eq!(script.ended(), outages);
    }
}

#[test]
fn a_new_resource_is_down_until_its_first_start_but_has_no_outage() {
    let mut script = Script::default();
    script
        .tracker
        .observe(&Observation::default(), &LastHeard::new());
    script.is(1_000, Starting);
    assert_eq!(script.metrics(71_000)[..2], [70.0, 0.0]);
    script.runs(80_000, "h1");
    assert_eq!(script.metrics(81_000)[..2], [0.0, 0.0]);
    assert_eq!(script.ended(), []);
}

#[test]
fn a_start_that_is_in_progress_at_the_first_observation_is_an_outage_only_after_an_earlier_run() {
    let total = |prepare: fn(&mut Script)| {
        let mut script = Script::default();
        assert!(script.tracker.needs_history(Mono(1_000)));
        prepare(&mut script);
        script.is(1_000, Starting);
        script.runs(3_000, "h1");
        script.metrics(4_000)[1]
    };
    assert_eq!(total(|_| {}), 0.0);
    assert_eq!(total(|it| it.record("h2", false, 0)), 2.0);
    assert_eq!(total(|it| it.offline = ["h2".into()].into()), 2.0);
}

#[test]
fn a_stop_without_quorum_is_counted_when_quorum_returns() {
    // The stop is recorded at the loss of quorum, later, or not at all.
    for (stop, from) in [
        (Some(9_300), 10_000),
        (Some(14_000), 14_500),
        (None, 10_000),
    ] {
        let mut script = Script::running();
        script.lose_quorum(10_000);
        assert_eq!(script.metrics(100_000), [0.0, 0.0, 1.0, 90.0]);
        script.tracker.regain_quorum(Mono(150_000));
        script.runs(150_010, "h1");
        script.is(151_000, Down);
        if let Some(earliest) = stop {
            script.record("h1", false, earliest);
        }
        script.is(152_000, Starting);
        script.record("h1", true, 153_500);
        script.runs(154_000, "h1");
        assert_eq!(script.ended(), [(from, 154_000)]);
        let total = (154_000 - from) as f64 / 1000.0;
        assert_eq!(script.metrics(200_000), [0.0, total, 1.0, 140.0]);
    }
}

#[test]
fn a_partitioned_node_counts_only_what_the_majority_recorded() {
    // The majority restarted the service on h2, or it kept running there.
    for (started, outages) in [(12_000, vec![(10_000, 12_500)]), (500, vec![])] {
        let mut script = Script::running();
        script.lose_quorum(10_000);
        script.tracker.regain_quorum(Mono(150_000));
        script.is(150_010, Down);
        assert_eq!(
            script.metrics(150_015)[1],
            0.0,
            "a counter cannot be corrected later"
        );
        script.record("h2", true, started);
        script.runs(150_020, "h2");
        assert_eq!(script.ended(), outages);
    }
}

#[test]
fn a_takeover_is_counted_even_if_the_partitioned_node_receives_only_its_result() {
    let mut script = Script::running();
    script.lose_quorum(10_000);
    script.tracker.regain_quorum(Mono(150_000));
    script.record("h2", true, 12_000);
    script.runs(150_020, "h2");
    script.runs(150_030, "h2");
    assert_eq!(script.ended(), [(10_000, 12_500)]);
}

#[test]
fn the_time_between_two_losses_of_quorum_is_not_an_outage() {
    let mut script = Script::running();
    for lost in [10_000, 30_000] {
        script.lose_quorum(lost);
        script.tracker.regain_quorum(Mono(lost + 6_000));
        script.is(lost + 7_000, Down);
        script.record("h1", true, lost + 8_500);
        script.runs(lost + 9_000, "h1");
        script.history.clear();
        assert_eq!(script.ended(), [(lost, lost + 9_000)]);
    }
}

#[test]
fn a_crash_soon_after_a_loss_of_quorum_is_not_backdated() {
    let mut script = Script::running();
    script.lose_quorum(10_000);
    script.tracker.regain_quorum(Mono(20_000));
    script.runs(20_010, "h1");
    script.last_heard.insert("h1".to_owned(), Mono(25_000));
    script.offline.insert("h1".to_owned());
    script.is(25_400, Down);
    script.record("h2", true, 27_500);
    script.runs(28_000, "h2");
    assert_eq!(script.ended(), [(25_000, 28_000)]);
}

#[test]
fn the_total_does_not_decrease_when_quorum_is_lost_again() {
    let mut script = Script::running();
    script.is(2_000, Down);
    script.lose_quorum(10_000);
    script.tracker.regain_quorum(Mono(20_000));
    assert_eq!(script.metrics(100_000)[1], 98.0);
    script.lose_quorum(100_000);
    assert_eq!(script.metrics(101_000)[1], 98.0);
}

#[test]
fn a_move_soon_after_a_loss_of_quorum_is_not_backdated() {
    let mut script = Script::running();
    script.lose_quorum(10_000);
    script.tracker.regain_quorum(Mono(150_000));
    script.record("h1", false, 154_500);
    script.is(155_000, Stopping);
    script.record("h2", true, 155_500);
    script.runs(156_000, "h2");
    assert_eq!(script.ended(), [(155_000, 156_000)]);
}

#[test]
fn a_stop_time_that_arrives_with_the_probe_counts_unless_it_belongs_to_an_earlier_run() {
    for (stop, from) in [(20_400, 20_400), (500, 10_000)] {
        let mut script = Script::running();
        script.last_heard.insert("h1".into(), Mono(10_000));
        script.lose_quorum(20_000);
        script.tracker.regain_quorum(Mono(30_000));
        script.is(30_100, Down);
        script.record("h1", false, stop);
        script.history[0].is_exact = true;
        script.is(30_200, Down);
        script.record("h2", true, 30_000);
        script.runs(30_500, "h2");
        assert_eq!(script.ended(), [(from, 30_500)]);
    }
}
