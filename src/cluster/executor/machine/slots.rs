//! Starts the queued operations for which there is room. Regular monitors have slots of their own,
//! so that they cannot delay a recovery.

use super::*;

/// A monitor that takes longer is waiting for something, and gives up its slot.
const MONITOR_SLOT_MS: u64 = 5_000;

/// An operation with a `queue_limit` that has waited this long is given back, so that its
/// coordinator does not time it out.
pub(super) const MAX_QUEUE_WAIT_MS: u64 = 5_000;

/// How long a confirmed commit lets starts begin. Replacing a leader usually takes longer.
pub(super) const COMMIT_VALID_MS: u64 = 250;

/// The operations that share a limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Pool {
    /// Commands, and monitors that an event has brought forward.
    Urgent,
    Repeated,
    /// Agents that run inside the daemon.
    InProcess,
    /// Commands with a `queue_limit`, against which the urgent operations count too.
    Queued,
}

impl Pool {
    fn of(op: &QueuedOp) -> Self {
        let agent = &op.command.agent;
        if InProcessKind::is_batched(agent.provider.as_deref(), &agent.kind) {
            Self::InProcess
        } else if op.is_repeat && !op.is_early {
            Self::Repeated
        } else if op.takes_turns() {
            Self::Queued
        } else {
            Self::Urgent
        }
    }
}

impl Machine {
    pub(super) fn start_ready_operations(&mut self, now: Now, effects: &mut Vec<Effect>) {
        let mut used = [0; 4];
        let mut next_release = now.mono.plus(MONITOR_SLOT_MS);
        for running in self
            .resources
            .awake
            .values()
            .filter_map(|it| it.running.as_ref())
        {
            if running.op.command.op.task == Verb::Monitor {
                let release = running.began.plus(MONITOR_SLOT_MS);
                if release <= now.mono {
                    continue;
                }
                next_release = next_release.min(release);
            }
            used[Pool::of(&running.op) as usize] += 1;
        }
        (self.slot_due, self.has_backlog) = (None, false);
        let ready = self.ready_resources(now, effects);
        let may_be_cut_off = now.mono.since(self.last_commit) > COMMIT_VALID_MS;
        let mut awaits_commit = !ready.is_empty() && may_be_cut_off && self.awaits_commit();
        for id in ready {
            let run = RunId(self.next_run);
            let rsc = self.resources.get_mut(&id).expect("ready resources exist");
            let op = rsc
                .queue
                .front_mut()
                .expect("ready resources have an operation");
            let pool = Pool::of(op);
            let limit = match pool {
                Pool::Urgent | Pool::Repeated => self.limit,
                Pool::InProcess => InProcessKind::BATCH_SIZE,
                Pool::Queued => (op.command.queue_limit.unwrap_or(1).max(1))
                    .saturating_sub(used[Pool::Urgent as usize]),
            };
            if used[pool as usize] >= limit && op.command.op.task != Verb::Stop {
                if pool == Pool::Queued {
                    let until = (op.waiting_since.get_or_insert(now.mono)).plus(MAX_QUEUE_WAIT_MS);
                    // An operation behind it on the same resource is examined in the next step.
                    next_release = next_release.min(until.max(now.mono));
                    match until <= now.mono {
                        true => rsc.give_back(0, effects),
                        false => self.has_backlog = true,
                    }
                }
                self.slot_due = Some(next_release);
                continue;
            }
            if may_be_cut_off && needs_lease(&op.command) && is_reported_pending(&op.command) {
                // One commit releases all that wait.
                if !std::mem::replace(&mut awaits_commit, true) {
                    op.report_pending_entry(now.wall_s, effects);
                }
                continue;
            }
            assert!(
                rsc.running.is_none(),
                "one operation at a time per resource"
            );
            self.next_run += 1;
            used[pool as usize] += 1;
            self.journal.begin(now.mono, &op.command);
            self.inherited.prepare(op);
            rsc.start_next(now.mono, run, effects);
            if let Some(Effect::Run(_, call)) = effects.last_mut() {
                self.pass_suspended_addresses(now, call);
            }
        }
    }

    /// Whether an operation waits for the commit of its pending entry.
    fn awaits_commit(&self) -> bool {
        let mut heads = (self.resources.awake.values()).filter_map(|it| it.queue.front());
        heads.any(|op| op.entry == PendingEntryState::Awaited)
    }

    /// Reports the pending entries that are due, and returns the resources whose next operation may
    /// run. New commands come first, because no transition waits for a repeat run.
    fn ready_resources(&mut self, now: Now, effects: &mut Vec<Effect>) -> Vec<RscId> {
        // A daemon that was frozen resumes with its old queue. If its lease has expired, the
        // resources it would start may already be running elsewhere.
        let has_lease = self.lease.is_none_or(|until| now.mono < until);
        let mut ready: Vec<(bool, u64, RscId)> = Vec::new();
        for (id, rsc) in &mut self.resources.awake {
            if rsc.running.is_none()
                && !self.awaited_stops.contains_key(id)
                && let Some(op) = rsc.queue.front_mut()
                && (has_lease || !needs_lease(&op.command))
            {
                let has_deferred_results = || {
                    self.deferred_results
                        .iter()
                        .any(|(command, _)| command.op.rsc == *id)
                };
                rsc.history.keep_agent(&mut op.command);
                if op.entry == PendingEntryState::Due
                    && op.unseen_stop.is_none()
                    && !has_deferred_results()
                {
                    op.report_pending_entry(now.wall_s, effects);
                    if op.command.op.task == Verb::Stop {
                        let stop = (op.command.term, op.command.op.clone());
                        self.unrecorded_stops.insert(op.call_id, stop);
                    }
                }
                if op.check_ready(now.mono) {
                    ready.push((op.is_repeat, op.sequence, id.clone()));
                }
            }
        }
        ready.sort();
        ready.into_iter().map(|(_, _, id)| id).collect()
    }
}
