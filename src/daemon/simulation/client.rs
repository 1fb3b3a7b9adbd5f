//! Simulated clients: one increments a counter, and an operator puts nodes in standby and moves
//! resources. After a burst of faults, the operator reverts those changes, retrying until that
//! succeeds.

use super::node::Waiter;
use super::requests::{count, is_taken_back, moved, standby, take_back};
use super::scenario::Takeover;
use super::world::World;
use crate::cib::Command;

impl World {
    /// Runs one client action through a random node that is up.
    pub(super) fn on_client(&mut self) {
        let over = !self.faults.is_busy(self.now);
        let after = if over { 1_000 } else { 100 + self.below(700) };
        let n = self.below(self.nodes.len() as u64) as usize;
        let what = self.below(8);
        let node = &self.nodes[n];
        let here = node.up && node.paused_until <= self.now && !node.brain.is_alone();
        self.client_again(after);
        // A node that has just started may not have seen the changes to revert yet, so the check is
        // repeated later.
        let done = over && (self.operator_is_done(n) || self.writes_are_open());
        if done || !here {
            return;
        }
        let command = match what {
            _ if over => take_back(),
            0 => self.standby(),
            1 => self.moved(),
            2 | 3 if self.scenario.takeover == Takeover::Mixed => {
                self.status_write(n).unwrap_or_else(count)
            }
            _ => count(),
        };
        self.client_write(n, command);
    }

    fn standby(&mut self) -> Command {
        let n = self.below(u64::from(self.scenario.hosts())) as usize;
        let value = if self.below(2) == 0 { "on" } else { "off" };
        standby(n, value)
    }

    fn moved(&mut self) -> Command {
        let rsc = ["alpha", "beta", "grp"][self.below(3) as usize];
        let n = self.below(u64::from(self.scenario.hosts())) as usize;
        moved(rsc, n)
    }

    /// Whether a client is waiting for a response.
    fn writes_are_open(&self) -> bool {
        let mut up = self.nodes.iter().filter(|node| node.up);
        up.any(|node| {
            node.open
                .values()
                .any(|open| matches!(open.waiter, Waiter::Client))
        })
    }

    /// Whether all operator changes have been reverted, as seen by this node.
    pub(super) fn operator_is_done(&self, n: usize) -> bool {
        is_taken_back(&self.nodes[n].state)
    }
}
