//! When two voters without a witness enter two-node mode.

use crate::{cib::Cib, clock, policy::fence_devices, terms::NodeName};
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
