//! The node state machine: routes each component's effects to the right component and node, under
//! the current authority.
//!
//! ```text
//!   presence ──lease──► authority ──► coordinator ─commands─► executor (here, or a peer's)
//!      ▲                    ▲             │  ▲                    │
//!   leadership            raft ◄──writes──┘  └──── changes ◄── reports (written through raft)
//! ```
//!
//! A node without quorum uses a local CIB, the overlay, for both writes and change notifications.

mod dispatch;
mod lease;
mod takeover;

use std::collections::{BTreeMap, BTreeSet};

use super::authority::AuthorityInputs;
use super::stop_rules::LocalResources;
use super::types::{Effect, Event, Member, Now, Settings};
use super::{convert, devices};
use crate::attributes;
use crate::cib::{self, Cib, Command};
use crate::clock::Mono;
use crate::coordinator::{self, CommandAuthority};
use crate::executor;
use crate::fencer;
use crate::presence::{self, PeerState};
use crate::raft::Leadership;
use crate::seeded::{Bug, seeded};
use crate::terms::{Disks, LeaseExpiryPolicy, NodeId, NodeName, Term};

#[doc(hidden)]
pub use takeover::loss_timeout_ms;
use takeover::{FencingContext, TakeoverState};

/// A node's own state, and what it has sent to its components.
#[derive(Debug)]
pub struct Machine {
    settings: Settings,
    members: Vec<Member>,
    knowledge: AuthorityInputs,
    authority: CommandAuthority,
    /// The CIB as this node sees it: the replicated one, or the overlay while it acts without
    /// quorum.
    cib: Cib,
    /// Whether `cib` is the overlay.
    alone: bool,
    /// The log index up to which `cib` includes replicated changes.
    index: u64,
    /// Number of authority changes that the coordinator has not acknowledged. Its commands are
    /// discarded until this is 0.
    unheard: u32,
    /// The voter sets last sent to the lease module.
    voters: Vec<BTreeSet<NodeId>>,
    lost_at: Option<Mono>,
    killed: bool,
    lease_until: Mono,
    /// The newest term sent to the executor and fencer.
    term_told: Term,
    /// The lease-expiry policy last sent to the lease module.
    pledged: Option<LeaseExpiryPolicy>,
    /// Maximum lease length in the cluster.
    longest_lease_ms: u64,
    /// Whether a fence device can prove the loss of this node.
    has_device: bool,
    /// Whether the lease module was told that a fence device protects this node.
    is_fenced: bool,
    /// Two-node mode: the peer loss last reported to the coordinator.
    loss_told: Option<u64>,
    /// Each node's watchdog reset time, as last sent to the fencer.
    watchdogs: BTreeMap<NodeName, u64>,
    /// Each node's incarnation and SBD disks, as last sent to the fencer.
    slots: BTreeMap<NodeName, (u64, Disks)>,
    /// This node's watchdog timeout, as reported by its guard.
    watchdog_ms: u64,
    /// The shared disks on which the guard watches its SBD slot.
    disks: Disks,
    /// None below cluster level 3.
    takeover: Option<TakeoverState>,
    fencing: FencingContext,
    local: LocalResources,
}

impl Machine {
    /// Creates the state of a starting daemon from the CIB applied on its disk.
    pub fn new(settings: Settings, now: Mono, cib: Cib, index: u64) -> Self {
        let timing = settings.timing;
        Self {
            knowledge: AuthorityInputs {
                started: now,
                held: None,
                life: None,
                leadership: Leadership::default(),
                caught_up: None,
                patience_ms: timing.lease_ms + 2 * timing.suspect_ms,
                runs_resources: settings.runs_resources,
                leaving_alone: false,
                undecided: false,
            },
            settings,
            members: Vec::new(),
            authority: CommandAuthority::None,
            cib,
            alone: false,
            index,
            unheard: 0,
            voters: Vec::new(),
            lost_at: None,
            killed: false,
            lease_until: Mono(0),
            term_told: Term(0),
            pledged: None,
            longest_lease_ms: timing.lease_ms,
            has_device: false,
            is_fenced: false,
            loss_told: None,
            watchdogs: BTreeMap::new(),
            slots: BTreeMap::new(),
            watchdog_ms: 0,
            disks: Disks::NONE,
            takeover: None,
            fencing: FencingContext::default(),
            local: LocalResources::new(),
        }
    }

