//! The lease: what runs under it, what is ended without it, and what guard and leader are told before.

use super::{Effect, Machine, Now};
use crate::coordinator;
use crate::executor;
use crate::fencer;
use crate::node::types::Lease;
use crate::node::{convert, devices, two_node};
use crate::presence;
use crate::raft::{TwoNodePhase, Want};
use crate::seeded::{Bug, seeded};
use crate::terms::Term;
use crate::xml::Element;

impl Machine {
    pub(super) fn on_presence(
        &mut self,
        now: &Now,
        effect: presence::Effect,
        effects: &mut Vec<Effect>,
    ) {
        let say = |level, text: &str| Effect::Say(level, text.to_owned());
        match effect {
            presence::Effect::LeaseHeld(until, incarnation) => {
                self.knowledge.held = Some(true);
                self.knowledge.life = Some(incarnation);
                self.lost_at = None;
                self.killed = false;
                self.ownership_changed();
                // Before anything is started under it: the guard would take an older lease for this one.
                self.lease_until = self.lease_until.max(until);
                self.feed_guard(now, effects);
                let lease = executor::Event::Lease(self.lease_until);
                effects.push(Effect::Executor(lease));
                let taken = !self.knowledge.leaving_alone;
                effects.push(Effect::TakeOrders(taken));
                effects.push(say(tracing::Level::INFO, "holds a run lease"));
            }
            presence::Effect::LeaseLost(at) => {
                self.knowledge.held = Some(false);
                // The guard enforces stop budgets, but only from the lease's regular end.
                let is_cut_short = at < self.lease_until;
                self.lost_at = Some(at).filter(|_| self.takeover.is_none() || is_cut_short);
                effects.push(Effect::TakeOrders(false));
                effects.push(Effect::Fencer(fencer::Event::LeaseLost));
                effects.push(say(tracing::Level::WARN, "the run lease has run out"));
            }
            presence::Effect::Peer(id, state) => {
                let peer = coordinator::Event::Peer(id, convert::peer(state));
                effects.push(Effect::Coordinator(peer));
                self.tell_fencer_peers(now, effects);
                self.query_power(now, effects);
            }
            presence::Effect::Startup(id, startup) => {
                effects.push(Effect::Coordinator(convert::started(id, startup)));
            }
            presence::Effect::ShortLeaseLapsed => self.short_lease_lapsed(now, effects),
            presence::Effect::Pledged(id, pledge) => {
                let pledged = coordinator::Event::Pledged(id, pledge);
                effects.push(Effect::Coordinator(pledged));
            }
            presence::Effect::Majority(true) => {
                effects.push(say(tracing::Level::DEBUG, "a majority follows"));
            }
            presence::Effect::Majority(false) => {
                effects.push(say(tracing::Level::WARN, "no majority follows any more"));
            }
            // Whoever runs presence sends these.
            presence::Effect::Ask(..)
            | presence::Effect::Answer(..)
            | presence::Effect::Question(..)
            | presence::Effect::Reply(..)
            | presence::Effect::Note(_) => {}
        }
    }

    /// Leases are passed on, and what may no longer run is ended.
    pub(super) fn tick(&mut self, now: &Now, active: bool, busy: bool, effects: &mut Vec<Effect>) {
        if now.presence.held {
            // The moment, not what was left of it: this picture may be old, should presence have stalled.
            self.lease_until = self.lease_until.max(now.presence.until);
            if !self.alone && !seeded(Bug::LeaseNotPassedOn) {
                let lease = executor::Event::Lease(self.lease_until);
                effects.push(Effect::Executor(lease));
            }
        }
        // A little before the guard would do it, and kill this daemon with it.
        let deadline_ms = self.settings.timing.stop_deadline_ms * 4 / 5;
        let due = self
            .lost_at
            .is_some_and(|at| now.mono >= at.plus(deadline_ms));
        if due && !self.killed && active && !self.keeps(now) {
            self.killed = true;
            let why = "the stop deadline is near: killing what has not stopped";
            effects.push(Effect::Say(tracing::Level::ERROR, why.into()));
            effects.push(Effect::Executor(executor::Event::KillAll));
        }
        if self.knowledge.leaving_alone && !active && !busy {
            effects.push(Effect::MayLeave);
        }
        if now.presence.longest_lease_ms > self.longest_lease_ms {
            self.longest_lease_ms = now.presence.longest_lease_ms;
            self.configure_fencer(now, effects);
        }
        // The mode may have been switched on, or the two have just met.
        self.pledge(now, effects);
        self.takeover_tick(now, effects);
        self.feed_guard(now, effects);
    }

