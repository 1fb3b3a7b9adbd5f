//! Finds the resources for which the guard must outlive a shutdown that the cluster does not know of.
//!
//! The other nodes see a lost node, and rely on its recorded commitments. That includes resources
//! that the shutdown leaves running, because they have become unmanaged or blocked since.

use std::collections::BTreeSet;

use crate::cib::Cib;
use crate::coordinator::ownership::{self, LeaseExpiryAction, OwnershipEntry};
use crate::coordinator::state_of;
use crate::terms::{NodeId, RscId};

/// Returns those of the `guarded` resources that this node has committed to stop or demote.
pub(crate) fn find_unfulfilled(guarded: &BTreeSet<RscId>, cib: &Cib, me: NodeId) -> Vec<String> {
    if state_of(cib, me).is_some_and(|it| it.get("expected") == Some("down")) {
        return Vec::new();
    }
    // Watchdog fencing relies on a commitment even after a failed stop.
    let is_relied_on = |owner: OwnershipEntry<'_>| {
        let on_loss = owner.commitment().map(|it| it.on_loss);
        on_loss == Some(LeaseExpiryAction::Stop) || owner.pending_commitment().is_some()
    };
    let me = me.to_string();
    ownership::owners_on(cib, &me)
        .filter(|it| is_relied_on(*it) && guarded.contains(it.resource()))
        .map(|it| it.resource().to_owned())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_running_resources_on_whose_stop_the_cluster_relies_are_unfulfilled() {
        let text = "<cib><configuration/><status><ownership>\
            <owner resource='running' node-id='1' on-loss='stop' budget-ms='1'/>\
            <owner resource='stopped' node-id='1' on-loss='stop' budget-ms='1'/>\
            <owner resource='kept' node-id='1' on-loss='keep' budget-ms='1'/>\
            <owner resource='kept' node-id='2' on-loss='stop' budget-ms='1'/>\
            <owner resource='failed' node-id='1' on-loss='stop' budget-ms='1' stop-failed='true'/>\
            </ownership></status></cib>";
        let unfulfilled = |text: &str| {
            let cib = Cib::parse(text, &crate::xml::Limits::CIB).expect("well-formed");
            let guarded = ["running", "kept", "failed"].map(RscId::from).into();
            find_unfulfilled(&guarded, &cib, NodeId(1))
        };
        assert_eq!(unfulfilled(text), ["running", "failed"]);
        let recorded = "<status><node_state id='1' expected='down'/>";
        assert!(unfulfilled(&text.replace("<status>", recorded)).is_empty());
    }
}
