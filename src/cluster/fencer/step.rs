//! Per-step context for all parts of the fencer: the time and the output sink.

use std::collections::VecDeque;

use crate::clock::Mono;
use crate::terms::NodeName;

use super::order::FencingOrder;
use super::types::{Effect, Message, PeerRequestId};

/// Time, randomness and the cluster's mode, supplied by the driver.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Now {
    /// Monotonic time, for timeouts and delays.
    pub mono: Mono,
    /// Unix time in milliseconds, for the history.
    pub wall_ms: i64,
    /// A fresh random number for each step.
    pub random: u64,
    /// How the cluster orders a fencing that begins now.
    pub order: FencingOrder,
}

/// The outputs of a step. Messages to this node are processed within the same step.
pub(super) struct StepOutput<'a> {
    pub(super) me: &'a NodeName,
    pub(super) effects: &'a mut Vec<Effect>,
    pub(super) local_messages: &'a mut VecDeque<Message>,
    pub(super) next_request_id: &'a mut u64,
}

impl StepOutput<'_> {
    pub(super) fn push_effect(&mut self, effect: Effect) {
        self.effects.push(effect);
    }

    pub(super) fn send(&mut self, to: &NodeName, message: Message) {
        if to == self.me {
            self.local_messages.push_back(message);
        } else {
            self.effects.push(Effect::Send(to.clone(), message));
        }
    }

    pub(super) fn next_request_id(&mut self) -> PeerRequestId {
        *self.next_request_id += 1;
        PeerRequestId(*self.next_request_id)
    }
}
