//! Scenario tests of the two-node state machine, and exhaustive checks of its interleavings.

use std::collections::BTreeSet;

use super::model_check::{Bound, explore};
use super::types::{
    Effect, Event, Hello, LogPosition, PeerDownProof, Phase, ReportedState, VotingStatus,
};
use super::{Machine, next_term};
use crate::seeded::{Bug, seed};

/// A node loses power during a write.
const CRASH: Bound = Bound {
    crashes: 1,
    writes: 1,
    elections: 2,
    fencing_attempts: 1,
    ..Bound::NONE
};
/// One direction of the link fails, and both nodes try to fence.
const LINK_FAILURE: Bound = Bound {
    link_failures: 1,
    elections: 1,
    fencing_attempts: 2,
    ..Bound::NONE
};
/// A daemon restarts before, during or after the loss of a node.
const RESTART: Bound = Bound {
    crashes: 1,
    restarts: 1,
    elections: 2,
    fencing_attempts: 1,
    ..Bound::NONE
};
/// The result of a fencing attempt is unknown.
const UNKNOWN_FENCING_RESULT: Bound = Bound {
    link_failures: 1,
    elections: 2,
    fencing_attempts: 1,
    unknown_fencing_results: 1,
    ..Bound::NONE
};
/// A sole voter loses power while making its peer a voter again.
const CRASH_DURING_REJOIN: Bound = Bound {
    crashes: 1,
    link_failures: 1,
    elections: 2,
    fencing_attempts: 2,
    states: LARGEST,
    ..Bound::NONE
};
/// A daemon restarts while both nodes try to fence.
const RESTART_IN_FENCE_RACE: Bound = Bound {
    restarts: 1,
    states: LARGEST,
    ..LINK_FAILURE
};
/// An operator confirms that a node is off, and a node shuts down cleanly.
const OPERATOR_ACTIONS: Bound = Bound {
    crashes: 1,
    elections: 2,
    confirmations: 1,
    leaves: 1,
    ..Bound::NONE
};
/// Number of states explored for a large bound, breadth first.
const LARGEST: usize = 2_000_000;
/// Bounds explored only with `SYSTOLE_EXPLORE=large`, as far as memory allows. They take several
/// minutes in an unoptimised build.
const LARGE: [Bound; 5] = [
    CRASH_DURING_REJOIN,
    Bound {
        link_failures: 1,
        writes: 1,
        elections: 2,
        fencing_attempts: 2,
        states: LARGEST,
        ..Bound::NONE
    },
    Bound {
        crashes: 1,
        link_failures: 2,
        writes: 1,
        elections: 2,
        fencing_attempts: 1,
        states: LARGEST,
        ..Bound::NONE
    },
    Bound {
        crashes: 1,
        writes: 1,
        elections: 2,
        fencing_attempts: 1,
        unknown_fencing_results: 1,
        false_alarms: 1,
        lost_votes: 1,
        states: LARGEST,
        ..Bound::NONE
    },
    Bound {
        crashes: 2,
        writes: 1,
        elections: 2,
        fencing_attempts: 1,
        confirmations: 1,
        leaves: 1,
        states: LARGEST,
        ..Bound::NONE
    },
];

fn assert_no_violation(bounds: &[Bound]) -> BTreeSet<Phase> {
    let mut phases = BTreeSet::new();
    for bound in bounds {
        let report = explore(*bound);
        println!(
            "{} states, all: {}: {bound:?}",
            report.states, report.complete
        );
        assert_eq!(report.violation, None);
        let large = bound.states == LARGEST;
        assert!(
            report.complete || large,
            "the bound has more states than allowed"
        );
        phases.extend(report.phases);
    }
    phases
}

