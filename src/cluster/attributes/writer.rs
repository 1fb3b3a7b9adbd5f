//! Reconciles the transient attributes in the CIB with the in-memory values. Each attribute is
//! written in its own transaction unless there is a backlog, and at most one transaction per attribute is in flight.
//! // rules/cluster §15.4

use std::collections::{BTreeMap, BTreeSet};

use crate::cib::status::{attribute, node_state::NodeIdentity};
use crate::cib::{Cib, Command};
use crate::clock::Mono;
use crate::terms::NodeName;
use crate::xml::{Element, id_of};

use super::machine::{Attribute, AttributeManager};
use super::types::{AttributeChange, Effect, WriteId};
use super::value::values_equal;

/// Cache of the transient attributes in the CIB, by node. Unchanged elements are not parsed again.
#[derive(Debug, Default)]
pub(super) struct CibAttributeCache {
    nodes: BTreeMap<NodeName, CachedNode>,
}

#[derive(Debug, Default)]
struct CachedNode {
    element: Option<Element>,
    values: BTreeMap<String, String>,
}

impl CibAttributeCache {
    pub(super) fn refresh(&mut self, cib: &Cib) {
        let mut before = std::mem::take(&mut self.nodes);
        let states = cib.status().into_iter().flat_map(Element::children);
        for state in states.filter(|e| e.is("node_state")) {
            let Some(name) = state.get("uname").or(state.id()) else {
                continue;
            };
            let name = NodeName::from(name);
            let cached = before.remove(&name).filter(|node| {
                let element = node.element.as_ref();
                element.is_some_and(|e| e.ptr_eq(state))
            });
            self.nodes
                .insert(name, cached.unwrap_or_else(|| CachedNode::read(state)));
        }
    }

    pub(super) fn get(&self, name: &str, host: &NodeName) -> Option<&str> {
        self.nodes.get(host)?.values.get(name).map(String::as_str)
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.nodes
            .values()
            .flat_map(|node| node.values.keys().map(String::as_str))
    }

    pub(super) fn hosts_of(&self, name: &str) -> impl Iterator<Item = &NodeName> {
        let nodes = self.nodes.iter();
        nodes
            .filter(move |(_, node)| node.values.contains_key(name))
            .map(|(host, _)| host)
    }

    /// Records a committed write in the cache, without waiting for the CIB update that contains the
    /// write.
    fn record_write(&mut self, name: &str, host: &NodeName, value: Option<&String>) {
        let node = self.nodes.entry(host.clone()).or_default();
        match value {
            Some(value) => drop(node.values.insert(name.to_owned(), value.clone())),
            None => drop(node.values.remove(name)),
        }
    }
}

impl CachedNode {
    fn read(state: &Element) -> Self {
        let sets = state
            .children_named("transient_attributes")
            .flat_map(|owner| owner.children_named("instance_attributes"));
        let pairs = sets.flat_map(Element::children);
        let pair = |p: &Element| Some((p.get("name")?.to_owned(), p.get("value")?.to_owned()));
        Self {
            element: Some(state.clone()),
            values: pairs.filter_map(pair).collect(),
        }
    }
}

/// A write in flight.
#[derive(Debug)]
struct InFlightWrite {
    id: WriteId,
    values: Vec<AttributeChange>,
    until: Mono,
}

/// State of the CIB writer.
#[derive(Debug, Default)]
pub(super) struct Writer {
    /// Whether this node is the writer.
    pub(super) is_writer: bool,
    last: WriteId,
    in_flight: Vec<InFlightWrite>,
}

impl Writer {
    pub(super) fn next_id(&mut self) -> WriteId {
        self.last += 1;
        self.last
    }

    pub(super) fn next_wake(&self) -> impl Iterator<Item = Mono> {
        self.in_flight.iter().map(|write| write.until)
    }
}

/// Timeout after which an unfinished write is retried, in milliseconds.
const WRITE_TIMEOUT_MS: u64 = 120_000;

/// With more writes, attributes share them. Raft remembers only a client's latest writes.
const MAX_IN_FLIGHT: usize = 16;

/// Minimum delay before retrying a failed write, in milliseconds.
const RETRY_DELAY_MS: u64 = 2_000;

