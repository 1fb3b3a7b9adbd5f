//! Attribute manager of one node. Every node holds all values. Each value carries the logical
//! timestamp of its last change. The value with the greater timestamp wins, so no leader or log has
//! to order changes. One node, the *writer*, copies the values to the CIB.
//!
//! ```text
//!   tool ──► this node ──► every other node        (cells; resent until delivered)
//!                 └── the writer, once the dampening has passed ──► CIB
//! ```
//!
//! After a partition, each node resends its own values and those of remote nodes. A node's report
//! about itself is therefore never stale, and no peer can resurrect the values of a node that has
//! left. The writer reconciles the CIB with its in-memory values, so a change of writer, a lost
//! write and an external CIB change are all handled in the same way.

use std::collections::{BTreeMap, BTreeSet};

use crate::cib::Cib;
use crate::cib::status::node_state::{
    BOOT_ID_ATTRIBUTE, FENCED_BOOT_ID_ATTRIBUTE, NodeIdentity, NodeState,
};
use crate::clock::Mono;
use crate::terms::{NodeId, NodeName};

use super::types::{
    AckMode, AttributeCell, AttributeRejection, AttributeResponse, AttributeSelector,
    AttributeSettings, Effect, Event, LogicalTimestamp, Message, Request, Ticket, WriteId,
};
use super::value::{compute_value, values_equal};
use super::writer::{CibAttributeCache, Writer};

/// Current time, supplied by the driver.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CurrentTime {
    /// Monotonic time, for dampening and timeouts.
    pub mono: Mono,
    /// Unix time in milliseconds, for logical timestamps.
    pub wall_ms: u64,
}

/// State of one attribute.
#[derive(Debug, Default)]
pub(super) struct Attribute {
    pub(super) kind: AttributeSettings,
    pub(super) values: BTreeMap<NodeName, (Option<String>, LogicalTimestamp)>,
    /// Earliest time of the next CIB write.
    pub(super) due: Option<Mono>,
}

/// Identifies a value by attribute name and node. A key without a node refers only to the
/// attribute's `AttributeSettings`.
pub(super) type Key = (String, Option<NodeName>);

/// Updates not yet sent to a peer.
#[derive(Debug, Default)]
struct Outbox {
    keys: BTreeSet<Key>,
    wants_values: bool,
    refresh: bool,
    /// The message in flight.
    sending: Option<Message>,
    retry_at: Option<Mono>,
}

impl Outbox {
    fn is_empty(&self) -> bool {
        self.keys.is_empty() && !self.wants_values && !self.refresh
    }
}

/// A client request awaiting its response.
#[derive(Debug)]
struct PendingClientRequest {
    ticket: Ticket,
    keys: Vec<Key>,
    wait: AckMode,
    until: Mono,
}

/// The attribute manager.
#[derive(Debug)]
pub struct AttributeManager {
    pub(super) me: NodeId,
    name: NodeName,
    incarnation: u64,
    clock: u64,
    pub(super) attributes: BTreeMap<String, Attribute>,
    members: BTreeMap<NodeId, NodeName>,
    /// Witnesses, which have no entry in the status section. They still receive all updates,
    /// because a witness may become the writer.
    witnesses: BTreeSet<NodeId>,
    online: BTreeSet<NodeId>,
    /// Incarnation last reported by each peer.
    incarnations: BTreeMap<NodeId, u64>,
    /// The incarnation of each peer that a later one has replaced.
    replaced: BTreeMap<NodeId, u64>,
    /// Boot id of each online peer, as the CIB last showed it.
    boots: BTreeMap<NodeId, String>,
    outboxes: BTreeMap<NodeId, Outbox>,
    /// Incarnation and last fencing time of each remote node.
    remotes: BTreeMap<NodeName, (String, String)>,
    waiting: Vec<PendingClientRequest>,
    /// Attributes that this node sets on itself once it has joined.
    initial_attributes: Vec<(String, String)>,
    /// Direct CIB writes in flight, with the waiting client and the attribute name.
    direct_writes: BTreeMap<WriteId, (Ticket, String)>,
    pub(super) cib: Cib,
    pub(super) cib_values: CibAttributeCache,
    pub(super) writer: Writer,
}

/// Interval between send attempts to a peer, in milliseconds.
const RESEND_INTERVAL_MS: u64 = 500;