#[test]
fn no_interleaving_violates_an_invariant() {
    let mut bounds = vec![
        CRASH,
        RESTART,
        LINK_FAILURE,
        UNKNOWN_FENCING_RESULT,
        OPERATOR_ACTIONS,
    ];
    if std::env::var("SYSTOLE_EXPLORE").is_ok_and(|how| how == "large") {
        bounds.extend(LARGE);
    }
    let phases = assert_no_violation(&bounds);
    for phase in [
        Phase::Waiting,
        Phase::Following,
        Phase::Together,
        Phase::Fencing,
        Phase::Deciding,
        Phase::Alone,
    ] {
        assert!(phases.contains(&phase), "{phase:?} was not reached");
    }
}

#[test]
#[ignore = "takes minutes: .ci/simulation"]
fn no_interleaving_of_a_restart_and_a_fence_race_violates_an_invariant() {
    assert_no_violation(&[RESTART_IN_FENCE_RACE]);
}

#[test]
#[ignore = "takes minutes: .ci/simulation"]
fn each_seeded_bug_is_found() {
    let bounds = |bug| match bug {
        Bug::TwoNodeOldTerm | Bug::TwoNodeAnyLog | Bug::TwoNodeActsBeforeDisk => CRASH,
        Bug::TwoNodeUnknownIsDead => UNKNOWN_FENCING_RESULT,
        Bug::TwoNodeWordBeforeDisk => CRASH_DURING_REJOIN,
        _ => LINK_FAILURE,
    };
    for bug in Bug::TWO_NODE {
        seed(Some(bug));
        let report = explore(bounds(bug));
        seed(None);
        let Some((violation, steps)) = report.violation else {
            panic!("{bug:?} was not found in {} states", report.states);
        };
        let violation: String = violation.chars().take(60).collect();
        println!(
            "{bug:?}: {} states, {violation}: {}",
            report.states,
            steps.join(" ")
        );
    }
}

fn step(machine: &mut Machine, event: Event) -> Vec<Effect> {
    let mut effects = Vec::new();
    machine.step(event, &mut effects).expect("not refused");
    effects.retain(|effect| !matches!(effect, Effect::Log(_)));
    effects
}

fn position(term: u64, index: u64) -> LogPosition {
    LogPosition { term, index }
}

fn peer(state: ReportedState, position: LogPosition) -> Hello {
    Hello {
        life: 7,
        state,
        membership_position: position,
        term: position.term,
    }
}

/// Returns a node that is in contact with its peer.
fn together() -> Machine {
    let mut machine = Machine::new(1);
    step(
        &mut machine,
        Event::VotersChanged(VotingStatus::Both, position(2, 5)),
    );
    assert_eq!(machine.phase(), Phase::Waiting);
    assert!(!machine.is_raft_enabled());
    step(
        &mut machine,
        Event::PeerResponse(peer(ReportedState::Both, position(2, 5))),
    );
    assert_eq!(machine.phase(), Phase::Together);
    machine
}

#[test]
fn survivor_continues_only_after_the_proof_is_persisted() {
    let mut machine = together();
    assert_eq!(
        step(&mut machine, Event::PeerUnresponsive),
        [Effect::Fence(1)]
    );
    assert!(
        !machine.is_raft_enabled(),
        "Raft traffic is blocked during fencing"
    );
    let device = PeerDownProof::Device("h1".into());
    let fenced = Event::Fenced {
        number: 1,
        result: Ok(device.clone()),
    };
    assert_eq!(step(&mut machine, fenced), [Effect::WriteProof(device)]);
    assert_eq!(machine.hello(2).state, ReportedState::Deciding);
    assert_eq!(
        step(&mut machine, Event::ProofWritten),
        [Effect::ContinueAlone]
    );
    assert!(
        !machine.is_raft_enabled(),
        "Raft stays blocked until the decision is on disk"
    );
    step(
        &mut machine,
        Event::VotersChanged(VotingStatus::Sole, position(3, 9)),
    );
    assert!(machine.is_raft_enabled());
    // The peer is a voter again.
    step(
        &mut machine,
        Event::VotersChanged(VotingStatus::Both, position(4, 20)),
    );
    assert_eq!(machine.phase(), Phase::Together);
}

