//! The working copy of the CIB for a simulation, and the changes that a simulation can make to it.
//! (rules/simulation §10)

use std::collections::BTreeMap;

use thiserror::Error;

use super::cleanup::{merge_duplicate_entries, recompute_digests, remove_older_results};
use crate::terms::{FEATURE_SET, Verb};
use crate::xml::{Element, digest, id_of};

/// A working copy of the CIB.
#[derive(Debug, Clone)]
pub struct WorkingCib {
    cib: Element,
    /// Whether to add a node to the configuration when the simulation refers to an unknown node.
    pub adds_nodes: bool,
    /// Whether status entries are removed as in a real cluster. A real cluster removes them on
    /// delete, cancel and clear actions, when a guest node is lost with its host, and when a node
    /// shuts down. crm_simulate keeps them in all these cases. (rules/simulation §10)
    pub forgets: bool,
    now_s: i64,
    /// History indexes, keyed by the position of the `node_state`. Dropped and rebuilt whenever
    /// that `node_state` is borrowed mutably.
    entries: BTreeMap<usize, HistoryIndex>,
}

/// Index of a node's history, which may hold thousands of entries: for each id, its first position
/// and number of occurrences.
#[derive(Debug, Clone, Default)]
struct HistoryIndex(BTreeMap<String, (usize, usize)>);

impl HistoryIndex {
    fn new(resources: &Element) -> Self {
        let mut entries = Self::default();
        for (at, node) in resources.nodes().iter().enumerate() {
            let entry = node.as_element().filter(|entry| entry.is("lrm_resource"));
            if let Some(id) = entry.and_then(Element::id) {
                entries.0.entry(id.to_owned()).or_insert((at, 0)).1 += 1;
            }
        }
        entries
    }

    fn count(&self, id: &str) -> usize {
        self.0.get(id).map_or(0, |(_, count)| *count)
    }

    /// Returns the first entry with this id, appending one if there is none.
    fn entry<'e>(&mut self, resources: &'e mut Element, id: &str) -> &'e mut Element {
        if self.count(id) == 0 {
            resources.push(Element::new("lrm_resource").with("id", id));
            let last = resources.nodes().len() - 1;
            self.0.insert(id.to_owned(), (last, 1));
        }
        resources.nodes_mut()[self.0[id].0]
            .as_element_mut()
            .expect("the indexed position holds an element")
    }
}

/// Error from applying a simulated change.
#[derive(Debug, Error, PartialEq, Eq)]
pub enum Error {
    /// The status section has several `node_state` elements for the node.
    #[error(
        "cannot determine the state of node {0}: the status section has several entries with this \
         uname"
    )]
    SeveralStates(String),
}

/// A result to be written into a node's operation history.
#[derive(Debug, Clone)]
pub struct HistoryRecord<'a> {
    /// Id of the `lrm_resource` to look for first.
    pub entry: &'a str,
    /// Id of the resource, used in keys and for a new `lrm_resource`.
    pub rsc: &'a str,
    /// The node's alternative name for the resource, if any. An existing `lrm_resource` with this
    /// id is reused instead of creating one.
    pub known_as: Option<&'a str>,
    /// Class, provider and type of a new `lrm_resource`.
    pub agent: (&'a str, Option<&'a str>, &'a str),
    /// The operation's task.
    pub task: &'a Verb,
    /// The interval in milliseconds.
    pub interval_ms: u64,
    /// The simulated exit status of the agent.
    pub rc: i32,
    /// The expected exit status.
    pub target_rc: i32,
    /// The exit reason, for a failure.
    pub exit_reason: &'a str,
    /// For notifications: `pre` or `post`, and the notified operation.
    pub notify: Option<(&'a str, &'a str)>,
    /// For migrations: the source and target nodes.
    pub migration: Option<(&'a str, &'a str)>,
    /// Parameters whose digest is recorded.
    pub parameters: Option<Vec<(&'a str, &'a str)>>,
}

impl WorkingCib {
    /// Creates a working copy of the CIB. Results are timestamped `now_s`.
    pub fn new(cib: &Element, now_s: i64) -> Self {
        WorkingCib {
            cib: cib.clone(),
            adds_nodes: false,
            forgets: false,
            now_s,
            entries: BTreeMap::new(),
        }
    }

