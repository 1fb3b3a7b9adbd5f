//! Holds back actions that depend on an in-flight operation that the current graph does not track.
//! An operation is untracked if a previous coordinator requested it, or if this coordinator
//! requested it just before the target node became briefly unresponsive. The policy engine does not
//! wait for untracked operations: it may leave a stopping resource where it is, and it treats a
//! starting resource as started. But while an operation runs on a resource, the resources ordered
//! after it must not start (S9 in `docs/rules/safety.md`). Their starts wait for the result, or for
//! confirmation that the operation never started. Either event triggers a new plan. Fencing, stops
//! and unrelated actions do not wait.

use super::cib_diff::resources_of;
use super::*;
use crate::cib::status::node_state::CONNECTION_HOST;
use crate::xml::Element;

impl CoordinatorMachine {
    /// Scans the CIB for pending operations of other coordinators. Called when the authority
    /// changes or history is removed.
    pub(super) fn scan_foreign_operations(&mut self) {
        let states = self.cib.status().into_iter().flat_map(Element::children);
        self.foreign = states
            .filter(|state| state.is("node_state"))
            .flat_map(|state| {
                let resources = resources_of(state).into_iter().flat_map(Element::children);
                let pending = resources.filter(|rsc| self.is_foreign(rsc));
                pending.filter_map(|rsc| Some((state.id()?.to_owned(), rsc.id()?.to_owned())))
            })
            .collect();
    }

    /// Handles a change to a resource's history on a node. Returns true if the change reveals a new
    /// pending operation of another coordinator. Several changes can arrive at once, and only their
    /// net result is visible. The history is therefore read from the CIB.
    pub(super) fn update_foreign_operation(&mut self, node: &str, rsc: &str) -> bool {
        let states = self.cib.status();
        let state = states.and_then(|all| all.child_by_id("node_state", node));
        let history = state
            .and_then(resources_of)
            .and_then(|all| all.child_by_id("lrm_resource", rsc));
        let key = (node.to_owned(), rsc.to_owned());
        if history.is_some_and(|history| self.is_foreign(history)) {
            return self.foreign.insert(key);
        }
        self.foreign.remove(&key);
        false
    }

    /// Whether this history contains a pending operation that another coordinator requested.
    fn is_foreign(&self, history: &Element) -> bool {
        let id = history.id().unwrap_or_default();
        let pending = |op| cib_diff::read_pending(id, op);
        history.children().filter_map(pending).any(|entry| {
            let is_state_change = entry.op.interval_ms == 0 && changes_state(&entry.op.task);
            is_state_change && entry.key.uuid != self.uuid
        })
    }

    /// Tracks a command whose node became unresponsive but may still execute it.
    pub(super) fn track_abandoned(&mut self, action: &Action, key: &TransitionKey) {
        if let Some((node, op)) = awaitable_operation(action) {
            let at = (node, op.rsc.to_string());
            self.abandoned.insert(at, (op, key.clone()));
        }
    }

    /// Stops tracking an abandoned command whose outcome is now known.
    pub(super) fn resolve_abandoned(&mut self, key: &TransitionKey) {
        self.abandoned.retain(|_, (_, abandoned)| abandoned != key);
    }

    /// Drops a node's abandoned commands: a new incarnation never executes commands that were sent
    /// to the previous incarnation.
    pub(super) fn drop_abandoned(&mut self, id: NodeId) {
        self.abandoned
            .retain(|(node, _), _| *node != id.to_string());
    }

    /// Rescans after the history of a node, or of some of its resources, was removed.
    pub(super) fn rescan_foreign_operations(&mut self) {
        if !self.foreign.is_empty() {
            self.scan_foreign_operations();
        }
    }

    /// Returns the resources that must not be activated now because they depend on an in-flight
    /// operation. Operations on lost nodes do not count, because their outcome may never be
    /// reported. To obtain the outcomes, the coordinator has queried each responsive member
    /// about its recorded operations. A remote node is queried by the member that hosts its
    /// connection.
    pub(super) fn held_resources(&self) -> BTreeSet<String> {
        let none_in_flight = self.foreign.is_empty() && self.abandoned.is_empty();
        if none_in_flight || !matches!(self.authority, CommandAuthority::Leader(_)) {
            return BTreeSet::new();
        }
        let in_flight = self.foreign.iter().chain(self.abandoned.keys());
        let in_flight = in_flight.filter(|(node, _)| self.is_node_alive(node));
        let in_flight = in_flight.map(|(_, rsc)| RscId::from(rsc.as_str()).base().to_owned());
        with_ordered_dependents(self.cib.configuration(), in_flight.collect())
    }

    /// Whether the node with this id is alive, or may still turn out to be. For a remote node, checks
    /// the member that hosts its connection.
    fn is_node_alive(&self, node: &str) -> bool {
        let alive = |id: &NodeId| {
            matches!(self.peers.get(id), Some(PeerLiveness::Alive { .. })) || self.is_in_doubt(*id)
        };
        if let Ok(id) = node.parse().map(NodeId)
            && self.members.contains_key(&id)
        {
            return alive(&id);
        }
        let states = self.cib.status();
        let state = states.and_then(|all| all.child_by_id("node_state", node));
        let connected = state.filter(|state| state.get("in_ccm").is_some_and(|it| it != "0"));
        let host = connected.and_then(|state| state.get(CONNECTION_HOST));
        host.and_then(|host| self.id_of(&NodeName::from(host)))
            .is_some_and(|id| alive(&id))
    }
}

