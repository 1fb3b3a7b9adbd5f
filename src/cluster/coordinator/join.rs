//! Node membership: derives each `node_state` from the failure detector's view of the node. The
//! `node_state` is compared with that view on every step, so the same code handles a lost write, a
//! new coordinator and a flapping node.
//!
//! ```text
//!   peer state                fencing on            fencing off
//!   Alive, new incarnation    joins, history reset  the same
//!   Alive, same incarnation   rejoins               the same
//!   Suspect                   wait                  wait
//!   Silent                    lost: policy fences   wait
//!   Expired                   lost                  lost: it stopped its resources (proof: lease),
//!                                                   or was reset (proof: watchdog)
//! ```
//!
//! A node's lease-expiry policy says whether it stops its resources when its lease expires. The
//! coordinator uses the policy that the node reported when the lease was granted. It does not use
//! the current CIB options, because a frozen node does not read the CIB. The reported policy is
//! stored in the `node_state` for the next leader.

use crate::cib::config::members::{self, ExclusionReason};
use crate::cib::status::attribute;
use crate::cib::status::node_state::{BOOT_ID_ATTRIBUTE, CONNECTION, NodeIdentity, PROBE_ALL};
use crate::cib::{Cib, Command};
use crate::graph::{Action, NodeRef};
pub(super) use crate::lifecycle::has_requested_shutdown;
use crate::seeded::{Bug, seeded};
use crate::terms::Delegate;
use crate::terms::{Disks, LeaseExpiryPolicy, NodeId, NodeName};
use crate::xml::Element;

use super::minority;
use super::types::PeerLiveness;
use systole_protocol::node_state::SBD_DISKS_ATTRIBUTE;
pub use systole_protocol::node_state::watched_sbd_disks;

/// The desired membership state of a node's `node_state`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DesiredMembership {
    /// Online, with this incarnation.
    Online(u64),
    /// Offline.
    Offline,
    /// The state is uncertain: leave the entry unchanged.
    Undecided,
}

/// How the loss of a node is proven in this cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LossProof {
    /// The policy engine schedules fencing.
    Fencing,
    /// The node stops its resources when its lease expires.
    Lease,
    /// No proof: the node keeps running without quorum (`ignore`, `freeze`) and cannot be reset.
    Nothing,
}

/// Returns how node loss is proven under the given cluster options.
pub(super) fn cluster_loss_proof(fencing_enabled: bool, no_quorum_policy: &str) -> LossProof {
    if fencing_enabled {
        return LossProof::Fencing;
    }
    match no_quorum_policy {
        "ignore" | "freeze" => LossProof::Nothing,
        _ => LossProof::Lease,
    }
}

/// Returns the lease-expiry policy recorded in a `node_state`.
pub(super) fn recorded_expiry_policy(state: &Element) -> Option<LeaseExpiryPolicy> {
    Some(LeaseExpiryPolicy {
        lets_go: state.get("lets-go")? != "false",
        watchdog_ms: state.get("watchdog-ms")?.parse().ok()?,
        disks: watched_sbd_disks(state).map_or(Disks::NONE, |(_, disks)| disks),
    })
}

/// Whether a node can be relied on to stop its resources when its lease expires. This is false
/// after a clean shutdown, because the shutdown also stops the guard process that enforces the
/// lease.
pub(super) fn is_bound_by_lease(state: &Element) -> bool {
    state.get("lets-go") != Some("false") && state.get("expected") != Some("down")
}

/// The `node_state` attribute that holds the boot id at the node's last unfencing. Unlike
/// `#node-unfenced`, it survives a restart of the daemon, and attribute tools cannot delete it.
const UNFENCED_BOOT_ID_ATTRIBUTE: &str = "unfenced-boot-id";

/// Whether the node has been unfenced since it booted. If so, its fence devices cut off its storage
/// rather than its power. A stored CIB may have only the transient attribute.
pub(super) fn is_unfenced(state: &Element) -> bool {
    let unfenced_boot = state.get(UNFENCED_BOOT_ID_ATTRIBUTE);
    let attributes = state.child("transient_attributes").into_iter();
    let mut pairs = attributes.flat_map(Element::descendants);
    unfenced_boot.is_some() && unfenced_boot == state.get(BOOT_ID_ATTRIBUTE)
        || pairs.any(|it| it.get("name") == Some("#node-unfenced") && it.get("value") != Some("0"))
}

