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

mod cut_off;
mod departure;
mod dispatch;
mod fencing;
mod lease;
mod short_lease;
mod takeover;
mod two_node;

use std::collections::BTreeSet;

use super::authority::AuthorityInputs;
use super::types::{Effect, Event, Member, Now, Settings};
use super::{convert, devices};
use crate::attributes;
use crate::cib::{self, Cib, Command};
use crate::clock::Mono;
use crate::coordinator::{self, CommandAuthority};
use crate::degradation;
use crate::executor;
use crate::fencer;
use crate::policy::EffectiveOptions;
use crate::presence;
use crate::raft::{Leadership, TwoNodePhase};
use crate::seeded::{Bug, seeded};
use crate::terms::{NodeId, Term};

pub use takeover::loss_timeout_ms;
use {fencing::FencingState, lease::LeaseState, takeover::TakeoverState, two_node::TwoNodeState};

/// A node's own state, and what it has sent to its components.
#[derive(Debug)]
pub struct Machine {
    settings: Settings,
    members: Vec<Member>,
    authority_inputs: AuthorityInputs,
    authority: CommandAuthority,
    /// The CIB as this node sees it: the replicated one, or the overlay while it acts without
    /// quorum.
    cib: Cib,
    /// The cluster options in effect; see [`Self::update_options`].
    options: EffectiveOptions,
    /// Whether `cib` is the overlay.
    uses_overlay: bool,
    /// The agents' uncommitted writes, which are part of every overlay.
    isolated_writes: Vec<Command>,
    /// The log index up to which `cib` includes replicated changes.
    index: u64,
    /// Number of authority changes that the coordinator has not acknowledged. The coordinator's
    /// commands are discarded until this is 0.
    unacknowledged_authorities: u32,
    /// The voter sets last sent to the lease module.
    voters: Vec<BTreeSet<NodeId>>,
    /// The newest term sent to the executor and fencer.
    forwarded_term: Term,
    lease: LeaseState,
    takeover: TakeoverState,
    fencing: FencingState,
    two_node: TwoNodeState,
    /// Whether one of this node's transitions is being written.
    is_writing_transition: bool,
}

