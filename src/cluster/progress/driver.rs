//! Reports this node's progress and, on the leader, drives the [`Monitor`].

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::attribute_recovery;
use super::backlog::{Backlog, Urgency};
use super::monitor::{Effect, MIN_TIMEOUT_MS, Monitor, Observation, OwnRecord, Peer, PeerRecord};
use super::planned_recovery;
use super::two_node::{self, PairObservation};
use crate::attributes;
use crate::cib::status::node_state::NodeState;
use crate::cib::{self, Cib};
use crate::clock::{Mono, effective_options, input_at, next_beat, wall_s};
use crate::coordinator;
use crate::degradation::{self, Degradation};
use crate::lifecycle::restart;
use crate::node;
use crate::policy::{EffectiveOptions, facts};
use crate::presence::{self, Progress};
use crate::raft::{Member, MemberRole, Raft, STALLED_DISK_MS};
use crate::terms::{NodeId, Term};
use crate::xml::Element;

/// Interval between two reports, and between two steps of the monitor.
const STEP_INTERVAL: Duration = Duration::from_millis(500);
/// Interval between two verdicts in two-node mode. It is shorter than any loss timeout.
const VERDICT_INTERVAL: Duration = Duration::from_millis(100);
/// Interval between two tests of a working connection to the leader.
const TEST_INTERVAL: Duration = Duration::from_secs(5);
/// Interval between two checks for a recovery that waits for a node attribute or a notification.
const RECOVERY_INTERVAL: Duration = Duration::from_secs(2);
/// Interval between two test writes to the store.
const DISK_TEST_INTERVAL: Duration = Duration::from_secs(10);
/// Time after which a test has failed.
pub(super) const TEST_TIMEOUT: Duration = Duration::from_secs(10);
/// A peer's report is ignored after this long without a heartbeat.
pub(super) const REPORT_LIFETIME_MS: u64 = 3_000;

/// Returns the error of the store's write that is being retried.
pub fn disk_failure(raft: &Raft) -> Option<String> {
    raft.disk_failure()
}

/// Returns for how long this node has had no contact with a leader, in milliseconds.
pub fn leaderless_ms(presence: &presence::Handle) -> u64 {
    presence.progress().own().unreached_ms.unwrap_or(0)
}

/// Returns the peers whose heartbeats report a failed or stalled disk. Without a majority of working
/// disks, the CIB cannot record that.
pub fn peers_without_disk(raft: &Raft, presence: &presence::Handle) -> Vec<String> {
    let lacks_disk = |member: &&Member| {
        presence.progress().of_peer(member.id).is_some_and(|it| {
            Mono::now().since(it.heard_at) < REPORT_LIFETIME_MS
                && (it.progress.disk_failed || it.progress.disk_stalled_ms > MIN_TIMEOUT_MS)
        })
    };
    let state = raft.local();
    let peers = state.members.values().filter(|it| it.id != raft.node());
    peers
        .filter(lacks_disk)
        .map(|it| it.name.to_string())
        .collect()
}

/// Runs for as long as the daemon does.
pub async fn run(
    raft: Raft,
    presence: presence::Handle,
    attributes: attributes::driver::Handle,
    timing: presence::Timing,
    backlog: &'static Backlog,
    is_shutting_down: Arc<AtomicBool>,
) {
    let board = presence.progress().clone();
    raft.set_lease_contact(move |node| {
        let report = board.of_peer(node).filter(|it| !it.progress.disk_failed)?;
        Some(report.heard_at.minus(report.progress.disk_stalled_ms))
    });
    let driver = Driver {
        raft,
        presence,
        attributes,
        timing,
        backlog,
        is_shutting_down,
        unreached_since: Mutex::new(Some(Mono::now())),
    };
    tokio::join!(
        driver.report(),
        driver.test_idle_disk(),
        driver.watch_attributes(),
        driver.watch_notifications(),
        driver.test_leader(),
        driver.lead(),
        driver.judge_peer()
    );
}

struct Driver {
    raft: Raft,
    presence: presence::Handle,
    attributes: attributes::driver::Handle,
    timing: presence::Timing,
    backlog: &'static Backlog,
    is_shutting_down: Arc<AtomicBool>,
    /// `None` if the last test of the connection to the leader has succeeded.
    unreached_since: Mutex<Option<Mono>>,
}

