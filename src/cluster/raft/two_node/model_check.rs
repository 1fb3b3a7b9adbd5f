//! Bounded model checker for two nodes. It runs the real state machine over a small model of Raft,
//! disks, fence devices and the network. The number of faults is bounded (crashes, partitions, lost
//! results, ...); everything else happens in any order.
//!
//! Properties checked in every state:
//! - while a sole voter leads, its peer (a learner) runs only the resources that this leader
//!   assigned to it;
//! - the two nodes are never both sole voters on disk;
//! - the leader has every acknowledged write;
//! - once faults stop, both nodes become voters with equal logs, and writes are acknowledged;
//! - a node that may fence its peer, and succeeds, goes on to lead as the sole voter;
//! - a sole voter leads again after a restart, without its peer.

use std::collections::BTreeSet;

use indexmap::IndexSet;

use super::types::{Effect, Event, LogPosition, PeerDownProof, Phase, VotingStatus};
use super::{Hello, Machine, next_term};

/// Limits on the events in one run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Bound {
    /// Node crashes or power losses.
    pub(super) crashes: u8,
    /// Crashes of only the daemon, which is restarted. Its resources keep running.
    pub(super) restarts: u8,
    /// One-way link failures (two for a full partition).
    pub(super) link_failures: u8,
    /// Client writes.
    pub(super) writes: u8,
    /// Elections.
    pub(super) elections: u8,
    /// Fencing attempts.
    pub(super) fencing_attempts: u8,
    /// Fencing attempts with an unknown result; they may take effect at once, later or never. The
    /// last case includes an attempt that the policy forbids.
    pub(super) unknown_fencing_results: u8,
    /// Fencing attempts against a peer that is responding.
    pub(super) false_alarms: u8,
    /// Manual confirmations that a node is off. The model never confirms falsely.
    pub(super) confirmations: u8,
    /// Clean shutdowns.
    pub(super) leaves: u8,
    /// Failed elections, which only raise the term.
    pub(super) lost_votes: u8,
    /// Number of states after which the search is abandoned.
    pub(super) states: usize,
}

impl Bound {
    /// No faults.
    pub(super) const NONE: Self = Self {
        crashes: 0,
        restarts: 0,
        link_failures: 0,
        writes: 0,
        elections: 1,
        fencing_attempts: 0,
        unknown_fencing_results: 0,
        false_alarms: 0,
        confirmations: 0,
        leaves: 0,
        lost_votes: 0,
        states: 20_000_000,
    };
}