/// Maximum wait before responding to a client, even if the CIB write is pending, in milliseconds.
const RESPONSE_TIMEOUT_MS: u64 = 10_000;

/// Maximum cells per message; the rest go in the next one.
const MAX_CELLS_PER_MESSAGE: usize = 2_000;

impl AttributeManager {
    /// Creates an empty attribute manager.
    pub fn new(me: NodeId, name: NodeName, now: CurrentTime) -> Self {
        Self {
            me,
            name: name.clone(),
            incarnation: now.wall_ms,
            clock: now.wall_ms,
            attributes: BTreeMap::new(),
            members: BTreeMap::from([(me, name)]),
            witnesses: BTreeSet::new(),
            online: BTreeSet::from([me]),
            incarnations: BTreeMap::new(),
            replaced: BTreeMap::new(),
            boots: BTreeMap::new(),
            outboxes: BTreeMap::new(),
            remotes: BTreeMap::new(),
            waiting: Vec::new(),
            initial_attributes: Vec::new(),
            direct_writes: BTreeMap::new(),
            cib: Cib::empty(),
            cib_values: CibAttributeCache::default(),
            writer: Writer::default(),
        }
    }

    /// Adds an attribute to set once this node has joined. Setting it earlier would add the node to
    /// the status section prematurely.
    #[must_use]
    pub fn with_attribute_on_join(mut self, name: &str, value: &str) -> Self {
        self.initial_attributes
            .push((name.to_owned(), value.to_owned()));
        self
    }

    /// Returns the next timer deadline.
    pub fn next_wake(&self) -> Option<Mono> {
        let dues = self.attributes.values().filter_map(|a| a.due);
        let sends = self.outboxes.values().filter_map(|o| o.retry_at);
        let waits = self.waiting.iter().map(|w| w.until);
        dues.chain(sends)
            .chain(waits)
            .chain(self.writer.next_wake())
            .min()
    }

    /// Handles one event.
    pub fn step(&mut self, now: CurrentTime, event: Event, effects: &mut Vec<Effect>) {
        self.clock = self.clock.max(now.wall_ms);
        match event {
            Event::Request(ticket, request) => self.on_request(now, ticket, request, effects),
            Event::Message(from, message) => self.on_peer_message(now, from, message),
            Event::Sent(to, delivered) => self.on_sent(now, to, delivered),
            Event::Cib(cib) => {
                let before = std::mem::replace(&mut self.cib, cib);
                self.cib_values.refresh(&self.cib);
                if !crate::lifecycle::has_same_membership(&before, &self.cib) {
                    self.reconcile_remote_nodes(now);
                    self.reconcile_online_nodes();
                }
                self.publish_own_attributes(now);
            }
            Event::Members { nodes, witnesses } => {
                self.members = nodes;
                self.witnesses = witnesses;
                self.members.insert(self.me, self.name.clone());
                self.reconcile_online_nodes();
            }
            Event::Writer(is_writer) => {
                if is_writer && !self.writer.is_writer {
                    // This node has just become the writer. Changes that were waiting for the
                    // previous writer are written now, without further dampening.
                    self.clear_dampening_timers();
                }
                self.writer.is_writer = is_writer;
            }
            Event::Written(id, result) => match self.direct_writes.remove(&id) {
                Some((ticket, name)) => {
                    let response = match result {
                        Ok(()) => AttributeResponse::Done,
                        Err(reason) => AttributeResponse::Refused(AttributeRejection::Unwritten {
                            name,
                            why: reason,
                        }),
                    };
                    effects.push(Effect::Respond(ticket, response));
                }
                None => self.on_written(now.mono, id, result, effects),
            },
            Event::Tick => {}
        }
        for attribute in self.attributes.values_mut() {
            attribute.due = attribute.due.filter(|due| *due > now.mono);
        }
        self.write(now.mono, effects);
        self.send(now.mono, effects);
        self.respond_to_pending(now.mono, effects);
    }

    pub(super) fn clear_dampening_timers(&mut self) {
        for attribute in self.attributes.values_mut() {
            attribute.due = None;
        }
    }

    fn next_stamp(&mut self) -> LogicalTimestamp {
        self.clock += 1;
        LogicalTimestamp(self.clock, self.me)
    }

