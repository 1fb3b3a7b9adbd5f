//! Keeps the record of problems while this node leads, and tells people of each beginning and end.
//! A recipient stays in the record until it has been told, so a new leader finishes the job.

mod messages;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use systole_admin::analysis::problem_record::{
    Circumstances, Observation, ProblemKind, ProblemTracker, RecordedProblem, Subject,
    recorded_problems, update_command,
};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::alerts::{self, Moment};
use crate::cib::Cib;
use crate::clock::{self, Mono};
use crate::incidents::write_status;
use crate::raft::Raft;
use crate::terms::NodeName;
use crate::{coordinator, presence};
use messages::Message;

/// The least time between two observations, so that a recovery goes first.
const PAUSE: Duration = Duration::from_millis(500);
/// The pause is also this multiple of the time that an observation takes.
const PAUSE_FACTOR: u32 = 20;
/// How often a node that does not lead looks at its lease.
const FOLLOWER_INTERVAL: Duration = Duration::from_secs(5);
/// The majority reports a node that is cut off. If there is none, each node must speak for itself.
const NO_QUORUM_MS: u64 = 20_000;
/// The delay after a failed delivery, which doubles.
const RETRY_RANGE_MS: (u64, u64) = (5_000, 300_000);

/// The handles that the bookkeeping needs.
pub(super) struct Recorder {
    pub(super) raft: Raft,
    pub(super) name: NodeName,
    pub(super) coordinator: coordinator::Handle,
    pub(super) presence: presence::Handle,
    pub(super) alerts: alerts::driver::Handle,
    pub(super) is_shutting_down: Arc<AtomicBool>,
}

/// The messages on their way.
#[derive(Default)]
struct Deliveries {
    running: JoinSet<(Message, bool)>,
    /// By recipient: the time of the next attempt, and the delay before it.
    next: BTreeMap<String, (Mono, u64)>,
    /// Those that have arrived, until the record says so.
    arrived: Vec<Message>,
}

impl Deliveries {
    /// Takes the recipients that have been told off the record.
    fn apply(&mut self, record: &mut [RecordedProblem]) {
        while let Some(Ok((message, has_arrived))) = self.running.try_join_next() {
            let (_, delay_ms) = self.next.remove(&message.recipient).unwrap_or_default();
            if has_arrived {
                self.arrived.push(message);
            } else {
                let delay_ms = (2 * delay_ms).clamp(RETRY_RANGE_MS.0, RETRY_RANGE_MS.1);
                self.next
                    .insert(message.recipient, (Mono::now().plus(delay_ms), delay_ms));
            }
        }
        self.arrived.retain(|it| it.mark_told(record));
    }

    /// Sends each recipient its next message.
    fn send(&mut self, recorder: &Recorder, cib: &Cib, record: &[RecordedProblem]) {
        let at = Moment::now();
        for recipient in alerts::problem_recipients(cib, &at) {
            let Some(message) = Message::next_for(&recipient.id, record) else {
                continue;
            };
            let next = self.next.entry(recipient.id.clone()).or_default();
            if next.0 > Mono::now() {
                continue;
            }
            next.0 = Mono(u64::MAX);
            let event = message.event(
                record,
                &recorder.raft.local().name,
                &recorder.name,
                at.clone(),
            );
            let delivery = recorder.alerts.deliver(&recipient, &event);
            self.running.spawn(async move { (message, delivery.await) });
        }
    }
}

fn recipients(cib: &Cib) -> Vec<String> {
    let all = alerts::problem_recipients(cib, &Moment::now());
    all.into_iter().map(|it| it.id).collect()
}

impl Recorder {
    /// Runs for as long as the daemon does.
    pub(super) async fn run(self) {
        let (mut deliveries, mut last_held) = (Deliveries::default(), None);
        loop {
            if self.presence.snapshot().held {
                self.lead(&mut deliveries).await;
                last_held = Some(Mono::now());
            } else if let Some(since) =
                last_held.take_if(|it| Mono::now().since(*it) > NO_QUORUM_MS)
            {
                self.report_no_quorum(since, &mut deliveries).await;
            }
            let _ = timeout(
                FOLLOWER_INTERVAL,
                self.raft.leadership().wait_for(|it| it.mine),
            )
            .await;
            sleep(PAUSE).await;
        }
    }

    fn is_leading(&self) -> bool {
        self.raft.leadership().borrow().mine && self.presence.snapshot().held
    }

    async fn lead(&self, deliveries: &mut Deliveries) {
        let (mut tracker, mut states) = (ProblemTracker::default(), self.raft.watch());
        let mut observed: Option<(Cib, Observation)> = None;
        while self.is_leading() {
            let (cib, began) = (
                states.borrow_and_update().cib.clone(),
                tokio::time::Instant::now(),
            );
            if !observed
                .as_ref()
                .is_some_and(|it| it.0.root().ptr_eq(cib.root()))
            {
                let input = cib.clone();
                let seen = tokio::task::spawn_blocking(move || Observation::of(&input)).await;
                observed = Some((cib.clone(), seen.unwrap_or_default()));
            }
            let pause = PAUSE.max(began.elapsed() * PAUSE_FACTOR);
            let (status, recipients) = (self.coordinator.status(), recipients(&cib));
            let circumstances = Circumstances {
                now: Mono::now(),
                now_ms: clock::wall_ms(),
                is_busy: status.busy,
                retries: &status.retries,
                recipients: &recipients,
            };
            let old = recorded_problems(&cib);
            let mut new = tracker.update(
                &old,
                &observed.as_ref().expect("it was just set").1,
                circumstances,
            );
            deliveries.apply(&mut new);
            if let Some(command) = update_command(&old, &new) {
                match write_status(&self.raft, command).await {
                    Ok(()) => messages::log_changes(&old, &new),
                    // Only what is on record is sent, or the next leader would send it again.
                    Err(_) => new.clear(),
                }
            }
            deliveries.send(self, &cib, &new);
            sleep(pause).await;
            let is_untold = |it: &RecordedProblem| {
                it.untold
                    .iter()
                    .chain(&it.untold_of_end)
                    .any(|it| recipients.contains(it))
            };
            if !tracker.is_waiting() && !new.iter().any(is_untold) {
                let _ = timeout(FOLLOWER_INTERVAL, states.changed()).await;
                sleep(PAUSE).await;
            }
        }
    }

    /// Tells people that this node has no quorum, and records that once it can.
    async fn report_no_quorum(&self, since: Mono, deliveries: &mut Deliveries) {
        let (name, cib) = (&self.name, self.raft.local().cib.clone());
        let cause = format!("{name} has no quorum: too few voters are reachable");
        let from_ms = clock::wall_ms().saturating_sub_unsigned(Mono::now().since(since));
        let mut record = [RecordedProblem {
            untold: recipients(&cib),
            ..RecordedProblem::new(
                ProblemKind::NoQuorum,
                Subject::Quorum(name.to_string()),
                &cause,
                "crm doctor",
                from_ms,
            )
        }];
        while !self.presence.snapshot().held {
            deliveries.apply(&mut record);
            if !self.is_shutting_down.load(Ordering::Relaxed) {
                deliveries.send(self, &cib, &record);
            }
            sleep(PAUSE).await;
        }
        deliveries.apply(&mut record);
        let [problem] = &mut record;
        problem.until_ms = Some(clock::wall_ms());
        problem.latest = format!("{name} has quorum again");
        problem.untold_of_end = recipients(&cib);
        if let Some(command) = update_command(&[], &record) {
            let _ = write_status(&self.raft, command).await;
        }
    }
}