/// Returns how the loss of one node is proven. A lease proves nothing if the node did not promise
/// to stop its resources, or if it has been up and a quorum override has discarded its stop budgets.
pub(super) fn node_loss_proof(
    proof: LossProof,
    expiry_policy: Option<LeaseExpiryPolicy>,
    state: Option<&Element>,
) -> LossProof {
    let is_unknown =
        state.is_some_and(|it| crate::lifecycle::is_awaited(it) && !it.has("incarnation"));
    match proof {
        LossProof::Lease if expiry_policy.is_some_and(|policy| !policy.lets_go || is_unknown) => {
            LossProof::Nothing
        }
        proof => proof,
    }
}

/// Returns the desired membership state of a peer.
pub(super) fn desired_membership(
    peer: PeerLiveness,
    state: Option<&Element>,
    proof: LossProof,
    grace_elapsed: bool,
) -> DesiredMembership {
    let left_cleanly = state.is_none_or(|s| s.get("expected") == Some("down"));
    match peer {
        PeerLiveness::Alive { incarnation } => {
            let fenced_incarnation = state.and_then(|s| s.get("fenced-incarnation"));
            // This incarnation has been fenced; these are delayed heartbeats.
            if fenced_incarnation == Some(incarnation.to_string().as_str())
                && !seeded(Bug::CondemnForgotten)
            {
                DesiredMembership::Undecided
            } else {
                DesiredMembership::Online(incarnation)
            }
        }
        PeerLiveness::Suspect { .. } | PeerLiveness::Silent { .. } | PeerLiveness::Expired
            if left_cleanly =>
        {
            DesiredMembership::Offline
        }
        PeerLiveness::Suspect { .. } => DesiredMembership::Undecided,
        PeerLiveness::Silent { heard } if heard || grace_elapsed => match proof {
            LossProof::Fencing => DesiredMembership::Offline,
            LossProof::Lease | LossProof::Nothing => DesiredMembership::Undecided,
        },
        PeerLiveness::Silent { .. } => DesiredMembership::Undecided,
        PeerLiveness::Expired => match proof {
            LossProof::Fencing | LossProof::Lease => DesiredMembership::Offline,
            LossProof::Nothing => DesiredMembership::Undecided,
        },
    }
}

/// Whether the `node_state` already matches the desired state.
pub(super) fn matches_desired(
    desired: DesiredMembership,
    state: Option<&Element>,
    expiry_policy: Option<LeaseExpiryPolicy>,
) -> bool {
    let is_online = |s: &Element| {
        ["in_ccm", "crmd"]
            .iter()
            .all(|a| s.get(a).is_some_and(is_set))
            && s.get("join") == Some("member")
    };
    match desired {
        DesiredMembership::Undecided => true,
        DesiredMembership::Online(incarnation) => state.is_some_and(|s| {
            is_online(s)
                && s.get("incarnation") == Some(incarnation.to_string().as_str())
                && (s.get("expected") != Some("down") || has_requested_shutdown(s))
                && (expiry_policy.is_none() || expiry_policy == recorded_expiry_policy(s))
        }),
        DesiredMembership::Offline => state.is_none_or(|s| {
            !s.get("in_ccm").is_some_and(is_set) && !s.get("crmd").is_some_and(is_set)
        }),
    }
}

/// Whether an `in_ccm` or `crmd` value means online. Accepts both formats: a timestamp or 0, and
/// `true`/`online` or their opposites. // rules/cluster §8.3
fn is_set(value: &str) -> bool {
    matches!(value, "true" | "online") || value.parse::<i64>().is_ok_and(|n| n > 0)
}