    /// Says what this node does without a lease, if that is news: to its guard first, for a frozen daemon tells nobody.
    pub(super) fn pledge(&mut self, now: &Now, effects: &mut Vec<Effect>) {
        if self.alone {
            return;
        }
        // Whoever waits for a lease is not to wait for a long one: so do a watchdog, and the other one of two.
        let waits =
            self.two_node(now).is_some() || self.watchdogs.contains_key(&self.settings.name);
        let is_fenced = self.has_device && !waits;
        if self.is_fenced != is_fenced {
            self.is_fenced = is_fenced;
            effects.push(Effect::Presence(presence::Event::Fenced(is_fenced)));
        }
        let mut pledge = convert::pledge(&self.cib, self.watchdog_ms, self.disks);
        pledge.lets_go &= self.two_node(now).is_none();
        if self.pledged == Some(pledge) {
            return;
        }
        self.pledged = Some(pledge);
        self.feed_guard(now, effects);
        effects.push(Effect::Presence(presence::Event::Pledge(pledge)));
    }

    /// Tells the guard until when this node may go on.
    fn feed_guard(&self, now: &Now, effects: &mut Vec<Effect>) {
        if seeded(Bug::GuardNotFed) {
            return;
        }
        let deadline_ms = self.settings.timing.stop_deadline_ms;
        effects.push(Effect::Guard(Lease {
            until: self.lease_until.0,
            stop_by: self.lease_until.plus(deadline_ms).0,
            keep: self.keeps(now),
            heard: now.presence.heard.0,
        }));
    }

    /// Whether what runs here goes on without a lease.
    pub(super) fn keeps(&self, now: &Now) -> bool {
        convert::keeps(&self.cib, now.presence.may_keep) || self.goes_on(now)
    }

    /// The same, because it is not known which of two nodes is dead.
    pub(super) fn goes_on(&self, now: &Now) -> bool {
        now.presence.may_keep && self.two_node(now).is_some_and(two_node::goes_on)
    }

    /// In two-node mode, and with fencing as that wants it.
    pub(super) fn two_node(&self, now: &Now) -> Option<TwoNodePhase> {
        let phase = now.two_node?;
        devices::fencing_enabled(&self.cib).then_some(phase)
    }

    pub(super) fn on_want(&self, now: &Now, want: Want, effects: &mut Vec<Effect>) {
        let Want::Fence { number, peer, led } = want;
        let Some(member) = self.members.iter().find(|m| m.id == peer) else {
            return;
        };
        // A peer that is off shoots nobody.
        let is_off = self.takeover.as_ref().is_some_and(|it| it.peer_is_off);
        let shot = (number, led && !is_off);
        let request = two_node::request(&now.cib, &now.input(), peer, &member.name, shot);
        // Nobody else can help, and what the peer promised to its watchdog is not for two nodes.
        let me = [self.settings.name.clone()].into_iter().collect();
        effects.push(Effect::Fencer(fencer::Event::Peers(me)));
        self.configure_fencer(now, effects);
        let command = Box::new(fencer::Command::Fence(request));
        effects.push(Effect::Fencer(fencer::Event::Command(command)));
    }

    /// Two-node mode: cancels the fencing of a peer that answers again, unless the agent already runs.
    pub(super) fn on_peer_returned(&self, effects: &mut Vec<Effect>) {
        let peers = self.members.iter().filter(|it| it.id != self.settings.me);
        effects.extend(peers.map(|it| Effect::Fencer(fencer::Event::Withdraw(it.name.clone()))));
    }

    /// What raft knows of the peer's death, for a coordinator that has just got its authority from it.
    pub(super) fn tell_lost_peer(&mut self, now: &Now, effects: &mut Vec<Effect>) {
        let Some(loss) = &now.lost_peer else {
            return;
        };
        // Once: the peer may come back, and then it is not dead any more.
        if self.loss_told.replace(loss.number) == Some(loss.number) {
            return;
        }
        let Some(member) = self.members.iter().find(|m| m.id == loss.peer) else {
            return;
        };
        let states = self.cib.status().into_iter().flat_map(Element::children);
        let left = states
            .filter(|s| s.is("node_state") && s.id() == Some(loss.peer.to_string().as_str()))
            .any(|s| s.get("expected") == Some("down"));
        if left {
            return; // As everybody knows already.
        }
        let (target, by) = (member.name.clone(), loss.by.clone());
        let outside = coordinator::Event::FencedOutside { target, by };
        effects.push(Effect::Coordinator(outside));
    }

    pub(super) fn term(&self) -> Term {
        self.knowledge.leadership.term
    }
}
