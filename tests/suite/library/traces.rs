//! Exported state machines report what they reported in the releases. A program that matches with a
//! wildcard compiles even if an effect has changed.

use std::collections::BTreeSet;

use systole::clock::Mono;
use systole::presence::{self, PeerState};
use systole::terms::{NodeId, Term};

/// Returns what a leader reports about a member that never sends a heartbeat.
fn states_of_a_silent_node() -> Vec<PeerState> {
    let (me, silent) = (NodeId(1), NodeId(2));
    let mut machine = presence::Machine::new(me, 7, presence::Timing::NORMAL);
    let (mut now, mut effects) = (Mono(1_000), Vec::new());
    let leadership = presence::Event::Leadership {
        term: Term(1),
        leader: Some(me),
        voters: vec![BTreeSet::from([me])],
        members: BTreeSet::from([me, silent]),
    };
    machine.step(now, leadership, &mut effects);
    while now < Mono(600_000) {
        now = machine.wake_at(now);
        machine.step(now, presence::Event::Tick, &mut effects);
    }
    let states = effects.into_iter().filter_map(|effect| match effect {
        presence::Effect::Peer(id, state) if id == silent => Some(state),
        _ => None,
    });
    states.collect()
}

#[test]
fn presence_reports_a_silent_node_as_suspect_and_then_as_lost() {
    let heard = false;
    assert_eq!(
        states_of_a_silent_node(),
        [
            PeerState::Suspect { heard },
            PeerState::Lost { heard },
            PeerState::Expired
        ]
    );
}
