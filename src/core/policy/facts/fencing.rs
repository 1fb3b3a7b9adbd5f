//! Marking nodes for fencing. A lost node is marked immediately, because the mark affects how the
//! rest of the history is read. This module only requests the fencing action; it does not create it
//! (rules/input §27).

use super::options::QuorumPolicy;
use super::{ActionRequest, Facts};
use crate::policy::causes::Cause;
use crate::policy::index::{NodeIdx, RscIdx};

impl Facts {
    /// Whether a node can be fenced, based on what is known so far. // rules/input §27.1
    #[must_use]
    pub fn can_fence(&self, node: Option<NodeIdx>) -> bool {
        if let Some(guest) = node.filter(|&node| self.is_guest(node)) {
            let hosts = self
                .host_container(guest)
                .map(|container| &self.rscs[container].active);
            return hosts.is_none_or(|hosts| {
                hosts
                    .iter()
                    .all(|&host| self.nodes[host].online || self.can_fence(Some(host)))
            });
        }
        if !self.options.fencing_enabled || !self.fence_device_known {
            return false;
        }
        if self.quorate || self.options.no_quorum_policy == QuorumPolicy::Ignore {
            return true;
        }
        let Some(node) = node.filter(|&node| self.nodes[node].online) else {
            return false;
        };
        let node_facts = &self.nodes[node];
        if !node_facts.pacemaker_remote || self.options.fence_remote_without_quorum {
            return true;
        }
        node_facts.connection.is_none_or(|connection| {
            self.rscs[connection]
                .allowed
                .iter()
                .all(|(node, _)| self.nodes[node].online)
        })
    }

    /// Marks a node for fencing; the first reason is kept. // rules/input §27.2
    pub(super) fn mark_for_fencing(
        &mut self,
        node: NodeIdx,
        reason: &str,
        priority_delay: bool,
        cause: Cause,
    ) {
        if self.is_guest(node) {
            let container = self.host_container(node).expect("a guest has a container");
            let flags = &mut self.rscs[container].flags;
            if !flags.failed && flags.managed {
                flags.failed = true;
                flags.stop_required = true;
                self.nodes[node].needs_reset = true;
            }
            return;
        }
        let connection = self.nodes[node].connection;
        if let Some(connection) = connection.filter(|&connection| self.is_dangling(connection)) {
            self.require_stop(connection);
            return;
        }
        if self.nodes[node].pacemaker_remote {
            if connection.is_none_or(|connection| self.rscs[connection].flags.managed) {
                self.nodes[node].needs_reset = true;
            }
        } else if self.nodes[node].unclean {
            return;
        }
        self.nodes[node].unclean = true;
        let reason = reason.to_owned();
        self.wishes.push(ActionRequest::Fence {
            node,
            reason,
            priority_delay,
            cause: Box::new(cause),
        });
    }

    /// Whether the connection is known only from history and its launcher no longer exists.
    /// // rules/input §27.2
    fn is_dangling(&self, connection: RscIdx) -> bool {
        self.rscs[connection].flags.removed_launched && self.rscs[connection].launcher.is_none()
    }

    /// Marks the resource as failed and requiring a stop.
    pub(super) fn require_stop(&mut self, rsc: RscIdx) {
        let flags = &mut self.rscs[rsc].flags;
        flags.failed = true;
        flags.stop_required = true;
    }

    /// Requests a stop. If the stop is unrunnable, the node may have to be fenced.
    /// // rules/input §27.5
    pub(super) fn request_stop(&mut self, rsc: RscIdx, node: NodeIdx, cause: Cause) {
        let node_facts = &self.nodes[node];
        let reachable = node_facts.online || (self.is_guest(node) && !node_facts.needs_reset);
        let fence = !reachable && !node_facts.unclean && self.rscs[rsc].flags.managed;
        self.context.requested_stops.insert(rsc);
        self.wishes.push(ActionRequest::Stop {
            rsc,
            node,
            cause: Box::new(cause.clone()),
        });
        if fence {
            self.mark_for_fencing(node, "stop is unrunnable", false, cause);
        }
    }
}
