//! The daemon's main loop. It feeds one event at a time to the node state machine (`node::Machine`)
//! and performs the resulting effects in order before taking the next event.

mod cluster_link;
mod guard_link;
mod guard_upgrade;
mod inherited;
mod isolation;
mod pace;
mod perform;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::FutureExt as _;
use tokio::sync::{mpsc, oneshot};

use super::deliver::CoordinatorNotifier;
use super::event_metrics::EventCounter;
use super::notifications;
use super::remote::RemoteConnections;
use super::result_writer;
use super::shared::{RouterRequest, SharedState};
use crate::attributes;
use crate::clock::{self, Mono, wall_s};
use crate::coordinator;
use crate::executor;
use crate::fencer;
use crate::node::{self, Event, Member};
use crate::presence::{self, PeerState};
use crate::raft::{Change, ChangeStream, Raft, TwoNodeRequest};
use crate::rpc::Peers;
use crate::terms::{NodeId, NodeName, Term};

pub(super) use guard_link::GuardLink;
use pace::{IDLE_TICK_MS, Pace};

/// The state of the main loop.
pub(super) struct Router {
    pub(super) me: NodeId,
    pub(super) name: NodeName,
    /// The node state machine.
    pub(super) node: node::Machine,
    pub(super) raft: Raft,
    pub(super) peers: Peers,
    pub(super) presence: presence::Handle,
    /// Time without a heartbeat after which the failure detector suspects a peer.
    pub(super) suspect_ms: u64,
    pub(super) announced: Announced,
    pub(super) coordinator: coordinator::Handle,
    pub(super) executor: executor::driver::Handle,
    pub(super) fencer: fencer::driver::Handle,
    pub(super) attributes: attributes::driver::Handle,
    pub(super) alerts: notifications::Alerter,
    /// Connections to remote nodes.
    pub(super) remote_connections: RemoteConnections,
    pub(super) reports: result_writer::ResultWriter,
    pub(super) notifier: CoordinatorNotifier,
    pub(super) router_requests: mpsc::UnboundedSender<RouterRequest>,
    /// The highest Raft term that this node has seen.
    pub(super) highest_term: Arc<AtomicU64>,
    pub(super) shared: Arc<SharedState>,
    pub(super) guard: GuardLink,
    /// Rewrites the file from which clients read the member list.
    pub(super) write_member_list: notifications::MemberListWriter,
    /// Loop iteration counter, watched by the supervisor.
    pub(super) steps: Arc<AtomicU64>,
    /// Paces the leader's choice of voters.
    pub(super) voter_selection: crate::voter_selection::VoterSelection,
    pub(super) incidents: crate::incidents::IncidentRecorder,
    /// Notifies the reload handler that the daemon may restart.
    pub(super) reload: Option<oneshot::Sender<()>>,
    /// Metrics derived from the loop's events.
    pub(super) event_counter: EventCounter,
}

/// What the loop polls, as last passed on.
#[derive(Default)]
pub(super) struct Announced {
    /// The log position of the failure detector's voter set.
    voters: presence::VoterConfigId,
    /// The failure detector's applied term.
    applied_term: Term,
    /// The state machine's fencing history.
    fencing_history: Arc<Vec<fencer::Record>>,
}

/// How long a node that hears only from the leader remembers its contact with a former leader.
const FORMER_LEADER_CONTACT_MS: u64 = 30_000;

/// The channels on which the loop receives input.
pub(super) struct Inbox {
    pub(super) changes: ChangeStream,
    pub(super) presence: mpsc::UnboundedReceiver<presence::Effect>,
    pub(super) coordinator: mpsc::UnboundedReceiver<coordinator::Effect>,
    pub(super) executor: mpsc::UnboundedReceiver<executor::driver::ExecutorOutput>,
    pub(super) fencer: mpsc::UnboundedReceiver<fencer::driver::FencerOutput>,
    pub(super) attributes: mpsc::UnboundedReceiver<attributes::Effect>,
    pub(super) router_requests: mpsc::UnboundedReceiver<RouterRequest>,
    pub(super) two_node_requests: mpsc::UnboundedReceiver<TwoNodeRequest>,
}

/// One input to the loop.
enum Input {
    Change(Result<Option<Arc<Change>>, u64>),
    Leadership,
    Presence(presence::Effect),
    Coordinator(coordinator::Effect),
    Executor(executor::driver::ExecutorOutput),
    Fencer(fencer::driver::FencerOutput),
    Attributes(attributes::Effect),
    Request(RouterRequest),
    TwoNode(TwoNodeRequest),
    Tick,
}

