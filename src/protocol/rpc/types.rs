//! Request and response types for tools.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use uuid::Uuid;

use super::authorise::{AccessGrant, AuthorizationError, authorise};
use crate::cib::{Cib, Command};
use crate::fencer;
use crate::raft::{HistoryEntry, Member, MemberRole, WriteResponse};
use crate::terms::{CrmExit, NodeId, NodeName, Term};

/// A request from a tool to the local daemon.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum AdminRequest {
    /// A query of the CIB.
    Query {
        /// Read this node's possibly stale copy instead of doing a quorum read.
        local: bool,
        /// The query.
        command: Box<Command>,
    },
    /// A change of the CIB. The daemon fills in the user.
    Write {
        /// A random client id, used to apply a retried request only once.
        client: Uuid,
        /// The sequence number of the client's write.
        seq: u64,
        /// The change.
        command: Box<Command>,
    },
    /// A CIB change that is rolled back unless it is confirmed in time.
    Try {
        /// A random client id, used to apply a retried request only once.
        client: Uuid,
        /// The sequence number of the client's write.
        seq: u64,
        /// The change.
        command: Box<Command>,
        /// The confirmation timeout in seconds.
        within_s: u64,
    },
    /// Confirms or immediately rolls back the unconfirmed change.
    EndTrial {
        /// Whether to confirm the change.
        keep: bool,
        /// The user's comment.
        comment: String,
        /// The change that the caller means. Without it, only the caller's own change is ended.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        number: Option<u64>,
    },
    /// Returns the cluster name, members, leader and quorum state.
    Status,
    /// Subscribes to CIB changes. Valid only as a streaming call.
    Subscribe,
    /// Creates a join token.
    Token {
        /// The role of the joining node. `Voter` lets the cluster choose.
        role: MemberRole,
        /// The token's lifetime in seconds.
        valid_s: u64,
        /// If set, the token enrolls the remote node of this name instead of a member.
        #[serde(default)]
        remote: Option<NodeName>,
        /// Whether to return the short form, which can be typed.
        #[serde(default)]
        short: bool,
    },
    /// Removes a node from the cluster, by name or id.
    Remove {
        /// The node.
        node: String,
    },
    /// Changes a node's role.
    SetRole {
        /// The node.
        node: String,
        /// The new role; `None` lets the cluster choose.
        role: Option<MemberRole>,
    },
    /// Changes a node's listen addresses.
    SetAddresses {
        /// The node.
        node: String,
        /// `ADDRESS[:PORT]`, the preferred one first.
        addresses: Vec<String>,
        /// Proceed even if the node cannot confirm that the new addresses are configured on it.
        force: bool,
    },
    /// Rotates node keys and certificates.
    Rotate {
        /// The node; the local node if `None`.
        node: Option<String>,
        /// Rotate on all nodes.
        all: bool,
        /// Rotate the CA, and with it all certificates.
        authority: bool,
    },
    /// Enables or disables two-node mode (two voters without a witness).
    TwoNode {
        /// Whether to enable it.
        on: bool,
    },
    /// Stops this daemon after moving its resources away.
    Shutdown,
    /// Asks the DC to explain the state of an object.
    Explain {
        /// The resource (or node).
        object: String,
        /// Further arguments.
        args: Vec<String>,
    },
    /// Clears a resource's failures (`cleanup`) or its whole history (`refresh`).
    Cleanup {
        /// The resource; all if none.
        rsc: Option<String>,
        /// The node; all if none.
        node: Option<String>,
        /// Clear the whole history, not only failures.
        refresh: bool,
    },
    /// Fences a node.
    Fence {
        /// The target node.
        node: String,
        /// The fencing action.
        action: fencer::Action,
        /// The timeout per device.
        timeout_ms: u64,
    },
    /// Manually confirms that a node is down.
    Confirm {
        /// The node.
        node: String,
    },
    /// Transfers leadership.
    StepDown {
        /// The new leader; any node if `None`.
        node: Option<String>,
    },
    /// Returns the latest configuration changes, newest last.
    Log {
        /// The maximum number of changes.
        last: usize,
    },
    /// Returns one configuration change in full.
    Show {
        /// The change number.
        number: u64,
    },
    /// Returns the latest changes to these configuration objects.
    About {
        /// The object ids.
        ids: Vec<String>,
    },
    /// A named call: an `AdminCall`, if this release knows the name.
    Call(String, serde_json::Value),
}

/// The daemon's response to a tool.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum AdminResponse {
    /// Success without output.
    Done,
    /// Human-readable text.
    Text(String),
    /// An XML element.
    Xml(String),
    /// The result of a write.
    Written(WriteResponse),
    /// The cluster status.
    Status(Box<ClusterStatus>),
    /// Changes of the configuration.
    History(Vec<HistoryEntry>),
    /// The result of a named call.
    Json(serde_json::Value),
    /// Refused or failed; nothing changed unless the message says so.
    Failed {
        /// Exit code of the tool.
        exit: CrmExit,
        /// The object, the problem and the remedy.
        message: String,
    },
}

impl AdminResponse {
    /// Creates a failure response.
    pub fn failed(exit: CrmExit, message: impl Into<String>) -> Self {
        let message = message.into();
        Self::Failed { exit, message }
    }
}