    /// Returns the coordinator's authority.
    pub fn authority(&self) -> CommandAuthority {
        self.authority
    }

    /// The CIB as this node sees it.
    pub fn cib(&self) -> &Cib {
        &self.cib
    }

    /// Whether this node uses its overlay instead of the replicated CIB.
    pub fn is_alone(&self) -> bool {
        self.alone
    }

    /// Whether the lease is held; `None` before the first lease.
    pub fn held(&self) -> Option<bool> {
        self.knowledge.held
    }

    /// Returns the lease expiry known to the guard.
    pub fn lease_until(&self) -> Mono {
        self.lease_until
    }

    /// Returns the newest term sent to the executor and fencer.
    pub fn term_told(&self) -> Term {
        self.term_told
    }

    /// Returns the voter sets last sent to the lease module.
    pub fn voters(&self) -> &[BTreeSet<NodeId>] {
        &self.voters
    }

    /// Handles one event and appends the resulting effects to `effects`, in the order in which they
    /// must be performed.
    pub fn step(&mut self, now: &Now, event: Event, effects: &mut Vec<Effect>) {
        match event {
            Event::Began => self.on_start(now, effects),
            Event::Members(members) => self.on_members_changed(members, effects),
            Event::Leadership(leadership, voters) => {
                self.on_leadership_changed(now, leadership, voters, effects);
            }
            Event::CaughtUp(term) => {
                if now.index > self.index && !self.alone {
                    self.on_replicated_cib(now, now.index, now.cib.clone(), effects);
                }
                self.knowledge.caught_up = Some(term);
            }
            Event::TermSeen(term) => self.on_term_seen(term, effects),
            Event::Changed(index, cib) => {
                if index >= self.index {
                    self.on_replicated_cib(now, index, cib, effects);
                }
            }
            Event::Missed => {
                if now.index >= self.index {
                    self.on_replicated_cib(now, now.index, now.cib.clone(), effects);
                }
                // A result may have been written and overwritten, so an action could wait for it
                // forever.
                if !self.alone {
                    effects.push(Effect::Coordinator(coordinator::Event::Missed));
                }
            }
            Event::Presence(effect) => self.on_presence(now, effect, effects),
            Event::Coordinator(effect) => self.on_coordinator(now, effect, effects),
            Event::Written(takeover::STOP_PLAN_WRITE_ID, result) => {
                self.on_stop_plan_written(result.is_ok())
            }
            Event::Written(id, result) => {
                let written = coordinator::Event::Written { id, result };
                effects.push(Effect::Coordinator(written));
            }
            Event::Reports(reports) => self.on_reports(now, reports, effects),
            Event::Fenced(request, outcome) => route_fencing_result(&request, outcome, effects),
            Event::FencingEnded(record) => {
                if self.fencing_applies(&record) {
                    notify_external_fencing(record, effects);
                }
                self.report_renewing_nodes(effects);
            }
            Event::FencingHistory(history) => self.on_fencing_history(&history),
            Event::PoweredOff(name) => self.on_powered_off(now, &name, effects),
            Event::OwnershipKept => self.begin_takeover(now, effects),
            Event::LocalResources(local) => self.on_local_resources(local),
            Event::Want(want) => self.on_two_node_request(now, want, effects),
            Event::PeerReturned => self.on_peer_returned(effects),
            Event::Attributes(id, command) if self.alone => {
                let result = self.write_overlay(now, &command, effects);
                effects.push(Effect::Attributes(attributes::Event::Written(id, result)));
            }
            Event::Attributes(id, command) => effects.push(Effect::WriteAttributes(id, command)),
            Event::Watchdog(timeout_ms, disks) => {
                self.watchdog_ms = timeout_ms;
                self.disks = disks;
                self.publish_expiry_policy(now, effects);
            }
            Event::LeaveAlone => self.shut_down_without_cluster(now, effects),
            Event::Tick { active, busy } => self.tick(now, active, busy, effects),
        }
        self.update_authority(now, effects);
    }

