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
    /// It has then been lost, and may be booting.
    Booting { until: Mono },
}

impl Machine {
    pub(super) fn note_last_fencing(&mut self, now: Mono, op: &Operation, record: &Record) {
        let last = match op.has_fenced() {
            true if op.has_target_restarted => LastFencing::Overtaken {
                took_ms: now.since(op.begun.mono),
            },
            true if op.request.client != TWO_NODE_CLIENT => LastFencing::Proof(record.clone()),
            _ => return,
        };
        self.last_fenced.insert(record.target.clone(), (now, last));
    }

    /// Returns the fencing that satisfies a request, if any.
    ///
    /// # Errors
    /// The peer may be booting: a device that is slower than a reboot would kill each new boot,
    /// forever. Unlike a delay, the repetition of a failed request keeps to this node's turns.
    pub(super) fn check_last_fencing(
        &mut self,
        now: Mono,
        request: &Request,
    ) -> Result<Option<Record>, Failure> {
        let last = self.last_fenced.get_mut(&request.target);
        let Some((_, last)) = last.filter(|(at, _)| now.since(*at) < request.tolerance_ms) else {
            return Ok(None);
        };
        let until = match last {
            LastFencing::Proof(record) => return Ok(Some(record.clone())),
            LastFencing::Overtaken { took_ms } => now.plus(*took_ms),
            LastFencing::Booting { until } => *until,
        };
        *last = LastFencing::Booting { until };
        if now < until {
            let text = format!(
                "{} may still be booting after its last fencing",
                request.target
            );
            return Err(Failure::Failed(text));
        }
        Ok(None)
    }
}
