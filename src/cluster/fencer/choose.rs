//! Selects the next node and device for a fencing attempt. // rules/cluster §16.5

use std::collections::{BTreeMap, BTreeSet};

use crate::terms::{NodeName, RscId};

use super::types::{Action, Capability};

/// The capable devices that each peer reported.
pub(super) type PeerCapabilities = BTreeMap<NodeName, Vec<Capability>>;

/// The inputs to the selection.
pub(super) struct PeerSelector<'a> {
    /// The node to fence.
    pub(super) target: &'a NodeName,
    /// The fencing action.
    pub(super) action: Action,
    /// Responses received so far.
    pub(super) responses: &'a PeerCapabilities,
    /// Peer and device pairs that have failed.
    pub(super) failed: &'a BTreeSet<(NodeName, RscId)>,
    /// Whether all peers have responded.
    pub(super) complete: bool,
    /// Whether the target may fence itself if no other node can.
    pub(super) allow_self: bool,
}

impl PeerSelector<'_> {
    /// Selects a peer that can use the given device. If `device` is `None`, the peer may use any
    /// device.
    pub(super) fn select_peer(&self, device: Option<&RscId>) -> Option<(NodeName, Capability)> {
        let mut peers: Vec<(&NodeName, Vec<&Capability>)> = self
            .responses
            .iter()
            .map(|(peer, all)| (peer, self.usable_devices(peer, all, device)))
            .filter(|(_, usable)| !usable.is_empty())
            .collect();
        // Peers with more devices first; ties are broken by name.
        peers.sort_by_key(|(peer, usable)| (std::cmp::Reverse(usable.len()), (*peer).clone()));
        let others = || peers.iter().filter(|(peer, _)| *peer != self.target);
        let verified = others().find_map(|(peer, usable)| {
            usable
                .iter()
                .find(|c| c.verified)
                .map(|c| ((*peer).clone(), (*c).clone()))
        });
        if verified.is_some() || !self.complete {
            return verified;
        }
        let first = |(peer, usable): &(&NodeName, Vec<&Capability>)| {
            usable.first().map(|c| ((*peer).clone(), (*c).clone()))
        };
        let target_itself = || {
            peers
                .iter()
                .find(|(peer, _)| *peer == self.target && self.allow_self)
                .and_then(first)
        };
        let on_target = || {
            let target_entry = peers.iter().find(|(peer, _)| *peer == self.target)?;
            let c = target_entry
                .1
                .iter()
                .find(|c| c.on_target && self.action == Action::On)?;
            Some((target_entry.0.clone(), (*c).clone()))
        };
        on_target()
            .or_else(|| others().find_map(first))
            .or_else(target_itself)
    }

    fn usable_devices<'c>(
        &self,
        peer: &NodeName,
        all: &'c [Capability],
        device: Option<&RscId>,
    ) -> Vec<&'c Capability> {
        let is_usable = |c: &&Capability| {
            device.is_none_or(|device| c.device == *device)
                && !self.failed.contains(&(peer.clone(), c.device.clone()))
                // If the device marks `on` as `on_target`, only the target itself may run it.
                && (self.action != Action::On || !c.on_target || peer == self.target)
                && (self.action != Action::On || c.supports_on)
        };
        all.iter().filter(is_usable).collect()
    }
}

/// Returns a device's capability as reported by any one of the peers.
pub(super) fn find_capability<'a>(
    responses: &'a PeerCapabilities,
    device: &RscId,
) -> Option<&'a Capability> {
    responses.values().flatten().find(|c| c.device == *device)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn capability(device: &str, verified: bool) -> Capability {
        Capability {
            device: device.into(),
            verified,
            timeout_ms: BTreeMap::new(),
            delay_ms: BTreeMap::new(),
            unfences: false,
            supports_on: true,
            on_target: false,
            reboot_is_off: false,
        }
    }

    fn next(
        responses: &PeerCapabilities,
        complete: bool,
        allow_self: bool,
        failed: &[(&str, &str)],
    ) -> String {
        let failed = failed
            .iter()
            .map(|(p, d)| ((*p).into(), (*d).into()))
            .collect();
        let selector = PeerSelector {
            target: &"h1".into(),
            action: Action::Off,
            responses,
            failed: &failed,
            complete,
            allow_self,
        };
        selector
            .select_peer(None)
            .map_or("-".into(), |(peer, c)| format!("{peer} {}", c.device))
    }

    // rules/cluster §16.5
    #[test]
    fn prefers_verified_peer_then_any_peer_then_target() {
        let mut responses = PeerCapabilities::new();
        responses.insert(
            "h2".into(),
            vec![capability("a", false), capability("b", false)],
        );
        assert_eq!(
            next(&responses, false, true, &[]),
            "-",
            "a peer that has not responded may have a verified device"
        );
        assert_eq!(next(&responses, true, true, &[]), "h2 a");
        assert_eq!(next(&responses, true, true, &[("h2", "a")]), "h2 b");
        responses.insert("h3".into(), vec![capability("b", true)]);
        assert_eq!(next(&responses, false, true, &[]), "h3 b");
        let mut target_only = PeerCapabilities::new();
        target_only.insert("h1".into(), vec![capability("a", true)]);
        assert_eq!(next(&target_only, true, true, &[]), "h1 a");
        assert_eq!(next(&target_only, true, false, &[]), "-");
    }
}
