//! Suspicion and loss, with the default loss timeout.

use super::*;

const LOSS_MS: u64 = 5_000;

/// Returns three nodes that have run for a long time, led by node 1.
pub(super) fn settled() -> World {
    let mut w = World::new(3);
    for id in 1..=3 {
        w.step(id, Event::LossTimeout(LOSS_MS));
    }
    w.elect(1, 1, &[1, 2, 3]);
    w.run(12_000);
    w.log.clear();
    w
}

fn short_lease_of_2(ms: u64) -> Event {
    let ended_after_ms = ms + 20;
    let lease = crate::presence::ShortLease { ms, ended_after_ms };
    Event::ShortLeases([(NodeId(2), lease)].into())
}

fn first_lapse_of_2(w: &World) -> Option<Mono> {
    let mut own = w.log.iter().filter(|it| it.1 == 2);
    Some(
        own.find(|it| matches!(it.2, Effect::ShortLeaseLapsed(_)))?
            .0,
    )
}

#[test]
fn late_renewal_proves_that_nothing_was_released_only_if_that_is_so() {
    for (isolated, is_released) in [(&[2][..], true), (&[1, 2, 3], false)] {
        for gap_ms in (300..4_000).step_by(173) {
            let mut w = settled();
            (1..=3).for_each(|id| w.step(id, short_lease_of_2(250)));
            w.run(1_000 + gap_ms % 100);
            isolated.iter().for_each(|id| w.isolate(*id));
            w.run(gap_ms);
            let heard = w.nodes[1].snapshot(w.now).heard;
            w.cut.clear();
            w.run(1_000);
            let lease = w.nodes[1].snapshot(w.now);
            assert!(first_lapse_of_2(&w).is_some() && lease.heard > heard);
            let has_proof = lease.unrefused_since.is_some_and(|it| it <= heard);
            let has_ended = w.when(1, &Effect::AddressesEnded).is_some();
            assert_eq!(
                (has_ended, has_proof),
                (is_released, !is_released),
                "{gap_ms}"
            );
        }
    }
}

#[test]
fn holder_that_was_suspected_before_the_whole_network_failed_is_not_refused_on_its_return() {
    for gap_ms in (1_000..4_000).step_by(173) {
        let mut w = settled();
        (1..=3).for_each(|id| w.step(id, short_lease_of_2(900)));
        w.run(1_000);
        w.isolate(2);
        w.run(150);
        w.isolate(3);
        w.run(gap_ms);
        let heard = w.nodes[1].snapshot(w.now).heard;
        w.cut.clear();
        w.run(300);
        let lease = w.nodes[1].snapshot(w.now);
        assert_eq!(w.when(1, &Effect::AddressesEnded), None, "{gap_ms}");
        assert!(lease.heard > heard, "{gap_ms}");
        assert!(
            lease.unrefused_since.is_some_and(|it| it <= heard),
            "{gap_ms}"
        );
    }
}

#[test]
fn leader_reports_the_end_of_a_shorter_lease_once_and_after_its_holder() {
    let mut w = settled();
    (1..=3).for_each(|id| w.step(id, short_lease_of_2(250)));
    w.run(2_000);
    assert_eq!(first_lapse_of_2(&w), None);
    let cut_at = w.now;
    w.isolate(2);
    w.run(2_000);
    let lapsed = first_lapse_of_2(&w).expect("a lapse");
    let ended = w.when(1, &Effect::AddressesEnded).expect("a proof");
    assert!(lapsed < ended && ended <= cut_at.plus(280), "{ended:?}");
    let reports = w.log.iter().filter(|it| it.2 == Effect::AddressesEnded);
    assert_eq!(reports.count(), 1);
    assert!(w.held(2), "the run lease is not affected");
}

#[test]
fn release_of_a_short_lease_does_not_make_its_node_look_alive() {
    let mut w = settled();
    (1..=3).for_each(|id| w.step(id, short_lease_of_2(200)));
    w.run(1_000);
    w.isolate(2);
    w.run(230);
    w.step(1, Event::ShortLeases(BTreeMap::new()));
    let (_, state, _) = w.nodes[0].snapshot(w.now).peers[0];
    assert!(is_suspect(&state), "{state:?}");
}

fn is_suspect(state: &PeerState) -> bool {
    matches!(state, PeerState::Suspect { .. })
}

#[test]
fn a_short_interruption_of_one_node_or_all_loses_no_node_and_no_lease() {
    for ms in [400, 450, 600, 1_200, 4_000, 4_700] {
        for nodes in [&[2][..], &[1], &[1, 2, 3]] {
            let mut w = settled();
            nodes.iter().for_each(|id| w.isolate(*id));
            w.run(ms);
            w.cut.clear();
            w.run(2 * LOSS_MS);
            for id in 1..=3 {
                assert_eq!(
                    (w.declared_lost(1, id), w.lost(id)),
                    (None, None),
                    "{ms} ms of {nodes:?}"
                );
            }
        }
    }
}