    fn publish_own_attributes(&mut self, now: CurrentTime) {
        if self.initial_attributes.is_empty() {
            return;
        }
        let me = self.me.to_string();
        let mut states = NodeState::all(&self.cib).into_iter();
        if !states.any(|state| !state.remote && state.id == me && state.is_active()) {
            return;
        }
        let host = self.name.clone();
        for (name, value) in std::mem::take(&mut self.initial_attributes) {
            self.ensure_attribute(&name, AttributeSettings::default());
            let stamp = self.next_stamp();
            self.change_value(now, &name, &host, Some(value), stamp);
        }
    }

    // Requests.

    fn on_request(
        &mut self,
        now: CurrentTime,
        ticket: Ticket,
        request: Request,
        effects: &mut Vec<Effect>,
    ) {
        let response = match request {
            Request::Query { name, node, all } => self.query(&name, node, all),
            Request::Refresh => {
                self.clear_dampening_timers();
                for outbox in self.outboxes.values_mut() {
                    outbox.refresh = true;
                }
                AttributeResponse::Done
            }
            Request::Forget { node } => {
                let names = self.names_of(&node);
                let stamp = self.next_stamp();
                for name in names {
                    self.change_value(now, &name, &node, None, stamp);
                }
                AttributeResponse::Done
            }
            Request::Dampen {
                which: selector,
                dampening_ms,
            } => match self.matching_names(&selector) {
                Err(rejection) => AttributeResponse::Refused(rejection),
                Ok(names) => {
                    for name in names {
                        self.set_dampening(&name, dampening_ms);
                    }
                    AttributeResponse::Done
                }
            },
            update @ Request::Update { .. } => {
                return self.update(now, ticket, update, effects);
            }
        };
        effects.push(Effect::Respond(ticket, response));
    }

    fn query(&self, name: &str, node: Option<NodeName>, all: bool) -> AttributeResponse {
        let existing = self.attributes.get(name);
        let host = self.resolve_host(node);
        let hosts: BTreeSet<&NodeName> = existing
            .into_iter()
            .flat_map(|a| a.values.keys())
            .chain(self.cib_values.hosts_of(name))
            .filter(|h| all || **h == host)
            .collect();
        // Prefer the in-memory value, which is at least as new as the one in the CIB.
        let value = |host: &NodeName| {
            let held = existing.and_then(|a| a.values.get(host));
            held.map(|(value, _)| value.clone().unwrap_or_default())
                .or_else(|| self.cib_values.get(name, host).map(str::to_owned))
        };
        let values: Vec<_> = hosts
            .into_iter()
            .filter_map(|host| Some((host.clone(), value(host)?)))
            .collect();
        if values.is_empty() {
            return AttributeResponse::Refused(AttributeRejection::Unknown(name.into()));
        }
        AttributeResponse::Values(values)
    }

    fn update(
        &mut self,
        now: CurrentTime,
        ticket: Ticket,
        request: Request,
        effects: &mut Vec<Effect>,
    ) {
        let Request::Update {
            which: selector,
            node,
            value,
            dampening_ms,
            both,
            set_id,
            private,
            wait,
        } = request
        else {
            return;
        };
        let host = self.resolve_host(node);
        let Some(identity) = self.cib_location(&host) else {
            let refused = AttributeResponse::Refused(AttributeRejection::UnknownNode(host));
            return effects.push(Effect::Respond(ticket, refused));
        };
        let names = match (&selector, self.matching_names(&selector)) {
            (_, Ok(names)) => names,
            (AttributeSelector::Name(name), Err(_)) => vec![name.clone()],
            (AttributeSelector::Pattern(_), Err(rejection)) => {
                return effects.push(Effect::Respond(
                    ticket,
                    AttributeResponse::Refused(rejection),
                ));
            }
        };
        let mut keys = Vec::new();
        let mut commands = Vec::new();
        for name in &names {
            if !private && !self.is_held_in_memory(name, &identity) {
                for mut command in
                    self.set_commands(&identity, set_id.as_deref(), name, value.as_deref())
                {
                    // `value++` is evaluated when the write is applied.
                    command.flags.score = true;
                    command.flags.from_zero = true;
                    commands.push(command);
                }
                continue;
            }
            let new = AttributeSettings {
                private,
                dampening_ms: dampening_ms.unwrap_or(0),
                set_id: set_id.clone(),
                stamp: LogicalTimestamp::default(),
            };
            self.ensure_attribute(name, new);
            if let (true, Some(ms)) = (both, dampening_ms) {
                self.set_dampening(name, ms);
            }
            let old = self.value_of(name, &host);
            let new = value.as_deref().map(|v| compute_value(v, old.as_deref()));
            let existing = self.attributes.get(name.as_str());
            let held = existing.is_some_and(|a| a.values.contains_key(&host));
            if !held || !values_equal(old.as_deref(), new.as_deref()) {
                let stamp = self.next_stamp();
                self.change_value(now, name, &host, new, stamp);
            }
            keys.push((name.clone(), Some(host.clone())));
        }
        if !commands.is_empty() {
            let id = self.writer.next_id();
            let name = names.first().cloned().unwrap_or_default();
            self.direct_writes.insert(id, (ticket, name));
            let command = crate::cib::Command::transaction(commands);
            return effects.push(Effect::Write(id, command));
        }
        if wait == AckMode::Local {
            return effects.push(Effect::Respond(ticket, AttributeResponse::Done));
        }
        self.waiting.push(PendingClientRequest {
            ticket,
            keys,
            wait,
            until: now.mono.plus(RESPONSE_TIMEOUT_MS),
        });
    }