impl Driver {
    fn own_progress(&self) -> Progress {
        let now = Mono::now();
        let unreached_since = *self.unreached_since.lock().expect("no panic while held");
        Progress {
            disk_failed: self.raft.disk_failure().is_some(),
            disk_stalled_ms: self.raft.store_stalled_ms(),
            unwritten_ms: self.backlog.oldest_ms(None, now),
            unreached_ms: unreached_since.map(|at| now.since(at)),
        }
    }

    async fn report(&self) {
        let mut options = EffectiveOptions::default();
        loop {
            options.update(&self.raft.local().cib, &input_at(wall_s()));
            let has_address_lease = options.value("address-lease").is_some();
            self.presence
                .progress()
                .set_address_lease(has_address_lease);
            self.presence.progress().set_own(self.own_progress());
            next_beat(STEP_INTERVAL).await;
        }
    }

    /// An idle cluster writes nothing, so a failed disk would show only during the next recovery.
    async fn test_idle_disk(&self) {
        loop {
            sleep(DISK_TEST_INTERVAL).await;
            if self.raft.store_stalled_ms() == 0 {
                // The write stays queued after its timeout.
                self.raft.test_disk(Duration::ZERO).await;
            }
        }
    }

    /// Counts a node attribute as an unwritten result while a recovery waits for it.
    async fn watch_attributes(&self) {
        let mut unwritten = None;
        loop {
            next_beat(RECOVERY_INTERVAL).await;
            let is_waiting = !self.can_commit() && self.attribute_holds_up_recovery().await;
            let begin = || self.backlog.results(Urgency::Always);
            unwritten = is_waiting.then(|| unwritten.unwrap_or_else(begin));
        }
    }

    /// Keeps an overdue notification from counting for as long as no recovery is planned.
    async fn watch_notifications(&self) {
        loop {
            let previous = Mono::now();
            next_beat(RECOVERY_INTERVAL).await;
            if !self.backlog.has_notification_before(previous) {
                continue;
            }
            let (now, cib) = (Mono::now(), self.raft.local().cib.clone());
            let check = move || planned_recovery::is_planned(&cib, &input_at(wall_s()));
            if !tokio::task::spawn_blocking(check).await.unwrap_or(true) {
                self.backlog.record_no_recovery(now);
            }
        }
    }

    /// False if this node reaches no leader, or a disk is stalled in two-node mode.
    fn can_commit(&self) -> bool {
        let own = self.own_progress();
        let has_stalled_disk = self.raft.peer_contact().is_some_and(|(peer, ..)| {
            let peer = self.presence.progress().of_peer(peer).unwrap_or_default();
            own.disk_stalled_ms.max(peer.progress.disk_stalled_ms) > STALLED_DISK_MS
        });
        own.unreached_ms.is_none() && !has_stalled_disk
    }

    async fn attribute_holds_up_recovery(&self) -> bool {
        let Some(write) = self.attributes.overdue_write().await else {
            return false;
        };
        let (cib, input) = (self.raft.local().cib.clone(), input_at(wall_s()));
        let check = move || attribute_recovery::waits_for(&cib, &write, &input);
        tokio::task::spawn_blocking(check).await.unwrap_or(false)
    }

    /// Two-node mode: tells Raft what the peer's heartbeats show.
    async fn judge_peer(&self) {
        let (mut disk_stalled_at, mut tested_at) = (Mono(0), Mono(0));
        let (mut responds_since, mut previous_response) = (Mono(0), Mono(0));
        loop {
            let Some((peer, responded_at, loss_timeout_ms)) = self.raft.peer_contact() else {
                next_beat(STEP_INTERVAL).await;
                continue;
            };
            if responded_at.since(previous_response) > loss_timeout_ms {
                responds_since = responded_at;
            }
            previous_response = responded_at;
            let (now, own) = (Mono::now(), self.own_progress());
            let report = self.presence.progress().of_peer(peer).unwrap_or_default();
            if own.disk_stalled_ms > STALLED_DISK_MS {
                disk_stalled_at = now;
            } else if report.progress.disk_stalled_ms > STALLED_DISK_MS
                && now.since(tested_at) > STALLED_DISK_MS
            {
                // An idle disk shows no stall. The write stays queued after its timeout.
                tested_at = now;
                self.raft.test_disk(Duration::ZERO).await;
            }
            let verdict = two_node::judge(&PairObservation {
                loss_timeout_ms,
                own,
                disk_works_for_ms: now.since(disk_stalled_at),
                is_shutting_down: self.is_shutting_down.load(Ordering::Relaxed),
                peer: report,
                responded_at,
                responds_since,
                rejoining_since: self.raft.peer_rejoining_since(),
                supported_at: self.presence.snapshot().heard,
            });
            self.raft.set_peer_verdict(verdict, report.heard_at);
            sleep(VERDICT_INTERVAL).await;
        }
    }

