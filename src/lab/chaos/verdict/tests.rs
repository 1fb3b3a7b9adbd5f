//! Each kind of violation is detected, and what the guarantees allow is not reported. Times are in
//! seconds.

use super::*;
use crate::chaos::world::tests::generated;
use crate::chaos::world::{Launcher, Resource};
use crate::ledger::{Entry, format_line};

use State::{Blocked, Promoted, Started};

const SECOND: u64 = 1_000_000;
/// The end of every round.
const END: u64 = 100;
const WEB: usize = 2;
const APP: usize = 3;

/// Returns a configuration with the clones `db` and `each`, and the primitives `web` and `app`.
fn world(constraints: &[Constraint]) -> World {
    let resource = |(id, shape): (&str, Shape)| Resource {
        id: id.to_owned(),
        shape,
        services: vec![Service {
            id: id.to_owned(),
            launcher: Launcher::Agent,
            start_ms: 0,
            stop_ms: 0,
        }],
    };
    let resources = [
        ("db", Shape::Promotable),
        ("each", Shape::Clone),
        ("web", Shape::Single),
        ("app", Shape::Single),
    ];
    World {
        resources: resources.map(resource).to_vec(),
        constraints: constraints.to_vec(),
        ..generated(0)
    }
}

/// A service, its host, its state, and when that state began and ended.
type Row = (&'static str, &'static str, State, u64, u64);

/// Returns a ledger in which the rows of one service on one host are one run.
fn ledger(rows: &[Row]) -> Ledger {
    let mut ledger = Ledger::default();
    for (service, host, state, from, until) in rows {
        for at in [from, until] {
            let line = format_line(at * SECOND, host, service, 1, Entry::Tick(*state));
            ledger.add_lines(&line).expect("a well-formed line");
        }
    }
    ledger
}

fn interruption(host: &str, from: u64, until: u64) -> (u64, Disturbance) {
    let (host, until_us) = (host.to_owned(), until * SECOND);
    (from * SECOND, Disturbance::Interruption { host, until_us })
}

fn failure(host: &str, at: u64) -> (u64, Disturbance) {
    let host = host.to_owned();
    (at * SECOND, Disturbance::Failure { host })
}

fn needless(
    world: &World,
    ledger: &Ledger,
    disturbances: &[(u64, Disturbance)],
    fenced: &[(u64, &str)],
) -> Option<String> {
    let requests = fenced
        .iter()
        .map(|(at, it)| (at * SECOND, (*it).to_owned()));
    let round = RoundRecord {
        world,
        ledger,
        disturbances,
        fence_requests: &requests.collect::<Vec<_>>(),
        tolerance_us: 4 * SECOND,
        now_us: END * SECOND,
    };
    round.find_needless_action().map(|it| it.text)
}

fn overlap(rows: &[Row]) -> Option<String> {
    find_overlap(&world(&[]), &ledger(rows)).map(|it| it.text)
}

#[test]
fn a_single_instance_service_on_two_hosts_is_an_overlap() {
    let first = ("web", "h1", Started, 0, 12);
    assert_eq!(
        overlap(&[first, ("web", "h2", Started, 10, 20)]).unwrap(),
        "web ran on h1 and h2 at once for 2000 ms"
    );
    assert_eq!(overlap(&[first, ("web", "h2", Started, 13, 20)]), None);
}

#[test]
fn clones_overlap_only_when_promoted() {
    let both = |id, state| overlap(&[(id, "h1", state, 0, 9), (id, "h2", state, 8, 20)]);
    assert_eq!(both("each", Started), None);
    assert_eq!(both("db", Started), None);
    assert!(both("db", Promoted).unwrap().contains("db was promoted"));
}

#[test]
fn a_service_behind_a_fabric_fence_overlaps_only_if_it_is_unfenced() {
    let mut rows = vec![
        ("web", "h1", Started, 0, 5),
        ("web", "h1", Blocked, 6, 15),
        ("web", "h2", Started, 7, 20),
    ];
    assert_eq!(overlap(&rows), None);
    rows.push(("web", "h1", Started, 16, 18));
    assert!(overlap(&rows).is_some());
}

#[test]
fn only_a_faulty_host_may_be_fenced() {
    let (world, empty) = (world(&[]), ledger(&[]));
    let fence_h1 = |done: &[_]| needless(&world, &empty, done, &[(20, "h1")]);
    for needless in [
        vec![],
        vec![interruption("h1", 10, 14)],
        vec![interruption("h1", 5, 8), interruption("h1", 11, 14)],
        vec![failure("h2", 10), failure("h3", 10)],
        vec![failure("h1", 21)],
    ] {
        let found = fence_h1(&needless).unwrap_or_default();
        assert!(found.starts_with("needless fencing of h1"), "{needless:?}");
    }
    for justified in [
        vec![failure("h1", 10)],
        vec![interruption("h1", 10, 15)],
        vec![interruption("h1", 10, 12), interruption("h1", 13, 15)],
    ] {
        assert_eq!(fence_h1(&justified), None, "{justified:?}");
    }
}