    fn on_start(&mut self, now: &Now, effects: &mut Vec<Effect>) {
        self.watchdogs = devices::watchdog_deadlines(&self.cib, self.remaining_lease_lookup(None));
        self.slots = devices::sbd_slots(&self.cib);
        self.check_fence_devices(now);
        self.publish_expiry_policy(now, effects);
        self.configure_fencer(now, effects);
        self.report_renewing_nodes(effects);
        self.update_takeover_config(now, true, effects);
        effects.push(Effect::Configured(self.cib.clone()));
        effects.push(Effect::Shown(self.cib.clone()));
    }

    fn on_members_changed(&mut self, members: Vec<Member>, effects: &mut Vec<Effect>) {
        let running = members.iter().filter(|m| m.runs_resources);
        let running = running.map(|m| (m.id, m.name.clone())).collect();
        effects.push(Effect::Coordinator(coordinator::Event::Members(running)));
        self.members = members;
    }

    fn on_leadership_changed(
        &mut self,
        now: &Now,
        leadership: Leadership,
        voters: Vec<BTreeSet<NodeId>>,
        effects: &mut Vec<Effect>,
    ) {
        let before = std::mem::replace(&mut self.knowledge.leadership, leadership);
        self.voters.clone_from(&voters);
        effects.push(Effect::Presence(presence::Event::Leadership {
            term: leadership.term,
            leader: leadership.leader,
            voters,
            members: self.members.iter().map(|m| m.id).collect(),
        }));
        self.check_fence_devices(now);
        self.update_fencer_peers(now, effects);
        if leadership.mine && (!before.mine || before.term != leadership.term) {
            effects.push(Effect::CatchUp(leadership.term));
        }
    }

    fn on_term_seen(&mut self, term: Term, effects: &mut Vec<Effect>) {
        if term > self.term_told {
            self.term_told = term;
            if !seeded(Bug::TermNotTold) {
                effects.push(Effect::Executor(executor::Event::TermSeen(term)));
            }
            effects.push(Effect::Fencer(fencer::Event::TermSeen(term)));
            effects.push(Effect::TermForRemotes(term));
        }
    }

    /// Handles a change of the replicated CIB. A node without quorum reads it once it has rejoined.
    fn on_replicated_cib(&mut self, now: &Now, index: u64, cib: Cib, effects: &mut Vec<Effect>) {
        self.index = index;
        if !self.alone {
            let before = std::mem::replace(&mut self.cib, cib);
            self.on_cib_changed(now, before, effects);
        }
    }

    fn on_cib_changed(&mut self, now: &Now, before: Cib, effects: &mut Vec<Effect>) {
        let after = self.cib.clone();
        let configured = match (before.configuration(), after.configuration()) {
            (Some(b), Some(a)) => !b.ptr_eq(a),
            (b, a) => b.is_some() != a.is_some(),
        };
        if !coordinator::ownership::is_unchanged(&before, &after) {
            self.on_ownership_changed();
        }
        let changed = coordinator::Event::CibChanged { before, after };
        effects.push(Effect::Coordinator(changed));
        if configured {
            effects.push(Effect::Configured(self.cib.clone()));
            self.check_fence_devices(now);
            self.publish_expiry_policy(now, effects);
            self.update_takeover_config(now, true, effects);
        }
        let watchdogs = devices::watchdog_deadlines(&self.cib, self.remaining_lease_lookup(None));
        let slots = devices::sbd_slots(&self.cib);
        if configured || watchdogs != self.watchdogs || slots != self.slots {
            self.watchdogs = watchdogs;
            self.slots = slots;
            self.configure_fencer(now, effects);
        }
        self.report_renewing_nodes(effects);
        effects.push(Effect::Shown(self.cib.clone()));
    }

