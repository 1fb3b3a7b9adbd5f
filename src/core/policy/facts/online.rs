//! Determines from the status section whether each node is online, pending, shutting down or
//! unclean, and which nodes must be fenced (rules/input §18).

use super::node::Node;
use super::options::QuorumPolicy;
use super::{Facts, Ticket};
use crate::cib::status::node_state::{CONNECTION_HOST, PROBE_ALL};
use crate::policy::causes::Cause;
use crate::policy::index::NodeIdx;
use crate::policy::nvtable::{NvTable, Str};
use crate::terms::{Role, Score, text};
use crate::xml::Element;

/// The first pass over the status section: tickets, and the state of cluster nodes. // rules/input §18.1
pub(super) fn first_pass(facts: &mut Facts, status: &Element, dc_uuid: Option<&str>) {
    for element in status.children() {
        match element.tag() {
            "tickets" => element
                .children_named("ticket_state")
                .for_each(|t| read_ticket(facts, t)),
            "node_state" => read_node_state(facts, element, dc_uuid),
            _ => {}
        }
    }
}

// Reads one `ticket_state`. rules/input §17
fn read_ticket(facts: &mut Facts, element: &Element) {
    let Some(id) = element.get("id") else { return };
    let state: NvTable = element
        .shared_attrs()
        .filter(|(name, _)| &***name != "id")
        .map(|(name, value)| (Str::clone(name), value.into()))
        .collect();
    let ticket = Ticket {
        granted: text::is_true(state.get("granted")),
        standby: text::is_true(state.get("standby")),
        last_granted: state
            .get("last-granted")
            .and_then(text::integer)
            .unwrap_or(-1),
        state,
    };
    facts.tickets.insert(id.into(), ticket);
}

fn read_node_state(facts: &mut Facts, element: &Element, dc_uuid: Option<&str>) {
    let Some(id) = element.get("id") else { return };
    let Some(at) = facts.find_node(id, element.get("uname")) else {
        return;
    };
    facts.nodes[at].probe_all = text::is_true(element.get(PROBE_ALL));
    if facts.nodes[at].pacemaker_remote {
        facts.nodes[at].fenced = text::at_least(element.get("node_fenced"), 0) != 0;
        return;
    }
    // A node in the status section gets its built-in attributes even if it has no transient
    // attributes.
    let none = Element::new("transient_attributes");
    let transient = element.child("transient_attributes").unwrap_or(&none);
    facts.add_node_attributes(at, transient, true, dc_uuid);
    let node = &mut facts.nodes[at];
    node.standby |= text::is_true(node.attributes.get("standby"));
    node.maintenance |= text::is_true(node.attributes.get("maintenance"));
    node.seen = true;
    node.unclean = false;
    let fields = NodeStateFields::read(element, node, facts.now_s);
    node.shutdown = fields.shutdown;
    node.expected_up = !fields.shutdown && fields.expected_member;
    let online = if facts.options.fencing_enabled {
        online_with_fencing(facts, at, &fields)
    } else {
        online_without_fencing(facts, at, &fields)
    };
    let node = &mut facts.nodes[at];
    node.online = online;
    if !online || node.shutdown {
        node.base_score = Score::MINUS_INFINITY;
    }
    if !facts.quorate && online && facts.options.no_quorum_policy == QuorumPolicy::Fence {
        let cause = Cause::Option("no-quorum-policy");
        facts.mark_for_fencing(at, "cluster does not have quorum", false, cause);
    }
}

/// The parsed fields of a `node_state`. // rules/input §18.2
struct NodeStateFields<'a> {
    /// Time since which the node has been a member; 0 if it is not one now, -1 if it never was.
    member_s: i64,
    online_s: i64,
    join: Option<&'a str>,
    expected: Option<&'a str>,
    expected_member: bool,
    shutdown: bool,
    terminate: bool,
}

