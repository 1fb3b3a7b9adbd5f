//! Per-node resource parameters, and node attribute lookup for colocations and rules
//! (rules/input §11.4, §8.3).

use std::sync::Arc;

use super::Facts;
use super::nvset;
use super::rules::RuleInput;
use crate::policy::index::{NodeIdx, RscIdx};
use crate::policy::nvtable::NvTable;

impl Facts {
    /// Returns a resource's parameters, evaluated for a node if one is given. Ancestors supply
    /// missing values. // rules/input §11.4
    #[must_use]
    pub fn params(&self, rsc: RscIdx, node: Option<NodeIdx>) -> Arc<NvTable> {
        let has_rules = self
            .self_and_ancestors(rsc)
            .any(|at| nvset::have_rules(&self.rscs[at].spec.params));
        if !has_rules {
            let plain = &self.rscs[rsc].plain_params;
            return Arc::clone(plain.get_or_init(|| Arc::new(self.evaluate_params(rsc, None))));
        }
        let mut cache = self
            .context
            .params
            .lock()
            .expect("parameter evaluation does not panic while holding the lock");
        let entry = cache.entry((rsc, node));
        Arc::clone(entry.or_insert_with(|| Arc::new(self.evaluate_params(rsc, node))))
    }

    fn evaluate_params(&self, rsc: RscIdx, node: Option<NodeIdx>) -> NvTable {
        let context = &self.context;
        let node = node.map(|node| &self.nodes[node].attributes);
        let input = RuleInput {
            node,
            ..RuleInput::at(context.now)
        };
        let mut table = NvTable::new();
        for at in self.self_and_ancestors(rsc) {
            let blocks = &self.rscs[at].spec.params;
            nvset::apply_blocks(
                blocks,
                &input,
                &context.document,
                &context.recheck,
                &mut table,
            );
        }
        table
    }

    /// Iterates over the resource and its ancestors, nearest first.
    pub(super) fn self_and_ancestors(&self, rsc: RscIdx) -> impl Iterator<Item = RscIdx> + '_ {
        std::iter::successors(Some(rsc), |&at| self.rscs[at].parent)
    }

    /// Returns a node attribute, honouring `container-attribute-target` (rules/input §8.3 "with
    /// target"). If the node is a guest and `target` is `host`, the attribute is read from the
    /// guest's host. `host_of` maps the guest's container to that host.
    pub fn attribute_for<'a>(
        &'a self,
        node: NodeIdx,
        name: &str,
        target: Option<&str>,
        host_of: impl FnOnce(RscIdx) -> Option<NodeIdx>,
    ) -> Option<&'a str> {
        let on_host = target.is_some_and(|target| target.eq_ignore_ascii_case("host"));
        if on_host && self.is_guest(node) {
            let host = self.host_container(node).and_then(host_of)?;
            return self.nodes[host].attributes.get(name);
        }
        self.nodes[node].attributes.get(name)
    }
}
