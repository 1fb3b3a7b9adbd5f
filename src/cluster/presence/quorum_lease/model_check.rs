//! Bounded model checker for promises and refusals. It runs the real holder, voters and refusal
//! trackers over every interleaving in a small model of message delays, restarts, elections and
//! voter changes. Node 0 holds leases; nodes 1 and 2 may lead; all three vote.
//!
//! Time advances in discrete steps and every timestamp is stored relative to now, so the state
//! space is finite: the search terminates, and its result holds for runs of any length.
//!
//! Invariant checked in each state: whenever the leader considers the loss of node 0 proven, node 0
//! holds no lease and has held none for its whole stop deadline.

use std::collections::{BTreeSet, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};

use indexmap::IndexSet;

use super::{
    LeaseDurations, LeaseHolder, Past, RefusalTracker, Voter, VoterConfigId, VoterRecord,
    VoterRecordTracker,
};
use crate::clock::Mono;
use crate::seeded::{Bug, seed, seeded};
use crate::terms::NodeId;

const NOW: Mono = Mono(1_000);
const LENGTHS: LeaseDurations = LeaseDurations {
    longest_ms: 2,
    longest_recorded_ms: 2,
    refusal_ms: 2,
};
/// The node's stop deadline.
const STOP: u64 = 1;
/// Maximum number of states before the search fails.
const STATES: usize = 3_000_000;
const LATER: u64 = LENGTHS.longest_ms + STOP;

/// Limits on the faults and events that are explored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Bound {
    /// Number of requests that may be delayed. A delayed request and its response may take any time
    /// or be lost; all other requests are answered immediately.
    late: u8,
    /// Whether the node may request leases of different lengths.
    lengths: bool,
    /// Number of voter restarts.
    restarts: u8,
    /// Number of leader changes.
    elections: u8,
    /// Whether node 1 becomes the only voter, by joint consensus.
    changes: bool,
    /// Whether the leader persists voter records and reads them after a restart. If set, the leader
    /// is the only node that restarts.
    records: bool,
    /// The voters that node 0 can reach, and those that the leader's refusal requests can reach.
    reached: (&'static [usize], &'static [usize]),
}

