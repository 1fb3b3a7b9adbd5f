//! Handles requests from peers and clients by turning them into commands for the state machines.
//! Authorization has already been checked (`rpc::authorise`).

mod admission;
mod agent_output;
mod auto_fencing;
mod automatic_settings;
mod calls;
pub(super) mod cleanup;
mod database_migration;
pub(super) mod fencing;
pub(super) mod isolated_writes;
pub(super) mod live_status;
mod members;
pub(super) mod metrics;
mod quorum;
mod reads;
pub(super) mod removal;
mod rename;
mod scheduler_inputs;
mod status;
mod two_node;
pub(super) mod web_auth;
mod web_sessions;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::mpsc;

use super::deliver;
use super::outcome::Failure;
use super::report_part;
use super::shared::{RouterRequest, SharedState};
use crate::cib::Cib;
use crate::raft::Raft;
use crate::rpc::{
    AccessGrant, AdminCall, AdminRequest, AdminResponse, AdminService, Caller, ChangeNotice,
    PeerCall, PeerRequest, PeerResponse, PeerService, Peers,
};
use crate::terms::{CrmExit, NodeId, NodeName, Term};
use crate::{attributes, coordinator, executor, fencer, presence, readiness, rpc};

/// Maximum number of changes queued for a slow subscriber.
const SUBSCRIBER_QUEUE_CAPACITY: usize = 256;

/// The handles that requests need.
pub(super) struct Service {
    pub(super) me: NodeId,
    pub(super) name: NodeName,
    pub(super) raft: Raft,
    pub(super) peers: Peers,
    pub(super) common: rpc::CommonAdminHandler,
    pub(super) presence: presence::Handle,
    pub(super) coordinator: coordinator::Handle,
    pub(super) executor: executor::driver::Handle,
    pub(super) fencer: fencer::driver::Handle,
    pub(super) attributes: attributes::driver::Handle,
    pub(super) remote_connections: super::remote::RemoteConnections,
    pub(super) router_requests: mpsc::UnboundedSender<RouterRequest>,
    /// The highest Raft term that this node has seen.
    pub(super) highest_term: Arc<AtomicU64>,
    pub(super) shared: Arc<SharedState>,
    pub(super) shutdown_handle: super::stop::ShutdownHandle,
    pub(super) guard_client: Arc<std::sync::Mutex<super::guard::GuardClient>>,
    pub(super) addresses: Arc<super::addresses::ListenAddresses>,
    pub(super) certificates: Arc<super::certificates::CertificateManager>,
    pub(super) isolated_writes: isolated_writes::IsolatedWrites,
    pub(super) report_parts: report_part::ReportParts,
    pub(super) web_auth: web_auth::WebAuthState,
    /// Shared disks by which this node is fenced.
    pub(super) disks: crate::sbd::Health,
    /// The durations of this node's timing profile.
    pub(super) timing: crate::presence::Timing,
}

/// After this long without a leader, queries no longer wait for one.
const LEADER_WAIT_MS: u64 = 10_000;
/// How often a pending query checks that.
const LEADER_CHECK_INTERVAL: Duration = Duration::from_millis(200);

#[async_trait::async_trait]
impl PeerService for Service {
    fn adopt_heartbeats(&self, stream: std::net::TcpStream) {
        self.presence.adopt(stream);
    }

