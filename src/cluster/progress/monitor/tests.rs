use super::*;

const LEADER: NodeId = NodeId(1);
const FAULTY: NodeId = NodeId(3);

/// The leader, node 1, and what it has done.
struct World {
    monitor: Monitor,
    input: Observation,
    now: Mono,
    handovers: Vec<NodeId>,
    /// Whether the leader's own connections pass large messages.
    reaches_peers: bool,
}

impl World {
    fn new(voters: u32) -> Self {
        let peer = |id| Peer {
            id: NodeId(id),
            votes: true,
            may_lead: true,
            record: Some(PeerRecord {
                is_online: true,
                is_recoverable: true,
                ..PeerRecord::default()
            }),
            progress: Some(Progress::default()),
            ..Peer::default()
        };
        let input = Observation {
            loss_timeout_ms: 5_000,
            commit_wait_ms: 0,
            peers: (2..=voters).map(peer).collect(),
            own_record: None,
        };
        Self {
            monitor: Monitor::default(),
            input,
            now: Mono(1_000_000),
            handovers: Vec::new(),
            reaches_peers: false,
        }
    }

    fn peer(&mut self, id: NodeId) -> &mut Peer {
        self.input.peers.iter_mut().find(|it| it.id == id).unwrap()
    }

    fn record(&mut self, id: NodeId) -> &mut PeerRecord {
        self.peer(id).record.as_mut().unwrap()
    }

    /// Steps once a second. `fault` gets each peer and the milliseconds since the call.
    fn run(&mut self, seconds: u64, fault: impl Fn(&mut Peer, u64)) {
        for second in 0..=seconds {
            self.now = self.now.plus(1_000);
            (self.input.peers.iter_mut()).for_each(|peer| fault(peer, second * 1_000));
            for effect in self.monitor.step(self.now, &self.input) {
                match effect {
                    Effect::Record(LEADER, None) => self.input.own_record = None,
                    Effect::Record(id, cause) => self.record(id).cause = cause,
                    Effect::HandOver(id) => self.handovers.push(id),
                    Effect::HandOverIfReached(id) => {
                        self.handovers.extend(self.reaches_peers.then_some(id))
                    }
                }
            }
        }
    }

    fn change_leader(&mut self) {
        self.monitor = Monitor::default();
        self.record(FAULTY).is_second_opinion = true;
    }

    fn excludes(&self) -> bool {
        !self.monitor.excluded().is_empty()
    }
}

fn on_faulty(fault: impl Fn(&mut Peer, u64)) -> impl Fn(&mut Peer, u64) {
    move |peer, ms| {
        if peer.id == FAULTY {
            fault(peer, ms);
        }
    }
}

fn report(progress: Progress) -> impl Fn(&mut Peer, u64) {
    on_faulty(move |peer, _| peer.progress = Some(progress))
}

fn no_acks(peer: &mut Peer, ms: u64) {
    peer.unacknowledged_ms = ms;
}

fn no_results(peer: &mut Peer, ms: u64) {
    peer.progress.as_mut().unwrap().unwritten_ms = ms;
}

fn no_commands(peer: &mut Peer, ms: u64) {
    peer.undelivered_ms = ms;
}

fn no_large_packets(peer: &mut Peer, ms: u64) {
    peer.progress.as_mut().unwrap().unreached_ms = Some(ms);
}

#[test]
fn unreachable_node_keeps_its_resources_while_nothing_waits_for_it() {
    for fault in [no_acks, no_large_packets] {
        let mut w = World::new(3);
        w.run(9, on_faulty(fault));
        assert_eq!(w.record(FAULTY).cause, None);
        w.run(600, on_faulty(fault));
        assert_eq!(w.record(FAULTY).cause, Some(Degradation::Unreachable));
        assert!(!w.excludes() && w.handovers.is_empty());
        w.peer(FAULTY).unacknowledged_ms = 0;
        w.run(1, report(Progress::default()));
        assert_eq!(w.record(FAULTY).cause, None);
    }
}

#[test]
fn node_that_blocks_a_recovery_is_excluded_by_the_second_leader() {
    for fault in [no_results, no_commands] {
        let mut w = World::new(3);
        w.run(12, on_faulty(fault));
        assert_eq!(w.handovers, [NodeId(2)]);
        assert!(!w.excludes());
        w.change_leader();
        w.run(4, on_faulty(|peer, ms| fault(peer, ms + 12_000)));
        assert!(!w.excludes(), "the new leader's connection gets its time");
        w.run(2, on_faulty(|peer, ms| fault(peer, ms + 17_000)));
        assert!(w.excludes() && w.handovers.len() == 1);
    }
}

