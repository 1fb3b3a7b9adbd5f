//! Two voters without a witness: when they enter two-node mode, and when a service on them would be
//! less available than on one node.

use super::validate::settings::is_initial_load;
use crate::{
    access::Access,
    cib::Cib,
    clock,
    failure::Failure,
    ops::membership::MembershipView,
    policy::fence_devices,
    terms::{CrmExit, NodeName},
    xml::Element,
};
use systole_protocol::readiness::FencingCoverage;

/// The cluster option that `crm cluster two-node off` sets to false.
pub const AUTOMATIC_OPTION: &str = "auto-two-node";
/// With this agent alone, both nodes would reset when they lose contact.
const WATCHDOG_AGENT: &str = "fence_watchdog";

/// Whether a cluster with these two voters enters two-node mode by itself.
pub fn enters_two_node_mode(cib: &Cib, voters: [&NodeName; 2]) -> bool {
    let (options, input) = (
        clock::effective_options(cib),
        clock::input_at(clock::wall_s()),
    );
    let can_fence = |by: &NodeName, target: &NodeName| {
        let devices = fence_devices(cib.root(), &input, by.as_str());
        let coverage = FencingCoverage::new(cib, &input, std::iter::once(by.clone()));
        devices.iter().any(|it| it.agent.as_str() != WATCHDOG_AGENT)
            && coverage.obstacle(target).is_none()
    };
    options.boolean(AUTOMATIC_OPTION)
        && options.fencing_enabled()
        && !options.ignores_quorum()
        && can_fence(voters[0], voters[1])
        && can_fence(voters[1], voters[0])
}

/// Fails if the change from `old` to `new` adds the first service to two voters of which neither could
/// continue alone.
pub fn refuse_first_service(
    access: &mut dyn Access,
    old: &Element,
    new: &Element,
) -> Result<(), Failure> {
    let configurations = old.child("configuration").zip(new.child("configuration"));
    if !configurations.is_some_and(|(old, new)| is_initial_load(old, new)) {
        return Ok(());
    }
    let Ok(view) = MembershipView::fetch(access) else {
        return Ok(());
    };
    let voters: Vec<_> = view.members().iter().filter(|it| it.role.votes()).collect();
    let new = Cib::new(new.clone());
    let options = clock::effective_options(&new);
    match voters.as_slice() {
        [a, b]
            if view.status.more["two_node"]["on"] == false
                && options.boolean(AUTOMATIC_OPTION)
                && !options.runs_without_quorum()
                && !enters_two_node_mode(&new, [&a.name, &b.name]) =>
        {
            let text = "nothing was changed: with two voters, the loss of either would stop the \
                        service on the other as well";
            Err(Failure::new(CrmExit::UNSAFE, text).with_hint(
                "first add a witness (`systole token --role witness`) or a third node; or give \
                 each node a fence device, which turns on two-node mode; or accept that a \
                 partition runs the service twice, with no-quorum-policy=ignore",
            ))
        }
        _ => Ok(()),
    }
}