    /// Heartbeats and an idle Raft send only small packets, which pass an MTU black hole.
    async fn test_leader(&self) {
        let leadership = self.raft.leadership();
        loop {
            let (began, leader) = (Mono::now(), leadership.borrow().leader);
            let is_reached = match leader {
                Some(leader) if leader == self.raft.node() => leadership.borrow().mine,
                Some(leader) => self.reaches(leader).await,
                None => false,
            };
            {
                let mut since = self.unreached_since.lock().expect("no panic while held");
                *since = since.or(Some(began)).filter(|_| !is_reached);
            }
            sleep(if is_reached {
                TEST_INTERVAL
            } else {
                STEP_INTERVAL
            })
            .await;
        }
    }

    async fn reaches(&self, peer: NodeId) -> bool {
        timeout(TEST_TIMEOUT, self.raft.test_connection(peer)).await == Ok(true)
    }

    async fn lead(&self) {
        let mut leadership = self.raft.leadership();
        loop {
            let Ok(term) = leadership.wait_for(|it| it.mine).await.map(|it| it.term) else {
                return;
            };
            tokio::select! {
                _ = leadership.wait_for(|it| it.term != term) => {}
                () = self.monitor(term) => {}
            }
            self.presence.progress().set_excluded(BTreeSet::new());
        }
    }

    async fn monitor(&self, term: Term) {
        let mut monitor = Monitor::default();
        let mut awaited = (0, Mono::now());
        loop {
            let (now, state) = (Mono::now(), self.raft.local());
            if state.index >= awaited.0 {
                awaited = (self.raft.last_log_index(), now);
            }
            let others = state
                .members
                .values()
                .filter(|it| it.id != self.raft.node());
            let input = Observation {
                loss_timeout_ms: node::loss_timeout_ms(
                    effective_options(&state.cib).as_cib(),
                    &self.timing,
                )
                .max(restart::announced_timeout_ms(&state.cib)),
                commit_wait_ms: now.since(awaited.1),
                peers: others.map(|it| self.observe(now, &state.cib, it)).collect(),
                own_record: self
                    .own_record(&state.cib)
                    .filter(|it| state.members.contains_key(&it.id)),
            };
            let is_active = self.raft.leadership().borrow().mine;
            let name = |id: &NodeId| state.members[id].name.to_string();
            let before = monitor.excluded().clone();
            let effects = if is_active {
                monitor.step(now, &input)
            } else {
                Vec::new()
            };
            for node in monitor.excluded().difference(&before).map(name) {
                tracing::warn!(%node, "{node} counts as lost until commands and results get through");
            }
            self.presence
                .progress()
                .set_excluded(monitor.excluded().clone());
            for effect in effects {
                match effect {
                    Effect::Record(id, cause) => self.record(term, id, &name(&id), cause).await,
                    Effect::HandOver(id) => self.hand_over(id, &name(&id)).await,
                    Effect::HandOverIfReached(id) => {
                        if self.reaches(id).await {
                            self.hand_over(id, &name(&id)).await;
                        }
                    }
                }
            }
            next_beat(STEP_INTERVAL).await;
        }
    }

    fn own_record(&self, cib: &Cib) -> Option<OwnRecord> {
        let id = self.raft.node();
        Some(OwnRecord {
            id,
            cause: Degradation::read(coordinator::state_of(cib, id)?)?,
            progress: self.own_progress(),
        })
    }

    fn observe(&self, now: Mono, cib: &Cib, member: &Member) -> Peer {
        let id = member.id;
        let report = self.presence.progress().of_peer(id);
        let state = coordinator::state_of(cib, id).filter(|_| member.role.runs_resources());
        let record = state.map(|state| PeerRecord {
            is_online: NodeState::read(state).is_active(),
            is_recoverable: is_recoverable(cib, state),
            cause: Degradation::read(state),
            is_second_opinion: degradation::recorded_by(state) != Some(self.raft.node()),
        });
        // The peer of a two-node survivor keeps its role, but votes only once it has caught up.
        let has_vote = self.raft.voters().iter().any(|it| it.contains(&id));
        Peer {
            id,
            votes: has_vote && member.role.votes(),
            may_lead: has_vote && member.role == MemberRole::Voter,
            record,
            progress: (report.filter(|it| now.since(it.heard_at) < REPORT_LIFETIME_MS))
                .map(|it| it.progress),
            unacknowledged_ms: self.raft.last_ack(id).map_or(u64::MAX, |at| now.since(at)),
            undelivered_ms: self.backlog.oldest_ms(Some(id), now),
        }
    }

