//! Which actions a change makes obsolete. A failure or an attribute that concerns one resource
//! aborts only the actions of the resources that are related to it. // rules/cluster §10.1

use super::CoordinatorMachine;
use super::schedule::PlanReason;
use crate::cib::status::attribute::FEATURE_SET;
use crate::coordinator::abort::Abort;
use crate::coordinator::cib_diff::OpHistoryEntry;
use crate::coordinator::join;
use crate::coordinator::types::Effect;
use crate::seeded::{Bug, seeded};
use crate::terms::{NodeName, Verb};
use crate::xml::Element;

/// The node attributes that the policy engine reads by itself, besides those that begin with `#`.
const BUILT_IN: [&str; 7] = [
    "maintenance",
    "probe_complete",
    "resource-discovery-enabled",
    "shutdown",
    "site-name",
    "standby",
    "terminate",
];
/// How the attributes begin that only report a state, although their names begin with `#`.
const STATUS_PREFIXES: [&str; 4] = [FEATURE_SET, "#lb-", "#director-", "#vrrp-"];
/// The node attributes that belong to the resource whose id follows.
const RESOURCE_PREFIXES: [&str; 3] = ["fail-count-", "last-failure-", "master-"];
/// The XML attributes whose value is the name of a node attribute.
const REFERENCES: [&str; 4] = [
    "attribute",
    "node-attribute",
    "score-attribute",
    "target-attribute",
];

/// What a change can affect.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Scope {
    Cluster,
    /// This resource, and those that are related to it.
    Resource(String),
}

/// What a configuration says about the reach of changes.
#[derive(Debug, Default)]
pub(super) struct Readers {
    configuration: Option<Element>,
    /// The names of node attributes that are referred to, and what each reference can affect.
    references: Vec<(String, Scope)>,
    /// The resources whose failure can affect a whole node.
    node_level: Vec<Scope>,
}

impl Readers {
    fn update(&mut self, configuration: Option<&Element>) {
        let Some(configuration) = configuration else {
            return;
        };
        if (self.configuration.as_ref()).is_some_and(|it| it.ptr_eq(configuration)) {
            return;
        }
        *self = Self {
            configuration: Some(configuration.clone()),
            ..Self::default()
        };
        for object in configuration.children().flat_map(Element::children) {
            let located = object.get("rsc").filter(|_| object.is("rsc_location"));
            let scope = located.map_or(Scope::Cluster, |id| Scope::Resource(id.to_owned()));
            for element in object.descendants() {
                // Another object may share a rule, which then reaches further.
                let is_shared = |it: &Element| it.is("rule") && it.has("id-ref");
                if is_shared(element) {
                    self.references.push((String::new(), Scope::Cluster));
                }
                for name in REFERENCES.iter().filter_map(|it| element.get(it)) {
                    self.references.push((name.to_owned(), scope.clone()));
                }
                self.note_failure_response(object, element);
            }
        }
        if self.references.iter().any(|(name, _)| name.is_empty()) {
            (self.references.iter_mut()).for_each(|it| it.1 = Scope::Cluster);
        }
    }

    fn note_failure_response(&mut self, object: &Element, element: &Element) {
        let pair = element
            .get("value")
            .filter(|_| element.get("name") == Some("on-fail"));
        let takes_node = (element.get("on-fail").or(pair)).is_some_and(|it| {
            ["fence", "standby"]
                .iter()
                .any(|v| it.eq_ignore_ascii_case(v))
        });
        // A failed stop always concerns the cluster.
        let is_stop = element.get("name") == Some("stop");
        if takes_node && !is_stop || element.get("class") == Some("stonith") {
            let primitives = object.descendants().filter(|it| it.is("primitive"));
            let ids = Vec::from_iter(primitives.filter_map(Element::id));
            self.node_level
                .extend(ids.is_empty().then_some(Scope::Cluster));
            (self.node_level).extend(ids.into_iter().map(|id| Scope::Resource(id.to_owned())));
        }
    }

    fn of_resource(&self, id: &str) -> Scope {
        let scope = Scope::Resource(id.split(':').next().unwrap_or(id).to_owned());
        match (self.node_level.iter()).any(|it| *it == Scope::Cluster || *it == scope) {
            true => Scope::Cluster,
            false => scope,
        }
    }

    /// Returns what a node attribute can affect, which is nothing if nobody reads it.
    fn of_attribute(&self, name: &str) -> Vec<Scope> {
        // `%1` stands for a part of a resource's id.
        let reads =
            |it: &str| it == name || it.split_once('%').is_some_and(|it| name.starts_with(it.0));
        let references = self.references.iter().filter(|(it, _)| reads(it));
        let mut scopes = Vec::from_iter(references.map(|(_, scope)| scope.clone()));
        let is_status = STATUS_PREFIXES.iter().any(|it| name.starts_with(it));
        if BUILT_IN.contains(&name) || name.starts_with('#') && !is_status {
            scopes.push(Scope::Cluster);
        }
        if let Some(rest) = RESOURCE_PREFIXES
            .iter()
            .find_map(|it| name.strip_prefix(it))
        {
            scopes.push(self.of_resource(rest.split('#').next().unwrap_or(rest)));
        }
        scopes
    }
}