/// Waits for the next tick. Each tick sends the lease to the guard process and re-evaluates whether
/// this node's coordinator may issue commands.
async fn next_tick(at: Option<Mono>) {
    match at {
        Some(at) => tokio::time::sleep(at.wait_from(Mono::now())).await,
        None => clock::next_beat(Duration::from_millis(IDLE_TICK_MS)).await,
    }
}

impl Router {
    /// Routes events until a component exits. Returns a message that names that component.
    pub(super) async fn run(mut self, inbox: Inbox) -> String {
        let Err(component) = self.route(inbox).await;
        format!("{component} exited unexpectedly")
    }

    async fn route(&mut self, mut inbox: Inbox) -> Result<std::convert::Infallible, &'static str> {
        let mut leadership = self.raft.leadership();
        let mut pace = Pace::default();
        pace.record_event(Mono::now());
        let mut tick = Box::pin(next_tick(pace.next_tick()));
        self.inherit_resources();
        self.members_changed().await;
        self.poll_watchdog().await;
        self.step(Event::Started).await;
        loop {
            let input = tokio::select! {
                biased;
                effect = inbox.presence.recv() => Input::Presence(effect.ok_or("the failure detector")?),
                change = inbox.changes.next() => Input::Change(change),
                changed = leadership.changed() => changed.map(|()| Input::Leadership).or(Err("raft"))?,
                effect = inbox.coordinator.recv() => Input::Coordinator(effect.ok_or("the coordinator")?),
                out = inbox.executor.recv() => Input::Executor(out.ok_or("the executor")?),
                out = inbox.fencer.recv() => Input::Fencer(out.ok_or("the fencer")?),
                effect = inbox.attributes.recv() => Input::Attributes(effect.ok_or("the attribute manager")?),
                Some(request) = inbox.router_requests.recv() => Input::Request(request),
                Some(two_node_request) = inbox.two_node_requests.recv() => Input::TwoNode(two_node_request),
                () = &mut tick => Input::Tick,
            };
            if !matches!(input, Input::Tick) {
                let was_idle = pace.next_tick().is_none();
                pace.record_event(Mono::now());
                if was_idle {
                    tick.set(next_tick(pace.next_tick()));
                }
            }
            self.steps.fetch_add(1, Ordering::Relaxed);
            // Check on every event, not only on ticks: the executor and fencer need the term to
            // reject stale commands.
            let term = Term(self.highest_term.load(Ordering::Acquire));
            if term > self.node.announced_term() {
                self.step(Event::TermSeen(term)).await;
            }
            match input {
                Input::Change(Ok(Some(change))) => self.on_change(&change).await,
                Input::Change(Ok(None)) => return Err("raft"),
                Input::Change(Err(missed)) => {
                    tracing::warn!("missed {missed} CIB changes; continuing from the latest state");
                    self.members_changed().await;
                    self.step(Event::ChangesMissed).await;
                }
                Input::Leadership => self.leadership_changed().await,
                Input::Presence(effect) => {
                    if let presence::Effect::Peer(id, state) = &effect {
                        let name = member_name(&self.raft.local().members, *id);
                        self.event_counter.observe_peer(*id, &name, *state);
                        self.announce_votes();
                    }
                    self.step(Event::Presence(effect)).await;
                }
                Input::Coordinator(effect) => self.step(Event::Coordinator(effect)).await,
                Input::Executor(out) => self.on_executor(out).await,
                Input::Fencer(out) => self.on_fencer(out).await,
                Input::Attributes(effect) => self.on_attributes(effect).await,
                Input::Request(request) => {
                    // A write completes after it is applied, so deliver its CIB change first.
                    while let Some(Ok(Some(change))) = inbox.changes.next().now_or_never() {
                        self.on_change(&change).await;
                    }
                    self.on_request(request).await;
                }
                Input::TwoNode(two_node_request) => {
                    self.report_peer_restarts().await;
                    let state = self.raft.local();
                    let own = super::addresses::member_addresses(&state, self.me);
                    let event = Event::TwoNodeRequest {
                        request: two_node_request,
                        link: cluster_link::read(&own, &state.cib).await,
                        overdue_ms: self.raft.peer_overdue_ms(),
                    };
                    self.step(event).await;
                }
                Input::Tick => {
                    self.tick(&mut pace).await;
                    tick.set(next_tick(pace.next_tick()));
                }
            }
        }
    }

    /// Steps the node state machine with one event and performs its effects.
    pub(super) async fn step(&mut self, event: Event) {
        let state = self.raft.local();
        let wall_s = wall_s();
        let now = node::Now {
            mono: Mono::now(),
            wall_s,
            utc_offset_s: clock::utc_offset_s(wall_s),
            cib: state.cib.clone(),
            index: state.index,
            presence: self.presence.snapshot(),
            two_node: self.raft.two_node().map(|status| status.phase),
            lost_peer: self.raft.lost_peer(),
        };
        let mut effects = Vec::new();
        self.node.step(&now, event, &mut effects);
        for effect in effects {
            self.perform(effect).await;
        }
    }

    async fn on_change(&mut self, change: &Change) {
        self.event_counter.observe_change(change);
        if change.members_changed {
            self.members_changed().await;
        }
        self.step(Event::CibChanged(change.index, change.after.clone()))
            .await;
    }

    async fn members_changed(&mut self) {
        let members = self.raft.local().members.clone();
        if let Some(own) = members.get(&self.me) {
            self.alerts.runs_resources = own.role.runs_resources();
        }
        let addresses = |m: &crate::raft::Member| {
            let addresses = m.addresses.iter().copied();
            (m.id, addresses.map(crate::rpc::lease_address).collect())
        };
        self.presence
            .set_addresses(members.values().map(addresses).collect());
        self.attributes
            .send(notifications::members_event(&members))
            .await;
        (self.write_member_list)(&self.raft.local().name, &members);
        let members = members.values().map(|m| Member {
            id: m.id,
            name: m.name.clone(),
            runs_resources: m.role.runs_resources(),
        });
        self.step(Event::Members(members.collect())).await;
        self.leadership_changed().await;
    }

    async fn leadership_changed(&mut self) {
        let now = *self.raft.leadership().borrow();
        self.event_counter.observe_leader(now.leader);
        let (voters, (term, index)) = self.raft.voters_with_log_id();
        self.step(Event::Leadership(now, voters)).await;
        // Announce the voter set's log position only after the state machine has received the set.
        // Otherwise the node would advertise a newer set than it uses, and could keep running on
        // leases from former voters.
        self.announced.voters = presence::VoterConfigId { term, index };
        let event = presence::Event::VoterConfig(self.announced.voters);
        self.presence.send(event).await;
    }

    async fn report_peer_restarts(&mut self) {
        if let Some((peer, count)) = self.raft.peer_restarts() {
            self.step(Event::PeerRestarts(peer, count)).await;
        }
    }

    async fn on_executor(&mut self, out: executor::driver::ExecutorOutput) {
        match out {
            executor::driver::ExecutorOutput::Reports(reports) => {
                self.alert_results(&reports);
                self.step(Event::Reports(reports)).await;
            }
            executor::driver::ExecutorOutput::Device(run, task) => {
                self.fencer
                    .send(node::devices::device_call_event(run, &task))
                    .await;
            }
            executor::driver::ExecutorOutput::Link(run, operation) => {
                self.remote_connections.run_operation(run, operation)
            }
        }
    }

    async fn on_fencer(&mut self, out: fencer::driver::FencerOutput) {
        use fencer::driver::FencerOutput;
        match out {
            FencerOutput::Send(name, message) => self.send_to_fencer(name, message),
            FencerOutput::Done(request, op, outcome) => {
                let waiting = self
                    .shared
                    .waiting
                    .lock()
                    .expect("lock is not poisoned")
                    .remove(&request.tag);
                if let Some(waiting) = waiting {
                    let _ = waiting.send((op, outcome));
                    return;
                }
                self.step(Event::FencingResult(request, outcome)).await;
            }
            FencerOutput::DeviceDone { call, result } => {
                let executor = self.executor.clone();
                let event = node::devices::device_result_event(call, result);
                tokio::spawn(async move { executor.send(event).await });
            }
            FencerOutput::Ended(record) => {
                self.alert_fencing(&record);
                let (target, how) = (&record.target, record.state.as_str());
                tracing::info!(
                    node = %target,
                    operation = %record.action,
                    "fencing of {target} ({}): {how}", record.action
                );
                self.step(Event::FencingNotice(record)).await;
            }
            FencerOutput::PoweredOff(name) => self.step(Event::PoweredOff(name)).await,
            FencerOutput::SelfFence(why) => {
                tracing::error!("this node received a request to fence itself: {why}");
                // Exiting is not enough: the daemon would be restarted and its resources would keep
                // running.
                self.guard.client().reset();
                // If the guard is down, the lease must expire: the next guard then kills this daemon
                // and stops all resources.
                tokio::time::sleep(Duration::from_secs(20)).await;
                crate::log::exit(crate::terms::CrmExit::PANIC.0);
            }
        }
    }

    async fn on_request(&mut self, request: RouterRequest) {
        match request {
            RouterRequest::CaughtUp(term) => self.step(Event::CaughtUp(term)).await,
            RouterRequest::Written(id, result) => self.step(Event::Written(id, result)).await,
            RouterRequest::MayExit => {
                self.shared.leave.send_replace(true);
            }
            RouterRequest::Remote(reports) => self.on_remote(reports),
            RouterRequest::IsolatedWrites(writes, done) => {
                self.step(Event::IsolatedWrites(writes)).await;
                let _ = done.send(());
            }
            RouterRequest::ShuttingDown => self.node.begin_shutdown(),
            RouterRequest::ShutDownLocally => self.step(Event::ShutDownLocally).await,
            RouterRequest::Reload(allow) => {
                self.reload = Some(allow);
                self.step(Event::Reloading).await;
            }
        }
    }

    /// Tells the coordinator which nodes it can fence without losing quorum.
    fn announce_votes(&self) {
        let peers = self.presence.snapshot().peers.into_iter();
        let alive = peers.filter(|(_, state, _)| matches!(state, PeerState::Alive { .. }));
        let votes = coordinator::containment::Votes {
            voters: self.node.voters().to_vec(),
            responsive: alive.map(|(id, ..)| id).chain([self.me]).collect(),
            is_two_node: self.raft.two_node().is_some(),
        };
        self.coordinator.set_votes(votes);
    }

    async fn tick(&mut self, pace: &mut Pace) {
        let began = Mono::now();
        if self.raft.leadership().borrow().mine {
            self.announce_votes();
        }
        self.record_peer_contact();
        let applied_term = self.raft.applied_term();
        // The voter set can change without a leader change.
        let (_, (term, index)) = self.raft.voters_with_log_id();
        if self.announced.voters != (presence::VoterConfigId { term, index }) {
            self.leadership_changed().await;
        }
        if applied_term > self.announced.applied_term {
            self.announced.applied_term = applied_term;
            let event = presence::Event::TermApplied(applied_term);
            self.presence.send(event).await;
        }
        let executor = self.executor.status();
        let (active, busy) = (!executor.active.is_empty(), executor.busy);
        self.upgrade_guard(executor.running.iter().any(|op| op.interval_ms == 0));
        if let Some(local) = self.executor.local_resources().take_change() {
            self.step(Event::LocalResources(local)).await;
        }
        self.update_isolation().await;
        let history = self.fencer.history();
        if !Arc::ptr_eq(&history, &self.announced.fencing_history) {
            self.announced.fencing_history = Arc::clone(&history);
            self.step(Event::FencingHistory(history)).await;
        }
        let busy = busy || self.coordinator.status().busy;
        self.step(Event::Tick { active, busy }).await;
        self.report_peer_restarts().await;
        if self.raft.withdrawable_fencing().is_some() {
            self.step(Event::PeerReturned).await;
        }
        self.select_voters(Mono::now());
        // The guard's timeouts are short in two-node mode, with a watchdog and with `address-lease`.
        let has_work = busy
            || self.raft.two_node().is_some()
            || self.guard.needs_frequent_ticks(self.node.cib())
            || self.node.is_replanning();
        self.guard
            .probe(pace.record_tick(began, has_work, &self.presence.snapshot()));
        self.poll_watchdog().await;
        self.poll_gate().await;
    }

    /// Records when each peer was last heard from. The voters hear from all nodes.
    /// Other nodes hear only from the leader. If a peer fails,
    /// the recorded time counts as the start of the outage of its resources.
    fn record_peer_contact(&self) {
        let (now, leadership) = (Mono::now(), *self.raft.leadership().borrow());
        let mut last_contact = self.shared.heard.lock().expect("lock is not poisoned");
        if leadership.mine {
            for (id, state, ago_ms) in self.presence.snapshot().peers {
                // If this leader has never heard from the peer, keep the existing timestamp, which
                // is more accurate.
                if !matches!(
                    state,
                    PeerState::Suspect { heard: false } | PeerState::Lost { heard: false }
                ) {
                    last_contact.insert(id, now.minus(ago_ms));
                }
            }
            return;
        }
        let state = self.raft.local();
        let is_voter = state
            .members
            .get(&self.me)
            .is_some_and(|it| it.role.votes());
        if is_voter {
            let unheard = self.presence.snapshot().unheard;
            for id in state.members.keys().filter(|id| **id != self.me) {
                let contact = last_contact.entry(*id).or_insert(now);
                *contact = match unheard.contains(id) {
                    true => now.minus(self.suspect_ms).min(*contact),
                    false => now,
                };
            }
        } else {
            // Contact with a former leader says nothing about it once it has rejoined as a follower.
            last_contact.retain(|_, at| now.since(*at) < FORMER_LEADER_CONTACT_MS);
        }
        if let Some(leader) = leadership.leader {
            last_contact.insert(leader, self.raft.last_leader_contact());
        }
    }
}

/// Returns a member's name, for messages.
pub(super) fn member_name(members: &BTreeMap<NodeId, crate::raft::Member>, id: NodeId) -> String {
    members
        .get(&id)
        .map_or_else(|| format!("node {id}"), |m| m.name.to_string())
}
