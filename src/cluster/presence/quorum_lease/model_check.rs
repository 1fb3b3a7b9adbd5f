//! Bounded model checker for promises and refusals. It runs the real holder, voters and judges over
//! every interleaving in a small model of message delays, restarts, elections and voter changes.
//! Node 0 holds leases; nodes 1 and 2 may lead; all three vote.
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
    /// Number of delayed requests. They and their responses may take any time or be lost; all
    /// others are answered immediately.
    late: u8,
    /// Whether the node may request leases of different lengths.
    lengths: bool,
    /// Number of voter restarts.
    restarts: u8,
    /// Number of leader changes.
    elections: u8,
    /// Whether node 1 becomes the only voter, by joint consensus.
    changes: bool,
    /// Whether the cluster has just switched from leader-granted leases to promises.
    older: bool,
    /// Whether the leader persists notes and reads them after a restart. Only the leader restarts
    /// then.
    notes: bool,
    /// The voters that node 0 can reach, and those that the leader's refusal requests can reach.
    reached: (&'static [usize], &'static [usize]),
}

const CALM: Bound = Bound {
    late: 0,
    lengths: false,
    restarts: 0,
    elections: 0,
    changes: false,
    older: false,
    notes: false,
    reached: (&[0, 1, 2], &[0, 1, 2]),
};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Message {
    Question {
        voter: usize,
        asked: Mono,
        roll: u8,
        wanted: u64,
    },
    Promise {
        voter: usize,
        asked: Mono,
        ms: u64,
    },
    Doubt {
        judge: usize,
        voter: usize,
        asked: Mono,
    },
    Refusal {
        judge: usize,
        voter: usize,
        asked: Mono,
        ends: Mono,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct World {
    voters: [Voter; 3],
    /// The voter configuration that each node knows: all three, joint, or node 1 alone. A follower
    /// uses the one in its log.
    rolls: [u8; 3],
    /// The newest configuration in the leader's log, which its own lease module may learn of
    /// slightly later.
    newest_roll: u8,
    /// Which nodes have switched to promises.
    promises: [bool; 3],
    notes: [VoterRecordTracker; 3],
    /// Each node's note on disk, and the note being written.
    disks: [(Option<VoterRecord>, Option<VoterRecord>); 3],
    holder: LeaseHolder,
    judges: [RefusalTracker; 3],
    leader: usize,
    wire: BTreeSet<Message>,
    /// When the last lease of node 0 ends, or ended.
    held_until: Mono,
    left: Bound,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    Wait,
    /// Node 0 requests a promise: the voter, the length, and whether the request is delayed.
    Ask(usize, u64, bool),
    /// The leader requests a refusal: the voter, and whether the request is delayed.
    Doubt(usize, bool),
    Arrive(Message),
    Restart(usize),
    Elect,
    Propose,
    Learn(usize),
    /// The leader grants a lease under the older protocol.
    Grant,
    /// A node switches to promises.
    Hear(usize),
    /// A note reaches the disk; its node may be notified afterwards.
    Write(usize),
    Noted(usize),
}

struct Report {
    states: usize,
    wrong: Option<Vec<Step>>,
    proven: bool,
}

fn sets(roll: u8) -> Vec<BTreeSet<NodeId>> {
    let all: BTreeSet<NodeId> = (0..3).map(NodeId).collect();
    let one = BTreeSet::from([NodeId(1)]);
    match roll {
        0 => vec![all],
        1 => vec![all, one],
        _ => vec![one],
    }
}

fn roll(number: u8) -> VoterConfigId {
    VoterConfigId {
        term: 1,
        index: u64::from(number),
    }
}

/// Explores all states within the bound. Only a 64-bit hash of each visited state is kept.
fn explore(bound: Bound) -> Report {
    let mut known: IndexSet<u64> = IndexSet::new();
    let mut from: Vec<(usize, Step)> = vec![(0, Step::Wait)];
    let mut next = VecDeque::from([World::new(bound)]);
    known.insert(next[0].number());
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
                    states: known.len(),
                    wrong: Some(steps.into()),
                    proven,
                };
            }
        }
        for step in world.steps() {
            let mut then = world.clone();
            then.take(step);
            if known.insert(then.number()) {
                from.push((at, step));
                next.push_back(then);
            }
        }
        at += 1;
        assert!(at < STATES, "the search does not end: {bound:?}");
    }
    Report {
        states: known.len(),
        wrong: None,
        proven,
    }
}