    /// Whether the value is held in memory. Two kinds of values exist only in the CIB: those that
    /// other components update there directly, which the writer would revert, and the values of
    /// offline nodes.
    fn is_held_in_memory(&self, name: &str, identity: &NodeIdentity) -> bool {
        let is_updated_directly = match name {
            "shutdown" => !identity.remote,
            "#node-unfenced" | "#digests-all" | "#digests-secure" => true,
            _ => name.starts_with("fail-count-") || name.starts_with("last-failure-"),
        };
        if is_updated_directly {
            return false;
        }
        let member = self.member_id(&identity.name);
        member.is_none_or(|id| self.online.contains(&id))
    }

    /// Resolves the target node to its canonical name.
    fn resolve_host(&self, node: Option<NodeName>) -> NodeName {
        let Some(node) = node.filter(|n| !matches!(n.as_str(), "" | "auto" | "localhost")) else {
            return self.name.clone();
        };
        let member = self.members.values().find(|m| is_same_node(m, &node));
        member.cloned().unwrap_or(node)
    }

    fn member_id(&self, host: &NodeName) -> Option<NodeId> {
        let found = self
            .members
            .iter()
            .find(|(_, name)| is_same_node(name, host));
        found.map(|(id, _)| *id)
    }

    /// Returns the CIB location of a node's values, or `None` for an unknown node.
    pub(super) fn cib_location(&self, host: &NodeName) -> Option<NodeIdentity> {
        if let Some(id) = self.member_id(host) {
            return Some(NodeIdentity::new(id, host.clone()));
        }
        let root = self.cib.root();
        // An entry of a former member must not pass for a remote node: a second `node_state` with
        // its name would hide the node's history once it joins again.
        let has_name = |e: &crate::xml::Element| e.get("uname") == Some(host.as_str());
        let names_node = |e: &crate::xml::Element| match e.tag() {
            "node" => e.get("type") == Some("remote") && has_name(e),
            "node_state" => e.get("remote_node") == Some("true") && has_name(e),
            "primitive" => e.get("type") == Some("remote") && e.id() == Some(host.as_str()),
            "nvpair" => {
                e.get("name") == Some("remote-node") && e.get("value") == Some(host.as_str())
            }
            _ => false,
        };
        root.descendants().any(names_node).then(|| NodeIdentity {
            id: host.to_string(),
            name: host.clone(),
            remote: true,
        })
    }

    fn matching_names(
        &self,
        selector: &AttributeSelector,
    ) -> Result<Vec<String>, AttributeRejection> {
        let names = self.attributes.keys();
        match selector {
            AttributeSelector::Name(name) => match self.attributes.contains_key(name) {
                true => Ok(vec![name.clone()]),
                false => Err(AttributeRejection::Unknown(name.clone())),
            },
            AttributeSelector::Pattern(pattern) => {
                let regex =
                    regex::Regex::new(pattern).map_err(|e| AttributeRejection::Pattern {
                        pattern: pattern.clone(),
                        why: e.to_string(),
                    })?;
                let names: BTreeSet<&str> = names
                    .map(String::as_str)
                    .chain(self.cib_values.names())
                    .collect();
                let matching = names.into_iter().filter(|name| regex.is_match(name));
                Ok(matching.map(str::to_owned).collect())
            }
        }
    }