#[test]
fn unknown_fencing_result_is_no_proof_but_an_operator_may_confirm() {
    let mut machine = together();
    let mut rejected_effects = Vec::new();
    let result = machine.step(Event::Confirmed("ann".into()), &mut rejected_effects);
    assert!(
        result
            .expect_err("the peer is responding")
            .contains("the peer is responding")
    );
    step(&mut machine, Event::PeerUnresponsive);
    let lost = Event::Fenced {
        number: 1,
        result: Err("timed out".into()),
    };
    assert_eq!(step(&mut machine, lost), []);
    assert_eq!(machine.phase(), Phase::Together);
    let effects = step(&mut machine, Event::Confirmed("ann".into()));
    assert_eq!(
        effects,
        [Effect::WriteProof(PeerDownProof::Human("ann".into()))]
    );
}

#[test]
fn later_of_two_sole_voters_supersedes_the_other() {
    let mut machine = Machine::new(1);
    step(
        &mut machine,
        Event::VotersChanged(VotingStatus::Sole, position(3, 9)),
    );
    assert_eq!(
        machine.phase(),
        Phase::Alone,
        "a sole voter continues immediately"
    );
    step(
        &mut machine,
        Event::PeerResponse(peer(ReportedState::Sole, position(3, 8))),
    );
    assert!(machine.is_raft_enabled());
    step(
        &mut machine,
        Event::PeerResponse(peer(ReportedState::Sole, position(4, 7))),
    );
    assert_eq!(machine.phase(), Phase::Superseded);
    assert!(!machine.is_raft_enabled());
}

#[test]
fn peer_that_shuts_down_cleanly_is_not_fenced() {
    let mut machine = together();
    let left = step(
        &mut machine,
        Event::PeerRequest(peer(ReportedState::Leaving, position(2, 5))),
    );
    assert_eq!(left, [Effect::WriteProof(PeerDownProof::Left)]);
    assert_eq!(next_term(4, 9), 10);
}

#[test]
fn delayed_request_grants_no_right_to_fence() {
    let mut machine = Machine::new(1);
    step(
        &mut machine,
        Event::VotersChanged(VotingStatus::Both, position(2, 5)),
    );
    step(
        &mut machine,
        Event::PeerResponse(peer(ReportedState::Sole, position(3, 9))),
    );
    assert_eq!(machine.phase(), Phase::Following);
    step(
        &mut machine,
        Event::PeerRequest(peer(ReportedState::Both, position(2, 5))),
    );
    assert_eq!(machine.phase(), Phase::Following);
}

#[test]
fn follows_a_sole_voter_that_lost_the_rejoin_entry() {
    let mut machine = Machine::new(1);
    step(
        &mut machine,
        Event::VotersChanged(VotingStatus::Both, position(3, 9)),
    );
    step(
        &mut machine,
        Event::PeerRequest(peer(ReportedState::Sole, position(2, 5))),
    );
    assert_eq!(machine.phase(), Phase::Waiting, "it may not hear this node");
    step(
        &mut machine,
        Event::PeerResponse(peer(ReportedState::Sole, position(2, 5))),
    );
    assert_eq!(machine.phase(), Phase::Following);
    assert!(machine.is_raft_enabled());
    assert_eq!(
        step(&mut machine, Event::PeerUnresponsive),
        [],
        "no right to fence"
    );
}

#[test]
fn unpersisted_membership_is_not_reported() {
    let both = peer(ReportedState::Both, position(3, 9));
    assert_eq!(both.before_durable().state, ReportedState::Other);
    let mut machine = Machine::new(1);
    step(
        &mut machine,
        Event::VotersChanged(VotingStatus::Both, position(3, 9)),
    );
    step(&mut machine, Event::PeerResponse(both.before_durable()));
    step(&mut machine, Event::PeerUnresponsive);
    assert_eq!(machine.phase(), Phase::Following);
    assert!(machine.fencing_right().is_none());
    let sole = peer(ReportedState::Sole, position(2, 5));
    assert_eq!(sole.before_durable(), sole);
}
