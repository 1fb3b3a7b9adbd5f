//! A node's `<node_state>`: membership, daemon status, join state and expected state.

use crate::{
    cib::{Cib, Command},
    terms::{NodeId, NodeName, text},
    xml::{Element, xpath::literal},
};

/// Attribute of a remote node's state that identifies the current connection. Once the attribute
/// changes or is removed, writes made for the node under the old connection are rejected.
pub const CONNECTION: &str = "connection";

/// Attribute of a remote node's state that names the member hosting its current or last connection.
pub const CONNECTION_HOST: &str = "connection_host";

/// An attribute that is set if a node's history was dropped while resources may have been active
/// there. The node is then probed for all resources, regardless of `enable-startup-probes`.
pub const PROBE_ALL: &str = "probe-all";

/// The `node_state` attribute that holds the node's boot id.
#[doc(hidden)]
pub const BOOT_ID_ATTRIBUTE: &str = "boot-id";

/// The `node_state` attribute that holds the boot id at the time of fabric fencing, which cuts a
/// node off from its storage but leaves it running.
#[doc(hidden)]
pub const FENCED_BOOT_ID_ATTRIBUTE: &str = "fenced-boot-id";
/// The attribute with the incarnation that an operator has asked to switch off.
#[doc(hidden)]
pub const OFF_INCARNATION_ATTRIBUTE: &str = "off-incarnation";

/// Returns the write that records a member whose daemon has never run as cleanly shut down.
#[doc(hidden)]
pub fn never_started_command(id: NodeId, name: &NodeName) -> Command {
    let state = Element::new("node_state")
        .with("id", id.to_string())
        .with("uname", name.as_str())
        .with("crm-debug-origin", "coordinator")
        .with("expected", "down")
        .with("in_ccm", "0")
        .with("crmd", "0")
        .with("join", "down");
    Command::modify("status", state).or_create()
}

/// Identifies a node by CIB id and name. For remote nodes, the id is the name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct NodeIdentity {
    /// `id` of the node and of its state.
    pub id: String,
    /// The node name (`uname`).
    pub name: NodeName,
    /// Whether it is a remote or guest node.
    pub remote: bool,
}

impl NodeIdentity {
    /// Creates the identifier of a cluster node.
    pub fn new(id: impl ToString, name: impl Into<NodeName>) -> Self {
        Self {
            id: id.to_string(),
            name: name.into(),
            remote: false,
        }
    }

    /// Returns a minimal `<node_state>` for this node, to be merged into the CIB.
    pub fn element(&self) -> Element {
        let element = Element::new("node_state")
            .with("id", &self.id)
            .with("uname", self.name.as_str())
            .with("crm-debug-origin", DEBUG_ORIGIN);
        if self.remote {
            element.with("remote_node", "true")
        } else {
            element
        }
    }

    /// Returns an XPath below this node's state, or to the state itself if `below` is empty.
    pub fn xpath(&self, below: &str) -> String {
        format!("/cib/status/node_state[@id={}]{below}", literal(&self.id))
    }
}

/// The value written to `crm-debug-origin`.
pub(super) const DEBUG_ORIGIN: &str = "systole";

/// A node's membership state. Times are Unix seconds, or 0 for false. // rules/cluster §8.3
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NodeState {
    /// The node id.
    pub id: String,
    /// The node name.
    pub name: String,
    /// When the node became a member; 0 if it is not one. The legacy value `true` is read as 1.
    pub in_ccm: Option<i64>,
    /// When the node's daemon came online; 0 if it is offline. The legacy value `online` is read
    /// as 1.
    pub crmd: Option<i64>,
    /// The join state: `member`, `down`, `pending`, ...
    pub join: Option<String>,
    /// The expected state: `member`, `down`, ...
    pub expected: Option<String>,
    /// Whether it is a remote or guest node.
    pub remote: bool,
}

impl NodeState {
    /// Reads a `<node_state>`.
    pub fn read(element: &Element) -> Self {
        let since = |name| {
            element.get(name).map(|value| match value {
                "online" => 1,
                "offline" => 0,
                value => match text::boolean(value) {
                    Some(yes) => i64::from(yes),
                    None => text::integer(value).unwrap_or(0),
                },
            })
        };
        let owned = |name| element.get(name).map(str::to_string);
        Self {
            id: owned("id").unwrap_or_default(),
            name: owned("uname").unwrap_or_default(),
            in_ccm: since("in_ccm"),
            crmd: since("crmd"),
            join: owned("join"),
            expected: owned("expected"),
            remote: text::is_true(element.get("remote_node")),
        }
    }

