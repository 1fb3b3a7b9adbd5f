//! Adapts the output of `cibadmin` for DRBD's `crm-fence-peer` handlers. // rules/cluster §7
//!
//! The handlers in Debian 12 (drbd-utils 9.22) compare `in_ccm` and `crmd` with the words that
//! Pacemaker wrote before version 2.1.7. Given timestamps, they recognize neither a fenced nor a
//! live peer, and block DRBD until their timeout of 90 s.

use crate::{cib::status::node_state::NodeState, xml::Element};

/// Whether DRBD runs this tool: `drbdadm` sets this variable for all its handlers.
pub(super) fn is_caller() -> bool {
    std::env::var_os("DRBD_RESOURCE").is_some()
}

/// Replaces the timestamps in every `node_state` of a query result with the legacy words.
pub(super) fn use_legacy_node_states(element: &mut Element) {
    if !element.is("node_state") {
        if !element.is("configuration") {
            element.children_mut().for_each(use_legacy_node_states);
        }
        return;
    }
    let state = NodeState::read(element);
    if let Some(since) = state.in_ccm {
        element.set("in_ccm", if since > 0 { "true" } else { "false" });
    }
    if let Some(since) = state.crmd {
        element.set("crmd", if since > 0 { "online" } else { "offline" });
    }
}