    async fn peer(&self, from: NodeId, request: PeerRequest) -> PeerResponse {
        match request {
            PeerRequest::Execute {
                life: incarnation,
                command,
                remote,
            } => {
                let mut me = self.presence.snapshot();
                // Report the run lease as held only once the main loop also considers it held.
                // Until then, the main loop keeps stopping local resources.
                me.held &= self.shared.held.load(Ordering::Acquire);
                if let Err(why) = deliver::check_can_accept(&me, incarnation) {
                    return PeerResponse::Refused(why.into());
                }
                if let Some(remote) = remote {
                    return match self.remote_connections.send_command(&remote, command).await {
                        true => PeerResponse::Done,
                        false => PeerResponse::Refused(format!("it has no connection to {remote}")),
                    };
                }
                self.executor
                    .send(executor::Event::Command(Box::new(command)))
                    .await;
                PeerResponse::Done
            }
            PeerRequest::NotDone { key, why } => {
                if !self.raft.leadership().borrow().mine {
                    return PeerResponse::Refused("this node is not the leader".into());
                }
                self.coordinator
                    .send(coordinator::Event::CommandRejected { key, reason: why });
                PeerResponse::Done
            }
            PeerRequest::Fencer(message) => {
                let members = self.raft.local().members.clone();
                let name = NodeName::from(super::route::member_name(&members, from));
                self.fencer
                    .send(fencer::Event::Message(name, message))
                    .await;
                PeerResponse::Done
            }
            PeerRequest::Fence(request) => match self.fence_from_here(request).await {
                Ok(()) => PeerResponse::Done,
                Err(why) => PeerResponse::Refused(why.to_string()),
            },
            PeerRequest::StepDown(to) => match self.raft.step_down(to).await {
                Ok(()) => PeerResponse::Done,
                Err(e) => PeerResponse::Refused(e.to_string()),
            },
            PeerRequest::Shutdown { term } => {
                if term < Term(self.highest_term.load(Ordering::Acquire)) {
                    return PeerResponse::Refused(format!(
                        "command from the deposed leader of term {term}"
                    ));
                }
                let _ = self.router_requests.send(RouterRequest::MayExit);
                PeerResponse::Done
            }
            PeerRequest::Call(name, body) if name == rpc::READINESS_CALL => {
                let faults = match serde_json::from_value(body) {
                    Ok(request) => readiness::handle_request(self, request).await,
                    Err(error) => Err(error.to_string()),
                };
                faults.map_or_else(PeerResponse::Refused, |it| {
                    PeerResponse::Json(serde_json::json!(it))
                })
            }
            PeerRequest::Call(name, body) => match PeerCall::read(&name, body) {
                Ok(call) => self.handle_peer_call(from, call).await,
                Err(error) => PeerResponse::Refused(error.to_string()),
            },
        }
    }
}

#[async_trait::async_trait]
impl AdminService for Service {
    fn cib(&self) -> Cib {
        self.local_cib()
    }

    fn guest(
        &self,
        token: &str,
        admin_group: &str,
        request: &AdminRequest,
    ) -> Result<Caller, String> {
        let caller = self.web_auth.registry.admit(token, admin_group, request)?;
        web_auth::limit_to_account(token, caller, admin_group)
    }

    async fn admin(
        &self,
        caller: Caller,
        grant: AccessGrant,
        request: AdminRequest,
    ) -> AdminResponse {
        match self.handle_request(caller, grant, request).await {
            Ok(response) => response,
            Err((exit, message)) => AdminResponse::failed(exit, message),
        }
    }

    async fn subscribe(&self, caller: Caller, _: AccessGrant) -> mpsc::Receiver<ChangeNotice> {
        let (sender, receiver) = mpsc::channel(SUBSCRIBER_QUEUE_CAPACITY);
        let mut changes = self.raft.subscribe();
        let admin_group = self.common.config.admin_group.clone();
        // A change to the ACLs may revoke the subscriber's permission.
        let grant = move |cib: &Cib| {
            rpc::authorise(&caller, &admin_group, &AdminRequest::Subscribe, cib).ok()
        };
        tokio::spawn(async move {
            loop {
                let next = tokio::select! {
                    next = changes.next() => next,
                    () = sender.closed() => return,
                };
                let notice = match next {
                    Ok(Some(change)) => {
                        let Some(grant) = grant(&change.after) else {
                            return;
                        };
                        ChangeNotice {
                            index: change.index,
                            version: change.after.version().to_string(),
                            // A patch could reveal data that the ACLs hide. A client restricted by
                            // ACLs therefore gets no patch and rereads the CIB instead.
                            patch: match (&change.patch, grant) {
                                (Some(patch), AccessGrant::All) => {
                                    Some(crate::xml::write::compact(&patch.to_element()))
                                }
                                _ => None,
                            },
                        }
                    }
                    Ok(None) => return,
                    Err(_) => ChangeNotice {
                        index: 0,
                        version: String::new(),
                        patch: None,
                    },
                };
                if sender.try_send(notice).is_err() {
                    return;
                }
            }
        });
        receiver
    }
}

impl Service {
    /// The CIB as this node sees it.
    fn local_cib(&self) -> Cib {
        let overlay = self
            .shared
            .overlay
            .lock()
            .expect("lock is not poisoned")
            .clone();
        overlay.unwrap_or_else(|| self.raft.local().cib.clone())
    }

    fn is_isolated(&self) -> bool {
        self.shared
            .overlay
            .lock()
            .expect("lock is not poisoned")
            .is_some()
    }