#[test]
fn a_silent_node_is_suspected_then_lost_then_past_its_lease() {
    for is_one_way in [false, true] {
        let mut w = settled();
        let cut = w.now;
        match is_one_way {
            true => drop(w.cannot_receive.insert(2)),
            false => w.isolate(2),
        }
        w.run(3 * LOSS_MS);
        let suspected = w
            .first_report(1, 2, is_suspect)
            .expect("suspected")
            .since(cut);
        let lost = w.declared_lost(1, 2).expect("lost").since(cut);
        let expired = w.expired(1, 2).expect("expired");
        assert!(
            suspected < 1_200 && (LOSS_MS - T.renew_ms..6_000).contains(&lost),
            "{suspected} {lost}"
        );
        assert!(w.lost(2).expect("its lease ended").plus(T.stop_deadline_ms) < expired);
        assert!(expired.since(cut) < 7_000);
    }
}

#[test]
fn long_network_outage_causes_no_node_loss() {
    let mut w = settled();
    (1..=3).for_each(|id| w.isolate(id));
    w.run(30_000);
    w.cut.clear();
    w.isolate(3);
    w.run(3_000);
    w.cut.clear();
    w.run(2 * LOSS_MS);
    assert_eq!((w.declared_lost(1, 2), w.declared_lost(1, 3)), (None, None));
}

#[test]
fn a_node_that_other_voters_hear_is_lost_only_after_a_long_time() {
    let mut w = settled();
    w.cut.insert((1, 2));
    w.run(3 * LOSS_MS);
    assert!(w.first_report(1, 2, is_suspect).is_some());
    assert_eq!((w.declared_lost(1, 2), w.lost(2)), (None, None));
    w.run(3 * LOSS_MS);
    assert!(w.declared_lost(1, 2).is_some(), "it can take no commands");
}

#[test]
fn excluded_node_is_lost_despite_its_heartbeats_until_it_is_admitted_again() {
    let mut w = settled();
    let excluded_at = w.now;
    w.nodes[0].set_excluded([NodeId(2)].into());
    w.run(2 * LOSS_MS);
    let lost = w.declared_lost(1, 2).expect("lost");
    assert!(lost.since(excluded_at) < 1_000, "{lost:?}");
    assert!(w.lost(2).expect("its lease ended") < w.expired(1, 2).expect("expired"));
    assert!(!w.held(2) && w.held(1) && w.held(3));
    w.nodes[0].set_excluded(BTreeSet::new());
    w.run(3_000);
    assert!(w.held(2));
}

#[test]
fn new_leader_has_time_to_hand_over_before_it_loses_a_node_that_others_hear() {
    let mut w = settled();
    w.cut.insert((2, 3));
    w.run(30_000);
    w.elect(2, 2, &[1, 2, 3]);
    w.run(14_000);
    let lost = Effect::Peer(NodeId(3), PeerState::Lost { heard: true });
    assert_eq!(w.when(2, &lost), None);
}

#[test]
fn a_power_report_shortens_the_wait_only_for_a_suspected_node() {
    let mut w = settled();
    w.step(1, Event::PoweredOff(NodeId(2)));
    w.isolate(2);
    w.run(1_000);
    assert_eq!(w.declared_lost(1, 2), None);
    w.step(1, Event::PoweredOff(NodeId(2)));
    w.run(20);
    assert!(w.declared_lost(1, 2).is_some());
}

#[test]
fn the_leader_proves_the_end_of_a_short_lease_only_after_the_node_has_seen_it() {
    let mut w = settled();
    w.step(1, short_lease_of_2(T.lease_ms));
    w.isolate(2);
    w.run(1_500);
    let is_lapse = |(_, id, effect): &&(Mono, u32, Effect)| {
        *id == 2 && matches!(effect, Effect::ShortLeaseLapsed(_))
    };
    let (seen, ..) = w.log.iter().find(is_lapse).expect("the node noticed");
    let proof = w.nodes[0].snapshot(w.now).lapses[0];
    let proven = proof
        .unrenewed_since
        .expect("a majority refuses")
        .plus(T.lease_ms);
    assert!(*seen < proven && proven < w.now, "{seen:?} {proven:?}");
    w.cut.clear();
    w.run(2 * LOSS_MS);
    assert_eq!((w.declared_lost(1, 2), w.lost(2)), (None, None));
}

#[test]
fn a_node_whose_log_is_stalled_learns_the_voters_from_lease_replies() {
    let mut w = settled();
    let voter_config = VoterConfigId { term: 1, index: 9 };
    w.step(2, Event::TermApplied(Term(1)));
    for id in [1, 3] {
        w.step(id, Event::VoterConfigLogged(voter_config));
        w.step(id, Event::VoterConfig(voter_config));
    }
    w.run(6 * LOSS_MS);
    assert_eq!(w.lost(2), None);
}