    /// Returns the CIB in its current state.
    pub fn cib(&self) -> &Element {
        &self.cib
    }

    /// Returns the timestamp used for results.
    pub fn now_s(&self) -> i64 {
        self.now_s
    }

    /// Sets an attribute of the `cib` element.
    pub fn set(&mut self, name: &str, value: &str) {
        self.cib.set(name, value);
    }

    /// Sets a cluster property.
    pub fn set_property(&mut self, name: &str, value: &str) {
        let config = self
            .cib
            .child_or_new("configuration")
            .child_or_new("crm_config");
        let sets = config
            .children()
            .filter(|set| set.is("cluster_property_set"));
        let of_name = |pair: &&Element| pair.get("name") == Some(name);
        let found = sets
            .flat_map(Element::children)
            .find(of_name)
            .and_then(Element::id);
        if let Some(id) = found.map(str::to_owned) {
            let sets = config.children_mut().flat_map(Element::children_mut);
            for pair in sets.filter(|pair| pair.id() == Some(&id)) {
                pair.set("value", value);
            }
            return;
        }
        const SET: &str = "cib-bootstrap-options";
        let pair = Element::new("nvpair")
            .with("id", format!("{SET}-{name}"))
            .with("name", name)
            .with("value", value);
        let set = child_with_id(config, "cluster_property_set", SET);
        set.push(pair);
    }

    fn status(&mut self) -> &mut Element {
        self.cib.child_or_new("status")
    }

    fn increment_num_updates(&mut self) {
        let updates = self
            .cib
            .get("num_updates")
            .and_then(|text| text.parse::<u64>().ok());
        self.cib
            .set("num_updates", &(updates.unwrap_or(0) + 1).to_string());
    }

    /// Returns a node's `node_state`, creating it if missing. (rules/simulation §10.5)
    pub fn node_state(&mut self, name: &str, uuid: Option<&str>) -> Result<&mut Element, Error> {
        let at = self.node_state_index(name, uuid)?;
        self.entries.remove(&at);
        Ok(self.node_state_at(at))
    }

    fn node_state_at(&mut self, at: usize) -> &mut Element {
        self.status().nodes_mut()[at]
            .as_element_mut()
            .expect("the indexed position holds a node_state element")
    }

    /// Returns the position of a node's `node_state`, creating it if missing.
    fn node_state_index(&mut self, name: &str, uuid: Option<&str>) -> Result<usize, Error> {
        let configured = self.configured_id(name);
        let uuid = uuid
            .map(str::to_owned)
            .or(configured)
            .unwrap_or_else(|| name.to_owned());
        if self.adds_nodes {
            self.add_node(name);
        }
        self.increment_num_updates();
        let status = self.status();
        let states = status.nodes().iter().enumerate().filter_map(|(at, node)| {
            let state = node.as_element().filter(|e| e.is("node_state"))?;
            Some((at, state))
        });
        let mut by_name = Vec::new();
        let mut by_id = None;
        for (at, state) in states {
            if state.get("uname") == Some(name) {
                by_name.push(at);
            }
            if by_id.is_none() && state.id() == Some(&uuid) {
                by_id = Some(at);
            }
        }
        let at = match (&by_name[..], by_id) {
            ([at], _) => *at,
            ([], Some(at)) => at,
            ([], None) => {
                status.push(
                    Element::new("node_state")
                        .with("id", &uuid)
                        .with("uname", name),
                );
                status.nodes().len() - 1
            }
            _ => return Err(Error::SeveralStates(name.to_owned())),
        };
        let state = self.node_state_at(at);
        if state.get("uname") != Some(name) {
            state.set("uname", name);
        }
        Ok(at)
    }

    fn configured_id(&self, name: &str) -> Option<String> {
        let nodes = self.cib.descend(&["configuration", "nodes"])?;
        let node = nodes
            .children()
            .find(|node| node.get("uname") == Some(name))?;
        node.id().map(str::to_owned)
    }

    fn add_node(&mut self, name: &str) {
        if self.configured_id(name).is_none() {
            let nodes = self.cib.child_or_new("configuration").child_or_new("nodes");
            nodes.push(Element::new("node").with("id", name).with("uname", name));
        }
    }