    /// The states of all nodes, in document order.
    pub fn all(cib: &Cib) -> Vec<NodeState> {
        let states = cib
            .status()
            .into_iter()
            .flat_map(|status| status.children());
        states
            .filter(|element| element.is("node_state"))
            .map(NodeState::read)
            .collect()
    }

    /// Whether the node is a member, its daemon is online, and it has joined.
    pub fn is_active(&self) -> bool {
        self.in_ccm.unwrap_or(0) > 0
            && self.crmd.unwrap_or(0) > 0
            && self.join.as_deref() == Some("member")
    }
}

/// An update to a node's state. Fields that are `None` are left unchanged.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct MembershipUpdate {
    /// When the node became a member, in Unix seconds; 0 if it is not one.
    pub in_ccm: Option<i64>,
    /// When the node's daemon came online, in Unix seconds; 0 if it is offline.
    pub crmd: Option<i64>,
    /// The join state: `member` or `down`.
    pub join: Option<&'static str>,
    /// The expected state: `member`, `down` or `pending`.
    pub expected: Option<&'static str>,
}

impl MembershipUpdate {
    /// The update for a node that has joined.
    pub fn joined(now_s: i64) -> Self {
        Self {
            in_ccm: Some(now_s),
            crmd: Some(now_s),
            join: Some("member"),
            expected: Some("member"),
        }
    }

    /// The update for a lost node. Its expected state is unchanged.
    pub fn lost() -> Self {
        Self {
            in_ccm: Some(0),
            crmd: Some(0),
            join: Some("down"),
            expected: None,
        }
    }

    /// The update for a node that shut down gracefully.
    pub fn left() -> Self {
        Self {
            expected: Some("down"),
            ..Self::lost()
        }
    }

    /// Returns the command that writes this update.
    pub fn command(&self, node: &NodeIdentity, now_s: i64) -> Command {
        let element = node
            .element()
            .with_some("in_ccm", self.in_ccm.map(|s| s.to_string()))
            .with_some("crmd", self.crmd.map(|s| s.to_string()))
            .with_some("join", self.join)
            .with_some("expected", self.expected);
        Command::modify("status", element).or_create().at(now_s)
    }
}

/// Records that a node was fenced: marks it down and expected down, and deletes its history and
/// transient attributes. // rules/cluster §12.1
pub fn fenced(node: &NodeIdentity, now_s: i64) -> Command {
    let mut element = node.element().with("join", "down").with("expected", "down");
    if node.remote {
        element.set("node_fenced", &now_s.to_string());
    } else {
        element.set("in_ccm", "0");
        element.set("crmd", "0");
    }
    Command::transaction(vec![
        Command::modify("status", element).or_create(),
        delete_history(node),
        super::attribute::delete_all(node),
    ])
    .at(now_s)
}

/// Deletes the node's operation history.
pub fn delete_history(node: &NodeIdentity) -> Command {
    Command::delete_xpath(&node.xpath("/lrm"))
}

/// Deletes the state of a node that was removed from the cluster.
pub fn remove(node: &NodeIdentity) -> Command {
    Command::delete_xpath(&node.xpath(""))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        cib::apply,
        xml::{Limits, parse},
    };

    #[test]
    fn legacy_and_current_values_are_parsed() {
        let read = |text: &str| NodeState::read(&parse(text, &Limits::CIB).unwrap());
        let old =
            read(r#"<node_state id="1" uname="a" in_ccm="true" crmd="online" join="member"/>"#);
        assert!(old.is_active());
        let new =
            read(r#"<node_state id="1" uname="a" in_ccm="1700000000" crmd="0" join="member"/>"#);
        assert_eq!((new.in_ccm, new.is_active()), (Some(1_700_000_000), false));
    }

    #[test]
    fn join_fencing_and_removal_update_the_state() {
        let node = NodeIdentity::new(1, "n1");
        let joined = apply(
            &Cib::empty(),
            &MembershipUpdate::joined(5).command(&node, 5),
        )
        .cib;
        assert!(NodeState::all(&joined)[0].is_active());
        let mut root = joined.into_root();
        let state = root.at_mut(&[1, 0]).unwrap();
        state.push(Element::new("lrm"));
        state.push(Element::new("transient_attributes"));
        let after_fencing = apply(&Cib::new(root), &fenced(&node, 9)).cib;
        assert_eq!(
            after_fencing.status().unwrap().to_string(),
            r#"<status><node_state id="1" uname="n1" crm-debug-origin="systole" in_ccm="0" crmd="0" join="down" expected="down"/></status>"#
        );
        assert_eq!(
            NodeState::all(&apply(&after_fencing, &remove(&node)).cib),
            []
        );
    }
}