/// The result of a search.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Report {
    /// Number of distinct states visited.
    pub(super) states: usize,
    /// Whether every state within the bound was visited.
    pub(super) complete: bool,
    /// The violation, if any, and the steps that lead to it.
    pub(super) violation: Option<(String, Vec<String>)>,
    /// The phases that any node reached.
    pub(super) phases: BTreeSet<Phase>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Payload {
    Blank,
    Write(u8),
    Both,
    Sole(usize),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Entry {
    term: u8,
    payload: Payload,
}

/// The pending disk write.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Disk {
    Nothing,
    Proof,
    Decision,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Node {
    log: Vec<Entry>,
    /// Number of entries on disk. A leader may replicate entries that are not yet on its own disk.
    /// This matters for only one entry: the one that a sole voter writes to make its peer a voter
    /// again.
    synced: usize,
    vote: u8,
    /// `None` while the node is down.
    machine: Option<Machine>,
    incarnation: u8,
    disk: Disk,
    leads: bool,
    /// The leader and term that allowed this node to run managed resources. Unmanaged ones outlive
    /// a shutdown; the ownership record covers them.
    runs: Option<(usize, u8)>,
    /// The highest term that the peer reported.
    peer_term: u8,
}

/// A fencing attempt in progress.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct FencingAttempt {
    incarnation: u8,
    number: u64,
    executed: bool,
    /// Whether the requester has stopped waiting for the result.
    orphan: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct World {
    nodes: [Node; 2],
    /// For each node, whether its link to the other node is down.
    cut: [bool; 2],
    /// For each node, the response in flight to it and the incarnation to which that response is
    /// addressed. It may be arbitrarily late; the driver drops one that a newer one has overtaken.
    responses: [Option<(u8, Hello)>; 2],
    fencing_attempts: [Vec<FencingAttempt>; 2],
    acked: u8,
    written: u8,
    /// The faults and events that may still occur.
    budget: Bound,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    SendHello(usize),
    DeliverResponse(usize),
    PeerTimeout(usize),
    /// The fence device executes a pending attempt: the requester, and the index of the attempt.
    PowerOff(usize, usize),
    FencingSucceeded(usize, usize),
    FencingUnknown(usize, usize),
    /// A fencing attempt that its requester has abandoned is dropped without taking effect.
    FencingDropped(usize, usize),
    /// The peer responds again, and the request is cancelled before the device acts.
    Withdraw(usize, usize),
    CompleteDiskWrite(usize),
    Sync(usize),
    Elect(usize),
    LostVote(usize),
    Write(usize),
    Replicate(usize),
    /// The sole voter makes its peer a voter again.
    PromotePeer(usize),
    Crash(usize),
    Restart(usize),
    Boot(usize),
    CutLink(usize),
    Heal(usize),
    Confirm(usize),
    Leave(usize),
}

/// Explores every state within the bound, stopping at the first violation.
pub(super) fn explore(bound: Bound) -> Report {
    let mut visited: IndexSet<World> = IndexSet::new();
    let mut from: Vec<(usize, Option<Step>)> = vec![(0, None)];
    let mut phases = BTreeSet::new();
    visited.insert(World::new(bound));
    let mut at = 0;
    while let Some(world) = visited.get_index(at).cloned() {
        phases.extend(world.nodes.iter().filter_map(Node::phase));
        let violation = world.violation().or_else(|| world.liveness_violation());
        if let Some(violation) = violation {
            let mut steps = Vec::new();
            let mut back = at;
            while let (before, Some(step)) = from[back] {
                steps.push(format!("{step:?}"));
                back = before;
            }
            steps.reverse();
            return Report {
                states: visited.len(),
                complete: false,
                violation: Some((violation, steps)),
                phases,
            };
        }
        if visited.len() > bound.states {
            break;
        }
        for step in world.steps() {
            let mut next = world.clone();
            next.take(step);
            if visited.insert(next) {
                from.push((at, Some(step)));
            }
        }
        at += 1;
    }
    Report {
        states: visited.len(),
        complete: at == visited.len(),
        violation: None,
        phases,
    }
}

impl Node {
    fn phase(&self) -> Option<Phase> {
        self.machine.as_ref().map(Machine::phase)
    }

    /// Whether the peer's silence would begin a fencing attempt.
    fn may_fence(&self) -> bool {
        matches!(self.phase(), Some(Phase::Together | Phase::Waiting))
            && self
                .machine
                .as_ref()
                .and_then(Machine::fencing_right)
                .is_some()
    }

    fn up(&self) -> bool {
        self.machine.is_some()
    }

    fn is_raft_enabled(&self) -> bool {
        self.machine.as_ref().is_some_and(Machine::is_raft_enabled)
    }

    fn alone(&self) -> bool {
        self.phase() == Some(Phase::Alone)
    }

    fn last(&self) -> (u8, usize) {
        (self.log.last().map_or(0, |e| e.term), self.log.len())
    }

    fn writes(&self) -> u8 {
        writes(&self.log)
    }

    fn is_synced(&self) -> bool {
        self.synced == self.log.len()
    }

    fn config_on_disk(&self) -> Payload {
        let found = self.log[..self.synced]
            .iter()
            .rfind(|e| matches!(e.payload, Payload::Both | Payload::Sole(_)));
        found.map_or(Payload::Both, |entry| entry.payload)
    }

    /// Returns the state that this node reports to its peer.
    fn hello(&self) -> Option<Hello> {
        let hello = self.machine.as_ref()?.hello(u64::from(self.vote));
        let written = (self.config().1.index as usize) < self.synced;
        Some(if written {
            hello
        } else {
            hello.before_durable()
        })
    }

    /// Returns the payload and position of the latest membership entry.
    fn config(&self) -> (Payload, LogPosition) {
        let found = self
            .log
            .iter()
            .enumerate()
            .rfind(|(_, e)| matches!(e.payload, Payload::Both | Payload::Sole(_)));
        let (index, entry) = found.expect("the first entry is a membership entry");
        let position = LogPosition {
            term: u64::from(entry.term),
            index: index as u64,
        };
        (entry.payload, position)
    }
}

fn writes(log: &[Entry]) -> u8 {
    log.iter().fold(0, |all, entry| match entry.payload {
        Payload::Write(number) => all | 1 << number,
        _ => all,
    })
}

impl World {
    /// Creates a world in which both nodes are up, in contact and have a leader.
    fn new(budget: Bound) -> Self {
        let node = || Node {
            log: vec![Entry {
                term: 1,
                payload: Payload::Both,
            }],
            synced: 1,
            vote: 1,
            machine: None,
            incarnation: 0,
            disk: Disk::Nothing,
            leads: false,
            runs: None,
            peer_term: 0,
        };
        let mut world = Self {
            nodes: [node(), node()],
            cut: [false; 2],
            responses: [None, None],
            fencing_attempts: [Vec::new(), Vec::new()],
            acked: 0,
            written: 0,
            budget,
        };
        for x in 0..2 {
            world.take(Step::Boot(x));
        }
        for x in 0..2 {
            world.take(Step::SendHello(x));
            world.take(Step::DeliverResponse(x));
        }
        if world.can_elect(0) {
            world.take(Step::Elect(0));
        }
        world.take(Step::Replicate(0));
        world
    }

    fn is_connected(&self) -> bool {
        !self.cut[0] && !self.cut[1]
    }

    fn deliver(&mut self, x: usize, event: Event) {
        let Some(machine) = &mut self.nodes[x].machine else {
            return;
        };
        let mut effects = Vec::new();
        // Ignore the error: only a manual confirmation can be rejected, and a rejected event has no
        // effects.
        let _ = machine.step(event, &mut effects);
        for effect in effects {
            match effect {
                Effect::Fence(number) => {
                    let incarnation = self.nodes[x].incarnation;
                    self.fencing_attempts[x].push(FencingAttempt {
                        incarnation,
                        number,
                        executed: false,
                        orphan: false,
                    });
                }
                Effect::WriteProof(_) => self.nodes[x].disk = Disk::Proof,
                Effect::ContinueAlone => self.nodes[x].disk = Disk::Decision,
                Effect::Log(_) => {}
            }
        }
    }

    fn update_voting_status(&mut self, x: usize) {
        let (payload, position) = self.nodes[x].config();
        let voting_status = match payload {
            Payload::Sole(voter) if voter == x => VotingStatus::Sole,
            Payload::Sole(_) => VotingStatus::Outside,
            _ => VotingStatus::Both,
        };
        self.deliver(x, Event::VotersChanged(voting_status, position));
    }

    fn crash(&mut self, x: usize) {
        let node = &mut self.nodes[x];
        node.log.truncate(node.synced);
        (node.machine, node.disk, node.leads, node.runs) = (None, Disk::Nothing, false, None);
        node.peer_term = 0;
        for attempt in &mut self.fencing_attempts[x] {
            attempt.orphan = true;
        }
    }

    fn append(&mut self, x: usize, payload: Payload) {
        let node = &mut self.nodes[x];
        let term = node.vote;
        let in_order = node.is_synced();
        node.log.push(Entry { term, payload });
        if in_order {
            node.synced = node.log.len();
        }
    }

    /// Returns whether `x` can win an election, which requires a log at least as up to date as its
    /// peer's.
    fn can_elect(&self, x: usize) -> bool {
        let (node, peer) = (&self.nodes[x], &self.nodes[1 - x]);
        if self.budget.elections == 0 || !node.is_raft_enabled() || node.leads {
            return false;
        }
        match node.config().0 {
            _ if node.alone() => true,
            Payload::Both => {
                self.is_connected() && peer.is_raft_enabled() && node.last() >= peer.last()
            }
            _ => false,
        }
    }

    fn steps(&self) -> Vec<Step> {
        let mut steps = Vec::new();
        for x in 0..2 {
            let y = 1 - x;
            let (node, peer, budget) = (&self.nodes[x], &self.nodes[y], &self.budget);
            let mut push_if = |possible: bool, step: Step| {
                if possible {
                    steps.push(step);
                }
            };
            push_if(node.up() && peer.up() && !self.cut[x], Step::SendHello(x));
            push_if(self.responses[x].is_some(), Step::DeliverResponse(x));
            let reached = self.is_connected() && peer.up() && peer.is_raft_enabled();
            push_if(
                node.may_fence()
                    && budget.fencing_attempts > 0
                    && (!reached || budget.false_alarms > 0),
                Step::PeerTimeout(x),
            );
            for (at, attempt) in self.fencing_attempts[x].iter().enumerate() {
                push_if(!attempt.executed, Step::PowerOff(x, at));
                push_if(
                    attempt.executed && !attempt.orphan,
                    Step::FencingSucceeded(x, at),
                );
                push_if(
                    !attempt.orphan && budget.unknown_fencing_results > 0,
                    Step::FencingUnknown(x, at),
                );
                push_if(attempt.orphan, Step::FencingDropped(x, at));
                let obsolete = node
                    .machine
                    .as_ref()
                    .and_then(Machine::withdrawable_request);
                let pending =
                    !attempt.executed && !attempt.orphan && attempt.incarnation == node.incarnation;
                push_if(
                    pending && obsolete == Some(attempt.number),
                    Step::Withdraw(x, at),
                );
            }
            push_if(node.disk != Disk::Nothing, Step::CompleteDiskWrite(x));
            push_if(!node.is_synced(), Step::Sync(x));
            push_if(self.can_elect(x), Step::Elect(x));
            push_if(
                budget.lost_votes > 0 && node.is_raft_enabled() && node.config().0 == Payload::Both,
                Step::LostVote(x),
            );
            push_if(
                budget.writes > 0 && node.leads && node.is_raft_enabled(),
                Step::Write(x),
            );
            let reachable = node.leads
                && node.is_raft_enabled()
                && peer.is_raft_enabled()
                && self.is_connected();
            push_if(reachable && self.replicates(x), Step::Replicate(x));
            push_if(reachable && node.alone(), Step::PromotePeer(x));
            push_if(node.up() && budget.crashes > 0, Step::Crash(x));
            push_if(node.up() && budget.restarts > 0, Step::Restart(x));
            push_if(!node.up(), Step::Boot(x));
            push_if(!self.cut[x] && budget.link_failures > 0, Step::CutLink(x));
            push_if(self.cut[x], Step::Heal(x));
            // An operator's confirmation is correct if the peer is off and has not become the sole
            // voter since the two nodes were last in contact.
            let is_confirmation_true = !peer.up() && peer.config().1 <= node.config().1;
            push_if(
                node.up() && budget.confirmations > 0 && is_confirmation_true,
                Step::Confirm(x),
            );
            push_if(node.up() && budget.leaves > 0, Step::Leave(x));
        }
        steps
    }

    fn replicates(&self, x: usize) -> bool {
        let (node, peer) = (&self.nodes[x], &self.nodes[1 - x]);
        !node
            .log
            .iter()
            .map(|e| e.term)
            .eq(peer.log.iter().map(|e| e.term))
            || node.vote != peer.vote
            || peer.leads
            || peer.runs != node.runs
    }

    fn take(&mut self, step: Step) {
        match step {
            Step::SendHello(x) => self.send_hello(x),
            Step::DeliverResponse(x) => {
                let Some((incarnation, hello)) = self.responses[x].take() else {
                    return;
                };
                let node = &self.nodes[x];
                if node.up() && node.incarnation == incarnation && !self.cut[1 - x] {
                    self.nodes[x].peer_term = self.nodes[x].peer_term.max(hello.term as u8);
                    self.deliver(x, Event::PeerResponse(hello));
                }
            }
            Step::PeerTimeout(x) => {
                let peer = &self.nodes[1 - x];
                if self.is_connected() && peer.up() && peer.is_raft_enabled() {
                    self.budget.false_alarms -= 1;
                }
                self.budget.fencing_attempts = self.budget.fencing_attempts.saturating_sub(1);
                self.deliver(x, Event::PeerUnresponsive);
            }
            Step::PowerOff(x, at) => {
                self.fencing_attempts[x][at].executed = true;
                if self.fencing_attempts[x][at].orphan {
                    self.fencing_attempts[x].remove(at);
                }
                self.crash(1 - x);
            }
            Step::FencingSucceeded(x, at) => {
                let attempt = self.fencing_attempts[x].remove(at);
                let result = Ok(PeerDownProof::Device("device".into()));
                let number = attempt.number;
                self.deliver(x, Event::Fenced { number, result });
            }
            Step::FencingUnknown(x, at) => {
                self.budget.unknown_fencing_results -= 1;
                let number = self.fencing_attempts[x][at].number;
                self.fencing_attempts[x][at].orphan = true;
                if self.fencing_attempts[x][at].executed {
                    self.fencing_attempts[x].remove(at);
                }
                let result = Err("no result".into());
                self.deliver(x, Event::Fenced { number, result });
            }
            Step::FencingDropped(x, at) => drop(self.fencing_attempts[x].remove(at)),
            Step::Withdraw(x, at) => {
                let number = self.fencing_attempts[x].remove(at).number;
                let result = Err("withdrawn".into());
                self.deliver(x, Event::Fenced { number, result });
            }
            Step::CompleteDiskWrite(x) => self.disk(x),
            Step::Sync(x) => self.nodes[x].synced = self.nodes[x].log.len(),
            Step::Elect(x) => self.elect(x),
            Step::LostVote(x) => {
                self.budget.lost_votes -= 1;
                self.nodes[x].vote += 1;
                self.nodes[x].leads = false;
            }
            Step::Write(x) => {
                self.budget.writes -= 1;
                let number = self.written;
                self.written += 1;
                self.append(x, Payload::Write(number));
                if self.nodes[x].alone() {
                    self.acked |= 1 << number;
                }
            }
            Step::Replicate(x) => self.replicate(x),
            Step::PromotePeer(x) => {
                let before = self.nodes[x].synced;
                self.append(x, Payload::Both);
                self.nodes[x].synced = before;
                self.update_voting_status(x);
            }
            Step::Crash(x) => {
                self.budget.crashes -= 1;
                self.crash(x);
            }
            Step::Restart(x) => {
                self.budget.restarts -= 1;
                let Node { machine, runs, .. } = self.nodes[x].clone();
                self.crash(x);
                self.take(Step::Boot(x));
                self.nodes[x].runs = runs;
                if let Some(right) = machine.and_then(|it| it.fencing_right())
                    && let Some(successor) = &mut self.nodes[x].machine
                {
                    successor.inherit(right);
                }
            }
            Step::Boot(x) => {
                let node = &mut self.nodes[x];
                node.incarnation += 1;
                node.machine = Some(Machine::new(u64::from(node.incarnation)));
                self.update_voting_status(x);
            }
            Step::CutLink(x) => {
                self.budget.link_failures -= 1;
                self.cut[x] = true;
            }
            Step::Heal(x) => self.cut[x] = false,
            Step::Confirm(x) => {
                self.budget.confirmations -= 1;
                self.deliver(x, Event::Confirmed("root".into()));
            }
            Step::Leave(x) => {
                self.budget.leaves -= 1;
                self.nodes[x].runs = None;
                self.nodes[x].leads = false;
                self.deliver(x, Event::Leave);
                if !self.cut[x] {
                    self.send_hello(x);
                }
                self.crash(x);
            }
        }
    }

    fn send_hello(&mut self, x: usize) {
        let y = 1 - x;
        let vote = self.nodes[x].vote;
        let (Some(request), true) = (self.nodes[x].hello(), self.nodes[y].up()) else {
            return;
        };
        let incarnation = self.nodes[x].incarnation;
        self.nodes[y].peer_term = self.nodes[y].peer_term.max(vote);
        self.deliver(y, Event::PeerRequest(request));
        self.responses[x] = self.nodes[y].hello().map(|hello| (incarnation, hello));
    }

    fn disk(&mut self, x: usize) {
        match std::mem::replace(&mut self.nodes[x].disk, Disk::Nothing) {
            Disk::Nothing => {}
            Disk::Proof => self.deliver(x, Event::ProofWritten),
            Disk::Decision => {
                let node = &mut self.nodes[x];
                node.vote = next_term(node.vote.into(), node.peer_term.into()) as u8;
                node.leads = false;
                node.synced = node.log.len();
                self.append(x, Payload::Sole(x));
                self.update_voting_status(x);
            }
        }
    }

    fn elect(&mut self, x: usize) {
        self.budget.elections -= 1;
        let y = 1 - x;
        if self.nodes[x].alone() {
            self.nodes[x].vote += 1;
        } else {
            let term = self.nodes[x].vote.max(self.nodes[y].vote) + 1;
            self.nodes[y].leads = false;
            (self.nodes[x].vote, self.nodes[y].vote) = (term, term);
        }
        self.nodes[x].leads = true;
        self.append(x, Payload::Blank);
        if self.nodes[x].alone() {
            self.nodes[x].runs = Some((x, self.nodes[x].vote));
        }
    }

    /// Replicates one more entry, dropping the follower's conflicting ones. As in Raft, entries
    /// with the same term and index are considered equal.
    fn replicate(&mut self, x: usize) {
        let y = 1 - x;
        if self.nodes[y].vote > self.nodes[x].vote {
            self.nodes[x].vote = self.nodes[y].vote;
            self.nodes[x].leads = false;
            return;
        }
        let mine = self.nodes[x].log.clone();
        let node = &self.nodes[x];
        let (term, both) = (
            node.vote,
            node.config().0 == Payload::Both && node.is_synced(),
        );
        let peer = &mut self.nodes[y];
        (peer.vote, peer.leads) = (term, false);
        let same = mine
            .iter()
            .zip(&peer.log)
            .take_while(|(a, b)| a.term == b.term)
            .count();
        peer.log.truncate(same);
        if let Some(next) = mine.get(same) {
            peer.log.push(*next);
        }
        peer.synced = peer.log.len();
        let held = peer.log.clone();
        self.update_voting_status(y);
        if both && held.last().is_some_and(|entry| entry.term == term) {
            self.acked |= writes(&held);
        }
        self.nodes[x].runs = Some((x, term));
        self.nodes[y].runs = Some((x, term));
    }

    /// Checks the safety properties.
    fn violation(&self) -> Option<String> {
        // Two sole voters are a violation even if one is down, since that node resumes as the sole
        // voter as soon as it starts.
        let sole = |x: usize| self.nodes[x].config_on_disk() == Payload::Sole(x);
        if sole(0) && sole(1) {
            return Some("both nodes are sole voters according to their disks".into());
        }
        for x in 0..2 {
            let (node, peer) = (&self.nodes[x], &self.nodes[1 - x]);
            if !node.leads || !node.is_raft_enabled() {
                continue;
            }
            if node.writes() & self.acked != self.acked {
                return Some(format!("node {x} leads and lacks an acknowledged write"));
            }
            if !node.alone() {
                continue;
            }
            if peer.leads && peer.alone() {
                return Some("both lead alone".into());
            }
            let since = node.config().1.term;
            match peer.runs {
                Some((by, term)) if by != x || u64::from(term) < since => {
                    return Some(format!(
                        "node {x} is the sole voter while its peer still runs resources"
                    ));
                }
                _ => {}
            }
        }
        None
    }

    /// Checks the liveness properties.
    fn liveness_violation(&self) -> Option<String> {
        for x in 0..2 {
            let node = &self.nodes[x];
            let may_fence = node.may_fence() && self.fencing_attempts[x].is_empty();
            let sole = !node.up() && node.config().0 == Payload::Sole(x);
            if !may_fence && !sole {
                continue;
            }
            let mut world = self.clone();
            world.budget.elections = 2;
            world.crash(1 - x);
            if sole {
                world.take(Step::Boot(x));
            } else {
                for step in [
                    Step::PeerTimeout(x),
                    Step::PowerOff(x, 0),
                    Step::FencingSucceeded(x, 0),
                ] {
                    world.take(step);
                }
                world.take(Step::CompleteDiskWrite(x));
                world.take(Step::CompleteDiskWrite(x));
            }
            if world.can_elect(x) {
                world.take(Step::Elect(x));
            }
            if !world.nodes[x].leads || !world.nodes[x].alone() {
                return Some(format!("node {x} cannot continue without its dead peer"));
            }
        }
        let mut world = self.clone();
        world.budget.elections = 20;
        world.budget.writes = 0;
        world.cut = [false; 2];
        for x in 0..2 {
            if !world.nodes[x].up() {
                world.take(Step::Boot(x));
            }
            let orphans: Vec<FencingAttempt> = world.fencing_attempts[x]
                .drain(..)
                .filter(|s| !s.orphan)
                .collect();
            for attempt in orphans {
                let (number, result) = (attempt.number, Err("no result".into()));
                world.deliver(x, Event::Fenced { number, result });
            }
        }
        for _ in 0..30 {
            if world.settled() {
                return None;
            }
            world.fair_round();
        }
        Some(format!(
            "the cluster does not converge after faults stop: {world:?}"
        ))
    }

    fn settled(&self) -> bool {
        let [a, b] = &self.nodes;
        let together = |node: &Node| node.phase() == Some(Phase::Together);
        together(a) && together(b) && a.log == b.log && (a.leads || b.leads) && a.vote == b.vote
    }

    fn fair_round(&mut self) {
        for x in 0..2 {
            self.take(Step::SendHello(x));
            self.take(Step::DeliverResponse(x));
            self.take(Step::CompleteDiskWrite(x));
            self.take(Step::Sync(x));
        }
        for x in 0..2 {
            let led = self.nodes.iter().any(|n| n.leads && n.is_raft_enabled());
            if !led && self.can_elect(x) {
                self.take(Step::Elect(x));
            }
            let (node, peer) = (&self.nodes[x], &self.nodes[1 - x]);
            if node.leads && node.is_raft_enabled() && peer.is_raft_enabled() {
                if node.alone() && peer.log == node.log {
                    self.take(Step::PromotePeer(x));
                }
                self.take(Step::Replicate(x));
            }
        }
    }
}