impl<'a> NodeStateFields<'a> {
    fn read(element: &'a Element, node: &Node, now_s: i64) -> Self {
        let member_s = match element.get("in_ccm") {
            None => -1,
            Some(value) => match text::boolean(value) {
                Some(true) => now_s,
                Some(false) => 0,
                None => text::integer(value)
                    .filter(|&since| since >= 0)
                    .unwrap_or(-1),
            },
        };
        let online_s = match element.get("crmd") {
            None => 0,
            Some(value) if value.eq_ignore_ascii_case("offline") => 0,
            Some(value) if value.eq_ignore_ascii_case("online") => 1,
            Some(value) => text::integer(value)
                .filter(|&since| since >= 0)
                .unwrap_or(0),
        };
        let expected = element.get("expected");
        let terminate = node.attributes.get("terminate").is_some_and(|value| {
            text::boolean(value)
                .unwrap_or_else(|| text::integer(value).is_some_and(|since| since > 0))
        });
        Self {
            member_s,
            online_s,
            join: element.get("join"),
            expected,
            expected_member: equals_keyword(expected, "member"),
            shutdown: node
                .attributes
                .get("shutdown")
                .is_some_and(|value| value != "0"),
            terminate,
        }
    }
}

fn equals_keyword(given: Option<&str>, keyword: &str) -> bool {
    given.is_some_and(|given| given.eq_ignore_ascii_case(keyword))
}

// Whether a cluster node is online when fencing is disabled. rules/input §18.3
fn online_without_fencing(facts: &mut Facts, at: NodeIdx, fields: &NodeStateFields<'_>) -> bool {
    if fields.member_s > 0 && fields.online_s == 0 && facts.nodes[at].expected_up {
        mark_unclean(facts, at, "peer is unexpectedly down", false);
    }
    fields.member_s > 0 && fields.online_s > 0 && equals_keyword(fields.join, "member")
}

// Whether a cluster node is online when fencing is enabled. Also marks it pending or unclean; the
// first matching case applies. rules/input §18.3
fn online_with_fencing(facts: &mut Facts, at: NodeIdx, fields: &NodeStateFields<'_>) -> bool {
    let member = fields.member_s > 0;
    if fields.shutdown {
        return fields.online_s > 0;
    }
    if fields.member_s < 0 {
        mark_unclean(facts, at, "peer has not been seen by the cluster", false);
        return false;
    }
    let down = equals_keyword(fields.join, "down");
    if equals_keyword(fields.join, "banned") {
        mark_unclean(
            facts,
            at,
            "peer failed Pacemaker membership criteria",
            false,
        );
    } else if fields.terminate {
        let already_fenced = !member && fields.online_s <= 0 && down;
        if !already_fenced {
            mark_unclean(facts, at, "fencing was requested", false);
        }
    } else if fields.expected.is_none() || equals_keyword(fields.expected, "down") {
        if pending_too_long(facts, fields) {
            mark_unclean(
                facts,
                at,
                "peer pending timed out on joining the process group",
                false,
            );
        } else if member || fields.online_s > 0 {
            set_pending(&mut facts.nodes[at]);
        }
    } else if !member {
        mark_unclean(facts, at, "peer is no longer part of the cluster", true);
    } else if fields.online_s <= 0 {
        mark_unclean(facts, at, "peer process is no longer available", false);
    } else if equals_keyword(fields.join, "member") {
        // A full member; nothing to do.
    } else if equals_keyword(fields.join, "pending") || down {
        set_pending(&mut facts.nodes[at]);
    } else {
        mark_unclean(facts, at, "peer was in an unknown state", false);
    }
    member
}

fn mark_unclean(facts: &mut Facts, at: NodeIdx, reason: &'static str, priority_delay: bool) {
    facts.mark_for_fencing(at, reason, priority_delay, Cause::NodeState(reason));
}

fn set_pending(node: &mut Node) {
    node.standby = true;
    node.pending = true;
}