impl World {
    /// Returns the initial state, in which all nodes have been up for a long time.
    fn new(left: Bound) -> Self {
        let long_ago = NOW.minus(LATER);
        let mut world = Self {
            voters: std::array::from_fn(|_| {
                let mut voter = Voter::new(long_ago, LENGTHS, None);
                voter.refuse(long_ago, NodeId(0));
                voter
            }),
            rolls: [0; 3],
            newest_roll: 0,
            promises: [!left.older; 3],
            notes: std::array::from_fn(|_| VoterRecordTracker::default()),
            disks: [(None, None); 3],
            holder: LeaseHolder::default(),
            judges: std::array::from_fn(|_| RefusalTracker::new(long_ago, LENGTHS, None)),
            leader: if left.changes { 2 } else { 1 },
            wire: BTreeSet::new(),
            held_until: NOW.minus(STOP),
            left,
        };
        world.age(0);
        world
    }

    fn number(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        self.hash(&mut hasher);
        hasher.finish()
    }

    /// Whether the leader considers the loss of node 0 proven. A deposed leader's conclusion is
    /// never committed.
    fn is_proven(&self) -> bool {
        let (judge, voters) = (&self.judges[self.leader], sets(self.rolls[self.leader]));
        let rolls = (roll(self.rolls[self.leader]), roll(self.newest_roll));
        let free = judge.lease_free_from(NOW, NodeId(0), &voters, rolls);
        free.is_some_and(|free| free.plus(STOP) <= NOW)
    }

    fn steps(&self) -> Vec<Step> {
        let mut steps = vec![Step::Wait];
        steps.extend(self.wire.iter().map(|message| Step::Arrive(*message)));
        let late = self.left.late > 0;
        let lengths = match self.left.lengths {
            true => 1..=LENGTHS.longest_ms,
            false => LENGTHS.longest_ms..=LENGTHS.longest_ms,
        };
        for voter in 0..3 {
            let asks = self.promises[0] && self.left.reached.0.contains(&voter);
            for ms in lengths.clone().filter(|_| asks) {
                steps.push(Step::Ask(voter, ms, false));
                steps.extend((late && voter != 0).then_some(Step::Ask(voter, ms, true)));
            }
            if self.promises[self.leader] && self.left.reached.1.contains(&voter) {
                let far = late && voter != self.leader;
                steps.push(Step::Doubt(voter, false));
                steps.extend(far.then_some(Step::Doubt(voter, true)));
            }
            if self.left.restarts > 0 && (voter == self.leader || !self.left.notes) {
                steps.push(Step::Restart(voter));
            }
            if !self.promises[voter] {
                steps.push(Step::Hear(voter));
            }
            match self.disks[voter] {
                (_, None) => {}
                (found, writing) if found == writing => steps.push(Step::Noted(voter)),
                _ => steps.push(Step::Write(voter)),
            }
            if self.rolls[voter] < self.newest_roll {
                steps.push(Step::Learn(voter));
            }
        }
        if self.may_change() {
            steps.push(Step::Propose);
        }
        if self.left.elections > 0 {
            steps.push(Step::Elect);
        }
        if self.promises.iter().filter(|knows| !**knows).count() >= 2 {
            steps.push(Step::Grant);
        }
        steps
    }

    /// Node 2 leads the change. It proposes the final configuration once majorities of both voter
    /// sets have the joint one in their logs.
    fn may_change(&self) -> bool {
        let agreed = self.newest_roll == 0 || self.newest_roll == 1 && self.rolls[1] == 1;
        self.left.changes && agreed
    }