    async fn handle_request(
        &self,
        caller: Caller,
        grant: AccessGrant,
        request: AdminRequest,
    ) -> Result<AdminResponse, Failure> {
        // A node that holds a lease is undecided only while two-node mode comes on.
        if self.is_undecided() && self.presence.snapshot().held {
            let _ = self.await_two_node_mode().await;
        }
        if self.lacks_leader() {
            match &request {
                // The cluster is unreachable, so serve queries from the local view.
                AdminRequest::Query { command, .. } => return self.query(&caller, command),
                AdminRequest::Write { command, .. }
                    if grant == AccessGrant::All && self.write_without_quorum(command).await? =>
                {
                    return Ok(AdminResponse::Done);
                }
                AdminRequest::Write { .. }
                | AdminRequest::Try { .. }
                | AdminRequest::EndTrial { .. }
                | AdminRequest::Token { .. }
                | AdminRequest::Remove { .. }
                | AdminRequest::TwoNode { .. }
                | AdminRequest::SetAddresses { .. }
                | AdminRequest::Rotate { .. }
                | AdminRequest::SetRole { .. } => self.require_majority()?,
                AdminRequest::Status
                | AdminRequest::Subscribe
                | AdminRequest::Shutdown
                | AdminRequest::Explain { .. }
                | AdminRequest::Cleanup { .. }
                | AdminRequest::Fence { .. }
                | AdminRequest::Confirm { .. }
                | AdminRequest::StepDown { .. }
                | AdminRequest::Log { .. }
                | AdminRequest::Show { .. }
                | AdminRequest::About { .. }
                | AdminRequest::Call(..) => {}
            }
        }
        let request = self.admit(request)?;
        if let AdminRequest::Remove { node } = &request {
            self.check_removal(node).await?;
        }
        if let AdminRequest::SetRole { node, role } = &request
            && role.is_some_and(|it| !it.runs_resources())
        {
            self.check_may_become_witness(node).await?;
        }
        if let AdminRequest::SetAddresses {
            node,
            addresses,
            force,
        } = &request
        {
            let text = self.set_addresses(node, addresses, *force).await?;
            return Ok(AdminResponse::Text(text));
        }
        if let AdminRequest::Rotate {
            node,
            all,
            authority,
        } = &request
        {
            let text = self
                .rotate_certificate(node.as_deref(), *all, *authority)
                .await?;
            return Ok(AdminResponse::Text(text));
        }
        let common = self.common.handle(&caller, grant, &request);
        let common = match &request {
            // The leader may be lost while the query waits, and a monitor may be waiting for it.
            AdminRequest::Query { command, .. } => tokio::select! {
                biased;
                response = common => response,
                () = self.await_leader_loss() => return self.query(&caller, command),
            },
            AdminRequest::TwoNode { on: true } => self.enable_two_node_mode(common).await?,
            AdminRequest::TwoNode { on: false } => {
                self.disable_automatic_two_node_mode().await?;
                common.await
            }
            _ => common.await,
        };
        match common {
            Some(AdminResponse::Status(mut status)) => {
                self.add_to_status(&mut status);
                Ok(AdminResponse::Status(status))
            }
            Some(response) => Ok(response),
            None => self.handle_daemon_request(caller, grant, request).await,
        }
    }

    /// Handles a request that needs more than Raft.
    async fn handle_daemon_request(
        &self,
        caller: Caller,
        grant: AccessGrant,
        request: AdminRequest,
    ) -> Result<AdminResponse, Failure> {
        match request {
            AdminRequest::Shutdown => {
                self.shutdown_handle.stop();
                Ok(AdminResponse::Done)
            }
            AdminRequest::Cleanup { rsc, node, refresh } => {
                self.cleanup(rsc.as_deref(), node.as_deref(), refresh).await
            }
            AdminRequest::Fence {
                    node,
                    action,
                    timeout_ms,
                } => {
                let request = fencer::Request {
                    term: None,
                    target: self.resolve_fence_target(&node)?,
                    action,
                    timeout_ms,
                    delay: fencer::PriorityDelay::Disabled,
                    client: caller.user,
                    allow_self: false,
                    tag: String::new(),
                    tolerance_ms: 0,
                };
                self.fence(request)
                    .await
                    .map_err(|why| (CrmExit::ERROR, why.to_string()))?;
                Ok(AdminResponse::Done)
            }
            AdminRequest::Confirm { node } => {
                self.confirm_down(&node, caller.user).await?;
                Ok(AdminResponse::Done)
            }
            AdminRequest::Explain { object, .. } => Err((
                CrmExit::USAGE,
                format!("`crm explain {object}` runs the policy engine in the client; the daemon does \
                     not handle it"),
            )),
            AdminRequest::Call(name, body) if name == rpc::EXCERPT_CALL => {
                self.read_excerpt(&caller, body).await
            }
            AdminRequest::Call(name, body) if name == rpc::WEB_SESSION_CALL => {
                self.handle_web_session(&caller, body).await
            }
            AdminRequest::Call(name, body) if name == rpc::CLUSTER_CALL => {
                self.handle_cluster_call(&caller.user, body).await
            }
            AdminRequest::Call(name, body) if name == rpc::READINESS_CALL => {
                let request = serde_json::from_value(body);
                let request = request.map_err(|error| (CrmExit::USAGE, error.to_string()))?;
                let response = readiness::broadcast(self, &request).await;
                Ok(AdminResponse::Json(serde_json::json!(response)))
            }
            AdminRequest::Call(name, body) => {
                let call = AdminCall::read(&name, body);
                let call = call.map_err(|error| (CrmExit::USAGE, error.to_string()))?;
                self.handle_client_call(caller, grant, call).await
            }
            AdminRequest::Subscribe
                // These are handled by `handle_request`.
                | AdminRequest::Query { .. }
                | AdminRequest::Write { .. }
                | AdminRequest::Try { .. }
                | AdminRequest::EndTrial { .. }
                | AdminRequest::Status
                | AdminRequest::Token { .. }
                | AdminRequest::Remove { .. }
                | AdminRequest::SetRole { .. }
                | AdminRequest::SetAddresses { .. }
                | AdminRequest::Rotate { .. }
                | AdminRequest::TwoNode { .. }
                | AdminRequest::StepDown { .. }
                | AdminRequest::Log { .. }
                | AdminRequest::Show { .. }
                | AdminRequest::About { .. } => Err((CrmExit::USAGE, "this request requires a stream".into())),
        }
    }

