//! Drives each node's attribute manager, and checks that transient attributes are kept.

mod state;

pub(super) use self::state::Attributes;
use super::network::NetMessage;
use super::node::node_index;
use super::world::{DaemonEvent, World};
use crate::attributes::{AckMode, AttributeSelector, CurrentTime, Effect, Event, Request};
use crate::cib::Cib;
use crate::cib::status::node_state::NodeState;
use crate::xml::Element;
use crate::{coordinator, node};

/// The transient attribute that the operator sets. Its value is the node's boot number.
const MARKER_ATTRIBUTE: &str = "marker";

/// A message that is not acknowledged within this time counts as undelivered.
const SEND_TIMEOUT_MS: u64 = 1_500;

/// Returns the value of a transient attribute in a node's status entry.
pub(super) fn transient_value<'a>(state: &'a Element, name: &str) -> Option<&'a str> {
    let mut pairs = state.child("transient_attributes")?.descendants();
    pairs.find(|it| it.get("name") == Some(name))?.get("value")
}

impl World {
    pub(super) fn attribute_time(&self, n: usize) -> CurrentTime {
        CurrentTime {
            mono: self.nodes[n].local_time(self.now),
            wall_ms: self.wall_ms(n) as u64,
        }
    }

    pub(super) fn step_attributes(&mut self, n: usize, event: Event) {
        let (now, mut effects) = (self.attribute_time(n), Vec::new());
        let attributes = &mut self.nodes[n].daemon.attributes;
        attributes.manager.step(now, event, &mut effects);
        for effect in effects {
            match effect {
                Effect::Send(to, message) => {
                    let id = self.next_id();
                    self.nodes[n].daemon.attributes.sending.insert(id, to);
                    self.send(n, node_index(to), NetMessage::Attributes(id, message));
                    let timeout = DaemonEvent::AttributesTimeOut(id);
                    self.schedule_daemon_event(n, SEND_TIMEOUT_MS, timeout);
                }
                Effect::Write(id, command) => {
                    let command = self.with_origin(n, command, "attribute-manager");
                    let event = node::Event::Attributes(id, command);
                    self.schedule_daemon_event(n, 0, DaemonEvent::Node(event));
                }
                Effect::Respond(..) | Effect::Changed(_) => {}
            }
        }
    }

    pub(super) fn on_attributes_sent(&mut self, n: usize, id: u64, is_delivered: bool) {
        if let Some(to) = self.nodes[n].daemon.attributes.sending.remove(&id) {
            self.step_attributes(n, Event::Sent(to, is_delivered));
        }
    }

    /// Sets or deletes a transient attribute of a node, as a client on that node does.
    pub(super) fn set_attribute(&mut self, n: usize, name: &str, value: Option<String>) {
        let request = Request::Update {
            which: AttributeSelector::Name(name.into()),
            node: None,
            value,
            dampening_ms: None,
            both: false,
            set_id: None,
            private: false,
            wait: AckMode::Local,
        };
        let event = Event::Request(self.next_id(), request);
        self.schedule_daemon_event(n, 0, DaemonEvent::Attributes(event));
    }

    /// Changes an attribute on each node twice a second, as an agent that reports its lag does.
    pub(super) fn change_attributes(&mut self) {
        for n in 0..self.nodes.len() {
            if self.now.is_multiple_of(500) && self.nodes[n].is_running(self.now) {
                self.set_attribute(n, "lag", Some(self.now.to_string()));
            }
        }
    }

    /// Whether the CIB has the marker of this node's current boot.
    pub(super) fn has_marker(&self, cib: &Cib, n: usize) -> bool {
        let state = coordinator::state_of(cib, self.nodes[n].id);
        let value = state.and_then(|state| transient_value(state, MARKER_ATTRIBUTE));
        value.is_some_and(|value| value.parse() == Ok(self.nodes[n].boot))
    }

    pub(super) fn set_marker(&mut self, n: usize) {
        self.set_attribute(n, MARKER_ATTRIBUTE, Some(self.nodes[n].boot.to_string()));
    }

    /// S18: a node keeps its transient attributes until it reboots, leaves or is lost.
    pub(super) fn check_attributes(&mut self, before: &Cib, after: &Cib) {
        for (n, node) in self.nodes.iter().enumerate() {
            let is_online = |state: &Element| {
                NodeState::read(state).is_active()
                    && state.get("expected") != Some("down")
                    && state.get(coordinator::BOOT_ID_ATTRIBUTE) == Some(&node.boot.to_string())
            };
            if self.has_marker(before, n)
                && !self.has_marker(after, n)
                && [before, after]
                    .iter()
                    .all(|cib| coordinator::state_of(cib, node.id).is_some_and(is_online))
                && !self.checks.burst.is_disturbed(n)
            {
                let violation = format!("S18: {} loses its attributes at {}", node.name, self.now);
                return self.checks.record_violation(violation);
            }
        }
    }
}
