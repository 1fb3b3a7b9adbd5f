//! Tells the executor with which parameters the previous daemon left resources running.

use std::collections::{BTreeMap, BTreeSet};

use super::Router;
use crate::cib::Cib;
use crate::coordinator::state_of;
use crate::guard::Journal;
use crate::terms::{NodeId, RscId};
use crate::xml::Element;

impl Router {
    /// Call this before the node accepts commands.
    pub(super) fn inherit_resources(&self) {
        let dir = self
            .guard
            .lease_file
            .as_deref()
            .and_then(|file| file.parent());
        let (calls, cib) = (dir.and_then(Journal::stop_calls), &self.raft.local().cib);
        // Only a guard of this boot shows that nothing was started since the history was written.
        let mut stopped = match calls {
            Some(_) => stopped_resources(cib, self.me),
            None => BTreeSet::new(),
        };
        let calls = calls.into_iter().flatten();
        let running: BTreeMap<_, _> = calls.map(|it| (it.rsc, (it.agent, it.params))).collect();
        stopped.retain(|it| !running.contains_key(it));
        self.executor
            .inherit_resources(running, stopped, operation_parameter_names(cib));
    }
}

/// Returns the resources whose last operation on this node has found or left them stopped.
fn stopped_resources(cib: &Cib, me: NodeId) -> BTreeSet<RscId> {
    let histories = state_of(cib, me).and_then(|it| it.descend(&["lrm", "lrm_resources"]));
    let is_stopped = |history: &&Element| {
        let mut results = history
            .children()
            .map(|it| it.get("operation").zip(it.get("rc-code")));
        history.has_children()
            && results.all(|it| matches!(it, Some(("stop", "0") | ("monitor", "7"))))
    };
    let stopped = histories
        .into_iter()
        .flat_map(Element::children)
        .filter(is_stopped);
    stopped.filter_map(Element::id).map(RscId::from).collect()
}

/// Returns the names of the parameters that any `<op>` or `<op_defaults>` sets.
fn operation_parameter_names(cib: &Cib) -> BTreeSet<String> {
    let all = || {
        cib.configuration()
            .into_iter()
            .flat_map(Element::descendants)
    };
    let resolve = |element| match Element::get(element, "id-ref") {
        Some(id) => all().find(|it| it.id() == Some(id)),
        None => Some(element),
    };
    let operations = all().filter(|it| it.is("op") || it.is("op_defaults"));
    let sets = operations.flat_map(|it| it.children_named("instance_attributes"));
    let pairs = sets.filter_map(resolve).flat_map(Element::children);
    let names = pairs.filter_map(resolve).filter_map(|it| it.get("name"));
    names.map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_parameters_of_operations() {
        let text = r#"<cib><configuration><resources><primitive id="db">
            <instance_attributes id="own"><nvpair id="p" name="port" value="1"/></instance_attributes>
            <instance_attributes id="shared"><nvpair id="m" name="mode" value="1"/></instance_attributes>
            <operations><op id="o" name="start"><instance_attributes id-ref="shared"/>
            <instance_attributes id="i"><nvpair id="d" name="depth" value="1"/></instance_attributes>
            </op></operations></primitive></resources></configuration></cib>"#;
        let cib = Cib::parse(text, &crate::xml::Limits::CIB).unwrap();
        assert_eq!(
            Vec::from_iter(operation_parameter_names(&cib)),
            ["depth", "mode"]
        );
    }
}