    async fn record(&self, term: Term, id: NodeId, node: &str, cause: Option<Degradation>) {
        let me = self.raft.node();
        let origin = cib::Origin {
            node: (self.raft.local().members.get(&me))
                .map_or(String::new(), |it| it.name.to_string()),
            client: node::convert::COORDINATOR_CLIENT.into(),
            ..cib::Origin::default()
        };
        let command = degradation::record_command(id, cause, me)
            .from(origin)
            .at(wall_s());
        // A failed write is repeated by the next step.
        let written = self.raft.propose_in(term, command).await;
        if !written.is_ok_and(|it| it.outcome.message().is_none()) {
            return;
        }
        match cause {
            Some(Degradation::Disk) => {
                tracing::warn!(%node, "{node} is degraded: it cannot write to its disk");
            }
            Some(Degradation::Unreachable) => tracing::warn!(
                %node,
                "{node} is degraded: it sends heartbeats, but commands or results do not get \
                 through; check the MTU and the firewall"
            ),
            None => tracing::info!(%node, "{node} is no longer degraded"),
        }
    }

    async fn hand_over(&self, id: NodeId, node: &str) {
        tracing::warn!(
            %node,
            "commands or results do not get through; handing leadership over to {node}, in case \
             the fault is this node's"
        );
        if let Err(e) = self.raft.step_down(Some(id)).await {
            tracing::warn!(error = %e, "failed to hand over leadership: {e}");
        }
    }
}

/// Whether a node is unreachable, and its resources would be recovered if it were lost.
fn is_recoverable(cib: &Cib, state: &Element) -> bool {
    // Reading the facts is too costly to do for healthy nodes.
    if Degradation::read(state) != Some(Degradation::Unreachable) {
        return false;
    }
    let facts = facts::read(cib.root(), &input_at(wall_s()));
    let mut nodes = facts.nodes.iter();
    let is_in_maintenance = facts.options.maintenance_mode
        || nodes.any(|it| it.maintenance && state.id() == Some(&*it.id));
    !is_in_maintenance && (facts.options.fencing_enabled || state.get("lets-go") != Some("false"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::xml::Limits;

    /// Judges the unreachable node 1. `flag` is set to true in the named place.
    fn is_recoverable_with(place: &str, flag: &str) -> bool {
        let pair = |here: &str| match here == place {
            true => format!(r#"<nvpair id="flag" name="{flag}" value="true"/>"#),
            false => String::new(),
        };
        let [cluster, node, other, transient] = ["cluster", "node", "other", "transient"].map(pair);
        let text = format!(
            r#"<cib validate-with="pacemaker-4.0"><configuration>
            <crm_config><cluster_property_set id="o">{cluster}</cluster_property_set></crm_config>
            <nodes>
            <node id="1" uname="a"><instance_attributes id="a">{node}</instance_attributes></node>
            <node id="2" uname="b"><instance_attributes id="b">{other}</instance_attributes></node>
            </nodes><resources/><constraints/></configuration><status>
            <node_state id="1" uname="a" in_ccm="true" crmd="online" join="member"
                degraded="unreachable"><transient_attributes id="1">
            <instance_attributes id="t">{transient}</instance_attributes>
            </transient_attributes></node_state></status></cib>"#
        );
        let cib = Cib::parse(text, &Limits::default()).expect("valid XML");
        let state = coordinator::state_of(&cib, NodeId(1)).expect("the node has a state");
        is_recoverable(&cib, state)
    }

    #[test]
    fn unreachable_node_in_maintenance_is_not_given_up() {
        assert!(is_recoverable_with("other", "maintenance"));
        assert!(!is_recoverable_with("cluster", "maintenance-mode"));
        assert!(!is_recoverable_with("node", "maintenance"));
        assert!(!is_recoverable_with("transient", "maintenance"));
    }
}
