//! Join handling that depends on how a node's new incarnation started: after a reload, a reboot, or
//! fabric fencing.

use super::CoordinatorMachine;
use crate::cib::Command;
use crate::cib::status::node_state::{BOOT_ID_ATTRIBUTE, FENCED_BOOT_ID_ATTRIBUTE, NodeState};
use crate::coordinator::types::Startup;
use crate::coordinator::{join, ownership};
use crate::seeded::{Bug, seeded};
use crate::terms::NodeId;
use crate::xml::Element;

/// Whether incarnation `later` is `earlier`, or follows it in the same process. A process picks its
/// first number at random and then increments it.
fn is_same_process(earlier: u64, later: u64) -> bool {
    u32::try_from(later.wrapping_sub(earlier)).is_ok()
}

impl Startup {
    /// Whether the node has certainly rebooted since this `node_state` was written.
    fn has_rebooted(self, state: &Element) -> bool {
        let recorded = state
            .get(BOOT_ID_ATTRIBUTE)
            .and_then(|boot| boot.parse::<u64>().ok());
        self.boot != 0 && recorded.is_some_and(|boot| boot != self.boot)
    }

    /// Whether the node has stayed up since this `node_state` was written.
    pub(super) fn has_stayed_up(self, state: &Element) -> bool {
        self.resumed
            && !self.has_rebooted(state)
            && state.get("expected") != Some("down")
            && !join::has_requested_shutdown(state)
    }
}

impl CoordinatorMachine {
    /// Whether a node's transient attributes carry over to its new incarnation. They carry over
    /// when the daemon is reloaded, or has not restarted at all.
    pub(super) fn keeps_attributes(&self, id: NodeId) -> bool {
        join::state_of(&self.cib, id).is_some_and(|state| {
            let recorded = state.get("incarnation").and_then(|it| it.parse().ok());
            let incarnations = recorded.zip(self.membership.incarnation(id));
            let mut startup = self.membership.startup(id);
            // A daemon that has never held a lease does not know whether its join was recorded.
            startup.resumed |= incarnations.is_some_and(|(old, new)| is_same_process(old, new));
            NodeState::read(state).is_active() && startup.has_stayed_up(state)
        })
    }

    /// Whether a node must reboot before it may rejoin. Fabric fencing leaves a node's resources
    /// running, and unfencing would restore their access to the storage.
    pub(super) fn awaits_reboot(&self, id: NodeId) -> bool {
        let fenced =
            join::state_of(&self.cib, id).and_then(|state| state.get(FENCED_BOOT_ID_ATTRIBUTE));
        fenced.and_then(|boot| boot.parse().ok()) == Some(self.membership.startup(id).boot)
    }

    /// Returns the additional writes for a joining node. The writes record the node's boot id,
    /// release its ownership entries if it has rebooted, and remove tickets if the whole cluster
    /// has restarted.
    pub(super) fn join_commands(&self, id: NodeId) -> Vec<Command> {
        let startup = self.membership.startup(id);
        let mut commands = Vec::new();
        let (state, node_id) = (join::state_of(&self.cib, id), id.to_string());
        if state.is_some_and(|state| startup.has_rebooted(state)) {
            commands.push(ownership::release_all(&node_id));
        } else if state.is_some_and(|state| state.get("expected") == Some("down")) {
            // The guard has exited with the shutdown. The next one knows nothing of the resources
            // that were left running until they are probed, and the node then commits again.
            let owners = ownership::owners_on(&self.cib, &node_id);
            commands.extend(owners.filter_map(|it| it.withdraw_commitment_command()));
        }
        // If the boot id is unknown, the recorded one may be outdated.
        let is_recorded =
            join::state_of(&self.cib, id).is_some_and(|state| state.has(BOOT_ID_ATTRIBUTE));
        if startup.boot != 0 || is_recorded {
            let boot = Some(startup.boot).filter(|boot| *boot != 0);
            let state = Element::new("node_state").with("id", id.to_string()).with(
                BOOT_ID_ATTRIBUTE,
                boot.map(|it| it.to_string()).unwrap_or_default(),
            );
            commands.push(Command::modify("status", state));
        }
        // Another site may hold the tickets by now. They are still in the CIB only because the whole
        // status section is persisted.
        let tickets = self.cib.status().and_then(|status| status.child("tickets"));
        if tickets.is_some_and(Element::has_children) && self.is_cold_start() {
            commands.push(Command::delete_xpath("/cib/status/tickets"));
        }
        commands
    }

    /// Returns the write that records the boot id of an online node whose `node_state` lacks it.
    /// The lockout after fabric fencing depends on it.
    pub(super) fn missing_boot_id_command(&self, id: NodeId) -> Option<Command> {
        let boot = (self.membership.current_boot(id)).filter(|_| !seeded(Bug::BootUnrecorded))?;
        let recorded = join::state_of(&self.cib, id)?.get(BOOT_ID_ATTRIBUTE);
        let state = Element::new("node_state").with("id", id.to_string());
        (recorded != Some(&boot.to_string()))
            .then(|| Command::modify("status", state.with(BOOT_ID_ATTRIBUTE, boot.to_string())))
    }
}