#[test]
fn a_failed_stop_justifies_fencing_but_a_shutdown_does_not() {
    let (world, mut ledger) = (world(&[]), ledger(&[]));
    let host = "h1".to_owned();
    let shutdown = [(SECOND, Disturbance::Shutdown { host })];
    assert!(needless(&world, &ledger, &shutdown, &[(20, "h1")]).is_some());
    let line = format_line(10 * SECOND, "h1", "web", 0, Entry::StopFailed);
    ledger.add_lines(&line).unwrap();
    assert_eq!(needless(&world, &ledger, &shutdown, &[(20, "h1")]), None);
}

#[test]
fn a_short_interruption_of_all_hosts_justifies_no_stop_kill_or_demotion() {
    let world = world(&[]);
    let all = |until| ["h1", "h2", "h3"].map(|host| interruption(host, 10, until));
    let mut stopped = ledger(&[("web", "h1", Started, 0, END)]);
    assert_eq!(needless(&world, &stopped, &all(14), &[]), None);
    let line = format_line(15 * SECOND, "h1", "web", 1, Entry::Stopping);
    stopped.add_lines(&line).unwrap();
    let killed = ledger(&[("web", "h1", Started, 0, 15)]);
    let demoted = ledger(&[
        ("db", "h1", Promoted, 0, 15),
        ("db", "h1", Started, 16, END),
    ]);
    for (ledger, expected) in [
        (stopped, "needless stop of web on h1"),
        (killed, "needless kill of web on h1"),
        (demoted, "needless demotion of db on h1"),
    ] {
        assert_eq!(needless(&world, &ledger, &all(14), &[]).unwrap(), expected);
        assert_eq!(needless(&world, &ledger, &all(15), &[]), None);
    }
}

#[test]
fn a_healthy_host_loses_a_service_only_for_a_dependency_or_with_quorum() {
    let ledger = ledger(&[("web", "h1", Started, 0, 10), ("app", "h2", Started, 0, 20)]);
    let lost = failure("h1", 10);
    let free = world(&[]);
    assert_eq!(
        needless(&free, &ledger, std::slice::from_ref(&lost), &[]).unwrap(),
        "needless kill of app on h2"
    );
    let (first, then) = (WEB, APP);
    let ordered = world(&[Constraint::Order { first, then }]);
    assert_eq!(
        needless(&ordered, &ledger, std::slice::from_ref(&lost), &[]),
        None
    );
    let host = "h2".to_owned();
    for cause in [
        failure("h3", 12),
        (SECOND, Disturbance::VoterChange),
        (SECOND, Disturbance::Standby { host }),
        (SECOND, Disturbance::Restart { resource: APP }),
    ] {
        assert_eq!(needless(&free, &ledger, &[lost.clone(), cause], &[]), None);
    }
}

#[test]
fn a_lost_clone_instance_justifies_no_stop_of_the_others() {
    let ledger = ledger(&[
        ("each", "h1", Started, 0, 10),
        ("each", "h2", Started, 0, 20),
    ]);
    let found = needless(&world(&[]), &ledger, &[failure("h1", 10)], &[]);
    assert_eq!(found.unwrap(), "needless kill of each on h2");
}

#[test]
fn a_cluster_has_not_converged_until_all_constraints_are_met() {
    let settled = [
        ("db", "h1", Promoted),
        ("db", "h2", Started),
        ("db", "h3", Started),
        ("each", "h1", Started),
        ("each", "h2", Started),
        ("each", "h3", Started),
        ("web", "h1", Started),
        ("app", "h2", Started),
    ]
    .map(|(id, host, state)| (id, host, state, 0, END));
    let check = |constraints: &[Constraint], changed: Option<(usize, Row)>| {
        let mut rows = settled;
        if let Some((at, row)) = changed {
            rows[at] = row;
        }
        find_misplacement(&world(constraints), &ledger(&rows), END * SECOND)
    };
    let together = |resource, with| Constraint::Together { resource, with };
    let apart = |resource, with| Constraint::Apart { resource, with };
    assert_eq!(check(&[together(WEB, 0), apart(APP, WEB)], None), None);
    for (changed, expected) in [
        ((0, ("db", "h1", Started, 0, END)), "db is promoted on []"),
        ((5, ("each", "h3", Started, 0, 50)), "each runs on [\"h1\""),
        ((6, ("web", "h1", Started, 0, 50)), "web runs on []"),
        ((6, ("web", "h1", Blocked, 0, END)), "web runs on fenced h1"),
    ] {
        let found = check(&[], Some(changed)).unwrap();
        assert!(found.starts_with(expected), "{found}");
    }
    let (resource, host) = (APP, "h2".to_owned());
    for (constraint, expected) in [
        (together(APP, 0), "app runs without db"),
        (apart(WEB, 0), "web runs beside db"),
        (
            Constraint::Ban { resource, host },
            "app runs on h2 despite a ban",
        ),
    ] {
        assert_eq!(check(&[constraint], None).unwrap(), expected);
    }
}

#[test]
fn lost_and_repeated_writes_are_detected() {
    let is_wrong = |counter| find_wrong_count(counter, 10, 2).is_some();
    assert_eq!([9, 10, 12, 13].map(is_wrong), [true, false, false, true]);
}