    /// Sets a node's membership state.
    pub fn set_membership(&mut self, name: &str, member: bool, peer: bool) -> Result<(), Error> {
        let state = self.node_state(name, None)?;
        let choose = |yes: bool, on: &'static str, off: &'static str| if yes { on } else { off };
        state.set("in_ccm", choose(member, "true", "false"));
        state.set("crmd", choose(peer, "online", "offline"));
        state.set("join", choose(peer, "member", "down"));
        state.set("expected", choose(peer, "member", "down"));
        state.set("crm-debug-origin", "crm_simulate");
        Ok(())
    }

    /// Marks a node as down and removes its history and transient attributes.
    /// (rules/simulation §10.6)
    pub fn take_down(&mut self, name: &str, uuid: Option<&str>) -> Result<(), Error> {
        self.node_state(name, uuid)?;
        self.set_membership(name, false, false)?;
        let state = self.node_state(name, uuid)?;
        state.retain_children(|child| !child.is("lrm") && !child.is("transient_attributes"));
        Ok(())
    }

    /// Sets an attribute of a ticket.
    pub fn set_ticket(&mut self, ticket: &str, name: &str, value: &str) {
        self.increment_num_updates();
        let tickets = self.status().child_or_new("tickets");
        child_with_id(tickets, "ticket_state", ticket).set(name, value);
    }

    /// Returns the value of a transient attribute.
    pub fn attribute(&self, node_name: &str, name: &str) -> Option<&str> {
        let states = self.cib.child("status")?.children_named("node_state");
        let state = states
            .into_iter()
            .find(|state| state.get("uname") == Some(node_name))?;
        let blocks = state
            .child("transient_attributes")?
            .children_named("instance_attributes");
        let mut pairs = blocks.flat_map(Element::children);
        pairs
            .find(|pair| pair.get("name") == Some(name))?
            .get("value")
    }

    /// Sets a transient attribute and returns the id of the `node_state`.
    pub fn set_attribute(
        &mut self,
        node: (&str, Option<&str>),
        name: &str,
        value: &str,
    ) -> Result<String, Error> {
        let state = self.node_state(node.0, node.1)?;
        let id = state.id().unwrap_or(node.0).to_owned();
        let attributes = child_with_id(state, "transient_attributes", &id);
        let block = child_with_id(attributes, "instance_attributes", &id);
        let pair = child_with_id(block, "nvpair", &id_of(&format!("{id}-{name}")));
        pair.set("name", name);
        pair.set("value", value);
        Ok(id)
    }

    /// Writes a result into a node's history. (rules/simulation §10.3)
    pub fn record(
        &mut self,
        node: (&str, Option<&str>),
        history: &HistoryRecord<'_>,
    ) -> Result<(), Error> {
        let (now_s, forgets) = (self.now_s, self.forgets);
        let at = self.node_state_index(node.0, node.1)?;
        let cached_index = self.entries.remove(&at);
        let state = self.node_state_at(at);
        let id = state.id().unwrap_or(node.0).to_owned();
        let lrm = match state.child("lrm") {
            Some(_) => state.child_or_new("lrm"),
            None => child_with_id(state, "lrm", &id),
        };
        let resources = lrm.child_or_new("lrm_resources");
        let mut entries = cached_index.unwrap_or_else(|| HistoryIndex::new(resources));
        if forgets {
            let names = [Some(history.entry), Some(history.rsc), history.known_as];
            for id in names.into_iter().flatten() {
                if entries.count(id) > 1 {
                    merge_duplicate_entries(resources, id);
                    entries = HistoryIndex::new(resources);
                }
            }
        }
        // Quirk: a duplicated `lrm_resource` is treated as missing, so call ids restart at 1. The
        // duplicates are merged into the first entry (recorded case inc6).
        //
        // If the node already has an entry for this instance under another name, reuse that entry.
        // A second entry next to it would be read as a different resource.
        let older = history.known_as.filter(|id| entries.count(id) == 1);
        let mut history = history.clone();
        let entry = match older {
            _ if entries.count(history.entry) == 1 => history.entry,
            Some(older) if entries.count(history.rsc) == 0 => {
                history.rsc = older;
                older
            }
            _ => history.rsc,
        };
        let found = entries.count(entry);
        if found > 1 {
            merge_duplicates(resources, entry);
        }
        let rsc = entries.entry(resources, entry);
        if found == 0 {
            let (class, provider, kind) = history.agent;
            rsc.set("class", class);
            if let Some(provider) = provider {
                rsc.set("provider", provider);
            }
            rsc.set("type", kind);
        }
        let calls = rsc
            .children()
            .filter_map(|op| op.get("call-id")?.parse::<i64>().ok());
        let last = calls.max().filter(|_| found == 1);
        let call = last.unwrap_or(0).max(0) + 1;
        let ids = history.entry_ids();
        if forgets {
            remove_older_results(rsc, &history, &ids);
        }
        for id in ids {
            let op = child_with_id(rsc, "lrm_rsc_op", &id);
            history.write_attributes(op, call, node.0, now_s);
            if forgets {
                recompute_digests(op, &history);
            }
        }
        self.entries.insert(at, entries);
        Ok(())
    }
}