const NO_FAULTS: Bound = Bound {
    late: 0,
    lengths: false,
    restarts: 0,
    elections: 0,
    changes: false,
    records: false,
    reached: (&[0, 1, 2], &[0, 1, 2]),
};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Message {
    LeaseRequest {
        voter: usize,
        sent_at: Mono,
        voter_config: u8,
        wanted: u64,
    },
    Promise {
        voter: usize,
        sent_at: Mono,
        ms: u64,
    },
    RefusalRequest {
        requester: usize,
        voter: usize,
        sent_at: Mono,
    },
    Refusal {
        requester: usize,
        voter: usize,
        sent_at: Mono,
        ends: Mono,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct World {
    voters: [Voter; 3],
    /// The voter configuration that each node knows: all three nodes, the joint configuration, or
    /// node 1 alone. A follower uses the configuration in its log.
    voter_configs: [u8; 3],
    /// The newest configuration in the leader's log. The leader's lease module may learn of it
    /// slightly later.
    newest_config: u8,
    records: [VoterRecordTracker; 3],
    /// Each node's voter record on disk, and the voter record being written.
    disks: [(Option<VoterRecord>, Option<VoterRecord>); 3],
    holder: LeaseHolder,
    refusal_trackers: [RefusalTracker; 3],
    leader: usize,
    in_flight: BTreeSet<Message>,
    /// When the last lease of node 0 ends, or ended.
    held_until: Mono,
    budget: Bound,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    Wait,
    /// Node 0 requests a promise: the voter, the length, and whether the request is delayed.
    RequestLease(usize, u64, bool),
    /// The leader requests a refusal: the voter, and whether the request is delayed.
    RefusalRequest(usize, bool),
    Arrive(Message),
    Restart(usize),
    Elect,
    Propose,
    Learn(usize),
    /// A voter record reaches the disk; its node may be notified afterwards.
    Write(usize),
    RecordPersisted(usize),
}

struct Report {
    states: usize,
    violation: Option<Vec<Step>>,
    proven: bool,
}

fn sets(voter_config: u8) -> Vec<BTreeSet<NodeId>> {
    let all: BTreeSet<NodeId> = (0..3).map(NodeId).collect();
    let one = BTreeSet::from([NodeId(1)]);
    match voter_config {
        0 => vec![all],
        1 => vec![all, one],
        _ => vec![one],
    }
}

fn voter_config(number: u8) -> VoterConfigId {
    VoterConfigId {
        term: 1,
        index: u64::from(number),
    }
}

/// Explores all states within the bound. Only a 64-bit hash of each visited state is kept.
fn explore(bound: Bound) -> Report {
    let mut visited: IndexSet<u64> = IndexSet::new();
    let mut from: Vec<(usize, Step)> = vec![(0, Step::Wait)];
    let mut next = VecDeque::from([World::new(bound)]);
    visited.insert(next[0].state_hash());
    let (mut at, mut proven) = (0, false);
    while let Some(world) = next.pop_front() {
        if world.is_proven() {
            proven = true;
            if world.held_until.plus(STOP) > NOW {
                let mut steps = VecDeque::new();
                while at > 0 {
                    steps.push_front(from[at].1);
                    at = from[at].0;
                }
                return Report {
                    states: visited.len(),
                    violation: Some(steps.into()),
                    proven,
                };
            }
        }
        for step in world.steps() {
            let mut then = world.clone();
            then.take(step);
            if visited.insert(then.state_hash()) {
                from.push((at, step));
                next.push_back(then);
            }
        }
        at += 1;
        assert!(
            at < STATES,
            "the search exceeded the state limit: {bound:?}"
        );
    }
    Report {
        states: visited.len(),
        violation: None,
        proven,
    }
}

impl World {
    /// Returns the initial state, in which all nodes have been up for a long time.
    fn new(budget: Bound) -> Self {
        let long_ago = NOW.minus(LATER);
        let mut world = Self {
            voters: std::array::from_fn(|_| {
                let mut voter = Voter::new(long_ago, LENGTHS, None);
                voter.refuse(long_ago, NodeId(0));
                voter
            }),
            voter_configs: [0; 3],
            newest_config: 0,
            records: std::array::from_fn(|_| VoterRecordTracker::default()),
            disks: [(None, None); 3],
            holder: LeaseHolder::default(),
            refusal_trackers: std::array::from_fn(|_| RefusalTracker::new(long_ago, LENGTHS, None)),
            leader: if budget.changes { 2 } else { 1 },
            in_flight: BTreeSet::new(),
            held_until: NOW.minus(STOP),
            budget,
        };
        world.age(0);
        world
    }

    fn state_hash(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        self.hash(&mut hasher);
        hasher.finish()
    }

    /// Whether the leader considers the loss of node 0 proven. A deposed leader's conclusion is
    /// never committed.
    fn is_proven(&self) -> bool {
        let (tracker, voters) = (
            &self.refusal_trackers[self.leader],
            sets(self.voter_configs[self.leader]),
        );
        let voter_configs = (
            voter_config(self.voter_configs[self.leader]),
            voter_config(self.newest_config),
        );
        let free = tracker.lease_free_from(NOW, NodeId(0), &voters, voter_configs);
        free.is_some_and(|free| free.plus(STOP) <= NOW)
    }

    fn steps(&self) -> Vec<Step> {
        let mut steps = vec![Step::Wait];
        steps.extend(self.in_flight.iter().map(|message| Step::Arrive(*message)));
        let late = self.budget.late > 0;
        let lengths = match self.budget.lengths {
            true => 1..=LENGTHS.longest_ms,
            false => LENGTHS.longest_ms..=LENGTHS.longest_ms,
        };
        for voter in 0..3 {
            let can_request = self.budget.reached.0.contains(&voter);
            for ms in lengths.clone().filter(|_| can_request) {
                steps.push(Step::RequestLease(voter, ms, false));
                steps.extend((late && voter != 0).then_some(Step::RequestLease(voter, ms, true)));
            }
            if self.budget.reached.1.contains(&voter) {
                let far = late && voter != self.leader;
                steps.push(Step::RefusalRequest(voter, false));
                steps.extend(far.then_some(Step::RefusalRequest(voter, true)));
            }
            if self.budget.restarts > 0 && (voter == self.leader || !self.budget.records) {
                steps.push(Step::Restart(voter));
            }
            match self.disks[voter] {
                (_, None) => {}
                (found, writing) if found == writing => steps.push(Step::RecordPersisted(voter)),
                _ => steps.push(Step::Write(voter)),
            }
            if self.voter_configs[voter] < self.newest_config {
                steps.push(Step::Learn(voter));
            }
        }
        if self.may_change() {
            steps.push(Step::Propose);
        }
        if self.budget.elections > 0 {
            steps.push(Step::Elect);
        }
        steps
    }

    /// Node 2 leads the change. It proposes the final configuration once majorities of both voter
    /// sets have the joint one in their logs.
    fn may_change(&self) -> bool {
        let agreed =
            self.newest_config == 0 || self.newest_config == 1 && self.voter_configs[1] == 1;
        self.budget.changes && agreed
    }

    fn take(&mut self, step: Step) {
        match step {
            Step::Wait => self.age(1),
            Step::RequestLease(voter, wanted, late) => {
                let request = Message::LeaseRequest {
                    voter,
                    sent_at: NOW,
                    voter_config: self.voter_configs[0],
                    wanted,
                };
                self.budget.late -= u8::from(late);
                self.send(request, late);
            }
            Step::RefusalRequest(voter, late) => {
                let refusal_request = Message::RefusalRequest {
                    requester: self.leader,
                    voter,
                    sent_at: NOW,
                };
                self.budget.late -= u8::from(late);
                self.send(refusal_request, late);
            }
            Step::Arrive(message) => {
                self.in_flight.remove(&message);
                self.arrive(message, true);
            }
            Step::Restart(node) => {
                self.budget.restarts -= 1;
                let (found, _) = self.disks[node];
                self.disks[node] = (found, None);
                self.records[node] = VoterRecordTracker::new(found);
                self.voters[node] = Voter::new(NOW, LENGTHS, found);
                self.refusal_trackers[node] = RefusalTracker::new(NOW, LENGTHS, found);
                self.refusal_trackers[node]
                    .set_voter_config(voter_config(self.voter_configs[node]));
                if node == 0 {
                    self.holder = LeaseHolder::default();
                }
            }
            Step::Elect => {
                self.budget.elections -= 1;
                self.leader = 2;
            }
            Step::Propose => self.newest_config += 1,
            Step::Learn(node) => {
                self.voter_configs[node] += 1;
                if node == self.leader {
                    self.refusal_trackers[node].record_voter_change(NOW);
                    self.refusal_trackers[node]
                        .set_voter_config(voter_config(self.voter_configs[node]));
                }
            }
            Step::Write(node) => self.disks[node].0 = self.disks[node].1,
            Step::RecordPersisted(node) => {
                self.disks[node].1 = None;
                self.records[node].on_persisted(&mut self.voters[node]);
            }
        }
        self.write_record_if_due();
        let until = self.holder.valid_until(&sets(self.voter_configs[0]));
        if let Some(until) = until.filter(|until| *until > NOW) {
            self.held_until = self.held_until.max(until);
        }
    }

    fn write_record_if_due(&mut self) {
        let (node, own) = (self.leader, voter_config(self.voter_configs[self.leader]));
        if !self.budget.records {
            return;
        }
        let trackers = (&mut self.voters[node], &self.refusal_trackers[node]);
        if let Some(record) = self.records[node].next_to_write(NOW, LENGTHS, trackers, (own, own)) {
            self.disks[node].1 = Some(record);
        }
    }

    fn send(&mut self, message: Message, late: bool) {
        match late {
            true => drop(self.in_flight.insert(message)),
            false => self.arrive(message, false),
        }
    }

    /// Delivers a message. The response to a delayed request may be delayed too.
    fn arrive(&mut self, message: Message, late: bool) {
        match message {
            Message::LeaseRequest {
                voter,
                sent_at,
                voter_config: theirs,
                wanted,
            } => {
                let voter_configs = (
                    voter_config(theirs),
                    voter_config(self.voter_configs[voter]),
                );
                if self.budget.records && self.budget.lengths && voter == self.leader {
                    self.records[voter].record_requested_length(NOW, NodeId(0), wanted);
                }
                let ms = self.voters[voter].grant(NOW, NodeId(0), wanted, voter_configs);
                if ms > 0 {
                    self.send(Message::Promise { voter, sent_at, ms }, late);
                }
            }
            Message::Promise { voter, sent_at, ms } => {
                self.holder
                    .record_grant(NodeId(voter as u32), 0, sent_at, ms);
            }
            Message::RefusalRequest {
                requester,
                voter,
                sent_at,
            } => {
                let ends = self.voters[voter].refuse(NOW, NodeId(0));
                let refusal = Message::Refusal {
                    requester,
                    voter,
                    sent_at,
                    ends,
                };
                self.send(refusal, late);
            }
            Message::Refusal {
                requester,
                voter,
                sent_at,
                ends,
            } => {
                let voter = NodeId(voter as u32);
                self.refusal_trackers[requester].record_refusal(NodeId(0), voter, sent_at, ends);
            }
        }
    }

    /// Advances time and discards state that no longer matters.
    fn age(&mut self, ms: u64) {
        let mut older = |moment: &mut Mono, past: Past| {
            let matters = match past {
                Past::Over => 0,
                Past::Ended => STOP,
                Past::Began => LATER,
            };
            *moment = moment.minus(ms).max(NOW.minus(matters));
        };
        self.voters
            .iter_mut()
            .for_each(|v| v.for_each_timestamp(&mut older));
        self.refusal_trackers
            .iter_mut()
            .for_each(|j| j.for_each_timestamp(&mut older));
        self.records
            .iter_mut()
            .for_each(|n| n.for_each_timestamp(&mut older));
        self.holder.for_each_timestamp(&mut older);
        // Keep expired refusals if the seeded bug `OldRefusalCounts` is active, because dropping
        // them would hide it.
        if !seeded(Bug::OldRefusalCounts) {
            self.refusal_trackers
                .iter_mut()
                .for_each(|j| j.drop_before(NOW));
        }
        let held = self.held_until > NOW;
        older(&mut self.held_until, Past::Ended);
        if held && self.held_until <= NOW {
            // An incarnation ends with its lease.
            self.holder = LeaseHolder::default();
        }
        let mut in_flight = BTreeSet::new();
        for mut message in std::mem::take(&mut self.in_flight) {
            let (sent_at, matters) = match &mut message {
                Message::LeaseRequest {
                    sent_at, wanted, ..
                } => (sent_at, *wanted),
                Message::Promise { sent_at, ms, .. } => (sent_at, *ms),
                Message::RefusalRequest { sent_at, .. } => (sent_at, LENGTHS.refusal_ms),
                Message::Refusal { sent_at, ends, .. } => {
                    older(ends, Past::Ended);
                    (sent_at, LENGTHS.refusal_ms)
                }
            };
            *sent_at = sent_at.minus(ms);
            if sent_at.plus(matters) > NOW {
                in_flight.insert(message);
            }
        }
        self.in_flight = in_flight;
    }
}

/// The fault scenarios to explore.
const SCENARIOS: [Bound; 8] = [
    NO_FAULTS,
    Bound {
        lengths: true,
        ..NO_FAULTS
    },
    Bound {
        restarts: 1,
        ..NO_FAULTS
    },
    Bound {
        elections: 1,
        ..NO_FAULTS
    },
    Bound {
        changes: true,
        ..NO_FAULTS
    },
    Bound {
        late: 1,
        ..NO_FAULTS
    },
    RESTART_WITH_RECORD,
    Bound {
        changes: true,
        records: true,
        restarts: 1,
        reached: (&[0, 2], &[1]),
        ..NO_FAULTS
    },
];

/// A voter restarts, loses its in-memory promises and relies on its persisted voter record.
const RESTART_WITH_RECORD: Bound = Bound {
    records: true,
    reached: (&[0, 1], &[1, 2]),
    lengths: true,
    restarts: 1,
    ..NO_FAULTS
};

#[test]
fn no_lease_is_held_when_the_loss_of_a_node_is_proven() {
    assert_no_violation(&SCENARIOS[..3]);
}

#[test]
#[ignore = "takes minutes: .ci/simulation"]
fn no_interleaving_of_further_faults_leaves_a_lease_on_a_lost_node() {
    assert_no_violation(&SCENARIOS[3..]);
}

fn assert_no_violation(bounds: &[Bound]) {
    for &bound in bounds {
        let report = explore(bound);
        println!("{bound:?}: {} states", report.states);
        assert_eq!(report.violation, None, "{bound:?}");
        assert!(report.proven, "{bound:?}: no loss is ever proven");
    }
}

/// Returns the scenario that exposes a seeded bug.
fn scenario_for(bug: Bug) -> Bound {
    match bug {
        Bug::PromiseForgotten | Bug::PromiseAtOnce => Bound {
            restarts: 1,
            ..NO_FAULTS
        },
        Bug::OwnLength => Bound {
            lengths: true,
            ..NO_FAULTS
        },
        Bug::OutdatedVotersCount | Bug::OutdatedJudge | Bug::FormerVotersForgotten => Bound {
            changes: true,
            ..NO_FAULTS
        },
        Bug::LongerBeforeNoted | Bug::ShorterTooSoon => RESTART_WITH_RECORD,
        Bug::SettledTooSoon => Bound {
            changes: true,
            records: true,
            restarts: 1,
            reached: (&[0, 2], &[1]),
            ..NO_FAULTS
        },
        _ => NO_FAULTS,
    }
}

#[test]
#[ignore = "takes minutes: .ci/simulation"]
fn every_seeded_bug_is_found() {
    for bug in Bug::QUORUM_LEASE {
        seed(Some(bug));
        let found = explore(scenario_for(bug)).violation;
        seed(None);
        println!("{bug:?}: {found:?}");
        assert!(found.is_some(), "{bug:?}");
    }
}
