//! Tells the executor with which parameters the previous daemon left resources running.

use std::collections::BTreeSet;

use super::Router;
use crate::cib::Cib;
use crate::guard::Journal;
use crate::xml::Element;

impl Router {
    /// Call this before the node accepts commands.
    pub(super) fn inherit_resources(&self) {
        let dir = self
            .guard
            .lease_file
            .as_deref()
            .and_then(|file| file.parent());
        let calls = dir.and_then(Journal::stop_calls).unwrap_or_default();
        let running = calls.into_iter().map(|it| (it.rsc, (it.agent, it.params)));
        let names = operation_parameter_names(&self.raft.local().cib);
        self.executor.inherit_resources(running.collect(), names);
    }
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
