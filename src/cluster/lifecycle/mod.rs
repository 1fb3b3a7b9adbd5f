//! Transitions of a node's lifecycle that the Raft log orders: joins, shutdowns, fencing, and the
//! removal of a vote. See `docs/design/lifecycle.md`.
//!
//! Inputs: a [`Transition`], the CIB and the voters at its position in the log.
//! Outputs: the next [`Record`], or a `Rejection`.
//! Side effects: none.
//!
//! Every node must compute the same result, so a change to a precondition or to a rejection's text
//! needs a new cluster level.

mod record;
pub mod restart;
mod transition;

pub use record::{FencingRequest, Hold, Proof, Record};
pub(crate) use transition::{Entry, Rejection};
pub use transition::{Transition, VoteRemoval};

use crate::cib::Cib;
use crate::cib::status::node_state::NodeState;
use crate::terms::NodeId;
use crate::xml::Element;

/// The tag of the record in the status section.
pub const RECORD_TAG: &str = "lifecycle";

/// The `node_state` attribute of a member that a cold start has found missing.
pub(crate) const AWAITED_ATTRIBUTE: &str = "awaited";

/// Whether a `node_state` describes a member as it was before a cold start.
pub fn is_awaited(state: &Element) -> bool {
    state.get(AWAITED_ATTRIBUTE) == Some("true")
}

fn node_state(cib: &Cib, node: NodeId) -> Option<&Element> {
    cib.status()?.child_by_id("node_state", &node.to_string())
}

/// Whether two CIBs agree on the DC and on the attributes of each `node_state`, as they do after
/// an operation's result.
pub(crate) fn has_same_membership(a: &Cib, b: &Cib) -> bool {
    let same = |(a, b): (&Element, &Element)| a.ptr_eq(b) || a.same_attrs(b);
    a.root().get("dc-uuid") == b.root().get("dc-uuid")
        && a.status().zip(b.status()).is_some_and(|(a, b)| {
            a.nodes().len() == b.nodes().len() && a.children().zip(b.children()).all(same)
        })
}

/// Returns the incarnation that has joined last.
pub fn joined_incarnation(cib: &Cib, node: NodeId) -> Option<u64> {
    node_state(cib, node)?.get("incarnation")?.parse().ok()
}

/// Whether a node is online, and its shutdown has not been approved.
fn is_in_service(state: &Element) -> bool {
    NodeState::read(state).is_active() && state.get("expected") != Some("down")
}

/// Whether this incarnation has requested a shutdown. `expected="down"` is not evidence of such a
/// request: the previous incarnation's shutdown may be recorded after the current incarnation has
/// joined.
pub fn has_requested_shutdown(state: &Element) -> bool {
    let transient = state.children_named("transient_attributes");
    let sets = transient.flat_map(|all| all.children_named("instance_attributes"));
    let mut pairs = sets.flat_map(|set| set.children_named("nvpair"));
    pairs.any(|pair| pair.get("name") == Some("shutdown") && pair.get("value") != Some("0"))
}
