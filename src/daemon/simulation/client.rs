//! Simulated clients. One client increments a counter. The other is an operator who puts nodes in
//! standby and moves resources. After a burst of faults, the operator reverts these changes and
//! retries until the revert succeeds.

use super::node::Waiter;
use super::requests::{
    are_changes_reverted, increment_counter, move_resource, revert_changes, set_standby,
};
use super::scenario::Takeover;
use super::world::World;
use crate::cib::Command;

impl World {
    /// Runs one client action through a random node that is up.
    pub(super) fn on_client(&mut self) {
        let is_burst_over = !self.faults.is_busy(self.now);
        let after = if is_burst_over {
            1_000
        } else {
            100 + self.random_below(700)
        };
        let n = self.random_below(self.nodes.len() as u64) as usize;
        let choice = self.random_below(8);
        let node = &self.nodes[n];
        let is_available = node.up && node.paused_until <= self.now && !node.machine.is_isolated();
        self.schedule_client_action(after);
        // A node that has just started may not have seen the operator's changes yet, so a later
        // client action repeats this check.
        let done =
            is_burst_over && (self.operator_changes_reverted(n) || self.has_pending_writes());
        if done || !is_available {
            return;
        }
        let command = match choice {
            _ if is_burst_over => revert_changes(),
            0 => self.standby_command(),
            1 => self.move_command(),
            2 | 3 if self.scenario.takeover == Takeover::Mixed => {
                self.status_write(n).unwrap_or_else(increment_counter)
            }
            _ => increment_counter(),
        };
        self.client_write(n, command);
    }

    fn standby_command(&mut self) -> Command {
        let n = self.random_below(u64::from(self.scenario.host_count())) as usize;
        let value = if self.random_below(2) == 0 {
            "on"
        } else {
            "off"
        };
        set_standby(n, value)
    }

    fn move_command(&mut self) -> Command {
        let rsc = ["alpha", "beta", "grp"][self.random_below(3) as usize];
        let n = self.random_below(u64::from(self.scenario.host_count())) as usize;
        move_resource(rsc, n)
    }

    /// Whether a client is waiting for a response.
    fn has_pending_writes(&self) -> bool {
        let mut up = self.nodes.iter().filter(|node| node.up);
        up.any(|node| {
            node.open
                .values()
                .any(|open| matches!(open.waiter, Waiter::Client))
        })
    }

    /// Whether all operator changes have been reverted, as seen by this node.
    pub(super) fn operator_changes_reverted(&self, n: usize) -> bool {
        are_changes_reverted(&self.nodes[n].state)
    }
}
