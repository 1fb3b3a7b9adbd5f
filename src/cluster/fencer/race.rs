//! The delay that devices add before a node is fenced, which decides a fence race.
//! // rules/cluster §16.4

use super::topology;
use super::types::{Device, Event};
use crate::terms::NodeName;

/// How long one node's devices wait before they fence another.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct RaceDelay {
    /// The fixed delay, in milliseconds.
    pub(crate) total_ms: u64,
    /// The part of it that the agents wait themselves (their parameter `delay`).
    pub(crate) agent_ms: u64,
    /// Whether the delay is random, or depends on which device turns out to know the target.
    pub(crate) is_uncertain: bool,
}

impl RaceDelay {
    fn of_device(device: &Device, target: &NodeName) -> Self {
        let (base_ms, max_ms) = device.delays_ms(target.as_str());
        let fixed_ms = if max_ms == 0 {
            base_ms
        } else {
            base_ms.min(max_ms)
        };
        Self {
            total_ms: fixed_ms.saturating_add(device.agent_delay_ms()),
            agent_ms: device.agent_delay_ms(),
            is_uncertain: max_ms > base_ms,
        }
    }

    /// Returns the delay against `target` of a fencer that has this [`Event::Configured`].
    pub(crate) fn against(target: &NodeName, configured: &Event) -> Self {
        let Event::Configured {
            devices,
            levels,
            node_attributes,
            ..
        } = configured
        else {
            return Self::default();
        };
        let delay = |device| Self::of_device(device, target);
        if let Some(level) = topology::levels_for(target, levels, node_attributes).first() {
            // The devices of a level run in turn.
            let used = devices.iter().filter(|it| level.contains(&it.id));
            return used.map(delay).fold(Self::default(), |sum, it| Self {
                total_ms: sum.total_ms.saturating_add(it.total_ms),
                agent_ms: sum.agent_ms.saturating_add(it.agent_ms),
                is_uncertain: sum.is_uncertain || it.is_uncertain,
            });
        }
        let listing = devices.iter().filter(|it| it.has_host(target.as_str()));
        if let Some(shortest) = listing.map(delay).min_by_key(|it| it.total_ms) {
            return shortest;
        }
        let mut unlisted = devices
            .iter()
            .filter(|it| it.fixed_targets().is_empty())
            .map(delay);
        let first = unlisted.next().unwrap_or_default();
        Self {
            is_uncertain: first.is_uncertain || unlisted.any(|it| it != first),
            ..first
        }
    }
}