/// Node 1 fails, and nodes 2 and 3 commit an entry of the next term.
fn replace_leader(w: &mut World) {
    w.isolate(1);
    w.run(500);
    w.elect(2, 2, &[2, 3]);
    for id in [2, 3] {
        w.step(id, Event::TermApplied(Term(2)));
    }
    w.run(3 * LOSS_MS);
}

#[test]
fn learned_voters_that_were_never_committed_cost_no_lease() {
    let mut w = settled();
    let all: BTreeSet<NodeId> = [1, 2, 3].map(NodeId).into();
    let joint = Event::Leadership {
        term: Term(1),
        leader: Some(NodeId(1)),
        voters: vec![all.clone(), [1, 3].map(NodeId).into()],
        members: all,
    };
    w.step(1, joint);
    w.step(1, Event::VoterConfig(VoterConfigId { term: 1, index: 9 }));
    w.run(500);
    replace_leader(&mut w);
    assert_eq!((w.lost(2), w.lost(3)), (None, None));
}

/// A snapshot can replace an uncommitted entry without a truncation of the log.
#[test]
fn logged_voters_that_were_never_committed_cost_no_lease() {
    let mut w = settled();
    w.step(
        3,
        Event::VoterConfigLogged(VoterConfigId { term: 1, index: 9 }),
    );
    replace_leader(&mut w);
    assert_eq!((w.lost(2), w.lost(3)), (None, None));
}

#[test]
fn non_voting_leader_suspects_no_peer() {
    let mut w = settled();
    for id in 1..=3 {
        let event = Event::Leadership {
            term: Term(1),
            leader: Some(NodeId(1)),
            voters: vec![[2, 3].map(NodeId).into()],
            members: [1, 2, 3].map(NodeId).into(),
        };
        w.step(id, event);
    }
    w.run(6 * LOSS_MS);
    assert_eq!(
        (w.first_report(1, 2, is_suspect), w.declared_lost(1, 2)),
        (None, None)
    );
}

/// A wrong boot id would make the next daemon restart look like a reboot, which releases resources.
#[test]
fn delayed_refusal_does_not_replace_what_the_node_itself_reported() {
    let mut w = settled();
    let startup = |boot| Startup {
        boot,
        resumed: false,
    };
    let (number, _) = *w.nodes[0].sent_heartbeats.back().expect("a heartbeat");
    w.step(2, Event::Startup(startup(2)));
    w.run(300);
    let advertised = |w: &World| w.nodes[0].quorum.peers[&NodeId(2)].advertised.current();
    let before = advertised(&w);
    let mut outdated = before.expect("node 2 was heard");
    outdated.startup = startup(1);
    let refusal = crate::presence::types::LeaseRefusal {
        node: NodeId(2),
        ends_in_ms: 0,
        said: Some((outdated, 0)),
        renewed_ago_ms: None,
    };
    let response = crate::presence::types::VoterResponse {
        number,
        refusals: vec![refusal],
        ..Default::default()
    };
    w.nodes[0].on_voter_response(w.now, NodeId(3), &response);
    w.step(1, Event::Tick);
    assert_eq!(advertised(&w), before);
    assert!(w.when(1, &Effect::Startup(NodeId(2), startup(2))).is_some());
    assert_eq!(w.when(1, &Effect::Startup(NodeId(2), startup(1))), None);
}

/// Node 9 is known only through voters 2 and 3, of which 3 missed its last change of policy.
#[test]
fn relayed_policy_counts_only_if_it_is_certainly_the_newest() {
    use crate::presence::types::{AdvertisedPolicy, LeaseRefusal, VoterResponse};

    let last_heartbeat = |w: &World| w.nodes[0].sent_heartbeats.back().expect("a heartbeat").0;
    let relay = |w: &mut World, voter, number, lets_go, ago_ms| {
        let pledge = Some(LeaseExpiryPolicy {
            lets_go,
            watchdog_ms: 0,
            disks: crate::terms::Disks::NONE,
        });
        let policy = AdvertisedPolicy {
            pledge,
            ..Default::default()
        };
        let refusal = LeaseRefusal {
            node: NodeId(9),
            ends_in_ms: 0,
            said: Some((policy, ago_ms)),
            renewed_ago_ms: None,
        };
        let response = VoterResponse {
            number,
            refusals: vec![refusal],
            ..Default::default()
        };
        w.nodes[0].on_voter_response(w.now, NodeId(voter), &response);
        let assumed = w.nodes[0].quorum.peers[&NodeId(9)].advertised.current();
        assumed.and_then(|it| it.pledge).expect("a policy").lets_go
    };
    for stops_now in [false, true] {
        let mut w = settled();
        let delayed = last_heartbeat(&w);
        w.run(600);
        let recent = last_heartbeat(&w);
        assert_eq!(relay(&mut w, 2, recent, stops_now, 100), stops_now);
        assert!(!relay(&mut w, 3, delayed, !stops_now, 0), "order unknown");
        assert_eq!(relay(&mut w, 3, recent, !stops_now, 600), stops_now);
        assert_eq!(relay(&mut w, 3, delayed, !stops_now, 0), stops_now);
    }
}
