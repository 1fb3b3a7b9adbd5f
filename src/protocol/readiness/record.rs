//! Each node records its faults in its `node_state`, which earlier releases ignore.

use serde::{Deserialize, Serialize};

use crate::cib::{Cib, Command, status::node_state::NodeState};
use crate::rpc::{AdminRequest, Question, READINESS_CALL};
use crate::terms::NodeId;
use crate::xml::Element;

const ATTRIBUTE: &str = "readiness-faults";
/// Maximum length of a cause, which may be an agent's output.
const MAX_CAUSE_CHARS: usize = 300;

/// What a fault affects, and so what its subject is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FaultKind {
    /// Requests to or from a peer do not get through.
    Link,
    /// A port of a peer is closed.
    Port,
    /// A check of the node itself fails, such as `disk-full`.
    Host,
    /// A fence device does not work.
    Device,
    /// A resource's agent or program is not installed.
    Software,
    /// A resource lacks something else, such as a unit, a secret or an interface.
    Prerequisite,
    /// A resource's agent rejects its configuration.
    Validation,
    /// A resource would start, but not work as intended.
    Misconfigured,
    /// Another host has a resource's address.
    Conflict,
    /// A resource's unit runs where the cluster has not started it.
    StrayUnit,
    /// systemd starts a resource's unit at boot.
    EnabledUnit,
    /// A fence device does not list a node. That is harmless if another device does.
    NotTarget,
    /// An agent rejects a configuration with which it has started: its validation is too strict.
    Harmless,
    /// A kind that only a later release knows.
    #[serde(other)]
    Unknown,
}

impl FaultKind {
    /// Whether the subject is a resource that could not start on the node.
    pub fn prevents_start(self) -> bool {
        matches!(self, Self::Software | Self::Prerequisite | Self::Validation)
    }

    /// Whether only a run of an agent finds it.
    pub fn needs_agent(self) -> bool {
        matches!(
            self,
            Self::Device | Self::NotTarget | Self::Validation | Self::Harmless
        )
    }
}

/// A fault that one node has found.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Fault {
    /// What is affected.
    pub kind: FaultKind,
    /// The resource, device, peer or check.
    pub subject: String,
    /// The node that a device cannot fence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target: Option<String>,
    /// What is wrong, without secrets.
    pub cause: String,
}

impl Fault {
    /// Creates a fault whose cause fits on one line.
    pub fn new(kind: FaultKind, subject: &str, cause: &str) -> Self {
        let is_separator = |c: char| c.is_whitespace() || c.is_control() || c >= '\u{fffe}';
        let words: Vec<&str> = cause
            .split(is_separator)
            .filter(|it| !it.is_empty())
            .collect();
        Self {
            kind,
            subject: subject.to_owned(),
            target: None,
            cause: words.join(" ").chars().take(MAX_CAUSE_CHARS).collect(),
        }
    }

    /// Marks a rejection as harmless if the same one is known to be.
    pub fn discount<'a>(&mut self, known: impl IntoIterator<Item = &'a Fault>) {
        let is_same = |it: &Fault| {
            it.kind == FaultKind::Harmless && it.subject == self.subject && it.cause == self.cause
        };
        if self.kind == FaultKind::Validation && known.into_iter().any(is_same) {
            self.kind = FaultKind::Harmless;
        }
    }

    /// Identifies the fault. The cause may contain times and sizes that vary.
    pub fn key(&self) -> (FaultKind, &str, Option<&str>) {
        (self.kind, &self.subject, self.target.as_deref())
    }
}

/// A fault, after the name of the node that has found it.
pub type NodeFault = (String, Fault);

/// A request to every online node.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum ReadinessRequest {
    /// Run all checks now, and record the result.
    Refresh,
    /// Check the resources that this configuration adds or changes, and record nothing.
    Validate {
        /// The `configuration` element.
        configuration: String,
        /// Whether to log in to fence devices, besides validating their parameters.
        contacts_devices: bool,
        /// A fence device to test even if it is unchanged.
        #[serde(default)]
        device: Option<String>,
    },
    /// Report the active ones among these units and their parts, as stray ones.
    FindUnits(Vec<String>),
    /// Start the units that [`Self::FindUnits`] has reported, once they are no resources any more.
    RestoreUnits(Vec<NodeFault>),
    /// Wait until these units, which are no resources any more, may start without a permit.
    AwaitUnits(Vec<String>),
}

/// Each node's faults, or why it was not checked.
pub type ReadinessResponse = Vec<(String, Result<Vec<Fault>, String>)>;

impl Question<AdminRequest> for ReadinessRequest {
    type Answer = ReadinessResponse;

    fn request(self) -> AdminRequest {
        AdminRequest::Call(READINESS_CALL.into(), serde_json::json!(self))
    }
}

fn read(state: &Element) -> Vec<Fault> {
    let parsed = state.get(ATTRIBUTE).map(serde_json::from_str);
    parsed.and_then(Result::ok).unwrap_or_default()
}

/// Returns a node's record.
pub fn faults_of_node(cib: &Cib, node: NodeId) -> Vec<Fault> {
    let state = cib
        .status()
        .and_then(|it| it.child_by_id("node_state", &node.to_string()));
    state.map(read).unwrap_or_default()
}

/// Returns the faults of the online nodes, except those about an offline peer.
pub fn recorded_faults(status: Option<&Element>) -> Vec<NodeFault> {
    let states = || {
        status
            .into_iter()
            .flat_map(|it| it.children_named("node_state"))
    };
    let is_offline = |name: &str| {
        states().any(|it| it.get("uname") == Some(name) && !NodeState::read(it).is_active())
    };
    let is_current = |it: &Fault| match it.kind {
        FaultKind::Link | FaultKind::Port => !is_offline(&it.subject),
        kind => kind != FaultKind::Unknown,
    };
    let online = states().filter(|it| it.has(ATTRIBUTE) && NodeState::read(it).is_active());
    let all = online.flat_map(|state| {
        let node = state.get("uname").unwrap_or_default();
        read(state).into_iter().map(|it| (node.to_owned(), it))
    });
    let mut all: Vec<NodeFault> = all.filter(|(_, it)| is_current(it)).collect();
    let harmless = all.iter().filter(|(_, it)| it.kind == FaultKind::Harmless);
    let harmless: Vec<Fault> = harmless.map(|(_, it)| it.clone()).collect();
    all.iter_mut().for_each(|(_, it)| it.discount(&harmless));
    all
}

/// Returns the write that replaces a node's record.
pub fn record_command(node: NodeId, faults: &[Fault]) -> Command {
    let state = Element::new("node_state")
        .with("id", node.to_string())
        .with(ATTRIBUTE, serde_json::json!(faults).to_string());
    Command::modify("status", state)
}