/// Returns the commands that bring the `node_state` to the desired state.
pub(super) fn membership_commands(
    cib: &Cib,
    id: NodeId,
    name: &NodeName,
    desired: DesiredMembership,
    (expiry_policy, proof): (Option<LeaseExpiryPolicy>, Option<&str>),
    keeps_attributes: bool,
    now_s: i64,
) -> Option<Vec<Command>> {
    let mut state = Element::new("node_state")
        .with("id", id.to_string())
        .with("uname", name.as_str())
        .with("crm-debug-origin", "coordinator");
    let mut commands = Vec::new();
    match desired {
        DesiredMembership::Undecided => return None,
        DesiredMembership::Offline => {
            minority::mark_offline(&mut state);
            if let Some(proof) = proof {
                state.set("proof", proof);
            }
            // A node that awaits fencing keeps its attributes, because it may still return.
            let has_left = |old: &&Element| proof.is_some() || old.get("expected") == Some("down");
            if let Some(old) = state_of(cib, id).filter(has_left) {
                commands.extend(delete_attributes(old));
            }
        }
        DesiredMembership::Online(incarnation) => {
            let now = now_s.to_string();
            if !matches_desired(desired, state_of(cib, id), None) {
                for (name, value) in [
                    ("in_ccm", now.as_str()),
                    ("crmd", now.as_str()),
                    ("join", "member"),
                    ("expected", "member"),
                    ("incarnation", &incarnation.to_string()),
                ] {
                    state.set(name, value);
                }
            }
            if let Some(expiry_policy) = expiry_policy {
                state.set("lets-go", &expiry_policy.lets_go.to_string());
                state.set("watchdog-ms", &expiry_policy.watchdog_ms.to_string());
                let has_recorded_disks =
                    state_of(cib, id).is_some_and(|s| s.get(SBD_DISKS_ATTRIBUTE).is_some());
                if has_recorded_disks || !expiry_policy.disks.is_empty() {
                    state.set(
                        SBD_DISKS_ATTRIBUTE,
                        &format!("{incarnation}:{}", expiry_policy.disks),
                    );
                }
            }
            let recorded_incarnation = state_of(cib, id).and_then(|s| s.get("incarnation"));
            if recorded_incarnation != Some(incarnation.to_string().as_str())
                && !seeded(Bug::KeepOldHistory)
            {
                commands.extend(reset_commands(id, name, keeps_attributes));
                if recorded_incarnation.is_some() {
                    state.set(PROBE_ALL, "true");
                }
            }
        }
    }
    commands.push(Command::modify("status", state).or_create());
    Some(commands)
}

/// Returns the commands that clear the status of a previous incarnation, so that the node is probed
/// again. This applies even if startup probes are disabled, and even after fencing, because the
/// fencing may have been only a manual confirmation.
fn reset_commands(id: NodeId, name: &NodeName, keeps_attributes: bool) -> [Command; 2] {
    let id = id.to_string();
    let attributes = match keeps_attributes {
        // The previous incarnation's request may be in the log but not yet in the CIB.
        true => attribute::set(
            &NodeIdentity::new(&id, name.clone()),
            None,
            "shutdown",
            None,
        ),
        false => erase_status_element(&id, "transient_attributes"),
    };
    [erase_status_element(&id, "lrm"), attributes]
}

/// Returns the commands that delete the transient attributes of a node that has left, so that
/// agents on other nodes do not take them for its current state. `shutdown` stays: a delayed
/// heartbeat must not make an exiting node eligible for resources. `#node-unfenced` stays, so that
/// later fencing is known to leave the node running. // rules/cluster §15.5
fn delete_attributes(state: &Element) -> Vec<Command> {
    let (Some(id), Some(name)) = (state.id(), state.get("uname")) else {
        return Vec::new();
    };
    let node = NodeIdentity::new(id, NodeName::from(name));
    let pairs = state.children_named("transient_attributes");
    let pairs = pairs.flat_map(Element::descendants);
    pairs
        .filter_map(|pair| pair.get("name"))
        .filter(|name| !matches!(*name, "shutdown" | "#node-unfenced"))
        .map(|name| attribute::set(&node, None, name, None))
        .collect()
}

/// Returns the write that adds or corrects a member's `node` element, so that the policy engine
/// sees the member. Returns `None` if the element is already correct. Also returns `None` if it
/// conflicts with another node's element.
pub(super) fn node_entry_command(
    nodes: Option<&Element>,
    id: NodeId,
    name: &NodeName,
) -> Option<Command> {
    let id = id.to_string();
    let node = Element::new("node")
        .with("id", &id)
        .with("uname", name.as_str());
    let node = match members::exclusion_reason(nodes, &id, name.as_str())? {
        ExclusionReason::Missing | ExclusionReason::Renamed(_) => node,
        ExclusionReason::Type(_) => node.with("type", "member"),
        ExclusionReason::Behind(..) | ExclusionReason::Twice(_) => return None,
    };
    Some(Command::modify("nodes", node).or_create())
}

