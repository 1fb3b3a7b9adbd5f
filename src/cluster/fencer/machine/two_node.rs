//! Two-node mode: what a fencing means for the loss of the peer that follows it. The history does not
//! show whether the peer has restarted since.

use super::*;

/// A device's latest success against a node.
#[derive(Debug)]
pub(super) enum LastFencing {
    /// It has ended the known incarnation, for an operator or the coordinator.
    Proof(Record),
    /// The node restarted before the device was done, and may have been reset again.
    Overtaken { took_ms: u64 },
}

impl Machine {
    pub(super) fn note_last_fencing(&mut self, now: Mono, op: &Operation, record: &Record) {
        let last = match op.has_fenced() {
            true if op.has_target_restarted => LastFencing::Overtaken {
                took_ms: now.since(op.begun_at),
            },
            true if op.request.client != TWO_NODE_CLIENT => LastFencing::Proof(record.clone()),
            _ => return,
        };
        self.last_fenced.insert(record.target.clone(), (now, last));
    }

    /// Returns the fencing that satisfies a request, or delays the request until the peer can be
    /// back. A device that is slower than a reboot would otherwise kill each new boot, forever.
    pub(super) fn apply_last_fencing(&self, now: Mono, request: &mut Request) -> Option<Record> {
        let last = self.last_fenced.get(&request.target);
        match &last
            .filter(|(at, _)| now.since(*at) < request.tolerance_ms)?
            .1
        {
            LastFencing::Proof(record) => return Some(record.clone()),
            LastFencing::Overtaken { took_ms } => {
                if !matches!(request.delay, PriorityDelay::Add(ms) if ms >= *took_ms) {
                    request.delay = PriorityDelay::Add(*took_ms);
                }
            }
        }
        None
    }
}