    /// Whether queries are served from the local view, because no leader can confirm them soon.
    fn lacks_leader(&self) -> bool {
        self.unfenced_peer().is_some()
            || self.is_isolated()
            || self.is_undecided()
            || crate::progress::leaderless_ms(&self.presence) > LEADER_WAIT_MS
    }

    /// Two-node mode: returns the peer if it is lost and not yet proven to be off.
    fn unfenced_peer(&self) -> Option<NodeId> {
        use crate::raft::TwoNodePhase::{Fencing, Together};
        let now = self.raft.two_node()?;
        (now.phase == Fencing || now.phase == Together && now.failure.is_some()).then_some(now.peer)
    }

    async fn await_leader_loss(&self) {
        while !self.lacks_leader() {
            tokio::time::sleep(LEADER_CHECK_INTERVAL).await;
        }
    }

    /// Whether this node is in two-node mode and can neither lead nor follow without intervention.
    fn is_undecided(&self) -> bool {
        use crate::raft::TwoNodePhase::{Superseded, Waiting};
        let has_leader = self.raft.leadership().borrow().leader.is_some();
        let stuck = self
            .raft
            .two_node()
            .is_some_and(|now| matches!(now.phase, Waiting | Superseded) || now.failure.is_some());
        !has_leader && stuck
    }

    fn require_majority(&self) -> Result<(), Failure> {
        if self.is_undecided() {
            let two_node = self.raft.two_node();
            let text = two_node.map(|now| now.text(self.member_name(now.peer).as_str()));
            return Err((
                CrmExit::QUORUM,
                format!(
                    "changes are not possible on {} now: {}",
                    self.name,
                    text.unwrap_or_default()
                ),
            ));
        }
        if self.is_isolated() {
            return Err((
                CrmExit::QUORUM,
                format!(
                    "{} is cut off from the majority of the cluster (no quorum), so changes are \
                     not possible on this node; see `crm cluster status` for the missing nodes",
                    self.name
                ),
            ));
        }
        Ok(())
    }

    pub(super) fn resolve_member(&self, name: &str) -> Result<NodeId, Failure> {
        let state = self.raft.local();
        let by_id = || {
            name.parse()
                .ok()
                .map(NodeId)
                .filter(|id| state.members.contains_key(id))
        };
        state
            .member_named(name)
            .map(|m| m.id)
            .or_else(by_id)
            .ok_or_else(|| {
                let names: Vec<String> =
                    state.members.values().map(|m| m.name.to_string()).collect();
                (
                    CrmExit::NO_HOST,
                    format!(
                        "`{name}` is not a node of this cluster; its nodes are {}",
                        names.join(", ")
                    ),
                )
            })
    }

    /// Resolves a fencing target: a member, or a remote node that has been connected before.
    fn resolve_fence_target(&self, name: &str) -> Result<NodeName, Failure> {
        let remotes = super::remote::remote_node_hosts(&self.local_cib());
        let remote = remotes.into_iter().find(|(node, _)| node.as_str() == name);
        match remote {
            Some((node, _)) => Ok(node),
            None => Ok(self.member_name(self.resolve_member(name)?)),
        }
    }

    pub(super) fn member_name(&self, id: NodeId) -> NodeName {
        NodeName::from(super::route::member_name(&self.raft.local().members, id))
    }
}