/// Returns the commands that delete the entries which have a member's name but no member's id, such
/// as those of the machine's earlier membership. The policy engine would take them for a lost node
/// and fence the member in its place. The entries of a configured remote node stay.
pub(super) fn conflicting_entry_commands(
    cib: &Cib,
    name: &NodeName,
    is_member: impl Fn(NodeId) -> bool,
) -> Vec<Command> {
    let conflicts = |entry: &&Element| {
        entry
            .get("uname")
            .is_some_and(|it| it.eq_ignore_ascii_case(name.as_str()))
            && !entry
                .id()
                .is_some_and(|id| id.parse().is_ok_and(|id| is_member(NodeId(id))))
            && entry.get("type") != Some("remote")
            && !super::remote::remote_node_names(cib).any(|it| entry.id() == Some(it))
    };
    let mut commands = Vec::new();
    for (section, tag) in [("nodes", "node"), ("status", "node_state")] {
        let entries = cib.section(section).into_iter();
        let entries = entries.flat_map(|it| it.children_named(tag));
        let ids = entries.filter(conflicts).filter_map(Element::id);
        commands.extend(ids.map(|id| Command::delete(section, Element::new(tag).with("id", id))));
    }
    commands
}

/// Returns the commands that delete a removed member's entries, if the CIB has any.
pub(super) fn removed_entry_commands(cib: &Cib, id: NodeId) -> impl Iterator<Item = Command> {
    let entries = [("nodes", "node"), ("status", "node_state")].into_iter();
    entries.filter_map(move |(section, tag)| {
        let id = cib
            .section(section)?
            .child_by_id(tag, &id.to_string())?
            .id()?;
        Some(Command::delete(section, Element::new(tag).with("id", id)))
    })
}

/// Whether the `node_state` records that the node's latest incarnation was fenced.
pub(super) fn is_known_dead(state: &Element) -> bool {
    let last = state.get("incarnation");
    last.is_some()
        && last == state.get("fenced-incarnation")
        && state.get("expected") == Some("down")
}

/// Returns the commands that record a node as fenced. They also store the fenced incarnation as the
/// node's latest incarnation. // rules/cluster §12.1
pub(super) fn fenced_commands(
    id: &str,
    name: &NodeName,
    incarnation: Option<u64>,
    delegate: &Delegate,
) -> Vec<Command> {
    let mut state = Element::new("node_state")
        .with("id", id)
        .with("uname", name.as_str())
        .with("crm-debug-origin", "fencing")
        .with("expected", "down")
        .with("proof", delegate.encode());
    minority::mark_offline(&mut state);
    if let Some(incarnation) = incarnation {
        state.set("incarnation", &incarnation.to_string());
        state.set("fenced-incarnation", &incarnation.to_string());
    }
    let mut commands: Vec<Command> = erase_node_status(id).collect();
    if seeded(Bug::FencedKeepsHistory) {
        commands.clear();
    }
    commands.push(Command::modify("status", state).or_create());
    commands
}

/// The attributes with the digests of the devices that have unfenced a node.
const UNFENCING_DIGESTS: [&str; 2] = ["#digests-all", "#digests-secure"];

/// Returns the commands that make the recorded unfencing of an action's target match no device.
pub(super) fn outdated_unfencing_commands(cib: &Cib, action: &Action) -> Vec<Command> {
    let was_unfenced = |node: &&NodeRef| state_by_id(cib, &node.uuid).is_some_and(is_unfenced);
    let Some(node) = action.node.as_ref().filter(was_unfenced) else {
        return Vec::new();
    };
    let identity = NodeIdentity {
        remote: is_remote(cib, &node.name),
        ..NodeIdentity::new(&node.uuid, node.name.clone())
    };
    let outdate = |name| attribute::set(&identity, None, name, Some("outdated"));
    UNFENCING_DIGESTS.map(outdate).into()
}

