//! The announcement of a daemon's planned restart, which raises the cluster's loss timeout.
//!
//! It names the incarnation that exits, so nobody has to withdraw it: it is void once the next
//! incarnation has joined, or the node is down.

use crate::cib::status::node_state::NodeState;
use crate::cib::{Cib, Command};
use crate::terms::NodeId;
use crate::xml::Element;

const INCARNATION_ATTRIBUTE: &str = "restart-incarnation";
const TIMEOUT_ATTRIBUTE: &str = "restart-timeout-ms";

/// The longest loss timeout for which voters of every release grant leases.
pub const STANDARD_TIMEOUT_MS: u64 = 9_000;
const MAX_TIMEOUT_MS: u64 = 60_000;

/// By what factor a restart may exceed its checks, which also run the binary and write to the disk.
/// On a busy emulated machine, a restart takes up to 12 times as long.
const CHECKS_PER_RESTART: u64 = 20;

/// Returns the loss timeout for a restart whose checks took this long.
pub fn timeout_after_checks_ms(checks_ms: u64) -> u64 {
    (checks_ms.saturating_mul(CHECKS_PER_RESTART)).clamp(STANDARD_TIMEOUT_MS, MAX_TIMEOUT_MS)
}

/// Returns the write that announces the restart of an incarnation.
pub fn announcement(node: NodeId, incarnation: u64, timeout_ms: u64) -> Command {
    let state = Element::new("node_state")
        .with("id", node.to_string())
        .with(INCARNATION_ATTRIBUTE, incarnation.to_string())
        .with(TIMEOUT_ATTRIBUTE, timeout_ms.to_string());
    Command::modify("status", state)
}

/// Returns the longest loss timeout that a restart in progress needs; 0 if there is none.
pub fn announced_timeout_ms(cib: &Cib) -> u64 {
    let announced = |state: &Element| {
        let is_current = state.get(INCARNATION_ATTRIBUTE)? == state.get("incarnation")?;
        let ms: u64 = state.get(TIMEOUT_ATTRIBUTE)?.parse().ok()?;
        (is_current && NodeState::read(state).is_active()).then_some(ms.min(MAX_TIMEOUT_MS))
    };
    let states = cib.status().into_iter().flat_map(Element::children);
    states.filter_map(announced).max().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cib::apply;
    use crate::cib::status::node_state::{MembershipUpdate, NodeIdentity};

    fn after(cib: &Cib, command: &Command) -> Cib {
        apply(cib, command).cib
    }

    fn join(cib: &Cib, incarnation: &str) -> Cib {
        let node = NodeIdentity::new(1, "h1");
        let joined = after(cib, &MembershipUpdate::joined(5).command(&node, 5));
        let state = node.element().with("incarnation", incarnation);
        after(&joined, &Command::modify("status", state))
    }

    #[test]
    fn announcement_ends_with_the_next_join_or_the_loss_of_the_node() {
        let joined = join(&Cib::empty(), "7");
        let announced = after(&joined, &announcement(NodeId(1), 7, 20_000));
        let loss = MembershipUpdate::lost().command(&NodeIdentity::new(1, "h1"), 6);
        let (rejoined, lost) = (join(&announced, "8"), after(&announced, &loss));
        let timeouts = [&joined, &announced, &rejoined, &lost].map(announced_timeout_ms);
        assert_eq!(timeouts, [0, 20_000, 0, 0]);
    }

    #[test]
    fn timeout_grows_with_the_checks_within_limits() {
        let timeouts = [40, 2_000, u64::MAX].map(timeout_after_checks_ms);
        assert_eq!(timeouts, [9_000, 40_000, 60_000]);
    }
}