// Whether a member has exceeded `node-pending-timeout` without its daemon coming online.
// rules/input §18.4
fn pending_too_long(facts: &Facts, fields: &NodeStateFields<'_>) -> bool {
    let timeout_s = facts.options.node_pending_timeout_s;
    if timeout_s <= 0 || fields.member_s <= 0 || fields.online_s > 0 {
        return false;
    }
    let deadline_s = fields.member_s.saturating_add(timeout_s);
    facts.propose_recheck(deadline_s);
    facts.now_s >= deadline_s
}

/// Derives whether a remote or guest node is online from its connection. // rules/input §18.5
pub(super) fn determine_remote_online(facts: &mut Facts, at: NodeIdx) {
    let Some(connection) = facts.nodes[at].connection else {
        facts.nodes[at].online = false;
        return;
    };
    let connection_rsc = &facts.rscs[connection];
    let launcher = connection_rsc
        .launcher
        .map(|launcher| &facts.rscs[launcher]);
    let host = match (launcher, connection_rsc.active.as_slice()) {
        (Some(_), [only]) => Some(*only),
        _ => None,
    };
    let host_lost = host.is_some_and(|host| !facts.nodes[host].online && facts.nodes[host].unclean);
    let launcher_failed = launcher.is_some_and(|launcher| launcher.flags.failed);
    let launcher_stopped = launcher.is_some_and(|launcher| launcher.role == Role::Stopped);
    let node = &mut facts.nodes[at];
    if connection_rsc.role == Role::Started {
        node.online = true;
        if connection_rsc.next_role == Role::Stopped {
            node.shutdown = true;
        }
    }
    if launcher_failed {
        node.online = false;
        node.needs_reset = true;
    } else if connection_rsc.flags.failed {
        node.online = false;
    } else if connection_rsc.role == Role::Stopped || launcher_stopped {
        node.online = false;
        node.needs_reset = false;
    } else if host_lost {
        node.online = false;
        node.needs_reset = true;
    }
}

/// Whether a remote node's connection ended, without a stop or a failure, on a member that is in
/// maintenance. A restart of that member's daemon does this. // rules/input §18.6
fn ended_in_maintenance(facts: &Facts, at: NodeIdx, state: &Element) -> bool {
    let connection = facts.nodes[at].connection.map(|it| &facts.rscs[it]);
    let host = state
        .get(CONNECTION_HOST)
        .and_then(|name| facts.node_by_name(name));
    connection.is_some_and(|it| it.active.is_empty() && !it.flags.failed)
        && state.get("in_ccm").is_some_and(|since| since != "0")
        && host.is_some_and(|host| facts.nodes[host].maintenance)
}

/// Reads the attributes of a remote or guest node when its history is read. // rules/input §18.6
pub(super) fn read_remote_attributes(
    facts: &mut Facts,
    at: NodeIdx,
    element: &Element,
    dc_uuid: Option<&str>,
) {
    let node = &mut facts.nodes[at];
    node.maintenance_recorded = text::at_least(element.get("node_in_maintenance"), 0) != 0;
    if !node.needs_reset {
        node.unclean = false;
        node.seen = true;
    }
    // A node in the status section gets its built-in attributes even if it has no transient
    // attributes.
    let none = Element::new("transient_attributes");
    let transient = element.child("transient_attributes").unwrap_or(&none);
    facts.add_node_attributes(at, transient, true, dc_uuid);
    let remote = facts.is_remote(at);
    let unmanaged = facts.nodes[at]
        .connection
        .is_some_and(|connection| !facts.rscs[connection].flags.managed)
        || remote && ended_in_maintenance(facts, at, element);
    let fencing = facts.options.fencing_enabled;
    let node = &mut facts.nodes[at];
    node.shutdown |= node
        .attributes
        .get("shutdown")
        .is_some_and(|value| value != "0");
    node.standby |= text::is_true(node.attributes.get("standby"));
    node.maintenance |= text::is_true(node.attributes.get("maintenance")) || unmanaged;
    let probes = node.attributes.get("resource-discovery-enabled");
    if probes.is_some() && !text::is_true(probes) && (!remote || fencing) {
        node.probes_allowed = false;
    }
}