    fn take(&mut self, step: Step) {
        match step {
            Step::Wait => self.age(1),
            Step::Ask(voter, wanted, late) => {
                let question = Message::Question {
                    voter,
                    asked: NOW,
                    roll: self.rolls[0],
                    wanted,
                };
                self.left.late -= u8::from(late);
                self.send(question, late);
            }
            Step::Doubt(voter, late) => {
                let doubt = Message::Doubt {
                    judge: self.leader,
                    voter,
                    asked: NOW,
                };
                self.left.late -= u8::from(late);
                self.send(doubt, late);
            }
            Step::Arrive(message) => {
                self.wire.remove(&message);
                self.arrive(message, true);
            }
            Step::Restart(node) => {
                self.left.restarts -= 1;
                let (found, _) = self.disks[node];
                self.disks[node] = (found, None);
                self.notes[node] = VoterRecordTracker::new(found);
                self.voters[node] = Voter::new(NOW, LENGTHS, found);
                self.judges[node] = RefusalTracker::new(NOW, LENGTHS, found);
                self.judges[node].set_voter_config(roll(self.rolls[node]));
                if node == 0 {
                    self.holder = LeaseHolder::default();
                }
            }
            Step::Elect => {
                self.left.elections -= 1;
                self.leader = 2;
            }
            Step::Propose => self.newest_roll += 1,
            Step::Learn(node) => {
                self.rolls[node] += 1;
                if node == self.leader {
                    self.judges[node].record_voter_change(NOW);
                    self.judges[node].set_voter_config(roll(self.rolls[node]));
                }
            }
            Step::Grant => self.held_until = self.held_until.max(NOW.plus(LENGTHS.longest_ms)),
            Step::Hear(node) => self.hears_of_promises(node),
            Step::Write(node) => self.disks[node].0 = self.disks[node].1,
            Step::Noted(node) => {
                self.disks[node].1 = None;
                self.notes[node].on_persisted(&mut self.voters[node]);
            }
        }
        self.note();
        let until = self.holder.valid_until(&sets(self.rolls[0]));
        if let Some(until) = until.filter(|until| *until > NOW) {
            self.held_until = self.held_until.max(until);
        }
    }

    fn note(&mut self) {
        let (node, own) = (self.leader, roll(self.rolls[self.leader]));
        if !self.left.notes || !self.promises[node] {
            return;
        }
        let about = (&mut self.voters[node], &self.judges[node]);
        if let Some(note) = self.notes[node].next_to_write(NOW, LENGTHS, about, (own, own)) {
            self.disks[node].1 = Some(note);
        }
    }

    fn hears_of_promises(&mut self, node: usize) {
        if !self.promises[node] {
            self.promises[node] = true;
            self.voters[node].start_granting(NOW);
        }
    }

    fn send(&mut self, message: Message, late: bool) {
        match late {
            true => drop(self.wire.insert(message)),
            false => self.arrive(message, false),
        }
    }

