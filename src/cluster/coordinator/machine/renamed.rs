//! Ownership entries whose resource has been renamed, or deleted and created again, while its node
//! is unresponsive. That node still runs the service under the old id, and cannot be probed for
//! the new one.

use crate::cib::Cib;
use crate::coordinator::ownership::{self, LeaseExpiryAction, OwnershipEntry};
use crate::coordinator::{cib_diff, join};
use crate::graph::Action;
use crate::op_digest;
use crate::terms::NodeId;
use crate::xml::Element;

/// Returns the entries of an unresponsive node that the resource of this start may have replaced:
/// those of deleted resources, and of resources that were started with the same definition, if the
/// resource itself is new. Agents of different names can manage the same service.
pub(super) fn predecessors<'a>(
    cib: &'a Cib,
    node: NodeId,
    start: &Action,
) -> Vec<OwnershipEntry<'a>> {
    let Some(rsc) = start.rsc.as_ref().filter(|it| &*it.class != "stonith") else {
        return Vec::new();
    };
    let state = join::state_of(cib, node);
    let history = |id: &str| state.and_then(|it| history_of(it, id));
    if history(rsc.id.base()).is_some() {
        return Vec::new();
    }
    let node = node.to_string();
    let may_be_same = |owner: &OwnershipEntry<'_>| {
        let history = history(owner.base_resource());
        let agent = history.and_then(|it| it.get("type"));
        let on_loss = owner.commitment().map(|it| it.on_loss);
        let is_demoted = on_loss == Some(LeaseExpiryAction::Demote) && !owner.is_promoted();
        !is_demoted
            && owner.base_resource() != rsc.id.base()
            && (!is_configured(cib, owner.base_resource(), agent)
                || agent == Some(&*rsc.kind) && history.is_some_and(|it| has_parameters(it, start)))
    };
    let owners = ownership::owners(cib).filter(|it| it.node_id() == node);
    let mut found: Vec<OwnershipEntry<'a>> = owners.filter(may_be_same).collect();
    if !found.is_empty() && has_run(cib, rsc.id.base()) {
        found.clear();
    }
    found
}

/// Returns a node's `lrm_resource` for a resource or one of its instances.
fn history_of<'a>(state: &'a Element, id: &str) -> Option<&'a Element> {
    let is_match = |it: &&Element| it.id().and_then(|it| it.split(':').next()) == Some(id);
    cib_diff::resources_of(state)?.children().find(is_match)
}

/// Whether the resource has been started or stopped on any node. It then existed beside the
/// deleted one, and its recovery must not wait.
fn has_run(cib: &Cib, id: &str) -> bool {
    let states = cib.status().into_iter().flat_map(Element::children);
    let mut ops = (states.filter_map(|it| history_of(it, id))).flat_map(Element::children);
    ops.any(|op| op.get("operation") != Some("monitor"))
}

/// Whether a resource has run with the parameters of this start. Without any, an OCF agent can
/// tell its resources apart only by their ids.
fn has_parameters(history: &Element, start: &Action) -> bool {
    let Some(op) = start.op() else { return false };
    let params = start
        .attributes
        .iter()
        .chain(&start.params)
        .map(|(name, value)| (&**name, &**value));
    let digest = op_digest::of(&op, params);
    let is_anonymous = digest == op_digest::of(&op, std::iter::empty());
    !(is_anonymous && history.get("class") == Some("ocf"))
        && history
            .children()
            .any(|it| it.get("op-digest") == Some(&digest))
}

/// Whether a resource with this id is configured, and still has this agent.
fn is_configured(cib: &Cib, id: &str, agent: Option<&str>) -> bool {
    let mut all = (cib.section("resources").into_iter()).flat_map(Element::descendants);
    all.any(|it| match (it.tag(), it.id()) {
        ("primitive", own) => {
            own == Some(id) && it.get("type").zip(agent).is_none_or(|(a, b)| a == b)
        }
        ("bundle", Some(own)) => id.strip_prefix(own).is_some_and(|it| it.starts_with('-')),
        _ => false,
    })
}