#[test]
fn node_is_excluded_if_no_other_node_takes_over() {
    for may_lead in [false, true] {
        let mut w = World::new(3);
        w.peer(NodeId(2)).may_lead = may_lead;
        w.run(14, on_faulty(no_results));
        assert!(w.excludes());
        assert_eq!(w.handovers.len(), usize::from(may_lead));
    }
}

#[test]
fn node_whose_loss_would_recover_nothing_is_not_excluded() {
    let mut w = World::new(3);
    w.record(FAULTY).is_recoverable = false;
    w.run(600, on_faulty(no_results));
    assert!(!w.excludes() && w.handovers.is_empty());
}

#[test]
fn lost_node_rejoins_only_when_traffic_passes() {
    let mut w = World::new(3);
    w.record(FAULTY).is_online = false;
    w.record(FAULTY).cause = Some(Degradation::Unreachable);
    w.run(1, on_faulty(no_large_packets));
    assert!(w.excludes());
    w.run(60, on_faulty(|peer, _| peer.progress = None));
    assert!(w.excludes());
    w.run(1, report(Progress::default()));
    assert!(!w.excludes() && w.record(FAULTY).cause.is_none());
}

#[test]
fn leader_that_nobody_reaches_blames_nobody() {
    for voters in [2, 3, 5] {
        let mut w = World::new(voters);
        w.run(60, no_large_packets);
        assert!(w.handovers.is_empty());
        w.run(20, no_results);
        assert_eq!(w.handovers, [NodeId(2)]);
        assert!(!w.excludes() && w.record(NodeId(2)).cause.is_none());
    }
}

#[test]
fn slow_commits_and_a_long_loss_timeout_extend_the_timeout() {
    for (commit_wait_ms, loss_timeout_ms) in [(8_000, 5_000), (0, 34_000)] {
        let mut w = World::new(3);
        (w.input.commit_wait_ms, w.input.loss_timeout_ms) = (commit_wait_ms, loss_timeout_ms);
        w.run(33, on_faulty(no_results));
        assert_eq!(w.record(FAULTY).cause, None);
    }
}

#[test]
fn failed_disk_is_recorded_and_never_excluded() {
    let mut w = World::new(3);
    let failed = Progress {
        disk_failed: true,
        ..Progress::default()
    };
    w.peer(FAULTY).progress = Some(failed);
    w.run(600, on_faulty(no_acks));
    assert_eq!(w.record(FAULTY).cause, Some(Degradation::Disk));
    assert!(!w.excludes() && w.handovers.is_empty());
    w.run(5, report(Progress::default()));
    assert_eq!(w.record(FAULTY).cause, None, "it has time to catch up");
}

#[test]
fn leader_that_no_peer_reaches_hands_over_if_it_reaches_them() {
    for reaches_peers in [true, false] {
        let mut world = World::new(3);
        world.reaches_peers = reaches_peers;
        world.run(15, |peer, ms| {
            peer.progress.as_mut().unwrap().unreached_ms = Some(ms)
        });
        assert_eq!(world.handovers.len(), usize::from(reaches_peers));
        assert!(!world.excludes());
    }
}

#[test]
fn new_leader_withdraws_an_outdated_verdict_on_itself() {
    for (cause, disk_failed, stays) in [
        (Degradation::Unreachable, false, false),
        (Degradation::Disk, false, false),
        (Degradation::Disk, true, true),
    ] {
        let mut w = World::new(3);
        w.input.own_record = Some(OwnRecord {
            id: LEADER,
            cause,
            progress: Progress {
                disk_failed,
                ..Progress::default()
            },
        });
        // The previous leader is lost.
        w.run(1, on_faulty(|peer, _| peer.progress = None));
        assert_eq!(w.input.own_record.is_some(), stays, "{cause:?}");
    }
}

#[test]
fn two_node_survivor_withdraws_the_verdict_on_itself() {
    let mut w = World::new(2);
    w.input.own_record = Some(OwnRecord {
        id: LEADER,
        cause: Degradation::Unreachable,
        progress: Progress::default(),
    });
    w.run(1, |peer, _| (peer.votes, peer.progress) = (false, None));
    assert!(w.input.own_record.is_none());
}