    /// Delivers a message. The response to a delayed request may be delayed too.
    fn arrive(&mut self, message: Message, late: bool) {
        match message {
            Message::Question {
                voter,
                asked,
                roll: theirs,
                wanted,
            } => {
                self.hears_of_promises(voter);
                let rolls = (roll(theirs), roll(self.rolls[voter]));
                if self.left.notes && self.left.lengths && voter == self.leader {
                    self.notes[voter].record_requested_length(NOW, NodeId(0), wanted);
                }
                let ms = self.voters[voter].grant(NOW, NodeId(0), wanted, rolls);
                if ms > 0 {
                    self.send(Message::Promise { voter, asked, ms }, late);
                }
            }
            Message::Promise { voter, asked, ms } => {
                self.holder.record_grant(NodeId(voter as u32), 0, asked, ms);
            }
            Message::Doubt {
                judge,
                voter,
                asked,
            } => {
                self.hears_of_promises(voter);
                let ends = self.voters[voter].refuse(NOW, NodeId(0));
                let refusal = Message::Refusal {
                    judge,
                    voter,
                    asked,
                    ends,
                };
                self.send(refusal, late);
            }
            Message::Refusal {
                judge,
                voter,
                asked,
                ends,
            } => {
                let voter = NodeId(voter as u32);
                self.judges[judge].record_refusal(NodeId(0), voter, asked, ends);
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
            .for_each(|v| v.each_moment(&mut older));
        self.judges
            .iter_mut()
            .for_each(|j| j.each_moment(&mut older));
        self.notes
            .iter_mut()
            .for_each(|n| n.each_moment(&mut older));
        self.holder.each_moment(&mut older);
        // Dropping expired refusals must not hide the seeded bug that relies on them.
        if !seeded(Bug::OldRefusalCounts) {
            self.judges.iter_mut().for_each(|j| j.drop_before(NOW));
        }
        let held = self.held_until > NOW;
        older(&mut self.held_until, Past::Ended);
        if held && self.held_until <= NOW {
            // An incarnation ends with its lease.
            self.holder = LeaseHolder::default();
        }
        let mut wire = BTreeSet::new();
        for mut message in std::mem::take(&mut self.wire) {
            let (asked, matters) = match &mut message {
                Message::Question { asked, wanted, .. } => (asked, *wanted),
                Message::Promise { asked, ms, .. } => (asked, *ms),
                Message::Doubt { asked, .. } => (asked, LENGTHS.refusal_ms),
                Message::Refusal { asked, ends, .. } => {
                    older(ends, Past::Ended);
                    (asked, LENGTHS.refusal_ms)
                }
            };
            *asked = asked.minus(ms);
            if asked.plus(matters) > NOW {
                wire.insert(message);
            }
        }
        self.wire = wire;
    }
}

/// The fault scenarios to explore.
const TROUBLES: [Bound; 9] = [
    CALM,
    Bound {
        lengths: true,
        ..CALM
    },
    Bound {
        restarts: 1,
        ..CALM
    },
    Bound {
        elections: 1,
        ..CALM
    },
    Bound {
        older: true,
        ..CALM
    },
    Bound {
        changes: true,
        ..CALM
    },
    Bound { late: 1, ..CALM },
    NOTED,
    Bound {
        changes: true,
        notes: true,
        restarts: 1,
        reached: (&[0, 2], &[1]),
        ..CALM
    },
];

/// A restart in which persisted notes make up for the lost memory.
const NOTED: Bound = Bound {
    notes: true,
    reached: (&[0, 1], &[1, 2]),
    lengths: true,
    restarts: 1,
    ..CALM
};

#[test]
fn no_lease_is_held_when_the_loss_of_a_node_is_proven() {
    for bound in TROUBLES {
        let report = explore(bound);
        println!("{bound:?}: {} states", report.states);
        assert_eq!(report.wrong, None, "{bound:?}");
        assert!(report.proven, "{bound:?}: no loss is ever proven");
    }
}

/// Returns the scenario that exposes a seeded bug.
fn trouble_for(bug: Bug) -> Bound {
    match bug {
        Bug::PromiseForgotten | Bug::PromiseAtOnce => Bound {
            restarts: 1,
            ..CALM
        },
        Bug::OwnLength => Bound {
            lengths: true,
            ..CALM
        },
        Bug::OutdatedVotersCount | Bug::OutdatedJudge | Bug::FormerVotersForgotten => Bound {
            changes: true,
            ..CALM
        },
        Bug::LongerBeforeNoted | Bug::ShorterTooSoon => NOTED,
        Bug::SettledTooSoon => Bound {
            changes: true,
            notes: true,
            restarts: 1,
            reached: (&[0, 2], &[1]),
            ..CALM
        },
        Bug::OlderLeasesForgotten => Bound {
            older: true,
            ..CALM
        },
        _ => CALM,
    }
}

#[test]
fn every_seeded_bug_is_found() {
    for bug in Bug::PROMISES {
        seed(Some(bug));
        let found = explore(trouble_for(bug)).wrong;
        seed(None);
        println!("{bug:?}: {found:?}");
        assert!(found.is_some(), "{bug:?}");
    }
}