    fn names_of(&self, host: &NodeName) -> Vec<String> {
        let held = self.attributes.iter();
        held.filter(|(_, a)| a.values.contains_key(host))
            .map(|(name, _)| name.clone())
            .collect()
    }

    /// Returns the effective value: from memory, or else from the CIB.
    fn value_of(&self, name: &str, host: &NodeName) -> Option<String> {
        let held = self.attributes.get(name).and_then(|a| a.values.get(host));
        match held {
            Some((value, _)) => value.clone(),
            None => self.cib_values.get(name, host).map(str::to_owned),
        }
    }

    // Changes.

    fn ensure_attribute(&mut self, name: &str, mut kind: AttributeSettings) {
        if self.attributes.contains_key(name) {
            return;
        }
        kind.stamp = self.next_stamp();
        let attribute = Attribute {
            kind,
            ..Attribute::default()
        };
        self.attributes.insert(name.to_owned(), attribute);
    }

    /// Changes the dampening, which also flushes pending values. // rules/cluster §15.3
    fn set_dampening(&mut self, name: &str, dampening_ms: u64) {
        let stamp = self.next_stamp();
        let Some(attribute) = self.attributes.get_mut(name) else {
            return;
        };
        if attribute.kind.dampening_ms == dampening_ms {
            return;
        }
        attribute.kind.dampening_ms = dampening_ms;
        attribute.kind.stamp = stamp;
        attribute.due = None;
        self.queue_for_peers((name.to_owned(), None));
    }

    fn change_value(
        &mut self,
        now: CurrentTime,
        name: &str,
        host: &NodeName,
        value: Option<String>,
        stamp: LogicalTimestamp,
    ) {
        self.store_value(now, name, host, value, stamp);
        self.queue_for_peers((name.to_owned(), Some(host.clone())));
    }

    fn store_value(
        &mut self,
        now: CurrentTime,
        name: &str,
        host: &NodeName,
        value: Option<String>,
        stamp: LogicalTimestamp,
    ) {
        let Some(attribute) = self.attributes.get_mut(name) else {
            return;
        };
        attribute.values.insert(host.clone(), (value, stamp));
        let dampening_ms = attribute.kind.dampening_ms;
        attribute.due = (dampening_ms > 0).then(|| now.mono.plus(dampening_ms));
    }

    // Replication between nodes.

    fn queue_for_peers(&mut self, key: Key) {
        for outbox in self.outboxes.values_mut() {
            outbox.keys.insert(key.clone());
        }
    }

    /// Returns the keys that this node must send: its own values and those of nodes without an
    /// attribute manager.
    fn own_keys(&self) -> BTreeSet<Key> {
        let mut keys = BTreeSet::new();
        for (name, attribute) in &self.attributes {
            let hosts = attribute
                .values
                .keys()
                .filter(|host| **host == self.name || self.member_id(host).is_none());
            keys.extend(hosts.map(|host| (name.clone(), Some(host.clone()))));
        }
        keys
    }

    /// Syncs with nodes that joined and drops the values of nodes that left. // rules/cluster §15.5
    fn reconcile_online_nodes(&mut self) {
        let active: BTreeSet<String> = NodeState::all(&self.cib)
            .into_iter()
            .filter(|state| !state.remote && state.is_active())
            .map(|state| state.id)
            .chain(fenced_dc(&self.cib).map(str::to_owned))
            .collect();
        let is_online = |id: &NodeId| {
            *id == self.me || self.witnesses.contains(id) || active.contains(&id.to_string())
        };
        let now: BTreeSet<NodeId> = self.members.keys().copied().filter(is_online).collect();
        let mut joined: Vec<NodeId> = now.difference(&self.online).copied().collect();
        let mut left: Vec<NodeId> = self.online.difference(&now).copied().collect();
        // A node that reboots within the loss timeout never leaves. Its join deletes its values in
        // the CIB, and the writer must not put them back.
        let rebooted = self.update_boots(&now);
        left.extend(&rebooted);
        joined.extend(&rebooted);
        self.online = now;
        for id in left {
            self.outboxes.remove(&id);
            if let Some(name) = self.members.get(&id).cloned() {
                self.drop_values(&name);
            }
        }
        for id in joined {
            if id == self.me {
                continue;
            }
            let keys = self.own_keys();
            let outbox = self.outboxes.entry(id).or_default();
            outbox.keys.extend(keys);
            outbox.wants_values = true;
        }
    }