/// Returns the node id and the operation of an action whose outcome dependents must await. Actions
/// on remote nodes are excluded, because a remote node is queried only about operations that the
/// CIB records (`daemon/remote/write.rs`). The wait for an undelivered command would never end.
pub(super) fn awaitable_operation(action: &Action) -> Option<(String, OpKey)> {
    let node = action.node.as_ref().filter(|_| action.router.is_none())?;
    let op = action.op().filter(|op| changes_state(&op.task))?;
    Some((node.uuid.to_string(), op))
}

/// Whether an operation with this verb changes its resource's state. Resources that are ordered
/// after that resource must wait until the operation ends.
pub(super) fn changes_state(verb: &Verb) -> bool {
    match verb {
        Verb::Start | Verb::Promote | Verb::MigrateTo | Verb::MigrateFrom => true,
        Verb::Stop | Verb::Demote => true,
        Verb::Monitor
        | Verb::Notify
        | Verb::Reload
        | Verb::ReloadAgent
        | Verb::MetaData
        | Verb::Cancel
        | Verb::Delete
        | Verb::Other(_) => false,
    }
}

/// Returns these resources and all resources ordered after them, directly or transitively.
fn with_ordered_dependents(
    configuration: Option<&Element>,
    in_flight: BTreeSet<String>,
) -> BTreeSet<String> {
    let mut follows: BTreeMap<String, Vec<String>> = BTreeMap::new();
    let mut edge = |first: &str, then: &str| {
        let then = then.to_owned();
        follows.entry(first.to_owned()).or_default().push(then);
    };
    for section in configuration.into_iter().flat_map(Element::children) {
        match section.tag() {
            "resources" => section
                .children()
                .for_each(|rsc| add_containment_edges(rsc, &mut edge)),
            "constraints" => {
                for command in section.children().filter(|e| e.is("rsc_order")) {
                    if let (Some(first), Some(then)) = (command.get("first"), command.get("then")) {
                        edge(first, then);
                    }
                    add_set_edges(command, &mut edge);
                }
            }
            "tags" => {
                for tag in section.children() {
                    for rsc in tag.children().filter_map(Element::id) {
                        edge(tag.id().unwrap_or_default(), rsc);
                        edge(rsc, tag.id().unwrap_or_default());
                    }
                }
            }
            _ => {}
        }
    }
    let mut todo: Vec<String> = in_flight.iter().cloned().collect();
    let mut found = in_flight;
    while let Some(rsc) = todo.pop() {
        for next in follows.get(&rsc).into_iter().flatten() {
            if found.insert(next.clone()) {
                todo.push(next.clone());
            }
        }
    }
    found
}

/// Adds edges in both directions between a collective resource and its members.
fn add_containment_edges(rsc: &Element, edge: &mut impl FnMut(&str, &str)) {
    let id = rsc.id().unwrap_or_default();
    if let Some(template) = rsc.get("template") {
        edge(id, template);
        edge(template, id);
    }
    let is_rsc = |e: &&Element| matches!(e.tag(), "primitive" | "group" | "clone" | "master");
    for member in rsc.children().filter(is_rsc) {
        let inner = member.id().unwrap_or_default();
        edge(id, inner);
        edge(inner, id);
        add_containment_edges(member, edge);
    }
}

/// Adds an edge between each pair of consecutive resources in the constraint's sets.
fn add_set_edges(constraint: &Element, edge: &mut impl FnMut(&str, &str)) {
    let named = constraint.descendants().filter(|e| e.is("resource_ref"));
    let ids: Vec<&str> = named.filter_map(Element::id).collect();
    for pair in ids.windows(2) {
        edge(pair[0], pair[1]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::xml::{Limits, parse};

    #[test]
    fn finds_resources_ordered_after_a_resource() {
        let text = r#"<configuration><resources>
            <primitive id="disk"/><primitive id="db"/><primitive id="alone"/>
            <clone id="web-clone"><group id="web"><primitive id="w1"/><primitive id="w2"/></group></clone></resources>
            <constraints><rsc_order id="o1" first="disk" then="db"/>
            <rsc_order id="o2"><resource_set id="s1"><resource_ref id="db"/></resource_set>
            <resource_set id="s2"><resource_ref id="tagged"/></resource_set></rsc_order></constraints>
            <tags><tag id="tagged"><obj_ref id="web-clone"/></tag></tags></configuration>"#;
        let configuration = parse(text, &Limits::CIB).expect("XML");
        let dependents = |rsc: &str| {
            let found =
                with_ordered_dependents(Some(&configuration), BTreeSet::from([rsc.to_owned()]));
            found.into_iter().collect::<Vec<_>>().join(" ")
        };
        assert_eq!(dependents("disk"), "db disk tagged w1 w2 web web-clone");
        assert_eq!(dependents("db"), "db tagged w1 w2 web web-clone");
        assert_eq!(dependents("alone"), "alone");
        assert_eq!(dependents("w2"), "tagged w1 w2 web web-clone");
    }
}