impl Machine {
    /// Creates the state of a starting daemon from the CIB applied on its disk.
    pub fn new(settings: Settings, now: Mono, cib: Cib, index: u64) -> Self {
        let timing = settings.timing;
        Self {
            authority_inputs: AuthorityInputs {
                started: now,
                held: None,
                incarnation: None,
                leadership: Leadership::default(),
                caught_up: None,
                first_lease_timeout_ms: timing.lease_ms + 2 * timing.suspect_ms,
                runs_resources: settings.runs_resources,
                leaving_without_cluster: false,
                undecided: false,
            },
            settings,
            members: Vec::new(),
            authority: CommandAuthority::None,
            cib,
            options: EffectiveOptions::default(),
            uses_overlay: false,
            isolated_writes: Vec::new(),
            index,
            unacknowledged_authorities: 0,
            voters: Vec::new(),
            forwarded_term: Term(0),
            lease: LeaseState::default(),
            takeover: TakeoverState::default(),
            fencing: FencingState::new(timing.lease_ms),
            two_node: TwoNodeState::default(),
            is_writing_transition: false,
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
    pub fn is_isolated(&self) -> bool {
        self.uses_overlay
    }

    /// Whether the lease is held; `None` before the first lease.
    pub fn held(&self) -> Option<bool> {
        self.authority_inputs.held
    }

    /// Returns the lease expiry known to the guard.
    pub fn lease_until(&self) -> Mono {
        self.lease.until
    }

    /// Returns the newest term sent to the executor and fencer.
    pub fn announced_term(&self) -> Term {
        self.forwarded_term
    }

    /// Returns the voter sets last sent to the lease module.
    pub fn voters(&self) -> &[BTreeSet<NodeId>] {
        &self.voters
    }

    /// Handles one event and appends the resulting effects to `effects`, in the order in which they
    /// must be performed.
    pub fn step(&mut self, now: &Now, event: Event, effects: &mut Vec<Effect>) {
        self.two_node.keeps_while_waiting &= now.two_node == Some(TwoNodePhase::Waiting);
        if self.update_options(now) {
            self.apply_cib(now, true, effects);
        }
        // The peer runs the resources too, whatever this node's lease and options allow.
        if now.two_node == Some(TwoNodePhase::Superseded)
            && !self.authority_inputs.leaving_without_cluster
        {
            self.shut_down_without_cluster(now, effects);
        }
        match event {
            Event::Started => self.on_start(now, effects),
            Event::Members(members) => self.on_members_changed(now, members, effects),
            Event::Leadership(leadership, voters) => {
                self.on_leadership_changed(now, leadership, voters, effects);
            }
            Event::CaughtUp(term) => {
                if now.index > self.index && !self.uses_overlay {
                    self.on_replicated_cib(now, now.index, now.cib.clone(), effects);
                }
                // The barrier of an earlier term may complete after that of the current one.
                let caught_up = &mut self.authority_inputs.caught_up;
                *caught_up = Some(term).max(*caught_up);
            }
            Event::TermSeen(term) => self.on_term_seen(term, effects),
            Event::CibChanged(index, cib) => {
                if index >= self.index {
                    self.on_replicated_cib(now, index, cib, effects);
                }
            }
            Event::ChangesMissed => {
                if now.index >= self.index {
                    self.on_replicated_cib(now, now.index, now.cib.clone(), effects);
                }
                // The missed changes may include a result that has since been overwritten. Notify
                // the coordinator; otherwise it could wait for that result forever.
                if !self.uses_overlay {
                    effects.push(Effect::Coordinator(coordinator::Event::ChangesMissed));
                }
            }
            Event::Presence(effect) => self.on_presence(now, effect, effects),
            Event::Coordinator(effect) => self.on_coordinator(now, effect, effects),
            Event::Written(takeover::STOP_PLAN_WRITE_ID, result) => {
                self.on_stop_plan_written(result.is_ok())
            }
            Event::Written(departure::TRANSITION_WRITE_ID, _) => self.is_writing_transition = false,
            Event::Written(id, result) => {
                let written = coordinator::Event::Written { id, result };
                effects.push(Effect::Coordinator(written));
            }
            Event::Reports(reports) => self.on_reports(now, reports, effects),
            Event::FencingResult(request, outcome) => {
                self.on_fenced(now, &request, outcome, effects)
            }
            Event::FencingNotice(record) => self.on_fencing_ended(now, record, effects),
            Event::FencingHistory(history) => self.on_fencing_history(&history),
            Event::PoweredOff(name) => self.on_powered_off(now, &name, effects),
            Event::LocalResources(local) => self.on_local_resources(local),
            Event::LocalIsolation(isolation) => self.on_local_isolation(isolation),
            // Without a lease, the stop plan runs anyway.
            Event::CutOff(_) if self.uses_overlay => {}
            Event::CutOff(resources) => self.stop_cut_off(&resources, true, effects),
            Event::TwoNodeRequest {
                request,
                overdue_ms,
                link,
            } => self.on_two_node_request(now, request, overdue_ms, link, effects),
            Event::PeerRestarts(peer, count) => self.on_peer_restarts(peer, count, effects),
            Event::PeerReturned => self.withdraw_peer_fencing(effects),
            Event::Attributes(id, command) if self.uses_overlay => {
                let result = self.write_overlay(now, &command, effects);
                effects.push(Effect::Attributes(attributes::Event::Written(id, result)));
            }
            Event::Attributes(id, command) => effects.push(Effect::WriteAttributes(id, command)),
            Event::IsolatedWrites(writes) => {
                self.isolated_writes = writes;
                if self.uses_overlay {
                    self.on_overlay_changed(now, self.with_isolated_writes(), effects);
                }
            }
            Event::WatchdogStatus(timeout_ms, disks) => {
                self.lease.watchdog_ms = timeout_ms;
                self.lease.disks = disks;
                self.publish_expiry_policy(now, effects);
            }
            Event::GateStatus(has_gate) => self.takeover.has_gate = has_gate,
            Event::Reloading => self.begin_reload(now, effects),
            Event::ShutDownLocally => self.shut_down_without_cluster(now, effects),
            Event::Tick { active, busy } => self.tick(now, active, busy, effects),
        }
        self.update_authority(now, effects);
        self.assert_invariants();
    }

    fn assert_invariants(&self) {
        let is_alone = matches!(self.authority, CommandAuthority::Alone(_));
        assert!(
            self.uses_overlay == is_alone || seeded(Bug::OverlayKept),
            "a node uses the overlay exactly while it acts without quorum"
        );
        assert!(
            !matches!(self.authority, CommandAuthority::Leader(_)) || self.held() == Some(true),
            "a leader commands only while it holds a lease"
        );
    }

    /// Evaluates the cluster options if they may have changed, and returns whether they have. A
    /// node without quorum keeps those under which it lost its lease, because the majority relies
    /// on what it declared then.
    fn update_options(&mut self, now: &Now) -> bool {
        !self.uses_overlay && self.options.update(&self.cib, &now.policy_input())
    }

    fn on_start(&mut self, now: &Now, effects: &mut Vec<Effect>) {
        self.update_fencer(now, true, effects);
        self.check_fence_devices(now);
        self.publish_expiry_policy(now, effects);
        self.update_takeover_config(now, true, effects);
        effects.push(Effect::ConfigChanged(self.cib.clone()));
        effects.push(Effect::VisibleCibChanged(self.cib.clone()));
    }

    fn on_members_changed(&mut self, now: &Now, members: Vec<Member>, effects: &mut Vec<Effect>) {
        let running = members.iter().filter(|m| m.runs_resources);
        let running = running.map(|m| (m.id, m.name.clone())).collect();
        effects.push(Effect::Coordinator(coordinator::Event::Members(running)));
        let previous = std::mem::replace(&mut self.members, members);
        let runs_resources = |id| self.members.iter().any(|m| m.id == id && m.runs_resources);
        if let CommandAuthority::Leader(_) = self.authority {
            // The coordinator may have discarded a former witness's state, and cannot plan without it.
            for (id, state) in convert::all_peer_states(self.settings.me, &now.presence) {
                if runs_resources(id) && previous.iter().any(|m| m.id == id && !m.runs_resources) {
                    let peer = coordinator::Event::Peer(id, convert::convert_peer_state(state));
                    effects.push(Effect::Coordinator(peer));
                }
            }
        }
        // Never the reverse: whatever a new witness still runs must stop if it loses its lease.
        if runs_resources(self.settings.me) && !self.settings.runs_resources {
            self.settings.runs_resources = true;
            self.authority_inputs.runs_resources = true;
            self.update_takeover_config(now, true, effects);
        }
    }

    fn on_leadership_changed(
        &mut self,
        now: &Now,
        leadership: Leadership,
        voters: Vec<BTreeSet<NodeId>>,
        effects: &mut Vec<Effect>,
    ) {
        let before = std::mem::replace(&mut self.authority_inputs.leadership, leadership);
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
        if term > self.forwarded_term {
            self.forwarded_term = term;
            if !seeded(Bug::TermNotTold) {
                effects.push(Effect::Executor(executor::Event::TermSeen(term)));
            }
            effects.push(Effect::Fencer(fencer::Event::TermSeen(term)));
            effects.push(Effect::TermForRemotes(term));
        }
    }

    /// Handles a change of the replicated CIB. A node without quorum ignores the change and reads
    /// the replicated CIB once it has rejoined.
    fn on_replicated_cib(&mut self, now: &Now, index: u64, cib: Cib, effects: &mut Vec<Effect>) {
        self.index = index;
        if !self.uses_overlay {
            let before = std::mem::replace(&mut self.cib, cib);
            self.on_cib_changed(now, before, effects);
        }
    }

    fn on_cib_changed(&mut self, now: &Now, before: Cib, effects: &mut Vec<Effect>) {
        let after = self.cib.clone();
        let config_changed = match (before.configuration(), after.configuration()) {
            (Some(b), Some(a)) => !b.ptr_eq(a),
            (b, a) => b.is_some() != a.is_some(),
        };
        if !degradation::all(&before).eq(degradation::all(&after)) {
            self.update_fencer_peers(now, effects);
        }
        if !coordinator::ownership::is_unchanged(&before, &after) {
            self.on_ownership_changed();
        }
        let changed = coordinator::Event::CibChanged { before, after };
        effects.push(Effect::Coordinator(changed));
        if config_changed {
            effects.push(Effect::ConfigChanged(self.cib.clone()));
            self.update_options(now);
        }
        self.apply_cib(now, config_changed, effects);
        effects.push(Effect::VisibleCibChanged(self.cib.clone()));
    }

    /// Passes on to the components what follows from the CIB and the options.
    fn apply_cib(&mut self, now: &Now, config_changed: bool, effects: &mut Vec<Effect>) {
        if config_changed {
            self.check_fence_devices(now);
            self.publish_expiry_policy(now, effects);
            self.update_takeover_config(now, true, effects);
        }
        self.update_fencer(now, config_changed, effects);
    }

    /// Determines whether a fence device could prove the loss of this node.
    fn check_fence_devices(&mut self, now: &Now) {
        let me = &self.settings.name;
        let others = self.members.iter().map(|m| &m.name).filter(|n| *n != me);
        self.lease.has_device = self.options.fencing_enabled()
            && devices::can_be_fenced_by_peer(&self.cib, me, others, &now.policy_input());
    }

    /// Whether this daemon, which has never had a lease, may start resources as
    /// `no-quorum-policy=ignore` asks. Only with two voters is it certain that no majority has changed
    /// that option, or fenced this node and relies on that.
    fn may_start_alone(&self, now: &Now) -> bool {
        let inputs = &self.authority_inputs;
        let is_one_of_two =
            |voters: &BTreeSet<NodeId>| voters.len() == 2 && voters.contains(&self.settings.me);
        inputs.held.is_none()
            && !inputs.leaving_without_cluster
            && now.two_node.is_none()
            && matches!(self.voters.as_slice(), [voters] if is_one_of_two(voters))
            && self.options.ignores_quorum()
    }

    fn awaits_peer(&self, now: &Now) -> bool {
        let waited_ms = now.mono.since(self.authority_inputs.started);
        !self.uses_overlay && waited_ms < self.options.span_ms("dc-deadtime")
    }

    fn with_isolated_writes(&self) -> Cib {
        let writes = self.isolated_writes.iter();
        writes.fold(self.cib.clone(), |cib, it| cib::apply(&cib, it).cib)
    }

    /// Recomputes the authority. This is the only place where it changes.
    fn update_authority(&mut self, now: &Now, effects: &mut Vec<Effect>) {
        self.authority_inputs.undecided = self.keeps_running_in_two_node(now);
        let may_start_alone = self.may_start_alone(now);
        let authority = match self.authority_inputs.authority(now.mono) {
            // After a power failure, the peer may only be slower to boot.
            CommandAuthority::Alone(_) if may_start_alone && self.awaits_peer(now) => {
                CommandAuthority::None
            }
            authority => authority,
        };
        if authority == self.authority {
            return;
        }
        // Send the new authority to the coordinator first. The coordinator discards its peer states
        // when the authority changes, so the states are resent afterwards.
        let previous = std::mem::replace(&mut self.authority, authority);
        let is_isolated = matches!(authority, CommandAuthority::Alone(_));
        if is_isolated && !matches!(previous, CommandAuthority::Alone(_)) {
            effects.push(Effect::QuorumLost);
            self.uses_overlay = true;
            let me = self.settings.me;
            let has_joined = convert::has_joined(&now.cib, me, self.authority_inputs.incarnation);
            let may_keep = now.presence.may_keep && has_joined;
            self.options.update(&now.cib, &now.policy_input());
            self.cib = match may_start_alone {
                true => coordinator::cold_start_cib(&now.cib, me),
                false => convert::no_quorum_overlay(&now.cib, &self.options, me, may_keep),
            };
            // A join would have deleted the request of an earlier incarnation.
            if !has_joined {
                self.cib = coordinator::without_shutdown_request(&self.cib, me);
            }
            self.cib = self.with_isolated_writes();
            if self.authority_inputs.leaving_without_cluster {
                self.cib = coordinator::with_all_resources_stopped(&self.cib);
            }
            effects.push(Effect::Executor(executor::Event::QuorumLost));
            self.interrupt_starts(now, effects);
        } else if !is_isolated && self.uses_overlay && !seeded(Bug::OverlayKept) {
            self.stop_isolated_resources(effects);
            self.uses_overlay = false;
            self.index = now.index;
            self.cib = now.cib.clone();
            if self.update_options(now) {
                self.apply_cib(now, true, effects);
            }
            self.publish_expiry_policy(now, effects);
            self.update_takeover_config(now, true, effects);
            self.on_ownership_changed();
        }
        effects.push(Effect::Overlay(self.uses_overlay.then(|| self.cib.clone())));
        self.unacknowledged_authorities += 1;
        let authority_event = coordinator::Event::Authority(authority, self.cib.clone());
        if !(is_isolated && seeded(Bug::AloneUntold)) {
            effects.push(Effect::Coordinator(authority_event));
        }
        effects.push(Effect::VisibleCibChanged(self.cib.clone()));
        let is_writer = !matches!(authority, CommandAuthority::None);
        effects.push(Effect::Attributes(attributes::Event::Writer(is_writer)));
        let mut startups = now.presence.startups.iter();
        if is_isolated && let Some((me, own)) = startups.find(|it| it.0 == self.settings.me) {
            effects.push(Effect::Coordinator(convert::startup_event(*me, *own)));
        }
        if let CommandAuthority::Leader(_) = authority {
            for (id, expiry_policy) in &now.presence.pledges {
                let policy_event = coordinator::Event::ExpiryPolicy(*id, *expiry_policy);
                effects.push(Effect::Coordinator(policy_event));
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
            self.report_lease_lapses(now, effects);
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

    /// Stops the local resources for a shutdown without the cluster. If the node already uses an
    /// overlay, the overlay is updated too, because its `no-quorum-policy` might let the resources
    /// keep running.
    fn shut_down_without_cluster(&mut self, now: &Now, effects: &mut Vec<Effect>) {
        self.authority_inputs.leaving_without_cluster = true;
        // If the cluster becomes reachable again, its coordinator must not start anything on this
        // node.
        effects.push(Effect::AcceptCommands(false));
        if self.uses_overlay {
            let stopping = coordinator::with_all_resources_stopped(&self.cib);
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

#[cfg(test)]
mod tests;