    /// Returns how long a fencing target may still hold a lease, with a margin. With `now`, the
    /// lease module's current value is used; otherwise the maximum lease length.
    fn remaining_lease_lookup<'a>(
        &'a self,
        now: Option<&'a Now>,
    ) -> impl Fn(&NodeName) -> u64 + 'a {
        let drift_ms = self.settings.timing.drift_ms;
        move |name| {
            let id = self.members.iter().find(|m| m.name == *name).map(|m| m.id);
            let known = now.and_then(|now| {
                let (_, ends) = now
                    .presence
                    .lease_ends
                    .iter()
                    .find(|(n, _)| Some(*n) == id)?;
                Some(ends.since(now.mono))
            });
            known.unwrap_or(self.longest_lease_ms) + drift_ms
        }
    }

    /// Determines whether a fence device could prove the loss of this node.
    fn check_fence_devices(&mut self, now: &Now) {
        let me = &self.settings.name;
        let others = self.members.iter().map(|m| &m.name).filter(|n| *n != me);
        self.has_device = devices::fencing_enabled(&self.cib)
            && devices::can_be_fenced_by_peer(&self.cib, me, others, &now.policy_input());
    }

    pub(super) fn configure_fencer(&self, now: &Now, effects: &mut Vec<Effect>) {
        self.configure_fencer_for(now, None, effects);
    }

    /// Configures the fencer with the current lease expiries, for fencing that starts immediately.
    pub(super) fn configure_fencer_now(&self, now: &Now, effects: &mut Vec<Effect>) {
        self.configure_fencer_for(now, Some(now), effects);
    }

    fn configure_fencer_for(&self, now: &Now, leases: Option<&Now>, effects: &mut Vec<Effect>) {
        let name = &self.settings.name;
        let mut event = devices::fencer_config_event(
            &self.cib,
            name,
            &now.policy_input(),
            self.remaining_lease_lookup(leases),
        );
        // In two-node mode each node keeps running until it is fenced, so its watchdog does not
        // reset it.
        if let (fencer::Event::Configured { watchdogs, .. }, Some(_)) =
            (&mut event, self.two_node_phase(now))
        {
            watchdogs.clear();
        }
        effects.push(Effect::Fencer(event));
    }

    /// Tells the fencer which peers are reachable: those that renew their lease. Only the leader
    /// knows that, so other nodes list all members.
    fn update_fencer_peers(&self, now: &Now, effects: &mut Vec<Effect>) {
        let alive = |id: NodeId| {
            let is = |(peer, state, _): &(NodeId, PeerState, u64)| {
                *peer == id && matches!(state, PeerState::Alive { .. })
            };
            id == self.settings.me
                || !self.knowledge.leadership.mine
                || now.presence.peers.iter().any(is)
        };
        let members = self.members.iter().filter(|m| alive(m.id));
        let names = members.map(|m| m.name.clone()).collect();
        effects.push(Effect::Fencer(fencer::Event::Peers(names)));
    }

    /// Recomputes the authority. This is the only place where it changes.
    fn update_authority(&mut self, now: &Now, effects: &mut Vec<Effect>) {
        self.knowledge.undecided = self.keeps_running_in_two_node(now);
        let authority = self.knowledge.authority(now.mono);
        if authority == self.authority {
            return;
        }
        // Peer states are resent under each authority, so the coordinator must get the authority
        // first.
        let was = std::mem::replace(&mut self.authority, authority);
        let alone = matches!(authority, CommandAuthority::Alone(_));
        if alone && !matches!(was, CommandAuthority::Alone(_)) {
            effects.push(Effect::Abandon);
            self.alone = true;
            let me = self.settings.me;
            let belonged = convert::has_joined(&now.cib, me, self.knowledge.life);
            let may_keep = now.presence.may_keep && belonged;
            self.cib = convert::no_quorum_overlay(&now.cib, me, may_keep);
            if self.knowledge.leaving_alone {
                self.cib = coordinator::stopping(&self.cib);
            }
            effects.push(Effect::Executor(executor::Event::Alone));
            self.interrupt_starts(now, effects);
        } else if !alone && self.alone && !seeded(Bug::OverlayKept) {
            self.alone = false;
            self.index = now.index;
            self.cib = now.cib.clone();
            self.publish_expiry_policy(now, effects);
            self.update_takeover_config(now, true, effects);
            self.on_ownership_changed();
        }
        effects.push(Effect::Overlay(self.alone.then(|| self.cib.clone())));
        self.unheard += 1;
        let heard = coordinator::Event::Authority(authority, self.cib.clone());
        if !(alone && seeded(Bug::AloneUntold)) {
            effects.push(Effect::Coordinator(heard));
        }
        effects.push(Effect::Shown(self.cib.clone()));
        let writes = !matches!(authority, CommandAuthority::None);
        effects.push(Effect::Attributes(attributes::Event::Writer(writes)));
        if let CommandAuthority::Leader(_) = authority {
            for (id, pledge) in &now.presence.pledges {
                let pledged = coordinator::Event::Pledged(*id, *pledge);
                effects.push(Effect::Coordinator(pledged));
            }
            for (id, startup) in &now.presence.startups {
                effects.push(Effect::Coordinator(convert::startup_event(*id, *startup)));
            }
            for (id, state) in convert::all_peer_states(self.settings.me, &now.presence) {
                let peer = coordinator::Event::Peer(id, convert::convert_peer_state(state));
                effects.push(Effect::Coordinator(peer));
            }
            self.update_fencer_peers(now, effects);
            self.report_lost_peer(now, effects);
            if seeded(Bug::PeersTooEarly) {
                let is_late = |effect: &Effect| {
                    matches!(
                        effect,
                        Effect::Coordinator(coordinator::Event::Authority(..))
                    )
                };
                effects.sort_by_key(is_late);
            }
        }
    }

    /// Stops the local resources for a shutdown without the cluster. An existing overlay is changed
    /// too, since it might let them keep running.
    fn shut_down_without_cluster(&mut self, now: &Now, effects: &mut Vec<Effect>) {
        self.knowledge.leaving_alone = true;
        // If the cluster becomes reachable again, it must not start anything here.
        effects.push(Effect::TakeOrders(false));
        if self.alone {
            let stopping = coordinator::stopping(&self.cib);
            self.on_overlay_changed(now, stopping, effects);
        }
    }

    /// Applies a write to the overlay.
    fn write_overlay(
        &mut self,
        now: &Now,
        command: &Command,
        effects: &mut Vec<Effect>,
    ) -> Result<(), String> {
        let applied = cib::apply(&self.cib, command);
        self.on_overlay_changed(now, applied.cib, effects);
        applied.answer.map(|_| ()).map_err(|e| e.to_string())
    }

    fn on_overlay_changed(&mut self, now: &Now, cib: Cib, effects: &mut Vec<Effect>) {
        let before = std::mem::replace(&mut self.cib, cib);
        effects.push(Effect::Overlay(Some(self.cib.clone())));
        self.on_cib_changed(now, before, effects);
    }
}

/// Routes the result of locally requested fencing to Raft or to the coordinator.
fn route_fencing_result(
    request: &fencer::Request,
    outcome: fencer::Outcome,
    effects: &mut Vec<Effect>,
) {
    if let Some((number, result, human)) = super::two_node::raft_fencing_result(request, &outcome) {
        effects.push(Effect::PeerFenced(number, result, human));
    } else if let Some(event) = convert::fencing_result_event(request, outcome) {
        effects.push(Effect::Coordinator(event));
    }
}

/// Notifies the coordinator of successful fencing that it did not request.
fn notify_external_fencing(record: fencer::Record, effects: &mut Vec<Effect>) {
    if record.state == fencer::State::Done
        && record.action.kills()
        && record.client != convert::COORDINATOR_CLIENT
    {
        let by = record.delegate.unwrap_or_else(|| "a fence device".into());
        let target = record.target;
        let outside = coordinator::Event::FencedOutside { target, by };
        effects.push(Effect::Coordinator(outside));
    }
}

#[cfg(test)]
mod tests;
