//! What every part of the fencer is given in a step: the time, and a place for what it wants.

use std::collections::VecDeque;

use crate::clock::Mono;
use crate::terms::NodeName;

use super::types::{AskId, Effect, Message};

/// Time and chance as the shell brings them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Now {
    /// For limits and delays.
    pub mono: Mono,
    /// Milliseconds since 1970, for the history.
    pub wall_ms: i64,
    /// Any number, drawn anew for every step.
    pub random: u64,
}

/// What leaves a step. Messages to ourselves come back within it.
pub(super) struct Out<'a> {
    pub(super) me: &'a NodeName,
    pub(super) effects: &'a mut Vec<Effect>,
    pub(super) own: &'a mut VecDeque<Message>,
    pub(super) next_ask: &'a mut u64,
}

impl Out<'_> {
    pub(super) fn effect(&mut self, effect: Effect) {
        self.effects.push(effect);
    }

    pub(super) fn send(&mut self, to: &NodeName, message: Message) {
        if to == self.me {
            self.own.push_back(message);
        } else {
            self.effects.push(Effect::Send(to.clone(), message));
        }
    }

    pub(super) fn next_ask(&mut self) -> AskId {
        *self.next_ask += 1;
        AskId(*self.next_ask)
    }
}
