//! Results of run requests, kept so that a lost response can be repeated.

use super::*;

/// Number of results remembered.
const MAX_RESULTS: usize = 256;

/// The latest results sent to other nodes, newest first.
#[derive(Debug, Default)]
pub(in crate::fencer) struct SentResults(VecDeque<(OpId, Message)>);

impl SentResults {
    /// Sends the result of a run request to the operation's owner.
    pub(in crate::fencer) fn send(
        &mut self,
        op: &OpId,
        request_id: PeerRequestId,
        result: Result<(), Failure>,
        out: &mut StepOutput,
    ) {
        let message = Message::Answer(request_id, FencerResponse::Ran(result));
        if op.owner != *out.me {
            self.0.truncate(MAX_RESULTS - 1);
            self.0.push_front((op.clone(), message.clone()));
        }
        out.send(&op.owner, message);
    }

    /// Sends an operation's results again. The owner ignores those that it already has.
    pub(in crate::fencer) fn repeat(&self, op: &OpId, out: &mut StepOutput) {
        for (_, message) in self.0.iter().rev().filter(|(it, _)| it == op) {
            out.send(&op.owner, message.clone());
        }
    }
}
