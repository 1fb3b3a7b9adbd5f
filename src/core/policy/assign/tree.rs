//! Resource tree queries used only by this part of the policy engine.

use super::super::facts::failcount::FailQuery;
use super::super::facts::{Facts, ResourceKind};
use super::super::{NodeIdx, RscIdx};
use crate::terms::Score;

impl Facts {
    /// Returns the bundled instance in a replica's container.
    #[must_use]
    pub fn bundled_of(&self, container: RscIdx) -> Option<RscIdx> {
        if !self.rscs[container].flags.replica_container {
            return None;
        }
        let bundle = self.rscs[self.rscs[container].parent?].bundle()?;
        bundle
            .replicas
            .iter()
            .find(|replica| replica.container == container)?
            .child
    }

    /// Whether a collective is interleaved, so that its instances depend only on instances on the
    /// same node.
    #[must_use]
    pub fn interleave(&self, rsc: RscIdx) -> bool {
        match &self.rscs[rsc].kind {
            ResourceKind::Clone(clone) => clone.interleave,
            ResourceKind::Bundle(_) => self.rscs[rsc].meta.get("interleave").is_some_and(is_true),
            ResourceKind::Primitive | ResourceKind::Group(_) => false,
        }
    }

    /// Returns a resource's effective fail count on a node and the time of the last failure.
    /// Failures of the resources that it launches are included. rules/placement §6.5
    #[must_use]
    pub fn failures(&self, rsc: RscIdx, node: NodeIdx) -> (Score, i64) {
        let query = FailQuery {
            effective: true,
            launched: true,
        };
        let failed = self.fail_count(&mut self.timeouts_off.clone(), rsc, node, query);
        (failed.count, failed.last_failure_s)
    }
}

/// Whether the text is one of the spellings of true. rules/input §1.1
pub(in super::super) fn is_true(text: &str) -> bool {
    ["true", "on", "yes", "y", "1"]
        .iter()
        .any(|keyword| text.eq_ignore_ascii_case(keyword))
}