impl AttributeManager {
    /// Returns the commands that set or delete a value. Several attribute names can map to the same
    /// XML id. An existing nvpair therefore keeps its id, and a new nvpair gets a numeric suffix if
    /// its id is taken. If concurrent writes choose the same id, one overwrites the other; the
    /// writer then finds the lost value missing from the CIB and writes it again.
    pub(super) fn set_commands(
        &self,
        identity: &NodeIdentity,
        set_id: Option<&str>,
        name: &str,
        value: Option<&str>,
    ) -> Vec<Command> {
        let delete = || attribute::set(identity, set_id, name, None);
        let Some(value) = value else {
            return vec![delete()];
        };
        let set_id = set_id.map_or_else(|| format!("status-{}", identity.id), str::to_owned);
        let set = self
            .cib
            .status()
            .and_then(|status| status.child_by_id("node_state", &identity.id))
            .and_then(|state| state.child("transient_attributes"))
            .and_then(|owner| owner.child_by_id("instance_attributes", &set_id));
        let pairs = || set.into_iter().flat_map(Element::children);
        let own_ids: Vec<&str> = pairs()
            .filter(|pair| pair.get("name") == Some(name))
            .filter_map(Element::id)
            .collect();
        let free_id = || {
            let base = id_of(&format!("{set_id}-{name}"));
            let (mut id, mut number) = (base.clone(), 1);
            while pairs().any(|pair| pair.id() == Some(id.as_str())) {
                number += 1;
                id = format!("{base}-{number}");
            }
            id
        };
        let id = own_ids.first().map_or_else(free_id, |id| (*id).to_owned());
        let pair = Element::new("nvpair")
            .with("id", id)
            .with("name", name)
            .with("value", value);
        let set = Element::new("instance_attributes").with("id", &set_id);
        let owner = Element::new("transient_attributes").with("id", &identity.id);
        let state = identity
            .element()
            .with_child(owner.with_child(set.with_child(pair)));
        // A writer that runs an older release ignores ids with a numeric suffix and can leave two
        // nvpairs with the same name.
        let duplicates = (own_ids.len() > 1).then(delete);
        let modify = Command::modify("status", state).or_create();
        duplicates.into_iter().chain([modify]).collect()
    }

    /// Returns the write that the CIB lacks, if it includes a value of this node.
    pub(super) fn overdue_write(&self) -> Option<Command> {
        let due = (self.attributes.iter()).filter(|(_, it)| !it.kind.private && it.due.is_none());
        let (commands, values): (Vec<_>, Vec<_>) = due
            .map(|(name, attribute)| self.differences(name, attribute))
            .unzip();
        let own_id = self.me.to_string();
        let has_own_value = values.iter().flatten().any(|it| it.id == own_id);
        has_own_value.then(|| Command::transaction(commands.concat()))
    }

    /// Returns the commands that bring the CIB up to date with an attribute, and their values.
    fn differences(
        &self,
        name: &str,
        attribute: &Attribute,
    ) -> (Vec<Command>, Vec<AttributeChange>) {
        let (mut commands, mut values) = (Vec::new(), Vec::new());
        for (host, (value, _)) in &attribute.values {
            if values_equal(self.cib_values.get(name, host), value.as_deref()) {
                continue;
            }
            // The node's ID is not known yet; retry later.
            let Some(identity) = self.cib_location(host) else {
                continue;
            };
            let set_id = attribute.kind.set_id.as_deref();
            commands.extend(self.set_commands(&identity, set_id, name, value.as_deref()));
            values.push(AttributeChange {
                host: host.clone(),
                id: identity.id,
                name: name.to_owned(),
                value: value.clone(),
            });
        }
        (commands, values)
    }

    /// Writes all values that differ from the CIB and are not being dampened.
    pub(super) fn write(&mut self, now: Mono, effects: &mut Vec<Effect>) {
        self.writer.in_flight.retain(|write| write.until > now);
        let free = MAX_IN_FLIGHT - self.writer.in_flight.len();
        if !self.writer.is_writer || free == 0 {
            return;
        }
        let in_flight: BTreeSet<&String> = self
            .writer
            .in_flight
            .iter()
            .flat_map(|it| &it.values)
            .map(|it| &it.name)
            .collect();
        let mut new_writes = Vec::new();
        for (name, attribute) in &self.attributes {
            let is_dampened = attribute.due.is_some_and(|due| due > now);
            let is_in_flight = in_flight.contains(name);
            if attribute.kind.private || is_dampened || is_in_flight {
                continue;
            }
            let (commands, values) = self.differences(name, attribute);
            if !commands.is_empty() {
                new_writes.push((values, commands));
            }
        }
        for batch in new_writes.chunks(new_writes.len().div_ceil(free).max(1)) {
            let values = batch.iter().flat_map(|it| it.0.clone()).collect();
            let commands = batch.iter().flat_map(|it| it.1.clone()).collect();
            let id = self.writer.next_id();
            self.writer.in_flight.push(InFlightWrite {
                id,
                values,
                until: now.plus(WRITE_TIMEOUT_MS),
            });
            effects.push(Effect::Write(id, Command::transaction(commands)));
        }
    }

    pub(super) fn on_written(
        &mut self,
        now: Mono,
        id: WriteId,
        result: Result<(), String>,
        effects: &mut Vec<Effect>,
    ) {
        let Some(at) = self.writer.in_flight.iter().position(|f| f.id == id) else {
            return;
        };
        let write = self.writer.in_flight.remove(at);
        match result {
            Ok(()) => {
                for change in &write.values {
                    self.cib_values
                        .record_write(&change.name, &change.host, change.value.as_ref());
                }
                effects.push(Effect::Changed(write.values));
            }
            Err(_) => {
                for change in &write.values {
                    let Some(attribute) = self.attributes.get_mut(&change.name) else {
                        continue;
                    };
                    let wait = attribute.kind.dampening_ms.max(RETRY_DELAY_MS);
                    attribute.due = Some(now.plus(wait));
                }
            }
        }
    }
}