impl HistoryRecord<'_> {
    /// Returns the task to record. A non-recurring `reload` is recorded as the start that it
    /// replaces.
    pub(super) fn recorded_task(&self) -> &Verb {
        match self.task {
            Verb::Reload | Verb::ReloadAgent if self.interval_ms == 0 => &Verb::Start,
            task => task,
        }
    }

    fn key(&self) -> String {
        format!("{}_{}_{}", self.rsc, self.recorded_task(), self.interval_ms)
    }

    fn entry_ids(&self) -> Vec<String> {
        let rsc = self.rsc;
        if let Some((when, of)) = self.notify {
            return vec![format!("{rsc}_{when}_notify_{of}_0")];
        }
        if matches!(self.task, Verb::MigrateTo | Verb::MigrateFrom) {
            return vec![self.key()];
        }
        let last = format!("{rsc}_last_0");
        match (self.rc == self.target_rc, self.interval_ms > 0) {
            (false, true) => vec![format!("{rsc}_last_failure_0")],
            (false, false) => vec![format!("{rsc}_last_failure_0"), last],
            (true, true) => vec![self.key()],
            (true, false) => vec![last],
        }
    }

    fn write_attributes(&self, op: &mut Element, call: i64, node: &str, now_s: i64) {
        let rc = if self.notify.is_some() { 0 } else { self.rc };
        let placeholder_uuid = "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx";
        let transition = format!("{call}:-1:{}:{placeholder_uuid}", self.target_rc);
        op.set("operation_key", &self.key());
        op.set("operation", self.recorded_task().as_str());
        op.set("crm-debug-origin", "crm_simulate");
        op.set("crm_feature_set", FEATURE_SET);
        op.set("transition-key", &transition);
        op.set("transition-magic", &format!("0:{rc};{transition}"));
        op.set("exit-reason", self.exit_reason);
        op.set("on_node", node);
        op.set("call-id", &call.to_string());
        op.set("rc-code", &rc.to_string());
        op.set("op-status", "0");
        op.set("interval", &self.interval_ms.to_string());
        op.set("last-rc-change", &now_s.to_string());
        op.set("exec-time", "0");
        op.set("queue-time", "0");
        if let Some((source, target)) = self.migration {
            op.set("migrate_source", source);
            op.set("migrate_target", target);
        }
        if let Some(parameters) = &self.parameters {
            op.set("op-digest", &digest::operation(parameters.iter().copied()));
        }
    }
}

/// Copies the operations of all later entries with this id into the first one.
pub(super) fn merge_duplicates(resources: &mut Element, id: &str) {
    let same = resources
        .children_named("lrm_resource")
        .filter(|rsc| rsc.id() == Some(id));
    let duplicates: Vec<Element> = same.skip(1).cloned().collect();
    let first = child_with_id(resources, "lrm_resource", id);
    for op in duplicates.iter().flat_map(Element::children) {
        let merged = child_with_id(first, op.tag(), op.id().unwrap_or_default());
        for (name, value) in op.attrs() {
            merged.set(name, value);
        }
    }
}