/// The cluster as one node sees it.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct ClusterStatus {
    /// The cluster name.
    pub name: String,
    /// The cluster UUID.
    pub uuid: Option<Uuid>,
    /// The responding node.
    pub me: NodeId,
    /// The remote node on which the request was made, if any.
    #[serde(default)]
    pub remote: Option<NodeName>,
    /// Raft's term.
    pub term: Term,
    /// The leader, if one is known.
    pub leader: Option<NodeId>,
    /// Whether the responding node has quorum.
    pub quorate: bool,
    /// The last applied log index.
    pub index: u64,
    /// All members.
    pub members: Vec<Member>,
    /// The address in use for each peer, if it is reachable.
    pub paths: Vec<(NodeId, Option<SocketAddr>)>,
    /// Every network path from the responding node to every other node.
    #[serde(default)]
    pub links: Vec<PathStatus>,
    /// Each member's current certificate.
    #[serde(default)]
    pub certificates: Vec<CertificateSummary>,
    /// The number of trusted CAs; more than one during a CA rotation.
    #[serde(default)]
    pub authorities: usize,
    /// The unconfirmed change, if any.
    #[serde(default)]
    pub trial: Option<UnconfirmedChangeInfo>,
    /// The responding daemon's own state.
    #[serde(deserialize_with = "super::details::LocalStatus::read")]
    pub more: super::details::LocalStatus,
}

/// A member's certificate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CertificateSummary {
    /// The member.
    pub node: NodeId,
    /// The certificate generation. Earlier ones are rejected.
    pub generation: u64,
    /// Expiry in Unix seconds.
    pub until_s: i64,
    /// Whether it is signed by a CA that is being rotated out.
    pub outdated: bool,
}

/// A network path from the responding node to a peer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PathStatus {
    /// The other node.
    pub node: NodeId,
    /// The local address, once a connection was made.
    pub local: Option<SocketAddr>,
    /// The peer's address.
    pub remote: SocketAddr,
    /// Whether the path responds.
    pub state: PathState,
    /// Whether this path currently carries the traffic to the peer.
    pub used: bool,
    /// How long the path has been up or down, in milliseconds.
    pub for_ms: u64,
    /// The round-trip time in microseconds.
    pub round_trip_us: Option<u64>,
    /// The last error; `None` while the path is up.
    pub error: Option<String>,
}

/// The state of a network path.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum PathState {
    /// Not tried yet.
    Unknown,
    /// The path responds.
    Up,
    /// The path does not respond.
    Down,
}

/// A change that is awaiting confirmation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnconfirmedChangeInfo {
    /// The change number in the history.
    pub number: u64,
    /// When the change was made, in Unix seconds.
    pub since_s: i64,
    /// When it will be rolled back, in Unix seconds.
    pub until_s: i64,
    /// The user who made it.
    pub user: String,
    /// The node on which it was made.
    pub node: String,
    /// The user's comment.
    pub comment: String,
}

/// A change notification for subscribed tools.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ChangeNotice {
    /// The log index.
    pub index: u64,
    /// The CIB version after the change.
    pub version: String,
    /// The patch; none when the whole CIB must be read again.
    pub patch: Option<String>,
}

/// The authenticated user of an admin request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Caller {
    /// The UID from the peer credentials.
    pub uid: u32,
    /// The user's name.
    pub user: String,
    /// The user's groups, by name.
    pub groups: Vec<String>,
    /// Whether the user is root, in the admin group, or the daemon's own user. With ACLs enabled,
    /// membership in the admin group alone grants no permissions.
    pub admin: bool,
    /// Whether the daemon runs as this user.
    #[serde(default)]
    pub own: bool,
}

/// The daemon's interface for tools. `grant` is the result of [`super::authorise()`]: with
/// [`AccessGrant::Acl`], the user's ACLs apply to all reads and writes.
#[async_trait::async_trait]
pub trait AdminService: Send + Sync + 'static {
    /// Returns the latest local CIB, for its ACLs.
    fn cib(&self) -> Cib;

    /// Authorizes a request against the ACLs in the latest local CIB.
    ///
    /// # Errors
    /// Names the user and the possible remedies.
    fn grant(
        &self,
        caller: &Caller,
        admin_group: &str,
        request: &AdminRequest,
    ) -> Result<AccessGrant, AuthorizationError> {
        authorise(caller, admin_group, request, &self.cib())
    }

    /// Returns the user of an access token, if the token allows the request.
    ///
    /// # Errors
    /// Returns the reason and a remedy.
    fn guest(
        &self,
        _token: &str,
        _admin_group: &str,
        _request: &AdminRequest,
    ) -> Result<Caller, String> {
        Err("only cluster members can verify access tokens: send the request to a member".into())
    }

    /// Handles one request.
    async fn admin(
        &self,
        caller: Caller,
        grant: AccessGrant,
        request: AdminRequest,
    ) -> AdminResponse;

    /// Subscribes to future changes. The stream ends if the tool falls behind.
    async fn subscribe(&self, caller: Caller, grant: AccessGrant) -> mpsc::Receiver<ChangeNotice>;
}