impl CoordinatorMachine {
    pub(super) fn on_attributes(
        &mut self,
        node: &str,
        names: &[String],
        effects: &mut Vec<Effect>,
    ) {
        self.readers.update(self.cib.configuration());
        let mut scopes = Vec::from_iter(names.iter().flat_map(|it| self.readers.of_attribute(it)));
        scopes.sort();
        scopes.dedup();
        let name = self.membership.name_of_uuid(node);
        for scope in scopes {
            let abort = Abort::restart("Transient attribute change");
            self.abort_within(&scope, abort, &name, effects);
        }
    }

    /// Returns what an unexpected result, or the removal of one, can affect.
    pub(super) fn scope_of(&mut self, node: &str, entry: &OpHistoryEntry) -> Scope {
        self.readers.update(self.cib.configuration());
        let is_local =
            matches!(entry.op.task, Verb::Start | Verb::Promote) || entry.op.interval_ms > 0;
        // A failure on a remote node may be that of its connection.
        match is_local && !join::is_remote(&self.cib, &NodeName::from(node)) {
            true => self.readers.of_resource(entry.op.rsc.as_str()),
            false => Scope::Cluster,
        }
    }

    /// Aborts the actions within a scope, and plans again.
    pub(super) fn abort_within(
        &mut self,
        scope: &Scope,
        abort: Abort,
        detail: &str,
        effects: &mut Vec<Effect>,
    ) {
        let id = match scope {
            Scope::Resource(id) if !self.is_alone() && !seeded(Bug::NoAbort) => id,
            _ => return self.abort(abort, detail, effects),
        };
        for number in self.transitions.keys().copied().collect::<Vec<_>>() {
            let t = (self.transitions.get_mut(&number)).expect("the transition is running");
            if !t.abort_related(id, abort.priority) {
                self.abort_transition(number, abort.clone(), detail, effects);
            }
            self.repeats.record_outcome(false);
        }
        self.schedule.request(PlanReason::StateChanged);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::xml::{Limits, parse};

    fn readers(sections: &str) -> Readers {
        let text = format!("<configuration>{sections}</configuration>");
        let mut readers = Readers::default();
        readers.update(Some(&parse(&text, &Limits::CIB).unwrap()));
        readers
    }

    fn resource(id: &str) -> Vec<Scope> {
        vec![Scope::Resource(id.into())]
    }

    #[test]
    fn an_attribute_affects_what_reads_it() {
        let it = readers(
            r#"<constraints>
            <rsc_location id="l" rsc="web"><rule id="r"><expression id="e" attribute="ping"/></rule></rsc_location>
            <rsc_location id="p" rsc-pattern="(.*)"><rule id="s" score-attribute="want-%1"/></rsc_location>
            <rsc_colocation id="c" rsc="a" with-rsc="b" node-attribute="rack"/></constraints>"#,
        );
        assert_eq!(it.of_attribute("lag"), []);
        assert_eq!(it.of_attribute(FEATURE_SET), []);
        assert_eq!(it.of_attribute("#lb-web"), []);
        assert_eq!(it.of_attribute("ping"), resource("web"));
        assert_eq!(it.of_attribute("master-db:1"), resource("db"));
        assert_eq!(it.of_attribute("fail-count-db#start_0"), resource("db"));
        for name in ["rack", "want-db", "standby", "#health-disk"] {
            assert_eq!(it.of_attribute(name), [Scope::Cluster], "{name}");
        }
    }

    #[test]
    fn a_failure_that_can_take_a_node_affects_the_cluster() {
        let it = readers(
            r#"<resources><primitive id="a"><operations><op id="o" name="monitor" on-fail="standby"/></operations></primitive>
            <primitive id="b"><operations><op id="p" name="stop" on-fail="fence"/></operations></primitive>
            <primitive id="power" class="stonith"/></resources>"#,
        );
        assert_eq!(it.of_resource("a"), Scope::Cluster);
        assert_eq!(it.of_resource("power"), Scope::Cluster);
        assert_eq!([it.of_resource("b")], *resource("b"));
        let defaults = r#"<op_defaults><meta_attributes id="m"><nvpair id="n" name="on-fail" value="fence"/></meta_attributes></op_defaults>"#;
        assert_eq!(readers(defaults).of_resource("b"), Scope::Cluster);
    }
}