    /// Records the boot ids of the online peers. Returns the peers whose boot id has changed.
    fn update_boots(&mut self, online: &BTreeSet<NodeId>) -> Vec<NodeId> {
        let boot_of = |id: &NodeId| {
            let state = self
                .cib
                .status()?
                .child_by_id("node_state", &id.to_string());
            let boot = state?.get(BOOT_ID_ATTRIBUTE).filter(|it| !it.is_empty())?;
            Some((*id, boot.to_owned()))
        };
        let peers = online.iter().filter(|id| **id != self.me);
        let before = std::mem::replace(&mut self.boots, peers.filter_map(boot_of).collect());
        let has_changed =
            |(id, old): &(NodeId, String)| self.boots.get(id).is_some_and(|current| current != old);
        let rebooted = before.into_iter().filter(has_changed);
        rebooted.map(|(id, _)| id).collect()
    }

    /// Clears the values of remote nodes that were fenced or have a new incarnation. They have no
    /// attribute manager, so the writer does this for them. // rules/cluster §15.5
    fn reconcile_remote_nodes(&mut self, now: CurrentTime) {
        let states = self.cib.status().into_iter();
        let states = states.flat_map(|status| status.children_named("node_state"));
        let incarnations: BTreeMap<NodeName, (String, String)> = states
            .filter(|state| state.get("remote_node") == Some("true"))
            .filter_map(|state| {
                let text = |name| state.get(name).unwrap_or_default().to_owned();
                let name = NodeName::from(state.get("uname")?);
                Some((name, (text("incarnation"), text("node_fenced"))))
            })
            .collect();
        let ended = |name: &NodeName, previous: &(String, String)| {
            let now = incarnations.get(name);
            now.is_none_or(|(incarnation, fenced)| {
                *incarnation != previous.0
                    || (*fenced != previous.1 && !matches!(fenced.as_str(), "" | "0"))
            })
        };
        let before = std::mem::take(&mut self.remotes);
        let ended: Vec<NodeName> = before
            .iter()
            .filter(|(name, previous)| ended(name, previous))
            .map(|(name, _)| name.clone())
            .collect();
        self.remotes = incarnations;
        if !self.writer.is_writer {
            return;
        }
        for host in ended {
            let stamp = self.next_stamp();
            for name in self.names_of(&host) {
                self.change_value(now, &name, &host, None, stamp);
            }
        }
    }

    fn drop_values(&mut self, host: &NodeName) {
        for attribute in self.attributes.values_mut() {
            attribute.values.remove(host);
        }
    }

    fn on_peer_message(&mut self, now: CurrentTime, from: NodeId, message: Message) {
        if self.replaced.get(&from) == Some(&message.born) {
            return;
        }
        // First message from a new incarnation: drop the values of the previous one.
        if let Some(previous) = self.incarnations.insert(from, message.born)
            && previous != message.born
            && let Some(name) = self.members.get(&from).cloned()
        {
            self.drop_values(&name);
            if previous < message.born {
                self.replaced.insert(from, previous);
            } else if let Some(outbox) = self.outboxes.get_mut(&from) {
                // Either the message is delayed or the peer's clock was set back. The running
                // incarnation's response settles that.
                outbox.wants_values = true;
            }
        }
        // A peer that is not yet known to be online gets this node's values later, when it comes
        // online.
        if message.want && self.online.contains(&from) {
            let keys = self.own_keys();
            self.outboxes.entry(from).or_default().keys.extend(keys);
        }
        if message.refresh {
            self.clear_dampening_timers();
        }
        for cell in message.cells {
            self.merge(now, cell);
        }
    }

    fn merge(&mut self, now: CurrentTime, cell: AttributeCell) {
        self.clock = self.clock.max(cell.stamp.0).max(cell.kind.stamp.0);
        let attribute = self.attributes.entry(cell.name.clone()).or_default();
        if cell.kind.stamp > attribute.kind.stamp {
            if cell.kind.dampening_ms != attribute.kind.dampening_ms {
                attribute.due = None;
            }
            attribute.kind = cell.kind;
        }
        let Some(host) = cell.host else { return };
        let existing = attribute.values.get(&host);
        if existing.is_none_or(|(_, stamp)| *stamp < cell.stamp) {
            let changed = existing.is_none_or(|(value, _)| *value != cell.value);
            if changed {
                self.store_value(now, &cell.name, &host, cell.value, cell.stamp);
            } else {
                attribute.values.insert(host, (cell.value, cell.stamp));
            }
        }
    }