/// Returns the commands that record when a node was unfenced and by which devices. The attributes
/// last until the node leaves. // rules/cluster §12.1
pub(super) fn unfenced_commands(
    cib: &Cib,
    action: &Action,
    remote: bool,
    now_s: i64,
) -> Vec<Command> {
    let Some(node) = &action.node else {
        return Vec::new();
    };
    let identity = NodeIdentity {
        remote,
        ..NodeIdentity::new(&node.uuid, node.name.clone())
    };
    let since = Some(now_s.to_string());
    let digests = |name| action.meta(name).map(str::to_owned);
    let attributes = [
        ("#node-unfenced", since),
        (UNFENCING_DIGESTS[0], digests("digests_all")),
        (UNFENCING_DIGESTS[1], digests("digests_secure")),
    ];
    let attributes = attributes
        .iter()
        .filter_map(|(name, value)| Some((name, value.as_deref()?)));
    let boot = state_by_id(cib, &node.uuid).and_then(|state| state.get(BOOT_ID_ATTRIBUTE));
    let record_boot = boot.filter(|boot| !boot.is_empty()).map(|boot| {
        let state = Element::new("node_state").with("id", &*node.uuid);
        Command::modify("status", state.with(UNFENCED_BOOT_ID_ATTRIBUTE, boot))
    });
    attributes
        .map(|(name, value)| attribute::set(&identity, None, name, Some(value)))
        .chain(record_boot)
        .collect()
}

/// Like [`fenced_commands`], for a remote node. A remote node is not a cluster member, so the
/// policy engine checks its `node_fenced` attribute instead. The node that hosts its connection may
/// still have writes pending from before the fencing; those writes must not be applied afterwards.
/// // rules/input §18.1; ARCHITECTURE.md, promise 4
pub(super) fn remote_fenced_commands(
    name: &NodeName,
    delegate: &Delegate,
    now_s: i64,
) -> Vec<Command> {
    let state = remote_down_state(name)
        .with("node_fenced", now_s.to_string())
        .with("proof", delegate.encode());
    let mut commands = reset_state_commands(name, state);
    commands.push(super::ownership::release_all(name.as_str()));
    commands
}

/// Returns the commands that mark a guest node as down. In the graph, stopping the guest's
/// container counts as fencing the guest, so no fence agent runs. The guest's resources must not
/// appear active while the container stays stopped.
pub(super) fn guest_down_commands(name: &NodeName) -> Vec<Command> {
    reset_state_commands(name, remote_down_state(name))
}

fn remote_down_state(name: &NodeName) -> Element {
    Element::new("node_state")
        .with("id", name.as_str())
        .with("uname", name.as_str())
        .with("remote_node", "true")
        .with("crm-debug-origin", "fencing")
        .with("in_ccm", "0")
        .with("join", "down")
        .with("expected", "down")
        .with(CONNECTION, "")
}

fn reset_state_commands(name: &NodeName, state: Element) -> Vec<Command> {
    let mut commands: Vec<Command> = erase_node_status(name.as_str()).collect();
    commands.push(Command::modify("status", state).or_create());
    commands
}

/// Whether a remote or guest node with this name has ever been connected.
pub(super) fn is_remote(cib: &Cib, name: &NodeName) -> bool {
    state_by_id(cib, name.as_str()).is_some_and(|state| state.get("remote_node") == Some("true"))
}

/// Removes a node's resource history and transient attributes. Both elements carry the node's id,
/// so targeting the `status` section is enough and avoids searching the whole document.
fn erase_node_status(id: &str) -> impl Iterator<Item = Command> {
    ["lrm", "transient_attributes"]
        .into_iter()
        .map(move |part| erase_status_element(id, part))
}

fn erase_status_element(id: &str, part: &str) -> Command {
    Command::delete("status", Element::new(part).with("id", id))
}

/// Returns a node's `node_state` element.
pub fn state_of(cib: &Cib, id: NodeId) -> Option<&Element> {
    state_by_id(cib, &id.to_string())
}

pub(super) fn state_by_id<'a>(cib: &'a Cib, id: &str) -> Option<&'a Element> {
    cib.status()?
        .children()
        .find(|e| e.tag() == "node_state" && e.id() == Some(id))
}