/// Returns the child with this tag and id, appending one if there is none.
fn child_with_id<'e>(parent: &'e mut Element, tag: &str, id: &str) -> &'e mut Element {
    let found = parent.nodes().iter().position(|node| {
        node.as_element()
            .is_some_and(|e| e.is(tag) && e.id() == Some(id))
    });
    let at = found.unwrap_or_else(|| {
        parent.push(Element::new(tag).with("id", id));
        parent.nodes().len() - 1
    });
    parent.nodes_mut()[at]
        .as_element_mut()
        .expect("the indexed position holds an element")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::xml::{Limits, parse};

    fn working_cib(text: &str) -> WorkingCib {
        WorkingCib::new(&parse(text, &Limits::default()).expect("well-formed"), 1000)
    }

    const ONE_NODE: &str = r#"<cib num_updates="4"><configuration><nodes><node id="1" uname="n1"/></nodes></configuration>
        <status><node_state id="1" uname="n1" crmd="online"><lrm id="1"><lrm_resources><lrm_resource id="db" class="ocf" type="Dummy">
        <lrm_rsc_op id="db_last_0" call-id="7" extra="kept"/></lrm_resource></lrm_resources></lrm></node_state></status></cib>"#;

    fn result(task: &Verb, rc: i32) -> HistoryRecord<'_> {
        HistoryRecord {
            entry: "db",
            rsc: "db",
            known_as: None,
            agent: ("ocf", Some("heartbeat"), "Dummy"),
            task,
            interval_ms: 0,
            rc,
            target_rc: 0,
            exit_reason: "",
            notify: None,
            migration: None,
            parameters: None,
        }
    }

    #[test]
    fn result_is_recorded_under_the_existing_history_name() {
        let text = ONE_NODE.replace("\"db\"", "\"db:3\"");
        let entries = |known_as| {
            let mut working_cib = working_cib(&text);
            let result = HistoryRecord {
                known_as,
                ..result(&Verb::Stop, 0)
            };
            working_cib
                .record(("n1", Some("1")), &result)
                .expect("the node has one node_state");
            let entries = working_cib
                .cib()
                .descendants()
                .filter(|e| e.is("lrm_resource"));
            let ids = entries.map(|entry| {
                (
                    entry.id().unwrap_or_default().to_owned(),
                    entry.children().count(),
                )
            });
            ids.collect::<Vec<_>>()
        };
        assert_eq!(entries(Some("db:3")), [("db:3".to_owned(), 2)]);
        let separate = [("db:3".to_owned(), 1), ("db".to_owned(), 1)];
        assert_eq!(entries(Some("db:4")), separate);
        assert_eq!(entries(None), separate);
    }

    #[test]
    fn result_replaces_the_last_operation_entry() {
        let mut working_cib = working_cib(ONE_NODE);
        working_cib
            .record(("n1", Some("1")), &result(&Verb::Start, 0))
            .expect("the node has one node_state");
        let op = working_cib
            .cib()
            .find_id("db_last_0")
            .expect("the entry is kept");
        assert_eq!(
            (op.get("operation"), op.get("call-id")),
            (Some("start"), Some("8"))
        );
        assert_eq!(op.get("extra"), Some("kept"));
        assert_eq!(working_cib.cib().get("num_updates"), Some("5"));
    }

    #[test]
    fn a_failure_is_kept_beside_the_last_result() {
        let mut working_cib = working_cib(ONE_NODE);
        working_cib
            .record(("n1", None), &result(&Verb::Start, 1))
            .expect("the node has one node_state");
        let rc = |id: &str| {
            working_cib
                .cib()
                .find_id(id)
                .and_then(|op| op.get("rc-code"))
        };
        assert_eq!(
            (rc("db_last_0"), rc("db_last_failure_0")),
            (Some("1"), Some("1"))
        );
    }

    #[test]
    fn an_unknown_node_gets_a_state() {
        let mut working_cib = working_cib(ONE_NODE);
        working_cib
            .record(("guest", Some("guest")), &result(&Verb::Start, 0))
            .expect("a missing node_state is created");
        let state = working_cib
            .cib()
            .child("status")
            .and_then(|s| s.children().last());
        assert_eq!(state.and_then(|state| state.get("uname")), Some("guest"));
    }

    #[test]
    fn take_down_clears_the_node_status() {
        let mut working_cib = working_cib(ONE_NODE);
        working_cib
            .take_down("n1", Some("1"))
            .expect("the node has one node_state");
        let state = working_cib
            .cib()
            .find_id("1")
            .expect("the configured node comes first");
        assert_eq!(state.get("uname"), Some("n1"));
        let state = working_cib
            .cib()
            .child("status")
            .and_then(|s| s.child("node_state"));
        let state = state.expect("the node_state is kept");
        assert_eq!(
            (state.get("in_ccm"), state.has_children()),
            (Some("false"), false)
        );
    }
}