    fn cell(&self, (name, host): &Key) -> Option<AttributeCell> {
        let attribute = self.attributes.get(name)?;
        let (value, stamp) = match host {
            Some(host) => attribute.values.get(host)?.clone(),
            None => (None, LogicalTimestamp::default()),
        };
        Some(AttributeCell {
            name: name.clone(),
            kind: attribute.kind.clone(),
            host: host.clone(),
            value,
            stamp,
        })
    }

    fn send(&mut self, now: Mono, effects: &mut Vec<Effect>) {
        let mut outboxes = std::mem::take(&mut self.outboxes);
        for (to, outbox) in &mut outboxes {
            let is_backing_off = outbox.retry_at.is_some_and(|at| at > now);
            if outbox.sending.is_some() || outbox.is_empty() || is_backing_off {
                continue;
            }
            let keys: Vec<Key> = outbox
                .keys
                .iter()
                .take(MAX_CELLS_PER_MESSAGE)
                .cloned()
                .collect();
            for key in &keys {
                outbox.keys.remove(key);
            }
            let message = Message {
                born: self.incarnation,
                want: std::mem::take(&mut outbox.wants_values),
                refresh: std::mem::take(&mut outbox.refresh),
                cells: keys.iter().filter_map(|key| self.cell(key)).collect(),
            };
            outbox.retry_at = None;
            outbox.sending = Some(message.clone());
            effects.push(Effect::Send(*to, message));
        }
        self.outboxes = outboxes;
    }

    fn on_sent(&mut self, now: CurrentTime, to: NodeId, delivered: bool) {
        let Some(outbox) = self.outboxes.get_mut(&to) else {
            return;
        };
        let Some(message) = outbox.sending.take() else {
            return;
        };
        if delivered {
            return;
        }
        outbox.wants_values |= message.want;
        outbox.refresh |= message.refresh;
        let keys = message.cells.into_iter().map(|c| (c.name, c.host));
        outbox.keys.extend(keys);
        outbox.retry_at = Some(now.mono.plus(RESEND_INTERVAL_MS));
    }

    // Waiting clients.

    fn respond_to_pending(&mut self, now: Mono, effects: &mut Vec<Effect>) {
        let waiting = std::mem::take(&mut self.waiting);
        for request in waiting {
            let done = request.keys.iter().all(|key| match request.wait {
                AckMode::Local => true,
                AckMode::Written => self.is_settled(key, now),
                AckMode::Cluster => self.is_replicated(key),
            });
            if done || request.until <= now {
                effects.push(Effect::Respond(request.ticket, AttributeResponse::Done));
            } else {
                self.waiting.push(request);
            }
        }
    }

    /// Whether there is no CIB write to wait for: the value is already in the CIB, or will not be
    /// written soon.
    fn is_settled(&self, (name, host): &Key, now: Mono) -> bool {
        let (Some(attribute), Some(host)) = (self.attributes.get(name), host) else {
            return true;
        };
        let Some((value, _)) = attribute.values.get(host) else {
            return true;
        };
        attribute.kind.private
            || attribute.kind.dampening_ms > 0
            || attribute.due.is_some_and(|due| due > now)
            || values_equal(self.cib_values.get(name, host), value.as_deref())
    }

    fn is_replicated(&self, key: &Key) -> bool {
        self.outboxes.values().all(|outbox| {
            let in_flight = outbox.sending.iter().flat_map(|m| &m.cells);
            !outbox.keys.contains(key)
                && !in_flight
                    .into_iter()
                    .any(|c| c.name == key.0 && c.host == key.1)
        })
    }
}

fn is_same_node(a: &NodeName, b: &NodeName) -> bool {
    a.as_str().eq_ignore_ascii_case(b.as_str())
}

/// Returns the ID of the DC if fabric fencing keeps it offline until it reboots. It is still the
/// writer, so it needs the other nodes' values.
fn fenced_dc(cib: &Cib) -> Option<&str> {
    let id = cib.root().get("dc-uuid")?;
    let state = cib.status()?.child_by_id("node_state", id)?;
    (state.get(FENCED_BOOT_ID_ATTRIBUTE)? == state.get(BOOT_ID_ATTRIBUTE)?).then_some(id)
}

#[cfg(test)]
mod tests;
